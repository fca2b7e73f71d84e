//! The middleware that authenticates and authorises requests to all API services.

mod denial;
mod misplaced_token;
mod recheck;
mod undo;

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
use takt_control_wire::methods::AdminMethod;
use takt_domain::State;
use takt_domain::access::{AccessState, TeamLead};
use takt_http::{BodyError, Peer, read_body};
use takt_kit::token_use::TokenUseRecorder;
use takt_kit::{
    ApiError, BudgetExhausted, Clock, ErrorCode, MemoryBudget, MemoryReservation, Tasks,
};
use takt_log::LogHandle;
use takt_model::{Limits, TenantId};
use takt_oidc::{
    IssuerClient, KEYS_UNAVAILABLE, KeyCache, NullIssuerClient, SignInFlow, keys_unavailable_error,
};
use tonic::Status;
use tonic_types::StatusExt as _;

use super::authenticator::ApiAuthenticator;
use super::authoriser::{
    AuthorisationRequest, Authoriser, CachingAuthoriser, CasbinAuthoriser, RuleEvaluationError,
};
use super::caller::{Caller, GrantExtent, Principal, Role};
use super::rejected_requests::{RejectedRequest, RejectedRequestLog};
use super::request_tenant::{decode_request, tenant_for_audit, tenant_for_authorisation};
use super::rules::{
    MethodAccessRule, PermissionResource, PermissionVerb, RequiredAccess, all_resources,
    permission_rule, resource_name, rule_for,
};
use super::settings::Settings;
use super::team_lead::LeadRequest;
use super::token_usage::store_report;
use crate::errors::read_error_status;
use crate::forward::is_dry_run;
use crate::request::{AS_LEAD, AuditActorName, VisibleTenants};
use denial::reject_moved_overrides;
use recheck::RequestToReauthorise;
use undo::UndoRights;

/// Maximum size of a request body.
pub const MAX_REQUEST_BYTES: usize = 4 << 20;

/// Time limit for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of bytes of a request body that can be read without reserving memory. Nearly every request is smaller.
const SMALL_REQUEST_BYTES: usize = 16 << 10;
/// Memory budget that all requests share for their bytes beyond `SMALL_REQUEST_BYTES`.
const LARGE_REQUESTS_BYTES: usize = 64 << 20;

/// Authenticates and authorises API requests. Cheap to clone.
#[derive(Debug, Clone)]
pub struct AuthGuard(Arc<AuthGuardInner>);

#[derive(Debug)]
struct AuthGuardInner {
    tasks: Tasks,
    large_requests: MemoryBudget,
    log: LogHandle,
    clock: Arc<dyn Clock>,
    authenticator: ApiAuthenticator,
    authoriser: Box<dyn Authoriser>,
    refusals: RejectedRequestLog,
    sign_ins: SignInFlow,
}

/// Details of a request that are recorded if the request is rejected. The guard fills them in during its checks.
#[derive(Debug)]
struct RequestAuditDetails {
    method: AdminMethod,
    actor: String,
    /// Whether the caller was authenticated.
    is_authenticated: bool,
    tenant: Option<TenantId>,
    /// The request and the caller's rights, if the caller may make the request only as a team lead.
    as_lead: Option<(LeadRequest, TeamLead)>,
    /// The caller of an undo whose reverse change is not authorized yet.
    undoing: Option<Caller>,
}

impl RequestAuditDetails {
    fn new(method: AdminMethod) -> Self {
        Self {
            method,
            actor: "unknown".to_owned(),
            is_authenticated: false,
            tenant: None,
            as_lead: None,
            undoing: None,
        }
    }
}

/// An authenticated request to the `/admin/api/v3` or Adaptive Traces HTTP API, before it is translated to gRPC.
#[derive(Debug)]
pub(crate) struct AuthenticatedHttpRequest {
    call: RequestAuditDetails,
    /// The authenticated caller. It is attached to the gRPC requests that the HTTP request becomes, so that the guard
    /// does not repeat the authentication.
    pub(crate) caller: Caller,
}

