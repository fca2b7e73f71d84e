//! Serves `/prometheus/api/v1/rules` and `/alerts` in Prometheus' format, so that a Prometheus data source in Grafana
//! with the URL `…/prometheus` shows the rules and their alerts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, StatusCode};
use axum::extract::{Query, Request, State as Shared};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use serde::Serialize;
use serde_json::json;
use takt_endpoints::parameters::{EXCLUDE_ALERTS, RULE_FILE, RULE_GROUP, RULE_NAME, RULE_TYPE};
use takt_endpoints::responses::{
    self, ActiveAlert, ActiveAlerts, AlertState, AlertingRule, RuleGroup, RuleReport, RuleType,
    Success, SuccessStatus,
};
use takt_endpoints::{Parameter, table};
use takt_follower::ViewHandle;
use takt_gateway::EndpointRouter as _;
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
        .endpoint(&table::PROMETHEUS_RULES, list_rules)
        .endpoint(&table::PROMETHEUS_ALERTS, list_alerts)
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
        .filter_map(|shown| chosen.describe_group(shown))
        .collect();
    success_response(responses::RuleGroups { groups })
}

async fn list_alerts(Shared(pages): Shared<RulesApiState>, headers: HeaderMap) -> Response {
    let groups = match pages.groups_for_request(&headers) {
        Ok(groups) => groups,
        Err(refused) => return refused,
    };
    let rules = groups.iter().flat_map(|shown| shown.group.rules());
    let alerts = rules.filter_map(|(_, standing)| match &standing.state {
        RuleState::Alerts(alerts) => Some(alerts.active().map(describe_alert)),
        RuleState::Recorded(_) => None,
    });
    let alerts: Vec<_> = alerts.flatten().collect();
    success_response(ActiveAlerts { alerts })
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
        let named = |parameter: Parameter| -> Vec<&'a str> {
            let those = parameters.iter().filter(|(of, _)| of == parameter.name);
            those.map(|(_, value)| value.as_str()).collect()
        };
        let (alerting, recording) = match named(RULE_TYPE).first().copied() {
            None | Some("") => (true, true),
            Some("alert") => (true, false),
            Some("record") => (false, true),
            Some(other) => return Err(format!("not supported value {other:?}")),
        };
        Ok(Self {
            alerting,
            recording,
            rule_names: named(RULE_NAME),
            group_names: named(RULE_GROUP),
            files: named(RULE_FILE),
            with_alerts: named(EXCLUDE_ALERTS).first() != Some(&"true"),
        })
    }

    /// Returns a group with the rules that match the filters, or `None` if the filters exclude it or all its
    /// rules.
    fn describe_group(&self, group_entry: &RuleGroupEntry) -> Option<RuleGroup> {
        let spec = group_entry.group.spec();
        let file = spec.namespace.as_deref().unwrap_or("overrides");
        let among = |names: &[&str], name: &str| names.is_empty() || names.contains(&name);
        if !among(&self.group_names, &spec.name) || !among(&self.files, file) {
            return None;
        }
        let named = group_entry.group.rules();
        let named = named.filter(|(rule, _)| among(&self.rule_names, rule.name()));
        let rules: Vec<_> = named
            .filter_map(|(rule, standing)| self.describe_rule(rule, standing))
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
        Some(RuleGroup {
            evaluation_time: took.as_secs_f64(),
            file: file.to_owned(),
            interval: group_entry.interval.as_secs_f64(),
            last_evaluation: format_time(healths().filter_map(|health| health.evaluated_at).max()),
            limit: spec.max_series(),
            name: spec.name.clone(),
            rules,
        })
    }

    fn describe_rule(&self, rule: &Rule, status: &RuleStatus) -> Option<RuleReport> {
        let (rule_type, labels) = match (&rule.kind, &status.state) {
            (RuleKind::Alert(alert), RuleState::Alerts(alerts)) if self.alerting => {
                let details = self.describe_alerting_rule(alert, alerts);
                (RuleType::Alerting(details), template_texts(&alert.labels))
            }
            (RuleKind::Record(record), _) if self.recording => {
                (RuleType::Recording, record.labels.clone())
            }
            (RuleKind::Alert(_) | RuleKind::Record(_), _) => return None,
        };
        let health = &status.health;
        Some(RuleReport {
            evaluation_time: health.duration.as_secs_f64(),
            health: match (health.evaluated_at, &health.error) {
                (None, _) => responses::RuleHealth::Unknown,
                (Some(_), None) => responses::RuleHealth::Ok,
                (Some(_), Some(_)) => responses::RuleHealth::Err,
            },
            labels,
            last_error: health.error.clone(),
            last_evaluation: format_time(health.evaluated_at),
            name: rule.name().to_owned(),
            query: rule.expr.clone(),
            rule_type,
        })
    }

    fn describe_alerting_rule(&self, rule: &AlertRule, alerts: &Alerts) -> AlertingRule {
        let state = if alerts.is_firing() {
            AlertState::Firing
        } else if alerts.active().next().is_some() {
            AlertState::Pending
        } else {
            AlertState::Inactive
        };
        let listed = alerts.active().filter(|_| self.with_alerts);
        AlertingRule {
            alerts: listed.map(describe_alert).collect(),
            annotations: template_texts(&rule.annotations),
            duration: rule.pending_for.as_secs_f64(),
            keep_firing_for: rule.keep_firing.as_secs_f64(),
            state,
        }
    }
}

fn template_texts(templates: &BTreeMap<String, Template>) -> BTreeMap<String, String> {
    let texts = templates.iter();
    texts
        .map(|(name, template)| (name.clone(), template.to_string()))
        .collect()
}

fn describe_alert((labels, alert): (&Labels, &Alert)) -> ActiveAlert {
    let (state, missing_since) = match alert.phase {
        AlertPhase::Pending | AlertPhase::PendingAgain { .. } => (AlertState::Pending, None),
        AlertPhase::Firing { missing_since, .. } => (AlertState::Firing, missing_since),
        AlertPhase::Resolved { .. } => (AlertState::Inactive, None),
    };
    ActiveAlert {
        active_at: rfc3339(alert.active_at),
        annotations: alert.annotations.clone(),
        keep_firing_since: missing_since.map(rfc3339),
        labels: labels.as_map().clone(),
        state,
        value: format!("{:e}", alert.value),
    }
}

/// Formats a time as RFC 3339. `None` becomes Go's zero time, which means "never".
fn format_time(moment: Option<UnixNano>) -> String {
    moment.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), rfc3339)
}

fn success_response(data: impl Serialize) -> Response {
    let status = SuccessStatus::Success;
    Json(Success { data, status }).into_response()
}

fn error_response(status: StatusCode, problem: &str) -> Response {
    let body = json!({ "status": "error", "errorType": "bad_data", "error": problem });
    (status, Json(body)).into_response()
}

#[cfg(test)]
mod tests;
