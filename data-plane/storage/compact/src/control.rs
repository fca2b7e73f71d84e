//! The client through which the planner and the workers submit, lease and report jobs to the control plane.

use std::sync::Arc;
use std::time::Duration;

use takt_follower::{ControlChannel, ReplicaSelector};
use takt_model::UnixNano;
use takt_wire::takt::admin::v1::Change;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::purge_service_client::PurgeServiceClient;
use takt_wire::takt::control::v1::sampler_service_client::SamplerServiceClient;
use takt_wire::takt::control::v1::usage_service_client::UsageServiceClient;
use takt_wire::takt::control::v1::worker_service_client::WorkerServiceClient;
use tonic::{Code, Status};

use crate::decision_segments::DecisionSegmentChanges;

/// Number of seconds in an hour.
pub(crate) const HOUR: u64 = 3600;

/// Duration of a job lease. A worker that reports no progress for this long loses the job.
pub(crate) const TTL: Duration = Duration::from_millis(TTL_MILLISECONDS);
const TTL_MILLISECONDS: u64 = 60_000;

/// Maximum number of decision segments that the control plane accepts in one request.
const MAX_SEGMENTS: usize = 1024;

/// A client for the control plane's job, usage and purge APIs. Switches to another replica if one is unavailable.
#[derive(Debug, Clone)]
pub struct JobClient<S> {
    replicas: ReplicaSelector<S>,
    node: Arc<str>,
}

impl<S: ControlChannel> JobClient<S> {
    /// Creates a client. `node` is the worker name under which it leases jobs.
    #[must_use]
    pub fn new(replicas: ReplicaSelector<S>, node: &str) -> Self {
        Self {
            replicas,
            node: node.into(),
        }
    }

    fn worker_client(&self) -> WorkerServiceClient<S> {
        WorkerServiceClient::new(self.replicas.current())
    }

    /// Submits a job. Also returns `Ok` if the job already exists, conflicts with another job, or exceeds a limit.
    pub(crate) async fn plan_job(
        &self,
        tenant: &str,
        kind: log::job_payload::Kind,
        priority: u32,
    ) -> Result<(), Status> {
        let request = wire::PlanJobRequest {
            command_id: new_command_id(),
            tenant: tenant.to_owned(),
            payload: Some(log::JobPayload { kind: Some(kind) }),
            priority,
        };
        let response = self.worker_client().plan_job(request).await;
        match self.replicas.fail_over_if_unavailable(response) {
            Ok(_) => Ok(()),
            Err(status) => match status.code() {
                Code::AlreadyExists | Code::FailedPrecondition | Code::ResourceExhausted => Ok(()),
                _ => Err(status),
            },
        }
    }

    pub(crate) async fn lease_job(
        &self,
        kinds: &[&str],
    ) -> Result<Option<wire::LeasedJob>, Status> {
        let request = wire::LeaseJobsRequest {
            command_id: new_command_id(),
            worker: self.node.to_string(),
            kinds: kinds.iter().map(ToString::to_string).collect(),
            count: 1,
            ttl_milliseconds: TTL_MILLISECONDS,
        };
        let response = self.worker_client().lease_jobs(request).await;
        Ok(self.replicas.fail_over_if_unavailable(response)?.jobs.pop())
    }

    /// Reports a job's progress, which renews its lease.
    ///
    /// # Errors
    /// When the lease was lost, or the control plane is unreachable.
    pub(crate) async fn report_progress(
        &self,
        job: &wire::LeasedJob,
        done: u64,
        total: u64,
    ) -> Result<(), Status> {
        let request = wire::ReportJobRequest {
            command_id: new_command_id(),
            job: job.job.clone(),
            fence: job.fence,
            done,
            total,
            ttl_milliseconds: TTL_MILLISECONDS,
        };
        let response = self.worker_client().report_job(request).await;
        self.replicas.fail_over_if_unavailable(response).map(drop)
    }

