//! Samples single bytes of an encoded `ExportTraceServiceRequest`, and finds what they belong to.
//!
//! The request is divided into equal cells, and one random byte of each cell represents that cell.
//! Only the messages that contain such a byte are parsed.

use std::ops::RangeInclusive;

use takt_model::UnixNano;
use takt_trace::span_groups::mix_bits;
use takt_trace::wire::{Field, ProtobufError, ProtobufReader};

use crate::profile::{Origin, Part, tick_of};

/// The length to which the proposed attribute rule truncates values.
pub const TRUNCATED_BYTES: usize = 256;
/// Longer names are not recorded.
const MAX_NAME_BYTES: usize = 256;

const REQUEST_RESOURCE_SPANS: u32 = 1;
/// The resource of a `ResourceSpans`, and the scope of a `ScopeSpans`.
const BATCH_HEADER: u32 = 1;
/// The `ScopeSpans` of a `ResourceSpans`, and the spans of a `ScopeSpans`.
const BATCH_ITEMS: u32 = 2;
const RESOURCE_ATTRIBUTES: u32 = 1;
const SCOPE_ATTRIBUTES: u32 = 3;
const SPAN_PARENT: u32 = 4;
const SPAN_NAME: u32 = 5;
const SPAN_KIND: u32 = 6;
const SPAN_END: u32 = 8;
const SPAN_ATTRIBUTES: u32 = 9;
const SPAN_EVENTS: u32 = 11;
const SPAN_LINKS: u32 = 13;
const EVENT_ATTRIBUTES: u32 = 3;
const LINK_ATTRIBUTES: u32 = 4;
const ATTRIBUTE_KEY: u32 = 1;
const ATTRIBUTE_VALUE: u32 = 2;
const STRING_VALUE: u32 = 1;
const KIND_SERVER: u64 = 2;
const KIND_CONSUMER: u64 = 5;

type Parsed<T = ()> = Result<T, ProtobufError>;

/// One or more sampled bytes of the same origin.
pub(crate) struct Sample<'a> {
    pub(crate) origin: Origin<&'a [u8]>,
    pub(crate) bytes: f32,
    pub(crate) spans: f32,
}

/// Samples `count` bytes of `request`. Together they represent all of its bytes.
///
/// A sample has the end time of its span. If that is outside `ticks`, it has the last of `ticks`.
pub(crate) fn sample_request(
    request: &[u8],
    count: usize,
    seed: u64,
    ticks: RangeInclusive<u32>,
) -> Vec<Sample<'_>> {
    let unnamed = Message {
        origin: Origin {
            key: b"",
            is_tail: false,
            service: b"",
            span: b"",
            part: Part::Resource,
            version: b"",
            tick: *ticks.end(),
        },
        span_bytes: None,
    };
    let mut sampler = Sampler {
        request,
        positions: random_positions(request.len(), count, seed),
        weight: request.len() as f32 / count as f32,
        ticks,
        samples: Vec::new(),
    };

    // The distributor does not validate attributes. What cannot be parsed counts without a name.
    let _malformed = sampler.visit(request, unnamed, |sampler, number, batch| match number {
        REQUEST_RESOURCE_SPANS => sampler.visit_resource_spans(batch, unnamed),
        _ => Ok(()),
    });
    sampler.take_until(request.len(), unnamed);
    sampler.samples
}

/// Returns a random position in each of `count` equal cells of `length` bytes, the last one first.
#[expect(
    clippy::cast_possible_truncation,
    reason = "each position is below `length`"
)]
fn random_positions(length: usize, count: usize, seed: u64) -> Vec<usize> {
    let mut state = seed;
    let mut random = || {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix_bits(state)
    };

    let length = length as u64;
    let count = count as u64;
    let position = |cell| ((cell * length + random() % length.max(1)) / count) as usize;
    (0..count).rev().map(position).collect()
}

