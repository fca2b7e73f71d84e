//! The permission that each API method requires. Every new method must be added to `rule_for`.

use takt_model::named;
use takt_wire::methods::AdminMethod as M;

/// The permission that a method requires, and where its request names the tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MethodAccessRule {
    pub(super) verb: PermissionVerb,
    pub(super) kind: PermissionResource,
    /// Path of the request field that names the tenant, such as `scope.tenant`. If there is no such field or it is
    /// empty, the request concerns the whole installation.
    pub(super) tenant: Option<&'static str>,
    /// Path of another request field that names the tenant, used if the `tenant` field is empty.
    pub(super) fallback_tenant: Option<&'static str>,
    /// Path of a request field that refers to a resource outside any tenant, such as a rate card. If that field is set,
    /// the request needs permission for the whole installation, even if it names a tenant.
    pub(super) global_field: Option<&'static str>,
    /// Whether the method returns a list that is filtered by tenant. A caller with access to only some tenants may then
    /// call it, and sees only those tenants.
    pub(super) filters_by_tenant: bool,
    /// Whether a filtered list that names a tenant needs permission for that very tenant.
    pub(super) checks_named_tenant: bool,
    pub(super) required_access: RequiredAccess,
}

/// The level of access that a method requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequiredAccess {
    /// Any caller, even one that has not signed in.
    Public,
    /// Any authenticated caller.
    Authenticated,
    /// A caller with a role that has the permission.
    Authorised,
}

named! {
    /// The action part of a permission.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum PermissionVerb {
        Read => "read",
        Write => "write",
        /// A node's report on its own state and work.
        Report => "report",
    }
}

named! {
    /// The resource part of a permission.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    pub enum PermissionResource {
        Access => "access",
        Audit => "audit",
        Cluster => "cluster",
        Decision => "decision",
        Job => "job",
        Ledger => "ledger",
        Licence => "licence",
        /// Whole copies of the control log, which contain secrets.
        Log => "log",
        Node => "node",
        /// Limits and other overrides, and attribute rules.
        Overrides => "overrides",
        /// The query log and the running queries. A rule for any resource (`*`) does not cover them.
        Queries => "queries",
        /// Permission for the methods that cover resources of any kind: watches, past revisions and long-running
        /// operations.
        Resource => "resource",
        Ring => "ring",
        /// Alerting and recording rules.
        Rules => "rules",
        Sampling => "sampling",
        Status => "status",
        /// The tokens, budget and attribute rules of a tenant, for its team lead. A rule for any resource (`*`) does
        /// not cover them.
        Team => "team",
        Tenant => "tenant",
        View => "view",
    }
}

/// Returns whether a node calls the method to report on its own state or work. Returns `false` for `ReportPresence`,
/// because that method relays the heartbeats of other nodes.
pub(crate) const fn is_node_report_method(method: M) -> bool {
    matches!(rule_for(method).verb, PermissionVerb::Report)
        && !matches!(method, M::PresenceReportPresence)
}

