//! Property tests of replacing and linting random sets of sampling policies.

use std::collections::BTreeMap;

use proptest::prelude::*;
use takt_control_stored::{
    AndRule, BooleanAttributeRule, CompositePart, CompositeRule, DropRule, NumericAttributeRule,
    PolicyRule, ProbabilisticRule, SpanCountRule, SpanStatus, StatusCodeRule, StringAttributeRule,
};
use takt_domain::policies::{DesiredPolicy, Policies, PolicyId, Rule, Spec, check, lint};
use takt_domain::{Command, State};
use takt_model::UnixNano;

use super::{
    ALWAYS, and, drop_all, id, longer, message, not, per_second, replace, spec as spec_of, tenant,
    wanted,
};
use crate::rules::given::given;

proptest! {
    /// After `Replace`, the set equals the desired one, and repeating the command produces no events.
    #[test]
    fn a_replaced_set_is_what_was_wanted(first in wishes(), second in wishes()) {
        let begun = set(given([tenant()]).when(replace(first.clone(), None)).after());
        let events = given([tenant()]).when(replace(first, None)).after();
        let after = decide_and_apply(events, &replace(second.clone(), None));
        let now: BTreeMap<String, Spec> = set(after.clone()).into_iter().map(|(_, spec)| (spec.name.clone(), spec)).collect();
        let then = second.iter().map(|wanted| (wanted.spec.name.clone(), wanted.spec.clone())).collect();
        prop_assert_eq!(&now, &then);
        // A policy that keeps its name also keeps its number.
        let numbers: BTreeMap<String, PolicyId> = set(after.clone()).into_iter().map(|(id, spec)| (spec.name, id)).collect();
        for (id, spec) in begun {
            if let Some(number) = numbers.get(&spec.name) {
                prop_assert_eq!(*number, id);
            }
        }
        prop_assert_eq!(decide(&after, &replace(second, None)), vec![]);
        // The expiry index equals the one rebuilt from the stored sets.
        let sets = after.policies.sets().map(|(tenant, set)| (tenant.clone(), set.clone()));
        prop_assert_eq!(&Policies::from_sets(sets), &after.policies);
    }

    /// The order of the desired policies does not affect the events of `Replace`.
    #[test]
    fn a_wish_has_no_order(first in wishes(), wish in wishes().prop_shuffle(), seed in any::<u64>()) {
        let state = given([tenant()]).when(replace(first, None)).after();
        let mut other = wish.clone();
        let at = usize::try_from(seed % (wish.len() as u64 + 1)).unwrap();
        other.rotate_left(at.min(wish.len()));
        prop_assert_eq!(decide(&state, &replace(wish, None)), decide(&state, &replace(other, None)));
    }

    /// `lint` returns the same findings for any order of the policies, and does not panic on invalid ones.
    #[test]
    fn lint_is_the_same_whatever_the_order(specs in prop::collection::vec(spec(), 0..8).prop_shuffle(), now in any::<u64>()) {
        let mut other = specs.clone();
        other.reverse();
        prop_assert_eq!(lint(&specs, UnixNano(now)), lint(&other, UnixNano(now)));
    }

    /// Removing a policy that `lint` reports as unreachable, shadowed, duplicate or contradictory changes no decision,
    /// unless it is the last one that can keep traces.
    #[test]
    fn what_is_unreachable_makes_no_difference(rules in akin(), traces in prop::collection::vec(trace(), 16)) {
        let specs: Vec<Spec> = rules.into_iter().enumerate().map(|(number, rule)| spec_of(&format!("p{number}"), rule)).collect();
        let specs: Vec<Spec> = specs.into_iter().filter(|spec| check(spec).is_ok()).collect();
        for finding in lint(&specs, UnixNano(0)) {
            let superfluous = ["UNREACHABLE", "SHADOWED", "DUPLICATE", "CONTRADICTORY"];
            if !superfluous.contains(&finding.kind.name()) {
                continue;
            }
            let without: Vec<Spec> = specs.iter().filter(|spec| spec.name != finding.policy).cloned().collect();
            if keeps_by_default(&specs) != keeps_by_default(&without) {
                continue;
            }
            for trace in &traces {
                prop_assert_eq!(decided(&specs, trace), decided(&without, trace), "{:?}", finding);
            }
        }
    }
}

/// The properties of a trace that the rules in these tests examine.
#[derive(Debug, Clone)]
struct Trace {
    nanos: u64,
    spans: u64,
    statuses: Vec<SpanStatus>,
    text: Vec<String>,
    numbers: Vec<i64>,
    flags: Vec<bool>,
    randomness: u64,
}

