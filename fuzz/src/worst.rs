//! Searches for the request that costs a server the most for its size. Tries known shapes first, then random shapes and
//! variants of the worst one so far.
//!
//! Each request goes to a new server. Its cost is the server's CPU time until the spans can be queried, and the growth
//! of its memory until they are in a block.

mod jaeger_zipkin;
mod shape;
mod transport;

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_testkit::{Broker, Server, eventually, free_ports};
use tokio::time::Instant;

use crate::mutate::Random;
use shape::RequestShape;
use transport::{Payload, RequestFactory, Transport};

/// Defaults of `receivers.otlp`, which these requests fill.
const MAX_REQUEST_BYTES: usize = 64 << 20;
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// Cost limits for any request of the allowed size. Memory is a multiple of `MAX_DECOMPRESSED_BYTES`.
const MAX_MEMORY_FACTOR: f64 = 4.0;
const MAX_CPU_SECONDS: f64 = 2.0;

/// Raises the rate limits and makes the server flush blocks quickly.
const CONFIG: &str = "\
ingest: { max_block_age: 1s, trace_idle: 1s }
overrides: { defaults: { ingestion: { rate_limit_bytes: 100GB, burst_size_bytes: 100GB } } }
";

const TIMEOUT: Duration = Duration::from_secs(120);

const MARKER_TRACE_ID: &str = "00000000000000000000000000c0ffee";

struct RequestCost {
    /// Memory growth, as a multiple of `MAX_DECOMPRESSED_BYTES`.
    memory: f64,
    seconds: f64,
    answer: String,
}

impl RequestCost {
    /// Returns the cost as a fraction of the limits. A score of 1 or more fails.
    fn score(&self) -> f64 {
        (self.memory / MAX_MEMORY_FACTOR).max(self.seconds / MAX_CPU_SECONDS)
    }
}

/// Prints a table of what requests cost this server binary. `kafka` has the jars of a broker.
///
/// # Errors
/// Fails if the server cannot be run, or a request exceeds the cost limits.
pub(crate) fn run(takt: &Path, kafka: &Path, seed: u64, search: Duration) -> anyhow::Result<()> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let dir = tempfile::tempdir()?;
        let brokers = Broker::start(kafka, dir.path(), 1, "auto.create.topics.enable=true").await?;
        find_worst_request((takt, &brokers[0]), seed, search).await
    })
}

/// The server's binary, and a broker beside it.
type Setup<'a> = (&'a Path, &'a Broker);

async fn find_worst_request(setup: Setup<'_>, seed: u64, search: Duration) -> anyhow::Result<()> {
    println!("| request | packed | memory / `max_decompressed_bytes` | CPU seconds | answer |");
    println!("|---|---:|---:|---:|---|");
    let mut worst: Option<(f64, RequestShape)> = None;
    let mut random = Random::new(seed);
    let mut known = shape::known_shapes().into_iter();
    let (mut searching, mut all_are_within) = (None, true);
    for other in jaeger_zipkin::all() {
        let cost = measure_and_print(setup, &other.name, other.way, &|length| {
            other.encode(length)
        })
        .await?;
        all_are_within &= cost.score() < 1.0;
    }
    loop {
        let shape = match (known.next(), &worst) {
            (Some(shape), _) => shape,
            (None, _) if searching.get_or_insert_with(Instant::now).elapsed() >= search => break,
            (None, Some((_, worst))) if random.below(2) == 0 => worst.random_variant(&mut random),
            (None, _) => RequestShape::random(&mut random),
        };
        let (kind, request) = (shape.encoding().content_type(), |length| {
            shape.encode(length)
        });
        let cost = measure_and_print(setup, &shape, Transport::Otlp(kind), &request).await?;
        if searching.is_none() && kind == "application/x-protobuf" {
            let name = format!("{shape}, over gRPC");
            all_are_within &= measure_and_print(setup, &name, Transport::OtlpGrpc, &request)
                .await?
                .score()
                < 1.0;
        }
        if worst
            .as_ref()
            .is_none_or(|(score, _)| cost.score() > *score)
        {
            worst = Some((cost.score(), shape));
        }
    }
    let (score, shape) = worst.context("no request was tried")?;
    println!(
        "\nworst of OTLP: {shape}, at {:.0} % of what a request may take",
        score * 100.0
    );
    ensure!(
        score < 1.0 && all_are_within,
        "a request takes more than any may"
    );
    Ok(())
}

/// Measures one request and prints its table row.
async fn measure_and_print(
    setup: Setup<'_>,
    name: &dyn Display,
    way: Transport,
    request: RequestFactory<'_>,
) -> anyhow::Result<RequestCost> {
    let load = way.build_payload(request)?;
    let cost = measure_cost(setup, way, &load).await?;
    let (
        packed,
        RequestCost {
            memory,
            seconds,
            answer,
        },
    ) = (load.body.len() >> 10, &cost);
    println!("| {name} | {packed} KiB | {memory:.2} | {seconds:.2} | {answer} |");
    Ok(cost)
}

async fn measure_cost(
    (takt, broker): Setup<'_>,
    way: Transport,
    load: &Payload,
) -> anyhow::Result<RequestCost> {
    let dir = tempfile::tempdir()?;
    let (mut server, [port]) = (Server::prepare(takt, dir.path(), "")?, free_ports()?);
    server.receivers = way.receivers_config(port, broker);
    server.configure(CONFIG)?;
    server.run().await?;
    let url = format!("{}/v1/traces", server.otlp_http());
    let http = reqwest::Client::new();
    let before = server.usage()?;
    let answer = way.send(load, (&server, port), broker).await?;
    // The journal is read in order, so once this marker trace is found, all earlier spans have been processed.
    let mark = format!(
        r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{{"traceId":"{MARKER_TRACE_ID}","spanId":"{}"}}]}}]}}]}}"#,
        &MARKER_TRACE_ID[16..]
    );
    eventually(TIMEOUT, || async {
        let marked = http
            .post(&url)
            .header("content-type", "application/json")
            .body(mark.clone())
            .send()
            .await?;
        ensure!(marked.status().is_success(), "the mark is refused");
        Ok(())
    })
    .await?;
    eventually(TIMEOUT, || async {
        ensure!(
            !server.client().span_ids(MARKER_TRACE_ID).await?.is_empty(),
            "the mark is not found"
        );
        Ok(())
    })
    .await?;
    let seconds = server.usage()?.cpu_seconds - before.cpu_seconds;
    eventually(TIMEOUT, || async {
        let metrics = server.client().get("/metrics").await?;
        let is_stored = metrics.text().contains("takt_live_spans 0");
        ensure!(is_stored, "its spans are not stored");
        Ok(())
    })
    .await?;
    let after = server.usage()?;
    let grown = after
        .peak_resident_bytes
        .saturating_sub(before.resident_bytes);
    #[expect(clippy::cast_precision_loss, reason = "for people to read")]
    let memory = grown as f64 / MAX_DECOMPRESSED_BYTES as f64;
    Ok(RequestCost {
        memory,
        seconds,
        answer,
    })
}
