//! Partial results of a metrics query, and how they are merged.

use std::cmp::Ordering;

use takt_model::{SpanId, TraceId};
use takt_trace::Value;

use super::compare::ComparisonCounts;
use super::exemplar;
use super::sampling::SamplingStats;
use super::sum::CompensatedSum;

/// Fewer cells say too little about the steps that they cover.
const MIN_CELLS_TO_DEFER_SORTING: usize = 16;

/// The partial result of a metrics query for some spans. It is plain data, which
/// [`crate::compute_partial_metrics`] produces.
///
/// Merging is associative and commutative, so any split of the spans gives the same result. For
/// sums of floats, this applies within the precision of [`CompensatedSum`]. For an attribute that
/// exceeds the limit of values of `compare()`, it applies within the recorded undercount. Groups and
/// exemplars are sorted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartialMetrics {
    /// The groups, sorted by key.
    pub groups: Vec<MetricsGroup>,
    /// The counts of `compare()`, which has no groups.
    pub comparison: ComparisonCounts,
    /// Whether there were more groups than allowed. Those with the smallest keys are kept, and are
    /// complete.
    pub groups_truncated: bool,
    /// The exemplar candidates, sorted by slot and then by rank.
    pub exemplars: Vec<ExemplarCandidate>,
    pub sampling: SamplingStats,
    /// The limits that merging applies. All partials of a plan have the same limits.
    pub limits: PartialMetricsLimits,
}

/// Size limits for a partial result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PartialMetricsLimits {
    pub groups: usize,
    /// Maximum number of groups for one attribute, which is the first part of their key. Set only
    /// for `compare()`.
    pub groups_per_attribute: Option<usize>,
    /// Whether `compare()` limits the values of an attribute by dropping rare ones, instead of by `groups_per_attribute`.
    pub drops_rare_values: bool,
    pub exemplars_per_slot: usize,
}

/// The aggregated values of the spans that have the same grouping key.
#[derive(Debug, Clone, PartialEq)]
pub struct MetricsGroup {
    /// One value for each `by` field. For `compare()`, the name of a field and its value.
    pub key: Vec<Option<Value>>,
    pub cells: GroupStepValues,
}

/// The cells of a group, as (index, value) pairs in ascending order of index. Cells without spans
/// are omitted.
///
/// The index is normally the step. With buckets, it is the step times their number, plus the
/// bucket. For `compare()`, it is `step * 2`, plus one for the selection.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupStepValues {
    /// Span counts, or total weights if spans are weighted.
    Counts(Vec<(u32, f64)>),
    Min(Vec<(u32, f64)>),
    Max(Vec<(u32, f64)>),
    Means(Vec<(u32, WeightedSum)>),
}

/// A weighted sum of values and their total weight, from which a sum or an average is computed.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct WeightedSum {
    pub sum: CompensatedSum,
    pub weight: f64,
}

/// A span that may become an exemplar in the result.
#[derive(Debug, Clone, PartialEq)]
pub struct ExemplarCandidate {
    /// The time slot of the interval that contains the span.
    pub slot: u32,
    /// A hash of the trace ID. Each slot keeps the candidates with the lowest ranks.
    pub rank: u64,
    pub trace: TraceId,
    pub span: SpanId,
    /// The span's start (or its end, with `by_end_time`), in nanoseconds since the Unix epoch.
    pub time: u64,
    /// The measured value, or `NaN` if the function only counts spans.
    pub value: f64,
    pub key: Vec<Option<Value>>,
    pub labels: Vec<(String, Value)>,
}

impl PartialMetrics {
    /// Merges the partial result of other spans into this one.
    pub fn merge(&mut self, other: Self) {
        self.append(other);
        self.normalize();
    }

    /// Sorts the cells, and combines those with the same index.
    pub fn normalize(&mut self) {
        self.groups
            .iter_mut()
            .for_each(|group| group.cells.normalize());
        self.comparison.normalize();
    }

    /// Moves the counts of `compare()` into `groups`, which is the form that processes exchange.
    /// Their undercounts are lost.
    #[must_use]
    pub fn into_wire_form(mut self) -> Self {
        self.comparison.normalize();
        let comparison = std::mem::take(&mut self.comparison);
        self.groups.extend(comparison.to_groups());
        self
    }

    /// Reverses [`into_wire_form`](Self::into_wire_form).
    #[must_use]
    pub fn into_in_memory_form(mut self) -> Self {
        if self.limits.groups_per_attribute.is_some() {
            self.comparison = ComparisonCounts::from_groups(&std::mem::take(&mut self.groups));
            self.enforce_limits();
            self.normalize();
        }
        self
    }

