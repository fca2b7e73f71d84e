//! Reads the changes to one resource, from the newest to the oldest.

use std::ops::ControlFlow;

use takt_domain::ResourceKey;
use takt_log::{AppliedBatch, LogHandle};
use takt_model::Revision;
use tonic::Status;

use crate::errors::read_error_status;

/// Maximum number of log records to read for one search.
pub(crate) const MAX_SCANNED: usize = 10_000;
/// Number of log records to read at once. Most searches end at the first.
const PAGE: usize = 16;

/// Passes about `max` changes to `resource` that end before the revision `before` to `visit`, until it
/// breaks. Returns whether it went through all such changes that this node stores.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) async fn scan_resource(
    log: &LogHandle,
    resource: &ResourceKey,
    mut before: Revision,
    max: usize,
    mut visit: impl FnMut(AppliedBatch) -> ControlFlow<()> + Send,
) -> Result<bool, Status> {
    for _ in 0..max.div_ceil(PAGE) {
        let page = log.batches_about_resource(resource, before, PAGE).await;
        let page = page.map_err(|error| read_error_status(&error))?;
        let is_last = page.len() < PAGE;

        for change in page {
            before = change.revision;
            if visit(change).is_break() {
                return Ok(false);
            }
        }
        if is_last {
            return Ok(true);
        }
    }
    Ok(false)
}
