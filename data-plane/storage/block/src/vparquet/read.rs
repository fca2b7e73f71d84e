//! Opens a vParquet block in two steps, and reads it in groups of traces that fit in memory, regardless of its row groups.

mod otlp;
mod projection;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use parquet::column::reader::{ColumnReader, get_column_reader};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::SchemaDescriptor;
use takt_model::{BlockFormat, TraceId};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, SpanColumns};

use super::checksums::PageChecksums;
use super::schema::{LeafId, VparquetSchema};
use super::table::ShreddedTable;
use crate::pages::{self, PageLocation};
use crate::{BlockMeta, Error, FetchedRanges, RowSelector, TraceLocation};
use projection::ColumnSelection;

/// Number of traces that are converted from Parquet to span columns at a time.
const BATCH: usize = 256;

/// The parsed footer of a vParquet block, with a validated schema. This is the first of the two steps to open the block.
#[derive(Debug)]
pub struct VparquetFooter {
    meta: BlockMeta,
    schema: VparquetSchema,
    parquet: ParquetMetaData,
    /// For each leaf column of `schema`, its column index in the file.
    column_indexes: Vec<usize>,
    /// Empty until [`VparquetFooter::open`] reads them.
    checksums: PageChecksums,
}

/// An open vParquet block. Each Parquet row is one trace.
#[derive(Debug)]
pub struct VparquetBlock {
    file: VparquetFooter,
    /// The IDs of all traces, in ascending order.
    ids: Vec<TraceId>,
    starts: Vec<u64>,
    /// The number of the first trace in each group, followed by the total number of traces.
    group_starts: Vec<u32>,
    spans: Vec<u32>,
}

impl VparquetFooter {
    /// Returns the byte range at the end of `data.parquet` that [`VparquetFooter::parse`] needs.
    #[must_use]
    pub fn byte_range(meta: &BlockMeta) -> Range<u64> {
        meta.size.saturating_sub(u64::from(meta.footer_size) + 8)..meta.size
    }

    /// Parses the footer of a vParquet block and validates its schema.
    ///
    /// # Errors
    /// When the footer is damaged, or its columns do not match the format and dedicated columns that `meta` declares.
    pub fn parse(meta: BlockMeta, footer: &Bytes) -> Result<Self, Error> {
        let parquet = catch_parquet_panic(|| {
            let mut reader = ParquetMetaDataReader::new();
            reader.try_parse_sized(footer, meta.size)?;
            reader.finish()
        });
        let parquet = parquet.map_err(Error::FooterDecode)?;
        let is_v5 = meta.block_format() == BlockFormat::Vparquet5;
        let schema = VparquetSchema::new(is_v5, &meta.dedicated_columns);
        let found = parquet.file_metadata().schema_descr().columns();
        let expected = SchemaDescriptor::new(Arc::clone(&schema.parquet));
        let column_indexes = expected.columns().iter().map(|expected| {
            let number = found.iter().position(|found| {
                found.path() == expected.path()
                    && found.physical_type() == expected.physical_type()
                    && found.max_def_level() == expected.max_def_level()
                    && found.max_rep_level() == expected.max_rep_level()
            });
            number.ok_or_else(|| Error::Schema(expected.path().string(), meta.format.clone()))
        });
        let column_indexes = column_indexes.collect::<Result<_, _>>()?;
        let footer = Self {
            meta,
            schema,
            parquet,
            column_indexes,
            checksums: PageChecksums::default(),
        };
        footer
            .find_undeclared_column()
            .map_or(Ok(footer), |column| Err(Error::Dedicated(column)))
    }

    /// Returns the path of a dedicated column that has values but is not declared in `meta.json`, if there is one.
    fn find_undeclared_column(&self) -> Option<String> {
        let known =
            ColumnSelection::from_projection(&Projection::All).required_leaves(&self.schema);
        let known: Vec<usize> = known
            .iter()
            .map(|leaf| self.column_indexes[leaf.0])
            .collect();
        let mut columns = self
            .parquet
            .row_groups()
            .iter()
            .flat_map(|group| group.columns().iter().enumerate());
        let (_, column) = columns.find(|(number, column)| {
            let nulls = column.statistics().and_then(|it| it.null_count_opt());
            !known.contains(number)
                && column
                    .column_path()
                    .parts()
                    .iter()
                    .any(|part| part == "DedicatedAttributes")
                && nulls.is_some_and(|nulls| nulls < column.num_values().unsigned_abs())
        })?;
        Some(column.column_path().string())
    }

