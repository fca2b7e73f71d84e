//! Builds the scan index of a stripe.

use parquet::basic::Compression;
use parquet::file::metadata::ParquetMetaData;
use takt_trace::SpanColumns;

use super::services::ServiceSet;
use super::{IndexParts, StoredChunk, StoredColumn, VERSION, coarse};
use crate::codec::ByteWriter;
use crate::extent::{compress, compress_symbols};
use crate::index::SectionExtents;
use crate::index::column_directory::{AttributeScope, ColumnDirectory, ColumnEncoding};
use crate::layout::{ColumnLayout, ColumnSource, LeafColumn, LeafContent};
use crate::pages::{PageLocation, locate_pages};
use crate::write::{PAGE_ROWS, offset_to_usize};
use crate::{Error, Extent};

/// The scan index of a stripe whose position in the block's `index` object is not known yet.
#[derive(Debug)]
pub(crate) struct ScanIndexBuilder {
    /// The encoded fields that precede the [`IndexParts`], and those that follow them.
    before_parts: Vec<u8>,
    after_parts: Vec<u8>,
    sections: SectionExtents,
    coarse_starts: Vec<u8>,
    coarse_durations: Vec<u8>,
}

impl ScanIndexBuilder {
    /// `data` is the stripe's Parquet file, and `footer` its parsed footer.
    pub(crate) fn new(
        spans: &SpanColumns,
        (catalogue, layout): (&ColumnDirectory, &ColumnLayout),
        (data, footer): (&[u8], &ParquetMetaData),
        sections: SectionExtents,
    ) -> Result<Self, Error> {
        let (mut before, mut after) = (ByteWriter::default(), ByteWriter::default());
        before.put_varint(VERSION);
        before.put_length_prefixed(&catalogue.encode());
        let runs = spans.traces.spans.chunk_by(|one, next| one == next);
        before.put_usize(runs.clone().count());
        for run in runs {
            before.put_varint(run[0].into());
            before.put_usize(run.len());
        }
        before.put_usize(spans.len().div_ceil(PAGE_ROWS));
        ServiceSet::by_page(spans).for_each(|services| before.put_raw(&services.0));
        for (at, (leaf, coding)) in layout.leaves.iter().zip(&catalogue.codings).enumerate() {
            if !can_scan(leaf, *coding) {
                after.put_length_prefixed(&[]);
                continue;
            }
            let pages = locate_pages(footer, data.len() as u64, 0, at)?;
            let pages_per_chunk = match coding {
                ColumnEncoding::Dictionary => pages.len(),
                ColumnEncoding::Plain => 1,
            };
            let column = StoredColumn {
                is_compressed: footer.row_group(0).column(at).compression()
                    != Compression::UNCOMPRESSED,
                chunks: pages
                    .chunks(pages_per_chunk)
                    .map(|it| describe_chunk(it, data))
                    .collect(),
            };
            after.put_length_prefixed(&column.encode());
        }
        Ok(Self {
            before_parts: before.0,
            after_parts: after.0,
            sections,
            coarse_starts: compress(&coarse::encode_starts(&spans.start)),
            coarse_durations: compress_symbols(&coarse::encode_durations(&spans.duration)),
        })
    }

    /// Passes the coarse columns and the scan index to `append`, and returns the location of the scan index. `stripe_index` is the
    /// location of the stripe's index.
    pub(crate) fn finish(
        self,
        stripe_index: Extent,
        mut append: impl FnMut(&[u8]) -> Extent,
    ) -> Extent {
        let shift = |extent: Extent| Extent {
            offset: stripe_index.offset + extent.offset,
            ..extent
        };
        let parts = IndexParts {
            resources: shift(self.sections.resources),
            scopes: shift(self.sections.scopes),
            trace_ids: self.sections.trace_ids.into_iter().map(shift).collect(),
            coarse_durations: append(&self.coarse_durations),
            coarse_starts: append(&self.coarse_starts),
        };
        let mut out = ByteWriter(self.before_parts);
        parts.put(&mut out);
        out.put_raw(&self.after_parts);
        append(&compress(&out.0))
    }
}

/// Whether a leaf is a field or attribute of the span itself, in an encoding that needs no Parquet footer.
fn can_scan(leaf: &LeafColumn, coding: ColumnEncoding) -> bool {
    match leaf.content {
        LeafContent::Fixed(AttributeScope::Span, fixed) => match fixed.source {
            ColumnSource::U64(_) | ColumnSource::SpanIds(_) => true,
            ColumnSource::U8(_)
            | ColumnSource::Rows(..)
            | ColumnSource::Names(..)
            | ColumnSource::Texts(..) => coding == ColumnEncoding::Dictionary,
            _ => false,
        },
        LeafContent::Attr(AttributeScope::Span, ..) => coding == ColumnEncoding::Dictionary,
        LeafContent::Fixed(..) | LeafContent::Attr(..) | LeafContent::Overflow(_) => false,
    }
}

fn describe_chunk(pages: &[PageLocation], data: &[u8]) -> StoredChunk {
    let (start, end) = (pages[0].bytes.start, pages[pages.len() - 1].bytes.end);
    let page = |page: &PageLocation| {
        let bytes =
            u32::try_from(page.bytes.end - page.bytes.start).expect("a page's size has 31 bits");
        (
            bytes,
            if page.dictionary {
                0..0
            } else {
                page.rows.clone()
            },
        )
    };
    StoredChunk {
        extent: Extent::from_bytes(start, &data[offset_to_usize(start)..offset_to_usize(end)]),
        pages: pages.iter().map(page).collect(),
    }
}
