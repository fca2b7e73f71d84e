//! Senders that each keep a connection open, over OTLP/HTTP or gRPC, and the record of what was acknowledged.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use prost::Message as _;
use reqwest::header::CONTENT_TYPE;
use takt_kit::{Clock as _, SystemClock};
use takt_model::TraceId;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Code;

use super::nodes::{Cluster, NODES, Ports};
use super::{Arguments, Failures, TIMEOUT};
use crate::random::Random;
use crate::sampling::traffic::is_in_sampled_quarter;
use crate::scale::load::EXPORT_TIMEOUT;
use crate::server::ledger::{SPANS_PER_TRACE, TRACES_PER_NUMBER};
use crate::server::writer::{attribute, encode_request};

pub(super) const POLICIES: [(&str, &str); 2] = [
    ("errors", "{status_code: {status_codes: [ERROR]}}"),
    ("quarter", "{probabilistic: {share: 25%}}"),
];
const SPANS_PER_BATCH: u64 = TRACES_PER_NUMBER * SPANS_PER_TRACE;
/// The spans of each trace in the two requests of a batch. The root comes last, as from an SDK.
const REQUESTS: [Range<u64>; 2] = [2..SPANS_PER_TRACE, 0..2];
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const GRPC_EXPORT: &str = "opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// The length of the compression flag and the size that precede a gRPC message.
const GRPC_PREFIX_BYTES: usize = 5;

#[derive(Debug)]
pub(super) struct Tenant {
    pub(super) name: String,
    pub(super) token: String,
    /// Every batch that a sender has started. The span attribute `batch` is an index into this list.
    pub(super) batches: RefCell<Vec<Batch>>,
}

impl Tenant {
    pub(super) fn new(name: String, token: String) -> Self {
        Self {
            name,
            token,
            batches: RefCell::default(),
        }
    }
}

/// The traces that one sender sends together.
#[derive(Debug, Clone, Copy)]
pub(super) struct Batch {
    /// Unique among all tenants.
    number: u64,
    pub(super) unix_nanos: u64,
    /// When the last request was acknowledged.
    pub(super) acknowledged: Option<Instant>,
}

impl Batch {
    pub(super) fn traces(&self) -> impl Iterator<Item = Trace> + use<> {
        (self.number * TRACES_PER_NUMBER..(self.number + 1) * TRACES_PER_NUMBER).map(Trace)
    }

    fn request(&self, index: usize, spans: &Range<u64>) -> anyhow::Result<Bytes> {
        let index = i64::try_from(index)?;
        let span = |trace: Trace, span: u64| Span {
            trace_id: trace.id().0.to_vec(),
            span_id: trace.span_id(span).to_vec(),
            parent_span_id: match span {
                0 => Vec::new(),
                _ => trace.span_id(0).to_vec(),
            },
            name: format!("step {span}"),
            start_time_unix_nano: self.unix_nanos + span * 1000,
            end_time_unix_nano: self.unix_nanos + 1_000_000,
            attributes: vec![attribute("batch", Value::IntValue(index))],
            status: trace.has_failed().then(|| Status {
                code: 2,
                ..Status::default()
            }),
            ..Span::default()
        };
        let traces = self.traces();
        let spans = traces.flat_map(|trace| spans.clone().map(move |it| span(trace, it)));
        Ok(encode_request(spans.collect()))
    }
}

/// A trace, whose number determines its contents.
#[derive(Debug, Clone, Copy)]
pub(super) struct Trace(u64);

impl Trace {
    pub(super) fn id(self) -> TraceId {
        let mut random = Random::new(self.0);
        TraceId((u128::from(random.next()) << 64 | u128::from(random.next())).to_be_bytes())
    }

    pub(super) fn span_id(self, span: u64) -> [u8; 8] {
        (self.0 * SPANS_PER_TRACE + span + 1).to_be_bytes()
    }

    /// All spans of such a trace fail, so the decision does not depend on which spans arrive in time.
    fn has_failed(self) -> bool {
        self.0.is_multiple_of(10)
    }

    pub(super) fn is_kept_by_policy(self) -> bool {
        self.has_failed() || is_in_sampled_quarter(self.id())
    }
}

#[derive(Debug)]
pub(super) struct Load<'a> {
    arguments: &'a Arguments,
    pub(super) tenants: Vec<Tenant>,
    started_batches: Cell<u64>,
    acknowledged_spans: Cell<u64>,
    retries: Cell<u64>,
}

impl<'a> Load<'a> {
    pub(super) fn new(arguments: &'a Arguments, tenants: Vec<Tenant>) -> Self {
        Self {
            arguments,
            tenants,
            started_batches: Cell::new(0),
            acknowledged_spans: Cell::new(0),
            retries: Cell::new(0),
        }
    }

