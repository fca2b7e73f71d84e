//! The middleware that authenticates and authorises requests to all API services.

mod lasting;

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use prometheus_client::registry::Registry;
use takt_domain::access::Access;
use takt_http::{Peer, Unread, read_body};
use takt_kit::{Budget, Clock, Code, Exhausted, Reject, Reservation, Tasks};
use takt_log::Handle;
use takt_model::TenantId;
use takt_oidc::{Fetch, KEYS_UNAVAILABLE, Keys, NoKeys, SignIns, keys_unavailable};
use takt_wire::methods::AdminMethod;
use tonic::Status;
use tonic_types::StatusExt as _;

use super::authoriser::{Authoriser, Casbin, Question, Remembering, Unanswered};
use super::caller::{Caller, Domain, Principal, Role};
use super::identify::Identify;
use super::refusals::{Refusal, Refusals};
use super::rules::{Kind, Rule, Verb, Whom, plain, rule};
use super::settings::Settings;
use super::uses::Uses;
use super::whose::{Requests, RuleError};
use crate::forward::is_dry_run;
use crate::overrides::can_be_limited_to_rules;
use crate::request::{Actor, RULES_ONLY, Sees};
use lasting::Shown;

/// Maximum size of a request body.
pub const MAX_REQUEST_BYTES: usize = 4 << 20;

/// Time limit for receiving a request body.
const BODY_WITHIN: Duration = Duration::from_secs(20);
/// Bytes of each request body that need no memory reservation. Nearly every request is smaller.
const SMALL_REQUEST_BYTES: usize = 16 << 10;
/// Memory budget that all requests share for their bytes beyond `SMALL_REQUEST_BYTES`.
const LARGE_REQUESTS_BYTES: usize = 64 << 20;

/// Authenticates and authorises API requests. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Guard(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    tasks: Tasks,
    large_requests: Budget,
    log: Handle,
    clock: Arc<dyn Clock>,
    identify: Identify,
    authoriser: Box<dyn Authoriser>,
    requests: Requests,
    refusals: Refusals,
    sign_ins: SignIns,
}

