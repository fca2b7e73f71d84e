//! Validates the wire format of OTLP messages.
//!
//! `scan` validates every span before it is stored, so that every accepted span can be decoded. The decoder validates
//! the values that it stores in encoded form.

use crate::cost::{EVENT as EVENT_COST, LINK as LINK_COST, MemoryEstimate, NESTED};
use crate::wire::{
    Field, MAX_DEPTH, ProtobufError, ProtobufReader, parse_int, parse_short_key_value,
    parse_short_string,
};

/// The field types of a message, indexed by field number. Fields with higher numbers are unknown and not validated.
pub(crate) type MessageLayout = [FieldRule];

/// The expected type of a field.
pub(crate) enum FieldRule {
    /// A field that OTLP does not define. Only its tag and length are validated.
    Unknown,
    Varint,
    Fixed32,
    Fixed64,
    Bytes,
    Message(&'static MessageLayout),
    /// A repeated message, such as an event: its layout, and the bytes that each one needs once decoded, excluding
    /// strings.
    Row(&'static MessageLayout, usize),
    /// An attribute. The value identifies the kind of item that has the attribute, such as a span or a resource,
    /// because distinct keys are counted for each kind.
    Attribute(u8),
    /// A message that adds one level of nesting to an attribute value.
    Nested(&'static MessageLayout),
}

use FieldRule::{Attribute, Bytes, Fixed32, Fixed64, Message, Nested, Row, Unknown, Varint};

pub(crate) static SPAN: [FieldRule; 18] = [
    Unknown,
    Bytes,
    Bytes,
    Bytes,
    Bytes,
    Bytes,
    Varint,
    Fixed64,
    Fixed64,
    Attribute(0),
    Varint,
    Row(&EVENT, EVENT_COST),
    Varint,
    Row(&LINK, LINK_COST),
    Varint,
    Message(&STATUS),
    Fixed32,
    Bytes,
];
pub(crate) static RESOURCE: [FieldRule; 4] =
    [Unknown, Attribute(1), Varint, Row(&ENTITY_REF, NESTED)];
pub(crate) static SCOPE: [FieldRule; 5] = [Unknown, Bytes, Bytes, Attribute(2), Varint];
pub(crate) static VALUE: [FieldRule; 8] = [
    Unknown,
    Bytes,
    Varint,
    Varint,
    Fixed64,
    Nested(&ARRAY),
    Nested(&LIST),
    Bytes,
];
static ENTITY_REF: [FieldRule; 5] = [Unknown, Bytes, Bytes, Bytes, Bytes];
static EVENT: [FieldRule; 5] = [Unknown, Fixed64, Bytes, Attribute(3), Varint];
static LINK: [FieldRule; 7] = [Unknown, Bytes, Bytes, Bytes, Attribute(4), Varint, Fixed32];
static STATUS: [FieldRule; 4] = [Unknown, Unknown, Bytes, Varint];
static ATTRIBUTE: [FieldRule; 3] = [Unknown, Bytes, Message(&VALUE)];
static ARRAY: [FieldRule; 2] = [Unknown, Row(&VALUE, NESTED)];
static LIST: [FieldRule; 2] = [Unknown, Row(&ATTRIBUTE, NESTED)];

/// Validates the lengths, wire types and nesting depth of a message, and adds its memory estimate to `cost`.
pub(crate) fn validate_message(
    message: &[u8],
    layout: &MessageLayout,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    validate_fields(message, layout, MAX_DEPTH, cost)
}

/// Validates one field of a message, and adds its memory estimate to `cost`.
#[inline]
pub(crate) fn validate_field(
    number: u32,
    value: Field<'_>,
    layout: &MessageLayout,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    validate_field_at_depth(number, value, layout, MAX_DEPTH, cost)
}

/// Validates the attributes that come next in `fields`, and adds their memory estimate to `cost`. `number` is the field
/// number of attributes in `layout`. This is faster than calling [`validate_field`] for each.
#[inline]
pub(crate) fn validate_next_attributes(
    fields: &mut ProtobufReader<'_>,
    number: u8,
    layout: &MessageLayout,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    if let Some(Attribute(table)) = layout.get(usize::from(number)) {
        while let Some(attribute) = fields.next_bytes_if(number) {
            validate_attribute(attribute, *table, MAX_DEPTH, cost)?;
        }
    }
    Ok(())
}

/// Validates a resource, and adds its memory estimate to `cost`.
pub(crate) fn validate_resource(
    resource: &[u8],
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    let mut fields = ProtobufReader::new(resource);
    validate_next_attributes(&mut fields, 1, &RESOURCE, cost)?;
    let rest = &resource[resource.len() - fields.remaining()..];
    validate_message(rest, &RESOURCE, cost)
}

#[inline(never)]
fn validate_fields(
    message: &[u8],
    layout: &MessageLayout,
    levels: usize,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value)) = fields.next()? {
        validate_field_at_depth(number, value, layout, levels, cost)?;
    }
    Ok(())
}

#[expect(
    clippy::inline_always,
    reason = "a call costs more than most attributes do"
)]
#[inline(always)]
fn validate_attribute(
    message: &[u8],
    table: u8,
    levels: usize,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    let Some((key, value)) = parse_short_key_value(message) else {
        return validate_attribute_slow(message, table, levels, cost);
    };
    if parse_short_string(value).is_none() && parse_int(value).is_none() {
        validate_fields(value, &VALUE, levels, cost)?;
    }
    cost.add_attribute(table, key);
    Ok(())
}

#[inline(never)]
fn validate_attribute_slow(
    message: &[u8],
    table: u8,
    levels: usize,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    let mut key: &[u8] = &[];
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value)) = fields.next()? {
        match number {
            1 => key = value.bytes(number)?,
            _ => validate_field_at_depth(number, value, &ATTRIBUTE, levels, cost)?,
        }
    }
    cost.add_attribute(table, key);
    Ok(())
}

#[expect(
    clippy::inline_always,
    reason = "a call costs more than most fields do"
)]
#[inline(always)]
fn validate_field_at_depth(
    number: u32,
    value: Field<'_>,
    layout: &MessageLayout,
    levels: usize,
    cost: &mut MemoryEstimate,
) -> Result<(), ProtobufError> {
    match layout.get(number as usize) {
        None | Some(Unknown) => Ok(()),
        Some(Varint) => value.varint(number).map(drop),
        Some(Fixed32) => value.fixed32(number).map(drop),
        Some(Fixed64) => value.fixed64(number).map(drop),
        Some(Bytes) => value.bytes(number).map(drop),
        Some(Message(layout)) => validate_fields(value.bytes(number)?, layout, levels, cost),
        Some(Row(layout, bytes)) => {
            cost.bytes += bytes;
            validate_fields(value.bytes(number)?, layout, levels, cost)
        }
        Some(Attribute(table)) => validate_attribute(value.bytes(number)?, *table, levels, cost),
        Some(Nested(layout)) => {
            let levels = levels.checked_sub(1).ok_or(ProtobufError::TooDeep)?;
            validate_fields(value.bytes(number)?, layout, levels, cost)
        }
    }
}
