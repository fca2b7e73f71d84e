//! Tests billing, from acknowledged spans to an invoice.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use takt_kit::Clock as _;
use takt_testkit::{ReplayOptions, Server, eventually};

use super::rules::listen;
use super::{AT_ONCE, ctl, directory, send, shop, start};

const OFTEN: &str = "metering: { report_every: 300ms }\n";
const SOON: Duration = Duration::from_secs(20);
const KILLS: usize = 25;

/// Returns the tenant's usage in the ledger, by month. A test that runs across the end of a month sees two months.
fn months(server: &Server) -> Vec<serde_json::Value> {
    let usage = ["ledger", "get-usage", "single-tenant", "-o", "json"];
    let told: serde_json::Value = serde_json::from_str(&ctl(server, &usage)).expect("JSON");
    told["usage"].as_array().cloned().unwrap_or_default()
}

pub(super) fn used(server: &Server) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    for (dimension, quantity) in months(server)
        .iter()
        .filter_map(|month| month["quantities"].as_object())
        .flatten()
    {
        *all.entry(dimension.clone()).or_default() += quantity.as_u64().expect("a number");
    }
    all
}

/// Waits for three more usage reports, so that usage that the meter has counted twice would be in the ledger.
pub(super) async fn wait_for_more_reports(server: &Server) {
    let reports = || server.metric("takt_meter_reports_total");
    let before = reports().await.expect("metrics are served");
    let reported = eventually(SOON, || async {
        ensure!(reports().await? >= before + 3);
        Ok(())
    });
    reported.await.expect("the meter keeps reporting");
}

#[tokio::test]
async fn what_was_acknowledged_is_metered_once_however_often_the_process_dies() {
    let dir = directory();
    let corpus = shop();
    let mut server = start(&dir, &format!("{AT_ONCE}{OFTEN}")).await;
    let (mut bytes, mut spans) = (0, 0);
    for kill in 0..KILLS {
        let requests = 2 * kill..2 * (kill + 1);
        for index in requests.clone() {
            let request = corpus.request(index, ReplayOptions::default());
            bytes += request.len() as u64;
            let traces = takt_testkit::spans_by_trace(&request).expect("the corpus is OTLP");
            spans += traces.values().sum::<usize>() as u64;
        }
        send(&server, &corpus, requests).await;
        // Vary the delay, so that the kills hit different phases of usage reports and block writes.
        tokio::time::sleep(Duration::from_millis(97 * (kill as u64 % 9))).await;
        // Kill the server while a request is in flight. Whether the request reached the journal is checked afterwards.
        let salt = kill as u64 + 1;
        let request = corpus.request(0, ReplayOptions { salt, shift: 0 });
        let mut sender = server.sender().await.expect("OTLP is served");
        let mut sending = std::pin::pin!(sender.send(request.clone()));
        let moment = tokio::time::sleep(Duration::from_micros(400 * (kill as u64 % 9)));
        let is_acknowledged = tokio::select! {
            answer = &mut sending => answer.is_ok(),
            () = moment => false,
        };
        server.kill().expect("the server runs");
        server.run().await.expect("the server starts again");
        let traces = takt_testkit::spans_by_trace(&request).expect("the corpus is OTLP");
        let (trace, _) = traces.first_key_value().expect("a trace");
        let found = server.client().span_ids(trace).await.expect("an answer");
        assert!(!is_acknowledged || !found.is_empty(), "{kill}");
        if !found.is_empty() {
            bytes += request.len() as u64;
            spans += traces.values().sum::<usize>() as u64;
        }
    }
    let metered = eventually(SOON, || async {
        let used = used(&server);
        ensure!(used.get("received_spans") >= Some(&spans), "{used:?}");
        ensure!(used.get("stored_byte_hours") > Some(&0), "{used:?}");
        Ok(())
    });
    metered.await.expect("all is reported");
    wait_for_more_reports(&server).await;
    let used = used(&server);
    assert_eq!(used["received_spans"], spans);
    assert_eq!(used["received_bytes"], bytes);
}

/// A client's tally of the bytes that it has sent, and of the reasons for which it expects rejections.
#[derive(Default)]
struct Sent {
    bytes: u64,
    refused: Vec<&'static str>,
}

impl Sent {
    async fn grpc(&mut self, server: &Server, request: Vec<u8>, refused: Option<&'static str>) {
        self.bytes += request.len() as u64;
        self.refused.extend(refused);
        let mut sender = server.sender().await.expect("OTLP is served");
        let answer = sender.send(request.into()).await;
        let is_whole = answer.is_ok_and(|answer| answer.rejected_spans == 0);
        assert_eq!(is_whole, refused.is_none(), "{refused:?}");
    }

