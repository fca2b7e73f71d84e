//! Tests access control on the paths in `/status/endpoints` and the data plane's gRPC methods, with valid and invalid
//! credentials.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{ControlPlane, ReplayOptions, Server, eventually, free_ports, tool_path};
use takt_wire::methods::DataMethod;
use takt_wire::tempopb::SearchRequest;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tonic::{Code, Request};

use super::{
    AT_ONCE, LIVE, UNBOUNDED, assert_usually_within_a_second, ctl, directory, shop, start,
};

pub(super) const CLOSED: &str = "auth: required\nmultitenancy: { enabled: true }\n";
/// Paths that need no credentials.
const OPEN: [&str; 4] = ["/", "/ready", "/api/echo", "/api/status/buildinfo"];
/// Timeout for an access change to take effect. A change needs at most a second, but the machine may be busy.
const SOON: Duration = Duration::from_secs(20);

/// Creates an access policy and a token, both called `name`, and returns the token's secret.
pub(super) fn token(server: &Server, name: &str, scopes: &[&str], tenant: &str) -> String {
    let realm = format!("{{tenant: \"{tenant}\"}}");
    let mut create = vec!["access-policy", "create", name, "--realms", &realm];
    for scope in scopes {
        create.extend(["--scopes", scope]);
    }
    ctl(server, &create);
    secret(server, name, name, &[])
}

fn searching(token: &str) -> Request<SearchRequest> {
    let mut request = Request::new(SearchRequest::default());
    let bearer = format!("Bearer {token}").parse().expect("a header");
    request.metadata_mut().insert("authorization", bearer);
    request
}

/// Creates a token for `policy` and returns its secret. `more` are extra arguments of `takt ctl token create`.
pub(super) fn secret(server: &Server, name: &str, policy: &str, more: &[&str]) -> String {
    let create = ["token", "create", name, "--policy", policy, "-o", "json"];
    let made = ctl(server, &[&create, more].concat());
    let made: serde_json::Value = serde_json::from_str(&made).expect("JSON");
    made["secret"]
        .as_str()
        .expect("it is shown once")
        .to_owned()
}

/// Fetches an access token from the issuer's token endpoint, with the client credentials grant.
async fn signed(issuer: &str) -> String {
    let asked = reqwest::Client::new()
        .post(format!("{issuer}/token"))
        .basic_auth("grafana", Some("grafana-secret"))
        .form(&[("grant_type", "client_credentials")]);
    let answer = asked.send().await.expect("the issuer answers");
    let answer: serde_json::Value = answer.json().await.expect("JSON");
    let token = answer["access_token"].as_str();
    token.expect("a token").to_owned()
}

#[tokio::test]
async fn tokens_of_a_real_issuer_are_taken_also_after_its_keys_changed() {
    let [port] = free_ports().expect("a port is free");
    let issuer = format!("http://127.0.0.1:{port}");
    let provider = tokio::process::Command::new("node")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/services/issuer.mjs"
        ))
        .arg(port.to_string())
        .arg(tool_path("node_modules"))
        .kill_on_drop(true)
        .spawn()
        .expect("Node starts");
    let process = provider.id().expect("the issuer runs").to_string();
    let listening = eventually(3 * SOON, || async {
        Ok(TcpStream::connect(("127.0.0.1", port)).await?)
    });
    listening.await.expect("the issuer listens");
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    token(&server, "readers", &["traces:read"], "shop");
    let create = ["oidc-issuer", "create", "corp", "--issuer", &issuer];
    let keys = format!("{issuer}/jwks");
    let rest = [
        "--audiences",
        "takt",
        "--algorithms",
        "ES256",
        "--jwks-url",
        &keys,
    ];
    let mapping = "{claim: groups, pattern: \"takt-(.*)\"}";
    ctl(
        &server,
        &[&create[..], &rest, &["--mappings", mapping]].concat(),
    );
    let taken = || async {
        let status = status(&server, "/api/search", &signed(&issuer).await).await;
        ensure!(status == 200, "{status}");
        Ok(())
    };
    eventually(SOON, taken).await.expect("it is vouched for");
    let changed = Command::new("kill").args(["-HUP", &process]).status();
    assert!(changed.expect("kill runs").success());
    // The server fetches the issuer's keys for an unknown key at most every 30 seconds.
    eventually(4 * SOON, taken)
        .await
        .expect("the new key is found");
}

