//! Validates an export request in one pass, finds the trace of each span, and lets the caller reject spans.
//!
//! The distributor needs nothing more: it does not decode spans, and it removes rejected ones by copying byte slices.
//! Accepted spans are stored durably, so the scan guarantees that every span that it finds well-formed can be decoded.
//! Invalid UTF-8 is not an error, because the decoder repairs it.

use std::ops::Range;

use takt_model::{SpanId, TraceId};

use crate::cost::{ATTRIBUTE, DistinctKeys, ENVELOPES, KEY, MemoryEstimate, SPAN as SPAN_COST};
use crate::encode::SpanConversionError;
use crate::validate::{self, SCOPE, SPAN};
use crate::walk::SpanHeader;
use crate::wire::{
    Field, ProtobufError, ProtobufReader, parse_resource_or_scope_header, put_message,
};

/// The result of scanning a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RequestScan {
    /// Number of spans in the request, including rejected ones.
    pub spans: u64,
    pub rejected: u64,
    /// The protobuf number of the first field that OTLP does not define, if any. Unknown fields inside spans, resources
    /// and scopes are not reported.
    pub unknown: Option<u32>,
    /// The byte ranges of rejected spans, with their tags and lengths, in ascending order. Adjacent ranges are merged.
    rejected_ranges: Vec<Range<usize>>,
    overhead: usize,
    attributes: usize,
}

/// One span of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedSpan<'a> {
    /// The trace ID, or `None` if it is all zeros or not 16 bytes long.
    pub trace_id: Option<TraceId>,
    /// The span ID, or `None` if it is all zeros or not 8 bytes long.
    pub span_id: Option<SpanId>,
    /// Length of the trace ID as it was sent, for error messages.
    pub trace_id_bytes: u32,
    pub span_id_bytes: u32,
    /// Encoded size of the span, including its tag and length.
    pub bytes: usize,
    /// The error if the span, its resource or its scope is malformed. The caller must reject such a span, because the
    /// span cannot be decoded. `trace_id` and `span_id` are set only if they were read before the error.
    pub malformed: Option<ProtobufError>,
    /// The encoded span. A caller can parse more fields from it with [`SpanHeader`].
    pub message: &'a [u8],
}

pub(crate) const RESOURCE_SPANS: u32 = 1;
const SCOPE_SPANS: u32 = 2;
const SPANS: u32 = 2;
/// The protobuf number of the field `schema_url`, which is the highest in `ResourceSpans` and `ScopeSpans`.
const SCHEMA_URL: u32 = 3;

/// Returns the bytes that the decoded spans of one request may use, excluding strings. This is 4/3 of
/// `longest_request`, the maximum request length, which is enough for a request of that length with typical spans.
#[must_use]
pub const fn memory_budget(longest_request: usize) -> usize {
    longest_request / 3 * 4
}

