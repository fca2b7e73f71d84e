//! Tests of the validation of a single sampling policy.

use takt_control_stored::adaptive_rule::Algorithm;
use takt_control_stored::match_action::Action;
use takt_control_stored::match_condition::Condition;
use takt_control_stored::{
    AdaptiveRule, CompositePart, CompositeRule, DeterministicRate, FirstMatchRule, MatchAction,
    MatchCase, MatchCompare, MatchCondition, MatchDatatype as Datatype, MatchOperator as Operator,
    MatchPass, MatchScope, NumericAttributeRule, OttlConditionRule, PolicyStage, SpanCountRule,
    StringAttributeRule, TraceqlRule, WeekWindow, WindowedThroughputRate,
};
use takt_domain::policies::{FieldError, Rule, Spec, check};

use super::{
    ALWAYS, FLAGS, always, and, create, drop_all, limited, longer, message, not, per_second,
    percent, spec, tenant,
};
use crate::rules::given::given;

fn wrong(spec: Spec) -> (String, FieldError) {
    let wrong = check(&spec).unwrap_err();
    (wrong.path, wrong.error)
}

/// Returns the field path and the reason code of the validation error for an invalid rule.
fn reason(rule: Rule) -> (String, &'static str) {
    let (path, fault) = wrong(spec("p", rule));
    (path, fault.reason())
}

#[test]
fn a_bad_policy_is_refused_with_its_field_and_reason() {
    let refusal = given([tenant()]).when(create(limited("p", 0))).refusal();
    assert_eq!(refusal.details().reason, "POLICY_FIELD_OUT_OF_RANGE");
    assert_eq!(refusal.details().field, Some("spec"));
    assert_eq!(
        refusal.to_string(),
        "policy `p`: `rule.rate_limiting.per_second`: \
         is 0, but must be between 1 and 1000000000000"
    );
}

#[test]
fn names_are_words() {
    let fault = |name: &str| wrong(always(name)).1.reason();
    assert_eq!(fault(""), "POLICY_FIELD_EMPTY");
    assert_eq!(fault("12"), "POLICY_NAME_IS_NUMBER");
    assert_eq!(fault(" a"), "POLICY_FIELD_CHARACTERS");
    assert_eq!(fault("a\nb"), "POLICY_FIELD_CHARACTERS");
    assert_eq!(fault(&"x".repeat(129)), "POLICY_FIELD_TOO_LONG");
    check(&always("keep errors (checkout)")).unwrap();
}

#[test]
fn times_have_an_order() {
    let never = Spec {
        starts_at: Some(5),
        expires_at: Some(5),
        ..always("p")
    };
    assert_eq!(wrong(never).0, "expires_at");
    let within = |from_minute, to_minute| Spec {
        windows: vec![WeekWindow {
            from_minute,
            to_minute,
        }],
        ..always("p")
    };
    assert_eq!(wrong(within(5, 5)).1.reason(), "POLICY_RANGE_EMPTY");
    assert_eq!(
        wrong(within(0, 10_081)).1.reason(),
        "POLICY_FIELD_OUT_OF_RANGE"
    );
    check(&within(0, 10_080)).unwrap();
}

#[test]
fn ranges_hold_something() {
    let latency = |above_ns, up_to_ns| longer(above_ns, Some(up_to_ns));
    // The lower limit is exclusive.
    assert_eq!(reason(latency(5, 5)).1, "POLICY_RANGE_EMPTY");
    check(&spec("p", latency(5, 6))).unwrap();
    let numbers = |min_value, max_value| {
        Rule::NumericAttribute(NumericAttributeRule {
            key: "k".to_owned(),
            min_value,
            max_value,
            invert_match: false,
        })
    };
    assert_eq!(reason(numbers(None, None)).1, "POLICY_RANGE_MISSING");
    assert_eq!(
        reason(numbers(Some(2), Some(1))),
        (
            "rule.numeric_attribute.max_value".into(),
            "POLICY_RANGE_EMPTY"
        )
    );
    check(&spec("p", numbers(Some(i64::MIN), Some(i64::MIN)))).unwrap();
    let spans = |min_spans, max| {
        Rule::SpanCount(SpanCountRule {
            min_spans,
            max_spans: Some(max),
        })
    };
    assert_eq!(reason(spans(3, 2)).1, "POLICY_RANGE_EMPTY");
}

