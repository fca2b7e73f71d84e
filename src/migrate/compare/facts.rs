//! Normalizes responses for comparison. It removes differences in order and encoding: IDs in hex or Base64, leading
//! zeros, numbers as strings, enums by name or number, and omitted defaults.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use serde_json::Value;
use takt_model::{KINDS, STATUSES};

use crate::query::json::{float, items, number, text};

/// The normalized fields of each item in a response. An item is a trace, a span, a series, or a tag name or value.
pub(super) type Facts = BTreeMap<String, Fields>;
pub(super) type Fields = BTreeMap<String, Fact>;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Fact {
    Exact(String),
    /// A metric value. It is compared with a tolerance, because the order of summation changes the last digits.
    Sample(f64),
}

const NANOS: u64 = 1_000_000_000;

/// Returns the traces of two searches by ID. Omits traces that extend beyond the time range, because how much of them a
/// server sees depends on its block boundaries.
pub(super) fn found(answers: [&[Value]; 2], start: u64, end: u64) -> [Facts; 2] {
    let id = |trace: &Value| format!("{:0>32}", text(trace, "traceID").to_lowercase());
    let reaches_out = |trace: &&Value| {
        let first = number(trace, "startTimeUnixNano");
        let last = first.saturating_add(
            number(trace, "durationMs")
                .saturating_add(1)
                .saturating_mul(1_000_000),
        );
        first / NANOS < start || last / NANOS >= end
    };
    let all = answers.iter().flat_map(|traces| traces.iter());
    let outside: BTreeSet<String> = all.filter(reaches_out).map(id).collect();
    answers.map(|traces| {
        let each = traces.iter().map(|trace| (id(trace), summary(trace)));
        each.filter(|(id, _)| !outside.contains(id)).collect()
    })
}

pub(super) fn start_seconds(trace: &Value) -> u64 {
    number(trace, "startTimeUnixNano") / NANOS
}

fn summary(trace: &Value) -> Fields {
    let sets = match items(trace, "spanSets") {
        [] => std::slice::from_ref(&trace["spanSet"]),
        sets => sets,
    };
    let matches = sets.iter().map(|set| {
        let (matched, spans) = (number(set, "matched"), items(set, "spans"));
        let span = |it: &Value| format!("{:0>16}{}", text(it, "spanID"), listed(it));
        // If more spans match than are returned, each server may pick different ones, so ignore them.
        let shown = spans.iter().filter(|_| spans.len() as u64 >= matched);
        format!("{matched}{} {}", listed(set), sorted(shown.map(span)))
    });
    exact([
        ("root service", text(trace, "rootServiceName").to_owned()),
        ("root span", text(trace, "rootTraceName").to_owned()),
        ("start", number(trace, "startTimeUnixNano").to_string()),
        ("milliseconds", number(trace, "durationMs").to_string()),
        ("matching spans", sorted(matches)),
    ])
}

/// Returns the series of a response by their labels. Samples that are 0 or NaN count as absent.
pub(super) fn series(answer: &Value) -> Facts {
    let all = items(answer, "series").iter().map(|series| {
        let labels = pairs(series, "labels").map(|(key, value)| format!("{key}={value}"));
        let samples = items(series, "samples").iter();
        let samples = samples.map(|it| (number(it, "timestampMs") / 1000, float(it, "value")));
        let samples = samples.filter(|(_, value)| *value != 0.0 && !value.is_nan());
        let samples = samples.map(|(at, value)| (format!("at {at}"), Fact::Sample(value)));
        (
            format!("{{{}}}", sorted(labels)),
            samples.collect::<Fields>(),
        )
    });
    all.filter(|(_, samples)| !samples.is_empty()).collect()
}

/// Returns each tag name as a TraceQL condition that finds spans with it. Omits intrinsics, which are
/// not from the data.
pub(super) fn names(answer: &Value) -> Facts {
    let scopes = items(answer, "scopes").iter();
    let scopes = scopes.filter(|scope| text(scope, "name") != "intrinsic");
    let conditions = scopes.flat_map(|scope| {
        let tags = items(scope, "tags").iter();
        tags.map(move |tag| format!("{}.{tag} != nil", text(scope, "name")))
    });
    conditions.map(|it| (it, Fields::new())).collect()
}

/// Returns each value of `tag` as a TraceQL condition that finds spans with it.
pub(super) fn values(tag: &str, answer: &Value) -> Facts {
    let conditions = items(answer, "tagValues")
        .iter()
        .map(|it| match text(it, "type") {
            "string" => format!("{tag} = {}", Value::from(text(it, "value"))),
            _ => format!("{tag} = {}", text(it, "value")),
        });
    conditions.map(|it| (it, Fields::new())).collect()
}

/// Returns the spans of a trace by ID and kind, because Zipkin's client and server spans share an ID.
pub(super) fn spans(trace: &str, answer: &Value) -> Facts {
    let mut all = Facts::new();
    let batches = ["resourceSpans", "batches"].map(|key| items(&answer["trace"], key));
    for batch in batches.into_iter().flatten() {
        for scoped in items(batch, "scopeSpans") {
            for span in items(scoped, "spans") {
                let (id, kind) = (hex(span, "spanId"), word(&span["kind"], &KINDS));
                let fields = span_fields(span, &scoped["scope"], &batch["resource"]);
                all.insert(format!("{trace}/{id} ({kind})"), fields);
            }
        }
    }
    all
}

