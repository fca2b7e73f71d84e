//! `/status/settled`: responds once this process has done the work that was pending when the
//! request arrived (ADR 137). It only watches that work, and starts none.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use http::StatusCode;
use parking_lot::Mutex;
use serde::Deserialize;
use takt_compact::PlannerProgress;
use takt_endpoints::responses::Settled;
use takt_endpoints::table;
use takt_follower::{FirstViewGate, FollowerHandle};
use takt_gateway::EndpointRouter as _;
use takt_kit::Tasks;
use takt_lane::Lane;
use takt_log::LogHandle;
use takt_meter::Meter;
use takt_model::{Revision, parse_duration};
use takt_placement::Placement;
use takt_recent::RecentSpanLocator as _;
use tokio::time::{Instant, sleep};

use super::shutdown::ShutdownStages;
use super::{ControlPlaneHandles, SpanStorage};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between checks of this process's own state.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// The interval between checks that make requests to other processes or to the object store.
const REMOTE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Parameters {
    #[serde(default)]
    work: Work,
    /// The lowest revision to accept. A process without a control plane knows of no later one.
    #[serde(default)]
    revision: u64,
    timeout: Option<String>,
}

/// The work to wait for. Each of the first three includes the ones before it, and each of the others
/// includes those three.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Work {
    /// The latest revision of the control log is applied and saved.
    Settings,
    /// Acknowledged spans are searchable, or wait in a sampler.
    Spans,
    /// Acknowledged spans are sampled and searchable.
    #[default]
    Decisions,
    /// Acknowledged spans are in blocks.
    Blocks,
    /// The ledger has accepted the usage.
    Usage,
    /// No job is due, waiting or running.
    Jobs,
}

/// The components whose progress a request watches.
#[derive(Clone)]
struct Components {
    /// `None` if the control plane is remote.
    log: Option<LogHandle>,
    following: FollowerHandle,
    first_view: FirstViewGate,
    placement: Placement,
    planner: Option<PlannerProgress>,
    /// The first tasks to stop in a shutdown.
    receivers: Tasks,
}

pub(super) fn router(
    control: &ControlPlaneHandles,
    storage: &SpanStorage,
    planner: Option<PlannerProgress>,
    stages: &ShutdownStages,
) -> Router {
    let components = Components {
        log: control.admin.as_ref().map(|admin| admin.log.clone()),
        following: control.following.clone(),
        first_view: stages.pipeline.first_view.clone(),
        placement: storage.placement.clone(),
        planner,
        receivers: stages.receive.clone(),
    };
    Router::new()
        .endpoint(&table::SETTLED, settled)
        .with_state(components)
}

