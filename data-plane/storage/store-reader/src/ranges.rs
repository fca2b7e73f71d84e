//! Reads byte ranges of an object in one round trip.

use std::ops::Range;

use bytes::Bytes;
use futures::future::try_join_all;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

use crate::StoreReader;

/// Byte ranges at most this far apart are fetched in one request. The client's default, 1 MiB, would fetch too much for one trace.
const MAX_GAP: u64 = 64 << 10;

impl StoreReader {
    /// Reads byte ranges of an object. A range that extends past the end of the object may be returned truncated.
    pub(crate) async fn read_ranges(
        &self,
        path: &Path,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, object_store::Error> {
        let fetched = match self.files {
            Some(_) => self.objects.get_ranges(path, ranges).await?,
            None => {
                let requests = coalesce(ranges);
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
}

fn coalesce(ranges: &[Range<u64>]) -> Vec<Range<u64>> {
    let mut requests: Vec<_> = ranges.iter().filter(|it| !it.is_empty()).cloned().collect();
    requests.sort_unstable_by_key(|range| range.start);
    requests.dedup_by(|next, request| {
        let is_close = next.start <= request.end.saturating_add(MAX_GAP);
        if is_close {
            request.end = request.end.max(next.end);
        }
        is_close
    });
    requests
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
        let requests = coalesce(&[far..far + 4, 6..10, 3..3, 2..4]);
        assert_eq!(requests, [2..10, far..far + 4]);
        let fetched = [Bytes::from_static(b"23456789"), Bytes::from_static(b"ab")];
        let slices = [6..10, 3..3, far..far + 4].map(|it| extract_range(&requests, &fetched, &it));
        assert_eq!(slices, [&b"6789"[..], b"", b"ab"]);
    }
}
