//! Collects the sampling and rejection records that each process keeps about its part of a tenant's traffic.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TraceId, UnixNano};
use takt_peers::{LocalOrPeer, Peer};
use takt_recent::{RejectionCounts, SamplerReader};
use takt_sampling::{Anomaly, SamplerCounts};
use takt_wire::takt::query::v1::ObserveRequest;
use tokio::time::timeout;

use super::remote::live_client;
use crate::executor::Executor;

/// The in-memory records of samplers and distributors, about one trace or about all of a tenant's traffic.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct IngestReport {
    /// The daily counts of each running sampler. The object store has those of other samplers and earlier days.
    pub days: Vec<SamplerCounts>,
    /// The detected anomalies, newest first, each with the ID of the policy that found it.
    pub anomalies: Vec<(u32, Anomaly)>,
    /// The rejections in the last hour, by reason.
    pub rejections: BTreeMap<String, RejectionCounts>,
    /// The time (Unix seconds) and reason of the last rejection of the trace's spans.
    pub refused: Option<(u64, String)>,
    pub standing: Option<SamplerTraceStatus>,
    pub waits_for_root: bool,
    /// The tenant's entry in [`Executor::set_repair_times`] of the reporting process. It is not merged.
    repaired_at: Option<UnixNano>,
    /// Reasons why the report may be incomplete.
    pub missing: Vec<String>,
}

/// The status of a trace in a sampler.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum SamplerTraceStatus {
    Waiting,
    Dropped {
        by: Option<u32>,
        threshold: u64,
        version: u64,
    },
}

impl IngestReport {
    fn merge(&mut self, other: Self) {
        self.days.extend(other.days);
        // Each sampler detects an anomaly independently, so matching anomalies that overlap in time are duplicates.
        let before = self.anomalies.len();
        for (policy, found) in other.anomalies {
            let is_same = |(by, known): &(u32, Anomaly)| {
                (*by, known.symptom, &known.service, &known.operation)
                    == (policy, found.symptom, &found.service, &found.operation)
                    && known.since <= found.until
                    && found.since <= known.until
            };
            if !self.anomalies[..before].iter().any(is_same) {
                self.anomalies.push((policy, found));
            }
        }
        self.anomalies.sort_by_key(|(_, it)| Reverse(it.since));
        for (reason, counts) in other.rejections {
            self.rejections.entry(reason).or_default().add(counts);
        }
        self.refused = self.refused.take().max(other.refused);
        self.standing = self.standing.or(other.standing);
        self.waits_for_root |= other.waits_for_root;
        self.missing.extend(other.missing);
    }
}

/// Collects the records of all reachable processes, about the trace `trace_id` or about all traffic.
pub async fn collect_ingest_report(
    executor: &Executor,
    tenant: &TenantId,
    trace_id: Option<TraceId>,
) -> IngestReport {
    let others = executor
        .peers()
        .into_iter()
        .flat_map(takt_peers::Peers::responsive_peers);
    let there = others.map(|peer| peer_ingest_report(executor, peer, tenant, trace_id));
    let (mut all, there) = futures::join!(
        local_ingest_report(executor, tenant, trace_id),
        join_all(there)
    );
    there.into_iter().for_each(|other| all.merge(other));
    all
}

/// Returns when the last repair of a tenant's partly kept traces began, or `None` unless it is known to have restored all of them.
pub(crate) async fn last_repair_time(executor: &Executor, tenant: &TenantId) -> Option<UnixNano> {
    match executor.repair_owner(tenant) {
        LocalOrPeer::Local => local_repair_time(executor, tenant),
        LocalOrPeer::Remote(peer, _) => {
            let report = peer_ingest_report(executor, peer, tenant, None).await;
            report.repaired_at
        }
    }
}

fn local_repair_time(executor: &Executor, tenant: &TenantId) -> Option<UnixNano> {
    executor.state().repair_times.lock().get(tenant).copied()
}

async fn peer_ingest_report(
    executor: &Executor,
    peer: Peer,
    tenant: &TenantId,
    trace_id: Option<TraceId>,
) -> IngestReport {
    let request = ObserveRequest {
        tenant: tenant.to_string(),
        trace_id: trace_id.map(|id| id.0.to_vec()).unwrap_or_default(),
    };
    let mut client = live_client(&peer);
    let response = timeout(
        executor.settings().querier_timeout,
        peer.call(client.observe(request)),
    )
    .await;
    let response = response.ok().and_then(Result::ok);
    let response = response.and_then(|it| serde_json::from_slice(&it.get_ref().observed).ok());
    response.unwrap_or_else(|| IngestReport {
        missing: vec!["a process in the cluster did not respond".to_owned()],
        ..IngestReport::default()
    })
}

pub(crate) async fn local_ingest_report(
    executor: &Executor,
    tenant: &TenantId,
    trace_id: Option<TraceId>,
) -> IngestReport {
    let (mut all, now) = (IngestReport::default(), executor.now());
    match (executor.rejections(), trace_id) {
        (Some(refusals), None) => all.rejections = refusals.last_hour_counts(tenant, now),
        (Some(refusals), Some(id)) => {
            all.refused = refusals
                .last_rejection(tenant, id)
                .map(|(at, why)| (at.as_secs(), why))
        }
        (None, _) => {}
    }
    all.repaired_at = local_repair_time(executor, tenant);
    let lanes = executor.recent_span_locator().lanes();
    for sampler in lanes.into_iter().filter_map(|lane| lane.sampler) {
        all.merge(match trace_id {
            Some(id) => sampler_status(executor, &sampler, tenant, id).await,
            None => {
                let seen = sampler.with_traffic_stats(tenant, |traffic| IngestReport {
                    anomalies: traffic
                        .anomalies()
                        .into_iter()
                        .map(|(by, it)| (by.0, it))
                        .collect(),
                    ..IngestReport::default()
                });
                IngestReport {
                    days: sampler.decision_counts(tenant),
                    ..seen.unwrap_or_default()
                }
            }
        });
    }
    all
}

async fn sampler_status(
    executor: &Executor,
    sampler: &SamplerReader,
    tenant: &TenantId,
    id: TraceId,
) -> IngestReport {
    let (view, wait, mut observed) = (
        executor.view(),
        executor.settings().journal_wait,
        IngestReport::default(),
    );
    if view.sampling.tail_policies(tenant).is_some()
        && !(executor.recent_span_locator().catch_up(wait).await && sampler.catch_up(wait).await)
    {
        observed
            .missing
            .push("the sampler is still reading the journal".to_owned());
    }
    let stays = !view.limits(tenant).dropped_retention.is_zero();
    observed.waits_for_root = sampler.waits_for_root(tenant, id);
    observed.standing = match sampler.trace_status(tenant, id) {
        (_, Some(decision))
            if !decision.is_kept && (!stays || sampler.has_copied_spans_of(&decision)) =>
        {
            Some(SamplerTraceStatus::Dropped {
                by: decision.by.map(|by| by.0),
                threshold: decision.threshold.get(),
                version: decision.version,
            })
        }
        (_, Some(decision)) if !sampler.has_copied_spans_of(&decision) => {
            Some(SamplerTraceStatus::Waiting)
        }
        (true, _) => Some(SamplerTraceStatus::Waiting),
        (false, _) => None,
    };
    observed
}
