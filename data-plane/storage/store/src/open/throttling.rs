//! Retries the writes that a bucket throttles.
//!
//! GCS and R2 accept one write per second to an object name, and reject the others with HTTP 429.
//! Other stores respond with HTTP 503 and the code `SlowDown`. The retries of `object_store` are
//! too quick for such a limit: all of them can fall into one second.
//!
//! A throttled write has no effect, so it is safe to repeat even if it is conditional.

use std::sync::LazyLock;
use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use takt_kit::Backoff;
use takt_kit::rate::Throttle;
use tokio::time::Instant;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// How long a throttled write is retried. About one writer of the same name succeeds per second.
const RETRY_FOR: Duration = Duration::from_secs(30);
/// A write that is still throttled after this time is logged, because its caller sees no error yet.
const WARN_AFTER: Duration = Duration::from_secs(10);

static WARNINGS: LazyLock<Throttle> = LazyLock::new(|| Throttle::once_per(Duration::from_mins(1)));

/// Wraps a connector, so that its clients retry throttled writes.
#[derive(Debug, Clone)]
pub(super) struct RetryThrottledWrites<T>(pub(super) T);

impl<T: HttpConnector> HttpConnector for RetryThrottledWrites<T> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(RetryingClient(self.0.connect(options)?)))
    }
}

#[derive(Debug)]
struct RetryingClient(HttpClient);

#[async_trait]
impl HttpService for RetryingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if request.method().is_safe() {
            return self.0.execute(request).await;
        }

        let began = Instant::now();
        let mut backoff = BACKOFF;
        loop {
            let response = self.0.execute(request.clone()).await?;
            let (response, is_throttled) = check_throttled(response).await?;
            if !is_throttled || began.elapsed() >= RETRY_FOR {
                return Ok(response);
            }
            drop(response);

            if began.elapsed() >= WARN_AFTER && WARNINGS.allow() {
                tracing::warn!("the bucket keeps throttling writes; retrying");
            }
            backoff.wait().await;
        }
    }
}

/// Returns `response`, and whether it says that the request was throttled.
async fn check_throttled(response: HttpResponse) -> Result<(HttpResponse, bool), HttpError> {
    let status = response.status();
    if status != StatusCode::SERVICE_UNAVAILABLE {
        return Ok((response, status == StatusCode::TOO_MANY_REQUESTS));
    }

    let (head, body) = response.into_parts();
    let body = body.bytes().await?;
    let is_throttled = String::from_utf8_lossy(&body).contains("<Code>SlowDown</Code>");
    Ok((HttpResponse::from_parts(head, body.into()), is_throttled))
}
