//! Tests the maintenance of blocks: compaction, retention, redaction and the deletion of tenants.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_testkit::{BlockTotals, Corpus, ReplayOptions, Server, eventually, spans_by_trace};
use takt_wire::tempopb::backend_scheduler_client::BackendSchedulerClient;
use takt_wire::tempopb::{RedactionMode, SubmitRedactionRequest, TraceQlSelector};

use super::cluster::finds;
use super::tempo_blocks::job_ends;
use super::{ctl, directory, send, shop, start};

const WAIT: Duration = Duration::from_secs(60);
/// Configuration that writes small blocks, compacts them every second, and deletes the replaced blocks at once.
const BUSY: &str = "
ingest: { max_block_age: 100ms, trace_idle: 0s }
compaction: { cycle: 1s }
";

/// Sends the first requests of the corpus, each after the previous one is in a block.
async fn send_as_separate_blocks(server: &Server, corpus: &Corpus, requests: usize) {
    let mut sent = 0;
    for request in 0..requests {
        send(server, corpus, [request]).await;
        sent += corpus.request_span_count(request) as u64;
        let flushed = eventually(WAIT, || async {
            let stored = server.metric("takt_ingest_spans_stored_total").await?;
            ensure!(stored >= sent, "{stored} of {sent} spans are in blocks");
            Ok(())
        });
        flushed.await.expect("the request is stored");
    }
}

/// Returns the files under `dir` that contain `text`, either directly or inside a zstd frame.
pub(super) fn files_with(dir: &Path, text: &[u8]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(&dir).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            let bytes = std::fs::read(&path).unwrap_or_default();
            let has = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text);
            let frames = bytes.windows(4).enumerate();
            let frames = frames.filter(|(_, magic)| *magic == [0x28, 0xb5, 0x2f, 0xfd]);
            let mut packed = frames.filter_map(|(at, _)| {
                let mut decoder = zstd::Decoder::new(&bytes[at..]).ok()?.single_frame();
                let mut raw = Vec::new();
                std::io::copy(&mut decoder, &mut raw).ok()?;
                Some(raw)
            });
            if has(&bytes) || packed.any(|raw| has(&raw)) {
                found.push(path);
            }
        }
    }
    found
}

/// Writes a quarantine file, as Takt does for a block that it cannot encode, and returns its path. The file consists of
/// length-prefixed requests, and at least one of them contains `text`.
fn set_aside(data: &Path, corpus: &Corpus, text: &str) -> PathBuf {
    let requests = (0..50).map(|request| corpus.request(request, ReplayOptions::default()));
    let framed = requests.flat_map(|request| {
        let length = u32::try_from(request.len()).expect("requests are small");
        [&length.to_le_bytes()[..], &request].concat()
    });
    let framed: Vec<u8> = framed.collect();
    let has = |window: &[u8]| window == text.as_bytes();
    assert!(framed.windows(text.len()).any(has));
    let dir = data.join("journal/set-aside");
    std::fs::create_dir_all(&dir).expect("a directory");
    let path = dir.join(format!("single-tenant.{}.otlp", uuid::Uuid::nil()));
    std::fs::write(&path, framed).expect("a file");
    path
}

/// Returns the `app.order_id` of a trace, a value that no other trace has.
async fn order_of(server: &Server, trace: &str) -> String {
    let found = server.client().get(&format!("/api/traces/{trace}")).await;
    let text = found.expect("a trace").text();
    let key = "\"app.order_id\",\"value\":{\"stringValue\":\"";
    let text = text.replace(": ", ":").replace(' ', "");
    let begin = text.find(key).expect("it has an order") + key.len();
    text[begin..].chars().take_while(|c| *c != '"').collect()
}

/// Submits a dry run of a redaction, as Tempo's tools do, to count the traces that match `query`. Returns the job's ID.
async fn count_traces(
    server: &Server,
    query: &str,
    tokens: &[&str],
) -> Result<String, tonic::Status> {
    let query = query.to_owned();
    let mut request = tonic::Request::new(SubmitRedactionRequest {
        query: Some(TraceQlSelector { query }),
        mode: RedactionMode::DryRun.into(),
        ..SubmitRedactionRequest::default()
    });
    for token in tokens {
        let token = format!("Bearer {}", token.trim()).parse();
        let token = token.expect("a token is a header");
        request.metadata_mut().append("authorization", token);
    }
    let address = server.client().base_url().to_owned();
    let client = BackendSchedulerClient::connect(address).await;
    let mut client = client.expect("the server listens");
    let answer = client.submit_redaction(request).await?.into_inner();
    Ok(answer.batch_id)
}

