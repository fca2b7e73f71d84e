//! The fuzz targets, with one module for each parser.

mod attribute_rules;
mod block;
mod formats;
mod generator;
mod journal;
mod otlp;
mod otlp_json;
mod partition;
mod query_log;
mod rollup;
mod template;
mod traceql;

use std::fmt;
use std::path::Path;

/// A hash of an input's outcome. The pool keeps at most one input for each effect.
pub(crate) type Effect = u64;

/// A parser to fuzz, with its seed inputs.
pub(crate) struct FuzzTarget {
    pub(crate) name: &'static str,
    pub(crate) seeds: Vec<Vec<u8>>,
    /// Dictionary of byte strings that mutations insert.
    pub(crate) words: &'static [&'static [u8]],
    pub(crate) run: fn(&[u8]) -> Effect,
}

impl fmt::Debug for FuzzTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FuzzTarget")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// Every target, with seeds from the directory of golden answers.
pub(crate) fn all(golden: &Path) -> anyhow::Result<Vec<FuzzTarget>> {
    Ok(vec![
        otlp::target(golden)?,
        attribute_rules::target(golden)?,
        generator::target(golden)?,
        formats::target(),
        otlp_json::target(),
        traceql::target(golden)?,
        journal::target()?,
        block::stored_target(golden)?,
        block::index_target(golden)?,
        block::scan_target(golden)?,
        rollup::target(golden)?,
        partition::target()?,
        query_log::target()?,
        template::target(),
    ])
}

/// Hashes the description of an outcome.
pub(crate) fn hash_effect(text: &str) -> Effect {
    use std::hash::BuildHasher as _;
    foldhash::fast::FixedState::default().hash_one(text)
}
