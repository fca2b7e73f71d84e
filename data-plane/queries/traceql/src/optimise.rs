//! Rewrites a query to make it cheaper without changing its result.
//!
//! Each pass is a separate walk over the tree. All passes follow these rules:
//! - Results include the attributes that a query references, so no pass removes a field.
//! - Results show `by(…)` and aggregates as written, so only filters are rewritten.
//! - Conditions on events (or links) that are all joined by `&&` must match the same event. That depends on the shape
//!   of the whole filter, so a filter that references events or links is not changed.

use crate::query::Query;
use crate::tree::{Expr, Field, FieldKind, Filter, Intrinsic, Scope};

mod chain;
mod fold;
mod join;
mod one_of;
mod walk;

pub use fold::fold_filter;

/// Runs all optimisation passes on `query`.
#[must_use]
pub fn optimise(mut query: Query) -> Query {
    walk::for_each_filter(&mut query, &fold_filter);
    walk::for_each_pipeline(&mut query, &join::merge_filters);
    // Joining filters can put literals next to each other, so fold again.
    walk::for_each_filter(&mut query, &fold_filter);
    walk::for_each_filter(&mut query, &one_of::merge_comparisons);
    query
}

/// Whether `filter` references an attribute or intrinsic of events or links.
#[must_use]
pub fn references_events_or_links(filter: &Filter) -> bool {
    let mut found = false;
    if let Some(expr) = &filter.expr {
        expr.for_each_field(&mut |field| found |= is_event_or_link_field(field));
    }
    found
}

fn is_event_or_link_field(field: &Field) -> bool {
    matches!(
        field.kind,
        FieldKind::Attribute(Scope::Event | Scope::Link, _)
            | FieldKind::Intrinsic(
                Intrinsic::EventName
                    | Intrinsic::EventTimeSinceStart
                    | Intrinsic::LinkTraceId
                    | Intrinsic::LinkSpanId
            )
    )
}

/// Whether `expr` is only a field, with any number of unary operators, such as `.a` or `!.a`. If the field is missing,
/// such an expression is neither true nor false, so boolean simplifications do not apply to it.
fn is_bare_field(expr: &Expr) -> bool {
    match expr {
        Expr::Field(_) => true,
        Expr::Unary { operand, .. } => is_bare_field(operand),
        Expr::Static(_)
        | Expr::Binary { .. }
        | Expr::Match { .. }
        | Expr::In { .. }
        | Expr::Exists { .. } => false,
    }
}

#[cfg(test)]
mod tests;
