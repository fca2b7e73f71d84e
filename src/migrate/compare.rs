//! `takt migrate compare`: sends the same queries to a Tempo and a Takt that receive the same spans, and compares the
//! results. The queries cover a time range that both servers have finished ingesting.

mod normalize;
mod report;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::ValueEnum;
use takt_endpoints::parameters::{END, LIMIT, Q, SPSS, START, STEP};
use takt_endpoints::{Endpoint, table};
use takt_kit::{Clock as _, SystemClock};
use takt_model::parse_duration;
use takt_traceql::{Hint, MetricsFunction, QueryBody, Static};
use takt_wire::tempopb::{QueryRangeResponse, SearchResponse, TraceByIdResponse};

use crate::query::ServerArgs;
use crate::query::client::{ApiRequest, ApiResponse, QueryClient};
use crate::query::json::{TempoResponse, decode_tempo};
use normalize::NormalizedItems;
use report::{ComparisonReport, ResponseDiff};

/// Default queries, used unless `--query` is given.
const QUERIES: [&str; 8] = [
    "{ }",
    "{ status = error }",
    "{ kind = server && duration > 100ms }",
    "{ kind = server } >> { kind = client }",
    "{ } | count_over_time() by (resource.service.name)",
    "{ status = error } | rate()",
    "{ } | max_over_time(duration) by (kind)",
    "{ kind = server } | quantile_over_time(duration, .5, .99)",
];

/// Tags whose values are compared.
const TAGS: [&str; 2] = ["resource.service.name", "name"];

/// Number of spans per spanset that a search requests. Tempo allows up to 100.
const SPANS_PER_SPANSET: &str = "20";

/// Maximum number of tag names or values, among those that only one server lists, that are double-checked by a search.
const PROBES_MAX: usize = 50;

/// Who is asked what.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Tempo's HTTP address.
    #[arg(long, value_name = "URL")]
    tempo: String,
    /// Takt's HTTP address.
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:3200")]
    takt: String,
    /// Tenant to query; required when multi-tenancy is enabled.
    #[arg(long)]
    tenant: Option<String>,
    /// HTTP header to send only to Tempo; can be repeated.
    #[arg(long, value_name = "NAME: VALUE", value_parser = crate::send::HeaderParser)]
    tempo_header: Vec<(String, String)>,
    /// HTTP header to send only to Takt, such as `authorization: Bearer …`; can be repeated.
    #[arg(long, value_name = "NAME: VALUE", value_parser = crate::send::HeaderParser)]
    takt_header: Vec<(String, String)>,
    /// File that contains the access token for Takt. It is not sent to Tempo.
    #[arg(long, env = "TAKT_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// PEM file with the CA certificates that verify both servers.
    #[arg(long, env = "TAKT_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Length of the time range to compare. Both servers must have received the same spans throughout it.
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    window: Duration,
    /// End the time range at least this long before now, so that all spans in the range have time to arrive.
    #[arg(long, default_value = "2m", value_parser = parse_duration)]
    settle: Duration,
    /// Fixed end of the time range, in Unix seconds; replaces `--settle`.
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["settle", "watch"])]
    end: Option<u64>,
    /// Search or metrics query to run instead of the built-in ones; can be repeated.
    #[arg(long = "query", value_name = "TRACEQL")]
    queries: Vec<String>,
    /// Comma-separated kinds of queries to skip.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    skip: Vec<ComparisonKind>,
    /// Maximum number of traces per search. A search that reaches it is repeated with a shorter time range.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(2..))]
    limit: u32,
    /// Number of traces from the search results to fetch by ID and compare span by span.
    #[arg(long, default_value_t = 20)]
    traces: usize,
    /// Maximum difference between two metric samples, as a fraction of the larger one.
    #[arg(long, default_value_t = 1e-6)]
    tolerance: f64,
    /// Repeat the comparison with this pause between rounds, until Ctrl-C.
    #[arg(long, value_name = "PAUSE", value_parser = parse_duration)]
    watch: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ComparisonKind {
    Searches,
    Metrics,
    Tags,
}

