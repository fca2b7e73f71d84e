//! Credits and commitments: balances that pay for a tenant's future usage.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use takt_model::{Revision, UnixNano};
use uuid::Uuid;

use super::book::known;
use super::journal::{Account, Cause, Entry, bounded_memo};
use super::names::Sku;
use super::rules::BookRules;
use super::{Book, Currency, Event, MAX_AMOUNT, Period, Rejection};
use crate::Decided;
use crate::precondition::matches;

/// Maximum number of credits in a tenant's book, including used-up ones.
pub const MAX_CREDITS: usize = 256;
pub const MAX_COMMITMENTS: usize = 64;
pub const MAX_SCOPE: usize = 64;
/// Delay between the end of a credit or commitment and its removal, so that the invoice of its last period can use it.
pub const EXPIRY_GRACE: Duration = Duration::from_hours(45 * 24);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credit {
    pub grant: Grant,
    /// Unused amount in micro-units. Never negative.
    pub remaining: i64,
    pub granted_at: UnixNano,
    pub standing: Standing,
    pub version: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Active,
    Voided,
    Expired,
}

/// An amount that a tenant agreed to spend. The first invoice of its term bills it, and usage charges draw it down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commitment {
    pub promise: Promise,
    /// Unused amount in micro-units. Never negative.
    pub remaining: i64,
    /// Whether no final invoice has billed the commitment yet.
    pub unbilled: bool,
    pub version: Revision,
}

impl Commitment {
    /// Returns the commitment's part of the commitments account: the billed amount minus the used amount.
    #[must_use]
    pub fn booked(&self) -> i64 {
        if self.unbilled {
            self.remaining.saturating_sub(self.promise.amount)
        } else {
            self.remaining
        }
    }

    /// Returns whether the commitment has an unused amount or is still unbilled.
    pub(super) fn is_open(&self) -> bool {
        self.remaining > 0 || self.unbilled
    }
}

/// The parameters of a credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub currency: Currency,
    /// Micro-units.
    pub amount: i64,
    /// Among credits with the same expiry, the one with the lowest value is used first.
    pub priority: u32,
    pub expires: Option<UnixNano>,
    /// SKUs that the credit may pay for. An empty set means all SKUs and the minimum charge.
    pub scope: BTreeSet<Sku>,
    /// Whether the tenant paid for the credit. Otherwise it is promotional.
    pub prepaid: bool,
    pub reason: String,
}

/// The parameters of a commitment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Promise {
    pub currency: Currency,
    /// Micro-units.
    pub amount: i64,
    pub from: Period,
    /// The last period it covers.
    pub through: Period,
    pub reason: String,
}

impl Credit {
    /// Returns whether the invoice for `period` may use the credit.
    #[must_use]
    pub fn usable(&self, period: Period) -> bool {
        self.standing == Standing::Active
            && self.remaining > 0
            && self
                .grant
                .expires
                .is_none_or(|expires| expires > period.start())
    }

    /// Returns whether the credit is used up, voided or expired.
    fn finished(&self) -> bool {
        self.remaining == 0 || self.standing != Standing::Active
    }
}

/// Returns the account that is debited when a credit is granted.
fn source(prepaid: bool) -> Account {
    if prepaid {
        Account::Cash
    } else {
        Account::Promotions
    }
}

