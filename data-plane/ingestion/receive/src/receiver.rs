//! The steps that all transports share: authenticate, read, decompress, convert to OTLP, apply attribute
//! rules, and push the spans.
//!
//! For billing, the bytes of a request count as received or as rejected, and those of a partly
//! accepted request are divided. A request does not count at all if it has no spans or an unknown
//! content type, or if its sender is not authorized for the tenant. If another cell rejects a
//! forwarded request, that cell counts it.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use http_body::Body;
use prometheus_client::registry::Registry;
use takt_attribute_rules::Rewriter;
use takt_cells::{CELL_REFUSED, CellRouter, FROM_CELL};
use takt_distributor::{Distributor, PushError, PushResponse, RejectedSpanCount};
use takt_formats::{Format, ZipkinOptions};
use takt_gateway::{AuthorizedCaller, Gateway};
use takt_http::{Acceptor, BodyError, Peer, read_body};
use takt_kit::fair_budget::TenantBudgetHandle;
use takt_kit::{ApiError, Clock, FairBudget, FairPool, FairReservation, PoolShare};
use takt_model::TenantId;
use takt_policy::enforced_attribute::EnforcedAttribute;
use takt_policy::scope::Scope;
use takt_trace::encode::{from_otlp_json, repair_json};
use tokio::time::Instant;

use crate::attribute_rules::{RuleThreads, apply_rules, rewriter_for, without_quotes};
use crate::encoding::Encoding;
use crate::error::ReceiveError;
use crate::forward::{FORWARDED, Forwarders};
use crate::metrics::Metrics;
use crate::misdirected::RecentMisdirectedRequests;
use crate::other_cells::CellSenders;
use crate::settings::Settings;
use crate::span_estimate::{SentBody, SpanEstimator};
use crate::stamps::SenderAttributeKeys;
use crate::tenant::tenant_from_headers;
use crate::{BodyFormat, Transport};

/// If a request takes this long to arrive, its credentials are checked again, because they may have been revoked.
const REAUTH_AFTER: Duration = Duration::from_secs(1);

/// Requests up to this many bytes skip the early rate limit check, and are checked only after their body is read.
/// Reading the body keeps an HTTP/1.1 connection reusable, and lets Takt count the spans of a rejected request.
const RATE_PRECHECK_MIN_BYTES: u64 = 16 << 10;

/// Assumed maximum ratio between the size of a JSON, Jaeger or Zipkin request and its size as OTLP protobuf. Rate
/// limits charge the OTLP size, so the early rate check divides the request's length by this ratio.
const MAX_SIZE_RATIO: u64 = 16;

/// Maximum number of characters in a conversion error, which may quote the request.
const MAX_REASON_CHARS: usize = 300;

/// Extra bytes to reserve when converting OTLP/JSON. Replacing invalid text makes both the JSON and the resulting
/// protobuf longer, by at most this much in total.
const MAX_REPAIR_GROWTH: usize = 64 << 10;

/// The state that all receivers share: limits, metrics and the distributor. Clones share it.
#[derive(Debug, Clone)]
pub struct Receiver(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    settings: Settings,
    deps: ReceiverDeps,
    in_flight: FairBudget,
    /// The threads that decompress and convert requests. Small requests can take long there.
    conversions: FairPool,
    metrics: Metrics,
    misdirections: RecentMisdirectedRequests,
    span_estimator: SpanEstimator,
    rule_threads: RuleThreads,
}

/// The dependencies of a receiver.
#[derive(Debug)]
pub struct ReceiverDeps {
    pub gateway: Gateway,
    pub distributor: Arc<Distributor>,
    pub cells: CellRouter,
    pub cell_senders: CellSenders,
    pub forwarders: Forwarders,
    pub clock: Arc<dyn Clock>,
}

