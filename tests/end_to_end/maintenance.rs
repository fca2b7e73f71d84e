//! Tests the maintenance of blocks: compaction, retention, redaction and the deletion of tenants.

mod grace_period;
pub(super) mod jobs;

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{BlockTotals, Server, TIMEOUT, Work, eventually, v1};
use takt_wire::tempopb::backend_scheduler_client::BackendSchedulerClient;
use takt_wire::tempopb::{RedactionMode, SubmitRedactionRequest, TraceQlSelector};
use tempfile::TempDir;
use tonic::Code;

use super::cluster::{complete_count, finds};
use super::search::read_files;
use super::{AT_ONCE, FREQUENT_JOBS, LIVE, directory, start};

pub(super) const TENANT: &str = "single-tenant";

/// Start time of all spans. Its time window has ended, so their blocks are due for a merge.
const START: u64 = 1_700_000_000_000_000_000;

/// Returns the ID of an order's trace. Its bytes are easy to find in a file.
pub(super) fn order_trace_id(order: u8) -> [u8; 16] {
    let mut id = *b"trace-of-order-?";
    id[15] = b'0' + order;
    id
}

fn order_trace_hex(order: u8) -> String {
    format!("{:032x}", u128::from_be_bytes(order_trace_id(order)))
}

fn order_span(order: u8, id: u64) -> Span {
    span(order_trace_id(order), id)
        .starting_at(START)
        .lasting(Duration::from_millis(5))
}

fn client_span(order: u8) -> Span {
    order_span(order, 1)
        .with_kind(SpanKind::Client)
        .with_attribute("order", format!("order-number-{order}"))
}

fn server_span(order: u8) -> Span {
    order_span(order, 2).child_of(1).with_kind(SpanKind::Server)
}

/// Returns a request with a trace of two spans for each order.
pub(super) fn orders(orders: Range<u8>) -> Vec<u8> {
    encode([
        service("shop", orders.clone().map(client_span)),
        service("payment", orders.map(server_span)),
    ])
}

/// Sends a request, and waits until its spans are in a block.
pub(super) async fn store(server: &Server, request: Vec<u8>) {
    server.send(request).await.expect("the spans are accepted");
    let stored = server.settle_for(Work::Blocks).await;
    stored.expect("the spans are stored");
}

/// Starts a server that writes blocks and runs jobs without delay. Replaced blocks stay for an hour.
async fn start_with_jobs(dir: &TempDir) -> Server {
    start(dir, &format!("{AT_ONCE}{FREQUENT_JOBS}")).await
}

fn block_totals(server: &Server) -> BlockTotals {
    BlockTotals::from_dir(&server.data_path("blocks")).expect("the store is readable")
}

/// Returns the files under `dir` that contain `text` in any encoding.
pub(super) fn files_with(dir: &Path, text: &[u8]) -> Vec<PathBuf> {
    let files = read_files(dir).into_iter();
    let found = files.filter(|(_, content)| content.contains(text));
    found.map(|(path, _)| path).collect()
}

/// Writes a quarantine file, as release 0.3.0 does for a block that it cannot encode, and returns its
/// path. The next redaction moves it to the store.
pub(super) fn write_quarantine_file(server: &Server, request: &[u8]) -> PathBuf {
    let dir = server.data_path("journal/set-aside");
    fs::create_dir_all(&dir).expect("the directory is created");

    let length = u32::try_from(request.len()).expect("the request is small");
    let path = dir.join(format!("{TENANT}.{}.otlp", uuid::Uuid::nil()));
    fs::write(&path, [&length.to_le_bytes(), request].concat()).expect("the file is written");
    path
}

fn admin_token(server: &Server) -> String {
    let token = fs::read_to_string(server.data_path("control/admin.token"));
    token.expect("the server has a token").trim().to_owned()
}

/// Submits a dry run of a redaction, as Tempo's tools do, and returns the job's ID.
async fn submit_dry_run(
    server: &Server,
    query: &str,
    tokens: &[&str],
) -> Result<String, tonic::Status> {
    let query = query.to_owned();
    let mut request = tonic::Request::new(SubmitRedactionRequest {
        query: Some(TraceQlSelector { query }),
        mode: RedactionMode::DryRun.into(),
        ..SubmitRedactionRequest::default()
    });
    for token in tokens {
        let header = format!("Bearer {token}").parse().expect("a valid header");
        request.metadata_mut().append("authorization", header);
    }

    let address = server.client().base_url().to_owned();
    let client = BackendSchedulerClient::connect(address).await;
    let mut client = client.expect("the server listens");
    let response = client.submit_redaction(request).await?;
    Ok(response.into_inner().batch_id)
}

