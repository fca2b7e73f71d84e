//! The state of all rule groups. The one process that evaluates rules (the active ruler) writes the state, and other
//! processes keep copies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard};
use takt_model::{RuleGroups, TenantId, UnixNano};
use tokio::time::Instant;

use crate::alert::AlertNotification;
use crate::deliver::{Outbox, StoredReceipt};
use crate::group::RuleGroupState;
use crate::removal::Removal;
use crate::snapshot::{RuleStateSnapshot, RuleStateVersion, StoredNotification};

/// How long a process serves its copy of the rule state after its last contact with a ruler. This is long enough for a
/// failover.
const COPY_VALID_FOR: Duration = Duration::from_secs(120);

/// A group's tenant, and its name with its namespace.
pub type RuleGroupKey = (TenantId, String);

/// The state of all groups after their latest evaluation. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct RuleStateStore(Arc<RwLock<RuleStoreContents>>);

#[derive(Debug, Clone, Default)]
pub(crate) struct RuleStoreContents {
    pub(crate) groups: BTreeMap<RuleGroupKey, Arc<RuleGroupEntry>>,
    pub(crate) version: RuleStateVersion,
    /// Whether this process is the active ruler, which evaluates the groups and updates their state.
    pub(crate) is_active: bool,
    /// The last time at which this state was known to be up to date, by the clock of the ruler that wrote it.
    pub(crate) current_at: UnixNano,
    /// When this process last received a snapshot from the active ruler, or was the active ruler itself.
    confirmed: Option<Instant>,
    is_expected: bool,
    /// The resolutions that their receivers have not accepted yet, and the notifications that wait
    /// before them.
    pub(crate) resolutions: Arc<Vec<StoredNotification>>,
    /// The notifications that each webhook has accepted recently, by the name of its outbox.
    pub(crate) receipts: Arc<BTreeMap<String, Vec<StoredReceipt>>>,
    /// The value of `RuleStateVersion::revision` when `resolutions` or `receipts` last changed.
    pub(crate) resolutions_revision: u64,
    /// The outboxes of this process's ruler, from which `resolutions` is updated. Empty while the
    /// state is a copy.
    outboxes: Vec<Outbox>,
}

impl RuleStoreContents {
    fn tenant_groups<'a>(
        &'a self,
        tenant: &'a TenantId,
    ) -> impl Iterator<Item = &'a Arc<RuleGroupEntry>> {
        self.groups
            .range((tenant.clone(), String::new())..)
            .take_while(move |((owner, _), _)| owner == tenant)
            .map(|(_, entry)| entry)
    }

    /// Removes the resolutions of alerts that some rule of `tenant` still fires. Receivers identify
    /// an alert by its labels, so only the last rule that fires it may resolve it.
    pub(crate) fn remove_early_resolutions(
        &self,
        tenant: &TenantId,
        notifications: &mut Vec<AlertNotification>,
    ) {
        notifications.retain(|it| {
            !it.is_resolved
                || !self
                    .tenant_groups(tenant)
                    .any(|entry| entry.group.fires(&it.labels))
        });
    }

    /// Copies the waiting resolutions and the receipts from the outboxes.
    fn save_outboxes(&mut self, now: UnixNano) {
        let webhooks = self.outboxes.iter().filter(|outbox| outbox.is_webhook());
        let receipts = webhooks.map(|outbox| (outbox.name().to_owned(), outbox.receipts(now)));
        self.receipts = Arc::new(receipts.collect());

        let mut resolutions = Vec::new();
        for outbox in &self.outboxes {
            for (tenant, notification) in outbox.resolutions() {
                resolutions.push(StoredNotification::new(outbox.name(), tenant, notification));
            }
        }
        self.resolutions = Arc::new(resolutions);
        self.version.revision += 1;
        self.resolutions_revision = self.version.revision;
    }
}

/// A group that is being updated, with read access to the rest of the locked store.
#[derive(Debug)]
pub(crate) struct GroupUpdate<'a> {
    contents: &'a mut RuleStoreContents,
    key: &'a RuleGroupKey,
}

impl GroupUpdate<'_> {
    pub(crate) fn group(&mut self) -> &mut RuleGroupState {
        let entry = self.contents.groups.get_mut(self.key);
        let entry = entry.expect("a group cannot be removed while the store is locked");
        &mut Arc::make_mut(entry).group
    }

    pub(crate) fn contents(&self) -> &RuleStoreContents {
        self.contents
    }
}

