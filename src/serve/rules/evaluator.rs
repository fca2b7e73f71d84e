//! Spreads the tenants' rule queries over the query frontends of a cluster (ADR 17).
//!
//! A query changes no state. If a frontend fails, the ruler therefore runs the query itself.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use takt_follower::Role;
use takt_model::{Revision, TenantId, TimeRange};
use takt_peers::{LocalOrPeer, Peer, Peers};
use takt_query::{QueryError, RequestContext};
use takt_rules::{InstantSample, QueryEvaluator, RuleQueryError, Settings};
use tokio::time::Instant;
use tonic::Status;

use super::query::{RuleQuery, RuleQueryRunner};
use crate::serve::peer_http;

const QUERY_PATH: &str = "/takt/v1/ruler/query";

takt_kit::metrics! {
    #[derive(Debug, Default)]
    struct Metrics {
        #[metric("takt_rules_remote_queries", "Rule queries that the ruler sent to another query frontend")]
        remote: Counter,
        #[metric("takt_rules_remote_query_fallbacks", "Rule queries that the ruler ran itself because another query frontend failed")]
        fallbacks: Counter,
    }
}

/// Runs each tenant's rule queries on one query frontend.
#[derive(Debug)]
pub(super) struct RuleQueryEvaluator {
    frontend: RuleQueryRunner,
    /// `None` for a single process.
    peers: Option<Peers>,
    timeout: Duration,
    external_url: Url,
    metrics: Metrics,
}

/// A query frontend's response to a [`RuleQuery`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum RuleQueryResponse {
    Samples(Vec<WireSample>),
    /// The query would fail in any process, or must not be repeated.
    Rejected(String),
    /// Another process may get a complete result.
    Unavailable(String),
}

#[derive(Debug, Serialize, Deserialize)]
struct WireSample {
    labels: Vec<(String, String)>,
    /// The bits of the value, because JSON has no NaN or infinity.
    value_bits: u64,
    annotations: BTreeMap<String, String>,
}

impl RuleQueryEvaluator {
    pub(super) fn new(
        frontend: &RuleQueryRunner,
        peers: Option<Peers>,
        settings: &Settings,
        registry: &mut Registry,
    ) -> Self {
        let metrics = Metrics::default();
        metrics.register_fields(registry);
        Self {
            frontend: frontend.clone(),
            peers,
            timeout: settings.evaluation_timeout,
            external_url: settings.external_url.clone(),
            metrics,
        }
    }

    /// Returns the frontend that runs the queries of `tenant`, unless it is this process.
    fn peer_for(&self, tenant: &TenantId) -> Option<Peer> {
        let key = tenant.as_str().as_bytes();
        match self.peers.as_ref()?.owner_of(Role::QueryFrontend, key) {
            LocalOrPeer::Local => None,
            LocalOrPeer::Remote(peer, _) => Some(peer),
        }
    }

    /// Sends a query to `peer`. Gives up as soon as the peer fails its health check.
    async fn query_peer(&self, peer: &Peer, query: &RuleQuery) -> RuleQueryResponse {
        self.metrics.remote.inc();
        let request = async {
            let response = peer_http::post(peer, QUERY_PATH, query, self.timeout).await;
            response.map_err(|error| Status::unavailable(error.to_string()))
        };
        let response = peer.call(request).await;
        response.unwrap_or_else(|it| RuleQueryResponse::Unavailable(it.message().to_owned()))
    }
}

impl QueryEvaluator for RuleQueryEvaluator {
    fn process_for(&self, tenant: &TenantId) -> Option<Arc<str>> {
        self.peer_for(tenant).map(|peer| peer.address)
    }

