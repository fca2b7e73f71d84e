//! Messages that the domain holds as they are: what their readers have in common.
//!
//! A message comes from the log or from an API. Its reader refuses what this version does not know, and gives what
//! means the same the same form, so that equal messages are equal bytes. See ADR 39.

/// Why a message cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("`{0}` is missing, or has a type that this version does not support")]
    Missing(&'static str),
    #[error("`{field}` is {is}, but the maximum is {max}")]
    TooMuch {
        field: &'static str,
        is: u32,
        max: u32,
    },
}

/// An enum that must say something.
pub(crate) fn known<E: TryFrom<i32>>(field: &'static str, value: i32) -> Result<E, Malformed> {
    let known = E::try_from(value).ok().filter(|_| value != 0);
    known.ok_or(Malformed::Missing(field))
}

/// An enum that is the usual one if it says nothing.
pub(crate) fn known_or<E: TryFrom<i32> + Into<i32>>(
    field: &'static str,
    value: &mut i32,
    usual: E,
) -> Result<(), Malformed> {
    if *value == 0 {
        *value = usual.into();
    }
    known::<E>(field, *value).map(drop)
}

/// A list whose order and repetitions mean nothing.
pub(crate) fn as_set<T: Ord>(list: &mut Vec<T>) {
    list.sort_unstable();
    list.dedup();
}
