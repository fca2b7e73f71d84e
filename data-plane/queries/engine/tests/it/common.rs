//! Shared test helpers.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};

/// Decodes OTLP requests into columns in arrival order, as the live store does.
pub(crate) fn columns(requests: &[Vec<u8>]) -> SpanColumns {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::default();
    let limits = DecodeLimits::UNLIMITED;
    for request in requests {
        decoder.append(&mut columns, request, &limits).unwrap();
    }
    columns
}
