//! Encodes resources for subscribed nodes. A cache avoids encoding a changed resource again for each subscriber.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use takt_control_wire::takt::admin::v1::row::Row;
use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::node_row;
use takt_domain::access::Name;
use takt_domain::{ResourceKey, State};
use takt_model::attribute_rules::HASH_SECRET_FIELD;
use takt_model::{Revision, mask_override};

/// A cache of resources encoded as protobuf messages (*rows*), shared by all subscribers of a replica.
#[derive(Debug, Default)]
pub(crate) struct EncodedRowCache(Mutex<CachedRows>);

/// The encoded resources of one revision, the newest that any subscriber has requested.
#[derive(Debug, Default)]
struct CachedRows {
    revision: Revision,
    rows: BTreeMap<ResourceKey, Option<Bytes>>,
}

impl EncodedRowCache {
    /// Returns the resource `subject` encoded for a node, from the cache if possible, or `None` if it does not exist.
    pub(crate) fn get_or_encode(&self, state: &State, subject: &ResourceKey) -> Option<Bytes> {
        let mut newest = self.0.lock();
        if state.revision < newest.revision {
            drop(newest);
            return encode(state, subject);
        }
        if state.revision > newest.revision {
            newest.revision = state.revision;
            newest.rows.clear();
        }
        if let Some(row) = newest.rows.get(subject) {
            return row.clone();
        }
        let row = encode(state, subject);
        newest.rows.insert(subject.clone(), row.clone());
        row
    }
}

/// Encodes the resource `subject` for a node, without using the cache. Returns `None` if it does not exist.
pub(crate) fn encode(state: &State, subject: &ResourceKey) -> Option<Bytes> {
    encode_row(state, subject, true)
}

/// Encodes the resource `subject` for a subscriber that must not receive the secret for hashes, or the values of headers.
pub(crate) fn encode_without_secrets(state: &State, subject: &ResourceKey) -> Option<Bytes> {
    encode_row(state, subject, false)
}

fn encode_row(state: &State, subject: &ResourceKey, with_secret: bool) -> Option<Bytes> {
    let admin_row = super::find(state, subject)?;
    let row = match admin_row.row {
        Some(Row::Token(token)) => node_row::Row::Token(wire::NodeToken {
            hash: token_hash(state, subject)?,
            token: Some(token),
        }),
        // Nodes also need what the admin API's messages omit: the secret for hashes, and the rules of release 0.3.0.
        Some(Row::Overrides(mut layer)) => {
            let stored = state.overrides.get(&super::overrides_layer(subject)?)?;
            layer.values = stored.fields.to_map();
            if !with_secret {
                layer.values.remove(HASH_SECRET_FIELD);
                for (name, value) in &mut layer.values {
                    *value = mask_override(name, value);
                }
            }
            let row = Some(Row::Overrides(layer));
            node_row::Row::Shown(takt_control_wire::takt::admin::v1::Row { row })
        }
        row => node_row::Row::Shown(takt_control_wire::takt::admin::v1::Row { row }),
    };
    Some(wire::NodeRow { row: Some(row) }.encode_to_vec().into())
}

/// Returns the hash of a token's secret. Nodes need it for authentication, but the admin API's messages omit it.
fn token_hash(state: &State, token: &ResourceKey) -> Option<Vec<u8>> {
    let name = Name::new(&token.name).ok()?;
    let token = state.access.tokens().get(&name)?;
    Some(token.spec.hash.0.to_vec())
}
