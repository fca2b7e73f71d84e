//! Pagination of searches. A page token marks where the next page starts, and is valid only for the same search.

use std::hash::Hasher as _;

use fnv::FnvHasher;
use takt_model::TraceId;

use crate::base::error::InvalidRequest;
use crate::base::request;

/// The position after which the next page starts: the last trace of the current page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageCursor {
    /// The sort key: the trace's start time or duration, in nanoseconds.
    pub(crate) key: u64,
    pub(crate) trace: TraceId,
}

impl PageCursor {
    /// Encodes the sort key, the trace ID and the search's fingerprint as 64 hex digits.
    pub(crate) fn to_token(self, fingerprint: u64) -> String {
        format!("{:016x}{}{fingerprint:016x}", self.key, self.trace)
    }

    /// Parses a page token.
    ///
    /// # Errors
    /// When the token is malformed, or belongs to another search.
    pub(crate) fn parse(token: &str, fingerprint: u64) -> Result<Self, InvalidRequest> {
        let broken = || {
            InvalidRequest::parameter(
                "page",
                "not a valid page token; pass the token from the previous response unchanged",
            )
        };
        if token.len() != 64 || !token.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(broken());
        }
        let number = |text: &str| u64::from_str_radix(text, 16).map_err(|_| broken());
        if number(&token[48..])? != fingerprint {
            return Err(InvalidRequest::parameter(
                "page",
                "the token belongs to another search; the query, time range and order must be the same for every page",
            ));
        }
        Ok(Self {
            key: number(&token[..16])?,
            trace: TraceId::parse(&token[16..48]).map_err(|_| broken())?,
        })
    }
}

/// Hashes the parts of a search that must be the same on every page: the query text and the length of the time range.
pub(crate) fn fingerprint(request: &request::TraceSearchRequest) -> u64 {
    let query = request.criteria.to_traceql();
    // FNV-1a, because a token must be valid in every process and version.
    let mut hasher = FnvHasher::default();
    // Hash only the window's length, because a window given as `since` moves between pages.
    let window = request.window.range();
    hasher.write(format!("{query}\0{:?}", window.end.since(window.start)).as_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use takt_model::{TimeRange, UnixNano};

    use super::*;

    #[test]
    fn a_token_comes_back_and_only_to_its_search() {
        let page = PageCursor {
            key: 17,
            trace: TraceId([0xab; 16]),
        };
        let token = page.to_token(5);
        assert_eq!(PageCursor::parse(&token, 5).unwrap(), page);
        assert!(
            PageCursor::parse(&token, 6)
                .unwrap_err()
                .to_string()
                .contains("another search")
        );
        for broken in ["", "zz", &token[1..], &token.replace('a', "ü")] {
            assert!(PageCursor::parse(broken, 5).is_err(), "{broken}");
        }
    }

    #[test]
    fn the_fingerprint_is_the_same_in_every_version() {
        let window = TimeRange {
            start: UnixNano::from_secs(100),
            end: UnixNano::from_secs(160),
        };
        let request = request::TraceSearchRequest {
            criteria: request::SearchCriteria::TraceQl("{}".to_owned()),
            window: request::RequestWindow::Between(window),
            limit: 20,
            spans_per_set: 3,
            page: None,
        };
        assert_eq!(fingerprint(&request), 0xf0ab_7479_b25d_0e56);
    }
}
