//! The distributor does everything before the journal: it validates a request and applies the tenant's limits.
//!
//! It does not decode spans. One scan finds their IDs and byte ranges, and a request is copied only if some of its spans are
//! rejected. Unlike Tempo, Takt then accepts the other spans and responds with a partial success.
//! [`Placement::route`] decides where the accepted spans go. Start reading at [`Distributor::push`].

mod metrics;
mod owner;
mod service;
mod verdict;

use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use takt_follower::{View, ViewHandle};
use takt_journal::AppendError;
use takt_kit::rate::{Rate, RateLimiter, Refused as RateRefused};
use takt_kit::{Clock, Code, Reject};
use takt_lane::FirstView;
use takt_live::Live;
use takt_model::{Limits, TenantId};
use takt_placement::{LONG_REQUEST_BYTES, PartialSuccess, Placement, Route, RouteError};
use takt_recent::{ReadPlacement as _, Rejections};
use takt_trace::pick::{note_size, noted_size};
use takt_trace::scan::{Scan, room, scan};
use tokio::time::Instant;

use crate::metrics::DistributorMetrics;
pub use crate::service::IngestService;
use crate::verdict::Verdict;

/// How long a sender is asked to wait when it may try again.
pub const RETRY_AFTER: std::time::Duration = std::time::Duration::from_secs(5);

/// Who was quiet may send the spans of so many seconds at once.
const BURST_SECONDS: u64 = 10;

/// A request may take so many times its length in memory before its tenant is charged for more than its
/// length. Spans of twenty bytes stay below.
const FREE_GROWTH: u64 = 8;

/// What became of a request that was accepted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Spans that are durable now.
    pub accepted_spans: u64,
    /// Spans that were refused for good; sending them again changes nothing.
    pub rejected_spans: u64,
    /// Why, if any were.
    pub reason: Option<String>,
}

/// A request of which nothing was taken in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reject}")]
pub struct Rejected {
    pub reject: Reject,
    /// How many spans it held, as far as that could be read.
    pub spans: u64,
}

/// A request after a look at every span of it.
#[derive(Debug)]
struct Examined {
    found: Scan,
    verdict: Verdict,
    /// The request without the spans that were refused.
    body: Bytes,
}

