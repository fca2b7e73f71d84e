//! Tests the live store on a real journal: spans are found immediately, idle traces are sealed, and a restart
//! duplicates no span.
#![expect(clippy::unwrap_used, reason = "helpers of tests may fail loudly")]

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prometheus_client::registry::Registry;
use prost::Message as _;
use takt_follower::{View, ViewHandle};
use takt_journal::{
    Appender as _, BlockRecordRange, Checkpoint, CheckpointState, Fsync, LocalLog, Offset,
};
use takt_kit::tenants::MAX_TENANTS;
use takt_kit::{ManualClock, Tasks};
use takt_live::{LiveStore, LiveStoreDeps, Metrics, SealedSegment, Settings};
use takt_model::{BlockId, TenantId, TraceId, UnixNano};
use takt_test_spans::{SpanExt as _, encode, resource, span};

const WAIT: Duration = Duration::from_secs(5);

fn request(trace: u8, id: u8) -> Vec<u8> {
    let span = span([trace; 16], [id; 8])
        .named(format!("span {id}"))
        .between(1_000, 2_000);
    encode([resource([span])])
}

fn journal(dir: &Path) -> LocalLog {
    let settings = takt_journal::Settings {
        fsync: Fsync::Never,
        ..takt_journal::Settings::in_dir(dir)
    };
    let opened = LocalLog::open(settings, takt_journal::Metrics::default());
    opened.unwrap().0
}

/// Starts a live store on the journal, with a clock that the test sets. `cuts` is the checkpoint state of an earlier
/// run.
fn start(journal: &LocalLog, cuts: &CheckpointState, settings: Settings, tasks: &Tasks) -> World {
    let clock = ManualClock::new(UnixNano::from_secs(100));
    let parts = LiveStoreDeps {
        log: Arc::new(journal.clone()),
        view: ViewHandle::default(),
        clock: Arc::new(clock.clone()),
        metrics: Metrics::default(),
        meter: None,
    };
    let live = LiveStore::new(settings, parts);
    live.start_from_checkpoints(cuts);
    tasks.spawn("live", live.clone().run(tasks.clone()));
    World { live, clock }
}

struct World {
    live: LiveStore,
    clock: ManualClock,
}

async fn append(journal: &LocalLog, at_secs: u64, trace: u8, span: u8) {
    append_for(
        journal,
        &TenantId::for_single_tenant_mode(),
        at_secs,
        trace,
        span,
    )
    .await;
}

async fn append_for(journal: &LocalLog, tenant: &TenantId, at_secs: u64, trace: u8, span: u8) {
    journal
        .append(
            tenant,
            UnixNano::from_secs(at_secs),
            request(trace, span).into(),
        )
        .await
        .unwrap();
}

/// Returns the sorted (trace, span) pairs of all segments. Each ID is represented by the byte that it repeats.
fn spans(live: &LiveStore) -> Vec<(u8, u8)> {
    let mut found = Vec::new();
    for segment in live.segments(&TenantId::for_single_tenant_mode()) {
        let columns = segment.columns();
        for row in 0..columns.len() {
            found.push((
                columns.traces.id[columns.trace[row] as usize].0[0],
                columns.span_id[row].0[0],
            ));
        }
    }
    found.sort_unstable();
    found
}

impl World {
    /// Seals the traces that are due at `now_secs`, and returns the oldest sealed segment.
    fn cut_idle(&self, now_secs: u64) -> SealedSegment {
        self.clock.set(UnixNano::from_secs(now_secs));
        self.live
            .seal_if_old(&TenantId::for_single_tenant_mode(), Duration::ZERO);
        self.live
            .oldest_sealed_segment(&TenantId::for_single_tenant_mode())
            .unwrap()
    }

    fn release(&self, sealed: &SealedSegment) {
        self.live
            .release_sealed_segment(&TenantId::for_single_tenant_mode(), sealed.range.block);
    }
}

fn range(sealed: &SealedSegment) -> (Offset, Offset, usize) {
    let spans = sealed.segment.columns().len();
    (sealed.range.from, sealed.range.to, spans)
}

fn earlier(to: u64, carried: u8) -> CheckpointState {
    let mut cuts = CheckpointState::default();
    let cut = BlockRecordRange {
        block: BlockId(uuid::Uuid::nil()),
        from: Offset(0),
        to: Offset(to),
        carried: [TraceId([carried; 16])].into(),
        is_stored: true,
    };
    cuts.apply(&Checkpoint::Begun(TenantId::for_single_tenant_mode(), cut));
    cuts
}

