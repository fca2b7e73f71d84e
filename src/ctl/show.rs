//! Formats API responses as tables, JSON or YAML.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use anyhow::Result;
use clap::ValueEnum;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _,
    SerializeOptions, Value,
};
use serde::{Serialize, Serializer};
use takt_control_wire::takt::admin::v1::Outcome;
use takt_domain::ledger::Currency;
use uuid::Uuid;

use super::schema::OUTCOME;
use super::{attention, money, queries, text, traffic, usage};
use crate::terminal::table::{TableColumns, format_table};
use crate::terminal::{
    LAYOUT_CHARACTERS, escape_for_terminal, is_terminal_control, json_escape_controls,
};

/// The message that identifies a resource. See `resources.proto`.
const SUBJECT: &str = "takt.admin.v1.Subject";
/// Full name of the protobuf field that contains a numeric gRPC status code. Tables show the code's name instead.
const STATUS_CODE: &str = "takt.admin.v1.Refusal.code";
/// Full name of the protobuf field with a token's last use, of which only the day is known.
const LAST_USE: &str = "takt.admin.v1.Token.last_used_at";
/// Maximum width of a table cell in characters. Longer text is truncated with an ellipsis, except in the last column.
const CELL_MAX: usize = 60;
/// The field that says whether a change can be undone.
const UNDO: &str = "takt.admin.v1.AuditEntry.undo";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum CtlOutputFormat {
    Table,
    Json,
    Yaml,
}

/// Formats an API response as JSON, as YAML, or as text for people, depending on `output`.
///
/// # Errors
/// Fails if the response cannot be serialized in this format.
pub(super) fn format_response(message: &DynamicMessage, output: CtlOutputFormat) -> Result<String> {
    Ok(match output {
        // JSON leaves some characters unescaped that terminals interpret.
        CtlOutputFormat::Json => {
            json_escape_controls(
                &serde_json::to_string_pretty(&message_to_json(message)?)?,
                "\n",
            ) + "\n"
        }
        CtlOutputFormat::Yaml => {
            let mut json = message_to_json(message)?;
            money::convert_to_decimals(&message.descriptor(), &mut json);
            let yaml = serde_saphyr::to_string(&WithUnitComments {
                field: "",
                value: &json,
            })?;
            json_escape_controls(&yaml, LAYOUT_CHARACTERS)
        }
        CtlOutputFormat::Table => {
            escape_for_terminal(&format_text(message)?, LAYOUT_CHARACTERS).into_owned()
        }
    })
}

/// Serializes a field's value as YAML, with a comment after billionths and nanoseconds: `share: 300000000 # 30%`. These
/// numbers stay as they are in the API, because programs read them.
struct WithUnitComments<'a> {
    field: &'a str,
    value: &'a serde_json::Value,
}

impl Serialize for WithUnitComments<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { field, value } = *self;
        if let Some(fields) = value.as_object() {
            let fields = fields.iter();
            return serializer
                .collect_map(fields.map(|(field, value)| (field, Self { field, value })));
        }
        if let Some(items) = value.as_array() {
            return serializer.collect_seq(items.iter().map(|value| Self { field, value }));
        }
        // YAML reads escapes only within double quotes.
        let needs_escape = |it: char| is_terminal_control(it) && !LAYOUT_CHARACTERS.contains(it);
        if let Some(text) = value.as_str().filter(|text| text.contains(needs_escape)) {
            return serde_saphyr::DoubleQuoted(text).serialize(serializer);
        }
        match value
            .as_u64()
            .and_then(|number| text::format_with_unit(field, number))
        {
            Some(comment) => serde_saphyr::Commented(value, comment).serialize(serializer),
            None => value.serialize(serializer),
        }
    }
}

/// Converts a message to JSON with the protobuf field names and unquoted 64-bit integers, omitting unset fields.
pub(super) fn message_to_json(message: &DynamicMessage) -> Result<serde_json::Value> {
    let options = SerializeOptions::new()
        .use_proto_field_name(true)
        .stringify_64_bit_integers(false);
    Ok(message.serialize_with_options(serde_json::value::Serializer, &options)?)
}

