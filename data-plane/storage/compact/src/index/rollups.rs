//! Builds the rollups of stripes and blocks, and decides which of them are small enough to be stored (ADR 114).

use bytes::Bytes;
use takt_block::BlockMeta;
use takt_block::rollup::{RollupSet, ServiceSummaryWriter};
use takt_model::RollupAttributes;
use takt_trace::SpanColumns;
use takt_trace::rollup::{
    RESOLUTIONS, Rollup, RollupDetailLevel, RollupLayout, RollupMerger, can_count_all_in_rollup,
};
use takt_trace::services::ServiceModel;

/// A stored rollup has at most one cell for this many spans, plus [`EXTRA_CELLS`] for each stripe. With more, a scan reads less.
const SPANS_PER_CELL: usize = 24;
const EXTRA_CELLS: usize = 16;
/// A rollup that is still being built has a looser limit, because later spans may fall into the cells that it already has.
const SPANS_PER_UNFINISHED_CELL: usize = 16;
/// A stripe of a busy tenant covers only seconds, but has a cell for each of thousands of series,
/// and two if a minute ends within it.
const EXTRA_UNFINISHED_CELLS: usize = 16_384;
/// A coarser rollup with the same attributes is stored only if the finer one has at least this many times its cells.
const MIN_REDUCTION: usize = 3;
/// A rollup with this many cells, which take about 50 kB, is also stored without its attributes.
const LARGE_ROLLUP_CELLS: usize = 1024;
/// A smaller detail by minute is cheap to read, so its block needs no service summary.
const LARGE_DETAIL_BYTES: usize = 64 << 10;
/// The coarsest resolution, in minutes.
const HOUR: u32 = 60;

/// The counts of one stripe or row group, as finely grouped as they can usefully be.
#[derive(Debug)]
pub(crate) struct StripeCounts {
    /// `None` if the spans cannot be counted, or are too diverse.
    rollup: Option<Rollup>,
    /// The service summary, or `None` if the spans cannot be counted.
    summary: Option<Rollup>,
    spans: usize,
}

impl StripeCounts {
    pub(crate) fn from_spans(spans: &SpanColumns, extra: &RollupAttributes) -> Self {
        if !can_count_all_in_rollup(spans) {
            return Self {
                rollup: None,
                summary: None,
                spans: spans.len(),
            };
        }

        let attributes =
            Vec::from_iter(RollupSet::new(extra.keys()).attributes().map(str::to_owned));
        let max_cells = max_unfinished_cells(spans.len());
        let model = ServiceModel::new(spans);
        Self {
            rollup: Rollup::from_selected_spans(spans, &model, &attributes, max_cells, |_| true),
            summary: Rollup::summarize_services(spans, &model, |_| true),
            spans: spans.len(),
        }
    }

    /// Encodes the finest rollup that is small enough to be stored with the stripe.
    pub(crate) fn encode(&self, extra: &RollupAttributes) -> Option<RollupSet<Bytes>> {
        let rollup = self.rollup.as_ref()?;
        let layout_within = |minutes| rollup.layout_within(minutes, self.max_stored_cells());
        let layout = RESOLUTIONS.into_iter().find_map(layout_within)?;
        let mut set = RollupSet::new(extra.keys());
        if layout == rollup.layout() {
            set.push(rollup, false);
        } else {
            let mut coarser = RollupMerger::new(layout);
            coarser.drop_detail();
            coarser.add(rollup);
            set.push(coarser.sum(), false);
        }
        Some(set)
    }

    fn max_stored_cells(&self) -> usize {
        self.spans / SPANS_PER_CELL + EXTRA_CELLS
    }
}

/// Adds up the counts of a block's stripes in each resolution.
///
/// Regrouping a sum costs less than adding each stripe again. A resolution is therefore derived from the next finer one as late
/// as possible: at the end, or before that one can lose anything to a limit.
#[derive(Debug)]
pub(crate) struct BlockRollupBuilder {
    set: RollupSet<Bytes>,
    /// The resolutions that have been started and have not grown too large, coarsest first.
    tiers: Vec<RollupMerger>,
    /// The resolutions that have not been started, finest first.
    pending: &'static [u32],
    /// `None` once a stripe has no service summary, or the sum has grown too large.
    summary: Option<ServiceSummaryWriter>,
    spans: usize,
    max_stored_cells: usize,
    max_bytes: usize,
}

