//! Sets up the ruler, which evaluates alerting and recording rules on the local query frontend. In a cluster, every
//! query frontend keeps a copy of the ruler's state.

mod incidents;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use axum::extract::Query;
use axum::routing::get;
use axum::{Json, Router};
use futures::FutureExt as _;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use reqwest::Url;
use takt_follower::{AsyncAction, ViewHandle};
use takt_model::{TenantId, TimeRange, format_float};
use takt_peers::{Peer, Peers};
use takt_query::request::MetricsRequest;
use takt_query::{Executor, ReadRequest, RequestContext, TrackedRead};
use takt_rules::{
    IncidentQuery, InstantSample, QueryEvaluator, RuleQueryError, RuleStateAvailability,
    RuleStateSnapshot, RuleStateStore, RuleStateVersion, Ruler, Settings,
};
use takt_wire::tempopb::PartialStatus;
use tokio::time::sleep;

use super::{ServerBuilder, SpanStorage, peer_http, singletons};
use crate::config::ProcessRole;

/// Name of the lease that a process must hold to be the cluster's only active ruler.
pub(super) const LEASE_NAME: &str = "ruler";
const STATE_PATH: &str = "/takt/v1/ruler/state";
const COPY_EVERY: Duration = Duration::from_secs(1);
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct RulerSetup {
    /// The rules and alerts APIs.
    pub(super) api: Router,
    /// Serves the state of the rules to other processes.
    pub(super) for_nodes: Router,
    /// Evaluates rules. `None` unless the ruler is enabled in this process.
    pub(super) work: Option<AsyncAction<Infallible>>,
}

impl ServerBuilder<'_> {
    /// Sets up the ruler and its routes. A frontend in a cluster serves the rules and alerts APIs even if only other
    /// processes have the ruler enabled.
    pub(super) fn set_up_rules(
        &mut self,
        frontend: &Executor,
        storage: &SpanStorage,
    ) -> Result<RulerSetup> {
        let (settings, board) = (self.settings, RuleStateStore::default());
        let peers = storage.peers();
        let peers = peers.filter(|_| settings.target.has(ProcessRole::QueryFrontend));
        let mut rules = RulerSetup::default();
        match &settings.ruler {
            Some(ruler) => {
                rules.work = Some(self.build_ruler_task(ruler, frontend, storage, &board)?)
            }
            None if peers.is_none() => return Ok(rules),
            None => {}
        }
        if let Some(peers) = peers {
            let copying = follow_active_ruler(board.clone(), peers, storage.view.clone());
            self.stages.api.spawn_until_stopped("ruler_copy", copying);
            let (board, clock) = (board.clone(), Arc::clone(&self.clock));
            let state = move |Query(known): Query<RuleStateVersion>| {
                let (board, now) = (board.clone(), clock.now());
                takt_kit::blocking(move || board.snapshot(known, now)).map(Json)
            };
            rules.for_nodes = Router::new().route(STATE_PATH, get(state));
        }
        let multitenancy = settings.multitenancy.enabled;
        rules.api = takt_rules::router(board, storage.view.clone(), multitenancy);
        Ok(rules)
    }

    fn build_ruler_task(
        &mut self,
        settings: &Settings,
        frontend: &Executor,
        storage: &SpanStorage,
        board: &RuleStateStore,
    ) -> Result<AsyncAction<Infallible>> {
        let (mut settings, peers) = (settings.clone(), storage.peers());
        if peers.is_some() {
            settings.max_failover = 2 * self.settings.control.reconciler.waits.lost_after;
        }
        let parts = takt_rules::RulerDeps {
            evaluator: RuleQueryEvaluator::new(frontend, &settings),
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_rules::Metrics::register(&mut self.registry),
            problems: self.problems.clone(),
            board: board.clone(),
        };
        let (tasks, board) = (&self.stages.api, board.clone());
        let ruler = Arc::new(Ruler::new(settings, parts, tasks)?);
        let file = self.settings.journal.dir.join("ruler.json");
        board.load(&file);
        let clock = Arc::clone(&self.clock);
        let saving = board.clone().save_periodically(file, clock, tasks.clone());
        tasks.spawn("ruler_state", saving);
        Ok(Box::new(move || {
            let (ruler, board, peers) = (Arc::clone(&ruler), board.clone(), peers.clone());
            async move {
                if let Some(peers) = peers {
                    copy_newest_rule_state(&board, &peers).await;
                }
                ruler.run().await
            }
            .boxed()
        }))
    }
}

fn rule_state_url_path(board: &RuleStateStore) -> String {
    let RuleStateVersion { term, revision } = board.version();
    format!("{STATE_PATH}?term={term}&revision={revision}")
}

/// Copies the newest rule state that a responding process has into `board`. A newly elected ruler thus continues from
/// the state of the previous one.
async fn copy_newest_rule_state(board: &RuleStateStore, peers: &Peers) {
    let path = rule_state_url_path(board);
    for (_, snapshot) in peer_http::get_from_all(peers, &path, STATE_TIMEOUT).await {
        board.apply_snapshot(snapshot);
    }
}

