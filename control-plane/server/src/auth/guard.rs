//! One layer around all services.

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

/// The longest request there may be.
pub const MAX_REQUEST_BYTES: usize = 4 << 20;

/// How long one may take to come.
const BODY_WITHIN: Duration = Duration::from_secs(20);
/// What nobody has to wait for memory for: nearly every request is shorter.
const SMALL_REQUEST_BYTES: usize = 16 << 10;
/// What the others may take together, beyond that.
const LARGE_REQUESTS_BYTES: usize = 64 << 20;

/// Lets calls in, or not. Cheap to clone.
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

/// The rules of the program are broken.
#[derive(Debug, thiserror::Error)]
pub enum GuardError {
    #[error(transparent)]
    Rules(#[from] RuleError),
    #[error(transparent)]
    Roles(#[from] Unanswered),
}

/// A call on its way in.
#[derive(Debug)]
struct Call {
    method: AdminMethod,
    actor: String,
    /// Whether that is somebody we know.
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

/// Somebody we know, about to call a method in another form than the contract's.
#[derive(Debug)]
pub(crate) struct Known {
    call: Call,
    /// To be put into the calls that come of it: it is not asked for again.
    pub(crate) caller: Caller,
}

impl Guard {
    /// Streams end when `tasks` stop: whoever asks again is answered by another node, or after the start.
    ///
    /// # Errors
    /// When the rules that are part of the program make no sense.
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

    /// Everybody may do everything: for a control plane nobody else can reach, as in tests.
    ///
    /// # Errors
    /// As [`Guard::start`].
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

    /// The layer: a call that may be made goes on with its [`Caller`]; what a handler then refuses is
    /// recorded, too.
    pub(crate) async fn pass(self, request: Request, next: Next) -> Response {
        let Some(method) = AdminMethod::of_path(request.uri().path()) else {
            // Nothing is served here that has no rule.
            return Status::unimplemented("unknown API method").into_http();
        };
        let mut call = Call::of(method);
        // A caller who is known already is within the process, and soon done.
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

    /// Who is about to call `method`, before anything of what they send is read. Where no tenant is part of
    /// the question, whether they may is answered here, too.
    ///
    /// # Errors
    /// A refusal, recorded.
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

    /// What they sent could not become a call.
    pub(crate) fn not_called(&self, known: Known, status: &Status) {
        let reason = status.get_details_error_info().map(|info| info.reason);
        self.record(known.call, status.code(), reason.unwrap_or_default());
    }

    /// The request, with its caller in it, and its bytes if it is a single one.
    async fn admit(
        &self,
        mut request: Request,
        call: &mut Call,
    ) -> Result<(Request, Option<Bytes>), (Status, &'static str)> {
        let state = self.0.log.state();
        let peer = request.extensions().get::<Peer>().cloned();
        // Only this process can have put it there.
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

    /// What somebody may do, as `kind:verb`: to the whole installation, or where it is about a tenant.
    ///
    /// # Errors
    /// When the rules cannot be evaluated.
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

    /// Whether somebody may do something to the whole installation, or where it is about a tenant.
    ///
    /// # Errors
    /// When the rules cannot be evaluated.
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

    /// With whom people can sign in.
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

    /// What a handler said no to. A request it could not even read is the caller's fault.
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
    /// All of a body, and what its memory is held by.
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

/// Whether something follows the one message of a call. The handler would pass over it, and who checks and records the call
/// could not read it.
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

/// The same for everybody: what exactly was wrong would tell guessers something.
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
