//! Tests the objects that a crashed process has written too late for a redaction.

use object_store::ObjectStoreExt as _;
use takt_kit::Clock as _;
use takt_lifecycle::{Holder as _, Holders, Redaction, Retention, Sweep, inventory};
use takt_query_log::format;

use crate::{Process, tenant};

pub(crate) const SECRET_QUERY: &str = r#"{ .user = "secret" }"#;
const MASKED_QUERY: &str = r#"{ .user = "[masked]" }"#;

pub(crate) async fn redact(process: &Process) {
    let holders =
        Holders::empty(&process.store).with_shared(&inventory::QUERY_LOG, process.log.clone());
    let redaction = Redaction {
        query: SECRET_QUERY.to_owned(),
        ..Redaction::default()
    };
    Box::pin(holders.erase(&tenant("shop"), redaction))
        .await
        .unwrap();
}

async fn sort_and_sweep(process: &Process) {
    process.sort().await;
    let sweep = Sweep {
        now: process.clock.now(),
        is_full: true,
        ..Sweep::default()
    };
    let retention = Retention::new(sweep, process.view.load());
    process.log.expire(&retention).await.unwrap();
}

#[tokio::test]
async fn a_late_object_shows_no_request_and_loses_it_in_the_next_sweep() {
    for (is_sorted, is_copy) in [(false, false), (true, false), (true, true)] {
        let process = Process::new();
        process.read("shop", SECRET_QUERY);
        process.log.flush().await.unwrap();
        if is_sorted {
            process.sort().await;
        }
        let path = process.object_paths().await.remove(0);
        let late = process.objects.get(&path).await.unwrap();
        let late = late.bytes().await.unwrap();
        if !is_copy {
            process.objects.delete(&path).await.unwrap();
        }
        process.read("shop", "{ }");
        process.read("bank", "{ }");

        redact(&process).await;
        process.objects.put(&path, late.into()).await.unwrap();

        let expected = ["{ }", if is_copy { MASKED_QUERY } else { "[masked]" }];
        assert_eq!(process.queries("shop").await, expected);

        sort_and_sweep(&process).await;
        assert!(!process.stored_text().await.contains("secret"));
        assert_eq!(process.queries("shop").await, expected);
        assert_eq!(process.queries("bank").await, ["{ }"]);
    }
}

#[tokio::test]
async fn an_object_without_stamps_opens_whole_after_a_redaction() {
    let process = Process::new();
    redact(&process).await;
    let earlier_release = process.peer();
    earlier_release.read("shop", "{ }");
    let entries = earlier_release
        .log
        .recorder()
        .pending_batches()
        .remove(0)
        .entries;
    let start = entries[0].started_at.0;
    let batches = process.store.query_log_dir().join("batches");
    let path = batches.join(format!("{start}-{start}-{:032x}", 7));
    let bytes = format::encode([&*entries[0]]).unwrap();
    process.objects.put(&path, bytes.into()).await.unwrap();
    assert_eq!(process.queries("shop").await, ["{ }"]);

    redact(&process).await;
    sort_and_sweep(&process).await;
    assert_eq!(process.queries("shop").await, ["{ }"]);
}
