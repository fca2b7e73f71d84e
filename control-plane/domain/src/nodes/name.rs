//! The names of nodes, zones and leases.

use crate::name::name;

/// The reason why a string is not a valid name.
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
    /// Name of a node, such as `ingester-zone-a-3`. Successive processes on the same disk share it.
    NodeName,
    NameError,
    |text| check("node", text, 128)
);
name!(
    /// Name of a failure domain. Nodes in different zones are assumed to fail independently.
    Zone,
    NameError,
    |text| check("zone", text, 64)
);
name!(
    /// Name of a piece of work that only one node may do at a time, such as `index/team-1`.
    LeaseName,
    NameError,
    |text| check("lease", text, 256)
);
