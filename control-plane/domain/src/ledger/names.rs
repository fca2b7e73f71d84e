//! Validated names for dimensions, SKUs, rate cards and usage sources.

use std::collections::BTreeMap;

use crate::name::name;

/// Error for a string that is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a valid {what} name; use 1 to {max} characters from {characters}")]
pub struct NameError {
    what: &'static str,
    max: usize,
    characters: &'static str,
    text: String,
}

/// Cost attribution labels, which assign usage to a part of a tenant. An empty map means unattributed usage.
pub type Labels = BTreeMap<String, String>;

/// Checks that `text` has 1 to `max` bytes, all of which pass `legal`. `characters` lists the legal characters for the
/// error message.
fn check(
    what: &'static str,
    text: &str,
    max: usize,
    characters: &'static str,
    legal: fn(u8) -> bool,
) -> Result<(), NameError> {
    if text.is_empty() || text.len() > max || !text.bytes().all(legal) {
        return Err(NameError {
            what,
            max,
            characters,
            text: text.chars().take(64).collect(),
        });
    }
    Ok(())
}

fn check_lowercase_name(what: &'static str, text: &str) -> Result<(), NameError> {
    check(what, text, 64, "`a-z0-9_-.`", |byte| {
        byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-.".contains(&byte)
    })
}

fn check_usage_source_name(text: &str) -> Result<(), NameError> {
    check("usage source", text, 128, "`A-Za-z0-9_-.:/`", |byte| {
        byte.is_ascii_alphanumeric() || b"_-.:/".contains(&byte)
    })
}

name!(
    /// A measured kind of usage, such as `received_bytes` or `stored_byte_hours`.
    Dimension,
    NameError,
    |text| check_lowercase_name("dimension", text)
);
name!(
    /// The name of a billable item in a price list.
    Sku,
    NameError,
    |text| check_lowercase_name("SKU", text)
);
name!(
    /// The name of a rate card.
    CardName,
    NameError,
    |text| check_lowercase_name("rate card", text)
);
name!(
    /// The reporter of usage: a node, or a shard of its log.
    Source,
    NameError,
    check_usage_source_name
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
