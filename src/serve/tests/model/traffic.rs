//! Draws traces, and the requests that send and retry their spans.
//!
//! No outcome depends on the exact time of a sampling decision. A span is either sent within five
//! seconds of its trace's first span, or at least 40 seconds later. Some early spans are retried after
//! their trace's late span, which must not give them another weight.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};
use takt_model::UnixNano;
use takt_test_spans::prelude::*;

use super::queries::{DURATION, SERVICE};
use super::{Random, pick};

/// Traces begin during this many seconds.
const SECONDS: u64 = 120;
const TRACES_PER_SECOND: u64 = 3;
/// The time after which all late spans and their retries have been sent.
pub(super) const RETRIES_END: Duration = Duration::from_secs(210);
/// The start of the bucket's outage, which leaves the rules time for their last evaluation.
const OUTAGE: Duration = Duration::from_secs(260);
const TRACES_IN_OUTAGE: u64 = 10;

/// An attribute of each trace's first span, whose value is the trace's index.
pub(super) const TRACE_INDEX: &str = "span.trace_index";

#[derive(Debug)]
pub(super) struct Traffic {
    /// The time of the first request.
    pub(super) origin: UnixNano,
    pub(super) traces: Vec<Trace>,
    /// The requests, in the order in which they are first sent.
    pub(super) requests: Vec<ExportRequest>,
    /// The times at which the recent spans are written to a block.
    pub(super) flushes: Vec<UnixNano>,
    pub(super) outage: UnixNano,
    /// Whether the sampler learns to hold some traces until their root span arrives.
    pub(super) has_held_traces: bool,
}

