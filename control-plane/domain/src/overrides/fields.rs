//! A compact map for the few overrides of a layer.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use takt_model::{LimitError, OverridesPatch, is_rule_field};

/// A map from the names of overrides to their values as text, stored as a sorted slice.
///
/// A `BTreeMap` would waste memory, because there can be a million tenants and most set only a few overrides.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OverrideFields {
    pairs: Box<[(Box<str>, Box<str>)]>,
    parsed: CachedPatch,
}

/// The parsed values, once they have been requested. They follow from the text, so they affect no comparison.
#[derive(Clone, Default)]
struct CachedPatch(OnceLock<Arc<OverridesPatch>>);

impl PartialEq for CachedPatch {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for CachedPatch {}

impl fmt::Debug for CachedPatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl OverrideFields {
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let at = self.find(name).ok()?;
        Some(&self.pairs[at].1)
    }

    #[must_use]
    pub fn contains_key(&self, name: &str) -> bool {
        self.find(name).is_ok()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (&**name, &**value))
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(name, _)| name)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.pairs.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    /// Copies the fields into a `BTreeMap`.
    #[must_use]
    pub fn to_map(&self) -> BTreeMap<String, String> {
        let pairs = self.iter();
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    /// Parses the values, and calls `unreadable` for each one that another version of Takt must have written. Skips
    /// the rules of release 0.3.0.
    pub(super) fn parse(&self, mut unreadable: impl FnMut(&str, LimitError)) -> OverridesPatch {
        let mut patch = OverridesPatch::default();
        for (name, value) in self.iter().filter(|(name, _)| !is_rule_field(name)) {
            if let Err(error) = patch.set_stored_without_compiling(name, value) {
                unreadable(name, error);
            }
        }
        patch
    }

    /// Returns the readable values, and keeps them until the fields change. They take too much memory to keep for
    /// every tenant.
    pub(super) fn parse_once(&self) -> &OverridesPatch {
        let parse = || Arc::new(self.parse(|_, _| {}));
        self.parsed.0.get_or_init(parse)
    }

    pub(super) fn insert(&mut self, name: &str, value: &str) {
        self.parsed = CachedPatch::default();
        match self.find(name) {
            Ok(at) => self.pairs[at].1 = value.into(),
            Err(at) => self.modify(|fields| fields.insert(at, (name.into(), value.into()))),
        }
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.parsed = CachedPatch::default();
        if let Ok(at) = self.find(name) {
            self.modify(|fields| drop(fields.remove(at)));
        }
    }

    fn find(&self, name: &str) -> Result<usize, usize> {
        self.pairs
            .binary_search_by(|(known, _)| (**known).cmp(name))
    }

    fn modify(&mut self, change: impl FnOnce(&mut Vec<(Box<str>, Box<str>)>)) {
        let mut fields = std::mem::take(&mut self.pairs).into_vec();
        fields.reserve_exact(1);
        change(&mut fields);
        self.pairs = fields.into_boxed_slice();
    }
}

impl From<BTreeMap<String, String>> for OverrideFields {
    fn from(map: BTreeMap<String, String>) -> Self {
        let pairs = map.into_iter();
        Self {
            pairs: pairs
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            parsed: CachedPatch::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_parsed_values_follow_each_change() {
        const NAME: &str = "ingestion.tenant_shard_size";
        let mut fields = OverrideFields::default();
        for size in [1, 2] {
            fields.insert(NAME, &size.to_string());
            assert_eq!(fields.parse_once().shard_size, Some(size));
        }
        fields.remove(NAME);
        assert_eq!(fields.parse_once().shard_size, None);
    }

    proptest! {
        #[test]
        fn fields_are_what_a_map_would_be(
            steps in prop::collection::vec(("[a-d]{1,2}", prop::option::of("[x-z]")), 0..40),
        ) {
            let (mut fields, mut map) = (OverrideFields::default(), BTreeMap::new());
            for (name, value) in steps {
                if let Some(value) = value {
                    fields.insert(&name, &value);
                    map.insert(name, value);
                } else {
                    fields.remove(&name);
                    map.remove(&name);
                }
                prop_assert_eq!(fields.to_map(), map.clone());
                prop_assert_eq!(fields.len(), map.len());
                prop_assert_eq!(&fields, &OverrideFields::from(map.clone()));
                for name in ["a", "b", "cd"] {
                    prop_assert_eq!(fields.get(name), map.get(name).map(String::as_str));
                }
            }
        }
    }
}