/// Formats a response for people: a summary for a change, a table for a list, and one line per field for a resource.
fn format_text(message: &DynamicMessage) -> Result<String> {
    if let Some(text) =
        format_diff(message).or_else(|| super::volume::format_volume_response(message))
    {
        return Ok(text);
    }
    let mut text = String::new();
    let mut scalars = Vec::new();
    for field in message.descriptor().fields() {
        let value = message.get_field(&field);
        match (&*value, field.kind()) {
            (Value::Message(inner), Kind::Message(of)) if of.full_name() == OUTCOME => {
                text.push_str(&format_outcome(&inner.transcode_to::<Outcome>()?));
            }
            (Value::Message(inner), _) if message.has_field(&field) => {
                if message
                    .fields()
                    .any(|(other, _)| other != field && other.kind() == field.kind())
                {
                    scalars.push([column_heading(&field), format_key_values(inner, None)]);
                } else {
                    text.push_str(&format_resource(inner));
                }
            }
            // After other output, `none` would not show which list is empty.
            (Value::List(items), _) if items.is_empty() && !text.is_empty() => {}
            (Value::Message(_), _) => {}
            (Value::List(items), Kind::Message(of)) if of.full_name() == usage::USAGE => {
                text.push_str(&usage::format_usage(items));
            }
            (Value::List(items), Kind::Message(of))
                if of.full_name() == traffic::TENANT_TRAFFIC =>
            {
                text.push_str(&traffic::format_traffic(items));
            }
            (Value::List(items), Kind::Message(of)) if of.full_name() == queries::QUERY_RECORD => {
                text.push_str(&queries::format_queries(items));
            }
            (Value::List(items), Kind::Message(of)) if of.full_name() == attention::NEED => {
                text.push_str(&attention::format_problems(items));
            }
            (Value::List(items), Kind::Message(of)) => {
                text.push_str(&format_list(&of, items, None))
            }
            _ if value.is_default_for_field(&field) => {}
            _ => scalars.push([column_heading(&field), format_value(&field, &value)]),
        }
    }
    text.push_str(&format_table(&scalars));
    Ok(text)
}

/// Formats a message that has the fields `before` and `after` as one `old → new` line per changed value. Returns `None`
/// for other message types.
fn format_diff(message: &DynamicMessage) -> Option<String> {
    let field = |name| message.descriptor().get_field_by_name(name);
    let (before, after) = (field("before")?, field("after")?);
    let leaves_of = |field: &FieldDescriptor| {
        let mut leaves = BTreeMap::new();
        if let Some(side) = message.get_field(field).as_message() {
            collect_leaf_fields("", side, &mut leaves);
        }
        leaves
    };
    let (left, right) = (leaves_of(&before), leaves_of(&after));
    let subject = field("subject").map(|field| format_value(&field, &message.get_field(&field)));
    let what = match (message.has_field(&before), message.has_field(&after)) {
        (false, true) => " (new)",
        (true, false) => " (deleted)",
        _ => "",
    };
    let names: BTreeSet<&String> = left.keys().chain(right.keys()).collect();
    let side = |leaves: &BTreeMap<String, String>, name| {
        leaves
            .get(name)
            .map_or_else(|| "-".to_owned(), Clone::clone)
    };
    let rows = names
        .into_iter()
        .filter(|name| left.get(*name) != right.get(*name))
        .map(|name| {
            let (left, right) = (side(&left, name), side(&right, name));
            [format!("  {name}"), left, "→".to_owned(), right]
        });
    let rows: Vec<_> = rows.collect();
    Some(format!(
        "{}{what}\n{}",
        subject.unwrap_or_default(),
        format_table(&rows)
    ))
}

