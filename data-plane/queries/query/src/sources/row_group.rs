//! Reads the row groups of native blocks for a query, within its memory limit (ADR 113).
//!
//! A scan returns only the spans that the caller's label policy shows (ADR 45).

use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{BlockMeta, BlockTraceTable, ScanRead, ScanRequest, ScanRows, ScannedSpans};
use takt_engine::Bitmap;
use takt_model::TimeRange;
use takt_store_reader::RowGroupDirectory;
use takt_trace::SpanColumns;
use takt_traceql::Filter;

use super::columns::EXPANSION;
use super::mask::DerivedValues;
use super::sampling_decisions::{ReadPurpose, strip_sampling_decisions};
use crate::base::error::QueryError;
use crate::base::work::{JobFuture, MemoryLease, QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::plan::access_filter::SpanMask;
use crate::plan::scan::{RelevantRows, SpanConditions};

/// Estimated memory for the decoded columns of one row, if the fetched pages suggest less.
const ROW_BYTES: usize = 24;

/// Calls `read` with the row groups of a stripe of a native block.
///
/// If the stripe has no scan index, or a part that it locates is damaged, this opens the stripe.
/// That either gives the same result without the damaged part, or says where the damage is.
pub(crate) async fn with_row_groups<'a, T>(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    read: impl Fn(Vec<RowGroupDirectory>) -> JobFuture<'a, T>,
) -> Result<T, QueryError> {
    let store = context.store();
    let result = match store.read_scan_index(stripe).await {
        Ok(Some(group)) => read(vec![group]).await.map(Some),
        Ok(None) => Ok(None),
        Err(error) => Err(error.into()),
    };

    match result {
        Ok(Some(result)) => return Ok(result),
        Ok(None) => {}
        Err(error) if is_damage(&error) => tracing::warn!(
            block = %stripe.block,
            %error,
            "cannot scan a stripe through its scan index; opening the stripe instead"
        ),
        Err(error) => return Err(error),
    }
    read(store.open_row_groups(stripe).boxed().await?).await
}

fn is_damage(error: &QueryError) -> bool {
    matches!(
        error,
        QueryError::Block(_) | QueryError::Store(takt_store_reader::Error::Block { .. })
    )
}

/// Returns the trace table of a stripe of a native block.
pub(crate) async fn read_trace_table(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    handle: &QueryHandle,
) -> Result<Arc<BlockTraceTable>, QueryError> {
    let worker = |decode| context.workers().spawn(handle, decode);
    let table = context.store().read_trace_table(stripe, worker);
    Ok(table.boxed().await?)
}

/// The spans of some traces of one stripe.
#[derive(Debug, Default)]
pub(crate) struct StoredTraces {
    /// The spans of each row group that has any of the traces.
    pub(crate) fragments: Vec<SpanColumns>,
    /// The row group of each fragment, and the rows of its spans.
    pub(crate) rows: Vec<(u32, Vec<u32>)>,
    pub(crate) fetched_bytes: u64,
}

