//! Values during query evaluation, with their comparison and arithmetic rules.

use std::cmp::Ordering;

use takt_trace::{Value, ValueRef};
use takt_traceql::{BinaryOp, Kind, Pattern, Static, Status, format_duration};

use crate::array;

/// One value of a field. A missing field has none.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum FieldValue<'a> {
    Int(i64),
    Float(f64),
    Str(&'a str),
    Bool(bool),
    Duration(i64),
    Status(Status),
    Kind(Kind),
    /// An encoded OTLP `AnyValue`: an array, or a value that cannot be compared, such as bytes.
    Other(&'a [u8]),
}

impl<'a> From<ValueRef<'a>> for FieldValue<'a> {
    fn from(value: ValueRef<'a>) -> Self {
        match value {
            ValueRef::String(text) => Self::Str(text),
            ValueRef::Int(number) => Self::Int(number),
            ValueRef::Float(number) => Self::Float(number),
            ValueRef::Bool(flag) => Self::Bool(flag),
            ValueRef::Other(bytes) => Self::Other(bytes),
        }
    }
}

/// Converts a literal to a value. Returns `None` for `nil`.
pub(crate) fn from_literal(literal: &Static) -> Option<FieldValue<'_>> {
    Some(match literal {
        Static::Nil => return None,
        Static::Int(number) => FieldValue::Int(*number),
        Static::Float(number) => FieldValue::Float(*number),
        Static::String(text) => FieldValue::Str(text),
        Static::Bool(flag) => FieldValue::Bool(*flag),
        Static::Duration(nanos) => FieldValue::Duration(*nanos),
        Static::Status(status) => FieldValue::Status(*status),
        Static::Kind(kind) => FieldValue::Kind(*kind),
    })
}

/// Converts a value to the form used in results. Durations, statuses and kinds become strings.
pub(crate) fn to_result_value(value: FieldValue<'_>) -> Value {
    match value {
        FieldValue::Int(number) => Value::Int(number),
        FieldValue::Float(number) => Value::Float(number),
        FieldValue::Str(text) => Value::String(text.to_owned()),
        FieldValue::Bool(flag) => Value::Bool(flag),
        FieldValue::Duration(nanos) => Value::String(format_duration(nanos)),
        FieldValue::Status(status) => Value::String(status.name().to_owned()),
        FieldValue::Kind(kind) => Value::String(kind.name().to_owned()),
        FieldValue::Other(encoded) => Value::Other(encoded.to_vec()),
    }
}

/// Returns an integer, duration or float with a `'static` lifetime. Returns `None` for `NaN` and
/// for other types.
pub(crate) fn as_number(value: FieldValue<'_>) -> Option<FieldValue<'static>> {
    match value {
        FieldValue::Int(number) => Some(FieldValue::Int(number)),
        FieldValue::Duration(nanos) => Some(FieldValue::Duration(nanos)),
        FieldValue::Float(number) => (!number.is_nan()).then_some(FieldValue::Float(number)),
        FieldValue::Str(_)
        | FieldValue::Bool(_)
        | FieldValue::Status(_)
        | FieldValue::Kind(_)
        | FieldValue::Other(_) => None,
    }
}

/// The test that a leaf condition applies to its field's value.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Predicate {
    Compare(BinaryOp, Static),
    Match {
        negated: bool,
        pattern: Pattern,
    },
    /// Matches a value that equals one of `literals` or, if negated, differs from all of them.
    OneOf {
        negated: bool,
        literals: Vec<Static>,
    },
    /// Matches exactly this boolean, and never an array. Used when a bare attribute is a condition.
    Is(bool),
    Exists,
}