/// The authenticated sender of a request: its tenant, its permissions, and the resource attributes that its spans must
/// have.
#[derive(Debug)]
pub(crate) struct AuthenticatedSender {
    account: Arc<TenantBudgetHandle>,
    admitted: AuthorizedCaller,
    /// The number of stamps that come from the token. The sender's attributes follow them.
    token_stamps: usize,
    form: BodyFormat,
    /// Whether another cell (a separate Takt deployment) has forwarded the request.
    is_cell: bool,
    /// Whether the request is a copy from a forwarder.
    is_copy: bool,
    authenticated_at: Instant,
}

/// Cap on the size that a request claims to have, so that false claims cannot overflow the counters of rejected bytes.
const MAX_DECLARED_BYTES: u64 = 1 << 30;

/// The tenant and size of a request as far as they are known, for counting it if it is rejected.
#[derive(Debug, Default)]
pub(crate) struct RequestAccounting {
    /// The tenant whose counters include the rejection. Set only once the sender is authorized for that tenant.
    tenant: Option<TenantId>,
    spans: u64,
    /// The best known size: first the declared length, then the bytes received, and finally the size as OTLP protobuf.
    bytes: u64,
    /// The body as it was sent, or as its headers declare it.
    body: Option<SentBody>,
    pub(crate) is_read: bool,
}

impl RequestAccounting {
    pub(crate) fn from_body(body: &impl Body) -> Self {
        Self {
            bytes: body.size_hint().lower().min(MAX_DECLARED_BYTES),
            is_read: body.is_end_stream(),
            ..Self::default()
        }
    }

    /// Records the format and compression that the headers declare, before the body is read.
    pub(crate) fn declare_body(&mut self, format: BodyFormat, encoding: Encoding) {
        self.body = Some(SentBody {
            format,
            encoding,
            bytes: self.bytes,
        });
    }
}

/// A request as OTLP protobuf, with its memory reservation.
#[derive(Debug)]
struct OtlpRequest {
    request: Bytes,
    reservation: FairReservation,
}

/// A completely received request, still compressed, with its reservation of the in-flight memory budget.
#[derive(Debug)]
pub(crate) struct RawRequest {
    pub(crate) transport: Transport,
    pub(crate) sender: AuthenticatedSender,
    pub(crate) encoding: Encoding,
    pub(crate) body: Bytes,
    pub(crate) reservation: FairReservation,
}