/// Takes requests in.
#[derive(Debug)]
pub struct Distributor {
    placement: Placement,
    view: ViewHandle,
    first_view: FirstView,
    clock: Arc<dyn Clock>,
    rates: RateLimiter<TenantId>,
    span_rates: RateLimiter<TenantId>,
    metrics: DistributorMetrics,
    rejections: Rejections,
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
            placement,
            view,
            first_view: FirstView::default(),
            clock,
            rates: RateLimiter::default(),
            span_rates: RateLimiter::default(),
            metrics: DistributorMetrics::register(registry),
            rejections: Rejections::default(),
            is_read_only: false,
        }
    }

    /// Rejects every request, for a process whose store is read-only.
    #[must_use]
    pub fn with_read_only(self, is_read_only: bool) -> Self {
        Self {
            is_read_only,
            ..self
        }
    }

    /// Rejects all spans, with a retry hint, until there is a view.
    #[must_use]
    pub fn with_first_view(self, first_view: FirstView) -> Self {
        Self { first_view, ..self }
    }

    /// Returns the view that decides about incoming spans.
    fn received_view(&self) -> Result<Arc<View>, Reject> {
        if self.is_read_only {
            let message = "this process accepts no spans, because `storage.read_only` is set";
            return Err(Reject::new(Code::Denied, "STORE_READ_ONLY", message));
        }
        if self.first_view.is_received() {
            return Ok(self.view.load());
        }
        let message = "this process has not received tenants, limits and sampling policies from the control plane yet; retry later";
        Err(Reject::new(Code::Unavailable, "NOT_JOINED", message).retry_after(RETRY_AFTER))
    }

    /// What was refused lately, for those who ask.
    #[must_use]
    pub fn rejections(&self) -> &Rejections {
        &self.rejections
    }

    /// Counts so many spans and bytes of a tenant that were refused. Of those that [`push`](Self::push) takes in without some
    /// spans, it does so itself; what was refused whole is for whoever answers, since most of it never comes here.
    pub fn refused(&self, tenant: &TenantId, reason: &str, (spans, bytes): (u64, u64)) {
        // The names that Tempo has, where it has one.
        let reason = reason.to_ascii_lowercase();
        // Of what nobody has read, nobody knows how many there were.
        self.metrics.refused(tenant, &reason, (spans.max(1), bytes));
        let (view, now) = (self.view.load(), self.clock.now());
        // Names that somebody makes up must not take the room of tenants.
        if view.admit(tenant).is_ok() {
            self.rejections
                .count(tenant, now, &reason, (spans.max(1), bytes));
        }
        if let Some(meter) = self.placement.meter() {
            meter.refused(tenant, &view, now, (reason, bytes));
        }
    }

    /// Takes in an encoded `ExportTraceServiceRequest`. When it returns `Ok`, the accepted spans are durable.
    ///
    /// # Errors
    /// When nothing was taken in: the tenant may not write, the bytes are no such request, the rate
    /// is used up, or the journal cannot take more.
    #[tracing::instrument(level = "debug", skip_all, fields(%tenant, bytes = request.len()))]
    pub async fn push(&self, tenant: &TenantId, request: Bytes) -> Result<Accepted, Rejected> {
        let started = Instant::now();
        let accepted = self.push_at(started, tenant, request).await;
        let seconds = started.elapsed().as_secs_f64();
        self.metrics.push_duration.observe(seconds);
        accepted
    }

    /// Refuses a request that is over a limit whatever is in it, before anybody has work with it. It has at least so many bytes.
    ///
    /// # Errors
    /// When the tenant may not write, or has used up its rate.
    pub fn check(&self, tenant: &TenantId, bytes: u64) -> Result<(), Reject> {
        let view = self.received_view()?;
        view.admit_write(tenant)?;
        let now = Instant::now();
        within_rate(tenant, &view, (bytes, bytes.min(1)), |of, amount, rate| {
            self.limiter(of).check(tenant, amount, rate, now)
        })
    }

    async fn push_at(
        &self,
        started: Instant,
        tenant: &TenantId,
        request: Bytes,
    ) -> Result<Accepted, Rejected> {
        let unread = |reject| Rejected { reject, spans: 0 };
        let view = self.received_view().map_err(unread)?;
        view.admit_write(tenant).map_err(unread)?;
        let bytes = request.len() as u64;
        let mut examined = self.examine(tenant, request).await?;
        self.metrics.tenant(tenant).ingress_bytes.inc_by(bytes);
        let spans = examined.found.spans;
        if spans == 0 {
            return Ok(Accepted::default());
        }
        let traces = std::mem::take(&mut examined.verdict.traces);
        let accepted = async {
            // In a cluster, the process that owns the traces checks this limit.
            let is_local = matches!(self.placement, Placement::Local(_));
            if is_local && self.has_too_many_traces(tenant, view.limits(tenant)) {
                return Err(too_many_traces(tenant, &view));
            }
            let charged = bytes.max((bytes + examined.found.overhead() as u64) / FREE_GROWTH);
            self.admit_rate(tenant, &view, (charged, spans), started)?;
            self.append(tenant, &view, examined, bytes).await
        };
        let accepted = accepted.await;
        if !accepted
            .as_ref()
            .is_ok_and(|accepted| accepted.rejected_spans == 0)
        {
            let of_all = accepted.as_ref().err().map(|reject| reject.reason);
            let refused = traces
                .into_iter()
                .filter_map(|(trace, own)| Some((trace, own.or(of_all)?)));
            self.rejections.note(tenant, self.clock.now(), refused);
        }
        accepted.map_err(|reject| Rejected { reject, spans })
    }

    /// Looks at every span. A long request is not looked at by a thread that serves connections.
    async fn examine(&self, tenant: &TenantId, request: Bytes) -> Result<Examined, Rejected> {
        let (live, room) = (self.live(), room(self.placement.max_request_bytes()));
        if request.len() <= LONG_REQUEST_BYTES {
            return examine(live.as_ref(), tenant, request, room);
        }
        let tenant = tenant.clone();
        let work = move || examine(live.as_ref(), &tenant, request, room);
        // The task can only be lost when the runtime is going away.
        tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| {
            let reject = journal_refused(&AppendError::Closed);
            Err(Rejected { reject, spans: 0 })
        })
    }

    /// Whether the tenant may send so many bytes and spans now.
    fn admit_rate(
        &self,
        tenant: &TenantId,
        view: &View,
        (bytes, spans): (u64, u64),
        now: Instant,
    ) -> Result<(), Reject> {
        within_rate(tenant, view, (bytes, spans), |of, amount, rate| {
            let owed = match of {
                Of::Spans => 0,
                Of::Bytes => self.live().map_or(0, |live| live.take_owed(tenant)) / FREE_GROWTH,
            };
            let taken = self.limiter(of).take(tenant, amount, owed, rate, now);
            if taken.is_err() && of == Of::Bytes {
                self.span_rates.give_back(tenant, spans);
            }
            taken
        })
    }

    fn limiter(&self, of: Of) -> &RateLimiter<TenantId> {
        match of {
            Of::Spans => &self.span_rates,
            Of::Bytes => &self.rates,
        }
    }

    fn has_too_many_traces(&self, tenant: &TenantId, limits: &Limits) -> bool {
        let limit = limits.max_live_traces;
        limit > 0
            && self
                .live()
                .is_some_and(|live| live.traces(tenant) as u64 >= limit)
    }

    /// Where the spans are that this process takes in. Over Kafka they are elsewhere, and limits that depend on them are not known.
    fn live(&self) -> Option<Live> {
        Some(self.placement.local_lanes().own()?.live.clone())
    }

    /// Has what is left of a request of so many bytes written down.
    async fn append(
        &self,
        tenant: &TenantId,
        view: &View,
        examined: Examined,
        bytes: u64,
    ) -> Result<Accepted, Reject> {
        let Examined {
            found,
            verdict,
            body,
        } = examined;
        let (kept, body) = (body.len() as u64, at_face_value(body));
        let route = Route {
            tenant,
            view,
            clock: &*self.clock,
            owner: self,
            metrics: &self.metrics.routing,
        };
        let routed = match found.spans == found.refused {
            true => Ok(PartialSuccess::default()),
            false => self.placement.route(&route, body).await,
        };
        let partial = routed.map_err(|error| match error {
            RouteError::TooManyTraces => too_many_traces(tenant, view),
            RouteError::OutcomeUnknown => journal_refused(&AppendError::Failed(
                "the bucket is not responding".to_owned(),
            )),
            RouteError::Journal(error) => journal_refused(&error),
        })?;
        let rejected_spans = found.spans.min(found.refused + partial.rejected_spans);
        let reasons: Vec<String> = verdict.reason().into_iter().chain(partial.reason).collect();
        let accepted = Accepted {
            accepted_spans: found.spans - rejected_spans,
            rejected_spans,
            reason: (!reasons.is_empty()).then(|| reasons.join("; ")),
        };
        // Only now: a sender that is told to try again brings the same spans once more.
        let counters = self.metrics.tenant(tenant);
        counters.received_bytes.inc_by(kept);
        counters.received_spans.inc_by(accepted.accepted_spans);
        for (reason, amount) in verdict.refused(bytes.saturating_sub(kept)) {
            self.refused(tenant, reason, amount);
        }
        Ok(accepted)
    }
}

