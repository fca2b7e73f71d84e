//! Serves `/prometheus/api/v1/rules` and `/alerts` in Prometheus' format, so that a Prometheus data source in Grafana
//! with the URL `…/prometheus` shows the rules and their alerts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, StatusCode};
use axum::extract::{Query, Request, State as Shared};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use takt_follower::ViewHandle;
use takt_model::rules::{AlertRule, Rule, RuleKind, Template};
use takt_model::{TenantId, UnixNano};
use tokio::time::{Instant, sleep};

use crate::alert::{Alert, AlertPhase, Alerts};
use crate::group::{RuleState, RuleStatus};
use crate::labels::Labels;
use crate::state_store::{RuleGroupEntry, RuleStateAvailability, RuleStateStore};
use crate::timestamp::rfc3339;

const TENANT_HEADER: &str = "x-scope-orgid";
/// How long a request waits for a copy of the ruler's state, for example just after this process has started.
const STATE_TIMEOUT: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone)]
struct RulesApiState {
    board: RuleStateStore,
    view: ViewHandle,
    multitenancy: bool,
}

/// Returns the routes that list the rules and alerts in the store `board`.
pub fn router(board: RuleStateStore, view: ViewHandle, multitenancy: bool) -> Router {
    Router::new()
        .route("/prometheus/api/v1/rules", get(list_rules))
        .route("/prometheus/api/v1/alerts", get(list_alerts))
        .route_layer(from_fn_with_state(
            board.clone(),
            reject_if_state_unavailable,
        ))
        .with_state(RulesApiState {
            board,
            view,
            multitenancy,
        })
}

/// Rejects requests while this process has no current rule state, because an empty list would say that no alert is
/// firing.
async fn reject_if_state_unavailable(
    Shared(board): Shared<RuleStateStore>,
    request: Request,
    next: Next,
) -> Response {
    let deadline = Instant::now() + STATE_TIMEOUT;
    while board.availability() == RuleStateAvailability::Unavailable && Instant::now() < deadline {
        sleep(CHECK_EVERY).await;
    }
    let (status, kind, problem) = match board.availability() {
        RuleStateAvailability::Current => return next.run(request).await,
        RuleStateAvailability::Unavailable => (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "this process cannot reach a process that evaluates rules; check that a process with `ruler.enabled` is running",
        ),
        RuleStateAvailability::Disabled => (
            StatusCode::NOT_FOUND,
            "not_found",
            "no process evaluates rules; set `ruler.enabled`",
        ),
    };
    let body = json!({ "status": "error", "errorType": kind, "error": problem });
    (status, Json(body)).into_response()
}

async fn list_rules(
    Shared(pages): Shared<RulesApiState>,
    headers: HeaderMap,
    Query(parameters): Query<Vec<(String, String)>>,
) -> Response {
    let chosen = match RuleFilter::new(&parameters) {
        Ok(chosen) => chosen,
        Err(problem) => return error_response(StatusCode::BAD_REQUEST, &problem),
    };
    let groups = match pages.groups_for_request(&headers) {
        Ok(groups) => groups,
        Err(refused) => return refused,
    };
    let groups: Vec<_> = groups
        .iter()
        .filter_map(|shown| chosen.group_json(shown))
        .collect();
    success_response(json!({ "groups": groups }))
}

async fn list_alerts(Shared(pages): Shared<RulesApiState>, headers: HeaderMap) -> Response {
    let groups = match pages.groups_for_request(&headers) {
        Ok(groups) => groups,
        Err(refused) => return refused,
    };
    let rules = groups.iter().flat_map(|shown| shown.group.rules());
    let alerts = rules.filter_map(|(_, standing)| match &standing.state {
        RuleState::Alerts(alerts) => Some(alerts.active().map(alert_json)),
        RuleState::Recorded(_) => None,
    });
    let alerts: Vec<_> = alerts.flatten().collect();
    success_response(json!({ "alerts": alerts }))
}

impl RulesApiState {
    fn groups_for_request(
        &self,
        headers: &HeaderMap,
    ) -> Result<Vec<Arc<RuleGroupEntry>>, Response> {
        if !self.multitenancy {
            return Ok(self
                .board
                .tenant_groups(&TenantId::for_single_tenant_mode()));
        }
        let header = headers.get(TENANT_HEADER);
        let header = header.and_then(|value| value.to_str().ok());
        let Some(header) = header.filter(|value| !value.is_empty()) else {
            return Err(error_response(StatusCode::UNAUTHORIZED, "no org id"));
        };
        let tenant = TenantId::new(header)
            .map_err(|error| error_response(StatusCode::BAD_REQUEST, &error.to_string()))?;
        let admitted = self.view.load().ensure_tenant_may_read(&tenant);
        admitted.map_err(|reject| error_response(reject.code.to_http(), &reject.message))?;
        Ok(self.board.tenant_groups(&tenant))
    }
}

/// The filters of a request for rules. An empty list of names matches all names.
#[derive(Debug)]
struct RuleFilter<'a> {
    alerting: bool,
    recording: bool,
    rule_names: Vec<&'a str>,
    group_names: Vec<&'a str>,
    files: Vec<&'a str>,
    with_alerts: bool,
}

