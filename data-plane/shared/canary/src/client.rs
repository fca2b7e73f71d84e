//! The canary's HTTP client. Errors are plain text, because the canary reports them as the reasons for failed checks.

use std::error::Error;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::trace::v1::{Span, TracesData};
use prost::Message as _;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::Value;
use takt_model::{Secret, SecretUrl};

use crate::probe::{ProbeTrace, ReportedSamplingDecision};
use crate::usage::UsageSeries;

const PROTOBUF: &str = "application/x-protobuf";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Seconds that a query's time range covers on each side of the time at which the test trace was sent.
const QUERY_MARGIN_SECONDS: u64 = 120;

#[derive(Debug, Clone)]
pub struct Client {
    /// An HTTP client that adds the tenant and authentication headers.
    pub http: reqwest::Client,
    /// The `Authorization` header that `http` adds. It is masked where an error response repeats
    /// it.
    pub authorization: Option<Secret>,
    /// The base URL of the OTLP receiver. The client appends `/v1/traces`.
    pub otlp: SecretUrl,
    pub api: SecretUrl,
}

impl Client {
    pub(crate) async fn send(&self, spans: ExportTraceServiceRequest) -> Result<(), String> {
        let request = self
            .http
            .post(self.otlp.reveal_with_path("/v1/traces"))
            .header(CONTENT_TYPE, PROTOBUF);
        let response = send_request(request.body(spans.encode_to_vec())).await?;
        let response = self.read_body(response).await?;
        let response =
            ExportTraceServiceResponse::decode(&response[..]).map_err(format_error_chain)?;
        match response
            .partial_success
            .filter(|part| part.rejected_spans > 0)
        {
            Some(part) => Err(format!(
                "the server rejected {} spans: {}",
                part.rejected_spans, part.error_message
            )),
            None => Ok(()),
        }
    }

    /// Looks up the trace by ID, and returns its spans sorted by span ID.
    pub(crate) async fn fetch_spans(&self, probe: &ProbeTrace) -> Result<Vec<Span>, String> {
        let request = self
            .trace_lookup_request("traces", probe)
            .header(ACCEPT, "application/protobuf");
        let body = self.read_body(send_request(request).await?).await?;
        let trace = TracesData::decode(&body[..]).map_err(format_error_chain)?;
        let scopes = trace
            .resource_spans
            .into_iter()
            .flat_map(|resource| resource.scope_spans);
        let mut spans: Vec<Span> = scopes.flat_map(|scope| scope.spans).collect();
        spans.sort_by(|one, other| one.span_id.cmp(&other.span_id));
        Ok(spans)
    }

    /// Returns the server's sampling decision for the trace, or `None` if the server has no such endpoint, like Tempo.
    pub(crate) async fn fetch_decision(
        &self,
        probe: &ProbeTrace,
    ) -> Result<Option<ReportedSamplingDecision>, String> {
        let response = send_request(self.trace_lookup_request("sampling/explain", probe)).await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let told = self.read_json(response).await?;
        match told["outcome"].as_str() {
            Some(outcome @ ("kept" | "dropped")) => Ok(Some(ReportedSamplingDecision {
                is_kept: outcome == "kept",
                sample_rate: told["share"].as_f64(),
            })),
            _ => Err(format!(
                "the trace is readable, but its sampling outcome is {} instead of kept or dropped",
                told["outcome"]
            )),
        }
    }

    pub(crate) async fn is_found_by_search(&self, probe: &ProbeTrace) -> Result<bool, String> {
        let response = self.query("search", &probe.traceql_filter(), probe).await?;
        let mut ids = response["traces"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|trace| trace["traceID"].as_str());
        Ok(ids.any(|id| u128::from_str_radix(id, 16) == Ok(probe.id)))
    }

    pub(crate) async fn count_spans(&self, probe: &ProbeTrace) -> Result<f64, String> {
        let response = self
            .query(
                "metrics/query",
                &format!("{} | count_over_time()", probe.traceql_filter()),
                probe,
            )
            .await?;
        Ok(response["series"][0]["value"].as_f64().unwrap_or_default())
    }

    /// Looks up the trace as `tenant`, and returns the HTTP status. Returns an error for a 5xx or 429 status, because
    /// such a temporary failure does not show whether `tenant` can read the trace.
    pub(crate) async fn fetch_status_as_tenant(
        &self,
        tenant: &str,
        probe: &ProbeTrace,
    ) -> Result<StatusCode, String> {
        let request = self
            .trace_lookup_request("traces", probe)
            .header("x-scope-orgid", tenant);
        match send_request(request).await?.status() {
            status if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => Err(
                format!("the request as tenant `{tenant}` failed with {status}"),
            ),
            status => Ok(status),
        }
    }

    /// Returns a tenant's usage from all processes of the cluster, because any process may have metered a trace.
    pub(crate) async fn fetch_usage(&self, tenant: &str) -> Result<UsageSeries, String> {
        let request = self.get("/usage_metrics").query(&[("scope", "cluster")]);
        let page = self.read_body(send_request(request).await?).await?;
        UsageSeries::parse(&String::from_utf8_lossy(&page), tenant).ok_or_else(|| {
            "`/usage_metrics` has no usage for the tenant; set the tenant's `cost_attribution.dimensions`"
                .to_owned()
        })
    }

    fn trace_lookup_request(&self, path: &str, probe: &ProbeTrace) -> RequestBuilder {
        self.get(&format!("/api/{path}/{}", probe.hex_id()))
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.http.get(self.api.reveal_with_path(path))
    }

    async fn query(&self, path: &str, query: &str, probe: &ProbeTrace) -> Result<Value, String> {
        let sent = probe.sent.as_secs();
        let request = self.get(&format!("/api/{path}")).query(&[("q", query)]);
        self.read_json(
            send_request(request.query(&[
                ("start", sent - QUERY_MARGIN_SECONDS),
                ("end", sent + QUERY_MARGIN_SECONDS),
            ]))
            .await?,
        )
        .await
    }

    async fn read_body(&self, response: Response) -> Result<Vec<u8>, String> {
        let status = response.status();
        let is_message = response
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|kind| kind == PROTOBUF);
        let body = response.bytes().await.map_err(format_request_error)?;
        if status.is_success() {
            return Ok(body.into());
        }

        let reason = match RpcStatus::decode(&body[..]) {
            Ok(refusal) if is_message => refusal.message,
            _ => String::from_utf8_lossy(&body).into_owned(),
        };
        let authorization = self.authorization.as_ref().map(|it| it.reveal().as_bytes());
        let reason = self.otlp.mask_echoes(&reason, authorization);
        let reason = self.api.mask_echoes(&reason, None);
        Err(format!("{status} {:.300}", reason.trim()))
    }

    async fn read_json(&self, response: Response) -> Result<Value, String> {
        serde_json::from_slice(&self.read_body(response).await?).map_err(format_error_chain)
    }
}

async fn send_request(request: RequestBuilder) -> Result<Response, String> {
    request
        .timeout(TIMEOUT)
        .send()
        .await
        .map_err(format_request_error)
}

/// The message field of a `google.rpc.Status`, which is the body of an OTLP error response.
#[derive(prost::Message)]
struct RpcStatus {
    #[prost(string, tag = "2")]
    message: String,
}

/// Formats the error of a request, with its URL masked.
fn format_request_error(error: reqwest::Error) -> String {
    let url = error.url().cloned().map(SecretUrl::from);
    let reason = format_error_chain(error.without_url());
    match url {
        Some(url) => format!("{url}: {reason}"),
        None => reason,
    }
}

/// Formats an error together with its causes.
fn format_error_chain(error: impl Error) -> String {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
