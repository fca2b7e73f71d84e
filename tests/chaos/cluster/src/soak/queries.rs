//! Compares lookups, searches and metrics queries with the acknowledged spans, during the run and at its end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use takt_model::TraceId;
use takt_testkit::eventually;
use tokio::time::{Instant, sleep};

use super::load::{Batch, Load, Tenant, Trace};
use super::nodes::{Cluster, NODES};
use super::{Failures, TIMEOUT};
use crate::random::Random;
use crate::server::ledger::{SPANS_PER_TRACE, TRACES_PER_NUMBER};

/// Queries must find a trace this long after its acknowledgement. Until then it may wait for its sampling decision.
const VISIBLE_AFTER: Duration = Duration::from_secs(30);
const QUERY_PAUSE: Duration = Duration::from_secs(1);
/// Number of consecutive batches that one search covers during the run, and at its end.
const BATCHES_PER_QUERY: usize = 20;
const BATCHES_PER_FINAL_QUERY: usize = 1000;
/// Maximum fraction of the query rounds that may be partial or unavailable.
const MAX_INCOMPLETE_PERCENT: u64 = 3;
/// Number of characters of an incomplete result's reason that are printed.
const REASON_CHARS: usize = 160;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The error for a result that is marked as partial, or a query that failed temporarily. Faults may cause both.
#[derive(Debug)]
struct Incomplete(String);

impl fmt::Display for Incomplete {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no complete result: {}", self.0)
    }
}

/// Consecutive batches of one tenant, and the process to ask about them.
struct Selection<'a> {
    node: usize,
    tenant: &'a Tenant,
    first: usize,
    batches: Vec<Batch>,
    /// The batches that were acknowledged until this time must be found.
    visible_until: Instant,
}

impl Selection<'_> {
    fn is_visible(&self, batch: &Batch) -> bool {
        let acknowledged = batch.acknowledged;
        acknowledged.is_some_and(|it| it <= self.visible_until)
    }

    fn filter(&self) -> String {
        let (first, end) = (self.first, self.first + self.batches.len());
        format!("{{ span.batch >= {first} && span.batch < {end} }}")
    }

    /// Returns the parameters for `query`, with a time range that includes all batches.
    fn parameters(&self, query: String) -> Vec<(&'static str, String)> {
        let seconds = || {
            self.batches
                .iter()
                .map(|it| it.unix_nanos / NANOS_PER_SECOND)
        };
        vec![
            ("q", query),
            ("start", seconds().min().unwrap_or(0).to_string()),
            ("end", (seconds().max().unwrap_or(0) + 2).to_string()),
        ]
    }
}

impl fmt::Display for Selection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (tenant, node) = (&self.tenant.name, self.node);
        write!(f, "{} of {tenant} on process {node}", self.filter())
    }
}

#[derive(Debug)]
pub(super) struct Queries<'a> {
    cluster: &'a Cluster<'a>,
    tenants: &'a [Tenant],
    http: reqwest::Client,
    complete: Cell<u64>,
    /// The number of incomplete rounds for each reason.
    incomplete: RefCell<BTreeMap<String, u64>>,
}

impl<'a> Queries<'a> {
    pub(super) fn new(cluster: &'a Cluster<'a>, load: &'a Load<'a>) -> anyhow::Result<Self> {
        Ok(Self {
            cluster,
            tenants: &load.tenants,
            http: cluster.authority.client().build()?,
            complete: Cell::new(0),
            incomplete: RefCell::default(),
        })
    }

    /// Waits until every process returns complete results.
    pub(super) async fn wait_until_complete(&self, tenant: &Tenant) -> anyhow::Result<()> {
        for node in 0..NODES {
            let complete = eventually(TIMEOUT, || self.get(node, tenant, "v2/traces/1", &[]));
            let context = || format!("waiting for complete results from process {node}");
            complete.await.with_context(context)?;
        }
        Ok(())
    }

    /// Runs one reader for each process. It checks a random tenant's latest visible batches, or earlier ones.
    pub(super) async fn run_until(&self, end: Instant, failures: &Failures) -> anyhow::Result<()> {
        let tenants: Vec<_> = self.tenants.iter().collect();
        let readers = (0..NODES).map(async |node| {
            let mut random = Random::new(node as u64);
            // In a short run, the faults may leave no time for a complete result.
            while Instant::now() < end || (self.complete.get() == 0 && end.elapsed() < TIMEOUT) {
                sleep(QUERY_PAUSE).await;
                let tenant = random.pick(&tenants);
                let Some(selection) = tenant.and_then(|it| select(node, it, &mut random)) else {
                    continue;
                };
                match self.check(&selection).await {
                    Ok(_) => self.complete.update(|it| it + 1),
                    Err(error) => match error.downcast_ref::<Incomplete>() {
                        Some(Incomplete(reason)) => self.count_incomplete(reason),
                        None => failures.record(Err(error.context(selection.to_string()))),
                    },
                }
            }
        });
        join_all(readers).await;
        ensure!(self.complete.get() > 0, "no result was complete: {self}");
        Ok(())
    }

