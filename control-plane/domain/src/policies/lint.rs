//! Warnings about a policy set, such as duplicate, unreachable or contradictory policies.
//!
//! The same set at the same time always gives the same findings in the same order, regardless of the order of its
//! policies. Findings are advice, and never cause a command to be rejected.

use std::collections::BTreeMap;
use std::fmt;

use takt_model::{UnixNano, named};
use takt_policy::schedule::PolicySchedule;
use takt_policy::support;

use takt_control_stored::{PolicyStage, SpanStatus, WeekWindow};

use super::check::{FieldError, check};
use super::covers::{
    NormalisedRule, has_contradiction, matches_everything, matches_nothing, matches_superset_of,
    normalise_rules,
};
use super::rule::{child_rules, unwrap_rules};
use super::{Rule, Spec};

named! {
    /// The kind of a warning about sampling policies. The names are part of the API.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum FindingKind {
        /// The policy fails validation and would be rejected.
        Invalid => "INVALID",
        /// No trace can satisfy the policy.
        Contradictory => "CONTRADICTORY",
        /// The policy has expired.
        Expired => "EXPIRED",
        /// Another policy does the same.
        Duplicate => "DUPLICATE",
        /// Another policy drops every trace that this one would keep.
        Shadowed => "SHADOWED",
        /// The policy has no effect. Either another policy covers all of its traces, or it matches almost no traces.
        Unreachable => "UNREACHABLE",
        /// The policy keeps or drops all or nearly all traces.
        Broad => "BROAD",
        /// A value looks like a regular expression, but is compared as plain text.
        PatternAsText => "PATTERN_AS_TEXT",
        /// The active policies drop every trace.
        KeepsNothing => "KEEPS_NOTHING",
        /// The policy uses a feature that is not implemented yet.
        NotCarriedOut => "NOT_CARRIED_OUT",
    }
}

/// A warning about a policy or about the whole set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LintFinding {
    /// Name of the policy, or empty if the finding is about the whole set.
    pub policy: String,
    pub kind: FindingKind,
    /// Name of the other policy that causes the finding, if any.
    pub because_of: Option<String>,
    /// Human-readable explanation.
    pub message: String,
}

/// A policy that passed validation.
struct ValidPolicy<'a> {
    spec: &'a Spec,
    /// The policy's rule, simplified so that it can be compared with the rules of other policies.
    normal_form: NormalisedRule,
}

/// Returns the warnings about a tenant's policies, sorted by policy name. `now` determines which have expired.
#[must_use]
pub fn lint<'a>(set: impl IntoIterator<Item = &'a Spec>, now: UnixNano) -> Vec<LintFinding> {
    let mut specs: Vec<&Spec> = set.into_iter().collect();
    // Sort by name and then by all other fields, so that the result does not depend on the input order.
    specs.sort_by_cached_key(|spec| (spec.name.clone(), format!("{spec:?}")));
    let mut findings = lint_duplicate_names(&specs);
    let mut valid = Vec::new();
    for spec in &specs {
        match lint_policy(spec, now) {
            Ok(odd) => {
                findings.extend(odd);
                let normal_form = normalise_rules(unwrap_rules(&spec.rule));
                valid.push(ValidPolicy { spec, normal_form });
            }
            Err(finding) => findings.push(finding),
        }
    }
    valid.retain(|one| !is_expired(one.spec, now));
    for (number, one) in valid.iter().enumerate() {
        findings.extend(lint_against_other_policies(number, one, &valid));
    }
    if drops_every_trace(&valid, now) {
        findings.push(LintFinding {
            policy: String::new(),
            kind: FindingKind::KeepsNothing,
            because_of: None,
            message: "these policies drop every trace; narrow the `drop` policies, or add a policy that keeps a fraction of all traces"
                .to_owned(),
        });
    }
    findings.sort();
    findings
}

fn new_finding(spec: &Spec, kind: FindingKind, message: impl fmt::Display) -> LintFinding {
    LintFinding {
        policy: spec.name.clone(),
        kind,
        because_of: None,
        message: message.to_string(),
    }
}

fn lint_duplicate_names(specs: &[&Spec]) -> Vec<LintFinding> {
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    for spec in specs {
        *names.entry(&spec.name).or_default() += 1;
    }
    names.retain(|_, count| *count > 1);
    names
        .into_iter()
        .map(|(name, count)| LintFinding {
            policy: name.to_owned(),
            kind: FindingKind::Invalid,
            because_of: None,
            message: format!("{count} policies have this name, but names must be unique"),
        })
        .collect()
}