/// Scans an encoded `ExportTraceServiceRequest`. Calls `keep` for each span, and rejects the span if `keep` returns
/// false.
///
/// # Errors
/// Fails if the request is so malformed that the boundaries of a span, resource or scope are unknown. An error inside
/// a span, resource or scope is reported in [`ScannedSpan::malformed`] instead.
pub fn scan(
    request: &[u8],
    keep: impl FnMut(&ScannedSpan<'_>) -> bool,
) -> Result<RequestScan, ProtobufError> {
    RequestScanner::new(keep, None).scan_request(request)
}

impl RequestScan {
    /// Returns the estimated bytes that the kept spans need in columns, excluding strings and new attribute keys.
    #[must_use]
    pub fn column_bytes_without_strings(&self) -> usize {
        self.overhead
    }

    /// Returns whether the accepted spans of `request` need at most `budget` bytes once decoded. The estimate includes
    /// a column for each attribute key, but no strings.
    #[must_use]
    pub fn fits_memory_budget(&self, request: &[u8], budget: usize) -> bool {
        let Some(for_keys) = budget.checked_sub(self.overhead) else {
            return false;
        };
        // Count the distinct keys only if the request has enough attributes to exceed the budget.
        if self.attributes <= for_keys / KEY {
            return true;
        }
        let mut pass =
            RequestScanner::new(|_| false, Some(DistinctKeys::with_limit(for_keys / KEY)));
        pass.scan_request(request).is_ok()
            && (pass.cost.keys).is_some_and(|keys| keys.len() <= for_keys / KEY)
    }

    /// Returns a copy of `request` without its rejected spans, and without the resources and scopes that have no spans
    /// left. The other spans are copied unchanged.
    #[must_use]
    pub fn copy_without_rejected(&self, request: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(request.len());
        let path = [RESOURCE_SPANS, SCOPE_SPANS, SPANS];
        let rejected_ranges = &self.rejected_ranges;
        RejectedSpanRemover {
            request,
            rejected_ranges,
        }
        .copy_message(&mut out, 0..request.len(), &path);
        out
    }

    fn reject(&mut self, span: Range<usize>) {
        self.rejected += 1;
        match self.rejected_ranges.last_mut() {
            Some(last) if last.end == span.start => last.end = span.end,
            _ => self.rejected_ranges.push(span),
        }
    }
}

/// The state of one scan over a request.
struct RequestScanner<K> {
    keep: K,
    found: RequestScan,
    cost: MemoryEstimate,
}

impl<K: FnMut(&ScannedSpan<'_>) -> bool> RequestScanner<K> {
    fn new(keep: K, keys: Option<DistinctKeys>) -> Self {
        let cost = MemoryEstimate {
            keys,
            ..MemoryEstimate::default()
        };
        Self {
            keep,
            found: RequestScan::default(),
            cost,
        }
    }

    fn scan_request(&mut self, request: &[u8]) -> Result<RequestScan, ProtobufError> {
        let mut fields = ProtobufReader::new(request);
        while let Some((number, value)) = fields.next()? {
            if number == RESOURCE_SPANS {
                let message = value.bytes(number)?;
                let end = request.len() - fields.remaining();
                self.scan_resource_spans(message, end - message.len())?;
            } else {
                self.found.unknown.get_or_insert(number);
            }
        }
        let mut found = std::mem::take(&mut self.found);
        found.attributes = self.cost.attributes;
        found.overhead = self.cost.bytes + found.attributes * ATTRIBUTE;
        Ok(found)
    }

    fn scan_resource_spans(&mut self, message: &[u8], at: usize) -> Result<(), ProtobufError> {
        let (resource, _) = parse_resource_or_scope_header(message)?;
        let malformed = validate::validate_resource(resource, &mut self.cost).err();
        let mut any = false;
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            if number == SCOPE_SPANS {
                let child = value.bytes(number)?;
                let end = at + message.len() - fields.remaining();
                any |= self.scan_scope_spans(child, end - child.len(), malformed)?;
            } else if number > SCHEMA_URL {
                self.found.unknown.get_or_insert(number);
            }
        }
        // The decoder keeps a copy of each encoded resource and scope, to recognize it later.
        self.cost.bytes += if any { resource.len() } else { 0 };
        Ok(())
    }

    /// Scans a `ScopeSpans`. Returns whether any of its spans is kept.
    fn scan_scope_spans(
        &mut self,
        message: &[u8],
        at: usize,
        malformed: Option<ProtobufError>,
    ) -> Result<bool, ProtobufError> {
        let (scope, _) = parse_resource_or_scope_header(message)?;
        let malformed =
            malformed.or_else(|| validate::validate_message(scope, &SCOPE, &mut self.cost).err());
        let (spans, rejected) = (self.found.spans, self.found.rejected);
        let mut fields = ProtobufReader::new(message);
        let mut before = 0;
        while let Some((number, value)) = fields.next()? {
            let end = message.len() - fields.remaining();
            if number == SPANS {
                let mut span = scan_span(value.bytes(number)?, malformed, &mut self.cost);
                span.bytes = end - before;
                self.found.spans += 1;
                if (self.keep)(&span) {
                    self.cost.bytes += SPAN_COST;
                } else {
                    self.found.reject(at + before..at + end);
                }
            } else if number > SCHEMA_URL {
                self.found.unknown.get_or_insert(number);
            }
            before = end;
        }
        let any = self.found.spans - spans > self.found.rejected - rejected;
        self.cost.bytes += if any { ENVELOPES + scope.len() } else { 0 };
        Ok(any)
    }
}

