//! Writes a block stripe by stripe, so that only one stripe is in memory at a time.
//!
//! Each stripe is first encoded as a small block. Its column chunks are then copied into the large Parquet file.

use std::sync::Arc;

use bytes::Bytes;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use takt_model::TimeRange;
use takt_trace::{SpanColumns, reorder};

use super::schema::{AttributeKeyCounts, reorder_keys_to_schema};
use super::{EncodedBlock, STRAY_AGE, encode_row_group, offset_to_usize};
use crate::extent::{compress, to_compressed_json};
use crate::index::column_directory::{AttributeKey, AttributeScope, ColumnDirectory};
use crate::index::values::RowWeights;
use crate::meta::VERSION;
use crate::rollup::RollupSet;
use crate::scan::write::EncodedScanIndex;
use crate::stripe::{OnlyStripe, StoredTraceFilter};
use crate::{
    BlockMeta, BlockSpec, Error, Extent, NativeMeta, StripeLocation, covering_range, pages,
};

/// Length of the `PAR1` at the start of a Parquet file.
const MAGIC_BYTES: u64 = 4;
/// Estimated memory of the footer for each column of each stripe.
const COLUMN_CHUNK_BYTES: usize = 1500;

/// The next bytes of a striped block's `data.parquet` and `index` objects, which the caller must append to them.
#[derive(Debug, Clone, Default)]
pub struct BytesToAppend {
    pub data: Bytes,
    pub index: Bytes,
}

/// Encodes a block one stripe (a row group with its own index) at a time.
#[derive(derive_more::Debug)]
#[debug("StripedBlockWriter({})", spec.block)]
pub struct StripedBlockWriter {
    spec: BlockSpec,
    /// The attribute keys that have their own column, indexed by [`AttributeScope`].
    schema: [Vec<AttributeKey>; 5],
    /// The writer of `data.parquet`, created when the first stripe is added.
    file: Option<SerializedFileWriter<Vec<u8>>>,
    data_size: u64,
    data_crc: crc32fast::Hasher,
    index_size: u64,
    stripes: Vec<BlockMeta>,
    /// The encoded rollup of each stripe. `finish` stores them contiguously, so that one request can read them all.
    rollups: Vec<Option<RollupSet<Bytes>>>,
}

impl StripedBlockWriter {
    #[must_use]
    pub fn new(spec: BlockSpec, keys: &AttributeKeyCounts) -> Self {
        Self {
            spec,
            schema: AttributeScope::ALL.map(|scope| keys.keys_with_own_columns(scope)),
            file: None,
            data_size: 0,
            data_crc: crc32fast::Hasher::new(),
            index_size: 0,
            stripes: Vec::new(),
            rollups: Vec::new(),
        }
    }

    /// Estimates the memory in bytes that the writer keeps until the block is finished.
    #[must_use]
    pub fn memory(&self) -> usize {
        let file = self.file.as_ref();
        let columns = file.map_or(0, |file| file.schema_descr().num_columns());
        let tiers = self.rollups.iter().flatten().flat_map(|it| &it.tiers);
        let rollups: usize = tiers.map(|it| it.counts.len()).sum();
        self.stripes.len() * columns * COLUMN_CHUNK_BYTES + rollups
    }

    /// Adds a stripe with its encoded rollup. No other stripe of the block may have spans of the same traces. The spans must
    /// be the result of [`reorder::cluster_by_trace`].
    ///
    /// # Errors
    /// When there are no spans, or they exceed a limit of the format.
    pub fn add_stripe(
        &mut self,
        clustered: SpanColumns,
        arrived: Option<TimeRange>,
        rollup: Option<RollupSet<Bytes>>,
    ) -> Result<BytesToAppend, Error> {
        let (stripe, scan) = self.encode_clustered(clustered, arrived)?;
        self.append_stripe(stripe, scan, rollup)
    }

