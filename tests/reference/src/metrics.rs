//! Evaluates metrics queries: turns the spans that match a pipeline into time series.

use std::collections::BTreeMap;

use takt_traceql::{
    Field, FieldKind, Intrinsic, MetricsExpr, MetricsFunction, MetricsQuery, Scope,
};

use crate::expr::{EventLinkSelection, field_values};
use crate::quantile::{self, Buckets};
use crate::search::{first_filter, matching_spans, selected_event_and_link};
use crate::series::{Labels, Operand, Series, SeriesMap, apply_binary_op, apply_second_stage};
use crate::value::Value;
use crate::{Corpus, Trace, compare};

/// The time range and step of a metrics query, in nanoseconds. The range counts from the Unix epoch.
///
/// Buckets are right-closed: `(start, start + step]` is the first, stamped with its right edge. When
/// one step is the whole interval, `start` itself belongs to it as well.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    pub start: u64,
    pub end: u64,
    pub step: u64,
}

impl Interval {
    /// Returns the end time of the bucket that contains `moment`.
    #[must_use]
    pub fn bucket_end(&self, moment: u64) -> Option<u64> {
        let instant = self.start + self.step == self.end;
        if instant && moment == self.start {
            return Some(self.end);
        }
        self.bucket_ends()
            .find(|end| end - self.step < moment && moment <= *end)
    }

    /// Returns the end times of all buckets.
    pub fn bucket_ends(&self) -> impl Iterator<Item = u64> {
        let (end, step) = (self.end, self.step);
        std::iter::successors(Some(self.start + step), move |stamp| Some(stamp + step))
            .take_while(move |stamp| *stamp <= end)
    }

    #[expect(clippy::cast_precision_loss, reason = "steps are short")]
    fn step_seconds(&self) -> f64 {
        self.step as f64 / 1e9
    }
}

/// The answer to a metrics query, without series that have no sample.
#[must_use]
pub fn metrics(corpus: &Corpus<'_>, expr: &MetricsExpr, interval: Interval) -> Vec<Series> {
    metrics_with_buckets(corpus, expr, interval, Buckets::Takt)
}

/// Like [`metrics`], with a choice of buckets for quantiles and histograms.
#[must_use]
pub fn metrics_with_buckets(
    corpus: &Corpus<'_>,
    expr: &MetricsExpr,
    interval: Interval,
    buckets: Buckets,
) -> Vec<Series> {
    match eval_operand(corpus, expr, interval, buckets) {
        Operand::Number(_) => Vec::new(),
        Operand::Series(all) => all.into_values().filter(is_in_result).collect(),
    }
}

/// Excludes series without samples, except the one with which `compare()` reports too many values.
fn is_in_result(series: &Series) -> bool {
    !series.samples.is_empty() || series.labels.iter().any(|(name, _)| name == compare::ERROR)
}

fn eval_operand(
    corpus: &Corpus<'_>,
    expr: &MetricsExpr,
    interval: Interval,
    buckets: Buckets,
) -> Operand {
    match expr {
        MetricsExpr::Query(query) => {
            Operand::Series(eval_first_stage(corpus, query, interval, buckets))
        }
        MetricsExpr::Number(number) => Operand::Number(*number),
        MetricsExpr::Binary { op, left, right } => apply_binary_op(
            *op,
            eval_operand(corpus, left, interval, buckets),
            eval_operand(corpus, right, interval, buckets),
        ),
        MetricsExpr::Then { of, stage } => match eval_operand(corpus, of, interval, buckets) {
            Operand::Series(all) => Operand::Series(apply_second_stage(*stage, all)),
            number @ Operand::Number(_) => number,
        },
    }
}

/// A matching span and the end time of its bucket.
pub(crate) struct BucketedSpan<'a, 'c> {
    pub(crate) trace: &'c Trace<'a>,
    pub(crate) at: usize,
    pub(crate) stamp: u64,
    only: EventLinkSelection,
}

impl BucketedSpan<'_, '_> {
    pub(crate) fn first_value(&self, of: &Field) -> Option<Value> {
        field_values(self.trace, self.at, of, self.only)
            .into_iter()
            .next()
    }

    /// Returns the value to group by. An unscoped attribute is looked up only in the span and then the resource.
    fn group_value(&self, by: &Field) -> Option<Value> {
        let FieldKind::Attribute(Scope::Any, key) = &by.kind else {
            return self.first_value(by);
        };
        let of = |scope| Field {
            parent: by.parent,
            kind: FieldKind::Attribute(scope, key.clone()),
        };
        [Scope::Span, Scope::Resource]
            .into_iter()
            .find_map(|scope| self.first_value(&of(scope)))
    }

