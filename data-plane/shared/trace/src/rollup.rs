//! Rollups: span counts by minute that are independent of any block and can be merged.
//!
//! A rollup groups spans by [`SpanGroupKey`], and calls each group a *cell*. It has duration histograms, sample weights,
//! exemplars and the results of the [service model](crate::services).
//! `docs/developers/rollup-format.md` defines the measures and the stored bytes.

mod activity;
mod build;
mod histogram;

use std::borrow::Cow;

use takt_model::TraceId;

use crate::services::SpanWorkKind;
use crate::span_groups::{
    SpanExemplar, SpanGroupKey, append_synthetic_span, empty_columns, exemplar_trace_rank,
    offer_exemplar,
};
use crate::{Dict, SpanColumns};

pub use activity::{
    ActivityKey, ActivityKind, ActivityMeasures, ServiceActivity, TALLIES, WeightedCount, tally,
};
pub use build::can_count_in_rollup;
pub use histogram::{
    DurationBucket, DurationHistogram, FINE_PER_POWER, MAX_FINE, MAX_POWER, fine_bucket_duration,
    fine_bucket_index,
};

/// Number of ways in which [`variance_group_keys`] groups the spans of a trace.
pub const PEER_GROUPINGS: usize = 7;

/// Span counts by minute, service, name, kind, status and root flag, and the activity of services.
///
/// The rollup's *detail* is the field `activity` plus the field `parts` of each cell. The detail is stored separately,
/// because most TraceQL queries do not need it.
#[derive(Debug, Clone, Default)]
pub struct Rollup {
    pub services: Dict,
    pub names: Dict,
    /// The groups of spans and their measures. Sorted by [`span_group_sort_key`], without duplicate keys.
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
    /// The activity is empty, and [`SpanGroupRollup::parts`] has only durations. Version 1 of the stored format has
    /// only this much detail.
    Durations,
    /// [`Rollup::activity`] and [`SpanGroupRollup::parts`] are empty.
    None,
}

/// The duration histograms, sampling variances and example spans of the spans that share one [`SpanGroupKey`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SpanGroupRollup {
    /// A histogram of the spans' durations with one bucket for each power of two, as TraceQL's quantiles and histograms
    /// use.
    pub powers: DurationHistogram,
    /// Finer duration histograms, one for each combination of service node and [`SpanWorkKind`]. Sorted by node and role.
    pub parts: Vec<NodeRoleDurations>,
    /// How much these spans add to the sampling variance of a span count. The variance depends on how many spans of a
    /// trace a query matches, so there is one value for each grouping of [`variance_group_keys`]. Each value sums the
    /// spans' [`span_variance_contribution`], assuming that the query matches one whole group.
    pub variances: [f64; PEER_GROUPINGS],
    /// Example spans: one from each of the traces with the lowest [pseudo-random ranks](exemplar_trace_rank).
    pub exemplars: Vec<SpanExemplar<TraceId>>,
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
        self.services.memory() + self.names.memory() + list + cells + self.activity.memory()
    }

    /// Returns the name for a value of [`SpanGroupKey::service`], or `None` for spans without a service name.
    #[must_use]
    pub fn service(&self, service: u32) -> Option<&str> {
        service.checked_sub(1).map(|code| self.services.text(code))
    }

    /// Adds the counts of `other`, which must cover different traces, to this rollup. Unless both rollups have
    /// [`RollupDetailLevel::Full`], the result loses its optional data for service reports.
    pub fn merge(&mut self, other: &Self) {
        let has_detail =
            (self.detail, other.detail) == (RollupDetailLevel::Full, RollupDetailLevel::Full);
        let nodes = has_detail.then(|| self.activity.merge(&other.activity));
        let mut cells = Vec::with_capacity(other.cells.len());
        for (key, cell) in &other.cells {
            cells.push((
                self.intern_group_key(*key, &other.services, &other.names),
                cell,
            ));
        }
        let merge = |cell: &mut SpanGroupRollup, other: &SpanGroupRollup| {
            cell.merge(other, nodes.as_deref())
        };
        merge_sorted(&mut self.cells, cells, span_group_sort_key, merge);
        if !has_detail {
            self.drop_detail();
        }
    }

    /// Returns one synthetic span for each of the span groups `cells`, so that the engine can evaluate a filter on the
    /// groups' keys.
    #[must_use]
    pub fn span_group_rows(&self, cells: &[&(SpanGroupKey, SpanGroupRollup)]) -> SpanColumns {
        self.synthetic_spans(cells.iter().map(|entry| (entry.0, 0)))
    }

    /// Returns one synthetic span for each bucket of [`SpanGroupRollup::powers`] in the span groups `cells`. The span
    /// has its group's key and a duration within that bucket.
    #[must_use]
    pub fn duration_bucket_rows(&self, cells: &[&(SpanGroupKey, SpanGroupRollup)]) -> SpanColumns {
        self.synthetic_spans(cells.iter().copied().flat_map(|(key, cell)| {
            let buckets = cell.powers.buckets.iter();
            buckets.map(move |bucket| (*key, bucket.index))
        }))
    }

    /// Returns the example spans of the span groups `cells` as span columns.
    #[must_use]
    pub fn exemplar_rows(&self, cells: &[&(SpanGroupKey, SpanGroupRollup)]) -> SpanColumns {
        let mut columns = empty_columns(&self.services, &self.names);
        for (key, cell) in cells.iter().copied() {
            for example in &cell.exemplars {
                let trace = columns.traces.find_or_insert(example.trace);
                append_synthetic_span(&mut columns, key, example.with_trace(trace));
            }
        }
        columns
    }

    fn synthetic_spans(&self, rows: impl Iterator<Item = (SpanGroupKey, u16)>) -> SpanColumns {
        let mut columns = empty_columns(&self.services, &self.names);
        let trace = columns.traces.find_or_insert(TraceId::default());
        for (key, power) in rows {
            let power = u8::try_from(power).expect("at most MAX_POWER");
            append_synthetic_span(
                &mut columns,
                &key,
                SpanExemplar::synthetic_span(trace, &key, power),
            );
        }
        columns
    }

    /// Returns `key` with codes from this rollup's dictionaries, and adds the missing names to them. The codes in `key`
    /// refer to `services` and `names`.
    fn intern_group_key(
        &mut self,
        key: SpanGroupKey,
        services: &Dict,
        names: &Dict,
    ) -> SpanGroupKey {
        SpanGroupKey {
            service: self.intern_service(key.service, services),
            name: self.names.intern(names.get(key.name)),
            ..key
        }
    }

    fn intern_service(&mut self, service: u32, services: &Dict) -> u32 {
        let code = service.checked_sub(1);
        code.map_or(0, |code| self.services.intern(services.get(code)) + 1)
    }

    fn drop_detail(&mut self) {
        self.detail = RollupDetailLevel::None;
        self.activity = ServiceActivity::default();
        for (_, cell) in &mut self.cells {
            cell.parts = Vec::new();
        }
    }
}

