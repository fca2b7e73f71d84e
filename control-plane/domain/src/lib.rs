//! The control plane's state machine, without I/O: commands produce events, and events update the state.
//!
//! `takt-log` calls [`decide()`] on the Raft leader, which rejects a command or returns its [`Event`]s. Only the events
//! are stored and replicated. Every replica applies them with [`State::apply`], which cannot fail, block, log or read a
//! clock, so the same log always gives the same state. `takt-server`, `takt-views` and `takt-reconcile` read the state.
//!
//! Start with `decide.rs` and `state.rs`. Then read one module, such as [`tenants`]: it has its own commands, events
//! and errors, a `decide` function that validates a command, and an `apply_event` function that updates the state.
//!
//! Invariants:
//! - `apply_event` makes no decisions. If one change implies another, `decide` returns events for both.
//! - All iteration has a fixed order. There are no hash maps and no floats.
//! - Any release may make a rule stricter, because a replay applies the stored events without validating them.

mod batch;
mod decide;
mod describe;
mod details;
mod event;
mod fence;
mod name;
mod payload;
mod precondition;
mod recent_commands;
mod rejection;
mod resource_key;
mod routine;
mod state;

pub mod access;
pub mod cluster;
pub mod decisions;
pub mod invariants;
pub mod jobs;
pub mod ledger;
pub mod licences;
pub mod nodes;
pub mod overrides;
pub mod policies;
pub mod ring;
pub mod rules;
pub mod tenants;
pub mod time;
pub mod undo;

pub use batch::{ApplyOutcome, CommandFingerprint, CommandId, EventBatch};
pub(crate) use decide::DecideResult;
pub use decide::{Command, CommandContext, decide};
pub use describe::list_names;
pub use details::{RejectionDetails, RejectionKind};
pub use event::Event;
pub use fence::{FencingToken, OwnershipEpoch};
pub use overrides::OverrideLayer;
pub use payload::MalformedMessage;
pub use recent_commands::{MAX_RECENT_COMMANDS, RecentCommands};
pub use rejection::CommandError;
pub use resource_key::{ResourceKey, ResourceKind};
pub use routine::RECONCILER;
pub use state::{Map, State};
pub use tenants::{Tenant, TenantStatus};
