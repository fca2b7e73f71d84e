//! Undoes one past change, and keeps all others (ADR 158).
//!
//! [`Reversal::of`] finds the [`Setting`]s that a change wrote. The caller then supplies their previous
//! values from the log, and proposes a [`Command`], which restores them through ordinary commands.

mod commands;
mod setting;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use derive_more::Display;
use takt_model::attribute_rules::AttributeRule;
use takt_model::{Secret, UnixNano};

use crate::cluster::ClusterId;
use crate::describe::DisplayReasonSuffix;
use crate::details::rejections;
use crate::ledger::{self, EffectiveDate};
use crate::licences::TrustAnchors;
use crate::{Event, EventBatch, RECONCILER, RejectionKind, ResourceKey, State, tenants};

pub(crate) use commands::decide;
pub use setting::{Setting, Value};
use verdict::{Verdict, Write, verdict};

/// The reason why a change cannot be undone, and what to do instead. Both are whole sentences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
#[display("{reason} {remedy}")]
pub struct Obstacle {
    pub reason: &'static str,
    pub remedy: &'static str,
}

impl Obstacle {
    pub const AUTOMATIC: Self = Self {
        reason: "Takt made this change by itself, or as the result of another change.",
        remedy: "Change the setting that led to it.",
    };
    pub const PREVIOUS_VALUE_LOST: Self = Self {
        reason: "The history no longer has the value from before this change.",
        remedy: "Set the value again.",
    };
    const NO_EFFECT: Self = Self {
        reason: "The reverse change would leave the settings as they are.",
        remedy: "Change the settings directly, or ask an operator to do so.",
    };
    const NEW_TENANT: Self = Self {
        reason: "Deleting the tenant would destroy its traces, and its ID could never be used again.",
        remedy: "Suspend the tenant, or delete it with a grace period.",
    };
}

/// Whether a [`Reversal`] can be applied to a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    Possible,
    /// Every setting has its previous value.
    Undone,
    /// Later changes have written these settings.
    Conflicts(Vec<Conflict>),
    Impossible(Obstacle),
}

/// A setting that has changed since, or that depends on what the undo would delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The resource in whose history the conflicting changes are.
    pub resource: ResourceKey,
    setting: Setting,
}

impl Conflict {
    /// Returns whether `event` writes the conflicting setting.
    #[must_use]
    pub fn is_caused_by(&self, event: &Event) -> bool {
        matches!(verdict(event), Verdict::Writes(write) if write.setting.overlaps(&self.setting))
    }
}

/// The settings that one change wrote, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reversal {
    pub steps: Vec<Step>,
}

impl Reversal {
    /// Returns the reversal of a change. Most steps still lack their previous value.
    ///
    /// # Errors
    /// Fails if the change can never be undone.
    pub fn of(batch: &EventBatch) -> Result<Self, Obstacle> {
        let mut steps = Vec::new();
        for event in intended_events(&batch.events)?.into_iter().rev() {
            match verdict(event) {
                Verdict::Writes(write) => {
                    steps.push(Step::new(event.affected_resource(), *write, batch.at));
                }
                Verdict::Follows => {}
                Verdict::Irreversible(obstacle) => return Err(obstacle),
            }
        }

        if steps.is_empty() || batch.actor == RECONCILER {
            return Err(Obstacle::AUTOMATIC);
        }
        Ok(Self { steps })
    }

    /// Compares the settings in `state` with the values that the change gave them. Without its
    /// previous value, a setting that is already restored counts as a conflict.
    #[must_use]
    pub fn status(&self, state: &State) -> Status {
        let mut steps = self.steps.iter();
        if let Some(obstacle) = steps.find_map(|step| step.setting.obstacle(state)) {
            return Status::Impossible(obstacle);
        }

        let mut pending = self.pending_steps(state).peekable();
        if pending.peek().is_none() {
            return Status::Undone;
        }

        let mut conflicts = Vec::new();
        for conflict in pending.flat_map(|step| step.conflicts(state)) {
            if !conflicts.contains(&conflict) {
                conflicts.push(conflict);
            }
        }
        match conflicts.is_empty() {
            true => Status::Possible,
            false => Status::Conflicts(conflicts),
        }
    }

    /// Returns whether the undo might delete a price list, on which terms could depend. Only the
    /// previous value can tell.
    #[must_use]
    pub fn may_delete_prices(&self) -> bool {
        let mut steps = self.steps.iter();
        steps.any(|step| matches!(step.setting, Setting::Prices(..)) && step.previous.is_none())
    }

    /// Returns the resources for which a step still lacks its previous value.
    #[must_use]
    pub fn incomplete_resources(&self) -> BTreeSet<ResourceKey> {
        let steps = self.steps.iter().filter(|step| step.previous.is_none());
        steps.map(|step| step.resource.clone()).collect()
    }

    /// Takes previous values from an earlier change, and breaks once it has all those of `resource`.
    /// Call it for the resource's changes from the newest to the oldest, without a gap.
    pub fn read_earlier_change(
        &mut self,
        resource: &ResourceKey,
        earlier: &EventBatch,
    ) -> ControlFlow<()> {
        for event in earlier.events.iter().rev() {
            if let Verdict::Writes(write) = verdict(event) {
                for step in self.incomplete_steps(resource) {
                    step.read_earlier_write(&write);
                }
            }
        }
        match self.incomplete_steps(resource).next() {
            Some(_) => ControlFlow::Continue(()),
            None => ControlFlow::Break(()),
        }
    }

