//! The server side of `takt.query.v1.LiveService`, through which other processes query this one's recent spans.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use takt_block::SplitHints;
use takt_model::journal::JournalName;
use takt_model::{TenantId, TraceId};
use takt_trace::{Segment, SpanColumns};
use takt_wire::takt::query::v1::live_service_server::{self, LiveServiceServer};
use takt_wire::takt::query::v1::{self as proto, ask_request::Ask, ask_response::Answer};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::base::error::{InvalidRequest, QueryError};
use crate::base::work::QueryHandle;
use crate::executor::Executor;
use crate::executor::context::RequestContext;
use crate::executor::queriers::MAX_MESSAGE;
use crate::jobs;
use crate::jobs::run_jobs::{query_local_segment, query_visible_spans};
use crate::sources::columns::trace_ordinals;
use crate::sources::recent::{
    RecentSnapshot, SegmentLocation, local_ingest_report, local_snapshot, standby_snapshot,
    trace_fingerprints, wire,
};

/// Maximum lifetime of a snapshot whose caller never closes the stream.
const SNAPSHOT_TTL: Duration = Duration::from_secs(300);
/// Maximum time that a stopping process waits for the queries that still read its snapshots.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

type OpenSnapshots = watch::Sender<HashMap<u64, Vec<(TenantId, Segment)>>>;

/// Serves this process's recent spans to its peers. Clones share the open snapshots.
#[derive(Debug, Clone)]
pub struct RecentSpansService {
    executor: Executor,
    snapshots: OpenSnapshots,
}

/// Releases a snapshot on drop.
struct SnapshotGuard {
    snapshots: OpenSnapshots,
    id: u64,
}

impl SnapshotGuard {
    /// Registers a snapshot that has no segments yet.
    fn new(snapshots: &OpenSnapshots) -> Self {
        let guard = Self {
            snapshots: snapshots.clone(),
            // The ID is random, because a counter would reuse IDs after a restart.
            id: takt_kit::ids::random_seed(),
        };
        guard.set_segments(Vec::new());
        guard
    }

    fn set_segments(&self, segments: Vec<(TenantId, Segment)>) {
        self.snapshots.send_modify(|open| {
            open.insert(self.id, segments);
        });
    }
}

impl Drop for SnapshotGuard {
    fn drop(&mut self) {
        let mut segments = None;
        self.snapshots
            .send_modify(|open| segments = open.remove(&self.id));
        // Freeing the segments can take long, so it happens outside the lock.
        drop(segments);
    }
}

impl RecentSpansService {
    #[must_use]
    pub fn new(executor: Executor) -> Self {
        Self {
            executor,
            snapshots: OpenSnapshots::default(),
        }
    }

    /// Wraps the service in a gRPC server.
    #[must_use]
    pub fn into_server(self) -> LiveServiceServer<Self> {
        LiveServiceServer::new(self).max_decoding_message_size(MAX_MESSAGE)
    }

    /// Waits until the snapshots that are open now are closed. A stopping process calls this before
    /// it closes its port, so that the queries of other processes stay complete.
    pub async fn drain(&self) {
        let mut snapshots = self.snapshots.subscribe();
        let ids: Vec<u64> = snapshots.borrow().keys().copied().collect();
        let closed = snapshots.wait_for(|open| !ids.iter().any(|id| open.contains_key(id)));
        if tokio::time::timeout(DRAIN_TIMEOUT, closed).await.is_err() {
            tracing::warn!("stopping while other processes still query this one's recent spans");
        }
    }

