//! Decodes the pages of a [`ScanRead`] one at a time, and keeps only the rows that pass its filters.
//!
//! A filter is a verdict on each entry of one column's dictionary. The scan applies the strictest filter first. It then decodes the
//! other columns only for pages that still have rows.

use std::ops::Range;

use bytes::Bytes;
use takt_model::{SpanId, TraceId};
use takt_trace::{Column, NO_ROW, Projection, ResourceTable, SpanColumns};

use super::columns::SpanColumnFiller;
use super::decompress::{decompress_page, page_body};
use super::dictionary::{CodeDecoder, DictionaryDecoder, NULL_CODE, dictionary_strings};
use super::passing_codes::PassingCodes;
use super::projection::is_leaf_projected;
use super::scan::PlannedColumn;
use super::values::ColumnValues;
use super::{FetchedRanges, times};
use crate::extent::decompress;
use crate::index::tables;
use crate::layout::{ColumnSource, LeafColumn, LeafContent, LeafType};
use crate::scan::services::ServiceSet;
use crate::scan::{IDS_PER_CHUNK, coarse, take_rows_below};
use crate::write::PAGE_ROWS;
use crate::{Error, Extent, ScanRead, TraceDetail};

#[expect(clippy::cast_possible_truncation, reason = "a few thousand")]
const PAGE: u32 = PAGE_ROWS as u32;

/// The spans that a scan has kept.
#[derive(Debug, Default)]
pub struct ScannedSpans {
    /// The trace table has only the traces with kept spans, and only their IDs and rows: no times, sizes or roots.
    pub columns: SpanColumns,
    /// The row of each span in the stripe.
    pub rows: Vec<u32>,
    /// The number of each trace in the stripe, unless the request has [`TraceDetail::None`].
    pub traces: Vec<u32>,
}

/// A scan of fetched bytes. Add [filters](Self::add_filter), then [finish](Self::finish) it.
#[derive(Debug)]
pub struct ColumnScan<'a> {
    read: &'a ScanRead,
    index: &'a FetchedRanges,
    /// The result, which at first has only the resource and scope tables.
    out: SpanColumns,
    leaves: Vec<LeafReader<'a>>,
    /// The position in `leaves` of each filtered column, and its filter.
    filters: Vec<(usize, PassingCodes)>,
    /// Whether a filter passes no value.
    is_ruled_out: bool,
}

