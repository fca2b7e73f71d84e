//! Tests of command IDs that are reused by another caller or for another command.

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;

use super::bearer;
use super::node::{Node, frame};

/// A version 8 UUID, like the control plane's internal command IDs. A client's random ID can have that version by
/// chance.
const ID: &str = "6d0f6a8e-4b5f-8a55-9d0e-0a3c3f0f8a11";

#[tokio::test(start_paused = true)]
async fn an_id_that_is_taken_answers_nobody_else_and_nothing_else() {
    let node = Node::start().await;
    let create = wire::CreateTenantRequest {
        change: named(ID),
        tenant: "third".into(),
        ..wire::CreateTenantRequest::default()
    };
    let created = node.ask(AdminMethod::TenantCreateTenant, &create).await;
    assert_eq!(created.code, Code::Ok, "{created:?}");

    // The admin of another tenant reuses the ID.
    let theirs = wire::ChangeOverridesRequest {
        change: named(ID),
        scope: Some(wire::Scope {
            scope: Some(wire::scope::Scope::UserConfigurable("mine".into())),
        }),
        ..wire::ChangeOverridesRequest::default()
    };
    let theirs = theirs.encode_to_vec();
    let method = AdminMethod::OverridesChangeOverrides;
    let own = bearer(&node.tenant_admin);
    let refused = node.unchanged(node.call(method, &own, &theirs)).await;
    assert_eq!(refused.reason, "COMMAND_ID_REUSED", "{refused:?}");
    node.recorded(method, Code::InvalidArgument, "COMMAND_ID_REUSED")
        .await;

    // The same caller reuses the ID for a different request.
    let delete = wire::DeleteTokenRequest {
        change: named(ID),
        name: "viewer".into(),
    };
    let delete = node.ask(AdminMethod::TokenDeleteToken, &delete);
    let refused = node.unchanged(delete).await;
    assert_eq!(refused.reason, "COMMAND_ID_REUSED", "{refused:?}");

    let again = node.ask(AdminMethod::TenantCreateTenant, &create);
    let again = node.unchanged(again).await;
    let outcome = again.read::<wire::CreateTenantResponse>().outcome.unwrap();
    assert!(outcome.repeated);
    assert_eq!(outcome.events.len(), 1);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn nobody_takes_the_ids_of_the_control_plane_itself() {
    let node = Node::start().await;
    // An ID in the form that is reserved for the reconciler's own commands.
    let create = wire::CreateTenantRequest {
        change: named("7265636f-6e63-8000-8000-000000000009"),
        tenant: "third".into(),
        ..wire::CreateTenantRequest::default()
    };
    let refused = node.ask(AdminMethod::TenantCreateTenant, &create);
    let refused = node.unchanged(refused).await;
    assert_eq!(refused.reason, "COMMAND_ID_INVALID", "{refused:?}");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_was_only_tried_can_be_asked_too() {
    let node = Node::start().await;
    let method = AdminMethod::TokenDeleteToken;
    let tried = wire::DeleteTokenRequest {
        change: Some(wire::Change {
            dry_run: true,
            ..wire::Change::default()
        }),
        name: "viewer".into(),
    };
    let answer = node.unchanged(node.ask(method, &tried)).await;
    assert_eq!(answer.code, Code::Ok);
    node.recorded(method, Code::Ok, "DRY_RUN").await;

    // Appending a second message to the request body does not hide the dry run from the record.
    let two = [frame(&tried.encode_to_vec()), frame(&[])].concat();
    let authorization = format!("Bearer {}", node.admin);
    let hidden = node.unchanged(node.send(method, &authorization, two)).await;
    assert_eq!(hidden.reason, "REQUEST_MALFORMED");
    node.stop().await;
}

fn named(id: &str) -> Option<wire::Change> {
    Some(wire::Change {
        command_id: id.into(),
        ..wire::Change::default()
    })
}
