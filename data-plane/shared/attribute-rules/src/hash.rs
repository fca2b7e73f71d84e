//! Keyed hashes, which let users compare and search values without revealing them.
//!
//! Stored spans contain these hashes, so the algorithm and the format must never change.

use aws_lc_rs::hmac;
use takt_model::{Secret, TenantId};

const PREFIX: &[u8] = b"[hash:";
const SUFFIX: u8 = b']';

/// Length of a hash. Its 20 hex digits are too many for a card number.
const HASH_BYTES: usize = 10;

#[derive(Debug)]
pub(crate) struct TenantHasher(hmac::Key);

impl TenantHasher {
    pub(crate) fn new(secret: &Secret, tenant: &TenantId) -> Self {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.reveal().as_bytes());
        let key = hmac::sign(&secret, tenant.as_str().as_bytes());
        Self(hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()))
    }

    /// Appends the hash of `value`. A value that is already a hash is appended unchanged, so that
    /// spans can pass through the same rules twice.
    pub(crate) fn write(&self, value: &[u8], out: &mut Vec<u8>) {
        if leading_hash_len(value) == Some(value.len()) {
            out.extend_from_slice(value);
            return;
        }
        let digest = hmac::sign(&self.0, value);
        out.extend_from_slice(PREFIX);
        out.extend_from_slice(const_hex::encode(&digest.as_ref()[..HASH_BYTES]).as_bytes());
        out.push(SUFFIX);
    }
}

/// Returns the length of the hash with which `text` starts, if it starts with one.
pub(crate) fn leading_hash_len(text: &[u8]) -> Option<usize> {
    let (digits, rest) = text
        .strip_prefix(PREFIX)?
        .split_at_checked(2 * HASH_BYTES)?;
    let is_hash = digits.iter().all(u8::is_ascii_hexdigit) && rest.first() == Some(&SUFFIX);
    is_hash.then_some(PREFIX.len() + digits.len() + 1)
}

/// Whether `text` is the start of a hash whose end was truncated.
pub(crate) fn is_truncated_hash(text: &[u8]) -> bool {
    match text.strip_prefix(PREFIX) {
        Some(digits) => digits.len() <= 2 * HASH_BYTES && digits.iter().all(u8::is_ascii_hexdigit),
        None => !text.is_empty() && PREFIX.starts_with(text),
    }
}
