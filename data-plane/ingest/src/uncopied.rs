//! `IngestService.Append` without the copy of its spans that tonic's codec makes at either end (ADR 76). On the wire it is the same call.
//!
//! tonic still does all else of it, but sees an empty message: the real one is put into the body behind its back, and taken out before it
//! looks. Framing: <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>, "Length-Prefixed-Message".

use std::convert::Infallible;
use std::task::{Context, Poll};

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::future::BoxFuture;
use futures::{FutureExt as _, stream};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, Limited, StreamBody};
use prost::Message as _;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use takt_wire::takt::ingest::v1::{AppendRequest, AppendResponse};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::transport::Channel;
use tower::{Service, ServiceExt as _};

const PATH: &str = "/takt.ingest.v1.IngestService/Append";
/// Whether a message is packed, and its length.
const PREFIX: usize = 5;
/// Of the field `spans`.
const TAG: u8 = 2 << 3 | 2;

pub(crate) async fn append(
    channel: Channel,
    request: AppendRequest,
) -> Result<tonic::Response<AppendResponse>, Status> {
    let parts = parts(request)
        .ok_or_else(|| Status::out_of_range("the spans are too large for one gRPC message"))?;
    let channel = channel.map_request(move |request: Request<Body>| {
        let frames = parts.clone().map(Frame::data).map(Ok::<_, Infallible>);
        request.map(|_| Body::new(StreamBody::new(stream::iter(frames))))
    });
    let mut client = IngestServiceClient::new(channel);
    client.append(AppendRequest::default()).await
}

/// All that stands before the spans, and those.
fn parts(mut request: AppendRequest) -> Option<[Bytes; 2]> {
    let (spans, mut head) = (std::mem::take(&mut request.spans), vec![0; PREFIX]);
    request.encode(&mut head).ok()?;
    head.put_u8(TAG);
    prost::encode_length_delimiter(spans.len(), &mut head).ok()?;
    let length = u32::try_from(head.len() - PREFIX + spans.len()).ok()?;
    head[1..PREFIX].copy_from_slice(&length.to_be_bytes());
    Some([head.into(), spans])
}

/// A server whose `Append` finds its message among the extensions of the request, unless that was packed.
#[derive(Debug, Clone)]
pub struct Uncopied<S> {
    pub(crate) server: S,
    /// Bytes of a message.
    pub(crate) longest: usize,
}

impl<S: NamedService> NamedService for Uncopied<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Uncopied<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send> + Clone + Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Self { server, longest } = self.clone();
        let answer = async move {
            let (mut head, mut body) = request.into_parts();
            if head.uri.path() == PATH && !head.headers.contains_key("grpc-encoding") {
                match message(body, longest).await {
                    Ok(message) => head.extensions.insert(message),
                    Err(status) => return Ok(status.into_http()),
                };
                body = Body::new(Full::new(Bytes::from_static(&[0; PREFIX])));
            }
            server.oneshot(Request::from_parts(head, body)).await
        };
        answer.boxed()
    }
}

/// Its spans are those of the frame in which they came, if that was one.
async fn message(body: Body, longest: usize) -> Result<AppendRequest, Status> {
    let body = Limited::new(body, longest.saturating_add(PREFIX)).collect();
    let mut body = body.await.map_err(Status::from_error)?.aggregate();
    let prefix = (body.try_get_u8(), body.try_get_u32());
    if !matches!(prefix, (Ok(0), Ok(length)) if length as usize == body.remaining()) {
        return Err(Status::invalid_argument(
            "the request body is not a single gRPC message",
        ));
    }
    AppendRequest::decode(body).map_err(|error| Status::invalid_argument(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(parts: &[Bytes], longest: usize) -> Result<AppendRequest, Status> {
        let frames = parts.iter().cloned().map(Frame::data);
        let frames: Vec<_> = frames.map(Ok::<_, Infallible>).collect();
        message(Body::new(StreamBody::new(stream::iter(frames))), longest).await
    }

    #[tokio::test]
    async fn it_is_the_message_of_any_client_and_its_spans_stay_where_they_are() {
        let request = AppendRequest {
            tenant: "shop".to_owned(),
            spans: vec![7; 300].into(),
        };
        let (parts, encoded) = (parts(request.clone()).unwrap(), request.encode_to_vec());
        let whole = Bytes::from(parts.concat());
        assert_eq!(whole, [&[0, 0, 0, 1, 53], &encoded[..]].concat());
        let came = read(&parts, 309).await.unwrap();
        assert_eq!(came, request);
        assert_eq!(came.spans.as_ptr(), request.spans.as_ptr());
        let cut = [whole.slice(..3), whole.slice(3..99), whole.slice(99..)];
        assert_eq!(read(&cut, 309).await.unwrap(), request);
        assert!(read(&parts, 308).await.is_err());
        assert!(read(&cut[..2], 309).await.is_err());
        assert!(read(&[whole.clone(), whole], 1000).await.is_err());
    }
}
