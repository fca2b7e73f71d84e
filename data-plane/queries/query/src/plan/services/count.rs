//! Counts the spans or the rollup of one source for a service report.

mod cache_key;
mod timeline;
mod totals;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use takt_engine::{
    EvalAborted, EvalContext, GroupStepValues, MetricsGroup, MetricsOptions, PartialMetrics,
    SteppedTimeRange, Value,
};
use takt_model::TimeRange;
use takt_trace::rollup::{
    ActivityKind, DurationHistogram, Rollup, WeightedCount, can_count_all_in_rollup,
    can_count_in_rollup, steps_keep_cells_whole,
};
use takt_trace::services::{self, Node, NodeTable, ServiceModel, SpanWorkKind, replace_ids};
use takt_trace::span_groups::MINUTE;
use takt_trace::{Dict, Projection, SpanColumns, reorder};
use takt_traceql::{Filter, Hint, MetricsExpr, Query, QueryBody, SpansetExpr, Stage, Static};

use super::report_key::{CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT, ServiceReportKey};
use super::{ReportContent, ServiceReportQuery, ServiceSelection};
use crate::plan::hints::{
    REPORT_CROWDED, REPORT_ENVIRONMENT, REPORT_NAMESPACE, REPORT_SERVICE, REPORT_START,
    REPORT_TIMELINE,
};

/// Estimated peak memory for counting one span.
const BYTES_PER_SPAN: usize = 192;
/// The value of [`REPORT_TIMELINE`] for [`ReportContent::Failures`].
const FAILURES: &str = "failures";
/// The value of [`REPORT_TIMELINE`] for [`ReportContent::TimelineByEnvironment`].
const BY_ENVIRONMENT: &str = "by_environment";

/// Counts the spans or the rollup of one source for a service report. Times are minutes since the Unix epoch.
#[derive(Debug, Clone)]
pub(crate) struct ServiceSpanCounter {
    filter: Filter,
    selection: ServiceSelection,
    previous_start: u64,
    start: u64,
    end: u64,
    step: u64,
    is_weighted: bool,
    content: ReportContent,
    crowded_services: BTreeSet<String>,
}

impl ServiceSpanCounter {
    /// Returns the hints that turn `{ filter } | count_over_time()` into the query of a service report.
    pub(super) fn hints(request: ServiceReportQuery<'_>) -> Vec<Hint> {
        let selection = request.selection;
        let text = |value: &Option<String>| value.clone().map(Static::String);
        let timeline = match request.content {
            ReportContent::Totals => None,
            ReportContent::Timeline => Some(Static::Bool(true)),
            ReportContent::TimelineByEnvironment => Some(Static::String(BY_ENVIRONMENT.to_owned())),
            ReportContent::Failures => Some(Static::String(FAILURES.to_owned())),
        };
        let crowded = Some(request.crowded_services.join("\n")).filter(|it| !it.is_empty());
        let values = [
            (REPORT_START, Some(Static::Int(request.start.into()))),
            (REPORT_TIMELINE, timeline),
            (REPORT_CROWDED, text(&crowded)),
            (REPORT_SERVICE, text(&selection.service)),
            (REPORT_NAMESPACE, text(&selection.namespace)),
            (REPORT_ENVIRONMENT, text(&selection.environment)),
        ];
        let hint = |(name, value): (&str, Option<Static>)| {
            let name = name.to_owned();
            value.map(|value| Hint { name, value })
        };
        values.into_iter().filter_map(hint).collect()
    }