/// Keeps the rule state in `board` up to date while another process is the active ruler.
async fn follow_active_ruler(board: RuleStateStore, peers: Peers, view: ViewHandle) {
    let mut source: Option<Peer> = None;
    loop {
        if view.load().lease_holder(LEASE_NAME).is_some() {
            board.mark_ruler_enabled();
        }
        if board.is_local_ruler_active() || board.availability() == RuleStateAvailability::Disabled
        {
            source = None;
        } else if source.is_none() {
            let claims = singletons::fetch_candidate_statuses(&peers, LEASE_NAME)
                .await
                .into_iter();
            let active = claims.filter(|(_, claim)| claim.is_active);
            let best = active.max_by_key(|(_, claim)| claim.has_lease);
            source = best.map(|(peer, _)| peer);
        }
        if let Some(peer) = source.take() {
            match peer_http::get::<RuleStateSnapshot>(
                &peer,
                &rule_state_url_path(&board),
                STATE_TIMEOUT,
            )
            .await
            {
                Ok(snapshot) => {
                    source = snapshot.is_active.then_some(peer);
                    board.apply_snapshot(snapshot);
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot copy the state of the alerting and recording rules from the process that evaluates them");
                }
            }
        }
        sleep(COPY_EVERY).await;
    }
}

/// Evaluates rule queries on the local query frontend.
#[derive(Debug)]
struct RuleQueryEvaluator {
    context: RequestContext,
    external_url: Url,
}

impl RuleQueryEvaluator {
    /// Creates an evaluator for the rules of a ruler with `settings`. A query waits up to half of its timeout for
    /// a lagging live store, because a rule cannot use a partial result. The other half leaves time to report why the
    /// query failed.
    fn new(frontend: &Executor, settings: &Settings) -> Self {
        let ruler = takt_kit::ReadCaller {
            name: takt_query_log::RULER.to_owned(),
            address: None,
        };
        Self {
            context: RequestContext::new(frontend)
                .with_reader(ruler, takt_query::ReadApi::Rule)
                .with_journal_wait(settings.evaluation_timeout / 2),
            external_url: settings.external_url.clone(),
        }
    }
}

impl QueryEvaluator for RuleQueryEvaluator {
    async fn query_instant(
        &self,
        tenant: &TenantId,
        query: &str,
        window: TimeRange,
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let request = ReadRequest::new("rule").with_parameter("q", query);
        let read = TrackedRead::begin(&self.context, vec![tenant.clone()], request);
        // Erasing the deeply nested type keeps the compiler within its recursion limit.
        let evaluation = self.evaluate(read.context(), tenant, query, window).boxed();

        let evaluated = read.run(async { Ok(evaluation.await) }).await;
        if let Ok(Err(error)) = &evaluated {
            read.fail(&error.to_string());
        }
        let evaluated = read.finish(evaluated);
        evaluated.map_err(|cancelled| RuleQueryError::Failed(Box::new(cancelled)))?
    }
}

impl RuleQueryEvaluator {
    async fn evaluate(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        query: &str,
        window: TimeRange,
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        if let Some(query) = IncidentQuery::parse(query) {
            return incidents::evaluate(context, &self.external_url, tenant, query, window).await;
        }
        let tenants = slice::from_ref(tenant);
        let response =
            takt_query::query_instant(context, tenants, instant_request(query, window)).await;
        let response = response.map_err(|failure| RuleQueryError::Failed(Box::new(failure)))?;
        if response.status() == PartialStatus::Partial {
            return Err(RuleQueryError::Partial(response.message));
        }
        let samples = response.series.into_iter().map(|series| InstantSample {
            labels: series.labels.into_iter().map(label_pair).collect(),
            value: series.value,
            annotations: BTreeMap::new(),
        });
        Ok(samples.collect())
    }
}

/// Builds an instant metrics query that evaluates `query` over the whole `window` as a single step. Rates are thus
/// averages over the window.
fn instant_request(query: &str, window: TimeRange) -> MetricsRequest {
    MetricsRequest {
        query: query.to_owned(),
        step: window.end.0 - window.start.0 + 1,
        window,
        instant: true,
        exemplars: 0,
        max_series: 0,
    }
}

fn label_pair(label: KeyValue) -> (String, String) {
    (
        label.key,
        label.value.map_or_else(String::new, format_label_value),
    )
}

/// Formats a label value: a scalar as plain text, and anything else as JSON.
fn format_label_value(value: AnyValue) -> String {
    match value.value {
        None => String::new(),
        Some(Value::StringValue(text)) => text,
        Some(Value::BoolValue(value)) => value.to_string(),
        Some(Value::IntValue(value)) => value.to_string(),
        Some(Value::DoubleValue(value)) => format_float(value),
        Some(value) => serde_json::to_string(&value).unwrap_or_default(),
    }
}