    /// Returns the byte ranges that [`VparquetFooter::open`] needs: the trace-level columns and the page index.
    ///
    /// # Errors
    /// When the footer has no page index or points outside the file.
    pub fn ranges_needed_to_open(&self) -> Result<Vec<Range<u64>>, Error> {
        let tail = self.parquet_metadata_range()?;
        let mut ranges = Vec::new();
        for group in 0..self.parquet.num_row_groups() {
            for leaf in self.trace_level_columns() {
                let column = self.column_chunk(group, leaf);
                ranges.push(pages::column_chunk_range(column, tail.start)?);
            }
        }
        ranges.push(tail);
        Ok(pages::coalesce_ranges(ranges, 0))
    }

    /// Opens the block by reading the page index and each trace's ID, start time and span count.
    ///
    /// # Errors
    /// When bytes are missing or damaged, or the traces are not sorted by ID.
    pub fn open(mut self, bytes: &FetchedRanges) -> Result<VparquetBlock, Error> {
        let tail = bytes.get(&self.parquet_metadata_range()?)?;
        let indexed = catch_parquet_panic(|| Ok(pages::parse_footer(&tail, self.meta.size)));
        self.parquet = indexed.map_err(Error::FooterDecode)??;
        self.checksums = PageChecksums::from_tail(&self.meta, &self.parquet, &tail)?;
        let count = u32::try_from(self.parquet.file_metadata().num_rows());
        let count = count.map_err(|_| Error::Footer("a row number does not fit 32 bits"))?;
        let (mut ids, mut starts, mut spans) = (Vec::new(), Vec::new(), Vec::new());
        let trace = &self.schema.trace;
        self.for_each_column_batch(
            &self.trace_level_columns(),
            0..count,
            bytes,
            |table, batch| {
                for at in 0..batch.len() {
                    let id = table.bytes_at(trace.id, at).try_into();
                    ids.push(TraceId(
                        id.map_err(|_| Error::Traces("a trace id is not 16 bytes long"))?,
                    ));
                    starts.push(table.number_at(trace.start, at));
                    let services = table.item_range(trace.services.list, at);
                    spans.push(
                        services
                            .map(|it| table.number_at(trace.services.spans, it))
                            .sum::<u64>(),
                    );
                }
                Ok(())
            },
        )?;
        if ids.len() != count as usize || !ids.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(Error::Traces("trace ids are duplicated or not sorted"));
        }
        let groups = self.meta.max_row_group_count().min(count.max(1));
        let first = |group| u64::from(count) * u64::from(group) / u64::from(groups);
        let group_starts: Vec<u32> = (0..=groups)
            .map(|group| saturating_u32(first(group)))
            .collect();
        let of_group =
            |ends: &[u32]| saturating_u32(spans[ends[0] as usize..ends[1] as usize].iter().sum());
        ids.shrink_to_fit();
        starts.shrink_to_fit();
        Ok(VparquetBlock {
            spans: group_starts.windows(2).map(of_group).collect(),
            file: self,
            ids,
            starts,
            group_starts,
        })
    }

    fn trace_level_columns(&self) -> [LeafId; 3] {
        let trace = &self.schema.trace;
        [trace.id, trace.start, trace.services.spans]
    }

    /// Returns the byte range from the start of the page index to the end of the file.
    fn parquet_metadata_range(&self) -> Result<Range<u64>, Error> {
        Ok(pages::offset_index_start(&self.parquet, self.meta.size)?..self.meta.size)
    }

    /// Returns, for each Parquet row group that overlaps `traces`, its index, its first trace number and the overlapping rows.
    fn row_groups(&self, traces: Range<u32>) -> impl Iterator<Item = (usize, u32, Range<u32>)> {
        let mut next = 0_u32;
        let groups = self.parquet.row_groups().iter().enumerate();
        groups.filter_map(move |(number, group)| {
            let first = next;
            next = first.saturating_add(u32::try_from(group.num_rows()).unwrap_or(u32::MAX));
            let (start, end) = (traces.start.max(first), traces.end.min(next));
            (start < end).then(|| (number, first, start - first..end - first))
        })
    }

    /// Returns the pages of a column that overlap `rows` of a row group, starting with the dictionary page, if any.
    fn pages_for_rows(
        &self,
        group: usize,
        leaf: LeafId,
        rows: &Range<u32>,
    ) -> Result<Vec<PageLocation>, Error> {
        let mut pages = pages::locate_pages(
            &self.parquet,
            self.meta.size,
            group,
            self.column_indexes[leaf.0],
        )?;
        pages.retain(|page| page.rows.start < rows.end && rows.start < page.rows.end);
        Ok(pages)
    }

    /// Reads the columns `leaves` for `traces` in batches, and calls `take` with each batch and its trace numbers.
    fn for_each_column_batch(
        &self,
        leaves: &[LeafId],
        traces: Range<u32>,
        bytes: &FetchedRanges,
        mut take: impl FnMut(&ShreddedTable<'_>, Range<usize>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for (group, first, rows) in self.row_groups(traces) {
            let columns = leaves
                .iter()
                .map(|leaf| self.column_reader(group, *leaf, &rows, bytes));
            let mut columns: Vec<ColumnReader> = columns.collect::<Result<_, _>>()?;
            let (start, end) = ((first + rows.start) as usize, (first + rows.end) as usize);
            for start in (start..end).step_by(BATCH) {
                let batch = start..end.min(start + BATCH);
                let mut table = ShreddedTable::new(&self.schema, batch.len());
                for (leaf, column) in leaves.iter().zip(&mut columns) {
                    let read = catch_parquet_panic(|| table.read_column(*leaf, column));
                    read.map_err(|source| self.column_error(group, *leaf, source))?;
                }
                take(&table, batch)?;
            }
        }
        Ok(())
    }

    /// Creates a column reader over only the pages that overlap `rows`, positioned at the first of those rows.
    fn column_reader(
        &self,
        group: usize,
        leaf: LeafId,
        rows: &Range<u32>,
        bytes: &FetchedRanges,
    ) -> Result<ColumnReader, Error> {
        let pages = self.pages_for_rows(group, leaf, rows)?;
        for page in &pages {
            let at = page.bytes.start;
            if self.checksums.is_damaged(at, &bytes.get(&page.bytes)?) {
                return Err(Error::Page {
                    at,
                    column: self.column_chunk(group, leaf).column_path().string(),
                    group,
                    why: "the checksum of a page does not match",
                });
            }
        }
        let first = pages.iter().find(|page| !page.dictionary);
        let before = first.map_or(0, |page| rows.start - page.rows.start) as usize;
        let ranges = pages::coalesce_ranges(pages.into_iter().map(|it| it.bytes).collect(), 0);
        let parts: Vec<Bytes> = ranges
            .iter()
            .map(|range| bytes.get(range))
            .collect::<Result<_, _>>()?;
        let pages = match &parts[..] {
            [whole] => whole.clone(),
            parts => parts.concat().into(),
        };
        let stored = self.column_chunk(group, leaf);
        let column = catch_parquet_panic(|| {
            let chunk = ColumnChunkMetaData::builder(stored.column_descr_ptr())
                .set_compression(stored.compression())
                .set_total_compressed_size(pages.len().try_into()?)
                .build()?;
            let pages = SerializedPageReader::new(Arc::new(pages), &chunk, rows.len(), None)?;
            let mut column = get_column_reader(stored.column_descr_ptr(), Box::new(pages));
            skip_rows(&mut column, before).map(|_| column)
        });
        column.map_err(|source| self.column_error(group, leaf, source))
    }

    fn column_chunk(&self, group: usize, leaf: LeafId) -> &ColumnChunkMetaData {
        let group = self.parquet.row_group(group);
        group.column(self.column_indexes[leaf.0])
    }

    fn column_error(&self, group: usize, leaf: LeafId, source: ParquetError) -> Error {
        Error::Column {
            column: self.column_chunk(group, leaf).column_path().string(),
            group,
            source,
        }
    }
}

