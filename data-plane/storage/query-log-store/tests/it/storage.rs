//! Tests the objects of the log.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use object_store::ObjectStoreExt as _;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use takt_follower::{Tenant, TenantState, View};
use takt_kit::Clock as _;
use takt_lifecycle::{Holder as _, Holders, Redaction, Retention, Sweep, inventory};
use takt_query_log::{EntryFilter, Erasure, ReadOutcome, format};
use takt_query_log_store::Error;
use tokio::time::sleep;

use crate::{DAY, Process, search, tenant};

const SECRET_QUERY: &str = r#"{ .user = "secret" }"#;
const MASKED_QUERY: &str = r#"{ .user = "[masked]" }"#;

fn erasure(query: &str) -> Arc<Erasure> {
    Arc::new(Erasure::new(query, BTreeSet::new(), None))
}

#[tokio::test]
async fn the_number_of_objects_grows_with_processes_or_tenants_but_not_their_product() {
    let first = Process::new();
    first.log.flush().await.unwrap();
    assert_eq!(first.object_paths().await, []);

    for _ in 0..12 {
        let process = first.peer();
        for number in 0..300 {
            process.read(&format!("team-{number}"), "{ }");
        }
        process.log.flush().await.unwrap();
    }
    assert_eq!(first.object_paths().await.len(), 12);
    let before = first.entries("team-7").await;
    assert_eq!(before.len(), 12);

    first.sort().await;
    assert_eq!(first.object_paths().await.len(), 300);
    assert_eq!(first.entries("team-7").await, before);
}

#[tokio::test]
async fn pages_cover_memory_batches_and_days_without_gaps() {
    let process = Process::new();
    let mut expected = Vec::new();
    for number in 0..40 {
        process.read("shop|bank", &number.to_string());
        process.read("other", "{ }");
        expected.insert(0, number.to_string());
        if number % 3 == 0 && number < 35 {
            process.log.flush().await.unwrap();
        }
        if number % 10 == 0 {
            process.sort().await;
            process.clock.advance(DAY);
        }
    }

    for limit in [1, 7, 40, 41] {
        let entries = process
            .list_all(EntryFilter::new(tenant("bank"), limit))
            .await;
        assert!(entries.iter().all(|entry| entry.tenant_count == 2));
        let queries = Vec::from_iter(entries.into_iter().map(|entry| entry.request.query));
        assert_eq!(queries, expected, "{limit}");
    }
}

#[tokio::test]
async fn a_rare_outcome_is_found_behind_many_objects() {
    let process = Process::new();
    drop(process.begin("shop", search("abandoned")));
    let from = process.clock.now().plus(Duration::from_secs(1));
    for _ in 0..600 {
        process.log.flush().await.unwrap();
        process.read("shop", "{ }");
    }

    let mut filter = EntryFilter::new(tenant("shop"), 10);
    filter.outcome = Some(ReadOutcome::Disconnected);
    let first_page = process.log.list(&filter, Vec::new()).await.unwrap();
    assert!(first_page.entries.is_empty() && first_page.next.is_some());
    assert_eq!(process.list_all(filter.clone()).await.len(), 1);

    filter.from = from;
    assert_eq!(process.list_all(filter).await, []);
}

#[tokio::test]
async fn expired_entries_are_hidden_and_then_deleted() {
    let process = Process::new();
    for query in ["old", "new"] {
        process.read("shop", query);
        process.log.flush().await.unwrap();
        process.sort().await;
        process.clock.advance(DAY * 20);
    }
    assert_eq!(process.queries("shop").await, ["new"]);
    assert_eq!(process.object_paths().await.len(), 2);

    process
        .log
        .delete_expired(process.clock.now())
        .await
        .unwrap();
    assert_eq!(process.object_paths().await.len(), 1);
    assert_eq!(process.queries("shop").await, ["new"]);
}

