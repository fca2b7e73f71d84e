//! Finds the billing commands that become due as time passes. The caller supplies the current time.

use std::time::Duration;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::rules::BillingCommandHandler;
use super::{BillingPeriod, Command, LedgerError, TenantLedger, credit};
use crate::tenants::TenantStatus;
use crate::{CommandContext, CommandId, State};

/// Delay between the end of a billing month and its closing. Late reports of the month's usage count until it closes.
pub const CLOSE_AFTER: Duration = Duration::from_hours(72);
/// Time for which a draft invoice is open for review before it is finalised.
pub const FINAL_AFTER: Duration = Duration::from_hours(72);

/// Returns up to `max` billing commands that are due. The commands close periods (earliest first), draft and finalise
/// invoices, expire credits and end commitments. Run the commands and call this function again, until the list is
/// empty.
#[must_use]
pub fn due_commands(state: &State, now: UnixNano, max: usize) -> Vec<Command> {
    let mut due = Vec::new();
    for (tenant, book) in &state.ledger.books {
        let served = is_tenant_in_service(state, tenant);
        let closing = periods_to_close(book, served, now).map(|period| Command::ClosePeriod {
            tenant: tenant.clone(),
            period,
        });
        let before = due.len();
        due.extend(closing);
        let is_closing = due.len() > before;
        let old = book.invoices_in_draft();
        let old = old.filter(|(_, invoice)| invoice.drafted_at.plus(FINAL_AFTER) <= now);
        // Skip invoices that would be rejected. They would be due on every call, and starve other tenants.
        let rules = dry_run_handler(state, tenant, now);
        let old = old.filter(|(id, _)| rules.finalise_invoice(**id, None).is_ok());
        due.extend(old.map(|(id, _)| Command::FinaliseInvoice {
            tenant: tenant.clone(),
            invoice: *id,
            if_match: None,
        }));
        match next_draft_invoice_command(state, tenant, book, served, now) {
            Some(draft) => due.push(draft),
            // The invoice of a month that is being closed may still use credits and commitments, so keep them.
            None if is_closing => {}
            None => due.extend(expiry_commands(tenant, book, now)),
        }
        if due.len() >= max {
            due.truncate(max);
            break;
        }
    }
    due
}

/// Returns commands that end expired credits and commitments. Skips any that a draft invoice uses.
fn expiry_commands<'a>(
    tenant: &'a TenantId,
    book: &'a TenantLedger,
    now: UnixNano,
) -> impl Iterator<Item = Command> + 'a {
    let is_in_draft = |id| {
        book.invoices_in_draft()
            .any(|(_, invoice)| invoice.uses_credit_or_commitment(id))
    };
    let credits = book.credits.iter();
    let credits = credits.filter(move |(id, credit)| {
        credit::should_expire_credit(credit, now) && !is_in_draft(**id)
    });
    let commitments = book.commitments.iter();
    let commitments = commitments.filter(move |(id, commitment)| {
        commitment.is_unspent_or_unbilled()
            && credit::should_expire_commitment(commitment, now)
            && !is_in_draft(**id)
    });
    let credits = credits.map(|(id, _)| Command::ExpireCredit {
        tenant: tenant.clone(),
        credit: *id,
    });
    credits.chain(commitments.map(|(id, _)| Command::LapseCommitment {
        tenant: tenant.clone(),
        commitment: *id,
    }))
}

fn is_tenant_in_service(state: &State, tenant: &TenantId) -> bool {
    let known = state.tenants.get(tenant);
    known.is_none_or(|tenant| {
        matches!(
            tenant.status,
            TenantStatus::Active | TenantStatus::Suspended { .. }
        )
    })
}