impl<'a> RuleFilter<'a> {
    fn new(parameters: &'a [(String, String)]) -> Result<Self, String> {
        let named = |name: &str| -> Vec<&'a str> {
            let those = parameters.iter().filter(|(of, _)| of == name);
            those.map(|(_, value)| value.as_str()).collect()
        };
        let (alerting, recording) = match named("type").first().copied() {
            None | Some("") => (true, true),
            Some("alert") => (true, false),
            Some("record") => (false, true),
            Some(other) => return Err(format!("not supported value {other:?}")),
        };
        Ok(Self {
            alerting,
            recording,
            rule_names: named("rule_name[]"),
            group_names: named("rule_group[]"),
            files: named("file[]"),
            with_alerts: named("exclude_alerts").first() != Some(&"true"),
        })
    }

    /// Returns a group as JSON with the rules that match the filters, or `None` if the filters exclude it or all its
    /// rules.
    fn group_json(&self, group_entry: &RuleGroupEntry) -> Option<Value> {
        let spec = group_entry.group.spec();
        let file = spec.namespace.as_deref().unwrap_or("overrides");
        let among = |names: &[&str], name: &str| names.is_empty() || names.contains(&name);
        if !among(&self.group_names, &spec.name) || !among(&self.files, file) {
            return None;
        }
        let named = group_entry.group.rules();
        let named = named.filter(|(rule, _)| among(&self.rule_names, rule.name()));
        let rules: Vec<_> = named
            .filter_map(|(rule, standing)| self.rule_json(rule, standing))
            .collect();
        let all = self.rule_names.is_empty() && self.alerting && self.recording;
        if rules.is_empty() && !all {
            return None;
        }
        let healths = || {
            group_entry
                .group
                .rules()
                .map(|(_, standing)| &standing.health)
        };
        let took: Duration = healths().map(|health| health.duration).sum();
        Some(json!({
            "name": spec.name,
            // Prometheus reports the rule file here, and Mimir the namespace.
            "file": file,
            "interval": group_entry.interval.as_secs_f64(),
            "limit": spec.max_series(),
            "rules": rules,
            "evaluationTime": took.as_secs_f64(),
            "lastEvaluation": format_time(healths().filter_map(|health| health.evaluated_at).max()),
        }))
    }

    fn rule_json(&self, rule: &Rule, status: &RuleStatus) -> Option<Value> {
        let mut page = match (&rule.kind, &status.state) {
            (RuleKind::Alert(alert), RuleState::Alerts(alerts)) if self.alerting => {
                self.alerting_rule_json(alert, alerts)
            }
            (RuleKind::Record(record), _) if self.recording => {
                json!({ "type": "recording", "labels": record.labels })
            }
            (RuleKind::Alert(_) | RuleKind::Record(_), _) => return None,
        };
        let health = &status.health;
        page["name"] = json!(rule.name());
        page["query"] = json!(rule.expr);
        page["health"] = match (health.evaluated_at, &health.error) {
            (None, _) => json!("unknown"),
            (Some(_), None) => json!("ok"),
            (Some(_), Some(_)) => json!("err"),
        };
        page["evaluationTime"] = json!(health.duration.as_secs_f64());
        page["lastEvaluation"] = json!(format_time(health.evaluated_at));
        if let Some(error) = &health.error {
            page["lastError"] = json!(error);
        }
        Some(page)
    }

    /// Returns the fields that only an alerting rule has.
    fn alerting_rule_json(&self, rule: &AlertRule, alerts: &Alerts) -> Value {
        let state = if alerts.is_firing() {
            "firing"
        } else if alerts.active().next().is_some() {
            "pending"
        } else {
            "inactive"
        };
        let texts = |templates: &BTreeMap<String, Template>| -> Value {
            let texts = templates.iter();
            texts
                .map(|(name, template)| (name.clone(), template.to_string()))
                .collect()
        };
        let listed = alerts.active().filter(|_| self.with_alerts);
        json!({
            "type": "alerting",
            "state": state,
            "duration": rule.pending_for.as_secs_f64(),
            "keepFiringFor": rule.keep_firing.as_secs_f64(),
            "labels": texts(&rule.labels),
            "annotations": texts(&rule.annotations),
            "alerts": listed.map(alert_json).collect::<Value>(),
        })
    }
}

fn alert_json((labels, alert): (&Labels, &Alert)) -> Value {
    let (state, missing_since) = match alert.phase {
        AlertPhase::Pending | AlertPhase::PendingAgain { .. } => ("pending", None),
        AlertPhase::Firing { missing_since, .. } => ("firing", missing_since),
        AlertPhase::Resolved { .. } => ("inactive", None),
    };
    let mut page = json!({
        "labels": labels,
        "annotations": alert.annotations,
        "state": state,
        "activeAt": rfc3339(alert.active_at),
        "value": format!("{:e}", alert.value),
    });
    if let Some(since) = missing_since {
        page["keepFiringSince"] = json!(rfc3339(since));
    }
    page
}

/// Formats a time as RFC 3339. `None` becomes Go's zero time, which means "never".
fn format_time(moment: Option<UnixNano>) -> String {
    moment.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), rfc3339)
}

fn success_response(data: Value) -> Response {
    Json(json!({ "status": "success", "data": data })).into_response()
}

fn error_response(status: StatusCode, problem: &str) -> Response {
    let body = json!({ "status": "error", "errorType": "bad_data", "error": problem });
    (status, Json(body)).into_response()
}

#[cfg(test)]
mod tests;
