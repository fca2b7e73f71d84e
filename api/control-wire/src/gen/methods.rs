// @generated
/// Every method of the control plane's services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AdminMethod {
    AccessPolicyCreateAccessPolicy,
    AccessPolicyDeleteAccessPolicy,
    AccessPolicyGetAccessPolicy,
    AccessPolicyListAccessPolicies,
    AccessPolicyListScopes,
    AccessPolicyUpdateAccessPolicy,
    AttentionGetAttention,
    AttributeRuleAcknowledgeGainedRules,
    AttributeRuleCreateAttributeRule,
    AttributeRuleCreateExemption,
    AttributeRuleDeleteAttributeRule,
    AttributeRuleDeleteExemption,
    AttributeRuleGetAttributeRule,
    AttributeRuleListAttributeRules,
    AttributeRuleReplaceAttributeRules,
    AttributeRuleUpdateAttributeRule,
    AuditListEntries,
    AuditListRefusals,
    BillingCreateCommitment,
    BillingCreateRateCard,
    BillingDeleteRateCard,
    BillingDraftInvoice,
    BillingFinaliseInvoice,
    BillingGetInvoice,
    BillingGetRateCard,
    BillingGrantCredit,
    BillingListCommitments,
    BillingListCredits,
    BillingListInvoices,
    BillingListRateCards,
    BillingPayInvoice,
    BillingPreviewInvoice,
    BillingSetTerms,
    BillingUpdateRateCard,
    BillingVoidCommitment,
    BillingVoidCredit,
    BillingVoidInvoice,
    BillingWriteOffInvoice,
    ClusterAddMember,
    ClusterBootstrapCluster,
    ClusterGetCluster,
    ClusterPromoteMember,
    ClusterRemoveMember,
    ClusterTransferLeader,
    CostListCosts,
    DecisionGetDecision,
    DecisionGetDecisionCounts,
    DecisionGetSegment,
    DecisionListSegments,
    DecisionRetireSegment,
    JobCancelJob,
    JobCreateJobs,
    JobGetJob,
    JobListBacklogs,
    JobListJobs,
    JobRedactAttributes,
    JobRedactTraces,
    JobRetryJob,
    LedgerClosePeriod,
    LedgerCorrectEntry,
    LedgerGetAccount,
    LedgerGetUsage,
    LedgerListAccounts,
    LedgerListPostings,
    LedgerPostAdjustment,
    LedgerRetireUsageSource,
    LicenceAddLicence,
    LicenceAddRevocations,
    LicenceGetLicence,
    LicenceGetLicenceStatus,
    LicenceListLicences,
    LicenceRemoveLicence,
    LogAt,
    LogBackup,
    LogDiff,
    LogShowLog,
    NodeDrainNode,
    NodeForgetNode,
    NodeGetNode,
    NodeListLeases,
    NodeListNodes,
    NodeResumeNode,
    OidcIssuerCreateOidcIssuer,
    OidcIssuerDeleteOidcIssuer,
    OidcIssuerGetOidcIssuer,
    OidcIssuerListOidcIssuers,
    OidcIssuerUpdateOidcIssuer,
    OperationGetOperation,
    OperationListOperations,
    OperationWaitOperation,
    OverridesChangeOverrides,
    OverridesGetOverrides,
    OverridesListOverrideFields,
    OverridesPreviewAttributeRules,
    OverridesReplaceOverrides,
    OverridesRollbackOverrides,
    PolicyApplyRecommendation,
    PolicyCreatePolicy,
    PolicyDeletePolicy,
    PolicyDismissRecommendation,
    PolicyGetPolicy,
    PolicyGetPolicySet,
    PolicyLintPolicySet,
    PolicyListPolicies,
    PolicyListPolicyTypes,
    PolicyListRecommendations,
    PolicyReplacePolicySet,
    PolicyUpdatePolicy,
    QueryCancelQuery,
    QueryListQueries,
    QueryListRunningQueries,
    ResourceListHistory,
    ResourceUndoChange,
    ResourceWatch,
    RingActivatePartition,
    RingAddPartitions,
    RingAssignPartition,
    RingCancelHandover,
    RingDeactivatePartition,
    RingGetPartition,
    RingGetRing,
    RingGetTenantShard,
    RingHandOverPartition,
    RingListPartitions,
    RingListRings,
    RingPreviewPlan,
    RingRemovePartition,
    RingUnassignPartition,
    RingUpdateRing,
    RuleGroupCreateRuleGroup,
    RuleGroupDeleteRuleGroup,
    RuleGroupGetRuleGroup,
    RuleGroupListRuleGroups,
    RuleGroupReplaceRuleGroups,
    RuleGroupUpdateRuleGroup,
    SessionExchangeCode,
    SessionListSignIns,
    SessionWhoAmI,
    StatusGetStatus,
    StatusWatchStatus,
    TenantCreateTenant,
    TenantDeleteTenant,
    TenantGetTenant,
    TenantListTenants,
    TenantResumeTenant,
    TenantSuspendTenant,
    TenantUndeleteTenant,
    TenantUpdateTenant,
    TokenCreateToken,
    TokenDeleteToken,
    TokenGetToken,
    TokenListTokens,
    TokenRevokeToken,
    TrafficListTraffic,
    VolumeApplySamplingRemedy,
    VolumeGetVolume,
    VolumeListRemedies,
    ControlSubscribe,
    LeaseAcquireLease,
    LeaseReleaseLease,
    PresenceReportPresence,
    PurgeRecordPurge,
    SamplerFindSegments,
    SamplerForgetSegments,
    SamplerListRetiredSegments,
    SamplerRegisterSegments,
    SamplerSupersedeSegments,
    TokenUseReportTokenUse,
    UsagePostUsage,
    WorkerCompleteJob,
    WorkerFailJob,
    WorkerLeaseJobs,
    WorkerPlanJob,
    WorkerReportJob,
}