/// A time range in Unix seconds.
#[derive(Debug, Clone, Copy)]
struct ComparisonWindow {
    start: u64,
    end: u64,
}

impl ComparisonWindow {
    fn request(self, endpoint: &'static Endpoint) -> ApiRequest {
        ApiRequest::new(endpoint)
            .with(START, self.start)
            .with(END, self.end)
    }
}

/// Clients for the two servers. Tempo comes first, as in every pair in this module.
struct ServerComparator<'a> {
    clients: [QueryClient; 2],
    args: &'a Args,
}

/// Runs the comparison and returns whether all results agree. With `--watch`, every round must agree.
///
/// # Errors
/// Fails if an address, a query or another argument is invalid.
pub(super) async fn run(args: &Args) -> Result<bool> {
    for url in [&args.tempo, &args.takt] {
        crate::ctl::ensure_no_credentials(url)?;
    }
    let queries = selected_queries(args)?;
    let both = ServerComparator::new(args)?;
    let Some(pause) = args.watch else {
        return both.run_round(&queries).await;
    };
    let (mut rounds, mut agreed) = (0, 0);
    let watch = async {
        loop {
            match both.run_round(&queries).await {
                Ok(agrees) => (rounds, agreed) = (rounds + 1, agreed + u32::from(agrees)),
                Err(error) => return error,
            }
            tokio::time::sleep(pause).await;
        }
    };
    tokio::select! {
        error = watch => return Err(error),
        signal = crate::signals::wait_for_stop() => signal?,
    }
    writeln!(
        std::io::stdout().lock(),
        "{agreed} of {rounds} rounds agreed"
    )?;
    Ok(rounds > 0 && agreed == rounds)
}

fn selected_queries(args: &Args) -> Result<Vec<(ComparisonKind, &str)>> {
    let mut texts: Vec<&str> = args.queries.iter().map(String::as_str).collect();
    if texts.is_empty() {
        texts.extend(QUERIES);
    }
    let mut queries = Vec::new();
    for text in texts {
        let query = takt_traceql::parse(text).map_err(|error| anyhow!(error.explain(text)))?;
        let kind = match query.body {
            QueryBody::Search(_) => ComparisonKind::Searches,
            QueryBody::Metrics(_) => ComparisonKind::Metrics,
        };
        queries.extend((!args.skip.contains(&kind)).then_some((kind, text)));
    }
    Ok(queries)
}

/// Adds `precise=false` to a query with quantiles or histograms, so that Takt estimates them as Tempo does.
fn with_tempo_buckets(text: &str) -> Result<String> {
    let mut query = takt_traceql::parse(text).map_err(|error| anyhow!(error.explain(text)))?;
    let mut has_buckets = false;
    if let QueryBody::Metrics(expr) = &query.body {
        expr.for_each_query(&mut |one| {
            has_buckets |= matches!(
                one.function,
                MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_)
            );
        });
    }
    if !has_buckets || query.hint("precise").is_some() {
        return Ok(text.to_owned());
    }

    query.hints.push(Hint {
        name: "precise".to_owned(),
        value: Static::Bool(false),
    });
    Ok(query.to_string())
}

impl<'a> ServerComparator<'a> {
    fn new(args: &'a Args) -> Result<Self> {
        ensure!(args.window.as_secs() > 0, "`--window` must be at least 1s");
        ensure!(
            args.tempo.trim_end_matches('/') != args.takt.trim_end_matches('/'),
            "`--tempo` and `--takt` point to the same server; use two different addresses"
        );
        let client = |endpoint: &str, headers: &[(String, String)], token_file| {
            QueryClient::new(&ServerArgs {
                endpoint: endpoint.to_owned(),
                tenant: args.tenant.clone(),
                headers: headers.to_vec(),
                token_file,
                ca: args.ca.clone(),
            })
        };
        let clients = [
            client(&args.tempo, &args.tempo_header, None)?,
            client(&args.takt, &args.takt_header, args.token_file.clone())?,
        ];
        Ok(Self { clients, args })
    }

