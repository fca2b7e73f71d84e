//! The control plane's state, which results from applying all events in the log.

use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};

use crate::access::AccessState;
use crate::cluster::Cluster;
use crate::decisions::DecisionFileRegistry;
use crate::jobs::Jobs;
use crate::ledger::Ledger;
use crate::licences::Licences;
use crate::nodes::Nodes;
use crate::overrides::LayerOverrides;
use crate::policies::Policies;
use crate::recent_commands::RecentCommands;
use crate::ring::Rings;
use crate::rules::RuleSet;
use crate::time::ClockJump;
use crate::{
    ApplyOutcome, CommandId, Event, EventBatch, OverrideLayer, Tenant, access, cluster, decisions,
    jobs, ledger, licences, nodes, overrides, policies, ring, rules, tenants,
};

/// A persistent ordered map. Cloning it is cheap, and a change copies only the path to the changed entry.
pub type Map<K, V> = imbl::OrdMap<K, V>;

/// The complete state of the control plane. Cheap to clone, regardless of its size.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State {
    /// Number of events applied so far.
    pub revision: Revision,
    /// The latest timestamp of an applied batch, ignoring implausible jumps of the clock. See [`time`](crate::time).
    pub at: UnixNano,
    pub clock_jump: Option<ClockJump>,
    pub tenants: Map<TenantId, Arc<Tenant>>,
    pub overrides: Map<OverrideLayer, Arc<LayerOverrides>>,
    pub rules: Map<OverrideLayer, Arc<RuleSet>>,
    pub ring: Rings,
    pub policies: Policies,
    pub decisions: DecisionFileRegistry,
    pub access: AccessState,
    pub licences: Licences,
    pub ledger: Ledger,
    pub jobs: Jobs,
    pub nodes: Nodes,
    pub cluster: Cluster,
    pub recent_commands: RecentCommands,
}

impl State {
    /// Applies a batch of events atomically. Changes nothing if the batch is empty, was already applied, or was decided
    /// on another state than the current one.
    pub fn apply(&mut self, batch: &EventBatch) -> ApplyOutcome {
        if let Some(revision) = self.recent_commands.revision(batch.command) {
            return ApplyOutcome::Duplicate(revision);
        }
        let other = batch.after.is_some() && batch.after != self.last_command();
        if batch.decided_at != self.revision || other {
            return ApplyOutcome::Stale(self.revision);
        }
        if batch.events.is_empty() {
            return ApplyOutcome::Applied(self.revision);
        }
        for event in &batch.events {
            self.apply_event(event, batch.at);
        }
        self.advance_trusted_time(batch.at);
        self.recent_commands
            .insert(batch.command, self.revision, batch.fingerprint);
        ApplyOutcome::Applied(self.revision)
    }

    /// Returns the command that produced the current revision.
    #[must_use]
    pub fn last_command(&self) -> Option<CommandId> {
        self.recent_commands.newest().map(|(command, _)| command)
    }

    /// Returns the revision that a command produced, if the command was applied recently.
    #[must_use]
    pub fn command_revision(&self, command: CommandId) -> Option<Revision> {
        self.recent_commands.revision(command)
    }

    /// Returns the state that `events` would produce at the time `at`.
    pub(crate) fn with_events(&self, events: &[Event], at: UnixNano) -> Self {
        let mut state = self.clone();
        for event in events {
            state.apply_event(event, at);
        }
        state
    }

    pub(crate) fn apply_event(&mut self, event: &Event, at: UnixNano) {
        let version = Revision(self.revision.0 + 1);
        match event {
            Event::Tenant(event) => tenants::apply_event(self, event, at, version),
            Event::Override(event) => overrides::apply_event(self, event, at, version),
            Event::Rule(event) => rules::apply_event(self, event, at, version),
            Event::Ring(event) => ring::apply_event(self, event, at, version),
            Event::Policy(event) => policies::apply_event(self, event, at, version),
            Event::Decision(event) => decisions::apply_event(self, event, at, version),
            Event::Access(event) => access::apply_event(self, event, at, version),
            Event::Licence(event) => licences::apply_event(self, event, at, version),
            Event::Ledger(event) => ledger::apply_event(self, event, at, version),
            Event::Job(event) => jobs::apply_event(self, event, at, version),
            Event::Node(event) => nodes::apply_event(self, event, at, version),
            Event::Cluster(event) => cluster::apply_event(self, event, at, version),
        }
        self.revision = version;
    }
}
