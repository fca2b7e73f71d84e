//! Implements Tempo's `tempopb.BackendScheduler/SubmitRedaction` by calling the admin API, so that the same
//! authentication and checks apply.

use axum::Router;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::job_service_client::JobServiceClient;
use takt_model::TenantId;
use takt_wire::tempopb::backend_scheduler_server::BackendScheduler;
use takt_wire::tempopb::{RedactionMode, SubmitRedactionRequest, SubmitRedactionResponse};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

const AUTHORIZATION: &str = "authorization";

/// Tempo's redaction service, which is mounted next to the admin API and calls it.
#[derive(Debug, Clone)]
pub struct TempoRedactionService {
    pub(crate) admin: Router,
    /// Whether `X-Scope-OrgID` names the tenant. If not, requests use the single tenant.
    pub(crate) multitenancy: bool,
}

impl TempoRedactionService {
    fn tenant(&self, metadata: &MetadataMap) -> Result<String, Status> {
        if !self.multitenancy {
            return Ok(TenantId::SINGLE.to_owned());
        }
        let header = metadata.get("x-scope-orgid");
        let tenant = header.and_then(|header| header.to_str().ok());
        let tenant = tenant.filter(|tenant| !tenant.is_empty());
        let tenant = tenant.ok_or_else(|| Status::unauthenticated("no org id"))?;
        Ok(tenant.to_owned())
    }
}

#[tonic::async_trait]
impl BackendScheduler for TempoRedactionService {
    async fn submit_redaction(
        &self,
        request: Request<SubmitRedactionRequest>,
    ) -> Result<Response<SubmitRedactionResponse>, Status> {
        let (metadata, extensions, redaction) = request.into_parts();
        let to_nanos = |nanos| {
            let nanos = u64::try_from(nanos);
            nanos.map_err(|_| {
                Status::invalid_argument("times in the request must not be before 1970")
            })
        };
        let mode = RedactionMode::try_from(redaction.mode);
        let mode = mode.map_err(|_| Status::invalid_argument("unknown redaction mode"))?;
        let hex = |id: Vec<u8>| id.iter().map(|byte| format!("{byte:02x}")).collect();
        let redact = wire::RedactTracesRequest {
            change: None,
            here_only: false,
            tenant: self.tenant(&metadata)?,
            count_only: mode == RedactionMode::DryRun,
            start: to_nanos(redaction.start_time_unix_nano)?,
            end: to_nanos(redaction.end_time_unix_nano)?,
            trace_ids: redaction.trace_ids.into_iter().map(hex).collect(),
            query: redaction.query.unwrap_or_default().query,
        };
        let mut headers = MetadataMap::new();
        // Copy every value, so that the guard rejects a request with more than one.
        for token in metadata.get_all(AUTHORIZATION) {
            headers.append(AUTHORIZATION, token.clone());
        }
        let redact = Request::from_parts(headers, extensions, redact);
        let mut jobs = JobServiceClient::new(self.admin.clone());
        let job = jobs.redact_traces(redact).await?.into_inner().job;
        Ok(Response::new(SubmitRedactionResponse {
            batch_id: job.unwrap_or_default().job,
            jobs_created: 1,
        }))
    }
}
