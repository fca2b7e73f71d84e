//! Guarantee 9: the list of all queues. A queue that is not listed here fails a test.

use std::collections::BTreeMap;
use std::fs;

use super::sources::{count_uses, product_code, source_files};
use super::{CrateLayer, workspace_root};

/// Code that creates a channel or declares a queue.
const QUEUE_PATTERNS: &[&str] = &[
    "mpsc::channel",
    "mpsc::sync_channel",
    "broadcast::channel",
    "VecDeque<",
    "VecDeque::<",
    "LinkedList<",
];

/// Channels without a limit, and imports that would hide a channel from [`QUEUE_PATTERNS`].
const FORBIDDEN: &[&str] = &[
    "unbounded_channel",
    "unbounded(",
    "unbounded::<",
    "UnboundedSender",
    "std::sync::mpsc",
    "mpsc::{",
    "broadcast::{",
];

/// A queue that fills up when work arrives faster than it is done.
struct WorkQueue {
    name: &'static str,
    file: &'static str,
    /// The number of channels and queue types in the file.
    uses: usize,
    /// The setting or constant that limits the queue, as the file names it.
    limit: &'static str,
    metric: &'static str,
    /// The test that fills the queue, and checks that it then rejects or drops work.
    test: &'static str,
}

const WORK_QUEUES: &[WorkQueue] = &[
    WorkQueue {
        name: "requests in the receivers",
        file: "data-plane/ingestion/receive/src/receiver.rs",
        uses: 0,
        limit: "max_in_flight_bytes",
        metric: "takt_receive_in_flight_bytes",
        test: "requests_beyond_the_bytes_in_flight_are_asked_to_come_back",
    },
    WorkQueue {
        name: "journal on disk",
        file: "data-plane/ingestion/journal/src/writer.rs",
        uses: 1,
        limit: "queue_bytes",
        metric: "takt_journal_waiting_bytes",
        test: "the_queue_of_a_stalled_disk_is_limited_and_has_a_metric",
    },
    WorkQueue {
        name: "journal in a bucket",
        file: "data-plane/ingestion/journal/src/bucket/log.rs",
        uses: 2,
        limit: "queue_bytes",
        metric: "takt_journal_waiting_bytes",
        test: "the_full_queue_of_a_bucket_journal_rejects_spans_with_a_retry_hint",
    },
    WorkQueue {
        name: "Kafka producer",
        file: "data-plane/ingestion/kafka/src/producer.rs",
        uses: 1,
        limit: "max_buffered_bytes",
        metric: "takt_kafka_waiting_bytes",
        test: "a_full_producer_buffer_rejects_an_append_as_busy",
    },
    WorkQueue {
        name: "backlog of a sampler",
        file: "data-plane/ingestion/lane/src/sampler/admission.rs",
        uses: 2,
        limit: "MIN_BACKLOG_BYTES",
        metric: "takt_sampler_backlog_bytes",
        test: "a_stalled_sampler_rejects_only_the_tenant_with_the_large_backlog",
    },
    WorkQueue {
        name: "queries",
        file: "data-plane/queries/query/src/base/work/admission.rs",
        uses: 0,
        limit: "max_queries",
        metric: "tempo_query_frontend_queue_length",
        test: "too_many_queries_and_too_much_memory_are_refused_with_a_hint",
    },
    WorkQueue {
        name: "admin commands",
        file: "control-plane/log/src/node.rs",
        uses: 1,
        limit: "settings.queue",
        metric: "takt_log_queue_length",
        test: "more_than_may_wait_is_refused_at_once",
    },
    // No client waits for the remaining queues, so they drop work and count it.
    WorkQueue {
        name: "forwarders",
        file: "data-plane/ingestion/receive/src/forward.rs",
        uses: 1,
        limit: "MAX_QUEUED_BYTES",
        metric: "takt_forwarder_waiting_bytes",
        test: "the_queue_accepts_one_request_of_64_mib_beside_small_ones",
    },
    WorkQueue {
        name: "mirroring to a cell",
        file: "data-plane/ingestion/receive/src/other_cells/mirror.rs",
        uses: 1,
        limit: "MAX_QUEUED_BYTES",
        metric: "takt_cells_mirror_dropped_requests",
        test: "a_full_mirror_queue_drops_and_counts_copies",
    },
    WorkQueue {
        name: "remote write of the generator",
        file: "data-plane/ingestion/generator/src/remote_write.rs",
        uses: 2,
        limit: "max_bytes",
        metric: "takt_generator_queue_bytes",
        test: "a_full_queue_drops_the_oldest",
    },
    WorkQueue {
        name: "notifications of alerting rules",
        file: "data-plane/queries/rules/src/deliver/outbox.rs",
        uses: 0,
        limit: "queue_capacity",
        metric: "takt_rules_queue_length",
        test: "a_full_outbox_prefers_resolutions_and_counts_those_that_do_not_fit",
    },
    WorkQueue {
        name: "samples of recording rules",
        file: "data-plane/queries/rules/src/deliver/sample_backlog.rs",
        uses: 1,
        limit: "capacity",
        metric: "takt_rules_queue_length",
        test: "a_full_queue_refuses_and_has_room_again",
    },
    WorkQueue {
        name: "entries of the query log",
        file: "data-plane/queries/query-log/src/recorder/pending.rs",
        uses: 0,
        limit: "MAX_WAITING_BYTES",
        metric: "takt_query_log_waiting_bytes",
        test: "a_long_outage_drops_and_counts_the_oldest_entries",
    },
    WorkQueue {
        name: "writes to a shared cache",
        file: "data-plane/storage/store-reader/src/shared.rs",
        uses: 1,
        limit: "QUEUE_BYTES",
        metric: "takt_cache_writes",
        test: "a_full_write_queue_drops_and_counts_items",
    },
    WorkQueue {
        name: "writes to the disk cache",
        file: "data-plane/storage/store/src/ranged/disk.rs",
        uses: 2,
        limit: "MAX_QUEUED_BYTES",
        metric: "takt_store_disk_cache_dropped_writes",
        test: "writes_are_dropped_if_the_queue_is_full_or_the_range_is_too_large",
    },
];