/// Reads the visible spans of traces from a stripe of a native block. `select` returns their
/// ascending numbers.
pub(crate) async fn read_stored_traces(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    select: impl FnOnce(&BlockTraceTable) -> Vec<u32>,
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<StoredTraces, QueryError> {
    // Fetch the scan index in the same round trip. The read below takes it from the cache, and
    // handles its errors.
    let (table, _) = futures::join!(
        read_trace_table(context, stripe, handle),
        context.store().read_scan_index(stripe).boxed()
    );
    let traces = &select(&*table?);
    if traces.is_empty() {
        return Ok(StoredTraces::default());
    }

    let rows_in = |_: u32, group: &RowGroupDirectory| group.trace_bounds().rows_of(traces);
    read_stored_rows(context, stripe, &rows_in, request, handle).await
}

/// Reads visible spans from a stripe of a native block. `rows_in` returns their ascending rows,
/// given a row group and its number.
pub(crate) async fn read_stored_rows(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    rows_in: &(dyn Fn(u32, &RowGroupDirectory) -> Vec<u32> + Sync),
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<StoredTraces, QueryError> {
    let read = |groups: Vec<RowGroupDirectory>| {
        let read_groups = async move {
            let mut found = StoredTraces::default();
            for (number, group) in (0..).zip(groups) {
                let rows = rows_in(number, &group);
                if rows.is_empty() {
                    continue;
                }

                let mut scan = RowGroupScan::open(context, handle, group, Some(&rows)).await?;
                if scan.has_visible_rows() {
                    let read = RowGroupRead::new(request.clone(), Some(rows));
                    let spans = scan.read(read.with_trace_table(true), |it, _| Ok(it));
                    let spans = spans.await?;
                    found.fragments.push(spans.columns);
                    found.rows.push((number, spans.rows));
                }
                found.fetched_bytes += scan.fetched_bytes;
            }
            Ok(found)
        };
        read_groups.boxed()
    };
    with_row_groups(context, stripe, read).await
}

/// One read of a row group.
#[derive(Debug)]
pub(crate) struct RowGroupRead {
    pub(crate) request: ScanRequest,
    pub(crate) rows: ScanRows,
    /// The read may omit the rows that fail these. The request must include their columns.
    pub(crate) conditions: SpanConditions,
    /// Whether the spans need the IDs, times and roots of their traces.
    pub(crate) needs_trace_table: bool,
}

impl RowGroupRead {
    /// Reads the ascending `rows`, or all rows for `None`.
    pub(crate) fn new(request: ScanRequest, rows: Option<Vec<u32>>) -> Self {
        Self {
            request,
            rows: rows.into(),
            conditions: SpanConditions::default(),
            needs_trace_table: false,
        }
    }

    pub(crate) fn with_trace_table(self, needs_trace_table: bool) -> Self {
        Self {
            needs_trace_table,
            ..self
        }
    }

    /// Whether the read is known to have no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.rows.as_ref().is_some_and(Vec::is_empty)
    }
}

/// Reads one row group in steps, each of which can narrow the rows of the next.
#[derive(Debug)]
pub(crate) struct RowGroupScan<'a> {
    pub(crate) context: &'a RequestContext,
    pub(crate) handle: &'a QueryHandle,
    pub(crate) group: RowGroupDirectory,
    /// The rows that the caller may see, or `None` without a label policy.
    visible: Option<Bitmap>,
    /// Reserves the memory of the last read.
    lease: Option<MemoryLease>,
    /// The size of the largest read, because later reads repeat columns of earlier ones.
    pub(crate) bytes_read: u64,
    /// The stored size of all reads.
    fetched_bytes: u64,
}

impl<'a> RowGroupScan<'a> {
    /// Starts a scan of the ascending `rows`, or of all rows for `None`. Under a label policy it
    /// first finds the visible ones, so that the query's own conditions select no others.
    pub(crate) async fn open(
        context: &'a RequestContext,
        handle: &'a QueryHandle,
        group: RowGroupDirectory,
        rows: Option<&[u32]>,
    ) -> Result<Self, QueryError> {
        let mask = context.span_mask(&group.meta().tenant).cloned();
        let mut scan = Self {
            context,
            handle,
            group,
            visible: None,
            lease: None,
            bytes_read: 0,
            fetched_bytes: 0,
        };

        if let Some(mask) = mask {
            let visible = scan.find_visible(mask, rows).boxed().await?;
            scan.visible = Some(visible);
        }
        Ok(scan)
    }

    async fn find_visible(
        &mut self,
        mask: Arc<SpanMask>,
        rows: Option<&[u32]>,
    ) -> Result<Bitmap, QueryError> {
        let read = RowGroupRead {
            conditions: mask.conditions.clone(),
            ..RowGroupRead::new(mask.columns.clone(), rows.map(<[u32]>::to_vec))
        };
        let row_count = usize::try_from(self.group.span_count()).expect("rows are u32");

        let test = move |spans: ScannedSpans, handle: &QueryHandle| {
            let passing = mask.visible_rows(&spans.columns, handle)?;
            let mut visible = Bitmap::zeros(row_count);
            for at in passing.iter() {
                visible.insert(spans.rows[at as usize]);
            }
            Ok(visible)
        };
        self.read_stored(read, test).await
    }

    pub(crate) fn has_visible_rows(&self) -> bool {
        self.visible.as_ref().is_none_or(|it| !it.is_empty())
    }

