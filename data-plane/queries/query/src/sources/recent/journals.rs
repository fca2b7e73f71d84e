//! Collects the recent spans of a cluster whose journals are in a bucket (ADR 56).
//!
//! The query first reads the lanes of all processes. It then requests each journal that none of
//! them has served from a *standby*, which reads the journal in the bucket (ADR 55).

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use takt_follower::Role;
use takt_model::journal::JournalName;
use takt_model::{TenantId, TraceId};
use takt_peers::{JournalRegistry, LocalOrPeer, Peers, QueryJournalCoverage};
use takt_store_reader::CatalogueDelta;

use super::remote::{peer_snapshot, peer_standby_snapshot};
use super::{RecentSnapshot, describe_journals, local_snapshot, standby_snapshot};
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;

/// Maximum number of peers that are tried as the standby of a journal. After that, this process
/// reads the journal itself.
const MAX_STANDBY_PEERS: usize = 2;

/// One query's read of the recent spans.
pub(super) struct JournalRead<'a> {
    pub(super) context: &'a RequestContext,
    pub(super) peers: &'a Peers,
    pub(super) registry: &'a JournalRegistry,
    pub(super) tenants: &'a [TenantId],
    pub(super) trace_id: Option<TraceId>,
    pub(super) handle: &'a QueryHandle,
}

/// The merged responses of all processes.
#[derive(Default)]
struct Responses {
    all: RecentSnapshot,
    /// The addresses of the peers that have responded with a lane.
    peers: BTreeSet<Arc<str>>,
    /// The journals whose lanes will stay behind for a while, because a takeover is replaying them
    /// or their process has a slow link to the bucket. A standby does not help with a lane that is
    /// merely busy, because its journal keeps growing.
    stalled: BTreeSet<JournalName>,
}

impl Responses {
    fn add(&mut self, response: RecentSnapshot, has_slow_link: bool) {
        let behind = response.lanes.iter().filter(|lane| !lane.is_caught_up);
        let epochs = behind.filter_map(|lane| lane.epoch.as_ref());
        let stalled = epochs.filter(|epoch| has_slow_link || epoch.term > 0);
        self.stalled.extend(stalled.map(|epoch| epoch.log.clone()));
        self.all.merge(response);
    }
}

impl JournalRead<'_> {
    /// Returns the recent spans of all open journals. Marks the query as partial if a journal is missing.
    pub(super) async fn snapshot(&self) -> RecentSnapshot {
        let Responses {
            mut all,
            peers,
            mut stalled,
        } = self.read_all_processes().await;

        let lanes = all.lanes.iter();
        let answered = lanes.filter_map(|lane| Some((lane.epoch.clone()?, lane.is_caught_up)));
        let answered: Vec<_> = answered.collect();
        let topic = self.context.kept_or_dropped().topic();
        let mut coverage = self.registry.check_query_coverage(topic, &answered).await;
        // The spans of an ended journal are in blocks, and some may have been deleted since.
        for journal in &coverage.ended {
            all.discard_journal(journal);
        }

        if !coverage.is_unsure && self.context.reads_standbys() {
            stalled.retain(|journal| !all.has_read(journal));
            stalled.extend(coverage.missing.iter().cloned());
            let standbys = stalled.iter().map(|it| self.read_from_standby(it, &peers));
            for (journal, standby) in stalled.iter().zip(join_all(standbys).await) {
                let Some(standby) = standby else { continue };
                coverage.missing.retain(|it| it != journal);
                all.discard_journal(journal);
                all.merge(standby);
            }
        }
        self.mark_gaps(&coverage);
        all
    }

    async fn read_all_processes(&self) -> Responses {
        let others = self.peers.responsive_peers();
        let there = others.iter().map(|peer| {
            let peer = peer.clone();
            peer_snapshot(self.context, peer, self.tenants, self.trace_id, self.handle)
        });
        let here = local_snapshot(self.context, self.tenants, self.trace_id);
        let (here, there) = futures::join!(here, join_all(there));

        let mut responses = Responses::default();
        // `merge` combines only the entries that exist, which is one for each tenant.
        responses.all.catalogue_updates = vec![CatalogueDelta::default(); self.tenants.len()];
        responses.add(here, self.peers.has_slow_link());
        for (peer, response) in others.iter().zip(there) {
            let Some(response) = response else { continue };
            if !response.lanes.is_empty() {
                responses.peers.insert(Arc::clone(&peer.address));
            }
            responses.add(response, peer.has_slow_link());
        }
        responses
    }

    /// Returns the recent spans of a journal from its standby, if they are complete. All queries
    /// choose the same standby among the processes that respond, so that only one replays the journal.
    async fn read_from_standby(
        &self,
        journal: &JournalName,
        responding: &BTreeSet<Arc<str>>,
    ) -> Option<RecentSnapshot> {
        let key = journal.to_string();
        let candidates = self.peers.candidates_for(Role::LiveStore, key.as_bytes());
        let peers = candidates.map_while(|candidate| match candidate {
            LocalOrPeer::Local => None,
            LocalOrPeer::Remote(peer, _) => Some(peer),
        });
        let peers = peers.filter(|peer| responding.contains(&peer.address));
        let peers: Vec<_> = peers.take(MAX_STANDBY_PEERS).collect();

        let mut response = None;
        for peer in peers {
            if response.is_none() {
                response = peer_standby_snapshot(self, peer, journal).await;
            }
        }
        let response = match response {
            Some(response) => response,
            None => standby_snapshot(self.context, journal, self.tenants, self.trace_id).await,
        };
        let lane = response.lanes.first().filter(|lane| lane.is_caught_up)?;
        self.registry.record_standby_snapshot(lane.epoch.as_ref()?);
        Some(response)
    }

    fn mark_gaps(&self, coverage: &QueryJournalCoverage) {
        if !coverage.missing.is_empty() {
            let logs = describe_journals(&Vec::from_iter(&coverage.missing));
            self.handle.mark_partial(format!(
                "no reachable process serves {logs}, so recent spans are missing until another process takes over"
            ));
        } else if coverage.is_unsure {
            self.handle.mark_partial(
                "recent spans may be missing: they are stored in journals, and Takt could not check that its list of journals in the bucket is up to date"
                    .to_owned(),
            );
        }
    }
}

impl RecentSnapshot {
    /// Returns whether a lane has read a journal to its end.
    pub(super) fn has_read(&self, journal: &JournalName) -> bool {
        let mut lanes = self.lanes.iter();
        lanes.any(|lane| lane.is_caught_up && lane.journal_name() == Some(journal))
    }

    /// Drops the segments of a journal whose spans the query finds elsewhere.
    fn discard_journal(&mut self, journal: &JournalName) {
        self.segments
            .retain(|(_, recent)| self.lanes[recent.lane].journal_name() != Some(journal));
        for lane in &mut self.lanes {
            lane.is_caught_up |= lane.journal_name() == Some(journal);
        }
    }
}
