//! Describes what a step of `takt ctl apply` would change.
//!
//! The server's sentences say what happens. They omit most settings of policies, rules, prices and
//! terms, so a line for each changed setting follows them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};
use serde_json::{Map, Value as Json};
use takt_control_wire::takt::admin::v1::Outcome;

use super::prune::format_unquoted;
use crate::ctl::attribute_rules::describe_takeover;
use crate::ctl::show;
use crate::ctl::update::get_nested_message;
use crate::terminal::escape_for_terminal;
use crate::terminal::table::format_table;

/// Names of the fields that contain the settings, in both a request and its resource.
const SETTINGS_FIELDS: [&str; 3] = ["spec", "list", "terms"];
/// Names of the fields in which a rate card and an account list their settings by start date.
const DATED_FIELDS: [&str; 2] = ["prices", "terms"];

/// Formatted values by their dotted path.
type Settings = BTreeMap<String, String>;

/// Returns the lines that describe a dry run: its events, any months that it would invoice, and its
/// warnings.
///
/// # Errors
/// Fails if the response has an invalid outcome.
pub(in crate::ctl) fn describe_dry_run(response: &DynamicMessage) -> Result<Vec<String>> {
    let Some(outcome) = get_nested_message(response, "outcome") else {
        return Ok(Vec::new());
    };
    let outcome: Outcome = outcome.transcode_to()?;
    let sentences = outcome.sentences.iter();
    let mut lines: Vec<String> = sentences
        .map(|it| escape_for_terminal(it, "").into_owned())
        .collect();

    let to_bill = response.get_field_by_name("to_bill");
    let months = to_bill.iter().filter_map(|it| it.as_list()).flatten();
    let months: Vec<&str> = months.filter_map(Value::as_str).collect();
    if !lines.is_empty() && !months.is_empty() {
        lines.push(format!(
            "Takt will invoice these past months: {}",
            months.join(", ")
        ));
    }

    lines.extend(show::format_warnings(&outcome));
    Ok(lines)
}

/// Returns the lines for a request that has no dry run, because it depends on the earlier step
/// `needed`. They stand in for the server's sentences about exemptions and overrides.
pub(super) fn describe_unvalidated(request: &DynamicMessage, needed: &str) -> Vec<String> {
    let note = format!("(not validated: it depends on {needed}, which will be applied first)");
    let mut lines = vec![note];

    if let Some(name) = request.get_field_by_name("name")
        && let Some(name) = name.as_str()
        && request.descriptor().name() == "CreateExemptionRequest"
    {
        let name = escape_for_terminal(name, "");
        lines.push(format!(
            "warning: Values are no longer masked by rule `{name}`."
        ));
    }

    let overrides = request.get_field_by_name("fields");
    let overrides = overrides.iter().filter_map(|it| it.as_map()).flatten();
    let mut rows: Vec<[String; 2]> = overrides
        .map(|(name, value)| {
            let value = value.as_str().unwrap_or_default();
            let name = show::key_text(name);
            let value = takt_model::mask_override(&name, value);
            [name, value]
        })
        .collect();
    rows.sort();
    lines.extend(format_settings(&rows));
    lines
}

/// Whether a rate card has any prices, or an account any terms.
pub(super) fn has_dated_settings(resource: &DynamicMessage) -> bool {
    DATED_FIELDS
        .iter()
        .any(|name| resource.has_field_by_name(name))
}

/// Whether `current` and `result` are rules with the same definition.
pub(super) fn has_same_definition(current: &DynamicMessage, result: &DynamicMessage) -> bool {
    let definition = current.get_field_by_name("definition");
    definition.is_some() && definition == result.get_field_by_name("definition")
}

/// Returns a line if `current` is a team lead's rule, and `result` is an operator's.
pub(super) fn describe_new_owner(
    current: &DynamicMessage,
    result: &DynamicMessage,
) -> Option<String> {
    let is_leads = |rule: &DynamicMessage| rule.has_field_by_name("set_by_lead");
    let name = current.get_field_by_name("name")?;
    let name = name.as_str()?;
    (is_leads(current) && !is_leads(result)).then(|| describe_takeover(name))
}

