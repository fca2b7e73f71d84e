//! Tests accidents with the store and the disk, and the runbooks that recover from them. `make accident-test` runs
//! random sequences of such accidents, with wrong clocks.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::{BlockTotals, Bucket, Cluster, ReplayOptions, Server, eventually};
use tempfile::TempDir;

use super::cluster::{count, finds};
use super::maintenance::files_with;
use super::{AT_ONCE, UNBOUNDED, complaint, ctl, directory, send, shop, start};

const SOON: Duration = Duration::from_secs(60);
const TENANT: [&str; 2] = ["--tenant", "single-tenant"];

/// Returns a configuration that keeps blocks in `store`, and flushes, polls and compacts them without delay.
/// `more` is appended to the `storage` section.
fn using(store: &Path, more: &str) -> String {
    let path = store.display();
    format!(
        "{AT_ONCE}compaction: {{ cycle: 1s }}\nstorage: {{ blocklist_poll: 1s, local: {{ path: {path} }}{more} }}\n"
    )
}

/// Starts a server and waits until five requests are in blocks. Returns the server and the number of spans.
async fn filled(dir: &TempDir, store: &Path) -> (Server, u64) {
    let (server, corpus) = (start(dir, &using(store, "")).await, shop());
    ctl(&server, &["tenant", "create", "single-tenant"]);
    send(&server, &corpus, 0..5).await;
    let spans: usize = (0..5)
        .map(|request| corpus.request_span_count(request))
        .sum();
    let stored = eventually(SOON, || async {
        ensure!(BlockTotals::from_dir(store)?.spans == spans);
        Ok(())
    });
    stored.await.expect("the spans are in blocks");
    (server, spans as u64)
}

/// Runs a command with the configuration file in `dir`. Returns whether it succeeded, and all that it printed.
fn takt(dir: &Path, arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_takt"));
    let command = command.args(arguments).arg("--config");
    let output = command.arg(dir.join("takt.yaml")).output();
    let output = output.expect("the binary runs");
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into(),
    )
}

fn set_retention(server: &Server, retention: &str, more: &[&str]) -> String {
    let set = format!("compaction.block_retention={retention}");
    let change = ["overrides", "change", "--set", &set];
    ctl(server, &[&change[..], &TENANT, more].concat())
}

/// Waits until the output of `takt ctl attention get` contains `words` or, if `is_shown` is false, does not.
pub(super) async fn attention(server: &Server, words: &str, is_shown: bool) {
    let shown = eventually(SOON, || async {
        let needs = ctl(server, &["attention", "get", "-o", "json"]);
        ensure!(needs.contains(words) == is_shown, "{needs}");
        Ok(())
    });
    shown.await.expect(words);
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |path: PathBuf| match path.is_dir() {
        true => files(&path),
        false => [(path.clone(), fs::read(path).expect("a file"))].into(),
    };
    let entries = fs::read_dir(dir).expect("a directory").flatten();
    entries.flat_map(|entry| read(entry.path())).collect()
}

#[tokio::test]
async fn a_process_that_lost_its_disk_gets_its_retention_and_revocations_back() {
    let (dir, store) = (directory(), directory());
    let (mut server, spans) = filled(&dir, store.path()).await;
    set_retention(&server, "365d", &[]);
    let scope = [
        "--scopes",
        "traces:read",
        "--realms",
        "{tenant: single-tenant}",
    ];
    ctl(
        &server,
        &[&["access-policy", "create", "read"][..], &scope].concat(),
    );
    ctl(&server, &["token", "create", "leaked", "--policy", "read"]);
    let revoked = ctl(&server, &["token", "revoke", "leaked", "-o", "json"]);
    let revoked: serde_json::Value = serde_json::from_str(&revoked).expect("JSON");
    let revision = revoked["outcome"]["revision"].as_u64().expect("a revision");
    let token = ctl(&server, &["token", "get", "leaked", "-o", "json"]);
    // A routine change would be backed up only after 30 seconds.
    let backed_up = eventually(Duration::from_secs(15), || async {
        let (_, status) = takt(dir.path(), &["store", "status"]);
        let saved = status.split("includes revision ").nth(1).unwrap_or("0");
        ensure!(saved.trim().parse::<u64>()? >= revision, "{status}");
        Ok(())
    });
    backed_up.await.expect("a revocation is backed up at once");
    server.kill().expect("it runs");
    fs::remove_dir_all(server.data_path("")).expect("its disk");

    server.run().await.expect("it restores its control log");
    assert_eq!(
        ctl(&server, &["token", "get", "leaked", "-o", "json"]),
        token
    );
    let overrides = ctl(&server, &[&["overrides", "get"][..], &TENANT].concat());
    assert!(overrides.contains("block_retention=8760h"), "{overrides}");
    attention(&server, "restored from its backup", true).await;
    dismisses_lost_disk(&mut server, spans).await;
}

