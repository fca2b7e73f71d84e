//! Reads byte ranges of an object in one round trip, and detects truncated objects.

use std::ops::Range;

use bytes::Bytes;
use futures::future::try_join_all;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use takt_block::coalesce_ranges;
use tokio::time::timeout;

use crate::objects::{MAX_RESPONSE_TIME, none_if_missing};
use crate::{Error, StoreReader};

/// Byte ranges at most this far apart are fetched in one request. The client's default, 1 MiB, would fetch too much for one trace.
const MAX_GAP: u64 = 64 << 10;

impl StoreReader {
    /// Reads byte ranges of an object. A range that extends past the end of the object may be returned truncated.
    pub(crate) async fn read_ranges(
        &self,
        path: &Path,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, object_store::Error> {
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        let fetched = match &self.files {
            Some(files) if let Some(cached) = files.read_cached(path.as_ref(), ranges) => cached,
            Some(_) => self.objects.get_ranges(path, ranges).await?,
            None => {
                let needed = ranges.iter().filter(|it| !it.is_empty()).cloned();
                let requests = coalesce_ranges(needed.collect(), MAX_GAP);
                let reads = requests.iter().cloned();
                let reads = reads.map(|range| self.objects.get_range(path, range));
                let fetched = try_join_all(reads.collect::<Vec<_>>()).await?;
                let each = ranges
                    .iter()
                    .map(|it| extract_range(&requests, &fetched, it));
                each.collect()
            }
        };
        self.metrics
            .record_read(fetched.iter().map(Bytes::len).sum());
        Ok(fetched)
    }

    /// Returns the damage if the object at `path` is missing or does not have the `expected` size. `object` names it in the message.
    pub(crate) async fn check_length(
        &self,
        path: &Path,
        object: &'static str,
        expected: u64,
    ) -> Result<Option<takt_block::Error>, Error> {
        let head = none_if_missing(path, self.objects.head(path).await)?;
        Ok(match head.map(|it| it.size) {
            Some(found) if found == expected => None,
            Some(found) => Some(takt_block::Error::Length {
                object,
                found,
                expected,
            }),
            None => Some(takt_block::Error::Missing(object)),
        })
    }

    /// Runs [`Self::check_length`] after a failed read, because stores report a range past the end with different errors, or as
    /// a short read. Returns `None` if the check fails too.
    pub(crate) async fn diagnose_failed_read(
        &self,
        path: &Path,
        object: &'static str,
        expected: u64,
    ) -> Option<takt_block::Error> {
        let check = self.check_length(path, object, expected);
        timeout(MAX_RESPONSE_TIME, check).await.ok()?.ok()?
    }
}

fn extract_range(requests: &[Range<u64>], fetched: &[Bytes], range: &Range<u64>) -> Bytes {
    if range.is_empty() {
        return Bytes::new();
    }
    let at = requests.partition_point(|request| request.start <= range.start) - 1;
    let within = |offset: u64| {
        let offset = usize::try_from(offset - requests[at].start).unwrap_or(usize::MAX);
        offset.min(fetched[at].len())
    };
    fetched[at].slice(within(range.start)..within(range.end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn close_ranges_share_a_request_and_a_short_response_gives_short_slices() {
        let far = 10 + 2 * MAX_GAP;
        let requests = coalesce_ranges(vec![far..far + 4, 6..10, 2..4], MAX_GAP);
        assert_eq!(requests, [2..10, far..far + 4]);
        let fetched = [Bytes::from_static(b"23456789"), Bytes::from_static(b"ab")];
        let slices = [6..10, 3..3, far..far + 4].map(|it| extract_range(&requests, &fetched, &it));
        assert_eq!(slices, [&b"6789"[..], b"", b"ab"]);
    }
}
