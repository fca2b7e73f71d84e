//! Measures the throughput of metrics queries in spans per second, on one core, with the columns in
//! memory.
//!
//! `cargo run --release -p takt-engine --example metrics`

#![expect(clippy::print_stdout, reason = "the table is what it is for")]
#![expect(clippy::unwrap_used, reason = "an example that fails should say so")]

use takt_engine::metrics::{MetricsOptions, MetricsPlan};
use takt_engine::{EvalContext, SteppedTimeRange, compute_partial_metrics};
use takt_model::TimeRange;
use takt_test_spans::StatusCode;
use takt_test_spans::prelude::*;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::reorder::cluster_by_trace;
use takt_traceql::{QueryBody, parse};

const QUERIES: [&str; 10] = [
    "{ } | rate()",
    "{ } | rate() by (resource.service.name)",
    "{ } | rate() by (resource.service.name, name)",
    "{ } | quantile_over_time(duration, .99) by (resource.service.name)",
    "{ } | histogram_over_time(duration)",
    "{ } | avg_over_time(duration) by (resource.service.name)",
    "{ } | max_over_time(duration) by (resource.service.name)",
    "{ status = error } | rate() by (resource.service.name, name)",
    "{ } | rate() by (span.http.route)",
    "{ } | compare({ status = error })",
];

const TRACES: u64 = 110_000;
const SPANS_OF_TRACE: u64 = 18;
const SERVICES: u64 = 17;
const BEGIN: u64 = 1_790_000_000_000_000_000;
const HOUR: u64 = 3_600_000_000_000;
const ROUNDS: u32 = 5;

fn main() {
    let columns = cluster_by_trace(&corpus());
    let spans = columns.len();
    println!(
        "{spans} spans, one hour by 15 s, best of {ROUNDS}; M spans/s with no and with 100 examples"
    );
    for query in QUERIES {
        let [plain, examples] = [0, 100].map(|exemplars| best(&columns, query, exemplars));
        println!("{plain:8.1} {examples:8.1}  {query}");
    }
}

/// Returns the throughput of the fastest round, in millions of spans per second.
#[expect(clippy::cast_precision_loss, reason = "a few digits will do")]
fn best(columns: &SpanColumns, query: &str, exemplars: usize) -> f64 {
    let QueryBody::Metrics(expr) = parse(query).unwrap().body else {
        unreachable!("{query} is a metrics query");
    };
    let interval = SteppedTimeRange {
        start: BEGIN,
        end: BEGIN + HOUR,
        step: 15_000_000_000,
    };
    let options = MetricsOptions {
        exemplars,
        max_groups: 10_000,
        extrapolate: false,
        sample: None,
        bound: None,
        precise: None,
        by_end_time: false,
    };
    let mut plans = Vec::new();
    expr.for_each_query(&mut |query| {
        plans.push(MetricsPlan::new(query, interval, options).unwrap());
    });
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    let seconds = (0..ROUNDS).map(|_| {
        #[expect(clippy::disallowed_methods, reason = "real time is what is measured")]
        let begin = std::time::Instant::now();
        let partial = compute_partial_metrics(columns, &plans[0], &scope).unwrap();
        assert!(
            partial != plans[0].empty_partial(),
            "{query} counts something"
        );
        begin.elapsed().as_secs_f64()
    });
    columns.len() as f64 / seconds.fold(f64::MAX, f64::min) / 1e6
}

/// Generates synthetic traces of a shop and decodes them like ingested requests.
fn corpus() -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for trace in (0..TRACES).step_by(1000) {
        let traces = trace..(trace + 1000).min(TRACES);
        let spans = traces.flat_map(|trace| (0..SPANS_OF_TRACE).map(move |span| (trace, span)));
        let request = encode(spans.map(|(trace, n)| {
            service(
                format!("service-{}", (trace + n) % SERVICES),
                [shop_span(trace, n)],
            )
        }));
        decoder.append(&mut columns, &request, &limits).unwrap();
    }
    columns
}

/// Returns span number `n` of a trace.
fn shop_span(trace: u64, n: u64) -> Span {
    let id = |n: u64| trace * SPANS_OF_TRACE + n + 1;
    let random = mixed(trace * SPANS_OF_TRACE + n);
    let start = BEGIN + trace * (HOUR / TRACES) + n * 1_000_000;
    let status = if random.is_multiple_of(50) {
        StatusCode::Error
    } else {
        StatusCode::Unset
    };
    let route = n
        .is_multiple_of(3)
        .then(|| attribute("http.route", format!("/route/{}", random % 40)));
    span(
        [mixed(trace), mixed(!trace)].map(u64::to_be_bytes).concat(),
        id(n),
    )
    .child_of(if n == 0 { 0 } else { id(n / 2) })
    .named(format!("operation {}", (trace + n * 7) % 60))
    .with_kind(SpanKind::try_from(i32::try_from(n % 5 + 1).unwrap()).unwrap())
    .between(
        start,
        start + (1_000_000 << (random % 10)) + random % 1_000_000,
    )
    .with_attribute("user.id", format!("user-{}", random % 50_000))
    .with_attributes(route)
    .with_status(status, "")
}

fn mixed(number: u64) -> u64 {
    let number = (number ^ 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (number ^ (number >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 7
}
