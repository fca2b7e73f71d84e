//! Sets up the ruler, which evaluates alerting and recording rules. In a cluster, every query
//! frontend runs the rule queries of some tenants, and keeps a copy of the ruler's state.

mod evaluator;
mod incidents;
mod query;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use axum::extract::Query;
use axum::routing::get;
use axum::{Json, Router};
use futures::FutureExt as _;
use takt_follower::{AsyncAction, ViewHandle};
use takt_lifecycle::inventory;
use takt_peers::{Peer, Peers};
use takt_rules::{
    RuleStateAvailability, RuleStateSnapshot, RuleStateStore, RuleStateVersion, Ruler,
    SavedRuleState, Settings,
};
use tokio::time::sleep;

use self::evaluator::RuleQueryEvaluator;
pub(super) use self::query::RuleQueryRunner;
use super::{ServerBuilder, SpanStorage, peer_http, singletons};
use crate::config::ProcessRole;

/// Name of the lease that a process must hold to be the cluster's only active ruler.
pub(super) const LEASE_NAME: &str = "ruler";
const STATE_PATH: &str = "/takt/v1/ruler/state";
const COPY_EVERY: Duration = Duration::from_secs(1);
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct RulerSetup {
    /// The rules and alerts APIs.
    pub(super) api: Router,
    /// Serves the state of the rules to other processes, and runs queries for their ruler.
    pub(super) for_nodes: Router,
    /// Evaluates rules. `None` unless the ruler is enabled in this process.
    pub(super) work: Option<AsyncAction<Infallible>>,
}

impl ServerBuilder<'_> {
    /// Sets up the ruler and its routes. A frontend in a cluster serves the rules and alerts APIs even if only other
    /// processes have the ruler enabled.
    pub(super) fn set_up_rules(
        &mut self,
        frontend: &RuleQueryRunner,
        storage: &SpanStorage,
    ) -> Result<RulerSetup> {
        let (settings, board) = (self.settings, RuleStateStore::default());
        let peers = storage.peers();
        let peers = peers.filter(|_| settings.target.has(ProcessRole::QueryFrontend));
        let file = settings.journal.dir.join("ruler.json");
        let saved = SavedRuleState::new(board.clone(), file, Arc::clone(&self.clock));
        storage.holders.register(&inventory::RULER, saved.clone());

        let mut rules = RulerSetup::default();
        match &settings.ruler {
            Some(ruler) => {
                rules.work = Some(self.build_ruler_task(ruler, frontend, storage, &board)?);
                saved.load();
                let tasks = &self.stages.api;
                tasks.spawn("ruler_state", saved.save_periodically(tasks.clone()));
            }
            None if peers.is_none() => return Ok(rules),
            None => {}
        }
        if let Some(peers) = peers {
            let copying = follow_active_ruler(board.clone(), peers, storage.view.clone());
            self.stages.api.spawn_until_stopped("ruler_copy", copying);
            let (board, clock) = (board.clone(), Arc::clone(&self.clock));
            let state = move |Query(known): Query<RuleStateVersion>| {
                let (board, now) = (board.clone(), clock.now());
                takt_kit::blocking(move || board.snapshot(known, now)).map(Json)
            };
            rules.for_nodes = evaluator::peer_router(frontend).route(STATE_PATH, get(state));
        }
        let multitenancy = settings.multitenancy.enabled;
        rules.api = takt_rules::router(board, storage.view.clone(), multitenancy);
        Ok(rules)
    }

    fn build_ruler_task(
        &mut self,
        settings: &Settings,
        frontend: &RuleQueryRunner,
        storage: &SpanStorage,
        board: &RuleStateStore,
    ) -> Result<AsyncAction<Infallible>> {
        let (mut settings, peers) = (settings.clone(), storage.peers());
        if peers.is_some() {
            settings.max_failover = 2 * self.settings.control.reconciler.waits.lost_after;
        }
        let registry = &mut self.registry;
        let parts = takt_rules::RulerDeps {
            evaluator: RuleQueryEvaluator::new(frontend, peers.clone(), &settings, registry),
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_rules::Metrics::register(registry),
            problems: self.problems.clone(),
            board: board.clone(),
            send_gate: storage.holders.send_gate(),
        };
        let (tasks, board) = (&self.stages.api, board.clone());
        let ruler = Arc::new(Ruler::new(settings, parts, tasks)?);
        ruler.register_holder(&storage.holders);
        Ok(Box::new(move || {
            let (ruler, board, peers) = (Arc::clone(&ruler), board.clone(), peers.clone());
            async move {
                if let Some(peers) = peers {
                    copy_newest_rule_state(&board, &peers).await;
                }
                ruler.run().await
            }
            .boxed()
        }))
    }
}

fn rule_state_url_path(board: &RuleStateStore) -> String {
    let RuleStateVersion { term, revision } = board.version();
    format!("{STATE_PATH}?term={term}&revision={revision}")
}

/// Copies the newest rule state that a responding process has into `board`. A newly elected ruler thus continues from
/// the state of the previous one.
async fn copy_newest_rule_state(board: &RuleStateStore, peers: &Peers) {
    let path = rule_state_url_path(board);
    for (_, snapshot) in peer_http::get_from_all(peers, &path, STATE_TIMEOUT).await {
        board.apply_snapshot(snapshot);
    }
}

/// Keeps the rule state in `board` up to date while another process is the active ruler.
async fn follow_active_ruler(board: RuleStateStore, peers: Peers, view: ViewHandle) {
    let mut source: Option<Peer> = None;
    loop {
        if view.load().lease_holder(LEASE_NAME).is_some() {
            board.mark_ruler_enabled();
        }
        if board.is_local_ruler_active() || board.availability() == RuleStateAvailability::Disabled
        {
            source = None;
        } else if source.is_none() {
            let claims = singletons::fetch_candidate_statuses(&peers, LEASE_NAME)
                .await
                .into_iter();
            let active = claims.filter(|(_, claim)| claim.is_active);
            let best = active.max_by_key(|(_, claim)| claim.has_lease);
            source = best.map(|(peer, _)| peer);
        }
        if let Some(peer) = source.take() {
            match peer_http::get::<RuleStateSnapshot>(
                &peer,
                &rule_state_url_path(&board),
                STATE_TIMEOUT,
            )
            .await
            {
                Ok(snapshot) => {
                    source = snapshot.is_active.then_some(peer);
                    board.apply_snapshot(snapshot);
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot copy the state of the alerting and recording rules from the process that evaluates them");
                }
            }
        }
        sleep(COPY_EVERY).await;
    }
}
