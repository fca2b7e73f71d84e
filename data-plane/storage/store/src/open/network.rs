//! The HTTP settings that all buckets share: timeouts, retries and proxies.

use std::time::Duration;

use async_trait::async_trait;
use http::{HeaderValue, Uri};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};

use super::{Environment, Settings};
use crate::Error;

/// Hosts that a proxy cannot reach on this machine's behalf: the machine itself, and the metadata services of the clouds.
const NEVER_PROXIED: &str =
    "localhost,127.0.0.1,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

/// Creates HTTP clients that use the proxies in the environment.
#[derive(Debug, Clone)]
pub(super) struct ProxyConnector(pub(super) Environment);

impl HttpConnector for ProxyConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let first = |names: &[&str]| self.0.first_value(names);
        let for_all = first(&["ALL_PROXY", "all_proxy"]);
        let for_http = first(&["HTTP_PROXY", "http_proxy"]).or(for_all);
        let for_https = first(&["HTTPS_PROXY", "https_proxy"]).or(for_all);
        let excluded = first(&["NO_PROXY", "no_proxy"]).unwrap_or_default();
        let client = |proxy: Option<&str>| {
            let mut options = options.clone();
            if let Some(proxy) = proxy {
                options = options
                    .with_proxy_url(proxy)
                    .with_proxy_excludes(format!("{NEVER_PROXIED},{excluded}"));
            }
            ReqwestConnector::default().connect(&options)
        };
        if for_http == for_https {
            return client(for_https);
        }
        Ok(HttpClient::new(PerSchemeClient {
            http: client(for_http)?,
            https: client(for_https)?,
        }))
    }
}

/// One client for each URL scheme, because a client has only one proxy.
#[derive(Debug)]
struct PerSchemeClient {
    http: HttpClient,
    https: HttpClient,
}

#[async_trait]
impl HttpService for PerSchemeClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let client = match request.uri().scheme_str() {
            Some("http") => &self.http,
            _ => &self.https,
        };
        client.execute(request).await
    }
}

pub(super) fn client_options(settings: &Settings, allow_http: bool) -> ClientOptions {
    ClientOptions::new()
        .with_timeout(settings.try_timeout)
        .with_connect_timeout(settings.try_timeout.min(Duration::from_secs(5)))
        .with_allow_http(allow_http)
}

pub(super) fn retry_config(settings: &Settings) -> RetryConfig {
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(10),
        base: 2.0,
    };
    RetryConfig {
        backoff,
        max_retries: 8,
        retry_timeout: settings.deadline,
    }
}

/// Adds a scheme to an endpoint that has none.
pub(super) fn endpoint_url(endpoint: &str, insecure: bool) -> String {
    match (endpoint.contains("://"), insecure) {
        (true, _) => endpoint.to_owned(),
        (false, true) => format!("http://{endpoint}"),
        (false, false) => format!("https://{endpoint}"),
    }
}

/// Returns whether an endpoint explicitly asks for HTTP without TLS.
pub(super) fn is_plain_http(endpoint: Option<&str>) -> bool {
    endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"))
}

/// Validates a URL, because the client would panic on an invalid one. `origin` names the URL's setting in the error.
pub(super) fn check_url(url: &str, origin: &str) -> Result<(), Error> {
    let has_valid_port = |uri: &Uri| {
        uri.authority().is_some_and(|it| {
            it.port().is_some() || it.as_str().trim_end_matches(':').ends_with(it.host())
        })
    };
    let uri = url.parse::<Uri>().ok().filter(has_valid_port);
    match uri.as_ref().and_then(Uri::scheme_str) {
        Some("http" | "https") => Ok(()),
        _ => Err(Error::Setup(format!(
            "`{}` is not a valid HTTP or HTTPS URL; check {origin}",
            takt_model::public_address(url).escape_debug()
        ))),
    }
}

pub(super) fn is_header_value(text: &str) -> bool {
    HeaderValue::from_str(text).is_ok()
}

/// Validates an HTTP header value, because the client would panic on an invalid one. `origin` names its setting in the error.
pub(super) fn check_header(value: &str, origin: &str) -> Result<(), Error> {
    match is_header_value(value) {
        true => Ok(()),
        false => Err(Error::Setup(format!(
            "{origin} must not contain a line break or another control character"
        ))),
    }
}
