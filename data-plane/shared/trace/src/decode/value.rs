//! Decodes attributes and strings, with truncation and UTF-8 repair.

use std::borrow::Cow;

use crate::attrs::{AttrTable, KeyColumn, ValueRef};
use crate::cost::{KEY, MemoryEstimate};
use crate::decode::DecodeStats;
use crate::dict::Dict;
use crate::truncation::{
    MAX_REPORTED_KEY_BYTES, MAX_TRUNCATED_KEYS, SPAN_TYPE_KEY, TRUNCATED_ATTRIBUTES,
};
use crate::validate::{self, VALUE};
use crate::wire::{
    Field, ProtobufError, ProtobufReader, parse_int, parse_short_key_value, parse_short_string,
    put_bytes, put_fixed64, put_message, put_varint_field, read_two_fields,
};

/// Maximum number of invalid UTF-8 sequences in a request that are replaced with U+FFFD. Further ones are dropped, to
/// limit the growth from replacements that are longer than the original bytes.
const MAX_REPAIRS: usize = 1 << 20;

/// The state for decoding the strings and attributes of a request: its limits, and counts of the changes made.
#[derive(Debug, Default)]
pub(super) struct StringDecoder {
    max_bytes: usize,
    pub(super) counts: DecodeStats,
    /// Predicts the next attribute key: for each key's code, the code of the key that last followed it. Similar spans
    /// list their keys in the same order, so this usually saves a hash lookup. A prediction can be wrong, so the
    /// decoder verifies it.
    next_keys: Vec<u32>,
    last_key: u32,
    repairs: usize,
    /// The request's remaining memory budget in bytes, excluding strings.
    budget: usize,
    /// The keys of the truncated attributes of the current span, resource or scope. Either the key or the value was
    /// truncated.
    truncated_keys: Vec<String>,
}

impl StringDecoder {
    pub(super) fn begin_request(&mut self, max_attribute_bytes: usize, room: usize) {
        self.max_bytes = max_attribute_bytes;
        self.counts = DecodeStats::default();
        self.repairs = 0;
        self.budget = room;
        self.truncated_keys.clear();
    }

    fn record_truncated_key(&mut self, key: &str) {
        let key = &key[..key.floor_char_boundary(MAX_REPORTED_KEY_BYTES)];
        let keys = &mut self.truncated_keys;
        if keys.len() < MAX_TRUNCATED_KEYS && keys.iter().all(|known| known != key) {
            keys.push(key.to_owned());
        }
    }

    /// Adds the attribute `takt.truncated_attributes` to `row`. Its value lists the keys of the attributes that were
    /// truncated since the last call. Does nothing if there are none.
    pub(super) fn mark_truncated(&mut self, attrs: &mut AttrTable, row: u32) {
        if self.truncated_keys.is_empty() {
            return;
        }
        let mut list = Vec::new();
        put_message(&mut list, 5, |items| {
            for key in self.truncated_keys.drain(..) {
                put_message(items, 1, |item| put_bytes(item, 1, key.as_bytes()));
            }
        });
        let column = attrs.column_mut(TRUNCATED_ATTRIBUTES);
        column.push(row, ValueRef::Other(&list));
    }

    /// Deducts `bytes` from the memory budget. If they do not fit, counts a dropped item and returns false.
    pub(super) fn try_reserve(&mut self, bytes: usize) -> bool {
        let left = self.budget.checked_sub(bytes);
        self.counts.dropped_items += usize::from(left.is_none());
        self.budget = left.unwrap_or(self.budget);
        left.is_some()
    }

