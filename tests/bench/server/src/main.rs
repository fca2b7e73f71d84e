//! Benchmarks the real server end to end, and prints a Markdown table and any regressions.
//!
//! Measures ingestion of the shop corpus over gRPC up to the written block, queries of the stored spans, and
//! single-threaded TraceQL scans with warm and cold caches.

mod compare;
mod figures;
mod load;
mod numbers;
mod queries;
mod roles;
mod scale;
mod scans;
mod target;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Parser;
use takt_testkit::Corpus;
use tokio::signal::unix::{SignalKind, signal};

use crate::figures::{CostRatios, Measurement, render_table};
use crate::numbers::BenchResults;
use crate::target::{BenchServer, Peer};

#[derive(Debug, Parser)]
struct Arguments {
    /// The server's binary; a release build, or the numbers mean nothing.
    #[arg(long)]
    takt: PathBuf,
    /// The requests to replay.
    #[arg(long, default_value = CORPUS)]
    corpus: PathBuf,
    /// How many spans at least; the corpus is sent over and over with fresh ids.
    #[arg(long, default_value_t = SPANS)]
    spans: usize,
    /// How many spans the scans go over; zero leaves them out.
    #[arg(long, default_value_t = SCAN_SPANS)]
    scan_spans: usize,
    /// Requests under way at once.
    #[arg(long, default_value_t = CONCURRENCY)]
    concurrency: usize,
    /// In which format Takt writes blocks.
    #[arg(long, default_value = "native")]
    format: String,
    /// The figures that this run is held against, if its load is the usual one.
    #[arg(long, default_value = "tests/bench/server/figures.tsv")]
    figures: PathBuf,
    /// Write those of this run there instead.
    #[arg(long, conflicts_with_all = ["spans", "scan_spans", "concurrency", "format", "corpus"])]
    record: bool,
    /// A second server to compare with: the URL of a running server's HTTP API, or the path of a Tempo 3 binary,
    /// which the benchmark starts and restarts.
    #[arg(long, value_name = "URL|FILE")]
    peer: Option<String>,
    /// Run only the comparison with the Tempo binary.
    #[arg(long, requires = "peer", conflicts_with_all = ["record", "scale", "roles"])]
    peer_only: bool,
    /// The OTLP gRPC endpoint of a peer that is given by URL.
    #[arg(long, default_value = "http://127.0.0.1:14317")]
    peer_otlp: String,
    /// Its process, if it is on this machine, for processor time and memory.
    #[arg(long)]
    peer_pid: Option<u32>,
    /// How long the second server gets to write its blocks, since its disk is not looked into.
    #[arg(long, default_value_t = 60)]
    peer_settle_seconds: u64,
    /// Instead: one process against three.
    #[arg(long)]
    scale: bool,
    /// An earlier binary, to be run alone beside them.
    #[arg(long, requires = "scale")]
    before: Option<PathBuf>,
    /// Instead: roles apart, over a broker of Kafka from the jars in this directory.
    #[arg(long, conflicts_with = "scale", value_name = "JARS")]
    roles: Option<PathBuf>,
}

const CORPUS: &str = "tests/golden/shop-3k/shop-3k.otlp.zst";
const CONCURRENCY: usize = 8;
const SPANS: usize = 1_000_000;
const SCAN_SPANS: usize = 10_000_000;

/// Time shift between two replays of the corpus, so that the spans spread over hours.
const APART: Duration = Duration::from_secs(60);

/// Configuration for scans: one worker, and no result cache, which would answer repeated queries without scanning.
const ONE_THREAD: &str = "query: { workers: 1, job_cache_bytes: 0 }\n";

impl Arguments {
    fn peer(&self) -> Option<BenchServer> {
        let url = self.peer.as_ref().filter(|peer| is_url(peer));
        url.map(|url| {
            BenchServer::Peer(Peer {
                url: url.clone(),
                otlp: self.peer_otlp.clone(),
                pid: self.peer_pid,
                settle: Duration::from_secs(self.peer_settle_seconds),
            })
        })
    }

    /// Returns the absolute path of the peer, if it is given as a binary.
    fn peer_binary(&self) -> anyhow::Result<Option<PathBuf>> {
        let Some(peer) = self.peer.as_ref().filter(|peer| !is_url(peer)) else {
            ensure!(
                !self.peer_only,
                "--peer-only needs the path of a Tempo binary as --peer"
            );
            return Ok(None);
        };
        let path = Path::new(peer).canonicalize();
        let path =
            path.with_context(|| format!("the peer `{peer}` is neither a URL nor a file"))?;
        Ok(Some(path))
    }
}

