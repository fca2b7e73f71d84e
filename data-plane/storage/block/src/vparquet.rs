//! Reads and writes Tempo's block formats, vParquet4 and vParquet5: one row per trace, sorted by ID, plus bloom filters (ADR 72).
//!
//! [`schema`] defines the columns of both versions. A [`table`] of nested lists converts to and from Parquet's repetition and
//! definition levels. The writer fills the table from span columns. The reader converts it to OTLP for the regular span decoder.
//!
//! Start reading at [`schema`], then [`VparquetFooter`].

pub mod bloom;
mod checksums;
mod dedicated;
mod read;
mod schema;
mod table;
pub mod tenant_index;
mod write;

pub use dedicated::DedicatedColumnSpec;
pub use read::{VparquetBlock, VparquetFooter};
pub(crate) use write::write;
