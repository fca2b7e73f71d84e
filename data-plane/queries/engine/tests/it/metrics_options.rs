//! Tests limits, exemplars, sampling, extrapolation and column projection in metrics queries.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use takt_engine::metrics::{
    GroupStepValues, MetricsGroup, MetricsOptions, MetricsPlan, MetricsPlanError, PartialMetrics,
};
use takt_engine::{
    EvalAborted, EvalContext, Series, SteppedTimeRange, compute_partial_metrics, evaluate,
};
use takt_model::TimeRange;
use takt_trace::{AttrTable, Column, Projection, SpanColumns, Value};
use takt_traceql::{Query, QueryBody, parse};

static SHOP: LazyLock<SpanColumns> =
    LazyLock::new(|| crate::common::columns(&crate::corpus::requests()));

const SECOND: u64 = 1_000_000_000;

const RANGE: SteppedTimeRange = SteppedTimeRange {
    start: 1_789_999_920 * SECOND,
    end: 1_790_000_700 * SECOND,
    step: 60 * SECOND,
};

const OPTIONS: MetricsOptions = MetricsOptions {
    exemplars: 100,
    max_groups: 10_000,
    extrapolate: false,
    sample: None,
    bound: None,
    precise: None,
    by_end_time: false,
};

fn query(text: &str) -> Query {
    parse(text).unwrap()
}

fn plan(query: &Query, options: MetricsOptions) -> MetricsPlan {
    let QueryBody::Metrics(expr) = &query.body else {
        unreachable!("a metrics query");
    };
    let mut plans = Vec::new();
    expr.for_each_query(&mut |query| plans.push(MetricsPlan::new(query, RANGE, options).unwrap()));
    plans.pop().unwrap()
}

fn partial(columns: &SpanColumns, plan: &MetricsPlan) -> PartialMetrics {
    compute_partial_metrics(columns, plan, &EvalContext::new(TimeRange::ALL, &|| true)).unwrap()
}

fn series(query: &Query, plan: MetricsPlan, partial: PartialMetrics) -> Vec<Series> {
    let QueryBody::Metrics(expr) = &query.body else {
        unreachable!("a metrics query");
    };
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    evaluate(expr, &[plan], &[partial], &scope).unwrap()
}

fn ask(columns: &SpanColumns, text: &str, options: MetricsOptions) -> Vec<Series> {
    let query = query(text);
    let options = options.with_hints(&query.hints);
    let plan = plan(&query, options);
    let partial = partial(columns, &plan);
    series(&query, plan, partial)
}

fn total(series: &[Series]) -> f64 {
    let samples = series.iter().flat_map(|series| &series.samples);
    samples.filter(|sample| !sample.is_nan()).sum()
}

#[test]
fn of_too_many_groups_those_with_the_smallest_keys_are_kept_whole() {
    let all = ask(
        &SHOP,
        "{ } | count_over_time() by (resource.service.name, name)",
        OPTIONS,
    );
    let few = MetricsOptions {
        max_groups: 5,
        ..OPTIONS
    };
    let query = query("{ } | count_over_time() by (resource.service.name, name)");
    let plan = plan(&query, few);
    let partial = partial(&SHOP, &plan);
    assert!(partial.groups_truncated && partial.groups.len() == 5);
    let mut kept = series(&query, plan, partial);
    let mut all: Vec<Series> = all.into_iter().take(5).collect();
    // Ignore exemplars, because they are selected before the retained groups are known.
    for series in kept.iter_mut().chain(&mut all) {
        series.exemplars.clear();
    }
    assert_eq!(kept, all);
}

#[test]
fn memory_is_asked_for_before_it_is_taken_and_never_too_little() {
    let query = query("{ } | histogram_over_time(duration) by (span.app.user_id, name)");
    let plan = plan(&query, OPTIONS);
    let asked = Cell::new(0);
    let may_hold = |bytes: usize| {
        asked.set(asked.get().max(bytes));
        bytes < 1 << 20
    };
    let scope = EvalContext {
        try_reserve: &may_hold,
        ..EvalContext::new(TimeRange::ALL, &|| true)
    };
    assert_eq!(
        compute_partial_metrics(&SHOP, &plan, &scope),
        Err(EvalAborted::OverBudget)
    );
    assert!(asked.get() >= 1 << 20);
    let partial = partial(&SHOP, &plan);
    let cells: usize = partial
        .groups
        .iter()
        .map(|group| match &group.cells {
            GroupStepValues::Counts(cells) => cells.len(),
            other => unreachable!("histograms are counts, not {other:?}"),
        })
        .sum();
    assert!(partial.memory() >= cells * 16);
}

