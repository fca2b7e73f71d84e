//! Fills the parts of span columns that come from a block's index: the tables of traces, resources
//! and scopes, and the coarse columns.

use takt_model::{SpanId, TraceId};
use takt_trace::{Column, NO_ROW, ResourceTable, SpanColumns, SparseColumn};

use super::plan::{PlannedKey, Tables};
use super::rows::RowSelection;
use crate::codec::ByteReader;
use crate::extent::decompress;
use crate::index::extra_fields::ExtraFields;
use crate::index::{IndexSection, tables};
use crate::scan::{IDS_PER_CHUNK, coarse};
use crate::{Error, Extent, FetchedRanges, ScanRead};

/// A nonzero stand-in for a parent ID, if a read needs to know only which spans are roots.
pub(super) const PLACEHOLDER_PARENT: SpanId = SpanId([u8::MAX; 8]);

/// Decodes the fetched parts of a block's index, or copies them from an opened block.
#[derive(Debug, Clone, Copy)]
pub(super) struct TableReader<'a> {
    pub(super) read: &'a ScanRead,
    pub(super) index: &'a FetchedRanges,
}

impl TableReader<'_> {
    /// Returns columns without spans that have the scopes, and the resources with the attributes
    /// that the request names.
    pub(super) fn resources_and_scopes(self) -> Result<SpanColumns, Error> {
        let mut out = SpanColumns::default();

        match &self.read.source.tables {
            Tables::Loaded { tables, .. } => {
                out.resources.service.clone_from(&tables.resources.service);
                out.resources.services = tables.resources.services.clone();
                out.scopes = tables.scopes.clone();
            }
            Tables::Stored(index) => {
                if self.read.has_resources() {
                    let bytes = self.part("resources", index.parts.services)?;
                    out.resources =
                        tables::read_services(&mut ByteReader::new("resources", &bytes))?;
                }
                if self.read.request.projection.has(&Column::Scope) {
                    out.scopes = tables::decode_scopes(&self.part("scopes", index.parts.scopes)?)?;
                }
            }
        }

        for key in self.read.resource_keys.iter().filter(|key| !key.is_unnamed) {
            self.add_resource_key(key, &|_| true, &mut out.resources)?;
        }
        Ok(out)
    }

    /// Adds the other fields of the resources that the spans of `out` have.
    pub(super) fn complete_resources(self, out: &mut SpanColumns) -> Result<(), Error> {
        let table = &mut out.resources;
        let mut is_used = vec![false; table.service.len()];
        for resource in &out.resource {
            is_used[*resource as usize] = true;
        }

        for key in self.read.resource_keys.iter().filter(|key| key.is_unnamed) {
            self.add_resource_key(key, &|resource| is_used[resource], table)?;
        }

        match &self.read.source.tables {
            Tables::Loaded { tables, .. } => {
                table.dropped_attributes = tables.resources.dropped_attributes.clone();
                table.schema_url = tables.resources.schema_url.clone();
                table.schema_urls = tables.resources.schema_urls.clone();
                Ok(())
            }
            Tables::Stored(index) => {
                let bytes = self.part("resources", index.parts.resource_details)?;
                tables::read_resource_details(ByteReader::new("resources", &bytes), table)
            }
        }
    }

    fn add_resource_key(
        self,
        key: &PlannedKey,
        is_needed: &dyn Fn(usize) -> bool,
        table: &mut ResourceTable,
    ) -> Result<(), Error> {
        let column = match (&key.values, &self.read.source.tables) {
            (Some(values), _) => {
                let bytes = values.load(self.index)?;
                let count = table.service.len();
                let position =
                    |row: u32| ((row as usize) < count && is_needed(row as usize)).then_some(row);
                Some(tables::read_key_column(
                    &mut ByteReader::new("resources", &bytes),
                    &position,
                )?)
            }
            (None, Tables::Loaded { tables, .. }) => {
                tables.resources.attrs.column(&key.name).cloned()
            }
            (None, Tables::Stored(_)) => None,
        };

        let column =
            column.ok_or_else(|| Error::corrupt_index("resources", "an attribute is missing"))?;
        if !column.is_empty() {
            *table.attrs.column_mut(&key.name) = column;
        }
        Ok(())
    }

    /// Returns the IDs of the ascending `traces`.
    pub(super) fn trace_ids(self, traces: &[u32]) -> Result<Vec<TraceId>, Error> {
        let index = match &self.read.source.tables {
            Tables::Stored(index) => index,
            Tables::Loaded { tables, .. } => {
                let ids = tables.traces.ids();
                return Ok(traces.iter().map(|trace| ids[*trace as usize]).collect());
            }
        };

        let chunk_of = |trace: &u32| *trace as usize / IDS_PER_CHUNK;
        let mut ids = Vec::with_capacity(traces.len());
        for traces in traces.chunk_by(|one, next| chunk_of(one) == chunk_of(next)) {
            let chunk = self.part("traces", index.parts.trace_ids[chunk_of(&traces[0])])?;
            for trace in traces {
                let id = chunk.as_chunks().0.get(*trace as usize % IDS_PER_CHUNK);
                let id = id.ok_or_else(|| Error::corrupt_index("traces", "an ID is missing"))?;
                ids.push(TraceId(*id));
            }
        }
        Ok(ids)
    }

    /// Returns the end time corrections of the selected rows.
    pub(super) fn end_times(self, selection: &RowSelection) -> Result<SparseColumn<u64>, Error> {
        let stored;
        let (all, first_row) = match &self.read.source.tables {
            Tables::Loaded {
                tables, first_row, ..
            } => (&tables.ends_before, *first_row),
            Tables::Stored(index) => {
                let bytes = self.part("ends", index.parts.ends)?;
                stored = tables::decode_end_time_corrections(&bytes, self.read.source.rows)?;
                (&stored, 0)
            }
        };

        let mut selected = SparseColumn::default();
        for (row, nanos) in all.iter() {
            let row = row.checked_sub(first_row);
            if let Some(position) = row.and_then(|row| selection.position(row)) {
                selected.push(position, nanos);
            }
        }
        Ok(selected)
    }

    /// Adds the types of the selected rows to `out`, and the entity references of its resources.
    pub(super) fn fill_extra_fields(
        self,
        selection: &RowSelection,
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        match &self.read.source.tables {
            Tables::Loaded {
                tables, first_row, ..
            } => tables.extra_fields.fill(selection, *first_row, out),
            Tables::Stored(index) => {
                if let Some(extent) = index.parts.extra_fields {
                    let bytes = self.part(IndexSection::ExtraFields.name(), extent)?;
                    let resources = out.resources.service.len();
                    let fields = ExtraFields::decode(&bytes, self.read.source.rows, resources)?;
                    fields.fill(selection, 0, out);
                }
            }
        }
        Ok(())
    }

    /// Returns the bit set of the root spans, if the read has that column.
    pub(super) fn roots(self) -> Result<Option<coarse::Roots>, Error> {
        match &self.read.source.tables {
            Tables::Stored(index) if self.read.has_coarse_roots() => {
                let bytes = self.part("roots", index.parts.roots)?;
                coarse::Roots::new(&bytes, self.read.source.rows).map(Some)
            }
            Tables::Stored(_) | Tables::Loaded { .. } => Ok(None),
        }
    }

    /// Fills the coarse columns of the read for the ascending `rows`.
    pub(super) fn fill_coarse_columns(
        self,
        rows: &[u32],
        out: &mut SpanColumns,
    ) -> Result<(), Error> {
        let Tables::Stored(index) = &self.read.source.tables else {
            return Ok(());
        };
        let total = self.read.source.rows;

        if self.read.request.is_start_coarse {
            let bytes = self.part("coarse starts", index.parts.coarse_starts)?;
            out.start = coarse::decode_starts(&bytes, total, rows)?;
        }
        if self.read.request.has_coarse_durations() {
            let powers = self.part("coarse durations", index.parts.coarse_durations)?;
            let fractions = match index.parts.fine_durations {
                Some(extent) if self.read.request.has_fine_durations() => {
                    Some(self.part("fine durations", extent)?)
                }
                _ => None,
            };
            out.duration = coarse::decode_durations(&powers, fractions.as_deref(), total, rows)?;
        }
        if let Some(roots) = self.roots()? {
            let ids = [PLACEHOLDER_PARENT, SpanId::default()];
            let id = |row: &u32| ids[usize::from(roots.contains(*row))];
            out.parent_id = rows.iter().map(id).collect();
        }
        Ok(())
    }

    fn part(self, name: &'static str, extent: Extent) -> Result<Vec<u8>, Error> {
        decompress(name, &self.index.get(&extent.range())?)
    }
}

/// Adds rows without values to `out`, which must have none. `sizes` has the rows of each trace.
pub(super) fn add_traces(out: &mut SpanColumns, sizes: Vec<u32>) {
    // Zeroed memory is not touched, so the rows of the first trace cost nothing.
    out.trace = vec![0; sizes.iter().sum::<u32>() as usize];
    out.traces.last_row.reserve_exact(sizes.len());

    let mut end = 0;
    for (ordinal, spans) in (0..).zip(&sizes) {
        if ordinal > 0 {
            out.trace[end as usize..(end + spans) as usize].fill(ordinal);
        }
        end += spans;
        out.traces.last_row.push(end.wrapping_sub(1));
    }

    out.traces.id = vec![TraceId::default(); sizes.len()];
    out.traces.root = vec![NO_ROW; sizes.len()];
    out.traces.spans = sizes;
    out.clustered = true;
}
