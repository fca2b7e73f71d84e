//! The marker test: after a redaction, retention or a tenant's deletion, no object, file or response
//! of a cluster with every feature has the marker that was in each place of the tenant's spans.
//!
//! Each test first finds the marker in every kind of holder, so it cannot pass because a feature is
//! off or the search is blind. If your feature keeps text from spans, turn it on in `installation`,
//! and add its objects, files and routes to the lists below.

mod installation;
mod posts;
mod snapshot;
mod streams;
mod traffic;

use anyhow::ensure;
use serde_json::json;
use takt_lifecycle::inventory::{self, Content, Owner};
use takt_testkit::spans::prelude::*;
use takt_testkit::{CacheServer, SharedBroker, TIMEOUT, Work, eventually, v1};

use self::installation::{BUFFERING, EXPIRING, Installation, NEIGHBOUR, NODES, TENANT, Variant};
pub(crate) use self::snapshot::assert_in_inventory;
use self::snapshot::{Snapshot, owner_by_name};
use self::traffic::{LASTING_MARKER, MARKERS, VALUE_MARKER, marked_traces, outage};
use super::maintenance::jobs;

/// The name of the neighbour's only span.
const NEIGHBOURS_TEXT: &str = "babbage";

/// A dropped trace that is restored before the erasure.
const RESTORED_BEFORE: &[u64] = &[3];
/// Dropped traces that are in the journals and in memory when a redaction begins. Their IDs decide
/// which process has them, so there are several.
const RESTORED_AFTER: &[u64] = &[101, 103, 105, 107, 109, 111, 113, 115];

/// The objects and files that have [`VALUE_MARKER`] once the processes have saved their data.
const SAVED: &[&str] = &[
    "bucket: blocks/shop/*/data.parquet",
    "bucket: blocks/shop/*/index",
    "bucket: blocks/shop/takt/partitions/*",
    "bucket: blocks/@dropped/shop/*/data.parquet",
    "bucket: blocks/@incidents/shop/*",
    "bucket: blocks/@query-log/batches/*",
    "bucket: blocks/@volume/shop/*",
    "c: journal/ruler.json",
    "c: journal/samples/*",
];

/// The checkpoints of generated series, which are saved in the same way.
const SERIES: &str = "bucket: takt-cluster/logs/c.*/series/*";
const SERIES_WITH_KAFKA: &str = "bucket: takt-cluster/kafka/logs/generate.*/series/*";

/// The journals that have [`VALUE_MARKER`] while spans wait for a block.
const BUFFERED: &[&str] = &[
    "bucket: takt-cluster/logs/c.*/spans/*",
    "bucket: takt-cluster/logs/c.*/dropped/*",
];
const BUFFERED_WITH_KAFKA: &[&str] = &["bucket: takt-cluster/kafka/logs/sample.*/dropped/*"];

/// The responses that have [`VALUE_MARKER`].
const RETURNED: &[&str] = &[
    "c: GET /api/attribute-rules/preview?*",
    "c: GET /api/differences?*",
    "c: GET /api/errors",
    "c: GET /api/incidents",
    "c: GET /api/metrics/query?*",
    "c: GET /api/metrics/query_range?*",
    "c: GET /api/search?*select*",
    "c: GET /api/search?*dropped*",
    "c: GET /api/services?service=*",
    "c: GET /api/statements",
    "c: GET /api/v2/find?*",
    "c: GET /api/v2/search/tag/span.user.id/values",
    "c: GET /api/v2/traces/DROPPED",
    "c: GET /api/v2/traces/KEPT",
    "c: GET /api/v2/traces/KEPT/analysis",
    "c: GET /metrics/tenants/shop",
    "c: GET /prometheus/api/v1/alerts",
    "c: GET /prometheus/api/v1/rules",
    "c: MCP analyze-trace",
    "c: MCP find-incidents",
    "c: MCP find-value",
    "c: MCP get-attribute-values",
    "c: MCP get-services",
    "c: MCP get-trace",
    "c: MCP trace-diff",
    "c: MCP traceql-metrics-instant",
    "c: MCP traceql-metrics-range",
    "c: MCP traceql-search",
    "c: POST /api/sampling/simulate",
    "c: POST /api/v2/traces/diff",
    "c: QueryService/ListQueries",
    "c: StreamingQuerier/MetricsQueryInstant",
    "c: StreamingQuerier/MetricsQueryRange",
    "c: StreamingQuerier/Search",
    "c: StreamingQuerier/SearchTagValues",
    "c: StreamingQuerier/SearchTagValuesV2",
    "c: VolumeService/GetVolume",
];
const RETURNED_WITH_LASTING_MARKER: &[&str] = &[
    "c: GET /metrics",
    "c: StreamingQuerier/SearchTags",
    "c: StreamingQuerier/SearchTagsV2",
];

/// The owners in the inventory in whose objects the tests cannot find a marker beforehand.
const OWNERS_WITHOUT_MARKER: &[Owner] = &[
    // These objects have only numbers.
    inventory::DECISION_COUNTS,
    // These exist only while a redaction runs.
    inventory::REDACTION_CRITERIA,
    // Only a bug makes Takt quarantine spans, so the tests in `maintenance` write them directly.
    inventory::QUARANTINE,
];

