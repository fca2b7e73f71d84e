//! An entry as bytes: `TAKTLOG1`, length and CRC-32 of the head, the head in JSON, then notes and records, each a zstd frame
//! with a checksum, or nothing.

use std::io::{self, Write as _};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::record;
use crate::{Append, Note, Offset, Record};

const MAGIC: &[u8; 8] = b"TAKTLOG1";
/// All versions begin like this.
const FAMILY: &[u8] = b"TAKTLOG";
const BEFORE_HEAD: usize = MAGIC.len() + record::HEADER;
/// A fast one: every span is packed before it is acknowledged.
const LEVEL: i32 = 1;

/// What an entry is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Records, notes, or both.
    #[default]
    Spans,
    /// Another process has the log from here on.
    Fence,
    /// All of the log is in blocks.
    End,
}

/// All that the next owner has to know to go on behind an entry.
///
/// The default value precedes the first entry of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub kind: Kind,
    /// The node that wrote it.
    pub writer: String,
    /// By this its writer knows it again.
    pub id: Uuid,
    /// The offset of its first record, and how many there are.
    pub first: u64,
    pub records: u64,
    /// Bytes of those, not packed.
    pub bytes: usize,
    /// The offset before which everything is in blocks.
    pub mark: u64,
    /// The newest entry whose notes say everything; those after it say what changed.
    pub base: u64,
    /// No entry before this one is needed.
    pub needed: u64,
    /// The numbers of all fences so far.
    pub fences: Vec<u64>,
    /// Bytes of the notes, packed.
    pub notes: usize,
}

impl Head {
    /// The head of the entry after this one, as long as that has neither records nor notes.
    pub(super) fn next(&self, kind: Kind, writer: &str) -> Self {
        Self {
            kind,
            writer: writer.to_owned(),
            id: takt_kit::ids::random(),
            first: self.first + self.records,
            records: 0,
            ..self.clone()
        }
    }
}

/// Why bytes are no entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unreadable {
    /// Or cut short.
    Damaged,
    /// Of another version.
    Newer,
}

/// An entry, or its beginning with at least the head.
#[derive(Debug, Clone)]
pub struct Entry {
    pub head: Head,
    rest: Bytes,
}

impl Entry {
    /// `None` if the bytes are no entry of this version.
    #[must_use]
    pub fn of(bytes: &Bytes) -> Option<Self> {
        Self::parse(bytes).ok()
    }

    pub(super) fn parse(bytes: &Bytes) -> Result<Self, Unreadable> {
        let (magic, rest) = bytes.split_first_chunk::<8>().ok_or(Unreadable::Damaged)?;
        if magic != MAGIC {
            let is_newer = magic.starts_with(FAMILY) && magic[7].is_ascii_digit();
            return Err(if is_newer {
                Unreadable::Newer
            } else {
                Unreadable::Damaged
            });
        }
        let (header, rest) = rest.split_first_chunk().ok_or(Unreadable::Damaged)?;
        let (length, crc) = record::header(*header);
        let head = rest.get(..length).ok_or(Unreadable::Damaged)?;
        if crc32fast::hash(head) != crc {
            return Err(Unreadable::Damaged);
        }
        Ok(Self {
            head: serde_json::from_slice(head).map_err(|_| Unreadable::Newer)?,
            rest: bytes.slice(BEFORE_HEAD + length..),
        })
    }

    /// `None` if they are damaged, or not all here.
    #[must_use]
    pub fn notes(&self) -> Option<Vec<Note>> {
        match self.rest.get(..self.head.notes)? {
            [] => Some(Vec::new()),
            packed => serde_json::from_slice(&zstd::decode_all(packed).ok()?).ok(),
        }
    }

    /// `None` if they are damaged, or not all here.
    #[must_use]
    pub fn records(&self) -> Option<Vec<Record>> {
        let Head { first, records, .. } = self.head;
        if records == 0 {
            return Some(Vec::new());
        }
        let packed = self.rest.get(self.head.notes..)?;
        let mut rest = Bytes::from(zstd::bulk::decompress(packed, self.head.bytes).ok()?);
        let read = |offset| {
            let (length, _) = record::header(*rest.first_chunk()?);
            let end = Some(record::HEADER + length).filter(|end| *end <= rest.len())?;
            match record::parse(Offset(offset), &rest.split_to(end).slice(record::HEADER..))? {
                record::Entry::Record(record) => Some(record),
                record::Entry::Notes(_) | record::Entry::Mark(_) => None,
            }
        };
        (first..first + records).map(read).collect()
    }
}

/// Fills in what the head says of the lengths. Takes the packer's time.
pub(super) fn encode(head: &mut Head, notes: &[Note], records: &[Append]) -> Bytes {
    let packed = || -> io::Result<_> {
        let mut packed = Vec::new();
        if !notes.is_empty() {
            let mut packer = packer(&mut packed)?;
            packer.write_all(&serde_json::to_vec(notes)?)?;
            packer.finish()?;
        }
        let (of_notes, mut bytes) = (packed.len(), 0);
        if !records.is_empty() {
            let (mut packer, mut before) = (packer(&mut packed)?, Vec::new());
            for record in records {
                before.clear();
                bytes += record::put_head(&mut before, record);
                packer.write_all(&before)?;
                packer.write_all(&record.body)?;
            }
            packer.finish()?;
        }
        Ok((packed, of_notes, bytes))
    };
    let packed = packed().expect("memory is a place to write to");
    (head.notes, head.bytes) = (packed.1, packed.2);
    let text = serde_json::to_vec(head).expect("texts and numbers serialise");
    let length = u32::try_from(text.len()).expect("a head is short");
    let (length, crc) = (length.to_le_bytes(), crc32fast::hash(&text).to_le_bytes());
    [&MAGIC[..], &length, &crc, &text, &packed.0]
        .concat()
        .into()
}

fn packer(out: &mut Vec<u8>) -> io::Result<zstd::Encoder<'static, &mut Vec<u8>>> {
    let mut packer = zstd::Encoder::new(out, LEVEL)?;
    packer.include_checksum(true)?;
    Ok(packer)
}
