//! Collects whole traces into stripes, uploads them, and commits the new blocks together with their index partition.

use std::ops::Range;
use std::sync::Arc;

use takt_block::{AttributeKeyCounts, BlockMeta, StripedBlockWriter};
use takt_model::{BlockId, TimeRange};
use takt_store::{BlockDisposal, BlockUpload};
use takt_trace::{SpanColumns, reorder};

use crate::index::{BlockReplacement, IndexPartitionBuilder, SpanIndexData};
use crate::rewrite::{
    RewriteError, RewriteOptions, RewriteStats, complete_output_meta, time_range_union,
};
use crate::{SizeLimits, TenantCompactor};

pub(super) struct StripedBlockSink<'a> {
    job: TenantCompactor<'a>,
    sources: &'a [Arc<BlockMeta>],
    options: RewriteOptions,
    keys: AttributeKeyCounts,
    /// The spans buffered for the next stripe. `arrivals` has the arrival time range of each entry.
    buffer: Vec<SpanColumns>,
    arrivals: Vec<Option<TimeRange>>,
    open: Option<Box<BlockInProgress>>,
    begun: Vec<BlockId>,
    staged: Vec<BlockMeta>,
    index: IndexPartitionBuilder<'a>,
}

struct BlockInProgress {
    writer: StripedBlockWriter,
    upload: BlockUpload,
    stripes: u32,
    /// Whether the block is closed to new stripes. It is finished later, once it is known whether another block follows.
    is_ended: bool,
}

impl<'a> StripedBlockSink<'a> {
    pub(super) fn new(
        job: TenantCompactor<'a>,
        sources: &'a [Arc<BlockMeta>],
        options: RewriteOptions,
        keys: AttributeKeyCounts,
    ) -> Self {
        Self {
            job,
            sources,
            options,
            keys,
            buffer: Vec::new(),
            arrivals: Vec::new(),
            open: None,
            begun: Vec::new(),
            staged: Vec::new(),
            index: IndexPartitionBuilder::new(job),
        }
    }

    /// Buffers traces, and writes a stripe whenever one is full. Later calls must not add spans of these traces to the same block.
    pub(super) async fn add(
        &mut self,
        spans: SpanColumns,
        arrived: Option<TimeRange>,
    ) -> Result<(), RewriteError> {
        if spans.is_empty() {
            return Ok(());
        }
        let chunks = split_for_stripes(&spans, &self.job.sizes);
        if chunks.len() == 1 {
            return self.add_chunk(spans, arrived).await;
        }
        let spans = Arc::new(spans);
        for traces in chunks {
            let spans = Arc::clone(&spans);
            let select = move || reorder::select_traces(&spans, &Vec::from_iter(traces));
            let chunk = takt_kit::blocking(select).await;
            self.add_chunk(chunk, arrived).await?;
        }
        Ok(())
    }

    async fn add_chunk(
        &mut self,
        spans: SpanColumns,
        arrived: Option<TimeRange>,
    ) -> Result<(), RewriteError> {
        if stripes_needed(self.buffer.iter().chain([&spans]), &self.job.sizes) > 1 {
            Box::pin(self.write_stripe()).await?;
        }
        self.buffer.push(spans);
        self.arrivals.push(arrived);
        Ok(())
    }

    /// Writes the buffered spans and closes the current block, so that later spans go into a new block.
    pub(super) async fn mark_block_boundary(&mut self) -> Result<(), RewriteError> {
        Box::pin(self.write_stripe()).await?;
        if let Some(open) = &mut self.open {
            open.is_ended = true;
        }
        Ok(())
    }

