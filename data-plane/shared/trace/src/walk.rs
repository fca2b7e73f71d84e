//! Iterates over the spans of an encoded `ExportTraceServiceRequest`, for callers that read only a few fields.
//!
//! The iterators do not allocate. They stop at malformed bytes, which a [scanned](crate::scan) request does not have.

use crate::wire::{
    Field, ProtobufError, ProtobufReader, parse_resource_or_scope_header, parse_short_key_value,
};

/// The encoded `ResourceSpans` of a request.
pub fn resource_spans(request: &[u8]) -> impl Iterator<Item = &[u8]> {
    repeated_field(request, 1)
}

/// The encoded spans of a `ResourceSpans`.
pub fn spans(batch: &[u8]) -> impl Iterator<Item = &[u8]> {
    repeated_field(batch, 2).flat_map(|scope| repeated_field(scope, 2))
}

/// Returns the keys and encoded `AnyValue`s of the resource attributes in a `ResourceSpans`.
pub fn resource_attributes(batch: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    key_value_pairs(parse_resource_or_scope_header(batch).unwrap_or_default().0)
}

/// Iterates over the entries of an [`AnyValue::Map`], as pairs of a key and an encoded value.
pub fn key_value_pairs(map: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    repeated_field(map, 1).map(parse_key_value)
}

/// The encoded `AnyValue`s of an [`AnyValue::Array`].
pub fn array_items(array: &[u8]) -> impl Iterator<Item = &[u8]> {
    repeated_field(array, 1)
}

