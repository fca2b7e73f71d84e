//! Tells SDKs what to sample: by Jaeger's remote sampling over gRPC and HTTP, and by the two calls of X-Ray.
//!
//! These are no queries: they read the view alone, and take no place among a tenant's queries.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::{HeaderMap, Uri};
use serde::Deserialize;
use serde_json::{Value, json};
use takt_policy::head::{Head, Strategy};
use takt_policy::sampling::Share;
use takt_wire::jaeger::api_v2::sampling_manager_server::{SamplingManager, SamplingManagerServer};
use takt_wire::jaeger::api_v2::{
    OperationSamplingStrategy, PerOperationSamplingStrategies, ProbabilisticSamplingStrategy,
    RateLimitingSamplingStrategy, SamplingStrategyParameters, SamplingStrategyResponse,
    SamplingStrategyType,
};

use crate::failure::{self, Failure};
use crate::frontend::Frontend;
use crate::http::ApiState;
use crate::params::{Invalid, Params};
use crate::{answer, tenancy};

/// The rule of X-Ray for all services without one of their own, and how the names of those begin.
const DEFAULT_RULE: &str = "Default";
const RULE_OF: &str = "service:";
/// Seconds after which X-Ray's SDKs ask again, and for which they may go by a rate without an answer.
const ASK_AGAIN: u64 = 10;
const QUOTA_LASTS: u64 = 300;
/// So many rules are answered for in one call.
const MOST_TARGETS: usize = 1000;

/// `jaeger.api_v2.SamplingManager`.
#[derive(Debug, Clone)]
pub struct RemoteSampling(Frontend);

impl RemoteSampling {
    /// The service, ready to be routed.
    #[must_use]
    pub fn server(frontend: Frontend) -> SamplingManagerServer<Self> {
        SamplingManagerServer::new(Self(frontend))
    }
}

#[tonic::async_trait]
impl SamplingManager for RemoteSampling {
    async fn get_sampling_strategy(
        &self,
        request: tonic::Request<SamplingStrategyParameters>,
    ) -> Result<tonic::Response<SamplingStrategyResponse>, tonic::Status> {
        let head =
            head(&self.0, request.metadata().as_ref()).map_err(|why| failure::status(&why))?;
        let strategy = head.strategy(Some(&request.get_ref().service_name), self.0.now());
        Ok(tonic::Response::new(for_jaeger(strategy)))
    }
}

pub(crate) fn router() -> Router<ApiState> {
    Router::new()
        .route("/sampling", get(strategy))
        .route("/api/sampling", get(strategy))
        .route("/GetSamplingRules", post(rules))
        .route("/SamplingTargets", post(targets))
}

fn head(frontend: &Frontend, headers: &HeaderMap) -> Result<Arc<Head>, Failure> {
    let view = frontend.view();
    let tenants = tenancy::tenants(headers, frontend.settings(), &view)?;
    let head = view.sampling.head(frontend.one(&tenants)?);
    Ok(head.cloned().unwrap_or_default())
}

fn respond(
    state: &ApiState,
    headers: &HeaderMap,
    tell: impl FnOnce(&Head) -> Result<Value, Invalid>,
) -> Response {
    match head(&state.frontend, headers).and_then(|head| Ok(tell(&head)?)) {
        Ok(document) => Json(document).into_response(),
        Err(failure) => answer::failure(&failure),
    }
}

async fn strategy(State(state): State<ApiState>, headers: HeaderMap, uri: Uri) -> Response {
    respond(&state, &headers, |head| {
        let params = Params::parse(uri.query().unwrap_or_default());
        let service = params
            .get("service")
            .ok_or_else(|| Invalid::rule("name the service that asks: `?service=NAME`"))?;
        Ok(json!(for_jaeger(
            head.strategy(Some(service), state.frontend.now())
        )))
    })
}

