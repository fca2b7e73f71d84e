//! Registration of gRPC handlers, and the `AdminCallContext` through which they read and change the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request as HttpRequest;
use axum::routing::post;
use futures::Stream;
use prost::encoding::{WireType, decode_key, decode_varint};
use sha2::{Digest as _, Sha256};
use takt_control_wire::methods::{AdminMethod, MethodRequest};
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::TeamLead;
use takt_domain::licences::TrustAnchors;
use takt_domain::{Command, CommandFingerprint, CommandId, Event, State};
use takt_kit::{Clock, Problems, ReadCaller};
use takt_log::{LogHandle, Proposal};
use takt_model::{BlockFormat, Limits, Revision, UnixNano};
use takt_views::Views;
use tonic::server::Grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;
use uuid::Uuid;

use crate::auth::Caller;
use crate::effects::ProposedChange;
use crate::errors::{
    invalid_argument, invalid_field, propose_error_status, read_error_status, resource_gone_error,
};
use crate::request::{
    AS_LEAD, AuditActorName, VisibleTenants, new_uuid, split_principal_and_address,
};
use crate::skipped_items::SkippedItemCounter;
use crate::{DecisionReader, PolicyRecommender, RetentionPreviewer, TrafficReader};

/// The state and settings that all handlers share. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct HandlerState {
    pub(crate) log: LogHandle,
    pub(crate) views: Views,
    pub(crate) clock: Arc<dyn Clock>,
    /// The limits from this process's configuration. They apply where no override is set.
    pub(crate) base_limits: Arc<Limits>,
    /// The keys that are trusted to sign licences.
    pub(crate) trust: Arc<TrustAnchors>,
    pub(crate) skipped_items: SkippedItemCounter,
    pub(crate) validate_query: QueryValidator,
    pub(crate) validate_policy: PolicyValidator,
    pub(crate) advisor: PolicyRecommender,
    pub(crate) decisions: DecisionReader,
    pub(crate) retention: Option<RetentionPreviewer>,
    /// `None` if no data plane is attached.
    pub(crate) redaction_criteria: Option<Arc<dyn crate::RedactionCriteriaStore>>,
    /// `None` if no data plane is attached.
    pub(crate) traffic: Option<TrafficReader>,
    /// `None` if no data plane is attached.
    pub(crate) volume: Option<Arc<dyn crate::VolumeReader>>,
    /// `None` if no data plane is attached.
    pub(crate) rule_preview: Option<Arc<dyn crate::RulePreviewer>>,
    /// `None` if no data plane is attached.
    pub(crate) queries: Option<Arc<dyn crate::QueryLogReader>>,
    pub(crate) problems: Problems,
    /// Whether `storage.read_only` is set.
    pub(crate) is_read_only: bool,
    pub(crate) cells: Arc<CellNames>,
    pub(crate) default_block_format: BlockFormat,
    /// Whether multi-tenancy is enabled. If not, all spans belong to [`takt_model::TenantId::SINGLE`].
    pub(crate) multitenancy: bool,
}

/// Names of this installation and of the other installations (*cells*) to which tenants can be routed.
#[derive(Debug, Default)]
pub(crate) struct CellNames {
    pub(crate) own: Option<String>,
    pub(crate) others: BTreeSet<String>,
}

/// Validates a TraceQL query that selects traces. The binary supplies it, because the control plane has no TraceQL
/// parser.
pub type QueryValidator = fn(&str) -> Result<(), String>;
/// Validates the queries and conditions in a sampling policy.
pub type PolicyValidator = fn(&takt_domain::policies::Spec) -> Result<(), String>;

/// Builds the router that maps the path of each gRPC method to its handler.
#[derive(Debug)]
pub(crate) struct HandlerRegistry {
    shared: HandlerState,
    router: Router,
}

impl HandlerRegistry {
    pub(crate) fn new(shared: &HandlerState) -> Self {
        Self {
            shared: shared.clone(),
            router: Routes::default().into_axum_router(),
        }
    }