#[derive(Debug)]
pub(super) struct Trace {
    pub(super) id_kind: IdKind,
    /// The spans that arrive before the sampling decision.
    pub(super) on_time: Vec<TestSpan>,
    pub(super) late: Option<TestSpan>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IdKind {
    Random,
    EndsInTimestamp,
}

#[derive(Debug, Clone)]
pub(super) struct TestSpan {
    pub(super) trace_id: u128,
    /// The root has the ID 1, and its child has the ID 2.
    pub(super) id: u64,
    pub(super) service: &'static str,
    pub(super) name: String,
    pub(super) end: UnixNano,
    pub(super) duration: Duration,
    pub(super) is_error: bool,
    /// A JSON object.
    pub(super) attributes: Value,
    /// The time of the first request with this span.
    pub(super) sent_at: UnixNano,
}

#[derive(Debug)]
pub(super) struct ExportRequest {
    pub(super) sent_at: UnixNano,
    pub(super) spans: Vec<TestSpan>,
    pub(super) first_attempt: Attempt,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Attempt {
    Succeeds,
    /// The client gives up while the journal is written, and retries.
    TimesOut,
    /// The bucket fails, so the client gets status 503 and retries. Takt may store both copies.
    MeetsOutage,
}

impl Traffic {
    pub(super) fn draw(random: &mut Random, origin: UnixNano, has_held_traces: bool) -> Self {
        let mut traces = Vec::new();
        for index in 0..SECONDS * TRACES_PER_SECOND {
            let sent_at = origin.plus(Duration::from_secs(index / TRACES_PER_SECOND));
            let mut trace = Trace::draw(random, index, sent_at);
            trace.draw_second_span(random);
            if has_held_traces && random.random_bool(0.4) {
                trace.let_sampler_wait_for_root();
            }
            traces.push(trace);
        }
        let mut requests = draw_requests(random, &traces);

        let outage = origin.plus(OUTAGE);
        let mut spans = Vec::new();
        for _ in 0..TRACES_IN_OUTAGE {
            let trace = Trace::draw(random, traces.len() as u64, outage);
            spans.extend_from_slice(&trace.on_time);
            traces.push(trace);
        }
        requests.push(ExportRequest {
            sent_at: outage,
            spans,
            first_attempt: Attempt::MeetsOutage,
        });

        let flushes = [20..80, 90..170].map(|range| origin.plus(seconds(random, range)));
        Self {
            origin,
            traces,
            requests,
            flushes: flushes.to_vec(),
            outage,
            has_held_traces,
        }
    }
}

/// Batches the spans by second, and repeats some of them.
fn draw_requests(random: &mut Random, traces: &[Trace]) -> Vec<ExportRequest> {
    let mut batches = BTreeMap::<UnixNano, Vec<TestSpan>>::new();
    for trace in traces {
        for span in trace.on_time.iter().chain(&trace.late) {
            batches.entry(span.sent_at).or_default().push(span.clone());
        }
    }

    let mut requests = retries_after_late_spans(traces);
    while let Some((sent_at, spans)) = batches.pop_first() {
        let retry_at = sent_at.plus(seconds(random, 2..15));
        let mut first_attempt = Attempt::Succeeds;
        match random.random_range(0..10_u32) {
            0 => first_attempt = Attempt::TimesOut,
            // The response is lost, so the client sends the same request again.
            1 => requests.push(ExportRequest {
                sent_at: retry_at.plus(Duration::from_millis(500)),
                spans: spans.clone(),
                first_attempt: Attempt::Succeeds,
            }),
            // A collector sends some of the spans again, in a batch with others.
            2 => {
                let own = spans.iter().filter(|span| span.sent_at == sent_at);
                for span in own.step_by(2) {
                    batches.entry(retry_at).or_default().push(span.clone());
                }
            }
            _ => {}
        }
        requests.push(ExportRequest {
            sent_at,
            spans,
            first_attempt,
        });
    }
    requests.sort_by_key(|request| request.sent_at);
    requests
}

/// Returns requests that repeat the early spans of every second trace with a late span, a moment
/// after that span. A late error has changed the trace's sampling decision by then.
fn retries_after_late_spans(traces: &[Trace]) -> Vec<ExportRequest> {
    let mut batches = BTreeMap::<UnixNano, Vec<TestSpan>>::new();
    for trace in traces.iter().step_by(2) {
        if let Some(late) = &trace.late {
            let retry_at = late.sent_at.plus(Duration::from_millis(3250));
            let batch = batches.entry(retry_at).or_default();
            batch.extend_from_slice(&trace.on_time);
        }
    }

    let to_request = |(sent_at, spans)| ExportRequest {
        sent_at,
        spans,
        first_attempt: Attempt::Succeeds,
    };
    batches.into_iter().map(to_request).collect()
}

impl Trace {
    /// Draws a trace that has only a root span.
    fn draw(random: &mut Random, index: u64, sent_at: UnixNano) -> Self {
        let id_kind = pick(random, &[IdKind::Random, IdKind::EndsInTimestamp]);
        let low_bits: u64 = match id_kind {
            IdKind::Random => random.random(),
            IdKind::EndsInTimestamp => 1_800_000_000_000_000 + index * 333_333,
        };
        let trace_id = (u128::from(random.random::<u64>()) << 64) | u128::from(low_bits);

        let mut root = TestSpan::draw(random, trace_id, sent_at);
        root.attributes["trace_index"] = json!(index);
        root.attributes["http.route"] = match random.random_bool(0.1) {
            true => json!("/healthz"),
            false => json!("/cart"),
        };
        Self {
            id_kind,
            on_time: vec![root],
            late: None,
        }
    }

    /// Adds a span to two thirds of the traces. Half of these spans are late.
    fn draw_second_span(&mut self, random: &mut Random) {
        let is_late = match random.random_range(0..3_u32) {
            0 => return,
            shape => shape == 1,
        };
        let delay = seconds(random, if is_late { 40..60 } else { 0..5 });
        let first = &mut self.on_time[0];
        let mut second = TestSpan::draw(random, first.trace_id, first.sent_at.plus(delay));

        if random.random_bool(0.5) {
            second.id = 2;
        } else {
            // The root comes last. A unique name keeps the sampler from learning to wait for it.
            first.id = 2;
            first.name = format!("step-{:x}", first.trace_id);
        }

        if is_late {
            second.is_error = random.random_bool(0.4);
            self.late = Some(second);
        } else {
            self.on_time.push(second);
        }
    }

