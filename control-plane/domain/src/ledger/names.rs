//! What things of the ledger are called.

use std::collections::BTreeMap;
use std::sync::Arc;

use derive_more::Display;
use takt_model::debug_with_name;

/// Why a text is not a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a valid {what} name; use 1 to {max} characters from {characters}")]
pub struct NameError {
    what: &'static str,
    max: usize,
    characters: &'static str,
    text: String,
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $what:literal, $max:literal, $characters:literal, $legal:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
        pub struct $name(Arc<str>);

        impl $name {
            /// # Errors
            /// When the text is empty, too long or has other characters.
            pub fn new(text: &str) -> Result<Self, NameError> {
                let legal: fn(u8) -> bool = $legal;
                if text.is_empty() || text.len() > $max || !text.bytes().all(legal) {
                    return Err(NameError {
                        what: $what,
                        max: $max,
                        characters: $characters,
                        text: text.chars().take(64).collect(),
                    });
                }
                Ok(Self(text.into()))
            }

            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        debug_with_name!($name);
    };
}

/// Whose usage is within a tenant: values by the labels of its cost attribution. Without any it is nobody's in particular.
pub type Labels = BTreeMap<String, String>;

fn lower(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-.".contains(&byte)
}

name!(
    /// What is measured: `received_bytes`, `stored_byte_hours`.
    Dimension, "dimension", 64, "`a-z0-9_-.`", lower
);
name!(
    /// What is sold.
    Sku, "SKU", 64, "`a-z0-9_-.`", lower
);
name!(
    /// A list of prices.
    CardName, "rate card", 64, "`a-z0-9_-.`", lower
);
name!(
    /// Who measured: a node, or a shard of its log.
    Source, "usage source", 128, "`A-Za-z0-9_-.:/`",
    |byte| byte.is_ascii_alphanumeric() || b"_-.:/".contains(&byte)
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_plain() {
        assert!(Dimension::new("received_bytes").is_ok());
        assert!(Source::new("ingester-1:7/3").is_ok());
        for wrong in ["", "A", "a b", "ä", &"x".repeat(65)] {
            assert!(Sku::new(wrong).is_err(), "{wrong}");
        }
        assert_eq!(
            CardName::new("Standard").unwrap_err().to_string(),
            "`Standard` is not a valid rate card name; use 1 to 64 characters from `a-z0-9_-.`"
        );
    }
}
