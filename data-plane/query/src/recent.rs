//! Recent spans, of this process and of all others in its cluster (ADR 56).
//!
//! Each process takes a snapshot of its live segments and tells which traces are in them, eight bytes each. From there on a segment
//! elsewhere is a place like any other: it is asked where it is, and only of the traces that lie in several places are spans fetched.
//! So no span counts twice while a log changes hands, and two answer for it.

mod observe;
mod remote;
mod service;
mod wire;

use std::sync::Arc;

use futures::future::join_all;
use takt_block::TraceFilter;
use takt_ingest::Lane;
use takt_journal::Topic;
use takt_journal::bucket::Name;
use takt_live::{Live, Segment};
use takt_model::{BlockId, TenantId, TraceId};
use takt_peers::{Peers, Tenure};
use takt_store::News;

pub(crate) use self::observe::{Observed, Standing};
pub(crate) use self::remote::Remote;
pub use self::service::LiveService;
use crate::frontend::Frontend;
use crate::trace_index::Number;
use crate::work::RunningQuery;

/// So many logs are named in an answer that lacks them; a header has to hold it.
const NAMED: usize = 4;

/// Recent spans of one tenant in one lane. They never change.
#[derive(Debug, Clone)]
pub(crate) struct Recent {
    /// Tells the lanes of one query apart.
    pub(crate) lane: usize,
    pub(crate) place: Place,
}

#[derive(Debug, Clone)]
pub(crate) enum Place {
    Here(Segment),
    There(Remote),
}

impl Recent {
    /// The block that they are being written to.
    pub(crate) fn block(&self) -> Option<BlockId> {
        match &self.place {
            Place::Here(segment) => segment.block(),
            Place::There(remote) => remote.block,
        }
    }

    pub(crate) fn traces(&self) -> Vec<Number> {
        match &self.place {
            Place::Here(segment) => numbers(segment),
            Place::There(remote) => remote.traces.to_vec(),
        }
    }
}

fn numbers(segment: &Segment) -> Vec<Number> {
    let ids = segment.columns().traces.id.iter();
    ids.map(|id| TraceFilter::number(*id)).collect()
}

/// What one process has of some tenants, or all of them together.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// Each with whether all of its log is read.
    lanes: Vec<(Option<Tenure>, bool)>,
    /// Each with the place of its tenant.
    pub(crate) segments: Vec<(usize, Recent)>,
    /// For each tenant.
    pub(crate) news: Vec<News>,
    pub(crate) trace: TraceState,
}

/// What is known of the one trace that is asked for where it lives.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TraceState {
    /// It has passed its limit.
    pub(crate) is_oversized: bool,
    /// Sampling has kept it, and earlier spans are still to follow.
    pub(crate) is_held_back: bool,
}

impl Snapshot {
    fn join(&mut self, other: Self) {
        let before = self.lanes.len();
        self.lanes.extend(other.lanes);
        self.segments
            .extend(other.segments.into_iter().map(|(tenant, mut recent)| {
                recent.lane += before;
                (tenant, recent)
            }));
        for (mine, theirs) in self.news.iter_mut().zip(other.news) {
            mine.blocks.extend(theirs.blocks);
            mine.changes = mine.changes.max(theirs.changes);
        }
        self.trace.is_oversized |= other.trace.is_oversized;
        self.trace.is_held_back |= other.trace.is_held_back;
    }
}

impl Frontend {
    /// Everything that was acknowledged before this call, by whichever process, and is not in blocks; `running` notes what is missing.
    /// Ask for blocks after this: what moves there meanwhile is then seen twice, never missed.
    pub(crate) async fn recent(
        &self,
        tenants: &[TenantId],
        about: Option<TraceId>,
        running: &RunningQuery,
    ) -> Snapshot {
        let here = self.snapshot(tenants, about);
        let all = match self.peers() {
            None => here.await,
            Some(peers) => {
                let others = peers.answering().into_iter();
                let there =
                    others.map(|peer| self.open_at(peer, tenants, about, running.context()));
                let (mut all, there) = futures::join!(here, join_all(there));
                there
                    .into_iter()
                    .flatten()
                    .for_each(|other| all.join(other));
                let topic = match self.is_of_dropped() {
                    true => Topic::DROPPED,
                    false => Topic::SPANS,
                };
                account(peers, topic, all, running).await
            }
        };
        let is_read = |tenure: &Option<Tenure>| {
            let same = |other: &Option<Tenure>| log(other) == log(tenure);
            all.lanes
                .iter()
                .any(|(other, is_read)| *is_read && same(other))
        };
        let behind: Vec<_> = all
            .lanes
            .iter()
            .filter(|(tenure, _)| !is_read(tenure))
            .collect();
        if !behind.is_empty() {
            self.metrics().behind.inc();
            let logs: Vec<&Name> = behind
                .iter()
                .filter_map(|(tenure, _)| log(tenure))
                .collect();
            let what = if logs.is_empty() {
                "the journal".to_owned()
            } else {
                named(&logs)
            };
            running.lacks(format!(
                "the live store is still reading {what}, so the newest spans may be missing"
            ));
        }
        all
    }

