//! Tests `takt ctl rules`, and the kinds of `takt ctl apply` for rules.

use std::io::Write as _;

use tempfile::NamedTempFile;

use super::*;

fn file_with(text: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

/// Returns the definition of a group with one alert.
fn group(name: &str, alert: &str) -> String {
    format!("{{ name: {name}, rules: [{{ alert: {alert}, expr: '{{ }} | rate() > 1' }}] }}")
}

fn document(kind: &str, scope: &str, definition: &str) -> String {
    format!("---\nkind: {kind}\nscope: {{ {scope} }}\ndefinition: {definition}\n")
}

async fn try_apply(server: &Server, text: &str, flags: &str) -> Result<String> {
    let file = file_with(text);
    let command = format!("apply -f {} {flags}", file.path().display());
    server.try_ctl(&command).await
}

async fn apply(server: &Server, text: &str, flags: &str) -> String {
    try_apply(server, text, flags).await.unwrap()
}

/// Runs `takt ctl rules WORDS` with a rule file that has `groups`.
async fn send_groups(server: &Server, words: &str, groups: &[String]) -> String {
    let file = file_with(&format!("groups: [{}]", groups.join(", ")));
    let command = format!("rules {words} --file {}", file.path().display());
    server.ctl(&command).await
}

/// Returns the names of the groups that apply to `shop`.
async fn effective_groups(server: &Server) -> Vec<String> {
    let file = server.ctl("rules get shop").await;
    let names = file
        .lines()
        .filter_map(|line| line.strip_prefix("- name: "));
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort();
    names
}

#[track_caller]
fn assert_contains(output: &str, parts: &[&str]) {
    for part in parts {
        assert!(output.contains(part), "no `{part}` in:\n{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_of_a_tenant_are_set_from_a_file_and_printed_as_one() {
    let server = Server::start().await;
    server.ctl("tenant create team-1").await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rules.yaml");
    let rules = |expr: &str| {
        let text =
            format!("groups: [{{ name: g, rules: [{{ alert: Slow, expr: '{expr}', for: 5m }}] }}]");
        std::fs::write(&file, text).unwrap();
    };
    let set = format!("rules set team-1 --file {}", file.display());
    rules("{ } | rate()) > 1");
    let refused = server.try_ctl(&set).await.unwrap_err();
    assert!(
        refused.to_string().contains("\n              ^\n"),
        "{refused}"
    );
    rules("{ } | rate() > 1");
    expect_test::expect![[r"
        The rules are valid (rules: 1, groups: 1)
        Rule group `g` of team-1 is created: `Slow`
        The rule groups of team-1 replace the inherited ones
        Saved as revision 3.
        version 3
    "]]
    .assert_eq(&server.ctl(&set).await);
    expect_test::expect![[r##"
        # from tenant, version 3
        groups:
        - name: g
          rules:
          - alert: Slow
            expr: "{ } | rate() > 1"
            for: 5m
    "##]]
    .assert_eq(&server.ctl("rules get team-1").await);
    let defaults = server.ctl("rules get --defaults").await;
    assert_eq!(defaults, "# version 0\ngroups: []\n");
    let own = server.ctl(&format!("{set} --user-configurable")).await;
    assert!(!own.contains("warning"), "{own}");
    let replaced = server.ctl(&set).await;
    assert!(replaced.contains("have no effect"), "{replaced}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_set_deletes_other_groups_and_it_says_so() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    send_groups(&server, "load --defaults", &[group("base", "Down")]).await;
    send_groups(&server, "load shop", &[group("cart", "Empty")]).await;
    send_groups(&server, "load shop", &[group("pay", "Slow")]).await;
    let changed = send_groups(&server, "load shop", &[group("pay", "Late")]).await;
    assert_contains(&changed, &["`pay` of shop is changed"]);
    assert_eq!(effective_groups(&server).await, ["base", "cart", "pay"]);

    let only_pay = [group("pay", "Late")];
    let deletion = ["`cart` of shop is deleted", "Alerts that stop", "`Empty`"];
    let preview = send_groups(&server, "set shop --dry-run", &only_pay).await;
    assert_contains(&preview, &deletion);
    assert_eq!(effective_groups(&server).await, ["base", "cart", "pay"]);
    let replaced = send_groups(&server, "set shop", &only_pay).await;
    assert_contains(&replaced, &deletion);
    assert_eq!(effective_groups(&server).await, ["pay"]);

    let deleted = server.ctl("rules delete shop --name pay").await;
    assert_contains(&deleted, &["Alerts that stop", "`Late`"]);
    server.ctl("rules inherit shop").await;
    assert_eq!(effective_groups(&server).await, ["base"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_leaves_alone_the_rules_that_it_does_not_name() {
    let server = Server::start().await;
    let text = [
        "kind: tenant\ntenant: shop\n---\nkind: overrides\nscope: { tenant: shop }\n",
        "fields: { ingestion.rate_limit_bytes: 5MB }\n",
        &document("rule-group", "tenant: shop", &group("pay", "Slow")),
    ]
    .concat();
    apply(&server, &text, "--yes --prune").await;
    send_groups(&server, "load shop", &[group("cart", "Empty")]).await;
    server.ctl("attribute-rules enable shop --only card").await;
    assert_eq!(apply(&server, &text, "--yes").await, "nothing to do\n");

    let changed = text.replace("> 1", "> 2").replace("5MB", "6MB");
    let plan = apply(&server, &changed, "--yes").await;
    let threshold = "{ } | rate() > 1 → { } | rate() > 2";
    assert_contains(&plan, &["rules[Slow].expr", threshold]);
    assert_eq!(effective_groups(&server).await, ["cart", "pay"]);
    let masking = server.ctl("attribute-rules list shop").await;
    assert_contains(&masking, &["card numbers"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_deletes_only_the_own_rules_of_the_scopes_in_the_file() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    send_groups(&server, "load --defaults", &[group("base", "Down")]).await;
    let own = [group("own", "Mine")];
    send_groups(&server, "load shop --user-configurable", &own).await;

    let text = document("rule-group", "tenant: shop", &group("pay", "Slow"));
    let created = apply(&server, &text, "--yes --prune").await;
    assert!(!created.contains("delete"), "{created}");

    send_groups(&server, "load shop", &[group("cart", "Empty")]).await;
    let pruned = apply(&server, &text, "--yes --prune").await;
    let step = "rule-group tenant=shop cart delete";
    assert_contains(
        &pruned,
        &[step, "is deleted", "Alerts that stop", "`Empty`"],
    );
    assert_eq!(effective_groups(&server).await, ["base", "own", "pay"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exemptions_and_hashing_rules_are_applied_in_any_order_and_pruned() {
    let server = Server::start().await;
    let exemption =
        |name: &str| format!("---\nkind: exemption\nscope: {{ tenant: shop }}\nname: {name}\n");
    let default_rule = |name: &str| {
        let rule = format!("{{ name: {name}, action: hash, detect: {name} }}");
        document("attribute-rule", "defaults: true", &rule)
    };
    let kept = [
        exemption("card"),
        default_rule("card"),
        default_rule("email"),
        "---\nkind: overrides\nscope: { defaults: true }\n".to_owned(),
        "fields: { ingestion.rate_limit_bytes: 5MB }\n".to_owned(),
    ]
    .concat();
    let all = format!("{}{kept}", exemption("email"));

    server.ctl("tenant create shop").await;
    apply(&server, &all, "--yes").await;
    assert_eq!(apply(&server, &all, "--yes").await, "nothing to do\n");
    let rules = server.ctl("attribute-rules list shop -o json").await;
    assert_eq!(rules, "[]\n");

    apply(&server, &kept, "--yes --prune").await;
    let rules = server.ctl("attribute-rules list shop").await;
    assert_contains(&rules, &["e-mail addresses", "inherited rules: card."]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_restores_the_rules_with_their_values_as_written() {
    let alert = "{ alert: 404, expr: '{ } | rate() > 1', labels: { code: 007, page: true } }";
    let group = format!("{{ namespace: web, name: 1, limit: 1e+03, rules: [{alert}] }}");
    let sql = "{ name: sql, action: truncate, keys: [db.*], max_bytes: 1KiB }";
    let text = [
        document("rule-group", "tenant: shop", &group),
        document("attribute-rule", "tenant: shop", sql),
        "---\nkind: exemption\nscope: { tenant: shop }\nname: card\n".to_owned(),
    ];
    let apply_and_export = async |text: &str| {
        let server = Server::start().await;
        server.ctl("tenant create shop").await;
        server.ctl("attribute-rules enable --defaults").await;
        apply(&server, text, "--yes").await;

        let groups = server.ctl("rules export shop").await;
        let rules = server.ctl("attribute-rules export shop").await;
        let export = [groups, rules].concat();
        let again = apply(&server, &export, "--yes --prune").await;
        assert_eq!(again, "nothing to do\n");
        server.stop().await;
        export
    };

    let export = Box::pin(apply_and_export(&text.concat())).await;
    let parts = ["007", "limit: 1000", "max_bytes: 1024", "kind: exemption"];
    assert_contains(&export, &parts);
    assert_eq!(Box::pin(apply_and_export(&export)).await, export);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_with_an_invalid_rule_changes_nothing() {
    let server = Server::start().await;
    let rule_group = |definition: &str| document("rule-group", "tenant: shop", definition);
    let overrides =
        |fields: &str| format!("---\nkind: overrides\nscope: {{ tenant: shop }}\nfields: {fields}");
    let valid = group("pay", "Slow");
    for (text, message) in [
        (rule_group(&valid.replace("rate", "rat")), "parse error"),
        (rule_group(&format!("[{valid}]")), "one rule group"),
        (
            rule_group(&format!("{valid}\nname: cart")),
            "`name` is `cart`",
        ),
        (rule_group(&valid).repeat(2), "describes the same resource"),
        (
            format!("---\nkind: rule-group\ndefinition: {valid}"),
            "needs a `scope`",
        ),
        (
            document(
                "attribute-rule",
                "tenant: shop",
                "{ name: a, action: drop }",
            ),
            "set `keys`, `detect` or `pattern`",
        ),
        (
            overrides("{ rules: { groups: [] } }"),
            "`takt ctl rules set`",
        ),
        (
            overrides("{ ingestion.attribute_rules: [] }"),
            "`takt ctl attribute-rules set`",
        ),
    ] {
        let text = format!("kind: tenant\ntenant: shop\n{text}");
        let error = try_apply(&server, &text, "--yes").await.unwrap_err();
        assert_contains(&format!("{error:#}"), &[message]);
    }
    server.try_ctl("tenant get shop").await.unwrap_err();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leads_rule_is_taken_over_only_on_purpose() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let policy = r#"access-policy create lead --scopes tenant:lead --realms {"tenant":"shop"}"#;
    server.ctl(policy).await;
    let token = server.ctl("token create lead --policy lead -o json").await;
    let token: serde_json::Value = serde_json::from_str(&token).unwrap();
    let token = file_with(token["secret"].as_str().unwrap());
    let as_lead = |words: &str| format!("--token-file {} {words}", token.path().display());
    let set = |name: &str| {
        format!("attribute-rules set shop --name {name} --action mask --pattern {name}-secret")
    };
    for name in ["aa", "bb"] {
        server.ctl(&as_lead(&set(name))).await;
    }

    let export = server.ctl("attribute-rules export shop").await;
    assert_eq!(apply(&server, &export, "--yes").await, "nothing to do\n");

    let changed = export.replace("aa-secret", "password");
    let plan = apply(&server, &changed, "--yes").await;
    assert_contains(&plan, &["`aa` becomes an operator's"]);
    assert!(!plan.contains("`bb`"), "{plan}");
    assert_contains(
        &server.ctl(&set("bb")).await,
        &["`bb` becomes an operator's"],
    );

    let removal = as_lead("attribute-rules remove shop --name bb");
    let error = server.try_ctl(&removal).await.unwrap_err();
    assert_contains(&error.to_string(), &["RULE_PROTECTED"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plan_for_a_new_tenant_shows_its_overrides_and_exemptions() {
    let server = Server::start().await;
    server.ctl("attribute-rules enable --defaults").await;
    let text = "kind: tenant\ntenant: cafe\n---\n\
        kind: overrides\nscope: { tenant: cafe }\nfields: { compaction.block_retention: 1d }\n---\n\
        kind: exemption\nscope: { tenant: cafe }\nname: email\n";

    let plan = apply(&server, text, "--dry-run").await;
    let parts = [
        "compaction.block_retention  1d",
        "no longer masked by rule `email`",
    ];
    assert_contains(&plan, &parts);
    server.stop().await;
}
