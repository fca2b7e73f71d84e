//! What can be wrong with a block, by part.

use parquet::errors::ParquetError;

/// Why a block could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a block needs at least one span")]
    Empty,
    #[error("too much for one block: {0}")]
    TooLarge(&'static str),
    /// A mistake in this crate, never in the data.
    #[error("the layout is inconsistent: {0}")]
    Layout(&'static str),
    #[error("column `{0}` holds bytes that are not UTF-8")]
    NotText(String),
    #[error("could not encode the data")]
    Encode(#[source] ParquetError),
    #[error("the meta is not readable")]
    Meta(#[source] serde_json::Error),
    #[error("the block has format `{0}`, this reader knows `{known}`, `vParquet4` and `vParquet5`", known = crate::meta::FORMAT)]
    Format(String),
    #[error("the block has version {0}, this reader knows versions up to {known}", known = crate::meta::VERSION)]
    Version(u32),
    #[error("the index is damaged in `{part}`: {why}")]
    Index {
        part: &'static str,
        why: &'static str,
    },
    #[error("the footer is damaged: {0}")]
    Footer(&'static str),
    #[error("the footer is not readable")]
    FooterDecode(#[source] ParquetError),
    #[error("the data is damaged at byte {at}, in column `{column}` of row group {group}: {why}")]
    Page {
        at: u64,
        column: String,
        group: usize,
        why: &'static str,
    },
    #[error("the data is damaged in column `{column}` of row group {group}: {why}")]
    Data {
        column: String,
        group: usize,
        why: &'static str,
    },
    #[error("row group {group} is not readable")]
    DataDecode {
        group: usize,
        #[source]
        source: ParquetError,
    },
    #[error("column `{0}` is not there as `{1}` has it")]
    Schema(String, String),
    #[error(
        "column `{0}` has values, and `dedicatedColumns` of the meta does not say of which key"
    )]
    Dedicated(String),
    #[error("column `{column}` of row group {group} is not readable: {source}")]
    Column {
        column: String,
        group: usize,
        source: ParquetError,
    },
    #[error("the traces are damaged: {0}")]
    Traces(&'static str),
    #[error("the spans are damaged: {0}")]
    Spans(#[source] takt_trace::wire::Malformed),
    #[error("a bloom filter is damaged or missing")]
    Bloom,
    #[error("bytes {start}..{end} of the data were not fetched")]
    NotFetched { start: u64, end: u64 },
    #[error("`{object}` has {found} bytes instead of {expected}")]
    Length {
        object: &'static str,
        found: u64,
        expected: u64,
    },
    /// Somewhere that no page and no index covers.
    #[error("`{0}` has other bytes than were written")]
    Checksum(&'static str),
    #[error("`{0}` is missing")]
    Missing(&'static str),
    #[error("row group {0} does not exist")]
    NoGroup(usize),
    #[error("rows {start}..{end} do not begin and end with a trace of row group {group}")]
    Rows { group: usize, start: u32, end: u32 },
}

impl Error {
    pub(crate) fn index(part: &'static str, why: &'static str) -> Self {
        Self::Index { part, why }
    }
}
