//! The server side of `takt.query.v1.QuerierService`, through which other processes run jobs in
//! this one.

use std::sync::Arc;

use takt_wire::takt::query::v1 as proto;
use takt_wire::takt::query::v1::querier_service_server;
use tonic::{Request, Response, Status};

use crate::base::error::{QueryError, STORE_UNAVAILABLE_KEY};
use crate::executor::Executor;
use crate::executor::context::RequestContext;
use crate::executor::queriers::MAX_MESSAGE;
use crate::jobs::wire;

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
        let context = RequestContext::new(&self.0);
        let job = wire::decode_job(&context, request).await?;
        let running = context.begin_subquery(&job.meta.tenant);
        let handle = running.handle();
        let plan = Arc::clone(&job.plan);
        let output = job.run(&context, handle).await?;
        wire::encode_reply(context.workers(), output, plan, handle).await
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

/// Returns the status that makes a frontend skip the job's block.
fn block_error_status(failure: &QueryError) -> Status {
    let mut status = Status::data_loss(failure.to_string());
    if let QueryError::StoreUnavailable(_) = failure {
        status
            .metadata_mut()
            .insert(STORE_UNAVAILABLE_KEY, 1.into());
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::queriers::error_from_status;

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
