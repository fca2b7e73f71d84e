//! Tests how the processes of a cluster divide the planning of compaction.

use std::collections::BTreeSet;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Cluster, TIMEOUT, eventually, settle, v1};

use super::{Fixture, NO_COMPACTION, SHORT_INTERVAL};
use crate::{AT_ONCE, FREQUENT_JOBS};

#[tokio::test(flavor = "multi_thread")]
async fn a_process_without_compaction_leaves_its_tenants_to_the_others() {
    let shared = format!("{AT_ONCE}multitenancy: {{ enabled: true }}\n");
    let fixture = Fixture::new(&format!("{shared}{FREQUENT_JOBS}")).await;
    let [a] = fixture.start(["a"]).await;
    let config = fixture.config.replace(FREQUENT_JOBS, NO_COMPACTION);
    let without_compaction = Cluster {
        more: &config,
        ..fixture.cluster(SHORT_INTERVAL)
    };
    let [b] = without_compaction.start(["b"]).await.unwrap();
    settle(&[&a, &b]).await.unwrap();

    let tenants = BTreeSet::from_iter((0..8).map(|number| format!("tenant-{number}")));
    for tenant in &tenants {
        a.admin().create_tenant(tenant).await.unwrap();
    }
    settle(&[&a, &b]).await.unwrap();
    for tenant in &tenants {
        let request = encode([service("shop", [span(1, 1)])]);
        let mut sender = a.sender().await.unwrap().with_tenant(tenant);
        sender.send(request.into()).await.unwrap();
    }

    let planned = eventually(TIMEOUT, || async {
        let listed = a.admin().call(v1::ListJobsRequest::default()).await?;
        let with_jobs = BTreeSet::from_iter(listed.jobs.into_iter().map(|job| job.tenant));
        ensure!(with_jobs == tenants, "only {with_jobs:?} have jobs");
        Ok(())
    });
    planned.await.unwrap();
}
