//! Formats attribute values as the values of Prometheus labels.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use takt_model::format_float;

use crate::walk::{self, AnyValue};

/// Maximum bytes of a label value, which equals Tempo's default. Longer values are truncated.
pub const MAX_VALUE_BYTES: usize = 2048;
/// Maximum nesting depth of arrays and maps. Deeper values are written as `null`.
const MAX_DEPTH: usize = 8;

/// Returns the label that rules and cost attribution give an encoded `AnyValue`, or `None` if the
/// value is missing or an empty array.
///
/// Unlike in [`format_value`], strings keep their length, and an array of one element counts as
/// that element, because instrumentations record every HTTP header as an array.
#[must_use]
pub fn readable_label(encoded: &[u8]) -> Option<String> {
    let mut single = encoded;
    if let AnyValue::Array(array) = AnyValue::decode(encoded)? {
        let mut items = walk::array_items(array);
        let first = items.next()?;
        if items.next().is_none() {
            single = first;
        }
    }
    let text = match AnyValue::decode(single)? {
        AnyValue::String(text) => String::from_utf8_lossy(text),
        other => format_value(&other, single),
    };
    Some(text.into_owned())
}

/// Formats `value`, which was decoded from `encoded`, in at most [`MAX_VALUE_BYTES`]. Arrays and maps
/// become JSON, and bytes become Base64.
#[must_use]
#[inline]
pub fn format_value<'a>(value: &AnyValue<'a>, encoded: &[u8]) -> Cow<'a, str> {
    match *value {
        AnyValue::String(text) => sanitize_value(text),
        AnyValue::Bool(flag) => Cow::Borrowed(if flag { "true" } else { "false" }),
        AnyValue::Int(number) => number.to_string().into(),
        AnyValue::Float(number) => format_float(number).into(),
        AnyValue::Bytes(bytes) => {
            let fitting = &bytes[..bytes.len().min(MAX_VALUE_BYTES / 4 * 3)];
            STANDARD.encode(fitting).into()
        }
        AnyValue::Array(_) | AnyValue::Map(_) => {
            let mut text = String::new();
            write_json(&mut text, encoded, MAX_DEPTH);
            text.truncate(text.floor_char_boundary(MAX_VALUE_BYTES));
            text.into()
        }
    }
}

/// Converts bytes to a label value: valid UTF-8 without NUL characters, of at most [`MAX_VALUE_BYTES`].
#[must_use]
#[inline]
pub fn sanitize_value(bytes: &[u8]) -> Cow<'_, str> {
    if bytes.len() <= MAX_VALUE_BYTES
        && !bytes.contains(&0)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return Cow::Borrowed(text);
    }
    // Include three more bytes, so that a character that crosses the limit is still valid.
    let begin = &bytes[..bytes.len().min(MAX_VALUE_BYTES + 3)];
    let mut text = String::from_utf8_lossy(begin).replace('\0', "\u{fffd}");
    text.truncate(text.floor_char_boundary(MAX_VALUE_BYTES));
    Cow::Owned(text)
}

/// Appends a value as JSON. Stops soon after `out` becomes too long for a label value.
fn write_json(out: &mut String, encoded: &[u8], depth: usize) {
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let mut nested = |brackets: [char; 2],
                      all: &mut dyn Iterator<Item = (Option<&[u8]>, &[u8])>| {
        out.push(brackets[0]);
        for (at, (key, value)) in all.enumerate() {
            if out.len() > MAX_VALUE_BYTES {
                break;
            }
            out.extend((at > 0).then_some(','));
            out.extend(key.map(|key| quoted(&sanitize_value(key)) + ":"));
            write_json(out, value, depth - 1);
        }
        out.push(brackets[1]);
    };
    match AnyValue::decode(encoded).filter(|_| depth > 0) {
        None => out.push_str("null"),
        Some(AnyValue::Array(array)) => nested(
            ['[', ']'],
            &mut walk::array_items(array).map(|it| (None, it)),
        ),
        Some(AnyValue::Map(map)) => nested(
            ['{', '}'],
            &mut walk::key_value_pairs(map).map(|(key, it)| (Some(key), it)),
        ),
        Some(text @ (AnyValue::String(_) | AnyValue::Bytes(_))) => {
            out.push_str(&quoted(&format_value(&text, encoded)));
        }
        Some(other) => out.push_str(&format_value(&other, encoded)),
    }
}
