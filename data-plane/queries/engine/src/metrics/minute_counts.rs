//! Decides which metrics queries can be computed from the counts of a rollup.

use takt_model::TimeRange;
use takt_trace::Column;
use takt_trace::rollup::steps_keep_cells_whole;
use takt_trace::span_groups::{MINUTE, SERVICE};
use takt_traceql::{Field, FieldKind, Intrinsic, MetricsFunction, Scope, SpansetExpr, Stage};

use super::{MetricsPlan, SteppedTimeRange, referenced_fields};

impl MetricsPlan {
    /// Returns the resource attributes that a rollup needs for this plan, besides the service name. Returns `None` unless the
    /// plan evaluates each span alone, and uses only fields that a rollup can have.
    #[must_use]
    pub fn rollup_attributes(&self) -> Option<Vec<&str>> {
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
        let mut fields = Vec::from_iter(&query.by);
        referenced_fields::for_each_field(&query.pipeline, &mut |field| {
            if *field != Field::intrinsic(Intrinsic::NestedSetParent) {
                fields.push(field);
            }
        });
        let intrinsics =
            [Intrinsic::Name, Intrinsic::Kind, Intrinsic::Status].map(Field::intrinsic);
        fields.retain(|field| !intrinsics.contains(field));
        // A rollup supports `nestedSetParent` only in a test for roots, which needs no parent
        // column.
        let reads_tree = || self.filter.predicate_columns().has(&Column::Parent);
        let fits = counts && query.pipeline.stages.iter().all(is_filter) && !reads_tree();
        fits.then(|| resource_attributes(fields))?
    }

    /// Whether [`accumulate_rollup`](super::accumulate_rollup) can replace a scan of the spans that start within `times`, given
    /// a rollup with cells of `minutes` and with the [plan's attributes](Self::rollup_attributes).
    ///
    /// If the plan counts spans at their end, they must also end within `times`. A rollup knows only
    /// their starts, so all of `times` must then lie in one step.
    #[must_use]
    pub fn can_use_rollups(&self, minutes: u32, times: TimeRange) -> bool {
        self.steps_for_rollups(times).is_some_and(|steps| {
            if self.options.by_end_time {
                !has_edge_within(steps, times)
            } else {
                steps_keep_cells_whole(steps.start, steps.step, steps.end, minutes, times)
            }
        })
    }

    /// Returns the plan's steps in a form in which each excludes its start, like a cell. Returns
    /// `None` if the plan's options rule out rollups.
    pub(super) fn steps_for_rollups(&self, starts: TimeRange) -> Option<SteppedTimeRange> {
        let SteppedTimeRange { start, end, step } = self.interval;
        // An instant query includes its start.
        let (start, step) = match (self.interval.is_instant(), start.checked_sub(1)) {
            (false, _) => (start, step),
            (true, Some(before)) => (before, step + 1),
            (true, None) if starts.start.0 > 0 => (start, step),
            (true, None) => return None,
        };
        // A confidence bound needs the exact variance of every step.
        let fits = self.options.bound.is_none() && self.sample_fraction().is_none();
        fits.then_some(SteppedTimeRange { start, end, step })
    }
}

/// Whether a step begins or ends within `times`, or before the end of their last minute. A rollup
/// counts its last spans at the end of that minute.
fn has_edge_within(steps: SteppedTimeRange, times: TimeRange) -> bool {
    let within = times.start.0..times.end.0.div_ceil(MINUTE).saturating_mul(MINUTE);
    let skipped = within
        .start
        .saturating_sub(steps.start)
        .div_ceil(steps.step);
    let next_edge = skipped
        .saturating_mul(steps.step)
        .saturating_add(steps.start);
    within.contains(&steps.end) || (next_edge < steps.end && within.contains(&next_edge))
}

/// Returns the keys of `fields` without the service name, or `None` unless all are attributes of a span's own resource.
pub fn resource_attributes<'a>(
    fields: impl IntoIterator<Item = &'a Field>,
) -> Option<Vec<&'a str>> {
    let mut keys = Vec::new();
    for field in fields {
        match &field.kind {
            FieldKind::Attribute(Scope::Resource, key) if !field.parent => keys.push(key.as_str()),
            _ => return None,
        }
    }
    keys.retain(|key| *key != SERVICE);
    Some(keys)
}
