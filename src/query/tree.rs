//! A trace as a tree: indented by parent, with a bar that shows when each span ran.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use takt_model::format_count;
use takt_wire::tempopb::TraceByIdResponse;

use super::json::format_attributes;
use crate::terminal::units::format_duration;

const BAR: usize = 40;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TreeSpan {
    id: Vec<u8>,
    parent: Vec<u8>,
    service: String,
    name: String,
    start: u64,
    end: u64,
    /// The status message of a span that failed.
    error: Option<String>,
}

/// Returns the spans of a trace, sorted by start time.
pub(super) fn sorted_spans(response: &TraceByIdResponse) -> Vec<TreeSpan> {
    let mut spans = Vec::new();
    for group in response.trace.iter().flat_map(|it| &it.resource_spans) {
        let service = (group.resource.iter())
            .flat_map(|resource| format_attributes(&resource.attributes))
            .find(|(key, _)| *key == "service.name")
            .map_or_else(|| "?".to_owned(), |(_, name)| name);
        for span in group.scope_spans.iter().flat_map(|scope| &scope.spans) {
            let failure = span
                .status
                .as_ref()
                .filter(|it| it.code() == StatusCode::Error);
            spans.push(TreeSpan {
                id: span.span_id.clone(),
                parent: span.parent_span_id.clone(),
                service: service.clone(),
                name: span.name.clone(),
                start: span.start_time_unix_nano,
                end: span.end_time_unix_nano,
                error: failure.map(|status| status.message.clone()),
            });
        }
    }
    spans.sort_by_key(|span| span.start);
    spans
}

/// Draws a summary of the trace, followed by one line per span.
pub(super) fn draw(spans: &[TreeSpan]) -> String {
    let order = depth_first_order(spans);
    let start = spans.iter().map(|span| span.start).min().unwrap_or(0);
    let end = spans
        .iter()
        .map(|span| span.end)
        .max()
        .unwrap_or(0)
        .max(start + 1);
    let labels: Vec<String> = order
        .iter()
        .map(|(at, depth)| {
            format!(
                "{}{}: {}",
                "  ".repeat(*depth),
                spans[*at].service,
                spans[*at].name
            )
        })
        .collect();
    let width = labels
        .iter()
        .map(|label| label.chars().count())
        .max()
        .unwrap_or(0);
    let services: BTreeSet<&str> = spans.iter().map(|span| span.service.as_str()).collect();
    let errors = spans.iter().filter(|span| span.error.is_some()).count();
    let count = |number: usize, noun: &str| format_count(number as u64, noun);
    let mut out = format!(
        "{}, {}, {}, {}\n\n",
        count(spans.len(), "span"),
        count(services.len(), "service"),
        count(errors, "error"),
        format_duration(end - start)
    );
    for ((at, _), label) in order.iter().zip(&labels) {
        let span = &spans[*at];
        let took = format_duration(span.end.saturating_sub(span.start));
        let padding = " ".repeat(width - label.chars().count());
        let _ = write!(
            out,
            "{label}{padding}  {took:>7}  |{}|",
            draw_timeline_bar(span, start, end)
        );
        if let Some(message) = &span.error {
            let _ = write!(
                out,
                "  error: {}",
                if message.is_empty() {
                    "(no message)"
                } else {
                    message
                }
            );
        }
        out.push('\n');
    }
    out
}

/// Returns the index and depth of every span, parents before children. A span whose parent is missing becomes a root,
/// and so does a span in a cycle.
fn depth_first_order(spans: &[TreeSpan]) -> Vec<(usize, usize)> {
    let known: BTreeSet<&[u8]> = spans.iter().map(|span| span.id.as_slice()).collect();
    let mut children = BTreeMap::<&[u8], Vec<usize>>::new();
    let mut tops = Vec::new();
    for (at, span) in spans.iter().enumerate() {
        if span.parent != span.id && known.contains(span.parent.as_slice()) {
            children.entry(&span.parent).or_default().push(at);
        } else {
            tops.push(at);
        }
    }
    let mut out = Vec::with_capacity(spans.len());
    let mut seen = vec![false; spans.len()];
    // After the roots, visit the spans in cycles, which no root reaches.
    for top in tops.into_iter().chain(0..spans.len()) {
        let mut stack = vec![(top, 0)];
        while let Some((at, depth)) = stack.pop() {
            if !std::mem::replace(&mut seen[at], true) {
                out.push((at, depth));
                let below = children
                    .get(spans[at].id.as_slice())
                    .map_or(&[][..], Vec::as_slice);
                stack.extend(below.iter().rev().map(|child| (*child, depth + 1)));
            }
        }
    }
    out
}

/// Draws a bar that shows when a span ran within the trace.
fn draw_timeline_bar(span: &TreeSpan, start: u64, end: u64) -> String {
    let cell = |moment: u64| {
        let part =
            u128::from(moment.clamp(start, end) - start) * BAR as u128 / u128::from(end - start);
        usize::try_from(part).unwrap_or(BAR)
    };
    let first = cell(span.start).min(BAR - 1);
    let last = cell(span.end).clamp(first + 1, BAR);
    let mark = if span.error.is_some() { "x" } else { "=" };
    format!(
        "{}{}{}",
        " ".repeat(first),
        mark.repeat(last - first),
        " ".repeat(BAR - last)
    )
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode_tempo;

    fn span_json(id: u8, parent: u8, start: u64, end: u64, status: &Value) -> Value {
        let code = |id: u8| BASE64_STANDARD.encode(if id == 0 { vec![] } else { vec![id; 8] });
        json!({"spanId": code(id), "parentSpanId": code(parent), "name": format!("s{id}"), "startTimeUnixNano": start.to_string(), "endTimeUnixNano": end.to_string(), "status": status})
    }

    #[test]
    fn a_trace_is_drawn_as_a_tree_with_bars() {
        let failed = json!({"code": "STATUS_CODE_ERROR", "message": "declined"});
        let body = json!({"trace": {"resourceSpans": [{
            "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]},
            "scopeSpans": [{"spans": [
                span_json(3, 2, 2_000_000, 3_000_000, &failed),
                span_json(1, 0, 0, 4_000_000, &json!({})),
                span_json(2, 1, 1_000_000, 4_000_000, &json!({})),
                span_json(4, 9, 3_000_000, 4_000_000, &json!({})),
            ]}],
        }]}});
        expect_test::expect![[r#"
            4 spans, 1 service, 1 error, 4.00ms

            shop: s1       4.00ms  |========================================|
              shop: s2     3.00ms  |          ==============================|
                shop: s3   1.00ms  |                    xxxxxxxxxx          |  error: declined
            shop: s4       1.00ms  |                              ==========|
        "#]]
        .assert_eq(&draw(&sorted_spans(&decode_tempo(&body).unwrap())));
    }

    #[test]
    fn spans_in_a_circle_are_shown_once_each() {
        let body = json!({"trace": {"resourceSpans": [{"scopeSpans": [{"spans": [
            span_json(1, 2, 0, 1, &json!({})), span_json(2, 1, 0, 1, &json!({})), span_json(3, 3, 0, 1, &json!({})),
        ]}]}]}});
        let spans = sorted_spans(&decode_tempo(&body).unwrap());
        let mut shown: Vec<usize> = depth_first_order(&spans)
            .into_iter()
            .map(|(at, _)| at)
            .collect();
        shown.sort_unstable();
        assert_eq!(shown, [0, 1, 2]);
    }
}
