//! Keeps idle HTTP/1 connections open for longer than their clients do.
//!
//! A request fails if the server closes its connection just as the client reuses it. hyper's timeout
//! for headers also counts the idle time before a request, and is shorter than the time for which
//! clients keep a connection. This timer therefore starts that timeout at a request's first byte.
//! A pipelined request that has partly arrived with its predecessor counts as not yet begun.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::rt::{Sleep, Timer};
use tokio::time::Instant;

use crate::linger::SharedSocketReader;

/// The maximum time between two requests. The clients of Go and Rust keep an idle connection for 90
/// seconds, and most load balancers for 60. Google's keep it for 600, which cannot be changed.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(620);

/// The timer of one HTTP/1 connection. hyper starts a sleep whenever it waits for a request.
#[derive(Debug)]
pub(crate) struct HeaderTimer {
    reader: SharedSocketReader,
    is_first_request: AtomicBool,
}

impl HeaderTimer {
    pub(crate) fn new(reader: SharedSocketReader) -> Self {
        Self {
            reader,
            is_first_request: AtomicBool::new(true),
        }
    }
}

impl Timer for HeaderTimer {
    fn sleep(&self, header_timeout: Duration) -> Pin<Box<dyn Sleep>> {
        // The first request has already begun, because its first bytes have selected HTTP/1.
        let has_begun = self.is_first_request.swap(false, Ordering::Relaxed);
        let timeout = if has_begun {
            header_timeout
        } else {
            KEEP_ALIVE
        };

        Box::pin(HeaderDeadline {
            reader: self.reader.clone(),
            idle_at_byte: (!has_begun).then(|| self.reader.bytes_read()),
            header_timeout,
            timer: Box::pin(tokio::time::sleep(timeout)),
        })
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

/// Completes when a connection has been idle for too long, or a request's headers are overdue.
struct HeaderDeadline {
    reader: SharedSocketReader,
    /// The number of bytes that were read before this request, or `None` once it has begun.
    idle_at_byte: Option<u64>,
    header_timeout: Duration,
    timer: Pin<Box<tokio::time::Sleep>>,
}

impl Future for HeaderDeadline {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        // hyper polls this future after every read that leaves the headers incomplete.
        let bytes_read = self.reader.bytes_read();
        if self.idle_at_byte.take_if(|it| *it < bytes_read).is_some() {
            let header_timeout = self.header_timeout;
            self.timer.set(tokio::time::sleep(header_timeout));
        }
        self.timer.as_mut().poll(context)
    }
}

impl Sleep for HeaderDeadline {}
