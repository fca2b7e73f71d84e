//! Tests the migration from Tempo and back. A second Takt server plays the part of Tempo.

use std::fs;
use std::process::Command;

use takt_testkit::Server;

use super::cluster::finds;
use super::{LIVE, binary, ctl, directory, send, shop_requests, start};

/// Runs `takt migrate compare` for the time range of the corpus. Returns its report, as `Err` if it
/// exits with code 1.
fn compare(tempo: &Server, takt: &Server, options: &[&str]) -> Result<String, String> {
    let output = Command::new(binary())
        .args([
            "migrate",
            "compare",
            "--end",
            "1790000700",
            "--window",
            "15m",
        ])
        .args(["--tempo", tempo.client().base_url()])
        .args(["--takt", takt.client().base_url()])
        .args(options)
        .output()
        .expect("the binary runs");

    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() {
        return Ok(report);
    }
    assert_eq!(output.status.code(), Some(1), "{report}");
    Err(report)
}

#[tokio::test]
async fn translated_overrides_can_be_applied() {
    let dir = directory();
    let server = start(&dir, "").await;
    let overrides = dir.path().join("overrides.yaml");
    fs::write(
        &overrides,
        "overrides: { shop: { max_bytes_per_trace: 9_000_000 } }",
    )
    .unwrap();

    let mut migrate = Command::new(binary());
    let output = migrate
        .args(["migrate", "overrides"])
        .arg(overrides)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let documents = dir.path().join("documents.yaml");
    fs::write(&documents, output.stdout).unwrap();
    ctl(
        &server,
        &["apply", "--yes", "-f", documents.to_str().unwrap()],
    );

    let applied = ctl(&server, &["overrides", "get", "--tenant", "shop"]);
    assert!(applied.contains("9000000"), "{applied}");
}

#[test]
fn a_conversion_that_would_shorten_a_retention_fails_and_prints_no_documents() {
    let dir = directory();
    let overrides = dir.path().join("overrides.yaml");
    let text = "overrides: { '*': { block_retention: 24h }, shop: { max_traces_per_user: 5 } }";
    fs::write(&overrides, text).unwrap();

    let mut migrate = Command::new(binary());
    let output = migrate
        .args(["migrate", "overrides"])
        .arg(overrides)
        .output();
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
}

#[tokio::test]
async fn compare_succeeds_for_forwarded_spans_and_reports_missing_ones() {
    let (tempo_dir, takt_dir) = (directory(), directory());
    let mut tempo = start(&tempo_dir, LIVE).await;
    let forwarding = format!(
        "{LIVE}forwarders: {{ tempo: {{ endpoint: '{}' }} }}\n\
         overrides: {{ defaults: {{ forwarders: [tempo], compaction: {{ block_retention: 0 }} }} }}",
        tempo.otlp_grpc()
    );
    let takt = Server::start(binary(), takt_dir.path(), &forwarding)
        .await
        .unwrap();
    let report = compare(&tempo, &takt, &[]).unwrap_err();
    assert!(report.contains("nothing was compared"), "{report}");

    let corpus = shop_requests(2);
    send(&takt, &corpus, [0]).await;
    takt.settle().await.unwrap();
    finds(&tempo, "", corpus.request_span_count(0) as u64).await;
    compare(&tempo, &takt, &[]).unwrap();

    // The request has 24 traces, so the comparison must narrow the time range of its search.
    let limited = ["--query", "{ }", "--limit", "22", "--skip", "tags"];
    compare(&tempo, &takt, &limited).unwrap();

    send(&tempo, &corpus, [1]).await;
    tempo.settle().await.unwrap();
    let report = compare(&tempo, &takt, &[]).unwrap_err();
    for query in ["  { }", "by (resource.service.name)", "traces by id"] {
        let differs = |line: &str| line.starts_with("DIFFERS") && line.ends_with(query);
        assert!(report.lines().any(differs), "{query}: {report}");
    }
    assert!(report.contains("only in Tempo"), "{report}");

    tempo.kill().unwrap();
    let report = compare(&tempo, &takt, &[]).unwrap_err();
    assert!(
        report.contains("FAILED") && report.contains("Tempo: "),
        "{report}"
    );
}