impl<'a> ColumnScan<'a> {
    /// `index` and `data` must have the extents of `read`. `resources` is the table of an earlier scan of the stripe with the same
    /// [resource keys](crate::ScanRequest::resource_keys), or else empty.
    ///
    /// # Errors
    /// When bytes are missing or damaged.
    pub fn new(
        read: &'a ScanRead,
        index: &'a FetchedRanges,
        data: &'a FetchedRanges,
        resources: ResourceTable,
    ) -> Result<Self, Error> {
        let leaf = |column: &'a PlannedColumn| LeafReader {
            leaf: &read.index.layout.leaves[column.leaf],
            column,
            data,
            total_rows: read.index.rows,
            skips_page: Vec::new(),
            dictionary: None,
            codes: None,
        };
        let mut this = Self {
            read,
            index,
            out: SpanColumns::default(),
            leaves: read.columns.iter().map(leaf).collect(),
            filters: Vec::new(),
            is_ruled_out: false,
        };
        let (parts, projection) = (&read.index.parts, &read.request.projection);
        if !resources.service.is_empty() {
            this.out.resources = resources;
        } else if projection.has(&Column::Resource) {
            let is_wanted = |key: &[u8]| {
                read.request
                    .resource_keys
                    .iter()
                    .any(|it| it.as_bytes() == key)
            };
            this.out.resources = tables::decode_resources(
                &this.index_part("resources", parts.resources)?,
                is_wanted,
            )?;
        }
        if projection.has(&Column::Scope) {
            this.out.scopes = tables::decode_scopes(&this.index_part("scopes", parts.scopes)?)?;
        }
        Ok(this)
    }

    /// Keeps only the rows whose value in `column` passes `test`, which gets one span for each distinct value and returns a verdict on
    /// each. Does nothing if the column has no single dictionary, so the caller must still test the kept rows. Filter a column only once.
    ///
    /// # Errors
    /// When the dictionary is damaged, or `test` fails.
    pub fn add_filter<E: From<Error>>(
        &mut self,
        column: &Column,
        test: impl FnOnce(&SpanColumns) -> Result<Vec<bool>, E>,
    ) -> Result<(), E> {
        let (only, catalogue) = (
            Projection::only([column.clone()]),
            &self.read.index.catalogue,
        );
        let mut leaves = self
            .leaves
            .iter_mut()
            .enumerate()
            .filter(|(_, it)| is_leaf_projected(it.leaf.content, &only, catalogue));
        match (leaves.next(), leaves.next()) {
            _ if self.is_ruled_out => {}
            // No span has the attribute.
            (None, _) if matches!(column, Column::Attr(_)) => {
                self.is_ruled_out =
                    test(&with_traces(SpanColumns::default(), &[(0, 1)]))? == [false]
            }
            (Some((at, reader)), None) if reader.column.dictionary.is_some() => {
                let codes = reader.all_codes()?;
                let count = u32::try_from(codes.len()).map_err(|_| reader.error())?;
                let mut values = with_traces(std::mem::take(&mut self.out), &[(0, count)]);
                reader.fill(codes, self.read, &mut values)?;
                let verdicts = test(&values)?;
                if *column == Column::Resource && verdicts.contains(&false) {
                    let passing = values
                        .resource
                        .iter()
                        .zip(&verdicts)
                        .filter(|(_, passes)| **passes);
                    let services =
                        ServiceSet::from_resources(passing.map(|(resource, _)| *resource), &values);
                    reader.skips_page = self
                        .read
                        .index
                        .page_services
                        .iter()
                        .map(|it| !it.overlaps(&services))
                        .collect();
                }
                (self.out.resources, self.out.scopes) = (values.resources, values.scopes);
                match PassingCodes::new(verdicts, reader.leaf.nullable) {
                    None => self.is_ruled_out = true,
                    Some(passing) if !passing.passes_all() => self.filters.push((at, passing)),
                    Some(_) => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Applies the filters, and decodes the remaining rows.
    ///
    /// # Errors
    /// When bytes are missing or damaged.
    pub fn finish(mut self) -> Result<ScannedSpans, Error> {
        let rows = self.filter_rows()?;
        if rows.is_empty() {
            return Ok(ScannedSpans::default());
        }
        let (index, request) = (&self.read.index, &self.read.request);
        let traces = match request.traces {
            TraceDetail::None => vec![(
                0,
                u32::try_from(rows.len()).expect("rows are u32 by construction"),
            )],
            TraceDetail::Numbers | TraceDetail::Ids => index.traces_with(&rows),
        };
        let mut out = with_traces(std::mem::take(&mut self.out), &traces);
        let traces = Vec::from_iter(traces.into_iter().map(|(trace, _)| trace));
        if request.traces == TraceDetail::Ids {
            out.traces.id = self.trace_ids(&traces)?;
        }
        if request.is_start_coarse {
            let bytes = self.index_part("coarse starts", index.parts.coarse_starts)?;
            out.start = coarse::decode_starts(&bytes, index.rows, &rows)?;
        }
        if request.is_duration_coarse {
            let bytes = self.index_part("coarse durations", index.parts.coarse_durations)?;
            out.duration = coarse::decode_durations(&bytes, index.rows, &rows)?;
        }
        for reader in &mut self.leaves {
            reader.decode_into(&rows, self.read, &mut out)?;
        }
        Ok(ScannedSpans {
            columns: out,
            rows,
            traces,
        })
    }

    /// Returns the rows that pass all filters. Each filtered column keeps the codes of those rows.
    fn filter_rows(&mut self) -> Result<Vec<u32>, Error> {
        if self.is_ruled_out {
            return Ok(Vec::new());
        }
        let (index, leaves) = (&self.read.index, &self.leaves);
        self.filters.sort_by_cached_key(|(at, passing)| {
            passing.estimate_rows(index.value_count(leaves[*at].leaf), index.rows)
        });
        let mut rows = self.read.rows.clone();
        for (at, passing) in &self.filters {
            let (kept, codes) = self.leaves[*at].filter(rows.as_deref(), passing)?;
            let select = |all: &[u32]| Vec::from_iter(kept.iter().map(|at| all[*at as usize]));
            for earlier in self.leaves.iter_mut().filter_map(|it| it.codes.as_mut()) {
                *earlier = select(earlier);
            }
            self.leaves[*at].codes = Some(codes);
            rows = rows.as_deref().map(select).or(Some(kept));
        }
        Ok(rows.unwrap_or_else(|| (0..self.read.index.rows).collect()))
    }

    fn trace_ids(&self, traces: &[u32]) -> Result<Vec<TraceId>, Error> {
        let chunk_of = |trace: &u32| *trace as usize / IDS_PER_CHUNK;
        let mut ids = Vec::with_capacity(traces.len());
        for traces in traces.chunk_by(|one, next| chunk_of(one) == chunk_of(next)) {
            let chunk = self.index_part(
                "traces",
                self.read.index.parts.trace_ids[chunk_of(&traces[0])],
            )?;
            for trace in traces {
                let id = chunk.as_chunks().0.get(*trace as usize % IDS_PER_CHUNK);
                ids.push(TraceId(*id.ok_or_else(|| {
                    Error::corrupt_index("traces", "an ID is missing")
                })?));
            }
        }
        Ok(ids)
    }

    fn index_part(&self, name: &'static str, extent: Extent) -> Result<Vec<u8>, Error> {
        decompress(name, &self.index.get(&extent.range())?)
    }
}

/// Adds rows without values to `out`, which must have none. `traces` has the number of each trace, and how many rows it gets.
fn with_traces(mut out: SpanColumns, traces: &[(u32, u32)]) -> SpanColumns {
    out.traces.spans = traces.iter().map(|(_, spans)| *spans).collect();
    out.trace
        .reserve_exact(out.traces.spans.iter().sum::<u32>() as usize);
    out.traces.last_row.reserve_exact(traces.len());
    let mut end = 0;
    for (ordinal, spans) in (0..).zip(&out.traces.spans) {
        end += spans;
        out.trace.resize(end as usize, ordinal);
        out.traces.last_row.push(end.wrapping_sub(1));
    }
    out.traces.id = vec![TraceId::default(); traces.len()];
    out.traces.root = vec![NO_ROW; traces.len()];
    out.clustered = true;
    out
}

/// Reads the pages of one leaf column.
#[derive(Debug)]
struct LeafReader<'a> {
    leaf: &'a LeafColumn,
    column: &'a PlannedColumn,
    data: &'a FetchedRanges,
    total_rows: u32,
    /// Whether each page is known to have no row that passes the column's filter. May be empty.
    skips_page: Vec<bool>,
    /// The body of the dictionary page, once it is decompressed.
    dictionary: Option<Bytes>,
    /// The codes of the remaining rows, once the column is filtered.
    codes: Option<Vec<u32>>,
}

/// A decompressed data page.
struct DataPage<'a> {
    body: &'a [u8],
    rows: u32,
    /// The number of selected rows in earlier pages.
    position: usize,
    /// The selected rows of the stripe that are in this page, or `None` if all of its rows are selected.
    selected: Option<&'a [u32]>,
}

impl DataPage<'_> {
    /// Appends the values of the selected rows to `out`. `values` has one for each row of the page.
    fn append_selected<T: Copy>(&self, values: &[T], out: &mut Vec<T>) {
        match self.selected {
            None => out.extend_from_slice(values),
            Some(rows) => out.extend(rows.iter().map(|row| values[*row as usize % PAGE_ROWS])),
        }
    }
}