    /// Runs all comparisons once, prints the report, and returns whether the servers agree.
    async fn run_round(&self, queries: &[(ComparisonKind, &str)]) -> Result<bool> {
        let settled = SystemClock.now().minus(self.args.settle).as_secs();
        // End on a whole minute, because the last sample of a metric covers its entire minute.
        let end = self.args.end.unwrap_or(settled - settled % 60);
        let start = end.saturating_sub(self.args.window.as_secs());
        let window = ComparisonWindow { start, end };
        let mut report = ComparisonReport::new(start, end);
        let (mut disputed, mut found) = (BTreeSet::new(), BTreeSet::new());
        for (kind, query) in queries {
            if *kind == ComparisonKind::Metrics {
                let series = self.fetch_metrics(query, window).await;
                report.add(query, "series", self.diff_responses(series));
                continue;
            }
            let traces = self.search(query, window).await;
            found.extend(
                traces
                    .iter()
                    .flatten()
                    .flat_map(NormalizedItems::keys)
                    .cloned(),
            );
            let finding = self.diff_responses(traces);
            disputed.extend(
                finding
                    .iter()
                    .flat_map(ResponseDiff::differing_items)
                    .cloned(),
            );
            report.add(query, "traces", finding);
        }
        if !self.args.skip.contains(&ComparisonKind::Tags) {
            let request = window.request(&table::TAG_NAMES_V2);
            let names = self
                .fetch_tags(&request, normalize::normalize_tag_names, window)
                .await;
            report.add("attribute names", "names", self.diff_responses(names));
            for tag in TAGS {
                let request = window.request(&table::TAG_VALUES_V2).with_path_value(tag);
                let values = self
                    .fetch_tags(
                        &request,
                        |it| normalize::normalize_tag_values(tag, it),
                        window,
                    )
                    .await;
                report.add(
                    &format!("values of {tag}"),
                    "values",
                    self.diff_responses(values),
                );
            }
        }
        // Up to half of the fetched traces are those on which the searches disagree, to show why.
        let suspects = disputed.iter().take(self.args.traces.div_ceil(2));
        let ids: Vec<_> = suspects
            .chain(found.difference(&disputed))
            .take(self.args.traces)
            .collect();
        if !ids.is_empty() {
            let title = format!("{} traces by id", ids.len());
            report.add(
                &title,
                "spans",
                self.diff_responses(self.fetch_traces(&ids).await),
            );
        }
        writeln!(crate::terminal::stdout(), "{report}")?;
        Ok(report.servers_agree())
    }

    fn diff_responses(&self, responses: Result<[NormalizedItems; 2]>) -> Result<ResponseDiff> {
        responses.map(|[tempo, takt]| ResponseDiff::compare(&tempo, &takt, self.args.tolerance))
    }

    /// Runs a search on both servers, and returns the normalized traces of each. If a result reaches `--limit`, the
    /// servers may have picked different matches, so the search is repeated with a shorter time range.
    async fn search(
        &self,
        query: &str,
        mut window: ComparisonWindow,
    ) -> Result<[NormalizedItems; 2]> {
        let limit = self.args.limit as usize;
        loop {
            let request = window
                .request(&table::SEARCH)
                .with(Q, query)
                .with(SPSS, SPANS_PER_SPANSET);
            let responses = self.search_both(request, limit).await?;
            let found = responses.each_ref().map(|it| it.traces.as_slice());
            let Some(full) = found.iter().find(|it| it.len() >= limit) else {
                return Ok(normalize::normalize_searches(
                    found,
                    window.start,
                    window.end,
                ));
            };
            let length = (window.end - window.start) / 3;
            ensure!(
                length > 0,
                "the search matches {limit} or more traces within two seconds; raise `--limit`"
            );
            let middle = normalize::start_seconds(&full[full.len() / 2]);
            let start = middle
                .saturating_sub(length / 2)
                .clamp(window.start, window.end - length);
            let end = start + length;
            window = ComparisonWindow { start, end };
        }
    }