#[test]
fn regular_expressions_compile_and_are_bounded() {
    let pattern = |pattern: &str| {
        Rule::StringAttribute(StringAttributeRule {
            key: "http.route".into(),
            values: [pattern.to_owned()].into(),
            enabled_regex_matching: true,
            ..StringAttributeRule::default()
        })
    };
    check(&spec("p", pattern("^/api/v[0-9]+/"))).unwrap();
    let (path, fault) = wrong(spec("p", pattern("(")));
    assert_eq!(path, "rule.string_attribute.values");
    assert_eq!(
        fault.to_string(),
        "is not a valid regular expression: unclosed group"
    );
    assert_eq!(
        reason(pattern("(a{1000}){1000}")).1,
        "POLICY_PATTERN_INVALID"
    );
    assert_eq!(
        reason(pattern(&"x".repeat(1025))).1,
        "POLICY_FIELD_TOO_LONG"
    );
}

#[test]
fn expressions_balance() {
    let query = |query: &str| {
        let query = query.into();
        Rule::Traceql(TraceqlRule { query })
    };
    for good in [
        r#"{ span.http.route = "/a}" && duration > 1s }"#,
        "{ name =~ `(` } | count() > 3",
        r#"({ .a = "\"" }) >> { .b = 1 }"#,
    ] {
        check(&spec("p", query(good))).unwrap();
    }
    for bad in ["{ .a = 1 ", "{ .a = 1 )", "}", r#"{ .a = "x }"#] {
        assert_eq!(
            reason(query(bad)).1,
            "POLICY_EXPRESSION_UNBALANCED",
            "{bad}"
        );
    }
    assert_eq!(reason(query(" ")).1, "POLICY_FIELD_EMPTY");
    assert_eq!(reason(query(&"x".repeat(4097))).1, "POLICY_FIELD_TOO_LONG");
    let ottl = Rule::OttlCondition(OttlConditionRule {
        span_event: vec!["IsMatch(name, \"x\"".into()],
        ..OttlConditionRule::default()
    });
    assert_eq!(
        reason(ottl),
        (
            "rule.ottl_condition.span_event".into(),
            "POLICY_EXPRESSION_UNBALANCED"
        )
    );
}

#[test]
fn what_keeps_by_chance_or_budget_is_neither_inverted_nor_dropped() {
    let half = || percent(50);
    for rule in [
        not(half()),
        drop_all([half()]),
        drop_all([and([ALWAYS, half()])]),
        not(per_second(5)),
    ] {
        assert_eq!(reason(rule).1, "POLICY_RULE_MISPLACED");
    }
    let both = and([FLAGS, half(), per_second(5)]);
    check(&spec("p", both)).unwrap();
}

#[test]
fn a_veto_and_a_budget_are_policies_of_their_own() {
    let drop = drop_all([FLAGS]);
    assert_eq!(
        reason(and([ALWAYS, drop])),
        ("rule.and.policies[1].drop".into(), "POLICY_RULE_MISPLACED")
    );
    let composite = composite([Some(50)]);
    assert_eq!(reason(and([composite])).1, "POLICY_RULE_MISPLACED");
}

#[test]
fn rules_are_not_nested_for_ever() {
    let mut rule = FLAGS;
    for _ in 0..6 {
        rule = not(rule);
    }
    assert_eq!(reason(rule).1, "POLICY_RULE_TOO_DEEP");
    let wide = and(vec![FLAGS; 64]);
    assert_eq!(reason(wide), ("rule".into(), "POLICY_FIELD_TOO_MANY"));
    assert_eq!(reason(and([])).1, "POLICY_FIELD_EMPTY");
}

#[test]
fn the_shares_of_a_budget_come_to_the_whole_at_most() {
    check(&spec("p", composite([Some(60), Some(40)]))).unwrap();
    check(&spec("p", composite([Some(60), None, None]))).unwrap();
    assert_eq!(
        reason(composite([Some(60), Some(41)])).1,
        "POLICY_SHARES_TOO_LARGE"
    );
    // The explicit percentages leave no budget for the part that has none.
    assert_eq!(
        reason(composite([Some(60), Some(40), None])).1,
        "POLICY_SHARES_TOO_LARGE"
    );
    assert_eq!(
        reason(composite([Some(0)])),
        (
            "rule.composite.parts[0].share".into(),
            "POLICY_FIELD_OUT_OF_RANGE"
        )
    );
}

#[test]
fn cases_compare_what_can_be_compared() {
    for good in [
        any(
            Operator::In,
            &["http.status"],
            &["500", "-3"],
            Datatype::Integer,
        ),
        any(
            Operator::Greater,
            &["a", "root.b"],
            &["-12.50"],
            Datatype::Decimal,
        ),
        any(Operator::Exists, &["a"], &[], Datatype::String),
        any(Operator::HasRootSpan, &[], &["true"], Datatype::String),
        any(Operator::Matches, &["a"], &["^x"], Datatype::Integer),
    ] {
        check(&spec("p", good)).unwrap();
    }
}

