//! Serves OTLP, Jaeger and Zipkin over HTTP. An OTLP request (`POST /v1/traces`) gets a response in its own encoding,
//! protobuf or JSON. Jaeger and Zipkin requests get plain text.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body::Body;
use http_body_util::{BodyExt as _, Full};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use prost::Message as _;
use serde_json::json;
use takt_distributor::PushResponse;
use takt_formats::Format;
use takt_http::{Peer, discard_body};
use takt_kit::ApiError;

use crate::encoding::{self, Encoding};
use crate::error::{ReceiveError, reject_on_panic};
use crate::misdirected::WrongEndpointKind;
use crate::receiver::{RawRequest, Receiver, RequestAccounting};
use crate::serve::ResponseBody;
use crate::{BodyFormat, Transport};

pub(crate) const TRACES: &str = "/v1/traces";
pub(crate) const JAEGER: &str = "/api/traces";
pub(crate) const ZIPKIN: &str = "/api/v2/spans";
pub(crate) const ZIPKIN_V1: &str = "/api/v1/spans";

/// Handles one HTTP request.
pub(crate) async fn handle(
    receiver: &Receiver,
    transport: Transport,
    request: Request<impl Body<Data = Bytes> + Unpin>,
    peer: &Peer,
) -> Response<ResponseBody> {
    let form = body_format(transport, request.uri().path(), request.headers());
    let version = request.version();
    let mut sent = RequestAccounting::from_body(request.body());
    let (mut head, mut body) = request.into_parts();
    match reject_on_panic(handle_export(
        receiver,
        transport,
        (&mut head, &mut body),
        form,
        peer,
        &mut sent,
    ))
    .await
    {
        Ok(accepted) => success_response(accepted, form),
        Err(ReceiveError::Otlp) => {
            let (otlp, mistake) = (Transport::Http, WrongEndpointKind::OtherReceiver);
            let request = Request::from_parts(head, Full::<Bytes>::default());
            let refusal = receiver.report_misdirected(otlp, mistake, &request, peer.address);
            receiver.count_rejected(otlp, &refusal, &RequestAccounting::default());
            reject(otlp, refusal, request).await
        }
        Err(refusal) => {
            receiver.count_rejected(transport, &refusal, &sent);
            let response = error_response(&refusal, form);
            match sent.is_read {
                true => response,
                false => abandon_request_body(response, version, body).await,
            }
        }
    }
}

/// Responds with an error to a request whose body has not been read.
pub(crate) async fn reject(
    transport: Transport,
    error: ReceiveError,
    request: Request<impl Body<Data = Bytes>>,
) -> Response<ResponseBody> {
    let form = body_format(transport, request.uri().path(), request.headers());
    let (response, version) = (error_response(&error, form), request.version());
    abandon_request_body(response, version, request.into_body()).await
}

