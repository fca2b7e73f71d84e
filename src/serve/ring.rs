//! The status page of the partition ring, which assigns Kafka partitions to nodes. Also the endpoints through which
//! Tempo's rollout operator scales down a live store; they pass its requests on to the control plane.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::State;
use axum::response::{Html, IntoResponse as _, Response};
use axum::{Json, Router};
use chrono::{DateTime, SecondsFormat};
use http::header::ACCEPT;
use http::{HeaderMap, Method, StatusCode};
use takt_endpoints::responses::{DownscaleStatus, PartitionOwners, PartitionRing};
use takt_endpoints::table;
use takt_follower::View;
use takt_gateway::EndpointRouter as _;
use takt_journal::bucket::PartitionRole;
use takt_model::UnixNano;
use takt_policy::shards::PartitionStatus;
use tokio::time::{sleep, timeout};

use super::roles::KafkaNodeState;
use crate::config::ProcessRole;

const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

type NodeStateExtractor = State<Arc<KafkaNodeState>>;

pub(super) fn router(roles: Arc<KafkaNodeState>) -> Router {
    let losses = super::losses::router(roles.losses.clone());
    let mut router = Router::new()
        .endpoint(&table::PARTITION_RING, ring_page)
        .endpoint(&table::GENERATOR_RING, ring_page);
    if roles.has_role(ProcessRole::LiveStore) {
        router = router
            .endpoint(&table::PARTITION_DOWNSCALE, partition_downscale)
            .endpoint(&table::DOWNSCALE_MARKER, downscale_marker);
    }
    losses.merge(router.with_state::<()>(roles))
}

fn current_view(roles: &KafkaNodeState) -> Arc<View> {
    roles.following.view().load()
}

fn partition_state_name(status: PartitionStatus) -> &'static str {
    match status {
        PartitionStatus::Pending => "PartitionPending",
        PartitionStatus::Active => "PartitionActive",
        PartitionStatus::Inactive => "PartitionInactive",
    }
}

pub(super) fn format_time(at: UnixNano) -> String {
    let at = DateTime::from_timestamp_nanos(at.0.cast_signed());
    at.to_rfc3339_opts(SecondsFormat::Secs, true)
}

async fn ring_page(
    State(roles): NodeStateExtractor,
    method: Method,
    headers: HeaderMap,
) -> Response {
    if method == Method::POST {
        let text = "partition states cannot be changed here, because the control plane manages them; set the number of partitions with `takt ctl ring update --ring ingest --partitions N`, or drain live stores\n";
        return (StatusCode::CONFLICT, text).into_response();
    }
    let view = current_view(&roles);
    let mut rows = String::new();
    let partitions = view.partitions.iter().map(|partition| {
        let (id, state, since) = (
            partition.number,
            partition_state_name(partition.status),
            format_time(partition.since),
        );
        let holders = |are_heirs| {
            let holders = partition
                .holders
                .iter()
                .filter(|it| it.is_next_owner == are_heirs);
            holders.map(|it| it.node.clone()).collect::<Vec<_>>()
        };
        let (owners, heirs) = (holders(false), holders(true));
        let [builder, sampler, generator] =
            PartitionRole::ALL.map(|duty| view.lease_holder(&duty.lease_name(id)));
        let [of_builder, of_sampler, of_generator] =
            [&builder, &sampler, &generator].map(|it| it.clone().unwrap_or_default());
        let cells = [
            id.to_string(),
            state.to_owned(),
            since.clone(),
            owners.join(", "),
            heirs.join(", "),
            of_builder,
            of_sampler,
            of_generator,
        ];
        let cells = cells.map(|cell| cell.replace('&', "&amp;").replace('<', "&lt;"));
        let _never_fails = writeln!(rows, "<tr><td>{}</td></tr>", cells.join("</td><td>"));
        PartitionOwners {
            builder_id: builder,
            generator_id: generator,
            heir_ids: heirs,
            id,
            owner_ids: owners,
            sampler_id: sampler,
            state,
            state_timestamp: since,
        }
    });
    let partitions: Vec<PartitionOwners> = partitions.collect();
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    if accepted.is_some_and(|accepted| accepted.contains("application/json")) {
        return Json(PartitionRing { partitions }).into_response();
    }
    let page = format!(
        "<!doctype html>\n<title>Partition ring</title>\n<h1>Partition ring</h1>\n<table border=\"1\" cellpadding=\"4\">\n\
         <tr><th>Partition<th>State<th>Since<th>Live stores<th>Taking over<th>Block builder<th>Sampler<th>Metrics generator</tr>\n{rows}</table>\n"
    );
    Html(page).into_response()
}

