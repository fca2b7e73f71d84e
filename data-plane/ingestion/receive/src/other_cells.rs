//! Sends spans to other cells (separate Takt or Tempo deployments). A tenant's spans can be routed to the cell that
//! stores the tenant, and can also be copied (mirrored) to a second cell (ADR 47).
//!
//! The requests for each cell have their own memory limits, so an unavailable cell cannot use up those of the others.

mod mirror;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use prometheus_client::registry::Registry;
use prost::Message as _;
use takt_cells::{CELL_REFUSED, CellClient, CellRouter, PerCellCounter};
use takt_distributor::{PushError, PushResponse};
use takt_kit::{ApiError, ErrorCode, QueueBudget, Tasks};
use takt_model::TenantId;
use tonic_types::RpcStatusExt as _;
use tonic_types::pb::Status;

use crate::error::{CELL_RATE_LIMITED, is_rate_limit};
use mirror::MirrorQueue;

/// Maximum total size of the requests that are being sent to one cell. The limit leaves the receivers memory for other
/// requests while that cell is slow.
const MAX_IN_FLIGHT_BYTES: usize = 64 << 20;
const MAX_RESPONSE_BYTES: usize = 1 << 20;

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    struct Metrics {
        #[metric("takt_cells_mirrored_requests", "Requests copied (mirrored) to a second cell, which is another Takt installation")]
        mirrored: PerCellCounter,
        #[metric(
            "takt_cells_mirror_dropped_requests",
            "Requests not mirrored because the second cell did not accept them or the mirror queue was full"
        )]
        dropped: PerCellCounter,
    }
}

/// The senders of spans to other cells (separate Takt or Tempo deployments), by cell name.
#[derive(Debug, Default)]
pub struct CellSenders(BTreeMap<String, CellSender>);

#[derive(Debug)]
struct CellSender {
    in_flight: QueueBudget,
    mirror: MirrorQueue,
}

impl CellSenders {
    /// Creates a sender for each other cell, and starts a task that sends the requests mirrored to that cell.
    pub fn start(cells: &CellRouter, tasks: &Tasks, registry: &mut Registry) -> Self {
        let metrics = Metrics::default();
        metrics.register_fields(registry);
        let start = |cell: &Arc<CellClient>| {
            let (mirror, sending) = MirrorQueue::new(Arc::clone(cell), metrics.clone());
            tasks.spawn_until_stopped("mirror", sending);
            let in_flight = QueueBudget::new(MAX_IN_FLIGHT_BYTES);
            (cell.name().to_owned(), CellSender { in_flight, mirror })
        };
        Self(cells.remote_cells().map(start).collect())
    }

