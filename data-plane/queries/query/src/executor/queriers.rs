//! The gRPC clients that run jobs on remote queriers (`takt.query.v1`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use takt_kit::Hedger;
use takt_policy::secret::TokenSecret;
use takt_wire::takt::query::v1 as proto;
use takt_wire::takt::query::v1::querier_service_client::QuerierServiceClient;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::base::error::{InvalidRequest, MEMORY_LIMIT_KEY, QueryError, STORE_UNAVAILABLE_KEY};
use crate::base::metrics::Metrics;
use crate::base::settings::Settings;
use crate::base::work::QueryHandle;

/// Largest message between frontend and querier, in bytes.
pub(crate) const MAX_MESSAGE: usize = 256 << 20;

/// The configured queriers, and the state that spreads jobs over them.
#[derive(Debug)]
pub(crate) struct QuerierPool {
    pub(crate) clients: Vec<QuerierClient>,
    next: AtomicUsize,
    pub(crate) hedger: Hedger,
}

impl QuerierPool {
    pub(crate) fn new(settings: &Settings, clients: Vec<QuerierClient>, metrics: &Metrics) -> Self {
        Self {
            clients,
            next: AtomicUsize::new(0),
            hedger: Hedger::new(settings.hedge_jobs_at, metrics.job_hedges.clone()),
        }
    }

    /// Returns the index of the least loaded querier other than `not`. Ties are broken round-robin.
    pub(crate) fn least_loaded_querier(&self, not: Option<usize>) -> Option<usize> {
        let count = self.clients.len();
        let first = self.next.fetch_add(1, Ordering::Relaxed);
        (0..count)
            .map(|step| first.wrapping_add(step) % count)
            .filter(|at| Some(*at) != not)
            .min_by_key(|at| self.clients[*at].load_score())
    }
}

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

    /// Runs an encoded job, and adds its CPU time to the query.
    pub(crate) async fn run(
        &self,
        job: proto::RunRequest,
        handle: &QueryHandle,
    ) -> Result<proto::RunResponse, QueryError> {
        let _in_flight = Arc::clone(&self.in_flight);
        let mut request = Request::new(job);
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
            .map_err(|_| QueryError::QuerierUnavailable("it did not respond in time".to_owned()))?
            .map_err(error_from_status)?;
        self.missed.store(0, Ordering::Relaxed);
        let reply = reply.into_inner();
        let cpu = reply.cost.as_ref().map_or(0, |cost| cost.cpu_nanoseconds);
        handle.add_cpu_time(Duration::from_nanos(cpu));
        Ok(reply)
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
        // tonic reports a broken connection as `Unknown`.
        tonic::Code::Unavailable
        | tonic::Code::DeadlineExceeded
        | tonic::Code::Cancelled
        | tonic::Code::Unknown => QueryError::QuerierUnavailable(status.message().to_owned()),
        _ => QueryError::Querier(format!("{}: {}", status.code(), status.message())),
    }
}
