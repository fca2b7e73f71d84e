//! Counts a request as in flight until the server has taken the last part of its response.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::Response;
use http_body::{Body, Frame, SizeHint};

use crate::slots::RequestInFlight;

/// A response body that keeps its connection from counting as idle.
pub(crate) struct TrackedBody<B> {
    body: Pin<Box<B>>,
    _request: Option<RequestInFlight>,
}

/// Waits for `response`, and makes its body hold `request`.
pub(crate) async fn track<F, B>(
    request: Option<RequestInFlight>,
    response: F,
) -> Result<Response<TrackedBody<B>>, Infallible>
where
    F: Future<Output = Result<Response<B>, Infallible>>,
{
    let response = response.await?;
    Ok(response.map(|body| TrackedBody {
        body: Box::pin(body),
        _request: request,
    }))
}

impl<B: Body> Body for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        self.get_mut().body.as_mut().poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