/// Collects the formatted leaf fields of a message by their dotted names.
fn collect_leaf_fields(
    prefix: &str,
    message: &DynamicMessage,
    leaves: &mut BTreeMap<String, String>,
) {
    for (field, value) in message.fields() {
        let name = if prefix.is_empty() {
            field.name().to_owned()
        } else {
            format!("{prefix}.{}", field.name())
        };
        match value {
            Value::Message(inner) => collect_leaf_fields(&name, inner, leaves),
            Value::Map(map) => {
                let pairs = map.iter().map(|(key, value)| {
                    (
                        format!("{name}.{}", key_text(key)),
                        format_value(&field, value),
                    )
                });
                leaves.extend(pairs);
            }
            value => drop(leaves.insert(name, format_value(&field, value))),
        }
    }
}

/// Formats the outcome of a change: its revision or dry-run events, and its warnings.
fn format_outcome(outcome: &Outcome) -> String {
    let revision = outcome.revision;
    if outcome.repeated {
        return format!("revision {revision}, already applied\n");
    }
    let mut text = match (outcome.dry_run, outcome.sentences.len()) {
        (true, 0) => "nothing to do\n".to_owned(),
        (true, 1) => "1 event would be written:\n".to_owned(),
        (true, count) => format!("{count} events would be written:\n"),
        (_, 0) => format!("revision {revision}, nothing to do\n"),
        (_, 1) => format!("revision {revision}, 1 event\n"),
        (_, count) => format!("revision {revision}, {count} events\n"),
    };
    if outcome.dry_run {
        for event in &outcome.sentences {
            let _infallible = writeln!(text, "  {event}");
        }
    }
    for warning in format_warnings(outcome) {
        let _infallible = writeln!(text, "{warning}");
    }
    text
}

/// Returns a line for each warning of an outcome.
pub(super) fn format_warnings(outcome: &Outcome) -> Vec<String> {
    let texts = outcome.warnings.iter();
    texts
        .map(|text| format!("warning: {}", escape_for_terminal(text, "")))
        .collect()
}

/// Formats one resource: a line for each field, then a table for each list of messages.
fn format_resource(message: &DynamicMessage) -> String {
    let (tables, lines): (Vec<_>, Vec<_>) = message
        .descriptor()
        .fields()
        .filter(|field| message.has_field(field))
        .partition(is_shown_as_table);
    let currency = money::currency_of(message);
    let rows: Vec<[String; 2]> = lines
        .iter()
        .map(|field| {
            [
                column_heading(field),
                format_field(message, field, currency),
            ]
        })
        .collect();
    let mut text = format_table(&rows);
    for field in tables {
        let (Kind::Message(of), value) = (field.kind(), message.get_field(&field)) else {
            continue;
        };
        let _infallible = writeln!(text, "{}", column_heading(&field));
        for line in format_list(&of, value.as_list().unwrap_or_default(), currency).lines() {
            let _infallible = writeln!(text, "  {line}");
        }
    }
    text
}

/// Whether a field is shown as a table: a list of messages that have no `oneof`. The variants of a `oneof` would not
/// fit into columns.
fn is_shown_as_table(field: &FieldDescriptor) -> bool {
    match field.kind() {
        Kind::Message(of) => field.is_list() && of.oneofs().all(|oneof| oneof.is_synthetic()),
        _ => false,
    }
}

/// Formats a stream of responses as table rows, one at a time, without knowing the later rows.
#[derive(Debug, Default)]
pub(super) struct StreamFormatter {
    columns: TableColumns,
    has_headings: bool,
}

impl StreamFormatter {
    /// Formats the next response of a stream. In table output, a response that wraps a single message becomes one row,
    /// and the first row is preceded by the column headings.
    ///
    /// # Errors
    /// Fails if the response cannot be serialized in this format.
    pub(super) fn format_next(
        &mut self,
        message: &DynamicMessage,
        output: CtlOutputFormat,
    ) -> Result<String> {
        let fields: Vec<_> = message.descriptor().fields().collect();
        let resource = match fields.as_slice() {
            [field] if !field.is_list() => message.get_field(field),
            _ => return format_response(message, output),
        };
        let Some(resource) = resource
            .as_message()
            .filter(|_| output == CtlOutputFormat::Table)
        else {
            return format_response(message, output);
        };
        let mut fields: Vec<_> = displayed_fields(&resource.descriptor()).collect();
        // Only lists say whether a change can be undone.
        fields.retain(|field| field.full_name() != UNDO);
        let cells = fields
            .iter()
            .map(|field| format_value(field, &resource.get_field(field)));
        let cells: Vec<String> = cells.collect();
        let mut text = String::new();
        if !self.has_headings {
            self.has_headings = true;
            let headings: Vec<String> = fields.iter().map(column_heading).collect();
            self.columns.widen_to_fit(&headings);
            self.columns.widen_to_fit(&cells);
            text = self.columns.format_row(&headings);
        }
        self.columns.widen_to_fit(&cells);
        text.push_str(&self.columns.format_row(&cells));
        Ok(text)
    }
}

