//! Plans which parts of a row group a read fetches and decodes.
//!
//! The locations come from the stripe's [scan index](ScanIndex), or from the index and footer of an
//! [opened block](crate::NativeBlock). A [`ColumnScan`](crate::ColumnScan) decodes both alike.

use std::sync::Arc;

use takt_trace::rollup::DurationPrecision;
use takt_trace::{Column, Projection, ResourceTable, ScopeTable, SparseColumn};

use super::request::attribute_columns;
use super::rows::RowSelection;
use crate::index::column_directory::{AttributeScope, AttributeType};
use crate::index::extra_fields::ExtraFields;
use crate::layout::{ColumnSource, FixedColumn, LeafType, attribute_leaf_type, fixed_columns};
use crate::scan::IDS_PER_CHUNK;
use crate::scan::column::StoredColumn;
use crate::scan::keys::{EncodedValues, KeyEntry, KeyStorage};
use crate::{
    BlockTraceTable, Error, Extent, ScanIndex, ScanRequest, ScanRows, TraceBounds, TraceDetail,
};

/// The row group that a read decodes.
#[derive(Debug)]
pub(crate) struct RowGroupSource {
    pub(crate) group: usize,
    pub(crate) rows: u32,
    /// Whether the file omits the parent IDs that follow from parent rows, as from version 2.
    pub(crate) omits_parent_ids: bool,
    pub(crate) tables: Tables,
}

/// The data that is not in Parquet columns.
#[derive(Debug)]
pub(crate) enum Tables {
    /// In the parts of the block's `index` object that a scan index locates.
    Stored(Arc<ScanIndex>),
    /// In the memory of an opened block.
    Loaded {
        tables: Arc<BlockTables>,
        bounds: Arc<TraceBounds>,
        /// The number of rows in the row groups before this one.
        first_row: u32,
    },
}

/// The decoded sections of an opened block's index.
#[derive(Debug)]
pub(crate) struct BlockTables {
    pub(crate) traces: Arc<BlockTraceTable>,
    pub(crate) resources: ResourceTable,
    pub(crate) scopes: ScopeTable,
    /// `SpanColumns::ends_before`, by row of the block.
    pub(crate) ends_before: SparseColumn<u64>,
    pub(crate) extra_fields: ExtraFields,
}

/// A planned read of a row group. The caller fetches its extents and verifies their checksums, then
/// [scans](crate::ColumnScan) them.
#[derive(Debug)]
pub struct ScanRead {
    pub(super) source: RowGroupSource,
    /// The request, with the columns of its unscoped keys and those that others are derived from.
    pub(super) request: ScanRequest,
    pub(super) rows: ScanRows,
    /// The built-in columns, then the attribute columns in the order of their keys.
    pub(super) leaves: Vec<PlannedLeaf>,
    /// The rare attributes of spans, events and links.
    pub(super) rare_keys: Vec<PlannedKey>,
    pub(super) resource_keys: Vec<PlannedKey>,
    /// The scopes that have each of the request's unscoped keys.
    unscoped_keys: Vec<(AttributeScope, String)>,
}

/// A Parquet leaf column to decode.
#[derive(Debug)]
pub(super) struct PlannedLeaf {
    pub(super) scope: AttributeScope,
    pub(super) content: PlannedContent,
    pub(super) leaf_type: LeafType,
    pub(super) is_nullable: bool,
    /// Whether the request includes the leaf without naming it.
    pub(super) is_unnamed: bool,
    /// The number of non-null values, or an upper limit.
    pub(super) value_count: usize,
    pub(super) stored: StoredColumn,
}

