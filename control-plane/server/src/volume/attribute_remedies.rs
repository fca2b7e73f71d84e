//! Proposes attribute rules that truncate or drop one key.

use std::collections::BTreeSet;

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1::policy_rule::Rule;
use takt_control_wire::takt::control::log::v1::{PolicyRule, TraceqlRule};
use takt_domain::policies::Spec;
use takt_model::attribute_rules::{AttributeAction, AttributeRule, AttributeRules};
use takt_policy::support::affects_tail_sampling;
use tonic::Status;

use super::savings::{RemovedBytes, SavingEstimator};
use super::{quote_name, traceql_string};
use crate::errors::invalid_field;

/// Truncating is proposed only if it removes this fraction of the attribute's bytes.
const MIN_TAIL_FRACTION: f64 = 0.1;
/// Maximum number of characters that a rule's name takes from its key.
const KEY_CHARACTERS_IN_NAME: usize = 48;

pub(super) async fn list(
    estimator: &mut SavingEstimator<'_>,
    key: &str,
    existing: &[AttributeRule],
) -> Result<Vec<wire::Remedy>, Status> {
    // Every page and most queries need the name of a span's service.
    if key == "service.name" {
        return Ok(Vec::new());
    }
    let drop = new_rule(key, AttributeAction::Drop, None)?;
    let kept_fraction = kept_fraction_of(estimator, key).await;

    let volume = &estimator.volume;
    let rates = volume.attribute;
    let remedy = |description, rule: AttributeRule, received: f64| {
        let is_covered_by = |other: &AttributeRule| {
            let removes_as_much = other.action == AttributeAction::Drop
                || (other.action == rule.action && other.max_bytes <= rule.max_bytes);
            removes_as_much && is_unconditional(other) && other.keys.iter().any(|it| it == key)
        };
        let kept = received * kept_fraction;
        wire::Remedy {
            description,
            applied: existing.iter().any(is_covered_by),
            attribute_rule: serde_json::json!(rule).to_string(),
            saving: Some(estimator.saving(RemovedBytes { received, kept })),
            ..wire::Remedy::default()
        }
    };

    let mut remedies = Vec::new();
    if rates.tail_bytes_per_second > MIN_TAIL_FRACTION * rates.bytes_per_second {
        let max_bytes = volume.truncated_bytes;
        let rule = new_rule(key, AttributeAction::Truncate, Some(max_bytes))?;
        let description = format!("Truncate {} to {max_bytes} bytes", quote_name(key));
        remedies.push(remedy(description, rule, rates.tail_bytes_per_second));
    }
    let description = format!("Drop {}", quote_name(key));
    remedies.push(remedy(description, drop, rates.bytes_per_second));
    Ok(remedies)
}

/// Returns the keys that `rules` drop.
pub(super) fn dropped_keys(rules: &[AttributeRule]) -> Vec<String> {
    let is_dropping =
        |rule: &&AttributeRule| rule.action == AttributeAction::Drop && is_unconditional(rule);
    let dropping = rules.iter().filter(is_dropping);
    let keys: BTreeSet<&String> = dropping.flat_map(|rule| &rule.keys).collect();
    keys.into_iter().cloned().collect()
}

/// Returns whether a rule applies to every value of its keys.
fn is_unconditional(rule: &AttributeRule) -> bool {
    rule.applies_to_whole_values() && rule.except_keys.is_empty()
}

fn new_rule(
    key: &str,
    action: AttributeAction,
    max_bytes: Option<usize>,
) -> Result<AttributeRule, Status> {
    let characters = key.chars().take(KEY_CHARACTERS_IN_NAME);
    let name: String = characters
        .map(|it| match it.is_ascii_alphanumeric() || "._".contains(it) {
            true => it,
            false => '-',
        })
        .collect();
    let rule = AttributeRule {
        name: format!("{}-{name}", action.name()),
        action,
        keys: vec![key.to_owned()],
        except_keys: Vec::new(),
        detect: None,
        pattern: None,
        group: None,
        max_bytes,
    };

    let checked = match key.contains('*') {
        true => Err("in a rule, `*` stands for any text".to_owned()),
        false => AttributeRules::new(std::slice::from_ref(&rule)).map(drop),
    };
    checked.map_err(|why| {
        let message = format!("no attribute rule selects exactly this key: {why}");
        invalid_field("attribute", "REMEDY_INVALID", message)
    })?;
    Ok(rule)
}

/// Returns the fraction of the attribute's bytes that sampling keeps.
async fn kept_fraction_of(estimator: &mut SavingEstimator<'_>, key: &str) -> f64 {
    if !estimator.policies().iter().any(affects_tail_sampling) {
        return 1.0;
    }
    let name = traceql_string(key);
    let query = format!("{{ .{name} != nil }} || {{ event.{name} != nil }}");
    let has_attribute = Spec {
        name: "has-attribute".to_owned(),
        rule: Some(PolicyRule {
            rule: Some(Rule::Traceql(TraceqlRule { query })),
        }),
        ..Spec::default()
    };

    let backtest = estimator.backtest(vec![vec![has_attribute]], Some(key.to_owned()));
    match backtest.await {
        Ok(kept) => match kept.attribute_by_first {
            Some(fraction) => fraction,
            // The attribute is in events or resources, so its traces stand in for it.
            None if kept.by_set[1] > 0.0 => kept.by_set_and_first[1] / kept.by_set[1],
            None => kept.by_set[0],
        },
        Err(status) => {
            estimator.volume.missing.push(format!(
                "the kept bytes assume this month's average sample rate, because the backtest failed: {}",
                status.message()
            ));
            estimator.assume_billed_kept_fraction()
        }
    }
}