    async fn http(
        &mut self,
        server: &Server,
        request: Vec<u8>,
        encoding: &str,
        refused: Option<&'static str>,
    ) {
        self.bytes += request.len() as u64;
        self.refused.extend(refused);
        let sent = reqwest::Client::new()
            .post(format!("{}/v1/traces", server.otlp_http()))
            .header("content-type", "application/x-protobuf")
            .header("content-encoding", encoding)
            .body(request);
        let answer = sent.send().await.expect("an answer");
        let is_whole = answer.status() == 200 && answer.bytes().await.expect("a body").is_empty();
        assert_eq!(is_whole, refused.is_none(), "{refused:?}");
    }
}

/// Returns a copy of `request` in which one span in `every` has no span ID.
fn damaged(request: &[u8], every: usize) -> Vec<u8> {
    let mut request = ExportTraceServiceRequest::decode(request).expect("the corpus is OTLP");
    let resources = request.resource_spans.iter_mut();
    let scopes = resources.flat_map(|resource| &mut resource.scope_spans);
    let spans = scopes.flat_map(|scope| &mut scope.spans);
    spans
        .step_by(every)
        .for_each(|span| span.span_id = Vec::new());
    request.encode_to_vec()
}

/// Returns the rejected bytes by reason, from `/metrics`. The received bytes are under the empty key.
async fn counted(server: &Server) -> anyhow::Result<BTreeMap<String, u64>> {
    let page = server.client().get("/metrics").await?.text();
    let counted = page.lines().filter_map(|line| {
        let (name, value) = line.rsplit_once(' ')?;
        let reason = match name.split_once('{')? {
            ("tempo_distributor_bytes_received_total", _) => "",
            ("takt_ingest_refused_bytes_total", labels) => labels.split('"').nth(1)?,
            _ => return None,
        };
        Some((reason.to_owned(), value.parse().ok()?))
    });
    Ok(counted.collect())
}

#[tokio::test]
async fn what_was_sent_is_received_or_refused_to_the_byte() {
    let dir = directory();
    let server = start(&dir, OFTEN).await;
    let (corpus, mut sent) = (shop(), Sent::default());
    let request = |index| corpus.request(index, ReplayOptions::default()).to_vec();
    sent.grpc(&server, request(0), None).await;
    sent.http(&server, request(1), "identity", None).await;
    let no_id = Some("invalid_span_id");
    sent.grpc(&server, damaged(&request(2), 3), no_id).await;
    let damaged = |every| damaged(&request(3), every);
    sent.http(&server, damaged(5), "identity", no_id).await;
    sent.http(&server, damaged(1), "identity", no_id).await;
    let malformed = Some("request_malformed");
    sent.grpc(&server, b"no spans".to_vec(), malformed).await;
    let unknown = Some("encoding_unsupported");
    sent.http(&server, request(5), "br", unknown).await;
    let burst = [
        "--set=ingestion.burst_size_bytes=1000",
        "--set=ingestion.rate_limit_bytes=100",
    ];
    let change = ["overrides", "change", "--defaults"];
    ctl(&server, &[&change[..], &burst].concat());
    let limited = eventually(SOON, || async {
        let view = server
            .client()
            .get("/status/overrides/single-tenant")
            .await?;
        ensure!(view.text().contains("1000"), "{}", view.text());
        Ok(())
    });
    limited.await.expect("the limit holds");
    let limited = Some("rate_limited");
    sent.grpc(&server, request(6), limited).await;
    sent.http(&server, request(7), "identity", limited).await;

    let counted = counted(&server).await.expect("metrics");
    assert_eq!(counted.values().sum::<u64>(), sent.bytes, "{counted:?}");
    let reasons: BTreeSet<&str> = counted.keys().map(String::as_str).collect();
    let expected = sent.refused.iter().copied().chain([""]);
    assert_eq!(reasons, expected.collect());
    let metered = eventually(SOON, || async {
        let months = months(&server);
        let parts = months.iter().filter_map(|month| month["parts"].as_array());
        let refused = parts.flatten().filter_map(|part| {
            let reason = part["labels"]["reason"].as_str()?;
            Some((reason.to_owned(), part["quantity"].as_u64()?))
        });
        let mut metered: BTreeMap<String, u64> = refused.collect();
        metered.extend(
            used(&server)
                .get("received_bytes")
                .map(|bytes| (String::new(), *bytes)),
        );
        ensure!(metered == counted, "{metered:?}");
        Ok(())
    });
    metered.await.expect("the ledger has the same");
}