    /// Registers the handler of a unary method. The request type determines the method.
    pub(crate) fn add_unary<R: MethodRequest, A>(
        &mut self,
        answer: impl Fn(AdminCallContext, R) -> A + Clone + Send + Sync + 'static,
    ) where
        A: Future<Output = Result<R::Response, Status>> + Send + 'static,
    {
        let shared = self.shared.clone();
        let serve = service_fn(move |request: Request<R>| {
            let future = AdminCallContext::from_request(&shared, request)
                .map(|(call, request)| answer(call, request));
            async { Ok::<_, Status>(Response::new(future?.await?)) }
        });
        self.route(R::METHOD, move |request: HttpRequest| async move {
            let mut grpc = Grpc::new(ProstCodec::<R::Response, R>::default());
            grpc.unary(serve, request).await
        });
    }

    /// Registers the handler of a server-streaming method. The request type determines the method.
    pub(crate) fn add_streaming<R: MethodRequest, A, S>(
        &mut self,
        answer: impl Fn(AdminCallContext, R) -> A + Clone + Send + Sync + 'static,
    ) where
        A: Future<Output = Result<S, Status>> + Send + 'static,
        S: Stream<Item = Result<R::Response, Status>> + Send + 'static,
    {
        let shared = self.shared.clone();
        let serve = service_fn(move |request: Request<R>| {
            let future = AdminCallContext::from_request(&shared, request)
                .map(|(call, request)| answer(call, request));
            async { Ok::<_, Status>(Response::new(future?.await?)) }
        });
        self.route(R::METHOD, move |request: HttpRequest| async move {
            let mut grpc = Grpc::new(ProstCodec::<R::Response, R>::default());
            grpc.server_streaming(serve, request).await
        });
    }

    fn route<A>(
        &mut self,
        method: AdminMethod,
        serve: impl FnOnce(HttpRequest) -> A + Clone + Send + Sync + 'static,
    ) where
        A: Future<Output = http::Response<tonic::body::Body>> + Send + 'static,
    {
        let router = std::mem::take(&mut self.router);
        self.router = router.route(method.path(), post(serve));
    }

    pub(crate) fn into_routes(self) -> Routes {
        self.router.into()
    }
}

/// The context of one request: its caller, its change options (such as a dry run) and the shared state.
#[derive(derive_more::Debug)]
pub(crate) struct AdminCallContext {
    pub(crate) shared: HandlerState,
    /// The tenants that the caller may see in a list.
    pub(crate) visible_tenants: VisibleTenants,
    /// Whether the caller may make this request only as a team lead. Unlike `lead`, it is also set after forwarding.
    pub(crate) is_lead: bool,
    /// Set if the caller may make this request only as a team lead. A read must then omit what the lead may not see.
    pub(crate) lead: Option<TeamLead>,
    /// The caller, or `None` if the request did not pass through this node's authentication middleware.
    pub(crate) caller: Option<Caller>,
    /// The request's headers and connection, from which the data plane finds the caller's rights.
    #[debug(skip)]
    pub(crate) headers: http::HeaderMap,
    pub(crate) peer: Option<takt_http::Peer>,
    /// The ID of the command. Some resources, such as credits, take the ID of the command that creates them.
    pub(crate) command: CommandId,
    pub(crate) dry_run: bool,
    if_match: Option<Revision>,
    actor: String,
    fingerprint: Option<CommandFingerprint>,
}

/// The result of a command or a dry run.
#[derive(Debug)]
pub(crate) struct ChangeResult {
    /// The command's revision and events, for the API response. It is always `Some`, to fit the responses' optional
    /// field.
    pub(crate) outcome: Option<wire::Outcome>,
    /// Whether the request was a retry of a command that had already been applied.
    pub(crate) repeated: bool,
    /// The events that the command produced. `outcome` contains the same events in API form.
    pub(crate) events: Vec<Event>,
    /// The state after the change, or a newer one. For a dry run, the state that the change would produce.
    pub(crate) state: Arc<State>,
}