#[derive(Debug)]
pub(super) enum PlannedContent {
    Fixed(&'static FixedColumn),
    Attribute(String, AttributeType),
    /// The overflow column, from which the read extracts the rare keys without encoded values.
    Overflow,
}

/// An attribute whose values have no Parquet column of their own.
#[derive(Debug)]
pub(super) struct PlannedKey {
    pub(super) scope: AttributeScope,
    pub(super) name: String,
    /// Whether the request includes the key without naming it.
    pub(super) is_unnamed: bool,
    /// `None` in an opened block, which has them in its resource table or overflow column.
    pub(super) values: Option<EncodedValues>,
}

impl ScanRead {
    /// Plans a read of `keys`, which are the row group's entries for the request. `fixed` locates a
    /// [built-in column](fixed_columns).
    pub(crate) fn new(
        source: RowGroupSource,
        request: &ScanRequest,
        rows: ScanRows,
        mut keys: Vec<KeyEntry>,
        fixed: impl Fn(usize) -> Result<StoredColumn, Error>,
    ) -> Result<Self, Error> {
        let unscoped = keys.iter();
        let unscoped = unscoped.filter(|key| request.unscoped_keys.contains(&key.name));
        let mut read = Self {
            source,
            request: request.clone(),
            rows,
            leaves: Vec::new(),
            rare_keys: Vec::new(),
            resource_keys: Vec::new(),
            unscoped_keys: unscoped.map(|key| (key.scope, key.name.clone())).collect(),
        };
        read.complete_request();

        for (at, (scope, column)) in fixed_columns().enumerate() {
            if read.needs(scope, column) {
                read.leaves.push(PlannedLeaf {
                    scope,
                    content: PlannedContent::Fixed(column),
                    leaf_type: column.source.leaf_type(),
                    is_nullable: column.source.is_nullable(),
                    is_unnamed: false,
                    value_count: read.source.rows as usize,
                    stored: fixed(at)?,
                });
            }
        }

        keys.sort_by_key(|key| (key.scope, key.order));
        for key in keys {
            let is_unnamed = !request.names(key.scope, &key.name);
            read.add_key(key, is_unnamed);
        }
        Ok(read)
    }

    /// Adds the columns that the request implies, and drops the options that do not apply.
    fn complete_request(&mut self) {
        let mut projection = self.resolve(&self.request);
        let is_stored = matches!(self.source.tables, Tables::Stored(_));
        let needs_ids = projection.has(&Column::ParentId);
        let needs_roots = projection.has(&Column::IsRoot) && !is_stored;
        let is_derived = self.source.omits_parent_ids;

        for (column, is_needed) in [
            (Column::ParentId, needs_roots),
            (Column::Parent, is_derived && (needs_ids || needs_roots)),
            (Column::SpanId, is_derived && needs_ids),
        ] {
            if is_needed {
                projection = projection.union(Projection::only([column]));
            }
        }

        let stored_precision = match &self.source.tables {
            Tables::Stored(index) if index.parts.fine_durations.is_some() => {
                Some(DurationPrecision::FineBucket)
            }
            Tables::Stored(_) => Some(DurationPrecision::PowerOfTwo),
            Tables::Loaded { .. } => None,
        };

        let request = &mut self.request;
        request.is_start_coarse &= is_stored && projection.has(&Column::Start);
        if stored_precision < Some(request.duration_precision) || !projection.has(&Column::Duration)
        {
            request.duration_precision = DurationPrecision::Exact;
        }
        request.projection = projection;
    }

    /// Returns the projection of `request`, with the columns that have its unscoped keys, and the
    /// events and links whose attributes it has.
    pub(super) fn resolve(&self, request: &ScanRequest) -> Projection {
        let keys = self.unscoped_keys.iter();
        let keys = keys.filter(|(_, key)| request.unscoped_keys.contains(key));
        let columns = keys.flat_map(|(scope, key)| attribute_columns(*scope, key));
        let Projection::Only(named) = &request.projection else {
            return Projection::All;
        };

        let lists = named.iter().filter_map(|column| match column {
            Column::EventAttr(_) | Column::EventAttrs => Some(Column::Events),
            Column::LinkAttr(_) | Column::LinkAttrs => Some(Column::Links),
            _ => None,
        });
        Projection::only(named.iter().cloned().chain(columns).chain(lists))
    }

