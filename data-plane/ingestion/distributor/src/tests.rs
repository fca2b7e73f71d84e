use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::span::Link;
use prost::Message as _;
use takt_follower::{Tenant, TenantState, UnknownTenantPolicy, View};
use takt_journal::{Fsync, LocalLog, Log as _, Metrics, Offset, Settings};
use takt_kit::{ManualClock, Tasks};
use takt_model::{ByteSize, UnixNano};
use takt_test_spans::prelude::*;
use tokio::sync::oneshot;

use super::*;

struct World {
    distributor: Distributor,
    journal: LocalLog,
    view: ViewHandle,
    live: LiveStore,
    tasks: Tasks,
    clock: ManualClock,
    registry: Registry,
    _dir: tempfile::TempDir,
}

fn world() -> World {
    world_with_live_bytes(64 << 20)
}

fn world_with_live_bytes(max_bytes: usize) -> World {
    let dir = tempfile::tempdir().unwrap();
    let mut registry = Registry::default();
    let settings = Settings {
        fsync: Fsync::Never,
        max_record_bytes: 1 << 20,
        ..Settings::in_dir(dir.path())
    };
    let (journal, cuts) = LocalLog::open(settings, Metrics::register(&mut registry)).unwrap();
    let (view, tasks) = (ViewHandle::default(), Tasks::default());
    let clock = ManualClock::new(UnixNano::from_secs(1_700_000_000));
    let live = LiveStore::new(
        takt_live::Settings {
            max_bytes,
            ..takt_live::Settings::default()
        },
        takt_live::LiveStoreDeps {
            log: Arc::new(journal.clone()),
            view: view.clone(),
            clock: Arc::new(clock.clone()),
            metrics: takt_live::Metrics::register(&mut registry),
            meter: None,
        },
    );
    live.start_from_checkpoints(&cuts);
    tasks.spawn("live", live.clone().run(tasks.clone()));
    let distributor = Distributor::new(
        Placement::Local(
            takt_lane::Lane::from_live_store(live.clone(), Arc::new(journal.clone())).into(),
        ),
        view.clone(),
        Arc::new(clock.clone()),
        &mut registry,
    );
    World {
        distributor,
        journal,
        view,
        live,
        tasks,
        clock,
        registry,
        _dir: dir,
    }
}

impl World {
    async fn push(&self, request: &ExportTraceServiceRequest) -> Result<PushResponse, PushError> {
        let request = Bytes::from(request.encode_to_vec());
        self.distributor
            .push(&TenantId::for_single_tenant_mode(), request)
            .await
    }

    /// Returns the decoded requests in the journal.
    fn stored(&self) -> Vec<ExportTraceServiceRequest> {
        let records = self
            .journal
            .read_blocking(Offset(0), usize::MAX)
            .unwrap()
            .records;
        records
            .iter()
            .map(|record| ExportTraceServiceRequest::decode(record.body.clone()).unwrap())
            .collect()
    }

    async fn caught_up(&self) {
        assert!(self.live.catch_up(Duration::from_secs(10)).await);
    }

    fn metrics(&self) -> String {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        text
    }

    fn limit(&self, change: impl FnOnce(&mut Limits)) {
        let mut limits = Limits::default();
        change(&mut limits);
        self.view.publish(View {
            defaults: Arc::new(limits),
            ..View::default()
        });
    }
}

/// Lets only `tokio::time::advance` move the clock, until the result is dropped.
///
/// A paused clock would jump ahead while the journal's thread writes, unless a blocking task runs.
fn freeze_clock() -> oneshot::Sender<()> {
    tokio::time::pause();
    let (frozen, thawed) = oneshot::channel();
    tokio::task::spawn_blocking(|| thawed.blocking_recv());
    frozen
}

impl Drop for World {
    fn drop(&mut self) {
        self.tasks.stop();
    }
}

/// Returns a span of [`TRACE`] that has a parent.
fn child(id: u64) -> Span {
    span(TRACE, id).child_of(SPAN)
}

/// Returns a request with two resources, so that rejecting spans can leave one of them empty.
fn two_resources(first: Vec<Span>, second: Vec<Span>) -> ExportTraceServiceRequest {
    let with_url = |url: &str, spans| ResourceSpans {
        schema_url: url.to_owned(),
        ..resource(spans)
    };
    request([with_url("first", first), with_url("second", second)])
}