/// Checks that a lost disk makes earlier time ranges partial, also after a restart, until the loss is dismissed.
async fn dismisses_lost_disk(server: &mut Server, spans: u64) {
    let (_, why) = count(server, "").await.expect("a result");
    assert!(why.is_some_and(|it| it.contains("a disk was lost")));
    server.stop().await.expect("it stops");
    server.run().await.expect("it starts again");
    let server = &*server;
    attention(server, "A disk was lost", true).await;
    let decision = ctl(server, &["decision", "get", "single-tenant", "abc"]);
    assert_eq!(decision.matches("a disk was lost").count(), 1, "{decision}");
    let (_, why) = count(server, "").await.expect("a result");
    assert!(why.is_some_and(|it| it.contains("a disk was lost")));

    let later = [
        ("q", "{ } | count_over_time()"),
        ("start", "3999999000"),
        ("end", "4000000000"),
    ];
    let is_complete = eventually(SOON, || async {
        let result = server.client().get_with("/api/metrics/query", &later).await;
        let result = result?.json()?;
        ensure!(result["status"] != "PARTIAL", "{result}");
        Ok(())
    });
    is_complete.await.expect("later ranges are not affected");

    let url = format!("{}/partition/losses", server.client().base_url());
    let dismissed = takt_testkit::plain_http_client().delete(url).send().await;
    let dismissed = dismissed.expect("a response").text().await.expect("a body");
    assert!(dismissed.contains(r#""node":"#), "{dismissed}");
    finds(server, "", spans).await;
    attention(server, "A disk was lost", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_first_start_is_not_a_lost_disk() {
    let (dir, binary) = (directory(), Path::new(env!("CARGO_BIN_EXE_takt")));
    // The server reads this file after its first heartbeat, but before it opens the journal.
    let config = "metrics_generator: { storage: { remote_write: { main: { url: 'https://127.0.0.1:9/', ca_file: missing.pem } } } }";
    let mut server = Server::prepare(binary, dir.path(), config).expect("ports are free");
    let error = server.run().await.expect_err("the file is missing");
    assert!(error.to_string().contains("missing.pem"), "{error}");

    server.configure("").expect("it is written");
    server.run().await.expect("it starts");
    let losses = server.client().get("/partition/losses").await;
    let losses = losses.expect("a response").json().expect("JSON");
    assert_eq!(losses["losses"], serde_json::json!([]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster four times; run by `make test-all`"]
async fn a_lost_spool_makes_results_partial_only_after_a_crash() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a port is free"));
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: ", ack: disk",
        storage: "",
        more: UNBOUNDED,
    };
    let [mut server] = cluster.start(["only"]).await.expect("it starts");
    server.stop().await.expect("it stops");
    fs::remove_dir_all(server.data_path("journal")).expect("its journal");
    server.run().await.expect("it starts again");
    finds(&server, "", 0).await;

    server.kill().expect("it runs");
    fs::remove_dir_all(server.data_path("journal")).expect("its journal");
    // The loss is recorded even if the node no longer acknowledges spans from its disk.
    let file = dir.path().join("only/takt.yaml");
    let config = fs::read_to_string(&file).expect("its configuration");
    fs::write(&file, config.replace("ack: disk", "ack: bucket")).expect("it is written");
    server.run().await.expect("it starts again");
    dismisses_lost_disk(&mut server, 0).await;
    let names = bucket.object_names().await;
    assert!(!names.iter().any(|it| it.contains("/spools/")), "{names:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for several periodic checks; run by `make test-all`"]
async fn a_crashed_node_with_a_spool_makes_results_partial() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a port is free"));
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: ", ack: disk",
        storage: "",
        more: UNBOUNDED,
    };
    let marker = "takt-cluster/spools/crashed";
    bucket.insert(marker, bytes::Bytes::new()).await;
    let replacement = Cluster {
        fields: ", ack: bucket",
        ..cluster
    };
    let [server] = replacement.start(["running"]).await.expect("it starts");
    attention(&server, marker, true).await;
    let (_, why) = count(&server, "").await.expect("a result");
    assert!(why.is_some_and(|it| it.contains("may not have uploaded")));

    let [_returned] = cluster.start(["crashed"]).await.expect("it joins");
    let is_resolved = eventually(SOON, || async {
        ensure!(server.log().contains("resolved: Node `crashed` stopped"));
        Ok(())
    });
    is_resolved.await.expect("the node has returned");
    let (_, why) = count(&server, "").await.expect("a result");
    assert!(why.is_some(), "it has returned without its disk");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_restores_the_control_log_of_an_owner_that_stops_while_it_waits() {
    let (dir, new_dir, store) = (directory(), directory(), directory());
    let (mut owner, spans) = filled(&dir, store.path()).await;
    set_retention(&owner, "365d", &[]);
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let config = format!("{UNBOUNDED}{}", using(store.path(), ""));
    let prepared = Server::prepare(binary, new_dir.path(), &config);
    let mut replacement = prepared.expect("ports are free");
    replacement.spawn().expect("it starts");
    let waits = eventually(SOON, || async {
        ensure!(replacement.log().contains("has no control log"));
        Ok(())
    });
    waits.await.expect("it finds the owner's backup");
    owner.stop().await.expect("it stops");
    replacement.wait_until_ready().await.expect("it starts");
    let overrides = ctl(&replacement, &[&["overrides", "get"][..], &TENANT].concat());
    assert!(overrides.contains("block_retention=8760h"), "{overrides}");
    // The owner's shutdown was clean, so no spans are lost and the result is complete.
    finds(&replacement, "", spans).await;
}

#[tokio::test]
async fn another_installation_deletes_nothing_until_it_takes_the_store_over() {
    let (dir, other_dir, store) = (directory(), directory(), directory());
    let (mut owner, spans) = filled(&dir, store.path()).await;
    let other = start(&other_dir, &using(store.path(), "")).await;
    ctl(&other, &["tenant", "create", "single-tenant"]);
    set_retention(&other, "1s", &[]);
    attention(&other, "belongs to another installation", true).await;
    assert!(other.log().contains("belongs to another installation"));
    let (is_well, findings) = takt(other_dir.path(), &["doctor"]);
    assert!(
        !is_well && findings.contains("takt store take-over"),
        "{findings}"
    );
    attention(&owner, "reported by", true).await;

    let redact = ["job", "redact-traces", "--query", "{ status = error }"];
    ctl(&other, &[&redact[..], &TENANT].concat());
    let listed = eventually(SOON, || async {
        let (_, plan) = takt(other_dir.path(), &["store", "take-over", "--dry-run"]);
        ensure!(plan.contains("Redaction job"), "{plan}");
        Ok(())
    });
    listed.await.expect("the dry run lists a waiting redaction");

    let (is_done, refusal) = takt(other_dir.path(), &["store", "take-over"]);
    assert!(!is_done && refusal.contains("stop it first"), "{refusal}");
    owner.stop().await.expect("it stops");
    let record = || fs::read(store.path().join("@owner.json")).expect("the owner's record");
    let before = record();
    let (_, plan) = takt(other_dir.path(), &["store", "take-over", "--dry-run"]);
    assert!(plan.contains("A retention of 1 second deletes"), "{plan}");
    assert_eq!(record(), before, "a dry run changes nothing");
    finds(&other, "", spans).await;

    let (is_done, said) = takt(other_dir.path(), &["store", "take-over"]);
    assert!(is_done, "{said}");
    let kept = store.path().join("@control.backup.before-takeover-1");
    assert!(kept.exists(), "{said}");
    attention(&other, "another installation", false).await;
    finds(&other, "", 0).await;
    owner.run().await.expect("it starts");
    attention(&owner, "The store belongs to another installation\"", true).await;
}

#[tokio::test]
async fn with_a_changed_prefix_results_are_partial_and_new_spans_wait_in_the_journal() {
    let (dir, store, typo) = (directory(), directory(), directory());
    let (mut server, spans) = filled(&dir, store.path()).await;
    server.stop().await.expect("it stops");
    drop(server);
    let mut server = start(&dir, &using(typo.path(), "")).await;
    attention(&server, "not the one that this process used before", true).await;
    let corpus = shop();
    send(&server, &corpus, [5]).await;
    let new = corpus.request_span_count(5) as u64;
    let (found, why) = count(&server, "").await.expect("a result");
    assert!(found == new && why.is_some_and(|it| it.contains("may be missing")));
    server.stop().await.expect("it stops");
    assert_eq!(files(typo.path()), BTreeMap::new());

    let server = start(&dir, &using(store.path(), "")).await;
    finds(&server, "", spans + new).await;
}

#[tokio::test]
async fn a_mistaken_retention_shows_in_its_dry_run_and_is_undone_without_redacted_traces() {
    let (dir, store) = (directory(), directory());
    let (server, spans) = filled(&dir, store.path()).await;
    let dry_run = |retention| set_retention(&server, retention, &["--dry-run", "-o", "json"]);
    let harmless = dry_run("6m");
    assert!(
        harmless.contains("kept for 6 minutes. No stored block"),
        "{harmless}"
    );
    let shown = eventually(SOON, || async {
        let warnings = dry_run("1s");
        ensure!(
            warnings.contains("A retention of 1 second deletes"),
            "{warnings}"
        );
        Ok(())
    });
    shown.await.expect("the blocks are a second old");
    let found = server.client().search("{ }", 1, 1).await.expect("a search");
    let trace = found[0]["traceID"].as_str().expect("an id").to_owned();
    let redacted = server.client().span_ids(&trace).await.expect("a trace");

    set_retention(&server, "1s", &[]);
    finds(&server, "", 0).await;
    set_retention(&server, "30d", &[]);
    let query = format!("{{ trace:id = \"{trace}\" }}");
    let redact = ["job", "redact-traces", "--query", &query];
    ctl(&server, &[&redact[..], &TENANT].concat());
    let done = eventually(SOON, || async {
        let jobs = ctl(
            &server,
            &["job", "list", "--kinds", "redaction", "-o", "json"],
        );
        ensure!(jobs.contains("JOB_STATE_DONE"), "{jobs}");
        Ok(())
    });
    done.await
        .expect("a redaction does not wait for the grace period");
    let id = u128::from_str_radix(&trace, 16).expect("hex").to_be_bytes();
    assert_eq!(
        files_with(&store.path().join("single-tenant"), &id),
        [""; 0].map(PathBuf::from)
    );

    let (_, plan) = takt(dir.path(), &["block", "restore", "--dry-run"]);
    assert!(plan.contains("single-tenant: would restore"), "{plan}");
    finds(&server, "", 0).await;
    let (is_done, said) = takt(dir.path(), &["block", "restore"]);
    // The dry run has left the blocks for this command.
    assert!(
        is_done && said.contains("single-tenant: restored"),
        "{said}"
    );
    finds(&server, "", spans - redacted.len() as u64).await;
}

#[tokio::test]
async fn a_redaction_deletes_the_expired_blocks_that_it_cannot_read() {
    let (dir, store) = (directory(), directory());
    let (server, _) = filled(&dir, store.path()).await;
    set_retention(&server, "1s", &[]);
    finds(&server, "", 0).await;
    let objects = |name: &str| -> Vec<PathBuf> {
        let blocks = fs::read_dir(store.path().join("single-tenant")).expect("a directory");
        let paths = blocks.flatten().map(|block| block.path().join(name));
        paths.filter(|path| path.exists()).collect()
    };
    assert!(!objects("data.parquet").is_empty());
    for meta in objects("meta.json") {
        fs::write(meta, "damaged").expect("a file");
    }
    let redact = ["job", "redact-traces", "--query", "{ status = error }"];
    ctl(&server, &[&redact[..], &TENANT].concat());
    let done = eventually(SOON, || async {
        let list = ["job", "list", "--kinds", "redaction", "-o", "json"];
        let jobs = ctl(&server, &list);
        ensure!(jobs.contains("JOB_STATE_DONE"), "{jobs}");
        Ok(())
    });
    done.await.expect("the redaction ends");
    assert_eq!(objects("data.parquet"), [""; 0].map(PathBuf::from));
}

#[tokio::test]
async fn a_read_only_process_answers_queries_and_leaves_the_store_as_it_is() {
    let (dir, reader_dir, store) = (directory(), directory(), directory());
    let (mut owner, spans) = filled(&dir, store.path()).await;
    owner.stop().await.expect("it stops");
    let before = files(store.path());
    let mut reader = start(&reader_dir, &using(store.path(), ", read_only: true")).await;
    ctl(&reader, &["tenant", "create", "single-tenant"]);
    set_retention(&reader, "1s", &[]);
    let mut sender = reader.sender().await.expect("OTLP is served");
    let sent = sender
        .send(shop().request(0, ReplayOptions::default()))
        .await;
    let rejection = format!("{:?}", sent.err());
    assert!(rejection.contains("storage.read_only"), "{rejection}");
    let redact = ["job", "redact-traces", "--query", "{ status = error }"];
    let rejection = complaint(&reader, &[&redact[..], &TENANT].concat());
    assert!(rejection.contains("storage.read_only"), "{rejection}");
    finds(&reader, "", spans).await;
    let (is_done, said) = takt(
        reader_dir.path(),
        &["block", "convert", "--to", "vparquet4"],
    );
    assert!(!is_done && said.contains("storage.read_only"), "{said}");
    reader.stop().await.expect("it stops");
    assert!(files(store.path()) == before, "the store has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_whose_storage_differs_from_its_clusters_does_not_start() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a port is free"));
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: "",
        storage: "",
        more: "",
    };
    let [prod] = cluster.start(["prod"]).await.expect("it starts");
    let mistakes = [
        (
            "staging",
            "prefix: blocks",
            "prefix: staging",
            "its own `cluster.prefix`",
        ),
        (
            "typo",
            "enabled: true",
            "enabled: true, prefix: typo",
            "correct `cluster.prefix`",
        ),
    ];
    for (node, right, wrong, advice) in mistakes {
        let (mut server, _) = cluster.prepare(node, None).expect("ports are free");
        let (own, file) = (
            dir.path().join(node),
            dir.path().join(node).join("takt.yaml"),
        );
        let config = fs::read_to_string(&file).expect("its file");
        fs::write(file, config.replace(right, wrong)).expect("its file");
        let error = server.run().await.expect_err("it must not start");
        assert!(error.to_string().contains(advice), "{error}");
        let (is_well, findings) = takt(&own, &["doctor"]);
        assert!(!is_well && findings.contains(advice), "{findings}");
    }
    for node in ["staging", "typo"] {
        attention(&prod, &format!("reported by {node}"), true).await;
    }
    let nodes = ctl(&prod, &["node", "list"]);
    assert!(
        !nodes.contains("staging") && !nodes.contains("typo"),
        "{nodes}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_cluster_that_starts_as_a_single_process_returns_partial_results() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a port is free"));
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: "",
        storage: "",
        more: UNBOUNDED,
    };
    let (mut server, _) = cluster.prepare("only", None).expect("ports are free");
    let own = dir.path().join("only");
    let config = fs::read_to_string(own.join("takt.yaml")).expect("its file");
    // With any other id, a single process rejects the cluster's control log.
    let config = config.replace("control: {", "control: { node_id: 1,");
    fs::write(own.join("takt.yaml"), &config).expect("its file");
    server.run().await.expect("it starts");
    let has_heartbeat = eventually(SOON, || async {
        let (_, status) = takt(&own, &["store", "status"]);
        ensure!(status.contains("includes revision"), "{status}");
        Ok(())
    });
    has_heartbeat.await.expect("the cluster owns its store");
    server.kill().expect("it runs");
    let is_kept = |line: &&str| !line.starts_with("cluster:") && !line.starts_with("control:");
    let lines: Vec<&str> = config.lines().filter(is_kept).collect();
    fs::write(own.join("takt.yaml"), lines.join("\n")).expect("its file");

    server.run().await.expect("it starts");
    attention(&server, "a cluster that did not stop cleanly", true).await;
    let (_, status) = takt(&own, &["store", "status"]);
    assert!(status.contains("did not stop cleanly"), "{status}");
    let (_, why) = count(&server, "").await.expect("a result");
    assert!(why.is_some_and(|it| it.contains("may be missing")));
}

#[tokio::test]
async fn a_full_live_store_writes_a_block_without_waiting_for_its_age() {
    let (dir, corpus) = (directory(), shop());
    let small = "ingest: { max_block_age: 1h, trace_idle: 100ms, max_live_bytes: 2MiB, max_block_bytes: 2MiB }\nmultitenancy: { enabled: true }\n";
    let server = start(&dir, small).await;
    let http = takt_testkit::plain_http_client();
    let post = async |tenant: &str, request: usize| {
        let post = http.post(format!("{}/v1/traces", server.otlp_http()));
        let post = post.header("content-type", "application/x-protobuf");
        let body = corpus.request(request, ReplayOptions::default());
        let sent = post.header("x-scope-orgid", tenant).body(body).send().await;
        assert_eq!(sent.expect("a response").status(), 200);
    };
    // No tenant alone reaches the size of a block.
    for request in 0..corpus.len().min(120) {
        post(&format!("tenant-{}", request % 8), request).await;
    }
    post("last", 0).await;
    let found = eventually(SOON, || async {
        let traces = server
            .client()
            .with_tenant("last")
            .search("{ }", 1, 1)
            .await?;
        ensure!(!traces.is_empty(), "the last request is not found");
        Ok(())
    });
    found.await.expect("memory is freed");
    assert!(
        server.log().contains("crossed its limit"),
        "it was never full"
    );
}