#[tokio::test]
async fn small_blocks_become_one_and_every_answer_stays() {
    let dir = directory();
    let corpus = shop();
    // The test counts blocks on disk. Running queries still need the replaced ones for a moment.
    let config = BUSY.replace("cycle: 1s", "cycle: 1s, compacted_block_retention: 3s");
    let server = start(&dir, &config).await;
    send_as_separate_blocks(&server, &corpus, 60).await;
    let mut expected = Vec::new();
    for request in 0..60 {
        let traces = spans_by_trace(&corpus.request(request, ReplayOptions::default()));
        expected.extend(traces.expect("the corpus is OTLP"));
    }
    let spans = expected.iter().map(|(_, spans)| spans).sum::<usize>();
    let merged = eventually(WAIT, || async {
        let stored = BlockTotals::from_dir(&server.data_path("blocks"))?;
        ensure!(stored.blocks <= 8, "there are {} blocks", stored.blocks);
        ensure!(stored.spans == spans, "{} spans of {spans}", stored.spans);
        Ok(())
    });
    merged.await.expect("blocks are merged");
    let client = server.client();
    for (trace, _) in expected.iter().step_by(50) {
        let all = expected.iter().filter(|(other, _)| other == trace);
        let all = all.map(|(_, spans)| spans).sum::<usize>();
        let found = client
            .span_ids(trace)
            .await
            .expect("a trace can be asked for");
        assert_eq!(found.len(), all, "trace {trace}");
    }
    let jobs = ctl(&server, &["job", "list"]);
    assert!(jobs.contains("compaction"), "{jobs}");
}

#[tokio::test]
async fn whoever_shows_two_tokens_shows_none() {
    let dir = directory();
    let server = start(&dir, BUSY).await;
    let token = std::fs::read_to_string(server.data_path("control/admin.token"));
    let token = token.expect("the server made a token");
    let refused = count_traces(&server, "{ }", &[&token, "junk"]).await;
    assert_eq!(refused.unwrap_err().code(), tonic::Code::Unauthenticated);
}

#[tokio::test]
async fn traces_that_were_taken_out_are_nowhere() {
    let dir = directory();
    let corpus = shop();
    // With these settings, the blocks that a merge replaces stay readable for an hour.
    let server = start(&dir, BUSY).await;
    send_as_separate_blocks(&server, &corpus, 50).await;
    let merged = eventually(WAIT, || async {
        let jobs = ctl(
            &server,
            &["job", "list", "--kinds", "compaction", "-o", "json"],
        );
        ensure!(jobs.contains("JOB_STATE_DONE"), "{jobs}");
        Ok(())
    });
    merged.await.expect("blocks are merged");
    let client = server.client();
    let found = client.search("{ span.app.order_id != \"\" }", 1, 1);
    let found = found.await.expect("a search");
    let trace = found[0]["traceID"].as_str().expect("an id").to_owned();
    let order = order_of(&server, &trace).await;
    let data = dir.path().join("data");
    let set_aside = set_aside(&data, &corpus, &order);
    let others = files_with(&data, order.as_bytes());
    assert!(others.len() > 1, "{order} is in {others:?}");

    let query = format!("{{ span.app.order_id = \"{order}\" }}");
    let redact = [
        "job",
        "redact-traces",
        "--tenant",
        "single-tenant",
        "--query",
        &query,
    ];
    let refused = count_traces(&server, &query, &[]).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::Unauthenticated, "{refused}");
    let token = std::fs::read_to_string(server.data_path("control/admin.token"));
    let token = token.expect("the server made a token");
    let job = count_traces(&server, &query, &[&token]).await;
    let job = job.expect("the token is the admin's");
    assert!(ctl(&server, &["job", "get", &job]).contains("redaction"));
    let done = |least: usize| {
        let server = &server;
        move || async move {
            let jobs = ctl(
                server,
                &["job", "list", "--kinds", "redaction", "-o", "json"],
            );
            let done = jobs.matches("JOB_STATE_DONE").count();
            ensure!(done >= least, "{jobs}");
            Ok(jobs)
        }
    };
    let jobs = eventually(WAIT, done(1)).await.expect("it is counted");
    assert!(jobs.contains("\"traces\""), "{jobs}");
    assert!(
        !server
            .client()
            .span_ids(&trace)
            .await
            .expect("an answer")
            .is_empty()
    );

    ctl(&server, &redact);
    eventually(WAIT, done(2)).await.expect("it is taken out");
    assert_eq!(
        server.client().span_ids(&trace).await.expect("an answer"),
        Vec::<String>::new()
    );
    let mut left = files_with(&data, order.as_bytes());
    // The control log and its backup record who requested the redaction, and for what.
    left.retain(|it| !it.starts_with(data.join("control")) && !it.ends_with("@control.backup"));
    assert!(left.is_empty(), "{order} is in {left:?}");
    assert!(set_aside.exists(), "the other traces stay");
}

/// Retries the only job of a kind, unless Takt is already retrying it.
pub(super) fn retry_job(server: &Server, kind: &str) {
    let jobs = ctl(server, &["job", "list", "--kinds", kind, "-o", "json"]);
    let is_id = |text: &&str| uuid::Uuid::parse_str(text).is_ok();
    let job = jobs.split('"').find(is_id).expect("the job has an ID");
    super::try_ctl(server, &["job", "retry", job]);
}

