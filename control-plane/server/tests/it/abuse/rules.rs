//! The scope `rules:write` gives access to the rules of its tenants, and to nothing else.

use prost::Message as _;
use takt_wire::methods::AdminMethod;
use takt_wire::takt::admin::v1 as wire;
use tonic::Code;
use wire::scope::Scope;

use super::node::{Node, policy};
use super::{bearer, session};

const CHANGE: AdminMethod = AdminMethod::OverridesChangeOverrides;
const GET: AdminMethod = AdminMethod::OverridesGetOverrides;

const RULES: (&str, &str) = (
    "rules.groups",
    r#"[{"name":"shop","rules":[{"alert":"Errors","expr":"{ } | rate() > 1"}]}]"#,
);
/// Another override that a tenant's admin may set.
const PROCESSORS: (&str, &str) = ("metrics_generator.processors", "span-metrics");

#[tokio::test(start_paused = true)]
async fn rules_write_sets_reads_and_clears_rules_without_seeing_other_overrides() {
    let node = Node::start().await;
    let writer = writer(&node, "mine").await;
    let admin = bearer(&node.tenant_admin);
    let request = change(own("mine"), &[PROCESSORS], &[]);
    assert_eq!(node.call(CHANGE, &admin, &request).await.code, Code::Ok);

    let request = change(own("mine"), &[RULES], &[]);
    let changed: wire::ChangeOverridesResponse = node.call(CHANGE, &writer, &request).await.read();
    assert_eq!(field_names(changed.overrides), [RULES.0]);
    let request = get(own("mine"));
    let read: wire::GetOverridesResponse = node.call(GET, &writer, &request).await.read();
    assert_eq!(field_names(read.overrides), [RULES.0]);
    assert_eq!(read.effective.len(), 1, "{:?}", read.effective);
    assert!(read.effective[0].value.contains("Errors"));
    let read: wire::GetOverridesResponse = node.call(GET, &admin, &request).await.read();
    assert_eq!(field_names(read.overrides), [PROCESSORS.0, RULES.0]);

    let clear = change(own("mine"), &[], &[RULES.0]);
    assert_eq!(node.call(CHANGE, &writer, &clear).await.code, Code::Ok);
    let read: wire::GetOverridesResponse = node.call(GET, &admin, &request).await.read();
    assert_eq!(field_names(read.overrides), [PROCESSORS.0]);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_write_does_not_reach_other_fields_layers_or_tenants() {
    let node = Node::start().await;
    let writer = writer(&node, "mine").await;
    let replace = wire::ReplaceOverridesRequest {
        scope: Some(own("mine")),
        fields: [(RULES.0.to_owned(), RULES.1.to_owned())].into(),
        ..wire::ReplaceOverridesRequest::default()
    };
    let rollback = wire::RollbackOverridesRequest {
        scope: Some(own("mine")),
        ..wire::RollbackOverridesRequest::default()
    };
    let operators_layer = scope(Scope::Tenant("mine".into()));
    for (method, request) in [
        (CHANGE, change(own("mine"), &[RULES, PROCESSORS], &[])),
        (CHANGE, change(own("mine"), &[RULES], &[PROCESSORS.0])),
        (CHANGE, change(own("other"), &[RULES], &[])),
        (CHANGE, change(operators_layer, &[RULES], &[])),
        (CHANGE, change(scope(Scope::Defaults(true)), &[RULES], &[])),
        (GET, get(own("other"))),
        (GET, get(scope(Scope::Defaults(true)))),
        (
            AdminMethod::OverridesReplaceOverrides,
            replace.encode_to_vec(),
        ),
        (
            AdminMethod::OverridesRollbackOverrides,
            rollback.encode_to_vec(),
        ),
    ] {
        let answer = node.unchanged(node.call(method, &writer, &request)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{method:?} {answer:?}");
        node.recorded(method, Code::PermissionDenied, "NOT_ALLOWED")
            .await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rules_write_for_every_tenant_allows_no_other_method() {
    let node = Node::start().await;
    let writer = writer(&node, "*").await;
    let request = change(own("other"), &[RULES], &[]);
    assert_eq!(node.call(CHANGE, &writer, &request).await.code, Code::Ok);
    let allowed = [
        GET,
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
    let request = change(own("mine"), &[RULES], &[]);
    for (name, spec) in [
        ("wildcard", with_wildcard),
        ("restricted", restricted),
        ("reader", policy(&["rules:read"], "mine")),
    ] {
        let token = bearer(&node.token(name, &spec).await);
        let answer = node.unchanged(node.call(CHANGE, &token, &request)).await;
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

fn change(scope: wire::Scope, set: &[(&str, &str)], clear: &[&str]) -> Vec<u8> {
    let set = set.iter().map(|&(name, value)| (name.into(), value.into()));
    let request = wire::ChangeOverridesRequest {
        change: None,
        scope: Some(scope),
        set: set.collect(),
        clear: clear.iter().map(|&name| name.into()).collect(),
    };
    request.encode_to_vec()
}

fn get(scope: wire::Scope) -> Vec<u8> {
    wire::GetOverridesRequest { scope: Some(scope) }.encode_to_vec()
}

fn field_names(overrides: Option<wire::Overrides>) -> Vec<String> {
    overrides.unwrap().fields.into_keys().collect()
}
