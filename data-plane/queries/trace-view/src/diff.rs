//! Compares two traces: matches their spans, lists the changes, and summarizes them.
//!
//! Spans match by service, name and kind. Among several candidates, one whose parent also matches is preferred, then
//! the first in tree order. The remaining spans then match if their names differ only in numbers or IDs. The output has
//! the keys and vocabulary of Tempo's `POST /api/v2/traces/diff`.
//!
//! Reading order: [`document`] (the output types), [`normalize`] (a trace as a tree of comparable spans), [`matching`]
//! (the patch), [`summary`] (the summary of the patch).

mod document;
mod matching;
mod normalize;
mod summary;
mod tolerance;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;
use takt_wire::tempopb::Trace;

pub use document::DiffFormat;

use document::{DiffSummary, OmittedPatch, SummaryWithPatch, TracePatch};
use normalize::DiffSide;

/// Maximum size of the patch in a composed response. For a larger patch, the response has only its size.
const PATCH_BYTES: usize = 64 << 10;

/// The reason why two traces cannot be compared.
#[derive(Debug, thiserror::Error)]
pub enum DiffError {
    /// The spans are nested too deeply. Each reported span includes its path from the root, so memory grows with the
    /// square of the depth.
    #[error("the spans of the traces are nested too deeply to be compared")]
    TooDeep,
    #[error("cannot encode the trace comparison as JSON: {0}")]
    Json(#[from] serde_json::Error),
}

/// The comparison of two traces, in one of the [`DiffFormat`]s.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum DiffDocument {
    Patch(Box<TracePatch>),
    Summary(Box<DiffSummary>),
    Composed(Box<SummaryWithPatch>),
}

/// Compares two traces, and returns the document that `format` selects as JSON.
///
/// # Errors
/// Fails if the spans of a trace are nested too deeply.
pub fn diff(base: &Trace, compare: &Trace, format: DiffFormat) -> Result<Vec<u8>, DiffError> {
    let base = normalize::normalize_trace(base, DiffSide::Base)?;
    let compare = normalize::normalize_trace(compare, DiffSide::Compare)?;
    let patch = matching::build_patch(&base, &compare);
    let document = match format {
        DiffFormat::Patch => DiffDocument::Patch(Box::new(patch)),
        DiffFormat::Summary => {
            DiffDocument::Summary(Box::new(summary::summarize(&patch, &base, &compare)))
        }
        DiffFormat::Composed => {
            let text = serde_json::to_string(&patch)?;
            let bytes = text.len();
            let fits = bytes <= PATCH_BYTES;
            DiffDocument::Composed(Box::new(SummaryWithPatch {
                version: DiffFormat::Composed.name(),
                summary: summary::summarize(&patch, &base, &compare),
                patch: fits.then(|| RawValue::from_string(text)).transpose()?,
                patch_omitted: (!fits).then_some(OmittedPatch {
                    bytes,
                    reason: "over_budget",
                }),
            }))
        }
    };
    Ok(serde_json::to_vec(&document)?)
}

#[cfg(test)]
mod tests;
