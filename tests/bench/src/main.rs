//! Measures the real server end to end: the shop corpus at full rate over gRPC, from acceptance to
//! block written, then questions to what is stored; and TraceQL over many spans, by one thread, with
//! warm columns and cold. Prints a Markdown table, and what has become slower.
#![expect(clippy::print_stdout, reason = "a program reports on standard output")]

mod figures;
mod load;
mod numbers;
mod questions;
mod roles;
mod scale;
mod scans;
mod target;

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use takt_testkit::Corpus;

use crate::figures::{Figure, Ratios, table};
use crate::numbers::Numbers;
use crate::target::{Peer, Target};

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
    #[arg(long, default_value = "tests/bench/figures.tsv")]
    figures: PathBuf,
    /// Write those of this run there instead.
    #[arg(long, conflicts_with_all = ["spans", "scan_spans", "concurrency", "format", "corpus"])]
    record: bool,
    /// A second server that is asked the same: the base of its HTTP API.
    #[arg(long)]
    peer: Option<String>,
    /// Where the second server takes OTLP over gRPC.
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

/// Between one time over and the next, so that the spans spread over hours.
const APART: Duration = Duration::from_secs(60);

/// Scans are measured on one core; answers kept from an earlier round would not be scans.
const ONE_THREAD: &str = "query: { workers: 1, job_cache_bytes: 0 }\n";

impl Arguments {
    fn peer(&self) -> Option<Target> {
        self.peer.as_ref().map(|url| {
            Target::Peer(Peer {
                url: url.clone(),
                otlp: self.peer_otlp.clone(),
                pid: self.peer_pid,
                settle: Duration::from_secs(self.peer_settle_seconds),
            })
        })
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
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
    let before = figures::reference(&corpus)?;
    let start = async |more| Target::start(&arguments.takt, more, &arguments.format).await;
    let mut own = measure(start("").await?, &arguments, &corpus).await?;
    own.extend(scan(start(ONE_THREAD).await?, &arguments, &corpus).await?);
    let reference = before.min(figures::reference(&corpus)?);
    let mut peer = Vec::new();
    if let Some((one, other)) = arguments.peer().zip(arguments.peer()) {
        peer = measure(one, &arguments, &corpus).await?;
        peer.extend(scan(other, &arguments, &corpus).await?);
    }
    let now = Ratios::of(&own, reference);
    let is_usual = (arguments.spans, arguments.scan_spans, &*arguments.format)
        == (SPANS, SCAN_SPANS, "native")
        && (&*arguments.corpus, arguments.concurrency) == (CORPUS.as_ref(), CONCURRENCY);
    let committed = (is_usual && !arguments.record).then(|| Ratios::read(&arguments.figures));
    let committed = committed.transpose()?;
    println!(
        "{}",
        table(&own, &peer, committed.as_ref().map(|it| (&now, it)))
    );
    println!("The reference took {reference:.1?}.");
    committed.inspect(|committed| print!("{}", now.verdict(committed)));
    if arguments.record {
        now.write(&arguments.figures)?;
    }
    Ok(())
}

/// Sends what is scanned, waits until it is stored, and asks.
async fn scan(
    mut target: Target,
    arguments: &Arguments,
    corpus: &Corpus,
) -> anyhow::Result<Vec<Figure>> {
    if arguments.scan_spans == 0 {
        return Ok(Vec::new());
    }
    let (otlp, spans) = ([target.otlp()], 0..arguments.scan_spans);
    let spans = load::send(&otlp, corpus, spans, arguments.concurrency, APART)
        .await?
        .spans;
    target.settled(spans).await?;
    let rounds = spans.div_ceil(corpus.spans()) as u64;
    let end = load::now()?.as_secs() + 60;
    scans::ask(
        &mut target,
        spans,
        end - rounds * APART.as_secs() - 3600..end,
    )
    .await
}

async fn measure(
    mut target: Target,
    arguments: &Arguments,
    corpus: &Corpus,
) -> anyhow::Result<Vec<Figure>> {
    let before = target.usage()?;
    let sent = load::send(
        &[target.otlp()],
        corpus,
        0..arguments.spans,
        arguments.concurrency,
        Duration::ZERO,
    )
    .await?;
    let stored = target.settled(sent.spans).await?;
    let after = target.usage()?;
    let asked = questions::ask(&mut target, &sent.traces).await?;
    let numbers = Numbers {
        sent,
        cpu_seconds: before
            .zip(after)
            .map(|(before, after)| after.cpu_seconds - before.cpu_seconds),
        peak_bytes: after.map(|after| after.peak_resident_bytes),
        stored,
        asked,
    };
    Ok(numbers.figures())
}
