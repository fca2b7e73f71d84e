//! `takt top`: shows the live activity of running processes, from their `/metrics` and `/status/queries`.

mod exposition;
mod frame;

use std::collections::VecDeque;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use console::Term;
use futures::future::join_all;
use takt_endpoints::responses::SlowQuery;
use takt_endpoints::table::{METRICS, SLOWEST_QUERIES};
use tokio::time::Instant;

use self::exposition::MetricSamples;
use self::frame::TopScreen;
use crate::ctl::{ConnectionArgs, StatusPageClient};
use crate::terminal::screen::TerminalScreen;

/// Default time over which rates are calculated. OpenTelemetry SDKs send a batch every five seconds,
/// so a shorter time often contains none.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Default number of times that a terminal is refreshed in one `RATE_WINDOW`.
const REFRESHES_PER_WINDOW: u32 = 5;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Addresses of the processes to aggregate. Use each process's own address, not a load balancer. Defaults to `--endpoint`.
    #[arg(value_name = "URL")]
    processes: Vec<String>,
    /// Refresh interval, over which rates are calculated. By default, rates cover 10 seconds, and a terminal is refreshed every 2 seconds.
    #[arg(long, value_parser = parse_interval)]
    interval: Option<Duration>,
    /// Print one interval and exit. This is the default when the output is not a terminal.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// A snapshot of one process's metrics and slowest queries.
struct ProcessSnapshot {
    at: Instant,
    samples: MetricSamples,
    slowest: Vec<SlowQuery>,
}

/// Runs `takt top`: redraws the activity of the processes after each interval. With `--once`, or if the output is not a
/// terminal, prints one screen and returns.
///
/// # Errors
/// Fails if no process can be read at the start. Later, a process that does not respond is only named on the screen.
pub(crate) async fn run(mut args: Args) -> Result<()> {
    let pages = args.connection.status_client()?;
    if args.processes.is_empty() {
        args.processes.push(args.connection.endpoint().to_owned());
    }
    args.processes
        .iter()
        .try_for_each(|it| crate::ctl::ensure_no_credentials(it))?;
    let fetch_all = || {
        join_all(
            args.processes
                .iter()
                .map(|process| fetch_snapshot(&pages, process)),
        )
    };
    let mut before = fetch_all().await;
    if before.iter().all(Result::is_err) {
        before.swap_remove(0)?;
    }
    let mut terminal = Term::buffered_stdout();
    let once = args.once || !terminal.is_term();
    let (interval, intervals_per_window) = refresh_schedule(args.interval, once);
    let mut history = VecDeque::from([before]);
    loop {
        tokio::time::sleep(interval).await;
        let now = fetch_all().await;
        let mut frame = TopScreen::default();
        for (process, now) in now.iter().enumerate() {
            let oldest = history.iter().find_map(|all| all[process].as_ref().ok());
            frame.add_snapshot(oldest, now);
        }
        if once {
            let text = frame.draw(&TerminalScreen::for_stdout(), usize::MAX);
            return Ok(std::io::stdout().write_all(text.as_bytes())?);
        }
        let (rows, _) = terminal.size();
        terminal.clear_screen()?;
        terminal.write_all(
            frame
                .draw(&TerminalScreen::for_stdout(), rows.into())
                .as_bytes(),
        )?;
        terminal.flush()?;

        history.push_back(now);
        if history.len() > intervals_per_window as usize {
            history.pop_front();
        }
    }
}

/// Returns the time between snapshots, and the number of such intervals that rates cover.
fn refresh_schedule(requested: Option<Duration>, once: bool) -> (Duration, u32) {
    match requested {
        Some(interval) => (interval, 1),
        None if once => (RATE_WINDOW, 1),
        None => (RATE_WINDOW / REFRESHES_PER_WINDOW, REFRESHES_PER_WINDOW),
    }
}

async fn fetch_snapshot(pages: &StatusPageClient, process: &str) -> Result<ProcessSnapshot> {
    let samples = MetricSamples::parse(&pages.get_text(process, METRICS.path).await?);
    let at = Instant::now();
    let slowest = serde_json::from_str(&pages.get_text(process, SLOWEST_QUERIES.path).await?);
    Ok(ProcessSnapshot {
        at,
        samples,
        slowest: slowest.with_context(|| {
            format!("`{process}` returned an unexpected response; check that it is a Takt server")
        })?,
    })
}

fn parse_interval(text: &str) -> Result<Duration> {
    let interval = takt_model::parse_duration(text)?;
    ensure!(
        interval >= Duration::from_millis(100),
        "the interval must be at least 100ms"
    );
    Ok(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_two_batches_of_an_sdk_unless_an_interval_is_given() {
        for once in [true, false] {
            let (interval, count) = refresh_schedule(None, once);
            assert_eq!(interval * count, Duration::from_secs(10));

            let second = Duration::from_secs(1);
            assert_eq!(refresh_schedule(Some(second), once), (second, 1));
        }
    }
}
