//! Checks that the data plane keeps working, even across a restart, while the control plane is down.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::cluster_service_client::ClusterServiceClient;
use takt_control_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_control_wire::takt::admin::v1::tenant_service_client::TenantServiceClient;
use tokio::time::{Instant, sleep};
use tonic::Request;
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::transport::Channel;

use crate::{
    Corpus, ReplayOptions, Sender, Server, TIMEOUT, Work, eventually, free_ports, spans_by_trace,
};

/// The tenant of requests that name none.
const TENANT: &str = "single-tenant";
/// The outage lasts at least until this many requests have been sent and found.
const MIN_REQUESTS: usize = 3;
const BETWEEN: Duration = Duration::from_millis(500);

/// The measurements of an outage test.
#[derive(Debug, Clone, Copy)]
pub struct OutageReport {
    /// Age of the data plane's copy of the settings at the end of the outage, according to its metric.
    pub view_age_seconds: f64,
    /// Number of requests that were accepted and then found during the outage, plus one.
    pub requests: usize,
    /// Total size of the acknowledged requests, which equals the usage in the ledger at the end.
    pub received_bytes: u64,
    /// The longest time from a decision to the data plane acting on it, before or after the outage.
    pub arrived_within: Duration,
}

/// Runs both planes as processes under `dir` and kills the control plane for the duration `away`. Restarts the data
/// plane halfway through.
///
/// # Errors
/// Fails if a guarantee is violated. The error says which.
pub async fn run_outage(
    binary: &Path,
    dir: &Path,
    corpus: &Corpus,
    away: Duration,
) -> anyhow::Result<OutageReport> {
    let mut control = ControlPlane::start(binary, &create_subdir(dir, "control")?).await?;
    let follow = format!(
        "control: {{ addresses: {} }}\nmetering: {{ report_every: 500ms }}\n",
        control.nodes
    );
    let mut data = Server::start(binary, &create_subdir(dir, "data")?, &follow).await?;
    control.change_tenant(TenantChange::Create).await?;
    control.change_tenant(TenantChange::Suspend).await?;
    let mut bytes = 0;
    let suspended = wait_for_acceptance(&data, corpus, false, &mut bytes).await?;
    let before_last_update = Instant::now();
    control.change_tenant(TenantChange::Resume).await?;
    let resumed = wait_for_acceptance(&data, corpus, true, &mut bytes).await?;
    wait_for_readiness(&data, "control plane connected").await?;

    control.server.kill()?;
    wait_for_readiness(&data, "control plane unreachable").await?;
    let gone = Instant::now();
    let mut requests = 1;
    let mut restarted = false;
    while gone.elapsed() < away || !restarted || requests <= MIN_REQUESTS {
        if !restarted && requests > 1 && gone.elapsed() >= away / 2 {
            data.stop().await?;
            data.run()
                .await
                .context("restarting without a control plane")?;
            restarted = true;
        }
        send_and_find(&data, corpus, requests, &mut bytes).await?;
        requests += 1;
        sleep(BETWEEN.min(away.saturating_sub(gone.elapsed()))).await;
    }
    let view_age_seconds = check_view_age(&data, before_last_update..gone).await?;

    control.server.run().await?;
    wait_for_readiness(&data, "control plane connected").await?;
    control.change_tenant(TenantChange::Suspend).await?;
    let suspended_again = wait_for_acceptance(&data, corpus, false, &mut bytes).await?;
    crate::settle_for(&[&control.server, &data], Work::Usage).await?;
    let metered = control.received_bytes().await?;
    ensure!(
        metered == bytes,
        "{metered} of {bytes} bytes are in the ledger"
    );
    Ok(OutageReport {
        view_age_seconds,
        requests,
        received_bytes: bytes,
        arrived_within: suspended.max(resumed).max(suspended_again),
    })
}

/// Waits until the process is ready, and `/ready` contains `text`.
async fn wait_for_readiness(data: &Server, text: &str) -> anyhow::Result<()> {
    eventually(TIMEOUT, || async {
        let ready = data.client().get("/ready").await?;
        ensure!(
            ready.status == 200 && ready.text().contains(text),
            "{}",
            ready.text()
        );
        Ok(())
    })
    .await
}

fn create_subdir(dir: &Path, name: &str) -> anyhow::Result<std::path::PathBuf> {
    let dir = dir.join(name);
    fs::create_dir_all(&dir)?;
    Ok(dir)
}

#[derive(Debug, Clone, Copy)]
enum TenantChange {
    Create,
    Suspend,
    Resume,
}

/// A control plane of one voter that other nodes can follow.
#[derive(Debug)]
pub struct ControlPlane {
    pub server: Server,
    /// The address that other nodes connect to.
    pub nodes: String,
}

impl ControlPlane {
    /// Starts one with its data in `dir`.
    ///
    /// # Errors
    /// Fails if it does not become ready.
    pub async fn start(binary: &Path, dir: &Path) -> anyhow::Result<Self> {
        let [port] = free_ports()?;
        let nodes = format!("127.0.0.1:{port}");
        let listen = format!("control: {{ listen_address: {nodes} }}\n");
        let mut server = Server::prepare(binary, dir, &listen)?;
        server.spawn()?;
        let mut control = Self { server, nodes };
        eventually(TIMEOUT, || control.bootstrap()).await?;
        control.server.wait_until_ready().await?;
        Ok(control)
    }