    /// Merges like [`merge`](Self::merge), but the cells must not be read until after
    /// [`normalize`](Self::normalize). Use it to merge many partials: its amortized cost for cells
    /// depends on how many are added, whereas `merge` processes all existing cells on every call.
    pub fn append(&mut self, other: Self) {
        self.groups = merge_sorted(
            std::mem::take(&mut self.groups),
            other.groups,
            |a, b| cmp_keys(&a.key, &b.key),
            |a, b| a.cells.append(b.cells),
        );
        self.comparison.append(other.comparison);
        self.groups_truncated |= other.groups_truncated;
        self.limits = self.limits.or_if_unset(other.limits);
        self.enforce_limits();
        self.exemplars.extend(other.exemplars);
        exemplar::keep_lowest_ranks(&mut self.exemplars, self.limits.exemplars_per_slot);
        self.sampling.add(other.sampling);
    }

    /// Drops the groups and the `compare()` values that are beyond their limits.
    pub(super) fn enforce_limits(&mut self) {
        self.comparison.enforce_limits(self.limits);
        if self.groups.len() > self.limits.groups {
            self.groups.truncate(self.limits.groups);
            self.groups_truncated = true;
        }
    }

    /// Returns the approximate memory used, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        let groups: usize = self.groups.iter().map(MetricsGroup::memory).sum();
        let exemplars: usize = self.exemplars.iter().map(ExemplarCandidate::memory).sum();
        size_of::<Self>() + groups + self.comparison.memory() + exemplars
    }
}

impl PartialMetricsLimits {
    /// Returns the number of values of an attribute that `compare()` counts exactly. One of its
    /// groups is for the totals.
    #[must_use]
    pub fn max_values(self) -> usize {
        self.groups_per_attribute
            .map_or(usize::MAX, |groups| groups - 1)
    }

    /// Returns `other` if these limits are unset, as they are in a partial created by `default()`.
    fn or_if_unset(self, other: Self) -> Self {
        if self == Self::default() { other } else { self }
    }
}

impl MetricsGroup {
    pub(super) fn memory(&self) -> usize {
        let cells = match &self.cells {
            GroupStepValues::Counts(cells)
            | GroupStepValues::Min(cells)
            | GroupStepValues::Max(cells) => cells.capacity() * size_of::<(u32, f64)>(),
            GroupStepValues::Means(cells) => cells.capacity() * size_of::<(u32, WeightedSum)>(),
        };
        size_of::<Self>() + cells + key_bytes(&self.key)
    }
}

impl ExemplarCandidate {
    pub(super) fn memory(&self) -> usize {
        size_of::<Self>() + key_bytes(&self.key) + label_bytes(&self.labels)
    }
}

impl GroupStepValues {
    pub(super) fn is_empty(&self) -> bool {
        self.len_and_capacity().0 == 0
    }