    fn first_number(&self, of: &Field) -> Option<Value> {
        let mut values = field_values(self.trace, self.at, of, self.only).into_iter();
        values.find(Value::is_number)
    }

    /// Returns the field's first numeric value, with durations converted to seconds.
    fn numeric_value(&self, of: &Field) -> Option<f64> {
        match self.first_number(of)? {
            value @ Value::Duration(_) => Some(value.as_float()? / 1e9),
            value => value.as_float(),
        }
    }

    /// Returns the upper bound of the field's bucket in a histogram, with durations in seconds.
    fn histogram_bucket(&self, of: &Field, buckets: Buckets) -> Option<f64> {
        let value = self.first_number(of)?;
        let bound = match (&value, buckets) {
            (Value::Int(number) | Value::Duration(number), Buckets::Tempo) => {
                quantile::tempo_bucket(*number)?
            }
            (_, Buckets::Tempo) => return None,
            (Value::Duration(nanos), _) if is_span_duration(of) => {
                quantile::tempo_bucket(*nanos).unwrap_or(1.0)
            }
            _ => quantile::next_power(value.as_float()?)?,
        };
        Some(bound / unit(&value))
    }

    /// Returns the value as which a quantile reports the field, with durations in seconds.
    fn rounded_value(&self, of: &Field) -> Option<f64> {
        let value = self.first_number(of)?;
        let number = value.as_float().filter(|it| !it.is_nan())?;
        let rounded = match is_span_duration(of) {
            true => quantile::round_duration(number),
            false => quantile::round_number(number),
        };
        Some(rounded / unit(&value))
    }
}

fn is_span_duration(field: &Field) -> bool {
    *field == Field::intrinsic(Intrinsic::Duration)
}

fn unit(value: &Value) -> f64 {
    match value {
        Value::Duration(_) => 1e9,
        _ => 1.0,
    }
}

fn eval_first_stage(
    corpus: &Corpus<'_>,
    query: &MetricsQuery,
    interval: Interval,
    buckets: Buckets,
) -> SeriesMap {
    let mut counted = Vec::new();
    for trace in &corpus.traces {
        for at in matching_spans(trace, &query.pipeline) {
            let start = trace.spans[at].span.start_time_unix_nano;
            if let Some(stamp) = interval.bucket_end(start) {
                let only = selected_event_and_link(trace, at, first_filter(&query.pipeline));
                counted.push(BucketedSpan {
                    trace,
                    at,
                    stamp,
                    only,
                });
            }
        }
    }
    if let MetricsFunction::Compare(compare) = &query.function {
        return compare::compare(&counted, compare, interval);
    }
    let mut groups: BTreeMap<String, (Vec<Option<Value>>, Vec<&BucketedSpan<'_, '_>>)> =
        BTreeMap::new();
    for span in &counted {
        let values: Vec<_> = query
            .by
            .iter()
            .map(|field| span.group_value(field))
            .collect();
        let keys = values.iter().map(|v| v.as_ref().map(Value::key));
        let key = format!("{:?}", keys.collect::<Vec<_>>());
        groups
            .entry(key)
            .or_insert_with(|| (values, Vec::new()))
            .1
            .push(span);
    }
    if query.by.is_empty() {
        // Without `by`, there is always one group, even if no span matches.
        groups.entry("[]".to_owned()).or_default();
    }
    let mut all = SeriesMap::new();
    for (values, spans) in groups.into_values() {
        let labels = query.by.iter().zip(&values).filter_map(|(field, value)| {
            let value = value.as_ref()?;
            Some((field.to_string(), Some(value.to_display_value())))
        });
        for series in group_series(query, labels.collect(), &spans, interval, buckets) {
            all.insert(series.key(), series);
        }
    }
    all
}

