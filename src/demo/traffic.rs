//! Simulates the requests of the demo, and records their spans.
//!
//! From the rollout on, half of the pods of `routes` run a version that reads the stops of a route one at a time. Its
//! requests are slow, and those for long routes time out.

use std::collections::BTreeMap;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status};
use takt_model::UnixNano;

use super::system::{self, DemoException, DemoOperation, DemoPeer, DemoProtocol, DemoService};

const MEAN_SECONDS_BETWEEN_TRACES: f64 = 2.0;
const PODS_PER_SERVICE: u64 = 4;
const NODES: u64 = 6;
const ROUTE_TIME_LIMIT: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DemoPod {
    service: DemoService,
    number: u64,
}

#[derive(Debug, Clone, Copy)]
enum SpanFailure {
    /// The failure begins in this span.
    Thrown(&'static DemoException),
    /// A child span has failed.
    Propagated,
}

type SpanOutcome = Result<(), SpanFailure>;

/// An endless sequence of traces. Only their IDs differ between runs.
#[derive(Debug)]
pub(super) struct DemoTraffic {
    random: SplitMix,
    ids: SplitMix,
    rollout: UnixNano,
    next_start: UnixNano,
    /// The clock of the current trace, which advances as its spans do work.
    now: UnixNano,
    trace_id: Vec<u8>,
    /// The ID of the innermost open span, or empty between traces.
    open_span_id: Vec<u8>,
    finished: BTreeMap<DemoPod, Vec<Span>>,
}

impl DemoTraffic {
    pub(super) fn new(start: UnixNano, rollout: UnixNano, id_seed: u64) -> Self {
        Self {
            random: SplitMix(1),
            ids: SplitMix(id_seed),
            rollout,
            next_start: start,
            now: start,
            trace_id: Vec::new(),
            open_span_id: Vec::new(),
            finished: BTreeMap::new(),
        }
    }

    pub(super) fn next_start(&self) -> UnixNano {
        self.next_start
    }

    /// Returns the next traces, up to the last one that starts before `end`.
    pub(super) fn generate_until(&mut self, end: UnixNano) -> ExportTraceServiceRequest {
        while self.next_start < end {
            self.now = self.next_start;
            self.trace_id = [self.ids.id(), self.ids.id()].concat();
            let operation = match self.random.below(10) {
                0..7 => &system::TRACK_PARCEL,
                _ => &system::ESTIMATE,
            };
            let _recorded_in_spans = self.serve(system::GATEWAY, operation);
            let pause = -MEAN_SECONDS_BETWEEN_TRACES * self.random.fraction().ln();
            self.next_start = self.next_start.plus(Duration::from_secs_f64(pause));
        }
        let pods = std::mem::take(&mut self.finished).into_iter();
        ExportTraceServiceRequest {
            resource_spans: Vec::from_iter(pods.map(|(pod, spans)| resource_spans(pod, spans))),
        }
    }

    /// Handles a request or a message in a random pod of `service`.
    fn serve(&mut self, service: DemoService, operation: &DemoOperation) -> SpanOutcome {
        let number = self.random.below(PODS_PER_SERVICE);
        let is_new =
            service == system::ROUTES && number < PODS_PER_SERVICE / 2 && self.now >= self.rollout;
        let service = if is_new { system::NEW_ROUTES } else { service };
        let pod = DemoPod { service, number };
        let kind = match operation.protocol {
            DemoProtocol::Kafka(_) => SpanKind::Consumer,
            _ => SpanKind::Server,
        };
        self.record_span(pod, kind, operation, |this| {
            this.work(operation.own_ms);
            if is_new {
                return this.read_stops_one_at_a_time(pod);
            }
            operation.calls.iter().try_for_each(|it| this.call(pod, it))
        })
    }

    fn read_stops_one_at_a_time(&mut self, pod: DemoPod) -> SpanOutcome {
        let deadline = self.now.plus(ROUTE_TIME_LIMIT);
        self.call(pod, &system::ROUTE)?;
        for _ in 0..20 + self.random.below(50) {
            self.call(pod, &system::ONE_STOP)?;
            if self.now > deadline {
                return Err(SpanFailure::Thrown(&system::ROUTE_TIMEOUT));
            }
        }
        Ok(())
    }

    fn call(&mut self, caller: DemoPod, operation: &DemoOperation) -> SpanOutcome {
        let kind = match operation.protocol {
            DemoProtocol::Kafka(_) => SpanKind::Producer,
            _ => SpanKind::Client,
        };
        self.record_span(caller, kind, operation, |this| match operation.peer {
            DemoPeer::Service(consumer) if kind == SpanKind::Producer => {
                // The message waits in the queue, and the producer does not wait for the consumer.
                let sent = this.now;
                this.work(15.0);
                let _recorded_in_spans = this.serve(consumer, operation);
                this.now = sent;
                Ok(())
            }
            DemoPeer::Service(callee) => this.serve(callee, operation),
            DemoPeer::Host(host) => {
                this.work(operation.own_ms);
                if host == system::MAPS_HOST && this.random.below(100) == 0 {
                    return Err(SpanFailure::Thrown(&system::CONNECTION_RESET));
                }
                Ok(())
            }
        })
    }

