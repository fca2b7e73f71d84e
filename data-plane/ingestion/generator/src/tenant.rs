//! Turns the spans of one tenant into series. The inputs are journal records and the current time.
//!
//! A span that a client sends again to the same journal or partition counts once. A checkpoint has only the
//! fingerprints of whole requests, because those of all spans would make it too large.

mod attributes;
mod filter;
mod graph;
mod names;
mod plan;
mod removal;
mod spans;

use std::time::Duration;

use takt_journal::Record;
use takt_model::{GeneratorLimits, UnixNano};
use takt_trace::retries::{RecentSpans, without_repeats};
use takt_trace::stamp::is_metrics_opt_out;
use takt_trace::walk::{self, SpanHeader};

use self::attributes::{AttributeValues, SpanWithAttributes};
use self::filter::Filter;
use self::graph::{HalfEdge, PendingHalfEdges};
use self::names::{SanitizerCheckpoint, SpanNameSanitizer};
use self::plan::CompiledGeneratorOverrides;
use crate::collection::SeriesSnapshot;
use crate::metrics::TenantMetrics;
use crate::series::{LabelSetSeries, MetricPoint, SeriesLayout, SeriesTable};
use crate::{Settings, labels};

/// Maximum memory of one tenant for recognizing repeated spans.
const MAX_RECENT_BYTES: usize = 24 << 20;
/// Milliseconds between checks for service graph spans that have waited too long for the other side of their call.
const EXPIRE_EVERY: u64 = 1000;
/// Maximum milliseconds by which a stored timestamp may be in the future. State with a later timestamp came from a
/// wrong clock, and is expired.
const MAX_AHEAD: u64 = 24 * 3600 * 1000;
/// Target number of samples in one remote write request. A request also ends once the labels of its samples add up to
/// `CHUNK_BYTES`.
const CHUNK_SAMPLES: u64 = 2000;
const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct TenantGenerator {
    plan: CompiledGeneratorOverrides,
    /// The labels that all series of the tenant have.
    common: String,
    table: SeriesTable,
    pending_halves: PendingHalfEdges,
    names: SpanNameSanitizer,
    recent: RecentSpans,
    /// The time up to which records have been processed. `expired` is the time of the last expiry check, and
    /// `collected` that of the last collection of samples. All three are in milliseconds since the Unix epoch.
    now: u64,
    expired: u64,
    collected: u64,
}

/// The state of a tenant as it is saved in a checkpoint.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct TenantCheckpoint {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    #[prost(message, required, tag = "2")]
    layout: SeriesLayout,
    #[prost(message, repeated, tag = "3")]
    entities: Vec<LabelSetSeries>,
    #[prost(message, repeated, tag = "4")]
    halves: Vec<HalfEdge>,
    // The tags 5 and 6 are reserved, because older checkpoints have them.
    #[prost(uint64, tag = "7")]
    now: u64,
    #[prost(uint64, tag = "8")]
    collected: u64,
    #[prost(message, required, tag = "9")]
    names: SanitizerCheckpoint,
    /// The result of [`RecentSpans::encode_requests`].
    #[prost(bytes = "vec", tag = "10")]
    recent_requests: Vec<u8>,
}

impl TenantGenerator {
    /// Restores a tenant from `saved`, and applies its overrides.
    ///
    /// # Errors
    /// Fails if an override cannot be parsed, although it passed validation.
    pub(crate) fn new(
        saved: TenantCheckpoint,
        limits: &GeneratorLimits,
        settings: &Settings,
        common: String,
        counters: TenantMetrics,
    ) -> Result<Self, String> {
        let mut tenant = Self {
            plan: CompiledGeneratorOverrides::new(limits, settings, &common)?,
            common,
            table: SeriesTable::new(saved.layout, saved.entities, counters),
            pending_halves: PendingHalfEdges::default(),
            names: SpanNameSanitizer::new(saved.names),
            // The fingerprints need no secret, because a collision would affect only this tenant's own metrics.
            recent: RecentSpans::new(0, MAX_RECENT_BYTES),
            now: saved.now,
            expired: saved.now,
            collected: saved.collected,
        };
        for half in saved.halves {
            tenant.pending_halves.try_insert(half);
        }
        if let Err(error) = tenant.recent.restore(&saved.recent_requests) {
            tracing::warn!(%error, "the metrics generator may count a retried request again");
        }
        tenant.apply_compiled_overrides();
        Ok(tenant)
    }

    pub(crate) fn to_checkpoint(&self, tenant: &str) -> TenantCheckpoint {
        TenantCheckpoint {
            tenant: tenant.to_owned(),
            layout: self.table.layout.clone(),
            entities: self.table.label_sets().to_vec(),
            halves: self.pending_halves.halves().cloned().collect(),
            now: self.now,
            collected: self.collected,
            names: self.names.to_checkpoint(),
            recent_requests: self.recent.encode_requests(),
        }
    }

