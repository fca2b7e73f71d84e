//! A whole read path in a temporary directory, and spans to put into it.

mod cluster;
mod maintenance;
mod policies;
mod process;
mod random;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::BodyExt as _;
use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::trace::v1 as otlp;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use serde_json::Value;
use takt_block::{BlockMeta, BlockSpec};
use takt_cells::CellRouter;
use takt_follower::{Tenant, TenantState, View, ViewHandle};
use takt_incidents::Incidents;
use takt_journal::{Appender as _, LocalLog, Log as _, Offset};
use takt_kit::{Clock, SystemClock, Tasks};
use takt_lane::{Lane, Lanes};
use takt_live::{LiveStore, Segment};
use takt_meter::Meter;
use takt_model::{BlockId, Limits, OverridesPatch, TenantId, TimeRange, TraceId, UnixNano};
use takt_query::{DroppedSpanStores, Executor, ExecutorDeps, Settings};
use takt_query_api::{ApiState, BuildInfo, StatusPages, StreamingService};
use takt_sampling_ops::DroppedTraceRestorer;
use takt_store::{Catalogue, Store};
use takt_test_spans::{
    IntoValue, ResourceSpansExt as _, SpanExt as _, WithAttributes as _, attribute, event, link,
    service,
};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use tempfile::TempDir;
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::transport::server::TcpIncoming;
use tower::ServiceExt as _;

pub(crate) use self::cluster::Journals;
pub(crate) use self::maintenance::{Maintenance, stripes_of};
pub(crate) use self::process::{ObjectRead, Process};
pub(crate) use self::random::Random;

const WAIT: Duration = Duration::from_secs(10);
/// So that the larger tests have blocks of several row groups.
const GROUP_ROWS: u32 = 400;

/// Where the spans of a test are when it asks.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Where {
    Live,
    Blocks,
    /// All but the last request in a block.
    HalfAndHalf,
}

/// One span, in a resource of its own.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    span: otlp::Span,
    service: String,
    /// The resource's other attributes.
    resource: Vec<KeyValue>,
    library: String,
}

/// A span of a trace, both named by short numbers.
pub(crate) fn span(trace: &str, id: u8) -> Span {
    let span = takt_test_spans::span(TraceId::parse(trace).unwrap().0, [id; 8])
        .with_kind(otlp::span::SpanKind::Internal);
    Span {
        span,
        service: "none".into(),
        resource: Vec::new(),
        library: String::new(),
    }
}

impl Span {
    pub(crate) fn otlp(&self) -> &otlp::Span {
        &self.span
    }

    pub(crate) fn service(&self) -> &str {
        &self.service
    }

    pub(crate) fn under(mut self, parent: u8) -> Self {
        self.span.parent_span_id = vec![parent; 8];
        self
    }

    pub(crate) fn named(mut self, name: &str) -> Self {
        self.span.name = name.into();
        self
    }

    pub(crate) fn of(mut self, service: &str) -> Self {
        self.service = service.into();
        self
    }

    /// Which library made it.
    pub(crate) fn by(mut self, library: &str) -> Self {
        self.library = library.into();
        self
    }

    pub(crate) fn event(mut self, name: &str) -> Self {
        self.span.events.push(event(name, 0));
        self
    }

    /// Says more of the last event.
    pub(crate) fn saying(mut self, key: &str, value: impl IntoValue) -> Self {
        let event = self.span.events.last_mut().unwrap();
        event.attributes.push(attribute(key, value));
        self
    }

    /// Names a span of another trace.
    pub(crate) fn link(mut self, trace: &str, id: u8) -> Self {
        let trace = TraceId::parse(trace).unwrap();
        self.span.links.push(link(trace.0, [id; 8]));
        self
    }

    /// Adds an attribute to the last link.
    pub(crate) fn with_link_attribute(mut self, key: &str, value: impl IntoValue) -> Self {
        let link = self.span.links.last_mut().unwrap();
        link.attributes.push(attribute(key, value));
        self
    }

    pub(crate) fn state(mut self, trace_state: &str) -> Self {
        self.span.trace_state = trace_state.into();
        self
    }

    pub(crate) fn kind(mut self, kind: i32) -> Self {
        self.span.kind = kind;
        self
    }

    /// When it starts, in seconds since the epoch, and how long it takes.
    pub(crate) fn at(mut self, second: u64, millis: u64) -> Self {
        self.span.start_time_unix_nano = second * 1_000_000_000;
        self.span.end_time_unix_nano = self.span.start_time_unix_nano + millis * 1_000_000;
        self
    }

