use std::ops::Range;

use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use takt_stored::policy_rule::Rule as Stored;
use takt_stored::{
    AdaptiveRule, AdaptiveThroughputRate, AnomalyDetector, AnomalyRule, CompositePart,
    CompositeRule, DiversityRule, DropRule, Fingerprint, PolicySpec, RateLimitingRule,
    VolumetricRule, adaptive_rule,
};

use super::anomaly::{HOUR, Symptom};
use super::*;
use crate::hash::combine_hashes;
use crate::policies::tests::{child_span, errors, features, policies, policy, rule, share};
use crate::{SamplingDecision, TailPolicySet};

const SECOND: u64 = 1_000_000_000;

/// A simulated tenant that sends copies of a few traces. Each copy has its own sampling randomness.
struct Tenant {
    policies: TailPolicySet,
    traffic: TrafficStats,
    sent: u64,
}

/// The number of kept copies of one trace, and their total sampling weight.
#[derive(Debug, Clone, Copy, Default)]
struct Kept {
    traces: f64,
    weight: f64,
}

impl Tenant {
    fn with(set: &[PolicySpec]) -> Self {
        Self {
            policies: policies(set),
            traffic: TrafficStats::default(),
            sent: 0,
        }
    }

    /// Sends the given number of copies of each trace in each of `seconds`, and returns what was kept of each trace.
    fn send<const N: usize>(
        &mut self,
        seconds: Range<u64>,
        each: [(&[Span], usize); N],
    ) -> [Kept; N] {
        let each = each.map(|(spans, copies)| {
            (
                features(&self.policies, spans.to_vec(), &mut self.traffic),
                copies,
            )
        });
        let kinds = (0..N).flat_map(|kind| std::iter::repeat_n(kind, each[kind].1));
        let mut traces: Vec<TraceFeatures> =
            kinds.clone().map(|kind| each[kind].0.clone()).collect();
        let mut kept = [Kept::default(); N];
        for second in seconds {
            for trace in &mut traces {
                self.sent += 1;
                let lowest = trace.randomness.sampled_by.get();
                trace.randomness.value =
                    lowest + combine_hashes(self.sent, 0) % (Threshold::NEVER.get() - lowest);
            }
            let decisions =
                self.policies
                    .decide(&traces, 1000 * HOUR + second, &mut self.traffic, |_, _| {});
            for (kind, SamplingDecision { threshold, .. }) in kinds
                .clone()
                .zip(decisions)
                .filter(|(_, decision)| decision.is_kept)
            {
                kept[kind].traces += 1.0;
                kept[kind].weight += 1.0
                    / threshold
                        .max(each[kind].0.randomness.sampled_by)
                        .probability();
            }
        }
        kept
    }

    fn symptoms(&self) -> Vec<(Symptom, String)> {
        let found = self.traffic.anomalies().into_iter();
        found
            .map(|(_, found)| (found.symptom, found.operation))
            .collect()
    }
}

/// Builds a trace with one span for each name. The first span is the parent of all others.
fn calls(names: &[&str]) -> Vec<Span> {
    let spans = (1..).zip(names).map(|(number, name)| Span {
        name: (*name).to_owned(),
        span_id: vec![number; 8],
        parent_span_id: if number > 1 { vec![1; 8] } else { Vec::new() },
        ..child_span(1)
    });
    spans.collect()
}

fn changed(names: &[&str], change: impl Fn(&mut Span)) -> Vec<Span> {
    let mut spans = calls(names);
    change(spans.last_mut().unwrap());
    spans
}

fn failed(names: &[&str]) -> Vec<Span> {
    changed(names, |span| {
        span.status = Some(Status {
            code: 2,
            ..Status::default()
        })
    })
}

fn slow(names: &[&str]) -> Vec<Span> {
    changed(names, |span| span.end_time_unix_nano += SECOND)
}

fn limited(spans_per_second: u64) -> PolicySpec {
    policy(Stored::RateLimiting(RateLimitingRule {
        spans_per_second,
        burst_capacity: Some(spans_per_second),
    }))
}

