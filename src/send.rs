//! `takt send`: replays trace files to an OTLP endpoint.
//!
//! The command converts files of any supported format to OTLP requests of `--batch` spans. It sends `--rate` spans per
//! second, with `--concurrency` requests in flight, and retries temporary errors. Permanently rejected spans are
//! counted and reported, and make the command fail.

mod batch;
mod client;
mod header;
mod read;
mod replay;
mod rewrite;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::builder::TypedValueParser as _;
use indicatif::{ProgressBar, ProgressStyle};

pub(crate) use client::{OtlpClient, http_client_builder};
pub(crate) use header::{HeaderParser, hide_stray_argument};
pub(crate) use read::TraceFileFormat;
pub(crate) use replay::deliver;
use replay::replay;

/// Replays trace files: OTLP protobuf frames, OTLP JSON, Jaeger, Zipkin, Tracetest, F5 JSON lines, Nezha CSV.
/// Also reads the traces that Takt, Tempo and Grafana export, and the files of the Collector's file exporter.
/// Files may be compressed with gzip or zstd.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Args {
    /// Files to replay, in this order.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    destination: DestinationArgs,
    /// Format of the files. Detected from their content by default.
    #[arg(long, value_enum)]
    format: Option<TraceFileFormat>,
    /// Number of spans per request.
    #[arg(long, default_value_t = 400, value_parser = parse_positive)]
    batch: usize,
    /// Spans per second across all connections. Unlimited by default.
    #[arg(long, value_name = "SPANS_PER_SECOND", value_parser = parse_positive)]
    rate: Option<usize>,
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 4, value_parser = parse_positive)]
    concurrency: usize,
    /// Number of times to replay the files. After the first time, every trace gets a new ID.
    #[arg(long, default_value_t = 1, value_parser = parse_positive)]
    repeat: usize,
    /// Give every trace a new ID, different for each file. Use this when files reuse the same IDs for different traces.
    #[arg(long)]
    fresh_ids: bool,
    /// Shift all timestamps so that the last span ends now.
    #[arg(long)]
    now: bool,
}

/// The OTLP endpoint, with its credentials and retry time.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct DestinationArgs {
    /// OTLP endpoint: `http://host:port` for HTTP, or `grpc://host:port` for gRPC.
    #[arg(long, default_value = "http://127.0.0.1:4318", value_name = "URL")]
    endpoint: String,
    /// Tenant to send spans for (sets the `X-Scope-OrgID` header).
    #[arg(long)]
    tenant: Option<String>,
    /// Extra header for every request, as `name: value`. Can be repeated.
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = HeaderParser)]
    headers: Vec<(String, String)>,
    /// File that contains the access token. An `authorization` header in `--header` takes precedence.
    #[arg(long, env = "TAKT_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// CA certificate (PEM) used to verify the server's certificate.
    #[arg(long, env = "TAKT_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Seconds to keep retrying a request. If no request succeeds in that time, the command stops.
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).map(Duration::from_secs))]
    retry_for: Duration,
}

/// Runs the command.
///
/// # Errors
/// Fails if a file cannot be read, the endpoint is invalid, or any span was not delivered.
pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let bar = progress_bar();
    let summary = replay(args, {
        let bar = bar.clone();
        move |spans| bar.inc(spans)
    })
    .await;
    bar.finish_and_clear();
    let summary = summary?;
    let summary_text = summary.to_string();
    print!(
        "{}",
        crate::terminal::escape_for_terminal(&summary_text, "\n")
    );
    summary.ensure_all_delivered()
}

impl DestinationArgs {
    /// Creates a client that sends the headers, the token and the tenant with every request.
    ///
    /// # Errors
    /// Fails if the endpoint, a header, the token file or the CA file is invalid.
    pub(crate) fn client(&self) -> anyhow::Result<OtlpClient> {
        let headers = add_token_header(self.headers.clone(), self.token_file.as_deref())?;
        let mut headers: BTreeMap<String, String> = headers.into_iter().collect();
        if let Some(tenant) = &self.tenant {
            headers.insert("x-scope-orgid".to_owned(), tenant.clone());
        }
        OtlpClient::new(&self.endpoint, &headers, self.ca.as_deref(), self.retry_for)
    }
}

/// Creates a progress counter on standard error, which is hidden unless that is a terminal.
fn progress_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {human_pos} spans, {per_sec}, {elapsed}")
        .unwrap_or_else(|_| ProgressStyle::default_spinner());
    let bar = ProgressBar::new_spinner().with_style(style);
    bar.enable_steady_tick(Duration::from_millis(100));
    bar
}

fn parse_positive(text: &str) -> anyhow::Result<usize> {
    let number: usize = text
        .parse()
        .with_context(|| format!("`{text}` is not a whole number"))?;
    anyhow::ensure!(number > 0, "must be greater than zero");
    Ok(number)
}

/// Adds the token in `file` as the `authorization` header, unless that header is given.
///
/// # Errors
/// Fails if the file cannot be read or does not contain a token.
pub(crate) fn add_token_header(
    mut headers: Vec<(String, String)>,
    file: Option<&Path>,
) -> anyhow::Result<Vec<(String, String)>> {
    let is_given = headers.iter().any(|(name, _)| name == "authorization");
    if let Some(file) = file.filter(|_| !is_given) {
        let name = file.display();
        let text = crate::input::encoding::read(file)
            .with_context(|| format!("cannot read the token file `{name}`"))?;
        let token = text.trim();
        anyhow::ensure!(
            !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()),
            "the token file `{name}` must contain one token and nothing else"
        );
        headers.push(("authorization".to_owned(), format!("Bearer {token}")));
    }
    Ok(headers)
}

#[cfg(test)]
mod tests;
