//! Tests `takt ctl attribute-rules`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn rules_are_enabled_set_and_removed() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let rules = async |words: &str| server.ctl(&format!("attribute-rules {words}")).await;

    rules("enable shop --only email --except-keys support.*").await;
    rules("set shop --name sql --action truncate --keys db.* --max-bytes 1KiB").await;
    let enabled = rules("enable shop").await;
    assert!(enabled.ends_with("Saved as revision 5.\n"), "{enabled}");
    expect_test::expect![[r#"
        NAME    ACTION                  MATCHES           KEYS  EXCEPT     FROM
        bearer  mask                    bearer tokens     all              tenant
        card    mask                    card numbers      all              tenant
        email   mask                    e-mail addresses  all   support.*  tenant
        sql     truncate to 1024 bytes  whole value       db.*             tenant
    "#]]
    .assert_eq(&rules("list shop").await);

    let before = rules("list shop -o json").await;
    let preview = rules("remove shop --name email --dry-run").await;
    assert!(preview.contains("`email` of shop is deleted"), "{preview}");
    assert!(preview.contains("no longer masked"), "{preview}");
    assert_eq!(rules("list shop -o json").await, before);

    rules("remove shop --name email,sql,bearer,card").await;
    assert_eq!(rules("list shop").await, "There are no attribute rules.\n");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_default_rule_applies_until_the_tenant_is_exempt_from_it() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let rules = async |words: &str| server.ctl(&format!("attribute-rules {words}")).await;
    let exempt = "takt ctl attribute-rules exempt shop --name card";

    rules("set shop --name body --action drop --keys body").await;
    rules("enable --defaults --only card").await;
    let both = rules("list shop").await;
    expect_test::expect![[r"
        NAME  ACTION  MATCHES       KEYS  EXCEPT  FROM
        card  mask    card numbers  all           defaults
        body  drop    whole value   body          tenant
    "]]
    .assert_eq(&both);

    let own_version = rules("enable shop --only card --except-keys id --dry-run").await;
    assert!(own_version.contains(exempt), "{own_version}");
    let removal = server.try_ctl("attribute-rules remove shop --name card");
    let error = removal.await.unwrap_err().to_string();
    assert!(error.contains(exempt), "{error}");

    let exempted = rules("exempt shop --name card").await;
    assert!(exempted.contains("no longer masked"), "{exempted}");
    assert!(!rules("list shop").await.contains("card numbers"));
    rules("unexempt shop --name card").await;
    assert_eq!(rules("list shop").await, both);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_edits_of_different_rules_are_all_kept() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let names: [String; 16] = std::array::from_fn(|number| format!("rule-{number:02}"));

    let commands = names
        .each_ref()
        .map(|name| format!("attribute-rules set shop --name {name} --action drop --keys a"));
    futures::future::join_all(commands.iter().map(|command| server.ctl(command))).await;

    let rules = server.ctl("attribute-rules list shop").await;
    assert!(names.iter().all(|name| rules.contains(name)), "{rules}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_are_rejected_and_change_nothing() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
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
            "overrides change --tenant shop --set ingestion.attribute_rules=[]",
            EXIT_REJECTED,
            "takt ctl attribute-rules",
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

#[tokio::test(flavor = "multi_thread")]
async fn enable_does_not_replace_another_rule_of_the_same_name() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    let set = "attribute-rules set shop --name email --action mask --keys secret";
    server.ctl(set).await;
    let before = server.ctl("attribute-rules list shop").await;

    let enable = server.try_ctl("attribute-rules enable shop");
    let error = enable.await.unwrap_err().to_string();
    assert!(error.contains("`email` already exists"), "{error}");
    assert_eq!(server.ctl("attribute-rules list shop").await, before);

    server.ctl("attribute-rules enable shop --only card").await;
    server.stop().await;
}