    /// Records that `resource` has no further earlier changes. `now` is the current state.
    pub fn reach_start_of(&mut self, resource: &ResourceKey, now: &State) {
        for step in self.incomplete_steps(resource) {
            step.previous = match step.setting {
                Setting::RateCard(_) => Some(step.take_rate_card()),
                _ => step.setting.initial_value(now),
            };
        }
    }

    /// Takes the missing previous values from the state just before the change.
    pub fn read_previous_state(&mut self, before: &State) {
        for step in &mut self.steps {
            if step.previous.is_none() {
                step.previous = Some(step.setting.read(before));
            }
        }
    }

    fn incomplete_steps(&mut self, resource: &ResourceKey) -> impl Iterator<Item = &mut Step> {
        let steps = self.steps.iter_mut();
        steps.filter(move |step| step.previous.is_none() && step.resource == *resource)
    }

    /// Returns the steps whose settings do not have their previous values in `state`.
    fn pending_steps(&self, state: &State) -> impl Iterator<Item = &Step> {
        let steps = self.steps.iter();
        steps.filter(move |step| step.previous != Some(step.setting.read(state)))
    }
}

/// Returns the events that the caller asked for, without those that the command implies.
fn intended_events(events: &[Event]) -> Result<Vec<&Event>, Obstacle> {
    use tenants::Event::{Created, Deleted, Undeleted};
    match events.first() {
        // Both commands also adjust the billing terms and the purge job.
        Some(first @ Event::Tenant(Deleted { .. } | Undeleted { .. })) => Ok(vec![first]),
        // Without multi-tenancy, the first setting also creates the only tenant, which stays.
        Some(Event::Tenant(Created { .. })) => {
            let settings = events.iter().filter(|it| !matches!(it, Event::Tenant(_)));
            let settings: Vec<&Event> = settings.collect();
            match settings.is_empty() {
                true => Err(Obstacle::NEW_TENANT),
                false => Ok(settings),
            }
        }
        Some(Event::Ledger(
            ledger::Event::InvoiceDiscarded { .. } | ledger::Event::InvoiceDrafted { .. },
        )) => Ok(events.iter().collect()),
        // A correction may replace a draft invoice, and its undo replaces that draft again.
        Some(_) | None => {
            let is_draft =
                |it: &Event| matches!(it, Event::Ledger(ledger::Event::InvoiceDrafted { .. }));
            Ok(events.iter().filter(|it| !is_draft(it)).collect())
        }
    }
}

/// The reversal of one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub resource: ResourceKey,
    pub setting: Setting,
    /// The value that the change gave the setting.
    pub written: Value,
    /// The value before the change, or `None` while it is unknown.
    pub previous: Option<Value>,
    /// For a deleted rate card, the price lists that the earlier changes have shown so far.
    price_lists: BTreeMap<EffectiveDate, Value>,
}

impl Step {
    /// `at` is the time of the change.
    fn new(resource: ResourceKey, write: Write, at: UnixNano) -> Self {
        let written = match write.setting {
            Setting::Deletion(_) => Value::DeletedAt(at),
            _ => write.value,
        };
        Self {
            resource,
            setting: write.setting,
            written,
            previous: write.previous,
            price_lists: BTreeMap::new(),
        }
    }

    fn read_earlier_write(&mut self, earlier: &Write) {
        match (&self.setting, &earlier.setting) {
            (Setting::RateCard(card), Setting::Prices(other, from)) if card == other => {
                let list = self.price_lists.entry(*from);
                list.or_insert_with(|| earlier.value.clone());
            }
            (Setting::RateCard(card), Setting::RateCard(other)) if card == other => {
                self.previous = Some(self.take_rate_card());
            }
            (Setting::Prices(card, _), Setting::RateCard(other)) if card == other => {
                self.previous = Some(Value::Unset);
            }
            (own, other) if own.is_same(other) => self.previous = Some(earlier.value.clone()),
            _ => {}
        }
    }

    fn take_rate_card(&mut self) -> Value {
        let mut lists = std::mem::take(&mut self.price_lists);
        lists.retain(|_, list| *list != Value::Unset);
        Value::RateCard(lists)
    }

    fn conflicts(&self, state: &State) -> Vec<Conflict> {
        let mut conflicts = Vec::from_iter(self.setting.tenant_deletion(state));
        if self.setting.read(state) != self.written {
            conflicts.push(Conflict {
                resource: self.resource.clone(),
                setting: self.setting.clone(),
            });
        } else if self.previous == Some(Value::Unset) {
            conflicts.extend(self.setting.dependants(state));
        }
        conflicts
    }
}

/// Applies a [`Reversal`]. The other fields are the inputs that its ordinary commands need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub reversal: Reversal,
    /// Whether the caller has only the rights of a team lead.
    pub by_lead: bool,
    /// The attribute rules of the leader's configuration.
    pub configured_rules: Vec<AttributeRule>,
    /// A random value. It becomes the secret for hashes if a restored rule needs one.
    pub hash_secret: Secret,
    pub trust: Arc<TrustAnchors>,
    /// ID of this cluster, for restoring a licence that is tied to it.
    pub cluster: Option<ClusterId>,
}

rejections! {
    pub enum UndoError;

    #[error(
        "later changes conflict with undoing this one{}; undo those first, or change the settings directly",
        DisplayReasonSuffix(.later)
    )]
    Conflicts { later: String } => RejectionKind::Conflict.into_field_details("revision", "UNDO_CONFLICT"),
    #[error("this change cannot be undone. {0}")]
    Impossible(Obstacle) => RejectionKind::Conflict.into_field_details("revision", "UNDO_IMPOSSIBLE"),
}