    pub(crate) async fn complete_job(
        &self,
        job: &wire::LeasedJob,
        result: log::JobResult,
    ) -> Result<(), Status> {
        let request = wire::CompleteJobRequest {
            command_id: new_command_id(),
            job: job.job.clone(),
            fence: job.fence,
            result: Some(result),
        };
        let response = self.worker_client().complete_job(request).await;
        self.replicas.fail_over_if_unavailable(response).map(drop)
    }

    pub(crate) async fn fail_job(
        &self,
        job: &wire::LeasedJob,
        error: &str,
        permanent: bool,
    ) -> Result<(), Status> {
        let request = wire::FailJobRequest {
            command_id: new_command_id(),
            job: job.job.clone(),
            fence: job.fence,
            error: error.chars().take(1000).collect(),
            permanent,
        };
        let response = self.worker_client().fail_job(request).await;
        self.replicas.fail_over_if_unavailable(response).map(drop)
    }

    /// Reports a tenant's stored bytes for one hour to the billing ledger, idempotently. Returns false if the tenant is unknown.
    pub(crate) async fn report_storage_usage(
        &self,
        tenant: &str,
        hour: u64,
        bytes: u64,
    ) -> Result<bool, Status> {
        let request = wire::PostUsageRequest {
            command_id: String::new(),
            source: "storage".to_owned(),
            epoch: hour,
            ranges: vec![wire::UsageRange {
                tenant: tenant.to_owned(),
                dimension: "stored_byte_hours".to_owned(),
                from: 0,
                to: 1,
                quantity: bytes,
                used_at: UnixNano::from_secs(hour * HOUR).0,
                ..wire::UsageRange::default()
            }],
        };
        let mut usage = UsageServiceClient::new(self.replicas.current());
        let response = usage.post_usage(request);
        match self.replicas.fail_over_if_unavailable(response.await) {
            Ok(response) => Ok(response.unposted.is_empty()),
            // The ledger has already recorded this hour or a later one.
            Err(status) if status.code() == Code::FailedPrecondition => Ok(true),
            Err(status) => Err(status),
        }
    }

    /// Unregisters the decision segments in `changes.forget`, then registers `changes.register`. Sends nothing if both are empty.
    ///
    /// The control plane skips and logs a segment that has expired or exceeds the tenant's limit. The next cycle sends it again.
    pub(crate) async fn update_decision_segments(
        &self,
        tenant: &str,
        changes: &DecisionSegmentChanges,
    ) -> Result<(), Status> {
        let mut samplers = SamplerServiceClient::new(self.replicas.current());
        let change = || Change {
            command_id: new_command_id(),
            ..Change::default()
        };
        for ids in changes.forget.chunks(MAX_SEGMENTS) {
            let request = wire::ForgetSegmentsRequest {
                change: Some(change()),
                tenant: tenant.to_owned(),
                segments: ids.iter().map(ToString::to_string).collect(),
            };
            let response = samplers.forget_segments(request).await;
            self.replicas.fail_over_if_unavailable(response)?;
        }
        for specs in changes.register.chunks(MAX_SEGMENTS) {
            let segments = Vec::from_iter(specs.iter().map(|spec| wire::TenantSegment {
                tenant: tenant.to_owned(),
                segment: Some(spec.clone()),
            }));
            let request = wire::RegisterSegmentsRequest {
                change: Some(change()),
                segments,
            };
            let response = samplers.register_segments(request).await;
            self.replicas.fail_over_if_unavailable(response)?;
        }
        Ok(())
    }

    /// Reports the progress or the completion of a tenant's purge to the control plane.
    pub(crate) async fn record_purge_step(
        &self,
        tenant: &str,
        step: wire::record_purge_request::Step,
    ) -> Result<(), Status> {
        let request = wire::RecordPurgeRequest {
            command_id: new_command_id(),
            tenant: tenant.to_owned(),
            step: Some(step),
        };
        let mut purges = PurgeServiceClient::new(self.replicas.current());
        let response = purges.record_purge(request);
        self.replicas
            .fail_over_if_unavailable(response.await)
            .map(drop)
    }
}

fn new_command_id() -> String {
    takt_kit::ids::random_uuid().to_string()
}
