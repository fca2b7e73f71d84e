//! Collects the reasons why a query's result is partial.
//!
//! An unreadable block is skipped and reported. The query fails only if several blocks are unreadable, no block was read and
//! there are no recent spans, which suggests that the store is down.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use takt_block::BlockKey;
use takt_model::TenantId;
use takt_store_reader::UnreadableBlock;

use super::{JobFuture, QueryHandle, RunningQuery};
use crate::base::error::QueryError;

/// Maximum length of a block's error text, which must fit into a response header.
const MAX_REASON_CHARS: usize = 300;

#[derive(Debug, Default)]
pub(super) struct PartialResultReasons {
    reasons: Vec<String>,
    /// The blocks whose metadata cannot be read, each with its error.
    unlisted: BTreeMap<BlockKey, String>,
    unread: BTreeMap<BlockKey, String>,
    read_any: bool,
    /// Whether a block is unread because a request to the store has failed.
    is_store_unavailable: bool,
}

impl QueryHandle {
    /// Marks the result as partial, for the given reason.
    pub fn mark_partial(&self, reason: String) {
        let mut missing = self.query.partial_reasons.lock();
        if !missing.reasons.contains(&reason) {
            missing.reasons.push(reason);
        }
    }

    /// Returns the value of a successful block read. If the block is unreadable, marks the query as partial and returns `None`.
    ///
    /// # Errors
    /// When `result` is an error that does not concern the block, such as a cancellation.
    pub(crate) fn tolerate_block_error<T>(
        &self,
        block: BlockKey,
        result: Result<T, QueryError>,
    ) -> Result<Option<T>, QueryError> {
        let mut missing = self.query.partial_reasons.lock();
        match result {
            Ok(given) => {
                missing.read_any = true;
                Ok(Some(given))
            }
            Err(failure) if failure.is_block_error() => {
                missing.is_store_unavailable |= matches!(failure, QueryError::StoreUnavailable(_));
                missing.unread.entry(block).or_insert_with_key(|(tenant, block)| {
                    tracing::warn!(%tenant, %block, error = &failure as &dyn std::error::Error, "cannot read a block; the query result is partial");
                    failure.to_string()
                });
                Ok(None)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Whether the query has left out a block that it could not read.
    pub(crate) fn has_skipped_blocks(&self) -> bool {
        !self.query.partial_reasons.lock().unread.is_empty()
    }

    /// Records that a block cannot be read, which marks the result as partial.
    pub(crate) fn record_skipped_block(&self, block: BlockKey, error: takt_store_reader::Error) {
        let _nothing = self.tolerate_block_error::<()>(block, Err(error.into()));
    }

    /// Wraps `work` on one block as a job that yields `T::default()`, and marks the query as partial, if the block is unreadable.
    pub(crate) fn job_tolerating_block_errors<'a, T: Default>(
        &'a self,
        block: BlockKey,
        work: impl Future<Output = Result<T, QueryError>> + Send + 'a,
    ) -> JobFuture<'a, T> {
        let job = async move {
            let value = self.tolerate_block_error(block, work.await)?;
            Ok(value.unwrap_or_default())
        };
        job.boxed()
    }
}

impl RunningQuery {
    /// Records that the query has recent spans, so that it does not fail even if every block is unreadable.
    pub(crate) fn record_recent_spans_read(&self) {
        self.0.query.partial_reasons.lock().read_any = true;
    }

    pub(crate) fn record_unreadable_meta(&self, tenant: &TenantId, known: &UnreadableBlock) {
        let UnreadableBlock { block, reason, .. } = known;
        let reason = format!("the metadata of block `{block}` cannot be read: {reason}");
        let mut missing = self.0.query.partial_reasons.lock();
        missing.unlisted.insert((tenant.clone(), *block), reason);
    }

