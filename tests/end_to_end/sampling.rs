//! Tests tail sampling, in tenants that have sampling policies.

mod admin_api;
mod backtest;
mod canary;
mod decisions;
mod head;
mod isolation;
mod limits;
mod policy_sources;
mod segments;
pub(crate) mod timing;
mod trace_ids;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use serde_json::Value;
use takt_testkit::{Corpus, ReplayOptions, Server, Signal, eventually};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};

use super::billing::{used, wait_for_more_reports};
use super::{ctl, directory, shop, start, wait_for_admin_changes};

/// Configuration that samples and flushes traces within seconds. Compaction is off, so that spans can be counted.
const QUICK: &str = "ingest: { decision_wait: 2s, max_block_age: 500ms, trace_idle: 100ms }\nmetering: { report_every: 300ms }\ncompaction: { enabled: false }\n";
const REQUESTS: usize = 5;
const KILLS: u64 = 50;
const SOON: Duration = Duration::from_secs(30);

/// A trace that was sent, with the facts that decide its fate when policies keep all errors and half of the rest.
#[derive(Debug, Clone, Copy, Default)]
struct Sent {
    spans: usize,
    /// Number of spans that were sent without a trace state.
    plain: usize,
    has_error: bool,
    is_in_half: bool,
}

impl Sent {
    fn kept(self) -> usize {
        if self.has_error || self.is_in_half {
            self.spans
        } else {
            0
        }
    }
}

/// Sends `REQUESTS` requests with trace IDs that depend on `salt`, and records the traces in `sent`.
async fn send(server: &Server, corpus: &Corpus, salt: u64, sent: &mut BTreeMap<String, Sent>) {
    let mut sender = server.sender().await.expect("OTLP is served");
    for index in 0..REQUESTS {
        let request = corpus.request(index, ReplayOptions { salt, shift: 0 });
        let mut columns = SpanColumns::default();
        let limits = DecodeLimits {
            max_attribute_bytes: 0,
        };
        let decoded = Decoder::default().append(&mut columns, &request, &limits);
        decoded.expect("the corpus is OTLP");
        for (row, (trace, status)) in (0..).zip(columns.trace.iter().zip(&columns.status)) {
            let id = columns.traces.id[*trace as usize];
            let of = sent.entry(id.to_string()).or_default();
            of.spans += 1;
            of.plain += usize::from(columns.trace_state.get(row).is_none());
            of.has_error |= *status == 2;
            of.is_in_half = id.0[9] >= 0x80;
        }
        sender.send(request).await.expect("a request is taken");
    }
}

async fn keep_errors_and_half(server: &Server) {
    let errors = ("errors", "{status_code: {status_codes: [ERROR]}}");
    sample_by(
        server,
        &[errors, ("half", "{probabilistic: {share: 500000000}}")],
    )
    .await;
}

async fn sample_by(server: &Server, policies: &[(&str, &str)]) {
    ctl(server, &["tenant", "create", "single-tenant"]);
    for (name, rule) in policies {
        let create = ["policy", "create", "single-tenant", "--name", name];
        ctl(server, &[&create[..], &["--rule", rule]].concat());
    }
    wait_for_admin_changes(&[server]).await;
}

async fn get(server: &Server, path: &str) -> Value {
    server
        .client()
        .get(path)
        .await
        .expect("an answer")
        .json()
        .expect("a document")
}

/// Checks that the spans that the sampler has received equal the sum of its kept, dropped and waiting spans.
async fn is_conserved(server: &Server) -> anyhow::Result<()> {
    let mut parts = 0;
    for part in ["kept_total", "dropped_total", "waiting"] {
        parts += metric(server, &format!("takt_sampler_spans_{part}")).await?;
    }
    ensure!(parts > 0 && parts == metric(server, "takt_sampler_spans_received_total").await?);
    Ok(())
}

/// Returns a metric from `/metrics`, summed over its labels.
async fn metric(server: &Server, name: &str) -> anyhow::Result<usize> {
    Ok(server.metric(name).await?.try_into()?)
}

