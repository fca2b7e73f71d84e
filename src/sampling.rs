//! `takt sampling`: what became of a trace and why, dropped traces brought back, other policies tried on yesterday's.

mod import;

use std::fmt::Write as _;
use std::io::Write as _;

use anyhow::{Result, bail};
use chrono::{DateTime, SecondsFormat};
use clap::{Parser, Subcommand};
use serde_json::Value;

use crate::ctl;
use crate::query::Server;
use crate::query::client::Client;
use crate::query::json::{items, number, text, without_control_characters};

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
        #[arg(required = true)]
        traces: Vec<String>,
    },
    /// What policies of the type `anomaly` found, why, and until when more is kept for it.
    Anomalies,
    /// Brings dropped traces back for good: by their ids, or those that match a query.
    Restore {
        #[arg(required_unless_present = "query")]
        traces: Vec<String>,
        /// A TraceQL search, asked of what was dropped.
        #[arg(long, conflicts_with = "traces")]
        query: Option<String>,
        /// How old the traces may be that a query finds.
        #[arg(long, default_value = "24h")]
        since: String,
        /// So many at most.
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// Prints the policies of a Collector's `tail_sampling` or of Refinery's rules as those of Takt.
    Import {
        /// The configuration file; `-` is standard input.
        file: String,
    },
    /// What other policies would have kept, of all traces that came.
    Simulate {
        /// Policies as `takt ctl policy get-policy-set TENANT -o yaml` prints them; `-` is standard input.
        file: String,
        /// Of the traces since then.
        #[arg(long, default_value = "1h")]
        since: String,
    },
}

/// Asks, and prints the answer to standard output.
///
/// # Errors
/// When the server cannot be reached or refuses.
pub(crate) async fn run(args: Args) -> Result<()> {
    let client = Client::new(&args.server)?;
    let text = match args.command {
        Command::Import { file } => imported(&file)?,
        Command::Anomalies => {
            let path = ["api", "sampling", "anomalies"].map(str::to_owned);
            anomalies(&without_control_characters(
                client.get(&path, &[]).await?.body,
            ))
        }
        Command::Explain { traces } => {
            let mut all = String::new();
            for id in traces {
                let path = ["api", "sampling", "explain", &id].map(str::to_owned);
                let answer = client.get(&path, &[]).await?;
                all += &explained(&without_control_characters(answer.body));
            }
            all
        }
        Command::Restore {
            traces,
            query,
            since,
            limit,
        } => {
            let traces = match query {
                None => traces,
                Some(query) => found(&client, &query, since, limit).await?,
            };
            let (mut restored, mut spans) = (0, 0);
            for id in traces {
                let path = ["api", "sampling", "restore", &id].map(str::to_owned);
                let answer = client.post(&path, &[], Vec::new()).await?;
                restored += number(&answer.body, "traces");
                spans += number(&answer.body, "spans");
            }
            format!("{restored} traces brought back, with {spans} spans\n")
        }
        Command::Simulate { file, since } => {
            let path = ["api", "sampling", "simulate"].map(str::to_owned);
            let set = ctl::policy_set(&file)?;
            let answer = client.post(&path, &[("since", since)], set).await?;
            simulated(&without_control_characters(answer.body))
        }
    };
    write!(std::io::stdout().lock(), "{text}")?;
    Ok(())
}

fn imported(file: &str) -> Result<String> {
    let import::Imported { policies, remarks } = import::read(&ctl::read_document(file)?)?;
    for remark in remarks {
        writeln!(std::io::stderr().lock(), "note: {remark}")?;
    }
    let set = serde_json::json!({ "policies": policies });
    Ok(serde_saphyr::to_string(&set)?)
}

/// The dropped traces that a query finds.
async fn found(client: &Client, query: &str, since: String, limit: u32) -> Result<Vec<String>> {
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
    let params = [
        ("q", asked.to_string()),
        ("since", since),
        ("limit", limit.to_string()),
    ];
    let answer = client.get(&path, &params).await?;
    for remark in answer.remarks {
        writeln!(std::io::stderr().lock(), "{remark}")?;
    }
    let traces = items(&answer.body, "traces").iter();
    Ok(traces
        .map(|trace| text(trace, "traceID").to_owned())
        .collect())
}

/// Seconds since the Unix epoch, for people.
fn moment(seconds: &Value) -> Option<String> {
    Some(DateTime::from_timestamp(seconds.as_i64()?, 0)?.to_rfc3339_opts(SecondsFormat::Secs, true))
}

