//! Tells SDKs what to sample: by Jaeger's remote sampling over gRPC and HTTP, and by the two calls of X-Ray.
//!
//! These are no queries: they read the view alone, and take no place among a tenant's queries.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::{HeaderMap, Uri};
use serde::Deserialize;
use serde_json::{Value, json};
use takt_policy::head::{Head, Quota, Strategy};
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
/// Stands between one of those and an operation.
const OF_OPERATION: &str = " operation:";
/// Each has a priority of its own, and this is the last that X-Ray knows.
const MOST_RULES: usize = 10_000;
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
        let service = params.get("service").ok_or_else(|| {
            Invalid::rule("the `service` parameter is required: add `?service=NAME`")
        })?;
        Ok(json!(for_jaeger(
            head.strategy(Some(service), state.frontend.now())
        )))
    })
}

/// Jaeger's SDKs have one rate, under each operation. So the highest counts: what they drop is gone.
fn for_jaeger(Strategy { rest, operations }: Strategy) -> SamplingStrategyResponse {
    let rates = operations.values().map(|quota| quota.per_second);
    let (share, per_second) = (rest.share, rates.fold(rest.per_second, u64::max));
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
        .map(|(operation, quota)| OperationSamplingStrategy {
            operation,
            probabilistic_sampling: probabilistic(quota.share),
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

/// For each service, those of its operations and one for the rest. The first that matches counts.
async fn rules(State(state): State<ApiState>, headers: HeaderMap) -> Response {
    respond(&state, &headers, |head| {
        let mut records = Vec::new();
        for service in head.services().into_iter().map(Some).chain([None]) {
            let strategy = head.strategy(service, state.frontend.now());
            let name =
                service.map_or_else(|| DEFAULT_RULE.to_owned(), |it| format!("{RULE_OF}{it}"));
            let routes = routes(&strategy)
                .into_iter()
                .map(|it| (format!("{name}{OF_OPERATION}{}", it.name), it));
            let rest = Route {
                name: String::new(),
                method: "*",
                path: "*".to_owned(),
                quota: strategy.rest,
            };
            for (
                name,
                Route {
                    method,
                    path,
                    quota,
                    ..
                },
            ) in routes.chain([(name.clone(), rest)])
            {
                let priority = if name == DEFAULT_RULE {
                    MOST_RULES
                } else {
                    records.len() + 1
                };
                records.push(json!({ "CreatedAt": 0, "ModifiedAt": 0, "SamplingRule": {
                    "RuleName": name, "RuleARN": name, "Version": 1, "Priority": priority,
                    "ServiceName": service.unwrap_or("*"), "HTTPMethod": method, "URLPath": path,
                    "FixedRate": quota.share.of_one(), "ReservoirSize": reservoir(quota),
                    "ServiceType": "*", "Host": "*", "ResourceARN": "*", "Attributes": {},
                } }));
            }
            if records.len() > MOST_RULES {
                return Err(Invalid::rule(format!(
                    "the SDK sampling policies expand to more than {MOST_RULES} X-Ray rules; add a service name to each policy that names an operation"
                )));
            }
        }
        Ok(json!({ "SamplingRuleRecords": records }))
    })
}

/// X-Ray's SDKs know methods and paths, and no names of spans: `GET /cart/{id}` is `GET` and `/cart/*`.
struct Route<'a> {
    name: String,
    method: &'a str,
    path: String,
    quota: Quota,
}

/// The deepest first. A `*` matches slashes too, so before those with one stands a route that takes all longer paths.
fn routes(strategy: &Strategy) -> Vec<Route<'_>> {
    let named = strategy.operations.iter().filter_map(|(name, quota)| {
        let (method, route) = name.split_once(' ').unwrap_or(("*", name));
        let is_method = method == "*" || method.bytes().all(|it| it.is_ascii_uppercase());
        let parts = route.strip_prefix('/').filter(|_| is_method)?.split('/');
        let is_variable = |part: &str| part.starts_with(':') || part.contains(['{', '<']);
        let path = parts.flat_map(|part| ["/", if is_variable(part) { "*" } else { part }]);
        Some(Route {
            name: name.clone(),
            method,
            path: path.collect(),
            quota: *quota,
        })
    });
    let mut routes: Vec<_> = named.collect();
    let count = |route: &Route<'_>, sign| route.path.matches(sign).count();
    routes.sort_by_key(|route| (count(route, '*'), route.method == "*"));
    let open = routes.iter().filter(|route| route.path.contains('*'));
    let longer: BTreeSet<_> = open.map(|route| count(route, '/') + 1).collect();
    routes.extend(longer.into_iter().map(|depth| Route {
        name: format!("(others of {depth} parts or more)"),
        method: "*",
        path: "/*".repeat(depth),
        quota: strategy.rest,
    }));
    routes.sort_by_key(|route| Reverse(count(route, '/')));
    routes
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
                "the body is not a valid `GetSamplingTargets` request: {error}"
            ))
        })?;
        let (asked, now) = (report.sampling_statistics_documents, state.frontend.now());
        if asked.len() > MOST_TARGETS {
            return Err(Invalid::rule(format!(
                "a request can contain at most {MOST_TARGETS} rules"
            )));
        }
        let mut strategies = BTreeMap::new();
        let targets = asked.iter().map(|Statistics { rule_name }| {
            let (service, operation) = rule_name.split_once(OF_OPERATION).unwrap_or((rule_name, ""));
            let strategy = strategies.entry(service).or_insert_with(|| head.strategy(service.strip_prefix(RULE_OF), now));
            let quota = *strategy.operations.get(operation).unwrap_or(&strategy.rest);
            json!({
                "RuleName": rule_name, "FixedRate": quota.share.of_one(), "Interval": ASK_AGAIN,
                "ReservoirQuota": reservoir(quota), "ReservoirQuotaTTL": now.as_secs() + QUOTA_LASTS,
            })
        });
        Ok(
            json!({ "SamplingTargetDocuments": targets.collect::<Vec<_>>(), "LastRuleModification": 0, "UnprocessedStatistics": [] }),
        )
    })
}

fn reservoir(quota: Quota) -> i32 {
    i32::try_from(quota.per_second).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_routes_that_overlap_the_narrower_stands_first() {
        let quota = Quota {
            share: Share::NONE,
            per_second: 1,
        };
        let names = [
            "/cart/{id}",
            "GET /cart/{id}",
            "GET /cart/all",
            "GET /cart",
            "work",
        ];
        let strategy = Strategy {
            rest: quota,
            operations: names.map(|name| (name.to_owned(), quota)).into(),
        };
        let routes = routes(&strategy).into_iter();
        let routes: Vec<_> = routes
            .map(|it| format!("{} {}", it.method, it.path))
            .collect();
        assert_eq!(
            routes,
            [
                "* /*/*/*",
                "GET /cart/all",
                "GET /cart/*",
                "* /cart/*",
                "GET /cart"
            ]
        );
    }
}