    /// Applies new overrides. Keeps the series whose metric is still enabled and has the same bucket layout. Returns
    /// whether the overrides changed.
    ///
    /// # Errors
    /// Fails in the same cases as [`new`](Self::new).
    pub(crate) fn apply_overrides(
        &mut self,
        limits: &GeneratorLimits,
        settings: &Settings,
    ) -> Result<bool, String> {
        let is_other = *limits != self.plan.limits;
        if is_other {
            self.plan = CompiledGeneratorOverrides::new(limits, settings, &self.common)?;
            self.apply_compiled_overrides();
        }
        Ok(is_other)
    }

    fn apply_compiled_overrides(&mut self) {
        let (plan, table) = (&self.plan, &mut self.table);
        let before = std::mem::replace(&mut table.layout, plan.layout.clone());
        table.limits = plan.cardinality;
        table.retain(|point| {
            let metric = point.metric();
            plan.metrics.contains(&metric)
                && before.bucket_layout(metric) == plan.layout.bucket_layout(metric)
        });
        if plan.graph.is_none() {
            self.pending_halves = PendingHalfEdges::default();
        }
    }

    /// Updates the tenant's series with the spans of a record. `left` is the unused part, in bytes, of the memory limit
    /// that all tenants share. This tenant may allocate more memory only while it uses fewer than `left` bytes.
    pub(crate) fn process_record(
        &mut self,
        record: &Record,
        max_attribute_bytes: usize,
        left: usize,
    ) {
        self.advance_time(unix_millis(record.received));
        self.divide_memory_budget(left);

        let fingerprints = self.recent.fingerprinter(()).of_request(&record.body);
        let is_repeat = self.recent.insert(&fingerprints, record.received);
        if !is_repeat.is_empty() && !is_repeat.contains(&false) {
            self.table.counters.repeated_requests.inc();
            return;
        }
        let request = without_repeats(&record.body, &is_repeat);
        self.count_spans(&request, record.received, max_attribute_bytes);
    }

    fn count_spans(&mut self, request: &[u8], received: UnixNano, max_attribute_bytes: usize) {
        let at = unix_millis(received);
        // A previous instance of this tenant's state may have sent samples up to this time.
        if self.collected == 0 {
            self.collected = at;
        }
        let Self {
            plan,
            table,
            pending_halves,
            names,
            ..
        } = self;
        let timely = received.minus(plan.slack).0..=received.plus(plan.slack).0;
        let [mut resource, mut own] = [max_attribute_bytes; 2].map(AttributeValues::new);
        let (mut spans, mut untimely, mut has_skipped, mut scratch) = (0, 0, false, String::new());
        for batch in walk::resource_spans(request) {
            resource.clear(&plan.keys);
            let attributes = walk::resource_attributes(batch);
            if attributes
                .inspect(|it| resource.insert_if_needed(&plan.keys, *it))
                .any(is_metrics_opt_out)
            {
                has_skipped = true;
                continue;
            }
            plan.filters()
                .for_each(|it| it.reset_for_next_resource(batch.len()));
            let (mut has_spans, mut is_described) = (false, false);
            for encoded in walk::spans(batch) {
                spans += 1;
                own.clear(&plan.keys);
                let head = SpanHeader::parse_with_attributes(encoded, |it| {
                    own.insert_if_needed(&plan.keys, walk::parse_key_value(it))
                });
                let Some(head) = head.ok().filter(|it| timely.contains(&it.end)) else {
                    untimely += 1;
                    continue;
                };
                has_spans = true;
                let name = labels::sanitize_value(head.name);
                let span = SpanWithAttributes {
                    head: &head,
                    name: &name,
                    own: &own,
                    resource: &resource,
                    bytes: encoded.len(),
                    at,
                };
                if let Some(metrics) = &plan.spans
                    && metrics.process_span(&span, names, table, &mut scratch)
                    && !std::mem::replace(&mut is_described, true)
                {
                    metrics.record_target_info(batch, &span, table, &mut scratch);
                }
                if let Some(graph) = &plan.graph {
                    graph.process_span(&span, pending_halves, table, &mut scratch);
                }
            }
            if let Some(hosts) = plan.hosts.as_ref().filter(|_| has_spans) {
                hosts.record_host_info(&resource, at, table, &mut scratch);
            }
        }
        let (counters, unjudged) = (
            &table.counters,
            plan.filters().map(Filter::take_skipped_span_count),
        );
        counters.spans.inc_by(spans);
        counters.bytes.inc_by(request.len() as u64);
        counters.unevaluated_spans.inc_by(unjudged.sum());
        counters.out_of_window_spans.inc_by(untimely);
        counters.skipped_requests.inc_by(has_skipped.into());
    }

    /// Sets the memory limits of the tenant's series, waiting service graph spans, span name statistics and span
    /// fingerprints. Each gets a fixed fraction of the tenant's budget, so that none can starve another.
    ///
    /// The budget is the tenant's usage plus the free memory `left`, divided by two. A tenant can therefore grow until
    /// it uses as much memory as remains free.
    pub(crate) fn divide_memory_budget(&mut self, left: usize) {
        let part = self.memory_bytes().midpoint(left) / 16;
        (self.table.max_bytes, self.pending_halves.max_bytes) = (10 * part, 4 * part);
        self.names.max_bytes = part;
        self.recent.set_max_bytes(part.min(MAX_RECENT_BYTES));
    }

