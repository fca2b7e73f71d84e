//! Operators on finished series: arithmetic, `topk`, `bottomk` and comparisons.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use takt_trace::Value;
use takt_traceql::{BinaryOp, MetricsSecondStage};

use super::codes::hash;
use super::partial::cmp_values;
use super::series::{NAME, Series, cmp_labels, label_sort_key};
use crate::EvalAborted;
use crate::guard::ResourceGuard;
use crate::value::apply_ordering;

/// An operand of arithmetic.
pub(super) enum Operand {
    Series(Vec<Series>),
    Number(f64),
}

/// Applies `topk`, `bottomk` or a comparison to the series.
pub(super) fn apply_second_stage(
    series: Vec<Series>,
    stage: MetricsSecondStage,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    match stage {
        MetricsSecondStage::TopK(limit) => top_or_bottom_k(series, limit as usize, true, guard),
        MetricsSecondStage::BottomK(limit) => top_or_bottom_k(series, limit as usize, false, guard),
        MetricsSecondStage::Compare { op, value } => Ok(filter_samples(series, op, value)),
    }
}

/// Keeps the `limit` largest or smallest samples of each step. As in Tempo, `topk` breaks ties in
/// favour of the first series by label text, and `bottomk` in favour of the last.
fn top_or_bottom_k(
    mut series: Vec<Series>,
    limit: usize,
    greatest: bool,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    if series.len() <= limit {
        return Ok(series);
    }
    guard.reserve_items::<(f64, usize, usize)>(series.len())?;
    let mut in_order: Vec<usize> = (0..series.len()).collect();
    let directed = |order: Ordering| if greatest { order } else { order.reverse() };
    in_order.sort_by(|a, b| directed(cmp_by_label_text(&series[*a], &series[*b])));
    let steps = series.iter().map(|series| series.samples.len()).max();
    // The samples of one step, each with the position of its series in `in_order`.
    let mut ranked: Vec<(f64, usize)> = Vec::with_capacity(series.len());
    for step in 0..steps.unwrap_or_default() {
        guard.check_cancelled()?;
        ranked.clear();
        // Adding 0 turns -0 into 0, so that `total_cmp` treats them as equal.
        let samples = in_order.iter().map(|at| series[*at].samples[step] + 0.0);
        ranked.extend(samples.zip(0..).filter(|(sample, _)| !sample.is_nan()));
        if ranked.len() <= limit {
            continue;
        }
        ranked.select_nth_unstable_by(limit, |a, b| {
            directed(b.0.total_cmp(&a.0)).then(a.1.cmp(&b.1))
        });
        for (_, place) in &ranked[limit..] {
            series[in_order[*place]].samples[step] = f64::NAN;
        }
    }
    series.retain(Series::has_samples);
    Ok(series)
}

/// Compares series by the text of their label values, in label order. A missing value counts as the
/// empty string. On a tie, a present value sorts before a missing one, and then keys and types
/// decide.
fn cmp_by_label_text(a: &Series, b: &Series) -> Ordering {
    fn values(series: &Series) -> impl Iterator<Item = Option<&Value>> {
        series.labels.iter().map(|(_, value)| value.as_ref())
    }
    let shown =
        |value: Option<_>| value.map_or(Cow::Borrowed(""), |value| label_sort_key(Some(value)));
    let texts = |series| values(series).map(shown);
    let gaps = |series| values(series).map(|value| value.is_none());
    let by_texts = texts(a).cmp(texts(b));
    let by_gaps = by_texts.then_with(|| gaps(a).cmp(gaps(b)));
    by_gaps.then_with(|| {
        let sorted = |series: &Series| {
            let mut labels = series.labels.clone();
            labels.sort_by(|a, b| a.0.cmp(&b.0));
            labels
        };
        cmp_labels(&sorted(a), &sorted(b))
    })
}

fn filter_samples(mut series: Vec<Series>, op: BinaryOp, value: f64) -> Vec<Series> {
    for series in &mut series {
        for sample in &mut series.samples {
            if !compare_sample(op, *sample, value) {
                *sample = f64::NAN;
            }
        }
        series
            .exemplars
            .retain(|example| compare_sample(op, example.value, value));
    }
    series.retain(Series::has_samples);
    series
}

fn compare_sample(op: BinaryOp, sample: f64, value: f64) -> bool {
    match sample.partial_cmp(&value) {
        // Every number differs from NaN, but a sample that is NaN passes no comparison.
        None => matches!(op, BinaryOp::Ne) && !sample.is_nan(),
        order => apply_ordering(op, order),
    }
}

/// Evaluates `left op right` sample by sample, pairing series that have the same labels.
pub(super) fn apply_binary_op(
    op: BinaryOp,
    left: Operand,
    right: Operand,
    guard: &ResourceGuard<'_>,
) -> Result<Operand, EvalAborted> {
    Ok(match (left, right) {
        (Operand::Number(left), Operand::Number(right)) => {
            Operand::Number(apply_arithmetic(op, left, right))
        }
        (Operand::Series(series), Operand::Number(right)) => {
            Operand::Series(map_samples(series, |left| {
                apply_arithmetic(op, left, right)
            }))
        }
        (Operand::Number(left), Operand::Series(series)) => {
            Operand::Series(map_samples(series, |right| {
                apply_arithmetic(op, left, right)
            }))
        }
        (Operand::Series(left), Operand::Series(right)) => {
            Operand::Series(join_series(op, &left, &right, guard)?)
        }
    })
}