impl Predicate {
    pub(crate) fn matches(&self, value: FieldValue<'_>) -> bool {
        match self {
            Self::Compare(op, literal) => {
                from_literal(literal).is_some_and(|literal| compare(*op, value, literal))
            }
            Self::Match { negated, pattern } => matches_pattern(value, pattern, *negated),
            Self::OneOf { negated, literals } => is_one_of(value, literals, *negated),
            Self::Is(flag) => value == FieldValue::Bool(*flag),
            Self::Exists => true,
        }
    }

    /// Whether the predicate applies to an array as a whole, instead of to any one element.
    pub(crate) fn requires_all_elements(&self) -> bool {
        match self {
            Self::Compare(op, _) => *op == BinaryOp::Ne,
            Self::Match { negated, .. } | Self::OneOf { negated, .. } => *negated,
            Self::Is(_) => false,
            Self::Exists => true,
        }
    }
}

/// Evaluates `value =~ pattern`, or `!~` if negated. Both are false for anything other than a
/// string or an array with strings.
pub(crate) fn matches_pattern(value: FieldValue<'_>, pattern: &Pattern, negated: bool) -> bool {
    match value {
        FieldValue::Str(text) => pattern.is_match(text) != negated,
        FieldValue::Other(bytes) => test_array_elements(bytes, negated, |element| match element {
            FieldValue::Str(text) => pattern.is_match(text) != negated,
            _ => false,
        }),
        _ => false,
    }
}

/// Evaluates `value = literal || …`, or `value != literal && …` if negated.
pub(crate) fn is_one_of(value: FieldValue<'_>, literals: &[Static], negated: bool) -> bool {
    let mut literals = literals.iter().filter_map(from_literal);
    if negated {
        literals.all(|literal| compare(BinaryOp::Ne, value, literal))
    } else {
        literals.any(|literal| compare(BinaryOp::Eq, value, literal))
    }
}

/// Evaluates the comparison `left op right`. Incompatible types give false, even for `!=`.
pub(crate) fn compare(op: BinaryOp, left: FieldValue<'_>, right: FieldValue<'_>) -> bool {
    match (left, right) {
        (FieldValue::Other(_), FieldValue::Other(_)) => false,
        (FieldValue::Other(bytes), _) => {
            test_array_elements(bytes, op == BinaryOp::Ne, |element| {
                compare(op, element, right)
            })
        }
        (_, FieldValue::Other(bytes)) => {
            test_array_elements(bytes, op == BinaryOp::Ne, |element| {
                compare(op, left, element)
            })
        }
        (FieldValue::Str(left), FieldValue::Str(right)) => {
            apply_ordering(op, Some(left.cmp(right)))
        }
        (FieldValue::Bool(left), FieldValue::Bool(right)) => apply_equality(op, left == right),
        (FieldValue::Kind(left), FieldValue::Kind(right)) => apply_equality(op, left == right),
        (FieldValue::Status(left), FieldValue::Status(right)) => apply_equality(op, left == right),
        (FieldValue::Status(status), FieldValue::Int(number))
        | (FieldValue::Int(number), FieldValue::Status(status)) => {
            apply_equality(op, status as i64 == number)
        }
        _ => match (to_number(left), to_number(right)) {
            (Some(left), Some(right)) if op != BinaryOp::Ne => {
                apply_ordering(op, cmp_numbers(left, right))
            }
            // `NaN` differs from every number, including itself.
            (Some(left), Some(right)) => cmp_numbers(left, right) != Some(Ordering::Equal),
            _ => false,
        },
    }
}

