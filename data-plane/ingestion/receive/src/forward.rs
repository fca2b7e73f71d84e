//! Forwarders send copies of a tenant's spans to other OTLP endpoints.
//!
//! Clients never wait for a copy. Each forwarder has a queue of limited size, which the tenants share. A copy is
//! dropped and counted if the queue is full, or if the endpoint does not accept it within a minute.

mod response;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http::HeaderValue;
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use reqwest::{Client, ClientBuilder};
use takt_follower::ViewHandle;
use takt_kit::{Backoff, FairBudget, FairReservation, FairSemaphore, Tasks};
use takt_model::{SecretUrl, TenantId};
use takt_sampling::SpanSelector;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::scan::{ScannedSpan, memory_budget, scan};
use takt_trace::wire::ProtobufError;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::RetryAdvice;
use response::{ForwardAttemptError, ensure_accepted};

/// The header that marks a forwarded copy. A request with it is not forwarded again, which prevents loops.
pub(crate) const FORWARDED: &str = "takt-forwarded";
const MAX_QUEUED_BYTES: usize = 64 << 20;
/// A smaller request counts as this many bytes towards the queue's size limit, which also limits the number of
/// requests.
const MIN_REQUEST_BYTES: usize = 8 << 10;
/// Maximum concurrent requests for one tenant, so that slow responses do not block the other tenants. `MAX_REQUESTS` is
/// the limit for all tenants together.
const MAX_REQUESTS_PER_TENANT: usize = 8;
const MAX_REQUESTS: usize = 8 * MAX_REQUESTS_PER_TENANT;
/// Maximum number of requests that a forwarder filters concurrently. Filtering decodes the request.
const MAX_CONCURRENT_FILTERS: usize = 8;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
const RETRY_FOR: Duration = Duration::from_secs(60);
/// How long a forwarder keeps sending during shutdown.
const SHUTDOWN_SEND_TIMEOUT: Duration = Duration::from_secs(3);

/// The configuration of a forwarder: the OTLP endpoint to which it sends, and the filters that select the spans.
#[derive(Debug, Clone)]
pub struct Destination {
    /// The base URL. For OTLP/HTTP, `/v1/traces` is appended.
    pub endpoint: SecretUrl,
    pub is_grpc: bool,
    pub authorization: Option<HeaderValue>,
    /// Span filters, each paired with `true` if a span must match the filter, or `false` if a span must not match. A
    /// span is sent only if it meets all of these conditions.
    pub selectors: Vec<(Arc<SpanSelector>, bool)>,
}

/// The forwarders of this process, by name.
#[derive(Debug, Default)]
pub struct Forwarders {
    queues: BTreeMap<String, ForwardQueue>,
    view: ViewHandle,
    outcomes: ForwarderMetrics,
}

#[derive(Debug)]
struct ForwardQueue {
    budget: FairBudget,
    waiting_bytes: Gauge,
    copies: mpsc::Sender<QueuedRequest>,
}

#[derive(Debug)]
struct QueuedRequest {
    tenant: TenantId,
    request: Bytes,
    reservation: FairReservation,
    waiting_bytes: Gauge,
}

struct Forwarder {
    name: String,
    destination: Destination,
    client: watch::Receiver<Client>,
    permits: Semaphore,
    selecting: FairSemaphore,
    outcomes: ForwarderMetrics,
}

#[derive(Debug, Clone, Default)]
struct ForwarderMetrics(Family<OutcomeLabels, Counter>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    forwarder: String,
    outcome: &'static str,
}

