//! `takt query`: queries a running server and shows the result in the terminal.

mod chart;
pub(crate) mod client;
mod compare;
mod differences;
mod find;
mod heatmap;
mod incidents;
pub(crate) mod json;
mod latency;
mod metrics;
mod preview_rules;
mod search;
mod services;
mod tags;
mod tree;

use std::io::Write as _;
use std::path::PathBuf;

use anyhow::{anyhow, bail};
use clap::{CommandFactory as _, Parser, Subcommand, ValueEnum};
use serde_json::Value;
use takt_endpoints::{Endpoint, parameters, table as endpoints};
use takt_model::TraceId;
use takt_traceql::{MetricsExpr, QueryBody};

use self::client::{ApiRequest, QueryClient};
use self::json::{decode, decode_tempo};
use self::services::ServiceReportSection;
use crate::terminal;
use crate::terminal::screen::TerminalScreen;

/// Options of a query.
#[derive(Debug, Parser)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct Args {
    /// TraceQL query or trace ID. A search prints a table of traces; a metrics query prints charts.
    #[arg(required = true)]
    query: Option<String>,
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    server: ServerArgs,
    /// How far back to query, such as `15m`, `2h` or `7d`.
    #[arg(long, global = true, conflicts_with_all = ["start", "end"])]
    since: Option<String>,
    /// Start of the time range (Unix seconds or RFC 3339).
    #[arg(long, global = true, requires = "end")]
    start: Option<String>,
    /// End of the time range (Unix seconds or RFC 3339).
    #[arg(long, global = true, requires = "start")]
    end: Option<String>,
    /// Maximum number of results, such as traces, tag names, values, incidents or services.
    #[arg(long, global = true)]
    limit: Option<u32>,
    /// For searches: maximum number of spans shown per spanset.
    #[arg(long)]
    spans: Option<u32>,
    /// For searches: fetch the next page, using the token printed with the previous page.
    #[arg(long)]
    page: Option<String>,
    /// For metrics queries: interval between samples, such as `30s`. By default, the server chooses it.
    #[arg(long)]
    step: Option<String>,
    /// For metrics queries: return one value per series for the whole time range.
    #[arg(long, conflicts_with = "step")]
    instant: bool,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value_t = QueryOutputFormat::Text)]
    output: QueryOutputFormat,
}

/// Server address and credentials.
#[derive(Debug, clap::Args)]
pub(crate) struct ServerArgs {
    /// The server's HTTP address.
    #[arg(
        long,
        global = true,
        env = "TAKT_ENDPOINT",
        hide_env_values = true,
        default_value = "http://127.0.0.1:3200"
    )]
    pub(crate) endpoint: String,
    /// Tenant to query; separate several tenants with `|`. Required when multi-tenancy is enabled.
    #[arg(long, global = true)]
    pub(crate) tenant: Option<String>,
    /// Extra header for every request, as `name: value`. Can be repeated.
    #[arg(long = "header", global = true, value_name = "NAME: VALUE", value_parser = crate::send::HeaderParser)]
    pub(crate) headers: Vec<(String, String)>,
    /// File that contains the access token. An `authorization` header in `--header` takes precedence.
    #[arg(long, global = true, env = "TAKT_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// CA certificate (PEM) used to verify the server's certificate.
    #[arg(long, global = true, env = "TAKT_CA", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum QueryOutputFormat {
    /// Tables, trees and charts.
    Text,
    /// The server's JSON response.
    Json,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show one trace as a tree.
    Trace { id: String },
    /// Show where one trace spent its time: critical path, self time, serial calls and LLM tokens.
    Analyze { id: String },
    /// Explain why requests are slower than in a baseline. `--limit` sets the sample size.
    Slower(latency::LatencyComparisonArgs),
    /// Find a trace ID, or a value in any attribute, such as an order ID.
    Find { value: String },
    /// List the names of attributes and intrinsics.
    Tags {
        /// List only this scope: `span`, `resource`, `event`, `link`, `instrumentation` or `intrinsic`.
        #[arg(long)]
        scope: Option<String>,
    },
    /// List the values of an attribute or intrinsic, such as `resource.service.name`, `.http.method` or `name`.
    Values { name: String },
    /// Rank the attribute values that set a selection of spans apart from the other spans.
    Differences(differences::Args),
    /// Show what broke, when, and why: changes for the worse in errors, latency, traffic and queue delay.
    Incidents(incidents::IncidentArgs),
    /// Show what attribute rules would change in stored spans. `--limit` sets the number of traces.
    PreviewRules(preview_rules::Args),
    /// List services with their request rate, errors and latency.
    Services {
        /// Show this service with its operations, callers and callees.
        name: Option<String>,
        /// List the calls between services, databases, queues and external hosts instead.
        #[arg(long, conflicts_with = "name")]
        calls: bool,
        /// Show only the services of this namespace (`service.namespace`).
        #[arg(long)]
        namespace: Option<String>,
        /// Count only the spans of this environment, and those that name none.
        #[arg(long)]
        environment: Option<String>,
    },
}

