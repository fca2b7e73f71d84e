//! Tests the deletion of a tenant with a grace period.

use anyhow::ensure;
use takt_testkit::{TIMEOUT, Work, eventually, v1};

use super::{TENANT, block_totals, jobs, orders, start_with_jobs, store};
use crate::cluster::complete_count;
use crate::terminal::takt_with_config;
use crate::{complaint, ctl, directory};

#[tokio::test]
async fn a_tenant_is_purged_only_after_its_grace_period() {
    let dir = directory();
    let server = start_with_jobs(&dir).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    store(&server, orders(0..2)).await;
    ctl(
        &server,
        &["tenant", "suspend", TENANT, "--reason", "unpaid"],
    );

    let error = complaint(
        &server,
        &["tenant", "delete", TENANT, "--grace-period", "7"],
    );
    assert!(error.contains("--grace-period"), "{error}");
    ctl(
        &server,
        &["tenant", "delete", TENANT, "--grace-period", "7d"],
    );
    server.settle_for(Work::Jobs).await.unwrap();
    assert_eq!(jobs::tenant_state(&server).await, v1::TenantState::Deleting);
    assert_eq!(block_totals(&server).blocks, 1);
    let purge = server.admin().jobs("tenant_purge").await.unwrap().remove(0);
    let error = complaint(&server, &["job", "cancel", &purge.job]);
    assert!(error.contains("grace period"), "{error}");

    // The command reads the settings that the server saves in the background.
    let described = eventually(TIMEOUT, || async {
        let effects = takt_with_config(dir.path(), &["store", "take-over", "--dry-run"]).unwrap();
        ensure!(effects.contains("until its grace period ends"), "{effects}");
        Ok(())
    });
    described.await.unwrap();

    ctl(&server, &["tenant", "undelete", TENANT]);
    server.settle().await.unwrap();
    assert_eq!(
        jobs::tenant_state(&server).await,
        v1::TenantState::Suspended
    );
    assert_eq!(complete_count(&server, "").await, 4);

    ctl(
        &server,
        &["tenant", "delete", TENANT, "--grace-period", "1s"],
    );
    let purged = eventually(TIMEOUT, || async {
        let state = jobs::tenant_state(&server).await;
        ensure!(state == v1::TenantState::Deleted, "{state:?}");
        Ok(())
    });
    purged.await.unwrap();
    assert_eq!(block_totals(&server).blocks, 0);
}
