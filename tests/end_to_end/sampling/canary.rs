//! Tests `takt canary` against healthy servers and against a faulty one.

use super::*;

/// Runs `takt canary`. Returns whether it passed, and its output.
fn canary(server: &Server, arguments: &[&str]) -> (bool, String) {
    let told = Command::new(env!("CARGO_BIN_EXE_takt"))
        .args([
            "canary",
            "--endpoint",
            server.client().base_url(),
            "--otlp",
            &server.otlp_http(),
        ])
        .args(["--tenant", "single-tenant", "--stranger", "other"])
        .args(arguments)
        .output()
        .expect("the binary runs");
    (
        told.status.success(),
        String::from_utf8_lossy(&told.stdout).into_owned(),
    )
}

#[tokio::test]
async fn it_passes_with_and_without_sampling() {
    let dir = directory();
    let server = start(&dir, &format!("{QUICK}multitenancy: {{ enabled: true }}\n")).await;
    let (has_passed, told) = canary(&server, &[]);
    assert!(has_passed && told.lines().count() == 33, "{told}");
    let errors = ("errors", "{status_code: {status_codes: [ERROR]}}");
    let third = ("third", "{probabilistic: {share: 33.3333%}}");
    sample_by(&server, &[errors, third]).await;
    let (has_passed, told) = canary(&server, &[]);
    assert!(has_passed && told.lines().count() == 33, "{told}");
    assert_eq!(
        metric(&server, "takt_sampler_spans_dropped_total")
            .await
            .unwrap(),
        6
    );
    assert!(
        canary(&server, &["--metered"])
            .1
            .contains("set the tenant's `cost_attribution.dimensions`")
    );
    let by_service = r#"cost_attribution.dimensions={"resource.service.name": "service"}"#;
    ctl(
        &server,
        &[
            "overrides",
            "change",
            "--tenant",
            "single-tenant",
            "--set",
            by_service,
        ],
    );
    let (has_passed, told) = canary(&server, &["--metered"]);
    assert!(has_passed && told.contains("metering"), "{told}");
}

#[tokio::test]
async fn it_fails_where_tenants_are_not_kept_apart_or_spans_do_not_come_back() {
    let dir = directory();
    let server = start(&dir, "ingest: { decision_wait: 1m }\n").await;
    let failed = |(has_passed, told): (bool, String), check: &str| {
        let failed = told
            .lines()
            .filter(|line| line.contains("FAILED") && line.contains(check));
        assert!(!has_passed && failed.count() == 5, "{told}");
    };
    failed(canary(&server, &[]), "isolation");
    keep_errors_and_half(&server).await;
    failed(canary(&server, &["--patience", "1"]), "trace_by_id");
}

#[tokio::test]
async fn as_a_role_it_counts_what_it_finds_and_stops_with_its_server() {
    let dir = directory();
    // The tenant has no `cost_attribution.dimensions`.
    let role = "canary: { tenant: single-tenant, metered: true, pause: 1s }\n";
    let mut server = start(&dir, role).await;
    let failed = r#"takt_canary_failures_total{kind="unlikely",check="metering"}"#;
    let found = eventually(SOON, || async {
        ensure!(metric(&server, failed).await? > 0);
        ensure!(server.log().contains("canary check failed"));
        Ok(())
    });
    found.await.expect("a round is over");
    let searched = r#"takt_canary_freshness_seconds_count{kind="late",check="search"}"#;
    assert!(metric(&server, searched).await.unwrap() > 0);
    assert!(server.stop().await.expect("the server stops").success());
}

#[tokio::test]
async fn it_says_in_words_why_its_spans_are_refused() {
    let dir = directory();
    let (has_passed, told) = canary(&start(&dir, "auth: required\n").await, &[]);
    assert!(!has_passed && told.contains("401 Unauthorized"), "{told}");
    assert!(!told.contains("\\u{"), "{told}");
}
