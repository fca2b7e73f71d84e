// @generated

impl crate::Method for admin::v1::CreateAccessPolicyRequest {
    type Response = admin::v1::CreateAccessPolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/CreateAccessPolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateAccessPolicyRequest {}

impl crate::Method for admin::v1::GetAccessPolicyRequest {
    type Response = admin::v1::GetAccessPolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/GetAccessPolicy";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetAccessPolicyRequest {}

impl crate::Method for admin::v1::ListAccessPoliciesRequest {
    type Response = admin::v1::ListAccessPoliciesResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/ListAccessPolicies";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListAccessPoliciesRequest {}
impl crate::Paged for admin::v1::ListAccessPoliciesRequest {
    type Item = admin::v1::AccessPolicy;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.access_policies, page.next_page_token)
    }
}

impl crate::Method for admin::v1::UpdateAccessPolicyRequest {
    type Response = admin::v1::UpdateAccessPolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/UpdateAccessPolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateAccessPolicyRequest {}

impl crate::Method for admin::v1::DeleteAccessPolicyRequest {
    type Response = admin::v1::DeleteAccessPolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/DeleteAccessPolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteAccessPolicyRequest {}

impl crate::Method for admin::v1::ListScopesRequest {
    type Response = admin::v1::ListScopesResponse;
    const PATH: &'static str = "/takt.admin.v1.AccessPolicyService/ListScopes";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListScopesRequest {}

impl crate::Method for admin::v1::CreateTokenRequest {
    type Response = admin::v1::CreateTokenResponse;
    const PATH: &'static str = "/takt.admin.v1.TokenService/CreateToken";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateTokenRequest {}

impl crate::Method for admin::v1::GetTokenRequest {
    type Response = admin::v1::GetTokenResponse;
    const PATH: &'static str = "/takt.admin.v1.TokenService/GetToken";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetTokenRequest {}

impl crate::Method for admin::v1::ListTokensRequest {
    type Response = admin::v1::ListTokensResponse;
    const PATH: &'static str = "/takt.admin.v1.TokenService/ListTokens";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListTokensRequest {}
impl crate::Paged for admin::v1::ListTokensRequest {
    type Item = admin::v1::Token;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.tokens, page.next_page_token)
    }
}

impl crate::Method for admin::v1::RevokeTokenRequest {
    type Response = admin::v1::RevokeTokenResponse;
    const PATH: &'static str = "/takt.admin.v1.TokenService/RevokeToken";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RevokeTokenRequest {}

impl crate::Method for admin::v1::DeleteTokenRequest {
    type Response = admin::v1::DeleteTokenResponse;
    const PATH: &'static str = "/takt.admin.v1.TokenService/DeleteToken";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteTokenRequest {}

impl crate::Method for admin::v1::CreateOidcIssuerRequest {
    type Response = admin::v1::CreateOidcIssuerResponse;
    const PATH: &'static str = "/takt.admin.v1.OidcIssuerService/CreateOidcIssuer";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateOidcIssuerRequest {}

impl crate::Method for admin::v1::GetOidcIssuerRequest {
    type Response = admin::v1::GetOidcIssuerResponse;
    const PATH: &'static str = "/takt.admin.v1.OidcIssuerService/GetOidcIssuer";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetOidcIssuerRequest {}

impl crate::Method for admin::v1::ListOidcIssuersRequest {
    type Response = admin::v1::ListOidcIssuersResponse;
    const PATH: &'static str = "/takt.admin.v1.OidcIssuerService/ListOidcIssuers";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListOidcIssuersRequest {}
impl crate::Paged for admin::v1::ListOidcIssuersRequest {
    type Item = admin::v1::OidcIssuer;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.oidc_issuers, page.next_page_token)
    }
}

impl crate::Method for admin::v1::UpdateOidcIssuerRequest {
    type Response = admin::v1::UpdateOidcIssuerResponse;
    const PATH: &'static str = "/takt.admin.v1.OidcIssuerService/UpdateOidcIssuer";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateOidcIssuerRequest {}

impl crate::Method for admin::v1::DeleteOidcIssuerRequest {
    type Response = admin::v1::DeleteOidcIssuerResponse;
    const PATH: &'static str = "/takt.admin.v1.OidcIssuerService/DeleteOidcIssuer";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteOidcIssuerRequest {}

impl crate::Method for admin::v1::GetPolicySetRequest {
    type Response = admin::v1::GetPolicySetResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/GetPolicySet";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetPolicySetRequest {}

impl crate::Method for admin::v1::ReplacePolicySetRequest {
    type Response = admin::v1::ReplacePolicySetResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/ReplacePolicySet";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ReplacePolicySetRequest {}

impl crate::Method for admin::v1::LintPolicySetRequest {
    type Response = admin::v1::LintPolicySetResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/LintPolicySet";
}
impl crate::Unary for admin::v1::LintPolicySetRequest {}

impl crate::Method for admin::v1::ListPoliciesRequest {
    type Response = admin::v1::ListPoliciesResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/ListPolicies";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListPoliciesRequest {}
impl crate::Paged for admin::v1::ListPoliciesRequest {
    type Item = admin::v1::Policy;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.policies, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetPolicyRequest {
    type Response = admin::v1::GetPolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/GetPolicy";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetPolicyRequest {}

impl crate::Method for admin::v1::CreatePolicyRequest {
    type Response = admin::v1::CreatePolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/CreatePolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreatePolicyRequest {}

impl crate::Method for admin::v1::UpdatePolicyRequest {
    type Response = admin::v1::UpdatePolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/UpdatePolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdatePolicyRequest {}

impl crate::Method for admin::v1::DeletePolicyRequest {
    type Response = admin::v1::DeletePolicyResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/DeletePolicy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeletePolicyRequest {}

impl crate::Method for admin::v1::ListPolicyTypesRequest {
    type Response = admin::v1::ListPolicyTypesResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/ListPolicyTypes";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListPolicyTypesRequest {}

impl crate::Method for admin::v1::ListRecommendationsRequest {
    type Response = admin::v1::ListRecommendationsResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/ListRecommendations";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRecommendationsRequest {}

impl crate::Method for admin::v1::ApplyRecommendationRequest {
    type Response = admin::v1::ApplyRecommendationResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/ApplyRecommendation";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ApplyRecommendationRequest {}

impl crate::Method for admin::v1::DismissRecommendationRequest {
    type Response = admin::v1::DismissRecommendationResponse;
    const PATH: &'static str = "/takt.admin.v1.PolicyService/DismissRecommendation";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DismissRecommendationRequest {}

impl crate::Method for admin::v1::GetAttentionRequest {
    type Response = admin::v1::GetAttentionResponse;
    const PATH: &'static str = "/takt.admin.v1.AttentionService/GetAttention";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetAttentionRequest {}

impl crate::Method for admin::v1::GetDecisionRequest {
    type Response = admin::v1::GetDecisionResponse;
    const PATH: &'static str = "/takt.admin.v1.DecisionService/GetDecision";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetDecisionRequest {}

impl crate::Method for admin::v1::GetDecisionCountsRequest {
    type Response = admin::v1::GetDecisionCountsResponse;
    const PATH: &'static str = "/takt.admin.v1.DecisionService/GetDecisionCounts";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetDecisionCountsRequest {}

impl crate::Method for admin::v1::ListSegmentsRequest {
    type Response = admin::v1::ListSegmentsResponse;
    const PATH: &'static str = "/takt.admin.v1.DecisionService/ListSegments";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListSegmentsRequest {}
impl crate::Paged for admin::v1::ListSegmentsRequest {
    type Item = admin::v1::Segment;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.segments, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetSegmentRequest {
    type Response = admin::v1::GetSegmentResponse;
    const PATH: &'static str = "/takt.admin.v1.DecisionService/GetSegment";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetSegmentRequest {}

impl crate::Method for admin::v1::RetireSegmentRequest {
    type Response = admin::v1::RetireSegmentResponse;
    const PATH: &'static str = "/takt.admin.v1.DecisionService/RetireSegment";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RetireSegmentRequest {}

impl crate::Method for admin::v1::GetJobRequest {
    type Response = admin::v1::GetJobResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/GetJob";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetJobRequest {}

impl crate::Method for admin::v1::ListJobsRequest {
    type Response = admin::v1::ListJobsResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/ListJobs";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListJobsRequest {}
impl crate::Paged for admin::v1::ListJobsRequest {
    type Item = admin::v1::Job;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.jobs, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ListBacklogsRequest {
    type Response = admin::v1::ListBacklogsResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/ListBacklogs";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListBacklogsRequest {}

impl crate::Method for admin::v1::CreateJobsRequest {
    type Response = admin::v1::CreateJobsResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/CreateJobs";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateJobsRequest {}

impl crate::Method for admin::v1::RedactTracesRequest {
    type Response = admin::v1::RedactTracesResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/RedactTraces";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RedactTracesRequest {}

impl crate::Method for admin::v1::RedactAttributesRequest {
    type Response = admin::v1::RedactAttributesResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/RedactAttributes";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RedactAttributesRequest {}

impl crate::Method for admin::v1::CancelJobRequest {
    type Response = admin::v1::CancelJobResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/CancelJob";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CancelJobRequest {}

impl crate::Method for admin::v1::RetryJobRequest {
    type Response = admin::v1::RetryJobResponse;
    const PATH: &'static str = "/takt.admin.v1.JobService/RetryJob";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RetryJobRequest {}

impl crate::Method for admin::v1::ListAccountsRequest {
    type Response = admin::v1::ListAccountsResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/ListAccounts";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListAccountsRequest {}
impl crate::Paged for admin::v1::ListAccountsRequest {
    type Item = admin::v1::Account;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.accounts, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetAccountRequest {
    type Response = admin::v1::GetAccountResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/GetAccount";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetAccountRequest {}

impl crate::Method for admin::v1::GetUsageRequest {
    type Response = admin::v1::GetUsageResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/GetUsage";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetUsageRequest {}

impl crate::Method for admin::v1::ListPostingsRequest {
    type Response = admin::v1::ListPostingsResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/ListPostings";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListPostingsRequest {}
impl crate::Paged for admin::v1::ListPostingsRequest {
    type Item = control::log::v1::Posting;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.postings, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ClosePeriodRequest {
    type Response = admin::v1::ClosePeriodResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/ClosePeriod";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ClosePeriodRequest {}

impl crate::Method for admin::v1::PostAdjustmentRequest {
    type Response = admin::v1::PostAdjustmentResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/PostAdjustment";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::PostAdjustmentRequest {}

impl crate::Method for admin::v1::CorrectEntryRequest {
    type Response = admin::v1::CorrectEntryResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/CorrectEntry";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CorrectEntryRequest {}

impl crate::Method for admin::v1::RetireUsageSourceRequest {
    type Response = admin::v1::RetireUsageSourceResponse;
    const PATH: &'static str = "/takt.admin.v1.LedgerService/RetireUsageSource";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RetireUsageSourceRequest {}

impl crate::Method for admin::v1::ListRateCardsRequest {
    type Response = admin::v1::ListRateCardsResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/ListRateCards";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRateCardsRequest {}
impl crate::Paged for admin::v1::ListRateCardsRequest {
    type Item = admin::v1::RateCard;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.cards, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetRateCardRequest {
    type Response = admin::v1::GetRateCardResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/GetRateCard";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetRateCardRequest {}

impl crate::Method for admin::v1::CreateRateCardRequest {
    type Response = admin::v1::CreateRateCardResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/CreateRateCard";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateRateCardRequest {}

impl crate::Method for admin::v1::UpdateRateCardRequest {
    type Response = admin::v1::UpdateRateCardResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/UpdateRateCard";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateRateCardRequest {}

impl crate::Method for admin::v1::DeleteRateCardRequest {
    type Response = admin::v1::DeleteRateCardResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/DeleteRateCard";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteRateCardRequest {}

impl crate::Method for admin::v1::SetTermsRequest {
    type Response = admin::v1::SetTermsResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/SetTerms";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::SetTermsRequest {}

impl crate::Method for admin::v1::GrantCreditRequest {
    type Response = admin::v1::GrantCreditResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/GrantCredit";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::GrantCreditRequest {}

impl crate::Method for admin::v1::ListCreditsRequest {
    type Response = admin::v1::ListCreditsResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/ListCredits";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListCreditsRequest {}
impl crate::Paged for admin::v1::ListCreditsRequest {
    type Item = admin::v1::Credit;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.credits, page.next_page_token)
    }
}

impl crate::Method for admin::v1::VoidCreditRequest {
    type Response = admin::v1::VoidCreditResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/VoidCredit";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::VoidCreditRequest {}

impl crate::Method for admin::v1::CreateCommitmentRequest {
    type Response = admin::v1::CreateCommitmentResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/CreateCommitment";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateCommitmentRequest {}

impl crate::Method for admin::v1::VoidCommitmentRequest {
    type Response = admin::v1::VoidCommitmentResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/VoidCommitment";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::VoidCommitmentRequest {}

impl crate::Method for admin::v1::ListCommitmentsRequest {
    type Response = admin::v1::ListCommitmentsResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/ListCommitments";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListCommitmentsRequest {}
impl crate::Paged for admin::v1::ListCommitmentsRequest {
    type Item = admin::v1::Commitment;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.commitments, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ListInvoicesRequest {
    type Response = admin::v1::ListInvoicesResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/ListInvoices";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListInvoicesRequest {}
impl crate::Paged for admin::v1::ListInvoicesRequest {
    type Item = admin::v1::Invoice;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.invoices, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetInvoiceRequest {
    type Response = admin::v1::GetInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/GetInvoice";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetInvoiceRequest {}

impl crate::Method for admin::v1::PreviewInvoiceRequest {
    type Response = admin::v1::PreviewInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/PreviewInvoice";
}
impl crate::Unary for admin::v1::PreviewInvoiceRequest {}

impl crate::Method for admin::v1::DraftInvoiceRequest {
    type Response = admin::v1::DraftInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/DraftInvoice";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DraftInvoiceRequest {}

impl crate::Method for admin::v1::FinaliseInvoiceRequest {
    type Response = admin::v1::FinaliseInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/FinaliseInvoice";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::FinaliseInvoiceRequest {}

impl crate::Method for admin::v1::PayInvoiceRequest {
    type Response = admin::v1::PayInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/PayInvoice";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::PayInvoiceRequest {}

impl crate::Method for admin::v1::WriteOffInvoiceRequest {
    type Response = admin::v1::WriteOffInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/WriteOffInvoice";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::WriteOffInvoiceRequest {}

impl crate::Method for admin::v1::VoidInvoiceRequest {
    type Response = admin::v1::VoidInvoiceResponse;
    const PATH: &'static str = "/takt.admin.v1.BillingService/VoidInvoice";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::VoidInvoiceRequest {}

impl crate::Method for admin::v1::ListLicencesRequest {
    type Response = admin::v1::ListLicencesResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/ListLicences";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListLicencesRequest {}
impl crate::Paged for admin::v1::ListLicencesRequest {
    type Item = admin::v1::Licence;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.licences, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetLicenceRequest {
    type Response = admin::v1::GetLicenceResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/GetLicence";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetLicenceRequest {}

impl crate::Method for admin::v1::AddLicenceRequest {
    type Response = admin::v1::AddLicenceResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/AddLicence";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::AddLicenceRequest {}

impl crate::Method for admin::v1::RemoveLicenceRequest {
    type Response = admin::v1::RemoveLicenceResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/RemoveLicence";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RemoveLicenceRequest {}

impl crate::Method for admin::v1::AddRevocationsRequest {
    type Response = admin::v1::AddRevocationsResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/AddRevocations";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::AddRevocationsRequest {}

impl crate::Method for admin::v1::GetLicenceStatusRequest {
    type Response = admin::v1::GetLicenceStatusResponse;
    const PATH: &'static str = "/takt.admin.v1.LicenceService/GetLicenceStatus";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetLicenceStatusRequest {}

impl crate::Method for admin::v1::GetNodeRequest {
    type Response = admin::v1::GetNodeResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/GetNode";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetNodeRequest {}

impl crate::Method for admin::v1::ListNodesRequest {
    type Response = admin::v1::ListNodesResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/ListNodes";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListNodesRequest {}
impl crate::Paged for admin::v1::ListNodesRequest {
    type Item = admin::v1::Node;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.nodes, page.next_page_token)
    }
}

impl crate::Method for admin::v1::DrainNodeRequest {
    type Response = admin::v1::DrainNodeResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/DrainNode";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DrainNodeRequest {}

impl crate::Method for admin::v1::ResumeNodeRequest {
    type Response = admin::v1::ResumeNodeResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/ResumeNode";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ResumeNodeRequest {}

impl crate::Method for admin::v1::ForgetNodeRequest {
    type Response = admin::v1::ForgetNodeResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/ForgetNode";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ForgetNodeRequest {}

impl crate::Method for admin::v1::ListLeasesRequest {
    type Response = admin::v1::ListLeasesResponse;
    const PATH: &'static str = "/takt.admin.v1.NodeService/ListLeases";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListLeasesRequest {}
impl crate::Paged for admin::v1::ListLeasesRequest {
    type Item = admin::v1::Lease;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.leases, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetRingRequest {
    type Response = admin::v1::GetRingResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/GetRing";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetRingRequest {}

impl crate::Method for admin::v1::ListRingsRequest {
    type Response = admin::v1::ListRingsResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/ListRings";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRingsRequest {}

impl crate::Method for admin::v1::UpdateRingRequest {
    type Response = admin::v1::UpdateRingResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/UpdateRing";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateRingRequest {}

impl crate::Method for admin::v1::GetPartitionRequest {
    type Response = admin::v1::GetPartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/GetPartition";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetPartitionRequest {}

impl crate::Method for admin::v1::ListPartitionsRequest {
    type Response = admin::v1::ListPartitionsResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/ListPartitions";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListPartitionsRequest {}
impl crate::Paged for admin::v1::ListPartitionsRequest {
    type Item = admin::v1::Partition;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.partitions, page.next_page_token)
    }
}

impl crate::Method for admin::v1::AddPartitionsRequest {
    type Response = admin::v1::AddPartitionsResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/AddPartitions";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::AddPartitionsRequest {}

impl crate::Method for admin::v1::ActivatePartitionRequest {
    type Response = admin::v1::ActivatePartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/ActivatePartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ActivatePartitionRequest {}

impl crate::Method for admin::v1::DeactivatePartitionRequest {
    type Response = admin::v1::DeactivatePartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/DeactivatePartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeactivatePartitionRequest {}

impl crate::Method for admin::v1::RemovePartitionRequest {
    type Response = admin::v1::RemovePartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/RemovePartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RemovePartitionRequest {}

impl crate::Method for admin::v1::AssignPartitionRequest {
    type Response = admin::v1::AssignPartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/AssignPartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::AssignPartitionRequest {}

impl crate::Method for admin::v1::UnassignPartitionRequest {
    type Response = admin::v1::UnassignPartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/UnassignPartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UnassignPartitionRequest {}

impl crate::Method for admin::v1::HandOverPartitionRequest {
    type Response = admin::v1::HandOverPartitionResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/HandOverPartition";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::HandOverPartitionRequest {}

impl crate::Method for admin::v1::CancelHandoverRequest {
    type Response = admin::v1::CancelHandoverResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/CancelHandover";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CancelHandoverRequest {}

impl crate::Method for admin::v1::PreviewPlanRequest {
    type Response = admin::v1::PreviewPlanResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/PreviewPlan";
}
impl crate::Unary for admin::v1::PreviewPlanRequest {}

impl crate::Method for admin::v1::GetTenantShardRequest {
    type Response = admin::v1::GetTenantShardResponse;
    const PATH: &'static str = "/takt.admin.v1.RingService/GetTenantShard";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetTenantShardRequest {}

impl crate::Method for admin::v1::GetOverridesRequest {
    type Response = admin::v1::GetOverridesResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/GetOverrides";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetOverridesRequest {}

impl crate::Method for admin::v1::ListOverrideFieldsRequest {
    type Response = admin::v1::ListOverrideFieldsResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/ListOverrideFields";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListOverrideFieldsRequest {}

impl crate::Method for admin::v1::ChangeOverridesRequest {
    type Response = admin::v1::ChangeOverridesResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/ChangeOverrides";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ChangeOverridesRequest {}

impl crate::Method for admin::v1::ReplaceOverridesRequest {
    type Response = admin::v1::ReplaceOverridesResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/ReplaceOverrides";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ReplaceOverridesRequest {}

impl crate::Method for admin::v1::RollbackOverridesRequest {
    type Response = admin::v1::RollbackOverridesResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/RollbackOverrides";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::RollbackOverridesRequest {}

impl crate::Method for admin::v1::PreviewAttributeRulesRequest {
    type Response = admin::v1::PreviewAttributeRulesResponse;
    const PATH: &'static str = "/takt.admin.v1.OverridesService/PreviewAttributeRules";
}
impl crate::Unary for admin::v1::PreviewAttributeRulesRequest {}

impl crate::Method for admin::v1::ListRuleGroupsRequest {
    type Response = admin::v1::ListRuleGroupsResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/ListRuleGroups";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRuleGroupsRequest {}

impl crate::Method for admin::v1::GetRuleGroupRequest {
    type Response = admin::v1::GetRuleGroupResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/GetRuleGroup";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetRuleGroupRequest {}

impl crate::Method for admin::v1::CreateRuleGroupRequest {
    type Response = admin::v1::CreateRuleGroupResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/CreateRuleGroup";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateRuleGroupRequest {}

impl crate::Method for admin::v1::UpdateRuleGroupRequest {
    type Response = admin::v1::UpdateRuleGroupResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/UpdateRuleGroup";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateRuleGroupRequest {}

impl crate::Method for admin::v1::DeleteRuleGroupRequest {
    type Response = admin::v1::DeleteRuleGroupResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/DeleteRuleGroup";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteRuleGroupRequest {}

impl crate::Method for admin::v1::ReplaceRuleGroupsRequest {
    type Response = admin::v1::ReplaceRuleGroupsResponse;
    const PATH: &'static str = "/takt.admin.v1.RuleGroupService/ReplaceRuleGroups";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ReplaceRuleGroupsRequest {}

impl crate::Method for admin::v1::ListAttributeRulesRequest {
    type Response = admin::v1::ListAttributeRulesResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/ListAttributeRules";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListAttributeRulesRequest {}

impl crate::Method for admin::v1::GetAttributeRuleRequest {
    type Response = admin::v1::GetAttributeRuleResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/GetAttributeRule";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetAttributeRuleRequest {}

impl crate::Method for admin::v1::CreateAttributeRuleRequest {
    type Response = admin::v1::CreateAttributeRuleResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/CreateAttributeRule";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateAttributeRuleRequest {}

impl crate::Method for admin::v1::UpdateAttributeRuleRequest {
    type Response = admin::v1::UpdateAttributeRuleResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/UpdateAttributeRule";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateAttributeRuleRequest {}

impl crate::Method for admin::v1::DeleteAttributeRuleRequest {
    type Response = admin::v1::DeleteAttributeRuleResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/DeleteAttributeRule";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteAttributeRuleRequest {}

impl crate::Method for admin::v1::ReplaceAttributeRulesRequest {
    type Response = admin::v1::ReplaceAttributeRulesResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/ReplaceAttributeRules";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ReplaceAttributeRulesRequest {}

impl crate::Method for admin::v1::CreateExemptionRequest {
    type Response = admin::v1::CreateExemptionResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/CreateExemption";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateExemptionRequest {}

impl crate::Method for admin::v1::DeleteExemptionRequest {
    type Response = admin::v1::DeleteExemptionResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/DeleteExemption";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteExemptionRequest {}

impl crate::Method for admin::v1::AcknowledgeGainedRulesRequest {
    type Response = admin::v1::AcknowledgeGainedRulesResponse;
    const PATH: &'static str = "/takt.admin.v1.AttributeRuleService/AcknowledgeGainedRules";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::AcknowledgeGainedRulesRequest {}

impl crate::Method for admin::v1::CreateTenantRequest {
    type Response = admin::v1::CreateTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/CreateTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::CreateTenantRequest {}

impl crate::Method for admin::v1::GetTenantRequest {
    type Response = admin::v1::GetTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/GetTenant";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetTenantRequest {}

impl crate::Method for admin::v1::ListTenantsRequest {
    type Response = admin::v1::ListTenantsResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/ListTenants";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListTenantsRequest {}
impl crate::Paged for admin::v1::ListTenantsRequest {
    type Item = admin::v1::Tenant;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.tenants, page.next_page_token)
    }
}

impl crate::Method for admin::v1::UpdateTenantRequest {
    type Response = admin::v1::UpdateTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/UpdateTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UpdateTenantRequest {}

impl crate::Method for admin::v1::SuspendTenantRequest {
    type Response = admin::v1::SuspendTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/SuspendTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::SuspendTenantRequest {}

impl crate::Method for admin::v1::ResumeTenantRequest {
    type Response = admin::v1::ResumeTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/ResumeTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ResumeTenantRequest {}

impl crate::Method for admin::v1::DeleteTenantRequest {
    type Response = admin::v1::DeleteTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/DeleteTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::DeleteTenantRequest {}

impl crate::Method for admin::v1::UndeleteTenantRequest {
    type Response = admin::v1::UndeleteTenantResponse;
    const PATH: &'static str = "/takt.admin.v1.TenantService/UndeleteTenant";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UndeleteTenantRequest {}

impl crate::Method for admin::v1::WatchRequest {
    type Response = admin::v1::WatchResponse;
    const PATH: &'static str = "/takt.admin.v1.ResourceService/Watch";
}
impl crate::Streaming for admin::v1::WatchRequest {}

impl crate::Method for admin::v1::ListHistoryRequest {
    type Response = admin::v1::ListHistoryResponse;
    const PATH: &'static str = "/takt.admin.v1.ResourceService/ListHistory";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListHistoryRequest {}
impl crate::Paged for admin::v1::ListHistoryRequest {
    type Item = admin::v1::AuditEntry;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.entries, page.next_page_token)
    }
}

impl crate::Method for admin::v1::UndoChangeRequest {
    type Response = admin::v1::UndoChangeResponse;
    const PATH: &'static str = "/takt.admin.v1.ResourceService/UndoChange";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::UndoChangeRequest {}

impl crate::Method for admin::v1::ListEntriesRequest {
    type Response = admin::v1::ListEntriesResponse;
    const PATH: &'static str = "/takt.admin.v1.AuditService/ListEntries";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListEntriesRequest {}
impl crate::Paged for admin::v1::ListEntriesRequest {
    type Item = admin::v1::AuditEntry;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.entries, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ListRefusalsRequest {
    type Response = admin::v1::ListRefusalsResponse;
    const PATH: &'static str = "/takt.admin.v1.AuditService/ListRefusals";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRefusalsRequest {}

impl crate::Method for admin::v1::GetClusterRequest {
    type Response = admin::v1::GetClusterResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/GetCluster";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetClusterRequest {}

impl crate::Method for admin::v1::BootstrapClusterRequest {
    type Response = admin::v1::BootstrapClusterResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/BootstrapCluster";
}
impl crate::Unary for admin::v1::BootstrapClusterRequest {}

impl crate::Method for admin::v1::AddMemberRequest {
    type Response = admin::v1::AddMemberResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/AddMember";
}
impl crate::Unary for admin::v1::AddMemberRequest {}

impl crate::Method for admin::v1::PromoteMemberRequest {
    type Response = admin::v1::PromoteMemberResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/PromoteMember";
}
impl crate::Unary for admin::v1::PromoteMemberRequest {}

impl crate::Method for admin::v1::RemoveMemberRequest {
    type Response = admin::v1::RemoveMemberResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/RemoveMember";
}
impl crate::Unary for admin::v1::RemoveMemberRequest {}

impl crate::Method for admin::v1::TransferLeaderRequest {
    type Response = admin::v1::TransferLeaderResponse;
    const PATH: &'static str = "/takt.admin.v1.ClusterService/TransferLeader";
}
impl crate::Unary for admin::v1::TransferLeaderRequest {}

impl crate::Method for admin::v1::ListCostsRequest {
    type Response = admin::v1::ListCostsResponse;
    const PATH: &'static str = "/takt.admin.v1.CostService/ListCosts";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListCostsRequest {}
impl crate::Paged for admin::v1::ListCostsRequest {
    type Item = admin::v1::Cost;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.costs, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ShowLogRequest {
    type Response = admin::v1::ShowLogResponse;
    const PATH: &'static str = "/takt.admin.v1.LogService/ShowLog";
}
impl crate::Streaming for admin::v1::ShowLogRequest {}

impl crate::Method for admin::v1::AtRequest {
    type Response = admin::v1::AtResponse;
    const PATH: &'static str = "/takt.admin.v1.LogService/At";
}
impl crate::Streaming for admin::v1::AtRequest {}

impl crate::Method for admin::v1::DiffRequest {
    type Response = admin::v1::DiffResponse;
    const PATH: &'static str = "/takt.admin.v1.LogService/Diff";
}
impl crate::Streaming for admin::v1::DiffRequest {}

impl crate::Method for admin::v1::BackupRequest {
    type Response = admin::v1::BackupResponse;
    const PATH: &'static str = "/takt.admin.v1.LogService/Backup";
}
impl crate::Streaming for admin::v1::BackupRequest {}

impl crate::Method for admin::v1::GetOperationRequest {
    type Response = admin::v1::GetOperationResponse;
    const PATH: &'static str = "/takt.admin.v1.OperationService/GetOperation";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetOperationRequest {}

impl crate::Method for admin::v1::ListOperationsRequest {
    type Response = admin::v1::ListOperationsResponse;
    const PATH: &'static str = "/takt.admin.v1.OperationService/ListOperations";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListOperationsRequest {}
impl crate::Paged for admin::v1::ListOperationsRequest {
    type Item = admin::v1::Operation;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.operations, page.next_page_token)
    }
}

impl crate::Method for admin::v1::WaitOperationRequest {
    type Response = admin::v1::WaitOperationResponse;
    const PATH: &'static str = "/takt.admin.v1.OperationService/WaitOperation";
}
impl crate::Unary for admin::v1::WaitOperationRequest {}

impl crate::Method for admin::v1::ListQueriesRequest {
    type Response = admin::v1::ListQueriesResponse;
    const PATH: &'static str = "/takt.admin.v1.QueryService/ListQueries";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListQueriesRequest {}
impl crate::Paged for admin::v1::ListQueriesRequest {
    type Item = admin::v1::QueryRecord;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.queries, page.next_page_token)
    }
}

impl crate::Method for admin::v1::ListRunningQueriesRequest {
    type Response = admin::v1::ListRunningQueriesResponse;
    const PATH: &'static str = "/takt.admin.v1.QueryService/ListRunningQueries";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRunningQueriesRequest {}

impl crate::Method for admin::v1::CancelQueryRequest {
    type Response = admin::v1::CancelQueryResponse;
    const PATH: &'static str = "/takt.admin.v1.QueryService/CancelQuery";
}
impl crate::Unary for admin::v1::CancelQueryRequest {}

impl crate::Method for admin::v1::WhoAmIRequest {
    type Response = admin::v1::WhoAmIResponse;
    const PATH: &'static str = "/takt.admin.v1.SessionService/WhoAmI";
}
impl crate::Unary for admin::v1::WhoAmIRequest {}

impl crate::Method for admin::v1::ListSignInsRequest {
    type Response = admin::v1::ListSignInsResponse;
    const PATH: &'static str = "/takt.admin.v1.SessionService/ListSignIns";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListSignInsRequest {}

impl crate::Method for admin::v1::ExchangeCodeRequest {
    type Response = admin::v1::ExchangeCodeResponse;
    const PATH: &'static str = "/takt.admin.v1.SessionService/ExchangeCode";
}
impl crate::Unary for admin::v1::ExchangeCodeRequest {}

impl crate::Method for admin::v1::GetStatusRequest {
    type Response = admin::v1::GetStatusResponse;
    const PATH: &'static str = "/takt.admin.v1.StatusService/GetStatus";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetStatusRequest {}

impl crate::Method for admin::v1::WatchStatusRequest {
    type Response = admin::v1::WatchStatusResponse;
    const PATH: &'static str = "/takt.admin.v1.StatusService/WatchStatus";
}
impl crate::Streaming for admin::v1::WatchStatusRequest {}

impl crate::Method for admin::v1::ListTrafficRequest {
    type Response = admin::v1::ListTrafficResponse;
    const PATH: &'static str = "/takt.admin.v1.TrafficService/ListTraffic";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListTrafficRequest {}
impl crate::Paged for admin::v1::ListTrafficRequest {
    type Item = admin::v1::TenantTraffic;
    fn set_page_token(&mut self, token: String) {
        self.page_token = token;
    }
    fn split(page: Self::Response) -> (Vec<Self::Item>, String) {
        (page.tenants, page.next_page_token)
    }
}

impl crate::Method for admin::v1::GetVolumeRequest {
    type Response = admin::v1::GetVolumeResponse;
    const PATH: &'static str = "/takt.admin.v1.VolumeService/GetVolume";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::GetVolumeRequest {}

impl crate::Method for admin::v1::ListRemediesRequest {
    type Response = admin::v1::ListRemediesResponse;
    const PATH: &'static str = "/takt.admin.v1.VolumeService/ListRemedies";
    const READS: bool = true;
}
impl crate::Unary for admin::v1::ListRemediesRequest {}

impl crate::Method for admin::v1::ApplySamplingRemedyRequest {
    type Response = admin::v1::ApplySamplingRemedyResponse;
    const PATH: &'static str = "/takt.admin.v1.VolumeService/ApplySamplingRemedy";
    fn change_mut(&mut self) -> Option<&mut admin::v1::Change> {
        Some(self.change.get_or_insert_default())
    }
}
impl crate::Unary for admin::v1::ApplySamplingRemedyRequest {}

impl std::fmt::Debug for admin::v1::CreateTokenResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreateTokenResponse")
            .field("outcome", &self.outcome)
            .field("token", &self.token)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for admin::v1::ExchangeCodeRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ExchangeCodeRequest")
            .field("issuer", &self.issuer)
            .field("code", &self.code)
            .field("redirect_uri", &self.redirect_uri)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for admin::v1::ExchangeCodeResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ExchangeCodeResponse")
            .finish_non_exhaustive()
    }
}
