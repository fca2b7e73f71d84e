//! Semantic checks of a parsed query: types, argument ranges and limits.

use crate::error::ParseError;
use crate::query::{
    Aggregate, CompareArgs, MetricsExpr, MetricsFunction, MetricsQuery, MetricsSecondStage,
    Pipeline, Query, QueryBody, ScalarExpr, SpansetExpr, Stage,
};
use crate::tree::Expr;

pub(crate) mod types;

pub(crate) use types::check_condition;

/// Maximum number of fields in the `by(…)` of a metrics function. A function that adds a label to its series, such as
/// `quantile_over_time`, allows one fewer.
const MAX_GROUPS: usize = 5;
/// Maximum number of values that `compare()` returns for each attribute.
const MAX_TOP: u32 = 1_000;
/// Maximum number of quantiles. Each one adds a series to every group.
const MAX_QUANTILES: usize = 100;

type ValidationResult = Result<(), ParseError>;

pub(crate) fn check_query(query: &Query) -> ValidationResult {
    match &query.body {
        QueryBody::Search(search) => check_pipeline(search),
        QueryBody::Metrics(expr) => {
            check_metrics(expr)?;
            if uses_compare(expr) && !matches!(expr, MetricsExpr::Query(_)) {
                return reject_query("`compare()` cannot be used with second stage functions");
            }
            Ok(())
        }
    }
}

fn check_pipeline(pipeline: &Pipeline) -> ValidationResult {
    pipeline.stages.iter().try_for_each(|stage| match stage {
        Stage::Spansets(operand) => check_spansets(operand),
        Stage::Scalar(filter) => {
            check_scalar(&filter.left)?;
            check_scalar(&filter.right)
        }
        Stage::By(key) => {
            types::type_of(key)?;
            let mut fields = Vec::new();
            key.for_each_field(&mut |field| fields.push(field));
            fields
                .into_iter()
                .try_for_each(types::reject_any_attribute)?;
            if references_field(key) {
                return Ok(());
            }
            reject_query(format!(
                "grouping field expressions must reference the span: by({key})"
            ))
        }
        Stage::Select(fields) => fields.iter().try_for_each(types::reject_any_attribute),
        Stage::Coalesce => Ok(()),
    })
}

fn check_spansets(operand: &SpansetExpr) -> ValidationResult {
    match operand {
        SpansetExpr::Filter(filter) | SpansetExpr::Without(filter) => types::check_filter(filter),
        SpansetExpr::Pipeline(inner) => check_pipeline(inner),
        SpansetExpr::Binary { left, right, .. } => {
            check_spansets(left)?;
            check_spansets(right)
        }
    }
}

fn check_scalar(operand: &ScalarExpr) -> ValidationResult {
    match operand {
        ScalarExpr::Static(_) | ScalarExpr::Aggregate(Aggregate::Count) => Ok(()),
        ScalarExpr::Aggregate(
            aggregate @ (Aggregate::Max(expr)
            | Aggregate::Min(expr)
            | Aggregate::Avg(expr)
            | Aggregate::Sum(expr)),
        ) => {
            let of = types::type_of(expr)?;
            if !of.is_numeric() && of != types::ExprType::Any {
                return reject_query(format!(
                    "aggregate field expressions must resolve to a number type: {aggregate}"
                ));
            }
            if !references_field(expr) {
                return reject_query(format!(
                    "aggregate field expressions must reference the span: {aggregate}"
                ));
            }
            Ok(())
        }
        ScalarExpr::Binary { left, right, .. } => {
            check_scalar(left)?;
            check_scalar(right)
        }
    }
}

fn check_metrics(expr: &MetricsExpr) -> ValidationResult {
    match expr {
        MetricsExpr::Number(_) => Ok(()),
        MetricsExpr::Query(query) => check_metrics_query(query),
        MetricsExpr::Binary { left, right, .. } => {
            check_metrics(left)?;
            check_metrics(right)
        }
        MetricsExpr::Then { of, stage } => {
            check_metrics(of)?;
            match stage {
                MetricsSecondStage::TopK(0) | MetricsSecondStage::BottomK(0) => {
                    reject_query("limit must be greater than 0")
                }
                MetricsSecondStage::TopK(_)
                | MetricsSecondStage::BottomK(_)
                | MetricsSecondStage::Compare { .. } => Ok(()),
            }
        }
    }
}

fn check_metrics_query(query: &MetricsQuery) -> ValidationResult {
    check_pipeline(&query.pipeline)?;
    query.by.iter().try_for_each(types::reject_any_attribute)?;
    let max_groups = match &query.function {
        MetricsFunction::Rate | MetricsFunction::CountOverTime => MAX_GROUPS,
        MetricsFunction::MinOverTime(field)
        | MetricsFunction::MaxOverTime(field)
        | MetricsFunction::AvgOverTime(field)
        | MetricsFunction::SumOverTime(field) => {
            types::reject_any_attribute(field)?;
            MAX_GROUPS
        }
        MetricsFunction::HistogramOverTime(field) => {
            types::reject_any_attribute(field)?;
            MAX_GROUPS - 1
        }
        MetricsFunction::QuantileOverTime(field, quantiles) => {
            types::reject_any_attribute(field)?;
            if quantiles.len() > MAX_QUANTILES {
                return reject_query(format!(
                    "quantile_over_time() takes at most {MAX_QUANTILES} quantiles"
                ));
            }
            if let Some(quantile) = quantiles.iter().find(|q| !(0.0..=1.0).contains(*q)) {
                return reject_query(format!("quantile must be between 0 and 1: {quantile}"));
            }
            MAX_GROUPS - 1
        }
        MetricsFunction::Compare(compare) => return check_compare_args(compare),
    };
    if query.by.len() > max_groups {
        return Err(ParseError::Unsupported(format!(
            "metrics group by {} values",
            query.by.len()
        )));
    }
    Ok(())
}

fn check_compare_args(compare: &CompareArgs) -> ValidationResult {
    types::check_filter(&compare.selection)?;
    if !(1..=MAX_TOP).contains(&compare.top) {
        return reject_query(format!(
            "compare() top number of values must be an integer between 1 and {MAX_TOP}"
        ));
    }
    match compare.window {
        None => Ok(()),
        Some((0, _) | (_, 0)) => {
            reject_query("compare() timestamps must be positive integer unix nanoseconds")
        }
        Some((start, end)) if end <= start => {
            reject_query("compare() end timestamp must be greater than start timestamp")
        }
        Some(_) => Ok(()),
    }
}

fn uses_compare(expr: &MetricsExpr) -> bool {
    let mut found = false;
    expr.for_each_query(&mut |query| {
        found |= matches!(query.function, MetricsFunction::Compare(_))
    });
    found
}

fn references_field(expr: &Expr) -> bool {
    let mut found = false;
    expr.for_each_field(&mut |_| found = true);
    found
}

fn reject_query(text: impl Into<String>) -> ValidationResult {
    Err(ParseError::Invalid(text.into()))
}
