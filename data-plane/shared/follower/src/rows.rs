//! Control plane resources of all kinds in encoded form, for components that decode them on demand.

use bytes::Bytes;
use takt_wire::takt::admin::v1::{Resource, Subject};

use crate::Map;

/// The key of one control plane resource (a *row*), such as a tenant or a token: its kind, tenant and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowKey {
    /// Resource kind. It is a raw number because a newer control plane may send kinds that this version does not know.
    pub resource: i32,
    /// Tenant ID, or empty if the resource belongs to no tenant.
    pub tenant: String,
    pub name: String,
}

impl RowKey {
    #[must_use]
    pub fn new(resource: Resource, tenant: &str, name: &str) -> Self {
        Self {
            resource: resource.into(),
            tenant: tenant.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl From<Subject> for RowKey {
    fn from(subject: Subject) -> Self {
        Self {
            resource: subject.resource,
            tenant: subject.tenant,
            name: subject.name,
        }
    }
}

impl From<RowKey> for Subject {
    fn from(key: RowKey) -> Self {
        Self {
            resource: key.resource,
            tenant: key.tenant,
            name: key.name,
        }
    }
}

/// The control plane's resources, such as tenants and tokens, each as an encoded `takt.control.v1.NodeRow`. It is cheap
/// to clone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ResourceRows(pub(crate) Map<RowKey, Bytes>);

impl ResourceRows {
    #[must_use]
    pub fn get(&self, resource: Resource, tenant: &str, name: &str) -> Option<&Bytes> {
        self.0.get(&RowKey::new(resource, tenant, name))
    }

    /// Returns the encoded resources of one kind, ordered by tenant and name.
    pub fn by_resource(&self, resource: Resource) -> impl Iterator<Item = (&RowKey, &Bytes)> {
        let from = RowKey::new(resource, "", "");
        let number = from.resource;
        self.0
            .range(from..)
            .take_while(move |(key, _)| key.resource == number)
    }

    /// Returns a tenant's encoded resources of one kind, ordered by name.
    pub(crate) fn by_tenant(
        &self,
        resource: Resource,
        tenant: &str,
    ) -> impl Iterator<Item = (&RowKey, &Bytes)> {
        let from = RowKey::new(resource, tenant, "");
        let number = from.resource;
        self.0
            .range(from..)
            .take_while(move |(key, _)| key.resource == number && key.tenant == tenant)
    }

    /// Removes all rows that have the same resource kind and tenant as the key `of`.
    pub(crate) fn remove_tenant_rows(&mut self, of: &RowKey) {
        let from = RowKey {
            name: String::new(),
            ..of.clone()
        };
        let of = |key: &&RowKey| key.resource == of.resource && key.tenant == of.tenant;
        let found = self.0.range(from..).map(|(key, _)| key);
        let found: Vec<RowKey> = found.take_while(of).cloned().collect();
        for key in found {
            self.0.remove(&key);
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