const TRACE: [u8; 16] = [1; 16];
const SPAN: [u8; 8] = [2; 8];

#[tokio::test]
async fn good_spans_are_journalled_byte_for_byte_with_tenant_and_time() {
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN)], vec![span(TRACE, [3; 8])]);
    let accepted = world.push(&request).await.unwrap();
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (2, 0));
    let records = world
        .journal
        .read_blocking(Offset(0), usize::MAX)
        .unwrap()
        .records;
    assert_eq!(records.len(), 1);
    assert_eq!(records[0].body, request.encode_to_vec());
    assert_eq!(records[0].tenant, TenantId::for_single_tenant_mode());
    assert_eq!(records[0].received, world.clock.now());
}

#[tokio::test]
async fn spans_with_bad_ids_are_refused_alone_and_the_sender_is_told_why() {
    let world = world();
    let request = two_resources(
        vec![
            span(TRACE, SPAN),
            span(vec![7; 8], SPAN),
            span([0; 16], SPAN),
        ],
        vec![span(TRACE, [0; 8]), span(TRACE, Vec::new())],
    );
    let accepted = world.push(&request).await.unwrap();
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (1, 4));
    assert_eq!(
        accepted.reason.unwrap(),
        "4 spans rejected: 2 because trace ids must be 128 bit and not all zero, received 64 bits; \
         2 because span ids must be 64 bit and not all zero, received 64 bits"
    );
    let stored = world.stored();
    assert_eq!(stored.len(), 1);
    assert_eq!(
        stored[0].resource_spans.len(),
        1,
        "the emptied resource is gone"
    );
    assert_eq!(
        stored[0].resource_spans[0],
        ResourceSpans {
            schema_url: "first".to_owned(),
            ..resource([span(TRACE, SPAN)])
        }
    );
    let metrics = world.metrics();
    for line in [
        "tempo_discarded_spans_total{reason=\"invalid_trace_id\",tenant=\"single-tenant\"} 2",
        "tempo_discarded_spans_total{reason=\"invalid_span_id\",tenant=\"single-tenant\"} 2",
        "tempo_distributor_spans_received_total{tenant=\"single-tenant\"} 1",
    ] {
        assert!(metrics.contains(line), "{line} is not in\n{metrics}");
    }
}

#[tokio::test]
async fn a_request_of_bad_spans_only_leaves_no_record() {
    let world = world();
    let request = two_resources(vec![span(Vec::new(), SPAN)], Vec::new());
    let accepted = world.push(&request).await.unwrap();
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (0, 1));
    assert_eq!(
        accepted.reason.unwrap(),
        "1 span rejected: 1 because trace ids must be 128 bit and not all zero, received 0 bits"
    );
    assert_eq!(world.stored(), []);
}

#[tokio::test]
async fn spans_of_a_trace_that_is_too_large_are_refused_at_the_door() {
    let world = world();
    world.limit(|limits| limits.max_bytes_per_trace = ByteSize(40));
    let grown = two_resources(vec![span(TRACE, SPAN), span(TRACE, [3; 8])], Vec::new());
    assert_eq!(world.push(&grown).await.unwrap().rejected_spans, 0);
    world.caught_up().await;
    let more = two_resources(vec![child(4), span([9; 16], SPAN)], Vec::new());
    let accepted = world.push(&more).await.unwrap();
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (1, 1));
    let reason = accepted.reason.unwrap();
    assert!(reason.contains("global.max_bytes_per_trace"), "{reason}");
    let metrics = world.metrics();
    let line = "tempo_discarded_spans_total{reason=\"trace_too_large\",tenant=\"single-tenant\"} 1";
    assert!(metrics.contains(line), "{line} is not in\n{metrics}");
}

#[tokio::test]
async fn an_oversized_trace_still_gets_its_root_and_a_limited_number_of_failed_spans() {
    let world = world();
    world.limit(|limits| limits.max_bytes_per_trace = ByteSize(40));
    let accepted = async |spans: Vec<Span>| {
        let response = world.push(&two_resources(spans, Vec::new())).await.unwrap();
        world.caught_up().await;
        response.accepted_spans
    };
    let failed = |id| child(id).failed("");
    let root = |id: u64| span(TRACE, id);
    // The failures in the record that exceeds the limit do not use up the reserve.
    assert_eq!(accepted((1..=2000).map(failed).collect()).await, 2000);
    assert_eq!(
        accepted(vec![child(3000), failed(3001), root(3002)]).await,
        2
    );
    assert_eq!(accepted((4000..5000).map(failed).collect()).await, 1000);
    assert_eq!(accepted(vec![failed(5000), root(5001)]).await, 1);
    assert_eq!(
        accepted(vec![child(5002).with_kind(SpanKind::Server)]).await,
        1
    );
    assert_eq!(accepted((6000..6010).map(root).collect()).await, 10);
    assert_eq!(accepted(vec![root(7000), span([9; 16], SPAN)]).await, 1);
}

