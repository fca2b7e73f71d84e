//! Normalizes responses for comparison. It removes differences in order and encoding: IDs in hex or Base64, leading
//! zeros, numbers as strings, enums by name or number, and omitted defaults.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::{Value, json};
use takt_model::{KINDS, STATUSES};
use takt_wire::tempopb::{
    QueryRangeResponse, SearchTagValuesV2Response, SearchTagsV2Response, SpanSet,
    TraceByIdResponse, TraceSearchMetadata,
};

/// The normalized fields of each item in a response. An item is a trace, a span, a series, or a tag name or value.
pub(super) type NormalizedItems = BTreeMap<String, NormalizedFields>;
pub(super) type NormalizedFields = BTreeMap<String, NormalizedValue>;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum NormalizedValue {
    Exact(String),
    /// A metric value. It is compared with a tolerance, because the order of summation changes the last digits.
    Sample(f64),
}

const NANOS: u64 = 1_000_000_000;

/// Normalizes the search results of both servers, keyed by trace ID. Omits traces that extend beyond the time range,
/// because the part of such a trace that a server finds depends on that server's block boundaries.
pub(super) fn normalize_searches(
    responses: [&[TraceSearchMetadata]; 2],
    start: u64,
    end: u64,
) -> [NormalizedItems; 2] {
    let id = |trace: &TraceSearchMetadata| format!("{:0>32}", trace.trace_id.to_lowercase());
    let reaches_out = |trace: &&TraceSearchMetadata| {
        let first = trace.start_time_unix_nano;
        let last = first.saturating_add((u64::from(trace.duration_ms) + 1) * 1_000_000);
        first / NANOS < start || last / NANOS >= end
    };
    let all = responses.iter().flat_map(|traces| traces.iter());
    let outside: BTreeSet<String> = all.filter(reaches_out).map(id).collect();
    responses.map(|traces| {
        let each = traces
            .iter()
            .map(|trace| (id(trace), trace_summary_fields(trace)));
        each.filter(|(id, _)| !outside.contains(id)).collect()
    })
}

pub(super) fn start_seconds(trace: &TraceSearchMetadata) -> u64 {
    trace.start_time_unix_nano / NANOS
}

fn trace_summary_fields(trace: &TraceSearchMetadata) -> NormalizedFields {
    let matches = match trace.span_sets.as_slice() {
        [] => format_spanset(&trace.span_set.clone().unwrap_or_default()),
        sets => join_sorted(sets.iter().map(format_spanset)),
    };
    to_text_fields([
        ("root service", trace.root_service_name.clone()),
        ("root span", trace.root_trace_name.clone()),
        ("start", trace.start_time_unix_nano.to_string()),
        ("milliseconds", trace.duration_ms.to_string()),
        ("matching spans", matches),
    ])
}

fn format_spanset(set: &SpanSet) -> String {
    // If more spans match than are returned, each server may pick different ones, so ignore them.
    let is_complete = set.spans.len() >= set.matched as usize;
    let spans = set.spans.iter().filter(|_| is_complete);
    let spans = spans.map(|it| format!("{:0>16}{}", it.span_id, format_attributes(&it.attributes)));
    let attributes = format_attributes(&set.attributes);
    format!("{}{attributes} {}", set.matched, join_sorted(spans))
}

/// Returns the series of a response by their labels. Samples that are 0 or NaN count as absent.
pub(super) fn normalize_series(response: &QueryRangeResponse) -> NormalizedItems {
    let all = response.series.iter().map(|series| {
        let samples = series.samples.iter();
        let samples = samples.map(|it| (it.timestamp_ms / 1000, it.value));
        let samples = samples.filter(|(_, value)| *value != 0.0 && !value.is_nan());
        let samples =
            samples.map(|(at, value)| (format!("at {at}"), NormalizedValue::Sample(value)));
        (
            format!("{{{}}}", join_attributes(&series.labels)),
            samples.collect::<NormalizedFields>(),
        )
    });
    all.filter(|(_, samples)| !samples.is_empty()).collect()
}

/// Converts each tag name in a response to a TraceQL condition, such as `span."a" != nil`. Omits intrinsics such as
/// `duration`, because a server lists those whatever spans it has.
pub(super) fn normalize_tag_names(response: &SearchTagsV2Response) -> NormalizedItems {
    let scopes = response.scopes.iter().filter(|it| it.name != "intrinsic");
    let conditions = scopes.flat_map(|scope| {
        let tags = scope.tags.iter();
        tags.map(move |tag| format!("{}.{} != nil", scope.name, json!(tag)))
    });
    conditions.map(|it| (it, NormalizedFields::new())).collect()
}

