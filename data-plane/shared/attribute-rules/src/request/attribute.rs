//! Applies rules to attributes and their values.
//!
//! If a key or value occurs twice in its message, decoders read the last one. The earlier ones are
//! removed, so that they cannot carry a value past the rules.

use std::borrow::Cow;

use takt_model::attribute_rules::AttributeAction;
use takt_trace::wire::{
    Field, MAX_DEPTH, ProtobufReader, parse_short_key_value, parse_short_string, put_bytes,
};

use super::keys::SiblingKeys;
use super::layout::{ARRAY, KEY_VALUE_LIST, Layout};
use super::{Enclosing, Outcome, RequestWriter};
use crate::ResultTooLarge;
use crate::detect::{bearer, card};
use crate::selection::Selection;
use crate::truncated::{MASKED_END, without_last_word};

/// The field numbers of `KeyValue`.
pub(super) const KEY: u32 = 1;
const VALUE: u32 = 2;

/// The field numbers of `AnyValue`.
const STRING_VALUE: u32 = 1;
const BOOL_VALUE: u32 = 2;
const INT_VALUE: u32 = 3;
const DOUBLE_VALUE: u32 = 4;
const ARRAY_VALUE: u32 = 5;
const LIST_VALUE: u32 = 6;
const BYTES_VALUE: u32 = 7;

