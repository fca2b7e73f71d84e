//! Identities of Google Cloud. Each test names a credentials file, or the client would look for one in the home directory.

use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use takt_testkit::eventually;
use tokio::time::timeout;

use super::{
    Mock, SOON, TextFile, assert_contains, connect, credentials_error, put, put_until_token_is,
    settings, setup_error,
};
use crate::open::BackendClient;
use crate::{Backend, DeletedObjectRetention, Gcs};

const VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const EMAIL: &str = "takt@shop.iam.gserviceaccount.com";
const STS: &str = "https://sts.googleapis.com/v1/token";

fn bucket() -> Backend {
    Backend::Gcs(Gcs {
        bucket_name: "traces".to_owned(),
        ..Gcs::default()
    })
}

fn connect_with(mock: &Mock, credentials: &Value) -> BackendClient {
    let file = TextFile::new(&credentials.to_string());
    connect(mock, bucket(), &[(VARIABLE, file.path())])
}

fn external_account(source: &Value) -> Value {
    json!({
        "type": "external_account",
        "audience": "//iam.googleapis.com/pool",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": STS,
        "credential_source": source,
    })
}

fn issue(mock: &Mock, token: &str) {
    let response = json!({ "access_token": token, "expires_in": 3600 });
    mock.respond("/token", 200, &response.to_string());
}

