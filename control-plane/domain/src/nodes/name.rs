//! The names of nodes, zones and leases.

use std::sync::Arc;

use derive_more::Display;
use takt_model::debug_with_name;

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

fn legal(kind: &'static str, text: &str, max: usize) -> Result<Arc<str>, NameError> {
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
        None => Ok(text.into()),
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $kind:literal, $max:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
        pub struct $name(Arc<str>);

        impl $name {
            pub const MAX_BYTES: usize = $max;

            /// # Errors
            /// When the text is empty, too long, or has an illegal character.
            pub fn new(text: &str) -> Result<Self, NameError> {
                legal($kind, text, Self::MAX_BYTES).map(Self)
            }

            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        debug_with_name!($name);
    };
}

name!(
    /// A process that takes part, and those that follow it on the same disk, as `ingester-zone-a-3`.
    NodeName, "node", 128
);
name!(
    /// Where a node stands; two zones do not fail together.
    Zone, "zone", 64
);
name!(
    /// Something only one node does at a time, as `index/team-1`.
    LeaseName, "lease", 256
);
