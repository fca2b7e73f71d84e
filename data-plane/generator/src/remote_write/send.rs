//! One attempt to bring one record of the queue to one endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use prost::Message as _;
use reqwest::{Client, ClientBuilder, Response};
use takt_follower::ViewHandle;
use takt_journal::{Log, Offset};
use takt_model::TenantId;
use tokio::sync::Semaphore;

use super::{Endpoint, Version, encode};
use crate::collection::Collection;

/// To one endpoint, each of another tenant.
const AT_ONCE: usize = 16;
const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
/// A receiver of 1.0 may take a request of 2.0 for an empty one. It does not answer with this.
const WRITTEN: &str = "x-prometheus-remote-write-samples-written";

#[derive(Debug)]
pub(super) struct Sender {
    pub(super) endpoint: Endpoint,
    client: Client,
    log: Arc<dyn Log>,
    view: ViewHandle,
    turns: Semaphore,
}

/// Why a request was not delivered.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// With how long the receiver wants to be left alone.
    #[error("{0}")]
    ForNow(String, Duration),
    #[error("{0}")]
    ForGood(String),
}

/// Configures the HTTP client of all remote writes. It follows no redirects, and `timeout` applies to each request.
pub fn client_builder(timeout: Duration) -> ClientBuilder {
    Client::builder()
        .timeout(timeout)
        .user_agent(concat!("takt/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
}

impl Sender {
    pub(super) fn new(
        endpoint: Endpoint,
        log: Arc<dyn Log>,
        view: ViewHandle,
    ) -> reqwest::Result<Self> {
        let client = client_builder(endpoint.timeout)
            .tls_certs_merge(endpoint.authorities.clone())
            .build()?;
        Ok(Self {
            endpoint,
            client,
            log,
            view,
            turns: Semaphore::new(AT_ONCE),
        })
    }

    pub(super) async fn send(&self, tenant: &TenantId, offset: Offset) -> Result<(), Failure> {
        let admitted = self.view.load().admit(tenant);
        admitted.map_err(|reject| Failure::ForGood(reject.message))?;
        let _turn = self.turns.acquire().await;
        let body = self.body(offset).await;
        let body = body.map_err(|error| {
            Failure::ForGood(format!(
                "cannot read the request from the remote write queue: {error}"
            ))
        })?;
        let request = self
            .client
            .post(self.endpoint.url.clone())
            .headers(self.headers(tenant));
        let answer = request
            .body(body)
            .send()
            .await
            .map_err(|error| Failure::ForNow(takt_kit::cause(&error), Duration::ZERO))?;
        self.judge(answer).await
    }

    async fn body(&self, offset: Offset) -> std::io::Result<Vec<u8>> {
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
        takt_kit::blocking(move || {
            let collection = Collection::decode(&*zstd::decode_all(&*record.body)?)?;
            Ok(snap::raw::Encoder::new().compress_vec(&encode::request(&collection, version))?)
        })
        .await
    }

    /// Those of the tenant's override come before the endpoint's, but for what the protocol needs.
    fn headers(&self, tenant: &TenantId) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if tenant.as_str() != TenantId::SINGLE {
            headers.extend(HeaderValue::from_str(tenant.as_str()).map(|it| (TENANT, it)));
        }
        let authorization = self.endpoint.of_tenants.get(tenant.as_str());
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

    async fn judge(&self, mut answer: Response) -> Result<(), Failure> {
        let status = answer.status();
        if status.is_success() {
            return match self.endpoint.version == Version::Two && !answer.headers().contains_key(WRITTEN) {
                true => Err(Failure::ForNow("the receiver does not support remote write 2.0; set `protobuf_message: prometheus.WriteRequest`".to_owned(), Duration::ZERO)),
                false => Ok(()),
            };
        }
        let wait = takt_kit::retry_after(answer.headers());
        let begin = answer.chunk().await.ok().flatten().unwrap_or_default();
        let why = format!(
            "{status}: {}",
            String::from_utf8_lossy(&begin[..begin.len().min(300)]).trim()
        );
        // These say that the request is wrong. All others are of the receiver or of how it is called, and can be mended.
        let of_request = [
            StatusCode::BAD_REQUEST,
            StatusCode::CONFLICT,
            StatusCode::PAYLOAD_TOO_LARGE,
            StatusCode::UNPROCESSABLE_ENTITY,
        ];
        Err(match of_request.contains(&status) {
            true => Failure::ForGood(why),
            false => Failure::ForNow(why, wait.unwrap_or_default()),
        })
    }
}
