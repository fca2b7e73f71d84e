//! The stored form of a list of entries. See `docs/developers/query-log-format.md`.

use std::io::{self, Read as _, Write as _};

use crate::QueryLogEntry;

/// The first bytes of every object. The version follows them.
pub const MAGIC: &[u8] = b"TKQL";
pub const VERSION: u8 = 1;

/// Writers end an object once the [sizes](QueryLogEntry::size) of its entries reach this sum.
pub const TARGET_BYTES: usize = 4 << 20;
/// Maximum size of the decompressed JSON. An escape can make a character six times as long.
const MAX_JSON_BYTES: u64 = 32 << 20;

/// The reason why an object cannot be read. It never quotes the content.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("it is not an object of the query log")]
    Foreign,
    #[error("it has format version {0}, which this version of Takt does not support")]
    Unsupported(u8),
    #[error("it is damaged: {0}")]
    Compression(#[from] io::Error),
    #[error("it is damaged: its content is larger than {MAX_JSON_BYTES} bytes")]
    TooLarge,
    #[error("it is damaged: entry {0} is invalid")]
    Entry(usize),
}

/// Encodes entries as one object.
///
/// # Errors
/// Fails if the compressor cannot allocate memory.
pub fn encode<'a>(entries: impl IntoIterator<Item = &'a QueryLogEntry>) -> io::Result<Vec<u8>> {
    let mut json = Vec::new();
    for entry in entries {
        serde_json::to_writer(&mut json, entry)?;
        json.push(b'\n');
    }

    let header = [MAGIC, &[VERSION]].concat();
    let mut encoder = zstd::Encoder::new(header, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.include_checksum(true)?;
    encoder.write_all(&json)?;
    encoder.finish()
}

/// Decodes an object.
///
/// # Errors
/// Fails if the object is damaged or has a newer version.
pub fn decode(object: &[u8]) -> Result<Vec<QueryLogEntry>, FormatError> {
    let compressed = match object.strip_prefix(MAGIC) {
        Some([VERSION, compressed @ ..]) if !compressed.is_empty() => compressed,
        Some([version, _, ..]) => return Err(FormatError::Unsupported(*version)),
        _ => return Err(FormatError::Foreign),
    };

    let mut json = Vec::new();
    let decoder = zstd::Decoder::with_buffer(compressed)?;
    let length = decoder.take(MAX_JSON_BYTES + 1).read_to_end(&mut json)?;
    if length as u64 > MAX_JSON_BYTES {
        return Err(FormatError::TooLarge);
    }

    let entries = serde_json::Deserializer::from_slice(&json).into_iter();
    entries
        .enumerate()
        .map(|(at, entry)| entry.map_err(|_| FormatError::Entry(at + 1)))
        .collect()
}
