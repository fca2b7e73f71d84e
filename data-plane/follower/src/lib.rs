//! Follows the control log and publishes one immutable view.
//!
//! Everything the data plane asks of the control plane is answered from [`View`], which is read
//! without a lock and without a call. [`follow`] keeps it current and keeps the last one on disk, so
//! that the data plane serves while the control plane is away, over its own restarts too;
//! [`Following::status`] says how old the view is. What a node may only do as long as it is heard of is a
//! lease ([`LeaseHandle`]), and ends by itself.

mod access;
mod disk;
mod election;
mod follower;
mod held;
mod installation;
mod keeper;
mod leases;
mod members;
mod metrics;
mod replicas;
mod ring;
mod rows;
mod sampling;
mod view;

pub use access::{Access, AccessPolicy};
pub use disk::DiskError;
pub use election::{Action, Claim, Election};
pub use follower::{Following, Settings, Source, Status, follow};
pub use installation::saved_view;
pub use leases::LeaseHandle;
pub use members::{Member, Role};
pub use replicas::Replicas;
pub use ring::{Holder, Partition};
pub use rows::{Key, Rows};
pub use sampling::Sampling;
pub use view::{Map, Tenant, TenantState, UnknownTenants, View, ViewHandle};