/// Returns the warnings that concern one policy regardless of the others. If the policy is invalid, returns that
/// finding as the error.
fn lint_policy(spec: &Spec, now: UnixNano) -> Result<Vec<LintFinding>, LintFinding> {
    if let Err(wrong) = check(spec) {
        let oddity = match wrong.error {
            FieldError::RangeEmpty { .. } => FindingKind::Contradictory,
            _ => FindingKind::Invalid,
        };
        return Err(new_finding(spec, oddity, wrong));
    }
    let mut findings = Vec::new();
    if is_expired(spec, now) {
        let message = "this policy has expired and will be removed within a minute";
        findings.push(new_finding(spec, FindingKind::Expired, message));
    }
    if let Some(missing) = support::unsupported_feature(spec) {
        let so = match (support::affects_tail_sampling(spec), spec.shadow) {
            (true, _) => {
                "all of the tenant's traces are kept until you delete this policy or put it in shadow mode"
            }
            (false, true) => "this policy's matches are not counted",
            (false, false) => "this policy has no effect",
        };
        let message = format!("{missing} is not implemented yet, so {so}");
        findings.push(new_finding(spec, FindingKind::NotCarriedOut, message));
    }
    let asks = normalise_rules(unwrap_rules(&spec.rule));
    if has_contradiction(&asks) {
        let message = "two conditions of this policy contradict each other, so no trace can match";
        findings.push(new_finding(spec, FindingKind::Contradictory, message));
    } else if matches_nothing(&asks) {
        let message = "this policy matches no traces; raise its sample rate or delete it";
        findings.push(new_finding(spec, FindingKind::Unreachable, message));
    } else if unwrap_rules(&spec.rule).any(looks_like_percentage) {
        let message = "this policy keeps at most one trace in ten million: sample rates are in billionths, so 30 % is 300000000";
        findings.push(new_finding(spec, FindingKind::Unreachable, message));
    } else if matches_nearly_all_traces(&asks) {
        let does = if is_drop_policy(spec) {
            "drops"
        } else {
            "keeps"
        };
        let message = format!("this policy {does} all or nearly all traces");
        findings.push(new_finding(spec, FindingKind::Broad, message));
    }
    if let Some(text) = unwrap_rules(&spec.rule).find_map(find_regex_like_value) {
        let message = format!(
            "`{text}` looks like a regular expression but is compared as plain text; mark the values as regular expressions"
        );
        findings.push(new_finding(spec, FindingKind::PatternAsText, message));
    }
    if let Some((key, bare)) = unwrap_rules(&spec.rule).find_map(find_scope_prefixed_key) {
        let message = format!(
            "attribute keys have no scope prefix here, so this matches only an attribute literally named `{key}`; write `{bare}`"
        );
        findings.push(new_finding(spec, FindingKind::Unreachable, message));
    }
    Ok(findings)
}

/// Finds an attribute key that has a TraceQL scope prefix, such as `resource.service.name`. Returns the key with and
/// without the prefix. Keys such as `span.kind` and `resource.name` are not reported, because some clients really send
/// them.
fn find_scope_prefixed_key(rule: &Rule) -> Option<(&str, &str)> {
    let key = match rule {
        Rule::StringAttribute(rule) => &rule.key,
        Rule::NumericAttribute(rule) => &rule.key,
        Rule::BooleanAttribute(rule) => &rule.key,
        _ => {
            return child_rules(rule)
                .into_iter()
                .find_map(find_scope_prefixed_key);
        }
    };
    let (scope, bare) = key.split_once('.')?;
    (scope.is_empty() || ["resource", "span"].contains(&scope) && bare.contains('.'))
        .then_some((key, bare))
}

/// Returns whether the rule's sample rate is so tiny that its author probably entered a percentage. The rate is
/// counted in billionths, so 10 means 0.000001%, not 10%.
fn looks_like_percentage(rule: &Rule) -> bool {
    matches!(rule, Rule::Probabilistic(rule) if rule.share <= 100)
}

fn is_drop_policy(spec: &Spec) -> bool {
    unwrap_rules(&spec.rule).any(|rule| matches!(rule, Rule::Drop(_)))
}

/// Returns whether a rule matches nearly every trace. A rule that matches the status `unset` counts, because most
/// spans have that status.
fn matches_nearly_all_traces(asks: &NormalisedRule) -> bool {
    let unset = match asks {
        NormalisedRule::One(Rule::StatusCode(rule)) => {
            rule.status_codes().any(|code| code == SpanStatus::Unset)
        }
        _ => false,
    };
    unset || matches_everything(asks)
}

fn find_regex_like_value(rule: &Rule) -> Option<&str> {
    match rule {
        Rule::StringAttribute(rule) if !rule.enabled_regex_matching => {
            let odd = |text: &&String| {
                text.contains(".*")
                    || text.contains(".+")
                    || text.starts_with('^')
                    || text.ends_with('$')
            };
            rule.values.iter().find(odd).map(String::as_str)
        }
        _ => child_rules(rule)
            .into_iter()
            .find_map(find_regex_like_value),
    }
}

fn is_expired(spec: &Spec, now: UnixNano) -> bool {
    spec.expires_at.is_some_and(|expires| expires <= now.0)
}