/// The message in which a sampled byte lies.
#[derive(Clone, Copy)]
struct Message<'a> {
    origin: Origin<&'a [u8]>,
    /// The size of the span that the message is, or is part of.
    span_bytes: Option<usize>,
}

struct Sampler<'a> {
    request: &'a [u8],
    /// The positions that are not yet sampled, the last one first.
    positions: Vec<usize>,
    /// The number of bytes that each position represents.
    weight: f32,
    ticks: RangeInclusive<u32>,
    samples: Vec<Sample<'a>>,
}

impl<'a> Sampler<'a> {
    /// Returns the position of `part`, which must be a slice of the request.
    fn start_of(&self, part: &[u8]) -> usize {
        part.as_ptr().addr() - self.request.as_ptr().addr()
    }

    fn end_of(&self, part: &[u8]) -> usize {
        self.start_of(part) + part.len()
    }

    fn has_position_before(&self, end: usize) -> bool {
        self.positions.last().is_some_and(|next| *next < end)
    }

    /// Attributes the remaining positions before `end` to `message`.
    fn take_until(&mut self, end: usize, message: Message<'a>) {
        let mut bytes = 0.0;
        while self.positions.pop_if(|next| *next < end).is_some() {
            bytes += self.weight;
        }
        if bytes > 0.0 {
            self.samples.push(Sample {
                origin: message.origin,
                bytes,
                spans: message.span_bytes.map_or(0.0, |size| bytes / size as f32),
            });
        }
    }

