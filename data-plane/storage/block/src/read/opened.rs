//! Reads the row groups of an opened block, whose index and footer locate every column.

use std::ops::Range;
use std::sync::Arc;

use parquet::basic::Compression;
use takt_trace::{Projection, SpanColumns};

use super::plan::{RowGroupSource, Tables};
use crate::index::column_directory::{AttributeScope, ValueStorage};
use crate::layout::LeafContent;
use crate::scan::column::StoredColumn;
use crate::scan::keys::{KeyEntry, KeyStorage};
use crate::{
    ColumnScan, Error, Extent, FetchedRanges, KeyNames, NativeBlock, RowSelector, ScanRead,
    ScanRequest, ScanRows, pages,
};

impl NativeBlock {
    /// Plans a read of a row group.
    ///
    /// # Errors
    /// When the row group does not exist, or the footer is damaged.
    pub fn plan(
        &self,
        group: usize,
        request: &ScanRequest,
        rows: ScanRows,
    ) -> Result<ScanRead, Error> {
        let bounds = self.bounds.get(group).ok_or(Error::NoGroup(group))?;
        let source = RowGroupSource {
            group,
            rows: self.groups[group].rows,
            omits_parent_ids: self.meta.takt.version >= 2,
            tables: Tables::Loaded {
                tables: Arc::clone(&self.tables),
                bounds: Arc::clone(bounds),
                first_row: self.group_starts[group].1,
            },
        };

        let leaves = || self.layout.leaves.iter().enumerate();
        let fixed = leaves().filter(|(_, leaf)| matches!(leaf.content, LeafContent::Fixed(..)));
        let fixed = Vec::from_iter(fixed.map(|(at, _)| at));
        let keys = self.key_entries(group, request)?;
        let mut read = ScanRead::new(source, request, rows, keys, |at| {
            self.locate_column(group, fixed[at])
        })?;

        for (at, leaf) in leaves() {
            if let LeafContent::Overflow(scope) = leaf.content {
                read.add_overflow_column(scope, || self.locate_column(group, at))?;
            }
        }
        Ok(read)
    }

    /// Returns the locations of the attributes that `request` includes.
    fn key_entries(&self, group: usize, request: &ScanRequest) -> Result<Vec<KeyEntry>, Error> {
        let is_wanted = |scope, name| request.has_all_keys(scope) || request.names(scope, name);
        let entry = |scope, order: usize, storage| KeyEntry {
            scope,
            name: self.keys(scope)[order].name.clone(),
            order: u32::try_from(order).unwrap_or(u32::MAX),
            storage,
        };

        let mut entries = Vec::new();
        for (at, leaf) in self.layout.leaves.iter().enumerate() {
            let LeafContent::Attr(scope, order, kind) = leaf.content else {
                continue;
            };

            let key = &self.keys(scope)[order];
            let count = key.count_of(kind);
            if count > 0 && scope.has_own_columns() && is_wanted(scope, &key.name) {
                let storage = KeyStorage::Column {
                    kind,
                    count,
                    stored: self.locate_column(group, at)?,
                };
                entries.push(entry(scope, order, storage));
            }
        }

        for scope in AttributeScope::ALL {
            for (order, key) in self.keys(scope).iter().enumerate() {
                let is_rare = key
                    .types
                    .iter()
                    .any(|it| it.storage == ValueStorage::Overflow);
                if !key.has_values() || !is_wanted(scope, &key.name) {
                    continue;
                }

                if !scope.has_own_columns() {
                    entries.push(entry(scope, order, KeyStorage::Table));
                } else if is_rare {
                    entries.push(entry(scope, order, KeyStorage::Overflow));
                }
            }
        }
        Ok(entries)
    }

    fn locate_column(&self, group: usize, leaf: usize) -> Result<StoredColumn, Error> {
        let data_end = self.meta.parquet_metadata_range().start;
        let pages = pages::locate_pages(&self.parquet, data_end, group, leaf)?;
        let infos = &self.groups[group].pages[leaf];
        if infos.len() != pages.len() {
            return Err(Error::Footer(
                "the number of pages does not match the number of checksums",
            ));
        }

        let is_compressed = match self.parquet.row_group(group).column(leaf).compression() {
            Compression::UNCOMPRESSED => false,
            Compression::ZSTD(_) => true,
            _ => return Err(Error::Footer("a column has an unknown compression")),
        };
        Ok(StoredColumn::from_pages(&pages, infos, is_compressed))
    }

    /// Returns all attribute keys of the block.
    #[must_use]
    pub fn key_names(&self) -> KeyNames {
        let mut names = KeyNames::default();
        for scope in AttributeScope::ALL {
            for key in self.keys(scope).iter().filter(|key| key.has_values()) {
                names.insert(scope, &key.name);
            }
        }
        names
    }

    /// Returns the byte ranges of `data.parquet` that [`NativeBlock::decode`] needs, sorted and
    /// with adjacent ranges merged.
    ///
    /// # Errors
    /// When the row group does not exist, or the ranges of `rows` do not ascend or split a trace.
    pub fn byte_ranges(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Result<Vec<Range<u64>>, Error> {
        let extents = self.plan_traces(group, projection, rows)?.data_extents();
        let ranges = extents.iter().map(Extent::range).collect();
        Ok(pages::coalesce_ranges(ranges, 0))
    }

    /// Decodes the projected columns of a row group, or of some of its traces. The result always
    /// includes the `trace` column and the tables of traces, resources and scopes.
    ///
    /// # Errors
    /// As [`NativeBlock::byte_ranges`], and when bytes are missing or damaged.
    pub fn decode(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
        bytes: &FetchedRanges,
    ) -> Result<SpanColumns, Error> {
        let read = self.plan_traces(group, projection, rows)?;
        for extent in read.data_extents() {
            read.verify_data(extent, &bytes.get(&extent.range())?)?;
        }

        let index = FetchedRanges::default();
        let mut spans = ColumnScan::new(&read, &index, bytes)?.finish()?;
        spans.add_trace_details(&self.tables.traces)?;
        Ok(spans.columns)
    }

    /// Plans a read of whole traces.
    fn plan_traces(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Result<ScanRead, Error> {
        let request = ScanRequest {
            has_whole_resources: true,
            ..ScanRequest::new(projection.clone())
        };
        let RowSelector::Ranges(ranges) = rows else {
            return self.plan(group, &request, ScanRows::default());
        };

        let known = self.groups.get(group).ok_or(Error::NoGroup(group))?;
        let is_boundary = |row: u32| {
            let first_rows = &self.tables.traces.first;
            row <= known.rows
                && first_rows
                    .binary_search(&(self.group_starts[group].1 + row))
                    .is_ok()
        };

        let mut passed = 0;
        for &Range { start, end } in ranges {
            if start < passed || end < start || !is_boundary(start) || !is_boundary(end) {
                return Err(Error::Rows { group, start, end });
            }
            passed = end;
        }

        let rows = ranges.iter().cloned().flatten().collect();
        self.plan(group, &request, Some(rows).into())
    }
}
