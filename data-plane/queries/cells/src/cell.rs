//! The HTTP client for one other cell.

use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION};
use http::{HeaderName, HeaderValue, Response};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder};
use takt_kit::rate::Throttle;
use takt_kit::{ApiError, ErrorCode};
use takt_model::TenantId;

use crate::{CellConfig, FROM_CELL};

const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum time between two warnings that a cell is unavailable.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// A Prometheus counter with one series for each cell. The label `cell` has the cell's name.
pub type PerCellCounter = Family<[(&'static str, String); 1], Counter>;

/// A client for another cell: a separate Takt or Tempo deployment that stores the spans of some tenants.
#[derive(Debug)]
pub struct CellClient {
    name: String,
    pub client: Client,
    pub address: CellConfig,
    failures: PerCellCounter,
    warnings: Throttle,
}

impl CellClient {
    pub(crate) fn new(
        name: String,
        address: CellConfig,
        failures: PerCellCounter,
    ) -> Result<Self, reqwest::Error> {
        let client = Client::builder()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT);
        Ok(Self {
            name,
            client: client.timeout(address.timeout).build()?,
            address,
            failures,
            warnings: Throttle::once_per(WARN_EVERY),
        })
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the time limit of a request.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.address.timeout
    }

    /// Requests a path of Tempo's API. The response can have any status.
    ///
    /// # Errors
    /// Fails if the cell does not respond.
    pub async fn get(
        &self,
        tenants: &[TenantId],
        path: &str,
        parameters: &[(&'static str, String)],
        accept: &'static str,
    ) -> Result<Response<reqwest::Body>, ApiError> {
        let request = self.client.get(self.address.query.reveal_with_path(path));
        let request = request.query(parameters).header(ACCEPT, accept);
        self.send(tenants, request).await
    }

    /// Adds the tenants and this server's credentials to a request, and sends it.
    ///
    /// # Errors
    /// Fails if the cell does not respond.
    pub async fn send(
        &self,
        tenants: &[TenantId],
        request: RequestBuilder,
    ) -> Result<Response<reqwest::Body>, ApiError> {
        let tenants: Vec<&str> = tenants.iter().map(TenantId::as_str).collect();
        let mut request = request
            .header(TENANT, tenants.join("|"))
            .header(FROM_CELL, "1");
        if let Some(authorization) = &self.address.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let sent = request.send().await.map(Response::from);
        sent.map_err(|error| self.record_unavailable(&root_cause(&error.without_url())))
    }

    /// Masks the credentials of this server that an error message from the cell repeats.
    #[must_use]
    pub fn mask_echoes(&self, message: &str) -> String {
        let authorization = self.address.authorization.as_ref();
        let authorization = authorization.map(HeaderValue::as_bytes);
        let message = self.address.otlp.mask_echoes(message, authorization);
        self.address.query.mask_echoes(&message, None)
    }

    /// Counts a request to this cell that failed for the reason `why`, and logs a warning at most once a minute.
    /// Returns the retryable error to send to Takt's own client.
    pub fn record_unavailable(&self, why: &str) -> ApiError {
        let name = &self.name;
        self.increment_counter(&self.failures);
        if self.warnings.allow() {
            tracing::warn!(
                cell = name,
                why,
                "another cell is unavailable; this message is logged at most once a minute"
            );
        }
        let text = format!("cell `{name}` is unavailable: {why}");
        ApiError::new(ErrorCode::Unavailable, "CELL_UNAVAILABLE", text)
            .with_retry_after(crate::RETRY_AFTER)
    }

    /// Increments this cell's series of a counter.
    pub fn increment_counter(&self, counter: &PerCellCounter) {
        counter.get_or_create(&[("cell", self.name.clone())]).inc();
    }
}

/// Describes a request error by its root cause only, because the outer errors would reveal the cell's address.
fn root_cause(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "the request timed out".to_owned();
    }
    takt_kit::root_cause(error)
}
