//! Compiles TraceQL queries in policies. The sampler evaluates each span on arrival and does not store it, so a query
//! can only combine single-span filters with `&&`, `||` and `!`.

use takt_traceql::{FieldKind, Filter, Intrinsic, Pipeline, SpansetExpr, SpansetOp, Stage};

use super::{RuleCompiler, TraceCondition};
use crate::span::SpanPredicate;

const FILTERS_ONLY: &str = "a sampling policy evaluates each span as it arrives, so it supports only filters combined with `&&`, `||` and `!`, not pipelines (`|`) or structural operators such as `>>`";

/// Maximum recursion depth. Each operator between filters adds one level.
const MAX_LEVELS: usize = 64;

impl RuleCompiler {
    pub(super) fn compile_query(&mut self, text: &str) -> Result<TraceCondition, String> {
        let pipeline = takt_traceql::parse_search(text).map_err(|error| error.explain(text))?;
        self.compile_pipeline(pipeline, 0)
    }

    fn compile_pipeline(
        &mut self,
        pipeline: Pipeline,
        level: usize,
    ) -> Result<TraceCondition, String> {
        match <[Stage; 1]>::try_from(pipeline.stages) {
            Ok([Stage::Spansets(spansets)]) => self.compile_spansets(spansets, level),
            _ => Err(FILTERS_ONLY.to_owned()),
        }
    }

    fn compile_spansets(
        &mut self,
        spansets: SpansetExpr,
        level: usize,
    ) -> Result<TraceCondition, String> {
        if level > MAX_LEVELS {
            return Err(format!(
                "the query chains more than {MAX_LEVELS} filters; combine several conditions in one filter"
            ));
        }
        Ok(match spansets {
            SpansetExpr::Filter(filter) => {
                self.add_span_predicate(filter_to_span_predicate(filter)?)
            }
            SpansetExpr::Without(filter) => self
                .add_span_predicate(filter_to_span_predicate(filter)?)
                .negate_if(true),
            SpansetExpr::Pipeline(pipeline) => self.compile_pipeline(*pipeline, level + 1)?,
            SpansetExpr::Binary { op, left, right } => {
                let both = vec![
                    self.compile_spansets(*left, level + 1)?,
                    self.compile_spansets(*right, level + 1)?,
                ];
                match op {
                    SpansetOp::And => TraceCondition::All(both),
                    SpansetOp::Or => TraceCondition::Any(both),
                    SpansetOp::Structural { .. } => return Err(FILTERS_ONLY.to_owned()),
                }
            }
        })
    }
}

/// Compiles a query that consists of a single filter.
pub(crate) fn compile_span_filter(text: &str) -> Result<SpanPredicate, String> {
    filter_to_span_predicate(takt_traceql::parse_filter(text).map_err(|error| error.explain(text))?)
}

fn filter_to_span_predicate(filter: Filter) -> Result<SpanPredicate, String> {
    use Intrinsic::{
        ChildCount, ErrorGroup, NestedSetLeft, NestedSetParent, NestedSetRight, TraceDuration,
        TraceRootName, TraceRootService,
    };
    let mut of_others = None;
    if let Some(expr) = &filter.expr {
        expr.for_each_field(&mut |field| {
            let needs_tree = matches!(
                field.kind,
                FieldKind::Intrinsic(
                    ChildCount
                        | ErrorGroup
                        | NestedSetLeft
                        | NestedSetRight
                        | NestedSetParent
                        | TraceRootName
                        | TraceRootService
                        | TraceDuration
                )
            );
            if field.parent || needs_tree {
                of_others = Some(field.to_string());
            }
        });
    }
    match of_others {
        Some(field) => Err(format!(
            "`{field}` depends on other spans, but a sampling policy evaluates each span as it arrives; use a `latency` or `span_count` rule for whole traces, or OTTL's `IsRootSpan()` for root spans"
        )),
        None => Ok(SpanPredicate::Filter(filter)),
    }
}
