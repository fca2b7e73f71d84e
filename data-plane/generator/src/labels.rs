//! A set of labels is one text, `name\0value\0…` in the order of the names: so it is built, hashed and compared without an allocation.

use std::borrow::Cow;

use takt_model::sanitised;

/// Tells the series of one generator from those of the others.
pub(crate) const INSTANCE: &str = "__metrics_gen_instance";
pub(crate) const NAME: &str = "__name__";
pub(crate) const UPPER_BOUND: &str = "le";
/// Where what passes a limit is counted.
pub(crate) const OVERFLOW: &str = "metric_overflow\0true\0";
pub(crate) const OVERFLOW_VALUE: &str = "__cardinality_overflow__";
/// Longer ones are cut, as Tempo's are by default.
pub(crate) const MAX_VALUE_BYTES: usize = 2048;
const MAX_NAME_BYTES: usize = 1024;
/// A set that is longer passes a limit. Building it ends there, so a span costs no more whatever its resource has.
pub(crate) const MAX_BYTES: usize = 8 << 10;

/// Adds a label behind the others. An empty value is no label.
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

/// Bytes as the value of a label: UTF-8 without zeros, and not too long.
#[inline]
pub(crate) fn value(bytes: &[u8]) -> Cow<'_, str> {
    if bytes.len() <= MAX_VALUE_BYTES
        && !bytes.contains(&0)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return Cow::Borrowed(text);
    }
    // With all of the character at the cut.
    let begin = &bytes[..bytes.len().min(MAX_VALUE_BYTES + 3)];
    let mut text = String::from_utf8_lossy(begin).replace('\0', "\u{fffd}");
    text.truncate(text.floor_char_boundary(MAX_VALUE_BYTES));
    Cow::Owned(text)
}

/// To at most so many bytes, at the end of a character.
#[inline]
pub(crate) fn cut(text: &mut Cow<'_, str>, bytes: usize) {
    if text.len() > bytes {
        *text = text[..text.floor_char_boundary(bytes)].to_owned().into();
    }
}

/// The label for an attribute. One that is taken gets `__` before it.
pub(crate) fn name(attribute: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = sanitised(&attribute[..attribute.floor_char_boundary(MAX_NAME_BYTES)]);
    while !is_free_label(&name) || is_taken(&name) {
        name.insert_str(0, "__");
    }
    name
}

/// Whether it is the name of a label, and of none that Prometheus or every generator gives a meaning.
#[must_use]
pub fn is_free_label(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
        && ![NAME, UPPER_BOUND, INSTANCE, "metric_overflow"].contains(&name)
}
