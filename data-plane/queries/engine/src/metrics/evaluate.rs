//! Builds the final series from fully merged partial results.

use takt_trace::Value;
use takt_traceql::{BinaryOp, MetricsExpr, MetricsFunction};

use super::MetricsPlan;
use super::buckets::BucketLayout;
use super::confidence::{self, ConfidenceBound, ConfidenceBoundEstimator};
use super::measure::{SECOND, is_duration};
use super::operators::{Operand, apply_binary_op, apply_second_stage};
use super::partial::{
    ExemplarCandidate, GroupStepValues, MetricsGroup, PartialMetrics, WeightedSum, cmp_keys,
};
use super::series::{Exemplar, NAME, Series, sort};
use crate::guard::ResourceGuard;
use crate::{EvalAborted, EvalContext};

/// Label that has the upper bound of a histogram series' bucket.
pub(super) const BUCKET: &str = "__bucket";

type Labels = Vec<(String, Option<Value>)>;

/// Returns the series of a metrics expression, in result order.
///
/// `plans` has the plans of the expression's queries from left to right, and `partials` has the
/// fully merged partial of each. Only the cancellation and memory callbacks of `scope` are used.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn evaluate(
    expr: &MetricsExpr,
    plans: &[MetricsPlan],
    partials: &[PartialMetrics],
    scope: &EvalContext<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    let guard = ResourceGuard::new(scope);
    let bound = plans.first().and_then(|plan| plan.options.bound);
    let mut series = match eval_expr(expr, bound, &mut plans.iter().zip(partials), &guard)? {
        Operand::Series(series) => series,
        Operand::Number(_) => Vec::new(),
    };
    series.retain(|series| series.has_samples() || series.is_overflow_marker());
    sort(&mut series);
    Ok(series)
}

fn eval_expr<'a>(
    expr: &MetricsExpr,
    bound: Option<ConfidenceBound>,
    parts: &mut impl Iterator<Item = (&'a MetricsPlan, &'a PartialMetrics)>,
    guard: &ResourceGuard<'_>,
) -> Result<Operand, EvalAborted> {
    Ok(match expr {
        MetricsExpr::Query(_) => Operand::Series(match parts.next() {
            Some((plan, partial)) => partial_to_series(plan, partial, bound, guard)?,
            None => Vec::new(),
        }),
        MetricsExpr::Number(number) => Operand::Number(*number),
        MetricsExpr::Binary { op, left, right } => {
            let left = eval_expr(left, bound, parts, guard)?;
            // For non-negative operands, a difference or ratio is smallest when its right side is
            // largest, so the right side needs the opposite bound.
            let is_inverse = matches!(op, BinaryOp::Sub | BinaryOp::Div);
            let bound = bound.map(|bound| if is_inverse { bound.opposite() } else { bound });
            let right = eval_expr(right, bound, parts, guard)?;
            apply_binary_op(*op, left, right, guard)?
        }
        MetricsExpr::Then { of, stage: next } => match eval_expr(of, bound, parts, guard)? {
            Operand::Series(series) => Operand::Series(apply_second_stage(series, *next, guard)?),
            Operand::Number(number) => Operand::Number(number),
        },
    })
}

/// A group and its exemplars.
type GroupWithExemplars<'a> = (&'a MetricsGroup, Vec<&'a ExemplarCandidate>);

/// Builds the series of one query.
fn partial_to_series(
    plan: &MetricsPlan,
    partial: &PartialMetrics,
    bound: Option<ConfidenceBound>,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    if let MetricsFunction::Compare(compare) = &plan.query.function {
        return super::compare::build_series(plan, compare, partial, guard);
    }
    let unseen = partial.sampling.max_unobserved_spans();
    let bound = bound.map(|bound| ConfidenceBoundEstimator { bound, unseen });
    let nothing = MetricsGroup {
        key: Vec::new(),
        cells: GroupStepValues::Counts(Vec::new()),
    };
    guard.reserve_items::<GroupWithExemplars<'_>>(partial.groups.len())?;
    let mut groups: Vec<GroupWithExemplars<'_>> = partial
        .groups
        .iter()
        .map(|group| (group, Vec::new()))
        .collect();
    if groups.is_empty() && is_ungrouped_count(plan) {
        groups.push((&nothing, Vec::new()));
    }
    for example in choose_exemplars(&partial.exemplars, plan.max_exemplars()) {
        let place = groups.binary_search_by(|(group, _)| cmp_keys(&group.key, &example.key));
        if let Ok(at) = place {
            groups[at].1.push(example);
        }
    }
    match &plan.query.function {
        MetricsFunction::QuantileOverTime(field, quantiles) => quantile_series(
            plan,
            groups,
            (quantiles, bound),
            unit_divisor(is_duration(field)),
            guard,
        ),
        MetricsFunction::HistogramOverTime(field) => {
            histogram_series(plan, groups, bound, unit_divisor(is_duration(field)), guard)
        }
        _ => groups
            .into_iter()
            .map(|(group, examples)| {
                let samples = step_samples(plan, &group.cells, bound);
                let examples = examples.into_iter().map(|example| (example, example.value));
                let series = Series {
                    labels: group_labels(plan, &group.key, true),
                    exemplars: resolve_exemplars(plan, examples, &samples),
                    samples,
                };
                series.reserve_memory(guard)
            })
            .collect(),
    }
}

