//! Applies rules to an encoded request without decoding it.
//!
//! A function that leaves its input unchanged writes nothing. Otherwise it appends the new content to
//! the output, and its caller inserts the tag, the length and the unchanged fields before it. A
//! request without matches is therefore never copied.

mod attribute;
mod keys;
mod layout;

use takt_model::attribute_rules::AttributeAction;
use takt_trace::encode::SpanConversionError;
use takt_trace::wire::{
    Field, ProtobufError, ProtobufReader, put_bytes, put_fixed32, put_fixed64, put_tag_and_length,
    put_varint_field,
};

use self::keys::SiblingKeys;
use self::layout::{FieldKind, Layout};
use crate::budget::{ReserveMemory, STEPS_PER_BYTE};
use crate::selection::{RuleSet, Selection};
use crate::text::RewrittenText;
use crate::truncated::TruncatedValues;
use crate::{Change, ResultTooLarge, Rewriter, RewrittenRequest};

/// Maximum length of a key in a preview, which repeats it for each element of an array.
const MAX_PREVIEW_KEY_BYTES: usize = 1024;

/// The effect of the rules on the content of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Unchanged,
    /// The new content is at the end of the output.
    Rewritten,
    /// The field must be removed. For a value, that applies to its attribute.
    Dropped,
}

/// The attribute that encloses a value.
#[derive(Debug, Clone, Copy)]
struct Enclosing<'a> {
    selection: Selection,
    key: &'a [u8],
    /// The number of arrays and key-value lists around the value.
    depth: usize,
}

pub(crate) struct RequestWriter<'a> {
    rewriter: &'a Rewriter,
    out: Vec<u8>,
    max_bytes: usize,
    reserve: ReserveMemory<'a>,
    /// The length of the request. Unchanged parts of it are copied before the output is measured,
    /// so at least this much is reserved for the output.
    request_bytes: usize,
    /// The memory for the keys of the messages that are being rewritten.
    key_bytes: usize,
    values_over_budget: u64,
    /// Empty unless the request has stored spans.
    truncated: TruncatedValues,
    /// Set for a preview.
    changes: Option<&'a mut Vec<Change>>,
}

impl<'a> RequestWriter<'a> {
    pub(crate) fn new(
        rewriter: &'a Rewriter,
        max_bytes: usize,
        reserve: ReserveMemory<'a>,
        changes: Option<&'a mut Vec<Change>>,
    ) -> Self {
        Self {
            rewriter,
            out: Vec::new(),
            max_bytes,
            reserve,
            request_bytes: 0,
            key_bytes: 0,
            values_over_budget: 0,
            truncated: TruncatedValues::default(),
            changes,
        }
    }

    /// Like [`rewrite`](Self::rewrite), for spans that ingestion may have truncated.
    pub(crate) fn rewrite_stored(
        mut self,
        request: &[u8],
    ) -> Result<RewrittenRequest, ResultTooLarge> {
        self.truncated = TruncatedValues::find(request);
        self.rewrite(request)
    }

    pub(crate) fn rewrite(mut self, request: &[u8]) -> Result<RewrittenRequest, ResultTooLarge> {
        self.request_bytes = request.len();
        self.check_size()?;

        let root = Enclosing {
            selection: self.rewriter.rules.root(),
            key: &[],
            depth: 0,
        };
        let outcome = self.message(request, &layout::REQUEST, &root)?;
        self.check_size()?;
        Ok(RewrittenRequest {
            request: (outcome == Outcome::Rewritten).then_some(self.out),
            values_over_budget: self.values_over_budget,
        })
    }

    #[inline]
    fn message(
        &mut self,
        message: &[u8],
        layout: &Layout,
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let outer_key_bytes = self.key_bytes;
        let outcome = self.fields(message, layout, enclosing);
        self.key_bytes = outer_key_bytes;
        outcome
    }

