//! Partitions of dropped traces, and decision segments.

use takt_block::partition::PartitionId;
use takt_kit::Clock as _;
use takt_model::{Limits, UnixNano};
use takt_wire::takt::admin::v1::{Segment, SegmentState};
use takt_wire::takt::control::log::v1::job_payload::Kind;
use takt_wire::takt::control::log::v1::{CompactionJob, IndexJob, RetireReason, SegmentSpec};

use super::{HOUR, Tenant, spans, trace_id};
use crate::decision_segments::{DecisionSegmentChanges, TenantCatalogues, TraceSamplingOutcome};
use crate::fixture::control;
use crate::index::IndexStep;
use crate::plan::plan_merges;
use crate::worker::CompactionWorker;
use crate::{CompactorContext, DroppedTraceStore};

/// A tenant with one store for its kept traces and one for its dropped traces. The present is in hour 100.
struct Sampled {
    kept: Tenant,
    dropped: Tenant,
    limits: Limits,
}

impl Sampled {
    fn new() -> Self {
        let mut kept = Tenant::new();
        kept.trace_state = Some("takt=at:1000;p:1;v:7");
        let mut dropped = kept.fork();
        dropped.clock = kept.clock.clone();
        Self {
            kept,
            dropped,
            limits: Limits::default(),
        }
    }

    fn parts(&self) -> CompactorContext {
        CompactorContext {
            dropped: Some(DroppedTraceStore {
                catalogue: self.dropped.catalogue(),
            }),
            ..self.kept.context()
        }
    }

    async fn run_index_job(&self) {
        let worker = CompactionWorker::new(self.parts(), control());
        Box::pin(worker.run_job_without_lease(&self.kept.id, Kind::Index(IndexJob {}))).await;
    }

    async fn clean(&self) {
        let parts = self.parts();
        let dropped = parts.dropped.as_ref().unwrap();
        let cleaned = dropped.clean_up_tenant(&self.kept.id, &parts);
        Box::pin(cleaned).await.unwrap();
    }

    async fn compare(&self, registered: &[Segment]) -> DecisionSegmentChanges {
        let (kept, dropped) = (self.kept.blocks().await, self.dropped.blocks().await);
        let catalogues = TenantCatalogues {
            tenant: &self.kept.id,
            kept: &kept,
            dropped: &dropped,
            limits: &self.limits,
            now: self.kept.clock.now(),
        };
        catalogues.diff_decision_segments(registered)
    }
}

fn id_of(spec: &SegmentSpec) -> PartitionId {
    PartitionId::from_slice(&spec.id).unwrap()
}

fn live(spec: &SegmentSpec) -> Segment {
    Segment {
        id: id_of(spec).to_string(),
        spec: Some(spec.clone()),
        state: SegmentState::Live.into(),
        ..Segment::default()
    }
}

fn retired(spec: &SegmentSpec, reason: RetireReason) -> Segment {
    Segment {
        state: SegmentState::Retired.into(),
        retire_reason: reason.into(),
        ..live(spec)
    }
}

#[tokio::test]
async fn the_index_job_indexes_dropped_traces_without_merging_them() {
    let tenant = Sampled::new();
    tenant.kept.put(99, &spans(100..140, 1)).await;
    tenant.run_index_job().await;
    assert!(tenant.dropped.names("").await.is_empty());

    // Blocks of kept traces like these would wait for their merge.
    for first in [0, 20, 40] {
        tenant.dropped.put(90, &spans(first..first + 20, 1)).await;
    }
    tenant.run_index_job().await;
    assert!(tenant.dropped.checked().await.is_complete());
    let (blocks, catalogue) = (tenant.dropped.blocks().await, tenant.dropped.catalogue());
    assert_eq!(blocks.metas.len(), 3);
    assert!(blocks.metas.iter().all(|meta| meta.memory() == 0));
    let last = catalogue
        .store()
        .load_meta_with_filter(&blocks.metas[2])
        .await;
    let decision = last.unwrap().sampling_decision(trace_id(59)).unwrap();
    assert_eq!(decision.verdict.policy, Some(1));
}

