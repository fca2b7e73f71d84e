//! The scope `rules:write` gives access to the rules of its tenants, and to nothing else.

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;
use wire::scope::Scope;

use super::node::{Node, policy};
use super::{bearer, session};

const REPLACE: AdminMethod = AdminMethod::RuleGroupReplaceRuleGroups;
const LIST: AdminMethod = AdminMethod::RuleGroupListRuleGroups;

const GROUP: &str = r#"{"name":"shop","rules":[{"alert":"Errors","expr":"{ } | rate() > 1"}]}"#;

#[tokio::test(start_paused = true)]
async fn rules_write_sets_reads_and_deletes_the_tenants_own_groups() {
    let node = Node::start().await;
    let writer = writer(&node, "mine").await;
    let request = replace(own("mine"));
    let changed: wire::ReplaceRuleGroupsResponse =
        node.call(REPLACE, &writer, &request).await.read();
    assert_eq!(changed.groups[0].definition, GROUP);

    let request = list(scope(Scope::Tenant("mine".into())));
    let read: wire::ListRuleGroupsResponse = node.call(LIST, &writer, &request).await.read();
    assert_eq!(read.groups, []);
    assert_eq!(read.effective, changed.groups);

    let delete = async |dry_run| {
        let request = wire::DeleteRuleGroupRequest {
            change: Some(wire::Change {
                dry_run,
                if_match: Some(changed.groups[0].version),
                ..wire::Change::default()
            }),
            scope: Some(own("mine")),
            name: "shop".into(),
        };
        let method = AdminMethod::RuleGroupDeleteRuleGroup;
        let answer = node.call(method, &writer, &request.encode_to_vec()).await;
        answer
            .read::<wire::DeleteRuleGroupResponse>()
            .outcome
            .unwrap()
    };
    let preview = delete(true).await;
    assert!(preview.warnings[0].contains("`Errors`"), "{preview:?}");
    assert_eq!(delete(false).await.sentences, preview.sentences);

    let read: wire::ListRuleGroupsResponse = node.call(LIST, &writer, &request).await.read();
    assert_eq!(read.effective, []);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_write_does_not_reach_other_scopes_or_tenants() {
    let node = Node::start().await;
    let writer = writer(&node, "mine").await;
    for (method, request) in [
        (REPLACE, replace(own("other"))),
        (REPLACE, replace(scope(Scope::Tenant("mine".into())))),
        (REPLACE, replace(scope(Scope::Defaults(true)))),
        (LIST, list(own("other"))),
        (LIST, list(scope(Scope::Defaults(true)))),
    ] {
        let answer = node.unchanged(node.call(method, &writer, &request)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{method:?} {answer:?}");
        node.recorded(method, Code::PermissionDenied, "NOT_ALLOWED")
            .await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_write_learns_what_has_replaced_the_old_override() {
    let node = Node::start().await;
    let writer = writer(&node, "mine").await;
    for (name, reason) in [
        ("rules.groups", "OVERRIDE_MOVED"),
        ("ingestion.rate_limit_bytes", "NOT_ALLOWED"),
    ] {
        let set = wire::ChangeOverridesRequest {
            scope: Some(own("mine")),
            set: [(name.to_owned(), "1".to_owned())].into(),
            ..wire::ChangeOverridesRequest::default()
        };
        let clear = wire::ChangeOverridesRequest {
            scope: Some(own("mine")),
            clear: vec![name.to_owned()],
            ..wire::ChangeOverridesRequest::default()
        };
        let replace = wire::ReplaceOverridesRequest {
            scope: Some(own("mine")),
            fields: set.set.clone(),
            ..wire::ReplaceOverridesRequest::default()
        };
        for (method, request) in [
            (AdminMethod::OverridesChangeOverrides, set.encode_to_vec()),
            (AdminMethod::OverridesChangeOverrides, clear.encode_to_vec()),
            (
                AdminMethod::OverridesReplaceOverrides,
                replace.encode_to_vec(),
            ),
        ] {
            let answer = node.unchanged(node.call(method, &writer, &request)).await;
            assert_eq!(answer.reason, reason, "{method:?} {name}");
        }
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_write_for_every_tenant_allows_no_other_method() {
    let node = Node::start().await;
    let writer = writer(&node, "*").await;
    let request = replace(own("other"));
    assert_eq!(node.call(REPLACE, &writer, &request).await.code, Code::Ok);
    let allowed = [
        LIST,
        AdminMethod::RuleGroupGetRuleGroup,
        AdminMethod::AttentionGetAttention,
        AdminMethod::SessionWhoAmI,
    ];
    for &method in AdminMethod::ALL {
        if allowed.contains(&method) || session::OPEN.contains(&method) {
            continue;
        }
        let request = node.about(method, "mine");
        let answer = node.unchanged(node.call(method, &writer, &request)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{method:?} {answer:?}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_cannot_be_changed_with_rules_read_or_with_selectors() {
    let node = Node::start().await;
    // A rule's results would reveal the spans that the selector hides.
    let mut restricted = policy(&["rules:write"], "mine");
    restricted.realms[0].allow = vec![r#"{ resource.team = "red" }"#.into()];
    let mut with_wildcard = policy(&["rules:write"], "*");
    with_wildcard.realms.push(restricted.realms[0].clone());
    let request = replace(own("mine"));
    for (name, spec) in [
        ("wildcard", with_wildcard),
        ("restricted", restricted),
        ("reader", policy(&["rules:read"], "mine")),
    ] {
        let token = bearer(&node.token(name, &spec).await);
        let answer = node.unchanged(node.call(REPLACE, &token, &request)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{name} {answer:?}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lists_for_all_tenants_omit_a_tenant_with_hidden_spans() {
    let node = Node::start().await;
    let mut restricted = policy(&["tenant:admin"], "mine");
    restricted.realms[0].allow = vec![r#"{ resource.team = "red" }"#.into()];
    let mut spec = policy(&["tenant:admin"], "*");
    spec.realms.extend(restricted.realms);
    let token = bearer(&node.token("wildcard", &spec).await);

    let traffic = node
        .call(AdminMethod::TrafficListTraffic, &token, &[])
        .await;
    let tenants = traffic.read::<wire::ListTrafficResponse>().tenants;
    let names = Vec::from_iter(tenants.into_iter().map(|it| it.tenant));
    assert_eq!(names, ["other"]);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn selectors_for_the_default_tenant_leave_the_roles_for_all_other_tenants() {
    let node = Node::start().await;
    // The guard evaluates a role for all tenants against this tenant's name.
    let mut restricted = policy(&["tenant:admin"], "single-tenant");
    restricted.realms[0].allow = vec![r#"{ resource.team = "red" }"#.into()];
    let mut spec = policy(&["tenant:admin"], "*");
    spec.realms.extend(restricted.realms);
    let token = bearer(&node.token("wildcard", &spec).await);

    let listed = node.call(AdminMethod::TenantListTenants, &token, &[]).await;
    assert_eq!(listed.code, Code::Ok, "{listed:?}");
    let caller = node.call(AdminMethod::SessionWhoAmI, &token, &[]).await;
    let caller: wire::WhoAmIResponse = caller.read();
    let of_all = &caller.tenants[0];
    assert_eq!(of_all.tenant, "");
    assert!(
        of_all.may.iter().any(|it| it == "rules:write"),
        "{of_all:?}"
    );
    node.stop().await;
}

/// Returns the `authorization` header of a new token with the scope `rules:write`.
async fn writer(node: &Node, tenant: &str) -> String {
    bearer(&node.token("rules", &policy(&["rules:write"], tenant)).await)
}

fn scope(scope: Scope) -> wire::Scope {
    wire::Scope { scope: Some(scope) }
}

fn own(tenant: &str) -> wire::Scope {
    scope(Scope::UserConfigurable(tenant.into()))
}

fn replace(scope: wire::Scope) -> Vec<u8> {
    let request = wire::ReplaceRuleGroupsRequest {
        scope: Some(scope),
        definitions: vec![GROUP.into()],
        ..wire::ReplaceRuleGroupsRequest::default()
    };
    request.encode_to_vec()
}

fn list(scope: wire::Scope) -> Vec<u8> {
    wire::ListRuleGroupsRequest { scope: Some(scope) }.encode_to_vec()
}
