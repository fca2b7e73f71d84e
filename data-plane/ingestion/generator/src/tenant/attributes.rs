//! Extracts the few attributes that metrics need, in one pass over each span and resource.

use std::borrow::Cow;

use takt_lifecycle::ValueSubject;
use takt_trace::Dict;
use takt_trace::label::format_value;
use takt_trace::walk::{AnyValue, SpanHeader};

use crate::labels;

/// The names of the attributes to extract.
#[derive(Debug, Default)]
pub(super) struct AttributeKeys {
    names: Dict,
    /// A Bloom filter in which the [`bloom_filter_bit`] of each name is set. It rules out most other attributes without
    /// a hash table lookup.
    bits: u128,
}

/// The index of a name in [`AttributeKeys`].
#[derive(Debug, Clone, Copy)]
pub(super) struct AttributeKeyIndex(usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueType {
    String,
    Bool,
    Int,
    Float,
    Other,
}

/// An attribute value, formatted as a label value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LabelValue<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) kind: ValueType,
}

/// The values that one span or resource has for the [`AttributeKeys`].
#[derive(Debug)]
pub(super) struct AttributeValues<'a> {
    all: Vec<Option<LabelValue<'a>>>,
    /// Maximum length of a string value. Stored attributes are truncated to the same length, so a label value can be
    /// used to search for its spans.
    max_bytes: usize,
}

/// A span with its extracted attributes and those of its resource.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpanWithAttributes<'s, 'a> {
    pub(super) head: &'s SpanHeader<'a>,
    pub(super) name: &'s str,
    pub(super) own: &'s AttributeValues<'a>,
    pub(super) resource: &'s AttributeValues<'a>,
    /// Size of the span's protobuf message.
    pub(super) bytes: usize,
    /// Arrival time, in milliseconds since the Unix epoch.
    pub(super) at: u64,
}

impl AttributeKeys {
    pub(super) fn intern(&mut self, name: &str) -> AttributeKeyIndex {
        self.bits |= bloom_filter_bit(name.as_bytes());
        AttributeKeyIndex(self.names.intern(name.as_bytes()) as usize)
    }

    pub(super) fn subject(&self, key: AttributeKeyIndex) -> ValueSubject<'_> {
        let code = u32::try_from(key.0).expect("the index is a code of `names`");
        ValueSubject::Attribute(self.names.text(code))
    }

    pub(super) fn intern_all<'n>(
        &mut self,
        names: impl IntoIterator<Item = &'n str>,
    ) -> Vec<AttributeKeyIndex> {
        names.into_iter().map(|name| self.intern(name)).collect()
    }
}

impl<'a> AttributeValues<'a> {
    /// Creates an empty set with the tenant's `max_attribute_bytes`, where 0 means unlimited.
    pub(super) fn new(max_attribute_bytes: usize) -> Self {
        Self {
            all: Vec::new(),
            max_bytes: match max_attribute_bytes {
                0 => usize::MAX,
                bytes => bytes,
            },
        }
    }

    /// Removes all values, and makes a slot for each of `keys`.
    pub(super) fn clear(&mut self, keys: &AttributeKeys) {
        self.all.fill(None);
        self.all.resize(keys.names.len(), None);
    }

    /// Stores an attribute if its name is in `keys`. If a name occurs twice, the first value wins.
    #[inline]
    pub(super) fn insert_if_needed(
        &mut self,
        keys: &AttributeKeys,
        (name, encoded): (&[u8], &'a [u8]),
    ) {
        if keys.bits & bloom_filter_bit(name) != 0
            && let Some(code) = keys.names.find(name)
            && self.all[code as usize].is_none()
        {
            self.all[code as usize] = self.decode_value(encoded);
        }
    }

    /// Decodes and truncates any attribute value, without storing it.
    #[inline]
    pub(super) fn decode_value<'v>(&self, encoded: &'v [u8]) -> Option<LabelValue<'v>> {
        let mut value = LabelValue::decode(encoded)?;
        if value.kind == ValueType::String {
            labels::truncate(&mut value.text, self.max_bytes);
        }
        Some(value)
    }

    #[inline]
    pub(super) fn get(&self, key: AttributeKeyIndex) -> Option<&LabelValue<'a>> {
        self.all[key.0].as_ref()
    }

    /// Returns the value of `key`, or an empty string if it is missing.
    #[inline]
    pub(super) fn text(&self, key: AttributeKeyIndex) -> &str {
        self.get(key).map_or("", |value| &value.text)
    }
}

impl<'a> LabelValue<'a> {
    #[inline]
    fn decode(encoded: &'a [u8]) -> Option<Self> {
        let value = AnyValue::decode(encoded)?;
        let kind = match value {
            AnyValue::String(_) => ValueType::String,
            AnyValue::Bool(_) => ValueType::Bool,
            AnyValue::Int(_) => ValueType::Int,
            AnyValue::Float(_) => ValueType::Float,
            AnyValue::Bytes(_) | AnyValue::Array(_) | AnyValue::Map(_) => ValueType::Other,
        };
        let text = format_value(&value, encoded);
        Some(Self { text, kind })
    }
}

impl<'s> SpanWithAttributes<'s, '_> {
    /// Returns the resource's value of `key`, or else the span's, or else an empty string.
    #[inline]
    pub(super) fn attribute_text(&self, key: AttributeKeyIndex) -> &'s str {
        let value = self.resource.get(key).or_else(|| self.own.get(key));
        value.map_or("", |value| &value.text)
    }

    /// Returns the first non-empty value among `keys`, or an empty string.
    pub(super) fn first_non_empty(&self, keys: &[AttributeKeyIndex]) -> &'s str {
        let mut texts = keys.iter().map(|key| self.attribute_text(*key));
        texts.find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// Returns the OTLP name of the span kind.
    pub(super) fn kind(&self) -> &'static str {
        match self.head.kind {
            1 => "SPAN_KIND_INTERNAL",
            2 => "SPAN_KIND_SERVER",
            3 => "SPAN_KIND_CLIENT",
            4 => "SPAN_KIND_PRODUCER",
            5 => "SPAN_KIND_CONSUMER",
            _ => "SPAN_KIND_UNSPECIFIED",
        }
    }

    /// Returns the OTLP name of the status code.
    pub(super) fn status(&self) -> &'static str {
        match self.head.status {
            1 => "STATUS_CODE_OK",
            2 => "STATUS_CODE_ERROR",
            _ => "STATUS_CODE_UNSET",
        }
    }
}

/// Maps an attribute name to one of 128 bits. Uses the length and the last byte, because the names of one semantic
/// convention share their prefix.
#[inline]
fn bloom_filter_bit(name: &[u8]) -> u128 {
    1 << ((name.len() * 23 + usize::from(name.last().copied().unwrap_or_default())) % 128)
}

/// Returns the seconds between two times in nanoseconds, or 0 if `to` is before `from`.
pub(super) fn seconds_between(from: u64, to: u64) -> f64 {
    to.saturating_sub(from) as f64 / 1e9
}