#[tokio::test]
async fn a_live_store_without_memory_refuses_nothing_and_reads_on_later() {
    let world = world_with_live_bytes(1);
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    world.push(&request).await.unwrap();
    world.caught_up().await;
    assert!(world.live.is_over_memory_limit());
    world.push(&request).await.unwrap();
    assert_eq!(world.stored().len(), 2);
    assert!(!world.live.catch_up(Duration::from_secs(10)).await);
    let tenant = TenantId::for_single_tenant_mode();
    world.live.seal_all(&tenant);
    let block = world
        .live
        .oldest_sealed_segment(&tenant)
        .unwrap()
        .range
        .block;
    world.live.release_sealed_segment(&tenant, block);
    world.caught_up().await;
}

#[tokio::test]
async fn a_tenant_over_its_rate_is_told_when_to_come_back() {
    let _frozen = freeze_clock();
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let bytes = request.encoded_len() as u64;
    world.limit(|limits| {
        limits.ingestion_rate_limit = ByteSize(bytes);
        limits.ingestion_burst = ByteSize(bytes);
    });
    world.push(&request).await.unwrap();
    let refused = world.push(&request).await.unwrap_err();
    assert_eq!(refused.spans, 1);
    assert_eq!(refused.reject.code, ErrorCode::Exhausted);
    assert_eq!(refused.reject.retry_after, Some(Duration::from_secs(5)));
    let message = refused.reject.message;
    assert!(
        message.starts_with("RATE_LIMITED: ingestion rate limit (local: "),
        "{message}"
    );
    assert!(
        message.contains(&format!(
            "while adding {bytes} bytes for user single-tenant"
        )),
        "{message}"
    );
    // Setting the system clock back must not extend the wait.
    world.clock.set(UnixNano::from_secs(1));
    tokio::time::advance(Duration::from_secs(1)).await;
    world.push(&request).await.unwrap();
    assert_eq!(world.stored().len(), 2);
}

#[tokio::test]
async fn spans_have_a_rate_of_their_own_and_refused_ones_do_not_use_it_up() {
    let _frozen = freeze_clock();
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN), span(TRACE, [7; 8])], Vec::new());
    let bytes = request.encoded_len() as u64;
    world.limit(|limits| {
        limits.ingestion_span_rate = 1;
        limits.ingestion_burst = ByteSize(bytes);
        limits.ingestion_rate_limit = ByteSize(bytes);
    });
    world.push(&request).await.unwrap();
    for _ in 0..20 {
        let refused = world.push(&request).await.unwrap_err().reject;
        assert!(refused.message.contains("ingestion.rate_limit_bytes"));
    }
    world.limit(|limits| {
        limits.ingestion_span_rate = 1;
        limits.ingestion_burst = ByteSize(bytes * 10);
        limits.ingestion_rate_limit = ByteSize(bytes * 1000);
    });
    tokio::time::advance(Duration::from_millis(100)).await;
    for _ in 1..5 {
        world.push(&request).await.unwrap();
    }
    let refused = world.push(&request).await.unwrap_err().reject;
    assert!(refused.message.contains("ingestion.rate_limit_spans"));
    assert_eq!(refused.retry_after, Some(RETRY_AFTER));
}

#[tokio::test]
async fn two_processes_give_a_tenant_half_of_its_rate_each() {
    let _frozen = freeze_clock();
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let bytes = ByteSize(request.encoded_len() as u64);
    for (is_shared, seconds) in [(true, 2), (false, 1)] {
        world.limit(|limits| {
            limits.ingestion_rate_limit = bytes;
            limits.ingestion_burst = bytes;
            limits.ingestion_rate_is_shared = is_shared;
        });
        let mut view = View::clone(&world.view.load());
        view.distributors = 2;
        world.view.publish(view);
        world.push(&request).await.unwrap();
        for _ in 1..seconds {
            tokio::time::advance(Duration::from_millis(1010)).await;
            assert!(world.push(&request).await.is_err(), "half of it is there");
        }
        tokio::time::advance(Duration::from_millis(1010)).await;
        world.push(&request).await.unwrap();
        tokio::time::advance(Duration::from_secs(5)).await;
    }
}