/// The built-in authorisation rules are invalid.
#[derive(Debug, thiserror::Error)]
pub enum GuardError {
    #[error(transparent)]
    Rules(#[from] RuleError),
    #[error(transparent)]
    Roles(#[from] Unanswered),
}

/// Details of a request that the guard collects while checking it, in order to record a rejection.
#[derive(Debug)]
struct Call {
    method: AdminMethod,
    actor: String,
    /// Whether the caller was authenticated.
    is_known: bool,
    tenant: Option<TenantId>,
    /// Whether the caller may access only the rules among the tenant's overrides.
    rules_only: bool,
}

impl Call {
    fn of(method: AdminMethod) -> Self {
        Self {
            method,
            actor: "unknown".to_owned(),
            is_known: false,
            tenant: None,
            rules_only: false,
        }
    }
}

/// An authenticated caller of the v3 HTTP API, whose request has not yet been translated to gRPC.
#[derive(Debug)]
pub(crate) struct Known {
    call: Call,
    /// The caller to attach to the resulting gRPC requests, so that the guard does not authenticate it again.
    pub(crate) caller: Caller,
}

impl Guard {
    /// Creates the guard, and spawns the task that records token use. Open-ended streams end when `tasks` stop, and
    /// their clients can then retry on another node or after the restart.
    ///
    /// # Errors
    /// Fails if the built-in authorisation rules are invalid.
    pub async fn start(
        settings: Settings,
        fetch: Arc<dyn Fetch>,
        log: Handle,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
        registry: &mut Registry,
    ) -> Result<Self, GuardError> {
        let uses = Uses::default();
        let writing = uses.clone();
        tasks.spawn(
            "token_uses",
            writing.run(log.clone(), Arc::clone(&clock), tasks.clone()),
        );
        let keys = Keys::new(Arc::clone(&fetch), Arc::clone(&clock));
        Ok(Self(Arc::new(Inner {
            sign_ins: SignIns::new(fetch, settings.sign_in.clone()),
            tasks: tasks.clone(),
            large_requests: Budget::new(LARGE_REQUESTS_BYTES),
            log,
            identify: Identify {
                settings,
                keys,
                clock: Arc::clone(&clock),
                uses,
            },
            clock,
            authoriser: Box::new(Remembering::new(Casbin::new().await?)),
            requests: Requests::describe()?,
            refusals: Refusals::register(registry),
        })))
    }

    /// Creates a guard that treats anonymous callers as admins. Use it only for a private control plane, as in tests.
    ///
    /// # Errors
    /// Fails in the same cases as [`Guard::start`].
    pub async fn open_to_all(
        log: Handle,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> Result<Self, GuardError> {
        let settings = Settings {
            anonymous: Some(Role::Admin),
            ..Settings::default()
        };
        let keys = Arc::new(NoKeys);
        Self::start(settings, keys, log, clock, tasks, &mut Registry::default()).await
    }

    pub(crate) fn refusals(&self) -> &Refusals {
        &self.0.refusals
    }

    /// Runs the middleware: passes an allowed request on with its [`Caller`] attached. Also records dry runs, and
    /// changes that the handler rejects.
    pub(crate) async fn pass(self, request: Request, next: Next) -> Response {
        let Some(method) = AdminMethod::of_path(request.uri().path()) else {
            // Never serve a path that has no authorisation rule.
            return Status::unimplemented("unknown API method").into_http();
        };
        let mut call = Call::of(method);
        // A request that already has a caller comes from this process and is short, so it needs no periodic recheck.
        let is_known = request.extensions().get::<Caller>().is_some();
        let shown = (!is_known).then(|| Shown::of(method, &request));
        let (request, frame) = match self.admit(request, &mut call).await {
            Ok(admitted) => admitted,
            Err((status, reason)) => return self.refuse(call, status, reason),
        };
        let response = match shown {
            None => next.run(request).await,
            Some(shown) => {
                let shown = shown.with(frame.clone());
                self.while_allowed(shown, next.run(request)).await
            }
        };
        match Status::from_header_map(response.headers()) {
            Some(status) => self.refused_inside(call, status, frame.as_ref(), response),
            None => {
                if frame.is_some_and(|frame| is_dry_run(method, &frame)) {
                    let tried = self.refusal(call, tonic::Code::Ok, "DRY_RUN".to_owned());
                    self.0.refusals.tried(tried);
                }
                response
            }
        }
    }

    /// Authenticates a caller of `method` before the request body is read. If the method's rule does not depend on a
    /// tenant, also authorises the caller.
    ///
    /// # Errors
    /// Fails if the caller is not authenticated or not authorised, and records the rejection.
    pub(crate) async fn known(
        &self,
        method: AdminMethod,
        headers: &HeaderMap,
        peer: Option<&Peer>,
    ) -> Result<Known, Status> {
        let state = self.0.log.state();
        let mut call = Call::of(method);
        let found = self.identify(&state.access, headers, peer, &mut call).await;
        let found = found.and_then(|caller| {
            let rule = rule(method);
            if rule.tenant.is_none() {
                self.authorise(&state.access, &caller, rule, None, &mut call)?;
            }
            Ok(caller)
        });
        match found {
            Ok(caller) => Ok(Known { call, caller }),
            Err((status, reason)) => {
                self.record(call, status.code(), reason.to_owned());
                Err(status)
            }
        }
    }

    /// Records the rejection of an HTTP request that could not be translated to a gRPC request.
    pub(crate) fn not_called(&self, known: Known, status: &Status) {
        let reason = status.get_details_error_info().map(|info| info.reason);
        self.record(known.call, status.code(), reason.unwrap_or_default());
    }

    /// Authenticates and authorises a request. Returns it with its caller attached, and its body unless the client
    /// streams messages.
    async fn admit(
        &self,
        mut request: Request,
        call: &mut Call,
    ) -> Result<(Request, Option<Bytes>), (Status, &'static str)> {
        let state = self.0.log.state();
        let peer = request.extensions().get::<Peer>().cloned();
        // Clients cannot set extensions, so this caller was attached by this process.
        let caller = match request.extensions_mut().remove::<Caller>() {
            Some(known) => {
                (call.actor, call.is_known) = (known.to_string(), true);
                known
            }
            None => {
                let headers = request.headers();
                self.identify(&state.access, headers, peer.as_ref(), call)
                    .await?
            }
        };
        let rule = rule(call.method);
        let frame = if self.0.requests.streams(call.method) {
            None
        } else {
            let (parts, body) = request.into_parts();
            let (frame, held) = self.collect(body).await?;
            if has_more_than_one(&frame) {
                return Err(malformed());
            }
            request = Request::from_parts(parts, frame.clone().into());
            request.extensions_mut().insert(held);
            Some(frame)
        };
        let sees = self.authorise(&state.access, &caller, rule, frame.as_ref(), call)?;
        if call.rules_only {
            let value = HeaderValue::from_static("true");
            request.headers_mut().insert(RULES_ONLY, value);
        }
        request.extensions_mut().insert(sees);
        request.extensions_mut().insert(Actor(caller.to_string()));
        request.extensions_mut().insert(caller);
        Ok((request, frame))
    }

    async fn identify(
        &self,
        access: &Access,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        call: &mut Call,
    ) -> Result<Caller, (Status, &'static str)> {
        if rule(call.method).of == Whom::Anybody {
            let caller = Caller {
                principal: Principal::Anonymous,
                address: peer.map(|peer| peer.address),
                grants: Arc::default(),
            };
            call.actor = caller.to_string();
            return Ok(caller);
        }
        match self.0.identify.caller(access, headers, peer).await {
            Ok(caller) => {
                (call.actor, call.is_known) = (caller.to_string(), true);
                Ok(caller)
            }
            Err(unknown) => {
                call.actor = unknown.actor;
                let status = match unknown.reason {
                    KEYS_UNAVAILABLE => keys_unavailable().status(),
                    _ => unauthenticated(),
                };
                Err((status, unknown.reason))
            }
        }
    }

    fn authorise(
        &self,
        access: &Access,
        caller: &Caller,
        rule: Rule,
        frame: Option<&Bytes>,
        call: &mut Call,
    ) -> Result<Sees, (Status, &'static str)> {
        let about = frame.and_then(|frame| self.0.requests.tenant(call.method, frame));
        let named = || self.0.requests.named(call.method, frame?);
        let is_of_tenant = about.is_some();
        call.tenant = about.clone().or_else(named);
        if rule.of != Whom::Allowed || self.may(access, caller, rule, about.clone())? {
            return Ok(Sees::All);
        }
        if is_of_tenant
            && frame.is_some_and(|frame| can_be_limited_to_rules(call.method, frame))
            && self.may(access, caller, plain(rule.verb, Kind::Rules), about)?
        {
            call.rules_only = true;
            return Ok(Sees::All);
        }
        if rule.each {
            let of_all = caller
                .grants
                .iter()
                .filter(|grant| grant.domain == Domain::EveryTenant);
            let of_all = Caller {
                grants: of_all.cloned().collect(),
                ..caller.clone()
            };
            if self.may(access, &of_all, rule, Some(TenantId::single()))? {
                return Ok(Sees::All);
            }
            let mut theirs = BTreeSet::new();
            for tenant in caller.tenants() {
                if self.may(access, caller, rule, Some(tenant.clone()))? {
                    theirs.insert(tenant.clone());
                }
            }
            if !theirs.is_empty() {
                return Ok(Sees::Only(theirs));
            }
        }
        Err((denied(rule, is_of_tenant), "NOT_ALLOWED"))
    }

    /// Lists the caller's permissions as `kind:verb`, for the tenant `about` or, without one, for the installation.
    ///
    /// # Errors
    /// Fails if the rules cannot be evaluated.
    pub(crate) fn rights(
        &self,
        caller: &Caller,
        about: Option<&TenantId>,
    ) -> Result<Vec<String>, Status> {
        let mut rights = Vec::new();
        for kind in Kind::ALL {
            for verb in [Verb::Read, Verb::Write] {
                if self.allows(caller, verb, kind, about)? {
                    rights.push(format!("{}:{}", kind.name(), verb.name()));
                }
            }
        }
        Ok(rights)
    }

    /// Returns whether the caller has a permission for the tenant `about` or, without one, for the installation.
    ///
    /// # Errors
    /// Fails if the rules cannot be evaluated.
    pub(crate) fn allows(
        &self,
        caller: &Caller,
        verb: Verb,
        kind: Kind,
        about: Option<&TenantId>,
    ) -> Result<bool, Status> {
        let state = self.0.log.state();
        let allowed = self.may(&state.access, caller, plain(verb, kind), about.cloned());
        allowed.map_err(|(status, _)| status)
    }

    /// Returns the OIDC sign-in options of the console.
    pub(crate) fn sign_ins(&self) -> &SignIns {
        &self.0.sign_ins
    }

    fn may(
        &self,
        access: &Access,
        caller: &Caller,
        rule: Rule,
        about: Option<TenantId>,
    ) -> Result<bool, (Status, &'static str)> {
        let question = Question {
            since: access.version(),
            grants: Arc::clone(&caller.grants),
            kind: rule.kind,
            verb: rule.verb,
            about,
        };
        self.0.authoriser.may(&question).map_err(|error| {
            tracing::error!(error = &error as &dyn Error, "{error}");
            let reject = Reject::new(Code::Internal, "RULES_BROKEN", error.to_string());
            (reject.status(), "RULES_BROKEN")
        })
    }

    fn refuse(&self, call: Call, status: Status, reason: &str) -> Response {
        self.record(call, status.code(), reason.to_owned());
        status.into_http()
    }

    /// Handles an error from a handler, and records it if it rejects a change. Turns the internal error for an
    /// undecodable request into a client error.
    fn refused_inside(
        &self,
        call: Call,
        status: Status,
        frame: Option<&Bytes>,
        response: Response,
    ) -> Response {
        let unread = status.code() == tonic::Code::Internal
            && frame.is_some_and(|frame| self.0.requests.read(call.method, frame).is_none());
        if unread {
            let (status, reason) = malformed();
            return self.refuse(call, status, reason);
        }
        let refusal = match status.code() {
            tonic::Code::InvalidArgument
            | tonic::Code::FailedPrecondition
            | tonic::Code::NotFound
            | tonic::Code::AlreadyExists
            | tonic::Code::OutOfRange
            | tonic::Code::PermissionDenied
            | tonic::Code::Unauthenticated
            | tonic::Code::ResourceExhausted => call.method.mutates(),
            tonic::Code::Ok
            | tonic::Code::Cancelled
            | tonic::Code::Unknown
            | tonic::Code::DeadlineExceeded
            | tonic::Code::Aborted
            | tonic::Code::Unimplemented
            | tonic::Code::Internal
            | tonic::Code::Unavailable
            | tonic::Code::DataLoss => false,
        };
        if refusal {
            let reason = status.get_details_error_info().map(|info| info.reason);
            self.record(call, status.code(), reason.unwrap_or_default());
        }
        response
    }

    fn record(&self, call: Call, code: tonic::Code, reason: String) {
        self.0.refusals.record(self.refusal(call, code, reason));
    }

    fn refusal(&self, call: Call, code: tonic::Code, reason: String) -> Refusal {
        Refusal {
            at: self.0.clock.now(),
            actor: call.actor,
            is_known: call.is_known,
            method: call.method.path(),
            code,
            reason,
            tenant: call.tenant,
        }
    }
}

impl Guard {
    /// Reads a whole request body, and returns it with the reservation that accounts for its memory.
    pub(crate) async fn collect(
        &self,
        body: axum::body::Body,
    ) -> Result<(Bytes, Arc<Reservation>), (Status, &'static str)> {
        let (code, reason, text) = match self.collected(body).await {
            Ok((body, held)) => return Ok((body, Arc::new(held))),
            Err(Unread::TooLarge) => {
                let text =
                    format!("the request is larger than the limit of {MAX_REQUEST_BYTES} bytes");
                (Code::Exhausted, "REQUEST_TOO_LARGE", text)
            }
            Err(Unread::Held(_)) => {
                let text = "too many large requests are in progress; try again";
                (Code::Unavailable, "CONTROL_BUSY", text.to_owned())
            }
            Err(Unread::Slow | Unread::Broken) => {
                let text = "the request body was incomplete or took too long to arrive";
                (Code::Invalid, "REQUEST_BROKEN_OFF", text.to_owned())
            }
        };
        Err((Reject::new(code, reason, text).status(), reason))
    }

    async fn collected(
        &self,
        body: axum::body::Body,
    ) -> Result<(Bytes, Reservation), Unread<Exhausted>> {
        let mut held = self.0.large_requests.reserve(0).map_err(Unread::Held)?;
        let hold = |bytes: usize| {
            let large = bytes.saturating_sub(SMALL_REQUEST_BYTES);
            held.grow(large - held.bytes())
        };
        let body = read_body(body, MAX_REQUEST_BYTES, BODY_WITHIN, hold).await?;
        Ok((body, held))
    }
}

/// Returns whether extra bytes follow the first gRPC message. The handler would ignore them, but the code that
/// authorises and records the request could not decode such a body.
fn has_more_than_one(frame: &Bytes) -> bool {
    let length = frame.get(1..5).and_then(|length| length.try_into().ok());
    let length = length.and_then(|length| usize::try_from(u32::from_be_bytes(length)).ok());
    length.is_some_and(|length| frame.len() - 5 > length)
}

fn malformed() -> (Status, &'static str) {
    let text = "the request body is not a valid message for this method";
    let reject = Reject::new(Code::Invalid, "REQUEST_MALFORMED", text);
    (reject.status(), reject.reason)
}

/// Returns the same error for every authentication failure, because details would help an attacker to guess.
fn unauthenticated() -> Status {
    let text = "authentication required: send a valid token with `Authorization: Bearer …` or `takt ctl \
     --token-file` (the initial admin token is in `control/admin.token` under `data_dir`)";
    Reject::new(Code::Unauthenticated, "UNAUTHENTICATED", text).status()
}

fn denied(rule: Rule, is_of_tenant: bool) -> Status {
    let (verb, kind) = (rule.verb.name(), rule.kind.name());
    let own = match rule.tenant {
        Some("scope.user_configurable") if !is_of_tenant => {
            "; to change a tenant's own settings, use the scope `user_configurable` (`--user-configurable`)"
        }
        Some(_) | None => "",
    };
    let text = format!("your token does not allow you to {verb} {kind} here{own}");
    Reject::new(Code::Denied, "NOT_ALLOWED", text).status()
}