    /// Returns the column of a key, or `None` if the key is new and the memory budget has no room for its column.
    fn column_for_key<'a>(
        &mut self,
        attrs: &'a mut AttrTable,
        key: &[u8],
    ) -> Option<&'a mut KeyColumn> {
        let guess = self.next_keys.get(self.last_key as usize).copied();
        let known = guess.filter(|code| {
            (*code as usize) < attrs.columns.len()
                && self.is_within_limit(key)
                && attrs.keys.get(*code) == key
        });
        let code = match known {
            Some(code) => code,
            None => self.intern_key(attrs, key)?,
        };
        self.last_key = code;
        attrs.columns.get_mut(code as usize)
    }

    fn intern_key(&mut self, attrs: &mut AttrTable, key: &[u8]) -> Option<u32> {
        let key = self.decode_truncated(key);
        if self.budget < KEY && attrs.column(&key).is_none() {
            self.counts.dropped_items += 1;
            return None;
        }
        let columns = attrs.columns.len();
        let code = attrs.intern_key(&key);
        let new = KEY * (attrs.columns.len() - columns);
        self.budget -= new;
        self.counts.new_keys_bytes += new;
        let last_key = self.last_key as usize;
        if self.next_keys.len() <= last_key {
            self.next_keys.resize(last_key + 1, 0);
        }
        self.next_keys[last_key] = code;
        Some(code)
    }

    /// Returns whether a string is within the length limit.
    fn is_within_limit(&self, text: &[u8]) -> bool {
        self.max_bytes == 0 || text.len() <= self.max_bytes
    }

    /// Interns a string [without truncation](Self::decode_untruncated). Skips the UTF-8 check if the string is already
    /// in `dict`.
    pub(super) fn intern(&mut self, dict: &mut Dict, bytes: &[u8]) -> u32 {
        let known = dict.find(bytes);
        known.unwrap_or_else(|| dict.intern(self.decode_untruncated(bytes).as_bytes()))
    }

    /// Interns a span's type, which is truncated like an attribute.
    pub(super) fn intern_span_type(&mut self, dict: &mut Dict, bytes: &[u8]) -> u32 {
        if self.is_within_limit(bytes) {
            return self.intern(dict, bytes);
        }
        self.record_truncated_key(SPAN_TYPE_KEY);
        dict.intern(self.decode_truncated(bytes).as_bytes())
    }

    /// Converts bytes to a string, repairing invalid UTF-8. Does not truncate.
    pub(super) fn decode_untruncated<'a>(&mut self, bytes: &'a [u8]) -> Cow<'a, str> {
        match std::str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => Cow::Owned(self.repair_utf8(bytes)),
        }
    }

    fn repair_utf8(&mut self, bytes: &[u8]) -> String {
        const GROWS_BY: usize = char::REPLACEMENT_CHARACTER.len_utf8() - 1;
        self.counts.invalid_strings += 1;
        let max_repairs = bytes.len().min(MAX_REPAIRS - self.repairs);
        let mut text = String::with_capacity(bytes.len() + max_repairs * GROWS_BY);
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            if !chunk.invalid().is_empty() && self.repairs < MAX_REPAIRS {
                self.repairs += 1;
                text.push(char::REPLACEMENT_CHARACTER);
            }
        }
        text
    }

    /// Converts an attribute key or value to a string, repairing invalid UTF-8 and truncating at a character boundary.
    fn decode_truncated<'a>(&mut self, bytes: &'a [u8]) -> Cow<'a, str> {
        let text = self.decode_untruncated(bytes);
        if self.is_within_limit(text.as_bytes()) {
            return text;
        }
        self.counts.truncated_attributes += 1;
        let mut end = self.max_bytes;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        match text {
            Cow::Borrowed(text) => Cow::Borrowed(&text[..end]),
            Cow::Owned(mut text) => {
                text.truncate(end);
                Cow::Owned(text)
            }
        }
    }
}

/// Decodes one `KeyValue` into `attrs` at `row`.
pub(super) fn decode_attribute(
    attrs: &mut AttrTable,
    row: u32,
    message: &[u8],
    texts: &mut StringDecoder,
) -> Result<(), ProtobufError> {
    let (key, value) =
        parse_short_key_value(message).map_or_else(|| read_two_fields(2, message), Ok)?;
    let parsed = parse_any_value(value)?;
    let mut whole = Vec::new();
    if matches!(parsed, ParsedValue::Other) {
        validate::validate_message(value, &VALUE, &mut MemoryEstimate::default())?;
        whole.reserve_exact(value.len());
        put_value(&mut whole, value, texts)?;
    }
    let truncated_before = texts.counts.truncated_attributes;
    let Some(column) = texts.column_for_key(attrs, key) else {
        return Ok(());
    };
    let fresh = match parsed {
        ParsedValue::String(bytes)
            if texts.is_within_limit(bytes) && column.push_if_interned(row, bytes) =>
        {
            true
        }
        ParsedValue::String(bytes) => {
            let text = texts.decode_truncated(bytes);
            column.push(row, ValueRef::String(&text))
        }
        ParsedValue::Int(number) => column.push(row, ValueRef::Int(number)),
        ParsedValue::Float(number) => column.push(row, ValueRef::Float(number)),
        ParsedValue::Bool(flag) => column.push(row, ValueRef::Bool(flag)),
        ParsedValue::Other => column.push(row, ValueRef::Other(&whole)),
    };
    texts.counts.duplicate_attributes += usize::from(!fresh);
    if texts.counts.truncated_attributes > truncated_before {
        texts.record_truncated_key(attrs.keys.text(texts.last_key));
    }
    Ok(())
}

