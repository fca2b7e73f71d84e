//! The stored form of a profile: `TKVP`, a version byte, and a Zstandard frame with a checksum that
//! contains the protobuf message [`StoredProfile`].

use std::io::{Read as _, Write as _};

use prost::Message;
use takt_lifecycle::Generation;

use crate::profile::{Origin, Part, Profile, Row};

const MAGIC: &[u8] = b"TKVP";
const VERSION: u8 = 1;
const MAX_DECODED_BYTES: u64 = 64 << 20;
const PARTS: [Part; 3] = [Part::Resource, Part::EntrySpan, Part::OtherSpan];

/// The reason why a stored profile cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("it has format version {0}, which a newer release wrote")]
    NewerVersion(u8),
    #[error("it is damaged")]
    Damaged,
}

/// A profile as columns. All lists from `ticks` on have one entry for each row.
#[derive(Message)]
struct StoredProfile {
    #[prost(fixed64, repeated, tag = "1")]
    batches: Vec<u64>,
    /// The distinct names. The columns of names contain positions in this list.
    #[prost(string, repeated, tag = "2")]
    names: Vec<String>,
    #[prost(uint32, repeated, tag = "3")]
    ticks: Vec<u32>,
    #[prost(uint32, repeated, tag = "4")]
    services: Vec<u32>,
    #[prost(uint32, repeated, tag = "5")]
    versions: Vec<u32>,
    #[prost(uint32, repeated, tag = "6")]
    span_names: Vec<u32>,
    #[prost(uint32, repeated, tag = "7")]
    keys: Vec<u32>,
    /// Positions in [`PARTS`].
    #[prost(uint32, repeated, tag = "8")]
    parts: Vec<u32>,
    #[prost(bool, repeated, tag = "9")]
    tails: Vec<bool>,
    #[prost(float, repeated, tag = "10")]
    bytes: Vec<f32>,
    #[prost(float, repeated, tag = "11")]
    spans: Vec<f32>,
    #[prost(uint32, tag = "12")]
    expired_before: u32,
    #[prost(uint64, optional, tag = "13")]
    generation: Option<u64>,
}

impl Profile {
    /// Returns the profile in its stored form.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let names = self.names.iter().map(String::from_utf8_lossy);
        let mut stored = StoredProfile {
            batches: self.batches.iter().copied().collect(),
            names: names.map(Into::into).collect(),
            expired_before: self.expired_before,
            generation: self.generation.map(|it| it.0),
            ..StoredProfile::default()
        };
        for row in &self.rows {
            stored.ticks.push(row.origin.tick);
            stored.services.push(row.origin.service);
            stored.versions.push(row.origin.version);
            stored.span_names.push(row.origin.span);
            stored.keys.push(row.origin.key);
            stored.parts.push(row.origin.part as u32);
            stored.tails.push(row.origin.is_tail);
            stored.bytes.push(row.bytes);
            stored.spans.push(row.spans);
        }

        let compress = || {
            let header = [MAGIC, &[VERSION]].concat();
            let mut encoder = zstd::Encoder::new(header, zstd::DEFAULT_COMPRESSION_LEVEL)?;
            encoder.include_checksum(true)?;
            encoder.write_all(&stored.encode_to_vec())?;
            encoder.finish()
        };
        compress().expect("compressing into memory does not fail")
    }

    /// Reads a profile in its stored form.
    ///
    /// # Errors
    /// Fails if the bytes are damaged, or have a newer format.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let frame = match bytes.strip_prefix(MAGIC) {
            Some([VERSION, frame @ ..]) => frame,
            Some([version, ..]) if *version > VERSION => {
                return Err(FormatError::NewerVersion(*version));
            }
            _ => return Err(FormatError::Damaged),
        };

        let mut message = Vec::new();
        zstd::Decoder::new(frame)
            .and_then(|decoder| decoder.take(MAX_DECODED_BYTES).read_to_end(&mut message))
            .map_err(|_| FormatError::Damaged)?;
        let stored = StoredProfile::decode(&message[..]).ok();
        stored
            .and_then(|stored| stored.to_profile())
            .ok_or(FormatError::Damaged)
    }
}

impl StoredProfile {
    fn to_profile(&self) -> Option<Profile> {
        let mut profile = Profile {
            batches: self.batches.iter().copied().collect(),
            expired_before: self.expired_before,
            generation: self.generation.map(Generation),
            ..Profile::default()
        };
        let names = self.names.iter();
        let codes: Vec<u32> = names
            .map(|name| profile.names.intern(name.as_bytes()))
            .collect();

        for (row, tick) in self.ticks.iter().enumerate() {
            let name = |column: &[u32]| codes.get(*column.get(row)? as usize).copied();
            let weight = |column: &[f32]| {
                let weight = *column.get(row)?;
                (weight.is_finite() && weight >= 0.0).then_some(weight)
            };
            profile.rows.push(Row {
                origin: Origin {
                    key: name(&self.keys)?,
                    is_tail: *self.tails.get(row)?,
                    service: name(&self.services)?,
                    span: name(&self.span_names)?,
                    part: *PARTS.get(*self.parts.get(row)? as usize)?,
                    version: name(&self.versions)?,
                    tick: *tick,
                },
                bytes: weight(&self.bytes)?,
                spans: weight(&self.spans)?,
            });
        }
        Some(profile)
    }
}