impl AuthGuard {
    /// Creates the guard, and spawns the task that records when tokens were last used. When `tasks` stop, the guard
    /// ends streaming responses such as watches, so that their clients can reconnect elsewhere.
    ///
    /// # Errors
    /// Fails if the built-in authorisation rules are invalid.
    pub async fn start(
        settings: Settings,
        fetch: Arc<dyn IssuerClient>,
        log: LogHandle,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
        registry: &mut Registry,
    ) -> Result<Self, RuleEvaluationError> {
        let uses = TokenUseRecorder::default();
        let store = {
            let log = log.clone();
            let clock = Arc::clone(&clock);
            move |report| store_report(log.clone(), Arc::clone(&clock), report)
        };
        let reporting = uses.clone().report_periodically(store, tasks.clone());
        tasks.spawn("admin_token_uses", reporting);

        let keys = KeyCache::new(Arc::clone(&fetch), Arc::clone(&clock));
        Ok(Self(Arc::new(AuthGuardInner {
            sign_ins: SignInFlow::new(fetch, settings.sign_in.clone()),
            tasks: tasks.clone(),
            large_requests: MemoryBudget::new(LARGE_REQUESTS_BYTES),
            log,
            authenticator: ApiAuthenticator {
                settings,
                keys,
                clock: Arc::clone(&clock),
                uses,
            },
            clock,
            authoriser: Box::new(CachingAuthoriser::new(CasbinAuthoriser::new().await?)),
            refusals: RejectedRequestLog::register(registry),
        })))
    }

