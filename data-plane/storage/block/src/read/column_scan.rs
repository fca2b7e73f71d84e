//! Decodes a [planned read](ScanRead). It filters first, and decodes the other columns only for the
//! rows that remain.
//!
//! A condition on one dictionary-encoded column is tested once for each distinct value. The scan
//! then compares codes, beginning with the strictest condition.

use takt_model::SpanId;
use takt_trace::{Column, NO_ROW, Projection, SpanColumns, SparseColumn};

use super::fill::{self, SpanFiller};
use super::leaf::{LeafReader, LeafValues};
use super::passing_codes::PassingCodes;
use super::plan::{PlannedContent, PlannedKey, PlannedLeaf, Tables};
use super::request::attribute_columns;
use super::rows::RowSelection;
use super::tables::{PLACEHOLDER_PARENT, TableReader, add_traces};
use crate::index::column_directory::AttributeScope;
use crate::scan::rare_values;
use crate::scan::services::ServiceSet;
use crate::{BlockTraceTable, Error, FetchedRanges, ScanRead, ScanRequest, TraceDetail};

const MALFORMED_PAGE: &str = "a page cannot be decoded";

/// The spans that a scan has kept.
#[derive(Debug, Default)]
pub struct ScannedSpans {
    /// The trace table has only the traces with kept spans. It has their times, sizes and roots
    /// only after [`add_trace_details`](Self::add_trace_details).
    pub columns: SpanColumns,
    /// The row of each span in the row group.
    pub rows: Vec<u32>,
    /// The number of each trace in the stripe, unless the request has [`TraceDetail::None`].
    pub traces: Vec<u32>,
    /// The number of the stripe's rows that precede the row group.
    first_row: u32,
}

impl ScannedSpans {
    /// Sets the ID, times and size of each trace to those of all its spans in the stripe, and its
    /// root if that span was kept.
    ///
    /// # Errors
    /// When `table` lacks one of the traces.
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    pub fn add_trace_details(&mut self, table: &BlockTraceTable) -> Result<(), Error> {
        if self
            .traces
            .last()
            .is_some_and(|it| *it as usize >= table.len())
        {
            return Err(Error::Traces("their number does not match the metadata"));
        }

        let out = &mut self.columns.traces;
        let numbers = || self.traces.iter().map(|trace| *trace as usize);
        out.id = numbers().map(|at| table.ids()[at]).collect();
        out.start = numbers().map(|at| table.start[at]).collect();
        out.end = numbers().map(|at| table.end[at]).collect();
        out.bytes = numbers().map(|at| table.bytes[at]).collect();

        let mut first = 0;
        for ((at, spans), root) in numbers().zip(&out.spans).zip(&mut out.root) {
            let rows = &self.rows[first..first + *spans as usize];
            let row = table.first[at].saturating_add(table.root[at]);
            let found = rows.binary_search(&row.wrapping_sub(self.first_row));

            *root = found.map_or(NO_ROW, |within| (first + within) as u32);
            first += rows.len();
        }
        Ok(())
    }
}

/// A scan of fetched bytes. [Filter](Self::filter) it, then [finish](Self::finish) it.
#[derive(Debug)]
pub struct ColumnScan<'a> {
    read: &'a ScanRead,
    tables: TableReader<'a>,
    leaves: Vec<LeafReader<'a>>,
    selection: RowSelection,
    /// For each leaf that was filtered, the codes of the selected rows.
    codes: Vec<Option<Vec<u32>>>,
    /// The resource and scope tables, without spans.
    shared: SpanColumns,
}

/// A condition on the codes of one leaf.
struct CodeFilter {
    leaf: usize,
    passing: PassingCodes,
    /// The services that can pass, if the condition is on resources.
    services: Option<ServiceSet>,
}

