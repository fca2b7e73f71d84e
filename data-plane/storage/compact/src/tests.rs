//! Tests of striped merges and partitions, over a store in memory and with tiny sizes.

mod interruptions;
mod outdated;
mod partitions;
mod rootless;
mod sampled;
mod scale;
mod snapshot;
mod striped;
mod whole_traces;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use takt_block::{BlockMeta, BlockSpec};
use takt_follower::{View, ViewHandle};
use takt_kit::{Clock as _, ManualClock, Problems, SystemClock};
use takt_lane::Lanes;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_placement::{Leftovers, Placement};
use takt_store::{Catalogue, Metrics, Store, TenantBlocks, catalogue};
use takt_testkit::StoreProxy;
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::span_groups::mix_bits;
use takt_trace::wire::{put_bytes, put_fixed64, put_message};
use takt_wire::takt::control::log::v1::IndexJob;
use takt_wire::takt::control::log::v1::job_payload::Kind;

use self::snapshot::Snapshot;
use crate::fixture::control;
use crate::index::{IndexStep, next_step};
use crate::plan::{MergePolicy, unindexed_blocks};
use crate::worker::CompactionWorker;
use crate::{
    CompactorContext, RewriteOptions, Settings, SizeLimits, SpanFilterFn, TenantCompactor,
};

const HOUR: Duration = Duration::from_hours(1);
/// A stripe has at most 10 traces.
const TINY: SizeLimits = SizeLimits {
    block_spans: 320,
    memory_bytes: 64 << 20,
};

/// Identifies a span. Spans with the same numbers are copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SpanKey {
    trace: u64,
    span: u64,
}

/// Returns the span with the given number of each trace. Span 1 is the parent of the others.
fn spans(traces: Range<u64>, span: u64) -> Vec<SpanKey> {
    traces.map(|trace| SpanKey { trace, span }).collect()
}

/// The id of this trace has the same hash as the id of trace 0.
const COLLIDING: u64 = 1 << 40;

fn trace_id(trace: u64) -> TraceId {
    let (high, low) = match trace {
        // The hash multiplies each half by the constant that the other half changes by.
        COLLIDING => (
            mix_bits(1).wrapping_sub(0xbb67_ae85_84ca_a73b),
            0x9e37_79b9_7f4a_7c15,
        ),
        _ => (mix_bits(trace + 1), trace),
    };
    TraceId(((u128::from(high) << 64) | u128::from(low)).to_be_bytes())
}

/// A tenant with its own store. Each operation uses a new catalogue, as a new process would.
struct Tenant {
    id: TenantId,
    objects: Arc<InMemory>,
    clock: ManualClock,
    /// The start of hour 0, which is 100 hours ago.
    epoch: UnixNano,
    sizes: SizeLimits,
    /// Bytes that are added to each span's attribute.
    padding: usize,
    adopts: bool,
    view: ViewHandle,
    /// The trace state of new spans, in which a sampler records its decision.
    trace_state: Option<&'static str>,
}

impl Tenant {
    fn new() -> Self {
        // The store in memory dates its objects by the system's clock.
        let now = SystemClock.now();
        Self {
            id: TenantId::for_single_tenant_mode(),
            objects: Arc::new(InMemory::new()),
            clock: ManualClock::new(now),
            epoch: UnixNano::from_secs((now.as_secs() / 3600 - 100) * 3600),
            sizes: TINY,
            padding: 0,
            adopts: false,
            view: ViewHandle::default(),
            trace_state: None,
        }
    }

    /// Returns an independent copy.
    fn fork(&self) -> Self {
        Self {
            id: self.id.clone(),
            objects: Arc::new(self.objects.fork()),
            clock: ManualClock::new(self.clock.now()),
            view: self.view.clone(),
            ..*self
        }
    }

    fn shim(&self, delay: Duration) -> StoreProxy {
        StoreProxy::new(self.objects.clone(), delay).with_clock(Arc::new(self.clock.clone()))
    }

    fn catalogue_over(&self, shim: StoreProxy) -> Catalogue {
        let store =
            Store::from_client(Arc::new(shim), Path::default(), 1 << 20, Metrics::default());
        let (settings, clock) = (catalogue::Settings::default(), Arc::new(self.clock.clone()));
        Catalogue::new(
            store.with_modifiable_tempo_blocks(self.adopts),
            settings,
            clock,
            Metrics::default(),
        )
    }

    fn catalogue(&self) -> Catalogue {
        self.catalogue_over(self.shim(Duration::ZERO))
    }

    fn job<'a>(&'a self, catalogue: &'a Catalogue) -> TenantCompactor<'a> {
        TenantCompactor {
            view: Some(&self.view),
            catalogue,
            clock: &self.clock,
            tenant: &self.id,
            sizes: self.sizes,
        }
    }

    fn policy(&self, window: Option<Duration>) -> MergePolicy {
        MergePolicy {
            now: self.clock.now(),
            window,
            quiet_period: Duration::from_mins(5),
            sizes: self.sizes,
            is_native: true,
            merges_only_full_blocks: false,
        }
    }

