//! Tests the migration from Tempo and back. A second Takt server plays the part of Tempo.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use takt_testkit::{Server, eventually};

use super::{LIVE, ctl, directory, send, shop, start};

const BINARY: &str = env!("CARGO_BIN_EXE_takt");

/// Arguments that select the time range of the corpus.
const WINDOW: [&str; 4] = ["--end", "1790000700", "--window", "15m"];

fn migrate(arguments: &[&str]) -> Output {
    Command::new(BINARY)
        .arg("migrate")
        .args(arguments)
        .output()
        .expect("the binary runs")
}

/// Runs `takt migrate compare`, and returns its exit code and its output.
fn compare(tempo: &Server, takt: &Server, more: &[&str]) -> (Option<i32>, String) {
    let (tempo, takt) = (tempo.client(), takt.client());
    let both = [
        "compare",
        "--tempo",
        tempo.base_url(),
        "--takt",
        takt.base_url(),
    ];
    let output = migrate(&[&both, &WINDOW[..], more].concat());
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.code(),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

/// Translates a Tempo overrides file, applies the result to `takt`, and checks that the override is set.
fn bring_overrides_over(takt: &Server, dir: &Path) {
    let (theirs, ours) = (dir.join("overrides.yaml"), dir.join("documents.yaml"));
    let overrides = "overrides: { shop: { max_bytes_per_trace: 9_000_000 } }";
    fs::write(&theirs, overrides).expect("a file in a temporary directory");
    let made = migrate(&["overrides", &theirs.to_string_lossy()]);
    assert!(made.status.success(), "{made:?}");
    fs::write(&ours, made.stdout).expect("a file in a temporary directory");
    ctl(takt, &["apply", "--yes", "-f", &ours.to_string_lossy()]);
    let set = ctl(takt, &["overrides", "get", "--tenant", "shop"]);
    assert!(set.contains("9000000"), "{set}");
}

#[tokio::test]
async fn overrides_come_over_copies_go_back_and_what_one_side_lacks_is_found() {
    let (there, here, corpus) = (directory(), directory(), shop());
    let mut tempo = start(&there, LIVE).await;
    let back = format!(
        "{LIVE}forwarders: {{ tempo: {{ endpoint: '{}' }} }}
query: {{ journal_wait: 10s }}
overrides: {{ defaults: {{ forwarders: [tempo], compaction: {{ block_retention: 0 }} }} }}",
        tempo.otlp_grpc()
    );
    let takt = Server::start(Path::new(BINARY), here.path(), &back).await;
    let takt = takt.expect("the server starts");
    bring_overrides_over(&takt, here.path());
    let (code, report) = compare(&tempo, &takt, &[]);
    assert_eq!(code, Some(1), "{report}");
    assert!(report.contains("nothing was compared"), "{report}");

    send(&takt, &corpus, [0]).await;
    let agreed = eventually(Duration::from_secs(120), || async {
        let (code, report) = compare(&tempo, &takt, &[]);
        anyhow::ensure!(code == Some(0), "{report}");
        Ok(())
    });
    agreed.await.expect("the copies have come");
    // The request has 24 traces, more than the limit, so the comparison must narrow the time range of its search.
    let few = ["--query", "{ }", "--limit", "22", "--skip", "tags"];
    let (code, report) = compare(&tempo, &takt, &few);
    assert_eq!(code, Some(0), "{report}");

    send(&tempo, &corpus, [corpus.len() / 2]).await;
    let (code, report) = compare(&tempo, &takt, &[]);
    assert_eq!(code, Some(1), "{report}");
    for question in ["  { }", "by (resource.service.name)", "traces by id"] {
        let differs = |line: &str| line.starts_with("DIFFERS") && line.ends_with(question);
        assert!(report.lines().any(differs), "{question}: {report}");
    }
    assert!(report.contains("only in Tempo"), "{report}");

    tempo.kill().expect("it runs");
    let (code, report) = compare(&tempo, &takt, &[]);
    assert_eq!(code, Some(1), "{report}");
    assert!(
        report.contains("FAILED") && report.contains("Tempo: "),
        "{report}"
    );
}
