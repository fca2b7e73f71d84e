//! The `Subscribe` stream, on which a node receives settings and leases, and sends heartbeats.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use takt_domain::{CommandId, Subject};
use takt_model::Revision;
use takt_reconcile::Presence;
use takt_views::{Filter, Moment, Watch};
use takt_wire::takt::control::v1 as wire;
use takt_wire::takt::control::v1::control_service_server::ControlService;
use takt_wire::takt::control::v1::subscribe_request::Said;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use crate::behind::caught_up;
use crate::call::Shared;
use crate::refusal::invalid;
use crate::rows::encoded::{Encoded, encode};
use crate::rows::{self, Part, Parts, Stands, subject_to_wire};

/// Maximum interval between messages to a node.
pub(crate) const QUIET_MAX: Duration = Duration::from_secs(2);
/// Time without a heartbeat after which the stream ends. Applies only to a node that has sent a heartbeat.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const BEGIN_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub struct ControlApi {
    pub(crate) shared: Shared,
    pub(crate) encoded: Arc<Encoded>,
    pub(crate) presence: Option<Presence>,
}

#[tonic::async_trait]
impl ControlService for ControlApi {
    type SubscribeStream =
        Pin<Box<dyn Stream<Item = Result<wire::SubscribeResponse, Status>> + Send>>;

    async fn subscribe(
        &self,
        request: Request<Streaming<wire::SubscribeRequest>>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let mut said = request.into_inner();
        let begin = begin(&mut said).await?;
        let filter = rows::filter(&begin.resources, &begin.tenant, String::new())?;
        let after = moment(begin.after)?;
        let Shared { log, views, .. } = &self.shared;
        caught_up(log, views, after.revision).await?;
        let watch = views.watch(after, filter.clone());
        let watch = watch.map_err(|reject| reject.status())?;
        tracing::debug!(
            node = begin.node,
            after = after.revision.0,
            "a node subscribed to the control log"
        );
        let telling = Telling {
            plane: self.clone(),
            leases: None,
            filter,
            node: begin.node,
            watch,
            said: Some(said),
            silent_since: None,
            quiet_until: Instant::now(),
            parts: None,
            last: wire::SubscribeResponse::default(),
        };
        let told = stream::try_unfold(telling, |mut telling| async move {
            let told = telling.next().await?;
            Ok::<_, Status>(told.map(|told| (told, telling)))
        });
        Ok(Response::new(Box::pin(told)))
    }
}

async fn begin(said: &mut Streaming<wire::SubscribeRequest>) -> Result<wire::Begin, Status> {
    let first = tokio::time::timeout(BEGIN_WITHIN, said.message()).await;
    let first = first.map_err(|_| {
        Status::deadline_exceeded("timed out waiting for the first message of the subscription")
    })??;
    match first.and_then(|first| first.said) {
        Some(Said::Begin(begin)) => Ok(begin),
        Some(Said::Heartbeat(_)) | None => Err(invalid(
            "SUBSCRIBE_BEGIN_MISSING",
            "the first message of a subscription must be `begin`",
        )),
    }
}

fn moment(position: Option<wire::Position>) -> Result<Moment, Status> {
    let Some(position) = position.filter(|position| position.revision > 0) else {
        return Ok(Moment::default());
    };
    let command = Uuid::from_slice(&position.command).map_err(|_| {
        let text = "the `command` field of the subscription's start position must be the 16-byte command id from a position that the server sent earlier";
        invalid("POSITION_INVALID", text)
    })?;
    Ok(Moment {
        revision: Revision(position.revision),
        command: CommandId(command),
    })
}

fn position(moment: Moment) -> wire::Position {
    wire::Position {
        revision: moment.revision.0,
        command: moment.command.0.as_bytes().to_vec(),
    }
}

/// The state of one subscription. Messages are built on demand, so a slow node causes no queue.
struct Telling {
    plane: ControlApi,
    /// The leases that answer the node's heartbeats. `None` until the first valid heartbeat.
    leases: Option<watch::Receiver<wire::Leases>>,
    filter: Filter,
    node: String,
    watch: Watch,
    /// The incoming messages. `None` once the node has closed its side of the stream.
    said: Option<Streaming<wire::SubscribeRequest>>,
    /// The time of the last heartbeat, if any.
    silent_since: Option<Instant>,
    quiet_until: Instant,
    parts: Option<Parts>,
    /// The last message without its rows, which is sent as a keep-alive.
    last: wire::SubscribeResponse,
}

