//! Checks that rollups give the same series and exemplars as a scan of their spans, for every plan
//! that can use them.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use std::collections::BTreeMap;

use takt_block::rollup::{decode, encode, encode_with_detail};
use takt_engine::metrics::{MetricsOptions, MetricsPlan, PartialMetrics, accumulate_rollup};
use takt_engine::{EvalAborted, EvalContext, SteppedTimeRange, compute_partial_metrics};
use takt_model::{TimeRange, UnixNano};
use takt_policy::trace_state::span_weight;
use takt_trace::reorder::{cluster_by_trace, select_traces};
use takt_trace::rollup::{
    ActivityMeasures, Rollup, RollupDetailLevel, RollupLayout, RollupMerger, STANDARD_ATTRIBUTES,
    SpanGroupRollup, fine_bucket_index,
};
use takt_trace::span_groups::{MINUTE, SERVICE, SpanGroupKey, mix_bits};
use takt_trace::{SpanColumns, SpanKind, SpanStatusCode, SparseColumn, ValueRef};
use takt_traceql::{QueryBody, parse};

/// A time a few minutes after the start of the corpus.
const WITHIN: u64 = 29_833_336 * MINUTE;
const HOUR: u64 = 60 * MINUTE;
/// Start, end and step of an interval that contains the whole corpus.
const WHOLE: (u64, u64, u64) = (WITHIN - HOUR, WITHIN + HOUR, MINUTE);

/// Queries that can use rollups.
const QUERIES: [&str; 12] = [
    "{ } | rate()",
    "{ } | count_over_time() by (resource.service.name, name, kind, status)",
    "{ status = error } | { kind != client } | rate() by (name)",
    r#"{ resource.service.name =~ "a.*|orders" || name > "P" } | rate() by (kind)"#,
    r#"{ !(resource.service.name = "orders") } | rate() by (resource.service.name)"#,
    "{ nestedSetParent < 0 && true } | rate() by (resource.service.name)",
    "{ !(nestedSetParent = -1) } | histogram_over_time(duration) by (status)",
    r#"{ resource.deployment.environment = "production" && status = error } | rate() by (resource.service.name)"#,
    r#"{ resource.cloud.region != "us-east-1" } | histogram_over_time(duration) by (resource.service.version)"#,
    "{ resource.deployment.environment.name = nil } | rate() by (resource.deployment.environment.name, resource.cloud.region)",
    "{ kind = server } | quantile_over_time(duration, .5, .99) by (resource.service.name)",
    "{ kind = server } | quantile_over_time(duration, .5) by (name) with (precise=false)",
];
/// Intervals that can use rollups, each with a limit on groups.
const INTERVALS: [((u64, u64, u64), usize); 4] = [
    ((WITHIN - HOUR, WITHIN + HOUR, MINUTE), 10_000),
    ((WITHIN, WITHIN + 3 * HOUR + 1, 3 * MINUTE), 3),
    ((WITHIN - 2 * HOUR - MINUTE, WITHIN, 2 * MINUTE), 10_000),
    ((WITHIN - HOUR - 1, WITHIN, HOUR + 1), 10_000),
];

/// Trace states with the weights 1, 2, 1.45, about 100, and 0.
const STATES: [&str; 5] = [
    "vendor=1",
    "ot=th:8",
    "ot=th:5",
    "ot=th:fd70a4",
    "takt=at:1;back:1",
];

/// Returns the corpus with added edge cases: spans on minute and bucket boundaries, duplicate span
/// IDs, and resources without a service name.
fn spans() -> SpanColumns {
    let mut columns = crate::common::columns(&crate::corpus::requests());
    for row in (0..columns.len()).step_by(7) {
        columns.start[row] = columns.start[row] / MINUTE * MINUTE + row as u64 % 2;
        columns.duration[row] = (1 << (row % 63)) + row as u64 % 3 - 1;
        columns.span_id[row] = columns.span_id[row.saturating_sub(1)];
    }
    let named = &mut columns.resources.attrs.column_mut(SERVICE).string;
    let mut fewer = SparseColumn::default();
    named
        .iter()
        .skip(2)
        .for_each(|(row, code)| fewer.push(row, code));
    *named = fewer;
    columns
}