fn for_jaeger(
    Strategy {
        share,
        per_second,
        operations,
    }: Strategy,
) -> SamplingStrategyResponse {
    // Older SDKs read it into 16 bits.
    let per_second = i16::try_from(per_second).unwrap_or(i16::MAX);
    if share == Share::NONE && per_second > 0 && operations.is_empty() {
        return SamplingStrategyResponse {
            strategy_type: SamplingStrategyType::RateLimiting.into(),
            rate_limiting_sampling: Some(RateLimitingSamplingStrategy {
                max_traces_per_second: per_second.into(),
            }),
            ..SamplingStrategyResponse::default()
        };
    }
    let probabilistic = |share: Share| {
        Some(ProbabilisticSamplingStrategy {
            sampling_rate: share.of_one(),
        })
    };
    let is_plain = per_second == 0 && operations.is_empty();
    let operations = operations
        .into_iter()
        .map(|(operation, share)| OperationSamplingStrategy {
            operation,
            probabilistic_sampling: probabilistic(share),
        });
    SamplingStrategyResponse {
        probabilistic_sampling: probabilistic(share),
        operation_sampling: (!is_plain).then(|| PerOperationSamplingStrategies {
            default_sampling_probability: share.of_one(),
            default_lower_bound_traces_per_second: per_second.into(),
            per_operation_strategies: operations.collect(),
        }),
        ..SamplingStrategyResponse::default()
    }
}

/// X-Ray's rules know no names of spans, so there is one for each service.
async fn rules(State(state): State<ApiState>, headers: HeaderMap) -> Response {
    respond(&state, &headers, |head| {
        let services = head.services().into_iter().map(Some).chain([None]);
        let records = services.map(|service| {
            let strategy = head.strategy(service, state.frontend.now());
            let name = service.map_or_else(|| DEFAULT_RULE.to_owned(), |service| format!("{RULE_OF}{service}"));
            json!({ "CreatedAt": 0, "ModifiedAt": 0, "SamplingRule": {
                "RuleName": name, "RuleARN": name, "Version": 1,
                "Priority": if service.is_some() { 1 } else { 10_000 },
                "ServiceName": service.unwrap_or("*"),
                "FixedRate": strategy.share.of_one(), "ReservoirSize": reservoir(&strategy),
                "ServiceType": "*", "Host": "*", "HTTPMethod": "*", "URLPath": "*", "ResourceARN": "*", "Attributes": {},
            } })
        });
        Ok(json!({ "SamplingRuleRecords": records.collect::<Vec<_>>() }))
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    sampling_statistics_documents: Vec<Statistics>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Statistics {
    rule_name: String,
}

async fn targets(State(state): State<ApiState>, headers: HeaderMap, body: Bytes) -> Response {
    respond(&state, &headers, |head| {
        let report = serde_json::from_slice::<Report>(&body);
        let report = report.map_err(|error| {
            Invalid::rule(format!(
                "the body is no request of `GetSamplingTargets`: {error}"
            ))
        })?;
        let (asked, now) = (report.sampling_statistics_documents, state.frontend.now());
        if asked.len() > MOST_TARGETS {
            return Err(Invalid::rule(format!(
                "ask about {MOST_TARGETS} rules at most"
            )));
        }
        let targets = asked.iter().map(|Statistics { rule_name }| {
            let strategy = head.strategy(rule_name.strip_prefix(RULE_OF), now);
            json!({
                "RuleName": rule_name, "FixedRate": strategy.share.of_one(), "Interval": ASK_AGAIN,
                "ReservoirQuota": reservoir(&strategy), "ReservoirQuotaTTL": now.as_secs() + QUOTA_LASTS,
            })
        });
        Ok(
            json!({ "SamplingTargetDocuments": targets.collect::<Vec<_>>(), "LastRuleModification": 0, "UnprocessedStatistics": [] }),
        )
    })
}

fn reservoir(strategy: &Strategy) -> i32 {
    i32::try_from(strategy.per_second).unwrap_or(i32::MAX)
}
