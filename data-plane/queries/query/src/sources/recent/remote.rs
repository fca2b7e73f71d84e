//! The client that queries the live segments of another process.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_block::SplitHints;
use takt_model::journal::JournalName;
use takt_model::{BlockId, TenantId, TraceId};
use takt_peers::{JournalEpoch, Peer};
use takt_store_reader::CatalogueDelta;
use takt_trace::{Segment, SpanColumns, TraceSummary};
use takt_wire::takt::query::v1::live_service_client::LiveServiceClient;
use takt_wire::takt::query::v1::{self as proto, ask_request::Ask, ask_response::Answer};
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use super::journals::JournalRead;
use super::{LaneProgress, LiveTraceState, RecentSegment, RecentSnapshot, SegmentLocation, wire};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::executor::queriers::MAX_MESSAGE;
use crate::sources::columns::EXPANSION;

/// Time allowed for a peer to open a snapshot, in addition to the journal wait. The peer may wait for a
/// slow bucket. If the peer stops responding to health checks, the call ends sooner.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A handle to a live segment in another process, which keeps the segment in a snapshot for this query.
#[derive(Debug, Clone)]
pub(crate) struct RemoteSegment {
    session: Arc<SnapshotSession>,
    segment: u32,
    pub(super) block: Option<BlockId>,
    pub(crate) traces: Arc<[TraceFingerprint]>,
    pub(crate) split_hints: Arc<SplitHints>,
    /// Whether the peer can apply a label policy. False only for release 0.3.0.
    pub(crate) applies_masks: bool,
}

/// An open snapshot on a peer. The peer releases the snapshot when this value is dropped.
#[derive(derive_more::Debug)]
#[debug("SnapshotSession({})", peer.address)]
struct SnapshotSession {
    peer: Peer,
    snapshot: u64,
    /// The peer's journals, formatted for the message that is shown if it stops responding.
    logs: String,
    timeout: Duration,
    _open: Mutex<Streaming<proto::OpenResponse>>,
}

pub(super) fn live_client(peer: &Peer) -> LiveServiceClient<Channel> {
    LiveServiceClient::new(peer.channel.clone()).max_decoding_message_size(MAX_MESSAGE)
}

/// Returns the recent spans of another process, or `None` if it does not respond.
pub(super) async fn peer_snapshot(
    context: &RequestContext,
    peer: Peer,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> Option<RecentSnapshot> {
    let request = open_request(context, tenants, trace_id);
    open_snapshot(context, peer, request, handle).await
}

/// Returns the recent spans of `journal` that another process reads as a standby. Returns `None` if
/// that process does not respond.
pub(super) async fn peer_standby_snapshot(
    read: &JournalRead<'_>,
    peer: Peer,
    journal: &JournalName,
) -> Option<RecentSnapshot> {
    let request = proto::OpenRequest {
        standby_for: journal.to_string(),
        ..open_request(read.context, read.tenants, read.trace_id)
    };
    open_snapshot(read.context, peer, request, read.handle).await
}

fn open_request(
    context: &RequestContext,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
) -> proto::OpenRequest {
    let wait = context.journal_wait();
    proto::OpenRequest {
        tenants: tenants.iter().map(TenantId::to_string).collect(),
        dropped: context.kept_or_dropped() == KeptOrDropped::Dropped,
        wait_nanoseconds: u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX),
        trace_id: trace_id.map(|id| id.0.to_vec()).unwrap_or_default(),
        standby_for: String::new(),
        include_standby_samplers: context.reads_standbys(),
        measure_sampling_delay: context.measures_sampling_delay(),
    }
}

async fn open_snapshot(
    context: &RequestContext,
    peer: Peer,
    request: proto::OpenRequest,
    handle: &QueryHandle,
) -> Option<RecentSnapshot> {
    let wait = context.journal_wait();
    let tenant_count = request.tenants.len();
    let open = async {
        let mut open = live_client(&peer).open(request).await?.into_inner();
        let opened = open.message().await?;
        let missing = || Status::internal("the peer returned no snapshot of its recent spans");
        Ok((opened.ok_or_else(missing)?, open))
    };
    let reply = timeout(wait.saturating_add(OPEN_TIMEOUT), peer.call(open)).await;
    let (opened, open) = match reply.ok()? {
        Ok(opened) => opened,
        Err(status) => {
            tracing::debug!(address = &*peer.address, %status, "cannot get recent spans from a peer");
            return None;
        }
    };
    let lanes = opened.lanes.iter().map(decode_lane);
    let lanes: Vec<_> = lanes.collect::<Option<_>>()?;
    let logs: Vec<_> = lanes
        .iter()
        .filter_map(LaneProgress::journal_name)
        .collect();
    let session = Arc::new(SnapshotSession {
        peer,
        snapshot: opened.snapshot,
        logs: super::describe_journals(&logs),
        timeout: context.settings().querier_timeout,
        _open: Mutex::new(open),
    });
    let mut segments = Vec::new();
    for (segment, message) in (0..).zip(opened.segments) {
        let (tenant, lane) = (message.tenant as usize, message.lane as usize);
        let block = wire::decode_block_id(&message.block);
        let location = match message.spans {
            Some(spans) => match decode_peer_spans(context, spans, handle).await {
                Err(error) if error.is_memory_shortage() => {
                    handle.mark_partial(format!("recent spans are missing: {error}"));
                    // Each further segment would wait for memory again.
                    break;
                }
                spans => SegmentLocation::Local(Segment::new(spans.ok()?).with_target_block(block)),
            },
            None => SegmentLocation::Remote(RemoteSegment {
                session: Arc::clone(&session),
                segment,
                block,
                traces: message.traces.into(),
                split_hints: Arc::new(serde_json::from_slice(&message.split_hints).ok()?),
                applies_masks: opened.applies_masks,
            }),
        };
        (tenant < tenant_count && lane < lanes.len()).then_some(())?;
        segments.push((tenant, RecentSegment::new(lane, location)));
    }
    let deltas = opened.news.into_iter().map(|news| {
        let blocks = news.blocks.iter();
        CatalogueDelta {
            blocks: blocks.filter_map(|it| wire::decode_block_id(it)).collect(),
            changes: news.changes,
        }
    });
    Some(RecentSnapshot {
        lanes,
        segments,
        catalogue_updates: deltas.collect(),
        trace: LiveTraceState {
            is_oversized: opened.oversized,
            has_buffered_spans: opened.held_back,
        },
    })
}

