//! Reports the live traces of each Kafka partition, so that distributors can enforce `max_traces_per_user` and
//! `max_bytes_per_trace` before they acknowledge spans (ADR 59).

use std::collections::BTreeMap;

use takt_live::{LiveStore, OversizedTrace};
use takt_model::{TenantId, TraceId};
use takt_wire::takt::ingest::v1::{self as wire, LiveTraceCounts};

use super::{KafkaCluster, PartitionJobKind};

/// Maximum number of a tenant's oversized traces that one reader reports. The others keep accepting spans.
const MAX_REPORTED_TRACES: usize = 100;

impl KafkaCluster {
    /// Returns the counts that this process reports to its peers. They include only tenants that have a limit.
    #[must_use]
    pub fn live_trace_counts(&self) -> Vec<LiveTraceCounts> {
        let view = self.view();
        let report = |(partition, live): (u32, LiveStore)| {
            let tenants = live.tenants().into_iter();
            let traces = tenants
                .filter(|tenant| view.limits(tenant).max_live_traces > 0)
                .map(|tenant| (tenant.to_string(), live.open_trace_count(&tenant) as u64))
                .collect();
            LiveTraceCounts {
                partition,
                traces,
                oversized: report_oversized_traces(&live),
            }
        };
        self.replayed_stores().into_iter().map(report).collect()
    }

    /// Returns a tenant's number of live traces in a partition, or `None` if no reader has reported it recently.
    ///
    /// The lowest count applies, because a reader that cannot free its stored spans must not block the tenant.
    pub(crate) fn live_trace_count(&self, tenant: &TenantId, partition: u32) -> Option<u64> {
        let reported = self.deps.peers.lowest_live_trace_count(tenant, partition);
        let stores = self.replayed_stores().into_iter();
        stores
            .filter(|(number, _)| *number == partition)
            .map(|(_, live)| live.open_trace_count(tenant) as u64)
            .chain(reported)
            .min()
    }

    /// Returns a tenant's traces that a reader in this process or in a peer has recently found to be oversized.
    pub(crate) fn oversized_traces(&self, tenant: &TenantId) -> BTreeMap<TraceId, OversizedTrace> {
        let reported = self.deps.peers.oversized_traces(tenant);
        let mut traces: BTreeMap<_, _> = reported.iter().filter_map(from_wire).collect();
        for (_, live) in self.replayed_stores() {
            traces.extend(live.oversized_traces(tenant, MAX_REPORTED_TRACES));
        }
        traces
    }

    /// Returns the live stores of this process's readers and block builders that have read their backlog, each with
    /// its partition.
    fn replayed_stores(&self) -> Vec<(u32, LiveStore)> {
        let state = self.state.lock();
        let lanes = state.lanes.iter();
        lanes
            .filter(|(job, lane)| {
                job.work != PartitionJobKind::Sample && lane.has_replayed_journal()
            })
            .map(|(job, lane)| (job.partition, lane.live.clone()))
            .collect()
    }
}

fn report_oversized_traces(live: &LiveStore) -> BTreeMap<String, wire::OversizedTraces> {
    let mut tenants = live.tenants();
    tenants.retain(|tenant| live.has_oversized_traces(tenant));
    let report = |tenant: &TenantId| {
        let traces = live.oversized_traces(tenant, MAX_REPORTED_TRACES);
        let traces = traces.into_iter().map(to_wire).collect();
        (tenant.to_string(), wire::OversizedTraces { traces })
    };
    tenants.iter().map(report).collect()
}

fn to_wire((id, trace): (TraceId, OversizedTrace)) -> wire::OversizedTrace {
    wire::OversizedTrace {
        trace_id: id.0.to_vec(),
        roots: trace.roots,
        failures: trace.failures,
        requests: trace.requests,
    }
}

fn from_wire(report: &wire::OversizedTrace) -> Option<(TraceId, OversizedTrace)> {
    let id = TraceId(report.trace_id.as_slice().try_into().ok()?);
    let trace = OversizedTrace {
        roots: report.roots,
        failures: report.failures,
        requests: report.requests,
    };
    Some((id, trace))
}
