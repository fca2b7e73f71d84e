//! `takt canary`: an end-to-end monitor that sends test traces and checks that queries return them. It runs the checks
//! once (a round) and sets the exit code, or repeats them and serves metrics. `takt serve` can run it as a role.

use std::convert::Infallible;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use axum::Router;
use axum::routing::get;
use futures::FutureExt as _;
use http::header::CONTENT_TYPE;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use takt_canary::{Canary, Client, Metrics, ProbeResult};
use takt_follower::AsyncAction;
use takt_kit::{Clock as _, SystemClock, ids};
use takt_model::{Secret, SecretUrl};
use tokio::net::TcpListener;
use tokio::sync::Mutex;

use crate::config::CanaryConfig;
use crate::query::{self, ServerArgs};

/// Options of the canary.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    server: ServerArgs,
    /// OTLP/HTTP endpoint to send spans to.
    #[arg(long, default_value = "http://127.0.0.1:4318", value_name = "URL")]
    otlp: String,
    /// A second tenant, used to check that other tenants cannot read the canary's traces.
    #[arg(long, value_name = "TENANT")]
    stranger: Option<String>,
    /// Check that the tenant's usage at `/usage_metrics` grows by the amount sent. Requires `cost_attribution.dimensions`, and no other sender for the tenant.
    #[arg(long, requires = "tenant")]
    metered: bool,
    /// Maximum time to wait for a check to pass.
    #[arg(long, default_value_t = CanaryConfig::DEFAULT_PATIENCE_SECONDS, value_name = "SECONDS")]
    patience: u32,
    /// Run continuously and serve `/metrics` on this address. By default, the canary runs one round and exits 1 if a check fails.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// Pause between rounds of checks.
    #[arg(
        long,
        default_value_t = CanaryConfig::DEFAULT_PAUSE_SECONDS,
        value_name = "SECONDS",
        requires = "listen"
    )]
    pause: u32,
}

/// Runs `takt canary`: one round of checks or, with `--listen`, rounds without end.
///
/// # Errors
/// Fails if metrics cannot be served or, when running a single round, if a check fails.
pub(crate) async fn run(args: Args) -> Result<()> {
    let otlp: SecretUrl = args.otlp.parse().context("`--otlp` is not a URL")?;
    let canary = Canary {
        clients: build_clients(&args.server, &otlp)?,
        other_tenant: args.stranger,
        metered_tenant: args.server.tenant.clone().filter(|_| args.metered),
        timeout: Duration::from_secs(args.patience.into()),
    };
    if let Some(address) = args.listen {
        return run_continuously(&canary, address, Duration::from_secs(args.pause.into())).await;
    }
    let findings = canary
        .run_round(ids::random_seed(), SystemClock.now())
        .await;
    findings.iter().try_for_each(print_probe_result)?;
    let failed = findings
        .iter()
        .filter(|finding| finding.outcome.is_err())
        .count();
    ensure!(failed == 0, "{failed} of {} checks failed", findings.len());
    Ok(())
}

/// Repeats the canary's checks with `pause` between rounds, and serves metrics at `address`. Prints only failed checks.
async fn run_continuously(canary: &Canary, address: SocketAddr, pause: Duration) -> Result<()> {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let registry = Arc::new(registry);
    let page = async move || {
        let mut text = String::new();
        let _infallible = encode(&mut text, &registry);
        (
            [(
                CONTENT_TYPE,
                "application/openmetrics-text; version=1.0.0; charset=utf-8",
            )],
            text,
        )
    };
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    println!(
        "serving metrics at http://{}/metrics",
        listener.local_addr()?
    );
    let rounds = async {
        loop {
            for finding in run_round(canary, &metrics).await {
                print_probe_result(&finding)?;
            }
            tokio::time::sleep(pause).await;
        }
    };
    tokio::select! {
        ended = axum::serve(listener, Router::new().route("/metrics", get(page))) => Ok(ended?),
        ended = rounds => ended,
    }
}