#[tokio::test]
async fn an_mcp_client_discovers_the_issuers_from_a_401_response() {
    const METADATA: &str = "/.well-known/oauth-protected-resource";
    let dir = directory();
    let sign_in = "control: { auth: { sign_in: 'staff=console' } }\n";
    let config = format!("{UNBOUNDED}{CLOSED}{sign_in}");
    let config = config.replace("query: {", "query: { http_api_prefix: /tempo,");
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let server = Server::start(binary, dir.path(), &config).await;
    let server = server.expect("the server starts");
    let base = server.client().base_url().to_owned();
    let client = reqwest::Client::new();
    let challenges = async |path: &str| {
        let response = client.post(format!("{base}{path}")).send().await;
        let response = response.expect("a response");
        assert_eq!(response.status(), 401);
        let values = response.headers().get_all("www-authenticate").iter();
        Vec::from_iter(values.map(|value| value.to_str().expect("text").to_owned()))
    };
    let basic = "Basic realm=\"takt\"";
    assert_eq!(challenges("/tempo/api/mcp").await, [basic]);
    assert_eq!(status(&server, METADATA, "").await, 404);

    // The server fetches the issuers' keys, so their URLs point to the server itself.
    let issuer = |name: &str| format!("{base}/{name}");
    for name in ["robots", "staff"] {
        let url = issuer(name);
        let create = ["oidc-issuer", "create", name, "--issuer", &url];
        let keys = ["--jwks-url", &url, "--algorithms", "ES256"];
        let mapping = "{claim: groups, pattern: \"takt-(.*)\"}";
        let claims = ["--audiences", "takt", "--mappings", mapping];
        ctl(&server, &[&create[..], &keys, &claims].concat());
    }
    super::wait_for_admin_changes(&[&server]).await;
    let url = format!("{base}{METADATA}/tempo/api/mcp");
    let bearer = format!("Bearer resource_metadata=\"{url}\"");
    assert_eq!(challenges("/tempo/api/mcp").await, [bearer.as_str(), basic]);
    assert_eq!(challenges("/tempo/api/search").await, [basic]);

    let behind_proxy = client
        .get(&url)
        .header("x-forwarded-proto", "https")
        .header("x-forwarded-host", "takt.example");
    for (request, resource) in [
        (client.get(&url), format!("{base}/tempo/api/mcp")),
        (client.get(format!("{base}{METADATA}")), base.clone()),
        (behind_proxy, "https://takt.example/tempo/api/mcp".into()),
    ] {
        let response = request.send().await.expect("a response");
        let metadata: serde_json::Value = response.json().await.expect("JSON");
        assert_eq!(metadata["resource"], resource);
        let expected = json!([issuer("staff"), issuer("robots")]);
        assert_eq!(metadata["authorization_servers"], expected);
    }
}

#[tokio::test]
async fn a_policy_forces_attributes_on_what_is_sent() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    let read = token(&server, "reads", &["traces:read"], "shop");
    let writes = ["--scopes", "traces:write", "--realms", "{tenant: shop}"];
    for (name, stamp) in [
        ("red", "{key: team, values: [red]}"),
        ("nobody", "{key: service.name, values: [nobody, none]}"),
    ] {
        let create = ["access-policy", "create", name, "--stamps", stamp];
        ctl(&server, &[&create[..], &writes].concat());
        // An update keeps the fields that it does not name, so the stamps must survive these.
        for change in ["--inactive=true", "--inactive=false"] {
            ctl(&server, &["access-policy", "update", name, change]);
        }
    }
    let sender = server.sender().await.expect("OTLP is served");
    let request = shop().request(0, ReplayOptions::default());
    let send = async |name: &str| {
        let mut sender = sender.clone().with_token(&secret(&server, name, name, &[]));
        sender.send(request.clone()).await.expect("it may send")
    };
    let told = send("nobody").await;
    assert!(told.rejected_spans > 0, "{told:?}");
    let why = "whose `service.name` is `nobody` or `none`";
    assert!(told.reason.contains(why), "{told:?}");
    assert_eq!(send("red").await.rejected_spans, 0);
    let client = server.client().with_token(&read);
    let find = async |query| client.search(query, 5, 1).await.expect("a search").len();
    assert_eq!(find("{ }").await, find("{ resource.team = \"red\" }").await);
    assert!(find("{ }").await > 0);
}

