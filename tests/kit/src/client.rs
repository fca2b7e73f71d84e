//! An HTTP client for Takt's query API, and a helper that polls a condition.

use std::future::Future;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tokio::time::{Instant, sleep};

/// How long a test waits for something that must happen. It only ends a test that hangs.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// The HTTP API of one server.
#[derive(Debug, Clone)]
pub struct Client {
    base: String,
    http: reqwest::Client,
    tenant: Option<String>,
    token: Option<String>,
    fails_on_missing_data: bool,
}

#[derive(Debug, Clone)]
pub struct HttpResponse {
    pub status: u16,
    /// The `x-takt-partial` header, which says why the result is incomplete.
    pub partial: Option<String>,
    pub body: bytes::Bytes,
}

impl HttpResponse {
    /// # Errors
    /// Fails if the status is not 200 or the body not JSON.
    pub fn json(&self) -> anyhow::Result<Value> {
        ensure!(
            self.status == 200,
            "status {}: {}",
            self.status,
            self.text()
        );
        serde_json::from_slice(&self.body).context("the answer is not JSON")
    }

    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

impl Client {
    #[must_use]
    pub fn new(base: &str) -> Self {
        Self::with_http_client(base, plain_http_client())
    }

    pub(crate) fn with_http_client(base: &str, http: reqwest::Client) -> Self {
        Self {
            base: base.trim_end_matches('/').to_owned(),
            http,
            tenant: None,
            token: None,
            fails_on_missing_data: false,
        }
    }

    /// Sends a bearer token with each request.
    #[must_use]
    pub fn with_token(mut self, secret: &str) -> Self {
        self.token = Some(secret.to_owned());
        self
    }

    /// Names `tenant` in the `x-scope-orgid` header of each request.
    #[must_use]
    pub fn with_tenant(mut self, tenant: &str) -> Self {
        self.tenant = Some(tenant.to_owned());
        self
    }

    /// Asks for an error instead of a result that lacks data.
    #[must_use]
    pub fn with_failure_on_missing_data(mut self) -> Self {
        self.fails_on_missing_data = true;
        self
    }

    #[must_use]
    pub fn base_url(&self) -> &str {
        &self.base
    }

    /// # Errors
    /// Fails if no response arrives.
    pub async fn get(&self, path: &str) -> anyhow::Result<HttpResponse> {
        self.get_with(path, &[]).await
    }

    /// # Errors
    /// Fails if no response arrives.
    pub async fn get_with(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> anyhow::Result<HttpResponse> {
        let mut request = self.http.get(format!("{}{path}", self.base)).query(query);
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        if self.fails_on_missing_data {
            request = request.header("x-takt-fail-on-missing-data", "true");
        }
        let response = request.send().await?;
        let partial = response.headers().get("x-takt-partial");
        let partial = partial.and_then(|value| value.to_str().ok());
        Ok(HttpResponse {
            partial: partial.map(str::to_owned),
            status: response.status().as_u16(),
            body: response.bytes().await?,
        })
    }

    /// Runs a TraceQL search without a time range, and returns the traces as JSON.
    ///
    /// # Errors
    /// Fails if the search fails.
    pub async fn search(
        &self,
        query: &str,
        limit: usize,
        spans_per_set: usize,
    ) -> anyhow::Result<Vec<Value>> {
        let (limit, spans) = (limit.to_string(), spans_per_set.to_string());
        let answer = self
            .get_with(
                "/api/search",
                &[("q", query), ("limit", &limit), ("spss", &spans)],
            )
            .await?
            .json()?;
        Ok(answer["traces"].as_array().cloned().unwrap_or_default())
    }

    /// Returns the span IDs of a trace as the API encodes them, or an empty list if the trace is not found.
    ///
    /// # Errors
    /// Fails if the request fails otherwise.
    pub async fn span_ids(&self, trace_id: &str) -> anyhow::Result<Vec<String>> {
        let answer = self.get(&format!("/api/traces/{trace_id}")).await?;
        if answer.status == 404 {
            return Ok(Vec::new());
        }
        let trace = answer.json()?;
        let mut ids = Vec::new();
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        for batch in list(&trace["batches"]) {
            for scope in list(&batch["scopeSpans"]) {
                for span in list(&scope["spans"]) {
                    ids.push(span["spanId"].as_str().unwrap_or_default().to_owned());
                }
            }
        }
        Ok(ids)
    }
}

/// Returns a client without root certificates, because loading the system's takes longer than most requests.
#[must_use]
pub fn plain_http_client() -> reqwest::Client {
    let client = reqwest::Client::builder().tls_certs_only([]).build();
    client.expect("nothing is read")
}

/// Calls `check` repeatedly until it succeeds. Use it only for what a server cannot report through
/// [`settle`](crate::settle()), such as the state of another program.
///
/// # Errors
/// Fails with the last error of `check` once `budget` has passed.
pub async fn eventually<T, F>(budget: Duration, mut check: impl FnMut() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let start = Instant::now();
    let deadline = start + budget;
    // A check can start a process or run a query, so a long wait checks less often.
    let pause =
        || (start.elapsed() / 8).clamp(Duration::from_millis(20), Duration::from_millis(250));
    loop {
        match check().await {
            Ok(value) => return Ok(value),
            Err(error) if Instant::now() >= deadline => {
                return Err(error.context(format!("still not so after {budget:?}")));
            }
            Err(_) => sleep(pause()).await,
        }
    }
}
