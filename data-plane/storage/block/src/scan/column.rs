//! The location of a Parquet column's pages, and of the checksummed chunks in which they are
//! fetched.

use std::ops::Range;

use super::PART;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::groups::PageInfo;
use crate::pages::PageLocation;
use crate::read::rows::RowSelection;
use crate::write::{PAGE_ROWS, offset_to_usize};
use crate::{Error, Extent};

/// Consecutive pages share a chunk up to this size. Smaller chunks would cost more to fetch and to
/// cache than they save.
const CHUNK_BYTES: u64 = 24 << 10;

const IS_COMPRESSED: u8 = 1;
const HAS_DICTIONARY: u8 = 2;

/// The location of one Parquet column in its stripe.
#[derive(Debug, Clone)]
pub(crate) struct StoredColumn {
    pub(crate) is_compressed: bool,
    pub(crate) dictionary: Option<StoredPage>,
    pub(crate) pages: Vec<StoredPage>,
    pub(crate) chunks: Vec<Extent>,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredPage {
    pub(crate) bytes: Range<u64>,
    pub(crate) rows: Range<u32>,
    pub(crate) has_values: bool,
    /// The page's index in [`StoredColumn::chunks`].
    chunk: usize,
}

impl StoredColumn {
    /// Describes a column with a chunk for each page, whose checksums `infos` has.
    pub(crate) fn from_pages(
        pages: &[PageLocation],
        infos: &[PageInfo],
        is_compressed: bool,
    ) -> Self {
        let mut column = Self {
            is_compressed,
            dictionary: None,
            pages: Vec::with_capacity(pages.len()),
            chunks: Vec::with_capacity(pages.len()),
        };

        for (chunk, (location, info)) in pages.iter().zip(infos).enumerate() {
            let page = StoredPage {
                bytes: location.bytes.clone(),
                rows: location.rows.clone(),
                has_values: info.has_values,
                chunk,
            };
            column.chunks.push(Extent {
                offset: page.bytes.start,
                length: page.bytes.end - page.bytes.start,
                crc: info.crc,
            });

            if location.dictionary {
                column.dictionary = Some(page);
            } else {
                column.pages.push(page);
            }
        }
        column
    }

    /// Joins small pages into larger chunks. `data` is the stripe's Parquet file.
    pub(super) fn join_small_pages(&mut self, data: &[u8]) {
        let mut chunks = Vec::<Range<u64>>::new();
        for page in self.dictionary.iter_mut().chain(&mut self.pages) {
            match chunks.last_mut() {
                Some(last) if page.bytes.end - last.start <= CHUNK_BYTES => {
                    last.end = page.bytes.end;
                }
                _ => chunks.push(page.bytes.clone()),
            }
            page.chunk = chunks.len() - 1;
        }

        let describe = |bytes: Range<u64>| {
            let range = offset_to_usize(bytes.start)..offset_to_usize(bytes.end);
            Extent::from_bytes(bytes.start, &data[range])
        };
        self.chunks = chunks.into_iter().map(describe).collect();
    }

    /// Returns the data pages that have both a value and a selected row.
    pub(crate) fn pages_with_values<'a>(
        &'a self,
        selection: &RowSelection,
    ) -> impl Iterator<Item = &'a StoredPage> {
        let pages = self.pages.iter().filter(|page| page.has_values);
        pages.filter(|page| !selection.positions_in(&page.rows).is_empty())
    }

    /// Returns the chunks that a read of the selected rows needs.
    pub(crate) fn extents(&self, selection: &RowSelection) -> Vec<Extent> {
        let mut chunks = Vec::from_iter(self.pages_with_values(selection).map(|page| page.chunk));
        if let Some(dictionary) = self.dictionary.as_ref().filter(|_| !chunks.is_empty()) {
            chunks.insert(0, dictionary.chunk);
        }

        chunks.dedup();
        chunks.into_iter().map(|at| self.chunks[at]).collect()
    }

    /// Encodes a column whose pages are contiguous, and have at most [`PAGE_ROWS`] rows.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = ByteWriter::default();
        out.put_byte(
            (u8::from(self.is_compressed) * IS_COMPRESSED)
                | (u8::from(self.dictionary.is_some()) * HAS_DICTIONARY),
        );
        out.put_varint(self.chunks[0].offset);
        out.put_usize(self.chunks.len());

        let pages = Vec::from_iter(self.dictionary.iter().chain(&self.pages));
        let by_chunk = pages.chunk_by(|one, next| one.chunk == next.chunk);
        for (chunk, pages) in self.chunks.iter().zip(by_chunk) {
            out.put_raw(&chunk.crc.to_le_bytes());
            out.put_usize(pages.len());
            for page in pages {
                out.put_varint(
                    2 * (page.bytes.end - page.bytes.start) + u64::from(page.has_values),
                );
                out.put_usize(PAGE_ROWS.saturating_sub(page.rows.len()));
            }
        }
        out.0
    }

    /// Decodes the location of a column, and checks that its pages have `rows` rows in total.
    #[expect(clippy::cast_possible_truncation, reason = "a page has few rows")]
    pub(super) fn decode(bytes: &[u8], rows: u32) -> Result<Self, Error> {
        let mut input = ByteReader::new(PART, bytes);
        let flags = input.read_byte()?;
        let mut offset = input.read_varint()?;
        let mut next_row = 0_u32;
        let mut column = Self {
            is_compressed: flags & IS_COMPRESSED != 0,
            dictionary: None,
            pages: Vec::with_capacity(bytes.len() / 2),
            chunks: Vec::new(),
        };

        for chunk in 0..input.read_list_length(5)? {
            let crc = u32::from_le_bytes(input.read_array()?);
            let start = offset;

            for _ in 0..input.read_list_length(2)? {
                let size_and_flag = input.read_varint32()?;
                let page_rows = (PAGE_ROWS as u32).saturating_sub(input.read_varint32()?);
                let page = StoredPage {
                    bytes: offset..offset.saturating_add((size_and_flag / 2).into()),
                    rows: next_row..next_row.saturating_add(page_rows),
                    has_values: size_and_flag % 2 == 1,
                    chunk,
                };
                offset = page.bytes.end;

                if flags & HAS_DICTIONARY != 0 && column.dictionary.is_none() {
                    column.dictionary = Some(page);
                } else {
                    next_row = page.rows.end;
                    column.pages.push(page);
                }
            }

            column.chunks.push(Extent {
                offset: start,
                length: offset - start,
                crc,
            });
        }

        if next_row != rows {
            return Err(input.corruption_error("the pages of a column do not cover all rows"));
        }
        input.expect_end()?;
        Ok(column)
    }
}
