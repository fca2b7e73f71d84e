//! Measures each tenant's usage for billing, and reports it to the control plane's usage ledger.
//!
//! Received spans are counted as the journal is read, in order. The meter saves its journal offset together with the
//! counts, before the journal discards the records, so a replay counts nothing twice. Query usage and rejected bytes
//! are counted as they occur, and a crash loses what was not yet saved. If saving fails, the journal still discards the
//! records, so a crash can then lose their counts too.
//!
//! A span that a client sends again is billed once. The meter recognizes it by its fingerprint (see the module `recent`).
//! In a cluster, it also compares its spans with those of the other journals (see the module `claims`).
//!
//! A report is saved before it is sent, and is retried until the ledger responds. The ledger ignores usage that it has
//! already accepted (ADR 46). If a journal can outlive its process, the counts are saved in the journal, and the
//! process that takes it over continues from them.
//!
//! The binary and `placement` create meters, and the live store and the sampler pass records to them. Start reading at
//! [`Meter::record`], then `report.rs`.

mod claims;
mod costs;
mod recent;
mod report;
mod saved_repeats;
mod slices;
mod times;
mod usage;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde::{Deserialize, Serialize};
use takt_follower::View;
use takt_journal::{Checkpoint, LogId, Offset, OpenedLog, Record, RecordOrigin};
use takt_model::{TenantId, UnixNano};
use takt_trace::attribution::bytes_by_labels;
use takt_trace::filter::original_size;
use takt_trace::retries::{RecentSpans, without_repeats};
use uuid::Uuid;

pub use recent::RECENT_SPANS_FILE;
pub use usage::Dimension;

use claims::{Claims, CountedRecord};
use costs::CostAttribution;
use saved_repeats::SavedRepeats;
use times::{UsageTimes, UseTime};
use usage::{Usage, UsageKey};

/// How long the meter remembers the last record that a sampler copied from a log. Within this time, a copy of an
/// earlier record is a duplicate. Afterwards it is counted, because the log's topic may have been recreated with new
/// offsets.
const COPIES_REMEMBERED: Duration = Duration::from_secs(3600);
/// Memory limit for recognizing repeated spans, until [`Meter::set_max_recent_bytes`] sets another.
const DEFAULT_RECENT_BYTES: usize = 48 << 20;

/// Counts billable usage: the spans of one journal, and the queries and rejected data of this process. Clones share
/// their state.
#[derive(Debug, Clone)]
pub struct Meter(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    storage: MeterStorage,
    counts: Mutex<MeterState>,
    /// The spans that were counted recently. Lock it before `counts`.
    recent: Mutex<RecentSpans>,
    /// The file in which `recent` outlasts a restart.
    recent_path: OnceLock<PathBuf>,
    /// The usage that waits until its spans are claimed. Only the journals of a cluster have it.
    claims: OnceLock<Claims>,
    metrics: Metrics,
}

/// Where the counts are saved. The lock is held while saving, so that older counts never overwrite newer ones.
#[derive(Debug)]
enum MeterStorage {
    File(PathBuf, Mutex<()>),
    Log(Arc<dyn takt_journal::Log>, tokio::sync::Mutex<()>),
}

takt_kit::metrics! {
    /// Metrics and cost attribution counters that all meters of a process share.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("takt_meter_reports", "Usage reports accepted by the control plane")]
        reports: Counter,
        #[metric("takt_meter_last_report_timestamp_seconds", "When the control plane last accepted a usage report")]
        last_report: Gauge,
        #[metric(
            "takt_meter_unkept",
            "Times that a tenant's usage data was discarded, because the control plane does not know the tenant and the limit on unknown tenants was reached"
        )]
        unkept: Counter,
        costs: Arc<Mutex<CostAttribution>>,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }
}

/// The meter's persistent state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct MeterState {
    /// The meter's ID in the control plane's usage ledger. If the file with the counts is lost, the meter gets a new
    /// ID.
    source: Uuid,
    log: Uuid,
    /// The offset of the next record to count in `log`.
    counted_to: u64,
    /// The arrival time of the last counted record, in nanoseconds since the Unix epoch.
    #[serde(default)]
    counted_at: u64,
    /// The ID of the log in which spans wait for a sampler, and the offset of the next record to count in that log.
    #[serde(default)]
    arrivals: Option<(Uuid, u64)>,
    /// For detecting duplicates among the records that a sampler copies. Maps the ID of each source log to the offset
    /// of the last record copied from it, and the time of that copy.
    #[serde(default)]
    copies: BTreeMap<Uuid, (u64, u64)>,
    /// The latest repeats in the log in which spans wait for a sampler.
    #[serde(default, skip_serializing_if = "SavedRepeats::is_empty")]
    repeated_arrivals: SavedRepeats,
    /// The sequence number of the last report. It increases with each report, but not in steps of one.
    epoch: u64,
    /// The part of the last report that the ledger has not yet acknowledged.
    reported: Usage,
    /// Usage that is waiting for the next report.
    next: Usage,
    /// When the usage in `reported` occurred.
    #[serde(default)]
    reported_times: UsageTimes,
    /// When the usage in `next` occurred.
    #[serde(default)]
    next_times: UsageTimes,
}

