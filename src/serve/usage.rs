//! `/usage_metrics?scope=cluster`: the usage series of all processes, each with the label `takt_node`.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::Uri;
use serde::{Deserialize, Serialize};
use takt_endpoints::parameters::USAGE_SCOPE;
use takt_endpoints::table::USAGE_METRICS;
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
    if !requests_cluster_usage(request.uri()) {
        return next.run(request).await;
    }
    let others = peer_http::get_from_all(&usage.peers, NODE_PATH, RESPONSE_TIMEOUT).await;
    let mut all = vec![usage.local_usage()];
    all.extend(others.into_iter().map(|(_, usage)| usage));

    let view = usage.view.load();
    let nodes = view.nodes.iter().map(|member| member.node.as_str());
    let missing: Vec<&str> = nodes
        .filter(|node| all.iter().all(|usage| usage.node != *node))
        .collect();
    let partial = (!missing.is_empty()).then(|| {
        let reason = format!("no usage received from {}", missing.join(", "));
        [(PARTIAL_HEADER, reason)]
    });
    (partial, merge_pages(&all)).into_response()
}

fn requests_cluster_usage(uri: &Uri) -> bool {
    let query = uri.query().unwrap_or_default();
    uri.path() == USAGE_METRICS.path && Params::parse(query).get(USAGE_SCOPE) == Some("cluster")
}

/// Returns the comments of the first page, then all series, each with the label of its process.
fn merge_pages(all: &[NodeUsage]) -> String {
    let first = all.first().map_or("", |usage| usage.page.as_str());
    let comments = first.lines().filter(|line| line.starts_with('#'));
    let mut text: String = comments.flat_map(|line| [line, "\n"]).collect();
    for NodeUsage { node, page } in all {
        let series = page.lines().filter(|line| !line.starts_with('#'));
        for (name, rest) in series.filter_map(|line| line.split_once('{')) {
            let _infallible = writeln!(text, "{name}{{takt_node=\"{node}\",{rest}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scope_parameter_may_be_percent_encoded() {
        for (uri, expected) in [
            ("/usage_metrics?scope=cluster", true),
            ("/usage_metrics?a=b&%73cope=%63luster", true),
            ("/usage_metrics?a=b%26scope=cluster", false),
            ("/usage_metrics?scope=node", false),
            ("/usage_metrics", false),
            ("/metrics?scope=cluster", false),
        ] {
            assert_eq!(
                requests_cluster_usage(&Uri::from_static(uri)),
                expected,
                "{uri}"
            );
        }
    }

    #[test]
    fn each_series_gets_the_label_of_its_process() {
        let pages = [("a", 1), ("b", 2)].map(|(node, bytes)| NodeUsage {
            node: node.to_owned(),
            page: format!("# TYPE bytes counter\nbytes{{tenant=\"shop\"}} {bytes}\n"),
        });
        let expected = [
            "# TYPE bytes counter",
            r#"bytes{takt_node="a",tenant="shop"} 1"#,
            r#"bytes{takt_node="b",tenant="shop"} 2"#,
        ];
        assert_eq!(Vec::from_iter(merge_pages(&pages).lines()), expected);
    }
}
