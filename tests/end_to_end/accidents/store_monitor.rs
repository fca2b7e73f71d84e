//! Tests the slow timers of the store's ownership checks on a simulated clock, without a server.

use std::sync::Arc;
use std::time::Duration;

use object_store::memory::InMemory;
use prometheus_client::registry::Registry;
use takt_kit::{Problems, SystemClock, Tasks};
use takt_log::LogDependencies;
use takt_reconcile::installation::{
    CHECK_INTERVAL, ControlStateSource, Settings, StoreLocation, StoreOwnershipChecker,
};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::directory;

/// Starts a process with an empty disk as `takt serve` does, and returns its problems.
async fn start(node: &str, dir: &TempDir, blocks: &StoreLocation, tasks: &Tasks) -> Problems {
    let settings = Settings {
        blocks: blocks.clone(),
        cluster: None,
        dir: dir.path().to_owned(),
        has_local_state: false,
        node: node.to_owned(),
        maintains_blocks: true,
        period: CHECK_INTERVAL,
    };
    let problems = Problems::default();
    let mut checker = StoreOwnershipChecker::new(settings, problems.clone(), Arc::new(SystemClock));

    let settings = takt_log::Settings::new(dir.path().to_owned());
    let restored = Box::pin(checker.restore_log(&settings)).await;
    restored.expect("the store is readable");
    let dependencies = LogDependencies::new(Arc::new(SystemClock));
    let mut registry = Registry::default();
    let log = Box::pin(takt_log::open(settings, dependencies, tasks, &mut registry)).await;

    let control = ControlStateSource::Replica {
        log: log.expect("the control log opens"),
        cluster_backup: None,
    };
    Box::pin(checker.start_monitor(control, tasks)).await;
    problems
}

#[tokio::test(start_paused = true)]
async fn a_new_process_does_not_restore_the_log_of_a_running_owner_and_the_owner_reports_it() {
    let (dir, other_dir, tasks) = (directory(), directory(), Tasks::default());
    let blocks = StoreLocation {
        store: Arc::new(InMemory::new()),
        prefix: "blocks".into(),
        directory: None,
        name: "blocks".to_owned(),
    };
    let summaries =
        |problems: &Problems| Vec::from_iter(problems.all().into_iter().map(|it| it.summary));
    let owner = start("owner", &dir, &blocks, &tasks).await;
    sleep(CHECK_INTERVAL).await;

    let other = start("other", &other_dir, &blocks, &tasks).await;
    sleep(Duration::from_secs(30)).await;

    let problem = "The store belongs to another installation";
    assert_eq!(summaries(&other), [problem]);
    let reported = summaries(&owner);
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert!(
        reported[0].starts_with(&format!("{problem} (reported by other")),
        "{reported:?}"
    );
}
