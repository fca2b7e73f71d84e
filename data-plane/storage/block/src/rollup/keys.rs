//! Encodes the key and the exemplars (example spans) of each group of spans in a rollup.

use takt_model::SpanId;
use takt_trace::Dict;
use takt_trace::span_groups::{MINUTE, SpanExemplar, SpanGroupKey};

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

/// Writes an exemplar's span ID, start time and duration. The caller writes the trace ID.
pub(super) fn put_exemplar<T>(out: &mut ByteWriter, example: &SpanExemplar<T>, key: &SpanGroupKey) {
    out.put_raw(&example.span.0);
    out.put_varint(key.minute_end() - example.start);
    out.put_varint(example.duration);
}

/// Reads an exemplar that [`put_exemplar`] wrote. Returns `None` if the start time is not a valid timestamp.
pub(super) fn read_exemplar<T>(
    input: &mut ByteReader<'_>,
    trace: T,
    minute: u32,
) -> Result<Option<SpanExemplar<T>>, Error> {
    let span = SpanId(input.read_array()?);
    let (before, duration) = (input.read_varint()?, input.read_varint()?);
    let end = u64::from(minute).checked_mul(MINUTE);
    let start = end.and_then(|end| end.checked_sub(before));
    Ok(start.map(|start| SpanExemplar {
        trace,
        span,
        start,
        duration,
    }))
}
