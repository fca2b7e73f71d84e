//! Collects recent spans when ingesting from Kafka (ADR 59). Every zone reads each partition. All zones are queried and the
//! first caught-up replica is used, so a slow or unavailable zone does not delay the query.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use takt_follower::Role;
use takt_model::journal::{JournalName, PartitionRole};
use takt_model::{TenantId, TraceId};
use takt_peers::{KafkaPartitionTracker, Peers};
use takt_store_reader::CatalogueDelta;
use tokio::time::{Instant, sleep, timeout_at};

use super::remote::peer_snapshot;
use super::{LaneProgress, RecentSnapshot, UNREAD_JOURNAL_LAG, describe_journals, local_snapshot};
use crate::base::work::QueryHandle;
use crate::executor::context::{KeptOrDropped, RequestContext};

/// Extra time to wait for peers that only report catalogue changes. The next catalogue refresh finds missed changes anyway.
const UPDATE_WAIT: Duration = Duration::from_millis(50);
/// The pause before a query asks again for the spans of a sampler that is failing over.
const FAILOVER_RETRY: Duration = Duration::from_millis(250);

/// A pending snapshot request. The flag is true if the peer serves no spans for this query, and only reports catalogue changes.
type PendingSnapshot<'a> = BoxFuture<'a, (bool, Option<RecentSnapshot>)>;

