//! The partition ring page, and the endpoints through which Tempo's rollout operator scales down a live store. The
//! control plane carries out those requests.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::State;
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use chrono::{DateTime, SecondsFormat};
use http::header::ACCEPT;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use takt_follower::View;
use takt_journal::OpenError;
use takt_journal::bucket::Duty;
use takt_model::UnixNano;
use takt_peers::Loss;
use takt_policy::shards::Standing;
use tokio::time::{sleep, timeout};

use super::roles::Roles;
use crate::config::Role;

const DECIDED_WITHIN: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(250);

type Shared = State<Arc<Roles>>;

pub(super) fn router(roles: Arc<Roles>) -> Router {
    let by_hand = "partition states cannot be changed here, because the control plane manages them; set the number of partitions with `takt ctl ring update --ring ingest --partitions N`, or drain live stores\n";
    let ring = get(ring).post(move || async move { (StatusCode::CONFLICT, by_hand) });
    let losses = get(async |State(roles): Shared| show_losses(roles.losses.list().await))
        .delete(async |State(roles): Shared| show_losses(roles.losses.dismiss().await));
    // Tempo's live stores use the first path, and its generators the second.
    let mut router = Router::new()
        .route("/partition-ring", ring.clone())
        .route("/partition/ring", ring)
        .route("/partition/losses", losses);
    if roles.has(Role::LiveStore) {
        let partitions = get(async |State(roles): Shared| Json(downscale(&roles)))
            .post(async |State(roles): Shared| drain(&roles, true).await)
            .delete(async |State(roles): Shared| drain(&roles, false).await);
        let marker = get(marker).post(mark).delete(unmark);
        router = router
            .route("/live-store/prepare-partition-downscale", partitions)
            .route("/live-store/prepare-downscale", marker);
    }
    router.with_state(roles)
}

fn view(roles: &Roles) -> Arc<View> {
    roles.following.view().load()
}

fn name(standing: Standing) -> &'static str {
    match standing {
        Standing::Pending => "PartitionPending",
        Standing::Active => "PartitionActive",
        Standing::Inactive => "PartitionInactive",
    }
}

fn time(at: UnixNano) -> String {
    let at = DateTime::from_timestamp_nanos(at.0.cast_signed());
    at.to_rfc3339_opts(SecondsFormat::Secs, true)
}

async fn ring(State(roles): Shared, headers: HeaderMap) -> Response {
    let view = view(&roles);
    let mut rows = String::new();
    let partitions = view.partitions.iter().map(|partition| {
        let (id, state, since) = (partition.number, name(partition.standing), time(partition.since));
        let holders = |are_heirs| {
            let holders = partition.holders.iter().filter(|it| it.is_heir == are_heirs);
            holders.map(|it| it.node.as_str()).collect::<Vec<_>>()
        };
        let (owners, heirs) = (holders(false), holders(true));
        let [builder, sampler, generator] = Duty::ALL.map(|duty| view.holder_of(&duty.lease(id)));
        let [of_builder, of_sampler, of_generator] = [&builder, &sampler, &generator].map(|it| it.clone().unwrap_or_default());
        let cells = [id.to_string(), state.to_owned(), since.clone(), owners.join(", "), heirs.join(", "), of_builder, of_sampler, of_generator];
        let cells = cells.map(|cell| cell.replace('&', "&amp;").replace('<', "&lt;"));
        let _never_fails = writeln!(rows, "<tr><td>{}</td></tr>", cells.join("</td><td>"));
        json!({ "id": id, "state": state, "state_timestamp": since, "owner_ids": owners, "heir_ids": heirs, "builder_id": builder, "sampler_id": sampler, "generator_id": generator })
    });
    let partitions: Vec<Value> = partitions.collect();
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    if accepted.is_some_and(|accepted| accepted.contains("application/json")) {
        return Json(json!({ "partitions": partitions })).into_response();
    }
    let page = format!(
        "<!doctype html>\n<title>Partition ring</title>\n<h1>Partition ring</h1>\n<table border=\"1\" cellpadding=\"4\">\n\
         <tr><th>Partition<th>State<th>Since<th>Live stores<th>Taking over<th>Block builder<th>Sampler<th>Metrics generator</tr>\n{rows}</table>\n"
    );
    Html(page).into_response()
}

