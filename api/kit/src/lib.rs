//! What every process needs: tasks that stop together, a clock that tests can hold, a memory budget,
//! and one closed set of status codes with their mapping to gRPC and HTTP.
//!
//! This is the only crate that may look at the machine's clock or spawn a task.

mod backoff;
mod blocking;
pub mod budget;
pub mod clock;
pub mod code;
pub mod erased;
pub mod file;
pub mod ids;
mod metrics;
pub mod problems;
pub mod rate;
pub mod shares;
#[cfg(debug_assertions)]
pub mod simulation;
pub mod store_access;
pub mod tasks;
pub mod tenants;

pub use backoff::Backoff;
pub use blocking::{blocking, spawn_blocking};
pub use budget::{Budget, Exhausted, Reservation};
pub use clock::{Clock, ManualClock, SystemClock};
pub use code::{Code, Reject, cause, retry_after};
pub use erased::Erased;
pub use problems::{Problem, Problems};
pub use shares::{Credential, Share, Shares};
pub use store_access::{AccessLevel, StoreAccess};
pub use tasks::Tasks;
pub use tenants::TenantNames;