fn span_fields(span: &Value, scope: &Value, resource: &Value) -> Fields {
    let event = |it: &Value| {
        format!(
            "{} {}{}",
            number(it, "timeUnixNano"),
            text(it, "name"),
            listed(it)
        )
    };
    let link = |it: &Value| format!("{}/{}{}", hex(it, "traceId"), hex(it, "spanId"), listed(it));
    let mut fields = exact([
        ("name", text(span, "name").to_owned()),
        ("parent", hex(span, "parentSpanId")),
        ("start", number(span, "startTimeUnixNano").to_string()),
        ("end", number(span, "endTimeUnixNano").to_string()),
        ("status", word(&span["status"]["code"], &STATUSES)),
        (
            "status message",
            text(&span["status"], "message").to_owned(),
        ),
        ("trace state", text(span, "traceState").to_owned()),
        (
            "library",
            format!("{} {}", text(scope, "name"), text(scope, "version")),
        ),
        ("events", sorted(items(span, "events").iter().map(event))),
        ("links", sorted(items(span, "links").iter().map(link))),
    ]);
    for (prefix, of) in [("span", span), ("resource", resource)] {
        let each = pairs(of, "attributes");
        fields.extend(each.map(|(key, value)| (format!("{prefix}.{key}"), Fact::Exact(value))));
    }
    fields
}

fn exact<const N: usize>(fields: [(&str, String); N]) -> Fields {
    let each = fields.into_iter();
    each.map(|(name, it)| (name.to_owned(), Fact::Exact(it)))
        .collect()
}

fn sorted(texts: impl Iterator<Item = String>) -> String {
    let mut texts: Vec<String> = texts.collect();
    texts.sort();
    texts.join(", ")
}

/// Formats the sorted attributes of an object in brackets. Returns an empty string if it has none.
fn listed(of: &Value) -> String {
    match sorted(pairs(of, "attributes").map(|(key, value)| format!("{key}={value}"))) {
        all if all.is_empty() => all,
        all => format!(" [{all}]"),
    }
}

fn pairs<'a>(of: &'a Value, key: &str) -> impl Iterator<Item = (&'a str, String)> + use<'a> {
    let each = items(of, key).iter();
    each.map(|pair| (text(pair, "key"), typed(&pair["value"])))
}

/// Formats an attribute value so that its type is visible: `"1"`, `1` and `1.0` all differ.
fn typed(value: &Value) -> String {
    let Some((kind, inner)) = value.as_object().and_then(|it| it.iter().next()) else {
        return "nil".to_owned();
    };
    match (kind.as_str(), inner) {
        ("intValue", Value::String(digits)) => digits.clone(),
        ("doubleValue", _) => format!("{:?}", float(value, kind)),
        ("bytesValue", _) => format!("bytes {inner}"),
        ("arrayValue", _) => {
            let each: Vec<String> = items(inner, "values").iter().map(typed).collect();
            format!("[{}]", each.join(", "))
        }
        ("kvlistValue", _) => {
            let each = pairs(inner, "values").map(|(key, value)| format!("{key}={value}"));
            format!("{{{}}}", sorted(each))
        }
        _ => inner.to_string(),
    }
}

/// Returns an ID as lower-case hex. The Base64 form of 8 or 16 bytes is recognized by its trailing `=`.
fn hex(of: &Value, key: &str) -> String {
    let id = text(of, key);
    match base64::engine::general_purpose::STANDARD.decode(id) {
        Ok(bytes) if id.ends_with('=') => const_hex::encode(bytes),
        _ => id.to_lowercase(),
    }
}

/// Normalizes an OTLP enum value to the last word of its name, in lower case. `words` maps numbers to those words.
fn word(value: &Value, words: &[&str]) -> String {
    if let Some(name) = value.as_str() {
        return name.rsplit('_').next().unwrap_or(name).to_lowercase();
    }
    let index = usize::try_from(value.as_u64().unwrap_or(0)).unwrap_or(usize::MAX);
    words
        .get(index)
        .map_or_else(|| value.to_string(), |it| (*it).to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::report::Finding;
    use super::*;

    fn differences(tempo: &Facts, takt: &Facts) -> Vec<String> {
        Finding::of(tempo, takt, 1e-6).lines().collect()
    }

    #[test]
    fn spelling_is_no_difference_and_a_type_is_one() {
        let trace = |span: Value| {
            spans(
                "t",
                &json!({"trace": {"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}}),
            )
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
        let answer = |samples: Value| {
            series(&json!({"series": [{"samples": samples}, {"labels": [{"key": "idle"}]}]}))
        };
        let tempo = answer(json!([{"timestampMs": "1000"}, {"timestampMs": "2000", "value": 0.3}]));
        let takt = |value: f64| answer(json!([{"timestampMs": 2000, "value": value}]));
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
        let trace = |id: &str, second: u64, ms: u64| json!({"traceID": id, "startTimeUnixNano": (second * NANOS).to_string(), "durationMs": ms});
        let tempo = [
            trace("a", 11, 5),
            trace("b", 19, 5),
            trace("c", 9, 2000),
            trace("d", 12, 1),
        ];
        let takt = [trace("b", 19, 3000), trace("000A", 11, 5)];
        let [tempo, takt] = found([&tempo, &takt], 10, 20);
        assert_eq!(
            differences(&tempo, &takt),
            [format!("{:0>32}: only in Tempo", "d")]
        );
    }
}