    async fn fetch_metrics(
        &self,
        query: &str,
        window: ComparisonWindow,
    ) -> Result<[NormalizedItems; 2]> {
        let query = with_tempo_buckets(query)?;
        let request = window
            .request(&table::METRICS_RANGE)
            .with(Q, query)
            .with(STEP, "60s");
        let responses: [QueryRangeResponse; 2] = self.query_both(&request, |_| false).await?;
        Ok(responses.each_ref().map(normalize::normalize_series))
    }

    /// Lists tag names or values on both servers. For up to `PROBES_MAX` tags that only one server lists, it searches
    /// both servers for the tag. It then drops a tag of Tempo's list if Tempo's search finds nothing, and a tag of
    /// Takt's list if the two searches agree.
    ///
    /// The lists can differ although the spans are the same. A list covers whole blocks, so it can include tags from
    /// outside the time range. Tempo's lists also omit the attributes that Tempo stores in dedicated columns.
    async fn fetch_tags<T: TempoResponse>(
        &self,
        request: &ApiRequest,
        read: impl Fn(&T) -> NormalizedItems,
        window: ComparisonWindow,
    ) -> Result<[NormalizedItems; 2]> {
        let responses: [T; 2] = self.query_both(request, |_| false).await?;
        let [mut tempo, mut takt] = responses.each_ref().map(read);
        let all = tempo.keys().chain(takt.keys());
        let lone = all.filter(|it| tempo.contains_key(*it) != takt.contains_key(*it));
        let lone: Vec<String> = lone.take(PROBES_MAX).cloned().collect();
        for condition in lone {
            let query = format!("{{ {condition} }}");
            let search = window.request(&table::SEARCH).with(Q, query);
            let responses = self.search_both(search, 1).await?;
            let [in_tempo, in_takt] = responses.map(|it| !it.traces.is_empty());
            if !in_tempo {
                tempo.remove(&condition);
            }
            if in_tempo == in_takt {
                takt.remove(&condition);
            }
        }
        Ok([tempo, takt])
    }

    async fn fetch_traces(&self, ids: &[&String]) -> Result<[NormalizedItems; 2]> {
        let mut spans = [NormalizedItems::new(), NormalizedItems::new()];
        for id in ids {
            let request = ApiRequest::new(&table::TRACE_V2).with_path_value(id);
            let responses: [TraceByIdResponse; 2] = self.query_both(&request, |_| false).await?;
            for (spans, response) in spans.iter_mut().zip(&responses) {
                spans.extend(normalize::normalize_spans(id, response));
            }
        }
        ensure!(
            spans.iter().any(|it| !it.is_empty()),
            "neither server returned the traces when they were fetched by ID"
        );
        Ok(spans)
    }

    async fn search_both(&self, request: ApiRequest, limit: usize) -> Result<[SearchResponse; 2]> {
        let is_full = |response: &SearchResponse| response.traces.len() == limit;
        self.query_both(&request.with(LIMIT, limit), is_full).await
    }

    /// Sends a request to both servers and returns both responses. Fails if either request fails, or has a partial
    /// result that has not reached the request's limit, as `is_full` tells.
    async fn query_both<T: TempoResponse>(
        &self,
        request: &ApiRequest,
        is_full: impl Fn(&T) -> bool,
    ) -> Result<[T; 2]> {
        let [tempo, takt] = &self.clients;
        let (tempo, takt) = tokio::join!(tempo.get(request), takt.get(request));
        let read = |mut response: ApiResponse| -> Result<T> {
            normalize::rename_batches(&mut response.body);
            let result: T = decode_tempo(&response.body)?;
            let mut remarks = response.remarks.iter();
            match remarks.find(|it| it.starts_with("partial result")) {
                Some(remark) if !is_full(&result) => bail!("{remark}"),
                _ => Ok(result),
            }
        };
        Ok([
            tempo.and_then(read).context("Tempo")?,
            takt.and_then(read).context("Takt")?,
        ])
    }
}
