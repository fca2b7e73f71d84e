//! Tests attribute rules through encoded requests.
#![cfg(test)]

mod actions;
mod budget;
mod json_text;
mod ready_made;
mod scopes;
mod stored;
mod wire;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, KeyValue, KeyValueList};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message as _;
use takt_attribute_rules::Rewriter;
use takt_model::TenantId;
use takt_model::attribute_rules::{AttributeRule, AttributeRules, SensitiveValue};

const MAX_BYTES: usize = 64 << 20;

fn rewriter_for(tenant: &str, secret: &str, rules: &AttributeRules) -> Rewriter {
    Rewriter::new(rules, Some(&secret.into()), &TenantId::new(tenant).unwrap()).unwrap()
}

/// Creates a rewriter from a JSON array of rules, which need no names.
fn rules(mut list: serde_json::Value) -> Rewriter {
    for (position, rule) in list.as_array_mut().unwrap().iter_mut().enumerate() {
        rule["name"] = position.to_string().into();
    }
    rewriter_for("shop", "secret", &list.to_string().parse().unwrap())
}

fn ready_made() -> Rewriter {
    let rules = AttributeRules::new(&SensitiveValue::ALL.map(AttributeRule::ready_made));
    rewriter_for("shop", "secret", &rules.unwrap())
}

fn text(text: &str) -> Value {
    Value::StringValue(text.to_owned())
}

fn array(values: impl IntoIterator<Item = Value>) -> Value {
    let values = values.into_iter().map(|it| AnyValue { value: Some(it) });
    Value::ArrayValue(ArrayValue {
        values: values.collect(),
    })
}

fn list(values: impl IntoIterator<Item = KeyValue>) -> Value {
    Value::KvlistValue(KeyValueList {
        values: values.into_iter().collect(),
    })
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

fn request_with(span: Span) -> ExportTraceServiceRequest {
    let scope_spans = ScopeSpans {
        spans: vec![span],
        ..ScopeSpans::default()
    };
    ExportTraceServiceRequest {
        resource_spans: vec![ResourceSpans {
            scope_spans: vec![scope_spans],
            ..ResourceSpans::default()
        }],
    }
}

fn apply(rewriter: &Rewriter, request: &ExportTraceServiceRequest) -> ExportTraceServiceRequest {
    let encoded = request.encode_to_vec();
    let rewritten = rewriter.rewrite_request(&encoded, MAX_BYTES).unwrap();
    ExportTraceServiceRequest::decode(&*rewritten.unwrap_or(encoded)).unwrap()
}

fn apply_to_span(rewriter: &Rewriter, span: Span) -> Span {
    let mut request = apply(rewriter, &request_with(span));
    request.resource_spans[0].scope_spans[0].spans.remove(0)
}

fn apply_to_attributes(rewriter: &Rewriter, attributes: Vec<KeyValue>) -> Vec<KeyValue> {
    let span = Span {
        attributes,
        ..Span::default()
    };
    apply_to_span(rewriter, span).attributes
}

/// Returns the value of an attribute after the rules, or `None` if they drop it.
fn apply_to_value(rewriter: &Rewriter, key: &str, value: Value) -> Option<Value> {
    let mut attributes = apply_to_attributes(rewriter, vec![attribute(key, value)]);
    attributes.pop()?.value?.value
}

fn apply_to_text(rewriter: &Rewriter, key: &str, value: &str) -> String {
    match apply_to_value(rewriter, key, text(value)) {
        Some(Value::StringValue(text)) => text,
        other => panic!("`{value}` became {other:?}"),
    }
}
