//! Computes aggregates such as `count()` for all spansets at once, and filters spansets by them.

use std::rc::Rc;

use takt_traceql::{
    Aggregate, BinaryOp, Expr, Field, FieldKind, Intrinsic, ScalarExpr, ScalarFilter, Scope,
};

use crate::bitmap::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::guard::EvalAborted;
use crate::leaf::index_range;
use crate::metrics;
use crate::spansets::{NumberPerSpanset, SpansetTable, ValuePerSpanset, count_to_value};
use crate::value::{FieldValue, apply_arithmetic, as_number, compare, from_literal};

/// Counts below this limit are compared with a constant in advance, instead of once per spanset.
const PRECOMPUTED_COUNTS: u32 = 64;

/// Keeps the spansets that satisfy `filter`, and stores its aggregates as spanset attributes.
pub(crate) fn retain_matching_spansets(
    search: &ColumnEvaluator<'_>,
    filter: &ScalarFilter,
    sets: &mut SpansetTable<'_>,
) -> Result<(), EvalAborted> {
    let mut seen = Vec::new();
    let left = eval_scalar(search, &filter.left, sets, &mut seen)?;
    let right = eval_scalar(search, &filter.right, sets, &mut seen)?;
    let holds = |left: Option<FieldValue<'_>>, right| {
        left.zip(right)
            .is_some_and(|(left, right)| compare(filter.op, left, right))
    };
    let all = Bitmap::ones(sets.count);
    let passing = match (left.counts(), &right) {
        (Some(counts), ScalarOperand::Constant(right)) => {
            let holds = |count| holds(count_to_value(count), *right);
            let of_few: Vec<bool> = (0..PRECOMPUTED_COUNTS).map(holds).collect();
            search.guard.filter_by_value(&all, counts, |count| {
                of_few
                    .get(count as usize)
                    .copied()
                    .unwrap_or_else(|| holds(count))
            })?
        }
        _ => search
            .guard
            .filter(&all, |set| holds(left.value_for(set), right.value_for(set)))?,
    };
    sets.rows = sets.rows_in_sets(&sets.rows, &passing, search)?;
    for (key, numbers) in seen {
        sets.set_attribute(&key, ValuePerSpanset::Numbers(numbers));
    }
    Ok(())
}

enum ScalarOperand {
    Constant(Option<FieldValue<'static>>),
    PerSpanset(Rc<NumberPerSpanset>),
}

impl ScalarOperand {
    fn value_for(&self, set: u32) -> Option<FieldValue<'static>> {
        match self {
            Self::Constant(value) => *value,
            Self::PerSpanset(numbers) => numbers.get(set),
        }
    }

    fn counts(&self) -> Option<&[u32]> {
        match self {
            Self::PerSpanset(numbers) => match &**numbers {
                NumberPerSpanset::Counts(counts) => Some(counts),
                NumberPerSpanset::Any(_) => None,
            },
            Self::Constant(_) => None,
        }
    }
}

fn eval_scalar(
    search: &ColumnEvaluator<'_>,
    scalar: &ScalarExpr,
    sets: &SpansetTable<'_>,
    seen: &mut Vec<(String, Rc<NumberPerSpanset>)>,
) -> Result<ScalarOperand, EvalAborted> {
    Ok(match scalar {
        ScalarExpr::Static(literal) => {
            ScalarOperand::Constant(from_literal(literal).and_then(as_number))
        }
        ScalarExpr::Aggregate(aggregate) => {
            let numbers = Rc::new(eval_aggregate(search, aggregate, sets)?);
            seen.push((aggregate.to_string(), Rc::clone(&numbers)));
            ScalarOperand::PerSpanset(numbers)
        }
        ScalarExpr::Binary { op, left, right } => {
            let left = eval_scalar(search, left, sets, seen)?;
            let right = eval_scalar(search, right, sets, seen)?;
            let value = |set| apply_arithmetic(*op, left.value_for(set)?, right.value_for(set)?);
            match (&left, &right) {
                (ScalarOperand::Constant(_), ScalarOperand::Constant(_)) => {
                    ScalarOperand::Constant(value(0))
                }
                _ => {
                    search
                        .guard
                        .reserve_items::<Option<FieldValue<'_>>>(sets.count)?;
                    ScalarOperand::PerSpanset(Rc::new(NumberPerSpanset::Any(
                        index_range(sets.count).map(value).collect(),
                    )))
                }
            }
        }
    })
}

fn eval_aggregate(
    search: &ColumnEvaluator<'_>,
    aggregate: &Aggregate,
    sets: &SpansetTable<'_>,
) -> Result<NumberPerSpanset, EvalAborted> {
    // Reserve two values per spanset, because the result is built from a list of counts or sums.
    search
        .guard
        .reserve_items::<[Option<FieldValue<'_>>; 2]>(sets.count)?;
    match aggregate {
        Aggregate::Count => {
            let mut counts = vec![0; sets.count];
            search.guard.for_each_range(&sets.rows, |run| {
                let counts = &mut counts[..];
                sets.set_of[run]
                    .iter()
                    .for_each(|set| counts[*set as usize] += 1);
            })?;
            Ok(NumberPerSpanset::Counts(counts))
        }
        Aggregate::Max(expr) => extremum_per_spanset(search, expr, sets, BinaryOp::Gt),
        Aggregate::Min(expr) => extremum_per_spanset(search, expr, sets, BinaryOp::Lt),
        Aggregate::Sum(expr) => {
            let sums = sum_per_spanset(search, expr, sets)?;
            Ok(NumberPerSpanset::Any(
                sums.iter().map(IntAndFloatSum::total).collect(),
            ))
        }
        Aggregate::Avg(expr) => {
            let sums = sum_per_spanset(search, expr, sets)?;
            Ok(NumberPerSpanset::Any(
                sums.iter().map(IntAndFloatSum::average).collect(),
            ))
        }
    }
}

/// Returns the maximum (if `more` is `Gt`) or the minimum (if `Lt`) of `expr` in each spanset.
fn extremum_per_spanset(
    search: &ColumnEvaluator<'_>,
    expr: &Expr,
    sets: &SpansetTable<'_>,
    more: BinaryOp,
) -> Result<NumberPerSpanset, EvalAborted> {
    let mut best: Vec<Option<FieldValue<'static>>> = vec![None; sets.count];
    for_each_number(search, expr, sets, |set, number| {
        let best = &mut best[set as usize];
        let is_better = |known: FieldValue<'_>| {
            compare(more, number, known)
                || (tie_break_rank(number) < tie_break_rank(known)
                    && compare(BinaryOp::Eq, number, known))
        };
        if best.is_none_or(is_better) {
            *best = Some(number);
        }
    })?;
    Ok(NumberPerSpanset::Any(best))
}