#[tokio::test]
async fn values_expire_with_the_tenants_retention_and_the_entries_stay() {
    let process = Process::new();
    let query = r#"{ resource.service.name = "web" && .user = "secret" }"#;
    let read_and_wait = async |days: u32| {
        process.read("shop", query);
        process.log.flush().await.unwrap();
        process.clock.advance(DAY * days);
    };
    let sweep = async || {
        let sweep = Sweep {
            now: process.clock.now(),
            is_full: true,
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, process.view.load());
        process.log.expire(&retention).await.unwrap();
        process.object_paths().await
    };
    read_and_wait(2).await;
    read_and_wait(13).await;

    let objects = sweep().await;

    let masked = query.replace("secret", "[masked]");
    assert_eq!(process.queries("shop").await, [query, masked.as_str()]);
    assert_eq!(process.stored_text().await.matches("secret").count(), 1);
    assert_eq!(sweep().await, objects);
}

#[tokio::test(start_paused = true)]
async fn a_redaction_covers_stored_waiting_and_running_queries_of_all_processes() {
    let process = Process::new();
    let peer = process.peer();
    process.read("shop", SECRET_QUERY);
    process.log.flush().await.unwrap();
    process.sort().await;
    process.read("shop", SECRET_QUERY);
    process.log.flush().await.unwrap();
    peer.read("shop", SECRET_QUERY);
    let running = process.begin("shop", search(SECRET_QUERY));

    let of_peer = peer.log.clone();
    let log = process
        .log
        .clone()
        .with_peer_flusher(Arc::new(move |tenant| {
            let log = of_peer.clone();
            async move {
                log.flush_tenant(&tenant)
                    .await
                    .map(|()| Vec::new())
                    .unwrap()
            }
            .boxed()
        }));
    let shop = tenant("shop");
    let secret = erasure(SECRET_QUERY);
    let (erased, ()) = tokio::join!(log.mask_queries(&shop, &secret), async {
        sleep(Duration::from_secs(10)).await;
        drop(running);
    });

    erased.unwrap();
    assert_eq!(process.queries("shop").await, [MASKED_QUERY; 4]);
    assert!(!process.stored_text().await.contains("secret"));
    assert!(peer.log.recorder().slowest().is_empty());
}

