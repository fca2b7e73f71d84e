use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use takt_policy::sampling::{Fraction, Threshold};
use takt_stored::policy_rule::Rule as Stored;
use takt_stored::{
    AdaptiveRule, AlwaysSampleRule, AndRule, BooleanAttributeRule, DeterministicRate, DropRule,
    ExtensionRule, FirstMatchRule, LatencyRule, MatchAction, MatchCase, MatchCompare,
    MatchCondition, MatchDrop, MatchKeep, MatchOperator, MatchPass, MatchScope, NotRule,
    NumericAttributeRule, PolicyRule, ProbabilisticRule, SpanCountRule, SpanStatus, StatusCodeRule,
    StringAttributeRule, TraceFlagsRule, TraceStateRule, WeekWindow, adaptive_rule, match_action,
    match_condition,
};
use takt_test_spans::prelude::*;
use takt_trace::decode::{DecodeLimits, Decoder};

use super::*;

mod languages;

const MILLI: u64 = 1_000_000;

pub(crate) fn rule(rule: Stored) -> PolicyRule {
    PolicyRule { rule: Some(rule) }
}

pub(crate) fn policy(stored: Stored) -> PolicySpec {
    PolicySpec {
        name: "p".into(),
        rule: Some(rule(stored)),
        ..PolicySpec::default()
    }
}

pub(crate) fn errors() -> Stored {
    Stored::StatusCode(StatusCodeRule {
        status_codes: vec![SpanStatus::Error.into()],
    })
}

pub(crate) fn share(percent: u32) -> Stored {
    Stored::Probabilistic(ProbabilisticRule {
        share: percent * 10_000_000,
        hash_salt: None,
    })
}

pub(crate) fn policies(set: &[PolicySpec]) -> TailPolicySet {
    TailPolicySet::new((1..).map(PolicyId).zip(set))
        .unwrap()
        .unwrap()
}

/// Builds span columns in which all `spans` belong to one resource, the service `shop`.
pub(crate) fn columns(spans: Vec<Span>) -> SpanColumns {
    columns_of(None, spans)
}

fn columns_of(scope: Option<InstrumentationScope>, spans: Vec<Span>) -> SpanColumns {
    let mut shop = service("shop", spans);
    shop.scope_spans[0].scope = scope;
    let mut columns = SpanColumns::default();
    let limits = DecodeLimits::UNLIMITED;
    Decoder::default()
        .append(&mut columns, &encode([shop]), &limits)
        .unwrap();
    columns
}

/// Builds a span that lasts 10 ms. Every byte of its trace ID is `trace`.
pub(crate) fn child_span(trace: u8) -> Span {
    span([trace; 16], [1; 8])
        .child_of([9; 8])
        .between(MILLI, 11 * MILLI)
}

/// Builds a trace with a root span of 10 ms and a child span that fails after 100 ms.
fn shop() -> Vec<Span> {
    let root = child_span(0x90)
        .child_of(0)
        .with_attribute("http.route", "/cart/{id}");
    let child = Span {
        trace_state: "vendor=gold,ot=rv:80000000000000".into(),
        flags: 0x101,
        ..child_span(0x90)
    };
    let child = child
        .between(MILLI, 101 * MILLI)
        .failed("")
        .with_attribute("http.response.status_code", 503)
        .with_attribute("ratio", 0.5)
        .with_attribute("cached", false);
    vec![root, child]
}

/// Returns the features of the trace that consists of `spans`, and records its operations in `traffic`.
pub(crate) fn features(
    policies: &TailPolicySet,
    spans: Vec<Span>,
    traffic: &mut TrafficStats,
) -> TraceFeatures {
    let columns = columns(spans);
    let (probed, mut trace) = (
        policies.probes.for_batch(&columns, &|| true),
        policies.probes.empty_trace_features(columns.traces.id[0]),
    );
    for row in columns.trace_rows(0) {
        probed.add_span_to_trace(&mut trace, row);
        traffic.operations.record(&probed, row);
    }
    trace
}

fn decide_at(set: &[PolicySpec], spans: Vec<Span>, at: UnixNano) -> SamplingDecision {
    let (policies, mut traffic) = (policies(set), TrafficStats::default());
    let trace = features(&policies, spans, &mut traffic);
    policies.decide(&[trace], at.as_secs(), &mut traffic, |_, _| {})[0]
}

