//! The *key directory* of a stripe says where the values of each attribute are.
//!
//! Keys are hashed into buckets of a few kilobytes, so a query reads only the buckets of the keys
//! that it names. A small directory is part of the scan index, which saves a round trip.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::column::StoredColumn;
use super::{PartReader, PartWriter};
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::decompress;
use crate::index::column_directory::{AttributeScope, AttributeType};
use crate::{Error, Extent, FetchedRanges};

const PART: &str = "key directory";

/// Average size of a bucket before compression.
const BUCKET_BYTES: usize = 8 << 10;
/// Maximum size of a directory that is stored in the scan index.
const MAX_INLINE_DIRECTORY_BYTES: usize = 2 * BUCKET_BYTES;
/// Maximum size of a key's encoded values that are stored in its entry.
pub(super) const MAX_INLINE_VALUE_BYTES: usize = 512;

/// The kinds of storage in an entry. Lower numbers are the types of columns.
const INLINE_VALUES: u8 = 5;
const STORED_VALUES: u8 = 6;
const IN_TABLE: u8 = 7;

/// The location of some values of one attribute.
#[derive(Debug)]
pub(crate) struct KeyEntry {
    pub(crate) scope: AttributeScope,
    pub(crate) name: String,
    /// The key's position in the column directory, which is the order in which keys were sent.
    pub(crate) order: u32,
    pub(crate) storage: KeyStorage,
}

#[derive(Debug)]
pub(crate) enum KeyStorage {
    /// A Parquet column with `count` values of one type.
    Column {
        kind: AttributeType,
        count: u64,
        stored: StoredColumn,
    },
    /// The values of a resource attribute, or a copy of the rare values of another attribute.
    Values(EncodedValues),
    /// The overflow column. Only a stripe without a scan index reads rare values from there.
    Overflow,
    /// A table that is read whole: that of the scopes, or of an opened block's resources.
    Table,
}

#[derive(Debug)]
pub(crate) enum EncodedValues {
    Inline(Bytes),
    /// A zstd frame in the block's `index` object.
    Stored(Extent),
}

impl EncodedValues {
    pub(crate) fn extent(&self) -> Option<Extent> {
        match self {
            Self::Inline(_) => None,
            Self::Stored(extent) => Some(*extent),
        }
    }

    pub(crate) fn load(&self, index: &FetchedRanges) -> Result<Bytes, Error> {
        match self {
            Self::Inline(bytes) => Ok(bytes.clone()),
            Self::Stored(extent) => Ok(decompress(PART, &index.get(&extent.range())?)?.into()),
        }
    }
}

#[derive(Debug)]
pub(super) enum KeyDirectory {
    Inline(Bytes),
    Buckets(Vec<Extent>),
}

impl KeyDirectory {
    /// Writes the buckets to `parts`, and their locations to `out`.
    pub(super) fn write(entries: &[KeyEntry], parts: &mut PartWriter, out: &mut ByteWriter) {
        let mut by_name = BTreeMap::<&str, ByteWriter>::new();
        for entry in entries {
            entry.encode(by_name.entry(&entry.name).or_default());
        }

        let sizes = by_name.iter().map(|(name, it)| name.len() + it.0.len());
        let size: usize = sizes.sum();
        let is_inline = size <= MAX_INLINE_DIRECTORY_BYTES;
        let count = if is_inline {
            1
        } else {
            size.div_ceil(BUCKET_BYTES)
        };

        let mut buckets = Vec::from_iter((0..count).map(|_| ByteWriter::default()));
        for (name, encoded) in by_name {
            let bucket = &mut buckets[bucket_of(name, count)];
            bucket.put_length_prefixed(name.as_bytes());
            bucket.put_length_prefixed(&encoded.0);
        }

        if is_inline {
            out.put_usize(0);
            out.put_length_prefixed(&buckets[0].0);
        } else {
            let extents = Vec::from_iter(buckets.iter().map(|it| parts.compress(&it.0)));
            super::put_extents(out, &extents);
        }
    }

    pub(super) fn read(input: &mut ByteReader<'_>, parts: PartReader) -> Result<Self, Error> {
        let buckets = parts.read_extents(input)?;
        if buckets.is_empty() {
            let bucket = Bytes::copy_from_slice(input.read_length_prefixed()?);
            return Ok(Self::Inline(bucket));
        }
        Ok(Self::Buckets(buckets))
    }