#[tokio::test]
async fn dropped_traces_that_fill_a_block_are_merged_and_keep_their_decisions() {
    let tenant = Sampled::new();
    for first in [0, 110, 220, 330] {
        tenant.dropped.put(99, &spans(first..first + 110, 1)).await;
    }
    let expected = tenant.dropped.checked().await.spans();

    let (parts, id) = (tenant.parts(), &tenant.kept.id);
    let policy = parts.dropped_trace_merge_policy(id);
    let merges = plan_merges(&tenant.dropped.blocks().await.metas, &policy);
    assert_eq!(Vec::from_iter(merges.iter().map(Vec::len)), [3]);
    let job = CompactionJob {
        blocks: Vec::from_iter(merges[0].iter().map(|it| it.0.as_bytes().to_vec())),
        ..CompactionJob::default()
    };
    let worker = CompactionWorker::new(parts, control());
    Box::pin(worker.run_job_without_lease(id, Kind::Compaction(job))).await;

    let stored = tenant.dropped.checked().await;
    assert_eq!((stored.blocks.metas.len(), stored.spans()), (2, expected));
    let merged = stored.blocks.metas.iter().find(|it| it.is_streamed());
    let merged = merged.unwrap();
    assert!(stored.is_indexed(merged.block));
    let catalogue = tenant.dropped.catalogue();
    let stripes = catalogue.store().read_stripes(merged).await.unwrap();
    let first = catalogue.store().load_meta_with_filter(&stripes[0]).await;
    let decision = first.unwrap().sampling_decision(trace_id(0)).unwrap();
    assert_eq!(decision.verdict.policy, Some(1));
}

#[tokio::test]
async fn expired_dropped_traces_and_their_partitions_are_deleted_after_the_grace_period() {
    let tenant = Sampled::new();
    let block = tenant.dropped.put_indexed(0, &spans(0..40, 1)).await;
    let block = block.block.to_string();
    // The first sweep removes the block, and the second one its partition.
    tenant.clean().await;
    tenant.clean().await;
    let blocks = tenant.dropped.blocks().await;
    assert!(blocks.metas.is_empty() && blocks.partitions.all().is_empty());
    assert_eq!(tenant.dropped.names("takt/partitions").await.len(), 1);
    assert!(!tenant.dropped.names(&block).await.is_empty());

    tenant.kept.clock.advance(2 * HOUR);
    tenant.clean().await;
    assert!(tenant.dropped.names("takt/partitions").await.is_empty());
    assert!(tenant.dropped.names(&block).await.is_empty());
}

#[tokio::test]
async fn expired_dropped_traces_of_a_small_tenant_are_deleted_at_once() {
    let tenant = Sampled::new();
    let block = tenant.dropped.put(0, &spans(0..5, 1)).await.block;
    tenant.clean().await;
    assert!(tenant.dropped.names(&block.to_string()).await.is_empty());
}

#[tokio::test]
async fn a_segment_describes_the_sampled_blocks_of_its_partition() {
    let mut tenant = Sampled::new();
    let first = tenant.kept.put_indexed(97, &spans(0..5, 1)).await;
    tenant.kept.trace_state = Some("takt=at:2000;p:1;v:9");
    let last = tenant.kept.put_indexed(98, &spans(5..12, 1)).await;
    tenant.kept.trace_state = None;
    tenant.kept.put_indexed(99, &spans(12..20, 1)).await;
    assert_eq!(tenant.compare(&[]).await.register.len(), 2);

    let partitions = tenant.kept.blocks().await.partitions.all().to_vec();
    tenant.kept.take(&IndexStep::Merge(partitions)).await;
    let dropped = tenant.dropped.put_indexed(99, &spans(20..50, 1)).await;
    let specs = tenant.compare(&[]).await.register;
    assert_eq!(specs.len(), 2);
    let (spec, id) = (&specs[0], id_of(&specs[0]));
    assert_eq!((spec.kept, spec.dropped), (12, 0));
    assert_eq!(
        (spec.traces_from, spec.traces_to),
        (first.start.0, last.end.0)
    );
    let decided = [spec.decided_from, spec.decided_to].map(|it| UnixNano(it).as_secs());
    assert_eq!(decided, [1000, 2000]);
    assert_eq!((spec.policies_from, spec.policies_to), (7, 9));
    assert_eq!(spec.path, format!("single-tenant/takt/partitions/{id}"));
    let object = tenant.kept.object(&format!("takt/partitions/{id}")).await;
    assert_eq!(spec.bytes, object.len() as u64);
    assert_eq!(
        spec.expires_at,
        last.end.plus(tenant.limits.block_retention).0
    );

    let (spec, id) = (&specs[1], id_of(&specs[1]));
    assert_eq!((spec.kept, spec.dropped), (0, 30));
    assert_eq!(
        spec.path,
        format!("@dropped/single-tenant/takt/partitions/{id}")
    );
    assert_eq!(spec.expires_at, dropped.end.plus(24 * HOUR).0);
}