    /// Adds a stripe that [`Self::encode_with_scan_index`] returned.
    pub(super) fn append_stripe(
        &mut self,
        stripe: EncodedBlock,
        scan: EncodedScanIndex,
        rollup: Option<RollupSet<Bytes>>,
    ) -> Result<BytesToAppend, Error> {
        let mut meta = stripe.meta;
        let base = self.copy_row_group(&stripe.data)?;
        let tail = &stripe.data[offset_to_usize(meta.parquet_metadata_range().start)..];
        let filter = StoredTraceFilter {
            filter: meta.takt.filter.take(),
            decisions: meta.takt.decisions.take(),
            hints: meta.takt.split_hints.take(),
        };
        let mut out = Vec::new();
        let index = self.append_to_index(&mut out, &stripe.index);
        self.append_to_index(&mut out, &scan.parts);
        meta.takt.is_filter_omitted = true;
        meta.takt.stripe = Some(Box::new(StripeLocation {
            number: u32::try_from(self.stripes.len())
                .map_err(|_| Error::TooLarge("the block has too many stripes"))?,
            base,
            block_size: 0,
            index,
            tail: self.append_to_index(&mut out, &compress(tail)),
            filter: self.append_to_index(&mut out, &to_compressed_json(&filter)),
            scan: Some(self.append_to_index(&mut out, &scan.index)),
            traces: Some(Extent {
                offset: index.offset + scan.traces.offset,
                ..scan.traces
            }),
            rollups: None,
        }));
        self.stripes.push(meta);
        self.rollups.push(rollup);
        let file = self.file.as_mut().ok_or(Error::Empty)?;
        file.flush().map_err(|it| Error::Encode(it.into()))?;
        let data = std::mem::take(file.inner_mut());
        Ok(self.record_size_and_checksum(data, out))
    }

    /// Returns the last bytes of the `data.parquet` and `index` objects, and the block's metadata.
    ///
    /// # Errors
    /// When no stripe was added.
    pub fn finish(mut self) -> Result<(BytesToAppend, BlockMeta), Error> {
        let file = self.file.take().ok_or(Error::Empty)?;
        let footer = file.into_inner().map_err(Error::Encode)?;
        let (mut stripes, mut out) = (std::mem::take(&mut self.stripes), Vec::new());
        let block_size = self.data_size + footer.len() as u64;
        for (meta, rollup) in stripes.iter_mut().zip(std::mem::take(&mut self.rollups)) {
            if let Some(stripe) = &mut meta.takt.stripe {
                stripe.block_size = block_size;
                let store = |set: RollupSet<Bytes>| {
                    set.map(|bytes, _, _| self.append_to_index(&mut out, bytes))
                };
                stripe.rollups = rollup.map(store);
            }
        }
        let head = self.append_to_index(&mut out, &to_compressed_json(&stripes));
        let appended = self.record_size_and_checksum(footer, out);
        let meta = self.into_meta(&stripes, head, &appended.data)?;
        Ok((appended, meta))
    }

    /// Returns the position and sizes of the block's stripe, if it has exactly one.
    pub(super) fn only_stripe(&self) -> Option<Box<OnlyStripe>> {
        let [meta] = &self.stripes[..] else {
            return None;
        };
        Some(Box::new(OnlyStripe {
            location: meta.takt.stripe.as_deref()?.clone(),
            size: meta.size,
            tail_size: meta.takt.tail_size,
        }))
    }

    /// Encodes a stripe as a standalone Parquet file with its index, without adding it to the block.
    ///
    /// # Errors
    /// When there are no spans, or they exceed a limit of the format.
    pub fn encode_stripe(
        &self,
        columns: &SpanColumns,
        arrived: Option<TimeRange>,
    ) -> Result<EncodedBlock, Error> {
        Ok(self.encode_with_scan_index(columns, arrived)?.0)
    }

    pub(super) fn encode_with_scan_index(
        &self,
        columns: &SpanColumns,
        arrived: Option<TimeRange>,
    ) -> Result<(EncodedBlock, EncodedScanIndex), Error> {
        self.encode_clustered(reorder::cluster_by_trace(columns), arrived)
    }

    fn encode_clustered(
        &self,
        mut columns: SpanColumns,
        arrived: Option<TimeRange>,
    ) -> Result<(EncodedBlock, EncodedScanIndex), Error> {
        if columns.is_empty() {
            return Err(Error::Empty);
        }
        let (weights, mut catalogue) = (RowWeights::by_scope(&columns), ColumnDirectory::default());
        let tables = [
            &mut columns.attrs,
            &mut columns.resources.attrs,
            &mut columns.scopes.attrs,
            &mut columns.events.attrs,
            &mut columns.links.attrs,
        ];
        for (at, table) in tables.into_iter().enumerate() {
            catalogue.keys[at] = reorder_keys_to_schema(table, &self.schema[at], &weights[at]);
        }
        let spec = BlockSpec {
            arrived,
            compaction_level: self.spec.compaction_level,
            ..BlockSpec::new(self.spec.block, self.spec.tenant.clone())
        };
        encode_row_group(&columns, catalogue, &weights, &spec)
    }