#[test]
fn the_marker_reaches_every_owner_that_stores_text_from_spans() {
    let patterns = [SAVED, &[SERIES], BUFFERED].concat();
    let marked = Vec::from_iter(patterns.into_iter().filter_map(owner_by_name));
    for owner in inventory::OWNERS {
        let stores_text = owner.content != Content::Bookkeeping && !owner.paths.is_empty();
        assert!(
            !stores_text || marked.contains(&owner) || OWNERS_WITHOUT_MARKER.contains(owner),
            "make the marker reach the owner `{}`, and list where",
            owner.name
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_erases_the_marker_although_a_process_is_paused() {
    let mut installation = Box::pin(marked_installation(Variant::default(), BUFFERING)).await;
    wait_until_stored(&installation, VALUE_MARKER, BUFFERED).await;
    let spans = count_spans(&installation).await;

    installation.pause_last().await;
    let rules = json!([{ "name": "erase", "action": "mask", "pattern": MARKERS.join("|") }]);
    let request = v1::RedactAttributesRequest {
        tenant: TENANT.to_owned(),
        rules: rules.to_string(),
        ..Default::default()
    };
    let response = installation.servers[0].admin().call(request).await;
    wait_until_done(&installation, &response.unwrap().job.unwrap().job).await;
    assert_erased(&installation, &NODES[..2], MARKERS).await;

    // The resumed process may still have these traces with their markers, and must not store those.
    installation.resume_last();
    let restored = installation.restore(RESTORED_AFTER).await;
    assert_eq!(restored, RESTORED_AFTER.len());

    installation.settle_for(Work::Decisions).await;
    wait_until_erased(&installation, MARKERS).await;
    Box::pin(assert_erased_after_restart(&mut installation, MARKERS)).await;
    assert_eq!(count_spans(&installation).await, spans);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_that_deletes_traces_erases_the_marker() {
    Box::pin(assert_deleting_traces_erases(Variant::with_spools())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka and memcached; run by `make test-all`"]
async fn a_redaction_erases_the_marker_with_kafka_and_a_shared_cache() {
    let variant = Variant {
        cache: Some(CacheServer::memcached().await.unwrap()),
        kafka: Some(SharedBroker::for_test()),
        ..Variant::default()
    };
    Box::pin(assert_deleting_traces_erases(variant)).await;
}

async fn assert_deleting_traces_erases(variant: Variant) {
    let buffered = match variant.kafka {
        Some(_) => BUFFERED_WITH_KAFKA,
        None => BUFFERED,
    };
    let mut installation = Box::pin(marked_installation(variant, BUFFERING)).await;
    wait_until_stored(&installation, VALUE_MARKER, buffered).await;

    let request = v1::RedactTracesRequest {
        tenant: TENANT.to_owned(),
        query: format!(r#"{{ span.user.id = "{VALUE_MARKER}" || name = "{LASTING_MARKER}" }}"#),
        ..Default::default()
    };
    let response = installation.servers[0].admin().call(request).await;
    wait_until_done(&installation, &response.unwrap().job.unwrap().job).await;

    assert_erased(&installation, &NODES, MARKERS).await;
    assert_eq!(installation.restore(RESTORED_AFTER).await, 0);
    Box::pin(assert_erased_after_restart(&mut installation, MARKERS)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_erases_the_marker() {
    let mut installation = Box::pin(marked_installation(Variant::with_spools(), EXPIRING)).await;

    let admin = installation.servers[0].admin();
    let retention = [("compaction.block_retention", "1s")];
    admin.set_overrides(TENANT, &retention).await.unwrap();

    let markers = &[VALUE_MARKER];
    wait_until_erased(&installation, markers).await;
    Box::pin(assert_erased_after_restart(&mut installation, markers)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deletion_of_a_tenant_erases_the_marker() {
    let mut installation = Box::pin(marked_installation(Variant::with_spools(), BUFFERING)).await;
    wait_until_stored(&installation, VALUE_MARKER, BUFFERED).await;

    let (admin, tenant) = (installation.servers[0].admin(), TENANT.to_owned());
    let request = v1::DeleteTenantRequest {
        tenant: tenant.clone(),
        ..Default::default()
    };
    admin.call(request).await.unwrap();
    let request = v1::GetTenantRequest { tenant };
    let deleted = eventually(TIMEOUT, || async {
        let tenant = admin.call(request.clone()).await?.tenant;
        let state = tenant.map(|it| it.state());
        ensure!(state == Some(v1::TenantState::Deleted), "{state:?}");
        Ok(())
    });
    deleted.await.unwrap();

    assert_erased(&installation, &NODES, MARKERS).await;
    Box::pin(assert_erased_after_restart(&mut installation, MARKERS)).await;
}

/// Returns a cluster with these timers, whose holders have both saved and new data with the markers.
async fn marked_installation(variant: Variant, timers: &'static str) -> Installation {
    let mut installation = Installation::start(variant).await;
    let first = &installation.servers[0];
    posts::assert_all_tools_are_called(first, &installation.token).await;
    let neighbours = encode([service("bank", [span(1, 1).named(NEIGHBOURS_TEXT)])]);
    installation.send(first, NEIGHBOUR, neighbours).await;
    installation.send(first, TENANT, outage()).await;

    plant_markers(&installation, 0).await;
    installation.settle_for(Work::Blocks).await;
    assert_eq!(installation.restore(RESTORED_BEFORE).await, 1);
    let series = match installation.variant.kafka {
        Some(_) => SERIES_WITH_KAFKA,
        None => SERIES,
    };
    let saved = [SAVED, &[series]].concat();
    wait_until_stored(&installation, VALUE_MARKER, &saved).await;
    if installation.variant.cache.is_some() {
        wait_until_cached(&installation).await;
    }

    installation.restart(timers).await;
    plant_markers(&installation, 1).await;
    let returned = eventually(TIMEOUT, || async {
        let responses = Snapshot::of_responses(&installation, &NODES[2..]).await;
        responses.ensure_found(VALUE_MARKER, RETURNED)?;
        responses.ensure_found(LASTING_MARKER, RETURNED_WITH_LASTING_MARKER)
    });
    returned.await.unwrap();
    installation
}

/// Sends each process new traces and a query, all with markers.
async fn plant_markers(installation: &Installation, round: u64) {
    const TRACES: u64 = 20;
    for (request, server) in (round * 3..).zip(&installation.servers) {
        let traces = marked_traces(request * TRACES..(request + 1) * TRACES);
        installation.send(server, TENANT, traces).await;
    }
    installation.settle_for(Work::Decisions).await;

    let query = format!(r#"{{ status = error || name = "{VALUE_MARKER}" }}"#);
    installation.search_everywhere(&query).await;
}

async fn count_spans(installation: &Installation) -> f64 {
    let client = installation.client(&installation.servers[0], TENANT);
    let query = "/api/metrics/query?since=2h&q={ } | count_over_time()";
    let result = eventually(TIMEOUT, || async { client.get(query).await?.json() });
    result.await.unwrap()["series"][0]["value"]
        .as_f64()
        .unwrap()
}

/// Waits for a job, which can take several attempts.
async fn wait_until_done(installation: &Installation, id: &str) {
    let done = eventually(TIMEOUT, || async {
        let job = jobs::get(&installation.servers[0], id).await;
        ensure!(job.state() == v1::JobState::Done, "{job:?}");
        Ok(())
    });
    done.await.unwrap();
}

/// Waits until the search finds `marker` in objects or files that match each of `patterns`.
async fn wait_until_stored(installation: &Installation, marker: &str, patterns: &[&str]) {
    let stored = eventually(TIMEOUT, || async {
        let storage = Snapshot::of_storage(installation, &NODES).await;
        storage.ensure_found(marker, patterns)
    });
    stored.await.unwrap();
}

/// Waits until a process has written to the shared cache, whose encrypted items cannot be searched.
async fn wait_until_cached(installation: &Installation) {
    let is_stored = |line: &str| {
        line.starts_with("takt_cache_writes_total{") && line.contains(r#"outcome="stored""#)
    };
    let cached = eventually(TIMEOUT, || async {
        let mut metrics = String::new();
        for server in &installation.servers {
            let client = installation.client(server, TENANT);
            metrics.push_str(&client.get("/metrics").await?.text());
        }
        ensure!(metrics.lines().any(is_stored), "the shared cache is empty");
        Ok(())
    });
    cached.await.unwrap();
}

/// Fails if the bucket, or a file or response of one of `nodes`, has one of `markers`.
async fn ensure_erased(
    installation: &Installation,
    nodes: &[&str],
    markers: &[&str],
) -> anyhow::Result<()> {
    let storage = Snapshot::of_storage(installation, nodes).await;
    storage.ensure_absent(markers)?;
    let responses = Snapshot::of_responses(installation, nodes).await;
    responses.ensure_absent(markers)
}

async fn assert_erased(installation: &Installation, nodes: &[&str], markers: &[&str]) {
    ensure_erased(installation, nodes, markers).await.unwrap();
}

/// Waits for an erasure whose end no job reports.
async fn wait_until_erased(installation: &Installation, markers: &[&str]) {
    let erased = eventually(TIMEOUT, || ensure_erased(installation, &NODES, markers));
    erased.await.unwrap();
}

/// A restart makes each process save what it had in memory, and load what it has saved. Also
/// asserts that the neighbour has kept its data.
async fn assert_erased_after_restart(installation: &mut Installation, markers: &[&str]) {
    installation.restart(installation.timers).await;
    assert_erased(installation, &NODES, markers).await;

    let storage = Snapshot::of_storage(installation, &NODES).await;
    let neighbours = ["bucket: blocks/bank/*/data.parquet"];
    storage.ensure_found(NEIGHBOURS_TEXT, &neighbours).unwrap();
}
