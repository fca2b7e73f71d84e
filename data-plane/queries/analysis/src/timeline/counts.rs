//! Counts the spans of a time range, and builds the timeline of each environment from the counts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use takt_engine::{GroupStepValues, PartialMetrics};
use takt_model::TenantId;
use takt_query::scan::{
    ReportContent, ServiceMapNodeId, ServiceReportKey, ServiceReportQuery, ServiceSelection,
    count_spans_by_service,
};
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_trace::services::ErrorDescription;

use super::{Series, Steps, Timeline, TimelineRequest};
use crate::services::edges::CallEdgeBuilder;
use crate::services::report::{OTHER_VERSION, UNCOUNTABLE};

/// One time series, as the query has counted it.
struct CountedSeries<'a> {
    key: ServiceReportKey<'a>,
    /// The node whose spans are counted.
    owner: ServiceMapNodeId<'a>,
    environment: &'a str,
    series: Series<'a>,
}

pub(crate) struct TimelineCounts<'a> {
    pub(crate) steps: Steps,
    all: Vec<CountedSeries<'a>>,
    /// The environments that the requests of each service name. It is empty unless they were
    /// counted by environment.
    environments: BTreeMap<ServiceMapNodeId<'a>, BTreeSet<&'a str>>,
}

impl<'a> TimelineCounts<'a> {
    /// Adds to `missing` the reasons why the counts are incomplete.
    fn new(counts: &'a PartialMetrics, steps: Steps, missing: &mut Vec<String>) -> Self {
        let mut all = Vec::new();
        let mut environments = BTreeMap::<_, BTreeSet<_>>::new();
        for group in &counts.groups {
            let (Some(key), GroupStepValues::Counts(cells)) =
                (ServiceReportKey::from_group(group), &group.cells)
            else {
                missing.push(OTHER_VERSION.to_owned());
                continue;
            };
            let Some(owner) = owner_of(key) else {
                let is_uncountable = key == ServiceReportKey::Uncountable;
                let reason = if is_uncountable {
                    UNCOUNTABLE
                } else {
                    OTHER_VERSION
                };
                missing.push(reason.to_owned());
                continue;
            };

            let environment = key.environment_of(group);
            if matches!(key, ServiceReportKey::Requests(_)) && !environment.is_empty() {
                environments.entry(owner).or_default().insert(environment);
            }
            all.push(CountedSeries {
                key,
                owner,
                environment,
                series: Series::new(cells),
            });
        }

        if counts.groups_truncated {
            let limit = counts.limits.groups;
            missing.push(format!("there are more than {limit} time series of endpoints, calls and errors, so some were not examined"));
        }
        Self {
            steps,
            all,
            environments,
        }
    }

