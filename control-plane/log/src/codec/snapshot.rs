//! Streaming encoder and decoder for snapshots, which contain the whole state, a version and a checksum.
//!
//! A snapshot is one protobuf message, but it is never in memory as a whole. The encoder writes the state in parts
//! whose concatenation is the encoding of the whole state, and the decoder reads it field by field.

use std::io::{self, BufRead, BufReader, Read};

use prost::Message as _;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::State;

use super::state::{StateDecoder, split_state};
use super::{DecodeError, applied_position_from_stored, applied_position_to_stored};
use crate::types::AppliedRaftPosition;

const VERSION: u32 = 1;
/// Field number of `Snapshot.state`.
const STATE: u32 = 5;

/// The bytes before and after the encoded state in a snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotEnvelope {
    pub(crate) before: Vec<u8>,
    pub(crate) after: Vec<u8>,
}

/// Encodes a state part by part, and passes each part to `on_part`. Returns the bytes that must precede and follow the
/// parts in the snapshot. Those bytes are known only at the end, because they contain the total length and checksum.
pub(crate) fn write_snapshot<E>(
    state: &State,
    applied: &AppliedRaftPosition,
    mut on_part: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<SnapshotEnvelope, E> {
    let (mut checksum, mut length) = (Sha256::new(), 0);
    for part in split_state(state) {
        let bytes = part.encode_to_vec();
        checksum.update(&bytes);
        length += bytes.len() as u64;
        on_part(&bytes)?;
    }
    let head = stored::Snapshot {
        version: VERSION,
        // Use the cluster's level, not this build's. The state contains nothing above that level, and voters that run
        // an older build must be able to read the snapshot.
        level: state.cluster.level,
        revision: state.revision.0,
        applied: Some(applied_position_to_stored(applied)),
        ..stored::Snapshot::default()
    };
    let mut before = head.encode_to_vec();
    encode_key(STATE, WireType::LengthDelimited, &mut before);
    encode_varint(length, &mut before);
    let tail = stored::Snapshot {
        checksum: checksum.finalize().to_vec(),
        ..stored::Snapshot::default()
    };
    Ok(SnapshotEnvelope {
        before,
        after: tail.encode_to_vec(),
    })
}

/// Reads and verifies a whole snapshot, and returns the state and its position in the Raft log. Fails if the snapshot
/// needs a higher feature level than `max_level`.
pub(crate) fn read_snapshot(
    source: impl Read,
    max_level: u32,
) -> Result<(State, AppliedRaftPosition), DecodeError> {
    let mut source = BufReader::new(source);
    let mut head = stored::Snapshot::default();
    let mut decoder = StateDecoder::default();
    let mut found = None;
    let mut field = RawProtobufField::default();
    while field.read_header(&mut source)? {
        if field.number == STATE && field.wire_type == WireType::LengthDelimited {
            check_snapshot_version(&head, max_level)?;
            if found.is_some() {
                return Err(DecodeError::Illegal("a second state"));
            }
            let mut state = source.by_ref().take(field.length);
            found = Some(read_state(&mut state, &mut decoder));
        } else {
            field.read_payload(&mut source)?;
            head.merge(field.bytes.as_slice())?;
        }
    }
    check_snapshot_version(&head, max_level)?;
    let (checksum, folded) = found.ok_or(DecodeError::Missing("state"))?;
    if checksum.finalize().as_slice() != head.checksum {
        return Err(DecodeError::Checksum);
    }
    folded?;
    let applied = head.applied.ok_or(DecodeError::Missing("applied"))?;
    Ok((decoder.finish()?, applied_position_from_stored(applied)?))
}

fn check_snapshot_version(head: &stored::Snapshot, max_level: u32) -> Result<(), DecodeError> {
    if head.version != VERSION {
        return Err(DecodeError::SnapshotVersion(head.version));
    }
    if head.level > max_level {
        let committed = head.level;
        return Err(DecodeError::Level {
            committed,
            understood: max_level,
        });
    }
    Ok(())
}

/// Reads the encoded state from `source`, and passes each field to the decoder. Returns the checksum of the bytes, and
/// the result of decoding. The checksum covers all bytes even if decoding fails, so that the caller can tell whether
/// corruption caused the failure.
fn read_state(
    source: &mut impl BufRead,
    decoder: &mut StateDecoder,
) -> (Sha256, Result<(), DecodeError>) {
    let mut checksum = Sha256::new();
    let mut field = RawProtobufField::default();
    let mut fold = || -> Result<(), DecodeError> {
        loop {
            let begun = field.read_header(source);
            let read = begun.and_then(|more| {
                field.read_payload(source)?;
                Ok(more)
            });
            checksum.update(&field.bytes);
            if !read? {
                return Ok(());
            }
            decoder.add_part(&field.bytes)?;
        }
    };
    let folded = fold().or_else(|error| {
        hash_to_end(source, &mut checksum)?;
        Err(error)
    });
    (checksum, folded)
}

/// Adds the remaining bytes of `source` to `checksum`.
pub(crate) fn hash_to_end(source: &mut impl Read, checksum: &mut Sha256) -> io::Result<()> {
    let mut buffer = [0; 8192];
    loop {
        match source.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => checksum.update(&buffer[..length]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// One encoded protobuf field, including its key.
#[derive(Debug)]
struct RawProtobufField {
    number: u32,
    wire_type: WireType,
    /// Number of bytes that follow the key and length prefix.
    length: u64,
    bytes: Vec<u8>,
}

impl Default for RawProtobufField {
    fn default() -> Self {
        Self {
            number: 0,
            wire_type: WireType::Varint,
            length: 0,
            bytes: Vec::new(),
        }
    }
}

impl RawProtobufField {
    /// Reads the field's key, and its length prefix or varint value. Returns `false` at the end of the stream.
    fn read_header(&mut self, source: &mut impl BufRead) -> Result<bool, DecodeError> {
        self.bytes.clear();
        self.length = 0;
        if source.fill_buf()?.is_empty() {
            return Ok(false);
        }
        self.read_varint(source)?;
        (self.number, self.wire_type) = decode_key(&mut self.bytes.as_slice())?;
        self.length = match self.wire_type {
            WireType::Varint => {
                self.read_varint(source)?;
                0
            }
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::LengthDelimited => self.read_varint(source)?,
            WireType::StartGroup | WireType::EndGroup => {
                return Err(DecodeError::Illegal("group"));
            }
        };
        Ok(true)
    }

    /// Reads a varint. Stops after 10 bytes, the maximum valid length.
    fn read_varint(&mut self, source: &mut impl BufRead) -> Result<u64, DecodeError> {
        let begun = self.bytes.len();
        loop {
            let mut byte = [0];
            source.read_exact(&mut byte)?;
            self.bytes.push(byte[0]);
            if byte[0] < 0x80 || self.bytes.len() - begun == 10 {
                return Ok(decode_varint(&mut &self.bytes[begun..])?);
            }
        }
    }

    fn read_payload(&mut self, source: &mut impl BufRead) -> Result<(), DecodeError> {
        let read = source.by_ref().take(self.length);
        let read = io::copy(&mut { read }, &mut self.bytes)?;
        if read < self.length {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) fn encode_snapshot(state: &State, applied: &AppliedRaftPosition) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written: Result<SnapshotEnvelope, std::convert::Infallible> =
        write_snapshot(state, applied, |piece| {
            bytes.extend_from_slice(piece);
            Ok(())
        });
    let Ok(frame) = written;
    [frame.before, bytes, frame.after].concat()
}

#[cfg(test)]
pub(crate) fn decode_snapshot(bytes: &[u8]) -> Result<(State, AppliedRaftPosition), DecodeError> {
    read_snapshot(bytes, crate::LEVEL)
}
