//! What each method does, to what, and whose it is: the one place a new method must be entered.

use takt_model::named;
use takt_wire::methods::AdminMethod as M;

/// What a call needs to be allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) verb: Verb,
    pub(super) kind: Kind,
    /// Where the request names the tenant it is about, `scope.tenant`; where there is none, or it is
    /// left empty, the call is about the whole installation.
    pub(super) tenant: Option<&'static str>,
    /// Or here.
    pub(super) or: Option<&'static str>,
    /// Where it asks for something that is nobody's: the call is about the whole installation then, whatever tenant it
    /// names.
    pub(super) beyond: Option<&'static str>,
    /// It lists what belongs to tenants: who may not see everybody's sees that of theirs.
    pub(super) each: bool,
    pub(super) of: Whom,
}

/// Who may call, before any part they play is looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Whom {
    /// Who has yet to sign in, too.
    Anybody,
    /// Who is known.
    Somebody,
    /// Who plays the part for it.
    Allowed,
}

named! {
    /// What is done.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum Verb {
        Read => "read",
        Write => "write",
        /// What nodes say of themselves and their work.
        Report => "report",
    }
}

named! {
    /// To what.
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
        /// Any of them, followed as it changes.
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

/// What nodes say of themselves and their work. What one replica has heard of many of them is not that.
pub(crate) const fn is_report(method: M) -> bool {
    matches!(rule(method).verb, Verb::Report) && !matches!(method, M::PresenceReportPresence)
}

/// Exhaustive on purpose.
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
        // No role of a tenant has this verb: nobody books for themselves.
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
        // By another card than its own a tenant would learn what others pay.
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
        // All of everybody's, with what tokens are recognised by.
        M::LogBackup => write(Kind::Cluster),

        M::NodeDrainNode | M::NodeForgetNode | M::NodeResumeNode => write(Kind::Node),
        M::NodeGetNode | M::NodeListLeases | M::NodeListNodes => read(Kind::Node),
        M::LeaseAcquireLease | M::LeaseReleaseLease | M::PresenceReportPresence => {
            plain(Verb::Report, Kind::Node)
        }

        // What is set for a tenant is the operator's, as are the defaults; only what it sets for itself is its own.
        M::OverridesChangeOverrides
        | M::OverridesReplaceOverrides
        | M::OverridesRollbackOverrides => write(Kind::Overrides).of("scope.user_configurable"),
        // What there is to be set is the same for everybody, as are the types of policies.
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
        // Who may see a part of what there is sees that part.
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
        // A `subject` names a tenant of its own, and is refused beside `tenant`: alone, it is about everything.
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
    /// The request says at `path` whose it is.
    const fn of(mut self, path: &'static str) -> Self {
        self.tenant = Some(path);
        self
    }

    /// Or at `path`.
    const fn or(mut self, path: &'static str) -> Self {
        self.or = Some(path);
        self
    }

    /// Something is at `path` that is nobody's.
    const fn unless(mut self, path: &'static str) -> Self {
        self.beyond = Some(path);
        self
    }

    /// The handler leaves out what is not [`Sees`](crate::request::Sees).
    const fn each(mut self) -> Self {
        self.each = true;
        self
    }
}

#[cfg(test)]
mod tests;
