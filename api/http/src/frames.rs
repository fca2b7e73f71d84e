//! Splits the data of a response body into small frames.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};

/// Maximum size of a data frame.
pub(crate) const MAX_FRAME_BYTES: usize = 64 << 10;

/// A body whose frames have at most [`MAX_FRAME_BYTES`].
///
/// The server sends a frame in full once it has the frame, however slowly the client reads. Only
/// the rest of a response can still be withheld or freed.
pub(crate) struct SmallFrames<B> {
    body: B,
    /// The unsent part of a large frame.
    rest: Bytes,
}

impl<B> SmallFrames<B> {
    pub(crate) fn new(body: B) -> Self {
        Self {
            body,
            rest: Bytes::new(),
        }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for SmallFrames<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { body, rest } = self.get_mut();
        if rest.is_empty() {
            let frame = ready!(Pin::new(body).poll_frame(context));
            match frame.transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => *rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        let chunk = rest.split_to(rest.len().min(MAX_FRAME_BYTES));
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let mut hint = self.body.size_hint();
        let rest = self.rest.len() as u64;
        if let Some(upper) = hint.upper() {
            hint.set_upper(upper + rest);
        }
        hint.set_lower(hint.lower() + rest);
        hint
    }
}