/// Disposes of a request body that has not been read to its end, and returns `response`. With HTTP/2, discards the
/// body. With HTTP/1, adds `Connection: close` to the response instead.
async fn abandon_request_body(
    mut response: Response<ResponseBody>,
    version: Version,
    body: impl Body<Data = Bytes>,
) -> Response<ResponseBody> {
    if version >= Version::HTTP_2 {
        discard_body(body).await;
    } else if !body.is_end_stream() {
        // The connection cannot be reused. Without this header, the client would report its closing as an error.
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}

async fn handle_export(
    receiver: &Receiver,
    transport: Transport,
    (head, body): (&mut Parts, &mut (impl Body<Data = Bytes> + Unpin)),
    form: Option<BodyFormat>,
    peer: &Peer,
    sent: &mut RequestAccounting,
) -> Result<PushResponse, ReceiveError> {
    let supported = match transport {
        Transport::JaegerHttp => "`application/x-thrift`",
        Transport::Zipkin if is_zipkin_v1(head.uri.path()) => {
            "`application/json` or `application/x-thrift`"
        }
        Transport::Zipkin => "`application/json` or `application/x-protobuf`",
        _ => "`application/x-protobuf` or `application/json`",
    };
    if head.method != Method::POST {
        return Err(ReceiveError::Method(head.method.clone()));
    }
    let form = form.ok_or_else(|| ReceiveError::ContentType {
        given: String::from_utf8_lossy(content_type(&head.headers)).into_owned(),
        supported,
    })?;
    let sender = receiver
        .authenticate(&mut head.headers, peer, form, sent)
        .await?;
    let encoding = request_encoding(&head.headers)?;
    sent.declare_body(form, encoding);
    let (packed, reservation) = receiver.read_body(&sender, body, 0, sent).await?;
    let arrived = RawRequest {
        transport,
        sender,
        encoding,
        body: packed,
        reservation,
    };
    receiver.ingest(arrived, sent).await
}

pub(crate) fn content_type(headers: &HeaderMap) -> &[u8] {
    headers
        .get(header::CONTENT_TYPE)
        .map(HeaderValue::as_bytes)
        .unwrap_or_default()
}

/// Whether a path selects Zipkin's v1 formats. Any other path on Zipkin's port selects v2.
pub(crate) fn is_zipkin_v1(path: &str) -> bool {
    path.contains(ZIPKIN_V1)
}

/// Returns the request format that the content type selects. Parameters such as a charset are ignored.
fn body_format(transport: Transport, path: &str, headers: &HeaderMap) -> Option<BodyFormat> {
    let essence = content_type(headers).split(|byte| *byte == b';').next()?;
    let essence = essence.trim_ascii().to_ascii_lowercase();
    let (is_protobuf, is_thrift) = (
        matches!(
            &essence[..],
            b"application/x-protobuf" | b"application/protobuf"
        ),
        matches!(
            &essence[..],
            b"application/x-thrift" | b"application/vnd.apache.thrift.binary"
        ),
    );
    // Zipkin and the Collector read any other type as JSON. Requests from browsers are excluded, because any web page
    // can post a form or plain text without a CORS check.
    let defaults_to_json = transport == Transport::Zipkin
        && !is_protobuf
        && !is_thrift
        && !headers.contains_key(header::ORIGIN);
    let is_json = essence == b"application/json" || defaults_to_json;
    match (transport, is_zipkin_v1(path)) {
        (Transport::JaegerHttp, _) => is_thrift.then_some(BodyFormat::Other(Format::JaegerThrift)),
        (Transport::Zipkin, true) if is_thrift => Some(BodyFormat::Other(Format::ZipkinV1Thrift)),
        (Transport::Zipkin, true) => is_json.then_some(BodyFormat::Other(Format::ZipkinV1Json)),
        (Transport::Zipkin, false) if is_protobuf => Some(BodyFormat::Other(Format::ZipkinProto)),
        (Transport::Zipkin, false) => is_json.then_some(BodyFormat::Other(Format::ZipkinJson)),
        _ if is_protobuf => Some(BodyFormat::Protobuf),
        _ => is_json.then_some(BodyFormat::Json),
    }
}

fn request_encoding(headers: &HeaderMap) -> Result<Encoding, ReceiveError> {
    let mut named = headers.get_all(header::CONTENT_ENCODING).iter();
    let encoding = named.next().map_or(Ok(Encoding::Identity), |name| {
        Encoding::parse(name.as_bytes())
    })?;
    match named.next() {
        None => Ok(encoding),
        Some(_) => Err(ReceiveError::Encoding("multiple encodings".to_owned())),
    }
}

/// Builds the OTLP response for a request that was accepted fully or in part.
pub(crate) fn export_response(accepted: PushResponse) -> ExportTraceServiceResponse {
    ExportTraceServiceResponse {
        partial_success: accepted.reason.map(|reason| ExportTracePartialSuccess {
            rejected_spans: i64::try_from(accepted.rejected_spans).unwrap_or(i64::MAX),
            error_message: reason,
        }),
    }
}

fn success_response(accepted: PushResponse, form: Option<BodyFormat>) -> Response<ResponseBody> {
    let body = match form {
        Some(BodyFormat::Json) => match accepted.reason {
            None => json!({ "partialSuccess": {} }),
            Some(reason) => json!({ "partialSuccess": {
                // Protobuf's JSON encoding writes 64-bit integers as strings.
                "rejectedSpans": accepted.rejected_spans.to_string(),
                "errorMessage": reason,
            } }),
        }
        .to_string()
        .into(),
        Some(BodyFormat::Protobuf) | None => export_response(accepted).encode_to_vec().into(),
        Some(BodyFormat::Other(_)) => {
            return build_response(
                StatusCode::ACCEPTED,
                form,
                accepted.reason.unwrap_or_default().into(),
            );
        }
    };
    build_response(StatusCode::OK, form, body)
}

/// Builds an error response. For OTLP, the body is a `google.rpc.Status` in the request's encoding. Otherwise it is
/// plain text.
fn error_response(error: &ReceiveError, form: Option<BodyFormat>) -> Response<ResponseBody> {
    let reject = error.to_api_error();
    let body = match form {
        Some(BodyFormat::Json) => status_json(&reject).into(),
        Some(BodyFormat::Protobuf) => Bytes::copy_from_slice(reject.to_grpc_status().details()),
        Some(BodyFormat::Other(_)) | None => error.to_string().into(),
    };
    let mut response = build_response(error.http_status(), form, body);
    let headers = response.headers_mut();
    if let Some(wait) = reject.retry_after {
        headers.insert(header::RETRY_AFTER, wait.as_secs().max(1).into());
    }
    match error {
        ReceiveError::Method(_) => {
            headers.insert(header::ALLOW, HeaderValue::from_static("POST"));
        }
        ReceiveError::Encoding(_) => {
            let supported = HeaderValue::from_static(encoding::SUPPORTED);
            headers.insert(header::ACCEPT_ENCODING, supported);
        }
        _ => {}
    }
    response
}

fn status_json(error: &ApiError) -> String {
    let mut details = vec![json!({
        "@type": "type.googleapis.com/google.rpc.ErrorInfo",
        "reason": error.reason,
        "domain": "takt",
    })];
    if let Some(wait) = error.retry_after {
        details.push(json!({
            "@type": "type.googleapis.com/google.rpc.RetryInfo",
            "retryDelay": format!("{}s", wait.as_secs_f64()),
        }));
    }
    json!({ "code": error.code.to_grpc() as i32, "message": error.message, "details": details })
        .to_string()
}

fn build_response(
    status: StatusCode,
    form: Option<BodyFormat>,
    body: Bytes,
) -> Response<ResponseBody> {
    let content_type = match form {
        Some(BodyFormat::Protobuf) => "application/x-protobuf",
        Some(BodyFormat::Json) => "application/json",
        Some(BodyFormat::Other(_)) | None => "text/plain; charset=utf-8",
    };
    let mut response = Response::new(Full::new(body).boxed());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
