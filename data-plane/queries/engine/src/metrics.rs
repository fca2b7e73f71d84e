//! Evaluates metrics queries: computes partial results from spans, merges them, and builds series.
//!
//! - A [`MetricsPlan`] is one metrics query over one [`SteppedTimeRange`].
//! - [`compute_partial_metrics`] computes a [`PartialMetrics`] (a *partial*) from some spans.
//!   Partials [merge](PartialMetrics::merge) to the same result however the spans are split.
//! - [`evaluate`](evaluate()) builds [`Series`] from the partials of all queries in an expression.
//!   It adds names, and computes quantiles, arithmetic and `topk`.
//!
//! Matching rows are processed in batches. Each row's step, group and measured value are read into
//! short arrays. A group is a small integer derived from the codes of the `by` fields. One loop
//! then adds each row to the *cell* for its group, step and bucket. Labels are built once per
//! group, at the end.

mod accumulate;
mod aggregate_rows;
mod batch;
mod buckets;
mod codes;
mod compare;
mod confidence;
mod divided_cells;
mod evaluate;
mod exemplar;
mod first_value;
mod from_series;
mod groups;
mod histogram;
mod interval;
mod kernel;
mod matching;
mod measure;
mod minute_counts;
mod narrow;
mod operators;
mod partial;
mod quantile;
pub(crate) mod referenced_fields;
mod rollup;
mod sampling;
mod series;
mod span_times;
mod step_values;
mod sum;
mod text_labels;
pub(crate) mod weight;

pub use accumulate::{
    compute_partial_metrics, compute_partial_without_exemplars, select_exemplars,
};
pub use compare::{
    AttributeCounts, ComparisonCounts, ROOT_ATTRIBUTE_PREFIX, SortableValueKey, TRACE_BUCKETS,
    ValueCount,
};
pub use confidence::ConfidenceBound;
pub use divided_cells::DividedCells;
pub use evaluate::evaluate;
pub use from_series::to_mergeable_queries;
pub use interval::SteppedTimeRange;
pub use minute_counts::resource_attributes;
pub use narrow::narrow_interval;
pub use partial::{
    ExemplarCandidate, GroupStepValues, MetricsGroup, PartialMetrics, PartialMetricsLimits,
    WeightedSum, cmp_texts,
};
pub use quantile::fine_quantile;
pub use rollup::{accumulate_rollup, filter_rollup_rows};
pub use sampling::SamplingStats;
pub use series::{Exemplar, Series};
pub use sum::CompensatedSum;

use std::collections::BTreeSet;

use takt_model::TimeRange;
use takt_trace::rollup::DurationPrecision;
use takt_trace::{Column, Projection};
use takt_traceql::{Field, Hint, HintName, Intrinsic, MetricsFunction, MetricsQuery, Static};

use self::buckets::BucketLayout;
use crate::search::SearchPlan;

/// One metrics query over one interval.
#[derive(Debug, Clone)]
pub struct MetricsPlan {
    query: MetricsQuery,
    /// The compiled pipeline, which selects the spans.
    filter: SearchPlan,
    /// The start times of the spans that a plan by end time leaves to a rollup.
    excluded_starts: Option<TimeRange>,
    interval: SteppedTimeRange,
    options: MetricsOptions,
    is_ranking: bool,
}

/// Limits and options for evaluating a metrics query.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MetricsOptions {
    /// Maximum number of exemplars across all series.
    pub exemplars: usize,
    /// Maximum number of groups, of which those with the smallest keys are kept. For `compare()`,
    /// the number of values of an attribute above which rare ones are dropped.
    pub max_groups: usize,
    /// Whether a span counts as `1 / p` spans if its trace state has the sampling probability `p`.
    pub extrapolate: bool,
    /// Fraction of the traces to evaluate, or `None` for all. Counts and sums are scaled up to
    /// match.
    pub sample: Option<f64>,
    /// The end of each sample's confidence interval to return instead of the estimate. Applies with
    /// `extrapolate`.
    pub bound: Option<ConfidenceBound>,
    /// The `precise` hint. If it is true, histograms have the fine buckets of quantiles. If it is
    /// false, both functions give Tempo's results.
    pub precise: Option<bool>,
    /// Whether a span belongs to the step in which it ends, instead of the one in which it starts.
    pub by_end_time: bool,
}

