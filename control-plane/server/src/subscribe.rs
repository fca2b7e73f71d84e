//! The `Subscribe` stream, on which a node receives settings and leases, and sends heartbeats.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::control_service_server::ControlService;
use takt_control_wire::takt::control::v1::subscribe_request::Said;
use takt_domain::{CommandId, ResourceKey};
use takt_model::Revision;
use takt_reconcile::NodeHeartbeatTracker;
use takt_views::{LogPosition, ResourceFilter, Watch};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use crate::auth::Caller;
use crate::call::HandlerState;
use crate::catch_up::wait_for_client_revision;
use crate::errors::invalid_argument;
use crate::rows::cache::{EncodedRowCache, encode, encode_without_secrets};
use crate::rows::{self, RowUpdate, WatchUpdateChunk, WatchUpdateChunker, subject_to_wire};

/// Maximum interval between messages to a node.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Time without a heartbeat after which the stream ends. Applies only to a node that has sent a heartbeat.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);
const BEGIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub struct SubscriptionHandler {
    pub(crate) shared: HandlerState,
    pub(crate) encoded: Arc<EncodedRowCache>,
    pub(crate) presence: Option<NodeHeartbeatTracker>,
}

#[tonic::async_trait]
impl ControlService for SubscriptionHandler {
    type SubscribeStream =
        Pin<Box<dyn Stream<Item = Result<wire::SubscribeResponse, Status>> + Send>>;

    async fn subscribe(
        &self,
        request: Request<Streaming<wire::SubscribeRequest>>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        // Only a request from this process has not passed the guard, and so has no caller.
        let caller = request.extensions().get::<Caller>();
        let receives_secrets = caller.is_none_or(Caller::may_receive_secrets);

        let mut incoming = request.into_inner();
        let begin = read_begin_message(&mut incoming).await?;
        let filter = rows::parse_filter(&begin.resources, &begin.tenant, String::new())?;
        let after = parse_position(begin.after)?;
        let HandlerState { log, views, .. } = &self.shared;
        wait_for_client_revision(log, views, after.revision).await?;
        let watch = views.watch(after, filter.clone());
        let watch = watch.map_err(|reject| reject.to_grpc_status())?;
        tracing::debug!(
            node = begin.node,
            after = after.revision.0,
            "a node subscribed to the control log"
        );
        let subscription = SubscriptionStream {
            api: self.clone(),
            leases: None,
            filter,
            node: begin.node,
            receives_secrets,
            watch,
            incoming: Some(incoming),
            last_heartbeat_at: None,
            keep_alive_at: Instant::now(),
            parts: None,
            last: wire::SubscribeResponse::default(),
        };
        let response = stream::try_unfold(subscription, |mut subscription| async move {
            let response = subscription.next().await?;
            Ok::<_, Status>(response.map(|response| (response, subscription)))
        });
        Ok(Response::new(Box::pin(response)))
    }
}

async fn read_begin_message(
    incoming: &mut Streaming<wire::SubscribeRequest>,
) -> Result<wire::Begin, Status> {
    let first = timeout(BEGIN_TIMEOUT, incoming.message()).await;
    let first = first.map_err(|_| {
        Status::deadline_exceeded("timed out waiting for the first message of the subscription")
    })??;
    match first.and_then(|first| first.said) {
        Some(Said::Begin(begin)) => Ok(begin),
        Some(Said::Heartbeat(_)) | None => Err(invalid_argument(
            "SUBSCRIBE_BEGIN_MISSING",
            "the first message of a subscription must be `begin`",
        )),
    }
}

fn parse_position(position: Option<wire::Position>) -> Result<LogPosition, Status> {
    let Some(position) = position.filter(|position| position.revision > 0) else {
        return Ok(LogPosition::default());
    };
    let command = Uuid::from_slice(&position.command).map_err(|_| {
        let text = "the `command` field of the subscription's start position must be the 16-byte command id from a position that the server sent earlier";
        invalid_argument("POSITION_INVALID", text)
    })?;
    Ok(LogPosition {
        revision: Revision(position.revision),
        command: CommandId(command),
    })
}

fn position_to_wire(moment: LogPosition) -> wire::Position {
    wire::Position {
        revision: moment.revision.0,
        command: moment.command.0.as_bytes().to_vec(),
    }
}

/// The state of one subscription. Messages are built on demand, so a slow node causes no queue.
struct SubscriptionStream {
    api: SubscriptionHandler,
    /// Receives the node's leases in response to its heartbeats. `None` until the first valid heartbeat.
    leases: Option<watch::Receiver<wire::Leases>>,
    filter: ResourceFilter,
    node: String,
    receives_secrets: bool,
    watch: Watch,
    /// The incoming messages. `None` once the node has closed its side of the stream.
    incoming: Option<Streaming<wire::SubscribeRequest>>,
    /// The time of the last heartbeat, if any.
    last_heartbeat_at: Option<Instant>,
    keep_alive_at: Instant,
    parts: Option<WatchUpdateChunker>,
    /// The log position and time of the last message, in an otherwise empty message that is sent as a keep-alive.
    last: wire::SubscribeResponse,
}