/// Returns the function that runs the canary inside a server. That function logs failed checks and keeps running.
///
/// # Errors
/// Fails if the canary's token or CA file is unusable.
pub(crate) fn build_embedded_canary(
    settings: &CanaryConfig,
    registry: &mut Registry,
) -> Result<AsyncAction<Infallible>> {
    let bearer = |token: &Secret| {
        (
            "authorization".to_owned(),
            format!("Bearer {}", token.reveal()),
        )
    };
    let server = ServerArgs {
        endpoint: settings.api_url.reveal().to_string(),
        tenant: Some(settings.tenant.to_string()),
        headers: settings.token.iter().map(bearer).collect(),
        token_file: None,
        ca: settings.ca_file.clone(),
    };
    let otlp = settings.otlp_url.clone();
    let canary = Canary {
        clients: build_clients(&server, &otlp).context("`canary`")?,
        other_tenant: settings.stranger.as_ref().map(ToString::to_string),
        metered_tenant: server.tenant.clone().filter(|_| settings.metered),
        timeout: settings.patience,
    };
    let shared = Arc::new(Mutex::new(EmbeddedCanary {
        canary,
        server,
        otlp,
        metrics: Metrics::register(registry),
        pause: settings.pause,
    }));
    Ok(Box::new(move || {
        let shared = Arc::clone(&shared);
        async move { shared.lock().await.run_and_log_failures().await }.boxed()
    }))
}

/// The canary of a server, with the settings from which it creates its clients.
struct EmbeddedCanary {
    canary: Canary,
    server: ServerArgs,
    otlp: SecretUrl,
    metrics: Metrics,
    pause: Duration,
}

impl EmbeddedCanary {
    async fn run_and_log_failures(&mut self) -> Infallible {
        loop {
            // Pause first, so that a server that is still replaying its journal does not count as failing.
            tokio::time::sleep(self.pause).await;
            if self.server.ca.is_some() {
                self.reload_ca_file();
            }
            for finding in run_round(&self.canary, &self.metrics).await {
                let (kind, check) = (finding.kind.name(), finding.check.name());
                let (trace, why) = (finding.trace, finding.outcome.err());
                tracing::warn!(kind, check, trace, why, "canary check failed");
            }
        }
    }

    fn reload_ca_file(&mut self) {
        match build_clients(&self.server, &self.otlp) {
            Ok(clients) => self.canary.clients = clients,
            Err(error) => {
                tracing::warn!(
                    "cannot reload `canary.ca_file`; using the previous version: {error:#}"
                );
            }
        }
    }
}

/// Creates the canary's two HTTP clients. Both use the same server and tenant, but they share no connection.
fn build_clients(server: &ServerArgs, otlp: &SecretUrl) -> Result<[Client; 2]> {
    let authorization = server
        .headers
        .iter()
        .find(|(name, _)| name == "authorization")
        .map(|(_, value)| Secret::from(value.as_str()));
    let client = || -> Result<Client> {
        let query::client::QueryClient { http, base } = query::client::QueryClient::new(server)?;
        Ok(Client {
            http,
            authorization: authorization.clone(),
            otlp: otlp.clone(),
            api: base.into(),
        })
    };
    Ok([client()?, client()?])
}

/// Runs the canary's checks once, records the results in `metrics`, and returns the checks that failed.
async fn run_round(canary: &Canary, metrics: &Metrics) -> Vec<ProbeResult> {
    let mut findings = canary
        .run_round(ids::random_seed(), SystemClock.now())
        .await;
    for finding in &findings {
        metrics.observe(finding);
    }
    findings.retain(|finding| finding.outcome.is_err());
    findings
}

fn print_probe_result(finding: &ProbeResult) -> Result<()> {
    let outcome = match &finding.outcome {
        Ok(after) => format!("ok after {:.2} s", after.as_secs_f64()),
        Err(reason) => format!(
            "FAILED for {}: {}",
            finding.trace,
            crate::terminal::escape_for_terminal(reason, "")
        ),
    };
    let (kind, check) = (finding.kind.name(), finding.check.name());
    Ok(writeln!(
        std::io::stdout().lock(),
        "{kind:<10}{check:<13}{outcome}"
    )?)
}
