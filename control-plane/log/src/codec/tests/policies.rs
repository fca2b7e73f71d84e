//! Codec tests for sampling policies, covering every event and every type of rule.

use std::collections::BTreeSet;

use takt_control_wire::takt::control::log::v1::adaptive_rule::Algorithm;
use takt_control_wire::takt::control::log::v1::match_action::Action;
use takt_control_wire::takt::control::log::v1::match_condition::Condition;
use takt_control_wire::takt::control::log::v1::*;
use takt_domain::policies::{Event, PolicyId, Rule, Spec, normalise_policy, rule_type_name};

use super::{
    AppliedRaftPosition, EventBatch, Revision, State, TenantId, any, batch_of, decode_snapshot,
    encode_snapshot, prop, prop_assert_eq, proptest,
};

const SECOND: u64 = 1_000_000_000;

pub(super) fn corpus() -> Vec<(&'static str, crate::codec::Event)> {
    let tenant = || TenantId::new("team-1").unwrap();
    let policy = PolicyId(3);
    let name = || "keep slow".to_owned();
    vec![
        (
            "policies-0001-created",
            Event::Created {
                tenant: tenant(),
                policy,
                spec: Box::new(full()),
            }
            .into(),
        ),
        (
            "policies-0001-created-with-every-rule",
            Event::Created {
                tenant: tenant(),
                policy,
                spec: Box::new(spec("everything", and(every_rule()))),
            }
            .into(),
        ),
        (
            "policies-0002-changed",
            Event::Changed {
                tenant: tenant(),
                policy,
                spec: Box::new(spec("all", ALWAYS)),
                fields: (1..=13).map(|field| field.try_into().unwrap()).collect(),
            }
            .into(),
        ),
        (
            "policies-0003-deleted",
            Event::Deleted {
                tenant: tenant(),
                policy,
                name: name(),
            }
            .into(),
        ),
        (
            "policies-0004-expired",
            Event::Expired {
                tenant: tenant(),
                policy,
                name: name(),
            }
            .into(),
        ),
        (
            "policies-0005-cleared",
            Event::Cleared { tenant: tenant() }.into(),
        ),
    ]
}

pub(super) fn dismissed() -> Vec<(&'static str, crate::codec::Event)> {
    let (tenant, kind) = (TenantId::new("team-1").unwrap(), "slow".to_owned());
    vec![(
        "policies-0006-dismissed",
        Event::Dismissed { tenant, kind }.into(),
    )]
}

#[test]
fn every_type_of_rule_is_in_the_corpus() {
    let kinds: BTreeSet<&str> = every_rule().iter().map(rule_type_name).collect();
    assert_eq!(kinds.len(), 24);
    // A new rule type makes this match fail to compile. Give it its own example in the corpus: the
    // released examples are built from `every_rule`, and must not change.
    for rule in every_rule() {
        match rule {
            Rule::AlwaysSample(_)
            | Rule::Probabilistic(_)
            | Rule::Latency(_)
            | Rule::StatusCode(_)
            | Rule::StringAttribute(_)
            | Rule::NumericAttribute(_)
            | Rule::BooleanAttribute(_)
            | Rule::TraceState(_)
            | Rule::TraceFlags(_)
            | Rule::SpanCount(_)
            | Rule::RateLimiting(_)
            | Rule::BytesLimiting(_)
            | Rule::OttlCondition(_)
            | Rule::Traceql(_)
            | Rule::And(_)
            | Rule::Not(_)
            | Rule::Drop(_)
            | Rule::Composite(_)
            | Rule::FirstMatch(_)
            | Rule::Diversity(_)
            | Rule::Volumetric(_)
            | Rule::Adaptive(_)
            | Rule::Anomaly(_)
            | Rule::Extension(_) => {}
        }
    }
}

