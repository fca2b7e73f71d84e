//! Reads the error that a failed span reports, from its exception event or else from the span.

use super::attributes::{Attribute, EXCEPTION_KEYS, SpanAttributes};
use super::error_description::ErrorDescription;
use super::messages::message_pattern;
use super::stack_trace::find_root_cause;
use crate::SpanColumns;

const MAX_TYPE_BYTES: usize = 128;
/// Parts of the types and messages with which libraries report a cancellation, in lower case.
const CANCELLATIONS: [&str; 8] = [
    "canceled",
    "cancelled",
    "cancellation",
    "aborterror",
    "operation was aborted",
    "aborted a request",
    "signal is aborted",
    "fetch is aborted",
];
/// The event with which browsers report that a page has aborted an `XMLHttpRequest`.
const ABORT_EVENT: &str = "abort";
/// Some libraries implement a timeout by cancelling, and mention both.
const TIMEOUTS: [&str; 3] = ["timeout", "timed out", "deadline"];

/// The columns of the exception events.
pub(super) struct Exceptions<'a> {
    spans: &'a SpanColumns,
    types: Attribute<'a>,
    messages: Attribute<'a>,
    stack_traces: Attribute<'a>,
}

/// An error as its span reports it. Unknown fields are empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ReportedError<'a> {
    kind: &'a str,
    message: &'a str,
    stack_trace: &'a str,
}

impl<'a> Exceptions<'a> {
    pub(super) fn new(spans: &'a SpanColumns) -> Self {
        let [types, messages, stack_traces] =
            EXCEPTION_KEYS.map(|key| Attribute::new(&spans.events.attrs, &[key]));
        Self {
            spans,
            types,
            messages,
            stack_traces,
        }
    }

    /// Returns the error of the span at `row`. Of several exceptions, the last one counts.
    pub(super) fn error(&self, row: u32, attributes: &SpanAttributes<'a>) -> ReportedError<'a> {
        let spans = self.spans;
        let event = spans
            .event_rows(row)
            .rev()
            .find(|it| self.types.text(*it).is_some() || self.messages.text(*it).is_some());
        let from_event = |attribute: &Attribute<'a>| event.and_then(|it| attribute.text(it));
        let status_message = || Some(spans.messages.text(spans.status_message.get(row)?));

        let kind = from_event(&self.types).or_else(|| attributes.error_type.text(row));
        let message = from_event(&self.messages).or_else(status_message);
        ReportedError {
            kind: kind.map_or("", first_line),
            message: message.unwrap_or_default(),
            stack_trace: from_event(&self.stack_traces).unwrap_or_default(),
        }
    }

    /// Whether the span at `row` says that its work was cancelled, and not because of a timeout.
    pub(super) fn is_cancellation(&self, row: u32, attributes: &SpanAttributes<'a>) -> bool {
        let error = self.error(row, attributes);
        let status_text = attributes.http_status_text.text(row).unwrap_or_default();
        let text = format!("{} {} {status_text}", error.kind, first_line(error.message));
        let text = text.to_ascii_lowercase();
        let mentions = |words: &[&str]| words.iter().any(|it| text.contains(it));

        let events = &self.spans.events;
        let is_abort = |event: u32| events.names.text(events.name[event as usize]) == ABORT_EVENT;
        (mentions(&CANCELLATIONS) || self.spans.event_rows(row).any(is_abort))
            && !mentions(&TIMEOUTS)
    }
}

impl ReportedError<'_> {
    /// Returns the text of the error's [`ErrorDescription`].
    pub(super) fn describe(self) -> String {
        let cause = find_root_cause(self.stack_trace);
        let (kind, message, wrapper) = match cause.heading {
            Some(heading) => (heading.kind, heading.message, self.kind),
            None => (self.kind, self.message, ""),
        };
        let description = ErrorDescription {
            kind: &kind[..kind.floor_char_boundary(MAX_TYPE_BYTES)],
            message: &message_pattern(message),
            frames: &ErrorDescription::join_frames(&cause.frames),
            wrapper: &wrapper[..wrapper.floor_char_boundary(MAX_TYPE_BYTES)],
        };
        description.to_string()
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}
