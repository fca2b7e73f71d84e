//! Reads and rewrites the quarantined spans of a redaction's tenant, which could not be written to a block.

use std::collections::BTreeSet;
use std::io;

use takt_attribute_rules::RewrittenSpans;
use takt_follower::ControlChannel;
use takt_lane::quarantine::{decode, encode};
use takt_store::quarantine::{QuarantineKey, Replacement};
use takt_trace::SpanColumns;

use super::ledger::Ledger;
use super::{MAX_ROUNDS, StoreRedaction};
use crate::rewrite::RewriteError;
use crate::worker::JobError;

impl<S: ControlChannel> StoreRedaction<'_, S> {
    pub(super) async fn list_quarantined(&self) -> Result<Vec<QuarantineKey>, JobError> {
        let store = self.catalogue().store();
        let mut keys = store.list_quarantined(self.tenant).await?;
        keys.retain(|key| self.only.is_none_or(|only| only == key.block));
        Ok(keys)
    }

    /// Returns all quarantined spans.
    pub(super) async fn read_all_quarantined(&self) -> Result<Vec<SpanColumns>, JobError> {
        let mut all = Vec::new();
        for key in self.list_quarantined().await? {
            let spans = self.read_quarantined(key).await?;
            all.push(spans.ok_or(RewriteError::Contended)?);
        }
        Ok(all)
    }

    /// Returns `None` if another job has replaced or deleted the object.
    async fn read_quarantined(&self, key: QuarantineKey) -> Result<Option<SpanColumns>, JobError> {
        let store = self.catalogue().store();
        let Some(content) = store.read_quarantined(self.tenant, key).await? else {
            return Ok(None);
        };
        let spans = takt_kit::blocking(move || decode(&content)).await;
        spans
            .map(Some)
            .map_err(|it| self.quarantine_error(key, &it))
    }

    /// Applies `change` to all quarantined spans, and records the changed traces. A dry run stores nothing else.
    pub(super) async fn rewrite_quarantined(
        &self,
        change: impl Fn(SpanColumns) -> io::Result<RewrittenSpans> + Clone + Send + 'static,
        is_dry_run: bool,
        ledger: &Ledger,
    ) -> Result<(), JobError> {
        // Another job can replace an object at any time, so repeat until a listing has nothing new.
        let mut finished = BTreeSet::new();
        for _ in 0..MAX_ROUNDS {
            let mut pending = self.list_quarantined().await?;
            pending.retain(|key| !finished.contains(key));
            if pending.is_empty() {
                return Ok(());
            }

            for key in pending {
                let Some(spans) = self.read_quarantined(key).await? else {
                    continue;
                };
                let change = change.clone();
                let changed = takt_kit::blocking(move || change(spans)).await;
                let changed = changed.map_err(|it| self.quarantine_error(key, &it))?;
                ledger.record_traces(&changed.changed_traces).await?;

                if is_dry_run || changed.changed_traces.is_empty() {
                    finished.insert(key);
                } else {
                    finished.extend(self.replace_quarantined(key, changed.spans).await?);
                }
            }
        }
        Err(RewriteError::Contended.into())
    }

    /// Replaces the object `key` with `spans`. Returns the new object, if there is one.
    async fn replace_quarantined(
        &self,
        key: QuarantineKey,
        spans: SpanColumns,
    ) -> Result<Option<QuarantineKey>, JobError> {
        let store = self.catalogue().store();
        if spans.is_empty() {
            store.delete_quarantined(self.tenant, key).await?;
            return Ok(None);
        }

        let content = takt_kit::blocking(move || encode(&spans)).await;
        let content = content.map_err(|it| self.quarantine_error(key, &it))?;
        match store.replace_quarantined(self.tenant, key, content).await? {
            Replacement::Written(new) => Ok(Some(new)),
            Replacement::Outdated => Ok(None),
        }
    }

    fn quarantine_error(&self, key: QuarantineKey, error: &io::Error) -> JobError {
        let object = self.catalogue().store().quarantine_path(self.tenant, key);
        JobError::Retryable(format!(
            "cannot process the quarantined spans in `{object}`, which may belong to the traces to remove: {error}"
        ))
    }
}
