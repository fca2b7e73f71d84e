//! Measures the metrics generator: CPU time per span, starting from its journal record, and memory per series.
//!
//! Fails if a result is above its target. Run it with `make bench-generator`.
#![expect(clippy::print_stdout, reason = "a program for measuring, run by hand")]

use std::process::ExitCode;

use anyhow::Result;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use takt_follower::View;
use takt_generator::{Format, GeneratorState, Metrics, Settings};
use takt_journal::{Offset, Record};
use takt_kit::clock::thread_cpu_time;
use takt_model::{Limits, OverridesPatch, TenantId, UnixNano};
use takt_testkit::{Corpus, ProcessUsage, ReplayOptions};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const CORPUS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../tests/golden/shop-3k/shop-3k.otlp.zst"
);
const DIMENSIONS: &str =
    "http.request.method,http.response.status_code,http.route,k8s.namespace.name";
/// Number of times the corpus is replayed to measure CPU time. Each round has new traces and arrives a second later.
const ROUNDS: u32 = 20;
/// Number of times the corpus is replayed to measure memory. In these rounds, every span gets a unique name.
const ROUNDS_OF_NAMES: u32 = 8;
const SERIES_BYTES: f64 = 300.0;

fn main() -> Result<ExitCode> {
    let corpus = Corpus::open(CORPUS.as_ref())?;
    // Measure memory first. Otherwise the allocator would reuse memory that the other measurements have freed.
    let (series, bytes) = memory(&corpus)?;
    let mut is_within = bytes <= SERIES_BYTES;
    println!(
        "{bytes:.0} bytes a series (mark {SERIES_BYTES}): resident memory, of {series} series"
    );
    for (processors, mark) in [("span-metrics", 1.0), ("span-metrics,service-graphs", 1.5)] {
        let (spans, each) = time(&corpus, &view(processors, "")?);
        println!(
            "{each:.2} µs a span (mark {mark}): {processors} with four dimensions, of {spans} spans"
        );
        is_within &= each <= mark;
    }
    let (_, each) = time(&corpus, &view("span-metrics", "enabled")?);
    println!("{each:.2} µs a span (no mark): span-metrics likewise, with names clustered");
    Ok(if is_within {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn view(processors: &str, sanitization: &str) -> Result<View> {
    let mut patch = OverridesPatch::default();
    patch.set("metrics_generator.processors", processors)?;
    patch.set("metrics_generator.span_name_sanitization", sanitization)?;
    patch.set(
        "metrics_generator.processor.span_metrics.dimensions",
        DIMENSIONS,
    )?;
    patch.set("metrics_generator.ingestion_time_range_slack", "12h")?;
    Ok(View {
        defaults: patch.apply_to(&Limits::default()).into(),
        ..View::default()
    })
}

fn records(corpus: &Corpus, round: u32) -> impl Iterator<Item = Record> {
    (0..corpus.len()).map(move |index| Record {
        offset: Offset(0),
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano(corpus.newest_timestamp() + u64::from(round) * 1_000_000_000),
        origin: None,
        body: corpus.request(
            index,
            ReplayOptions {
                salt: round.into(),
                shift: 0,
            },
        ),
    })
}

fn state() -> GeneratorState {
    GeneratorState::new(
        "bench",
        Settings {
            max_bytes: 4 << 30,
            ..Settings::default()
        },
        Metrics::default(),
    )
}

fn time(corpus: &Corpus, view: &View) -> (usize, f64) {
    let records: Vec<Record> = (0..ROUNDS)
        .flat_map(|round| records(corpus, round))
        .collect();
    let (mut state, began) = (state(), thread_cpu_time());
    records
        .iter()
        .for_each(|record| state.process_record(record, view));
    let spans = corpus.span_count() * ROUNDS as usize;
    (
        spans,
        (thread_cpu_time() - began).as_secs_f64() * 1e6 / spans as f64,
    )
}

fn memory(corpus: &Corpus) -> Result<(usize, f64)> {
    let resident =
        || Ok::<_, anyhow::Error>(ProcessUsage::for_pid(std::process::id())?.resident_bytes);
    let (view, mut state, before, mut number) =
        (view("span-metrics", "")?, state(), resident()?, 0);
    for mut record in (0..ROUNDS_OF_NAMES).flat_map(|round| records(corpus, round)) {
        let mut request = ExportTraceServiceRequest::decode(record.body)?;
        let scopes = request
            .resource_spans
            .iter_mut()
            .flat_map(|it| &mut it.scope_spans);
        for span in scopes.flat_map(|it| &mut it.spans) {
            number += 1;
            span.name = format!("{} {number}", span.name);
        }
        record.body = request.encode_to_vec().into();
        state.process_record(&record, &view);
    }
    let bytes = resident()? - before;
    let text = state.render(&TenantId::for_single_tenant_mode(), Format::Prometheus);
    let series = text.lines().filter(|line| !line.starts_with('#')).count();
    Ok((series, bytes as f64 / series as f64))
}
