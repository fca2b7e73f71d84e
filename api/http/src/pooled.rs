//! Produces a response body on a [`FairPool`](takt_kit::FairPool).
//!
//! A body can do much work after its handler has returned. It compresses the response, encodes
//! gRPC messages, and runs a streamed query.

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use http_body::{Body, Frame};
use http_body_util::{BodyExt as _, StreamBody};
use takt_kit::PoolShare;

/// The size at which a turn ends. A compressor's frames are too small to be worth a turn each.
const BATCH_BYTES: usize = 64 << 10;

/// The frames of one turn.
struct Batch<B: Body> {
    frames: Vec<Result<Frame<B::Data>, B::Error>>,
    /// The body, unless it has ended.
    rest: Option<B>,
}

/// Returns a body with the frames of `body`, which is polled only on the threads of `share`.
pub fn produce_on_pool<B>(
    body: B,
    share: PoolShare,
) -> impl Body<Data = Bytes, Error = B::Error> + Send + 'static
where
    B: Body<Data = Bytes, Error: Send + 'static> + Send + Unpin + 'static,
{
    let batches = stream::unfold(Some(body), move |body: Option<B>| {
        let share = share.clone();
        async move {
            let batch = next_batch(body?);
            let Batch { frames, rest } = share.run(Box::pin(batch)).await;
            Some((stream::iter(frames), rest))
        }
    });
    StreamBody::new(batches.fuse().flatten())
}

/// Waits for the next frame, and adds the following ones that are ready.
async fn next_batch<B: Body<Data = Bytes> + Unpin>(mut body: B) -> Batch<B> {
    let mut next = body.frame().await;
    let (mut frames, mut bytes) = (Vec::new(), 0);
    while let Some(frame) = next {
        let length = frame
            .as_ref()
            .ok()
            .and_then(Frame::data_ref)
            .map(Bytes::len);
        frames.push(frame);
        // An error or the trailers end a body.
        let Some(length) = length else {
            break;
        };

        bytes += length;
        let ready = match bytes < BATCH_BYTES {
            true => body.frame().now_or_never(),
            false => None,
        };
        let Some(ready) = ready else {
            let rest = Some(body);
            return Batch { frames, rest };
        };
        next = ready;
    }
    Batch { frames, rest: None }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::thread;

    use http::HeaderMap;
    use takt_kit::FairPool;
    use takt_model::TenantId;

    use super::*;

    #[tokio::test]
    async fn all_frames_are_produced_outside_the_thread_of_the_runtime() {
        let runtime = thread::current().id();
        let produce = move |number: u8| async move {
            if number.is_multiple_of(30) {
                tokio::task::yield_now().await;
            }
            assert_ne!(thread::current().id(), runtime);
            Ok::<_, Infallible>(match number {
                100 => Frame::trailers(HeaderMap::new()),
                _ => Frame::data(Bytes::from(vec![number; 4096])),
            })
        };
        let body = StreamBody::new(Box::pin(stream::iter(0..=100).then(produce)));
        let share = FairPool::new(1).share(&TenantId::for_single_tenant_mode(), None);

        let received = produce_on_pool(body, share).collect().await.unwrap();
        assert!(received.trailers().is_some());
        let expected = Vec::from_iter((0..100_u8).flat_map(|number| [number; 4096]));
        assert!(received.to_bytes() == expected);
    }
}