impl<'a> ColumnScan<'a> {
    /// `index` and `data` must have the verified extents of `read`.
    ///
    /// # Errors
    /// When bytes are missing or damaged.
    pub fn new(
        read: &'a ScanRead,
        index: &'a FetchedRanges,
        data: &'a FetchedRanges,
    ) -> Result<Self, Error> {
        let tables = TableReader { read, index };
        let leaves = read.leaves.iter().map(|leaf| LeafReader::new(leaf, data));

        Ok(Self {
            read,
            tables,
            leaves: leaves.collect(),
            selection: read.selection(),
            codes: vec![None; read.leaves.len()],
            shared: tables.resources_and_scopes()?,
        })
    }

    /// Drops the rows that fail a condition, where that costs less than decoding them. The caller
    /// must still test the kept rows.
    ///
    /// Each condition must depend only on a span's own values, in columns and keys that the read
    /// names. `test` gets the number of a condition and some spans, and returns those that pass.
    ///
    /// # Errors
    /// When bytes are missing or damaged, or `test` fails.
    pub fn filter<E: From<Error>>(
        &mut self,
        conditions: &[&ScanRequest],
        mut test: impl FnMut(usize, &SpanColumns) -> Result<Vec<u32>, E>,
    ) -> Result<(), E> {
        let mut on_codes = Vec::new();
        let mut on_sparse_columns = Vec::new();

        for (number, condition) in conditions.iter().enumerate() {
            let columns = self.read.resolve(condition);
            let leaves = self.leaves_of(&columns);
            let has_rare_keys = self.rare_keys_of(&columns).next().is_some();
            let test = |spans: &SpanColumns| test(number, spans);

            match leaves[..] {
                _ if self.selection.len() == 0 => return Ok(()),
                _ if columns == Projection::only([Column::IsRoot]) => self.filter_roots(test)?,
                [leaf] if self.can_filter_codes(leaf, &columns) && !has_rare_keys => {
                    on_codes.extend(self.test_dictionary(leaf, test)?);
                }
                _ if is_sparse(&columns) => on_sparse_columns.push((number, columns)),
                _ => {}
            }
        }

        on_codes.sort_by_cached_key(|filter: &CodeFilter| {
            let values = self.leaves[filter.leaf].leaf.value_count as u64;
            filter.passing.estimate_rows(values, self.read.source.rows)
        });
        for filter in &on_codes {
            self.filter_codes(filter)?;
        }

        for (number, columns) in on_sparse_columns {
            if self.selection.len() > 0 {
                let mut spans = self.new_spans(self.selection.len());
                self.fill(&columns, &mut spans)?;
                let passing = test(number, &spans)?;
                self.restore_tables(spans);
                self.keep(passing);
            }
        }
        Ok(())
    }

    /// Whether `columns` consist of one leaf with codes, which has a value in a selected row. The
    /// dictionary of any other leaf was not fetched.
    fn can_filter_codes(&self, leaf: usize, columns: &Projection) -> bool {
        let reader = &self.leaves[leaf];
        let mut pages = reader.leaf.stored.pages_with_values(&self.selection);
        let has_other_column = [
            Column::Start,
            Column::Duration,
            Column::IsRoot,
            Column::Parent,
        ]
        .iter()
        .any(|column| columns.has(column));

        reader.has_codes()
            && !matches!(reader.leaf.content, PlannedContent::Overflow)
            && !has_other_column
            && pages.next().is_some()
    }

    fn filter_roots<E: From<Error>>(
        &mut self,
        test: impl FnOnce(&SpanColumns) -> Result<Vec<u32>, E>,
    ) -> Result<(), E> {
        let Some(roots) = self.tables.roots()? else {
            return Ok(());
        };

        let mut spans = self.new_spans(2);
        spans.parent_id = vec![PLACEHOLDER_PARENT, SpanId::default()];
        let passing = test(&spans)?;
        self.restore_tables(spans);

        let passes = [passing.contains(&0), passing.contains(&1)];
        let positions = if passes == [false, true] {
            let rows = roots.rows().into_iter();
            rows.filter_map(|row| self.selection.position(row))
                .collect()
        } else {
            let is_root = |at: &u32| roots.contains(self.selection.row(*at));
            let positions = (0..).take(self.selection.len());
            positions
                .filter(|at| passes[usize::from(is_root(at))])
                .collect()
        };
        self.keep(positions);
        Ok(())
    }

