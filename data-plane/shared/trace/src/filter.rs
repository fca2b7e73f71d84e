//! Copies an export request with only the spans that a sampler keeps. A copied span is unchanged, except
//! that it may get another trace state.

use takt_model::TraceId;

use crate::scan::RESOURCE_SPANS;
use crate::wire::{Field, ProtobufError, ProtobufReader, put_bytes, put_message};

/// The protobuf field numbers of `resource_spans`, `scope_spans` and `spans`, which lead from a request to its spans.
const PATH: [u32; 3] = [RESOURCE_SPANS, 2, 2];
const TRACE_ID: u32 = 1;
const TRACE_STATE: u32 = 3;

/// The span attribute with which releases up to 0.3.0 marked a trace whose later spans they dropped because of its size.
/// Their blocks still contain it.
pub const TRACE_TOO_LARGE: &str = "takt.trace_too_large";

/// The action to take for one span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SpanAction {
    Drop,
    Keep,
    /// Copy the span and replace its trace state with this one.
    KeepWithTraceState(String),
}

/// The result of [`filter_spans`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FilteredRequest {
    /// An encoded `ExportTraceServiceRequest`; empty if nothing was kept.
    pub request: Vec<u8>,
    pub kept: u64,
    /// Encoded size of the omitted spans, excluding their resources and scopes.
    dropped_bytes: usize,
    /// Encoded size of the kept spans, before their trace state was changed.
    kept_bytes: usize,
}

impl FilteredRequest {
    /// Returns `bytes` multiplied by the kept fraction: the size of the kept spans divided by the size of all spans.
    #[must_use]
    pub fn scale_by_kept_fraction(&self, bytes: u64) -> u64 {
        let (kept, left_out) = (self.kept_bytes as u64, self.dropped_bytes as u64);
        bytes.saturating_mul(kept) / (kept + left_out).max(1)
    }
}

/// Copies selected spans of an encoded `ExportTraceServiceRequest`. Calls `choose` with the trace ID and trace state of
/// each span.
///
/// # Errors
/// Fails if the request is malformed.
pub fn filter_spans(
    request: &[u8],
    choose: impl FnMut(TraceId, &str) -> SpanAction,
) -> Result<FilteredRequest, ProtobufError> {
    let mut picked = FilteredRequest::default();
    let mut out = Vec::with_capacity(request.len());
    let mut picker = RequestFilter {
        choose,
        picked: &mut picked,
    };
    if picker.copy_message(&mut out, request, &PATH)? {
        picked.request = out;
    }
    Ok(picked)
}

/// The protobuf field number under which Takt stores the size that a request had when it was received. OTLP does not
/// define this field, so decoders skip it.
const ORIGINAL_SIZE_FIELD: u32 = 15_000;

/// Appends a protobuf field with the value `bytes` to `request`. `bytes` is the size that the request had before Takt
/// changed its spans, and [`original_size`] reads it back.
pub fn record_original_size(request: &mut Vec<u8>, bytes: u64) {
    put_bytes(request, ORIGINAL_SIZE_FIELD, &bytes.to_le_bytes());
}

/// Returns the original size that [`record_original_size`] recorded, or the request's length if there is none.
#[must_use]
pub fn original_size(request: &[u8]) -> u64 {
    let mut field = Vec::new();
    record_original_size(&mut field, 0);
    let begin = field.len() - size_of::<u64>();
    let Some((_, last)) = request.split_at_checked(request.len().wrapping_sub(field.len())) else {
        return request.len() as u64;
    };
    match (last.starts_with(&field[..begin]), last[begin..].try_into()) {
        (true, Ok(bytes)) => u64::from_le_bytes(bytes),
        _ => request.len() as u64,
    }
}

struct RequestFilter<'a, C> {
    choose: C,
    picked: &'a mut FilteredRequest,
}