#[test]
fn a_policy_with_a_part_that_is_missing_or_unknown_is_not_read() {
    let read = |change: &dyn Fn(&mut Spec)| {
        let mut spec = full();
        change(&mut spec);
        normalise_policy(Some(spec)).map_err(|error| error.to_string())
    };
    assert_eq!(read(&|_| ()), Ok(full()));
    let missing =
        |field| format!("`{field}` is missing, or has a type that this version does not support");
    assert_eq!(read(&|spec| spec.rule = None), Err(missing("rule")));
    assert_eq!(read(&|spec| spec.stage = 99), Err(missing("stage")));
    let status = |spec: &mut Spec| {
        let status_codes = vec![99];
        spec.rule = Some(message(Rule::StatusCode(StatusCodeRule { status_codes })));
    };
    assert_eq!(read(&status), Err(missing("status_code.status_codes")));
    let share = |spec: &mut Spec| {
        let (share, hash_salt) = (1_000_000_001, None);
        let rule = ProbabilisticRule { share, hash_salt };
        spec.rule = Some(message(Rule::Probabilistic(rule)));
    };
    let too_much = "`probabilistic.share` is 100.0000001%, but must be at most 100%";
    assert_eq!(read(&share), Err(too_much.to_owned()));
}

proptest! {
    #[test]
    fn policies_survive_their_snapshot(
        rules in prop::collection::vec(0_usize..24, 0..12),
        gone in prop::collection::vec(any::<bool>(), 12),
        expires in prop::option::of(1_u64..100),
    ) {
        let mut state = State::default();
        let tenant = TenantId::new("team-1").unwrap();
        let all = every_rule();
        let mut events = Vec::new();
        for ((rule, number), gone) in rules.iter().zip(1..).zip(gone) {
            let policy = PolicyId(number);
            let expires_at = expires;
            let spec = Spec { expires_at, ..spec(&format!("p{number}"), all[*rule].clone()) };
            let (tenant, name) = (tenant.clone(), spec.name.clone());
            events.push(Event::Created { tenant: tenant.clone(), policy, spec: Box::new(spec) }.into());
            if gone {
                events.push(Event::Deleted { tenant, policy, name }.into());
            }
        }
        state.apply(&EventBatch { decided_at: Revision(0), ..batch_of(events) });
        let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
        let (opened, applied) = decode_snapshot(&sealed).unwrap();
        prop_assert_eq!(encode_snapshot(&opened, &applied), sealed);
        prop_assert_eq!(opened, state);
    }
}

/// Equivalent specifications are stored in the same canonical form.
#[test]
fn what_may_be_left_unsaid_is_said_and_what_has_no_order_is_sorted() {
    let attribute = |values, cache_max_size| {
        Rule::StringAttribute(StringAttributeRule {
            key: "http.route".into(),
            values: texts(values),
            cache_max_size,
            ..StringAttributeRule::default()
        })
    };
    let first = Spec {
        stage: 0,
        ..spec("p", attribute(&["/b", "/a", "/b"], 7))
    };
    assert_eq!(
        normalise_policy(Some(first)),
        Ok(spec("p", attribute(&["/a", "/b"], 0)))
    );
}

const ALWAYS: Rule = Rule::AlwaysSample(AlwaysSampleRule {});
const FLAGS: Rule = Rule::TraceFlags(TraceFlagsRule {});

fn spec(name: &str, rule: Rule) -> Spec {
    Spec {
        name: name.into(),
        stage: PolicyStage::Tail.into(),
        rule: Some(message(rule)),
        ..Spec::default()
    }
}

fn message(rule: Rule) -> PolicyRule {
    PolicyRule { rule: Some(rule) }
}

fn messages(rules: impl IntoIterator<Item = Rule>) -> Vec<PolicyRule> {
    rules.into_iter().map(message).collect()
}

fn and(rules: Vec<Rule>) -> Rule {
    let policies = messages(rules);
    Rule::And(AndRule { policies })
}