#[tokio::test]
async fn who_sees_a_part_of_the_spans_sees_no_more_by_any_way() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    let write = token(&server, "writes", &["traces:write"], "shop");
    let mut sender = server.sender().await.expect("OTLP").with_token(&write);
    let request = shop().request(0, ReplayOptions::default());
    sender.send(request).await.expect("it may send");

    let all = server
        .client()
        .with_token(&token(&server, "all", &["traces:read"], "shop"));
    let values = "/api/v2/search/tag/resource.service.name/values";
    let services = all.get(values).await.and_then(|answer| answer.json());
    let services = services.expect("values")["tagValues"].clone();
    let services = services.as_array().expect("a list").iter();
    let services: Vec<String> = services.map(|value| value["value"].to_string()).collect();
    let (seen, hidden) = services.split_first().expect("services");
    assert!(!hidden.is_empty(), "{services:?}");

    let realm = format!("{{tenant: shop, allow: ['{{ resource.service.name = {seen} }}']}}");
    let create = ["access-policy", "create", "part", "--scopes", "traces:read"];
    ctl(&server, &[&create[..], &["--realms", &realm]].concat());
    let part = secret(&server, "part", "part", &[]);
    let client = server.client().with_token(&part);
    let found = client.search("{ }", 2, 9).await.expect("a search");
    let post = async |path: &str, body: serde_json::Value| {
        let url = format!("{}{path}", server.client().base_url());
        let request = reqwest::Client::new().post(url).bearer_auth(&part);
        let accept = "application/json, text/event-stream";
        let request = request.header("accept", accept).json(&body);
        let answer = request.send().await.expect("an answer");
        answer.text().await.expect("a text")
    };
    let [base, compare] = [0, 1].map(|at| json!({ "traceId": found[at]["traceID"] }));
    let arguments =
        json!({ "name": "get-trace", "arguments": { "trace_id": found[0]["traceID"] } });
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": arguments });
    let address = server.client().base_url().to_owned();
    let stream = StreamingQuerierClient::connect(address).await;
    let mut stream = stream.expect("the server listens");
    let streamed = stream.search(searching(&part)).await;
    let mut streamed = streamed.expect("it may read").into_inner();
    let mut messages = String::new();
    while let Some(message) = streamed.message().await.expect("a message") {
        messages += &format!("{message:?}");
    }
    let diff = json!({ "base": base, "compare": compare, "format": "trace-summary-v0-composed" });
    for (way, text) in [
        ("search", format!("{found:?}")),
        ("values", client.get(values).await.expect("values").text()),
        ("diff", post("/api/v2/traces/diff", diff).await),
        ("MCP", post("/api/mcp", call).await),
        ("streaming", messages),
    ] {
        let text = text.replace('\\', "");
        assert!(text.contains(seen), "{way} does not say {seen}: {text}");
        let told = hidden.iter().find(|hidden| text.contains(*hidden));
        assert_eq!(told, None, "{way}: {text}");
    }
}

#[tokio::test]
async fn queriers_that_ask_who_calls_work_for_those_who_show_a_token() {
    let dir = directory();
    let works =
        format!("{UNBOUNDED}{AT_ONCE}{CLOSED}").replace("query: {", "query: { serve_jobs: true,");
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let querier = Server::start(binary, dir.path(), &works).await;
    let querier = querier.expect("the server starts");
    let write = token(&querier, "writes", &["traces:write"], "shop");
    let mut sender = querier.sender().await.expect("OTLP").with_token(&write);
    let request = shop().request(0, ReplayOptions::default());
    sender.send(request).await.expect("it may send");
    let stored = querier.wait_until_stored(1, 3 * SOON).await;
    stored.expect("its spans are in blocks");

    for (scope, may_work) in [("control:node", true), ("control:read", false)] {
        let shown = token(&querier, &scope.replace(':', "-"), &[scope], "*");
        let asks = format!(
            "query: {{ querier_token: {shown}, queriers: 'http://{}',",
            querier.grpc_address()
        );
        let blocks = format!(
            "storage: {{ local: {{ path: {} }} }}\n",
            querier.data_path("blocks").display()
        );
        let asks = format!("{UNBOUNDED}{CLOSED}{blocks}").replace("query: {", &asks);
        let other = directory();
        let frontend = Server::start(binary, other.path(), &asks).await;
        let frontend = frontend.expect("the server starts");
        let read = token(&frontend, "reads", &["traces:read"], "shop");
        let found = frontend
            .client()
            .with_token(&read)
            .search("{ }", 5, 1)
            .await;
        let is_answered = found.as_ref().is_ok_and(|found| found.len() == 5);
        assert_eq!(is_answered, may_work, "{scope}: {found:?}");
    }
}