impl Forwarders {
    /// Configures the HTTP client of a forwarder.
    pub fn client_builder(is_grpc: bool) -> ClientBuilder {
        let client = Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT);
        match is_grpc {
            true => client.http2_prior_knowledge(),
            false => client,
        }
    }

    /// Starts a task for each destination, which sends copies until `tasks` stop. Each attempt uses the destination's
    /// current client.
    pub fn start(
        destinations: BTreeMap<String, (Destination, watch::Receiver<Client>)>,
        view: ViewHandle,
        tasks: &Tasks,
        registry: &mut Registry,
    ) -> Self {
        let (outcomes, mut queues) = (ForwarderMetrics::default(), BTreeMap::new());
        registry.register("takt_forwarder_requests", "Forwarded requests by outcome: `sent`, `failed` (also if only some spans were rejected), `dropped` (queue full), `copy` (already a forwarded copy, so skipped) or `unknown` (no such forwarder)", outcomes.0.clone());
        let waiting = Family::<[(&str, String); 1], Gauge>::default();
        registry.register(
            "takt_forwarder_waiting_bytes",
            "Bytes of requests queued for a forwarder",
            waiting.clone(),
        );
        for (name, (destination, client)) in destinations {
            let (sender, copies) = mpsc::channel(MAX_QUEUED_BYTES / MIN_REQUEST_BYTES);
            let queue = ForwardQueue {
                budget: FairBudget::new(MAX_QUEUED_BYTES, MAX_QUEUED_BYTES / 4),
                waiting_bytes: waiting.get_or_create_owned(&[("forwarder", name.clone())]),
                copies: sender,
            };
            queues.insert(name.clone(), queue);
            let (permits, outcomes) = (Semaphore::new(MAX_REQUESTS), outcomes.clone());
            let forwarder = Forwarder {
                name,
                destination,
                client,
                permits,
                selecting: FairSemaphore::new(MAX_CONCURRENT_FILTERS),
                outcomes,
            };
            tasks.spawn("forwarder", forwarder.run(copies, tasks.clone()));
        }
        Self {
            queues,
            view,
            outcomes,
        }
    }

    /// Queues an accepted request for each forwarder that is configured for the tenant. Queues nothing if `is_copy` is
    /// true, which means that the request came from a forwarder itself.
    pub(crate) fn forward(&self, tenant: &TenantId, request: &Bytes, is_copy: bool) {
        for name in &self.view.load().limits(tenant).forwarders {
            let Some(queue) = self.queues.get(name) else {
                self.outcomes.count_failure(
                    "",
                    "unknown",
                    tenant,
                    &format!(
                        "forwarder `{name}` is not configured in `forwarders` on this process"
                    ),
                );
                continue;
            };
            if is_copy {
                self.outcomes.count(name, "copy");
                continue;
            }
            if !queue.try_enqueue(tenant, request) {
                self.outcomes.count_failure(
                    name,
                    "dropped",
                    tenant,
                    "the forwarder's queue is full",
                );
            }
        }
    }
}

/// Returns the bytes that a request counts towards a queue's `limit`: its length, but at most two thirds of the limit.
/// So a request of any size fits beside some small ones, but not beside a second large one.
fn counted_bytes(request: &[u8], limit: usize) -> usize {
    request.len().min(limit / 3 * 2)
}

impl ForwardQueue {
    /// Queues a copy of a request. Returns false if the queue has no capacity for it.
    fn try_enqueue(&self, tenant: &TenantId, request: &Bytes) -> bool {
        let mut reservation = self
            .budget
            .register_active_tenant(tenant.clone(), None)
            .new_reservation();
        reservation
            .grow(counted_bytes(request, MAX_QUEUED_BYTES).max(MIN_REQUEST_BYTES))
            .is_ok()
            && {
                let copy = QueuedRequest {
                    tenant: tenant.clone(),
                    request: request.clone(),
                    reservation,
                    waiting_bytes: self.waiting_bytes.clone(),
                };
                copy.waiting_bytes.inc_by(copy.bytes());
                self.copies.try_send(copy).is_ok()
            }
    }
}

impl QueuedRequest {
    fn bytes(&self) -> i64 {
        i64::try_from(self.reservation.bytes()).unwrap_or(i64::MAX)
    }
}