    /// Appends the only row group of the Parquet file `data` to the block's file, and returns how far its offsets shifted.
    fn copy_row_group(&mut self, data: &Bytes) -> Result<u64, Error> {
        let footer = ParquetMetaDataReader::new()
            .with_page_index_policy(PageIndexPolicy::Optional)
            .parse_and_finish(data)
            .map_err(Error::Encode)?;
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(create_file_writer(&footer).map_err(Error::Encode)?),
        };
        let base = file.bytes_written() as u64 - MAGIC_BYTES;
        file.inner_mut().reserve(data.len());
        copy_columns(file, &footer, data).map_err(Error::Encode)?;
        match Some(file.bytes_written() as u64 - base) == pages::page_index_start(&footer) {
            true => Ok(base),
            false => Err(Error::Layout("the columns of a stripe are not contiguous")),
        }
    }

    fn append_to_index(&mut self, out: &mut Vec<u8>, bytes: &[u8]) -> Extent {
        let extent = Extent::from_bytes(self.index_size, bytes);
        self.index_size += extent.length;
        out.extend_from_slice(bytes);
        extent
    }

    fn record_size_and_checksum(&mut self, data: Vec<u8>, index: Vec<u8>) -> BytesToAppend {
        self.data_size += data.len() as u64;
        self.data_crc.update(&data);
        BytesToAppend {
            data: data.into(),
            index: index.into(),
        }
    }

    fn into_meta(
        self,
        stripes: &[BlockMeta],
        head: Extent,
        footer: &[u8],
    ) -> Result<BlockMeta, Error> {
        let first = stripes.first().ok_or(Error::Empty)?;
        let (times, strays) = combined_time_ranges(stripes).ok_or(Error::Empty)?;
        Ok(BlockMeta {
            start: times.start,
            end: times.end,
            traces: stripes.iter().map(|it| it.traces).sum(),
            size: self.data_size,
            groups: stripes.iter().map(|it| it.groups).sum(),
            footer_size: super::footer_size(footer),
            takt: NativeMeta {
                version: VERSION,
                spans: stripes.iter().map(|it| it.takt.spans).sum(),
                memory: stripes.iter().map(|it| it.takt.memory).sum(),
                index_size: self.index_size,
                tail_size: head.length,
                crc: Some(self.data_crc.finalize()),
                journal: self.spec.journal,
                arrived: self.spec.arrived,
                starts: covering_range(stripes.iter().filter_map(|it| it.takt.starts)),
                future_starts: covering_range(
                    stripes.iter().filter_map(|it| it.takt.future_starts),
                ),
                max_duration: stripes.iter().filter_map(|it| it.takt.max_duration).max(),
                is_unweighted: stripes.iter().all(|it| it.takt.is_unweighted),
                strays,
                replaces: self.spec.replaces,
                expires: self.spec.expires,
                origins: self.spec.origins,
                ..NativeMeta::default()
            },
            ..first.clone()
        })
    }
}

/// Combines the stripes' time ranges into the block's range and the range of its [stray traces](NativeMeta::strays).
fn combined_time_ranges(stripes: &[BlockMeta]) -> Option<(TimeRange, Option<TimeRange>)> {
    let is_stray = |meta: &&BlockMeta| {
        let arrived = meta.takt.arrived;
        arrived.is_some_and(|arrived| meta.start < arrived.start.minus(STRAY_AGE))
    };
    let of = |meta: &BlockMeta| TimeRange {
        start: meta.start,
        end: meta.end,
    };
    let (strays, near): (Vec<&BlockMeta>, Vec<&BlockMeta>) = stripes.iter().partition(is_stray);
    let within = stripes.iter().filter_map(|meta| meta.takt.strays);
    let strays = covering_range(strays.into_iter().map(of).chain(within));
    match covering_range(near.into_iter().map(of)) {
        Some(near) => Some((near, strays)),
        None => Some((strays?, None)),
    }
}

fn create_file_writer(
    first: &ParquetMetaData,
) -> Result<SerializedFileWriter<Vec<u8>>, ParquetError> {
    let properties = WriterProperties::builder()
        .set_created_by(format!("takt block version {VERSION}"))
        .build();
    let schema = first.file_metadata().schema_descr().root_schema_ptr();
    SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties))
}

fn copy_columns(
    file: &mut SerializedFileWriter<Vec<u8>>,
    footer: &ParquetMetaData,
    data: &Bytes,
) -> Result<(), ParquetError> {
    let (source, index) = (footer.row_group(0), footer.page_index_for_row_group(0));
    let mut group = file.next_row_group()?;
    for (at, column) in source.columns().iter().enumerate() {
        let close = ColumnCloseResult {
            bytes_written: column.compressed_size().unsigned_abs(),
            rows_written: source.num_rows().unsigned_abs(),
            metadata: column.clone(),
            bloom_filter: None,
            column_index: index.column_index(at).cloned(),
            offset_index: index.offset_index(at).cloned(),
        };
        group.append_column(data, close)?;
    }
    group.close().map(drop)
}