async fn settled(
    State(components): State<Components>,
    Query(parameters): Query<Parameters>,
) -> Response {
    let timeout = match parameters.timeout.as_deref().map(parse_duration) {
        None => DEFAULT_TIMEOUT,
        Some(Ok(timeout)) => timeout,
        Some(Err(error)) => {
            return (StatusCode::BAD_REQUEST, format!("`timeout`: {error}")).into_response();
        }
    };

    let waiter = Waiter {
        process: &components,
        min_revision: Revision(parameters.revision),
        pending: Mutex::default(),
    };
    let pending = tokio::select! {
        biased;
        () = components.receivers.stopped() => Some("the process is stopping".to_owned()),
        () = waiter.wait_for(parameters.work) => None,
        () = sleep(timeout) => Some(waiter.pending.lock().clone()),
    };

    let status = match pending {
        None => StatusCode::OK,
        Some(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    let revision = components.following.status().revision.0;
    (status, Json(Settled { revision, pending })).into_response()
}

/// The state of one request.
struct Waiter<'a> {
    process: &'a Components,
    min_revision: Revision,
    /// What the request is waiting for at the moment.
    pending: Mutex<String>,
}

impl Waiter<'_> {
    async fn wait_for(&self, work: Work) {
        self.wait_for_settings().await;
        if work == Work::Settings {
            return;
        }

        self.wait_for_lanes(work).await;
        match work {
            Work::Usage => self.wait_for_usage().await,
            Work::Jobs => self.wait_for_jobs().await,
            Work::Settings | Work::Spans | Work::Decisions | Work::Blocks => {}
        }
    }

    fn set_pending(&self, description: impl Into<String>) {
        *self.pending.lock() = description.into();
    }

    async fn wait_until(&self, description: impl Into<String>, is_done: impl Fn() -> bool) {
        self.set_pending(description);
        while !is_done() {
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn wait_for_settings(&self) {
        let following = &self.process.following;
        self.wait_until("the process has not joined its control plane", || {
            self.process.first_view.is_received()
        })
        .await;

        let latest = self.latest_revision().await.max(self.min_revision);
        self.wait_until(format!("revision {latest} is not applied"), || {
            following.status().revision >= latest
        })
        .await;
        self.wait_until(format!("revision {latest} is not saved"), || {
            following.saved_revision() >= latest
        })
        .await;
    }

    /// Returns the revision of the control log. With a remote control plane, returns that of the view.
    async fn latest_revision(&self) -> Revision {
        let Some(log) = &self.process.log else {
            return self.process.following.status().revision;
        };
        self.set_pending("no leader has confirmed the latest revision");
        loop {
            match log.read_state().await {
                Ok(state) => return state.revision,
                Err(_) => sleep(REMOTE_CHECK_INTERVAL).await,
            }
        }
    }

    /// Waits for each lane. Starts again if a lane starts or stops, because its spans may have moved.
    async fn wait_for_lanes(&self, work: Work) {
        let placement = &self.process.placement;
        self.set_pending("acknowledged spans are not uploaded to the bucket");
        while !placement.catch_up(Duration::ZERO).await {}

        loop {
            self.set_pending("a peer or the bucket has not responded");
            while let Err(description) = placement.check_journals_served().await {
                self.set_pending(description);
                sleep(REMOTE_CHECK_INTERVAL).await;
            }

            let lanes = placement.local_lanes().all();
            let all_done = async {
                for lane in &lanes {
                    self.wait_for_lane(lane, work).await;
                }
            };
            tokio::select! {
                () = all_done => return,
                () = self.lanes_changed(&lanes) => {}
            }
        }
    }

    async fn lanes_changed(&self, before: &[Arc<Lane>]) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let now = self.process.placement.local_lanes().all();
            let is_same = |(before, now)| Arc::ptr_eq(before, now);
            if before.len() != now.len() || !before.iter().zip(&now).all(is_same) {
                return;
            }
        }
    }

    async fn wait_for_lane(&self, lane: &Lane, work: Work) {
        let journal = match &lane.epoch {
            Some(epoch) => format!("journal `{}`", epoch.log),
            None => "the journal".to_owned(),
        };

        // The sampler comes first, because it appends to the journals of the live stores.
        if let Some(sampler) = lane.sampler_handle() {
            self.set_pending(format!("the end of {journal} is unknown"));
            let end = sampler.log.end_offset().await;
            self.wait_until(format!("the sampler has not read {journal}"), || {
                sampler.completed_offsets().read >= end
            })
            .await;
            if work != Work::Spans {
                self.wait_until(format!("traces in {journal} are undecided"), || {
                    sampler.completed_offsets().decided >= end
                })
                .await;
            }
        }

        for live in lane.live_stores() {
            self.set_pending(format!("the end of {journal} is unknown"));
            let end = live.log().end_offset().await;
            self.wait_until(format!("the live store has not read {journal}"), || {
                live.consumed_offset() >= end
            })
            .await;
            if work == Work::Blocks {
                self.wait_until(format!("spans of {journal} are not in blocks"), || {
                    live.low_watermark() >= end
                })
                .await;
            }
        }
    }

    async fn wait_for_usage(&self) {
        let placement = &self.process.placement;
        let is_reported = || {
            let view = self.process.following.view().load();
            let own_meter = placement.meter();
            let lanes = placement.local_lanes().all();
            let lane_meters = lanes.iter().filter_map(|lane| lane.meter());
            let mut meters = lane_meters.chain(&own_meter);
            !meters.any(|meter: &Meter| meter.has_unreported_usage(&view))
        };
        self.wait_until("usage is not reported", is_reported).await;
        // Usage can exhaust a budget, which changes the settings.
        self.wait_for_settings().await;
    }

    /// Waits for a moment without jobs, after which the planner finds no new ones.
    async fn wait_for_jobs(&self) {
        let view = self.process.following.view();
        loop {
            while let Some(job) = view.load().unfinished_jobs().first() {
                self.set_pending(format!("the {} job {} is not finished", job.kind, job.job));
                sleep(CHECK_INTERVAL).await;
            }

            if let Some(planner) = &self.process.planner {
                let began = Instant::now();
                let description = "the planner has not completed a round without finding work";
                self.wait_until(description, || planner.was_idle_after(began))
                    .await;
            }

            self.wait_for_settings().await;
            if view.load().unfinished_jobs().is_empty() {
                return;
            }
        }
    }
}