#[tokio::test]
async fn a_reader_knows_which_tenant_still_has_stored_spans_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let mut state = CheckpointState::default();
    let live = start(&journal, &state, Settings::default(), &tasks).live;
    let [redacted, other] = ["redacted", "other"].map(|it| TenantId::new(it).unwrap());
    append_for(&journal, &other, 100, 1, 1).await;
    append_for(&journal, &redacted, 100, 2, 1).await;
    append_for(&journal, &redacted, 100, 2, 2).await;
    assert!(live.catch_up(WAIT).await);

    // The block has the first span of a trace that has received another.
    let range = BlockRecordRange {
        block: BlockId(uuid::Uuid::nil()),
        from: Offset(1),
        to: Offset(2),
        carried: BTreeSet::new(),
        is_stored: true,
    };
    state.apply(&Checkpoint::Begun(redacted.clone(), range));
    live.release_spans_in_blocks(&state);
    assert!(live.has_stored_spans(&redacted, &state));
    assert!(!live.has_stored_spans(&other, &state));

    let reopened = start(&journal, &state, Settings::default(), &tasks).live;
    assert!(!reopened.has_stored_spans(&redacted, &state));
    assert!(reopened.catch_up(WAIT).await);
    assert!(!reopened.has_stored_spans(&redacted, &state));
}

#[tokio::test]
async fn a_reader_separates_new_traces_from_partly_stored_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let mut state = CheckpointState::default();
    let live = start(&journal, &state, Settings::default(), &tasks).live;
    let tenant = TenantId::new("redacted").unwrap();
    for (trace, span) in [(1, 1), (1, 2), (2, 1)] {
        append_for(&journal, &tenant, 100, trace, span).await;
    }
    assert!(live.catch_up(WAIT).await);

    let range = BlockRecordRange {
        block: BlockId(uuid::Uuid::nil()),
        from: Offset(0),
        to: Offset(1),
        carried: BTreeSet::new(),
        is_stored: true,
    };
    state.apply(&Checkpoint::Begun(tenant.clone(), range));

    let segments = live.unstored_segments(&tenant, &state);
    let traces = segments.iter().flat_map(|it| &it.columns().traces.id);
    assert_eq!(Vec::from_iter(traces.map(|id| id.0[15])), [2]);
}

#[tokio::test]
async fn what_is_acknowledged_is_found_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let live = &world.live;
    for span in 1..=20 {
        append(&journal, 100, 1, span).await;
        assert!(live.catch_up(WAIT).await);
        assert_eq!(spans(live).len(), usize::from(span));
    }
    tasks.stop();
    assert!(tasks.drain(WAIT).await.is_empty());
}

