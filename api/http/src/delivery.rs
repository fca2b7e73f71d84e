//! Delivers a response, and gives up on a client that stops reading it or reads too slowly.
//!
//! A response holds memory, and a streamed one a running query. The server does not poll a body
//! while it waits for the client, so a separate task watches the time and drops the body. That also
//! works for one stream of an HTTP/2 connection, whose other streams continue.

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::{Response, Version};
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use takt_kit::Tasks;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::frames::SmallFrames;
use crate::slots::{ConnectionSlot, RequestInFlight};

/// Maximum time for which a client may read nothing of a response.
pub(crate) const MAX_STALL: Duration = Duration::from_mins(1);
/// The rate at which a client must read on average, in bytes per second.
const MIN_RATE: f64 = 16.0 * 1024.0;
/// A smaller frame counts as this size. Otherwise the server's own delays would add up in a long
/// stream of small messages.
const MIN_COUNTED_BYTES: usize = 1 << 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A request that counts as in flight until its response is delivered or given up.
pub(crate) struct Delivery {
    request: Option<RequestInFlight>,
    /// Closes an HTTP/1 connection, which cannot continue after an incomplete response.
    close: Option<Arc<Notify>>,
    tasks: Tasks,
}

/// A response body that is dropped if its client stalls.
pub(crate) struct WatchedBody<B> {
    unsent: Arc<SharedUnsent<B>>,
    /// Ends the watching task on drop.
    _is_alive: oneshot::Sender<()>,
}

/// Contains `None` once the server has given up.
type SharedUnsent<B> = Mutex<Option<Unsent<B>>>;

struct Unsent<B> {
    body: SmallFrames<Pin<Box<B>>>,
    allowance: WaitAllowance,
    _request: Option<RequestInFlight>,
}

/// The time for which the server still waits for a client. Reading earns more, up to [`MAX_STALL`].
struct WaitAllowance {
    remaining: Duration,
    /// `None` while the client waits for the server, which does not count.
    waiting_since: Option<Instant>,
}

impl WaitAllowance {
    fn is_used_up(&self) -> bool {
        let since = self.waiting_since;
        since.is_some_and(|since| since.elapsed() >= self.remaining)
    }

    fn stop_waiting(&mut self) {
        if let Some(since) = self.waiting_since.take() {
            self.remaining = self.remaining.saturating_sub(since.elapsed());
        }
    }

    fn wait_until_read(&mut self, bytes: usize) {
        let earned = Duration::from_secs_f64(bytes.max(MIN_COUNTED_BYTES) as f64 / MIN_RATE);
        self.remaining = MAX_STALL.min(self.remaining + earned);
        self.waiting_since = Some(Instant::now());
    }
}

impl Delivery {
    pub(crate) fn begin(slot: Option<&ConnectionSlot>, version: Version, tasks: Tasks) -> Self {
        let closed = slot.filter(|_| version < Version::HTTP_2);
        Self {
            request: slot.map(ConnectionSlot::begin_request),
            close: closed.map(|slot| Arc::clone(&slot.evicted)),
            tasks,
        }
    }

    /// Waits for `response`, and then watches its body.
    pub(crate) async fn respond<F, B>(
        self,
        response: F,
    ) -> Result<Response<WatchedBody<B>>, Infallible>
    where
        F: Future<Output = Result<Response<B>, Infallible>>,
        B: Body + Send + 'static,
    {
        Ok(response.await?.map(|body| self.watch(body)))
    }

    fn watch<B: Body + Send + 'static>(self, body: B) -> WatchedBody<B> {
        let is_empty = body.is_end_stream();
        let unsent = Arc::new(Mutex::new(Some(Unsent {
            body: SmallFrames::new(Box::pin(body)),
            allowance: WaitAllowance {
                remaining: MAX_STALL,
                waiting_since: Some(Instant::now()),
            },
            _request: self.request,
        })));

        let (is_alive, dropped) = oneshot::channel();
        if !is_empty {
            let watching = drop_when_stalled(Arc::downgrade(&unsent), dropped, self.close);
            self.tasks.spawn("response", watching);
        }
        WatchedBody {
            unsent,
            _is_alive: is_alive,
        }
    }
}

async fn drop_when_stalled<B>(
    unsent: Weak<SharedUnsent<B>>,
    mut dropped: oneshot::Receiver<()>,
    close: Option<Arc<Notify>>,
) -> Result<(), Infallible> {
    while tokio::time::timeout(CHECK_INTERVAL, &mut dropped)
        .await
        .is_err()
    {
        let stalled = unsent
            .upgrade()
            .and_then(|unsent| unsent.lock().take_if(|it| it.allowance.is_used_up()));
        if stalled.is_some() {
            tracing::debug!("gave up on a client that does not read its response");
            if let Some(close) = &close {
                close.notify_one();
            }
            break;
        }
    }
    Ok(())
}

impl<B> Body for WatchedBody<B>
where
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>>,
{
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut guard = self.unsent.lock();
        let Some(unsent) = guard.as_mut() else {
            let reason = "the client has read the response too slowly";
            return Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::TimedOut, reason))));
        };

        unsent.allowance.stop_waiting();
        let Some(frame) = ready!(Pin::new(&mut unsent.body).poll_frame(context)) else {
            return Poll::Ready(None);
        };
        let frame = frame.map_err(io::Error::other)?;
        let bytes = frame.data_ref().map_or(0, Bytes::len);
        unsent.allowance.wait_until_read(bytes);

        // A slice in the connection's buffer would keep the whole response in memory.
        let copy = frame.map_data(|data| Bytes::copy_from_slice(&data));
        Poll::Ready(Some(Ok(copy)))
    }

    fn is_end_stream(&self) -> bool {
        let unsent = self.unsent.lock();
        unsent.as_ref().is_some_and(|it| it.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let unsent = self.unsent.lock();
        unsent
            .as_ref()
            .map_or_else(SizeHint::default, |it| it.body.size_hint())
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::{BodyExt as _, Full, StreamBody};
    use tokio::time::sleep;

    use super::*;
    use crate::frames::MAX_FRAME_BYTES;

    const FRAMES: usize = 100;

    /// Reads `body` with a pause after each frame. Returns the number of frames that arrive.
    async fn frames_read<B>(body: B, pause: Duration) -> usize
    where
        B: Body<Data = Bytes, Error = Infallible> + Send + 'static,
    {
        let mut body = Delivery::begin(None, Version::HTTP_2, Tasks::default()).watch(body);
        let mut frames = 0;
        while let Some(Ok(_)) = body.frame().await {
            frames += 1;
            sleep(pause).await;
        }
        frames
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_must_keep_up_the_minimum_rate() {
        for (pause, expected) in [(3, FRAMES..=FRAMES), (40, 2..=3), (70, 1..=1)] {
            let body = Full::new(Bytes::from(vec![0; FRAMES * MAX_FRAME_BYTES]));
            let frames = frames_read(body, Duration::from_secs(pause)).await;
            assert!(expected.contains(&frames), "{pause} s: {frames}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_the_server_does_not_count() {
        let messages = stream::unfold(0, |sent: usize| async move {
            sleep(2 * MAX_STALL).await;
            let message = Frame::data(Bytes::from_static(b"message"));
            (sent < FRAMES).then_some((Ok::<_, Infallible>(message), sent + 1))
        });
        let frames = frames_read(StreamBody::new(messages), Duration::from_millis(10)).await;
        assert_eq!(frames, FRAMES);
    }
}