    /// Whether the query has left out a block that stays unreadable until it is repaired.
    pub(crate) fn has_damaged_blocks(&self) -> bool {
        let missing = self.0.query.partial_reasons.lock();
        !missing.unlisted.is_empty()
            || (!missing.unread.is_empty() && !missing.is_store_unavailable)
    }

    /// Returns the reasons why the result is partial.
    ///
    /// # Errors
    /// When none of the stored data could be read.
    pub fn partial_reasons(&self) -> Result<Vec<String>, QueryError> {
        let missing = self.0.query.partial_reasons.lock();
        let reason = first_reason(missing.unread.values().chain(missing.unlisted.values()));
        if missing.unread.len() > 1 && !missing.read_any {
            let blocks = missing.unread.len();
            let message = format!(
                "none of the {blocks} blocks that the query needs can be read; first error: {reason}"
            );
            return Err(match missing.is_store_unavailable {
                true => QueryError::StoreUnavailable(message),
                false => QueryError::Unreadable(message),
            });
        }
        let mut message = missing.reasons.clone();
        match missing.unread.len() + missing.unlisted.len() {
            0 => {}
            1 => message.push(format!("one block was skipped: {reason}")),
            blocks => message.push(format!(
                "{blocks} blocks were skipped, the first because: {reason}"
            )),
        }
        Ok(message)
    }
}

fn first_reason<'a>(mut all: impl Iterator<Item = &'a String>) -> String {
    let first = all.next().map_or("", String::as_str);
    let mut message: String = first.chars().take(MAX_REASON_CHARS).collect();
    if message.len() < first.len() {
        message.push_str("...");
    }
    message
}

#[cfg(test)]
mod tests {
    use takt_model::{BlockId, UnixNano};

    use super::*;
    use crate::base::work::tests::running;

    fn block(number: u128) -> BlockKey {
        (
            TenantId::for_single_tenant_mode(),
            BlockId(uuid::Uuid::from_u128(number)),
        )
    }

    fn broken() -> Result<(), QueryError> {
        Err(QueryError::Unreadable("x".repeat(1000)))
    }

    #[test]
    fn only_an_unreadable_block_counts_as_damage() {
        let query = running();
        query
            .handle()
            .mark_partial("a journal has no owner".to_owned());
        assert!(!query.has_damaged_blocks());

        let skipped = query.handle().tolerate_block_error(block(1), broken());
        assert!(skipped.unwrap().is_none());
        assert!(query.has_damaged_blocks());
    }

    #[test]
    fn one_broken_block_is_left_out_and_said() {
        let query = running();
        let handle = query.handle();
        assert!(
            handle
                .tolerate_block_error(block(1), broken())
                .unwrap()
                .is_none()
        );
        let message = query.partial_reasons().unwrap();
        assert!(
            message[0].starts_with("one block was skipped: x"),
            "{message:?}"
        );
        assert!(message[0].len() < 400, "a reason may be long");
        assert!(
            handle
                .tolerate_block_error(block(2), Ok(()))
                .unwrap()
                .is_some()
        );
        handle.tolerate_block_error(block(3), broken()).unwrap();
        let (tenant, id) = block(4);
        let known = UnreadableBlock {
            block: id,
            created_at: UnixNano::MIN,
            reason: "odd".into(),
        };
        query.record_unreadable_meta(&tenant, &known);
        assert!(query.partial_reasons().unwrap()[0].starts_with("3 blocks were skipped"));
        assert!(
            handle
                .tolerate_block_error::<()>(block(5), Err(QueryError::Cancelled))
                .is_err()
        );
    }

    #[test]
    fn when_no_block_can_be_read_the_store_is_to_blame() {
        let query = running();
        let handle = query.handle();
        for number in 1..=2 {
            handle
                .tolerate_block_error(block(number), broken())
                .unwrap();
        }
        assert!(
            query
                .partial_reasons()
                .unwrap_err()
                .to_string()
                .contains("none of")
        );
        query.record_recent_spans_read();
        assert!(query.partial_reasons().unwrap()[0].starts_with("2 blocks were skipped"));
    }
}