    /// Returns the counter for a query with the [hints](Self::hints) of a service report, or `None` for any other query.
    pub(crate) fn from_query(
        query: &Query,
        interval: SteppedTimeRange,
        options: MetricsOptions,
    ) -> Option<Self> {
        let (Static::Int(start), QueryBody::Metrics(MetricsExpr::Query(counted))) =
            (query.hint(REPORT_START)?, &query.body)
        else {
            return None;
        };
        let [Stage::Spansets(SpansetExpr::Filter(filter))] = &counted.pipeline.stages[..] else {
            return None;
        };
        let text = |name| match query.hint(name) {
            Some(Static::String(text)) => Some(text.clone()),
            _ => None,
        };
        let crowded = text(REPORT_CROWDED).unwrap_or_default();
        Some(Self {
            filter: filter.clone(),
            selection: ServiceSelection {
                service: text(REPORT_SERVICE),
                namespace: text(REPORT_NAMESPACE),
                environment: text(REPORT_ENVIRONMENT),
            },
            previous_start: interval.start / MINUTE,
            start: u64::try_from(*start).ok()?,
            end: interval.end / MINUTE,
            step: interval.step.div_ceil(MINUTE),
            is_weighted: options.extrapolate,
            content: match query.hint(REPORT_TIMELINE) {
                None => ReportContent::Totals,
                Some(Static::String(part)) if part == FAILURES => ReportContent::Failures,
                Some(Static::String(part)) if part == BY_ENVIRONMENT => {
                    ReportContent::TimelineByEnvironment
                }
                Some(_) => ReportContent::Timeline,
            },
            crowded_services: crowded.lines().map(str::to_owned).collect(),
        })
    }

    /// Returns the resource attributes that a rollup needs for the filter, or `None` if the filter needs spans.
    pub(crate) fn rollup_attributes(&self) -> Option<Vec<&str>> {
        let mut fields = Vec::new();
        if let Some(expr) = &self.filter.expr {
            expr.for_each_field(&mut |field| fields.push(field));
        }
        takt_engine::metrics::resource_attributes(fields)
    }

    /// Whether a rollup with cells of `minutes` is fine enough for both periods, for spans that start within `starts`.
    pub(crate) fn can_use_rollups(&self, minutes: u32, starts: TimeRange) -> bool {
        let fits = |start: u64, step: u64, end: u64| {
            steps_keep_cells_whole(
                start * MINUTE,
                step.max(1) * MINUTE,
                end * MINUTE,
                minutes,
                starts,
            )
        };
        fits(
            self.previous_start,
            self.start.saturating_sub(self.previous_start),
            self.start,
        ) && fits(self.start, self.step, self.end)
    }

    /// Returns the columns that [`count_spans`](Self::count_spans) reads, apart from those of the filter.
    pub(crate) fn columns(&self) -> Projection {
        match self.has_details() {
            true => services::columns().union(services::error_columns()),
            false => services::columns(),
        }
    }

    /// Whether operations and error groups are counted.
    fn has_details(&self) -> bool {
        self.content != ReportContent::Totals || self.selection.service.is_some()
    }

    /// Whether a [service summary](Rollup::summarize_services) has all that the report counts. It
    /// lacks the requests of each operation.
    pub(crate) fn can_use_summary(&self) -> bool {
        match self.content {
            ReportContent::Totals => self.selection.service.is_none(),
            ReportContent::Timeline | ReportContent::TimelineByEnvironment => false,
            ReportContent::Failures => true,
        }
    }

    /// Whether the report may count the entries with this subject.
    pub(crate) fn needs_subject(&self, subject: ActivityKind) -> bool {
        let is_failures = self.content == ReportContent::Failures;
        match subject {
            ActivityKind::Errors { .. } => self.has_details(),
            ActivityKind::Spans { role, .. } => !is_failures || role == SpanWorkKind::Request,
            _ => !is_failures,
        }
    }

    /// Returns the last minute that the report counts together with an entry's `minute`, or `None`
    /// if that is outside both periods.
    pub(crate) fn merged_minute(&self, subject: ActivityKind, minute: u32) -> Option<u32> {
        let slot = self.time_slot(minute.into())?;
        let has_series =
            self.content != ReportContent::Totals || matches!(subject, ActivityKind::Spans { .. });
        let last = if has_series || slot == 0 {
            self.end.min(self.start + u64::from(slot) * self.step)
        } else {
            self.end
        };
        u32::try_from(last).ok()
    }