impl<C: FnMut(TraceId, &str) -> SpanAction> RequestFilter<'_, C> {
    /// Copies a message with only the chosen spans. `path` lists the field numbers that lead to the spans. Returns
    /// whether any span was copied.
    fn copy_message(
        &mut self,
        out: &mut Vec<u8>,
        message: &[u8],
        path: &[u32],
    ) -> Result<bool, ProtobufError> {
        let mut any = false;
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value, whole)) = fields.next_with_encoding()? {
            match (path, value) {
                ([field], Field::Bytes(span)) if *field == number => {
                    any |= self.copy_span(out, span, whole)?
                }
                ([field, below @ ..], Field::Bytes(child)) if *field == number => {
                    let begin = out.len();
                    // Omit a resource or scope that has no spans left.
                    match put_message(out, number, |out| self.copy_message(out, child, below))? {
                        true => any = true,
                        false => out.truncate(begin),
                    }
                }
                _ => out.extend_from_slice(whole),
            }
        }
        Ok(any)
    }

    fn copy_span(
        &mut self,
        out: &mut Vec<u8>,
        span: &[u8],
        whole: &[u8],
    ) -> Result<bool, ProtobufError> {
        let (mut trace, mut state): (&[u8], &[u8]) = (&[], &[]);
        let mut fields = ProtobufReader::new(span);
        while let Some((number, value)) = fields.next()? {
            match number {
                TRACE_ID => trace = value.bytes(number)?,
                TRACE_STATE => state = value.bytes(number)?,
                _ => {}
            }
        }
        let trace = trace.try_into().map(TraceId).unwrap_or_default();
        let choice = (self.choose)(trace, &String::from_utf8_lossy(state));
        match &choice {
            SpanAction::Drop => {}
            SpanAction::Keep => out.extend_from_slice(whole),
            SpanAction::KeepWithTraceState(state) => put_message(out, PATH[2], |out| {
                let mut fields = ProtobufReader::new(span);
                while let Some((number, _, whole)) = fields.next_with_encoding()? {
                    if number != TRACE_STATE {
                        out.extend_from_slice(whole);
                    }
                }
                put_bytes(out, TRACE_STATE, state.as_bytes());
                Ok::<(), ProtobufError>(())
            })?,
        }
        let is_kept = choice != SpanAction::Drop;
        self.picked.kept += u64::from(is_kept);
        self.picked.dropped_bytes += if is_kept { 0 } else { whole.len() };
        self.picked.kept_bytes += if is_kept { whole.len() } else { 0 };
        Ok(is_kept)
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;
    use crate::arbitrary;

    proptest! {
        /// The filtered request equals the original without the dropped spans, except for the replaced trace states.
        #[test]
        fn a_picked_request_has_the_spans_that_were_chosen(request in arbitrary::request(), modulus in 1_u8..5) {
            let choose = |trace: TraceId, state: &str| match trace.0[15] % modulus {
                0 => SpanAction::Drop,
                1 => SpanAction::Keep,
                _ => SpanAction::KeepWithTraceState(format!("{state}x")),
            };
            let picked = filter_spans(&request.encode_to_vec(), choose).unwrap();
            let others = filter_spans(&request.encode_to_vec(), |trace, _| if trace.0[15] % modulus == 0 { SpanAction::Keep } else { SpanAction::Drop }).unwrap();
            prop_assert!(spans(&request) == 0 || (999..=1000).contains(&(picked.scale_by_kept_fraction(1000) + others.scale_by_kept_fraction(1000))));
            let mut expected = request;
            for resource in &mut expected.resource_spans {
                for scope in &mut resource.scope_spans {
                    scope.spans.retain_mut(|span| {
                        let trace = TraceId(span.trace_id.clone().try_into().unwrap_or_default());
                        match choose(trace, &span.trace_state) {
                            SpanAction::Drop => return false,
                            SpanAction::Keep => {}
                            SpanAction::KeepWithTraceState(state) => span.trace_state = state,
                        }
                        true
                    });
                }
                resource.scope_spans.retain(|scope| !scope.spans.is_empty());
            }
            expected.resource_spans.retain(|resource| !resource.scope_spans.is_empty());
            prop_assert_eq!(picked.kept, spans(&expected));
            let read = ExportTraceServiceRequest::decode(&picked.request[..]).unwrap();
            prop_assert_eq!(read, expected);
        }
    }

    fn spans(request: &ExportTraceServiceRequest) -> u64 {
        let scopes = request
            .resource_spans
            .iter()
            .flat_map(|resource| &resource.scope_spans);
        scopes.map(|scope| scope.spans.len() as u64).sum()
    }
}
