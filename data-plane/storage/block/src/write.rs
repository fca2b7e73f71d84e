//! Encodes span columns as a block. Each stripe is encoded on its own: its spans are grouped by trace, then written and indexed.

mod chunks;
mod columns;
mod dictionary;
mod encoding;
mod levels;
mod overflow;
mod schema;
mod striped;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parquet::arrow::ArrowSchemaConverter;
use parquet::file::metadata::ParquetMetaData;
use parquet::file::writer::SerializedFileWriter;
use takt_model::{BlockFormat, TimeRange, UnixNano};
use takt_policy::trace_state::span_weight;
use takt_trace::{Column, SpanColumns, reorder};

use crate::index::column_directory::{AttributeScope, ColumnDirectory, ColumnEncoding};
use crate::index::extra_fields::ExtraFields;
use crate::index::groups::{self, PageInfo, RowGroupMeta};
use crate::index::{self, FrameStarts, IndexHeader, tables, traces, values};
use crate::layout::{ColumnLayout, LeafColumn, LeafContent};
use crate::meta::{
    BlockMeta, BlockSpec, NativeMeta, UNSTRIPED_VERSION, VERSION, covering_range, format_name,
};
use crate::scan::write::{EncodedScanIndex, EncodedStripe};
use crate::split_hints::future_starts;
use crate::{Error, SamplingDecisionIndex, SplitHints, TraceFilter, pages};
pub(crate) use chunks::PAGE_ROWS;
use chunks::{ColumnChunk, ColumnChunkWriter, Values};
use columns::LeafValues;
use levels::{Levels, ListElements};
pub use schema::AttributeKeyCounts;
pub use striped::{BytesToAppend, StripedBlockWriter};

/// Target number of spans per row group. A group ends after the trace that brings it to this size.
const GROUP_ROWS: u32 = 128 << 10;
/// Typical encoded size of one span, used to preallocate the output buffer.
const USUAL_SPAN_BYTES: usize = 40;
/// The zstd level for data pages. They contain codes, random IDs and times, which higher levels hardly shrink.
const PAGE_ZSTD: i32 = 1;
/// A zstd level without Huffman coding. It takes half the time for a page of dictionary codes, which grows by about an eighth.
const FAST_PAGE_ZSTD: i32 = -1;

/// The encoded objects of a block. Store `meta` last, because it makes the block visible.
#[derive(Debug, Clone)]
pub struct EncodedBlock {
    pub meta: BlockMeta,
    /// The contents of `data.parquet`.
    pub data: Bytes,
    /// The contents of the `index` object.
    pub index: Bytes,
    /// The bloom filter objects (`bloom-0` and so on) of a vParquet block. Empty for a native block.
    pub blooms: Vec<Bytes>,
}

/// Writes the spans of `columns`, which may be in any order, as one block of the format of `spec`.
///
/// # Errors
/// When there are no spans, or the data exceeds a limit of the format.
pub fn write(columns: &SpanColumns, spec: &BlockSpec) -> Result<EncodedBlock, Error> {
    write_with_group_size(columns, spec, GROUP_ROWS)
}

/// Writes a block like [`write()`], but with row groups of about `group_rows` spans instead of 131,072.
///
/// # Errors
/// When there are no spans, or the data exceeds a limit of the format.
pub fn write_with_group_size(
    columns: &SpanColumns,
    spec: &BlockSpec,
    group_rows: u32,
) -> Result<EncodedBlock, Error> {
    if columns.is_empty() {
        return Err(Error::Empty);
    }
    if spec.format != BlockFormat::Native {
        return crate::vparquet::write(columns, spec, group_rows);
    }
    let mut keys = AttributeKeyCounts::default();
    keys.add_spans(columns);
    let mut writer = StripedBlockWriter::new(spec.clone(), &keys);
    let traces = Vec::from_iter((0..).take(columns.traces.len()));
    let mut parts = Vec::new();
    let (mut filter, mut hints) = (None, None);
    for group in split_into_row_groups(columns, &traces, group_rows) {
        let is_all = group.len() == traces.len();
        let selected = (!is_all).then(|| reorder::select_traces(columns, group));
        let (stripe, scan) =
            writer.encode_with_scan_index(selected.as_ref().unwrap_or(columns), spec.arrived)?;
        if is_all {
            // The stripe's decisions are not reused, because their codes depend on the order of the traces.
            filter = stripe.meta.takt.filter.clone();
            hints = stripe.meta.takt.split_hints.clone();
        }
        parts.push(writer.append_stripe(stripe, scan, None)?);
    }
    let only_stripe = writer.only_stripe();
    let (last, mut meta) = writer.finish()?;
    parts.push(last);
    meta.takt.only_stripe = only_stripe;
    (meta.takt.filter, meta.takt.split_hints) = (filter, hints);
    meta.takt.set_trace_filter(columns);
    let concat = |of: fn(&BytesToAppend) -> &[u8]| Vec::from_iter(parts.iter().map(of)).concat();
    Ok(EncodedBlock {
        meta,
        data: concat(|part| &part.data).into(),
        index: concat(|part| &part.index).into(),
        blooms: Vec::new(),
    })
}

