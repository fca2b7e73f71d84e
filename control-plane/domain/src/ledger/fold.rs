//! Applies ledger events to the state.

use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};

use super::credit::Standing as CreditStanding;
use super::invoice::Standing;
use super::{Book, Card, CardName, Currency, Dimension, Event, Ledger, Source, Start, card};
use crate::State;

/// Applies one event to the state. `version` is the revision after the event.
#[expect(clippy::too_many_lines, reason = "one arm per event")]
pub(crate) fn evolve(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let ledger = &mut state.ledger;
    match event {
        Event::Posted { tenant, posting } => ledger.change(tenant, version).take(posting),
        Event::SourceRetired { source, epoch } => ledger.retire(source, *epoch),
        Event::PeriodClosed { tenant, period } => {
            ledger.closed_through = ledger.closed_through.max(Some(*period));
            ledger.change(tenant, version).close(*period);
        }
        Event::PricesPut {
            card,
            currency,
            from,
            list,
        } => ledger.put_prices(card, *currency, *from, list, version),
        Event::CardDeleted { card } => {
            ledger.cards.remove(card);
        }
        Event::TermsSet {
            tenant,
            from,
            terms,
        } => {
            let book = ledger.change(tenant, version);
            book.terms.insert(*from, Arc::new(terms.clone()));
        }
        Event::CreditGranted {
            tenant,
            credit,
            grant,
        } => ledger.change(tenant, version).grant(*credit, grant, at),
        Event::CreditVoided { tenant, credit, .. } => {
            let book = ledger.change(tenant, version);
            book.end_credit(*credit, CreditStanding::Voided);
        }
        Event::CreditExpired { tenant, credit } => {
            let book = ledger.change(tenant, version);
            book.end_credit(*credit, CreditStanding::Expired);
        }
        Event::CreditForgotten { tenant, credit } => {
            ledger.change(tenant, version).credits.remove(credit);
        }
        Event::CommitmentMade {
            tenant,
            commitment,
            promise,
            unbilled,
        } => {
            let book = ledger.change(tenant, version);
            book.commit(*commitment, promise, *unbilled);
        }
        Event::CommitmentLapsed { tenant, commitment }
        | Event::CommitmentVoided {
            tenant, commitment, ..
        } => {
            let book = ledger.change(tenant, version);
            book.commitments.remove(commitment);
        }
        Event::InvoiceDrafted {
            tenant,
            invoice,
            bill,
        } => ledger.change(tenant, version).draft(*invoice, bill, at),
        Event::InvoiceDiscarded { tenant, invoice } => {
            ledger.change(tenant, version).invoices.remove(invoice);
        }
        Event::InvoiceFinalised {
            tenant,
            invoice,
            number,
        } => {
            ledger.last_invoice = *number;
            let book = ledger.change(tenant, version);
            book.finalise(*invoice, *number, at);
        }
        Event::InvoicePaid {
            tenant,
            invoice,
            reference,
        } => {
            let book = ledger.change(tenant, version);
            book.settle(*invoice, Standing::Paid, reference, at);
        }
        Event::InvoiceWrittenOff {
            tenant,
            invoice,
            reason,
        } => {
            let book = ledger.change(tenant, version);
            book.settle(*invoice, Standing::WrittenOff, reason, at);
        }
        Event::InvoiceVoided {
            tenant,
            invoice,
            reason,
        } => ledger.change(tenant, version).void(*invoice, reason, at),
    }
}

impl Ledger {
    /// Returns a tenant's book for modification, creating it if needed, and sets its version.
    fn change(&mut self, tenant: &TenantId, version: Revision) -> &mut Book {
        let book = Arc::make_mut(self.books.entry(tenant.clone()).or_default());
        book.version = version;
        book
    }

    fn retire(&mut self, source: &Source, epoch: u64) {
        self.retired.insert(source.clone(), epoch);
        let retired = |book: &Book| -> Vec<(Source, Dimension)> {
            let marks = book.marks.iter();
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
                    book.marks.remove(&mark);
                }
            }
        }
    }

    fn put_prices(
        &mut self,
        name: &CardName,
        currency: Currency,
        from: Start,
        list: &card::List,
        version: Revision,
    ) {
        let card = self.cards.entry(name.clone()).or_insert_with(|| {
            Arc::new(Card {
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
