//! Label sets, each stored as one string `name\0value\0…` sorted by name. They can be built, hashed and compared
//! without allocating.

use std::borrow::Cow;

use takt_model::sanitise_label_name;
pub(crate) use takt_trace::label::{MAX_VALUE_BYTES, sanitize_value};

/// The label that distinguishes the series of different generators.
pub(crate) const INSTANCE: &str = "__metrics_gen_instance";
pub(crate) const NAME: &str = "__name__";
pub(crate) const UPPER_BOUND: &str = "le";
/// The label set of the overflow series, which counts the spans whose own series would exceed a cardinality or size
/// limit.
pub(crate) const OVERFLOW: &str = "metric_overflow\0true\0";
pub(crate) const OVERFLOW_VALUE: &str = "__cardinality_overflow__";
const MAX_NAME_BYTES: usize = 1024;
/// Maximum size of a label set in bytes. A span with a larger set is counted in the overflow series. [`push`] stops
/// adding labels beyond this size, which limits the cost of a span with a large resource.
pub(crate) const MAX_BYTES: usize = 8 << 10;

/// Appends a label, unless its value is empty or the set already exceeds [`MAX_BYTES`].
#[inline]
pub(crate) fn push(labels: &mut String, name: &str, value: &str) {
    if !value.is_empty() && labels.len() <= MAX_BYTES {
        labels.push_str(name);
        labels.push('\0');
        labels.push_str(value);
        labels.push('\0');
    }
}

pub(crate) fn pairs(labels: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = labels.split('\0');
    std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
}

/// Truncates `text` to at most `bytes` bytes, at a character boundary.
#[inline]
pub(crate) fn truncate(text: &mut Cow<'_, str>, bytes: usize) {
    if text.len() > bytes {
        *text = text[..text.floor_char_boundary(bytes)].to_owned().into();
    }
}

/// Converts an attribute name to a label name. Prepends `__` while the name is reserved or already in use.
pub(crate) fn sanitize_name(attribute: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = sanitise_label_name(&attribute[..attribute.floor_char_boundary(MAX_NAME_BYTES)]);
    while !is_usable_label_name(&name) || is_taken(&name) {
        name.insert_str(0, "__");
    }
    name
}

/// Returns whether `name` is a valid label name that neither Prometheus nor the generator reserves.
#[must_use]
pub fn is_usable_label_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
        && ![NAME, UPPER_BOUND, INSTANCE, "metric_overflow"].contains(&name)
}
