//! The distributor validates each request of spans and applies the tenant's limits, before the spans go to a journal.
//!
//! It does not decode spans. One scan finds their IDs and byte ranges, and a valid request normally passes without a
//! copy. If some spans are rejected, Takt, unlike Tempo, accepts the other spans and responds with a partial success.
//! [`Placement::route`] decides where the accepted spans go.
//!
//! The receivers in `takt-receive` call [`Distributor::push`]. Start reading there.

mod holder;
mod metrics;
mod owner;
mod service;
mod traffic;
mod truncated;
mod validation;
mod volume;

use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use takt_follower::{FirstViewGate, View, ViewHandle};
use takt_journal::AppendError;
use takt_kit::rate::{RateLimit, RateLimitError as RateError, RateLimiter};
use takt_kit::{ApiError, Clock, ErrorCode};
use takt_live::LiveStore;
use takt_model::{Limits, TenantId};
use takt_placement::{LONG_REQUEST_BYTES, PartialSuccess, Placement, RequestRouter, RouteError};
use takt_recent::{RejectedSpanLog, RejectionCounts};
use takt_trace::filter::{original_size, record_original_size};
use takt_trace::scan::{RequestScan, ScannedSpan, memory_budget, scan};
use takt_volume::VolumeRecorder;
use tokio::time::Instant;

pub use crate::holder::TruncatedKeys;
use crate::metrics::DistributorMetrics;
pub use crate::service::IngestService;
pub use crate::traffic::{AcceptedTraffic, TrafficLog};
use crate::truncated::TruncatedAttributes;
use crate::validation::SpanValidation;
use crate::volume::VolumeSampler;

/// The delay that a retryable error suggests to the client.
pub const RETRY_AFTER: std::time::Duration = std::time::Duration::from_secs(5);

/// A tenant may send this many seconds' worth of its span rate limit in one burst, and of its byte rate limit in one
/// request. The debt of a larger request would block the tenant for longer than exporters retry.
const BURST_SECONDS: u64 = 10;

/// Factor by which a request may grow in memory during decoding before the byte rate limit charges for the growth. The
/// limit charges the request's length, or its estimated decoded size divided by this factor, whichever is larger.
const FREE_EXPANSION: u64 = 8;

/// The result of an accepted request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PushResponse {
    /// The number of spans that were accepted and stored durably.
    pub accepted_spans: u64,
    /// The number of spans that were rejected. The client should not send them again.
    pub rejected_spans: u64,
    /// The reason for the rejected spans, and a warning if attributes were truncated.
    pub reason: Option<String>,
}

/// A request that was rejected as a whole.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reject}")]
pub struct PushError {
    pub reject: ApiError,
    /// The number of spans in the request, as far as it could be read.
    pub spans: u64,
}

/// The number of spans in a request that was rejected as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectedSpanCount {
    Exact(u64),
    /// The request was not read, and the number is estimated from its size.
    Estimated(u64),
    Unknown,
}

/// A request whose spans have been validated.
#[derive(Debug)]
struct ValidatedRequest {
    scan: RequestScan,
    validation: SpanValidation,
    /// The request without the rejected spans.
    body: Bytes,
    truncated: TruncatedAttributes,
}

/// Validates requests, applies the tenant's limits, and routes the spans to their journals.
#[derive(Debug)]
pub struct Distributor {
    placement: Placement,
    view: ViewHandle,
    first_view: FirstViewGate,
    clock: Arc<dyn Clock>,
    byte_rates: RateLimiter<TenantId>,
    span_rates: RateLimiter<TenantId>,
    metrics: DistributorMetrics,
    rejections: RejectedSpanLog,
    traffic: TrafficLog,
    volume: VolumeSampler,
    is_read_only: bool,
}

impl Distributor {
    pub fn new(
        placement: Placement,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
        registry: &mut Registry,
    ) -> Self {
        Self {
            metrics: DistributorMetrics::register(registry),
            traffic: TrafficLog::new(clock.now()),
            volume: VolumeSampler::new(),
            placement,
            view,
            first_view: FirstViewGate::default(),
            clock,
            byte_rates: RateLimiter::default(),
            span_rates: RateLimiter::default(),
            rejections: RejectedSpanLog::default(),
            is_read_only: false,
        }
    }

