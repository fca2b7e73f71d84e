//! The part of a rollup that describes how services interact: calls, queue delays, own times, error groups and LLM
//! tokens, by minute.

use super::{DurationHistogram, HistogramSum};
use crate::Dict;
use crate::services::{NodeTable, SpanWorkKind};

/// Number of counters in [`ActivityMeasures::tallies`]. The constants in [`tally`] say what each one counts.
pub const TALLIES: usize = 4;

/// The positions in [`ActivityMeasures::tallies`]. They are part of the stored format.
pub mod tally {
    /// The index of the counter of failed calls or spans.
    pub const ERRORS: usize = 0;
    /// The index of the counter of calls that failed although the callee reported no failure, as when it was
    /// unreachable.
    pub const UNANSWERED: usize = 1;
    /// The index of the counter of the caller's requests that failed after one of their calls to the callee had failed.
    pub const FAILED_REQUESTS: usize = 2;
    /// The index of the counter of the caller's requests that succeeded although a call to the callee had failed.
    pub const TOLERATING_REQUESTS: usize = 3;
    /// The index of the counter of [rejected](crate::services::HandledRequest::rejection) requests.
    pub const REJECTED: usize = 1;
    pub const INPUT_TOKENS: usize = 0;
    pub const OUTPUT_TOKENS: usize = 1;
}

/// Counts of calls, queue delays, errors and LLM tokens by minute, as found by the [service model](crate::services).
/// The requests that a service handles are counted in [`Rollup::cells`](super::Rollup::cells) instead.
#[derive(Debug, Clone, Default)]
pub struct ServiceActivity {
    pub nodes: NodeTable,
    /// A dictionary of operation names, LLM model names and error descriptions.
    pub labels: Dict,
    pub entries: Vec<(ActivityKey, ActivityMeasures)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActivityKey {
    /// The [minute](crate::span_groups::SpanGroupKey::minute) of the counted spans.
    pub minute: u32,
    /// The [resource group](crate::span_groups::SpanGroupKey::resource) of the counted spans.
    pub resource: u32,
    pub subject: ActivityKind,
}

/// The thing that one entry of [`ServiceActivity`] counts. Services, queues and peers are given as codes in
/// [`ServiceActivity::nodes`], and texts as codes in [`ServiceActivity::labels`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ActivityKind {
    /// The calls from `caller` to `callee`. `is_batch` marks calls that send or poll a batch of messages, which other
    /// spans may also report one by one.
    Calls {
        caller: u32,
        callee: u32,
        is_batch: bool,
    },
    /// The messages that `consumer` received from `queue`. The recorded duration is the time that each spent in the
    /// queue.
    QueueDelay { queue: u32, consumer: u32 },
    /// The calls that `service` answered and whose client spans name the address `peer`. They show that the address
    /// belongs to that service.
    Address { peer: u32, service: u32 },
    /// The failures that began in one operation of a service. `description` is the error's type, a line break, and its
    /// message without the parts that vary.
    Errors {
        service: u32,
        operation: u32,
        description: u32,
    },
    /// The calls from `service` to the LLM `model`, with their token counts.
    Model { service: u32, model: u32 },
    /// The requests to one operation of a service. The recorded duration is their
    /// [own time](crate::services::HandledRequest), in [coarse
    /// buckets](super::coarse_bucket_index). The tallies count the failed requests whose status is
    /// not `error`, and the rejected ones.
    OwnTime { service: u32, operation: u32 },
    /// The spans of a service that have one role. Only a
    /// [service summary](super::Rollup::summarize_services) has these entries, instead of cells.
    Spans { service: u32, role: SpanWorkKind },
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ActivityMeasures {
    /// The counted calls, messages or errors, by the [fine bucket](super::fine_bucket_index) of their duration. Those
    /// without a duration are in bucket 0.
    pub durations: DurationHistogram,
    pub tallies: [WeightedCount; TALLIES],
}

/// A total over spans in two forms: `count` covers the stored spans, and `weight` estimates the total before sampling.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct WeightedCount {
    pub count: u64,
    pub weight: f64,
}

impl ActivityKind {
    /// Returns this value with each node code replaced by the result of `node`, and each text code by the result of
    /// `label`.
    #[must_use]
    pub fn map_codes(
        self,
        mut node: impl FnMut(u32) -> u32,
        mut label: impl FnMut(u32) -> u32,
    ) -> Self {
        match self {
            Self::Calls {
                caller,
                callee,
                is_batch,
            } => Self::Calls {
                caller: node(caller),
                callee: node(callee),
                is_batch,
            },
            Self::QueueDelay { queue, consumer } => Self::QueueDelay {
                queue: node(queue),
                consumer: node(consumer),
            },
            Self::Address { peer, service } => Self::Address {
                peer: node(peer),
                service: node(service),
            },
            Self::Errors {
                service,
                operation,
                description,
            } => Self::Errors {
                service: node(service),
                operation: label(operation),
                description: label(description),
            },
            Self::Model { service, model } => Self::Model {
                service: node(service),
                model: label(model),
            },
            Self::OwnTime { service, operation } => Self::OwnTime {
                service: node(service),
                operation: label(operation),
            },
            Self::Spans { service, role } => Self::Spans {
                service: node(service),
                role,
            },
        }
    }
}

impl ActivityMeasures {
    /// Returns the sum of `all`.
    #[must_use]
    pub fn sum<'a>(all: impl Iterator<Item = &'a Self>, buffer: &mut HistogramSum) -> Self {
        let mut sum = Self::default();
        for measures in all {
            for bucket in &measures.durations.buckets {
                buffer.add(*bucket);
            }
            sum.add_tallies(measures);
        }
        sum.durations = buffer.take();
        sum
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.durations.merge(&other.durations);
        self.add_tallies(other);
    }

    fn add_tallies(&mut self, other: &Self) {
        for (sum, more) in self.tallies.iter_mut().zip(other.tallies) {
            sum.count = sum.count.saturating_add(more.count);
            sum.weight += more.weight;
        }
    }
}

impl ServiceActivity {
    pub(super) fn memory(&self) -> usize {
        let histograms: usize = self
            .entries
            .iter()
            .map(|(_, it)| it.durations.memory())
            .sum();
        let list = self.entries.capacity() * size_of::<(ActivityKey, ActivityMeasures)>();
        self.nodes.memory() + self.labels.memory() + list + histograms
    }
}
