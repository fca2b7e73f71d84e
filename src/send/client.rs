//! Sends OTLP requests over HTTP or gRPC, and retries temporary failures.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message as _;
use takt_kit::{Backoff, Clock as _, SystemClock};
use takt_receive::RetryAdvice;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};

use crate::codec::BytesCodec;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// An OTLP client for one endpoint. Clones share its connections.
#[derive(Debug, Clone)]
pub(crate) struct OtlpClient {
    transport: OtlpTransport,
    retry_for: Duration,
    /// Whether the retry notice has been printed. It is printed only once.
    has_printed_retry: Arc<AtomicBool>,
    /// Number of requests that the endpoint has accepted.
    successes: Arc<AtomicU64>,
    /// Cancelled when a request has used up its retries and no other request has succeeded in that time.
    given_up: CancellationToken,
}

#[derive(Debug, Clone)]
enum OtlpTransport {
    Http {
        client: reqwest::Client,
        url: String,
    },
    Grpc {
        channel: Channel,
        metadata: MetadataMap,
    },
}

/// Final result of a request, after any retries.
#[derive(Debug, Default)]
pub(super) struct SendOutcome {
    /// Spans that the endpoint has rejected permanently.
    pub(super) rejected: u64,
    /// Spans whose request still had a temporary error when the retries ended.
    pub(super) unsent: u64,
    pub(super) reason: Option<String>,
    /// Number of times that the request was retried.
    pub(super) retries: u64,
}

/// A failed attempt.
#[derive(Debug)]
struct SendAttemptError {
    message: String,
    retry: RetryAdvice,
}

impl OtlpClient {
    /// Creates a client for `endpoint`, without connecting yet. The URL's scheme selects HTTP or gRPC. `authority` is a
    /// PEM file with CAs to trust, and `retry_for` is how long each request is retried.
    ///
    /// # Errors
    /// Fails if the endpoint, a header or the CA file is invalid.
    pub(super) fn new(
        endpoint: &str,
        headers: &BTreeMap<String, String>,
        authority: Option<&Path>,
        retry_for: Duration,
    ) -> anyhow::Result<Self> {
        let headers = header_map(headers)?;
        let transport = match endpoint.split_once("://") {
            Some(("grpc", rest)) => grpc_transport(&format!("http://{rest}"), headers, authority)?,
            Some(("grpcs", rest)) => {
                grpc_transport(&format!("https://{rest}"), headers, authority)?
            }
            Some(("http" | "https", _)) => http_transport(endpoint, headers, authority)?,
            _ => {
                anyhow::bail!("`--endpoint` must start with http://, https://, grpc:// or grpcs://")
            }
        };
        Ok(Self {
            transport,
            retry_for,
            has_printed_retry: Arc::default(),
            successes: Arc::default(),
            given_up: CancellationToken::new(),
        })
    }

    /// Whether the endpoint has failed for the whole retry time, so that the caller should send no more requests.
    pub(super) fn has_given_up(&self) -> bool {
        self.given_up.is_cancelled()
    }

    /// Sends a request with `spans` spans, and retries temporary failures for up to `retry_for`.
    pub(super) async fn send(&self, request: Bytes, spans: u64) -> SendOutcome {
        let deadline = Instant::now() + self.retry_for;
        let successes_before = self.successes.load(Ordering::Relaxed);
        let mut retries = 0;
        let mut backoff = BACKOFF;
        let failure = loop {
            let failure = match self.attempt(request.clone()).await {
                Ok(response) => {
                    self.successes.fetch_add(1, Ordering::Relaxed);
                    return outcome_from_response(response, retries);
                }
                Err(failure) => failure,
            };
            let RetryAdvice::After(hint) = failure.retry else {
                break failure;
            };
            let left = deadline.saturating_duration_since(Instant::now());
            // The last attempt is at the deadline, unless the endpoint has asked for a longer wait.
            let wait = hint.max(backoff.next_delay().min(left));
            if left.is_zero() || wait > left {
                if self.successes.load(Ordering::Relaxed) == successes_before {
                    self.given_up.cancel();
                }
                break failure;
            }
            if !self.has_printed_retry.swap(true, Ordering::Relaxed) {
                let notice = format!("request failed, retrying: {}\n", failure.message);
                // A closed standard error must not stop the replay.
                let _ = crate::terminal::stderr().write_all(notice.as_bytes());
            }
            tokio::select! {
                () = self.given_up.cancelled() => break failure,
                () = tokio::time::sleep(wait) => {}
            }
            retries += 1;
        };
        let (rejected, unsent) = match failure.retry {
            RetryAdvice::Never => (spans, 0),
            RetryAdvice::After(_) => (0, spans),
        };
        SendOutcome {
            rejected,
            unsent,
            reason: Some(failure.message),
            retries,
        }
    }