/// Returns the series of one group. A group without labels gets the first `by` field as a label with no value or, if
/// the query has no `by`, the function's name.
fn group_series(
    query: &MetricsQuery,
    labels: Labels,
    spans: &[&BucketedSpan<'_, '_>],
    interval: Interval,
    buckets: Buckets,
) -> Vec<Series> {
    let named = |name: &str| match query.by.first() {
        _ if !labels.is_empty() => labels.clone(),
        Some(field) => vec![(field.to_string(), None)],
        None => vec![("__name__".to_owned(), Some(Value::Text(name.to_owned())))],
    };
    let one = |name: &str, samples| {
        vec![Series {
            labels: named(name),
            samples,
        }]
    };
    let measured = |of: &Field, number: fn(&[f64]) -> f64| {
        let numbers = values_per_bucket(spans, |span| span.numeric_value(of));
        let samples = numbers
            .into_iter()
            .map(|(stamp, all)| (stamp, number(&all)));
        // Infinities may cancel.
        samples.filter(|(_, sample)| !sample.is_nan()).collect()
    };
    match &query.function {
        MetricsFunction::Rate => {
            let counts = count_per_bucket(spans, interval).into_iter();
            one(
                "rate",
                counts
                    .map(|(stamp, n)| (stamp, n / interval.step_seconds()))
                    .collect(),
            )
        }
        MetricsFunction::CountOverTime => one("count_over_time", count_per_bucket(spans, interval)),
        MetricsFunction::MinOverTime(of) => one(
            "min_over_time",
            measured(of, |all| all.iter().copied().fold(f64::INFINITY, f64::min)),
        ),
        MetricsFunction::MaxOverTime(of) => one(
            "max_over_time",
            measured(of, |all| {
                all.iter().copied().fold(f64::NEG_INFINITY, f64::max)
            }),
        ),
        MetricsFunction::SumOverTime(of) => {
            one("sum_over_time", measured(of, |all| all.iter().sum()))
        }
        MetricsFunction::AvgOverTime(of) => one("avg_over_time", measured(of, mean)),
        MetricsFunction::QuantileOverTime(of, quantiles) => {
            quantile_series(of, quantiles, &labels, spans, interval, buckets)
        }
        MetricsFunction::HistogramOverTime(of) => {
            let mut by_bucket: BTreeMap<u64, Vec<&BucketedSpan<'_, '_>>> = BTreeMap::new();
            for span in spans {
                if let Some(bucket) = span.histogram_bucket(of, buckets) {
                    by_bucket.entry(bucket.to_bits()).or_default().push(span);
                }
            }
            let of_one = |(bucket, spans): (u64, Vec<_>)| Series {
                labels: with_label(&labels, "__bucket", f64::from_bits(bucket)),
                samples: count_per_bucket(&spans, interval),
            };
            by_bucket.into_iter().map(of_one).collect()
        }
        MetricsFunction::Compare(_) => unreachable!("has no groups"),
    }
}

fn quantile_series(
    of: &Field,
    quantiles: &[f64],
    labels: &Labels,
    spans: &[&BucketedSpan<'_, '_>],
    interval: Interval,
    buckets: Buckets,
) -> Vec<Series> {
    let values = values_per_bucket(spans, |span| match buckets {
        Buckets::Takt => span.rounded_value(of),
        Buckets::Tempo => span.histogram_bucket(of, buckets),
    });
    if values.is_empty() {
        return Vec::new();
    }
    let sample = |q: f64, stamp: u64| match (values.get(&stamp), buckets) {
        (Some(all), Buckets::Takt) => Some((stamp, quantile::nearest_rank(q, all))),
        (Some(all), Buckets::Tempo) => Some((stamp, quantile::tempo_estimate(q, all))),
        (None, Buckets::Takt) => None,
        (None, Buckets::Tempo) => Some((stamp, 0.0)),
    };
    let of_one = |q: &f64| Series {
        labels: with_label(labels, "p", *q),
        samples: interval
            .bucket_ends()
            .filter_map(|stamp| sample(*q, stamp))
            .collect(),
    };
    quantiles.iter().map(of_one).collect()
}

fn with_label(labels: &Labels, name: &str, value: f64) -> Labels {
    let mut labels = labels.clone();
    labels.push((name.to_owned(), Some(Value::Float(value))));
    labels
}

/// How many spans each bucket has, zeros included.
fn count_per_bucket(spans: &[&BucketedSpan<'_, '_>], interval: Interval) -> BTreeMap<u64, f64> {
    let mut counts: BTreeMap<u64, f64> = interval.bucket_ends().map(|stamp| (stamp, 0.0)).collect();
    for span in spans {
        *counts.entry(span.stamp).or_default() += 1.0;
    }
    counts
}

fn values_per_bucket(
    spans: &[&BucketedSpan<'_, '_>],
    number: impl Fn(&BucketedSpan<'_, '_>) -> Option<f64>,
) -> BTreeMap<u64, Vec<f64>> {
    let mut by_stamp: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
    for span in spans {
        if let Some(number) = number(span) {
            by_stamp.entry(span.stamp).or_default().push(number);
        }
    }
    by_stamp
}

#[expect(clippy::cast_precision_loss, reason = "few enough to count exactly")]
fn mean(numbers: &[f64]) -> f64 {
    numbers.iter().sum::<f64>() / numbers.len() as f64
}
