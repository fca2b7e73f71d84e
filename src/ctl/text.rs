//! Converts single values between their command-line form and their API form.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use chrono::{DateTime, NaiveDate, NaiveTime, SecondsFormat, Utc};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;
use takt_domain::ledger::Currency;

use super::{from_yaml, money};
use crate::input::{scalar, yaml};

/// Returns the placeholder for a value of this type in help text.
pub(super) fn help_placeholder(kind: &Kind) -> String {
    match kind {
        Kind::Bool => "true or false".to_owned(),
        Kind::String => "TEXT".to_owned(),
        Kind::Bytes => "BASE64".to_owned(),
        Kind::Fixed64 => "TIME".to_owned(),
        Kind::Enum(one) => {
            let names: Vec<String> = enum_choices(one).map(|(short, _)| short).collect();
            names.join("|")
        }
        Kind::Message(_) => "JSON".to_owned(),
        _ => "NUMBER".to_owned(),
    }
}

/// Parses an argument into its proto3 JSON form. A time (`fixed64`) is RFC 3339 or Unix nanoseconds, an enum can use
/// its short name, and a message is JSON, YAML or `@FILE`.
///
/// # Errors
/// Fails if the text is not a valid value of this type.
pub(super) fn parse(kind: &Kind, text: &str) -> Result<Value> {
    Ok(match kind {
        Kind::Bool => match text {
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            _ => bail!("`{text}` is neither `true` nor `false`"),
        },
        Kind::Fixed64 => parse_time(text)?,
        Kind::Enum(one) => {
            let wanted = text.to_lowercase();
            let found = enum_choices(one)
                .find(|(short, long)| *short == wanted || long == text)
                .map(|(_, long)| Value::String(long));
            let Some(found) = found else {
                bail!("`{text}` is not one of {}", help_placeholder(kind));
            };
            found
        }
        Kind::Message(message) => match text.strip_prefix('@') {
            Some(file) => from_yaml::read_message_file(message, file)?,
            None => {
                let root =
                    yaml::parse(text).with_context(|| format!("`{text}` is not JSON or YAML"))?;
                from_yaml::convert_document(message, &root, text)
                    .map_err(|error| anyhow!(error.message))?
            }
        },
        Kind::String | Kind::Bytes => Value::String(text.to_owned()),
        Kind::Double | Kind::Float => Value::String(validate_number(text)?.to_owned()),
        _ if text.contains('.') => bail!("`{text}` is not a whole number"),
        _ => Value::String(validate_number(text)?.to_owned()),
    })
}

/// Describes the field to which a scalar value in a document belongs.
pub(super) struct LeafField<'a> {
    pub(super) field: &'a FieldDescriptor,
    /// Type of the value. For a map field, the type of the map's values.
    pub(super) kind: &'a Kind,
    /// The field's name as written, or the key in a map.
    pub(super) name: &'a str,
    /// The currency that the key in a map, or else the nearest enclosing message, names.
    pub(super) currency: Option<Currency>,
}

