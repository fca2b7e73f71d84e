//! The spans a metrics query is about.

use takt_trace::SpanColumns;

use crate::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::{EvalAborted, EvalContext};

pub(super) fn new_evaluator<'a>(
    columns: &'a SpanColumns,
    scope: &EvalContext<'a>,
) -> ColumnEvaluator<'a> {
    ColumnEvaluator::new(columns, scope)
}

/// The rows that may be evaluated here.
pub(super) fn rows_in_scope(
    search: &ColumnEvaluator<'_>,
    scope: &EvalContext<'_>,
) -> Result<Bitmap, EvalAborted> {
    let mut rows = Bitmap::ones(search.columns.len());
    if let Some(skip) = scope.skip {
        rows.subtract(&search.rows_referencing(&search.columns.trace, skip)?);
    }
    Ok(rows)
}
