//! Decides which metrics queries can be computed from span counts by minute, and computes their groups from such counts.

use takt_model::TimeRange;
use takt_trace::span_groups::{MINUTE, SERVICE};
use takt_trace::{Column, SpanColumns};
use takt_traceql::{Field, Intrinsic, MetricsFunction, SpansetExpr, Stage};

use super::accumulate::MetricsScan;
use super::first_value::FirstValueReader;
use super::partial::PartialMetrics;
use super::weight::RowWeights;
use super::{MetricsPlan, SteppedTimeRange, matching, referenced_fields};
use crate::{Bitmap, EvalAborted, EvalContext};

impl MetricsPlan {
    /// Whether the plan evaluates each span alone, and uses only the fields that rollups have.
    #[must_use]
    pub fn needs_only_preaggregated_fields(&self) -> bool {
        let (query, duration) = (&self.query, Field::intrinsic(Intrinsic::Duration));
        let counts = match &query.function {
            MetricsFunction::Rate | MetricsFunction::CountOverTime => true,
            MetricsFunction::QuantileOverTime(field, _)
            | MetricsFunction::HistogramOverTime(field) => *field == duration,
            MetricsFunction::MinOverTime(_)
            | MetricsFunction::MaxOverTime(_)
            | MetricsFunction::AvgOverTime(_)
            | MetricsFunction::SumOverTime(_)
            | MetricsFunction::Compare(_) => false,
        };
        let is_filter = |stage: &Stage| matches!(stage, Stage::Spansets(SpansetExpr::Filter(_)));
        let mut has_all = query.by.iter().all(is_preaggregated_field);
        referenced_fields::for_each_field(&query.pipeline, &mut |field| {
            has_all &= is_preaggregated_field(field)
                || *field == Field::intrinsic(Intrinsic::NestedSetParent);
        });
        // Of `nestedSetParent`, only the question for roots does without the tree.
        let reads_tree = || matching::predicate_columns(&query.pipeline).has(&Column::Parent);
        counts && has_all && query.pipeline.stages.iter().all(is_filter) && !reads_tree()
    }

    /// Whether counts by minute give the result of a scan, apart from sample weights, for spans that start within `starts`.
    pub(super) fn can_use_minute_counts(&self, starts: TimeRange) -> bool {
        let SteppedTimeRange { start, end, step } = self.interval;
        let is_whole = |time: u64| time.is_multiple_of(MINUTE);
        let begins = match self.interval.is_instant() {
            // It has its start, which a minute does not.
            true => start < starts.start.0,
            false => is_whole(start) && is_whole(step),
        };
        let ends = is_whole(end) || end / MINUTE >= starts.end.0.div_ceil(MINUTE);
        begins && ends && self.sample_fraction().is_none() && self.needs_only_preaggregated_fields()
    }
}

fn is_preaggregated_field(field: &Field) -> bool {
    let intrinsics = [Intrinsic::Name, Intrinsic::Kind, Intrinsic::Status];
    intrinsics.map(Field::intrinsic).contains(field)
        || *field == Field::attribute(takt_traceql::Scope::Resource, SERVICE)
}

/// Fills the groups of `partial` from rows that each stand for `counts[row]` spans.
pub(super) fn fill_groups_from_counts(
    columns: &SpanColumns,
    counts: &[f64],
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
    partial: &mut PartialMetrics,
) -> Result<(), EvalAborted> {
    let (search, mut weights) = (
        matching::new_evaluator(columns, scope),
        RowWeights::new(columns),
    );
    weights.counts = counts;
    let run = MetricsScan {
        cutoffs: &super::LargestKeptValues::default(),
        evaluator: &search,
        plan,
        field_reader: FirstValueReader::new(&plan.query.pipeline),
        rows: matching::matching_rows(&search, &plan.query.pipeline, &Bitmap::ones(columns.len()))?,
        weights: Some(weights),
    };
    run.fill_partial(&mut |_| {}, partial)
}
