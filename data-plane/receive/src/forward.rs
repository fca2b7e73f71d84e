//! Forwarders: copies of what a tenant has sent, for other endpoints of OTLP.
//!
//! Nobody waits for a copy. Each forwarder has a bounded room of which tenants have shares; what finds none, or is not taken within a
//! minute, is dropped and counted.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use http::{HeaderValue, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use reqwest::{Certificate, Client, Url};
use takt_follower::ViewHandle;
use takt_kit::{Backoff, Share, Shares, Tasks};
use takt_model::TenantId;
use takt_sampling::Selector;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::scan::{ScannedSpan, room, scan};
use takt_trace::wire::Malformed;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tonic::Code;

/// On each copy. What comes with it is not forwarded again, so nothing goes round in circles.
pub(crate) const FORWARDED: &str = "takt-forwarded";
const WAITING_BYTES: usize = 64 << 20;
/// Each copy counts as so many bytes at least, which bounds their number.
const LEAST_BYTES: usize = 8 << 10;
/// Requests at once: of a tenant, so that one whose answers are slow leaves turns to the others, and of all.
const OF_A_TENANT: usize = 8;
const UNDER_WAY: usize = 8 * OF_A_TENANT;
/// Copies that are filtered at once; each is decoded for that.
const SELECTING: usize = 8;
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const LONGEST_ANSWER: usize = 64 << 10;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
const RETRY_FOR: Duration = Duration::from_secs(60);
/// So long a process that stops goes on sending.
const LAST_SEND: Duration = Duration::from_secs(3);

/// Where copies go, and which.
#[derive(Debug, Clone)]
pub struct Destination {
    /// Over HTTP, `/v1/traces` is added.
    pub endpoint: Url,
    pub is_grpc: bool,
    pub authorization: Option<HeaderValue>,
    /// Trusted besides those of the system.
    pub authorities: Vec<Certificate>,
    /// A span is sent if each of these says of it what stands beside.
    pub selectors: Vec<(Arc<Selector>, bool)>,
}

/// Those of a process, by their names.
#[derive(Debug, Default)]
pub struct Forwarders {
    queues: BTreeMap<String, Queue>,
    view: ViewHandle,
    outcomes: Outcomes,
}

#[derive(Debug)]
struct Queue {
    room: Shares,
    waiting_bytes: Gauge,
    copies: mpsc::Sender<Copy>,
}

#[derive(Debug)]
struct Copy {
    tenant: TenantId,
    request: Bytes,
    held: Share,
    waiting_bytes: Gauge,
}

struct Forwarder {
    name: String,
    destination: Destination,
    client: Client,
    turns: Semaphore,
    selecting: Semaphore,
    outcomes: Outcomes,
}