#[tokio::test]
async fn a_reader_that_never_lets_go_stops_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let live = &world.live;
    append(&journal, 100, 1, 1).await;
    assert!(live.catch_up(WAIT).await);
    let held = live.segments(&TenantId::for_single_tenant_mode());

    append(&journal, 101, 1, 2).await;
    append(&journal, 101, 2, 3).await;
    let other = TenantId::new("other").unwrap();
    append_for(&journal, &other, 101, 1, 1).await;
    assert!(live.catch_up(WAIT).await, "the journal is consumed");
    assert_eq!(spans(live), [(1, 1), (1, 2), (2, 3)], "others read on");
    assert_eq!(live.segments(&other).len(), 1);
    assert_eq!(
        live.open_trace_count(&TenantId::for_single_tenant_mode()),
        2,
        "each trace once"
    );
    assert!(
        live.open_segment_size(&TenantId::for_single_tenant_mode())
            .unwrap()
            .memory_bytes
            > 0
    );

    let cut = world.cut_idle(200);
    assert_eq!(range(&cut), (Offset(0), Offset(3), 3));
    assert_eq!(spans(live), [(1, 1), (1, 2), (2, 3)]);
    world.release(&cut);
    assert_eq!(spans(live), []);
    assert_eq!(
        held[0].columns().len(),
        1,
        "and what is held stays as it was"
    );
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn many_readers_do_not_take_the_open_segment_to_pieces() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let live = &world.live;
    let mut held = Vec::new();
    for span in 1..=200 {
        append(&journal, 100, span % 7, span).await;
        assert!(live.catch_up(WAIT).await);
        held.push(live.segments(&TenantId::for_single_tenant_mode()));
        assert_eq!(spans(live).len(), usize::from(span));
    }
    assert!(held.iter().all(|segments| segments.len() <= 2));
    assert_eq!(
        live.open_trace_count(&TenantId::for_single_tenant_mode()),
        7
    );
    drop(held);
    append(&journal, 100, 1, 201).await;
    assert!(live.catch_up(WAIT).await);
    assert_eq!(live.segments(&TenantId::for_single_tenant_mode()).len(), 1);
    assert_eq!(range(&world.cut_idle(200)).2, 201);
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn a_cut_takes_idle_traces_and_leaves_active_ones_live() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let live = &world.live;
    append(&journal, 100, 1, 1).await;
    append(&journal, 101, 2, 2).await;
    append(&journal, 108, 2, 3).await;
    assert!(live.catch_up(WAIT).await);

    let cut = world.cut_idle(110);
    assert_eq!(range(&cut), (Offset(0), Offset(3), 1));
    assert_eq!(
        cut.range.carried.iter().copied().collect::<Vec<_>>(),
        [TraceId([2; 16])]
    );
    assert_eq!(
        spans(live),
        [(1, 1), (2, 2), (2, 3)],
        "a cut changes nothing for readers"
    );
    assert_eq!(live.low_watermark(), Offset(0), "nothing is stored yet");

    world.release(&cut);
    assert_eq!(spans(live), [(2, 2), (2, 3)]);
    assert_eq!(
        live.low_watermark(),
        Offset(1),
        "the carried trace began with the second record"
    );

    let rest = world.cut_idle(120);
    world.release(&rest);
    assert_eq!(
        range(&rest),
        (Offset(3), Offset(3), 2),
        "no record came since, only what was carried"
    );
    assert_eq!(live.low_watermark(), Offset(3));
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn a_clock_that_is_set_back_leaves_nothing_live_for_ever() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let live = &world.live;
    append(&journal, 5000, 1, 1).await;
    append(&journal, 1400, 2, 1).await;
    assert!(live.catch_up(WAIT).await);
    let cut = world.cut_idle(1402);
    assert_eq!((range(&cut).2, cut.range.carried.len()), (1, 1));
    tasks.stop();
}

#[tokio::test]
async fn a_replay_skips_what_is_in_blocks_and_keeps_what_was_carried() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    for (trace, span) in [(1, 1), (2, 2), (2, 3), (3, 4)] {
        append(&journal, 100, trace, span).await;
    }
    let world = start(&journal, &earlier(3, 2), Settings::default(), &tasks);
    let live = &world.live;
    assert!(live.catch_up(WAIT).await);
    assert_eq!(spans(live), [(2, 2), (2, 3), (3, 4)]);

    let cut = world.cut_idle(200);
    assert_eq!(
        range(&cut),
        (Offset(3), Offset(4), 3),
        "the next cut begins where the last one ended"
    );
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn nothing_is_cut_before_what_an_earlier_run_left_live_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let settings = Settings {
        batch_bytes: 1,
        // The replay must complete even if the store is full, because nothing is sealed before that.
        max_bytes: 0,
        ..Settings::default()
    };
    let world = start(&journal, &earlier(4, 2), settings, &tasks);
    let (live, tenant) = (&world.live, TenantId::for_single_tenant_mode());
    append(&journal, 100, 2, 1).await;
    append(&journal, 100, 1, 2).await;
    assert!(live.wait_for_offset(Offset(2), WAIT).await);
    live.seal_all(&tenant);
    assert!(live.oldest_sealed_segment(&tenant).is_none());
    append(&journal, 100, 2, 3).await;
    append(&journal, 100, 1, 4).await;
    assert!(live.wait_for_offset(Offset(4), WAIT).await);
    assert_eq!(spans(live), [(2, 1), (2, 3)]);

    live.seal_all(&tenant);
    assert_eq!(
        range(&live.oldest_sealed_segment(&tenant).unwrap()),
        (Offset(4), Offset(4), 2),
        "the last record read again is before the end of the earlier cut"
    );
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn a_segment_is_sealed_at_its_size_whatever_becomes_of_those_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let settings = Settings {
        max_segment_spans: 10,
        batch_bytes: 1,
        ..Settings::default()
    };
    let world = start(&journal, &CheckpointState::default(), settings, &tasks);
    // Append one idle trace and many active ones. Leaving the active ones open would make a tiny block each time.
    append(&journal, 50, 200, 1).await;
    for span in 1..=99 {
        append(&journal, 100, span % 7, span).await;
    }
    assert!(world.live.catch_up(WAIT).await);
    let mut sizes = Vec::new();
    while let Some(sealed) = world
        .live
        .oldest_sealed_segment(&TenantId::for_single_tenant_mode())
    {
        sizes.push(range(&sealed).2);
        world.release(&sealed);
    }
    assert_eq!(sizes, [10; 10]);
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn traces_that_never_rest_make_no_more_blocks_than_others() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let mut blocks = 0;
    for (second, n) in (100..).zip((0..=255_u8).chain(0..44)) {
        append(&journal, second, 255, n).await;
        append(&journal, second, 2 + n / 4, n).await;
        assert!(world.live.catch_up(WAIT).await);
        world.clock.set(UnixNano::from_secs(second));
        let tenant = TenantId::for_single_tenant_mode();
        world.live.seal_if_old(&tenant, Duration::from_secs(30));
        while let Some(sealed) = world.live.oldest_sealed_segment(&tenant) {
            world.release(&sealed);
            blocks += 1;
        }
    }
    assert!((8..=10).contains(&blocks), "{blocks} blocks in 300 seconds");
    tasks.stop();
    tasks.drain(WAIT).await;
}

