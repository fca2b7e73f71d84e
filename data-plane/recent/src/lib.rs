//! The read-only view of the spans that are not yet in blocks.
//!
//! This crate is the only connection between the write path and the read path. The write path implements [`ReadPlacement`],
//! and queries call it.

mod live;
mod rejections;
mod sampler;

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use takt_journal::Topic;
use takt_journal::bucket::Name;
use takt_meter::Meter;
use takt_peers::{Peers, Tenure};

pub use live::LiveReader;
pub use rejections::{MAX_TRACES_PER_REQUEST, Rejections};
pub use sampler::{SamplerProgress, SamplerReader};

/// Tells a query where the recent spans are. The default methods describe a single process.
#[async_trait]
pub trait ReadPlacement: fmt::Debug + Send + Sync {
    /// Returns the lanes that run in this process. The lane that accepts new spans comes first.
    fn lanes(&self) -> Vec<LaneReader>;

    /// Returns the meter that counts this process's usage.
    fn meter(&self) -> Option<Meter>;

    /// Returns the other processes of the cluster, which have the other lanes.
    fn peers(&self) -> Option<&Peers> {
        None
    }

    /// Returns the Kafka partitions outside the ring that have unread records. A complete result needs them too.
    fn unread_journals(&self) -> Vec<Name> {
        Vec::new()
    }

    /// Waits until every acknowledged span is in the journal of a lane. Returns false after `timeout`.
    async fn catch_up(&self, _timeout: Duration) -> bool {
        true
    }
}

/// The parts of a lane that a query may read.
#[derive(Debug, Clone)]
pub struct LaneReader {
    /// The live store of kept spans. A sampler of a Kafka partition has none, because it writes those spans to Kafka.
    pub kept: Option<LiveReader>,
    /// The live store of the spans that the sampler dropped.
    pub dropped: Option<LiveReader>,
    pub sampler: Option<SamplerReader>,
    /// Identifies the lane's journal in a cluster.
    pub tenure: Option<Tenure>,
}

impl LaneReader {
    /// Returns the live store for [`Topic::DROPPED`], or otherwise the one for kept spans.
    #[must_use]
    pub fn live_of(&self, topic: Topic) -> Option<&LiveReader> {
        match topic {
            Topic::DROPPED => self.dropped.as_ref(),
            _ => self.kept.as_ref(),
        }
    }
}
