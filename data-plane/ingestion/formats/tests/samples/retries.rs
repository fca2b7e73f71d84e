//! A request that is sent again converts to spans that Takt recognizes as repeats.

use takt_formats::{Format, ZipkinOptions, convert_to_otlp};
use takt_model::UnixNano;
use takt_trace::retries::RecentSpans;
use takt_trace::walk::{self, SpanHeader};

use super::{JAEGER, ZIPKIN, data};

/// Returns the fingerprints of the spans of a request that arrives at the second `now`.
fn fingerprints(format: Format, request: &[u8], now: u64) -> Vec<u64> {
    let options = ZipkinOptions {
        now: UnixNano::from_secs(now),
        ..ZipkinOptions::default()
    };
    let converted = convert_to_otlp(format, request, options, &mut |_| true).unwrap();
    let fingerprinter = RecentSpans::new(1, 0).fingerprinter("shop");
    fingerprinter.of_request(&converted)
}

#[test]
fn the_spans_of_each_format_do_not_depend_on_their_arrival() {
    for (format, name) in JAEGER.into_iter().chain(ZIPKIN) {
        let first = fingerprints(format, &data(name), 10);
        assert!(!first.is_empty(), "{name}");
        assert_eq!(fingerprints(format, &data(name), 20), first, "{name}");
    }
}

#[test]
fn a_span_without_a_timestamp_is_the_same_at_any_time_and_in_any_batch() {
    let untimed = r#"{"traceId":"a","id":"1","duration":2}"#;
    let alone = format!("[{untimed}]");
    let batched = format!(r#"[{untimed},{{"traceId":"a","id":"2","timestamp":60}}]"#);
    for format in [Format::ZipkinJson, Format::ZipkinV1Json] {
        let first = fingerprints(format, alone.as_bytes(), 10);
        assert_eq!(fingerprints(format, alone.as_bytes(), 20), first);
        assert_eq!(fingerprints(format, batched.as_bytes(), 30)[0], first[0]);
    }
}

#[test]
fn the_two_sides_of_a_shared_span_do_not_repeat_each_other() {
    let json = r#"[{"traceId":"a","id":"1","timestamp":5,"kind":"CLIENT"},
        {"traceId":"a","id":"1","timestamp":5,"kind":"SERVER","shared":true}]"#;
    let sides = fingerprints(Format::ZipkinJson, json.as_bytes(), 10);
    assert_ne!(sides[0], sides[1]);
}

#[test]
fn fragments_without_a_timestamp_get_different_times_but_copies_do_not() {
    let json = br#"[{"traceId":"a","id":"1","tags":{"x":"1"}},
        {"traceId":"a","id":"1","tags":{"y":"2"}},
        {"traceId":"a","id":"1","tags":{"x":"1"}}]"#;
    let options = ZipkinOptions {
        now: UnixNano(10),
        ..ZipkinOptions::default()
    };
    let converted = convert_to_otlp(Format::ZipkinJson, json, options, &mut |_| true).unwrap();

    let spans = walk::resource_spans(&converted).flat_map(walk::spans);
    let starts = spans.map(|span| SpanHeader::parse(span).unwrap().start);
    assert_eq!(starts.collect::<Vec<_>>(), [10, 11, 10]);
}
