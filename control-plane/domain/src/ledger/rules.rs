//! Validates ledger commands and turns them into events.

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::redraft::with_replacement_drafts;
use super::tenant_ledger::check_tenant_known;
use super::{
    Account, BillingPeriod, Command, Event, LedgerEntry, LedgerError, MAX_AMOUNT, MAX_RETIRED,
    Source, TenantLedger, chain, entry, invoice, terms, usage,
};
use crate::{CommandContext, DecideResult, State};

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<Event> {
    let events = decide_command(state, command, facts)?;
    Ok(with_replacement_drafts(state, events, facts))
}

#[expect(clippy::too_many_lines, reason = "one arm per command")]
fn decide_command(state: &State, command: &Command, facts: &CommandContext) -> DecideResult<Event> {
    let of = |tenant| BillingCommandHandler::new(state, tenant, facts);
    Ok(match command {
        Command::PostUsage {
            source,
            epoch,
            ranges,
        } => usage::post_usage(state, source, *epoch, ranges, facts.at)?,
        Command::RetireSource { source, epoch } => retire_usage_source(state, source, *epoch)?,
        Command::ClosePeriod { tenant, period } => of(tenant).close_period(*period)?,
        Command::CreateCard { card, .. } if state.ledger.cards.contains_key(card) => {
            return Err(LedgerError::CardExists(card.clone()).into());
        }
        Command::CreateCard {
            card,
            currency,
            from,
            list,
        } => terms::put_price_list(state, card, (*currency, *from), list, None, facts)?,
        Command::DeletePrices { card, from } => {
            terms::delete_price_list(state, card, *from, facts)?
        }
        Command::PutPrices {
            card,
            currency,
            from,
            list,
            if_match,
        } => terms::put_price_list(state, card, (*currency, *from), list, *if_match, facts)?,
        Command::DeleteCard { card, if_match } => terms::delete_rate_card(state, card, *if_match)?,
        Command::SetTerms {
            tenant,
            from,
            terms,
            if_match,
        } => of(tenant).set_terms(*from, terms, *if_match)?,
        Command::DeleteTerms { tenant, from } => of(tenant).delete_terms(*from)?,
        Command::GrantCredit { tenant, grant } => of(tenant).grant_credit(grant)?,
        Command::VoidCredit {
            tenant,
            credit,
            reason,
            if_match,
        } => of(tenant).void_credit(*credit, reason, *if_match)?,
        Command::ExpireCredit { tenant, credit } => of(tenant).expire_credit(*credit)?,
        Command::Commit { tenant, promise } => of(tenant).create_commitment(promise)?,
        Command::VoidCommitment {
            tenant,
            commitment,
            reason,
            if_match,
        } => of(tenant).void_commitment(*commitment, reason, *if_match)?,
        Command::LapseCommitment { tenant, commitment } => {
            of(tenant).expire_commitment(*commitment)?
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
            let end = (invoice::InvoiceSettlement::Paid, reference.as_str());
            of(tenant).settle_invoice(*invoice, end, *if_match)?
        }
        Command::WriteOffInvoice {
            tenant,
            invoice,
            reason,
            if_match,
        } => {
            let end = (invoice::InvoiceSettlement::WrittenOff, reason.as_str());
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
        } => of(tenant).post_adjustment(lines, memo)?,
        Command::Correct {
            tenant,
            number,
            lines,
            memo,
        } => of(tenant).correct_entry(*number, lines, memo)?,
    })
}

fn retire_usage_source(
    state: &State,
    source: &Source,
    epoch: u64,
) -> Result<Vec<Event>, LedgerError> {
    match state.ledger.retired.get(source) {
        Some(retired) if *retired >= epoch => return Ok(Vec::new()),
        None if state.ledger.retired.len() >= MAX_RETIRED => {
            return Err(LedgerError::TooManyRetired);
        }
        Some(_) | None => {}
    }
    Ok(vec![Event::SourceRetired {
        source: source.clone(),
        epoch,
    }])
}