/// Whether any element of an array passes. With `all`, the array must be non-empty and every
/// element must pass. An element that is not a scalar never passes.
fn test_array_elements(encoded: &[u8], all: bool, passes: impl Fn(FieldValue<'_>) -> bool) -> bool {
    let Some(members) = array::decode_elements(encoded) else {
        return false;
    };
    let passes = |element: &Value| passes(array::as_field_value(element));
    let mut verdicts = members
        .iter()
        .map(|member| member.as_ref().is_some_and(passes));
    if all {
        !members.is_empty() && verdicts.all(|v| v)
    } else {
        verdicts.any(|v| v)
    }
}

fn apply_equality(op: BinaryOp, equal: bool) -> bool {
    match op {
        BinaryOp::Eq => equal,
        BinaryOp::Ne => !equal,
        _ => false,
    }
}

pub(crate) fn apply_ordering(op: BinaryOp, order: Option<Ordering>) -> bool {
    let Some(order) = order else { return false };
    match op {
        BinaryOp::Eq => order.is_eq(),
        BinaryOp::Ne => order.is_ne(),
        BinaryOp::Lt => order.is_lt(),
        BinaryOp::Le => order.is_le(),
        BinaryOp::Gt => order.is_gt(),
        BinaryOp::Ge => order.is_ge(),
        BinaryOp::Add
        | BinaryOp::Sub
        | BinaryOp::Mul
        | BinaryOp::Div
        | BinaryOp::Mod
        | BinaryOp::Pow
        | BinaryOp::And
        | BinaryOp::Or => false,
    }
}

/// An integer or a float. Durations are integers in nanoseconds.
#[derive(Clone, Copy)]
enum Number {
    Int(i64),
    Float(f64),
}

fn to_number(value: FieldValue<'_>) -> Option<Number> {
    match value {
        FieldValue::Int(number) | FieldValue::Duration(number) => Some(Number::Int(number)),
        FieldValue::Float(number) => Some(Number::Float(number)),
        FieldValue::Str(_)
        | FieldValue::Bool(_)
        | FieldValue::Status(_)
        | FieldValue::Kind(_)
        | FieldValue::Other(_) => None,
    }
}

fn cmp_numbers(left: Number, right: Number) -> Option<Ordering> {
    match (left, right) {
        (Number::Int(left), Number::Int(right)) => Some(left.cmp(&right)),
        (Number::Float(left), Number::Float(right)) => left.partial_cmp(&right),
        (Number::Int(left), Number::Float(right)) => cmp_int_to_float(left, right),
        (Number::Float(left), Number::Int(right)) => {
            cmp_int_to_float(right, left).map(Ordering::reverse)
        }
    }
}

/// Compares without rounding the integer to a float.
fn cmp_int_to_float(int: i64, float: f64) -> Option<Ordering> {
    const TWO_63: f64 = 9_223_372_036_854_775_808.0;
    if float.is_nan() {
        return None;
    }
    if float >= TWO_63 {
        return Some(Ordering::Less);
    }
    if float < -TWO_63 {
        return Some(Ordering::Greater);
    }
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the whole part is in range"
    )]
    let whole = float.trunc() as i64;
    Some(int.cmp(&whole).then_with(|| {
        0.0.partial_cmp(&float.fract())
            .expect("a finite float has a fraction")
    }))
}

/// Evaluates the arithmetic `left op right`. Returns `None` if an operand is not a number or the
/// result is undefined, as for an integer divided by zero.
pub(crate) fn apply_arithmetic(
    op: BinaryOp,
    left: FieldValue<'_>,
    right: FieldValue<'_>,
) -> Option<FieldValue<'static>> {
    let duration =
        matches!(left, FieldValue::Duration(_)) || matches!(right, FieldValue::Duration(_));
    match (to_number(left)?, to_number(right)?) {
        (Number::Int(left), Number::Int(right)) => {
            let result = op.apply_to_ints(left, right)?;
            Some(if duration {
                FieldValue::Duration(result)
            } else {
                FieldValue::Int(result)
            })
        }
        (left, right) => {
            let result = op.apply_to_floats(as_float(left), as_float(right))?;
            (!result.is_nan()).then_some(FieldValue::Float(result))
        }
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "arithmetic with a float is done in floats"
)]
fn as_float(number: Number) -> f64 {
    match number {
        Number::Int(number) => number as f64,
        Number::Float(number) => number,
    }
}

