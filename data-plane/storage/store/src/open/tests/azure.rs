//! Identities of Azure.

use super::{
    Mock, TextFile, assert_contains, connect, credentials_error, put, put_until_token_is,
    setup_error,
};
use crate::{Azure, Backend};

const CLIENT: (&str, &str) = ("AZURE_CLIENT_ID", "client-1");
const TENANT: (&str, &str) = ("AZURE_TENANT_ID", "tenant-1");
const TOKEN_URL: &str = "https://login.microsoftonline.com/tenant-1/oauth2/v2.0/token";

fn keyless() -> Azure {
    Azure {
        container_name: "traces".to_owned(),
        storage_account_name: "shop".to_owned(),
        ..Azure::default()
    }
}

fn issue(mock: &Mock, token: &str) {
    let response = format!(r#"{{"access_token":"{token}","expires_in":0,"expires_on":"0"}}"#);
    mock.respond("/token", 200, &response);
}

#[tokio::test]
async fn workload_identity_signs_in_with_the_current_token() {
    let (mock, file) = (Mock::start().await, TextFile::new(""));
    let variables = [
        CLIENT,
        TENANT,
        ("AZURE_FEDERATED_TOKEN_FILE", file.path()),
        ("AZURE_AUTHORITY_HOST", "https://login.microsoftonline.com/"),
    ];
    let client = connect(&mock, Backend::Azure(keyless()), &variables);
    assert_contains(&client.identity, "workload identity");
    for token in ["first", "second"] {
        file.write(token);
        issue(&mock, token);
        put(&client).await;
        let [sign_in, stored] = mock.requests();
        assert_eq!(sign_in.url, TOKEN_URL);
        assert_contains(&sign_in.body, "client_id=client-1");
        assert_contains(&sign_in.body, &format!("client_assertion={token}"));
        assert_eq!(stored.header("authorization"), format!("Bearer {token}"));
    }
}

#[tokio::test]
async fn a_service_principal_signs_in_with_its_secret() {
    let mock = Mock::start().await;
    issue(&mock, "issued");
    let variables = [CLIENT, TENANT, ("AZURE_CLIENT_SECRET", "hidden")];
    put(&connect(&mock, Backend::Azure(keyless()), &variables)).await;
    let [sign_in, stored] = mock.requests();
    assert_eq!(sign_in.url, TOKEN_URL);
    assert_contains(&sign_in.body, "client_secret=hidden");
    assert_eq!(stored.header("authorization"), "Bearer issued");
}

/// The background refresh relies on this behavior of `object_store`, which shares it with the providers for AWS.
#[tokio::test]
async fn a_token_with_less_than_four_minutes_left_is_replaced() {
    let mock = Mock::start().await;
    mock.respond(
        "/token",
        200,
        r#"{"access_token":"first","expires_in":239}"#,
    );
    let variables = [CLIENT, TENANT, ("AZURE_CLIENT_SECRET", "hidden")];
    let client = connect(&mock, Backend::Azure(keyless()), &variables);
    put(&client).await;
    issue(&mock, "second");
    put_until_token_is("second", &client, &mock).await;
}

#[tokio::test]
async fn a_managed_identity_is_selected_by_its_client_id_and_is_refreshed() {
    let mock = Mock::start().await;
    let (metadata, local) = ("http://169.254.169.254/", "http://localhost:9/msi/token");
    let container_app = vec![("IDENTITY_ENDPOINT", local), ("IDENTITY_HEADER", "h")];
    for (configured, variables, service, expected) in [
        (None, vec![], metadata, None),
        (None, vec![CLIENT], metadata, Some("client-1")),
        (Some("client-2"), vec![CLIENT], metadata, Some("client-2")),
        (None, container_app, local, None),
    ] {
        let azure = Azure {
            user_assigned_id: configured.map(str::to_owned),
            ..keyless()
        };
        let client = connect(&mock, Backend::Azure(azure), &variables);
        assert_contains(&client.identity, expected.unwrap_or("machine"));
        for token in ["first", "second"] {
            issue(&mock, token);
            put(&client).await;
            let [request, stored] = mock.requests();
            assert_contains(&request.url, service);
            assert_eq!(request.url.split("client_id=").nth(1), expected);
            assert_eq!(stored.header("authorization"), format!("Bearer {token}"));
        }
    }
}

#[tokio::test]
async fn an_unusable_token_fails_only_that_request() {
    let mock = Mock::start().await;
    let variables = [CLIENT, TENANT, ("AZURE_CLIENT_SECRET", "hidden")];
    let client = connect(&mock, Backend::Azure(keyless()), &variables);
    issue(&mock, "line\\nbreak");
    assert_contains(&credentials_error(&client).await, "line break");
    let endless = format!(r#"{{"access_token":"t","expires_in":{}}}"#, u64::MAX);
    mock.respond("/token", 200, &endless);
    assert_contains(
        &credentials_error(&client).await,
        "`login.microsoftonline.com`",
    );
    issue(&mock, "issued");
    put(&client).await;
}

#[tokio::test]
async fn a_sas_token_is_sent_in_the_query() {
    let mock = Mock::start().await;
    let variables = [CLIENT, ("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=a%2Bb")];
    let client = connect(&mock, Backend::Azure(keyless()), &variables);
    assert_contains(&client.identity, "AZURE_STORAGE_SAS_TOKEN");
    put(&client).await;
    let [stored] = mock.requests();
    assert_contains(&stored.url, "sv=1&sig=a%2Bb");
}

#[tokio::test]
async fn an_account_key_comes_before_other_identities() {
    let mock = Mock::start().await;
    let incomplete = ("AZURE_CLIENT_SECRET", "hidden");
    for (key, variables) in [
        (Some(takt_model::Secret::from("a2V5")), vec![incomplete]),
        (None, vec![incomplete, ("AZURE_STORAGE_KEY", "a2V5")]),
        (None, vec![("AZURE_STORAGE_ACCOUNT_KEY", "a2V5")]),
    ] {
        let azure = Azure {
            storage_account_key: key,
            ..keyless()
        };
        put(&connect(&mock, Backend::Azure(azure), &variables)).await;
        let [stored] = mock.requests();
        assert_contains(stored.header("authorization"), "SharedKey shop:");
    }
}

#[tokio::test]
async fn an_incomplete_or_unsupported_identity_is_an_error() {
    let (mock, file) = (Mock::start().await, TextFile::new("token"));
    let token = ("AZURE_FEDERATED_TOKEN_FILE", file.path());
    let certificate = ("AZURE_CLIENT_CERTIFICATE_PATH", "client.pem");
    for (variables, expected) in [
        (vec![token, TENANT], "AZURE_CLIENT_ID"),
        (vec![token, CLIENT], "AZURE_TENANT_ID"),
        (vec![token, CLIENT, ("AZURE_TENANT_ID", "a b")], "URL"),
        (vec![CLIENT, TENANT, certificate], "a client certificate"),
        (vec![("IDENTITY_ENDPOINT", "http://localhost:9")], "Arc"),
        (
            vec![("AZURE_STORAGE_SAS_TOKEN", "x")],
            "not a valid SAS token",
        ),
        (
            vec![("AZURE_STORAGE_CONNECTION_STRING", "x")],
            "a connection string",
        ),
    ] {
        let error = setup_error(&mock, Backend::Azure(keyless()), &variables);
        assert_contains(&error, expected);
    }
}