#[tokio::test]
async fn a_redaction_fails_while_a_process_may_have_entries() {
    let unreachable = Arc::new(|_| async { vec!["b".to_owned()] }.boxed());
    let log = Process::new().log.with_peer_flusher(unreachable);
    let erased = log
        .mask_queries(&tenant("shop"), &erasure(SECRET_QUERY))
        .await;
    assert!(
        matches!(erased, Err(Error::MissingProcesses(_))),
        "{erased:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_slow_process_does_not_bring_a_redacted_value_back() {
    for sorts in [true, false] {
        let process = Process::new();
        let config = ThrottleConfig {
            wait_put_per_call: Duration::from_secs(10),
            ..ThrottleConfig::default()
        };
        let objects = Arc::new(ThrottledStore::new(Arc::clone(&process.objects), config));
        let slow = Process::with_objects(objects, process.clock.clone());
        process.read("shop", r#"{ .user = "secret" && .team = "hidden" }"#);
        process.log.flush().await.unwrap();

        // The slow process has read the entry, and is writing its copy during the redaction.
        let shop = tenant("shop");
        let copy = async {
            if sorts {
                return slow.sort().await;
            }
            process.sort().await;
            let other = erasure(r#"{ .team = "hidden" }"#);
            slow.log.mask_queries(&shop, &other).await.unwrap();
        };
        tokio::join!(copy, async {
            sleep(Duration::from_secs(5)).await;
            process
                .log
                .mask_queries(&shop, &erasure(SECRET_QUERY))
                .await
                .unwrap();
        });

        let stored = process.stored_text().await;
        assert!(!stored.contains("secret"), "{stored}");
        assert_eq!(stored.contains("hidden"), sorts);
        assert_eq!(process.entries("shop").await.len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_that_misses_a_redaction_stores_who_read_but_not_what() {
    // The redaction finishes before the flush begins, or while the object is on its way.
    for (flush_after, redact_after) in [(5, 0), (0, 5)] {
        let process = Process::new();
        let config = ThrottleConfig {
            wait_put_per_call: Duration::from_secs(10),
            ..ThrottleConfig::default()
        };
        let objects = Arc::new(ThrottledStore::new(Arc::clone(&process.objects), config));
        let paused = Process::with_objects(objects, process.clock.clone());
        paused.read("shop", SECRET_QUERY);
        paused.read("bank", "{ }");
        let running = paused.begin("shop", search(SECRET_QUERY));

        let flushing = async {
            sleep(Duration::from_secs(flush_after)).await;
            paused.log.flush().await.unwrap();
        };
        let redacting = async {
            sleep(Duration::from_secs(redact_after)).await;
            let holders = Holders::empty(&process.store);
            let holders = holders.with_shared(&inventory::QUERY_LOG, process.log.clone());
            let redaction = Redaction {
                query: SECRET_QUERY.to_owned(),
                ..Redaction::default()
            };
            holders.erase(&tenant("shop"), redaction).await.unwrap();
        };
        tokio::join!(Box::pin(flushing), Box::pin(redacting));
        drop(running);
        paused.log.flush().await.unwrap();

        assert!(!process.stored_text().await.contains("secret"));
        assert_eq!(process.queries("shop").await, ["[masked]"; 2]);
        assert_eq!(process.entries("shop").await[0].caller, "token:ada");
        assert_eq!(process.queries("bank").await, ["{ }"]);
    }
}

#[tokio::test]
async fn a_purge_deletes_the_log_of_its_tenant_and_masks_the_copies_of_other_tenants() {
    let process = Process::new();
    process.read("shop", "sorted");
    process.log.flush().await.unwrap();
    process.sort().await;
    process.read("bank|cafe", "unrelated");
    process.read("shop|bank", SECRET_QUERY);

    process.log.delete_queries(&tenant("shop")).await.unwrap();
    let stored = process.stored_text().await;
    assert!(
        !stored.contains("shop") && !stored.contains("secret"),
        "{stored}"
    );
    assert_eq!(process.queries("bank").await, ["[masked]", "unrelated"]);
    assert_eq!(process.entries("bank").await[0].caller, "token:ada");
}

#[tokio::test]
async fn a_redaction_masks_all_copies_of_a_query_of_several_tenants() {
    let process = Process::new();
    for tenants in ["bank", "shop|bank", "bank|cafe"] {
        process.read(tenants, SECRET_QUERY);
    }

    let shop = tenant("shop");
    let erased = process
        .log
        .mask_queries(&shop, &erasure(SECRET_QUERY))
        .await;
    erased.unwrap();
    assert_eq!(process.queries("shop").await, [MASKED_QUERY]);
    assert_eq!(
        process.queries("bank").await,
        [SECRET_QUERY, MASKED_QUERY, SECRET_QUERY]
    );
}

#[tokio::test]
async fn the_log_that_an_earlier_release_has_not_purged_expires_at_once() {
    let process = Process::new();
    process.read("shop|bank", "shared");
    process.log.flush().await.unwrap();
    process.sort().await;

    for (state, objects) in [(TenantState::Deleting, 2), (TenantState::Deleted, 1)] {
        let mut view = View::default();
        let shop = Tenant {
            state,
            limits: Arc::clone(&view.defaults),
            cell: String::new(),
            block_format: takt_model::BlockFormat::Native,
        };
        view.tenants.insert(tenant("shop"), shop);
        process.view.publish(view);

        process
            .log
            .delete_expired(process.clock.now())
            .await
            .unwrap();
        assert_eq!(process.object_paths().await.len(), objects);
    }
    assert_eq!(process.queries("bank").await, ["shared"]);
}

#[tokio::test]
async fn a_damaged_object_is_reported_and_kept() {
    let process = Process::new();
    for query in ["damaged", "intact"] {
        process.read("shop", query);
        process.log.flush().await.unwrap();
    }
    let path = process.object_paths().await.remove(0);
    let bytes = process
        .objects
        .get(&path)
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    for length in 0..bytes.len() {
        assert!(format::decode(&bytes[..length]).is_err(), "{length}");
    }
    process
        .objects
        .put(&path, bytes.slice(..20).into())
        .await
        .unwrap();

    let erased = process
        .log
        .mask_queries(&tenant("shop"), &erasure(SECRET_QUERY))
        .await;
    assert!(erased.unwrap_err().to_string().contains(path.as_ref()));
    let filter = EntryFilter::new(tenant("shop"), 10);
    let page = process.log.list(&filter, Vec::new()).await.unwrap();
    assert_eq!((page.entries.len(), page.unreadable_objects), (1, 1));
}
