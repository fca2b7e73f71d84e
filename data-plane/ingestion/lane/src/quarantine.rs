//! The format of spans that cannot be encoded as a block, which the block builder *quarantines* in the store.
//!
//! An object has OTLP export requests, each preceded by its length (u32, little endian). `takt send` can read it.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use bytes::Bytes;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store::Store;
use takt_store::quarantine::QuarantineKey;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::encode::encode_trace_proto;

/// Maximum number of spans in each export request.
const SPANS_PER_REQUEST: usize = 1000;

/// Encodes spans as the content of a quarantine object.
///
/// # Errors
/// Fails if a request exceeds 4 GiB.
pub fn encode(columns: &SpanColumns) -> io::Result<Bytes> {
    let rows: Vec<u32> = (0..).take(columns.len()).collect();
    let mut encoded = Vec::new();
    for rows in rows.chunks(SPANS_PER_REQUEST) {
        let request = encode_trace_proto(columns, rows);
        let length = u32::try_from(request.len()).map_err(io::Error::other)?;
        encoded.extend_from_slice(&length.to_le_bytes());
        encoded.extend_from_slice(&request);
    }
    Ok(encoded.into())
}

/// Decodes the content of a quarantine object.
///
/// # Errors
/// Fails if it is damaged.
pub fn decode(mut encoded: &[u8]) -> io::Result<SpanColumns> {
    let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
    while !encoded.is_empty() {
        let (request, rest) = encoded
            .split_first_chunk()
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize))
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let appended = decoder.append(&mut columns, request, &DecodeLimits::UNLIMITED);
        appended.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        encoded = rest;
    }
    Ok(columns)
}

/// A local directory in which release 0.3.0 and earlier ones have quarantined spans, in files named
/// `TENANT.BLOCK.otlp`.
#[derive(Debug, Clone)]
pub struct QuarantineDir {
    pub path: PathBuf,
    /// The store to which the spans belong.
    pub store: Store,
}

impl QuarantineDir {
    /// Moves the directory's files to the store. Calls must not overlap.
    ///
    /// # Errors
    /// Fails if the disk or the store fails. The call is safe to retry.
    pub async fn move_to_store(&self) -> io::Result<()> {
        let dir = self.path.clone();
        for path in takt_kit::blocking(move || list_files(&dir)).await? {
            if let Some((tenant, block)) = parse_file_name(&path) {
                let file = path.clone();
                let (spans, written) = takt_kit::blocking(move || read_file(&file)).await?;
                let key = QuarantineKey::new(block, written);
                let stored = self.store.put_quarantined(&tenant, key, spans).await;
                stored.map_err(io::Error::other)?;

                let object = self.store.quarantine_path(&tenant, key);
                tracing::info!(file = %path.display(), %object, "moved quarantined spans to the store");
            } else if path.extension().is_none_or(|it| it != "new") {
                continue;
            }

            // A file that ends in `.new` is an interrupted write, whose spans were replayed.
            takt_kit::blocking(move || remove_durably(&path)).await?;
        }
        Ok(())
    }
}

/// Returns the tenant and the block of a file in a [`QuarantineDir`].
#[must_use]
pub fn parse_file_name(path: &Path) -> Option<(TenantId, BlockId)> {
    let name = path.file_name()?.to_str()?.strip_suffix(".otlp")?;
    let (tenant, block) = name.rsplit_once('.')?;
    Some((TenantId::new(tenant).ok()?, block.parse().ok()?))
}

fn list_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(dir) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Returns the content of a file, and when it was written.
fn read_file(path: &Path) -> io::Result<(Bytes, UnixNano)> {
    let modified = fs::metadata(path)?.modified()?;
    let since_epoch = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok((fs::read(path)?.into(), UnixNano::MIN.plus(since_epoch)))
}

/// Deletes a file so that it stays deleted after a power failure.
fn remove_durably(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    match path.parent() {
        Some(dir) => fs::File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use takt_test_spans::{SpanExt as _, resource, span};

    use super::*;

    #[test]
    fn quarantined_spans_are_decoded_unchanged() {
        let count = 2 * SPANS_PER_REQUEST + 1;
        let spans = (1..=count).map(|id| span(1, id).named(format!("span {id}")));
        let request = takt_test_spans::encode([resource(spans)]);
        let mut sent = SpanColumns::default();
        let limits = DecodeLimits::UNLIMITED;
        let mut decoder = Decoder::default();
        decoder.append(&mut sent, &request, &limits).unwrap();

        let encoded = encode(&sent).unwrap();
        let back = decode(&encoded).unwrap();

        let names = |columns: &SpanColumns| -> Vec<Vec<u8>> {
            let codes = columns.name.iter();
            codes
                .map(|code| columns.names.get(*code).to_vec())
                .collect()
        };
        assert_eq!(back.span_id, sent.span_id);
        assert_eq!(names(&back), names(&sent));
        assert!(decode(&encoded[..encoded.len() - 1]).is_err());
    }

    #[tokio::test]
    async fn the_files_of_an_earlier_release_move_to_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let (objects, metrics) = (Arc::new(InMemory::new()), takt_store::Metrics::default());
        let quarantine = QuarantineDir {
            path: dir.path().to_owned(),
            store: Store::from_client(objects, "blocks".into(), 1 << 20, metrics),
        };
        let (tenant, block) = (TenantId::new("a.b").unwrap(), uuid::Uuid::nil());
        fs::write(dir.path().join(format!("a.b.{block}.otlp")), "spans").unwrap();
        fs::write(dir.path().join(format!("a.b.{block}.new")), "sp").unwrap();

        quarantine.move_to_store().await.unwrap();

        let store = &quarantine.store;
        let [key] = store.list_quarantined(&tenant).await.unwrap()[..] else {
            panic!("there is one object");
        };
        let spans = store.read_quarantined(&tenant, key).await.unwrap();
        assert_eq!(spans.unwrap(), "spans");
        assert_eq!(list_files(dir.path()).unwrap(), [] as [PathBuf; 0]);
    }
}