fn decide(set: &[PolicySpec], spans: Vec<Span>) -> SamplingDecision {
    decide_at(set, spans, UnixNano(0))
}

fn text(key: &str, value: &str, is_pattern: bool) -> Stored {
    Stored::StringAttribute(StringAttributeRule {
        key: key.into(),
        values: vec!["nothing".into(), value.into()],
        enabled_regex_matching: is_pattern,
        ..StringAttributeRule::default()
    })
}

fn number(key: &str, min_value: Option<i64>, max_value: Option<i64>) -> Stored {
    Stored::NumericAttribute(NumericAttributeRule {
        key: key.into(),
        min_value,
        max_value,
        invert_match: false,
    })
}

fn latency(above: u64, up_to: Option<u64>) -> Stored {
    Stored::Latency(LatencyRule {
        above_ns: above * MILLI,
        up_to_ns: up_to.map(|up_to| up_to * MILLI),
    })
}

fn not(stored: Stored) -> Stored {
    Stored::Not(Box::new(NotRule {
        policy: Some(Box::new(rule(stored))),
    }))
}

fn spans(min_spans: u64, max_spans: Option<u64>) -> Stored {
    Stored::SpanCount(SpanCountRule {
        min_spans,
        max_spans,
    })
}

fn state(value: &str) -> Stored {
    let values = vec![value.into()];
    Stored::TraceState(TraceStateRule {
        key: "vendor".into(),
        values,
    })
}

fn flag(value: bool) -> Stored {
    let (key, invert_match) = ("cached".into(), false);
    Stored::BooleanAttribute(BooleanAttributeRule {
        key,
        value,
        invert_match,
    })
}

#[test]
fn every_condition_matches_what_it_says() {
    for (stored, is_kept) in [
        (Stored::AlwaysSample(AlwaysSampleRule {}), true),
        (errors(), true),
        (latency(99, None), true),
        (latency(100, None), false),
        (latency(50, Some(100)), true),
        (latency(50, Some(99)), false),
        (text("service.name", "shop", false), true),
        (text("service.name", "sho", false), false),
        (text("http.route", "^/cart", true), true),
        (text("http.route", "^cart", true), false),
        (text("ratio", "0.5", false), false),
        (number("http.response.status_code", Some(500), None), true),
        (
            number("http.response.status_code", Some(500), Some(502)),
            false,
        ),
        (number("ratio", None, Some(1)), true),
        (number("ratio", Some(1), None), false),
        (number("http.route", None, Some(1)), false),
        (flag(false), true),
        (flag(true), false),
        (state("gold"), true),
        (state("silver"), false),
        (Stored::TraceFlags(TraceFlagsRule {}), true),
        (spans(2, Some(2)), true),
        (spans(3, None), false),
        (not(errors()), false),
        (not(state("silver")), true),
        (
            Stored::And(AndRule {
                policies: vec![rule(errors()), rule(latency(50, None))],
            }),
            true,
        ),
        (
            Stored::And(AndRule {
                policies: vec![rule(errors()), rule(latency(500, None))],
            }),
            false,
        ),
        (share(100), true),
        // No policy can keep a trace, so all are kept.
        (share(0), true),
        // The trace state sets the randomness to the middle of its range, whatever the trace ID is.
        (share(50), true),
        (share(49), false),
    ] {
        let name = format!("{stored:?}");
        assert_eq!(decide(&[policy(stored)], shop()).is_kept, is_kept, "{name}");
    }
}

#[test]
fn the_lowest_threshold_counts_and_a_veto_beats_it() {
    let both = |first: Stored, second: Stored| [policy(first), policy(second)];
    let kept = decide(&both(share(60), errors()), shop());
    assert_eq!(
        (kept.threshold, kept.by),
        (Threshold::ALWAYS, Some(PolicyId(2)))
    );
    let tenth = Stored::And(AndRule {
        policies: vec![rule(errors()), rule(share(70)), rule(share(60))],
    });
    let kept = decide(&both(share(10), tenth), shop());
    let sixty = Fraction::from_billionths(600_000_000).unwrap().threshold();
    assert_eq!(
        (kept.threshold, kept.weight),
        (sixty, SamplingWeightMode::Known)
    );
    let veto = Stored::Drop(DropRule {
        policies: vec![rule(text("service.name", "shop", false))],
    });
    let dropped = decide(&both(errors(), veto), shop());
    assert_eq!((dropped.is_kept, dropped.by), (false, Some(PolicyId(2))));
}

