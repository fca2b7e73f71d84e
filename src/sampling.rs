//! `takt sampling`: explains sampling decisions, restores dropped traces, and imports, exports and backtests policies.

mod import;
mod show;

use std::io::Write as _;

use anyhow::{Context as _, Result, bail};
use clap::{Parser, Subcommand, ValueEnum};
use prost::Message as _;
use serde_json::Value;
use takt_control_wire::takt::admin::v1::{Policy, PolicySet};
use takt_dialects::Translation;
use takt_endpoints::parameters::{IDS, LIMIT, PAGE, Q, SINCE, SPANS};
use takt_endpoints::{Endpoint, table};
use takt_query_api::results::PerTrace;
use takt_sampling_ops::{RestoreCounts, SamplingExplanation, SamplingOutcome};
use takt_wire::tempopb::SearchResponse;

use crate::input::encoding::read_file_or_stdin;
use crate::query::client::{ApiRequest, QueryClient};
use crate::query::json::{decode, decode_tempo, without_control_characters};
use crate::query::{QueryOutputFormat, ServerArgs};
use crate::{ctl, terminal};
use show::{format_anomalies, format_backtest, format_brief_decision, format_explanation};

/// Maximum number of trace IDs per request, so that they fit in the URL.
const IDS_PER_REQUEST: usize = 200;

/// Options of the sampling commands.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    #[command(flatten)]
    server: ServerArgs,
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
        #[arg(short, long, value_enum, default_value_t = QueryOutputFormat::Text)]
        output: QueryOutputFormat,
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
        to: ExportDialect,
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
enum ExportDialect {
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
    let client = QueryClient::new(&args.server)?;
    let text = match args.command {
        Command::Import { file } => import_policies(&file)?,
        Command::Export { file, to } => export_policies(&file, to)?,
        Command::Anomalies => {
            let response = client
                .get(&ApiRequest::new(&table::SAMPLING_ANOMALIES))
                .await?;
            format_anomalies(&decode(&without_control_characters(response.body))?)
        }
        Command::Explain {
            traces,
            brief,
            output,
        } => {
            let endpoint = match brief {
                true => &table::SAMPLING_DECISIONS,
                false => &table::EXPLAIN_TRACES,
            };
            let decisions = fetch_decisions(&client, endpoint, &read_trace_ids(traces)?).await?;
            let show = |decision: Value| -> Result<String> {
                Ok(match (output, brief) {
                    (QueryOutputFormat::Json, _) => {
                        terminal::json_escape_controls(&decision.to_string(), "") + "\n"
                    }
                    (QueryOutputFormat::Text, true) => {
                        format_brief_decision(&decode_brief_decision(decision)?)
                    }
                    (QueryOutputFormat::Text, false) => {
                        format_explanation(&decode(&without_control_characters(decision))?)
                    }
                })
            };
            decisions
                .into_iter()
                .map(show)
                .collect::<Result<String>>()?
        }
        Command::Restore {
            traces,
            query,
            since,
            limit,
            dry_run,
        } => {
            let traces = match query {
                None => read_trace_ids(traces)?,
                Some(query) => {
                    search_dropped_traces(&client, &query, since, limit.unwrap_or(usize::MAX))
                        .await?
                }
            };
            if !dry_run {
                return restore(&client, &traces).await;
            }
            traces.into_iter().map(|id| id + "\n").collect()
        }
        Command::Simulate { file, since, spans } => {
            let request = ApiRequest::new(&table::BACKTEST)
                .with(SINCE, since)
                .with_optional(SPANS, spans);
            let set = ctl::read_policy_set(&file)?;
            let response = client.post(&request, set).await?;
            format_backtest(&decode(&without_control_characters(response.body))?)
        }
    };
    terminal::print_document(&text)?;
    Ok(())
}

/// Returns the given trace IDs or, for `-`, the whitespace-separated IDs on standard input.
fn read_trace_ids(traces: Vec<String>) -> Result<Vec<String>> {
    if traces != ["-"] {
        return Ok(traces);
    }
    let text = read_file_or_stdin("-")?;
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

/// Fetches the sampling decision for each trace, as the server sent it.
async fn fetch_decisions(
    client: &QueryClient,
    endpoint: &'static Endpoint,
    traces: &[String],
) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for ids in traces.chunks(IDS_PER_REQUEST) {
        let request = ApiRequest::new(endpoint).with(IDS, ids.join(","));
        let response: PerTrace<Value> = decode(&client.get(&request).await?.body)?;
        all.extend(response.traces);
    }
    Ok(all)
}