impl AdminCallContext {
    fn from_request<R: MethodRequest>(
        shared: &HandlerState,
        request: Request<R>,
    ) -> Result<(Self, R), Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        // A request without an actor comes from this process, and has bypassed the guard.
        let actor = extensions.remove::<AuditActorName>();
        let actor = actor.map_or_else(|| "takt".to_owned(), |AuditActorName(actor)| actor);
        let change = request.change();
        let call = Self {
            command: parse_command_id(&change.command_id, shared.clock.as_ref())?,
            dry_run: change.dry_run,
            if_match: change.if_match.map(Revision),
            fingerprint: request_fingerprint(&actor, &request),
            actor,
            visible_tenants: extensions.remove().unwrap_or_default(),
            is_lead: metadata.contains_key(AS_LEAD),
            lead: extensions.remove(),
            caller: extensions.remove(),
            headers: metadata.into_headers(),
            peer: extensions.remove(),
            shared: shared.clone(),
        };
        Ok((call, request))
    }

    /// Returns the caller as the query log records it.
    pub(crate) fn read_caller(&self) -> ReadCaller {
        let (principal, address) = split_principal_and_address(&self.actor);
        ReadCaller {
            name: principal.to_owned(),
            address: address.parse().ok(),
        }
    }

    pub(crate) fn now(&self) -> UnixNano {
        self.shared.clock.now()
    }

    /// Returns the state, including every change that was acknowledged before this call (a linearizable read).
    ///
    /// # Errors
    /// Fails if the log cannot confirm that the state is current.
    pub(crate) async fn read_state(&self) -> Result<Arc<State>, Status> {
        let state = self.shared.log.read_state().await;
        state.map_err(|error| read_error_status(&error))
    }

    /// Runs a command that creates or adds to a resource. Returns the command's outcome, and the resource that `find`
    /// looks up in the resulting state.
    ///
    /// # Errors
    /// Fails in the same cases as [`AdminCallContext::execute`]. Also fails if the request sets `if_match`, or if the
    /// request is a retry and the resource no longer exists.
    pub(crate) async fn execute_create<T>(
        &self,
        command: impl Into<Command>,
        find: impl FnOnce(&State) -> Option<T>,
    ) -> Result<(Option<wire::Outcome>, Option<T>), Status> {
        let changed = self.forbid_if_match()?.execute(command).await?;
        let made = find(&changed.state);
        if changed.repeated && made.is_none() {
            return Err(resource_gone_error());
        }
        Ok((changed.outcome, made))
    }

    /// Returns the version that the resource must have for the change to apply.
    pub(crate) fn expected_version(&self) -> Option<Revision> {
        self.if_match
    }

    /// Proposes a command to the control log, or only evaluates it if the request is a dry run.
    ///
    /// # Errors
    /// Fails with a stable reason code if the command is rejected or the log is unavailable.
    pub(crate) async fn execute(
        &self,
        command: impl Into<Command>,
    ) -> Result<ChangeResult, Status> {
        self.propose(self.command, command.into()).await
    }

    /// Runs a command. Returns its outcome, and the resource that `find` looks up in the resulting state, if it exists.
    ///
    /// # Errors
    /// Fails in the same cases as [`AdminCallContext::execute`].
    pub(crate) async fn execute_and_get<T>(
        &self,
        command: impl Into<Command>,
        find: impl FnOnce(&State) -> Option<T>,
    ) -> Result<(Option<wire::Outcome>, Option<T>), Status> {
        let changed = self.execute(command).await?;
        Ok((changed.outcome, find(&changed.state)))
    }

    /// Checks that the request does not set `if_match`, the version that a resource must have for a change to apply.
    /// Use this for commands that change no versioned resource, such as creations.
    ///
    /// # Errors
    /// Fails if the request sets `if_match`.
    pub(crate) fn forbid_if_match(&self) -> Result<&Self, Status> {
        if self.if_match.is_none() {
            return Ok(self);
        }
        let text = "this request does not change a versioned resource; omit `if_match`";
        Err(invalid_field("change.if_match", "IF_MATCH_UNFIT", text))
    }

    /// Runs a further command for the same request, with a new command ID.
    ///
    /// # Errors
    /// Fails in the same cases as [`AdminCallContext::execute`].
    pub(crate) async fn execute_follow_up(
        &self,
        command: impl Into<Command>,
    ) -> Result<ChangeResult, Status> {
        let id = CommandId(new_uuid(self.shared.clock.as_ref()));
        self.propose(id, command.into()).await
    }

    async fn propose(&self, id: CommandId, command: Command) -> Result<ChangeResult, Status> {
        // Without multi-tenancy, users should not have to create the only tenant before they can configure it.
        let is_setting = matches!(
            command,
            Command::Overrides(_) | Command::Rules(_) | Command::Policy(_)
        );
        let command = match is_setting && !self.shared.multitenancy {
            true => Command::WithSingleTenant {
                command: Box::new(command),
                block_format: self.shared.default_block_format,
            },
            false => command,
        };
        let proposal = Proposal {
            id,
            actor: self.actor.clone(),
            fingerprint: self.fingerprint,
            command,
            dry_run: self.dry_run,
        };
        let before = self.shared.log.local_state();
        let answer = self.shared.log.propose(proposal).await;
        let answer = answer.map_err(|error| propose_error_status(&error))?;

        let mut warnings = Vec::new();
        if self.dry_run {
            let change = ProposedChange {
                before: &before,
                after: &answer.state,
                events: &answer.events,
            };
            warnings = Box::pin(change.warnings(&self.shared)).await;
        }
        Ok(ChangeResult {
            outcome: Some(wire::Outcome {
                revision: answer.revision.0,
                dry_run: self.dry_run,
                events: takt_log::events_to_wire(&answer.events),
                repeated: answer.repeated,
                sentences: answer.events.iter().map(ToString::to_string).collect(),
                warnings,
            }),
            repeated: answer.repeated,
            events: answer.events,
            state: answer.state,
        })
    }
}