/// Breaks ties between equal numbers for `min` and `max`. The lowest rank wins: an integer, then a
/// duration, then a float. A float 0 wins over -0.
fn tie_break_rank(number: FieldValue<'_>) -> u8 {
    match number {
        FieldValue::Int(_) => 0,
        FieldValue::Duration(_) => 1,
        FieldValue::Float(number) if number.is_sign_negative() => 3,
        _ => 2,
    }
}

/// A sum that adds integers and floats separately, so that their order does not affect the result.
#[derive(Clone, Default)]
struct IntAndFloatSum {
    count: i64,
    whole: i64,
    real: metrics::CompensatedSum,
    has_durations: bool,
    has_floats: bool,
}

impl IntAndFloatSum {
    fn add(&mut self, number: FieldValue<'static>) {
        self.count += 1;
        match number {
            FieldValue::Int(number) => self.whole = self.whole.wrapping_add(number),
            FieldValue::Duration(nanos) => {
                self.whole = self.whole.wrapping_add(nanos);
                self.has_durations = true;
            }
            FieldValue::Float(number) => {
                self.real.add(number);
                self.has_floats = true;
            }
            FieldValue::Str(_)
            | FieldValue::Bool(_)
            | FieldValue::Status(_)
            | FieldValue::Kind(_)
            | FieldValue::Other(_) => {}
        }
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "a sum with floats in it is a float"
    )]
    fn total(&self) -> Option<FieldValue<'static>> {
        match (self.count, self.has_floats, self.has_durations) {
            (0, ..) => None,
            (_, true, _) => as_number(FieldValue::Float(self.whole as f64 + self.real.value())),
            (_, _, true) => Some(FieldValue::Duration(self.whole)),
            _ => Some(FieldValue::Int(self.whole)),
        }
    }

    /// Returns the average. Without floats, a sum that includes durations gives a duration in whole
    /// nanoseconds. Any other average is a float, even that of integers.
    fn average(&self) -> Option<FieldValue<'static>> {
        let total = self.total()?;
        let count = match total {
            FieldValue::Duration(_) => FieldValue::Int(self.count),
            #[expect(
                clippy::cast_precision_loss,
                reason = "spansets have fewer spans than a float counts exactly"
            )]
            _ => FieldValue::Float(self.count as f64),
        };
        apply_arithmetic(BinaryOp::Div, total, count)
    }
}

fn sum_per_spanset(
    search: &ColumnEvaluator<'_>,
    expr: &Expr,
    sets: &SpansetTable<'_>,
) -> Result<Vec<IntAndFloatSum>, EvalAborted> {
    search.guard.reserve_items::<IntAndFloatSum>(sets.count)?;
    let mut sums = vec![IntAndFloatSum::default(); sets.count];
    for_each_number(search, expr, sets, |set, number| {
        sums[set as usize].add(number);
    })?;
    Ok(sums)
}

/// Calls `visit` with each row's spanset and the first numeric value of `expr` in that row. Skips
/// rows without a number.
fn for_each_number(
    search: &ColumnEvaluator<'_>,
    expr: &Expr,
    sets: &SpansetTable<'_>,
    mut visit: impl FnMut(u32, FieldValue<'static>),
) -> Result<(), EvalAborted> {
    let columns = search.columns;
    let (guard, rows) = (&search.guard, &sets.rows);
    let set = |row: u32| sets.set_of[row as usize];
    match expr {
        Expr::Field(field) if *field == Field::intrinsic(Intrinsic::Duration) => {
            guard.for_each(rows.iter(), |row| {
                let nanos = columns.duration[row as usize].cast_signed();
                visit(set(row), FieldValue::Duration(nanos));
            })
        }
        Expr::Field(Field {
            parent: false,
            kind: FieldKind::Attribute(Scope::Span, key),
        }) => {
            let Some(column) = columns.attrs.column(key) else {
                return Ok(());
            };
            let ints = column.int.iter().filter(|(row, _)| rows.contains(*row));
            guard.for_each(ints, |(row, number)| {
                visit(set(row), FieldValue::Int(number))
            })?;
            let floats = column.float.iter().filter(|(row, _)| rows.contains(*row));
            guard.for_each(floats, |(row, number)| {
                if let Some(number) = as_number(FieldValue::Float(number)) {
                    visit(set(row), number);
                }
            })
        }
        expr => guard.for_each(rows.iter(), |row| {
            let mut first = None;
            let at = search.first_matching_cursor(&sets.child_filters, row);
            search.reader.eval_expr(expr, at, &mut |value| {
                first = first.or_else(|| as_number(value));
            });
            if let Some(number) = first {
                visit(set(row), number);
            }
        }),
    }
}