fn decode_lane(lane: &proto::Lane) -> Option<LaneProgress> {
    let (log, term) = (lane.log.parse().ok()?, lane.term);
    Some(LaneProgress {
        epoch: Some(JournalEpoch { log, term }),
        is_caught_up: !lane.behind,
        lag: Duration::from_nanos(lane.lag_nanoseconds),
        sampling_delay: Duration::from_nanos(lane.sampling_delay_nanoseconds),
    })
}

impl RemoteSegment {
    /// Fetches the spans of `traces` from the remote segment.
    pub(crate) async fn fetch_spans(
        &self,
        context: &RequestContext,
        mut traces: Vec<TraceFingerprint>,
        handle: &QueryHandle,
    ) -> Result<SpanColumns, QueryError> {
        traces.sort_unstable();
        let request = Ask::Fetch(proto::TraceNumbers { traces });
        match self.send_request(request, handle).await? {
            Some(Answer::Spans(spans)) => decode_peer_spans(context, spans, handle).await,
            _ => Ok(SpanColumns::default()),
        }
    }

    /// Fetches the summaries of those `traces` that the remote segment contains.
    pub(crate) async fn summarize(
        &self,
        mut traces: Vec<TraceFingerprint>,
        handle: &QueryHandle,
    ) -> Result<Vec<TraceSummary>, QueryError> {
        traces.sort_unstable();
        if !self
            .traces
            .iter()
            .any(|trace| traces.binary_search(trace).is_ok())
        {
            return Ok(Vec::new());
        }
        let request = Ask::Summarize(proto::TraceNumbers { traces });
        match self.send_request(request, handle).await? {
            Some(Answer::Summaries(heads)) => {
                Ok(heads.traces.into_iter().map(wire::decode_summary).collect())
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Sends a request. If the peer is gone, marks the query as partial and returns `None`. A rejection by the peer is an error.
    pub(crate) async fn send_request(
        &self,
        ask: Ask,
        handle: &QueryHandle,
    ) -> Result<Option<Answer>, QueryError> {
        let SnapshotSession { peer, logs, .. } = &*self.session;
        let request = proto::AskRequest {
            snapshot: self.session.snapshot,
            segment: self.segment,
            ask: Some(ask),
        };
        let mut client = live_client(peer);
        let reply = timeout(self.session.timeout, peer.call(client.ask(request))).await;
        let timed_out = || Status::deadline_exceeded("the peer did not respond in time");
        match reply.unwrap_or_else(|_| Err(timed_out())) {
            Ok(reply) if reply.get_ref().answer.is_some() => {
                return Ok(reply.into_inner().answer);
            }
            Err(status)
                if matches!(
                    status.code(),
                    Code::InvalidArgument | Code::ResourceExhausted
                ) && status.source().is_none() =>
            {
                return Err(crate::executor::queriers::error_from_status(status));
            }
            Err(status) => {
                tracing::debug!(address = &*peer.address, %status, "a peer stopped responding during a query")
            }
            Ok(_) => {}
        }
        handle.mark_partial(format!(
            "the process that serves {logs} stopped responding, so recent spans are missing"
        ));
        Ok(None)
    }
}

async fn decode_peer_spans(
    context: &RequestContext,
    spans: proto::Spans,
    handle: &QueryHandle,
) -> Result<SpanColumns, QueryError> {
    // The spans may include some that a label policy hides, so they must not count toward the query's own memory limit.
    let mut lease = handle.without_query_memory_limit().new_memory_lease();
    let bytes = spans.otlp.len().saturating_mul(EXPANSION / 2);
    lease.resize_waiting(bytes).await?;
    context
        .workers()
        .run(handle, move |_| wire::decode_spans(&spans))
        .await
}