#[tokio::test]
async fn a_decision_time_in_the_future_does_not_make_a_segment_invalid() {
    let mut tenant = Sampled::new();
    tenant.kept.trace_state = Some("takt=at:18446744073709551615");
    tenant.kept.put_indexed(99, &spans(0..5, 1)).await;
    let specs = tenant.compare(&[]).await.register;
    assert!(specs[0].decided_to < specs[0].expires_at);
}

#[tokio::test]
async fn the_register_follows_merges_and_ignores_the_segments_of_other_programs() {
    let tenant = Sampled::new();
    let first = tenant.kept.put_indexed(99, &spans(0..12, 1)).await;
    let second = tenant.kept.put_indexed(99, &spans(12..24, 1)).await;
    let specs = tenant.compare(&[]).await.register;
    let external = |number: u8| SegmentSpec {
        id: vec![number; 16],
        path: format!("decisions/{number}"),
        ..specs[0].clone()
    };
    let registered = [
        live(&specs[0]),
        live(&specs[1]),
        live(&external(1)),
        retired(&external(2), RetireReason::Asked),
    ];
    assert_eq!(
        tenant.compare(&registered).await,
        DecisionSegmentChanges::default()
    );

    tenant.kept.merge(&[first, second], None).await;
    tenant.kept.settle().await;
    let changes = tenant.compare(&registered).await;
    assert_eq!(changes.forget, [id_of(&specs[0]), id_of(&specs[1])]);
    assert_eq!(
        Vec::from_iter(changes.register.iter().map(|it| it.kept)),
        [24]
    );
    assert!(changes.rebuild.is_empty());
}

#[tokio::test]
async fn a_retired_segment_is_forgotten_after_its_partition_is_removed() {
    let tenant = Sampled::new();
    tenant.dropped.put_indexed(99, &spans(0..40, 1)).await;
    let spec = tenant.compare(&[]).await.register.remove(0);
    let (id, registered) = (id_of(&spec), [retired(&spec, RetireReason::Asked)]);
    let expected = DecisionSegmentChanges {
        rebuild: vec![(TraceSamplingOutcome::Dropped, id)],
        ..DecisionSegmentChanges::default()
    };
    assert_eq!(tenant.compare(&registered).await, expected);

    tenant.dropped.take(&IndexStep::Remove(vec![id])).await;
    tenant.run_index_job().await;
    let changes = tenant.compare(&registered).await;
    assert_eq!(changes.forget, [id]);
    assert_ne!(id_of(&changes.register[0]), id);
    assert_eq!(changes.register[0].dropped, 40);
}

#[tokio::test]
async fn an_expired_segment_is_registered_again_only_if_the_retention_was_raised() {
    let mut tenant = Sampled::new();
    tenant.dropped.put_indexed(99, &spans(0..5, 1)).await;
    let spec = tenant.compare(&[]).await.register.remove(0);
    let registered = [retired(&spec, RetireReason::Expired)];
    tenant.kept.clock.advance(24 * HOUR);
    let mut expected = DecisionSegmentChanges {
        forget: vec![id_of(&spec)],
        ..DecisionSegmentChanges::default()
    };
    assert_eq!(tenant.compare(&registered).await, expected);

    tenant.limits.dropped_retention = 48 * HOUR;
    expected.register.push(SegmentSpec {
        expires_at: UnixNano(spec.expires_at).plus(24 * HOUR).0,
        ..spec
    });
    assert_eq!(tenant.compare(&registered).await, expected);
}