#[test]
fn accumulating_stops_when_it_is_told_to() {
    let plan = plan(&query("{ } | rate()"), OPTIONS);
    let scope = EvalContext::new(TimeRange::ALL, &|| false);
    assert_eq!(
        compute_partial_metrics(&SHOP, &plan, &scope),
        Err(EvalAborted::Cancelled)
    );
}

#[test]
fn traces_that_are_evaluated_elsewhere_do_not_count() {
    let query = query("{ } | count_over_time()");
    let plan = plan(&query, OPTIONS);
    let mut skip = takt_engine::Bitmap::zeros(SHOP.traces.len());
    skip.insert(7);
    skip.insert(8);
    let scope = EvalContext {
        skip: Some(&skip),
        ..EvalContext::new(TimeRange::ALL, &|| true)
    };
    let rest = series(
        &query,
        plan.clone(),
        compute_partial_metrics(&SHOP, &plan, &scope).unwrap(),
    );
    let skipped = SHOP.traces.spans[7] + SHOP.traces.spans[8];
    let all = f64::from(u32::try_from(SHOP.len()).unwrap());
    assert_eq!(total(&rest).to_bits(), (all - f64::from(skipped)).to_bits());
}

#[test]
fn examples_are_spread_one_of_each_trace_and_carry_what_the_query_touched() {
    let text = "{ kind = server } | max_over_time(duration) by (resource.service.name)";
    let series = ask(&SHOP, text, OPTIONS);
    let examples: Vec<_> = series.iter().flat_map(|series| &series.exemplars).collect();
    assert!((60..=100).contains(&examples.len()), "{}", examples.len());
    let label = |example: &takt_engine::Exemplar, name: &str| {
        let label = example.labels.iter().find(|(key, _)| key == name);
        label.map(|(_, value)| value.clone())
    };
    let traces: BTreeSet<String> = examples
        .iter()
        .map(|example| format!("{:?}", label(example, "trace:id").unwrap()))
        .collect();
    assert_eq!(traces.len(), examples.len(), "one of each trace");
    let steps: BTreeSet<u64> = examples
        .iter()
        .map(|example| (example.time - RANGE.start) / RANGE.step)
        .collect();
    assert_eq!(steps.len(), 11, "every minute that has spans");
    for series in &series {
        for example in &series.exemplars {
            assert_eq!(
                label(example, "kind"),
                Some(Value::String("server".to_owned()))
            );
            assert_eq!(label(example, "resource.service.name"), series.labels[0].1);
            let step = usize::try_from((example.time - 1 - RANGE.start) / RANGE.step).unwrap();
            assert!(
                example.value <= series.samples[step],
                "not above the greatest"
            );
        }
    }
    let rates = ask(
        &SHOP,
        "{ } | rate() by (name) with (exemplars = 10)",
        OPTIONS,
    );
    let examples: usize = rates.iter().map(|series| series.exemplars.len()).sum();
    assert!((5..=10).contains(&examples));
    for series in &rates {
        for example in &series.exemplars {
            let step = usize::try_from((example.time - 1 - RANGE.start) / RANGE.step).unwrap();
            assert_eq!(example.value.to_bits(), series.samples[step].to_bits());
        }
    }
    let none = ask(&SHOP, "{ } | rate() with (exemplars = false)", OPTIONS);
    assert!(none[0].exemplars.is_empty());
}