    /// Tests each distinct value of a leaf. Returns `None` if the verdicts decide all rows.
    fn test_dictionary<E: From<Error>>(
        &mut self,
        leaf: usize,
        test: impl FnOnce(&SpanColumns) -> Result<Vec<u32>, E>,
    ) -> Result<Option<CodeFilter>, E> {
        let planned = self.leaves[leaf].leaf;
        let codes = self.leaves[leaf].all_codes();
        let codes = codes.ok_or_else(|| self.error(planned, MALFORMED_PAGE))?;
        let mut verdicts = vec![false; codes.len()];

        let mut spans = self.new_spans(codes.len());
        let values = self.leaves[leaf].values_of(codes);
        self.fill_leaf(planned, values, &mut SpanFiller::new(&mut spans))?;
        let passing = test(&spans)?;
        for code in &passing {
            verdicts[*code as usize] = true;
        }

        let services = (planned.column() == Some(&Column::Resource)).then(|| {
            let resources = passing.iter().map(|code| spans.resource[*code as usize]);
            ServiceSet::from_resources(resources, &spans)
        });
        self.restore_tables(spans);

        let Some(passing) = PassingCodes::new(verdicts, planned.is_nullable) else {
            self.keep(Vec::new());
            return Ok(None);
        };
        Ok((!passing.passes_all()).then_some(CodeFilter {
            leaf,
            passing,
            services,
        }))
    }

    fn filter_codes(&mut self, filter: &CodeFilter) -> Result<(), Error> {
        let may_pass = |page: usize| match (&self.read.source.tables, &filter.services) {
            (Tables::Stored(index), Some(services)) => {
                let of_page = index.page_services.get(page);
                of_page.is_none_or(|it| it.overlaps(services))
            }
            _ => true,
        };

        let reader = &self.leaves[filter.leaf];
        let passing = reader.filter(&self.selection, &filter.passing, may_pass);
        let passing = passing.ok_or_else(|| self.error(reader.leaf, MALFORMED_PAGE))?;

        self.keep(passing.positions);
        self.codes[filter.leaf] = Some(passing.codes);
        Ok(())
    }

    /// Keeps only the selected rows at the ascending `positions`.
    fn keep(&mut self, mut positions: Vec<u32>) {
        for codes in self.codes.iter_mut().flatten() {
            *codes = positions.iter().map(|at| codes[*at as usize]).collect();
        }

        if let Some(rows) = self.selection.listed() {
            for position in &mut positions {
                *position = rows[*position as usize];
            }
        }
        self.selection = RowSelection::new(self.read.source.rows, Some(positions));
    }

    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    fn drop_excluded_rows(&mut self) {
        let excluded = self.read.rows.excluded.iter();
        let excluded = Vec::from_iter(excluded.filter_map(|row| self.selection.position(*row)));
        if excluded.is_empty() {
            return;
        }

        let mut kept = Vec::with_capacity(self.selection.len());
        let mut next = 0;
        for position in excluded {
            kept.extend(next..position);
            next = position + 1;
        }
        kept.extend(next..self.selection.len() as u32);
        self.keep(kept);
    }

    /// Decodes the remaining rows.
    ///
    /// # Errors
    /// When bytes are missing or damaged.
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    pub fn finish(mut self) -> Result<ScannedSpans, Error> {
        self.drop_excluded_rows();

        let request = &self.read.request;
        let mut out = std::mem::take(&mut self.shared);
        if self.selection.len() == 0 {
            return Ok(ScannedSpans {
                columns: out,
                ..ScannedSpans::default()
            });
        }

        let mut traces = Vec::new();
        if request.traces == TraceDetail::None && !request.projection.has(&Column::Parent) {
            add_traces(&mut out, vec![self.selection.len() as u32]);
        } else {
            let counts = self.read.trace_bounds().count_rows(self.selection.listed());
            let sizes;
            (traces, sizes) = counts.into_iter().unzip();
            add_traces(&mut out, sizes);
        }
        if request.traces == TraceDetail::Ids {
            out.traces.id = self.tables.trace_ids(&traces)?;
        }
        if self.read.has_end_times() {
            out.ends_before = self.tables.end_times(&self.selection)?;
        }
        if self.read.has_extra_fields() {
            self.tables.fill_extra_fields(&self.selection, &mut out)?;
        }

        let parents = self.fill(&request.projection, &mut out)?;
        self.fill_parents(parents, &traces, &mut out)?;
        fill::fix_negative_durations(&mut out);
        if request.has_whole_resources {
            self.tables.complete_resources(&mut out)?;
        }

        let rows = self.selection.into_rows();
        self.tables.fill_coarse_columns(&rows, &mut out)?;
        Ok(ScannedSpans {
            columns: out,
            rows,
            traces,
            first_row: match self.read.source.tables {
                Tables::Stored(_) => 0,
                Tables::Loaded { first_row, .. } => first_row,
            },
        })
    }

