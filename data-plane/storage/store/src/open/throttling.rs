//! Retries the writes that a bucket throttles.
//!
//! GCS and R2 accept one write per second to an object name, and reject the others with HTTP 429.
//! The retries of `object_store` are too quick for that: all of them can fall into one second.
//!
//! A throttled write has no effect, so it is safe to repeat even if it is conditional.

use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use takt_kit::Backoff;
use tokio::time::Instant;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// How long a throttled write is retried. About one writer of the same name succeeds per second.
const RETRY_FOR: Duration = Duration::from_secs(30);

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

        let deadline = Instant::now() + RETRY_FOR;
        let mut backoff = BACKOFF;
        loop {
            let response = self.0.execute(request.clone()).await?;
            if response.status() != StatusCode::TOO_MANY_REQUESTS || Instant::now() >= deadline {
                return Ok(response);
            }
            drop(response);
            backoff.wait().await;
        }
    }
}
