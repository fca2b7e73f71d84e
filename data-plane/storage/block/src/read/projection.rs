//! Determines which pages are needed to read a projection of selected rows.

use std::borrow::Cow;
use std::ops::Range;

use takt_trace::{Column, Projection};

use super::NativeBlock;
use crate::index::column_directory::{AttributeKey, AttributeScope, ColumnDirectory, ValueStorage};
use crate::index::groups::PageInfo;
use crate::layout::LeafContent;
use crate::{Error, RowSelector, pages};

impl NativeBlock {
    /// Returns the byte ranges of `data.parquet` that [`NativeBlock::decode`] needs, sorted and with adjacent ranges merged.
    ///
    /// # Errors
    /// When the row group does not exist.
    pub fn byte_ranges(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Result<Vec<Range<u64>>, Error> {
        let projection = self.projection_with_dependencies(projection);
        let leaves = self.required_leaves(group, &projection, &self.row_ranges(group, rows)?)?;
        let pages = leaves.into_iter().flat_map(|(_, pages)| pages);
        let ranges = pages.map(|(_, page)| page.bytes).collect();
        Ok(pages::coalesce_ranges(ranges, 0))
    }

    /// Whether the projection needs parent IDs that must be derived from parent rows. From version 2, the file omits derivable IDs.
    pub(super) fn must_derive_parent_ids(&self, projection: &Projection) -> bool {
        self.meta.takt.version >= 2
            && (projection.has(&Column::ParentId) || projection.has(&Column::IsRoot))
    }

    /// Extends `projection` with the columns from which the requested ones are derived.
    pub(super) fn projection_with_dependencies<'a>(
        &self,
        projection: &'a Projection,
    ) -> Cow<'a, Projection> {
        let by_row = self.must_derive_parent_ids(projection);
        let more = [
            (Column::ParentId, projection.has(&Column::IsRoot)),
            (Column::Parent, by_row),
            (Column::SpanId, by_row && projection.has(&Column::ParentId)),
        ];
        let more = more
            .into_iter()
            .filter(|(column, is_needed)| *is_needed && !projection.has(column));
        more.fold(Cow::Borrowed(projection), |projection, (column, _)| {
            Cow::Owned(projection.into_owned().union(Projection::only([column])))
        })
    }

    /// Returns the leaf columns that a projection needs, in file order, with their pages.
    /// Omits sparse columns that are entirely null in those pages, because reading them would change nothing.
    pub(super) fn required_leaves(
        &self,
        group: usize,
        projection: &Projection,
        rows: &[Range<u32>],
    ) -> Result<Vec<(usize, ColumnPages)>, Error> {
        let (mut leaves, is_empty) = (Vec::new(), rows.iter().all(Range::is_empty));
        for (at, leaf) in self.layout.leaves.iter().enumerate() {
            if is_empty || !is_leaf_projected(leaf.content, projection, &self.catalogue) {
                continue;
            }
            let pages = self.pages_for_rows(group, at, rows)?;
            if leaf.is_dense() || pages.iter().any(|(info, _)| info.has_values) {
                leaves.push((at, pages));
            }
        }
        Ok(leaves)
    }

    /// Returns the pages of a column that overlap the sorted ranges `rows`, with their checksums.
    fn pages_for_rows(
        &self,
        group: usize,
        leaf: usize,
        rows: &[Range<u32>],
    ) -> Result<ColumnPages, Error> {
        let infos = self.groups[group].pages[leaf].iter().copied();
        let pages = pages::locate_pages(
            self.parquet.metadata(),
            self.meta.parquet_metadata_range().start,
            group,
            leaf,
        )?;
        if infos.len() != pages.len() {
            return Err(Error::Footer(
                "the number of pages does not match the number of checksums",
            ));
        }
        let is_selected = |(_, page): &(PageInfo, pages::PageLocation)| {
            let next = rows.partition_point(|it| it.end <= page.rows.start);
            rows.get(next).is_some_and(|it| it.start < page.rows.end)
        };
        Ok(infos.zip(pages).filter(is_selected).collect())
    }

    /// Returns the ranges of a row group's rows that `rows` selects.
    pub(super) fn row_ranges(
        &self,
        group: usize,
        rows: &RowSelector,
    ) -> Result<Vec<Range<u32>>, Error> {
        let known = self.groups.get(group).ok_or(Error::NoGroup(group))?;
        Ok(match rows {
            RowSelector::All => Vec::from_iter(std::iter::once(0..known.rows)),
            RowSelector::Ranges(ranges) => ranges.clone(),
        })
    }

    /// Returns the numbers of the traces in `rows`, which must begin and end at trace boundaries of an existing row group.
    pub(super) fn traces_in_rows(
        &self,
        group: usize,
        rows: &Range<u32>,
    ) -> Result<Range<u32>, Error> {
        let known = &self.groups[group];
        let base = self.group_starts[group].1;
        let boundary = |row: u32| {
            let row = row.checked_add(base)?;
            let at = self.traces.first.binary_search(&row).ok()?;
            u32::try_from(at).ok()
        };
        match (boundary(rows.start), boundary(rows.end)) {
            (Some(first), Some(last)) if first <= last && rows.end <= known.rows => Ok(first..last),
            _ => Err(Error::Rows {
                group,
                start: rows.start,
                end: rows.end,
            }),
        }
    }
}

/// The pages of one column, each with its metadata from the index and its location.
pub(super) type ColumnPages = Vec<(PageInfo, pages::PageLocation)>;

pub(super) fn is_leaf_projected(
    content: LeafContent,
    projection: &Projection,
    catalogue: &ColumnDirectory,
) -> bool {
    match content {
        LeafContent::Fixed(_, fixed) => fixed.part_of.iter().any(|column| projection.has(column)),
        LeafContent::Attr(scope, key, _) => {
            is_key_projected(projection, scope, &catalogue.scope_keys(scope)[key])
        }
        LeafContent::Overflow(scope) => projected_rare_keys(projection, catalogue, scope)
            .next()
            .is_some(),
    }
}

/// Returns the projected keys of `scope` that have values in the overflow column, which stores rare attributes.
pub(super) fn projected_rare_keys<'a>(
    projection: &'a Projection,
    catalogue: &'a ColumnDirectory,
    scope: AttributeScope,
) -> impl Iterator<Item = &'a AttributeKey> {
    let is_rare = |key: &&AttributeKey| {
        let mut places = key.types.iter().map(|typed| typed.storage);
        places.any(|value_storage| value_storage == ValueStorage::Overflow)
    };
    let keys = catalogue.scope_keys(scope).iter().filter(is_rare);
    keys.filter(move |key| is_key_projected(projection, scope, key))
}

fn is_key_projected(projection: &Projection, scope: AttributeScope, key: &AttributeKey) -> bool {
    let Projection::Only(columns) = projection else {
        // Resource and scope attributes are read from the index, not from the Parquet columns.
        return !matches!(
            scope,
            AttributeScope::Resource | AttributeScope::Instrumentation
        );
    };
    columns.iter().any(|column| match (scope, column) {
        (AttributeScope::Span, Column::Attr(name))
        | (AttributeScope::Event, Column::EventAttr(name))
        | (AttributeScope::Link, Column::LinkAttr(name)) => *name == key.name,
        (AttributeScope::Span, Column::Attrs)
        | (AttributeScope::Event, Column::EventAttrs)
        | (AttributeScope::Link, Column::LinkAttrs) => true,
        _ => false,
    })
}
