//! Attributes from Rust and JSON values.

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, KeyValue, KeyValueList};
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use serde_json::Value as Json;

/// Returns an attribute.
#[must_use]
pub fn attribute(key: impl Into<String>, value: impl IntoValue) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: Some(value.into_value()),
        ..KeyValue::default()
    }
}

/// Returns an attribute for each member of a JSON object.
///
/// # Panics
/// If `object` is not an object.
#[must_use]
pub fn json_attributes(object: Json) -> Vec<KeyValue> {
    let Json::Object(members) = object else {
        panic!("{object} is not an object");
    };
    members
        .into_iter()
        .map(|(key, value)| attribute(key, value))
        .collect()
}

/// Returns the OTLP form of a value.
#[must_use]
pub fn any_value(value: impl IntoValue) -> AnyValue {
    value.into_value()
}

/// A message that has attributes.
pub trait WithAttributes: Sized {
    /// Appends attributes. It keeps duplicate keys.
    #[must_use]
    fn with_attributes(self, attributes: impl IntoIterator<Item = KeyValue>) -> Self;

    /// Appends an attribute.
    #[must_use]
    fn with_attribute(self, key: impl Into<String>, value: impl IntoValue) -> Self {
        self.with_attributes([attribute(key, value)])
    }
}

macro_rules! impl_for_messages {
    ($($message:ty),*) => {$(
        impl WithAttributes for $message {
            fn with_attributes(mut self, attributes: impl IntoIterator<Item = KeyValue>) -> Self {
                self.attributes.extend(attributes);
                self
            }
        }
    )*};
}

impl_for_messages!(Span, Event, Link);

/// The attributes go to the resource.
impl WithAttributes for ResourceSpans {
    fn with_attributes(mut self, attributes: impl IntoIterator<Item = KeyValue>) -> Self {
        let resource = self.resource.get_or_insert_default();
        resource.attributes.extend(attributes);
        self
    }
}

/// The value of an attribute. For bytes, pass OTLP's own `Value::BytesValue`.
pub trait IntoValue {
    /// Returns the OTLP form. Panics if an integer does not fit in an `i64`.
    fn into_value(self) -> AnyValue;
}

impl IntoValue for AnyValue {
    fn into_value(self) -> AnyValue {
        self
    }
}

impl IntoValue for Value {
    fn into_value(self) -> AnyValue {
        AnyValue { value: Some(self) }
    }
}

macro_rules! impl_for_scalars {
    ($($scalar:ty => $variant:ident),*) => {$(
        impl IntoValue for $scalar {
            fn into_value(self) -> AnyValue {
                Value::$variant(self.into()).into_value()
            }
        }
    )*};
}

impl_for_scalars!(
    &str => StringValue,
    &String => StringValue,
    String => StringValue,
    bool => BoolValue,
    i32 => IntValue,
    i64 => IntValue,
    u32 => IntValue,
    f64 => DoubleValue
);

impl IntoValue for u64 {
    fn into_value(self) -> AnyValue {
        any_value(i64::try_from(self).expect("the integer fits in an i64"))
    }
}

impl IntoValue for usize {
    fn into_value(self) -> AnyValue {
        any_value(i64::try_from(self).expect("the integer fits in an i64"))
    }
}

impl<T: IntoValue> IntoValue for Vec<T> {
    fn into_value(self) -> AnyValue {
        let values = self.into_iter().map(T::into_value).collect();
        any_value(Value::ArrayValue(ArrayValue { values }))
    }
}

impl<T: IntoValue, const N: usize> IntoValue for [T; N] {
    fn into_value(self) -> AnyValue {
        any_value(Vec::from(self))
    }
}

/// `null` becomes the empty value, and an object becomes a map.
impl IntoValue for Json {
    fn into_value(self) -> AnyValue {
        match self {
            Self::Null => AnyValue::default(),
            Self::Bool(flag) => any_value(flag),
            Self::Number(number) => match number.as_i64() {
                Some(integer) => any_value(integer),
                None => any_value(number.as_f64().expect("a JSON number fits in an f64")),
            },
            Self::String(text) => any_value(text),
            Self::Array(values) => any_value(values),
            object @ Self::Object(_) => any_value(Value::KvlistValue(KeyValueList {
                values: json_attributes(object),
            })),
        }
    }
}