fn plan(text: &str, (start, end, step): (u64, u64, u64), max_groups: usize) -> MetricsPlan {
    let query = parse(text).unwrap();
    let QueryBody::Metrics(expr) = &query.body else {
        unreachable!("a metrics query");
    };
    let options = MetricsOptions {
        exemplars: 100,
        max_groups,
        extrapolate: false,
        sample: None,
        bound: None,
        precise: None,
        by_end_time: false,
    };
    let (interval, options) = (
        SteppedTimeRange { start, end, step },
        options.with_hints(&query.hints),
    );
    let mut plans = Vec::new();
    expr.for_each_query(&mut |query| {
        plans.push(MetricsPlan::new(query, interval, options).unwrap())
    });
    plans.pop().unwrap()
}

fn starts(columns: &SpanColumns) -> TimeRange {
    TimeRange {
        start: UnixNano(*columns.start.iter().min().unwrap()),
        end: UnixNano(*columns.start.iter().max().unwrap()),
    }
}

#[test]
fn plans_that_rollups_cannot_answer_do_not_use_them() {
    let (starts, whole) = (starts(&spans()), (WITHIN - HOUR, WITHIN + HOUR, MINUTE));
    for query in [
        "{ duration > 1s } | rate()",
        r#"{ .service.name = "a" } | rate()"#,
        r#"{ parent.resource.service.name = "a" } | rate()"#,
        "{ nestedSetParent = 1 } | rate()",
        "{ } | rate() by (nestedSetParent)",
        "{ } | rate() by (span.host.name)",
        "{ kind = server } && { status = error } | rate()",
        "{ } | count() > 3 | rate()",
        "{ } | max_over_time(duration)",
        "{ } | histogram_over_time(span.size)",
        "{ } | compare({ status = error })",
        "{ } | rate() with (sample=0.1)",
        "{ } | rate() with (extrapolate=true)",
    ] {
        let plan = plan(query, whole, 10);
        assert_eq!(
            plan.rollup_attributes().is_some() && plan.can_use_rollups(1, starts),
            query.contains("extrapolate"),
            "{query}"
        );
    }
    for interval in [
        (WITHIN - HOUR + 1, WITHIN + HOUR, MINUTE),
        (WITHIN - HOUR, WITHIN + 1, MINUTE),
        (WITHIN - HOUR, WITHIN + HOUR, MINUTE * 3 / 2),
        // An instant query with spans at its very start.
        (WITHIN, WITHIN + HOUR, HOUR),
    ] {
        let plan = plan("{ } | rate()", interval, 10);
        assert!(!plan.can_use_rollups(1, starts), "{interval:?}");
    }
    let bound = r#"{ } | rate() with (extrapolate=true, bound="upper")"#;
    assert!(!plan(bound, whole, 10).can_use_rollups(1, starts));
}

/// Returns a pseudo-random number below `limit` for the item `n`.
fn random(seed: u64, n: u32, limit: usize) -> usize {
    usize::try_from(mix_bits(mix_bits(seed) ^ u64::from(n)) % limit as u64).unwrap()
}

/// Returns a few thousand spans of the corpus, with random trace states and additional errors.
fn sampled(all: &SpanColumns, seed: u64) -> SpanColumns {
    let traces: Vec<u32> = (0..)
        .take(all.traces.len())
        .filter(|trace| random(seed, *trace, all.len()) < 3000)
        .collect();
    let mut spans = select_traces(all, &traces);
    spans.trace_state = SparseColumn::default();
    let codes = STATES.map(|state| spans.trace_states.intern(state.as_bytes()));
    for row in (0_u32..).take(spans.len()) {
        let at = row as usize;
        // Most spans use their trace's state. An out-of-range index means no trace state.
        let is_own = random(seed + 100, row, 10) == 0;
        let owner = if is_own { row } else { spans.trace[at] };
        if let Some(code) = codes.get(random(seed + 200, owner, STATES.len() + 1)) {
            spans.trace_state.push(row, *code);
        }
        if random(seed + 300, row, 8) == 0 {
            spans.status[at] = SpanStatusCode::ERROR.0;
        }
    }
    spans
}

fn attributes() -> Vec<String> {
    STANDARD_ATTRIBUTES.map(str::to_owned).to_vec()
}

fn count(spans: &SpanColumns, max_cells: usize) -> Option<Rollup> {
    Rollup::from_spans(spans, &attributes(), max_cells)
}