    /// Takes a snapshot. Returns its description for the caller, and the segments to keep for later requests.
    async fn open_snapshot(
        &self,
        id: u64,
        request: proto::OpenRequest,
    ) -> Result<(proto::OpenResponse, Vec<(TenantId, Segment)>), QueryError> {
        let tenants = request.tenants.iter().map(|name| parse_tenant(name));
        let tenants: Vec<TenantId> = tenants.collect::<Result<_, _>>()?;
        let trace_id = request.trace_id.as_slice().try_into().ok().map(TraceId);
        let context = RequestContext::new(&self.executor)
            .with_standbys(request.include_standby_samplers)
            .with_sampling_delay_measurement(request.measure_sampling_delay)
            .with_journal_wait(Duration::from_nanos(request.wait_nanoseconds));
        let context = context
            .for_dropped_traces()
            .filter(|_| request.dropped)
            .unwrap_or(context);
        let RecentSnapshot {
            lanes,
            segments,
            catalogue_updates,
            trace,
        } = take_snapshot(&context, &request.standby_for, &tenants, trace_id).await?;
        let single = TenantId::for_single_tenant_mode();
        let running = context.begin_subquery(tenants.first().unwrap_or(&single));
        let (mut messages, mut kept) = (Vec::new(), Vec::new());
        for (at, recent) in segments {
            let SegmentLocation::Local(segment) = recent.location else {
                continue;
            };
            let mut message = proto::Segment {
                tenant: jobs::wire::saturating_u32(at),
                lane: jobs::wire::saturating_u32(recent.lane),
                block: segment
                    .target_block()
                    .map(|it| it.0.as_bytes().to_vec())
                    .unwrap_or_default(),
                ..proto::Segment::default()
            };
            match trace_id.map(|id| segment.columns().traces.find(id)) {
                Some(None) => continue,
                Some(Some(trace)) => {
                    let encode = move |columns: &SpanColumns, _: &QueryHandle| {
                        Ok(wire::encode_spans(columns, &[trace]))
                    };
                    message.spans = Some(
                        context
                            .workers()
                            .run_on_segment(&segment, running.handle(), encode)
                            .await?,
                    );
                }
                None => {
                    let own = segment.clone();
                    let describe = move || {
                        (
                            trace_fingerprints(&own),
                            SplitHints::from_spans(own.columns()),
                        )
                    };
                    let (traces, hints) = takt_kit::blocking(describe).await;
                    message.traces = traces;
                    message.split_hints =
                        serde_json::to_vec(&hints).expect("text and numbers serialise");
                    kept.push((tenants[at].clone(), segment));
                }
            }
            messages.push(message);
        }
        let news = catalogue_updates.into_iter().map(|delta| proto::News {
            blocks: Vec::from_iter(delta.blocks.iter().map(|it| it.0.as_bytes().to_vec())),
            changes: delta.changes,
        });
        let opened = proto::OpenResponse {
            snapshot: id,
            lanes: lanes.iter().map(wire::encode_lane).collect(),
            segments: messages,
            news: news.collect(),
            oversized: trace.is_oversized,
            held_back: trace.has_buffered_spans,
            // Without it, a frontend of release 0.3.0 discards the snapshot of a standby.
            is_standby: !request.standby_for.is_empty(),
            applies_masks: true,
        };
        Ok((opened, kept))
    }

    async fn handle_segment_request(
        &self,
        tenant: &TenantId,
        segment: &Segment,
        ask: Ask,
    ) -> Result<Answer, QueryError> {
        let context = &RequestContext::new(&self.executor);
        let running = context.begin_subquery(tenant);
        let (workers, handle) = (context.workers(), running.handle());
        match ask {
            Ask::Run(request) => {
                let (plan, skip) = jobs::wire::decode_plan(context, tenant, request).await?;
                let output =
                    query_local_segment(context, segment, Arc::clone(&plan), skip, handle).await?;
                let reply = jobs::wire::encode_reply(workers, output, plan, handle).await?;
                Ok(Answer::Run(reply))
            }
            Ask::MaskedRun(request) => {
                let (rules, run) = (request.rules, request.run.unwrap_or_default());
                let share = context.handler_share(tenant);
                let mask = Arc::new(share.call(move || wire::decode_mask(&rules)).await?);
                let (plan, skip) = jobs::wire::decode_plan(context, tenant, run).await?;
                // Exceeding the query's own memory limit would reveal the size of hidden spans.
                let handle = &handle.without_query_memory_limit();

                let location = SegmentLocation::Local(segment.clone());
                let run = query_visible_spans(context, &location, &mask, &plan, &skip, handle);
                let output = Box::pin(run).await?;
                let reply = jobs::wire::encode_reply(workers, output, plan, handle).await?;
                Ok(Answer::Run(reply))
            }
            Ask::Fetch(wanted) => {
                let fetch = move |columns: &SpanColumns, _: &QueryHandle| {
                    let traces = trace_ordinals(columns, &wanted.traces);
                    Ok(Answer::Spans(wire::encode_spans(columns, &traces)))
                };
                workers.run_on_segment(segment, handle, fetch).await
            }
            Ask::Summarize(wanted) => {
                let summarize = move |columns: &SpanColumns, _: &QueryHandle| {
                    let traces = trace_ordinals(columns, &wanted.traces).into_iter();
                    let traces = traces
                        .map(|it| wire::encode_summary(columns.trace_summary(it)))
                        .collect();
                    Ok(Answer::Summaries(proto::Summaries { traces }))
                };
                workers.run_on_segment(segment, handle, summarize).await
            }
        }
    }
}

