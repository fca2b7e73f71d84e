//! The life cycle of invoices: drafting from usage and prices, finalising with a gapless number, and settling.
//!
//! Finalising a draft adds a number and a ledger entry, but changes no line. A final invoice is never edited. To
//! correct one, void it, which reverses its entry, and draft a new one.

mod compose;
mod kept;
mod parts;

use takt_model::{Revision, UnixNano};
use uuid::Uuid;

pub use compose::compose;
pub use parts::{Part, parts};

use super::book::known;
use super::journal::{Account, Cause, Entry, bounded_memo};
use super::names::{CardName, Dimension, Sku};
use super::rules::BookRules;
use super::{Currency, Event, Period, Rejection, Start, credit};
use crate::Decided;
use crate::precondition::matches;
use compose::entry;

/// Maximum number of invoices in a tenant's book. Older ones remain only in the log's history.
pub const MAX_INVOICES: usize = 36;
pub const MAX_REFERENCE_BYTES: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invoice {
    pub bill: Bill,
    pub standing: Standing,
    /// Invoice number, starting at 1 and without gaps across all tenants. `None` for a draft.
    pub number: Option<u64>,
    pub drafted_at: UnixNano,
    pub finalised_at: Option<UnixNano>,
    /// When it was paid, voided or written off.
    pub settled_at: Option<UnixNano>,
    /// The payment reference, or the reason for voiding or writing off the invoice.
    pub reference: String,
    pub version: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Draft,
    Final,
    Paid,
    Void,
    WrittenOff,
}

/// The itemised charges for one period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bill {
    pub period: Period,
    pub currency: Currency,
    pub card: CardName,
    /// Start day of the price list that was in effect when the period began.
    pub list: Start,
    pub lines: Vec<Line>,
    /// The sum of the lines.
    pub total: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    Usage {
        sku: Sku,
        dimension: Dimension,
        /// The quantity that the unit price refers to.
        unit: u64,
        /// Index of the price tier, starting at 0.
        tier: u32,
        quantity: u64,
        /// Price per unit, in micro-units.
        unit_price: i64,
        amount: i64,
        /// Start day of the price, if it took effect within the period.
        from: Option<Start>,
    },
    /// The amount by which usage falls short of the minimum charge or of an ending commitment.
    Minimum { amount: i64 },
    /// The full amount of a commitment, billed on the first invoice of its term.
    Purchase { commitment: Uuid, amount: i64 },
    /// Payment from a credit. The amount is subtracted from the total.
    Credit { credit: Uuid, amount: i64 },
    /// Payment from a commitment. The amount is subtracted from the total.
    Commitment { commitment: Uuid, amount: i64 },
    /// Tax on the usage and minimum charges, less promotional credits.
    Tax { ppm: u32, base: i64, amount: i64 },
}

impl Line {
    /// Returns the signed amount that the line adds to the total.
    #[must_use]
    pub fn amount(&self) -> i64 {
        match self {
            Self::Usage { amount, .. }
            | Self::Minimum { amount }
            | Self::Purchase { amount, .. }
            | Self::Tax { amount, .. } => *amount,
            Self::Credit { amount, .. } | Self::Commitment { amount, .. } => {
                amount.saturating_neg()
            }
        }
    }
}

impl Invoice {
    /// Returns the credits that the invoice uses, with the amount taken from each.
    pub fn credits(&self) -> impl Iterator<Item = (Uuid, i64)> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            Line::Credit { credit, amount } => Some((*credit, *amount)),
            _ => None,
        })
    }

    /// Returns whether the invoice uses or bills the credit or commitment `id`.
    pub(super) fn holds(&self, id: Uuid) -> bool {
        let used = self.credits().chain(self.commitments()).map(|(id, _)| id);
        used.chain(self.purchases()).any(|held| held == id)
    }

    fn settled(&self, id: Uuid) -> Rejection {
        Rejection::InvoiceSettled {
            invoice: id,
            reference: self.reference.clone(),
        }
    }

    /// Returns the commitments that the invoice bills.
    pub fn purchases(&self) -> impl Iterator<Item = Uuid> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            Line::Purchase { commitment, .. } => Some(*commitment),
            _ => None,
        })
    }

    /// Returns the commitments that the invoice uses, with the amount taken from each.
    pub fn commitments(&self) -> impl Iterator<Item = (Uuid, i64)> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            Line::Commitment { commitment, amount } => Some((*commitment, *amount)),
            _ => None,
        })
    }
}

