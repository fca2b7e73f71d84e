//! Sends a marker to tenants with attribute rules, and looks for it in everything that Takt writes.
//!
//! A second marker, which no rule matches, shows that the search can read the files.

mod access;
mod receivers;
mod redaction;
mod scopes;

use std::path::{Path, PathBuf};
use std::process::Command;

use takt_admin::v1;
use takt_follower::load_saved_view;
use takt_kit::{Clock as _, SystemClock};
use takt_model::Limits;
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, event, link, service, span};
use takt_testkit::{Bucket, Server, Work};

use super::access::{CLOSED, create_token, grant};
use super::search::{Decoded, read_files};
use super::{FREQUENT_REPORTS, binary, ctl, directory, start};

const TENANT: &str = "single-tenant";

const ADDRESS: &str = "leakmarker@ab.io";
/// An address as long as the text that it replaces in Jaeger's samples.
const SHORT_ADDRESS: &str = "zq7@k.io";
/// The parts of the addresses to search for. Truncation could leave only the start of one.
const MARKERS: [&str; 2] = ["leakma", "zq7@k"];
const HARMLESS: &str = "keptmarker";

const DEBUG_LOG: &str = "telemetry: { log: { level: 'info,takt=debug' } }\n";

const MAX_ATTRIBUTE_BYTES: usize = 256 << 10;

/// Returns a request that has the address in each kind of field, and across the size limit.
fn marked_request(trace: u64) -> Vec<u8> {
    marked_request_with(trace, &"y".repeat(MAX_ATTRIBUTE_BYTES + 1))
}

/// `value` is that of the attribute whose key is the address.
fn marked_request_with(trace: u64, value: &str) -> Vec<u8> {
    let now = SystemClock.now().0;
    let long = format!("{} {ADDRESS}", "x".repeat(MAX_ATTRIBUTE_BYTES - 12));
    let marked = span(trace, 1_u64)
        .named(format!("GET /users/{ADDRESS}"))
        .between(now, now + 1000)
        .failed(ADDRESS)
        .with_attribute("note", HARMLESS)
        .with_attribute("body", long.as_str())
        .with_attribute(ADDRESS, value)
        .with_event(event(ADDRESS, now).with_attribute("to", ADDRESS))
        .with_link(link(9_u64, 9_u64).with_attribute("to", ADDRESS));
    encode([service(ADDRESS, [marked])])
}

fn positions<'a>(bytes: &'a [u8], part: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
    let windows = bytes.windows(part.len()).enumerate();
    windows.filter_map(move |(at, window)| (window == part).then_some(at))
}

/// Asserts that `bytes` contain no address. Returns whether they contain the harmless marker.
fn assert_no_address(source: &str, bytes: &[u8]) -> bool {
    check_content(source, &Decoded::new(bytes.to_vec()))
}

fn check_content(source: &str, content: &Decoded) -> bool {
    for marker in MARKERS {
        assert!(!content.contains(marker), "`{marker}` is in {source}");
    }
    content.contains(HARMLESS)
}

/// Checks every file below `dir`, and returns those that contain the harmless marker.
fn check_files(dir: &Path) -> Vec<PathBuf> {
    let files = read_files(dir).into_iter();
    let readable = files.filter(|(path, content)| check_content(&path.to_string_lossy(), content));
    readable.map(|(path, _)| path).collect()
}

async fn check_objects(bucket: &Bucket) {
    let objects = bucket.objects_with_suffix("").await;
    let readable = objects
        .iter()
        .filter(|it| assert_no_address("an object", it));
    assert!(readable.count() > 0);
}

fn is_block(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "parquet")
}