/// Returns each value of `tag` as a TraceQL condition that finds spans with it.
pub(super) fn normalize_tag_values(
    tag: &str,
    response: &SearchTagValuesV2Response,
) -> NormalizedItems {
    let values = response.tag_values.iter();
    let conditions = values.map(|it| match it.r#type.as_str() {
        "string" => format!("{tag} = {}", json!(it.value)),
        _ => format!("{tag} = {}", it.value),
    });
    conditions.map(|it| (it, NormalizedFields::new())).collect()
}

/// Gives the spans of a trace their OTLP name, `resourceSpans`, if the server used Tempo's older name.
pub(super) fn rename_batches(body: &mut Value) {
    if let Some(Value::Object(trace)) = body.get_mut("trace")
        && let Some(batches) = trace.remove("batches")
    {
        trace.insert("resourceSpans".to_owned(), batches);
    }
}

/// Normalizes the spans of a trace. Each span's key has the trace ID, span ID and span kind. The kind is needed because
/// in Zipkin a client span and a server span can share an ID.
pub(super) fn normalize_spans(trace: &str, response: &TraceByIdResponse) -> NormalizedItems {
    let mut all = NormalizedItems::new();
    for group in response.trace.iter().flat_map(|it| &it.resource_spans) {
        let resource = group.resource.clone().unwrap_or_default();
        for scoped in &group.scope_spans {
            let scope = scoped.scope.clone().unwrap_or_default();
            for span in &scoped.spans {
                let (id, kind) = (format_id(&span.span_id), format_enum(span.kind, &KINDS));
                let fields = span_fields(span, &scope, &resource.attributes);
                all.insert(format!("{trace}/{id} ({kind})"), fields);
            }
        }
    }
    all
}

fn span_fields(
    span: &Span,
    scope: &InstrumentationScope,
    resource: &[KeyValue],
) -> NormalizedFields {
    let events = span.events.iter().map(|event| {
        let attributes = format_attributes(&event.attributes);
        format!("{} {}{attributes}", event.time_unix_nano, event.name)
    });
    let links = span.links.iter().map(|link| {
        let (trace, span) = (format_id(&link.trace_id), format_id(&link.span_id));
        format!("{trace}/{span}{}", format_attributes(&link.attributes))
    });
    let status = span.status.clone().unwrap_or_default();
    let mut fields = to_text_fields([
        ("name", span.name.clone()),
        ("parent", format_id(&span.parent_span_id)),
        ("start", span.start_time_unix_nano.to_string()),
        ("end", span.end_time_unix_nano.to_string()),
        ("status", format_enum(status.code, &STATUSES)),
        ("status message", status.message),
        ("trace state", span.trace_state.clone()),
        ("library", format!("{} {}", scope.name, scope.version)),
        ("events", join_sorted(events)),
        ("links", join_sorted(links)),
    ]);

    for (prefix, attributes) in [("span", span.attributes.as_slice()), ("resource", resource)] {
        let each = attribute_pairs(attributes);
        fields.extend(
            each.map(|(key, value)| (format!("{prefix}.{key}"), NormalizedValue::Exact(value))),
        );
    }
    fields
}

fn to_text_fields<const N: usize>(fields: [(&str, String); N]) -> NormalizedFields {
    let each = fields.into_iter();
    each.map(|(name, it)| (name.to_owned(), NormalizedValue::Exact(it)))
        .collect()
}

fn join_sorted(texts: impl Iterator<Item = String>) -> String {
    let mut texts: Vec<String> = texts.collect();
    texts.sort();
    texts.join(", ")
}

/// Formats sorted attributes in brackets. Returns an empty string if there are none.
fn format_attributes(attributes: &[KeyValue]) -> String {
    match attributes {
        [] => String::new(),
        _ => format!(" [{}]", join_attributes(attributes)),
    }
}

fn join_attributes(attributes: &[KeyValue]) -> String {
    join_sorted(attribute_pairs(attributes).map(|(key, value)| format!("{key}={value}")))
}

fn attribute_pairs(attributes: &[KeyValue]) -> impl Iterator<Item = (&str, String)> {
    let each = attributes.iter();
    each.map(|it| (it.key.as_str(), format_typed_value(it.value.as_ref())))
}

