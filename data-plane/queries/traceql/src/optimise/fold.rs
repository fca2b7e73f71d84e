//! Constant folding.

use std::cmp::Ordering;
use std::mem;

use super::{chain, is_bare_field, references_events_or_links};
use crate::static_math;
use crate::tree::{BinaryOp, Expr, Filter, Static, UnaryOp};

/// Folds the constants of a filter. A filter that folds to `true` becomes `{ }`.
pub fn fold_filter(filter: &mut Filter) {
    if references_events_or_links(filter) {
        return;
    }
    if let Some(expr) = &mut filter.expr {
        fold_constants(expr);
        if is_true(expr) {
            filter.expr = None;
        }
    }
}

/// Replaces each constant subexpression with its value, if it has one, and removes redundant operands from chains.
fn fold_constants(expr: &mut Expr) {
    if let Some((op, operands)) = chain::take_operands(expr) {
        *expr = chain::from_operands(op, simplify_operands(op, operands));
        return;
    }
    match expr {
        Expr::Static(_) | Expr::Field(_) | Expr::In { .. } => return,
        Expr::Unary { operand, .. }
        | Expr::Match { operand, .. }
        | Expr::Exists { operand, .. } => fold_constants(operand),
        Expr::Binary { left, right, .. } => {
            fold_constants(left);
            fold_constants(right);
        }
    }
    if let Some(value) = evaluate_constant(expr) {
        *expr = Expr::Static(value);
    } else if let Some(part) = strip_double_negation(expr) {
        *expr = part;
    }
}

/// Folds the operands of a chain, and removes the neutral literal (`true` for `&&`, `false` for `||`) where possible.
///
/// A literal that decides the result (`false` for `&&`, `true` for `||`) is kept once, and so are the other operands.
/// They may reference fields, and search results include every field that a query references.
fn simplify_operands(op: BinaryOp, operands: Vec<Expr>) -> Vec<Expr> {
    let literal = |flag| Expr::Static(Static::Bool(flag));
    let (neutral, decisive) = (literal(op == BinaryOp::And), literal(op != BinaryOp::And));
    let mut kept: Vec<Expr> = Vec::with_capacity(operands.len());
    let mut starts_neutral = None;
    let mut has_decisive = false;
    for mut operand in operands {
        fold_constants(&mut operand);
        // Removing `!!` or a neutral operand can expose a nested chain of the same operator.
        for operand in chain::flatten(op, operand) {
            if operand == neutral {
                starts_neutral.get_or_insert(kept.is_empty());
            } else if operand != decisive || !mem::replace(&mut has_decisive, true) {
                kept.push(operand);
            }
        }
    }
    let is_condition = match kept.as_slice() {
        [] => false,
        [alone] => !is_bare_field(alone),
        _ => true,
    };
    match starts_neutral {
        Some(true) if !is_condition => kept.insert(0, neutral),
        Some(false) if !is_condition => kept.push(neutral),
        _ => {}
    }
    kept
}

fn is_true(expr: &Expr) -> bool {
    matches!(expr, Expr::Static(Static::Bool(true)))
}

/// Evaluates an operator whose operands are all literals.
fn evaluate_constant(expr: &Expr) -> Option<Static> {
    match expr {
        Expr::Unary { op, operand } => match (op, as_literal(operand)?) {
            (UnaryOp::Not, Static::Bool(flag)) => Some(Static::Bool(!flag)),
            (UnaryOp::Not, _) => None,
            (UnaryOp::Neg, number) => static_math::negate(number),
        },
        Expr::Binary { op, left, right } => {
            let (left, right) = (as_literal(left)?, as_literal(right)?);
            match (op, left, right) {
                (op, left, right) if op.is_arithmetic() => {
                    static_math::apply_operator(*op, left, right)
                }
                (op, left, right) => compare_literals(*op, left, right).map(Static::Bool),
            }
        }
        Expr::Match {
            negated,
            operand,
            pattern,
        } => match as_literal(operand)? {
            Static::String(text) => Some(Static::Bool(pattern.is_match(text) != *negated)),
            _ => None,
        },
        Expr::Exists { negated, operand } => as_literal(operand)
            .filter(|literal| **literal != Static::Nil)
            .map(|_| Static::Bool(!negated)),
        Expr::Static(_) | Expr::Field(_) | Expr::In { .. } => None,
    }
}

fn as_literal(expr: &Expr) -> Option<&Static> {
    match expr {
        Expr::Static(literal) => Some(literal),
        _ => None,
    }
}

/// Evaluates a comparison of two literals. Returns `None` if it would need a type conversion.
fn compare_literals(op: BinaryOp, left: &Static, right: &Static) -> Option<bool> {
    let order = match (left, right) {
        (Static::String(left), Static::String(right)) => left.cmp(right),
        (Static::Float(left), Static::Float(right)) => left.partial_cmp(right)?,
        (Static::Bool(_), Static::Bool(_))
        | (Static::Status(_), Static::Status(_))
        | (Static::Kind(_), Static::Kind(_))
            if matches!(op, BinaryOp::Eq | BinaryOp::Ne) =>
        {
            return Some((left == right) == (op == BinaryOp::Eq));
        }
        _ => static_math::as_integer(left)?.cmp(&static_math::as_integer(right)?),
    };
    match op {
        BinaryOp::Eq => Some(order == Ordering::Equal),
        BinaryOp::Ne => Some(order != Ordering::Equal),
        BinaryOp::Lt => Some(order == Ordering::Less),
        BinaryOp::Le => Some(order != Ordering::Greater),
        BinaryOp::Gt => Some(order == Ordering::Greater),
        BinaryOp::Ge => Some(order != Ordering::Less),
        _ => None,
    }
}

/// If `expr` is `!!x`, moves `x` out and returns it. Returns `None` if `x` is just a field, because a missing field is
/// neither true nor false.
fn strip_double_negation(expr: &mut Expr) -> Option<Expr> {
    let Expr::Unary {
        op: UnaryOp::Not,
        operand,
    } = expr
    else {
        return None;
    };
    let Expr::Unary {
        op: UnaryOp::Not,
        operand,
    } = operand.as_mut()
    else {
        return None;
    };
    (!is_bare_field(operand)).then(|| mem::replace(operand.as_mut(), Expr::Static(Static::Nil)))
}