#[test]
fn a_sample_is_scaled_and_says_how_wrong_it_may_be() {
    let text = "{ kind = server } | count_over_time()";
    let exact = total(&ask(&SHOP, text, OPTIONS));
    let query = query(&format!("{text} with (sample = 0.25)"));
    let plan = plan(&query, OPTIONS.with_hints(&query.hints));
    let partial = partial(&SHOP, &plan);
    let sampling = partial.sampling;
    assert_eq!(sampling.sampled + sampling.skipped, SHOP.len() as u64);
    let error = sampling.relative_error().unwrap();
    assert!((0.01..0.2).contains(&error), "{error}");
    let found = total(&series(&query, plan, partial));
    assert!((found - exact).abs() > 0.0, "it is a sample");
    assert!(
        (found - exact).abs() <= found * error * 1.5,
        "{found}, not {exact}"
    );
    let whole = self::partial(&SHOP, &self::plan(&self::query(text), OPTIONS));
    assert_eq!(whole.sampling.relative_error(), None);
}

#[test]
fn extremes_do_not_change_with_sampling_or_weights() {
    let plain = ask(&SHOP, "{ } | max_over_time(duration)", OPTIONS);
    let weighed = ask(
        &SHOP,
        "{ } | max_over_time(duration) with (extrapolate = true)",
        OPTIONS,
    );
    // Compare as text, because NaN is not equal to itself.
    assert_eq!(format!("{plain:?}"), format!("{weighed:?}"));
    let sampled = ask(
        &SHOP,
        "{ } | max_over_time(duration) with (sample = 0.5)",
        OPTIONS,
    );
    let pairs = plain[0].samples.iter().zip(&sampled[0].samples);
    assert!(
        pairs
            .clone()
            .all(|(all, some)| some.is_nan() || some <= all)
    );
}

/// Returns the corpus with a sample rate of 25% in each trace state, so each span has weight 4.
fn thinned() -> SpanColumns {
    let requests = crate::corpus::requests();
    let requests: Vec<Vec<u8>> = requests
        .iter()
        .map(|bytes| {
            let mut request = ExportTraceServiceRequest::decode(bytes.as_slice()).unwrap();
            for resource in &mut request.resource_spans {
                for span in resource
                    .scope_spans
                    .iter_mut()
                    .flat_map(|scope| &mut scope.spans)
                {
                    span.trace_state = "ot=th:c".to_owned();
                }
            }
            request.encode_to_vec()
        })
        .collect();
    crate::common::columns(&requests)
}

#[test]
fn extrapolated_spans_count_for_those_that_were_dropped() {
    let thinned = thinned();
    for (text, factor) in [
        ("{ } | rate() by (kind)", 4.0),
        ("{ } | sum_over_time(duration)", 4.0),
        ("{ } | histogram_over_time(duration)", 4.0),
        ("{ } | avg_over_time(duration)", 1.0),
        ("{ } | quantile_over_time(duration, .5)", 1.0),
        ("{ } | min_over_time(duration)", 1.0),
    ] {
        let plain = total(&ask(&thinned, text, OPTIONS));
        let weighed = format!("{text} with (extrapolate = true)");
        let weighed = total(&ask(&thinned, &weighed, OPTIONS));
        // A quantile's rank is rounded up, and weighted counts make that rounding error smaller.
        let close = (weighed - plain * factor).abs() <= plain * factor * 2e-3;
        assert!(close, "{text}: {weighed}, not {}", plain * factor);
    }
}

/// Returns the partial result of a count grouped by an attribute with `values` distinct values.
fn crowded(plan: &MetricsPlan, values: i64) -> PartialMetrics {
    let group = |value| MetricsGroup {
        key: vec![Some(Value::Int(value))],
        cells: GroupStepValues::Counts(vec![(0, 1.0)]),
    };
    PartialMetrics {
        groups: (0..values).map(group).collect(),
        ..plan.empty_partial()
    }
}

#[test]
fn a_hundred_thousand_series_meet_as_many_and_are_ranked() {
    let query = query(
        "({ } | count_over_time() by (span.x)) + ({ } | count_over_time() by (span.x)) | topk(3)",
    );
    let QueryBody::Metrics(expr) = &query.body else {
        unreachable!("a metrics query");
    };
    let plan = plan(&query, OPTIONS);
    let partial = crowded(&plan, 100_000);
    let (plans, partials) = ([plan.clone(), plan], [partial.clone(), partial]);
    let found = evaluate(
        expr,
        &plans,
        &partials,
        &EvalContext::new(TimeRange::ALL, &|| true),
    )
    .unwrap();
    let first = found.iter().map(|series| series.samples[0]);
    assert_eq!(first.collect::<Vec<_>>(), [2.0; 3]);

    let asked = Cell::new(0);
    let some = || asked.replace(asked.get() + 1) < 250_000;
    let stopped = evaluate(
        expr,
        &plans,
        &partials,
        &EvalContext::new(TimeRange::ALL, &some),
    );
    assert_eq!(
        stopped,
        Err(EvalAborted::Cancelled),
        "also while series meet"
    );
}