/// Returns the lowest status of the Kafka partitions assigned to this node, where pending < active < inactive. Returns
/// inactive if the node has no partitions.
fn min_partition_status(roles: &KafkaNodeState) -> PartitionStatus {
    let view = current_view(roles);
    let own = view
        .partitions
        .iter()
        .filter(|it| it.assignee_for_node(&roles.node).is_some());
    own.map(|it| it.status)
        .min()
        .unwrap_or(PartitionStatus::Inactive)
}

fn draining_since(roles: &KafkaNodeState) -> Option<UnixNano> {
    let view = current_view(roles);
    view.node(&roles.node)
        .filter(|it| it.is_draining)
        .map(|it| it.since)
}

fn downscale_status(roles: &KafkaNodeState) -> DownscaleStatus {
    let timestamp = draining_since(roles).map_or(0, UnixNano::as_secs);
    let state = partition_state_name(min_partition_status(roles));
    DownscaleStatus { state, timestamp }
}

/// Guard that removes the drain request from this node's heartbeat when the guard is dropped. Otherwise heartbeats
/// would repeat the request after the HTTP call has ended, and undo an operator's later changes.
struct DrainRequestGuard<'a>(&'a KafkaNodeState);

impl Drop for DrainRequestGuard<'_> {
    fn drop(&mut self) {
        self.0
            .following
            .update_heartbeat(|heartbeat| heartbeat.drain = None);
    }
}

/// Returns the reason why this live store cannot be drained, if there is one.
fn reason_cannot_drain(roles: &KafkaNodeState) -> Option<&'static str> {
    let view = current_view(roles);
    let own = view.node(&roles.node)?;
    let mut others = view.members.iter().filter(|it| it.node != own.node);
    match min_partition_status(roles) {
        PartitionStatus::Pending => {
            Some("a partition of this live store is pending; try again when it is active\n")
        }
        PartitionStatus::Active if !others.any(|it| it.zone == own.zone && !it.is_draining) => {
            Some(
                "this is the last live store in its zone, so its partitions cannot be reassigned; start another live store, or stop this one without draining\n",
            )
        }
        PartitionStatus::Active | PartitionStatus::Inactive => None,
    }
}

async fn partition_downscale(State(roles): NodeStateExtractor, method: Method) -> Response {
    match method {
        Method::POST => handle_drain_request(&roles, true).await,
        Method::DELETE => handle_drain_request(&roles, false).await,
        _ => Json(downscale_status(&roles)).into_response(),
    }
}

async fn handle_drain_request(roles: &KafkaNodeState, drain: bool) -> Response {
    let is_new = drain && draining_since(roles).is_none();
    let refused = || reason_cannot_drain(roles).filter(|_| is_new);
    let _asking = DrainRequestGuard(roles);
    let decided = async {
        if let Some(reason) = refused() {
            return Some(reason);
        }
        set_draining(roles, drain).await;
        // Check again: if two live stores are drained at once, the later one sees the other only now.
        let reason = refused()?;
        set_draining(roles, false).await;
        Some(reason)
    };
    match timeout(DRAIN_TIMEOUT, decided).await {
        Ok(None) => Json(downscale_status(roles)).into_response(),
        Ok(Some(reason)) => (StatusCode::CONFLICT, reason).into_response(),
        Err(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the control plane is not responding; try again later\n",
        )
            .into_response(),
    }
}

async fn set_draining(roles: &KafkaNodeState, drain: bool) {
    while draining_since(roles).is_some() != drain {
        roles
            .following
            .update_heartbeat(|heartbeat| heartbeat.drain = Some(drain));
        sleep(POLL_INTERVAL).await;
    }
}

async fn downscale_marker(State(roles): NodeStateExtractor, method: Method) -> Response {
    match method {
        Method::POST if min_partition_status(&roles) != PartitionStatus::Inactive => {
            let text = "a partition of this live store still accepts spans; POST /live-store/prepare-partition-downscale first, and wait for `PartitionInactive`\n";
            (StatusCode::CONFLICT, text).into_response()
        }
        Method::POST | Method::DELETE => {
            roles
                .is_scaling_down
                .store(method == Method::POST, Ordering::Relaxed);
            StatusCode::NO_CONTENT.into_response()
        }
        _ if roles.is_scaling_down.load(Ordering::Relaxed) => "set\n".into_response(),
        _ => "unset\n".into_response(),
    }
}