    /// Sets whether to reject every request, as a process with a read-only store must.
    #[must_use]
    pub fn with_read_only(self, is_read_only: bool) -> Self {
        Self {
            is_read_only,
            ..self
        }
    }

    /// Makes the distributor reject all spans with a retryable error until `first_view` signals that this process has
    /// received its settings from the control plane.
    #[must_use]
    pub fn with_first_view_gate(self, first_view: FirstViewGate) -> Self {
        Self { first_view, ..self }
    }

    /// Returns the current view (this process's copy of the control plane's settings). Fails if the process is
    /// read-only, or has not received a view yet.
    fn view_if_writable(&self) -> Result<Arc<View>, ApiError> {
        if self.is_read_only {
            let message = "this process accepts no spans, because `storage.read_only` is set";
            return Err(ApiError::new(ErrorCode::Denied, "STORE_READ_ONLY", message));
        }
        self.first_view.require_received()?;
        Ok(self.view.load())
    }

    /// Returns a tenant's limits.
    ///
    /// # Errors
    /// Fails if the process has not received them from the control plane yet.
    pub fn limits(&self, tenant: &TenantId) -> Result<Arc<Limits>, ApiError> {
        self.first_view.require_received()?;
        Ok(Arc::clone(self.view.load().limits(tenant)))
    }

    /// Returns the log of recently rejected spans, which the query API reports to users.
    #[must_use]
    pub fn rejections(&self) -> &RejectedSpanLog {
        &self.rejections
    }

    /// Returns the log of recently accepted traffic.
    #[must_use]
    pub fn traffic(&self) -> &TrafficLog {
        &self.traffic
    }

    /// Returns the samples of the accepted bytes.
    #[must_use]
    pub fn volume(&self) -> &VolumeRecorder {
        &self.volume.recorder
    }

    /// Counts the spans and bytes that were rejected from a request that was otherwise accepted.
    pub fn count_rejected(&self, tenant: &TenantId, reason: &str, (spans, bytes): (u64, u64)) {
        let counts = RejectionCounts {
            spans,
            bytes,
            ..RejectionCounts::default()
        };
        self.record_rejection(tenant, reason, counts);
        self.bill_rejection(tenant, reason, bytes);
    }

    /// Counts a request that was rejected as a whole. Receivers call this, because most such
    /// requests never reach the distributor.
    pub fn count_rejected_request(
        &self,
        tenant: &TenantId,
        error: &ApiError,
        spans: RejectedSpanCount,
        bytes: u64,
    ) {
        let counts = RejectionCounts {
            spans: match spans {
                RejectedSpanCount::Exact(spans) | RejectedSpanCount::Estimated(spans) => spans,
                RejectedSpanCount::Unknown => 0,
            },
            bytes,
            requests: 1,
            is_estimated: matches!(spans, RejectedSpanCount::Estimated(_)),
            uncounted_requests: u64::from(spans == RejectedSpanCount::Unknown),
            ..RejectionCounts::default()
        };
        self.record_rejection(tenant, error.reason, counts);
        // A temporary failure is not the tenant's doing, and the request is billed when it is retried.
        if error.code != ErrorCode::Unavailable {
            self.bill_rejection(tenant, error.reason, bytes);
        }
    }

    fn record_rejection(&self, tenant: &TenantId, reason: &str, counts: RejectionCounts) {
        // In lower case, the reasons match Tempo's label values.
        let reason = reason.to_ascii_lowercase();
        self.metrics.count_rejection(tenant, &reason, counts);

        let view = self.view.load();
        let now = self.clock.now();
        // Track only admitted tenants, so that made-up tenant names cannot displace real ones.
        if view.ensure_tenant_may_read(tenant).is_ok() {
            self.rejections.record_counts(tenant, now, &reason, counts);
        }
    }

    fn bill_rejection(&self, tenant: &TenantId, reason: &str, bytes: u64) {
        if let Some(meter) = self.placement.meter() {
            let rejected = (reason.to_ascii_lowercase(), bytes);
            meter.count_rejected(tenant, &self.view.load(), self.clock.now(), rejected);
        }
    }