/// Collects the recent spans from the live stores and samplers. A partition without a response marks the query as partial.
///
/// Only one process serves a sampler's spans. If that has just stopped, the query waits for the
/// standby or the next owner.
pub(super) async fn kafka_snapshot(
    context: &RequestContext,
    (peers, partitions): (&Peers, &KafkaPartitionTracker),
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> RecentSnapshot {
    loop {
        let read = read_partitions(context, (peers, partitions), tenants, trace_id, handle);
        let (all, needed) = read.await;

        let topic = context.kept_or_dropped().topic();
        let mut is_failing_over = false;
        let is_sampler = |log: &&JournalName| log.partition_role() == Some(PartitionRole::Sample);
        for log in needed.iter().filter(is_sampler) {
            let is_served = all.has_read(log);
            is_failing_over |= partitions.sampler_gaps().record(log, topic, is_served);
        }

        let samplers = || peers.available_members(&context.executor().view(), Role::Sampler);
        if !is_failing_over || samplers().is_empty() {
            mark_unserved_journals(&all, &needed, handle);
            return all;
        }
        drop(all);
        sleep(FAILOVER_RETRY).await;
    }
}

/// Returns the best response for each partition, and the journals that a complete result needs.
async fn read_partitions(
    context: &RequestContext,
    (peers, partitions): (&Peers, &KafkaPartitionTracker),
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> (RecentSnapshot, BTreeSet<JournalName>) {
    let (view, is_of_kept) = (
        context.executor().view(),
        context.kept_or_dropped() == KeptOrDropped::Kept,
    );
    // Spans may still wait for a sampler after the tenant's last sampling policy is removed.
    let samples = tenants
        .iter()
        .any(|it| view.sampling.may_have_weighted_spans(it));
    let mut needed = BTreeSet::new();
    if is_of_kept {
        needed.extend(partitions.readable_partition_journals(&view, PartitionRole::Build));
        if view.partitions.is_empty() {
            handle.mark_partial(
                "no live store is reading a Kafka partition yet, so recent spans are missing"
                    .to_owned(),
            );
        }
    }
    if samples {
        needed.extend(partitions.open_journals(&view, PartitionRole::Sample));
    }
    let matters = |log: &JournalName| match log.partition_role() {
        Some(PartitionRole::Build) => is_of_kept,
        Some(PartitionRole::Sample) | None => samples,
        Some(PartitionRole::Generate) => false,
    };
    // Pending partitions may have spans: a distributor can see their activation first, or Tempo may have written to them.
    let pending = view
        .partitions
        .iter()
        .filter(|it| is_of_kept && !it.status.is_readable());
    let pending: BTreeSet<JournalName> = pending
        .map(|it| partitions.journal_name(PartitionRole::Build, it.number))
        .collect();
    let awaited = pending.union(&needed).cloned().collect();

    let (requests, mut update_peers) = (FuturesUnordered::new(), 0);
    requests.push(
        local_snapshot(context, tenants, trace_id)
            .map(|it| (false, Some(it)))
            .boxed(),
    );
    for peer in peers.responsive_peers() {
        let has_spans =
            is_of_kept && peer.has_role(Role::LiveStore) || samples && peer.has_role(Role::Sampler);
        let is_update_only =
            !has_spans && (peer.has_role(Role::Worker) || peer.has_role(Role::QueryFrontend));
        if has_spans || is_update_only {
            update_peers += usize::from(is_update_only);
            let opened = peer_snapshot(context, peer, tenants, trace_id, handle);
            requests.push(opened.map(move |it| (is_update_only, it)).boxed());
        }
    }
    let mut all = RecentSnapshot {
        catalogue_updates: vec![CatalogueDelta::default(); tenants.len()],
        ..RecentSnapshot::default()
    };
    all.merge_until_complete(requests, awaited, &matters, update_peers)
        .await;
    needed.extend(all.unread_journals().filter(|log| matters(log)).cloned());
    // If all partitions are pending, the ring is new and no process has checked yet whether they have records.
    let is_new = pending.len() == view.partitions.len();
    let is_opened = |log: &JournalName| {
        all.lanes
            .iter()
            .any(|lane| lane.journal_name() == Some(log))
    };
    needed.extend(pending.into_iter().filter(|log| is_new || is_opened(log)));
    all.keep_best_replicas(&needed);
    let read = all.lanes.iter().filter(|lane| lane.is_caught_up);
    read.filter_map(|lane| lane.epoch.as_ref())
        .for_each(|it| partitions.record_caught_up_reader(it));
    partitions.refresh();
    (all, needed)
}

impl RecentSnapshot {
    /// Returns the journals that a process reported as known but not read by it.
    fn unread_journals(&self) -> impl Iterator<Item = &JournalName> {
        let unread = self
            .lanes
            .iter()
            .filter(|lane| lane.lag == UNREAD_JOURNAL_LAG);
        unread.filter_map(LaneProgress::journal_name)
    }

    /// Merges snapshots until each `awaited` journal has a caught-up reader. If a snapshot reports an unread journal that `matters`,
    /// awaits that journal too. Then waits briefly for the `update_peers`, which only report catalogue changes.
    async fn merge_until_complete(
        &mut self,
        mut requests: FuturesUnordered<PendingSnapshot<'_>>,
        mut awaited: BTreeSet<JournalName>,
        matters: &(impl Fn(&JournalName) -> bool + Sync),
        mut update_peers: usize,
    ) {
        let mut deadline = None;
        while !awaited.is_empty() || update_peers > 0 {
            let next = match awaited.is_empty() {
                true => {
                    let deadline = *deadline.get_or_insert_with(|| Instant::now() + UPDATE_WAIT);
                    timeout_at(deadline, requests.next()).await.ok().flatten()
                }
                false => requests.next().await,
            };
            let Some((is_update_only, snapshot)) = next else {
                return;
            };
            update_peers -= usize::from(is_update_only);
            if let Some(snapshot) = snapshot {
                let unread = snapshot.unread_journals().filter(|log| matters(log));
                awaited.extend(unread.cloned());
                self.merge(snapshot);
                let read = self.lanes.iter().filter(|lane| lane.is_caught_up);
                for log in read.filter_map(LaneProgress::journal_name) {
                    awaited.remove(log);
                }
            }
        }
    }

    /// Keeps one lane per journal: the first that is caught up, or else the one with the least lag. Ignores the lag of journals
    /// that are not in `needed`.
    fn keep_best_replicas(&mut self, needed: &BTreeSet<JournalName>) {
        let mut best = BTreeMap::<JournalName, usize>::new();
        let rank = |at: usize| {
            Some(&self.lanes[at])
                .filter(|it| !it.is_caught_up)
                .map(|it| it.lag)
        };
        for (at, lane) in self.lanes.iter().enumerate() {
            let Some(log) = lane.journal_name() else {
                continue;
            };
            let known = best.entry(log.clone()).or_insert(at);
            if rank(at) < rank(*known) {
                *known = at;
            }
        }
        let best: BTreeSet<usize> = best.into_values().collect();
        self.segments
            .retain(|(_, recent)| best.contains(&recent.lane));
        for (at, lane) in self.lanes.iter_mut().enumerate() {
            if !best.contains(&at)
                || lane.lag == UNREAD_JOURNAL_LAG
                || lane.journal_name().is_none_or(|log| !needed.contains(log))
            {
                (lane.epoch, lane.is_caught_up) = (None, true);
            }
        }
    }
}

/// Marks the query as partial if no process has responded for one of the `needed` journals.
fn mark_unserved_journals(
    all: &RecentSnapshot,
    needed: &BTreeSet<JournalName>,
    handle: &QueryHandle,
) {
    let answered = BTreeSet::from_iter(all.lanes.iter().filter_map(LaneProgress::journal_name));
    let missing: Vec<&JournalName> = needed.iter().filter(|it| !answered.contains(it)).collect();
    if !missing.is_empty() {
        handle.mark_partial(format!(
            "no reachable process serves {}, so recent spans are missing",
            describe_journals(&missing)
        ));
    }
}
