//! Describes a property of spans in two forms: as readable text, and as a TraceQL condition.

use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_engine::Value;
use takt_engine::metrics::ROOT_ATTRIBUTE_PREFIX;
use takt_model::semconv;
use takt_query::scan::to_any_value;
use takt_traceql::Static;

/// Maximum length of a value in the result. A longer value, such as an LLM prompt, is truncated. The condition for a
/// truncated string matches its prefix.
const MAX_VALUE_BYTES: usize = 1024;

/// The keys of the span and event attributes that say whether and how a span has failed.
const OUTCOME_KEYS: [(&str, &[&str]); 4] = [
    (
        "event.",
        &[semconv::EXCEPTION_MESSAGE, semconv::EXCEPTION_TYPE],
    ),
    ("span.", &[semconv::ERROR_TYPE]),
    ("span.", &semconv::HTTP_STATUS),
    ("span.", &semconv::RPC_STATUS),
];

/// A value of an attribute, or the presence or absence of the attribute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SpanProperty {
    pub attribute: String,
    #[serde(rename = "match")]
    pub kind: MatchKind,
    /// The value as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// A TraceQL condition that matches the spans with the property. The condition can match other spans too if the
    /// value was truncated, is an array, or cannot be written as a TraceQL literal.
    pub condition: String,
    /// For a property of the root span, a TraceQL search that matches all spans of the traces with such a root.
    /// No condition on a single span can do that, so `condition` is `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MatchKind {
    Value,
    Present,
    Absent,
}

impl SpanProperty {
    /// Whether the property describes the outcome of a span or of its root, and not a circumstance.
    pub(super) fn is_outcome(&self) -> bool {
        let field = self.attribute.strip_prefix(ROOT_ATTRIBUTE_PREFIX);
        match field.unwrap_or(&self.attribute) {
            "event:name" => self.value.as_ref().is_none_or(|it| it == "exception"),
            "status" | "statusMessage" => true,
            field => OUTCOME_KEYS.iter().any(|(scope, keys)| {
                let key = field.strip_prefix(*scope);
                key.is_some_and(|key| keys.contains(&key))
            }),
        }
    }

    pub(super) fn for_value(attribute: &str, value: Value) -> Self {
        let value = to_any_value(value);
        let mut property = Self {
            kind: MatchKind::Value,
            ..Self::for_presence(attribute)
        };
        let shown = property.value.insert(display_text(&value));
        if shown.len() > MAX_VALUE_BYTES {
            shown.truncate(shown.floor_char_boundary(MAX_VALUE_BYTES));
            if matches!(value.value, Some(Any::StringValue(_))) {
                let pattern = Static::String(format!("(?s){}.*", regex::escape(shown)));
                property.condition = format!("{attribute} =~ {pattern}");
            }
            shown.push('…');
            return property;
        }
        let literals = match &value.value {
            // These two have keywords instead of strings.
            Some(Any::StringValue(keyword)) if ["kind", "status"].contains(&attribute) => {
                vec![keyword.clone()]
            }
            // A condition on an array is true if it is true for any element.
            Some(Any::ArrayValue(array)) => {
                array.values.iter().filter_map(to_traceql_literal).collect()
            }
            _ => to_traceql_literal(&value).into_iter().collect(),
        };
        if !literals.is_empty() {
            let equalities = literals.iter().map(|it| format!("{attribute} = {it}"));
            property.condition = Vec::from_iter(equalities).join(" && ");
        }
        property
    }

    pub(super) fn for_presence(attribute: &str) -> Self {
        Self {
            attribute: attribute.to_owned(),
            kind: MatchKind::Present,
            value: None,
            condition: format!("{attribute} != nil"),
            query: None,
        }
    }

    pub(super) fn for_absence(attribute: &str) -> Self {
        Self {
            attribute: attribute.to_owned(),
            kind: MatchKind::Absent,
            value: None,
            condition: format!("{attribute} = nil"),
            query: None,
        }
    }

    /// Converts a property of a span into the same property of its root span. Returns `None` for an absence, which
    /// can also mean that the root span was not read.
    pub(super) fn into_root_property(self) -> Option<Self> {
        if self.kind == MatchKind::Absent {
            return None;
        }
        let root = format!("{{ nestedSetParent < 0 && {} }}", self.condition);
        Some(Self {
            attribute: format!("{ROOT_ATTRIBUTE_PREFIX}{}", self.attribute),
            condition: "true".to_owned(),
            query: Some(format!("{root} && {{ }}")),
            ..self
        })
    }
}

fn to_traceql_literal(value: &AnyValue) -> Option<String> {
    Some(match value.value.as_ref()? {
        Any::StringValue(text) if !text.contains(['"', '\\', '\n', '\r']) => format!("\"{text}\""),
        Any::StringValue(text) => Static::String(text.clone()).to_string(),
        Any::IntValue(number) => Static::Int(*number).to_string(),
        Any::DoubleValue(number) if number.is_finite() => Static::Float(*number).to_string(),
        Any::BoolValue(flag) => flag.to_string(),
        _ => return None,
    })
}

fn display_text(value: &AnyValue) -> String {
    match &value.value {
        Some(Any::StringValue(text)) => text.clone(),
        Some(Any::IntValue(number)) => number.to_string(),
        Some(Any::DoubleValue(number)) => number.to_string(),
        Some(Any::BoolValue(flag)) => flag.to_string(),
        Some(Any::BytesValue(bytes)) => format!("{bytes:02x?}"),
        Some(Any::ArrayValue(array)) => {
            format!(
                "[{}]",
                Vec::from_iter(array.values.iter().map(display_text)).join(", ")
            )
        }
        Some(Any::KvlistValue(map)) => {
            let entries = map.values.iter().map(|entry| {
                let value = entry.value.as_ref().map(display_text).unwrap_or_default();
                format!("{}: {value}", entry.key)
            });
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        _ => String::new(),
    }
}