#[test]
fn series_are_made_within_the_budget() {
    for text in [
        "{ } | histogram_over_time(duration) by (name)",
        "{ } | quantile_over_time(duration, .1, .5, .9) by (name)",
        "{ } | compare({ status = error })",
        "({ } | rate() by (name)) / ({ } | max_over_time(duration) by (name))",
    ] {
        let query = query(text);
        let QueryBody::Metrics(expr) = &query.body else {
            unreachable!("a metrics query");
        };
        let (mut plans, mut partials) = (Vec::new(), Vec::new());
        expr.for_each_query(&mut |query| {
            let plan = MetricsPlan::new(query, RANGE, OPTIONS).unwrap();
            partials.push(partial(&SHOP, &plan));
            plans.push(plan);
        });
        let most = Cell::new(0);
        let made = |limit: usize| {
            let may_hold = |bytes: usize| {
                most.set(most.get().max(bytes));
                bytes <= limit
            };
            let scope = EvalContext {
                try_reserve: &may_hold,
                ..EvalContext::new(TimeRange::ALL, &|| true)
            };
            evaluate(expr, &plans, &partials, &scope)
        };
        let bytes: usize = made(usize::MAX).unwrap().iter().map(Series::memory).sum();
        assert!(most.get() >= bytes, "{text}: {} of {bytes}", most.get());
        assert_eq!(made(bytes / 2), Err(EvalAborted::OverBudget), "{text}");
    }
}

#[test]
fn a_plan_reads_no_more_than_the_columns_it_names() {
    for text in [
        "{ } | rate()",
        "{ } | rate() by (.app.currency, resource.service.name, kind)",
        "{ status = error } | avg_over_time(span.app.amount) by (rootName)",
        "{ span.http.response.status_code >= 500 } | quantile_over_time(duration, .5)",
        "{ nestedSetParent < 0 } | rate() by (event:name)",
        "{ } | max_over_time(traceDuration) by (instrumentation:name)",
    ] {
        for exemplars in [0, 100] {
            let options = MetricsOptions {
                exemplars,
                ..OPTIONS
            };
            let plan = plan(&query(text), options);
            let narrow = restrict(&SHOP, &plan.columns());
            let (all, some) = (partial(&SHOP, &plan), partial(&narrow, &plan));
            assert_eq!(format!("{all:?}"), format!("{some:?}"), "{text}");
        }
    }
}

/// Returns only the columns that a block reader would load for the projection.
fn restrict(columns: &SpanColumns, asked: &Projection) -> SpanColumns {
    let mut left = columns.clone();
    let keep = |column: Column| asked.has(&column);
    macro_rules! drop_unless {
        ($($column:ident => $($field:ident).+),+ $(,)?) => {
            $(if !keep(Column::$column) { left.$($field).+ = Default::default(); })+
        };
    }
    drop_unless! {
        SpanId => span_id, Parent => parent, Start => start,
        Duration => duration, Name => name, Kind => kind, Status => status,
        StatusMessage => status_message, Resource => resource, Scope => scope,
        Events => events.span, Events => events.time, Events => events.name,
        Links => links.span, Links => links.trace_id, Links => links.span_id,
        Rest => trace_state,
    }
    if !keep(Column::ParentId) {
        let stand_in = |id: &takt_model::SpanId| takt_model::SpanId([u8::from(!id.is_zero()); 8]);
        let ids = columns.parent_id.iter().filter(|_| keep(Column::IsRoot));
        left.parent_id = ids.map(stand_in).collect();
    }
    left.attrs = table(&left.attrs, |key| keep(Column::Attr(key)));
    left.events.attrs = table(&left.events.attrs, |key| keep(Column::EventAttr(key)));
    left.links.attrs = table(&left.links.attrs, |key| keep(Column::LinkAttr(key)));
    left
}

