//! Makes clients replace old connections, so that a load balancer spreads them over new servers.
//!
//! The first request after the maximum age retires its connection. A timer could close an HTTP/1
//! connection just as the client sends a request, which would then fail.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::header::CONNECTION;
use http::{HeaderValue, Request, Response, Version};
use tokio::sync::Notify;
use tokio::time::Instant;
use tower::{Service, ServiceExt as _};

/// The maximum age of one connection. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionAge {
    expires_at: Option<Instant>,
    needs_goaway: Arc<Notify>,
}

impl ConnectionAge {
    /// Starts the lifetime of a new connection. It is up to a quarter shorter than `max_age`, so that
    /// clients that connected together do not reconnect together.
    pub(crate) fn start(max_age: Option<Duration>) -> Self {
        let jitter = u32::from(takt_kit::ids::random_seed().to_le_bytes()[0]);
        let lifetime = max_age.map(|age| age - age / 1024 * jitter);
        Self {
            expires_at: lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime)),
            needs_goaway: Arc::default(),
        }
    }

    fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= Instant::now())
    }

    /// Passes `request` to `service`, and retires the connection if it is too old.
    pub(crate) async fn call<S, In, Out>(
        self,
        service: S,
        request: Request<In>,
    ) -> Result<Response<Out>, Infallible>
    where
        S: Service<Request<In>, Response = Response<Out>, Error = Infallible>,
    {
        let has_expired = self.has_expired();
        let is_http2 = request.version() == Version::HTTP_2;
        if has_expired && is_http2 {
            self.needs_goaway.notify_one();
        }

        let mut response = service.oneshot(request).await?;
        if has_expired && !is_http2 {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        Ok(response)
    }

    /// Completes when an HTTP/2 connection has received a request after its maximum age.
    pub(crate) async fn wait_until_goaway_is_due(&self) {
        self.needs_goaway.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connections_expire_at_different_times_in_the_last_quarter_of_the_maximum_age() {
        takt_kit::simulation::start(1);
        let max_age = Some(Duration::from_secs(80));
        let connections = Vec::from_iter((0..100).map(|_| ConnectionAge::start(max_age)));
        let unlimited = ConnectionAge::start(None);

        for (seconds, expected) in [(60, 0..=0), (10, 30..=70), (10, 100..=100)] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            let expired = connections.iter().filter(|it| it.has_expired()).count();
            assert!(expected.contains(&expired), "{expired}");
        }
        assert!(!unlimited.has_expired());
    }
}