    async fn attempt(
        &self,
        request: Bytes,
    ) -> Result<ExportTraceServiceResponse, SendAttemptError> {
        match &self.transport {
            OtlpTransport::Http { client, url } => attempt_http(client, url, request).await,
            OtlpTransport::Grpc { channel, metadata } => {
                attempt_grpc(channel.clone(), metadata.clone(), request).await
            }
        }
    }
}

fn outcome_from_response(response: ExportTraceServiceResponse, retries: u64) -> SendOutcome {
    let partial = response.partial_success.unwrap_or_default();
    SendOutcome {
        rejected: u64::try_from(partial.rejected_spans).unwrap_or_default(),
        unsent: 0,
        reason: (!partial.error_message.is_empty()).then_some(partial.error_message),
        retries,
    }
}

fn header_map(headers: &BTreeMap<String, String>) -> anyhow::Result<HeaderMap> {
    headers
        .iter()
        .map(|(name, value)| {
            let name: HeaderName = name.parse().context("invalid header name")?;
            let value: HeaderValue = value
                .parse()
                .with_context(|| format!("invalid value for header `{name}`"))?;
            Ok((name, value))
        })
        .collect()
}

/// Returns an HTTP client builder that trusts the CAs in the PEM file `authority`, in addition to the system's.
///
/// # Errors
/// Fails if the file cannot be read or contains no certificate.
pub(crate) fn http_client_builder(
    authority: Option<&Path>,
) -> anyhow::Result<reqwest::ClientBuilder> {
    let client = reqwest::Client::builder();
    let Some(file) = authority else {
        return Ok(client);
    };
    let certificates = reqwest::Certificate::from_pem_bundle(&read_file(file)?)?;
    anyhow::ensure!(
        !certificates.is_empty(),
        "`{}` contains no certificate",
        file.display()
    );
    Ok(client.tls_certs_merge(certificates))
}

fn read_file(file: &Path) -> anyhow::Result<Vec<u8>> {
    std::fs::read(file).with_context(|| format!("cannot read `{}`", file.display()))
}

fn http_transport(
    endpoint: &str,
    mut headers: HeaderMap,
    authority: Option<&Path>,
) -> anyhow::Result<OtlpTransport> {
    let endpoint = endpoint.trim_end_matches('/');
    let url = match endpoint.strip_suffix("/v1/traces") {
        Some(_) => endpoint.to_owned(),
        None => format!("{endpoint}/v1/traces"),
    };
    let protobuf = HeaderValue::from_static("application/x-protobuf");
    headers.insert(http::header::CONTENT_TYPE, protobuf);
    let client = http_client_builder(authority)?
        .default_headers(headers)
        .timeout(ATTEMPT_TIMEOUT)
        .build()?;
    Ok(OtlpTransport::Http { client, url })
}

async fn attempt_http(
    client: &reqwest::Client,
    url: &str,
    request: Bytes,
) -> Result<ExportTraceServiceResponse, SendAttemptError> {
    let lost = |error: reqwest::Error| SendAttemptError {
        message: format!("{:#}", anyhow::Error::from(error)),
        retry: RetryAdvice::WITH_BACKOFF,
    };
    let response = client.post(url).body(request).send().await.map_err(lost)?;
    let status = response.status();
    let retry = RetryAdvice::from_http(status, response.headers(), SystemClock.now());
    let body = response.bytes().await.map_err(lost)?;
    if status.is_success() {
        return ExportTraceServiceResponse::decode(body).map_err(|error| SendAttemptError {
            message: format!("the response is not a valid ExportTraceServiceResponse: {error}"),
            retry: RetryAdvice::Never,
        });
    }
    Err(SendAttemptError {
        message: format!("{status}: {}", error_message(&body)),
        retry,
    })
}

