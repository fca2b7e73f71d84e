//! What an event is about: the key of watches, of history and of the audit trail.

use takt_model::{TenantId, named};

named! {
    /// The kinds of things the control plane keeps. Names outlive a process, and one never comes to mean another kind.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Resource {
        Tenant => "tenant",
        Overrides => "overrides",
        Ring => "ring",
        Partition => "partition",
        PolicySet => "policy_set",
        Segment => "segment",
        AccessPolicy => "access_policy",
        Token => "token",
        OidcIssuer => "oidc_issuer",
        Licence => "licence",
        Account => "account",
        RateCard => "rate_card",
        Credit => "credit",
        Invoice => "invoice",
        Usage => "usage",
        Job => "job",
        Node => "node",
        Lease => "lease",
        Cluster => "cluster",
    }
}

impl Resource {
    /// Whether there may be several of a tenant, or of nobody, which have names then. Overrides are in layers of
    /// fixed names, and each is told by itself.
    #[must_use]
    pub fn is_named(self) -> bool {
        match self {
            Self::Ring
            | Self::Partition
            | Self::Segment
            | Self::AccessPolicy
            | Self::Token
            | Self::OidcIssuer
            | Self::Licence
            | Self::RateCard
            | Self::Credit
            | Self::Invoice
            | Self::Usage
            | Self::Job
            | Self::Node
            | Self::Lease => true,
            Self::Tenant | Self::Overrides | Self::PolicySet | Self::Account | Self::Cluster => {
                false
            }
        }
    }

    /// Whether resources of this kind always belong to the installation as a whole.
    #[must_use]
    pub fn belongs_to_no_tenant(self) -> bool {
        match self {
            Self::Ring
            | Self::Partition
            | Self::AccessPolicy
            | Self::Token
            | Self::OidcIssuer
            | Self::Licence
            | Self::RateCard
            | Self::Job
            | Self::Node
            | Self::Lease
            | Self::Cluster => true,
            Self::Tenant
            | Self::Overrides
            | Self::PolicySet
            | Self::Segment
            | Self::Account
            | Self::Credit
            | Self::Invoice
            | Self::Usage => false,
        }
    }

    /// The kind of this name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|resource| resource.name() == text)
    }
}

/// One thing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    pub resource: Resource,
    /// Whose it is, if it is a tenant's.
    pub tenant: Option<TenantId>,
    /// Its name among its kind (and tenant); empty where there is but one.
    pub name: String,
}

impl Subject {
    /// Whether it is all of its kind and tenant.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.name.is_empty() && self.resource.is_named()
    }

    /// The one of its kind that a tenant has.
    #[must_use]
    pub fn of_tenant(resource: Resource, tenant: &TenantId) -> Self {
        Self {
            resource,
            tenant: Some(tenant.clone()),
            name: String::new(),
        }
    }

    /// One of many.
    #[must_use]
    pub fn named(resource: Resource, name: impl Into<String>) -> Self {
        Self {
            resource,
            tenant: None,
            name: name.into(),
        }
    }
}