    /// Gives a trace with a late root the same first span name as other such traces. The sampler may
    /// or may not have learned that name yet, so the root must not change the decision.
    fn let_sampler_wait_for_root(&mut self) {
        if let Some(root) = self.late.as_mut().filter(|late| late.id == 1) {
            root.is_error = false;
            root.attributes["customer.tier"] = json!("free");
            "batch".clone_into(&mut self.on_time[0].name);
        }
    }
}

impl TestSpan {
    fn draw(random: &mut Random, trace_id: u128, sent_at: UnixNano) -> Self {
        // A few spans are too delayed for the rules' `query_offset`.
        let delay_millis = match random.random_bool(0.05) {
            true => random.random_range(15_000..40_000),
            false => random.random_range(0..8_000),
        };
        let duration = match random.random_range(0..20_u32) {
            0 => Duration::ZERO,
            1 => seconds(random, 60..600),
            2 => seconds(random, 25 * 60..40 * 60),
            3..10 => Duration::from_millis(1100),
            _ => Duration::from_micros(random.random_range(100..3_000_000)),
        };
        Self {
            trace_id,
            id: 1,
            service: pick(random, &["cart", "payment", "search"]),
            name: "request".to_owned(),
            end: sent_at.minus(Duration::from_millis(delay_millis)),
            duration,
            is_error: random.random_bool(0.1),
            attributes: draw_attributes(random),
            sent_at,
        }
    }

    /// Returns the value of a TraceQL field, or null if the span lacks it. Durations are seconds.
    pub(super) fn field(&self, name: &str) -> Value {
        match name {
            SERVICE => json!(self.service),
            DURATION => json!(self.duration.as_secs_f64()),
            _ => self.attributes[name.strip_prefix("span.").unwrap()].clone(),
        }
    }

    pub(super) fn to_otlp(&self) -> Span {
        let otlp = span(self.trace_id, self.id)
            .child_of(self.id - 1)
            .named(self.name.as_str())
            .between(self.end.minus(self.duration).0, self.end.0)
            .with_attributes(json_attributes(self.attributes.clone()));
        match self.is_error {
            true => otlp.failed("declined"),
            false => otlp,
        }
    }
}

fn draw_attributes(random: &mut Random) -> Value {
    let status_code = match random.random_range(0..6_u32) {
        0 => json!(503),
        1 => json!("503"),
        2 => json!(404),
        _ => json!(200),
    };
    let tier = match random.random_bool(0.1) {
        true => "gold",
        false => "free",
    };
    let email = pick(random, &["ada@example.com", "grace.hopper@example.org"]);
    let sql = pick(random, &["SELECT 1", "SELECT name FROM customers"]);
    let body = "x".repeat(pick(random, &[3, 200]));
    let items = pick(random, &[-1_i64, 0, 1, 1, 1]) * random.random_range(1..5000_i64);
    let price = pick(random, &[-40.0_f64, 0.0, 0.001, 0.25, 0.25, 900.0]);
    let price = price * random.random_range(1.0..1.5_f64);
    json!({
        "status_code": status_code,
        "customer.tier": tier,
        "user.email": email,
        "db.query.text": sql,
        "http.request.body": body,
        "items": items,
        "price": price,
    })
}

fn seconds(random: &mut Random, range: Range<u64>) -> Duration {
    Duration::from_secs(random.random_range(range))
}

/// Returns the body of an OTLP request.
pub(super) fn encode_spans(spans: &[TestSpan]) -> Vec<u8> {
    encode(spans.iter().map(|it| service(it.service, [it.to_otlp()])))
}
