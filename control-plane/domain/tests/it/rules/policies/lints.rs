//! Tests of the warnings that `lint` reports for a set of sampling policies.

use takt_control_stored::{
    BooleanAttributeRule, NumericAttributeRule, PolicyStage, ProbabilisticRule, SpanCountRule,
    SpanStatus, StatusCodeRule, StringAttributeRule, WeekWindow,
};
use takt_domain::policies::{FindingKind, Rule, Spec, lint};
use takt_model::UnixNano;

use super::{
    SECOND, always, and, drop_all, limited, longer, not, percent, share, slow, spec as rule,
};

/// Returns the findings in order, as `policy: CODE` or `policy: CODE other`. Omits those about unimplemented features.
fn findings(set: &[Spec]) -> Vec<String> {
    let findings = lint(set, UnixNano(1000)).into_iter();
    let findings = findings.filter(|finding| finding.kind != FindingKind::NotCarriedOut);
    let shown = findings.map(|finding| {
        let because_of = finding.because_of.map(|name| format!(" {name}"));
        let because_of = because_of.unwrap_or_default();
        format!("{}: {}{because_of}", finding.policy, finding.kind.name())
    });
    shown.collect()
}

#[test]
fn a_sensible_set_has_no_findings() {
    let set = [
        rule("errors", statuses(&[SpanStatus::Error])),
        slow("slow"),
        share("some", 5),
        rule("health", drop_all([route(&["/health"])])),
    ];
    assert_eq!(findings(&set), Vec::<String>::new());
    assert_eq!(findings(&[]), Vec::<String>::new());
}

#[test]
fn a_narrower_policy_beside_a_wider_one_is_unreachable() {
    let wide = latency("wide", SECOND / 2, None);
    assert_eq!(findings(&[slow("slow"), wide]), ["slow: UNREACHABLE wide"]);
    let pairs = [
        (share("p", 5), share("wide", 10)),
        (
            rule("p", route(&["/a"])),
            rule("wide", route(&["/a", "/b"])),
        ),
        (
            rule("p", pattern(&["^/a"])),
            rule("wide", pattern(&["^/a", "^/b"])),
        ),
        (
            numbers("p", Some(5), Some(6)),
            numbers("wide", Some(5), None),
        ),
        (spans("p", 5, Some(6)), spans("wide", 5, None)),
        (
            rule("p", and([route(&["/a"]), percent(5)])),
            rule("wide", route(&["/a"])),
        ),
        (
            rule("p", not(route(&["/a", "/b"]))),
            rule("wide", inverted(&["/a"])),
        ),
        (limited("p", 5), share("wide", 100)),
    ];
    for (narrow, wide) in pairs {
        let found = findings(&[narrow, wide]);
        assert!(
            found.contains(&"p: UNREACHABLE wide".to_owned()),
            "{found:?}"
        );
        assert!(
            !found.contains(&"wide: UNREACHABLE p".to_owned()),
            "{found:?}"
        );
    }
}

#[test]
fn what_is_not_certain_is_not_said() {
    let pairs = [
        (
            rule("p", pattern(&["^/a$"])),
            rule("q", route(&["/a", "/b"])),
        ),
        (
            numbers("p", Some(1), Some(5)),
            numbers("q", Some(2), Some(6)),
        ),
        (latency("p", 1, Some(9)), latency("q", 2, Some(10))),
        (limited("p", 5), limited("q", 6)),
        (share("p", 5), salted("q", 10)),
        // The broader policy is a shadow policy, or has a budget, a schedule or another stage, so it covers nothing.
        (
            slow("p"),
            Spec {
                shadow: true,
                ..latency("q", 1, None)
            },
        ),
        (
            slow("p"),
            Spec {
                max_spans_per_second: Some(5),
                ..latency("q", 1, None)
            },
        ),
        (
            slow("p"),
            Spec {
                expires_at: Some(2000),
                ..latency("q", 1, None)
            },
        ),
        (
            slow("p"),
            Spec {
                windows: vec![office_hours()],
                ..latency("q", 1, None)
            },
        ),
        (
            share("p", 5),
            Spec {
                stage: PolicyStage::Head.into(),
                ..share("q", 10)
            },
        ),
    ];
    for (one, other) in pairs {
        assert_eq!(findings(&[one, other]), Vec::<String>::new());
    }
}

