//! The exchange of an authorization code, with an identity provider on loopback.

use axum::Router;
use axum::routing::{get, post};
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use tokio::net::TcpListener;

use super::*;

const SECRET: &str = "a+b~c:d";
const CODE: AuthorizationCode<'static> = AuthorizationCode {
    code: "c",
    verifier: "v",
    redirect_uri: "https://takt.example/console/signed-in",
};
const GRANT: &str = "grant_type=authorization_code&code=c&code_verifier=v\
                     &redirect_uri=https%3A%2F%2Ftakt.example%2Fconsole%2Fsigned-in";

fn sign_ins(fetch: Arc<dyn IssuerClient>, secret: Option<&str>) -> SignInFlow {
    let client = OAuthClientConfig {
        id: "takt".into(),
        secret: secret.map(Into::into),
        scope: None,
    };
    SignInFlow::new(fetch, [("corp".to_owned(), client)].into())
}

/// Exchanges [`CODE`] at a provider that lists the client authentication `methods` and responds with `status`.
///
/// On success, the provider echoes the request as its ID token: the `Authorization` header, `|` and the form.
async fn exchange(
    secret: Option<&str>,
    methods: Value,
    status: StatusCode,
) -> Result<String, CodeExchangeError> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let discovery = json!({
        "issuer": issuer,
        "authorization_endpoint": format!("{issuer}/authorize"),
        "token_endpoint": format!("{issuer}/token"),
        "token_endpoint_auth_methods_supported": methods,
    });
    let discovery = move || std::future::ready(discovery.to_string());
    let token = move |headers: HeaderMap, form: String| {
        let header = headers.get(AUTHORIZATION);
        let header = header.map_or("", |value| value.to_str().unwrap());
        let body = match status.is_success() {
            true => json!({ "id_token": format!("{header}|{form}") }),
            false => json!({ "error": "invalid_client" }),
        };
        std::future::ready((status, body.to_string()))
    };
    let routes = Router::new()
        .route("/.well-known/openid-configuration", get(discovery))
        .route("/token", post(token));
    let sign_ins = sign_ins(Arc::new(HttpIssuerClient::new().unwrap()), secret);
    tokio::select! {
        traded = sign_ins.exchange_code("corp", &issuer, CODE) => traded,
        ended = axum::serve(listener, routes).into_future() => panic!("{ended:?}"),
    }
}

#[tokio::test]
async fn the_client_authenticates_with_exactly_one_method_that_the_provider_supports() {
    // The Base64 text is `takt:a%2Bb~c%3Ad`.
    let basic = format!("Basic dGFrdDphJTJCYn5jJTNBZA==|{GRANT}");
    let in_form = format!("|{GRANT}&client_id=takt&client_secret=a%2Bb%7Ec%3Ad");
    let public = format!("|{GRANT}&client_id=takt");
    let both = json!(["client_secret_post", "client_secret_basic"]);
    for (secret, methods, expected) in [
        (Some(SECRET), both.clone(), &basic),
        (Some(SECRET), Value::Null, &basic),
        (Some(SECRET), json!(["client_secret_post"]), &in_form),
        (None, both, &public),
    ] {
        let received = exchange(secret, methods, StatusCode::OK).await.unwrap();
        assert_eq!(&received, expected);
    }
}

#[tokio::test]
async fn a_rejection_names_the_cause_and_differs_from_an_outage() {
    let rejected = exchange(Some(SECRET), Value::Null, StatusCode::UNAUTHORIZED).await;
    let rejected = rejected.unwrap_err();
    assert!(
        matches!(rejected, CodeExchangeError::Rejected(_)),
        "{rejected:?}"
    );
    assert!(takt_kit::root_cause(&rejected).contains("`invalid_client`"));
    for status in [StatusCode::BAD_GATEWAY, StatusCode::TOO_MANY_REQUESTS] {
        let failed = exchange(Some(SECRET), Value::Null, status).await;
        assert!(
            matches!(failed, Err(CodeExchangeError::Outage(_))),
            "{failed:?}"
        );
    }
}

/// An issuer at an HTTPS URL that publishes this token endpoint but does not serve it.
#[derive(Debug)]
struct DiscoveryOnly(&'static str);

#[async_trait::async_trait]
impl IssuerClient for DiscoveryOnly {
    async fn fetch(&self, _: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        let discovery = json!({
            "issuer": "https://accounts.example",
            "authorization_endpoint": "https://accounts.example/authorize?policy=staff",
            "token_endpoint": self.0,
        });
        Ok((discovery.to_string().into_bytes(), None))
    }
}

#[tokio::test]
async fn the_secret_is_sent_only_over_https_and_for_the_codes_of_the_console() {
    let trade = async |endpoint: &'static str, code: AuthorizationCode<'static>| {
        let sign_ins = sign_ins(Arc::new(DiscoveryOnly(endpoint)), Some(SECRET));
        assert!(!format!("{sign_ins:?}").contains(SECRET));
        let traded = sign_ins.exchange_code("corp", "https://accounts.example", code);
        traded.await.unwrap_err()
    };
    let error = trade("http://accounts.example/token", CODE).await;
    assert!(matches!(error, CodeExchangeError::Unencrypted), "{error:?}");
    let (mut without_pkce, mut of_another_application) = (CODE, CODE);
    without_pkce.verifier = "";
    of_another_application.redirect_uri = "https://wiki.example/callback";
    for code in [without_pkce, of_another_application] {
        let error = trade("https://accounts.example/token", code).await;
        assert!(
            matches!(error, CodeExchangeError::NotFromConsole),
            "{error:?}"
        );
    }
}

#[tokio::test]
async fn configured_scopes_are_added_to_the_query_of_the_authorization_endpoint() {
    let sign_ins = sign_ins(Arc::new(DiscoveryOnly("")), None);
    let provider = sign_ins
        .provider_metadata("https://accounts.example")
        .await
        .unwrap();
    let mut client = OAuthClientConfig::default();
    let published = "https://accounts.example/authorize?policy=staff";
    assert_eq!(provider.authorization_url(&client), published);
    client.scope = Some("openid federated:id".into());
    let expected = format!("{published}&scope=openid%20federated%3Aid");
    assert_eq!(provider.authorization_url(&client), expected);
    let other = sign_ins
        .provider_metadata("https://accounts.example/")
        .await;
    assert_eq!(other, None, "the document names another issuer");
}