/// Formats an attribute value so that its type is visible: `"1"`, `1` and `1.0` all differ.
fn format_typed_value(value: Option<&AnyValue>) -> String {
    use any_value::Value as Any;

    match value.and_then(|it| it.value.as_ref()) {
        None | Some(Any::StringValueStrindex(_)) => "nil".to_owned(),
        Some(Any::StringValue(text)) => json!(text).to_string(),
        Some(Any::BoolValue(flag)) => flag.to_string(),
        Some(Any::IntValue(number)) => number.to_string(),
        Some(Any::DoubleValue(number)) => format!("{number:?}"),
        Some(Any::BytesValue(bytes)) => format!("bytes \"{}\"", BASE64_STANDARD.encode(bytes)),
        Some(Any::KvlistValue(list)) => format!("{{{}}}", join_attributes(&list.values)),
        Some(Any::ArrayValue(array)) => {
            let items = array.values.iter().map(Some).map(format_typed_value);
            format!("[{}]", Vec::from_iter(items).join(", "))
        }
    }
}

/// Returns an ID as lower-case hex. If the server sent hex instead of Base64, decoding has produced 12 or 24 bytes.
fn format_id(id: &[u8]) -> String {
    match id.len() {
        12 | 24 => BASE64_STANDARD.encode(id).to_lowercase(),
        _ => const_hex::encode(id),
    }
}

/// Returns the word for the number of an OTLP enum value, such as `server` for `SPAN_KIND_SERVER`.
fn format_enum(number: i32, words: &[&str]) -> String {
    let word = usize::try_from(number).ok().and_then(|at| words.get(at));
    word.map_or_else(|| number.to_string(), |it| (*it).to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::report::ResponseDiff;
    use super::*;
    use crate::query::json::decode_tempo;

    fn differences(tempo: &NormalizedItems, takt: &NormalizedItems) -> Vec<String> {
        ResponseDiff::compare(tempo, takt, 1e-6)
            .describe_differences()
            .collect()
    }

    #[test]
    fn spelling_is_no_difference_and_a_type_is_one() {
        let trace = |span: Value| {
            let mut body = json!({"trace": {"batches": [{"scopeSpans": [{"spans": [span]}]}]}});
            rename_batches(&mut body);
            normalize_spans("t", &decode_tempo(&body).unwrap())
        };
        let with = |value: Value| {
            json!({"spanId": "AAAAAAAAAP8=", "kind": "SPAN_KIND_SERVER", "status": {}, "endTimeUnixNano": "7",
            "attributes": [{"key": "a", "value": value}, {"key": "b", "value": {"doubleValue": 2}}]})
        };
        let other = json!({"spanId": "00000000000000FF", "kind": 2, "status": {"code": "STATUS_CODE_UNSET"}, "endTimeUnixNano": 7, "events": [],
            "attributes": [{"key": "b", "value": {"doubleValue": 2.0}}, {"key": "a", "value": {"intValue": 1}}]});
        let other = trace(other);
        assert_eq!(trace(with(json!({"intValue": "1"}))), other);
        assert_eq!(
            differences(&trace(with(json!({"stringValue": "1"}))), &other),
            [r#"t/00000000000000ff (server): span.a: "1" in Tempo, 1 in Takt"#]
        );
    }

    #[test]
    fn samples_may_differ_in_their_last_digits_and_zeros_may_be_missing() {
        let response = |samples: Value| {
            let body = json!({"series": [{"samples": samples}, {"labels": [{"key": "idle"}]}]});
            normalize_series(&decode_tempo(&body).unwrap())
        };
        let tempo =
            response(json!([{"timestampMs": "1000"}, {"timestampMs": "2000", "value": 0.3}]));
        let takt = |value: f64| response(json!([{"timestampMs": 2000, "value": value}]));
        assert!(differences(&tempo, &takt(0.1 + 0.2)).is_empty());
        assert_eq!(
            differences(&tempo, &takt(0.31)),
            ["{}: at 2: 0.3 in Tempo, 0.31 in Takt"]
        );
        assert_eq!(differences(&tempo, &takt(f64::MIN_POSITIVE)).len(), 1);
        assert_eq!(differences(&tempo, &takt(0.0)), ["{}: only in Tempo"]);
    }

    #[test]
    fn a_trace_that_reaches_out_of_the_time_on_either_side_is_not_compared() {
        let trace = |id: &str, second: u64, ms: u32| TraceSearchMetadata {
            trace_id: id.to_owned(),
            start_time_unix_nano: second * NANOS,
            duration_ms: ms,
            ..TraceSearchMetadata::default()
        };
        let tempo = [
            trace("a", 11, 5),
            trace("b", 19, 5),
            trace("c", 9, 2000),
            trace("d", 12, 1),
        ];
        let takt = [trace("b", 19, 3000), trace("000A", 11, 5)];
        let [tempo, takt] = normalize_searches([&tempo, &takt], 10, 20);
        assert_eq!(
            differences(&tempo, &takt),
            [format!("{:0>32}: only in Tempo", "d")]
        );
    }
}
