//! Builds the CORS layers for the API and OTLP/HTTP ports.

use std::time::Duration;

use http::header::{ACCEPT, ACCEPT_LANGUAGE, CONTENT_LANGUAGE, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method};
use takt_http::matches_pattern;
use takt_query_api::FAIL_ON_MISSING_DATA_HEADER;
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use crate::config::CorsConfig;

/// Returns the CORS layer for OTLP/HTTP. It allows credentials even for the origin `*`, because browser exporters send
/// them, and the response contains nothing secret.
pub(super) fn otlp_layer(cors: &CorsConfig) -> CorsLayer {
    cors_layer(cors).allow_credentials(true)
}

/// Returns a CORS layer for the origins and headers in `cors`. It allows credentials (cookies and client certificates)
/// unless the allowed origins include `*`.
pub(super) fn cors_layer(cors: &CorsConfig) -> CorsLayer {
    let from_everywhere = cors.allowed_origins.iter().any(|origin| origin == "*");
    let origins = cors.allowed_origins.clone();
    let is_allowed = move |origin: &HeaderValue, _: &Parts| {
        let origin = origin.as_bytes();
        origins
            .iter()
            .any(|allowed| matches_pattern(allowed, origin))
    };
    let headers = cors.allowed_headers.iter().cloned();
    let headers = headers.chain([HeaderName::from_static(FAIL_ON_MISSING_DATA_HEADER)]);
    let allowed_headers = if cors.allowed_headers.iter().any(|name| name == "*") {
        AllowHeaders::mirror_request()
    } else {
        AllowHeaders::list(headers.chain([ACCEPT, ACCEPT_LANGUAGE, CONTENT_LANGUAGE, CONTENT_TYPE]))
    };
    let layer = CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(is_allowed))
        .allow_credentials(!from_everywhere)
        .allow_methods([Method::GET, Method::POST])
        .allow_headers(allowed_headers)
        .expose_headers(cors.exposed_headers.clone());
    match cors.max_age_seconds {
        Some(seconds) => layer.max_age(Duration::from_secs(seconds)),
        None => layer,
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::body::Body;
    use http::header::{
        ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS,
        ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD, ORIGIN,
    };
    use http::{HeaderMap, Request, Response};
    use tower::{ServiceBuilder, ServiceExt as _, service_fn};

    use super::*;

    fn cors(origins: &[&str], headers: &[&'static str]) -> CorsConfig {
        let headers = headers.iter().copied().map(HeaderName::from_static);
        CorsConfig {
            allowed_origins: origins.iter().copied().map(str::to_owned).collect(),
            allowed_headers: headers.collect(),
            exposed_headers: Vec::new(),
            max_age_seconds: Some(600),
        }
    }

    /// Sends a CORS preflight request from `origin`, and returns the response headers.
    async fn ask(layer: CorsLayer, origin: &str) -> HeaderMap {
        let service =
            ServiceBuilder::new()
                .layer(layer)
                .service(service_fn(async |_: Request<Body>| {
                    Ok::<_, Infallible>(Response::new(Body::empty()))
                }));
        let request = Request::options("/v1/traces")
            .header(ORIGIN, origin)
            .header(ACCESS_CONTROL_REQUEST_METHOD, "POST")
            .body(Body::empty());
        let answer = service.oneshot(request.unwrap()).await.unwrap();
        answer.into_parts().0.headers
    }

    #[tokio::test]
    async fn origins_are_those_of_the_file() {
        let listed = cors_layer(&cors(
            &["https://shop.example.com", "http://*.test:8080"],
            &[],
        ));
        for (origin, is_allowed) in [
            ("https://shop.example.com", true),
            ("HTTPS://Shop.Example.com", true),
            ("http://a.b.test:8080", true),
            ("http://.test:8080", true),
            ("http://test:8080", false),
            ("https://a.test:8080", false),
            ("https://shop.example.com.evil.org", false),
            ("null", false),
        ] {
            let told = ask(listed.clone(), origin).await;
            let allowed = told.get(ACCESS_CONTROL_ALLOW_ORIGIN);
            assert_eq!(
                allowed.is_some_and(|it| it == origin),
                is_allowed,
                "{origin}"
            );
            assert_eq!(told[ACCESS_CONTROL_ALLOW_CREDENTIALS], "true");
            assert_eq!(told[ACCESS_CONTROL_MAX_AGE], "600");
        }
    }

    #[tokio::test]
    async fn pages_from_everywhere_come_without_credentials() {
        let told = ask(cors_layer(&cors(&["*"], &[])), "https://any.org").await;
        assert_eq!(told[ACCESS_CONTROL_ALLOW_ORIGIN], "https://any.org");
        assert!(!told.contains_key(ACCESS_CONTROL_ALLOW_CREDENTIALS));
        let told = ask(otlp_layer(&cors(&["*"], &[])), "https://any.org").await;
        assert_eq!(told[ACCESS_CONTROL_ALLOW_CREDENTIALS], "true");
    }

    #[tokio::test]
    async fn what_json_needs_is_allowed_besides_the_headers_of_the_file() {
        let told = ask(
            cors_layer(&cors(&["*"], &["x-scope-orgid"])),
            "https://any.org",
        )
        .await;
        assert_eq!(
            told[ACCESS_CONTROL_ALLOW_HEADERS],
            "x-scope-orgid,x-takt-fail-on-missing-data,accept,accept-language,content-language,content-type"
        );
    }
}