    /// Creates a guard that treats anonymous callers as admins. Use it only for a private control plane, as in tests.
    ///
    /// # Errors
    /// Fails in the same cases as [`AuthGuard::start`].
    pub async fn with_anonymous_admin(
        log: LogHandle,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> Result<Self, RuleEvaluationError> {
        let settings = Settings {
            anonymous: Some(Role::Admin),
            are_traces_public: true,
            ..Settings::default()
        };
        let keys = Arc::new(NullIssuerClient);
        Self::start(settings, keys, log, clock, tasks, &mut Registry::default()).await
    }

    pub(crate) fn rejected_requests(&self) -> &RejectedRequestLog {
        &self.0.refusals
    }

    /// Authenticates and authorises a request, and passes it to `next` with its [`Caller`] attached. Records rejected
    /// requests, including changes that the handler rejects, and dry runs. `base` has the configured limits.
    pub(crate) async fn handle_request(
        self,
        base: Arc<Limits>,
        request: Request,
        next: Next,
    ) -> Response {
        let Some(method) = AdminMethod::of_path(request.uri().path()) else {
            // Never serve a path that has no authorisation rule.
            return Status::unimplemented("unknown API method").into_http();
        };
        let mut call = RequestAuditDetails::new(method);
        // A request that already has a caller comes from this process and is short, so it needs no periodic recheck.
        let is_authenticated = request.extensions().get::<Caller>().is_some();
        let credentials =
            (!is_authenticated).then(|| RequestToReauthorise::from_request(method, &request));
        let (mut request, frame) = match self.authenticate_and_authorise(request, &mut call).await {
            Ok(admitted) => admitted,
            Err((status, reason)) => return self.reject(call, status, reason),
        };
        if let Some((lead_request, lead)) = call.as_lead.take() {
            if let Err(status) = self.check_lead_request(&lead_request, &lead, &base).await {
                return self.reject_with_own_reason(call, status);
            }
            request.extensions_mut().insert(lead);
        }
        if let Some(caller) = call.undoing.take() {
            let frame = frame.clone().unwrap_or_default();
            match Box::pin(self.authorise_undo(&caller, &frame, &base)).await {
                Ok(UndoRights::Role) => {}
                Ok(UndoRights::TeamLead) => {
                    let value = HeaderValue::from_static("true");
                    request.headers_mut().insert(AS_LEAD, value);
                }
                Err(status) => return self.reject_with_own_reason(call, status),
            }
        }
        let response = match credentials {
            None => next.run(request).await,
            Some(credentials) => {
                let credentials = credentials
                    .with_body(frame.clone())
                    .with_caller(request.extensions().get());
                self.serve_while_allowed(credentials, next.run(request))
                    .await
            }
        };
        match Status::from_header_map(response.headers()) {
            Some(status) => self.process_error_response(call, status, frame.as_ref(), response),
            None => {
                if frame.is_some_and(|frame| is_dry_run(method, &frame)) {
                    let dry_run =
                        self.to_rejected_request(call, tonic::Code::Ok, "DRY_RUN".to_owned());
                    self.0.refusals.record_dry_run(dry_run);
                }
                response
            }
        }
    }

    /// Checks a team lead's request against the newest state, because a policy may just have changed.
    async fn check_lead_request(
        &self,
        request: &LeadRequest,
        lead: &TeamLead,
        base: &Limits,
    ) -> Result<(), Status> {
        let state = self.0.log.read_state().await;
        let state = state.map_err(|error| read_error_status(&error))?;
        request.check(lead, &state, base)
    }

    /// Authenticates the caller of an HTTP request that will become a call of the gRPC `method`, before the body is
    /// read. Also checks the caller's permission, unless that depends on a tenant named in the request.
    ///
    /// # Errors
    /// Fails if the caller is not authenticated or not authorised, and records the rejection.
    pub(crate) async fn authenticate_http(
        &self,
        method: AdminMethod,
        headers: &HeaderMap,
        peer: Option<&Peer>,
    ) -> Result<AuthenticatedHttpRequest, Status> {
        let state = self.0.log.local_state();
        let mut call = RequestAuditDetails::new(method);
        let found = self.authenticate(&state, headers, peer, &mut call).await;
        let found = found.and_then(|caller| {
            let rule = rule_for(method);
            if rule.tenant.is_none() {
                self.authorise(&state.access, &caller, rule, None, &mut call)?;
            }
            Ok(caller)
        });
        match found {
            Ok(caller) => Ok(AuthenticatedHttpRequest { call, caller }),
            Err((status, reason)) => {
                self.record_rejection(call, status.code(), reason.to_owned());
                Err(status)
            }
        }
    }

    /// Records the rejection of an HTTP request that could not be translated to a gRPC request.
    pub(crate) fn record_http_rejection(&self, known: AuthenticatedHttpRequest, status: &Status) {
        let reason = status.get_details_error_info().map(|info| info.reason);
        self.record_rejection(known.call, status.code(), reason.unwrap_or_default());
    }

    /// Authenticates and authorises a request, and fills in `call` for the record of rejections. Returns the request
    /// with its caller attached, and a copy of its body unless the method is client-streaming.
    async fn authenticate_and_authorise(
        &self,
        mut request: Request,
        call: &mut RequestAuditDetails,
    ) -> Result<(Request, Option<Bytes>), (Status, &'static str)> {
        let state = self.0.log.local_state();
        let peer = request.extensions().get::<Peer>().cloned();
        // Clients cannot set extensions, so this caller was attached by this process.
        let caller = match request.extensions_mut().remove::<Caller>() {
            Some(known) => {
                (call.actor, call.is_authenticated) = (known.to_string(), true);
                known
            }
            None => {
                let headers = request.headers();
                self.authenticate(&state, headers, peer.as_ref(), call)
                    .await?
            }
        };
        let rule = rule_for(call.method);
        let frame = if takt_log::method_descriptor(call.method).is_client_streaming() {
            None
        } else {
            let (parts, body) = request.into_parts();
            let (frame, reservation) = self.read_body_or_reject(body).await?;
            if has_trailing_bytes(&frame) {
                return Err(malformed_request_error());
            }
            // This precedes the authorisation, whose errors and records name the request's tenant.
            misplaced_token::check_request(call.method, &frame, &state)?;
            request = Request::from_parts(parts, frame.clone().into());
            request.extensions_mut().insert(reservation);
            Some(frame)
        };
        let sees = self.authorise(&state.access, &caller, rule, frame.as_ref(), call)?;
        if call.as_lead.is_some() {
            let value = HeaderValue::from_static("true");
            request.headers_mut().insert(AS_LEAD, value);
        }
        request.extensions_mut().insert(sees);
        request
            .extensions_mut()
            .insert(AuditActorName(caller.to_string()));
        request.extensions_mut().insert(caller);
        Ok((request, frame))
    }

    async fn authenticate(
        &self,
        state: &State,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        call: &mut RequestAuditDetails,
    ) -> Result<Caller, (Status, &'static str)> {
        if rule_for(call.method).required_access == RequiredAccess::Public {
            let caller = Caller {
                principal: Principal::Anonymous,
                address: peer.map(|peer| peer.address),
                grants: Arc::default(),
                lead: None,
            };
            call.actor = caller.to_string();
            return Ok(caller);
        }
        match self
            .0
            .authenticator
            .authenticate(state, headers, peer)
            .await
        {
            Ok(caller) => {
                (call.actor, call.is_authenticated) = (caller.to_string(), true);
                if matches!(
                    caller.principal,
                    Principal::Token(_) | Principal::Oidc { .. }
                ) {
                    let current = self.0.authenticator.settings.freshness.require_current();
                    current.map_err(|error| (error.to_grpc_status(), error.reason))?;
                }
                Ok(caller)
            }
            Err(unknown) => {
                call.actor = unknown.actor;
                let status = match unknown.reason {
                    KEYS_UNAVAILABLE => keys_unavailable_error().to_grpc_status(),
                    _ => unauthenticated_error(),
                };
                Err((status, unknown.reason))
            }
        }
    }

    fn authorise(
        &self,
        access: &AccessState,
        caller: &Caller,
        rule: MethodAccessRule,
        frame: Option<&Bytes>,
        call: &mut RequestAuditDetails,
    ) -> Result<VisibleTenants, (Status, &'static str)> {
        let about = frame.and_then(|frame| tenant_for_authorisation(call.method, frame));
        let named = || tenant_for_audit(call.method, frame?);
        let is_of_tenant = about.is_some();
        call.tenant = about.clone().or_else(named);
        if rule.required_access != RequiredAccess::Authorised
            || self.is_allowed(access, caller, rule, about.clone())?
        {
            return Ok(VisibleTenants::All);
        }
        if call.method == AdminMethod::ResourceUndoChange {
            call.undoing = Some(caller.clone());
            return Ok(VisibleTenants::All);
        }
        if let Some(frame) = frame {
            reject_moved_overrides(call.method, frame)?;
        }
        if let Some((lead, frame)) = caller.lead.as_ref().zip(frame)
            && let Some(request) = LeadRequest::decode(lead, call.method, frame)
        {
            call.as_lead = Some((request, lead.clone()));
            return Ok(VisibleTenants::All);
        }
        if rule.filters_by_tenant
            && !(is_of_tenant && rule.checks_named_tenant)
            && let Some(visible) = self.visible_tenants(access, caller, rule)?
        {
            return Ok(visible);
        }

        let text = self.explain_denial(
            access,
            call.method,
            rule,
            about.as_ref(),
            call.tenant.as_ref(),
        )?;
        let error = ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", text);
        Err((error.to_grpc_status(), error.reason))
    }

    /// Returns the tenants for which the caller has the permission of `rule`, or `None` if there are none.
    fn visible_tenants(
        &self,
        access: &AccessState,
        caller: &Caller,
        rule: MethodAccessRule,
    ) -> Result<Option<VisibleTenants>, (Status, &'static str)> {
        let is_allowed = |caller: &Caller, tenant: &TenantId| {
            self.is_allowed(access, caller, rule, Some(tenant.clone()))
        };

        let grants = caller.grants.iter();
        let of_all = grants.filter(|grant| grant.domain == GrantExtent::EveryTenant);
        let of_all = Caller {
            grants: of_all.cloned().collect(),
            ..caller.clone()
        };
        if is_allowed(
            &of_all.without_restrictions(),
            &TenantId::for_single_tenant_mode(),
        )? {
            // The cost and the traffic of a tenant would reveal the volume of its hidden spans.
            let mut hidden = BTreeSet::new();
            for tenant in of_all.grants.iter().flat_map(|it| &it.restricted_tenants) {
                if !is_allowed(caller, tenant)? {
                    hidden.insert(tenant.clone());
                }
            }
            return Ok(Some(VisibleTenants::AllExcept(hidden)));
        }

        let mut visible = BTreeSet::new();
        for tenant in caller.tenants() {
            if is_allowed(caller, tenant)? {
                visible.insert(tenant.clone());
            }
        }
        Ok((!visible.is_empty()).then_some(VisibleTenants::Only(visible)))
    }

    /// Lists the caller's permissions as `kind:verb`, for the tenant `about`. If `about` is `None`, lists those for the
    /// whole installation.
    ///
    /// # Errors
    /// Fails if the rules cannot be evaluated.
    pub(crate) fn list_permissions(
        &self,
        caller: &Caller,
        about: Option<&TenantId>,
    ) -> Result<Vec<String>, Status> {
        let mut rights = Vec::new();
        for kind in all_resources() {
            for verb in [PermissionVerb::Read, PermissionVerb::Write] {
                if self.has_permission(caller, verb, kind, about)? {
                    rights.push(format!("{}:{}", resource_name(kind), verb.name()));
                }
            }
        }
        Ok(rights)
    }

    /// Returns whether the caller may perform `verb` on resources of `kind` in the tenant `about`. If `about` is
    /// `None`, checks the permission for the whole installation.
    ///
    /// # Errors
    /// Fails if the rules cannot be evaluated.
    pub(crate) fn has_permission(
        &self,
        caller: &Caller,
        verb: PermissionVerb,
        kind: PermissionResource,
        about: Option<&TenantId>,
    ) -> Result<bool, Status> {
        let state = self.0.log.local_state();
        let allowed = self.is_allowed(
            &state.access,
            caller,
            permission_rule(verb, kind),
            about.cloned(),
        );
        allowed.map_err(|(status, _)| status)
    }

    /// Returns the OIDC sign-in options of the console.
    pub(crate) fn sign_in_flow(&self) -> &SignInFlow {
        &self.0.sign_ins
    }

    fn is_allowed(
        &self,
        access: &AccessState,
        caller: &Caller,
        rule: MethodAccessRule,
        tenant: Option<TenantId>,
    ) -> Result<bool, (Status, &'static str)> {
        let request = AuthorisationRequest {
            access_version: access.version(),
            grants: Arc::clone(&caller.grants),
            kind: rule.kind,
            verb: rule.verb,
            tenant,
        };
        self.0.authoriser.is_allowed(&request).map_err(|error| {
            tracing::error!(error = &error as &dyn Error, "{error}");
            let reject = ApiError::new(ErrorCode::Internal, "RULES_BROKEN", error.to_string());
            (reject.to_grpc_status(), "RULES_BROKEN")
        })
    }

    fn reject(&self, call: RequestAuditDetails, status: Status, reason: &str) -> Response {
        self.record_rejection(call, status.code(), reason.to_owned());
        status.into_http()
    }

    fn reject_with_own_reason(&self, call: RequestAuditDetails, status: Status) -> Response {
        let reason = status.get_details_error_info().map(|info| info.reason);
        self.reject(call, status, &reason.unwrap_or_default())
    }

    /// Processes an error that a handler returned. If the handler rejected a change, records the rejection. If the
    /// error is `Internal` and the request body cannot be decoded, responds with a malformed-request error instead.
    fn process_error_response(
        &self,
        call: RequestAuditDetails,
        status: Status,
        frame: Option<&Bytes>,
        response: Response,
    ) -> Response {
        let unread = status.code() == tonic::Code::Internal
            && frame.is_some_and(|frame| decode_request(call.method, frame).is_none());
        if unread {
            let (status, reason) = malformed_request_error();
            return self.reject(call, status, reason);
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
            self.record_rejection(call, status.code(), reason.unwrap_or_default());
        }
        response
    }

    fn record_rejection(&self, call: RequestAuditDetails, code: tonic::Code, reason: String) {
        self.0
            .refusals
            .record(self.to_rejected_request(call, code, reason));
    }

    fn to_rejected_request(
        &self,
        call: RequestAuditDetails,
        code: tonic::Code,
        reason: String,
    ) -> RejectedRequest {
        RejectedRequest {
            at: self.0.clock.now(),
            actor: call.actor,
            is_authenticated: call.is_authenticated,
            method: call.method.path(),
            code,
            reason,
            tenant: call.tenant,
        }
    }
}

impl AuthGuard {
    /// Reads a whole request body, and returns it with the reservation that accounts for its memory.
    pub(crate) async fn read_body_or_reject(
        &self,
        body: axum::body::Body,
    ) -> Result<(Bytes, Arc<MemoryReservation>), (Status, &'static str)> {
        let (code, reason, text) = match self.read_body_within_budget(body).await {
            Ok((body, reservation)) => return Ok((body, Arc::new(reservation))),
            Err(BodyError::TooLarge) => {
                let text =
                    format!("the request is larger than the limit of {MAX_REQUEST_BYTES} bytes");
                (ErrorCode::Exhausted, "REQUEST_TOO_LARGE", text)
            }
            Err(BodyError::NoMemory(_)) => {
                let text = "too many large requests are in progress; try again";
                (ErrorCode::Unavailable, "CONTROL_BUSY", text.to_owned())
            }
            Err(BodyError::TimedOut | BodyError::Broken) => {
                let text = "the request body was incomplete or took too long to arrive";
                (ErrorCode::Invalid, "REQUEST_BROKEN_OFF", text.to_owned())
            }
        };
        Err((ApiError::new(code, reason, text).to_grpc_status(), reason))
    }