/// A trace is kept if no policy drops it, and either a policy keeps it or none can keep traces.
fn decided(specs: &[Spec], trace: &Trace) -> bool {
    let rules = specs.iter().map(|spec| said(spec.rule.as_ref().unwrap()));
    let matching: Vec<&Rule> = rules.filter(|rule| keeps(rule, trace)).collect();
    let is_dropped = matching.iter().any(|rule| matches!(rule, Rule::Drop(_)));
    !is_dropped && (!matching.is_empty() || keeps_by_default(specs))
}

fn keeps_by_default(specs: &[Spec]) -> bool {
    !specs
        .iter()
        .any(|spec| can_keep(spec.rule.as_ref().unwrap()))
}

fn can_keep(rule: &PolicyRule) -> bool {
    match said(rule) {
        Rule::Drop(_) => false,
        Rule::Probabilistic(rule) => rule.share > 0,
        Rule::And(rule) => rule.policies.iter().all(can_keep),
        Rule::Composite(rule) => rule
            .parts
            .iter()
            .any(|part| can_keep(part.rule.as_ref().unwrap())),
        _ => true,
    }
}

fn said(message: &PolicyRule) -> &Rule {
    message.rule.as_ref().unwrap()
}

/// Returns whether `rule` matches `trace`. This is a simple reference implementation of the sampler.
fn keeps(rule: &Rule, trace: &Trace) -> bool {
    match rule {
        Rule::AlwaysSample(_) => true,
        Rule::Probabilistic(rule) => {
            let kept = (u128::from(rule.share) << 56) / 1_000_000_000;
            u128::from(trace.randomness) >= (1 << 56) - kept
        }
        Rule::Latency(rule) => {
            rule.above_ns < trace.nanos && rule.up_to_ns.is_none_or(|up_to| trace.nanos <= up_to)
        }
        Rule::StatusCode(rule) => rule
            .status_codes()
            .any(|status| trace.statuses.contains(&status)),
        Rule::StringAttribute(rule) => {
            let any = trace.text.iter().any(|text| rule.values.contains(text));
            any != rule.invert_match
        }
        Rule::NumericAttribute(rule) => {
            let range = rule.min_value.unwrap_or(i64::MIN)..=rule.max_value.unwrap_or(i64::MAX);
            trace.numbers.iter().any(|number| range.contains(number)) != rule.invert_match
        }
        Rule::BooleanAttribute(rule) => trace.flags.contains(&rule.value) != rule.invert_match,
        Rule::SpanCount(rule) => {
            rule.min_spans <= trace.spans && rule.max_spans.is_none_or(|max| trace.spans <= max)
        }
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => {
            policies.iter().all(|part| keeps(said(part), trace))
        }
        Rule::Not(rule) => !keeps(said(rule.policy.as_ref().unwrap()), trace),
        _ => false,
    }
}

fn decide(state: &State, command: &takt_domain::policies::Command) -> Vec<takt_domain::Event> {
    let facts = takt_domain::CommandContext {
        at: UnixNano(1),
        command: takt_domain::CommandId(uuid::Uuid::from_u128(2000)),
    };
    takt_domain::decide(state, &Command::Policy(command.clone()), &facts).unwrap()
}

fn decide_and_apply(mut state: State, command: &takt_domain::policies::Command) -> State {
    let events = decide(&state, command);
    state.apply(&crate::rules::given::batch(2000, state.revision.0, events));
    state
}

fn set(state: State) -> Vec<(PolicyId, Spec)> {
    let set = state.policies.for_tenant(&id()).into_iter();
    set.flat_map(|set| {
        set.policies
            .iter()
            .map(|(id, policy)| (*id, policy.spec.clone()))
    })
    .collect()
}

fn wishes() -> impl Strategy<Value = Vec<DesiredPolicy>> {
    let names = prop::collection::btree_map("[a-e]", valid(), 0..5);
    names.prop_map(|specs| {
        let named = specs
            .into_iter()
            .map(|(name, spec)| wanted(None, Spec { name, ..spec }));
        named.collect()
    })
}

fn valid() -> impl Strategy<Value = Spec> {
    let expires = prop::option::of(2_u64..5);
    let parts = (rule(), any::<bool>(), expires);
    parts.prop_filter_map(
        "only what makes sense by itself",
        |(rule, shadow, expires_at)| {
            let spec = Spec {
                shadow,
                expires_at,
                ..spec_of("p", rule)
            };
            check(&spec).is_ok().then_some(spec)
        },
    )
}

