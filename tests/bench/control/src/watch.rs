//! Measures how long a change takes to reach all subscribers of one replica.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::control_service_client::ControlServiceClient;
use takt_control_wire::takt::control::v1::subscribe_request::Said;
use takt_domain::{Command, CommandId, tenants};
use takt_kit::{SystemClock, Tasks};
use takt_log::{LogDependencies, LogHandle, Proposal, Settings};
use takt_model::{Limits, TenantId};
use takt_server::ControlServices;
use takt_views::Views;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use uuid::Uuid;

use crate::ResultRow;

const DECISIONS: u64 = 50;
const TIMEOUT: Duration = Duration::from_secs(30);

/// A revision, and the time at which a subscriber received it.
type ReceivedRevision = (u64, Instant);

/// Runs the benchmark with real disk syncs and a TCP connection for each subscriber.
pub(crate) async fn measure(subscribers: usize) -> anyhow::Result<Vec<ResultRow>> {
    let dir = tempfile::tempdir()?;
    let tasks = Tasks::default();
    let (clock, mut registry) = (Arc::new(SystemClock), Registry::default());
    let settings = Settings::new(dir.path().into());
    let log = takt_log::open(
        settings,
        LogDependencies::new(clock.clone()),
        &tasks,
        &mut registry,
    )
    .await?;
    let settings = takt_views::Settings::default();
    let views = Views::start(log.clone(), settings, &tasks, &mut registry).await?;
    let services = ControlServices::new(log.clone(), views, clock, Limits::default());
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = format!("http://{}", listener.local_addr()?);
    let serving = Server::builder()
        .add_service(services.subscription_service())
        .serve_with_incoming_shutdown(
            TcpIncoming::from(listener).with_nodelay(Some(true)),
            tasks.stopped(),
        );
    tasks.spawn("serving", serving);

    let (has, mut had) = mpsc::channel(subscribers * 4);
    for _ in 0..subscribers {
        let channel = Channel::from_shared(address.clone())?.connect().await?;
        tasks.spawn("subscriber", run_subscriber(channel, has.clone()));
    }
    wait_for_revision(&mut had, subscribers, 0).await?;
    let mut took = Vec::new();
    for number in 1..=DECISIONS {
        let answered = create_tenant(&log, number).await?;
        let last = wait_for_revision(&mut had, subscribers, number).await?;
        took.push(last.saturating_duration_since(answered));
    }
    took.sort_unstable();
    tasks.stop();
    drop((log, services));
    tasks.drain(Duration::from_secs(10)).await;
    let at = |part: usize| took.get(took.len() * part / 100).copied();
    let (median, worst) = (at(50).unwrap_or_default(), took.last().copied());
    Ok(vec![ResultRow {
        name: format!("a decision reaches the last of {subscribers} subscribers"),
        figure: format!(
            "median {median:.1?}, worst {:.1?}",
            worst.unwrap_or_default()
        ),
        target: "≤ 100 ms",
        bottleneck: "writes to as many sockets, both ends on the same processors",
    }])
}

/// Subscribes, and reports each new revision to `has`.
async fn run_subscriber(
    channel: Channel,
    has: mpsc::Sender<ReceivedRevision>,
) -> anyhow::Result<()> {
    let begin = wire::SubscribeRequest {
        said: Some(Said::Begin(wire::Begin::default())),
    };
    let said = futures::stream::iter([begin]);
    let mut told = ControlServiceClient::new(channel)
        .subscribe(said)
        .await?
        .into_inner();
    let mut known = None;
    // The stream ends with an error when the benchmark stops the server.
    while let Ok(Some(heard)) = told.message().await {
        let revision = heard.position.unwrap_or_default().revision;
        if known != Some(revision) {
            known = Some(revision);
            if has.send((revision, Instant::now())).await.is_err() {
                break;
            }
        }
    }
    Ok(())
}

async fn create_tenant(log: &LogHandle, number: u64) -> anyhow::Result<Instant> {
    let tenant = TenantId::new(&format!("t{number}"))?;
    let proposal = Proposal {
        id: CommandId(Uuid::from_u128(u128::from(number))),
        actor: "bench".to_owned(),
        fingerprint: None,
        command: Command::Tenant(tenants::Command::create(tenant)),
        dry_run: false,
    };
    log.propose(proposal).await?;
    Ok(Instant::now())
}

/// Waits until all subscribers have the revision `wanted`, and returns when the last one received it.
async fn wait_for_revision(
    had: &mut mpsc::Receiver<ReceivedRevision>,
    subscribers: usize,
    wanted: u64,
) -> anyhow::Result<Instant> {
    let mut last = Instant::now();
    let mut have = 0;
    while have < subscribers {
        let (revision, at) = timeout(TIMEOUT, had.recv())
            .await?
            .context("the subscribers ended")?;
        ensure!(revision == wanted, "{revision} instead of {wanted}");
        last = if have == 0 { at } else { last.max(at) };
        have += 1;
    }
    Ok(last)
}
