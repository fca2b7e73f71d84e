//! Names of journals (write-ahead logs) and positions in them. The write path and the read path share these types.

use std::str::FromStr;
use std::time::Duration;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::named;

/// Default size limit of a request, and so of the record that stores it. The OTLP specification
/// recommends accepting this size.
pub const DEFAULT_REQUEST_BYTES: usize = 64 << 20;

/// The position of a record in one log of a journal. The first record has offset 0, and offsets are never reused.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Offset(pub u64);

/// The globally unique ID of a log, which holds the records of one topic in one journal.
#[derive(
    Debug, Display, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogId(pub Uuid);

/// The kind of records in a log. A journal has one log for each topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic(pub &'static str);

impl Topic {
    /// Spans on their way into blocks.
    pub const SPANS: Self = Self("spans");
    /// Spans that wait for a sampling decision.
    pub const ARRIVALS: Self = Self("arrivals");
    /// Spans that a sampler dropped.
    pub const DROPPED: Self = Self("dropped");
    /// A sampler's decisions.
    pub const DECISIONS: Self = Self("decisions");
    /// The time series of a metrics generator, and the position up to which it has read spans.
    pub const SERIES: Self = Self("series");
    /// Samples from a metrics generator that wait to be sent by Prometheus remote write.
    pub const SAMPLES: Self = Self("samples");
    /// Spans that were acknowledged from the local disk and wait for upload to the bucket.
    pub const SPOOL: Self = Self("spool");
}

/// How long a process may use a cached list of the journals in a bucket.
///
/// A new journal waits this long before it stores its first span. So a journal that is missing from the cached list
/// has no acknowledged spans yet.
pub const LISTING_TTL: Duration = Duration::from_secs(3);

/// The name of a journal (write-ahead log) in an object storage bucket, written as `node.started_ms.slot`.
///
/// A journal stores either the spans of one process, as in `takt-3.1798221600000.0`, or the checkpoints of the work on
/// one Kafka partition. In `build.tempo.0.7`, that work is building blocks from partition 7 of the topic `tempo`.
#[derive(Debug, Display, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[display("{node}.{started_ms}.{slot}")]
pub struct JournalName {
    pub node: String,
    /// Start time in milliseconds since the Unix epoch, or 0 for a Kafka partition.
    pub started_ms: u64,
    /// Distinguishes the journals of a node that are open at the same time. For Kafka, it is the partition number.
    pub slot: u32,
}

named! {
    /// A job that is done for each Kafka partition: building blocks, sampling or generating metrics. One process at a
    /// time does each job for a partition, and each job has its own checkpoints.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum PartitionRole {
        Build => "build",
        Sample => "sample",
        Generate => "generate",
    }
}

impl PartitionRole {
    #[must_use]
    pub fn lease_name(self, partition: u32) -> String {
        format!("{}/{partition}", self.name())
    }
}

impl JournalName {
    #[must_use]
    pub fn for_partition(partition_role: PartitionRole, topic: &str, partition: u32) -> Self {
        Self {
            node: format!("{}.{topic}", partition_role.name()),
            started_ms: 0,
            slot: partition,
        }
    }

    /// Returns the job on a Kafka partition whose checkpoints this journal stores. Returns `None` if the journal stores
    /// the spans of a process.
    #[must_use]
    pub fn partition_role(&self) -> Option<PartitionRole> {
        let (duty, _) = self.node.split_once('.').filter(|_| self.started_ms == 0)?;
        PartitionRole::ALL.into_iter().find(|it| it.name() == duty)
    }

    /// Returns the name of the lease that determines which process owns the journal.
    #[must_use]
    pub fn lease_name(&self) -> String {
        match self.partition_role() {
            Some(duty) => duty.lease_name(self.slot),
            None => format!("journal/{self}"),
        }
    }

    /// Returns whether `lease` has the form of a name that [`Self::lease_name`] returns.
    #[must_use]
    pub fn is_journal_lease(lease: &str) -> bool {
        let kind = lease.split_once('/').map(|(kind, _)| kind);
        kind == Some("journal")
            || PartitionRole::ALL
                .iter()
                .any(|duty| Some(duty.name()) == kind)
    }

    /// Returns the ID of the journal's log for `topic`.
    #[must_use]
    pub fn log_id(&self, topic: Topic) -> LogId {
        let name = format!("{self}/{}", topic.0);
        LogId(Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()))
    }
}

impl FromStr for JournalName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = || {
            let mut parts = text.rsplitn(3, '.');
            Some(Self {
                slot: parts.next()?.parse().ok()?,
                started_ms: parts.next()?.parse().ok()?,
                node: parts.next()?.to_owned(),
            })
        };
        read().ok_or_else(|| format!("`{text}` is not a valid journal name"))
    }
}
