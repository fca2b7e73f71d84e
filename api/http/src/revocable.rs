//! Ends a long-running response when the caller is no longer authorized to receive it.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};

use crate::frames::SmallFrames;

type BoxError = Box<dyn Error + Send + Sync>;

/// A response body that can be cut off, for example when the client's access is revoked.
///
/// The body stops when the future `end` completes. If that future returns HTTP trailers, the client receives them as
/// the end of the body. Otherwise the body fails with an error.
#[derive(derive_more::Debug)]
#[debug("RevocableBody {{ .. }}")]
pub struct RevocableBody<B> {
    /// The inner body, or `None` once the `end` future has stopped the response.
    body: Option<SmallFrames<B>>,
    end: Pin<Box<dyn Future<Output = Option<HeaderMap>> + Send>>,
}

impl<B> RevocableBody<B> {
    pub fn new(body: B, end: impl Future<Output = Option<HeaderMap>> + Send + 'static) -> Self {
        Self {
            body: Some(SmallFrames::new(body)),
            end: Box::pin(end),
        }
    }
}

impl<B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin> Body for RevocableBody<B> {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let Self { body, end } = &mut *self;
        let Some(going_on) = body else {
            return Poll::Ready(None);
        };
        // Poll `end` first, or a body that always has data ready would never be stopped.
        let Poll::Ready(trailers) = end.as_mut().poll(context) else {
            return Pin::new(going_on).poll_frame(context).map_err(Into::into);
        };
        *body = None;
        let broken = || "the caller is no longer authorized to receive this response".into();
        Poll::Ready(Some(trailers.map(Frame::trailers).ok_or_else(broken)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let body = self.body.as_ref();
        body.map_or_else(SizeHint::default, Body::size_hint)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use http_body_util::{BodyExt as _, Full};

    use super::*;
    use crate::frames::MAX_FRAME_BYTES;

    #[tokio::test]
    async fn what_is_ready_and_was_not_asked_for_yet_is_not_sent_any_more() {
        let (ending, ended) = tokio::sync::oneshot::channel::<()>();
        let whole = Full::new(Bytes::from(vec![7; 3 * MAX_FRAME_BYTES]));
        let mut body = RevocableBody::new(whole, ended.map(|_| None));
        assert_eq!(body.size_hint().exact(), Some(3 * MAX_FRAME_BYTES as u64));
        let chunk = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(chunk.len(), MAX_FRAME_BYTES);
        assert_eq!(body.size_hint().exact(), Some(2 * MAX_FRAME_BYTES as u64));
        assert!(!body.is_end_stream());
        ending.send(()).unwrap();
        assert!(body.frame().await.unwrap().is_err());
        assert!(body.frame().await.is_none());
    }
}
