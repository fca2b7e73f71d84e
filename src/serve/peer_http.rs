//! Plain HTTP requests between the processes of a cluster, over the port for nodes (ADR 17).

use std::time::Duration;

use anyhow::{Result, ensure};
use axum::body::{Body, to_bytes};
use futures::future::join_all;
use http::header::CONTENT_TYPE;
use serde::Serialize;
use serde::de::DeserializeOwned;
use takt_follower::{Role, ViewHandle};
use takt_peers::{Peer, Peers};
use tokio::time::timeout;
use tonic::Status;
use tower::ServiceExt as _;

const MAX_RESPONSE_BYTES: usize = 256 << 20;

#[derive(Debug, thiserror::Error)]
#[error("the process does not serve `{0}`")]
struct UnknownRoute(String);

/// Fetches a JSON document from another process.
///
/// # Errors
/// Fails if the process does not respond in time, does not serve the path, or returns an invalid document.
pub(super) async fn get<T: DeserializeOwned>(
    peer: &Peer,
    path: &str,
    within: Duration,
) -> Result<T> {
    send(peer, http::Request::get(path).body(Body::empty())?, within).await
}

async fn send<T: DeserializeOwned>(
    peer: &Peer,
    request: http::Request<Body>,
    within: Duration,
) -> Result<T> {
    let path = request.uri().path().to_owned();
    let fetch = async {
        let request = request.map(tonic::body::Body::new);
        let response = peer.channel.clone().oneshot(request).await?;
        // A gRPC server reports an unknown path in a header. A control plane denies it.
        let code = Status::from_header_map(response.headers()).map(|status| status.code());
        ensure!(code.is_none(), UnknownRoute(path.clone()));
        ensure!(
            response.status().is_success(),
            "the request for `{path}` failed"
        );
        let body = to_bytes(Body::new(response.into_body()), MAX_RESPONSE_BYTES).await?;
        Ok(serde_json::from_slice(&body)?)
    };
    timeout(within, fetch).await?
}

/// Fetches a JSON document from every process that responds and serves the path.
pub(super) async fn get_from_all<T: DeserializeOwned>(
    peers: &Peers,
    path: &str,
    within: Duration,
) -> Vec<(Peer, T)> {
    let requests = peers.responsive_peers().into_iter().map(|peer| async move {
        let document = get(&peer, path, within).await.ok()?;
        Some((peer, document))
    });
    join_all(requests).await.into_iter().flatten().collect()
}

/// The other processes of the cluster, for requests that must know which of them are missing.
#[derive(Debug, Clone)]
pub(super) struct OtherProcesses {
    /// `None` for a single process.
    pub(super) peers: Option<Peers>,
    pub(super) view: ViewHandle,
}

/// The results of a request to the other processes.
pub(super) struct Responses<T> {
    pub(super) documents: Vec<T>,
    /// The nodes that should have responded, and failed or timed out, sorted by name.
    pub(super) failed_nodes: Vec<String>,
    /// The failed nodes that have responded, but do not serve the path.
    pub(super) nodes_without_route: Vec<String>,
}

impl OtherProcesses {
    /// Posts a JSON document to every responsive process. Expects a response from each member that
    /// has one of `roles`.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        document: &(impl Serialize + Sync),
        roles: &[Role],
        within: Duration,
    ) -> Responses<T> {
        let mut responses = Responses {
            documents: Vec::new(),
            failed_nodes: Vec::new(),
            nodes_without_route: Vec::new(),
        };
        let Some(peers) = &self.peers else {
            return responses;
        };

        let requests = peers.responsive_peers().into_iter().map(|peer| async move {
            let result = post(&peer, path, document, within).await;
            (peer.address, result)
        });
        let mut responded = Vec::new();
        let mut without_route = Vec::new();
        for (address, result) in join_all(requests).await {
            match result {
                Ok(document) => {
                    responses.documents.push(document);
                    responded.push(address);
                }
                Err(error) if error.is::<UnknownRoute>() => without_route.push(address),
                Err(error) => tracing::debug!(peer = %address, %error, path, "no response"),
            }
        }

        for member in self.view.load().nodes.iter() {
            let address = member.address.as_str().into();
            let is_expected = member.node != peers.identity().node
                && roles.iter().any(|role| member.has_role(*role));
            if is_expected && !responded.contains(&address) {
                responses.failed_nodes.push(member.node.clone());
                if without_route.contains(&address) {
                    responses.nodes_without_route.push(member.node.clone());
                }
            }
        }
        responses.failed_nodes.sort();
        responses
    }
}

/// Posts a JSON document to another process, and returns the document in its response.
///
/// # Errors
/// As [`get`].
pub(super) async fn post<T: DeserializeOwned>(
    peer: &Peer,
    path: &str,
    document: &(impl Serialize + Sync),
    within: Duration,
) -> Result<T> {
    let request = http::Request::post(path).header(CONTENT_TYPE, "application/json");
    let request = request.body(Body::from(serde_json::to_vec(document)?))?;
    send(peer, request, within).await
}
