//! Validates tenant commands and turns them into events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use takt_model::{Revision, TenantId};

use super::{
    Command, Event, MAX_DISPLAY_NAME_BYTES, MAX_GRACE_PERIOD, MAX_LABEL_KEY_BYTES,
    MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_REASON_BYTES, PurgeReport, Tenant, TenantError,
    TenantFieldChanges, TenantStatus,
};
use crate::decide::wrap_events;
use crate::precondition::{check_version, find_non_deleted_tenant, find_tenant};
use crate::{
    CommandContext, DecideResult, OverrideLayer, State, decisions, jobs, ledger, licences,
    overrides, policies, rules,
};

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<crate::Event> {
    let events = match command {
        Command::Create { tenant, profile } => {
            let events = create_tenant(state, tenant, profile)?;
            licences::check_allowed(state, facts.at, licences::LicensedAction::CreateTenant)?;
            events
        }
        Command::Update {
            tenant,
            change,
            clear_labels,
            if_match,
        } => {
            let found = find_non_deleted_tenant(state, tenant, *if_match)?;
            update_tenant(found, tenant, change, clear_labels)?
        }
        Command::Suspend {
            tenant,
            reason,
            if_match,
        } => suspend(
            find_non_deleted_tenant(state, tenant, *if_match)?,
            tenant,
            reason,
        )?,
        Command::Resume { tenant, if_match } => {
            resume(find_non_deleted_tenant(state, tenant, *if_match)?, tenant)
        }
        Command::Delete {
            tenant,
            grace_period,
            if_match,
        } => {
            find_non_deleted_tenant(state, tenant, *if_match)?;
            return delete(state, tenant, *grace_period, facts);
        }
        Command::Undelete { tenant, if_match } => return undelete(state, tenant, *if_match, facts),
        Command::RecordPurge { tenant, step } => {
            let events = record_purge_progress(state, tenant, step)?;
            let gone = matches!(events[..], [Event::Purged { .. }]);
            // Clear the settings only after the purge. Until then the deletion may be cancelled, and the tenant's
            // limits are needed to retain its blocks.
            let mut all = match gone {
                true => tenant_cleanup_events(state, tenant),
                false => Vec::new(),
            };
            all.extend(wrap_events(events));
            return Ok(all);
        }
    };
    Ok(wrap_events(events))
}

/// Returns the events that clear a purged tenant's overrides, rules, sampling policies and decision segments.
fn tenant_cleanup_events(state: &State, tenant: &TenantId) -> Vec<crate::Event> {
    let [_, own @ ..] = OverrideLayer::for_tenant(tenant);
    let cleared = own.map(|layer| overrides::clear_all(state, &layer));
    let mut events = wrap_events(cleared.concat());
    events.extend(rules::tenant_cleanup_events(state, tenant));
    events.extend(policies::tenant_cleanup_event(state, tenant));
    events.extend(decisions::tenant_cleanup_event(state, tenant));
    events
}

fn create_tenant(
    state: &State,
    tenant: &TenantId,
    profile: &TenantFieldChanges,
) -> DecideResult<Event> {
    match state.tenants.get(tenant).map(|found| &found.status) {
        Some(TenantStatus::Deleting(_) | TenantStatus::Deleted) => {
            return Err(crate::CommandError::TenantDeleted(tenant.clone()));
        }
        Some(TenantStatus::Active | TenantStatus::Suspended { .. }) => {
            return Err(TenantError::Exists(tenant.clone()).into());
        }
        None if tenant.is_wildcard() => return Err(TenantError::WildcardId.into()),
        None => {}
    }
    let blank = Tenant::blank();
    let display_name = check_display_name(profile.display_name.as_deref().unwrap_or_default())?;
    let mut events = vec![Event::Created {
        tenant: tenant.clone(),
        display_name,
    }];
    let rest = TenantFieldChanges {
        display_name: None,
        ..profile.clone()
    };
    events.extend(update_tenant(&blank, tenant, &rest, &BTreeSet::new())?);
    Ok(events)
}