    /// Returns the buckets that can have `names`, or all buckets for `None`.
    pub(super) fn extents(&self, names: Option<&BTreeSet<&str>>) -> Vec<Extent> {
        let Self::Buckets(buckets) = self else {
            return Vec::new();
        };
        let Some(names) = names else {
            return buckets.clone();
        };

        let numbers = BTreeSet::from_iter(names.iter().map(|name| bucket_of(name, buckets.len())));
        numbers.into_iter().map(|at| buckets[at]).collect()
    }

    /// Calls `visit` with the entries of `names`, or with all entries for `None`. `fetched` must
    /// have their [buckets](Self::extents).
    pub(super) fn for_each_entry(
        &self,
        names: Option<&BTreeSet<&str>>,
        fetched: &FetchedRanges,
        mut visit: impl FnMut(EncodedEntry<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut buckets = Vec::new();
        if let Self::Inline(bucket) = self {
            buckets.push(bucket.clone());
        }
        for extent in self.extents(names) {
            buckets.push(decompress(PART, &fetched.get(&extent.range())?)?.into());
        }

        for bucket in &buckets {
            let mut keys = ByteReader::new(PART, bucket);
            while keys.remaining() > 0 {
                let name = keys.read_str()?;
                let mut entries = ByteReader::new(PART, keys.read_length_prefixed()?);
                if names.is_some_and(|names| !names.contains(name)) {
                    continue;
                }

                while entries.remaining() > 0 {
                    visit(EncodedEntry::read(name, bucket, &mut entries)?)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Inline(bucket) => bucket.len(),
            Self::Buckets(buckets) => size_of_val(&buckets[..]),
        }
    }
}

fn bucket_of(name: &str, buckets: usize) -> usize {
    crc32fast::hash(name.as_bytes()) as usize % buckets
}

impl KeyEntry {
    fn encode(&self, out: &mut ByteWriter) {
        let mut payload = ByteWriter::default();
        let storage = match &self.storage {
            KeyStorage::Column {
                kind,
                count,
                stored,
            } => {
                payload.put_varint(*count);
                payload.put_raw(&stored.encode());
                *kind as u8
            }
            KeyStorage::Values(EncodedValues::Inline(bytes)) => {
                payload.put_raw(bytes);
                INLINE_VALUES
            }
            KeyStorage::Values(EncodedValues::Stored(extent)) => {
                super::put_extent(&mut payload, *extent);
                STORED_VALUES
            }
            KeyStorage::Table => IN_TABLE,
            KeyStorage::Overflow => unreachable!("a scan index copies the rare values"),
        };

        out.put_byte(self.scope as u8 | storage << 4);
        out.put_varint(self.order.into());
        out.put_length_prefixed(&payload.0);
    }
}

/// An entry of a bucket whose storage is not decoded yet.
pub(super) struct EncodedEntry<'a> {
    pub(super) scope: AttributeScope,
    pub(super) name: &'a str,
    order: u32,
    storage: u8,
    bucket: &'a Bytes,
    payload: &'a [u8],
}

impl<'a> EncodedEntry<'a> {
    fn read(name: &'a str, bucket: &'a Bytes, input: &mut ByteReader<'a>) -> Result<Self, Error> {
        let byte = input.read_byte()?;
        let scope = AttributeScope::ALL.get(usize::from(byte & 0x0f));

        Ok(Self {
            scope: *scope.ok_or_else(|| input.corruption_error("a key has an unknown scope"))?,
            name,
            order: input.read_varint32()?,
            storage: byte >> 4,
            bucket,
            payload: input.read_length_prefixed()?,
        })
    }

    /// Decodes the entry of a stripe with `rows` rows.
    pub(super) fn decode(&self, rows: u32, parts: PartReader) -> Result<KeyEntry, Error> {
        let mut payload = ByteReader::new(PART, self.payload);
        let kind = AttributeType::ALL.get(usize::from(self.storage));
        let has_columns = self.scope.has_own_columns();

        let storage = match (kind, self.storage) {
            (Some(kind), _) if has_columns => KeyStorage::Column {
                kind: *kind,
                count: payload.read_varint()?,
                stored: StoredColumn::decode(payload.read_raw(payload.remaining())?, rows)?,
            },
            (_, INLINE_VALUES) => {
                KeyStorage::Values(EncodedValues::Inline(self.bucket.slice_ref(self.payload)))
            }
            (_, STORED_VALUES) => {
                KeyStorage::Values(EncodedValues::Stored(parts.read_extent(&mut payload)?))
            }
            (_, IN_TABLE) => KeyStorage::Table,
            _ => return Err(payload.corruption_error("a key has an unknown kind of storage")),
        };

        Ok(KeyEntry {
            scope: self.scope,
            name: self.name.to_owned(),
            order: self.order,
            storage,
        })
    }
}