    async fn write_stripe(&mut self) -> Result<(), RewriteError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        if self.open.as_ref().is_some_and(|open| open.is_ended) {
            self.finish_block(true).await?;
        }
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.begin_block().await?,
        };
        let mut buffer = std::mem::take(&mut self.buffer);
        let arrived = time_range_union(self.arrivals.drain(..));
        let attributes = self.index.rollup_attributes.clone();
        let encode = move || {
            let mut spans = match buffer.len() {
                1 => buffer.swap_remove(0),
                _ => reorder::join(&buffer),
            };
            drop(buffer);
            reorder::dedup_resources_and_scopes(&mut spans);
            // Clustering resolves the parents, which the rollup needs too.
            spans = reorder::cluster_by_trace(&spans);
            let digest = SpanIndexData::from_spans(&spans, &attributes);
            let rollup = digest.counts.encode(&attributes);
            let appended = open.writer.add_stripe(spans, arrived, rollup);
            (open, appended, digest)
        };
        let (mut open, appended, digest) = takt_kit::blocking(encode).await;
        open.upload.write(&appended?).await?;
        self.index.add_spans(open.stripes, digest).await?;
        open.stripes += 1;
        // End the block if the writer takes too much memory: its Parquet footer grows with stripes times columns.
        open.is_ended = open.writer.memory() > self.job.sizes.max_pending_trace_bytes();
        self.open = Some(open);
        Ok(())
    }

    async fn begin_block(&mut self) -> Result<Box<BlockInProgress>, RewriteError> {
        let spec = self.job.output_spec(self.sources, self.options);
        self.begun.push(spec.block);
        Ok(Box::new(BlockInProgress {
            upload: self.job.catalogue.stage_striped_block(&spec).await?,
            writer: StripedBlockWriter::new(spec, &self.keys),
            stripes: 0,
            is_ended: false,
        }))
    }

    async fn finish_block(&mut self, is_part: bool) -> Result<(), RewriteError> {
        let Some(open) = self.open.take() else {
            return Ok(());
        };
        let BlockInProgress {
            writer, mut upload, ..
        } = *open;
        let (appended, mut meta) = takt_kit::blocking(move || writer.finish()).await?;
        complete_output_meta(&mut meta, self.sources, &self.staged, is_part);
        upload.write(&appended).await?;
        upload.finish(&meta).await?;
        self.index.finish_block(Arc::new(meta.clone())).await;
        self.staged.push(meta);
        Ok(())
    }

    /// Writes the buffered spans as the last stripe, and completes the upload of the last block.
    pub(super) async fn finish(&mut self) -> Result<(), RewriteError> {
        Box::pin(self.write_stripe()).await?;
        Box::pin(self.finish_block(false)).await
    }

    /// Deletes the blocks and temporary partitions written so far. If that fails, a later cleanup deletes them.
    pub(super) async fn abandon(mut self) {
        self.open = None;
        let (store, tenant) = (self.job.catalogue.store(), self.job.tenant);
        for block in std::mem::take(&mut self.begun) {
            if let Err(error) = store.abandon_block(tenant, block).await {
                tracing::warn!(%tenant, %block, %error, "cannot delete an unfinished block");
            }
        }
        self.index.delete_spilled_partitions().await;
    }

    pub(super) async fn commit(mut self) -> Result<RewriteStats, RewriteError> {
        let done = RewriteStats::new(self.sources, &self.staged);
        let replacement = BlockReplacement {
            staged: self.staged,
            removes: self.sources.iter().map(|meta| meta.block).collect(),
            disposal: self.options.disposal,
        };
        // The replacement of an expired block needs no index, because queries do not read expired blocks.
        let is_queried = replacement.disposal != BlockDisposal::ReplaceExpired;
        if is_queried && !replacement.staged.is_empty() {
            match Box::pin(self.index.commit(&replacement)).await? {
                Ok(()) => return Ok(done),
                Err(error) => {
                    tracing::warn!(tenant = %self.job.tenant, %error, "cannot index a new block; queries on it are slower until a later job has indexed it");
                }
            }
        } else {
            self.index.delete_spilled_partitions().await;
        }
        let BlockReplacement {
            staged,
            removes,
            disposal,
        } = replacement;
        let (catalogue, tenant) = (self.job.catalogue, self.job.tenant);
        catalogue.commit(tenant, staged, removes, disposal).await?;
        Ok(done)
    }
}

fn stripes_needed<'a>(parts: impl Iterator<Item = &'a SpanColumns>, sizes: &SizeLimits) -> u64 {
    let (mut spans, mut traces, mut bytes) = (0, 0, 0);
    for part in parts {
        spans += part.len() as u64;
        traces += part.traces.len() as u64;
        bytes += part.memory();
    }
    // Allow an extra eighth, so that a source row group whose last trace takes it over the target is not split in two.
    let by_spans = spans.div_ceil(sizes.target_stripe_spans() + sizes.target_stripe_spans() / 8);
    let by_bytes = bytes.div_ceil(sizes.max_stripe_bytes().max(1)) as u64;
    by_spans
        .max(by_bytes)
        .max(traces.div_ceil(sizes.max_stripe_traces()))
}

/// Divides the traces into ranges of about equal size that each fit a stripe.
fn split_for_stripes(spans: &SpanColumns, sizes: &SizeLimits) -> Vec<Range<u32>> {
    let count = stripes_needed(std::iter::once(spans), sizes);
    let spans_each = (spans.len() as u64).div_ceil(count);
    let (mut chunks, mut chunk, mut filled) = (Vec::new(), 0..0_u32, 0);
    for size in &spans.traces.spans {
        chunk.end += 1;
        filled += u64::from(*size);
        if filled >= spans_each || chunk.len() as u64 >= sizes.max_stripe_traces() {
            chunks.push(chunk.clone());
            (chunk.start, filled) = (chunk.end, 0);
        }
    }
    chunks.extend((!chunk.is_empty()).then_some(chunk));
    chunks
}
