//! Checks that random metrics queries on random traces match the reference evaluator, and that
//! splitting the traces does not change the result.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use std::collections::BTreeMap;

use prost::Message;
use takt_engine::metrics::{
    MetricsOptions, MetricsPlan, MetricsPlanError, PartialMetrics, ValueCount,
};
use takt_engine::{EvalContext, Series, SteppedTimeRange, compute_partial_metrics, evaluate};
use takt_model::TimeRange;
use takt_reference::random::{QueryGenerator, Rng, TIME, TraceSize, random_requests};
use takt_reference::{Corpus, metrics};
use takt_trace::reorder::{cluster_by_trace, select_traces};
use takt_trace::{SpanColumns, Value};
use takt_traceql::{MetricsExpr, MetricsQuery, QueryBody, parse};

const OPTIONS: MetricsOptions = MetricsOptions {
    exemplars: 7,
    max_groups: 10_000,
    extrapolate: false,
    sample: None,
    bound: None,
    precise: None,
    by_end_time: false,
};

/// Traces and a query that the engine can run.
struct Case {
    text: String,
    expr: MetricsExpr,
    requests: Vec<opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest>,
    columns: SpanColumns,
    interval: SteppedTimeRange,
    rng: Rng,
}

/// Calls `check` with up to 12 random cases per seed.
fn each_case(seeds: std::ops::Range<u64>, mut check: impl FnMut(&mut Case)) {
    let mut cases = 0;
    for seed in seeds.clone() {
        let mut rng = Rng::new(seed);
        let size = if seed % 40 == 0 {
            TraceSize::Medium
        } else {
            TraceSize::Small
        };
        let requests = random_requests(&mut rng, size);
        let bytes: Vec<Vec<u8>> = requests.iter().map(Message::encode_to_vec).collect();
        let columns = crate::common::columns(&bytes);
        let texts: Vec<String> = {
            let corpus = Corpus::new(&requests);
            let mut queries = QueryGenerator::new(&corpus, rng.clone());
            (0..12).map(|_| queries.metrics()).collect()
        };
        let mut case = Case {
            text: String::new(),
            expr: MetricsExpr::Number(0.0),
            requests,
            columns,
            interval: interval(&mut rng),
            rng,
        };
        for text in texts {
            if shape(&text) {
                continue;
            }
            let Ok(query) = parse(&text) else { continue };
            let QueryBody::Metrics(expr) = query.body else {
                continue;
            };
            (case.text, case.expr) = (text, expr);
            if plans(&case, OPTIONS).is_ok() {
                cases += 1;
                check(&mut case);
            }
        }
    }
    assert!(cases * 4 > seeds.count(), "only {cases} cases");
}

/// Whether a query depends on the trace structure. Such queries are skipped: nested set numbers
/// depend on row order, and the search tests cover parent resolution in malformed traces.
fn shape(query: &str) -> bool {
    ["nestedSet", "parent.", "childCount"]
        .iter()
        .any(|word| query.contains(word))
}

/// Returns a random interval. Some have a single step, because instant queries follow other rules.
fn interval(rng: &mut Rng) -> SteppedTimeRange {
    const SECOND: u64 = 1_000_000_000;
    let step = [SECOND / 4, SECOND, 3 * SECOND][rng.below(3)];
    let steps = [1, 2, 5, 40][rng.below(4)];
    let start = TIME - [0, SECOND, 2 * SECOND][rng.below(3)];
    SteppedTimeRange {
        start,
        end: start + steps * step,
        step,
    }
}

fn plans(case: &Case, options: MetricsOptions) -> Result<Vec<MetricsPlan>, MetricsPlanError> {
    let mut plans = Vec::new();
    case.expr.for_each_query(&mut |query| {
        plans.push(MetricsPlan::new(query, case.interval, options));
    });
    plans.into_iter().collect()
}

fn partial(columns: &SpanColumns, plan: &MetricsPlan) -> PartialMetrics {
    compute_partial_metrics(columns, plan, &EvalContext::new(TimeRange::ALL, &|| true)).unwrap()
}

fn whole(case: &Case, options: MetricsOptions) -> Vec<(MetricsPlan, PartialMetrics)> {
    let plans = plans(case, options).unwrap().into_iter();
    plans
        .map(|plan| {
            let partial = partial(&case.columns, &plan);
            (plan, partial)
        })
        .collect()
}

/// Maps the labels of each series to its samples, keyed by timestamp.
type Normal = BTreeMap<String, BTreeMap<u64, f64>>;