/// Splits the traces into parts and merges the rollups of the parts. Each rollup, including the
/// merged one, is encoded and decoded as if it were stored.
fn merged(spans: &SpanColumns, seed: u64) -> Rollup {
    const PARTS: usize = 4;
    let stored = |rollup: &Rollup| {
        let (counts, detail) = encode_with_detail(rollup);
        decode(&counts, detail.as_deref()).unwrap()
    };
    let mut sum = RollupMerger::new(RollupLayout {
        minutes: 1,
        attributes: attributes(),
    });
    for part in 0..PARTS {
        let traces: Vec<u32> = (0..)
            .take(spans.traces.len())
            .filter(|trace| random(seed + 400, *trace, PARTS) == part)
            .collect();
        let columns = select_traces(spans, &traces);
        let columns = if part < 2 {
            cluster_by_trace(&columns)
        } else {
            columns
        };
        sum.add(&stored(&count(&columns, usize::MAX).unwrap()));
    }
    stored(sum.sum())
}

/// Asserts that the rollup and a scan give the same result, and returns both in that order. The
/// rollup's variance may be higher, and only the best exemplar of each slot is compared.
fn compare(spans: &SpanColumns, rollup: &Rollup, plan: &MetricsPlan) -> [PartialMetrics; 2] {
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    assert!(
        plan.can_use_rollups(rollup.minutes, starts(spans)),
        "{plan:?}"
    );
    let mut scanned = compute_partial_metrics(spans, plan, &scope).unwrap();
    let mut counted = accumulate_rollup(rollup, plan, &scope).unwrap();
    for partial in [&mut scanned, &mut counted] {
        partial.exemplars.dedup_by_key(|it| it.slot);
    }
    assert!(
        counted.sampling.variance >= scanned.sampling.variance,
        "{plan:?}"
    );
    let mut adjusted = counted.clone();
    adjusted.sampling.variance = scanned.sampling.variance;
    adjusted.sampling.squares = scanned.sampling.squares;
    // The value of an exemplar can be NaN, so the results are compared as text.
    let texts = [&adjusted, &scanned].map(|it| format!("{it:?}"));
    assert!(texts[0] == texts[1], "{plan:?}");
    [counted, scanned]
}

#[test]
fn merged_rollups_give_the_result_of_a_scan() {
    let all = spans();
    for seed in 1..=3 {
        let mut spans = sampled(&all, seed);
        if seed == 3 {
            spans.trace_state = SparseColumn::default();
        }
        let rollup = decode(&encode(&merged(&spans, seed)), None).unwrap();
        let mut groups = 0;
        for query in QUERIES {
            for (interval, max_groups) in INTERVALS {
                for hint in ["", " with (extrapolate=true)"] {
                    let plan = plan(&format!("{query}{hint}"), interval, max_groups);
                    groups += compare(&spans, &rollup, &plan)[1].groups.len();
                }
            }
        }
        assert!(groups > 100, "only {groups} groups with seed {seed}");
    }
}

#[test]
fn undivided_cells_and_scans_of_the_others_give_the_result_of_a_scan() {
    const SECOND: u64 = MINUTE / 60;
    let spans = sampled(&spans(), 11);
    let starts = starts(&spans);
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    let rollup = count(&spans, usize::MAX).unwrap();
    let best_exemplars = |partial: &PartialMetrics| {
        let mut best = Vec::from_iter(partial.exemplars.iter().map(|it| (it.slot, it.trace)));
        best.dedup_by_key(|(slot, _)| *slot);
        best
    };

    for (offset, step, steps) in [(0, 90, 40), (7, 61, 5), (50, 168, 2), (20, 200, 1)] {
        let start = WITHIN - 3 * MINUTE + offset * SECOND;
        let interval = (start, start + steps * step * SECOND, step * SECOND);
        let weighted = "{ } | rate() by (kind) with (extrapolate=true)";
        for query in [QUERIES[1], QUERIES[6], weighted] {
            let whole = plan(query, interval, 10_000);
            let divided = whole.divided_cells(1, starts).unwrap();
            assert!(!divided.minutes.is_empty(), "{interval:?}");

            let mut undivided = rollup.clone();
            let is_divided = |minute: u32| divided.minutes.contains(&minute);
            undivided.cells.retain(|(key, _)| !is_divided(key.minute));
            let mut sum = accumulate_rollup(&undivided, &whole, &scope).unwrap();
            for narrow in &divided.intervals {
                let part = plan(query, (narrow.start, narrow.end, narrow.step), 10_000);
                let mut partial = compute_partial_metrics(&spans, &part, &scope).unwrap();
                whole.remap_to_full_interval(&mut partial, *narrow);
                sum.merge(partial);
            }

            let scanned = compute_partial_metrics(&spans, &whole, &scope).unwrap();
            assert!(!scanned.groups.is_empty(), "{interval:?}");
            assert_eq!(sum.groups, scanned.groups, "{query} {interval:?}");
            assert_eq!(sum.sampling.weight, scanned.sampling.weight);
            assert!(sum.sampling.variance >= scanned.sampling.variance);
            if steps > 1 {
                assert_eq!(best_exemplars(&sum), best_exemplars(&scanned));
            }
        }
    }

    let divides = |query: &str, step: u64| {
        let plan = plan(query, (WITHIN, WITHIN + 10 * step, step), 10);
        plan.divided_cells(1, starts).is_some()
    };
    assert!(!divides("{ } | rate()", 59 * SECOND));
    assert!(!divides(
        r#"{ } | rate() with (extrapolate=true, bound="upper")"#,
        90 * SECOND
    ));
}

