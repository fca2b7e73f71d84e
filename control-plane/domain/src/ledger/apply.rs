//! Applies ledger events to the state.

use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};

use super::credit::CreditStatus as CreditStanding;
use super::invoice::InvoiceStatus;
use super::{
    BillingRateCard, CardName, Currency, Dimension, EffectiveDate, Event, Ledger, Source,
    TenantLedger, rate_card,
};
use crate::State;

/// Applies one event to the state. `version` is the revision after the event.
#[expect(clippy::too_many_lines, reason = "one arm per event")]
pub(crate) fn apply_event(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let ledger = &mut state.ledger;
    match event {
        Event::Posted { tenant, posting } => ledger
            .tenant_ledger_mut(tenant, version)
            .apply_posting(posting),
        Event::SourceRetired { source, epoch } => ledger.retire_usage_source(source, *epoch),
        Event::PeriodClosed { tenant, period } => {
            ledger.closed_through = ledger.closed_through.max(Some(*period));
            ledger
                .tenant_ledger_mut(tenant, version)
                .close_period(*period);
        }
        Event::PricesPut {
            card,
            currency,
            from,
            list,
        } => ledger.put_price_list(card, *currency, *from, list, version),
        Event::PricesDeleted { card, from } => {
            if let Some(card) = ledger.cards.get_mut(card) {
                let card = Arc::make_mut(card);
                card.lists.remove(from);
                card.version = version;
            }
        }
        Event::CardDeleted { card } => {
            ledger.cards.remove(card);
        }
        Event::TermsSet {
            tenant,
            from,
            terms,
        } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.terms.insert(*from, Arc::new(terms.clone()));
        }
        Event::TermsDeleted { tenant, from } => {
            ledger.tenant_ledger_mut(tenant, version).terms.remove(from);
        }
        Event::CreditGranted {
            tenant,
            credit,
            grant,
        } => ledger
            .tenant_ledger_mut(tenant, version)
            .add_credit(*credit, grant, at),
        Event::CreditVoided { tenant, credit, .. } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.end_credit(*credit, CreditStanding::Voided);
        }
        Event::CreditExpired { tenant, credit } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.end_credit(*credit, CreditStanding::Expired);
        }
        Event::CreditForgotten { tenant, credit } => {
            ledger
                .tenant_ledger_mut(tenant, version)
                .credits
                .remove(credit);
        }
        Event::CommitmentMade {
            tenant,
            commitment,
            promise,
            unbilled,
        } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.add_commitment(*commitment, promise, *unbilled);
        }
        Event::CommitmentLapsed { tenant, commitment }
        | Event::CommitmentVoided {
            tenant, commitment, ..
        } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.commitments.remove(commitment);
        }
        Event::InvoiceDrafted {
            tenant,
            invoice,
            bill,
        } => ledger
            .tenant_ledger_mut(tenant, version)
            .add_draft(*invoice, bill, at),
        Event::InvoiceDiscarded { tenant, invoice } => {
            ledger
                .tenant_ledger_mut(tenant, version)
                .invoices
                .remove(invoice);
        }
        Event::InvoiceFinalised {
            tenant,
            invoice,
            number,
        } => {
            ledger.last_invoice = *number;
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.finalise_invoice(*invoice, *number, at);
        }
        Event::InvoicePaid {
            tenant,
            invoice,
            reference,
        } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.settle_invoice(*invoice, InvoiceStatus::Paid, reference, at);
        }
        Event::InvoiceWrittenOff {
            tenant,
            invoice,
            reason,
        } => {
            let book = ledger.tenant_ledger_mut(tenant, version);
            book.settle_invoice(*invoice, InvoiceStatus::WrittenOff, reason, at);
        }
        Event::InvoiceVoided {
            tenant,
            invoice,
            reason,
        } => ledger
            .tenant_ledger_mut(tenant, version)
            .void_invoice(*invoice, reason, at),
    }
}

impl Ledger {
    /// Returns a tenant's ledger for modification, creating it if needed, and sets the ledger's version to `version`.
    fn tenant_ledger_mut(&mut self, tenant: &TenantId, version: Revision) -> &mut TenantLedger {
        let book = Arc::make_mut(self.books.entry(tenant.clone()).or_default());
        book.version = version;
        book
    }

    fn retire_usage_source(&mut self, source: &Source, epoch: u64) {
        self.retired.insert(source.clone(), epoch);
        let retired = |book: &TenantLedger| -> Vec<(Source, Dimension)> {
            let marks = book.watermarks.iter();
            let marks = marks.filter(|((of, _), mark)| of == source && mark.epoch <= epoch);
            marks.map(|(key, _)| key.clone()).collect()
        };
        let stale: Vec<_> = self
            .books
            .iter()
            .map(|(tenant, book)| (tenant.clone(), retired(book)))
            .filter(|(_, marks)| !marks.is_empty())
            .collect();
        for (tenant, marks) in stale {
            if let Some(book) = self.books.get_mut(&tenant) {
                let book = Arc::make_mut(book);
                for mark in marks {
                    book.watermarks.remove(&mark);
                }
            }
        }
    }

    fn put_price_list(
        &mut self,
        name: &CardName,
        currency: Currency,
        from: EffectiveDate,
        list: &rate_card::RateCardPrices,
        version: Revision,
    ) {
        let card = self.cards.entry(name.clone()).or_insert_with(|| {
            Arc::new(BillingRateCard {
                currency,
                lists: std::collections::BTreeMap::new(),
                version,
            })
        });
        let card = Arc::make_mut(card);
        card.lists.insert(from, list.clone());
        card.version = version;
    }
}