    /// Sends an encoded `ExportTraceServiceRequest` to `cell`, and returns how many spans that cell accepted.
    pub(crate) async fn forward_to_cell(
        &self,
        cell: &CellClient,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<PushResponse, PushError> {
        let in_flight = &self.0[cell.name()].in_flight;
        let pushed = match in_flight.reserve([(tenant, request.len())]) {
            Ok(_reserved) => export(cell, tenant, request.clone()).await,
            Err(full) => Err(cell.record_unavailable(&format!(
                "too much data is already being sent to the cell: {full}"
            ))),
        };
        // The scan only counts spans. The cell has validated the request.
        let count =
            move || takt_trace::scan::scan(&request, |_| true).map_or(0, |found| found.spans);
        let spans = takt_kit::blocking(count).await;
        let partial = pushed.map_err(|reject| PushError { reject, spans })?;
        let rejected_spans = u64::try_from(partial.rejected_spans).unwrap_or(0);
        Ok(PushResponse {
            accepted_spans: spans.saturating_sub(rejected_spans),
            rejected_spans,
            reason: Some(partial.error_message).filter(|reason| !reason.is_empty()),
        })
    }

    /// Queues a request so that the given fraction of its traces is copied to `cell`. Does not wait for the delivery.
    pub(crate) fn mirror(
        &self,
        cell: &CellClient,
        tenant: &TenantId,
        fraction: f64,
        request: &Bytes,
    ) {
        self.0[cell.name()]
            .mirror
            .enqueue(tenant, fraction, request);
    }
}

/// Sends spans over OTLP/HTTP, and returns the cell's report of rejected spans.
async fn export(
    cell: &CellClient,
    tenant: &TenantId,
    request: Bytes,
) -> Result<ExportTracePartialSuccess, ApiError> {
    let url = cell.address.otlp.reveal_with_path("/v1/traces");
    let post = cell.client.post(url);
    let post = post.header(CONTENT_TYPE, "application/x-protobuf");
    let response = cell.send(std::slice::from_ref(tenant), post.body(request));
    let (head, body) = response.await?.into_parts();
    let hold = |_| Ok::<_, std::convert::Infallible>(());
    let body = takt_http::read_body(body, MAX_RESPONSE_BYTES, cell.timeout(), hold).await;
    let body = body.map_err(|why| {
        cell.record_unavailable(&format!("the cell's response was interrupted: {why:?}"))
    })?;
    if head.status != StatusCode::OK {
        return Err(to_api_error(cell, head.status, &head.headers, &body));
    }
    let response = ExportTraceServiceResponse::decode(body)
        .map_err(|_| cell.record_unavailable("the cell's response is not valid OTLP"))?;
    Ok(response.partial_success.unwrap_or_default())
}

/// Converts a cell's error response into an error for the client. Errors that the client did not cause are retryable.
fn to_api_error(
    cell: &CellClient,
    status: StatusCode,
    headers: &HeaderMap,
    body: &[u8],
) -> ApiError {
    let text = Status::decode(body).map(|status| cell.mask_echoes(&status.message));
    let text = text.ok().filter(|text| !text.is_empty());
    let text = text.unwrap_or_else(|| format!("it responded with {status}"));
    let code = match status {
        StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => ErrorCode::Invalid,
        StatusCode::TOO_MANY_REQUESTS => ErrorCode::Exhausted,
        // A 500 with another reason may come from a proxy in front of the cell.
        StatusCode::INTERNAL_SERVER_ERROR
            if cell_reason(body).is_some_and(|reason| reason == "INTERNAL_ERROR") =>
        {
            ErrorCode::Internal
        }
        // The client is authenticated, and must not lose its spans because the credentials between two cells are wrong.
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            return cell.record_unavailable(&format!(
                "the cell rejected this server's credentials ({text})"
            ));
        }
        _ => return cell.record_unavailable(&text),
    };
    ApiError {
        retry_after: takt_kit::retry_after(headers),
        ..ApiError::new(code, rejection_reason(code, body), text)
    }
}

/// Returns the reason code for a cell's rejection. A request above a rate limit is invalid only until an operator
/// raises the limit, so it gets its own code.
fn rejection_reason(code: ErrorCode, body: &[u8]) -> &'static str {
    match code == ErrorCode::Invalid && cell_reason(body).is_some_and(|it| is_rate_limit(&it)) {
        true => CELL_RATE_LIMITED,
        false => CELL_REFUSED,
    }
}

/// Returns the reason code in the body of a cell's error response.
fn cell_reason(body: &[u8]) -> Option<String> {
    let status = Status::decode(body).ok()?;
    Some(status.get_details_error_info()?.reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Transport;
    use crate::error::ReceiveError;

    #[test]
    fn a_kafka_message_that_causes_a_panic_here_or_in_a_cell_is_skipped() {
        for reason in ["INTERNAL_ERROR", CELL_REFUSED] {
            let error = ReceiveError::Rejected(ApiError::new(ErrorCode::Internal, reason, "bug"));
            assert!(!Transport::Kafka.should_retry(&error), "{reason}");
        }
    }

    #[test]
    fn a_rate_limit_is_recognized_by_its_reason_and_not_by_its_message() {
        let code = ErrorCode::Invalid;
        for (reason, message, expected) in [
            ("RATE_LIMITED", "too large", (413, true)),
            ("CREDENTIAL_RATE_LIMITED", "too large", (413, true)),
            ("REQUEST_MALFORMED", "RATE_LIMITED: quoted", (400, false)),
        ] {
            let local = ApiError::new(code, reason, message);
            let reason = rejection_reason(code, local.to_grpc_status().details());
            for reject in [local, ApiError::new(code, reason, message)] {
                let error = ReceiveError::Rejected(reject);
                let is_retried = Transport::Kafka.should_retry(&error);
                let status = error.http_status().as_u16();
                assert_eq!((status, is_retried), expected, "{error:?}");
            }
        }
    }
}
