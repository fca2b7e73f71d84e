//! Tests accidents with the store and the disk, and the runbooks that recover from them. `make accident-test` runs
//! random sequences of such accidents, with wrong clocks.

mod lost_disks;
mod old_disk;
mod ownership;
mod retention;
mod store_monitor;

use std::path::Path;

use anyhow::ensure;
use takt_testkit::{ReplayOptions, Server, TIMEOUT, Work, eventually, v1};
use tempfile::TempDir;

use super::maintenance::{TENANT, orders};
use super::{AT_ONCE, FREQUENT_JOBS, directory, shop_requests, start};

/// The number of spans that [`start_with_spans`] stores.
const SPANS: u64 = 6;

/// Returns a configuration that keeps blocks in `store`, and flushes, polls and compacts them
/// without delay. `more` is appended to the `storage` section.
fn config(store: &Path, more: &str) -> String {
    let path = store.display();
    format!(
        "{AT_ONCE}{FREQUENT_JOBS}storage: {{ blocklist_poll: 1s, local: {{ path: {path} }}{more} }}\n"
    )
}

/// Starts a server, creates the tenant, and waits until three traces are in a block in `store`.
async fn start_with_spans(dir: &TempDir, store: &Path) -> Server {
    let server = start(dir, &config(store, "")).await;
    let created = server.admin().create_tenant(TENANT).await;
    created.expect("the tenant is created");
    super::maintenance::store(&server, orders(0..3)).await;
    server
}

async fn set_retention(server: &Server, retention: &str) {
    let fields = [("compaction.block_retention", retention)];
    let changed = server.admin().set_overrides(TENANT, &fields).await;
    changed.expect("the retention is valid");
    let settled = server.settle_for(Work::Settings).await;
    settled.expect("the retention applies");
}

/// Waits until an item that needs attention contains `text` or, if `is_shown` is false, none does.
pub(super) async fn attention(server: &Server, text: &str, is_shown: bool) {
    let admin = server.admin();
    let shown = eventually(TIMEOUT, || async {
        let needs = admin.call(v1::GetAttentionRequest {}).await?.needs;
        let needs = format!("{needs:?}");
        ensure!(needs.contains(text) == is_shown, "{needs}");
        Ok(())
    });
    shown.await.expect(text);
}

pub(super) async fn wait_for_log(server: &Server, text: &str) {
    let logged = eventually(TIMEOUT, || async {
        let log = server.log();
        ensure!(log.contains(text), "{log}");
        Ok(())
    });
    logged.await.expect(text);
}

#[tokio::test]
async fn a_full_live_store_writes_a_block_without_waiting_for_its_age() {
    let (dir, corpus) = (directory(), shop_requests(1));
    let config = "
ingest: { max_block_age: 1h, trace_idle: 50ms, max_live_bytes: 1MiB, max_block_bytes: 1MiB }
multitenancy: { enabled: true }
";
    let server = start(&dir, config).await;
    let sender = server.sender().await.unwrap();
    let send = async |tenant: &str| {
        let request = corpus.request(0, ReplayOptions::default());
        sender
            .clone()
            .with_tenant(tenant)
            .send(request)
            .await
            .unwrap();
    };

    // No tenant alone reaches the size of a block.
    for tenant in 0..24 {
        send(&format!("tenant-{tenant}")).await;
    }
    send("last").await;
    server.settle().await.unwrap();

    let traces = server
        .client()
        .with_tenant("last")
        .search("{ }", 1, 1)
        .await;
    assert_eq!(traces.unwrap().len(), 1);
    let sealed = server.metric("tempo_live_store_blocks_cut_total").await;
    assert!(sealed.unwrap() > 0, "{}", server.log());
}
