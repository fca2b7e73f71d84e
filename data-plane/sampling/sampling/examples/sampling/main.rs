//! Measures the cost of sampling, and how many traces of injected faults are kept: `make bench-sampling [NEZHA=DIR]`.
//!
//! It fails if one core handles fewer than 200,000 spans a second, if a waiting span uses more than 64 bytes, if the
//! 99th percentile of decision lookups exceeds 5 ms, or if the target in `faults.rs` is missed.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a program for measuring, run by hand"
)]

mod backtest;
mod faults;
mod index;
mod others;
mod processor;
mod sets;

use std::collections::BTreeSet;
use std::hint::black_box;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use takt_model::{TenantId, UnixNano};
use takt_policy::recommendation::Recommendation::{Anomalies, Patterns};
use takt_sampling::{
    ArrivalLogRecord, SamplingDecision, SamplingWindow, Settings, SpanToCopy, TailPolicySet,
    TrafficStatsByTenant,
};
use takt_test_spans::{encode, resource, span};
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::filter::{SpanAction, filter_spans};
use tokio::time::Instant;

/// The same allocator as the server uses.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const CORPUS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../tests/golden/shop-3k/shop-3k.otlp.zst"
);
/// Number of simulated seconds. The corpus is sent once in each.
const SECONDS: u64 = 30;
const WAIT: u64 = 10;
/// Number of bytes that a fully loaded sampler reads at once.
const BATCH_BYTES: usize = 8 << 20;
const WHOLE: DecodeLimits = DecodeLimits::UNLIMITED;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let corpus = Corpus::open(CORPUS.as_ref()).unwrap();
    let mut exit = ExitCode::SUCCESS;
    println!(
        "| policies | spans a second of one core: decoded, decided, copied | bytes a span that waits | bytes a trace of one span |\n|---|---|---|---|"
    );
    for (name, set) in [
        ("slow ones and a share", sets::slow_and_share(1000, 0.05)),
        ("50 conditions, each with a budget", sets::conditions(50)),
        (
            "diversity, anomalies and a share",
            sets::recommended(&[Patterns, Anomalies], 0.05),
        ),
    ] {
        let (rate, bytes) = cost(&corpus, &set);
        let least = least_bytes(&set);
        println!("| {name} | {rate:.0} | {bytes:.1} | {least} |");
        if rate < 200_000.0 || bytes > 64.0 {
            exit = ExitCode::FAILURE;
        }
    }
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(Into::into).collect();
    if let [_, directory, collector] = &arguments[..]
        && !faults::compare(directory, collector)
    {
        exit = ExitCode::FAILURE;
    }
    if let Some(takt) = arguments.first() {
        backtest::measure(takt, &corpus).await;
        if index::measure(takt, &corpus).await > Duration::from_millis(5) {
            exit = ExitCode::FAILURE;
        }
    }
    exit
}

/// Returns the spans processed per second, and the bytes of memory per waiting span.
///
/// It does the work of `takt_lane::sampler` without the journal. It decodes requests in batches, and then filters each
/// request for its kept spans, its dropped spans, and any spans that are copied on arrival.
fn cost(corpus: &Corpus, set: &Arc<TailPolicySet>) -> (f64, f64) {
    let second = |salt| {
        (0..corpus.len()).map(move |index| {
            (
                salt,
                corpus.request(index, ReplayOptions { salt, shift: 0 }),
            )
        })
    };
    let requests: Vec<_> = (0..).zip((1..=SECONDS).flat_map(second)).collect();
    let sent: usize = requests.iter().map(|(_, (_, request))| request.len()).sum();
    let (mut window, mut ahead, began) = (window(), BTreeSet::new(), Instant::now());
    for batch in requests.chunks(BATCH_BYTES * requests.len() / sent) {
        let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
        let mut records = Vec::new();
        for (offset, (second, request)) in batch {
            let before = rows(&columns);
            decoder.append(&mut columns, request, &WHOLE).unwrap();
            records.push(record((*offset, *second), before..rows(&columns)));
        }
        ahead.extend(arrive(&mut window, set, &records, &columns));
    }
    let bytes = window.waiting_bytes() as f64 / ((WAIT + 1) as f64 * corpus.span_count() as f64);
    finish(&mut window, SECONDS);
    let decided = window.decisions(&TenantId::for_single_tenant_mode());
    for (offset, (_, request)) in &requests {
        let copy = |pass: fn(&SamplingDecision, SpanToCopy<'_>) -> SpanAction| {
            let (offset, at) = (*offset, UnixNano(0));
            let picked = filter_spans(request, |trace, state| {
                pass(
                    &decided.get(trace).unwrap(),
                    SpanToCopy {
                        trace,
                        state,
                        offset,
                        at,
                    },
                )
            });
            black_box(picked.unwrap());
        };
        if ahead.contains(offset) {
            copy(SamplingDecision::span_action_on_arrival);
        }
        copy(SamplingDecision::span_action_after_wait);
        copy(SamplingDecision::dropped_dataset_action);
    }
    let spans = SECONDS as f64 * corpus.span_count() as f64;
    (spans / began.elapsed().as_secs_f64(), bytes)
}

/// Returns the memory in bytes that a waiting trace with one minimal span uses.
fn least_bytes(set: &Arc<TailPolicySet>) -> usize {
    let request = encode([resource([span(1, 1)])]);
    let mut window = window();
    arrive(
        &mut window,
        set,
        &[record((0, 1), 0..1)],
        &decoded(&request),
    );
    window.waiting_bytes()
}

fn window() -> SamplingWindow {
    let settings = Settings {
        wait: Duration::from_secs(WAIT),
        max_wait: Duration::from_secs(120),
        max_bytes: usize::MAX,
        decision_ttl: Duration::MAX,
    };
    SamplingWindow::new(settings, TrafficStatsByTenant::new())
}

fn record((offset, second): (u64, u64), rows: Range<u32>) -> ArrivalLogRecord {
    ArrivalLogRecord {
        offset,
        received: UnixNano::from_secs(second),
        bytes: 0,
        rows,
    }
}

fn rows(columns: &SpanColumns) -> u32 {
    u32::try_from(columns.len()).unwrap()
}

/// Adds records to the window, and returns the offsets of those that have spans to copy on arrival.
fn arrive(
    window: &mut SamplingWindow,
    set: &Arc<TailPolicySet>,
    records: &[ArrivalLogRecord],
    columns: &SpanColumns,
) -> Vec<u64> {
    let sets = window.policy_sets(&TenantId::for_single_tenant_mode(), Some(set));
    window.add_records(&sets.evaluate_records(columns, records, &|| true))
}

fn finish(window: &mut SamplingWindow, last: u64) {
    (last..=last + WAIT + 1).for_each(|second| window.advance_to(UnixNano::from_secs(second)));
}

fn decoded(request: &[u8]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    Decoder::default()
        .append(&mut columns, request, &WHOLE)
        .unwrap();
    columns
}