/// Walks the JSON `document` as a `message`, including nested messages, and calls `visit` for each value that is not
/// itself a message. Skips fields that the schema does not define.
///
/// # Errors
/// Fails with the first error of `visit`.
pub(super) fn for_each_leaf(
    message: &MessageDescriptor,
    document: &mut Value,
    visit: &mut dyn FnMut(&LeafField<'_>, &mut Value) -> Result<()>,
) -> Result<()> {
    visit_leaves(message, document, None, visit)
}

fn visit_leaves(
    message: &MessageDescriptor,
    document: &mut Value,
    currency: Option<Currency>,
    visit: &mut dyn FnMut(&LeafField<'_>, &mut Value) -> Result<()>,
) -> Result<()> {
    let Value::Object(fields) = document else {
        return Ok(());
    };
    let currency = money::currency_in(fields).or(currency);
    for (name, value) in fields {
        let Some(field) = &field_named(message, name) else {
            continue;
        };
        let kind = &value_kind(field);
        let values: Vec<(&String, &mut Value)> = match value {
            Value::Array(items) if field.is_list() => {
                items.iter_mut().map(|item| (name, item)).collect()
            }
            Value::Object(entries) if field.is_map() => entries.iter_mut().collect(),
            value => vec![(name, value)],
        };
        for (name, value) in values {
            match kind {
                Kind::Message(inner) => visit_leaves(inner, value, currency, visit)?,
                _ => {
                    let currency = Currency::new(name).ok().or(currency);
                    visit(
                        &LeafField {
                            field,
                            kind,
                            name,
                            currency,
                        },
                        value,
                    )?;
                }
            }
        }
    }
    Ok(())
}

/// Finds a field by its name in the schema or in JSON.
pub(super) fn field_named(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    let field = message.get_field_by_name(name);
    field.or_else(|| message.get_field_by_json_name(name))
}

/// Whether a field maps the names of overrides to their values.
pub(super) fn is_overrides_map(field: &FieldDescriptor) -> bool {
    field.is_map() && field.parent_file().name().ends_with("/overrides.proto")
}

/// Returns the kind of a field; for a map, the kind of its values.
pub(super) fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// Converts the short names of enums, times, sizes, amounts and percentages in a document to their proto3 JSON form.
///
/// # Errors
/// Fails if a value of such a field is invalid.
pub(super) fn expand_shorthands(message: &MessageDescriptor, document: &mut Value) -> Result<()> {
    for_each_leaf(message, document, &mut |leaf, value| {
        let LeafField {
            field, kind, name, ..
        } = *leaf;
        money::convert_to_millionths(leaf, value).with_context(|| format!("`{name}`"))?;
        match (kind, &*value) {
            (Kind::Enum(_) | Kind::Fixed64, Value::String(text)) => {
                *value = parse(kind, text).with_context(|| format!("`{name}`"))?;
            }
            (Kind::Fixed64, Value::Number(number)) => {
                if let Some(nanos) = number.as_u64() {
                    validate_unix_nanos(nanos).with_context(|| format!("`{name}`"))?;
                }
            }
            (Kind::String, Value::String(text)) if is_overrides_map(field) => {
                *value = scalar::normalize_override(name, text).into();
            }
            (Kind::Uint32 | Kind::Uint64, Value::String(text)) if text.parse::<u64>().is_err() => {
                *value = parse_with_unit(field.name(), text)
                    .with_context(|| format!("`{name}`"))?
                    .into();
            }
            // A user who writes 0.3 or 30 does not mean billionths, which would keep almost nothing.
            (Kind::Uint32, Value::Number(_) | Value::String(_))
                if RATE_FIELDS.contains(&field.name()) =>
            {
                let billionths = value.as_u64().or_else(|| value.as_str()?.parse().ok());
                ensure!(
                    billionths.is_some_and(|billionths| !(1..=100).contains(&billionths)),
                    "`{name}`: write a percentage, such as `30%`; {value} without `%` would be read as billionths"
                );
            }
            _ => {}
        }
        Ok(())
    })
}

/// The fields in billionths that reject a number from 1 to 100 without `%`.
const RATE_FIELDS: [&str; 4] = ["share", "max_share", "false_discovery", "min_change"];

/// Whether a field counts billionths.
fn is_fraction_field(field: &str) -> bool {
    RATE_FIELDS.contains(&field) || ["weight", "age_out"].contains(&field)
}

/// Formats the billionths or nanoseconds of a field as users write them, such as `30%` or `1s`. Returns `None` if the
/// name `field` implies neither unit.
pub(super) fn format_with_unit(field: &str, number: u64) -> Option<String> {
    if is_fraction_field(field) {
        return Some(format!(
            "{}%",
            takt_model::format_fixed_point(number.into(), 7, 0)
        ));
    }
    let duration = Duration::from_nanos(number);
    field
        .ends_with("_ns")
        .then(|| takt_model::format_duration(duration))
}

/// Parses `text` in the unit that the name `field` implies: `1s` as nanoseconds, `2Ki` as bytes, or `12.5%` as
/// billionths.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the percentage is between 0 and 100"
)]
fn parse_with_unit(field: &str, text: &str) -> Result<u64> {
    if let Some(number) =
        takt_model::parse_whole_number(text).filter(|_| !RATE_FIELDS.contains(&field))
    {
        return Ok(number);
    }
    if field.contains("bytes") {
        return Ok(text.parse::<takt_model::ByteSize>()?.0);
    }
    if field.ends_with("_ns") {
        return Ok(takt_model::parse_duration(text)?.as_nanos().try_into()?);
    }
    ensure!(is_fraction_field(field), "`{text}` is not a whole number");
    match text
        .strip_suffix('%')
        .and_then(|percent| percent.trim().parse::<f64>().ok())
    {
        // Never round a positive percentage to 0, which can mean unlimited.
        Some(percent) if (0.0..=100.0).contains(&percent) => {
            Ok(((percent * 1e7).round() as u64).max(u64::from(percent > 0.0)))
        }
        _ => bail!("`{text}` is not a percentage from 0% to 100%, such as `30%`"),
    }
}

fn validate_number(text: &str) -> Result<&str> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let legal = |letter: char| letter.is_ascii_digit() || letter == '.';
    if digits.is_empty() || !digits.chars().all(legal) {
        bail!("`{text}` is not a number");
    }
    Ok(text)
}

/// Rejects a number that looks like Unix seconds, milliseconds or microseconds.
fn validate_unix_nanos(nanos: u64) -> Result<()> {
    ensure!(
        !(1_000_000_000..10_000_000_000_000_000).contains(&nanos),
        "{nanos} would be read as Unix nanoseconds, which is a time in 1970; write a time such as `2026-01-31T00:00:00Z`"
    );
    Ok(())
}

