//! Translates memcached and Redis settings, from Tempo's list of caches or from the single cache of its older format.

use super::{Draft, FLAG, NUMBER, TEXT, VERBATIM, is_on};
use crate::migrate::remarks::Why;
use crate::migrate::source::Node;

const ROLES: [&str; 3] = ["trace-id-index", "parquet-footer", "frontend-search"];
const MEMCACHED_PORT: u16 = 11211;

pub(super) fn translate<'a>(tempo: &'a Node, draft: &mut Draft<'a>) {
    let listed = tempo.items("cache.caches");
    for item in listed {
        let Some(named) = item.take("roles") else {
            draft
                .remarks
                .on_all_of(item, Why::NotNeeded, "this cache has no roles");
            continue;
        };
        let is_known = |role: &&str| ROLES.contains(role);
        let (roles, others): (Vec<_>, Vec<_>) = named.texts().into_iter().partition(is_known);
        let others = others.join("`, `");
        let text =
            format!("Takt does not use these cache roles: `{others}`; see docs/object-storage.md");
        if roles.is_empty() {
            draft.remarks.on_all_of(item, Why::NotNeeded, text);
            continue;
        }
        if !others.is_empty() {
            draft.remarks.on(named, Why::NotNeeded, text);
        }
        for kind in ["memcached", "redis"] {
            if let Some(server) = item.get(kind).filter(|it| !it.is_blank()) {
                cache(server, &roles, draft);
            }
        }
    }
    let chosen = tempo.take("storage.trace.cache").map_or("", |it| &it.text);
    for kind in ["memcached", "redis"] {
        match tempo.get(&format!("storage.trace.{kind}")) {
            Some(server) if kind == chosen && listed.is_empty() => {
                cache(server, &ROLES[..2], draft)
            }
            Some(server) => draft.remarks.on_all_of(
                server,
                Why::NotNeeded,
                "this cache is configured, but Tempo does not use it",
            ),
            None => {}
        }
    }
}

/// Translates one cache, and names it after its first role, which no other cache has.
fn cache<'a>(server: &'a Node, roles: &[&str], draft: &mut Draft<'a>) {
    let to = format!("cache.caches.{}.", roles[0]);
    if server.key == "redis" {
        let redis = ("", &*format!("{to}redis."));
        draft.carry(server, redis, TEXT, "endpoint");
        let texts = "master_name username password sentinel_username sentinel_password tls_ca_path";
        draft.carry(server, redis, VERBATIM, texts);
        draft.carry(server, redis, NUMBER, "db");
        draft.carry(server, redis, FLAG, "tls_enabled");
    } else if is_on(server, "tls_enabled") {
        let text = "Takt does not support memcached over TLS, so this cache was omitted; run without it, or use Redis";
        return draft.remarks.on_all_of(server, Why::NotBuilt, text);
    } else {
        server.take("tls_enabled");
        let addresses = addresses(server, draft);
        draft.set(&format!("{to}memcached.addresses"), addresses, server);
    }
    draft.set(&format!("{to}roles"), roles.join(","), server);
    for (old, new) in [
        ("timeout", "timeout"),
        ("ttl", "ttl"),
        ("expiration", "ttl"),
        ("max_item_size", "max_item_size"),
    ] {
        let Some(node) = server.take(old) else {
            continue;
        };
        if node.duration() == "0s" {
            let text =
                format!("Takt does not support 0 (unlimited) here, so the default `{new}` applies");
            draft.remarks.on(node, Why::Differs, text);
        } else if old == "max_item_size" {
            draft.set(&format!("{to}{new}"), node.number(), node);
        } else {
            draft.set(&format!("{to}{new}"), node.duration(), node);
        }
    }
}

/// Translates memcached addresses. Takt does not look up SRV records, but uses every address of a name as a server.
fn addresses(server: &Node, draft: &mut Draft<'_>) -> String {
    let mut by_srv = |node: &Node, host: &str| {
        let text = format!(
            "Takt does not look up SRV records; it uses every address of `{host}` as a server on port {MEMCACHED_PORT}"
        );
        draft.remarks.on(node, Why::Differs, text);
        format!("{host}:{MEMCACHED_PORT}")
    };
    let (host, _service) = (server.take("host"), server.take("service"));
    let Some(listed) = server.take("addresses") else {
        return host.map(|it| by_srv(it, &it.text)).unwrap_or_default();
    };
    let each = listed
        .texts()
        .into_iter()
        .map(|address| match address.split_once('+') {
            Some(("dns", address)) => address.to_owned(),
            Some((_, name)) => by_srv(
                listed,
                name.split_once("._tcp.").map_or(name, |(_, host)| host),
            ),
            None => address.to_owned(),
        });
    each.collect::<Vec<_>>().join(",")
}