impl BlockRollupBuilder {
    /// `max_bytes` limits the memory of the finest resolution, and that of the service summary. The
    /// others have [their own limits](max_tier_bytes), so that none displaces another.
    pub(crate) fn new(extra: &RollupAttributes, max_bytes: usize) -> Self {
        let set = RollupSet::new(extra.keys());
        let finest = RollupMerger::new(RollupLayout {
            minutes: RESOLUTIONS[0],
            attributes: set.attributes().map(str::to_owned).collect(),
        });
        Self {
            tiers: vec![finest],
            pending: &RESOLUTIONS[1..],
            summary: Some(ServiceSummaryWriter::default()),
            set,
            spans: 0,
            max_stored_cells: 0,
            max_bytes,
        }
    }

    pub(crate) fn add(&mut self, stripe: &StripeCounts) {
        self.spans += stripe.spans;
        self.max_stored_cells += stripe.max_stored_cells();
        self.add_summary(stripe.summary.as_ref());
        let Some(counts) = &stripe.rollup else {
            return self.tiers.clear();
        };
        let max_cells = max_unfinished_cells(self.spans);
        let max_bytes = self.max_bytes;
        self.start_coarser_tiers(|coarsest| coarsest.sum().minutes < counts.minutes);
        self.tiers
            .retain(|tier| tier.sum().minutes >= counts.minutes);
        for tier in &mut self.tiers {
            tier.add(counts);
        }
        // A coarser rollup of this size still fits into its own memory.
        let small_bytes = max_bytes / 8;
        self.start_coarser_tiers(|coarsest| {
            coarsest.sum().span_group_count() > max_cells || coarsest.memory() > small_bytes
        });
        self.tiers.retain_mut(|tier| {
            let max_bytes = max_tier_bytes(tier.sum().minutes, max_bytes);
            shrink(tier, max_cells) && shrink_memory(tier, max_bytes)
        });
    }

    fn add_summary(&mut self, summary: Option<&Rollup>) {
        if let Some(mut writer) = self.summary.take()
            && let Some(summary) = summary
        {
            writer.add(summary);
            self.summary = (writer.memory() <= self.max_bytes).then_some(writer);
        }
    }

    /// Derives the next resolution from the coarsest one, as long as `is_needed` is true for the coarsest one.
    fn start_coarser_tiers(&mut self, is_needed: impl Fn(&RollupMerger) -> bool) {
        while let Some((&minutes, rest)) = self.pending.split_first()
            && let Some(finer) = self.tiers.first()
            && is_needed(finer)
        {
            let mut coarser = RollupMerger::new(RollupLayout {
                minutes,
                ..finer.sum().layout()
            });
            coarser.add(finer.sum());
            self.tiers.insert(0, coarser);
            self.pending = rest;
        }
    }

    /// Encodes the rollups that are small enough, and that save a query more than the next finer one does.
    pub(crate) fn finish(mut self, max_summary_bytes: u64) -> RollupSet<Bytes> {
        self.start_coarser_tiers(|_| true);
        self.tiers
            .retain_mut(|tier| shrink(tier, self.max_stored_cells));
        let mut finer: Option<&Rollup> = None;
        for rollup in self.tiers.iter().rev().map(RollupMerger::sum) {
            let is_worthwhile = |finer: &Rollup| {
                finer.span_group_count() >= MIN_REDUCTION * rollup.span_group_count()
                    || finer.resources.attributes() != rollup.resources.attributes()
                    || (finer.detail, rollup.detail)
                        == (RollupDetailLevel::None, RollupDetailLevel::Full)
            };
            if finer.is_none_or(is_worthwhile) {
                self.set.push(rollup, true);
                push_without_attributes(&mut self.set, rollup);
                finer = Some(rollup);
            }
        }
        if let Some(summary) = self.summary {
            push_summary(&mut self.set, summary, max_summary_bytes);
        }
        self.set
    }
}

/// Returns the size limit for the service summary of a block. A block that was never merged gets a
/// higher one, because it is small and short-lived, but still has most of the tenant's series.
pub(super) fn max_summary_bytes(meta: &BlockMeta) -> u64 {
    let divisor = if meta.compaction_level == 0 { 8 } else { 32 };
    (meta.size + meta.takt.index_size) / divisor
}

