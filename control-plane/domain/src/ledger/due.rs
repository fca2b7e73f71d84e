//! What time alone brings about: pure, for whoever watches the clock.

use std::time::Duration;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::rules::BookRules;
use super::{Book, Command, Period, Rejection, credit};
use crate::tenants::Standing;
use crate::{CommandId, Facts, State};

/// How long after its end a period is closed, so that what is on its way still counts in it.
pub const CLOSE_AFTER: Duration = Duration::from_hours(72);
/// How long a draft stands before it is made final, so that somebody can look at it.
pub const FINAL_AFTER: Duration = Duration::from_hours(72);

/// The commands that are due, at most `most`: periods to close, earliest first, invoices to draft and to make final,
/// credits to take back and commitments to end. Asking again once they are carried out brings the next; none are due
/// when all is done.
#[must_use]
pub fn due(state: &State, now: UnixNano, most: usize) -> Vec<Command> {
    let mut due = Vec::new();
    for (tenant, book) in &state.ledger.books {
        let served = is_served(state, tenant);
        let closing = closing(book, served, now).map(|period| Command::ClosePeriod {
            tenant: tenant.clone(),
            period,
        });
        let before = due.len();
        due.extend(closing);
        let is_closing = due.len() > before;
        let old = book.drafts();
        let old = old.filter(|(_, invoice)| invoice.drafted_at.plus(FINAL_AFTER) <= now);
        // What is refused would be due again and again, before everybody else's.
        let rules = rules_at(state, tenant, now);
        let old = old.filter(|(id, _)| rules.finalise_invoice(**id, None).is_ok());
        due.extend(old.map(|(id, _)| Command::FinaliseInvoice {
            tenant: tenant.clone(),
            invoice: *id,
            if_match: None,
        }));
        match drafting(state, tenant, book, served, now) {
            Some(draft) => due.push(draft),
            // The invoice of a month that is being closed may still use them.
            None if is_closing => {}
            None => due.extend(lapsed(tenant, book, now)),
        }
        if due.len() >= most {
            due.truncate(most);
            break;
        }
    }
    due
}

/// Credits and commitments that are over, and that no draft holds.
fn lapsed<'a>(
    tenant: &'a TenantId,
    book: &'a Book,
    now: UnixNano,
) -> impl Iterator<Item = Command> + 'a {
    let held = |id| book.drafts().any(|(_, invoice)| invoice.holds(id));
    let credits = book.credits.iter();
    let credits = credits.filter(move |(id, credit)| credit::lapsed(credit, now) && !held(**id));
    let commitments = book.commitments.iter();
    let commitments = commitments.filter(move |(id, commitment)| {
        commitment.is_open() && credit::over(commitment, now) && !held(**id)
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

fn is_served(state: &State, tenant: &TenantId) -> bool {
    let known = state.tenants.get(tenant);
    known.is_none_or(|tenant| {
        matches!(
            tenant.standing,
            Standing::Active | Standing::Suspended { .. }
        )
    })
}

/// Periods that are over: those with usage, and the last one of a tenant that owes a minimum even without.
fn closing(book: &Book, is_served: bool, now: UnixNano) -> impl Iterator<Item = Period> + '_ {
    let settled = now.minus(CLOSE_AFTER);
    let last = Period::of(settled).previous().map(|last| {
        let until = book.terms(last).and_then(|(_, terms)| terms.until);
        let ended = until.map(|until| Period::of(UnixNano(until.0.saturating_sub(1))));
        ended.map_or(last, |ended| ended.min(last))
    });
    let last = last.filter(|last| {
        is_owed(book, is_served, *last)
            && book.closed_through < Some(*last)
            && !book.usage.contains_key(last)
    });
    let over = book
        .open_periods()
        .filter(move |period| period.end() <= settled);
    over.chain(last)
}

/// Whether a period may cost something though nothing was used in it.
fn is_owed(book: &Book, is_served: bool, period: Period) -> bool {
    let terms = book.terms(period);
    terms.is_some_and(|(_, terms)| {
        let until = terms.until;
        until.map_or(is_served, |until| until > period.start())
    })
}

/// The periods through one of them, since terms hold, that cost something and have no invoice. One that was voided is one: somebody
/// did not want it.
fn unbilled(book: &Book, is_served: bool, through: Option<Period>) -> impl Iterator<Item = Period> {
    let agreed = book.terms.get_min().map(|(agreed, _)| *agreed);
    let periods = std::iter::successors(agreed, |period| Some(period.next()));
    let periods = periods.take_while(move |period| Some(*period) <= through);
    periods.filter(move |period| {
        let mut invoices = book.invoices.values();
        let is_used = || book.usage.contains_key(period) || is_owed(book, is_served, *period);
        !book.is_bygone(*period)
            && !invoices.any(|invoice| invoice.bill.period == *period)
            && is_used()
    })
}

/// The months of a tenant that are over and have no invoice yet: each gets one.
#[must_use]
pub fn to_bill(state: &State, tenant: &TenantId, now: UnixNano) -> Vec<Period> {
    let book = state.ledger.book(tenant);
    let last = Period::of(now).previous();
    unbilled(book, is_served(state, tenant), last).collect()
}

/// The first invoice that can be drafted: one that cannot does not hold up those after it.
fn drafting(
    state: &State,
    tenant: &TenantId,
    book: &Book,
    is_served: bool,
    now: UnixNano,
) -> Option<Command> {
    let period = unbilled(book, is_served, book.closed_through)
        .find(|period| rules_at(state, tenant, now).draft_invoice(*period).is_ok())?;
    let tenant = tenant.clone();
    Some(Command::DraftInvoice { tenant, period })
}

/// Closed periods that should have an invoice and cannot: whose they are, and why. Somebody has to do something about them.
pub fn refused(
    state: &State,
    now: UnixNano,
) -> impl Iterator<Item = (&TenantId, Period, Rejection)> {
    state.ledger.books.iter().flat_map(move |(tenant, book)| {
        let periods = unbilled(book, is_served(state, tenant), book.closed_through);
        periods.filter_map(move |period| {
            let refused = rules_at(state, tenant, now).draft_invoice(period).err()?;
            Some((tenant, period, refused))
        })
    })
}

/// As if something were asked now, to see whether it would be refused.
fn rules_at<'a>(state: &'a State, tenant: &'a TenantId, at: UnixNano) -> BookRules<'a> {
    let command = CommandId(Uuid::nil());
    BookRules::new(state, tenant, &Facts { at, command })
}
