//! The state of one generator, and its checkpoint format: one protobuf message compressed with zstd.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use prost::Message as _;
use takt_follower::View;
use takt_journal::{NewRecord, Record};
use takt_model::{TenantId, UnixNano};

use crate::collection::SeriesSnapshot;
use crate::removal::Removal;
use crate::tenant::{TenantCheckpoint, TenantGenerator, unix_millis};
use crate::{Format, Metrics, Settings, exposition, labels};

/// The zstd compression level. Labels are very repetitive, so this fast level does nearly as well as higher ones.
const ZSTD_LEVEL: i32 = 1;

/// The series of all tenants, computed from the records of one lane that were read so far.
#[derive(Debug)]
pub struct GeneratorState {
    instance: String,
    settings: Settings,
    metrics: Metrics,
    tenants: BTreeMap<TenantId, TenantWithGauges>,
    /// Whether the state has changed since the last checkpoint.
    pub(crate) has_changed: bool,
    /// Whether the generator has caught up after a restart. Until then, its counters may be lower than the values that
    /// it reported to Prometheus before the restart.
    pub(crate) is_current: bool,
}

/// A tenant's generator, with the series count and memory size that this tenant contributes to the shared gauges.
#[derive(Debug)]
struct TenantWithGauges {
    tenant: TenantGenerator,
    gauged: (i64, i64),
    metrics: Metrics,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct GeneratorCheckpoint {
    /// The offset after the last counted record, by log ID.
    #[prost(btree_map = "string, uint64", tag = "1")]
    pub(crate) offsets: BTreeMap<String, u64>,
    /// Whether any tenant had metrics enabled at the checkpoint. If not, a restarted generator may skip records that
    /// follow `offsets`.
    #[prost(bool, tag = "2")]
    pub(crate) is_used: bool,
    #[prost(message, repeated, tag = "3")]
    pub(crate) tenants: Vec<TenantCheckpoint>,
}

impl GeneratorCheckpoint {
    pub(crate) fn from_compressed(packed: &[u8]) -> io::Result<Self> {
        Ok(Self::decode(&*zstd::decode_all(packed)?)?)
    }
}

/// Returns a checkpoint with the same offsets, but without the state of any tenant. Returns `None` if it has no such
/// state.
///
/// # Errors
/// Fails if the checkpoint is unreadable. It may then still contain series.
pub fn checkpoint_without_series(packed: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut checkpoint = GeneratorCheckpoint::from_compressed(packed)?;
    if checkpoint.tenants.is_empty() {
        return Ok(None);
    }
    checkpoint.tenants.clear();
    zstd::bulk::compress(&checkpoint.encode_to_vec(), ZSTD_LEVEL).map(Some)
}

impl GeneratorState {
    /// Creates a state without series. All series get `instance` as a label.
    #[must_use]
    pub fn new(instance: &str, settings: Settings, metrics: Metrics) -> Self {
        Self {
            instance: instance.to_owned(),
            settings,
            metrics,
            tenants: BTreeMap::new(),
            has_changed: false,
            is_current: false,
        }
    }

    pub(crate) fn restore(&mut self, tenants: Vec<TenantCheckpoint>, view: &View) {
        for saved in tenants {
            if let Ok(tenant) = TenantId::new(&saved.tenant) {
                self.add_tenant(&tenant, saved, view);
                // The next checkpoint drops the series of a tenant that no longer has metrics.
                self.has_changed |= !self.tenants.contains_key(&tenant);
            }
        }
    }

    /// Counts the spans of a record if its tenant has metrics enabled. Skips a record that a sampler copied from
    /// another log, because the original record is counted.
    pub fn process_record(&mut self, record: &Record, view: &View) {
        if record.origin.is_some() {
            return;
        }
        if !self.tenants.contains_key(&record.tenant) {
            self.add_tenant(&record.tenant, TenantCheckpoint::default(), view);
        }
        let left = self.free_bytes();
        if let Some(entry) = self.tenants.get_mut(&record.tenant) {
            let longest = view.limits(&record.tenant).max_attribute_bytes;
            entry
                .tenant
                .process_record(record, longest.as_usize(), left);
            entry.update_gauges();
            self.has_changed = true;
        }
    }

