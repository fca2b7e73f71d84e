//! Tests which environment variables the client commands read, and what they print to standard error.

use std::process::{Command, Output};
use std::time::Duration;

use takt_testkit::eventually;

use super::access::{CLOSED, token};
use super::{GOLDEN, complaint, ctl, directory, start};

#[tokio::test]
async fn every_client_command_reads_the_token_file() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let secret = token(&server, "both", &["traces:write", "traces:read"], "shop");
    let file = dir.path().join("token");
    std::fs::write(&file, format!("{secret}\n")).expect("a file in a temporary directory");
    let (client, otlp) = (server.client(), server.otlp_http());
    let run = |arguments: &[&str]| -> Output {
        Command::new(env!("CARGO_BIN_EXE_takt"))
            .args(arguments)
            .args(["--tenant", "shop"])
            .env("TAKT_ENDPOINT", client.base_url())
            .env("TAKT_TOKEN_FILE", &file)
            .output()
            .expect("the binary runs")
    };
    let spans = format!("{GOLDEN}/shop-3k/shop-3k.otlp.zst");
    let commands: [&[&str]; 4] = [
        &["query", "{ }"],
        &["sampling", "anomalies"],
        &["canary", "--otlp", &otlp],
        &["send", &spans, "--endpoint", &otlp],
    ];
    for command in commands {
        let done = run(command);
        assert!(done.status.success(), "{command:?}: {done:?}");
    }
    let error = |arguments: &[&str]| String::from_utf8_lossy(&run(arguments).stderr).into_owned();
    let overruled = error(&["query", "{ }", "--header", "Authorization: Bearer wrong"]);
    assert!(overruled.contains("401"), "{overruled}");
    std::fs::copy(server.data_path("control/admin.token"), &file).expect("the admin token");
    let as_admin = error(&["query", "{ }"]);
    assert!(
        as_admin.contains("admin token works only with the admin API"),
        "{as_admin}"
    );
    std::fs::remove_file(&file).expect("the file exists");
    let missing = error(&["query", "{ }"]);
    assert!(missing.contains("cannot read the token file"), "{missing}");
}

#[tokio::test]
async fn an_implausibly_small_amount_is_accepted_with_a_warning() {
    let dir = directory();
    let server = start(&dir, "").await;
    ctl(&server, &["tenant", "create", "shop"]);
    let grant = |amount| {
        let credit = ["billing", "grant-credit", "shop", "--currency", "XTS"];
        complaint(&server, &[&credit[..], &["--amount", amount]].concat())
    };
    assert_eq!(
        grant("5"),
        "warning: `amount` is 5 millionths, which is 0.000005; for 5 whole units, write \"5.00\"\n"
    );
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
    let logged = eventually(Duration::from_secs(60), || async {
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
