//! Reduces a predicate on integers to one comparison that tests membership in an interval.

use takt_traceql::{BinaryOp, Static};

use crate::value::{FieldValue, Predicate};

/// Matches the integers from `low` to `low + width` inclusive, or all others if `outside` is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IntPredicate {
    low: i64,
    width: u64,
    outside: bool,
}

impl IntPredicate {
    const ALL: Self = Self {
        low: i64::MIN,
        width: u64::MAX,
        outside: false,
    };

    /// Converts `test` to an interval. `of` turns an integer into the value that `test` sees.
    /// Returns `None` for a list of literals, which may not be an interval.
    pub(crate) fn from_predicate(
        test: &Predicate,
        of: fn(i64) -> FieldValue<'static>,
    ) -> Option<Self> {
        match test {
            Predicate::Compare(op, literal) => Some(Self::from_comparison(*op, literal, of)),
            Predicate::Exists => Some(Self::ALL),
            // A number never matches a pattern or a boolean test.
            Predicate::Match { .. } | Predicate::Is(_) => Some(Self::ALL.complement()),
            Predicate::OneOf { .. } => None,
        }
    }

    fn from_comparison(op: BinaryOp, literal: &Static, of: fn(i64) -> FieldValue<'static>) -> Self {
        let holds = |op, number| Predicate::Compare(op, literal.clone()).matches(of(number));
        match op {
            BinaryOp::Lt | BinaryOp::Le => Self::from_upper_bound(|number| holds(op, number)),
            BinaryOp::Gt | BinaryOp::Ge => {
                Self::from_upper_bound(|number| !holds(op, number)).complement()
            }
            BinaryOp::Eq => Self::from_equality(literal, |number| holds(op, number)),
            // At most one integer equals the literal. If `!=` is false at both ends of the range,
            // integers cannot be compared with the literal, and none matches.
            BinaryOp::Ne if holds(op, i64::MIN) || holds(op, i64::MAX) => {
                Self::from_equality(literal, |number| holds(BinaryOp::Eq, number)).complement()
            }
            _ => Self::ALL.complement(),
        }
    }

    pub(crate) fn matches(self, number: i64) -> bool {
        (number.wrapping_sub(self.low).cast_unsigned() <= self.width) != self.outside
    }

    fn complement(self) -> Self {
        Self {
            outside: !self.outside,
            ..self
        }
    }

    /// Finds by binary search the integers that satisfy `holds`, which must be true up to some
    /// integer and false above it.
    fn from_upper_bound(holds: impl Fn(i64) -> bool) -> Self {
        if !holds(i64::MIN) {
            return Self::ALL.complement();
        }
        let (mut width, mut step) = (0_u64, 1_u64 << 63);
        while step > 0 {
            let further = width | step;
            if holds(i64::MIN.wrapping_add_unsigned(further)) {
                width = further;
            }
            step >>= 1;
        }
        Self { width, ..Self::ALL }
    }

    /// Returns a predicate that matches only the integer equal to `literal`, if there is one.
    fn from_equality(literal: &Static, holds: impl Fn(i64) -> bool) -> Self {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "a float beyond the integers equals none of them, and `holds` says so"
        )]
        let number = match literal {
            Static::Int(number) | Static::Duration(number) => *number,
            Static::Float(number) => *number as i64,
            Static::Status(status) => *status as i64,
            Static::Nil | Static::String(_) | Static::Bool(_) | Static::Kind(_) => {
                return Self::ALL.complement();
            }
        };
        let point = Self {
            low: number,
            width: 0,
            outside: false,
        };
        if holds(number) {
            point
        } else {
            Self::ALL.complement()
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use takt_traceql::Status;

    use super::*;

    fn number() -> impl Strategy<Value = i64> {
        prop_oneof![
            Just(i64::MIN),
            Just(i64::MIN + 1),
            Just(i64::MAX),
            -4i64..4,
            any::<i64>()
        ]
    }

    fn literal() -> impl Strategy<Value = Static> {
        prop_oneof![
            number().prop_map(Static::Int),
            number().prop_map(Static::Duration),
            prop_oneof![
                -4.0..4.0,
                any::<f64>(),
                Just(1.0),
                Just(-1e19),
                Just(f64::NAN)
            ]
            .prop_map(Static::Float),
            Just(Static::Status(Status::Ok)),
            Just(Static::Bool(true)),
            Just(Static::Nil),
            Just(Static::String("1".to_owned())),
        ]
    }

    fn op() -> impl Strategy<Value = BinaryOp> {
        proptest::sample::select(vec![
            BinaryOp::Eq,
            BinaryOp::Ne,
            BinaryOp::Lt,
            BinaryOp::Le,
            BinaryOp::Gt,
            BinaryOp::Ge,
        ])
    }

    proptest! {
        #[test]
        fn an_interval_has_the_numbers_that_pass(op in op(), literal in literal(), number in number()) {
            let test = Predicate::Compare(op, literal);
            for of in [FieldValue::Int as fn(i64) -> FieldValue<'static>, FieldValue::Duration] {
                let ints = IntPredicate::from_predicate(&test, of).expect("a comparison is of this form");
                prop_assert_eq!(ints.matches(number), test.matches(of(number)));
            }
        }
    }
}