/// One group with its state.
#[derive(Debug, Clone)]
pub struct RuleGroupEntry {
    pub group: RuleGroupState,
    pub interval: Duration,
    /// The definitions of all rule groups of the tenant. A snapshot takes this group's definition from the serialized
    /// list, because only the whole list can be serialized.
    pub(crate) definitions: RuleGroups,
    /// The value of the store's change counter, `RuleStateVersion::revision`, when this group last changed.
    pub(crate) revision: u64,
}

/// Whether this process has rule state that is recent enough to serve through the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleStateAvailability {
    Current,
    /// Some process has the ruler enabled, but this process has had no recent contact with the active ruler.
    Unavailable,
    /// No process is known to have the ruler enabled.
    Disabled,
}

impl RuleStateStore {
    /// Returns the groups of a tenant, sorted by name.
    #[must_use]
    pub fn tenant_groups(&self, tenant: &TenantId) -> Vec<Arc<RuleGroupEntry>> {
        self.0.read().tenant_groups(tenant).cloned().collect()
    }

    /// Whether this process's ruler is evaluating the groups.
    #[must_use]
    pub fn is_local_ruler_active(&self) -> bool {
        self.0.read().is_active
    }

    #[must_use]
    pub fn availability(&self) -> RuleStateAvailability {
        let all = self.0.read();
        let is_recent = |at: Instant| at.elapsed() < COPY_VALID_FOR;
        if all.is_active || all.confirmed.is_some_and(is_recent) {
            RuleStateAvailability::Current
        } else if all.is_expected {
            RuleStateAvailability::Unavailable
        } else {
            RuleStateAvailability::Disabled
        }
    }

    /// Records that some process has the ruler enabled.
    pub fn mark_ruler_enabled(&self) {
        self.0.write().is_expected = true;
    }

    #[must_use]
    pub fn version(&self) -> RuleStateVersion {
        self.0.read().version
    }

    /// Returns a snapshot for a receiver whose copy is at version `known`. The snapshot omits the state of groups that
    /// have not changed since that version.
    #[must_use]
    pub fn snapshot(&self, known: RuleStateVersion, now: UnixNano) -> RuleStateSnapshot {
        let mut all = self.0.write();
        let mut have_outboxes_changed = false;
        for outbox in &all.outboxes {
            have_outboxes_changed |= outbox.take_unsaved_changes();
        }
        if have_outboxes_changed {
            all.save_outboxes(now);
        }
        let mut contents = all.clone();
        drop(all);

        if contents.is_active {
            contents.current_at = now;
        }
        RuleStateSnapshot::new(&contents, known)
    }

    /// Replaces the stored state with `snapshot`, and returns whether it did. The snapshot is ignored if this process's
    /// ruler is active or the stored state is newer.
    pub fn apply_snapshot(&self, mut snapshot: RuleStateSnapshot) -> bool {
        let mut all = self.0.write();
        let (version, current_at) = (snapshot.version, UnixNano(snapshot.current_at));
        let is_same_term = version.term == all.version.term;
        let is_live = snapshot.is_active;
        let is_newer = match is_live {
            true => !is_same_term || version.revision >= all.version.revision,
            false => current_at > all.current_at,
        };
        if all.is_active || !is_newer {
            return false;
        }
        let resolutions = snapshot.resolutions.take();
        let receipts = snapshot.receipts.take();
        let Some(groups) = snapshot.into_groups(&all) else {
            return false;
        };
        (all.groups, all.version, all.current_at) = (groups, version, current_at);
        if resolutions.is_some() || !is_same_term {
            all.resolutions = Arc::new(resolutions.unwrap_or_default());
            all.receipts = Arc::new(receipts.unwrap_or_default());
            all.resolutions_revision = version.revision;
        }
        // Another ruler delivers now. A late notification from this one could undo a newer one.
        for outbox in all.outboxes.drain(..) {
            outbox.clear();
        }
        if is_live {
            (all.confirmed, all.is_expected) = (Some(Instant::now()), true);
        }
        true
    }

    /// Makes this process's ruler the writer of the state. `keep` receives each existing group and the age of the
    /// state, and returns whether to keep the group. Returns the groups that were not kept.
    pub(crate) fn activate_local_ruler(
        &self,
        now: UnixNano,
        mut keep: impl FnMut(&RuleGroupKey, &RuleGroupEntry, Duration) -> bool,
    ) -> Vec<(RuleGroupKey, Arc<RuleGroupEntry>)> {
        let mut all = self.0.write();
        let age = now.since(all.current_at);
        let mut discarded = Vec::new();
        all.groups.retain(|key, entry| {
            let is_kept = keep(key, entry, age);
            if !is_kept {
                discarded.push((key.clone(), Arc::clone(entry)));
            }
            is_kept
        });
        all.version.term = now.0;
        all.is_active = true;
        discarded
    }

