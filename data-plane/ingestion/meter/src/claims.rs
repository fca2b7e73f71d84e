//! Bills a span once if its copies reach different journals of a cluster (ADR 46).
//!
//! A record's usage waits until the meter has *claimed* the record's spans in a log that all meters share. The meter
//! then bills only the spans that no other journal has claimed before. Saved counts include the waiting usage, so a
//! crash loses none of it.

mod log;

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::path::Path;
use parking_lot::Mutex;
use takt_follower::View;
use takt_journal::Record;
use takt_model::{TenantId, TraceId};
use takt_policy::shards::virtual_shard_of_trace;
use takt_trace::retries::Fingerprinter;
use takt_trace::walk::{self, SpanHeader, pad_id};
use tokio::sync::Notify;
use tokio::time::timeout;
use uuid::Uuid;

use self::log::{Claim, ClaimLog};
use crate::recent::billing_scope;
use crate::times::UseTime;
use crate::usage::UsageKey;
use crate::{Dimension, Meter, MeterState};

/// The directory of the claims, below that of the journals.
const CLAIMS_DIRECTORY: &str = "billed";
const CLAIM_EVERY: Duration = Duration::from_mins(1);
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// Memory limit for the records that wait for a claim. A claim starts early at half of it. At the limit, further
/// records are billed without a claim.
const MAX_UNCLAIMED_BYTES: usize = 32 << 20;
/// The estimated memory of a usage counter with its labels, and of a record without its counters and spans.
const COUNTER_BYTES: usize = 128;

