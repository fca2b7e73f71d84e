//! Subscribes to the control plane and publishes its settings as an immutable [`View`].
//!
//! The `takt` binary calls [`start_follower`] at startup. Data-plane crates such as `gateway`, `distributor` and
//! `query` then read tenants, limits and access policies from the view, without a lock or a network call. Start reading
//! at `view.rs`, then `follower.rs`.
//!
//! The follower saves the latest view to disk, so the data plane keeps working while the control plane is unavailable,
//! even across restarts. [`FollowerHandle::status`] reports the view's age. Work that needs contact with the control
//! plane uses a lease ([`LeaseHandle`]), which expires unless heartbeats renew it.

mod access;
mod account;
mod disk;
mod election;
mod first_view;
mod follower;
mod installation;
mod leases;
mod members;
mod metrics;
mod replicas;
mod ring;
mod rows;
mod rules;
mod sampling;
mod saver;
mod state;
mod view;

pub use access::{AccessIndex, AccessPolicy};
pub use disk::DiskError;
pub use election::{AsyncAction, CandidateStatus, SingletonElection};
pub use first_view::FirstViewGate;
pub use follower::{ControlChannel, FollowerHandle, FollowerStatus, Settings, start_follower};
pub use installation::load_saved_view;
pub use leases::LeaseHandle;
pub use members::{Member, Role};
pub use replicas::ReplicaSelector;
pub use ring::{Partition, PartitionAssignee};
pub use rows::{ResourceRows, RowKey};
pub use sampling::SamplingPolicies;
pub use view::{Map, Tenant, TenantState, UnknownTenantPolicy, View, ViewHandle};