impl AdminMethod {
    pub const ALL: &'static [Self] = &[
        Self::AccessPolicyCreateAccessPolicy,
        Self::AccessPolicyDeleteAccessPolicy,
        Self::AccessPolicyGetAccessPolicy,
        Self::AccessPolicyListAccessPolicies,
        Self::AccessPolicyListScopes,
        Self::AccessPolicyUpdateAccessPolicy,
        Self::AttentionGetAttention,
        Self::AttributeRuleAcknowledgeGainedRules,
        Self::AttributeRuleCreateAttributeRule,
        Self::AttributeRuleCreateExemption,
        Self::AttributeRuleDeleteAttributeRule,
        Self::AttributeRuleDeleteExemption,
        Self::AttributeRuleGetAttributeRule,
        Self::AttributeRuleListAttributeRules,
        Self::AttributeRuleReplaceAttributeRules,
        Self::AttributeRuleUpdateAttributeRule,
        Self::AuditListEntries,
        Self::AuditListRefusals,
        Self::BillingCreateCommitment,
        Self::BillingCreateRateCard,
        Self::BillingDeleteRateCard,
        Self::BillingDraftInvoice,
        Self::BillingFinaliseInvoice,
        Self::BillingGetInvoice,
        Self::BillingGetRateCard,
        Self::BillingGrantCredit,
        Self::BillingListCommitments,
        Self::BillingListCredits,
        Self::BillingListInvoices,
        Self::BillingListRateCards,
        Self::BillingPayInvoice,
        Self::BillingPreviewInvoice,
        Self::BillingSetTerms,
        Self::BillingUpdateRateCard,
        Self::BillingVoidCommitment,
        Self::BillingVoidCredit,
        Self::BillingVoidInvoice,
        Self::BillingWriteOffInvoice,
        Self::ClusterAddMember,
        Self::ClusterBootstrapCluster,
        Self::ClusterGetCluster,
        Self::ClusterPromoteMember,
        Self::ClusterRemoveMember,
        Self::ClusterTransferLeader,
        Self::CostListCosts,
        Self::DecisionGetDecision,
        Self::DecisionGetDecisionCounts,
        Self::DecisionGetSegment,
        Self::DecisionListSegments,
        Self::DecisionRetireSegment,
        Self::JobCancelJob,
        Self::JobCreateJobs,
        Self::JobGetJob,
        Self::JobListBacklogs,
        Self::JobListJobs,
        Self::JobRedactAttributes,
        Self::JobRedactTraces,
        Self::JobRetryJob,
        Self::LedgerClosePeriod,
        Self::LedgerCorrectEntry,
        Self::LedgerGetAccount,
        Self::LedgerGetUsage,
        Self::LedgerListAccounts,
        Self::LedgerListPostings,
        Self::LedgerPostAdjustment,
        Self::LedgerRetireUsageSource,
        Self::LicenceAddLicence,
        Self::LicenceAddRevocations,
        Self::LicenceGetLicence,
        Self::LicenceGetLicenceStatus,
        Self::LicenceListLicences,
        Self::LicenceRemoveLicence,
        Self::LogAt,
        Self::LogBackup,
        Self::LogDiff,
        Self::LogShowLog,
        Self::NodeDrainNode,
        Self::NodeForgetNode,
        Self::NodeGetNode,
        Self::NodeListLeases,
        Self::NodeListNodes,
        Self::NodeResumeNode,
        Self::OidcIssuerCreateOidcIssuer,
        Self::OidcIssuerDeleteOidcIssuer,
        Self::OidcIssuerGetOidcIssuer,
        Self::OidcIssuerListOidcIssuers,
        Self::OidcIssuerUpdateOidcIssuer,
        Self::OperationGetOperation,
        Self::OperationListOperations,
        Self::OperationWaitOperation,
        Self::OverridesChangeOverrides,
        Self::OverridesGetOverrides,
        Self::OverridesListOverrideFields,
        Self::OverridesPreviewAttributeRules,
        Self::OverridesReplaceOverrides,
        Self::OverridesRollbackOverrides,
        Self::PolicyApplyRecommendation,
        Self::PolicyCreatePolicy,
        Self::PolicyDeletePolicy,
        Self::PolicyDismissRecommendation,
        Self::PolicyGetPolicy,
        Self::PolicyGetPolicySet,
        Self::PolicyLintPolicySet,
        Self::PolicyListPolicies,
        Self::PolicyListPolicyTypes,
        Self::PolicyListRecommendations,
        Self::PolicyReplacePolicySet,
        Self::PolicyUpdatePolicy,
        Self::QueryCancelQuery,
        Self::QueryListQueries,
        Self::QueryListRunningQueries,
        Self::ResourceListHistory,
        Self::ResourceUndoChange,
        Self::ResourceWatch,
        Self::RingActivatePartition,
        Self::RingAddPartitions,
        Self::RingAssignPartition,
        Self::RingCancelHandover,
        Self::RingDeactivatePartition,
        Self::RingGetPartition,
        Self::RingGetRing,
        Self::RingGetTenantShard,
        Self::RingHandOverPartition,
        Self::RingListPartitions,
        Self::RingListRings,
        Self::RingPreviewPlan,
        Self::RingRemovePartition,
        Self::RingUnassignPartition,
        Self::RingUpdateRing,
        Self::RuleGroupCreateRuleGroup,
        Self::RuleGroupDeleteRuleGroup,
        Self::RuleGroupGetRuleGroup,
        Self::RuleGroupListRuleGroups,
        Self::RuleGroupReplaceRuleGroups,
        Self::RuleGroupUpdateRuleGroup,
        Self::SessionExchangeCode,
        Self::SessionListSignIns,
        Self::SessionWhoAmI,
        Self::StatusGetStatus,
        Self::StatusWatchStatus,
        Self::TenantCreateTenant,
        Self::TenantDeleteTenant,
        Self::TenantGetTenant,
        Self::TenantListTenants,
        Self::TenantResumeTenant,
        Self::TenantSuspendTenant,
        Self::TenantUndeleteTenant,
        Self::TenantUpdateTenant,
        Self::TokenCreateToken,
        Self::TokenDeleteToken,
        Self::TokenGetToken,
        Self::TokenListTokens,
        Self::TokenRevokeToken,
        Self::TrafficListTraffic,
        Self::VolumeApplySamplingRemedy,
        Self::VolumeGetVolume,
        Self::VolumeListRemedies,
        Self::ControlSubscribe,
        Self::LeaseAcquireLease,
        Self::LeaseReleaseLease,
        Self::PresenceReportPresence,
        Self::PurgeRecordPurge,
        Self::SamplerFindSegments,
        Self::SamplerForgetSegments,
        Self::SamplerListRetiredSegments,
        Self::SamplerRegisterSegments,
        Self::SamplerSupersedeSegments,
        Self::TokenUseReportTokenUse,
        Self::UsagePostUsage,
        Self::WorkerCompleteJob,
        Self::WorkerFailJob,
        Self::WorkerLeaseJobs,
        Self::WorkerPlanJob,
        Self::WorkerReportJob,
    ];

    /// As in the path of an HTTP/2 request.
    pub const fn path(self) -> &'static str {
        match self {
            Self::AccessPolicyCreateAccessPolicy => "/takt.admin.v1.AccessPolicyService/CreateAccessPolicy",
            Self::AccessPolicyDeleteAccessPolicy => "/takt.admin.v1.AccessPolicyService/DeleteAccessPolicy",
            Self::AccessPolicyGetAccessPolicy => "/takt.admin.v1.AccessPolicyService/GetAccessPolicy",
            Self::AccessPolicyListAccessPolicies => "/takt.admin.v1.AccessPolicyService/ListAccessPolicies",
            Self::AccessPolicyListScopes => "/takt.admin.v1.AccessPolicyService/ListScopes",
            Self::AccessPolicyUpdateAccessPolicy => "/takt.admin.v1.AccessPolicyService/UpdateAccessPolicy",
            Self::AttentionGetAttention => "/takt.admin.v1.AttentionService/GetAttention",
            Self::AttributeRuleAcknowledgeGainedRules => "/takt.admin.v1.AttributeRuleService/AcknowledgeGainedRules",
            Self::AttributeRuleCreateAttributeRule => "/takt.admin.v1.AttributeRuleService/CreateAttributeRule",
            Self::AttributeRuleCreateExemption => "/takt.admin.v1.AttributeRuleService/CreateExemption",
            Self::AttributeRuleDeleteAttributeRule => "/takt.admin.v1.AttributeRuleService/DeleteAttributeRule",
            Self::AttributeRuleDeleteExemption => "/takt.admin.v1.AttributeRuleService/DeleteExemption",
            Self::AttributeRuleGetAttributeRule => "/takt.admin.v1.AttributeRuleService/GetAttributeRule",
            Self::AttributeRuleListAttributeRules => "/takt.admin.v1.AttributeRuleService/ListAttributeRules",
            Self::AttributeRuleReplaceAttributeRules => "/takt.admin.v1.AttributeRuleService/ReplaceAttributeRules",
            Self::AttributeRuleUpdateAttributeRule => "/takt.admin.v1.AttributeRuleService/UpdateAttributeRule",
            Self::AuditListEntries => "/takt.admin.v1.AuditService/ListEntries",
            Self::AuditListRefusals => "/takt.admin.v1.AuditService/ListRefusals",
            Self::BillingCreateCommitment => "/takt.admin.v1.BillingService/CreateCommitment",
            Self::BillingCreateRateCard => "/takt.admin.v1.BillingService/CreateRateCard",
            Self::BillingDeleteRateCard => "/takt.admin.v1.BillingService/DeleteRateCard",
            Self::BillingDraftInvoice => "/takt.admin.v1.BillingService/DraftInvoice",
            Self::BillingFinaliseInvoice => "/takt.admin.v1.BillingService/FinaliseInvoice",
            Self::BillingGetInvoice => "/takt.admin.v1.BillingService/GetInvoice",
            Self::BillingGetRateCard => "/takt.admin.v1.BillingService/GetRateCard",
            Self::BillingGrantCredit => "/takt.admin.v1.BillingService/GrantCredit",
            Self::BillingListCommitments => "/takt.admin.v1.BillingService/ListCommitments",
            Self::BillingListCredits => "/takt.admin.v1.BillingService/ListCredits",
            Self::BillingListInvoices => "/takt.admin.v1.BillingService/ListInvoices",
            Self::BillingListRateCards => "/takt.admin.v1.BillingService/ListRateCards",
            Self::BillingPayInvoice => "/takt.admin.v1.BillingService/PayInvoice",
            Self::BillingPreviewInvoice => "/takt.admin.v1.BillingService/PreviewInvoice",
            Self::BillingSetTerms => "/takt.admin.v1.BillingService/SetTerms",
            Self::BillingUpdateRateCard => "/takt.admin.v1.BillingService/UpdateRateCard",
            Self::BillingVoidCommitment => "/takt.admin.v1.BillingService/VoidCommitment",
            Self::BillingVoidCredit => "/takt.admin.v1.BillingService/VoidCredit",
            Self::BillingVoidInvoice => "/takt.admin.v1.BillingService/VoidInvoice",
            Self::BillingWriteOffInvoice => "/takt.admin.v1.BillingService/WriteOffInvoice",
            Self::ClusterAddMember => "/takt.admin.v1.ClusterService/AddMember",
            Self::ClusterBootstrapCluster => "/takt.admin.v1.ClusterService/BootstrapCluster",
            Self::ClusterGetCluster => "/takt.admin.v1.ClusterService/GetCluster",
            Self::ClusterPromoteMember => "/takt.admin.v1.ClusterService/PromoteMember",
            Self::ClusterRemoveMember => "/takt.admin.v1.ClusterService/RemoveMember",
            Self::ClusterTransferLeader => "/takt.admin.v1.ClusterService/TransferLeader",
            Self::CostListCosts => "/takt.admin.v1.CostService/ListCosts",
            Self::DecisionGetDecision => "/takt.admin.v1.DecisionService/GetDecision",
            Self::DecisionGetDecisionCounts => "/takt.admin.v1.DecisionService/GetDecisionCounts",
            Self::DecisionGetSegment => "/takt.admin.v1.DecisionService/GetSegment",
            Self::DecisionListSegments => "/takt.admin.v1.DecisionService/ListSegments",
            Self::DecisionRetireSegment => "/takt.admin.v1.DecisionService/RetireSegment",
            Self::JobCancelJob => "/takt.admin.v1.JobService/CancelJob",
            Self::JobCreateJobs => "/takt.admin.v1.JobService/CreateJobs",
            Self::JobGetJob => "/takt.admin.v1.JobService/GetJob",
            Self::JobListBacklogs => "/takt.admin.v1.JobService/ListBacklogs",
            Self::JobListJobs => "/takt.admin.v1.JobService/ListJobs",
            Self::JobRedactAttributes => "/takt.admin.v1.JobService/RedactAttributes",
            Self::JobRedactTraces => "/takt.admin.v1.JobService/RedactTraces",
            Self::JobRetryJob => "/takt.admin.v1.JobService/RetryJob",
            Self::LedgerClosePeriod => "/takt.admin.v1.LedgerService/ClosePeriod",
            Self::LedgerCorrectEntry => "/takt.admin.v1.LedgerService/CorrectEntry",
            Self::LedgerGetAccount => "/takt.admin.v1.LedgerService/GetAccount",
            Self::LedgerGetUsage => "/takt.admin.v1.LedgerService/GetUsage",
            Self::LedgerListAccounts => "/takt.admin.v1.LedgerService/ListAccounts",
            Self::LedgerListPostings => "/takt.admin.v1.LedgerService/ListPostings",
            Self::LedgerPostAdjustment => "/takt.admin.v1.LedgerService/PostAdjustment",
            Self::LedgerRetireUsageSource => "/takt.admin.v1.LedgerService/RetireUsageSource",
            Self::LicenceAddLicence => "/takt.admin.v1.LicenceService/AddLicence",
            Self::LicenceAddRevocations => "/takt.admin.v1.LicenceService/AddRevocations",
            Self::LicenceGetLicence => "/takt.admin.v1.LicenceService/GetLicence",
            Self::LicenceGetLicenceStatus => "/takt.admin.v1.LicenceService/GetLicenceStatus",
            Self::LicenceListLicences => "/takt.admin.v1.LicenceService/ListLicences",
            Self::LicenceRemoveLicence => "/takt.admin.v1.LicenceService/RemoveLicence",
            Self::LogAt => "/takt.admin.v1.LogService/At",
            Self::LogBackup => "/takt.admin.v1.LogService/Backup",
            Self::LogDiff => "/takt.admin.v1.LogService/Diff",
            Self::LogShowLog => "/takt.admin.v1.LogService/ShowLog",
            Self::NodeDrainNode => "/takt.admin.v1.NodeService/DrainNode",
            Self::NodeForgetNode => "/takt.admin.v1.NodeService/ForgetNode",
            Self::NodeGetNode => "/takt.admin.v1.NodeService/GetNode",
            Self::NodeListLeases => "/takt.admin.v1.NodeService/ListLeases",
            Self::NodeListNodes => "/takt.admin.v1.NodeService/ListNodes",
            Self::NodeResumeNode => "/takt.admin.v1.NodeService/ResumeNode",
            Self::OidcIssuerCreateOidcIssuer => "/takt.admin.v1.OidcIssuerService/CreateOidcIssuer",
            Self::OidcIssuerDeleteOidcIssuer => "/takt.admin.v1.OidcIssuerService/DeleteOidcIssuer",
            Self::OidcIssuerGetOidcIssuer => "/takt.admin.v1.OidcIssuerService/GetOidcIssuer",
            Self::OidcIssuerListOidcIssuers => "/takt.admin.v1.OidcIssuerService/ListOidcIssuers",
            Self::OidcIssuerUpdateOidcIssuer => "/takt.admin.v1.OidcIssuerService/UpdateOidcIssuer",
            Self::OperationGetOperation => "/takt.admin.v1.OperationService/GetOperation",
            Self::OperationListOperations => "/takt.admin.v1.OperationService/ListOperations",
            Self::OperationWaitOperation => "/takt.admin.v1.OperationService/WaitOperation",
            Self::OverridesChangeOverrides => "/takt.admin.v1.OverridesService/ChangeOverrides",
            Self::OverridesGetOverrides => "/takt.admin.v1.OverridesService/GetOverrides",
            Self::OverridesListOverrideFields => "/takt.admin.v1.OverridesService/ListOverrideFields",
            Self::OverridesPreviewAttributeRules => "/takt.admin.v1.OverridesService/PreviewAttributeRules",
            Self::OverridesReplaceOverrides => "/takt.admin.v1.OverridesService/ReplaceOverrides",
            Self::OverridesRollbackOverrides => "/takt.admin.v1.OverridesService/RollbackOverrides",
            Self::PolicyApplyRecommendation => "/takt.admin.v1.PolicyService/ApplyRecommendation",
            Self::PolicyCreatePolicy => "/takt.admin.v1.PolicyService/CreatePolicy",
            Self::PolicyDeletePolicy => "/takt.admin.v1.PolicyService/DeletePolicy",
            Self::PolicyDismissRecommendation => "/takt.admin.v1.PolicyService/DismissRecommendation",
            Self::PolicyGetPolicy => "/takt.admin.v1.PolicyService/GetPolicy",
            Self::PolicyGetPolicySet => "/takt.admin.v1.PolicyService/GetPolicySet",
            Self::PolicyLintPolicySet => "/takt.admin.v1.PolicyService/LintPolicySet",
            Self::PolicyListPolicies => "/takt.admin.v1.PolicyService/ListPolicies",
            Self::PolicyListPolicyTypes => "/takt.admin.v1.PolicyService/ListPolicyTypes",
            Self::PolicyListRecommendations => "/takt.admin.v1.PolicyService/ListRecommendations",
            Self::PolicyReplacePolicySet => "/takt.admin.v1.PolicyService/ReplacePolicySet",
            Self::PolicyUpdatePolicy => "/takt.admin.v1.PolicyService/UpdatePolicy",
            Self::QueryCancelQuery => "/takt.admin.v1.QueryService/CancelQuery",
            Self::QueryListQueries => "/takt.admin.v1.QueryService/ListQueries",
            Self::QueryListRunningQueries => "/takt.admin.v1.QueryService/ListRunningQueries",
            Self::ResourceListHistory => "/takt.admin.v1.ResourceService/ListHistory",
            Self::ResourceUndoChange => "/takt.admin.v1.ResourceService/UndoChange",
            Self::ResourceWatch => "/takt.admin.v1.ResourceService/Watch",
            Self::RingActivatePartition => "/takt.admin.v1.RingService/ActivatePartition",
            Self::RingAddPartitions => "/takt.admin.v1.RingService/AddPartitions",
            Self::RingAssignPartition => "/takt.admin.v1.RingService/AssignPartition",
            Self::RingCancelHandover => "/takt.admin.v1.RingService/CancelHandover",
            Self::RingDeactivatePartition => "/takt.admin.v1.RingService/DeactivatePartition",
            Self::RingGetPartition => "/takt.admin.v1.RingService/GetPartition",
            Self::RingGetRing => "/takt.admin.v1.RingService/GetRing",
            Self::RingGetTenantShard => "/takt.admin.v1.RingService/GetTenantShard",
            Self::RingHandOverPartition => "/takt.admin.v1.RingService/HandOverPartition",
            Self::RingListPartitions => "/takt.admin.v1.RingService/ListPartitions",
            Self::RingListRings => "/takt.admin.v1.RingService/ListRings",
            Self::RingPreviewPlan => "/takt.admin.v1.RingService/PreviewPlan",
            Self::RingRemovePartition => "/takt.admin.v1.RingService/RemovePartition",
            Self::RingUnassignPartition => "/takt.admin.v1.RingService/UnassignPartition",
            Self::RingUpdateRing => "/takt.admin.v1.RingService/UpdateRing",
            Self::RuleGroupCreateRuleGroup => "/takt.admin.v1.RuleGroupService/CreateRuleGroup",
            Self::RuleGroupDeleteRuleGroup => "/takt.admin.v1.RuleGroupService/DeleteRuleGroup",
            Self::RuleGroupGetRuleGroup => "/takt.admin.v1.RuleGroupService/GetRuleGroup",
            Self::RuleGroupListRuleGroups => "/takt.admin.v1.RuleGroupService/ListRuleGroups",
            Self::RuleGroupReplaceRuleGroups => "/takt.admin.v1.RuleGroupService/ReplaceRuleGroups",
            Self::RuleGroupUpdateRuleGroup => "/takt.admin.v1.RuleGroupService/UpdateRuleGroup",
            Self::SessionExchangeCode => "/takt.admin.v1.SessionService/ExchangeCode",
            Self::SessionListSignIns => "/takt.admin.v1.SessionService/ListSignIns",
            Self::SessionWhoAmI => "/takt.admin.v1.SessionService/WhoAmI",
            Self::StatusGetStatus => "/takt.admin.v1.StatusService/GetStatus",
            Self::StatusWatchStatus => "/takt.admin.v1.StatusService/WatchStatus",
            Self::TenantCreateTenant => "/takt.admin.v1.TenantService/CreateTenant",
            Self::TenantDeleteTenant => "/takt.admin.v1.TenantService/DeleteTenant",
            Self::TenantGetTenant => "/takt.admin.v1.TenantService/GetTenant",
            Self::TenantListTenants => "/takt.admin.v1.TenantService/ListTenants",
            Self::TenantResumeTenant => "/takt.admin.v1.TenantService/ResumeTenant",
            Self::TenantSuspendTenant => "/takt.admin.v1.TenantService/SuspendTenant",
            Self::TenantUndeleteTenant => "/takt.admin.v1.TenantService/UndeleteTenant",
            Self::TenantUpdateTenant => "/takt.admin.v1.TenantService/UpdateTenant",
            Self::TokenCreateToken => "/takt.admin.v1.TokenService/CreateToken",
            Self::TokenDeleteToken => "/takt.admin.v1.TokenService/DeleteToken",
            Self::TokenGetToken => "/takt.admin.v1.TokenService/GetToken",
            Self::TokenListTokens => "/takt.admin.v1.TokenService/ListTokens",
            Self::TokenRevokeToken => "/takt.admin.v1.TokenService/RevokeToken",
            Self::TrafficListTraffic => "/takt.admin.v1.TrafficService/ListTraffic",
            Self::VolumeApplySamplingRemedy => "/takt.admin.v1.VolumeService/ApplySamplingRemedy",
            Self::VolumeGetVolume => "/takt.admin.v1.VolumeService/GetVolume",
            Self::VolumeListRemedies => "/takt.admin.v1.VolumeService/ListRemedies",
            Self::ControlSubscribe => "/takt.control.v1.ControlService/Subscribe",
            Self::LeaseAcquireLease => "/takt.control.v1.LeaseService/AcquireLease",
            Self::LeaseReleaseLease => "/takt.control.v1.LeaseService/ReleaseLease",
            Self::PresenceReportPresence => "/takt.control.v1.PresenceService/ReportPresence",
            Self::PurgeRecordPurge => "/takt.control.v1.PurgeService/RecordPurge",
            Self::SamplerFindSegments => "/takt.control.v1.SamplerService/FindSegments",
            Self::SamplerForgetSegments => "/takt.control.v1.SamplerService/ForgetSegments",
            Self::SamplerListRetiredSegments => "/takt.control.v1.SamplerService/ListRetiredSegments",
            Self::SamplerRegisterSegments => "/takt.control.v1.SamplerService/RegisterSegments",
            Self::SamplerSupersedeSegments => "/takt.control.v1.SamplerService/SupersedeSegments",
            Self::TokenUseReportTokenUse => "/takt.control.v1.TokenUseService/ReportTokenUse",
            Self::UsagePostUsage => "/takt.control.v1.UsageService/PostUsage",
            Self::WorkerCompleteJob => "/takt.control.v1.WorkerService/CompleteJob",
            Self::WorkerFailJob => "/takt.control.v1.WorkerService/FailJob",
            Self::WorkerLeaseJobs => "/takt.control.v1.WorkerService/LeaseJobs",
            Self::WorkerPlanJob => "/takt.control.v1.WorkerService/PlanJob",
            Self::WorkerReportJob => "/takt.control.v1.WorkerService/ReportJob",
        }
    }

    /// The method of a path.
    pub fn of_path(path: &str) -> Option<Self> {
        Some(match path {
            "/takt.admin.v1.AccessPolicyService/CreateAccessPolicy" => Self::AccessPolicyCreateAccessPolicy,
            "/takt.admin.v1.AccessPolicyService/DeleteAccessPolicy" => Self::AccessPolicyDeleteAccessPolicy,
            "/takt.admin.v1.AccessPolicyService/GetAccessPolicy" => Self::AccessPolicyGetAccessPolicy,
            "/takt.admin.v1.AccessPolicyService/ListAccessPolicies" => Self::AccessPolicyListAccessPolicies,
            "/takt.admin.v1.AccessPolicyService/ListScopes" => Self::AccessPolicyListScopes,
            "/takt.admin.v1.AccessPolicyService/UpdateAccessPolicy" => Self::AccessPolicyUpdateAccessPolicy,
            "/takt.admin.v1.AttentionService/GetAttention" => Self::AttentionGetAttention,
            "/takt.admin.v1.AttributeRuleService/AcknowledgeGainedRules" => Self::AttributeRuleAcknowledgeGainedRules,
            "/takt.admin.v1.AttributeRuleService/CreateAttributeRule" => Self::AttributeRuleCreateAttributeRule,
            "/takt.admin.v1.AttributeRuleService/CreateExemption" => Self::AttributeRuleCreateExemption,
            "/takt.admin.v1.AttributeRuleService/DeleteAttributeRule" => Self::AttributeRuleDeleteAttributeRule,
            "/takt.admin.v1.AttributeRuleService/DeleteExemption" => Self::AttributeRuleDeleteExemption,
            "/takt.admin.v1.AttributeRuleService/GetAttributeRule" => Self::AttributeRuleGetAttributeRule,
            "/takt.admin.v1.AttributeRuleService/ListAttributeRules" => Self::AttributeRuleListAttributeRules,
            "/takt.admin.v1.AttributeRuleService/ReplaceAttributeRules" => Self::AttributeRuleReplaceAttributeRules,
            "/takt.admin.v1.AttributeRuleService/UpdateAttributeRule" => Self::AttributeRuleUpdateAttributeRule,
            "/takt.admin.v1.AuditService/ListEntries" => Self::AuditListEntries,
            "/takt.admin.v1.AuditService/ListRefusals" => Self::AuditListRefusals,
            "/takt.admin.v1.BillingService/CreateCommitment" => Self::BillingCreateCommitment,
            "/takt.admin.v1.BillingService/CreateRateCard" => Self::BillingCreateRateCard,
            "/takt.admin.v1.BillingService/DeleteRateCard" => Self::BillingDeleteRateCard,
            "/takt.admin.v1.BillingService/DraftInvoice" => Self::BillingDraftInvoice,
            "/takt.admin.v1.BillingService/FinaliseInvoice" => Self::BillingFinaliseInvoice,
            "/takt.admin.v1.BillingService/GetInvoice" => Self::BillingGetInvoice,
            "/takt.admin.v1.BillingService/GetRateCard" => Self::BillingGetRateCard,
            "/takt.admin.v1.BillingService/GrantCredit" => Self::BillingGrantCredit,
            "/takt.admin.v1.BillingService/ListCommitments" => Self::BillingListCommitments,
            "/takt.admin.v1.BillingService/ListCredits" => Self::BillingListCredits,
            "/takt.admin.v1.BillingService/ListInvoices" => Self::BillingListInvoices,
            "/takt.admin.v1.BillingService/ListRateCards" => Self::BillingListRateCards,
            "/takt.admin.v1.BillingService/PayInvoice" => Self::BillingPayInvoice,
            "/takt.admin.v1.BillingService/PreviewInvoice" => Self::BillingPreviewInvoice,
            "/takt.admin.v1.BillingService/SetTerms" => Self::BillingSetTerms,
            "/takt.admin.v1.BillingService/UpdateRateCard" => Self::BillingUpdateRateCard,
            "/takt.admin.v1.BillingService/VoidCommitment" => Self::BillingVoidCommitment,
            "/takt.admin.v1.BillingService/VoidCredit" => Self::BillingVoidCredit,
            "/takt.admin.v1.BillingService/VoidInvoice" => Self::BillingVoidInvoice,
            "/takt.admin.v1.BillingService/WriteOffInvoice" => Self::BillingWriteOffInvoice,
            "/takt.admin.v1.ClusterService/AddMember" => Self::ClusterAddMember,
            "/takt.admin.v1.ClusterService/BootstrapCluster" => Self::ClusterBootstrapCluster,
            "/takt.admin.v1.ClusterService/GetCluster" => Self::ClusterGetCluster,
            "/takt.admin.v1.ClusterService/PromoteMember" => Self::ClusterPromoteMember,
            "/takt.admin.v1.ClusterService/RemoveMember" => Self::ClusterRemoveMember,
            "/takt.admin.v1.ClusterService/TransferLeader" => Self::ClusterTransferLeader,
            "/takt.admin.v1.CostService/ListCosts" => Self::CostListCosts,
            "/takt.admin.v1.DecisionService/GetDecision" => Self::DecisionGetDecision,
            "/takt.admin.v1.DecisionService/GetDecisionCounts" => Self::DecisionGetDecisionCounts,
            "/takt.admin.v1.DecisionService/GetSegment" => Self::DecisionGetSegment,
            "/takt.admin.v1.DecisionService/ListSegments" => Self::DecisionListSegments,
            "/takt.admin.v1.DecisionService/RetireSegment" => Self::DecisionRetireSegment,
            "/takt.admin.v1.JobService/CancelJob" => Self::JobCancelJob,
            "/takt.admin.v1.JobService/CreateJobs" => Self::JobCreateJobs,
            "/takt.admin.v1.JobService/GetJob" => Self::JobGetJob,
            "/takt.admin.v1.JobService/ListBacklogs" => Self::JobListBacklogs,
            "/takt.admin.v1.JobService/ListJobs" => Self::JobListJobs,
            "/takt.admin.v1.JobService/RedactAttributes" => Self::JobRedactAttributes,
            "/takt.admin.v1.JobService/RedactTraces" => Self::JobRedactTraces,
            "/takt.admin.v1.JobService/RetryJob" => Self::JobRetryJob,
            "/takt.admin.v1.LedgerService/ClosePeriod" => Self::LedgerClosePeriod,
            "/takt.admin.v1.LedgerService/CorrectEntry" => Self::LedgerCorrectEntry,
            "/takt.admin.v1.LedgerService/GetAccount" => Self::LedgerGetAccount,
            "/takt.admin.v1.LedgerService/GetUsage" => Self::LedgerGetUsage,
            "/takt.admin.v1.LedgerService/ListAccounts" => Self::LedgerListAccounts,
            "/takt.admin.v1.LedgerService/ListPostings" => Self::LedgerListPostings,
            "/takt.admin.v1.LedgerService/PostAdjustment" => Self::LedgerPostAdjustment,
            "/takt.admin.v1.LedgerService/RetireUsageSource" => Self::LedgerRetireUsageSource,
            "/takt.admin.v1.LicenceService/AddLicence" => Self::LicenceAddLicence,
            "/takt.admin.v1.LicenceService/AddRevocations" => Self::LicenceAddRevocations,
            "/takt.admin.v1.LicenceService/GetLicence" => Self::LicenceGetLicence,
            "/takt.admin.v1.LicenceService/GetLicenceStatus" => Self::LicenceGetLicenceStatus,
            "/takt.admin.v1.LicenceService/ListLicences" => Self::LicenceListLicences,
            "/takt.admin.v1.LicenceService/RemoveLicence" => Self::LicenceRemoveLicence,
            "/takt.admin.v1.LogService/At" => Self::LogAt,
            "/takt.admin.v1.LogService/Backup" => Self::LogBackup,
            "/takt.admin.v1.LogService/Diff" => Self::LogDiff,
            "/takt.admin.v1.LogService/ShowLog" => Self::LogShowLog,
            "/takt.admin.v1.NodeService/DrainNode" => Self::NodeDrainNode,
            "/takt.admin.v1.NodeService/ForgetNode" => Self::NodeForgetNode,
            "/takt.admin.v1.NodeService/GetNode" => Self::NodeGetNode,
            "/takt.admin.v1.NodeService/ListLeases" => Self::NodeListLeases,
            "/takt.admin.v1.NodeService/ListNodes" => Self::NodeListNodes,
            "/takt.admin.v1.NodeService/ResumeNode" => Self::NodeResumeNode,
            "/takt.admin.v1.OidcIssuerService/CreateOidcIssuer" => Self::OidcIssuerCreateOidcIssuer,
            "/takt.admin.v1.OidcIssuerService/DeleteOidcIssuer" => Self::OidcIssuerDeleteOidcIssuer,
            "/takt.admin.v1.OidcIssuerService/GetOidcIssuer" => Self::OidcIssuerGetOidcIssuer,
            "/takt.admin.v1.OidcIssuerService/ListOidcIssuers" => Self::OidcIssuerListOidcIssuers,
            "/takt.admin.v1.OidcIssuerService/UpdateOidcIssuer" => Self::OidcIssuerUpdateOidcIssuer,
            "/takt.admin.v1.OperationService/GetOperation" => Self::OperationGetOperation,
            "/takt.admin.v1.OperationService/ListOperations" => Self::OperationListOperations,
            "/takt.admin.v1.OperationService/WaitOperation" => Self::OperationWaitOperation,
            "/takt.admin.v1.OverridesService/ChangeOverrides" => Self::OverridesChangeOverrides,
            "/takt.admin.v1.OverridesService/GetOverrides" => Self::OverridesGetOverrides,
            "/takt.admin.v1.OverridesService/ListOverrideFields" => Self::OverridesListOverrideFields,
            "/takt.admin.v1.OverridesService/PreviewAttributeRules" => Self::OverridesPreviewAttributeRules,
            "/takt.admin.v1.OverridesService/ReplaceOverrides" => Self::OverridesReplaceOverrides,
            "/takt.admin.v1.OverridesService/RollbackOverrides" => Self::OverridesRollbackOverrides,
            "/takt.admin.v1.PolicyService/ApplyRecommendation" => Self::PolicyApplyRecommendation,
            "/takt.admin.v1.PolicyService/CreatePolicy" => Self::PolicyCreatePolicy,
            "/takt.admin.v1.PolicyService/DeletePolicy" => Self::PolicyDeletePolicy,
            "/takt.admin.v1.PolicyService/DismissRecommendation" => Self::PolicyDismissRecommendation,
            "/takt.admin.v1.PolicyService/GetPolicy" => Self::PolicyGetPolicy,
            "/takt.admin.v1.PolicyService/GetPolicySet" => Self::PolicyGetPolicySet,
            "/takt.admin.v1.PolicyService/LintPolicySet" => Self::PolicyLintPolicySet,
            "/takt.admin.v1.PolicyService/ListPolicies" => Self::PolicyListPolicies,
            "/takt.admin.v1.PolicyService/ListPolicyTypes" => Self::PolicyListPolicyTypes,
            "/takt.admin.v1.PolicyService/ListRecommendations" => Self::PolicyListRecommendations,
            "/takt.admin.v1.PolicyService/ReplacePolicySet" => Self::PolicyReplacePolicySet,
            "/takt.admin.v1.PolicyService/UpdatePolicy" => Self::PolicyUpdatePolicy,
            "/takt.admin.v1.QueryService/CancelQuery" => Self::QueryCancelQuery,
            "/takt.admin.v1.QueryService/ListQueries" => Self::QueryListQueries,
            "/takt.admin.v1.QueryService/ListRunningQueries" => Self::QueryListRunningQueries,
            "/takt.admin.v1.ResourceService/ListHistory" => Self::ResourceListHistory,
            "/takt.admin.v1.ResourceService/UndoChange" => Self::ResourceUndoChange,
            "/takt.admin.v1.ResourceService/Watch" => Self::ResourceWatch,
            "/takt.admin.v1.RingService/ActivatePartition" => Self::RingActivatePartition,
            "/takt.admin.v1.RingService/AddPartitions" => Self::RingAddPartitions,
            "/takt.admin.v1.RingService/AssignPartition" => Self::RingAssignPartition,
            "/takt.admin.v1.RingService/CancelHandover" => Self::RingCancelHandover,
            "/takt.admin.v1.RingService/DeactivatePartition" => Self::RingDeactivatePartition,
            "/takt.admin.v1.RingService/GetPartition" => Self::RingGetPartition,
            "/takt.admin.v1.RingService/GetRing" => Self::RingGetRing,
            "/takt.admin.v1.RingService/GetTenantShard" => Self::RingGetTenantShard,
            "/takt.admin.v1.RingService/HandOverPartition" => Self::RingHandOverPartition,
            "/takt.admin.v1.RingService/ListPartitions" => Self::RingListPartitions,
            "/takt.admin.v1.RingService/ListRings" => Self::RingListRings,
            "/takt.admin.v1.RingService/PreviewPlan" => Self::RingPreviewPlan,
            "/takt.admin.v1.RingService/RemovePartition" => Self::RingRemovePartition,
            "/takt.admin.v1.RingService/UnassignPartition" => Self::RingUnassignPartition,
            "/takt.admin.v1.RingService/UpdateRing" => Self::RingUpdateRing,
            "/takt.admin.v1.RuleGroupService/CreateRuleGroup" => Self::RuleGroupCreateRuleGroup,
            "/takt.admin.v1.RuleGroupService/DeleteRuleGroup" => Self::RuleGroupDeleteRuleGroup,
            "/takt.admin.v1.RuleGroupService/GetRuleGroup" => Self::RuleGroupGetRuleGroup,
            "/takt.admin.v1.RuleGroupService/ListRuleGroups" => Self::RuleGroupListRuleGroups,
            "/takt.admin.v1.RuleGroupService/ReplaceRuleGroups" => Self::RuleGroupReplaceRuleGroups,
            "/takt.admin.v1.RuleGroupService/UpdateRuleGroup" => Self::RuleGroupUpdateRuleGroup,
            "/takt.admin.v1.SessionService/ExchangeCode" => Self::SessionExchangeCode,
            "/takt.admin.v1.SessionService/ListSignIns" => Self::SessionListSignIns,
            "/takt.admin.v1.SessionService/WhoAmI" => Self::SessionWhoAmI,
            "/takt.admin.v1.StatusService/GetStatus" => Self::StatusGetStatus,
            "/takt.admin.v1.StatusService/WatchStatus" => Self::StatusWatchStatus,
            "/takt.admin.v1.TenantService/CreateTenant" => Self::TenantCreateTenant,
            "/takt.admin.v1.TenantService/DeleteTenant" => Self::TenantDeleteTenant,
            "/takt.admin.v1.TenantService/GetTenant" => Self::TenantGetTenant,
            "/takt.admin.v1.TenantService/ListTenants" => Self::TenantListTenants,
            "/takt.admin.v1.TenantService/ResumeTenant" => Self::TenantResumeTenant,
            "/takt.admin.v1.TenantService/SuspendTenant" => Self::TenantSuspendTenant,
            "/takt.admin.v1.TenantService/UndeleteTenant" => Self::TenantUndeleteTenant,
            "/takt.admin.v1.TenantService/UpdateTenant" => Self::TenantUpdateTenant,
            "/takt.admin.v1.TokenService/CreateToken" => Self::TokenCreateToken,
            "/takt.admin.v1.TokenService/DeleteToken" => Self::TokenDeleteToken,
            "/takt.admin.v1.TokenService/GetToken" => Self::TokenGetToken,
            "/takt.admin.v1.TokenService/ListTokens" => Self::TokenListTokens,
            "/takt.admin.v1.TokenService/RevokeToken" => Self::TokenRevokeToken,
            "/takt.admin.v1.TrafficService/ListTraffic" => Self::TrafficListTraffic,
            "/takt.admin.v1.VolumeService/ApplySamplingRemedy" => Self::VolumeApplySamplingRemedy,
            "/takt.admin.v1.VolumeService/GetVolume" => Self::VolumeGetVolume,
            "/takt.admin.v1.VolumeService/ListRemedies" => Self::VolumeListRemedies,
            "/takt.control.v1.ControlService/Subscribe" => Self::ControlSubscribe,
            "/takt.control.v1.LeaseService/AcquireLease" => Self::LeaseAcquireLease,
            "/takt.control.v1.LeaseService/ReleaseLease" => Self::LeaseReleaseLease,
            "/takt.control.v1.PresenceService/ReportPresence" => Self::PresenceReportPresence,
            "/takt.control.v1.PurgeService/RecordPurge" => Self::PurgeRecordPurge,
            "/takt.control.v1.SamplerService/FindSegments" => Self::SamplerFindSegments,
            "/takt.control.v1.SamplerService/ForgetSegments" => Self::SamplerForgetSegments,
            "/takt.control.v1.SamplerService/ListRetiredSegments" => Self::SamplerListRetiredSegments,
            "/takt.control.v1.SamplerService/RegisterSegments" => Self::SamplerRegisterSegments,
            "/takt.control.v1.SamplerService/SupersedeSegments" => Self::SamplerSupersedeSegments,
            "/takt.control.v1.TokenUseService/ReportTokenUse" => Self::TokenUseReportTokenUse,
            "/takt.control.v1.UsageService/PostUsage" => Self::UsagePostUsage,
            "/takt.control.v1.WorkerService/CompleteJob" => Self::WorkerCompleteJob,
            "/takt.control.v1.WorkerService/FailJob" => Self::WorkerFailJob,
            "/takt.control.v1.WorkerService/LeaseJobs" => Self::WorkerLeaseJobs,
            "/takt.control.v1.WorkerService/PlanJob" => Self::WorkerPlanJob,
            "/takt.control.v1.WorkerService/ReportJob" => Self::WorkerReportJob,
            _ => return None,
        })
    }

    /// Its request names a command: it writes to the control log.
    pub const fn mutates(self) -> bool {
        match self {
            Self::AccessPolicyCreateAccessPolicy
            | Self::AccessPolicyDeleteAccessPolicy
            | Self::AccessPolicyUpdateAccessPolicy
            | Self::AttributeRuleAcknowledgeGainedRules
            | Self::AttributeRuleCreateAttributeRule
            | Self::AttributeRuleCreateExemption
            | Self::AttributeRuleDeleteAttributeRule
            | Self::AttributeRuleDeleteExemption
            | Self::AttributeRuleReplaceAttributeRules
            | Self::AttributeRuleUpdateAttributeRule
            | Self::BillingCreateCommitment
            | Self::BillingCreateRateCard
            | Self::BillingDeleteRateCard
            | Self::BillingDraftInvoice
            | Self::BillingFinaliseInvoice
            | Self::BillingGrantCredit
            | Self::BillingPayInvoice
            | Self::BillingSetTerms
            | Self::BillingUpdateRateCard
            | Self::BillingVoidCommitment
            | Self::BillingVoidCredit
            | Self::BillingVoidInvoice
            | Self::BillingWriteOffInvoice
            | Self::DecisionRetireSegment
            | Self::JobCancelJob
            | Self::JobCreateJobs
            | Self::JobRedactAttributes
            | Self::JobRedactTraces
            | Self::JobRetryJob
            | Self::LedgerClosePeriod
            | Self::LedgerCorrectEntry
            | Self::LedgerPostAdjustment
            | Self::LedgerRetireUsageSource
            | Self::LicenceAddLicence
            | Self::LicenceAddRevocations
            | Self::LicenceRemoveLicence
            | Self::NodeDrainNode
            | Self::NodeForgetNode
            | Self::NodeResumeNode
            | Self::OidcIssuerCreateOidcIssuer
            | Self::OidcIssuerDeleteOidcIssuer
            | Self::OidcIssuerUpdateOidcIssuer
            | Self::OverridesChangeOverrides
            | Self::OverridesReplaceOverrides
            | Self::OverridesRollbackOverrides
            | Self::PolicyApplyRecommendation
            | Self::PolicyCreatePolicy
            | Self::PolicyDeletePolicy
            | Self::PolicyDismissRecommendation
            | Self::PolicyReplacePolicySet
            | Self::PolicyUpdatePolicy
            | Self::ResourceUndoChange
            | Self::RingActivatePartition
            | Self::RingAddPartitions
            | Self::RingAssignPartition
            | Self::RingCancelHandover
            | Self::RingDeactivatePartition
            | Self::RingHandOverPartition
            | Self::RingRemovePartition
            | Self::RingUnassignPartition
            | Self::RingUpdateRing
            | Self::RuleGroupCreateRuleGroup
            | Self::RuleGroupDeleteRuleGroup
            | Self::RuleGroupReplaceRuleGroups
            | Self::RuleGroupUpdateRuleGroup
            | Self::TenantCreateTenant
            | Self::TenantDeleteTenant
            | Self::TenantResumeTenant
            | Self::TenantSuspendTenant
            | Self::TenantUndeleteTenant
            | Self::TenantUpdateTenant
            | Self::TokenCreateToken
            | Self::TokenDeleteToken
            | Self::TokenRevokeToken
            | Self::VolumeApplySamplingRemedy
            | Self::LeaseAcquireLease
            | Self::LeaseReleaseLease
            | Self::PurgeRecordPurge
            | Self::SamplerForgetSegments
            | Self::SamplerRegisterSegments
            | Self::SamplerSupersedeSegments
            | Self::TokenUseReportTokenUse
            | Self::UsagePostUsage
            | Self::WorkerCompleteJob
            | Self::WorkerFailJob
            | Self::WorkerLeaseJobs
            | Self::WorkerPlanJob
            | Self::WorkerReportJob => true,
            Self::AccessPolicyGetAccessPolicy
            | Self::AccessPolicyListAccessPolicies
            | Self::AccessPolicyListScopes
            | Self::AttentionGetAttention
            | Self::AttributeRuleGetAttributeRule
            | Self::AttributeRuleListAttributeRules
            | Self::AuditListEntries
            | Self::AuditListRefusals
            | Self::BillingGetInvoice
            | Self::BillingGetRateCard
            | Self::BillingListCommitments
            | Self::BillingListCredits
            | Self::BillingListInvoices
            | Self::BillingListRateCards
            | Self::BillingPreviewInvoice
            | Self::ClusterAddMember
            | Self::ClusterBootstrapCluster
            | Self::ClusterGetCluster
            | Self::ClusterPromoteMember
            | Self::ClusterRemoveMember
            | Self::ClusterTransferLeader
            | Self::CostListCosts
            | Self::DecisionGetDecision
            | Self::DecisionGetDecisionCounts
            | Self::DecisionGetSegment
            | Self::DecisionListSegments
            | Self::JobGetJob
            | Self::JobListBacklogs
            | Self::JobListJobs
            | Self::LedgerGetAccount
            | Self::LedgerGetUsage
            | Self::LedgerListAccounts
            | Self::LedgerListPostings
            | Self::LicenceGetLicence
            | Self::LicenceGetLicenceStatus
            | Self::LicenceListLicences
            | Self::LogAt
            | Self::LogBackup
            | Self::LogDiff
            | Self::LogShowLog
            | Self::NodeGetNode
            | Self::NodeListLeases
            | Self::NodeListNodes
            | Self::OidcIssuerGetOidcIssuer
            | Self::OidcIssuerListOidcIssuers
            | Self::OperationGetOperation
            | Self::OperationListOperations
            | Self::OperationWaitOperation
            | Self::OverridesGetOverrides
            | Self::OverridesListOverrideFields
            | Self::OverridesPreviewAttributeRules
            | Self::PolicyGetPolicy
            | Self::PolicyGetPolicySet
            | Self::PolicyLintPolicySet
            | Self::PolicyListPolicies
            | Self::PolicyListPolicyTypes
            | Self::PolicyListRecommendations
            | Self::QueryCancelQuery
            | Self::QueryListQueries
            | Self::QueryListRunningQueries
            | Self::ResourceListHistory
            | Self::ResourceWatch
            | Self::RingGetPartition
            | Self::RingGetRing
            | Self::RingGetTenantShard
            | Self::RingListPartitions
            | Self::RingListRings
            | Self::RingPreviewPlan
            | Self::RuleGroupGetRuleGroup
            | Self::RuleGroupListRuleGroups
            | Self::SessionExchangeCode
            | Self::SessionListSignIns
            | Self::SessionWhoAmI
            | Self::StatusGetStatus
            | Self::StatusWatchStatus
            | Self::TenantGetTenant
            | Self::TenantListTenants
            | Self::TokenGetToken
            | Self::TokenListTokens
            | Self::TrafficListTraffic
            | Self::VolumeGetVolume
            | Self::VolumeListRemedies
            | Self::ControlSubscribe
            | Self::PresenceReportPresence
            | Self::SamplerFindSegments
            | Self::SamplerListRetiredSegments => false,
        }
    }

    /// Its request begins with a `takt.admin.v1.Change`.
    pub const fn has_change(self) -> bool {
        match self {
            Self::AccessPolicyCreateAccessPolicy
            | Self::AccessPolicyDeleteAccessPolicy
            | Self::AccessPolicyUpdateAccessPolicy
            | Self::AttributeRuleAcknowledgeGainedRules
            | Self::AttributeRuleCreateAttributeRule
            | Self::AttributeRuleCreateExemption
            | Self::AttributeRuleDeleteAttributeRule
            | Self::AttributeRuleDeleteExemption
            | Self::AttributeRuleReplaceAttributeRules
            | Self::AttributeRuleUpdateAttributeRule
            | Self::BillingCreateCommitment
            | Self::BillingCreateRateCard
            | Self::BillingDeleteRateCard
            | Self::BillingDraftInvoice
            | Self::BillingFinaliseInvoice
            | Self::BillingGrantCredit
            | Self::BillingPayInvoice
            | Self::BillingSetTerms
            | Self::BillingUpdateRateCard
            | Self::BillingVoidCommitment
            | Self::BillingVoidCredit
            | Self::BillingVoidInvoice
            | Self::BillingWriteOffInvoice
            | Self::DecisionRetireSegment
            | Self::JobCancelJob
            | Self::JobCreateJobs
            | Self::JobRedactAttributes
            | Self::JobRedactTraces
            | Self::JobRetryJob
            | Self::LedgerClosePeriod
            | Self::LedgerCorrectEntry
            | Self::LedgerPostAdjustment
            | Self::LedgerRetireUsageSource
            | Self::LicenceAddLicence
            | Self::LicenceAddRevocations
            | Self::LicenceRemoveLicence
            | Self::NodeDrainNode
            | Self::NodeForgetNode
            | Self::NodeResumeNode
            | Self::OidcIssuerCreateOidcIssuer
            | Self::OidcIssuerDeleteOidcIssuer
            | Self::OidcIssuerUpdateOidcIssuer
            | Self::OverridesChangeOverrides
            | Self::OverridesReplaceOverrides
            | Self::OverridesRollbackOverrides
            | Self::PolicyApplyRecommendation
            | Self::PolicyCreatePolicy
            | Self::PolicyDeletePolicy
            | Self::PolicyDismissRecommendation
            | Self::PolicyReplacePolicySet
            | Self::PolicyUpdatePolicy
            | Self::ResourceUndoChange
            | Self::RingActivatePartition
            | Self::RingAddPartitions
            | Self::RingAssignPartition
            | Self::RingCancelHandover
            | Self::RingDeactivatePartition
            | Self::RingHandOverPartition
            | Self::RingRemovePartition
            | Self::RingUnassignPartition
            | Self::RingUpdateRing
            | Self::RuleGroupCreateRuleGroup
            | Self::RuleGroupDeleteRuleGroup
            | Self::RuleGroupReplaceRuleGroups
            | Self::RuleGroupUpdateRuleGroup
            | Self::TenantCreateTenant
            | Self::TenantDeleteTenant
            | Self::TenantResumeTenant
            | Self::TenantSuspendTenant
            | Self::TenantUndeleteTenant
            | Self::TenantUpdateTenant
            | Self::TokenCreateToken
            | Self::TokenDeleteToken
            | Self::TokenRevokeToken
            | Self::VolumeApplySamplingRemedy
            | Self::SamplerForgetSegments
            | Self::SamplerRegisterSegments
            | Self::SamplerSupersedeSegments => true,
            Self::AccessPolicyGetAccessPolicy
            | Self::AccessPolicyListAccessPolicies
            | Self::AccessPolicyListScopes
            | Self::AttentionGetAttention
            | Self::AttributeRuleGetAttributeRule
            | Self::AttributeRuleListAttributeRules
            | Self::AuditListEntries
            | Self::AuditListRefusals
            | Self::BillingGetInvoice
            | Self::BillingGetRateCard
            | Self::BillingListCommitments
            | Self::BillingListCredits
            | Self::BillingListInvoices
            | Self::BillingListRateCards
            | Self::BillingPreviewInvoice
            | Self::ClusterAddMember
            | Self::ClusterBootstrapCluster
            | Self::ClusterGetCluster
            | Self::ClusterPromoteMember
            | Self::ClusterRemoveMember
            | Self::ClusterTransferLeader
            | Self::CostListCosts
            | Self::DecisionGetDecision
            | Self::DecisionGetDecisionCounts
            | Self::DecisionGetSegment
            | Self::DecisionListSegments
            | Self::JobGetJob
            | Self::JobListBacklogs
            | Self::JobListJobs
            | Self::LedgerGetAccount
            | Self::LedgerGetUsage
            | Self::LedgerListAccounts
            | Self::LedgerListPostings
            | Self::LicenceGetLicence
            | Self::LicenceGetLicenceStatus
            | Self::LicenceListLicences
            | Self::LogAt
            | Self::LogBackup
            | Self::LogDiff
            | Self::LogShowLog
            | Self::NodeGetNode
            | Self::NodeListLeases
            | Self::NodeListNodes
            | Self::OidcIssuerGetOidcIssuer
            | Self::OidcIssuerListOidcIssuers
            | Self::OperationGetOperation
            | Self::OperationListOperations
            | Self::OperationWaitOperation
            | Self::OverridesGetOverrides
            | Self::OverridesListOverrideFields
            | Self::OverridesPreviewAttributeRules
            | Self::PolicyGetPolicy
            | Self::PolicyGetPolicySet
            | Self::PolicyLintPolicySet
            | Self::PolicyListPolicies
            | Self::PolicyListPolicyTypes
            | Self::PolicyListRecommendations
            | Self::QueryCancelQuery
            | Self::QueryListQueries
            | Self::QueryListRunningQueries
            | Self::ResourceListHistory
            | Self::ResourceWatch
            | Self::RingGetPartition
            | Self::RingGetRing
            | Self::RingGetTenantShard
            | Self::RingListPartitions
            | Self::RingListRings
            | Self::RingPreviewPlan
            | Self::RuleGroupGetRuleGroup
            | Self::RuleGroupListRuleGroups
            | Self::SessionExchangeCode
            | Self::SessionListSignIns
            | Self::SessionWhoAmI
            | Self::StatusGetStatus
            | Self::StatusWatchStatus
            | Self::TenantGetTenant
            | Self::TenantListTenants
            | Self::TokenGetToken
            | Self::TokenListTokens
            | Self::TrafficListTraffic
            | Self::VolumeGetVolume
            | Self::VolumeListRemedies
            | Self::ControlSubscribe
            | Self::LeaseAcquireLease
            | Self::LeaseReleaseLease
            | Self::PresenceReportPresence
            | Self::PurgeRecordPurge
            | Self::SamplerFindSegments
            | Self::SamplerListRetiredSegments
            | Self::TokenUseReportTokenUse
            | Self::UsagePostUsage
            | Self::WorkerCompleteJob
            | Self::WorkerFailJob
            | Self::WorkerLeaseJobs
            | Self::WorkerPlanJob
            | Self::WorkerReportJob => false,
        }
    }
}

