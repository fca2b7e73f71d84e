//! Turns a command into events or a rejection. Runs on the leader only.

use derive_more::From;
use takt_model::{BlockFormat, TenantId, UnixNano};

use crate::{
    CommandError, CommandId, Event, State, access, cluster, decisions, jobs, ledger, licences,
    nodes, overrides, policies, ring, rules, tenants, undo,
};

/// A request to change the state. The log stores only the resulting events, never the command.
#[derive(Debug, Clone, PartialEq, Eq, From)]
pub enum Command {
    Tenant(tenants::Command),
    Overrides(overrides::Command),
    Rules(rules::Command),
    /// Removes the notice that this tenant, or any tenant, has gained default attribute rules.
    #[from(skip)]
    AcknowledgeGainedRules(Option<TenantId>),
    Ring(ring::Command),
    Policy(policies::Command),
    Decision(decisions::Command),
    Access(access::Command),
    Licence(licences::Command),
    Ledger(ledger::Command),
    Job(jobs::Command),
    Node(nodes::Command),
    Cluster(cluster::Command),
    Undo(undo::Command),
    /// Runs `command`. If it is about [`TenantId::SINGLE`] and that tenant does not exist, also creates the tenant,
    /// with this block format.
    #[from(skip)]
    WithSingleTenant {
        command: Box<Command>,
        block_format: BlockFormat,
    },
}

/// The inputs of [`decide`] other than the state and the command. The leader reads them once per command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommandContext {
    /// The leader's clock.
    pub at: UnixNano,
    /// The command's ID. New resources derive their IDs from it, so a retried command produces the same IDs.
    pub command: CommandId,
}

/// The events that a command leads to, or the reason why it is rejected.
pub(crate) type DecideResult<E> = Result<Vec<E>, CommandError>;

/// Returns the events that a command produces. An empty list means that the command succeeds without a change.
///
/// # Errors
/// Fails if the command violates a rule, or needs a feature that the licence does not include.
pub fn decide(
    state: &State,
    command: &Command,
    context: &CommandContext,
) -> Result<Vec<Event>, CommandError> {
    let events = match command {
        Command::Tenant(command) => tenants::decide(state, command, context),
        Command::Overrides(command) => overrides::decide(state, command).map(wrap_events),
        Command::Rules(command) => rules::decide(state, command),
        Command::AcknowledgeGainedRules(tenant) => {
            rules::acknowledge_gained_rules(state, tenant.as_ref())
        }
        Command::Ring(command) => ring::decide(state, command, context).map(wrap_events),
        Command::Policy(command) => policies::decide(state, command, context).map(wrap_events),
        Command::Decision(command) => decisions::decide(state, command, context).map(wrap_events),
        Command::Access(command) => access::decide(state, command, context).map(wrap_events),
        Command::Licence(command) => licences::decide(state, command, context),
        Command::Ledger(command) => ledger::decide(state, command, context).map(wrap_events),
        Command::Job(command) => jobs::decide(state, command, context).map(wrap_events),
        Command::Node(command) => nodes::decide(state, command).map(wrap_events),
        Command::Cluster(command) => cluster::decide(state, command, context),
        Command::Undo(command) => return undo::decide(state, command, context),
        Command::WithSingleTenant {
            command,
            block_format,
        } => {
            return decide_with_single_tenant(state, command, *block_format, context);
        }
    }?;
    licences::check_features(state, context.at, &events)?;
    Ok(events)
}

/// Decides [`Command::WithSingleTenant`]. A command that is rejected or changes nothing does not create the tenant.
fn decide_with_single_tenant(
    state: &State,
    command: &Command,
    block_format: BlockFormat,
    context: &CommandContext,
) -> DecideResult<Event> {
    let tenant = match decide(state, command, context) {
        Err(CommandError::TenantUnknown(tenant)) if tenant.as_str() == TenantId::SINGLE => tenant,
        result => return result,
    };
    let profile = tenants::TenantFieldChanges {
        block_format: Some(block_format),
        ..tenants::TenantFieldChanges::default()
    };
    let create = Command::Tenant(tenants::Command::Create { tenant, profile });
    let mut events = decide(state, &create, context)?;
    let changes = decide(&state.with_events(&events, context.at), command, context)?;
    if changes.is_empty() {
        return Ok(changes);
    }
    events.extend(changes);
    Ok(events)
}

/// Wraps the events of one module, such as `tenants`, in the top-level [`Event`] enum.
pub(crate) fn wrap_events<E: Into<Event>>(events: Vec<E>) -> Vec<Event> {
    events.into_iter().map(Into::into).collect()
}
