//! Tests that every method of the control plane rejects callers without permission. The methods come from the API
//! definition, so a new method is tested automatically.
#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests stop at the first surprise"
)]

mod decisions;
mod ids;
mod ledger;
mod licences;
mod node;
mod rules;
mod secrets;
mod session;
mod stock;
mod streams;
mod team_lead;
mod tokens;
mod traffic;

use std::time::Duration;

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_server::auth::{MAX_REQUEST_BYTES, TokenSecret, generate_secret};
use tonic::Code;

use node::{Node, policy};
use stock::Asked;

#[tokio::test(start_paused = true)]
async fn nobody_gets_in_without_a_token_that_opens_something() {
    let node = Node::start().await;
    let unknown = generate_secret().unwrap().reveal().to_owned();
    let revoked = node.token("revoked", &policy(&["admin"], "*")).await;
    node.revoke("revoked").await;
    let brief = node
        .token_until("brief", Some(Duration::from_secs(60)))
        .await;
    let switched_off = node.token("off", &policy(&["admin"], "*")).await;
    node.switch_off("off").await;
    let deleted = node.token("gone", &policy(&["admin"], "*")).await;
    node.delete_policy("gone").await;
    node.clock.advance(Duration::from_secs(61));
    let cases = [
        ("", "CREDENTIALS_MISSING"),
        ("Bearer nonsense", "CREDENTIALS_MALFORMED"),
        ("Bearer a.b.c", "JWT_MALFORMED"),
        (&bearer(&unknown), "TOKEN_UNKNOWN"),
        (&bearer(&revoked), "TOKEN_REVOKED"),
        (&bearer(&brief), "TOKEN_EXPIRED"),
        (&bearer(&switched_off), "POLICY_INACTIVE"),
        (&bearer(&deleted), "TOKEN_UNKNOWN"),
        (
            &bearer(&format!("other:{}", node.tenant_admin)),
            "TENANT_OUT_OF_REALM",
        ),
    ];
    let asking = AdminMethod::ALL.iter();
    for method in asking.filter(|method| !session::OPEN.contains(method)) {
        for (authorization, reason) in cases {
            let answer = node.unchanged(node.call(*method, authorization, &[])).await;
            let why = format!("{} with {reason}", method.path());
            assert_eq!(answer.code, Code::Unauthenticated, "{why}");
            assert_eq!(answer.reason, "UNAUTHENTICATED", "nothing is told: {why}");
            node.recorded(*method, Code::Unauthenticated, reason).await;
        }
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn who_is_known_gets_no_further_than_allowed() {
    let node = Node::start().await;
    let spans = node
        .token("spans", &policy(&["traces:read", "traces:write"], "*"))
        .await;
    let mut denied = 0;
    let asking = AdminMethod::ALL.iter();
    let is_for_all = |method: &AdminMethod| {
        let of_each = [
            AdminMethod::AttentionGetAttention,
            AdminMethod::SessionWhoAmI,
        ];
        session::OPEN.contains(method) || of_each.contains(method)
    };
    for method in asking.filter(|method| !is_for_all(method)) {
        let other = node.about(*method, "other");
        let mut cases = vec![(&spans, Vec::new())];
        // These lists show each caller only its own tenants, or data that is the same for all tenants.
        let of_all = [
            AdminMethod::TenantListTenants,
            AdminMethod::TrafficListTraffic,
            AdminMethod::CostListCosts,
            AdminMethod::OverridesListOverrideFields,
            AdminMethod::PolicyListPolicyTypes,
        ];
        if !of_all.contains(method) {
            cases.push((&node.tenant_admin, other));
        }
        if method.mutates() {
            cases.push((&node.viewer, Vec::new()));
        }
        if !is_for_nodes(*method) {
            cases.push((&node.node, Vec::new()));
        }
        for (token, message) in cases {
            let answer = node
                .unchanged(node.call(*method, &bearer(token), &message))
                .await;
            assert_eq!(
                answer.code,
                Code::PermissionDenied,
                "{} {}",
                method.path(),
                answer.reason
            );
            node.recorded(*method, Code::PermissionDenied, "NOT_ALLOWED")
                .await;
            denied += 1;
        }
    }
    assert!(denied >= 3 * AdminMethod::ALL.len(), "{denied} calls");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_is_not_a_request_is_refused_as_such() {
    let node = Node::start().await;
    let admin = bearer(&node.admin);
    // An unterminated varint, invalid UTF-8, a deprecated protobuf group, and a length beyond the end.
    let garbage: [&[u8]; 4] = [
        &[0xff; 32],
        &[0x0a, 0x02, 0xc3, 0x28],
        &[0x0b],
        &[0x12, 0x7f],
    ];
    for method in AdminMethod::ALL
        .iter()
        .filter(|method| !node.streams(**method))
    {
        let path = method.path();
        // Auditors have rights only in tenants, and garbage names no tenant.
        if path.contains(".QueryService/") {
            let answer = node.call(*method, &admin, garbage[0]).await;
            assert_eq!(answer.code, Code::PermissionDenied, "{path}");
            continue;
        }
        for bytes in garbage {
            // Skip bytes that happen to be a valid request for this method.
            if node.decodes(*method, bytes) {
                continue;
            }
            let answer = node.unchanged(node.call(*method, &admin, bytes)).await;
            // Skip methods that this router does not serve, because it never decodes their requests.
            if answer.code == Code::Unimplemented {
                continue;
            }
            assert_eq!(
                (answer.code, answer.reason.as_str()),
                (Code::InvalidArgument, "REQUEST_MALFORMED"),
                "{path}"
            );
            node.recorded(*method, Code::InvalidArgument, "REQUEST_MALFORMED")
                .await;
        }
        let broken = node
            .unchanged(node.send(*method, &admin, vec![0, 0, 0, 0, 9, 1]))
            .await;
        let refused = [Code::Unimplemented, Code::InvalidArgument];
        assert!(refused.contains(&broken.code), "{path} {broken:?}");
        let packed = node
            .unchanged(node.send(*method, &admin, vec![1, 0, 0, 0, 0]))
            .await;
        assert!(refused.contains(&packed.code), "{path} {packed:?}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_is_too_large_is_refused_before_it_is_read() {
    let node = Node::start().await;
    let large = vec![0; MAX_REQUEST_BYTES];
    for method in AdminMethod::ALL
        .iter()
        .filter(|method| !node.streams(**method))
    {
        let answer = node
            .unchanged(node.call(*method, &bearer(&node.admin), &large))
            .await;
        assert_eq!(answer.code, Code::ResourceExhausted, "{}", method.path());
        node.recorded(*method, Code::ResourceExhausted, "REQUEST_TOO_LARGE")
            .await;
        if session::OPEN.contains(method) {
            continue;
        }
        let stranger = node.call(*method, "", &large).await;
        assert_eq!(stranger.code, Code::Unauthenticated, "{}", method.path());
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_change_of_something_else_than_was_seen_is_refused() {
    let node = Node::start().await;
    let stock = node.stock().await;
    for method in AdminMethod::ALL.iter().filter(|method| method.mutates()) {
        let path = method.path();
        let (message, code, reason) = match stock::asked(*method, &stock) {
            Asked::Mismatched(message) => (message, Code::FailedPrecondition, "VERSION_MISMATCH"),
            Asked::Unfit(message) => (message, Code::InvalidArgument, "IF_MATCH_UNFIT"),
            Asked::Never => {
                assert!(!node.takes_versions(*method), "{path} takes a version");
                continue;
            }
        };
        let answer = node
            .unchanged(node.call(*method, &bearer(&node.admin), &message))
            .await;
        assert_eq!(
            (answer.code, answer.reason.as_str()),
            (code, reason),
            "{path} {answer:?}"
        );
        node.recorded(*method, code, reason).await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_tenants_admin_is_master_of_that_tenant_and_no_other() {
    let node = Node::start().await;
    let own = bearer(&node.tenant_admin);
    let method = AdminMethod::OverridesGetOverrides;
    let ask = async |tenant| {
        node.call(method, &own, &node.about(method, tenant))
            .await
            .code
    };
    assert_eq!(ask("mine").await, Code::Ok);
    assert_eq!(ask("other").await, Code::PermissionDenied);
    assert_eq!(
        ask("").await,
        Code::PermissionDenied,
        "the defaults are everybody's"
    );
    assert_eq!(ask("mi ne").await, Code::PermissionDenied);
    // If a message names two tenants, the last one counts, both for authorisation and in the handler.
    let mut both = node.about(method, "mine");
    both.extend(node.about(method, "other"));
    let answer = node.call(method, &own, &both).await;
    assert_eq!(answer.code, Code::PermissionDenied);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_tenants_admin_does_not_lift_the_limits_of_that_tenant() {
    use wire::scope::Scope;
    let node = Node::start().await;
    let own = bearer(&node.tenant_admin);
    let in_scope = |scope: Scope| Some(wire::Scope { scope: Some(scope) });
    let itself = |tenant: &str| in_scope(Scope::UserConfigurable(tenant.into()));
    let set = |scope: Option<wire::Scope>, name: &str, value: &str| {
        let request = wire::ChangeOverridesRequest {
            scope,
            set: [(name.to_owned(), value.to_owned())].into(),
            ..wire::ChangeOverridesRequest::default()
        };
        request.encode_to_vec()
    };
    let (limit, processors) = ("ingestion.rate_limit_bytes", "metrics_generator.processors");
    let by_operator = set(in_scope(Scope::Tenant("mine".into())), limit, "1GB");
    // If a message has two scopes, the last one counts, both for authorisation and in the handler.
    let mut disguised = set(itself("mine"), limit, "1GB");
    disguised.extend(&by_operator);
    let change = AdminMethod::OverridesChangeOverrides;
    // An admin of every tenant still has no permissions for the installation.
    let of_all = node
        .token("helpdesk", &policy(&["tenant:admin"], "*"))
        .await;
    let of_all = bearer(&of_all);
    for scope in [Scope::Tenant("mine".into()), Scope::Defaults(true)] {
        let message = set(in_scope(scope), limit, "1GB");
        let answer = node.unchanged(node.call(change, &of_all, &message)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{answer:?}");
    }
    let message = set(itself("other"), processors, "span-metrics");
    assert_eq!(node.call(change, &of_all, &message).await.code, Code::Ok);
    // Generated metrics would reveal spans that the caller must not see.
    let mut partial = policy(&["tenant:admin"], "*");
    partial.realms[0].allow = vec!["{ resource.team = \"red\" }".into()];
    let partial = bearer(&node.token("partial", &partial).await);
    let answer = node.unchanged(node.call(change, &partial, &message)).await;
    assert_eq!(answer.code, Code::PermissionDenied, "{answer:?}");
    let listed = node
        .call(AdminMethod::TenantListTenants, &of_all, &[])
        .await;
    let listed = listed.read::<wire::ListTenantsResponse>().tenants;
    assert!(
        listed.iter().any(|tenant| tenant.tenant == "mine"),
        "{listed:?}"
    );
    for message in [
        by_operator,
        disguised,
        set(in_scope(Scope::Defaults(true)), limit, "1GB"),
        set(itself("other"), processors, "span-metrics"),
    ] {
        let answer = node.unchanged(node.call(change, &own, &message)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{answer:?}");
    }
    let tried = node.refusals(4).await.into_iter();
    let tried: Vec<String> = tried.map(|refusal| refusal.tenant).collect();
    assert_eq!(tried, ["other", "", "mine", "mine"]);
    for method in [
        AdminMethod::OverridesReplaceOverrides,
        AdminMethod::OverridesRollbackOverrides,
    ] {
        let message = node.about(method, "mine");
        let answer = node.unchanged(node.call(method, &own, &message)).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{answer:?}");
    }
    let message = set(itself("mine"), limit, "1GB");
    let answer = node.unchanged(node.call(change, &own, &message)).await;
    assert_eq!(answer.reason, "OVERRIDE_NOT_USER_CONFIGURABLE");

    let message = set(itself("mine"), processors, "span-metrics");
    assert_eq!(node.call(change, &own, &message).await.code, Code::Ok);
    let get = wire::GetOverridesRequest {
        scope: itself("mine"),
    };
    let method = AdminMethod::OverridesGetOverrides;
    let answer = node.call(method, &own, &get.encode_to_vec()).await;
    let layer = answer.read::<wire::GetOverridesResponse>().overrides;
    assert_eq!(layer.unwrap().fields[processors], "span-metrics");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_tenants_admin_lists_that_tenant_and_no_other() {
    let node = Node::start().await;
    let method = AdminMethod::TenantListTenants;
    let list = async |token: &str, request: wire::ListTenantsRequest| {
        let request = request.encode_to_vec();
        let answer = node.call(method, &bearer(token), &request).await;
        let list = answer.read::<wire::ListTenantsResponse>();
        assert_eq!(list.next_page_token, "");
        let names = list.tenants.into_iter().map(|tenant| tenant.tenant);
        names.collect::<Vec<String>>()
    };
    let all = wire::ListTenantsRequest::default();
    let theirs = wire::ListTenantsRequest {
        prefix: "o".into(),
        ..all.clone()
    };
    let one = wire::ListTenantsRequest {
        page_size: 1,
        ..all.clone()
    };
    assert_eq!(list(&node.viewer, all.clone()).await, ["mine", "other"]);
    assert_eq!(list(&node.tenant_admin, all).await, ["mine"]);
    assert_eq!(list(&node.tenant_admin, one).await, ["mine"]);
    assert!(list(&node.tenant_admin, theirs).await.is_empty());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_policy_ends_where_its_networks_end() {
    let node = Node::start().await;
    let mut spec = policy(&["control:read"], "*");
    spec.networks = vec!["10.0.0.0/8".into()];
    let token = bearer(&node.token("inside", &spec).await);
    let method = AdminMethod::StatusGetStatus;
    for (address, code) in [
        (Some("10.1.2.3"), Code::Ok),
        (Some("::ffff:10.1.2.3"), Code::Ok),
        (Some("192.168.0.1"), Code::Unauthenticated),
        (None, Code::Unauthenticated),
    ] {
        let answer = node.call_from(method, &token, address, None).await;
        assert_eq!(answer.code, code, "{address:?}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_certificate_is_somebody_if_it_is_configured() {
    let node = Node::start().await;
    let method = AdminMethod::StatusGetStatus;
    let call = async |name: &str| {
        node.call_from(method, "", Some("10.0.0.1"), Some(name))
            .await
            .code
    };
    assert_eq!(call("spiffe://takt/node/7").await, Code::Ok);
    assert_eq!(call("spiffe://other/node/7").await, Code::Unauthenticated);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_secret_is_told_once_and_nowhere_else() {
    let node = Node::start().await;
    let mut request = wire::CreateTokenRequest {
        change: Some(wire::Change {
            command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".into(),
            dry_run: true,
            ..wire::Change::default()
        }),
        name: "fresh".into(),
        policy: "viewer".into(),
        ..wire::CreateTokenRequest::default()
    };
    let tried = node.create_token(request.clone()).await;
    assert_eq!(tried.secret, "", "nothing is made on a dry run");
    request.change.as_mut().unwrap().dry_run = false;
    let first = node.create_token(request.clone()).await;
    assert!(TokenSecret::parse(&first.secret).is_some());
    let kept = format!("{:?}", node.log.local_state());
    assert!(!kept.contains(&first.secret));
    assert!(kept.contains(&first.token.unwrap().prefix));

    let opens = async |secret: &str| {
        let method = AdminMethod::StatusGetStatus;
        node.call(method, &bearer(secret), &[]).await.code
    };
    let again = node.create_token(request.clone()).await;
    assert!(again.outcome.unwrap().repeated);
    assert_eq!(opens(&again.secret).await, Code::Ok);
    assert_eq!(opens(&first.secret).await, Code::Unauthenticated);
    node.clock.advance(Duration::from_secs(600));
    let late = node.create_token(request).await;
    let (late_id, id) = (late.token.unwrap().id, again.token.unwrap().id);
    assert_eq!((late.secret.as_str(), late_id), ("", id));
    assert_eq!(opens(&again.secret).await, Code::Ok);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_was_done_and_refused_can_be_asked() {
    let node = Node::start().await;
    let by_admin = wire::ListEntriesRequest {
        actor: "admin".into(),
        resources: vec![wire::Resource::Token.into()],
        ..wire::ListEntriesRequest::default()
    };
    let entries = node.entries(by_admin.clone()).await;
    assert_eq!(entries.len(), 3, "one for each token");
    let entry = &entries[0];
    assert_eq!(
        (entry.principal.as_str(), entry.address.as_str()),
        ("admin", "127.0.0.1")
    );
    assert_eq!((entry.events.len(), entry.at), (1, node::NOW.0));
    for (change, count) in [
        (
            wire::ListEntriesRequest {
                actor: "nobody".into(),
                ..by_admin.clone()
            },
            0,
        ),
        (
            wire::ListEntriesRequest {
                actor: "admin@127.0.0.1".into(),
                ..by_admin.clone()
            },
            3,
        ),
        (
            wire::ListEntriesRequest {
                from: Some(node::NOW.0 + 1),
                ..by_admin.clone()
            },
            0,
        ),
        (
            wire::ListEntriesRequest {
                to: Some(node::NOW.0),
                ..by_admin.clone()
            },
            0,
        ),
        (
            wire::ListEntriesRequest {
                resources: vec![wire::Resource::Tenant.into()],
                tenant: "mine".into(),
                ..by_admin.clone()
            },
            1,
        ),
    ] {
        assert_eq!(
            node.entries(change.clone()).await.len(),
            count,
            "{change:?}"
        );
    }
    let unknown = wire::ListEntriesRequest {
        resources: vec![1000],
        ..by_admin
    };
    let answer = node.ask(AdminMethod::AuditListEntries, &unknown).await;
    assert_eq!(
        (answer.code, answer.reason.as_str()),
        (Code::InvalidArgument, "RESOURCE_UNKNOWN")
    );
    node.stop().await;
}

fn bearer(token: &str) -> String {
    format!("Bearer {token}")
}

/// Returns whether a caller with the node role may call `method`.
fn is_for_nodes(method: AdminMethod) -> bool {
    let path = method.path();
    let read = [
        "/takt.admin.v1.RingService/",
        "/takt.admin.v1.JobService/",
        "/takt.admin.v1.StatusService/",
    ];
    path.starts_with("/takt.control.v1.")
        || (!method.mutates() && read.iter().any(|service| path.starts_with(service)))
}
