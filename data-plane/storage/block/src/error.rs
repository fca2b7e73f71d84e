//! The error type for writing and reading blocks.

use parquet::errors::ParquetError;

/// An error in writing or reading a block.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a block needs at least one span")]
    Empty,
    #[error("the data exceeds a limit of the block format: {0}")]
    TooLarge(&'static str),
    /// An internal inconsistency, which indicates a bug in this crate rather than bad data.
    #[error("the block layout is inconsistent: {0}")]
    Layout(&'static str),
    #[error("column `{0}` contains invalid UTF-8")]
    NotText(String),
    #[error("cannot encode the block as Parquet")]
    Encode(#[source] ParquetError),
    #[error("cannot parse the block's metadata")]
    Meta(#[source] serde_json::Error),
    #[error("the block has the unsupported format `{0}`; supported formats are `{known}`, `vParquet4` and `vParquet5`", known = crate::meta::FORMAT)]
    Format(String),
    #[error("the block has version {0}, but this build reads only versions up to {known}; upgrade Takt", known = crate::meta::VERSION)]
    Version(u32),
    #[error("the index is damaged in `{part}`: {why}")]
    Index {
        part: &'static str,
        why: &'static str,
    },
    #[error("the Parquet footer is damaged: {0}")]
    Footer(&'static str),
    #[error("cannot decode the Parquet footer")]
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
    #[error("column `{0}` is missing or does not match the `{1}` schema")]
    Schema(String, String),
    #[error(
        "column `{0}` has values, but `dedicatedColumns` in the block's metadata does not say which attribute the column stores"
    )]
    Dedicated(String),
    #[error("column `{column}` of row group {group} is not readable: {source}")]
    Column {
        column: String,
        group: usize,
        source: ParquetError,
    },
    #[error("the block's traces are damaged: {0}")]
    Traces(&'static str),
    #[error("the block's spans are damaged: {0}")]
    Spans(#[source] takt_trace::wire::ProtobufError),
    #[error("a bloom filter is damaged or missing")]
    Bloom,
    #[error("bytes {start}..{end} of the block's data file were not fetched")]
    NotFetched { start: u64, end: u64 },
    #[error("`{object}` has {found} bytes instead of {expected}")]
    Length {
        object: &'static str,
        found: u64,
        expected: u64,
    },
    /// The checksum of a whole object does not match. Damage within a page or the index has a more specific error.
    #[error("`{0}` does not match its checksum")]
    Checksum(&'static str),
    #[error("the index is damaged: the part at byte {0} does not match its checksum")]
    Extent(u64),
    #[error("`{0}` is missing")]
    Missing(&'static str),
    #[error("row group {0} does not exist")]
    NoGroup(usize),
    #[error(
        "rows {start}..{end} are not aligned with trace boundaries in row group {group}: the range starts or ends inside a trace"
    )]
    Rows { group: usize, start: u32, end: u32 },
}

impl Error {
    pub(crate) fn corrupt_index(part: &'static str, why: &'static str) -> Self {
        Self::Index { part, why }
    }
}
