//! Runs a search again if the index has further parts of the traces that it would return (ADR 132).

use std::collections::BTreeMap;

use takt_engine::TopTraces;
use takt_model::TraceId;
use takt_trace::TraceSummary;

use super::{MergedResult, QueryExecution, SplitTraceQueue};
use crate::base::error::QueryError;
use crate::plan::QueryPlan;

/// Each run can return other traces, which may lack parts too.
const MAX_RESTARTS: u32 = 3;

const TOO_MANY_RESTARTS: &str = "some returned traces lack parts that are more than five minutes apart, because the index has not joined them yet; look them up by ID";

impl QueryExecution {
    /// Checks the traces that a finished search has found. If it has missed parts of them, discards the result and returns `true`.
    /// [`advance`](Self::advance) then repeats the search, and evaluates those traces as a whole.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub(crate) async fn restart_if_parts_were_missed(
        &mut self,
        returned: &BTreeMap<TraceId, TraceSummary>,
    ) -> Result<bool, QueryError> {
        let (Some(schedule), QueryPlan::Search(search)) = (&mut self.schedule, &*self.input.plan)
        else {
            return Ok(false);
        };
        let missed = Box::pin(schedule.find_missed_parts(returned)).await;
        if missed.is_empty() {
            return Ok(false);
        }
        if self.progress.restarts == MAX_RESTARTS {
            self.input.handle.mark_partial(TOO_MANY_RESTARTS.to_owned());
            return Ok(false);
        }
        Box::pin(schedule.restart(missed)).await?;
        self.result = MergedResult::Search(TopTraces::new(&search.options));
        self.splits = SplitTraceQueue::default();
        self.found_in.clear();
        self.started_live = 0;
        self.newest_unread = None;
        self.progress.ended_early = false;
        self.progress.restarts += 1;
        if let Some(schedule) = self.schedule.take() {
            self.update_progress_from_schedule(&schedule).await?;
            self.schedule = Some(schedule);
        }
        Ok(true)
    }
}
