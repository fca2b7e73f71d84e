//! Divides sampled traces into *measurements*: the own time of each request, the time of each call, and each queue delay.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use takt_engine::cmp_texts;
use takt_model::TraceId;
use takt_model::semconv::{self, ENVIRONMENT};
use takt_query::scan::{ServiceMapNodeId, ServiceSelection};
use takt_trace::services::{
    self, CallOutcome, ErrorDescription, Node, NodeKind, ServiceCall, ServiceModel,
    UNKNOWN_SERVICE, replace_ids,
};
use takt_trace::{AttrTable, Column, Projection, SpanColumns, SpanKind, ValueRef};
use takt_trace_view::statement::statement_pattern;
use takt_traceql::Static;

use crate::sample::TraceSummary;
use crate::services::report::name_pattern;
use crate::timeline::TimelineRequest;

/// A service, database, queue or external host. Unlike a [`ServiceMapNodeId`], it owns its texts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Component {
    pub(crate) kind: NodeKind,
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) server: String,
}

impl Component {
    pub(crate) fn id(&self) -> ServiceMapNodeId<'_> {
        ServiceMapNodeId {
            kind: self.kind,
            name: &self.name,
            namespace: &self.namespace,
            server: &self.server,
        }
    }
}

impl Ord for Component {
    fn cmp(&self, other: &Self) -> Ordering {
        self.id().cmp(&other.id())
    }
}

impl PartialOrd for Component {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<ServiceMapNodeId<'_>> for Component {
    fn from(id: ServiceMapNodeId<'_>) -> Self {
        Self {
            kind: id.kind,
            name: id.name.to_owned(),
            namespace: id.namespace.to_owned(),
            server: id.server.to_owned(),
        }
    }
}

/// The instance of a service that recorded a span. Unknown fields are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Instance {
    pub(crate) environment: String,
    pub(crate) version: String,
    pub(crate) pod: String,
    pub(crate) node: String,
    pub(crate) zone: String,
}

/// Equals the derived order, but is faster for empty fields.
impl Ord for Instance {
    fn cmp(&self, other: &Self) -> Ordering {
        cmp_texts(&self.environment, &other.environment)
            .then_with(|| cmp_texts(&self.version, &other.version))
            .then_with(|| cmp_texts(&self.pod, &other.pod))
            .then_with(|| cmp_texts(&self.node, &other.node))
            .then_with(|| cmp_texts(&self.zone, &other.zone))
    }
}

impl PartialOrd for Instance {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The work that a measurement is about. In a healthy system, measurements of the same work are alike.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Work {
    pub(crate) service: Component,
    pub(crate) kind: WorkKind,
    /// The span's name without IDs, or a database statement without literals.
    pub(crate) operation: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkKind {
    /// Handling a request. The measured time is the own time.
    Request,
    /// A call. If the callee is a service, the measured time is the part that is spent outside the callee's span.
    Call(Component),
    /// A message's wait in a queue, until the service processes it.
    Wait(Component),
}

#[derive(Debug)]
pub(crate) struct Measurement {
    pub(crate) trace: TraceId,
    pub(crate) weight: f64,
    pub(crate) trace_seconds: f64,
    /// `None` for a request with a failed call, whose time includes retries, and for a call whose callee's span is missing.
    pub(crate) seconds: Option<f64>,
    /// The description of the error, if a failure began in this work.
    pub(crate) failure: Option<String>,
    /// The status of a rejected request.
    pub(crate) rejection: Option<&'static str>,
    /// The calls that a request made.
    pub(crate) calls: Vec<CallMade>,
}

#[derive(Debug, Clone)]
pub(crate) struct CallMade {
    pub(crate) operation: Arc<str>,
    pub(crate) is_statement: bool,
    pub(crate) seconds: f64,
}

/// The measurements of the same work on the same instances.
#[derive(Debug)]
pub(crate) struct MeasurementGroup {
    pub(crate) work: Work,
    pub(crate) instance: Instance,
    /// The instance that answered a call.
    pub(crate) peer: Instance,
    /// The address at which an answered call reached its callee.
    pub(crate) address: Option<Component>,
    /// Whether the work starts by itself, and not because a request or a message has arrived.
    pub(crate) is_job: bool,
    pub(crate) measurements: Vec<Measurement>,
}

impl MeasurementGroup {
    /// Whether the work was done in the selected environment. An instance that names no environment is in all of them.
    pub(crate) fn is_in_environment(&self, selection: &ServiceSelection) -> bool {
        let (own, selected) = (&self.instance.environment, selection.environment.as_ref());
        own.is_empty() || selected.is_none_or(|it| it == own)
    }
}

impl TraceSummary for MeasurementGroup {
    fn columns() -> Projection {
        let statements = semconv::DB_STATEMENT.map(|key| Column::Attr(key.to_owned()));
        let model = services::columns().union(services::error_columns());
        model.union(Projection::only(statements))
    }