    async fn bootstrap(&self) -> anyhow::Result<()> {
        let mut cluster =
            ClusterServiceClient::with_interceptor(self.channel()?, self.auth_interceptor()?);
        let bootstrap = wire::BootstrapClusterRequest::default();
        cluster.bootstrap_cluster(bootstrap).await?;
        Ok(())
    }

    fn channel(&self) -> anyhow::Result<Channel> {
        let address = format!("http://{}", self.server.grpc_address());
        Ok(Channel::from_shared(address)?.connect_lazy())
    }

    /// Puts the admin token into requests.
    fn auth_interceptor(&self) -> anyhow::Result<impl Interceptor + use<>> {
        let token = fs::read_to_string(self.server.data_path("control/admin.token"))?;
        let bearer: MetadataValue<_> = format!("Bearer {}", token.trim()).parse()?;
        Ok(move |mut request: Request<()>| {
            let headers = request.metadata_mut();
            headers.insert("authorization", bearer.clone());
            Ok(request)
        })
    }

    /// Returns the tenant's received bytes according to the ledger.
    async fn received_bytes(&self) -> anyhow::Result<u64> {
        let mut ledger =
            LedgerServiceClient::with_interceptor(self.channel()?, self.auth_interceptor()?);
        let request = wire::GetUsageRequest {
            tenant: TENANT.to_owned(),
            ..wire::GetUsageRequest::default()
        };
        let usage = ledger.get_usage(request).await?.into_inner().usage;
        let months = usage
            .iter()
            .filter_map(|of| of.quantities.get("received_bytes"));
        Ok(months.sum())
    }

    async fn change_tenant(&self, decision: TenantChange) -> anyhow::Result<()> {
        let mut tenants =
            TenantServiceClient::with_interceptor(self.channel()?, self.auth_interceptor()?);
        let tenant = TENANT.to_owned();
        match decision {
            TenantChange::Create => {
                let create = wire::CreateTenantRequest {
                    tenant,
                    ..wire::CreateTenantRequest::default()
                };
                tenants.create_tenant(create).await?;
            }
            TenantChange::Suspend => {
                let suspend = wire::SuspendTenantRequest {
                    tenant,
                    ..wire::SuspendTenantRequest::default()
                };
                tenants.suspend_tenant(suspend).await?;
            }
            TenantChange::Resume => {
                let resume = wire::ResumeTenantRequest {
                    tenant,
                    ..wire::ResumeTenantRequest::default()
                };
                tenants.resume_tenant(resume).await?;
            }
        }
        Ok(())
    }
}

/// Waits until the data plane accepts spans (if `taken`) or rejects them, and returns the time that this took.
async fn wait_for_acceptance(
    data: &Server,
    corpus: &Corpus,
    taken: bool,
    bytes: &mut u64,
) -> anyhow::Result<Duration> {
    let decided = Instant::now();
    let mut sender = data.sender().await?;
    while send(&mut sender, corpus, 0, bytes).await != taken {
        ensure!(
            decided.elapsed() < TIMEOUT,
            "a decision did not arrive within {TIMEOUT:?}"
        );
        sleep(Duration::from_millis(10)).await;
    }
    Ok(decided.elapsed())
}

/// Returns the request that follows `bytes` accepted bytes. It has new trace IDs, because repeated spans are not billed.
fn new_request(corpus: &Corpus, index: usize, bytes: u64) -> bytes::Bytes {
    let options = ReplayOptions {
        salt: bytes,
        shift: 0,
    };
    corpus.request(index, options)
}

/// Sends a request and returns whether it was fully accepted. If so, adds its size to `bytes`.
async fn send(sender: &mut Sender, corpus: &Corpus, index: usize, bytes: &mut u64) -> bool {
    let request = new_request(corpus, index, *bytes);
    let length = request.len() as u64;
    let sent = sender.send(request).await;
    let taken = sent.is_ok_and(|answer| answer.rejected_spans == 0);
    *bytes += if taken { length } else { 0 };
    taken
}

/// Checks that a request of the corpus is accepted, and that its first trace can be queried.
async fn send_and_find(
    data: &Server,
    corpus: &Corpus,
    index: usize,
    bytes: &mut u64,
) -> anyhow::Result<()> {
    let index = index % corpus.len();
    let spans = spans_by_trace(&new_request(corpus, index, *bytes))?;
    let mut sender = data.sender().await?;
    ensure!(
        send(&mut sender, corpus, index, bytes).await,
        "spans are not taken without a control plane"
    );
    data.settle().await?;
    let (trace, _) = spans.first_key_value().context("a request has spans")?;
    let found = data.client().span_ids(trace).await?;
    ensure!(!found.is_empty(), "trace {trace} is not found");
    Ok(())
}

/// Checks that `/ready` and the log report the outage, and that the view's age dates from a time in
/// `last_confirmed`. Returns the age.
async fn check_view_age(data: &Server, last_confirmed: Range<Instant>) -> anyhow::Result<f64> {
    wait_for_readiness(data, "control plane unreachable").await?;
    let min_age = last_confirmed.end.elapsed().as_secs_f64();
    let age = data.metric_f64("takt_control_view_age_seconds").await?;
    let expected = min_age..=last_confirmed.start.elapsed().as_secs_f64();
    ensure!(
        expected.contains(&age),
        "the view's age is {age} s, and not in {expected:?}"
    );
    ensure!(
        data.log().contains("control plane is unreachable"),
        "the log does not say it"
    );
    Ok(age)
}
