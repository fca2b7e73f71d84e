//! Sends each span to the journal that owns its trace, so that a trace's spans are normally in one place (ADR 56).
//!
//! Stored spans do not move when processes join or leave. New spans go to the new owner, and queries combine the parts.

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use prometheus_client::metrics::counter::Counter;
use takt_follower::{Role, View};
use takt_journal::{AppendError, NewRecord, Topic};
use takt_kit::Clock;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_peers::{LocalOrPeer, Peer, Peers};
use takt_policy::shards::{partition_for_virtual_shard, virtual_shard_of_trace};
use takt_wire::takt::ingest::v1::AppendRequest;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use tonic::Code;
use tonic::codec::CompressionEncoding;

use crate::Placement;
use crate::bucket::Spool;
use crate::kafka::KafkaCluster;

/// Requests above this size are scanned on a blocking thread. The scan takes milliseconds, which would delay other
/// connections.
pub const LONG_REQUEST_BYTES: usize = 1 << 20;
/// Maximum number of processes to try as the owner of a trace. After that, this process stores the spans itself.
const MAX_OWNERS_TRIED: usize = 2;
/// The bytes per second above which a process shares its traces with more processes. They take
/// about a tenth of a core, so the process can absorb a burst until the pool has grown.
const MAX_TARGET_RATE: u32 = 2 << 20;
/// A process with a small live store shares its traces before they fill it within this time.
const MIN_SECONDS_IN_LIVE_STORE: usize = 64;

/// The number of spans that were rejected from an otherwise accepted request, and the reason. The process that owns a
/// trace rejects such spans when it applies the per-trace limits. The client must not send them again.
#[derive(Debug, Clone, Default)]
pub struct PartialSuccess {
    pub rejected_spans: u64,
    pub reason: Option<String>,
}

/// Why spans were not accepted.
#[derive(Debug, derive_more::From)]
pub enum RouteError {
    TooManyTraces,
    /// The owner cannot write to the bucket, and may still store these spans or an earlier attempt to send them. They
    /// must not go to another process, which would bill them again.
    OutcomeUnknown,
    /// A journal or peer did not acknowledge the spans. In a bucket cluster, the router then tries another process,
    /// unless the owner's sampler is behind.
    #[from]
    Journal(AppendError),
}

/// Accepts the spans of traces that this process owns in a cluster.
#[async_trait]
pub trait TraceOwner: std::fmt::Debug + Sync {
    /// Applies the per-trace limits, and calls [`Placement::append_local`].
    async fn accept(&self, tenant: &TenantId, spans: Bytes) -> Result<PartialSuccess, RouteError>;
}

#[derive(Debug, Default)]
pub struct RouteMetrics {
    pub forwarded_bytes: Counter,
    /// Counts the batches that were routed again because the process that owns their traces did not accept them.
    pub diverted: Counter,
}

/// The context in which one request is routed.
#[derive(Debug)]
pub struct RequestRouter<'a> {
    pub tenant: &'a TenantId,
    pub view: &'a View,
    pub clock: &'a dyn Clock,
    pub owner: &'a dyn TraceOwner,
    pub metrics: &'a RouteMetrics,
}

impl Placement {
    /// Writes an encoded request to the journals that own its traces. The spans are durable when this returns `Ok`.
    ///
    /// # Errors
    /// Fails if a journal does not accept its part of the request. Other parts may be stored.
    pub async fn route(
        &self,
        route: &RequestRouter<'_>,
        spans: Bytes,
    ) -> Result<PartialSuccess, RouteError> {
        match self {
            Self::Local(_) => {
                let now = route.clock.now();
                self.append_local(route.tenant, route.view, now, spans)
                    .await?;
            }
            Self::Bucket(cluster) => {
                return route
                    .send_to_owners(cluster.peers(), spans, Vec::new())
                    .await;
            }
            Self::Kafka(cluster) => route.send_to_partitions(cluster, spans).await?,
        }
        Ok(PartialSuccess::default())
    }

