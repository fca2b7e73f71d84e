//! Tests the restore of a cluster's control plane from a backup.
//!
//! Each restore first watches the bucket for 20 seconds, to make sure that no leader is running.

use anyhow::ensure;
use serde_json::Value;
use takt_testkit::{Cluster, Server, TIMEOUT, eventually, settle, v1};

use super::{Fixture, complete_count, run_together};
use crate::accidents::{attention, wait_for_log};
use crate::maintenance::orders;
use crate::terminal::takt_with_config;
use crate::{ctl, directory};

async fn tenants(server: &Server) -> Vec<String> {
    let response = server.admin().call(v1::ListTenantsRequest::default()).await;
    let tenants = response.expect("the tenants are listed").tenants;
    tenants.into_iter().map(|it| it.tenant).collect()
}

/// Returns the feature level that the cluster has recorded in its bucket.
async fn recorded_level(fixture: &Fixture) -> Value {
    let objects = fixture.bucket.objects_with_suffix("/blocks.json").await;
    let record: Value = serde_json::from_slice(&objects[0]).expect("the record is JSON");
    record["level"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_control_plane_is_restored_from_the_bucket_when_all_disks_are_gone() {
    let fixture = Fixture::new("").await;
    let cluster = fixture.cluster(", restore_after: 20s");
    let [mut a] = cluster.start(["a"]).await.unwrap();
    a.admin().create_tenant("shop").await.unwrap();
    a.send(orders(0..2)).await.unwrap();
    a.stop().await.unwrap();

    // One new process restores the backup, and the other joins it.
    let [b, c] = cluster.start(["b", "c"]).await.unwrap();
    settle(&[&b, &c]).await.unwrap();
    assert_eq!(tenants(&b).await, ["shop"]);
    assert_eq!(complete_count(&b, "").await, 4);
    attention(&b, "restored from its backup", true).await;

    // The old process gives up its control log, and joins too.
    b.admin().create_tenant("later").await.unwrap();
    a.run().await.unwrap();
    assert_eq!(tenants(&a).await, ["later", "shop"]);

    // A second process with the name of a member is rejected.
    let other_dir = directory();
    let duplicate = Cluster {
        dir: other_dir.path(),
        ..cluster
    };
    let error = duplicate.start(["b"]).await.unwrap_err();
    assert!(
        error.to_string().contains("its own `control.node`"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for the leader's heartbeat twice; run by `make test-all`"]
async fn a_stopped_cluster_restores_a_manual_backup() {
    let fixture = Fixture::new("").await;
    let [mut a, mut b] = fixture.start(["a", "b"]).await;
    let dir_of_a = fixture.dir.path().join("a");
    let backup = fixture.dir.path().join("control.backup");
    let backup = backup.to_str().unwrap();

    a.admin().create_tenant("shop").await.unwrap();
    settle(&[&a, &b]).await.unwrap();
    ctl(&a, &["log", "backup", "--to", backup]);
    a.admin().create_tenant("later").await.unwrap();
    a.send(orders(0..2)).await.unwrap();
    b.send(orders(2..4)).await.unwrap();
    settle(&[&a, &b]).await.unwrap();

    let restore = ["ctl", "log", "restore", "--from", backup];
    let error = takt_with_config(&dir_of_a, &restore).unwrap_err();
    assert!(error.contains("the cluster is running"), "{error}");

    // An older release can start only after the restore has reset the feature level.
    let recorded = eventually(TIMEOUT, || async {
        ensure!(recorded_level(&fixture).await == takt_log::LEVEL);
        Ok(())
    });
    recorded.await.unwrap();

    // The output says how to undo the restore.
    b.stop().await.unwrap();
    a.stop().await.unwrap();
    let output = takt_with_config(&dir_of_a, &restore).unwrap();
    for part in ["`--from s3://", "/takt-cluster/control/1/backup`"] {
        assert!(output.contains(part), "{output}");
    }
    assert_eq!(recorded_level(&fixture).await, 0);

    run_together([&mut a, &mut b]).await;
    settle(&[&a, &b]).await.unwrap();
    for server in [&a, &b] {
        assert!(server.data_path("control/control.generation-1").exists());
        assert_eq!(tenants(server).await, ["shop"]);
        assert_eq!(complete_count(server, "").await, 8);
    }

    // Deletions are paused until the operator confirms the restore.
    wait_for_log(&a, "lacks changes that its backup has").await;
    takt_with_config(&dir_of_a, &["store", "take-over"]).unwrap();
    wait_for_log(&a, "resolved: The control log lacks").await;
}
