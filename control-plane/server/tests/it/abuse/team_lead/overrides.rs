//! Tests the overrides and attribute rules that a team lead may change.

use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::scope::Scope;
use takt_model::attribute_rules::{HASH_SECRET_FIELD, RULES_FIELD};
use tonic::Code;

use super::{assert_rejected, bearer, call, policy, start_with_lead};

const CARDS: &str = r#"{"name":"card","action":"mask","detect":"card"}"#;
const USERS: &str = r#"{"name":"user","action":"hash","keys":["user"]}"#;

fn in_scope(scope: Scope) -> wire::Scope {
    wire::Scope { scope: Some(scope) }
}

pub(super) fn set(tenant: &str, values: &[(&str, &str)]) -> wire::ChangeOverridesRequest {
    let values = values.iter().map(|&(name, it)| (name.into(), it.into()));
    wire::ChangeOverridesRequest {
        scope: Some(in_scope(Scope::Tenant(tenant.into()))),
        set: values.collect(),
        ..wire::ChangeOverridesRequest::default()
    }
}

fn clear(name: &str) -> wire::ChangeOverridesRequest {
    wire::ChangeOverridesRequest {
        clear: vec![name.into()],
        ..set("mine", &[])
    }
}

fn set_rules(rules: &[&str]) -> wire::ReplaceAttributeRulesRequest {
    wire::ReplaceAttributeRulesRequest {
        change: None,
        scope: Some(in_scope(Scope::Tenant("mine".into()))),
        definitions: rules.iter().map(|&rule| rule.into()).collect(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_lead_changes_the_budget_and_the_attribute_rules() {
    let (node, lead) = start_with_lead().await;
    let budgets = [
        ("budget.amount", "200000000"),
        ("budget.received_bytes", "1GB"),
    ];
    assert_eq!(
        call(&node, &lead, &set("mine", &budgets)).await.code,
        Code::Ok
    );
    assert_eq!(
        call(&node, &lead, &clear("budget.amount")).await.code,
        Code::Ok
    );

    let changed: wire::ReplaceAttributeRulesResponse =
        call(&node, &lead, &set_rules(&[USERS])).await.read();
    assert!(changed.rules[0].set_by_lead);
    assert_rejected(&node, &lead, &set_rules(&["{}"]), "RULE_INVALID").await;
    assert_eq!(call(&node, &lead, &set_rules(&[])).await.code, Code::Ok);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_sees_only_the_past_limits_that_applied_to_their_tenant() {
    let (node, lead) = start_with_lead().await;
    let (rate, burst) = ("ingestion.rate_limit_bytes", "ingestion.burst_size_bytes");
    let defaults = wire::ChangeOverridesRequest {
        scope: Some(in_scope(Scope::Defaults(true))),
        ..set("", &[(rate, "1000"), (burst, "2000")])
    };
    for request in [
        defaults,
        set("mine", &[(rate, "3000")]),
        set("other", &[(rate, "4000")]),
    ] {
        assert_eq!(call(&node, &node.admin, &request).await.code, Code::Ok);
    }

    let past = wire::AtRequest {
        revision: node.log.local_state().revision.0,
        resources: vec![wire::Resource::Overrides.into()],
        ..wire::AtRequest::default()
    };
    let past = node
        .call(AdminMethod::LogAt, &bearer(&lead), &past.encode_to_vec())
        .await;
    let parts = past.read_all::<wire::AtResponse>();
    let mut shown = Vec::new();
    for thing in parts.into_iter().flat_map(|part| part.things) {
        let tenant = thing.subject.unwrap().tenant;
        let Some(wire::row::Row::Overrides(layer)) = thing.row.unwrap().row else {
            panic!("a resource of `{tenant}` is not a layer of overrides");
        };
        shown.extend(
            layer
                .values
                .into_keys()
                .map(|name| format!("{tenant}/{name}")),
        );
    }
    shown.sort();
    assert_eq!(shown, [format!("/{burst}"), format!("mine/{rate}")]);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_changes_no_other_override() {
    let (node, lead) = start_with_lead().await;
    let limit = ("ingestion.rate_limit_bytes", "1GB");
    let budget = ("budget.amount", "1");
    assert_eq!(
        call(&node, &node.admin, &set("mine", &[limit])).await.code,
        Code::Ok
    );

    let in_layer = |scope| wire::ChangeOverridesRequest {
        scope: Some(in_scope(scope)),
        ..set("", &[budget])
    };
    let budget_and_clear = wire::ChangeOverridesRequest {
        clear: vec![limit.0.into()],
        ..set("mine", &[budget])
    };
    for request in [
        set("mine", &[limit]),
        set("mine", &[budget, limit]),
        set("mine", &[(HASH_SECRET_FIELD, "known")]),
        clear(HASH_SECRET_FIELD),
        budget_and_clear,
        set("other", &[budget]),
        in_layer(Scope::Defaults(true)),
        in_layer(Scope::UserConfigurable("mine".into())),
    ] {
        assert_rejected(&node, &lead, &request, "NOT_ALLOWED").await;
    }
    assert_rejected(&node, &lead, &clear(RULES_FIELD), "OVERRIDE_MOVED").await;

    // Both would also remove the operator's limit.
    let scope = Some(in_scope(Scope::Tenant("mine".into())));
    let replace = wire::ReplaceOverridesRequest {
        scope: scope.clone(),
        ..wire::ReplaceOverridesRequest::default()
    };
    assert_rejected(&node, &lead, &replace, "NOT_ALLOWED").await;
    let roll_back = wire::RollbackOverridesRequest {
        scope,
        to_revision: 1,
        ..wire::RollbackOverridesRequest::default()
    };
    assert_rejected(&node, &lead, &roll_back, "NOT_ALLOWED").await;

    // Protobuf merges concatenated messages.
    for second in [set("other", &[]), set("mine", &[limit])] {
        let both = [
            set("mine", &[budget]).encode_to_vec(),
            second.encode_to_vec(),
        ]
        .concat();
        let method = AdminMethod::OverridesChangeOverrides;
        let answer = node.call(method, &bearer(&lead), &both).await;
        assert_eq!(answer.code, Code::PermissionDenied);
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_sees_the_rules_of_operators_and_cannot_weaken_them() {
    let (node, lead) = start_with_lead().await;
    let defaults = Some(in_scope(Scope::Defaults(true)));
    let set_defaults = wire::ReplaceAttributeRulesRequest {
        scope: defaults.clone(),
        ..set_rules(&[CARDS])
    };
    for request in [&set_defaults, &set_rules(&[USERS])] {
        assert_eq!(call(&node, &node.admin, request).await.code, Code::Ok);
    }
    let effective = async |scope| {
        let answer = call(&node, &lead, &wire::ListAttributeRulesRequest { scope }).await;
        let rules = answer.read::<wire::ListAttributeRulesResponse>().effective;
        Vec::from_iter(rules.into_iter().map(|rule| rule.definition))
    };
    assert_eq!(effective(defaults).await, [CARDS]);

    let mine = set_rules(&[]).scope;
    let exemption = wire::CreateExemptionRequest {
        change: None,
        scope: mine.clone(),
        name: "card".into(),
    };
    assert_rejected(&node, &lead, &set_defaults, "NOT_ALLOWED").await;
    assert_rejected(&node, &lead, &exemption, "NOT_ALLOWED").await;
    assert_rejected(&node, &lead, &set_rules(&[]), "RULE_PROTECTED").await;

    // A rule of the same name does not hide the default.
    let weakened = r#"{"name":"card","action":"mask","except_keys":["*"],"detect":"card"}"#;
    let changed = call(&node, &lead, &set_rules(&[weakened, USERS])).await;
    assert_eq!(changed.code, Code::Ok);
    assert_eq!(effective(mine.clone()).await, [CARDS, weakened, USERS]);

    assert_eq!(call(&node, &node.admin, &exemption).await.code, Code::Ok);
    assert_eq!(effective(mine).await, [weakened, USERS]);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_adds_no_rule_that_changes_a_key_of_a_selector() {
    let (node, lead) = start_with_lead().await;
    for (name, tenant, selector) in [
        ("own", "mine", r#"{ resource.team = "red" }"#),
        ("all", "*", r#"{ span:name = "payroll" }"#),
        ("neighbour", "other", r#"{ span.user = "ada" }"#),
    ] {
        let mut spec = policy(&["traces:read"], tenant);
        spec.realms[0].deny.push(selector.into());
        node.token(name, &spec).await;
    }
    let rule = |fields: &str| format!(r#"{{"name":"a",{fields}}}"#);

    for fields in [
        r#""action":"drop","keys":["team"]"#,
        r#""action":"truncate","keys":["t*"],"max_bytes":2"#,
        r#""action":"mask","keys":["span:name"]"#,
        r#""action":"drop","detect":"email""#,
        r#""action":"truncate","pattern":"team.+","max_bytes":4,"except_keys":["team","span:name"]"#,
        r#""action":"mask","pattern":"red","except_keys":["*"]"#,
    ] {
        assert_rejected(&node, &lead, &set_rules(&[&rule(fields)]), "NOT_ALLOWED").await;
    }
    let exempting = rule(r#""action":"mask","pattern":"red","except_keys":["team","span:name"]"#);
    let allowed = set_rules(&[CARDS, USERS, &exempting]);
    assert_eq!(call(&node, &lead, &allowed).await.code, Code::Ok);

    // The lead can keep an operator's rule.
    let dropping = rule(r#""action":"drop","keys":["team"]"#);
    let by_operator = set_rules(&[&dropping]);
    assert_eq!(call(&node, &node.admin, &by_operator).await.code, Code::Ok);
    let extended = set_rules(&[&dropping, CARDS]);
    assert_eq!(call(&node, &lead, &extended).await.code, Code::Ok);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_masks_no_value_for_which_a_selector_hides_a_span() {
    let (node, lead) = start_with_lead().await;
    let mut spec = policy(&["traces:read"], "mine");
    spec.realms[0].allow = vec![r#"{ resource.owner = "Ada Byron" }"#.into()];
    spec.realms[0].deny = vec![r#"{ span.user =~ ".*@board[.]example" }"#.into()];
    node.token("staff", &spec).await;

    let emails = r#"{"name":"email","action":"mask","detect":"email"}"#;
    assert_rejected(&node, &lead, &set_rules(&[emails]), "NOT_ALLOWED").await;
    let exempting = r#"{"name":"email","action":"mask","detect":"email","except_keys":["user"]}"#;
    let changed = call(&node, &lead, &set_rules(&[exempting])).await;
    assert_eq!(changed.code, Code::Ok);
    node.stop().await;
}
