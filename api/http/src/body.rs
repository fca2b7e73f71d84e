//! Reads HTTP bodies with a size limit, a timeout and memory accounting.

use std::time::Duration;

use bytes::Bytes;
use http_body::Body;
use http_body_util::BodyExt as _;

/// The reason why a body could not be read completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyError<E> {
    TooLarge,
    TimedOut,
    /// The connection broke.
    Broken,
    /// The caller's `reserve` callback did not grant memory for the body.
    NoMemory(E),
}

/// Maximum number of bytes that `discard_body` reads from a rejected request.
const MAX_DISCARD_BYTES: usize = 4 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads a whole body of at most `limit` bytes within `time`.
///
/// Before buffering a chunk, this function calls `reserve` with the new total size, so that the caller can reserve
/// memory.
///
/// # Errors
/// Fails if the body is too large or too slow, the connection breaks, or `reserve` fails. See [`BodyError`].
pub async fn read_body<E>(
    body: impl Body<Data = Bytes>,
    limit: usize,
    time: Duration,
    reserve: impl FnMut(usize) -> Result<(), E>,
) -> Result<Bytes, BodyError<E>> {
    tokio::time::timeout(time, read_body_without_timeout(body, limit, reserve))
        .await
        .unwrap_or(Err(BodyError::TimedOut))
}

/// Discards the rest of a body, for up to one second or 4 MiB.
///
/// Over HTTP/2, the server can reject a request before the client has sent its body. If the body is left unread, some
/// clients (curl 7) report a broken stream instead of the rejection.
pub async fn discard_body(body: impl Body<Data = Bytes>) {
    let rest = async {
        let (mut body, mut bytes) = (std::pin::pin!(body), 0);
        while let Some(Ok(frame)) = body.frame().await {
            bytes += frame.data_ref().map_or(0, Bytes::len);
            if bytes > MAX_DISCARD_BYTES {
                return;
            }
        }
    };
    // After the timeout, the rest of the body stays unread.
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, rest).await;
}

async fn read_body_without_timeout<E>(
    body: impl Body<Data = Bytes>,
    limit: usize,
    mut reserve: impl FnMut(usize) -> Result<(), E>,
) -> Result<Bytes, BodyError<E>> {
    let mut body = std::pin::pin!(body);
    let declared = body.size_hint().upper();
    let declared = declared.and_then(|bytes| usize::try_from(bytes).ok());
    let max_length = declared.unwrap_or(limit).min(limit);
    let mut first = Bytes::new();
    let mut whole = Vec::<u8>::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| BodyError::Broken)?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        let length = first.len() + whole.len() + data.len();
        if length > limit {
            return Err(BodyError::TooLarge);
        }
        reserve(length).map_err(BodyError::NoMemory)?;
        if first.is_empty() && whole.is_empty() {
            first = data;
            continue;
        }
        // A body of one chunk is not copied. From the second chunk on, all chunks are copied into one buffer.
        if length > whole.capacity() {
            // Growing copies the buffer, so leave room for more chunks. The declared length is only an upper limit,
            // because a client that sends nothing must not use memory.
            let capacity = length.saturating_mul(2).min(max_length).max(length);
            whole.reserve_exact(capacity - whole.len());
        }
        if !first.is_empty() {
            whole.extend_from_slice(&std::mem::take(&mut first));
        }
        whole.extend_from_slice(&data);
    }
    Ok(if first.is_empty() {
        Bytes::from(whole)
    } else {
        first
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body::Frame;
    use http_body_util::StreamBody;

    use super::*;

    #[tokio::test]
    async fn chunks_are_joined_in_a_buffer_that_stays_within_the_limit() {
        let chunks = [1_u8, 2, 3, 4, 5].map(|byte| vec![byte; 1000]);
        let frame = |chunk: Vec<u8>| Ok::<_, Infallible>(Frame::data(Bytes::from(chunk)));
        let body = StreamBody::new(futures::stream::iter(chunks.clone().map(frame)));
        let read = read_body_without_timeout(body, 5000, |_| Ok::<(), Infallible>(())).await;
        let read = read.unwrap();
        assert_eq!(read, chunks.concat());
        assert_eq!(read.try_into_mut().unwrap().capacity(), 5000);
    }
}
