//! How the methods of the services are served: a request, and what answers it.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request as HttpRequest;
use axum::routing::post;
use futures::Stream;
use prost::encoding::{WireType, decode_key, decode_varint};
use sha2::{Digest as _, Sha256};
use takt_domain::licences::Trust;
use takt_domain::{Command, CommandId, Event, Fingerprint, State};
use takt_kit::{Clock, Problems};
use takt_log::{Handle, Proposal};
use takt_model::{BlockFormat, Limits, Revision, UnixNano};
use takt_views::Views;
use takt_wire::methods::{AdminMethod, MethodRequest};
use takt_wire::takt::admin::v1 as wire;
use tonic::server::Grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;
use uuid::Uuid;

use crate::auth::Caller;
use crate::left_out::LeftOut;
use crate::refusal::{gone_since, invalid, invalid_field, proposing, reading};
use crate::request::{Actor, RULES_ONLY, Sees, fresh, split_actor};
use crate::{Advisor, RetentionPreview};

/// What all methods answer from. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Shared {
    pub(crate) log: Handle,
    pub(crate) views: Views,
    pub(crate) clock: Arc<dyn Clock>,
    /// Where the defaults layer starts.
    pub(crate) base: Arc<Limits>,
    /// Whose licences to believe.
    pub(crate) trust: Arc<Trust>,
    pub(crate) left_out: LeftOut,
    pub(crate) queries: CheckQuery,
    pub(crate) policies: CheckPolicy,
    pub(crate) advisor: Advisor,
    pub(crate) retention: Option<RetentionPreview>,
    pub(crate) problems: Problems,
    /// Whether `storage.read_only` is set.
    pub(crate) is_read_only: bool,
    pub(crate) cells: Arc<Cells>,
    pub(crate) default_block_format: BlockFormat,
    /// Whether spans are kept apart by tenant; if not, all are of [`takt_model::TenantId::SINGLE`].
    pub(crate) multitenancy: bool,
}

/// The cells that can serve tenants, by name; without others they are not told apart.
#[derive(Debug, Default)]
pub(crate) struct Cells {
    pub(crate) own: Option<String>,
    pub(crate) others: BTreeSet<String>,
}

/// Says what is wrong with a query that should select traces. The control plane knows no TraceQL.
pub type CheckQuery = fn(&str) -> Result<(), String>;
/// The same for the queries and conditions in a sampling policy.
pub type CheckPolicy = fn(&takt_domain::policies::Spec) -> Result<(), String>;

/// The methods that are served, each at its path.
#[derive(Debug)]
pub(crate) struct Methods {
    shared: Shared,
    router: Router,
}

impl Methods {
    pub(crate) fn new(shared: &Shared) -> Self {
        Self {
            shared: shared.clone(),
            router: Routes::default().into_axum_router(),
        }
    }

    /// Serves a method that is answered with one message.
    pub(crate) fn on<R: MethodRequest, A>(
        &mut self,
        answer: impl Fn(Call, R) -> A + Clone + Send + Sync + 'static,
    ) where
        A: Future<Output = Result<R::Response, Status>> + Send + 'static,
    {
        let shared = self.shared.clone();
        let serve = service_fn(move |request: Request<R>| {
            let answering = Call::of(&shared, request).map(|(call, request)| answer(call, request));
            async { Ok::<_, Status>(Response::new(answering?.await?)) }
        });
        self.route(R::METHOD, move |request: HttpRequest| async move {
            let mut grpc = Grpc::new(ProstCodec::<R::Response, R>::default());
            grpc.unary(serve, request).await
        });
    }

