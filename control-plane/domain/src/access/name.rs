//! Names of policies, tokens and issuers.

use super::AccessError;
use crate::name::name;

name!(
    /// Immutable name of a policy, token or issuer: 3 to 64 characters from `a-z`, `0-9`, `-` and `_`, starting with
    /// a letter or digit.
    Name,
    AccessError,
    Name::check
);

impl Name {
    pub const MIN_BYTES: usize = 3;
    pub const MAX_BYTES: usize = 64;

    fn check(text: &str) -> Result<(), AccessError> {
        let legal = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit();
        let bytes = text.as_bytes();
        let long = (Self::MIN_BYTES..=Self::MAX_BYTES).contains(&bytes.len());
        if long && legal(bytes[0]) && bytes.iter().all(|c| legal(*c) || b"-_".contains(c)) {
            return Ok(());
        }
        let shown = text.chars().take(Self::MAX_BYTES).collect();
        Err(AccessError::NameInvalid(shown))
    }
}
