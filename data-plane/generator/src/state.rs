//! All that one generator has counted, and its checkpoint: one protobuf message, packed by zstd.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use prost::Message as _;
use takt_follower::View;
use takt_journal::{Append, Record};
use takt_model::{TenantId, UnixNano};

use crate::collection::Collection;
use crate::tenant::{Saved, Tenant, milliseconds};
use crate::{Format, Metrics, Settings, exposition, labels};

/// Labels repeat themselves, so the fastest does nearly as well as any.
const ZSTD_LEVEL: i32 = 1;

/// The series of all tenants, as far as the logs of one lane are read.
#[derive(Debug)]
pub struct State {
    instance: String,
    settings: Settings,
    metrics: Metrics,
    tenants: BTreeMap<TenantId, Entry>,
    /// Since the last checkpoint.
    pub(crate) has_changed: bool,
    /// Whether it has counted all that an earlier run may have shown.
    pub(crate) is_current: bool,
}

/// A tenant, and what the gauges of the process have of it.
#[derive(Debug)]
struct Entry {
    tenant: Tenant,
    gauged: (i64, i64),
    metrics: Metrics,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Checkpoint {
    /// By the id of each log, one past its last record that is counted.
    #[prost(btree_map = "string, uint64", tag = "1")]
    pub(crate) offsets: BTreeMap<String, u64>,
    /// Otherwise no tenant wanted metrics then, and what came after may not be wanted either.
    #[prost(bool, tag = "2")]
    pub(crate) is_used: bool,
    #[prost(message, repeated, tag = "3")]
    pub(crate) tenants: Vec<Saved>,
}

impl Checkpoint {
    pub(crate) fn unpack(packed: &[u8]) -> io::Result<Self> {
        Ok(Self::decode(&*zstd::decode_all(packed)?)?)
    }
}

impl State {
    /// Without any series. They will have `instance` as a label.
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

    pub(crate) fn restore(&mut self, tenants: Vec<Saved>, view: &View) {
        for saved in tenants {
            if let Ok(tenant) = TenantId::new(&saved.tenant) {
                self.admit(&tenant, saved, view);
            }
        }
    }

    /// Counts the spans of a record, if their tenant wants that. Those of a copy were counted where it is copied from.
    pub fn count(&mut self, record: &Record, view: &View) {
        if record.origin.is_some() {
            return;
        }
        if !self.tenants.contains_key(&record.tenant) {
            self.admit(&record.tenant, Saved::default(), view);
        }
        if let Some(entry) = self.tenants.get_mut(&record.tenant) {
            let used = usize::try_from(self.metrics.bytes.get()).unwrap_or_default();
            let left = self.settings.max_bytes.saturating_sub(used);
            let longest = view.limits(&record.tenant).max_attribute_bytes;
            entry.tenant.count(record, longest.as_usize(), left);
            entry.gauge();
            self.has_changed = true;
        }
    }

    fn admit(&mut self, id: &TenantId, saved: Saved, view: &View) {
        let limits = &view.limits(id).generator;
        if !limits.is_on() || view.admit(id).is_err() {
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
            labels::push(&mut common, name, &labels::value(value.as_bytes()));
        }
        match Tenant::new(saved, limits, &self.settings, common, self.metrics.of(id)) {
            Ok(tenant) => {
                let mut entry = Entry {
                    tenant,
                    gauged: (0, 0),
                    metrics: self.metrics.clone(),
                };
                entry.gauge();
                self.tenants.insert(id.clone(), entry);
            }
            Err(why) => unreadable(id, &why, &self.metrics),
        }
    }

    /// Follows the overrides of tenants that have series. Whether any are other than they were.
    pub(crate) fn configure(&mut self, view: &View) -> bool {
        let mut is_other = false;
        self.tenants.retain(|id, entry| {
            let limits = &view.limits(id).generator;
            let configured = entry.tenant.configure(limits, &self.settings);
            let is_wanted = limits.is_on() && view.admit(id).is_ok();
            is_other |= configured != Ok(false) || !is_wanted;
            entry.gauge();
            configured
                .map_err(|why| unreadable(id, &why, &self.metrics))
                .is_ok()
                && is_wanted
        });
        self.has_changed |= is_other;
        is_other
    }

    /// All that came before `now` has been counted.
    pub(crate) fn pass(&mut self, now: UnixNano) {
        for entry in self.tenants.values_mut() {
            self.has_changed |= entry.tenant.pass(milliseconds(now));
            entry.gauge();
        }
    }

    /// No more spans will come.
    pub(crate) fn finish(&mut self) {
        self.tenants
            .values_mut()
            .for_each(|entry| entry.tenant.finish());
        self.has_changed |= !self.tenants.is_empty();
    }

    pub(crate) fn is_due(&self, now: UnixNano, phase: u64) -> bool {
        let mut tenants = self.tenants.values();
        tenants.any(|entry| entry.tenant.is_due(milliseconds(now), phase))
    }

    /// Collects the tenants that are due in a `phase`, or all. Returns records for the queue, if there is one.
    pub(crate) fn collect(
        &mut self,
        now: UnixNano,
        phase: Option<u64>,
        has_queue: bool,
    ) -> Vec<Append> {
        let (at, mut records) = (milliseconds(now), Vec::new());
        let mut packer = zstd::bulk::Compressor::new(ZSTD_LEVEL).expect("it is a level");
        self.tenants.retain(|id, entry| {
            if phase.is_none_or(|phase| entry.tenant.is_due(at, phase)) {
                let out = |piece: Collection| {
                    let packed = packer.compress(&piece.encode_to_vec());
                    records.push(Append::of(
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
                entry.gauge();
            }
            !entry.tenant.is_empty()
        });
        records
    }

    pub(crate) fn snapshot(&self, tenant: &TenantId) -> Vec<Collection> {
        let entry = self.tenants.get(tenant).into_iter();
        entry.flat_map(|entry| entry.tenant.pieces()).collect()
    }

    /// A tenant's series as they would be scraped.
    #[must_use]
    pub fn text(&self, tenant: &TenantId, format: Format) -> String {
        exposition::text(self.snapshot(tenant), format).collect()
    }

    /// A checkpoint with all tenants. Messages that follow each other are read as one, so only one tenant is copied at a time.
    pub(crate) fn pack(&self, head: &Checkpoint) -> io::Result<Vec<u8>> {
        let mut packed = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
        packed.write_all(&head.encode_to_vec())?;
        for (id, entry) in &self.tenants {
            let tenants = vec![entry.tenant.save(id.as_str())];
            packed.write_all(
                &Checkpoint {
                    tenants,
                    ..Checkpoint::default()
                }
                .encode_to_vec(),
            )?;
        }
        packed.finish()
    }
}

impl Entry {
    fn gauge(&mut self) {
        let bytes = i64::try_from(self.tenant.bytes()).unwrap_or_default();
        self.set_gauges((self.tenant.series().0.cast_signed(), bytes));
    }

    /// By differences: the gauges are of all generators.
    fn set_gauges(&mut self, now: (i64, i64)) {
        let before = std::mem::replace(&mut self.gauged, now);
        self.tenant.series().1.series.inc_by(now.0 - before.0);
        self.metrics.bytes.inc_by(now.1 - before.1);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.set_gauges((0, 0));
    }
}

fn unreadable(tenant: &TenantId, why: &str, metrics: &Metrics) {
    metrics.of(tenant).failed_updates.inc();
    tracing::error!(%tenant, why, "metrics generation is stopped for this tenant: an override under `metrics_generator` is invalid");
}