/// Returns the tenant's open billing months that ended at least [`CLOSE_AFTER`] ago and have usage. Also returns the
/// latest such month without usage in which the tenant was a customer, because a minimum charge may apply.
/// `is_served` is `false` for a deleted tenant.
fn periods_to_close(
    book: &TenantLedger,
    is_served: bool,
    now: UnixNano,
) -> impl Iterator<Item = BillingPeriod> + '_ {
    let settled = now.minus(CLOSE_AFTER);
    let last = BillingPeriod::containing(settled).previous().map(|last| {
        let until = book.terms(last).and_then(|(_, terms)| terms.until);
        let ended =
            until.map(|until| BillingPeriod::containing(UnixNano(until.0.saturating_sub(1))));
        ended.map_or(last, |ended| ended.min(last))
    });
    let last = last.filter(|last| {
        may_have_minimum_charge(book, is_served, *last)
            && book.closed_through < Some(*last)
            && !book.usage.contains_key(last)
    });
    let over = book
        .open_periods()
        .filter(move |period| period.end() <= settled);
    over.chain(last)
}

/// Returns whether the tenant's billing terms apply during `period`, so that a minimum charge may be due even without
/// usage. `is_served` is `false` for a deleted tenant.
fn may_have_minimum_charge(book: &TenantLedger, is_served: bool, period: BillingPeriod) -> bool {
    let terms = book.terms(period);
    terms.is_some_and(|(_, terms)| {
        let until = terms.until;
        until.map_or(is_served, |until| until > period.start())
    })
}

/// Returns the months up to and including `through` that have billable usage or may have a minimum charge, but no
/// invoice. A voided invoice counts as an invoice, because an operator chose not to bill that month.
fn unbilled_periods(
    book: &TenantLedger,
    is_served: bool,
    through: Option<BillingPeriod>,
) -> impl Iterator<Item = BillingPeriod> {
    let agreed = book.terms.get_min().map(|(agreed, _)| *agreed);
    let periods = std::iter::successors(agreed, |period| Some(period.next()));
    let periods = periods.take_while(move |period| Some(*period) <= through);
    periods.filter(move |period| {
        let mut invoices = book.invoices.values();
        let is_used = || {
            may_have_minimum_charge(book, is_served, *period) || book.has_billable_usage(*period)
        };
        !book.is_past_retention(*period)
            && !invoices.any(|invoice| invoice.bill.period == *period)
            && is_used()
    })
}

/// Returns the tenant's past months that still need an invoice.
#[must_use]
pub fn periods_to_bill(state: &State, tenant: &TenantId, now: UnixNano) -> Vec<BillingPeriod> {
    let book = state.ledger.tenant_ledger(tenant);
    let last = BillingPeriod::containing(now).previous();
    unbilled_periods(book, is_tenant_in_service(state, tenant), last).collect()
}

/// Returns a command that drafts the invoice of the earliest closed period that needs one. Skips periods whose draft
/// would be rejected, so that they do not block later ones.
fn next_draft_invoice_command(
    state: &State,
    tenant: &TenantId,
    book: &TenantLedger,
    is_served: bool,
    now: UnixNano,
) -> Option<Command> {
    let period = unbilled_periods(book, is_served, book.closed_through).find(|period| {
        dry_run_handler(state, tenant, now)
            .draft_invoice(*period)
            .is_ok()
    })?;
    let tenant = tenant.clone();
    Some(Command::DraftInvoice { tenant, period })
}

/// Returns each closed billing month whose invoice cannot be drafted, with its tenant and the error. An operator has
/// to fix the cause, such as missing prices.
pub fn unbillable_periods(
    state: &State,
    now: UnixNano,
) -> impl Iterator<Item = (&TenantId, BillingPeriod, LedgerError)> {
    state.ledger.books.iter().flat_map(move |(tenant, book)| {
        let periods = unbilled_periods(
            book,
            is_tenant_in_service(state, tenant),
            book.closed_through,
        );
        periods.filter_map(move |period| {
            let error = dry_run_handler(state, tenant, now)
                .draft_invoice(period)
                .err()?;
            Some((tenant, period, error))
        })
    })
}

/// Returns a handler for the tenant's billing commands, for testing whether a command would be rejected at time `at`.
fn dry_run_handler<'a>(
    state: &'a State,
    tenant: &'a TenantId,
    at: UnixNano,
) -> BillingCommandHandler<'a> {
    let command = CommandId(Uuid::nil());
    BillingCommandHandler::new(state, tenant, &CommandContext { at, command })
}
