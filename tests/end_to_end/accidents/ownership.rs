//! Tests processes whose store is not their own, or not the one that they used before.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use takt_testkit::{TIMEOUT, Work, eventually, v1};

use super::{SPANS, attention, config, set_retention, start_with_spans};
use crate::cluster::{Fixture, complete_count, edit_config, finds, partial_count};
use crate::golden::restart;
use crate::maintenance::{TENANT, jobs, orders};
use crate::terminal::takt_with_config;
use crate::{directory, start};

/// Returns the contents of every file under `dir`.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("the directory is readable") {
        let path = entry.expect("the entry is readable").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let bytes = fs::read(&path).expect("the file is readable");
            found.insert(path, bytes);
        }
    }
    found
}

#[tokio::test]
async fn another_installation_deletes_nothing_until_it_takes_the_store_over() {
    let (dir, other_dir, store) = (directory(), directory(), directory());
    let take_over = |options: &[&str]| {
        takt_with_config(
            other_dir.path(),
            &[&["store", "take-over"], options].concat(),
        )
    };
    let mut owner = start_with_spans(&dir, store.path()).await;

    // A process without a control log would first watch the owner for 25 seconds. This one has a
    // log, but no record of its store, as after an upgrade.
    let mut other = start(&other_dir, "").await;
    other.stop().await.unwrap();
    fs::remove_file(other.data_path("control/store.json")).unwrap();
    let other = start(&other_dir, &config(store.path(), "")).await;
    other.admin().create_tenant(TENANT).await.unwrap();
    set_retention(&other, "1s").await;
    attention(&other, "belongs to another installation", true).await;
    assert!(other.log().contains("belongs to another installation"));
    let findings = takt_with_config(other_dir.path(), &["doctor"]).unwrap_err();
    assert!(findings.contains("takt store take-over"), "{findings}");

    // The owner reads the reports of other processes at its start, and then every 30 seconds.
    restart(&mut owner, &config(store.path(), "")).await;
    attention(&owner, "reported by", true).await;

    jobs::submit_redaction(&other, r#"{ span.order = "order-number-0" }"#).await;
    other.settle_for(Work::Settings).await.unwrap();
    let plan = take_over(&["--dry-run"]).unwrap();
    assert!(plan.contains("Redaction job"), "{plan}");
    let error = take_over(&[]).unwrap_err();
    assert!(error.contains("stop it first"), "{error}");

    owner.stop().await.unwrap();
    let owner_record = || fs::read(store.path().join("@owner.json")).unwrap();
    let before = owner_record();
    let expired = eventually(TIMEOUT, || async {
        let plan = take_over(&["--dry-run"]).unwrap();
        ensure!(plan.contains("A retention of 1 second deletes"), "{plan}");
        Ok(())
    });
    expired.await.expect("the block becomes a second old");
    assert_eq!(owner_record(), before, "a dry run changes nothing");
    assert_eq!(complete_count(&other, "").await, SPANS);

    let output = take_over(&[]).unwrap();
    let old_backup = store.path().join("@control.backup.before-takeover-1");
    let mode = fs::metadata(&old_backup)
        .expect(&output)
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600, "a backup has secrets");
    // After an admin change, the process checks the store without waiting for its next period.
    other.admin().create_tenant("new").await.unwrap();
    attention(&other, "another installation", false).await;
    finds(&other, "", 0).await;

    owner.run().await.unwrap();
    attention(&owner, "The store belongs to another installation\"", true).await;
}

#[tokio::test]
async fn with_a_changed_prefix_results_are_partial_and_new_spans_wait_in_the_journal() {
    let (dir, store, wrong_store) = (directory(), directory(), directory());
    let mut server = start_with_spans(&dir, store.path()).await;

    restart(&mut server, &config(wrong_store.path(), "")).await;
    attention(&server, "not the one that this process used before", true).await;
    server.send(orders(3..4)).await.unwrap();
    server.settle().await.unwrap();
    assert_eq!(partial_count(&server, "may be missing").await, 2);

    restart(&mut server, &config(store.path(), "")).await;
    assert_eq!(files(wrong_store.path()), BTreeMap::new());
    assert_eq!(complete_count(&server, "").await, SPANS + 2);
}