    /// Serves a method that is answered with a stream.
    pub(crate) fn on_stream<R: MethodRequest, A, S>(
        &mut self,
        answer: impl Fn(Call, R) -> A + Clone + Send + Sync + 'static,
    ) where
        A: Future<Output = Result<S, Status>> + Send + 'static,
        S: Stream<Item = Result<R::Response, Status>> + Send + 'static,
    {
        let shared = self.shared.clone();
        let serve = service_fn(move |request: Request<R>| {
            let answering = Call::of(&shared, request).map(|(call, request)| answer(call, request));
            async { Ok::<_, Status>(Response::new(answering?.await?)) }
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

/// Somebody's call: who asks, how what they ask for is to be carried out, and what there is to answer from.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) shared: Shared,
    /// Whose things a list shows.
    pub(crate) sees: Sees,
    /// Whether the response must omit all overrides except the rules.
    pub(crate) rules_only: bool,
    /// Who was let in by the guard of this node.
    pub(crate) caller: Option<Caller>,
    /// Names the command, and what the command makes.
    pub(crate) command: CommandId,
    pub(crate) dry_run: bool,
    if_match: Option<Revision>,
    actor: String,
    fingerprint: Option<Fingerprint>,
}

/// A change, carried out or tried.
#[derive(Debug)]
pub(crate) struct Changed {
    /// Of every change there is one; it is optional as in the responses.
    pub(crate) outcome: Option<wire::Outcome>,
    /// It was carried out before, when the same command came for the first time.
    pub(crate) repeated: bool,
    /// What it came to, as in the outcome.
    pub(crate) decided: Vec<Event>,
    /// As it stands after the change; on a dry run, as it would stand.
    pub(crate) state: Arc<State>,
}

impl Call {
    fn of<R: MethodRequest>(shared: &Shared, request: Request<R>) -> Result<(Self, R), Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        // Calls within the process come past the guard; they are our own.
        let actor = extensions.remove::<Actor>();
        let actor = actor.map_or_else(|| "takt".to_owned(), |Actor(actor)| actor);
        let change = request.change();
        let call = Self {
            command: command_id(&change.command_id, shared.clock.as_ref())?,
            dry_run: change.dry_run,
            if_match: change.if_match.map(Revision),
            fingerprint: fingerprint(&actor, &request),
            actor,
            sees: extensions.remove().unwrap_or_default(),
            rules_only: metadata.contains_key(RULES_ONLY),
            caller: extensions.remove(),
            shared: shared.clone(),
        };
        Ok((call, request))
    }

    pub(crate) fn now(&self) -> UnixNano {
        self.shared.clock.now()
    }

    /// The state, with everything acknowledged before this call in it.
    ///
    /// # Errors
    /// When nobody can make sure that it is current.
    pub(crate) async fn read(&self) -> Result<Arc<State>, Status> {
        let state = self.shared.log.read().await;
        state.map_err(|error| reading(&error))
    }

    /// Makes something, or adds to what is there, and shows how it stands then.
    ///
    /// # Errors
    /// As [`Call::change`], and when it was made long ago and is gone.
    pub(crate) async fn make<T>(
        &self,
        command: impl Into<Command>,
        find: impl FnOnce(&State) -> Option<T>,
    ) -> Result<(Option<wire::Outcome>, Option<T>), Status> {
        let changed = self.unversioned()?.change(command).await?;
        let made = find(&changed.state);
        if changed.repeated && made.is_none() {
            return Err(gone_since());
        }
        Ok((changed.outcome, made))
    }

    /// The version that what is changed must have.
    pub(crate) fn if_match(&self) -> Option<Revision> {
        self.if_match
    }

    /// Carries out what was asked for, or tries it.
    ///
    /// # Errors
    /// A status with a stable reason: a rule said no, or the log cannot answer.
    pub(crate) async fn change(&self, command: impl Into<Command>) -> Result<Changed, Status> {
        self.propose(self.command, command.into()).await
    }

    /// The same, and how the thing stands then that it is about: `None` if it is gone.
    ///
    /// # Errors
    /// As [`Call::change`].
    pub(crate) async fn change_one<T>(
        &self,
        command: impl Into<Command>,
        find: impl FnOnce(&State) -> Option<T>,
    ) -> Result<(Option<wire::Outcome>, Option<T>), Status> {
        let changed = self.change(command).await?;
        Ok((changed.outcome, find(&changed.state)))
    }

    /// Of a change of what has no version to be matched: something is made, or added to what is there.
    ///
    /// # Errors
    /// When a version is asked for nevertheless.
    pub(crate) fn unversioned(&self) -> Result<&Self, Status> {
        if self.if_match.is_none() {
            return Ok(self);
        }
        let text = "this request does not change a versioned resource; omit `if_match`";
        Err(invalid_field("change.if_match", "IF_MATCH_UNFIT", text))
    }

    /// Carries out what follows from a command, under an id of its own.
    ///
    /// # Errors
    /// As [`Call::change`].
    pub(crate) async fn follow_up(&self, command: impl Into<Command>) -> Result<Changed, Status> {
        let id = CommandId(fresh(self.shared.clock.as_ref()));
        self.propose(id, command.into()).await
    }

    async fn propose(&self, id: CommandId, command: Command) -> Result<Changed, Status> {
        let proposal = Proposal {
            id,
            actor: self.actor.clone(),
            fingerprint: self.fingerprint,
            command,
            dry_run: self.dry_run,
        };
        let answer = self.shared.log.propose(proposal).await;
        let answer = answer.map_err(|error| proposing(&error))?;
        Ok(Changed {
            outcome: Some(wire::Outcome {
                revision: answer.revision.0,
                dry_run: self.dry_run,
                events: takt_log::events_to_wire(&answer.events),
                repeated: answer.repeated,
                sentences: answer.events.iter().map(ToString::to_string).collect(),
                warnings: Vec::new(),
            }),
            repeated: answer.repeated,
            decided: answer.events,
            state: answer.state,
        })
    }
}

/// By which a retry of a change is known: who asks, and what for.
fn fingerprint<R: MethodRequest>(actor: &str, request: &R) -> Option<Fingerprint> {
    if !R::METHOD.mutates() {
        return None;
    }
    // A retry may come from another address.
    let (principal, _) = split_actor(actor);
    let mut digest = Sha256::new();
    for part in [principal, R::METHOD.path()] {
        digest.update(part.len().to_be_bytes());
        digest.update(part);
    }
    digest.update(after_first_field(&request.encode_to_vec()));
    digest.finalize().first_chunk().copied().map(Fingerprint)
}

/// What is asked for. The first field of every change names the command and says how it is to be carried out; that may differ
/// when it is sent again.
fn after_first_field(encoded: &[u8]) -> &[u8] {
    let mut rest = encoded;
    let is_first = matches!(decode_key(&mut rest), Ok((1, WireType::LengthDelimited)));
    let length = decode_varint(&mut rest).ok().filter(|_| is_first);
    let length = length.and_then(|length| usize::try_from(length).ok());
    length
        .and_then(|length| rest.get(length..))
        .unwrap_or(encoded)
}

fn command_id(text: &str, clock: &dyn Clock) -> Result<CommandId, Status> {
    if text.is_empty() {
        return Ok(CommandId(fresh(clock)));
    }
    let id = Uuid::parse_str(text).ok().map(CommandId);
    id.filter(|id| !id.is_internal()).ok_or_else(|| {
        let message = format!("`{text:.64}` is not a valid command id; send a random UUID");
        invalid("COMMAND_ID_INVALID", message)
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
        let first = fingerprint("token:ci@10.0.0.1", &delete(plain(), "old"));
        let careful = wire::Change {
            command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".into(),
            if_match: Some(7),
            dry_run: true,
        };
        assert_eq!(first, fingerprint("token:ci@::1", &delete(careful, "old")));
        let revoke = wire::RevokeTokenRequest {
            change: Some(plain()),
            name: "old".into(),
            ..wire::RevokeTokenRequest::default()
        };
        for other in [
            fingerprint("token:cd@10.0.0.1", &delete(plain(), "old")),
            fingerprint("token:ci@10.0.0.1", &delete(plain(), "new")),
            fingerprint("token:ci@10.0.0.1", &revoke),
        ] {
            assert_ne!(first, other);
        }
    }
}
