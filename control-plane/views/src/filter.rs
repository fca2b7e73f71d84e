//! Selects the resources that a subscriber watches.

use std::collections::BTreeSet;

use takt_domain::{Resource, Subject};
use takt_model::TenantId;

/// A filter on changed resources. The default matches everything.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Filter {
    /// Kinds of resources to match. An empty set matches all kinds.
    pub resources: BTreeSet<Resource>,
    /// If set, only this tenant's resources match.
    pub tenant: Option<TenantId>,
    /// If set, only resources with this name match.
    pub name: Option<String>,
}

impl Filter {
    /// Returns whether the filter includes this kind of resource.
    #[must_use]
    pub fn wants(&self, resource: Resource) -> bool {
        self.resources.is_empty() || self.resources.contains(&resource)
    }

    #[must_use]
    pub fn admits(&self, subject: &Subject) -> bool {
        self.wants(subject.resource)
            && (self.tenant.is_none() || self.tenant == subject.tenant)
            && (subject.is_all() || self.name.as_ref().is_none_or(|name| *name == subject.name))
    }
}
