//! Typed IDs of tenants, traces, spans, blocks and nodes.

use std::str::FromStr;
use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Implements `Debug` as the type's name around its `Display` text, such as `TenantId(shop)`.
#[macro_export]
macro_rules! debug_with_name {
    ($name:ident) => {
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }
    };
}

/// The reason why a string is not a valid ID.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    #[error("tenant id is empty")]
    TenantEmpty,
    #[error("tenant id is `{0}` bytes long, at most {max} are allowed", max = TenantId::MAX_BYTES)]
    TenantTooLong(usize),
    #[error("tenant id `{tenant}` contains unsupported character `{character}`")]
    TenantCharacter { tenant: String, character: char },
    #[error("tenant id must not be `.` or `..`")]
    TenantDots,
    #[error(
        "trace IDs can only contain hex characters: invalid character '{character}' at position {position}"
    )]
    TraceNotHex { character: char, position: usize },
    #[error("trace IDs can't be larger than 128 bits")]
    TraceTooLong,
    #[error("trace id is empty")]
    TraceEmpty,
    #[error("`{0}` is not a block id (a UUID)")]
    Block(String),
    #[error("node id `{0}` is not a number")]
    Node(String),
}

/// A valid tenant ID. As in Tempo, it has 1 to 150 bytes from `[A-Za-z0-9!\-_.*'()]`, and is neither `.` nor `..`.
///
/// Clones are cheap, because they share the string.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct TenantId(Arc<str>);

impl TryFrom<String> for TenantId {
    type Error = IdError;
    fn try_from(text: String) -> Result<Self, IdError> {
        Self::new(&text)
    }
}

impl TenantId {
    pub const MAX_BYTES: usize = 150;
    /// ID of the only tenant when multi-tenancy is off.
    pub const SINGLE: &'static str = "single-tenant";

    /// Validates `text` as a tenant ID.
    ///
    /// # Errors
    /// Fails if `text` is empty, too long, `.` or `..`, or has an unsupported character.
    pub fn new(text: &str) -> Result<Self, IdError> {
        if text.is_empty() {
            return Err(IdError::TenantEmpty);
        }
        if text.len() > Self::MAX_BYTES {
            return Err(IdError::TenantTooLong(text.len()));
        }
        if let Some(character) = text
            .chars()
            .find(|c| !(c.is_ascii_alphanumeric() || "!-_.*'()".contains(*c)))
        {
            return Err(IdError::TenantCharacter {
                tenant: text.to_owned(),
                character,
            });
        }
        if text == "." || text == ".." {
            return Err(IdError::TenantDots);
        }
        Ok(Self(text.into()))
    }

    #[must_use]
    pub fn for_single_tenant_mode() -> Self {
        Self(Self::SINGLE.into())
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this is `*`, which means all tenants in an access policy. No new tenant may have this ID, but a tenant
    /// of an earlier release can.
    #[must_use]
    pub fn is_wildcard(&self) -> bool {
        self.as_str() == "*"
    }
}

debug_with_name!(TenantId);

impl FromStr for TenantId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        Self::new(text)
    }
}

/// A 128-bit trace ID. 64-bit IDs are padded with zeros on the left.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Display)]
#[display("{:032x}", u128::from_be_bytes(self.0))]
pub struct TraceId(pub [u8; 16]);

impl TraceId {
    /// Parses 1 to 32 hex digits of any case; shorter ids are padded on the left (Tempo's rule for lookups).
    ///
    /// # Errors
    /// Fails if the text is empty, too long or not hex.
    pub fn parse(text: &str) -> Result<Self, IdError> {
        if text.is_empty() {
            return Err(IdError::TraceEmpty);
        }
        if let Some((position, character)) = text
            .chars()
            .enumerate()
            .find(|(_, c)| !c.is_ascii_hexdigit())
        {
            return Err(IdError::TraceNotHex {
                character,
                position: position + 1,
            });
        }
        if text.len() > 32 {
            return Err(IdError::TraceTooLong);
        }
        let number = u128::from_str_radix(text, 16).map_err(|_| IdError::TraceTooLong)?;
        Ok(Self(number.to_be_bytes()))
    }

    /// Reads an ID as people copy it from logs and headers: in hex with an optional `0x`, as a
    /// UUID, or within a W3C `traceparent` header. Surrounding whitespace is ignored.
    #[must_use]
    pub fn parse_pasted(text: &str) -> Option<Self> {
        let fields: Vec<&str> = text.trim().split('-').collect();
        let lengths: Vec<usize> = fields.iter().map(|field| field.len()).collect();
        match (&fields[..], &lengths[..]) {
            ([id], _) => Self::parse(id.strip_prefix("0x").unwrap_or(id)).ok(),
            (["00", id, _parent, _flags], [_, 32, 16, _]) => Self::parse(id).ok(),
            (_, [8, 4, 4, 4, 12]) => Self::parse(&fields.concat()).ok(),
            _ => None,
        }
    }