async fn advance(minutes: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(60 * minutes)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_service_account_key_signs_its_own_token_and_is_reloaded() {
    let mock = Mock::start().await;
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
    let mut credentials = json!({
        "type": "service_account",
        "client_email": EMAIL,
        "private_key_id": "1",
        "private_key": key.serialize_pem(),
    });
    let file = TextFile::new(&credentials.to_string());
    let client = connect(&mock, bucket(), &[(VARIABLE, file.path())]);
    assert_contains(&client.identity, EMAIL);
    // The first part of a token has the ID of its key.
    let token_header = async || {
        advance(2).await;
        put(&client).await;
        let [stored] = mock.requests();
        let (header, _) = stored.header("authorization").split_once('.').unwrap();
        header.to_owned()
    };
    let first = token_header().await;
    assert_contains(&first, "Bearer eyJ");

    std::fs::write(file.path(), "{}").unwrap();
    assert_eq!(token_header().await, first);
    credentials["private_key_id"] = json!("2");
    std::fs::write(file.path(), credentials.to_string()).unwrap();
    assert_ne!(token_header().await, first);
}

#[tokio::test]
async fn a_user_account_redeems_its_refresh_token() {
    let mock = Mock::start().await;
    mock.respond(
        "/token",
        200,
        r#"{"access_token":"issued","expires_in":239}"#,
    );
    let credentials = json!({
        "type": "authorized_user",
        "client_id": "a",
        "client_secret": "b",
        "refresh_token": "c",
    });
    let client = connect_with(&mock, &credentials);
    put(&client).await;
    let [refresh, stored] = mock.requests();
    assert_contains(&refresh.body, "refresh_token=c");
    assert_eq!(stored.header("authorization"), "Bearer issued");

    // The background refresh relies on `object_store` to replace a token that has less than four minutes left.
    issue(&mock, "next");
    put_until_token_is("next", &client, &mock).await;
}

/// Returns a federated client that has written with the access token `first`, and the file with its subject token.
async fn federated_client(mock: &Mock) -> (BackendClient, TextFile) {
    let file = TextFile::new("external\n");
    let client = connect_with(mock, &external_account(&json!({ "file": file.path() })));
    issue(mock, "first");
    put(&client).await;
    put(&client).await;
    let [exchange, _, stored] = mock.requests();
    let body: Value = serde_json::from_str(&exchange.body).unwrap();
    assert_eq!(exchange.url, STS);
    assert_eq!(body["subjectToken"], "external");
    assert_eq!(body["audience"], "//iam.googleapis.com/pool");
    assert_eq!(stored.header("authorization"), "Bearer first");
    (client, file)
}

/// Advances the clock past half of the token's lifetime, and returns the body of the token exchange that follows.
async fn next_exchange(mock: &Mock) -> String {
    advance(31).await;
    let exchange = eventually(SOON, || async {
        let found = mock.take_requests().into_iter().find(|it| it.url == STS);
        found.context("the token is not refreshed")
    });
    exchange.await.unwrap().body
}

#[tokio::test]
async fn federation_refreshes_its_token_and_keeps_a_valid_one_during_an_outage() {
    let mock = Mock::start().await;
    let (client, file) = federated_client(&mock).await;
    file.write("rotated");
    issue(&mock, "second");
    assert_contains(&next_exchange(&mock).await, r#""subjectToken":"rotated""#);
    put_until_token_is("second", &client, &mock).await;

    mock.respond(STS, 503, "overloaded");
    next_exchange(&mock).await;
    put_until_token_is("second", &client, &mock).await;
    advance(30).await;
    assert_contains(&credentials_error(&client).await, "overloaded");
}

#[tokio::test]
async fn a_hanging_token_endpoint_does_not_block_requests_while_the_token_is_valid() {
    let mock = Mock::start().await;
    let (client, _file) = federated_client(&mock).await;
    mock.hang(STS);
    next_exchange(&mock).await;
    let written = timeout(SOON, put(&client)).await;
    written.expect("the write does not wait for the token endpoint");
    let [stored] = mock.requests();
    assert_eq!(stored.header("authorization"), "Bearer first");
}

#[tokio::test]
async fn federation_accepts_a_file_with_a_bom_and_any_form_of_lifetime() {
    let (mock, token) = (Mock::start().await, TextFile::new("external"));
    let credentials = external_account(&json!({ "file": token.path() }));
    let file = TextFile::new(&format!("\u{feff}{credentials}"));
    let client = || connect(&mock, bucket(), &[(VARIABLE, file.path())]);
    for response in [
        r#"{"access_token":"issued","expires_in":"3600"}"#,
        r#"{"access_token":"issued"}"#,
    ] {
        mock.respond(STS, 200, response);
        put(&client()).await;
        let [_, stored] = mock.requests();
        assert_eq!(stored.header("authorization"), "Bearer issued");
    }
    issue(&mock, "line\nbreak");
    assert_contains(&credentials_error(&client()).await, "line break");
}

#[tokio::test]
async fn federation_fetches_a_token_from_a_url_and_impersonates_a_service_account() {
    let mock = Mock::start().await;
    issue(&mock, "federated");
    mock.respond("/identity", 200, r#"{"id_token":"external"}"#);
    mock.respond(":generate", 200, r#"{"accessToken":"impersonated"}"#);
    let mut credentials = external_account(&json!({
        "url": "http://localhost:9/identity",
        "headers": { "Metadata": "True" },
        "format": { "type": "json", "subject_token_field_name": "id_token" },
    }));
    credentials["service_account_impersonation_url"] = json!(format!(
        "https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/{EMAIL}:generateAccessToken"
    ));
    let client = connect_with(&mock, &credentials);
    assert_contains(&client.identity, &format!("`{EMAIL}`"));
    put(&client).await;
    let [source, exchange, impersonation, stored] = mock.requests();
    assert_eq!(source.header("metadata"), "True");
    assert_contains(&exchange.body, r#""subjectToken":"external""#);
    assert_eq!(impersonation.header("authorization"), "Bearer federated");
    assert_eq!(stored.header("authorization"), "Bearer impersonated");
}

#[tokio::test]
async fn a_missing_or_unsupported_credentials_file_is_an_error() {
    let mock = Mock::start().await;
    let error = |path: &str| setup_error(&mock, bucket(), &[(VARIABLE, path)]);
    assert_contains(&error("/no/such/key.json"), "/no/such/key.json");
    let of_aws = json!({ "environment_id": "aws1", "url": "http://localhost:9/" });
    for (credentials, expected) in [
        (json!({ "type": "other" }), "`other` is not supported"),
        (json!({ "type": "external_account" }), "missing field"),
        (external_account(&of_aws), "must be a file or a URL"),
    ] {
        let file = TextFile::new(&credentials.to_string());
        assert_contains(&error(file.path()), expected);
    }
}

#[tokio::test]
async fn versioning_and_soft_delete_are_read_from_the_bucket() {
    let (mock, token) = (Mock::start().await, TextFile::new("external"));
    issue(&mock, "issued");
    let file = TextFile::new(&external_account(&json!({ "file": token.path() })).to_string());
    let with_file = settings(bucket(), &[(VARIABLE, file.path())]);
    for (versioning, seconds, soft_delete) in [(false, "604800", true), (true, "0", false)] {
        let response = json!({
            "versioning": { "enabled": versioning },
            "softDeletePolicy": { "retentionDurationSeconds": seconds },
        });
        mock.respond("/storage/v1/b/traces?", 200, &response.to_string());
        let found = DeletedObjectRetention::detect_with_connector(&with_file, mock.clone()).await;
        let expected = DeletedObjectRetention {
            versioning,
            soft_delete,
        };
        assert_eq!(found.unwrap(), expected);
        let [_, request] = mock.requests();
        assert_eq!(request.header("authorization"), "Bearer issued");
    }
}
