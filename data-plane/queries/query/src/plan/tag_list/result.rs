//! The mergeable result of a query for tag names or values.

use std::collections::{BTreeMap, BTreeSet};

use takt_engine::{BoundedSet, TagLimits, TagNames, TagScope, TagValue, TagValueType, TagValues};

/// Tag names by scope, or tag values under the scope `None`. If a limit is exceeded, the entries that sort first are kept,
/// so the result does not depend on the order in which jobs finish.
#[derive(Debug, Clone)]
pub(crate) struct TagListResult {
    by_scope: BTreeMap<Option<TagScope>, BoundedSet<TagValue>>,
    /// The size limits, which apply to each scope separately.
    limits: TagLimits,
    /// Whether entries were omitted because of the limits.
    pub(crate) truncated: bool,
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
        let limits = self.limits;
        let empty = || BoundedSet::<TagValue>::new(limits, 0, |item| item.text.len());
        let entries = self.by_scope.entry(scope).or_insert_with(empty);
        for item in items {
            entries.add(item);
        }
        self.truncated |= entries.is_truncated();
    }

    /// Merges the result of another job into this one.
    pub(crate) fn merge(&mut self, other: Self) {
        self.truncated |= other.truncated;
        for (scope, entries) in other.by_scope {
            self.add(scope, entries.finish().0);
        }
    }

    /// Returns the entries of each non-empty scope.
    pub(crate) fn into_entries(
        self,
    ) -> impl Iterator<Item = (Option<TagScope>, BTreeSet<TagValue>)> {
        let entries = self.by_scope.into_iter();
        let entries = entries.map(|(scope, entries)| (scope, entries.finish().0));
        entries.filter(|(_, items)| !items.is_empty())
    }

    /// Returns the memory used, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.by_scope.values().map(BoundedSet::memory).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> TagValue {
        TagValue {
            kind: TagValueType::String,
            text: text.to_owned(),
        }
    }

    #[test]
    fn a_short_value_does_not_replace_an_omitted_value_that_sorts_before_it() {
        let limits = TagLimits {
            entries: 0,
            bytes: 4,
        };
        for order in [["aa", "bbb", "c"], ["c", "aa", "bbb"]] {
            let mut all = TagListResult::empty(limits);
            all.add(None, order.map(value));
            let found: Vec<_> = all.into_entries().collect();
            assert_eq!(found, [(None, BTreeSet::from([value("aa")]))]);
        }
    }

    #[test]
    fn the_first_stay_whatever_order_they_come_in_and_a_cut_is_known() {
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
