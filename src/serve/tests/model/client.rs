//! Configures the simulated server, sends it the traffic, and reads its results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::DateTime;
use futures::future::join_all;
use reqwest::Url;
use serde_json::Value;
use takt_control_wire::takt::admin::v1 as admin;
use takt_control_wire::takt::admin::v1::attribute_rule_service_client::AttributeRuleServiceClient;
use takt_control_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_control_wire::takt::admin::v1::policy_service_client::PolicyServiceClient;
use takt_control_wire::takt::admin::v1::rule_group_service_client::RuleGroupServiceClient;
use takt_model::{TenantId, UnixNano};
use tokio::time::{sleep, timeout};

use super::queries::{Function, LabelStyle, Query};
use super::settings::TenantSettings;
use super::traffic::{Attempt, ExportRequest, TRACE_INDEX, encode_spans};
use crate::serve::tests::bucket::{Fault, LATENCY};
use crate::serve::tests::server::{SimulatedServer, time_until};

/// The only departures from the default configuration.
const CONFIG: &str = "ruler: { enabled: true }\nmetering: { report_every: 10s }";
const RULES: &str = "/prometheus/api/v1/rules";
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const MAX_RETRIES: u32 = 30;

/// The alerts or the error of each evaluation, by the rule's name and the scheduled time.
pub(super) type Evaluations = BTreeMap<(String, UnixNano), Result<Vec<FiringAlert>, String>>;

pub(super) struct FiringAlert {
    labels: Value,
    pub(super) value: f64,
}

impl FiringAlert {
    pub(super) fn label(&self, name: &str) -> String {
        LabelStyle::Text.label(&self.labels[name])
    }
}

pub(super) struct Client {
    server: SimulatedServer,
}

impl Client {
    /// Starts a cluster of one. Unlike a disk, its journal in the bucket takes simulated time.
    pub(super) async fn start() -> Self {
        let server = SimulatedServer::cluster(CONFIG).await;
        server.create_tenant().await;
        time_until(async || server.get(RULES).await.status == 200).await;
        Self { server }
    }

    pub(super) fn now(&self) -> UnixNano {
        self.server.clock.now()
    }

    async fn sleep_until(&self, time: UnixNano) {
        sleep(time.since(self.now())).await;
    }

    async fn get_json(&self, path: &str) -> Value {
        let response = self.server.get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        assert_eq!(response.partial_reason(), None, "{path}");
        serde_json::from_str(&response.body).unwrap()
    }

    pub(super) async fn configure(&self, settings: &TenantSettings) {
        let mut policies = PolicyServiceClient::new(self.server.admin());
        for policy in &settings.policies {
            let request = admin::CreatePolicyRequest {
                tenant: TenantId::SINGLE.to_owned(),
                spec: Some(policy.to_spec(self.now())),
                change: None,
            };
            policies.create_policy(request).await.unwrap();
        }

        let scope = admin::scope::Scope::Tenant(TenantId::SINGLE.to_owned());
        let scope = Some(admin::Scope { scope: Some(scope) });
        let request = admin::ReplaceAttributeRulesRequest {
            scope: scope.clone(),
            definitions: settings.attribute_rule_definitions(),
            change: None,
        };
        let mut rules = AttributeRuleServiceClient::new(self.server.admin());
        rules.replace_attribute_rules(request).await.unwrap();

        let request = admin::ReplaceRuleGroupsRequest {
            scope,
            definitions: settings.rule_group_definitions(),
            ..Default::default()
        };
        let mut groups = RuleGroupServiceClient::new(self.server.admin());
        groups.replace_rule_groups(request).await.unwrap();
        self.server.apply_changes().await;
    }

    /// Sends each request at its time, and returns when all are acknowledged.
    pub(super) async fn send_all(&self, requests: &[ExportRequest]) {
        join_all(requests.iter().map(|request| self.send(request))).await;
    }

    async fn send(&self, request: &ExportRequest) {
        self.sleep_until(request.sent_at).await;
        let body = encode_spans(&request.spans);
        match request.first_attempt {
            Attempt::Succeeds => assert_eq!(self.server.export(&body).await, 200),
            Attempt::TimesOut => {
                let attempt = timeout(LATENCY / 2, self.server.export(&body));
                assert_eq!(attempt.await.ok(), None, "the response came too early");
                sleep(SECOND).await;
                assert_eq!(self.server.export(&body).await, 200);
            }
            Attempt::MeetsOutage => {
                self.server.bucket.set_fault(Some(Fault::Failing));
                assert_eq!(self.server.export(&body).await, 503);
                self.server.bucket.set_fault(None);

                let mut retries = 0;
                while self.server.export(&body).await != 200 {
                    retries += 1;
                    assert!(retries < MAX_RETRIES, "the journal does not recover");
                    sleep(SECOND).await;
                }
            }
        }
    }

