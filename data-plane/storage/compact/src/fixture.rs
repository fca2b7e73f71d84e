//! A store with one block, for tests.

use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockSpec;
use takt_follower::{ReplicaSelector, View, ViewHandle};
use takt_kit::{Clock as _, ManualClock, Problems, SystemClock};
use takt_lane::Lanes;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_placement::{Leftovers, Placement};
use takt_store::{Catalogue, Metrics, Settings, Store, TenantBlocks, catalogue};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use tempfile::TempDir;
use tonic::service::Routes;

use crate::{CompactorContext, Holders, JobClient};

pub(crate) const YEAR: Duration = Duration::from_hours(365 * 24);

pub(crate) struct Fixture {
    pub(crate) parts: CompactorContext,
    /// The clock that the jobs read. A test can advance it; the object store still dates its objects by the system clock.
    pub(crate) clock: ManualClock,
    pub(crate) tenant: TenantId,
    pub(crate) block: BlockId,
    _dir: TempDir,
}

impl Fixture {
    /// The block has one span of this age, named `kept`.
    pub(crate) async fn new(age: Duration) -> Self {
        let (dir, tenant) = (
            tempfile::tempdir().unwrap(),
            TenantId::for_single_tenant_mode(),
        );
        let clock = ManualClock::new(SystemClock.now());
        let block = takt_kit::ids::new_block_id(&clock);
        let span = one_span(clock.now().minus(age));
        let encoded = takt_block::write(&span, &BlockSpec::new(block, tenant.clone())).unwrap();
        let local = Settings::local(dir.path().to_owned());
        let store = Store::open(&local, Metrics::default()).unwrap();
        store.put_block(&encoded).await.unwrap();
        let settings = catalogue::Settings::default();
        let holders = Holders::empty(&store);
        let parts = CompactorContext {
            settings: crate::Settings::default(),
            catalogue: Catalogue::new(store, settings, Arc::new(SystemClock), Metrics::default()),
            view: ViewHandle::new(View::default()),
            placement: Placement::Local(Lanes::default()),
            holders,
            leftovers: Leftovers::default(),
            dropped: None,
            clock: Arc::new(clock.clone()),
            metrics: crate::Metrics::default(),
            problems: Problems::default(),
        };
        Self {
            parts,
            clock,
            tenant,
            block,
            _dir: dir,
        }
    }

    /// Stores another block with one span of this age, and marks it as damaged.
    pub(crate) async fn add_damaged_block(&self, age: Duration) {
        let spec = BlockSpec::new(
            takt_kit::ids::new_block_id(&self.clock),
            self.tenant.clone(),
        );
        let encoded = takt_block::write(&one_span(self.clock.now().minus(age)), &spec).unwrap();
        self.parts
            .catalogue
            .store()
            .put_block(&encoded)
            .await
            .unwrap();
        self.blocks().await;
        let catalogue = &self.parts.catalogue;
        catalogue
            .quarantine(&self.tenant, spec.block, "damaged".to_owned())
            .await
            .unwrap();
    }

    pub(crate) async fn blocks(&self) -> Arc<TenantBlocks> {
        self.parts.catalogue.refresh(&self.tenant).await.unwrap()
    }
}

/// A control plane that rejects every request.
pub(crate) fn control() -> JobClient<Routes> {
    JobClient::new(ReplicaSelector::new(vec![Routes::default()]), "worker")
}

/// Decodes an OTLP request that is written by hand, because this crate lacks the OTLP types.
fn one_span(at: UnixNano) -> SpanColumns {
    fn bytes(field: u8, value: &[u8]) -> Vec<u8> {
        let mut encoded = vec![(field << 3) | 2, u8::try_from(value.len()).unwrap()];
        encoded.extend_from_slice(value);
        encoded
    }
    let mut span = [bytes(1, &[1; 16]), bytes(2, &[1; 8]), bytes(5, b"kept")].concat();
    for time_field in [7_u8, 8] {
        span.push((time_field << 3) | 1);
        span.extend(at.0.to_le_bytes());
    }
    let request = bytes(1, &bytes(2, &bytes(2, &span)));
    let limits = DecodeLimits::UNLIMITED;
    let mut columns = SpanColumns::default();
    Decoder::default()
        .append(&mut columns, &request, &limits)
        .unwrap();
    columns
}
