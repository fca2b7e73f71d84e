//! Reads blocks so that an export has each span once, although a retried request can store it in several blocks.
//!
//! As in queries, the copy that arrived first counts (ADR 112). The reader remembers a span only if a later block
//! overlaps its block in time and has its trace, and only until it has read that block.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use anyhow::Result;
use takt_block::{BlockKey, BlockMeta, TraceFilter};
use takt_model::{SpanId, TraceId};
use takt_store::{RowGroupSpans, Store};
use takt_trace::{SpanColumns, reorder};

/// Maximum number of spans that the reader remembers.
const MAX_REMEMBERED_SPANS: usize = 4_000_000;

/// The fields in which the copies of a span are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct SpanIdentity {
    pub(super) trace: TraceId,
    pub(super) span: SpanId,
    pub(super) kind: u8,
    pub(super) start: u64,
    pub(super) duration: u64,
}

impl SpanIdentity {
    fn new(spans: &SpanColumns, row: u32) -> Self {
        let at = row as usize;
        Self {
            trace: spans.traces.id[spans.trace[at] as usize],
            span: spans.span_id[at],
            kind: spans.kind[at],
            start: spans.start[at],
            duration: spans.duration[at],
        }
    }
}

/// A block that is not exported yet, and that may repeat spans of earlier blocks.
struct LaterBlock {
    /// The block's traces. If they are unreadable, the export of this block fails, but not that of the earlier ones.
    traces: Result<TraceFilter>,
    /// The spans of these traces that earlier blocks have exported.
    exported: HashSet<SpanIdentity>,
}

/// Reads blocks without the spans that earlier blocks have. Pass it the blocks in the order of their arrival.
pub(super) struct UniqueSpanReader<'a> {
    store: &'a Store,
    to_export: Vec<Arc<BlockMeta>>,
    later: HashMap<BlockKey, LaterBlock>,
    has_exceeded_limit: bool,
}

impl<'a> UniqueSpanReader<'a> {
    pub(super) fn new(store: &'a Store, to_export: Vec<Arc<BlockMeta>>) -> Self {
        Self {
            store,
            to_export,
            later: HashMap::new(),
            has_exceeded_limit: false,
        }
    }

    /// Whether there were too many spans to remember, so that some may have been returned twice.
    pub(super) fn has_exceeded_limit(&self) -> bool {
        self.has_exceeded_limit
    }

    /// Calls `visit` with each row group of a block, and with the rows to export.
    pub(super) async fn read(
        &mut self,
        meta: &Arc<BlockMeta>,
        mut visit: impl FnMut(&RowGroupSpans, &[u32]) -> Result<()>,
    ) -> Result<()> {
        let exported = match self.later.remove(&meta.key()) {
            Some(LaterBlock { traces, exported }) => traces.map(|_| exported)?,
            None => HashSet::new(),
        };
        let store = self.store;
        let overlapping = self.later_overlapping_blocks(meta);
        for other in &overlapping {
            Box::pin(self.expect_block(other)).await;
        }

        let mut capacity = self.remaining_capacity();
        let mut shared = vec![Vec::<SpanIdentity>::new(); overlapping.len()];
        let mut groups = store.stream_row_groups(meta).await?;
        while let Some(group) = Box::pin(groups.next()).await? {
            let rows = unique_rows(&group.spans, &exported);
            visit(&group, &rows)?;
            for (other, shared) in overlapping.iter().zip(&mut shared) {
                let Ok(traces) = &self.later[&other.key()].traces else {
                    continue;
                };
                let mut found = spans_of_traces(&group.spans, &rows, traces);
                self.has_exceeded_limit |= found.len() > capacity;
                found.truncate(capacity);
                capacity -= found.len();
                shared.append(&mut found);
            }
        }

        // Only now, because the later blocks must keep their copies if this block fails.
        for (other, shared) in overlapping.iter().zip(shared) {
            if let Some(block) = self.later.get_mut(&other.key()) {
                block.exported.extend(shared);
            }
        }
        Ok(())
    }

    /// Passes over a block that an earlier run has exported. Reads it only if a remaining block may repeat its spans.
    pub(super) async fn skip(&mut self, meta: &Arc<BlockMeta>) -> Result<()> {
        if self.later_overlapping_blocks(meta).is_empty() {
            return Ok(());
        }
        Box::pin(self.read(meta, |_, _| Ok(()))).await
    }