#[test]
fn a_query_with_few_steps_takes_its_exemplars_from_all_cells() {
    let (spans, scope) = (spans(), EvalContext::new(TimeRange::ALL, &|| true));
    let plan = plan(
        "{ } | rate() by (kind)",
        (WITHIN, WITHIN + 10 * MINUTE, MINUTE),
        10,
    );
    assert!(plan.can_use_rollups(1, starts(&spans)));
    let counted = accumulate_rollup(&merged(&spans, 1), &plan, &scope).unwrap();
    let scanned = compute_partial_metrics(&spans, &plan, &scope).unwrap();
    assert_eq!(counted.groups, scanned.groups);
    let in_first_step = counted.exemplars.iter().filter(|it| it.slot == 0);
    assert!((3..=10).contains(&in_first_step.count()));
    for exemplar in &counted.exemplars {
        assert!(
            spans
                .span_id
                .iter()
                .zip(&spans.start)
                .any(|it| it == (&exemplar.span, &exemplar.time))
        );
    }
}

#[test]
fn spans_of_weight_zero_have_exemplars_and_count_towards_the_group_limit() {
    let mut spans = sampled(&spans(), 4);
    let weightless = spans.trace_states.intern(b"takt=at:1;back:1");
    spans.trace_state = SparseColumn {
        rows: (0..).take(spans.len()).collect(),
        values: vec![weightless; spans.len()],
    };
    let plan = plan("{ } | rate() by (name) with (extrapolate=true)", WHOLE, 2);
    let [counted, _] = compare(&spans, &merged(&spans, 4), &plan);
    assert!(counted.groups.is_empty() && counted.groups_truncated);
    assert!(!counted.exemplars.is_empty());
}

#[test]
fn the_variance_is_exact_for_filters_that_select_one_peer_group() {
    let spans = sampled(&spans(), 5);
    let rollup = merged(&spans, 5);
    let clustered = cluster_by_trace(&spans);
    let is_sampled_server = |(key, cell): &&(SpanGroupKey, SpanGroupRollup)| {
        rollup.resources.value(key.resource, 0).is_some()
            && key.kind == SpanKind::SERVER.0
            && cell.variances.to_array()[0] > 0.0
    };
    let (key, _) = rollup.cells.iter().find(is_sampled_server).unwrap();
    let service = format!(
        "resource.service.name = {:?}",
        rollup.resources.value(key.resource, 0).unwrap()
    );
    for filter in [
        "",
        "nestedSetParent < 0",
        "status = error",
        "kind = server",
        service.as_str(),
        format!("{service} && kind = server").as_str(),
        format!("{service} && name = {:?}", rollup.names.text(key.name)).as_str(),
    ] {
        let query = format!("{{ {filter} }} | rate() by (name) with (extrapolate=true)");
        let plan = plan(&query, WHOLE, 10_000);
        let results = compare(&spans, &rollup, &plan);
        let [bound, exact] = results.map(|partial| partial.sampling.variance);

        let scope = EvalContext::new(TimeRange::ALL, &|| true);
        let of_clustered = compute_partial_metrics(&clustered, &plan, &scope).unwrap();
        assert!((of_clustered.sampling.variance - exact).abs() <= 1.0);

        // Each of the two encodings can add one part per million, and the total is rounded up.
        assert!(
            exact > 0.0 && bound <= exact * 1.000_002 + 1.0,
            "{query}: {bound} for {exact}"
        );
    }
}

