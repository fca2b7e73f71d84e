//! `cache`: Redis and memcached caches that processes share. Keys and roles use Tempo's names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV6;
use std::path::PathBuf;
use std::time::Duration;

use takt_model::{ByteSize, Secret};
use takt_store::shared::{
    CacheRole, CacheServers, RedisCredentials, RedisSettings, RedisTopology, Settings,
};

use crate::config::fields::SectionReader;

pub(super) fn read_section(fields: &mut SectionReader<'_>) -> Vec<Settings> {
    let doc = "Shared Redis or memcached caches behind each process's in-memory caches. They reduce object store reads when a process's own caches are cold. See docs/object-storage.md.";
    fields.section("cache", doc, |fields| {
        let caches = fields.named_sections("caches", "Settings of one cache. The key is a name of your choice.", read_cache);
        let caches: Vec<Settings> = caches.into_values().flatten().collect();
        let mut taken = BTreeMap::new();
        for Settings { name, roles, .. } in &caches {
            for role in roles {
                if let Some(other) = taken.insert(role, name) {
                    let role = role.name();
                    let twice = format!(
                        "caches `{other}` and `{name}` both have the role `{role}`; assign it to only one of them"
                    );
                    fields.reject_field("caches", twice);
                }
            }
        }
        caches
    })
}

/// Reads one cache. Reports a problem and returns `None` unless exactly one of Redis and memcached is configured.
fn read_cache(name: &str, fields: &mut SectionReader<'_>) -> Option<Settings> {
    let roles = read_roles(fields);
    let timeout: Duration = fields.positive_value("timeout", "100ms", "Timeout for a read, after which it counts as a miss. A cache that stops responding within this time is bypassed until it recovers.");
    let ttl: Duration = fields.value(
        "ttl",
        "24h",
        "How long an item stays in the cache, unless the server evicts it earlier.",
    );
    let max_item_size: ByteSize = fields.positive_value("max_item_size", "1000KiB", "Maximum size of a cached item. Memcached rejects items above its `-I` limit, by default 1 MiB including the key.");
    if ttl < Duration::from_secs(1) {
        fields.reject_field(
            "ttl",
            "must be at least 1s, because cached items must expire; otherwise the data of deleted blocks would stay in the cache",
        );
    }
    let servers = match (read_redis(fields), read_memcached(fields)) {
        (Some(redis), None) => CacheServers::Redis(redis),
        (None, Some(addresses)) => CacheServers::Memcached(addresses),
        (None, None) | (Some(_), Some(_)) => {
            fields.reject_field(
                "redis",
                "set exactly one of `redis.endpoint` and `memcached.addresses`",
            );
            return None;
        }
    };
    Some(Settings {
        name: name.to_owned(),
        roles,
        servers,
        timeout,
        ttl,
        max_item_bytes: max_item_size.as_usize(),
    })
}

fn read_roles(fields: &mut SectionReader<'_>) -> BTreeSet<CacheRole> {
    let all = CacheRole::ALL.map(|role| role.name().to_owned()).to_vec();
    let names = fields.value_or("roles", all, "all three", "What this cache stores: `trace-id-index` (block indexes), `parquet-footer` (Parquet footers) and `frontend-search` (per-block results of searches and metrics queries).");
    if names.is_empty() {
        fields.reject_field("roles", "must list at least one role");
    }
    let mut roles = BTreeSet::new();
    for name in names {
        match CacheRole::ALL.into_iter().find(|role| role.name() == name) {
            Some(role) => _ = roles.insert(role),
            None => fields.reject_field("roles", format!("`{name}` is not a supported cache role; use `trace-id-index`, `parquet-footer` or `frontend-search`. Tempo's other roles are not needed: these three roles also cache filters and page indexes, and each process caches Parquet pages in its own memory")),
        }
    }
    roles
}

fn read_memcached(fields: &mut SectionReader<'_>) -> Option<Vec<String>> {
    fields.section("memcached", "Memcached 1.6 or later, without TLS.", |fields| {
        read_addresses(fields, "addresses", "`host:port` of each server. Every IP address that a name resolves to counts as a server, which suits a headless service. Names are resolved every minute.")
    })
}

