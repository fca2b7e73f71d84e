//! Strict reading of JSON objects, which rejects unknown fields, and conversion of units.

use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::remarks::{Error, Result};

/// The stored value of 100%. Fractions are stored in billionths.
pub(crate) const BILLION: u32 = 1_000_000_000;
pub(crate) const PERCENT: u32 = BILLION / 100;
/// Nanoseconds in one millisecond. Durations are stored in nanoseconds.
pub(crate) const MILLISECOND: u32 = 1_000_000;
pub(crate) const SECOND: u64 = 1_000_000_000;

/// A Rust type that the value of a JSON field can be read as.
pub(crate) trait FieldType: DeserializeOwned {
    /// Describes the valid values in error messages.
    const EXPECTED: &str;
}

macro_rules! field_types {
    ($($type:ty => $expected:literal,)*) => {
        $(impl FieldType for $type {
            const EXPECTED: &str = $expected;
        })*
    };
}

field_types! {
    bool => "`true` or `false`",
    f64 => "a number",
    i64 => "a whole number",
    u32 => "a whole number from 0 to 4294967295",
    u64 => "a whole number that is not negative",
    String => "a string",
    Vec<String> => "a list of strings",
    Vec<Value> => "a list",
    Map<String, Value> => "an object",
    Value => "a value",
}

/// Reads the fields of a JSON object one by one, and tracks which are still unread.
pub(crate) struct JsonFieldReader(Map<String, Value>);

impl JsonFieldReader {
    /// Calls `read` on the fields of `object`, and fails if it leaves a field unread.
    pub(crate) fn read<T>(object: &Value, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let mut fields = match object {
            Value::Null => Self(Map::new()),
            Value::Object(fields) => Self(fields.clone()),
            other => return Err(Error::new(format!("expected an object, found {other}"))),
        };
        let value = read(&mut fields).map_err(|error| error.with_object(object))?;
        match fields.0.keys().next() {
            Some(name) => Err(Error::new(format!(
                "unknown field `{name}`: correct it or remove it"
            ))
            .with_field(name)
            .with_object(object)),
            None => Ok(value),
        }
    }

    pub(crate) fn take(&mut self, name: &str) -> Value {
        self.0.remove(name).unwrap_or_default()
    }

    pub(crate) fn read_optional<T: FieldType>(&mut self, name: &str) -> Result<Option<T>> {
        let value = self.take(name);
        Option::deserialize(&value).map_err(|_| {
            let error = Error::new(format!("expected {}, found {value}", T::EXPECTED));
            error.with_context(name).with_field(name)
        })
    }

    pub(crate) fn read_or_default<T: FieldType + Default>(&mut self, name: &str) -> Result<T> {
        Ok(self.read_optional(name)?.unwrap_or_default())
    }

    pub(crate) fn read_required<T: FieldType>(&mut self, name: &str) -> Result<T> {
        self.read_optional(name)?
            .ok_or_else(|| Error::new(format!("required field `{name}` is missing")))
    }

    pub(crate) fn read_list<T>(
        &mut self,
        name: &str,
        read: impl FnMut(&Value) -> Result<T>,
    ) -> Result<Vec<T>> {
        let items: Vec<Value> = self.read_or_default(name)?;
        let read: Result<Vec<T>> = items.iter().map(read).collect();
        read.map_err(|error| error.with_field(name))
    }

    /// Reads the number in the field `name`, multiplies it by `unit` and rounds the product. Returns `None` if the
    /// field is missing or 0, because the Go programs that define these formats treat 0 as unset.
    pub(crate) fn read_scaled_number<T: TryFrom<u64>>(
        &mut self,
        name: &str,
        unit: u32,
    ) -> Result<Option<T>> {
        let number: f64 = self.read_or_default(name)?;
        match round_to_u64(number * f64::from(unit)).and_then(|whole| whole.try_into().ok()) {
            Some(whole) => Ok((number > 0.0).then_some(whole)),
            None => Err(
                Error::new(format!("{number} is not a valid value for `{name}`")).with_field(name),
            ),
        }
    }

    /// Reads the percentage in the field `name`, and returns it as a fraction in billionths, capped at 100%.
    pub(crate) fn read_percentage(&mut self, name: &str) -> Result<u32> {
        Ok(clamp_fraction(
            self.read_scaled_number(name, PERCENT)?.unwrap_or(0),
        ))
    }
}

pub(crate) fn clamp_fraction(share: u64) -> u32 {
    u32::try_from(share).map_or(BILLION, |share| share.min(BILLION))
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "checked before"
)]
fn round_to_u64(number: f64) -> Option<u64> {
    (0.0..1e19).contains(&number).then(|| number.round() as u64)
}

/// Returns `number / unit` as JSON: an integer if it divides evenly, and otherwise a float.
pub(crate) fn quotient_as_json(number: impl Into<u64>, unit: u32) -> Value {
    match (number.into(), u64::from(unit)) {
        (number, unit) if number % unit == 0 => json!(number / unit),
        (number, unit) => json!(number as f64 / unit as f64),
    }
}

/// Removes the fields of `object` that are null or an empty list.
pub(crate) fn remove_empty_fields(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    object
}

/// Converts a JSON string, number or boolean to a string.
pub(crate) fn scalar_to_string(value: &Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(Error::new(format!(
            "expected a string, a number or a boolean, found {value}"
        ))),
    }
}