/// Decodes a result of [`table::SAMPLING_DECISIONS`], which is an explanation without details.
fn decode_brief_decision(decision: Value) -> Result<SamplingExplanation> {
    Ok(SamplingExplanation {
        decided: decode(&without_control_characters(decision))?,
        ..SamplingExplanation::default()
    })
}

/// Restores dropped traces and prints a summary. Fails if any of the traces is still not kept afterwards.
async fn restore(client: &QueryClient, traces: &[String]) -> Result<()> {
    let (mut restored, mut spans, mut missing) = (0, 0, Vec::new());
    for ids in traces.chunks(IDS_PER_REQUEST) {
        let request = ApiRequest::new(&table::RESTORE_TRACES).with(IDS, ids.join(","));
        let counts: RestoreCounts = decode(&client.post(&request, Vec::new()).await?.body)?;
        restored += counts.traces;
        spans += counts.spans;
        if counts.traces < ids.len() {
            for decision in fetch_decisions(client, &table::SAMPLING_DECISIONS, ids).await? {
                missing.push(decode_brief_decision(decision)?);
            }
        }
    }
    missing.retain(|it| it.decided.outcome != SamplingOutcome::Kept);

    let mut out = terminal::stdout();
    match (restored, traces.len()) {
        (0, 0) => writeln!(out, "nothing to restore: no dropped traces found")?,
        (0, _) if missing.is_empty() => {
            writeln!(out, "nothing to restore: the traces are already kept")?
        }
        (0, _) => {}
        (1, _) => writeln!(out, "restored 1 trace with {spans} spans")?,
        _ => writeln!(out, "restored {restored} traces with {spans} spans")?,
    }
    if !missing.is_empty() {
        let explanations: String = missing.iter().map(format_explanation).collect();
        bail!(
            "these traces were not restored:\n{}",
            explanations.trim_end()
        );
    }
    Ok(())
}

pub(crate) fn import_policies(file: &str) -> Result<String> {
    let translated = import::parse_policies(&read_file_or_stdin(file)?);
    let specs = print_remarks(translated.with_context(|| format!("cannot import `{file}`"))?)?;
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

fn export_policies(file: &str, to: ExportDialect) -> Result<String> {
    let set = PolicySet::decode(&ctl::read_policy_set(file)?[..])?;
    let specs: Vec<_> = set
        .policies
        .into_iter()
        .filter_map(|policy| policy.spec)
        .collect();
    let translated = match to {
        ExportDialect::Collector => takt_dialects::to_collector(&specs),
        ExportDialect::Refinery => takt_dialects::to_refinery(&specs),
    };
    Ok(serde_saphyr::to_string(&print_remarks(translated?)?)?)
}

/// Prints the remarks of a policy import or export to standard error, and returns the converted policies.
fn print_remarks<T>(translated: Translation<T>) -> Result<T> {
    for remark in translated.remarks {
        writeln!(
            terminal::stderr(),
            "note: {}",
            terminal::escape_for_terminal(&remark, "")
        )?;
    }
    Ok(translated.value)
}

/// Returns the IDs of up to `limit` dropped traces that match `query`.
async fn search_dropped_traces(
    client: &QueryClient,
    query: &str,
    since: String,
    limit: usize,
) -> Result<Vec<String>> {
    let mut request =
        takt_traceql::parse(query).map_err(|error| anyhow::anyhow!(error.explain(query)))?;
    if !matches!(request.body, takt_traceql::QueryBody::Search(_)) {
        bail!("`{query}` is not a search query: use a TraceQL search to select traces");
    }
    request.hints.push(takt_traceql::Hint {
        name: "dropped".to_owned(),
        value: takt_traceql::Static::Bool(true),
    });
    let (mut found, mut page) = (Vec::new(), None::<String>);
    loop {
        let search = ApiRequest::new(&table::SEARCH)
            .with(Q, &request)
            .with(SINCE, &since)
            .with(LIMIT, IDS_PER_REQUEST)
            .with_optional(PAGE, page);
        let response = client.get(&search).await?;
        let result: SearchResponse = decode_tempo(&without_control_characters(response.body))?;
        found.extend(result.traces.into_iter().map(|trace| trace.trace_id));
        page = response.next_page;
        if page.is_none() {
            for remark in response.remarks {
                writeln!(terminal::stderr(), "{remark}")?;
            }
        }
        if page.is_none() || found.len() >= limit {
            found.truncate(limit);
            return Ok(found);
        }
    }
}