/// What there is a rate of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Of {
    Spans,
    Bytes,
}

/// Asks for so many bytes and spans of a tenant's rates, where there are any.
fn within_rate(
    tenant: &TenantId,
    view: &View,
    (bytes, spans): (u64, u64),
    ask: impl Fn(Of, u64, Rate) -> Result<(), RateRefused>,
) -> Result<(), Reject> {
    let limits = view.limits(tenant);
    let rejected = |refused, message| {
        let reject = Reject::new(Code::Exhausted, "RATE_LIMITED", message);
        match refused {
            RateRefused::TooFast if limits.retry_info_enabled => reject.retry_after(RETRY_AFTER),
            RateRefused::TooFast | RateRefused::LargerThanBurst => reject,
        }
    };
    let of_spans = limits.ingestion_span_rate;
    if of_spans > 0 {
        let rate = Rate::new(of_spans, of_spans.saturating_mul(BURST_SECONDS));
        ask(Of::Spans, spans, view.part(limits, rate)).map_err(|refused| {
            let text = format!(
                "RATE_LIMITED: {spans} spans exceed the span rate limit for user {tenant} ({of_spans} spans/s); \
                 send less or raise `ingestion.rate_limit_spans`"
            );
            rejected(refused, text)
        })?;
    }
    let all = limits.ingestion_rate_limit.0;
    let rate = view.part(limits, Rate::new(all, limits.ingestion_burst.0));
    ask(Of::Bytes, bytes, rate)
        .map_err(|refused| rejected(refused, rate_limited(refused, rate, all, bytes, tenant)))
}