    /// When it ends, in seconds since the epoch.
    pub(crate) fn until(mut self, second: u64) -> Self {
        self.span.end_time_unix_nano = second * 1_000_000_000;
        self
    }

    pub(crate) fn with(mut self, key: &str, value: impl IntoValue) -> Self {
        self.span.attributes.push(attribute(key, value));
        self
    }

    pub(crate) fn with_resource(mut self, key: &str, value: &str) -> Self {
        self.resource.push(attribute(key, value));
        self
    }

    pub(crate) fn failed(mut self, message: &str) -> Self {
        self.span = self.span.failed(message);
        self
    }
}

/// A value of any type, for tables and lists that mix types.
pub(crate) struct Attribute(AnyValue);

impl IntoValue for Attribute {
    fn into_value(self) -> AnyValue {
        self.0
    }
}

macro_rules! attribute_from {
    ($($value:ty),*) => {$(
        impl From<$value> for Attribute {
            fn from(value: $value) -> Self {
                Self(value.into_value())
            }
        }
    )*};
}

attribute_from!(&str, i64, f64, bool, Vec<&str>);

/// Values that may be of several types.
pub(crate) fn list(values: impl IntoIterator<Item = Attribute>) -> Attribute {
    Attribute(Vec::from_iter(values).into_value())
}

pub(crate) fn encode(spans: &[Span]) -> Bytes {
    let resources = spans.iter().map(|span| {
        service(&span.service, [span.span.clone()])
            .with_attributes(span.resource.clone())
            .with_scope(&span.library, "")
    });
    takt_test_spans::encode(resources).into()
}

/// An answer as it came.
pub(crate) struct Asked {
    pub(crate) status: u16,
    pub(crate) content_type: Option<String>,
    pub(crate) partial: Option<String>,
    pub(crate) warning: Option<String>,
    pub(crate) next_page: Option<String>,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Asked {
    pub(crate) fn new(status: u16, headers: HeaderMap, body: Bytes) -> Self {
        let header = |name: &str| {
            let value = headers.get(name)?;
            Some(value.to_str().unwrap().to_owned())
        };
        Self {
            status,
            content_type: header("content-type"),
            partial: header(takt_query::PARTIAL_HEADER),
            warning: header(takt_query::WARNING_HEADER),
            next_page: header(takt_query::NEXT_PAGE_HEADER),
            headers,
            body,
        }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| panic!("{} is no JSON: {}", self.status, self.text()))
    }
}

pub(crate) struct Fixture {
    journal: LocalLog,
    live: LiveStore,
    catalogue: Catalogue,
    dropped: DroppedSpanStores,
    view: ViewHandle,
    pub(crate) executor: Executor,
    dropped_catalogue: Catalogue,
    restorer: DroppedTraceRestorer,
    router: Router,
    tasks: Tasks,
    dir: TempDir,
}

impl Fixture {
    pub(crate) fn open(settings: Settings) -> Self {
        let fixture = Self::without_consumer(settings);
        fixture.consume();
        fixture
    }

    /// One whose store reads a block anew each time.
    pub(crate) fn forgetful(settings: Settings) -> Self {
        let fixture = Self::over(settings, 0);
        fixture.consume();
        fixture
    }

    pub(crate) fn consume(&self) {
        let consumer = self.live.clone().run(self.tasks.clone());
        self.tasks.spawn("live", consumer);
    }

    /// A fixture whose live store does not read the journal before it is told to.
    pub(crate) fn without_consumer(settings: Settings) -> Self {
        Self::over(settings, 128 << 20)
    }