/// Returns a line for each setting that `request` changes in the resource `current`. `result` is the
/// resource after a dry run, in which the server has filled in defaults.
pub(super) fn describe_changed_settings(
    request: &DynamicMessage,
    current: Option<&DynamicMessage>,
    result: Option<&DynamicMessage>,
) -> Vec<String> {
    let from = request.get_field_by_name("from");
    let from = from.as_ref().and_then(|from| from.as_str());
    let old = current.and_then(|resource| settings_of(resource, from));
    let new = result.and_then(|resource| settings_of(resource, from));
    let Some(new) = new.or_else(|| settings_of(request, None)) else {
        return Vec::new();
    };

    let rows: Vec<[String; 2]> = match old {
        None => new.into_iter().map(<[String; 2]>::from).collect(),
        Some(old) => {
            let paths: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            let changed = paths
                .into_iter()
                .filter(|path| old.get(*path) != new.get(*path));
            let row = |path: &String| {
                let old = old.get(path).map_or("-", String::as_str);
                let new = new.get(path).map_or("(deleted)", String::as_str);
                [path.clone(), format!("{old} → {new}")]
            };
            changed.map(row).collect()
        }
    };
    format_settings(&rows)
}

/// Formats the names and values of settings as an indented table.
fn format_settings(rows: &[[String; 2]]) -> Vec<String> {
    let table = format_table(rows);
    table.lines().map(|line| format!("  {line}")).collect()
}

/// Returns the settings in a request or resource. With a date, returns those that apply on it.
fn settings_of(message: &DynamicMessage, date: Option<&str>) -> Option<Settings> {
    if let Some(date) = date {
        let entries = DATED_FIELDS
            .iter()
            .find_map(|name| message.get_field_by_name(name))?;
        let has_started = |entry: &&DynamicMessage| {
            let from = entry.get_field_by_name("from");
            from.is_some_and(|from| from.as_str().is_some_and(|from| from <= date))
        };
        let mut entries = entries.as_list()?.iter().filter_map(Value::as_message);
        return settings_of(entries.rfind(has_started)?, None);
    }

    if let Some(definition) = message.get_field_by_name("definition") {
        let fields: Map<String, Json> = serde_json::from_str(definition.as_str()?).ok()?;
        let mut settings = Settings::new();
        for (name, value) in fields {
            flatten_json(&name, &value, &mut settings);
        }
        return Some(settings);
    }

    let found = SETTINGS_FIELDS
        .iter()
        .find_map(|name| get_nested_message(message, name))?;
    let mut settings = Settings::new();
    for (field, value) in found.fields() {
        flatten(field.name().to_owned(), &field, value, &mut settings);
    }
    Some(settings)
}

/// Adds the scalar values within `value`, which belongs to `field` and is at `path`.
fn flatten(path: String, field: &FieldDescriptor, value: &Value, settings: &mut Settings) {
    match value {
        Value::Message(message) if message.fields().next().is_none() => {
            settings.insert(path, "{}".to_owned());
        }
        Value::Message(message) => {
            for (field, value) in message.fields() {
                flatten(format!("{path}.{}", field.name()), &field, value, settings);
            }
        }
        Value::List(items) if items.iter().any(|item| item.as_message().is_some()) => {
            for (index, item) in items.iter().enumerate() {
                flatten(format!("{path}[{index}]"), field, item, settings);
            }
        }
        Value::Map(entries) => {
            for (key, value) in entries {
                let key = show::key_text(key);
                let path = format!("{path}.{}", escape_for_terminal(&key, ""));
                flatten(path, field, value, settings);
            }
        }
        scalar => {
            let text = show::format_value(field, scalar);
            settings.insert(path, escape_for_terminal(&text, "").into_owned());
        }
    }
}

/// Adds the scalar values within `value`, which is at `path` in the definition of a rule. The rules of
/// a group are listed by name, so that removing one does not seem to change those after it.
fn flatten_json(path: &str, value: &Json, settings: &mut Settings) {
    match value {
        Json::Object(fields) => {
            for (name, value) in fields {
                flatten_json(&format!("{path}.{name}"), value, settings);
            }
        }
        Json::Array(rules) if rules.iter().any(Json::is_object) => {
            let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
            for rule in rules {
                let name = rule["alert"].as_str().or_else(|| rule["record"].as_str());
                let name = name.unwrap_or_default();
                let count = counts.entry(name).or_default();
                *count += 1;
                let path = match *count {
                    1 => format!("{path}[{name}]"),
                    count => format!("{path}[{name} #{count}]"),
                };
                flatten_json(&path, rule, settings);
            }
        }
        scalar => {
            let escape = |text: &str| escape_for_terminal(text, "").into_owned();
            settings.insert(escape(path), escape(&format_unquoted(scalar)));
        }
    }
}