fn read_redis(fields: &mut SectionReader<'_>) -> Option<RedisSettings> {
    fields.section("redis", "Redis or a compatible server.", |fields| {
        let endpoints = read_addresses(
            fields,
            "endpoint",
            "Redis addresses as `host:port`. List a single server, some nodes of a Redis Cluster, or the Redis Sentinel servers.",
        );
        let master: Option<String> = fields.optional_value(
            "master_name",
            "no Sentinel",
            "Name of the master in Redis Sentinel.",
        );
        let several = endpoints.as_ref().is_some_and(|it| it.len() > 1) && master.is_none();
        let is_cluster = fields.value_or(
            "cluster",
            several,
            "`true` with several endpoints and no `master_name`",
            "Whether the endpoints belong to a Redis Cluster.",
        );
        let shown = read_credentials(
            fields,
            ["username", "password"],
            [
                "Redis ACL user name.",
                "Password of the ACL user, or the `requirepass` password.",
            ],
        );
        let to_sentinels = read_credentials(
            fields,
            ["sentinel_username", "sentinel_password"],
            [
                "User name for the sentinels.",
                "Password for the sentinels.",
            ],
        );
        let db = fields.value("db", "0", "Redis database number.");
        let (tls, ca_file) = read_tls(fields);
        if is_cluster && (master.is_some() || db != 0) {
            fields.reject_field(
                "cluster",
                "Redis Cluster cannot be combined with `master_name` or a `db` other than 0",
            );
        }
        if to_sentinels.password.is_some() && master.is_none() {
            fields.reject_field("sentinel_password", "requires `master_name`");
        }
        if endpoints.is_none() && (tls || master.is_some() || shown.password.is_some()) {
            fields.reject_field(
                "endpoint",
                "is required when other Redis settings are present",
            );
        }
        if several && !is_cluster {
            fields.reject_field(
                "endpoint",
                "lists several endpoints, which requires `cluster: true` or `master_name`",
            );
        }
        Some(RedisSettings {
            endpoints: endpoints?,
            topology: match master {
                Some(master) => RedisTopology::Sentinel(master, to_sentinels),
                None if is_cluster => RedisTopology::Cluster,
                None => RedisTopology::Single,
            },
            credentials: shown,
            db,
            tls,
            ca_file,
        })
    })
}

/// Returns whether TLS is enabled, and the CA file if one is configured.
fn read_tls(fields: &mut SectionReader<'_>) -> (bool, Option<PathBuf>) {
    let tls: bool = fields.value(
        "tls_enabled",
        "false",
        "Whether to connect to servers and sentinels over TLS.",
    );
    let authority: Option<PathBuf> = fields.optional_value(
        "tls_ca_path",
        "the system's CA certificates",
        "PEM file with the CA certificate that verifies the servers and sentinels.",
    );
    let authority = authority.and_then(|path| {
        let reason = match std::fs::read_to_string(&path) {
            Ok(_) if !tls => "requires `tls_enabled: true`".to_owned(),
            Ok(pem) if pem.contains("BEGIN CERTIFICATE") => return Some(path),
            Ok(_) => format!("`{}` contains no PEM certificate", path.display()),
            Err(error) => format!("cannot read `{}`: {error}", path.display()),
        };
        fields.reject_field("tls_ca_path", reason);
        None
    });
    (tls, authority)
}

fn read_credentials(
    fields: &mut SectionReader<'_>,
    names: [&'static str; 2],
    docs: [&'static str; 2],
) -> RedisCredentials {
    let username: Option<String> = fields.optional_value(names[0], "the default user", docs[0]);
    let password: Option<Secret> = fields.optional_value(names[1], "none", docs[1]);
    if username.is_some() && password.is_none() {
        fields.reject_field(names[0], format!("requires `{}`", names[1]));
    }
    RedisCredentials { username, password }
}

fn read_addresses(
    fields: &mut SectionReader<'_>,
    name: &'static str,
    doc: &'static str,
) -> Option<Vec<String>> {
    let all: Vec<String> = fields.optional_value(name, "none", doc)?;
    let is_address = |address: &String| {
        address.parse::<SocketAddrV6>().is_ok()
            || address.rsplit_once(':').is_some_and(|(host, port)| {
                let is_name = !host.is_empty() && !host.contains(['/', '@', '+', ' ', ':']);
                is_name && port.parse::<u16>().is_ok_and(|port| port > 0)
            })
    };
    if all.is_empty() || !all.iter().all(is_address) {
        fields.reject_field(
            name,
            "each address must be `host:port`, without a scheme or credentials",
        );
    }
    Some(all)
}