    fn from_traces(spans: &SpanColumns, weights: &BTreeMap<TraceId, f64>) -> Vec<Self> {
        let model = ServiceModel::new(spans);
        let origins = model.failure_origins.iter();
        let mut builder = GroupBuilder {
            spans,
            model: &model,
            weights,
            trace_seconds: Vec::from_iter(
                (0..)
                    .take(spans.traces.len())
                    .map(|it| trace_seconds(spans, it)),
            ),
            failures: origins
                .map(|it| (it.row, ErrorDescription::group_of(&it.description)))
                .collect(),
            calls: HashMap::new(),
            operations: HashSet::new(),
            groups: BTreeMap::new(),
        };
        for call in &model.calls {
            builder.add_call(call);
        }
        builder.add_failed_calls_without_address();
        builder.add_requests();
        builder.groups.into_values().collect()
    }

    fn memory_bytes(&self) -> usize {
        /// Allowance for the names in a group.
        const GROUP_TEXTS: usize = 512;
        let bytes = |it: &Measurement| {
            let failure = it.failure.as_ref().map_or(0, String::len);
            size_of::<Measurement>() + failure + size_of::<CallMade>() * it.calls.capacity()
        };
        // The calls share a second copy of the operation.
        let texts = GROUP_TEXTS + 2 * self.work.operation.len();
        size_of::<Self>() + texts + self.measurements.iter().map(bytes).sum::<usize>()
    }
}

struct GroupBuilder<'a> {
    spans: &'a SpanColumns,
    model: &'a ServiceModel<'a>,
    weights: &'a BTreeMap<TraceId, f64>,
    trace_seconds: Vec<f64>,
    /// The failure origins that no measurement has yet, by row.
    failures: BTreeMap<u32, &'a str>,
    /// The calls of each request, by its row. `None` if one of them failed.
    calls: HashMap<u32, Option<Vec<CallMade>>>,
    /// The operations of `calls`, which share their texts because statements can be long.
    operations: HashSet<Arc<str>>,
    /// The groups by their work, and by the resources of their instances.
    groups: BTreeMap<(u32, Option<u32>, String, WorkKind), MeasurementGroup>,
}

/// The values of one measurement that depend on the kind of work.
struct Measured<'a> {
    row: u32,
    answer: Option<u32>,
    /// The code of the node for [`MeasurementGroup::address`].
    address: Option<u32>,
    kind: WorkKind,
    operation: String,
    nanos: Option<u64>,
    failure: Option<&'a str>,
    rejection: Option<&'static str>,
    calls: Vec<CallMade>,
}

