//! Validated requests. `takt-query-api` builds them from the parameters of Tempo's API.

pub(crate) mod parameters;

use std::collections::BTreeMap;
use std::time::Duration;

use takt_model::{TimeRange, TraceId, UnixNano};
use takt_trace_view::diff::DiffFormat;

/// The time range of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestWindow {
    /// The request has no time range.
    Everything,
    Between(TimeRange),
}

impl RequestWindow {
    #[must_use]
    pub fn range(self) -> TimeRange {
        match self {
            Self::Everything => TimeRange::ALL,
            Self::Between(range) => range,
        }
    }
}

/// A search for traces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceSearchRequest {
    pub criteria: SearchCriteria,
    pub window: RequestWindow,
    /// Maximum number of traces to return; at least 1.
    pub limit: u32,
    /// Maximum number of spans to return per spanset; 0 means all.
    pub spans_per_set: u32,
    /// The page token from the previous response.
    pub page: Option<String>,
}

/// The search criteria, in one of Tempo's two forms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SearchCriteria {
    TraceQl(String),
    Legacy(LegacyTagSearch),
}

impl SearchCriteria {
    /// Returns the criteria as a TraceQL query.
    pub(crate) fn to_traceql(&self) -> String {
        match self {
            Self::TraceQl(text) => text.clone(),
            Self::Legacy(it) => {
                takt_engine::tag_search_query(&it.tags, it.min_duration, it.max_duration)
            }
        }
    }
}

/// A search by tags and trace duration, as older clients send it. The result has no spans.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LegacyTagSearch {
    pub tags: BTreeMap<String, String>,
    pub min_duration: Option<Duration>,
    pub max_duration: Option<Duration>,
}

/// A range query or an instant query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsRequest {
    pub query: String,
    /// The requested time range, before it is aligned to the step.
    pub window: TimeRange,
    /// The step in nanoseconds. For an instant query, the length of the whole window.
    pub step: u64,
    /// Whether this is an instant query, which returns one value per series.
    pub instant: bool,
    /// Maximum number of exemplars to return.
    pub exemplars: u32,
    /// Maximum number of series to return; 0 means no limit.
    pub max_series: u32,
}

impl MetricsRequest {
    /// Returns the window rounded outward to whole steps, with one more step before its start.
    #[must_use]
    pub fn aligned_window(&self) -> TimeRange {
        if self.instant {
            return self.window;
        }
        let (start, end, step) = (self.window.start.0, self.window.end.0, self.step);
        let start = start - start % step;
        let end = end.checked_next_multiple_of(step).unwrap_or(end);
        TimeRange {
            start: UnixNano(start.saturating_sub(step)),
            end: UnixNano(end),
        }
    }
}

takt_model::named! {
    /// The scope of a tag. The names are the values of the `scope` parameter.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum TagScopeParam {
        /// All scopes.
        None => "none",
        Intrinsic => "intrinsic",
        Trace => "trace",
        Span => "span",
        Resource => "resource",
        Event => "event",
        Link => "link",
        Instrumentation => "instrumentation",
    }
}

/// A request for tag names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagNamesRequest {
    pub scope: TagScopeParam,
    /// A TraceQL filter that selects the spans. It may be incomplete, as during autocompletion.
    pub query: Option<String>,
    pub window: RequestWindow,
    /// Maximum number of names per scope; 0 means no limit.
    pub limit: u32,
}

/// A request for the values of one tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagValuesRequest {
    pub tag: String,
    pub query: Option<String>,
    pub window: RequestWindow,
    /// Maximum number of values; 0 means no limit.
    pub limit: u32,
}

/// A trace to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceLookupRequest {
    pub id: TraceId,
    pub window: RequestWindow,
}

/// Two traces to compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceDiffRequest {
    pub base: TraceLookupRequest,
    pub compare: TraceLookupRequest,
    pub format: DiffFormat,
}

/// Encodes tags as logfmt, the format of the `tags` parameter.
pub fn encode_tags<'a>(pairs: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let pairs: Vec<String> = pairs
        .into_iter()
        .map(|(key, value)| format!("{key}={}", serde_json::Value::from(value.as_str())))
        .collect();
    pairs.join(" ")
}
