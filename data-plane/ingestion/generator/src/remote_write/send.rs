//! Makes one attempt to send a record of the queue to an endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use prost::Message as _;
use reqwest::{Client, ClientBuilder, RequestBuilder, Response};
use takt_follower::ViewHandle;
use takt_journal::{Log, Offset};
use takt_lifecycle::SendGate;
use takt_model::{SecretUrl, TenantId};
use tokio::sync::{Semaphore, watch};

use super::{Endpoint, Version, encode};
use crate::collection::SeriesSnapshot;

/// Maximum number of concurrent requests to one endpoint. Each is for a different tenant.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// Maximum length of the part of an error response that is reported.
const MAX_BODY_BYTES: usize = 300;
const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
/// The response header by which a remote write 2.0 receiver confirms a request. Takt checks for it, because a 1.0
/// receiver may misread a 2.0 request as empty and report success.
const WRITTEN: &str = "x-prometheus-remote-write-samples-written";
/// HTTP statuses that mean that the request itself is wrong, so it is not retried. Other errors are retried, because an
/// operator may fix their cause.
const INVALID_REQUEST: [StatusCode; 4] = [
    StatusCode::BAD_REQUEST,
    StatusCode::CONFLICT,
    StatusCode::PAYLOAD_TOO_LARGE,
    StatusCode::UNPROCESSABLE_ENTITY,
];

#[derive(Debug)]
pub(super) struct EndpointSender {
    pub(super) endpoint: Endpoint,
    client: watch::Receiver<Client>,
    log: Arc<dyn Log>,
    view: ViewHandle,
    gate: SendGate,
    permits: Semaphore,
}

/// Why a request was not delivered.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeliveryError {
    /// A temporary failure, with the delay that the receiver requested before a retry.
    #[error("{0}")]
    Retryable(String, Duration),
    #[error("{0}")]
    Permanent(String),
}

/// Configures the HTTP client of all remote writes. It follows no redirects, and `timeout` applies to each request.
pub fn client_builder(timeout: Duration) -> ClientBuilder {
    Client::builder()
        .timeout(timeout)
        .user_agent(concat!("takt/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
}

/// Why an endpoint did not accept a request. It contains neither the URL nor the credentials.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("no response from the endpoint")]
    NoResponse(#[source] reqwest::Error),
    #[error("{status}: {body}")]
    Status {
        status: StatusCode,
        /// The start of the response body.
        body: String,
        retry_after: Option<Duration>,
    },
}

/// Sends a request once. The caller decides which errors to retry.
///
/// # Errors
/// Fails if there is no response, or its status is not 2xx.
pub async fn send_once(request: RequestBuilder) -> Result<Response, SendError> {
    let no_response = |error: reqwest::Error| SendError::NoResponse(error.without_url());
    let (client, request) = request.build_split();
    let request = request.map_err(no_response)?;
    let url = SecretUrl::from(request.url().clone());
    let authorization = request.headers().get(AUTHORIZATION).cloned();

    let mut response = client.execute(request).await.map_err(no_response)?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }

    let retry_after = takt_kit::retry_after(response.headers());
    let start = response.chunk().await.ok().flatten().unwrap_or_default();
    // Mask before truncating, which could cut a credential in two.
    let authorization = authorization.as_ref().map(HeaderValue::as_bytes);
    let mut body = url.mask_echoes(&String::from_utf8_lossy(&start), authorization);
    body.truncate(body.floor_char_boundary(MAX_BODY_BYTES));
    Err(SendError::Status {
        status,
        body: body.trim().to_owned(),
        retry_after,
    })
}

impl From<SendError> for DeliveryError {
    fn from(error: SendError) -> Self {
        match &error {
            SendError::NoResponse(source) => {
                Self::Retryable(takt_kit::root_cause(source), Duration::ZERO)
            }
            SendError::Status { status, .. } if INVALID_REQUEST.contains(status) => {
                Self::Permanent(error.to_string())
            }
            SendError::Status { retry_after, .. } => {
                Self::Retryable(error.to_string(), retry_after.unwrap_or_default())
            }
        }
    }
}

impl EndpointSender {
    pub(super) fn new(
        endpoint: Endpoint,
        client: watch::Receiver<Client>,
        log: Arc<dyn Log>,
        view: ViewHandle,
        gate: SendGate,
    ) -> Self {
        Self {
            endpoint,
            client,
            log,
            view,
            gate,
            permits: Semaphore::new(MAX_CONCURRENT_REQUESTS),
        }
    }

    pub(super) async fn send(
        &self,
        tenant: &TenantId,
        offset: Offset,
    ) -> Result<(), DeliveryError> {
        let admitted = self.view.load().ensure_tenant_may_read(tenant);
        admitted.map_err(|reject| DeliveryError::Permanent(reject.message))?;
        let _turn = self.permits.acquire().await;
        self.gate.wait().await;
        if self.gate.must_hold_back() {
            let why = "cannot check the object store for redactions that this process has missed";
            return Err(DeliveryError::Retryable(why.to_owned(), Duration::ZERO));
        }
        let body = self.build_body(offset).await;
        let body = body.map_err(|error| {
            DeliveryError::Permanent(format!(
                "cannot read the request from the remote write queue: {error}"
            ))
        })?;
        let request = self
            .client
            .borrow()
            .post(self.endpoint.url.reveal().clone())
            .headers(self.headers(tenant));
        let response = send_once(request.body(body)).await?;
        if self.endpoint.version == Version::Two && !response.headers().contains_key(WRITTEN) {
            let why = "the receiver does not support remote write 2.0; set `protobuf_message: prometheus.WriteRequest`";
            return Err(DeliveryError::Retryable(why.to_owned(), Duration::ZERO));
        }
        Ok(())
    }

    async fn build_body(&self, offset: Offset) -> std::io::Result<Vec<u8>> {
        let batch = self
            .log
            .read(offset, 1)
            .await
            .map_err(std::io::Error::other)?;
        let record = batch.records.into_iter().find(|it| it.offset == offset);
        let (record, version) = (
            record.ok_or(std::io::ErrorKind::NotFound)?,
            self.endpoint.version,
        );
        if record.body.is_empty() {
            let reason = "a redaction or retention has removed its samples";
            return Err(std::io::Error::other(reason));
        }
        takt_kit::blocking(move || {
            let collection = SeriesSnapshot::decode(&*zstd::decode_all(&*record.body)?)?;
            Ok(snap::raw::Encoder::new()
                .compress_vec(&encode::encode_request(&collection, version))?)
        })
        .await
    }

    /// Returns the request headers. The tenant's `remote_write_headers` override replaces the tenant and authorization
    /// headers, but not the headers that the protocol requires.
    fn headers(&self, tenant: &TenantId) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if tenant.as_str() != TenantId::SINGLE {
            headers.extend(HeaderValue::from_str(tenant.as_str()).map(|it| (TENANT, it)));
        }
        let authorization = self.endpoint.tenant_authorization.get(tenant.as_str());
        let authorization = authorization.or(self.endpoint.authorization.as_ref());
        headers.extend(authorization.map(|it| (AUTHORIZATION, it.clone())));
        let view = self.view.load();
        let own = serde_json::from_str::<BTreeMap<String, String>>(
            view.limits(tenant).generator.get("remote_write_headers"),
        );
        for (name, value) in own.unwrap_or_default() {
            if let (Ok(name), Ok(value)) =
                (HeaderName::try_from(name), HeaderValue::try_from(value))
            {
                headers.insert(name, value);
            }
        }
        headers.extend(self.endpoint.version.headers());
        headers
    }
}