/// Returns a warning if another policy in `all` duplicates the policy `one` or makes it useless. `number` is the index
/// of `one` in `all`.
fn lint_against_other_policies(
    number: usize,
    one: &ValidPolicy<'_>,
    all: &[ValidPolicy<'_>],
) -> Option<LintFinding> {
    let vetoes = is_drop_policy(one.spec);
    let others = || {
        all.iter()
            .enumerate()
            .filter(move |(other, _)| *other != number)
    };
    let because = |oddity, other: &ValidPolicy<'_>, message: &str| LintFinding {
        because_of: Some(other.spec.name.clone()),
        ..new_finding(one.spec, oddity, message)
    };
    for (other, twin) in others() {
        if other < number && is_equivalent(twin.spec, one.spec) {
            return Some(because(
                FindingKind::Duplicate,
                twin,
                "this policy does the same as another policy",
            ));
        }
    }
    if !vetoes && matches_nothing(&one.normal_form) {
        return None;
    }
    for (_, dropping) in others() {
        if !vetoes && is_drop_policy(dropping.spec) && policy_subsumes(dropping, one) {
            let message = "another policy drops every trace that this policy would keep";
            return Some(because(FindingKind::Shadowed, dropping, message));
        }
    }
    for (other, wide) in others() {
        let alike = is_drop_policy(wide.spec) == vetoes;
        // If two policies cover each other, report only the later one.
        if alike && policy_subsumes(wide, one) && (other < number || !policy_subsumes(one, wide)) {
            let message = if vetoes {
                "another policy already drops every trace that this policy drops"
            } else {
                "another policy already keeps every trace that this policy keeps"
            };
            return Some(because(FindingKind::Unreachable, wide, message));
        }
    }
    None
}

fn is_equivalent(a: &Spec, b: &Spec) -> bool {
    a.rule == b.rule
        && a.shadow == b.shadow
        && a.stage == b.stage
        && a.starts_at == b.starts_at
        && a.expires_at == b.expires_at
        && a.windows == b.windows
        && a.max_spans_per_second == b.max_spans_per_second
        && a.max_bytes_per_second == b.max_bytes_per_second
}

/// Returns whether policy `a` certainly acts on every trace that policy `b` matches, whenever `b` is active.
fn policy_subsumes(a: &ValidPolicy<'_>, b: &ValidPolicy<'_>) -> bool {
    let unlimited = a.spec.max_spans_per_second.is_none() && a.spec.max_bytes_per_second.is_none();
    !a.spec.shadow
        && (unlimited || is_drop_policy(a.spec))
        && a.spec.stage == b.spec.stage
        && schedule_includes(a.spec, b.spec)
        && matches_superset_of(&a.normal_form, &b.normal_form)
}

/// Returns whether policy `a` is certainly active whenever `b` is.
pub(super) fn schedule_includes(a: &Spec, b: &Spec) -> bool {
    let begins = a.starts_at.is_none() || a.starts_at <= b.starts_at;
    let ends = match (a.expires_at, b.expires_at) {
        (None, _) => true,
        (Some(_), None) => false,
        (Some(a), Some(b)) => a >= b,
    };
    let within = |window: &WeekWindow| {
        let reaches = |wide: &WeekWindow| {
            wide.from_minute <= window.from_minute && window.to_minute <= wide.to_minute
        };
        a.windows.iter().any(reaches)
    };
    let always = a.windows.is_empty();
    begins && ends && (always || (!b.windows.is_empty() && b.windows.iter().all(within)))
}

/// Returns whether a policy affects which traces tail sampling keeps. Head sampling policies do not, and nor do shadow
/// policies, which are only evaluated.
fn affects_tail_sampling(one: &ValidPolicy<'_>) -> bool {
    !one.spec.shadow && one.spec.stage() == PolicyStage::Tail
}

/// Returns whether the policies that are active at `now` certainly drop every trace. Either one of them drops all
/// traces, or those that can keep traces match none that is not dropped.
fn drops_every_trace(all: &[ValidPolicy<'_>], now: UnixNano) -> bool {
    let mut active: Vec<&ValidPolicy<'_>> = all.iter().collect();
    active.retain(|one| affects_tail_sampling(one));
    if active
        .iter()
        .any(|one| support::unsupported_feature(one.spec).is_some())
    {
        return false;
    }
    active.retain(|one| PolicySchedule::from_spec(one.spec).is_active(now));
    let (mut dropping, mut keeping) = (active.clone(), active);
    dropping.retain(|one| is_drop_policy(one.spec));
    keeping.retain(|one| support::can_keep_traces(one.spec));
    let keeps_none = |one: &ValidPolicy<'_>| {
        matches_nothing(&one.normal_form)
            || has_contradiction(&one.normal_form)
            || dropping
                .iter()
                .any(|other| matches_superset_of(&other.normal_form, &one.normal_form))
    };
    dropping
        .iter()
        .any(|one| matches_everything(&one.normal_form))
        || (!keeping.is_empty() && keeping.into_iter().all(keeps_none))
}
