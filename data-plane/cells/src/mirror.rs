//! Copies of what was taken in, for a second cell.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream;
use takt_kit::{Budget, Reservation, blocking};
use takt_model::{TenantId, TraceId};
use takt_trace::scan::{ScannedSpan, scan};
use tokio::sync::mpsc;

use crate::cell::Line;

/// Requests that wait at most, and their bytes.
const WAITING: usize = 4096;
const WAITING_BYTES: usize = 32 << 20;
/// Requests that are on their way at once.
const UNDER_WAY: usize = 8;

/// A copy on its way.
#[derive(Debug)]
struct Copy {
    tenant: TenantId,
    share: f64,
    request: Bytes,
    _held: Reservation,
}

/// Takes copies. What it has no room for is dropped.
#[derive(Debug)]
pub(crate) struct Mirror {
    copies: mpsc::Sender<Copy>,
    room: Budget,
    line: Arc<Line>,
}

impl Mirror {
    /// The queue, and what sends what is in it, for as long as it is polled.
    pub(crate) fn new(line: Arc<Line>) -> (Self, impl Future<Output = ()> + Send) {
        let (copies, waiting) = mpsc::channel(WAITING);
        let mirror = Self {
            copies,
            room: Budget::new(WAITING_BYTES),
            line: Arc::clone(&line),
        };
        let waiting = stream::unfold(waiting, |mut waiting| async move {
            Some((waiting.recv().await?, waiting))
        });
        let sending = waiting.for_each_concurrent(UNDER_WAY, move |copy| {
            let line = Arc::clone(&line);
            async move { copy.send(&line).await }
        });
        (mirror, sending)
    }

    pub(crate) fn take(&self, tenant: &TenantId, share: f64, request: &Bytes) {
        let copy = self.room.reserve(request.len()).map(|held| Copy {
            tenant: tenant.clone(),
            share,
            request: request.clone(),
            _held: held,
        });
        let taken = copy.is_ok_and(|copy| self.copies.try_send(copy).is_ok());
        if !taken {
            self.line.dropped().inc();
        }
    }
}

impl Copy {
    async fn send(self, line: &Line) {
        let (request, share) = (self.request.clone(), self.share);
        let part = blocking(move || part(request, share)).await;
        let Some(part) = part else {
            return;
        };
        let counter = match line.push(&self.tenant, part).await {
            Ok(_) => line.mirrored(),
            Err(reject) => {
                tracing::debug!(tenant = %self.tenant, %reject, "the mirror cell did not accept a request");
                line.dropped()
            }
        };
        counter.inc();
    }
}

/// The spans of a share of the traces; none if there are none.
fn part(request: Bytes, share: f64) -> Option<Bytes> {
    if share >= 1.0 {
        return Some(request);
    }
    let keep = |span: &ScannedSpan| span.trace_id.is_some_and(|trace| is_in(trace, share));
    let found = scan(&request, keep).ok()?;
    (found.refused < found.spans).then(|| found.reframe(&request).into())
}

/// The same traces in every process, and with a larger share the same ones and more.
fn is_in(trace: TraceId, share: f64) -> bool {
    #[expect(
        clippy::cast_precision_loss,
        reason = "a share is not so exact that the last bits matter"
    )]
    let place = trace.spread() as f64 / u64::MAX as f64;
    place < share
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
    use prost::Message as _;

    use super::*;

    /// Two spans of each of so many traces.
    fn request(traces: u32) -> Bytes {
        let span = |number: u32| Span {
            trace_id: [[0; 12].as_slice(), &(number / 2 + 1).to_be_bytes()].concat(),
            span_id: u64::from(number + 1).to_be_bytes().to_vec(),
            ..Span::default()
        };
        let scope = ScopeSpans {
            spans: (0..2 * traces).map(span).collect(),
            ..ScopeSpans::default()
        };
        let resource = ResourceSpans {
            scope_spans: vec![scope],
            ..ResourceSpans::default()
        };
        let request = ExportTraceServiceRequest {
            resource_spans: vec![resource],
        };
        request.encode_to_vec().into()
    }

    fn traces(request: &Bytes) -> Vec<Vec<u8>> {
        let request = ExportTraceServiceRequest::decode(request.clone()).unwrap();
        let spans = &request.resource_spans[0].scope_spans[0].spans;
        spans.iter().map(|span| span.trace_id.clone()).collect()
    }

    #[test]
    fn a_share_is_of_whole_traces_and_a_larger_one_has_them_too() {
        let request = request(1000);
        let small = traces(&part(request.clone(), 0.2).unwrap());
        let large = traces(&part(request.clone(), 0.5).unwrap());
        assert!((300..500).contains(&small.len()), "{}", small.len());
        assert!(small.chunks(2).all(|spans| spans[0] == spans[1]));
        assert!(small.iter().all(|trace| large.contains(trace)));
        assert_eq!(part(request.clone(), 1.0), Some(request.clone()));
        assert_eq!(part(request, 0.0), None);
    }
}