fn table(table: &AttrTable, keep: impl Fn(String) -> bool) -> AttrTable {
    let mut left = AttrTable::default();
    for (key, column) in table.iter().filter(|(key, _)| keep((*key).to_owned())) {
        *left.column_mut(key) = column.clone();
    }
    left
}

#[test]
fn comparing_shows_the_most_frequent_values_of_each_side() {
    let found = ask(&SHOP, "{ } | compare({ status = error }, 2)", OPTIONS);
    let of = |meta: &str, name: &str| -> Vec<(Option<Value>, f64)> {
        let wanted = Some(Value::String(meta.to_owned()));
        found
            .iter()
            .filter(|series| series.labels[0].1 == wanted && series.labels[1].0 == name)
            .map(|series| {
                (
                    series.labels[1].1.clone(),
                    total(std::slice::from_ref(series)),
                )
            })
            .collect()
    };
    let errors = total(&ask(
        &SHOP,
        "{ status = error } | count_over_time()",
        OPTIONS,
    ));
    let all = total(&ask(&SHOP, "{ } | count_over_time()", OPTIONS));
    assert_eq!(of("selection_total", "name"), [(None, errors)]);
    assert_eq!(of("baseline_total", "name"), [(None, all - errors)]);
    assert_eq!(
        of("selection", "status"),
        [(Some(Value::String("error".to_owned())), errors)]
    );
    assert_eq!(of("baseline", "status").len(), 2);
    let counts = ask(
        &SHOP,
        "{ status != error } | count_over_time() by (name)",
        OPTIONS,
    );
    let mut counts: Vec<f64> = counts
        .iter()
        .map(|s| total(std::slice::from_ref(s)))
        .collect();
    counts.sort_by(|a, b| b.total_cmp(a));
    let mut shown: Vec<f64> = of("baseline", "name").into_iter().map(|(_, n)| n).collect();
    shown.sort_by(|a, b| b.total_cmp(a));
    assert_eq!(shown, counts[..2]);
    assert_eq!(of("__too_many_values__", "name").len(), 1);
    assert!(of("__too_many_values__", "status").is_empty());
    assert!(found.iter().all(|series| series.labels[1].0 != "duration"));
}

#[test]
fn what_tempo_does_not_group_by_is_refused_in_its_words() {
    let by = |count: usize| ["span.a"; 6][..count].join(", ");
    for (text, expected) in [
        (format!("{{ }} | rate() by ({})", by(5)), None),
        (
            format!("{{ }} | quantile_over_time(duration, .5) by ({})", by(4)),
            None,
        ),
    ] {
        let QueryBody::Metrics(expr) = query(&text).body else {
            unreachable!("a metrics query");
        };
        expr.for_each_query(&mut |query| {
            assert_eq!(
                MetricsPlan::new(query, RANGE, OPTIONS).err(),
                expected,
                "{text}"
            );
        });
    }
    assert_eq!(
        MetricsPlanError::GroupBy(6).to_string(),
        "metrics group by 6 values not yet supported"
    );
}

#[test]
fn spans_that_were_asked_about_their_own_steps_contribute_the_same_to_any_interval_around_them() {
    let starts = || SHOP.start.iter().copied().map(takt_model::UnixNano);
    let (start, end) = (starts().min().unwrap(), starts().max().unwrap());
    for text in [
        "{ } | rate() by (kind)",
        "{ status = error } | avg_over_time(duration) with (exemplars=1)",
        "{ kind = server } | quantile_over_time(duration, .9) with (extrapolate=true, bound=`upper`)",
        "{ status = error } | compare({ kind = server })",
    ] {
        let query = query(text);
        let QueryBody::Metrics(expr) = &query.body else {
            unreachable!("a metrics query")
        };
        let (options, mut narrow) = (OPTIONS.with_hints(&query.hints), BTreeSet::new());
        let plan = |interval, options| {
            let mut plan = None;
            expr.for_each_query(&mut |query| {
                plan = MetricsPlan::new(query, interval, options).ok()
            });
            plan.unwrap()
        };
        for (before, after) in [(100, 7), (99, 8), (700, 0)] {
            let (start_of, end_of) = (
                RANGE.start - before * RANGE.step,
                RANGE.end + after * RANGE.step,
            );
            let interval = SteppedTimeRange {
                start: start_of,
                end: end_of - 1,
                ..RANGE
            };
            let (own, of_own) =
                takt_engine::metrics::narrow_interval(interval, options, TimeRange { start, end })
                    .unwrap();
            narrow.insert((own.start, own.end, of_own.exemplars));
            let (wide, mut found) = (plan(interval, options), partial(&SHOP, &plan(own, of_own)));
            wide.remap_to_full_interval(&mut found, own);
            assert!(
                format!("{found:?}") == format!("{:?}", partial(&SHOP, &wide)),
                "{text}"
            );
        }
        assert_eq!(narrow.len(), 1, "one answer serves all");
        let cut = SteppedTimeRange {
            start: start.0,
            ..RANGE
        };
        assert_eq!(
            takt_engine::metrics::narrow_interval(cut, options, TimeRange { start, end }),
            None
        );
    }
}

