//! Tokens from the OAuth client credentials grant (RFC 6749, section 4.4).

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;
use takt_kit::Tasks;
use takt_model::{Secret, SecretUrl, percent_encode};
use takt_oidc::IssuerClient;

use super::{Token, TokenRefresher, TokenSource};

/// The token lifetime to assume if the response has no `expires_in`.
const DEFAULT_LIFETIME_SECONDS: u64 = 120;

/// The OAuth client credentials with which Takt requests tokens.
#[derive(derive_more::Debug, Clone)]
pub struct OAuthClient {
    pub token_url: SecretUrl,
    pub id: String,
    pub secret: Secret,
    pub scope: Option<String>,
    /// SASL extensions that go to the brokers with each token.
    #[debug(skip)]
    pub extensions: BTreeMap<String, String>,
}

impl TokenRefresher {
    /// Starts a task that requests OAuth tokens through `http` until `tasks` stop. The task replaces a token after half
    /// of its lifetime.
    #[must_use]
    pub fn start_oauth(client: OAuthClient, http: impl IssuerClient, tasks: &Tasks) -> Self {
        Self::start(ClientCredentials { client, http }, tasks)
    }
}

struct ClientCredentials<F> {
    client: OAuthClient,
    http: F,
}

#[async_trait]
impl<F: IssuerClient> TokenSource for ClientCredentials<F> {
    async fn fetch(&self) -> Result<Token, String> {
        let client = &self.client;
        let url = &client.token_url;
        let mut form = vec![("grant_type", "client_credentials")];
        if let Some(scope) = &client.scope {
            form.push(("scope", scope.as_str()));
        }
        // Every token endpoint must accept HTTP Basic authentication, with both parts encoded.
        let user = percent_encode(&client.id);
        let password = percent_encode(client.secret.reveal());
        let basic = Some((user.as_str(), password.as_str()));
        let response = self.http.post_form(url.reveal().as_str(), &form, basic);
        let token = match response.await {
            Ok(body) => parse_response(&body, &client.extensions),
            Err(error) => Err(takt_kit::root_cause(&error)),
        };
        token.map_err(|why| format!("cannot get an OAuth token from `{url}`: {why}"))
    }
}

fn parse_response(body: &[u8], extensions: &BTreeMap<String, String>) -> Result<Token, String> {
    let response: Value = serde_json::from_slice(body).or(Err("the response is not JSON"))?;
    let value = response["access_token"].as_str().unwrap_or_default();
    if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("the response has no valid `access_token`".to_owned());
    }
    let seconds = match &response["expires_in"] {
        Value::Null => Some(DEFAULT_LIFETIME_SECONDS),
        // Version 1 of Microsoft Entra ID's endpoint quotes the number.
        Value::String(text) => text.parse().ok(),
        number => number.as_u64(),
    };
    let seconds = seconds.ok_or("`expires_in` in the response is not a number of seconds")?;
    Ok(Token {
        value: value.to_owned(),
        extensions: extensions.clone(),
        refresh_after: Duration::from_secs(seconds) / 2,
    })
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use takt_oidc::HttpIssuerClient;

    use super::*;
    use crate::sasl::tests::{Endpoint, Request};

    fn source(endpoint: &Endpoint, scope: Option<&str>) -> ClientCredentials<HttpIssuerClient> {
        let client = OAuthClient {
            token_url: endpoint.url.parse().unwrap(),
            id: "takt".to_owned(),
            secret: "a:b+c".into(),
            scope: scope.map(str::to_owned),
            extensions: BTreeMap::from([("logicalCluster".to_owned(), "lkc-1".to_owned())]),
        };
        assert!(!format!("{client:?}").contains(client.secret.reveal()));
        let http = HttpIssuerClient::new().unwrap();
        ClientCredentials { client, http }
    }

    #[tokio::test]
    async fn a_token_is_requested_with_the_client_credentials() {
        let endpoint = Endpoint::start().await;
        let source = source(&endpoint, Some("kafka write"));
        for (expiry, refresh_seconds) in [
            (r#","expires_in":300"#, 150),
            (r#","expires_in":"3600""#, 1800),
            ("", 60),
        ] {
            endpoint.respond(
                StatusCode::OK,
                &format!(r#"{{"access_token":"a.b.c"{expiry}}}"#),
            );
            let token = source.fetch().await.unwrap();
            assert_eq!(token.value, "a.b.c");
            assert_eq!(token.extensions["logicalCluster"], "lkc-1");
            assert_eq!(token.refresh_after, Duration::from_secs(refresh_seconds));
        }
        let expected = Request {
            // The user name and password are `takt:a%3Ab%2Bc`.
            authorization: "Basic dGFrdDphJTNBYiUyQmM=".to_owned(),
            body: "grant_type=client_credentials&scope=kafka+write".to_owned(),
        };
        assert_eq!(endpoint.last_request(), expected);
    }

    #[tokio::test]
    async fn errors_name_the_endpoint_and_the_cause() {
        let endpoint = Endpoint::start().await;
        let source = source(&endpoint, None);
        for (status, body, cause) in [
            (401, r#"{"error":"invalid_client"}"#, "`invalid_client`"),
            (503, "", "status 503"),
            (200, "<html>", "not JSON"),
            (200, "[]", "`access_token`"),
            (200, r#"{"access_token":"a\u0001b"}"#, "`access_token`"),
            (
                200,
                r#"{"access_token":"a","expires_in":-1}"#,
                "`expires_in`",
            ),
        ] {
            endpoint.respond(StatusCode::from_u16(status).unwrap(), body);
            let error = source.fetch().await.err().unwrap();
            let masked_url = source.client.token_url.to_string();
            assert!(error.contains(&masked_url), "{error}");
            assert!(error.contains(cause), "{error}");
        }
    }
}