fn map_samples(mut series: Vec<Series>, change: impl Fn(f64) -> f64) -> Vec<Series> {
    for series in &mut series {
        for sample in &mut series.samples {
            *sample = change(*sample);
        }
        for example in &mut series.exemplars {
            example.value = change(example.value);
        }
    }
    series
}

/// The series on one side of an operator, indexed by their labels.
struct SeriesIndex<'a> {
    series: &'a [Series],
    /// Positions in `series`. If several series have the same labels, only the first is indexed.
    by_labels: HashTable<usize>,
    /// The first series that has no labels other than its name.
    unlabelled: Option<&'a Series>,
}

impl<'a> SeriesIndex<'a> {
    fn new(series: &'a [Series], guard: &ResourceGuard<'_>) -> Result<Self, EvalAborted> {
        guard.reserve_items::<(usize, usize)>(series.len())?;
        let mut by_labels = HashTable::with_capacity(series.len());
        guard.for_each(series.iter().enumerate(), |(at, one)| {
            let same = |known: &usize| has_same_labels(&series[*known], one);
            let entry = by_labels.entry(hash_of_labels(one), same, |known| {
                hash_of_labels(&series[*known])
            });
            entry.or_insert(at);
        })?;
        let unlabelled = series
            .iter()
            .find(|one| one.identifying_labels().next().is_none());
        Ok(Self {
            series,
            by_labels,
            unlabelled,
        })
    }

    /// Returns the series with the same labels as `other`, or else the series without labels. The
    /// flag is true in the second case.
    fn find_match(&self, other: &Series) -> Option<(&'a Series, bool)> {
        let same = |known: &usize| has_same_labels(&self.series[*known], other);
        let same = self.by_labels.find(hash_of_labels(other), same);
        same.map(|at| (&self.series[*at], false))
            .or_else(|| self.unlabelled.map(|alone| (alone, true)))
    }
}

/// Applies `op` to pairs of series with the same labels, ignoring their names. A series without
/// labels is paired with every series of the other side.
fn join_series(
    op: BinaryOp,
    left: &[Series],
    right: &[Series],
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    let (lefts, rights) = (
        SeriesIndex::new(left, guard)?,
        SeriesIndex::new(right, guard)?,
    );
    // If the right side has a series without labels, the left side determines the result's labels.
    let lead = if rights.unlabelled.is_some() {
        left
    } else {
        right
    };
    let joined = lead.iter().filter_map(|series| {
        let (left, left_alone) = lefts.find_match(series)?;
        let (right, right_alone) = rights.find_match(series)?;
        let samples = left.samples.iter().zip(&right.samples);
        let mut exemplars = Vec::new();
        // Omit the exemplars of a series that matched only because it has no labels. They do not
        // belong to any one of the series that it is paired with.
        if !left_alone || right_alone {
            exemplars.extend(left.exemplars.iter().cloned());
        }
        if !right_alone || left_alone {
            exemplars.extend(right.exemplars.iter().cloned());
        }
        exemplars.sort_by_key(|example| example.time);
        let joined = Series {
            labels: joined_labels(op, left, right),
            samples: samples
                .map(|(left, right)| apply_arithmetic(op, *left, *right))
                .collect(),
            exemplars,
        };
        Some(joined.reserve_memory(guard))
    });
    joined.collect()
}

/// Hashes the labels of a series, ignoring their order and the series' name.
fn hash_of_labels(series: &Series) -> u64 {
    const STATE: FixedState = FixedState::with_seed(0x6c61_6265);
    let labels = series.identifying_labels();
    let hashes = labels.map(|(key, value)| STATE.hash_one((key, value.as_ref().map(hash))));
    hashes.fold(0, u64::wrapping_add)
}

/// Whether two series have the same labels, ignoring their order and the series' names.
fn has_same_labels(a: &Series, b: &Series) -> bool {
    let equal = |a: &(String, Option<Value>), b: &(String, Option<Value>)| {
        a.0 == b.0 && cmp_values(a.1.as_ref(), b.1.as_ref()).is_eq()
    };
    a.identifying_labels().count() == b.identifying_labels().count()
        && a.identifying_labels()
            .all(|a| b.identifying_labels().any(|b| equal(a, b)))
}

fn joined_labels(op: BinaryOp, left: &Series, right: &Series) -> Vec<(String, Option<Value>)> {
    let mut labels = Vec::new();
    if let (Some(left), Some(right)) = (left.name(), right.name()) {
        let name = format!("({left} {} {right})", op.symbol());
        labels.push((NAME.to_owned(), Some(Value::String(name))));
    }
    for label in left.identifying_labels().chain(right.identifying_labels()) {
        if !labels.iter().any(|(key, _)| *key == label.0) {
            labels.push(label.clone());
        }
    }
    labels
}

/// Applies an arithmetic operator to two samples. Division by zero gives `NaN`.
fn apply_arithmetic(op: BinaryOp, left: f64, right: f64) -> f64 {
    match op {
        BinaryOp::Add => left + right,
        BinaryOp::Sub => left - right,
        BinaryOp::Mul => left * right,
        BinaryOp::Div if right != 0.0 => left / right,
        BinaryOp::Div
        | BinaryOp::Mod
        | BinaryOp::Pow
        | BinaryOp::Eq
        | BinaryOp::Ne
        | BinaryOp::Lt
        | BinaryOp::Le
        | BinaryOp::Gt
        | BinaryOp::Ge
        | BinaryOp::And
        | BinaryOp::Or => f64::NAN,
    }
}
