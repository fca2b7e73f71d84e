//! Derives the name and the encryption key of a cached item from its block's metadata, which the cache server never sees.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{Context, Digest, SHA256};
use bytes::Bytes;
use takt_block::BlockMeta;
use takt_model::named;

/// Number of bytes that encryption adds to a value: the authentication tag and the nonce.
pub(super) const OVERHEAD: usize = 16 + NONCE_LEN;

named! {
    /// The kind of cached data about a block. The names are those of Tempo's cache roles.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum CacheRole {
        /// A block's `index` object, or a bloom filter of a block in Tempo's formats.
        Index => "trace-id-index",
        /// The footer of a block's Parquet file.
        Footer => "parquet-footer",
        /// The result of a query job on a block.
        Jobs => "frontend-search",
    }
}

/// Identifies and encrypts one value in a shared cache. Blocks are immutable, so the value for a key never changes.
#[derive(Clone, derive_more::Debug)]
#[debug("{}", self.name())]
pub struct SharedCacheKey {
    pub(super) role: CacheRole,
    secret: Digest,
}

impl SharedCacheKey {
    /// Derives the key of a value computed from `block`. `details` must include every other input that the value depends on.
    #[must_use]
    pub fn new(role: CacheRole, block: &BlockMeta, details: &[&[u8]]) -> Self {
        let of_block: [&[u8]; 5] = [
            role.name().as_bytes(),
            block.tenant.as_str().as_bytes(),
            block.block.0.as_bytes(),
            &block.size.to_le_bytes(),
            &block.takt.crc.unwrap_or(0).to_le_bytes(),
        ];
        let mut secret = Context::new(&SHA256);
        let stripe = block.takt.stripe.as_ref().map(|it| it.number.to_le_bytes());
        let stripe = stripe.as_ref().map(<[u8; 4]>::as_slice);
        for part in of_block.iter().chain(&stripe).chain(details) {
            secret.update(&(part.len() as u64).to_le_bytes());
            secret.update(part);
        }
        let secret = secret.finish();
        Self { role, secret }
    }

    /// Returns the item's name on the cache server: `takt:1:<role>:<32 hex digits>`, where 1 is the format version.
    pub(super) fn name(&self) -> String {
        let hash = aws_lc_rs::digest::digest(&SHA256, self.secret.as_ref());
        let first = hash.as_ref().first_chunk().copied().unwrap_or_default();
        let (role, hash) = (self.role.name(), u128::from_be_bytes(first));
        format!("takt:1:{role}:{hash:032x}")
    }

    /// Encrypts `value` with AES-256-GCM. Returns the ciphertext, followed by the tag and the nonce.
    pub(super) fn encrypt(&self, value: &[u8]) -> Option<Vec<u8>> {
        let mut sealed = Vec::with_capacity(value.len() + OVERHEAD);
        sealed.extend_from_slice(value);
        let cipher = self.cipher()?;
        let nonce = cipher.seal_in_place_append_tag(Aad::empty(), &mut sealed);
        sealed.extend_from_slice(nonce.ok()?.as_ref());
        Some(sealed)
    }

    /// Decrypts a cached value. Returns `None` if it was modified or was encrypted with another key.
    pub(super) fn decrypt(&self, mut sealed: Vec<u8>) -> Option<Bytes> {
        let (value, nonce) = sealed.split_last_chunk_mut::<NONCE_LEN>()?;
        let (cipher, nonce) = (self.cipher()?, Nonce::assume_unique_for_key(*nonce));
        let length = cipher.open_in_place(nonce, Aad::empty(), value).ok()?.len();
        sealed.truncate(length);
        Some(sealed.into())
    }

    fn cipher(&self) -> Option<RandomizedNonceKey> {
        RandomizedNonceKey::new(&AES_256_GCM, self.secret.as_ref()).ok()
    }
}