    fn needs(&self, scope: AttributeScope, column: &FixedColumn) -> bool {
        let request = &self.request;
        let has_list = match scope {
            AttributeScope::Event => request.projection.has(&Column::Events),
            AttributeScope::Link => request.projection.has(&Column::Links),
            _ => true,
        };
        let is_replaced = match column.part_of {
            [Column::Start] => request.is_start_coarse,
            [Column::Duration] => request.has_coarse_durations(),
            [Column::Rest] if request.is_rest_only_trace_state => {
                scope != AttributeScope::Span || !matches!(column.source, ColumnSource::Texts(..))
            }
            _ => false,
        };

        has_list && !is_replaced && column.part_of.iter().any(|it| request.projection.has(it))
    }

    fn add_key(&mut self, key: KeyEntry, is_unnamed: bool) {
        let values = match key.storage {
            KeyStorage::Column {
                kind,
                count,
                stored,
            } => {
                return self.leaves.push(PlannedLeaf {
                    scope: key.scope,
                    content: PlannedContent::Attribute(key.name, kind),
                    leaf_type: attribute_leaf_type(kind),
                    is_nullable: true,
                    is_unnamed,
                    value_count: usize::try_from(count).unwrap_or(usize::MAX),
                    stored,
                });
            }
            KeyStorage::Values(values) => Some(values),
            KeyStorage::Overflow | KeyStorage::Table => None,
        };

        let planned = PlannedKey {
            scope: key.scope,
            name: key.name,
            is_unnamed,
            values,
        };
        match key.scope {
            AttributeScope::Resource => self.resource_keys.push(planned),
            AttributeScope::Instrumentation => {}
            _ => self.rare_keys.push(planned),
        }
    }

    /// Adds the overflow column of `scope` if the read has rare keys of that scope.
    pub(super) fn add_overflow_column(
        &mut self,
        scope: AttributeScope,
        locate: impl FnOnce() -> Result<StoredColumn, Error>,
    ) -> Result<(), Error> {
        if self.rare_keys.iter().any(|key| key.scope == scope) {
            self.leaves.push(PlannedLeaf {
                scope,
                content: PlannedContent::Overflow,
                leaf_type: LeafType::Text,
                is_nullable: true,
                is_unnamed: false,
                value_count: 0,
                stored: locate()?,
            });
        }
        Ok(())
    }

    /// The number of spans to read.
    #[must_use]
    pub fn span_count(&self) -> usize {
        let rows = self.rows.rows.as_ref();
        rows.map_or(self.source.rows as usize, Vec::len)
    }

    /// The total size of the parts to fetch.
    #[must_use]
    pub fn fetched_bytes(&self) -> u64 {
        let extents = self.index_extents().into_iter().chain(self.data_extents());
        extents.fold(0, |sum, extent| sum.saturating_add(extent.length))
    }

    pub(super) fn trace_bounds(&self) -> &TraceBounds {
        match &self.source.tables {
            Tables::Stored(index) => index.trace_bounds(),
            Tables::Loaded { bounds, .. } => bounds,
        }
    }

    pub(super) fn selection(&self) -> RowSelection {
        RowSelection::new(self.source.rows, self.rows.rows.clone())
    }

    /// Whether the read takes the root spans from the coarse column.
    pub(super) fn has_coarse_roots(&self) -> bool {
        let projection = &self.request.projection;
        projection.has(&Column::IsRoot) && !projection.has(&Column::ParentId)
    }

    pub(super) fn has_resources(&self) -> bool {
        self.request.projection.has(&Column::Resource) || self.request.has_whole_resources
    }

    pub(super) fn has_end_times(&self) -> bool {
        self.request.projection.has(&Column::Rest) && !self.request.is_rest_only_trace_state
    }

    pub(super) fn has_extra_fields(&self) -> bool {
        self.request.projection == Projection::All && self.has_end_times()
    }

