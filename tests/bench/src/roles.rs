//! What each role costs over a real broker, how soon a span is found, and how fast a backlog is read.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::{
    Broker, Corpus, Deployment, Replay, Server, Stored, eventually, spans_by_trace,
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::load;
use crate::numbers::percentiles;
use crate::target::{OPTIONS, SETTLE_BUDGET};

const NODES: [(&str, &str); 5] = [
    ("control", "control-plane"),
    ("distributor", "distributor"),
    ("live", "live-store"),
    ("builder", "block-builder"),
    ("frontend", "query-frontend"),
];
const PARTITIONS: u32 = 4;
const SENDERS: usize = 16;
const PROBES: usize = 1000;
/// Between two of them: with requests of 250 kB, some 10 MB/s in all.
const PROBE_EVERY: Duration = Duration::from_millis(25);
/// Of each process.
const MAX_MEMORY: &str = "1GiB";

/// The table.
#[expect(clippy::cast_precision_loss, reason = "shown with a few digits")]
pub(crate) async fn run(
    takt: &Path,
    jars: &Path,
    corpus: &Corpus,
    spans: usize,
) -> anyhow::Result<String> {
    let dir = TempDir::new()?;
    let brokers = Broker::start(jars, dir.path(), 1, "").await?;
    let more = format!("  max_memory: {MAX_MEMORY}\n{OPTIONS}");
    let mut deployment = Deployment::new(takt, dir.path(), &brokers, &more)?;
    deployment.ingest = ", max_block_age: 20s".to_owned();
    let mut all = deployment.start(Some(PARTITIONS), NODES).await?;
    Deployment::settled(&all[1], PARTITIONS as usize, 1).await?;
    let otlp = [all[1].otlp_grpc()];
    let send = |spans| load::send(&otlp, corpus, spans, SENDERS, Duration::ZERO);
    let stored = async |spans: usize| {
        let is_stored = || async {
            let stored = Stored::under(&deployment.blocks())?.spans;
            ensure!(stored == spans, "{stored} of {spans} spans are in blocks");
            Ok(())
        };
        eventually(SETTLE_BUDGET, is_stored).await
    };

    // Memory costs most when it is first used, and the broker's code when it is first run.
    let mut total = send(0..spans).await?.spans;
    stored(total).await?;
    let before = all
        .iter()
        .map(Server::usage)
        .collect::<Result<Vec<_>, _>>()?;
    let sent = send(spans..3 * spans).await?;
    total += sent.spans;
    stored(total).await?;
    let mut out = String::from("| | |\n|---|---|\n");
    for ((server, (_, role)), before) in all.iter().zip(NODES).zip(before) {
        let cpu = (server.usage()?.cpu_seconds - before.cpu_seconds) / (sent.bytes as f64 / 1e9);
        writeln!(
            out,
            "| `{role}`, processor seconds per GB of OTLP | {cpu:.1} |"
        )?;
    }
    let (acknowledged, found) = probe(&all[1], &all[4], corpus).await?;
    writeln!(
        out,
        "| acknowledged within, median / p99 | {} |",
        percentiles(&acknowledged)
    )?;
    writeln!(
        out,
        "| from then until found by trace id, median / p99 | {} |",
        percentiles(&found)
    )?;

    total += (0..PROBES)
        .map(|it| corpus.spans_of(it % corpus.len()))
        .sum::<usize>();
    let [_, _, live, builder, frontend] = &mut all;
    builder.stop().await?;
    live.stop().await?;
    let backlog = send(3 * spans..13 * spans).await?;
    let began = Instant::now();
    builder.spawn()?;
    live.spawn()?;
    let partial = caught_up(frontend).await?;
    let (took, bytes) = (began.elapsed(), backlog.bytes as f64);
    let [live, builder] =
        [live.usage()?, builder.usage()?].map(|it| it.peak_resident_bytes / 1_000_000);
    ensure!(partial > 0, "no answer was partial");
    all_are_found(frontend, total + backlog.spans).await?;
    writeln!(
        out,
        "| a backlog of {:.1} GB until answers are whole; {partial} were partial | {took:.1?}: {:.0} MB/s |",
        bytes / 1e9,
        bytes / took.as_secs_f64() / 1e6,
    )?;
    writeln!(
        out,
        "| peak memory meanwhile, live store / block builder, of {MAX_MEMORY} each | {live} / {builder} MB |"
    )?;
    Ok(out)
}

/// How long requests took until they were acknowledged, and from then until one of their traces was found with all of their spans.
async fn probe(
    distributor: &Server,
    frontend: &Server,
    corpus: &Corpus,
) -> anyhow::Result<(Vec<Duration>, Vec<Duration>)> {
    let (mut sender, client) = (distributor.sender().await?, frontend.client());
    let (mut acknowledged, mut found) = (Vec::new(), Vec::new());
    for probe in 0..PROBES {
        let replay = Replay {
            salt: u64::MAX - probe as u64,
            shift: load::shift_to_now(corpus.newest())?,
        };
        let request = corpus.request(probe % corpus.len(), replay);
        let Some((trace, spans)) = spans_by_trace(&request)?.pop_last() else {
            continue;
        };
        let began = Instant::now();
        sender.send(request).await?;
        acknowledged.push(began.elapsed());
        let since = Instant::now();
        while !client
            .span_ids(&trace)
            .await
            .is_ok_and(|ids| ids.len() == spans)
        {
            ensure!(
                since.elapsed() < SETTLE_BUDGET,
                "trace {trace} is not found"
            );
        }
        found.push(since.elapsed());
        sleep(PROBE_EVERY.saturating_sub(began.elapsed())).await;
    }
    Ok((acknowledged, found))
}

/// How many answers were partial before the first whole one.
async fn caught_up(frontend: &Server) -> anyhow::Result<usize> {
    for partial in 0..3600 {
        let answer = frontend.client().get("/api/traces/1").await?;
        if answer.status == 404 && answer.partial.is_none() {
            return Ok(partial);
        }
        sleep(Duration::from_millis(250)).await;
    }
    anyhow::bail!("answers stay partial")
}

async fn all_are_found(frontend: &Server, spans: usize) -> anyhow::Result<()> {
    let now = load::now()?.as_secs();
    let (start, end) = ((now - 7200).to_string(), (now + 60).to_string());
    let question = [
        ("q", "{ } | count_over_time()"),
        ("start", &start),
        ("end", &end),
    ];
    let answer = frontend
        .client()
        .get_with("/api/metrics/query", &question)
        .await?;
    let found = answer.json()?["series"][0]["value"]
        .as_f64()
        .unwrap_or_default();
    ensure!(
        format!("{found:.0}") == spans.to_string(),
        "of {spans} spans: {}",
        answer.text()
    );
    Ok(())
}