#[tokio::test]
async fn what_is_over_the_rate_is_refused_by_its_length_alone() {
    let _frozen = freeze_clock();
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let bytes = request.encoded_len() as u64;
    world.limit(|limits| {
        limits.ingestion_rate_limit = ByteSize(1);
        limits.ingestion_burst = ByteSize(bytes);
    });
    let check = |bytes| {
        let checked = world
            .distributor
            .precheck_write(&TenantId::for_single_tenant_mode(), bytes);
        checked.map_err(|reject| (reject.reason, reject.retry_after))
    };
    for _ in 0..3 {
        assert_eq!(check(bytes), Ok(()), "asking takes nothing");
    }
    assert_eq!(check(bytes + 1), Err(("RATE_LIMITED", None)));
    world.push(&request).await.unwrap();
    assert_eq!(check(1), Err(("RATE_LIMITED", Some(RETRY_AFTER))));
    assert_eq!(check(0), Ok(()));
}

#[tokio::test]
async fn a_request_no_bucket_can_hold_is_not_worth_a_retry() {
    let world = world();
    world.limit(|limits| {
        limits.ingestion_rate_limit = ByteSize(1);
        limits.ingestion_burst = ByteSize(10);
    });
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let refused = world.push(&request).await.unwrap_err().reject;
    assert_eq!(
        (refused.code, refused.retry_after),
        (ErrorCode::Invalid, None)
    );
    assert!(
        refused.message.starts_with("RATE_LIMITED: batch size ("),
        "{refused}"
    );
    assert!(
        refused.message.contains("exceeds ingestion limit"),
        "{refused}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_above_the_burst_needs_half_a_bucket_and_leaves_a_debt() {
    let (world, tenant) = (world(), TenantId::for_single_tenant_mode());
    let (distributor, view) = (&world.distributor, world.view.load());
    let charge = |bytes: u64| {
        let checked = distributor.precheck_write(&tenant, bytes);
        let charged = distributor.charge_rate_limits(&tenant, &view, (bytes, 1));
        assert_eq!(checked, charged);
        charged.map_err(|error| error.retry_after)
    };
    // The default rate and burst are 30 MB, so these two requests leave a debt of 47 MB.
    assert_eq!(charge(10_000_000), Ok(()));
    assert_eq!(charge(64 << 20), Ok(()));
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(charge(1), Err(Some(RETRY_AFTER)));
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(charge(1), Ok(()));
    assert_eq!(charge(64 << 20), Err(Some(RETRY_AFTER)));
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(charge(64 << 20), Ok(()));
}

#[tokio::test]
async fn keys_that_nobody_sent_before_are_paid_for_afterwards() {
    let _frozen = freeze_clock();
    let world = world();
    world.limit(|limits| {
        limits.ingestion_burst = ByteSize(50_000);
        limits.ingestion_rate_limit = ByteSize(1);
    });
    let many = |name: &str| {
        let attribute = |number| KeyValue {
            key: format!("{name}{number}"),
            ..KeyValue::default()
        };
        let spans = vec![span(TRACE, SPAN).with_attributes((0..1000).map(attribute))];
        two_resources(spans, Vec::new())
    };
    world.push(&many("a")).await.unwrap();
    world.caught_up().await;
    let refused = world.push(&many("a")).await.unwrap_err().reject;
    assert_eq!(refused.reason, "RATE_LIMITED");
}

/// An encoded link takes two bytes, and a decoded one many times as much.
#[tokio::test]
async fn a_request_that_would_fill_the_memory_is_refused_before_it_is_kept() {
    let world = world();
    let spans = vec![Span {
        links: vec![Link::default(); 100_000],
        ..span(TRACE, SPAN)
    }];
    let refused = world
        .push(&two_resources(spans, Vec::new()))
        .await
        .unwrap_err();
    assert_eq!(
        (refused.reject.code, refused.reject.reason, refused.spans),
        (ErrorCode::Invalid, "REQUEST_TOO_LARGE", 1)
    );
    assert_eq!(world.stored(), []);
}

#[tokio::test]
async fn without_retry_info_a_rate_refusal_carries_no_hint() {
    let _frozen = freeze_clock();
    let world = world();
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    world.limit(|limits| {
        limits.ingestion_burst = ByteSize(request.encoded_len() as u64);
        limits.ingestion_rate_limit = ByteSize(1);
        limits.retry_info_enabled = false;
    });
    world.push(&request).await.unwrap();
    let refused = world.push(&request).await.unwrap_err().reject;
    assert_eq!(
        (refused.code, refused.retry_after),
        (ErrorCode::Exhausted, None)
    );
}

#[tokio::test]
async fn tenants_that_may_not_write_leave_nothing() {
    let world = world();
    let tenant = Tenant {
        state: TenantState::Suspended,
        limits: Arc::new(Limits::default()),
        cell: String::new(),
        block_format: takt_model::BlockFormat::Native,
    };
    world.view.publish(View {
        tenants: [(TenantId::for_single_tenant_mode(), tenant)]
            .into_iter()
            .collect(),
        ..View::default()
    });
    let request = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let refused = world.push(&request).await.unwrap_err().reject;
    assert_eq!(
        (refused.code, refused.reason),
        (ErrorCode::Denied, "TENANT_SUSPENDED")
    );
    world.view.publish(View {
        unknown: UnknownTenantPolicy::Reject,
        ..View::default()
    });
    let refused = world.push(&request).await.unwrap_err().reject;
    assert_eq!(
        (refused.code, refused.reason),
        (ErrorCode::Denied, "TENANT_UNKNOWN")
    );
    let (distributor, stranger) = (&world.distributor, TenantId::for_single_tenant_mode());
    distributor.count_rejected(&stranger, refused.reason, (1, 1));
    let sums = distributor.rejections();
    assert!(
        sums.last_hour_counts(&stranger, distributor.clock.now())
            .is_empty()
    );
    assert_eq!(world.stored(), []);
}

#[tokio::test]
async fn bytes_that_are_no_request_are_refused_and_an_empty_request_is_fine() {
    let world = world();
    let tenant = TenantId::for_single_tenant_mode();
    let whole = two_resources(vec![span(TRACE, SPAN)], Vec::new()).encode_to_vec();
    let cut = Bytes::from(whole[..whole.len() - 1].to_vec());
    let refused = world.distributor.push(&tenant, cut).await.unwrap_err();
    assert_eq!(refused.reject.code, ErrorCode::Invalid);
    assert_eq!(refused.reject.retry_after, None);
    let accepted = world.distributor.push(&tenant, Bytes::new()).await;
    assert_eq!(accepted.unwrap(), PushResponse::default());
    assert_eq!(world.stored(), []);
}

/// Queries must find every acknowledged span, so the distributor must reject a span that the live store cannot decode.
#[tokio::test]
async fn a_span_with_malformed_attributes_is_not_acknowledged() {
    let world = world();
    let mut bad = span(TRACE, SPAN).encode_to_vec();
    // Append an attribute (field 9) of two bytes. They declare a field 1 of three bytes, which are missing.
    bad.extend([9 << 3 | 2, 2, 1 << 3 | 2, 3]);
    let scope = [&[2 << 3 | 2, u8::try_from(bad.len()).unwrap()][..], &bad].concat();
    let resource = [
        &[2 << 3 | 2, u8::try_from(scope.len()).unwrap()][..],
        &scope,
    ]
    .concat();
    let request = [
        &[1 << 3 | 2, u8::try_from(resource.len()).unwrap()][..],
        &resource,
    ]
    .concat();
    let pushed = world
        .distributor
        .push(&TenantId::for_single_tenant_mode(), Bytes::from(request))
        .await;
    let stored = world
        .journal
        .read_blocking(Offset(0), usize::MAX)
        .unwrap()
        .records;
    let accepted = pushed.unwrap();
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (0, 1));
    let reason = accepted.reason.unwrap();
    assert!(reason.contains("the span is malformed: "), "{reason}");
    assert_eq!(stored, []);
}