impl VparquetBlock {
    #[must_use]
    pub fn meta(&self) -> &BlockMeta {
        &self.file.meta
    }

    pub(crate) fn parquet(&self) -> &ParquetMetaData {
        &self.file.parquet
    }

    pub(crate) fn memory(&self) -> usize {
        let columns = 1000 * self.file.column_indexes.len();
        self.ids.len() * (size_of::<TraceId>() + size_of::<u64>())
            + self.file.parquet.memory_size()
            + self.file.checksums.memory()
            + columns
    }

    pub(crate) fn group_count(&self) -> usize {
        self.spans.len()
    }

    /// Returns the number of spans in a group, according to the `ServiceStats` column of the group's traces.
    pub(crate) fn group_span_count(&self, group: usize) -> u32 {
        self.spans.get(group).copied().unwrap_or(0)
    }

    pub(crate) fn row_group_trace_range(&self, group: usize) -> Range<u32> {
        let ends = self.group_starts.get(group..group + 2);
        ends.map_or(0..0, |ends| ends[0]..ends[1])
    }

    pub(crate) fn trace_ids(&self) -> &[TraceId] {
        &self.ids
    }

    pub(crate) fn trace_starts(&self) -> &[u64] {
        &self.starts
    }

    pub(crate) fn find(&self, id: TraceId) -> Option<TraceLocation> {
        let trace = self.ids.binary_search_by_key(&id.0, |id| id.0).ok()?;
        Some(self.locate(u32::try_from(trace).ok()?))
    }

