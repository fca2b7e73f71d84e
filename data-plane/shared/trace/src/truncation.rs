//! Reports attributes that exceed the length limit. The [decoder](crate::decode) truncates them.

use crate::walk::{AnyValue, parse_key_value, repeated_field};

/// The attribute in which the decoder lists the truncated keys of a span, resource or scope.
pub const TRUNCATED_ATTRIBUTES: &str = "takt.truncated_attributes";

/// Maximum number of keys listed in the attribute `takt.truncated_attributes` of one span, resource or scope.
pub const MAX_TRUNCATED_KEYS: usize = 32;

/// The key under which a truncated span type is reported.
pub(crate) const SPAN_TYPE_KEY: &str = "span:type";

/// Maximum length of a key in [`TRUNCATED_ATTRIBUTES`], in a warning or in a metric label.
pub const MAX_REPORTED_KEY_BYTES: usize = 128;

/// Whether `text` can be the result of a truncation to `max_bytes` at a character boundary.
#[must_use]
pub fn reaches_limit(text: impl AsRef<[u8]>, max_bytes: usize) -> bool {
    text.as_ref().len() + char::MAX.len_utf8() > max_bytes
}

/// Describes where an OTLP message has its attributes, and which of its nested messages have more.
struct AttributeLayout {
    attributes: Option<u32>,
    /// A string field that is truncated like an attribute, and the key under which it is reported.
    text: Option<(u32, &'static str)>,
    children: &'static [(u32, AttributeLayout)],
}

const fn layout_with_attributes(
    field: u32,
    children: &'static [(u32, AttributeLayout)],
) -> AttributeLayout {
    let attributes = Some(field);
    AttributeLayout {
        attributes,
        text: None,
        children,
    }
}

const fn layout_without_attributes(children: &'static [(u32, AttributeLayout)]) -> AttributeLayout {
    AttributeLayout {
        attributes: None,
        text: None,
        children,
    }
}

const EVENT: AttributeLayout = layout_with_attributes(3, &[]);
const LINK: AttributeLayout = layout_with_attributes(4, &[]);
const SPAN: AttributeLayout = AttributeLayout {
    text: Some((17, SPAN_TYPE_KEY)),
    ..layout_with_attributes(9, &[(11, EVENT), (13, LINK)])
};
const SCOPE: AttributeLayout = layout_with_attributes(3, &[]);
const RESOURCE: AttributeLayout = layout_with_attributes(1, &[]);
const SCOPE_SPANS: AttributeLayout = layout_without_attributes(&[(1, SCOPE), (2, SPAN)]);
const RESOURCE_SPANS: AttributeLayout =
    layout_without_attributes(&[(1, RESOURCE), (2, SCOPE_SPANS)]);
const REQUEST: AttributeLayout = layout_without_attributes(&[(1, RESOURCE_SPANS)]);

/// Calls `found` with the key of each attribute in an encoded request whose key or string value is longer than
/// `max_bytes`. A limit of 0 means unlimited.
pub fn find_long_attributes(request: &[u8], max_bytes: usize, mut found: impl FnMut(&[u8])) {
    if max_bytes > 0 {
        visit_long_attributes(request, &REQUEST, max_bytes, &mut found);
    }
}

fn visit_long_attributes(
    bytes: &[u8],
    message: &AttributeLayout,
    max_bytes: usize,
    found: &mut impl FnMut(&[u8]),
) {
    // A short message cannot contain a long attribute, so most spans are skipped unread.
    if bytes.len() <= max_bytes {
        return;
    }
    if let Some(field) = message.attributes {
        for (key, value) in repeated_field(bytes, field).map(parse_key_value) {
            let is_long = |text: &[u8]| text.len() > max_bytes;
            if is_long(key)
                || matches!(AnyValue::decode(value), Some(AnyValue::String(text)) if is_long(text))
            {
                found(key);
            }
        }
    }
    if let Some((field, key)) = message.text
        && repeated_field(bytes, field).any(|text| text.len() > max_bytes)
    {
        found(key.as_bytes());
    }
    for (field, child) in message.children {
        repeated_field(bytes, *field)
            .for_each(|bytes| visit_long_attributes(bytes, child, max_bytes, found));
    }
}
