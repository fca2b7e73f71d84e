//! Who calls, and as what.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use takt_domain::access::{Name, PolicySpec, Scope, Tenants};
use takt_model::{TenantId, named};
use takt_policy::credentials::plain;

/// Somebody who was let in; the handlers find it in the request.
#[derive(Debug, Clone)]
pub struct Caller {
    pub principal: Principal,
    pub address: Option<IpAddr>,
    pub grants: Arc<[Grant]>,
}

/// Who somebody is.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Principal {
    Anonymous,
    /// Who holds the token of the file.
    Admin,
    Token(Name),
    Certificate(String),
    Oidc {
        issuer: String,
        subject: String,
    },
}

/// A part somebody plays, and for whom.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grant {
    pub role: Role,
    pub domain: Domain,
}

/// What a part is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Domain {
    Installation,
    /// Whatever is about one of them, and nothing that is about the whole.
    EveryTenant,
    Tenant(TenantId),
}

named! {
    /// The parts there are; what each may do stands in `rules.csv`.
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
    }
}

impl Role {
    /// Whether it is a part in tenants, and never in the installation, however many they are.
    fn is_in_tenants(self) -> bool {
        match self {
            Self::TenantAdmin | Self::SamplingAdmin | Self::RulesWriter | Self::UsageReader => true,
            Self::Admin | Self::BillingAdmin | Self::Operator | Self::Viewer | Self::Node => false,
        }
    }

    /// The part a scope stands for on the control plane; some are about spans and stand for none.
    fn of(scope: Scope) -> Option<Self> {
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
            Scope::MetricsRead
            | Scope::RulesRead
            | Scope::TracesForward
            | Scope::TracesRead
            | Scope::TracesWrite => None,
        }
    }
}

impl Caller {
    /// Whether somebody looks after the installation.
    pub(crate) fn is_admin(&self) -> bool {
        self.grants.contains(&Grant::everywhere(Role::Admin))
    }

    /// Those somebody plays a part for by name.
    pub(crate) fn tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.grants.iter().filter_map(|grant| match &grant.domain {
            Domain::Installation | Domain::EveryTenant => None,
            Domain::Tenant(tenant) => Some(tenant),
        })
    }
}

impl Grant {
    #[must_use]
    pub fn everywhere(role: Role) -> Self {
        Self {
            role,
            domain: Domain::Installation,
        }
    }

    /// What follows from a policy, in a fixed order. Who sees a part of a tenant's spans has nothing to say about the tenant:
    /// a rule, for one, would tell of all of them.
    pub fn of_policy(spec: &PolicySpec) -> impl Iterator<Item = Self> {
        let roles = spec.scopes.iter().filter_map(|scope| Role::of(*scope));
        roles.flat_map(|role| {
            let whole = spec.realms.iter().filter(|realm| realm.is_whole());
            whole.map(move |realm| Self {
                role,
                domain: match &realm.tenants {
                    Tenants::All if role.is_in_tenants() => Domain::EveryTenant,
                    Tenants::All => Domain::Installation,
                    Tenants::One(tenant) => Domain::Tenant(tenant.clone()),
                },
            })
        })
    }
}

/// As it stands in the log: `token:ci@10.0.0.1`.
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
            Self::Certificate(name) => write!(f, "certificate:{}", plain(name)),
            Self::Oidc { issuer, subject } => write!(f, "oidc:{issuer}:{}", plain(subject)),
        }
    }
}
