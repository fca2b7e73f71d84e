//! Tests the entries that a process has not stored when it crashes.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_lifecycle::Holder as _;
use takt_query_log::{Erasure, format};

use crate::stamps::{SECRET_QUERY, redact};
use crate::{Process, file_on, tenant};

fn crash_and_restart(process: Process) -> Process {
    Process::start(process.objects, process.clock, process.disk)
}

#[tokio::test]
async fn a_restarted_process_stores_its_saved_entries_once() {
    let process = Process::new();
    process.read("shop", "stored");
    process.read("shop", "also stored");
    process.unstored.save().await.unwrap();
    process.log.flush().await.unwrap();
    let process = crash_and_restart(process);
    process.read("shop", "waiting");
    process.unstored.save().await.unwrap();

    let process = crash_and_restart(process);
    process.log.flush_at_shutdown().await;

    let queries = process.peer().queries("shop").await;
    assert_eq!(queries, ["waiting", "also stored", "stored"]);
    assert!(!file_on(&process.disk).exists());
}

#[tokio::test]
async fn a_redaction_reaches_the_file_of_a_running_or_stopped_process() {
    for is_running in [true, false] {
        let mut process = Process::new();
        process.read("shop", SECRET_QUERY);
        process.unstored.save().await.unwrap();

        if is_running {
            let erasure = Arc::new(Erasure::new(SECRET_QUERY, BTreeSet::new(), None));
            process
                .unstored
                .erase(&tenant("shop"), &erasure)
                .await
                .unwrap();
        } else {
            redact(&process.peer()).await;
            process = crash_and_restart(process);
            process.log.flush().await.unwrap();
        }

        let saved = format::decode(&std::fs::read(file_on(&process.disk)).unwrap()).unwrap();
        assert!(saved[0].request.query.contains("[masked]"), "{saved:?}");
        assert!(!process.stored_text().await.contains("secret"));
    }
}
