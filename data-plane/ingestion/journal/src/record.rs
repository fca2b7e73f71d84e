//! The binary encoding of the entries in a segment file: records, checkpoints and sync markers.

use bytes::Bytes;
use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use crate::{Checkpoint, LogId, NewRecord, Offset, Record, RecordOrigin};

/// Size of an entry's header: the length (u32) and CRC-32 (u32) of the payload, little endian.
pub(crate) const HEADER: usize = 8;
/// Size of the fixed part of a payload: the receive time (u64) and the length of the tenant ID (u8). If that length is
/// 0, the entry is not a record, and the first eight bytes give its type.
pub(crate) const FIXED: usize = 9;
const SYNC_MARKER: u64 = 1;
const CHECKPOINTS: u64 = 2;
/// The byte that marks a record as a copy from another log. It takes the place of the tenant ID's length, which is at
/// most 150 and so cannot be confused with it. The record's origin and the real length follow.
const COPY: u8 = 255;
/// Size of an encoded origin: the log ID (16 bytes) and the offset (8 bytes).
const ORIGIN: usize = 24;
/// Size of a sync marker, including its header.
pub(crate) const SYNC_MARKER_BYTES: usize = HEADER + FIXED + 16 + 3 * 8;

/// A decoded payload with a valid checksum.
#[derive(Debug)]
pub(crate) enum DecodedEntry {
    Record(Record),
    Checkpoints(Vec<Checkpoint>),
    SyncMarker(SyncMarker),
}

/// An entry that precedes each write to a segment file. If part of the file is damaged, the next marker shows where
/// reading can resume, and whether the damaged bytes had been synced to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SyncMarker {
    pub(crate) log: LogId,
    /// The marker's own position in the file, so that a copy of its bytes elsewhere is not mistaken for a marker.
    pub(crate) at: u64,
    /// Number of bytes at the start of the file that were known to be synced to disk when the marker was written.
    pub(crate) synced: u64,
    /// The offset of the next record.
    pub(crate) next: Offset,
}

/// Encodes a record without its body, and appends it to `out`. Returns the length of the record including the body.
pub(crate) fn encode_record_header(out: &mut Vec<u8>, record: &NewRecord) -> usize {
    let tenant = record.tenant.as_str().as_bytes();
    let length = u8::try_from(tenant.len()).expect("a tenant id has at most 150 bytes");
    let Some(origin) = record.origin else {
        return encode_entry(out, record.received.0, length, tenant, &record.body);
    };
    let mut head = Vec::with_capacity(ORIGIN + 1 + tenant.len());
    head.extend_from_slice(origin.log.0.as_bytes());
    head.extend_from_slice(&origin.offset.0.to_le_bytes());
    head.push(length);
    head.extend_from_slice(tenant);
    encode_entry(out, record.received.0, COPY, &head, &record.body)
}

pub(crate) fn encode_checkpoints(out: &mut Vec<u8>, checkpoints: &[Checkpoint]) -> usize {
    let text = serde_json::to_vec(checkpoints).expect("strings and numbers always serialise");
    let length = encode_entry(out, CHECKPOINTS, 0, &text, &[]);
    debug_assert_eq!(length, HEADER + FIXED + text.len());
    length
}

pub(crate) fn encode_sync_marker(out: &mut Vec<u8>, sync_marker: SyncMarker) -> usize {
    let mut body = Vec::with_capacity(40);
    body.extend_from_slice(sync_marker.log.0.as_bytes());
    for number in [sync_marker.at, sync_marker.synced, sync_marker.next.0] {
        body.extend_from_slice(&number.to_le_bytes());
    }
    encode_entry(out, SYNC_MARKER, 0, &body, &[])
}

/// Appends an entry's header and the payload fields `first`, `length` and `text` to `out`. The caller must append
/// `rest`, the end of the payload, which the header's length and checksum include. Returns the entry's total size.
fn encode_entry(out: &mut Vec<u8>, first: u64, length: u8, text: &[u8], rest: &[u8]) -> usize {
    let begin = out.len();
    out.extend_from_slice(&[0; HEADER]);
    out.extend_from_slice(&first.to_le_bytes());
    out.push(length);
    out.extend_from_slice(text);
    let length = out.len() - begin + rest.len();
    let payload = u32::try_from(length - HEADER).expect("max_record_bytes is far below 4 GiB");
    let mut crc = crc32fast::Hasher::new();
    crc.update(&out[begin + HEADER..]);
    crc.update(rest);
    out[begin..begin + 4].copy_from_slice(&payload.to_le_bytes());
    out[begin + 4..begin + HEADER].copy_from_slice(&crc.finalize().to_le_bytes());
    length
}

/// Decodes a header into the payload's length and checksum.
pub(crate) fn decode_header(bytes: [u8; HEADER]) -> (usize, u32) {
    let [a, b, c, d, e, f, g, h] = bytes;
    (
        u32::from_le_bytes([a, b, c, d]) as usize,
        u32::from_le_bytes([e, f, g, h]),
    )
}

/// Returns whether a payload with this prefix is a record, and not a checkpoint or a sync marker.
pub(crate) fn is_record(beginning: &[u8]) -> bool {
    beginning.get(FIXED - 1).is_some_and(|length| *length != 0)
}

/// Decodes an entry's payload, whose checksum the caller has verified. Returns `None` if the payload is invalid. The
/// start of a record's payload is enough, and yields a truncated body.
pub(crate) fn parse(offset: Offset, payload: &Bytes) -> Option<DecodedEntry> {
    let first = u64::from_le_bytes(payload.get(..8)?.try_into().ok()?);
    let length = usize::from(*payload.get(8)?);
    let text = payload.get(FIXED..)?;
    match (length, first) {
        (0, SYNC_MARKER) => decode_sync_marker(text).map(DecodedEntry::SyncMarker),
        (0, CHECKPOINTS) => serde_json::from_slice(text)
            .ok()
            .map(DecodedEntry::Checkpoints),
        (0, _) => None,
        (length, received) => {
            let (mut at, mut length, mut origin) = (FIXED, length, None);
            if length == usize::from(COPY) {
                let (head, rest) = text.split_first_chunk::<ORIGIN>()?;
                origin = Some(decode_origin(head)?);
                (at, length) = (FIXED + ORIGIN + 1, usize::from(*rest.first()?));
            }
            let tenant = std::str::from_utf8(payload.get(at..at + length)?).ok()?;
            Some(DecodedEntry::Record(Record {
                offset,
                tenant: TenantId::new(tenant).ok()?,
                received: UnixNano(received),
                origin,
                body: payload.slice(at + length..),
            }))
        }
    }
}

fn decode_origin(head: &[u8; ORIGIN]) -> Option<RecordOrigin> {
    let (log, offset) = head.split_first_chunk::<16>()?;
    Some(RecordOrigin {
        log: LogId(Uuid::from_bytes(*log)),
        offset: Offset(u64::from_le_bytes(offset.try_into().ok()?)),
    })
}

fn decode_sync_marker(body: &[u8]) -> Option<SyncMarker> {
    let (log, numbers) = body.split_first_chunk::<16>()?;
    let number = |at: usize| {
        let bytes = numbers.get(8 * at..8 * at + 8)?;
        Some(u64::from_le_bytes(bytes.try_into().ok()?))
    };
    Some(SyncMarker {
        log: LogId(Uuid::from_bytes(*log)),
        at: number(0)?,
        synced: number(1)?,
        next: Offset(number(2)?),
    })
}
