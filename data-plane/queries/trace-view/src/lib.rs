//! Transformations and analyses of assembled traces: filtering, pruning, diffs, critical paths, latency comparisons,
//! and compact formats for the console and for language models. The crate does no I/O.
//!
//! `takt-query` and `takt-query-api` call it after they have read the spans. The modules are largely independent. Start
//! reading at [`TraceTransform`] for trace by ID, or at [`span_tree`] for the analyses.

pub mod analysis;
pub mod critical_path;
pub mod diff;
pub mod filter;
pub mod impact;
pub mod llm;
pub mod outline;
pub mod pruning;
pub mod slowdown;
pub mod span_tree;
pub mod statement;
mod value;

use prost::Message as _;
use takt_engine::EvalAborted;
use takt_trace::lossless;
use takt_wire::tempopb::{PruneStatus, Trace};

use filter::SpanFilter;
use pruning::{PruneOutcome, PruningOptions};

/// The reason why a view of a trace could not be computed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot decode stored spans: {0}")]
    Encoding(String),
    #[error(transparent)]
    Stopped(#[from] EvalAborted),
}

/// The filter and pruning that a request applies to a trace.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TraceTransform {
    pub filter: Option<SpanFilter>,
    pub pruning: Option<PruningOptions>,
}

/// The parts of a trace that a [`TraceTransform`] has left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Omissions {
    /// Messages for the user that explain why the result lacks some spans.
    pub notices: Vec<String>,
    pub prune_status: PruneStatus,
}

impl TraceTransform {
    #[must_use]
    pub fn is_noop(&self) -> bool {
        self.filter.is_none() && self.pruning.is_none()
    }

    /// Filters and then prunes an encoded trace. Returns the encoded result, and what it lacks.
    ///
    /// # Errors
    /// Fails if the trace cannot be decoded, or `keep_going` returns false.
    pub fn apply(
        &self,
        mut proto: Vec<u8>,
        keep_going: &dyn Fn() -> bool,
    ) -> Result<(Vec<u8>, Omissions), Error> {
        let mut omissions = Omissions::default();
        if let Some(filter) = &self.filter
            && let Some(kept) = filter.apply(&proto, keep_going)?
        {
            proto = kept;
            omissions.notices.push(
                "Trace filtered, only a subset of spans matching the filter is returned".to_owned(),
            );
        }
        if let Some(pruning) = &self.pruning {
            let mut trace = decode_trace_for_editing(&proto)?;
            match pruning.apply(&mut trace) {
                PruneOutcome::Unchanged => {}
                PruneOutcome::AlreadyPruned => {
                    omissions.prune_status = PruneStatus::PrunedOnWrite;
                    omissions.notices.push(
                        "the trace was pruned before it was stored: some of its spans are summaries, and the original spans are not available".to_owned(),
                    );
                }
                PruneOutcome::Pruned => {
                    proto = lossless::encode(&trace);
                    omissions.prune_status = PruneStatus::PrunedOnRead;
                    omissions.notices.push(
                        "similar spans were replaced by summary spans in this response: set `span_pruning=false` to get all spans".to_owned(),
                    );
                }
            }
        }
        Ok((proto, omissions))
    }
}

/// Decodes an assembled trace.
///
/// # Errors
/// Fails if `proto` is not a valid `Trace` message.
pub fn decode_trace(proto: &[u8]) -> Result<Trace, Error> {
    Trace::decode(proto).map_err(|error| Error::Encoding(error.to_string()))
}

/// Decodes an assembled trace that the caller will change, and then pass to [`lossless::encode`].
///
/// # Errors
/// Fails if `proto` is not a valid `Trace` message.
pub fn decode_trace_for_editing(proto: &[u8]) -> Result<Trace, Error> {
    lossless::decode(proto).map_err(|error| Error::Encoding(error.to_string()))
}
