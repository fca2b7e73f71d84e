//! Tests what a process keeps in memory about its reads.

use std::time::Duration;

use futures::FutureExt as _;
use takt_kit::{Problems, StoreAccessLevel};
use takt_query_log::{EntryFilter, RULER, ReadApi, ReadOutcome};
use tokio::time::{advance, timeout};

use crate::{Process, caller, search, tenant};

#[tokio::test]
async fn only_an_auditor_of_its_tenant_cancels_a_read() {
    let process = Process::new();
    let recorder = process.log.recorder();
    let read = process.begin("shop", search("{ }"));
    read.byte_counter().add(70);
    assert_eq!(recorder.running(&tenant("shop"))[0].bytes_read, 70);
    assert_eq!(recorder.running(&tenant("bank")), []);

    assert_eq!(recorder.cancel(&tenant("bank"), read.id(), "eve"), None);
    assert_eq!(read.cancelled().now_or_never(), None);
    assert!(recorder.cancel(&tenant("shop"), read.id(), "bob").is_some());
    assert_eq!(read.cancelled().now_or_never(), Some(()));
    drop(read);

    let [entry] = &process.entries("shop").await[..] else {
        panic!("the read must have one entry");
    };
    assert_eq!(entry.outcome, ReadOutcome::Cancelled);
    assert_eq!(
        (entry.message.as_str(), entry.bytes_read),
        ("cancelled by bob", 70)
    );
    assert_eq!(recorder.running(&tenant("shop")), []);
}

#[tokio::test]
async fn evaluations_of_a_rule_are_summed_and_listed_only_on_request() {
    let process = Process::new();
    let recorder = process.log.recorder();
    let shop = [tenant("shop")];
    for _ in 0..60 {
        let read = recorder.begin(&caller(RULER), ReadApi::Rule, &shop, search("{ } | rate()"));
        read.byte_counter().add(10);
        read.finish(ReadOutcome::Succeeded, "");
    }
    process.read("shop", "{ }");
    process.log.flush_at_shutdown().await;

    assert_eq!(process.queries("shop").await, ["{ }"]);
    let mut filter = EntryFilter::new(tenant("shop"), 10);
    filter.include_rules = true;
    let entries = process.peer().list_all(filter).await;
    let sums = Vec::from_iter(entries.iter().map(|it| (it.count, it.bytes_read)));
    assert_eq!(sums, [(1, 0), (60, 600)]);
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_drops_and_counts_the_oldest_entries() {
    let process = Process::new();
    let access = process.store.access();
    access.set(StoreAccessLevel::ReadOnly("the store is down".to_owned()));
    process.read("bank", "the oldest entry");
    let padding = "x".repeat(8000);
    for number in 0..3000 {
        process.read("shop", &format!("{number} {padding}"));
    }

    let problems = Problems::default();
    let mut writer = Box::pin(process.log.clone().run_writer(problems.clone()));
    timeout(Duration::from_mins(2), &mut writer)
        .await
        .unwrap_err();
    let lost = process.log.recorder().lost_entries();
    assert!((900..1200).contains(&lost), "{lost}");
    assert_eq!(problems.local_problems().len(), 1);

    access.set(StoreAccessLevel::Owner);
    timeout(Duration::from_mins(2), &mut writer)
        .await
        .unwrap_err();
    assert_eq!(problems.local_problems(), []);
    let stored = process.peer().queries("shop").await;
    assert_eq!(stored.len() as u64, 3000 - lost);
    assert!(stored[0].starts_with("2999 "));
    assert_eq!(process.peer().queries("bank").await, ["the oldest entry"]);
}

#[tokio::test(start_paused = true)]
async fn the_slowest_queries_stay_until_they_are_old() {
    let process = Process::new();
    let run = async |seconds| {
        let read = process.begin("shop", search("{ }"));
        advance(Duration::from_secs(seconds)).await;
        read.finish(ReadOutcome::Succeeded, "");
    };
    let listed = || Vec::from_iter(process.log.recorder().slowest().iter().map(|it| it.seconds));

    for seconds in [3, 12, 1, 7, 5, 2, 11, 4, 9, 6, 10, 8] {
        run(seconds).await;
    }
    assert_eq!(listed(), [12., 11., 10., 9., 8., 7., 6., 5., 4., 3.]);

    advance(Duration::from_mins(5)).await;
    assert!(listed().is_empty());
    run(1).await;
    assert_eq!(listed(), [1.]);
}