use crate::takt::admin::v1::Change;

/// The request of a method that is called with one message.
pub trait MethodRequest: prost::Message + Default + 'static {
    /// What it is answered with, once or as a stream.
    type Response: prost::Message + Default + 'static;
    const METHOD: AdminMethod;

    /// Which command it names, and how it is to be carried out.
    fn change(&self) -> Change;
}

impl MethodRequest for crate::takt::admin::v1::CreateAccessPolicyRequest {
    type Response = crate::takt::admin::v1::CreateAccessPolicyResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyCreateAccessPolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteAccessPolicyRequest {
    type Response = crate::takt::admin::v1::DeleteAccessPolicyResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyDeleteAccessPolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetAccessPolicyRequest {
    type Response = crate::takt::admin::v1::GetAccessPolicyResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyGetAccessPolicy;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListAccessPoliciesRequest {
    type Response = crate::takt::admin::v1::ListAccessPoliciesResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyListAccessPolicies;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListScopesRequest {
    type Response = crate::takt::admin::v1::ListScopesResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyListScopes;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateAccessPolicyRequest {
    type Response = crate::takt::admin::v1::UpdateAccessPolicyResponse;
    const METHOD: AdminMethod = AdminMethod::AccessPolicyUpdateAccessPolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetAttentionRequest {
    type Response = crate::takt::admin::v1::GetAttentionResponse;
    const METHOD: AdminMethod = AdminMethod::AttentionGetAttention;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AcknowledgeGainedRulesRequest {
    type Response = crate::takt::admin::v1::AcknowledgeGainedRulesResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleAcknowledgeGainedRules;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateAttributeRuleRequest {
    type Response = crate::takt::admin::v1::CreateAttributeRuleResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleCreateAttributeRule;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateExemptionRequest {
    type Response = crate::takt::admin::v1::CreateExemptionResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleCreateExemption;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteAttributeRuleRequest {
    type Response = crate::takt::admin::v1::DeleteAttributeRuleResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleDeleteAttributeRule;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteExemptionRequest {
    type Response = crate::takt::admin::v1::DeleteExemptionResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleDeleteExemption;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetAttributeRuleRequest {
    type Response = crate::takt::admin::v1::GetAttributeRuleResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleGetAttributeRule;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListAttributeRulesRequest {
    type Response = crate::takt::admin::v1::ListAttributeRulesResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleListAttributeRules;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ReplaceAttributeRulesRequest {
    type Response = crate::takt::admin::v1::ReplaceAttributeRulesResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleReplaceAttributeRules;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateAttributeRuleRequest {
    type Response = crate::takt::admin::v1::UpdateAttributeRuleResponse;
    const METHOD: AdminMethod = AdminMethod::AttributeRuleUpdateAttributeRule;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListEntriesRequest {
    type Response = crate::takt::admin::v1::ListEntriesResponse;
    const METHOD: AdminMethod = AdminMethod::AuditListEntries;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRefusalsRequest {
    type Response = crate::takt::admin::v1::ListRefusalsResponse;
    const METHOD: AdminMethod = AdminMethod::AuditListRefusals;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateCommitmentRequest {
    type Response = crate::takt::admin::v1::CreateCommitmentResponse;
    const METHOD: AdminMethod = AdminMethod::BillingCreateCommitment;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateRateCardRequest {
    type Response = crate::takt::admin::v1::CreateRateCardResponse;
    const METHOD: AdminMethod = AdminMethod::BillingCreateRateCard;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteRateCardRequest {
    type Response = crate::takt::admin::v1::DeleteRateCardResponse;
    const METHOD: AdminMethod = AdminMethod::BillingDeleteRateCard;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DraftInvoiceRequest {
    type Response = crate::takt::admin::v1::DraftInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingDraftInvoice;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::FinaliseInvoiceRequest {
    type Response = crate::takt::admin::v1::FinaliseInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingFinaliseInvoice;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetInvoiceRequest {
    type Response = crate::takt::admin::v1::GetInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingGetInvoice;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetRateCardRequest {
    type Response = crate::takt::admin::v1::GetRateCardResponse;
    const METHOD: AdminMethod = AdminMethod::BillingGetRateCard;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GrantCreditRequest {
    type Response = crate::takt::admin::v1::GrantCreditResponse;
    const METHOD: AdminMethod = AdminMethod::BillingGrantCredit;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListCommitmentsRequest {
    type Response = crate::takt::admin::v1::ListCommitmentsResponse;
    const METHOD: AdminMethod = AdminMethod::BillingListCommitments;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListCreditsRequest {
    type Response = crate::takt::admin::v1::ListCreditsResponse;
    const METHOD: AdminMethod = AdminMethod::BillingListCredits;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListInvoicesRequest {
    type Response = crate::takt::admin::v1::ListInvoicesResponse;
    const METHOD: AdminMethod = AdminMethod::BillingListInvoices;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRateCardsRequest {
    type Response = crate::takt::admin::v1::ListRateCardsResponse;
    const METHOD: AdminMethod = AdminMethod::BillingListRateCards;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PayInvoiceRequest {
    type Response = crate::takt::admin::v1::PayInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingPayInvoice;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PreviewInvoiceRequest {
    type Response = crate::takt::admin::v1::PreviewInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingPreviewInvoice;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::SetTermsRequest {
    type Response = crate::takt::admin::v1::SetTermsResponse;
    const METHOD: AdminMethod = AdminMethod::BillingSetTerms;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateRateCardRequest {
    type Response = crate::takt::admin::v1::UpdateRateCardResponse;
    const METHOD: AdminMethod = AdminMethod::BillingUpdateRateCard;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::VoidCommitmentRequest {
    type Response = crate::takt::admin::v1::VoidCommitmentResponse;
    const METHOD: AdminMethod = AdminMethod::BillingVoidCommitment;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::VoidCreditRequest {
    type Response = crate::takt::admin::v1::VoidCreditResponse;
    const METHOD: AdminMethod = AdminMethod::BillingVoidCredit;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::VoidInvoiceRequest {
    type Response = crate::takt::admin::v1::VoidInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingVoidInvoice;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::WriteOffInvoiceRequest {
    type Response = crate::takt::admin::v1::WriteOffInvoiceResponse;
    const METHOD: AdminMethod = AdminMethod::BillingWriteOffInvoice;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AddMemberRequest {
    type Response = crate::takt::admin::v1::AddMemberResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterAddMember;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::BootstrapClusterRequest {
    type Response = crate::takt::admin::v1::BootstrapClusterResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterBootstrapCluster;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetClusterRequest {
    type Response = crate::takt::admin::v1::GetClusterResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterGetCluster;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PromoteMemberRequest {
    type Response = crate::takt::admin::v1::PromoteMemberResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterPromoteMember;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RemoveMemberRequest {
    type Response = crate::takt::admin::v1::RemoveMemberResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterRemoveMember;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::TransferLeaderRequest {
    type Response = crate::takt::admin::v1::TransferLeaderResponse;
    const METHOD: AdminMethod = AdminMethod::ClusterTransferLeader;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListCostsRequest {
    type Response = crate::takt::admin::v1::ListCostsResponse;
    const METHOD: AdminMethod = AdminMethod::CostListCosts;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetDecisionRequest {
    type Response = crate::takt::admin::v1::GetDecisionResponse;
    const METHOD: AdminMethod = AdminMethod::DecisionGetDecision;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetDecisionCountsRequest {
    type Response = crate::takt::admin::v1::GetDecisionCountsResponse;
    const METHOD: AdminMethod = AdminMethod::DecisionGetDecisionCounts;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetSegmentRequest {
    type Response = crate::takt::admin::v1::GetSegmentResponse;
    const METHOD: AdminMethod = AdminMethod::DecisionGetSegment;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListSegmentsRequest {
    type Response = crate::takt::admin::v1::ListSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::DecisionListSegments;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RetireSegmentRequest {
    type Response = crate::takt::admin::v1::RetireSegmentResponse;
    const METHOD: AdminMethod = AdminMethod::DecisionRetireSegment;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CancelJobRequest {
    type Response = crate::takt::admin::v1::CancelJobResponse;
    const METHOD: AdminMethod = AdminMethod::JobCancelJob;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateJobsRequest {
    type Response = crate::takt::admin::v1::CreateJobsResponse;
    const METHOD: AdminMethod = AdminMethod::JobCreateJobs;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetJobRequest {
    type Response = crate::takt::admin::v1::GetJobResponse;
    const METHOD: AdminMethod = AdminMethod::JobGetJob;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListBacklogsRequest {
    type Response = crate::takt::admin::v1::ListBacklogsResponse;
    const METHOD: AdminMethod = AdminMethod::JobListBacklogs;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListJobsRequest {
    type Response = crate::takt::admin::v1::ListJobsResponse;
    const METHOD: AdminMethod = AdminMethod::JobListJobs;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RedactAttributesRequest {
    type Response = crate::takt::admin::v1::RedactAttributesResponse;
    const METHOD: AdminMethod = AdminMethod::JobRedactAttributes;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RedactTracesRequest {
    type Response = crate::takt::admin::v1::RedactTracesResponse;
    const METHOD: AdminMethod = AdminMethod::JobRedactTraces;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RetryJobRequest {
    type Response = crate::takt::admin::v1::RetryJobResponse;
    const METHOD: AdminMethod = AdminMethod::JobRetryJob;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ClosePeriodRequest {
    type Response = crate::takt::admin::v1::ClosePeriodResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerClosePeriod;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CorrectEntryRequest {
    type Response = crate::takt::admin::v1::CorrectEntryResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerCorrectEntry;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetAccountRequest {
    type Response = crate::takt::admin::v1::GetAccountResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerGetAccount;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetUsageRequest {
    type Response = crate::takt::admin::v1::GetUsageResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerGetUsage;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListAccountsRequest {
    type Response = crate::takt::admin::v1::ListAccountsResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerListAccounts;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListPostingsRequest {
    type Response = crate::takt::admin::v1::ListPostingsResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerListPostings;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PostAdjustmentRequest {
    type Response = crate::takt::admin::v1::PostAdjustmentResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerPostAdjustment;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RetireUsageSourceRequest {
    type Response = crate::takt::admin::v1::RetireUsageSourceResponse;
    const METHOD: AdminMethod = AdminMethod::LedgerRetireUsageSource;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AddLicenceRequest {
    type Response = crate::takt::admin::v1::AddLicenceResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceAddLicence;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AddRevocationsRequest {
    type Response = crate::takt::admin::v1::AddRevocationsResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceAddRevocations;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetLicenceRequest {
    type Response = crate::takt::admin::v1::GetLicenceResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceGetLicence;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetLicenceStatusRequest {
    type Response = crate::takt::admin::v1::GetLicenceStatusResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceGetLicenceStatus;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListLicencesRequest {
    type Response = crate::takt::admin::v1::ListLicencesResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceListLicences;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RemoveLicenceRequest {
    type Response = crate::takt::admin::v1::RemoveLicenceResponse;
    const METHOD: AdminMethod = AdminMethod::LicenceRemoveLicence;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AtRequest {
    type Response = crate::takt::admin::v1::AtResponse;
    const METHOD: AdminMethod = AdminMethod::LogAt;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::BackupRequest {
    type Response = crate::takt::admin::v1::BackupResponse;
    const METHOD: AdminMethod = AdminMethod::LogBackup;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DiffRequest {
    type Response = crate::takt::admin::v1::DiffResponse;
    const METHOD: AdminMethod = AdminMethod::LogDiff;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ShowLogRequest {
    type Response = crate::takt::admin::v1::ShowLogResponse;
    const METHOD: AdminMethod = AdminMethod::LogShowLog;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DrainNodeRequest {
    type Response = crate::takt::admin::v1::DrainNodeResponse;
    const METHOD: AdminMethod = AdminMethod::NodeDrainNode;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ForgetNodeRequest {
    type Response = crate::takt::admin::v1::ForgetNodeResponse;
    const METHOD: AdminMethod = AdminMethod::NodeForgetNode;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetNodeRequest {
    type Response = crate::takt::admin::v1::GetNodeResponse;
    const METHOD: AdminMethod = AdminMethod::NodeGetNode;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListLeasesRequest {
    type Response = crate::takt::admin::v1::ListLeasesResponse;
    const METHOD: AdminMethod = AdminMethod::NodeListLeases;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListNodesRequest {
    type Response = crate::takt::admin::v1::ListNodesResponse;
    const METHOD: AdminMethod = AdminMethod::NodeListNodes;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ResumeNodeRequest {
    type Response = crate::takt::admin::v1::ResumeNodeResponse;
    const METHOD: AdminMethod = AdminMethod::NodeResumeNode;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateOidcIssuerRequest {
    type Response = crate::takt::admin::v1::CreateOidcIssuerResponse;
    const METHOD: AdminMethod = AdminMethod::OidcIssuerCreateOidcIssuer;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteOidcIssuerRequest {
    type Response = crate::takt::admin::v1::DeleteOidcIssuerResponse;
    const METHOD: AdminMethod = AdminMethod::OidcIssuerDeleteOidcIssuer;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetOidcIssuerRequest {
    type Response = crate::takt::admin::v1::GetOidcIssuerResponse;
    const METHOD: AdminMethod = AdminMethod::OidcIssuerGetOidcIssuer;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListOidcIssuersRequest {
    type Response = crate::takt::admin::v1::ListOidcIssuersResponse;
    const METHOD: AdminMethod = AdminMethod::OidcIssuerListOidcIssuers;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateOidcIssuerRequest {
    type Response = crate::takt::admin::v1::UpdateOidcIssuerResponse;
    const METHOD: AdminMethod = AdminMethod::OidcIssuerUpdateOidcIssuer;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetOperationRequest {
    type Response = crate::takt::admin::v1::GetOperationResponse;
    const METHOD: AdminMethod = AdminMethod::OperationGetOperation;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListOperationsRequest {
    type Response = crate::takt::admin::v1::ListOperationsResponse;
    const METHOD: AdminMethod = AdminMethod::OperationListOperations;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::WaitOperationRequest {
    type Response = crate::takt::admin::v1::WaitOperationResponse;
    const METHOD: AdminMethod = AdminMethod::OperationWaitOperation;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ChangeOverridesRequest {
    type Response = crate::takt::admin::v1::ChangeOverridesResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesChangeOverrides;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetOverridesRequest {
    type Response = crate::takt::admin::v1::GetOverridesResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesGetOverrides;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListOverrideFieldsRequest {
    type Response = crate::takt::admin::v1::ListOverrideFieldsResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesListOverrideFields;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PreviewAttributeRulesRequest {
    type Response = crate::takt::admin::v1::PreviewAttributeRulesResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesPreviewAttributeRules;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ReplaceOverridesRequest {
    type Response = crate::takt::admin::v1::ReplaceOverridesResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesReplaceOverrides;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RollbackOverridesRequest {
    type Response = crate::takt::admin::v1::RollbackOverridesResponse;
    const METHOD: AdminMethod = AdminMethod::OverridesRollbackOverrides;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ApplyRecommendationRequest {
    type Response = crate::takt::admin::v1::ApplyRecommendationResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyApplyRecommendation;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreatePolicyRequest {
    type Response = crate::takt::admin::v1::CreatePolicyResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyCreatePolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeletePolicyRequest {
    type Response = crate::takt::admin::v1::DeletePolicyResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyDeletePolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DismissRecommendationRequest {
    type Response = crate::takt::admin::v1::DismissRecommendationResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyDismissRecommendation;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetPolicyRequest {
    type Response = crate::takt::admin::v1::GetPolicyResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyGetPolicy;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetPolicySetRequest {
    type Response = crate::takt::admin::v1::GetPolicySetResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyGetPolicySet;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::LintPolicySetRequest {
    type Response = crate::takt::admin::v1::LintPolicySetResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyLintPolicySet;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListPoliciesRequest {
    type Response = crate::takt::admin::v1::ListPoliciesResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyListPolicies;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListPolicyTypesRequest {
    type Response = crate::takt::admin::v1::ListPolicyTypesResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyListPolicyTypes;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRecommendationsRequest {
    type Response = crate::takt::admin::v1::ListRecommendationsResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyListRecommendations;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ReplacePolicySetRequest {
    type Response = crate::takt::admin::v1::ReplacePolicySetResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyReplacePolicySet;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdatePolicyRequest {
    type Response = crate::takt::admin::v1::UpdatePolicyResponse;
    const METHOD: AdminMethod = AdminMethod::PolicyUpdatePolicy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CancelQueryRequest {
    type Response = crate::takt::admin::v1::CancelQueryResponse;
    const METHOD: AdminMethod = AdminMethod::QueryCancelQuery;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListQueriesRequest {
    type Response = crate::takt::admin::v1::ListQueriesResponse;
    const METHOD: AdminMethod = AdminMethod::QueryListQueries;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRunningQueriesRequest {
    type Response = crate::takt::admin::v1::ListRunningQueriesResponse;
    const METHOD: AdminMethod = AdminMethod::QueryListRunningQueries;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListHistoryRequest {
    type Response = crate::takt::admin::v1::ListHistoryResponse;
    const METHOD: AdminMethod = AdminMethod::ResourceListHistory;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UndoChangeRequest {
    type Response = crate::takt::admin::v1::UndoChangeResponse;
    const METHOD: AdminMethod = AdminMethod::ResourceUndoChange;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::WatchRequest {
    type Response = crate::takt::admin::v1::WatchResponse;
    const METHOD: AdminMethod = AdminMethod::ResourceWatch;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ActivatePartitionRequest {
    type Response = crate::takt::admin::v1::ActivatePartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingActivatePartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AddPartitionsRequest {
    type Response = crate::takt::admin::v1::AddPartitionsResponse;
    const METHOD: AdminMethod = AdminMethod::RingAddPartitions;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::AssignPartitionRequest {
    type Response = crate::takt::admin::v1::AssignPartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingAssignPartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CancelHandoverRequest {
    type Response = crate::takt::admin::v1::CancelHandoverResponse;
    const METHOD: AdminMethod = AdminMethod::RingCancelHandover;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeactivatePartitionRequest {
    type Response = crate::takt::admin::v1::DeactivatePartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingDeactivatePartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetPartitionRequest {
    type Response = crate::takt::admin::v1::GetPartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingGetPartition;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetRingRequest {
    type Response = crate::takt::admin::v1::GetRingResponse;
    const METHOD: AdminMethod = AdminMethod::RingGetRing;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetTenantShardRequest {
    type Response = crate::takt::admin::v1::GetTenantShardResponse;
    const METHOD: AdminMethod = AdminMethod::RingGetTenantShard;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::HandOverPartitionRequest {
    type Response = crate::takt::admin::v1::HandOverPartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingHandOverPartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListPartitionsRequest {
    type Response = crate::takt::admin::v1::ListPartitionsResponse;
    const METHOD: AdminMethod = AdminMethod::RingListPartitions;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRingsRequest {
    type Response = crate::takt::admin::v1::ListRingsResponse;
    const METHOD: AdminMethod = AdminMethod::RingListRings;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::PreviewPlanRequest {
    type Response = crate::takt::admin::v1::PreviewPlanResponse;
    const METHOD: AdminMethod = AdminMethod::RingPreviewPlan;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RemovePartitionRequest {
    type Response = crate::takt::admin::v1::RemovePartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingRemovePartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UnassignPartitionRequest {
    type Response = crate::takt::admin::v1::UnassignPartitionResponse;
    const METHOD: AdminMethod = AdminMethod::RingUnassignPartition;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateRingRequest {
    type Response = crate::takt::admin::v1::UpdateRingResponse;
    const METHOD: AdminMethod = AdminMethod::RingUpdateRing;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateRuleGroupRequest {
    type Response = crate::takt::admin::v1::CreateRuleGroupResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupCreateRuleGroup;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteRuleGroupRequest {
    type Response = crate::takt::admin::v1::DeleteRuleGroupResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupDeleteRuleGroup;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetRuleGroupRequest {
    type Response = crate::takt::admin::v1::GetRuleGroupResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupGetRuleGroup;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRuleGroupsRequest {
    type Response = crate::takt::admin::v1::ListRuleGroupsResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupListRuleGroups;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ReplaceRuleGroupsRequest {
    type Response = crate::takt::admin::v1::ReplaceRuleGroupsResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupReplaceRuleGroups;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateRuleGroupRequest {
    type Response = crate::takt::admin::v1::UpdateRuleGroupResponse;
    const METHOD: AdminMethod = AdminMethod::RuleGroupUpdateRuleGroup;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ExchangeCodeRequest {
    type Response = crate::takt::admin::v1::ExchangeCodeResponse;
    const METHOD: AdminMethod = AdminMethod::SessionExchangeCode;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListSignInsRequest {
    type Response = crate::takt::admin::v1::ListSignInsResponse;
    const METHOD: AdminMethod = AdminMethod::SessionListSignIns;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::WhoAmIRequest {
    type Response = crate::takt::admin::v1::WhoAmIResponse;
    const METHOD: AdminMethod = AdminMethod::SessionWhoAmI;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetStatusRequest {
    type Response = crate::takt::admin::v1::GetStatusResponse;
    const METHOD: AdminMethod = AdminMethod::StatusGetStatus;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::WatchStatusRequest {
    type Response = crate::takt::admin::v1::WatchStatusResponse;
    const METHOD: AdminMethod = AdminMethod::StatusWatchStatus;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateTenantRequest {
    type Response = crate::takt::admin::v1::CreateTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantCreateTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteTenantRequest {
    type Response = crate::takt::admin::v1::DeleteTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantDeleteTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetTenantRequest {
    type Response = crate::takt::admin::v1::GetTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantGetTenant;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListTenantsRequest {
    type Response = crate::takt::admin::v1::ListTenantsResponse;
    const METHOD: AdminMethod = AdminMethod::TenantListTenants;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ResumeTenantRequest {
    type Response = crate::takt::admin::v1::ResumeTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantResumeTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::SuspendTenantRequest {
    type Response = crate::takt::admin::v1::SuspendTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantSuspendTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UndeleteTenantRequest {
    type Response = crate::takt::admin::v1::UndeleteTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantUndeleteTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::UpdateTenantRequest {
    type Response = crate::takt::admin::v1::UpdateTenantResponse;
    const METHOD: AdminMethod = AdminMethod::TenantUpdateTenant;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::CreateTokenRequest {
    type Response = crate::takt::admin::v1::CreateTokenResponse;
    const METHOD: AdminMethod = AdminMethod::TokenCreateToken;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::DeleteTokenRequest {
    type Response = crate::takt::admin::v1::DeleteTokenResponse;
    const METHOD: AdminMethod = AdminMethod::TokenDeleteToken;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetTokenRequest {
    type Response = crate::takt::admin::v1::GetTokenResponse;
    const METHOD: AdminMethod = AdminMethod::TokenGetToken;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListTokensRequest {
    type Response = crate::takt::admin::v1::ListTokensResponse;
    const METHOD: AdminMethod = AdminMethod::TokenListTokens;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::RevokeTokenRequest {
    type Response = crate::takt::admin::v1::RevokeTokenResponse;
    const METHOD: AdminMethod = AdminMethod::TokenRevokeToken;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListTrafficRequest {
    type Response = crate::takt::admin::v1::ListTrafficResponse;
    const METHOD: AdminMethod = AdminMethod::TrafficListTraffic;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ApplySamplingRemedyRequest {
    type Response = crate::takt::admin::v1::ApplySamplingRemedyResponse;
    const METHOD: AdminMethod = AdminMethod::VolumeApplySamplingRemedy;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::admin::v1::GetVolumeRequest {
    type Response = crate::takt::admin::v1::GetVolumeResponse;
    const METHOD: AdminMethod = AdminMethod::VolumeGetVolume;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::admin::v1::ListRemediesRequest {
    type Response = crate::takt::admin::v1::ListRemediesResponse;
    const METHOD: AdminMethod = AdminMethod::VolumeListRemedies;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::control::v1::AcquireLeaseRequest {
    type Response = crate::takt::control::v1::AcquireLeaseResponse;
    const METHOD: AdminMethod = AdminMethod::LeaseAcquireLease;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::ReleaseLeaseRequest {
    type Response = crate::takt::control::v1::ReleaseLeaseResponse;
    const METHOD: AdminMethod = AdminMethod::LeaseReleaseLease;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::ReportPresenceRequest {
    type Response = crate::takt::control::v1::ReportPresenceResponse;
    const METHOD: AdminMethod = AdminMethod::PresenceReportPresence;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::control::v1::RecordPurgeRequest {
    type Response = crate::takt::control::v1::RecordPurgeResponse;
    const METHOD: AdminMethod = AdminMethod::PurgeRecordPurge;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::FindSegmentsRequest {
    type Response = crate::takt::control::v1::FindSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::SamplerFindSegments;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::control::v1::ForgetSegmentsRequest {
    type Response = crate::takt::control::v1::ForgetSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::SamplerForgetSegments;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::control::v1::ListRetiredSegmentsRequest {
    type Response = crate::takt::control::v1::ListRetiredSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::SamplerListRetiredSegments;

    fn change(&self) -> Change {
        Change::default()
    }
}

impl MethodRequest for crate::takt::control::v1::RegisterSegmentsRequest {
    type Response = crate::takt::control::v1::RegisterSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::SamplerRegisterSegments;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::control::v1::SupersedeSegmentsRequest {
    type Response = crate::takt::control::v1::SupersedeSegmentsResponse;
    const METHOD: AdminMethod = AdminMethod::SamplerSupersedeSegments;

    fn change(&self) -> Change {
        self.change.clone().unwrap_or_default()
    }
}

impl MethodRequest for crate::takt::control::v1::ReportTokenUseRequest {
    type Response = crate::takt::control::v1::ReportTokenUseResponse;
    const METHOD: AdminMethod = AdminMethod::TokenUseReportTokenUse;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::PostUsageRequest {
    type Response = crate::takt::control::v1::PostUsageResponse;
    const METHOD: AdminMethod = AdminMethod::UsagePostUsage;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::CompleteJobRequest {
    type Response = crate::takt::control::v1::CompleteJobResponse;
    const METHOD: AdminMethod = AdminMethod::WorkerCompleteJob;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::FailJobRequest {
    type Response = crate::takt::control::v1::FailJobResponse;
    const METHOD: AdminMethod = AdminMethod::WorkerFailJob;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::LeaseJobsRequest {
    type Response = crate::takt::control::v1::LeaseJobsResponse;
    const METHOD: AdminMethod = AdminMethod::WorkerLeaseJobs;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::PlanJobRequest {
    type Response = crate::takt::control::v1::PlanJobResponse;
    const METHOD: AdminMethod = AdminMethod::WorkerPlanJob;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}

impl MethodRequest for crate::takt::control::v1::ReportJobRequest {
    type Response = crate::takt::control::v1::ReportJobResponse;
    const METHOD: AdminMethod = AdminMethod::WorkerReportJob;

    fn change(&self) -> Change {
        Change { command_id: self.command_id.clone(), ..Change::default() }
    }
}