/// Submits a redaction that only counts the traces that match `query`, and returns the job's ID.
async fn submit_count(server: &Server, query: &str) -> String {
    let request = v1::RedactTracesRequest {
        tenant: TENANT.to_owned(),
        query: query.to_owned(),
        count_only: true,
        ..Default::default()
    };
    let response = server.admin().call(request).await;
    let job = response.expect("the count is accepted").job;
    job.expect("the response has the job").job
}

#[tokio::test]
async fn small_blocks_are_merged_without_changing_query_results() {
    let dir = directory();
    let compaction = "compaction: { cycle: 100ms, compacted_block_retention: 0s }";
    let server = start(&dir, &format!("{AT_ONCE}{compaction}")).await;
    let admin = server.admin();
    let disabled = |value| [("compaction.compaction_disabled", value)];
    admin
        .set_default_overrides(&disabled("true"))
        .await
        .unwrap();
    server.settle().await.unwrap();

    // Each block has one span of each of three traces.
    for id in 1..=4 {
        let spans = (0..3).map(|order| order_span(order, id));
        store(&server, encode([service("shop", spans)])).await;
    }
    assert_eq!(block_totals(&server).blocks, 4);

    admin
        .set_default_overrides(&disabled("false"))
        .await
        .unwrap();
    server.settle_for(Work::Jobs).await.unwrap();
    let merges = admin.jobs("compaction").await.unwrap();
    assert_eq!(merges.len(), 1, "{merges:?}");
    assert_eq!(merges[0].state(), v1::JobState::Done, "{merges:?}");

    // The newest block of a journal is never merged.
    let deleted = eventually(TIMEOUT, || async {
        let totals = BlockTotals::from_dir(&server.data_path("blocks"))?;
        ensure!((totals.blocks, totals.spans) == (2, 12), "{totals:?}");
        Ok(())
    });
    deleted.await.expect("the replaced blocks are deleted");
    for order in 0..3 {
        let spans = server.client().span_ids(&order_trace_hex(order)).await;
        assert_eq!(spans.unwrap().len(), 4, "order {order}");
    }
}

#[tokio::test]
async fn tempos_redaction_api_rejects_a_request_without_a_token_or_with_two() {
    let dir = directory();
    let server = start(&dir, "").await;
    let token = admin_token(&server);

    for tokens in [&[][..], &[&token, "junk"]] {
        let status = submit_dry_run(&server, "{ }", tokens).await.unwrap_err();
        assert_eq!(status.code(), Code::Unauthenticated, "{status}");
    }
}

#[tokio::test]
async fn a_redaction_removes_a_trace_from_every_file_and_its_dry_run_only_counts() {
    let dir = directory();
    let server = start_with_jobs(&dir).await;
    let client = server.client();
    let (data, trace) = (dir.path().join("data"), order_trace_hex(0));
    let secret = b"order-number-0";
    let query = r#"{ span.order = "order-number-0" }"#;

    // The trace is in a merged block, in a block that the merge has replaced, and in quarantine.
    for first in [0, 2, 4] {
        store(&server, orders(first..first + 2)).await;
    }
    server.settle_for(Work::Jobs).await.unwrap();
    let copies = files_with(&data.join("blocks"), secret);
    let directories = BTreeSet::from_iter(copies.iter().map(|path| path.parent()));
    assert!(directories.len() >= 2, "{copies:?}");
    let quarantine_file = write_quarantine_file(&server, &orders(0..2));
    assert!(files_with(&data, secret).contains(&quarantine_file));

    let dry_run = submit_dry_run(&server, query, &[&admin_token(&server)]).await;
    let dry_run = jobs::wait_until_done(&server, &dry_run.unwrap()).await;
    assert_eq!(dry_run.kind, "redaction");
    assert_eq!(dry_run.result.unwrap().traces, 1);
    assert_eq!(client.span_ids(&trace).await.unwrap().len(), 2);

    jobs::redact(&server, query).await;
    assert_eq!(client.span_ids(&trace).await.unwrap(), [""; 0]);
    assert_eq!(complete_count(&server, "").await, 10);

    let remaining = files_with(&data, secret);
    assert!(remaining.is_empty(), "{remaining:?}");
    let quarantine = server.data_path("blocks/single-tenant/takt/quarantine");
    assert_eq!(files_with(&quarantine, b"order-number-1").len(), 1);
    assert!(!quarantine_file.exists());
}