    /// Counts the spans that match the filter, except those of the traces that the scope skips.
    pub(crate) fn count_spans(
        &self,
        spans: &SpanColumns,
        scope: &EvalContext<'_>,
    ) -> Result<PartialMetrics, EvalAborted> {
        let matching = takt_engine::filter_spans(spans, &self.filter, scope)?;
        let can_count_all = can_count_all_in_rollup(spans);
        let (rows, uncountable): (Vec<u32>, Vec<u32>) = (0..)
            .take(spans.len())
            .partition(|row| can_count_all || can_count_in_rollup(spans, *row));
        let copy_bytes = if uncountable.is_empty() {
            0
        } else {
            spans.memory()
        };
        if !(scope.try_reserve)(copy_bytes + rows.len() * BYTES_PER_SPAN) {
            return Err(EvalAborted::OverBudget);
        }
        let copy = (!uncountable.is_empty()).then(|| reorder::select_rows(spans, &rows));
        let is_selected = |row: u32| matching.contains(rows[row as usize]);
        let countable = copy.as_ref().unwrap_or(spans);
        let model = ServiceModel::new(countable);
        let rollup = if self.can_use_summary() {
            Rollup::summarize_services(countable, &model, is_selected)
        } else {
            Rollup::from_selected_spans(countable, &model, &[], usize::MAX, is_selected)
        };
        drop(model);
        let mut partial =
            self.count_resources(&rollup.expect("all spans are countable"), &|_| true);

        let is_in_periods = |row: u32| {
            self.time_slot(spans.start[row as usize].div_ceil(MINUTE))
                .is_some()
        };
        if uncountable
            .into_iter()
            .any(|row| matching.contains(row) && is_in_periods(row))
        {
            let marker = to_metrics_group(
                ServiceReportKey::Uncountable.to_group_key(""),
                vec![(0, 1.0)],
            );
            partial.groups.insert(0, marker);
        }
        Ok(partial)
    }

    /// Counts what matches the filter in a rollup, which must have its full detail and the [filter's attributes](Self::rollup_attributes).
    pub(crate) fn count_from_rollup(
        &self,
        rollup: &Rollup,
        scope: &EvalContext<'_>,
    ) -> Result<PartialMetrics, EvalAborted> {
        let matching = takt_engine::filter_spans(&rollup.resource_rows(), &self.filter, scope)?;
        Ok(self.count_resources(rollup, &|group| matching.contains(group)))
    }

    /// Counts the part of a rollup whose resource groups are selected.
    fn count_resources(
        &self,
        rollup: &Rollup,
        is_selected: &dyn Fn(u32) -> bool,
    ) -> PartialMetrics {
        let [names, labels] =
            [&rollup.names, &rollup.activity.labels].map(|texts| match self.has_details() {
                true => replace_ids_in_texts(texts),
                false => Vec::new(),
            });
        let mut counts = CountsByReportKey {
            counter: self,
            is_selected,
            environment: "",
            cells: HashMap::new(),
        };
        if self.content == ReportContent::Totals {
            counts.add_spans(rollup, &names);
            counts.add_activity(rollup, &labels);
        } else {
            counts.add_request_series(rollup, &names);
            counts.add_activity_series(rollup, &labels);
        }
        let sorted: BTreeMap<_, _> = counts
            .cells
            .into_iter()
            .map(|((subject, environment), cells)| (subject.to_group_key(environment), cells))
            .collect();
        let mut partial = PartialMetrics {
            groups: sorted
                .into_iter()
                .map(|(key, cells)| to_metrics_group(key, cells))
                .collect(),
            ..PartialMetrics::default()
        };
        partial.normalize();
        partial
    }

    /// Returns the time slot (0 for the previous period, else the step) of `minute`, or `None` if it is outside both periods.
    fn time_slot(&self, minute: u64) -> Option<u32> {
        let slot = minute.saturating_sub(self.start).div_ceil(self.step);
        let is_within = self.previous_start < minute && minute <= self.end;
        u32::try_from(slot).ok().filter(|_| is_within)
    }

    /// Whether a key has a time slot for each step. In any other key, all steps share one slot.
    fn has_series(&self, key: ServiceReportKey<'_>) -> bool {
        match key {
            ServiceReportKey::Uncountable => false,
            _ if self.content != ReportContent::Totals => true,
            ServiceReportKey::Requests(service) | ServiceReportKey::OtherSpans(service) => {
                self.selection.includes(service.service_name())
            }
            ServiceReportKey::Operation { .. } | ServiceReportKey::Version(_) => true,
            _ => false,
        }
    }

    /// Whether a node is in the selected environment. A node that names no environment is in all of them.
    fn is_in_environment(&self, node: &Node) -> bool {
        let selected = self.selection.environment.as_ref();
        node.environment.is_empty() || selected.is_none_or(|it| *it == node.environment)
    }

