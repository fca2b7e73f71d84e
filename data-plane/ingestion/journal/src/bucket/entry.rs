//! The encoding of an entry (one object of a log in the bucket): `TAKTLOG1`, the length and CRC-32 of the header, the
//! header as JSON, the checkpoints, and the records. Each of the last two is a zstd frame with a checksum, or absent.

use std::collections::BTreeSet;
use std::io::{self, Write as _};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use takt_model::TenantId;
use uuid::Uuid;

use crate::record;
use crate::{Checkpoint, NewRecord, Offset, Record};

const MAGIC: &[u8; 8] = b"TAKTLOG1";
/// The prefix of the magic bytes that all format versions share.
const MAGIC_PREFIX: &[u8] = b"TAKTLOG";
const BEFORE_HEAD: usize = MAGIC.len() + record::HEADER;
/// The zstd level. It is a fast one, because every span is compressed before it is acknowledged.
const LEVEL: i32 = 1;
/// Maximum size of the tenants' names in a header. A longer header would need a second request to read.
const MAX_TENANT_BYTES: usize = 2048;

/// The type of an entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// Contains records, checkpoints, or both.
    #[default]
    Spans,
    /// Transfers the log to a new owner.
    Fence,
    /// Ends the log. All of its spans are in blocks.
    End,
}

/// The header of an entry (one object of a log in the bucket). It tells a new owner where the log continues, and which
/// earlier entries to read.
///
/// The default value is the state of an empty log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryHeader {
    pub kind: EntryKind,
    /// The node that wrote the entry.
    pub writer: String,
    /// A random ID by which the writer recognises its own entry after a retry.
    pub id: Uuid,
    /// The offset of the entry's first record. `records` is the number of its records.
    pub first: u64,
    pub records: u64,
    /// Uncompressed size of the records in bytes.
    pub bytes: usize,
    /// The low watermark: the offset before which all spans are in blocks.
    pub mark: u64,
    /// The number of the newest entry with a full snapshot of the checkpoint state. Later entries have only changes.
    pub base: u64,
    /// The number of the oldest entry that is still needed, for its records or checkpoints. Older ones may be deleted.
    pub needed: u64,
    /// The entry numbers of all fences so far. A fence is an entry that transfers the log to a new owner.
    pub fences: Vec<u64>,
    /// Compressed size of the checkpoints in bytes.
    pub notes: usize,
    /// The tenants whose spans are in the records, in case those get damaged. Omitted if there are none or too many,
    /// or if release 0.3.0 has written the entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenants: Option<BTreeSet<TenantId>>,
}

impl EntryHeader {
    /// Returns the offset after the entry's last record.
    pub(super) fn end(&self) -> u64 {
        self.first + self.records
    }

    /// Returns the header for the following entry, with no records yet.
    pub(super) fn for_next_entry(&self, kind: EntryKind, writer: &str) -> Self {
        Self {
            kind,
            writer: writer.to_owned(),
            id: takt_kit::ids::random_uuid(),
            first: self.first + self.records,
            records: 0,
            ..self.clone()
        }
    }
}

/// Why an entry cannot be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryParseError {
    /// The entry is corrupt or truncated.
    Damaged,
    /// The entry has a format version that this build does not know.
    Newer,
}

/// One object of a log in the bucket, with a batch of records and checkpoints. If only the start of the object was
/// read, the header is complete but the rest may be missing.
#[derive(Debug, Clone)]
pub struct Entry {
    pub header: EntryHeader,
    rest: Bytes,
}

impl Entry {
    /// Parses an entry. Returns `None` if it is damaged or has another format version.
    #[must_use]
    pub fn from_bytes(bytes: &Bytes) -> Option<Self> {
        Self::parse(bytes).ok()
    }

    pub(super) fn parse(bytes: &Bytes) -> Result<Self, EntryParseError> {
        let (magic, rest) = bytes
            .split_first_chunk::<8>()
            .ok_or(EntryParseError::Damaged)?;
        if magic != MAGIC {
            let is_newer = magic.starts_with(MAGIC_PREFIX) && magic[7].is_ascii_digit();
            return Err(if is_newer {
                EntryParseError::Newer
            } else {
                EntryParseError::Damaged
            });
        }
        let (header, rest) = rest.split_first_chunk().ok_or(EntryParseError::Damaged)?;
        let (length, crc) = record::decode_header(*header);
        let head = rest.get(..length).ok_or(EntryParseError::Damaged)?;
        if crc32fast::hash(head) != crc {
            return Err(EntryParseError::Damaged);
        }
        Ok(Self {
            header: serde_json::from_slice(head).map_err(|_| EntryParseError::Newer)?,
            rest: bytes.slice(BEFORE_HEAD + length..),
        })
    }

    /// Decodes the entry's checkpoints. Returns `None` if they are damaged or incomplete.
    #[must_use]
    pub fn checkpoints(&self) -> Option<Vec<Checkpoint>> {
        match self.rest.get(..self.header.notes)? {
            [] => Some(Vec::new()),
            packed => serde_json::from_slice(&zstd::decode_all(packed).ok()?).ok(),
        }
    }

    /// Decodes the entry's records. Returns `None` if they are damaged or incomplete.
    #[must_use]
    pub fn records(&self) -> Option<Vec<Record>> {
        let EntryHeader { first, records, .. } = self.header;
        if records == 0 {
            return Some(Vec::new());
        }
        let packed = self.rest.get(self.header.notes..)?;
        let mut rest = Bytes::from(zstd::bulk::decompress(packed, self.header.bytes).ok()?);
        let read = |offset| {
            let (length, _) = record::decode_header(*rest.first_chunk()?);
            let end = Some(record::HEADER + length).filter(|end| *end <= rest.len())?;
            match record::parse(Offset(offset), &rest.split_to(end).slice(record::HEADER..))? {
                record::DecodedEntry::Record(record) => Some(record),
                record::DecodedEntry::Checkpoints(_) | record::DecodedEntry::SyncMarker(_) => None,
            }
        };
        (first..first + records).map(read).collect()
    }