impl SpanGroupRollup {
    /// Returns the durations of this group's spans by [fine bucket](fine_bucket_index), merged over all service nodes
    /// and roles.
    #[must_use]
    pub fn fine_duration_histogram(&self) -> Cow<'_, DurationHistogram> {
        if let [part] = &self.parts[..] {
            return Cow::Borrowed(&part.durations);
        }
        let mut sum = DurationHistogram::default();
        for part in &self.parts {
            sum.merge(&part.durations);
        }
        Cow::Owned(sum)
    }

    /// Adds the measures of `other` to this group. `nodes` translates the service node codes of `other` to those of
    /// this group's rollup. If `nodes` is `None`, the `parts` of `other` are not added.
    fn merge(&mut self, other: &Self, nodes: Option<&[u32]>) {
        self.powers.merge(&other.powers);
        if let Some(nodes) = nodes {
            for part in &other.parts {
                durations_for_node_role(&mut self.parts, nodes[part.node as usize], part.role)
                    .merge(&part.durations);
            }
        }
        for (sum, more) in self.variances.iter_mut().zip(other.variances) {
            *sum += more;
        }
        for example in &other.exemplars {
            offer_exemplar(&mut self.exemplars, *example, |id| {
                (exemplar_trace_rank(id), id)
            });
        }
    }

    fn memory(&self) -> usize {
        let examples = self.exemplars.capacity() * size_of::<SpanExemplar<TraceId>>();
        let parts = self
            .parts
            .iter()
            .map(|it| size_of::<NodeRoleDurations>() + it.durations.memory());
        self.powers.memory() + parts.sum::<usize>() + examples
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

/// Returns the key by which a rollup sorts its span groups. The minute comes first, so merging a later rollup does not
/// move the earlier groups.
#[must_use]
pub fn span_group_sort_key(key: SpanGroupKey) -> (u32, SpanGroupKey) {
    (key.minute, key)
}

/// Returns the group to which a span with `key` belongs under each of seven groupings. Rollups store a sampling
/// variance for each grouping.
///
/// The groupings are: all spans together, by root flag, by status, by kind, by service, by service and kind, and by
/// service and name. This order is part of the stored format.
#[must_use]
pub fn variance_group_keys(key: &SpanGroupKey) -> [(u32, u32); PEER_GROUPINGS] {
    [
        (0, 0),
        (0, key.is_root.into()),
        (0, key.status.into()),
        (0, key.kind.into()),
        (key.service, 0),
        (key.service, key.kind.into()),
        (key.service, key.name),
    ]
}

/// Returns the amount that one span adds to the variance of a weighted span count. `weight` is the span's sample
/// weight, and `matching` is the number of counted spans in the span's trace.
#[must_use]
#[inline]
pub fn span_variance_contribution(weight: f64, matching: u32) -> f64 {
    (weight * weight - weight) * f64::from(matching)
}

/// Adds `others`, which may be in any order, to the sorted list `entries`.
fn merge_sorted<K: Copy, V: Default, O: Ord>(
    entries: &mut Vec<(K, V)>,
    mut others: Vec<(K, &V)>,
    order: impl Fn(K) -> O,
    merge: impl Fn(&mut V, &V),
) {
    others.sort_unstable_by_key(|entry| order(entry.0));
    let Some(first) = others.first().map(|entry| order(entry.0)) else {
        return;
    };
    let unchanged = entries.partition_point(|entry| order(entry.0) < first);
    let mut rest = entries.split_off(unchanged).into_iter().peekable();
    for (key, value) in others {
        let position = order(key);
        while let Some(entry) = rest.next_if(|entry| order(entry.0) <= position) {
            entries.push(entry);
        }
        if entries
            .last()
            .is_none_or(|entry| order(entry.0) != position)
        {
            entries.push((key, V::default()));
        }
        let last = entries.len() - 1;
        merge(&mut entries[last].1, value);
    }
    entries.extend(rest);
}