    /// Decodes the leaves and rare attributes of `columns` for the selected rows.
    fn fill(
        &mut self,
        columns: &Projection,
        out: &mut SpanColumns,
    ) -> Result<fill::StoredParents, Error> {
        let mut filler = SpanFiller::new(out);
        let with_all_attributes = self.read.rows.with_all_attributes.as_ref().map(|rows| {
            let kept = rows.iter().copied();
            let kept = kept.filter(|row| self.selection.position(*row).is_some());
            RowSelection::new(self.read.source.rows, Some(kept.collect()))
        });
        let selection_for = |is_unnamed: bool| with_all_attributes.as_ref().filter(|_| is_unnamed);

        for at in self.leaves_of(columns) {
            let reader = &self.leaves[at];
            let values = match (self.codes[at].take(), selection_for(reader.leaf.is_unnamed)) {
                (Some(codes), _) => reader.values_of(codes),
                (None, None) => reader.decode(&self.selection),
                (None, Some(subset)) => reader.decode(subset).and_then(|mut values| {
                    for position in &mut values.positions {
                        *position = self.selection.position(subset.row(*position))?;
                    }
                    Some(values)
                }),
            };
            self.fill_leaf(reader.leaf, values, &mut filler)?;
        }

        for key in self.rare_keys_of(columns) {
            let Some(values) = &key.values else {
                continue;
            };
            let bytes = values.load(self.tables.index)?;
            let subset = selection_for(key.is_unnamed);
            let position = |row: u32| {
                let is_wanted = subset.is_none_or(|it| it.position(row).is_some());
                self.selection.position(row).filter(|_| is_wanted)
            };

            let column = if key.scope == AttributeScope::Span {
                rare_values::decode(&bytes, position)?
            } else {
                let item = |row, element| filler.list_item(key.scope, position(row)?, element);
                rare_values::decode_in_list(&bytes, item)?
            };
            filler.add_rare_values(key.scope, &key.name, column);
        }
        Ok(filler.parents)
    }

    fn fill_leaf(
        &self,
        leaf: &PlannedLeaf,
        values: Option<LeafValues>,
        filler: &mut SpanFiller<'_>,
    ) -> Result<(), Error> {
        let values = values.ok_or_else(|| self.error(leaf, MALFORMED_PAGE))?;
        let filled = filler.fill_leaf(leaf, values, &self.read.rare_keys);
        filled.map_err(|reason| self.error(leaf, reason))
    }

    /// Converts the stored positions of parents to rows of `out`, and adds the omitted parent IDs.
    fn fill_parents(
        &self,
        stored: fill::StoredParents,
        traces: &[u32],
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        let Some(leaf) = self.leaf_of(&Column::Parent) else {
            return Ok(());
        };
        let derives_ids = self.read.source.omits_parent_ids && !out.parent_id.is_empty();
        let bounds = self.read.trace_bounds();

        let mut with_ids = stored.with_ids.into_iter().peekable();
        let mut unselected = SparseColumn::default();
        out.parent = vec![NO_ROW; out.len()];
        for (span, within) in stored.positions.iter() {
            let at = span as usize;
            let rows = bounds.rows(traces[out.trace[at] as usize]);
            if within as usize >= rows.len() {
                let reason = "a span's parent refers to a row outside its trace";
                return Err(self.error(leaf.leaf, reason));
            }
            let parent = self.selection.position(rows.start + within);
            out.parent[at] = parent.unwrap_or(NO_ROW);

            while with_ids.next_if(|it| *it < span).is_some() {}
            if derives_ids && with_ids.peek() != Some(&span) {
                match parent {
                    _ if out.span_id.is_empty() => out.parent_id[at] = PLACEHOLDER_PARENT,
                    Some(parent) => out.parent_id[at] = out.span_id[parent as usize],
                    None => unselected.push(span, rows.start + within),
                }
            }
        }

        self.fill_unselected_parent_ids(&unselected, out)
    }