#[tokio::test]
async fn a_journal_that_cannot_take_a_request_says_whether_to_try_again() {
    let world = world();
    let large = span(TRACE, SPAN).named("x".repeat(2 << 20));
    let refused = world
        .push(&two_resources(vec![large], Vec::new()))
        .await
        .unwrap_err();
    assert_eq!(refused.reject.code, ErrorCode::Invalid);
    assert_eq!(refused.reject.retry_after, None);
    world.journal.close().await;
    let small = two_resources(vec![span(TRACE, SPAN)], Vec::new());
    let refused = world.push(&small).await.unwrap_err();
    assert_eq!(refused.spans, 1);
    assert_eq!(refused.reject.code, ErrorCode::Unavailable);
    assert_eq!(refused.reject.retry_after, Some(RETRY_AFTER));
}

#[tokio::test]
async fn further_traces_are_refused_with_a_retry_hint_while_a_tenant_has_its_limit() {
    let world = world();
    world.limit(|limits| limits.max_live_traces = 1);
    world
        .push(&two_resources(vec![span(TRACE, SPAN)], vec![]))
        .await
        .unwrap();
    world.caught_up().await;
    let refused = world
        .push(&two_resources(vec![span([9; 16], SPAN)], vec![]))
        .await
        .unwrap_err();
    assert_eq!(
        (refused.reject.code, refused.reject.reason, refused.spans),
        (ErrorCode::Exhausted, "LIVE_TRACES_EXCEEDED", 1)
    );
    assert_eq!(refused.reject.retry_after, Some(RETRY_AFTER));
    assert_eq!(world.stored().len(), 1);
}