    /// Leaves spans that are exported already out of a block. `list` must pass each of them to its argument.
    pub(super) async fn exclude(
        &mut self,
        meta: &Arc<BlockMeta>,
        list: impl FnOnce(&mut dyn FnMut(SpanIdentity)) -> Result<()>,
    ) -> Result<()> {
        Box::pin(self.expect_block(meta)).await;
        let mut capacity = self.remaining_capacity();
        // If the block's traces are unreadable, `read` reports that.
        let Some(LaterBlock {
            traces: Ok(traces),
            exported,
        }) = self.later.get_mut(&meta.key())
        else {
            return Ok(());
        };

        let has_exceeded_limit = &mut self.has_exceeded_limit;
        list(&mut |span: SpanIdentity| {
            if !traces.may_contain(span.trace) {
                return;
            }
            match capacity {
                0 => *has_exceeded_limit = true,
                _ => capacity -= usize::from(exported.insert(span)),
            }
        })
    }

    /// Reads the traces of a block that is not exported yet, unless they are known.
    async fn expect_block(&mut self, meta: &Arc<BlockMeta>) {
        if let Entry::Vacant(entry) = self.later.entry(meta.key()) {
            entry.insert(LaterBlock {
                traces: Box::pin(read_traces(self.store, meta)).await,
                exported: HashSet::new(),
            });
        }
    }

    fn remaining_capacity(&self) -> usize {
        let remembered: usize = self.later.values().map(|it| it.exported.len()).sum();
        MAX_REMEMBERED_SPANS.saturating_sub(remembered)
    }

    fn later_overlapping_blocks(&self, meta: &BlockMeta) -> Vec<Arc<BlockMeta>> {
        let may_repeat_spans = |other: &&Arc<BlockMeta>| {
            let mut times = meta.time_ranges().chain(meta.future_starts());
            other.arrival_sort_key() > meta.arrival_sort_key()
                && times.any(|time| other.may_have_spans_in(time))
                && other.tenant == meta.tenant
        };
        let blocks = self.to_export.iter().filter(may_repeat_spans);
        blocks.cloned().collect()
    }
}

async fn read_traces(store: &Store, meta: &Arc<BlockMeta>) -> Result<TraceFilter> {
    if let Some(filter) = &meta.takt.filter {
        return Ok(filter.clone());
    }

    let mut fingerprints = Vec::new();
    let stripes = store.read_stripes(meta).await?;
    for stripe in stripes.iter() {
        let opened = Box::pin(store.open_verified_uncached(stripe)).await?;
        let ids = opened.trace_ids().iter();
        fingerprints.extend(ids.map(|id| TraceFilter::fingerprint(*id)));
    }
    Ok(TraceFilter::from_fingerprints(fingerprints))
}

/// Returns the rows that repeat neither an earlier row nor one of the `exported` spans.
fn unique_rows(spans: &SpanColumns, exported: &HashSet<SpanIdentity>) -> Vec<u32> {
    let repeated = reorder::duplicate_rows(spans);
    let is_unique = |row: &u32| {
        repeated.binary_search(row).is_err() && !exported.contains(&SpanIdentity::new(spans, *row))
    };
    (0_u32..).take(spans.len()).filter(is_unique).collect()
}

