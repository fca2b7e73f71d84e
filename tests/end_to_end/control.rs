//! Tests that changes in the control plane reach the data plane's view when both run in one process.

use std::path::Path;
use std::sync::Arc;

use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::v1::Heartbeat;
use takt_domain::{Command, CommandId, tenants};
use takt_follower::{FollowerHandle, UnknownTenantPolicy};
use takt_kit::{SystemClock, Tasks};
use takt_log::{LogHandle, Proposal};
use takt_model::{Limits, Revision, TenantId};
use takt_server::ControlServices;
use takt_testkit::TIMEOUT;
use takt_views::Views;
use uuid::Uuid;

#[tokio::test(flavor = "multi_thread")]
async fn a_change_reaches_the_view_and_survives_a_restart_of_both_planes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path()).await;
    assert!(node.following.wait_until_connected(TIMEOUT).await);
    let tenant = TenantId::new("a").unwrap();
    node.propose(1, create(&tenant)).await;
    node.propose(2, suspend(&tenant)).await;
    node.reached(2).await;
    assert!(
        node.following
            .view()
            .load()
            .ensure_tenant_may_write(&tenant)
            .is_err()
    );
    node.stop().await;

    let node = Node::start(dir.path()).await;
    assert!(
        node.following
            .view()
            .load()
            .ensure_tenant_may_write(&tenant)
            .is_err(),
        "known before the control plane has said anything"
    );
    assert!(node.following.wait_until_connected(TIMEOUT).await);
    node.reached(2).await;
    let resume = tenants::Command::Resume {
        tenant: tenant.clone(),
        if_match: None,
    };
    node.propose(3, resume).await;
    node.reached(3).await;
    assert!(
        node.following
            .view()
            .load()
            .ensure_tenant_may_write(&tenant)
            .is_ok()
    );
    node.stop().await;
}

struct Node {
    log: LogHandle,
    following: FollowerHandle,
    tasks: Tasks,
}

impl Node {
    async fn start(dir: &Path) -> Self {
        let tasks = Tasks::default();
        let clock = Arc::new(SystemClock);
        let mut registry = Registry::default();
        let settings = takt_log::Settings::new(dir.join("log"));
        let log = takt_log::open(
            settings,
            takt_log::LogDependencies::new(clock.clone()),
            &tasks,
            &mut registry,
        )
        .await
        .unwrap();
        let views = Views::start(
            log.clone(),
            takt_views::Settings::default(),
            &tasks,
            &mut registry,
        )
        .await
        .unwrap();
        let services = ControlServices::new(log.clone(), views, clock.clone(), Limits::default());
        let settings = takt_follower::Settings {
            dir: dir.join("view"),
            base: Limits::default(),
            unknown: UnknownTenantPolicy::Accept,
            default_block_format: takt_model::BlockFormat::Native,
            heartbeat: Heartbeat::default(),
        };
        let sources = vec![services.subscription_service()];
        let following =
            takt_follower::start_follower(settings, sources, clock, &tasks, &mut registry).unwrap();
        Self {
            log,
            following,
            tasks,
        }
    }

    async fn propose(&self, number: u128, command: tenants::Command) {
        let proposal = Proposal {
            id: CommandId(Uuid::from_u128(number)),
            actor: "test".into(),
            fingerprint: None,
            command: Command::Tenant(command),
            dry_run: false,
        };
        self.log.propose(proposal).await.unwrap();
    }

    async fn reached(&self, revision: u64) {
        let reached = self.following.wait_for_revision(Revision(revision));
        assert!(tokio::time::timeout(TIMEOUT, reached).await.unwrap());
    }

    async fn stop(self) {
        drop(self.log);
        self.tasks.stop();
        assert_eq!(self.tasks.drain(TIMEOUT).await, [""; 0]);
    }
}

fn create(tenant: &TenantId) -> tenants::Command {
    tenants::Command::create(tenant.clone())
}

fn suspend(tenant: &TenantId) -> tenants::Command {
    tenants::Command::Suspend {
        tenant: tenant.clone(),
        reason: "unpaid".into(),
        if_match: None,
    }
}