fn span_with(attributes: impl IntoIterator<Item = (String, usize)>) -> Span {
    let attributes = attributes
        .into_iter()
        .map(|(key, bytes)| attribute(key, "x".repeat(bytes)));
    span(TRACE, SPAN).with_attributes(attributes)
}

#[tokio::test]
async fn values_over_256_kib_are_accepted_with_a_warning_and_counted_by_key() {
    let world = world();
    let push = async |bytes| {
        let spans = vec![span_with([("gen_ai.prompt".to_owned(), bytes)])];
        world.push(&two_resources(spans, Vec::new())).await.unwrap()
    };
    assert_eq!(push(256 << 10).await.reason, None);
    let accepted = push((256 << 10) + 1).await;
    assert_eq!((accepted.accepted_spans, accepted.rejected_spans), (1, 0));
    assert_eq!(
        accepted.reason.unwrap(),
        "1 attribute was truncated to 262144 bytes (`gen_ai.prompt`); send shorter values or raise `ingestion.max_attribute_bytes`"
    );
    let series = "takt_distributor_truncated_attributes_total{key=\"gen_ai.prompt\",tenant=\"single-tenant\"} 1";
    assert!(world.metrics().contains(series), "{}", world.metrics());

    let (metrics, tenant) = (
        &world.distributor.metrics,
        TenantId::for_single_tenant_mode(),
    );
    metrics.remove_truncated_keys(&tenant, |key| key.contains("prompt"));
    assert!(!world.metrics().contains("gen_ai.prompt"));
}

#[tokio::test]
async fn the_warning_and_the_metric_have_only_the_start_of_a_long_key() {
    let world = world();
    let key = "k".repeat((256 << 10) + 1);
    let spans = vec![span_with([(key.clone(), 1)])];
    let accepted = world.push(&two_resources(spans, Vec::new())).await.unwrap();
    let (warning, start) = (accepted.reason.unwrap(), &key[..128]);
    assert!(warning.contains(&format!("(`{start}`)")));
    assert!(world.metrics().contains(&format!("{{key=\"{start}\",")));
}

#[tokio::test]
async fn truncated_keys_create_a_limited_number_of_valid_series() {
    let world = world();
    world.limit(|limits| limits.max_attribute_bytes = ByteSize(16));
    for round in 0..2 {
        let spans = vec![span_with((0..30).map(|n| (format!("\"{round}\n{n}"), 17)))];
        let accepted = world.push(&two_resources(spans, Vec::new())).await.unwrap();
        let warning = accepted.reason.unwrap();
        assert!(
            warning.starts_with("30 attributes were truncated to 16 bytes"),
            "{warning}"
        );
        assert!(
            warning.contains(&format!("`_{round}_4` and others")),
            "{warning}"
        );
    }
    let metrics = world.metrics();
    assert_eq!(
        metrics
            .matches("takt_distributor_truncated_attributes_total{")
            .count(),
        21
    );
    assert!(
        metrics.contains("{key=\"_0_19\",tenant=\"single-tenant\"} 1\n"),
        "{metrics}"
    );
    assert!(
        metrics.contains("{key=\"__other__\",tenant=\"single-tenant\"} 40\n"),
        "{metrics}"
    );
}