#[track_caller]
fn about(found: f64, expected: f64, within: f64) {
    assert!(
        (found / expected - 1.0).abs() <= within,
        "{found} is not about {expected}"
    );
}

#[test]
fn a_budget_holds_in_every_second_and_weights_are_true_for_small_and_large_traces() {
    let (small, large) = (calls(&["a"]), calls(&["b"; 10]));
    let mut tenant = Tenant::with(&[limited(40)]);
    for second in 0..50 {
        let [small, large] = tenant.send(second..second + 1, [(&small, 100), (&large, 20)]);
        assert!((31.0..=40.0).contains(&(small.traces + 10.0 * large.traces)));
    }
    let [small, large] = tenant.send(50..3050, [(&small, 100), (&large, 20)]);
    about(small.weight, 300_000.0, 0.02);
    about(large.weight, 60_000.0, 0.04);
}

#[test]
fn one_of_four_samplers_has_a_quarter_of_a_budget() {
    let mut tenant = Tenant::with(&[limited(40)]);
    tenant.traffic.set_sampler_count(4);
    let [kept] = tenant.send(0..100, [(&calls(&["a"]), 100)]);
    about(kept.traces, 1000.0, 0.01);
}

#[test]
fn one_of_four_samplers_keeps_a_quarter_of_the_examples_and_at_least_one() {
    for (per_window, expected) in [(8, 2.0), (1, 1.0)] {
        let mut tenant = Tenant::with(&[policy(Stored::Diversity(DiversityRule {
            window_ns: HOUR * SECOND,
            per_window,
            ..DiversityRule::default()
        }))]);
        tenant.traffic.set_sampler_count(4);
        let [kept] = tenant.send(0..10, [(&calls(&["a"]), 10)]);
        about(kept.traces, expected, 0.0);
    }
}

#[test]
fn a_budget_that_is_smaller_than_a_trace_holds_on_average() {
    let [kept] = Tenant::with(&[limited(5)]).send(0..10_000, [(&calls(&["a"; 20]), 3)]);
    about(20.0 * kept.traces, 50_000.0, 0.06);
    about(kept.weight, 30_000.0, 0.06);
}

#[test]
fn what_is_vetoed_takes_nothing_from_a_budget() {
    let veto = policy(Stored::Drop(DropRule {
        policies: vec![rule(errors())],
    }));
    let [vetoed, other] = Tenant::with(&[limited(10), veto])
        .send(0..5, [(&failed(&["a"]), 100), (&calls(&["a"]), 10)]);
    assert_eq!((vetoed.traces, other.traces), (0.0, 50.0));
}

#[test]
fn an_incident_keeps_to_the_budget_of_its_policy_and_is_counted_whole() {
    let bounded = PolicySpec {
        max_spans_per_second: Some(20),
        ..policy(errors())
    };
    let [kept] = Tenant::with(&[bounded, policy(share(1))]).send(0..300, [(&failed(&["a"]), 300)]);
    about(kept.traces, 6000.0, 0.01);
    about(kept.weight, 90_000.0, 0.04);
}

#[test]
fn the_parts_of_a_composite_have_their_shares() {
    let part = |share, stored| CompositePart {
        name: String::new(),
        share,
        rule: Some(rule(stored)),
    };
    let parts = vec![part(Some(250_000_000), errors()), part(None, share(100))];
    let composite = policy(Stored::Composite(CompositeRule {
        spans_per_second: 40,
        parts,
    }));
    let [first, second] =
        Tenant::with(&[composite]).send(0..99, [(&failed(&["a"]), 100), (&calls(&["a"]), 100)]);
    assert_eq!((first.traces, second.traces), (1000.0, 3000.0));
}

