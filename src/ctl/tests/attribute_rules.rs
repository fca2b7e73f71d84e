//! Tests `takt ctl attribute-rules`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn rules_are_enabled_set_removed_and_rolled_back() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let rules = async |words: &str| server.ctl(&format!("attribute-rules {words}")).await;

    rules("enable shop --only email --except-keys support.*").await;
    rules("set shop --name sql --action truncate --keys db.* --max-bytes 1KiB").await;
    expect_test::expect![[r#"
        NAME    ACTION                  MATCHES           KEYS  EXCEPT
        email   mask                    e-mail addresses  all   support.*
        sql     truncate to 1024 bytes  whole value       db.*
        bearer  mask                    bearer tokens     all
        card    mask                    card numbers      all
        Saved as revision 4. The change applies to new spans.
    "#]]
    .assert_eq(&rules("enable shop").await);

    let before = rules("list shop -o json").await;
    rules("remove shop --name email --dry-run").await;
    assert_eq!(rules("list shop -o json").await, before);
    rules("remove shop --name email,sql,bearer,card").await;
    assert_eq!(rules("list shop").await, "There are no attribute rules.\n");

    server
        .ctl("overrides rollback --tenant shop --to-revision 4")
        .await;
    assert_eq!(rules("list shop -o json").await, before);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_keeps_the_default_rules_when_it_gets_its_own() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let rules = async |words: &str| server.ctl(&format!("attribute-rules {words}")).await;

    // A tenant whose last rule was removed inherits again.
    rules("enable shop --only email").await;
    rules("remove shop --name email").await;
    rules("enable --defaults --only card").await;
    let inherited = rules("list shop").await;
    assert!(inherited.contains("inherits these rules"), "{inherited}");

    let own = rules("set shop --name body --action drop --keys body").await;
    assert!(own.contains("card numbers"), "{own}");
    rules("remove shop --name card --name body").await;
    assert_eq!(rules("list shop -o json").await, "[]\n");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_tenant_misses_the_default_rules_silently() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    server.ctl("tenant create bank").await;
    let rules = async |words: &str| server.ctl(&format!("attribute-rules {words}")).await;
    let assert_contains = |output: String, part: &str| assert!(output.contains(part), "{output}");

    rules("set shop --name body --action drop --keys body").await;
    let enabled = rules("enable --defaults --only card").await;
    assert_contains(enabled, "which have their own list: shop.");
    assert_contains(
        rules("list shop").await,
        "do not apply to the tenant: card.",
    );

    assert_contains(
        rules("remove shop --name body").await,
        "inherits these rules",
    );
    let defaults = rules("list --defaults -o json").await;
    assert_eq!(rules("list shop -o json").await, defaults);

    let removed = rules("remove bank --name card").await;
    assert_contains(removed, "do not apply to the tenant: card.");
    assert_contains(rules("list --defaults").await, "their own list: bank.");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_are_rejected_and_change_nothing() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let invalid_json = r#"ingestion.attribute_rules=[{"name":"a","action":"drop"}]"#;
    for (command, code, message) in [
        (
            "attribute-rules set shop --name a --action mask --pattern (",
            EXIT_INVALID_ARGUMENTS,
            "rule `a`: `pattern` is invalid",
        ),
        (
            "attribute-rules remove shop --name a",
            EXIT_INVALID_ARGUMENTS,
            "there is no rule `a`",
        ),
        (
            "attribute-rules set shop --name a --action drop --keys tenant:id,span:title",
            EXIT_REJECTED,
            "`span:title` is not a field",
        ),
        (
            "attribute-rules enable shop --except-keys event:*",
            EXIT_REJECTED,
            "`event:*` is not a field",
        ),
        (
            "attribute-rules enable books",
            EXIT_REJECTED,
            "TENANT_UNKNOWN",
        ),
        (
            &format!("overrides change --tenant shop --set {invalid_json}"),
            EXIT_REJECTED,
            "OVERRIDE_INVALID",
        ),
    ] {
        let error = server.try_ctl(command).await.unwrap_err();
        assert_eq!(exit_code(&error), code, "{command}");
        assert!(error.to_string().contains(message), "{error}");
    }
    let rules = server.ctl("attribute-rules list shop -o json").await;
    assert_eq!(rules, "[]\n");
    server.stop().await;
}
