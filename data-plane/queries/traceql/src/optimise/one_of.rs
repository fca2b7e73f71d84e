//! Merges chained comparisons of one field into a single set lookup or regular expression.
//!
//! It handles `.a = 1 || .a = 2`, `.a != 1 && .a != 2`, `.a =~ "x" || .a =~ "y"` and `.a !~ "x" && .a !~ "y"`.

use std::mem::discriminant;

use super::{chain, references_events_or_links};
use crate::Pattern;
use crate::tree::{BinaryOp, Expr, Field, FieldKind, Filter, Scope, Static};

pub(super) fn merge_comparisons(filter: &mut Filter) {
    if references_events_or_links(filter) {
        return;
    }
    if let Some(expr) = &mut filter.expr {
        merge_comparisons_in_chains(expr);
    }
}

/// Merges the comparisons of the same field in every chain of `expr`.
fn merge_comparisons_in_chains(expr: &mut Expr) {
    if let Some((op, mut operands)) = chain::take_operands(expr) {
        operands.iter_mut().for_each(merge_comparisons_in_chains);
        *expr = chain::from_operands(op, merge_operands(op, operands));
        return;
    }
    match expr {
        Expr::Binary { left, right, .. } => {
            merge_comparisons_in_chains(left);
            merge_comparisons_in_chains(right);
        }
        Expr::Unary { operand, .. }
        | Expr::Match { operand, .. }
        | Expr::Exists { operand, .. } => merge_comparisons_in_chains(operand),
        Expr::Static(_) | Expr::Field(_) | Expr::In { .. } => {}
    }
}

/// The values or regular expressions with which a chain of conditions compares one field.
enum FieldAlternatives {
    OneOf(Vec<Static>),
    Matches(Vec<Pattern>),
}

/// Merges those `operands` of an `op` chain that compare the same field. The merged condition takes the position of
/// the first of them.
fn merge_operands(op: BinaryOp, operands: Vec<Expr>) -> Vec<Expr> {
    let negated = op == BinaryOp::And;
    let mut slots: Vec<Result<(Field, FieldAlternatives), Expr>> = Vec::new();
    for operand in operands {
        let (field, question) = match extract_field_alternatives(negated, operand) {
            Ok(found) => found,
            Err(other) => {
                slots.push(Err(other));
                continue;
            }
        };
        let kind = discriminant(&question);
        let same = slots.iter_mut().find_map(|slot| match slot {
            Ok((known, earlier)) if *known == field && discriminant(earlier) == kind => {
                Some(earlier)
            }
            _ => None,
        });
        match same {
            Some(earlier) => earlier.extend(question),
            None => slots.push(Ok((field, question))),
        }
    }
    slots
        .into_iter()
        .flat_map(|slot| match slot {
            Ok((field, question)) => question.into_conditions(negated, &field),
            Err(other) => vec![other],
        })
        .collect()
}

/// Splits a comparison such as `.a = 1` or `.a =~ "x"` into its field and its values or patterns. If `negated` is set,
/// it accepts `!=` and `!~` instead. Returns `operand` as the error if it cannot be merged.
fn extract_field_alternatives(
    negated: bool,
    operand: Expr,
) -> Result<(Field, FieldAlternatives), Expr> {
    let comparison = if negated { BinaryOp::Ne } else { BinaryOp::Eq };
    match operand {
        Expr::Binary { op, left, right } if op == comparison => match (*left, *right) {
            (Expr::Field(field), Expr::Static(value))
            | (Expr::Static(value), Expr::Field(field))
                if can_merge_comparisons(negated, &field) =>
            {
                Ok((field, FieldAlternatives::OneOf(vec![value])))
            }
            (left, right) => Err(Expr::binary(op, left, right)),
        },
        Expr::In {
            negated: inner,
            field,
            values,
        } if inner == negated => Ok((field, FieldAlternatives::OneOf(values))),
        Expr::Match {
            negated: inner,
            operand,
            pattern,
        } if inner == negated => match *operand {
            Expr::Field(field) if can_merge_comparisons(negated, &field) => {
                Ok((field, FieldAlternatives::Matches(vec![pattern])))
            }
            operand => Err(Expr::Match {
                negated,
                operand: Box::new(operand),
                pattern,
            }),
        },
        other => Err(other),
    }
}

/// Whether several comparisons of `field` can be merged into one.
///
/// `!=` and `!~` comparisons (`negated`) of an unscoped attribute cannot be merged, because a span can have one value
/// per event. With the values 1 and 2, `.a != 1 && .a != 2` is true, although no single value differs from both.
fn can_merge_comparisons(negated: bool, field: &Field) -> bool {
    !negated || !matches!(field.kind, FieldKind::Attribute(Scope::Any, _))
}

impl FieldAlternatives {
    fn extend(&mut self, other: Self) {
        match (self, other) {
            (Self::OneOf(values), Self::OneOf(more)) => {
                for value in more {
                    if !values.contains(&value) {
                        values.push(value);
                    }
                }
            }
            (Self::Matches(patterns), Self::Matches(more)) => patterns.extend(more),
            (Self::OneOf(_), Self::Matches(_)) | (Self::Matches(_), Self::OneOf(_)) => {}
        }
    }

    /// Converts the test to one condition, or to one per pattern if the patterns are too large to combine.
    fn into_conditions(self, negated: bool, field: &Field) -> Vec<Expr> {
        let matching = |pattern| Expr::Match {
            negated,
            operand: Box::new(Expr::Field(field.clone())),
            pattern,
        };
        match self {
            Self::OneOf(values) if values.len() == 1 => {
                vec![Expr::comparison_chain(negated, field, &values)]
            }
            Self::OneOf(values) => vec![Expr::In {
                negated,
                field: field.clone(),
                values,
            }],
            Self::Matches(patterns) => match Pattern::any_of(&patterns) {
                Some(pattern) => vec![matching(pattern)],
                None => patterns.into_iter().map(matching).collect(),
            },
        }
    }
}
