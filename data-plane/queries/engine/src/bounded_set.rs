//! A size-limited set that keeps the smallest values, regardless of insertion order.

use std::collections::BTreeSet;

use crate::tags::TagLimits;

/// A set that keeps the smallest values that fit its limits. The result therefore does not depend
/// on the storage order of spans, which could reveal spans that the caller must not see.
#[derive(Debug, Clone)]
pub struct BoundedSet<T> {
    items: BTreeSet<T>,
    /// Size of `items`, plus the bytes that were already used when the set was created.
    bytes: usize,
    limits: TagLimits,
    size_of: fn(&T) -> usize,
    /// The smallest value evicted so far. The set rejects it and all larger values.
    cutoff: Option<T>,
}

impl<T: Ord> BoundedSet<T> {
    /// Creates an empty set. `bytes` is the part of the byte limit that is already used.
    #[must_use]
    pub fn new(limits: TagLimits, bytes: usize, size_of: fn(&T) -> usize) -> Self {
        Self {
            items: BTreeSet::new(),
            bytes,
            limits,
            size_of,
            cutoff: None,
        }
    }

    /// Inserts a value, and evicts the largest values while a limit is exceeded.
    pub fn add(&mut self, value: T) {
        if self.cutoff.as_ref().is_some_and(|least| *least <= value) {
            return;
        }
        let size = (self.size_of)(&value);
        if !self.items.insert(value) {
            return;
        }
        self.bytes += size;
        let over = |bound: usize, size: usize| bound != 0 && size > bound;
        while over(self.limits.entries, self.items.len()) || over(self.limits.bytes, self.bytes) {
            let Some(last) = self.items.pop_last() else {
                return;
            };
            self.bytes -= (self.size_of)(&last);
            self.cutoff = Some(last);
        }
    }

    /// Whether a value was omitted because of the limits.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.cutoff.is_some()
    }

    /// Returns the approximate memory used, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.bytes + 2 * size_of::<T>() * self.items.len()
    }

    /// Returns the values, the used part of the byte limit, and whether a value was omitted.
    #[must_use]
    pub fn finish(self) -> (BTreeSet<T>, usize, bool) {
        (self.items, self.bytes, self.cutoff.is_some())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn kept(texts: &[String], bounds: TagLimits) -> (BTreeSet<String>, usize, bool) {
        let mut smallest = BoundedSet::new(bounds, 0, String::len);
        texts.iter().for_each(|text| smallest.add(text.clone()));
        smallest.finish()
    }

    proptest! {
        #[test]
        fn the_order_in_which_they_come_changes_nothing(
            texts in prop::collection::vec("[a-c]{0,4}", 0..12),
            entries in 0_usize..6,
            bytes in 0_usize..12,
        ) {
            let bounds = TagLimits { entries, bytes };
            let (mut sorted, mut reversed) = (texts.clone(), texts.clone());
            sorted.sort();
            reversed.reverse();
            let first = kept(&texts, bounds);
            prop_assert_eq!(&first, &kept(&sorted, bounds));
            prop_assert_eq!(&first, &kept(&reversed, bounds));
        }
    }
}
