//! Reads and writes a tenant's records, which are one object: JSON, compressed with Zstandard.

use std::fmt;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use takt_analysis::IncidentRecords;
use takt_kit::blocking;
use takt_lifecycle::Generation;
use takt_model::TenantId;
use takt_store::Store;
use takt_store::incidents::{DIRECTORY, Revision};
use tokio::time::timeout;

const VERSION: u32 = 1;
/// An alerting rule waits for these requests, and can do without the records.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Number of times that a change is tried while other processes write the records.
const MAX_ATTEMPTS: usize = 5;

#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("cannot reach the incident records: {0}; try again")]
    Store(#[from] takt_store::Error),
    #[error("the object store did not respond to a request for the incident records; try again")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error(
        "the incident records are damaged: {0}; delete the tenant's directory under `@incidents` in the object store"
    )]
    Damaged(#[from] std::io::Error),
    #[error("the incident records have format {0}, which only a newer release can read")]
    TooNew(u32),
    #[error("other processes keep changing the incident records; try again")]
    Contended,
    #[error("a redaction has finished during the detection of incidents; try again")]
    Redacted(Generation),
}

#[derive(Serialize, Deserialize)]
struct Document<T> {
    version: u32,
    records: T,
}

/// The newest revision of a tenant's records.
pub(crate) struct StoredRecords {
    /// The records, or the reason why they cannot be decoded.
    pub(crate) records: Result<IncidentRecords, RecordError>,
    /// The revision that replaces them.
    pub(crate) next: Revision,
}

#[derive(Debug)]
pub(crate) struct RecordStore(Store);

impl RecordStore {
    pub(crate) fn new(store: &Store) -> Self {
        Self(store.clone())
    }

    /// Returns the part of the store that has one directory of records for each tenant.
    pub(crate) fn all_tenants(&self) -> Store {
        self.0.with_sub_prefix(DIRECTORY)
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<IncidentRecords, RecordError> {
        self.read(tenant).await?.records
    }

    pub(crate) async fn read(&self, tenant: &TenantId) -> Result<StoredRecords, RecordError> {
        let stored = timeout(TIMEOUT, self.0.read_incident_records(tenant)).await??;
        Ok(match stored {
            Some((revision, bytes)) => StoredRecords {
                records: blocking(move || decode(&bytes)).await,
                next: revision.next(),
            },
            None => StoredRecords {
                records: Ok(IncidentRecords::default()),
                next: Revision::FIRST,
            },
        })
    }

    /// Deletes the copies that interrupted changes have left. Returns the revision that replaces
    /// the records.
    pub(crate) async fn delete_copies(&self, tenant: &TenantId) -> Result<Revision, RecordError> {
        let newest = timeout(TIMEOUT, self.0.delete_old_incident_records(tenant)).await??;
        Ok(newest.map_or(Revision::FIRST, Revision::next))
    }
}

/// Changes the stored records of one tenant, one change at a time.
///
/// A write can still arrive after its caller has given up, and bring back data that a redaction has
/// removed. The writer therefore keeps an unfinished write, and completes it before the next change.
#[derive(Default)]
pub(crate) struct RecordWriter {
    unfinished: Option<BoxFuture<'static, Result<bool, takt_store::Error>>>,
}

impl RecordWriter {
    /// Applies `change` to the stored records, and returns them with its result.
    ///
    /// If another process writes the records meanwhile, `change` is applied again to the new ones.
    /// These may already contain it, so it must be idempotent.
    pub(crate) async fn update<T>(
        &mut self,
        store: &RecordStore,
        tenant: &TenantId,
        change: impl Fn(&mut IncidentRecords) -> T,
    ) -> Result<(IncidentRecords, T), RecordError> {
        self.update_in(None, store, tenant, change).await
    }

    /// Like [`update`](Self::update), for a change that comes from spans that were read in
    /// `generation`. Fails with [`RecordError::Redacted`] if the tenant has another generation.
    ///
    /// A redaction that finishes after this check writes the next revision, so that this write fails.
    pub(crate) async fn update_in<T>(
        &mut self,
        generation: Option<Generation>,
        store: &RecordStore,
        tenant: &TenantId,
        change: impl Fn(&mut IncidentRecords) -> T,
    ) -> Result<(IncidentRecords, T), RecordError> {
        self.finish_write().await?;

        for _ in 0..MAX_ATTEMPTS {
            let stored = store.read(tenant).await?;
            let before = stored.records?;
            let mut records = before.clone();
            let result = change(&mut records);
            if records == before {
                return Ok((records, result));
            }

            if let Some(expected) = generation {
                let current = timeout(TIMEOUT, store.0.read_generation(tenant)).await??;
                if current != expected {
                    return Err(RecordError::Redacted(current));
                }
            }

            let saved = self.save(store, tenant, stored.next, records.clone());
            if saved.await? {
                return Ok((records, result));
            }
        }
        Err(RecordError::Contended)
    }

