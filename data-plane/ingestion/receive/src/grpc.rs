//! Serves OTLP and Jaeger over gRPC without a gRPC framework. Each protocol has one unary method, whose message stays
//! encoded.
//!
//! The body of a unary call is only a five-byte prefix and a message, so parsing it directly takes little code. It also
//! lets gRPC share the HTTP receiver's limits on size, time and memory, and its compression formats, including snappy.

use bytes::{BufMut as _, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, header};
use http_body::Body;
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use takt_distributor::PushResponse;
use takt_formats::Format;
use takt_http::Peer;

use crate::encoding::{self, Encoding};
use crate::error::{ReceiveError, reject_on_panic};
use crate::receiver::{RawRequest, Receiver, RequestAccounting};
use crate::serve::ResponseBody;
use crate::{BodyFormat, Transport};

pub(crate) const POST_SPANS: &str = "/jaeger.api_v2.CollectorService/PostSpans";
pub(crate) const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
const PREFIX: usize = 5;

/// Returns whether a request is a gRPC call. gRPC-Web, which has a longer content type, does not count.
pub(crate) fn is_grpc_call<B>(request: &Request<B>) -> bool {
    let content_type = crate::http::content_type(request.headers());
    let suffix = content_type.strip_prefix(b"application/grpc");
    request.version() == Version::HTTP_2 && matches!(suffix, Some([] | [b'+' | b';', ..]))
}

/// Handles one gRPC call.
pub(crate) async fn handle(
    receiver: &Receiver,
    transport: Transport,
    request: Request<impl Body<Data = Bytes>>,
    peer: &Peer,
) -> Response<ResponseBody> {
    let mut sent = RequestAccounting::from_body(request.body());
    match reject_on_panic(handle_export(receiver, transport, request, peer, &mut sent)).await {
        Ok(accepted) if transport == Transport::Grpc => {
            success_response(&crate::http::export_response(accepted).encode_to_vec())
        }
        // Jaeger's response message has no fields.
        Ok(_) => success_response(&[]),
        Err(refusal) => {
            receiver.count_rejected(transport, &refusal, &sent);
            error_response(&refusal)
        }
    }
}

async fn handle_export(
    receiver: &Receiver,
    transport: Transport,
    request: Request<impl Body<Data = Bytes>>,
    peer: &Peer,
    sent: &mut RequestAccounting,
) -> Result<PushResponse, ReceiveError> {
    let (mut head, body) = request.into_parts();
    if head.method != Method::POST {
        return Err(ReceiveError::Method(head.method));
    }
    let form = match transport {
        Transport::JaegerGrpc => BodyFormat::Other(Format::JaegerProto),
        _ => BodyFormat::Protobuf,
    };
    let sender = receiver
        .authenticate(&mut head.headers, peer, form, sent)
        .await?;
    if let Ok(encoding) = request_encoding(&head.headers) {
        sent.declare_body(form, encoding);
    }
    // gRPC calls have no content length, and rejected bytes are counted, so read the body before checking the encoding.
    let (frame, reservation) = receiver.read_body(&sender, body, PREFIX, sent).await?;
    let named = request_encoding(&head.headers)?;
    let (is_packed, packed) = parse_frame(&frame)?;
    // Decompression frees the message only if this other reference to its buffer is gone.
    drop(frame);
    let encoding = match (is_packed, named) {
        (false, _) => Encoding::Identity,
        (true, Encoding::Identity) => {
            return Err(ReceiveError::Framing(
                "the message is compressed, but `grpc-encoding` names no compression",
            ));
        }
        (true, encoding) => encoding,
    };
    let arrived = RawRequest {
        transport,
        sender,
        encoding,
        body: packed,
        reservation,
    };
    receiver.ingest(arrived, sent).await
}

fn request_encoding(headers: &HeaderMap) -> Result<Encoding, ReceiveError> {
    headers
        .get("grpc-encoding")
        .map_or(Ok(Encoding::Identity), |name| {
            Encoding::parse(name.as_bytes())
        })
}

/// Parses the body of a unary call. Returns whether its message is compressed, and the message.
fn parse_frame(frame: &Bytes) -> Result<(bool, Bytes), ReceiveError> {
    let Some((&[flag, a, b, c, d], _)) = frame.split_first_chunk::<PREFIX>() else {
        return Err(ReceiveError::Framing(
            "the body ends inside the 5-byte message prefix",
        ));
    };
    let is_packed = match flag {
        0 => false,
        1 => true,
        _ => {
            return Err(ReceiveError::Framing(
                "the compression flag (first byte) must be 0 or 1",
            ));
        }
    };
    let message = frame.slice(PREFIX..);
    if message.len() as u64 != u64::from(u32::from_be_bytes([a, b, c, d])) {
        return Err(ReceiveError::Framing(
            "the message length does not match its length prefix",
        ));
    }
    Ok((is_packed, message))
}

fn success_response(message: &[u8]) -> Response<ResponseBody> {
    let length = message.len();
    let mut frame = BytesMut::with_capacity(PREFIX + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    frame.extend_from_slice(message);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = Full::new(frame.freeze())
        .with_trailers(std::future::ready(Some(Ok(trailers))))
        .boxed();
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, GRPC);
    response
}

/// Builds an error response with the gRPC status in the headers. A request with a wrong HTTP method also gets an HTTP
/// error status, as the gRPC specification asks.
pub(crate) fn error_response(error: &ReceiveError) -> Response<ResponseBody> {
    let (mut head, ()) = error.grpc_status().into_http::<()>().into_parts();
    if let ReceiveError::Method(_) = error {
        head.status = error.http_status();
    }
    if let ReceiveError::Encoding(_) = error {
        let supported = HeaderValue::from_static(encoding::SUPPORTED);
        head.headers.insert("grpc-accept-encoding", supported);
    }
    Response::from_parts(head, ResponseBody::default())
}
