//! `takt demo`: sends the traces of a fictional delivery service that has an incident.

mod system;
mod traffic;

use std::time::Duration;

use takt_kit::{Clock as _, SystemClock, ids};
use takt_model::UnixNano;

use self::traffic::DemoTraffic;
use crate::send::{DestinationArgs, OtlpClient, deliver};

const HISTORY: Duration = Duration::from_secs(2 * 3600);
/// Time from the start of the incident to the end of the history.
const INCIDENT_AGE: Duration = Duration::from_secs(20 * 60);
/// Longest period whose traces are sent in one request.
const MAX_BATCH_PERIOD: Duration = Duration::from_secs(5 * 60);
/// Minimum age of a trace that is sent, so that no span ends in the future.
const EXPORT_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    destination: DestinationArgs,
    /// After the history, keep sending new traces until interrupted. The incident continues.
    #[arg(long)]
    live: bool,
}

/// Runs the command.
///
/// # Errors
/// Fails if the endpoint is invalid, or any span was not delivered.
pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let client = args.destination.client()?;
    let now = SystemClock.now();
    let mut traffic = traffic_ending_at(now, ids::random_seed());
    let spans = send_until(&client, &mut traffic, now).await?;
    println!(
        "Sent {spans} spans: two hours of a delivery service, with an incident that began 20 minutes ago.\n\
         To see its cause, open the console (by default at http://127.0.0.1:3200) or run `takt query incidents`."
    );
    if args.live {
        println!("Sending live traffic. Press Ctrl-C to stop.");
        tokio::select! {
            result = send_live(&client, &mut traffic) => result?,
            signal = crate::signals::wait_for_stop() => signal?,
        }
    }
    Ok(())
}

fn traffic_ending_at(end: UnixNano, id_seed: u64) -> DemoTraffic {
    DemoTraffic::new(end.minus(HISTORY), end.minus(INCIDENT_AGE), id_seed)
}

/// Sends the remaining traces that have ended by `now`. Returns the number of their spans.
async fn send_until(
    client: &OtlpClient,
    traffic: &mut DemoTraffic,
    now: UnixNano,
) -> anyhow::Result<u64> {
    let end = now.minus(EXPORT_DELAY);
    let mut spans = 0;
    while traffic.next_start() < end {
        let batch_end = traffic.next_start().plus(MAX_BATCH_PERIOD).min(end);
        spans += deliver(client, traffic.generate_until(batch_end)).await?;
    }
    Ok(spans)
}

async fn send_live(client: &OtlpClient, traffic: &mut DemoTraffic) -> anyhow::Result<()> {
    loop {
        tokio::time::sleep(EXPORT_DELAY).await;
        send_until(client, traffic, SystemClock.now()).await?;
    }
}

#[cfg(test)]
mod tests;
