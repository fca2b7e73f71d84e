//! Queries and updates of the invoices in a tenant's ledger.

use std::sync::Arc;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::{Invoice, InvoiceStatus, ItemisedCharges, MAX_INVOICES};
use crate::ledger::{BillingPeriod, Event, LedgerError, TenantLedger, credit};

impl TenantLedger {
    pub(super) fn is_credit_active(&self, credit: Uuid) -> bool {
        let found = self.credits.get(&credit);
        found.is_some_and(|credit| credit.status == credit::CreditStatus::Active)
    }

    /// Returns events that discard each draft invoice for which `which` returns `true`. Call it when the inputs of
    /// those drafts change. The leader or the module `redraft` then drafts them again.
    pub(in crate::ledger) fn discard_drafts(
        &self,
        tenant: &TenantId,
        which: impl Fn(&Invoice) -> bool,
    ) -> Vec<Event> {
        let drafts = self
            .invoices_in_draft()
            .filter(|(_, invoice)| which(invoice));
        let discarded = drafts.map(|(id, _)| Event::InvoiceDiscarded {
            tenant: tenant.clone(),
            invoice: *id,
        });
        discarded.collect()
    }

    /// Returns events that discard the draft invoices affected by a change of prices or terms. `which` says whether a
    /// bill is affected. Fails if an affected invoice is final, paid or written off.
    pub(in crate::ledger) fn invalidate_drafts(
        &self,
        tenant: &TenantId,
        which: impl Fn(&ItemisedCharges) -> bool,
    ) -> Result<Vec<Event>, LedgerError> {
        let mut invoices = self.invoices.iter();
        let stays = |invoice: &Invoice| {
            !matches!(invoice.status, InvoiceStatus::Draft | InvoiceStatus::Void)
        };
        match invoices.find(|(_, invoice)| stays(invoice) && which(&invoice.bill)) {
            Some((id, invoice)) => Err(LedgerError::Billed {
                tenant: tenant.clone(),
                invoice: *id,
                period: invoice.bill.period,
            }),
            None => Ok(self.discard_drafts(tenant, |invoice| which(&invoice.bill))),
        }
    }

    /// Returns the oldest invoice that can be removed from the tenant's full list to make room for one for `period`.
    ///
    /// An invoice keeps its month from being billed again automatically. So a paid, written-off or voided invoice can
    /// be removed only once its month is too old to bill. A voided one can also be removed if another invoice for its
    /// month exists or is being added. Drafts and unpaid invoices are never returned.
    pub(super) fn oldest_removable_invoice(&self, period: BillingPeriod) -> Option<Uuid> {
        let has_replacement = |id: &Uuid, of: BillingPeriod| {
            let mut others = self.invoices.iter().filter(|(other, _)| *other != id);
            of == period || others.any(|(_, other)| other.bill.period == of)
        };
        let is_spare = |id: &Uuid, invoice: &Invoice| match invoice.status {
            InvoiceStatus::Draft | InvoiceStatus::Final => false,
            InvoiceStatus::Void => {
                self.is_past_retention(invoice.bill.period)
                    || has_replacement(id, invoice.bill.period)
            }
            InvoiceStatus::Paid | InvoiceStatus::WrittenOff => {
                self.is_past_retention(invoice.bill.period)
            }
        };
        let spare = self
            .invoices
            .iter()
            .filter(|(id, invoice)| is_spare(id, invoice));
        let oldest = spare.min_by_key(|(id, invoice)| (invoice.drafted_at, **id));
        oldest.map(|(id, _)| *id)
    }

    /// Returns the draft invoices. A draft reserves the credits and commitments that it uses.
    pub fn invoices_in_draft(&self) -> impl Iterator<Item = (&Uuid, &Invoice)> {
        self.invoices
            .iter()
            .filter(|(_, invoice)| invoice.status == InvoiceStatus::Draft)
            .map(|(id, invoice)| (id, invoice.as_ref()))
    }

    /// Returns the ID of the draft invoice for `period`.
    #[must_use]
    pub fn draft_for_period(&self, period: BillingPeriod) -> Option<Uuid> {
        let mut drafts = self.invoices_in_draft();
        let found = drafts.find(|(_, invoice)| invoice.bill.period == period);
        found.map(|(id, _)| *id)
    }

    /// Returns whether every period in `from..until` that needs an invoice has one that is not void.
    pub(super) fn are_periods_invoiced(&self, from: BillingPeriod, until: BillingPeriod) -> bool {
        let mut period = from;
        while period < until {
            let mut invoices = self.invoices.values();
            let is_billed = invoices.any(|invoice| {
                invoice.bill.period == period && invoice.status != InvoiceStatus::Void
            });
            if !is_billed && !self.is_past_retention(period) && self.terms(period).is_some() {
                return false;
            }
            period = period.next();
        }
        true
    }

