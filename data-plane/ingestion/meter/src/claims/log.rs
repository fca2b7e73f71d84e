//! The log of claims in the bucket. Its numbers put the claims of all journals in one order.
//!
//! ```text
//! <number>        a claim's summary, created with a conditional write
//! <uuid>.spans    its fingerprints, as little-endian numbers of eight bytes
//! ```
//! Journals normally receive different virtual shards of a tenant. A meter therefore reads the summaries, but needs the
//! fingerprints of another journal only after traces have moved.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode};
use prost::Message as _;
use takt_model::UnixNano;
use takt_policy::shards::SHARDS;
use takt_trace::retries::RETRY_WINDOW;
use uuid::Uuid;

/// The maximum time between two copies of a span. The extra minute allows for clocks that differ.
const MAX_COPY_DELAY: Duration = RETRY_WINDOW.saturating_add(Duration::from_mins(1));
/// The number of seconds for which a claim is kept. It leaves time for a meter that lags.
const KEPT_SECONDS: i64 = 15 * 60;
const MAX_PARALLEL_REQUESTS: usize = 16;
/// Memory limit for the summaries that were read. Further ones are read again for each claim.
const MAX_CACHED_BYTES: usize = 8 << 20;

#[derive(Clone, PartialEq, prost::Message)]
struct Summary {
    /// The ID of the journal's log of spans.
    #[prost(string, tag = "1")]
    journal: String,
    /// The name of the object with the fingerprints.
    #[prost(string, tag = "2")]
    spans_object: String,
    /// The arrival time of the latest span, in nanoseconds since the Unix epoch.
    #[prost(uint64, tag = "3")]
    last_received: u64,
    /// For each scope of fingerprints, a bitmap of the virtual shards that have spans.
    #[prost(btree_map = "fixed64, bytes", tag = "4")]
    shards: BTreeMap<u64, Vec<u8>>,
}

/// The spans that a journal is about to bill.
#[derive(Debug)]
pub(super) struct Claim {
    summary: Summary,
    first_received: UnixNano,
    spans: HashSet<u64>,
    /// The spans that were removed from `spans`, because an earlier claim has them.
    billed_elsewhere: HashSet<u64>,
}

impl Claim {
    pub(super) fn new(journal: Uuid) -> Self {
        Self {
            summary: Summary {
                journal: journal.to_string(),
                ..Summary::default()
            },
            first_received: UnixNano::MAX,
            spans: HashSet::new(),
            billed_elsewhere: HashSet::new(),
        }
    }

    /// Adds the spans of a record, each as its virtual shard and its fingerprint.
    pub(super) fn add(
        &mut self,
        scope: u64,
        received: UnixNano,
        spans: impl Iterator<Item = (u32, u64)>,
    ) {
        self.first_received = self.first_received.min(received);
        self.summary.last_received = self.summary.last_received.max(received.0);

        let shards = self.summary.shards.entry(scope);
        let shards = shards.or_insert_with(|| vec![0; SHARDS as usize / 8]);
        for (shard, fingerprint) in spans {
            shards[shard as usize / 8] |= 1 << (shard % 8);
            self.spans.insert(fingerprint);
        }
    }

    /// Returns whether an earlier claim can have some of the same spans.
    ///
    /// The journal's own claims do not count. After a crash, its meter must claim the replayed records again.
    fn may_repeat(&self, earlier: &Summary) -> bool {
        let shares_a_shard = |(scope, own): (&u64, &Vec<u8>)| {
            let theirs = earlier.shards.get(scope).into_iter().flatten();
            own.iter().zip(theirs).any(|(one, other)| one & other != 0)
        };
        earlier.journal != self.summary.journal
            && self.first_received.since(UnixNano(earlier.last_received)) <= MAX_COPY_DELAY
            && self.summary.shards.iter().any(shares_a_shard)
    }

    /// Gives up the spans whose fingerprints are in `encoded`.
    fn without_spans(mut self, encoded: &[u8]) -> Self {
        for bytes in encoded.as_chunks::<8>().0 {
            let fingerprint = u64::from_le_bytes(*bytes);
            if self.spans.remove(&fingerprint) {
                self.billed_elsewhere.insert(fingerprint);
            }
        }
        self
    }

    fn encode_spans(&self) -> Vec<u8> {
        self.spans.iter().flat_map(|it| it.to_le_bytes()).collect()
    }
}

#[derive(Debug)]
pub(super) struct ClaimLog {
    store: Arc<dyn ObjectStore>,
    directory: Path,
    summaries: BTreeMap<u64, Arc<Summary>>,
}

