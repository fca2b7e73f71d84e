//! The gRPC service `takt.ingest.v1`, which the other processes of a cluster call.

use std::sync::Arc;

use takt_journal::AppendError;
use takt_kit::Tasks;
use takt_model::TenantId;
use takt_peers::Peers;
use takt_placement::{Leftovers, Placement, RouteError, TraceOwner as _, parse_flush_request};
use takt_wire::takt::ingest::v1 as wire;
use takt_wire::takt::ingest::v1::ingest_service_server::{self, IngestServiceServer};
use tonic::codec::CompressionEncoding;
use tonic::{Request, Response, Status};

use crate::Distributor;

#[derive(Debug, Clone)]
pub struct IngestService {
    pub distributor: Arc<Distributor>,
    pub peers: Peers,
    pub leftovers: Leftovers,
    /// The tasks that receive spans. Once they are told to stop, this service rejects spans too.
    pub receiving: Tasks,
}

impl IngestService {
    #[must_use]
    pub fn into_server(self) -> IngestServiceServer<Self> {
        let max_spans_bytes = self.distributor.placement.max_request_bytes();
        IngestServiceServer::new(self)
            .accept_compressed(CompressionEncoding::Zstd)
            .max_decoding_message_size(max_spans_bytes.saturating_add(1024))
    }
}

#[tonic::async_trait]
impl ingest_service_server::IngestService for IngestService {
    async fn append(
        &self,
        request: Request<wire::AppendRequest>,
    ) -> Result<Response<wire::AppendResponse>, Status> {
        let wire::AppendRequest { tenant, spans } = request.into_inner();
        let tenant = TenantId::new(&tenant);
        let tenant = tenant.map_err(|error| Status::invalid_argument(error.to_string()))?;
        if self.receiving.is_stopped() {
            return Err(Status::unavailable("this process is stopping"));
        }
        Ok(Response::new(
            match self.distributor.accept(&tenant, spans).await {
                Ok(partial) => wire::AppendResponse {
                    rejected_spans: partial.rejected_spans,
                    reason: partial.reason.unwrap_or_default(),
                    too_many_traces: false,
                },
                Err(RouteError::TooManyTraces) => wire::AppendResponse {
                    too_many_traces: true,
                    ..wire::AppendResponse::default()
                },
                Err(RouteError::OutcomeUnknown) => {
                    return Err(Status::deadline_exceeded("the bucket is not responding"));
                }
                Err(RouteError::Journal(error @ AppendError::SamplerBehind)) => {
                    return Err(Status::resource_exhausted(error.to_string()));
                }
                Err(RouteError::Journal(error)) => {
                    return Err(Status::unavailable(error.to_string()));
                }
            },
        ))
    }

    async fn greet(
        &self,
        request: Request<wire::GreetRequest>,
    ) -> Result<Response<wire::GreetResponse>, Status> {
        let mut response = self.peers.handle_health_check(request.get_ref());
        if let Placement::Kafka(cluster) = &self.distributor.placement {
            response.live_traces = cluster.live_trace_counts();
        }
        Ok(Response::new(response))
    }

    async fn probe_bucket(
        &self,
        _: Request<wire::ProbeBucketRequest>,
    ) -> Result<Response<wire::ProbeBucketResponse>, Status> {
        let Placement::Bucket(cluster) = &self.distributor.placement else {
            return Err(Status::unimplemented(
                "this cluster's journals are in Kafka",
            ));
        };
        let latency = cluster.probe_bucket().await;
        Ok(Response::new(wire::ProbeBucketResponse {
            latency_nanoseconds: latency.and_then(|it| u64::try_from(it.as_nanos()).ok()),
        }))
    }

    async fn flush(
        &self,
        request: Request<wire::FlushRequest>,
    ) -> Result<Response<wire::FlushResponse>, Status> {
        let scope = parse_flush_request(request.get_ref()).map_err(Status::invalid_argument)?;
        let logs = self.distributor.placement.flush_local(&scope).await;
        let logs = logs.ok_or_else(|| {
            Status::unavailable("recent spans have not been flushed to blocks yet")
        })?;
        // The caller reads the list of leftovers and the quarantined spans next.
        let published = self.leftovers.publish().await;
        published.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(wire::FlushResponse { logs }))
    }
}