fn texts(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// Returns a sampling policy specification with its optional fields filled in.
fn full() -> Spec {
    Spec {
        max_amount_per_month: None,
        name: "keep slow".into(),
        description: "Slower than the objective".into(),
        owner: "team checkout".into(),
        labels: [("env".to_owned(), "prod".to_owned())].into(),
        shadow: true,
        stage: PolicyStage::Head.into(),
        starts_at: Some(1_700_000_000_000_000_000),
        expires_at: Some(1_700_003_600_000_000_000),
        windows: vec![WeekWindow {
            from_minute: 480,
            to_minute: 1080,
        }],
        max_spans_per_second: Some(500),
        max_bytes_per_second: Some(1_000_000),
        recommendation: "r-17".into(),
        rule: Some(message(Rule::Latency(LatencyRule {
            above_ns: SECOND,
            up_to_ns: Some(5 * SECOND),
        }))),
    }
}

fn every_rule() -> Vec<Rule> {
    let mut rules = conditions();
    rules.extend(samplers());
    let flags = Some(Box::new(message(FLAGS)));
    let part = |name: &str, share, rule| CompositePart {
        name: name.into(),
        share,
        rule: Some(message(rule)),
    };
    let errors = Rule::StatusCode(StatusCodeRule {
        status_codes: vec![SpanStatus::Error.into()],
    });
    rules.extend([
        and(vec![ALWAYS, FLAGS]),
        Rule::Not(Box::new(NotRule { policy: flags })),
        Rule::Drop(DropRule {
            policies: messages([ALWAYS, FLAGS]),
        }),
        Rule::Composite(CompositeRule {
            spans_per_second: 1000,
            parts: vec![
                part("errors", Some(500_000_000), errors),
                part("rest", None, ALWAYS),
            ],
        }),
        first_match(),
        Rule::Extension(ExtensionRule {
            name: "acme".into(),
            settings: [("level".to_owned(), "3".to_owned())].into(),
        }),
    ]);
    rules.extend(algorithms().map(|algorithm| Rule::Adaptive(adaptive(algorithm))));
    rules
}

fn conditions() -> Vec<Rule> {
    let string = |enabled_regex_matching, cache_max_size, invert_match| {
        Rule::StringAttribute(StringAttributeRule {
            key: "http.route".into(),
            values: texts(&["/a", "/b"]),
            enabled_regex_matching,
            cache_max_size,
            invert_match,
        })
    };
    let ottl = |error_mode: OttlErrorMode| {
        Rule::OttlCondition(OttlConditionRule {
            error_mode: error_mode.into(),
            span: texts(&["attributes[\"a\"] == 1"]),
            span_event: texts(&["name == \"exception\""]),
        })
    };
    vec![
        ALWAYS,
        Rule::Latency(LatencyRule {
            above_ns: SECOND,
            up_to_ns: None,
        }),
        Rule::StatusCode(StatusCodeRule {
            status_codes: (1..=3).collect(),
        }),
        string(false, 0, false),
        string(true, 128, true),
        Rule::NumericAttribute(NumericAttributeRule {
            key: "size".into(),
            min_value: Some(-5),
            max_value: Some(i64::MAX),
            invert_match: true,
        }),
        Rule::BooleanAttribute(BooleanAttributeRule {
            key: "force".into(),
            value: true,
            invert_match: true,
        }),
        Rule::TraceState(TraceStateRule {
            key: "vendor".into(),
            values: texts(&["x"]),
        }),
        FLAGS,
        Rule::SpanCount(SpanCountRule {
            min_spans: 2,
            max_spans: Some(9),
        }),
        ottl(OttlErrorMode::Ignore),
        ottl(OttlErrorMode::Silent),
        ottl(OttlErrorMode::Propagate),
        Rule::Traceql(TraceqlRule {
            query: "{ span.http.route = \"/a\" }".into(),
        }),
    ]
}

fn samplers() -> Vec<Rule> {
    let group_by = || texts(&["service.name"]);
    let diversity = |fingerprint| {
        Rule::Diversity(DiversityRule {
            window_ns: 900 * SECOND,
            per_window: 1,
            fingerprint,
            attributes: texts(&["http.route"]),
        })
    };
    let volumetric = |volume| {
        Rule::Volumetric(VolumetricRule {
            share: 100_000_000,
            volume,
            group_by: group_by(),
        })
    };
    let mut rules = vec![
        Rule::RateLimiting(RateLimitingRule {
            spans_per_second: 100,
            burst_capacity: Some(300),
        }),
        Rule::BytesLimiting(BytesLimitingRule {
            bytes_per_second: 1_000_000,
            burst_capacity: None,
        }),
    ];
    rules.extend((1..=4).map(diversity));
    rules.extend((1..=3).map(volumetric));
    rules.push(Rule::Anomaly(AnomalyRule {
        detectors: (1..=8).collect(),
        min_latency_ns: 50_000_000,
        min_change: 200_000_000,
        false_discovery: 50_000_000,
        confirm_ns: 120 * SECOND,
        hold_ns: 600 * SECOND,
        cooldown_ns: 1800 * SECOND,
        extra_spans_per_second: 200,
        group_by: group_by(),
        max_share: 0,
    }));
    rules.extend([None, Some("tier 2".to_owned())].map(|hash_salt| {
        Rule::Probabilistic(ProbabilisticRule {
            share: 125_000_000,
            hash_salt,
        })
    }));
    rules
}

fn adaptive(algorithm: Algorithm) -> AdaptiveRule {
    AdaptiveRule {
        algorithm: Some(algorithm),
        keys: texts(&["http.route", "http.response.status_code"]),
        max_keys: 500,
        use_trace_length: true,
    }
}

fn algorithms() -> [Algorithm; 8] {
    let average = Some(MovingAverage {
        interval_ns: 15 * SECOND,
        weight: 500_000_000,
        age_out: 500_000_001,
        burst_thousandths: 2000,
        burst_delay: 3,
    });
    let (one_in, spans_per_second, interval_ns) = (10, 100, 30 * SECOND);
    [
        Algorithm::Deterministic(DeterministicRate { one_in }),
        Algorithm::Dynamic(DynamicRate {
            one_in,
            interval_ns,
        }),
        Algorithm::EmaDynamic(EmaDynamicRate { one_in, average }),
        Algorithm::EmaThroughput(EmaThroughputRate {
            spans_per_second,
            initial_one_in: 7,
            average,
        }),
        Algorithm::WindowedThroughput(WindowedThroughputRate {
            spans_per_second,
            update_ns: SECOND,
            lookback_ns: interval_ns,
        }),
        Algorithm::TotalThroughput(TotalThroughputRate {
            spans_per_second,
            interval_ns,
        }),
        Algorithm::Percentage(AdaptivePercentageRate { share: 50_000_000 }),
        Algorithm::Throughput(AdaptiveThroughputRate { spans_per_second }),
    ]
}

fn first_match() -> Rule {
    let condition = |condition| MatchCondition {
        condition: Some(condition),
    };
    let compare = |(operator, datatype)| {
        condition(Condition::Compare(MatchCompare {
            fields: texts(&["root.http.route", "b"]),
            operator,
            values: texts(&["1"]),
            datatype,
        }))
    };
    let datatypes = (1..=4).cycle();
    let mut conditions: Vec<MatchCondition> = (1..=15).zip(datatypes).map(compare).collect();
    conditions.push(condition(Condition::Ottl("name == \"a\"".into())));
    conditions.push(condition(Condition::Traceql("{ name = \"a\" }".into())));
    let action = |action| {
        Some(MatchAction {
            action: Some(action),
        })
    };
    let case = |scope: MatchScope, conditions, does| MatchCase {
        name: "case".into(),
        scope: scope.into(),
        conditions,
        action: action(does),
    };
    let rate = Algorithm::Deterministic(DeterministicRate { one_in: 3 });
    let adaptively = Action::KeepAdaptively(adaptive(rate));
    Rule::FirstMatch(FirstMatchRule {
        cases: vec![
            case(MatchScope::AnySpan, conditions, Action::Keep(MatchKeep {})),
            case(MatchScope::SameSpan, Vec::new(), Action::KeepOneIn(7)),
            case(MatchScope::SameSpan, Vec::new(), adaptively),
            case(MatchScope::AnySpan, Vec::new(), Action::Pass(MatchPass {})),
        ],
        otherwise: action(Action::Drop(MatchDrop {})),
    })
}