fn update_tenant(
    found: &Tenant,
    tenant: &TenantId,
    change: &TenantFieldChanges,
    clear_labels: &BTreeSet<String>,
) -> Result<Vec<Event>, TenantError> {
    let mut events = Vec::new();
    if let Some(display_name) = &change.display_name {
        let display_name = check_display_name(display_name)?;
        if found.display_name != display_name {
            let tenant = tenant.clone();
            events.push(Event::Renamed {
                tenant,
                display_name,
            });
        }
    }
    events.extend(update_labels(found, tenant, &change.labels, clear_labels)?);
    for value in change.values() {
        value.check()?;
        if value.field().read(found) != value {
            let tenant = tenant.clone();
            events.push(Event::FieldSet { tenant, value });
        }
    }
    match (change.suspended, &found.status) {
        (Some(true), TenantStatus::Active) => events.extend(suspend(found, tenant, "")?),
        (Some(false), _) => events.extend(resume(found, tenant)),
        (Some(true), _) | (None, _) => {}
    }
    Ok(events)
}

fn update_labels(
    found: &Tenant,
    tenant: &TenantId,
    set: &BTreeMap<String, String>,
    clear: &BTreeSet<String>,
) -> Result<Vec<Event>, TenantError> {
    if let Some(key) = clear.iter().find(|key| set.contains_key(*key)) {
        return Err(TenantError::LabelAmbiguous(key.clone()));
    }
    let mut after: BTreeSet<&String> = found.labels.keys().collect();
    let mut events = Vec::new();
    for (key, value) in set {
        check_label(key, value)?;
        after.insert(key);
        if found.labels.get(key) != Some(value) {
            events.push(Event::LabelSet {
                tenant: tenant.clone(),
                key: key.clone(),
                value: value.clone(),
            });
        }
    }
    for key in clear {
        if after.remove(key) {
            let (tenant, key) = (tenant.clone(), key.clone());
            events.push(Event::LabelCleared { tenant, key });
        }
    }
    if after.len() > MAX_LABELS {
        return Err(TenantError::TooManyLabels(after.len()));
    }
    Ok(events)
}

fn suspend(found: &Tenant, tenant: &TenantId, reason: &str) -> Result<Vec<Event>, TenantError> {
    let reason = check_reason(reason)?;
    let target = TenantStatus::Suspended {
        reason: reason.clone(),
    };
    if found.status == target {
        return Ok(Vec::new());
    }
    let tenant = tenant.clone();
    Ok(vec![Event::Suspended { tenant, reason }])
}

fn resume(found: &Tenant, tenant: &TenantId) -> Vec<Event> {
    if found.status == TenantStatus::Active {
        return Vec::new();
    }
    let tenant = tenant.clone();
    vec![Event::Resumed { tenant }]
}

fn delete(
    state: &State,
    tenant: &TenantId,
    grace_period: Duration,
    facts: &CommandContext,
) -> DecideResult<crate::Event> {
    if grace_period > MAX_GRACE_PERIOD {
        return Err(TenantError::GracePeriodTooLong.into());
    }

    let deleted = Event::Deleted {
        tenant: tenant.clone(),
    };
    let mut events = vec![deleted.into()];
    events.extend(ledger::update_billing_end_date(state, tenant, None, facts));
    // The job of an earlier, cancelled deletion would start at the wrong time.
    events.extend(wrap_events(jobs::cancel_purge(state, tenant)));
    if !grace_period.is_zero() {
        events.push(jobs::schedule_purge(state, tenant, grace_period, facts)?.into());
    }
    Ok(events)
}