    /// Whether an activity is in the selected environment.
    fn counts_activity(&self, activity: ActivityKind, nodes: &NodeTable) -> bool {
        self.is_in_environment(node_with_environment(activity, nodes))
    }

    /// Whether a node's failures are also counted per environment, so that the report can look for their causes in each environment.
    fn counts_by_environment(&self, node: &Node) -> bool {
        self.selection.environment.is_none() && !node.environment.is_empty()
    }

    /// Whether the report is about a single service, and `node` is that service.
    fn is_selected_service(&self, node: &Node) -> bool {
        self.selection.service.is_some() && self.selection.includes(node.service_name())
    }
}

/// Returns the node whose environment is that of an activity. For a call, it is the caller, unless that names no environment.
fn node_with_environment(activity: ActivityKind, nodes: &NodeTable) -> &Node {
    nodes.get(match activity {
        ActivityKind::Calls { caller, callee, .. } => {
            match nodes.get(caller).environment.is_empty() {
                true => callee,
                false => caller,
            }
        }
        ActivityKind::QueueDelay { consumer, .. } => consumer,
        ActivityKind::Address { service, .. }
        | ActivityKind::Errors { service, .. }
        | ActivityKind::Model { service, .. }
        | ActivityKind::OwnTime { service, .. }
        | ActivityKind::Spans { service, .. } => service,
    })
}

fn replace_ids_in_texts(texts: &Dict) -> Vec<Cow<'_, str>> {
    (0..)
        .take(texts.len())
        .map(|code| replace_ids(texts.text(code)))
        .collect()
}

fn to_metrics_group(key: Vec<&str>, cells: Vec<(u32, f64)>) -> MetricsGroup {
    let key = key
        .into_iter()
        .map(|text| Some(Value::String(text.to_owned())));
    MetricsGroup {
        key: key.collect(),
        cells: GroupStepValues::Counts(cells),
    }
}

/// Accumulates the counts for each `ServiceReportKey`.
///
/// Calls and requests are counted for all services, even if the report is about one service. The addresses that belong to
/// that service are known only after the counts of all sources are merged.
struct CountsByReportKey<'a> {
    counter: &'a ServiceSpanCounter,
    /// Whether a resource group of the rollup is counted.
    is_selected: &'a dyn Fn(u32) -> bool,
    /// The environment to which the next amounts belong. Only a timeline by environment sets it.
    environment: &'a str,
    /// The amounts of each key and environment, with their cell indexes. An index can occur more than once.
    cells: HashMap<(ServiceReportKey<'a>, &'a str), Vec<(u32, f64)>>,
}

impl<'a> CountsByReportKey<'a> {
    /// Returns the time slot of a cell or activity entry, or `None` if it is not counted.
    fn time_slot(&self, minute: u32, resource: u32) -> Option<u32> {
        let slot = self.counter.time_slot(minute.into());
        slot.filter(|_| (self.is_selected)(resource))
    }

    fn add_tallies(&mut self, subject: ServiceReportKey<'a>, slot: u32, tallies: &[WeightedCount]) {
        self.add_indexed_counts(subject, slot, (FIRST_TALLY..).zip(tallies.iter().copied()));
    }

    /// Counts spans without their sample weights, which shows how certain the other counts are.
    fn add_stored_count(
        &mut self,
        subject: ServiceReportKey<'a>,
        slot: u32,
        durations: &DurationHistogram,
    ) {
        let count = durations.count();
        let weight = count as f64;
        let stored = (STORED_COUNT, WeightedCount { count, weight });
        self.add_indexed_counts(subject, slot, std::iter::once(stored));
    }

    fn add_indexed_counts(
        &mut self,
        subject: ServiceReportKey<'a>,
        slot: u32,
        amounts: impl Iterator<Item = (u32, WeightedCount)>,
    ) {
        let is_weighted = self.counter.is_weighted;
        let amounts = amounts.map(|(offset, it)| match is_weighted {
            true => (offset, it.weight),
            false => (offset, it.count as f64),
        });
        let mut amounts = amounts.filter(|(_, amount)| *amount > 0.0).peekable();
        if amounts.peek().is_some() {
            let cells = self.cells.entry((subject, self.environment)).or_default();
            let first = slot * CELLS_PER_SLOT;
            cells.extend(amounts.map(|(offset, amount)| (first + offset, amount)));
        }
    }
}