#[test]
fn a_hash_with_a_salt_decides_as_in_collectors_and_has_no_weight() {
    let salted = |percent: u32| {
        Stored::Probabilistic(ProbabilisticRule {
            share: percent * 10_000_000,
            hash_salt: Some("default-hash-seed".into()),
        })
    };
    let spans = || vec![child_span(7)];
    // The FNV-1a hash of the salt and a trace ID of sixteen sevens is 0.2759 times 2^64.
    assert!(!decide(&[policy(salted(27))], spans()).is_kept);
    let kept = decide(&[policy(salted(28))], spans());
    assert_eq!(
        (kept.is_kept, kept.weight),
        (true, SamplingWeightMode::Unknown)
    );
    let errors = decide(&[policy(salted(28)), policy(errors())], shop());
    assert_eq!(
        errors.weight,
        SamplingWeightMode::Known,
        "it is kept whatever the hash says"
    );
}

fn compare(field: &str, operator: MatchOperator, values: &[&str]) -> MatchCondition {
    let compare = MatchCompare {
        fields: vec![field.into()],
        operator: operator.into(),
        values: values.iter().map(ToString::to_string).collect(),
        datatype: 0,
    };
    MatchCondition {
        condition: Some(match_condition::Condition::Compare(compare)),
    }
}

fn case(
    scope: MatchScope,
    conditions: Vec<MatchCondition>,
    action: match_action::Action,
) -> MatchCase {
    MatchCase {
        name: "c".into(),
        scope: scope.into(),
        conditions,
        action: Some(MatchAction {
            action: Some(action),
        }),
    }
}

#[test]
fn the_first_case_that_matches_decides() {
    use MatchOperator::{Equal, HasRootSpan, NotExists, StartsWith};
    let code = || compare("http.response.status_code", Equal, &["503"]);
    let route = || compare("http.route", StartsWith, &["/cart"]);
    let of_root = compare("root.http.route", StartsWith, &["/cart"]);
    let keep = || match_action::Action::Keep(MatchKeep {});
    let one = |scope, conditions| vec![case(scope, conditions, keep())];
    let dropped = case(
        MatchScope::AnySpan,
        vec![route()],
        match_action::Action::Drop(MatchDrop {}),
    );
    for (cases, is_kept) in [
        (one(MatchScope::AnySpan, vec![code(), route()]), true),
        (one(MatchScope::SameSpan, vec![code(), route()]), false),
        (one(MatchScope::SameSpan, vec![code(), of_root]), true),
        (
            one(
                MatchScope::AnySpan,
                vec![compare("root.cached", NotExists, &[])],
            ),
            true,
        ),
        (
            one(
                MatchScope::AnySpan,
                vec![compare("", HasRootSpan, &["false"])],
            ),
            false,
        ),
        (
            vec![dropped.clone(), case(MatchScope::AnySpan, vec![], keep())],
            false,
        ),
        (
            vec![case(MatchScope::AnySpan, vec![], keep()), dropped],
            true,
        ),
        (
            vec![case(
                MatchScope::AnySpan,
                vec![],
                match_action::Action::KeepOneIn(3),
            )],
            false,
        ),
    ] {
        let name = format!("{cases:?}");
        let otherwise = Some(MatchAction {
            action: Some(match_action::Action::Pass(MatchPass {})),
        });
        let first = Stored::FirstMatch(FirstMatchRule { cases, otherwise });
        assert_eq!(decide(&[policy(first)], shop()).is_kept, is_kept, "{name}");
    }
}

#[test]
fn a_set_with_a_policy_that_is_not_carried_out_is_not_carried_out() {
    let outside = || policy(Stored::Extension(ExtensionRule::default()));
    let of = |set: &[PolicySpec]| {
        TailPolicySet::new((1..).map(PolicyId).zip(set)).map(|set| set.is_some())
    };
    let hindered = of(&[policy(errors()), outside()]).unwrap_err();
    assert_eq!(
        hindered.to_string(),
        "policy `p` cannot be applied: an external evaluator is not supported yet"
    );
    let shadow = PolicySpec {
        shadow: true,
        ..outside()
    };
    assert_eq!(of(&[policy(errors()), shadow.clone()]), Ok(true));
    assert_eq!(of(&[shadow]), Ok(false), "every trace is kept");
    let one_in = adaptive_rule::Algorithm::Deterministic(DeterministicRate { one_in: 4 });
    let rate = AdaptiveRule {
        algorithm: Some(one_in),
        ..AdaptiveRule::default()
    };
    assert_eq!(of(&[policy(Stored::Adaptive(rate))]), Ok(true));
}

