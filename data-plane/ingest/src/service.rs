//! What the other processes of a cluster call: `takt.ingest.v1`.

use std::sync::Arc;

use takt_kit::Tasks;
use takt_model::TenantId;
use takt_peers::Peers;
use takt_wire::takt::ingest::v1 as wire;
use takt_wire::takt::ingest::v1::ingest_service_server::{self, IngestServiceServer};
use tonic::codec::CompressionEncoding;
use tonic::{Request, Response, Status};

use crate::distributor::homes::Refusal;
use crate::uncopied::Uncopied;
use crate::{Distributor, lanes};

#[derive(Debug, Clone)]
pub struct IngestService {
    pub distributor: Arc<Distributor>,
    pub peers: Peers,
    /// No spans are taken once these have stopped.
    pub receiving: Tasks,
}

impl IngestService {
    /// The gRPC service.
    #[must_use]
    pub fn server(self) -> Uncopied<IngestServiceServer<Self>> {
        let longest = self.distributor.lanes().max_request_bytes();
        let longest = longest.saturating_add(1024);
        let server = IngestServiceServer::new(self)
            .accept_compressed(CompressionEncoding::Zstd)
            .max_decoding_message_size(longest);
        Uncopied { server, longest }
    }
}

#[tonic::async_trait]
impl ingest_service_server::IngestService for IngestService {
    async fn append(
        &self,
        request: Request<wire::AppendRequest>,
    ) -> Result<Response<wire::AppendResponse>, Status> {
        let (_, mut uncopied, decoded) = request.into_parts();
        let wire::AppendRequest { tenant, spans } = uncopied.remove().unwrap_or(decoded);
        let tenant = TenantId::new(&tenant);
        let tenant = tenant.map_err(|error| Status::invalid_argument(error.to_string()))?;
        if self.receiving.is_stopped() {
            return Err(Status::unavailable("this process is stopping"));
        }
        Ok(Response::new(
            match self.distributor.keep(&tenant, spans).await {
                Ok(left_out) => wire::AppendResponse {
                    rejected_spans: left_out.spans,
                    reason: left_out.reason.unwrap_or_default(),
                    too_many_traces: false,
                },
                Err(Refusal::TooManyTraces) => wire::AppendResponse {
                    too_many_traces: true,
                    ..wire::AppendResponse::default()
                },
                Err(Refusal::Undecided) => {
                    return Err(Status::deadline_exceeded("the bucket is not responding"));
                }
                Err(Refusal::Journal(error)) => return Err(Status::unavailable(error.to_string())),
            },
        ))
    }

    async fn greet(
        &self,
        request: Request<wire::GreetRequest>,
    ) -> Result<Response<wire::GreetResponse>, Status> {
        Ok(Response::new(self.peers.greeted(request.get_ref())))
    }

    async fn flush(
        &self,
        _: Request<wire::FlushRequest>,
    ) -> Result<Response<wire::FlushResponse>, Status> {
        let flushed = self.distributor.lanes().flush_here().await;
        let flushed = flushed.ok_or_else(|| {
            Status::unavailable("recent spans have not been flushed to blocks yet")
        })?;
        let logs = lanes::names(&flushed);
        Ok(Response::new(wire::FlushResponse { logs }))
    }
}