fn show_losses(losses: Result<Vec<Loss>, OpenError>) -> Response {
    let show = |loss: &Loss| {
        let topic = match loss.log.duty() {
            Some(Duty::Sample) => "arrivals",
            _ => "spans",
        };
        json!({ "topic": topic, "partition": loss.log.slot, "detected": time(loss.detected) })
    };
    match losses {
        Ok(losses) => {
            Json(json!({ "losses": Vec::from_iter(losses.iter().map(show)) })).into_response()
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}

/// Returns the earliest state (pending, active, inactive) among this node's partitions, or inactive if it has none.
fn standing(roles: &Roles) -> Standing {
    let view = view(roles);
    let own = view
        .partitions
        .iter()
        .filter(|it| it.holder(&roles.node).is_some());
    own.map(|it| it.standing)
        .min()
        .unwrap_or(Standing::Inactive)
}

fn draining_since(roles: &Roles) -> Option<UnixNano> {
    let view = view(roles);
    view.node(&roles.node)
        .filter(|it| it.is_draining)
        .map(|it| it.since)
}

fn downscale(roles: &Roles) -> Value {
    let timestamp = draining_since(roles).map_or(0, UnixNano::as_secs);
    json!({ "timestamp": timestamp, "state": name(standing(roles)) })
}

/// Clears the drain request from the heartbeat when dropped. A request that outlived its caller would undo later
/// changes by an operator.
struct Asking<'a>(&'a Roles);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.following.say(|heartbeat| heartbeat.drain = None);
    }
}

/// Returns the reason why this live store cannot be drained, if there is one.
fn why_not(roles: &Roles) -> Option<&'static str> {
    let view = view(roles);
    let own = view.node(&roles.node)?;
    let mut others = view.members.iter().filter(|it| it.node != own.node);
    match standing(roles) {
        Standing::Pending => {
            Some("a partition of this live store is pending; try again when it is active\n")
        }
        Standing::Active if !others.any(|it| it.zone == own.zone && !it.is_draining) => Some(
            "this is the last live store in its zone, so its partitions cannot be reassigned; start another live store, or stop this one without draining\n",
        ),
        Standing::Active | Standing::Inactive => None,
    }
}

async fn drain(roles: &Roles, drain: bool) -> Response {
    let is_new = drain && draining_since(roles).is_none();
    let refused = || why_not(roles).filter(|_| is_new);
    let _asking = Asking(roles);
    let decided = async {
        if let Some(why) = refused() {
            return Some(why);
        }
        decide(roles, drain).await;
        // Check again: if two live stores are drained at once, the later one sees the other only now.
        let why = refused()?;
        decide(roles, false).await;
        Some(why)
    };
    match timeout(DECIDED_WITHIN, decided).await {
        Ok(None) => Json(downscale(roles)).into_response(),
        Ok(Some(why)) => (StatusCode::CONFLICT, why).into_response(),
        Err(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the control plane is not responding; try again later\n",
        )
            .into_response(),
    }
}

async fn decide(roles: &Roles, drain: bool) {
    while draining_since(roles).is_some() != drain {
        roles
            .following
            .say(|heartbeat| heartbeat.drain = Some(drain));
        sleep(LOOK_EVERY).await;
    }
}

async fn marker(State(roles): Shared) -> &'static str {
    match roles.goes_for_good.load(Ordering::Relaxed) {
        true => "set\n",
        false => "unset\n",
    }
}

async fn mark(State(roles): Shared) -> Response {
    if standing(&roles) != Standing::Inactive {
        let text = "a partition of this live store still accepts spans; POST /live-store/prepare-partition-downscale first, and wait for `PartitionInactive`\n";
        return (StatusCode::CONFLICT, text).into_response();
    }
    roles.goes_for_good.store(true, Ordering::Relaxed);
    StatusCode::NO_CONTENT.into_response()
}

async fn unmark(State(roles): Shared) -> StatusCode {
    roles.goes_for_good.store(false, Ordering::Relaxed);
    StatusCode::NO_CONTENT
}
