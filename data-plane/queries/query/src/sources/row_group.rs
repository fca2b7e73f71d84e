//! Reads the row groups of native blocks for a query, within its memory limit (ADR 113).

use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{BlockMeta, BlockTraceTable, ScanRead, ScanRequest, ScanRows, ScannedSpans};
use takt_model::TimeRange;
use takt_store_reader::RowGroupDirectory;
use takt_trace::SpanColumns;
use takt_traceql::Filter;

use super::columns::EXPANSION;
use crate::base::error::QueryError;
use crate::base::work::{JobFuture, MemoryLease, QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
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
    pub(crate) fetched_bytes: u64,
}

/// Reads whole traces from a stripe of a native block. `select` returns their ascending numbers.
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

    let read = |groups: Vec<RowGroupDirectory>| {
        let read_groups = async move {
            let mut found = StoredTraces::default();
            for group in groups {
                let rows = group.trace_bounds().rows_of(traces);
                let read = RowGroupRead::new(request.clone(), Some(rows)).with_trace_table(true);
                if read.is_empty() {
                    continue;
                }

                let mut scan = RowGroupScan::new(context, handle, group);
                let spans = scan.read(read, |spans, _| Ok(spans.columns)).await?;
                found.fragments.push(spans);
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
    /// Reserves the memory of the last read.
    lease: Option<MemoryLease>,
    /// The size of the largest read, because later reads repeat columns of earlier ones.
    pub(crate) bytes_read: u64,
    /// The stored size of all reads.
    fetched_bytes: u64,
}

impl<'a> RowGroupScan<'a> {
    pub(crate) fn new(
        context: &'a RequestContext,
        handle: &'a QueryHandle,
        group: RowGroupDirectory,
    ) -> Self {
        Self {
            context,
            handle,
            group,
            lease: None,
            bytes_read: 0,
            fetched_bytes: 0,
        }
    }

    /// Fetches and decodes `read`, and calls `work` with its spans on the same worker thread.
    pub(crate) async fn read<T: Send + 'static>(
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

    /// Returns those of `rows` that satisfy `conditions`. `None` stands for all rows.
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
            let mut passing = takt_engine::Bitmap::ones(spans.rows.len());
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
) -> Result<takt_engine::Bitmap, QueryError> {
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
