//! `/usage_metrics?scope=cluster`: the usage series of all processes, each with the label `takt_node`.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use takt_follower::ViewHandle;
use takt_kit::Clock;
use takt_peers::Peers;
use takt_placement::Placement;
use takt_query::PARTIAL_HEADER;
use takt_query_api::Params;

use super::{SpanStorage, peer_http};

const NODE_PATH: &str = "/takt/v1/usage";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
struct ClusterUsage {
    placement: Placement,
    peers: Peers,
    view: ViewHandle,
    clock: Arc<dyn Clock>,
}

/// One process's `/usage_metrics`.
#[derive(Serialize, Deserialize)]
struct NodeUsage {
    node: String,
    page: String,
}

impl ClusterUsage {
    fn new(storage: &SpanStorage, clock: &Arc<dyn Clock>) -> Option<Self> {
        Some(Self {
            placement: storage.placement.clone(),
            peers: storage.peers()?,
            view: storage.view.clone(),
            clock: Arc::clone(clock),
        })
    }

    fn local_usage(&self) -> NodeUsage {
        let page = self
            .placement
            .meter()
            .map(|it| it.render_cost_metrics(self.clock.now()));
        NodeUsage {
            node: self.peers.identity().node.clone(),
            page: page.unwrap_or_default(),
        }
    }
}

/// Returns the route that serves this process's usage metrics to the other processes.
pub(super) fn peer_router(storage: &SpanStorage, clock: &Arc<dyn Clock>) -> Router {
    let Some(usage) = ClusterUsage::new(storage, clock) else {
        return Router::new();
    };
    let own = move || std::future::ready(Json(usage.local_usage()));
    Router::new().route(NODE_PATH, get(own))
}

/// Adds `scope=cluster` to the API's `/usage_metrics`. A single process ignores the parameter.
pub(super) fn with_cluster_scope(
    api: Router,
    storage: &SpanStorage,
    clock: &Arc<dyn Clock>,
) -> Router {
    match ClusterUsage::new(storage, clock) {
        Some(usage) => api.layer(from_fn_with_state(usage, merge_cluster_usage)),
        None => api,
    }
}

async fn merge_cluster_usage(
    State(usage): State<ClusterUsage>,
    request: Request,
    next: Next,
) -> Response {
    let query = request.uri().query().unwrap_or_default();
    let is_wanted = request.uri().path() == "/usage_metrics"
        && Params::parse(query).get("scope") == Some("cluster");
    if !is_wanted {
        return next.run(request).await;
    }
    let others = peer_http::get_from_all(&usage.peers, NODE_PATH, RESPONSE_TIMEOUT).await;
    let mut all = vec![usage.local_usage()];
    all.extend(others.into_iter().map(|(_, usage)| usage));
    let comments = all[0].page.lines().filter(|line| line.starts_with('#'));
    let mut text: String = comments.flat_map(|line| [line, "\n"]).collect();
    for NodeUsage { node, page } in &all {
        let series = page.lines().filter(|line| !line.starts_with('#'));
        for (name, rest) in series.filter_map(|line| line.split_once('{')) {
            let _infallible = writeln!(text, "{name}{{takt_node=\"{node}\",{rest}");
        }
    }
    let view = usage.view.load();
    let nodes = view.nodes.iter().map(|member| member.node.as_str());
    let missing: Vec<&str> = nodes
        .filter(|node| all.iter().all(|usage| usage.node != *node))
        .collect();
    let partial = (!missing.is_empty()).then(|| {
        let reason = format!("no usage received from {}", missing.join(", "));
        [(PARTIAL_HEADER, reason)]
    });
    (partial, text).into_response()
}