fn spec() -> impl Strategy<Value = Spec> {
    (
        prop::sample::select(vec!["", "a", "b", "c", "7"]),
        rule(),
        any::<bool>(),
        prop::option::of(any::<u64>()),
    )
        .prop_map(|(name, rule, shadow, expires_at)| Spec {
            shadow,
            expires_at,
            ..spec_of(name, rule)
        })
}

/// Generates a rule of any type, which may have nested rules.
fn rule() -> impl Strategy<Value = Rule> {
    compound(prop::strategy::Union::new(leaves()).boxed())
}

/// Generates rules from only one or two types, so that they often overlap.
fn akin() -> impl Strategy<Value = Vec<Rule>> {
    let kinds = prop::sample::subsequence((0..leaves().len()).collect::<Vec<_>>(), 1..3);
    kinds.prop_flat_map(|kinds| {
        let mut all = leaves().into_iter().map(Some).collect::<Vec<_>>();
        let some = kinds.into_iter().filter_map(|kind| all[kind].take());
        let leaf = prop::strategy::Union::new(some).boxed();
        prop::collection::vec(compound(leaf), 1..4)
    })
}

/// Returns one strategy for each type of simple rule. Each uses few distinct values, so that rules often overlap.
fn leaves() -> Vec<BoxedStrategy<Rule>> {
    let few = 0_u64..6;
    let number = || prop::option::of(0_i64..6);
    let status = prop::sample::select(vec![SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error]);
    let share = prop::sample::select(vec![0, 1, 500_000_000, 1_000_000_000]);
    let texts = prop::collection::btree_set("[ab]", 0..3);
    vec![
        Just(ALWAYS).boxed(),
        share
            .prop_map(|share| {
                let hash_salt = None;
                Rule::Probabilistic(ProbabilisticRule { share, hash_salt })
            })
            .boxed(),
        (few.clone(), prop::option::of(few.clone()))
            .prop_map(|(above_ns, up_to_ns)| longer(above_ns, up_to_ns))
            .boxed(),
        (few.clone(), prop::option::of(few.clone()))
            .prop_map(|(min_spans, max_spans)| {
                Rule::SpanCount(SpanCountRule {
                    min_spans,
                    max_spans,
                })
            })
            .boxed(),
        prop::collection::btree_set(status, 0..4)
            .prop_map(|codes| {
                let status_codes = codes.into_iter().map(i32::from).collect();
                Rule::StatusCode(StatusCodeRule { status_codes })
            })
            .boxed(),
        (texts, any::<bool>())
            .prop_map(|(values, invert_match)| {
                Rule::StringAttribute(StringAttributeRule {
                    key: "k".into(),
                    values: values.into_iter().collect(),
                    invert_match,
                    ..StringAttributeRule::default()
                })
            })
            .boxed(),
        (number(), number(), any::<bool>())
            .prop_map(|(min_value, max_value, invert_match)| {
                Rule::NumericAttribute(NumericAttributeRule {
                    key: "n".into(),
                    min_value,
                    max_value,
                    invert_match,
                })
            })
            .boxed(),
        (any::<bool>(), any::<bool>())
            .prop_map(|(value, invert_match)| {
                Rule::BooleanAttribute(BooleanAttributeRule {
                    key: "b".into(),
                    value,
                    invert_match,
                })
            })
            .boxed(),
        few.prop_map(per_second).boxed(),
    ]
}

fn compound(leaf: BoxedStrategy<Rule>) -> impl Strategy<Value = Rule> {
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(and),
            inner.clone().prop_map(not),
            prop::collection::vec(inner.clone(), 0..3).prop_map(drop_all),
            (0_u64..3, prop::collection::vec(inner, 0..3)).prop_map(|(spans_per_second, rules)| {
                let parts = rules
                    .into_iter()
                    .enumerate()
                    .map(|(number, rule)| CompositePart {
                        name: number.to_string(),
                        share: None,
                        rule: Some(message(rule)),
                    });
                Rule::Composite(CompositeRule {
                    spans_per_second,
                    parts: parts.collect(),
                })
            }),
        ]
    })
}

fn trace() -> impl Strategy<Value = Trace> {
    let status = prop::sample::select(vec![SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error]);
    (
        (0_u64..8, 1_u64..8, 0_u64..1 << 56),
        prop::collection::vec(status, 1..4),
        prop::collection::vec("[abc]", 0..3),
        prop::collection::vec(0_i64..8, 0..3),
        prop::collection::vec(any::<bool>(), 0..3),
    )
        .prop_map(
            |((nanos, spans, randomness), statuses, text, numbers, flags)| Trace {
                nanos,
                spans,
                statuses,
                text,
                numbers,
                flags,
                randomness,
            },
        )
}