    /// Returns whether the draft of a period other than `period` bills the commitment `id`.
    pub(super) fn other_draft_bills_commitment(&self, period: BillingPeriod, id: Uuid) -> bool {
        let mut drafts = self.invoices_in_draft();
        drafts.any(|(_, invoice)| {
            invoice.bill.period != period && invoice.billed_commitments().any(|asked| asked == id)
        })
    }

    /// Returns how much of the credit or commitment `id` is reserved by drafts of periods other than `period`.
    pub(super) fn reserved_by_other_drafts(&self, period: BillingPeriod, id: Uuid) -> i128 {
        self.invoices_in_draft()
            .filter(|(_, invoice)| invoice.bill.period != period)
            .flat_map(|(_, invoice)| invoice.credits_used().chain(invoice.commitments_used()))
            .filter(|(held, _)| *held == id)
            .map(|(_, amount)| i128::from(amount))
            .sum()
    }
}

/// Methods that apply invoice events. The caller has already set `self.version` to the new revision.
impl TenantLedger {
    /// Adds a draft invoice. If the tenant's list is full, first removes the oldest paid, voided or written-off
    /// invoice. That happens only in logs from older versions, because newer ones remove it with a separate event.
    pub(in crate::ledger) fn add_draft(&mut self, id: Uuid, bill: &ItemisedCharges, at: UnixNano) {
        if self.invoices.len() >= MAX_INVOICES {
            let is_settled = |invoice: &Invoice| {
                !matches!(invoice.status, InvoiceStatus::Draft | InvoiceStatus::Final)
            };
            let settled = self.invoices.iter();
            let settled = settled.filter(|(_, invoice)| is_settled(invoice));
            let oldest = settled.min_by_key(|(id, invoice)| (invoice.drafted_at, **id));
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.invoices.remove(&oldest);
            }
        }
        let invoice = Invoice {
            bill: bill.clone(),
            status: InvoiceStatus::Draft,
            number: None,
            drafted_at: at,
            finalised_at: None,
            settled_at: None,
            reference: String::new(),
            version: self.version,
        };
        self.invoices.insert(id, Arc::new(invoice));
    }

    pub(in crate::ledger) fn finalise_invoice(&mut self, id: Uuid, number: u64, at: UnixNano) {
        self.deduct_or_restore_payments(id, -1);
        self.update_invoice(id, |invoice| {
            invoice.status = InvoiceStatus::Final;
            invoice.number = Some(number);
            invoice.finalised_at = Some(at);
        });
    }

    pub(in crate::ledger) fn void_invoice(&mut self, id: Uuid, reason: &str, at: UnixNano) {
        // A draft has deducted nothing, so there is nothing to restore.
        if self.invoices_in_draft().all(|(draft, _)| *draft != id) {
            self.deduct_or_restore_payments(id, 1);
        }
        self.settle_invoice(id, InvoiceStatus::Void, reason, at);
    }

    pub(in crate::ledger) fn settle_invoice(
        &mut self,
        id: Uuid,
        status: InvoiceStatus,
        reason: &str,
        at: UnixNano,
    ) {
        self.update_invoice(id, |invoice| {
            invoice.status = status;
            invoice.settled_at = Some(at);
            reason.clone_into(&mut invoice.reference);
        });
    }

    /// Updates the credits and commitments that pay for invoice `id`. `sign` is -1 to deduct the payments when the
    /// invoice is finalised, and 1 to restore them when it is voided.
    fn deduct_or_restore_payments(&mut self, id: Uuid, sign: i64) {
        let Some(invoice) = self.invoices.get(&id).cloned() else {
            return;
        };
        for (credit, amount) in invoice.credits_used() {
            if let Some(credit) = self.credits.get_mut(&credit) {
                let credit = Arc::make_mut(credit);
                credit.remaining = credit.remaining.saturating_add(amount.saturating_mul(sign));
                credit.version = self.version;
            }
        }
        for (commitment, amount) in invoice.commitments_used() {
            if let Some(commitment) = self.commitments.get_mut(&commitment) {
                let commitment = Arc::make_mut(commitment);
                commitment.remaining = commitment
                    .remaining
                    .saturating_add(amount.saturating_mul(sign));
                commitment.version = self.version;
            }
        }
        for commitment in invoice.billed_commitments() {
            self.set_commitment_billed(commitment, sign < 0);
        }
    }

    fn update_invoice(&mut self, id: Uuid, update: impl FnOnce(&mut Invoice)) {
        if let Some(invoice) = self.invoices.get_mut(&id) {
            let invoice = Arc::make_mut(invoice);
            update(invoice);
            invoice.version = self.version;
        }
    }
}
