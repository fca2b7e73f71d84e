//! Applies a redaction's attribute rules to all stored spans of a tenant.
//!
//! No index can tell which blocks a rule would change, so the job reads each block, and rewrites it
//! only if the rules change something.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use takt_attribute_rules::{Rewriter, RewrittenSpans, StoredSpansError};
use takt_block::BlockMeta;
use takt_follower::ControlChannel;
use takt_model::{BlockId, TimeRange, TraceId, UnixNano};
use takt_store::RowGroupSpans;
use takt_trace::SpanColumns;
use takt_wire::takt::control::log::v1 as log;
use uuid::Uuid;

use super::ledger::Ledger;
use super::{MAX_ROUNDS, StoreRedaction, time_window};
use crate::SpanFilterFn;
use crate::rewrite::RewriteError;
use crate::worker::{JobError, ProgressCounter};

/// The rules of a job, and the traces to which they apply.
#[derive(Clone)]
struct SelectedRules {
    rewriter: Arc<Rewriter>,
    /// The traces that the job's query has selected. Without a query, `window` selects them.
    traces: Option<Arc<BTreeSet<TraceId>>>,
    window: TimeRange,
}

impl SelectedRules {
    fn may_apply_to(&self, meta: &BlockMeta) -> bool {
        match &self.traces {
            Some(traces) => traces.iter().any(|trace| meta.may_contain(*trace)),
            None => meta.overlaps(self.window),
        }
    }

    fn apply(&self, spans: SpanColumns) -> Result<RewrittenSpans, StoredSpansError> {
        self.rewriter
            .rewrite_stored(spans, |id, times| match &self.traces {
                Some(traces) => traces.contains(&id),
                None => self.window.overlaps(times.start, times.end),
            })
    }
}

/// One attempt of a redaction job that applies rules.
pub(super) struct RuleRedaction<'a> {
    rules: SelectedRules,
    is_dry_run: bool,
    began: UnixNano,
    ledger: &'a mut Ledger,
}

impl<'a> RuleRedaction<'a> {
    pub(super) fn new(
        job: &log::RedactionJob,
        rewriter: &Arc<Rewriter>,
        traces: Option<Arc<BTreeSet<TraceId>>>,
        began: UnixNano,
        ledger: &'a mut Ledger,
    ) -> Self {
        Self {
            rules: SelectedRules {
                rewriter: Arc::clone(rewriter),
                traces,
                window: time_window(job),
            },
            is_dry_run: job.dry_run,
            began,
            ledger,
        }
    }

    pub(super) async fn run<S: ControlChannel>(
        mut self,
        stores: &[StoreRedaction<'_, S>],
        progress: &ProgressCounter,
    ) -> Result<(), JobError> {
        let mut ended = Ok(());
        // Dropped traces come first. A concurrent restore then notices that their block has changed.
        for store in stores.iter().rev() {
            ended = ended.and(Box::pin(self.redact_store(store, progress)).await);
        }
        ended
    }

    async fn redact_store<S: ControlChannel>(
        &mut self,
        store: &StoreRedaction<'_, S>,
        progress: &ProgressCounter,
    ) -> Result<(), JobError> {
        if !self.is_dry_run {
            store.stop_restores().await?;
        }
        Box::pin(self.redact_blocks(store, progress)).await?;

        let rules = self.rules.clone();
        let apply = move |spans| rules.apply(spans).map_err(io::Error::other);
        Box::pin(store.rewrite_quarantined(apply, self.is_dry_run, self.ledger)).await?;
        self.ledger.count_traces().await?;

        if self.is_dry_run {
            let found = self.ledger.result.traces;
            return store.ensure_no_unreadable_blocks(found, "found").await;
        }
        store.delete_remaining_copies(self.began, self.ledger).await
    }

    /// Redacts the listed blocks in rounds. After a round in which no other job replaced one of them,
    /// any newer block has only redacted spans, and spans that arrived later.
    async fn redact_blocks<S: ControlChannel>(
        &mut self,
        store: &StoreRedaction<'_, S>,
        progress: &ProgressCounter,
    ) -> Result<(), JobError> {
        let mut finished = BTreeSet::new();
        for round in 0..MAX_ROUNDS {
            let stored = store.list_including_expired().await?;
            let mut pending = stored.metas.clone();
            pending.retain(|meta| !finished.contains(&meta.block) && self.rules.may_apply_to(meta));
            progress.reset(pending.len());

            // The first listing lacks the blocks that were still being written.
            let mut needs_another_round = round == 0;
            for meta in pending {
                let is_expired = stored.expired.contains_key(&meta.block);
                match Box::pin(self.redact_block(store, meta, is_expired)).await? {
                    Some(blocks) => finished.extend(blocks),
                    None => needs_another_round = true,
                }
                progress.increment();
            }
            if !needs_another_round {
                return Ok(());
            }
        }
        Err(RewriteError::Contended.into())
    }

    /// Returns the blocks that now have the spans of `meta`, or `None` if that block is damaged or
    /// another job has replaced it.
    async fn redact_block<S: ControlChannel>(
        &mut self,
        store: &StoreRedaction<'_, S>,
        meta: Arc<BlockMeta>,
        is_expired: bool,
    ) -> Result<Option<Vec<BlockId>>, JobError> {
        let changed = match Box::pin(self.find_changed_traces(store, &meta)).await {
            Err(JobError::Rewrite(RewriteError::Store(error))) => {
                let parts = &store.worker.parts;
                parts.remove_damaged_object(store.tenant, error).await?;
                return Ok(None);
            }
            found => found?,
        };
        self.ledger.record_traces(&changed).await?;
        if changed.is_empty() || self.is_dry_run {
            return Ok(Some(vec![meta.block]));
        }

        store.catalogue().store().ensure_modifiable([&meta])?;
        let earlier_blocks = self.ledger.result.blocks.len();
        let filter = self.filter();
        match store
            .replace_block(meta, is_expired, filter, self.ledger)
            .await
        {
            Err(RewriteError::Gone(_) | RewriteError::Unreadable(_)) => return Ok(None),
            replaced => replaced?,
        }

        let written = self.ledger.result.blocks[earlier_blocks..].iter();
        let written = written.filter_map(|id| Uuid::from_slice(id).ok());
        Ok(Some(written.map(BlockId).collect()))
    }

    /// Returns the traces of a block that the rules change.
    async fn find_changed_traces<S: ControlChannel>(
        &mut self,
        store: &StoreRedaction<'_, S>,
        meta: &Arc<BlockMeta>,
    ) -> Result<Vec<TraceId>, JobError> {
        let _turn = store.take_turn(std::slice::from_ref(meta)).await;
        let reader = store.catalogue().store().uncached();
        let mut groups = reader.stream_row_groups(meta).await?;
        let mut traces = Vec::new();
        while let Some(RowGroupSpans { spans, bytes, .. }) = groups.next().await? {
            let rules = self.rules.clone();
            let apply = move || rules.apply(spans).map(|it| it.changed_traces);
            let changed = takt_kit::blocking(apply).await.map_err(|error| {
                JobError::Permanent(format!("cannot redact block `{}`: {error}", meta.block))
            })?;

            self.ledger.result.bytes_read += bytes;
            traces.extend(changed);
        }
        Ok(traces)
    }

    /// Returns the filter for a block on which [`find_changed_traces`](Self::find_changed_traces) has succeeded.
    fn filter(&self) -> SpanFilterFn {
        let rules = self.rules.clone();
        Arc::new(move |spans| {
            let rewritten = rules.apply(spans);
            rewritten
                .expect("the rules have been applied to these spans before")
                .spans
        })
    }
}
