//! Tests which changes the history lists, and whether they can be undone.

use std::time::Duration;

use super::{assert_impossible, change, rejection};
use crate::ctl::tests::Server;

/// Returns the sentences of the changes that match `filter`, newest first.
async fn sentences(server: &Server, filter: &str) -> Vec<String> {
    let words = format!("resource list-history {filter} -o json");
    let history: serde_json::Value = serde_json::from_str(&server.ctl(&words).await).unwrap();
    let entries = history["entries"].as_array().unwrap().iter();
    let all = entries.flat_map(|entry| entry["sentences"].as_array().unwrap());
    all.map(|it| it.as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_a_deletion_never_cancels_a_later_one() {
    let server = Server::start().await;
    server.ctl("tenant create cafe").await;
    let first = change(&server, "tenant delete cafe --grace-period 7d").await;
    server.ctl(&first).await;
    server.clock.advance(Duration::from_secs(1));
    let second = change(&server, "tenant delete cafe --grace-period 1d").await;

    let [earlier, later] = [&first, &second].map(|undo| undo.split(' ').nth(1).unwrap());
    let direct = format!("resource undo-change --revision {earlier}");
    let conflict = rejection(&server, &direct).await;
    assert!(
        conflict.contains(&format!(": revision {later};")),
        "{conflict}"
    );
    let history = server.ctl("resource list-history --tenant cafe").await;
    assert!(history.contains(" conflict "), "{history}");

    server.ctl(&second).await;
    assert!(server.ctl(&first).await.contains("already have the values"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenants_history_has_its_redactions() {
    let server = Server::start().await;
    server.ctl("tenant create books").await;
    let redact = "job redact-traces --trace-ids abc --tenant";
    server.ctl(&format!("{redact} cafe")).await;
    server.ctl(&format!("{redact} books --count-only")).await;
    let undo = change(&server, &format!("{redact} books")).await;

    assert_eq!(
        sentences(&server, "--tenant books").await,
        [
            "A job is queued for books: redaction of traces",
            "A job is queued for books: counting the matches for a redaction of traces, which changes nothing",
            "books is a new tenant",
        ]
    );
    assert_impossible(&server, &undo, "Cancel it if it has not finished").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_rule_has_a_history_of_its_own() {
    let server = Server::start().await;
    server.ctl("tenant create shop").await;
    for name in ["first", "second"] {
        let rule = r#"{"alert":"Errors","expr":"{}|rate()>1"}"#;
        let group = format!(r#"{{"name":"{name}","rules":[{rule}]}}"#);
        let create = format!("rule-group create --tenant shop --definition {group}");
        server.ctl(&create).await;
        let set = format!("attribute-rules set shop --name {name} --action drop --keys a");
        server.ctl(&set).await;
    }
    server.ctl("rules delete shop --name first").await;
    server.ctl("attribute-rules remove shop --name first").await;

    let first = "--subject-tenant shop --name first --resource";
    assert_eq!(
        sentences(&server, &format!("{first} rule_group")).await,
        [
            "Rule group `first` of shop is deleted",
            "Rule group `first` of shop is created: `Errors`",
        ]
    );
    assert_eq!(
        sentences(&server, &format!("{first} attribute_rule")).await,
        [
            "Attribute rule `first` of shop is deleted",
            "Attribute rule `first` of shop is created: Drop `a`.",
        ]
    );
    server.stop().await;
}