enum ParsedValue<'a> {
    String(&'a [u8]),
    Int(i64),
    Float(f64),
    Bool(bool),
    Other,
}

fn parse_any_value(message: &[u8]) -> Result<ParsedValue<'_>, ProtobufError> {
    if let Some(text) = parse_short_string(message) {
        return Ok(ParsedValue::String(text));
    }
    if let Some(number) = parse_int(message) {
        return Ok(ParsedValue::Int(number));
    }
    let mut parsed = ParsedValue::Other;
    let mut fields = ProtobufReader::new(message);
    while let Some((number, field)) = fields.next()? {
        parsed = match number {
            1 => ParsedValue::String(field.bytes(number)?),
            2 => ParsedValue::Bool(field.varint(number)? != 0),
            3 => ParsedValue::Int(field.varint(number)?.cast_signed()),
            4 => ParsedValue::Float(f64::from_bits(field.fixed64(number)?)),
            5..=7 => ParsedValue::Other,
            _ => continue,
        };
    }
    Ok(parsed)
}

/// Re-encodes a validated `AnyValue` for storage. If the message has several value fields, keeps only the last one, as
/// protobuf requires. Also repairs invalid UTF-8, because most OTLP readers would reject the whole trace for it.
fn put_value(
    out: &mut Vec<u8>,
    value: &[u8],
    texts: &mut StringDecoder,
) -> Result<(), ProtobufError> {
    let mut last_field = None;
    let mut fields = ProtobufReader::new(value);
    while let Some((number, field)) = fields.next()? {
        if (1..=7).contains(&number) {
            last_field = Some((number, field));
        }
    }
    match last_field {
        None => {}
        Some((1, field)) => put_bytes(out, 1, texts.decode_untruncated(field.bytes(1)?).as_bytes()),
        Some((5, field)) => put_list_items(out, 5, field.bytes(5)?, texts, put_value)?,
        Some((6, field)) => put_list_items(out, 6, field.bytes(6)?, texts, put_key_value)?,
        Some((number, Field::Varint(value))) => put_varint_field(out, number, value),
        Some((number, Field::Fixed64(value))) => put_fixed64(out, number, value),
        Some((number, field)) => put_bytes(out, number, field.bytes(number)?),
    }
    Ok(())
}

type ItemEncoder = fn(&mut Vec<u8>, &[u8], &mut StringDecoder) -> Result<(), ProtobufError>;

/// Re-encodes an array or a key-value list, using `put` for each item.
fn put_list_items(
    out: &mut Vec<u8>,
    number: u32,
    list: &[u8],
    texts: &mut StringDecoder,
    put: ItemEncoder,
) -> Result<(), ProtobufError> {
    put_nested(out, number, |out| {
        let mut fields = ProtobufReader::new(list);
        while let Some((number, field)) = fields.next()? {
            if number == 1 {
                let item = field.bytes(number)?;
                put_nested(out, 1, |out| put(out, item, texts))?;
            }
        }
        Ok(())
    })
}

/// Writes a nested message in place, so that a deeply nested value needs no new buffer at each level.
fn put_nested(
    out: &mut Vec<u8>,
    number: u32,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), ProtobufError>,
) -> Result<(), ProtobufError> {
    let mut written = Ok(());
    put_message(out, number, |out| written = write(out));
    written
}

fn put_key_value(
    out: &mut Vec<u8>,
    pair: &[u8],
    texts: &mut StringDecoder,
) -> Result<(), ProtobufError> {
    let (mut key, mut value): (&[u8], Option<&[u8]>) = (&[], None);
    let mut fields = ProtobufReader::new(pair);
    while let Some((number, field)) = fields.next()? {
        match number {
            1 => key = field.bytes(number)?,
            2 => value = Some(field.bytes(number)?),
            _ => {}
        }
    }
    if !key.is_empty() {
        put_bytes(out, 1, texts.decode_untruncated(key).as_bytes());
    }
    if let Some(value) = value {
        put_nested(out, 2, |out| put_value(out, value, texts))?;
    }
    Ok(())
}
