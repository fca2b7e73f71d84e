//! What the index answers alone: keys, their values, which row groups cannot have one, and the heads of traces.

use takt_trace::TraceSummary;
use zstd::bulk::Decompressor;

use super::NativeBlock;
use crate::Error;
use crate::index::IndexSection;
use crate::index::column_directory::{
    AttributeKey, AttributeScope, AttributeType, AttributeTypeUsage, ValueStorage,
};
use crate::index::values::{DistinctValues, Intrinsic, ValueOccurrences};
use crate::layout::LeafContent;

impl NativeBlock {
    /// The attribute keys of a scope with their types and counts.
    #[must_use]
    pub fn keys(&self, scope: AttributeScope) -> &[AttributeKey] {
        self.catalogue.scope_keys(scope)
    }

    /// Returns a function that gives [`AttributeType::total_value_bytes`] for a position in [`keys`](Self::keys), without reading spans.
    ///
    /// The result is exact for strings that the index lists. For other values, it is the size of their column.
    pub(crate) fn value_size_estimator(
        &self,
        scope: AttributeScope,
    ) -> impl Fn(usize, &AttributeTypeUsage) -> u64 {
        // Damaged lists must not stop a compaction, which rebuilds them.
        let values = self.distinct_value_index().ok();
        move |key: usize, typed: &AttributeTypeUsage| {
            let listed = match typed.kind {
                AttributeType::String => {
                    values.and_then(|values| values.total_string_bytes(scope, key))
                }
                AttributeType::Other => None,
                AttributeType::Int | AttributeType::Float | AttributeType::Bool => Some(0),
            };
            listed.unwrap_or_else(|| match typed.storage {
                ValueStorage::Column => self.column_bytes(scope, key, typed.kind),
                ValueStorage::Overflow => 0,
            })
        }
    }

    /// Returns the uncompressed size of an attribute's column.
    fn column_bytes(&self, scope: AttributeScope, key: usize, kind: AttributeType) -> u64 {
        let leaf = self.layout.leaves.iter().position(
            |leaf| matches!(leaf.content, LeafContent::Attr(s, k, t) if (s, k, t) == (scope, key, kind)),
        );
        leaf.map_or(0, |at| {
            let groups = self.parquet().row_groups().iter();
            let sizes = groups.map(|group| group.column(at).uncompressed_size().unsigned_abs());
            sizes.fold(0, u64::saturating_add)
        })
    }

    /// The distinct values of an attribute with counts, or nothing if there are too many for the index
    /// or some are arrays or the like. A key the block does not have has no values.
    ///
    /// # Errors
    /// When the index is damaged.
    pub fn distinct_values(
        &self,
        scope: AttributeScope,
        key: &str,
    ) -> Result<Option<Vec<&ValueOccurrences>>, Error> {
        let Some(at) = self.key_position(scope, key) else {
            return Ok(Some(Vec::new()));
        };
        let mut all = Vec::new();
        for listed in self.distinct_value_index()?.attribute_values(scope, at) {
            match listed? {
                Some(values) => all.extend(values),
                None => return Ok(None),
            }
        }
        Ok(Some(all))
    }

    /// The distinct values of a field every span (or event) has, or nothing if there are too many for the index.
    ///
    /// # Errors
    /// When the index is damaged.
    pub fn intrinsic_values(
        &self,
        intrinsic: Intrinsic,
    ) -> Result<Option<&[ValueOccurrences]>, Error> {
        self.distinct_value_index()?.intrinsic_values(intrinsic)
    }

    /// What a search result shows of a trace. The first call reads that of all traces; see [`has_decoded_summaries`](Self::has_decoded_summaries).
    ///
    /// # Errors
    /// When the index is damaged.
    ///
    /// # Panics
    /// When the block has no such trace.
    pub fn trace_summary(&self, trace: u32) -> Result<TraceSummary, Error> {
        if let Some(heads) = self.summaries.get() {
            return Ok(self.traces.summary(heads, trace));
        }
        let section = self
            .index
            .decompress_section(IndexSection::Traces, &mut Decompressor::default())?;
        let heads = self.traces.decode_summaries(&section)?;
        Ok(self
            .traces
            .summary(self.summaries.get_or_init(|| heads), trace))
    }

    /// Whether [`trace_summary`](Self::trace_summary) answers at once.
    #[must_use]
    pub fn has_decoded_summaries(&self) -> bool {
        self.summaries.get().is_some()
    }

    fn distinct_value_index(&self) -> Result<&DistinctValues, Error> {
        if let Some(values) = self.values.get() {
            return Ok(values);
        }
        let bytes = self
            .index
            .decompress_section(IndexSection::Values, &mut Decompressor::default())?;
        let values = DistinctValues::decode(bytes, &self.catalogue, self.groups.len())?;
        Ok(self.values.get_or_init(|| values))
    }

    fn key_position(&self, scope: AttributeScope, name: &str) -> Option<usize> {
        let keys = self.catalogue.scope_keys(scope);
        keys.iter().position(|key| key.name == name)
    }
}