#[tokio::test]
async fn a_token_that_is_revoked_while_spans_arrive_brings_none() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    for (name, revokes, answer) in [("kept", false, "200"), ("leaked", true, "401")] {
        let token = token(&server, name, &["traces:write", "traces:read"], "shop");
        let address = server.otlp_http().replace("http://", "");
        let mut slow = TcpStream::connect(address).await.expect("it listens");
        let head = format!(
            "POST /v1/traces HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {token}\r\ncontent-type: application/json\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{{"
        );
        slow.write_all(head.as_bytes()).await.expect("it reads");
        // Gives the receiver time to authenticate the request while the token is still valid.
        sleep(Duration::from_millis(1500)).await;
        if revokes {
            ctl(&server, &["token", "revoke", name, "--reason", "it leaked"]);
            let gone = eventually(SOON, || async {
                ensure!(status(&server, "/api/search", &token).await == 401);
                Ok(())
            });
            gone.await.expect("it is refused");
        }
        // The receiver checks a token again only if more than a second has passed.
        sleep(Duration::from_millis(1100)).await;
        slow.write_all(b"}").await.expect("it reads");
        let mut told = String::new();
        slow.read_to_string(&mut told).await.expect("an answer");
        assert!(
            told.starts_with(&format!("HTTP/1.1 {answer}")),
            "{name}: {told}"
        );
    }
}

#[tokio::test]
async fn a_token_works_when_it_is_shown_and_not_after_it_was_revoked() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    for number in 0..10 {
        let token = token(&server, &format!("new-{number}"), &["traces:read"], "shop");
        assert_eq!(status(&server, "/api/search", &token).await, 200);
    }
    ctl(
        &server,
        &["token", "revoke", "new-0", "--reason", "it leaked"],
    );
    let token = secret(&server, "another", "new-0", &[]);
    ctl(
        &server,
        &["token", "revoke", "another", "--reason", "it leaked"],
    );
    assert_eq!(status(&server, "/api/search", &token).await, 401);
    let log = server.log();
    let told = log
        .lines()
        .find(|line| line.contains("request rejected by the gateway"));
    let told = told.expect("it is told who it was");
    for part in ["token:another", "TOKEN_REVOKED", "127.0.0.1", "shop"] {
        assert!(told.contains(part), "{part}: {told}");
    }
    assert!(!log.contains(&token), "no secret is told");
}

/// Runs the shell examples of `docs/access.md` in order, with the test server's addresses.
#[tokio::test]
async fn the_recipes_of_the_page_work_as_written() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    let page = include_str!("../../docs/access.md");
    let recipes = page
        .split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let recipes: String = recipes.collect();
    assert!(recipes.matches("takt ctl").count() > 9, "{recipes}");
    // The server fetches the keys of each issuer, and must not contact the real hosts.
    let [unused] = free_ports().expect("a port is free");
    let local_keys = format!("--jwks-url https://127.0.0.1:{unused}/");
    let recipes = recipes
        .replace("--jwks-url https://", &local_keys)
        .replace("http://127.0.0.1:3200", server.client().base_url())
        .replace("http://127.0.0.1:4318", &server.otlp_http())
        .replace("takt ctl", concat!(env!("CARGO_BIN_EXE_takt"), " ctl"));
    let told = Command::new("sh")
        .args(["-e", "-c", &recipes])
        .env("TAKT_ENDPOINT", server.client().base_url())
        .env("TAKT_TOKEN_FILE", server.data_path("control/admin.token"))
        .output()
        .expect("a shell");
    assert!(told.status.success(), "{told:?}");
}

async fn status(server: &Server, path: &str, token: &str) -> u16 {
    let client = server.client().with_tenant("shop");
    let client = if token.is_empty() {
        client
    } else {
        client.with_token(token)
    };
    client.get(path).await.expect("an answer").status
}

/// Tokens with different permissions. Those in `nobody` give no access at all.
struct Tokens {
    read: String,
    write: String,
    other: String,
    operate: String,
    measure: String,
    node: String,
    nobody: [String; 4],
}