impl SubscriptionStream {
    /// Returns the next message, or `None` when the control plane stops.
    async fn next(&mut self) -> Result<Option<wire::SubscribeResponse>, Status> {
        loop {
            if let Some(parts) = self.parts.as_mut() {
                let response =
                    next_update_response(parts, &self.api.encoded, self.receives_secrets);
                if !response.more {
                    self.parts = None;
                }
                return Ok(Some(self.prepare_response(response)));
            }
            tokio::select! {
                biased;
                heard = self.watch.next() => match heard {
                    Some(heard) => {
                        self.parts = Some(WatchUpdateChunker::new(heard, self.watch.position(), &self.filter));
                    }
                    None => return Ok(None),
                },
                incoming = next_node_message(&mut self.incoming) => self.handle_message(incoming?)?,
                leases = next_lease_update(&mut self.leases) => {
                    let response = wire::SubscribeResponse {
                        leases: Some(leases),
                        ..self.last.clone()
                    };
                    return Ok(Some(self.prepare_response(response)));
                }
                () = sleep_until(self.keep_alive_at) => {
                    self.check_heartbeat_timeout()?;
                    let response = self.last.clone();
                    return Ok(Some(self.prepare_response(response)));
                }
            }
        }
    }

    fn prepare_response(
        &mut self,
        mut response: wire::SubscribeResponse,
    ) -> wire::SubscribeResponse {
        response.led = self.api.shared.log.has_leader_contact();
        self.keep_alive_at = Instant::now() + KEEP_ALIVE_INTERVAL;
        self.last = wire::SubscribeResponse {
            position: response.position.clone(),
            decided_at: response.decided_at,
            ..wire::SubscribeResponse::default()
        };
        response
    }

    fn handle_message(&mut self, incoming: Option<Said>) -> Result<(), Status> {
        match incoming {
            Some(Said::Heartbeat(heartbeat)) => {
                self.last_heartbeat_at = Some(Instant::now());
                self.record_heartbeat(heartbeat);
            }
            Some(Said::Begin(_)) => {
                let text = "`begin` can be sent only once per stream";
                return Err(invalid_argument("SUBSCRIBE_BEGIN_TWICE", text));
            }
            None => self.incoming = None,
        }
        Ok(())
    }

    /// Records a heartbeat. A node without a name only follows the settings, and gets no leases. An invalid heartbeat
    /// is only logged, so that the node keeps receiving the settings.
    fn record_heartbeat(&mut self, heartbeat: wire::Heartbeat) {
        let Some(presence) = self.api.presence.as_ref() else {
            return;
        };
        if heartbeat.node.is_empty() {
            return;
        }
        match presence.record_heartbeat(heartbeat) {
            Ok(name) if self.leases.is_none() => {
                let mut leases = presence.watch_leases(&name);
                leases.mark_unchanged();
                self.leases = Some(leases);
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(
                    node = self.node,
                    error = &error as &dyn std::error::Error,
                    "a node sent an invalid heartbeat; only nodes with valid heartbeats get leases"
                );
            }
        }
    }

    fn check_heartbeat_timeout(&self) -> Result<(), Status> {
        match self.last_heartbeat_at {
            Some(since) if since.elapsed() > HEARTBEAT_TIMEOUT => {
                let node = &self.node;
                tracing::info!(node, "a node stopped sending heartbeats");
                Err(Status::deadline_exceeded(
                    "timed out waiting for a heartbeat",
                ))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the node's next message. Never completes once `incoming` is `None`.
async fn next_node_message(
    incoming: &mut Option<Streaming<wire::SubscribeRequest>>,
) -> Result<Option<Said>, Status> {
    match incoming {
        Some(stream) => Ok(stream.message().await?.and_then(|message| message.said)),
        None => std::future::pending().await,
    }
}

/// Returns the next update of the node's leases. Never completes if the node gets no leases.
async fn next_lease_update(leases: &mut Option<watch::Receiver<wire::Leases>>) -> wire::Leases {
    if let Some(receiver) = leases {
        if receiver.changed().await.is_ok() {
            return receiver.borrow_and_update().clone();
        }
        *leases = None;
    }
    std::future::pending().await
}

fn next_update_response(
    parts: &mut WatchUpdateChunker,
    encoded: &EncodedRowCache,
    receives_secrets: bool,
) -> wire::SubscribeResponse {
    let whole = parts.is_snapshot();
    let WatchUpdateChunk { reset, more, rows } = parts.next(|state, subject| {
        // A full snapshot is only for this node, so it bypasses the cache. Changes are cached for other subscribers.
        let row = if !receives_secrets {
            encode_without_secrets(state, subject)
        } else if whole {
            encode(state, subject)
        } else {
            encoded.get_or_encode(state, subject)
        }?;
        let size = row.len();
        Some((row, size))
    });
    wire::SubscribeResponse {
        position: Some(position_to_wire(parts.log_position)),
        decided_at: parts.state.at.0,
        reset,
        more,
        changes: rows.into_iter().map(row_change_to_wire).collect(),
        ..wire::SubscribeResponse::default()
    }
}

fn row_change_to_wire((subject, stands): (ResourceKey, RowUpdate<Bytes>)) -> wire::RowChange {
    wire::RowChange {
        subject: Some(subject_to_wire(&subject)),
        all: matches!(stands, RowUpdate::DeleteAll),
        row: stands.into_row(),
    }
}