/// The kind of response to expect, which determines how it is rendered.
enum ResponseKind {
    Search,
    Range(MetricsExpr),
    Instant(MetricsExpr),
    Trace(String),
    Analysis,
    Slower,
    Find,
    Tags,
    Values,
    Differences,
    Incidents,
    RulePreview,
    Services(ServiceReportSection),
}

/// Runs the query. Prints the result to standard output, and warnings to standard error.
///
/// # Errors
/// Fails if the query is not valid TraceQL, if the server is unreachable or rejects the request, or if the response is
/// not what the endpoint defines.
pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let (request, kind) = build_request(&args)?;
    let client = QueryClient::new(&args.server)?;
    let mut response = match kind {
        // A pattern can contain personal data, and proxies log URLs.
        ResponseKind::RulePreview => client.post_form(&request).await?,
        _ => client.get(&request).await?,
    };
    if let Some(limit) = args.limit {
        let remark = apply_limit(&kind, &mut response.body, limit as usize);
        response.remarks.extend(remark);
    }
    // Print warnings first, because missing data may explain an empty result.
    for remark in response.remarks {
        writeln!(terminal::stderr(), "{remark}")?;
    }
    match args.output {
        QueryOutputFormat::Json => {
            let text = serde_json::to_string_pretty(&response.body)?;
            writeln!(terminal::stdout(), "{text}")?;
        }
        QueryOutputFormat::Text => {
            // The rendered text has colours, so the response is escaped instead.
            let body = json::without_control_characters(response.body);
            let text = render(&kind, &body, &TerminalScreen::for_stdout())?;
            writeln!(std::io::stdout().lock(), "{}", text.trim_end())?;
        }
    }
    Ok(())
}

/// Applies `--limit` to a response whose route has no `limit` parameter. Returns a line for the user if results were
/// removed, or if the response has no list to shorten. A limit of 0 removes nothing. It edits the JSON, so
/// that `--output json` keeps the fields that this version does not know.
fn apply_limit(kind: &ResponseKind, body: &mut Value, limit: usize) -> Option<String> {
    let (field, noun) = match kind {
        ResponseKind::Search
        | ResponseKind::Slower
        | ResponseKind::Find
        | ResponseKind::Tags
        | ResponseKind::Values
        | ResponseKind::RulePreview
        | ResponseKind::Differences => return None,
        ResponseKind::Range(_) | ResponseKind::Instant(_) => {
            return Some(format!(
                "warning: `--limit` has no effect on a metrics query; to get fewer series, add `| topk({limit})`"
            ));
        }
        ResponseKind::Trace(_) | ResponseKind::Analysis => {
            return Some("warning: `--limit` has no effect on a single trace".to_owned());
        }
        ResponseKind::Incidents => ("incidents", "incidents"),
        ResponseKind::Services(ServiceReportSection::Services) => ("services", "services"),
        ResponseKind::Services(ServiceReportSection::Service(_)) => ("operations", "operations"),
        ResponseKind::Services(ServiceReportSection::Calls) => ("edges", "calls"),
    };
    let items = body.get_mut(field)?.as_array_mut()?;
    let total = items.len();
    if limit == 0 || total <= limit {
        return None;
    }
    items.truncate(limit);
    Some(format!(
        "showing {limit} of {total} {noun}; for more, raise --limit"
    ))
}

fn build_request(args: &Args) -> anyhow::Result<(ApiRequest, ResponseKind)> {
    let (request, kind) = match (&args.query, &args.command) {
        (Some(id), None) if is_trace_id(id) => trace_lookup(id),
        (Some(query), None) => {
            if let Some(name) = misspelt_subcommand(query) {
                bail!("`{query}` is not a query; did you mean `takt query {name}`?");
            }
            traceql_request(query, args.instant)?
        }
        (None, Some(command)) => subcommand_request(command)?,
        (Some(query), Some(_)) => bail!(
            "unexpected argument `{query}` before the subcommand: give either a query or a subcommand"
        ),
        (None, None) => bail!("a query or a subcommand is required; see `--help`"),
    };

    let needs_range = matches!(kind, ResponseKind::Slower) && args.start.is_none();
    let last_hour = needs_range.then_some("1h");
    let request = request
        .with_optional(parameters::SINCE, args.since.as_deref().or(last_hour))
        .with_optional(parameters::START, args.start.as_ref())
        .with_optional(parameters::END, args.end.as_ref())
        .with_optional(parameters::LIMIT, args.limit)
        .with_optional(parameters::SPSS, args.spans)
        .with_optional(parameters::PAGE, args.page.as_ref())
        .with_optional(parameters::STEP, args.step.as_ref());
    Ok((request, kind))
}

