//! The result of evaluating a plan on some spans. The results of all sources are merged into one.

use takt_engine::{MetricsPlan, PartialMetrics, SteppedTimeRange, TraceHit};

use super::QueryPlan;
use super::tag_list::TagListResult;

#[derive(Debug, Clone)]
pub(crate) enum PartialResult {
    Search(Vec<TraceHit>),
    /// One partial result for each metrics query of the expression, from left to right.
    Metrics(Vec<PartialMetrics>),
    List(TagListResult),
}

impl PartialResult {
    /// Returns an empty result of the kind that `plan` produces.
    pub(crate) fn empty(plan: &QueryPlan) -> Self {
        match plan {
            QueryPlan::Search(_) => Self::Search(Vec::new()),
            QueryPlan::Metrics(metrics) => Self::Metrics(
                metrics
                    .plans
                    .iter()
                    .map(MetricsPlan::empty_partial)
                    .collect(),
            ),
            QueryPlan::List(list) => Self::List(list.empty_result()),
        }
    }

    /// Merges the result of another job into this one.
    pub(crate) fn merge(&mut self, other: Self) {
        match (self, other) {
            (Self::Search(mine), Self::Search(theirs)) => mine.extend(theirs),
            (Self::Metrics(mine), Self::Metrics(theirs)) => {
                for (mine, theirs) in mine.iter_mut().zip(theirs) {
                    mine.append(theirs);
                }
            }
            (Self::List(mine), Self::List(theirs)) => mine.merge(theirs),
            _ => debug_assert!(false, "pieces of one query answer one question"),
        }
    }

    /// Converts the result of a metrics query on the steps `narrow` to the steps of `plan`.
    pub(crate) fn remap_steps(&mut self, plan: &QueryPlan, narrow: SteppedTimeRange) {
        if let Self::Metrics(partials) = self {
            for (plan, partial) in plan.metrics_plans().iter().zip(partials) {
                plan.remap_to_full_interval(partial, narrow);
            }
        }
    }

    /// Returns the memory used, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Search(hits) => hits.iter().map(TraceHit::memory).sum(),
            Self::Metrics(partials) => partials.iter().map(PartialMetrics::memory).sum(),
            Self::List(listed) => listed.memory(),
        }
    }
}