#[tokio::test]
async fn a_read_only_process_answers_queries_and_leaves_the_store_as_it_is() {
    let (dir, reader_dir, store) = (directory(), directory(), directory());
    let mut owner = start_with_spans(&dir, store.path()).await;
    owner.stop().await.unwrap();
    let before = files(store.path());

    let mut reader = start(&reader_dir, &config(store.path(), ", read_only: true")).await;
    reader.admin().create_tenant(TENANT).await.unwrap();
    set_retention(&reader, "1s").await;
    assert_eq!(complete_count(&reader, "").await, SPANS);

    let redaction = v1::RedactTracesRequest {
        tenant: TENANT.to_owned(),
        query: "{ status = error }".to_owned(),
        ..Default::default()
    };
    let convert = ["block", "convert", "--to", "vparquet4"];
    for error in [
        format!("{:#}", reader.send(orders(3..4)).await.unwrap_err()),
        reader.admin().call(redaction).await.unwrap_err().message,
        takt_with_config(reader_dir.path(), &convert).unwrap_err(),
    ] {
        assert!(error.contains("storage.read_only"), "{error}");
    }

    reader.stop().await.unwrap();
    assert!(files(store.path()) == before, "the store has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_whose_storage_differs_from_its_clusters_does_not_start() {
    let fixture = Fixture::new("").await;
    let [mut production] = fixture.start(["production"]).await;

    for (node, right, wrong, advice) in [
        (
            "staging",
            "prefix: blocks",
            "prefix: staging",
            "its own `cluster.prefix`",
        ),
        (
            "typo",
            "cluster: {",
            "cluster: { prefix: typo,",
            "correct `cluster.prefix`",
        ),
    ] {
        let (mut server, _) = fixture.cluster("").prepare(node, None).unwrap();
        edit_config(&server, right, wrong);
        let error = server.run().await.unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
        let findings = takt_with_config(&fixture.dir.path().join(node), &["doctor"]).unwrap_err();
        assert!(findings.contains(advice), "{findings}");
    }
    let response = production
        .admin()
        .call(v1::ListNodesRequest::default())
        .await;
    let nodes = response.unwrap().nodes.into_iter().map(|it| it.node);
    assert_eq!(Vec::from_iter(nodes), ["production"]);

    // The cluster reads the reports of other processes at its start, and then every 30 seconds.
    production.stop().await.unwrap();
    production.run().await.unwrap();
    for node in ["staging", "typo"] {
        attention(&production, &format!("reported by {node}"), true).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_cluster_that_starts_as_a_single_process_returns_partial_results() {
    let fixture = Fixture::new("").await;
    let dir = fixture.dir.path().join("only");
    let store_status = || takt_with_config(&dir, &["store", "status"]).unwrap();
    let (mut server, _) = fixture.cluster("").prepare("only", None).unwrap();
    // With any other ID, a single process rejects the cluster's control log.
    edit_config(&server, "control: {", "control: { node_id: 1,");
    server.run().await.unwrap();
    let backed_up = eventually(TIMEOUT, || async {
        let status = store_status();
        ensure!(status.contains("includes revision"), "{status}");
        Ok(())
    });
    backed_up.await.expect("the cluster owns its store");

    server.kill().unwrap();
    edit_config(&server, "\ncluster:", "\n# cluster:");
    edit_config(&server, "\ncontrol:", "\n# control:");
    server.run().await.unwrap();

    attention(&server, "a cluster that did not stop cleanly", true).await;
    let status = store_status();
    assert!(status.contains("did not stop cleanly"), "{status}");
    partial_count(&server, "may be missing").await;
}