#[test]
fn rare_keys_are_kept_whole_within_the_share_also_behind_another_sampler() {
    let tenth = policy(Stored::Volumetric(VolumetricRule {
        share: 100_000_000,
        ..VolumetricRule::default()
    }));
    let frequent = changed(&["frequent"], |span| {
        span.trace_state = "ot=th:c;rv:f0000000000000".into()
    });
    let [frequent, rare] =
        Tenant::with(&[tenth]).send(0..300, [(&frequent, 498), (&calls(&["rare"]), 2)]);
    assert_eq!((rare.traces, rare.weight), (600.0, 600.0));
    about(frequent.traces + rare.traces, 15_000.0, 0.03);
    about(frequent.weight, 4.0 * 498.0 * 300.0, 0.03);
}

#[test]
fn more_keys_than_there_is_room_for_do_not_raise_the_throughput() {
    let mut tenant = Tenant::with(&[policy(Stored::Adaptive(AdaptiveRule {
        keys: vec!["name".into()],
        max_keys: 3,
        algorithm: Some(adaptive_rule::Algorithm::Throughput(
            AdaptiveThroughputRate {
                spans_per_second: 20,
            },
        )),
        ..AdaptiveRule::default()
    }))]);
    let kept = (0..300).map(|second| {
        tenant.send(second..second + 1, [(&calls(&[&second.to_string()]), 200)])[0].traces
    });
    assert!((3000.0..6600.0).contains(&kept.sum::<f64>()));
}

#[test]
fn every_kind_of_trace_is_kept_once_in_a_window_and_counts_stay_true() {
    let diverse = |fingerprint: Fingerprint| {
        policy(Stored::Diversity(DiversityRule {
            window_ns: 10 * SECOND,
            per_window: 1,
            fingerprint: fingerprint.into(),
            attributes: Vec::new(),
        }))
    };
    let kinds = [
        &["a", "b", "c"][..],
        &["a", "c", "b"],
        &["a", "b", "b", "c"],
        &["a", "b"],
        &["b", "a"],
    ]
    .map(calls);
    for (fingerprint, expected) in [
        (Fingerprint::Root, [3.0, 0.0, 0.0, 0.0, 3.0]),
        (Fingerprint::Edges, [3.0, 0.0, 0.0, 3.0, 3.0]),
        (Fingerprint::CountedEdges, [3.0, 0.0, 3.0, 3.0, 3.0]),
    ] {
        let kept = Tenant::with(&[diverse(fingerprint)])
            .send(0..30, kinds.each_ref().map(|kind| (&kind[..], 5)));
        assert_eq!(kept.map(|kept| kept.traces), expected, "{fingerprint:?}");
    }
    let [kept] = Tenant::with(&[diverse(Fingerprint::Edges), policy(share(20))])
        .send(0..20_000, [(&kinds[0], 1)]);
    about(kept.weight, 20_000.0, 0.04);
}

const USUAL: &[&str] = &["checkout", "pay"];

/// Returns a tenant with an anomaly policy that has learned its baseline from 20 minutes of normal traffic.
fn watching(detector: AnomalyDetector) -> Tenant {
    let mut tenant = Tenant::with(&[policy(Stored::Anomaly(AnomalyRule {
        detectors: vec![detector.into()],
        min_latency_ns: SECOND / 20,
        false_discovery: 10_000_000,
        confirm_ns: 2 * SECOND,
        hold_ns: 60 * SECOND,
        cooldown_ns: 600 * SECOND,
        extra_spans_per_second: 100,
        ..AnomalyRule::default()
    }))]);
    let [kept] = tenant.send(0..1200, [(&calls(USUAL), 2)]);
    assert_eq!((kept.traces, tenant.symptoms()), (0.0, vec![]));
    tenant
}

