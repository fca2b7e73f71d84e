//! The gRPC client and server that run jobs on remote queriers (`takt.query.v1`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use takt_policy::secret::TokenSecret;
use takt_wire::takt::query::v1 as proto;
use takt_wire::takt::query::v1::querier_service_client::QuerierServiceClient;
use takt_wire::takt::query::v1::querier_service_server;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use super::Executor;
use super::context::RequestContext;
use crate::base::error::{InvalidRequest, MEMORY_LIMIT_KEY, QueryError, STORE_UNAVAILABLE_KEY};
use crate::base::work::QueryHandle;
use crate::jobs::job::{BlockJob, JobOutput};
use crate::jobs::wire;

/// Largest message between frontend and querier, in bytes.
pub(crate) const MAX_MESSAGE: usize = 256 << 20;

/// A client for a remote querier.
#[derive(Debug)]
pub(crate) struct QuerierClient {
    client: QuerierServiceClient<Channel>,
    authorization: Option<AsciiMetadataValue>,
    timeout: Duration,
    /// Each running job has a clone, so the reference count gives the number of this client's jobs on the querier.
    in_flight: Arc<()>,
    /// Number of failed or slow jobs since the querier's last successful response.
    missed: AtomicUsize,
}

impl QuerierClient {
    /// Creates a client that connects lazily and reconnects as needed. `token` is sent as a bearer token.
    ///
    /// # Errors
    /// When `address` is not a URL such as `http://querier:9095`.
    pub(crate) fn from_address(
        address: &str,
        token: Option<&TokenSecret>,
        timeout: Duration,
    ) -> Result<Self, String> {
        let header = token.and_then(|token| format!("Bearer {}", token.reveal()).parse().ok());
        let authorization = header.map(|mut header: AsciiMetadataValue| {
            header.set_sensitive(true);
            header
        });
        let endpoint = Endpoint::from_shared(address.to_owned())
            .map_err(|error| format!("`{address}` is not a valid querier address: {error}"))?
            .connect_timeout(Duration::from_secs(5))
            .tcp_nodelay(true);
        Ok(Self {
            authorization,
            ..Self::from_channel(endpoint.connect_lazy(), timeout)
        })
    }

    /// Creates a client on an existing channel, without a token.
    pub(crate) fn from_channel(channel: Channel, timeout: Duration) -> Self {
        Self {
            client: QuerierServiceClient::new(channel)
                .max_decoding_message_size(MAX_MESSAGE)
                .max_encoding_message_size(MAX_MESSAGE),
            authorization: None,
            timeout,
            in_flight: Arc::default(),
            missed: AtomicUsize::new(0),
        }
    }

    /// Returns the number of running jobs plus recent failures. The querier with the lowest score is preferred.
    pub(crate) fn load_score(&self) -> usize {
        Arc::strong_count(&self.in_flight) - 1 + self.missed.load(Ordering::Relaxed)
    }

    /// Records that a job failed on this querier, or that its hedged duplicate on another querier finished first.
    pub(crate) fn record_failed_or_slow_job(&self) {
        self.missed.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) async fn run(
        &self,
        job: &BlockJob,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let _in_flight = Arc::clone(&self.in_flight);
        let mut request = Request::new(wire::encode_job(job));
        request.set_timeout(self.timeout);
        if let Some(header) = &self.authorization {
            request
                .metadata_mut()
                .insert("authorization", header.clone());
        }
        let mut client = self.client.clone();
        let reply = client.run(request);
        let reply = tokio::time::timeout(self.timeout, reply)
            .await
            .map_err(|_| QueryError::Querier("the querier did not respond in time".to_owned()))?
            .map_err(error_from_status)?;
        self.missed.store(0, Ordering::Relaxed);
        let reply = reply.into_inner();
        let cpu = reply.cost.as_ref().map_or(0, |cost| cost.cpu_nanoseconds);
        handle.add_cpu_time(Duration::from_nanos(cpu));
        wire::decode_output(reply, &job.plan)
    }
}

/// Converts a querier's gRPC error to a query error. `Cancelled` counts as a querier failure, because the frontend did not cancel.
pub(crate) fn error_from_status(status: Status) -> QueryError {
    let limit = status.metadata().get(MEMORY_LIMIT_KEY);
    if let Some(limit) = limit.and_then(|it| it.to_str().ok()?.parse::<usize>().ok()) {
        return QueryError::QueryTooLarge(limit);
    }
    match status.code() {
        tonic::Code::InvalidArgument => InvalidRequest::message(status.message()).into(),
        tonic::Code::ResourceExhausted => QueryError::Busy(status.message().to_owned()),
        tonic::Code::DataLoss if status.metadata().contains_key(STORE_UNAVAILABLE_KEY) => {
            QueryError::StoreUnavailable(status.message().to_owned())
        }
        tonic::Code::DataLoss => QueryError::Unreadable(status.message().to_owned()),
        _ => QueryError::Querier(format!("{}: {}", status.code(), status.message())),
    }
}

/// Returns the status that makes a frontend of any version skip the job's block.
fn block_error_status(failure: &QueryError) -> Status {
    let mut status = Status::data_loss(failure.to_string());
    if let QueryError::StoreUnavailable(_) = failure {
        status
            .metadata_mut()
            .insert(STORE_UNAVAILABLE_KEY, 1.into());
    }
    status
}

/// The gRPC service that runs jobs for remote query frontends.
#[derive(Debug, Clone)]
pub struct QuerierService(Executor);

impl QuerierService {
    #[must_use]
    pub fn new(executor: Executor) -> Self {
        Self(executor)
    }

    /// Wraps the service in a gRPC server.
    #[must_use]
    pub fn into_server(self) -> querier_service_server::QuerierServiceServer<Self> {
        querier_service_server::QuerierServiceServer::new(self)
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE)
    }

    async fn run_job(&self, request: proto::RunRequest) -> Result<proto::RunResponse, QueryError> {
        let job = wire::decode_job(request)?;
        let context = RequestContext::new(&self.0);
        let running = context.begin_subquery(&job.meta.tenant);
        let handle = job.plan.job_query_handle(running.handle());
        let plan = Arc::clone(&job.plan);
        let output = job.run(&context, &handle).await?;
        Ok(wire::encode_output(output, &plan, handle.cpu_nanoseconds()))
    }
}

#[tonic::async_trait]
impl querier_service_server::QuerierService for QuerierService {
    async fn run(
        &self,
        request: Request<proto::RunRequest>,
    ) -> Result<Response<proto::RunResponse>, Status> {
        match self.run_job(request.into_inner()).await {
            Ok(reply) => Ok(Response::new(reply)),
            Err(failure) if failure.is_block_error() => Err(block_error_status(&failure)),
            Err(failure) => Err(failure.to_grpc()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frontend_tells_a_queriers_unavailable_store_from_a_damaged_block() {
        let unavailable = QueryError::from(takt_store_reader::Error::Timeout);
        let damaged = QueryError::Unreadable("wrong checksum".to_owned());
        for (failure, status) in [(unavailable, 503), (damaged, 500)] {
            let received = error_from_status(block_error_status(&failure));
            assert!(received.is_block_error());
            assert_eq!(received.status(), status);
        }
    }
}