impl Telling {
    /// Returns the next message, or `None` when the control plane stops.
    async fn next(&mut self) -> Result<Option<wire::SubscribeResponse>, Status> {
        loop {
            if let Some(parts) = self.parts.as_mut() {
                let told = part(parts, &self.plane.encoded);
                if !told.more {
                    self.parts = None;
                }
                return Ok(Some(self.tell(told)));
            }
            tokio::select! {
                biased;
                heard = self.watch.next() => match heard {
                    Some(heard) => {
                        self.parts = Some(Parts::new(heard, self.watch.after(), &self.filter));
                    }
                    None => return Ok(None),
                },
                said = next_said(&mut self.said) => self.hear(said?)?,
                leases = next_leases(&mut self.leases) => {
                    let told = wire::SubscribeResponse {
                        leases: Some(leases),
                        ..self.last.clone()
                    };
                    return Ok(Some(self.tell(told)));
                }
                () = sleep_until(self.quiet_until) => {
                    self.still_there()?;
                    let told = self.last.clone();
                    return Ok(Some(self.tell(told)));
                }
            }
        }
    }

    fn tell(&mut self, mut told: wire::SubscribeResponse) -> wire::SubscribeResponse {
        told.led = self.plane.shared.log.is_led();
        self.quiet_until = Instant::now() + QUIET_MAX;
        self.last = wire::SubscribeResponse {
            position: told.position.clone(),
            decided_at: told.decided_at,
            ..wire::SubscribeResponse::default()
        };
        told
    }

    fn hear(&mut self, said: Option<Said>) -> Result<(), Status> {
        match said {
            Some(Said::Heartbeat(heartbeat)) => {
                self.silent_since = Some(Instant::now());
                self.present(heartbeat);
            }
            Some(Said::Begin(_)) => {
                let text = "`begin` can be sent only once per stream";
                return Err(invalid("SUBSCRIBE_BEGIN_TWICE", text));
            }
            None => self.said = None,
        }
        Ok(())
    }

    /// Records a heartbeat. A node without a name only follows the settings, and gets no leases. An invalid heartbeat
    /// is only logged, so that the node keeps receiving the settings.
    fn present(&mut self, heartbeat: wire::Heartbeat) {
        let Some(presence) = self.plane.presence.as_ref() else {
            return;
        };
        if heartbeat.node.is_empty() {
            return;
        }
        match presence.heard(heartbeat) {
            Ok(name) if self.leases.is_none() => {
                let mut leases = presence.leases(&name);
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

    fn still_there(&self) -> Result<(), Status> {
        match self.silent_since {
            Some(since) if since.elapsed() > SILENCE_MAX => {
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

/// Returns the node's next message. Never completes once `said` is `None`.
async fn next_said(
    said: &mut Option<Streaming<wire::SubscribeRequest>>,
) -> Result<Option<Said>, Status> {
    match said {
        Some(stream) => Ok(stream.message().await?.and_then(|message| message.said)),
        None => std::future::pending().await,
    }
}

/// Returns the next update of the node's leases. Never completes if the node gets no leases.
async fn next_leases(leases: &mut Option<watch::Receiver<wire::Leases>>) -> wire::Leases {
    if let Some(answers) = leases {
        if answers.changed().await.is_ok() {
            return answers.borrow_and_update().clone();
        }
        *leases = None;
    }
    std::future::pending().await
}

fn part(parts: &mut Parts, encoded: &Encoded) -> wire::SubscribeResponse {
    let whole = parts.is_whole();
    let Part { reset, more, rows } = parts.next(|state, subject| {
        // A full snapshot is only for this node, so it bypasses the cache. Other subscribers need the same changes.
        let row = if whole {
            encode(state, subject)
        } else {
            encoded.row(state, subject)
        }?;
        let size = row.len();
        Some((row, size))
    });
    wire::SubscribeResponse {
        position: Some(position(parts.moment)),
        decided_at: parts.state.at.0,
        reset,
        more,
        changes: rows.into_iter().map(change).collect(),
        ..wire::SubscribeResponse::default()
    }
}

fn change((subject, stands): (Subject, Stands<Bytes>)) -> wire::RowChange {
    wire::RowChange {
        subject: Some(subject_to_wire(&subject)),
        all: matches!(stands, Stands::AllGone),
        row: stands.here(),
    }
}