/// Normalises the engine's series for comparison with the reference evaluator's.
fn normal(series: &[Series], interval: SteppedTimeRange) -> Normal {
    let mut answer = BTreeMap::new();
    for series in series {
        let samples = (0..).zip(&series.samples);
        let samples = samples.filter(|(_, sample)| !sample.is_nan());
        let samples = samples.map(|(step, sample)| (interval.step_timestamp(step), *sample));
        let labels = series.labels.iter().map(|(name, value)| {
            let value = match value {
                None => "none".to_owned(),
                Some(value) => key(value),
            };
            format!("{name}={value}")
        });
        let mut labels: Vec<String> = labels.collect();
        labels.sort();
        let known = answer.insert(labels.join(", "), samples.collect());
        assert!(known.is_none(), "series twice: {labels:?}");
    }
    answer
}

/// Formats the type and value as the reference evaluator does.
fn key(value: &Value) -> String {
    match value {
        Value::String(text) => format!("text {text}"),
        Value::Int(number) => format!("int {number}"),
        Value::Float(number) => format!("float {:016x} ({number})", number.to_bits()),
        Value::Bool(flag) => format!("bool {flag}"),
        Value::Other(bytes) => format!("other {bytes:?}"),
    }
}

fn slow(case: &Case) -> Normal {
    let interval = takt_reference::Interval {
        start: case.interval.start,
        end: case.interval.end,
        step: case.interval.step,
    };
    let answer = metrics(&Corpus::new(&case.requests), &case.expr, interval);
    let with_labels = |series: takt_reference::Series| {
        let labels = series.labels.iter().map(|(name, value)| {
            let value = value
                .as_ref()
                .map_or_else(|| "none".to_owned(), |value| value.key());
            format!("{name}={value}")
        });
        let mut labels: Vec<String> = labels.collect();
        labels.sort();
        let samples = series.samples.into_iter();
        (
            labels.join(", "),
            samples.filter(|(_, sample)| !sample.is_nan()).collect(),
        )
    };
    let answer: Normal = answer.into_iter().map(with_labels).collect();
    answer
        .into_iter()
        .filter(|(labels, samples)| !samples.is_empty() || labels.contains("__meta_error"))
        .collect()
}

/// Asserts that two results are equal, apart from rounding errors in the samples.
fn assert_same(left: &Normal, right: &Normal, what: &str) {
    let keys = |answer: &Normal| answer.keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(left), keys(right), "series of {what}");
    for (labels, left) in left {
        let right = &right[labels];
        let times = |samples: &BTreeMap<u64, f64>| samples.keys().copied().collect::<Vec<_>>();
        assert_eq!(times(left), times(right), "times of {labels} of {what}");
        for (time, left) in left {
            let right = right[time];
            let close =
                *left == right || (left - right).abs() <= 1e-9 * left.abs().max(right.abs());
            assert!(close, "{left} or {right} at {time} of {labels} of {what}");
        }
    }
}

#[test]
fn series_are_those_of_the_slow_evaluator() {
    each_case(0..300, |case| {
        let (plans, partials): (Vec<_>, Vec<_>) = whole(case, OPTIONS).into_iter().unzip();
        let scope = EvalContext::new(TimeRange::ALL, &|| true);
        let found = evaluate(&case.expr, &plans, &partials, &scope).unwrap();
        let (mut found, mut expected) = (normal(&found, case.interval), slow(case));
        for answer in [&mut found, &mut expected] {
            answer.retain(|labels, _| !labels.contains("span:childCount"));
        }
        assert_same(&found, &expected, &case.text);
    });
}

/// Splits the traces into random parts. Each part is in arrival order or clustered, and may be
/// empty.
fn split(case: &mut Case) -> Vec<SpanColumns> {
    let mut parts = vec![Vec::new(); 1 + case.rng.below(4)];
    for trace in 0..u32::try_from(case.columns.traces.len()).unwrap() {
        let at = case.rng.below(parts.len());
        parts[at].push(trace);
    }
    parts
        .iter()
        .map(|traces| {
            let part = select_traces(&case.columns, traces);
            if case.rng.chance(50) {
                cluster_by_trace(&part)
            } else {
                part
            }
        })
        .collect()
}

/// Rebuilds a plan's partial result from finished series, as for a remote cell that returns only
/// series.
fn told(
    columns: &SpanColumns,
    plan: &MetricsPlan,
    query: &MetricsQuery,
    within: SteppedTimeRange,
) -> PartialMetrics {
    let options = MetricsOptions {
        precise: plan.has_fine_buckets().then_some(true),
        ..OPTIONS
    };
    let mut series = takt_engine::metrics::to_mergeable_queries(query)
        .into_iter()
        .map(|part| {
            // A remote cell receives the query as text.
            let asked = takt_traceql::Query {
                body: QueryBody::Metrics(MetricsExpr::Query(part)),
                order: None,
                hints: Vec::new(),
            };
            let QueryBody::Metrics(expr) = parse(&asked.to_string()).unwrap().body else {
                return Vec::new();
            };
            let mut plans = Vec::new();
            expr.for_each_query(&mut |query| {
                plans.push(MetricsPlan::new(query, within, options).unwrap());
            });
            let partials = [partial(columns, &plans[0])];
            let scope = EvalContext::new(TimeRange::ALL, &|| true);
            evaluate(&expr, &plans, &partials, &scope).unwrap()
        });
    plan.partial_from_series(&mut series).0
}

