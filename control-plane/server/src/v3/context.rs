//! The context of one HTTP request: parses its parts, and makes the resulting gRPC calls.

use axum::body::Body;
use axum::extract::{Query, RawPathParams};
use bytes::{BufMut as _, Bytes, BytesMut};
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, Version};
use http_body_util::BodyExt as _;
use prost::Message;
use serde::de::DeserializeOwned;
use takt_control_wire::methods::MethodRequest;
use takt_control_wire::takt::admin::v1 as wire;
use takt_http::Peer;
use takt_model::TenantId;
use takt_policy::credentials::Credentials;
use tonic::Status;
use tower::ServiceExt as _;

use super::GrafanaApi;
use super::precondition::Precondition;
use super::response::ListBody;
use crate::auth::Caller;
use crate::errors::invalid_argument;

/// Header with a UUID that becomes the command ID, so that a retry with the same key is not applied twice.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// Maximum length of a list that is returned without pagination.
const MAX_ITEMS: usize = 10_000;

/// An HTTP request from an authenticated caller.
#[derive(Debug)]
pub(super) struct HttpRequestContext<'a> {
    pub(super) api: &'a GrafanaApi,
    pub(super) caller: Caller,
    pub(super) peer: Option<Peer>,
    pub(super) head: &'a Parts,
    pub(super) body: Bytes,
}

/// An HTTP handler's error. The variant says whether it still has to be added to the record of rejected requests.
#[derive(Debug, derive_more::From)]
pub(super) enum HandlerError {
    /// The error came from a gRPC call or its result. The guard has already recorded it if necessary.
    FromGrpc(Status),
    /// The request could not be translated to a gRPC call, so the guard has not recorded the error.
    #[from]
    BeforeGrpc(Status),
}

pub(super) type Result<T> = std::result::Result<T, HandlerError>;