impl BookRules<'_> {
    pub(super) fn grant_credit(&self, grant: &Grant) -> Result<Vec<Event>, Rejection> {
        known(self.state, self.tenant)?;
        let id = self.id;
        if self.book.credits.contains_key(&id) {
            return Ok(Vec::new());
        }
        payable(grant.amount, grant.currency)?;
        bounded_memo(&grant.reason)?;
        let now = Period::of(self.now);
        let later = self.book.terms.range(now.next()..).map(|(from, _)| *from);
        let paid_in = std::iter::once(now).chain(later);
        let mut paid_in = paid_in.filter_map(|from| self.state.ledger.currency(self.book, from));
        if let Some(first) = paid_in.next()
            && first != grant.currency
            && paid_in.all(|other| other != grant.currency)
        {
            return Err(Rejection::CreditCurrency(first));
        }
        if grant.scope.len() > MAX_SCOPE {
            return Err(Rejection::ScopeTooLong(grant.scope.len()));
        }
        if grant.expires.is_some_and(|expires| expires <= self.now) {
            return Err(Rejection::CreditExpiresInThePast);
        }
        let mut events = Vec::new();
        if self.book.credits.len() >= MAX_CREDITS {
            let credits = self.book.credits.iter();
            let (oldest, _) = credits
                .filter(|(_, credit)| credit.finished())
                .min_by_key(|(id, credit)| (credit.granted_at, **id))
                .ok_or_else(|| Rejection::TooManyCredits(self.tenant.clone()))?;
            events.push(Event::CreditForgotten {
                tenant: self.tenant.clone(),
                credit: *oldest,
            });
        }
        let entry = Entry::transfer(
            Cause::CreditGranted(id),
            &grant.reason,
            grant.currency,
            source(grant.prepaid),
            Account::Credits,
            grant.amount,
        )?;
        events.push(Event::CreditGranted {
            tenant: self.tenant.clone(),
            credit: id,
            grant: grant.clone(),
        });
        events.push(self.post(entry)?);
        // Discard the drafts that the new credit could reduce. The reconciler recreates them with the credit applied.
        events.extend(self.book.discard(self.tenant, |draft| {
            draft.bill.currency == grant.currency && draft.bill.total > 0
        }));
        Ok(events)
    }

    /// Voids the unused amount of a credit, and discards the drafts that use it.
    pub(super) fn void_credit(
        &self,
        id: Uuid,
        reason: &str,
        if_match: Option<Revision>,
    ) -> Decided<Event> {
        let credit = find(self.book, id)?;
        matches(if_match, credit.version)?;
        match credit.standing {
            Standing::Voided => return Ok(Vec::new()),
            Standing::Expired => return Err(Rejection::CreditOver(id).into()),
            Standing::Active => {}
        }
        let mut events = self.book.discard(self.tenant, |invoice| invoice.holds(id));
        events.push(Event::CreditVoided {
            tenant: self.tenant.clone(),
            credit: id,
            reason: reason.to_owned(),
        });
        bounded_memo(reason)?;
        if credit.remaining > 0 {
            let entry = Entry::transfer(
                Cause::CreditVoided(id),
                reason,
                credit.grant.currency,
                Account::Credits,
                source(credit.grant.prepaid),
                credit.remaining,
            )?;
            events.push(self.post(entry)?);
        }
        Ok(events)
    }

    /// Removes the unused amount of a credit whose expiry and grace period have passed.
    pub(super) fn expire_credit(&self, id: Uuid) -> Result<Vec<Event>, Rejection> {
        let credit = find(self.book, id)?;
        match credit.standing {
            Standing::Expired => return Ok(Vec::new()),
            Standing::Voided => return Err(Rejection::CreditOver(id)),
            Standing::Active => {}
        }
        if !lapsed(credit, self.now) {
            return Err(Rejection::CreditNotExpired(id));
        }
        held(self.book, id)?;
        let mut events = vec![Event::CreditExpired {
            tenant: self.tenant.clone(),
            credit: id,
        }];
        if credit.remaining > 0 {
            let to = if credit.grant.prepaid {
                Account::Breakage
            } else {
                Account::Promotions
            };
            let entry = Entry::transfer(
                Cause::CreditExpired(id),
                "",
                credit.grant.currency,
                Account::Credits,
                to,
                credit.remaining,
            )?;
            events.push(self.post(entry)?);
        }
        Ok(events)
    }

    pub(super) fn commit(&self, promise: &Promise) -> Result<Vec<Event>, Rejection> {
        known(self.state, self.tenant)?;
        let id = self.id;
        if self.book.commitments.contains_key(&id) {
            return Ok(Vec::new());
        }
        payable(promise.amount, promise.currency)?;
        bounded_memo(&promise.reason)?;
        if promise.through < promise.from || self.book.closed_through >= Some(promise.from) {
            return Err(Rejection::CommitmentPeriods {
                from: promise.from,
                through: promise.through,
            });
        }
        let within = self.book.terms.range(promise.from..=promise.through);
        let paid_in = std::iter::once(promise.from).chain(within.map(|(from, _)| *from));
        let mut paid_in = paid_in.filter_map(|from| self.state.ledger.currency(self.book, from));
        if let Some(other) = paid_in.find(|currency| *currency != promise.currency) {
            return Err(Rejection::CommitmentCurrency(other));
        }
        let mut events = Vec::new();
        if self.book.commitments.len() >= MAX_COMMITMENTS {
            let is_spare = |made: &Commitment| !made.is_open() && over(made, self.now);
            let commitments = self.book.commitments.iter();
            let (oldest, _) = commitments
                .filter(|(_, made)| is_spare(made))
                .min_by_key(|(id, made)| (made.promise.through, **id))
                .ok_or_else(|| Rejection::TooManyCommitments(self.tenant.clone()))?;
            events.push(Event::CommitmentLapsed {
                tenant: self.tenant.clone(),
                commitment: *oldest,
            });
        }
        events.push(Event::CommitmentMade {
            tenant: self.tenant.clone(),
            commitment: id,
            promise: promise.clone(),
            unbilled: true,
        });
        Ok(events)
    }

    /// Voids a commitment that no final invoice has billed or used.
    pub(super) fn void_commitment(
        &self,
        id: Uuid,
        reason: &str,
        if_match: Option<Revision>,
    ) -> Decided<Event> {
        let made = self.book.commitments.get(&id);
        let made = made.ok_or(Rejection::CommitmentUnknown(id))?;
        matches(if_match, made.version)?;
        bounded_memo(reason)?;
        if !made.unbilled || made.remaining != made.promise.amount {
            return Err(Rejection::CommitmentBilled(id).into());
        }
        let mut events = self.book.discard(self.tenant, |invoice| invoice.holds(id));
        events.push(Event::CommitmentVoided {
            tenant: self.tenant.clone(),
            commitment: id,
            reason: reason.to_owned(),
        });
        Ok(events)
    }

    /// Closes a commitment after its term. If it was invoiced, its unused amount becomes revenue (breakage). If it was
    /// never invoiced, its used amount is written off. A fully used commitment stays in the book until its slot is
    /// needed.
    pub(super) fn lapse_commitment(&self, id: Uuid) -> Result<Vec<Event>, Rejection> {
        let commitment = self.book.commitments.get(&id);
        let commitment = commitment.ok_or(Rejection::CommitmentUnknown(id))?;
        if !over(commitment, self.now) {
            return Err(Rejection::CommitmentNotOver(commitment.promise.through));
        }
        let mut drafts = self.book.drafts();
        if drafts.any(|(_, invoice)| invoice.holds(id)) {
            return Err(Rejection::CommitmentNotOver(commitment.promise.through));
        }
        let mut events = vec![Event::CommitmentLapsed {
            tenant: self.tenant.clone(),
            commitment: id,
        }];
        let left = commitment.booked();
        if left != 0 {
            let other = if left > 0 {
                Account::Breakage
            } else {
                Account::WriteOff
            };
            let entry = Entry::transfer(
                Cause::CommitmentLapsed(id),
                "",
                commitment.promise.currency,
                Account::Commitments,
                other,
                left,
            )?;
            events.push(self.post(entry)?);
        }
        Ok(events)
    }
}

