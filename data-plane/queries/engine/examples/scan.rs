//! Measures search throughput in spans per second, on one core, with the columns in memory.
//!
//! `cargo run --release -p takt-engine --example scan`

#![expect(clippy::disallowed_methods, reason = "measuring is reading the clock")]
#![expect(clippy::print_stdout, reason = "the table is what it is for")]
#![expect(clippy::unwrap_used, reason = "an example that fails should say where")]

use std::time::{Duration, Instant};

use takt_engine::{EvalContext, NEWEST_FIRST, SearchOptions, SearchPlan, search};
use takt_model::TimeRange;
use takt_test_spans::prelude::*;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::reorder::cluster_by_trace;
use takt_traceql::{QueryBody, parse};

const QUERIES: [&str; 12] = [
    "{ }",
    "{ name = `nosuch` && duration > 1h }",
    "{ duration > 1h }",
    "{ duration > 9ms && resource.service.name = `s3` }",
    "{ span.user = `u-77777` }",
    "{ span.amount > 900 }",
    "{ span:childCount > 6 }",
    "{ name = `op-1` } >> { name = `op-5` }",
    "{ name = `op-5` } << { name = `op-1` }",
    "{ name = `op-1` } ~ { name = `op-2` }",
    "{ } | count() > 30",
    "{ } | by(resource.service.name) | count() > 5",
];

const TRACES: u64 = 60_000;
const SPANS: u64 = 25;
const ROUNDS: usize = 7;

fn main() {
    let live = corpus();
    let stored = cluster_by_trace(&live);
    println!("M spans/s of {}, best of {ROUNDS} rounds", live.len());
    println!("{:>8} {:>8} {:>7}", "stored", "live", "traces");
    for query in QUERIES {
        let QueryBody::Search(pipeline) = parse(query).unwrap().body else {
            unreachable!("{query} is a search")
        };
        let plan = SearchPlan::new(&pipeline);
        let (stored, found) = speed(&stored, &plan);
        let (live, _) = speed(&live, &plan);
        println!("{stored:8.1} {live:8.1} {found:7}  {query}");
    }
}

/// Returns the throughput of the fastest round, in millions of spans per second, and the number of
/// traces found.
#[expect(clippy::cast_precision_loss, reason = "one decimal is shown")]
fn speed(columns: &SpanColumns, plan: &SearchPlan) -> (f64, usize) {
    let options = SearchOptions {
        limit: 20,
        spans_per_set: 3,
        order: NEWEST_FIRST,
        after: None,
    };
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    let mut best = (Duration::MAX, 0);
    for _ in 0..ROUNDS {
        let begin = Instant::now();
        let found = search(columns, plan, &scope, &options).unwrap().len();
        best = best.min((begin.elapsed(), found));
    }
    (columns.len() as f64 / best.0.as_secs_f64() / 1e6, best.1)
}

/// Generates traces with the same structure: the children of span `n` are `3n + 1`, `3n + 2` and
/// `3n + 3`.
fn corpus() -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for trace in 1..=TRACES {
        let request =
            encode((0..SPANS).map(|n| service(format!("s{}", n / 3), [tree_span(trace, n)])));
        decoder.append(&mut columns, &request, &limits).unwrap();
    }
    columns
}

fn tree_span(trace: u64, n: u64) -> Span {
    let id = |n: u64| trace * SPANS + n + 1;
    let start = 1_790_000_000_000_000_000 + trace * 1_000_000 + n * 1_000;
    span(trace.wrapping_mul(0x9e37_79b9_7f4a_7c15), id(n))
        .child_of(n.checked_sub(1).map_or(0, |n| id(n / 3)))
        .named(format!("op-{n}"))
        .between(start, start + 1_000 * (1 + (trace * 7 + n * 13) % 10_000))
        .with_attribute("user", format!("u-{}", (trace * SPANS + n) % 100_000))
        .with_attribute("amount", trace * n % 1_000)
}