/// Any client can make up a tenant name, so the state that is kept for each tenant must be freed.
#[tokio::test]
async fn a_hundred_thousand_tenants_leave_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let journal = journal(dir.path());
    let mut registry = Registry::default();
    let tasks = Tasks::default();
    let parts = LiveStoreDeps {
        log: Arc::new(journal.clone()),
        view: ViewHandle::default(),
        clock: Arc::new(ManualClock::new(UnixNano::from_secs(200))),
        metrics: Metrics::register(&mut registry),
        meter: None,
    };
    let live = LiveStore::new(Settings::default(), parts);
    live.start_from_checkpoints(&CheckpointState::default());
    tasks.spawn("live", live.clone().run(tasks.clone()));
    for round in 0..100 {
        let tenants: Vec<TenantId> = (0..1000)
            .map(|number| TenantId::new(&format!("tenant-{round}-{number}")).unwrap())
            .collect();
        let appends = tenants
            .iter()
            .map(|tenant| append_for(&journal, tenant, 100, 1, 1));
        futures::future::join_all(appends).await;
        assert!(live.catch_up(WAIT).await);
        assert_eq!(live.tenants().len(), tenants.len());
        for tenant in &tenants {
            live.seal_all(tenant);
            let sealed = live.oldest_sealed_segment(tenant).unwrap();
            live.release_sealed_segment(tenant, sealed.range.block);
        }
    }
    assert_eq!(live.tenants(), []);
    assert_eq!(live.low_watermark(), live.consumed_offset());

    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    assert!(text.contains("takt_live_spans 0"));
    let spans = text.lines().filter_map(|line| {
        let sample = line.strip_prefix("takt_live_spans_appended_total{")?;
        sample.split(' ').next_back()?.parse::<usize>().ok()
    });
    let spans: Vec<usize> = spans.collect();
    assert_eq!(spans.len(), MAX_TENANTS + 1, "the rest share a name");
    assert_eq!(spans.iter().sum::<usize>(), 100_000, "and none is lost");
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn who_follows_the_cuts_of_another_lets_go_of_whole_traces_that_are_stored() {
    let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
    let journal = journal(dir.path());
    let World { live, .. } = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    // The block covers the first three records, except for trace 2. Trace 3 gets another span after those records.
    for (trace, span) in [(1, 1), (2, 1), (3, 1), (3, 2), (4, 1)] {
        append(&journal, 100, trace, span).await;
    }
    assert!(live.catch_up(WAIT).await);
    let held = live.segments(&TenantId::for_single_tenant_mode());
    let mut cuts = earlier(3, 2);
    live.release_spans_in_blocks(&cuts);
    assert_eq!(spans(&live), [(2, 1), (3, 1), (3, 2), (4, 1)]);
    assert_eq!(
        (held[0].columns().len(), live.low_watermark()),
        (5, Offset(1))
    );
    cuts.apply(&Checkpoint::Mark(Offset(4)));
    live.release_spans_in_blocks(&cuts);
    assert_eq!(spans(&live), [(4, 1)]);
    cuts.apply(&Checkpoint::Mark(Offset(5)));
    live.release_spans_in_blocks(&cuts);
    assert!(live.tenants().is_empty());
}

