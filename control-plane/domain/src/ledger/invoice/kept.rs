//! Queries and updates of the invoices in a book.

use std::sync::Arc;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::{Bill, Invoice, MAX_INVOICES, Standing};
use crate::ledger::{Book, Event, Period, Rejection, credit};

impl Book {
    pub(super) fn active(&self, credit: Uuid) -> bool {
        let found = self.credits.get(&credit);
        found.is_some_and(|credit| credit.standing == credit::Standing::Active)
    }

    /// Returns events that discard the drafts that `which` selects, because their inputs changed. The reconciler
    /// recreates them.
    pub(in crate::ledger) fn discard(
        &self,
        tenant: &TenantId,
        which: impl Fn(&Invoice) -> bool,
    ) -> Vec<Event> {
        let drafts = self.drafts().filter(|(_, invoice)| which(invoice));
        let discarded = drafts.map(|(id, _)| Event::InvoiceDiscarded {
            tenant: tenant.clone(),
            invoice: *id,
        });
        discarded.collect()
    }

    /// Returns events that discard the drafts affected by a change of prices or terms. Fails if the change affects an
    /// invoice that is final, paid or written off.
    pub(in crate::ledger) fn bill_anew(
        &self,
        tenant: &TenantId,
        which: impl Fn(&Bill) -> bool,
    ) -> Result<Vec<Event>, Rejection> {
        let mut invoices = self.invoices.iter();
        let stays =
            |invoice: &Invoice| !matches!(invoice.standing, Standing::Draft | Standing::Void);
        match invoices.find(|(_, invoice)| stays(invoice) && which(&invoice.bill)) {
            Some((id, invoice)) => Err(Rejection::Billed {
                tenant: tenant.clone(),
                invoice: *id,
                period: invoice.bill.period,
            }),
            None => Ok(self.discard(tenant, |invoice| which(&invoice.bill))),
        }
    }

    /// Returns the oldest invoice that can be removed to free a slot for the invoice of `period`.
    ///
    /// A valid invoice stops its period from being billed twice, and a voided one stops it from being billed
    /// automatically. So an invoice stays until its period is too old to bill or, if voided, has another invoice.
    pub(super) fn spare_invoice(&self, period: Period) -> Option<Uuid> {
        let is_told = |id: &Uuid, of: Period| {
            let mut others = self.invoices.iter().filter(|(other, _)| *other != id);
            of == period || others.any(|(_, other)| other.bill.period == of)
        };
        let is_spare = |id: &Uuid, invoice: &Invoice| match invoice.standing {
            Standing::Draft | Standing::Final => false,
            Standing::Void => {
                self.is_bygone(invoice.bill.period) || is_told(id, invoice.bill.period)
            }
            Standing::Paid | Standing::WrittenOff => self.is_bygone(invoice.bill.period),
        };
        let spare = self
            .invoices
            .iter()
            .filter(|(id, invoice)| is_spare(id, invoice));
        let oldest = spare.min_by_key(|(id, invoice)| (invoice.drafted_at, **id));
        oldest.map(|(id, _)| *id)
    }

    /// Returns the draft invoices. A draft reserves the credits and commitments that it uses.
    pub fn drafts(&self) -> impl Iterator<Item = (&Uuid, &Invoice)> {
        self.invoices
            .iter()
            .filter(|(_, invoice)| invoice.standing == Standing::Draft)
            .map(|(id, invoice)| (id, invoice.as_ref()))
    }

    /// Returns the ID of the draft invoice for `period`.
    #[must_use]
    pub fn draft_of(&self, period: Period) -> Option<Uuid> {
        let mut drafts = self.drafts();
        let found = drafts.find(|(_, invoice)| invoice.bill.period == period);
        found.map(|(id, _)| *id)
    }

    /// Returns whether every period in `from..until` that needs an invoice has one that is not void.
    pub(super) fn is_invoiced(&self, from: Period, until: Period) -> bool {
        let mut period = from;
        while period < until {
            let mut invoices = self.invoices.values();
            let is_billed = invoices
                .any(|invoice| invoice.bill.period == period && invoice.standing != Standing::Void);
            if !is_billed && !self.is_bygone(period) && self.terms(period).is_some() {
                return false;
            }
            period = period.next();
        }
        true
    }