    /// Returns the parts to fetch from the block's `index` object.
    #[must_use]
    pub fn index_extents(&self) -> Vec<Extent> {
        let Tables::Stored(index) = &self.source.tables else {
            return Vec::new();
        };
        let parts = &index.parts;
        let request = &self.request;

        let mut extents = match self.rows.rows.as_deref() {
            _ if request.traces != TraceDetail::Ids => Vec::new(),
            None => parts.trace_ids.clone(),
            rows => {
                let traces = index.trace_bounds().count_rows(rows).into_iter();
                let chunks = traces.map(|(trace, _)| trace as usize / IDS_PER_CHUNK);
                chunks.map(|chunk| parts.trace_ids[chunk]).collect()
            }
        };
        extents.dedup();

        for (extent, is_needed) in [
            (parts.services, self.has_resources()),
            (parts.resource_details, request.has_whole_resources),
            (parts.scopes, request.projection.has(&Column::Scope)),
            (parts.ends, self.has_end_times()),
            (parts.coarse_durations, request.has_coarse_durations()),
            (parts.coarse_starts, request.is_start_coarse),
            (parts.roots, self.has_coarse_roots()),
        ] {
            extents.extend(is_needed.then_some(extent));
        }
        extents.extend(
            parts
                .fine_durations
                .filter(|_| request.has_fine_durations()),
        );
        extents.extend(parts.extra_fields.filter(|_| self.has_extra_fields()));

        let keys = self.resource_keys.iter().chain(&self.rare_keys);
        extents.extend(keys.filter_map(|key| key.values.as_ref()?.extent()));
        extents
    }

    /// Returns the parts to fetch from `data.parquet`. Their offsets are relative to the stripe.
    #[must_use]
    pub fn data_extents(&self) -> Vec<Extent> {
        let select = |rows: Vec<u32>| RowSelection::new(self.source.rows, Some(rows));
        let selection = self.selection();
        let with_all_attributes = self.rows.with_all_attributes.clone().map(select);

        // A span's parent ID is the ID of another span of its trace, which may not be selected.
        let needs_parent_ids = self.request.projection.has(&Column::ParentId);
        let with_parents = selection.listed().filter(|_| needs_parent_ids);
        let with_parents = with_parents.map(|rows| select(self.trace_bounds().whole_traces(rows)));

        let mut extents = Vec::new();
        for leaf in &self.leaves {
            let rows = match leaf.column() {
                _ if leaf.is_unnamed => with_all_attributes.as_ref(),
                Some(Column::SpanId) => with_parents.as_ref(),
                _ => None,
            };
            extents.extend(leaf.stored.extents(rows.unwrap_or(&selection)));
        }
        extents
    }

    /// Checks the bytes of one of the [`data_extents`](Self::data_extents).
    ///
    /// # Errors
    /// When their length or checksum does not match.
    pub fn verify_data(&self, extent: Extent, bytes: &[u8]) -> Result<(), Error> {
        extent.verify_checksum(bytes).map_err(|_| {
            let mut leaves = self.leaves.iter();
            let leaf = leaves.find(|leaf| leaf.stored.chunks.contains(&extent));

            Error::Page {
                at: extent.offset,
                column: leaf.map(PlannedLeaf::name).unwrap_or_default(),
                group: self.source.group,
                why: "the checksum of a page does not match",
            }
        })
    }
}

impl PlannedLeaf {
    pub(super) fn is_in_list(&self) -> bool {
        matches!(self.scope, AttributeScope::Event | AttributeScope::Link)
    }

    /// Returns the column of a projection that a built-in leaf belongs to.
    pub(super) fn column(&self) -> Option<&'static Column> {
        match self.content {
            PlannedContent::Fixed(fixed) => fixed.part_of.first(),
            PlannedContent::Attribute(..) | PlannedContent::Overflow => None,
        }
    }

    /// Returns the name of the leaf for an error message.
    pub(super) fn name(&self) -> String {
        let prefix = if self.is_in_list() {
            "attribute"
        } else {
            "span"
        };

        match &self.content {
            PlannedContent::Fixed(fixed) => fixed.name.to_owned(),
            PlannedContent::Attribute(key, _) => format!("{prefix}.{key}"),
            PlannedContent::Overflow => format!("{prefix}.overflow"),
        }
    }
}
