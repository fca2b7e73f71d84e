use takt_test_spans::{
    ResourceSpansExt as _, SpanExt as _, WithAttributes as _, encode, event, link, service, span,
};

use super::{HOUR, MONDAY, analyze, assert_near, at, random_numbers, shop};
use crate::profile::{Origin, Part, Profile};
use crate::sample::sample_request;
use crate::{TRUNCATED_BYTES, VolumeRecorder};

fn example() -> Vec<u8> {
    let text = |length| "x".repeat(length);
    let span = span(1, 1)
        .named("GET /")
        .starting_at(at(MONDAY).0)
        .with_attribute("in.span", text(1000))
        .with_event(event("retry", 1).with_attribute("in.event", text(50)))
        .with_link(link(2, 2).with_attribute("in.link", text(60)));
    encode([service("web", [span])
        .with_scope("library", "1")
        .with_attribute("in.resource", text(70))])
}

#[test]
fn every_byte_belongs_to_its_service_span_and_attribute() {
    let request = example();
    let samples = sample_request(&request, request.len(), 1, 0..=u32::MAX);
    let bytes = |is_selected: &dyn Fn(&Origin<&[u8]>) -> bool| -> f32 {
        let selected = samples.iter().filter(|it| is_selected(&it.origin));
        selected.map(|it| it.bytes).sum()
    };

    assert_eq!(bytes(&|_| true), request.len() as f32);
    // An attribute has its key, its value, and four tags and lengths.
    assert_eq!(bytes(&|it| it.key == b"in.span"), 7.0 + 1000.0 + 11.0);
    assert_eq!(bytes(&|it| it.key == b"in.event"), 8.0 + 50.0 + 8.0);
    assert_eq!(bytes(&|it| it.key == b"in.link"), 7.0 + 60.0 + 8.0);
    assert_eq!(bytes(&|it| it.key == b"in.resource"), 11.0 + 70.0 + 8.0);
    assert_eq!(bytes(&|it| it.is_tail), (1000 - TRUNCATED_BYTES) as f32);
    assert_eq!(bytes(&|it| it.service != b"web"), 0.0);
    assert_eq!(
        bytes(&|it| it.part != Part::Resource && it.span != b"GET /"),
        0.0
    );
    let spans: f32 = samples.iter().map(|it| it.spans).sum();
    assert_near(f64::from(spans), 1.0, 1e-5);
}

#[test]
fn a_malformed_request_still_counts_with_all_of_its_bytes() {
    let request = example();
    for position in 0..request.len() {
        let mut damaged = request.clone();
        damaged[position] ^= 0x8d;
        let samples = sample_request(&damaged, 100, 1, 0..=u32::MAX);
        let bytes: f32 = samples.iter().map(|it| it.bytes).sum();
        assert_near(f64::from(bytes), request.len() as f64, 1e-4);
    }
}

#[test]
fn a_span_with_an_implausible_time_counts_when_it_arrives() {
    let recorder = VolumeRecorder::default();
    for time in [0, MONDAY - 3 * HOUR, MONDAY + 1000 * HOUR] {
        let request = encode([service("web", [span(1, 1).starting_at(at(time).0)])]);
        recorder.record(&shop(), true, at(MONDAY), &request);
    }

    let hours = analyze(&recorder, MONDAY)
        .report(at(MONDAY), None, true)
        .hours;
    let hours: Vec<_> = hours.iter().map(|hour| hour.start).collect();
    assert_eq!(hours, [at(MONDAY - 3 * HOUR).0, at(MONDAY).0]);
}

#[test]
#[expect(clippy::cast_possible_truncation, reason = "the sizes are small")]
fn repeated_thinning_keeps_the_memory_limit_and_the_sums() {
    let mut random = random_numbers(3);
    let mut profile = Profile::default();
    let mut total = 0.0;
    let mut of_key = 0.0;
    for tick in 0..200_000 {
        let span = format!("GET /users/{tick}");
        let is_selected = random() < 0.1;
        let bytes = 100.0 * random();
        let origin = Origin::<&[u8]> {
            key: if is_selected { b"selected" } else { b"other" },
            is_tail: false,
            service: b"web",
            span: span.as_bytes(),
            part: Part::EntrySpan,
            version: b"",
            tick: tick / 100,
        };
        profile.add(origin, bytes as f32, 1.0);
        total += bytes;
        of_key += if is_selected { bytes } else { 0.0 };
        if profile.size_bytes() > 200_000 {
            profile.shrink_to(100_000);
            assert!(profile.size_bytes() <= 100_000);
        }
    }

    let sum = |key: &str| -> f64 {
        let rows = profile.rows.iter();
        let rows = rows.filter(|row| profile.name(row.origin.key).contains(key));
        rows.map(|row| f64::from(row.bytes)).sum()
    };
    assert_near(sum(""), total, 0.01);
    assert_near(sum("selected"), of_key, 0.1);
}

#[test]
fn rare_span_names_do_not_leave_the_process() {
    let recorder = VolumeRecorder::default();
    let named = |name| encode([service("web", [span(1, 1).named(name)])]);
    recorder.record(&shop(), true, at(MONDAY), &named("GET /users/ada"));
    for _ in 0..5000 {
        recorder.record(&shop(), true, at(MONDAY), &named("GET /"));
    }

    let names = &recorder.unsaved(&shop())[0].names;
    assert!(names.find(b"GET /").is_some());
    assert!(names.find(b"GET /users/ada").is_none());
}