    /// Returns the timeline of each environment, or a single one if no request names an environment.
    pub(crate) fn timelines(&self) -> impl Iterator<Item = Timeline<'a>> {
        let mut names = BTreeSet::from_iter(self.environments.values().flatten().copied());
        if names.is_empty() {
            names.insert("");
        }
        names.into_iter().map(|name| self.timeline(name))
    }

    /// Returns the names of the services that have requests.
    pub(crate) fn services(&self) -> impl Iterator<Item = &'a str> {
        self.all.iter().filter_map(|it| match it.key {
            ServiceReportKey::Requests(service) => Some(service.name),
            _ => None,
        })
    }

    /// Returns the nodes that are called or have requests.
    pub(crate) fn callees_and_services(&self) -> impl Iterator<Item = ServiceMapNodeId<'a>> {
        self.all.iter().filter_map(|it| match it.key {
            ServiceReportKey::Requests(node) | ServiceReportKey::Calls { callee: node, .. } => {
                Some(node)
            }
            _ => None,
        })
    }

    /// Returns the timeline of one environment, or that of all spans if `environment` is empty.
    pub(crate) fn timeline(&self, environment: &str) -> Timeline<'a> {
        let mut timeline = Timeline::empty(self.steps);
        environment.clone_into(&mut timeline.environment);
        let members = self
            .environments
            .iter()
            .filter(|it| it.1.contains(environment));
        timeline.members = members.map(|it| it.0.name).collect();

        let mut edges = CallEdgeBuilder::default();
        let mut calls = Vec::new();
        for counted in self.all.iter().filter(|it| self.is_in(environment, it)) {
            let series = &counted.series;
            match counted.key {
                ServiceReportKey::Requests(service) => {
                    edges.add_service(service);
                    timeline.requests.entry(service).or_default().add(series);
                }
                ServiceReportKey::Address { peer, service } => edges.add_address(peer, service),
                // A poll of a queue waits for messages, so its duration says nothing about health.
                ServiceReportKey::Calls {
                    caller,
                    callee,
                    is_batch: false,
                } => {
                    calls.push((caller, callee, series));
                }
                ServiceReportKey::QueueDelay { queue, consumer } => {
                    timeline
                        .queue_delays
                        .entry((queue, consumer))
                        .or_default()
                        .add(series);
                }
                ServiceReportKey::Endpoint { service, name } => {
                    timeline
                        .endpoints
                        .entry((service, name))
                        .or_default()
                        .add(series);
                }
                ServiceReportKey::OwnTime { service, name } => {
                    timeline
                        .own_times
                        .entry((service, name))
                        .or_default()
                        .add(series);
                }
                ServiceReportKey::Failures {
                    service,
                    version,
                    operation,
                    description,
                } => {
                    let key = (service, ErrorDescription::group_of(description));
                    let group = timeline.failures.entry(key).or_default();
                    let wrapper = ErrorDescription::parse(description).wrapper;
                    group.wrappers.insert(wrapper);
                    group.all.add(series);
                    group.by_version.entry(version).or_default().add(series);
                    group.by_operation.entry(operation).or_default().add(series);
                }
                _ => {}
            }
        }

        for (caller, callee, series) in calls {
            let edge = (caller, edges.callee_node(caller, callee));
            timeline.calls.entry(edge).or_default().add(series);
        }
        timeline
    }

    /// Spans without an environment belong to those that their service names elsewhere, or else to
    /// all. A service that begins to name its environment therefore loses no traffic in the others.
    fn is_in(&self, environment: &str, counted: &CountedSeries<'a>) -> bool {
        if environment.is_empty() || counted.environment == environment {
            return true;
        }
        let named = self.environments.get(&counted.owner);
        counted.environment.is_empty() && named.is_none_or(|it| it.contains(environment))
    }
}