    /// Hands the resolutions and receipts that the previous ruler left to `outboxes`, and saves theirs from now
    /// on. Those for a receiver that is no longer configured are dropped.
    pub(crate) fn attach_outboxes(&self, outboxes: &[Outbox], now: UnixNano) {
        let mut all = self.0.write();
        if !all.outboxes.is_empty() {
            // The previous ruler was this process, so the outboxes still have them.
            return;
        }
        for outbox in outboxes {
            if let Some(receipts) = all.receipts.get(outbox.name()) {
                outbox.restore_receipts(receipts, now);
            }
        }
        for stored in all.resolutions.iter() {
            if let Some(outbox) = outboxes.iter().find(|it| it.name() == stored.receiver) {
                let _counted_as_lost = outbox.push(&stored.tenant, &[stored.to_notification()]);
            }
        }
        all.outboxes = outboxes.to_vec();
        all.save_outboxes(now);
    }

    pub(crate) fn deactivate_local_ruler(&self, current_at: UnixNano) {
        let mut all = self.0.write();
        (all.is_active, all.current_at) = (false, current_at);
        all.confirmed = Some(Instant::now());
    }

    pub(crate) fn get(&self, key: &RuleGroupKey) -> Option<Arc<RuleGroupEntry>> {
        self.0.read().groups.get(key).cloned()
    }

    /// Locks the store for reading. During an update, use [`GroupUpdate::contents`] instead.
    pub(crate) fn contents(&self) -> RwLockReadGuard<'_, RuleStoreContents> {
        self.0.read()
    }

    pub(crate) fn put(
        &self,
        key: RuleGroupKey,
        group: RuleGroupState,
        definitions: RuleGroups,
        interval: Duration,
    ) {
        let mut all = self.0.write();
        all.version.revision += 1;
        let group_entry = RuleGroupEntry {
            group,
            interval,
            definitions,
            revision: all.version.revision,
        };
        all.groups.insert(key, Arc::new(group_entry));
    }

    /// Changes a group in one step, so that readers never see half of an evaluation.
    pub(crate) fn update<T>(
        &self,
        key: &RuleGroupKey,
        change: impl FnOnce(&mut RuleGroupState) -> T,
    ) -> Option<T> {
        self.update_with_contents(key, |update| change(update.group()))
    }

    /// Changes a group in one step, and lets `change` read the other groups.
    pub(crate) fn update_with_contents<T>(
        &self,
        key: &RuleGroupKey,
        change: impl FnOnce(&mut GroupUpdate<'_>) -> T,
    ) -> Option<T> {
        let all = &mut *self.0.write();
        let shown = Arc::make_mut(all.groups.get_mut(key)?);
        all.version.revision += 1;
        shown.revision = all.version.revision;
        Some(change(&mut GroupUpdate { contents: all, key }))
    }

    /// Applies a removal to all groups and waiting notifications. It can take long, so call it on a
    /// blocking thread.
    pub(crate) fn apply_removal(&self, removal: &Removal<'_>, now: UnixNano) {
        let keys = Vec::from_iter(self.0.read().groups.keys().cloned());
        for key in keys.iter().filter(|(tenant, _)| removal.applies_to(tenant)) {
            let all = &mut *self.0.write();
            let Some(entry) = all.groups.get_mut(key) else {
                continue;
            };
            let entry = Arc::make_mut(entry);
            // A copy keeps the revisions of the active ruler, from which it gets the next changes.
            if removal.apply_to_group(&key.0, entry) && all.is_active {
                all.version.revision += 1;
                entry.revision = all.version.revision;
            }
        }

        let all = &mut *self.0.write();
        let keep = |tenant: &TenantId, notification: &mut AlertNotification| {
            if !removal.applies_to(tenant) {
                return true;
            }
            let groups = Vec::from_iter(all.tenant_groups(tenant).cloned());
            !removal.drops(tenant, &groups, notification)
        };
        let mut resolutions = Vec::new();
        for stored in all.resolutions.iter() {
            let (tenant, mut notification) = (stored.tenant.clone(), stored.to_notification());
            if keep(&tenant, &mut notification) {
                resolutions.push(StoredNotification::new(
                    &stored.receiver,
                    tenant,
                    notification,
                ));
            }
        }
        for outbox in &all.outboxes {
            outbox.retain(keep);
        }

        all.resolutions = Arc::new(resolutions);
        if all.is_active && !all.outboxes.is_empty() {
            all.save_outboxes(now);
        }
    }

    pub(crate) fn remove(&self, key: &RuleGroupKey) {
        self.0.write().groups.remove(key);
    }
}
