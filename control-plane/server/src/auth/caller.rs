//! The identity and the roles of an API caller.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use takt_domain::access::{Name, PolicySpec, RealmTenants, Scope, TeamLead};
use takt_model::{TenantId, named};
use takt_policy::credentials::sanitize_name;

/// An API caller that the authentication middleware has accepted. Handlers find it in the request's extensions.
#[derive(Debug, Clone)]
pub struct Caller {
    pub principal: Principal,
    pub address: Option<IpAddr>,
    pub grants: Arc<[RoleGrant]>,
    /// The caller's rights as a team lead, if it has any.
    pub lead: Option<TeamLead>,
}

/// The identity of a caller, by authentication method.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Principal {
    Anonymous,
    /// A caller that sent the token from the admin token file.
    Admin,
    Token(Name),
    Certificate(String),
    Oidc {
        issuer: String,
        subject: String,
    },
}

/// A role that a caller has, and the tenants to which it applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoleGrant {
    pub role: Role,
    pub domain: GrantExtent,
    /// The tenants whose spans the access policy that gives the role shows only in part.
    pub restricted_tenants: Vec<TenantId>,
}

/// Where a caller's role applies: to the whole installation, to every tenant, or to one tenant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GrantExtent {
    Installation,
    /// Covers requests about any one tenant, but not requests about the whole installation.
    EveryTenant,
    Tenant(TenantId),
}

named! {
    /// A role in the control plane. `rules.csv` lists the permissions of each role.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Role {
        Admin => "admin",
        Operator => "operator",
        Viewer => "viewer",
        Node => "node",
        TenantAdmin => "tenant-admin",
        SamplingAdmin => "sampling-admin",
        RulesWriter => "rules-writer",
        UsageReader => "usage-reader",
        BillingAdmin => "billing-admin",
        TenantLead => "tenant-lead",
        QueryAuditor => "query-auditor",
    }
}

impl Role {
    /// Returns whether the role can apply only to tenants. Such a role gives no access to the installation as a whole,
    /// even when it is granted for all tenants.
    pub(super) fn is_tenant_scoped(self) -> bool {
        match self {
            Self::TenantAdmin
            | Self::SamplingAdmin
            | Self::RulesWriter
            | Self::UsageReader
            | Self::TenantLead
            | Self::QueryAuditor => true,
            Self::Admin | Self::BillingAdmin | Self::Operator | Self::Viewer | Self::Node => false,
        }
    }

    /// Returns the control plane role that a scope of an access policy gives, or `None` for a data plane scope.
    pub(super) fn from_scope(scope: Scope) -> Option<Self> {
        match scope {
            Scope::Admin => Some(Self::Admin),
            Scope::ControlOperate => Some(Self::Operator),
            Scope::ControlRead => Some(Self::Viewer),
            Scope::ControlNode => Some(Self::Node),
            Scope::TenantAdmin => Some(Self::TenantAdmin),
            Scope::SamplingAdmin => Some(Self::SamplingAdmin),
            Scope::RulesWrite => Some(Self::RulesWriter),
            Scope::UsageRead => Some(Self::UsageReader),
            Scope::BillingAdmin => Some(Self::BillingAdmin),
            Scope::TenantLead => Some(Self::TenantLead),
            Scope::QueriesAudit => Some(Self::QueryAuditor),
            Scope::MetricsRead
            | Scope::RulesRead
            | Scope::TracesForward
            | Scope::TracesRead
            | Scope::TracesWrite => None,
        }
    }
}

impl Caller {
    /// Returns whether the caller is an admin of the whole installation.
    pub(crate) fn is_admin(&self) -> bool {
        self.grants
            .iter()
            .any(|grant| grant.role == Role::Admin && grant.domain == GrantExtent::Installation)
    }

    /// Returns whether a subscription gives the caller the secret for hashes. Takt's own processes
    /// authenticate as nodes or as admins.
    pub(crate) fn may_receive_secrets(&self) -> bool {
        self.grants.iter().any(|grant| {
            matches!(grant.role, Role::Admin | Role::Node)
                && grant.domain == GrantExtent::Installation
        })
    }

    /// Returns the caller without the restrictions of individual tenants, for a question about tenants in general.
    pub(crate) fn without_restrictions(&self) -> Self {
        let grants = self.grants.iter().map(|grant| RoleGrant {
            restricted_tenants: Vec::new(),
            ..grant.clone()
        });
        Self {
            grants: grants.collect(),
            ..self.clone()
        }
    }

    /// Returns the individual tenants for which the caller has a role. Roles for all tenants add nothing to the result.
    pub(crate) fn tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.grants.iter().filter_map(|grant| match &grant.domain {
            GrantExtent::Installation | GrantExtent::EveryTenant => None,
            GrantExtent::Tenant(tenant) => Some(tenant),
        })
    }
}

impl RoleGrant {
    #[must_use]
    pub fn for_installation(role: Role) -> Self {
        Self {
            role,
            domain: GrantExtent::Installation,
            restricted_tenants: Vec::new(),
        }
    }

    /// Returns the roles that an access policy gives, each with the tenants to which it applies.
    ///
    /// The policy gives no role for a tenant whose spans it lets the caller see only in part. Otherwise the caller
    /// could learn about the hidden spans, for example through an alerting rule. A role for all tenants lists such
    /// tenants in `restricted_tenants`.
    pub fn from_policy(spec: &PolicySpec) -> impl Iterator<Item = Self> {
        let roles = spec
            .scopes
            .iter()
            .filter_map(|scope| Role::from_scope(*scope));
        roles.flat_map(move |role| {
            let whole = spec.realms.iter().filter(|realm| realm.is_unrestricted());
            whole.map(move |realm| Self {
                role,
                domain: match &realm.tenants {
                    RealmTenants::All if role.is_tenant_scoped() => GrantExtent::EveryTenant,
                    RealmTenants::All => GrantExtent::Installation,
                    RealmTenants::One(tenant) => GrantExtent::Tenant(tenant.clone()),
                },
                restricted_tenants: restricted_tenants(spec),
            })
        })
    }
}

/// Returns the tenants that have a realm with selectors. Such a realm takes precedence over one for all tenants.
fn restricted_tenants(spec: &PolicySpec) -> Vec<TenantId> {
    let restricted = spec.realms.iter().filter(|realm| !realm.is_unrestricted());
    let tenants = restricted.filter_map(|realm| match &realm.tenants {
        RealmTenants::All => None,
        RealmTenants::One(tenant) => Some(tenant.clone()),
    });
    tenants.collect()
}

/// Formats the caller as it appears in the control log, for example `token:ci@10.0.0.1`.
impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(f, "{}@{address}", self.principal),
            None => write!(f, "{}", self.principal),
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("anonymous"),
            Self::Admin => f.write_str("admin"),
            Self::Token(name) => write!(f, "token:{name}"),
            Self::Certificate(name) => write!(f, "certificate:{}", sanitize_name(name)),
            Self::Oidc { issuer, subject } => write!(f, "oidc:{issuer}:{}", sanitize_name(subject)),
        }
    }
}
