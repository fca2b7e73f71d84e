//! Fetched pages to span columns: check, unpack, decode.

use std::ops::Range;

use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ParquetRecordBatchReaderBuilder, RowSelection, RowSelectionPolicy,
};
use parquet::basic::Encoding;
use takt_model::SpanId;
use takt_trace::{Column, NO_ROW, Projection, SpanColumns, Sparse};

use super::fetch::{Checked, Fetched};
use super::unpack::{Unpacker, content};
use super::{Opened, columns, times};
use crate::Error;
use crate::index::catalogue::Scope;
use crate::layout::{Held, Part, What};

/// The parent of a span of which only [`Column::IsRoot`] was asked.
const NO_ROOT: SpanId = SpanId([u8::MAX; 8]);

impl Opened {
    /// Spans of a row group. Filled is what the projection names, and always: the traces, `trace`,
    /// and the tables of resources and scopes. `rows` must begin and end with a trace.
    ///
    /// # Errors
    /// When bytes are missing or damaged, or `rows` cut a trace.
    pub fn decode(
        &self,
        group: usize,
        projection: &Projection,
        rows: Option<Range<u32>>,
        bytes: &Fetched,
    ) -> Result<SpanColumns, Error> {
        let rows = self.window(group, rows)?.0;
        self.decode_each(group, projection, std::slice::from_ref(&rows), bytes)
    }

    /// The same of several ranges of rows, which ascend. `bytes` need be those of the pages that have any of them.
    ///
    /// # Errors
    /// As [`decode`](Self::decode), and when the ranges do not ascend.
    pub fn decode_each(
        &self,
        group: usize,
        projection: &Projection,
        each: &[Range<u32>],
        bytes: &Fetched,
    ) -> Result<SpanColumns, Error> {
        let by_row = self.has_parents_by_row(projection);
        let projection = &*self.widened(projection);
        let mut out = self.skeleton(group, projection, each)?;
        let (mut leaves, mut checked) = (Vec::new(), Vec::new());
        let mut unpacker = Unpacker::new();
        for (leaf, pages) in self.leaves(group, projection, each)? {
            let (rows, own) = (out.len(), self.times(group, leaf));
            let mut own = own.map(|part| (part.of_mut)(&mut out));
            match &mut own {
                Some(times) => times.reserve_exact(rows),
                None => leaves.push(leaf),
            }
            for (seal, page) in pages {
                let damaged = |why| Error::Page {
                    at: page.bytes.start,
                    column: self.layout.leaves[leaf].name.clone(),
                    group,
                    why,
                };
                let stored = bytes.get(&page.bytes)?;
                if crc32fast::hash(&stored) != seal.crc {
                    return Err(damaged("the checksum of a page does not match"));
                }
                let plain = unpacker.unpack(stored, self.packed[group][leaf]);
                let plain = plain.ok_or_else(|| damaged("a page does not unpack"))?;
                match &mut own {
                    Some(own) => content(&plain)
                        .filter(|_| !page.dictionary)
                        .and_then(|content| times::take(content, &page.rows, each, own))
                        .ok_or_else(|| damaged("a page has not a time for each row"))?,
                    None => checked.push((page.bytes.start, plain)),
                }
            }
        }
        if !leaves.is_empty() {
            let batch = self.batch(group, &leaves, each, Checked::new(self.meta.size, checked))?;
            let target = columns::Target {
                out: &mut out,
                group,
                catalogue: &self.catalogue,
                projection,
            };
            target.fill(&self.layout, &leaves, &batch)?;
        }
        columns::split_durations(&mut out);
        if by_row {
            for (row, parent) in out.parent.iter().enumerate() {
                if *parent != NO_ROW {
                    out.parent_id[row] = *out.span_id.get(*parent as usize).unwrap_or(&NO_ROOT);
                }
            }
        }
        Ok(out)
    }

    /// Where a column goes to, if it is one that [`times`] reads.
    fn times(&self, group: usize, leaf: usize) -> Option<&'static Part<Vec<u64>>> {
        let What::Fixed(Scope::Span, fixed) = self.layout.leaves[leaf].what else {
            return None;
        };
        let mut encodings = self.parquet().row_group(group).column(leaf).encodings();
        match &fixed.held {
            Held::U64(part) if encodings.any(|it| it == Encoding::BYTE_STREAM_SPLIT) => Some(part),
            _ => None,
        }
    }

    /// What the index knows of the rows.
    fn skeleton(
        &self,
        group: usize,
        projection: &Projection,
        each: &[Range<u32>],
    ) -> Result<SpanColumns, Error> {
        let (mut traces, mut ends_before) = (Vec::new(), Sparse::default());
        let (mut passed, mut taken) = (0, 0);
        for rows in each {
            traces.push(self.window(group, Some(rows.clone()))?.1);
            let Range { start, end } = *rows;
            if start < std::mem::replace(&mut passed, end) {
                return Err(Error::Rows { group, start, end });
            }
            if projection.has(&Column::Rest) {
                let first = self.firsts[group].1;
                let within = within(&self.ends_before, first + start..first + end);
                within.for_each(|(row, nanos)| ends_before.push(taken + row, nanos));
            }
            taken += end - start;
        }
        let mut out = columns::skeleton(&self.traces, &traces, taken as usize);
        out.resources = self.resources.clone();
        out.scopes = self.scopes.clone();
        out.ends_before = ends_before;
        Ok(out)
    }

    fn batch(
        &self,
        group: usize,
        leaves: &[usize],
        each: &[Range<u32>],
        pages: Checked,
    ) -> Result<arrow_array::RecordBatch, Error> {
        let failed = |source| Error::DataDecode { group, source };
        let ranges = each.iter().map(|it| it.start as usize..it.end as usize);
        let selection =
            RowSelection::from_consecutive_ranges(ranges, self.groups[group].rows as usize);
        let count = selection.row_count();
        let mask = ProjectionMask::leaves(self.parquet.parquet_schema(), leaves.iter().copied());
        let mut reader =
            ParquetRecordBatchReaderBuilder::new_with_metadata(pages, self.parquet.clone())
                .with_row_groups(vec![group])
                .with_projection(mask)
                .with_row_selection(selection)
                // A mask would have it read the pages between the rows, which it is not given.
                .with_row_selection_policy(RowSelectionPolicy::Selectors)
                .with_batch_size(count)
                .build()
                .map_err(failed)?;
        match reader.next() {
            Some(Ok(batch)) if batch.num_rows() == count => Ok(batch),
            Some(Err(error)) => Err(failed(error.into())),
            Some(Ok(_)) | None => Err(Error::Footer("a row group has fewer rows than it says")),
        }
    }
}

/// What some rows have, counted from the first of them.
fn within(all: &Sparse<u64>, rows: Range<u32>) -> impl Iterator<Item = (u32, u64)> {
    let place = |row| all.rows.partition_point(|known| *known < row);
    (place(rows.start)..place(rows.end)).map(move |at| (all.rows[at] - rows.start, all.values[at]))
}