/// Checks that the FOCUS charges add up to the invoice for the current month, in which the examples commit to usage.
fn charges_sum_to_the_invoice(server: &Server) {
    let month = takt_kit::SystemClock.now();
    let month = takt_domain::ledger::BillingPeriod::containing(month).to_string();
    let preview = [
        "billing",
        "preview-invoice",
        "single-tenant",
        "--period",
        &month,
    ];
    let preview = ctl(server, &[&preview[..], &["-o", "json"]].concat());
    let preview: serde_json::Value = serde_json::from_str(&preview).expect("JSON");
    let total = preview["invoice"]["total"].as_i64().expect("a total");
    let charges = ctl(server, &["focus", &month]);
    let mut charges = csv::Reader::from_reader(charges.as_bytes());
    let billed = charges.headers().expect("a header").iter();
    let billed = billed.into_iter().position(|name| name == "BilledCost");
    let billed = billed.expect("the column");
    let all = charges.records().map(|row| row.expect("a charge"));
    let own = all.filter(|row| row.iter().any(|field| field == "single-tenant"));
    let costs = own.map(|row| {
        let cost: f64 = row[billed].parse().expect("a number");
        cost
    });
    let (billed, owed) = (costs.sum::<f64>(), total as f64 / 1e6);
    assert!((billed - owed).abs() < 0.005, "{billed} and {owed}");
}