    fn over(settings: Settings, store_cache_bytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let registry = Arc::new(Mutex::new(Registry::default()));
        let mut entered = registry.lock();
        let view = ViewHandle::default();
        let (journal, cuts) = LocalLog::open(
            takt_journal::Settings::in_dir(&dir.path().join("journal")),
            takt_journal::Metrics::register(&mut entered),
        )
        .unwrap();
        let live_parts = takt_live::LiveStoreDeps {
            log: Arc::new(journal.clone()),
            view: view.clone(),
            clock: Arc::new(SystemClock),
            metrics: takt_live::Metrics::register(&mut entered),
            meter: Some(Meter::open(
                &dir.path().join("usage.json"),
                journal.id(),
                Offset(0),
                &mut entered,
            )),
        };
        let live = LiveStore::new(takt_live::Settings::default(), live_parts);
        live.start_from_checkpoints(&cuts);
        let dropped_catalogue = catalogue(dir.path().join("dropped"), store_cache_bytes);
        let dropped = DroppedSpanStores {
            catalogue: dropped_catalogue.reader(),
            rejections: takt_recent::RejectedSpanLog::default(),
        };
        let catalogue = catalogue(dir.path().join("blocks"), store_cache_bytes);
        let lanes: Lanes = Lane::from_live_store(live.clone(), Arc::new(journal.clone())).into();
        let parts = ExecutorDeps {
            settings: without_default_timers(settings),
            placement: Arc::new(lanes.clone()),
            disk_losses: None,
            cells: CellRouter::local_only(view.clone()),
            catalogue: catalogue.reader(),
            dropped: Some(dropped.clone()),
            view: view.clone(),
            clock: Arc::new(SystemClock),
            metrics: takt_query::Metrics::register(&mut entered),
        };
        let executor = Executor::new(parts).unwrap();
        let restorer = DroppedTraceRestorer::new(&executor, catalogue.clone(), lanes, &mut entered);
        let state = ApiState {
            executor: executor.clone(),
            incidents: incidents_without_detection(&executor, catalogue.store()),
            restorer: restorer.clone(),
            metrics: takt_query_api::Metrics::register(&mut entered),
            pages: Arc::new(pages(Arc::clone(&registry))),
        };
        drop(entered);
        let router = takt_query_api::router(state, Router::new());
        Self {
            journal,
            live,
            catalogue,
            dropped,
            dropped_catalogue,
            view,
            executor,
            restorer,
            router,
            tasks: Tasks::default(),
            dir,
        }
    }

    /// Another executor over the same spans.
    pub(crate) fn another(&self, settings: Settings) -> Executor {
        self.another_with_clock(settings, Arc::new(SystemClock))
    }

    pub(crate) fn another_with_clock(&self, settings: Settings, clock: Arc<dyn Clock>) -> Executor {
        let lane = Lane::from_live_store(self.live.clone(), Arc::new(self.journal.clone()));
        let parts = ExecutorDeps {
            settings: without_default_timers(settings),
            placement: Arc::new(Lanes::from(lane)),
            disk_losses: None,
            cells: CellRouter::local_only(self.view.clone()),
            catalogue: self.catalogue.reader(),
            dropped: Some(self.dropped.clone()),
            view: self.view.clone(),
            clock,
            metrics: takt_query::Metrics::register(&mut Registry::default()),
        };
        Executor::new(parts).unwrap()
    }

    /// What the ledger will be told that the only tenant used.
    pub(crate) fn used(&self, dimension: &str) -> u64 {
        self.live.meter().unwrap().save_if_file_backed().unwrap();
        let saved = std::fs::read(self.dir.path().join("usage.json")).unwrap();
        let saved: Value = serde_json::from_slice(&saved).unwrap();
        // At midnight there may be two.
        let days = saved["next"][TenantId::SINGLE].as_object().unwrap();
        let used = days.values().filter_map(|day| day[dimension].as_u64());
        used.sum()
    }

    pub(crate) async fn close(self) {
        self.tasks.stop();
        assert!(self.tasks.drain(WAIT).await.is_empty());
    }

    /// Sends each group as one request and puts the spans where they are wanted.
    pub(crate) async fn fill(&self, requests: &[Vec<Span>], place: Where) {
        self.fill_for(TenantId::SINGLE, requests, place).await;
    }

    pub(crate) async fn fill_for(&self, tenant: &str, requests: &[Vec<Span>], place: Where) {
        let early = match place {
            Where::Live => 0,
            Where::Blocks => requests.len(),
            Where::HalfAndHalf => requests.len() - 1,
        };
        for request in &requests[..early] {
            self.send(tenant, request).await;
        }
        if early > 0 {
            self.store_live(tenant).await;
        }
        for request in &requests[early..] {
            self.send(tenant, request).await;
        }
    }

    /// Sends a request and waits until it can be found.
    pub(crate) async fn send(&self, tenant: &str, spans: &[Span]) {
        self.append(tenant, spans).await;
        assert!(self.live.catch_up(WAIT).await);
    }

