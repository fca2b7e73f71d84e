//! Tests that a mark in a proto is all that a new field or event needs during an upgrade.

use takt_control_wire::levels::LevelMark;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::TenantStatus;
use takt_domain::nodes::{self, NodeInfo, NodeName, Role, Zone};
use takt_model::TenantId;
use tonic::Status;
use tonic_types::StatusExt as _;

use super::{Build, Node, THIS_BUILD, ask, cluster_of, create, eventually};

const NEXT_LEVEL: u32 = takt_log::LEVEL + 1;

/// A future release in which a field of a request and an event are new. No code of Takt checks either.
const NEXT_BUILD: Build = Build {
    level: NEXT_LEVEL,
    marks: &[
        LevelMark {
            name: "takt.admin.v1.DeleteTenantRequest.grace_period_ns",
            value: None,
            level: NEXT_LEVEL,
        },
        LevelMark {
            name: "takt.control.log.v1.Event.tenant_suspended",
            value: None,
            level: NEXT_LEVEL,
        },
    ],
};

#[tokio::test(start_paused = true)]
async fn a_new_field_is_rejected_until_the_last_old_member_is_gone() {
    let nodes = cluster_with_a_tenant(&[NEXT_BUILD, NEXT_BUILD, THIS_BUILD]).await;

    // The old member forwards the request unchecked, so the leader has to reject it.
    for node in &nodes {
        let error = delete(node, 1).await.unwrap_err();
        assert_eq!(reason(&error), "CONTROL_LEVEL");
        assert!(error.message().contains("`grace_period_ns`"), "{error}");
    }
    assert_eq!(status(&nodes[0]).await, TenantStatus::Active);

    let remove = wire::RemoveMemberRequest { node: 3 };
    nodes[0].cluster().remove_member(remove).await.unwrap();
    wait_for_next_level(&nodes[1]).await;
    delete(&nodes[1], 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_field_is_not_forwarded_to_an_old_leader() {
    let nodes = cluster_with_a_tenant(&[THIS_BUILD, NEXT_BUILD, NEXT_BUILD]).await;

    let error = delete(&nodes[1], 1).await.unwrap_err();
    assert_eq!(reason(&error), "CONTROL_LEVEL");
    assert_eq!(status(&nodes[0]).await, TenantStatus::Active);

    delete(&nodes[1], 0).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_event_is_not_written_while_an_old_member_remains() {
    let nodes = cluster_with_a_tenant(&[NEXT_BUILD, NEXT_BUILD, THIS_BUILD]).await;

    for node in &nodes {
        let suspend = wire::SuspendTenantRequest {
            tenant: "a".into(),
            ..wire::SuspendTenantRequest::default()
        };
        let error = node.tenants().suspend_tenant(suspend).await.unwrap_err();
        assert_eq!(reason(&error), "CONTROL_LEVEL");
    }
    assert_eq!(status(&nodes[0]).await, TenantStatus::Active);
}

#[tokio::test(start_paused = true)]
async fn an_old_node_outside_the_control_plane_is_named() {
    let nodes = cluster_with_a_tenant(&[NEXT_BUILD, NEXT_BUILD]).await;
    wait_for_next_level(&nodes[1]).await;
    let start_distributor = async |feature_level| {
        let join = nodes::Command::Join {
            node: NodeName::new("edge").unwrap(),
            incarnation: u64::from(feature_level),
            profile: NodeInfo {
                roles: [Role::Distributor].into(),
                zone: Zone::new("a").unwrap(),
                build: "test".into(),
                feature_level,
                address: "localhost:9095".into(),
            },
        };
        ask(&nodes[0].log, join).await;
        nodes[1].log.read_state().await.unwrap();
    };

    start_distributor(THIS_BUILD.level).await;
    let error = delete(&nodes[1], 1).await.unwrap_err();
    assert_eq!(reason(&error), "MEMBER_LEVEL");
    assert!(error.message().contains("`edge` is too old"), "{error}");
    let needs = crate::needs(&nodes[1].routes).await;
    assert_eq!(needs, ["Node edge is too old for this cluster"]);

    start_distributor(NEXT_LEVEL).await;
    assert_eq!(crate::needs(&nodes[1].routes).await, [""; 0]);
    delete(&nodes[1], 1).await.unwrap();
}

async fn cluster_with_a_tenant(builds: &[Build]) -> Vec<Node> {
    let nodes = cluster_of(builds).await;
    nodes[0].tenants().create_tenant(create("a")).await.unwrap();
    nodes
}

async fn wait_for_next_level(node: &Node) {
    let level = || node.log.local_state().cluster.level;
    eventually("the next level", async || level() == NEXT_LEVEL).await;
}

async fn delete(node: &Node, grace_period_ns: u64) -> Result<(), Status> {
    let request = wire::DeleteTenantRequest {
        tenant: "a".into(),
        grace_period_ns,
        ..wire::DeleteTenantRequest::default()
    };
    node.tenants().delete_tenant(request).await.map(drop)
}

async fn status(node: &Node) -> TenantStatus {
    let state = node.log.read_state().await.unwrap();
    state.tenants[&TenantId::new("a").unwrap()].status.clone()
}

fn reason(error: &Status) -> String {
    error.get_details_error_info().unwrap().reason
}