/// Checks the server's pages, and the trace of `marked_request(1)`.
async fn check_responses(server: &Server) {
    let client = server.client();
    for page in [
        "/metrics",
        "/status",
        "/api/v2/search/tags",
        "/api/refusals",
    ] {
        assert_no_address(page, &client.get(page).await.unwrap().body);
    }
    let trace = client.get("/api/v2/traces/1").await.unwrap();
    assert!(assert_no_address("the trace", &trace.body));
    assert!(trace.text().contains("GET /users/[email]"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_bytes_are_not_billed() {
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    let drop = "attribute-rules set single-tenant --name body --action drop --keys body";
    ctl(&server, &Vec::from_iter(drop.split(' ')));
    server.settle().await.unwrap();

    let small = span(1_u64, 1_u64).with_attribute("note", HARMLESS);
    let large = small.clone().with_attribute("body", &*"x".repeat(9000));
    server.send(encode([service("a", [large])])).await.unwrap();
    server.settle_for(Work::Usage).await.unwrap();

    let usage = server.admin().usage(TENANT).await.unwrap();
    let expected = encode([service("a", [small])]).len();
    assert_eq!(usage["received_bytes"], expected as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_for_hashes_is_in_no_response_and_no_log() {
    let dir = directory();
    let server = start(&dir, "").await;
    let scope = Some(v1::scope::Scope::Tenant(TENANT.to_owned()));
    let request = v1::CreateAttributeRuleRequest {
        scope: Some(v1::Scope { scope }),
        definition: r#"{"name":"id","action":"hash","keys":["id"]}"#.to_owned(),
        ..Default::default()
    };
    let mut output = format!("{:?}", server.admin().call(request).await.unwrap());
    server.settle().await.unwrap();

    for command in [
        "overrides get --tenant single-tenant",
        "resource list-history",
        "log diff --from-revision 0",
        "audit list-entries",
        "log show",
    ] {
        let arguments = command.split(' ').chain(["-o", "json"]);
        output += &ctl(&server, &Vec::from_iter(arguments));
    }
    for page in [
        "/status",
        "/status/runtime_config",
        "/status/overrides/single-tenant",
    ] {
        output += &server.client().get(page).await.unwrap().text();
    }
    output += &server.log();

    let view = load_saved_view(&server.data_path("control/view"), Limits::default());
    let view = view.unwrap().unwrap();
    let limits = view.limits(&TENANT.parse().unwrap());
    let secret = limits.hash_secret.as_ref().unwrap().reveal();
    assert!(output.contains("ingestion.attribute_hash_secret is generated"));
    assert!(!output.contains(secret), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_shows_matches_only_to_a_reader_of_the_traces() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let writer = grant(&server, "writer", &["traces:write"], "shop").await;
    let reader = grant(&server, "reader", &["traces:read"], "shop").await;
    let mut sender = server.sender().await.unwrap().with_token(&writer);
    sender.send(marked_request(1).into()).await.unwrap();
    let of_team = span(1_u64, 2_u64).with_attribute("team.contact", ADDRESS);
    sender
        .send(encode([service("team", [of_team])]).into())
        .await
        .unwrap();
    server.settle().await.unwrap();

    let preview = |token: &str| {
        Command::new(binary())
            .args(["query", "preview-rules", "-o", "json"])
            .args(["--endpoint", server.client().base_url()])
            .args(["--header", &format!("authorization: Bearer {token}")])
            .output()
            .unwrap()
    };
    let denied = preview(&writer);
    assert!(!denied.status.success() && denied.stdout.is_empty());

    let preview = |token: &str| {
        let output = preview(token);
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    let of_all = preview(&reader);
    assert_eq!(of_all["traces"], 1);
    assert_eq!(of_all["keys"]["to"]["values"], 2);
    assert_eq!(of_all["keys"]["span:name"]["after"], "GET /users/[email]");
    assert_eq!(of_all["keys"].get("note"), None);

    let realm = r#"--realms={tenant: shop, allow: ['{ resource.service.name = "team" }']}"#;
    ctl(
        &server,
        &[
            "access-policy",
            "create",
            "team",
            "--scopes=traces:read",
            realm,
        ],
    );
    let of_team = preview(&create_token(&server, "team").await);
    let keys = Vec::from_iter(of_team["keys"].as_object().unwrap().keys());
    assert_eq!(keys, ["team.contact"]);
    assert_eq!(of_team["keys"]["team.contact"]["after"], "[email]");

    let client = server.client().with_token(&reader);
    let invalid = r#"/api/attribute-rules/preview?rules=[{"name":"a","action":"drop","keys":["span:title"]}]"#;
    let response = client.get(invalid).await.unwrap();
    assert_eq!(response.status, 400);
    assert!(
        response.text().contains("is not a field"),
        "{}",
        response.text()
    );
}