fn undelete(
    state: &State,
    tenant: &TenantId,
    if_match: Option<Revision>,
    facts: &CommandContext,
) -> DecideResult<crate::Event> {
    let found = find_tenant(state, tenant)?;
    check_version(if_match, found.version)?;
    let purge = match &found.status {
        TenantStatus::Active | TenantStatus::Suspended { .. } => return Ok(Vec::new()),
        TenantStatus::Deleting(purge) if purge.blocks == 0 => purge,
        TenantStatus::Deleting(_) | TenantStatus::Deleted => {
            return Err(TenantError::PurgeBegan(tenant.clone()).into());
        }
    };

    // `Undeleted` makes the tenant active in every release, so a suspension needs its own event.
    let undeleted = Event::Undeleted {
        tenant: tenant.clone(),
    };
    let suspended = purge.suspension.clone().map(|reason| Event::Suspended {
        tenant: tenant.clone(),
        reason,
    });
    let mut events = vec![undeleted.into()];
    events.extend(suspended.map(Into::into));

    let deleted_at = Some(purge.deleted_at);
    events.extend(ledger::update_billing_end_date(
        state, tenant, deleted_at, facts,
    ));
    events.extend(wrap_events(jobs::cancel_purge(state, tenant)));
    Ok(events)
}

/// Returns events that make all replicas agree on the suspension of each tenant that is being
/// deleted. A replica lacks it if a release before 0.3.0 wrote its snapshot.
pub(crate) fn confirm_suspensions(state: &State) -> impl Iterator<Item = Event> {
    state.tenants.iter().filter_map(|(tenant, found)| {
        let TenantStatus::Deleting(purge) = &found.status else {
            return None;
        };
        Some(Event::SuspensionConfirmed {
            tenant: tenant.clone(),
            suspension: purge.suspension.clone(),
        })
    })
}

fn record_purge_progress(
    state: &State,
    tenant: &TenantId,
    step: &PurgeReport,
) -> DecideResult<Event> {
    let found = find_tenant(state, tenant)?;
    let tenant = tenant.clone();
    // The report comes from a worker that still runs the job of an earlier, cancelled deletion.
    if state.jobs.scheduled_purge_time(&tenant).is_some() {
        return Err(TenantError::InGracePeriod(tenant).into());
    }
    match (&found.status, step) {
        (TenantStatus::Deleted, PurgeReport::Finished) => Ok(Vec::new()),
        (
            TenantStatus::Deleting(_),
            PurgeReport::Progressed {
                blocks: 0,
                bytes: 0,
            },
        ) => Ok(Vec::new()),
        (TenantStatus::Deleting(_), PurgeReport::Progressed { blocks, bytes }) => {
            Ok(vec![Event::PurgeProgressed {
                tenant,
                blocks: *blocks,
                bytes: *bytes,
            }])
        }
        (TenantStatus::Deleting(_), PurgeReport::Failed { reason }) => {
            let reason = check_reason(reason)?;
            Ok(vec![Event::PurgeFailed { tenant, reason }])
        }
        (TenantStatus::Deleting(_), PurgeReport::Finished) => Ok(vec![Event::Purged { tenant }]),
        (TenantStatus::Active | TenantStatus::Suspended { .. } | TenantStatus::Deleted, _) => {
            Err(TenantError::NotDeleting(tenant).into())
        }
    }
}

fn check_display_name(display_name: &str) -> Result<String, TenantError> {
    if display_name.len() > MAX_DISPLAY_NAME_BYTES {
        return Err(TenantError::DisplayNameTooLong(display_name.len()));
    }
    Ok(display_name.to_owned())
}

fn check_reason(reason: &str) -> Result<String, TenantError> {
    if reason.len() > MAX_REASON_BYTES {
        return Err(TenantError::ReasonTooLong(reason.len()));
    }
    Ok(reason.to_owned())
}

fn check_label(key: &str, value: &str) -> Result<(), TenantError> {
    let legal = |letter: char| letter.is_ascii_alphanumeric() || "_-./".contains(letter);
    let begins = key
        .chars()
        .next()
        .is_some_and(|first| first.is_ascii_alphabetic());
    if !begins || key.len() > MAX_LABEL_KEY_BYTES || !key.chars().all(legal) {
        let key: String = key.chars().take(MAX_LABEL_KEY_BYTES).collect();
        return Err(TenantError::LabelKey(key));
    }
    if value.len() > MAX_LABEL_VALUE_BYTES {
        let (key, bytes) = (key.to_owned(), value.len());
        return Err(TenantError::LabelValue { key, bytes });
    }
    Ok(())
}
