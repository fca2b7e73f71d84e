//! Prometheus labels, converted from the attributes of a TraceQL series.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use serde::{Deserialize, Serialize};
use takt_model::TenantId;
use takt_model::rules::attribute_to_label_name;

/// The label that contains the metric name.
pub(crate) const METRIC: &str = "__name__";

/// A label set, sorted by name. Names are unique, and no value is empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct Labels(BTreeMap<String, String>);

impl Labels {
    /// Converts the attributes of a series to labels: `resource.service.name` becomes `resource_service_name`.
    ///
    /// If several attributes map to the same label name, their values are joined by `;`, as in OpenTelemetry's
    /// translation to Prometheus. The metric name is left out.
    #[must_use]
    pub fn from_attributes(attributes: &[(String, String)]) -> Self {
        let mut sorted: Vec<_> = attributes.iter().collect();
        sorted.sort();
        let mut labels = BTreeMap::new();
        for (attribute, value) in sorted {
            if attribute == METRIC || value.is_empty() {
                continue;
            }
            match labels.entry(attribute_to_label_name(attribute)) {
                Entry::Vacant(vacant) => {
                    vacant.insert(value.clone());
                }
                Entry::Occupied(mut taken) => {
                    let joined: &mut String = taken.get_mut();
                    joined.push(';');
                    joined.push_str(value);
                }
            }
        }
        Self(labels)
    }

    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(crate) fn as_map(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Sets a label, or removes it if `value` is empty.
    #[must_use]
    pub fn with(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let (name, value) = (name.into(), value.into());
        if value.is_empty() {
            self.0.remove(&name);
        } else {
            self.0.insert(name, value);
        }
        self
    }

    /// Adds the tenant as the label `label`. An existing label of that name gets the prefix
    /// `exported_`, as in Prometheus, so that label sets which differ only in it stay distinct.
    pub(crate) fn with_tenant(&self, label: &str, tenant: &TenantId) -> Self {
        let own = Self::default().with(label, tenant.as_str());
        self.iter().fold(own, |all, (name, value)| {
            let prefix = name.strip_suffix(label);
            if prefix.is_some_and(|it| it.trim_start_matches("exported_").is_empty()) {
                all.with(format!("exported_{name}"), value)
            } else {
                all.with(name, value)
            }
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut between = "{";
        for (name, value) in self.iter() {
            write!(f, "{between}{name}={value:?}")?;
            between = ", ";
        }
        f.write_str(if self.0.is_empty() { "{}" } else { "}" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(attributes: &[(&str, &str)]) -> String {
        let owned = attributes.iter();
        let owned: Vec<_> = owned
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        Labels::from_attributes(&owned).to_string()
    }

    #[test]
    fn attributes_become_labels() {
        assert_eq!(
            of(&[("span.http.route", "/pay"), ("__name__", "rate"), ("x", "")]),
            r#"{span_http_route="/pay"}"#
        );
        assert_eq!(of(&[]), "{}");
    }

    #[test]
    fn attributes_that_share_a_name_keep_both_values() {
        assert_eq!(of(&[(".a_b", "2"), (".a.b", "1")]), r#"{_a_b="1;2"}"#);
    }
}