    /// Accepts an encoded `ExportTraceServiceRequest`. When this returns `Ok`, the accepted spans are durable.
    ///
    /// # Errors
    /// Fails if the tenant may not write, the request is malformed, a rate limit is exceeded, or the journal does not
    /// accept the spans.
    #[tracing::instrument(level = "debug", skip_all, fields(%tenant, bytes = request.len()))]
    pub async fn push(&self, tenant: &TenantId, request: Bytes) -> Result<PushResponse, PushError> {
        let started = Instant::now();
        let accepted = self.process_push(tenant, request).await;
        let seconds = started.elapsed().as_secs_f64();
        self.metrics.push_duration.observe(seconds);
        accepted
    }

    /// Checks whether a request of at least `bytes` bytes can be accepted, before any work is spent on decoding it.
    ///
    /// # Errors
    /// Fails if the tenant may not write, or has exceeded its rate limit.
    pub fn precheck_write(&self, tenant: &TenantId, bytes: u64) -> Result<(), ApiError> {
        let view = self.view_if_writable()?;
        view.ensure_tenant_may_write(tenant)?;
        let now = Instant::now();
        let check = |unit, amount, rate| {
            self.limiter(unit)
                .check(tenant, required_tokens(amount, rate), rate, now)
        };
        apply_rate_limits(tenant, &view, (bytes, bytes.min(1)), check)
    }