    /// Appends spans to this process's own journal.
    ///
    /// # Errors
    /// Fails if the journal rejects the spans. Always fails with Kafka, where a process has no journal of its own.
    pub async fn append_local(
        &self,
        tenant: &TenantId,
        view: &View,
        now: UnixNano,
        spans: Bytes,
    ) -> Result<(), RouteError> {
        if let Self::Bucket(cluster) = self {
            let target = target_rate(cluster.settings.lane.kept.live.max_bytes);
            let sizes = cluster.peers().shard_sizes();
            sizes.record(view, tenant, spans.len(), target);
        }
        self.local_lanes().check_sampler_backlog(tenant, view)?;
        match (self, self.spool().and_then(Spool::appender)) {
            (Self::Kafka(_), _) => Err(AppendError::Closed.into()),
            (_, Some(spool)) => Ok(spool.append(tenant, now, spans).await?),
            (_, None) => match self.local_lanes().append(tenant, view, now, spans).await {
                // If only this process's link has failed, the process gives up its traces by itself.
                Err(AppendError::Failed(_)) if matches!(self, Self::Bucket(_)) => {
                    Err(RouteError::OutcomeUnknown)
                }
                appended => Ok(appended?),
            },
        }
    }
}

impl RequestRouter<'_> {
    /// Sends each trace to the process that owns it. The processes in `tried` have already failed to accept these
    /// spans.
    fn send_to_owners<'a>(
        &'a self,
        peers: &'a Peers,
        spans: Bytes,
        tried: Vec<u32>,
    ) -> BoxFuture<'a, Result<PartialSuccess, RouteError>> {
        let tenant = self.tenant;
        let sent = async move {
            let processes = peers.available_members(self.view, Role::LiveStore);
            let owners = peers.shard_sizes().tenant_members(self.view, tenant, |it| {
                processes.contains_key(&it.number) && !tried.contains(&it.number)
            });
            if owners.is_empty() || tried.len() >= MAX_OWNERS_TRIED {
                return self.owner.accept(tenant, spans).await;
            }
            let sent = split_by_owner(spans, &owners).await.map(|(owner, part)| {
                let (process, tried) = (&processes[&owner], &tried);
                async move {
                    let sent = match process {
                        LocalOrPeer::Local => self.owner.accept(tenant, part.clone()).await,
                        LocalOrPeer::Remote(peer, is_far) => self.forward(peer, *is_far, part.clone()).await,
                    };
                    let error = match sent {
                        // Another sampler would decide on these traces without their other spans.
                        Err(RouteError::Journal(AppendError::SamplerBehind)) => return sent,
                        Err(RouteError::Journal(error)) => error,
                        sent => return sent,
                    };
                    tracing::debug!(%tenant, %error, "the process that owns these traces did not accept the spans; trying the next process");
                    self.metrics.diverted.inc();
                    let tried = [tried, &[owner][..]].concat();
                    self.send_to_owners(peers, part, tried).await
                }
            });
            let mut all = PartialSuccess::default();
            for partial in join_all(sent).await {
                let partial = partial?;
                all.rejected_spans += partial.rejected_spans;
                all.reason = all.reason.or(partial.reason);
            }
            Ok(all)
        };
        sent.boxed()
    }

    /// Sends spans to another process. Clouds charge for traffic between zones, so that traffic is compressed.
    async fn forward(
        &self,
        peer: &Peer,
        is_in_other_zone: bool,
        spans: Bytes,
    ) -> Result<PartialSuccess, RouteError> {
        self.metrics.forwarded_bytes.inc_by(spans.len() as u64);
        let mut client = IngestServiceClient::new(peer.channel.clone());
        if is_in_other_zone {
            client = client.send_compressed(CompressionEncoding::Zstd);
        }
        let tenant = self.tenant.to_string();
        let call = client.append(AppendRequest { tenant, spans });
        match peer.call(call).await.map(tonic::Response::into_inner) {
            Ok(response) if response.too_many_traces => Err(RouteError::TooManyTraces),
            Ok(response) => Ok(PartialSuccess {
                rejected_spans: response.rejected_spans,
                reason: Some(response.reason).filter(|reason| !reason.is_empty()),
            }),
            Err(status) if status.code() == Code::DeadlineExceeded => {
                Err(RouteError::OutcomeUnknown)
            }
            Err(status) if status.code() == Code::ResourceExhausted => {
                Err(AppendError::SamplerBehind.into())
            }
            Err(status) => Err(AppendError::Failed(status.message().to_owned()).into()),
        }
    }

    /// Writes each trace to the Kafka partition that owns it. Writes nothing if the tenant has reached its limit on
    /// live traces in one of these partitions.
    async fn send_to_partitions(
        &self,
        cluster: &KafkaCluster,
        spans: Bytes,
    ) -> Result<(), RouteError> {
        let (tenant, view, broker) = (self.tenant, self.view, cluster.broker());
        let topic = match view.sampling.tail_policies(tenant) {
            Some(_) => Topic::ARRIVALS,
            None => Topic::SPANS,
        };
        let count = broker.wait_for_partition_count(topic).await;
        let partitions = view.tenant_partitions(tenant, count);
        if partitions.is_empty() {
            let message = "no Kafka partition accepts spans yet";
            return Err(AppendError::Failed(message.to_owned()).into());
        }
        let (now, parts) = (self.clock.now(), split_by_owner(spans, &partitions).await);
        let parts = parts.map(|(partition, part)| (partition, NewRecord::new(tenant, now, part)));
        let records: Vec<(u32, NewRecord)> = parts.collect();
        let limit = view.limits(tenant).max_live_traces;
        let is_at_limit = |partition: u32| {
            let count = cluster.live_trace_count(tenant, partition);
            count.is_some_and(|count| count >= limit)
        };
        if limit > 0 && records.iter().any(|(partition, _)| is_at_limit(*partition)) {
            return Err(RouteError::TooManyTraces);
        }
        Ok(broker.append(topic, records).await?)
    }
}