/// Hashes the caller's name, the method and the request, so that the log can tell a retry from a different request
/// with the same command ID. Returns `None` for a method that changes nothing.
fn request_fingerprint<R: MethodRequest>(actor: &str, request: &R) -> Option<CommandFingerprint> {
    if !R::METHOD.mutates() {
        return None;
    }
    // A retry may come from another address.
    let (principal, _) = split_principal_and_address(actor);
    let mut digest = Sha256::new();
    for part in [principal, R::METHOD.path()] {
        digest.update(part.len().to_be_bytes());
        digest.update(part);
    }
    digest.update(strip_change_options(&request.encode_to_vec()));
    digest
        .finalize()
        .first_chunk()
        .copied()
        .map(CommandFingerprint)
}

/// Returns an encoded request without its field number 1. That field contains the command ID and the change options,
/// and those may differ when a request is retried.
fn strip_change_options(encoded: &[u8]) -> &[u8] {
    let mut rest = encoded;
    let is_first = matches!(decode_key(&mut rest), Ok((1, WireType::LengthDelimited)));
    let length = decode_varint(&mut rest).ok().filter(|_| is_first);
    let length = length.and_then(|length| usize::try_from(length).ok());
    length
        .and_then(|length| rest.get(length..))
        .unwrap_or(encoded)
}

fn parse_command_id(text: &str, clock: &dyn Clock) -> Result<CommandId, Status> {
    if text.is_empty() {
        return Ok(CommandId(new_uuid(clock)));
    }
    let id = Uuid::parse_str(text).ok().map(CommandId);
    id.filter(|id| !id.is_internal()).ok_or_else(|| {
        let message = format!("`{text:.64}` is not a valid command id; send a random UUID");
        invalid_argument("COMMAND_ID_INVALID", message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retry_is_known_by_who_asks_and_what_for_and_not_by_how() {
        let delete = |change, name: &str| wire::DeleteTokenRequest {
            change: Some(change),
            name: name.into(),
        };
        let plain = wire::Change::default;
        let first = request_fingerprint("token:ci@10.0.0.1", &delete(plain(), "old"));
        let careful = wire::Change {
            command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".into(),
            if_match: Some(7),
            dry_run: true,
        };
        assert_eq!(
            first,
            request_fingerprint("token:ci@::1", &delete(careful, "old"))
        );
        let revoke = wire::RevokeTokenRequest {
            change: Some(plain()),
            name: "old".into(),
            ..wire::RevokeTokenRequest::default()
        };
        for other in [
            request_fingerprint("token:cd@10.0.0.1", &delete(plain(), "old")),
            request_fingerprint("token:ci@10.0.0.1", &delete(plain(), "new")),
            request_fingerprint("token:ci@10.0.0.1", &revoke),
        ] {
            assert_ne!(first, other);
        }
    }
}