/// Returns the message of a `google.rpc.Status` body, or else the body as text.
fn error_message(body: &[u8]) -> String {
    match tonic_types::pb::Status::decode(body) {
        Ok(status) if !status.message.is_empty() => status.message,
        _ => String::from_utf8_lossy(body).into_owned(),
    }
}

fn grpc_transport(
    url: &str,
    headers: HeaderMap,
    authority: Option<&Path>,
) -> anyhow::Result<OtlpTransport> {
    let mut endpoint = Endpoint::from_shared(url.to_owned())
        .context("`--endpoint` is not a valid URL")?
        .connect_timeout(ATTEMPT_TIMEOUT)
        .timeout(ATTEMPT_TIMEOUT);
    if url.starts_with("https") {
        let mut roots = ClientTlsConfig::new().with_native_roots();
        if let Some(file) = authority {
            roots = roots.ca_certificate(Certificate::from_pem(read_file(file)?));
        }
        endpoint = endpoint.tls_config(roots)?;
    }
    Ok(OtlpTransport::Grpc {
        channel: endpoint.connect_lazy(),
        metadata: MetadataMap::from_headers(headers),
    })
}

async fn attempt_grpc(
    channel: Channel,
    metadata: MetadataMap,
    request: Bytes,
) -> Result<ExportTraceServiceResponse, SendAttemptError> {
    let mut client = Grpc::new(channel);
    client.ready().await.map_err(|error| SendAttemptError {
        message: format!("{:#}", anyhow::Error::from(error)),
        retry: RetryAdvice::WITH_BACKOFF,
    })?;
    let request = tonic::Request::from_parts(metadata, tonic::Extensions::default(), request);
    let response = client.unary(request, PathAndQuery::from_static(EXPORT), BytesCodec);
    let response = response.await.map_err(|status| classify_status(&status))?;
    ExportTraceServiceResponse::decode(response.into_inner())
        .map_err(|error| classify_status(&tonic::Status::internal(error.to_string())))
}

/// Classifies a gRPC status as retryable or not, following the OTLP specification. Transport errors are retryable too.
fn classify_status(status: &tonic::Status) -> SendAttemptError {
    let retry = match RetryAdvice::from_grpc(status) {
        RetryAdvice::Never if is_transport_error(status) => RetryAdvice::WITH_BACKOFF,
        advice => advice,
    };
    SendAttemptError {
        message: format!("{:?}: {}", status.code(), status.message()),
        retry,
    }
}

/// Whether a status comes from a broken connection or from a load balancer without a backend. tonic reports a load
/// balancer's error page as a malformed message, so this looks for the HTTP status in the text.
fn is_transport_error(status: &tonic::Status) -> bool {
    let is_named = |http: &StatusCode| {
        let text = format!("with status: {}", http.as_u16());
        status.message().contains(&text)
    };
    let is_broken = std::error::Error::source(status).is_some()
        && status.code() != tonic::Code::ResourceExhausted;
    is_broken || RetryAdvice::HTTP_STATUSES.iter().any(is_named)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_error_page_of_a_balancer_is_a_reason_to_try_again() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("grpc://{}", listener.local_addr().unwrap());
        let page = async || (StatusCode::SERVICE_UNAVAILABLE, "<html>No server</html>");
        let balancer = axum::serve(listener, axum::Router::new().fallback(page));
        let client = OtlpClient::new(&endpoint, &BTreeMap::new(), None, Duration::ZERO).unwrap();
        let failure = tokio::select! {
            _ = balancer => panic!("it serves for ever"),
            response = client.attempt(Bytes::new()) => response.err().unwrap(),
        };
        let is_retried = failure.retry == RetryAdvice::WITH_BACKOFF;
        assert!(is_retried, "{}", failure.message);
    }
}
