//! Tells spans from logs, metrics and profiles in OTLP protobuf.
//!
//! An encoded request does not name its signal, and all signals nest their records in the same way. A metric or a log
//! record can even decode as a span without an error. So this module looks for fields that only a span has.

use takt_trace::wire::{Field, ProtobufError, ProtobufReader};

/// Whether an export request has records, and none of them is a span.
///
/// # Errors
/// Fails if the request is malformed.
pub(super) fn is_other_signal(request: &[u8]) -> Result<bool, ProtobufError> {
    let mut has_records = false;
    for resource in nested_messages(request, 1)? {
        for scope in nested_messages(resource, 2)? {
            for record in nested_messages(scope, 2)? {
                if is_span(record)? {
                    return Ok(false);
                }
                has_records = true;
            }
        }
    }
    Ok(has_records)
}

/// Whether `bytes` is a sequence of complete protobuf fields.
pub(super) fn is_message(bytes: &[u8]) -> bool {
    fields(bytes).is_ok()
}

fn is_span(record: &[u8]) -> Result<bool, ProtobufError> {
    Ok(fields(record)?.into_iter().any(|field| match field {
        // The start and end time. Other records have other wire types here.
        (7 | 8, Field::Fixed64(_)) => true,
        // The trace ID. A metric has its name here.
        (1, Field::Bytes(id)) => id.len() == 16 && !is_text(id),
        // The name. Other records have a message here, such as a gauge or the body of a log record.
        (5, Field::Bytes(name)) => is_text(name) && !is_message(name),
        _ => false,
    }))
}

fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control))
}

/// Returns the values of the repeated message field `number`.
fn nested_messages(message: &[u8], number: u32) -> Result<Vec<&[u8]>, ProtobufError> {
    fields(message)?
        .into_iter()
        .filter(|(found, _)| *found == number)
        .map(|(_, value)| value.bytes(number))
        .collect()
}

fn fields(message: &[u8]) -> Result<Vec<(u32, Field<'_>)>, ProtobufError> {
    let mut reader = ProtobufReader::new(message);
    std::iter::from_fn(|| reader.next().transpose()).collect()
}