    /// Records a span around `body`, as a child of the innermost open span.
    fn record_span(
        &mut self,
        pod: DemoPod,
        kind: SpanKind,
        operation: &DemoOperation,
        body: impl FnOnce(&mut Self) -> SpanOutcome,
    ) -> SpanOutcome {
        let start = self.now;
        let parent_span_id = std::mem::replace(&mut self.open_span_id, self.ids.id());
        self.work(0.2);
        let outcome = body(self);
        self.work(0.2);
        let (name, attributes) = name_and_attributes(operation, kind, outcome);
        let mut span = Span {
            trace_id: self.trace_id.clone(),
            span_id: std::mem::replace(&mut self.open_span_id, parent_span_id.clone()),
            parent_span_id,
            name,
            kind: kind.into(),
            start_time_unix_nano: start.0,
            end_time_unix_nano: self.now.0,
            attributes,
            ..Span::default()
        };
        if let Err(failure) = outcome {
            mark_as_failed(&mut span, failure);
        }
        self.finished.entry(pod).or_default().push(span);
        outcome.map_err(|_| SpanFailure::Propagated)
    }

    /// Advances the clock by a log-normal time.
    fn work(&mut self, median_ms: f64) {
        let seconds = median_ms / 1000.0 * (0.3 * self.random.normal()).exp();
        self.now = self.now.plus(Duration::from_secs_f64(seconds));
    }
}

/// Describes a span by OpenTelemetry's semantic conventions. Database attributes have the names that the manual uses.
fn name_and_attributes(
    operation: &DemoOperation,
    kind: SpanKind,
    outcome: SpanOutcome,
) -> (String, Vec<KeyValue>) {
    let host = match operation.peer {
        DemoPeer::Service(service) => service.name,
        DemoPeer::Host(host) => host,
    };
    let mut attributes = Vec::new();
    if kind == SpanKind::Client {
        attributes.push(text("server.address", host));
    }
    let name = match operation.protocol {
        DemoProtocol::Http(route) => {
            let route_key = match kind {
                SpanKind::Client => "url.template",
                _ => "http.route",
            };
            attributes.extend([text("http.request.method", "GET"), text(route_key, route)]);
            let status = match outcome {
                Ok(()) => Some(200),
                Err(SpanFailure::Propagated) => Some(500),
                Err(SpanFailure::Thrown(_)) => None,
            };
            attributes.extend(status.map(|it| integer("http.response.status_code", it)));
            format!("GET {route}")
        }
        DemoProtocol::Grpc(method) => {
            attributes.extend([
                text("rpc.system", "grpc"),
                text("rpc.method", method),
                integer("rpc.grpc.status_code", if outcome.is_ok() { 0 } else { 13 }),
            ]);
            method.to_owned()
        }
        DemoProtocol::Kafka(topic) => {
            let action = match kind {
                SpanKind::Producer => "send",
                _ => "process",
            };
            attributes.extend([
                text("messaging.system", "kafka"),
                text("messaging.destination.name", topic),
                text("messaging.operation.type", action),
            ]);
            format!("{action} {topic}")
        }
        DemoProtocol::Sql(table, column) => {
            let statement = format!("SELECT * FROM {table} WHERE {column} = $1");
            attributes.extend([
                text("db.system", "postgresql"),
                text("db.name", "delivery"),
                text("db.statement", &statement),
            ]);
            format!("SELECT {table}")
        }
    };
    (name, attributes)
}

fn mark_as_failed(span: &mut Span, failure: SpanFailure) {
    let status = span.status.insert(Status::default());
    status.set_code(StatusCode::Error);
    if let SpanFailure::Thrown(exception) = failure {
        let (name, message) = (exception.name, exception.message);
        status.message = message.to_owned();
        let stack = format!("{name}: {message}\n{}", exception.frames);
        span.events.push(Event {
            time_unix_nano: span.end_time_unix_nano,
            name: "exception".to_owned(),
            attributes: vec![
                text("exception.type", name),
                text("exception.message", message),
                text("exception.stacktrace", &stack),
            ],
            ..Event::default()
        });
    }
}

fn resource_spans(pod: DemoPod, spans: Vec<Span>) -> ResourceSpans {
    let DemoPod { service, number } = pod;
    let node = (service.first_node + number) % NODES;
    let zone = match node % 3 {
        0 => "eu-west-1a",
        1 => "eu-west-1b",
        _ => "eu-west-1c",
    };
    let attributes = vec![
        text("service.name", service.name),
        text("service.version", service.version),
        text("deployment.environment.name", "production"),
        text("k8s.pod.name", &format!("{}-{number}", service.name)),
        text("k8s.node.name", &format!("node-{node}")),
        text("cloud.availability_zone", zone),
    ];
    ResourceSpans {
        resource: Some(Resource {
            attributes,
            ..Resource::default()
        }),
        scope_spans: vec![ScopeSpans {
            spans,
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    }
}

pub(super) fn text(key: &str, value: &str) -> KeyValue {
    attribute(key, any_value::Value::StringValue(value.to_owned()))
}

fn integer(key: &str, value: i64) -> KeyValue {
    attribute(key, any_value::Value::IntValue(value))
}

fn attribute(key: &str, value: any_value::Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

/// The SplitMix64 random number generator.
#[derive(Debug)]
struct SplitMix(u64);

impl SplitMix {
    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        takt_trace::span_groups::mix_bits(self.0)
    }

    fn id(&mut self) -> Vec<u8> {
        self.bits().to_be_bytes().to_vec()
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.bits() % limit
    }

    /// Returns a uniform number that is above 0 and at most 1.
    fn fraction(&mut self) -> f64 {
        const STEPS: u64 = 1 << 53;
        (self.below(STEPS) + 1) as f64 / STEPS as f64
    }

    /// Returns a standard normal number, by the Box-Muller transform.
    fn normal(&mut self) -> f64 {
        (-2.0 * self.fraction().ln()).sqrt() * (std::f64::consts::TAU * self.fraction()).cos()
    }
}
