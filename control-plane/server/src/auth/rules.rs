//! The permission that each API method requires. Every new method must be added to `rule`.

use takt_model::named;
use takt_wire::methods::AdminMethod as M;

/// The permission that a method requires, and where its request names the tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) verb: Verb,
    pub(super) kind: Kind,
    /// Path of the request field that names the tenant, such as `scope.tenant`. If there is no such field or it is
    /// empty, the request concerns the whole installation.
    pub(super) tenant: Option<&'static str>,
    /// Path of another field that names the tenant if the first one is empty.
    pub(super) or: Option<&'static str>,
    /// Path of a field that refers to a resource of no tenant. If that field is set, the request concerns the whole
    /// installation, whichever tenant it names.
    pub(super) beyond: Option<&'static str>,
    /// Whether the method is a list that callers with access to only some tenants may call. They see only those
    /// tenants.
    pub(super) each: bool,
    pub(super) of: Whom,
}

/// The level of access that a method requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Whom {
    /// Any caller, even one that has not signed in.
    Anybody,
    /// Any authenticated caller.
    Somebody,
    /// A caller with a role that has the permission.
    Allowed,
}

named! {
    /// The action part of a permission.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum Verb {
        Read => "read",
        Write => "write",
        /// A node's report on its own state and work.
        Report => "report",
    }
}

named! {
    /// The resource part of a permission.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum Kind {
        Access => "access",
        Audit => "audit",
        Cluster => "cluster",
        Decision => "decision",
        Job => "job",
        Ledger => "ledger",
        Licence => "licence",
        Node => "node",
        Overrides => "overrides",
        /// Resources of any kind, as read through watches, past revisions and operations.
        Resource => "resource",
        Ring => "ring",
        /// Alerting and recording rules, which are one field of the overrides.
        Rules => "rules",
        Sampling => "sampling",
        Status => "status",
        Tenant => "tenant",
        View => "view",
    }
}

/// Returns whether nodes call the method in their own name. This excludes `ReportPresence`, with which a replica
/// relays the heartbeats of many nodes.
pub(crate) const fn is_report(method: M) -> bool {
    matches!(rule(method).verb, Verb::Report) && !matches!(method, M::PresenceReportPresence)
}