/// An OTLP `AnyValue`. The contents of arrays and maps stay encoded.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum AnyValue<'a> {
    /// A string, which may be invalid UTF-8.
    String(&'a [u8]),
    Bool(bool),
    Int(i64),
    Float(f64),
    Array(&'a [u8]),
    Map(&'a [u8]),
    Bytes(&'a [u8]),
}

impl<'a> AnyValue<'a> {
    /// Decodes an `AnyValue`. Returns `None` if it is empty or malformed.
    #[must_use]
    #[inline]
    pub fn decode(encoded: &'a [u8]) -> Option<Self> {
        Some(match ProtobufReader::new(encoded).next().ok()?? {
            (1, Field::Bytes(text)) => Self::String(text),
            (2, Field::Varint(flag)) => Self::Bool(flag != 0),
            (3, Field::Varint(number)) => Self::Int(number.cast_signed()),
            (4, Field::Fixed64(bits)) => Self::Float(f64::from_bits(bits)),
            (5, Field::Bytes(array)) => Self::Array(array),
            (6, Field::Bytes(map)) => Self::Map(map),
            (7, Field::Bytes(bytes)) => Self::Bytes(bytes),
            _ => return None,
        })
    }
}

/// The basic fields of a span, borrowed from its encoding. IDs can have any length, and strings may be invalid UTF-8.
#[derive(Debug, Default)]
pub struct SpanHeader<'a> {
    pub trace_id: &'a [u8],
    pub span_id: &'a [u8],
    pub parent_id: &'a [u8],
    pub trace_state: &'a [u8],
    pub name: &'a [u8],
    pub message: &'a [u8],
    pub kind: u8,
    pub status: u8,
    /// Start time in nanoseconds since the Unix epoch.
    pub start: u64,
    pub end: u64,
}

impl<'a> SpanHeader<'a> {
    /// Reads the basic fields of an encoded span.
    ///
    /// # Errors
    /// Fails if the span is malformed.
    #[inline]
    pub fn parse(span: &'a [u8]) -> Result<Self, ProtobufError> {
        Self::parse_with_attributes(span, |_| {})
    }

    /// Reads the basic fields of an encoded span, and calls `each` with every encoded attribute (see
    /// [`parse_key_value`]).
    ///
    /// # Errors
    /// Fails if the span is malformed.
    #[inline]
    pub fn parse_with_attributes(
        span: &'a [u8],
        each: impl FnMut(&'a [u8]),
    ) -> Result<Self, ProtobufError> {
        let mut fields = ProtobufReader::new(span);
        let mut head = Self::read_leading_fields(&mut fields);
        head.read_remaining_fields(fields, each)?;
        Ok(head)
    }

    /// Reads the fields that precede a span's attributes, as far as they are well-formed and in ascending order, which
    /// is how encoders write them. The rest of `fields` can still contain any field, and then overrides the result.
    #[expect(
        clippy::inline_always,
        reason = "a call would move the reader from registers to memory"
    )]
    #[inline(always)]
    pub(crate) fn read_leading_fields(fields: &mut ProtobufReader<'a>) -> Self {
        Self {
            trace_id: fields.next_bytes_if(1).unwrap_or_default(),
            span_id: fields.next_bytes_if(2).unwrap_or_default(),
            trace_state: fields.next_bytes_if(3).unwrap_or_default(),
            parent_id: fields.next_bytes_if(4).unwrap_or_default(),
            name: fields.next_bytes_if(5).unwrap_or_default(),
            kind: u8::try_from(fields.next_varint_if(6).unwrap_or(0)).unwrap_or(0),
            start: fields.next_fixed64_if(7).unwrap_or(0),
            end: fields.next_fixed64_if(8).unwrap_or(0),
            ..Self::default()
        }
    }

    /// Completes the header from `fields`, and calls `each` with every encoded attribute.
    #[inline]
    pub(crate) fn read_remaining_fields(
        &mut self,
        mut fields: ProtobufReader<'a>,
        mut each: impl FnMut(&'a [u8]),
    ) -> Result<(), ProtobufError> {
        while let Some(attribute) = fields.next_bytes_if(9) {
            each(attribute);
        }
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => self.trace_id = value.bytes(number)?,
                2 => self.span_id = value.bytes(number)?,
                3 => self.trace_state = value.bytes(number)?,
                4 => self.parent_id = value.bytes(number)?,
                5 => self.name = value.bytes(number)?,
                6 => self.kind = u8::try_from(value.varint(number)?).unwrap_or(0),
                7 => self.start = value.fixed64(number)?,
                8 => self.end = value.fixed64(number)?,
                9 => each(value.bytes(number)?),
                15 => self.parse_status(value.bytes(number)?)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn parse_status(&mut self, message: &'a [u8]) -> Result<(), ProtobufError> {
        let mut fields = ProtobufReader::new(message);
        while let Some((number, value)) = fields.next()? {
            match number {
                2 => self.message = value.bytes(number)?,
                3 => self.status = u8::try_from(value.varint(number)?).unwrap_or(0),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Converts an ID to `N` bytes. Pads a shorter one with leading zeros, and keeps the last bytes of a longer one.
#[must_use]
pub fn pad_id<const N: usize>(bytes: &[u8]) -> [u8; N] {
    if let Ok(id) = bytes.try_into() {
        return id;
    }
    let mut id = [0; N];
    let take = bytes.len().min(N);
    id[N - take..].copy_from_slice(&bytes[bytes.len() - take..]);
    id
}

/// Iterates over the contents of the length-delimited field with this number.
#[inline]
pub fn repeated_field(message: &[u8], field: u32) -> impl Iterator<Item = &[u8]> {
    let mut fields = ProtobufReader::new(message);
    std::iter::from_fn(move || {
        loop {
            if let (number, Field::Bytes(bytes)) = fields.next().ok()??
                && number == field
            {
                return Some(bytes);
            }
        }
    })
}

/// The key and the encoded `AnyValue` of a `KeyValue`.
#[must_use]
#[inline]
pub fn parse_key_value(message: &[u8]) -> (&[u8], &[u8]) {
    parse_short_key_value(message).unwrap_or_else(|| parse_key_value_slow(message))
}

#[cold]
fn parse_key_value_slow(message: &[u8]) -> (&[u8], &[u8]) {
    let (mut pair, mut fields) = (<(&[u8], &[u8])>::default(), ProtobufReader::new(message));
    while let Ok(Some(field)) = fields.next() {
        match field {
            (1, Field::Bytes(key)) => pair.0 = key,
            (2, Field::Bytes(value)) => pair.1 = value,
            _ => {}
        }
    }
    pair
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::{put_bytes, put_fixed64, put_varint_field};

    /// An encoded field, which may be malformed or have the wrong wire type.
    fn field() -> impl Strategy<Value = Vec<u8>> {
        (1..17_u32, 0..8_u8, 0..300_usize).prop_map(|(number, form, size)| {
            let mut out = Vec::new();
            match (form, number) {
                (0, _) | (2.., 6) => put_varint_field(&mut out, number, size as u64),
                (_, 7 | 8) => put_fixed64(&mut out, number, size as u64),
                _ => put_bytes(&mut out, number, &vec![b'x'; size]),
            }
            out.truncate(out.len() - usize::from(form == 1));
            out
        })
    }

    proptest! {
        #[test]
        fn a_header_does_not_depend_on_which_fields_come_in_order(
            mut fields in prop::collection::vec(field(), 0..10),
            sorted in 0..20_usize,
        ) {
            let sorted = sorted.min(fields.len());
            fields[..sorted].sort();
            let span = fields.concat();
            let parse = |span: &[u8]| {
                let mut attributes = Vec::new();
                let head = SpanHeader::parse_with_attributes(span, |it| attributes.push(it));
                format!("{head:?} {attributes:?}")
            };
            // After an unknown field, all fields go through the general loop.
            let mut with_unknown = Vec::new();
            put_varint_field(&mut with_unknown, 99, 0);
            with_unknown.extend(&span);
            prop_assert_eq!(parse(&span), parse(&with_unknown));
        }

        #[test]
        fn the_short_way_through_a_pair_finds_what_the_long_one_does(
            key in prop::collection::vec(any::<u8>(), 0..140),
            value in prop::collection::vec(any::<u8>(), 0..140),
            more in prop::sample::select(vec![&[][..], &[0x0a, 1, b'k'], &[0x12, 0], &[0xff]]),
        ) {
            let mut message = Vec::new();
            put_bytes(&mut message, 1, &key);
            put_bytes(&mut message, 2, &value);
            message.extend(more);
            prop_assert_eq!(parse_key_value(&message), parse_key_value_slow(&message));
        }
    }
}