    /// Returns false if another process has changed the records.
    pub(crate) async fn save(
        &mut self,
        store: &RecordStore,
        tenant: &TenantId,
        revision: Revision,
        records: IncidentRecords,
    ) -> Result<bool, RecordError> {
        let bytes = blocking(move || encode(&records)).await?;

        let store = store.0.clone();
        let tenant = tenant.clone();
        let write = async move { store.put_incident_records(&tenant, revision, bytes).await };
        let write = self.unfinished.insert(write.boxed());
        let result = timeout(TIMEOUT, write).await?;
        self.unfinished = None;
        Ok(result?)
    }

    /// Waits until no write can change the stored records.
    pub(crate) async fn finish_write(&mut self) -> Result<(), RecordError> {
        if let Some(write) = &mut self.unfinished {
            if let Err(error) = timeout(TIMEOUT, write).await? {
                tracing::debug!(%error, "an abandoned write of incident records has failed");
            }
            self.unfinished = None;
        }
        Ok(())
    }
}

impl fmt::Debug for RecordWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut writer = f.debug_struct("RecordWriter");
        writer.field("unfinished", &self.unfinished.is_some());
        writer.finish()
    }
}

fn encode(records: &IncidentRecords) -> std::io::Result<Vec<u8>> {
    let document = Document {
        version: VERSION,
        records,
    };
    let mut encoder = zstd::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.include_checksum(true)?;
    std::io::copy(&mut &serde_json::to_vec(&document)?[..], &mut encoder)?;
    encoder.finish()
}

fn decode(bytes: &[u8]) -> Result<IncidentRecords, RecordError> {
    let json = zstd::decode_all(bytes)?;
    let document: Document<&serde_json::value::RawValue> =
        serde_json::from_slice(&json).map_err(std::io::Error::from)?;
    if document.version != VERSION {
        return Err(RecordError::TooNew(document.version));
    }
    Ok(serde_json::from_str(document.records.get()).map_err(std::io::Error::from)?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};

    use super::*;

    fn compress(json: &str) -> Vec<u8> {
        zstd::encode_all(json.as_bytes(), 0).unwrap()
    }

    #[test]
    fn format_1_stays_readable() {
        let stored = include_str!("../tests/records-1.json");
        let records = decode(&compress(stored)).unwrap();

        let rewritten = zstd::decode_all(&encode(&records).unwrap()[..]).unwrap();
        let rewritten: serde_json::Value = serde_json::from_slice(&rewritten).unwrap();
        assert_eq!(rewritten, stored.parse::<serde_json::Value>().unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_waits_for_a_write_that_has_timed_out() {
        let slow_writes = ThrottleConfig {
            wait_put_per_call: TIMEOUT.mul_f64(2.5),
            ..ThrottleConfig::default()
        };
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow_writes));
        let store = Store::from_client(objects, "".into(), 0, takt_store::Metrics::default());
        let store = RecordStore::new(&store);
        let tenant = TenantId::for_single_tenant_mode();
        let records = decode(&compress(include_str!("../tests/records-1.json"))).unwrap();

        let mut writer = RecordWriter::default();
        let replace = |stored: &mut IncidentRecords| stored.clone_from(&records);
        let saved = writer.update(&store, &tenant, replace).await;
        assert!(matches!(saved, Err(RecordError::TimedOut(_))));
        let too_early = writer.update(&store, &tenant, |_| ()).await;
        assert!(matches!(too_early, Err(RecordError::TimedOut(_))));
        let (stored, ()) = writer.update(&store, &tenant, |_| ()).await.unwrap();
        assert_eq!(stored, records);
    }

    #[test]
    fn a_damaged_object_differs_from_a_newer_one() {
        let newer = compress(r#"{"version": 2, "records": {}}"#);
        assert!(matches!(decode(&newer), Err(RecordError::TooNew(2))));

        let whole = encode(&IncidentRecords::default()).unwrap();
        let truncated = &whole[..whole.len() - 1];
        assert!(matches!(decode(truncated), Err(RecordError::Damaged(_))));
    }
}