/// Validates the billing commands of one tenant and turns them into events. The methods for terms, credits and invoices
/// are in their own modules.
pub(super) struct BillingCommandHandler<'a> {
    pub(super) state: &'a State,
    pub(super) tenant: &'a TenantId,
    pub(super) book: &'a TenantLedger,
    pub(super) now: UnixNano,
    /// The command's id, which becomes the id of anything that the command creates.
    pub(super) id: Uuid,
}

impl<'a> BillingCommandHandler<'a> {
    pub(super) fn new(state: &'a State, tenant: &'a TenantId, facts: &CommandContext) -> Self {
        Self {
            state,
            tenant,
            book: state.ledger.tenant_ledger(tenant),
            now: facts.at,
            id: facts.command.0,
        }
    }

    /// Returns the event that appends a bookkeeping entry to the tenant's ledger.
    pub(super) fn post_entry(&self, entry: LedgerEntry) -> Result<Event, LedgerError> {
        let mut events = self.book.post_entries(self.tenant, self.now, [entry])?;
        // `post_entries` returns exactly one event for each entry.
        Ok(events.remove(0))
    }

    fn close_period(&self, period: BillingPeriod) -> Result<Vec<Event>, LedgerError> {
        check_tenant_known(self.state, self.tenant)?;
        if self.book.closed_through >= Some(period) {
            return Ok(Vec::new());
        }
        if self.now < period.end() {
            return Err(LedgerError::PeriodNotOver(period));
        }
        match self.book.open_periods().next() {
            Some(earliest) if earliest < period => Err(LedgerError::PeriodsOutOfOrder(earliest)),
            Some(_) | None => Ok(vec![Event::PeriodClosed {
                tenant: self.tenant.clone(),
                period,
            }]),
        }
    }

    fn post_adjustment(
        &self,
        lines: &[entry::EntryLine],
        memo: &str,
    ) -> Result<Vec<Event>, LedgerError> {
        check_tenant_known(self.state, self.tenant)?;
        check_manual_entry_lines(lines)?;
        let entry = LedgerEntry::new(entry::EntryCause::Adjusted, memo, lines.iter().cloned())?;
        Ok(vec![self.post_entry(entry)?])
    }

    fn correct_entry(
        &self,
        number: u64,
        lines: &[entry::EntryLine],
        memo: &str,
    ) -> Result<Vec<Event>, LedgerError> {
        let posting = self.book.entries.get(&number);
        let posting = posting.ok_or(LedgerError::EntryUnknown(number))?;
        let chain::PostingContent::Entry(entry) = &posting.content else {
            return Err(LedgerError::EntryUnknown(number));
        };
        if entry.cause != entry::EntryCause::Adjusted {
            return Err(LedgerError::EntryNotByHand(number));
        }
        if let Some(by) = self.book.reversed.get(&number) {
            return Err(LedgerError::EntryReversed { number, by: *by });
        }
        check_manual_entry_lines(lines)?;
        let mut entries = vec![entry.reversal(entry::EntryCause::Reversed(number), memo)?];
        if !lines.is_empty() {
            entries.push(LedgerEntry::new(
                entry::EntryCause::Adjusted,
                memo,
                lines.iter().cloned(),
            )?);
        }
        self.book.post_entries(self.tenant, self.now, entries)
    }
}

/// Validates the lines of a manual ledger entry. The lines must not post to the `Credits` or `Commitments` account. The
/// balances of those accounts have to match the remaining amounts of the individual credits and commitments.
fn check_manual_entry_lines(lines: &[entry::EntryLine]) -> Result<(), LedgerError> {
    let mut amounts = lines.iter().map(|line| line.amount);
    if let Some(amount) = amounts.find(|amount| amount.unsigned_abs() > MAX_AMOUNT.unsigned_abs()) {
        return Err(LedgerError::AmountOutOfBounds(amount));
    }
    let kept =
        |line: &&entry::EntryLine| matches!(line.account, Account::Credits | Account::Commitments);
    match lines.iter().find(kept) {
        Some(_) => Err(LedgerError::AccountNotByHand),
        None => Ok(()),
    }
}