impl MeterState {
    fn next_offset_mut(&mut self, log: LogId) -> Option<&mut u64> {
        if self.log == log.0 {
            return Some(&mut self.counted_to);
        }
        let arrivals = self.arrivals.as_mut().filter(|(known, _)| *known == log.0);
        arrivals.map(|(_, to)| to)
    }

    /// Returns whether a record that a sampler copied from `origin` should be counted, and false if it is a duplicate.
    /// Duplicates occur if the sampler could not save its progress. `made` is the time of the copy. One source record
    /// can yield several records, which all have the same `made`.
    fn is_first_sampler_copy(&mut self, origin: RecordOrigin, made: UnixNano) -> bool {
        self.copies
            .retain(|_, (_, then)| made.abs_diff(UnixNano(*then)) < COPIES_REMEMBERED);
        let this = (origin.offset.0, made.0);
        let last = self.copies.entry(origin.log.0).or_insert(this);
        if this.0 > last.0 {
            *last = this;
        }
        *last == this
    }
}

impl Meter {
    /// Opens a meter that counts the records of `log`, and saves its counts in the file at `path`. If the file is
    /// missing, unreadable or for another log, counting starts at `end`, the current end of `log`. Earlier records are
    /// then not billed, which is better than billing them twice.
    pub fn open(path: &Path, log: LogId, end: Offset, registry: &mut Registry) -> Self {
        let saved = load_state(path).unwrap_or_else(|error| {
            let aside = path.with_extension("damaged");
            let is_aside = takt_kit::file::rename_durably(path, &aside).is_ok();
            tracing::error!(%error, path = %path.display(), is_aside, "cannot read saved usage that was not yet reported; this usage will not be billed");
            None
        });
        let is_new = saved.as_ref().is_none_or(|saved| saved.log != log.0);
        let mut counts = saved.unwrap_or_else(|| MeterState {
            source: takt_kit::ids::random_uuid(),
            log: log.0,
            counted_to: end.0,
            ..MeterState::default()
        });
        if counts.log != log.0 {
            (counts.log, counts.counted_to) = (log.0, end.0);
        }
        let storage = MeterStorage::File(path.to_owned(), Mutex::default());
        let meter = Self::new(storage, counts, Metrics::register(registry));
        meter.keep_recent_spans_in(path.with_file_name(RECENT_SPANS_FILE));
        if is_new {
            meter.save_start_offset();
        }
        meter
    }

    /// Opens a meter that saves its counts in the log `spans`. It counts the records of that log and of `arrivals`,
    /// where spans wait for a sampler. `source` identifies the meter in the usage ledger, and must be unique among
    /// running meters.
    #[must_use]
    pub fn open_in_journal(
        spans: &OpenedLog,
        arrivals: &OpenedLog,
        source: &str,
        metrics: Metrics,
    ) -> Self {
        // Without saved counts, start at offset 0: nothing is reported before the counts are saved.
        let from_the_start = |to: &dyn Fn(&OpenedLog) -> Offset| MeterState {
            source: Uuid::new_v5(&Uuid::NAMESPACE_URL, source.as_bytes()),
            log: spans.log.id().0,
            counted_to: to(spans).0,
            arrivals: Some((arrivals.log.id().0, to(arrivals).0)),
            ..MeterState::default()
        };
        let counts = match spans
            .checkpoints
            .serialized_meter_state()
            .map(serde_json::from_str)
        {
            None => from_the_start(&|_| Offset(0)),
            Some(Ok(counts)) => counts,
            Some(Err(error)) => {
                tracing::error!(%error, "cannot read saved usage that was not yet reported; this usage will not be billed");
                from_the_start(&|taken| *taken.log.watch_end().borrow())
            }
        };
        let storage = MeterStorage::Log(Arc::clone(&spans.log), tokio::sync::Mutex::default());
        Self::new(storage, counts, metrics)
    }

