//! Removes sensitive values from the texts of an entry.
//!
//! This module finds the values and what they are compared with. A [`ValueMask`] decides which of
//! them to replace: a tenant's attribute rules (`rules`), a redaction (`erasure`), or retention
//! (`expiry`).

mod erasure;
mod expiry;
mod rules;

use takt_attribute_rules::{MASKED_VALUE, ValueSubject};
use takt_endpoints::{Parameter, ParameterKind};
use takt_model::semconv;
use takt_traceql::{Field, FieldKind, Intrinsic, QueryLiteral, find_literals, parse, parse_tag};

pub use erasure::Erasure;
pub use expiry::mask_expired_values;
pub use rules::apply_attribute_rules;

use crate::{QueryLogEntry, ReadOutcome};

const TRACE_ID: ValueSubject<'static> = ValueSubject::Field("trace:id");
const SPAN_NAME: ValueSubject<'static> = ValueSubject::Field("span:name");
const STATUS_MESSAGE: ValueSubject<'static> = ValueSubject::Field("span:statusMessage");
const SERVICE_NAME: ValueSubject<'static> = ValueSubject::Attribute("service.name");

/// Replaces an error message. A message can quote a part of a value, which no rule would match.
const HIDDEN_MESSAGE: &str = "the message is hidden, because it may quote a masked value";