    /// Returns whether the draft of a period other than `period` bills the commitment `id`.
    pub(super) fn asked_by_draft(&self, period: Period, id: Uuid) -> bool {
        let mut drafts = self.drafts();
        drafts.any(|(_, invoice)| {
            invoice.bill.period != period && invoice.purchases().any(|asked| asked == id)
        })
    }

    /// Returns how much of the credit or commitment `id` is reserved by drafts of periods other than `period`.
    pub(super) fn held_by_drafts(&self, period: Period, id: Uuid) -> i128 {
        self.drafts()
            .filter(|(_, invoice)| invoice.bill.period != period)
            .flat_map(|(_, invoice)| invoice.credits().chain(invoice.commitments()))
            .filter(|(held, _)| *held == id)
            .map(|(_, amount)| i128::from(amount))
            .sum()
    }
}

/// Methods that apply events. The book's version is already the revision after the event.
impl Book {
    /// Adds a draft. Normally an earlier event has freed a slot for it. Older versions do not write that event, so if
    /// the book is full, this removes the oldest settled invoice as they did.
    pub(in crate::ledger) fn draft(&mut self, id: Uuid, bill: &Bill, at: UnixNano) {
        if self.invoices.len() >= MAX_INVOICES {
            let is_settled =
                |invoice: &Invoice| !matches!(invoice.standing, Standing::Draft | Standing::Final);
            let settled = self.invoices.iter();
            let settled = settled.filter(|(_, invoice)| is_settled(invoice));
            let oldest = settled.min_by_key(|(id, invoice)| (invoice.drafted_at, **id));
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.invoices.remove(&oldest);
            }
        }
        let invoice = Invoice {
            bill: bill.clone(),
            standing: Standing::Draft,
            number: None,
            drafted_at: at,
            finalised_at: None,
            settled_at: None,
            reference: String::new(),
            version: self.version,
        };
        self.invoices.insert(id, Arc::new(invoice));
    }

    pub(in crate::ledger) fn finalise(&mut self, id: Uuid, number: u64, at: UnixNano) {
        self.pay_with(id, -1);
        self.change_invoice(id, |invoice| {
            invoice.standing = Standing::Final;
            invoice.number = Some(number);
            invoice.finalised_at = Some(at);
        });
    }

    pub(in crate::ledger) fn void(&mut self, id: Uuid, reason: &str, at: UnixNano) {
        // A draft has deducted nothing, so there is nothing to restore.
        if self.drafts().all(|(draft, _)| *draft != id) {
            self.pay_with(id, 1);
        }
        self.settle(id, Standing::Void, reason, at);
    }

    pub(in crate::ledger) fn settle(
        &mut self,
        id: Uuid,
        standing: Standing,
        why: &str,
        at: UnixNano,
    ) {
        self.change_invoice(id, |invoice| {
            invoice.standing = standing;
            invoice.settled_at = Some(at);
            why.clone_into(&mut invoice.reference);
        });
    }

    /// Deducts the invoice's payments from its credits and commitments (`sign` is -1), or restores them (`sign` is 1).
    fn pay_with(&mut self, id: Uuid, sign: i64) {
        let Some(invoice) = self.invoices.get(&id).cloned() else {
            return;
        };
        for (credit, amount) in invoice.credits() {
            if let Some(credit) = self.credits.get_mut(&credit) {
                let credit = Arc::make_mut(credit);
                credit.remaining = credit.remaining.saturating_add(amount.saturating_mul(sign));
                credit.version = self.version;
            }
        }
        for (commitment, amount) in invoice.commitments() {
            if let Some(commitment) = self.commitments.get_mut(&commitment) {
                let commitment = Arc::make_mut(commitment);
                commitment.remaining = commitment
                    .remaining
                    .saturating_add(amount.saturating_mul(sign));
                commitment.version = self.version;
            }
        }
        for commitment in invoice.purchases() {
            self.ask_for(commitment, sign < 0);
        }
    }

    fn change_invoice(&mut self, id: Uuid, how: impl FnOnce(&mut Invoice)) {
        if let Some(invoice) = self.invoices.get_mut(&id) {
            let invoice = Arc::make_mut(invoice);
            how(invoice);
            invoice.version = self.version;
        }
    }
}