    /// Counts an incomplete round. Reasons that differ only in their numbers are counted together.
    fn count_incomplete(&self, reason: &str) {
        let reason = reason.chars().filter(|it| !it.is_ascii_digit());
        let reason = reason.take(REASON_CHARS).collect();
        *self.incomplete.borrow_mut().entry(reason).or_default() += 1;
    }

    fn incomplete_rounds(&self) -> u64 {
        self.incomplete.borrow().values().sum()
    }

    pub(super) fn print_incomplete_reasons(&self) {
        for (reason, rounds) in &*self.incomplete.borrow() {
            println!("  {rounds} rounds: {reason}");
        }
    }

    /// Checks that nearly all rounds had complete results, in spite of the faults.
    pub(super) fn check_availability(&self) -> anyhow::Result<()> {
        let incomplete = self.incomplete_rounds();
        let rounds = incomplete + self.complete.get();
        ensure!(
            incomplete * 100 <= rounds * MAX_INCOMPLETE_PERCENT,
            "{incomplete} of {rounds} query rounds were partial or unavailable, which is more than {MAX_INCOMPLETE_PERCENT}%"
        );
        Ok(())
    }

    /// Checks that every acknowledged span is stored once, as kept or dropped.
    pub(super) async fn check_all_spans(&self) -> anyhow::Result<()> {
        let mut selections = Vec::new();
        for tenant in self.tenants {
            let batches = tenant.batches.borrow();
            for (page, batches) in batches.chunks(BATCHES_PER_FINAL_QUERY).enumerate() {
                selections.push(Selection {
                    node: selections.len() % NODES,
                    tenant,
                    first: page * BATCHES_PER_FINAL_QUERY,
                    batches: batches.to_vec(),
                    visible_until: Instant::now(),
                });
            }
        }
        let checks = stream::iter(&selections).map(async |selection| {
            let kept = eventually(TIMEOUT, || self.check(selection)).await;
            kept.with_context(|| format!("at the end, {selection}"))
        });
        let kept: Vec<u64> = checks.buffer_unordered(NODES).try_collect().await?;
        let kept: u64 = kept.iter().sum();
        let batches = || selections.iter().flat_map(|it| &it.batches);
        let traces = || batches().flat_map(Batch::traces);
        let all = traces().count() as u64;
        let by_policy = traces().filter(|it| it.is_kept_by_policy()).count();
        println!(
            "all {} spans of {all} traces are stored once; {kept} traces are kept, {by_policy} of them by a policy",
            all * SPANS_PER_TRACE
        );
        ensure!(kept < all, "sampling dropped no trace");
        Ok(())
    }

    /// Checks two searches, a metrics query and a lookup. Returns the number of kept traces.
    async fn check(&self, selection: &Selection<'_>) -> anyhow::Result<u64> {
        let mut kept = self.search(selection, false).await?;
        let mut dropped = self.search(selection, true).await?;
        let (kept_traces, kept_spans) = (kept.len() as u64, kept.values().sum());
        for batch in &selection.batches {
            for trace in batch.traces() {
                let id = trace.id();
                let [kept, dropped] =
                    [&mut kept, &mut dropped].map(|it| it.remove(&id).unwrap_or(0));
                // An overloaded sampler keeps traces without evaluating them, so any trace may be kept.
                let is_complete = kept == SPANS_PER_TRACE
                    || (dropped == SPANS_PER_TRACE && !trace.is_kept_by_policy());
                ensure!(
                    kept.max(dropped) <= SPANS_PER_TRACE
                        && (is_complete || !selection.is_visible(batch)),
                    "trace {id} has {kept} kept and {dropped} dropped spans of {SPANS_PER_TRACE}; kept by a policy: {}; time since its acknowledgement: {:.0?}",
                    trace.is_kept_by_policy(),
                    batch.acknowledged.map(|it| it.elapsed())
                );
            }
        }
        if let Some(id) = kept.keys().chain(dropped.keys()).next() {
            bail!("the search returned trace {id}, which does not match");
        }
        if selection.batches.iter().all(|it| selection.is_visible(it)) {
            self.check_count(selection, kept_spans).await?;
        }
        let latest = selection
            .batches
            .iter()
            .rfind(|it| selection.is_visible(it));
        if let Some(trace) = latest.and_then(|it| it.traces().next()) {
            self.check_lookup(selection, trace).await?;
        }
        Ok(kept_traces)
    }