    pub(crate) fn locate(&self, trace: u32) -> TraceLocation {
        let group = self.group_starts.partition_point(|first| *first <= trace) - 1;
        let row = trace - self.group_starts[group];
        TraceLocation {
            trace,
            group,
            rows: row..row + 1,
        }
    }

    pub(crate) fn byte_ranges(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Result<Vec<Range<u64>>, Error> {
        let leaves =
            ColumnSelection::from_projection(projection).required_leaves(&self.file.schema);
        let mut ranges = Vec::new();
        for (group, _, rows) in self.file.row_groups(self.trace_range(group, rows)?) {
            for leaf in &leaves {
                let pages = self.file.pages_for_rows(group, *leaf, &rows)?;
                ranges.extend(pages.into_iter().map(|page| page.bytes));
            }
        }
        Ok(pages::coalesce_ranges(ranges, 0))
    }

    /// Decodes a group into the form of newly ingested spans: not clustered, without parent rows. Unprojected fields are empty or zero.
    pub(crate) fn decode(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
        bytes: &FetchedRanges,
    ) -> Result<SpanColumns, Error> {
        let (needs, schema) = (
            ColumnSelection::from_projection(projection),
            &self.file.schema,
        );
        let (mut columns, mut decoder, mut request) =
            (SpanColumns::default(), Decoder::default(), Vec::new());
        self.file.for_each_column_batch(
            &needs.required_leaves(schema),
            self.trace_range(group, rows)?,
            bytes,
            |table, batch| {
                request.clear();
                otlp::put_traces(&mut request, (schema, table), &needs, &self.ids[batch]);
                decoder
                    .append(&mut columns, &request, &DecodeLimits::UNLIMITED)
                    .map(drop)
                    .map_err(Error::Spans)
            },
        )?;
        columns.shrink();
        Ok(columns)
    }

    /// Returns the trace numbers from the first to the last selected row of a group.
    fn trace_range(&self, group: usize, rows: &RowSelector) -> Result<Range<u32>, Error> {
        if group >= self.group_count() {
            return Err(Error::NoGroup(group));
        }
        let all = self.row_group_trace_range(group);
        let RowSelector::Ranges(ranges) = rows else {
            return Ok(all);
        };
        let start = ranges.first().map_or(0, |it| it.start);
        let end = ranges.last().map_or(0, |it| it.end);
        match start <= end && end <= all.end - all.start {
            true => Ok(all.start + start..all.start + end),
            false => Err(Error::Rows { group, start, end }),
        }
    }
}

fn skip_rows(column: &mut ColumnReader, rows: usize) -> Result<usize, ParquetError> {
    match column {
        ColumnReader::BoolColumnReader(it) => it.skip_records(rows),
        ColumnReader::Int32ColumnReader(it) => it.skip_records(rows),
        ColumnReader::Int64ColumnReader(it) => it.skip_records(rows),
        ColumnReader::Int96ColumnReader(it) => it.skip_records(rows),
        ColumnReader::FloatColumnReader(it) => it.skip_records(rows),
        ColumnReader::DoubleColumnReader(it) => it.skip_records(rows),
        ColumnReader::ByteArrayColumnReader(it) => it.skip_records(rows),
        ColumnReader::FixedLenByteArrayColumnReader(it) => it.skip_records(rows),
    }
}

/// Runs `decode` and converts a panic to an error. The `parquet` crate can panic on corrupt data that no checksum covers.
fn catch_parquet_panic<T>(
    decode: impl FnOnce() -> Result<T, ParquetError>,
) -> Result<T, ParquetError> {
    let panicked = |_| {
        Err(ParquetError::General(
            "the Parquet data cannot be decoded".to_owned(),
        ))
    };
    catch_unwind(AssertUnwindSafe(decode)).unwrap_or_else(panicked)
}

fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