    pub(crate) fn visible_span_count(&self) -> u64 {
        let visible = self.visible.as_ref();
        visible.map_or_else(|| self.group.span_count(), |it| it.count() as u64)
    }

    /// Returns the rows that the caller may see, or `None` without a label policy.
    pub(crate) fn visible_rows(&self) -> Option<Vec<u32>> {
        Some(self.visible.as_ref()?.iter().collect())
    }

    /// Fetches and decodes the visible rows of `read`, and calls `work` with their spans on a
    /// worker thread.
    pub(crate) async fn read<T: Send + 'static>(
        &mut self,
        mut read: RowGroupRead,
        work: impl FnOnce(ScannedSpans, &QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let Some(visible) = &self.visible else {
            return self.read_stored(read, work).await;
        };
        if let Some(rows) = &mut read.rows.rows {
            rows.retain(|row| visible.contains(*row));
        } else if !visible.is_full() {
            read.rows.rows = self.visible_rows();
        }

        let trace_table = read.needs_trace_table;
        let strip = |mut spans: ScannedSpans, _: &QueryHandle| {
            strip_sampling_decisions(&mut spans.columns, ReadPurpose::Evaluation);
            Ok(spans)
        };
        let spans = self.read_stored(read, strip).boxed().await?;

        let derived = DerivedValues {
            trace_table,
            parents: !spans.columns.parent.is_empty(),
        };
        self.recompute(spans, derived, work).boxed().await
    }

    /// Adds the trace table to spans that were read without it, and calls `work` on a worker.
    pub(crate) async fn add_trace_table<T: Send + 'static>(
        &mut self,
        mut spans: ScannedSpans,
        work: impl FnOnce(ScannedSpans, &QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let table = read_trace_table(self.context, self.group.meta(), self.handle).await?;
        spans.add_trace_details(&table)?;

        let derived = DerivedValues {
            trace_table: true,
            parents: false,
        };
        self.recompute(spans, derived, work).boxed().await
    }

    /// Recomputes the `derived` values of the traces that have hidden spans, and then calls `work`.
    async fn recompute<T: Send + 'static>(
        &mut self,
        mut spans: ScannedSpans,
        derived: DerivedValues,
        work: impl FnOnce(ScannedSpans, &QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let rows = if derived.trace_table || derived.parents {
            self.rows_of_partly_hidden_traces(&spans.rows)
        } else {
            Vec::new()
        };
        if rows.is_empty() {
            let run = move |handle: &QueryHandle| work(spans, handle);
            return self.context.workers().run(self.handle, run).await;
        }

        // `spans` stay reserved during the second read.
        let lease = self.lease.take();
        let read = RowGroupRead::new(derived.request(), Some(rows));
        let run = move |visible: ScannedSpans, handle: &QueryHandle| {
            derived.recompute(&mut spans, visible);
            work(spans, handle)
        };
        let read = read.with_trace_table(derived.trace_table);
        let result = self.read_stored(read, run).await;
        self.lease = lease;
        result
    }

    /// Returns the visible rows of the traces that have both one of `rows` and a hidden span.
    fn rows_of_partly_hidden_traces(&self, rows: &[u32]) -> Vec<u32> {
        let Some(visible) = self.visible.as_ref().filter(|it| !it.is_full()) else {
            return Vec::new();
        };
        let bounds = self.group.trace_bounds();

        let mut hidden = bounds.whole_traces(rows);
        hidden.retain(|row| !visible.contains(*row));
        let mut found = bounds.whole_traces(&hidden);
        found.retain(|row| visible.contains(*row));
        found
    }

    /// Fetches and decodes `read` without regard to the label policy, and calls `work` with its
    /// spans on the same worker thread.
    async fn read_stored<T: Send + 'static>(
        &mut self,
        read: RowGroupRead,
        work: impl FnOnce(ScannedSpans, &QueryHandle) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let context = self.context;
        let handle = self.handle;
        let group = &self.group;
        let mut lease = self
            .lease
            .take()
            .unwrap_or_else(|| handle.new_memory_lease());