    async fn read_body_within_budget(
        &self,
        body: axum::body::Body,
    ) -> Result<(Bytes, MemoryReservation), BodyError<BudgetExhausted>> {
        let mut reservation = self
            .0
            .large_requests
            .reserve(0)
            .map_err(BodyError::NoMemory)?;
        let reserve = |bytes: usize| {
            let large = bytes.saturating_sub(SMALL_REQUEST_BYTES);
            reservation.grow(large - reservation.bytes())
        };
        let body = read_body(body, MAX_REQUEST_BYTES, BODY_TIMEOUT, reserve).await?;
        Ok((body, reservation))
    }
}

/// Returns whether extra bytes follow the first gRPC message in a request body. The handler would ignore those bytes
/// and run, but the guard could not decode such a body to authorise and record the request.
fn has_trailing_bytes(frame: &Bytes) -> bool {
    let length = frame.get(1..5).and_then(|length| length.try_into().ok());
    let length = length.and_then(|length| usize::try_from(u32::from_be_bytes(length)).ok());
    length.is_some_and(|length| frame.len() - 5 > length)
}

fn malformed_request_error() -> (Status, &'static str) {
    let text = "the request body is not a valid message for this method";
    let error = ApiError::new(ErrorCode::Invalid, "REQUEST_MALFORMED", text);
    (error.to_grpc_status(), error.reason)
}

/// Returns the error for missing or invalid credentials. It gives no reason, because that would help an attacker to
/// guess.
fn unauthenticated_error() -> Status {
    let text = "authentication required: send a valid token with `Authorization: Bearer …` or `takt ctl \
     --token-file` (the initial admin token is in `control/admin.token` under `data_dir`)";
    ApiError::new(ErrorCode::Unauthenticated, "UNAUTHENTICATED", text).to_grpc_status()
}
