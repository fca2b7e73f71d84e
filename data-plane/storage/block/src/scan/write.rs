//! Builds the scan index of a stripe.

use parquet::basic::Compression;
use parquet::file::metadata::ParquetMetaData;
use takt_trace::SpanColumns;
use zstd::bulk::Compressor;

use super::column::StoredColumn;
use super::key_sets::KeySets;
use super::keys::{EncodedValues, KeyDirectory, KeyEntry, KeyStorage, MAX_INLINE_VALUE_BYTES};
use super::services::ServiceSet;
use super::{IndexParts, PartWriter, VERSION, coarse, rare_values};
use crate::codec::ByteWriter;
use crate::extent::{compress, compress_symbols};
use crate::index::column_directory::{AttributeScope, ColumnDirectory, ValueStorage};
use crate::index::groups::RowGroupMeta;
use crate::index::{SectionExtents, tables};
use crate::layout::{ColumnLayout, LeafContent};
use crate::pages::locate_pages;
use crate::write::PAGE_ROWS;
use crate::{Error, Extent};

/// A stripe whose Parquet file and index are encoded.
pub(crate) struct EncodedStripe<'a> {
    pub(crate) spans: &'a SpanColumns,
    pub(crate) catalogue: &'a ColumnDirectory,
    pub(crate) layout: &'a ColumnLayout,
    pub(crate) data: &'a [u8],
    pub(crate) footer: &'a ParquetMetaData,
    pub(crate) group: &'a RowGroupMeta,
    pub(crate) index_size: u64,
    pub(crate) sections: SectionExtents,
}

/// The scan index of a stripe, with the parts that it refers to.
#[derive(Debug)]
pub(crate) struct EncodedScanIndex {
    /// The bytes that must directly follow the stripe's index.
    pub(crate) parts: Vec<u8>,
    pub(crate) index: Vec<u8>,
    /// The location of the trace table within the stripe's index.
    pub(crate) traces: Extent,
}

impl EncodedStripe<'_> {
    pub(crate) fn encode_scan_index(&self) -> Result<EncodedScanIndex, Error> {
        let spans = self.spans;
        let sections = &self.sections;
        let mut out = ByteWriter::default();
        let mut parts = PartWriter {
            index_size: self.index_size,
            bytes: Vec::new(),
            zstd: Compressor::default(),
        };
        out.put_varint(VERSION);

        let runs = spans.traces.spans.chunk_by(|one, next| one == next);
        out.put_usize(runs.clone().count());
        for run in runs {
            out.put_varint(run[0].into());
            out.put_usize(run.len());
        }

        out.put_usize(spans.len().div_ceil(PAGE_ROWS));
        for services in ServiceSet::by_page(spans) {
            out.put_raw(&services.0);
        }

        let [powers, fractions] = coarse::encode_durations(&spans.duration);
        let starts = coarse::encode_starts(&spans.start).map(|it| parts.frame(&it));
        let index_parts = IndexParts {
            trace_ids: sections.trace_ids.clone(),
            services: sections.services,
            resource_details: sections.resource_details,
            scopes: sections.scopes,
            ends: sections.ends,
            fine_durations: Some(parts.append(&compress_symbols(&fractions))),
            coarse_durations: parts.append(&compress_symbols(&powers)),
            coarse_starts: parts.append(&starts.concat()),
            roots: parts.compress(&coarse::encode_roots(&spans.parent_id)),
            extra_fields: sections.extra_fields,
        };
        index_parts.put(&mut out);

        for (at, leaf) in self.layout.leaves.iter().enumerate() {
            match leaf.content {
                LeafContent::Fixed(_, fixed) if fixed.part_of.is_empty() => out.put_usize(0),
                LeafContent::Fixed(..) => out.put_length_prefixed(&self.column(at)?.encode()),
                LeafContent::Attr(..) | LeafContent::Overflow(_) => {}
            }
        }

        let mut keys = self.column_entries()?;
        for scope in AttributeScope::ALL {
            keys.extend(self.other_entries(scope, &mut parts));
        }
        KeyDirectory::write(&keys, &mut parts, &mut out);
        KeySets::write(spans, &mut parts, &mut out);

        Ok(EncodedScanIndex {
            parts: parts.bytes,
            index: compress(&out.0),
            traces: sections.traces,
        })
    }

    /// Returns the entries of the attribute columns that have values, and that readers decode.
    fn column_entries(&self) -> Result<Vec<KeyEntry>, Error> {
        let mut entries = Vec::new();
        for (at, leaf) in self.layout.leaves.iter().enumerate() {
            let LeafContent::Attr(scope, order, kind) = leaf.content else {
                continue;
            };

            let key = &self.catalogue.scope_keys(scope)[order];
            let count = key.count_of(kind);
            if count > 0 && scope.has_own_columns() {
                entries.push(KeyEntry {
                    scope,
                    name: key.name.clone(),
                    order: u32::try_from(order).unwrap_or(u32::MAX),
                    storage: KeyStorage::Column {
                        kind,
                        count,
                        stored: self.column(at)?,
                    },
                });
            }
        }
        Ok(entries)
    }

    /// Returns the entries of the values of `scope` that readers do not get from columns.
    fn other_entries(&self, scope: AttributeScope, parts: &mut PartWriter) -> Vec<KeyEntry> {
        let keys = self.catalogue.scope_keys(scope).iter();
        let columns = &scope.attr_table(self.spans).columns;
        let owners = match scope {
            AttributeScope::Event => Some(&self.spans.events.span[..]),
            AttributeScope::Link => Some(&self.spans.links.span[..]),
            _ => None,
        };

        let mut entries = Vec::new();
        for (order, (key, column)) in (0_u32..).zip(keys.zip(columns)) {
            let mut types = key.types.iter();
            let storage = match scope {
                _ if !key.has_values() => continue,
                AttributeScope::Instrumentation => KeyStorage::Table,
                AttributeScope::Resource => {
                    let mut encoded = ByteWriter::default();
                    tables::put_key_column(&mut encoded, column);
                    inline_or(encoded.0, |_| self.sections.resource_keys[order as usize])
                }
                _ if types.any(|typed| typed.storage == ValueStorage::Overflow) => {
                    let encoded = rare_values::encode(key, column, owners);
                    inline_or(encoded, |bytes| parts.compress(bytes))
                }
                _ => continue,
            };

            entries.push(KeyEntry {
                scope,
                name: key.name.clone(),
                order,
                storage,
            });
        }
        entries
    }

    fn column(&self, leaf: usize) -> Result<StoredColumn, Error> {
        let pages = locate_pages(self.footer, self.data.len() as u64, 0, leaf)?;
        let compression = self.footer.row_group(0).column(leaf).compression();
        let is_compressed = compression != Compression::UNCOMPRESSED;

        let mut column = StoredColumn::from_pages(&pages, &self.group.pages[leaf], is_compressed);
        column.join_small_pages(self.data);
        Ok(column)
    }
}

/// Keeps small values in their key's entry. `store` returns the location of larger ones.
fn inline_or(encoded: Vec<u8>, store: impl FnOnce(&[u8]) -> Extent) -> KeyStorage {
    KeyStorage::Values(if encoded.len() <= MAX_INLINE_VALUE_BYTES {
        EncodedValues::Inline(encoded.into())
    } else {
        EncodedValues::Stored(store(&encoded))
    })
}