impl Drop for QueuedRequest {
    fn drop(&mut self) {
        self.waiting_bytes.dec_by(self.bytes());
    }
}

impl Forwarder {
    async fn run(
        self,
        mut copies: mpsc::Receiver<QueuedRequest>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        let mut sending = FuturesUnordered::new();
        let mut tenants = BTreeMap::<TenantId, Arc<Semaphore>>::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = sending.next() => {}
                Some(copy) = copies.recv() => {
                    if !tenants.contains_key(&copy.tenant) {
                        tenants.retain(|_, turns| Arc::strong_count(turns) > 1);
                    }
                    let own = tenants.entry(copy.tenant.clone());
                    let own = own.or_insert_with(|| Arc::new(Semaphore::new(MAX_REQUESTS_PER_TENANT)));
                    sending.push(self.deliver(copy, Arc::clone(own)));
                }
                () = tasks.stopped() => break,
            }
        }
        let _or_lost = timeout(SHUTDOWN_SEND_TIMEOUT, sending.by_ref().count()).await;
        if !sending.is_empty() {
            let (forwarder, copies) = (&self.name, sending.len());
            tracing::warn!(
                forwarder,
                copies,
                "shutting down; requests still queued for the forwarder are lost"
            );
        }
        Ok(())
    }

    /// Filters a queued request and sends it, with retries. `own_turns` limits the tenant's concurrent requests. No
    /// concurrency permit is held between attempts, so one tenant's retries do not block other tenants.
    async fn deliver(&self, mut copy: QueuedRequest, own_turns: Arc<Semaphore>) {
        let mut why =
            "the forwarder was busy with other requests for a minute, so this request was not sent"
                .to_owned();
        let deadline = Instant::now() + RETRY_FOR;
        let outcome = timeout_at(deadline, async {
            // The reserved memory covers only one version of the request, so do not keep the original.
            let request = std::mem::take(&mut copy.request);
            let request = match self.filter_spans(&copy.tenant, request).await {
                Ok(request) => request?,
                Err(malformed) => {
                    why = malformed.to_string();
                    return Some(false);
                }
            };
            let body = self.add_grpc_frame(request);
            let mut backoff = BACKOFF;
            let attempt = || async {
                let _turn = own_turns.acquire().await;
                self.send_once(&copy.tenant, body.clone()).await
            };
            while let Err((message, advice)) = attempt().await {
                why = message;
                let RetryAdvice::After(delay) = advice else {
                    return Some(false);
                };
                // Free the queue at once if the destination does not want the request before the deadline.
                if delay > deadline.saturating_duration_since(Instant::now()) {
                    return Some(false);
                }
                sleep(delay.max(backoff.next_delay())).await;
            }
            Some(true)
        });
        match outcome.await {
            Ok(None) => {}
            Ok(Some(true)) => _ = self.outcomes.count(&self.name, "sent"),
            Ok(Some(false)) | Err(_) => {
                self.outcomes
                    .count_failure(&self.name, "failed", &copy.tenant, &why)
            }
        }
    }

    async fn filter_spans(
        &self,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<Option<Bytes>, ProtobufError> {
        let selectors = self.destination.selectors.clone();
        let _turn = self.selecting.acquire(tenant, None).await;
        takt_kit::blocking(move || retain_matching_spans(request, &selectors)).await
    }

    /// Adds the gRPC message prefix (compression flag and length) if the destination uses gRPC.
    fn add_grpc_frame(&self, request: Bytes) -> Bytes {
        if !self.destination.is_grpc {
            return request;
        }
        let length = u32::try_from(request.len()).unwrap_or(u32::MAX);
        [&[0][..], &length.to_be_bytes(), &request].concat().into()
    }

    async fn send_once(&self, tenant: &TenantId, body: Bytes) -> Result<(), ForwardAttemptError> {
        let Destination {
            endpoint,
            is_grpc,
            authorization,
            ..
        } = &self.destination;
        let _turn = self.permits.acquire().await;
        let at = |path: &str, kind| {
            self.client
                .borrow()
                .post(endpoint.reveal_with_path(path))
                .header(CONTENT_TYPE, kind)
        };
        let mut request = match is_grpc {
            true => at(crate::grpc::EXPORT, "application/grpc").header(TE, "trailers"),
            false => at(crate::http::TRACES, "application/x-protobuf"),
        };
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request
            .header(crate::tenant::HEADER, tenant.as_str())
            .header(FORWARDED, "1")
            .body(body);
        let response = request.send().await.map_err(|error| {
            let message = takt_kit::root_cause(&error.without_url());
            (message, RetryAdvice::WITH_BACKOFF)
        })?;
        ensure_accepted(&self.destination, response).await
    }
}

