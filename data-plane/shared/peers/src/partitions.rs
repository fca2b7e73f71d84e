//! Determines which Kafka partitions a query must read, according to the control plane (ADR 59).
//!
//! If other partitions have records too, the live stores name them in their responses. The reader of a partition also
//! reports each block that is written from the partition. Blocks that were written before the reader started must come
//! from the catalogue.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use takt_follower::{View, ViewHandle};
use takt_model::journal::{JournalName, PartitionRole};
use takt_model::{TenantId, UnixNano};
use takt_store_reader::CatalogueReader;

use crate::losses::{SpanLoss, UNREADABLE_WARNING, describe_partitions};
use crate::{JournalEpoch, LossRegistry, SamplerGaps};

/// Number of recent readers remembered for each partition. Each zone has its own reader, so this number must exceed the
/// number of zones.
const TERMS: usize = 32;

/// Tracks the journals of a Kafka cluster, which are its partitions. Clones share their state.
#[derive(Debug, Clone)]
pub struct KafkaPartitionTracker(Arc<TrackerInner>);

#[derive(Debug)]
struct TrackerInner {
    topic: String,
    losses: LossRegistry,
    view: ViewHandle,
    catalogues: Vec<CatalogueReader>,
    /// For each journal, the readers that have recently responded. Each is identified by its term, a number that
    /// changes whenever a reader starts.
    terms: Mutex<BTreeMap<JournalName, VecDeque<u64>>>,
    /// The journals that were open at the last call of `refresh`.
    open: Mutex<BTreeSet<JournalName>>,
    sampler_gaps: SamplerGaps,
}

impl KafkaPartitionTracker {
    #[must_use]
    pub fn new(
        topic: String,
        losses: LossRegistry,
        view: ViewHandle,
        catalogues: Vec<CatalogueReader>,
    ) -> Self {
        Self(Arc::new(TrackerInner {
            topic,
            losses,
            view,
            catalogues,
            terms: Mutex::default(),
            open: Mutex::default(),
            sampler_gaps: SamplerGaps::default(),
        }))
    }

    #[must_use]
    pub fn losses(&self) -> &LossRegistry {
        &self.0.losses
    }

    #[must_use]
    pub fn sampler_gaps(&self) -> &SamplerGaps {
        &self.0.sampler_gaps
    }

    /// Returns a warning if a query's result may lack spans because Kafka lost records. The query is for `tenants`, and
    /// its time range begins at `start`. Call this after the live stores have responded.
    pub async fn lost_spans_warning(
        &self,
        tenants: &[TenantId],
        start: UnixNano,
    ) -> Option<String> {
        let Some(mut losses) = self.0.losses.current().await else {
            return Some(
                "results may be incomplete: cannot read the list of Kafka data losses, because the bucket is not responding"
                    .to_owned(),
            );
        };
        let view = self.0.view.load();
        let samples = tenants
            .iter()
            .any(|it| view.sampling.may_have_weighted_spans(it));
        losses.retain(|loss| {
            loss.detected >= start
                && (samples || loss.log.partition_role() != Some(PartitionRole::Sample))
        });
        let Some(logs) = describe_partitions(&losses) else {
            let has_unreadable = losses.iter().any(SpanLoss::is_of_unreadable_spans);
            return has_unreadable.then(|| UNREADABLE_WARNING.to_owned());
        };
        Some(format!(
            "Kafka lost records of {logs}, so spans may be missing"
        ))
    }

    #[must_use]
    pub fn journal_name(&self, partition_role: PartitionRole, partition: u32) -> JournalName {
        JournalName::for_partition(partition_role, &self.0.topic, partition)
    }

    /// Returns the journal name for each Kafka partition that the control plane lists as readable. If `partition_role`
    /// is the sampler's and no tenant has tail sampling policies, the result is empty.
    #[must_use]
    pub fn readable_partition_journals(
        &self,
        view: &View,
        partition_role: PartitionRole,
    ) -> BTreeSet<JournalName> {
        let is_in_use = partition_role == PartitionRole::Build || view.sampling.has_tail_policies();
        let ring = view.partitions.iter();
        let ring = ring.filter(|it| is_in_use && it.status.is_readable());
        ring.map(|it| self.journal_name(partition_role, it.number))
            .collect()
    }

    /// Returns the journals that may contain spans: the [readable ones](Self::readable_partition_journals), and those
    /// of partitions that a process has leased although the control plane does not list the partition.
    #[must_use]
    pub fn open_journals(
        &self,
        view: &View,
        partition_role: PartitionRole,
    ) -> BTreeSet<JournalName> {
        let prefix = format!("{}/", partition_role.name());
        let leases = view.leases(&prefix);
        let leased = leases.filter_map(|it| it.lease[prefix.len()..].parse().ok());
        let is_pending = |number: &u32| {
            view.partition(*number)
                .is_some_and(|it| !it.status.is_readable())
        };
        let others = leased
            .filter(|it| !is_pending(it))
            .map(|it| self.journal_name(partition_role, it));
        others
            .chain(self.readable_partition_journals(view, partition_role))
            .collect()
    }

    /// Records a response from a reader that has read all of a journal. A reader does not report blocks that were
    /// written before it started, so the first response of a new reader marks the catalogues as stale. Call this
    /// before listing the query's blocks.
    pub fn record_caught_up_reader(&self, journal_epoch: &JournalEpoch) {
        let mut terms = self.0.terms.lock();
        let terms = terms.entry(journal_epoch.log.clone()).or_default();
        if !terms.contains(&journal_epoch.term) {
            terms.truncate(TERMS - 1);
            terms.push_front(journal_epoch.term);
            self.invalidate_caches();
        }
    }

    /// Updates the set of open journals from the view. If a journal has disappeared, marks the cached lists of blocks
    /// as stale, because no reader will report that journal's last blocks. Call this every second, and for each query.
    pub fn refresh(&self) {
        let view = self.0.view.load();
        let open = [PartitionRole::Build, PartitionRole::Sample]
            .into_iter()
            .flat_map(|duty| self.open_journals(&view, duty));
        let open: BTreeSet<JournalName> = open.collect();
        let mut known = self.0.open.lock();
        if !known.is_subset(&open) {
            self.invalidate_caches();
        }
        *known = open;
    }

    pub(crate) fn invalidate_caches(&self) {
        self.0
            .catalogues
            .iter()
            .for_each(CatalogueReader::mark_all_stale);
        self.0.losses.invalidate();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn results_are_partial_while_the_list_of_losses_cannot_be_read() {
        let store = ThrottledStore::new(InMemory::new(), ThrottleConfig::default());
        let store = Arc::new(store);
        let losses = LossRegistry::new(store.clone(), "losses".into(), None);
        let (topic, view) = ("spans".to_owned(), ViewHandle::default());
        let partitions = KafkaPartitionTracker::new(topic, losses, view, Vec::new());
        assert_eq!(partitions.lost_spans_warning(&[], UnixNano(0)).await, None);

        store.config_mut(|config| config.wait_list_per_call = Duration::from_hours(1));
        partitions.invalidate_caches();
        let reason = partitions
            .lost_spans_warning(&[], UnixNano(0))
            .await
            .unwrap();
        assert!(reason.contains("cannot read the list"), "{reason}");
    }
}