fn examine(
    live: Option<&Live>,
    tenant: &TenantId,
    request: Bytes,
    room: usize,
) -> Result<Examined, Rejected> {
    let live = live.filter(|live| live.has_oversized(tenant));
    let is_oversized = |trace| live.is_some_and(|live| live.is_oversized(tenant, trace));
    let mut verdict = Verdict::default();
    let is_none = |why: String| Rejected {
        reject: Reject::new(
            Code::Invalid,
            "REQUEST_MALFORMED",
            format!("request is not an ExportTraceServiceRequest: {why}"),
        ),
        spans: 0,
    };
    let found = scan(&request, |span| verdict.keeps(span, is_oversized))
        .map_err(|malformed| is_none(malformed.to_string()))?;
    if let (0, Some(field)) = (found.spans, found.unknown) {
        return Err(is_none(format!(
            "it has no spans and contains the unknown field {field}"
        )));
    }
    if !found.fits(&request, room) {
        let message = "request has too many spans, events, links or distinct attribute keys to fit into memory; \
            send smaller batches, and put variable data in attribute values, not in attribute keys";
        return Err(Rejected {
            reject: Reject::new(Code::Invalid, "REQUEST_TOO_LARGE", message),
            spans: found.spans,
        });
    }
    let body = match found.refused {
        0 => request,
        all if all == found.spans => Bytes::new(),
        _ => Bytes::from(found.reframe(&request)),
    };
    Ok(Examined {
        found,
        verdict,
        body,
    })
}

/// Pieces and copies say at their end what they are billed as. A client that ends its request like that is billed for its length.
fn at_face_value(body: Bytes) -> Bytes {
    let length = body.len() as u64;
    if noted_size(&body) == length {
        return body;
    }
    let mut body = Vec::from(body);
    note_size(&mut body, length);
    body.into()
}

/// Tempo drops spans of further traces after it has acknowledged them; here the request is
/// refused while there are too many traces, and its sender comes again.
fn too_many_traces(tenant: &TenantId, view: &View) -> Reject {
    let limit = view.limits(tenant).max_live_traces;
    let message = format!(
        "tenant `{tenant}` has reached its limit of {limit} live traces; send fewer traces or raise `ingestion.max_traces_per_user`"
    );
    Reject::new(Code::Exhausted, "LIVE_TRACES_EXCEEDED", message).retry_after(RETRY_AFTER)
}

/// Tempo's two texts; programs look for the prefix.
fn rate_limited(
    refused: RateRefused,
    rate: Rate,
    all: u64,
    bytes: u64,
    tenant: &TenantId,
) -> String {
    let Rate {
        per_second,
        largest: burst,
        ..
    } = rate;
    // Where it is shared, the whole of it is told, too.
    let global = if per_second < all { all } else { 0 };
    let limits =
        format!("local: {per_second} bytes/s, global: {global} bytes/s, burst: {burst} bytes");
    match refused {
        RateRefused::LargerThanBurst => format!(
            "RATE_LIMITED: batch size ({bytes} bytes) exceeds ingestion limit ({limits}) for user {tenant}; \
             send smaller batches or raise `ingestion.burst_size_bytes`"
        ),
        RateRefused::TooFast => format!(
            "RATE_LIMITED: ingestion rate limit ({limits}) exceeded while adding {bytes} bytes for user {tenant}; \
             send less or raise `ingestion.rate_limit_bytes`"
        ),
    }
}

fn journal_refused(error: &AppendError) -> Reject {
    let (code, reason) = match error {
        AppendError::TooLarge { .. } | AppendError::Repetitive => {
            return Reject::new(Code::Invalid, "REQUEST_TOO_LARGE", error.to_string());
        }
        AppendError::Busy => (Code::Exhausted, "JOURNAL_BUSY"),
        AppendError::Full => (Code::Unavailable, "JOURNAL_FULL"),
        AppendError::Failed(_) | AppendError::Fenced => (Code::Unavailable, "JOURNAL_FAILED"),
        AppendError::Closed => (Code::Unavailable, "STOPPING"),
    };
    Reject::new(code, reason, error.to_string()).retry_after(RETRY_AFTER)
}

#[cfg(test)]
mod tests;