/// Returns the rule for a method. The match is exhaustive, so that a new method does not compile without a rule.
#[expect(
    clippy::too_many_lines,
    reason = "a table: every method once, and nothing else"
)]
pub(super) const fn rule_for(method: M) -> MethodAccessRule {
    match method {
        M::AccessPolicyCreateAccessPolicy
        | M::AccessPolicyDeleteAccessPolicy
        | M::AccessPolicyUpdateAccessPolicy
        | M::OidcIssuerCreateOidcIssuer
        | M::OidcIssuerDeleteOidcIssuer
        | M::OidcIssuerUpdateOidcIssuer
        | M::TokenCreateToken
        | M::TokenDeleteToken
        | M::TokenRevokeToken => write_permission_rule(PermissionResource::Access),
        M::AccessPolicyGetAccessPolicy
        | M::AccessPolicyListAccessPolicies
        | M::AccessPolicyListScopes
        | M::OidcIssuerGetOidcIssuer
        | M::OidcIssuerListOidcIssuers
        | M::TokenGetToken
        | M::TokenListTokens => read_permission_rule(PermissionResource::Access),
        M::TokenUseReportTokenUse => {
            permission_rule(PermissionVerb::Report, PermissionResource::Access)
        }

        M::AuditListEntries => {
            read_permission_rule(PermissionResource::Audit).with_tenant_field("tenant")
        }
        M::AuditListRefusals => read_permission_rule(PermissionResource::Audit),

        M::ClusterBootstrapCluster
        | M::ClusterPromoteMember
        | M::ClusterRemoveMember
        | M::ClusterTransferLeader => write_permission_rule(PermissionResource::Cluster),
        M::ClusterGetCluster => read_permission_rule(PermissionResource::Cluster),

        M::DecisionRetireSegment => {
            write_permission_rule(PermissionResource::Decision).with_tenant_field("tenant")
        }
        M::DecisionGetDecision
        | M::DecisionGetDecisionCounts
        | M::DecisionGetSegment
        | M::DecisionListSegments => {
            read_permission_rule(PermissionResource::Decision).with_tenant_field("tenant")
        }
        M::SamplerForgetSegments | M::SamplerSupersedeSegments | M::SamplerFindSegments => {
            permission_rule(PermissionVerb::Report, PermissionResource::Decision)
                .with_tenant_field("tenant")
        }
        M::SamplerListRetiredSegments | M::SamplerRegisterSegments => {
            permission_rule(PermissionVerb::Report, PermissionResource::Decision)
        }

        M::JobCancelJob | M::JobCreateJobs | M::JobRetryJob => {
            write_permission_rule(PermissionResource::Job)
        }
        M::JobRedactAttributes | M::JobRedactTraces => {
            write_permission_rule(PermissionResource::Job).with_tenant_field("tenant")
        }
        M::JobGetJob => read_permission_rule(PermissionResource::Job),
        M::JobListBacklogs | M::JobListJobs => {
            read_permission_rule(PermissionResource::Job).with_tenant_field("tenant")
        }
        M::WorkerCompleteJob | M::WorkerFailJob | M::WorkerLeaseJobs | M::WorkerReportJob => {
            permission_rule(PermissionVerb::Report, PermissionResource::Job)
        }
        M::WorkerPlanJob => permission_rule(PermissionVerb::Report, PermissionResource::Job)
            .with_tenant_field("tenant"),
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
        | M::BillingWriteOffInvoice => {
            write_permission_rule(PermissionResource::Ledger).with_tenant_field("tenant")
        }
        M::LedgerRetireUsageSource
        | M::BillingCreateRateCard
        | M::BillingDeleteRateCard
        | M::BillingUpdateRateCard => write_permission_rule(PermissionResource::Ledger),
        M::LedgerListAccounts | M::BillingGetRateCard | M::BillingListRateCards => {
            read_permission_rule(PermissionResource::Ledger)
        }
        M::LedgerGetAccount
        | M::LedgerGetUsage
        | M::VolumeGetVolume
        | M::VolumeListRemedies
        | M::LedgerListPostings
        | M::BillingGetInvoice
        | M::BillingListCommitments
        | M::BillingListCredits
        | M::BillingListInvoices => {
            read_permission_rule(PermissionResource::Ledger).with_tenant_field("tenant")
        }
        // A preview with another rate card would show a tenant what others pay.
        M::BillingPreviewInvoice => read_permission_rule(PermissionResource::Ledger)
            .with_tenant_field("tenant")
            .with_global_field("card"),
        M::CostListCosts => read_permission_rule(PermissionResource::Ledger).filtered_by_tenant(),
        M::TrafficListTraffic => read_permission_rule(PermissionResource::Ledger)
            .with_tenant_field("tenant")
            .filtered_by_tenant(),
        M::UsagePostUsage => permission_rule(PermissionVerb::Report, PermissionResource::Ledger),
        M::PurgeRecordPurge => permission_rule(PermissionVerb::Report, PermissionResource::Tenant)
            .with_tenant_field("tenant"),
        M::LicenceAddLicence | M::LicenceAddRevocations | M::LicenceRemoveLicence => {
            write_permission_rule(PermissionResource::Licence)
        }
        M::LicenceGetLicence | M::LicenceGetLicenceStatus | M::LicenceListLicences => {
            read_permission_rule(PermissionResource::Licence)
        }

        M::LogAt | M::LogDiff => {
            read_permission_rule(PermissionResource::Resource).with_tenant_field("tenant")
        }
        M::LogShowLog => {
            read_permission_rule(PermissionResource::Audit).with_tenant_field("tenant")
        }
        // A backup and a new member both get the whole log, which contains the secret for hashes.
        M::LogBackup | M::ClusterAddMember => write_permission_rule(PermissionResource::Log),

        M::NodeDrainNode | M::NodeForgetNode | M::NodeResumeNode => {
            write_permission_rule(PermissionResource::Node)
        }
        M::NodeGetNode | M::NodeListLeases | M::NodeListNodes => {
            read_permission_rule(PermissionResource::Node)
        }
        M::LeaseAcquireLease | M::LeaseReleaseLease | M::PresenceReportPresence => {
            permission_rule(PermissionVerb::Report, PermissionResource::Node)
        }

        // A tenant may change only its user-configurable layer. Its other overrides and the defaults are for operators.
        M::OverridesChangeOverrides
        | M::OverridesReplaceOverrides
        | M::OverridesRollbackOverrides => write_permission_rule(PermissionResource::Overrides)
            .with_tenant_field("scope.user_configurable"),
        // The list of fields is the same for every tenant, as is the list of policy types.
        M::OverridesListOverrideFields => {
            read_permission_rule(PermissionResource::Overrides).filtered_by_tenant()
        }
        // The handler also checks the right to read spans.
        M::OverridesPreviewAttributeRules => {
            read_permission_rule(PermissionResource::Overrides).with_tenant_field("tenant")
        }
        M::OverridesGetOverrides => read_permission_rule(PermissionResource::Overrides)
            .with_tenant_field("scope.tenant")
            .with_fallback_tenant_field("scope.user_configurable"),

        M::RuleGroupCreateRuleGroup
        | M::RuleGroupDeleteRuleGroup
        | M::RuleGroupReplaceRuleGroups
        | M::RuleGroupUpdateRuleGroup => write_permission_rule(PermissionResource::Rules)
            .with_tenant_field("scope.user_configurable"),
        M::RuleGroupGetRuleGroup | M::RuleGroupListRuleGroups => {
            read_permission_rule(PermissionResource::Rules)
                .with_tenant_field("scope.tenant")
                .with_fallback_tenant_field("scope.user_configurable")
        }

        // No permission within a tenant allows these. `team_lead` allows a lead some of them.
        M::AttributeRuleAcknowledgeGainedRules
        | M::AttributeRuleCreateAttributeRule
        | M::AttributeRuleCreateExemption
        | M::AttributeRuleDeleteAttributeRule
        | M::AttributeRuleDeleteExemption
        | M::AttributeRuleReplaceAttributeRules
        | M::AttributeRuleUpdateAttributeRule => {
            write_permission_rule(PermissionResource::Overrides)
        }
        M::AttributeRuleGetAttributeRule | M::AttributeRuleListAttributeRules => {
            read_permission_rule(PermissionResource::Overrides).with_tenant_field("scope.tenant")
        }

        M::PolicyApplyRecommendation
        | M::PolicyCreatePolicy
        | M::PolicyDismissRecommendation
        | M::PolicyDeletePolicy
        | M::PolicyReplacePolicySet
        | M::VolumeApplySamplingRemedy
        | M::PolicyUpdatePolicy => {
            write_permission_rule(PermissionResource::Sampling).with_tenant_field("tenant")
        }
        M::PolicyGetPolicy
        | M::PolicyGetPolicySet
        | M::PolicyLintPolicySet
        | M::PolicyListPolicies
        | M::PolicyListRecommendations => {
            read_permission_rule(PermissionResource::Sampling).with_tenant_field("tenant")
        }
        M::PolicyListPolicyTypes => {
            read_permission_rule(PermissionResource::Sampling).filtered_by_tenant()
        }

        M::QueryListRunningQueries => {
            read_permission_rule(PermissionResource::Queries).filtered_unless_named_by("tenant")
        }
        M::QueryListQueries => {
            read_permission_rule(PermissionResource::Queries).with_tenant_field("tenant")
        }
        M::QueryCancelQuery => {
            write_permission_rule(PermissionResource::Queries).with_tenant_field("tenant")
        }

        M::RingActivatePartition
        | M::RingAddPartitions
        | M::RingAssignPartition
        | M::RingCancelHandover
        | M::RingDeactivatePartition
        | M::RingHandOverPartition
        | M::RingRemovePartition
        | M::RingUnassignPartition
        | M::RingUpdateRing => write_permission_rule(PermissionResource::Ring),
        M::RingGetPartition
        | M::RingGetRing
        | M::RingListPartitions
        | M::RingListRings
        | M::RingPreviewPlan => read_permission_rule(PermissionResource::Ring),
        M::RingGetTenantShard => {
            read_permission_rule(PermissionResource::Ring).with_tenant_field("tenant")
        }

        M::SessionExchangeCode | M::SessionListSignIns => MethodAccessRule {
            required_access: RequiredAccess::Public,
            ..read_permission_rule(PermissionResource::Status)
        },
        // The handlers return only what the caller may see.
        M::AttentionGetAttention | M::SessionWhoAmI => MethodAccessRule {
            required_access: RequiredAccess::Authenticated,
            ..read_permission_rule(PermissionResource::Status)
        },
        M::StatusGetStatus | M::StatusWatchStatus => {
            read_permission_rule(PermissionResource::Status)
        }

        M::TenantCreateTenant
        | M::TenantDeleteTenant
        | M::TenantResumeTenant
        | M::TenantSuspendTenant
        | M::TenantUndeleteTenant
        | M::TenantUpdateTenant => {
            write_permission_rule(PermissionResource::Tenant).with_tenant_field("tenant")
        }
        M::TenantGetTenant => {
            read_permission_rule(PermissionResource::Tenant).with_tenant_field("tenant")
        }
        M::TenantListTenants => {
            read_permission_rule(PermissionResource::Tenant).filtered_by_tenant()
        }

        M::ControlSubscribe => read_permission_rule(PermissionResource::View),
        M::ResourceWatch => {
            read_permission_rule(PermissionResource::Resource).with_tenant_field("tenant")
        }
        // Only admins have this permission. For other callers, the guard authorizes the reverse change.
        M::ResourceUndoChange => write_permission_rule(PermissionResource::Resource),
        M::OperationListOperations => {
            read_permission_rule(PermissionResource::Resource).with_tenant_field("tenant")
        }
        M::OperationGetOperation | M::OperationWaitOperation => {
            read_permission_rule(PermissionResource::Resource)
        }
        // `subject` can name a tenant too. The handler rejects it together with `tenant`, and without `tenant` the
        // request needs permission for the whole installation.
        M::ResourceListHistory => {
            read_permission_rule(PermissionResource::Audit).with_tenant_field("tenant")
        }
    }
}