/// Decides which values to replace.
trait ValueMask {
    /// Returns the replacement for `value`, or `None` if it may stay.
    fn mask_value(&self, subject: ValueSubject<'_>, value: &str) -> Option<String>;

    /// Returns the replacement for a part of a request's structure, such as fields and operators.
    /// The name of an attribute can be data too.
    fn mask_structure(&self, text: &str) -> Option<String> {
        self.mask_value(ValueSubject::Text, text)
    }

    /// Whether the mask treats the values of `subject` differently from other text.
    fn covers(&self, subject: ValueSubject<'_>) -> bool;
}

/// Applies `mask` to all texts that come from the caller. Returns whether the entry has changed.
fn mask_entry(entry: &mut QueryLogEntry, mask: &impl ValueMask) -> bool {
    let request = &mut entry.request;
    let mut has_changed = mask_query(&mut request.query, mask);
    for (name, value) in &mut request.parameters {
        has_changed |= mask_parameter(name, value, mask);
        let masked_name = mask.mask_structure(name);
        has_changed |= replace(name, masked_name);
    }
    entry.is_masked |= has_changed;

    let may_quote_request = matches!(entry.outcome, ReadOutcome::Invalid | ReadOutcome::Failed);
    if entry.is_masked && may_quote_request {
        has_changed |= replace(&mut entry.message, Some(HIDDEN_MESSAGE.to_owned()));
    } else if entry.outcome != ReadOutcome::Cancelled {
        has_changed |= mask_text(&mut entry.message, mask);
    }
    has_changed
}

/// Masks all texts that come from the caller, except times and limits. Returns whether the entry
/// has changed.
fn mask_whole_entry(entry: &mut QueryLogEntry) -> bool {
    let masked = || Some(MASKED_VALUE.to_owned());
    let request = &mut entry.request;
    let mut has_changed = replace(&mut request.query, masked());
    for (name, value) in &mut request.parameters {
        if !is_time_or_limit(name, value) {
            has_changed |= replace(name, masked()) | replace(value, masked());
        }
    }
    entry.is_masked |= has_changed;

    if entry.outcome != ReadOutcome::Cancelled {
        has_changed |= replace(&mut entry.message, Some(HIDDEN_MESSAGE.to_owned()));
    }
    has_changed
}

fn is_time_or_limit(name: &str, value: &str) -> bool {
    let is_numeric = |it: char| it.is_ascii_digit() || ".:+-TZnusmhdw".contains(it);
    let kind = Parameter::kind_in_queries(name);
    matches!(
        kind,
        Some(ParameterKind::Time | ParameterKind::Duration | ParameterKind::Limit)
    ) && value.chars().all(is_numeric)
}

/// Sets `text` to the replacement, if there is one. Returns whether it has changed.
fn replace(text: &mut String, replacement: Option<String>) -> bool {
    match replacement {
        Some(replacement) if replacement != *text && !text.is_empty() => {
            *text = replacement;
            true
        }
        _ => false,
    }
}

fn mask_text(text: &mut String, mask: &impl ValueMask) -> bool {
    mask_compared_value(text, &[ValueSubject::Text], mask)
}

/// Masks a value that is compared with all of `subjects`.
fn mask_compared_value(
    value: &mut String,
    subjects: &[ValueSubject<'_>],
    mask: &impl ValueMask,
) -> bool {
    let mut has_changed = false;
    for subject in subjects {
        let replacement = mask.mask_value(*subject, value);
        has_changed |= replace(value, replacement);

        if value.contains(['\\', '[']) {
            let replacement = mask.mask_value(*subject, &without_regex_escapes(value));
            has_changed |= replace(value, replacement);
        }
    }
    has_changed
}

/// Removes the escapes by which a regular expression spells a value, as in `ada@example\.com` and
/// `ada@example[.]com`.
fn without_regex_escapes(value: &str) -> String {
    let characters: Vec<char> = value.chars().filter(|it| *it != '\\').collect();
    let mut plain = String::new();
    let mut rest = characters.as_slice();
    while let ['[', character, ']', tail @ ..] | [character, tail @ ..] = rest {
        plain.push(*character);
        rest = tail;
    }
    plain
}

fn mask_query(query: &mut String, mask: &impl ValueMask) -> bool {
    let found = find_literals(query);
    if found.is_complete {
        return mask_literals(query, found.literals, None, mask);
    }

    let mut masked = query.clone();
    if !mask_unstructured_query(&mut masked, mask) {
        return false;
    }
    // A valid query keeps its structure. Printing it removes its comments.
    if let Ok(parsed) = parse(query) {
        masked = parsed.to_string();
        let found = find_literals(&masked);
        let unknown_field = (!found.is_complete).then_some(ValueSubject::AnyAttribute);
        mask_literals(&mut masked, found.literals, unknown_field, mask);
    }
    replace(query, Some(masked))
}

/// Masks a query that can have a value anywhere.
fn mask_unstructured_query(query: &mut String, mask: &impl ValueMask) -> bool {
    if names_covered_field(query, mask) {
        return replace(query, Some(MASKED_VALUE.to_owned()));
    }

    // A value can extend over several tokens.
    let has_changed = mask_text(query, mask);
    let literals = find_literals(query).literals;
    mask_literals(query, literals, Some(ValueSubject::Text), mask) || has_changed
}

/// Masks each literal as a value of its fields, and of `extra_subject`.
fn mask_literals(
    query: &mut String,
    literals: Vec<QueryLiteral>,
    extra_subject: Option<ValueSubject<'static>>,
    mask: &impl ValueMask,
) -> bool {
    let mut masked = String::new();
    let mut copied = 0;
    let copy = |masked: &mut String, text: &str| {
        let replacement = mask.mask_structure(text);
        let replacement = replacement.or_else(|| mask.mask_structure(&text.replace('\\', "")));
        let replacement = replacement.filter(|_| !text.is_empty());
        masked.push_str(replacement.as_deref().unwrap_or(text));
    };

    for mut literal in literals {
        let mut subjects = Vec::from_iter(literal.fields.iter().map(subject_of));
        subjects.extend(extra_subject);
        // A number without a field belongs to the structure, as in `topk(3)`.
        if subjects.is_empty() {
            continue;
        }

        copy(&mut masked, &query[copied..literal.range.start]);
        copied = literal.range.end;
        match mask_compared_value(&mut literal.value, &subjects, mask) {
            true => masked.push_str(&serde_json::Value::from(literal.value).to_string()),
            false => masked.push_str(&query[literal.range]),
        }
    }
    copy(&mut masked, &query[copied..]);
    replace(query, Some(masked))
}

/// Whether any word of `text` could be the name of a field that `mask` covers.
fn names_covered_field(text: &str, mask: &impl ValueMask) -> bool {
    /// The longest scope is `parent.span.`.
    const MAX_SCOPE_PARTS: usize = 2;

    let ends_name = |it: char| it.is_whitespace() || "{}()[]=~!<>&|^,'\"`".contains(it);
    let mut words = text.split(ends_name).filter(|word| !word.is_empty());
    words.any(|word| {
        let before_colon = word.split(':').next().unwrap_or(word);
        let keys = [word, before_colon].into_iter().flat_map(|name| {
            let dots = name.match_indices('.').take(MAX_SCOPE_PARTS);
            dots.map(move |(dot, _)| &name[dot + 1..]).chain([name])
        });
        let field = parse_single_word(word);
        let mut subjects = keys
            .map(ValueSubject::Attribute)
            .chain(field.iter().map(subject_of));
        subjects.any(|subject| mask.covers(subject))
    })
}

/// Like [`parse_tag`], but also accepts `anyAttribute`.
fn parse_single_word(word: &str) -> Option<Field> {
    let any_attribute = Field {
        parent: false,
        kind: FieldKind::Intrinsic(Intrinsic::AnyAttribute),
    };
    match word == Intrinsic::AnyAttribute.name() {
        true => Some(any_attribute),
        false => parse_tag(word),
    }
}

fn subject_of(field: &Field) -> ValueSubject<'_> {
    match &field.kind {
        FieldKind::Attribute(_, key) => ValueSubject::Attribute(key),
        FieldKind::Intrinsic(intrinsic) => match intrinsic {
            Intrinsic::AnyAttribute | Intrinsic::ErrorGroup => ValueSubject::AnyAttribute,
            Intrinsic::Name | Intrinsic::TraceRootName => SPAN_NAME,
            Intrinsic::StatusMessage => STATUS_MESSAGE,
            Intrinsic::TraceRootService => SERVICE_NAME,
            Intrinsic::LinkTraceId => TRACE_ID,
            other => ValueSubject::Field(other.name()),
        },
    }
}

/// Masks a parameter according to the kind that the table of endpoints gives it.
fn mask_parameter(name: &str, value: &mut String, mask: &impl ValueMask) -> bool {
    match Parameter::kind_in_queries(name) {
        Some(ParameterKind::Query) => return mask_query(value, mask),
        // This names the field whose values are read, and is no value itself.
        Some(ParameterKind::FieldName) => {
            let masked = mask.mask_structure(value);
            return masked.map(|masked| *value = masked).is_some();
        }
        _ if is_time_or_limit(name, value) => return false,
        _ => {}
    }

    // Old clients send attributes as parameters, with or without `tags`.
    let key = name.strip_prefix("tags.").unwrap_or(name);
    let mut subjects = vec![ValueSubject::Attribute(key)];
    match (Parameter::kind_in_queries(key), key) {
        (Some(ParameterKind::TraceIds), _) => subjects = vec![TRACE_ID],
        (Some(ParameterKind::AttributeValue), _) => subjects.push(ValueSubject::AnyAttribute),
        (_, "name" | "root.name") => subjects.push(SPAN_NAME),
        (Some(ParameterKind::Service), _) | (_, "root.service.name") => subjects.push(SERVICE_NAME),
        (Some(ParameterKind::Namespace), _) => {
            subjects.push(ValueSubject::Attribute(semconv::SERVICE_NAMESPACE))
        }
        (Some(ParameterKind::Environment), _) => {
            subjects.extend(semconv::ENVIRONMENT.map(ValueSubject::Attribute))
        }
        _ => {}
    }
    let has_masked_query = value.contains('{') && mask_query(value, mask);
    mask_compared_value(value, &subjects, mask) || has_masked_query
}