    /// Runs all senders. Each finishes its last batch.
    pub(super) async fn send_until(
        &self,
        end: Instant,
        cluster: &Cluster<'_>,
        failures: &Failures,
    ) -> anyhow::Result<()> {
        let spacing = Duration::from_secs(SPANS_PER_BATCH) / self.arguments.spans_per_second;
        let (start, period) = (Instant::now(), spacing * self.arguments.senders);
        let senders = (0..self.arguments.senders).map(async |number| {
            let mut due = start + spacing * number;
            sleep_until(due.min(end)).await;
            let is_grpc = number.is_multiple_of(2);
            let http = cluster.authority.client().timeout(EXPORT_TIMEOUT);
            let http = http.pool_idle_timeout(2 * period);
            let sender = Sender {
                http: if is_grpc { http } else { http.http1_only() }.build()?,
                is_grpc,
                node: number as usize % NODES,
                tenant: &self.tenants[number as usize % self.tenants.len()],
            };
            while due.max(Instant::now()) < end {
                sleep_until(due).await;
                self.send_batch(&sender, cluster, failures).await?;
                due += period;
            }
            anyhow::Ok(())
        });
        try_join_all(senders).await.map(drop)
    }

    async fn send_batch(
        &self,
        sender: &Sender<'_>,
        cluster: &Cluster<'_>,
        failures: &Failures,
    ) -> anyhow::Result<()> {
        let batch = Batch {
            number: self.started_batches.replace(self.started_batches.get() + 1),
            unix_nanos: SystemClock.now().0,
            acknowledged: None,
        };
        let batches = &sender.tenant.batches;
        let index = batches.borrow().len();
        batches.borrow_mut().push(batch);
        for spans in &REQUESTS {
            let (request, deadline) = (batch.request(index, spans)?, Instant::now() + TIMEOUT);
            // Each request starts at the sender's own process, so the connections are balanced again after a fault.
            for node in sender.node.. {
                let sent = sender.send(cluster.ports[node % NODES], request.clone());
                let reason = match sent.await {
                    Ok(Export::Acknowledged) => break,
                    Ok(Export::Retry(reason)) => reason,
                    Err(error) => {
                        let reason = format!("{error:#}");
                        failures.record(Err(error.context("a valid request was rejected")));
                        reason
                    }
                };
                ensure!(
                    Instant::now() < deadline,
                    "a request was not acknowledged within {TIMEOUT:?}: {reason}"
                );
                self.retries.update(|it| it + 1);
                sleep(RETRY_PAUSE).await;
            }
        }
        batches.borrow_mut()[index].acknowledged = Some(Instant::now());
        self.acknowledged_spans.update(|it| it + SPANS_PER_BATCH);
        Ok(())
    }

    /// Checks that the cluster kept up with the senders.
    pub(super) fn check_rate(&self) -> anyhow::Result<()> {
        let rate = self.acknowledged_spans.get() / self.arguments.seconds;
        let target = u64::from(self.arguments.spans_per_second);
        ensure!(
            rate * 100 >= target * 95,
            "only {rate} of {target} spans a second were acknowledged"
        );
        Ok(())
    }
}

impl fmt::Display for Load<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (spans, retries) = (self.acknowledged_spans.get(), self.retries.get());
        write!(f, "{spans} spans acknowledged, {retries} retries")
    }
}

enum Export {
    Acknowledged,
    Retry(String),
}

struct Sender<'a> {
    http: reqwest::Client,
    is_grpc: bool,
    /// The index of the process that gets its requests unless they fail.
    node: usize,
    tenant: &'a Tenant,
}

impl Sender<'_> {
    /// Sends one request. Fails if an OpenTelemetry exporter would discard any of the spans.
    async fn send(&self, ports: Ports, message: Bytes) -> anyhow::Result<Export> {
        let request = if self.is_grpc {
            let size = u32::try_from(message.len())?.to_be_bytes();
            let url = format!("https://127.0.0.1:{}/{GRPC_EXPORT}", ports.otlp_grpc);
            let request = self.http.post(url).header(CONTENT_TYPE, "application/grpc");
            request.body([&[0][..], &size, &message].concat())
        } else {
            let url = format!("https://127.0.0.1:{}/v1/traces", ports.otlp_http);
            let request = self.http.post(url).body(message);
            request.header(CONTENT_TYPE, "application/x-protobuf")
        };
        let broken = |error: reqwest::Error| Ok(Export::Retry(format!("{error:?}")));
        let response = match request.bearer_auth(&self.tenant.token).send().await {
            Ok(response) => response,
            Err(error) => return broken(error),
        };
        // A gRPC error has no message, so its status is in the headers.
        if let Some(error) = tonic::Status::from_header_map(response.headers()) {
            let is_retryable = matches!(error.code(), Code::Unavailable | Code::ResourceExhausted);
            ensure!(is_retryable, "{error}");
            return Ok(Export::Retry(error.to_string()));
        }
        let body = match (response.status().as_u16(), response.bytes().await) {
            (200, Ok(body)) => body,
            (200, Err(error)) => return broken(error),
            (status @ (429 | 502..=504), body) => {
                return Ok(Export::Retry(format!("status {status}: {body:?}")));
            }
            (status, body) => bail!("status {status}: {body:?}"),
        };
        let message = body.get(if self.is_grpc { GRPC_PREFIX_BYTES } else { 0 }..);
        let message = message.context("the gRPC response has no message")?;
        let partial = ExportTraceServiceResponse::decode(message)?.partial_success;
        let partial = partial.unwrap_or_default();
        ensure!(partial.rejected_spans == 0, "{}", partial.error_message);
        Ok(Export::Acknowledged)
    }
}
