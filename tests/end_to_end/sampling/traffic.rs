//! Small traces whose sampling decisions are known in advance.

use std::ops::Range;
use std::sync::LazyLock;
use std::time::Duration;

use takt_kit::{Clock as _, SystemClock};
use takt_model::TraceId;
use takt_sampling::trace_randomness;
use takt_testkit::Server;
use takt_testkit::spans::prelude::*;
use takt_trace::span_groups::mix_bits;

pub(crate) const SPANS_PER_TRACE: u64 = 3;

/// Start time of all spans. It is recent, so that the default time range of a query includes it.
static START: LazyLock<u64> = LazyLock::new(|| SystemClock.now().minus(Duration::from_mins(1)).0);

/// A trace that is identified by a number. Every fifth trace has an error, and a sample rate of
/// 50 % keeps the traces with even numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TestTrace(pub(crate) u64);

impl TestTrace {
    pub(crate) const DROPPED: Self = Self(1);
    pub(crate) const KEPT_BY_HALF: Self = Self(2);
    pub(crate) const KEPT_BY_ERRORS: Self = Self(5);

    pub(crate) fn has_error(self) -> bool {
        self.0.is_multiple_of(5)
    }

    fn is_in_half(self) -> bool {
        self.0.is_multiple_of(2)
    }

    /// Whether the policies of `keep_errors_and_half` keep the trace.
    pub(crate) fn is_kept(self) -> bool {
        self.has_error() || self.is_in_half()
    }

    /// Returns the decision as the sampling API names it.
    pub(crate) fn outcome(self) -> &'static str {
        if self.is_kept() { "kept" } else { "dropped" }
    }

    /// Returns the trace ID in hexadecimal.
    pub(crate) fn id(self) -> String {
        format!("{:032x}", self.numeric_id())
    }

    fn numeric_id(self) -> u128 {
        let high = u128::from(mix_bits(self.0 + 1));
        let wanted = if self.is_in_half() { 0xf } else { 0x1 };

        // Search for an ID whose randomness begins with the wanted digit.
        let mut ids = (0..1000_u64)
            .map(|attempt| high << 64 | u128::from(mix_bits(!self.0 ^ (attempt << 32))));
        ids.find(|id| trace_randomness(TraceId(id.to_be_bytes()), [""]) >> 52 == wanted)
            .unwrap()
    }

    /// Returns the root span, whose ID is 1.
    pub(crate) fn root(self) -> Span {
        span(self.numeric_id(), 1)
            .named("checkout")
            .starting_at(*START)
            .lasting(Duration::from_millis(1))
    }

    /// Returns a child of the root span, without an error.
    pub(crate) fn child(self, id: u64) -> Span {
        Span {
            span_id: span_id(id),
            ..self.root().child_of(1)
        }
    }

    /// Returns the whole trace. If the trace has an error, it is in the last span.
    pub(crate) fn spans(self) -> [Span; 3] {
        let mut last = self.child(3);
        if self.has_error() {
            last = last.failed("declined");
        }
        [self.root(), self.child(2), last]
    }
}

/// Whether a sample rate of 50 % keeps the trace with this hexadecimal ID, if it has no trace state.
pub(crate) fn is_in_sampled_half(id: &str) -> bool {
    trace_randomness(TraceId::parse(id).unwrap(), [""]) >= 1 << 55
}

pub(crate) fn test_traces(numbers: Range<u64>) -> Vec<TestTrace> {
    numbers.map(TestTrace).collect()
}

/// Returns the number of spans that the policies of `keep_errors_and_half` keep.
pub(crate) fn kept_spans(traces: &[TestTrace]) -> u64 {
    let kept = traces.iter().filter(|trace| trace.is_kept());
    kept.count() as u64 * SPANS_PER_TRACE
}

/// Encodes the traces as one request, so that none of their spans can arrive late.
pub(crate) fn encode_traces(traces: &[TestTrace]) -> Vec<u8> {
    let spans = traces.iter().flat_map(|trace| trace.spans());
    encode([service("shop", spans)])
}

pub(crate) async fn send_traces(server: &Server, traces: &[TestTrace]) {
    server.send(encode_traces(traces)).await.unwrap();
}

pub(crate) async fn send_spans(server: &Server, spans: impl IntoIterator<Item = Span>) {
    server.send(encode([service("shop", spans)])).await.unwrap();
}

pub(crate) async fn send_to_tenant(server: &Server, tenant: &str, request: Vec<u8>) {
    let mut sender = server.sender().await.unwrap().with_tenant(tenant);
    let response = sender.send(request.into()).await.unwrap();
    assert_eq!(response.rejected_spans, 0, "{}", response.reason);
}
