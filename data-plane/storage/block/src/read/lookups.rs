//! Lookups that need only the index: attribute keys, and distinct values with their counts per row group.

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

    /// Returns a function that estimates [`AttributeType::total_value_bytes`] of a key, given its index in [`keys`](Self::keys).
    ///
    /// The function reads no spans. It is exact for strings that the index lists, and uses the column size for other strings and JSON.
    pub(crate) fn value_size_estimator(
        &self,
        scope: AttributeScope,
    ) -> impl Fn(usize, &AttributeTypeUsage) -> u64 {
        // A damaged value index must not stop a compaction, because the compaction rebuilds that index.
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

    /// Returns the distinct values of an attribute with their counts; the list is empty if the block does not have the key.
    /// Returns `None` if the index does not list the values, because there are too many or some are not scalars.
    ///
    /// # Errors
    /// When the index is damaged.
    pub fn distinct_values(
        &self,
        scope: AttributeScope,
        key: &str,
    ) -> Result<Option<Vec<&ValueOccurrences>>, Error> {
        let Some(at) = self.keys(scope).iter().position(|it| it.name == key) else {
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

    /// Returns the distinct values of a built-in field with their counts, or `None` if there are too many for the index.
    ///
    /// # Errors
    /// When the index is damaged.
    pub fn intrinsic_values(
        &self,
        intrinsic: Intrinsic,
    ) -> Result<Option<&[ValueOccurrences]>, Error> {
        self.distinct_value_index()?.intrinsic_values(intrinsic)
    }

    fn distinct_value_index(&self) -> Result<&DistinctValues, Error> {
        if let Some(values) = self.values.get() {
            return Ok(values);
        }
        let bytes = self.index.decompress_section(IndexSection::Values)?;
        let values = DistinctValues::decode(bytes, &self.catalogue, self.groups.len())?;
        Ok(self.values.get_or_init(|| values))
    }
}
