//! Query results, and the headers that carry their metadata between Takt and its clients or other cells.

use takt_trace_view::Omissions;
use takt_wire::tempopb::TraceByIdMetrics;

/// Response header that lists why a result is partial, if the response message has no field for the reasons.
pub const PARTIAL_HEADER: &str = "x-takt-partial";
/// Response header that is set if a result is partial only because it has reached its limit on
/// traces, names or values, or because the request has filtered or pruned a trace. No data is
/// missing from such a result.
pub const LIMIT_ONLY_HEADER: &str = "x-takt-limit-only";
/// Response header that lists warnings about the query.
pub const WARNING_HEADER: &str = "x-takt-warning";
/// Response header with the token of the next page, which the client sends as the `page` parameter.
pub const NEXT_PAGE_HEADER: &str = "x-takt-next-page";
/// Response header of a metrics query. It tells another cell that this server understands `precise=true`.
pub const FINE_BUCKETS_HEADER: &str = "x-takt-fine-buckets";

/// A response message with its metadata.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryResponse<T> {
    pub message: T,
    /// Reasons why data is missing from the result.
    pub partial_reasons: Vec<String>,
    /// Notices that the result has reached its limit on traces, names or values. They also mark the
    /// result as partial, but do not mean that data is missing.
    pub limit_notices: Vec<String>,
    /// Warnings about the query.
    pub warnings: Vec<String>,
    /// The token of the next page, if there is one.
    pub next_page: Option<String>,
}

impl<T> QueryResponse<T> {
    pub fn new(message: T, partial_reasons: Vec<String>) -> Self {
        Self {
            message,
            partial_reasons,
            limit_notices: Vec::new(),
            warnings: Vec::new(),
            next_page: None,
        }
    }

    /// Converts the message, and keeps the metadata.
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> QueryResponse<U> {
        QueryResponse {
            message: convert(self.message),
            partial_reasons: self.partial_reasons,
            limit_notices: self.limit_notices,
            warnings: self.warnings,
            next_page: self.next_page,
        }
    }

    /// Appends `reasons` to `partial_reasons`, skipping duplicates.
    pub fn add_partial_reasons(&mut self, reasons: Vec<String>) {
        extend_unique(&mut self.partial_reasons, reasons);
    }

    /// Appends `warnings` to the response's warnings, skipping duplicates.
    pub fn add_warnings(&mut self, warnings: Vec<String>) {
        extend_unique(&mut self.warnings, warnings);
    }
}

/// A trace encoded as OTLP (`TracesData`), with the cost of the lookup and the reasons why it is partial.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct EncodedTrace {
    pub proto: Vec<u8>,
    pub metrics: TraceByIdMetrics,
    pub partial_reasons: Vec<String>,
    /// The parts that the request's own filter and pruning have left out. They do not count as missing data.
    pub omissions: Omissions,
}

/// Appends `more` to `messages`, skipping duplicates.
pub(crate) fn extend_unique(messages: &mut Vec<String>, more: Vec<String>) {
    for message in more {
        if !messages.contains(&message) {
            messages.push(message);
        }
    }
}