#[tokio::test]
async fn a_redaction_erases_its_tenant_from_the_journal_and_stores_no_other() {
    let dir = directory();
    let config = format!("{LIVE}{FREQUENT_JOBS}multitenancy: {{ enabled: true }}\n");
    let mut server = start(&dir, &config).await;
    let data = dir.path().join("data");
    for (tenant, order) in [("other", 1), (TENANT, 0), ("other", 2)] {
        let mut sender = server.sender().await.unwrap().with_tenant(tenant);
        sender.send(orders(order..order + 1).into()).await.unwrap();
    }

    let count = submit_count(&server, "{ true }").await;
    let count = jobs::wait_until_done(&server, &count).await;
    assert_eq!(count.result.unwrap().traces, 1);
    jobs::redact(&server, "{ true }").await;

    assert_eq!(files_with(&data, b"order-number-0"), [] as [PathBuf; 0]);
    assert!(!server.data_path("blocks/other").exists());

    // The journal still has the other tenant's spans, which a clean stop stores.
    server.kill().unwrap();
    server.run().await.unwrap();
    server.stop().await.unwrap();
    assert_eq!(block_totals(&server).spans, 4);
}

#[tokio::test]
async fn a_redaction_retention_and_a_tenant_deletion_each_delete_damaged_journal_files() {
    let dir = directory();
    let server = start_with_jobs(&dir).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    server.send(orders(0..2)).await.unwrap();
    server.settle().await.unwrap();
    let damaged = server.data_path("journal/spans/00000000000000000007.damaged");
    let without_spans = server.data_path("journal/usage.damaged");
    fs::write(&damaged, "spans").unwrap();
    fs::write(&without_spans, "no spans").unwrap();

    let count = submit_count(&server, "{ true }").await;
    jobs::wait_until_done(&server, &count).await;
    assert!(damaged.exists());
    jobs::redact(&server, "{ true }").await;
    assert!(!damaged.exists());

    fs::write(&damaged, "spans").unwrap();
    let set_retention = async |period: &str| {
        let overrides = [("compaction.block_retention", period)];
        let admin = server.admin();
        admin.set_overrides(TENANT, &overrides).await.unwrap();
    };
    set_retention("1s").await;
    let expired = eventually(TIMEOUT, || async {
        ensure!(!damaged.exists(), "the file is still there");
        Ok(())
    });
    expired.await.unwrap();
    set_retention("14d").await;
    server.settle().await.unwrap();

    fs::write(&damaged, "spans").unwrap();
    jobs::delete_tenant(&server).await;
    server.settle_for(Work::Jobs).await.unwrap();
    assert_eq!(jobs::tenant_state(&server).await, v1::TenantState::Deleted);
    assert!(!damaged.exists());
    assert!(without_spans.exists());
}

#[tokio::test]
async fn a_redaction_evaluates_its_query_on_whole_traces_that_are_split_across_blocks() {
    let dir = directory();
    let server = start_with_jobs(&dir).await;
    let client = server.client();
    store(&server, encode([service("shop", (0..3).map(client_span))])).await;
    store(
        &server,
        encode([service("payment", (0..3).map(server_span))]),
    )
    .await;
    assert_eq!(block_totals(&server).blocks, 2);
    let calls = "{ kind = client } > { kind = server }";

    // The second block alone would match this query.
    jobs::redact(&server, "!{ kind = client }").await;
    assert_eq!(client.search(calls, 10, 1).await.unwrap().len(), 3);

    // Neither block alone matches this query.
    jobs::redact(&server, calls).await;
    assert_eq!(complete_count(&server, "").await, 0);
}

#[tokio::test]
async fn retention_spares_the_traces_of_a_keep_rule_and_a_tenant_deletion_removes_everything() {
    let dir = directory();
    let server = start_with_jobs(&dir).await;
    let admin = server.admin();
    admin.create_tenant(TENANT).await.unwrap();
    let spans = [
        client_span(0),
        server_span(0).failed("declined"),
        client_span(1),
        server_span(1),
    ];
    store(&server, encode([service("shop", spans)])).await;

    let overrides = [
        ("compaction.keep", "90d { status = error }"),
        ("compaction.block_retention", "1s"),
    ];
    admin.set_overrides(TENANT, &overrides).await.unwrap();
    finds(&server, "", 2).await;
    let kept = server.client().span_ids(&order_trace_hex(0)).await;
    assert_eq!(kept.unwrap().len(), 2);

    // A shorter rule also applies to the traces that the longer one has kept.
    let shorter = [("compaction.keep", "1s { status = error }")];
    admin.set_overrides(TENANT, &shorter).await.unwrap();
    finds(&server, "", 0).await;

    jobs::delete_tenant(&server).await;
    server.settle_for(Work::Jobs).await.unwrap();
    assert_eq!(jobs::tenant_state(&server).await, v1::TenantState::Deleted);
    assert_eq!(block_totals(&server).blocks, 0);
    assert!(!server.data_path("blocks/single-tenant/takt/index").exists());
}