impl LeafReader<'_> {
    /// Returns each code of the dictionary, followed by [`NULL_CODE`] if the column is nullable.
    fn all_codes(&mut self) -> Result<Vec<u32>, Error> {
        let dictionary = self.dictionary()?;
        let fixed = |size: usize| (dictionary.len() / size, dictionary.len() / size * size);
        let (count, bytes) = match self.leaf.leaf_type {
            LeafType::Text => dictionary_strings(&dictionary)
                .fold((0, 0), |(count, bytes), text| {
                    (count + 1, bytes + size_of::<u32>() + text.len())
                }),
            LeafType::U8 | LeafType::U32 => fixed(4),
            LeafType::U64 | LeafType::I64 | LeafType::F64 => fixed(8),
            LeafType::Id(_) | LeafType::Bool => return Err(self.error()),
        };
        if bytes != dictionary.len() || count == 0 && !self.leaf.nullable {
            return Err(self.error());
        }
        Ok((0..)
            .take(count)
            .chain(self.leaf.nullable.then_some(NULL_CODE))
            .collect())
    }

    /// Returns the positions among `rows` of those whose code passes, and their codes.
    fn filter(
        &self,
        rows: Option<&[u32]>,
        passing: &PassingCodes,
    ) -> Result<(Vec<u32>, Vec<u32>), Error> {
        let (mut kept, mut kept_codes) = (Vec::new(), Vec::new());
        let (mut decoder, mut selected, mut buffer) =
            (CodeDecoder::default(), Vec::new(), [0; PAGE_ROWS]);
        self.for_each_page(rows, |page| {
            let mut codes = decoder.decode_rows(page.body, self.leaf.nullable, page.rows)?;
            if page.selected.is_some() {
                selected.clear();
                page.append_selected(codes, &mut selected);
                codes = &selected;
            }
            let passing = passing.positions(codes, &mut buffer)?;
            let first = u32::try_from(page.position).ok()?;
            kept.extend(passing.iter().map(|at| first + at));
            kept_codes.extend(passing.iter().map(|at| codes[*at as usize]));
            Some(())
        })?;
        Ok((kept, kept_codes))
    }

    /// Stores the values of `rows` in `out`.
    fn decode_into(
        &mut self,
        rows: &[u32],
        read: &ScanRead,
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        if let Some(codes) = self.codes.take() {
            return self.fill(codes, read, out);
        }
        let source = match self.leaf.content {
            LeafContent::Fixed(_, fixed) => Some(&fixed.source),
            LeafContent::Attr(..) | LeafContent::Overflow(_) => None,
        };
        match source {
            Some(ColumnSource::U64(field)) => {
                let (values, mut of_page) = ((field.of_mut)(out), Vec::new());
                values.reserve_exact(rows.len());
                self.for_each_page(Some(rows), |page| {
                    let all = 0..page.rows;
                    of_page.clear();
                    times::decode_page(page.body, &all, std::slice::from_ref(&all), &mut of_page)?;
                    page.append_selected(&of_page, values);
                    Some(())
                })
            }
            Some(ColumnSource::SpanIds(field)) => {
                let mut ids = Vec::with_capacity(rows.len());
                self.for_each_page(Some(rows), |page| {
                    page.append_selected(
                        page.body.as_chunks().0.get(..page.rows as usize)?,
                        &mut ids,
                    );
                    Some(())
                })?;
                *(field.of_mut)(out) = ids.into_iter().map(SpanId).collect();
                Ok(())
            }
            _ => {
                let (mut codes, mut decoder) =
                    (Vec::with_capacity(rows.len()), CodeDecoder::default());
                self.for_each_page(Some(rows), |page| {
                    page.append_selected(
                        decoder.decode_rows(page.body, self.leaf.nullable, page.rows)?,
                        &mut codes,
                    );
                    Some(())
                })?;
                self.fill(codes, read, out)
            }
        }
    }

    /// Stores the values of `codes`, one for each row, in `out`.
    fn fill(
        &mut self,
        codes: Vec<u32>,
        read: &ScanRead,
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        let values = DictionaryDecoder::from_codes(self.dictionary()?, self.leaf.nullable, codes);
        let mut filler = SpanColumnFiller {
            out,
            catalogue: &read.index.catalogue,
            projection: &read.request.projection,
            stored_parents: &mut Vec::new(),
        };
        filler
            .fill_leaf(self.leaf, ColumnValues::Dictionary(values))
            .map_err(|_| self.error())
    }

    fn dictionary(&mut self) -> Result<Bytes, Error> {
        if self.dictionary.is_none() {
            self.dictionary = self
                .column
                .dictionary
                .as_ref()
                .and_then(|it| self.page_body(it));
        }
        self.dictionary.clone().ok_or_else(|| self.error())
    }

    /// Calls `visit` with each page that has some of the ascending `rows`. `visit` returns `None` for a malformed page.
    fn for_each_page(
        &self,
        mut rows: Option<&[u32]>,
        mut visit: impl FnMut(&DataPage<'_>) -> Option<()>,
    ) -> Result<(), Error> {
        let mut selected_so_far = 0;
        for (page, (first, bytes)) in (0..self.total_rows)
            .step_by(PAGE_ROWS)
            .zip(&self.column.pages)
            .enumerate()
        {
            let count = PAGE.min(self.total_rows - first);
            let selected = rows
                .as_mut()
                .map(|rows| take_rows_below(rows, first + count));
            let position = selected_so_far;
            selected_so_far += selected.map_or(count as usize, <[u32]>::len);
            if selected_so_far == position || self.skips_page.get(page) == Some(&true) {
                continue;
            }
            let selected = selected.filter(|it| it.len() < count as usize);
            let visited = self.page_body(bytes).and_then(|body| {
                visit(&DataPage {
                    body: &body,
                    rows: count,
                    position,
                    selected,
                })
            });
            visited.ok_or_else(|| self.error())?;
        }
        Ok(())
    }

    fn page_body(&self, bytes: &Range<u64>) -> Option<Bytes> {
        page_body(&decompress_page(
            self.data.get(bytes).ok()?,
            self.column.is_compressed,
        )?)
    }

    fn error(&self) -> Error {
        Error::Data {
            column: self.leaf.name.clone(),
            group: 0,
            why: "a page cannot be decoded",
        }
    }
}
