//! A lane turns the records of one journal into blocks.
//!
//! ```text
//! journal ─► live store ─► block builder ─► store
//!    ▲
//!    └─ kept spans ── sampler ◄── journal of arrivals
//!                        └─ dropped spans ─► their own journal, live store and block builder
//! ```
//!
//! A lane works the same on every kind of journal. The `placement` crate starts the lanes of a process.
//! Start reading at [`Lane`], which has one constructor for each kind of lane.

pub mod builder;
mod count_saver;
mod for_queries;
mod lane;
mod lanes;
pub mod quarantine;
pub mod sampler;
mod setup;
mod standby;

pub use for_queries::QueryAdapter;
pub use lane::{DiscardStoredSpansRequest, FlushScope, Lane, LaneContext};
pub use lanes::Lanes;
pub use setup::{
    JournalTopics, LaneDeps, LaneStageTasks, LiveAndBuilderSettings, Metrics, Settings,
};
pub use standby::StandbyLane;
pub use takt_peers::ShardSizes;