#[test]
fn what_is_unusual_is_kept_for_a_while_and_said_also_after_a_restart() {
    use AnomalyDetector::{ErrorRate, LatencyOutlier, MissingPattern, NewPattern};
    for (detector, odd, symptom, operation, why) in [
        (
            LatencyOutlier,
            slow(USUAL),
            Symptom::Latency,
            "pay",
            "the operation takes longer than 60.2 ms in ",
        ),
        (
            ErrorRate,
            failed(USUAL),
            Symptom::Errors,
            "pay",
            "the operation fails in ",
        ),
        (
            MissingPattern,
            calls(&["checkout"]),
            Symptom::MissingCall,
            "checkout",
            "the operation does not call shop: pay in ",
        ),
        (
            NewPattern,
            calls(&["checkout", "steal"]),
            Symptom::NewPattern,
            "checkout",
            "a new call pattern of 2 operations",
        ),
    ] {
        let mut tenant = watching(detector);
        tenant.traffic =
            serde_json::from_str(&serde_json::to_string(&tenant.traffic).unwrap()).unwrap();
        let [usual, odd] = tenant.send(1200..1400, [(&calls(USUAL), 2), (&odd, 3)]);
        assert_eq!((usual.traces, odd.traces), (0.0, 180.0), "{detector:?}");
        assert_eq!(tenant.symptoms(), [(symptom, operation.to_owned())]);
        let (_, found) = &tenant.traffic.anomalies()[0];
        assert!(
            found.why.starts_with(why) && found.since < 1000 * HOUR + 1206,
            "{found:?}"
        );
    }
}

#[test]
fn names_are_never_saved_and_expire_with_their_spans() {
    let mut tenant = watching(AnomalyDetector::MissingPattern);
    let (usual, lacking) = (calls(USUAL), calls(&["checkout"]));
    let traffic = [(&usual[..], 2), (&lacking[..], 3)];
    tenant.send(1200..1300, traffic);
    let has_names = |text: String| ["shop", "checkout", "pay"].map(|it| text.contains(it));
    let report = |tenant: &Tenant| format!("{:?}", tenant.traffic.anomalies());
    assert_eq!(has_names(report(&tenant)), [true; 3]);

    let saved = serde_json::to_string(&tenant.traffic).unwrap();
    assert_eq!(has_names(saved), [false; 3]);

    let retention = Duration::from_secs(60);
    for (second, is_named) in [(0, true), (59, true), (60, false)] {
        let now = UnixNano::from_secs(second);
        tenant.traffic.expire_names(now, retention);
        assert_eq!(has_names(report(&tenant)), [is_named; 3], "{second}");
    }

    tenant.send(1300..1301, traffic);
    assert_eq!(has_names(report(&tenant)), [true; 3]);
}

fn watching_within(max_share: u32) -> Tenant {
    Tenant::with(&[within(max_share)])
}

/// Returns an anomaly policy like the recommended one, but with the given `max_share`.
fn within(max_share: u32) -> PolicySpec {
    policy(Stored::Anomaly(AnomalyRule {
        detectors: vec![
            AnomalyDetector::LatencyOutlier.into(),
            AnomalyDetector::ErrorRate.into(),
            AnomalyDetector::MissingPattern.into(),
        ],
        min_latency_ns: SECOND / 10,
        false_discovery: 10_000_000,
        hold_ns: 60 * SECOND,
        extra_spans_per_second: 1000,
        max_share,
        ..AnomalyRule::default()
    }))
}

fn lasting(millis: u64) -> Vec<Span> {
    changed(USUAL, |span| {
        span.end_time_unix_nano = span.start_time_unix_nano + millis * 1_000_000;
    })
}

#[test]
fn a_rare_operation_does_not_learn_its_fault_before_the_alarm() {
    let mut tenant = watching_within(0);
    let mut every_15_seconds = |seconds: Range<u64>, spans: &[Span]| {
        let sent = seconds.step_by(15);
        sent.map(|second| tenant.send(second..second + 1, [(spans, 1)])[0].traces)
            .sum::<f64>()
    };
    every_15_seconds(0..1800, &calls(USUAL));
    let kept = every_15_seconds(1800..2400, &lasting(2000));
    assert!(kept >= 38.0, "{kept} of 40");
}