/// Returns the node whose spans a key counts, or `None` if the key is no part of a timeline.
fn owner_of(key: ServiceReportKey<'_>) -> Option<ServiceMapNodeId<'_>> {
    match key {
        ServiceReportKey::Requests(service)
        | ServiceReportKey::Address { service, .. }
        | ServiceReportKey::Calls {
            caller: service, ..
        }
        | ServiceReportKey::QueueDelay {
            consumer: service, ..
        }
        | ServiceReportKey::Endpoint { service, .. }
        | ServiceReportKey::OwnTime { service, .. }
        | ServiceReportKey::Failures { service, .. } => Some(service),
        _ => None,
    }
}

/// Returns the fewest services that have half of the endpoints and error groups in truncated
/// counts. Returns none if most time series are of another kind, because merging would not help.
fn find_crowded_services(counts: &PartialMetrics) -> Vec<String> {
    if !counts.groups_truncated {
        return Vec::new();
    }

    let mut sizes = BTreeMap::<&str, usize>::new();
    for key in counts
        .groups
        .iter()
        .filter_map(ServiceReportKey::from_group)
    {
        if let ServiceReportKey::Endpoint { service, .. }
        | ServiceReportKey::OwnTime { service, .. }
        | ServiceReportKey::Failures { service, .. } = key
        {
            *sizes.entry(service.name).or_default() += 1;
        }
    }
    let total: usize = sizes.values().sum();
    if 2 * total < counts.groups.len() {
        return Vec::new();
    }

    let mut sizes = Vec::from_iter(sizes);
    sizes.sort_by_key(|it| Reverse(it.1));
    let mut crowded = Vec::new();
    let mut merged = 0;
    for (name, size) in sizes {
        if 2 * merged >= total {
            break;
        }
        merged += size;
        crowded.push(name.to_owned());
    }
    crowded
}

/// Counts the timeline of a request, or the part that `content` selects, and calls `analyze` with
/// it on a worker thread.
pub(crate) async fn analyze_timeline<T: Send + 'static>(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    content: ReportContent,
    history_minutes: u32,
    analyze: impl FnOnce(&Timeline<'_>) -> T + Send + 'static,
) -> Result<QueryResponse<T>, QueryError> {
    let analyze = move |counts: &TimelineCounts<'_>| analyze(&counts.timeline(""));
    Box::pin(analyze_counts(
        context,
        tenants,
        request,
        content,
        history_minutes,
        analyze,
    ))
    .await
}

/// Like [`analyze_timeline`], but keeps the counts of different environments apart.
pub(crate) async fn analyze_environments<T: Send + 'static>(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    history_minutes: u32,
    analyze: impl FnOnce(&TimelineCounts<'_>) -> T + Send + 'static,
) -> Result<QueryResponse<T>, QueryError> {
    let content = ReportContent::TimelineByEnvironment;
    Box::pin(analyze_counts(
        context,
        tenants,
        request,
        content,
        history_minutes,
        analyze,
    ))
    .await
}

async fn analyze_counts<T: Send + 'static>(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    content: ReportContent,
    history_minutes: u32,
    analyze: impl FnOnce(&TimelineCounts<'_>) -> T + Send + 'static,
) -> Result<QueryResponse<T>, QueryError> {
    // Undecided traces would look like a loss of traffic. If a sampler is stalled, the counts say so.
    let now = context.executor().now();
    let delay = takt_query::sampling_delay(context, tenants).await;
    let sampled_until = now.minus(delay.unwrap_or_default());

    let steps = Steps::of_request(request, history_minutes, sampled_until)?;
    let selection = ServiceSelection {
        environment: request.selection.environment.clone(),
        ..ServiceSelection::default()
    };

    // One service with IDs in its span names must not displace the time series of the others.
    let mut crowded = Vec::<String>::new();
    let counts = loop {
        let query = ServiceReportQuery {
            selection: &selection,
            filter: request.filter.as_deref(),
            previous_start: steps.first_minute,
            start: steps.first_minute,
            end: steps.end_minute,
            step: steps.minutes,
            content,
            crowded_services: &crowded,
        };
        let counts = Box::pin(count_spans_by_service(context, tenants, query)).await?;
        if content == ReportContent::Failures {
            break counts;
        }

        let find = |counts: &QueryResponse<PartialMetrics>| find_crowded_services(&counts.message);
        let (mut found, counts) = Box::pin(counts.map_and_keep(context, find)).await?;
        found.retain(|it| !crowded.contains(it));
        if found.is_empty() {
            break counts;
        }
        crowded.append(&mut found);
    };

    let convert = move |counts: QueryResponse<PartialMetrics>| {
        let mut missing = Vec::new();
        let result = analyze(&TimelineCounts::new(&counts.message, steps, &mut missing));
        let mut response = QueryResponse::new(result, counts.partial_reasons);
        response.add_partial_reasons(missing);
        response.add_warnings(counts.warnings);
        response.add_warnings(Vec::from_iter(describe_crowded(&crowded)));
        response
    };
    counts.map(context, convert).await
}

/// Names only the first service, because warnings must fit into a response header.
fn describe_crowded(services: &[String]) -> Option<String> {
    let subject = match services {
        [] => return None,
        [only] => format!("the service `{only}` has"),
        [first, ..] => format!("{} services, such as `{first}`, have", services.len()),
    };
    Some(format!(
        "{subject} too many span names or errors, so endpoints are not told apart there"
    ))
}