    fn len_and_capacity(&self) -> (usize, usize) {
        match self {
            Self::Counts(cells) | Self::Min(cells) | Self::Max(cells) => {
                (cells.len(), cells.capacity())
            }
            Self::Means(cells) => (cells.len(), cells.capacity()),
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.append(other);
        self.normalize();
    }

    fn normalize(&mut self) {
        match self {
            Self::Counts(cells) => sort_and_combine(cells, |a, b| *a += b),
            Self::Min(cells) => sort_and_combine(cells, |a, b| *a = a.min(b)),
            Self::Max(cells) => sort_and_combine(cells, |a, b| *a = a.max(b)),
            Self::Means(cells) => sort_and_combine(cells, WeightedSum::add),
        }
    }

    /// Whether many of the indexes of `other` may already be here. The histograms of different
    /// stripes have many cells, but mostly in different steps, so sorting them early gains nothing.
    fn may_repeat_cells_of(&self, other: &Self) -> bool {
        let (Self::Counts(mine), Self::Counts(theirs)) = (self, other) else {
            return true;
        };
        if theirs.len() < MIN_CELLS_TO_DEFER_SORTING {
            return true;
        }

        let middle_half = theirs[theirs.len() / 4].0..=theirs[theirs.len() * 3 / 4].0;
        let within = mine.iter().filter(|(index, _)| middle_half.contains(index));
        within.count() >= theirs.len() / 2
    }

    /// Appends the cells of `other`. The same indexes can recur many times, so duplicates are
    /// combined before the vector grows.
    fn append(&mut self, other: Self) {
        let ((length, capacity), (more, _)) = (self.len_and_capacity(), other.len_and_capacity());
        let is_full = length + more > capacity;
        if is_full && self.may_repeat_cells_of(&other) {
            self.normalize();
        }
        match (self, other) {
            (Self::Counts(mine), Self::Counts(theirs))
            | (Self::Min(mine), Self::Min(theirs))
            | (Self::Max(mine), Self::Max(theirs)) => append_step_values(mine, &theirs, is_full),
            (Self::Means(mine), Self::Means(theirs)) => append_step_values(mine, &theirs, is_full),
            (mine, theirs) => debug_assert!(
                std::mem::discriminant(mine) == std::mem::discriminant(&theirs),
                "partials of one plan have the same kind of cells"
            ),
        }
    }
}

impl WeightedSum {
    pub(super) fn add(&mut self, other: Self) {
        self.sum.add_sum(other.sum);
        self.weight += other.weight;
    }
}

fn append_step_values<T: Copy>(mine: &mut Vec<T>, theirs: &[T], is_full: bool) {
    if is_full {
        mine.reserve_exact(mine.len() / 2 + theirs.len());
    }
    mine.extend_from_slice(theirs);
}

/// Sorts cells by index and combines duplicates. The sort is stable, so a cell's values are
/// combined in arrival order regardless of when this runs.
fn sort_and_combine<T: Copy>(cells: &mut Vec<(u32, T)>, combine: impl Fn(&mut T, T)) {
    cells.sort_by_key(|(index, _)| *index);
    cells.dedup_by(|next, first| {
        let is_same = next.0 == first.0;
        if is_same {
            combine(&mut first.1, next.1);
        }
        is_same
    });
}

/// Merges two sorted lists, and combines equal elements.
pub(super) fn merge_sorted<T>(
    left: Vec<T>,
    right: Vec<T>,
    order: impl Fn(&T, &T) -> Ordering,
    mut combine: impl FnMut(&mut T, T),
) -> Vec<T> {
    if left.is_empty() {
        return right;
    }
    let mut result = Vec::with_capacity(left.len().max(right.len()));
    let (mut left, mut right) = (left.into_iter().peekable(), right.into_iter().peekable());
    while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
        match order(a, b) {
            Ordering::Less => result.extend(left.next()),
            Ordering::Greater => result.extend(right.next()),
            Ordering::Equal => {
                result.extend(left.next());
                if let (Some(last), Some(other)) = (result.last_mut(), right.next()) {
                    combine(last, other);
                }
            }
        }
    }
    result.extend(left);
    result.extend(right);
    result
}

/// Compares group keys in a total order that is the same on every machine.
pub(super) fn cmp_keys(a: &[Option<Value>], b: &[Option<Value>]) -> Ordering {
    a.iter()
        .zip(b)
        .map(|(a, b)| cmp_values(a.as_ref(), b.as_ref()))
        .find(|order| order.is_ne())
        .unwrap_or_else(|| a.len().cmp(&b.len()))
}

/// Orders a missing value first, and others by type and then by value. Floats use their total
/// order.
pub(super) fn cmp_values(a: Option<&Value>, b: Option<&Value>) -> Ordering {
    match (a, b) {
        (Some(Value::String(a)), Some(Value::String(b))) => cmp_texts(a, b),
        (Some(Value::Int(a)), Some(Value::Int(b))) => a.cmp(b),
        (Some(Value::Float(a)), Some(Value::Float(b))) => a.total_cmp(b),
        (Some(Value::Bool(a)), Some(Value::Bool(b))) => a.cmp(b),
        (Some(Value::Other(a)), Some(Value::Other(b))) => a.cmp(b),
        _ => type_rank(a).cmp(&type_rank(b)),
    }
}

/// Compares strings as [`str::cmp`] does, with a fast path for empty ones. Their pointers dangle,
/// and glibc's `memcmp` for AVX-512 stalls on an unmapped address even if it compares no bytes.
#[inline]
#[must_use]
pub fn cmp_texts(a: &str, b: &str) -> Ordering {
    if a.is_empty() || b.is_empty() {
        a.len().cmp(&b.len())
    } else {
        a.cmp(b)
    }
}

fn type_rank(value: Option<&Value>) -> u8 {
    match value {
        None => 0,
        Some(Value::Bool(_)) => 1,
        Some(Value::Float(_)) => 2,
        Some(Value::Int(_)) => 3,
        Some(Value::Other(_)) => 4,
        Some(Value::String(_)) => 5,
    }
}

pub(super) fn key_bytes(key: &[Option<Value>]) -> usize {
    let values: usize = key.iter().flatten().map(value_heap_bytes).sum();
    size_of_val(key) + values
}

pub(super) fn label_bytes(labels: &[(String, Value)]) -> usize {
    let labels = labels.iter();
    labels
        .map(|(key, value)| size_of::<(String, Value)>() + key.len() + value_heap_bytes(value))
        .sum()
}

pub(super) fn value_heap_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Other(bytes) => bytes.len(),
        Value::Int(_) | Value::Float(_) | Value::Bool(_) => 0,
    }
}
