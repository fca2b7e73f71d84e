//! Redis client for the shared cache. Supports a single server, a cluster and Sentinel.
//!
//! A read requests at most `max_item_size` bytes. A faulty server can send more, and the oversized
//! response then uses memory for up to five seconds.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use redis::aio::ConnectionLike;
use redis::cluster::ClusterClient;
use redis::sentinel::{SentinelClientBuilder, SentinelServerType};
use redis::{
    AsyncCommands as _, AsyncConnectionConfig, ConnectionInfo, IntoConnectionInfo as _,
    RedisConnectionInfo, RedisResult, TlsCertificates, TlsMode,
};
use takt_model::{MASK, Secret};

use super::{CacheClient, CacheError};

/// Connection settings for Redis.
#[derive(Debug, Clone, Default)]
pub struct RedisSettings {
    /// The `host:port` addresses of the server, of some cluster nodes, or of the sentinels.
    pub endpoints: Vec<String>,
    pub topology: RedisTopology,
    pub credentials: RedisCredentials,
    /// The Redis database number. Must be 0 for a cluster.
    pub db: u32,
    pub tls: bool,
    /// PEM file with CA certificates, trusted instead of the system's. It is read again for each connection.
    pub ca_file: Option<PathBuf>,
}

#[derive(Debug, Clone, Default)]
pub enum RedisTopology {
    #[default]
    Single,
    Cluster,
    /// Redis Sentinel, with the name of the master and the credentials for the sentinels.
    Sentinel(String, RedisCredentials),
}

#[derive(Debug, Clone, Default)]
pub struct RedisCredentials {
    pub username: Option<String>,
    pub password: Option<Secret>,
}

/// Applies the builder method `set` to `to` if `value` is `Some`. Otherwise returns `to` unchanged.
fn set_if_some<B, T>(to: B, value: Option<T>, set: impl FnOnce(B, T) -> B) -> B {
    match value {
        Some(value) => set(to, value),
        None => to,
    }
}

impl RedisSettings {
    pub(super) async fn connect(&self) -> Result<Box<dyn CacheClient>, CacheError> {
        let endpoints = self.endpoints.iter().map(|it| self.connection_info(it));
        let endpoints = endpoints.collect::<RedisResult<Vec<_>>>()?;
        let first = endpoints
            .first()
            .ok_or("no Redis endpoint is configured")?
            .clone();
        let server = match (&self.topology, self.certificates().await?) {
            (RedisTopology::Single, None) => redis::Client::open(first)?,
            (RedisTopology::Single, Some(trusted)) => {
                redis::Client::build_with_tls(first, trusted)?
            }
            (RedisTopology::Sentinel(name, auth), trusted) => {
                self.find_master(&endpoints, name, auth, trusted).await?
            }
            (RedisTopology::Cluster, trusted) => {
                // Retry only once, for a hash slot that has moved to another node. A cache miss is cheaper than further retries.
                let cluster = ClusterClient::builder(endpoints).retries(1);
                let cluster =
                    set_if_some(cluster, trusted, |it, trusted| it.certs(trusted)).build()?;
                return Ok(Box::new(RedisConnection(
                    cluster.get_async_connection().await?,
                )));
            }
        };
        // Disable the client's timeouts, because the callers apply their own.
        let no_limits = AsyncConnectionConfig::new()
            .set_connection_timeout(None)
            .set_response_timeout(None);
        let line = server.get_multiplexed_async_connection_with_config(&no_limits);
        Ok(Box::new(RedisConnection(line.await?)))
    }

    /// Removes passwords from an error message. Also drops command arguments, which Redis echoes for an unknown command.
    pub(super) fn redact_passwords(&self, message: &str) -> String {
        let of_sentinels = match &self.topology {
            RedisTopology::Sentinel(_, auth) => auth.password.as_ref(),
            RedisTopology::Single | RedisTopology::Cluster => None,
        };
        let message = message.split(", with args").next().unwrap_or_default();
        let passwords = self.credentials.password.iter().chain(of_sentinels);
        passwords.fold(message.to_owned(), |message, it| {
            message.replace(it.reveal(), MASK)
        })
    }

    fn connection_info(&self, endpoint: &str) -> RedisResult<ConnectionInfo> {
        let RedisCredentials { username, password } = &self.credentials;
        let auth = RedisConnectionInfo::default().set_db(self.db.into());
        let auth = set_if_some(auth, username.as_ref(), |it, name| it.set_username(name));
        let password = password.as_ref().map(Secret::reveal);
        let auth = set_if_some(auth, password, |it, word| it.set_password(word));
        let scheme = if self.tls { "rediss" } else { "redis" };
        let info = format!("{scheme}://{endpoint}").into_connection_info()?;
        Ok(info.set_redis_settings(auth))
    }

    async fn certificates(&self) -> Result<Option<TlsCertificates>, CacheError> {
        let Some(path) = &self.ca_file else {
            return Ok(None);
        };
        let file = path.clone();
        let pem = takt_kit::blocking(move || std::fs::read(file)).await;
        let pem = pem.map_err(|error| format!("cannot read `{}`: {error}", path.display()))?;
        Ok(Some(TlsCertificates {
            client_tls: None,
            root_cert: Some(pem),
        }))
    }

    async fn find_master(
        &self,
        sentinels: &[ConnectionInfo],
        name: &str,
        auth: &RedisCredentials,
        trusted: Option<TlsCertificates>,
    ) -> RedisResult<redis::Client> {
        let sentinels = sentinels.iter().map(|it| it.addr().clone());
        let mut builder = SentinelClientBuilder::new(sentinels, name, SentinelServerType::Master)?;
        builder = builder.set_client_to_redis_db(self.db.into());
        if let Some(username) = &self.credentials.username {
            builder = builder.set_client_to_redis_username(username);
        }
        if let Some(password) = &self.credentials.password {
            builder = builder.set_client_to_redis_password(password.reveal());
        }
        if let Some(username) = &auth.username {
            builder = builder.set_client_to_sentinel_username(username);
        }
        if let Some(password) = &auth.password {
            builder = builder.set_client_to_sentinel_password(password.reveal());
        }
        if self.tls {
            builder = builder.set_client_to_redis_tls_mode(TlsMode::Secure);
        }
        builder = set_if_some(builder, trusted, |it, trusted| {
            it.set_client_to_redis_certificates(trusted.clone())
                .set_client_to_sentinel_certificates(trusted)
        });
        builder.build()?.async_get_client().await
    }
}

/// A `CacheClient` over a multiplexed Redis connection. Clones of `C` share the underlying connection.
struct RedisConnection<C>(C);

#[async_trait]
impl<C: ConnectionLike + Clone + Send + Sync> CacheClient for RedisConnection<C> {
    async fn get(&self, name: &str, max_bytes: usize) -> Result<Option<Vec<u8>>, CacheError> {
        let last = isize::try_from(max_bytes).unwrap_or(isize::MAX);
        let found: Vec<u8> = self.0.clone().getrange(name, 0, last).await?;
        Ok(Some(found).filter(|found| !found.is_empty()))
    }

    async fn set(&self, name: &str, value: &[u8], ttl: Duration) -> Result<(), CacheError> {
        Ok(self.0.clone().set_ex(name, value, ttl.as_secs()).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_repeats_of_a_password_is_not_told() {
        let mut redis = RedisSettings::default();
        redis.credentials.password = Some("sesame".into());
        let unknown = "unknown command 'AUTH', with args beginning with: 'sesa";
        assert_eq!(redis.redact_passwords(unknown), "unknown command 'AUTH'");
        assert_eq!(redis.redact_passwords("no sesame"), "no <secret>");
    }
}
