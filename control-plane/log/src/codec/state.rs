//! Splits the state into protobuf messages that can be encoded separately, and reassembles it.

use prost::Message as _;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::{RecentCommands, State};
use takt_model::{Revision, UnixNano};

use super::{DecodeError, Row, Stored, decode_command_id, decode_fingerprint, encode_fingerprint};

/// Splits the state into small protobuf messages. They are ordered by field number, so concatenating their encodings
/// gives the encoding of the whole state. Each tenant, override layer, recent command and set of rules gets its own
/// message. Every other section, such as the ledger, is one message.
pub(super) fn split_state(state: &State) -> impl Iterator<Item = stored::State> + '_ {
    let empty = stored::State::default;
    let first = stored::State {
        revision: state.revision.0,
        at: state.at.0,
        ..empty()
    };
    let tenants = state.tenants.iter().map(move |(id, tenant)| stored::State {
        tenants: vec![tenant.to_row(id)],
        ..empty()
    });
    let layers = state
        .overrides
        .iter()
        .map(move |(layer, values)| stored::State {
            layers: vec![values.to_row(layer)],
            ..empty()
        });
    let seen = recent_commands_to_stored(&state.recent_commands).map(move |row| stored::State {
        seen: vec![row],
        ..empty()
    });
    let others = (0..).map_while(move |number| state_section_to_stored(state, number));
    let rules = state.rules.iter().map(move |(layer, set)| stored::State {
        rule_sets: vec![set.to_row(layer)],
        ..empty()
    });
    let rows = tenants.chain(layers).chain(seen);
    std::iter::once(first)
        .chain(rows)
        .chain(others)
        .chain(rules)
}

/// Returns a message that contains only one section of the state, such as the ledger. `number` selects the section,
/// starting at 0. Returns `None` after the last section.
fn state_section_to_stored(state: &State, number: u32) -> Option<stored::State> {
    let mut part = stored::State::default();
    match number {
        0 => part.ring = Some(state.ring.to_stored()),
        1 => part.policies = Some(state.policies.to_stored()),
        2 => part.decisions = Some(state.decisions.to_stored()),
        3 => part.access = Some(state.access.to_stored()),
        4 => part.licences = Some(state.licences.to_stored()),
        5 => part.ledger = Some(state.ledger.to_stored()),
        6 => part.jobs = Some(state.jobs.to_stored()),
        7 => part.nodes = Some(state.nodes.to_stored()),
        8 => part.cluster = Some(state.cluster.to_stored()),
        9 => part.ahead = state.clock_jump.map(|ahead| ahead.to_stored()),
        _ => return None,
    }
    Some(part)
}

/// A state that is being reassembled from its parts.
#[derive(Debug, Default)]
pub(super) struct StateDecoder {
    state: State,
    /// Decoded fields that are not converted to domain types yet. `finish` converts them.
    rest: stored::State,
}

impl StateDecoder {
    /// Merges an encoded part into the state.
    pub(super) fn add_part(&mut self, part: &[u8]) -> Result<(), DecodeError> {
        self.rest.merge(part)?;
        for row in self.rest.tenants.drain(..) {
            let (id, tenant) = Row::from_row(row)?;
            self.state.tenants.insert(id, tenant);
        }
        for row in self.rest.layers.drain(..) {
            let (layer, values) = Row::from_row(row)?;
            self.state.overrides.insert(layer, values);
        }
        for row in self.rest.rule_sets.drain(..) {
            let (layer, set) = Row::from_row(row)?;
            self.state.rules.insert(layer, set);
        }
        for row in self.rest.seen.drain(..) {
            let command = decode_command_id(&row.command_id)?;
            let fingerprint = decode_fingerprint(&row.fingerprint)?;
            let revision = Revision(row.revision);
            self.state
                .recent_commands
                .insert(command, revision, fingerprint);
        }
        Ok(())
    }

    /// Returns the complete state. A section of the state that an older snapshot lacks is left empty.
    pub(super) fn finish(self) -> Result<State, DecodeError> {
        let rest = self.rest;
        Ok(State {
            revision: Revision(rest.revision),
            at: UnixNano(rest.at),
            ring: Stored::from_stored(rest.ring.unwrap_or_default())?,
            policies: Stored::from_stored(rest.policies.unwrap_or_default())?,
            decisions: Stored::from_stored(rest.decisions.unwrap_or_default())?,
            access: Stored::from_stored(rest.access.unwrap_or_default())?,
            licences: Stored::from_stored(rest.licences.unwrap_or_default())?,
            ledger: Stored::from_stored(rest.ledger.unwrap_or_default())?,
            jobs: Stored::from_stored(rest.jobs.unwrap_or_default())?,
            nodes: Stored::from_stored(rest.nodes.unwrap_or_default())?,
            cluster: Stored::from_stored(rest.cluster.unwrap_or_default())?,
            clock_jump: rest.ahead.map(Stored::from_stored).transpose()?,
            ..self.state
        })
    }
}

fn recent_commands_to_stored(
    recent_commands: &RecentCommands,
) -> impl Iterator<Item = stored::SeenCommand> + '_ {
    recent_commands
        .iter()
        .map(|(command, revision, fingerprint)| stored::SeenCommand {
            command_id: command.0.as_bytes().to_vec(),
            revision: revision.0,
            fingerprint: encode_fingerprint(fingerprint),
        })
}
