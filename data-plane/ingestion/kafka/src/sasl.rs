//! SASL authentication: passwords, and tokens that one task refreshes for all clients (ADR 59).

mod msk;
mod native;
mod oauth;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use takt_kit::rate::Throttle;
use takt_kit::{Backoff, Tasks};
use takt_model::Secret;
use tokio::time::sleep;

pub(crate) use self::native::NativeClient;
pub use self::oauth::OAuthClient;

const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The way in which Takt authenticates to the brokers.
#[derive(Debug, Clone)]
pub enum Sasl {
    Password {
        /// Kafka's name for the mechanism: `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`.
        mechanism: String,
        username: String,
        password: Secret,
    },
    /// OAuth client credentials. Requires [`TokenRefresher::start_oauth`].
    OAuth(OAuthClient),
    /// IAM access control of Amazon MSK. Requires [`TokenRefresher::start_msk_iam`].
    MskIam { region: String },
}

/// A token for SASL OAUTHBEARER.
struct Token {
    value: String,
    /// SASL extensions, which the client sends with the token.
    extensions: BTreeMap<String, String>,
    refresh_after: Duration,
}

#[async_trait]
trait TokenSource: Send + Sync + 'static {
    /// Returns a new token, or an error message for operators.
    async fn fetch(&self) -> Result<Token, String>;
}

/// Refreshes the SASL token of all clients of one Kafka connection. The default value has no token, for connections
/// that need none.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("TokenRefresher")]
pub struct TokenRefresher(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    current: Option<Token>,
    clients: Vec<Weak<dyn NativeClient>>,
    /// The error of the last refresh, if it failed.
    failure: Option<String>,
}

impl TokenRefresher {
    /// Fetches tokens from `source` until `tasks` stop.
    fn start(source: impl TokenSource, tasks: &Tasks) -> Self {
        let tokens = Self::default();
        let shared = tokens.clone();
        tasks.spawn_until_stopped("kafka_token", async move {
            shared.keep_refreshing(&source).await;
        });
        tokens
    }

    async fn keep_refreshing(&self, source: &dyn TokenSource) {
        let warnings = Throttle::once_per(WARN_EVERY);
        let mut backoff = Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        loop {
            let refreshed = source
                .fetch()
                .await
                .and_then(|token| self.distribute_token(token));
            self.0.lock().failure = refreshed.clone().err();
            match refreshed {
                Ok(refresh_after) => {
                    backoff.reset();
                    sleep(refresh_after.max(MIN_RETRY_DELAY)).await;
                }
                Err(error) => {
                    if warnings.allow() {
                        tracing::warn!(error, "cannot get a new token for Kafka; retrying");
                    }
                    backoff.wait().await;
                }
            }
        }
    }

    /// Sets a token on all open clients, and returns the time until its refresh.
    fn distribute_token(&self, token: Token) -> Result<Duration, String> {
        let mut state = self.0.lock();
        for client in state.clients.iter().filter_map(Weak::upgrade) {
            native::set_token(client.as_ref(), &token)?;
        }
        Ok(state.current.insert(token).refresh_after)
    }

    /// Registers a new client, so that it receives the current token and each refreshed one.
    pub(crate) fn register_client(&self, client: &Arc<dyn NativeClient>) -> Result<(), String> {
        let mut state = self.0.lock();
        if let Some(token) = &state.current {
            native::set_token(client.as_ref(), token)?;
        }
        state.clients.retain(|other| other.strong_count() > 0);
        state.clients.push(Arc::downgrade(client));
        Ok(())
    }

    /// Returns the error of the last refresh, if it failed.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.0.lock().failure.clone()
    }
}