#[test]
fn what_keeps_nothing_is_unreachable() {
    assert_eq!(findings(&[share("p", 0), slow("slow")]), ["p: UNREACHABLE"]);
    let none = and([route(&["/a"]), percent(0)]);
    assert_eq!(
        findings(&[rule("p", none), slow("slow")]),
        ["p: UNREACHABLE"]
    );
}

#[test]
fn a_policy_that_drops_shadows_what_it_takes() {
    let drop = rule("drop", drop_all([route(&["/a", "/b"])]));
    let set = [
        drop,
        rule("p", and([route(&["/a"]), longer(SECOND, None)])),
        rule("q", route(&["/a", "/c"])),
        slow("slow"),
    ];
    assert_eq!(findings(&set), ["p: SHADOWED drop"]);
    let narrow = rule("drop", drop_all([route(&["/a"]), count(9, None)]));
    assert_eq!(
        findings(&[narrow, rule("p", route(&["/a"]))]),
        Vec::<String>::new()
    );
}

#[test]
fn conditions_that_exclude_each_other_are_contradictory() {
    let both = |a, b| [rule("p", and([a, b])), slow("slow")];
    for (a, b) in [
        (longer(5, None), longer(1, Some(5))),
        (count(1, Some(4)), count(5, None)),
        (route(&["/a"]), not(route(&["/a", "/b"]))),
        (flag(true), not(flag(true))),
    ] {
        assert_eq!(findings(&both(a, b)), ["p: CONTRADICTORY"]);
    }
    // There is no contradiction, because the attribute can be true on one span and false on another.
    assert_eq!(
        findings(&both(flag(true), flag(false))),
        Vec::<String>::new()
    );
    let apart = both(range(Some(1), Some(2)), range(Some(5), None));
    assert_eq!(findings(&apart), Vec::<String>::new());
    let drop = drop_all([longer(5, None), longer(1, Some(5))]);
    assert_eq!(
        findings(&[rule("p", drop), slow("slow")]),
        ["p: CONTRADICTORY"]
    );
}

#[test]
fn drafts_may_be_invalid() {
    assert_eq!(
        findings(&[numbers("p", Some(2), Some(1)), slow("slow")]),
        ["p: CONTRADICTORY"]
    );
    assert_eq!(findings(&[limited("p", 0), slow("slow")]), ["p: INVALID"]);
    assert_eq!(
        findings(&[slow("p"), latency("p", 1, None)])[0],
        "p: INVALID"
    );
}

#[test]
fn what_is_over_is_said_and_no_reason_for_anything() {
    let over = Spec {
        expires_at: Some(1000),
        ..always("over")
    };
    assert_eq!(
        findings(&[over, slow("slow")]),
        ["over: EXPIRED", "over: BROAD"]
    );
}

#[test]
fn of_two_that_are_the_same_the_later_by_name_is_the_duplicate() {
    assert_eq!(findings(&[slow("b"), slow("a")]), ["b: DUPLICATE a"]);
}

#[test]
fn a_set_keeps_nothing_only_if_it_drops_every_trace() {
    let drop = || rule("drop", drop_all([route(&["/a"])]));
    assert_eq!(findings(&[drop()]), Vec::<String>::new());
    assert_eq!(findings(&[drop(), share("p", 0)]), ["p: UNREACHABLE"]);
    assert_eq!(
        findings(&[drop(), rule("p", route(&["/a"]))]),
        [": KEEPS_NOTHING", "p: SHADOWED drop"]
    );
    let all = || rule("all", drop_all([super::ALWAYS]));
    assert_eq!(findings(&[all()]), [": KEEPS_NOTHING", "all: BROAD"]);
    let shadow = Spec {
        shadow: true,
        ..all()
    };
    assert_eq!(findings(&[shadow]), ["all: BROAD"]);
}