/// Divides `traces` into row groups. A group ends after the trace that brings it to `group_rows` spans.
pub(crate) fn split_into_row_groups<'a>(
    columns: &SpanColumns,
    traces: &'a [u32],
    group_rows: u32,
) -> Vec<&'a [u32]> {
    let mut spans = 0;
    let is_last = |trace: &u32| {
        spans += columns.traces.spans[*trace as usize];
        let is_full = spans >= group_rows;
        spans *= u32::from(!is_full);
        is_full
    };
    traces.split_inclusive(is_last).collect()
}

/// Encodes clustered spans as a Parquet file with one row group, and builds its index and scan index.
fn encode_row_group(
    columns: &SpanColumns,
    mut catalogue: ColumnDirectory,
    weights: &[values::RowWeights; 5],
    spec: &BlockSpec,
) -> Result<(EncodedBlock, EncodedScanIndex), Error> {
    let layout = ColumnLayout::new(&catalogue, VERSION);
    let ParquetFile {
        data,
        codings,
        has_values,
    } = encode_parquet(columns, &layout, &catalogue, spec)?;
    catalogue.codings = codings;
    let size = data.len() as u64;
    let footer = pages::parse_footer(&data, size)?;
    let tail = pages::page_index_start(&footer)
        .ok_or(Error::Footer("the Parquet file has no page index"))?;
    let header = IndexHeader {
        version: VERSION,
        block: spec.block,
        data_size: size,
        tail_size: size - tail,
        tail_crc: crc32fast::hash(&data[offset_to_usize(tail)..]),
    };
    let group = build_row_group_meta(columns, &footer, tail, &data, &has_values)?;
    let (trace_table, id_chunks) = traces::encode(columns);
    let (resource_table, resource_parts) = tables::encode_resources(&columns.resources);
    let (index, sections) = index::encode_index(
        &header,
        [
            groups::encode(&group),
            trace_table,
            resource_table,
            tables::encode_scopes(&columns.scopes),
            catalogue.encode(),
            values::encode(columns, &catalogue, weights),
            tables::encode_end_time_corrections(&columns.ends_before),
        ],
        ExtraFields::encode(columns),
        &FrameStarts {
            traces: id_chunks,
            resources: resource_parts,
        },
    )?;

    let stripe = EncodedStripe {
        spans: columns,
        catalogue: &catalogue,
        layout: &layout,
        data: &data,
        footer: &footer,
        group: &group,
        index_size: index.len() as u64,
        sections,
    };
    let scan = stripe.encode_scan_index()?;

    let mut meta = BlockMeta::from_spans(columns, spec, &data, &index, 1)?;
    (meta.takt.version, meta.takt.tail_size) = (VERSION, header.tail_size);
    let blooms = Vec::new();
    Ok((
        EncodedBlock {
            meta,
            data,
            index,
            blooms,
        },
        scan,
    ))
}

/// An encoded Parquet file with one row group.
struct ParquetFile {
    data: Bytes,
    codings: Vec<ColumnEncoding>,
    /// For each page of each leaf column, whether it is a data page with at least one value.
    has_values: Vec<Vec<bool>>,
}