impl<'a> GroupBuilder<'a> {
    fn measure(&self, row: u32, kind: WorkKind, nanos: Option<u64>) -> Measured<'a> {
        let spans = self.spans;
        let statement = text(&spans.attrs, row, &semconv::DB_STATEMENT);
        let operation = match &kind {
            WorkKind::Call(callee)
                if callee.kind == NodeKind::Database && !statement.is_empty() =>
            {
                statement_pattern(statement, text(&spans.attrs, row, &semconv::DB_SYSTEM))
            }
            _ => replace_ids(spans.names.text(spans.name[row as usize])).into_owned(),
        };
        Measured {
            row,
            answer: None,
            address: None,
            kind,
            operation,
            nanos,
            failure: None,
            rejection: None,
            calls: Vec::new(),
        }
    }

    fn add_call(&mut self, call: &ServiceCall) {
        let component = |node| Component::from(ServiceMapNodeId::new(self.model.nodes.get(node)));
        let (caller, callee) = (component(call.caller), component(call.callee));
        if call.queue_delay.is_some() {
            self.add(self.measure(call.row, WorkKind::Wait(caller), call.queue_delay));
        }
        if call.waiting_span != Some(call.row) {
            return;
        }
        let [start, duration] =
            [&self.spans.start, &self.spans.duration].map(|column| |row: u32| column[row as usize]);
        let (mut nanos, mut failure) = (duration(call.row), self.failures.remove(&call.row));
        let seconds = nanos as f64 / 1e9;
        if let Some(answer) = call.answer {
            let waited = start(answer).saturating_sub(start(call.row));
            let is_late = waited.saturating_add(duration(answer)) >= nanos;
            nanos = nanos.saturating_sub(duration(answer));
            // If the caller gave up on a slow callee, the timeout is an effect, and the slowness is the cause.
            if call.outcome == CallOutcome::Unanswered && is_late {
                (nanos, failure) = (nanos.max(waited), None);
            }
        }
        // The callee is not to blame for a call that its caller cancelled.
        if call.outcome == CallOutcome::Declined {
            failure = None;
        }
        let is_statement = callee.kind == NodeKind::Database;
        let measured = Measured {
            answer: call.answer,
            address: call.address,
            failure,
            ..self.measure(call.row, WorkKind::Call(callee), Some(nanos))
        };
        if let Some(request) = self.model.enclosing_request(call.row) {
            let known = self.operations.get(&*measured.operation).cloned();
            let operation = known.unwrap_or_else(|| Arc::from(&*measured.operation));
            self.operations.insert(Arc::clone(&operation));
            let calls = self.calls.entry(request).or_insert(Some(Vec::new()));
            match (call.outcome, calls.as_mut()) {
                (CallOutcome::Failed | CallOutcome::Unanswered, _) | (_, None) => *calls = None,
                (_, Some(calls)) => calls.push(CallMade {
                    operation,
                    is_statement,
                    seconds,
                }),
            }
        }
        self.add(measured);
    }

    /// Adds the failed client spans that do not name their callee. They get an external callee without a name.
    fn add_failed_calls_without_address(&mut self) {
        let spans = self.spans;
        let is_client = |row: &u32, _: &mut &str| spans.kind[*row as usize] == SpanKind::CLIENT.0;
        for (row, failure) in Vec::from_iter(self.failures.extract_if(.., is_client)) {
            let callee = ServiceMapNodeId::new(&Node::new(NodeKind::External, "")).into();
            self.add(Measured {
                failure: Some(failure),
                ..self.measure(row, WorkKind::Call(callee), None)
            });
        }
    }

    fn add_requests(&mut self) {
        let model = self.model;
        let in_request =
            |(row, failure): (&u32, &&'a str)| Some((model.enclosing_request(*row)?, *failure));
        let failures = HashMap::<_, _>::from_iter(self.failures.iter().filter_map(in_request));
        for request in &model.requests {
            let calls = self.calls.remove(&request.row).unwrap_or(Some(Vec::new()));
            let nanos = calls.is_some().then_some(request.own_nanos);
            self.add(Measured {
                failure: failures.get(&request.row).copied(),
                rejection: request.rejection,
                calls: calls.unwrap_or_default(),
                ..self.measure(request.row, WorkKind::Request, nanos)
            });
        }
    }

    fn add(&mut self, measured: Measured<'_>) {
        let (spans, model) = (self.spans, self.model);
        let trace = spans.trace[measured.row as usize] as usize;
        let Some(&weight) = self.weights.get(&spans.traces.id[trace]) else {
            return;
        };
        let node_of = |row: u32| model.nodes.get(model.service_node(row));
        let instance = |row: u32| {
            let resource = model.resource(row);
            let attribute = |keys: &[&str]| text(&spans.resources.attrs, resource, keys).to_owned();
            Instance {
                environment: node_of(row).environment.clone(),
                version: node_of(row).version.clone(),
                pod: attribute(&semconv::POD),
                node: attribute(&semconv::NODE),
                zone: attribute(&semconv::ZONE),
            }
        };
        let resource = model.resource(measured.row);
        let peer = measured.answer.map(|row| model.resource(row));
        let key = (resource, peer, measured.operation, measured.kind);
        let group = self
            .groups
            .entry(key)
            .or_insert_with_key(|(.., operation, kind)| MeasurementGroup {
                work: Work {
                    service: ServiceMapNodeId::new(node_of(measured.row)).into(),
                    kind: kind.clone(),
                    operation: operation.clone(),
                },
                instance: instance(measured.row),
                peer: measured.answer.map(instance).unwrap_or_default(),
                address: measured
                    .address
                    .map(|it| ServiceMapNodeId::new(model.nodes.get(it)).into()),
                is_job: *kind == WorkKind::Request
                    && spans.parent_id[measured.row as usize].is_zero()
                    && ![SpanKind::SERVER.0, SpanKind::CONSUMER.0]
                        .contains(&spans.kind[measured.row as usize]),
                measurements: Vec::new(),
            });
        group.measurements.push(Measurement {
            trace: spans.traces.id[trace],
            weight,
            trace_seconds: self.trace_seconds[trace],
            seconds: measured.nanos.map(|it| it as f64 / 1e9),
            failure: measured.failure.map(str::to_owned),
            rejection: measured.rejection,
            calls: measured.calls,
        });
    }
}