    /// Encodes the entry again, with the same header, checkpoints and offsets. `replace` returns a record's new body, or
    /// `None` to keep it. Returns `None` if no body changes.
    ///
    /// # Errors
    /// Fails if the entry is damaged, or `replace` fails.
    pub fn with_replaced_bodies(
        mut self,
        replace: impl Fn(&Record) -> io::Result<Option<Bytes>>,
    ) -> io::Result<Option<Bytes>> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the entry is damaged");
        let checkpoints = self.checkpoints().ok_or_else(damaged)?;
        let (mut records, mut has_changed) = (Vec::new(), false);
        for record in self.records().ok_or_else(damaged)? {
            let body = replace(&record)?;
            has_changed |= body.is_some();
            records.push(NewRecord {
                tenant: record.tenant,
                received: record.received,
                origin: record.origin,
                body: body.unwrap_or(record.body),
            });
        }
        Ok(has_changed.then(|| encode(&mut self.header, &checkpoints, &records)))
    }
}

/// Encodes an entry with the checkpoints `notes` and with `records`, and stores their sizes in `head`. This compresses
/// the data, so it is CPU-intensive.
pub(super) fn encode(head: &mut EntryHeader, notes: &[Checkpoint], records: &[NewRecord]) -> Bytes {
    let packed = || -> io::Result<_> {
        let mut packed = Vec::new();
        if !notes.is_empty() {
            let mut packer = zstd_encoder(&mut packed)?;
            packer.write_all(&serde_json::to_vec(notes)?)?;
            packer.finish()?;
        }
        let (of_notes, mut bytes) = (packed.len(), 0);
        if !records.is_empty() {
            let (mut packer, mut before) = (zstd_encoder(&mut packed)?, Vec::new());
            for record in records {
                before.clear();
                bytes += record::encode_record_header(&mut before, record);
                packer.write_all(&before)?;
                packer.write_all(&record.body)?;
            }
            packer.finish()?;
        }
        Ok((packed, of_notes, bytes))
    };
    let packed = packed().expect("memory is a place to write to");
    (head.notes, head.bytes) = (packed.1, packed.2);
    head.tenants = tenants_for_header(records);
    let text = serde_json::to_vec(head).expect("texts and numbers serialise");
    let length = u32::try_from(text.len()).expect("a head is short");
    let (length, crc) = (length.to_le_bytes(), crc32fast::hash(&text).to_le_bytes());
    [&MAGIC[..], &length, &crc, &text, &packed.0]
        .concat()
        .into()
}

fn tenants_for_header(records: &[NewRecord]) -> Option<BTreeSet<TenantId>> {
    let with_spans = records.iter().filter(|record| !record.body.is_empty());
    let tenants = BTreeSet::from_iter(with_spans.map(|record| record.tenant.clone()));
    let json_bytes: usize = tenants.iter().map(|it| it.as_str().len() + 3).sum();
    (1..=MAX_TENANT_BYTES)
        .contains(&json_bytes)
        .then_some(tenants)
}

fn zstd_encoder(out: &mut Vec<u8>) -> io::Result<zstd::Encoder<'static, &mut Vec<u8>>> {
    let mut packer = zstd::Encoder::new(out, LEVEL)?;
    packer.include_checksum(true)?;
    Ok(packer)
}

#[cfg(test)]
mod tests {
    use takt_model::UnixNano;

    use super::*;

    #[test]
    fn a_damaged_entry_still_names_the_tenants_of_its_spans() {
        let [shop, bank] = ["shop", "bank"].map(|it| TenantId::new(it).unwrap());
        let records = [
            NewRecord::new(&shop, UnixNano(1), "spans".into()),
            NewRecord::new(&bank, UnixNano(1), Bytes::new()),
        ];
        let mut header = EntryHeader {
            records: 2,
            ..EntryHeader::default()
        };
        let bytes = encode(&mut header, &[], &records);

        let damaged = Entry::from_bytes(&bytes.slice(..bytes.len() - 1)).unwrap();
        assert_eq!(damaged.records(), None);
        assert_eq!(damaged.header.tenants, Some(BTreeSet::from([shop])));
    }

    #[test]
    fn replacing_a_body_keeps_the_rest_of_the_entry() {
        let tenant = TenantId::for_single_tenant_mode();
        let records = ["ada", "bob"].map(|it| NewRecord::new(&tenant, UnixNano(1), it.into()));
        let mut header = EntryHeader {
            first: 7,
            records: 2,
            ..EntryHeader::default()
        };
        let entry = Entry::from_bytes(&encode(&mut header, &[], &records)).unwrap();
        let mut expected = entry.records().unwrap();
        expected[0].body = "masked".into();

        assert_eq!(
            entry.clone().with_replaced_bodies(|_| Ok(None)).unwrap(),
            None
        );
        let unreadable = |_: &Record| Err(io::ErrorKind::InvalidData.into());
        assert!(entry.clone().with_replaced_bodies(unreadable).is_err());
        let bytes =
            entry.with_replaced_bodies(|it| Ok((it.body == "ada").then(|| "masked".into())));
        let replaced = Entry::from_bytes(&bytes.unwrap().unwrap()).unwrap();
        assert_eq!(replaced.records(), Some(expected));
    }
}
