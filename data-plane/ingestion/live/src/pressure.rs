//! Seals segments before their time, so that neither the memory nor the journal fills up.
//!
//! A full live store stops reading, which makes every tenant's results partial. Sealing therefore
//! starts while there is memory for the spans that arrive until the blocks are written. The largest
//! segments go first, because they free the most memory with the fewest blocks.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use takt_journal::{Offset, Record};
use takt_model::TenantId;

use crate::LiveStore;
use crate::tenant::SealPolicy;

/// Divides the consumed records into chunks of half of [`crate::Settings::max_journal_bytes`]. Open
/// segments may have spans from the current chunk and the previous one.
#[derive(Debug, Default)]
pub(crate) struct JournalRetention {
    previous_chunk: Offset,
    current_chunk: Offset,
    current_bytes: u64,
}

impl LiveStore {
    /// Seals the largest open segments, until the others leave a quarter of the memory free. An
    /// eighth must stay free even if the largest of them doubles, as its columns do when they grow.
    ///
    /// Sealed segments count as free, because they are about to be written. The exception is a full
    /// store with `stuck` tenants, whose blocks cannot be written: the others share what is left.
    pub fn seal_largest(&self, stuck: &BTreeSet<TenantId>) {
        let is_full = self.is_over_memory_limit();
        let mut available = self.inner.max_bytes.load(Ordering::Relaxed);
        let mut open = Vec::new();
        for (tenant, live) in self.inner.tenants.read().iter() {
            if is_full && stuck.contains(tenant) {
                available = available.saturating_sub(live.memory_bytes());
            } else if let Some(size) = live.open_segment_size() {
                open.push((size, tenant.clone(), live.clone()));
            }
        }
        if available == 0 && !stuck.is_empty() {
            // No block of another tenant would let the consumer continue.
            return;
        }
        open.sort_by_key(|(size, ..)| Reverse(size.memory_bytes));

        let mut used: usize = open.iter().map(|(size, ..)| size.memory_bytes).sum();
        for (size, tenant, live) in open {
            let reserve = (size.memory_bytes + available / 8).max(available / 4);
            if used + reserve <= available {
                break;
            }
            let policy = SealPolicy {
                min_spans: size.spans.div_ceil(2),
                ..self.seal_policy(self.inner.deps.clock.now())
            };
            self.seal(&tenant, &live, policy, self.consumed_offset());
            // Sealing frees the unused capacity of the columns.
            self.update_tenant_size(&tenant, &live);
            // The traces that stay open are no reason to seal a smaller tenant, and neither is a
            // segment that cannot be sealed during a replay. The next call considers them again.
            used -= size.memory_bytes;
        }
    }

    /// Seals the open segments that keep too much of a journal with a size limit from being
    /// discarded. One span of a small tenant can do so, because a journal discards only its start.
    pub fn seal_to_free_journal(&self) {
        let offset = self.inner.retention.lock().previous_chunk;
        if offset > Offset(0) {
            self.seal_before(offset);
        }
    }

    /// Counts newly consumed `records`, which end before the offset `next`.
    pub(crate) fn count_journal_bytes(&self, records: &[Record], next: Offset) {
        let Some(max_bytes) = self.inner.settings.max_journal_bytes else {
            return;
        };
        let mut retention = self.inner.retention.lock();
        retention.current_bytes += records.iter().map(Record::size).sum::<usize>() as u64;
        if retention.current_bytes >= max_bytes / 2 {
            *retention = JournalRetention {
                previous_chunk: retention.current_chunk,
                current_chunk: next,
                current_bytes: 0,
            };
        }
    }
}