/// Formats messages as a table, with a column for each field that is set in any of them. `currency` applies to items
/// that have no currency of their own.
fn format_list(of: &MessageDescriptor, items: &[Value], currency: Option<Currency>) -> String {
    let items: Vec<&DynamicMessage> = items.iter().filter_map(Value::as_message).collect();
    let mut columns: Vec<FieldDescriptor> = displayed_fields(of)
        .filter(|field| items.iter().any(|item| item.has_field(field)))
        .collect();
    // Put the text in the last column, which is not truncated.
    columns.sort_by_key(|field| matches!(field.name(), "message" | "sentences"));
    if columns.is_empty() {
        return "none\n".to_owned();
    }
    let mut rows = vec![columns.iter().map(column_heading).collect::<Vec<String>>()];
    let last = columns.len() - 1;
    for item in items {
        let currency = money::currency_of(item).or(currency);
        let cells = columns.iter().enumerate().map(|(index, field)| {
            let value = item.get_field(field);
            // A nested table would be unreadable, so show its length. JSON and YAML have its contents.
            let text = match value.as_list().filter(|_| is_shown_as_table(field)) {
                Some(items) => items.len().to_string(),
                None => format_field(item, field, currency),
            };
            // No column follows the last one, so it can be any width.
            if index == last {
                text
            } else {
                truncate_cell(text)
            }
        });
        rows.push(cells.collect());
    }
    format_table(&rows)
}

/// Returns the fields to show in a table. If the message has a `sentences` field, which describes its events in words,
/// the raw `events` field is omitted.
fn displayed_fields(of: &MessageDescriptor) -> impl Iterator<Item = FieldDescriptor> {
    let is_said = of.get_field_by_name("sentences").is_some();
    of.fields()
        .filter(move |field| !(is_said && field.name() == "events"))
}

fn column_heading(field: &FieldDescriptor) -> String {
    field.name().to_uppercase()
}

/// Formats a field of a message. An amount of money includes its currency.
fn format_field(
    message: &DynamicMessage,
    field: &FieldDescriptor,
    currency: Option<Currency>,
) -> String {
    money::format_with_currency(message, field, currency)
        .unwrap_or_else(|| format_in_currency(field, &message.get_field(field), currency))
}

/// Formats a value without truncating it.
pub(super) fn format_value(field: &FieldDescriptor, value: &Value) -> String {
    format_in_currency(field, value, None)
}

/// Formats a value whose amounts are in `currency`, unless they name their own.
fn format_in_currency(
    field: &FieldDescriptor,
    value: &Value,
    currency: Option<Currency>,
) -> String {
    match (field.kind(), value) {
        (_, Value::U64(nanos)) if field.full_name() == LAST_USE => text::format_date(*nanos),
        (Kind::Fixed64, Value::U64(nanos)) => text::format_time(*nanos),
        (Kind::Enum(one), Value::EnumNumber(number)) => text::enum_choices(&one)
            .find(|(_, long)| {
                one.get_value(*number)
                    .is_some_and(|value| value.name() == long)
            })
            .map_or_else(String::new, |(short, _)| short),
        (_, Value::String(text)) => text.clone(),
        // `takt ctl undo --dry-run` shows the reason and the remedy.
        (_, Value::Message(undo)) if field.full_name() == UNDO => {
            let status = undo.fields().find(|(field, _)| field.name() == "status");
            status.map_or_else(String::new, |(field, value)| format_value(&field, value))
        }
        (_, Value::U32(code)) if field.full_name() == STATUS_CODE => {
            let code = i32::try_from(*code).map_or(tonic::Code::Unknown, tonic::Code::from_i32);
            format!("{code:?}")
        }
        (_, value) => format_inline(field, value, currency),
    }
}

