//! A protobuf reader over borrowed bytes: no allocation, no recursion, every length checked.

use crate::encode::SpanConversionError;

/// An error in an encoded protobuf message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProtobufError {
    #[error("protobuf ends in the middle of a field")]
    Truncated,
    #[error("protobuf has a number of more than 64 bits")]
    Varint,
    #[error("protobuf has a field whose number is not between 1 and 2^29-1")]
    FieldNumber,
    #[error("protobuf has a field of unknown wire type {0}")]
    WireType(u8),
    #[error("protobuf field {field} has the unexpected wire type {found}")]
    Mismatch { field: u32, found: u8 },
    #[error("protobuf has a value nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// The span arrived in another encoding, and could not be converted to protobuf.
    #[error("{0}")]
    Unconverted(SpanConversionError),
}

/// Maximum nesting depth of arrays and key-value lists in an attribute value. Common protobuf readers allow 100 nested
/// messages. Each list level takes up to three, and an event's value starts six deep, so this depth needs 96.
pub const MAX_DEPTH: usize = 30;

/// The raw value of a field, by wire type.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Field<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32(u32),
}

/// A field's number, its value, and its complete encoding including the tag and length.
pub type EncodedField<'a> = (u32, Field<'a>, &'a [u8]);

/// Walks the fields of one message.
#[derive(Debug, Clone, Copy)]
pub struct ProtobufReader<'a> {
    rest: &'a [u8],
}

impl<'a> ProtobufReader<'a> {
    #[must_use]
    pub fn new(message: &'a [u8]) -> Self {
        Self { rest: message }
    }

    /// Returns the number of unread bytes.
    #[inline]
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next field's number and value; `None` at the end.
    ///
    /// # Errors
    /// Fails if the field is malformed.
    #[expect(
        clippy::should_implement_trait,
        reason = "an iterator would have the error inside"
    )]
    #[expect(
        clippy::inline_always,
        reason = "every byte that comes in passes here twice; measured, see `examples/columns.rs`"
    )]
    #[inline(always)]
    pub fn next(&mut self) -> Result<Option<(u32, Field<'a>)>, ProtobufError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let tag = self.read_varint()?;
        let number = match u32::try_from(tag) {
            Ok(tag) if tag >= 8 => tag >> 3,
            _ => return Err(ProtobufError::FieldNumber),
        };
        let value = match tag & 7 {
            0 => Field::Varint(self.read_varint()?),
            1 => Field::Fixed64(u64::from_le_bytes(self.read_array()?)),
            2 => {
                let length =
                    usize::try_from(self.read_varint()?).map_err(|_| ProtobufError::Truncated)?;
                Field::Bytes(self.read_bytes(length)?)
            }
            5 => Field::Fixed32(u32::from_le_bytes(self.read_array()?)),
            #[expect(clippy::cast_possible_truncation, reason = "three bits")]
            other => return Err(ProtobufError::WireType(other as u8)),
        };
        Ok(Some((number, value)))
    }

    /// Returns the next field together with its complete encoding, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the field is malformed.
    #[inline]
    pub fn next_with_encoding(&mut self) -> Result<Option<EncodedField<'a>>, ProtobufError> {
        let rest = self.rest;
        let next = self.next()?;
        let whole = &rest[..rest.len() - self.rest.len()];
        Ok(next.map(|(number, value)| (number, value, whole)))
    }

    /// Reads the next field if it is length-delimited and has this `number`, which must be below 16. Otherwise, or if
    /// the field is malformed, reads nothing and leaves the field to [`next`](Self::next).
    ///
    /// This is much faster than `next` if the caller can predict the field, because it compares only one byte.
    #[inline]
    pub(crate) fn next_bytes_if(&mut self, number: u8) -> Option<&'a [u8]> {
        let (length, rest) = split_varint(self.after_tag(number, 2)?).ok()?;
        let (value, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
        self.rest = rest;
        Some(value)
    }

    /// Like [`next_bytes_if`](Self::next_bytes_if), for a varint field.
    #[inline]
    pub(crate) fn next_varint_if(&mut self, number: u8) -> Option<u64> {
        let (value, rest) = split_varint(self.after_tag(number, 0)?).ok()?;
        self.rest = rest;
        Some(value)
    }

    /// Like [`next_bytes_if`](Self::next_bytes_if), for a 64-bit field.
    #[inline]
    pub(crate) fn next_fixed64_if(&mut self, number: u8) -> Option<u64> {
        let (value, rest) = self.after_tag(number, 1)?.split_first_chunk::<8>()?;
        self.rest = rest;
        Some(u64::from_le_bytes(*value))
    }

    /// Returns the bytes after the next tag, if that tag is one byte with this field number and wire type.
    #[inline]
    fn after_tag(&self, number: u8, wire_type: u8) -> Option<&'a [u8]> {
        debug_assert!(number < 16, "the tag has one byte");
        let (tag, rest) = self.rest.split_first()?;
        (*tag == ((number << 3) | wire_type)).then_some(rest)
    }

    #[inline]
    fn read_varint(&mut self) -> Result<u64, ProtobufError> {
        let (value, rest) = split_varint(self.rest)?;
        self.rest = rest;
        Ok(value)
    }

    #[inline]
    fn read_bytes(&mut self, length: usize) -> Result<&'a [u8], ProtobufError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(ProtobufError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], ProtobufError> {
        let (taken, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or(ProtobufError::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }
}

