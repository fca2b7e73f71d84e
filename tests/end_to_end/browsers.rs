//! Tests that third-party web pages cannot use a server without authentication.

use std::fs;

use reqwest::RequestBuilder;
use takt_testkit::{Bucket, Cluster, Server, plain_http_client};

use super::terminal::takt_with_config;
use super::{binary, ctl, directory, start};

const BROWSER: &str = "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0";

/// Builds the request of a page that a browser has loaded from `host`.
fn from_page(server: &Server, host: &str, path: &str) -> RequestBuilder {
    let request = plain_http_client().get(format!("{}{path}", server.client().base_url()));
    request.header("host", host).header("user-agent", BROWSER)
}

async fn status(request: RequestBuilder) -> u16 {
    let response = request.send().await.expect("the server responds");
    response.status().as_u16()
}

#[tokio::test]
async fn pages_of_unknown_hosts_are_rejected() {
    let dir = directory();
    let server = start(&dir, "").await;
    let search = |host| from_page(&server, host, "/api/search");
    assert_eq!(status(search("localhost:3200")).await, 200);
    let rejected = search("evil.test:3200").send().await.unwrap();
    assert_eq!(rejected.status(), 403);
    let message = rejected.text().await.unwrap();
    assert!(message.contains("`server.allowed_hosts`"), "{message}");
    // Grafana hides that response, so the log must name the remedy too.
    let log = server.log();
    let warning = log
        .lines()
        .find(|line| line.contains("the host `evil.test:3200`"))
        .expect(&log);
    assert!(warning.contains("`server.allowed_hosts`"), "{warning}");

    // Without authentication the query routes ignore tokens, but the admin API verifies them.
    assert_eq!(status(search("evil.test").bearer_auth("a.b.c")).await, 403);
    let token = fs::read_to_string(server.data_path("control/admin.token")).unwrap();
    let tenants = || from_page(&server, "evil.test", "/admin/api/v3/tenants");
    assert_eq!(status(tenants().bearer_auth(token.trim())).await, 200);
    assert_eq!(status(tenants().bearer_auth("a.b.c")).await, 401);

    let api = server.client().base_url().to_owned();
    let program = plain_http_client().get(format!("{api}/api/search"));
    assert_eq!(status(program.header("host", "takt.test")).await, 200);
    for url in [api + "/api/mcp", server.otlp_http() + "/v1/traces"] {
        let post = plain_http_client().post(url);
        assert_eq!(
            status(post.header("origin", "https://evil.test")).await,
            403
        );
    }
}

#[tokio::test]
async fn a_restored_installation_still_rejects_unknown_hosts() {
    let dir = directory();
    let mut server = start(&dir, "").await;
    let backup = dir.path().join("control.backup").display().to_string();
    ctl(&server, &["log", "backup", "--to", &backup]);
    for is_manual in [false, true] {
        server.stop().await.unwrap();
        fs::remove_dir_all(server.data_path("control")).unwrap();
        if is_manual {
            // A new machine has no store either.
            fs::remove_dir_all(server.data_path("blocks")).unwrap();
            let restore = ["ctl", "log", "restore", "--from", &backup];
            takt_with_config(dir.path(), &restore).unwrap();
        }
        server.run().await.unwrap();
        let search = from_page(&server, "evil.test", "/api/search");
        assert_eq!(status(search).await, 403, "manual restore: {is_manual}");
    }
}

#[tokio::test]
async fn only_the_listed_hosts_are_accepted() {
    let dir = directory();
    let started = Server::start(binary(), dir.path(), "  allowed_hosts: [takt.test]");
    let server = started.await.unwrap();
    let search = |host| from_page(&server, host, "/api/search");
    assert_eq!(status(search("takt.test")).await, 200);
    assert_eq!(status(search("evil.test")).await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_processes_of_an_upgraded_cluster_reject_unknown_hosts() {
    let (dir, bucket) = (directory(), Bucket::start(0).await.expect("a free port"));
    let cluster = Cluster {
        binary: binary(),
        dir: dir.path(),
        bucket: &bucket,
        fields: "",
        storage: "",
        more: "",
    };
    let (mut first, _) = cluster.prepare("a", None).expect("a configuration");
    // A process with local state is not a new installation.
    fs::create_dir_all(first.data_path("control/view")).expect("a directory");
    first.run().await.expect("the first process starts");
    let [second] = cluster.start(["b"]).await.expect("the second one starts");
    let search = |server| status(from_page(server, "evil.test", "/api/search"));
    assert_eq!([search(&first).await, search(&second).await], [403, 403]);
}
