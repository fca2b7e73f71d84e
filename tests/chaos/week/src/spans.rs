//! Generates spans whose IDs show the step in which they were written.

use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message as _;
use takt_model::UnixNano;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};

/// Number of spans in each block.
pub(crate) const SPANS: u64 = 20;
/// Number of traces in each block. Each trace extends over two consecutive blocks.
const TRACES: u64 = 4;

/// Returns the spans of one step. Their IDs count up from `step` times [`SPANS`], plus one.
pub(crate) fn spans_for_step(step: u64, end: UnixNano) -> anyhow::Result<SpanColumns> {
    let span = |n: u64| {
        let trace = (step / 2) * TRACES + n % TRACES + 1;
        let start = end.minus(Duration::from_millis(n + 1));
        Span {
            trace_id: u128::from(trace).to_be_bytes().to_vec(),
            span_id: (step * SPANS + n + 1).to_be_bytes().to_vec(),
            name: format!("operation {n}"),
            start_time_unix_nano: start.0,
            end_time_unix_nano: end.0,
            ..Span::default()
        }
    };
    let scope_spans = vec![ScopeSpans {
        spans: (0..SPANS).map(span).collect(),
        ..ScopeSpans::default()
    }];
    let request = ExportTraceServiceRequest {
        resource_spans: vec![ResourceSpans {
            scope_spans,
            ..ResourceSpans::default()
        }],
    };
    let mut columns = SpanColumns::default();
    let limits = DecodeLimits::UNLIMITED;
    Decoder::default().append(&mut columns, &request.encode_to_vec(), &limits)?;
    Ok(columns)
}
