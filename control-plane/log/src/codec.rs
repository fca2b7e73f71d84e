//! Converts between domain types and their stored protobuf form.
//!
//! Domain types may be renamed and restructured, but the format on disk must not change. This module also converts
//! old events to current ones.

mod access;
mod cluster;
mod decisions;
mod digest;
mod jobs;
mod ledger;
mod licences;
mod mapping;
mod nodes;
mod overrides;
mod policies;
mod raft;
mod ring;
mod rules;
mod snapshot;
mod state;
mod tenants;

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::access::RealmTenants;
use takt_domain::{CommandFingerprint, CommandId, Event, EventBatch, MalformedMessage};
use takt_model::{IdError, Revision, UnixNano};
use uuid::Uuid;

pub(crate) use digest::state_digest;
pub use mapping::{Row, Stored, field as stored_field};
pub(crate) use raft::{
    applied_position_from_stored, applied_position_to_stored, decode_entry, entry_from_stored,
    entry_to_stored, log_id_from_stored, log_id_to_stored, vote_from_stored, vote_to_stored,
};
#[cfg(test)]
pub(crate) use snapshot::{decode_snapshot, encode_snapshot};
pub(crate) use snapshot::{hash_to_end, read_snapshot, write_snapshot};

/// Error from decoding stored data. A replica must not skip an event that it cannot decode, because its state would
/// then differ from that of the other replicas.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("the control plane data is not the expected protobuf message")]
    Proto(#[from] prost::DecodeError),
    #[error("the control plane data is truncated or unreadable")]
    Read(#[from] std::io::Error),
    #[error(
        "the control log contains an event or entry that this version does not support; run the newer version that wrote it"
    )]
    UnknownKind,
    #[error(transparent)]
    Message(#[from] MalformedMessage),
    #[error("`{0}` is missing")]
    Missing(&'static str),
    #[error("`{0}` is invalid")]
    Illegal(&'static str),
    #[error("`{field}` is invalid: {why}")]
    Value { field: &'static str, why: String },
    #[error("a tenant id is invalid")]
    Tenant(#[from] IdError),
    #[error("a command id is not 16 bytes long")]
    CommandId,
    #[error("the Raft membership is invalid")]
    Membership(#[from] openraft::errors::NodeNotFound<u64>),
    #[error("snapshot format version {0} is not supported")]
    SnapshotVersion(u32),
    #[error(
        "the snapshot uses feature level {committed}, but this version supports only up to level {understood}"
    )]
    Level { committed: u32, understood: u32 },
    #[error("the snapshot checksum does not match")]
    Checksum,
}

impl DecodeError {
    /// Returns the name of the missing or invalid field, if the error is about one.
    #[must_use]
    pub fn field(&self) -> Option<&'static str> {
        let (Self::Missing(field) | Self::Illegal(field) | Self::Value { field, .. }) = self else {
            return None;
        };
        Some(field)
    }

    /// Records `name` as the field that is missing or invalid, unless the error already names a more deeply nested
    /// field.
    fn with_field(self, name: &'static str) -> Self {
        match self {
            Self::Missing("") => Self::Missing(name),
            Self::Value { field: "", why } => Self::Value { field: name, why },
            other => other,
        }
    }
}

pub(crate) fn batch_to_stored(batch: &EventBatch) -> stored::Batch {
    stored::Batch {
        command_id: batch.command.0.as_bytes().to_vec(),
        actor: batch.actor.clone(),
        at: batch.at.0,
        decided_at: batch.decided_at.0,
        after: batch
            .after
            .map_or_else(Vec::new, |command| command.0.as_bytes().to_vec()),
        events: batch.events.iter().map(event_to_stored).collect(),
        fingerprint: encode_fingerprint(batch.fingerprint),
    }
}

pub(crate) fn batch_from_stored(batch: stored::Batch) -> Result<EventBatch, DecodeError> {
    Ok(EventBatch {
        command: decode_command_id(&batch.command_id)?,
        actor: batch.actor,
        at: UnixNano(batch.at),
        decided_at: Revision(batch.decided_at),
        after: match batch.after.as_slice() {
            [] => None,
            bytes => Some(decode_command_id(bytes)?),
        },
        fingerprint: decode_fingerprint(&batch.fingerprint)?,
        events: batch
            .events
            .into_iter()
            .map(event_from_stored)
            .collect::<Result<_, _>>()?,
    })
}

fn decode_command_id(bytes: &[u8]) -> Result<CommandId, DecodeError> {
    Uuid::from_slice(bytes)
        .map(CommandId)
        .map_err(|_| DecodeError::CommandId)
}

fn encode_fingerprint(fingerprint: Option<CommandFingerprint>) -> Vec<u8> {
    fingerprint.map_or_else(Vec::new, |CommandFingerprint(bytes)| bytes.to_vec())
}

/// Decodes a command's fingerprint, the hash of its caller and request. Empty bytes mean `None`.
fn decode_fingerprint(bytes: &[u8]) -> Result<Option<CommandFingerprint>, DecodeError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let bytes = bytes.try_into();
    let bytes = bytes.map_err(|_| DecodeError::Illegal("fingerprint"))?;
    Ok(Some(CommandFingerprint(bytes)))
}

pub(crate) fn event_to_stored(event: &Event) -> stored::Event {
    use stored::event::Event as Kind;
    let event = match event {
        Event::Tenant(event) => event.to_stored(),
        Event::Override(event) => event.to_stored(),
        Event::Ring(event) => Kind::Ring(event.to_stored()),
        Event::Policy(event) => Kind::Policies(event.to_stored()),
        Event::Decision(event) => Kind::Decisions(event.to_stored()),
        Event::Access(event) => Kind::Access(event.to_stored()),
        Event::Licence(event) => Kind::Licences(event.to_stored()),
        Event::Ledger(event) => Kind::Ledger(event.to_stored()),
        Event::Job(event) => Kind::Jobs(event.to_stored()),
        Event::Node(event) => Kind::Nodes(event.to_stored()),
        Event::Cluster(event) => Kind::Cluster(event.to_stored()),
        Event::Rule(event) => Kind::Rules(event.to_stored()),
    };
    stored::Event { event: Some(event) }
}

fn event_from_stored(event: stored::Event) -> Result<Event, DecodeError> {
    use stored::event::Event as Kind;
    Ok(match event.event.ok_or(DecodeError::UnknownKind)? {
        tenant @ (Kind::TenantCreated(_)
        | Kind::TenantRenamed(_)
        | Kind::TenantSuspended(_)
        | Kind::TenantResumed(_)
        | Kind::TenantDeleted(_)
        | Kind::Tenant(_)) => Event::Tenant(Stored::from_stored(tenant)?),
        layer @ (Kind::OverrideSet(_) | Kind::OverrideCleared(_) | Kind::Overrides(_)) => {
            Event::Override(Stored::from_stored(layer)?)
        }
        Kind::Ring(event) => Event::Ring(Stored::from_stored(event)?),
        Kind::Policies(event) => Event::Policy(Stored::from_stored(event)?),
        Kind::Decisions(event) => Event::Decision(Stored::from_stored(event)?),
        Kind::Access(event) => Event::Access(Stored::from_stored(event)?),
        Kind::Licences(event) => Event::Licence(Stored::from_stored(event)?),
        Kind::Ledger(event) => Event::Ledger(Stored::from_stored(event)?),
        Kind::Jobs(event) => Event::Job(Stored::from_stored(event)?),
        Kind::Nodes(event) => Event::Node(Stored::from_stored(event)?),
        Kind::Cluster(event) => Event::Cluster(Stored::from_stored(event)?),
        Kind::Rules(event) => Event::Rule(Stored::from_stored(event)?),
    })
}

/// Converts events to their protobuf form, for API responses.
#[must_use]
pub fn events_to_wire(events: &[Event]) -> Vec<stored::Event> {
    events
        .iter()
        .map(|event| with_public_policy(event_to_stored(event)))
        .map(overrides::mask_secrets)
        .collect()
}

/// Rewrites the access policy in `event` as users write it, with `*` in each realm (an access policy's
/// entry for a tenant) that covers all tenants. In the stored form, such a realm has no tenant.
fn with_public_policy(mut event: stored::Event) -> stored::Event {
    use stored::access_event::Event::{PolicyCreated, PolicyUpdated};
    let Some(stored::event::Event::Access(access)) = &mut event.event else {
        return event;
    };
    let spec = match &mut access.event {
        Some(PolicyCreated(created)) => &mut created.spec,
        Some(PolicyUpdated(updated)) => &mut updated.spec,
        Some(_) | None => return event,
    };
    for realm in spec.iter_mut().flat_map(|spec| &mut spec.realms) {
        realm
            .tenant
            .get_or_insert_with(|| RealmTenants::All.to_string());
    }
    event
}

/// Converts events from their protobuf form. This is the inverse of [`events_to_wire`].
///
/// # Errors
/// Fails if an event is invalid, or comes from a newer version and is unknown to this one.
pub fn events_from_wire(
    events: impl IntoIterator<Item = stored::Event>,
) -> Result<Vec<Event>, DecodeError> {
    events.into_iter().map(event_from_stored).collect()
}

#[cfg(test)]
mod tests;
