//! Rejects the requests and events that some process of the cluster would not understand (ADR 18).
//!
//! The protos mark each new field or value with a *feature level*. [`LevelGuard`] finds the marks in
//! an encoded message by reflection, so a new field needs no check of its own.

use std::collections::HashMap;
use std::sync::LazyLock;

use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage as _, Value,
};
use takt_control_wire::levels::LevelMark;
use takt_control_wire::methods::AdminMethod;
use takt_domain::cluster::{self, outdated_nodes};
use takt_domain::nodes::NodeName;
use takt_domain::{Event, State};

use crate::codec::event_to_stored;

/// The highest feature level that this build supports. The first change after a release that adds
/// a field, an event or a value must increment it.
pub const LEVEL: u32 = 9;

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::load);

/// The descriptors of the messages that the control plane accepts and stores.
struct Schema {
    event: MessageDescriptor,
    /// The methods, by the paths of their requests.
    methods: HashMap<String, MethodDescriptor>,
}

impl Schema {
    fn load() -> Self {
        let pool = DescriptorPool::decode(takt_control_wire::DESCRIPTORS)
            .expect("the generated descriptors are valid");
        let event = pool.get_message_by_name("takt.control.log.v1.Event");

        let mut methods = HashMap::new();
        for service in pool.services() {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                methods.insert(path, method);
            }
        }
        Self {
            event: event.expect("the generated descriptors have the events"),
            methods,
        }
    }
}

/// Returns the descriptor of a method of the control plane.
#[must_use]
pub fn method_descriptor(method: AdminMethod) -> &'static MethodDescriptor {
    &SCHEMA.methods[method.path()]
}

/// A request or event uses something that a process of the cluster does not support.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LevelError {
    #[error("node `{node}` is too old for `{feature}`; upgrade or stop it, then retry")]
    OutdatedNode { feature: String, node: NodeName },
    #[error(
        "`{feature}` needs feature level {needed}, but the cluster still uses level {committed}; upgrade all \
         members of the control plane, and remove those that are gone"
    )]
    NotRaised {
        feature: String,
        needed: u32,
        committed: u32,
    },
    #[error(
        "this server does not know field number {number} of `{message}`; upgrade all processes to the version \
         of the client, or leave the field out"
    )]
    UnknownField { message: String, number: u32 },
}

/// Checks requests and events against the feature levels that the cluster supports.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LevelGuard {
    pub(crate) marks: &'static [LevelMark],
}

impl LevelGuard {
    /// Checks an encoded request. Accepts a malformed one, for which the handler has a better error.
    pub(crate) fn check_request(
        self,
        state: &State,
        method: AdminMethod,
        request: &[u8],
    ) -> Result<(), LevelError> {
        match DynamicMessage::decode(method_descriptor(method).input(), request) {
            Ok(request) => self.check_message(state, &request),
            Err(_) => Ok(()),
        }
    }

    /// Checks the events of one command.
    pub(crate) fn check_events(self, state: &State, events: &[Event]) -> Result<(), LevelError> {
        // Except during an upgrade, the cluster supports everything.
        let newest = self.marks.iter().max_by_key(|mark| mark.level);
        if newest.is_none_or(|mark| check_mark(state, mark).is_ok()) {
            return Ok(());
        }

        // The events that follow a rise of the level belong to the new level.
        let is_rise = |it: &Event| matches!(it, Event::Cluster(cluster::Event::LevelRaised { .. }));
        let mut events = events.iter().take_while(|event| !is_rise(event));
        events.try_for_each(|event| {
            let bytes = event_to_stored(event).encode_to_vec();
            let event = DynamicMessage::decode(SCHEMA.event.clone(), bytes.as_slice())
                .expect("the generated types match the generated descriptors");
            self.check_message(state, &event)
        })
    }

    fn check_message(self, state: &State, message: &DynamicMessage) -> Result<(), LevelError> {
        // The sender is newer than this process, which must not act on a part of the request.
        if let Some(unknown) = message.unknown_fields().next() {
            return Err(LevelError::UnknownField {
                message: message.descriptor().name().to_owned(),
                number: unknown.number(),
            });
        }

        message.fields().try_for_each(|(field, value)| {
            self.check_name(state, field.full_name(), None)?;
            self.check_value(state, &field, value)
        })
    }

    fn check_value(
        self,
        state: &State,
        field: &FieldDescriptor,
        value: &Value,
    ) -> Result<(), LevelError> {
        match (value, field.kind()) {
            (Value::Message(message), _) => self.check_message(state, message),
            (Value::List(items), _) => items
                .iter()
                .try_for_each(|item| self.check_value(state, field, item)),
            (Value::Map(entries), Kind::Message(entry)) => {
                entries.iter().try_for_each(|(key, value)| {
                    self.check_value(state, field, &key.clone().into())?;
                    self.check_value(state, &entry.map_entry_value_field(), value)
                })
            }
            (Value::String(text), _) => self.check_name(state, field.full_name(), Some(text)),
            (Value::EnumNumber(number), Kind::Enum(values)) => match values.get_value(*number) {
                Some(value) => self.check_name(state, values.full_name(), Some(value.name())),
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }

    fn check_name(self, state: &State, name: &str, value: Option<&str>) -> Result<(), LevelError> {
        self.marks
            .iter()
            .filter(|mark| mark.name == name && mark.value == value)
            .try_for_each(|mark| check_mark(state, mark))
    }
}

/// Fails unless all members of the control plane and all running nodes support the mark's level.
fn check_mark(state: &State, mark: &LevelMark) -> Result<(), LevelError> {
    let feature = || {
        let field = mark.name.rsplit('.').next().unwrap_or(mark.name);
        mark.value.unwrap_or(field).to_owned()
    };

    if let Some((node, _)) = outdated_nodes(state, mark.level).next() {
        return Err(LevelError::OutdatedNode {
            feature: feature(),
            node: node.clone(),
        });
    }
    if state.cluster.level < mark.level {
        return Err(LevelError::NotRaised {
            feature: feature(),
            needed: mark.level,
            committed: state.cluster.level,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests;