    /// Returns the number of matching spans in each kept (or `dropped`) trace.
    async fn search(
        &self,
        selection: &Selection<'_>,
        dropped: bool,
    ) -> anyhow::Result<BTreeMap<TraceId, u64>> {
        let query = format!("{} with (dropped={dropped})", selection.filter());
        let limit = selection.batches.len() as u64 * TRACES_PER_NUMBER + 1;
        let mut parameters = selection.parameters(query);
        parameters.extend([("limit", limit.to_string()), ("spss", "1".to_owned())]);
        let result = self.get(selection.node, selection.tenant, "search", &parameters);
        let mut counts = BTreeMap::new();
        for trace in elements(&result.await?["traces"]) {
            let id = TraceId::parse(trace["traceID"].as_str().context("no trace ID")?)?;
            let spans = trace["spanSets"][0]["matched"].as_u64();
            let previous = counts.insert(id, spans.context("no span count")?);
            ensure!(previous.is_none(), "the search returned trace {id} twice");
        }
        Ok(counts)
    }

    async fn check_count(&self, selection: &Selection<'_>, expected: u64) -> anyhow::Result<()> {
        let filter = selection.filter();
        let query = format!("{filter} | count_over_time() with (extrapolate=false)");
        let parameters = selection.parameters(query);
        let (node, tenant) = (selection.node, selection.tenant);
        let result = self.get(node, tenant, "metrics/query", &parameters).await?;
        // JSON omits zeros.
        let count = result["series"][0]["value"].as_f64().unwrap_or(0.0);
        ensure!(
            count.total_cmp(&(expected as f64)).is_eq(),
            "a search finds {expected} kept spans, but a metrics query returns {result}"
        );
        Ok(())
    }

    async fn check_lookup(&self, selection: &Selection<'_>, trace: Trace) -> anyhow::Result<()> {
        let path = format!("v2/traces/{}", trace.id());
        let (node, tenant) = (selection.node, selection.tenant);
        let result = self.get(node, tenant, &path, &[]).await?;
        let mut found = elements(&result["trace"]["resourceSpans"])
            .flat_map(|resource| elements(&resource["scopeSpans"]))
            .flat_map(|scope| elements(&scope["spans"]))
            .map(|span| Ok(BASE64_STANDARD.decode(span["spanId"].as_str().context("no span ID")?)?))
            .collect::<anyhow::Result<Vec<_>>>()?;
        found.sort();
        let expected: Vec<_> = (0..SPANS_PER_TRACE).map(|it| trace.span_id(it)).collect();
        ensure!(found == expected, "{path} has the wrong spans: {result}");
        Ok(())
    }

    /// Returns a complete result, or fails with [`Incomplete`].
    async fn get(
        &self,
        node: usize,
        tenant: &Tenant,
        path: &str,
        parameters: &[(&str, String)],
    ) -> anyhow::Result<Value> {
        let port = self.cluster.ports[node].http;
        let url = format!("https://127.0.0.1:{port}/api/{path}");
        let request = self.http.get(url).query(parameters);
        let broken = |error| anyhow::anyhow!(Incomplete(format!("{error:?}")));
        let response = request.bearer_auth(&tenant.token).send().await;
        let response = response.map_err(broken)?;
        if let Some(reason) = response.headers().get("x-takt-partial") {
            bail!(Incomplete(format!("{reason:?}")));
        }
        let (status, body) = (response.status(), response.text().await.map_err(broken)?);
        if status.is_server_error() || status == 429 {
            bail!(Incomplete(format!("{status}: {body}")));
        }
        ensure!(status == 200, "{path} returned {status}: {body}");
        let result: Value = serde_json::from_str(&body)?;
        if result["status"] == "PARTIAL" {
            bail!(Incomplete(result["message"].to_string()));
        }
        Ok(result)
    }
}

impl fmt::Display for Queries<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let complete = self.complete.get();
        let incomplete = self.incomplete_rounds();
        write!(
            f,
            "{complete} query rounds correct, {incomplete} partial or unavailable"
        )
    }
}

/// Selects batches that end with the tenant's latest visible one, or with a random earlier one.
fn select<'a>(node: usize, tenant: &'a Tenant, random: &mut Random) -> Option<Selection<'a>> {
    let visible_until = Instant::now().checked_sub(VISIBLE_AFTER)?;
    let batches = tenant.batches.borrow();
    let is_visible = |batch: &Batch| batch.acknowledged.is_some_and(|it| it <= visible_until);
    let mut last = batches.iter().rposition(is_visible)?;
    if random.chance(50) {
        last = usize::try_from(random.below(last as u64)).ok()?;
    }
    let first = (last + 1).saturating_sub(BATCHES_PER_QUERY);
    Some(Selection {
        node,
        tenant,
        first,
        batches: batches[first..=last].to_vec(),
        visible_until,
    })
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}