    /// Sends an encoded `ExportTraceServiceRequest` for the single tenant.
    pub(crate) async fn send_request(&self, request: Bytes) {
        self.append_request(TenantId::SINGLE, request).await;
        assert!(self.live.catch_up(WAIT).await);
    }

    /// Sends a request of the single tenant that arrives at the time `at`.
    pub(crate) async fn send_at(&self, spans: &[Span], at: UnixNano) {
        let tenant = TenantId::for_single_tenant_mode();
        self.journal
            .append(&tenant, at, encode(spans))
            .await
            .unwrap();
        assert!(self.live.catch_up(WAIT).await);
    }

    pub(crate) async fn append(&self, tenant: &str, spans: &[Span]) {
        self.append_request(tenant, encode(spans)).await;
    }

    async fn append_request(&self, tenant: &str, request: Bytes) {
        self.journal
            .append(&TenantId::new(tenant).unwrap(), SystemClock.now(), request)
            .await
            .unwrap();
    }

    /// Closes what is live, as if it were being written to a block.
    pub(crate) fn seal(&self, tenant: &str) -> Segment {
        let tenant = TenantId::new(tenant).unwrap();
        self.live.seal_all(&tenant);
        self.live.segments(&tenant).pop().unwrap()
    }

    /// Writes what is live to a block.
    pub(crate) async fn store_live(&self, tenant: &str) {
        let segment = self.seal(tenant);
        self.store_as(tenant, &segment, segment.target_block().unwrap())
            .await;
    }

    /// Moves a sealed segment into a block with any id.
    pub(crate) async fn store_as(&self, tenant: &str, segment: &Segment, block: BlockId) {
        let (tenant, now) = (TenantId::new(tenant).unwrap(), SystemClock.now());
        let spec = BlockSpec {
            arrived: Some(TimeRange {
                start: now,
                end: now,
            }),
            ..BlockSpec::new(block, tenant)
        };
        self.store_segment(self, segment, &spec, GROUP_ROWS).await;
    }

    /// Moves the single tenant's live spans from `source` to a block of this fixture, which says that they `arrived` then.
    pub(crate) async fn flush(&self, source: &Self, arrived: TimeRange, group_rows: u32) {
        let segment = source.seal(TenantId::SINGLE);
        let spec = BlockSpec {
            arrived: Some(arrived),
            ..BlockSpec::new(
                segment.target_block().unwrap(),
                TenantId::for_single_tenant_mode(),
            )
        };
        self.store_segment(source, &segment, &spec, group_rows)
            .await;
    }

    async fn store_segment(
        &self,
        source: &Self,
        segment: &Segment,
        spec: &BlockSpec,
        group_rows: u32,
    ) {
        let encoded =
            takt_block::write_with_group_size(segment.columns(), spec, group_rows).unwrap();
        self.catalogue.store().put_block(&encoded).await.unwrap();
        self.catalogue.add_block(encoded.meta);
        source
            .live
            .release_sealed_segment(&spec.tenant, segment.target_block().unwrap());
    }

    /// Gives a tenant a sampling policy. No sampler runs: tests put spans where one would have put them.
    pub(crate) async fn sample(&self, tenant: &str) {
        self.view.publish(View {
            sampling: policies::half_of(tenant).await,
            ..View::default()
        });
    }

    /// Deletes all blocks of the tenant, and publishes a view in which a redaction has just finished.
    pub(crate) async fn redact_all(&self) {
        let tenant = TenantId::for_single_tenant_mode();
        let blocks = self.catalogue.refresh(&tenant).await.unwrap();
        let ids = blocks.metas.iter().map(|it| it.block).collect();
        self.catalogue
            .commit(&tenant, Vec::new(), ids, takt_store::BlockDisposal::Delete)
            .await
            .unwrap();
        self.view.publish(View {
            redacted_at: SystemClock.now(),
            ..View::default()
        });
    }

    /// Writes spans to a block of dropped traces.
    pub(crate) async fn drop_spans(&self, tenant: &str, spans: &[Span]) {
        store_block(&self.dropped_catalogue, tenant, spans, None).await;
    }

    /// Stores spans of the only tenant as one block, with row groups of `rows` spans.
    pub(crate) async fn store_in_row_groups(&self, spans: &[Span], rows: u32) {
        store_block(&self.catalogue, TenantId::SINGLE, spans, Some(rows)).await;
    }