#[derive(Debug, Clone, Default)]
struct Outcomes(Family<Outcome, Counter>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Outcome {
    forwarder: String,
    outcome: &'static str,
}

/// Why a copy was not taken, and whether another attempt can help.
type Failure = (String, bool);

impl Forwarders {
    /// They send until `tasks` stop.
    ///
    /// # Errors
    /// When the machine's certificates cannot be read.
    pub fn start(
        destinations: BTreeMap<String, Destination>,
        view: ViewHandle,
        tasks: &Tasks,
        registry: &mut Registry,
    ) -> reqwest::Result<Self> {
        let (outcomes, mut queues) = (Outcomes::default(), BTreeMap::new());
        registry.register("takt_forwarder_requests", "Forwarded requests by outcome: `sent`, `failed`, `dropped` (queue full), `copy` (already a forwarded copy, so skipped) or `unknown` (no such forwarder)", outcomes.0.clone());
        let waiting = Family::<[(&str, String); 1], Gauge>::default();
        registry.register(
            "takt_forwarder_waiting_bytes",
            "Bytes of requests queued for a forwarder",
            waiting.clone(),
        );
        for (name, destination) in destinations {
            let client = Client::builder()
                .redirect(reqwest::redirect::Policy::none())
                .timeout(ANSWER_WITHIN);
            let client = client.tls_certs_merge(destination.authorities.clone());
            let client = if destination.is_grpc {
                client.http2_prior_knowledge()
            } else {
                client
            };
            let (sender, copies) = mpsc::channel(WAITING_BYTES / LEAST_BYTES);
            let queue = Queue {
                room: Shares::new(WAITING_BYTES, WAITING_BYTES / 4),
                waiting_bytes: waiting.get_or_create_owned(&[("forwarder", name.clone())]),
                copies: sender,
            };
            queues.insert(name.clone(), queue);
            let (turns, outcomes) = (Semaphore::new(UNDER_WAY), outcomes.clone());
            let forwarder = Forwarder {
                name,
                destination,
                client: client.build()?,
                turns,
                selecting: Semaphore::new(SELECTING),
                outcomes,
            };
            tasks.spawn("forwarder", forwarder.run(copies, tasks.clone()));
        }
        Ok(Self {
            queues,
            view,
            outcomes,
        })
    }

    /// Hands a request that was taken in to those that its tenant's override names.
    pub(crate) fn forward(&self, tenant: &TenantId, request: &Bytes, is_copy: bool) {
        for name in &self.view.load().limits(tenant).forwarders {
            let Some(queue) = self.queues.get(name) else {
                self.outcomes.fail(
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
            if !queue.offer(tenant, request) {
                self.outcomes
                    .fail(name, "dropped", tenant, "the forwarder's queue is full");
            }
        }
    }
}

impl Queue {
    /// Whether there was room.
    fn offer(&self, tenant: &TenantId, request: &Bytes) -> bool {
        let mut held = self.room.enter(tenant.clone(), None).share();
        held.grow(request.len().max(LEAST_BYTES)).is_ok() && {
            let copy = Copy {
                tenant: tenant.clone(),
                request: request.clone(),
                held,
                waiting_bytes: self.waiting_bytes.clone(),
            };
            copy.waiting_bytes.inc_by(copy.bytes());
            self.copies.try_send(copy).is_ok()
        }
    }
}

impl Copy {
    fn bytes(&self) -> i64 {
        i64::try_from(self.held.bytes()).unwrap_or(i64::MAX)
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        self.waiting_bytes.dec_by(self.bytes());
    }
}

impl Forwarder {
    async fn run(self, mut copies: mpsc::Receiver<Copy>, tasks: Tasks) -> Result<(), Infallible> {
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
                    let own = own.or_insert_with(|| Arc::new(Semaphore::new(OF_A_TENANT)));
                    sending.push(self.deliver(copy, Arc::clone(own)));
                }
                () = tasks.stopped() => break,
            }
        }
        let _or_lost = timeout(LAST_SEND, sending.by_ref().count()).await;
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

    /// A turn is not held between attempts: a tenant who is refused there keeps nobody waiting.
    async fn deliver(&self, mut copy: Copy, own_turns: Arc<Semaphore>) {
        let mut why =
            "the forwarder was busy with other requests for a minute, so this request was not sent"
                .to_owned();
        let outcome = timeout(RETRY_FOR, async {
            // Its share is for one of the two: as it came, or as it is sent.
            let request = match self.select(std::mem::take(&mut copy.request)).await {
                Ok(request) => request?,
                Err(malformed) => {
                    why = malformed.to_string();
                    return Some(false);
                }
            };
            let body = self.framed(request);
            let mut backoff = BACKOFF;
            let attempt = || async {
                let _turn = own_turns.acquire().await;
                self.attempt(&copy.tenant, body.clone()).await
            };
            while let Err((now, can_help)) = attempt().await {
                why = now;
                if !can_help {
                    return Some(false);
                }
                backoff.wait().await;
            }
            Some(true)
        });
        match outcome.await {
            Ok(None) => {}
            Ok(Some(true)) => _ = self.outcomes.count(&self.name, "sent"),
            Ok(Some(false)) | Err(_) => {
                self.outcomes.fail(&self.name, "failed", &copy.tenant, &why)
            }
        }
    }

    async fn select(&self, request: Bytes) -> Result<Option<Bytes>, Malformed> {
        let selectors = self.destination.selectors.clone();
        let _turn = self.selecting.acquire().await;
        takt_kit::blocking(move || selected(request, &selectors)).await
    }

    /// A message of gRPC has a flag for compression and its length before it.
    fn framed(&self, request: Bytes) -> Bytes {
        if !self.destination.is_grpc {
            return request;
        }
        let length = u32::try_from(request.len()).unwrap_or(u32::MAX);
        [&[0][..], &length.to_be_bytes(), &request].concat().into()
    }

    async fn attempt(&self, tenant: &TenantId, body: Bytes) -> Result<(), Failure> {
        let Destination {
            endpoint,
            is_grpc,
            authorization,
            ..
        } = &self.destination;
        let _turn = self.turns.acquire().await;
        let base = endpoint.as_str().trim_end_matches('/');
        let at = |path, kind| {
            self.client
                .post(format!("{base}{path}"))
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
        let answer = request
            .send()
            .await
            .map_err(|error| (takt_kit::cause(&error), true))?;
        let (head, body) = http::Response::from(answer).into_parts();
        if !head.status.is_success() {
            use StatusCode as Http;
            let passing = [
                Http::TOO_MANY_REQUESTS,
                Http::BAD_GATEWAY,
                Http::SERVICE_UNAVAILABLE,
                Http::GATEWAY_TIMEOUT,
            ];
            return Err((head.status.to_string(), passing.contains(&head.status)));
        }
        let body = Limited::new(body, LONGEST_ANSWER).collect().await;
        if !is_grpc {
            return Ok(());
        }
        let body = body.map_err(|error| (error.to_string(), true))?;
        let status = tonic::Status::from_header_map(body.trailers().unwrap_or(&head.headers));
        let status = status
            .unwrap_or_else(|| tonic::Status::unknown("the response is not a valid gRPC response"));
        let passing = [
            Code::Unavailable,
            Code::ResourceExhausted,
            Code::Aborted,
            Code::DeadlineExceeded,
            Code::Cancelled,
        ];
        match status.code() {
            Code::Ok => Ok(()),
            code => Err((
                format!("{code:?}: {}", status.message()),
                passing.contains(&code),
            )),
        }
    }
}

/// The spans that are to be sent, if there are any. Those that were refused here for what they are, are not.
fn selected(
    request: Bytes,
    selectors: &[(Arc<Selector>, bool)],
) -> Result<Option<Bytes>, Malformed> {
    let is_whole =
        |it: &ScannedSpan| it.malformed.is_none() && it.trace_id.is_some() && it.span_id.is_some();
    let request = match part(request, is_whole)? {
        Some(request) if !selectors.is_empty() => request,
        all => return Ok(all),
    };
    let (mut columns, limits) = (
        SpanColumns::default(),
        DecodeLimits {
            max_attribute_bytes: 0,
        },
    );
    Decoder::default().append_within(&mut columns, &request, &limits, room(WAITING_BYTES))?;
    let mut verdicts = vec![true; columns.len()];
    for (selector, wanted) in selectors {
        for (verdict, holds) in verdicts.iter_mut().zip(selector.rows(&columns)) {
            *verdict &= holds == *wanted;
        }
    }
    let mut verdicts = verdicts.into_iter();
    part(request, |_| verdicts.next() == Some(true))
}

/// The spans for which `keep` says so, asked in their order. Nothing if there are none.
fn part(
    request: Bytes,
    keep: impl FnMut(&ScannedSpan) -> bool,
) -> Result<Option<Bytes>, Malformed> {
    let found = scan(&request, keep)?;
    Ok(match found.refused {
        all if all == found.spans => None,
        0 => Some(request),
        _ => Some(found.reframe(&request).into()),
    })
}

impl Outcomes {
    /// How many there were before.
    fn count(&self, forwarder: &str, outcome: &'static str) -> u64 {
        let forwarder = forwarder.to_owned();
        self.0.get_or_create(&Outcome { forwarder, outcome }).inc()
    }

    fn fail(&self, forwarder: &str, outcome: &'static str, tenant: &TenantId, why: &str) {
        if (self.count(forwarder, outcome) + 1).is_power_of_two() {
            tracing::warn!(forwarder, %tenant, why, "forwarding spans failed; `takt_forwarder_requests_total` counts every failure");
        }
    }
}
