//! Client for memcached 1.6 or later. Keys are spread over the servers by rendezvous hashing; each server has a connection pool.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use memcache::exp::AsyncMemcache;

use super::{CacheClient, CacheError};

/// Maximum number of connections to each memcached server.
const CONNECTIONS: usize = 32;

/// Connects to the memcached servers at `addresses`. Skips names that do not resolve, and fails if none does.
pub(super) async fn connect(addresses: &[String]) -> Result<Box<dyn CacheClient>, CacheError> {
    let (mut servers, mut reason) = (
        BTreeSet::new(),
        "no memcached address is configured".to_owned(),
    );
    for address in addresses {
        match tokio::net::lookup_host(address).await {
            Ok(found) => servers.extend(found),
            Err(error) => reason = format!("`{address}`: {error}"),
        }
    }
    // Prefer IPv4, so that a machine with both an IPv4 and an IPv6 address does not count as two servers.
    if servers.iter().any(|it| it.is_ipv4()) {
        servers.retain(|it| it.is_ipv4());
    }
    if servers.is_empty() {
        return Err(reason.into());
    }
    let pool = AsyncMemcache::builder()
        .max_idle(CONNECTIONS)
        .max_connections(CONNECTIONS);
    Ok(Box::new(pool.connect_async(servers).await?))
}

#[async_trait]
impl CacheClient for AsyncMemcache {
    /// Fetches a value. Ignores `_max_bytes`, because memcached enforces its own limit on the item size.
    async fn get(&self, name: &str, _max_bytes: usize) -> Result<Option<Vec<u8>>, CacheError> {
        Ok(Self::get(self, name).await?)
    }

    async fn set(&self, name: &str, value: &[u8], ttl: Duration) -> Result<(), CacheError> {
        Ok(Self::set(self, name, value, ttl).await?)
    }
}