fn subcommand_request(command: &Command) -> anyhow::Result<(ApiRequest, ResponseKind)> {
    Ok(match command {
        Command::Trace { id } => trace_lookup(id),
        Command::Analyze { id } => (
            trace_request(&endpoints::TRACE_ANALYSIS, id),
            ResponseKind::Analysis,
        ),
        Command::Slower(slower) => (slower.request(), ResponseKind::Slower),
        Command::Find { value } => (
            ApiRequest::new(&endpoints::FIND).with(parameters::VALUE, value),
            ResponseKind::Find,
        ),
        Command::Tags { scope } => (
            ApiRequest::new(&endpoints::TAG_NAMES_V2)
                .with_optional(parameters::SCOPE, scope.as_ref()),
            ResponseKind::Tags,
        ),
        Command::Values { name } => (
            ApiRequest::new(&endpoints::TAG_VALUES_V2).with_path_value(name),
            ResponseKind::Values,
        ),
        Command::Differences(differences) => (differences.request(), ResponseKind::Differences),
        Command::Incidents(incidents) => (incidents.request(), ResponseKind::Incidents),
        Command::PreviewRules(preview) => (preview.request()?, ResponseKind::RulePreview),
        Command::Services {
            name,
            calls,
            namespace,
            environment,
        } => {
            let request = ApiRequest::new(&endpoints::SERVICES)
                .with_optional(parameters::SERVICE, name.as_ref())
                .with_optional(parameters::NAMESPACE, namespace.as_ref())
                .with_optional(parameters::ENVIRONMENT, environment.as_ref());
            let section = ServiceReportSection::new(name.as_deref(), *calls);
            (request, ResponseKind::Services(section))
        }
    })
}

/// Returns the subcommand whose name differs from `word` by one letter.
fn misspelt_subcommand(word: &str) -> Option<String> {
    let command = Args::command();
    let mut names = command.get_subcommands().map(clap::Command::get_name);
    let name = names.find(|name| strsim::osa_distance(name, word) == 1)?;
    Some(name.to_owned())
}

/// Whether `text` is a trace ID. Search results omit its leading zeros, so it can be short. Short
/// text without a decimal digit is more likely a word, such as `facade`.
fn is_trace_id(text: &str) -> bool {
    const MIN_LETTERS: usize = 12;
    let is_word = text.len() < MIN_LETTERS && !text.contains(|it: char| it.is_ascii_digit());
    !is_word && TraceId::parse_pasted(text).is_some()
}

fn trace_lookup(id: &str) -> (ApiRequest, ResponseKind) {
    let kind = ResponseKind::Trace(id.trim().to_owned());
    (trace_request(&endpoints::TRACE_V2, id), kind)
}

/// Returns a request about one trace. An invalid ID is sent as it is, and the server explains its fault.
fn trace_request(endpoint: &'static Endpoint, id: &str) -> ApiRequest {
    let hex = TraceId::parse_pasted(id).map(|id| id.to_unpadded_hex());
    ApiRequest::new(endpoint).with_path_value(hex.as_deref().unwrap_or(id))
}

fn traceql_request(query: &str, is_instant: bool) -> anyhow::Result<(ApiRequest, ResponseKind)> {
    let (endpoint, kind) = match (parse_query(query)?, is_instant) {
        (QueryBody::Search(_), false) => (&endpoints::SEARCH, ResponseKind::Search),
        (QueryBody::Search(_), true) => {
            bail!("`--instant` is for metrics queries; this is a search")
        }
        (QueryBody::Metrics(of), false) => (&endpoints::METRICS_RANGE, ResponseKind::Range(of)),
        (QueryBody::Metrics(of), true) => (&endpoints::METRICS_INSTANT, ResponseKind::Instant(of)),
    };
    Ok((ApiRequest::new(endpoint).with(parameters::Q, query), kind))
}

/// Parses the query locally, so that a syntax error is shown with its position before any request is sent.
fn parse_query(query: &str) -> anyhow::Result<QueryBody> {
    match takt_traceql::parse(query) {
        Ok(query) => Ok(query.body),
        Err(error) => Err(anyhow!(error.explain(query))),
    }
}

fn render(kind: &ResponseKind, body: &Value, screen: &TerminalScreen) -> anyhow::Result<String> {
    Ok(match kind {
        ResponseKind::Search => search::render_traces(&decode_tempo(body)?, screen),
        ResponseKind::Range(query) => metrics::render_range(&decode_tempo(body)?, query, screen),
        ResponseKind::Instant(query) => {
            metrics::render_instant(&decode_tempo(body)?, query, screen)
        }
        ResponseKind::Trace(id) => {
            let spans = tree::sorted_spans(&decode_tempo(body)?);
            anyhow::ensure!(
                !spans.is_empty(),
                "no span of trace {id} was found; to search attributes for this value, run `takt query find {id}`"
            );
            tree::draw(&spans)
        }
        ResponseKind::Analysis => latency::render_analysis(&decode(body)?, screen),
        ResponseKind::Slower => latency::render_comparison(&decode(body)?, screen),
        ResponseKind::Find => find::render_matches(&decode(body)?, screen),
        ResponseKind::Tags => tags::render_names(&decode_tempo(body)?),
        ResponseKind::Values => tags::render_values(&decode_tempo(body)?),
        ResponseKind::Differences => differences::draw(&decode(body)?, screen),
        ResponseKind::Incidents => incidents::render(&decode(body)?, screen),
        ResponseKind::RulePreview => preview_rules::render(&decode(body)?, screen),
        ResponseKind::Services(view) => services::render(&decode(body)?, view, screen),
    })
}

#[cfg(test)]
mod tests;