fn encode_parquet(
    columns: &SpanColumns,
    layout: &ColumnLayout,
    catalogue: &ColumnDirectory,
    spec: &BlockSpec,
) -> Result<ParquetFile, Error> {
    let texts = overflow::build_json_columns(columns, catalogue, layout);
    let events = ListElements::new(&columns.events.span);
    let links = ListElements::new(&columns.links.span);
    let schema = ArrowSchemaConverter::new().convert(&layout.write_schema());
    let schema = schema.map_err(Error::Encode)?;
    let buffer = Vec::with_capacity(USUAL_SPAN_BYTES * columns.len());
    let file = SerializedFileWriter::new(buffer, schema.root_schema_ptr(), Arc::default());
    let mut file = file.map_err(Error::Encode)?;
    let mut group = file.next_row_group().map_err(Error::Encode)?;
    let mut writer = ColumnChunkWriter::default();
    let (mut codings, mut has_values) = (Vec::new(), Vec::new());
    for ((leaf, json), column) in layout.leaves.iter().zip(&texts).zip(schema.columns()) {
        let LeafValues { present, values } = LeafValues::new(columns, leaf, json.as_ref())?;
        let coding = match values {
            Values::Dictionary(_) => ColumnEncoding::Dictionary,
            _ => ColumnEncoding::Plain,
        };
        let list = |name: &str| if name == "events" { &events } else { &links };
        let chunk = ColumnChunk {
            rows: columns.len(),
            levels: Levels {
                list: leaf.parent_list().map(list),
                present: present.as_deref(),
                is_nullable: leaf.nullable,
            },
            values: &values,
            zstd_level: zstd_level(leaf, coding, spec),
        };
        let appended = writer.append(&mut group, column, &chunk);
        has_values.push(appended.map_err(Error::Encode)?);
        codings.push(coding);
    }
    group.close().map_err(Error::Encode)?;
    Ok(ParquetFile {
        data: file.into_inner().map_err(Error::Encode)?.into(),
        codings,
        has_values,
    })
}

/// Returns the zstd level for the data pages of a leaf, or `None` if they are not compressed.
fn zstd_level(leaf: &LeafColumn, coding: ColumnEncoding, spec: &BlockSpec) -> Option<i32> {
    match leaf.content {
        LeafContent::Fixed(_, fixed) if matches!(fixed.part_of, [Column::SpanId]) => None,
        // Most queries read the span's own fields.
        LeafContent::Fixed(AttributeScope::Span, _) => Some(PAGE_ZSTD),
        // Compaction soon rewrites a new block.
        _ if spec.compaction_level == 0 && coding == ColumnEncoding::Dictionary => {
            Some(FAST_PAGE_ZSTD)
        }
        _ => Some(PAGE_ZSTD),
    }
}

fn build_row_group_meta(
    columns: &SpanColumns,
    footer: &ParquetMetaData,
    tail: u64,
    data: &Bytes,
    has_values: &[Vec<bool>],
) -> Result<RowGroupMeta, Error> {
    let count = |it: usize| u32::try_from(it).expect("rows are u32 by construction");
    let (rows, traces) = (count(columns.len()), &columns.traces);
    // If a clock was wrong, a trace is filed under other times than its spans have. A query must find it by both.
    let starts = columns.start.iter().chain(&traces.start).copied();
    let ends = (0..rows).map(|row| columns.end_time(row));
    let pages = has_values.iter().enumerate().map(|(leaf, has_values)| {
        let pages = pages::locate_pages(footer, tail, 0, leaf)?;
        let info = |(page, has_values): (_, &bool)| build_page_info(page, data, *has_values);
        Ok(pages.iter().zip(has_values).map(info).collect())
    });
    Ok(RowGroupMeta {
        rows,
        traces: count(traces.len()),
        start: starts.min().unwrap_or(0),
        end: ends.chain(traces.end.iter().copied()).max().unwrap_or(0),
        duration_max: columns.duration.iter().copied().max().unwrap_or(0),
        pages: pages.collect::<Result<_, Error>>()?,
    })
}

fn build_page_info(page: &pages::PageLocation, data: &Bytes, has_values: bool) -> PageInfo {
    let bytes = &data[offset_to_usize(page.bytes.start)..offset_to_usize(page.bytes.end)];
    PageInfo {
        crc: crc32fast::hash(bytes),
        has_values,
    }
}