/// The other files with channels or queue types, and the number of those in each.
const OTHER_USES: &[(&str, usize)] = &[
    // Channels of a few items between two tasks. The sender waits, or skips a periodic item.
    ("control-plane/log/src/backup.rs", 1),
    ("control-plane/log/src/digest.rs", 2),
    ("data-plane/ingestion/generator/src/removal.rs", 1),
    ("data-plane/ingestion/lane/src/lane.rs", 1),
    ("data-plane/shared/follower/src/follower.rs", 1),
    ("src/send/replay.rs", 1),
    // Lists that belong to one request, and end with it.
    ("api/kit/src/fair_semaphore.rs", 2),
    ("control-plane/server/src/log.rs", 1),
    ("control-plane/server/src/rows/messages.rs", 2),
    ("data-plane/queries/query-api/src/streaming.rs", 3),
    ("data-plane/queries/query/src/merge.rs", 1),
    ("data-plane/queries/query/src/jobs/schedule.rs", 1),
    ("data-plane/queries/trace-view/src/filter.rs", 1),
    ("data-plane/storage/store-reader/src/groups.rs", 1),
    // The order of data that a live store or sampler holds. Further spans wait in the journal.
    ("data-plane/ingestion/lane/src/sampler/backlog.rs", 1),
    ("data-plane/ingestion/journal/src/bucket/snapshot.rs", 1),
    ("data-plane/ingestion/live/src/tenant.rs", 1),
    ("data-plane/sampling/sampling/src/window.rs", 1),
    ("data-plane/sampling/sampling/src/window/waiting.rs", 1),
    // Recent history and background work, limited by count or by age.
    ("control-plane/log/src/store/write_queue.rs", 1),
    ("control-plane/server/src/auth/rejected_requests.rs", 1),
    ("control-plane/views/src/recent.rs", 1),
    ("data-plane/ingestion/distributor/src/traffic.rs", 2),
    ("data-plane/ingestion/meter/src/times.rs", 3),
    ("data-plane/sampling/sampling/src/traffic/anomaly.rs", 2),
    ("data-plane/shared/follower/src/leases.rs", 1),
    ("data-plane/shared/peers/src/partitions.rs", 1),
    ("data-plane/shared/trace/src/retries/generations.rs", 1),
    ("data-plane/storage/compact/src/planner.rs", 1),
    ("data-plane/storage/store-reader/src/catalogue.rs", 1),
];

#[test]
fn every_queue_is_listed() {
    let work_queues = WORK_QUEUES.iter().map(|queue| (queue.file, queue.uses));
    let mut listed: BTreeMap<_, _> = work_queues.chain(OTHER_USES.iter().copied()).collect();
    let mut violations = Vec::new();
    for (file, code) in product_code(CrateLayer::Binary) {
        for pattern in FORBIDDEN.iter().filter(|it| count_uses(&code, it) > 0) {
            violations.push(format!("{file} uses `{pattern}`"));
        }
        let found: usize = QUEUE_PATTERNS.iter().map(|it| count_uses(&code, it)).sum();
        let expected = listed.remove(file.as_str()).unwrap_or(0);
        if found != expected {
            violations.push(format!(
                "{file} has {found} queues, but {expected} are listed"
            ));
        }
    }
    violations.extend(listed.keys().map(|file| format!("{file} does not exist")));
    assert!(violations.is_empty(), "{violations:#?}");
}

#[test]
fn every_work_queue_has_a_limit_a_metric_and_a_test() {
    let code = product_code(CrateLayer::Binary);
    let with_tests: String = ["control-plane", "data-plane", "src"]
        .iter()
        .flat_map(|dir| source_files(&workspace_root().join(dir)))
        .map(|file| fs::read_to_string(file).expect("a source can be read"))
        .collect();
    for queue in WORK_QUEUES {
        let name = queue.name;
        assert!(
            count_uses(&code[queue.file], queue.limit) > 0,
            "{name}: no such limit"
        );
        let metric = format!("\"{}\"", queue.metric);
        assert!(
            code.values().any(|it| it.contains(&metric)),
            "{name}: no such metric"
        );
        let test = format!("fn {}(", queue.test);
        assert!(with_tests.contains(&test), "{name}: no such test");
    }
}