/// Returns the bytes per second that a process with a live store of `live_bytes` should receive.
fn target_rate(live_bytes: usize) -> u32 {
    let rate = u32::try_from(live_bytes / MIN_SECONDS_IN_LIVE_STORE).unwrap_or(u32::MAX);
    rate.clamp(1, MAX_TARGET_RATE)
}

/// Splits a request by trace ID. Returns each owner that has spans, with its part of the request.
async fn split_by_owner(spans: Bytes, owners: &[u32]) -> impl Iterator<Item = (u32, Bytes)> {
    let (all, is_long) = (owners.to_vec(), spans.len() > LONG_REQUEST_BYTES);
    let split = move || {
        if all.len() == 1 {
            return vec![spans];
        }
        let index = |trace: TraceId| {
            let owner = partition_for_virtual_shard(virtual_shard_of_trace(&trace), &all);
            all.iter().position(|it| Some(*it) == owner).unwrap_or(0)
        };
        match takt_trace::split::split(&spans, all.len(), index) {
            // A part has an extra field with its billed size, which could make the only part too large for the journal.
            Ok(Some(parts)) if parts.iter().filter(|part| !part.is_empty()).count() == 1 => {
                let whole = |part: &Vec<u8>| match part.is_empty() {
                    true => Bytes::new(),
                    false => spans.clone(),
                };
                parts.iter().map(whole).collect()
            }
            Ok(Some(parts)) => parts.into_iter().map(Bytes::from).collect(),
            // The first owner gets the whole request. Queries also find spans that are not stored at their owner.
            Ok(None) | Err(_) => vec![spans],
        }
    };
    let parts = match is_long && owners.len() > 1 {
        true => takt_kit::blocking(split).await,
        false => split(),
    };
    let parts = owners.iter().copied().zip(parts);
    parts.filter(|(_, part)| !part.is_empty())
}
