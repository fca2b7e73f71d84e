//! `takt sampling`: explains sampling decisions, restores dropped traces, and imports, exports and backtests policies.

mod import;
mod show;

use std::io::Write as _;

use anyhow::{Context as _, Result, bail};
use clap::{Parser, Subcommand, ValueEnum};
use prost::Message as _;
use serde_json::Value;
use takt_dialects::Translated;
use takt_wire::takt::admin::v1::{Policy, PolicySet};

use crate::ctl;
use crate::input::encoding::read_file_or_stdin;
use crate::query::client::Client;
use crate::query::json::{items, number, text, without_control_characters};
use crate::query::{Output, Server};
use show::{anomalies, explained, in_one_line, simulated};

/// Maximum number of trace IDs per request, so that they fit in the URL.
const IDS_AT_ONCE: usize = 200;

/// Options of the sampling commands.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show whether traces were kept or dropped, which policy decided, and what the current policies would do.
    Explain {
        /// Trace IDs, or `-` to read them from standard input.
        #[arg(required = true)]
        traces: Vec<String>,
        /// Use only the in-memory record of sampling decisions, without reading the traces. Faster for long lists.
        #[arg(long)]
        brief: bool,
        /// Output format. JSON output has one result per line.
        #[arg(short, long, value_enum, default_value_t = Output::Text)]
        output: Output,
    },
    /// List the anomalies that `anomaly` policies detected. For each anomaly, show the reason and the time until which Takt keeps extra traces.
    Anomalies,
    /// Permanently restore dropped traces, selected by ID or by a query.
    Restore {
        /// Trace IDs, or `-` to read them from standard input.
        #[arg(required_unless_present = "query")]
        traces: Vec<String>,
        /// TraceQL search that selects the dropped traces to restore.
        #[arg(long, conflicts_with = "traces")]
        query: Option<String>,
        /// How far back the query searches.
        #[arg(long, default_value = "24h")]
        since: String,
        /// Maximum number of traces to restore, newest first. Defaults to all.
        #[arg(long)]
        limit: Option<usize>,
        /// List the IDs that the query finds, without restoring the traces.
        #[arg(long, requires = "query", conflicts_with = "traces")]
        dry_run: bool,
    },
    /// Convert a Collector `tail_sampling` configuration or Refinery rules to Takt policies, and print them.
    Import {
        /// Collector or Refinery configuration file, or `-` for standard input.
        file: String,
    },
    /// Convert Takt policies to the configuration of another sampler, and print it.
    Export {
        /// Policy file in the format of `takt ctl policy get-policy-set TENANT -o yaml`, or `-` for standard input.
        file: String,
        #[arg(long)]
        to: Dialect,
    },
    /// Test a policy file on past traffic, and show which share of the traces those policies keep.
    Simulate {
        /// Policy file in the format of `takt ctl policy get-policy-set TENANT -o yaml`, or `-` for standard input.
        file: String,
        /// How far back to simulate.
        #[arg(long, default_value = "24h")]
        since: String,
        /// Approximate maximum number of spans to evaluate. If the time range has more spans, Takt evaluates only some short intervals of it. Each trace counts as at least 10 spans. 0 means all; the server's default is 4 million.
        #[arg(long)]
        spans: Option<u32>,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Dialect {
    /// The OpenTelemetry Collector's `tail_sampling` processor.
    Collector,
    /// A Honeycomb Refinery rules file.
    Refinery,
}

/// Runs a sampling command and prints its result to standard output.
///
/// # Errors
/// Fails if an input is invalid, or if the server is unreachable or rejects the request.
pub(crate) async fn run(args: Args) -> Result<()> {
    let client = Client::new(&args.server)?;
    let text = match args.command {
        Command::Import { file } => imported(&file)?,
        Command::Export { file, to } => exported(&file, to)?,
        Command::Anomalies => {
            let answer = client.get(&["api", "sampling", "anomalies"], &[]).await?;
            anomalies(&without_control_characters(answer.body))
        }
        Command::Explain {
            traces,
            brief,
            output,
        } => {
            let route = if brief { "decisions" } else { "explain" };
            let fates = fates(&client, route, &listed(traces)?).await?;
            let show = |fate: &Value| match output {
                Output::Json => format!("{fate}\n"),
                Output::Text if brief => in_one_line(fate),
                Output::Text => explained(fate),
            };
            fates.iter().map(show).collect()
        }
        Command::Restore {
            traces,
            query,
            since,
            limit,
            dry_run,
        } => {
            let traces = match query {
                None => listed(traces)?,
                Some(query) => found(&client, &query, since, limit.unwrap_or(usize::MAX)).await?,
            };
            if !dry_run {
                return restore(&client, &traces).await;
            }
            traces.into_iter().map(|id| id + "\n").collect()
        }
        Command::Simulate { file, since, spans } => {
            let path = ["api", "sampling", "simulate"];
            let set = ctl::policy_set(&file)?;
            let mut asked = vec![("since", since)];
            asked.extend(spans.map(|spans| ("spans", spans.to_string())));
            let answer = client.post(&path, &asked, set).await?;
            simulated(&without_control_characters(answer.body))
        }
    };
    write!(std::io::stdout().lock(), "{text}")?;
    Ok(())
}

/// Returns the given trace IDs or, for `-`, the whitespace-separated IDs on standard input.
fn listed(traces: Vec<String>) -> Result<Vec<String>> {
    if traces != ["-"] {
        return Ok(traces);
    }
    let text = read_file_or_stdin("-")?;
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

/// Fetches the sampling decision for each trace from `route` under `/api/sampling`.
async fn fates(client: &Client, route: &str, traces: &[String]) -> Result<Vec<Value>> {
    let (path, mut all) = (["api", "sampling", route], Vec::new());
    for ids in traces.chunks(IDS_AT_ONCE) {
        let answer = client.get(&path, &[("ids", ids.join(","))]).await?;
        all.extend_from_slice(items(&without_control_characters(answer.body), "traces"));
    }
    Ok(all)
}

/// Restores dropped traces and prints a summary. Fails if any of the traces is still not kept afterwards.
async fn restore(client: &Client, traces: &[String]) -> Result<()> {
    let path = ["api", "sampling", "restore"];
    let (mut restored, mut spans, mut lacking) = (0, 0, Vec::new());
    for ids in traces.chunks(IDS_AT_ONCE) {
        let params = [("ids", ids.join(","))];
        let answer = client.post(&path, &params, Vec::new()).await?.body;
        restored += number(&answer, "traces");
        spans += number(&answer, "spans");
        if number(&answer, "traces") < ids.len() as u64 {
            let fates = fates(client, "decisions", ids).await?.into_iter();
            lacking.extend(fates.filter(|fate| text(fate, "outcome") != "kept"));
        }
    }
    let mut out = std::io::stdout().lock();
    match (restored, traces.len()) {
        (0, 0) => writeln!(out, "nothing to restore: no dropped traces found")?,
        (0, _) if lacking.is_empty() => {
            writeln!(out, "nothing to restore: the traces are already kept")?
        }
        (0, _) => {}
        (1, _) => writeln!(out, "restored 1 trace with {spans} spans")?,
        _ => writeln!(out, "restored {restored} traces with {spans} spans")?,
    }
    if !lacking.is_empty() {
        let told: String = lacking.iter().map(explained).collect();
        bail!("these traces were not restored:\n{}", told.trim_end());
    }
    Ok(())
}

pub(crate) fn imported(file: &str) -> Result<String> {
    let translated = import::policies(&read_file_or_stdin(file)?);
    let specs = remarked(translated.with_context(|| format!("cannot import `{file}`"))?)?;
    let policies = specs.into_iter().map(|spec| Policy {
        spec: Some(spec),
        ..Policy::default()
    });
    ctl::policy_set_as_yaml(
        &PolicySet {
            policies: policies.collect(),
            ..PolicySet::default()
        }
        .encode_to_vec(),
    )
}

fn exported(file: &str, to: Dialect) -> Result<String> {
    let set = PolicySet::decode(&ctl::policy_set(file)?[..])?;
    let specs: Vec<_> = set
        .policies
        .into_iter()
        .filter_map(|policy| policy.spec)
        .collect();
    let translated = match to {
        Dialect::Collector => takt_dialects::to_collector(&specs),
        Dialect::Refinery => takt_dialects::to_refinery(&specs),
    };
    Ok(serde_saphyr::to_string(&remarked(translated?)?)?)
}

/// Prints the remarks on how a translation differs from its original to standard error, and returns the translation.
fn remarked<T>(translated: Translated<T>) -> Result<T> {
    for remark in translated.remarks {
        writeln!(
            std::io::stderr().lock(),
            "note: {}",
            ctl::harmless(&remark, "")
        )?;
    }
    Ok(translated.value)
}

/// Returns the IDs of up to `limit` dropped traces that match `query`.
async fn found(client: &Client, query: &str, since: String, limit: usize) -> Result<Vec<String>> {
    let mut asked =
        takt_traceql::parse(query).map_err(|error| anyhow::anyhow!(error.explain(query)))?;
    if !matches!(asked.body, takt_traceql::Body::Search(_)) {
        bail!("`{query}` is not a search query: use a TraceQL search to select traces");
    }
    asked.hints.push(takt_traceql::Hint {
        name: "dropped".to_owned(),
        value: takt_traceql::Static::Bool(true),
    });
    let (mut found, mut page) = (Vec::new(), None);
    loop {
        let params = [
            ("q", asked.to_string()),
            ("since", since.clone()),
            ("limit", IDS_AT_ONCE.to_string()),
        ];
        let params: Vec<_> = params
            .into_iter()
            .chain(page.map(|page| ("page", page)))
            .collect();
        let answer = client.get(&["api", "search"], &params).await?;
        found.extend(
            items(&answer.body, "traces")
                .iter()
                .map(|trace| text(trace, "traceID").to_owned()),
        );
        page = answer.next_page;
        if page.is_none() {
            for remark in answer.remarks {
                writeln!(std::io::stderr().lock(), "{remark}")?;
            }
        }
        if page.is_none() || found.len() >= limit {
            found.truncate(limit);
            return Ok(found);
        }
    }
}