/// Span count and total weight, keyed by minute, labels and fine bucket.
type Totals = BTreeMap<(u64, String, u16), (u32, f64)>;

fn add(totals: &mut Totals, key: (u64, String, u16), count: u32, weight: f64) {
    let total = totals.entry(key).or_default();
    total.0 += count;
    total.1 += weight;
}

/// Computes the expected totals directly from the spans.
fn detail_of_spans(spans: &SpanColumns) -> Totals {
    let spans = cluster_by_trace(spans);
    let service = |row: usize| match spans.resources.attrs.get(spans.resource[row], SERVICE) {
        Some(ValueRef::String(name)) => Some(name),
        _ => None,
    };
    let mut totals = Totals::new();
    for row in 0..spans.len() {
        let state = spans.trace_state.get(u32::try_from(row).unwrap());
        let weight = state.map_or(1.0, |code| span_weight(spans.trace_states.text(code)));
        let minute = spans.start[row].div_ceil(MINUTE);
        let bucket = fine_bucket_index(spans.duration[row]);
        let label = format!("{:?} {}", service(row), spans.names.text(spans.name[row]));
        add(&mut totals, (minute, label, bucket), 1, weight);
    }
    totals
}

fn detail_of_rollup(rollup: &Rollup) -> Totals {
    let mut totals = Totals::new();
    for (key, cell) in &rollup.cells {
        let label = format!(
            "{:?} {}",
            rollup.resources.value(key.resource, 0),
            rollup.names.text(key.name)
        );
        for bucket in &cell.all_durations().buckets {
            let key = (u64::from(key.minute), label.clone(), bucket.index);
            add(&mut totals, key, bucket.count, bucket.weight);
        }
    }
    totals
}

/// Returns the rollup's activity entries with dictionary codes resolved to strings.
fn activity(rollup: &Rollup) -> BTreeMap<String, &ActivityMeasures> {
    let activity = &rollup.activity;
    let entries = activity.entries.iter().map(|(key, measures)| {
        let (mut nodes, mut labels) = (Vec::new(), Vec::new());
        let subject = key.subject.map_codes(
            |code| {
                nodes.push(activity.nodes.get(code));
                0
            },
            |code| {
                labels.push(activity.labels.text(code));
                0
            },
        );
        (
            format!(
                "{} {subject:?} {nodes:?} {labels:?} {:?}",
                key.minute,
                Vec::from_iter(rollup.resources.values(key.resource))
            ),
            measures,
        )
    });
    entries.collect()
}

#[test]
fn fine_histograms_match_the_spans_and_the_detail_can_be_merged() {
    let spans = sampled(&spans(), 6);
    let expected = detail_of_spans(&spans);
    let direct = count(&spans, usize::MAX).unwrap();
    let merged = merged(&spans, 6);
    assert_eq!(detail_of_rollup(&direct), expected);
    assert_eq!(detail_of_rollup(&merged), expected);
    assert_eq!(merged.span_group_count(), direct.span_group_count());
    assert!(!direct.activity.entries.is_empty());
    assert_eq!(activity(&merged), activity(&direct));

    // Incomplete detail would look like less traffic, so none is kept.
    let mut merger = RollupMerger::new(direct.layout());
    merger.add(&direct);
    merger.add(&decode(&encode(&direct), None).unwrap());
    let mixed = merger.sum();
    assert!(mixed.detail == RollupDetailLevel::None && mixed.activity.entries.is_empty());
    assert!(mixed.cells.iter().all(|(_, cell)| cell.parts.is_empty()));
    let spans_in = |rollup: &Rollup| {
        rollup
            .cells
            .iter()
            .map(|it| it.1.total().count)
            .sum::<u64>()
    };
    assert_eq!(spans_in(mixed), 2 * spans_in(&direct));
    assert!(mixed.memory() > 0);
}