impl BlockMeta {
    /// Builds the metadata fields that all block formats share, from the block's spans and encoded objects.
    pub(crate) fn from_spans(
        columns: &SpanColumns,
        spec: &BlockSpec,
        data: &Bytes,
        index: &Bytes,
        groups: usize,
    ) -> Result<Self, Error> {
        // Tempo ignores the separate time range of stray traces, so a vParquet block's main range must include them.
        let arrived = spec.arrived.filter(|_| spec.format == BlockFormat::Native);
        let (times, strays) = trace_time_ranges(columns, arrived);
        let starts = || columns.start.iter().copied().map(UnixNano);
        let mut meta = Self {
            format: format_name(spec.format).to_owned(),
            block: spec.block,
            tenant: spec.tenant.clone(),
            start: times.start,
            end: times.end,
            traces: columns.traces.len() as u64,
            size: data.len() as u64,
            compaction_level: spec.compaction_level,
            index_page_size: None,
            groups: u32::try_from(groups)
                .map_err(|_| Error::TooLarge("the block has too many Parquet row groups"))?,
            bloom_shards: None,
            footer_size: footer_size(data),
            dedicated_columns: Vec::new(),
            replication_factor: 1,
            takt: NativeMeta {
                version: UNSTRIPED_VERSION,
                spans: columns.len() as u64,
                memory: Some(columns.memory() as u64),
                index_size: index.len() as u64,
                crc: Some(crc32fast::hash(data)),
                journal: spec.journal,
                arrived: spec.arrived,
                starts: starts()
                    .min()
                    .zip(starts().max())
                    .map(|(start, end)| TimeRange { start, end }),
                future_starts: future_starts(columns),
                max_duration: columns.duration.iter().copied().max(),
                is_unweighted: is_unweighted(columns),
                strays,
                replaces: spec.replaces.clone(),
                expires: spec.expires,
                origins: spec.origins.clone(),
                ..NativeMeta::default()
            },
        };
        meta.takt.set_trace_filter(columns);
        Ok(meta)
    }
}

impl NativeMeta {
    /// Sets the sampling decisions from all spans of a block or stripe, and also the trace filter and split hints if they are unset.
    fn set_trace_filter(&mut self, columns: &SpanColumns) {
        let ids = &columns.traces.id;
        let filter = self
            .filter
            .get_or_insert_with(|| TraceFilter::from_ids(ids));
        self.decisions = SamplingDecisionIndex::from_spans(columns, filter);
        if self.split_hints.is_none() {
            self.split_hints = Some(SplitHints::from_spans(columns));
        }
    }
}

/// Whether every trace state in `columns` has the sample weight 1.
fn is_unweighted(columns: &SpanColumns) -> bool {
    let states = &columns.trace_states;
    let mut codes = (0..).take(states.len());
    codes.all(|code| span_weight(states.text(code)) == 1.0)
}

/// Reads the length of the footer from the end of a Parquet file.
pub(crate) fn footer_size(data: &[u8]) -> u32 {
    let mut size = [0; 4];
    size.copy_from_slice(&data[data.len() - 8..data.len() - 4]);
    u32::from_le_bytes(size)
}

/// A trace that started more than this long before its arrival is a *stray*, and does not widen the block's time range.
const STRAY_AGE: Duration = Duration::from_secs(24 * 3600);

/// Returns the time range of the block's traces, and separately that of its stray traces (see `STRAY_AGE`), if any.
fn trace_time_ranges(
    columns: &SpanColumns,
    arrived: Option<TimeRange>,
) -> (TimeRange, Option<TimeRange>) {
    let oldest = arrived.map_or(UnixNano::MIN, |arrived| arrived.start.minus(STRAY_AGE));
    let traces = columns.traces.start.iter().zip(&columns.traces.end);
    let ranges = traces.map(|(start, end)| TimeRange {
        start: UnixNano(*start),
        end: UnixNano(*end),
    });
    let near = ranges.clone().filter(|range| range.start >= oldest);
    let strays = ranges.filter(|range| range.start < oldest);
    match (covering_range(near), covering_range(strays)) {
        (Some(near), strays) => (near, strays),
        // If all traces are strays, their range becomes the block's main range.
        (None, strays) => (strays.unwrap_or(TimeRange::ALL), None),
    }
}

pub(crate) fn offset_to_usize(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}
