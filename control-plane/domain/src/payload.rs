//! Helpers for validating the protobuf messages, such as sampling policies, that the state stores without conversion.
//!
//! A message comes from the log or from an API. The code that reads a message rejects values that this version does not
//! know. It normalises all other values, so that equivalent messages encode to the same bytes. See ADR 1.

/// Why a message cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MalformedMessage {
    #[error("`{0}` is missing, or has a type that this version does not support")]
    Missing(&'static str),
    /// A fraction, in billionths, is above 100%.
    #[error("`{field}` is {}%, but must be at most 100%", takt_model::format_fixed_point(i128::from(*is), 7, 0))]
    TooMuch { field: &'static str, is: u32 },
}

/// Converts the number in a required protobuf enum field to `E`. Fails if the value is unspecified (0) or unknown.
pub(crate) fn parse_enum<E: TryFrom<i32>>(
    field: &'static str,
    value: i32,
) -> Result<E, MalformedMessage> {
    let known = E::try_from(value).ok().filter(|_| value != 0);
    known.ok_or(MalformedMessage::Missing(field))
}

/// Sets an unspecified (0) enum field to `default`. Fails if the value is unknown.
pub(crate) fn default_if_unspecified<E: TryFrom<i32> + Into<i32>>(
    field: &'static str,
    value: &mut i32,
    default: E,
) -> Result<(), MalformedMessage> {
    if *value == 0 {
        *value = default.into();
    }
    parse_enum::<E>(field, *value).map(drop)
}

/// Sorts a list and removes duplicates.
pub(crate) fn sort_and_dedup<T: Ord>(list: &mut Vec<T>) {
    list.sort_unstable();
    list.dedup();
}