    /// What this process has, after a bounded wait for its logs.
    async fn snapshot(&self, tenants: &[TenantId], about: Option<TraceId>) -> Snapshot {
        let wait = self.journal_wait();
        let is_sent = self.is_of_dropped() || self.lanes().catch_up(wait).await;
        let lanes = self.lanes().all();
        let lives: Vec<Live> = lanes
            .iter()
            .map(|lane| self.live_of(lane).clone())
            .collect();
        let read = join_all(lives.iter().map(|live| live.catch_up(wait))).await;
        // Before its spans: what leaves the sampler meanwhile is found where it went.
        let trace = about.map(|id| self.trace_state(&lanes, tenants, id));
        let of = tenants.to_vec();
        let segments = takt_kit::blocking(move || {
            let mut all = Vec::new();
            for (lane, live) in lives.iter().enumerate() {
                for (at, tenant) in of.iter().enumerate() {
                    let places = live.segments(tenant).into_iter().map(Place::Here);
                    all.extend(places.map(|place| (at, Recent { lane, place })));
                }
            }
            all
        });
        let segments = segments.await;
        let news = |tenant| match self.peers() {
            Some(_) => self.catalogue().news(tenant),
            None => News::default(),
        };
        let tenures = lanes.iter().map(|lane| lane.tenure.clone());
        let read = read
            .into_iter()
            .enumerate()
            .map(|(lane, is_read)| is_read && (is_sent || lane > 0));
        Snapshot {
            lanes: tenures.zip(read).collect(),
            segments,
            news: tenants.iter().map(news).collect(),
            trace: trace.unwrap_or_default(),
        }
    }

    fn trace_state(&self, lanes: &[Arc<Lane>], tenants: &[TenantId], id: TraceId) -> TraceState {
        let (view, mut state) = (self.view(), TraceState::default());
        for (lane, tenant) in lanes
            .iter()
            .flat_map(|lane| tenants.iter().map(move |it| (lane, it)))
        {
            state.is_oversized |= self.live_of(lane).is_oversized(tenant, id);
            let sampler = lane.arrivals.as_ref().filter(|_| !self.is_of_dropped());
            let sampler = sampler.filter(|_| view.sampling.of(tenant).is_some());
            state.is_held_back |= sampler.is_some_and(|it| it.holds_back(tenant, id));
        }
        state
    }

    fn live_of<'a>(&self, lane: &'a Lane) -> &'a Live {
        let dropped = lane.dropped.as_ref().filter(|_| self.is_of_dropped());
        dropped.map_or(&lane.live, |dropped| &dropped.live)
    }
}

/// Says which logs nobody answered for, and leaves out those that have ended.
async fn account(
    peers: &Peers,
    topic: Topic,
    mut all: Snapshot,
    running: &RunningQuery,
) -> Snapshot {
    let lanes = all.lanes.iter();
    let answered = lanes.filter_map(|(tenure, is_read)| Some((tenure.clone()?, *is_read)));
    let answered: Vec<_> = answered.collect();
    let account = peers.census().account(topic, &answered).await;
    if !account.missing.is_empty() {
        running.lacks(unanswered(&account.missing));
    } else if account.is_unsure {
        running.lacks(
            "the bucket does not say which logs there are, so recent spans may be missing"
                .to_owned(),
        );
    }
    let has_ended =
        |tenure: &Option<Tenure>| log(tenure).is_some_and(|log| account.ended.contains(log));
    all.segments
        .retain(|(_, recent)| !has_ended(&all.lanes[recent.lane].0));
    for (tenure, is_read) in &mut all.lanes {
        *is_read |= has_ended(tenure);
    }
    all
}

fn unanswered(logs: &[Name]) -> String {
    let logs = named(&logs.iter().collect::<Vec<_>>());
    format!(
        "no process answers for {logs}, so recent spans are missing until another has taken over"
    )
}

fn log(tenure: &Option<Tenure>) -> Option<&Name> {
    tenure.as_ref().map(|tenure| &tenure.log)
}

/// As "the logs `a.1.0`, `b.1.0`".
fn named(logs: &[&Name]) -> String {
    let names: Vec<String> = logs
        .iter()
        .take(NAMED)
        .map(|log| format!("`{log}`"))
        .collect();
    match logs.len() {
        1 => format!("the log {}", names[0]),
        ..=NAMED => format!("the logs {}", names.join(", ")),
        all => format!("the logs {} and {} more", names.join(", "), all - NAMED),
    }
}
