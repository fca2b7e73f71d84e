//! Runtime utilities: task groups, a replaceable clock, memory budgets, rate limiters and API error codes.
//!
//! Most crates of both planes that do I/O use it. Other crates must read the system clock and spawn tasks only through
//! this one. The modules are largely independent; start with [`Tasks`] and [`ApiError`].

mod backoff;
mod blocking;
pub mod budget;
mod caller;
pub mod clock;
pub mod code;
pub mod erased;
pub mod fair_budget;
mod fair_pool;
pub mod fair_semaphore;
pub mod file;
mod freshness;
mod hedge;
pub mod ids;
mod metrics;
mod panics;
pub mod problems;
mod queue_budget;
pub mod rate;
#[cfg(debug_assertions)]
pub mod simulation;
pub mod store_access;
pub mod tasks;
pub mod tenants;
pub mod token_use;

pub use backoff::Backoff;
pub use blocking::{blocking, spawn_blocking};
pub use budget::{BudgetExhausted, MemoryBudget, MemoryReservation};
pub use caller::ReadCaller;
pub use clock::{Clock, ManualClock, SystemClock};
pub use code::{ApiError, ErrorCode, retry_after, root_cause};
pub use erased::TypeErasedArc;
pub use fair_budget::{CredentialKey, FairBudget, FairReservation};
pub use fair_pool::{FairPool, PoolShare};
pub use fair_semaphore::{FairPermit, FairSemaphore};
pub use freshness::{Freshness, SettingsFreshness};
pub use hedge::Hedger;
pub use panics::catch_panic;
pub use problems::{Problem, Problems};
pub use queue_budget::{QueueBudget, QueueReservation};
pub use store_access::{StoreAccess, StoreAccessLevel};
pub use tasks::Tasks;
pub use tenants::PerTenantMetrics;
