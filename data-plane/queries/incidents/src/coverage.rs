//! Tells whether background detection has seen the spans of a time range.
//!
//! Each round counts the spans that it examines. If a reader counts more, then spans were imported
//! or arrived late, or detection was not running. The records may then lack an incident.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::request::MetricsRequest;
use takt_query::{QueryError, RequestContext};
use takt_wire::tempopb::PartialStatus;

/// The length of the cells of time in which spans are counted.
const CELL_SECONDS: u64 = 10 * 60;
/// Spans are still arriving for this long, so they are not counted.
const ARRIVAL: Duration = Duration::from_mins(2);
/// The fraction of a cell's spans that may have arrived after it was examined.
const MAX_LATE_FRACTION: f64 = 0.02;

/// The numbers of spans that detection has examined.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The end of each cell in Unix seconds, and its spans.
    spans: BTreeMap<u64, f64>,
}

/// Rounds a time down to the start of its cell.
pub(crate) fn cell_start(time: UnixNano) -> UnixNano {
    UnixNano::from_secs(time.as_secs() / CELL_SECONDS * CELL_SECONDS)
}

/// Returns the end of the last cell that a round at `now` counts.
fn last_counted(now: UnixNano) -> u64 {
    cell_start(now.minus(ARRIVAL)).as_secs()
}

impl Coverage {
    /// Counts the spans that a round is about to examine. Returns `None` if the count is partial.
    pub(crate) async fn of_round(
        context: &RequestContext,
        tenant: &TenantId,
        window: TimeRange,
    ) -> Result<Option<Self>, QueryError> {
        let end = last_counted(window.end);
        let spans = count_spans(context, tenant, window.start.as_secs(), end).await?;
        Ok(spans.map(|spans| Self { spans }))
    }

    /// Adds a later round, and forgets the cells before the time `oldest`.
    pub(crate) fn extend(&mut self, round: Self, oldest: u64) {
        self.spans = self.spans.split_off(&oldest);
        self.spans.extend(round.spans);
    }

    /// Whether the rounds until `examined_at` have seen the spans that are now stored for `window`.
    pub(crate) async fn covers(
        &self,
        context: &RequestContext,
        tenant: &TenantId,
        window: TimeRange,
        examined_at: UnixNano,
    ) -> Result<bool, QueryError> {
        let start = cell_start(window.start).as_secs();
        let end = window.end.as_secs().next_multiple_of(CELL_SECONDS);
        let end = end.min(last_counted(examined_at));
        let Some(stored) = count_spans(context, tenant, start, end).await? else {
            return Ok(false);
        };
        Ok(stored.iter().all(|(cell, spans)| {
            let examined = self.spans.get(cell).copied().unwrap_or_default();
            spans - examined <= MAX_LATE_FRACTION * spans
        }))
    }
}

/// Counts the spans in each cell from `start` to `end`. Returns `None` if the result is partial.
async fn count_spans(
    context: &RequestContext,
    tenant: &TenantId,
    start: u64,
    end: u64,
) -> Result<Option<BTreeMap<u64, f64>>, QueryError> {
    if start >= end {
        return Ok(Some(BTreeMap::new()));
    }
    let request = MetricsRequest {
        query: "{ } | count_over_time()".to_owned(),
        window: TimeRange {
            start: UnixNano::from_secs(start),
            end: UnixNano::from_secs(end),
        },
        step: UnixNano::from_secs(CELL_SECONDS).0,
        instant: false,
        exemplars: 0,
        max_series: 0,
    };
    let response = takt_query::query_range(context, slice::from_ref(tenant), request);
    let response = Box::pin(response).await?;
    if response.status() == PartialStatus::Partial {
        return Ok(None);
    }

    let samples = response.series.iter().flat_map(|it| &it.samples);
    let cells = samples.map(|it| (it.timestamp_ms.unsigned_abs() / 1000, it.value));
    let in_range = cells.filter(|(cell, spans)| (start + 1..=end).contains(cell) && *spans > 0.0);
    Ok(Some(in_range.collect()))
}