/// Searches for up to `most` traces, and returns the number of spans of each, by trace ID.
async fn found(server: &Server, most: usize) -> BTreeMap<String, usize> {
    let traces = server.client().search("{ }", most, 0).await;
    let traces = traces.expect("an answer").into_iter().map(|trace| {
        let services = trace["serviceStats"].as_object().into_iter().flatten();
        let spans = services.filter_map(|(_, stats)| stats["spanCount"].as_u64());
        let id = trace["traceID"].as_str().expect("an id");
        let spans = usize::try_from(spans.sum::<u64>()).expect("few");
        (format!("{id:0>32}"), spans)
    });
    traces.collect()
}

#[tokio::test]
async fn what_is_kept_is_the_same_however_often_the_process_dies() {
    let dir = directory();
    let corpus = shop();
    let mut server = start(&dir, QUICK).await;
    keep_errors_and_half(&server).await;
    let mut sent = BTreeMap::new();
    for kill in 0..KILLS {
        send(&server, &corpus, kill + 1, &mut sent).await;
        // Vary the delay, so that the kills hit different moments between the arrival of a span and its flush.
        tokio::time::sleep(Duration::from_millis(7 * (kill % 10).pow(2))).await;
        if kill == KILLS / 2 {
            // The pause is the fault. It lasts longer than `decision_wait`.
            server.signal(Signal::Stop).expect("the server runs");
            tokio::time::sleep(Duration::from_secs(4)).await;
            server.signal(Signal::Continue).expect("the server runs");
        }
        if kill % 10 == 9 {
            eventually(SOON, || is_conserved(&server))
                .await
                .expect("no span is lost");
        }
        server.kill().expect("the server runs");
        server.run().await.expect("the server starts again");
    }
    let dropped = sent.values().filter(|trace| trace.kept() == 0);
    let by_error = sent.values();
    let by_error = by_error.filter(|trace| trace.has_error && !trace.is_in_half);
    assert!(dropped.count() > 0 && by_error.count() > 0, "{sent:?}");

    let expected: BTreeMap<&str, usize> = sent
        .iter()
        .map(|(id, trace)| (id.as_str(), trace.kept()))
        .filter(|(_, spans)| *spans > 0)
        .collect();
    let kept = expected.values().sum();
    let settled = eventually(SOON, || async {
        let found = found(&server, sent.len()).await;
        let found = found.iter().map(|(id, spans)| (id.as_str(), *spans));
        let found = found.collect::<BTreeMap<_, _>>();
        ensure!(found == expected, "{} of {}", found.len(), expected.len());
        Ok(())
    });
    settled.await.expect("all is decided");
    // The tenant is charged exactly once for every span sent, not only for the spans kept.
    let all: usize = sent.values().map(|trace| trace.spans).sum();
    let metered = eventually(SOON, || async {
        let used = used(&server);
        ensure!(
            used.get("received_spans") >= Some(&(all as u64)),
            "{used:?}"
        );
        Ok(())
    });
    metered.await.expect("all is reported");
    wait_for_more_reports(&server).await;
    assert_eq!(used(&server)["received_spans"], all as u64);
    let billed = used(&server)["kept_bytes"] as f64 / used(&server)["received_bytes"] as f64;
    assert!(
        (billed - kept as f64 / all as f64).abs() < 0.1,
        "{billed} of the bytes count as kept"
    );
    let stored = server
        .wait_until_stored(kept, SOON)
        .await
        .expect("still there");
    assert_eq!(stored.spans, kept, "nothing is stored twice");
}

/// After a restart, the sampler resumes behind the spans that it has copied, and does not reread them for metering.
#[tokio::test]
async fn spans_are_billed_when_the_process_dies_as_soon_as_they_are_copied() {
    let (dir, mut sent) = (directory(), BTreeMap::new());
    let options = "ingest: { decision_wait: 2500ms }\nmetering: { report_every: 1h }\n";
    let mut server = start(&dir, options).await;
    keep_errors_and_half(&server).await;
    send(&server, &shop(), 1, &mut sent).await;
    server.kill().expect("the server runs");
    server.run().await.expect("the server starts again");
    let kept: usize = sent.values().map(|trace| trace.kept()).sum();
    let copied = eventually(SOON, || async {
        ensure!(found(&server, sent.len()).await.values().sum::<usize>() == kept);
        Ok(())
    });
    copied.await.expect("all is decided");
    server.kill().expect("the server runs");
    server.configure(QUICK).expect("its file can be written");
    server.run().await.expect("the server starts again");
    let all: u64 = sent.values().map(|trace| trace.spans as u64).sum();
    let metered = eventually(SOON, || async {
        let used = used(&server);
        ensure!(
            used.get("received_spans") == Some(&all),
            "{used:?} of {all}"
        );
        Ok(())
    });
    metered.await.expect("all is reported");
}