/// Whether the query is a count or rate without `by`, which has one series even if no span matches.
fn is_ungrouped_count(plan: &MetricsPlan) -> bool {
    let counts = matches!(
        plan.query.function,
        MetricsFunction::Rate | MetricsFunction::CountOverTime
    );
    counts && plan.query.by.is_empty()
}

/// Returns the `max` earliest exemplars, at most one per trace, sorted by time.
fn choose_exemplars(examples: &[ExemplarCandidate], max: usize) -> Vec<&ExemplarCandidate> {
    let mut examples: Vec<&ExemplarCandidate> = examples.iter().collect();
    examples.sort_by_key(|example| (example.time, example.trace, example.span));
    let mut seen = std::collections::BTreeSet::new();
    examples.retain(|example| seen.insert(example.trace));
    examples.truncate(max);
    examples
}

/// Returns the divisor that converts a measured value to the unit of results. Durations are
/// converted from nanoseconds to seconds.
pub(super) fn unit_divisor(duration: bool) -> f64 {
    if duration { SECOND } else { 1.0 }
}

/// Returns one sample for each step of a group.
fn step_samples(
    plan: &MetricsPlan,
    cells: &GroupStepValues,
    bound: Option<ConfidenceBoundEstimator>,
) -> Vec<f64> {
    let steps = plan.interval.steps();
    #[expect(
        clippy::cast_precision_loss,
        reason = "a step of weeks needs no nanosecond"
    )]
    let seconds = plan.interval.step as f64 / SECOND;
    let scale = match plan.query.function {
        MetricsFunction::Rate => plan.scale_factor() / seconds,
        _ => plan.scale_factor(),
    };
    let bounded = bound.map(|bound| bound.bounds_for_counts(cells));
    let none = bound.map_or(0.0, ConfidenceBoundEstimator::empty_step_bound) * scale;
    match bounded.as_ref().unwrap_or(cells) {
        GroupStepValues::Counts(counts) => {
            to_dense_samples(steps, none, counts, |count| count * scale)
        }
        GroupStepValues::Min(values) | GroupStepValues::Max(values) => {
            to_dense_samples(steps, f64::NAN, values, |v| v)
        }
        GroupStepValues::Means(means) => match plan.query.function {
            MetricsFunction::AvgOverTime(_) => {
                to_dense_samples(steps, f64::NAN, means, |mean: WeightedSum| {
                    mean.sum.value() / mean.weight
                })
            }
            _ => to_dense_samples(steps, f64::NAN, means, |mean: WeightedSum| {
                mean.sum.value() * scale
            }),
        },
    }
}

pub(super) fn to_dense_samples<T: Copy>(
    steps: usize,
    empty: f64,
    cells: &[(u32, T)],
    sample: impl Fn(T) -> f64,
) -> Vec<f64> {
    let mut samples = vec![empty; steps];
    for (step, number) in cells {
        samples[*step as usize] = sample(*number);
    }
    samples
}

/// Returns a label for each `by` field that has a value in `key`. `alone` means that the caller
/// adds no label of its own. If it is set and no field has a value, returns one label: the first
/// `by` field with the value `None` or, without `by`, the function's name.
fn group_labels(plan: &MetricsPlan, key: &[Option<Value>], alone: bool) -> Labels {
    let by = &plan.query.by;
    let mut labels: Labels = by
        .iter()
        .zip(key)
        .filter(|(_, value)| value.is_some())
        .map(|(field, value)| (field.to_string(), value.clone()))
        .collect();
    if labels.is_empty() && alone {
        labels.push(match by.first() {
            Some(field) => (field.to_string(), None),
            None => {
                let name = plan.query.function.name();
                (NAME.to_owned(), Some(Value::String(name.to_owned())))
            }
        });
    }
    labels
}

/// Converts candidates to exemplars. A `NaN` value, which means that spans are only counted, is
/// replaced with the step's sample. Omits candidates whose step has no sample.
fn resolve_exemplars<'a>(
    plan: &MetricsPlan,
    examples: impl Iterator<Item = (&'a ExemplarCandidate, f64)>,
    samples: &[f64],
) -> Vec<Exemplar> {
    let clock = plan.interval.step_mapper();
    examples
        .filter_map(|(example, value)| {
            let sample = *samples.get(clock.step_index(example.time) as usize)?;
            (!sample.is_nan()).then(|| Exemplar {
                labels: example.labels.clone(),
                value: if value.is_nan() { sample } else { value },
                time: example.time,
            })
        })
        .collect()
}

