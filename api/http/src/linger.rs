//! Lingering close (RFC 9112, section 9.6).
//!
//! If a server closes a socket while the client is still sending, the kernel resets the connection. A client that
//! writes its whole request before it reads then gets a broken pipe instead of the response. So the server closes only
//! its sending side at first, and discards input until the client closes too.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;

/// Maximum number of bytes to discard after the last response. It is well above the size limit of a request, so that a
/// client that sends an oversized body before it reads still gets the error.
pub(crate) const MAX_LINGER_BYTES: u64 = 256 << 20;
const MAX_LINGER_TIME: Duration = Duration::from_secs(5);

/// A shared handle to the read half of a socket. `hyper` consumes one clone, so the server keeps another to discard
/// input before it closes the socket.
#[derive(Debug, Clone)]
pub(crate) struct SharedSocketReader(Arc<Mutex<SocketReaderState>>);

#[derive(Debug)]
struct SocketReaderState {
    socket: OwnedReadHalf,
    first_byte: Option<u8>,
    bytes_read: u64,
}

impl SharedSocketReader {
    pub(crate) fn new(socket: OwnedReadHalf) -> Self {
        Self(Arc::new(Mutex::new(SocketReaderState {
            socket,
            first_byte: None,
            bytes_read: 0,
        })))
    }

    /// Returns the first byte that any clone has read.
    pub(crate) fn first_byte(&self) -> Option<u8> {
        self.0.lock().first_byte
    }

    /// Returns the number of bytes that all clones have read.
    pub(crate) fn bytes_read(&self) -> u64 {
        self.0.lock().bytes_read
    }

    /// Discards input until the client closes the connection or a limit is reached.
    pub(crate) async fn discard_until_closed(self) {
        let (mut rest, mut sink) = (self.take(MAX_LINGER_BYTES), tokio::io::sink());
        // The caller closes the socket whatever the outcome.
        let _ = tokio::time::timeout(MAX_LINGER_TIME, tokio::io::copy(&mut rest, &mut sink)).await;
    }
}

impl AsyncRead for SharedSocketReader {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut reader = self.0.lock();
        let before = buffer.filled().len();
        let polled = Pin::new(&mut reader.socket).poll_read(context, buffer);
        if reader.first_byte.is_none() {
            reader.first_byte = buffer.filled().get(before).copied();
        }
        reader.bytes_read += (buffer.filled().len() - before) as u64;
        polled
    }
}
