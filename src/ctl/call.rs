//! A gRPC client that calls admin API methods dynamically, from their descriptors.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;
use uuid::Uuid;

use super::schema::MethodCommand;
use crate::codec::BytesCodec;

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The server derives recommendations from the tenant's traces, which takes longer than reading settings.
const RECOMMENDATION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the client keeps retrying a request while the server responds that it is unavailable and asks for a retry.
const RETRY_PERIOD: Duration = Duration::from_secs(10);

/// A channel to the admin API, with the caller's credentials.
#[derive(Debug, Clone)]
pub(crate) struct AdminClient {
    channel: Channel,
    authorization: Option<MetadataValue<Ascii>>,
}

/// Contents of the PEM files for a TLS connection.
#[derive(Debug, Default, Clone)]
pub(super) struct TlsPems {
    /// CA certificate to trust in addition to the system's.
    pub(super) ca: Option<String>,
    /// Client certificate and private key.
    pub(super) identity: Option<(String, String)>,
}

impl AdminClient {
    /// Creates a client for the admin API at `endpoint`. The client connects on its first call.
    ///
    /// # Errors
    /// Fails if the address, the token or a certificate is invalid.
    pub(super) fn new(endpoint: &str, token: Option<&str>, tls: TlsPems) -> Result<Self> {
        let mut channel = Endpoint::from_shared(endpoint.to_owned())
            .with_context(|| format!("`{endpoint}` is not a URL such as `http://127.0.0.1:3200`"))?
            .connect_timeout(Duration::from_secs(5));
        if endpoint.starts_with("https:") {
            let mut config = ClientTlsConfig::new().with_native_roots();
            if let Some(ca) = tls.ca {
                config = config.ca_certificate(Certificate::from_pem(ca));
            }
            if let Some((certificate, key)) = tls.identity {
                config = config.identity(Identity::from_pem(certificate, key));
            }
            channel = channel
                .tls_config(config)
                .context("invalid TLS certificates; check `--ca`, `--cert` and `--key`")?;
        }
        let authorization = token
            .map(|token| format!("Bearer {}", token.trim()).parse())
            .transpose()
            .context("the token contains characters that are not allowed in an HTTP header")?;
        Ok(Self {
            channel: channel.connect_lazy(),
            authorization,
        })
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Calls a unary method. Retries for a few seconds while the server responds with a retry hint, for example after
    /// its leader has failed. A change keeps its command ID across retries, so the server applies it only once.
    ///
    /// # Errors
    /// Fails with the status of the last attempt.
    pub(super) async fn unary(
        &self,
        verb: &MethodCommand,
        mut message: DynamicMessage,
    ) -> Result<DynamicMessage> {
        let may_repeat = verb.is_read_only() || ensure_command_id(&mut message);
        let deadline = Instant::now() + RETRY_PERIOD;
        loop {
            match self.call_once(verb, &message).await {
                Ok(response) => return Ok(response),
                Err(status) => match retry_delay(&status) {
                    Some(pause) if may_repeat && Instant::now() + pause < deadline => {
                        tokio::time::sleep(pause).await;
                    }
                    _ => return Err(status.into()),
                },
            }
        }
    }

    async fn call_once(
        &self,
        verb: &MethodCommand,
        message: &DynamicMessage,
    ) -> Result<DynamicMessage, Status> {
        let mut request = self.request_with_auth_header(encode(message));
        request.set_timeout(match verb.grpc_path().contains("Recommendation") {
            true => RECOMMENDATION_TIMEOUT,
            false => CALL_TIMEOUT,
        });
        let mut grpc = self.ready_client().await?;
        let path = verb.grpc_path().parse();
        let path = path.map_err(|_| Status::internal("the API method has an invalid path"))?;
        let response = grpc.unary(request, path, BytesCodec).await?;
        if let Some(trouble) = response.metadata().get("x-takt-licence") {
            let trouble = trouble.to_str().unwrap_or_default();
            // Use standard error, because a program may be parsing standard output.
            let _ = writeln!(crate::terminal::stderr(), "licences: {trouble}");
        }
        decode_response(verb, response.into_inner())
    }

    /// Calls a server-streaming method, and returns the stream of decoded responses. The call is not retried.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    pub(super) async fn stream(
        &self,
        verb: &MethodCommand,
        message: DynamicMessage,
    ) -> Result<impl Stream<Item = Result<DynamicMessage, Status>> + Unpin> {
        let mut grpc = self.ready_client().await?;
        let request = self.request_with_auth_header(encode(&message));
        let response = grpc
            .server_streaming(request, verb.grpc_path().parse()?, BytesCodec)
            .await?;
        Ok(response
            .into_inner()
            .map(|bytes| decode_response(verb, bytes?)))
    }

    pub(crate) fn request_with_auth_header<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(authorization) = &self.authorization {
            request
                .metadata_mut()
                .insert("authorization", authorization.clone());
        }
        request
    }

    async fn ready_client(&self) -> Result<tonic::client::Grpc<Channel>, Status> {
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(grpc)
    }
}

/// If `message` requests a change and has no command ID, sets one, so that the server can recognize a retry. Returns
/// whether `message` requests a change.
fn ensure_command_id(message: &mut DynamicMessage) -> bool {
    let Some(field) = message.descriptor().get_field_by_name("change") else {
        return false;
    };
    let Value::Message(change) = message.get_field_mut(&field) else {
        return false;
    };
    let Some(id) = change.get_field_by_name("command_id") else {
        return false;
    };
    if id.as_str().is_some_and(str::is_empty) {
        let made = Value::String(Uuid::now_v7().to_string());
        change.set_field_by_name("command_id", made);
    }
    true
}

/// Returns the delay before a retry that the server requests in an `Unavailable` status. Returns `None` otherwise.
fn retry_delay(status: &Status) -> Option<Duration> {
    if status.code() != Code::Unavailable {
        return None;
    }
    status.get_error_details().retry_info()?.retry_delay
}

/// Returns the reason code, such as `VERSION_MISMATCH`, if the error is a rejection by the server.
pub(super) fn reason_code(error: &anyhow::Error) -> Option<String> {
    let info = error.downcast_ref::<Status>()?.get_details_error_info();
    info.map(|info| info.reason)
}

fn encode(message: &DynamicMessage) -> Bytes {
    message.encode_to_vec().into()
}

fn decode_response(verb: &MethodCommand, bytes: Bytes) -> Result<DynamicMessage, Status> {
    DynamicMessage::decode(verb.method.output(), bytes)
        .map_err(|error| Status::internal(format!("cannot decode the response: {error}")))
}