fn truncate_cell(text: String) -> String {
    if text.chars().count() <= CELL_MAX {
        return text;
    }
    let kept: String = text.chars().take(CELL_MAX - 1).collect();
    format!("{kept}…")
}

/// Formats a value on one line: lists with commas, and maps and messages as `a=b`.
fn format_inline(field: &FieldDescriptor, value: &Value, currency: Option<Currency>) -> String {
    let number = value.as_u64().or_else(|| value.as_u32().map(u64::from));
    let with_unit = number.and_then(|number| text::format_with_unit(field.name(), number));
    if let Some(text) = with_unit.or_else(|| money::format_value(field, value, currency)) {
        return text;
    }
    match value {
        Value::List(items) => {
            let items: Vec<String> = items
                .iter()
                .map(|item| format_in_currency(field, item, currency))
                .collect();
            items.join(",")
        }
        Value::Map(map) => {
            let mut pairs: Vec<String> = map
                .iter()
                .map(|(key, value)| {
                    let key = key_text(key);
                    // Sums are listed by currency.
                    let currency = Currency::new(&key).ok().or(currency);
                    format!("{key}={}", format_inline(field, value, currency))
                })
                .collect();
            pairs.sort_unstable();
            pairs.join(",")
        }
        Value::Message(message) => format_key_values(message, currency),
        Value::Bool(value) => value.to_string(),
        Value::I32(value) | Value::EnumNumber(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => value.to_string(),
        Value::F64(value) => value.to_string(),
        Value::String(value) => value.clone(),
        // Show 16 bytes as a UUID, the form that IDs have everywhere else.
        Value::Bytes(value) if value.len() == 16 => {
            Uuid::from_slice(value).unwrap_or_default().to_string()
        }
        Value::Bytes(value) => const_hex::encode(value),
    }
}

/// Formats the fields that are set in a message as `name=value` pairs. If the only one is a message in a `oneof`, the
/// format is `name: …`. A `Subject`, which identifies a resource, is shown as its values without names.
fn format_key_values(message: &DynamicMessage, currency: Option<Currency>) -> String {
    let currency = money::currency_of(message).or(currency);
    let descriptor = message.descriptor();
    let set: Vec<(FieldDescriptor, &Value)> = message.fields().collect();
    if descriptor.full_name() == SUBJECT {
        let words = set
            .iter()
            .map(|(field, value)| format_in_currency(field, value, currency));
        return words.collect::<Vec<_>>().join(" ");
    }
    match set.as_slice() {
        [(field, Value::Message(inner))] if field.containing_oneof().is_some() => {
            format!("{}: {}", field.name(), format_key_values(inner, currency))
                .trim_end()
                .to_owned()
        }
        // Protobuf omits a zero, but a sample rate of zero is a setting.
        [] if descriptor.get_field_by_name("share").is_some() => "share=0%".to_owned(),
        set => {
            let pairs = set.iter().map(|(field, value)| match value {
                Value::Message(inner) => {
                    format!(
                        "{}={{{}}}",
                        field.name(),
                        format_key_values(inner, currency)
                    )
                }
                value => format!(
                    "{}={}",
                    field.name(),
                    format_in_currency(field, value, currency)
                ),
            });
            pairs.collect::<Vec<_>>().join(" ")
        }
    }
}

pub(super) fn key_text(key: &prost_reflect::MapKey) -> String {
    match key {
        prost_reflect::MapKey::Bool(key) => key.to_string(),
        prost_reflect::MapKey::I32(key) => key.to_string(),
        prost_reflect::MapKey::I64(key) => key.to_string(),
        prost_reflect::MapKey::U32(key) => key.to_string(),
        prost_reflect::MapKey::U64(key) => key.to_string(),
        prost_reflect::MapKey::String(key) => key.clone(),
    }
}
