//! Logic that all formats share: naming imported policies, and choosing the policies to export.

use std::collections::BTreeSet;

pub(crate) use takt_policy::rule::rule_type_name;
use takt_policy::support::{affects_tail_sampling, can_keep_traces};
use takt_stored::policy_rule::Rule;
use takt_stored::{AlwaysSampleRule, PolicyRule, PolicySpec};

use crate::remarks::{Error, Result, TranslationWarnings};

pub(crate) const ALWAYS: Rule = Rule::AlwaysSample(AlwaysSampleRule {});
/// Maximum length of an imported name, before a suffix such as `-2` is added to make the name unique. The control
/// plane allows 128 bytes including the suffix.
const NAME_BYTES: usize = 120;

/// Allocates unique names for imported policies and their parts.
#[derive(Default)]
pub(crate) struct UniqueNameAllocator(BTreeSet<String>);

impl UniqueNameAllocator {
    /// Returns a unique name, based on `preferred`, that the control plane accepts.
    pub(crate) fn allocate(&mut self, preferred: &str) -> String {
        let short =
            preferred[..preferred.floor_char_boundary(NAME_BYTES)].replace(char::is_control, " ");
        let mut stem = short.trim().to_owned();
        if stem.bytes().all(|byte| byte.is_ascii_digit()) {
            stem.insert_str(0, "rule");
        }
        let (mut name, mut number) = (stem.clone(), 1);
        while !self.0.insert(name.clone()) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        name
    }
}

pub(crate) fn new_policy_spec(name: String, rule: Rule) -> PolicySpec {
    PolicySpec {
        name,
        rule: Some(wrap_rule(rule)),
        ..Default::default()
    }
}

pub(crate) fn wrap_rule(rule: Rule) -> PolicyRule {
    PolicyRule { rule: Some(rule) }
}

pub(crate) fn unwrap_rule(rule: Option<&PolicyRule>) -> Result<&Rule> {
    let rule = rule.and_then(|rule| rule.rule.as_ref());
    rule.ok_or_else(|| Error::new("a policy rule is empty: give it a type, such as `latency`"))
}

/// Flattens nested `and` rules into one list of rules that must all match.
pub(crate) fn flatten_and_rules(rules: &[PolicyRule]) -> Result<Vec<&Rule>> {
    let mut all = Vec::new();
    for rule in rules {
        match unwrap_rule(Some(rule))? {
            Rule::And(inner) => all.extend(flatten_and_rules(&inner.policies)?),
            other => all.push(other),
        }
    }
    Ok(all)
}

/// Calls `translate` for each policy that affects tail sampling, and returns the results. If none can keep traces,
/// it also translates one that keeps every trace.
///
/// A drop policy that cannot be translated is omitted with a warning. The export then keeps more traces, not fewer.
pub(crate) fn export_policies<T>(
    specs: &[PolicySpec],
    remarks: &mut TranslationWarnings,
    translate: impl Fn(&PolicySpec, &Rule, &mut TranslationWarnings) -> Result<T>,
) -> Result<Vec<T>> {
    let keeping = || specs.iter().filter(|spec| can_keep_traces(spec));
    let everything = keeping().next().is_none().then(|| {
        let names = specs.iter().map(|spec| spec.name.clone()).collect();
        new_policy_spec(UniqueNameAllocator(names).allocate("everything"), ALWAYS)
    });
    if everything.is_none() && keeping().all(has_schedule) {
        remarks.add("while no policy that keeps traces is active, Takt keeps all that no policy drops, but the other sampler does not");
    }
    let mut all = Vec::new();
    for spec in specs.iter().chain(&everything) {
        remarks.with_policy_context(&spec.name, |remarks| {
            if !affects_tail_sampling(spec) {
                remarks.add("not exported: shadow and head policies do not affect tail sampling");
                return Ok(());
            }
            let rule = unwrap_rule(spec.rule.as_ref())?;
            match check_schedule_for_export(spec, rule, remarks).and_then(|()| translate(spec, rule, remarks)) {
                Err(error) if matches!(rule, Rule::Drop(_)) => remarks.add(format!(
                    "this policy was not exported, so the other sampler keeps more traces than Takt: {error}"
                )),
                translated => all.push(translated?),
            }
            Ok(())
        })?;
    }
    Ok(all)
}

fn has_schedule(spec: &PolicySpec) -> bool {
    spec.starts_at.or(spec.expires_at).is_some() || !spec.windows.is_empty()
}

fn check_schedule_for_export(
    spec: &PolicySpec,
    rule: &Rule,
    remarks: &mut TranslationWarnings,
) -> Result<()> {
    if !has_schedule(spec) {
        return Ok(());
    }
    if matches!(rule, Rule::Drop(_) | Rule::FirstMatch(_)) {
        return Err(Error::new(
            "schedules cannot be exported, so this policy would drop traces at all times; to export it anyway, remove its start, end and weekly hours",
        ));
    }
    remarks.add(
        "the exported policy applies at all times: its start, end and weekly hours are omitted",
    );
    Ok(())
}

pub(crate) fn no_equivalent_error(what: &str) -> Error {
    Error::new(format!(
        "`{what}` has no equivalent in the target format; express it with other policy types, or remove the policy from the file"
    ))
}