#[test]
fn cases_do_not_compare_what_cannot_be_compared() {
    use Datatype::{Boolean, Decimal, Integer, String};
    let same = MatchScope::SameSpan;
    for (bad, why) in [
        (
            any(Operator::Equal, &["a"], &["1e3"], Decimal),
            "POLICY_VALUE_UNREADABLE",
        ),
        (
            any(Operator::Equal, &["a"], &["yes"], Boolean),
            "POLICY_VALUE_UNREADABLE",
        ),
        (
            any(Operator::Equal, &["a"], &["1", "2"], Integer),
            "POLICY_OPERANDS",
        ),
        (
            any(Operator::Equal, &[], &["1"], Integer),
            "POLICY_OPERANDS",
        ),
        (
            any(Operator::NotExists, &["a"], &["1"], String),
            "POLICY_OPERANDS",
        ),
        (
            any(Operator::NotIn, &["a"], &[], String),
            "POLICY_FIELD_EMPTY",
        ),
        (
            any(Operator::Matches, &["a"], &["("], String),
            "POLICY_PATTERN_INVALID",
        ),
        (
            case(same, Operator::HasRootSpan, &[], &["true"], String),
            "POLICY_OPERANDS",
        ),
    ] {
        let (path, reason) = reason(bad);
        assert_eq!(reason, why);
        assert!(
            path.starts_with("rule.first_match.cases[0].conditions[0]."),
            "{path}"
        );
    }
}

#[test]
fn adaptive_rates_have_bounds() {
    let adaptive = |algorithm| {
        Rule::Adaptive(AdaptiveRule {
            algorithm: Some(algorithm),
            keys: vec!["http.route".into()],
            max_keys: 500,
            use_trace_length: false,
        })
    };
    let windowed = |update_ns, lookback_ns| {
        adaptive(Algorithm::WindowedThroughput(WindowedThroughputRate {
            spans_per_second: 10,
            update_ns,
            lookback_ns,
        }))
    };
    let second = 1_000_000_000;
    check(&spec("p", windowed(second, 30 * second))).unwrap();
    assert_eq!(
        reason(windowed(second, second / 2)),
        (
            "rule.adaptive.algorithm.lookback_ns".into(),
            "POLICY_RANGE_EMPTY"
        )
    );
    assert_eq!(reason(windowed(0, second)).1, "POLICY_FIELD_OUT_OF_RANGE");
    assert_eq!(
        reason(adaptive(Algorithm::Deterministic(DeterministicRate {
            one_in: 0
        })))
        .1,
        "POLICY_FIELD_OUT_OF_RANGE"
    );
}

#[test]
fn the_head_knows_little() {
    let head = |rule| Spec {
        stage: PolicyStage::Head.into(),
        ..spec("p", rule)
    };
    check(&head(and([per_second(1), percent(5)]))).unwrap();
    let (path, fault) = wrong(head(not(longer(1, None))));
    assert_eq!(
        (path.as_str(), fault.reason()),
        ("rule.latency", "POLICY_RULE_MISPLACED")
    );
}

fn composite<const N: usize>(percents: [Option<u32>; N]) -> Rule {
    let parts = percents
        .into_iter()
        .enumerate()
        .map(|(number, percent)| CompositePart {
            name: format!("part {number}"),
            share: percent.map(|percent| percent * 10_000_000),
            rule: Some(message(ALWAYS)),
        });
    Rule::Composite(CompositeRule {
        spans_per_second: 100,
        parts: parts.collect(),
    })
}

fn any(operator: Operator, fields: &[&str], values: &[&str], datatype: Datatype) -> Rule {
    case(MatchScope::AnySpan, operator, fields, values, datatype)
}

fn case(
    scope: MatchScope,
    operator: Operator,
    fields: &[&str],
    values: &[&str],
    datatype: Datatype,
) -> Rule {
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    let compare = Condition::Compare(MatchCompare {
        fields: texts(fields),
        operator: operator.into(),
        values: texts(values),
        datatype: datatype.into(),
    });
    let action = |action| {
        Some(MatchAction {
            action: Some(action),
        })
    };
    Rule::FirstMatch(FirstMatchRule {
        cases: vec![MatchCase {
            name: "case".into(),
            scope: scope.into(),
            conditions: vec![MatchCondition {
                condition: Some(compare),
            }],
            action: action(Action::KeepOneIn(10)),
        }],
        otherwise: action(Action::Pass(MatchPass {})),
    })
}
