//! One other cell: spans to it, questions to it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prost::Message as _;
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder};
use takt_kit::rate::Throttle;
use takt_kit::{Budget, Code, Reject, Tasks};
use takt_model::TenantId;
use tonic_types::pb::Status;

use crate::metrics::{CellLabel, Metrics};
use crate::mirror::Mirror;
use crate::{Address, CELL_REFUSED, FROM_CELL};

const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
const PROTOBUF: HeaderValue = HeaderValue::from_static("application/x-protobuf");
/// How long a connection may take to be made.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// What requests that wait for one cell may hold: less than receivers may have in flight, so that others have room.
const UNDER_WAY_BYTES: usize = 64 << 20;
/// How often the log says that a cell does not answer.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// Longest answer to a request with spans.
const MAX_ANSWER: usize = 1 << 20;

/// Another cell.
#[derive(Debug)]
pub struct Cell {
    line: Arc<Line>,
    under_way: Budget,
    mirror: Mirror,
}

/// The HTTP client for one cell.
#[derive(Debug)]
pub(crate) struct Line {
    name: String,
    client: Client,
    address: Address,
    metrics: Metrics,
    warnings: Throttle,
}

impl Cell {
    pub(crate) fn start(
        name: String,
        address: Address,
        tasks: &Tasks,
        metrics: &Metrics,
    ) -> Result<Self, reqwest::Error> {
        let client = Client::builder()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_WITHIN);
        let line = Arc::new(Line {
            name,
            client: client.timeout(address.timeout).build()?,
            address,
            metrics: metrics.clone(),
            warnings: Throttle::every(WARN_EVERY),
        });
        let (mirror, sending) = Mirror::new(Arc::clone(&line));
        tasks.spawn_until_stopped("mirror", sending);
        Ok(Self {
            line,
            under_way: Budget::new(UNDER_WAY_BYTES),
            mirror,
        })
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.line.name
    }

    /// How long it may take to answer.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.line.address.timeout
    }

    /// Forwards an encoded `ExportTraceServiceRequest`, and returns the cell's report of rejected spans.
    ///
    /// # Errors
    /// When the cell rejects the whole request or does not respond.
    pub async fn push(&self, tenant: &TenantId, request: Bytes) -> Result<PartialSuccess, Reject> {
        let _reserved = self.under_way.reserve(request.len()).map_err(|full| {
            self.line.unanswered(&format!(
                "too much data is already being sent to the cell: {full}"
            ))
        })?;
        self.line.push(tenant, request).await
    }

    /// Asks a path of Tempo's API. The answer may be a refusal of any status.
    ///
    /// # Errors
    /// When the cell does not answer.
    pub async fn get(
        &self,
        tenants: &[TenantId],
        path: &str,
        parameters: &[(&'static str, String)],
        accept: &'static str,
    ) -> Result<Response<reqwest::Body>, Reject> {
        let url = format!("{}{path}", self.line.address.query);
        let request = self.line.client.get(url);
        let request = request.query(parameters).header(ACCEPT, accept);
        Ok(self.line.send(tenants, request).await?.into())
    }

    pub(crate) fn mirror(&self, tenant: &TenantId, share: f64, request: &Bytes) {
        self.mirror.take(tenant, share, request);
    }
}

type PartialSuccess = opentelemetry_proto::tonic::collector::trace::v1::ExportTracePartialSuccess;

impl Line {
    /// What was not taken of a request that was.
    pub(crate) async fn push(
        &self,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<PartialSuccess, Reject> {
        let sent = self.client.post(format!("{}/v1/traces", self.address.otlp));
        let sent = sent.header(CONTENT_TYPE, PROTOBUF).body(request);
        let answer: Response<reqwest::Body> =
            self.send(std::slice::from_ref(tenant), sent).await?.into();
        let (head, body) = answer.into_parts();
        let hold = |_| Ok::<_, std::convert::Infallible>(());
        let body = takt_http::read_body(body, MAX_ANSWER, self.address.timeout, hold).await;
        let body = body.map_err(|why| {
            self.unanswered(&format!("the cell's response was interrupted: {why:?}"))
        })?;
        if head.status != StatusCode::OK {
            return Err(self.refusal(head.status, &head.headers, &body));
        }
        let answer = ExportTraceServiceResponse::decode(body);
        let answer =
            answer.map_err(|_| self.unanswered("the cell's response is not valid OTLP"))?;
        Ok(answer.partial_success.unwrap_or_default())
    }

    async fn send(
        &self,
        tenants: &[TenantId],
        request: RequestBuilder,
    ) -> Result<reqwest::Response, Reject> {
        let tenants: Vec<&str> = tenants.iter().map(TenantId::as_str).collect();
        let mut request = request
            .header(TENANT, tenants.join("|"))
            .header(FROM_CELL, "1");
        if let Some(shown) = &self.address.authorization {
            request = request.header(AUTHORIZATION, shown);
        }
        let sent = request.send().await;
        sent.map_err(|error| self.unanswered(&said(&error)))
    }

    /// What a cell says, as it is said to the client. That it does not take what we show, or has no such path, is not the
    /// client's doing: it may try again.
    fn refusal(&self, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Reject {
        let text = Status::decode(body).map(|status| status.message);
        let text = text.ok().filter(|text| !text.is_empty());
        let text = text.unwrap_or_else(|| format!("it responded with {status}"));
        let code = match status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Code::Invalid,
            StatusCode::TOO_MANY_REQUESTS => Code::Exhausted,
            // The client was let in here: it cannot mend what two cells disagree on, and must not lose its spans by it.
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                return self.unanswered(&format!(
                    "the cell rejected this server's credentials ({text})"
                ));
            }
            _ => return self.unanswered(&text),
        };
        Reject {
            retry_after: takt_kit::retry_after(headers),
            ..Reject::new(code, CELL_REFUSED, text)
        }
    }

    /// No answer, or one that is none.
    fn unanswered(&self, why: &str) -> Reject {
        let name = &self.name;
        self.of(&self.metrics.unanswered).inc();
        if self.warnings.passes() {
            tracing::warn!(
                cell = name,
                why,
                "another cell is unavailable; this message is logged at most once a minute"
            );
        }
        let text = format!("cell `{name}` is unavailable: {why}");
        Reject::new(Code::Unavailable, "CELL_UNAVAILABLE", text).retry_after(crate::RETRY_AFTER)
    }

    pub(crate) fn mirrored(&self) -> Counter {
        self.of(&self.metrics.mirrored)
    }

    pub(crate) fn dropped(&self) -> Counter {
        self.of(&self.metrics.dropped)
    }

    fn of(&self, family: &Family<CellLabel, Counter>) -> Counter {
        let cell = self.name.clone();
        family.get_or_create(&CellLabel { cell }).clone()
    }
}

/// The last cause: those before it name addresses, which are nobody's business.
fn said(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "the request timed out".to_owned();
    }
    takt_kit::cause(error)
}