/// Why spans could not be claimed. Their usage keeps waiting.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClaimError {
    #[error(transparent)]
    Store(#[from] object_store::Error),
    #[error("the bucket did not respond in time")]
    Timeout(#[from] tokio::time::error::Elapsed),
}

#[derive(Debug)]
pub(crate) struct Claims {
    /// Locked during a claim. Only a claim removes records from `unclaimed`.
    log: tokio::sync::Mutex<ClaimLog>,
    /// Lock it after the meter's counts.
    unclaimed: Mutex<UnclaimedRecords>,
    half_full: Notify,
}

#[derive(Debug, Default)]
struct UnclaimedRecords {
    records: Vec<Arc<CountedRecord>>,
    bytes: usize,
}

/// The usage of one record's new spans.
#[derive(Debug)]
pub(crate) struct CountedRecord {
    tenant: TenantId,
    is_known: bool,
    received: UseTime,
    used: Vec<(UsageKey, u64)>,
    /// Identifies the scope of the fingerprints in `spans`.
    scope: u64,
    /// Empty if the record needs no claim.
    spans: Vec<CountedSpan>,
}

#[derive(Debug)]
struct CountedSpan {
    fingerprint: u64,
    shard: u32,
    bytes: u32,
}

impl CountedRecord {
    /// `to_claim` is a request with the spans that must be claimed before `used` is billed.
    pub(crate) fn new(
        record: &Record,
        view: &View,
        used: impl IntoIterator<Item = (UsageKey, u64)>,
        to_claim: &[u8],
    ) -> Self {
        let fingerprinter = Fingerprinter::without_secret(billing_scope(record));
        let count_span = |span: &[u8]| {
            let header = SpanHeader::parse(span).ok();
            let trace = header.as_ref().map_or([0; 16], |it| pad_id(it.trace_id));
            CountedSpan {
                fingerprint: fingerprinter.of_parsed_span(span, header.as_ref()),
                shard: virtual_shard_of_trace(&TraceId(trace)),
                bytes: u32::try_from(span.len()).unwrap_or(u32::MAX),
            }
        };
        let spans = walk::resource_spans(to_claim).flat_map(walk::spans);
        Self {
            tenant: record.tenant.clone(),
            is_known: view.tenants.contains_key(&record.tenant),
            received: UseTime::new(record.received, &record.tenant, view),
            used: used.into_iter().filter(|(_, it)| *it > 0).collect(),
            scope: fingerprinter.scope_id(),
            spans: spans.map(count_span).collect(),
        }
    }

    fn memory_bytes(&self) -> usize {
        (1 + self.used.len()) * COUNTER_BYTES + self.spans.capacity() * size_of::<CountedSpan>()
    }

    /// Adds the usage to `counts`, in proportion to the spans that are not in `billed_elsewhere`. Returns false if
    /// `counts` has too many unknown tenants.
    fn add_to(&self, counts: &mut MeterState, billed_elsewhere: &HashSet<u64>) -> bool {
        let (mut all_bytes, mut own_bytes, mut other_spans) = (0_u64, 0_u64, 0_u64);
        for span in &self.spans {
            all_bytes += u64::from(span.bytes);
            if billed_elsewhere.contains(&span.fingerprint) {
                other_spans += 1;
            } else {
                own_bytes += u64::from(span.bytes);
            }
        }

        let used = self.used.iter().map(|(key, quantity)| {
            let own = if other_spans == 0 {
                *quantity
            } else if key.dimension == Dimension::ReceivedSpans {
                quantity.saturating_sub(other_spans)
            } else {
                quantity.saturating_mul(own_bytes) / all_bytes.max(1)
            };
            (key.clone(), own)
        });
        counts.add(&self.tenant, self.is_known, &self.received, used)
    }
}

impl Claims {
    /// Lets a record wait for the next claim. Returns the record if it needs no claim, or if the memory is full.
    fn defer(&self, record: CountedRecord) -> Option<CountedRecord> {
        let mut unclaimed = self.unclaimed.lock();
        let before = unclaimed.bytes;
        if record.used.is_empty() || record.spans.is_empty() || before >= MAX_UNCLAIMED_BYTES {
            return Some(record);
        }

        unclaimed.bytes += record.memory_bytes();
        unclaimed.records.push(Arc::new(record));
        if before < MAX_UNCLAIMED_BYTES / 2 && unclaimed.bytes >= MAX_UNCLAIMED_BYTES / 2 {
            self.half_full.notify_one();
        }
        None
    }

    fn waiting_records(&self) -> Vec<Arc<CountedRecord>> {
        self.unclaimed.lock().records.clone()
    }

    /// Returns whether some of the tenant's usage waits for a claim.
    pub(crate) fn has_usage_of(&self, tenant: &TenantId) -> bool {
        let unclaimed = self.unclaimed.lock();
        unclaimed.records.iter().any(|it| it.tenant == *tenant)
    }
}

impl Meter {
    /// Makes the meter bill only the spans that no other journal below `root` has billed. Call it before the first
    /// record.
    pub fn claim_spans_in(&self, store: Arc<dyn ObjectStore>, root: &Path) {
        let log = ClaimLog::new(store, root.clone().join(CLAIMS_DIRECTORY));
        self.0.claims.get_or_init(|| Claims {
            log: tokio::sync::Mutex::new(log),
            unclaimed: Mutex::default(),
            half_full: Notify::new(),
        });
    }

    /// Adds a record's usage to `counts`, the meter's locked counts, or lets it wait for a claim.
    pub(crate) fn bill_or_defer(&self, counts: &mut MeterState, record: CountedRecord) {
        let undeferred = match self.0.claims.get() {
            Some(claims) => claims.defer(record),
            None => Some(record),
        };
        if let Some(record) = undeferred
            && !record.add_to(counts, &HashSet::new())
        {
            self.0.metrics.unkept.inc();
        }
    }

    /// Returns the counts together with the usage that waits for a claim.
    pub(crate) fn counts_to_save(&self) -> MeterState {
        let (mut counts, waiting) = {
            let counts = self.0.counts.lock();
            let waiting = self.0.claims.get().map(Claims::waiting_records);
            (counts.clone(), waiting.unwrap_or_default())
        };
        let none = HashSet::new();
        for record in waiting {
            record.add_to(&mut counts, &none);
        }
        counts
    }

    pub(crate) async fn claim_periodically(&self) -> Infallible {
        while let Some(claims) = self.0.claims.get() {
            let _either_way = timeout(CLAIM_EVERY, claims.half_full.notified()).await;
            self.claim_or_warn().await;
        }
        std::future::pending().await
    }

    pub(crate) async fn claim_or_warn(&self) {
        if let Err(error) = self.claim_waiting_spans().await {
            tracing::warn!(%error, "cannot check whether other journals have billed the same spans; their usage is reported later");
        }
    }

    /// Claims the spans of the waiting records, and moves their usage to the next report.
    pub(crate) async fn claim_waiting_spans(&self) -> Result<(), ClaimError> {
        let Some(claims) = self.0.claims.get() else {
            return Ok(());
        };
        let mut log = claims.log.lock().await;
        let records = claims.waiting_records();
        let claimed = records.len();
        if claimed == 0 {
            return Ok(());
        }

        let journal = self.0.counts.lock().log;
        let claim = takt_kit::blocking(move || claim_of(journal, &records)).await;
        let billed_elsewhere = timeout(CLAIM_TIMEOUT, Box::pin(log.append(claim))).await??;
        self.bill_claimed(claims, claimed, &billed_elsewhere);

        if !billed_elsewhere.is_empty() {
            // The saved counts include these spans, and the journal's next owner would report them.
            self.save_or_warn().await;
        }
        Ok(())
    }

    /// Bills the first `claimed` waiting records.
    fn bill_claimed(&self, claims: &Claims, claimed: usize, billed_elsewhere: &HashSet<u64>) {
        let mut counts = self.0.counts.lock();
        let mut unclaimed = claims.unclaimed.lock();
        let UnclaimedRecords { records, bytes } = &mut *unclaimed;
        for record in records.drain(..claimed) {
            *bytes -= record.memory_bytes();
            if !record.add_to(&mut counts, billed_elsewhere) {
                self.0.metrics.unkept.inc();
            }
        }
    }
}

fn claim_of(journal: Uuid, records: &[Arc<CountedRecord>]) -> Claim {
    let mut claim = Claim::new(journal);
    for record in records {
        let spans = record.spans.iter().map(|it| (it.shard, it.fingerprint));
        claim.add(record.scope, record.received.at, spans);
    }
    claim
}

#[cfg(test)]
mod tests;
