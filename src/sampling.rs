//! `takt sampling`: what became of a trace and why, dropped traces brought back, other policies tried on yesterday's.

mod show;

use std::io::Write as _;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand, ValueEnum};
use prost::Message as _;
use serde_json::Value;
use takt_dialects::Translated;
use takt_wire::takt::admin::v1::{Policy, PolicySet};

use crate::ctl;
use crate::query::client::Client;
use crate::query::json::{items, number, text, without_control_characters};
use crate::query::{Output, Server};
use show::{anomalies, explained, in_one_line, simulated};

/// So many ids fit into the address of a request.
const IDS_AT_ONCE: usize = 200;

/// What to ask, and of whom.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// What became of traces, which policy decided, and what today's policies make of them.
    Explain {
        /// Their ids; `-` reads them from standard input.
        #[arg(required = true)]
        traces: Vec<String>,
        /// Only what the decision index knows, which takes no reading: for long lists.
        #[arg(long)]
        brief: bool,
        /// How answers are printed; as JSON, one a line.
        #[arg(short, long, value_enum, default_value_t = Output::Text)]
        output: Output,
    },
    /// What policies of the type `anomaly` found, why, and until when more is kept for it.
    Anomalies,
    /// Brings dropped traces back for good: by their ids, or those that match a query.
    Restore {
        /// Their ids; `-` reads them from standard input.
        #[arg(required_unless_present = "query")]
        traces: Vec<String>,
        /// A TraceQL search, asked of what was dropped.
        #[arg(long, conflicts_with = "traces")]
        query: Option<String>,
        /// How old the traces may be that a query finds.
        #[arg(long, default_value = "24h")]
        since: String,
        /// So many at most, the newest; all if nothing is said.
        #[arg(long)]
        limit: Option<usize>,
        /// Only lists the ids that a query finds.
        #[arg(long, requires = "query", conflicts_with = "traces")]
        dry_run: bool,
    },
    /// Prints the policies of a Collector's `tail_sampling` or of Refinery's rules as those of Takt.
    Import {
        /// The configuration file; `-` is standard input.
        file: String,
    },
    /// Prints policies of Takt as the configuration of another sampler.
    Export {
        /// Policies as `takt ctl policy get-policy-set TENANT -o yaml` prints them; `-` is standard input.
        file: String,
        #[arg(long)]
        to: Dialect,
    },
    /// What other policies would have kept, of all traces that came.
    Simulate {
        /// Policies as `takt ctl policy get-policy-set TENANT -o yaml` prints them; `-` is standard input.
        file: String,
        /// Of the traces since then.
        #[arg(long, default_value = "24h")]
        since: String,
        /// Of more spans, about so many are looked at, in stretches all over that time; a trace counts as ten at least. 0 is all; the server takes 4 million.
        #[arg(long)]
        spans: Option<u32>,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Dialect {
    /// The processor `tail_sampling` of the OpenTelemetry Collector.
    Collector,
    /// A rules file of Honeycomb's Refinery.
    Refinery,
}

/// Asks, and prints the answer to standard output.
///
/// # Errors
/// When the server cannot be reached or refuses.
pub(crate) async fn run(args: Args) -> Result<()> {
    let client = Client::new(&args.server)?;
    let text = match args.command {
        Command::Import { file } => imported(&file)?,
        Command::Export { file, to } => exported(&file, to)?,
        Command::Anomalies => {
            let path = ["api", "sampling", "anomalies"].map(str::to_owned);
            anomalies(&without_control_characters(
                client.get(&path, &[]).await?.body,
            ))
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
            let path = ["api", "sampling", "simulate"].map(str::to_owned);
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

/// The ids that are given, or for `-` those on standard input, with white space between them.
fn listed(traces: Vec<String>) -> Result<Vec<String>> {
    if traces != ["-"] {
        return Ok(traces);
    }
    let text = std::io::read_to_string(std::io::stdin())?;
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

/// What became of each trace, by a route below `/api/sampling`.
async fn fates(client: &Client, route: &str, traces: &[String]) -> Result<Vec<Value>> {
    let (path, mut all) = (["api", "sampling", route].map(str::to_owned), Vec::new());
    for ids in traces.chunks(IDS_AT_ONCE) {
        let answer = client.get(&path, &[("ids", ids.join(","))]).await?;
        all.extend_from_slice(items(&without_control_characters(answer.body), "traces"));
    }
    Ok(all)
}

/// Fails if one of the traces is not among the kept ones afterwards.
async fn restore(client: &Client, traces: &[String]) -> Result<()> {
    let path = ["api", "sampling", "restore"].map(str::to_owned);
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
        (0, 0) => writeln!(out, "nothing to bring back: no dropped trace is found")?,
        (0, _) if lacking.is_empty() => {
            writeln!(out, "nothing to bring back: all is kept already")?
        }
        (0, _) => {}
        (1, _) => writeln!(out, "1 trace brought back, with {spans} spans")?,
        _ => writeln!(out, "{restored} traces brought back, with {spans} spans")?,
    }
    if !lacking.is_empty() {
        let told: String = lacking.iter().map(explained).collect();
        bail!("not brought back:\n{}", told.trim_end());
    }
    Ok(())
}

pub(crate) fn imported(file: &str) -> Result<String> {
    let specs = remarked(takt_dialects::import(&ctl::read_document(file)?)?)?;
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

/// What differs from the original goes to standard error.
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

/// The dropped traces that a query finds.
async fn found(client: &Client, query: &str, since: String, limit: usize) -> Result<Vec<String>> {
    let mut asked =
        takt_traceql::parse(query).map_err(|error| anyhow::anyhow!(error.explain(query)))?;
    if !matches!(asked.body, takt_traceql::Body::Search(_)) {
        bail!("`{query}` finds no traces: give a search");
    }
    asked.hints.push(takt_traceql::Hint {
        name: "dropped".to_owned(),
        value: takt_traceql::Static::Bool(true),
    });
    let path = ["api", "search"].map(str::to_owned);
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
        let answer = client.get(&path, &params).await?;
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
