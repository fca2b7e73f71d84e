//! Verifies, decompresses and decodes fetched pages into span columns.

use std::collections::BTreeMap;
use std::ops::Range;

use arrow_array::RecordBatch;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ParquetRecordBatchReaderBuilder, RowSelection, RowSelectionPolicy,
};
use parquet::basic::Encoding;
use takt_model::SpanId;
use takt_trace::{Column, NO_ROW, Projection, SpanColumns, SparseColumn};

use super::columns::SpanColumnFiller;
use super::decompress::{decompress_page, page_body};
use super::dictionary::DictionaryDecoder;
use super::fetch::{FetchedRanges, VerifiedPages};
use super::projection::ColumnPages;
use super::values::ColumnValues;
use super::{NativeBlock, columns, times};
use crate::index::column_directory::{AttributeScope, ColumnEncoding};
use crate::index::groups::PageInfo;
use crate::layout::{ColumnAccessor, ColumnSource, LeafContent};
use crate::pages::PageLocation;
use crate::{Error, RowSelector};

/// A nonzero stand-in for the parent ID, used when the projection has [`Column::IsRoot`] but the span IDs were not read.
const PLACEHOLDER_PARENT: SpanId = SpanId([u8::MAX; 8]);

impl NativeBlock {
    /// Decodes the projected columns of a row group, or of its `rows`, which must begin and end at trace boundaries.
    /// The result always includes the `trace` column and the tables of traces, resources and scopes.
    ///
    /// # Errors
    /// When bytes are missing or damaged, or the ranges of `rows` do not ascend or cut a trace.
    pub fn decode(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
        bytes: &FetchedRanges,
    ) -> Result<SpanColumns, Error> {
        let row_ranges = &self.row_ranges(group, rows)?[..];
        let by_row = self.must_derive_parent_ids(projection);
        let projection = &*self.projection_with_dependencies(projection);
        let mut out = self.columns_from_index(group, projection, row_ranges)?;
        let reading = RowGroupReader {
            opened: self,
            group,
            row_ranges,
            bytes,
        };
        let mut stored_parents = Vec::new();
        let target = SpanColumnFiller {
            out: &mut out,
            catalogue: &self.catalogue,
            projection,
            stored_parents: &mut stored_parents,
        };
        let leaves = self.required_leaves(group, projection, row_ranges)?;
        reading.fill_columns(&leaves, target)?;
        columns::fix_negative_durations(&mut out);
        if by_row {
            let mut stored = stored_parents.into_iter().peekable();
            for (row, parent) in out.parent.iter().enumerate() {
                let is_stored = stored.next_if(|it| *it as usize == row).is_some();
                if *parent != NO_ROW && !is_stored {
                    out.parent_id[row] = *out
                        .span_id
                        .get(*parent as usize)
                        .unwrap_or(&PLACEHOLDER_PARENT);
                }
            }
        }
        Ok(out)
    }

    fn choose_decoder(&self, group: usize, at: usize) -> PageDecoder {
        let leaf = &self.layout.leaves[at];
        let mut encodings = self.parquet().row_group(group).column(at).encodings();
        if let LeafContent::Fixed(AttributeScope::Span, fixed) = leaf.content
            && let ColumnSource::U64(part) = &fixed.source
            && encodings.any(|it| it == Encoding::BYTE_STREAM_SPLIT)
        {
            return PageDecoder::Times(part);
        }
        match (self.catalogue.codings[at], leaf.parent_list()) {
            (ColumnEncoding::Dictionary, None) => PageDecoder::Dictionary,
            _ => PageDecoder::Parquet,
        }
    }

    /// Creates the `SpanColumns` for `row_ranges` with only the data that the index provides, without reading any page.
    fn columns_from_index(
        &self,
        group: usize,
        projection: &Projection,
        row_ranges: &[Range<u32>],
    ) -> Result<SpanColumns, Error> {
        let (mut traces, mut ends_before) = (Vec::new(), SparseColumn::default());
        let (mut passed, mut taken) = (0, 0);
        for rows in row_ranges {
            traces.push(self.traces_in_rows(group, rows)?);
            let Range { start, end } = *rows;
            if start < std::mem::replace(&mut passed, end) {
                return Err(Error::Rows { group, start, end });
            }
            if projection.has(&Column::Rest) {
                let first = self.group_starts[group].1;
                let within = values_in_range(&self.ends_before, first + start..first + end);
                within.for_each(|(row, nanos)| ends_before.push(taken + row, nanos));
            }
            taken += end - start;
        }
        let mut out = columns::columns_from_trace_index(&self.traces, &traces, taken as usize);
        out.resources = self.resources.clone();
        out.scopes = self.scopes.clone();
        out.ends_before = ends_before;
        Ok(out)
    }
}

enum PageDecoder {
    /// The fast decoder for start times and durations, with the accessor of the field to fill.
    Times(&'static ColumnAccessor<Vec<u64>>),
    Dictionary,
    Parquet,
}

/// Decodes selected rows of one row group from fetched pages.
struct RowGroupReader<'a> {
    opened: &'a NativeBlock,
    group: usize,
    row_ranges: &'a [Range<u32>],
    bytes: &'a FetchedRanges,
}

