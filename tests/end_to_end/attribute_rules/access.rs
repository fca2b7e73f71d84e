//! Tests how attribute rules work together with access policies.

use std::process::Command;

use takt_kit::{Clock as _, SystemClock};
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, resource, span};
use takt_testkit::{Server, plain_http_client};

use crate::access::{CLOSED, create_token, grant};
use crate::{binary, ctl, directory, start};

async fn export(server: &Server, token: &str, body: Vec<u8>) {
    let request = plain_http_client()
        .post(format!("{}/v1/traces", server.otlp_http()))
        .header("content-type", "application/x-protobuf")
        .header("x-scope-orgid", "shop")
        .bearer_auth(token);
    assert_eq!(request.body(body).send().await.unwrap().status(), 200);
}

/// Runs `takt ctl` with `token`, and returns its output and its errors.
fn ctl_as(server: &Server, token: &str, command: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, token).unwrap();
    let mut ctl = Command::new(binary());
    ctl.args(["ctl", "--endpoint", server.client().base_url()]);
    ctl.arg("--token-file").arg(file.path());

    let output = ctl.args(command.split(' ')).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_attributes_that_a_token_enforces_survive_all_rules() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    server.admin().create_tenant("shop").await.unwrap();
    let policy = "access-policy|create|app|--scopes|traces:write|--scopes|traces:read|\
                  --realms|{tenant: shop}|--stamps|{key: team, values: [red, redwood]}";
    ctl(&server, &Vec::from_iter(policy.split('|')));
    let token = create_token(&server, "app").await;

    let rules = [
        "drop --keys *",
        "truncate --keys * --max-bytes 3",
        "mask --pattern team|wood",
    ];
    for (trace, rule) in (1_u64..).zip(rules) {
        let set = format!("attribute-rules set shop --name a --action {rule}");
        ctl(&server, &Vec::from_iter(set.split(' ')));
        server.settle().await.unwrap();

        let now = SystemClock.now().0;
        let sender = |id: u64| resource([span(trace, id).between(now, now + 1000)]);
        let redwood = sender(2).with_attribute("team", "redwood");
        let request = [sender(1), redwood.with_attribute("note", "driftwood")];
        export(&server, &token, encode(request)).await;
        server.settle().await.unwrap();

        let client = server.client().with_token(&token).with_tenant("shop");
        let found = client.get(&format!("/api/v2/traces/{trace}")).await;
        let text = found.unwrap().text();
        assert_eq!(text.matches(r#""team""#).count(), 2, "{text}");
        assert!(
            text.contains(r#""red""#) && text.contains("redwood"),
            "{text}"
        );
        assert!(!text.contains("driftwood"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_through_the_admin_api_needs_all_spans_and_is_logged() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    server.admin().create_tenant("shop").await.unwrap();
    let scopes = ["tenant:lead", "traces:read", "traces:write"];
    let reader = grant(&server, "reader", &scopes, "shop").await;
    let lead = grant(&server, "lead", &["tenant:lead"], "shop").await;
    let auditor = grant(&server, "auditor", &["queries:audit"], "shop").await;

    let now = SystemClock.now().0;
    let mailed = span(1_u64, 1_u64)
        .between(now, now + 1000)
        .with_attribute("to", "ada@example.com");
    export(&server, &reader, encode([resource([mailed])])).await;
    server.settle().await.unwrap();

    let preview = "attribute-rules preview shop";
    let shown = ctl_as(&server, &reader, preview);
    assert!(
        shown.contains("ada@example.com") && shown.contains("[email]"),
        "{shown}"
    );
    let denied = ctl_as(&server, &lead, preview);
    assert!(denied.contains("may read all traces"), "{denied}");
    let log = ctl_as(&server, &auditor, "query list --tenant shop -o json");
    assert_eq!(log.matches("PreviewAttributeRules").count(), 1, "{log}");

    for (flag, expected) in [("--rules {}", "JSON array"), ("--limit 1001", "at most")] {
        let error = ctl_as(&server, &reader, &format!("{preview} {flag}"));
        assert!(error.contains(expected), "{error}");
    }
}