/// Returns the varint at the start of `bytes`, and the bytes after it.
#[inline]
fn split_varint(bytes: &[u8]) -> Result<(u64, &[u8]), ProtobufError> {
    match bytes {
        [low @ 0..0x80, rest @ ..] => Ok((u64::from(*low), rest)),
        [low, high @ 0..0x80, rest @ ..] => {
            Ok((u64::from(low & 0x7f) | (u64::from(*high) << 7), rest))
        }
        _ => split_long_varint(bytes),
    }
}

/// Takes a slice and not the reader, so that the compiler can keep the reader in registers.
fn split_long_varint(bytes: &[u8]) -> Result<(u64, &[u8]), ProtobufError> {
    let mut value = 0u64;
    for (at, byte) in bytes.iter().enumerate().take(10) {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if at == 9 && *byte > 1 {
            return Err(ProtobufError::Varint);
        }
        if *byte < 0x80 {
            return Ok((value, &bytes[at + 1..]));
        }
    }
    Err(ProtobufError::Truncated)
}

/// Typed accessors. Each fails if the value has another wire type, and names the field number `field` in the error.
impl<'a> Field<'a> {
    #[inline]
    pub fn bytes(self, field: u32) -> Result<&'a [u8], ProtobufError> {
        match self {
            Self::Bytes(bytes) => Ok(bytes),
            other => Err(other.wire_type_error(field)),
        }
    }

    #[inline]
    pub fn varint(self, field: u32) -> Result<u64, ProtobufError> {
        match self {
            Self::Varint(number) => Ok(number),
            other => Err(other.wire_type_error(field)),
        }
    }

    #[inline]
    pub fn fixed64(self, field: u32) -> Result<u64, ProtobufError> {
        match self {
            Self::Fixed64(number) => Ok(number),
            other => Err(other.wire_type_error(field)),
        }
    }

    #[inline]
    pub(crate) fn fixed32(self, field: u32) -> Result<u32, ProtobufError> {
        match self {
            Self::Fixed32(number) => Ok(number),
            other => Err(other.wire_type_error(field)),
        }
    }

    #[inline]
    fn wire_type_error(self, field: u32) -> ProtobufError {
        let found = match self {
            Self::Varint(_) => 0,
            Self::Fixed64(_) => 1,
            Self::Bytes(_) => 2,
            Self::Fixed32(_) => 5,
        };
        ProtobufError::Mismatch { field, found }
    }
}

/// Returns the encoded resource or scope (field 1) and the schema URL (field 3) of a `ResourceSpans` or `ScopeSpans`.
pub(crate) fn parse_resource_or_scope_header(
    message: &[u8],
) -> Result<(&[u8], &[u8]), ProtobufError> {
    read_two_fields(3, message)
}

/// Returns the bytes of field number 1 and of field number `other` in `message`. Both must be length-delimited. A
/// missing field is empty, and if a field repeats, the last value wins.
#[inline]
pub(crate) fn read_two_fields(other: u32, message: &[u8]) -> Result<(&[u8], &[u8]), ProtobufError> {
    let mut found: (&[u8], &[u8]) = (&[], &[]);
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value)) = fields.next()? {
        if number == 1 {
            found.0 = value.bytes(number)?;
        } else if number == other {
            found.1 = value.bytes(number)?;
        }
    }
    Ok(found)
}