#[test]
fn a_policy_counts_when_it_is_in_force() {
    let week = |from, to| WeekWindow {
        from_minute: from,
        to_minute: to,
    };
    let hour = 3_600_000_000_000;
    let spec = PolicySpec {
        starts_at: Some(2 * hour),
        expires_at: Some(200 * hour),
        // Thursdays from 01:00 to 04:00.
        windows: vec![week(3 * 1440 + 60, 3 * 1440 + 240)],
        ..policy(errors())
    };
    let set = [spec];
    for (at, weight) in [
        (hour, SamplingWeightMode::Untouched),
        (2 * hour, SamplingWeightMode::Known),
        (4 * hour, SamplingWeightMode::Untouched),
        (24 * hour + 2 * hour, SamplingWeightMode::Untouched),
        (7 * 24 * hour + 2 * hour, SamplingWeightMode::Known),
        (200 * hour, SamplingWeightMode::Untouched),
    ] {
        let decision = decide_at(&set, vec![child_span(1)], UnixNano(at));
        assert_eq!(
            (decision.weight, decision.is_kept),
            (weight, weight == SamplingWeightMode::Untouched),
            "{at}"
        );
    }
}

fn drop_if(condition: Stored) -> PolicySpec {
    policy(Stored::Drop(DropRule {
        policies: vec![rule(condition)],
    }))
}

#[test]
fn while_no_active_policy_can_keep_a_trace_all_that_none_drops_are_kept() {
    let now = UnixNano::from_secs(3600);
    let changed = |change: fn(&mut PolicySpec)| {
        let mut spec = policy(latency(500, None));
        change(&mut spec);
        spec
    };
    let drop_case = case(
        MatchScope::AnySpan,
        vec![compare("cached", MatchOperator::Exists, &[])],
        match_action::Action::Drop(MatchDrop {}),
    );
    for other in [
        drop_if(latency(500, None)),
        changed(|spec| spec.shadow = true),
        changed(|spec| spec.stage = PolicyStage::Head.into()),
        changed(|spec| spec.expires_at = Some(1)),
        changed(|spec| spec.starts_at = Some(u64::MAX)),
        changed(|spec| {
            spec.windows = vec![WeekWindow {
                from_minute: 0,
                to_minute: 60,
            }];
        }),
        policy(share(0)),
        policy(Stored::FirstMatch(FirstMatchRule {
            cases: vec![drop_case],
            otherwise: None,
        })),
    ] {
        let set = [drop_if(errors()), other];
        let kept = decide_at(&set, vec![child_span(1)], now);
        assert_eq!(
            (kept.is_kept, kept.threshold, kept.weight, kept.by),
            (true, Threshold::ALWAYS, SamplingWeightMode::Known, None),
            "{set:?}"
        );
        let dropped = decide_at(&set, shop(), now);
        assert_eq!((dropped.is_kept, dropped.by), (false, Some(PolicyId(1))));
        assert!(policies(&set).can_keep_any_trace(now), "{set:?}");
    }

    let set = [policy(share(0)), policy(latency(500, None))];
    assert!(!decide_at(&set, vec![child_span(1)], now).is_kept);
}

#[test]
fn all_traces_have_a_chance_only_by_a_share_without_conditions() {
    let give = |set: &[PolicySpec]| policies(set).can_keep_any_trace(UnixNano(0));
    let and = |parts: &[Stored]| {
        let policies = parts.iter().cloned().map(rule).collect();
        policy(Stored::And(AndRule { policies }))
    };
    assert!(give(&[policy(errors()), policy(share(1))]));
    assert!(give(&[and(&[share(50), share(10)])]));
    let first = Stored::Diversity(takt_stored::DiversityRule::default());
    let shadow = PolicySpec {
        shadow: true,
        ..policy(share(1))
    };
    assert!(!give(&[
        and(&[errors(), share(1)]),
        policy(first),
        policy(share(0)),
        shadow
    ]));
}
