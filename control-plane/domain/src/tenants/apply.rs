//! Applies tenant events to the state.

use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};

use super::{Event, PurgeProgress, Tenant, TenantStatus};
use crate::State;

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    if let Event::Created {
        tenant,
        display_name,
    } = event
    {
        let created = Tenant {
            display_name: display_name.clone(),
            created_at: at,
            version,
            ..Tenant::blank()
        };
        state.tenants.insert(tenant.clone(), Arc::new(created));
        return;
    }
    update_tenant(state, event.tenant(), version, |found| match event {
        Event::Created { .. } => {}
        Event::Renamed { display_name, .. } => found.display_name.clone_from(display_name),
        Event::Suspended { reason, .. } => {
            let reason = reason.clone();
            found.status = TenantStatus::Suspended { reason };
        }
        Event::Resumed { .. } | Event::Undeleted { .. } => found.status = TenantStatus::Active,
        Event::Deleted { .. } => {
            let suspension = match &found.status {
                TenantStatus::Suspended { reason } => Some(reason.clone()),
                TenantStatus::Active | TenantStatus::Deleting(_) | TenantStatus::Deleted => None,
            };
            found.status = TenantStatus::Deleting(PurgeProgress {
                deleted_at: at,
                suspension,
                ..PurgeProgress::default()
            });
        }
        Event::LabelSet { key, value, .. } => {
            found.labels.insert(key.clone(), value.clone());
        }
        Event::LabelCleared { key, .. } => {
            found.labels.remove(key);
        }
        Event::FieldSet { value, .. } => value.write(found),
        Event::PurgeProgressed { blocks, bytes, .. } => {
            if let TenantStatus::Deleting(purge) = &mut found.status {
                purge.blocks = purge.blocks.saturating_add(*blocks);
                purge.bytes = purge.bytes.saturating_add(*bytes);
                purge.last_failure.clear();
            }
        }
        Event::PurgeFailed { reason, .. } => {
            if let TenantStatus::Deleting(purge) = &mut found.status {
                purge.last_failure.clone_from(reason);
            }
        }
        Event::SuspensionConfirmed { suspension, .. } => {
            if let TenantStatus::Deleting(purge) = &mut found.status {
                purge.suspension.clone_from(suspension);
            }
        }
        Event::Purged { .. } => {
            *found = Tenant {
                status: TenantStatus::Deleted,
                created_at: found.created_at,
                ..Tenant::blank()
            };
        }
    });
}

fn update_tenant(
    state: &mut State,
    tenant: &TenantId,
    version: Revision,
    update: impl FnOnce(&mut Tenant),
) {
    if let Some(found) = state.tenants.get_mut(tenant) {
        let found = Arc::make_mut(found);
        update(found);
        found.version = version;
    }
}