fn parse_tenant(name: &str) -> Result<TenantId, QueryError> {
    TenantId::new(name).map_err(|error| InvalidRequest::message(error.to_string()).into())
}

/// Returns the recent spans of the journal `standby_for`, or those of this process if it is empty.
async fn take_snapshot(
    context: &RequestContext,
    standby_for: &str,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
) -> Result<RecentSnapshot, QueryError> {
    if standby_for.is_empty() {
        return Ok(local_snapshot(context, tenants, trace_id).await);
    }
    let invalid = |_| InvalidRequest::message(format!("`{standby_for}` is not a journal name"));
    let journal: JournalName = standby_for.parse().map_err(invalid)?;
    Ok(Box::pin(standby_snapshot(context, &journal, tenants, trace_id)).await)
}

#[tonic::async_trait]
impl live_service_server::LiveService for RecentSpansService {
    type OpenStream = BoxStream<'static, Result<proto::OpenResponse, Status>>;

    async fn open(
        &self,
        request: Request<proto::OpenRequest>,
    ) -> Result<Response<Self::OpenStream>, Status> {
        let guard = SnapshotGuard::new(&self.snapshots);
        let (opened, kept) = self.open_snapshot(guard.id, request.into_inner()).await?;
        let opened = stream::iter([Ok(opened)]);
        if kept.is_empty() {
            return Ok(Response::new(opened.boxed()));
        }
        guard.set_segments(kept);
        let keep = stream::once(async move {
            let _guard = guard;
            tokio::time::sleep(SNAPSHOT_TTL).await;
            Err(Status::deadline_exceeded(
                "the snapshot of recent spans has expired",
            ))
        });
        Ok(Response::new(opened.chain(keep).boxed()))
    }

    async fn ask(
        &self,
        request: Request<proto::AskRequest>,
    ) -> Result<Response<proto::AskResponse>, Status> {
        let proto::AskRequest {
            snapshot,
            segment,
            ask,
        } = request.into_inner();
        let kept = self
            .snapshots
            .borrow()
            .get(&snapshot)
            .and_then(|it| it.get(segment as usize).cloned());
        let (tenant, segment) = kept.ok_or_else(|| {
            Status::not_found("the snapshot of recent spans does not exist or has expired")
        })?;
        let ask = ask.ok_or_else(|| {
            Status::unimplemented("this version of Takt does not support the request")
        })?;
        let answer = self.handle_segment_request(&tenant, &segment, ask).await?;
        Ok(Response::new(proto::AskResponse {
            answer: Some(answer),
        }))
    }

    async fn observe(
        &self,
        request: Request<proto::ObserveRequest>,
    ) -> Result<Response<proto::ObserveResponse>, Status> {
        let request = request.into_inner();
        let tenant = parse_tenant(&request.tenant)?;
        let trace_id = request.trace_id.as_slice().try_into().ok().map(TraceId);
        let observed =
            serde_json::to_vec(&local_ingest_report(&self.executor, &tenant, trace_id).await);
        let observed = observed.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(proto::ObserveResponse { observed }))
    }
}