    /// Sets the parent IDs of spans whose parents are not selected. `parents` has their rows.
    fn fill_unselected_parent_ids(
        &self,
        parents: &SparseColumn<u32>,
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        let Some(reader) = self
            .leaf_of(&Column::SpanId)
            .filter(|_| !parents.is_empty())
        else {
            return Ok(());
        };

        let mut rows = parents.values.clone();
        rows.sort_unstable();
        rows.dedup();
        let selection = RowSelection::new(self.read.source.rows, Some(rows));
        let ids = reader.decode(&selection);
        let ids = ids.and_then(|it| it.values.into_ids(SpanId));
        let ids = ids.ok_or_else(|| self.error(reader.leaf, MALFORMED_PAGE))?;

        for (span, row) in parents.iter() {
            if let Some(at) = selection.position(row) {
                out.parent_id[span as usize] = ids[at as usize];
            }
        }
        Ok(())
    }

    fn leaf_of(&self, column: &Column) -> Option<&LeafReader<'a>> {
        let mut leaves = self.leaves.iter();
        leaves.find(|reader| reader.leaf.column() == Some(column))
    }

    /// Returns the indexes of the leaves that have values of `columns`.
    fn leaves_of(&self, columns: &Projection) -> Vec<usize> {
        let is_needed = |leaf: &PlannedLeaf| match &leaf.content {
            PlannedContent::Fixed(fixed) => fixed.part_of.iter().any(|it| columns.has(it)),
            PlannedContent::Attribute(key, _) => has_attribute(columns, leaf.scope, key),
            PlannedContent::Overflow => {
                let mut keys = self.rare_keys_of(columns);
                keys.any(|key| key.scope == leaf.scope)
            }
        };

        let leaves = self.read.leaves.iter().enumerate();
        leaves
            .filter_map(|(at, leaf)| is_needed(leaf).then_some(at))
            .collect()
    }

    fn rare_keys_of<'p>(
        &self,
        columns: &'p Projection,
    ) -> impl Iterator<Item = &'a PlannedKey> + use<'a, 'p> {
        let keys = self.read.rare_keys.iter();
        keys.filter(|key| has_attribute(columns, key.scope, &key.name))
    }

    /// Returns `count` spans of one trace without values. They take the resource and scope tables
    /// until [`restore_tables`](Self::restore_tables).
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    fn new_spans(&mut self, count: usize) -> SpanColumns {
        let mut spans = std::mem::take(&mut self.shared);
        add_traces(&mut spans, vec![count as u32]);
        spans
    }

    fn restore_tables(&mut self, spans: SpanColumns) {
        self.shared.resources = spans.resources;
        self.shared.scopes = spans.scopes;
    }

    fn error(&self, leaf: &PlannedLeaf, why: &'static str) -> Error {
        Error::Data {
            column: leaf.name(),
            group: self.read.source.group,
            why,
        }
    }
}

fn has_attribute(columns: &Projection, scope: AttributeScope, key: &str) -> bool {
    columns.has(&attribute_columns(scope, key)[0])
}

/// Whether most spans usually lack a value in each of `columns`.
fn is_sparse(columns: &Projection) -> bool {
    let Projection::Only(columns) = columns else {
        return false;
    };

    columns.iter().all(|column| {
        matches!(
            column,
            Column::StatusMessage
                | Column::Attr(_)
                | Column::Events
                | Column::EventAttr(_)
                | Column::Links
                | Column::LinkAttr(_)
        )
    })
}