impl<'a> HttpRequestContext<'a> {
    pub(super) fn cluster_name(&self) -> &'a str {
        &self.api.cluster
    }

    pub(super) fn now(&self) -> u64 {
        self.api.clock.now().0
    }

    /// Returns the tenant of a request whose path names no tenant. The `X-Scope-OrgID` header takes precedence. Without
    /// that header, returns the single tenant if multi-tenancy is off, or else the one tenant that the credentials
    /// name. The guard checks the caller's access to the tenant later.
    pub(super) fn tenant(&self) -> Result<String> {
        let headers = &self.head.headers;
        if let Some(named) = headers.get("x-scope-orgid") {
            return Ok(String::from_utf8_lossy(named.as_bytes()).into_owned());
        }
        match Credentials::from_headers(headers) {
            _ if !self.api.multitenancy => Ok(TenantId::for_single_tenant_mode().to_string()),
            Ok(Credentials::Secret { tenants, .. }) if tenants.len() == 1 => {
                Ok(tenants[0].to_string())
            }
            _ => Err(malformed_request_error(
                "specify exactly one tenant, as the basic authentication user name or in `X-Scope-OrgID`",
            )
            .into()),
        }
    }

    /// Returns the resource name in the path.
    pub(super) async fn resource_name(&self) -> Result<String> {
        use axum::extract::FromRequestParts as _;
        let mut head = self.head.clone();
        let params = RawPathParams::from_request_parts(&mut head, &()).await;
        let params = params
            .map_err(|_| malformed_request_error("the name in the path is not valid UTF-8"))?;
        let name = params.iter().next().map(|(_, name)| name.to_owned());
        Ok(name.ok_or_else(|| malformed_request_error("the path has no resource name"))?)
    }

    pub(super) fn parse_body<T: DeserializeOwned>(&self) -> Result<T> {
        // Serde would also accept a JSON array of the field values.
        if !self.body.trim_ascii_start().starts_with(b"{") {
            return Err(
                malformed_request_error("the request body must be a single JSON object").into(),
            );
        }
        let read = serde_json::from_slice(&self.body);
        Ok(read.map_err(|error| {
            malformed_request_error(format!("cannot parse the request body: {error}"))
        })?)
    }

    /// Builds the `change` field of a gRPC request. The command ID comes from the `Idempotency-Key` header, and the
    /// expected version of the resource from `precondition`.
    pub(super) fn change_options(
        &self,
        precondition: Option<Precondition>,
    ) -> Result<wire::Change> {
        let key = self.head.headers.get(IDEMPOTENCY_KEY);
        let key = key.map_or(Ok(""), |key| key.to_str());
        let key = key.map_err(|_| {
            invalid_argument("COMMAND_ID_INVALID", "`Idempotency-Key` must be a UUID")
        })?;
        Ok(wire::Change {
            command_id: key.to_owned(),
            dry_run: false,
            if_match: precondition.and_then(Precondition::version),
        })
    }

    pub(super) fn precondition(&self) -> Result<Precondition> {
        Ok(Precondition::from_headers(&self.head.headers)?)
    }

    /// Returns the requested page of a list. If the request sets no `page_size`, returns all pages, or fails if the
    /// list is too long. `page` fetches one page, given its size and token, and `kind` names the list in the response.
    pub(super) async fn fetch_list<T, Page>(
        &self,
        kind: &'static str,
        mut page: impl FnMut(u32, String) -> Page,
    ) -> Result<ListBody<T>>
    where
        Page: Future<Output = Result<(Vec<T>, String)>>,
    {
        let (size, mut token) = page_parameters(&self.head.uri)?;
        let mut items = Vec::new();
        loop {
            let (rows, next) = page(size.unwrap_or(0), token).await?;
            items.extend(rows);
            let done = next.is_empty() || size.is_some();
            if done {
                return Ok(ListBody {
                    items,
                    kind,
                    next_page_token: next,
                });
            }
            if items.len() >= MAX_ITEMS {
                let text = format!(
                    "the list has more than {MAX_ITEMS} items; use pagination: `?page_size=1000`, then `&page_token=` \
                     with the `next_page_token` of the response"
                );
                return Err(invalid_argument("QUERY_INVALID", text).into());
            }
            token = next;
        }
    }

    /// Calls a gRPC method in this process, as the authenticated caller.
    pub(super) async fn call_grpc<R: MethodRequest>(&self, message: &R) -> Result<R::Response> {
        let mut request = http::Request::new(Body::from(grpc_frame(message)));
        *request.method_mut() = Method::POST;
        *request.version_mut() = Version::HTTP_2;
        *request.uri_mut() = http::Uri::from_static(R::METHOD.path());
        let headers = request.headers_mut();
        let grpc = http::HeaderValue::from_static("application/grpc");
        headers.insert(http::header::CONTENT_TYPE, grpc);
        headers.insert(http::header::TE, http::HeaderValue::from_static("trailers"));
        let extensions = request.extensions_mut();
        extensions.insert(self.caller.clone());
        if let Some(peer) = self.peer.clone() {
            extensions.insert(peer);
        }
        let Ok(response) = self.api.grpc.clone().oneshot(request).await;
        let (head, body) = response.into_parts();
        check_grpc_status(&head.headers)?;
        let body = body.collect().await;
        let body =
            body.map_err(|error| HandlerError::FromGrpc(Status::internal(error.to_string())))?;
        if let Some(trailers) = body.trailers() {
            check_grpc_status(trailers)?;
        }
        let bytes = body.to_bytes();
        let message = bytes.get(FRAME_HEAD..).unwrap_or_default();
        let response = R::Response::decode(message);
        response.map_err(|error| HandlerError::FromGrpc(Status::internal(error.to_string())))
    }
}

/// Parses `page_size` and `page_token` from the query string, which is URL-encoded.
fn page_parameters(uri: &http::Uri) -> Result<(Option<u32>, String)> {
    let Query(parameters) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|error| invalid_argument("QUERY_INVALID", error.body_text()))?;
    let (mut size, mut token) = (None, String::new());
    for (name, value) in parameters {
        match name.as_str() {
            "page_size" => {
                let read = value.parse().ok().filter(|size| *size > 0);
                size = Some(read.ok_or_else(|| {
                    invalid_argument("QUERY_INVALID", "`page_size` must be a positive integer")
                })?);
            }
            "page_token" => token = value,
            _ => {}
        }
    }
    Ok((size, token))
}

/// Length of a gRPC message prefix, which contains the compression flag and the message length.
const FRAME_HEAD: usize = 5;

fn grpc_frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(FRAME_HEAD + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    frame.put_slice(&message.encode_to_vec());
    frame.freeze()
}

fn check_grpc_status(headers: &HeaderMap) -> Result<()> {
    match Status::from_header_map(headers) {
        Some(status) if status.code() != tonic::Code::Ok => Err(HandlerError::FromGrpc(status)),
        Some(_) | None => Ok(()),
    }
}

fn malformed_request_error(text: impl Into<String>) -> Status {
    invalid_argument("REQUEST_MALFORMED", text)
}
