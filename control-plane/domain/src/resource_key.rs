//! Identifies the resource that an event is about. Watches, the history and the audit trail use this as their key.

use takt_model::{TenantId, named};

named! {
    /// A kind of resource in the control plane. Clients and stored data use the kinds' names, so never reuse a name
    /// for another kind.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum ResourceKind {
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
        RuleGroup => "rule_group",
        UserRuleGroup => "user_rule_group",
        AttributeRule => "attribute_rule",
        RuleInheritance => "rule_inheritance",
    }
}

impl ResourceKind {
    /// Returns whether there can be many resources of this kind, told apart by name. For such a kind, a key with an
    /// empty name stands for all of them.
    ///
    /// Overrides and the inheritance of rules do not count, because their few layers have fixed names and each change
    /// names its layer.
    #[must_use]
    pub fn has_named_instances(self) -> bool {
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
            | Self::Lease
            | Self::RuleGroup
            | Self::UserRuleGroup
            | Self::AttributeRule => true,
            Self::Tenant
            | Self::Overrides
            | Self::PolicySet
            | Self::Account
            | Self::Cluster
            | Self::RuleInheritance => false,
        }
    }

    /// Returns whether resources of this kind belong to the whole installation rather than to a tenant.
    #[must_use]
    pub fn is_installation_wide(self) -> bool {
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
            | Self::Usage
            | Self::RuleGroup
            | Self::UserRuleGroup
            | Self::AttributeRule
            | Self::RuleInheritance => false,
        }
    }

    /// Returns the kind with the name `text`, if there is one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|resource| resource.name() == text)
    }
}

/// Identifies a resource by its kind, tenant and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceKey {
    pub resource: ResourceKind,
    /// The tenant that owns the resource, if any.
    pub tenant: Option<TenantId>,
    /// The resource's name, which is unique within its kind and tenant. An empty name means the only resource of the
    /// kind, or all resources of the kind if there can be several.
    pub name: String,
}

impl ResourceKey {
    /// Returns whether the key stands for all resources of its kind and tenant, rather than for one.
    #[must_use]
    pub fn is_wildcard(&self) -> bool {
        self.name.is_empty() && self.resource.has_named_instances()
    }

    /// Returns a key without a name. It identifies the tenant's only resource of the kind, such as its policy set, or
    /// all of them if there can be several, such as its invoices.
    #[must_use]
    pub fn for_tenant(resource: ResourceKind, tenant: &TenantId) -> Self {
        Self {
            resource,
            tenant: Some(tenant.clone()),
            name: String::new(),
        }
    }

    /// Returns the key of a named resource that belongs to no tenant.
    #[must_use]
    pub fn named(resource: ResourceKind, name: impl Into<String>) -> Self {
        Self {
            resource,
            tenant: None,
            name: name.into(),
        }
    }
}
