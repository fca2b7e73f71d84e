//! The crash test: writers send numbered spans while the server is killed, stopped and starved of
//! disk; afterwards every acknowledged span must be there exactly once, by trace id and by search.
//!
//! A request without an answer is sent again until it has one, as OpenTelemetry exporters do, so
//! what was stored twice would be seen twice.

mod crash_test;
mod disk;
pub(crate) mod ledger;
pub(crate) mod writer;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use takt_testkit::Signal;

use crate::random::Random;
use crash_test::CrashTest;

/// Flushes blocks constantly, so that kills hit every stage of writing one.
const BUSY: &str = "
ingest: { max_block_age: 1s, trace_idle: 200ms }
compaction: { cycle: 1s, compacted_block_retention: 1s }
journal: { segment_bytes: 1MiB }
overrides: { defaults: { ingestion: { rate_limit_bytes: 1GB, burst_size_bytes: 1GB } } }
query: { search: { max_spans_per_span_set: 0, max_result_limit: 0 } }
";

/// Returns `BUSY` with several flushes per second, so that more kills interrupt one. Every other restart uses it.
fn fast_flush_config() -> String {
    BUSY.replace("max_block_age: 1s", "max_block_age: 200ms")
}

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The server's binary.
    #[arg(long)]
    takt: PathBuf,
    /// How often the server is killed.
    #[arg(long, default_value_t = 30)]
    kills: u32,
    /// How often it is stopped and continued, and once stopped and killed.
    #[arg(long, default_value_t = 5)]
    stops: u32,
    /// Decides every random moment; printed, so that a failure can be run again.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// When the program gives up.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let seed = arguments.seed;
    println!("seed {seed}");
    let all = async {
        run_kill_test(&arguments, Random::new(seed)).await?;
        run_pause_test(&arguments, Random::new(seed ^ 1)).await?;
        disk::run_full_disk_test(&arguments.takt).await?;
        disk::run_external_fill_test(&arguments.takt).await?;
        disk::run_full_block_disk_test(&arguments.takt).await
    };
    match tokio::time::timeout(Duration::from_secs(arguments.seconds), all).await {
        Ok(result) => result,
        Err(_) => anyhow::bail!("not done after {} s", arguments.seconds),
    }
}

/// SIGKILL at random moments.
async fn run_kill_test(arguments: &Arguments, mut random: Random) -> anyhow::Result<()> {
    let mut crash_test = CrashTest::start(&arguments.takt, BUSY, 4).await?;
    for kill in 0..arguments.kills {
        tokio::time::sleep(random.between(Duration::ZERO, Duration::from_millis(1500))).await;
        crash_test.server.kill()?;
        let options = if kill % 2 == 0 {
            &fast_flush_config()
        } else {
            BUSY
        };
        crash_test.server.configure(options)?;
        crash_test.server.run().await?;
    }
    let outcome = crash_test.finish().await?;
    ensure!(
        outcome.spans > 0 && outcome.blocks > 0,
        "nothing was tested: {outcome}"
    );
    println!("killed {} times: {outcome}", arguments.kills);
    Ok(())
}

/// Pauses the server with SIGSTOP at random moments, often enough to hit a flush. Kills it during the last pause.
async fn run_pause_test(arguments: &Arguments, mut random: Random) -> anyhow::Result<()> {
    let mut crash_test = CrashTest::start(&arguments.takt, BUSY, 4).await?;
    for _ in 0..arguments.stops {
        tokio::time::sleep(random.between(Duration::from_millis(200), Duration::from_millis(1500)))
            .await;
        crash_test.server.signal(Signal::Stop)?;
        tokio::time::sleep(random.between(Duration::from_millis(500), Duration::from_millis(2000)))
            .await;
        crash_test.server.signal(Signal::Continue)?;
    }
    crash_test.server.signal(Signal::Stop)?;
    crash_test.server.kill()?;
    crash_test.server.run().await?;
    let outcome = crash_test.finish().await?;
    ensure!(
        outcome.spans > 0 && outcome.blocks > 0,
        "nothing was tested: {outcome}"
    );
    println!(
        "stopped {} times and killed while stopped: {outcome}",
        arguments.stops
    );
    Ok(())
}