impl Receiver {
    /// Creates a receiver and registers its metrics.
    #[must_use]
    pub fn new(settings: Settings, deps: ReceiverDeps, registry: &mut Registry) -> Self {
        let most = settings.max_in_flight_bytes;
        // With several tenants, reserve part of the budget so that one sender cannot use all of it.
        let reserve = if settings.multitenancy { most / 4 } else { 0 };
        let in_flight = FairBudget::new(most, reserve);
        Self(Arc::new(Inner {
            rule_threads: RuleThreads::new(settings.multitenancy),
            metrics: Metrics::register(registry, in_flight.clone()),
            conversions: FairPool::new(settings.conversion_threads),
            settings,
            deps,
            in_flight,
            misdirections: RecentMisdirectedRequests::default(),
            span_estimator: SpanEstimator::default(),
        }))
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Returns whether senders must authenticate.
    #[must_use]
    pub fn requires_auth(&self) -> bool {
        self.0.deps.gateway.requires_auth()
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    pub(crate) fn misdirected_requests(&self) -> &RecentMisdirectedRequests {
        &self.0.misdirections
    }

    /// Authenticates a request, checks that it may write spans, and determines its tenant.
    pub(crate) async fn authenticate(
        &self,
        headers: &mut HeaderMap,
        peer: &Peer,
        form: BodyFormat,
        sent: &mut RequestAccounting,
    ) -> Result<AuthenticatedSender, ReceiveError> {
        let gateway = &self.0.deps.gateway;
        let admitted = gateway.admit(headers, Some(peer), Scope::TracesWrite);
        let mut admitted = admitted.await.map_err(auth_error)?;
        let tenant = tenant_from_headers(headers, self.settings().multitenancy)?;
        sent.tenant = Some(tenant.clone());
        let is_cell = headers.contains_key(FROM_CELL);
        // The first Takt installation has already recorded the original sender. The attributes that a token sets
        // (stamps) take precedence in any case.
        // A client can send these headers too, and can therefore forge the sender's attributes.
        let keys = match is_cell || headers.contains_key(FORWARDED) {
            true => &SenderAttributeKeys::default(),
            false => &self.settings().sender_keys,
        };
        let token_stamps = admitted.stamps.len();
        for stamp in keys.sender_attributes(headers, peer) {
            if admitted.stamps.iter().all(|it| it.key != stamp.key) {
                admitted.stamps.push(stamp);
            }
        }
        let account = self
            .0
            .in_flight
            .register_active_tenant(tenant, admitted.credential);
        Ok(AuthenticatedSender {
            account,
            admitted,
            token_stamps,
            form,
            is_cell,
            is_copy: headers.contains_key(FORWARDED),
            authenticated_at: Instant::now(),
        })
    }

    pub(crate) fn tls(&self, transport: Transport) -> Option<&Acceptor> {
        let settings = self.settings();
        match transport {
            Transport::Grpc | Transport::Http => settings.tls.as_ref(),
            Transport::JaegerGrpc | Transport::JaegerHttp => settings.jaeger_tls.as_ref(),
            Transport::Zipkin => settings.zipkin_tls.as_ref(),
            _ => None,
        }
    }

    /// Returns the maximum size of a request after decompression. Jaeger and Zipkin have a lower limit, because each
    /// byte takes several times longer to process than in OTLP.
    fn max_decompressed_bytes(&self, form: BodyFormat) -> usize {
        match form {
            BodyFormat::Protobuf | BodyFormat::Json => self.settings().max_decompressed_bytes,
            BodyFormat::Other(_) => self.settings().max_decompressed_bytes / 4,
        }
    }

    /// Reads a request body, and returns it with its memory reservation. The body may have `max_request_bytes`, plus
    /// `framing` bytes for a protocol's prefix. Records the size in `sent`.
    pub(crate) async fn read_body(
        &self,
        sender: &AuthenticatedSender,
        body: impl Body<Data = Bytes>,
        framing: usize,
        sent: &mut RequestAccounting,
    ) -> Result<(Bytes, FairReservation), ReceiveError> {
        let settings = self.settings();
        let mut held = sender.account.new_reservation();
        let (max, key) = match self.max_decompressed_bytes(sender.form) {
            max if max <= settings.max_request_bytes => (max, "max_decompressed_bytes"),
            _ => (settings.max_request_bytes, "max_request_bytes"),
        };
        let limit = max.saturating_add(framing);
        // Reject a body whose declared length is too large without reading it.
        let declared = body.size_hint().lower();
        sent.bytes = declared
            .saturating_sub(framing as u64)
            .min(MAX_DECLARED_BYTES);
        if declared > limit as u64 {
            return Err(ReceiveError::TooLarge { limit: max, key });
        }
        self.precheck_rate_limits(sender, declared)?;
        let hold = |bytes: usize| {
            sent.bytes = sent.bytes.max(bytes.saturating_sub(framing) as u64);
            held.grow(bytes - held.bytes())
        };
        let read = read_body(body, limit, settings.read_timeout, hold).await;
        let bytes = read.map_err(|why| match why {
            BodyError::TooLarge => ReceiveError::TooLarge { limit: max, key },
            BodyError::TimedOut => ReceiveError::Slow {
                seconds: settings.read_timeout.as_secs(),
            },
            BodyError::Broken => ReceiveError::ConnectionLost,
            BodyError::NoMemory(refused) => ReceiveError::Busy(refused),
        })?;
        sent.is_read = true;
        if sender.authenticated_at.elapsed() >= REAUTH_AFTER {
            let checked = self.0.deps.gateway.recheck_access(&sender.admitted).await;
            checked.map_err(auth_error)?;
        }
        Ok((bytes, held))
    }

    /// Rejects a request early if its length alone shows that it exceeds a rate limit, before it is read or
    /// decompressed.
    fn precheck_rate_limits(
        &self,
        sender: &AuthenticatedSender,
        length: u64,
    ) -> Result<(), ReceiveError> {
        let ReceiverDeps {
            gateway,
            cells,
            distributor,
            ..
        } = &self.0.deps;
        if length <= RATE_PRECHECK_MIN_BYTES {
            return Ok(());
        }
        let tenant = sender.account.tenant();
        let least = match sender.form {
            // Allow for incompressible data, which compression makes slightly longer.
            BodyFormat::Protobuf => length.saturating_sub(length / 16 + 64),
            BodyFormat::Json | BodyFormat::Other(_) => length / MAX_SIZE_RATIO,
        };
        let checked = gateway.check_byte_rate_limit(&sender.admitted, tenant, least);
        let checked = checked.and_then(|()| match cells.write_target(tenant, sender.is_cell)? {
            Some(_) => Ok(()),
            None => distributor.precheck_write(tenant, least),
        });
        checked.map_err(ReceiveError::Rejected)
    }

    /// Decompresses and converts a request, and pushes its spans. When this returns `Ok`, the accepted spans are
    /// durable.
    pub(crate) async fn ingest(
        &self,
        arrived: RawRequest,
        sent: &mut RequestAccounting,
    ) -> Result<PushResponse, ReceiveError> {
        let tenant = arrived.sender.account.tenant().clone();
        let body = SentBody {
            format: arrived.sender.form,
            encoding: arrived.encoding,
            bytes: arrived.body.len() as u64,
        };
        sent.body = Some(body);

        let pushed = self.convert_and_push(arrived, sent).await;
        let spans = match &pushed {
            Ok(response) => response.accepted_spans + response.rejected_spans,
            Err(_) => sent.spans,
        };
        self.0.span_estimator.measure(&tenant, body, spans);
        pushed
    }

    /// Converts a request to OTLP protobuf. If the tenant has attribute rules, no value may escape them:
    /// an error does not quote the request, and bytes are not encoded as Base64.
    async fn convert(
        &self,
        arrived: RawRequest,
        has_rules: bool,
    ) -> Result<OtlpRequest, ReceiveError> {
        let limit = self.max_decompressed_bytes(arrived.sender.form);
        let options = ZipkinOptions {
            now: self.0.deps.clock.now(),
            parse_string_tags: self.settings().parse_string_tags,
            keep_bytes: has_rules,
        };
        let account = &arrived.sender.account;
        let conversions = &self.0.conversions;
        let share = conversions.share(account.tenant(), account.credential());
        decode_to_otlp(&share, arrived, limit, options, !has_rules).await
    }

    /// Applies attribute rules when one of the sender's threads is free. Returns the new request and its memory.
    async fn rewrite(
        &self,
        sender: &TenantBudgetHandle,
        rewriter: Rewriter,
        protected: Vec<EnforcedAttribute>,
        request: Bytes,
        held: FairReservation,
    ) -> Result<(Bytes, FairReservation), ReceiveError> {
        let (tenant, limit) = (sender.tenant(), self.settings().max_decompressed_bytes);
        let permit = self.0.rule_threads.acquire(sender).await;
        let after = apply_rules(rewriter, protected, request, held, limit, permit).await?;

        self.metrics()
            .count_values_over_budget(tenant, after.values_over_budget);
        Ok((after.request, after.reservation))
    }

    async fn convert_and_push(
        &self,
        mut arrived: RawRequest,
        sent: &mut RequestAccounting,
    ) -> Result<PushResponse, ReceiveError> {
        let (transport, tenant) = (arrived.transport, arrived.sender.account.tenant().clone());
        self.precheck_rate_limits(&arrived.sender, arrived.body.len() as u64)?;
        let AuthenticatedSender {
            is_cell, is_copy, ..
        } = arrived.sender;
        let is_other = matches!(arrived.sender.form, BodyFormat::Other(_));
        let mut admitted = std::mem::take(&mut arrived.sender.admitted);
        let stamps = std::mem::take(&mut admitted.stamps);
        let rewriter = rewriter_for(&self.0.deps.distributor, &tenant)?;
        let account = Arc::clone(&arrived.sender.account);
        let protected = match rewriter {
            Some(_) => stamps[..arrived.sender.token_stamps].to_vec(),
            None => Vec::new(),
        };
        let unpacked = self.convert(arrived, rewriter.is_some()).await?;
        sent.bytes = unpacked.request.len() as u64;
        let max_bytes = self.settings().max_decompressed_bytes;
        let (request, left_out, held) =
            enforce_resource_attributes(unpacked, stamps, max_bytes).await?;
        // The rules run last, because the sender's headers can become attributes too.
        let (request, _held) = match rewriter {
            Some(rewriter) => {
                self.rewrite(&account, rewriter, protected, request, held)
                    .await?
            }
            None => (request, held),
        };
        let bytes = request.len() as u64;
        let charged = self
            .0
            .deps
            .gateway
            .charge_byte_rate_limit(&admitted, &tenant, bytes);
        charged.map_err(ReceiveError::Rejected)?;
        let spans = |tenant| self.metrics().span_counters(transport, tenant);
        match self.push(&tenant, request.clone(), is_cell).await {
            Ok(mut accepted) => {
                if !is_cell {
                    self.0.deps.forwarders.forward(&tenant, &request, is_copy);
                }
                if let Some(ResourceCheckRejections { amount, message }) = left_out {
                    self.0
                        .deps
                        .distributor
                        .count_rejected(&tenant, "resource_denied", amount);
                    accepted.rejected_spans += amount.0;
                    let reasons = accepted.reason.into_iter().chain([message]);
                    accepted.reason = reasons.reduce(|all, one| all + "; " + &one);
                }
                let spans = spans(&tenant);
                spans.accepted.inc_by(accepted.accepted_spans);
                spans.rejected.inc_by(accepted.rejected_spans);
                // Only OTLP can report a partial success. In other protocols, fail the request if all of its spans were
                // rejected.
                match accepted
                    .reason
                    .take_if(|_| accepted.accepted_spans == 0 && is_other)
                {
                    Some(message) => {
                        // The rejected spans are already counted.
                        sent.tenant = None;
                        Err(ReceiveError::AllSpansRejected(message))
                    }
                    None => Ok(accepted),
                }
            }
            Err(refused) => {
                // Without the distributor's count, the spans that were left out are only a part.
                if refused.spans > 0 {
                    sent.spans = refused.spans + left_out.map_or(0, |left_out| left_out.amount.0);
                }
                let error = ReceiveError::Rejected(refused.reject);
                if !transport.should_retry(&error) {
                    spans(&tenant).rejected.inc_by(sent.spans);
                }
                Err(error)
            }
        }
    }

    /// Counts a request that was rejected as a whole.
    pub(crate) fn count_rejected(
        &self,
        transport: Transport,
        refusal: &ReceiveError,
        sent: &RequestAccounting,
    ) {
        let error = refusal.to_api_error();
        let reason = error.reason;
        self.metrics().count_rejected_request(transport, reason);
        tracing::debug!(reason, %refusal, "export request rejected");
        // Another cell counts its own rejections.
        if let Some(tenant) = &sent.tenant
            && !matches!(reason, CELL_REFUSED | crate::error::CELL_RATE_LIMITED)
        {
            let spans = self.rejected_span_count(tenant, refusal, sent);
            let distributor = &self.0.deps.distributor;
            distributor.count_rejected_request(tenant, &error, spans, sent.bytes);
        }
    }

    fn rejected_span_count(
        &self,
        tenant: &TenantId,
        error: &ReceiveError,
        sent: &RequestAccounting,
    ) -> RejectedSpanCount {
        if sent.spans > 0 {
            return RejectedSpanCount::Exact(sent.spans);
        }
        // The size of an invalid or oversized request says little about its spans.
        let may_be_valid = match error {
            ReceiveError::Rejected(error) => error.reason != "REQUEST_MALFORMED",
            ReceiveError::Busy(_) => true,
            _ => false,
        };
        let body = sent.body.filter(|_| may_be_valid);
        let estimate = body.and_then(|body| self.0.span_estimator.estimate(tenant, body));
        estimate.map_or(RejectedSpanCount::Unknown, RejectedSpanCount::Estimated)
    }
}

impl Receiver {
    /// Sends spans to the local distributor, or to the other deployment (cell) that stores the tenant. Then queues a
    /// copy if the tenant is mirrored to a second cell, unless `is_cell` says that the request came from a cell itself.
    async fn push(
        &self,
        tenant: &TenantId,
        request: Bytes,
        is_cell: bool,
    ) -> Result<PushResponse, PushError> {
        let ReceiverDeps {
            cells,
            cell_senders,
            distributor,
            ..
        } = &self.0.deps;
        let cell = cells.write_target(tenant, is_cell);
        let cell = cell.map_err(|reject| PushError { reject, spans: 0 })?;
        let accepted = match cell {
            Some(cell) => {
                cell_senders
                    .forward_to_cell(&cell, tenant, request.clone())
                    .await?
            }
            None => distributor.push(tenant, request.clone()).await?,
        };
        if !is_cell && let Some((cell, fraction)) = cells.mirror_target(tenant) {
            cell_senders.mirror(cell, tenant, fraction, &request);
        }
        Ok(accepted)
    }
}

/// Decompresses a request and converts it to OTLP protobuf, on a thread of `share`. Uncompressed OTLP protobuf is
/// returned unchanged. Each step releases the memory of its input, so that the largest request fits into the budget.
async fn decode_to_otlp(
    share: &PoolShare,
    arrived: RawRequest,
    limit: usize,
    options: ZipkinOptions,
    may_quote: bool,
) -> Result<OtlpRequest, ReceiveError> {
    let RawRequest {
        encoding,
        body,
        mut reservation,
        sender: AuthenticatedSender { form, .. },
        ..
    } = arrived;
    if encoding == Encoding::Identity && form == BodyFormat::Protobuf {
        return Ok(OtlpRequest {
            request: body,
            reservation,
        });
    }
    let convert = move || {
        let plain = encoding.decompress(body, limit, &mut reservation)?;
        shrink_reservation(&mut reservation, plain.len());
        let request = match form {
            BodyFormat::Protobuf => plain,
            BodyFormat::Json => json_to_protobuf(plain, &mut reservation, may_quote)?,
            BodyFormat::Other(format) => {
                convert_to_otlp(format, &plain, options, limit, &mut reservation, may_quote)?
            }
        };
        shrink_reservation(&mut reservation, request.len());
        Ok(OtlpRequest {
            request,
            reservation,
        })
    };
    share.call(convert).await
}

/// Releases all but `bytes` of a reservation.
fn shrink_reservation(reservation: &mut FairReservation, bytes: usize) {
    let excess = reservation.bytes().saturating_sub(bytes);
    reservation.shrink(excess);
}

/// Spans that were rejected because their resource lacks a required attribute value, or cannot be decoded.
#[derive(Debug)]
struct ResourceCheckRejections {
    /// The number of spans, and their size in bytes.
    amount: (u64, u64),
    message: String,
}

/// Sets or checks resource attributes according to the sender's rules in `stamps`, and removes the spans that fail a
/// check. Returns the new request, a summary of any removed spans, and the memory reservation. Fails if the new request
/// could exceed `limit` bytes.
async fn enforce_resource_attributes(
    unpacked: OtlpRequest,
    stamps: Vec<EnforcedAttribute>,
    limit: usize,
) -> Result<(Bytes, Option<ResourceCheckRejections>, FairReservation), ReceiveError> {
    let OtlpRequest {
        request,
        mut reservation,
    } = unpacked;
    if stamps.is_empty() {
        return Ok((request, None, reservation));
    }
    takt_kit::blocking(move || {
        let longest = takt_trace::stamp::max_len_after_enforcement(&request, &stamps);
        if longest > limit {
            return Err(ReceiveError::DecompressedTooLarge { limit });
        }
        reservation.grow(longest).map_err(ReceiveError::Busy)?;
        let stamped = takt_trace::stamp::enforce_required_attributes(&request, &stamps)
            .map_err(ReceiveError::Malformed)?;
        let left_out = (stamped.rejected > 0).then(|| ResourceCheckRejections {
            amount: (stamped.rejected, stamped.rejected_bytes),
            message: resource_rejection_message(&stamps, stamped.rejected),
        });
        Ok((stamped.request.into(), left_out, reservation))
    })
    .await
}

/// Returns the error message for spans that were rejected because their resource lacks a required attribute value, or
/// cannot be decoded.
fn resource_rejection_message(stamps: &[EnforcedAttribute], refused: u64) -> String {
    let strict = stamps.iter().filter(|stamp| !stamp.overwrites);
    let strict =
        strict.map(|stamp| format!("`{}` is `{}`", stamp.key, stamp.values.join("` or `")));
    let all = strict.collect::<Vec<_>>().join(" and ");
    if all.is_empty() {
        return format!("{refused} spans rejected: their resource cannot be decoded");
    }
    format!("{refused} spans rejected: this token may only send spans with a resource whose {all}")
}

/// Converts OTLP/JSON to protobuf, and reserves the memory that the conversion needs.
///
/// If the JSON has invalid text, the converter makes a repaired copy of the JSON. The reservation therefore also covers
/// such a copy during the conversion.
fn json_to_protobuf(
    mut json: Bytes,
    held: &mut FairReservation,
    may_quote: bool,
) -> Result<Bytes, ReceiveError> {
    json = json.slice_ref(takt_formats::strip_bom(&json));
    // The protobuf is not longer than the JSON, unless invalid text has to be repaired.
    held.grow(json.len()).map_err(ReceiveError::Busy)?;
    if held.grow(json.len() + MAX_REPAIR_GROWTH).is_err() {
        // Memory is short. Repairing first takes longer, but frees the original before the protobuf is allocated.
        let repaired = match repair_json(&json) {
            Cow::Owned(copy) => Some(copy),
            Cow::Borrowed(_) => None,
        };
        if let Some(copy) = repaired {
            let growth = copy.len().saturating_sub(json.len());
            held.grow(2 * growth).map_err(ReceiveError::Busy)?;
            json = Bytes::from(copy);
        }
    }
    from_otlp_json(&json)
        .map(Bytes::from)
        .map_err(|error| match may_quote {
            true => ReceiveError::Json(error.to_string()),
            false => ReceiveError::Json(without_quotes(&error.to_string())),
        })
}

/// Converts a Jaeger or Zipkin request to at most `limit` bytes of OTLP, and reserves memory as the result grows.
fn convert_to_otlp(
    format: Format,
    plain: &[u8],
    options: ZipkinOptions,
    limit: usize,
    held: &mut FairReservation,
    may_quote: bool,
) -> Result<Bytes, ReceiveError> {
    let (mut written, mut granted, mut rejection) =
        (0, 0, ReceiveError::DecompressedTooLarge { limit });
    let mut room = |more: usize| {
        written += more;
        if (granted + 1..=limit).contains(&written) {
            let wanted = limit.min(written + written / 4);
            // Reserve twice the size, because the result is copied at the end.
            match held.grow(2 * (wanted - granted)) {
                Ok(()) => granted = wanted,
                Err(refused) => rejection = ReceiveError::Busy(refused),
            }
        }
        written <= granted
    };
    match takt_formats::convert_to_otlp(format, plain, options, &mut room) {
        Ok(request) => Ok(request.into()),
        Err(takt_formats::Error::OutOfMemory) => Err(rejection),
        Err(takt_formats::Error::Otlp) => Err(ReceiveError::Otlp),
        Err(error @ (takt_formats::Error::Json(_) | takt_formats::Error::Thrift(_)))
            if !may_quote =>
        {
            let why = without_quotes(&error.to_string());
            Err(ReceiveError::Untranslatable(format.name(), why))
        }
        Err(error) => {
            let why = error.to_string().chars().take(MAX_REASON_CHARS).collect();
            Err(ReceiveError::Untranslatable(format.name(), why))
        }
    }
}

fn auth_error(reject: ApiError) -> ReceiveError {
    ReceiveError::Rejected(takt_gateway::mask_auth_failure_reason(reject))
}