/// Returns the spans in `rows` whose traces may be in `traces`.
fn spans_of_traces(spans: &SpanColumns, rows: &[u32], traces: &TraceFilter) -> Vec<SpanIdentity> {
    let is_shared = Vec::from_iter(spans.traces.id.iter().map(|id| traces.may_contain(*id)));
    rows.iter()
        .filter(|row| is_shared[spans.trace[**row as usize] as usize])
        .map(|row| SpanIdentity::new(spans, *row))
        .collect()
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;
    use object_store::path::Path;
    use takt_block::BlockSpec;
    use takt_model::{BlockId, TenantId};
    use takt_test_spans::{SpanExt as _, encode, service, span};
    use takt_trace::decode::{DecodeLimits, Decoder};
    use uuid::Uuid;

    use super::*;
    use crate::block::SelectedBlocks;
    use crate::block::export::{ExportFormat, earlier_files, export_to_directory};

    /// Stores a block with spans of one trace. Blocks arrive in the order of their numbers.
    async fn put_block(store: &Store, tenant: &str, number: u128, ids: &[u64]) -> Arc<BlockMeta> {
        const START: u64 = 1_790_000_000_000_000_000;
        let spans = ids.iter().map(|id| span(1, *id).between(START, START + 5));
        let request = encode([service("shop", spans)]);
        let mut columns = SpanColumns::default();
        Decoder::default()
            .append(&mut columns, &request, &DecodeLimits::UNLIMITED)
            .unwrap();

        let id = BlockId(Uuid::from_u128(number));
        let spec = BlockSpec::new(id, TenantId::new(tenant).unwrap());
        let block = takt_block::write(&columns, &spec).unwrap();
        Box::pin(store.put_block(&block)).await.unwrap();
        Arc::new(block.meta)
    }

    async fn read_span_ids(reader: &mut UniqueSpanReader<'_>, meta: &Arc<BlockMeta>) -> Vec<u64> {
        let mut ids = Vec::new();
        let read = reader.read(meta, |group, rows| {
            for row in rows {
                ids.push(u64::from_be_bytes(group.spans.span_id[*row as usize].0));
            }
            Ok(())
        });
        Box::pin(read).await.unwrap();
        ids.sort_unstable();
        ids
    }

    #[tokio::test]
    async fn a_span_is_exported_once_for_each_tenant_even_by_a_second_run() {
        let metrics = takt_store::Metrics::default();
        let store =
            Store::from_client(Arc::new(InMemory::new()), Path::default(), 1 << 20, metrics);
        let first = Box::pin(put_block(&store, "shop", 1, &[1, 2, 2])).await;
        let second = Box::pin(put_block(&store, "shop", 2, &[2, 3])).await;
        let third = Box::pin(put_block(&store, "shop", 3, &[1, 3, 4])).await;
        // A merged block has no trace filter.
        let third = Arc::new(third.without_trace_filter());
        let of_books = Box::pin(put_block(&store, "books", 4, &[1])).await;
        let all = [first, second, third, of_books];

        let mut reader = UniqueSpanReader::new(&store, all.to_vec());
        let mut found = Vec::new();
        for meta in &all {
            found.push(Box::pin(read_span_ids(&mut reader, meta)).await);
        }
        assert_eq!(found, [vec![1, 2], vec![3], vec![4], vec![1]]);
        assert!(reader.later.is_empty() && !reader.has_exceeded_limit());

        let mut resumed = UniqueSpanReader::new(&store, all[2..].to_vec());
        for meta in &all[..2] {
            Box::pin(resumed.skip(meta)).await.unwrap();
        }
        assert_eq!(Box::pin(read_span_ids(&mut resumed, &all[2])).await, [4]);
    }

    #[tokio::test]
    async fn a_merged_block_adds_only_its_new_spans_to_a_directory() {
        let metrics = takt_store::Metrics::default();
        let store =
            Store::from_client(Arc::new(InMemory::new()), Path::default(), 1 << 20, metrics);
        let merged = |meta: Arc<BlockMeta>| {
            Arc::new(BlockMeta {
                compaction_level: 1,
                ..Arc::unwrap_or_clone(meta)
            })
        };
        let generations = [
            Box::pin(put_block(&store, "shop", 1, &[1, 2])).await,
            merged(Box::pin(put_block(&store, "shop", 2, &[1, 2, 3])).await),
            merged(Box::pin(put_block(&store, "shop", 3, &[1, 2, 3])).await),
        ];

        for format in [ExportFormat::Otlp, ExportFormat::Json, ExportFormat::Csv] {
            let dir = tempfile::tempdir().unwrap();
            for meta in &generations {
                let selected = SelectedBlocks {
                    metas: vec![Arc::clone(meta)],
                    ..SelectedBlocks::default()
                };
                let export = export_to_directory(&store, &selected, format, dir.path());
                Box::pin(export).await.unwrap();
            }

            let mut files = Vec::new();
            for entry in std::fs::read_dir(dir.path().join("shop")).unwrap() {
                let mut ids = Vec::new();
                let mut add = |it: SpanIdentity| ids.push(u64::from_be_bytes(it.span.0));
                earlier_files::read(&entry.unwrap().path(), format, &mut add).unwrap();
                ids.sort_unstable();
                files.push(ids);
            }
            files.sort();
            assert_eq!(files, [vec![1, 2], vec![3]], "{format:?}");
        }
    }
}