fn anomalies(body: &Value) -> String {
    let mut out = String::new();
    for found in items(body, "anomalies") {
        let [since, until] =
            ["since", "until"].map(|field| moment(&found[field]).unwrap_or_default());
        let [service, operation, why] =
            ["service", "operation", "why"].map(|field| text(found, field));
        let policy = text(&found["policy"], "name");
        let _infallible = writeln!(
            out,
            "{since}  {service}: {operation}\n  {why}\n  `{policy}` keeps such traces until {until}"
        );
    }
    if out.is_empty() {
        out += "nothing unusual was found; it takes a policy of the type `anomaly` to look\n";
    }
    out
}

fn explained(body: &Value) -> String {
    let (id, outcome) = (text(body, "traceID"), text(body, "outcome"));
    let percent = |value: &Value| {
        value["share"]
            .as_f64()
            .map(|share| format!("{:.3} %", 100.0 * share))
    };
    let mut out = match outcome {
        "kept" if body["restored"] == true => format!("{id} was dropped and brought back"),
        "waiting" => format!("{id} is not decided yet"),
        "unknown" => format!(
            "{id} is not known: it never came, was refused, or was dropped longer ago than such traces are kept"
        ),
        outcome => format!("{id} was {outcome}"),
    };
    if let Some(at) = moment(&body["decidedAt"]) {
        let _infallible = write!(out, " at {at}");
    }
    match (&body["policy"], percent(body)) {
        (Value::Null, None) => {}
        (Value::Null, Some(_)) => out += ", as no policy keeps such traces",
        (policy, share) => {
            let name = policy["name"]
                .as_str()
                .map_or_else(|| policy["id"].to_string(), str::to_owned);
            let _infallible = write!(out, " by policy `{name}`");
            if let Some(share) = share {
                let _infallible = write!(out, ", which keeps {share} of traces like it");
            }
        }
    }
    out += "\n";
    if let Some(until) = moment(&body["keptUntil"]) {
        let _infallible = writeln!(
            out,
            "  until {until} it can be read, and brought back by `takt sampling restore {id}`"
        );
    }
    for policy in items(body, "policies") {
        let says = match (text(policy, "effect"), percent(policy)) {
            ("keep", Some(share)) => format!("keeps {share}"),
            ("adapt", _) => "keeps such traces or not, by what else comes".to_owned(),
            ("drop", _) => "drops it".to_owned(),
            _ => "does not concern it".to_owned(),
        };
        let shadow = if policy["isShadow"] == true {
            " (a shadow)"
        } else {
            ""
        };
        let _infallible = writeln!(out, "  {}{shadow}: {says}", text(policy, "name"));
    }
    out
}

fn simulated(body: &Value) -> String {
    let mut out = String::new();
    let row = |name: &str, of: &Value| {
        let part = |field| {
            let (part, all) = (number(of, field), number(&body["seen"], field));
            #[expect(clippy::cast_precision_loss, reason = "for people")]
            let percent = 100.0 * part as f64 / all.max(1) as f64;
            format!("{part:>12} {percent:>5.1} %")
        };
        format!(
            "{name:<10}{}{}{}\n",
            part("traces"),
            part("spans"),
            part("bytes")
        )
    };
    let _infallible = writeln!(
        out,
        "{:<10}{:>20}{:>20}{:>20}",
        "", "TRACES", "SPANS", "BYTES"
    );
    out += &row("all", &body["seen"]);
    out += &row("now kept", &body["now"]);
    out += &row("with these", &body["kept"]);
    let errors = &body["errors"];
    let _infallible = writeln!(
        out,
        "\n{} of {} traces with an error are kept",
        number(errors, "kept"),
        number(errors, "traces")
    );
    for policy in items(body, "policies") {
        let (kept, alone) = (number(policy, "kept"), number(policy, "alone"));
        let name = text(policy, "name");
        let _infallible = writeln!(out, "  {name}: keeps {kept}, {alone} of them alone");
    }
    let lost = items(body, "kinds")
        .iter()
        .filter(|kind| number(kind, "kept") == 0);
    for kind in lost {
        let (service, name) = (text(kind, "rootServiceName"), text(kind, "rootTraceName"));
        let _infallible = writeln!(
            out,
            "nothing is kept of {service}: {name} ({} traces)",
            number(kind, "traces")
        );
    }
    out
}