impl RowGroupReader<'_> {
    fn fill_columns(
        &self,
        leaves: &[(usize, ColumnPages)],
        mut target: SpanColumnFiller<'_>,
    ) -> Result<(), Error> {
        let (opened, group, row_ranges) = (self.opened, self.group, self.row_ranges);
        let batch = self.read_record_batch(leaves)?;
        if let Some(batch) = &batch {
            target.fill_owning_span_rows(batch);
        }
        for (at, pages) in leaves {
            let leaf = &opened.layout.leaves[*at];
            let values = match opened.choose_decoder(group, *at) {
                PageDecoder::Times(part) => {
                    let mut all = Vec::with_capacity(target.out.len());
                    self.for_each_page(*at, pages, |page, content| {
                        (!page.dictionary).then_some(())?;
                        times::decode_page(&content, &page.rows, row_ranges, &mut all)
                    })?;
                    *(part.of_mut)(target.out) = all;
                    continue;
                }
                PageDecoder::Dictionary => {
                    let mut coded = DictionaryDecoder::new(leaf.nullable, target.out.len());
                    self.for_each_page(*at, pages, |page, content| match page.dictionary {
                        true => coded.set_dictionary(content),
                        false => coded.decode_page(&content, &page.rows, row_ranges),
                    })?;
                    Some(ColumnValues::Dictionary(coded))
                }
                PageDecoder::Parquet => batch
                    .as_ref()
                    .and_then(|batch| columns::leaf_array(batch, leaf))
                    .map(ColumnValues::Array),
            };
            let filled = values.ok_or("the column's values are missing after decoding");
            let filled = filled.and_then(|values| target.fill_leaf(leaf, values));
            filled.map_err(|reason| Error::Data {
                column: leaf.name.clone(),
                group,
                why: reason,
            })?;
        }
        Ok(())
    }

    /// Decodes the `leaves` that have no custom decoder with the `parquet` crate. Returns `None` if there are no such leaves.
    fn read_record_batch(
        &self,
        leaves: &[(usize, ColumnPages)],
    ) -> Result<Option<RecordBatch>, Error> {
        let (opened, group) = (self.opened, self.group);
        let (mut selected, mut pages) = (Vec::new(), BTreeMap::new());
        for (at, column_pages) in leaves {
            if matches!(opened.choose_decoder(group, *at), PageDecoder::Parquet) {
                selected.push(*at);
                for (info, page) in column_pages {
                    let bytes = self.verify_and_decompress(*at, *info, page)?;
                    pages.insert(page.bytes.start, bytes);
                }
            }
        }
        if selected.is_empty() {
            return Ok(None);
        }
        let failed = |source| Error::DataDecode { group, source };
        let ranges = self.row_ranges.iter();
        let ranges = ranges.map(|it| it.start as usize..it.end as usize);
        let selection =
            RowSelection::from_consecutive_ranges(ranges, opened.groups[group].rows as usize);
        let count = selection.row_count();
        let mask = ProjectionMask::leaves(opened.parquet.parquet_schema(), selected);
        let file_size = opened.meta.size;
        let pages = VerifiedPages { file_size, pages };
        let mut reader =
            ParquetRecordBatchReaderBuilder::new_with_metadata(pages, opened.parquet.clone())
                .with_row_groups(vec![group])
                .with_projection(mask)
                .with_row_selection(selection)
                // A mask would make the reader decode the pages between the selected rows, which were not fetched.
                .with_row_selection_policy(RowSelectionPolicy::Selectors)
                .with_batch_size(count)
                .build()
                .map_err(failed)?;
        match reader.next() {
            Some(Ok(batch)) if batch.num_rows() == count => Ok(Some(batch)),
            Some(Err(error)) => Err(failed(error.into())),
            Some(Ok(_)) | None => Err(Error::Footer("a row group has fewer rows than it declares")),
        }
    }

    /// Verifies and decompresses each page of a column, and passes its body to `take`, which returns `None` for a malformed page.
    fn for_each_page(
        &self,
        leaf: usize,
        pages: &ColumnPages,
        mut take: impl FnMut(&PageLocation, Bytes) -> Option<()>,
    ) -> Result<(), Error> {
        for (info, page) in pages {
            let content = page_body(&self.verify_and_decompress(leaf, *info, page)?);
            let taken = content.and_then(|content| take(page, content));
            taken.ok_or_else(|| {
                self.page_error(
                    leaf,
                    page,
                    "a page does not have the number of rows that it declares",
                )
            })?;
        }
        Ok(())
    }

    fn verify_and_decompress(
        &self,
        leaf: usize,
        info: PageInfo,
        page: &PageLocation,
    ) -> Result<Bytes, Error> {
        let stored = self.bytes.get(&page.bytes)?;
        if crc32fast::hash(&stored) != info.crc {
            return Err(self.page_error(leaf, page, "the checksum of a page does not match"));
        }
        let is_packed = self.opened.compressed[self.group][leaf];
        let plain = decompress_page(stored, is_packed);
        plain.ok_or_else(|| self.page_error(leaf, page, "a page cannot be decompressed"))
    }

    fn page_error(&self, leaf: usize, page: &PageLocation, reason: &'static str) -> Error {
        Error::Page {
            at: page.bytes.start,
            column: self.opened.layout.leaves[leaf].name.clone(),
            group: self.group,
            why: reason,
        }
    }
}

/// Returns the entries of a sparse column that lie in `rows`, with row numbers relative to `rows.start`.
fn values_in_range(all: &SparseColumn<u64>, rows: Range<u32>) -> impl Iterator<Item = (u32, u64)> {
    let position = |row| all.rows.partition_point(|known| *known < row);
    (position(rows.start)..position(rows.end))
        .map(move |at| (all.rows[at] - rows.start, all.values[at]))
}