impl Tokens {
    /// Creates the tokens and their access policies on `server`.
    async fn of(server: &Server) -> Self {
        let reads = ["traces:read", "rules:read"];
        let expiring = token(server, "expired", &reads, "shop");
        // On a busy machine, it can take seconds until the server gets the command.
        let soon = (SystemClock.now().0 + 8_000_000_000).to_string();
        let expired = secret(server, "soon", "expired", &["--expires-at", &soon]);
        let revoked = token(server, "revoked", &["traces:read", "traces:write"], "shop");
        let revoke = ["token", "revoke", "revoked", "--reason", "it leaked"];
        ctl(server, &revoke);
        let gone = eventually(SOON, || async {
            for token in [&revoked, &expired] {
                let status = status(server, "/api/search", token).await;
                ensure!(status == 401, "{status}");
            }
            Ok(())
        });
        gone.await.expect("it is refused");
        let others = ["traces:read", "traces:write", "rules:read"];
        Self {
            read: expiring,
            write: token(server, "writes", &["traces:write"], "shop"),
            other: token(server, "others", &others, "books"),
            operate: token(server, "operates", &["control:read"], "*"),
            measure: token(server, "measures", &["metrics:read"], "shop"),
            node: token(server, "works", &["control:node"], "*"),
            nobody: [String::new(), "takt_nonsense".to_owned(), revoked, expired],
        }
    }
}

/// Calls a gRPC method. Returns the status code if it is 7 (permission denied), 12 (unimplemented) or
/// 16 (unauthenticated), and otherwise `None`.
async fn called(base: &str, path: &str, token: &str) -> Option<u16> {
    let client = reqwest::Client::builder().http2_prior_knowledge().build();
    let mut call = client.expect("a client").post(format!("{base}{path}"));
    if !token.is_empty() {
        call = call.bearer_auth(token);
    }
    let call = call
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("x-scope-orgid", "shop");
    // A message without fields.
    let answer = call.body(vec![0; 5]).send().await.expect("an answer");
    let status = answer.headers().get("grpc-status")?.to_str().ok()?;
    status
        .parse()
        .ok()
        .filter(|status| [7, 12, 16].contains(status))
}

#[tokio::test]
async fn every_method_asks_who_is_there() {
    let dir = directory();
    let works = format!("{UNBOUNDED}{CLOSED}").replace("query: {", "query: { serve_jobs: true,");
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let server = Server::start(binary, dir.path(), &works).await;
    let server = server.expect("the server starts");
    let tokens = Tokens::of(&server).await;
    let admin = std::fs::read_to_string(server.data_path("control/admin.token")).expect("a token");
    let export = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
    let paths = DataMethod::ALL.iter().map(|method| method.path());
    for path in paths.chain([export]) {
        let right = match path.split('/').nth(1) {
            Some("tempopb.StreamingQuerier") => &tokens.read,
            Some("takt.query.v1.QuerierService" | "takt.query.v1.LiveService") => &tokens.node,
            Some("tempopb.BackendScheduler") => admin.trim(),
            _ => &tokens.write,
        };
        let base = match path == export {
            true => server.otlp_grpc(),
            false => server.client().base_url().to_owned(),
        };
        for nobody in &tokens.nobody {
            assert_eq!(called(&base, path, nobody).await, Some(16), "{path}");
        }
        let known = [&tokens.read, &tokens.write, &tokens.other, &tokens.operate];
        for token in known.into_iter().filter(|token| *token != right) {
            assert_eq!(called(&base, path, token).await, Some(7), "{path}");
        }
        let may_measure = called(&base, path, &tokens.measure).await.is_none();
        assert_eq!(may_measure, path.contains("Metrics"), "{path}");
        // `LiveService` is served only on the port for other nodes.
        let absent = path.contains("LiveService").then_some(12);
        assert_eq!(called(&base, path, right).await, absent, "{path}");
    }
}

