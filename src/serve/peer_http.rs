//! Plain HTTP requests between the processes of a cluster, over the port for nodes (ADR 17).

use std::time::Duration;

use anyhow::{Result, ensure};
use axum::body::{Body, to_bytes};
use futures::future::join_all;
use http::header::CONTENT_TYPE;
use serde::Serialize;
use serde::de::DeserializeOwned;
use takt_peers::{Peer, Peers};
use tokio::time::timeout;
use tonic::{Code, Status};
use tower::ServiceExt as _;

const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// The error of a request to a process that does not know the path, such as an older version.
#[derive(Debug, thiserror::Error)]
#[error("the process does not serve `{0}`")]
pub(super) struct PathNotServed(String);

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
        let is_unknown = matches!(code, Some(Code::Unimplemented | Code::PermissionDenied))
            || response.status() == http::StatusCode::NOT_FOUND;
        ensure!(!is_unknown, PathNotServed(path));
        ensure!(
            code.is_none() && response.status().is_success(),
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

/// Posts a JSON document to every responsive process, and returns the result of each request.
pub(super) async fn post_to_all<T: DeserializeOwned>(
    peers: &Peers,
    path: &str,
    document: &(impl Serialize + Sync),
    within: Duration,
) -> Vec<(Peer, Result<T>)> {
    let requests = peers.responsive_peers().into_iter().map(|peer| async move {
        let post = async {
            let request = http::Request::post(path).header(CONTENT_TYPE, "application/json");
            let request = request.body(Body::from(serde_json::to_vec(document)?))?;
            send(&peer, request, within).await
        };
        let result = post.await;
        (peer, result)
    });
    join_all(requests).await
}
