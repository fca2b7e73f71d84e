//! The block format: encodes span columns as the objects of a block, and decodes them. The crate does no I/O and reads no clock.
//!
//! The block builder and compaction write blocks with this crate, and `takt-store-reader` reads them. Tempo's formats
//! are in [`vparquet`].
//!
//! A native block has three objects, which `docs/developers/block-format.md` specifies:
//! - `data.parquet` is a standard Parquet file with one row per span.
//! - `index` lets readers find a trace, skip data and list tags without reading columns.
//! - `meta.json` is stored last, and makes the block visible.
//!
//! The crate guarantees:
//! - A reader gets back every span and field that was written.
//! - Corruption causes an error that gives its location. The Parquet decoder sees only pages with a valid checksum.
//! - A reader fetches only what its query needs: [`NativeBlock::byte_ranges`] lists the bytes, and [`NativeBlock::decode`] reads them.
//! - Blocks of every released version stay readable. `tests/corpus` has one of each.
//!
//! A block consists of [stripes](StripeLocation), and a [`partition`] indexes several blocks.
//! A query plans its read of a stripe with the [`ScanIndex`], and decodes it with a [`ColumnScan`].
//!
//! Start reading at [`write`](write()), then [`NativeBlock`] and [`BlockReader`].

mod codec;
mod decisions;
mod error;
mod extent;
mod filter;
mod index;
mod json;
mod layout;
mod meta;
mod pages;
pub mod partition;
mod read;
mod reader;
pub mod rollup;
mod scan;
mod split_hints;
mod stripe;
mod trace_matcher;
pub mod vparquet;
mod write;
mod zstd_pool;

pub use decisions::{
    SamplingDecisionIndex, SamplingVerdict, StoredSamplingDecision, TraceCompleteness,
};
pub use error::Error;
pub use extent::{Extent, to_compressed_json};
pub use filter::TraceFilter;
pub use index::column_directory::{
    AttributeKey, AttributeScope, AttributeType, AttributeTypeUsage,
};
pub use index::traces::BlockTraceTable;
pub use index::values::{Intrinsic, ValueOccurrences};
pub use meta::{
    BlockKey, BlockMeta, BlockSpec, FORMAT, JournalRange, NativeMeta, StripeKey, VERSION,
    covering_range,
};
pub use pages::coalesce_ranges;
pub use read::{
    ColumnScan, FetchedRanges, NativeBlock, ScanRead, ScanRequest, ScanRows, ScannedSpans,
    TraceBounds, TraceDetail, TraceLocation,
};
pub use reader::{BlockReader, RowSelector};
pub use scan::ScanIndex;
pub use scan::key_sets::{KeyNames, KeySets, SpansByService};
pub use split_hints::SplitHints;
pub use stripe::{OnlyStripe, StripeLocation};
pub use trace_matcher::TraceMatcher;
pub use write::{
    AttributeKeyCounts, BytesToAppend, EncodedBlock, StripedBlockWriter, write,
    write_with_group_size,
};
