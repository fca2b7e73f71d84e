//! The entries that wait to be written to the object store.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_model::TenantId;

use crate::format::TARGET_BYTES;
use crate::{EntryFilter, Erasure, QueryLogEntry, ReadApi, ReadOutcome};

/// Maximum size of the waiting entries. Beyond it, the tenant with the most bytes loses its oldest.
const MAX_WAITING_BYTES: usize = 16 << 20;

/// Waiting entries that fit in one object.
#[derive(Debug, Default)]
pub struct PendingBatch {
    pub entries: Vec<Arc<QueryLogEntry>>,
    last_number: u64,
}

#[derive(Default)]
pub(super) struct PendingEntries {
    /// The entries, numbered in the order in which they were added.
    waiting: BTreeMap<u64, Arc<QueryLogEntry>>,
    next_number: u64,
    waiting_bytes: usize,
    /// The waiting entries by the tenants that they have read.
    by_tenants: BTreeMap<Vec<TenantId>, TenantEntries>,
    /// The sums of the recent evaluations of each rule.
    summaries: BTreeMap<SummaryKey, Arc<QueryLogEntry>>,
    summary_bytes: usize,
    waiting_bytes_metric: Gauge,
    lost_entries: Counter,
}

#[derive(Default)]
struct TenantEntries {
    numbers: BTreeSet<u64>,
    bytes: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SummaryKey {
    tenants: Vec<TenantId>,
    query: String,
    outcome: ReadOutcome,
}

impl PendingEntries {
    pub(super) fn register_metrics(&self, registry: &mut Registry) {
        registry.register(
            "takt_query_log_waiting_bytes",
            "Size of the query log's entries that wait to be written to the object store",
            self.waiting_bytes_metric.clone(),
        );
        registry.register(
            "takt_query_log_lost_entries",
            "Entries of the query log that were dropped because the object store did not accept them in time",
            self.lost_entries.clone(),
        );
    }

    pub(super) fn add(&mut self, entry: QueryLogEntry) {
        match entry.api {
            ReadApi::Rule => self.add_to_summary(entry),
            _ => self.push(Arc::new(entry)),
        }
    }

    fn add_to_summary(&mut self, entry: QueryLogEntry) {
        let key = SummaryKey {
            tenants: entry.tenants.clone(),
            query: entry.request.query.clone(),
            outcome: entry.outcome,
        };
        match self.summaries.entry(key) {
            Entry::Occupied(mut summary) => {
                let summary = Arc::make_mut(summary.get_mut());
                summary.count += 1;
                summary.bytes_read = summary.bytes_read.saturating_add(entry.bytes_read);
                summary.duration_nanos =
                    summary.duration_nanos.saturating_add(entry.duration_nanos);
            }
            Entry::Vacant(slot) => {
                self.summary_bytes += entry.size();
                slot.insert(Arc::new(entry));
            }
        }

        if self.summary_bytes >= TARGET_BYTES {
            self.close_summaries();
        }
    }

    pub(super) fn close_summaries(&mut self) {
        self.summary_bytes = 0;
        for summary in std::mem::take(&mut self.summaries).into_values() {
            self.push(summary);
        }
    }

    pub(super) fn push(&mut self, entry: Arc<QueryLogEntry>) {
        self.insert(self.next_number, entry);
        self.next_number += 1;

        while self.waiting_bytes > MAX_WAITING_BYTES
            && let Some(largest) = self.by_tenants.values().max_by_key(|it| it.bytes)
            && let Some(&oldest) = largest.numbers.first()
        {
            self.remove_entry(oldest);
            self.lost_entries.inc();
        }
    }

    fn insert(&mut self, number: u64, entry: Arc<QueryLogEntry>) {
        self.set_waiting_bytes(self.waiting_bytes + entry.size());
        let own = self.by_tenants.entry(entry.tenants.clone()).or_default();
        own.numbers.insert(number);
        own.bytes += entry.size();
        self.waiting.insert(number, entry);
    }

    /// Returns the numbers of the entries that have read `tenant`.
    pub(super) fn numbers_of(&self, tenant: &TenantId) -> Vec<u64> {
        let all = self.by_tenants.iter();
        let own = all.filter(|(tenants, _)| tenants.contains(tenant));
        own.flat_map(|(_, it)| &it.numbers).copied().collect()
    }

    pub(super) fn erase(&mut self, number: u64, erasure: &Erasure) {
        let entry = self.waiting.get(&number).map(|it| QueryLogEntry::clone(it));
        if let Some(mut entry) = entry
            && erasure.apply(&mut entry)
        {
            self.remove_entry(number);
            self.insert(number, Arc::new(entry));
        }
    }

    /// Removes the entries that have read no other tenant.
    pub(super) fn remove_tenant(&mut self, tenant: &TenantId) {
        let own = self.by_tenants.get(std::slice::from_ref(tenant));
        for number in own.map(|it| it.numbers.clone()).unwrap_or_default() {
            self.remove_entry(number);
        }
    }

    fn remove_entry(&mut self, number: u64) {
        let Some(entry) = self.waiting.remove(&number) else {
            return;
        };
        self.set_waiting_bytes(self.waiting_bytes - entry.size());
        if let Some(own) = self.by_tenants.get_mut(&entry.tenants) {
            own.numbers.remove(&number);
            own.bytes -= entry.size();
            if own.numbers.is_empty() {
                self.by_tenants.remove(&entry.tenants);
            }
        }
    }

    fn set_waiting_bytes(&mut self, bytes: usize) {
        self.waiting_bytes = bytes;
        self.waiting_bytes_metric
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(super) fn has_full_batch(&self) -> bool {
        self.waiting_bytes >= TARGET_BYTES
    }

    pub(super) fn batches(&self) -> Vec<PendingBatch> {
        let mut batches = Vec::new();
        let mut batch = PendingBatch::default();
        let mut bytes = 0;
        for (number, entry) in &self.waiting {
            batch.entries.push(Arc::clone(entry));
            batch.last_number = *number;
            bytes += entry.size();
            if bytes >= TARGET_BYTES {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
        }

        if !batch.entries.is_empty() {
            batches.push(batch);
        }
        batches
    }

    /// Removes the entries of `batch` and all older ones.
    pub(super) fn remove(&mut self, batch: &PendingBatch) {
        while let Some((&number, _)) = self.waiting.range(..=batch.last_number).next() {
            self.remove_entry(number);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<QueryLogEntry>> {
        self.waiting.values().chain(self.summaries.values())
    }

    pub(super) fn matching(&self, filter: &EntryFilter) -> Vec<Arc<QueryLogEntry>> {
        let entries = self.all().filter(|entry| filter.matches(entry));
        entries.cloned().collect()
    }

    pub(super) fn lost_entries(&self) -> u64 {
        self.lost_entries.get()
    }
}