/// Returns whether an active credit is past its expiry and the grace period.
pub(super) fn lapsed(credit: &Credit, now: UnixNano) -> bool {
    credit.standing == Standing::Active
        && credit
            .grant
            .expires
            .is_some_and(|expires| expires.plus(EXPIRY_GRACE) <= now)
}

/// Fails if a draft invoice uses the credit.
fn held(book: &Book, id: Uuid) -> Result<(), Rejection> {
    let mut drafts = book.drafts();
    match drafts.find(|(_, invoice)| invoice.credits().any(|(credit, _)| credit == id)) {
        Some((invoice, _)) => Err(Rejection::CreditHeld {
            credit: id,
            invoice: *invoice,
        }),
        None => Ok(()),
    }
}

fn find(book: &Book, id: Uuid) -> Result<&Credit, Rejection> {
    let found = book.credits.get(&id);
    found.map(AsRef::as_ref).ok_or(Rejection::CreditUnknown(id))
}

/// Returns whether a commitment's term and the grace period for its last invoice have passed.
pub(super) fn over(commitment: &Commitment, now: UnixNano) -> bool {
    commitment.promise.through.end().plus(EXPIRY_GRACE) <= now
}

fn payable(amount: i64, currency: Currency) -> Result<(), Rejection> {
    let smallest = currency.smallest();
    if amount <= 0 {
        Err(Rejection::AmountNotPositive(amount))
    } else if amount > MAX_AMOUNT {
        Err(Rejection::AmountOutOfBounds(amount))
    } else if amount % smallest != 0 {
        Err(Rejection::AmountNotPayable { currency, smallest })
    } else {
        Ok(())
    }
}

/// Methods that apply events. The book's version is already the revision after the event.
impl Book {
    pub(super) fn grant(&mut self, id: Uuid, grant: &Grant, at: UnixNano) {
        let credit = Credit {
            grant: grant.clone(),
            remaining: grant.amount,
            granted_at: at,
            standing: Standing::Active,
            version: self.version,
        };
        self.credits.insert(id, Arc::new(credit));
    }

    pub(super) fn end_credit(&mut self, id: Uuid, standing: Standing) {
        if let Some(credit) = self.credits.get_mut(&id) {
            let credit = Arc::make_mut(credit);
            credit.remaining = 0;
            credit.standing = standing;
            credit.version = self.version;
        }
    }

    pub(super) fn commit(&mut self, id: Uuid, promise: &Promise, unbilled: bool) {
        let commitment = Commitment {
            promise: promise.clone(),
            remaining: promise.amount,
            unbilled,
            version: self.version,
        };
        self.commitments.insert(id, Arc::new(commitment));
    }

    /// Marks a commitment as billed, or as unbilled again.
    pub(super) fn ask_for(&mut self, id: Uuid, is_asked: bool) {
        if let Some(commitment) = self.commitments.get_mut(&id) {
            let commitment = Arc::make_mut(commitment);
            commitment.unbilled = !is_asked;
            commitment.version = self.version;
        }
    }
}