    /// Stores the recorded block of version 2 for the only tenant. It has seven row groups and no
    /// stripes.
    pub(crate) async fn store_released_block_with_row_groups(&self) {
        let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .join("../../storage/block/tests/corpus/2-row-groups");
        let file = |name: &str| std::fs::read(directory.join(name)).unwrap();

        let mut meta = BlockMeta::from_json(&file("meta.json")).unwrap();
        meta.tenant = TenantId::for_single_tenant_mode();
        let encoded = takt_block::EncodedBlock {
            meta,
            data: file("data.parquet").into(),
            index: file("index").into(),
            blooms: Vec::new(),
        };
        let store = self.catalogue.store();
        Box::pin(store.put_block(&encoded)).await.unwrap();
        self.catalogue.add_block(encoded.meta);
    }

    /// Writes spans straight to a block, which is faster than sending them.
    pub(crate) async fn store_spans(&self, tenant: &str, spans: &[Span]) {
        store_block(&self.catalogue, tenant, spans, None).await;
    }

    /// Writes an encoded `ExportTraceServiceRequest` of the single tenant straight to a block.
    pub(crate) async fn store_request(&self, request: &Bytes) {
        store_columns(&self.catalogue, TenantId::SINGLE, decode(request), None).await;
    }

    /// Stores spans of the single tenant like Tempo: in its format, with an ID of version 4, and without a trace filter or hints.
    pub(crate) async fn store_as_tempo(&self, number: u64, spans: &[Span]) {
        let block = format!("00000000-0000-4000-8000-{number:012x}")
            .parse()
            .unwrap();
        let spec = BlockSpec {
            format: takt_model::BlockFormat::Vparquet4,
            ..BlockSpec::new(block, TenantId::for_single_tenant_mode())
        };
        let mut encoded = takt_block::write(&to_columns(spans), &spec).unwrap();
        (encoded.meta.takt.filter, encoded.meta.takt.split_hints) = (None, None);
        let store = self.catalogue.store();
        Box::pin(store.put_block(&encoded)).await.unwrap();
        self.catalogue.add_block(encoded.meta);
    }

    /// Returns the file of one of the single tenant's objects.
    pub(crate) fn object_path(&self, object: &str) -> PathBuf {
        let blocks = self.dir.path().join("blocks");
        blocks.join(TenantId::SINGLE).join(object)
    }

    /// Starts the task that restores the dropped parts of kept traces.
    pub(crate) fn restore_split_traces(&self) {
        let (restorer, tasks) = (self.restorer.clone(), self.tasks.clone());
        let repair = takt_sampling_ops::repair_partly_kept_traces(restorer, Duration::ZERO, tasks);
        self.tasks.spawn("repair", repair);
    }

    pub(crate) async fn metas(&self, tenant: &str) -> Vec<Arc<BlockMeta>> {
        let tenant = TenantId::new(tenant).unwrap();
        let listed = self.catalogue.blocks(&tenant).await.unwrap();
        listed.blocks.metas.to_vec()
    }

    /// Overwrites an object of the n-th block with nonsense, and reads the list of blocks anew.
    pub(crate) fn damage(&self, block: usize, object: &str) {
        self.damage_in("blocks", block, object);
        self.catalogue
            .evict_tenant(&TenantId::for_single_tenant_mode());
    }

    /// Damages an object of the first block of dropped traces.
    pub(crate) fn damage_dropped(&self, object: &str) {
        self.damage_in("dropped", 0, object);
        self.dropped_catalogue
            .evict_tenant(&TenantId::for_single_tenant_mode());
    }

    fn damage_in(&self, store: &str, block: usize, object: &str) {
        let path = self.dir.path().join(store).join(TenantId::SINGLE);
        let blocks = std::fs::read_dir(&path).unwrap();
        let names = blocks.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        // Ids tell when blocks were cut.
        let ids: BTreeSet<BlockId> = names.map(|name| name.parse().unwrap()).collect();
        let block = *ids.iter().nth(block).unwrap();
        let path = path.join(block.to_string()).join(object);
        let mut bytes = std::fs::read(&path).unwrap();

        // A query reads only some parts of an index. The other objects keep their second half.
        let damaged = if object == "index" {
            bytes.len()
        } else {
            bytes.len() / 2
        };
        bytes[..damaged].fill(0xff);
        std::fs::write(&path, bytes).unwrap();
    }

    /// Serves a gRPC service until the fixture is closed, and says where.
    pub(crate) async fn serve(&self, service: Routes) -> String {
        serve(service, &self.tasks).await
    }

