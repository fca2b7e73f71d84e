//! Reads and writes a tenant's records, which are one object: JSON, compressed with Zstandard.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_analysis::IncidentRecords;
use takt_kit::blocking;
use takt_model::TenantId;
use takt_store::Store;
use tokio::time::timeout;

const VERSION: u32 = 1;
/// An alerting rule waits for these requests, and can do without the records.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("cannot reach the incident records: {0}")]
    Store(#[from] takt_store::Error),
    #[error("the object store did not respond to a request for the incident records")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error("the incident records are damaged: {0}")]
    Damaged(#[from] std::io::Error),
    #[error("the incident records have format {0}, which only a newer release can read")]
    TooNew(u32),
}

#[derive(Serialize, Deserialize)]
struct Document<T> {
    version: u32,
    records: T,
}

#[derive(Debug)]
pub(crate) struct RecordStore(Store);

impl RecordStore {
    pub(crate) fn new(store: &Store) -> Self {
        Self(store.clone())
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<IncidentRecords, RecordError> {
        match timeout(TIMEOUT, self.0.read_incident_records(tenant)).await?? {
            Some(bytes) => blocking(move || decode(&bytes)).await,
            None => Ok(IncidentRecords::default()),
        }
    }

    pub(crate) async fn save(
        &self,
        tenant: &TenantId,
        records: IncidentRecords,
    ) -> Result<(), RecordError> {
        let bytes = blocking(move || encode(&records)).await?;
        Ok(timeout(TIMEOUT, self.0.put_incident_records(tenant, bytes.into())).await??)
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

    #[test]
    fn a_damaged_object_differs_from_a_newer_one() {
        let newer = compress(r#"{"version": 2, "records": {}}"#);
        assert!(matches!(decode(&newer), Err(RecordError::TooNew(2))));

        let whole = encode(&IncidentRecords::default()).unwrap();
        let truncated = &whole[..whole.len() - 1];
        assert!(matches!(decode(truncated), Err(RecordError::Damaged(_))));
    }
}