fn parse_time(text: &str) -> Result<Value> {
    if let Ok(nanos) = text.parse::<u64>() {
        validate_unix_nanos(nanos)?;
        return Ok(Value::from(nanos));
    }
    let time = match NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        Ok(date) => date.and_time(NaiveTime::MIN).and_utc(),
        Err(_) => DateTime::parse_from_rfc3339(text)
            .with_context(|| {
                format!(
                    "`{text}` is neither a time such as `2026-01-31T00:00:00Z` nor Unix nanoseconds"
                )
            })?
            .to_utc(),
    };
    let nanos = time
        .timestamp_nanos_opt()
        .and_then(|nanos| u64::try_from(nanos).ok());
    Ok(Value::from(
        nanos.with_context(|| format!("`{text}` is out of range"))?,
    ))
}

/// Formats Unix nanoseconds as an RFC 3339 time in UTC. Zero means unset, and gives an empty string.
pub(super) fn format_time(nanos: u64) -> String {
    let time = i64::try_from(nanos).map(DateTime::<Utc>::from_timestamp_nanos);
    match time {
        Ok(_) if nanos == 0 => String::new(),
        Ok(time) => time.to_rfc3339_opts(SecondsFormat::Millis, true),
        Err(_) => nanos.to_string(),
    }
}

/// Formats the day of a time in UTC, such as `2026-11-20`. Returns an empty text for 0.
pub(super) fn format_date(nanos: u64) -> String {
    let time = format_time(nanos);
    time.split('T').next().unwrap_or_default().to_owned()
}

/// Returns the short and the full name of each enum value except `UNSPECIFIED`. The short name is in lower case and
/// lacks the common prefix.
pub(super) fn enum_choices(
    one: &prost_reflect::EnumDescriptor,
) -> impl Iterator<Item = (String, String)> {
    let values: Vec<String> = one.values().map(|value| value.name().to_owned()).collect();
    let prefix = values
        .iter()
        .find_map(|name| name.strip_suffix("UNSPECIFIED"))
        .unwrap_or_default()
        .to_owned();
    values
        .into_iter()
        .filter(|name| !name.ends_with("UNSPECIFIED"))
        .map(move |long| (long.trim_start_matches(&prefix).to_lowercase(), long))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_in_percent_and_a_bare_number_is_told_so() {
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let rule = pool.get_message_by_name("takt.control.log.v1.AnomalyRule");
        let spelled = |share: Value| {
            let mut said = serde_json::json!({ "max_share": share });
            expand_shorthands(rule.as_ref().unwrap(), &mut said).map(|()| said["max_share"].take())
        };
        assert_eq!(spelled("3%".into()).unwrap(), 30_000_000);
        assert_eq!(spelled("0.00000001%".into()).unwrap(), 1);
        assert_eq!(spelled(30_000_000.into()).unwrap(), 30_000_000);
        for meant in [Value::from(0.3), Value::from(30), Value::from("30")] {
            let error = spelled(meant).unwrap_err().to_string();
            assert!(error.contains("such as `30%`"), "{error}");
        }
        assert_eq!(spelled("100%".into()).unwrap(), 1_000_000_000);
        for invalid in ["101%", "-5%", "0,3", "1/3"] {
            let error = format!("{:#}", spelled(invalid.into()).unwrap_err());
            assert!(error.contains("from 0% to 100%"), "{error}");
        }
    }

    #[test]
    fn a_date_means_midnight_utc() {
        let midnight = parse(&Kind::Fixed64, "2027-01-05T00:00:00Z").unwrap();
        assert_eq!(parse(&Kind::Fixed64, "2027-01-05").unwrap(), midnight);
        assert!(parse(&Kind::Fixed64, "2027-02-30").is_err());
    }

    #[test]
    fn times_are_read_as_people_and_as_programs_write_them() {
        let both = ["2023-11-14T22:13:20.5Z", "1700000000500000000"];
        for text in both {
            assert_eq!(
                parse(&Kind::Fixed64, text).unwrap(),
                Value::from(1_700_000_000_500_000_000_u64)
            );
        }
        assert_eq!(format_time(1_500_000_000), "1970-01-01T00:00:01.500Z");
        for other_unit in ["1700000000", "1700000000000", "1700000000000000"] {
            let error = parse(&Kind::Fixed64, other_unit).unwrap_err().to_string();
            assert!(error.contains("a time in 1970"), "{error}");
        }
        assert!(parse(&Kind::Fixed64, "yesterday").is_err());
        assert!(parse(&Kind::Uint64, "many").is_err());
        assert!(parse(&Kind::Int64, "2.50").is_err());
        assert!(parse(&Kind::Double, "2.50").is_ok());
    }
}