    /// Returns the unused part of the memory limit that all tenants share.
    fn free_bytes(&self) -> usize {
        let used = usize::try_from(self.metrics.bytes.get()).unwrap_or_default();
        self.settings.max_bytes.saturating_sub(used)
    }

    fn add_tenant(&mut self, id: &TenantId, saved: TenantCheckpoint, view: &View) {
        let limits = &view.limits(id).generator;
        if !limits.is_enabled() || view.ensure_tenant_may_read(id).is_err() {
            return;
        }
        let mut common = String::new();
        let external = self
            .settings
            .external_labels
            .iter()
            .map(|(name, value)| (&**name, &**value));
        let of_tenant = self
            .settings
            .tenant_label
            .as_deref()
            .map(|name| (name, id.as_str()));
        for (name, value) in external
            .chain(of_tenant)
            .chain([(labels::INSTANCE, &*self.instance)])
        {
            labels::push(&mut common, name, &labels::sanitize_value(value.as_bytes()));
        }
        match TenantGenerator::new(
            saved,
            limits,
            &self.settings,
            common,
            self.metrics.for_tenant(id),
        ) {
            Ok(tenant) => {
                let mut entry = TenantWithGauges {
                    tenant,
                    gauged: (0, 0),
                    metrics: self.metrics.clone(),
                };
                entry.update_gauges();
                // A restored span can start a new series before the tenant's next record arrives.
                entry.tenant.divide_memory_budget(self.free_bytes());
                self.tenants.insert(id.clone(), entry);
            }
            Err(why) => report_invalid_overrides(id, &why, &self.metrics),
        }
    }

    /// Applies the view's overrides to the known tenants, and removes those whose metrics are disabled or
    /// misconfigured. Returns whether anything changed.
    pub(crate) fn apply_overrides(&mut self, view: &View) -> bool {
        let mut is_other = false;
        self.tenants.retain(|id, entry| {
            let limits = &view.limits(id).generator;
            let configured = entry.tenant.apply_overrides(limits, &self.settings);
            let is_wanted = limits.is_enabled() && view.ensure_tenant_may_read(id).is_ok();
            is_other |= configured != Ok(false) || !is_wanted;
            entry.update_gauges();
            configured
                .map_err(|why| report_invalid_overrides(id, &why, &self.metrics))
                .is_ok()
                && is_wanted
        });
        self.has_changed |= is_other;
        is_other
    }

    /// Removes the series that `removal` selects. Returns whether there were any.
    pub(crate) fn apply_removal(&mut self, removal: &Removal) -> bool {
        let mut has_removed = false;
        match removal {
            Removal::Expire(retention) => {
                for (id, entry) in &mut self.tenants {
                    has_removed |= entry.tenant.expire(|time| retention.has_expired(id, time));
                    entry.update_gauges();
                }
            }
            Removal::Erase(id, erasure) => {
                if let Some(entry) = self.tenants.get_mut(id) {
                    has_removed = entry.tenant.erase(erasure);
                    entry.update_gauges();
                }
            }
            Removal::Purge(id) => has_removed = self.tenants.remove(id).is_some(),
        }
        self.has_changed |= has_removed;
        has_removed
    }

    /// Advances each tenant's clock to `now`, which expires unpaired service graph spans and other old state. All
    /// records that arrived before `now` must have been counted.
    pub(crate) fn advance_time(&mut self, now: UnixNano) {
        for entry in self.tenants.values_mut() {
            self.has_changed |= entry.tenant.advance_time(unix_millis(now));
            entry.update_gauges();
        }
    }

    /// Expires all service graph spans that wait for the other side of their call. Call it when no more spans will
    /// come.
    pub(crate) fn expire_all_half_edges(&mut self) {
        self.tenants
            .values_mut()
            .for_each(|entry| entry.tenant.expire_all_half_edges());
        self.has_changed |= !self.tenants.is_empty();
    }

    pub(crate) fn is_collection_due(&self, now: UnixNano, phase: u64) -> bool {
        let mut tenants = self.tenants.values();
        tenants.any(|entry| entry.tenant.is_collection_due(unix_millis(now), phase))
    }

