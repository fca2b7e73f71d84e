//! Keeps a redaction's counts in the store, so that they stay exact if the job is retried.
//!
//! An attempt cannot see what earlier attempts have removed. So each records the IDs of the affected traces *before* it
//! changes them, and the job's count is the number of distinct IDs.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use prost::Message as _;
use takt_model::{TenantId, TraceId};
use takt_store::{Error, Store};
use takt_wire::takt::control::log::v1 as log;
use uuid::Uuid;

use crate::worker::JobError;

/// Maximum number of new blocks that the control plane accepts in a job's result.
const MAX_REPORTED_BLOCKS: usize = 256;
/// The part with the blocks and bytes that the job has written so far.
const TOTALS: &str = "totals";
/// The prefix of the parts with trace IDs.
const TRACES: &str = "traces-";
const ID_BYTES: usize = size_of::<TraceId>();

pub(super) struct Ledger {
    store: Store,
    tenant: TenantId,
    id: Uuid,
    /// Approximate limit for the trace IDs in memory.
    memory_bytes: u64,
    /// Whether no earlier attempt has recorded anything.
    pub(super) is_new: bool,
    /// The work of all attempts. Only [`count_traces`](Self::count_traces) reads the recorded IDs into it.
    pub(super) result: log::JobResult,
}

impl Ledger {
    /// Opens the ledger `id`, with the totals of earlier attempts. `memory_bytes` must not be 0.
    pub(super) async fn open(
        store: &Store,
        tenant: &TenantId,
        id: Uuid,
        memory_bytes: usize,
    ) -> Result<Self, JobError> {
        let is_new = store.list_ledger_parts(tenant, id).await?.is_empty();
        let totals = store.read_ledger_part(tenant, id, TOTALS).await?;
        let result = log::JobResult::decode(totals.unwrap_or_default()).map_err(|error| {
            JobError::Retryable(format!(
                "the object `@redactions/{tenant}/{id}.{TOTALS}` is damaged; delete it ({error})"
            ))
        })?;
        Ok(Self {
            store: store.clone(),
            tenant: tenant.clone(),
            id,
            memory_bytes: memory_bytes as u64,
            is_new,
            result,
        })
    }

    /// Records traces that the job is about to change. A trace may be recorded several times.
    pub(super) async fn record_traces(&self, traces: &[TraceId]) -> Result<(), Error> {
        if traces.is_empty() {
            return Ok(());
        }
        let part = format!("{TRACES}{}", takt_kit::ids::random_uuid());
        let ids: Vec<u8> = traces.iter().flat_map(|id| id.0).collect();
        self.store
            .put_ledger_part(&self.tenant, self.id, &part, ids.into())
            .await
    }

    /// Sets the result's traces to the number of distinct recorded traces. If their IDs do not fit in memory, each
    /// pass over the ledger counts some of them.
    pub(super) async fn count_traces(&mut self) -> Result<(), Error> {
        let mut parts = self.store.list_ledger_parts(&self.tenant, self.id).await?;
        parts.retain(|part| part.name.starts_with(TRACES));
        let bytes: u64 = parts.iter().map(|part| part.bytes).sum();
        let passes = bytes.div_ceil(self.memory_bytes);

        let mut count = 0;
        for pass in 0..passes {
            let mut ids = Vec::new();
            for part in &parts {
                let read = self
                    .store
                    .read_ledger_part(&self.tenant, self.id, &part.name);
                let content = read.await?.unwrap_or_default();
                let select = move || ids_in_pass(&content, pass, passes);
                ids.extend(takt_kit::blocking(select).await);
            }
            count += takt_kit::blocking(move || count_distinct(ids)).await;
        }
        self.result.traces = count;
        Ok(())
    }

    /// Saves the blocks and bytes in the result for later attempts.
    pub(super) async fn save_totals(&self) -> Result<(), Error> {
        let totals = self.reported_result().encode_to_vec();
        self.store
            .put_ledger_part(&self.tenant, self.id, TOTALS, totals.into())
            .await
    }

    /// Returns the result, with no more blocks than the control plane accepts.
    pub(super) fn reported_result(&self) -> log::JobResult {
        let blocks = self.result.blocks.iter().take(MAX_REPORTED_BLOCKS);
        log::JobResult {
            blocks: blocks.cloned().collect(),
            ..self.result
        }
    }
}

fn ids_in_pass(content: &[u8], pass: u64, passes: u64) -> Vec<[u8; ID_BYTES]> {
    // Clients choose the IDs, so only their hashes are evenly spread.
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let ids = content.as_chunks::<ID_BYTES>().0.iter().copied();
    ids.filter(|id| hasher.hash_one(id) % passes == pass)
        .collect()
}

fn count_distinct(mut ids: Vec<[u8; ID_BYTES]>) -> u64 {
    ids.sort_unstable();
    ids.dedup();
    ids.len() as u64
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fixture::Fixture;

    #[tokio::test]
    async fn each_trace_is_counted_once_across_attempts_whatever_the_memory() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let store = fixture.parts.catalogue.store();
        let open = |memory| Ledger::open(store, &fixture.tenant, Uuid::nil(), memory);
        for numbers in [1..=150, 100..=200] {
            let traces = Vec::from_iter(numbers.map(|it| TraceId([it; 16])));
            let attempt = open(1).await.unwrap();
            attempt.record_traces(&traces).await.unwrap();
        }

        for memory in [1 << 20, 500] {
            let mut ledger = open(memory).await.unwrap();
            ledger.count_traces().await.unwrap();
            assert_eq!(ledger.result.traces, 200, "{memory} bytes");
        }
    }
}
