//! Copies accepted spans to a second cell. A copy is dropped and counted if the queue is full.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream;
use takt_cells::CellClient;
use takt_kit::{QueueBudget, QueueReservation, blocking};
use takt_model::{TenantId, TraceId};
use takt_trace::scan::{ScannedSpan, scan};
use tokio::sync::mpsc;

use super::Metrics;

const MAX_QUEUED_BYTES: usize = 32 << 20;
/// A smaller request counts as this many bytes, which limits the number of queued requests.
const MIN_REQUEST_BYTES: usize = 8 << 10;
const CONCURRENT_REQUESTS: usize = 8;

#[derive(Debug)]
struct QueuedMirrorRequest {
    tenant: TenantId,
    fraction: f64,
    request: Bytes,
    _memory: QueueReservation,
}

/// The queue of requests that are mirrored to one other cell (a separate Takt or Tempo deployment).
#[derive(Debug)]
pub(super) struct MirrorQueue {
    copies: mpsc::Sender<QueuedMirrorRequest>,
    memory: QueueBudget,
    cell: Arc<CellClient>,
    metrics: Metrics,
}

impl MirrorQueue {
    /// Returns the queue, and a future that sends its copies.
    pub(super) fn new(
        cell: Arc<CellClient>,
        metrics: Metrics,
    ) -> (Self, impl Future<Output = ()> + Send) {
        // The budget is full before this channel is.
        let (copies, queued) = mpsc::channel(2 * MAX_QUEUED_BYTES / MIN_REQUEST_BYTES);
        let mirror = Self {
            copies,
            memory: QueueBudget::new(MAX_QUEUED_BYTES),
            cell: Arc::clone(&cell),
            metrics: metrics.clone(),
        };
        let queued = stream::unfold(queued, |mut queued| async move {
            Some((queued.recv().await?, queued))
        });
        let sending = queued.for_each_concurrent(CONCURRENT_REQUESTS, move |copy| {
            let (cell, metrics) = (Arc::clone(&cell), metrics.clone());
            async move { copy.send(&cell, &metrics).await }
        });
        (mirror, sending)
    }

    pub(super) fn enqueue(&self, tenant: &TenantId, fraction: f64, request: &Bytes) {
        let copy = self
            .memory
            .reserve([(tenant, request.len().max(MIN_REQUEST_BYTES))])
            .map(|memory| QueuedMirrorRequest {
                tenant: tenant.clone(),
                fraction,
                request: request.clone(),
                _memory: memory,
            });
        if !copy.is_ok_and(|copy| self.copies.try_send(copy).is_ok()) {
            self.cell.increment_counter(&self.metrics.dropped);
        }
    }
}

impl QueuedMirrorRequest {
    async fn send(self, cell: &CellClient, metrics: &Metrics) {
        let (request, fraction) = (self.request.clone(), self.fraction);
        let Some(part) = blocking(move || sample_traces(request, fraction)).await else {
            return;
        };
        match super::export(cell, &self.tenant, part).await {
            Ok(_) => cell.increment_counter(&metrics.mirrored),
            Err(reject) => {
                tracing::debug!(tenant = %self.tenant, %reject, "the mirror cell did not accept a request");
                cell.increment_counter(&metrics.dropped);
            }
        }
    }
}

/// Returns a request with a fraction of the traces, or `None` if it would be empty.
fn sample_traces(request: Bytes, fraction: f64) -> Option<Bytes> {
    if fraction >= 1.0 {
        return Some(request);
    }
    let keep = |span: &ScannedSpan<'_>| {
        span.trace_id
            .is_some_and(|trace| is_trace_sampled(trace, fraction))
    };
    let found = scan(&request, keep).ok()?;
    (found.rejected < found.spans).then(|| found.copy_without_rejected(&request).into())
}

/// Returns whether a trace is in the mirrored fraction. Every process selects the same traces, and a larger fraction
/// includes those of a smaller one.
fn is_trace_sampled(trace: TraceId, fraction: f64) -> bool {
    #[expect(
        clippy::cast_precision_loss,
        reason = "the last bits do not matter for a fraction"
    )]
    let position = trace.hash64() as f64 / u64::MAX as f64;
    position < fraction
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use takt_test_spans::prelude::*;

    use super::*;

    /// Returns a request with `traces` traces of two spans each.
    fn request(traces: u32) -> Bytes {
        let spans = (0..2 * traces).map(|number| span(number / 2 + 1, number + 1));
        encode([resource(spans)]).into()
    }

    fn traces(request: &Bytes) -> Vec<Vec<u8>> {
        let request = ExportTraceServiceRequest::decode(request.clone()).unwrap();
        let spans = &request.resource_spans[0].scope_spans[0].spans;
        spans.iter().map(|span| span.trace_id.clone()).collect()
    }

    #[test]
    fn a_share_is_of_whole_traces_and_a_larger_one_has_them_too() {
        let request = request(1000);
        let small = traces(&sample_traces(request.clone(), 0.2).unwrap());
        let large = traces(&sample_traces(request.clone(), 0.5).unwrap());
        assert!((300..500).contains(&small.len()), "{}", small.len());
        assert!(small.chunks(2).all(|spans| spans[0] == spans[1]));
        assert!(small.iter().all(|trace| large.contains(trace)));
        assert_eq!(sample_traces(request.clone(), 1.0), Some(request.clone()));
        assert_eq!(sample_traces(request, 0.0), None);
    }

    #[test]
    fn a_full_mirror_queue_drops_and_counts_copies() {
        let config = takt_cells::CellConfig {
            otlp: "http://127.0.0.1:1".parse().unwrap(),
            query: "http://127.0.0.1:1".parse().unwrap(),
            authorization: None,
            timeout: std::time::Duration::from_secs(1),
        };
        let settings = takt_cells::Settings {
            name: Some("own".to_owned()),
            others: [("other".to_owned(), config)].into(),
        };
        let mut registry = prometheus_client::registry::Registry::default();
        let view = takt_follower::ViewHandle::default();
        let cells = takt_cells::CellRouter::new(settings, view, &mut registry).unwrap();
        let metrics = Metrics::default();
        metrics.register_fields(&mut registry);
        let cell = Arc::clone(cells.remote_cells().next().unwrap());
        let (queue, _never_polled) = MirrorQueue::new(cell, metrics);

        let request = Bytes::from(vec![0_u8; MAX_QUEUED_BYTES / 8]);
        for _ in 0..10 {
            queue.enqueue(&TenantId::for_single_tenant_mode(), 1.0, &request);
        }
        // Another tenant's copy still fits.
        queue.enqueue(&TenantId::new("other").unwrap(), 1.0, &request);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let dropped = "takt_cells_mirror_dropped_requests_total{cell=\"other\"} 2\n";
        assert!(text.contains(dropped), "{text}");
    }
}
