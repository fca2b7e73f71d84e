//! The fixed set of permissions (scopes) that an access policy can grant.

use derive_more::Display;
use takt_model::named;

named! {
    /// A permission that an access policy grants for its tenants. Lists of scopes are stored in variant order.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
    #[display("{}", self.name())]
    pub enum Scope {
        Admin => "admin",
        BillingAdmin => "billing:admin",
        ControlNode => "control:node",
        ControlOperate => "control:operate",
        ControlRead => "control:read",
        MetricsRead => "metrics:read",
        QueriesAudit => "queries:audit",
        RulesRead => "rules:read",
        RulesWrite => "rules:write",
        SamplingAdmin => "adaptive-traces:admin",
        TenantAdmin => "tenant:admin",
        TenantLead => "tenant:lead",
        TracesForward => "traces:forward",
        TracesRead => "traces:read",
        TracesWrite => "traces:write",
        UsageRead => "usage:read",
    }
}

impl Scope {
    /// Returns a human-readable description of the permission.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::Admin => {
                "everything on the control plane except the query log, including access policies and tokens"
            }
            Self::BillingAdmin => {
                "to manage billing for all tenants: months, invoices, credits and rate cards"
            }
            Self::ControlNode => {
                "to act as a data-plane node: follow the control log, report status and run jobs"
            }
            Self::ControlOperate => {
                "to operate the installation: ring, jobs, nodes, cluster, tenants and limits, but not access control, licences or billing"
            }
            Self::ControlRead => {
                "to read everything on the control plane except token secrets and the query log"
            }
            Self::MetricsRead => {
                "to run TraceQL metrics queries for the realms' tenants, without access to traces; `traces:read` includes this"
            }
            Self::QueriesAudit => {
                "to read the query log of the realms' tenants, and to list and cancel their running queries; no other scope includes this"
            }
            Self::RulesRead => "to read alerting and recording rules of the realms' tenants",
            Self::RulesWrite => {
                "to read and change alerting and recording rules of the realms' tenants, and to accept their incidents as normal"
            }
            Self::SamplingAdmin => "to change the sampling policies of the realms' tenants",
            Self::TenantAdmin => {
                "to administer the realms' tenants: change their sampling policies and user-configurable overrides, and view their limits and usage"
            }
            Self::TenantLead => {
                "to manage the budget and attribute rules of the realms' tenants, and those of their tokens that allow no more than this policy"
            }
            Self::TracesForward => {
                "to forward queries and spans for the clients of another cell (together with `traces:read` and `traces:write`)"
            }
            Self::TracesRead => "to search and fetch traces of the realms' tenants",
            Self::TracesWrite => "to send spans of the realms' tenants",
            Self::UsageRead => "to view usage and invoices of the realms' tenants",
        }
    }

    /// Whether the scope applies to the whole installation, so that an access policy with it must cover all tenants.
    #[must_use]
    pub fn is_installation_wide(self) -> bool {
        match self {
            Self::Admin
            | Self::BillingAdmin
            | Self::ControlNode
            | Self::ControlOperate
            | Self::ControlRead => true,
            Self::MetricsRead
            | Self::QueriesAudit
            | Self::RulesRead
            | Self::RulesWrite
            | Self::SamplingAdmin
            | Self::TenantAdmin
            | Self::TenantLead
            | Self::TracesForward
            | Self::TracesRead
            | Self::TracesWrite
            | Self::UsageRead => false,
        }
    }

    /// Whether this scope grants `needed`. `traces:read` includes `metrics:read`.
    #[must_use]
    pub fn allows(self, needed: Self) -> bool {
        self == needed || (self, needed) == (Self::TracesRead, Self::MetricsRead)
    }

    /// Parses a scope name such as `traces:read`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scope| scope.name() == text)
    }
}