/// The reason why a metrics query is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MetricsPlanError {
    #[error("metrics group by {0} values not yet supported")]
    GroupBy(usize),
    #[error("the time range must end after it starts and contain between 1 and 2^24 steps")]
    Interval,
    #[error("the time range is too far in the future")]
    FarFuture,
    #[error(
        "the `bound` hint works only with `rate`, `count_over_time`, `histogram_over_time` and `quantile_over_time`, and cannot be combined with the `sample` hint"
    )]
    Bound,
    #[error("this function supports at most {0} steps; use a longer step")]
    TooManyCells(u32),
    #[error(transparent)]
    Pipeline(#[from] crate::search::SearchPlanError),
}

impl MetricsOptions {
    /// Whether the spans that do not match affect the result, so that a query must not skip them.
    /// They are part of a sample's size, and their weights widen a confidence interval.
    #[must_use]
    pub fn depends_on_unmatched_spans(&self) -> bool {
        self.bound.is_some() || self.sample.is_some()
    }

    /// Applies a query's hints. `exemplars` is a boolean or an integer, and can only lower the
    /// limit. `sample` is a ratio, `extrapolate` and `precise` are booleans, and
    /// `bound` and `span_time` are strings. Hints of other types are ignored.
    #[must_use]
    pub fn with_hints(mut self, hints: &[Hint]) -> Self {
        for hint in hints {
            match (hint.known_name(), &hint.value) {
                (Some(HintName::Exemplars), Static::Bool(false)) => self.exemplars = 0,
                (Some(HintName::Exemplars), Static::Int(max)) => {
                    let max = usize::try_from(*max).unwrap_or(0);
                    self.exemplars = self.exemplars.min(max);
                }
                (Some(HintName::Bound), Static::String(name)) => {
                    self.bound = ConfidenceBound::from_name(name)
                }
                (Some(HintName::Extrapolate), Static::Bool(flag)) => self.extrapolate = *flag,
                (Some(HintName::Precise), Static::Bool(flag)) => self.precise = Some(*flag),
                (Some(HintName::SpanTime), Static::String(time)) => {
                    self.by_end_time = time == "end"
                }
                // The ruler of release 0.3.0 sends this hint for `span_time=end`.
                (None, Static::Bool(true)) if hint.name == "takt_prefer_end_time" => {
                    self.by_end_time = true
                }
                (Some(HintName::Sample), Static::Float(ratio)) if *ratio > 0.0 && *ratio < 1.0 => {
                    self.sample = Some(*ratio);
                }
                _ => {}
            }
        }
        self
    }
}

impl MetricsPlan {
    /// Validates and compiles a metrics query.
    ///
    /// # Errors
    /// When the query groups by more fields than Tempo allows, its pipeline is not supported, the
    /// interval has no steps or too many, or the `bound` option does not fit the query.
    pub fn new(
        query: &MetricsQuery,
        interval: SteppedTimeRange,
        options: MetricsOptions,
    ) -> Result<Self, MetricsPlanError> {
        if query.by.len() > max_group_by_fields(&query.function) {
            return Err(MetricsPlanError::GroupBy(query.by.len()));
        }
        let filter = SearchPlan::new(&query.pipeline);
        if let Some(error) = filter.validation_error() {
            return Err(error.into());
        }
        let counts = matches!(
            query.function,
            MetricsFunction::Rate
                | MetricsFunction::CountOverTime
                | MetricsFunction::HistogramOverTime(_)
                | MetricsFunction::QuantileOverTime(..)
        );
        if options.bound.is_some() && (!counts || options.sample.is_some()) {
            return Err(MetricsPlanError::Bound);
        }
        if !interval.is_valid() {
            return Err(MetricsPlanError::Interval);
        }
        if !interval.has_last_timestamp() {
            return Err(MetricsPlanError::FarFuture);
        }
        if let Some(layout) = BucketLayout::new(&query.function, options.precise) {
            let max_steps = confidence::VARIANCES / layout.width();
            if interval.steps() > max_steps as usize {
                return Err(MetricsPlanError::TooManyCells(max_steps));
            }
        }
        Ok(Self {
            query: query.clone(),
            filter,
            excluded_starts: None,
            interval,
            options,
            is_ranking: false,
        })
    }

    /// Whether the plan counts values in buckets, as quantiles and histograms do.
    #[must_use]
    pub fn has_buckets(&self) -> bool {
        BucketLayout::new(&self.query.function, self.options.precise).is_some()
    }

    /// Whether the plan's buckets are finer than powers of two.
    #[must_use]
    pub fn has_fine_buckets(&self) -> bool {
        self.has_buckets() && self.bucket_layout().is_fine()
    }

    fn bucket_layout(&self) -> BucketLayout {
        BucketLayout::new(&self.query.function, self.options.precise)
            .expect("the function has buckets")
    }

