//! Replaces the discarded drafts that the leader would not draft again.
//!
//! A correction discards the affected drafts, and the leader then drafts every month without an invoice. A voided
//! invoice counts as one, so the draft that followed it must be replaced by the correction itself.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use takt_model::TenantId;
use uuid::Uuid;

use super::invoice::InvoiceStatus;
use super::rules::BillingCommandHandler;
use super::{BillingPeriod, Event, apply_event};
use crate::{CommandContext, State};

/// Appends a new draft for each one that `events` discard, for the tenants that need it.
pub(super) fn with_replacement_drafts(
    state: &State,
    mut events: Vec<Event>,
    facts: &CommandContext,
) -> Vec<Event> {
    let drafts = drafts_to_replace(state, &events);
    if drafts.is_empty() {
        return events;
    }

    let mut after = state.clone();
    for event in &events {
        apply_event(&mut after, event, facts.at, state.revision);
    }
    for (tenant, period, discarded) in drafts {
        let handler = BillingCommandHandler {
            id: replacement_id(facts.command.0, discarded),
            ..BillingCommandHandler::new(&after, &tenant, facts)
        };
        // The correction may have removed the month's terms. The Attention page then lists the voided invoice.
        let Ok(drafted) = handler.draft_invoice(period) else {
            continue;
        };
        for event in &drafted {
            apply_event(&mut after, event, facts.at, state.revision);
        }
        events.extend(drafted);
    }
    events
}

/// Returns the discarded drafts of the tenants that have a voided invoice for one of those months. They include the
/// tenant's other months, because credits must go to the earliest month first.
fn drafts_to_replace(state: &State, events: &[Event]) -> BTreeSet<(TenantId, BillingPeriod, Uuid)> {
    let mut drafts = BTreeSet::new();
    let mut tenants = BTreeSet::new();
    for event in events {
        let Event::InvoiceDiscarded { tenant, invoice } = event else {
            continue;
        };
        let invoices = &state.ledger.tenant_ledger(tenant).invoices;
        let found = invoices.get(invoice);
        let Some(draft) = found.filter(|it| it.status == InvoiceStatus::Draft) else {
            continue;
        };

        let period = draft.bill.period;
        drafts.insert((tenant.clone(), period, *invoice));
        let mut all = invoices.values();
        if all.any(|it| it.bill.period == period && it.status == InvoiceStatus::Void) {
            tenants.insert(tenant);
        }
    }
    drafts.retain(|(tenant, ..)| tenants.contains(tenant));
    drafts
}

/// Returns an ID that differs for each draft of one command. It keeps the time and the version of the command's ID.
fn replacement_id(command: Uuid, discarded: Uuid) -> Uuid {
    let digest = Sha256::digest([*command.as_bytes(), *discarded.as_bytes()].concat());
    let mut bytes = command.into_bytes();
    bytes[10..].copy_from_slice(&digest[..6]);
    Uuid::from_bytes(bytes)
}