/// Returns the duration of a trace's root span, or of its longest span if the root is missing.
fn trace_seconds(spans: &SpanColumns, trace: u32) -> f64 {
    let rows = spans.trace_rows(trace).map(|row| row as usize);
    let longest = rows.map(|row| (spans.parent_id[row].is_zero(), spans.duration[row]));
    longest.max().map_or(0.0, |(_, nanos)| nanos as f64 / 1e9)
}

/// Returns the first of the attributes `keys` that is a string, or an empty string.
fn text<'a>(attributes: &'a AttrTable, row: u32, keys: &[&str]) -> &'a str {
    let found = keys.iter().find_map(|key| match attributes.get(row, key)? {
        ValueRef::String(text) if !text.is_empty() => Some(text),
        _ => None,
    });
    found.unwrap_or_default()
}

/// A service whose traces are searched for.
#[derive(Debug, Clone)]
pub(crate) struct SearchedService {
    pub(crate) name: String,
    /// Limits the search to the spans with these names, unless it is empty.
    pub(crate) endpoints: Vec<String>,
}

/// Returns a TraceQL search for the traces of `request` that have a span of one of `services`, or of any service if there
/// are none. That span must also meet `condition`.
pub(crate) fn search_for(
    request: &TimelineRequest,
    services: &[SearchedService],
    condition: Option<&str>,
) -> String {
    let equals =
        |key: &str, value: &str| format!("resource.{key} = {}", Static::String(value.to_owned()));
    let any = |conditions: Vec<String>| format!("({})", conditions.join(" || "));
    let is_service = |service: &SearchedService| {
        let names = service
            .endpoints
            .iter()
            .map(|it| format!("name =~ {}", Static::String(name_pattern(it))));
        match (
            equals("service.name", &service.name),
            service.endpoints.is_empty(),
        ) {
            (is_named, true) => is_named,
            (is_named, false) => format!("({is_named} && {})", any(names.collect())),
        }
    };
    let mut conditions = Vec::from_iter(condition.map(str::to_owned));
    if !services.is_empty() && services.iter().all(|it| it.name != UNKNOWN_SERVICE) {
        conditions.push(any(services.iter().map(is_service).collect()));
    }
    if let Some(environment) = &request.selection.environment {
        let named = ENVIRONMENT.iter().map(|key| equals(key, environment));
        let absent = Vec::from_iter(
            ENVIRONMENT
                .iter()
                .map(|key| format!("resource.{key} = nil")),
        );
        conditions.push(any(named
            .chain([format!("({})", absent.join(" && "))])
            .collect()));
    }
    let spans = format!("{{ {} }}", conditions.join(" && "));
    match &request.filter {
        Some(filter) => format!("{spans} && {filter}"),
        None => spans,
    }
}

/// Returns the lowest value that at least `fraction` of the weight does not exceed. Each pair is a value and its weight.
pub(crate) fn weighted_quantile(mut values: Vec<(f64, f64)>, fraction: f64) -> Option<f64> {
    values.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    let mut rest = fraction * values.iter().map(|it| it.1).sum::<f64>();
    let found = values.iter().find(|(_, weight)| {
        rest -= weight;
        rest <= 0.0
    });
    found.or_else(|| values.last()).map(|it| it.0)
}
