//! Validates ledger commands and turns them into events.

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::book::known;
use super::{
    Account, Book, Command, Entry, Event, MAX_AMOUNT, MAX_RETIRED, Period, Rejection, Source,
    agreed, chain, invoice, journal, usage,
};
use crate::{Decided, Facts, State};

#[expect(clippy::too_many_lines, reason = "one arm per command")]
pub(crate) fn decide(state: &State, command: &Command, facts: &Facts) -> Decided<Event> {
    let of = |tenant| BookRules::new(state, tenant, facts);
    Ok(match command {
        Command::PostUsage {
            source,
            epoch,
            ranges,
        } => usage::post(state, source, *epoch, ranges, facts.at)?,
        Command::RetireSource { source, epoch } => retire(state, source, *epoch)?,
        Command::ClosePeriod { tenant, period } => of(tenant).close_period(*period)?,
        Command::PutPrices {
            card,
            currency,
            from,
            list,
            if_match,
        } => agreed::put_prices(state, card, (*currency, *from), list, *if_match, facts)?,
        Command::DeleteCard { card, if_match } => agreed::delete_card(state, card, *if_match)?,
        Command::SetTerms {
            tenant,
            from,
            terms,
            if_match,
        } => of(tenant).set_terms(*from, terms, *if_match)?,
        Command::GrantCredit { tenant, grant } => of(tenant).grant_credit(grant)?,
        Command::VoidCredit {
            tenant,
            credit,
            reason,
            if_match,
        } => of(tenant).void_credit(*credit, reason, *if_match)?,
        Command::ExpireCredit { tenant, credit } => of(tenant).expire_credit(*credit)?,
        Command::Commit { tenant, promise } => of(tenant).commit(promise)?,
        Command::VoidCommitment {
            tenant,
            commitment,
            reason,
            if_match,
        } => of(tenant).void_commitment(*commitment, reason, *if_match)?,
        Command::LapseCommitment { tenant, commitment } => {
            of(tenant).lapse_commitment(*commitment)?
        }
        Command::DraftInvoice { tenant, period } => of(tenant).draft_invoice(*period)?,
        Command::FinaliseInvoice {
            tenant,
            invoice,
            if_match,
        } => of(tenant).finalise_invoice(*invoice, *if_match)?,
        Command::PayInvoice {
            tenant,
            invoice,
            reference,
            if_match,
        } => {
            let end = (invoice::End::Paid, reference.as_str());
            of(tenant).settle_invoice(*invoice, end, *if_match)?
        }
        Command::WriteOffInvoice {
            tenant,
            invoice,
            reason,
            if_match,
        } => {
            let end = (invoice::End::WrittenOff, reason.as_str());
            of(tenant).settle_invoice(*invoice, end, *if_match)?
        }
        Command::VoidInvoice {
            tenant,
            invoice,
            reason,
            if_match,
        } => of(tenant).void_invoice(*invoice, reason, *if_match)?,
        Command::Adjust {
            tenant,
            lines,
            memo,
        } => of(tenant).adjust(lines, memo)?,
        Command::Correct {
            tenant,
            number,
            lines,
            memo,
        } => of(tenant).correct(*number, lines, memo)?,
    })
}

fn retire(state: &State, source: &Source, epoch: u64) -> Result<Vec<Event>, Rejection> {
    match state.ledger.retired.get(source) {
        Some(retired) if *retired >= epoch => return Ok(Vec::new()),
        None if state.ledger.retired.len() >= MAX_RETIRED => {
            return Err(Rejection::TooManyRetired);
        }
        Some(_) | None => {}
    }
    Ok(vec![Event::SourceRetired {
        source: source.clone(),
        epoch,
    }])
}

/// Decides the commands for one tenant's book. The rules for terms, credits and invoices are in their own modules.
pub(super) struct BookRules<'a> {
    pub(super) state: &'a State,
    pub(super) tenant: &'a TenantId,
    pub(super) book: &'a Book,
    pub(super) now: UnixNano,
    /// The command's id, which becomes the id of anything that the command creates.
    pub(super) id: Uuid,
}

impl<'a> BookRules<'a> {
    pub(super) fn new(state: &'a State, tenant: &'a TenantId, facts: &Facts) -> Self {
        Self {
            state,
            tenant,
            book: state.ledger.book(tenant),
            now: facts.at,
            id: facts.command.0,
        }
    }

    /// Returns the event that posts an entry to the book.
    pub(super) fn post(&self, entry: Entry) -> Result<Event, Rejection> {
        let mut events = self.book.post_all(self.tenant, self.now, [entry])?;
        // One entry, one posting.
        Ok(events.remove(0))
    }

    fn close_period(&self, period: Period) -> Result<Vec<Event>, Rejection> {
        known(self.state, self.tenant)?;
        if self.book.closed_through >= Some(period) {
            return Ok(Vec::new());
        }
        if self.now < period.end() {
            return Err(Rejection::PeriodNotOver(period));
        }
        match self.book.open_periods().next() {
            Some(earliest) if earliest < period => Err(Rejection::PeriodsOutOfOrder(earliest)),
            Some(_) | None => Ok(vec![Event::PeriodClosed {
                tenant: self.tenant.clone(),
                period,
            }]),
        }
    }

    fn adjust(&self, lines: &[journal::Line], memo: &str) -> Result<Vec<Event>, Rejection> {
        known(self.state, self.tenant)?;
        by_hand(lines)?;
        let entry = Entry::new(journal::Cause::Adjusted, memo, lines.iter().cloned())?;
        Ok(vec![self.post(entry)?])
    }

    fn correct(
        &self,
        number: u64,
        lines: &[journal::Line],
        memo: &str,
    ) -> Result<Vec<Event>, Rejection> {
        let posting = self.book.entries.get(&number);
        let posting = posting.ok_or(Rejection::EntryUnknown(number))?;
        let chain::What::Entry(entry) = &posting.what else {
            return Err(Rejection::EntryUnknown(number));
        };
        if entry.cause != journal::Cause::Adjusted {
            return Err(Rejection::EntryNotByHand(number));
        }
        if let Some(by) = self.book.reversed.get(&number) {
            return Err(Rejection::EntryReversed { number, by: *by });
        }
        by_hand(lines)?;
        let mut entries = vec![entry.reversal(journal::Cause::Reversed(number), memo)?];
        if !lines.is_empty() {
            entries.push(Entry::new(
                journal::Cause::Adjusted,
                memo,
                lines.iter().cloned(),
            )?);
        }
        self.book.post_all(self.tenant, self.now, entries)
    }
}

/// Validates the lines of a manual entry. They must not post to the credit or commitment accounts, whose balances have
/// to match the remaining amounts of the individual credits and commitments.
fn by_hand(lines: &[journal::Line]) -> Result<(), Rejection> {
    let mut amounts = lines.iter().map(|line| line.amount);
    if let Some(amount) = amounts.find(|amount| amount.unsigned_abs() > MAX_AMOUNT.unsigned_abs()) {
        return Err(Rejection::AmountOutOfBounds(amount));
    }
    let kept =
        |line: &&journal::Line| matches!(line.account, Account::Credits | Account::Commitments);
    match lines.iter().find(kept) {
        Some(_) => Err(Rejection::AccountNotByHand),
        None => Ok(()),
    }
}