    /// Makes `compare()` count for a ranking of attribute values. The partials of such a plan must not be [evaluated](evaluate()).
    ///
    /// Spans are counted by a hash bucket of their trace instead of by step, so that the variation between traces can be estimated.
    /// An attribute with thousands of values loses its rare ones. The attributes of a span's events and of its root span
    /// are counted too, and stack traces are not.
    #[must_use]
    pub fn for_attribute_ranking(self) -> Self {
        Self {
            is_ranking: true,
            ..self
        }
    }

    /// Whether the plan counts [for a ranking](Self::for_attribute_ranking).
    #[must_use]
    pub fn is_for_ranking(&self) -> bool {
        self.is_ranking
    }

    /// Returns the columns that [`compute_partial_metrics`] reads.
    #[must_use]
    pub fn columns(&self) -> Projection {
        self.columns_for_source(false)
    }

    /// Like [`columns`](Self::columns). A source that always fills [`Column::Parent`] may not need to read span IDs.
    #[must_use]
    pub fn columns_for_source(&self, has_parent_rows: bool) -> Projection {
        let mut columns = self.columns_without_exemplars(has_parent_rows);
        if self.max_exemplars() > 0 {
            columns = columns.union(Projection::only([Column::SpanId]));
            for field in self.exemplar_fields() {
                columns = columns.union(crate::tag_columns(field, None));
            }
        }
        columns
    }

    /// Like [`columns_for_source`](Self::columns_for_source), for [`compute_partial_without_exemplars`].
    #[must_use]
    pub fn columns_without_exemplars(&self, has_parent_rows: bool) -> Projection {
        let mut columns = self
            .filter
            .predicate_columns()
            .union(Projection::only([Column::Start]));
        if self.options.by_end_time {
            columns = columns.union(Projection::only([Column::Duration]));
        }
        if let MetricsFunction::Compare(compare) = &self.query.function {
            columns = columns.union(compare::columns(compare, has_parent_rows));
        }
        if self.is_ranking {
            columns = columns.union(Projection::only([Column::Events, Column::EventAttrs]));
        }
        for field in self.fields_read() {
            columns = columns.union(crate::tag_columns(field, None));
        }
        if self.uses_sampling_weights() {
            columns = columns.union(Projection::only([Column::Rest]));
        }
        columns
    }

    /// Returns how precise the spans' durations must be to give the right groups.
    #[must_use]
    pub fn duration_precision(&self) -> DurationPrecision {
        let (query, duration) = (&self.query, Field::intrinsic(Intrinsic::Duration));
        let is_measured = measured_field(&query.function) == Some(&duration);
        let is_of_parent = |field: &&Field| field.parent && field.kind == duration.kind;

        let needs_exact = matches!(query.function, MetricsFunction::Compare(_))
            || self.fields_read().iter().any(is_of_parent)
            || is_measured && !self.has_buckets()
            || query.by.contains(&duration)
            || self.options.by_end_time
            || self.filter.predicate_columns().has(&Column::Duration);

        if needs_exact {
            DurationPrecision::Exact
        } else if is_measured && self.has_fine_buckets() {
            DurationPrecision::FineBucket
        } else {
            DurationPrecision::PowerOfTwo
        }
    }

    /// Whether the groups depend on more of a span's start time than its second.
    #[must_use]
    pub fn needs_exact_starts(&self) -> bool {
        let has_start = |columns: Projection| columns.has(&Column::Start);
        let is_compared = match &self.query.function {
            MetricsFunction::Compare(compare) => {
                compare.window.is_some() || has_start(crate::predicate_columns(&compare.selection))
            }
            _ => false,
        };
        let mut fields = self.fields_read().into_iter();

        is_compared
            || !self.interval.has_whole_seconds()
            || self.options.by_end_time
            || has_start(self.filter.predicate_columns())
            || fields.any(|field| has_start(crate::tag_columns(field, None)))
    }

    /// Whether the groups depend on the IDs of traces.
    #[must_use]
    pub fn needs_trace_ids(&self) -> bool {
        let id = Field::intrinsic(Intrinsic::TraceId);
        matches!(self.query.function, MetricsFunction::Compare(_))
            || self.sample_fraction().is_some()
            || self.fields_read().contains(&&id)
            || referenced_fields::refers_to(&self.query.pipeline, &id)
    }

    /// Whether the choice of series depends on all steps, so that no sample is final until all
    /// spans have been counted.
    #[must_use]
    pub fn ranks_over_all_steps(&self) -> bool {
        matches!(self.query.function, MetricsFunction::Compare(_))
    }

    /// Whether the query is known to match no span, regardless of the data.
    #[must_use]
    pub fn never_matches(&self) -> bool {
        self.filter.never_matches()
    }

