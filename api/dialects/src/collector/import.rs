//! Imports a `tail_sampling` processor as sampling policies.

use serde_json::Value;
use takt_policy::support::can_keep_traces;
use takt_stored::policy_rule::Rule;
use takt_stored::{CompositeRule, PolicyRule, PolicySpec};

use super::{read, warn_about_differences};
use crate::fields::{BILLION, clamp_fraction};
use crate::policy_set::{UniqueNameAllocator, new_policy_spec};
use crate::remarks::{Error, Result, Translation, TranslationWarnings};

/// The Collector's default `decision_wait`.
const DEFAULT_DECISION_WAIT: &str = "30s";

pub(crate) fn import(processor: &Value) -> Result<Translation<Vec<PolicySpec>>> {
    let (mut remarks, mut names, mut specs) = (
        TranslationWarnings::default(),
        UniqueNameAllocator::default(),
        Vec::new(),
    );
    for policy in processor["policies"].as_array().into_iter().flatten() {
        let (name, mut rule) = read::read_policy(policy)?;
        let name = names.allocate(&name);
        remarks.with_policy_context(&name, |remarks| {
            reject_unexpanded_text(policy).map_err(|error| error.with_object(policy))?;
            warn_about_pitfalls(policy, remarks);
            adapt_imported_rule(&mut rule, remarks).map_err(|error| error.with_object(policy))
        })?;
        specs.push(new_policy_spec(name, rule));
    }
    if specs.is_empty() {
        return Err(Error::new(
            "`policies` is empty: without policies the Collector drops every trace, while Takt keeps every trace; add at least one policy",
        ));
    }
    if !specs.iter().any(can_keep_traces) {
        remarks.add("no policy can keep a trace, so the Collector drops every trace, while Takt keeps all that no policy drops; to drop them all, add a `drop` policy with the sub-policy `always_sample`");
    }
    let settings = processor.as_object().into_iter().flatten();
    let wait = processor["decision_wait"]
        .as_str()
        .unwrap_or(DEFAULT_DECISION_WAIT);
    remarks.add(format!(
        "the Collector waits {wait} for the spans of a trace: set the server's `ingest.decision_wait` at least as long, or policies will miss late spans"
    ));
    for (name, _) in
        settings.filter(|(name, _)| !["policies", "decision_wait"].contains(&name.as_str()))
    {
        remarks.with_policy_context(name, |remarks| {
            remarks.add("not imported: Takt limits memory with `server.max_memory`, and evaluates every policy for every trace");
            Ok(())
        })?;
    }
    Ok(remarks.into_translation(specs))
}

/// Adds a warning for each setting of a Collector policy that may surprise its author.
fn warn_about_pitfalls(policy: &Value, remarks: &mut TranslationWarnings) {
    let body = &policy[policy["type"].as_str().unwrap_or_default()];
    if body["invert_match"] == true {
        remarks.add(
            "`invert_match` keeps every trace that does not match, as in the Collector v0.165; \
             older versions dropped the traces that match: use a `drop` policy for that behavior",
        );
    }
    if body["policy_order"].is_array() {
        remarks.add("`policy_order` has no effect, as in the Collector: sub-policies are evaluated in the order they are written");
    }
}

/// Rejects the text that the Collector replaces when it reads its file. Kept as written, it would match other traces.
fn reject_unexpanded_text(policy: &Value) -> Result<()> {
    let text = policy.to_string();
    if text.contains("$$") {
        return Err(Error::new(
            "the Collector reads `$$` as `$`; replace it with `$`",
        ));
    }
    if text.contains("${") {
        return Err(Error::new(
            "the importer does not expand `${…}` variables; replace them with their values",
        ));
    }
    Ok(())
}

fn adapt_imported_rule(rule: &mut Rule, remarks: &mut TranslationWarnings) -> Result<()> {
    warn_about_differences(rule, remarks);
    let inner: Vec<&mut PolicyRule> = match rule {
        Rule::NumericAttribute(rule) => {
            for bound in [&mut rule.min_value, &mut rule.max_value] {
                if bound.take_if(|bound| *bound == 0).is_some() {
                    remarks.add("a threshold of 0 means no threshold, as in the Collector");
                }
            }
            Vec::new()
        }
        Rule::And(rule) => rule.policies.iter_mut().collect(),
        Rule::Drop(rule) => rule
            .policies
            .iter_mut()
            .map(reject_rate_based_rule)
            .collect::<Result<_>>()?,
        Rule::Not(rule) => Vec::from_iter(
            rule.policy
                .as_deref_mut()
                .map(reject_rate_based_rule)
                .transpose()?,
        ),
        Rule::Composite(rule) => {
            allocate_composite_rates(rule, remarks);
            rule.parts
                .iter_mut()
                .flat_map(|part| &mut part.rule)
                .collect()
        }
        _ => Vec::new(),
    };
    let mut inner = inner.into_iter().flat_map(|rule| &mut rule.rule);
    inner.try_for_each(|rule| adapt_imported_rule(rule, remarks))
}

fn reject_rate_based_rule(rule: &mut PolicyRule) -> Result<&mut PolicyRule> {
    match rule.rule {
        Some(Rule::Probabilistic(_) | Rule::RateLimiting(_) | Rule::BytesLimiting(_)) => {
            Err(Error::new(
                "a probabilistic or rate-limiting policy cannot be inverted or used inside a `drop` policy: use an `and` policy to set how much is kept",
            ))
        }
        _ => Ok(rule),
    }
}

/// Assigns each sub-policy of a composite rule a fraction of the rule's rate limit. As in the Collector, a sub-policy
/// without an allocation gets `1 / n`, where `n` is the number of sub-policies.
///
/// The Collector allows the fractions to sum to more than 100%. In that case, this function scales the fractions down
/// and scales the rate limit up.
fn allocate_composite_rates(rule: &mut CompositeRule, remarks: &mut TranslationWarnings) {
    let whole = u64::from(BILLION);
    let even = whole / rule.parts.len().max(1) as u64;
    let share = |configured: Option<u32>| configured.map_or(even, u64::from);
    let sum: u64 = rule.parts.iter().map(|part| share(part.share)).sum();
    for part in &mut rule.parts {
        part.share = Some(clamp_fraction(share(part.share) * whole / sum.max(whole)));
    }
    if sum > whole {
        rule.spans_per_second = rule.spans_per_second.saturating_mul(sum).div_ceil(whole);
        remarks.add(format!(
            "the rate allocations exceed 100%: in the Collector the sub-policies add up to {} spans per second, so Takt uses that total as the budget",
            rule.spans_per_second
        ));
    }
}