    async fn process_push(
        &self,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<PushResponse, PushError> {
        let unread = |reject| PushError { reject, spans: 0 };
        let view = self.view_if_writable().map_err(unread)?;
        view.ensure_tenant_may_write(tenant).map_err(unread)?;
        let bytes = request.len() as u64;
        let mut validated = self.validate(tenant, request).await?;
        self.metrics.for_tenant(tenant).ingress_bytes.inc_by(bytes);
        let spans = validated.scan.spans;
        if spans == 0 {
            return Ok(PushResponse::default());
        }
        let traces = std::mem::take(&mut validated.validation.traces);
        let accepted = async {
            // In a cluster, routing checks this limit for each process or partition that owns the traces.
            let is_local = matches!(self.placement, Placement::Local(_));
            if is_local && self.exceeds_live_trace_limit(tenant, view.limits(tenant)) {
                return Err(too_many_traces_error(tenant, &view));
            }
            let charged = bytes.max(
                (bytes + validated.scan.column_bytes_without_strings() as u64) / FREE_EXPANSION,
            );
            self.charge_rate_limits(tenant, &view, (charged, spans))?;
            self.route_valid_spans(tenant, &view, validated, bytes)
                .await
        };
        let accepted = accepted.await;
        if !accepted
            .as_ref()
            .is_ok_and(|accepted| accepted.rejected_spans == 0)
        {
            let request_reason = accepted.as_ref().err().map(|reject| reject.reason);
            let rate_error = traces
                .into_iter()
                .filter_map(|(trace, own)| Some((trace, own.or(request_reason)?)));
            self.rejections
                .record_traces(tenant, self.clock.now(), rate_error);
        }
        accepted.map_err(|reject| PushError { reject, spans })
    }

    /// Checks each span of a request, and removes the rejected ones. A large request is scanned on a blocking thread.
    async fn validate(
        &self,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<ValidatedRequest, PushError> {
        let room = memory_budget(self.placement.max_request_bytes());
        let live = self.live_store();
        let live = live.filter(|live| live.has_oversized_traces(tenant));
        let (reported, of) = (
            self.placement.reported_oversized_traces(tenant),
            tenant.clone(),
        );
        let exceeds_limit = move |span: &ScannedSpan<'_>| match &live {
            Some(live) => live.exceeds_trace_limit(&of, span),
            None => {
                let trace = span.trace_id.and_then(|id| reported.get(&id));
                trace.is_some_and(|trace| trace.rejects(span))
            }
        };
        let max_attribute_bytes = self
            .view
            .load()
            .limits(tenant)
            .max_attribute_bytes
            .as_usize();
        let is_long = request.len() > LONG_REQUEST_BYTES;
        let work = move || validate_request(request, exceeds_limit, room, max_attribute_bytes);
        match is_long {
            true => takt_kit::blocking(work).await,
            false => work(),
        }
    }

    /// Charges bytes and spans to the tenant's rate limits.
    fn charge_rate_limits(
        &self,
        tenant: &TenantId,
        view: &View,
        (bytes, spans): (u64, u64),
    ) -> Result<(), ApiError> {
        let now = Instant::now();
        apply_rate_limits(tenant, view, (bytes, spans), |unit, amount, rate| {
            let owed = match unit {
                RateUnit::Spans => 0,
                RateUnit::Bytes => {
                    self.live_store()
                        .map_or(0, |live| live.take_new_key_memory(tenant))
                        / FREE_EXPANSION
                }
            };
            let (limiter, required) = (self.limiter(unit), required_tokens(amount, rate));
            let taken = limiter.try_acquire(tenant, required, owed, rate, now);
            if taken.is_ok() && amount > required {
                // The limiter deducts the rest as a debt, whatever it returns.
                let _in_debt = limiter.try_acquire(tenant, 0, amount - required, rate, now);
            }
            if taken.is_err() && unit == RateUnit::Bytes {
                self.span_rates.refund(tenant, spans);
            }
            taken
        })
    }

    fn limiter(&self, unit: RateUnit) -> &RateLimiter<TenantId> {
        match unit {
            RateUnit::Spans => &self.span_rates,
            RateUnit::Bytes => &self.byte_rates,
        }
    }

    fn exceeds_live_trace_limit(&self, tenant: &TenantId, limits: &Limits) -> bool {
        let limit = limits.max_live_traces;
        limit > 0
            && self
                .live_store()
                .is_some_and(|live| live.open_trace_count(tenant) as u64 >= limit)
    }

    /// Returns the live store (the recent spans in memory) of this process's own journal. With Kafka there is none.
    fn live_store(&self) -> Option<LiveStore> {
        Some(self.placement.local_lanes().own_lane()?.live.clone())
    }

    /// Sends the valid spans to their journals, updates the metrics, and builds the response. `bytes` is the size of
    /// the request before the rejected spans were removed.
    async fn route_valid_spans(
        &self,
        tenant: &TenantId,
        view: &View,
        validated: ValidatedRequest,
        bytes: u64,
    ) -> Result<PushResponse, ApiError> {
        let ValidatedRequest {
            scan,
            validation,
            body,
            truncated,
        } = validated;
        let (kept, body) = (body.len() as u64, enforce_billed_size(body));
        let route = RequestRouter {
            tenant,
            view,
            clock: &*self.clock,
            owner: self,
            metrics: &self.metrics.routing,
        };
        let routed = match scan.spans == scan.rejected {
            true => Ok(PartialSuccess::default()),
            false => self.placement.route(&route, body.clone()).await,
        };
        let partial = routed.map_err(|error| match error {
            RouteError::TooManyTraces => too_many_traces_error(tenant, view),
            RouteError::OutcomeUnknown => journal_api_error(&AppendError::Failed(
                "the bucket is not responding".to_owned(),
            )),
            RouteError::Journal(AppendError::TooLarge { bytes, limit }) => {
                record_size_error(&self.placement, bytes, limit)
            }
            RouteError::Journal(error) => journal_api_error(&error),
        })?;
        let rejected_spans = scan.spans.min(scan.rejected + partial.rejected_spans);
        let reasons = [
            validation.rejection_message(),
            partial.reason,
            truncated.warning(),
        ];
        let reasons: Vec<String> = reasons.into_iter().flatten().collect();
        let accepted = PushResponse {
            accepted_spans: scan.spans - rejected_spans,
            rejected_spans,
            reason: (!reasons.is_empty()).then(|| reasons.join("; ")),
        };
        // Count only after success, because a client that retries sends the same spans again.
        let counters = self.metrics.for_tenant(tenant);
        counters.received_bytes.inc_by(kept);
        counters.received_spans.inc_by(accepted.accepted_spans);
        let is_known = view.tenants.contains_key(tenant);
        let now = self.clock.now();
        self.traffic
            .record(tenant, is_known, now, accepted.accepted_spans, kept);
        for (key, count) in &truncated.keys {
            self.metrics
                .count_truncated_attributes(&counters, key, *count);
        }
        for (reason, amount) in validation.rejected_by_reason(bytes.saturating_sub(kept)) {
            self.count_rejected(tenant, reason, amount);
        }
        self.volume.sample(tenant, is_known, now, body).await;
        Ok(accepted)
    }
}

/// The unit of a rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RateUnit {
    Spans,
    Bytes,
}

