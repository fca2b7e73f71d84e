//! Command in, facts out. Runs on the leader only.

use derive_more::From;
use takt_model::UnixNano;

use crate::{
    CommandId, Event, Rejection, State, access, cluster, decisions, jobs, ledger, licences, nodes,
    overrides, policies, ring, tenants,
};

/// A wish; never stored.
#[derive(Debug, Clone, PartialEq, Eq, From)]
pub enum Command {
    Tenant(tenants::Command),
    Overrides(overrides::Command),
    Ring(ring::Command),
    Policy(policies::Command),
    Decision(decisions::Command),
    Access(access::Command),
    Licence(licences::Command),
    Ledger(ledger::Command),
    Job(jobs::Command),
    Node(nodes::Command),
    Cluster(cluster::Command),
}

/// What the leader knows beside the state, read once for a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Facts {
    /// The leader's clock.
    pub at: UnixNano,
    /// Names of new things come from here, so that a repeated command gives the same names.
    pub command: CommandId,
}

/// The events that a command leads to, or the reason why it is rejected.
pub(crate) type Decided<E> = Result<Vec<E>, Rejection>;

/// What follows from a command. An empty list is a yes with nothing to say: it is so already.
///
/// # Errors
/// When a rule says no.
pub fn decide(state: &State, command: &Command, facts: &Facts) -> Result<Vec<Event>, Rejection> {
    let events = match command {
        Command::Tenant(command) => tenants::decide(state, command, facts),
        Command::Overrides(command) => overrides::decide(state, command).map(wrap),
        Command::Ring(command) => ring::decide(state, command, facts).map(wrap),
        Command::Policy(command) => policies::decide(state, command, facts).map(wrap),
        Command::Decision(command) => decisions::decide(state, command, facts).map(wrap),
        Command::Access(command) => access::decide(state, command, facts).map(wrap),
        Command::Licence(command) => licences::decide(state, command, facts),
        Command::Ledger(command) => ledger::decide(state, command, facts).map(wrap),
        Command::Job(command) => jobs::decide(state, command, facts).map(wrap),
        Command::Node(command) => nodes::decide(state, command).map(wrap),
        Command::Cluster(command) => cluster::decide(state, command, facts).map(wrap),
    }?;
    licences::check_features(state, facts.at, &events)?;
    Ok(events)
}

/// Converts the events of one aggregate to [`Event`]s.
pub(crate) fn wrap<E: Into<Event>>(events: Vec<E>) -> Vec<Event> {
    events.into_iter().map(Into::into).collect()
}
