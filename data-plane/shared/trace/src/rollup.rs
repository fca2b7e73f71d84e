//! Rollups: span counts over time that are independent of any block and can be merged.
//!
//! A rollup groups spans by [`SpanGroupKey`], and calls each group a *cell*. It has duration histograms, sample weights,
//! exemplars and the results of the [service model](crate::services).
//! `docs/developers/rollup-format.md` defines the measures and the stored bytes.

mod activity;
mod activity_builder;
mod build;
mod histogram;
mod layout;
mod merge;
mod resources;
mod rows;

use std::borrow::Cow;

use crate::Dict;
use crate::services::SpanWorkKind;
use crate::span_groups::{SpanExemplar, SpanGroupKey};

pub use activity::{
    ActivityKey, ActivityKind, ActivityMeasures, ServiceActivity, TALLIES, WeightedCount, tally,
};
pub use build::{can_count_all_in_rollup, can_count_in_rollup};
pub use histogram::{
    DurationBucket, DurationHistogram, DurationPrecision, FINE_PER_COARSE, FINE_PER_POWER,
    HistogramSum, MAX_FINE, MAX_POWER, coarse_bucket_index, fine_bucket_duration,
    fine_bucket_index, longest_fine_duration, power_of_fine_bucket,
};
pub use layout::{
    RESOLUTIONS, RollupLayout, STANDARD_ATTRIBUTES, round_up_minute, steps_keep_cells_whole,
};
pub use merge::RollupMerger;
pub use resources::ResourceGroups;

/// Number of ways in which [`Rollup::variance_group_keys`] groups the spans of a trace.
pub const PEER_GROUPINGS: usize = 7;

/// Span counts by time, resource attributes, name, kind, status and root flag, and the activity of services.
///
/// The rollup's *detail* is the field `activity` plus the field `parts` of each cell. The detail is stored separately,
/// because TraceQL queries do not need it.
#[derive(Debug, Clone)]
pub struct Rollup {
    /// The length of each cell's interval. One of [`RESOLUTIONS`].
    pub minutes: u32,
    pub resources: ResourceGroups,
    pub names: Dict,
    /// The groups of spans and their measures, in no particular order.
    pub cells: Vec<(SpanGroupKey, SpanGroupRollup)>,
    pub activity: ServiceActivity,
    pub detail: RollupDetailLevel,
}

/// How much of the optional data for service reports a rollup contains. That data is [`Rollup::activity`] and
/// [`SpanGroupRollup::parts`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RollupDetailLevel {
    #[default]
    Full,
    /// [`Rollup::activity`] and [`SpanGroupRollup::parts`] are empty.
    None,
}

/// The duration histograms, sampling variances and exemplar of the spans that share one [`SpanGroupKey`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SpanGroupRollup {
    /// The spans' durations if the rollup has no detail. Otherwise it is empty, because `parts` has them.
    pub durations: DurationHistogram,
    /// A duration histogram for each combination of service node and [`SpanWorkKind`]. Sorted by node and role.
    pub parts: Vec<NodeRoleDurations>,
    /// How much these spans add to the sampling variance of a span count. The variance depends on how many spans of a
    /// trace a query matches, so there is one value for each grouping of [`Rollup::variance_group_keys`]. Each value sums the
    /// spans' [`span_variance_contribution`], assuming that the query matches one whole group.
    pub variances: Variances,
    /// A span of the trace with the lowest [pseudo-random rank](crate::span_groups::exemplar_trace_rank).
    pub exemplar: SpanExemplar,
}

/// A sampling variance for each grouping of [`Rollup::variance_group_keys`]. Spans that were not
/// sampled have none, so the values are allocated only once one of them is above 0.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Variances(Option<Box<[f64; PEER_GROUPINGS]>>);

impl Variances {
    #[must_use]
    pub fn to_array(&self) -> [f64; PEER_GROUPINGS] {
        self.0.as_deref().copied().unwrap_or_default()
    }

    #[inline]
    fn add(&mut self, amounts: [f64; PEER_GROUPINGS]) {
        if amounts.iter().any(|amount| *amount > 0.0) {
            let sums = self.0.get_or_insert_default();
            for (sum, amount) in sums.iter_mut().zip(amounts) {
                *sum += amount;
            }
        }
    }

    fn memory(&self) -> usize {
        usize::from(self.0.is_some()) * size_of::<[f64; PEER_GROUPINGS]>()
    }
}

impl From<[f64; PEER_GROUPINGS]> for Variances {
    fn from(values: [f64; PEER_GROUPINGS]) -> Self {
        let mut variances = Self::default();
        variances.add(values);
        variances
    }
}

