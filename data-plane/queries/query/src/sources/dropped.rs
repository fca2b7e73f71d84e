//! Finds the dropped spans that belong to kept traces.

pub(crate) mod overlap;
pub(crate) mod pending_restore;
pub(crate) mod restore_reason;
