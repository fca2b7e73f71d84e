//! Tests authentication and access control.

mod denials;
mod endpoints;
mod last_use;
mod oidc;
mod policies;
mod revocation;

use std::path::Path;
use std::process::Command;

use takt_testkit::{Server, Work, free_ports, v1};
use takt_wire::tempopb::SearchRequest;
use tonic::Request;

use super::{binary, directory, start};

/// Configuration that requires a token for every request.
pub(super) const CLOSED: &str = "auth: required\nmultitenancy: { enabled: true }\n";

/// Creates an access policy and a token, both called `name`. Waits until the server accepts the
/// token, and returns its secret.
pub(super) async fn grant(server: &Server, name: &str, scopes: &[&str], tenant: &str) -> String {
    let secret = server.admin().grant(name, scopes, tenant).await.unwrap();
    server.settle_for(Work::Settings).await.unwrap();
    secret
}

/// As [`grant`], for the existing access policy `name`.
pub(super) async fn create_token(server: &Server, name: &str) -> String {
    let secret = server.admin().create_token(name, name).await.unwrap();
    server.settle_for(Work::Settings).await.unwrap();
    secret
}

async fn revoke(server: &Server, name: &str) {
    let request = v1::RevokeTokenRequest {
        name: name.into(),
        reason: "it leaked".into(),
        ..Default::default()
    };
    server.admin().call(request).await.unwrap();
}

/// Requests `path` for the tenant `shop`, and returns the HTTP status. An empty token is not sent.
async fn status(server: &Server, path: &str, token: &str) -> u16 {
    let mut client = server.client().with_tenant("shop");
    if !token.is_empty() {
        client = client.with_token(token);
    }
    client.get(path).await.unwrap().status
}

fn grpc_search(token: &str) -> Request<SearchRequest> {
    let mut request = Request::new(SearchRequest::default());
    let bearer = format!("Bearer {token}").parse().unwrap();
    request.metadata_mut().insert("authorization", bearer);
    request
}

/// Returns the `sh` code blocks of a page of the manual as one script.
pub(super) fn shell_examples(page: &str) -> String {
    let blocks = page.split("```sh\n").skip(1);
    blocks.filter_map(|rest| rest.split("```").next()).collect()
}

/// Runs a script from the manual in `dir`, with the addresses of `server` in place of the default
/// ones. Asserts that every command succeeds, and returns the standard output.
pub(super) fn run_script(server: &Server, dir: &Path, script: &str) -> String {
    let client = server.client();
    let script = script
        .replace("http://127.0.0.1:3200", client.base_url())
        .replace("http://127.0.0.1:4318", &server.otlp_http());
    let script = format!("takt() {{ '{}' \"$@\"; }}\n{script}", binary().display());

    let output = Command::new("sh")
        .args(["-e", "-c", &script])
        .current_dir(dir)
        .env("TAKT_ENDPOINT", client.base_url())
        .env("TAKT_TOKEN_FILE", server.data_path("control/admin.token"))
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}{stderr}");
    stdout
}

/// Runs the shell examples of `docs/access.md` in order.
#[tokio::test]
async fn the_recipes_of_the_page_work_as_written() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let script = shell_examples(include_str!("../../docs/access.md"));
    assert!(script.matches("takt ctl").count() > 9, "{script}");

    // The server fetches the keys of each issuer, and must not contact the real hosts.
    let [unused_port] = free_ports().unwrap();
    let local_keys = format!("--jwks-url https://127.0.0.1:{unused_port}/");
    let script = script.replace("--jwks-url https://", &local_keys);
    run_script(&server, dir.path(), &script);
}
