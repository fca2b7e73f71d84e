//! Finds the candidate spans of a metrics query.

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

/// Returns all rows except those of the traces in `scope.skip`. Ignores `scope.window`.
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
