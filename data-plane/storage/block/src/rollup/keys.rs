//! Encodes the key and the exemplars (example spans) of each group of spans in a rollup.

use takt_model::{SpanId, TraceId};
use takt_trace::Dict;
use takt_trace::rollup::MAX_POWER;
use takt_trace::span_groups::{MAX_EXEMPLARS, MINUTE, SpanExemplar, SpanGroupKey};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

pub(super) fn put_key(out: &mut ByteWriter, key: &SpanGroupKey) {
    for number in [key.service, key.name, key.minute] {
        out.put_varint(number.into());
    }
    out.put_raw(&[key.kind, key.status, key.is_root.into()]);
}

pub(super) fn read_key(
    input: &mut ByteReader<'_>,
    services: &Dict,
    names: &Dict,
) -> Result<SpanGroupKey, Error> {
    let (service, name, minute) = (
        input.read_varint32()?,
        input.read_varint32()?,
        input.read_varint32()?,
    );
    let [kind, status, is_root] = input.read_array()?;
    if service as usize > services.len() || name as usize >= names.len() {
        return Err(
            input.corruption_error("a value refers to a dictionary entry that does not exist")
        );
    }
    Ok(SpanGroupKey {
        service,
        name,
        kind,
        status,
        is_root: is_root != 0,
        minute,
    })
}

pub(super) fn put_exemplars(
    out: &mut ByteWriter,
    exemplars: &[SpanExemplar<TraceId>],
    key: &SpanGroupKey,
) {
    out.put_usize(exemplars.len());
    for exemplar in exemplars {
        out.put_raw(&exemplar.trace.0);
        out.put_raw(&exemplar.span.0);
        out.put_varint(key.minute_end() - exemplar.start);
        out.put_varint(exemplar.duration);
    }
}

pub(super) fn read_exemplars(
    input: &mut ByteReader<'_>,
    key: &SpanGroupKey,
) -> Result<Vec<SpanExemplar<TraceId>>, Error> {
    let count = input.read_list_length(1)?;
    if !(1..=MAX_EXEMPLARS).contains(&count) {
        return Err(input.corruption_error("a cell has no exemplars or too many"));
    }
    input.read_list(count, |input| {
        let (trace, span) = (TraceId(input.read_array()?), SpanId(input.read_array()?));
        let (before, duration) = (input.read_varint()?, input.read_varint()?);
        match key.minute_end().checked_sub(before) {
            Some(start) if before < MINUTE && duration < (1 << MAX_POWER) => Ok(SpanExemplar {
                trace,
                span,
                start,
                duration,
            }),
            _ => Err(input.corruption_error("an exemplar's start or duration is out of range")),
        }
    })
}
