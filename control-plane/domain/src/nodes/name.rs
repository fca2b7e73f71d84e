//! The names of nodes, zones and leases.

use crate::name::name;

/// Why a text is not a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("a {kind} needs a name")]
    Empty { kind: &'static str },
    #[error("the {kind} name is {bytes} bytes long, but the limit is {max}")]
    TooLong {
        kind: &'static str,
        bytes: usize,
        max: usize,
    },
    #[error(
        "`{character}` is not allowed in a {kind} name; use letters, digits, `.`, `_`, `-` and `/`"
    )]
    Character { kind: &'static str, character: char },
}

fn check(kind: &'static str, text: &str, max: usize) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty { kind });
    }
    if text.len() > max {
        return Err(NameError::TooLong {
            kind,
            bytes: text.len(),
            max,
        });
    }
    match text
        .chars()
        .find(|c| !(c.is_ascii_alphanumeric() || "._-/".contains(*c)))
    {
        Some(character) => Err(NameError::Character { kind, character }),
        None => Ok(()),
    }
}

name!(
    /// A process that takes part, and those that follow it on the same disk, as `ingester-zone-a-3`.
    NodeName, NameError, |text| check("node", text, 128)
);
name!(
    /// Where a node stands; two zones do not fail together.
    Zone, NameError, |text| check("zone", text, 64)
);
name!(
    /// Something only one node does at a time, as `index/team-1`.
    LeaseName, NameError, |text| check("lease", text, 256)
);