fn scan_span<'a>(
    message: &'a [u8],
    malformed: Option<ProtobufError>,
    cost: &mut MemoryEstimate,
) -> ScannedSpan<'a> {
    let mut ids = ScannedIds::default();
    let own = match SpanConversionError::from_placeholder(message) {
        Some(reason) => Some(ProtobufError::Unconverted(reason)),
        None => ids.scan_fields(message, cost).err(),
    };
    let ScannedIds { trace, span } = ids;
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    ScannedSpan {
        trace_id: trace
            .try_into()
            .ok()
            .map(TraceId)
            .filter(|id| !id.is_zero()),
        span_id: span.try_into().ok().map(SpanId).filter(|id| !id.is_zero()),
        trace_id_bytes: length(trace),
        span_id_bytes: length(span),
        bytes: message.len(),
        malformed: malformed.or(own),
        message,
    }
}

/// The IDs of a span. An ID is empty if it is missing or follows a parse error.
#[derive(Default)]
struct ScannedIds<'a> {
    trace: &'a [u8],
    span: &'a [u8],
}

impl<'a> ScannedIds<'a> {
    /// Validates the whole span and records its IDs.
    fn scan_fields(
        &mut self,
        message: &'a [u8],
        cost: &mut MemoryEstimate,
    ) -> Result<(), ProtobufError> {
        let mut fields = ProtobufReader::new(message);
        let head = SpanHeader::read_leading_fields(&mut fields);
        (self.trace, self.span) = (head.trace_id, head.span_id);
        validate::validate_next_attributes(&mut fields, 9, &SPAN, cost)?;
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => self.trace = value.bytes(number)?,
                2 => self.span = value.bytes(number)?,
                _ => validate::validate_field(number, value, &SPAN, cost)?,
            }
        }
        Ok(())
    }
}

/// Copies a request without its rejected spans.
struct RejectedSpanRemover<'a> {
    request: &'a [u8],
    /// The rejected byte ranges that the copy has not passed yet.
    rejected_ranges: &'a [Range<usize>],
}

impl RejectedSpanRemover<'_> {
    /// Copies a message without its rejected spans. `path` lists the field numbers that lead from the message down to
    /// its spans. The last number is that of the span field. Returns whether any span was copied.
    fn copy_message(&mut self, out: &mut Vec<u8>, message: Range<usize>, path: &[u32]) -> bool {
        let request = self.request;
        let mut any = false;
        let mut fields = ProtobufReader::new(&request[message.clone()]);
        let mut before = message.start;
        // The scan has validated the framing, so this loop cannot end with an error.
        while let Ok(Some((number, value))) = fields.next() {
            let end = message.end - fields.remaining();
            match (path, value) {
                ([field, below @ ..], Field::Bytes(child)) if *field == number => {
                    any |= if below.is_empty() {
                        self.copy_span(out, before..end)
                    } else {
                        self.copy_nested(out, number, end - child.len()..end, below)
                    };
                }
                _ => out.extend_from_slice(&request[before..end]),
            }
            before = end;
        }
        any
    }

    fn copy_nested(
        &mut self,
        out: &mut Vec<u8>,
        number: u32,
        message: Range<usize>,
        path: &[u32],
    ) -> bool {
        let begin = out.len();
        let mut any = false;
        put_message(out, number, |out| {
            any = self.copy_message(out, message, path)
        });
        if !any {
            out.truncate(begin);
        }
        any
    }

    fn copy_span(&mut self, out: &mut Vec<u8>, span: Range<usize>) -> bool {
        while let [first, rest @ ..] = self.rejected_ranges
            && first.end <= span.start
        {
            self.rejected_ranges = rest;
        }
        let is_rejected = self
            .rejected_ranges
            .first()
            .is_some_and(|cut| cut.start <= span.start);
        if !is_rejected {
            out.extend_from_slice(&self.request[span]);
        }
        !is_rejected
    }
}

#[cfg(test)]
mod tests;