fn is_url(peer: &str) -> bool {
    peer.contains("://")
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // A signal drops the future, which kills the servers that it has started and deletes their data.
    tokio::select! {
        result = Box::pin(run(&arguments)) => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    bail!("the benchmark was interrupted")
}

async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let corpus = Corpus::open(&arguments.corpus)?;
    if let Some(jars) = &arguments.roles {
        let takt = arguments.takt.canonicalize()?;
        println!(
            "{}",
            Box::pin(roles::run(&takt, jars, &corpus, arguments.spans)).await?
        );
        return Ok(());
    }
    if arguments.scale {
        let (takt, before) = (arguments.takt.canonicalize()?, arguments.before.as_deref());
        let table = scale::run(&takt, before, &corpus, arguments.spans).await?;
        println!("{table}");
        return Ok(());
    }
    let tempo = arguments.peer_binary()?;
    if !arguments.peer_only {
        Box::pin(measure_and_scan(arguments, &corpus)).await?;
    }
    if let Some(tempo) = tempo {
        let takt = arguments.takt.canonicalize()?;
        let workload = compare::Workload::new(&corpus, arguments.spans, arguments.concurrency)?;
        let report = Box::pin(compare::run(&takt, &tempo, &workload)).await?;
        println!("\n{}", report.table);
        ensure!(
            report.mismatches.is_empty(),
            "some queries cannot be compared:\n{}",
            report.mismatches.join("\n")
        );
    }
    Ok(())
}

/// Measures ingestion, queries and scans, and prints them beside the baseline and a peer that is given by URL.
async fn measure_and_scan(arguments: &Arguments, corpus: &Corpus) -> anyhow::Result<()> {
    let before = figures::time_reference_work(corpus)?;
    let start = async |more| BenchServer::start(&arguments.takt, more, &arguments.format).await;
    let mut own = measure(start("").await?, arguments, corpus).await?;
    own.extend(measure_scans(start(ONE_THREAD).await?, arguments, corpus).await?);
    let reference = before.min(figures::time_reference_work(corpus)?);
    let mut peer = Vec::new();
    if let Some((one, other)) = arguments.peer().zip(arguments.peer()) {
        peer = measure(one, arguments, corpus).await?;
        peer.extend(measure_scans(other, arguments, corpus).await?);
    }
    let now = CostRatios::from_measurements(&own, reference);
    let is_usual = (arguments.spans, arguments.scan_spans, &*arguments.format)
        == (SPANS, SCAN_SPANS, "native")
        && (&*arguments.corpus, arguments.concurrency) == (CORPUS.as_ref(), CONCURRENCY);
    let committed = (is_usual && !arguments.record).then(|| CostRatios::read(&arguments.figures));
    let committed = committed.transpose()?;
    println!(
        "{}",
        render_table(&own, &peer, committed.as_ref().map(|it| (&now, it)))
    );
    println!("The reference took {reference:.1?}.");
    committed.inspect(|committed| print!("{}", now.regression_report(committed)));
    if arguments.record {
        now.write(&arguments.figures)?;
    }
    Ok(())
}

/// Sends the spans for the scans, waits until they are stored, and times the queries.
async fn measure_scans(
    mut target: BenchServer,
    arguments: &Arguments,
    corpus: &Corpus,
) -> anyhow::Result<Vec<Measurement>> {
    if arguments.scan_spans == 0 {
        return Ok(Vec::new());
    }
    let (otlp, spans) = ([target.otlp_url()], 0..arguments.scan_spans);
    let spans = load::send(&otlp, corpus, spans, arguments.concurrency, APART)
        .await?
        .spans;
    target.wait_until_stored(spans).await?;
    let rounds = spans.div_ceil(corpus.span_count()) as u64;
    let end = load::now()?.as_secs() + 60;
    scans::measure_queries(
        &mut target,
        spans,
        end - rounds * APART.as_secs() - 3600..end,
    )
    .await
}

async fn measure(
    mut target: BenchServer,
    arguments: &Arguments,
    corpus: &Corpus,
) -> anyhow::Result<Vec<Measurement>> {
    let before = target.usage()?;
    let sent = load::send(
        &[target.otlp_url()],
        corpus,
        0..arguments.spans,
        arguments.concurrency,
        Duration::ZERO,
    )
    .await?;
    let stored = target.wait_until_stored(sent.spans).await?;
    let after = target.usage()?;
    let latencies = queries::measure_queries(&mut target, &sent.traces).await?;
    let numbers = BenchResults {
        sent,
        cpu_seconds: before
            .zip(after)
            .map(|(before, after)| after.cpu_seconds - before.cpu_seconds),
        peak_bytes: after.map(|after| after.peak_resident_bytes),
        stored,
        latencies,
    };
    Ok(numbers.measurements())
}