impl BookRules<'_> {
    /// Returns an invoice, if it has the expected version.
    fn invoice(&self, id: Uuid, if_match: Option<Revision>) -> Result<&Invoice, crate::Rejection> {
        let invoice = self.book.invoices.get(&id);
        let invoice = invoice.ok_or(Rejection::InvoiceUnknown(id))?;
        matches(if_match, invoice.version)?;
        Ok(invoice)
    }

    pub(super) fn draft_invoice(&self, period: Period) -> Result<Vec<Event>, Rejection> {
        known(self.state, self.tenant)?;
        if self.book.closed_through < Some(period) {
            return Err(Rejection::PeriodOpen(self.tenant.clone(), period));
        }
        if self.book.is_bygone(period) {
            return Err(Rejection::PeriodForgotten(period));
        }
        let invoices = self.book.invoices.iter();
        let mut standing = invoices.filter(|(_, invoice)| {
            invoice.bill.period == period && invoice.standing != Standing::Void
        });
        let mut events = Vec::new();
        let bill = compose(&self.state.ledger, self.tenant, period, None)?;
        match standing.next() {
            Some((id, invoice)) if invoice.standing == Standing::Draft => {
                if invoice.bill == bill {
                    return Ok(Vec::new());
                }
                events.push(Event::InvoiceDiscarded {
                    tenant: self.tenant.clone(),
                    invoice: *id,
                });
            }
            Some((id, _)) => return Err(Rejection::InvoiceExists(*id, period)),
            None if self.book.invoices.len() >= MAX_INVOICES => {
                let spare = self.book.spare_invoice(period);
                let spare = spare.ok_or_else(|| Rejection::TooManyInvoices(self.tenant.clone()))?;
                events.push(Event::InvoiceDiscarded {
                    tenant: self.tenant.clone(),
                    invoice: spare,
                });
            }
            None => {}
        }
        events.push(Event::InvoiceDrafted {
            tenant: self.tenant.clone(),
            invoice: self.id,
            bill,
        });
        Ok(events)
    }

    pub(super) fn finalise_invoice(&self, id: Uuid, if_match: Option<Revision>) -> Decided<Event> {
        let invoice = self.invoice(id, if_match)?;
        match invoice.standing {
            Standing::Draft => {}
            Standing::Final => return Ok(Vec::new()),
            Standing::Paid | Standing::Void | Standing::WrittenOff => {
                return Err(invoice.settled(id).into());
            }
        }
        let mut events = vec![Event::InvoiceFinalised {
            tenant: self.tenant.clone(),
            invoice: id,
            number: self.state.ledger.last_invoice + 1,
        }];
        if let Some(entry) = entry(id, &invoice.bill)? {
            events.push(self.post(entry)?);
        }
        if invoice.bill.total == 0 {
            // No payment is due, so the invoice is paid immediately.
            events.push(Event::InvoicePaid {
                tenant: self.tenant.clone(),
                invoice: id,
                reference: String::new(),
            });
        }
        Ok(events)
    }

    /// Voids an invoice. For a final invoice, this reverses its ledger entry and restores the credits and commitments
    /// that it used. A paid invoice can be voided only if its total is zero, which a missing rate card can cause. A
    /// voided draft stays in the book, as a record that it was rejected.
    pub(super) fn void_invoice(
        &self,
        id: Uuid,
        reason: &str,
        if_match: Option<Revision>,
    ) -> Decided<Event> {
        let invoice = self.invoice(id, if_match)?;
        bounded_memo(reason)?;
        match invoice.standing {
            Standing::Draft => Ok(vec![Event::InvoiceVoided {
                tenant: self.tenant.clone(),
                invoice: id,
                reason: reason.to_owned(),
            }]),
            Standing::Void => Ok(Vec::new()),
            Standing::Paid | Standing::WrittenOff if invoice.bill.total > 0 => {
                Err(invoice.settled(id).into())
            }
            Standing::Final | Standing::Paid | Standing::WrittenOff => {
                let mut credits = invoice.credits().map(|(id, _)| id);
                if let Some(gone) = credits.find(|id| !self.book.active(*id)) {
                    return Err(Rejection::CreditOver(gone).into());
                }
                let used = invoice.commitments().map(|(id, _)| id);
                let mut commitments = used.chain(invoice.purchases());
                let is_over = |id: &Uuid| {
                    let made = self.book.commitments.get(id);
                    made.is_none_or(|made| credit::over(made, self.now))
                };
                if let Some(gone) = commitments.find(is_over) {
                    return Err(Rejection::CommitmentUnknown(gone).into());
                }
                let mut events = vec![Event::InvoiceVoided {
                    tenant: self.tenant.clone(),
                    invoice: id,
                    reason: reason.to_owned(),
                }];
                if let Some(entry) = entry(id, &invoice.bill)? {
                    let entry = entry.reversal(Cause::InvoiceVoided(id), reason)?;
                    events.push(self.post(entry)?);
                }
                Ok(events)
            }
        }
    }

    pub(super) fn settle_invoice(
        &self,
        id: Uuid,
        (end, reference): (End, &str),
        if_match: Option<Revision>,
    ) -> Decided<Event> {
        let invoice = self.invoice(id, if_match)?;
        if reference.len() > MAX_REFERENCE_BYTES {
            return Err(Rejection::ReferenceTooLong(reference.len()).into());
        }
        let (wanted, cause, account) = match end {
            End::Paid => (Standing::Paid, Cause::InvoicePaid(id), Account::Cash),
            End::WrittenOff => (
                Standing::WrittenOff,
                Cause::InvoiceWrittenOff(id),
                Account::WriteOff,
            ),
        };
        match invoice.standing {
            Standing::Final => {}
            Standing::Draft => return Err(Rejection::InvoiceDraft(id).into()),
            // Only the same reference is a retry. A different one is a second payment, which must not be ignored.
            already if already == wanted && invoice.reference == reference => return Ok(Vec::new()),
            Standing::Paid | Standing::Void | Standing::WrittenOff => {
                return Err(invoice.settled(id).into());
            }
        }
        let reference = reference.to_owned();
        let mut events = vec![match end {
            End::Paid => Event::InvoicePaid {
                tenant: self.tenant.clone(),
                invoice: id,
                reference: reference.clone(),
            },
            End::WrittenOff => Event::InvoiceWrittenOff {
                tenant: self.tenant.clone(),
                invoice: id,
                reason: reference.clone(),
            },
        }];
        if invoice.bill.total > 0 {
            let entry = Entry::transfer(
                cause,
                &reference,
                invoice.bill.currency,
                account,
                Account::Receivable,
                invoice.bill.total,
            )?;
            events.push(self.post(entry)?);
        }
        Ok(events)
    }
}

/// The way in which a final invoice is settled.
pub(super) enum End {
    Paid,
    WrittenOff,
}
