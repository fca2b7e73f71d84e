//! `cache`: what processes share of what they have read. Keys and roles have Tempo's names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV6;
use std::path::PathBuf;
use std::time::Duration;

use takt_model::ByteSize;
use takt_store::shared::{Credentials, Redis, Role, Servers, Settings, Topology};

use crate::config::Secret;
use crate::config::fields::Fields;

pub(super) fn read(fields: &mut Fields<'_, '_, '_>) -> Vec<Settings> {
    let doc = "Redis or memcached behind the caches that each process has anyway, so that one which starts, or is asked for the first time, reads less; see docs/caches.md.";
    fields.section("cache", doc, |fields| {
        let caches = fields.named_sections("caches", "One cache, under any name.", cache);
        let caches: Vec<Settings> = caches.into_values().flatten().collect();
        let mut taken = BTreeMap::new();
        for Settings { name, roles, .. } in &caches {
            for role in roles {
                if let Some(other) = taken.insert(role, name) {
                    let role = role.name();
                    let twice = format!(
                        "`{other}` and `{name}` both have the role `{role}`; leave it to one"
                    );
                    fields.refuse("caches", twice);
                }
            }
        }
        caches
    })
}

/// Nothing if it lacks something, which is a problem of the file.
fn cache(name: &str, fields: &mut Fields<'_, '_, '_>) -> Option<Settings> {
    let roles = roles(fields);
    let timeout: Duration = fields.value("timeout", "100ms", "How long a read is waited for. Then it is a miss; a cache that answers nothing within this time is not asked until it does.");
    let ttl: Duration = fields.value(
        "ttl",
        "24h",
        "How long an item stays, unless the server needs the room.",
    );
    let max_item_size: ByteSize = fields.value("max_item_size", "1000KiB", "Larger items are not kept. Memcached refuses those beyond its `-I`, by default 1 MiB with the name.");
    if timeout.is_zero() {
        fields.refuse("timeout", "must be longer than zero");
    }
    if max_item_size.0 == 0 {
        fields.refuse("max_item_size", "must be greater than zero");
    }
    if ttl < Duration::from_secs(1) {
        fields.refuse(
            "ttl",
            "must be a second or more: nothing else takes out what was kept of a deleted block",
        );
    }
    let servers = match (redis(fields), memcached(fields)) {
        (Some(redis), None) => Servers::Redis(redis),
        (None, Some(addresses)) => Servers::Memcached(addresses),
        (None, None) | (Some(_), Some(_)) => {
            fields.refuse(
                "redis",
                "give either `redis.endpoint` or `memcached.addresses`",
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

fn roles(fields: &mut Fields<'_, '_, '_>) -> BTreeSet<Role> {
    let all = Role::ALL.map(|role| role.name().to_owned()).to_vec();
    let names = fields.value_or("roles", all, "all three", "What it keeps: `trace-id-index` (the index of a block), `parquet-footer`, `frontend-search` (what a search or a metrics query found in a block).");
    if names.is_empty() {
        fields.refuse("roles", "must name one at least");
    }
    let mut roles = BTreeSet::new();
    for name in names {
        match Role::ALL.into_iter().find(|role| role.name() == name) {
            Some(role) => _ = roles.insert(role),
            None => fields.refuse("roles", format!("`{name}` is none of `trace-id-index`, `parquet-footer` and `frontend-search`. Leave Tempo's others out: filters and page indexes come with these, and pages are kept in the process")),
        }
    }
    roles
}

fn memcached(fields: &mut Fields<'_, '_, '_>) -> Option<Vec<String>> {
    fields.section("memcached", "Memcached 1.6 or later, without TLS.", |fields| {
        addresses(fields, "addresses", "`host:port` of each server. Every address that a name has is a server, as with a headless service; names are resolved every minute.")
    })
}

fn redis(fields: &mut Fields<'_, '_, '_>) -> Option<Redis> {
    fields.section("redis", "Redis, or what speaks like it.", |fields| {
        let endpoints = addresses(
            fields,
            "endpoint",
            "`host:port` of the server, of some nodes of a cluster, or of the sentinels.",
        );
        let master: Option<String> = fields.optional(
            "master_name",
            "no Sentinel",
            "The name under which the sentinels know the master.",
        );
        let several = endpoints.as_ref().is_some_and(|it| it.len() > 1) && master.is_none();
        let is_cluster = fields.value_or(
            "cluster",
            several,
            "with several endpoints and no `master_name`",
            "Whether it is a Redis Cluster.",
        );
        let shown = credentials(
            fields,
            ["username", "password"],
            [
                "The user of an ACL.",
                "Its password, or that of `requirepass`.",
            ],
        );
        let to_sentinels = credentials(
            fields,
            ["sentinel_username", "sentinel_password"],
            ["The user for the sentinels themselves.", "Its password."],
        );
        let db = fields.value("db", "0", "The number of the database.");
        let (tls, authority) = tls(fields);
        if is_cluster && (master.is_some() || db != 0) {
            fields.refuse(
                "cluster",
                "has neither a `master_name` nor another `db` than 0",
            );
        }
        if to_sentinels.password.is_some() && master.is_none() {
            fields.refuse("sentinel_password", "counts only with `master_name`");
        }
        if endpoints.is_none() && (tls || master.is_some() || shown.password.is_some()) {
            fields.refuse(
                "endpoint",
                "is missing, and nothing else of this section counts without it",
            );
        }
        if several && !is_cluster {
            fields.refuse(
                "endpoint",
                "names several, which takes `cluster` or `master_name`",
            );
        }
        Some(Redis {
            endpoints: endpoints?,
            topology: match master {
                Some(master) => Topology::Sentinel(master, to_sentinels),
                None if is_cluster => Topology::Cluster,
                None => Topology::Single,
            },
            credentials: shown,
            db,
            tls,
            authority,
        })
    })
}

/// Whether it is used, and the PEM of whom to trust.
fn tls(fields: &mut Fields<'_, '_, '_>) -> (bool, Option<Vec<u8>>) {
    let tls: bool = fields.value(
        "tls_enabled",
        "false",
        "Whether servers and sentinels are reached over TLS.",
    );
    let authority: Option<PathBuf> = fields.optional(
        "tls_ca_path",
        "those that the machine trusts",
        "PEM file with the authority of their certificates.",
    );
    let authority = authority.and_then(|path| {
        let why = match std::fs::read_to_string(&path) {
            Ok(_) if !tls => "counts only with `tls_enabled: true`".to_owned(),
            Ok(pem) if pem.contains("BEGIN CERTIFICATE") => return Some(pem.into()),
            Ok(_) => format!("`{}` has no certificate", path.display()),
            Err(error) => format!("`{}` cannot be read: {error}", path.display()),
        };
        fields.refuse("tls_ca_path", why);
        None
    });
    (tls, authority)
}

fn credentials(
    fields: &mut Fields<'_, '_, '_>,
    names: [&'static str; 2],
    docs: [&'static str; 2],
) -> Credentials {
    let username: Option<String> = fields.optional(names[0], "the default one", docs[0]);
    let password: Option<Secret> = fields.optional(names[1], "none", docs[1]);
    if username.is_some() && password.is_none() {
        fields.refuse(names[0], format!("goes with `{}`", names[1]));
    }
    let password = password.map(|it| it.reveal().to_owned());
    Credentials { username, password }
}

fn addresses(
    fields: &mut Fields<'_, '_, '_>,
    name: &'static str,
    doc: &'static str,
) -> Option<Vec<String>> {
    let all: Vec<String> = fields.optional(name, "not this kind", doc)?;
    let is_address = |address: &String| {
        address.parse::<SocketAddrV6>().is_ok()
            || address.rsplit_once(':').is_some_and(|(host, port)| {
                let is_name = !host.is_empty() && !host.contains(['/', '@', '+', ' ', ':']);
                is_name && port.parse::<u16>().is_ok_and(|port| port > 0)
            })
    };
    if all.is_empty() || !all.iter().all(is_address) {
        fields.refuse(name, "must be `host:port` each, with nothing before it");
    }
    Some(all)
}
