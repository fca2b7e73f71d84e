//! Collects the reasons why a query's result is partial.
//!
//! An unreadable block is skipped and reported. The query fails only if several blocks are unreadable, no block was read and
//! there are no recent spans, which suggests that the store is down.

use std::collections::BTreeMap;

use takt_block::BlockKey;

use crate::error::QueryError;

/// Maximum length of a block's error text, which must fit into a response header.
const MAX_REASON_CHARS: usize = 300;

#[derive(Debug, Default)]
pub(super) struct PartialResultReasons {
    reasons: Vec<String>,
    /// The blocks whose metadata cannot be read, each with its error.
    unlisted: BTreeMap<BlockKey, String>,
    unread: BTreeMap<BlockKey, String>,
    read_any: bool,
}

impl PartialResultReasons {
    /// Records that the query has recent spans, so that it does not fail even if every block is unreadable.
    pub(super) fn record_recent_spans_read(&mut self) {
        self.read_any = true;
    }

    pub(super) fn add(&mut self, reason: String) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }

    pub(super) fn record_unreadable_meta(&mut self, block: BlockKey, reason: &str) {
        let reason = format!(
            "the metadata of block `{}` cannot be read: {reason}",
            block.1
        );
        self.unlisted.insert(block, reason);
    }

    /// Returns the value of a successful block read. If the block is unreadable, records the error and returns `None`.
    pub(super) fn tolerate_block_error<T>(
        &mut self,
        block: BlockKey,
        result: Result<T, QueryError>,
    ) -> Result<Option<T>, QueryError> {
        match result {
            Ok(given) => {
                self.read_any = true;
                Ok(Some(given))
            }
            Err(failure) if failure.is_block_error() => {
                self.unread.entry(block).or_insert_with_key(|(tenant, block)| {
                    tracing::warn!(%tenant, %block, error = &failure as &dyn std::error::Error, "cannot read a block; the query result is partial");
                    failure.to_string()
                });
                Ok(None)
            }
            Err(failure) => Err(failure),
        }
    }

    pub(super) fn to_messages(&self) -> Result<Vec<String>, QueryError> {
        if self.unread.len() > 1 && !self.read_any {
            let blocks = self.unread.len();
            let reason = first_reason(self.unread.values());
            return Err(QueryError::Unreadable(format!(
                "none of the {blocks} blocks that the query needs can be read; first error: {reason}"
            )));
        }
        let mut message = self.reasons.clone();
        let reason = first_reason(self.unread.values().chain(self.unlisted.values()));
        match self.unread.len() + self.unlisted.len() {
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
    use takt_model::{BlockId, TenantId};

    use super::*;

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
    fn one_broken_block_is_left_out_and_said() {
        let mut missing = PartialResultReasons::default();
        assert!(
            missing
                .tolerate_block_error(block(1), broken())
                .unwrap()
                .is_none()
        );
        let message = missing.to_messages().unwrap();
        assert!(
            message[0].starts_with("one block was skipped: x"),
            "{message:?}"
        );
        assert!(message[0].len() < 400, "a reason may be long");
        assert!(
            missing
                .tolerate_block_error(block(2), Ok(()))
                .unwrap()
                .is_some()
        );
        missing.tolerate_block_error(block(3), broken()).unwrap();
        missing.record_unreadable_meta(block(4), "odd");
        assert!(missing.to_messages().unwrap()[0].starts_with("3 blocks were skipped"));
        assert!(
            missing
                .tolerate_block_error::<()>(block(5), Err(QueryError::Cancelled))
                .is_err()
        );
    }

    #[test]
    fn when_no_block_can_be_read_the_store_is_to_blame() {
        let mut missing = PartialResultReasons::default();
        for number in 1..=2 {
            missing
                .tolerate_block_error(block(number), broken())
                .unwrap();
        }
        assert!(
            missing
                .to_messages()
                .unwrap_err()
                .to_string()
                .contains("none of")
        );
        missing.record_recent_spans_read();
        assert!(missing.to_messages().unwrap()[0].starts_with("2 blocks were skipped"));
    }
}