#[test]
fn coarse_rollups_give_the_counts_of_a_scan() {
    let (spans, scope) = (
        sampled(&spans(), 9),
        EvalContext::new(TimeRange::ALL, &|| true),
    );
    let (fine, starts) = (merged(&spans, 9), starts(&spans));
    let (hour, last) = (WITHIN / HOUR * HOUR, starts.end.0.div_ceil(MINUTE));
    for minutes in [10, 60] {
        let mut merger = RollupMerger::new(RollupLayout {
            minutes,
            ..fine.layout()
        });
        merger.add(&fine);
        let mut coarse = decode(&encode(merger.sum()), None).unwrap();
        assert!(coarse.span_group_count() < fine.span_group_count());
        coarse.end_at(last.try_into().unwrap());
        let step = u64::from(minutes) * MINUTE;
        for query in QUERIES {
            for end in [hour + 3 * HOUR, last * MINUTE] {
                let plan = plan(query, (hour - 2 * HOUR, end, step), 10_000);
                assert!(plan.can_use_rollups(minutes, starts), "{query}");
                let scanned = compute_partial_metrics(&spans, &plan, &scope).unwrap();
                assert_eq!(
                    accumulate_rollup(&coarse, &plan, &scope).unwrap().groups,
                    scanned.groups,
                    "{query}"
                );
            }
        }
        assert!(!plan(QUERIES[0], WHOLE, 10).can_use_rollups(minutes, starts));
    }
}

#[test]
fn an_attribute_is_left_out_if_its_values_are_too_many_too_long_or_not_strings() {
    let mut spans = sampled(&spans(), 7);
    let keys = [
        "deployment.environment",
        "k8s.pod.name",
        "process.pid",
        "long",
    ]
    .map(str::to_owned);
    spans
        .resources
        .attrs
        .column_mut("long")
        .push(0, ValueRef::String(&"x".repeat(257)));
    let rollup = Rollup::from_spans(&spans, &keys, usize::MAX).unwrap();
    assert_eq!(rollup.resources.attributes(), &keys[..2]);

    let cells = |keys| {
        Rollup::from_spans(&spans, keys, usize::MAX)
            .unwrap()
            .span_group_count()
    };
    let kept = |max_cells| {
        rollup
            .layout_within(1, max_cells)
            .map(|it| it.attributes.len())
    };
    let limits = [
        cells(&keys[..2]),
        cells(&keys[..1]),
        cells(&[]),
        cells(&[]) - 1,
    ];
    assert_eq!(limits.map(kept), [Some(2), Some(1), Some(0), None]);
    assert_eq!(
        rollup.layout_within(1, limits[1]).unwrap().attributes,
        &keys[..1]
    );
}

#[test]
fn spans_have_no_rollup_if_there_are_too_many_groups_or_a_span_is_uncountable() {
    let mut spans = sampled(&spans(), 7);
    let cells = Rollup::from_spans(&spans, &[], usize::MAX)
        .unwrap()
        .span_group_count();
    let resolutions =
        [cells, cells - 1, 1].map(|max_cells| count(&spans, max_cells).map(|it| it.minutes));
    assert_eq!(resolutions, [Some(1), Some(10), None]);
    assert_eq!(
        count(&SpanColumns::default(), 0)
            .unwrap()
            .span_group_count(),
        0
    );

    let mut numbered = spans.clone();
    let column = numbered.resources.attrs.column_mut(SERVICE);
    column.string = SparseColumn::default();
    column.int.push(0, 7);
    assert!(count(&numbered, usize::MAX).is_none());
    spans.start[0] = u64::MAX;
    assert!(count(&spans, usize::MAX).is_none());
}

#[test]
fn a_query_on_a_rollup_obeys_cancellation_and_the_memory_limit() {
    let rollup = count(&sampled(&spans(), 8), usize::MAX).unwrap();
    let plan = plan("{ } | rate()", WHOLE, 10);
    let run = |scope: &EvalContext<'_>| accumulate_rollup(&rollup, &plan, scope).unwrap_err();
    assert_eq!(
        run(&EvalContext::new(TimeRange::ALL, &|| false)),
        EvalAborted::Cancelled
    );
    let small = EvalContext {
        try_reserve: &|bytes| bytes < 100,
        ..EvalContext::new(TimeRange::ALL, &|| true)
    };
    assert_eq!(run(&small), EvalAborted::OverBudget);
}
