//! The format of token secrets: `takt_`, 256 random bits, and a checksum.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

/// The start of every token.
pub const SECRET_PREFIX: &str = "takt_";
/// Length of 32 bytes in unpadded Base64.
const BODY_CHARS: usize = 43;
/// Length of the checksum, which lets secret scanners distinguish a leaked secret from similar text.
const CHECKSUM_CHARS: usize = 6;
const PREFIX_CHARS: usize = 12;

/// A token's secret. Only [`TokenSecret::reveal`] exposes it in full, and `Debug` hides it.
#[derive(Clone)]
pub struct TokenSecret(String);

/// SHA-256 of the whole secret. The secret is 256 random bits, so there is nothing to guess, and a
/// slow hash would protect nothing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenHash(pub [u8; 32]);

/// Shows only the first eight hex digits, which are enough to tell hashes apart.
impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "TokenHash({:08x}..)", u32::from_be_bytes([a, b, c, d]))
    }
}

impl TokenSecret {
    /// Creates a secret from 32 random bytes.
    #[must_use]
    pub fn from_random_bytes(random: [u8; 32]) -> Self {
        let body = URL_SAFE_NO_PAD.encode(random);
        let check = checksum(&body);
        let check = str::from_utf8(&check).unwrap_or_default();
        Self(format!("{SECRET_PREFIX}{body}{check}"))
    }

    /// Parses a secret. Returns `None` if the prefix, length or checksum is wrong.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix(SECRET_PREFIX)?;
        if rest.len() != BODY_CHARS + CHECKSUM_CHARS || !rest.is_ascii() {
            return None;
        }
        let (body, found) = rest.split_at(BODY_CHARS);
        (checksum(body) == found.as_bytes()).then(|| Self(text.to_owned()))
    }

    /// Returns the valid secrets that `text` contains.
    pub fn find_all(text: &str) -> impl Iterator<Item = Self> {
        let length = SECRET_PREFIX.len() + BODY_CHARS + CHECKSUM_CHARS;
        let starts = text.match_indices(SECRET_PREFIX);
        starts.filter_map(move |(start, _)| Self::parse(text.get(start..start + length)?))
    }

    #[must_use]
    pub fn hash(&self) -> TokenHash {
        TokenHash(Sha256::digest(self.0.as_bytes()).into())
    }

    /// Returns the first characters of the secret, by which users can recognise the token.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.0[..PREFIX_CHARS]
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

fn checksum(body: &str) -> [u8; CHECKSUM_CHARS] {
    let mut digest = Sha256::new();
    digest.update(SECRET_PREFIX);
    digest.update(body);
    let mut text = [0; BODY_CHARS];
    // The digest has 32 bytes, like the body, so its Base64 fills the buffer exactly.
    let written = URL_SAFE_NO_PAD.encode_slice(digest.finalize(), &mut text);
    debug_assert_eq!(written, Ok(BODY_CHARS));
    std::array::from_fn(|at| text[at])
}

/// Whether two hashes are equal, in a time that does not depend on where they differ.
#[must_use]
pub fn constant_time_eq(a: &TokenHash, b: &TokenHash) -> bool {
    let differing = a.0.iter().zip(&b.0).fold(0, |all, (a, b)| all | (a ^ b));
    std::hint::black_box(differing) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_read_as_it_was_made_and_shown_to_nobody() {
        let secret = TokenSecret::from_random_bytes([1; 32]);
        let read = TokenSecret::parse(secret.reveal()).unwrap();
        assert!(constant_time_eq(&read.hash(), &secret.hash()));
        assert_eq!(
            secret.reveal().len(),
            SECRET_PREFIX.len() + BODY_CHARS + CHECKSUM_CHARS
        );
        assert_eq!(format!("{secret:?}"), "Secret(..)");
        let other = TokenSecret::from_random_bytes([2; 32]);
        assert!(!constant_time_eq(&other.hash(), &secret.hash()));
    }

    #[test]
    fn what_is_not_whole_is_no_secret() {
        let secret = TokenSecret::from_random_bytes([1; 32]);
        let text = secret.reveal();
        let mut swapped = text.to_owned();
        let last = if text.ends_with('A') { "B" } else { "A" };
        swapped.replace_range(text.len() - 1.., last);
        for wrong in [
            "",
            "takt_",
            &text[1..],
            &text[..text.len() - 1],
            &swapped,
            &text.to_uppercase(),
        ] {
            assert!(TokenSecret::parse(wrong).is_none(), "{wrong}");
        }
    }
}
