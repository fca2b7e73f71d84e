//! Blocks: span columns in, a few objects out, and back. Bytes only: no files, no clock. Tempo's formats are in [`vparquet`].
//!
//! A native block is `data.parquet` (one plain Parquet file, one row per span, readable by anyone), `index`
//! (what lets Takt's readers find a trace, prune and answer tag queries without reading columns) and
//! `meta.json` (stored last; its presence makes the block). `docs/developers/block-format.md` describes every byte.
//!
//! It promises:
//! - What was written comes back, span for span and field for field.
//! - A damaged byte is an error that names the place: the Parquet decoder only ever sees pages whose
//!   checksum matches.
//! - A reader fetches what the query names: [`Opened::ranges`] says which bytes, [`Opened::decode`] takes them.
//! - A block of any released version can be read for ever; `tests/corpus` holds one of each.
//!
//! Large blocks consist of [stripes](Stripe), and a [`partition`] indexes several blocks.
//!
//! Start reading at [`write`](write()), then [`Opened`] and [`Reader`].

mod codec;
mod decisions;
mod error;
mod extent;
mod filter;
mod index;
mod layout;
mod meta;
mod pages;
pub mod partition;
mod read;
mod reader;
pub mod rollup;
mod stripe;
mod text;
pub mod vparquet;
mod write;

pub use decisions::{Completeness, Decision, Decisions, Verdict};
pub use error::Error;
pub use extent::{Extent, to_compressed_json};
pub use filter::TraceFilter;
pub use index::catalogue::{Key, Scope, Type, Typed};
pub use index::values::{Counted, Intrinsic};
pub use meta::{BlockKey, FORMAT, JournalRange, Meta, Native, Spec, StripeKey, VERSION, covering};
pub use read::{Fetched, Located, Opened, ReadPlan};
pub use reader::{Reader, Rows};
pub use stripe::Stripe;
pub use write::{Appended, Encoded, KeyCounts, StripedWriter, write, write_groups};
