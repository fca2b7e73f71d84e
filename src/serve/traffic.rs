//! Collects the recent traffic of all processes, for the admin API and incident detection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use takt_control_wire::takt::admin::v1 as wire;
use takt_distributor::{AcceptedTraffic, Distributor};
use takt_follower::Role;
use takt_kit::Clock;
use takt_model::TenantId;
use takt_recent::RejectionCounts;
use takt_server::{RecentTraffic, TrafficReader};

use super::peer_http::OtherProcesses;
use super::{ControlPlaneHandles, SpanStorage};

const NODE_PATH: &str = "/takt/v1/traffic";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct TrafficSource {
    distributor: Arc<Distributor>,
    others: OtherProcesses,
    clock: Arc<dyn Clock>,
}

/// The traffic that one process has counted, by tenant.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct NodeTraffic {
    accepted: BTreeMap<String, AcceptedTraffic>,
    rejected: BTreeMap<String, BTreeMap<String, RejectionCounts>>,
}

/// Lets this process's admin API, if it has one, read the traffic of all processes. Also returns
/// the route that serves this process's part to the others.
pub(super) fn share_traffic(
    control: &mut ControlPlaneHandles,
    storage: &SpanStorage,
    distributor: &Arc<Distributor>,
    clock: &Arc<dyn Clock>,
) -> (TrafficSource, Router) {
    let source = TrafficSource {
        distributor: Arc::clone(distributor),
        others: storage.other_processes(),
        clock: Arc::clone(clock),
    };
    if let Some(admin) = &mut control.admin {
        let source = source.clone();
        let reader = TrafficReader::new(move || source.clone().collect());
        admin.services = admin.services.clone().with_traffic_reader(reader);
    }

    let own = source.clone();
    let local = move || std::future::ready(Json(own.local_traffic()));
    (source, Router::new().route(NODE_PATH, post(local)))
}

impl TrafficSource {
    fn local_traffic(&self) -> NodeTraffic {
        let now = self.clock.now();
        let accepted = self.distributor.traffic().by_tenant(now);
        let rejected = self.distributor.rejections().last_hour_by_tenant(now);

        NodeTraffic {
            accepted: by_name(accepted),
            rejected: by_name(rejected),
        }
    }

    pub(super) async fn collect(self) -> RecentTraffic {
        let roles = [Role::Distributor];
        let responses = self
            .others
            .post(NODE_PATH, &(), &roles, RESPONSE_TIMEOUT)
            .await;
        let missing_nodes = responses.failed_nodes;
        let mut nodes = responses.documents;
        nodes.push(self.local_traffic());

        RecentTraffic {
            tenants: sum_by_tenant(nodes),
            missing_nodes,
        }
    }
}

fn by_name<T>(by_tenant: BTreeMap<TenantId, T>) -> BTreeMap<String, T> {
    let entries = by_tenant.into_iter();
    entries
        .map(|(tenant, value)| (tenant.to_string(), value))
        .collect()
}

fn sum_by_tenant(nodes: Vec<NodeTraffic>) -> BTreeMap<TenantId, wire::TenantTraffic> {
    let mut tenants = BTreeMap::<String, wire::TenantTraffic>::new();
    let mut rejections = BTreeMap::<(String, String), RejectionCounts>::new();
    for node in nodes {
        for (tenant, accepted) in node.accepted {
            let sum = tenants.entry(tenant).or_default();
            sum.spans_per_second += accepted.spans_per_second;
            sum.bytes_per_second += accepted.bytes_per_second;
            sum.received_spans = sum.received_spans.saturating_add(accepted.spans);
            sum.received_bytes = sum.received_bytes.saturating_add(accepted.bytes);
        }
        for (tenant, reasons) in node.rejected {
            for (reason, counts) in reasons {
                let sum = rejections.entry((tenant.clone(), reason)).or_default();
                sum.add(counts);
            }
        }
    }

    for ((tenant, reason), counts) in rejections {
        let sum = tenants.entry(tenant).or_default();
        sum.rejections.push(wire::Rejection {
            reason,
            spans: counts.spans,
            bytes: counts.bytes,
            requests: counts.requests,
            estimated: counts.is_estimated,
            uncounted_requests: counts.uncounted_requests,
            last_rejected_at: counts.last_rejected_at.0,
        });
    }
    let tenants = tenants.into_iter();
    tenants
        .filter_map(|(name, traffic)| Some((TenantId::new(&name).ok()?, traffic)))
        .collect()
}
