//! Placeholders for spans that could not be converted to OTLP protobuf.
//!
//! A converter writes a placeholder instead of such a span and continues with the next one. The [scan](crate::scan)
//! reports the placeholder as a malformed span, so the distributor rejects and counts it like any other. A placeholder
//! is valid protobuf: a span without IDs, whose only field is one that OTLP does not define.

use std::fmt;

use super::schema::SPAN;

/// The protobuf tag of the only field of a placeholder, the span that replaces an unconvertible one: field number 31,
/// of type varint. The value is the protobuf number of the original span's invalid field, or a code for another error.
const TAG: [u8; 2] = [0xf8, 0x01];
const INVALID: u8 = 100;
const TOO_LARGE: u8 = 101;

/// The reason why a span could not be converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanConversionError {
    /// An OTLP/JSON span has an invalid field. The value is that field's protobuf number.
    Field(u8),
    /// A Jaeger or Zipkin span cannot be decoded.
    Invalid,
    /// A Jaeger or Zipkin span exceeds a size limit.
    TooLarge,
}

impl SpanConversionError {
    /// Returns a placeholder to write instead of the span that failed: an encoded span that contains only this error.
    #[must_use]
    pub fn placeholder(self) -> [u8; 3] {
        let code = match self {
            Self::Field(number) => number,
            Self::Invalid => INVALID,
            Self::TooLarge => TOO_LARGE,
        };
        [TAG[0], TAG[1], code]
    }

    /// Returns the error stored in `span` if that span was made by [`placeholder`](Self::placeholder).
    #[must_use]
    pub fn from_placeholder(span: &[u8]) -> Option<Self> {
        match span.strip_prefix(&TAG)? {
            [INVALID] => Some(Self::Invalid),
            [TOO_LARGE] => Some(Self::TooLarge),
            [number] => Some(Self::Field(*number)),
            _ => None,
        }
    }
}

impl fmt::Display for SpanConversionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Field(number) => {
                let mut fields = SPAN.fields().iter();
                match fields.find(|field| field.number == u32::from(number)) {
                    Some(field) => write!(f, "its field `{}` has an invalid value", field.name),
                    None => write!(f, "its field {number} has an invalid value"),
                }
            }
            Self::Invalid => f.write_str("a field is missing or has an invalid value"),
            Self::TooLarge => {
                f.write_str("it is too large, or has too many tags, logs and references")
            }
        }
    }
}
