//! Spans go home: each trace to the one process where it lives, so that questions find it whole (ADR 56).
//!
//! Nothing moves when processes come or go. New spans have a new home, and a trace in two places is put together when it is asked for.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use takt_follower::{Role, View};
use takt_journal::{Append, AppendError, Topic};
use takt_kafka::Kafka;
use takt_model::{TenantId, TraceId};
use takt_peers::{Peer, Peers, Seat};
use takt_policy::shards::{partition_of, shard_of_trace};
use takt_trace::pick::{note_size, noted_size};
use takt_trace::split::split;
use takt_wire::takt::ingest::v1::AppendRequest;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use tonic::Code;
use tonic::codec::CompressionEncoding;

use super::{Distributor, LONG_BYTES};
use crate::uncopied;

/// So many seats are tried for a trace; then it stays where it came in.
const SEATS: usize = 2;
/// So long a bucket is waited for; exporters give up after ten seconds.
const STORED_WITHIN: Duration = Duration::from_secs(8);

/// Spans of a piece that its home did not want.
#[derive(Debug, Clone, Default)]
pub(crate) struct LeftOut {
    pub(crate) spans: u64,
    pub(crate) reason: Option<String>,
}

/// Why a piece was not taken.
#[derive(Debug)]
pub(crate) enum Refusal {
    TooManyTraces,
    /// It may yet be stored, so nobody else is given it.
    Undecided,
    /// Another process may take it.
    Journal(AppendError),
}