#[test]
fn a_share_holds_through_a_long_alarm_and_the_most_unusual_come_first() {
    let mut tenant = watching_within(20_000_000);
    tenant.traffic.set_sampler_count(10);
    let (usual, lacking) = (calls(USUAL), calls(&["checkout"]));
    let (slowed, worst) = (lasting(150), lasting(5000));
    tenant.send(0..600, [(&usual, 20)]);
    let [_, lacking, first] = tenant.send(600..2600, [(&usual, 8), (&lacking, 4), (&slowed, 8)]);
    about(lacking.traces + first.traces, 0.02 * 40_000.0, 0.01);
    assert!(lacking.traces > 0.0 && first.traces > lacking.traces);
    tenant.traffic =
        serde_json::from_str(&serde_json::to_string(&tenant.traffic).unwrap()).unwrap();
    let [slowed, worst] = tenant.send(2600..2700, [(&slowed, 19), (&worst, 1)]);
    assert_eq!((slowed.traces, worst.traces), (0.0, 100.0));
}

#[test]
fn an_incident_that_has_spent_the_share_does_not_hide_the_next_of_another_kind() {
    let mut tenant = watching_within(30_000_000);
    tenant.send(0..30, [(&calls(USUAL), 100)]);
    let [slowed] = tenant.send(30..60, [(&lasting(2000), 100)]);
    assert!(slowed.traces < 1500.0, "{slowed:?}");
    let (failing, lacking) = (failed(USUAL), calls(&["checkout"]));
    let kept = tenant.send(60..70, [(&failing, 30), (&lacking, 30)]);
    assert!(kept.iter().all(|kept| kept.traces >= 5.0), "{kept:?}");
}

#[test]
fn an_incident_overdraws_a_bounded_part_and_is_counted_whole_beside_a_share() {
    let mut tenant = watching_within(30_000_000);
    tenant.send(0..100, [(&calls(USUAL), 100)]);
    let [slowed] = tenant.send(100..300, [(&lasting(2000), 100)]);
    let earned = 0.03 * 30_000.0;
    assert!(
        (earned..2.0 * earned + 2000.0).contains(&slowed.traces),
        "{slowed:?}"
    );

    let mut tenant = Tenant::with(&[within(30_000_000), policy(share(10))]);
    tenant.send(0..100, [(&calls(USUAL), 100)]);
    let [slowed] = tenant.send(100..300, [(&lasting(2000), 100)]);
    assert!(slowed.traces > 2500.0, "2,000 are by the share: {slowed:?}");
    about(slowed.weight, 20_000.0, 0.05);
}

#[test]
fn no_alarm_begins_for_what_has_ended() {
    let mut tenant = watching_within(0);
    tenant.send(0..100, [(&calls(USUAL), 50)]);
    tenant.send(100..120, [(&failed(USUAL), 50)]);
    tenant.send(120..400, [(&calls(USUAL), 50)]);
    assert_eq!(tenant.symptoms(), [(Symptom::Errors, "pay".to_owned())]);
}

#[test]
fn a_small_effect_is_no_anomaly() {
    let mut tenant = watching(AnomalyDetector::LatencyOutlier);
    tenant.send(
        1200..1300,
        [(&changed(USUAL, |span| span.end_time_unix_nano *= 3), 5)],
    );
    assert_eq!(tenant.symptoms(), []);
}

#[test]
fn what_happens_at_the_same_hour_of_two_weeks_is_usual_in_the_third() {
    let mut tenant = watching(AnomalyDetector::LatencyOutlier);
    let found = [1, 1 + 168, 1 + 2 * 168, 5 + 2 * 168].map(|hour| {
        tenant.send(
            (hour - 1) * HOUR + 2000..(hour - 1) * HOUR + 2500,
            [(&calls(USUAL), 40)],
        );
        tenant.send(hour * HOUR..hour * HOUR + 10, [(&slow(USUAL), 6)]);
        tenant.symptoms().len()
    });
    assert_eq!(found, [1, 2, 2, 3]);
}
