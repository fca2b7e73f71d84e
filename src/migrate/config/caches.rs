//! Translates memcached and Redis settings, from Tempo's list of caches or from the single cache of its older format.

use super::{ConfigDraft, FLAG, NUMBER, TEXT, VERBATIM, may_be_enabled};
use crate::migrate::remarks::RemarkKind;
use crate::migrate::source::TempoConfigNode;

const ROLES: [&str; 3] = ["trace-id-index", "parquet-footer", "frontend-search"];
const MEMCACHED_PORT: u16 = 11211;

pub(super) fn translate<'a>(tempo: &'a TempoConfigNode, draft: &mut ConfigDraft<'a>) {
    let listed = tempo.children_at("cache.caches");
    for item in listed {
        let Some(named) = item.get_and_mark_handled("roles") else {
            draft
                .remarks
                .add_for_subtree(item, RemarkKind::NotNeeded, "this cache has no roles");
            continue;
        };
        let is_known = |role: &&str| ROLES.contains(role);
        let (roles, others): (Vec<_>, Vec<_>) = named.list_values().into_iter().partition(is_known);
        let others = others.join("`, `");
        let text =
            format!("Takt does not use these cache roles: `{others}`; see docs/object-storage.md");
        if roles.is_empty() {
            draft
                .remarks
                .add_for_subtree(item, RemarkKind::NotNeeded, text);
            continue;
        }
        if !others.is_empty() {
            draft
                .remarks
                .add_for_key(named, RemarkKind::NotNeeded, text);
        }
        for kind in ["memcached", "redis"] {
            if let Some(server) = item.get(kind).filter(|it| !it.is_blank()) {
                translate_cache(server, &roles, draft);
            }
        }
    }
    let chosen = tempo
        .get_and_mark_handled("storage.trace.cache")
        .map_or("", |it| &it.text);
    for kind in ["memcached", "redis"] {
        match tempo.get(&format!("storage.trace.{kind}")) {
            Some(server) if kind == chosen && listed.is_empty() => {
                translate_cache(server, &ROLES[..2], draft)
            }
            Some(server) => draft.remarks.add_for_subtree(
                server,
                RemarkKind::NotNeeded,
                "this cache is configured, but Tempo does not use it",
            ),
            None => {}
        }
    }
}

/// Translates one memcached or Redis section. `roles` are the kinds of data that it caches. The first role becomes the
/// cache's name in Takt's configuration.
fn translate_cache<'a>(server: &'a TempoConfigNode, roles: &[&str], draft: &mut ConfigDraft<'a>) {
    let to = format!("cache.caches.{}.", roles[0]);
    if server.key == "redis" {
        let redis = ("", &*format!("{to}redis."));
        draft.copy_mapped_fields(server, redis, TEXT, "endpoint");
        let texts = "master_name username password sentinel_username sentinel_password tls_ca_path";
        draft.copy_mapped_fields(server, redis, VERBATIM, texts);
        draft.copy_mapped_fields(server, redis, NUMBER, "db");
        draft.copy_mapped_fields(server, redis, FLAG, "tls_enabled");
        if let Some(node) = server.get_and_mark_handled("single_node") {
            if let Ok(is_single) = node.normalized_bool().parse::<bool>() {
                draft.set(&format!("{to}redis.cluster"), !is_single, node);
            } else {
                let text = format!("set `{to}redis.cluster` to the opposite of this value");
                draft.remarks.add_for_key(node, RemarkKind::ToDo, text);
            }
        }
    } else if may_be_enabled(server, "tls_enabled") {
        let text = "Takt does not support memcached over TLS, so this cache was omitted; run without it, or use Redis";
        return draft
            .remarks
            .add_for_subtree(server, RemarkKind::Unsupported, text);
    } else {
        server.get_and_mark_handled("tls_enabled");
        let addresses = translate_memcached_addresses(server, draft);
        draft.set(&format!("{to}memcached.addresses"), addresses, server);
    }
    draft.set(&format!("{to}roles"), roles.join(","), server);
    for (old, new) in [
        ("timeout", "timeout"),
        ("ttl", "ttl"),
        ("expiration", "ttl"),
        ("max_item_size", "max_item_size"),
    ] {
        let Some(node) = server.get_and_mark_handled(old) else {
            continue;
        };
        if node.normalized_duration() == "0s" {
            let text =
                format!("Takt does not support 0 (unlimited) here, so the default `{new}` applies");
            draft.remarks.add_for_key(node, RemarkKind::Differs, text);
        } else if old == "max_item_size" {
            draft.set(&format!("{to}{new}"), node.normalized_number(), node);
        } else {
            draft.set(&format!("{to}{new}"), node.normalized_duration(), node);
        }
    }
}

/// Translates Tempo's memcached addresses to a comma-separated list. Takt does not look up DNS SRV records, so an SRV
/// name becomes a host name with memcached's default port, and the user gets a remark.
fn translate_memcached_addresses(server: &TempoConfigNode, draft: &mut ConfigDraft<'_>) -> String {
    let mut by_srv = |node: &TempoConfigNode, host: &str| {
        let text = format!(
            "Takt does not look up SRV records; it uses every address of `{host}` as a server on port {MEMCACHED_PORT}"
        );
        draft.remarks.add_for_key(node, RemarkKind::Differs, text);
        format!("{host}:{MEMCACHED_PORT}")
    };
    let (host, _service) = (
        server.get_and_mark_handled("host"),
        server.get_and_mark_handled("service"),
    );
    let Some(listed) = server.get_and_mark_handled("addresses") else {
        return host.map(|it| by_srv(it, &it.text)).unwrap_or_default();
    };
    let each = listed
        .list_values()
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