impl ClaimLog {
    pub(super) fn new(store: Arc<dyn ObjectStore>, directory: Path) -> Self {
        Self {
            store,
            directory,
            summaries: BTreeMap::new(),
        }
    }

    /// Appends a claim without the spans that other journals have claimed, and returns the fingerprints of those spans.
    /// If the call fails or is cancelled, the same spans can be claimed again.
    pub(super) async fn append(&mut self, mut claim: Claim) -> object_store::Result<HashSet<u64>> {
        let mut next = 0;
        loop {
            let listing = self.store.list_with_delimiter(Some(&self.directory));
            let objects = listing.await?.objects;
            let numbers = BTreeSet::from_iter(objects.iter().filter_map(claim_number));
            self.summaries.retain(|number, _| numbers.contains(number));

            let unread = Vec::from_iter(numbers.range(next..).copied());
            for batch in unread.chunks(MAX_PARALLEL_REQUESTS) {
                for earlier in self.read_summaries(batch).await? {
                    if claim.may_repeat(&earlier) {
                        let spans = self.read(&earlier.spans_object).await?;
                        claim = takt_kit::blocking(move || claim.without_spans(&spans)).await;
                    }
                }
            }

            next = numbers.last().map_or(0, |last| last.saturating_add(1));
            match self.create(next, &mut claim).await {
                Ok(()) => {
                    self.delete_expired(&objects).await;
                    return Ok(claim.billed_elsewhere);
                }
                // Another meter was faster, and may have claimed the same spans.
                Err(object_store::Error::AlreadyExists { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn create(&self, number: u64, claim: &mut Claim) -> object_store::Result<()> {
        claim.summary.spans_object = format!("{}.spans", takt_kit::ids::random_uuid());
        let path = self.path(&claim.summary.spans_object);
        self.store.put(&path, claim.encode_spans().into()).await?;

        let (path, summary) = (
            self.path(&claim_name(number)),
            claim.summary.encode_to_vec(),
        );
        self.store
            .put_opts(&path, summary.into(), PutMode::Create.into())
            .await?;
        Ok(())
    }

    async fn read_summaries(&mut self, numbers: &[u64]) -> object_store::Result<Vec<Arc<Summary>>> {
        let reads = Vec::from_iter(numbers.iter().map(|number| self.read_summary(*number)));
        let summaries = try_join_all(reads).await?;

        let cached: usize = self.summaries.values().map(|it| it.encoded_len()).sum();
        if cached < MAX_CACHED_BYTES {
            let read = numbers.iter().copied().zip(summaries.iter().cloned());
            self.summaries.extend(read);
        }
        Ok(summaries)
    }

    async fn read_summary(&self, number: u64) -> object_store::Result<Arc<Summary>> {
        if let Some(summary) = self.summaries.get(&number) {
            return Ok(Arc::clone(summary));
        }
        let encoded = self.read(&claim_name(number)).await?;
        let summary = Summary::decode(encoded).unwrap_or_else(|error| {
            tracing::warn!(%error, number, "cannot read which spans another journal has billed; a retry of them is billed again");
            Summary::default()
        });
        Ok(Arc::new(summary))
    }

    /// Returns an object's content, which is empty if the object has expired since the listing.
    async fn read(&self, name: &str) -> object_store::Result<Bytes> {
        let path = self.path(name);
        match self.store.get(&path).await {
            Ok(object) => object.bytes().await,
            Err(object_store::Error::NotFound { .. }) => Ok(Bytes::new()),
            Err(error) => Err(error),
        }
    }

    /// Deletes some expired objects. Their age is relative to the newest object, so this process's clock does not matter.
    async fn delete_expired(&self, objects: &[ObjectMeta]) {
        let mut deletions = Vec::new();
        let newest = objects.iter().map(written_at).max().unwrap_or_default();
        for object in objects {
            if newest - written_at(object) > KEPT_SECONDS && deletions.len() < MAX_PARALLEL_REQUESTS
            {
                deletions.push(self.store.delete(&object.location));
            }
        }
        for error in join_all(deletions)
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            tracing::debug!(%error, "cannot delete an expired claim; the next claim tries again");
        }
    }

    fn path(&self, name: &str) -> Path {
        self.directory.clone().join(name)
    }
}

fn claim_name(number: u64) -> String {
    format!("{number:020}")
}

fn claim_number(object: &ObjectMeta) -> Option<u64> {
    object.location.filename()?.parse().ok()
}

/// Returns when an object was written, in seconds since the Unix epoch.
fn written_at(object: &ObjectMeta) -> i64 {
    object.last_modified.timestamp()
}
