//! Arithmetic on literals, with the same rules that apply to values during query execution.

use crate::tree::{BinaryOp, Static};

/// Evaluates `left op right`. Returns `None` for non-numeric operands, an integer division by zero, or a result that no
/// literal can represent.
pub(crate) fn apply_operator(op: BinaryOp, left: &Static, right: &Static) -> Option<Static> {
    let duration = [left, right]
        .iter()
        .any(|operand| matches!(operand, Static::Duration(_)));
    match (as_integer(left), as_integer(right)) {
        (Some(left), Some(right)) => {
            let result = op.apply_to_ints(left, right)?;
            if duration {
                (result != i64::MIN).then_some(Static::Duration(result))
            } else {
                Some(Static::Int(result))
            }
        }
        _ => op
            .apply_to_floats(as_float(left)?, as_float(right)?)
            .filter(|number| number.is_finite())
            .map(Static::Float),
    }
}

/// Returns the value of an integer literal, or the nanoseconds of a duration.
pub(crate) fn as_integer(literal: &Static) -> Option<i64> {
    match literal {
        Static::Int(number) | Static::Duration(number) => Some(*number),
        _ => None,
    }
}

/// Converts any numeric literal to a float.
#[expect(
    clippy::cast_precision_loss,
    reason = "arithmetic with a float is done in floats"
)]
pub(crate) fn as_float(literal: &Static) -> Option<f64> {
    match literal {
        Static::Float(number) => Some(*number),
        other => as_integer(other).map(|number| number as f64),
    }
}

impl BinaryOp {
    /// Applies an arithmetic operator to integers. Returns `None` for other operators and for a division by zero.
    #[must_use]
    #[inline]
    pub fn apply_to_ints(self, left: i64, right: i64) -> Option<i64> {
        match self {
            Self::Add => Some(left.wrapping_add(right)),
            Self::Sub => Some(left.wrapping_sub(right)),
            Self::Mul => Some(left.wrapping_mul(right)),
            Self::Div => (right != 0).then(|| left.wrapping_div(right)),
            Self::Mod => (right != 0).then(|| left.wrapping_rem(right)),
            #[expect(clippy::cast_possible_truncation, reason = "saturates, as documented")]
            Self::Pow => Some((left as f64).powf(right as f64) as i64),
            _ => None,
        }
    }

    /// Applies an arithmetic operator to floats. Returns `None` for other operators.
    #[must_use]
    #[inline]
    pub fn apply_to_floats(self, left: f64, right: f64) -> Option<f64> {
        match self {
            Self::Add => Some(left + right),
            Self::Sub => Some(left - right),
            Self::Mul => Some(left * right),
            Self::Div => Some(left / right),
            Self::Mod => Some(left % right),
            Self::Pow => Some(left.powf(right)),
            _ => None,
        }
    }
}

/// Negates a numeric literal. Returns `None` for other literals and on overflow.
pub(crate) fn negate(literal: &Static) -> Option<Static> {
    match literal {
        Static::Int(number) => number.checked_neg().map(Static::Int),
        Static::Duration(nanos) => nanos.checked_neg().map(Static::Duration),
        Static::Float(number) => Some(Static::Float(-number)),
        _ => None,
    }
}
