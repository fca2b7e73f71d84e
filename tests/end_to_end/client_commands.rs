//! Tests which environment variables the client commands read, and what they print to standard error.

use std::fs;
use std::process::Command;

use takt_testkit::{TIMEOUT, eventually};

use super::maintenance::orders;
use super::terminal::output_of;
use super::{binary, complaint, ctl, directory, start};

#[tokio::test]
async fn every_client_command_reads_the_token_file() {
    let dir = directory();
    let server = start(&dir, "auth: required\nmultitenancy: { enabled: true }").await;
    let scopes = ["traces:write", "traces:read"];
    let token = server
        .admin()
        .grant("client", &scopes, "shop")
        .await
        .unwrap();
    server.settle().await.unwrap();

    let token_file = dir.path().join("token");
    fs::write(&token_file, format!("{token}\n")).unwrap();
    fs::write(dir.path().join("spans.otlp"), orders(0..1)).unwrap();
    let takt = |arguments: &[&str]| {
        output_of(
            Command::new(binary())
                .args(arguments)
                .args(["--tenant", "shop"])
                .env("TAKT_ENDPOINT", server.client().base_url())
                .env("TAKT_TOKEN_FILE", &token_file)
                .current_dir(dir.path()),
        )
    };

    takt(&["query", "{ }"]).unwrap();
    takt(&["sampling", "anomalies"]).unwrap();
    takt(&["canary", "--otlp", &server.otlp_http()]).unwrap();
    takt(&["send", "spans.otlp", "--endpoint", &server.otlp_http()]).unwrap();

    // An explicit header takes precedence.
    let error = takt(&["query", "{ }", "--header", "Authorization: Bearer wrong"]).unwrap_err();
    assert!(error.contains("401"), "{error}");

    fs::copy(server.data_path("control/admin.token"), &token_file).unwrap();
    let error = takt(&["query", "{ }"]).unwrap_err();
    assert!(
        error.contains("admin token works only with the admin API"),
        "{error}"
    );

    fs::remove_file(&token_file).unwrap();
    let error = takt(&["query", "{ }"]).unwrap_err();
    assert!(error.contains("cannot read the token file"), "{error}");
}

#[tokio::test]
async fn an_ambiguous_amount_is_rejected_and_both_of_its_spellings_work() {
    let dir = directory();
    let server = start(&dir, "").await;
    server.admin().create_tenant("shop").await.unwrap();
    let grant = |amount| {
        let credit = ["billing", "grant-credit", "shop", "--currency", "XTS"];
        complaint(&server, &[&credit[..], &["--amount", amount]].concat())
    };
    let error = grant("5");
    assert!(error.contains("`amount`: 5 is ambiguous"), "{error}");
    assert_eq!(grant("0.000005"), "");
    assert_eq!(grant("5.00"), "");
    let credits = ctl(&server, &["billing", "list-credits"]);
    assert!(
        credits.contains("XTS 0.000005") && credits.contains("XTS 5.00"),
        "{credits}"
    );
}

#[tokio::test]
async fn a_retention_in_minutes_is_accepted_with_a_warning() {
    let dir = directory();
    let server = start(&dir, "").await;
    let set = |value| {
        complaint(
            &server,
            &["overrides", "change", "--defaults", "--set", value],
        )
    };
    assert_eq!(
        set("compaction.block_retention=6m"),
        "warning: `compaction.block_retention`: `6m` is in minutes, not months; if you mean months, write `180d`\n"
    );
    // The server logs the warning too, for the clients that do not check the value.
    let logged = eventually(TIMEOUT, || async {
        anyhow::ensure!(server.log().contains("`6m` is in minutes, not months"));
        Ok(())
    });
    assert!(logged.await.is_ok(), "{}", server.log());
    let stored = ctl(&server, &["overrides", "get", "--defaults"]);
    assert!(stored.contains("compaction.block_retention=6m"), "{stored}");
    for value in [
        "compaction.keep=90d { status = error }\n12m { duration > 5s }",
        "sampling.dropped_retention=1m",
    ] {
        let warning = set(value);
        assert!(warning.contains("in minutes, not months"), "{warning}");
    }
    for value in [
        "compaction.block_retention=1h30m",
        "compaction.keep=90d { duration > 5m }",
        "read.max_search_duration=6m",
    ] {
        assert_eq!(set(value), "", "{value}");
    }
}