#[test]
fn broad_and_mistaken_policies_are_pointed_out() {
    let unset = statuses(&[SpanStatus::Unset, SpanStatus::Error]);
    assert_eq!(findings(&[rule("p", unset)]), ["p: BROAD"]);
    assert_eq!(
        findings(&[rule("p", route(&["^/api/.*"]))]),
        ["p: PATTERN_AS_TEXT"]
    );
    let of = |key: &str| {
        let flag = Rule::BooleanAttribute(BooleanAttributeRule {
            key: key.to_owned(),
            ..Default::default()
        });
        findings(&[rule("p", flag)])
    };
    assert_eq!(of("resource.service.name"), ["p: UNREACHABLE"]);
    assert_eq!(of("span.kind"), Vec::<String>::new());
}

#[test]
fn what_nobody_carries_out_is_said_with_what_follows_from_it() {
    let outside = rule(
        "p",
        Rule::Extension(takt_control_stored::ExtensionRule {
            name: "mine".into(),
            ..Default::default()
        }),
    );
    let at_the_head = Spec {
        stage: PolicyStage::Head.into(),
        ..numbers("p", Some(5), None)
    };
    let shadow = Spec {
        shadow: true,
        ..outside.clone()
    };
    for (spec, follows) in [
        (outside, "all of the tenant's traces are kept"),
        (at_the_head, "this policy has no effect"),
        (shadow, "this policy's matches are not counted"),
    ] {
        let found = lint(&[spec, slow("slow")], UnixNano(1000));
        let mut found = found
            .iter()
            .filter(|finding| finding.kind == FindingKind::NotCarriedOut);
        let message = &found.next().unwrap().message;
        assert!(message.contains(follows), "{message}");
    }
}

fn statuses(statuses: &[SpanStatus]) -> Rule {
    let status_codes = statuses.iter().map(|status| i32::from(*status)).collect();
    Rule::StatusCode(StatusCodeRule { status_codes })
}

fn latency(name: &str, above_ns: u64, up_to_ns: Option<u64>) -> Spec {
    rule(name, longer(above_ns, up_to_ns))
}

fn range(min_value: Option<i64>, max_value: Option<i64>) -> Rule {
    Rule::NumericAttribute(NumericAttributeRule {
        key: "size".to_owned(),
        min_value,
        max_value,
        invert_match: false,
    })
}

fn numbers(name: &str, min: Option<i64>, max: Option<i64>) -> Spec {
    rule(name, range(min, max))
}

fn count(min_spans: u64, max_spans: Option<u64>) -> Rule {
    Rule::SpanCount(SpanCountRule {
        min_spans,
        max_spans,
    })
}

fn spans(name: &str, min: u64, max: Option<u64>) -> Spec {
    rule(name, count(min, max))
}

fn salted(name: &str, percent: u32) -> Spec {
    let sampler = ProbabilisticRule {
        share: percent * 10_000_000,
        hash_salt: Some("tier 2".into()),
    };
    rule(name, Rule::Probabilistic(sampler))
}

fn strings(values: &[&str], enabled_regex_matching: bool, invert_match: bool) -> Rule {
    Rule::StringAttribute(StringAttributeRule {
        key: "http.route".into(),
        values: values.iter().map(|value| (*value).to_owned()).collect(),
        enabled_regex_matching,
        cache_max_size: 0,
        invert_match,
    })
}

fn route(values: &[&str]) -> Rule {
    strings(values, false, false)
}

fn inverted(values: &[&str]) -> Rule {
    strings(values, false, true)
}

fn pattern(values: &[&str]) -> Rule {
    strings(values, true, false)
}

fn flag(value: bool) -> Rule {
    Rule::BooleanAttribute(BooleanAttributeRule {
        key: "force".to_owned(),
        value,
        invert_match: false,
    })
}

fn office_hours() -> WeekWindow {
    WeekWindow {
        from_minute: 480,
        to_minute: 1080,
    }
}