/// Adds the service summary, unless the detail by minute is small, or less than twice as large.
fn push_summary(set: &mut RollupSet<Bytes>, writer: ServiceSummaryWriter, max_bytes: u64) {
    let mut by_minute = set.tiers.iter().filter(|tier| tier.minutes == 1);
    let detail_bytes = by_minute.find_map(|tier| tier.detail.as_ref().map(Bytes::len));
    if detail_bytes.is_some_and(|bytes| bytes < LARGE_DETAIL_BYTES) {
        return;
    }

    let summary = writer.finish();
    let saves_reading = detail_bytes.is_none_or(|bytes| 2 * summary.len() <= bytes);
    if saves_reading && max_bytes >= summary.len() as u64 {
        set.set_service_summary(summary);
    }
}

/// Adds the counts of a large rollup for the queries that need none of its attributes, if that at least halves its cells.
fn push_without_attributes(set: &mut RollupSet<Bytes>, rollup: &Rollup) {
    let cells = rollup.span_group_count();
    if cells < LARGE_ROLLUP_CELLS {
        return;
    }
    let mut smaller = RollupMerger::new(RollupLayout {
        minutes: rollup.minutes,
        attributes: Vec::new(),
    });
    smaller.drop_detail();
    smaller.add(rollup);
    if 2 * smaller.sum().span_group_count() <= cells {
        set.push(smaller.sum(), false);
    }
}

/// Returns the memory limit of a resolution, given that of the finest one.
fn max_tier_bytes(minutes: u32, max_bytes: usize) -> usize {
    match minutes {
        1 => max_bytes,
        HOUR => max_bytes / 2,
        _ => max_bytes / 4,
    }
}

/// Reduces a rollup to `max_bytes` of memory. Returns false if that is not possible.
///
/// Only analyses read the detail, so it goes before the attributes. The rollup by hour keeps
/// it, because analyses read their history from there.
fn shrink_memory(tier: &mut RollupMerger, max_bytes: usize) -> bool {
    while tier.memory() > max_bytes {
        let sum = tier.sum();
        if sum.detail == RollupDetailLevel::Full && sum.minutes != HOUR {
            tier.drop_detail();
            continue;
        }
        let fewer = sum.span_group_count().checked_sub(1);
        if !fewer.is_some_and(|max_cells| shrink(tier, max_cells)) {
            return false;
        }
    }
    true
}

fn max_unfinished_cells(spans: usize) -> usize {
    spans / SPANS_PER_UNFINISHED_CELL + EXTRA_UNFINISHED_CELLS
}

/// Leaves out attributes until the rollup has at most `max_cells` cells. Returns false if that is not possible.
fn shrink(tier: &mut RollupMerger, max_cells: usize) -> bool {
    let layout = tier.sum().layout_within(tier.sum().minutes, max_cells);
    layout
        .map(|it| tier.retain_attributes(&it.attributes))
        .is_some()
}

#[cfg(test)]
mod tests {
    use takt_trace::rollup::{
        ActivityKey, ActivityKind, ActivityMeasures, NodeRoleDurations, ResourceGroups,
        ServiceActivity, SpanGroupRollup,
    };
    use takt_trace::services::{Node, NodeKind, SpanWorkKind};
    use takt_trace::span_groups::{SpanExemplar, SpanGroupKey};

    use super::*;
    use crate::sizes::SizeLimits;

    /// Returns the counts of one operation over ten hours, with durations in many fine buckets each minute.
    fn busy_stripe() -> StripeCounts {
        let mut rollup = Rollup::empty(RollupLayout {
            minutes: 1,
            attributes: Vec::new(),
        });
        let (resource, name) = (
            rollup.resources.intern([Some("shop")]),
            rollup.names.intern(b"GET /"),
        );
        let node = rollup
            .activity
            .nodes
            .intern(&Node::new(NodeKind::Service, "shop"));
        let mut part = NodeRoleDurations {
            node,
            role: SpanWorkKind::Request,
            durations: Default::default(),
        };
        (1..=100).for_each(|millis| part.durations.record(millis * 1_000_000, 1.0));
        for minute in 1..=600 {
            let key = SpanGroupKey {
                resource,
                name,
                kind: 2,
                status: 0,
                is_root: true,
                minute,
            };
            let cell = SpanGroupRollup {
                parts: vec![part.clone()],
                exemplar: SpanExemplar {
                    start: key.minute_end(),
                    ..SpanExemplar::default()
                },
                ..SpanGroupRollup::default()
            };
            rollup.cells.push((key, cell));
        }
        StripeCounts {
            rollup: Some(rollup),
            summary: None,
            spans: 60_000,
        }
    }