    /// A client of the streaming API of `executor`.
    pub(crate) async fn client(&self, executor: &Executor) -> StreamingQuerierClient<Channel> {
        let service = StreamingService::new(executor.clone()).into_server();
        let address = serve(Routes::new(service), &self.tasks).await;
        StreamingQuerierClient::connect(address).await.unwrap()
    }

    /// Overrides one limit of the single tenant.
    pub(crate) fn limit(&self, name: &str, value: &str) {
        let mut patch = OverridesPatch::default();
        patch.set(name, value).unwrap();
        let limits = Arc::new(patch.apply_to(&Limits::default()));
        let tenants = [(
            TenantId::for_single_tenant_mode(),
            Tenant {
                state: TenantState::Active,
                limits,
                cell: String::new(),
                block_format: takt_model::BlockFormat::Native,
            },
        )]
        .into_iter()
        .collect();
        self.view.publish(View {
            tenants,
            ..View::default()
        });
    }

    pub(crate) async fn get(&self, path: &str) -> Asked {
        self.ask(path, &[]).await
    }

    pub(crate) async fn get_as(&self, tenant: &str, path: &str) -> Asked {
        self.ask(path, &[("x-scope-orgid", tenant)]).await
    }

    pub(crate) async fn ask(&self, path: &str, headers: &[(&str, &str)]) -> Asked {
        let request = headers
            .iter()
            .fold(Request::get(path), |request, (name, value)| {
                request.header(*name, *value)
            });
        self.request(request.body(Body::empty()).unwrap()).await
    }

    pub(crate) async fn post(&self, path: &str, headers: &[(&str, &str)], body: &Value) -> Asked {
        let request = headers
            .iter()
            .fold(Request::post(path), |request, (name, value)| {
                request.header(*name, *value)
            });
        self.request(request.body(Body::from(body.to_string())).unwrap())
            .await
    }

    /// An answer whose body is still to be taken.
    pub(crate) async fn begin(&self, path: &str) -> Response<Body> {
        let request = Request::get(path).body(Body::empty()).unwrap();
        self.router.clone().oneshot(request).await.unwrap()
    }

    pub(crate) async fn post_form(&self, path: &str, form: impl Into<Body>) -> Asked {
        let form_type = "application/x-www-form-urlencoded";
        let request = Request::post(path).header("content-type", form_type);
        self.request(request.body(form.into()).unwrap()).await
    }

    async fn request(&self, request: Request<Body>) -> Asked {
        answer(self.router.clone(), request).await
    }
}

fn to_columns(spans: &[Span]) -> SpanColumns {
    decode(&encode(spans))
}

fn decode(request: &Bytes) -> SpanColumns {
    let (mut columns, max_attribute_bytes) = (SpanColumns::default(), 0);
    let limits = DecodeLimits {
        max_attribute_bytes,
    };
    let decoded = Decoder::default().append(&mut columns, request, &limits);
    decoded.unwrap();
    columns
}

async fn store_block(catalogue: &Catalogue, tenant: &str, spans: &[Span], group_rows: Option<u32>) {
    store_columns(catalogue, tenant, to_columns(spans), group_rows).await;
}

async fn store_columns(
    catalogue: &Catalogue,
    tenant: &str,
    columns: SpanColumns,
    group_rows: Option<u32>,
) {
    let block = takt_kit::ids::new_block_id(&SystemClock);
    let spec = BlockSpec::new(block, TenantId::new(tenant).unwrap());
    let encoded = match group_rows {
        Some(rows) => takt_block::write_with_group_size(&columns, &spec, rows),
        None => takt_block::write(&columns, &spec),
    };
    let encoded = encoded.unwrap();
    catalogue.store().put_block(&encoded).await.unwrap();
    catalogue.add_block(encoded.meta);
}

fn incidents_without_detection(executor: &Executor, store: &Store) -> Incidents {
    let settings = takt_incidents::Settings {
        is_enabled: false,
        ..takt_incidents::Settings::default()
    };
    Incidents::new(settings, executor, store, None, &mut Registry::default())
}

pub(crate) fn store_in_memory() -> Store {
    let objects = Arc::new(object_store::memory::InMemory::new());
    Store::from_client(objects, "".into(), 0, takt_store::Metrics::default())
}