/// The content of an `AnyValue`.
#[derive(Clone, Copy)]
enum Value<'a> {
    /// A string or bytes, with the field number.
    Text(u32, &'a [u8]),
    Bool(bool),
    Int(i64),
    Double(f64),
    Array(&'a [u8]),
    List(&'a [u8]),
}

impl<'a> Value<'a> {
    /// Returns the value of a field, or `None` if the field has the wrong wire type.
    fn from_field(number: u32, field: Field<'a>) -> Option<Self> {
        Some(match (number, field) {
            (STRING_VALUE | BYTES_VALUE, Field::Bytes(text)) => Self::Text(number, text),
            (BOOL_VALUE, Field::Varint(flag)) => Self::Bool(flag != 0),
            (INT_VALUE, Field::Varint(bits)) => Self::Int(bits.cast_signed()),
            (DOUBLE_VALUE, Field::Fixed64(bits)) => Self::Double(f64::from_bits(bits)),
            (ARRAY_VALUE, Field::Bytes(elements)) => Self::Array(elements),
            (LIST_VALUE, Field::Bytes(attributes)) => Self::List(attributes),
            _ => return None,
        })
    }

    /// Returns the first value in an encoded `AnyValue`.
    fn first_in(encoded: &'a [u8]) -> Option<Self> {
        let (number, field) = ProtobufReader::new(encoded).next().ok()??;
        Self::from_field(number, field)
    }

    /// Returns the bytes to hash. A number has the same hash as its decimal text.
    fn to_text(self) -> Cow<'a, [u8]> {
        match self {
            Self::Text(_, bytes) | Self::Array(bytes) | Self::List(bytes) => bytes.into(),
            Self::Bool(flag) => flag.to_string().into_bytes().into(),
            Self::Int(number) => number.to_string().into_bytes().into(),
            Self::Double(number) => number.to_string().into_bytes().into(),
        }
    }
}

impl RequestWriter<'_> {
    /// Applies the rules to an encoded `KeyValue`.
    pub(super) fn attribute(
        &mut self,
        attribute: &[u8],
        parent: &Enclosing<'_>,
        siblings: &mut SiblingKeys<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        if let Some((key, value)) = parse_short_key_value(attribute) {
            return self.key_and_value(key, value, parent, siblings, false);
        }

        let mut key = None;
        let mut value = None;
        let mut has_extra_fields = false;
        let mut fields = ProtobufReader::new(attribute);
        loop {
            has_extra_fields |= match fields.next() {
                Ok(Some((KEY, Field::Bytes(bytes)))) => key.replace(bytes).is_some(),
                Ok(Some((VALUE, Field::Bytes(bytes)))) => value.replace(bytes).is_some(),
                Ok(Some((number @ (KEY | VALUE), wrong_type))) => {
                    self.write_empty_field(number, wrong_type);
                    return Ok(Outcome::Rewritten);
                }
                Ok(Some(_)) => true,
                Ok(None) => break,
                Err(error) => return Ok(self.write_malformed(error)),
            };
        }
        let key = key.unwrap_or_default();
        let value = value.unwrap_or_default();
        self.key_and_value(key, value, parent, siblings, has_extra_fields)
    }

    #[inline]
    fn key_and_value(
        &mut self,
        key: &[u8],
        value: &[u8],
        parent: &Enclosing<'_>,
        siblings: &mut SiblingKeys<'_>,
        must_rewrite: bool,
    ) -> Result<Outcome, ResultTooLarge> {
        let rewriter = self.rewriter;
        let rules = &rewriter.rules;
        let selection = rules.select_attribute(parent.selection, key);
        if rules.whole_value_action(selection.active()) == Some(AttributeAction::Drop) {
            self.record_whole_value(key, Value::first_in(value), None);
            return Ok(Outcome::Dropped);
        }

        // A key can be data too, as in a map from addresses to results.
        let key_selection = Selection {
            selected: parent.selection.selected & !rules.whole_value,
            exempt: selection.exempt,
        };
        let mut new_key = self.rewrite_text(key_selection.active(), &[], key)?;
        if let Some(new_key) = &mut new_key {
            if !new_key.is_dropped && *new_key.text != *key {
                self.key_bytes += siblings.bytes_to_add(&new_key.text);
                self.check_size()?;
                new_key.text = siblings.make_unique(&new_key.text).into();
            }
            self.record(key, key, new_key.unless_dropped());
            if new_key.is_dropped {
                return Ok(Outcome::Dropped);
            }
        }

        let enclosing = Enclosing {
            selection,
            key,
            depth: parent.depth,
        };
        let value_start = self.out.len();
        match self.value(value, &enclosing)? {
            Outcome::Dropped => return Ok(Outcome::Dropped),
            Outcome::Unchanged if new_key.is_none() && !must_rewrite => {
                return Ok(Outcome::Unchanged);
            }
            Outcome::Unchanged => self.out.extend_from_slice(value),
            Outcome::Rewritten => {}
        }

        let mut key_field = Vec::new();
        let key = new_key.as_ref().map_or(key, |key| &key.text);
        put_bytes(&mut key_field, KEY, key);
        self.frame(&key_field, VALUE, value_start);
        Ok(Outcome::Rewritten)
    }

    /// Applies the rules to an encoded `AnyValue`.
    #[inline]
    pub(super) fn value(
        &mut self,
        encoded: &[u8],
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        if let Some(text) = parse_short_string(encoded) {
            return self.typed_value(Value::Text(STRING_VALUE, text), enclosing);
        }

        let mut last = None;
        let mut fields = ProtobufReader::new(encoded);
        loop {
            match fields.next_with_encoding() {
                Ok(Some((number @ STRING_VALUE..=BYTES_VALUE, field, encoding))) => {
                    let Some(value) = Value::from_field(number, field) else {
                        self.write_empty_field(number, field);
                        return Ok(Outcome::Rewritten);
                    };
                    last = Some((value, encoding));
                }
                Ok(Some(_)) => {}
                Ok(None) => break,
                Err(error) => return Ok(self.write_malformed(error)),
            }
        }

        let (outcome, encoding) = match last {
            Some((value, encoding)) => (self.typed_value(value, enclosing)?, encoding),
            None => (Outcome::Unchanged, &[][..]),
        };
        if outcome == Outcome::Unchanged && encoding.len() < encoded.len() {
            self.out.extend_from_slice(encoding);
            return Ok(Outcome::Rewritten);
        }
        Ok(outcome)
    }

    #[inline]
    fn typed_value(
        &mut self,
        value: Value<'_>,
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let rewriter = self.rewriter;
        let action = rewriter
            .rules
            .whole_value_action(enclosing.selection.active());
        match (action, value) {
            // The elements of an array are hashed one by one, so that each can be searched.
            (None | Some(AttributeAction::Hash), Value::Array(elements)) => {
                self.nested(ARRAY_VALUE, elements, &ARRAY, enclosing)
            }
            (Some(action), _) => {
                let (text, active) = (value.to_text(), enclosing.selection.active());
                let flat = (!matches!(value, Value::List(_))).then_some(&*text);
                let action = self.restrict_lead_hash(action, active, enclosing.key, flat)?;
                let replacement = rewriter.whole_value_replacement(action, &text);
                self.record_whole_value(enclosing.key, Some(value), Some(&replacement));
                put_bytes(&mut self.out, STRING_VALUE, &replacement);
                Ok(Outcome::Rewritten)
            }
            (None, Value::List(list)) => self.nested(LIST_VALUE, list, &KEY_VALUE_LIST, enclosing),
            (None, Value::Text(number, text)) => self.text_value(number, text, enclosing),
            (None, Value::Int(number)) => self.integer(number, enclosing),
            // JavaScript and some converters send a long integer as a double.
            (None, Value::Double(number)) if number.fract() == 0.0 && number.abs() < 9e18 =>
            {
                #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
                self.integer(number as i64, enclosing)
            }
            (None, Value::Bool(_) | Value::Double(_)) => Ok(Outcome::Unchanged),
        }
    }

    #[inline]
    fn text_value(
        &mut self,
        number: u32,
        text: &[u8],
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let active = enclosing.selection.active();
        if self.truncated.contains(text) && active & !self.rewriter.rules.whole_value != 0 {
            return self.truncated_value(text, enclosing);
        }
        let Some(rewritten) = self.rewrite_text(active, enclosing.key, text)? else {
            return Ok(Outcome::Unchanged);
        };

        self.record(enclosing.key, text, rewritten.unless_dropped());
        if rewritten.is_dropped {
            return Ok(Outcome::Dropped);
        }
        put_bytes(&mut self.out, number, &rewritten.text);
        Ok(Outcome::Rewritten)
    }

    /// Applies the rules to a string that ingestion has truncated, and masks its end once.
    #[cold]
    fn truncated_value(
        &mut self,
        text: &[u8],
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let before_mask = text.strip_suffix(MASKED_END);
        let text = before_mask.unwrap_or(text);
        let rewritten = self.rewrite_text(enclosing.selection.active(), enclosing.key, text)?;
        let text: &[u8] = match &rewritten {
            Some(rewritten) if rewritten.is_dropped => return Ok(Outcome::Dropped),
            Some(rewritten) => &rewritten.text,
            None => text,
        };

        let kept = match before_mask {
            Some(_) => text,
            None => without_last_word(text),
        };
        put_bytes(&mut self.out, STRING_VALUE, &[kept, MASKED_END].concat());
        Ok(Outcome::Rewritten)
    }

    fn record_whole_value(&mut self, key: &[u8], value: Option<Value<'_>>, after: Option<&[u8]>) {
        if self.changes.is_none() {
            return;
        }
        let before = match value {
            Some(Value::Array(_) | Value::List(_)) => "(nested value)".as_bytes().into(),
            value => value.map(Value::to_text).unwrap_or_default(),
        };
        self.record(key, &before, after);
    }

    /// Searches the decimal text of an integer. An integer with a match becomes a string.
    fn integer(
        &mut self,
        number: i64,
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let rules = &self.rewriter.rules;
        let has_pattern = enclosing.selection.active() & rules.with_pattern != 0;
        if !has_pattern && !card::can_be_card_number(number) {
            return Ok(Outcome::Unchanged);
        }

        // A limit on the length of values does not apply to numbers.
        let mut enclosing = *enclosing;
        enclosing.selection.exempt |= rules.whole_value;
        self.text_value(STRING_VALUE, number.to_string().as_bytes(), &enclosing)
    }

    /// Applies the rules to an array or a key-value list, which is the field `number` of a value.
    fn nested(
        &mut self,
        number: u32,
        content: &[u8],
        layout: &Layout,
        parent: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        // The distributor rejects a value of this depth, with or without its content.
        if parent.depth == MAX_DEPTH {
            put_bytes(&mut self.out, number, &[]);
            return Ok(Outcome::Rewritten);
        }

        let enclosing = Enclosing {
            depth: parent.depth + 1,
            key: header_name(content).unwrap_or(parent.key),
            ..*parent
        };
        let content_start = self.out.len();
        let outcome = self.message(content, layout, &enclosing)?;
        if outcome == Outcome::Rewritten {
            self.frame(&[], number, content_start);
        }
        Ok(outcome)
    }
}

/// Returns the name of a header that introduces a token, if the encoded array `elements` is a pair of
/// such a name and its value.
fn header_name(elements: &[u8]) -> Option<&[u8]> {
    let mut fields = ProtobufReader::new(elements);
    let (_, Field::Bytes(first)) = fields.next().ok()?? else {
        return None;
    };
    let name = parse_short_string(first).filter(|name| bearer::introduces_token(name))?;
    let is_pair = matches!(fields.next(), Ok(Some(_))) && fields.remaining() == 0;
    is_pair.then_some(name)
}
