//! Tests the detection of trace IDs that are not random.

use takt_stored::ProbabilisticRule;

use super::*;
use crate::hash::combine_hashes;

/// A Unix time in milliseconds.
const MILLIS: u64 = 1_760_000_000_000;

/// Returns the last 64 bits of a trace ID, given the trace's number and a random number.
type IdGenerator = fn(u64, u64) -> u64;

fn nanoseconds(number: u64, _: u64) -> u64 {
    (MILLIS + number) * 1_000_000
}

/// Samples 3,000 traces with the trace state `state`, and returns whether the window reports their tenant.
fn is_reported(sampling_rule: Rule, state: &str, generator: IdGenerator) -> bool {
    is_reported_after(3000, sampling_rule, state, generator)
}

fn is_reported_after(
    traces: u64,
    sampling_rule: Rule,
    state: &str,
    generator: IdGenerator,
) -> bool {
    let spans = (0..traces).map(|number| {
        let low = generator(number, combine_hashes(number, 0));
        Span {
            trace_id: [(number + 1).to_be_bytes(), low.to_be_bytes()].concat(),
            trace_state: state.to_owned(),
            ..child_span(1)
        }
    });
    let issue = (
        SamplingIssue::NonRandomIds,
        TenantId::for_single_tenant_mode(),
    );
    let mut window = sample(sampling_rule, spans.collect());
    window.take_issues().contains(&issue)
}

/// Returns a window that has decided on all `spans`.
fn sample(sampling_rule: Rule, spans: Vec<Span>) -> SamplingWindow {
    let columns = columns(spans);
    let tenant = TenantId::for_single_tenant_mode();
    let set = Arc::new(policies(&[policy(sampling_rule)]));
    let mut window = SamplingWindow::new(settings(10_000), TrafficStatsByTenant::new());
    let record = whole(0, UnixNano::from_secs(1000), &columns);
    arrive(&mut window, &tenant, Some(&set), &columns, &record);
    for second in 1001..=1002 + WAIT {
        window.advance_to(UnixNano::from_secs(second));
    }
    assert_eq!(window.waiting_trace_count(), 0);
    window
}

#[test]
fn the_counts_record_only_the_minutes_whose_ids_are_not_random() {
    let spans = (0..4500_u64).map(|number| {
        let random = combine_hashes(number, 0);
        let (second, low) = match number {
            0..500 => (60_u64, random),
            500..3500 => (300, nanoseconds(number, random)),
            _ => (600, random),
        };
        Span {
            trace_id: [(number + 1).to_be_bytes(), low.to_be_bytes()].concat(),
            start_time_unix_nano: second * 1_000_000_000,
            end_time_unix_nano: second * 1_000_000_000 + 1,
            ..child_span(1)
        }
    });
    let mut window = sample(share(30), spans.collect());

    let counts = window.counts_mut();
    let pending = counts.take_pending();
    counts.commit(pending, || 1);
    let counts = counts.for_tenant(&TenantId::for_single_tenant_mode());
    let minutes = &counts[0].day.non_random_ids;
    assert!(minutes.overlaps(&(300..301)), "{minutes:?}");
    assert!(!minutes.overlaps(&(0..300)), "{minutes:?}");
    assert!(!minutes.overlaps(&(360..1000)), "{minutes:?}");
}

#[test]
fn ids_that_are_not_random_are_reported() {
    let generators: [(&str, IdGenerator); 8] = [
        ("nanoseconds", nanoseconds),
        ("Snowflake", |number, random| {
            ((MILLIS + number * 100) << 22) | (random >> 42)
        }),
        ("seconds, then random bits", |number, random| {
            ((MILLIS / 1000 + number) << 32) | (random >> 32)
        }),
        ("200 hosts, each with a counter", |number, random| {
            (combine_hashes(random % 200, 1) << 24) | number
        }),
        ("little-endian counter", |number, _| {
            number.swap_bytes() ^ combine_hashes(1, 1)
        }),
        ("48 random bits", |_, random| random >> 16),
        ("timestamps in a tenth of the traces", |number, random| {
            if number.is_multiple_of(10) {
                nanoseconds(number, random)
            } else {
                random
            }
        }),
        ("the lowest 0.1% of random IDs", |_, random| random / 1000),
    ];
    for (name, generator) in generators {
        assert!(is_reported(share(30), "", generator), "{name}");
    }
}

/// An SDK's `traceidratio` sampler keeps the lowest IDs. At a rate of 1%, a policy then keeps 22% too few traces.
#[test]
fn a_slight_skew_is_reported_after_more_traces() {
    let reported = |generator: IdGenerator| is_reported_after(30_000, share(30), "", generator);
    assert!(reported(|_, random| random / 100));
    assert!(!reported(|_, random| random));
}

#[test]
fn ids_are_checked_when_a_budget_selects_by_them() {
    let budget = Rule::RateLimiting(RateLimitingRule {
        spans_per_second: 100,
        burst_capacity: None,
    });
    assert!(is_reported(budget, "", nanoseconds));
}

#[test]
fn ids_that_are_sampled_correctly_are_not_reported() {
    let generators: [(&str, IdGenerator); 7] = [
        ("random", |_, random| random),
        ("UUID", |_, random| (random >> 2) | (1 << 63)),
        ("counter, which is hashed", |number, _| number),
        ("SkyWalking", |number, random| {
            ((MILLIS + number * 3) * 10_000 + random % 10_000).swap_bytes() ^ combine_hashes(1, 1)
        }),
        ("upstream threshold for 25%", |_, random| !(random >> 10)),
        ("upstream threshold for one in a million", |_, random| {
            !(random >> 28)
        }),
        ("canary", |_, random| {
            if random.is_multiple_of(2) {
                1 << 32
            } else {
                u64::MAX
            }
        }),
    ];
    for (name, generator) in generators {
        assert!(!is_reported(share(30), "", generator), "{name}");
    }
}

#[test]
fn ids_that_do_not_decide_are_not_reported() {
    let salted = Rule::Probabilistic(ProbabilisticRule {
        share: 300_000_000,
        hash_salt: Some("salt".into()),
    });
    assert!(!is_reported(salted, "", nanoseconds));
    assert!(!is_reported(errors(), "", nanoseconds));
    assert!(!is_reported(share(100), "", nanoseconds));
    // The traces of one user session may share an explicit randomness value.
    assert!(!is_reported(share(30), "ot=rv:90000000000000", nanoseconds));
}