    #[test]
    fn a_resolution_that_starts_late_counts_each_stripe_once() {
        let mut builder = BlockRollupBuilder::new(&RollupAttributes::default(), 64 << 20);
        let counts = |builder: &BlockRollupBuilder| {
            Vec::from_iter(builder.tiers.iter().map(|tier| {
                let cells = tier.sum().cells.iter();
                let spans: u64 = cells.map(|(_, cell)| cell.total().count).sum();
                (tier.sum().minutes, spans)
            }))
        };
        builder.add(&busy_stripe());
        assert_eq!(counts(&builder), [(1, 60_000)]);
        builder.max_bytes = 2 << 20;
        builder.add(&busy_stripe());
        assert_eq!(counts(&builder), [(10, 120_000), (1, 120_000)]);

        let mut by_hour = RollupMerger::new(RollupLayout {
            minutes: 60,
            attributes: Vec::new(),
        });
        by_hour.add(&busy_stripe().rollup.unwrap());
        builder.add(&StripeCounts {
            rollup: Some(by_hour.sum().clone()),
            summary: None,
            spans: 60_000,
        });
        assert_eq!(counts(&builder), [(60, 180_000)]);
    }

    #[test]
    fn a_large_rollup_is_also_stored_without_its_attributes() {
        let mut stripe = busy_stripe();
        let rollup = stripe.rollup.as_mut().unwrap();
        rollup.resources = ResourceGroups::new(vec!["cloud.region".to_owned()]);
        let cells = std::mem::take(&mut rollup.cells);
        for region in ["east", "west"] {
            let resource = rollup.resources.intern([Some("shop"), Some(region)]);
            for (key, cell) in &cells {
                let key = SpanGroupKey { resource, ..*key };
                rollup.cells.push((key, cell.clone()));
            }
        }
        let mut builder = BlockRollupBuilder::new(&RollupAttributes::default(), 64 << 20);
        builder.add(&stripe);
        let set = builder.finish(u64::MAX);
        let minutes =
            |attributes: &[&str]| Vec::from_iter(set.tiers_with(attributes).map(|it| it.minutes));
        assert_eq!(minutes(&[]), [1, 1, 10, 60]);
        assert_eq!(minutes(&["cloud.region"]), [1, 10, 60]);
        let smaller = takt_block::rollup::decode(&set.tiers[1].counts, None).unwrap();
        let spans: u64 = smaller.cells.iter().map(|(_, it)| it.total().count).sum();
        assert_eq!((smaller.span_group_count(), spans), (600, 120_000));
    }

    #[test]
    fn a_rollup_that_exceeds_its_memory_loses_its_detail_first() {
        let tiers = |max_bytes| {
            let mut builder = BlockRollupBuilder::new(&RollupAttributes::default(), max_bytes);
            // Each of five versions of the service has its own part in every cell.
            let mut stripe = busy_stripe();
            let rollup = stripe.rollup.as_mut().unwrap();
            for version in 1..5 {
                let node = rollup.activity.nodes.intern(&Node {
                    version: version.to_string(),
                    ..Node::new(NodeKind::Service, "shop")
                });
                for (_, cell) in &mut rollup.cells {
                    let part = cell.parts[0].clone();
                    cell.parts.push(NodeRoleDurations { node, ..part });
                }
            }
            builder.add(&stripe);
            Vec::from_iter(
                builder
                    .finish(u64::MAX)
                    .tiers
                    .iter()
                    .map(|it| (it.minutes, it.detail.is_some())),
            )
        };
        assert_eq!(tiers(8 << 20), [(1, true), (10, true), (60, true)]);
        assert_eq!(tiers(2 << 20), [(1, false), (10, true), (60, true)]);
        assert_eq!(tiers(500 << 10), [(10, false), (60, true)]);
        assert_eq!(tiers(160 << 10), [(60, true)]);
    }