    /// Removes stale series and takes a snapshot of the rest, for each tenant whose collection interval has ended.
    /// `phase` is the offset of the intervals in milliseconds, and `None` selects all tenants. Returns the snapshots as
    /// records for the remote write queue, or no records if `has_queue` is false.
    pub(crate) fn collect(
        &mut self,
        now: UnixNano,
        phase: Option<u64>,
        has_queue: bool,
    ) -> Vec<NewRecord> {
        let (at, mut records) = (unix_millis(now), Vec::new());
        let mut packer = zstd::bulk::Compressor::new(ZSTD_LEVEL).expect("it is a level");
        self.tenants.retain(|id, entry| {
            if phase.is_none_or(|phase| entry.tenant.is_collection_due(at, phase)) {
                let out = |piece: SeriesSnapshot| {
                    let packed = packer.compress(&piece.encode_to_vec());
                    records.push(NewRecord::new(
                        id,
                        now,
                        packed.expect("any bytes can be packed").into(),
                    ));
                };
                self.has_changed |= entry.tenant.collect(
                    at,
                    self.settings.stale_duration,
                    has_queue.then_some(out),
                );
                entry.update_gauges();
            }
            !entry.tenant.is_empty()
        });
        records
    }

    pub(crate) fn snapshot(&self, tenant: &TenantId) -> Vec<SeriesSnapshot> {
        let entry = self.tenants.get(tenant).into_iter();
        entry
            .flat_map(|entry| entry.tenant.snapshot_chunks())
            .collect()
    }

    /// Returns a tenant's series in an exposition format.
    #[must_use]
    pub fn render(&self, tenant: &TenantId, format: Format) -> String {
        exposition::render_chunks(self.snapshot(tenant), format).collect()
    }

    /// Encodes and compresses a checkpoint that consists of `head` and the state of all tenants.
    ///
    /// Each tenant is encoded as a separate message, so only one tenant's state is copied at a time. Protobuf decodes
    /// the concatenated messages as a single message.
    pub(crate) fn encode_checkpoint(&self, head: &GeneratorCheckpoint) -> io::Result<Vec<u8>> {
        let mut packed = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
        packed.write_all(&head.encode_to_vec())?;
        for (id, entry) in &self.tenants {
            let tenants = vec![entry.tenant.to_checkpoint(id.as_str())];
            packed.write_all(
                &GeneratorCheckpoint {
                    tenants,
                    ..GeneratorCheckpoint::default()
                }
                .encode_to_vec(),
            )?;
        }
        packed.finish()
    }
}

impl TenantWithGauges {
    fn update_gauges(&mut self) {
        let bytes = i64::try_from(self.tenant.memory_bytes()).unwrap_or_default();
        self.set_gauges((
            self.tenant.series_count_and_metrics().0.cast_signed(),
            bytes,
        ));
    }

    /// Sets this tenant's contribution to the gauges of series and memory. All generators share the gauges, so this
    /// method adds the change since its last call instead of overwriting them.
    fn set_gauges(&mut self, now: (i64, i64)) {
        let before = std::mem::replace(&mut self.gauged, now);
        self.tenant
            .series_count_and_metrics()
            .1
            .series
            .inc_by(now.0 - before.0);
        self.metrics.bytes.inc_by(now.1 - before.1);
    }
}

impl Drop for TenantWithGauges {
    fn drop(&mut self) {
        self.set_gauges((0, 0));
    }
}

fn report_invalid_overrides(tenant: &TenantId, why: &str, metrics: &Metrics) {
    metrics.for_tenant(tenant).failed_updates.inc();
    tracing::error!(%tenant, why, "metrics generation is stopped for this tenant: an override under `metrics_generator` is invalid");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_without_series_keeps_its_offsets() {
        let mut checkpoint = GeneratorCheckpoint {
            offsets: BTreeMap::from([("log".to_owned(), 7)]),
            is_used: true,
            tenants: vec![TenantCheckpoint::default()],
        };
        let packed = zstd::bulk::compress(&checkpoint.encode_to_vec(), ZSTD_LEVEL).unwrap();

        let emptied = checkpoint_without_series(&packed).unwrap().unwrap();

        checkpoint.tenants.clear();
        assert_eq!(
            GeneratorCheckpoint::from_compressed(&emptied).unwrap(),
            checkpoint
        );
        assert_eq!(checkpoint_without_series(&emptied).unwrap(), None);
    }

    #[test]
    fn an_unreadable_checkpoint_does_not_pass_for_one_without_series() {
        assert!(checkpoint_without_series(b"damaged").is_err());
    }
}
