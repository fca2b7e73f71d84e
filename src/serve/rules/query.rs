//! Runs a rule's query on the local query frontend.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use futures::FutureExt as _;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message as _;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use takt_incidents::Incidents;
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::request::MetricsRequest;
use takt_query::{Executor, ReadRequest, RequestContext, TrackedRead};
use takt_rules::{IncidentQuery, InstantSample, Labels, RuleQueryError};
use takt_trace::label::readable_label;
use takt_traceql::{Hint, MetricsExpr, MetricsFunction, Query, QueryBody, SPAN_TIME_HINT, Static};
use takt_wire::tempopb::PartialStatus;

use super::incidents;

/// The parts of a query frontend that rule queries use.
#[derive(Debug, Clone)]
pub(in crate::serve) struct RuleQueryRunner {
    pub(super) executor: Executor,
    incidents: Incidents,
}

impl RuleQueryRunner {
    pub(in crate::serve) fn new(executor: &Executor, incidents: &Incidents) -> Self {
        Self {
            executor: executor.clone(),
            incidents: incidents.clone(),
        }
    }
}

/// One evaluation of a rule's query. It includes the ruler's settings, because the process that
/// runs it may have no ruler.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RuleQuery {
    pub(super) tenant: TenantId,
    pub(super) expr: String,
    pub(super) start: UnixNano,
    pub(super) end: UnixNano,
    /// The IDs or starts of the incidents for which the rule has alerts. A ruler of release 0.3.0 sends none.
    #[serde(default)]
    pub(super) alerting_incidents: Vec<String>,
    /// How long the query waits for a lagging live store.
    pub(super) journal_wait: Duration,
    /// The URL at which users reach Takt, for links to incidents.
    pub(super) external_url: String,
}

impl RuleQuery {
    /// Runs the query on the tenant's share of the handler pool, and records it in the query log.
    pub(super) async fn run(
        &self,
        frontend: &RuleQueryRunner,
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let share = frontend.executor.handler_pool().share(&self.tenant, None);
        let (query, frontend) = (self.clone(), frontend.clone());
        let logged = async move { query.run_and_log(&frontend).await };
        share.run(logged.boxed()).await
    }

    async fn run_and_log(
        &self,
        frontend: &RuleQueryRunner,
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let ruler = takt_kit::ReadCaller {
            name: takt_query_log::RULER.to_owned(),
            address: None,
        };
        let context = RequestContext::new(&frontend.executor)
            .with_reader(ruler, takt_query::ReadApi::Rule)
            .with_journal_wait(self.journal_wait);
        let request = ReadRequest::new("rule").with_parameter("q", self.expr.as_str());
        let read = TrackedRead::begin(&context, vec![self.tenant.clone()], request);
        // Erasing the deeply nested type keeps the compiler within its recursion limit.
        let evaluation = self.evaluate(read.context(), &frontend.incidents).boxed();

        let evaluated = read.run(async { Ok(evaluation.await) }).await;
        if let Ok(Err(error)) = &evaluated {
            read.fail(&error.to_string());
        }
        let evaluated = read.finish(evaluated);
        evaluated.map_err(|cancelled| RuleQueryError::Failed(Box::new(cancelled)))?
    }

    async fn evaluate(
        &self,
        context: &RequestContext,
        records: &Incidents,
    ) -> Result<Vec<InstantSample>, RuleQueryError> {
        let window = TimeRange {
            start: self.start,
            end: self.end,
        };
        if let Some(query) = IncidentQuery::parse(&self.expr) {
            let external_url = Url::parse(&self.external_url);
            let external_url = external_url.map_err(|it| RuleQueryError::Failed(Box::new(it)))?;
            let alerting = &self.alerting_incidents;
            let report = incidents::find(context, records, &self.tenant, query, window, alerting);
            let report = report.await?;
            let page = incidents::page_url(&external_url, &self.tenant, query);
            return Ok(incidents::to_samples(&report, &page));
        }

        let tenants = slice::from_ref(&self.tenant);
        // The query frontend reports a syntax error.
        let parsed = takt_traceql::parse(&self.expr).ok();
        let text = parsed.clone().and_then(with_default_span_time);
        let request = instant_request(text.unwrap_or_else(|| self.expr.clone()), window);
        let response = takt_query::query_with_text_labels(context, tenants, request).await;
        let response = response.map_err(|failure| RuleQueryError::Failed(Box::new(failure)))?;
        if response.status() == PartialStatus::Partial {
            return Err(RuleQueryError::Partial(response.message));
        }
        let samples = response.series.into_iter().map(|series| InstantSample {
            labels: series.labels.into_iter().map(label_pair).collect(),
            value: series.value,
            annotations: BTreeMap::new(),
        });
        if parsed.as_ref().is_some_and(is_comparison) {
            return Ok(sum_by_labels(samples));
        }
        Ok(samples.collect())
    }
}

/// Whether a query calls `compare()`, which cannot be part of a larger expression.
fn is_comparison(query: &Query) -> bool {
    match &query.body {
        QueryBody::Metrics(MetricsExpr::Query(query)) => {
            matches!(query.function, MetricsFunction::Compare(_))
        }
        _ => false,
    }
}

/// Adds up the counts of the series that give the same labels. `compare()` has no groups that the
/// query could merge, and no threshold that would have to apply first.
fn sum_by_labels(samples: impl Iterator<Item = InstantSample>) -> Vec<InstantSample> {
    let mut sums = BTreeMap::<Labels, InstantSample>::new();
    for sample in samples {
        sums.entry(Labels::from_attributes(&sample.labels))
            .and_modify(|sum| sum.value += sample.value)
            .or_insert(sample);
    }
    sums.into_values().collect()
}

/// Builds an instant metrics query that evaluates `query` over the whole `window` as a single step. Rates are thus
/// averages over the window.
fn instant_request(query: String, window: TimeRange) -> MetricsRequest {
    MetricsRequest {
        query,
        step: window.end.0 - window.start.0 + 1,
        window,
        instant: true,
        exemplars: 0,
        max_series: 0,
    }
}

/// Returns the text of a query that counts spans when they end, unless `query` chooses a time
/// itself. A span arrives after its end, so a window of start times never sees one that is longer
/// than the window.
fn with_default_span_time(mut query: Query) -> Option<String> {
    let has_no_choice = query.hint(SPAN_TIME_HINT).is_none();
    has_no_choice.then(|| {
        query.hints.push(Hint {
            name: SPAN_TIME_HINT.to_owned(),
            value: Static::String("end".to_owned()),
        });
        query.to_string()
    })
}

fn label_pair(label: KeyValue) -> (String, String) {
    let encoded = label.value.unwrap_or_default().encode_to_vec();
    (label.key, readable_label(&encoded).unwrap_or_default())
}