    /// Returns one minute of the load generator's shop, with an eighth of its spans, cells and activity entries.
    fn shop_minute(minute: u32) -> StripeCounts {
        let mut stripe = busy_stripe();
        let rollup = stripe.rollup.as_mut().unwrap();
        let (mut key, mut cell) = rollup.cells[0].clone();
        key.minute = minute;
        cell.exemplar.start = key.minute_end();
        cell.parts[0].durations.buckets.drain(..35);
        let mut measures = ActivityMeasures {
            durations: cell.parts[0].durations.clone(),
            ..ActivityMeasures::default()
        };
        measures.durations.buckets.truncate(14);
        rollup.cells.clear();
        for number in 0..95_u8 {
            key.name = rollup.names.intern(&[b'a', number]);
            rollup.cells.push((key, cell.clone()));
        }
        for number in 0..120_u8 {
            let key = ActivityKey {
                minute,
                resource: key.resource,
                subject: ActivityKind::OwnTime {
                    service: cell.parts[0].node,
                    operation: rollup.activity.labels.intern(&[b'a', number]),
                },
            };
            rollup.activity.entries.push((key, measures.clone()));
        }
        stripe.spans = 15_000;
        stripe
    }

    #[test]
    fn a_full_block_keeps_its_detail_by_minute_on_a_small_server() {
        // An eighth of what a job has if `server.max_memory` is 1 GiB.
        let sizes = SizeLimits {
            block_spans: 1_000_000,
            memory_bytes: 16 << 20,
        };
        let mut builder =
            BlockRollupBuilder::new(&RollupAttributes::default(), sizes.max_rollup_bytes());
        for minute in 1..=65 {
            builder.add(&shop_minute(minute));
        }
        let set = builder.finish(u64::MAX);
        let tiers = Vec::from_iter(set.tiers.iter().map(|it| (it.minutes, it.detail.is_some())));
        assert_eq!(tiers, [(1, true), (10, true), (60, true)]);
    }

    #[test]
    fn a_block_with_thousands_of_series_keeps_its_environment_on_a_small_server() {
        let attributes = vec!["deployment.environment".to_owned()];
        let mut rollup = Rollup::empty(RollupLayout {
            minutes: 1,
            attributes,
        });
        for environment in ["production", "staging"] {
            let resource = rollup.resources.intern([Some("shop"), Some(environment)]);
            for number in 0..5000 {
                let key = SpanGroupKey {
                    resource,
                    name: rollup.names.intern(format!("GET /{number}").as_bytes()),
                    minute: 1,
                    ..SpanGroupKey::default()
                };
                let mut cell = SpanGroupRollup::default();
                cell.durations.record(1, 1.0);
                cell.exemplar.start = key.minute_end();
                rollup.cells.push((key, cell));
            }
        }
        rollup.detail = RollupDetailLevel::None;

        // The first stripe has every series of the block, but only a fifth of its spans.
        let stripe = StripeCounts {
            rollup: Some(rollup),
            summary: None,
            spans: 60_000,
        };
        let mut builder = BlockRollupBuilder::new(&RollupAttributes::default(), 4 << 20);
        for _ in 0..5 {
            builder.add(&stripe);
        }
        let set = builder.finish(u64::MAX);
        let mut with_environment = set.tiers_with(&["deployment.environment"]);
        assert_eq!(with_environment.next().map(|it| it.minutes), Some(1));
    }

    #[test]
    fn a_service_summary_is_stored_if_it_replaces_a_scan_and_is_small_enough() {
        let has_summary = |rollup: Option<Rollup>, max_bytes: u64| {
            let resources = ResourceGroups::new(Vec::new());
            let summary = Rollup::from_service_summary(resources, ServiceActivity::default());
            let mut builder = BlockRollupBuilder::new(&RollupAttributes::default(), 64 << 20);
            builder.add(&StripeCounts {
                rollup,
                summary: Some(summary),
                spans: 60_000,
            });
            builder.finish(max_bytes).service_summary().is_some()
        };
        assert!(has_summary(None, 1000));
        assert!(!has_summary(None, 10));
        assert!(!has_summary(busy_stripe().rollup, 1000));
    }
}