#[test]
fn many_traces_have_the_examples_that_they_have_a_few_at_a_time() {
    let stored = takt_trace::reorder::cluster_by_trace(&SHOP);
    let all: Vec<u32> = (0..).take(SHOP.traces.len()).collect();
    let few: Vec<_> = all
        .chunks(100)
        .map(|it| takt_trace::reorder::select_traces(&SHOP, it))
        .collect();
    for text in [
        "{ } | rate()",
        "{ kind = client } | histogram_over_time(duration)",
        "{ name =~ `.*/cart.*` || kind = consumer || kind = producer } | rate()",
        "{ status = error } | rate()",
    ] {
        let plan = plan(&query(text), OPTIONS);
        let mut expected = plan.empty_partial();
        few.iter().for_each(|it| expected.merge(partial(it, &plan)));
        assert!(expected.exemplars.len() > 20, "{text}");
        for columns in [&*SHOP, &stored] {
            let found = partial(columns, &plan).exemplars;
            assert!(
                format!("{found:?}") == format!("{:?}", expected.exemplars),
                "{text}"
            );
        }
    }
}

#[test]
fn kinds_and_statuses_without_a_name_are_one_series_with_those_that_have_none() {
    let (mut odd, mut plain) = (SHOP.clone(), SHOP.clone());
    for (row, number) in [0, 9, 255].into_iter().enumerate() {
        (odd.kind[row], odd.status[row]) = (number, number);
        (plain.kind[row], plain.status[row]) = (0, 0);
    }
    let text = "{ } | count_over_time() by (kind, status)";
    let options = MetricsOptions {
        exemplars: 0,
        ..OPTIONS
    };
    let [odd, plain] = [odd, plain].map(|spans| format!("{:?}", ask(&spans, text, options)));
    assert_eq!(odd, plain);
}

#[test]
fn the_buckets_of_a_cell_that_runs_tempo_are_spread_over_their_powers_of_two() {
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    let series_of = |query: &Query, plan: MetricsPlan, partial: PartialMetrics| {
        let QueryBody::Metrics(expr) = &query.body else {
            unreachable!("a metrics query");
        };
        evaluate(expr, &[plan], &[partial], &scope).unwrap()
    };
    let like_tempo = MetricsOptions {
        precise: Some(false),
        ..OPTIONS
    };
    let run_like_tempo = |query: &Query| {
        let plan = plan(query, like_tempo);
        series_of(query, plan.clone(), partial(&SHOP, &plan))
    };
    let median = query("{ } | quantile_over_time(duration, .5)");
    let histogram = run_like_tempo(&query("{ } | histogram_over_time(duration)"));

    let plan = plan(&median, OPTIONS);
    assert!(!plan.spread_tempo_buckets(&mut partial(&SHOP, &plan)));
    let (mut partial, _) = plan.partial_from_series(&mut [histogram].into_iter());
    assert!(plan.spread_tempo_buckets(&mut partial));

    let found = series_of(&median, plan, partial).remove(0).samples;
    let expected = run_like_tempo(&median).remove(0).samples;
    assert!(expected.iter().any(|it| *it > 0.0));
    for (found, expected) in found.into_iter().zip(expected).filter(|it| it.1 > 0.0) {
        assert!((found / expected - 1.0).abs() < 0.05, "{found} {expected}");
    }
}
