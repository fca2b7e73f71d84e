//! Tests that an undo needs the rights of the reverse change, and what a lead's history shows.

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::admin::v1::scope::Scope;
use tonic::Code;

use super::overrides::set;
use super::{Node, assert_rejected, call, policy, start_with_lead};

const BUDGET: (&str, &str) = ("budget.amount", "5");
const LIMIT: (&str, &str) = ("ingestion.rate_limit_bytes", "1GB");

/// Sends a request that must succeed, and returns the request that undoes it.
async fn change(
    node: &Node,
    token: &str,
    request: &impl takt_control_wire::methods::MethodRequest,
) -> wire::UndoChangeRequest {
    let answer = call(node, token, request).await;
    assert_eq!(answer.code, Code::Ok, "{answer:?}");
    undo_newest(node)
}

fn undo_newest(node: &Node) -> wire::UndoChangeRequest {
    wire::UndoChangeRequest {
        change: None,
        revision: node.log.local_state().revision.0,
    }
}

fn preview(request: &wire::UndoChangeRequest) -> wire::UndoChangeRequest {
    wire::UndoChangeRequest {
        change: Some(wire::Change {
            dry_run: true,
            ..wire::Change::default()
        }),
        revision: request.revision,
    }
}

fn set_rules(rules: &[&str]) -> wire::ReplaceAttributeRulesRequest {
    let scope = Some(Scope::Tenant("mine".into()));
    wire::ReplaceAttributeRulesRequest {
        change: None,
        scope: Some(wire::Scope { scope }),
        definitions: rules.iter().map(|&rule| rule.into()).collect(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_caller_undoes_only_what_it_could_change_back_itself() {
    let (node, lead) = start_with_lead().await;
    let operator = policy(&["control:operate"], "*");
    let operator = node.token("operator", &operator).await;

    let both = change(&node, &node.admin, &set("mine", &[BUDGET, LIMIT])).await;
    for token in [&lead, &node.viewer, &node.tenant_admin] {
        assert_rejected(&node, token, &both, "NOT_ALLOWED").await;
        assert_rejected(&node, token, &preview(&both), "NOT_ALLOWED").await;
    }
    change(&node, &operator, &both).await;

    let of_other = change(&node, &node.admin, &set("other", &[BUDGET])).await;
    assert_rejected(&node, &lead, &of_other, "NOT_ALLOWED").await;
    let own = change(&node, &node.admin, &set("mine", &[BUDGET])).await;
    change(&node, &lead, &own).await;

    node.switch_off("node").await;
    assert_rejected(&node, &operator, &undo_newest(&node), "NOT_ALLOWED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_cannot_unmask_an_operators_rule_and_keeps_a_restored_one() {
    let (node, lead) = start_with_lead().await;
    let cards = r#"{"name":"card","action":"mask","detect":"card"}"#;

    let by_operator = change(&node, &node.admin, &set_rules(&[cards])).await;
    assert_rejected(&node, &lead, &by_operator, "RULE_PROTECTED").await;
    change(&node, &node.admin, &by_operator).await;

    let by_lead = change(&node, &lead, &set_rules(&[cards])).await;
    let deletion = change(&node, &node.admin, &set_rules(&[])).await;
    change(&node, &node.admin, &deletion).await;
    change(&node, &lead, &by_lead).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_an_operator_undoes_a_change_of_a_rules_owner() {
    let (node, lead) = start_with_lead().await;
    let cards = r#"{"name":"card","action":"mask","detect":"card"}"#;
    change(&node, &lead, &set_rules(&[cards])).await;
    let same = wire::UpdateAttributeRuleRequest {
        change: None,
        scope: set_rules(&[]).scope,
        definition: cards.into(),
    };
    let takeover = change(&node, &node.admin, &same).await;

    assert_rejected(&node, &lead, &takeover, "RULE_PROTECTED").await;
    let previewed = call(&node, &lead, &preview(&takeover)).await;
    assert_eq!(previewed.reason, "RULE_PROTECTED");
    let handback = change(&node, &node.admin, &takeover).await;
    assert_rejected(&node, &lead, &handback, "UNDO_IMPOSSIBLE").await;

    let request = wire::ListHistoryRequest {
        tenant: "mine".into(),
        ..wire::ListHistoryRequest::default()
    };
    let history: wire::ListHistoryResponse = call(&node, &lead, &request).await.read();
    for (index, owner) in ["is a team lead's", "is an operator's"].iter().enumerate() {
        let sentence = &history.entries[index].sentences[0];
        assert!(sentence.contains(*owner), "{sentence}");
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_sees_who_ended_a_token_but_nothing_of_another_tenant_with_its_name() {
    let (node, lead) = start_with_lead().await;
    node.token("sender", &policy(&["traces:write"], "mine"))
        .await;
    node.revoke("sender").await;
    let own = undo_newest(&node);
    node.delete_policy("sender").await;
    node.token("sender", &policy(&["traces:write"], "other"))
        .await;
    node.revoke("sender").await;
    let of_other = undo_newest(&node);

    let request = wire::ListHistoryRequest {
        tenant: "mine".into(),
        ..wire::ListHistoryRequest::default()
    };
    let history: wire::ListHistoryResponse = call(&node, &lead, &request).await.read();
    let deletions = ["Token sender is deleted", "Access policy sender is deleted"];
    assert_eq!(history.entries[0].sentences, deletions);
    let revocation = &history.entries[1];
    assert_eq!(revocation.revision, own.revision);
    assert_eq!(revocation.principal, "admin");

    let response: wire::UndoChangeResponse = call(&node, &lead, &preview(&own)).await.read();
    assert_eq!(response.undo, revocation.undo);
    let undo = response.undo.unwrap();
    assert_eq!(undo.status(), wire::UndoStatus::Impossible);
    assert!(undo.remedy.contains("new token"), "{undo:?}");

    assert_rejected(&node, &lead, &own, "UNDO_IMPOSSIBLE").await;
    assert_rejected(&node, &lead, &preview(&of_other), "NOT_ALLOWED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_tenants_history_shows_a_redaction_only_to_those_who_may_read_jobs() {
    let (node, lead) = start_with_lead().await;
    let redact = wire::RedactTracesRequest {
        tenant: "mine".into(),
        trace_ids: vec!["01".repeat(16)],
        ..wire::RedactTracesRequest::default()
    };
    change(&node, &node.admin, &redact).await;

    let request = wire::ListHistoryRequest {
        tenant: "mine".into(),
        resources: vec![wire::Resource::Job.into()],
        ..wire::ListHistoryRequest::default()
    };
    let of_admin: wire::ListHistoryResponse = call(&node, &node.admin, &request).await.read();
    assert_eq!(of_admin.entries.len(), 1);
    let of_lead: wire::ListHistoryResponse = call(&node, &lead, &request).await.read();
    assert_eq!(of_lead.entries, []);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_retried_undo_returns_its_first_result() {
    let (node, lead) = start_with_lead().await;
    let mut undo = change(&node, &lead, &set("mine", &[BUDGET])).await;
    undo.change = Some(wire::Change {
        command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".into(),
        ..wire::Change::default()
    });
    let first = change(&node, &lead, &undo).await.revision;
    change(&node, &lead, &set("mine", &[(BUDGET.0, "7")])).await;

    let retried: wire::UndoChangeResponse = node.unchanged(call(&node, &lead, &undo)).await.read();
    let outcome = retried.outcome.unwrap();
    assert_eq!((outcome.repeated, outcome.revision), (true, first));
    node.stop().await;
}