        let fetch = async {
            let store = context.store();
            let planned = store.plan_scan(group, &read.request, read.rows).await?;
            let size = ReadSize::of(&planned);
            lease.resize(size.fetched)?;
            Ok::<_, QueryError>((store.fetch_scan(group.meta(), planned).await?, size))
        };
        let table = async {
            if read.needs_trace_table {
                read_trace_table(context, group.meta(), handle)
                    .await
                    .map(Some)
            } else {
                Ok(None)
            }
        };
        let ((fetched, size), table) = futures::try_join!(fetch.boxed(), table.boxed())?;

        let conditions = read.conditions;
        let run = move |handle: &QueryHandle| {
            lease.resize(size.decoded)?;
            let mut scan = fetched.scan()?;
            let columns = Vec::from_iter(conditions.0.iter().map(|it| &it.columns));
            scan.filter(&columns, |number, spans| {
                passing_rows(spans, &conditions.0[number].filter, handle)
            })?;

            let mut spans = scan.finish()?;
            if let Some(table) = table {
                spans.add_trace_details(&table)?;
            }
            let decoded = spans.columns.memory();
            lease.resize(decoded + size_of_val(&spans.rows[..]))?;
            Ok((work(spans, handle)?, decoded, lease))
        };

        let (result, decoded, lease) = context.workers().run(handle, run).await?;
        self.lease = Some(lease);
        self.bytes_read = self.bytes_read.max((size.fetched + decoded) as u64);
        self.fetched_bytes += size.fetched as u64;
        Ok(result)
    }

    /// Returns the visible ones of `rows` that satisfy `conditions`. `None` stands for all rows.
    pub(crate) async fn select(
        &mut self,
        rows: Option<Vec<u32>>,
        conditions: &SpanConditions,
    ) -> Result<Vec<u32>, QueryError> {
        let read = RowGroupRead {
            conditions: conditions.clone(),
            ..RowGroupRead::new(conditions.request(), rows)
        };
        if read.is_empty() {
            return Ok(Vec::new());
        }

        let conditions = conditions.clone();
        let test = move |spans: ScannedSpans, handle: &QueryHandle| {
            let mut passing = Bitmap::ones(spans.rows.len());
            for condition in conditions.0.iter() {
                if !passing.is_empty() {
                    passing.and(&filter_spans(&spans.columns, &condition.filter, handle)?);
                }
            }
            Ok(passing.iter().map(|at| spans.rows[at as usize]).collect())
        };
        self.read(read, test).await
    }

    /// Prepares a read of the relevant rows. If those are whole traces, this finds them first.
    pub(crate) async fn prepare(
        &mut self,
        request: ScanRequest,
        relevant: &RelevantRows,
    ) -> Result<RowGroupRead, QueryError> {
        let mut read = RowGroupRead::new(request, None);

        match relevant {
            // The rows decide which attributes must be fetched.
            RelevantRows::Spans(conditions) if read.request.has_unnamed_keys() => {
                read.rows.rows = Some(self.select(None, conditions).await?);
            }
            RelevantRows::Spans(conditions) => read.conditions = conditions.clone(),
            RelevantRows::Traces(required) => {
                for conditions in required {
                    let found = self.select(read.rows.rows.take(), conditions).await?;
                    read.rows.rows = Some(self.group.trace_bounds().whole_traces(&found));
                }
            }
        }
        Ok(read)
    }
}

/// The memory that a read needs.
#[derive(Debug, Clone, Copy)]
struct ReadSize {
    fetched: usize,
    /// An estimate for the decoded columns.
    decoded: usize,
}

impl ReadSize {
    fn of(read: &ScanRead) -> Self {
        let fetched = usize::try_from(read.fetched_bytes()).unwrap_or(usize::MAX);
        let decoded = fetched.saturating_mul(EXPANSION);
        Self {
            fetched,
            decoded: decoded.max(read.span_count() * ROW_BYTES),
        }
    }
}

fn filter_spans(
    spans: &SpanColumns,
    filter: &Filter,
    handle: &QueryHandle,
) -> Result<Bitmap, QueryError> {
    with_eval_context(TimeRange::ALL, None, handle, |scope| {
        takt_engine::filter_spans(spans, filter, scope)
    })
}

fn passing_rows(
    spans: &SpanColumns,
    filter: &Filter,
    handle: &QueryHandle,
) -> Result<Vec<u32>, QueryError> {
    Ok(filter_spans(spans, filter, handle)?.iter().collect())
}