#[tokio::test]
async fn what_a_follower_has_sealed_goes_when_it_is_stored_wherever_the_mark_is() {
    let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
    let journal = journal(dir.path());
    let World { live, .. } = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    for trace in [1, 2] {
        append(&journal, 100, trace, 1).await;
    }
    assert!(live.catch_up(WAIT).await);
    live.seal_all(&TenantId::for_single_tenant_mode());
    for (cuts, left) in [(earlier(1, 9), 2), (earlier(2, 1), 2), (earlier(2, 9), 0)] {
        live.release_spans_in_blocks(&cuts);
        assert_eq!(
            (spans(&live).len(), cuts.low_watermark()),
            (left, Offset(0))
        );
    }
}

#[tokio::test]
async fn spans_keep_their_time_when_the_clock_is_far_behind_the_control_log() {
    let now = 1_800_000_000;
    let (last_year, earlier_today) = (now - 365 * 24 * 3600, now - 2 * 3600);
    // If the control plane's time does not show that the local clock is behind, the sender's clock counts as ahead.
    for (decided_at, clock, received, filed_under) in [
        (now, last_year, last_year, now),
        (last_year, last_year, last_year, last_year),
        (now, earlier_today, earlier_today, now),
        // The record has only waited in the journal.
        (now, now, earlier_today, earlier_today),
    ] {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let journal = journal(dir.path());
        let parts = LiveStoreDeps {
            log: Arc::new(journal.clone()),
            view: ViewHandle::new(View {
                decided_at: UnixNano::from_secs(decided_at),
                ..View::default()
            }),
            clock: Arc::new(ManualClock::new(UnixNano::from_secs(clock))),
            metrics: Metrics::default(),
            meter: None,
        };
        let live = LiveStore::new(Settings::default(), parts);
        live.start_from_checkpoints(&CheckpointState::default());
        tasks.spawn("live", live.clone().run(tasks.clone()));
        let mut sent = ExportTraceServiceRequest::decode(&*request(1, 1)).unwrap();
        let span = &mut sent.resource_spans[0].scope_spans[0].spans[0];
        span.start_time_unix_nano = UnixNano::from_secs(now).0;
        span.end_time_unix_nano = span.start_time_unix_nano + 1;
        let (tenant, received) = (
            TenantId::for_single_tenant_mode(),
            UnixNano::from_secs(received),
        );
        let appended = journal.append(&tenant, received, sent.encode_to_vec().into());
        appended.await.unwrap();
        assert!(live.catch_up(WAIT).await);
        let end = live.segments(&tenant)[0].columns().traces.end[0];
        assert_eq!(UnixNano(end).as_secs(), filed_under);
        tasks.stop();
    }
}

/// Appends a trace that needs about `kilobytes` of memory, and waits until it is read.
async fn append_large(journal: &LocalLog, world: &World, tenant: &str, trace: u64, kilobytes: u64) {
    let spans = (1..=kilobytes).map(|id| span(trace, id).named(format!("{trace}-{id:01000}")));
    let body = encode([resource(spans)]).into();
    let tenant = TenantId::new(tenant).unwrap();
    let appended = journal.append(&tenant, UnixNano::from_secs(100), body);
    appended.await.unwrap();
    assert!(world.live.catch_up(WAIT).await);
}

/// Frees all sealed segments and records their blocks in `checkpoints`, as a block builder does.
/// Returns the tenant and the number of spans of each block.
fn store_sealed(live: &LiveStore, checkpoints: &mut CheckpointState) -> Vec<(String, usize)> {
    let mut blocks = Vec::new();
    for tenant in live.tenants() {
        while let Some(sealed) = live.oldest_sealed_segment(&tenant) {
            checkpoints.apply(&Checkpoint::Begun(tenant.clone(), sealed.range.clone()));
            checkpoints.apply(&Checkpoint::Stored(tenant.clone(), sealed.range.block));
            live.release_sealed_segment(&tenant, sealed.range.block);
            blocks.push((tenant.to_string(), sealed.segment.columns().len()));
        }
    }
    checkpoints.apply(&Checkpoint::Mark(live.low_watermark()));
    blocks
}

fn span_counts(live: &LiveStore) -> Vec<(TenantId, usize)> {
    let count = |tenant: TenantId| {
        let segments = live.segments(&tenant);
        (tenant, segments.iter().map(|it| it.columns().len()).sum())
    };
    live.tenants().into_iter().map(count).collect()
}

