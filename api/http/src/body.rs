//! Reads HTTP bodies with a size limit, a timeout and memory accounting.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body::Body;
use http_body_util::BodyExt as _;

/// The reason why a body could not be read completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unread<E> {
    TooLarge,
    Slow,
    /// The connection broke.
    Broken,
    /// The caller's `hold` callback did not grant memory for the body.
    Held(E),
}

/// Maximum number of bytes that `discard` reads from a rejected request.
const DISCARDED: usize = 4 << 20;
const DISCARDED_WITHIN: Duration = Duration::from_secs(1);

/// Reads a whole body of at most `limit` bytes within `time`.
///
/// Before it buffers a chunk, it calls `hold` with the new total size, so that the caller can reserve memory.
///
/// # Errors
/// Fails if the body is too large or too slow, the connection breaks, or `hold` fails. See [`Unread`].
pub async fn read_body<E>(
    body: impl Body<Data = Bytes>,
    limit: usize,
    time: Duration,
    hold: impl FnMut(usize) -> Result<(), E>,
) -> Result<Bytes, Unread<E>> {
    tokio::time::timeout(time, read_untimed(body, limit, hold))
        .await
        .unwrap_or(Err(Unread::Slow))
}

/// Discards the rest of a body, for up to one second or 4 MiB.
///
/// Over HTTP/2, the server can reject a request before the client has sent its body. Some clients (curl 7) then report
/// a broken stream instead of the rejection.
pub async fn discard(body: impl Body<Data = Bytes>) {
    let rest = async {
        let (mut body, mut bytes) = (std::pin::pin!(body), 0);
        while let Some(Ok(frame)) = body.frame().await {
            bytes += frame.data_ref().map_or(0, Bytes::len);
            if bytes > DISCARDED {
                return;
            }
        }
    };
    // After the timeout, the rest of the body stays unread.
    let _ = tokio::time::timeout(DISCARDED_WITHIN, rest).await;
}

async fn read_untimed<E>(
    body: impl Body<Data = Bytes>,
    limit: usize,
    mut hold: impl FnMut(usize) -> Result<(), E>,
) -> Result<Bytes, Unread<E>> {
    let mut body = std::pin::pin!(body);
    let mut first = Bytes::new();
    let mut whole = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Unread::Broken)?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        let length = first.len() + whole.len() + data.len();
        if length > limit {
            return Err(Unread::TooLarge);
        }
        hold(length).map_err(Unread::Held)?;
        if first.is_empty() && whole.is_empty() {
            first = data;
            continue;
        }
        // A body of one chunk is not copied. From the second chunk on, all chunks are copied into one buffer.
        if !first.is_empty() {
            whole.extend_from_slice(&std::mem::take(&mut first));
        }
        whole.extend_from_slice(&data);
    }
    Ok(if first.is_empty() {
        whole.freeze()
    } else {
        first
    })
}