pub(crate) fn negate(value: FieldValue<'_>) -> Option<FieldValue<'static>> {
    match value {
        FieldValue::Int(number) => Some(FieldValue::Int(number.wrapping_neg())),
        FieldValue::Duration(nanos) => Some(FieldValue::Duration(nanos.wrapping_neg())),
        FieldValue::Float(number) => Some(FieldValue::Float(-number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_and_floats_compare_without_rounding() {
        let big = (1i64 << 53) + 1;
        #[expect(clippy::cast_precision_loss, reason = "the loss is the point")]
        let rounded = big as f64;
        assert!(compare(
            BinaryOp::Gt,
            FieldValue::Int(big),
            FieldValue::Float(rounded)
        ));
        assert!(compare(
            BinaryOp::Eq,
            FieldValue::Float(5.0),
            FieldValue::Int(5)
        ));
        assert!(compare(
            BinaryOp::Lt,
            FieldValue::Int(-5),
            FieldValue::Float(-4.5)
        ));
        assert!(compare(
            BinaryOp::Gt,
            FieldValue::Int(-5),
            FieldValue::Float(-5.5)
        ));
        assert!(compare(
            BinaryOp::Lt,
            FieldValue::Int(i64::MAX),
            FieldValue::Float(1e19)
        ));
        assert!(compare(
            BinaryOp::Eq,
            FieldValue::Duration(1_000),
            FieldValue::Int(1_000)
        ));
        assert!(compare(
            BinaryOp::Ne,
            FieldValue::Int(1),
            FieldValue::Float(f64::NAN)
        ));
        assert!(!compare(
            BinaryOp::Eq,
            FieldValue::Int(1),
            FieldValue::Float(f64::NAN)
        ));
    }

    #[test]
    fn different_types_are_neither_equal_nor_different() {
        assert!(!compare(
            BinaryOp::Ne,
            FieldValue::Str("1"),
            FieldValue::Int(1)
        ));
        assert!(!compare(
            BinaryOp::Lt,
            FieldValue::Bool(false),
            FieldValue::Bool(true)
        ));
        assert!(compare(
            BinaryOp::Eq,
            FieldValue::Int(2),
            FieldValue::Status(Status::Unset)
        ));
    }

    #[test]
    fn one_of_many_is_a_chain_of_comparisons() {
        let literals = [Static::Int(1), Static::Int(2)];
        for (value, equal, different) in [
            (FieldValue::Int(2), true, false),
            (FieldValue::Float(3.0), false, true),
            (FieldValue::Str("1"), false, false),
        ] {
            assert_eq!(is_one_of(value, &literals, false), equal);
            assert_eq!(is_one_of(value, &literals, true), different);
        }
        let mixed = [Static::Int(1), Static::String("x".to_owned())];
        assert!(is_one_of(FieldValue::Str("x"), &mixed, false));
        assert!(!is_one_of(FieldValue::Str("y"), &mixed, true));
    }

    #[test]
    fn arithmetic_without_a_number_as_its_result_gives_nothing() {
        assert_eq!(
            apply_arithmetic(BinaryOp::Div, FieldValue::Int(1), FieldValue::Int(0)),
            None
        );
        assert_eq!(
            apply_arithmetic(BinaryOp::Mod, FieldValue::Float(1.5), FieldValue::Int(0)),
            None
        );
        assert_eq!(
            apply_arithmetic(BinaryOp::Div, FieldValue::Float(1.5), FieldValue::Int(0)),
            Some(FieldValue::Float(f64::INFINITY))
        );
        assert_eq!(
            apply_arithmetic(BinaryOp::Pow, FieldValue::Int(2), FieldValue::Int(3)),
            Some(FieldValue::Int(8))
        );
        assert_eq!(
            apply_arithmetic(BinaryOp::Div, FieldValue::Int(7), FieldValue::Int(2)),
            Some(FieldValue::Int(3))
        );
    }
}