/// Returns the HTTP API of an executor. It restores traces to a separate store in memory.
pub(crate) fn pages_of(executor: &Executor) -> Router {
    let incidents = incidents_without_detection(executor, &store_in_memory());
    pages_with_incidents(executor, incidents)
}

pub(crate) fn pages_with_incidents(executor: &Executor, incidents: Incidents) -> Router {
    let registry = &mut Registry::default();
    let metrics = takt_store::Metrics::default();
    let store = store_in_memory();
    let polling = takt_store::catalogue::Settings::default();
    let catalogue = Catalogue::new(store, polling, Arc::new(SystemClock), metrics);
    let state = ApiState {
        executor: executor.clone(),
        incidents,
        restorer: DroppedTraceRestorer::new(executor, catalogue, Lanes::default(), registry),
        metrics: takt_query_api::Metrics::register(registry),
        pages: Arc::new(pages(Arc::default())),
    };
    takt_query_api::router(state, Router::new())
}

/// Asks a frontend over HTTP.
pub(crate) async fn ask_of(pages: &Router, path: &str) -> Asked {
    let request = Request::get(path).body(Body::empty()).unwrap();
    answer(pages.clone(), request).await
}

/// Requests a page for one tenant, or for several that are separated by `|`.
pub(crate) async fn ask_as(pages: &Router, tenants: &str, path: &str) -> Asked {
    let request = Request::get(path).header("x-scope-orgid", tenants);
    answer(pages.clone(), request.body(Body::empty()).unwrap()).await
}

/// Requests a page in one format.
pub(crate) async fn ask_accepting(pages: &Router, path: &str, format: &str) -> Asked {
    let request = Request::get(path).header("accept", format);
    answer(pages.clone(), request.body(Body::empty()).unwrap()).await
}

/// Posts JSON to a frontend over HTTP.
pub(crate) async fn post_to(pages: &Router, path: &str, body: &Value) -> Asked {
    let request = Request::post(path).header("content-type", "application/json");
    let request = request.header("accept", "application/json, text/event-stream");
    let request = request
        .header("host", "takt.example")
        .body(Body::from(body.to_string()));
    answer(pages.clone(), request.unwrap()).await
}

/// Posts an empty body to a frontend over HTTP.
pub(crate) async fn post_nothing_to(pages: &Router, path: &str) -> Asked {
    answer(
        pages.clone(),
        Request::post(path).body(Body::empty()).unwrap(),
    )
    .await
}

async fn answer(router: Router, request: Request<Body>) -> Asked {
    let response = router.oneshot(request).await.unwrap();
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    Asked::new(head.status.as_u16(), head.headers, body)
}

/// Serves a gRPC service until `tasks` stop, and says where.
pub(crate) async fn serve(service: Routes, tasks: &Tasks) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder()
        .add_routes(service)
        .serve_with_incoming_shutdown(TcpIncoming::from(listener), tasks.stopped());
    tasks.spawn("grpc", server);
    address
}

fn pages(registry: Arc<Mutex<Registry>>) -> StatusPages {
    StatusPages {
        first_steps: "try <this>".to_owned(),
        build: BuildInfo {
            version: "1.2.3".into(),
            ..BuildInfo::default()
        },
        ready: Box::new(|| Ok(String::new())),
        metrics: Box::new(move || {
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry.lock()).unwrap();
            text
        }),
        services: Box::new(|| "query-frontend: Running\n".into()),
        config: Box::new(|| "target: all\n".into()),
    }
}

/// Turns off the query timeout and the delay of not-found responses, unless the test has chosen its
/// own values. The timeout would fail tests on a slow machine, and the delay would slow them down.
fn without_default_timers(mut settings: Settings) -> Settings {
    let defaults = Settings::default();
    if settings.api_timeout == defaults.api_timeout {
        settings.api_timeout = Duration::ZERO;
    }
    if settings.trace_by_id.not_found_after == defaults.trace_by_id.not_found_after {
        settings.trace_by_id.not_found_after = Duration::ZERO;
    }
    settings
}

fn catalogue(dir: PathBuf, cache_bytes: u64) -> Catalogue {
    let settings = takt_store::Settings {
        cache_bytes,
        ..takt_store::Settings::local(dir)
    };
    let metrics = takt_store::Metrics::default();
    let store = Store::open(&settings, metrics.clone()).unwrap();
    let settings = takt_store::catalogue::Settings::default();
    Catalogue::new(store, settings, Arc::new(SystemClock), metrics)
}