/// Returns the tokens that a bucket must have to accept a request that costs `amount`.
///
/// A large request needs only half a burst, and leaves the bucket in debt. If it needed a full bucket, the tenant's
/// other traffic could keep it out forever.
fn required_tokens(amount: u64, rate: RateLimit) -> u64 {
    match amount > rate.max_request {
        true => amount,
        false => amount.min(rate.burst.div_ceil(2)),
    }
}

/// Calls `charge` with `spans` for the tenant's span rate limit, if there is one, and then with `bytes` for the byte
/// rate limit. Converts the first failure into a `RATE_LIMITED` error, which is retryable only if waiting can help.
fn apply_rate_limits(
    tenant: &TenantId,
    view: &View,
    (bytes, spans): (u64, u64),
    charge: impl Fn(RateUnit, u64, RateLimit) -> Result<(), RateError>,
) -> Result<(), ApiError> {
    let limits = view.limits(tenant);
    let (all, burst) = (limits.ingestion_rate_limit.0, limits.ingestion_burst.0);
    if all == 0 || burst == 0 {
        let message = format!(
            "RATE_LIMITED: tenant `{tenant}` may not send spans; \
             set `ingestion.rate_limit_bytes` and `ingestion.burst_size_bytes` above 0"
        );
        return Err(ApiError::new(ErrorCode::Denied, "RATE_LIMITED", message));
    }
    let rejected = |rate_error: RateError, message: String| match rate_error {
        RateError::TooFast => ApiError {
            retry_after: limits.retry_info_enabled.then_some(RETRY_AFTER),
            ..ApiError::new(ErrorCode::Exhausted, "RATE_LIMITED", message)
        },
        RateError::LargerThanBurst => ApiError::new(ErrorCode::Invalid, "RATE_LIMITED", message),
    };
    let span_rate = limits.ingestion_span_rate;
    if span_rate > 0 {
        let rate = RateLimit::new(span_rate, span_rate.saturating_mul(BURST_SECONDS));
        charge(RateUnit::Spans, spans, view.per_process_rate_limit(limits, rate)).map_err(|rate_error| {
            let advice = match rate_error {
                RateError::TooFast => "send less",
                RateError::LargerThanBurst => "send smaller batches",
            };
            let text = format!(
                "RATE_LIMITED: {spans} spans exceed the span rate limit for user {tenant} ({span_rate} spans/s); \
                 {advice} or raise `ingestion.rate_limit_spans`"
            );
            rejected(rate_error, text)
        })?;
    }
    let rate = RateLimit {
        per_second: all,
        burst,
        max_request: burst.max(all.saturating_mul(BURST_SECONDS)),
    };
    let rate = view.per_process_rate_limit(limits, rate);
    charge(RateUnit::Bytes, bytes, rate).map_err(|rate_error| {
        rejected(
            rate_error,
            rate_limit_message(rate_error, rate, limits, bytes, tenant),
        )
    })
}