impl Distributor {
    /// Has spans kept where their traces live; those at `tried` have not taken them.
    pub(super) fn deliver<'a>(
        &'a self,
        peers: &'a Peers,
        (tenant, view): (&'a TenantId, &'a View),
        spans: Bytes,
        tried: Vec<u32>,
    ) -> BoxFuture<'a, Result<LeftOut, Refusal>> {
        let delivered = async move {
            let seats = peers.seats(view, Role::LiveStore);
            let homes = view.homes(tenant, |it| {
                seats.contains_key(&it.number) && !tried.contains(&it.number)
            });
            if homes.is_empty() || tried.len() >= SEATS {
                return self.keep(tenant, spans).await;
            }
            let pieces = homes.iter().zip(cut(spans, &homes).await);
            let sent = pieces
                .filter(|(_, piece)| !piece.is_empty())
                .map(|(home, piece)| {
                    let (seat, tried) = (&seats[home], &tried);
                    async move {
                        let sent = match seat {
                            Seat::Here => self.keep(tenant, piece.clone()).await,
                            Seat::At(peer, is_far) => {
                                self.hand_over(peer, *is_far, tenant, piece.clone()).await
                            }
                        };
                        let Err(Refusal::Journal(error)) = sent else {
                            return sent;
                        };
                        tracing::debug!(%tenant, %error, "the process that owns these traces did not accept the spans; trying the next process");
                        self.metrics.diverted.inc();
                        self.deliver(peers, (tenant, view), piece, [tried, &[*home][..]].concat())
                            .await
                    }
                });
            let mut all = LeftOut::default();
            for left_out in join_all(sent).await {
                let left_out = left_out?;
                all.spans += left_out.spans;
                all.reason = all.reason.or(left_out.reason);
            }
            Ok(all)
        };
        delivered.boxed()
    }

    /// Over Kafka a trace's home is a partition.
    pub(super) async fn produce(
        &self,
        kafka: &Kafka,
        (tenant, view): (&TenantId, &View),
        spans: Bytes,
    ) -> Result<(), AppendError> {
        let topic = view
            .sampling
            .of(tenant)
            .map_or(Topic::SPANS, |_| Topic::ARRIVALS);
        let homes = view.partitions_of(tenant, kafka.partitions(topic));
        if homes.is_empty() {
            return Err(AppendError::Failed(
                "no Kafka partition accepts spans yet".to_owned(),
            ));
        }
        let (now, pieces) = (self.clock.now(), cut(spans, &homes).await);
        let pieces = homes
            .into_iter()
            .zip(pieces)
            .filter(|(_, it)| !it.is_empty());
        let pieces = pieces.map(|(home, piece)| (home, Append::of(tenant, now, piece)));
        kafka.append(topic, pieces.collect()).await
    }

    /// Traffic between zones is paid for, so there it is packed.
    async fn hand_over(
        &self,
        peer: &Peer,
        is_far: bool,
        tenant: &TenantId,
        spans: Bytes,
    ) -> Result<LeftOut, Refusal> {
        self.metrics.handed_bytes.inc_by(spans.len() as u64);
        let (tenant, channel) = (tenant.to_string(), peer.channel.clone());
        let request = AppendRequest { tenant, spans };
        let call = async {
            if !is_far {
                return uncopied::append(channel, request).await;
            }
            let client = IngestServiceClient::new(channel);
            let mut client = client.send_compressed(CompressionEncoding::Zstd);
            client.append(request).await
        };
        match peer.call(call).await {
            Ok(answer) if answer.get_ref().too_many_traces => Err(Refusal::TooManyTraces),
            Ok(answer) => {
                let answer = answer.into_inner();
                Ok(LeftOut {
                    spans: answer.rejected_spans,
                    reason: Some(answer.reason).filter(|reason| !reason.is_empty()),
                })
            }
            Err(status) if status.code() == Code::DeadlineExceeded => Err(Refusal::Undecided),
            Err(status) => Err(Refusal::Journal(AppendError::Failed(
                status.message().to_owned(),
            ))),
        }
    }

    /// Keeps spans in this process. What depends on their traces is known here only.
    pub(crate) async fn keep(
        &self,
        tenant: &TenantId,
        mut spans: Bytes,
    ) -> Result<LeftOut, Refusal> {
        let view = self.received_view();
        let view = view.map_err(|why| Refusal::Journal(AppendError::Failed(why.to_string())))?;
        if self.has_too_many_traces(tenant, view.limits(tenant)) {
            return Err(Refusal::TooManyTraces);
        }
        let (mut left_out, mut refused) = (LeftOut::default(), None);
        if self.live().is_some_and(|live| live.has_oversized(tenant))
            && let Ok(examined) = self.examine(tenant, spans.clone()).await
            && examined.found.refused > 0
        {
            let size = noted_size(&spans);
            let kept = size.saturating_mul(examined.body.len() as u64) / spans.len() as u64;
            left_out = LeftOut {
                spans: examined.found.refused,
                reason: examined.verdict.reason(),
            };
            let mut body = Vec::from(examined.body);
            if !body.is_empty() {
                note_size(&mut body, kept);
            }
            (spans, refused) = (body.into(), Some((examined.verdict, size - kept)));
        }
        if !spans.is_empty() {
            let appended = self.lanes.append(tenant, &view, self.clock.now(), spans);
            let appended = tokio::time::timeout(STORED_WITHIN, appended).await;
            appended
                .map_err(|_| Refusal::Undecided)?
                .map_err(Refusal::Journal)?;
        }
        if let Some((verdict, bytes)) = refused {
            for (reason, amount) in verdict.refused(bytes) {
                self.refused(tenant, reason, amount);
            }
            let traces = verdict.traces.into_iter();
            let traces = traces.filter_map(|(trace, reason)| Some((trace, reason?)));
            self.refusals.note(tenant, self.clock.now(), traces);
        }
        Ok(left_out)
    }
}

/// One piece for each home, which may be empty. A long request is not cut by a thread that serves connections.
async fn cut(spans: Bytes, homes: &[u32]) -> Vec<Bytes> {
    if homes.len() == 1 {
        return vec![spans];
    }
    let (homes, is_long) = (homes.to_vec(), spans.len() > LONG_BYTES);
    let cut = move || {
        let place = |trace: TraceId| {
            let home = partition_of(shard_of_trace(&trace), &homes);
            homes.iter().position(|it| Some(*it) == home).unwrap_or(0)
        };
        match split(&spans, homes.len(), place) {
            Ok(Some(pieces)) => pieces.into_iter().map(Bytes::from).collect(),
            // Its traces are found away from home, too.
            Ok(None) | Err(_) => vec![spans],
        }
    };
    if is_long {
        takt_kit::blocking(cut).await
    } else {
        cut()
    }
}
