//! OTLP over gRPC with requests that are encoded already, so that sending costs next to nothing.

use std::error::Error;
use std::time::Duration;

use anyhow::Context as _;
use bytes::{Buf as _, BufMut as _, Bytes};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message as _;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// Maximum number of connections on which a request is offered.
const MAX_ATTEMPTS: usize = 10;

/// A connection to an OTLP gRPC port. Clones share it.
#[derive(Debug, Clone)]
pub struct Sender {
    grpc: tonic::client::Grpc<Channel>,
    tenant: Option<String>,
    token: Option<String>,
}

/// The server's response to an accepted request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportResponse {
    pub rejected_spans: i64,
    pub reason: String,
}

impl Sender {
    /// # Errors
    /// Fails if nothing accepts the connection.
    pub async fn connect(url: &str) -> anyhow::Result<Self> {
        let channel = Endpoint::from_shared(url.to_owned())?
            .connect_timeout(Duration::from_secs(5))
            .timeout(Duration::from_secs(30))
            .initial_connection_window_size(8 << 20)
            .initial_stream_window_size(4 << 20)
            .connect()
            .await
            .with_context(|| format!("connecting to {url}"))?;
        Ok(Self {
            grpc: tonic::client::Grpc::new(channel),
            tenant: None,
            token: None,
        })
    }

    /// Names `tenant` in the `x-scope-orgid` header of each request.
    #[must_use]
    pub fn with_tenant(mut self, tenant: &str) -> Self {
        self.tenant = Some(tenant.to_owned());
        self
    }

    /// Sends a bearer token with each request.
    #[must_use]
    pub fn with_token(mut self, secret: &str) -> Self {
        self.token = Some(secret.to_owned());
        self
    }

    /// Sends an encoded `ExportTraceServiceRequest` and waits for the answer.
    ///
    /// # Errors
    /// Fails if the server returns an error status or the connection breaks.
    pub async fn send(&mut self, request: Bytes) -> Result<ExportResponse, Status> {
        for _ in 1..MAX_ATTEMPTS {
            match self.send_once(request.clone()).await {
                Err(status) if was_not_processed(&status) => {}
                result => return result,
            }
        }
        self.send_once(request).await
    }

    async fn send_once(&mut self, request: Bytes) -> Result<ExportResponse, Status> {
        let mut request = Request::new(request);
        if let Some(tenant) = &self.tenant {
            let value = MetadataValue::try_from(tenant)
                .map_err(|error| Status::invalid_argument(error.to_string()))?;
            request.metadata_mut().insert("x-scope-orgid", value);
        }
        if let Some(token) = &self.token {
            let value = MetadataValue::try_from(format!("Bearer {token}"))
                .map_err(|error| Status::invalid_argument(error.to_string()))?;
            request.metadata_mut().insert("authorization", value);
        }
        self.grpc
            .ready()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let path = http::uri::PathAndQuery::from_static(EXPORT);
        let answer = self.grpc.unary(request, path, RawCodec).await?.into_inner();
        let answer = ExportTraceServiceResponse::decode(answer)
            .map_err(|error| Status::internal(format!("the answer is not OTLP: {error}")))?;
        let partial = answer.partial_success.unwrap_or_default();
        Ok(ExportResponse {
            rejected_spans: partial.rejected_spans,
            reason: partial.error_message,
        })
    }
}

/// Whether a request failed because the server had retired its connection. Other gRPC libraries send
/// such a request on the next connection, but tonic reports an error.
fn was_not_processed(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |cause| (*cause).source());
    causes.any(|cause| {
        matches!(
            cause.to_string().as_str(),
            "operation was canceled" | "connection error received: not a result of an error"
        )
    })
}

/// A gRPC codec that passes bytes through unchanged.
#[derive(Debug, Clone, Copy)]
struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(item);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, input: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(input.copy_to_bytes(input.remaining())))
    }
}