/// Checks that queries are metered, and that the charges have cost attribution labels.
async fn costs_are_told_apart(server: &Server) {
    let billed = eventually(SOON, || async {
        ensure!(used(server).get("queried_cpu_nanoseconds") > Some(&0));
        let month = takt_domain::ledger::BillingPeriod::containing(takt_kit::SystemClock.now());
        let charges = ctl(server, &["focus", &month.to_string()]);
        ensure!(charges.contains(r#""{""service"":"""#), "{charges}");
        Ok(())
    });
    billed.await.expect("what was asked, and for whom");
}

/// Runs the examples of `docs/billing.md` in order.
#[tokio::test]
async fn the_page_about_billing_works_as_written() {
    let dir = directory();
    let server = start(&dir, OFTEN).await;
    send(&server, &shop(), 0..9).await;
    let metered = eventually(SOON, || async {
        ensure!(used(&server).contains_key("received_bytes"));
        Ok(())
    });
    metered.await.expect("it is reported");
    let page = include_str!("../../docs/billing.md");
    let recipes = page
        .split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let recipes: String = recipes.collect();
    let recipes = recipes.replace("http://127.0.0.1:3200", server.client().base_url());
    let recipes = recipes.replace("takt ctl", concat!(env!("CARGO_BIN_EXE_takt"), " ctl"));
    let told = Command::new("sh")
        .args(["-e", "-c", &recipes])
        .current_dir(dir.path())
        .env("TAKT_ENDPOINT", server.client().base_url())
        .env("TAKT_TOKEN_FILE", server.data_path("control/admin.token"))
        .output()
        .expect("a shell");
    let error = String::from_utf8_lossy(&told.stderr);
    assert!(told.status.success(), "{error}");
    let text = String::from_utf8_lossy(&told.stdout);
    assert!(text.contains("paid"), "{text}");

    charges_sum_to_the_invoice(&server);
    let asked = server.client().get("/api/search?q=%7B%7D").await;
    assert_eq!(asked.expect("an answer").status, 200);

    let corpus = shop();
    let requests = (9..12).map(|index| corpus.request(index, ReplayOptions::default()).len());
    let bytes = requests.sum::<usize>();
    send(&server, &corpus, 9..12).await;
    let attributed = eventually(SOON, || async {
        let page = server.client().get("/usage_metrics").await?.text();
        let series = page.lines().filter(|line| line.contains("service=\""));
        let parts = series.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
        let parts: Vec<_> = parts.collect();
        ensure!(
            parts.len() > 2 && parts.iter().sum::<usize>() == bytes,
            "{page}"
        );
        Ok(())
    });
    attributed.await.expect("each byte is somebody's");
    costs_are_told_apart(&server).await;
    charges_sum_to_the_invoice(&server);

    let charges = std::fs::read_to_string(dir.path().join("charges.csv")).expect("the charges");
    assert!(charges.lines().count() > 2, "{charges}");
}

#[tokio::test]
async fn somebody_is_told_when_a_budget_is_used_up() {
    let dir = directory();
    let (url, notices) = listen().await.expect("a listener");
    let told =
        format!("{OFTEN}control: {{ budgets: {{ webhook: '{url}/notices', shares: 100 }} }}\n");
    let server = start(&dir, &told).await;
    let budget = ["--defaults", "--set", "budget.received_bytes=1000"];
    ctl(&server, &[&["overrides", "change"][..], &budget].concat());
    send(&server, &shop(), 0..2).await;
    let notice = eventually(2 * SOON, || async {
        let notice = notices.lock().first().cloned();
        notice.context("nobody was told")
    });
    let notice = notice.await.expect("a notice");
    let notice: serde_json::Value = serde_json::from_slice(&notice).expect("JSON");
    assert_eq!(notice["tenant"], "single-tenant");
    assert_eq!(
        (&notice["budget"], &notice["percent"]),
        (&1000.into(), &100.into())
    );
    let usage = ["ledger", "get-usage", "single-tenant", "-o", "json"];
    let usage: serde_json::Value = serde_json::from_str(&ctl(&server, &usage)).expect("JSON");
    assert_eq!(usage["budgets"][0]["budget"], notice["budget"]);
}

/// Runs a `takt ctl licence` command that needs no server, and returns its output.
fn offline(arguments: &[&str], dir: &Path) -> String {
    let told = Command::new(env!("CARGO_BIN_EXE_takt"))
        .args(["ctl", "licence"])
        .args(arguments)
        .current_dir(dir)
        .output()
        .expect("the binary runs");
    assert!(told.status.success(), "{told:?}");
    String::from_utf8_lossy(&told.stdout).trim().to_owned()
}

#[tokio::test]
async fn whoever_distributes_takt_signs_licences_of_their_own() {
    let dir = directory();
    let key = ["make-key", "acme-2026", "--file", "acme.key"];
    let told = offline(&key, dir.path());
    let server = start(&dir, &format!("control:\n  {told}\n")).await;
    let cluster = ctl(&server, &["cluster", "get", "-o", "json"]);
    let cluster: serde_json::Value = serde_json::from_str(&cluster).expect("JSON");
    let issue = |id, product, days| {
        let key = [
            "--key-name",
            "acme-2026",
            "--key-file",
            "acme.key",
            "--cluster",
            cluster["cluster"]["cluster"].as_str().expect("a name"),
        ];
        let rest = [
            "--customer",
            "Shop Ltd",
            "--limit",
            "tenants=1",
            "--product",
            product,
            "--days",
            days,
        ];
        offline(&[&["issue", id][..], &key, &rest].concat(), dir.path())
    };
    let misspelt = Command::new(env!("CARGO_BIN_EXE_takt"))
        .args(["ctl", "licence", "issue", "shop-1", "--limit", "tenant=2"])
        .output()
        .expect("the binary runs");
    let misspelt = String::from_utf8_lossy(&misspelt.stderr).into_owned();
    assert!(
        misspelt.contains("the closest names are `tenants`"),
        "{misspelt}"
    );
    let add =
        |envelope: &str| super::complaint(&server, &["licence", "add", "--envelope", envelope]);
    assert!(add(&issue("other", "else", "365")).contains("PRODUCT"));
    let licence = issue("shop-1", "takt", "365");
    let tampered = licence.replacen('A', "B", 1);
    assert_ne!(add(&tampered), "");
    assert_eq!(add(&licence), "");
    let status = ctl(&server, &["licence", "get-licence-status"]);
    assert!(status.contains("tenants=1"), "{status}");
    ctl(&server, &["tenant", "create", "shop"]);

    let to_renew = async |count: u32| {
        let metric = eventually(SOON, || async {
            let page = server.client().get("/metrics").await?.text();
            let line = format!("takt_licences_to_renew {count}");
            ensure!(page.lines().any(|known| known == line), "{page}");
            Ok(())
        });
        metric.await.expect("the metric says so");
    };
    to_renew(0).await;
    let told = add(&issue("shop-2", "takt", "3"));
    assert_eq!(told, "licences: licence shop-2 expires within 7 days\n");
    to_renew(1).await;

    let create = |name| super::complaint(&server, &["tenant", "create", name]);
    let [.., last] = ["a", "b", "c"].map(create);
    assert!(last.contains("LICENCE_LIMIT_PASSED"), "{last}");
    send(&server, &shop(), 0..2).await;
    let found = server.client().search("{ }", 5, 1).await;
    assert_eq!(found.expect("reads go on").len(), 5);
}