    /// Returns spans that start in the given hour. Each has one attribute, whose value no other span has.
    fn columns(&self, hour: u32, keys: &[SpanKey]) -> SpanColumns {
        let (mut request, padding) = (Vec::new(), "x".repeat(self.padding));
        let put_span = |out: &mut Vec<u8>, SpanKey { trace, span }: SpanKey| {
            let start = self.epoch.plus(hour * HOUR).0 + trace % 10;
            put_bytes(out, 1, &trace_id(trace).0);
            put_bytes(out, 2, &span.to_be_bytes());
            if let Some(state) = self.trace_state {
                put_bytes(out, 3, state.as_bytes());
            }
            if span > 1 {
                put_bytes(out, 4, &1_u64.to_be_bytes());
            }
            put_bytes(out, 5, b"checkout");
            put_fixed64(out, 7, start);
            put_fixed64(out, 8, start + 1_000_000);
            put_message(out, 9, |out| {
                let value = format!("order-{trace}-{span}{padding}");
                put_bytes(out, 1, b"order.id");
                put_message(out, 2, |out| put_bytes(out, 1, value.as_bytes()));
            });
        };
        put_message(&mut request, 1, |out| {
            put_message(out, 2, |out| {
                for key in keys {
                    put_message(out, 2, |out| put_span(out, *key));
                }
            });
        });
        let limits = DecodeLimits::UNLIMITED;
        let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
        decoder.append(&mut columns, &request, &limits).unwrap();
        columns
    }

    /// Stores a fresh block.
    async fn put(&self, hour: u32, keys: &[SpanKey]) -> Arc<BlockMeta> {
        // The ids of the blocks are then in the order of these calls.
        self.clock.advance(Duration::from_millis(1));
        let spec = BlockSpec::new(takt_kit::ids::new_block_id(&self.clock), self.id.clone());
        self.put_as(&spec, hour, keys).await
    }

    async fn put_as(&self, spec: &BlockSpec, hour: u32, keys: &[SpanKey]) -> Arc<BlockMeta> {
        let block = takt_block::write(&self.columns(hour, keys), spec).unwrap();
        let catalogue = self.catalogue();
        Box::pin(catalogue.store().put_block(&block)).await.unwrap();
        Arc::new(block.meta)
    }

    async fn blocks(&self) -> Arc<TenantBlocks> {
        Box::pin(self.catalogue().refresh(&self.id)).await.unwrap()
    }

    async fn merge(&self, blocks: &[Arc<BlockMeta>], choose: Option<SpanFilterFn>) {
        let catalogue = self.catalogue();
        let job = self.job(&catalogue);
        let merged = job.rewrite_striped(blocks, RewriteOptions::default(), choose);
        Box::pin(merged).await.unwrap();
    }

    async fn take(&self, step: &IndexStep) {
        let catalogue = self.catalogue();
        Box::pin(self.job(&catalogue).run_index_step(step))
            .await
            .unwrap();
    }

    /// Stores a fresh block and gives it a partition of its own.
    async fn put_indexed(&self, hour: u32, keys: &[SpanKey]) -> Arc<BlockMeta> {
        let meta = self.put(hour, keys).await;
        self.take(&IndexStep::Index(vec![Arc::clone(&meta)])).await;
        meta
    }

    /// Takes the steps of an index job until there are none, and returns how many there were.
    async fn settle(&self) -> usize {
        let (catalogue, policy) = (self.catalogue(), self.policy(None));
        for steps in 0..10 {
            let blocks = Box::pin(catalogue.refresh(&self.id)).await.unwrap();
            let candidates = unindexed_blocks(&blocks, catalogue.store(), &policy);
            let Some(step) = next_step(&blocks, &candidates, &policy) else {
                return steps;
            };
            Box::pin(self.job(&catalogue).run_index_step(&step))
                .await
                .unwrap();
        }
        panic!("the index job does not end");
    }

    /// Returns the dependencies of a worker.
    fn context(&self) -> CompactorContext {
        CompactorContext {
            settings: Settings {
                memory_bytes: self.sizes.memory_bytes,
                block_spans: self.sizes.block_spans,
                ..Settings::default()
            },
            catalogue: self.catalogue(),
            view: ViewHandle::new(View::default()),
            placement: Placement::Local(Lanes::default()),
            holders: crate::Holders::empty(self.catalogue().store()),
            leftovers: Leftovers::default(),
            dropped: None,
            clock: Arc::new(self.clock.clone()),
            metrics: crate::Metrics::default(),
            problems: Problems::default(),
        }
    }

    /// Runs the index job of a worker, which unlike [`Self::settle`] removes damaged objects.
    async fn run_index_job(&self) {
        let worker = CompactionWorker::new(self.context(), control());
        Box::pin(worker.run_job_without_lease(&self.id, Kind::Index(IndexJob {}))).await;
    }

    /// Rewrites the tenant's index, and deletes unused objects without a grace period.
    async fn tidy(&self) {
        let catalogue = self.catalogue();
        Box::pin(catalogue.clean_up(&self.id, Duration::ZERO))
            .await
            .unwrap();
    }

    /// Returns the names of the tenant's objects that start with `prefix`, relative to its directory.
    async fn names(&self, prefix: &str) -> Vec<String> {
        let listed = self
            .objects
            .list(None)
            .try_collect::<Vec<_>>()
            .await
            .unwrap();
        let directory = format!("{}/", self.id);
        let paths = listed.iter().map(|it| it.location.to_string());
        let names = paths.filter_map(|it| it.strip_prefix(&directory).map(str::to_owned));
        names.filter(|name| name.starts_with(prefix)).collect()
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.id))
    }

    async fn object(&self, name: &str) -> Vec<u8> {
        let found = self.objects.get(&self.path(name)).await.unwrap();
        found.bytes().await.unwrap().to_vec()
    }

    /// Reads everything that the catalogue lists, and checks the partitions against the blocks.
    async fn checked(&self) -> Snapshot {
        Box::pin(Snapshot::checked(self)).await
    }
}
