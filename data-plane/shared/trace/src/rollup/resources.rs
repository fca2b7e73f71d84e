//! The combinations of resource attributes by which a rollup groups spans.

use crate::span_groups::SERVICE;
use crate::{Dict, SpanColumns, ValueRef};

/// A rollup leaves out an attribute that has a longer value.
const MAX_VALUE_BYTES: usize = 256;

/// The distinct combinations (*groups*) of a service name and the values of some other resource attributes.
#[derive(Debug, Clone)]
pub struct ResourceGroups {
    attributes: Vec<String>,
    values: Dict,
    /// Each group has a little-endian `u32` for the service name and for each attribute: 0 if the resource lacks it, and
    /// otherwise its code in `values` plus 1.
    groups: Dict,
}

impl ResourceGroups {
    #[must_use]
    pub fn new(attributes: Vec<String>) -> Self {
        Self {
            attributes,
            values: Dict::default(),
            groups: Dict::default(),
        }
    }

    /// Groups the resources of `columns` by those of `attributes` that have only short strings. Also returns the group of
    /// each resource. Returns `None` if a service name is not a string.
    pub(super) fn from_resources(
        columns: &SpanColumns,
        attributes: &[String],
    ) -> Option<(Self, Vec<u32>)> {
        let resources = &columns.resources;
        let read_texts = |key: &str, max_bytes: usize| {
            let column = resources.attrs.column(key);
            let text = |row: u32| match column.and_then(|it| it.get(row)) {
                None => Some(None),
                Some(ValueRef::String(text)) if text.len() <= max_bytes => Some(Some(text)),
                Some(_) => None,
            };
            (0..)
                .take(resources.service.len())
                .map(text)
                .collect::<Option<Vec<_>>>()
        };
        let services = read_texts(SERVICE, usize::MAX)?;
        let usable = attributes
            .iter()
            .filter_map(|key| Some((key.clone(), read_texts(key, MAX_VALUE_BYTES)?)));
        let (keys, texts): (Vec<_>, Vec<_>) = usable.unzip();
        let mut groups = Self::new(keys);
        let codes = services.iter().enumerate().map(|(row, service)| {
            groups.intern(std::iter::once(*service).chain(texts.iter().map(|it| it[row])))
        });
        let codes = codes.collect();
        Some((groups, codes))
    }

    /// Returns the keys of the attributes, without the service name.
    #[must_use]
    pub fn attributes(&self) -> &[String] {
        &self.attributes
    }

    /// Returns the code of each group.
    pub fn codes(&self) -> impl Iterator<Item = u32> + use<> {
        (0..).take(self.len())
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.groups.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the code of a group, and adds the group if it is new. `values` has the service name, followed by a value for
    /// each attribute.
    pub fn intern<'a>(&mut self, values: impl IntoIterator<Item = Option<&'a str>>) -> u32 {
        let code =
            |value: Option<&str>| value.map_or(0, |it| self.values.intern(it.as_bytes()) + 1);
        let group = Vec::from_iter(values.into_iter().map(code).flat_map(u32::to_le_bytes));
        debug_assert_eq!(group.len(), size_of::<u32>() * (self.attributes.len() + 1));
        self.groups.intern(&group)
    }

    /// Returns the service name of a group, followed by its value of each attribute.
    pub fn values(&self, group: u32) -> impl Iterator<Item = Option<&str>> {
        (0..=self.attributes.len()).map(move |position| self.value(group, position))
    }

    /// Returns the item of [`Self::values`] at `position`.
    #[must_use]
    pub fn value(&self, group: u32, position: usize) -> Option<&str> {
        let code = self.value_code(group, position).checked_sub(1)?;
        Some(self.values.text(code))
    }

    /// Returns a number that is equal for the groups with the same service name.
    pub(super) fn service_code(&self, group: u32) -> u32 {
        self.value_code(group, 0)
    }

    /// Returns a number that is equal for the groups with the same [value](Self::value) at `position`.
    pub(super) fn value_code(&self, group: u32, position: usize) -> u32 {
        u32::from_le_bytes(self.groups.get(group).as_chunks().0[position])
    }

    /// Returns the position in [`Self::values`] of the service name, and of each of `attributes`, which must all be present.
    pub(super) fn positions(&self, attributes: &[String]) -> Vec<usize> {
        let position = |key: &String| {
            let found = self.attributes.iter().position(|it| it == key);
            found.expect("regrouping adds no attribute") + 1
        };
        std::iter::once(0)
            .chain(attributes.iter().map(position))
            .collect()
    }

    pub(super) fn memory(&self) -> usize {
        self.values.memory() + self.groups.memory()
    }
}
