//! Objects that are read field by field, so that none is overlooked, and numbers in the units of others.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::remarks::{Error, Result};

/// Shares are billionths.
pub(crate) const WHOLE: u32 = 1_000_000_000;
pub(crate) const PERCENT: u32 = WHOLE / 100;
/// Durations are nanoseconds.
pub(crate) const MILLISECOND: u32 = 1_000_000;
pub(crate) const SECOND: u64 = 1_000_000_000;

/// Those that have not been read yet.
pub(crate) struct Fields(Map<String, Value>);

impl Fields {
    /// A field that `read` does not ask for is an error.
    pub(crate) fn read<T>(object: &Value, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let mut fields = match object {
            Value::Null => Self(Map::new()),
            Value::Object(fields) => Self(fields.clone()),
            other => return Err(Error::new(format!("expected an object, found {other}"))),
        };
        let value = read(&mut fields)?;
        match fields.0.keys().next() {
            Some(name) => Err(Error::new(format!(
                "unknown field `{name}`: correct it or remove it"
            ))),
            None => Ok(value),
        }
    }

    pub(crate) fn take(&mut self, name: &str) -> Value {
        self.0.remove(name).unwrap_or_default()
    }

    pub(crate) fn optional<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>> {
        serde_json::from_value(self.take(name))
            .map_err(|why| Error::new(why.to_string()).within(name))
    }

    pub(crate) fn or_default<T: DeserializeOwned + Default>(&mut self, name: &str) -> Result<T> {
        Ok(self.optional(name)?.unwrap_or_default())
    }

    pub(crate) fn required<T: DeserializeOwned>(&mut self, name: &str) -> Result<T> {
        self.optional(name)?
            .ok_or_else(|| Error::new(format!("required field `{name}` is missing")))
    }

    pub(crate) fn each<T>(
        &mut self,
        name: &str,
        read: impl FnMut(&Value) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.or_default::<Vec<Value>>(name)?
            .iter()
            .map(read)
            .collect()
    }

    /// A number times `unit`. To programs in Go, 0 is the same as nothing.
    pub(crate) fn positive<T: TryFrom<u64>>(&mut self, name: &str, unit: u32) -> Result<Option<T>> {
        let number: f64 = self.or_default(name)?;
        match rounded(number * f64::from(unit)).and_then(|whole| whole.try_into().ok()) {
            Some(whole) => Ok((number > 0.0).then_some(whole)),
            None => Err(Error::new(format!(
                "{number} is not a valid value for `{name}`"
            ))),
        }
    }

    /// A percentage; more than 100 is all.
    pub(crate) fn share(&mut self, name: &str) -> Result<u32> {
        Ok(at_most_whole(self.positive(name, PERCENT)?.unwrap_or(0)))
    }
}

pub(crate) fn at_most_whole(share: u64) -> u32 {
    u32::try_from(share).map_or(WHOLE, |share| share.min(WHOLE))
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "checked before"
)]
pub(crate) fn rounded(number: f64) -> Option<u64> {
    (0.0..1e19).contains(&number).then(|| number.round() as u64)
}

/// Without a point where that can be.
pub(crate) fn in_units(number: impl Into<u64>, unit: u32) -> Value {
    match (number.into(), u64::from(unit)) {
        (number, unit) if number % unit == 0 => json!(number / unit),
        (number, unit) => json!(number as f64 / unit as f64),
    }
}

/// An object without the fields that are null or an empty list.
pub(crate) fn tidy(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    object
}

/// A text, number or flag as text.
pub(crate) fn plain(value: &Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(Error::new(format!(
            "expected a string, a number or a boolean, found {value}"
        ))),
    }
}