/// Calls `visit` for each step that has counts, with its buckets as (bucket, count) pairs.
fn for_each_step(
    layout: BucketLayout,
    cells: &GroupStepValues,
    mut visit: impl FnMut(u32, &[(u32, f64)]),
) {
    let bucket_bits = layout.width().ilog2();
    let (counts, _) = confidence::split_counts_and_variances(cells);
    let mut buckets = Vec::new();
    for cells in counts.chunk_by(|a, b| a.0 >> bucket_bits == b.0 >> bucket_bits) {
        let step = cells[0].0 >> bucket_bits;
        let first = step << bucket_bits;
        buckets.clear();
        buckets.extend(cells.iter().map(|(at, count)| (at - first, *count)));
        visit(step, &buckets);
    }
}

/// Builds one series for each group and quantile.
fn quantile_series(
    plan: &MetricsPlan,
    groups: Vec<GroupWithExemplars<'_>>,
    (quantiles, bound): (&[f64], Option<ConfidenceBoundEstimator>),
    unit: f64,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    let layout = plan.bucket_layout();
    let levels = overall_quantiles(layout, &groups, quantiles, unit);
    // Only Tempo reports 0 for a step without values.
    let empty = match (layout, bound) {
        (BucketLayout::Tempo, None) => 0.0,
        _ => f64::NAN,
    };

    let mut series = Vec::new();
    for (group, examples) in groups {
        for (at, fraction) in quantiles.iter().enumerate() {
            let mut samples = vec![empty; plan.interval.steps()];
            for_each_step(layout, &group.cells, |step, buckets| {
                let first = step * layout.width();
                let value = match bound {
                    None => layout.quantile(*fraction, buckets),
                    Some(it) => it.quantile_bound(layout, *fraction, buckets, &group.cells, first),
                };
                samples[step as usize] = value / unit;
            });
            let mut labels = group_labels(plan, &group.key, false);
            labels.push(("p".to_owned(), Some(Value::Float(*fraction))));
            // Attach each exemplar to the quantile whose overall value is nearest to its own.
            let near = examples
                .iter()
                .filter(|e| index_of_nearest(&levels, e.value) == at);
            let one = Series {
                labels,
                exemplars: resolve_exemplars(plan, near.map(|e| (*e, e.value)), &samples),
                samples,
            };
            series.push(one.reserve_memory(guard)?);
        }
    }
    Ok(series)
}

/// Returns the quantiles over all groups and steps, to which exemplars are assigned. Returns none
/// if there is nothing to choose.
fn overall_quantiles(
    layout: BucketLayout,
    groups: &[GroupWithExemplars<'_>],
    quantiles: &[f64],
    unit: f64,
) -> Vec<f64> {
    if quantiles.len() < 2 || groups.iter().all(|(_, examples)| examples.is_empty()) {
        return Vec::new();
    }

    let mut counts = vec![0.0; layout.width() as usize];
    for (group, _) in groups {
        for_each_step(layout, &group.cells, |_, buckets| {
            for (bucket, count) in buckets {
                counts[*bucket as usize] += count;
            }
        });
    }
    let buckets = Vec::from_iter((0..).zip(counts).filter(|(_, count)| *count != 0.0));
    let quantile = |fraction: &f64| layout.quantile(*fraction, &buckets) / unit;
    quantiles.iter().map(quantile).collect()
}

fn index_of_nearest(levels: &[f64], value: f64) -> usize {
    let distance = |at: &usize| (levels[*at] - value).abs();
    (0..levels.len())
        .min_by(|a, b| distance(a).total_cmp(&distance(b)))
        .unwrap_or_default()
}

/// Builds one series for each group and non-empty bucket.
fn histogram_series(
    plan: &MetricsPlan,
    groups: Vec<GroupWithExemplars<'_>>,
    bound: Option<ConfidenceBoundEstimator>,
    unit: f64,
    guard: &ResourceGuard<'_>,
) -> Result<Vec<Series>, EvalAborted> {
    let layout = plan.bucket_layout();
    let mut series = Vec::new();
    for (group, examples) in groups {
        let mut buckets = std::collections::BTreeMap::<u32, Vec<(u32, f64)>>::new();
        let bounded = bound.map(|bound| bound.bounds_for_counts(&group.cells));
        let cells = bounded.as_ref().unwrap_or(&group.cells);
        for_each_step(layout, cells, |step, counts| {
            for (bucket, count) in counts {
                buckets.entry(*bucket).or_default().push((step, *count));
            }
        });
        for (bucket, counts) in buckets {
            let upper = layout.upper_bound(bucket) / unit;
            let lower = layout.lower_bound(bucket) / unit;
            let within = |value: f64| value <= upper && value > lower;
            let mut labels = group_labels(plan, &group.key, false);
            labels.push((BUCKET.to_owned(), Some(Value::Float(upper))));
            let none = bound.map_or(0.0, ConfidenceBoundEstimator::empty_step_bound);
            let samples = to_dense_samples(plan.interval.steps(), none, &counts, |n| {
                n * plan.scale_factor()
            });
            let examples = examples.iter().filter(|example| within(example.value));
            // A bucket's samples are counts, so its exemplars take the count as their value.
            let examples = examples.map(|example| (*example, f64::NAN));
            let one = Series {
                labels,
                exemplars: resolve_exemplars(plan, examples, &samples),
                samples,
            };
            series.push(one.reserve_memory(guard)?);
        }
    }
    Ok(series)
}
