//! Closes new connections on which the client has sent nothing for too long.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep};

/// Number of bytes after which a new connection counts as started, so that the timeout for its first bytes no longer
/// applies. This is the length of the preface with which an HTTP/2 client opens a connection.
const PREFACE_BYTES: usize = 24;

/// A stream that fails a read once nothing has arrived for too long.
///
/// This timeout covers two cases that hyper's own timeouts do not: a client that never sends a first byte, and a
/// client that never finishes the HTTP/2 preface. The stream's `AsyncWrite` implementation is in [`crate::long_url`].
#[derive(Debug)]
pub(crate) struct IdleTimeoutStream<S> {
    pub(crate) stream: S,
    timeout: Duration,
    bytes_read: usize,
    last_read: Instant,
    /// The idle timer. A read only updates `last_read`, which is cheaper than resetting the timer. If the timer then
    /// fires too early, it is set again.
    timer: Pin<Box<Sleep>>,
}

impl<S> IdleTimeoutStream<S> {
    /// Wraps `stream`, so that a read fails when nothing has arrived for `timeout`. That applies only until the
    /// client has sent `PREFACE_BYTES` bytes.
    pub(crate) fn new(stream: S, timeout: Duration) -> Self {
        Self {
            stream,
            timeout,
            bytes_read: 0,
            last_read: Instant::now(),
            timer: Box::pin(tokio::time::sleep(timeout)),
        }
    }

    fn poll_idle_timeout(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        if self.bytes_read >= PREFACE_BYTES {
            return Poll::Pending;
        }
        loop {
            ready!(self.timer.as_mut().poll(context));
            let due = self.last_read + self.timeout;
            if due <= Instant::now() {
                let silent = format!("the client sent no data for {} s", self.timeout.as_secs());
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, silent));
            }
            self.timer.as_mut().reset(due);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for IdleTimeoutStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        if let Poll::Ready(read) = Pin::new(&mut self.stream).poll_read(context, buffer) {
            self.last_read = Instant::now();
            self.bytes_read = self
                .bytes_read
                .saturating_add(buffer.filled().len() - before);
            return Poll::Ready(read);
        }
        self.poll_idle_timeout(context).map(Err)
    }
}