    /// Writes the recent spans to a block at each of the `times`.
    pub(super) async fn flush_at(&self, times: &[UnixNano]) {
        for &time in times {
            self.sleep_until(time).await;
            self.server.flush().await;
        }
    }

    /// Records the outcome of every rule evaluation that finishes before `end`.
    pub(super) async fn watch_rules_until(&self, end: UnixNano) -> Evaluations {
        let mut evaluations = Evaluations::new();
        while self.now() < end {
            let page = self.get_json(RULES).await;
            for group in elements(&page["data"]["groups"]) {
                let rule = &group["rules"][0];
                if rule["health"] != "unknown" {
                    let key = (text(&rule["name"]), parse_time(&rule["lastEvaluation"]));
                    evaluations.insert(key, evaluation_outcome(rule));
                }
            }
            sleep(SECOND).await;
        }
        evaluations
    }

    /// Returns the number of scheduled evaluations that the ruler has left out.
    pub(super) async fn skipped_evaluations(&self) -> u64 {
        let metrics = self.server.get("/metrics").await.body;
        let mut lines = metrics.lines();
        let count = lines.find_map(|it| it.strip_prefix("takt_rules_iterations_missed_total "));
        count.unwrap().parse().unwrap()
    }

    /// Waits until all spans are sampled, searchable and billed.
    pub(super) async fn settle(&self) {
        self.get_json("/status/settled?work=usage&timeout=2m").await;
    }

    /// Returns the series of an instant query over all spans, by their labels.
    pub(super) async fn query(&self, query: &Query, origin: UnixNano) -> BTreeMap<String, f64> {
        let parameters = [
            ("q", query.to_string()),
            ("start", origin.minus(HOUR).as_secs().to_string()),
            ("end", self.now().as_secs().to_string()),
        ];
        let url = Url::parse_with_params("http://localhost", parameters).unwrap();
        let path = format!("/api/metrics/query?{}", url.query().unwrap());
        let page = self.get_json(&path).await;

        let mut values = BTreeMap::new();
        for series in elements(&page["series"]) {
            let mut labels = elements(&series["labels"]).iter();
            let label = labels.find(|label| label["key"] == query.by);
            let label = label.map_or(Value::Null, |label| label_value(&label["value"]));
            // Protobuf's JSON omits a zero, and writes NaN as a string.
            let value = match &series["value"] {
                Value::Null => 0.0,
                value => value.as_f64().unwrap_or(f64::NAN),
            };
            let earlier = values.insert(LabelStyle::Typed.label(&label), value);
            assert_eq!(earlier, None, "`{query}` has two series for {label}");
        }
        values
    }

    /// Returns the indexes of the traces whose first span stands for more spans than itself.
    pub(super) async fn randomly_sampled_traces(&self, origin: UnixNano) -> BTreeSet<usize> {
        let query = Query::of_all_spans(Function::Count, TRACE_INDEX);
        let weights = self.query(&query, origin).await.into_iter();
        let sampled = weights.filter(|(_, weight)| *weight > 1.5);
        // One series has the spans without an index.
        sampled
            .filter_map(|(index, _)| index.parse().ok())
            .collect()
    }

    /// Returns the ledger's quantities by dimension. A test may run across the end of a month.
    pub(super) async fn usage(&self) -> BTreeMap<String, u64> {
        let request = admin::GetUsageRequest {
            tenant: TenantId::SINGLE.to_owned(),
            ..Default::default()
        };
        let mut ledger = LedgerServiceClient::new(self.server.admin());
        let months = ledger.get_usage(request).await.unwrap().into_inner().usage;

        let mut totals = BTreeMap::<String, u64>::new();
        for (dimension, quantity) in months.into_iter().flat_map(|month| month.quantities) {
            *totals.entry(dimension).or_default() += quantity;
        }
        totals
    }
}

fn evaluation_outcome(rule: &Value) -> Result<Vec<FiringAlert>, String> {
    if rule["health"] != "ok" {
        return Err(text(&rule["lastError"]));
    }
    let alerts = elements(&rule["alerts"]).iter();
    let firing = alerts.filter(|alert| alert["state"] == "firing");
    let parsed = firing.map(|alert| FiringAlert {
        labels: alert["labels"].clone(),
        value: text(&alert["value"]).parse().unwrap(),
    });
    Ok(parsed.collect())
}

/// Returns the elements of an array, which protobuf's JSON omits if it is empty.
fn elements(array: &Value) -> &[Value] {
    array.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(string: &Value) -> String {
    string.as_str().unwrap().to_owned()
}

fn parse_time(time: &Value) -> UnixNano {
    let time = DateTime::parse_from_rfc3339(&text(time)).unwrap();
    UnixNano::from_secs(time.timestamp().unsigned_abs())
}

/// Converts an OTLP string or integer to plain JSON.
fn label_value(value: &Value) -> Value {
    match value["intValue"].as_str() {
        Some(digits) => Value::from(digits.parse::<i64>().unwrap()),
        None => value["stringValue"].clone(),
    }
}