/// Returns a request with the spans that pass the selectors, or `None` if there are none. Omits malformed spans and
/// spans with invalid IDs, which Takt has rejected.
fn retain_matching_spans(
    request: Bytes,
    selectors: &[(Arc<SpanSelector>, bool)],
) -> Result<Option<Bytes>, ProtobufError> {
    let is_whole = |it: &ScannedSpan<'_>| {
        it.malformed.is_none() && it.trace_id.is_some() && it.span_id.is_some()
    };
    let request = match retain_spans(request, is_whole)? {
        Some(request) if !selectors.is_empty() => request,
        all => return Ok(all),
    };
    let (mut columns, limits) = (SpanColumns::default(), DecodeLimits::UNLIMITED);
    Decoder::default().append_with_budget(
        &mut columns,
        &request,
        &limits,
        memory_budget(MAX_QUEUED_BYTES),
    )?;
    let mut verdicts = vec![true; columns.len()];
    for (selector, wanted) in selectors {
        for (verdict, holds) in verdicts.iter_mut().zip(selector.match_rows(&columns)) {
            *verdict &= holds == *wanted;
        }
    }
    let mut verdicts = verdicts.into_iter();
    retain_spans(request, |_| verdicts.next() == Some(true))
}

/// Returns a request with the spans that `keep` accepts, or `None` if there are none. Calls `keep` for each span in
/// order.
fn retain_spans(
    request: Bytes,
    keep: impl FnMut(&ScannedSpan<'_>) -> bool,
) -> Result<Option<Bytes>, ProtobufError> {
    let found = scan(&request, keep)?;
    Ok(match found.rejected {
        all if all == found.spans => None,
        0 => Some(request),
        _ => Some(found.copy_without_rejected(&request).into()),
    })
}

impl ForwarderMetrics {
    /// Increments the counter of an outcome, and returns its previous value.
    fn count(&self, forwarder: &str, outcome: &'static str) -> u64 {
        let forwarder = forwarder.to_owned();
        self.0
            .get_or_create(&OutcomeLabels { forwarder, outcome })
            .inc()
    }

    fn count_failure(&self, forwarder: &str, outcome: &'static str, tenant: &TenantId, why: &str) {
        if (self.count(forwarder, outcome) + 1).is_power_of_two() {
            tracing::warn!(forwarder, %tenant, why, "forwarding spans failed; `takt_forwarder_requests_total` counts every failure");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_accepts_one_request_of_64_mib_beside_small_ones() {
        let (copies, _queued) = mpsc::channel(8);
        let queue = ForwardQueue {
            budget: FairBudget::new(MAX_QUEUED_BYTES, MAX_QUEUED_BYTES / 4),
            waiting_bytes: Gauge::default(),
            copies,
        };
        let tenant = TenantId::for_single_tenant_mode();
        let large = Bytes::from(vec![0_u8; 64 << 20]);
        let small = large.slice(..1000);
        let accepted = [&small, &large, &large, &small].map(|it| queue.try_enqueue(&tenant, it));
        assert_eq!(accepted, [true, true, false, true]);
    }
}
