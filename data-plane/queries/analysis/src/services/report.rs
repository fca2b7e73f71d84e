//! Builds the response of `/api/services` from span counts. `docs/query-api.md` describes the response's fields.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_engine::{GroupStepValues, PartialMetrics};
use takt_query::QueryResponse;
use takt_query::scan::{CELLS_PER_SLOT, ServiceMapNodeId, ServiceReportKey, ServiceSelection};
use takt_trace::rollup::tally;
use takt_trace::services::{ErrorDescription, ID_PATTERN, ID_PLACEHOLDER, NodeKind};

use super::edges::{CallEdgeBuilder, EdgeKey};
use super::environments::FailuresByEnvironment;
use super::health::{ServiceHealth, ServiceProblem};
use super::periods::ReportPeriods;
use super::stats::{PeriodTotals, RequestStats, SparseCounts};
use super::topology::Topology;
use crate::{ReportStatus, status_and_message};

const MAX_OPERATIONS: usize = 100;
const MAX_ERROR_GROUPS: usize = 20;

pub(crate) const UNCOUNTABLE: &str = "spans whose `service.name` is not a string are not included";
pub(crate) const OTHER_VERSION: &str =
    "some spans are not included, because a process of the cluster runs another version of Takt";

/// The response of `/api/services`. Times are Unix seconds.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceReport {
    pub start: u64,
    pub end: u64,
    pub step_seconds: u64,
    pub environments: BTreeSet<String>,
    pub services: Vec<ServiceEntry>,
    pub operations: Vec<OperationEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted_operations: Option<usize>,
    pub versions: Vec<VersionEntry>,
    pub error_groups: Vec<ErrorGroup>,
    pub edges: Vec<CallEdge>,
    pub models: Vec<AiModelReport>,
    pub status: ReportStatus,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Whether the map has an external host that leaves most calls unanswered.
    #[serde(skip)]
    pub(super) has_unreachable_host: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceEntry {
    pub name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    pub problems: Vec<ServiceProblem>,
    /// For a failing service, the callee whose failed calls explain its errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_callee: Option<ServiceMapNode>,
    /// Whether the service has no request spans, so that its other spans count as requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_all_spans: bool,
    #[serde(flatten)]
    pub stats: RequestStats,
    #[serde(skip)]
    severity: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationEntry {
    pub name: String,
    /// A regular expression that matches the operation's span names. Set if `name` contains `{id}`, the placeholder for
    /// IDs in span names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_pattern: Option<String>,
    pub kind: String,
    #[serde(flatten)]
    pub stats: RequestStats,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionEntry {
    pub version: String,
    /// The start of the first step with this version, if the service had another version before that step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_seen: Option<u64>,
    #[serde(skip)]
    first_slot: u32,
    #[serde(flatten)]
    pub stats: RequestStats,
}

/// Failures that originated in the same operation and have the same error type and message. `current` and `previous`
/// are their numbers in the two periods of the report.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceErrorGroup")]
pub struct ErrorGroup {
    pub operation: String,
    pub r#type: String,
    pub message: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    pub current: f64,
    pub previous: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CallEdge {
    pub caller: ServiceMapNode,
    pub callee: ServiceMapNode,
    #[serde(flatten)]
    pub stats: RequestStats,
    /// If the caller is a message queue, statistics of the time that messages waited in the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<RequestStats>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AiModelReport {
    pub service: ServiceMapNode,
    pub model: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<AiModelUsage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<AiModelUsage>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AiModelUsage {
    pub calls: f64,
    pub input_tokens: f64,
    pub output_tokens: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceMapNode {
    pub name: String,
    pub kind: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub server: String,
}

impl From<ServiceMapNodeId<'_>> for ServiceMapNode {
    fn from(node: ServiceMapNodeId<'_>) -> Self {
        Self {
            name: node.name.to_owned(),
            kind: node.kind.name().to_owned(),
            namespace: node.namespace.to_owned(),
            server: node.server.to_owned(),
        }
    }
}

impl From<PeriodTotals> for AiModelUsage {
    fn from(totals: PeriodTotals) -> Self {
        Self {
            calls: totals.requests,
            input_tokens: totals.tallies[tally::INPUT_TOKENS],
            output_tokens: totals.tallies[tally::OUTPUT_TOKENS],
        }
    }
}

/// The span counts of one service: one set for its request spans, and one for its other spans except background work.
#[derive(Default)]
struct ServiceSpanCounts<'a> {
    requests: Option<&'a SparseCounts>,
    other_spans: Option<&'a SparseCounts>,
}

/// Builds a [`ServiceReport`]. Collects the counts of services, edges and operations first, because their entries
/// depend on each other.
struct ReportBuilder<'a> {
    report: ServiceReport,
    periods: ReportPeriods,
    selection: &'a ServiceSelection,
    services: BTreeMap<ServiceMapNodeId<'a>, ServiceSpanCounts<'a>>,
    edges: CallEdgeBuilder<'a>,
    delays: BTreeMap<EdgeKey<'a>, RequestStats>,
    failures: FailuresByEnvironment<'a>,
    /// The span name, span kind and counts of each operation.
    operations: Vec<(&'a str, &'a str, &'a SparseCounts)>,
}

/// Builds the report from `counts`. If these are the counts of a filter, `unfiltered` describes all spans. `earlier`
/// identifies the services that stopped before the report's periods.
pub(super) fn build_report(
    counts: &QueryResponse<PartialMetrics>,
    unfiltered: Option<&Topology>,
    earlier: Option<&Topology>,
    periods: ReportPeriods,
    selection: &ServiceSelection,
) -> QueryResponse<ServiceReport> {
    let partial = &counts.message;
    let mut builder = ReportBuilder {
        report: ServiceReport::default(),
        periods,
        selection,
        services: BTreeMap::new(),
        edges: CallEdgeBuilder::default(),
        delays: BTreeMap::new(),
        failures: FailuresByEnvironment::default(),
        operations: Vec::new(),
    };
    let mut reasons = counts.partial_reasons.clone();
    for group in &partial.groups {
        match (ServiceReportKey::from_group(group), &group.cells) {
            (Some(ServiceReportKey::Uncountable), _) => reasons.push(UNCOUNTABLE.to_owned()),
            (Some(subject), GroupStepValues::Counts(cells)) => builder.add(subject, cells),
            _ => reasons.push(OTHER_VERSION.to_owned()),
        }
    }
    for key in unfiltered.into_iter().flat_map(Topology::keys) {
        builder.add_topology(key);
    }
    if let Some(earlier) = earlier {
        let stopped = builder.edges.resolve_stopped(earlier.keys(), periods);
        // With a filter, the report lists only the services that have matching spans.
        for service in stopped.into_iter().filter(|_| unfiltered.is_none()) {
            builder.services.entry(service).or_default();
        }
    }

    let topologies = || unfiltered.into_iter().chain(earlier);
    if partial.groups_truncated || topologies().any(Topology::is_truncated) {
        reasons.push(format!(
            "the report exceeds the limit of {} services, edges and operations, so some are missing",
            partial.limits.groups
        ));
    }
    let seconds = |minutes: u32| u64::from(minutes) * 60;
    let report = ServiceReport {
        start: seconds(periods.start),
        end: seconds(periods.end),
        step_seconds: seconds(periods.step),
        has_unreachable_host: !builder.edges.calls_to_unreachable_hosts(periods).is_empty(),
        ..builder.finish()
    };
    let mut response = QueryResponse {
        warnings: counts.warnings.clone(),
        ..QueryResponse::new(report, reasons)
    };
    for topology in topologies() {
        response.add_partial_reasons(topology.partial_reasons().to_vec());
    }
    (response.message.status, response.message.message) = status_and_message(&response);
    response
}

impl<'a> ReportBuilder<'a> {
    /// Records the environment, service or address that a key shows to exist.
    fn add_topology(&mut self, key: ServiceReportKey<'a>) {
        match key {
            ServiceReportKey::Environment(name) => {
                _ = self.report.environments.insert(name.to_owned())
            }
            _ => self.edges.add_topology(key),
        }
    }

    fn add(&mut self, subject: ServiceReportKey<'a>, cells: &'a SparseCounts) {
        let periods = self.periods;
        let stats = || RequestStats::from_counts(cells, periods);
        self.add_topology(subject);
        match subject {
            ServiceReportKey::Uncountable
            | ServiceReportKey::Environment(_)
            | ServiceReportKey::Address { .. }
            | ServiceReportKey::Endpoint { .. }
            | ServiceReportKey::OwnTime { .. }
            | ServiceReportKey::Failures { .. } => {}
            ServiceReportKey::Requests(service) => {
                self.services.entry(service).or_default().requests = Some(cells)
            }
            ServiceReportKey::OtherSpans(service) => {
                self.services.entry(service).or_default().other_spans = Some(cells)
            }
            ServiceReportKey::BackgroundSpans(service) => {
                _ = self.services.entry(service).or_default()
            }
            ServiceReportKey::Calls {
                caller,
                callee,
                is_batch,
            } => self.edges.add_calls((caller, callee), is_batch, cells),
            ServiceReportKey::RequestsInEnvironment {
                service,
                environment,
            } => self.failures.add_requests(service, environment, &stats()),
            ServiceReportKey::AffectedRequests {
                caller,
                callee,
                environment,
            } => self
                .failures
                .add_affected_requests((caller, callee), environment, cells),
            ServiceReportKey::QueueDelay { queue, consumer } => {
                _ = self.delays.insert((queue, consumer), stats())
            }
            ServiceReportKey::Model { service, .. } if !self.is_selected(service) => {}
            ServiceReportKey::Model { service, model } => {
                let stats = stats();
                self.report.models.push(AiModelReport {
                    service: service.into(),
                    model: model.to_owned(),
                    current: stats.current.map(Into::into),
                    previous: stats.previous.map(Into::into),
                });
            }
            ServiceReportKey::Version(version) => self.report.versions.push(VersionEntry {
                version: version.to_owned(),
                first_seen: None,
                first_slot: cells.first().map_or(0, |it| it.0 / CELLS_PER_SLOT),
                stats: stats(),
            }),
            ServiceReportKey::Errors {
                operation,
                description,
            } => {
                let error = ErrorDescription::parse(description);
                let [current, previous] = stats().totals().map(|it| it.requests);
                self.report.error_groups.push(ErrorGroup {
                    operation: operation.to_owned(),
                    r#type: error.kind.to_owned(),
                    message: error.message.to_owned(),
                    frames: error.frames().map(str::to_owned).collect(),
                    current,
                    previous,
                });
            }
            ServiceReportKey::Operation { name, kind } => self.operations.push((name, kind, cells)),
        }
    }

    fn is_selected(&self, node: ServiceMapNodeId<'_>) -> bool {
        node.kind == NodeKind::Service && self.selection.includes(node.service_name())
    }

    fn finish(mut self) -> ServiceReport {
        let edges = self.edges.build(self.periods);
        self.failures
            .resolve_edges(|edge| self.edges.find_edge(edge, &edges));
        self.report.services = self.service_entries(&edges);
        for (key @ (caller, callee), stats) in edges {
            if self.is_selected(caller) || self.is_selected(callee) {
                let (caller, callee, delay) =
                    (caller.into(), callee.into(), self.delays.remove(&key));
                self.report.edges.push(CallEdge {
                    caller,
                    callee,
                    stats,
                    delay,
                });
            }
        }
        let operations = self.operation_entries();
        let mut report = self.report;
        report.omitted_operations =
            Some(self.operations.len() - operations.len()).filter(|it| *it > 0);
        report.operations = operations;
        mark_new_versions(&mut report.versions, self.periods);
        report
            .edges
            .sort_by(|a, b| a.stats.cmp_by_requests(&b.stats));
        report
            .versions
            .sort_by(|a, b| a.stats.cmp_by_requests(&b.stats));
        report
            .error_groups
            .sort_by(|a, b| b.current.total_cmp(&a.current));
        report.error_groups.truncate(MAX_ERROR_GROUPS);
        let tokens = |entry: &AiModelReport| {
            entry
                .current
                .map_or(0.0, |it| it.input_tokens + it.output_tokens)
        };
        report
            .models
            .sort_by(|a, b| tokens(b).total_cmp(&tokens(a)));
        report
    }

    fn service_entries(&self, edges: &BTreeMap<EdgeKey<'a>, RequestStats>) -> Vec<ServiceEntry> {
        let (mut incoming, mut outgoing) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for (&(caller, callee), stats) in edges {
            incoming.entry(callee).or_default().push(stats);
            if caller != callee && self.failures.can_be_cause((caller, callee)) {
                outgoing.entry(caller).or_default().push((callee, stats));
            }
        }
        let selected = self
            .services
            .iter()
            .filter(|(service, _)| self.is_selected(**service));
        let entry = |(service, cells): (&ServiceMapNodeId<'a>, &ServiceSpanCounts<'a>)| {
            let counted = cells.requests.or(cells.other_spans).unwrap_or_default();
            let stats =
                RequestStats::from_counts(counted, self.periods).with_series(counted, self.periods);
            let health = ServiceHealth::new(
                &stats,
                incoming.get(service).map_or(&[], Vec::as_slice),
                outgoing.get(service).map_or(&[], Vec::as_slice),
            );
            ServiceEntry {
                name: service.name.to_owned(),
                namespace: service.namespace.to_owned(),
                severity: severity(&health),
                problems: health.problems,
                failing_callee: health.failing_callee.map(Into::into),
                counts_all_spans: cells.requests.is_none() && cells.other_spans.is_some(),
                stats,
            }
        };
        let mut entries = Vec::from_iter(selected.map(entry));
        entries.sort_by(|a, b| {
            b.severity
                .total_cmp(&a.severity)
                .then_with(|| a.stats.cmp_by_requests(&b.stats))
        });
        entries
    }

    /// Returns up to `MAX_OPERATIONS` operations, the busiest first. If some must be left out, up to half of the limit
    /// is reserved for the operations with the most errors.
    fn operation_entries(&self) -> Vec<OperationEntry> {
        let with_stats = self
            .operations
            .iter()
            .map(|it| (it, RequestStats::from_counts(it.2, self.periods)));
        let mut all = Vec::from_iter(with_stats);
        let errors = |stats: &RequestStats| stats.totals()[0].errors;
        if all.len() > MAX_OPERATIONS {
            all.sort_by(|a, b| errors(&b.1).total_cmp(&errors(&a.1)));
            let failing = all
                .partition_point(|it| errors(&it.1) > 0.0)
                .min(MAX_OPERATIONS / 2);
            all[failing..].sort_by(|a, b| a.1.cmp_by_requests(&b.1));
            all.truncate(MAX_OPERATIONS);
        }
        all.sort_by(|a, b| a.1.cmp_by_requests(&b.1));
        let entry =
            |(&(name, kind, cells), stats): (&(&str, &str, &SparseCounts), RequestStats)| {
                OperationEntry {
                    name: name.to_owned(),
                    name_pattern: name.contains(ID_PLACEHOLDER).then(|| name_pattern(name)),
                    kind: kind.to_owned(),
                    stats: stats.with_series(cells, self.periods),
                }
            };
        all.into_iter().map(entry).collect()
    }
}

/// Returns a regular expression for the span names of an operation, in whose name `{id}` can stand for IDs.
pub(crate) fn name_pattern(operation: &str) -> String {
    Vec::from_iter(operation.split(ID_PLACEHOLDER).map(regex::escape)).join(ID_PATTERN)
}

fn mark_new_versions(versions: &mut [VersionEntry], periods: ReportPeriods) {
    let oldest = versions.iter().map(|it| it.first_slot).min();
    let is_new = |it: &&mut VersionEntry| periods.has_series && Some(it.first_slot) > oldest;
    for version in versions.iter_mut().filter(is_new) {
        let minute = periods.start + (version.first_slot - 1) * periods.step;
        version.first_seen = Some(u64::from(minute) * 60);
    }
}

/// Returns the score by which services are sorted, highest first. From high to low: services that cause failures,
/// services that fail because of another service, services with another problem, and healthy services.
fn severity(health: &ServiceHealth<'_>) -> f64 {
    let is_caller = health
        .failing_callee
        .is_some_and(|it| it.kind == NodeKind::Service);
    match health.failure_ratio {
        Some(ratio) if is_caller => 1.0 + ratio,
        Some(ratio) => 2.0 + ratio,
        None => f64::from(!health.problems.is_empty()),
    }
}