fn validate_request(
    request: Bytes,
    exceeds_limit: impl Fn(&ScannedSpan<'_>) -> bool,
    room: usize,
    max_attribute_bytes: usize,
) -> Result<ValidatedRequest, PushError> {
    let mut validation = SpanValidation::default();
    let malformed_request = |why: String| PushError {
        reject: ApiError::new(
            ErrorCode::Invalid,
            "REQUEST_MALFORMED",
            format!("request is not an ExportTraceServiceRequest: {why}"),
        ),
        spans: 0,
    };
    let found = scan(&request, |span| {
        validation.check_span(span, exceeds_limit(span))
    })
    .map_err(|malformed| malformed_request(malformed.to_string()))?;
    if let (0, Some(field)) = (found.spans, found.unknown) {
        return Err(malformed_request(format!(
            "it has no spans and contains the unknown field {field}"
        )));
    }
    if !found.fits_memory_budget(&request, room) {
        let message = "request has too many spans, events, links or distinct attribute keys to fit into memory; \
            send smaller batches, put variable data in attribute values instead of keys, \
            or raise `receivers.otlp.max_decompressed_bytes`";
        return Err(PushError {
            reject: ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", message),
            spans: found.spans,
        });
    }
    let body = match found.rejected {
        0 => request,
        all if all == found.spans => Bytes::new(),
        _ => Bytes::from(found.copy_without_rejected(&request)),
    };
    Ok(ValidatedRequest {
        truncated: TruncatedAttributes::find(&body, max_attribute_bytes),
        scan: found,
        validation,
        body,
    })
}

/// Makes sure that a client's request is billed by its length.
///
/// Takt's internal copies of a request carry an extra protobuf field with the size to bill, which a client could forge.
/// If that size differs from the length of `body`, this function appends the field again with the real length.
fn enforce_billed_size(body: Bytes) -> Bytes {
    let length = body.len() as u64;
    if original_size(&body) == length {
        return body;
    }
    let mut body = Vec::from(body);
    record_original_size(&mut body, length);
    body.into()
}

/// Returns the retryable error for a tenant that has reached its limit on live traces (traces in its newest in-memory
/// segment). Tempo instead acknowledges the spans of further traces and then drops them.
fn too_many_traces_error(tenant: &TenantId, view: &View) -> ApiError {
    let limit = view.limits(tenant).max_live_traces;
    let message = format!(
        "tenant `{tenant}` has reached its limit of {limit} live traces; send fewer traces or raise `ingestion.max_traces_per_user`"
    );
    ApiError::new(ErrorCode::Exhausted, "LIVE_TRACES_EXCEEDED", message)
        .with_retry_after(RETRY_AFTER)
}

/// Returns the message for an exceeded byte rate limit. It uses Tempo's wording, because clients match its prefix.
fn rate_limit_message(
    rate_error: RateError,
    rate: RateLimit,
    limits: &Limits,
    bytes: u64,
    tenant: &TenantId,
) -> String {
    let (all, burst) = (limits.ingestion_rate_limit.0, limits.ingestion_burst.0);
    let per_second = rate.per_second;
    // If several processes share the limit, the message also shows the limit for all of them together.
    let global = if per_second < all { all } else { 0 };
    let limits =
        format!("local: {per_second} bytes/s, global: {global} bytes/s, burst: {burst} bytes");
    match rate_error {
        RateError::LargerThanBurst => format!(
            "RATE_LIMITED: batch size ({bytes} bytes) exceeds ingestion limit ({limits}) for user {tenant}; \
             send smaller batches or raise `ingestion.burst_size_bytes`"
        ),
        RateError::TooFast => format!(
            "RATE_LIMITED: ingestion rate limit ({limits}) exceeded while adding {bytes} bytes for user {tenant}; \
             send less or raise `ingestion.rate_limit_bytes`"
        ),
    }
}

/// Returns the permanent error for `bytes` of spans that cannot be split into journal records of `limit` bytes.
fn record_size_error(placement: &Placement, bytes: usize, limit: usize) -> ApiError {
    let message = match placement {
        Placement::Kafka(_) => format!(
            "a span and its resource have {bytes} bytes, but a Kafka record allows only {limit}; \
             send smaller spans or raise `ingest.kafka.producer_max_record_size_bytes`"
        ),
        Placement::Local(_) | Placement::Bucket(_) => format!(
            "request of {bytes} bytes is larger than the journal's limit of {limit} bytes; \
             send smaller batches or raise `journal.max_bytes`"
        ),
    };
    ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", message)
}

fn journal_api_error(error: &AppendError) -> ApiError {
    let (code, reason) = match error {
        AppendError::TooLarge { .. }
        | AppendError::ExceedsTopicLimit { .. }
        | AppendError::Repetitive => {
            return ApiError::new(ErrorCode::Invalid, "REQUEST_TOO_LARGE", error.to_string());
        }
        AppendError::Busy | AppendError::SamplerBehind => (ErrorCode::Exhausted, "JOURNAL_BUSY"),
        AppendError::Full => (ErrorCode::Unavailable, "JOURNAL_FULL"),
        AppendError::Failed(_) | AppendError::Fenced => (ErrorCode::Unavailable, "JOURNAL_FAILED"),
        AppendError::Closed => (ErrorCode::Unavailable, "STOPPING"),
    };
    ApiError::new(code, reason, error.to_string()).with_retry_after(RETRY_AFTER)
}

#[cfg(test)]
mod tests;