    /// Advances the tenant's clock to `now` (Unix milliseconds), and expires old state. All records that arrived before
    /// `now` must have been counted. Returns whether any waiting service graph spans or span name statistics expired.
    pub(crate) fn advance_time(&mut self, now: u64) -> bool {
        // Let the time move backwards too. Otherwise nothing would expire after a clock was briefly ahead.
        self.now = now;
        let has_forgotten = self.names.advance_time(now);
        if now.abs_diff(self.expired) < EXPIRE_EVERY {
            return has_forgotten;
        }
        self.expired = now;
        let nanoseconds = now.saturating_mul(1_000_000);
        self.recent.advance_to(UnixNano(nanoseconds));
        self.expire_edges(now) || has_forgotten
    }

    /// Expires all service graph spans that wait for the other side of their call. Call it when no more spans will
    /// come.
    pub(crate) fn expire_all_half_edges(&mut self) {
        self.expire_edges(u64::MAX);
    }

    fn expire_edges(&mut self, now: u64) -> bool {
        let graph = self.plan.graph.as_ref();
        graph.is_some_and(|graph| {
            graph.expire_half_edges(now, &mut self.pending_halves, &mut self.table)
        })
    }

    /// Returns whether `now` is in a different collection interval than the tenant's last collection of samples.
    /// `phase` is the offset of the interval boundaries. Both are in milliseconds.
    pub(crate) fn is_collection_due(&self, now: u64, phase: u64) -> bool {
        let interval = duration_millis(self.plan.interval).max(1);
        (now + phase) / interval != (self.collected + phase) / interval
    }

    /// Removes stale series, and passes the others to `out` unless the tenant has disabled collection. Returns whether
    /// the series changed.
    pub(crate) fn collect(
        &mut self,
        now: u64,
        stale: Duration,
        out: Option<impl FnMut(SeriesSnapshot)>,
    ) -> bool {
        let oldest = self.now.saturating_sub(duration_millis(stale));
        let fresh = oldest..=self.now.saturating_add(MAX_AHEAD);
        let lives = |point: &MetricPoint| fresh.contains(&point.updated) || point.has_changed;
        let mut points = self.table.label_sets().iter().flat_map(|it| &it.points);
        let has_changed = !points.all(lives) && self.table.retain(|point| lives(point));
        let earliest = now.saturating_sub(duration_millis(self.plan.interval));
        let zero_at = (self.collected.max(earliest) + 1).min(now.saturating_sub(1));
        if let Some(out) = out.filter(|_| self.plan.is_sent) {
            let pieces = self.snapshot_chunks().map(|piece| SeriesSnapshot {
                at: now,
                zero_at,
                ..piece
            });
            pieces.for_each(out);
        }
        self.collected = now;
        self.table.counters.collections.inc();
        self.table.mark_collected() || has_changed
    }

    /// Returns copies of the tenant's series, split into chunks that each fit one remote write request. The caller sets
    /// their timestamps.
    pub(crate) fn snapshot_chunks(&self) -> impl Iterator<Item = SeriesSnapshot> {
        let (layout, mut rest) = (&self.table.layout, self.table.label_sets());
        std::iter::from_fn(move || {
            let (mut samples, mut bytes) = (0, 0);
            let fit = rest.iter().take_while(|entity| {
                let has_room = samples < CHUNK_SAMPLES && bytes < CHUNK_BYTES;
                let own: u64 = entity
                    .points
                    .iter()
                    .map(|it| layout.storage_cost(it.metric()).0)
                    .sum();
                samples += own;
                bytes += own * entity.labels.len() as u64;
                has_room
            });
            let entities = rest.split_off(..fit.count()).filter(|it| !it.is_empty())?;
            Some(SeriesSnapshot {
                layout: layout.clone(),
                common_labels: self.common.clone(),
                entities: entities.to_vec(),
                ..SeriesSnapshot::default()
            })
        })
    }

    /// Returns whether the tenant has no state, and can therefore be removed.
    pub(crate) fn is_empty(&self) -> bool {
        self.memory_bytes() == 0
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
            + self.pending_halves.memory_bytes()
            + self.names.memory_bytes()
            + self.recent.memory_bytes()
    }

    /// Returns the tenant's number of Prometheus series, and the generator's own operational metrics for this tenant.
    pub(crate) fn series_count_and_metrics(&self) -> (u64, &TenantMetrics) {
        (self.table.series_count(), &self.table.counters)
    }
}

/// Returns the milliseconds since the Unix epoch.
pub(crate) fn unix_millis(time: UnixNano) -> u64 {
    time.0 / 1_000_000
}

pub(crate) fn duration_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
