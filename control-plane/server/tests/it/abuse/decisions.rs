//! Sampling decisions depend on whole traces, so a caller who sees only some of a tenant's spans cannot read them.

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;

use super::bearer;
use super::node::{Node, policy};

#[tokio::test(start_paused = true)]
async fn selectors_for_a_tenant_hide_its_sampling_decisions() {
    let node = Node::start().await;
    let restricted = wire::Realm {
        tenant: "mine".into(),
        allow: vec![r#"{ resource.team = "red" }"#.into()],
        ..wire::Realm::default()
    };
    for (name, scope, other_realm) in [
        ("one", "tenant:admin", "other"),
        ("all", "tenant:admin", "*"),
        ("sampling", "adaptive-traces:admin", "*"),
        ("reader", "control:read", "*"),
    ] {
        let mut spec = policy(&[scope, "traces:read"], other_realm);
        spec.realms.push(restricted.clone());
        let token = bearer(&node.token(name, &spec).await);
        for method in [
            AdminMethod::DecisionGetDecision,
            AdminMethod::DecisionGetDecisionCounts,
        ] {
            for (tenant, is_denied) in [("mine", true), ("other", false)] {
                let response = node.call(method, &token, &node.about(method, tenant)).await;
                assert_eq!(
                    response.code == Code::PermissionDenied,
                    is_denied,
                    "{name} {method:?} {tenant}: {response:?}"
                );
            }
        }
    }
    node.stop().await;
}