#[test]
fn finished_series_of_some_traces_do_as_well_as_their_spans() {
    each_case(0..300, |case| {
        let (plans, partials): (Vec<_>, Vec<_>) = whole(case, OPTIONS).into_iter().unzip();
        let parts = split(case);
        let mut queries = Vec::new();
        case.expr.for_each_query(&mut |query| queries.push(query));
        let joined = plans.iter().zip(queries).map(|(plan, query)| {
            let mut whole = partial(&parts[0], plan);
            for part in &parts[1..] {
                whole.merge(told(part, plan, query, case.interval));
            }
            whole
        });
        let joined: Vec<PartialMetrics> = joined.collect();
        let [joined, whole] = [joined, partials].map(|partials| {
            let scope = EvalContext::new(TimeRange::ALL, &|| true);
            let series = evaluate(&case.expr, &plans, &partials, &scope).unwrap();
            normal(&series, case.interval)
        });
        // With `__meta_error`, the series omit some values, so the results can differ.
        if !whole.keys().any(|labels| labels.contains("__meta_error")) {
            assert_same(&joined, &whole, &case.text);
        }
    });
}

/// Merges the partial results in a random order and grouping.
fn merged(mut partials: Vec<PartialMetrics>, rng: &mut Rng) -> PartialMetrics {
    while partials.len() > 1 {
        let one = partials.swap_remove(rng.below(partials.len()));
        let at = rng.below(partials.len());
        partials[at].append(one);
        if rng.below(4) == 0 {
            partials[at].normalize();
        }
    }
    partials[0].normalize();
    partials.pop().unwrap()
}

#[test]
fn any_split_gives_the_same_partial() {
    // Some cases exceed the limits on groups and exemplars.
    for (seeds, max_groups) in [(1000..1150, 10_000), (1150..1300, 3)] {
        let options = MetricsOptions {
            max_groups,
            ..OPTIONS
        };
        each_case(seeds, |case| {
            let parts = split(case);
            for (plan, mut whole) in whole(case, options) {
                let mut split = merged(
                    parts.iter().map(|p| partial(p, &plan)).collect(),
                    &mut case.rng,
                );
                // Sums have 106 bits of precision, and the lowest bits can depend on merge order.
                for partial in [&mut whole, &mut split] {
                    round_sums(partial);
                }
                let what = format!("{} in {} parts", case.text, parts.len());
                if has_dropped_values(&whole) || has_dropped_values(&split) {
                    // `compare()` allows no arithmetic, so its query has one plan.
                    let (_, exact) = self::whole(case, OPTIONS).remove(0);
                    assert_within_undercount(&whole, &exact, &what);
                    assert_within_undercount(&split, &exact, &what);
                    continue;
                }
                let (whole, split) = (whole.into_wire_form(), split.into_wire_form());
                // Compare as text, because NaN is not equal to itself.
                assert_eq!(format!("{whole:?}"), format!("{split:?}"), "{what}");
            }
        });
    }
}

fn has_dropped_values(partial: &PartialMetrics) -> bool {
    let mut attributes = partial.comparison.attributes().iter();
    attributes.any(|it| it.max_relative_undercount() > 0.0)
}

/// Checks that the totals of `compare()` are exact, and that no value's undercount exceeds the
/// reported maximum.
fn assert_within_undercount(limited: &PartialMetrics, exact: &PartialMetrics, what: &str) {
    assert!(!has_dropped_values(exact), "{what}");
    let weight = |counts: &[ValueCount], side: usize| -> f64 {
        let counts = counts.iter().filter(|it| it.comparison_side() == side);
        counts.map(|it| it.weight).sum()
    };

    for exact in exact.comparison.attributes() {
        let limited = limited.comparison.attribute(exact.name()).unwrap();
        assert_eq!(limited.totals(), exact.totals(), "{what}");

        let kept = BTreeMap::from_iter(limited.values());
        for (key, counts) in exact.values() {
            for (side, max) in limited.max_undercount().into_iter().enumerate() {
                let found = kept.get(&key).map_or(0.0, |counts| weight(counts, side));
                let lost = weight(counts, side) - found;
                assert!((0.0..=max).contains(&lost), "{what}: {lost} of {max}");
            }
        }
    }
}

fn round_sums(partial: &mut PartialMetrics) {
    for group in &mut partial.groups {
        if let takt_engine::metrics::GroupStepValues::Means(means) = &mut group.cells {
            for (_, mean) in means {
                mean.sum.high = mean.sum.value();
                mean.sum.low = 0.0;
            }
        }
    }
}