    fn new(storage: MeterStorage, counts: MeterState, metrics: Metrics) -> Self {
        let recent = RecentSpans::new(takt_kit::ids::random_seed(), DEFAULT_RECENT_BYTES);
        Self(Arc::new(Inner {
            storage,
            counts: Mutex::new(counts),
            recent: Mutex::new(recent),
            recent_path: OnceLock::new(),
            claims: OnceLock::new(),
            metrics,
        }))
    }

    /// Returns the metrics, to share with other meters of the process.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.0.metrics.clone()
    }

    /// Moves the unreported usage of `other` to this meter. Even after its final report, `other` can have such usage,
    /// because the ledger does not accept usage of tenants that it does not know yet.
    pub fn absorb_unreported_usage(&self, other: &Self, now: UnixNano) {
        let mut from = other.0.counts.lock();
        let left = std::mem::take(&mut from.next);
        let mut times = std::mem::take(&mut from.next_times);
        drop(from);

        let mut counts = self.0.counts.lock();
        for (tenant, days) in left.into_tenants() {
            counts.requeue(&tenant, days, times.remove(&tenant), now);
        }
    }

    /// Saves the offset at which counting starts in a new log. Otherwise, after a crash, the meter would start at the
    /// log's new end and never bill the records in between.
    fn save_start_offset(&self) {
        if let Err(error) = self.save_if_file_backed() {
            tracing::warn!(%error, "cannot save tenant usage");
        }
    }

    /// Makes the meter also count `log`, in which spans wait for a sampler. Counting continues at the saved offset, or
    /// starts at `end` if the meter has not seen this log before.
    pub fn track_sampler_input_log(&self, log: LogId, end: Offset) {
        let mut counts = self.0.counts.lock();
        if counts.arrivals.is_none_or(|(known, _)| known != log.0) {
            counts.arrivals = Some((log.0, end.0));
            drop(counts);
            self.save_start_offset();
        }
    }

    /// Counts the usage of a record of `log`, unless the record was already counted. Records must be passed in log
    /// order. Spans that repeat recent ones are not counted. A record that a sampler copied adds only to the kept bytes,
    /// because the original record was already counted as received.
    ///
    /// Returns for each span whether it is a repeat, which the caller may discard. For a record that was already
    /// counted, the list has only the saved repeats and may end early: its spans could pass for repeats of themselves.
    #[must_use]
    pub fn record(&self, log: LogId, record: &Record, view: &View) -> Vec<bool> {
        let Some(next_offset) = self.0.counts.lock().next_offset_mut(log).copied() else {
            return Vec::new();
        };
        // A record that is replayed after a restart is remembered too, because its retry may follow.
        let (_recent, is_repeat) = self.remember_spans(record);
        let mut counts = self.0.counts.lock();
        let awaits_sampling = counts.log != log.0;
        match (record.offset.0 < next_offset, awaits_sampling) {
            (true, true) => return counts.repeated_arrivals.of_record(record),
            (true, false) => return Vec::new(),
            (false, true) => counts.repeated_arrivals.add(record, &is_repeat),
            (false, false) => {}
        }
        drop(counts);

        let request = without_repeats(&record.body, &is_repeat);
        match record.origin {
            Some(origin) => self.count_sampler_copy(log, record, origin, &request, view),
            None => {
                let spans = is_repeat.iter().filter(|is_repeat| !**is_repeat).count();
                self.count_received(log, record, &request, spans as u64, view);
            }
        }
        is_repeat
    }

    /// Counts `request`, the new spans of a record that a sampler copied from `origin`.
    fn count_sampler_copy(
        &self,
        log: LogId,
        record: &Record,
        origin: RecordOrigin,
        request: &[u8],
        view: &View,
    ) {
        let made = record.received;
        let is_first = self.0.counts.lock().is_first_sampler_copy(origin, made);
        let kept = if is_first { original_size(request) } else { 0 };
        let used = [(Dimension::KeptBytes.into(), kept)];
        self.add_record_usage(log, record, request, view, used);
    }

    /// Counts `request`, which has the `spans` new spans of a record that a client has sent.
    fn count_received(&self, log: LogId, record: &Record, request: &[u8], spans: u64, view: &View) {
        // A part of a request records its share of the original size.
        let size = original_size(request);
        let awaits_sampling = self.0.counts.lock().log != log.0;
        let kept = if awaits_sampling { 0 } else { size };

        let limits = view.limits(&record.tenant);
        let labels = limits.cost_labels.labels();
        let mut parts = match labels {
            [] => BTreeMap::new(),
            // A body that cannot be parsed gets no attribution. Receivers do not acknowledge such a request.
            labels => {
                costs::replace_long_values(bytes_by_labels(request, labels).unwrap_or_default())
            }
        };
        let length = (request.len() as u64).max(1);
        for bytes in parts.values_mut() {
            *bytes = bytes.saturating_mul(size) / length;
        }
        // The first part gets the bytes that rounding has left, so that none of them is without labels.
        let mut rest = size.saturating_sub(parts.values().sum());
        if let Some(first) = parts.values_mut().next() {
            *first += std::mem::take(&mut rest);
        }

        let attributed = parts.iter().map(|(values, bytes)| {
            let key = UsageKey {
                dimension: Dimension::ReceivedBytes,
                labels: costs::to_ledger_labels(labels, values),
            };
            (key, *bytes)
        });
        let used = [
            (Dimension::ReceivedBytes.into(), rest),
            (Dimension::ReceivedSpans.into(), spans),
            (Dimension::KeptBytes.into(), kept),
        ];
        let used = used.into_iter().chain(attributed);
        self.add_record_usage(log, record, request, view, used);

        if !parts.is_empty() {
            let mut costs = self.0.metrics.costs.lock();
            costs.add(&record.tenant, limits, parts, record.received);
        }
    }

    /// Adds `used`, the usage of the record's spans in `request`.
    fn add_record_usage(
        &self,
        log: LogId,
        record: &Record,
        request: &[u8],
        view: &View,
        used: impl IntoIterator<Item = (UsageKey, u64)>,
    ) {
        let to_claim = self.0.claims.get().map(|_| request);
        let counted = CountedRecord::new(record, view, used, to_claim.unwrap_or_default());

        let mut counts = self.0.counts.lock();
        if let Some(counted_to) = counts.next_offset_mut(log) {
            *counted_to = record.offset.0 + 1;
        }
        counts.counted_at = record.received.0;
        self.bill_or_defer(&mut counts, counted);
    }

    /// Renders the counters of received bytes, by tenant and cost attribution labels, in the Prometheus text format.
    /// Series that have not increased recently are removed first.
    #[must_use]
    pub fn render_cost_metrics(&self, now: UnixNano) -> String {
        self.0.metrics.costs.lock().render(now)
    }

    /// Counts usage that does not come from a journal, such as that of queries.
    pub fn add(
        &self,
        tenant: &TenantId,
        view: &View,
        at: UnixNano,
        (dimension, quantity): (Dimension, u64),
    ) {
        self.add_usage(tenant, view, at, (dimension.into(), quantity));
    }

    /// Counts rejected bytes, with the reason as a label.
    pub fn count_rejected(
        &self,
        tenant: &TenantId,
        view: &View,
        at: UnixNano,
        (reason, bytes): (String, u64),
    ) {
        let counted = UsageKey {
            dimension: Dimension::RefusedBytes,
            labels: [("reason".to_owned(), reason)].into(),
        };
        self.add_usage(tenant, view, at, (counted, bytes));
    }

    fn add_usage(&self, tenant: &TenantId, view: &View, at: UnixNano, used: (UsageKey, u64)) {
        let is_known = view.tenants.contains_key(tenant);
        let time = UseTime::new(at, tenant, view);
        let mut counts = self.0.counts.lock();
        if !counts.add(tenant, is_known, &time, [used]) {
            self.0.metrics.unkept.inc();
        }
    }

    /// Saves the counts in the file or the log.
    ///
    /// # Errors
    /// Fails if the write fails. The previously saved counts then remain valid.
    async fn save(&self) -> io::Result<()> {
        let MeterStorage::Log(log, writing) = &self.0.storage else {
            let meter = self.clone();
            return takt_kit::blocking(move || meter.save_if_file_backed()).await;
        };
        let _writing = writing.lock().await;
        let json = serde_json::to_string(&self.counts_to_save())?;
        let noted = log
            .write_checkpoints(vec![Checkpoint::Usage(json.into())])
            .await;
        noted.map_err(io::Error::other)
    }

    /// Saves the counts if the meter uses a file, and otherwise does nothing. Blocks until they are on disk.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save_if_file_backed(&self) -> io::Result<()> {
        let MeterStorage::File(path, writing) = &self.0.storage else {
            return Ok(());
        };
        let _writing = writing.lock();
        let json = serde_json::to_vec(&self.counts_to_save())?;
        takt_kit::file::replace_atomically(path, |file| file.write_all(&json))
    }
}

fn load_state(path: &Path) -> io::Result<Option<MeterState>> {
    match fs::read(path) {
        Ok(json) => Ok(Some(serde_json::from_slice(&json)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
