//! Formats the values of limits in their usual units, without rounding.

use std::time::Duration;

use takt_model::attribute_rules::{
    AttributeAction, AttributeRule, AttributeRules, HASH_SECRET_FIELD, SensitiveValue,
};
use takt_model::{format_fixed_point, is_secret_override, mask_override, parse_duration};

use super::{format_amount, format_thousands, join_with_commas};
use crate::time::DAY;

const SIZE_UNITS: [(&str, u128); 9] = [
    ("PB", 1_000_000_000_000_000),
    ("TB", 1_000_000_000_000),
    ("TiB", 1 << 40),
    ("GB", 1_000_000_000),
    ("GiB", 1 << 30),
    ("MB", 1_000_000),
    ("MiB", 1 << 20),
    ("kB", 1_000),
    ("KiB", 1 << 10),
];

const TIME_UNITS: [(&str, u128); 5] = [
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("µs", 1_000),
];

/// Formats the value of a limit with its unit, such as `120 MB per second`.
pub(super) fn format_limit(name: &str, value: &str) -> String {
    if value.is_empty() {
        return "empty".to_owned();
    }
    if name == HASH_SECRET_FIELD {
        return "generated".to_owned();
    }
    if is_secret_override(name) {
        return mask_override(name, value);
    }
    let mut fields = takt_model::all_overrides().map(|known| known.field);
    let Some(field) = fields.find(|field| field.name == name) else {
        return value.to_owned();
    };
    if field.unit == "duration" {
        return parse_duration(value).map_or_else(|_| value.to_owned(), format_duration);
    }

    let quantity = match value.parse() {
        Err(_) => return value.to_owned(),
        Ok(0) if field.zero_is_unbounded => return "unlimited".to_owned(),
        Ok(number) if name == "budget.amount" => format_amount(number, 2),
        Ok(number) if field.unit == "bytes" => format_size(number),
        Ok(number) => format_thousands(number),
    };
    match field.per {
        "" => quantity,
        per => format!("{quantity} per {per}"),
    }
}

fn format_size(bytes: u64) -> String {
    format_exactly(bytes.into(), &SIZE_UNITS)
        .unwrap_or_else(|| format!("{} B", format_thousands(bytes)))
}

pub(crate) fn format_duration(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    match (nanos / DAY.as_nanos(), nanos % DAY.as_nanos()) {
        (0, 0) => "0 s".to_owned(),
        (1, 0) => "1 day".to_owned(),
        (days, 0) => format!("{days} days"),
        _ => format_exactly(nanos, &TIME_UNITS).unwrap_or_else(|| format!("{nanos} ns")),
    }
}

/// Formats `quantity` in the first of `units` in which it is at least 1 and has at most two decimals.
fn format_exactly(quantity: u128, units: &[(&str, u128)]) -> Option<String> {
    let fits = |size: u128| quantity >= size && (quantity * 100).is_multiple_of(size);
    let (unit, size) = units.iter().find(|(_, size)| fits(*size))?;

    let hundredths = (quantity * 100 / size).cast_signed();
    Some(format!("{} {unit}", format_fixed_point(hundredths, 2, 0)))
}

/// Describes each attribute rule in a sentence. Returns rules of a newer version as they are stored.
pub(super) fn describe_attribute_rules(stored: &str) -> String {
    match AttributeRules::parse_with_unchecked_patterns(stored) {
        Err(_) => stored.to_owned(),
        Ok(rules) if rules.is_empty() => "none".to_owned(),
        Ok(rules) => {
            let sentences: Vec<_> = rules.to_vec().iter().map(describe_attribute_rule).collect();
            sentences.join(" ")
        }
    }
}

pub(crate) fn describe_attribute_rule(rule: &AttributeRule) -> String {
    let action = match rule.action {
        AttributeAction::Drop => "Drop",
        AttributeAction::Truncate => "Truncate",
        AttributeAction::Mask => "Mask",
        AttributeAction::Hash => "Hash",
    };
    let keys = format_keys(&rule.keys);
    let target = match describe_matches(rule) {
        None => keys,
        Some(matches) if rule.keys.is_empty() => format!("{matches} everywhere"),
        Some(matches) => format!("{matches} in {keys}"),
    };
    let size = rule.max_bytes.map_or_else(String::new, |bytes| {
        format!(" to {}", format_size(bytes as u64))
    });

    match rule.except_keys.as_slice() {
        [] => format!("{action} {target}{size}."),
        exempt => format!(
            "{action} {target}{size}, except in {}.",
            format_keys(exempt)
        ),
    }
}

/// Returns `None` for a rule that applies to whole values.
fn describe_matches(rule: &AttributeRule) -> Option<String> {
    if let Some(kind) = rule.detect {
        let name = match kind {
            SensitiveValue::Email => "e-mail addresses",
            SensitiveValue::Bearer => "bearer tokens",
            SensitiveValue::Card => "card numbers",
        };
        return Some(name.to_owned());
    }
    let pattern = rule.pattern.as_ref()?;
    Some(match rule.group {
        None | Some(0) => format!("matches of `{pattern}`"),
        Some(group) => format!("group {group} of matches of `{pattern}`"),
    })
}

fn format_keys(keys: &[String]) -> String {
    join_with_commas(keys.iter().map(|key| format!("`{key}`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_described_in_their_usual_units_without_rounding() {
        for (name, value, expected) in [
            ("ingestion.rate_limit_bytes", "80000000", "80 MB per second"),
            ("ingestion.rate_limit_bytes", "1500000", "1.5 MB per second"),
            (
                "ingestion.rate_limit_bytes",
                "1234567",
                "1,234,567 B per second",
            ),
            ("ingestion.max_attribute_bytes", "262144", "256 KiB"),
            ("ingestion.rate_limit_spans", "10000", "10,000 per second"),
            ("budget.amount", "0", "unlimited"),
            ("compaction.block_retention", "336h", "14 days"),
            ("compaction.block_retention", "36h", "36 h"),
            ("compaction.block_retention", "0s", "0 s"),
            ("metrics_generator.collection_interval", "1m30s", "1.5 m"),
            ("compaction.keep", "90d { true }", "90d { true }"),
            ("of.a_newer_version", "1000", "1000"),
        ] {
            assert_eq!(format_limit(name, value), expected, "{name}");
        }
    }

    #[test]
    fn attribute_rules_are_described_in_words() {
        let rules = r#"[
            {"name": "a", "action": "truncate", "keys": ["b", "c"], "max_bytes": 1024},
            {"name": "b", "action": "mask", "detect": "email", "except_keys": ["d"]},
            {"name": "c", "action": "hash", "keys": ["e"], "pattern": "x(y)", "group": 1}
        ]"#;
        assert_eq!(
            describe_attribute_rules(rules),
            "Truncate `b`, `c` to 1 KiB. Mask e-mail addresses everywhere, except in `d`. \
             Hash group 1 of matches of `x(y)` in `e`."
        );
        assert_eq!(describe_attribute_rules("[]"), "none");
        assert_eq!(describe_attribute_rules("[{}]"), "[{}]");
    }
}
