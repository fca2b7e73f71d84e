//! Calls of one node's API, with a token and a deadline.

use std::time::Duration;

use takt_control_wire::takt::admin::v1::audit_service_client::AuditServiceClient;
use takt_control_wire::takt::admin::v1::cluster_service_client::ClusterServiceClient;
use takt_control_wire::takt::admin::v1::job_service_client::JobServiceClient;
use takt_control_wire::takt::admin::v1::ledger_service_client::LedgerServiceClient;
use takt_control_wire::takt::admin::v1::overrides_service_client::OverridesServiceClient;
use takt_control_wire::takt::admin::v1::status_service_client::StatusServiceClient;
use takt_control_wire::takt::admin::v1::tenant_service_client::TenantServiceClient;
use takt_control_wire::takt::control::v1::usage_service_client::UsageServiceClient;
use takt_control_wire::takt::control::v1::worker_service_client::WorkerServiceClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;

/// How long one attempt may take; a paused node never answers.
const ATTEMPT: Duration = Duration::from_millis(1500);
const CONNECT: Duration = Duration::from_millis(500);

/// Adds the token and a timeout to each request.
#[derive(Debug, Clone)]
pub(super) struct AuthInterceptor(MetadataValue<Ascii>);

impl Interceptor for AuthInterceptor {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let token = self.0.clone();
        request.metadata_mut().insert("authorization", token);
        request.set_timeout(ATTEMPT);
        Ok(request)
    }
}

type AuthChannel = InterceptedService<Channel, AuthInterceptor>;

/// A client for one node's API. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct NodeClient(AuthChannel);

impl NodeClient {
    /// # Errors
    /// Fails if the URL or the token is invalid.
    pub(super) fn new(url: String, token: &str) -> anyhow::Result<Self> {
        let channel = Endpoint::from_shared(url)?
            .connect_timeout(CONNECT)
            .timeout(ATTEMPT)
            .connect_lazy();
        let badge = AuthInterceptor(format!("Bearer {token}").parse()?);
        Ok(Self(InterceptedService::new(channel, badge)))
    }

    pub(super) fn audit(&self) -> AuditServiceClient<AuthChannel> {
        AuditServiceClient::new(self.0.clone())
    }

    pub(super) fn cluster(&self) -> ClusterServiceClient<AuthChannel> {
        ClusterServiceClient::new(self.0.clone())
    }

    pub(super) fn jobs(&self) -> JobServiceClient<AuthChannel> {
        JobServiceClient::new(self.0.clone())
    }

    pub(super) fn ledger(&self) -> LedgerServiceClient<AuthChannel> {
        LedgerServiceClient::new(self.0.clone())
    }

    pub(super) fn overrides(&self) -> OverridesServiceClient<AuthChannel> {
        OverridesServiceClient::new(self.0.clone())
    }

    pub(super) fn status(&self) -> StatusServiceClient<AuthChannel> {
        StatusServiceClient::new(self.0.clone())
    }

    pub(super) fn tenants(&self) -> TenantServiceClient<AuthChannel> {
        TenantServiceClient::new(self.0.clone())
    }

    pub(super) fn usage(&self) -> UsageServiceClient<AuthChannel> {
        UsageServiceClient::new(self.0.clone())
    }

    pub(super) fn worker(&self) -> WorkerServiceClient<AuthChannel> {
        WorkerServiceClient::new(self.0.clone())
    }
}

/// The meaning of an error status for the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CallFailure {
    /// The request was definitely rejected, with this reason code or message.
    Rejected(String),
    /// The outcome is unknown, so the caller must retry.
    Unknown,
}

impl From<&Status> for CallFailure {
    fn from(status: &Status) -> Self {
        let details = status.get_error_details();
        let reason = details.error_info().map(|info| info.reason.clone());
        let final_code = matches!(
            status.code(),
            Code::InvalidArgument
                | Code::NotFound
                | Code::FailedPrecondition
                | Code::PermissionDenied
                | Code::Unauthenticated
                | Code::Unimplemented
        );
        if !final_code || details.retry_info().is_some() {
            return Self::Unknown;
        }
        Self::Rejected(reason.unwrap_or_else(|| status.message().to_owned()))
    }
}
