//! Tests of how a worker leases jobs, against a control plane that has a fixed queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::ReplicaSelector;
use takt_kit::Tasks;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::worker_service_server::{WorkerService, WorkerServiceServer};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::CompactionWorker;
use crate::JobClient;
use crate::fixture::Fixture;

/// A queue that stops the worker once it is empty. The name of a job's kind also serves as its ID.
#[derive(Default)]
struct JobQueue {
    tenant: String,
    /// The kinds of the waiting jobs, highest priority first.
    waiting: Mutex<Vec<&'static str>>,
    /// Whether shutdown begins while the worker waits for the response to its first request.
    stops_during_lease: bool,
    /// Whether each job belongs to another tenant, which has no blocks.
    has_many_tenants: bool,
    /// How long the control plane takes to record that a job is complete.
    report_delay: Duration,
    /// Keeps a redaction from ending until a job ends after the last one was leased.
    restore_lock: Mutex<Option<tokio::sync::OwnedMutexGuard<()>>>,
    leased: AtomicUsize,
    reports: Mutex<Vec<String>>,
    tasks: Tasks,
}

impl JobQueue {
    /// Runs a worker until it stops, and returns its reports.
    async fn run_worker(mut self) -> Vec<String> {
        let fixture = Fixture::new(Duration::ZERO).await;
        self.tenant = fixture.tenant.to_string();
        let lanes = fixture.parts.placement.local_lanes();
        let lock = lanes.trace_restore_lock(&fixture.tenant);
        self.restore_lock = Mutex::new(Some(lock.lock_owned().await));
        let queue = Arc::new(self);
        let routes = Routes::new(WorkerServiceServer::from_arc(Arc::clone(&queue)));
        let control = JobClient::new(ReplicaSelector::new(vec![routes]), "worker");
        let worker = CompactionWorker::new(fixture.parts.clone(), control);
        Box::pin(worker.run(queue.tasks.clone())).await.unwrap();
        queue.reports.lock().clone()
    }

    fn take_job(&self, kinds: &[String]) -> Option<wire::LeasedJob> {
        let mut waiting = self.waiting.lock();
        let at = waiting
            .iter()
            .position(|name| kinds.iter().any(|kind| kind == name))?;
        let name = waiting.remove(at);
        let kind = Some(match name {
            "index" => Kind::Index(log::IndexJob {}),
            "retention" => Kind::Retention(log::RetentionJob {}),
            "redaction" => Kind::Redaction(log::RedactionJob::default()),
            _ => Kind::Compaction(log::CompactionJob::default()),
        });
        let number = self.leased.fetch_add(1, Ordering::Relaxed);
        let tenant = match self.has_many_tenants {
            true => format!("tenant-{number}"),
            false => self.tenant.clone(),
        };
        Some(wire::LeasedJob {
            job: name.to_owned(),
            tenant,
            payload: Some(log::JobPayload { kind }),
            ..wire::LeasedJob::default()
        })
    }

    fn record(&self, report: String) {
        self.reports.lock().push(report);
        if self.waiting.lock().is_empty() {
            *self.restore_lock.lock() = None;
        }
        if self.reports.lock().len() == self.leased.load(Ordering::Relaxed)
            && self.waiting.lock().is_empty()
        {
            self.tasks.stop();
        }
    }
}

#[tonic::async_trait]
impl WorkerService for JobQueue {
    async fn plan_job(
        &self,
        _: Request<wire::PlanJobRequest>,
    ) -> Result<Response<wire::PlanJobResponse>, Status> {
        Err(Status::unimplemented("the queue is fixed"))
    }

    async fn lease_jobs(
        &self,
        request: Request<wire::LeaseJobsRequest>,
    ) -> Result<Response<wire::LeaseJobsResponse>, Status> {
        let jobs = Vec::from_iter(self.take_job(&request.into_inner().kinds));
        if self.stops_during_lease {
            self.tasks.stop();
            tokio::task::yield_now().await;
        }
        Ok(Response::new(wire::LeaseJobsResponse { jobs }))
    }

    async fn report_job(
        &self,
        _: Request<wire::ReportJobRequest>,
    ) -> Result<Response<wire::ReportJobResponse>, Status> {
        Ok(Response::new(wire::ReportJobResponse::default()))
    }

    async fn complete_job(
        &self,
        request: Request<wire::CompleteJobRequest>,
    ) -> Result<Response<wire::CompleteJobResponse>, Status> {
        if !self.report_delay.is_zero() {
            tokio::time::sleep(self.report_delay).await;
        }
        self.record(request.into_inner().job);
        Ok(Response::new(wire::CompleteJobResponse {}))
    }

    async fn fail_job(
        &self,
        request: Request<wire::FailJobRequest>,
    ) -> Result<Response<wire::FailJobResponse>, Status> {
        let request = request.into_inner();
        self.record(format!("{}: {}", request.job, request.error));
        Ok(Response::new(wire::FailJobResponse::default()))
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_worker_returns_its_lease_and_takes_no_other() {
    let queue = JobQueue {
        waiting: Mutex::new(vec!["compaction"; 2]),
        stops_during_lease: true,
        ..JobQueue::default()
    };
    let reports = Box::pin(queue.run_worker()).await;
    assert_eq!(reports, ["compaction: the process stopped"]);
}

#[tokio::test(start_paused = true)]
async fn merges_and_index_jobs_take_turns() {
    let (index, merge) = ("index", "compaction");
    let queue = JobQueue {
        waiting: Mutex::new(vec![index, index, index, index, merge, merge]),
        ..JobQueue::default()
    };
    let reports = Box::pin(queue.run_worker()).await;
    assert_eq!(reports, [index, merge, index, merge, index, index]);
}

#[tokio::test(start_paused = true)]
async fn the_small_jobs_of_different_tenants_run_sixteen_at_a_time() {
    let report_delay = Duration::from_secs(10);
    for (has_many_tenants, rounds) in [(true, 2), (false, 32)] {
        let queue = JobQueue {
            waiting: Mutex::new(vec!["retention"; 32]),
            has_many_tenants,
            report_delay,
            ..JobQueue::default()
        };
        let start = tokio::time::Instant::now();
        let reports = Box::pin(queue.run_worker()).await;
        assert_eq!(reports, ["retention"; 32]);
        assert_eq!(start.elapsed().as_secs(), rounds * report_delay.as_secs());
    }
}

#[tokio::test(start_paused = true)]
async fn other_jobs_run_during_redactions() {
    let queue = JobQueue {
        waiting: Mutex::new([vec!["redaction"; 4], vec!["retention"]].concat()),
        ..JobQueue::default()
    };
    let reports = Box::pin(queue.run_worker()).await;
    assert_eq!((reports[0].as_str(), reports.len()), ("retention", 5));
}
