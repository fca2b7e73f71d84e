//! HTTP client for the query API. It returns the JSON of a response, with the server's warnings.

use std::fmt::Display;
use std::time::Duration;

use anyhow::{Context as _, bail};
use reqwest::Url;
use reqwest::header::{ACCEPT, HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;
use takt_analysis::{ReportStatus, ResultWithPartialStatus};
use takt_endpoints::{Endpoint, Parameter};
use takt_model::SecretUrl;

use super::ServerArgs;
use super::json::decode;

/// Timeout of a request. It is meant to be longer than a server's query timeout, so that the server ends a slow query.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum total length of the parameter values in a URL. A request with longer values is sent as a POST form, which
/// Takt accepts but Tempo does not.
const MAX_URL_PARAM_BYTES: usize = 20_000;

pub(crate) struct QueryClient {
    pub(crate) http: reqwest::Client,
    pub(crate) base: Url,
}

pub(crate) struct ApiRequest {
    pub(super) endpoint: &'static Endpoint,
    /// The text that replaces the placeholder in the endpoint's path.
    pub(super) path_value: String,
    pub(super) params: Vec<(&'static str, String)>,
}

impl ApiRequest {
    pub(crate) fn new(endpoint: &'static Endpoint) -> Self {
        Self {
            endpoint,
            path_value: String::new(),
            params: Vec::new(),
        }
    }

    pub(crate) fn with_path_value(mut self, value: &str) -> Self {
        value.clone_into(&mut self.path_value);
        self
    }

    pub(crate) fn with(self, parameter: Parameter, value: impl Display) -> Self {
        self.with_optional(parameter, Some(value))
    }

    pub(crate) fn with_optional(
        mut self,
        parameter: Parameter,
        value: Option<impl Display>,
    ) -> Self {
        self.params
            .extend(value.map(|value| (parameter.name, value.to_string())));
        self
    }

    /// Returns the URL without its parameters. The path value is one segment, even if it contains a slash.
    fn url(&self, base: &Url) -> Url {
        let segments = self.endpoint.path.split('/').skip(1);
        let segments = segments.map(|segment| match segment.starts_with('{') {
            true => self.path_value.as_str(),
            false => segment,
        });
        let mut url = base.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(segments);
        }
        url
    }
}

pub(crate) struct ApiResponse {
    pub(crate) body: Value,
    /// Warnings and hints about the response, one line each.
    pub(crate) remarks: Vec<String>,
    pub(crate) next_page: Option<String>,
}

impl QueryClient {
    pub(crate) fn new(args: &ServerArgs) -> anyhow::Result<Self> {
        let mut headers =
            HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static("application/json"))]);
        if let Some(tenant) = &args.tenant {
            headers.insert(
                "x-scope-orgid",
                tenant.parse().context(
                    "`--tenant` contains characters that are not allowed in an HTTP header",
                )?,
            );
        }
        let given =
            crate::send::add_token_header(args.headers.clone(), args.token_file.as_deref())?;
        for (name, value) in given {
            let name: HeaderName = name
                .parse()
                .context("`--header` has an invalid header name")?;
            headers.insert(
                name,
                value
                    .parse()
                    .context("`--header` has an invalid header value")?,
            );
        }
        let base: Url = args.endpoint.parse().context("`--endpoint` is not a URL")?;
        anyhow::ensure!(
            !base.cannot_be_a_base(),
            "`--endpoint` must start with http:// or https://"
        );
        let http = crate::send::http_client_builder(args.ca.as_deref())?
            .default_headers(headers)
            .timeout(TIMEOUT)
            .build()?;
        Ok(Self { http, base })
    }

    /// Sends a GET request, or posts a form if the parameters are too long for a URL.
    pub(crate) async fn get(&self, request: &ApiRequest) -> anyhow::Result<ApiResponse> {
        let lengths = request.params.iter().map(|(_, value)| value.len());
        if lengths.sum::<usize>() > MAX_URL_PARAM_BYTES {
            return self.post_form(request).await;
        }
        let get = self.http.get(request.url(&self.base));
        self.send(get.query(&request.params)).await
    }

    /// Posts a body, which may be empty.
    pub(crate) async fn post(
        &self,
        request: &ApiRequest,
        body: Vec<u8>,
    ) -> anyhow::Result<ApiResponse> {
        let post = self.http.post(request.url(&self.base));
        self.send(post.query(&request.params).body(body)).await
    }

    /// Posts the parameters as a form.
    pub(crate) async fn post_form(&self, request: &ApiRequest) -> anyhow::Result<ApiResponse> {
        let post = self.http.post(request.url(&self.base));
        self.send(post.form(&request.params)).await
    }

    async fn successful_response(
        &self,
        request: reqwest::RequestBuilder,
    ) -> anyhow::Result<reqwest::Response> {
        let response = request
            .send()
            .await
            .map_err(reqwest::Error::without_url)
            .with_context(|| format!("cannot reach {}", SecretUrl::from(self.base.clone())))?;
        let status = response.status();
        if !status.is_success() {
            let body = response.text().await.map_err(reqwest::Error::without_url)?;
            bail!("{status}: {}", body.trim());
        }
        Ok(response)
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> anyhow::Result<ApiResponse> {
        let response = self.successful_response(request).await?;
        let mut remarks = header_warnings(response.headers());
        let next_page = response.headers().get(takt_query::NEXT_PAGE_HEADER);
        let next_page = next_page.and_then(|page| Some(page.to_str().ok()?.to_owned()));
        let body = response.text().await.map_err(reqwest::Error::without_url)?;
        let body: Value =
            serde_json::from_str(&body).context("the server's response is not JSON")?;
        // A response for a trace ID has the same message in a header and in the body.
        remarks.extend(body_warning(&body)?.filter(|said| !remarks.contains(said)));
        Ok(ApiResponse {
            body,
            remarks,
            next_page,
        })
    }
}