    /// Returns the ID in hex without leading zeros, as in Tempo's search results.
    #[must_use]
    pub fn to_unpadded_hex(&self) -> String {
        format!("{:x}", u128::from_be_bytes(self.0))
    }

    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.0 == [0; 16]
    }

    /// Returns a 64-bit hash of the ID, for hash tables and sharding.
    ///
    /// W3C trace IDs have a random low half, but real IDs can be sequential, only 64 bits long, or have equal halves.
    /// The hash mixes both halves, so that such IDs are spread evenly too.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "both halves are wanted, one after the other"
    )]
    pub fn hash64(&self) -> u64 {
        let number = u128::from_be_bytes(self.0);
        let (high, low) = ((number >> 64) as u64, number as u64);
        let mixed = (high ^ 0x9e37_79b9_7f4a_7c15).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed.rotate_left(32) ^ low).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

debug_with_name!(TraceId);

/// A 64-bit span ID, unique within its trace. Zero means "none".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Display)]
#[display("{:016x}", u64::from_be_bytes(self.0))]
pub struct SpanId(pub [u8; 8]);

impl SpanId {
    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.0 == [0; 8]
    }
}

debug_with_name!(SpanId);

/// The permanent ID of a block: a UUID, displayed in its canonical lower-case form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct BlockId(pub Uuid);

impl TryFrom<String> for BlockId {
    type Error = IdError;
    fn try_from(text: String) -> Result<Self, IdError> {
        text.parse()
    }
}

impl BlockId {
    /// Whether another program, in practice Tempo, created the block. Takt creates UUIDs of version 7, so this is true
    /// for a standard UUID of any other version.
    #[must_use]
    pub fn is_from_other_program(self) -> bool {
        self.0.get_variant() == uuid::Variant::RFC4122 && self.0.get_version_num() != 7
    }
}

debug_with_name!(BlockId);

impl FromStr for BlockId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        Uuid::parse_str(text)
            .map(Self)
            .map_err(|_| IdError::Block(text.to_owned()))
    }
}

/// The ID of a node of the control plane or the data plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct NodeId(pub u64);

impl FromStr for NodeId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        text.parse()
            .map(Self)
            .map_err(|_| IdError::Node(text.to_owned()))
    }
}

/// A version of the control plane's state: the number of events from its Raft log that have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Display)]
pub struct Revision(pub u64);

/// A Raft term of the control plane: a numbered period in which at most one node is the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Term(pub u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_spread_whatever_half_they_differ_in() {
        let ids: [fn(u128) -> u128; 3] = [|n| n, |n| n << 64, |n| n << 64 | n];
        for id in ids {
            let places: std::collections::BTreeSet<u64> = (0..4096)
                .map(|n| TraceId(id(n).to_be_bytes()).hash64() & 4095)
                .collect();
            assert!(places.len() > 2000, "{} places for 4096 ids", places.len());
        }
    }

    #[test]
    fn tenant_ids_follow_tempos_charset() {
        for legal in ["a", "team-1", "A_b.c*'()!", &"x".repeat(150)] {
            assert!(TenantId::new(legal).is_ok(), "{legal}");
        }
        for illegal in ["", ".", "..", "a/b", "a|b", "ä", "a b", &"x".repeat(151)] {
            assert!(TenantId::new(illegal).is_err(), "{illegal}");
        }
    }

    #[test]
    fn short_trace_ids_are_padded_on_the_left_and_shown_without_zeros() {
        let id = TraceId::parse("BAD").unwrap();
        assert_eq!(id.to_string(), "00000000000000000000000000000bad");
        assert_eq!(id.to_unpadded_hex(), "bad");
    }

    #[test]
    fn a_pasted_trace_id_can_have_several_forms() {
        let id = TraceId::parse("8f59640d0df2675c1ea0a8b5b406408a").unwrap();
        for text in [
            " 8f59640d0df2675c1ea0a8b5b406408a\r\n",
            "0x8F59640D0DF2675C1EA0A8B5B406408A",
            "8f59640d-0df2-675c-1ea0-a8b5b406408a",
            "00-8f59640d0df2675c1ea0a8b5b406408a-412c7f0225711edd-01",
        ] {
            assert_eq!(TraceId::parse_pasted(text), Some(id), "{text}");
        }
        for text in ["", "0x", "-42", "2024-01-05", "00-8f59-412c7f0225711edd-01"] {
            assert_eq!(TraceId::parse_pasted(text), None, "{text}");
        }
    }

    #[test]
    fn a_trace_id_that_is_not_hex_is_refused_in_tempos_words() {
        assert_eq!(
            TraceId::parse("nothex").unwrap_err().to_string(),
            "trace IDs can only contain hex characters: invalid character 'n' at position 1"
        );
        assert_eq!(TraceId::parse(&"a".repeat(33)), Err(IdError::TraceTooLong));
    }
}