#[tokio::test]
async fn a_damaged_journal_file_keeps_a_redaction_and_a_tenant_deletion_from_finishing() {
    let (dir, corpus) = (directory(), shop());
    let server = start(&dir, BUSY).await;
    ctl(&server, &["tenant", "create", "single-tenant"]);
    send(&server, &corpus, [0]).await;
    let name = "spans/00000000000000000007.damaged";
    let damaged = server.data_path("journal").join(name);
    std::fs::write(&damaged, "spans").expect("a file");
    std::fs::write(server.data_path("journal/usage.damaged"), "no spans").expect("a file");

    let redact = ["job", "redact-traces", "--tenant=single-tenant"];
    ctl(&server, &[&redact[..], &["--query", "{ true }"]].concat());
    job_ends(&server, "redaction", name).await;
    finds(&server, "", corpus.request_span_count(0) as u64).await;

    ctl(&server, &["tenant", "delete", "single-tenant"]);
    job_ends(&server, "tenant_purge", name).await;
    let stored = BlockTotals::from_dir(&server.data_path("blocks"));
    assert_eq!(stored.expect("the store is readable").blocks, 0);
    let tenant = ctl(&server, &["tenant", "get", "single-tenant", "-o", "json"]);
    assert!(tenant.contains("DELETING"), "{tenant}");

    std::fs::remove_file(damaged).expect("the file exists");
    retry_job(&server, "tenant_purge");
    job_ends(&server, "tenant_purge", "JOB_STATE_DONE").await;
}

#[tokio::test]
async fn traces_in_several_blocks_are_taken_out_by_what_they_are_as_a_whole() {
    let dir = directory();
    let corpus = shop();
    let server = start(&dir, BUSY).await;
    send_as_separate_blocks(&server, &corpus, 20).await;
    let spans: usize = (0..20)
        .map(|request| corpus.request_span_count(request))
        .sum();
    server
        .wait_until_stored(spans, WAIT)
        .await
        .expect("all is stored");
    // Each service sends its own spans, so the client span and the server span are in different blocks.
    let query = "{ kind = client } > { kind = server }";
    let client = server.client();
    let found = client.search(query, 1000, 1).await.expect("a search");
    assert!(!found.is_empty());
    // The first query must redact none of these traces, although some of their parts have no client span.
    for (done, (taken, left)) in [("!{ kind = client }", found.len()), (query, 0)]
        .into_iter()
        .enumerate()
    {
        let redact = ["job", "redact-traces", "--tenant", "single-tenant"];
        ctl(&server, &[&redact[..], &["--query", taken]].concat());
        let gone = eventually(WAIT, || async {
            let jobs = ["job", "list", "--kinds", "redaction", "-o", "json"];
            let jobs = ctl(&server, &jobs);
            ensure!(jobs.matches("JOB_STATE_DONE").count() > done, "{jobs}");
            Ok(())
        });
        gone.await.expect("they are taken out");
        let found = client.search(query, 1000, 1).await.expect("a search");
        assert_eq!(found.len(), left, "{taken}");
    }
}

#[tokio::test]
async fn old_blocks_go_but_for_what_is_kept_longer_and_a_tenant_with_everything() {
    let dir = directory();
    let corpus = shop();
    let server = start(&dir, BUSY).await;
    send(&server, &corpus, 0..20).await;
    let spans: usize = (0..20)
        .map(|request| corpus.request_span_count(request))
        .sum();
    server
        .wait_until_stored(spans, WAIT)
        .await
        .expect("all is stored");
    let client = server.client();
    let failed = client.search("{ status = error }", 1000, 1);
    let failed = failed.await.expect("a search").len();
    assert!(failed > 0);
    let keep = "compaction.keep=90d { status = error }";
    ctl(&server, &["tenant", "create", "single-tenant"]);
    let change = ["overrides", "change", "--tenant", "single-tenant"];
    let set = ["--set", keep, "--set", "compaction.block_retention=1s"];
    ctl(&server, &[&change[..], &set].concat());
    let kept = eventually(WAIT, || async {
        let client = server.client();
        let all = client.search("{ }", 1000, 1).await?.len();
        ensure!(
            all == failed,
            "{all} traces are there, of which {failed} failed"
        );
        Ok(())
    });
    kept.await.expect("the others are gone");
    let shorter = ["--set", "compaction.keep=1s { status = error }"];
    ctl(&server, &[&change[..], &shorter].concat());
    let gone = eventually(WAIT, || async {
        let left = server.client().search("{ }", 1000, 1).await?;
        ensure!(left.is_empty(), "{} traces are there", left.len());
        Ok(())
    });
    gone.await.expect("a rule that is shorter now holds");

    ctl(&server, &["tenant", "delete", "single-tenant"]);
    let gone = eventually(WAIT, || async {
        let left = server.data_path("blocks/single-tenant").join("takt");
        let stored = BlockTotals::from_dir(&server.data_path("blocks"))?;
        ensure!(
            stored.blocks == 0 && !left.join("index").exists(),
            "{stored:?}"
        );
        let tenants = ctl(&server, &["tenant", "get", "single-tenant", "-o", "json"]);
        ensure!(tenants.contains("DELETED"), "{tenants}");
        anyhow::Ok(())
    });
    gone.await.context(server.log()).expect("it is deleted");
}