const fn read_permission_rule(kind: PermissionResource) -> MethodAccessRule {
    permission_rule(PermissionVerb::Read, kind)
}

const fn write_permission_rule(kind: PermissionResource) -> MethodAccessRule {
    permission_rule(PermissionVerb::Write, kind)
}

pub(super) const fn permission_rule(
    verb: PermissionVerb,
    kind: PermissionResource,
) -> MethodAccessRule {
    MethodAccessRule {
        verb,
        kind,
        tenant: None,
        fallback_tenant: None,
        global_field: None,
        filters_by_tenant: false,
        checks_named_tenant: false,
        required_access: RequiredAccess::Authorised,
    }
}

impl MethodAccessRule {
    /// Sets the path of the request field that names the tenant.
    const fn with_tenant_field(mut self, path: &'static str) -> Self {
        self.tenant = Some(path);
        self
    }

    /// Sets the path of an alternative field that names the tenant.
    const fn with_fallback_tenant_field(mut self, path: &'static str) -> Self {
        self.fallback_tenant = Some(path);
        self
    }

    /// Requires permission for the whole installation, not just a tenant, if the request's field at `path` is set.
    const fn with_global_field(mut self, path: &'static str) -> Self {
        self.global_field = Some(path);
        self
    }

    /// Lets a caller use the method even if the caller has access to only some tenants. The handler must then filter
    /// its response by [`VisibleTenants`](crate::request::VisibleTenants).
    const fn filtered_by_tenant(mut self) -> Self {
        self.filters_by_tenant = true;
        self
    }

    /// Requires permission for the tenant in the field at `path`. If the field is empty, permission
    /// for any tenant is enough, and the handler must filter its response.
    const fn filtered_unless_named_by(mut self, path: &'static str) -> Self {
        self.checks_named_tenant = true;
        self.with_tenant_field(path).filtered_by_tenant()
    }
}

#[cfg(test)]
mod tests;