#[tokio::test]
async fn kept_spans_say_how_many_they_stand_for_and_none_is_lost_on_the_way() {
    let dir = directory();
    let corpus = shop();
    let server = start(&dir, QUICK).await;
    keep_errors_and_half(&server).await;
    let mut sent = BTreeMap::new();
    send(&server, &corpus, 1, &mut sent).await;
    let all: usize = sent.values().map(|trace| trace.spans).sum();
    let kept: usize = sent.values().map(|trace| trace.kept()).sum();
    let stored = server
        .wait_until_stored(kept, SOON)
        .await
        .expect("what is kept is stored");
    assert_eq!(stored.spans, kept, "and nothing else");
    let of = |name: &'static str| metric(&server, name);
    assert_eq!(of("takt_sampler_spans_received_total").await.unwrap(), all);
    assert_eq!(of("takt_sampler_spans_kept_total").await.unwrap(), kept);
    assert_eq!(
        of("takt_sampler_spans_dropped_total").await.unwrap(),
        all - kept
    );
    let stand_for = sent.values().map(|trace| match trace.has_error {
        true => trace.kept(),
        false => 2 * trace.kept(),
    });
    let count = [("q", "{ } | count_over_time()"), ("since", "87600h")];
    let count = server.client().get_with("/api/metrics/query", &count).await;
    let count = count.expect("an answer").json().expect("series");
    assert!(
        count["message"].to_string().contains("at 95 % confidence"),
        "{count}"
    );
    let counted = count["series"][0]["value"].as_f64();
    // This is a lower bound, because some spans already had a sampling weight when they arrived.
    let least = stand_for.sum::<usize>() as f64;
    let counted = counted.expect("one value");
    assert!((least..least * 1.01).contains(&counted), "{least}: {count}");
    for (bound, side) in [("lower", -1.0), ("upper", 1.0)] {
        let told = get(
            &server,
            &format!(
                "/api/metrics/query?since=87600h&q={{}}|count_over_time() with (bound=\"{bound}\")"
            ),
        )
        .await;
        let bound = told["series"][0]["value"].as_f64().expect("one value");
        assert!(
            (bound - counted) * side > 0.0 && (bound - all as f64) * side > 0.0,
            "{all}: {told}"
        );
    }
    let hits = server
        .client()
        .search("{ }", sent.len(), 1)
        .await
        .expect("an answer");
    assert!(
        hits.iter()
            .any(|hit| hit["spanSet"]["attributes"][0]["value"]["doubleValue"] == 0.5)
    );
    for (id, trace) in sent.iter().filter(|(_, trace)| trace.kept() > 0) {
        let answer = server.client().get(&format!("/api/traces/{id}")).await;
        let answer = answer.expect("an answer").text();
        let state = if trace.has_error {
            "ot=th:0"
        } else {
            "ot=th:8"
        };
        assert!(answer.matches(state).count() >= trace.plain, "{answer}");
        assert!(trace.plain > 0);
    }
}