/// Returns the rule for a method. The match is exhaustive, so that a new method does not compile without a rule.
#[expect(
    clippy::too_many_lines,
    reason = "a table: every method once, and nothing else"
)]
pub(super) const fn rule(method: M) -> Rule {
    match method {
        M::AccessPolicyCreateAccessPolicy
        | M::AccessPolicyDeleteAccessPolicy
        | M::AccessPolicyUpdateAccessPolicy
        | M::OidcIssuerCreateOidcIssuer
        | M::OidcIssuerDeleteOidcIssuer
        | M::OidcIssuerUpdateOidcIssuer
        | M::TokenCreateToken
        | M::TokenDeleteToken
        | M::TokenRevokeToken => write(Kind::Access),
        M::AccessPolicyGetAccessPolicy
        | M::AccessPolicyListAccessPolicies
        | M::AccessPolicyListScopes
        | M::OidcIssuerGetOidcIssuer
        | M::OidcIssuerListOidcIssuers
        | M::TokenGetToken
        | M::TokenListTokens => read(Kind::Access),

        M::AuditListEntries => read(Kind::Audit).of("tenant"),
        M::AuditListRefusals => read(Kind::Audit),

        M::ClusterAddMember
        | M::ClusterBootstrapCluster
        | M::ClusterPromoteMember
        | M::ClusterRemoveMember
        | M::ClusterTransferLeader => write(Kind::Cluster),
        M::ClusterGetCluster => read(Kind::Cluster),

        M::DecisionRetireSegment => write(Kind::Decision).of("tenant"),
        M::DecisionGetSegment | M::DecisionListSegments => read(Kind::Decision).of("tenant"),
        M::SamplerForgetSegments | M::SamplerSupersedeSegments | M::SamplerFindSegments => {
            plain(Verb::Report, Kind::Decision).of("tenant")
        }
        M::SamplerListRetiredSegments | M::SamplerRegisterSegments => {
            plain(Verb::Report, Kind::Decision)
        }

        M::JobCancelJob | M::JobCreateJobs | M::JobRetryJob => write(Kind::Job),
        M::JobRedactTraces => write(Kind::Job).of("tenant"),
        M::JobGetJob => read(Kind::Job),
        M::JobListBacklogs | M::JobListJobs => read(Kind::Job).of("tenant"),
        M::WorkerCompleteJob | M::WorkerFailJob | M::WorkerLeaseJobs | M::WorkerReportJob => {
            plain(Verb::Report, Kind::Job)
        }
        M::WorkerPlanJob => plain(Verb::Report, Kind::Job).of("tenant"),
        // No tenant role may write to the ledger, so tenants cannot change their own accounts.
        M::LedgerClosePeriod
        | M::LedgerCorrectEntry
        | M::LedgerPostAdjustment
        | M::BillingCreateCommitment
        | M::BillingDraftInvoice
        | M::BillingFinaliseInvoice
        | M::BillingGrantCredit
        | M::BillingPayInvoice
        | M::BillingSetTerms
        | M::BillingVoidCommitment
        | M::BillingVoidCredit
        | M::BillingVoidInvoice
        | M::BillingWriteOffInvoice => write(Kind::Ledger).of("tenant"),
        M::LedgerRetireUsageSource | M::BillingDeleteRateCard | M::BillingUpdateRateCard => {
            write(Kind::Ledger)
        }
        M::LedgerListAccounts | M::BillingGetRateCard | M::BillingListRateCards => {
            read(Kind::Ledger)
        }
        M::LedgerGetAccount
        | M::LedgerGetUsage
        | M::LedgerListPostings
        | M::BillingGetInvoice
        | M::BillingListCommitments
        | M::BillingListCredits
        | M::BillingListInvoices => read(Kind::Ledger).of("tenant"),
        // A preview with another rate card would show a tenant what others pay.
        M::BillingPreviewInvoice => read(Kind::Ledger).of("tenant").unless("card"),
        M::CostListCosts => read(Kind::Ledger).each(),
        M::UsagePostUsage => plain(Verb::Report, Kind::Ledger),
        M::PurgeRecordPurge => plain(Verb::Report, Kind::Tenant).of("tenant"),
        M::LicenceAddLicence | M::LicenceAddRevocations | M::LicenceRemoveLicence => {
            write(Kind::Licence)
        }
        M::LicenceGetLicence | M::LicenceGetLicenceStatus | M::LicenceListLicences => {
            read(Kind::Licence)
        }

        M::LogAt | M::LogDiff => read(Kind::Resource).of("tenant"),
        M::LogShowLog => read(Kind::Audit).of("tenant"),
        // A backup contains the data of all tenants, including token hashes.
        M::LogBackup => write(Kind::Cluster),

        M::NodeDrainNode | M::NodeForgetNode | M::NodeResumeNode => write(Kind::Node),
        M::NodeGetNode | M::NodeListLeases | M::NodeListNodes => read(Kind::Node),
        M::LeaseAcquireLease | M::LeaseReleaseLease | M::PresenceReportPresence => {
            plain(Verb::Report, Kind::Node)
        }

        // A tenant may change only its user-configurable layer. Its other overrides and the defaults are for operators.
        M::OverridesChangeOverrides
        | M::OverridesReplaceOverrides
        | M::OverridesRollbackOverrides => write(Kind::Overrides).of("scope.user_configurable"),
        // The list of fields is the same for every tenant, as is the list of policy types.
        M::OverridesListOverrideFields => read(Kind::Overrides).each(),
        M::OverridesGetOverrides => read(Kind::Overrides)
            .of("scope.tenant")
            .or("scope.user_configurable"),

        M::PolicyApplyRecommendation
        | M::PolicyCreatePolicy
        | M::PolicyDismissRecommendation
        | M::PolicyDeletePolicy
        | M::PolicyReplacePolicySet
        | M::PolicyUpdatePolicy => write(Kind::Sampling).of("tenant"),
        M::PolicyGetPolicy
        | M::PolicyGetPolicySet
        | M::PolicyLintPolicySet
        | M::PolicyListPolicies
        | M::PolicyListRecommendations => read(Kind::Sampling).of("tenant"),
        M::PolicyListPolicyTypes => read(Kind::Sampling).each(),

        M::RingActivatePartition
        | M::RingAddPartitions
        | M::RingAssignPartition
        | M::RingCancelHandover
        | M::RingDeactivatePartition
        | M::RingHandOverPartition
        | M::RingRemovePartition
        | M::RingUnassignPartition
        | M::RingUpdateRing => write(Kind::Ring),
        M::RingGetPartition
        | M::RingGetRing
        | M::RingListPartitions
        | M::RingListRings
        | M::RingPreviewPlan => read(Kind::Ring),
        M::RingGetTenantShard => read(Kind::Ring).of("tenant"),

        M::SessionExchangeCode | M::SessionListSignIns => Rule {
            of: Whom::Anybody,
            ..read(Kind::Status)
        },
        // The handlers return only what the caller may see.
        M::AttentionGetAttention | M::SessionWhoAmI => Rule {
            of: Whom::Somebody,
            ..read(Kind::Status)
        },
        M::StatusGetStatus | M::StatusWatchStatus => read(Kind::Status),

        M::TenantCreateTenant
        | M::TenantDeleteTenant
        | M::TenantResumeTenant
        | M::TenantSuspendTenant
        | M::TenantUndeleteTenant
        | M::TenantUpdateTenant => write(Kind::Tenant).of("tenant"),
        M::TenantGetTenant => read(Kind::Tenant).of("tenant"),
        M::TenantListTenants => read(Kind::Tenant).each(),

        M::ControlSubscribe => read(Kind::View),
        M::ResourceWatch => read(Kind::Resource).of("tenant"),
        M::OperationListOperations => read(Kind::Resource).of("tenant"),
        M::OperationGetOperation | M::OperationWaitOperation => read(Kind::Resource),
        // `subject` can name a tenant too. The handler rejects it together with `tenant`, and without `tenant` the
        // request needs permission for the whole installation.
        M::ResourceListHistory => read(Kind::Audit).of("tenant"),
    }
}

const fn read(kind: Kind) -> Rule {
    plain(Verb::Read, kind)
}

const fn write(kind: Kind) -> Rule {
    plain(Verb::Write, kind)
}

pub(super) const fn plain(verb: Verb, kind: Kind) -> Rule {
    Rule {
        verb,
        kind,
        tenant: None,
        or: None,
        beyond: None,
        each: false,
        of: Whom::Allowed,
    }
}

impl Rule {
    /// Sets the path of the request field that names the tenant.
    const fn of(mut self, path: &'static str) -> Self {
        self.tenant = Some(path);
        self
    }

    /// Sets the path of an alternative field that names the tenant.
    const fn or(mut self, path: &'static str) -> Self {
        self.or = Some(path);
        self
    }

    /// Makes the request concern the whole installation if the field at `path` is set.
    const fn unless(mut self, path: &'static str) -> Self {
        self.beyond = Some(path);
        self
    }

    /// Allows callers with access to only some tenants. The handler must filter by [`Sees`](crate::request::Sees).
    const fn each(mut self) -> Self {
        self.each = true;
        self
    }
}

#[cfg(test)]
mod tests;