/// Fast path for a typical `KeyValue`, which has a key and then a value, each shorter than 128 bytes. Returns the key
/// and the encoded value, or `None` for any other layout.
#[inline]
#[must_use]
pub fn parse_short_key_value(message: &[u8]) -> Option<(&[u8], &[u8])> {
    let [0x0a, length @ 0..0x80, rest @ ..] = message else {
        return None;
    };
    match rest.split_at_checked((*length).into())? {
        (key, [0x12, length @ 0..0x80, value @ ..]) if value.len() == usize::from(*length) => {
            Some((key, value))
        }
        _ => None,
    }
}

/// Fast path for an `AnyValue` that has only a string shorter than 128 bytes. Returns `None` for any other value.
#[inline]
#[must_use]
pub fn parse_short_string(value: &[u8]) -> Option<&[u8]> {
    match value {
        [0x0a, length @ 0..0x80, text @ ..] if text.len() == usize::from(*length) => Some(text),
        _ => None,
    }
}

/// Fast path for an `AnyValue` that has only an integer. Returns `None` for any other value.
#[inline]
pub(crate) fn parse_int(value: &[u8]) -> Option<i64> {
    let mut fields = ProtobufReader::new(value);
    let number = fields.next_varint_if(3)?;
    fields.rest.is_empty().then_some(number.cast_signed())
}

/// Appends a length-delimited field.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    put_tag_and_length(out, field, bytes.len());
    out.extend_from_slice(bytes);
}

/// Appends the tag and length of a length-delimited field.
pub fn put_tag_and_length(out: &mut Vec<u8>, field: u32, length: usize) {
    put_tag(out, field, 2);
    put_varint(out, length as u64);
}

/// Returns the encoded size of a length-delimited field, including its tag and length.
pub(crate) fn message_size(field: u32, length: usize) -> usize {
    let varint = |number: usize| (number | 1).ilog2() as usize / 7 + 1;
    varint((field as usize) << 3) + varint(length) + length
}

/// Appends a varint field.
pub fn put_varint_field(out: &mut Vec<u8>, field: u32, value: u64) {
    put_tag(out, field, 0);
    put_varint(out, value);
}

/// Appends a 64-bit field.
pub fn put_fixed64(out: &mut Vec<u8>, field: u32, value: u64) {
    put_tag(out, field, 1);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Appends a 32-bit field.
pub fn put_fixed32(out: &mut Vec<u8>, field: u32, value: u32) {
    put_tag(out, field, 5);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Appends a nested message that `write` encodes in place. A message of 128 bytes or more is then moved to make room
/// for its longer length prefix.
pub fn put_message<T>(out: &mut Vec<u8>, field: u32, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    put_tag(out, field, 2);
    let at = out.len();
    out.push(0);
    let written = write(out);
    put_length(out, at);
    written
}

/// Writes the length prefix of a nested message as a varint. One byte at offset `at` is reserved for the prefix, and
/// the message is the rest of `out`. Moves the message if the prefix needs more than one byte.
fn put_length(out: &mut Vec<u8>, at: usize) {
    let end = out.len();
    let length = end - at - 1;
    if let Ok(short @ 0..0x80) = u8::try_from(length) {
        out[at] = short;
        return;
    }
    let more = (length.ilog2() / 7) as usize;
    out.resize(end + more, 0);
    out.copy_within(at + 1..end, at + 1 + more);
    let mut rest = length;
    for byte in &mut out[at..at + more] {
        #[expect(clippy::cast_possible_truncation, reason = "seven bits at a time")]
        let low = rest as u8 | 0x80;
        *byte = low;
        rest >>= 7;
    }
    #[expect(clippy::cast_possible_truncation, reason = "less than 0x80")]
    let last = rest as u8;
    out[at + more] = last;
}

fn put_tag(out: &mut Vec<u8>, field: u32, wire_type: u64) {
    put_varint(out, u64::from(field) << 3 | wire_type);
}

/// Appends a number as a varint (LEB128), without a tag.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        #[expect(clippy::cast_possible_truncation, reason = "seven bits at a time")]
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    #[expect(clippy::cast_possible_truncation, reason = "less than 0x80")]
    out.push(value as u8);
}