/// Returns a line for each partial result, warning and next page in the response headers.
fn header_warnings(headers: &HeaderMap) -> Vec<String> {
    let said = [
        ("x-takt-partial", "partial result: "),
        ("x-takt-warning", "warning: "),
        ("x-takt-next-page", "for more results, use --page "),
    ];
    said.into_iter()
        .flat_map(|(name, prefix)| {
            let values = headers.get_all(name).iter();
            let texts = values.filter_map(|value| value.to_str().ok());
            texts.map(move |text| format!("{prefix}{text}"))
        })
        .collect()
}

/// Returns the warning or partial result message in a response body, if it has one.
fn body_warning(body: &Value) -> anyhow::Result<Option<String>> {
    let ResultWithPartialStatus::<()> {
        status, message, ..
    } = decode(body)?;
    let prefix = match status {
        Some(ReportStatus::Partial) => "partial result",
        Some(ReportStatus::Complete) | None => "warning",
    };
    Ok((!message.is_empty()).then(|| format!("{prefix}: {message}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_and_a_path_of_the_endpoint_stays() {
        let base = "http://host:3200/tempo/".parse().unwrap();
        let request = ApiRequest::new(&takt_endpoints::table::TAG_VALUES_V2);
        let url = request.with_path_value("span.a/b c").url(&base);
        assert_eq!(
            url.as_str(),
            "http://host:3200/tempo/api/v2/search/tag/span.a%2Fb%20c/values"
        );
    }

    #[test]
    fn headers_become_remarks() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("x-takt-next-page", "abc"),
            ("x-takt-warning", "`&&` beside `||`"),
            ("x-takt-warning", "another"),
            ("x-takt-partial", "a block is gone"),
            ("content-type", "application/json"),
        ] {
            headers.append(name, HeaderValue::from_static(value));
        }
        assert_eq!(
            header_warnings(&headers),
            [
                "partial result: a block is gone",
                "warning: `&&` beside `||`",
                "warning: another",
                "for more results, use --page abc",
            ]
        );
    }

    #[test]
    fn a_body_may_say_something_too() {
        let body = |status: &str| serde_json::json!({"status": status, "message": "so"});
        assert_eq!(
            body_warning(&body("PARTIAL")).unwrap().unwrap(),
            "partial result: so"
        );
        assert_eq!(
            body_warning(&body("COMPLETE")).unwrap().unwrap(),
            "warning: so"
        );
        assert_eq!(body_warning(&serde_json::json!({})).unwrap(), None);
    }
}