#[tokio::test]
async fn a_revoked_token_is_refused_within_a_second_by_a_data_plane_elsewhere() {
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let dirs = [directory(), directory()];
    let control = ControlPlane::start(binary, dirs[0].path()).await;
    let control = control.expect("the control plane starts");
    let follow = format!("{CLOSED}control: {{ addresses: {} }}\n", control.nodes);
    let data = Server::start(binary, dirs[1].path(), &follow).await;
    let data = data.expect("the data plane starts");
    let (mut until_accepted, mut until_refused) = (Vec::new(), Vec::new());
    for number in 0..5 {
        let name = format!("reads-{number}");
        let token = token(&control.server, &name, &["traces:read"], "shop");
        let answers = async |expected| {
            let asked = Instant::now();
            while status(&data, "/api/search", &token).await != expected {
                assert!(asked.elapsed() < SOON, "not {expected} yet");
                sleep(Duration::from_millis(10)).await;
            }
            asked.elapsed()
        };
        until_accepted.push(answers(200).await);
        let revoke = ["token", "revoke", &name, "--reason", "it leaked"];
        ctl(&control.server, &revoke);
        until_refused.push(answers(401).await);
    }
    assert_usually_within_a_second(until_accepted);
    assert_usually_within_a_second(until_refused);
}

#[tokio::test]
async fn every_page_asks_who_is_there() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    let Tokens {
        read,
        write,
        other,
        operate,
        measure,
        nobody,
        ..
    } = Tokens::of(&server).await;
    let client = server.client().with_token(&operate);
    let pages = client
        .get("/status/endpoints")
        .await
        .expect("an answer")
        .text();
    let pages = pages.replace("{id}", "5b8efff798038103d269b633813fc60c");
    let pages = pages.replace("{name}", "x").replace("{tenant}", "shop");
    let pages = pages
        .lines()
        .chain(["/prometheus/api/v1/rules", "/prometheus/api/v1/alerts"]);
    let mut asked = 0;
    for page in pages {
        if OPEN.contains(&page) {
            assert_eq!(status(&server, page, "").await, 200, "{page}");
            continue;
        }
        let is_operators = page.starts_with("/status") || page.ends_with("metrics");
        let right = if is_operators { &operate } else { &read };
        let wrong = if is_operators { &read } else { &operate };
        for nobody in &nobody {
            assert_eq!(status(&server, page, nobody).await, 401, "{page}");
        }
        for not_allowed in [&write, &other, wrong] {
            assert_eq!(status(&server, page, not_allowed).await, 403, "{page}");
        }
        let may_measure = status(&server, page, &measure).await != 403;
        let is_aggregate = ["/api/metrics/", "/api/services", "/api/differences"]
            .iter()
            .any(|prefix| page.starts_with(prefix));
        assert_eq!(may_measure, is_aggregate, "{page}");
        let let_in = status(&server, page, right).await;
        assert!(![401, 403].contains(&let_in), "{page}: {let_in}");
        asked += 1;
    }
    assert!(asked > 15, "{asked} pages");
    assert_eq!(status(&server, "/nowhere", &read).await, 404);
}

#[tokio::test]
async fn spans_are_taken_and_streamed_for_those_who_may() {
    let dir = directory();
    let corpus = shop();
    let server = start(&dir, &format!("{LIVE}{CLOSED}")).await;
    let read = token(&server, "reads", &["traces:read"], "shop");
    let write = token(&server, "writes", &["traces:write"], "shop");
    let sender = server.sender().await.expect("OTLP is served");
    let send = async |sender: takt_testkit::Sender| {
        let mut sender = sender;
        let request = corpus.request(0, ReplayOptions::default());
        sender.send(request).await.map_err(|status| status.code())
    };
    assert_eq!(send(sender.clone()).await, Err(Code::Unauthenticated));
    assert_eq!(
        send(sender.clone().with_tenant("shop")).await,
        Err(Code::Unauthenticated)
    );
    let denied = Err(Code::PermissionDenied);
    assert_eq!(send(sender.clone().with_token(&read)).await, denied);
    assert_eq!(
        send(sender.clone().with_token(&write).with_tenant("books")).await,
        denied
    );
    assert!(send(sender.with_token(&write)).await.is_ok());

    let client = server.client().with_token(&read);
    let found = client.search("{ }", 5, 1).await.expect("a search");
    assert_eq!(found.len(), 5, "they are the tenant's of the token");

    let address = server.client().base_url().to_owned();
    let client = StreamingQuerierClient::connect(address).await;
    let mut client = client.expect("the server listens");
    let mut search = async |token: &str| {
        client
            .search(searching(token))
            .await
            .map(drop)
            .map_err(|status| status.code())
    };
    assert_eq!(search("").await, Err(Code::Unauthenticated));
    assert_eq!(search(&write).await, denied.map(drop));
    assert_eq!(search(&read).await, Ok(()));
}