/// Dropped traces can be explained, searched and restored once, and a backtest agrees with the actual decisions.
#[tokio::test]
async fn dropped_traces_stay_for_a_while() {
    let dir = directory();
    let corpus = shop();
    // The first trace must still be waiting when all have been sent.
    let config = QUICK.replace("decision_wait: 2s", "decision_wait: 8s");
    let server = start(&dir, &config).await;
    keep_errors_and_half(&server).await;
    let mut sent = BTreeMap::new();
    send(&server, &corpus, 1, &mut sent).await;
    let client = server.client();
    let explain = async |id: &str| get(&server, &format!("/api/sampling/explain/{id}")).await;
    let (first, _) = sent
        .iter()
        .find(|(_, trace)| !trace.has_error)
        .expect("some were sent");
    assert_eq!(explain(first).await["outcome"], "waiting");
    let settled = eventually(SOON, || async {
        for (id, trace) in &sent {
            let outcome = if trace.kept() > 0 { "kept" } else { "dropped" };
            let told = explain(id).await;
            ensure!(told["outcome"] == outcome, "{id}: {told}");
            ensure!(told["trace"]["spanCount"] == trace.spans, "{id}: {told}");
        }
        Ok(())
    });
    settled.await.expect("all is decided");
    assert_eq!(explain("1234").await["outcome"], "unknown");

    let (dropped, of) = sent
        .iter()
        .find(|(_, trace)| trace.kept() == 0)
        .expect("some are");
    let told = explain(dropped).await;
    assert_eq!(told["policy"]["name"], "half", "{told}");
    assert_eq!(told["share"], 0.5);
    let found = client.get(&format!("/api/traces/{dropped}")).await;
    assert!(found.expect("an answer").text().contains("spanId"));
    let count = async |query: &str| {
        let asked = [("q", query), ("since", "87600h")];
        let answer = client.get_with("/api/metrics/query", &asked).await;
        let answer = answer.expect("an answer").json().expect("series");
        answer["series"][0]["value"].as_f64().unwrap_or_default()
    };
    let all_dropped = sent.values().filter(|trace| trace.kept() == 0);
    let all_dropped: usize = all_dropped.map(|trace| trace.spans).sum();
    let counted = count("{ } | count_over_time() with (dropped=true, extrapolate=false)").await;
    assert!(
        (counted - all_dropped as f64).abs() < 0.5,
        "{counted} of {all_dropped}"
    );

    let weighed = count("{ } | count_over_time()").await;
    let plain = count("{ } | count_over_time() with (extrapolate=false)").await;
    let restored = ctl_sampling(&server, &["restore", dropped]);
    assert_eq!(
        restored,
        format!("restored 1 trace with {} spans\n", of.spans)
    );
    let again = ctl_sampling(&server, &["restore", dropped]);
    assert!(again.starts_with("nothing to restore"), "{again}");
    let unknown = try_sampling(&server, &["restore", dropped, "bad"]);
    let told = String::from_utf8_lossy(&unknown.stderr);
    assert!(
        !unknown.status.success()
            && told.contains("bad is unknown")
            && !told.contains(dropped.as_str()),
        "{told}"
    );
    assert_eq!(explain(dropped).await["restored"], true);
    let after = count("{ } | count_over_time()").await;
    assert!((after - weighed).abs() < 0.5, "others stand for it");
    let after = count("{ } | count_over_time() with (extrapolate=false)").await;
    assert!((after - plain - of.spans as f64).abs() < 0.5);

    simulates_what_happened(&server, &sent);
    restores_the_rest(&server, all_dropped - of.spans);
}

fn restores_the_rest(server: &Server, spans: usize) {
    let all = [
        "restore",
        "--query",
        "{ }",
        "--since",
        "87600h",
        "--dry-run",
    ];
    assert!(ctl_sampling(server, &all).lines().count() > 1);
    let rest = ctl_sampling(server, &all[..5]);
    assert!(rest.ends_with(&format!(" {spans} spans\n")), "{rest}");
}

fn simulates_what_happened(server: &Server, sent: &BTreeMap<String, Sent>) {
    let set = ctl(
        server,
        &["policy", "get-policy-set", "single-tenant", "-o", "yaml"],
    );
    let file = server.data_path("policies.yaml");
    std::fs::write(&file, &set).expect("a file");
    let file = file.to_str().expect("a path");
    let told = ctl_sampling(server, &["simulate", file, "--since", "87600h"]);
    let kept = sent.values().filter(|trace| trace.kept() > 0).count();
    let rows: [usize; 2] = ["current", "simulated"].map(|name| {
        let row = told.lines().find_map(|line| line.strip_prefix(name));
        let traces = row.and_then(|row| row.split_whitespace().next()?.parse().ok());
        traces.expect("a number")
    });
    assert_eq!(rows, [kept; 2], "{told}");
    let shadow = "{policies: [{spec: {name: all, shadow: true, rule: {always_sample: {}}}}]}";
    std::fs::write(file, shadow).expect("a file");
    let told = ctl_sampling(server, &["simulate", file, "--since", "87600h"]);
    assert!(
        told.contains(&format!(
            "all: shadow policy, would decide {} traces\n",
            sent.len()
        )),
        "{told}"
    );
}

