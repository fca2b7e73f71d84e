//! Structs and lists of Thrift, read field by field: its compiler's code would hold a whole batch, and believe the lengths of lists.

use thrift::TConfiguration;
pub(crate) use thrift::protocol::TType;
use thrift::protocol::{TBinaryInputProtocol, TCompactInputProtocol, TInputProtocol};

use crate::{Error, Parts, lossy};

pub(crate) type Input<'a> = dyn TInputProtocol + 'a;

impl From<thrift::Error> for Error {
    fn from(error: thrift::Error) -> Self {
        Self::Thrift(match error {
            thrift::Error::Protocol(error) => error.message,
            // Bytes in memory fail in no other way.
            thrift::Error::Transport(_) => {
                "the Thrift data ends in the middle of a value".to_owned()
            }
            other => other.to_string(),
        })
    }
}

pub(crate) fn binary(bytes: &[u8]) -> impl TInputProtocol {
    TBinaryInputProtocol::with_config(bytes, false, bounds(bytes))
}

pub(crate) fn compact(bytes: &[u8]) -> impl TInputProtocol {
    TCompactInputProtocol::with_config(bytes, bounds(bytes))
}

/// Nothing is longer than what it stands in.
fn bounds(bytes: &[u8]) -> TConfiguration {
    let most = Some(bytes.len());
    let bounds = TConfiguration::builder()
        .max_message_size(None)
        .max_frame_size(None);
    let bounds = bounds
        .max_string_size(most)
        .max_container_size(most)
        .build();
    bounds.expect("these bounds do not contradict each other")
}

/// Reads a struct. `each` is given the number and type of each field, and says whether it has read it; others are passed over.
pub(crate) fn fields(
    input: &mut Input<'_>,
    mut each: impl FnMut(&mut Input<'_>, (i16, TType)) -> Result<bool, Error>,
) -> Result<(), Error> {
    let mut is_empty = true;
    input.read_struct_begin()?;
    loop {
        let field = input.read_field_begin()?;
        match (field.field_type, std::mem::take(&mut is_empty)) {
            // All have required fields, and one byte is too cheap for what each costs.
            (TType::Stop, true) => {
                return Err(Error::Thrift("a Thrift struct has no fields".to_owned()));
            }
            (TType::Stop, false) => return Ok(input.read_struct_end()?),
            _ => {}
        }
        if !each(input, (field.id.unwrap_or_default(), field.field_type))? {
            input.skip(field.field_type)?;
        }
        input.read_field_end()?;
    }
}

/// Reads a list of structs, each by `each`.
pub(crate) fn structs(
    input: &mut Input<'_>,
    mut each: impl FnMut(&mut Input<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let list = input.read_list_begin()?;
    if list.size > 0 && list.element_type != TType::Struct {
        return Err(Error::Thrift(format!(
            "expected a list of structs, found a list of {}",
            list.element_type
        )));
    }
    (0..list.size).try_for_each(|_| each(input))?;
    Ok(input.read_list_end()?)
}

/// The same for those that are parts of a span.
pub(crate) fn list<T>(
    input: &mut Input<'_>,
    parts: &mut Parts,
    one: fn(&mut Input<'_>, &mut Parts) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let mut all = Vec::new();
    structs(input, |input| {
        all.push(one(input, parts)?);
        parts.one_more()
    })?;
    Ok(all)
}

pub(crate) fn string(input: &mut Input<'_>) -> Result<String, Error> {
    Ok(String::from_utf8(input.read_bytes()?).unwrap_or_else(|bytes| lossy(bytes.as_bytes())))
}

/// Ids are numbers here, and big-endian bytes in OTLP.
pub(crate) fn id(input: &mut Input<'_>) -> Result<[u8; 8], Error> {
    Ok(input.read_i64()?.to_be_bytes())
}

/// A time or a duration; none is less than 0.
pub(crate) fn microseconds(input: &mut Input<'_>) -> Result<u64, Error> {
    Ok(input.read_i64()?.try_into().unwrap_or_default())
}
