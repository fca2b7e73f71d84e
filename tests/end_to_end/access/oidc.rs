//! Tests tokens that an OpenID Connect issuer has signed, and the discovery of issuers.

use std::process::Command;

use anyhow::ensure;
use serde_json::{Value, json};
use takt_testkit::{Server, TIMEOUT, eventually, free_ports, plain_http_client, tool_path, v1};
use tokio::net::TcpStream;

use super::{CLOSED, status};
use crate::{UNBOUNDED, binary, directory, start};

const ISSUER_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services/issuer.mjs");

/// Registers an issuer whose group `takt-NAME` has the access policy `NAME`.
async fn register_issuer(server: &Server, name: &str, url: &str) {
    let mapping = v1::ClaimMapping {
        claim: "groups".into(),
        pattern: "takt-(.*)".into(),
        ..Default::default()
    };
    let spec = v1::OidcIssuerSpec {
        issuer: url.into(),
        jwks_url: format!("{url}/jwks"),
        audiences: vec!["takt".into()],
        algorithms: vec!["ES256".into()],
        mappings: vec![mapping],
        ..Default::default()
    };
    let request = v1::CreateOidcIssuerRequest {
        name: name.into(),
        spec: Some(spec),
        ..Default::default()
    };
    server.admin().call(request).await.unwrap();
    server.settle().await.unwrap();
}

/// Fetches an access token from the issuer's token endpoint, with the client credentials grant.
async fn fetch_token(issuer: &str) -> String {
    let request = plain_http_client()
        .post(format!("{issuer}/token"))
        .basic_auth("grafana", Some("grafana-secret"))
        .form(&[("grant_type", "client_credentials")]);
    let response: Value = request.send().await.unwrap().json().await.unwrap();
    response["access_token"].as_str().unwrap().to_owned()
}

/// Returns the ID of the key that has signed a JSON Web Token, within its encoded header.
fn encoded_header(token: &str) -> &str {
    token.split('.').next().unwrap()
}

#[tokio::test]
async fn tokens_of_a_real_issuer_are_accepted_before_and_after_a_key_rotation() {
    let [port] = free_ports().unwrap();
    let issuer = format!("http://127.0.0.1:{port}");
    let provider = tokio::process::Command::new("node")
        .args([ISSUER_SCRIPT, &port.to_string()])
        .arg(tool_path("node_modules"))
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let admin = server.admin();
    let readers = admin.create_access_policy("readers", &["traces:read"], "shop");
    readers.await.unwrap();
    let listening = eventually(TIMEOUT, || async {
        Ok(TcpStream::connect(("127.0.0.1", port)).await?)
    });
    listening.await.unwrap();
    register_issuer(&server, "corp", &issuer).await;

    let old_token = fetch_token(&issuer).await;
    assert_eq!(status(&server, "/api/search", &old_token).await, 200);

    let pid = provider.id().unwrap().to_string();
    let rotate = Command::new("kill").args(["-HUP", &pid]).status();
    assert!(rotate.unwrap().success());

    // The server fetches the keys of an issuer at most every five seconds.
    let accepted = eventually(TIMEOUT, || async {
        let token = fetch_token(&issuer).await;
        let has_new_key = encoded_header(&token) != encoded_header(&old_token);
        ensure!(has_new_key, "the issuer still uses its old key");
        let status = status(&server, "/api/search", &token).await;
        ensure!(status == 200, "status {status}");
        Ok(())
    });
    accepted.await.unwrap();
}

#[tokio::test]
async fn an_mcp_client_discovers_the_issuers_from_a_401_response() {
    const METADATA: &str = "/.well-known/oauth-protected-resource";
    const BASIC: &str = r#"Basic realm="takt""#;
    let dir = directory();
    let clients = "sign_in_clients: { staff: { client_id: console, scopes: [openid, groups] } }";
    let config = format!("{UNBOUNDED}{CLOSED}control: {{ auth: {{ {clients} }} }}")
        .replace("query: {", "query: { http_api_prefix: /tempo,");
    let server = Server::start(binary(), dir.path(), &config).await.unwrap();

    let base = server.client().base_url().to_owned();
    let http = plain_http_client();
    let challenges = async |path: &str| {
        let response = http.post(format!("{base}{path}")).send().await.unwrap();
        assert_eq!(response.status(), 401);
        let values = response.headers().get_all("www-authenticate").iter();
        Vec::from_iter(values.map(|value| value.to_str().unwrap().to_owned()))
    };
    assert_eq!(challenges("/tempo/api/mcp").await, [BASIC]);
    assert_eq!(status(&server, METADATA, "").await, 404);

    // The server fetches the issuers' keys, so their URLs point to the server itself.
    let issuer = |name: &str| format!("{base}/{name}");
    for name in ["robots", "staff"] {
        register_issuer(&server, name, &issuer(name)).await;
    }
    let url = format!("{base}{METADATA}/tempo/api/mcp");
    let bearer = format!("Bearer resource_metadata=\"{url}\", scope=\"openid groups\"");
    assert_eq!(challenges("/tempo/api/mcp").await, [bearer.as_str(), BASIC]);
    assert_eq!(challenges("/tempo/api/search").await, [BASIC]);

    let behind_proxy = http
        .get(&url)
        .header("x-forwarded-proto", "https")
        .header("x-forwarded-host", "takt.example");
    for (request, resource) in [
        (http.get(&url), format!("{base}/tempo/api/mcp")),
        (http.get(format!("{base}{METADATA}")), base.clone()),
        (behind_proxy, "https://takt.example/tempo/api/mcp".into()),
    ] {
        let metadata: Value = request.send().await.unwrap().json().await.unwrap();
        assert_eq!(metadata["resource"], resource);
        let expected = json!([issuer("staff"), issuer("robots")]);
        assert_eq!(metadata["authorization_servers"], expected);
        assert_eq!(metadata["scopes_supported"], json!(["openid", "groups"]));
    }
}