    #[must_use]
    pub fn interval(&self) -> SteppedTimeRange {
        self.interval
    }

    /// Returns a partial without spans, into which other partials can be merged.
    #[must_use]
    pub fn empty_partial(&self) -> PartialMetrics {
        PartialMetrics {
            limits: self.partial_result_limits(),
            ..PartialMetrics::default()
        }
    }

    /// Returns the fields that the query groups by or measures.
    #[must_use]
    pub fn fields_read(&self) -> Vec<&Field> {
        let by = self.query.by.iter();
        by.chain(measured_field(&self.query.function)).collect()
    }

    /// Returns the distinct fields that the query refers to and that can be exemplar labels.
    fn exemplar_fields(&self) -> Vec<&Field> {
        let mut touched = self.fields_read();
        referenced_fields::for_each_field(&self.query.pipeline, &mut |field| touched.push(field));
        touched.retain(|field| referenced_fields::is_exemplar_label(field));
        let mut seen = BTreeSet::new();
        touched.retain(|field| seen.insert(*field));
        touched
    }

    fn partial_result_limits(&self) -> PartialMetricsLimits {
        let max = self.options.max_groups.max(1);
        let (groups, groups_per_attribute) = match &self.query.function {
            // Each attribute has one group for its totals, in addition to one for each value.
            MetricsFunction::Compare(compare) => {
                let values = max.max(compare.top as usize * compare::LIMIT_PER_KEPT_VALUE);
                (usize::MAX, Some(values.saturating_add(1)))
            }
            _ => (max, None),
        };
        PartialMetricsLimits {
            groups,
            groups_per_attribute,
            drops_rare_values: self.is_ranking,
            exemplars_per_slot: self.exemplar_slots().1,
        }
    }

    /// Returns the number of time slots into which the interval is divided for exemplars, and the
    /// maximum number of exemplars per slot.
    fn exemplar_slots(&self) -> (usize, usize) {
        exemplar_slots(self.max_exemplars(), self.interval.steps())
    }

    /// Returns the maximum number of exemplars in the result.
    #[must_use]
    pub fn max_exemplars(&self) -> usize {
        match self.query.function {
            MetricsFunction::Compare(_) => 0,
            _ if self.interval.is_instant() => 0,
            _ => self.options.exemplars,
        }
    }

    /// Whether spans are weighted by their trace state. Weights do not affect a minimum or maximum.
    fn uses_sampling_weights(&self) -> bool {
        let extremes = matches!(
            self.query.function,
            MetricsFunction::MinOverTime(_) | MetricsFunction::MaxOverTime(_)
        );
        self.options.extrapolate && !extremes
    }

    /// Returns the factor by which counts and sums are scaled up to compensate for `sample`.
    fn scale_factor(&self) -> f64 {
        self.sample_fraction().map_or(1.0, |ratio| 1.0 / ratio)
    }

    fn sample_fraction(&self) -> Option<f64> {
        self.options
            .sample
            .filter(|ratio| *ratio > 0.0 && *ratio < 1.0)
    }
}

/// See [`MetricsPlan::exemplar_slots`].
fn exemplar_slots(exemplars: usize, steps: usize) -> (usize, usize) {
    let slots = (exemplars / 2).clamp(1, steps);
    (slots, (exemplars / slots).max(usize::from(exemplars > 0)))
}

/// Returns the maximum number of `by` fields. Buckets and averages use up one of the five, and
/// `compare()` allows none.
fn max_group_by_fields(function: &MetricsFunction) -> usize {
    match function {
        MetricsFunction::Rate
        | MetricsFunction::CountOverTime
        | MetricsFunction::MinOverTime(_)
        | MetricsFunction::MaxOverTime(_)
        | MetricsFunction::SumOverTime(_) => 5,
        MetricsFunction::AvgOverTime(_)
        | MetricsFunction::QuantileOverTime(..)
        | MetricsFunction::HistogramOverTime(_) => 4,
        MetricsFunction::Compare(_) => 0,
    }
}

/// Returns the field that the function measures, or `None` if it only counts spans.
fn measured_field(function: &MetricsFunction) -> Option<&Field> {
    match function {
        MetricsFunction::Rate | MetricsFunction::CountOverTime | MetricsFunction::Compare(_) => {
            None
        }
        MetricsFunction::MinOverTime(field)
        | MetricsFunction::MaxOverTime(field)
        | MetricsFunction::AvgOverTime(field)
        | MetricsFunction::SumOverTime(field)
        | MetricsFunction::QuantileOverTime(field, _)
        | MetricsFunction::HistogramOverTime(field) => Some(field),
    }
}