    fn fields(
        &mut self,
        message: &[u8],
        layout: &Layout,
        enclosing: &Enclosing<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        let begin = self.out.len();
        let mut fields = ProtobufReader::new(message);
        let mut keys = SiblingKeys::new(message, layout);
        let mut copied = 0;
        loop {
            let start = message.len() - fields.remaining();
            let (number, value) = match fields.next() {
                Ok(Some(field)) => field,
                Ok(None) => break,
                Err(error) => {
                    self.out.extend_from_slice(&message[copied..start]);
                    return Ok(self.write_malformed(error));
                }
            };

            let kind = layout.fields.get(number as usize).copied();
            let kind = kind.unwrap_or(FieldKind::Unknown);
            let content_start = self.out.len();
            let outcome = match (kind, value) {
                (FieldKind::Unknown, _) | (FieldKind::Number, Field::Bytes(_)) => None,
                (FieldKind::Number, _) => continue,
                (_, Field::Bytes(content)) => {
                    Some(self.content(kind, content, enclosing, &mut keys)?)
                }
                _ => None,
            };

            let unchanged = &message[copied..start];
            match (outcome, kind) {
                (Some(Outcome::Unchanged), _) => continue,
                (Some(Outcome::Rewritten), _) => self.frame(unchanged, number, content_start),
                (Some(Outcome::Dropped), FieldKind::Element) => {
                    self.out.truncate(begin);
                    return Ok(Outcome::Dropped);
                }
                (Some(Outcome::Dropped), _) => self.out.extend_from_slice(unchanged),
                (None, _) => {
                    // A known field with the wrong wire type must still cause a rejection.
                    self.out.extend_from_slice(unchanged);
                    if layout.keeps_unknown_tags || !matches!(kind, FieldKind::Unknown) {
                        self.write_empty_field(number, value);
                    }
                }
            }
            copied = message.len() - fields.remaining();
            self.check_size()?;
        }

        if copied == 0 {
            return Ok(Outcome::Unchanged);
        }
        self.out.extend_from_slice(&message[copied..]);
        Ok(Outcome::Rewritten)
    }

    /// Applies the rules to the content of a length-delimited field.
    #[inline]
    fn content(
        &mut self,
        kind: FieldKind,
        content: &[u8],
        enclosing: &Enclosing<'_>,
        keys: &mut SiblingKeys<'_>,
    ) -> Result<Outcome, ResultTooLarge> {
        match kind {
            FieldKind::Attribute => self.attribute(content, enclosing, keys),
            FieldKind::Element => self.value(content, enclosing),
            FieldKind::Text(name) => self.text_field(name, content),
            FieldKind::Id(length) if content.len() != length => self.text_field("", content),
            FieldKind::Span if SpanConversionError::from_placeholder(content).is_none() => {
                self.message(content, &layout::SPAN, enclosing)
            }
            FieldKind::Message(layout) => self.message(content, layout, enclosing),
            FieldKind::Id(_) | FieldKind::Span | FieldKind::Number | FieldKind::Unknown => {
                Ok(Outcome::Unchanged)
            }
        }
    }

    /// Applies the rules to a text outside the attributes, such as a span's name. There is no
    /// attribute to drop, so a rule that drops removes only its matches.
    fn text_field(&mut self, name: &str, text: &[u8]) -> Result<Outcome, ResultTooLarge> {
        let rewriter = self.rewriter;
        let active = rewriter.rules.select_field(name).active();
        if text.is_empty() {
            return Ok(Outcome::Unchanged);
        }

        let new_text = match rewriter.rules.whole_value_action(active) {
            Some(action) => {
                let action = self.restrict_lead_hash(action, active, &[], Some(text))?;
                rewriter.whole_value_replacement(action, text).into()
            }
            None => match self.rewrite_text(active, &[], text)? {
                Some(rewritten) => rewritten.text,
                None => return Ok(Outcome::Unchanged),
            },
        };
        self.record(name.as_bytes(), text, Some(&new_text));
        self.out.extend_from_slice(&new_text);
        Ok(Outcome::Rewritten)
    }