    async fn compute<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let share = self.frontend.executor.handler_pool().share(tenant, None);
        share.call(work).await
    }

    fn is_sampled(&self, tenant: &TenantId) -> bool {
        let view = self.frontend.executor.view();
        view.sampling.may_have_weighted_spans(tenant)
    }

    async fn sampling_delay(&self, tenant: &TenantId) -> Result<Duration, RuleQueryError> {
        let context = RequestContext::new(&self.frontend.executor);
        let context = context.with_journal_wait(self.timeout / 2);
        let delay = takt_query::sampling_delay(&context, slice::from_ref(tenant)).await;
        delay.map_err(|error| match error {
            QueryError::MissingData(reason) => RuleQueryError::Partial(reason),
            error => RuleQueryError::Failed(Box::new(error)),
        })
    }

    /// A query waits up to half of its remaining time for a lagging live store, because a rule
    /// cannot use a partial result. The other half leaves time to report why the query failed.
    async fn query_instant(
        &self,
        tenant: &TenantId,
        expr: &str,
        window: TimeRange,
        alerting: &[String],
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let began = Instant::now();
        let mut query = RuleQuery {
            tenant: tenant.clone(),
            expr: expr.to_owned(),
            start: window.start,
            end: window.end,
            alerting_incidents: alerting.to_vec(),
            journal_wait: self.timeout / 2,
            external_url: self.external_url.to_string(),
        };

        if let Some(peer) = self.peer_for(tenant) {
            match self.query_peer(&peer, &query).await {
                RuleQueryResponse::Samples(samples) => {
                    return Ok(samples.into_iter().map(InstantSample::from).collect());
                }
                RuleQueryResponse::Rejected(message) => {
                    return Err(RuleQueryError::Failed(message.into()));
                }
                RuleQueryResponse::Unavailable(reason) => {
                    self.metrics.fallbacks.inc();
                    tracing::debug!(peer = %peer.address, %tenant, reason, "a rule query failed in another process; running it here");
                }
            }
            query.journal_wait = self.timeout.saturating_sub(began.elapsed()) / 2;
        }
        query.run(&self.frontend).await
    }
}

/// Returns the route on which this process runs rule queries for the ruler.
pub(super) fn peer_router(frontend: &RuleQueryRunner) -> Router {
    let router = Router::new().route(QUERY_PATH, post(serve_query));
    router.with_state(frontend.clone())
}

async fn serve_query(
    State(frontend): State<RuleQueryRunner>,
    Json(query): Json<RuleQuery>,
) -> Json<RuleQueryResponse> {
    // Without the tenant's settings, such as its cell, a result could be wrongly empty.
    if frontend.executor.view().revision == Revision::default() {
        let reason = "the process has not received the settings yet".to_owned();
        return Json(RuleQueryResponse::Unavailable(reason));
    }
    Json(Box::pin(query.run(&frontend)).await.into())
}

impl From<Result<Vec<InstantSample>, RuleQueryError>> for RuleQueryResponse {
    fn from(result: Result<Vec<InstantSample>, RuleQueryError>) -> Self {
        match result {
            Ok(samples) => Self::Samples(samples.into_iter().map(WireSample::from).collect()),
            Err(error) if is_permanent(&error) => Self::Rejected(error.to_string()),
            Err(error) => Self::Unavailable(error.to_string()),
        }
    }
}

fn is_permanent(error: &RuleQueryError) -> bool {
    let RuleQueryError::Failed(cause) = error else {
        return false;
    };
    matches!(
        cause.downcast_ref::<QueryError>(),
        Some(
            QueryError::Invalid(_)
                | QueryError::Query(_)
                | QueryError::QueryTooLarge(_)
                | QueryError::ReadLimitExceeded(_)
                | QueryError::CancelledByAuditor(_)
        )
    )
}

impl From<InstantSample> for WireSample {
    fn from(sample: InstantSample) -> Self {
        Self {
            labels: sample.labels,
            value_bits: sample.value.to_bits(),
            annotations: sample.annotations,
        }
    }
}

impl From<WireSample> for InstantSample {
    fn from(sample: WireSample) -> Self {
        Self {
            labels: sample.labels,
            value: f64::from_bits(sample.value_bits),
            annotations: sample.annotations,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transmit(result: Result<Vec<InstantSample>, RuleQueryError>) -> RuleQueryResponse {
        let json = serde_json::to_string(&RuleQueryResponse::from(result)).unwrap();
        serde_json::from_str(&json).unwrap()
    }

    #[test]
    fn a_sample_arrives_unchanged_even_if_its_value_is_infinite() {
        let sample = InstantSample {
            labels: vec![("name".to_owned(), "checkout".to_owned())],
            value: f64::INFINITY,
            annotations: [("summary".to_owned(), "slow".to_owned())].into(),
        };
        let RuleQueryResponse::Samples(mut samples) = transmit(Ok(vec![sample.clone()])) else {
            panic!("the response has no samples");
        };
        assert_eq!(InstantSample::from(samples.remove(0)), sample);
    }

    #[test]
    fn a_query_is_repeated_only_if_another_process_may_succeed() {
        let is_repeated = |error| matches!(transmit(Err(error)), RuleQueryResponse::Unavailable(_));
        let failed = |error: QueryError| RuleQueryError::Failed(Box::new(error));

        assert!(is_repeated(RuleQueryError::Partial(String::new())));
        assert!(is_repeated(failed(QueryError::OutOfMemory)));
        assert!(is_repeated(failed(QueryError::Cancelled)));
        assert!(!is_repeated(failed(QueryError::ReadLimitExceeded(1))));
        assert!(!is_repeated(failed(QueryError::Query(String::new()))));
    }
}
