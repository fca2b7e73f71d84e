//! The mergeable result of a query for tag names or values.

use std::collections::{BTreeMap, BTreeSet};

use takt_engine::{TagLimits, TagNames, TagScope, TagValue, TagValueType, TagValues};

/// Tag names by scope, or tag values under the scope `None`. If a limit is exceeded, the entries that sort first are kept,
/// so the result does not depend on the order in which jobs finish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagListResult {
    by_scope: BTreeMap<Option<TagScope>, BoundedTagSet>,
    /// The size limits, which apply to each scope separately.
    limits: TagLimits,
    /// Whether entries were omitted because of the limits.
    pub(crate) truncated: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct BoundedTagSet {
    items: BTreeSet<TagValue>,
    /// Total length of the items' texts.
    bytes: usize,
}

impl TagListResult {
    pub(crate) fn empty(limits: TagLimits) -> Self {
        Self {
            by_scope: BTreeMap::new(),
            limits,
            truncated: false,
        }
    }

    pub(crate) fn with_names(mut self, found: TagNames) -> Self {
        self.truncated |= found.truncated;
        for (scope, names) in found.scopes {
            let kind = TagValueType::String;
            let names = names.into_iter().map(|text| TagValue { kind, text });
            self.add(Some(scope), names);
        }
        self
    }

    pub(crate) fn with_values(mut self, found: TagValues) -> Self {
        self.truncated |= found.truncated;
        self.add(None, found.values);
        self
    }

    pub(crate) fn add(
        &mut self,
        scope: Option<TagScope>,
        items: impl IntoIterator<Item = TagValue>,
    ) {
        let entries = self.by_scope.entry(scope).or_default();
        for item in items {
            self.truncated |= entries.add(item, self.limits);
        }
    }

    /// Merges the result of another job into this one.
    pub(crate) fn merge(&mut self, other: Self) {
        self.truncated |= other.truncated;
        for (scope, entries) in other.by_scope {
            self.add(scope, entries.items);
        }
    }

    /// Returns the entries of each non-empty scope.
    pub(crate) fn into_entries(
        self,
    ) -> impl Iterator<Item = (Option<TagScope>, BTreeSet<TagValue>)> {
        let entries = self.by_scope.into_iter();
        let entries = entries.map(|(scope, entries)| (scope, entries.items));
        entries.filter(|(_, items)| !items.is_empty())
    }

    /// Returns the memory used, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let each = self.by_scope.values();
        each.map(|entries| entries.bytes + 2 * size_of::<TagValue>() * entries.items.len())
            .sum()
    }
}

impl BoundedTagSet {
    /// Inserts an item, and evicts the last items while a limit is exceeded. Returns whether any was evicted.
    fn add(&mut self, item: TagValue, bounds: TagLimits) -> bool {
        let size = item.text.len();
        if !self.items.insert(item) {
            return false;
        }
        self.bytes += size;
        let over = |bound: usize, size: usize| bound != 0 && size > bound;
        let mut cut = false;
        while over(bounds.entries, self.items.len()) || over(bounds.bytes, self.bytes) {
            let Some(last) = self.items.pop_last() else {
                break;
            };
            self.bytes -= last.text.len();
            cut = true;
        }
        cut
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_stay_whatever_order_they_come_in_and_a_cut_is_known() {
        let value = |text: &str| TagValue {
            kind: TagValueType::String,
            text: text.to_owned(),
        };
        for (entries, bytes, kept, cut) in [
            (0, 0, 3, false),
            (3, 6, 3, false),
            (2, 0, 2, true),
            (0, 5, 2, true),
        ] {
            for order in [["aa", "bb", "cc"], ["cc", "aa", "bb"]] {
                let nothing = TagListResult::empty(TagLimits { entries, bytes });
                let mut all = nothing.clone();
                for text in order {
                    let mut piece = nothing.clone();
                    piece.add(None, [value(text), value(text)]);
                    all.merge(piece);
                }
                assert_eq!(all.truncated, cut);
                let expected = ["aa", "bb", "cc"][..kept].iter().map(|text| value(text));
                let found: Vec<_> = all.into_entries().collect();
                assert_eq!(found, [(None, expected.collect())]);
            }
        }
    }
}