/// The policy keeps one trace of each kind per window. A restart must not make it keep another.
#[tokio::test]
async fn what_policies_have_learned_outlasts_a_restart() {
    let dir = directory();
    let mut server = start(&dir, QUICK).await;
    let once = "{diversity: {fingerprint: ROOT, per_window: 1, window_ns: 2678400000000000}}";
    sample_by(&server, &[("once", once)]).await;
    for (salt, is_new) in [(1, true), (2, false)] {
        let mut sent = BTreeMap::new();
        send(&server, &shop(), salt, &mut sent).await;
        let kept = eventually(SOON, || async {
            let kept = metric(&server, "takt_sampler_spans_kept_total").await?;
            let dropped = metric(&server, "takt_sampler_spans_dropped_total").await?;
            ensure!(kept + dropped >= sent.values().map(|trace| trace.spans).sum());
            Ok(kept)
        });
        assert_eq!(kept.await.expect("all is decided") > 0, is_new);
        server.stop().await.expect("the server stops");
        server.run().await.expect("the server starts again");
    }
}

#[tokio::test]
async fn a_query_that_samplers_cannot_ask_is_refused_when_it_is_written() {
    let dir = directory();
    let server = start(&dir, "").await;
    ctl(&server, &["tenant", "create", "single-tenant"]);
    let create = ["policy", "create", "single-tenant", "--name", "below"];
    let rule = ["--rule", "{traceql: {query: '{ } >> { }'}}"];
    let error = super::complaint(&server, &[&create[..], &rule].concat());
    assert!(
        error.contains("policy `below`: a sampling policy evaluates each span"),
        "{error}"
    );
}

fn try_sampling(server: &Server, arguments: &[&str]) -> std::process::Output {
    Command::new(env!("CARGO_BIN_EXE_takt"))
        .args(["sampling", "--endpoint", server.client().base_url()])
        .args(arguments)
        .output()
        .expect("the binary runs")
}

fn ctl_sampling(server: &Server, arguments: &[&str]) -> String {
    let told = try_sampling(server, arguments);
    let error = String::from_utf8_lossy(&told.stderr);
    assert!(told.status.success(), "{arguments:?}: {error}");
    String::from_utf8_lossy(&told.stdout).into_owned()
}

/// Runs the shell examples of `docs/sampling.md` in order.
#[tokio::test]
async fn the_page_about_sampling_works_as_written() {
    let dir = directory();
    let server = start(&dir, "").await;
    let page = include_str!("../../docs/sampling.md");
    let recipes = page.split("```sh\n").skip(1);
    let recipes: String = recipes
        .filter_map(|rest| rest.split("```").next())
        .collect();
    let takt = env!("CARGO_BIN_EXE_takt");
    let recipes = recipes
        .replace("http://127.0.0.1:3200", server.client().base_url())
        .replace(
            "takt send",
            &format!("{takt} send --endpoint {}", server.otlp_http()),
        )
        .replace(
            "takt query",
            &format!("{takt} query --endpoint {}", server.client().base_url()),
        )
        .replace("takt sampling", &format!("{takt} sampling"))
        .replace("takt ctl", &format!("{takt} ctl"))
        .replace(
            "policies.yaml",
            &server.data_path("policies.yaml").display().to_string(),
        );
    let told = Command::new("sh")
        .args(["-e", "-c", &recipes])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("TAKT_ENDPOINT", server.client().base_url())
        .env("TAKT_TOKEN_FILE", server.data_path("control/admin.token"))
        .output()
        .expect("a shell");
    let text = String::from_utf8_lossy(&told.stdout);
    let error = String::from_utf8_lossy(&told.stderr);
    assert!(told.status.success(), "{text}{error}");
    let of = |name: &'static str| metric(&server, name);
    let received = of("takt_sampler_spans_received_total").await.unwrap();
    let kept = of("takt_sampler_spans_kept_total").await.unwrap();
    assert_eq!(received, shop().span_count());
    assert!(2 * kept < received, "half the cost: {kept} of {received}");
    assert!(
        text.contains("105 of 105 traces with an error are kept"),
        "{text}"
    );
    let forgotten = super::complaint(&server, &["policy", "replace-policy-set", "single-tenant"]);
    assert!(forgotten.contains("`--file`"), "{forgotten}");
    println!("{text}");
}