    /// Returns the `action` for a whole value, but a mask for a team lead's hash of a value that an
    /// operator's rule changes. The hash would show which of these values are equal, and confirm a
    /// guess. `text` is `None` for a value with nested keys, which is not searched.
    fn restrict_lead_hash(
        &mut self,
        action: AttributeAction,
        active: RuleSet,
        key: &[u8],
        text: Option<&[u8]>,
    ) -> Result<AttributeAction, ResultTooLarge> {
        let rules = &self.rewriter.rules;
        let of_operators = active & !rules.set_by_lead;
        if action != AttributeAction::Hash || rules.whole_value_action(of_operators).is_some() {
            return Ok(action);
        }
        Ok(match text {
            Some(text) if self.rewrite_text(of_operators, key, text)?.is_none() => action,
            Some(_) | None => AttributeAction::Mask,
        })
    }

    /// Applies the `active` rules to a text of the attribute `key`, within the text's budget.
    #[inline]
    fn rewrite_text<'t>(
        &mut self,
        active: RuleSet,
        key: &[u8],
        text: &'t [u8],
    ) -> Result<Option<RewrittenText<'t>>, ResultTooLarge> {
        let patterns = (active & self.rewriter.rules.with_pattern).count_ones() as usize;
        let reserve = |bytes| (self.reserve)(self.used_bytes() + bytes);
        let rewriter = self.rewriter;
        let rewritten =
            rewriter.rewrite_text(active, key, text, patterns * STEPS_PER_BYTE, &reserve)?;
        if rewritten.as_ref().is_some_and(|it| it.is_over_budget) {
            self.values_over_budget += 1;
        }
        Ok(rewritten)
    }

    /// Turns the output from `content_start` on into the field `number`, and inserts the encoded
    /// fields `before` in front of it.
    fn frame(&mut self, before: &[u8], number: u32, content_start: usize) {
        let content_len = self.out.len() - content_start;
        self.out.extend_from_slice(before);
        put_tag_and_length(&mut self.out, number, content_len);
        self.out[content_start..].rotate_left(content_len);
    }

    /// Writes a field with the wire type of `value`, but without its content.
    fn write_empty_field(&mut self, number: u32, value: Field<'_>) {
        match value {
            Field::Varint(_) => put_varint_field(&mut self.out, number, 0),
            Field::Fixed64(_) => put_fixed64(&mut self.out, number, 0),
            Field::Bytes(_) => put_bytes(&mut self.out, number, &[]),
            Field::Fixed32(_) => put_fixed32(&mut self.out, number, 0),
        }
    }

    /// Ends a message with bytes that cause `error`, in the place of its unreadable rest.
    fn write_malformed(&mut self, error: ProtobufError) -> Outcome {
        const FIRST_FIELD: u8 = 1 << 3;
        match error {
            ProtobufError::Varint => self.out.extend_from_slice(&[0xff; 10]),
            ProtobufError::FieldNumber => self.out.push(0),
            ProtobufError::WireType(wire_type) => self.out.push(FIRST_FIELD | wire_type),
            _ => self.out.push(FIRST_FIELD),
        }
        Outcome::Rewritten
    }

    /// Adds a change to the preview, if there is one.
    fn record(&mut self, key: &[u8], before: &[u8], after: Option<&[u8]>) {
        if let Some(changes) = &mut self.changes
            && after != Some(before)
        {
            let to_string = |text| String::from_utf8_lossy(text).into_owned();
            changes.push(Change {
                key: to_string(&key[..key.len().min(MAX_PREVIEW_KEY_BYTES)]),
                before: to_string(before),
                after: after.map(to_string),
            });
        }
    }

    fn used_bytes(&self) -> usize {
        self.out.len().max(self.request_bytes) + self.key_bytes
    }

    fn check_size(&self) -> Result<(), ResultTooLarge> {
        match self.out.len() > self.max_bytes || !(self.reserve)(self.used_bytes()) {
            true => Err(ResultTooLarge),
            false => Ok(()),
        }
    }
}
