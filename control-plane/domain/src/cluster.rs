//! The cluster's ID, and its *feature level*: the version of the log's format that all of its
//! processes support (ADR 18).

use std::sync::Arc;

use derive_more::Display;
use takt_model::attribute_rules::AttributeRule;
use takt_model::{Revision, UnixNano};
use uuid::Uuid;

use crate::RejectionKind::Conflict;
use crate::details::rejections;
use crate::nodes::{Node, NodeName};
use crate::{CommandContext, DecideResult, ResourceKey, ResourceKind, State, rules, tenants};

/// The feature level with which a cluster starts. Every Takt release that supports several
/// voters can read it. Events of a higher level may be written only after a `RaiseLevel` command.
pub const FIRST_LEVEL: u32 = 8;

/// The feature level from which replicas agree on the whole state. Below it, a replica may lack
/// fields that an earlier release dropped from its snapshot.
pub const EXACT_REPLICAS_LEVEL: u32 = 9;

/// ID of a cluster, which keeps the nodes of different clusters apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct ClusterId(pub Uuid);

/// The cluster's ID and feature level in the [`State`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster's ID, or `None` until a `Bootstrap` command has recorded it.
    pub id: Option<ClusterId>,
    pub founded_at: UnixNano,
    /// Highest feature level that the leader may write. Some members may not
    /// understand newer events.
    pub level: u32,
    pub version: Revision,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            id: None,
            founded_at: UnixNano(0),
            level: FIRST_LEVEL,
            version: Revision(0),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Sets the cluster's ID, which cannot change afterwards.
    Bootstrap { id: ClusterId },
    /// Records that every member can read this feature level, so the leader may start
    /// to write it.
    RaiseLevel {
        level: u32,
        /// The attribute rules of the leader's configuration, from which the upgrade may exempt tenants.
        configured_rules: Vec<AttributeRule>,
    },
    /// Writes the leader's current time to the log, so that the state's time advances even without other commands.
    RecordTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("Cluster {cluster} is bootstrapped")]
    Founded { cluster: ClusterId },
    #[display("The feature level is raised to {level}, which all processes support")]
    LevelRaised { level: u32 },
    /// Records only that time has passed. The timestamp is in the batch.
    #[display("The control plane has recorded the current time")]
    TimeNoted,
}

rejections! {
    pub enum ClusterError;

    #[error("cluster `{0}` is already bootstrapped; a cluster can be bootstrapped only once")]
    Founded(ClusterId) => Conflict.into_details("CLUSTER_FOUNDED"),
    #[error("cannot lower the feature level from `{current}` to `{asked}`: newer events may already have been written")]
    LevelFalls { asked: u32, current: u32 } => Conflict.into_field_details("level", "CLUSTER_LEVEL_FALLS"),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        ResourceKey::named(ResourceKind::Cluster, "")
    }

    /// Returns the resources that the event changes. `TimeNoted` changes none.
    pub(crate) fn changed_resources(&self) -> Vec<ResourceKey> {
        match self {
            Self::Founded { .. } | Self::LevelRaised { .. } => vec![self.affected_resource()],
            Self::TimeNoted => Vec::new(),
        }
    }
}

/// Returns a `RecordTime` command if the leader should write its time, `clock`, to the log. That is due after 12
/// idle hours, when a token or an access policy expires, and hourly while `clock` is too far ahead to be trusted.
#[must_use]
pub fn record_time_if_due(state: &State, clock: UnixNano) -> Option<Command> {
    state
        .should_record_current_time(clock)
        .then_some(Command::RecordTime)
}

/// Returns the running nodes that do not support the feature level `level`. Roles do not matter,
/// because every node acts on the state.
pub fn outdated_nodes(state: &State, level: u32) -> impl Iterator<Item = (&NodeName, &Arc<Node>)> {
    let nodes = state.nodes.by_name.iter();
    nodes.filter(move |(_, node)| node.status.is_member() && node.profile.feature_level < level)
}

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<crate::Event> {
    let cluster = &state.cluster;
    let event = match *command {
        Command::Bootstrap { id } => match cluster.id {
            None => Event::Founded { cluster: id },
            Some(known) if known == id => return Ok(Vec::new()),
            Some(known) => return Err(ClusterError::Founded(known).into()),
        },
        Command::RaiseLevel { level, .. } if level < cluster.level => {
            let (asked, current) = (level, cluster.level);
            return Err(ClusterError::LevelFalls { asked, current }.into());
        }
        Command::RaiseLevel { level, .. } if level == cluster.level => return Ok(Vec::new()),
        Command::RaiseLevel {
            level,
            ref configured_rules,
        } => return Ok(raise_level(state, level, configured_rules)),
        Command::RecordTime if !state.should_record_current_time(facts.at) => return Ok(Vec::new()),
        Command::RecordTime => Event::TimeNoted,
    };
    Ok(vec![event.into()])
}

fn raise_level(state: &State, level: u32, configured_rules: &[AttributeRule]) -> Vec<crate::Event> {
    let mut events = vec![Event::LevelRaised { level }.into()];
    if state.cluster.level < EXACT_REPLICAS_LEVEL {
        events.extend(tenants::confirm_suspensions(state).map(Into::into));
    }
    if state.cluster.level < rules::RESOURCES_LEVEL {
        let migrated = rules::migration_events(state, configured_rules);
        events.extend(migrated.into_iter().map(crate::Event::Rule));
    }
    events
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let cluster = &mut state.cluster;
    match *event {
        Event::Founded { cluster: id } => {
            cluster.id = Some(id);
            cluster.founded_at = at;
        }
        Event::LevelRaised { level } => cluster.level = level,
        Event::TimeNoted => return,
    }
    cluster.version = version;
}
