use std::ops::Range;

use takt_test_spans::prelude::*;

use super::*;
use crate::wire::put_fixed64;

const PLENTY: usize = 1 << 20;

fn request(numbers: Range<u64>) -> Vec<u8> {
    let spans = numbers.map(|number| span(7_u64, number + 1).between(1000, 2000));
    encode([service("shop", spans)])
}

/// Returns the number of repeats in a request of the tenant `shop`.
fn repeats(recent: &mut RecentSpans, numbers: Range<u64>, second: u64) -> usize {
    let fingerprints = recent.fingerprinter("shop").of_request(&request(numbers));
    let is_repeat = recent.insert(&fingerprints, UnixNano::from_secs(second));
    is_repeat.into_iter().filter(|it| *it).count()
}

#[test]
fn a_span_is_a_repeat_in_any_batch_until_it_is_forgotten() {
    let mut recent = RecentSpans::new(1, PLENTY);
    assert_eq!(repeats(&mut recent, 0..10, 0), 0);
    assert_eq!(repeats(&mut recent, 5..20, 300), 5);

    // The second request has renewed only its own spans.
    assert_eq!(repeats(&mut recent, 0..8, 600), 3);

    recent.advance_to(UnixNano::from_secs(1100));
    assert_eq!(recent.memory_bytes(), 0);
}

#[test]
fn steady_traffic_is_remembered_for_the_whole_window() {
    let mut recent = RecentSpans::new(1, PLENTY);
    let window = RETRY_WINDOW.as_secs();
    for second in 0..3 * window {
        assert_eq!(repeats(&mut recent, 2 * second..2 * second + 2, second), 0);
        if let Some(then) = second.checked_sub(window) {
            assert_eq!(repeats(&mut recent, 2 * then..2 * then + 1, second), 1);
        }
    }
}

#[test]
fn at_the_memory_limit_whole_requests_are_still_recognized() {
    let max_bytes = 128 << 10;
    let mut recent = RecentSpans::new(1, max_bytes);
    for first in (0..50_000).step_by(500) {
        assert_eq!(repeats(&mut recent, first..first + 500, 0), 0);
        assert!(recent.memory_bytes() <= max_bytes);
    }

    assert_eq!(repeats(&mut recent, 45_000..45_100, 0), 100);
    assert_eq!(repeats(&mut recent, 500..600, 0), 0);
    assert_eq!(repeats(&mut recent, 0..500, 0), 500);
}

#[test]
fn a_clock_that_was_far_ahead_does_not_stop_the_expiry() {
    let mut recent = RecentSpans::new(1, PLENTY);
    repeats(&mut recent, 0..1, 365 * 86_400);
    repeats(&mut recent, 1..2, 0);
    assert_eq!(repeats(&mut recent, 1..2, 10), 1);
    assert_eq!(repeats(&mut recent, 1..2, 1000), 0);
}

#[test]
fn spans_differ_as_they_do_in_queries() {
    let recent = RecentSpans::new(1, PLENTY);
    let fingerprint = |span: &Span| recent.fingerprinter("a").of_span(&span.encode_to_vec());
    let original = span(1_u64, 1_u64).between(10, 20);

    let masked = original.clone().named("x").with_attribute("user", "***");
    assert_eq!(fingerprint(&masked), fingerprint(&original));

    let other_kind = Span {
        kind: original.kind + 1,
        ..original.clone()
    };
    for other in [
        span(2_u64, 1_u64).between(10, 20),
        span(1_u64, 2_u64).between(10, 20),
        span(1_u64, 1_u64).between(11, 20),
        span(1_u64, 1_u64).between(10, 21),
        other_kind,
    ] {
        assert_ne!(fingerprint(&other), fingerprint(&original), "{other:?}");
    }

    let encoded = original.encode_to_vec();
    let other_secret = RecentSpans::new(2, PLENTY);
    for other in [recent.fingerprinter("b"), other_secret.fingerprinter("a")] {
        assert_ne!(other.of_span(&encoded), fingerprint(&original));
    }
}

#[test]
fn a_span_with_assigned_times_is_identified_by_its_content() {
    let fingerprinter = RecentSpans::new(1, PLENTY).fingerprinter("a");
    let fingerprint = |tag: &str, start: u64, end: u64| {
        let mut encoded = ASSIGNED_TIMES_MARK.to_vec();
        let content = span(1_u64, 1_u64).with_attribute("tag", tag);
        encoded.extend(content.encode_to_vec());
        put_fixed64(&mut encoded, 7, start);
        put_fixed64(&mut encoded, 8, end);
        fingerprinter.of_span(&encoded)
    };

    assert_eq!(fingerprint("a", 10, 12), fingerprint("a", 50, 52));
    assert_ne!(fingerprint("a", 10, 12), fingerprint("a", 10, 13));
    assert_ne!(fingerprint("a", 10, 12), fingerprint("b", 10, 12));
}

#[test]
fn a_restored_set_recognizes_what_was_encoded() {
    let mut recent = RecentSpans::new(1, PLENTY);
    repeats(&mut recent, 0..10, 100);
    let restored = |encoded: &[u8]| {
        let mut restored = RecentSpans::new(2, PLENTY);
        restored.restore(encoded).unwrap();
        restored
    };

    let (all, requests) = (recent.encode(), recent.encode_requests());
    assert_eq!(repeats(&mut restored(&all), 5..20, 400), 5);
    assert_eq!(repeats(&mut restored(&all), 5..20, 600), 0);
    assert_eq!(repeats(&mut restored(&requests), 0..10, 400), 10);
    assert_eq!(repeats(&mut restored(&requests), 5..20, 400), 0);

    assert!(recent.restore(&all[..all.len() - 1]).is_err());
    assert_eq!(repeats(&mut recent, 5..20, 400), 5);
}

#[test]
fn removing_repeats_reduces_the_billed_size_in_proportion() {
    let whole = request(0..4);
    let size = whole.len() as u64;
    assert_eq!(*without_repeats(&whole, &[false; 4]), *whole);
    assert_eq!(original_size(&without_repeats(&whole, &[true; 4])), 0);

    let rest = without_repeats(&whole, &[true, false, false, true]);
    assert_eq!(original_size(&rest), size / 2);
    let decode = |bytes: &[u8]| ExportTraceServiceRequest::decode(bytes).unwrap();
    assert_eq!(decode(&rest), decode(&request(1..3)));
}