/// The durations of those spans of a [`SpanGroupRollup`] that share a [`SpanWorkKind`] and a service node. The node stands
/// for the service's name, namespace, environment and version.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeRoleDurations {
    /// The service's code in [`ServiceActivity::nodes`].
    pub node: u32,
    pub role: SpanWorkKind,
    /// Durations by [fine bucket](fine_bucket_index).
    pub durations: DurationHistogram,
}

impl Rollup {
    #[must_use]
    pub fn empty(layout: RollupLayout) -> Self {
        Self {
            minutes: layout.minutes,
            resources: ResourceGroups::new(layout.attributes),
            names: Dict::default(),
            cells: Vec::new(),
            activity: ServiceActivity::default(),
            detail: RollupDetailLevel::Full,
        }
    }

    /// Returns the number of span groups, which is the number of distinct [`SpanGroupKey`]s.
    #[must_use]
    pub fn span_group_count(&self) -> usize {
        self.cells.len()
    }

    /// Returns the bytes that the rollup has allocated on the heap.
    #[must_use]
    pub fn memory(&self) -> usize {
        let cells: usize = self.cells.iter().map(|(_, cell)| cell.memory()).sum();
        let list = self.cells.capacity() * size_of::<(SpanGroupKey, SpanGroupRollup)>();
        self.resources.memory() + self.names.memory() + list + cells + self.activity.memory()
    }

    /// Ends the last cells at the minute `last`, after which the rollup has no spans. A query whose steps end between
    /// `last` and the end of those cells then counts them in the right step. The rollup must not be stored afterwards.
    pub fn end_at(&mut self, last: u32) {
        for (key, _) in &mut self.cells {
            key.minute = key.minute.min(last);
        }
        for (key, _) in &mut self.activity.entries {
            key.minute = key.minute.min(last);
        }
    }

    /// Returns the group to which a span with `key` belongs under each of seven groupings. Rollups store a sampling
    /// variance for each grouping.
    ///
    /// The groupings are: all spans together, by root flag, by status, by kind, by service, by service and kind, and by
    /// service and name. This order is part of the stored format.
    #[must_use]
    pub fn variance_group_keys(&self, key: &SpanGroupKey) -> [(u32, u32); PEER_GROUPINGS] {
        let service = self.resources.service_code(key.resource);
        [
            (0, 0),
            (0, key.is_root.into()),
            (0, key.status.into()),
            (0, key.kind.into()),
            (service, 0),
            (service, key.kind.into()),
            (service, key.name),
        ]
    }

    fn drop_detail(&mut self) {
        self.detail = RollupDetailLevel::None;
        self.activity = ServiceActivity::default();
        for (_, cell) in &mut self.cells {
            cell.durations = cell.all_durations().into_owned();
            cell.parts = Vec::new();
        }
    }
}

impl SpanGroupRollup {
    /// Returns the durations of all of this group's spans, whatever their service nodes and roles.
    #[must_use]
    pub fn all_durations(&self) -> Cow<'_, DurationHistogram> {
        match &self.parts[..] {
            [] => Cow::Borrowed(&self.durations),
            [part] => Cow::Borrowed(&part.durations),
            parts => {
                let mut sum = DurationHistogram::default();
                parts.iter().for_each(|part| sum.merge(&part.durations));
                Cow::Owned(sum)
            }
        }
    }

    /// Returns the number and the weight of this group's spans.
    #[must_use]
    pub fn total(&self) -> WeightedCount {
        self.all_durations().total()
    }

    fn memory(&self) -> usize {
        let parts = self
            .parts
            .iter()
            .map(|it| size_of::<NodeRoleDurations>() + it.durations.memory());
        self.durations.memory() + self.variances.memory() + parts.sum::<usize>()
    }
}

/// Returns the histogram for this service node and role in `parts`, and inserts an empty one if there is none.
#[inline]
fn durations_for_node_role(
    parts: &mut Vec<NodeRoleDurations>,
    node: u32,
    role: SpanWorkKind,
) -> &mut DurationHistogram {
    let found = parts.binary_search_by_key(&(node, role), |it| (it.node, it.role));
    let at = found.unwrap_or_else(|at| {
        let durations = DurationHistogram::default();
        // Most cells have one part.
        parts.reserve_exact(1);
        parts.insert(
            at,
            NodeRoleDurations {
                node,
                role,
                durations,
            },
        );
        at
    });
    &mut parts[at].durations
}

/// Returns the amount that one span adds to the variance of a weighted span count. `weight` is the span's sample
/// weight, and `matching` is the number of counted spans in the span's trace.
#[must_use]
#[inline]
pub fn span_variance_contribution(weight: f64, matching: u32) -> f64 {
    (weight * weight - weight) * f64::from(matching)
}