#[tokio::test]
async fn a_large_tenant_is_sealed_alone_before_memory_is_full_and_a_restart_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let settings = Settings {
        max_bytes: 4 << 20,
        ..Settings::default()
    };
    let mut checkpoints = CheckpointState::default();
    let world = start(&journal, &checkpoints, settings, &tasks);
    for small in 0..20 {
        append_large(&journal, &world, &format!("small-{small}"), 1, 1).await;
    }

    let mut blocks = Vec::new();
    for trace in 1..=100 {
        append_large(&journal, &world, "large", trace, 100).await;
        assert!(!world.live.is_over_memory_limit());
        world.live.seal_largest(&BTreeSet::new());
        // The blocks take a while to write.
        if trace % 3 == 0 {
            blocks.extend(store_sealed(&world.live, &mut checkpoints));
        }
    }
    blocks.extend(store_sealed(&world.live, &mut checkpoints));
    assert!((3..=20).contains(&blocks.len()), "{blocks:?}");
    assert!(blocks.iter().all(|(tenant, _)| tenant == "large"));

    assert_eq!(checkpoints.low_watermark(), Offset(0));
    let restarted = start(&journal, &checkpoints, settings, &tasks);
    assert!(restarted.live.catch_up(WAIT).await);
    let in_memory = span_counts(&restarted.live);
    assert_eq!(in_memory, span_counts(&world.live));
    let stored: usize = blocks.iter().map(|(_, spans)| spans).sum();
    let unstored: usize = in_memory.iter().map(|(_, spans)| spans).sum();
    assert_eq!(stored + unstored, 20 + 100 * 100);
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn equal_tenants_are_sealed_a_few_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let settings = Settings {
        max_bytes: 4 << 20,
        ..Settings::default()
    };
    let mut checkpoints = CheckpointState::default();
    let world = start(&journal, &checkpoints, settings, &tasks);
    let mut blocks = 0;
    for trace in 1..=200 {
        append_large(&journal, &world, &format!("t-{}", trace % 20), trace, 30).await;
        assert!(!world.live.is_over_memory_limit());
        world.live.seal_largest(&BTreeSet::new());
        let stored = store_sealed(&world.live, &mut checkpoints).len();
        assert!(stored <= 2, "{stored}");
        blocks += stored;
    }
    assert!(blocks > 0);
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn other_tenants_are_sealed_if_the_largest_cannot_be_stored() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let world = start(
        &journal,
        &CheckpointState::default(),
        Settings::default(),
        &tasks,
    );
    let [stuck, other] = ["stuck", "other"].map(|name| TenantId::new(name).unwrap());
    append_large(&journal, &world, "stuck", 1, 1000).await;
    append_large(&journal, &world, "other", 1, 100).await;
    world.live.seal_all(&stuck);
    let sealed = world.live.oldest_sealed_segment(&stuck).unwrap();
    let stuck_bytes = sealed.segment.columns().memory();
    world.live.set_max_bytes(stuck_bytes + 50_000);

    world.live.seal_largest(&BTreeSet::new());
    assert!(world.live.oldest_sealed_segment(&other).is_none());
    world.live.seal_largest(&[stuck].into());
    assert!(world.live.oldest_sealed_segment(&other).is_some());
    tasks.stop();
    tasks.drain(WAIT).await;
}

#[tokio::test]
async fn a_small_tenant_is_sealed_before_it_keeps_a_limited_journal_full() {
    let dir = tempfile::tempdir().unwrap();
    let (journal, tasks) = (journal(dir.path()), Tasks::default());
    let settings = Settings {
        max_journal_bytes: Some(1_000_000),
        ..Settings::default()
    };
    let mut checkpoints = CheckpointState::default();
    let world = start(&journal, &checkpoints, settings, &tasks);
    append_large(&journal, &world, "small", 1, 1).await;
    for trace in 1..=30 {
        append_large(&journal, &world, "large", trace, 100).await;
        world.live.seal_to_free_journal();
        let blocks = store_sealed(&world.live, &mut checkpoints);
        assert!(blocks.is_empty() || trace >= 10, "{trace}");
        let records = world.live.consumed_offset().0 - checkpoints.low_watermark().0;
        assert!(records <= 10, "{records} records of 100 kB");
    }
    tasks.stop();
    tasks.drain(WAIT).await;
}