    /// Calls `visit_child` for each nested message of `encoded` that contains a position, including
    /// its tag and length. The positions that it leaves are attributed to `message`.
    fn visit(
        &mut self,
        encoded: &'a [u8],
        message: Message<'a>,
        mut visit_child: impl FnMut(&mut Self, u32, Child<'a>) -> Parsed,
    ) -> Parsed {
        let end = self.end_of(encoded);
        let mut fields = ProtobufReader::new(encoded);
        while self.has_position_before(end)
            && let Some((number, value, whole)) = fields.next_with_encoding()?
        {
            if !self.has_position_before(self.end_of(whole)) {
                continue;
            }
            self.take_until(self.start_of(whole), message);
            if let Field::Bytes(body) = value {
                let size = whole.len();
                visit_child(self, number, Child { body, size })?;
            }
            self.take_until(self.end_of(whole), message);
        }
        Ok(())
    }

    fn visit_resource_spans(&mut self, batch: Child<'a>, mut message: Message<'a>) -> Parsed {
        let resource = first_field(batch.body, BATCH_HEADER)?;
        let mut fields = ProtobufReader::new(resource);
        while let Some((number, value)) = fields.next()? {
            let (RESOURCE_ATTRIBUTES, Field::Bytes(attribute)) = (number, value) else {
                continue;
            };
            let origin = &mut message.origin;
            match first_field(attribute, ATTRIBUTE_KEY)? {
                b"service.name" => origin.service = valid_name(string_value(attribute)?),
                b"service.version" => origin.version = valid_name(string_value(attribute)?),
                _ => {}
            }
            if !origin.service.is_empty() && !origin.version.is_empty() {
                break;
            }
        }
        let first_span = first_field(first_field(batch.body, BATCH_ITEMS)?, BATCH_ITEMS)?;
        message.origin.tick = self.read_span(first_span, message.origin)?.tick;

        self.visit(batch.body, message, |sampler, number, child| match number {
            BATCH_HEADER => sampler.visit_attributes(child, RESOURCE_ATTRIBUTES, message),
            BATCH_ITEMS => sampler.visit_scope_spans(child, message),
            _ => Ok(()),
        })
    }

    fn visit_scope_spans(&mut self, batch: Child<'a>, message: Message<'a>) -> Parsed {
        self.visit(batch.body, message, |sampler, number, child| match number {
            BATCH_HEADER => sampler.visit_attributes(child, SCOPE_ATTRIBUTES, message),
            BATCH_ITEMS => sampler.visit_span(child, message),
            _ => Ok(()),
        })
    }

    fn visit_span(&mut self, span: Child<'a>, batch: Message<'a>) -> Parsed {
        let message = Message {
            origin: self.read_span(span.body, batch.origin)?,
            span_bytes: Some(span.size),
        };
        self.visit(span.body, message, |sampler, number, child| match number {
            SPAN_ATTRIBUTES => sampler.visit_attribute(child, message),
            SPAN_EVENTS => sampler.visit_attributes(child, EVENT_ATTRIBUTES, message),
            SPAN_LINKS => sampler.visit_attributes(child, LINK_ATTRIBUTES, message),
            _ => Ok(()),
        })
    }

    /// Visits a message that has attributes in the field `field`.
    fn visit_attributes(&mut self, owner: Child<'a>, field: u32, message: Message<'a>) -> Parsed {
        self.visit(owner.body, message, |sampler, number, child| {
            match number == field {
                true => sampler.visit_attribute(child, message),
                false => Ok(()),
            }
        })
    }

    fn visit_attribute(&mut self, attribute: Child<'a>, mut message: Message<'a>) -> Parsed {
        message.origin.key = valid_name(first_field(attribute.body, ATTRIBUTE_KEY)?);

        let text = string_value(attribute.body)?;
        if text.len() > TRUNCATED_BYTES {
            self.take_until(self.start_of(text) + TRUNCATED_BYTES, message);
            let mut tail = message;
            tail.origin.is_tail = true;
            self.take_until(self.end_of(text), tail);
        }
        self.take_until(self.end_of(attribute.body), message);
        Ok(())
    }

    /// Adds the name, part and time of `span` to the origin of its batch.
    fn read_span(&self, span: &'a [u8], batch: Origin<&'a [u8]>) -> Parsed<Origin<&'a [u8]>> {
        let mut origin = batch;
        let mut has_parent = false;
        let mut is_handler = false;
        let mut has_end = false;
        let mut fields = ProtobufReader::new(span);
        while let Some(field) = fields.next()? {
            match field {
                (SPAN_PARENT, Field::Bytes(id)) => has_parent = id.iter().any(|byte| *byte != 0),
                (SPAN_NAME, Field::Bytes(name)) => origin.span = valid_name(name),
                (SPAN_KIND, Field::Varint(KIND_SERVER | KIND_CONSUMER)) => is_handler = true,
                (SPAN_END, Field::Fixed64(end)) => {
                    has_end = true;
                    let tick = tick_of(UnixNano(end).as_secs());
                    origin.tick = match self.ticks.contains(&tick) {
                        true => tick,
                        false => *self.ticks.end(),
                    };
                }
                // Encoders write these fields before the attributes, which are most of a span.
                (SPAN_ATTRIBUTES, _) if has_end && !origin.span.is_empty() => break,
                _ => {}
            }
        }
        origin.part = match has_parent && !is_handler {
            true => Part::OtherSpan,
            false => Part::EntrySpan,
        };
        Ok(origin)
    }
}

/// A nested message.
#[derive(Clone, Copy)]
struct Child<'a> {
    body: &'a [u8],
    /// The size of the message with its tag and length.
    size: usize,
}

/// Returns the first length-delimited field with the number `field`, or an empty slice.
fn first_field(message: &[u8], field: u32) -> Parsed<&[u8]> {
    let mut fields = ProtobufReader::new(message);
    while let Some((number, value)) = fields.next()? {
        if let Field::Bytes(bytes) = value
            && number == field
        {
            return Ok(bytes);
        }
    }
    Ok(b"")
}

/// Returns the value of an encoded `KeyValue`, or an empty slice if it is not a string.
fn string_value(attribute: &[u8]) -> Parsed<&[u8]> {
    first_field(first_field(attribute, ATTRIBUTE_VALUE)?, STRING_VALUE)
}

fn valid_name(name: &[u8]) -> &[u8] {
    match name.len() <= MAX_NAME_BYTES && std::str::from_utf8(name).is_ok() {
        true => name,
        false => b"",
    }
}
