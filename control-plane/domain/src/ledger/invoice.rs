//! The life cycle of invoices: drafting from usage and prices, finalising with a gapless number, and settling.
//!
//! Finalising a draft adds a number and a ledger entry, but changes no line. A final invoice is never edited. To
//! correct one, void it, which reverses its entry, and draft a new one.

mod attribution;
mod compose;
pub(super) mod details;
mod storage;

use takt_model::{Revision, UnixNano};
use uuid::Uuid;

pub use attribution::{AttributedCost, split_by_labels};
pub use compose::compute_bill;
pub use details::InvoiceDetails;

use super::entry::{Account, EntryCause, LedgerEntry, check_memo_length};
use super::names::{CardName, Dimension, Sku};
use super::rules::BillingCommandHandler;
use super::tenant_ledger::check_tenant_known;
use super::{BillingPeriod, Currency, EffectiveDate, Event, LedgerError, credit};
use crate::DecideResult;
use crate::precondition::check_version;
use compose::ledger_entry_for_bill;

/// Maximum number of invoices in a tenant's ledger. Older ones remain only in the control log's history.
pub const MAX_INVOICES: usize = 36;
pub const MAX_REFERENCE_BYTES: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invoice {
    pub bill: ItemisedCharges,
    pub status: InvoiceStatus,
    /// Invoice number, starting at 1 and without gaps across all tenants. `None` for a draft.
    pub number: Option<u64>,
    pub drafted_at: UnixNano,
    pub finalised_at: Option<UnixNano>,
    /// When the invoice was paid, voided or written off.
    pub settled_at: Option<UnixNano>,
    /// The payment reference, or the reason for voiding or writing off the invoice.
    pub reference: String,
    pub version: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvoiceStatus {
    Draft,
    Final,
    Paid,
    Void,
    WrittenOff,
}

/// The itemised charges for one period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemisedCharges {
    pub period: BillingPeriod,
    pub currency: Currency,
    pub card: CardName,
    /// Start day of the price list that was in effect when the period began.
    pub list: EffectiveDate,
    pub lines: Vec<LineItem>,
    /// The sum of the lines.
    pub total: i64,
    pub details: InvoiceDetails,
}

impl ItemisedCharges {
    /// Returns the part of the total that is tax.
    #[must_use]
    pub fn tax(&self) -> i64 {
        let lines = self.lines.iter();
        let taxes = lines.filter(|line| matches!(line, LineItem::Tax { .. }));
        taxes.map(LineItem::amount).fold(0, i64::saturating_add)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineItem {
    Usage {
        sku: Sku,
        dimension: Dimension,
        /// The quantity of usage that costs `unit_price`, such as 1,000,000,000 bytes.
        unit: u64,
        /// Index of the price tier, starting at 0. Usage within the free quantity has tier 0 and a price of 0.
        tier: u32,
        quantity: u64,
        /// Price of one `unit` of usage, in millionths of a currency unit.
        unit_price: i64,
        amount: i64,
        /// The day on which this price took effect, if that was after the first day of the billing month.
        from: Option<EffectiveDate>,
    },
    /// A charge that tops usage up to the agreed minimum, or to the committed amount in a commitment's last month.
    Minimum { amount: i64 },
    /// The full amount of a commitment, billed on the first invoice of its term.
    Purchase { commitment: Uuid, amount: i64 },
    /// Payment from a credit. The amount is subtracted from the total.
    Credit { credit: Uuid, amount: i64 },
    /// Payment from a commitment. The amount is subtracted from the total.
    Commitment { commitment: Uuid, amount: i64 },
    /// Tax of `ppm` parts per million on `base`, which is the usage and minimum charges minus promotional credits.
    Tax { ppm: u32, base: i64, amount: i64 },
}

impl LineItem {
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
    /// Returns when payment is due, or `None` for a draft or an invoice without a payment term.
    #[must_use]
    pub fn due_at(&self) -> Option<UnixNano> {
        let days = self.bill.details.payment_days?;
        Some(self.finalised_at?.plus(crate::time::DAY * days))
    }

    /// Returns the credits that the invoice uses, with the amount taken from each.
    pub fn credits_used(&self) -> impl Iterator<Item = (Uuid, i64)> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            LineItem::Credit { credit, amount } => Some((*credit, *amount)),
            _ => None,
        })
    }

    /// Returns whether the invoice uses or bills the credit or commitment `id`.
    pub(super) fn uses_credit_or_commitment(&self, id: Uuid) -> bool {
        let used = self
            .credits_used()
            .chain(self.commitments_used())
            .map(|(id, _)| id);
        used.chain(self.billed_commitments()).any(|held| held == id)
    }

    fn already_settled_error(&self, id: Uuid) -> LedgerError {
        LedgerError::InvoiceSettled {
            invoice: id,
            reference: self.reference.clone(),
        }
    }

    /// Returns the commitments that the invoice bills.
    pub fn billed_commitments(&self) -> impl Iterator<Item = Uuid> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            LineItem::Purchase { commitment, .. } => Some(*commitment),
            _ => None,
        })
    }

    /// Returns the commitments that the invoice uses, with the amount taken from each.
    pub fn commitments_used(&self) -> impl Iterator<Item = (Uuid, i64)> + '_ {
        self.bill.lines.iter().filter_map(|line| match line {
            LineItem::Commitment { commitment, amount } => Some((*commitment, *amount)),
            _ => None,
        })
    }
}

impl BillingCommandHandler<'_> {
    /// Returns an invoice, if it has the expected version.
    fn find_invoice(
        &self,
        id: Uuid,
        if_match: Option<Revision>,
    ) -> Result<&Invoice, crate::CommandError> {
        let invoice = self.book.invoices.get(&id);
        let invoice = invoice.ok_or(LedgerError::InvoiceUnknown(id))?;
        check_version(if_match, invoice.version)?;
        Ok(invoice)
    }

    pub(super) fn draft_invoice(&self, period: BillingPeriod) -> Result<Vec<Event>, LedgerError> {
        check_tenant_known(self.state, self.tenant)?;
        if self.book.closed_through < Some(period) {
            return Err(LedgerError::PeriodOpen(self.tenant.clone(), period));
        }
        if self.book.is_past_retention(period) {
            return Err(LedgerError::PeriodForgotten(period));
        }
        let invoices = self.book.invoices.iter();
        let mut status = invoices.filter(|(_, invoice)| {
            invoice.bill.period == period && invoice.status != InvoiceStatus::Void
        });
        let mut events = Vec::new();
        let bill = compute_bill(&self.state.ledger, self.tenant, period, None)?;
        match status.next() {
            Some((id, invoice)) if invoice.status == InvoiceStatus::Draft => {
                if invoice.bill == bill {
                    return Ok(Vec::new());
                }
                events.push(Event::InvoiceDiscarded {
                    tenant: self.tenant.clone(),
                    invoice: *id,
                });
            }
            Some((id, _)) => return Err(LedgerError::InvoiceExists(*id, period)),
            None if self.book.invoices.len() >= MAX_INVOICES => {
                let spare = self.book.oldest_removable_invoice(period);
                let spare =
                    spare.ok_or_else(|| LedgerError::TooManyInvoices(self.tenant.clone()))?;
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

    pub(super) fn finalise_invoice(
        &self,
        id: Uuid,
        if_match: Option<Revision>,
    ) -> DecideResult<Event> {
        let invoice = self.find_invoice(id, if_match)?;
        match invoice.status {
            InvoiceStatus::Draft => {}
            InvoiceStatus::Final => return Ok(Vec::new()),
            InvoiceStatus::Paid | InvoiceStatus::Void | InvoiceStatus::WrittenOff => {
                return Err(invoice.already_settled_error(id).into());
            }
        }
        let mut events = vec![Event::InvoiceFinalised {
            tenant: self.tenant.clone(),
            invoice: id,
            number: self.state.ledger.last_invoice + 1,
        }];
        if let Some(entry) = ledger_entry_for_bill(id, &invoice.bill)? {
            events.push(self.post_entry(entry)?);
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
    /// that it used.
    ///
    /// A paid invoice can be voided only if its total is zero. A voided draft stays in the tenant's ledger, so that
    /// the month is not drafted again automatically.
    pub(super) fn void_invoice(
        &self,
        id: Uuid,
        reason: &str,
        if_match: Option<Revision>,
    ) -> DecideResult<Event> {
        let invoice = self.find_invoice(id, if_match)?;
        check_memo_length(reason)?;
        match invoice.status {
            InvoiceStatus::Draft => Ok(vec![Event::InvoiceVoided {
                tenant: self.tenant.clone(),
                invoice: id,
                reason: reason.to_owned(),
            }]),
            InvoiceStatus::Void => Ok(Vec::new()),
            InvoiceStatus::Paid | InvoiceStatus::WrittenOff if invoice.bill.total > 0 => {
                Err(invoice.already_settled_error(id).into())
            }
            InvoiceStatus::Final | InvoiceStatus::Paid | InvoiceStatus::WrittenOff => {
                let mut credits = invoice.credits_used().map(|(id, _)| id);
                if let Some(gone) = credits.find(|id| !self.book.is_credit_active(*id)) {
                    return Err(LedgerError::CreditOver(gone).into());
                }
                let used = invoice.commitments_used().map(|(id, _)| id);
                let mut commitments = used.chain(invoice.billed_commitments());
                let is_over = |id: &Uuid| {
                    let made = self.book.commitments.get(id);
                    made.is_none_or(|made| credit::should_expire_commitment(made, self.now))
                };
                if let Some(gone) = commitments.find(is_over) {
                    return Err(LedgerError::CommitmentUnknown(gone).into());
                }
                let mut events = vec![Event::InvoiceVoided {
                    tenant: self.tenant.clone(),
                    invoice: id,
                    reason: reason.to_owned(),
                }];
                if let Some(entry) = ledger_entry_for_bill(id, &invoice.bill)? {
                    let entry = entry.reversal(EntryCause::InvoiceVoided(id), reason)?;
                    events.push(self.post_entry(entry)?);
                }
                Ok(events)
            }
        }
    }

    pub(super) fn settle_invoice(
        &self,
        id: Uuid,
        (end, reference): (InvoiceSettlement, &str),
        if_match: Option<Revision>,
    ) -> DecideResult<Event> {
        let invoice = self.find_invoice(id, if_match)?;
        if reference.len() > MAX_REFERENCE_BYTES {
            return Err(LedgerError::ReferenceTooLong(reference.len()).into());
        }
        let (target, cause, account) = match end {
            InvoiceSettlement::Paid => (
                InvoiceStatus::Paid,
                EntryCause::InvoicePaid(id),
                Account::Cash,
            ),
            InvoiceSettlement::WrittenOff => (
                InvoiceStatus::WrittenOff,
                EntryCause::InvoiceWrittenOff(id),
                Account::WriteOff,
            ),
        };
        match invoice.status {
            InvoiceStatus::Final => {}
            InvoiceStatus::Draft => return Err(LedgerError::InvoiceDraft(id).into()),
            // Only the same reference is a retry. A different one is a second payment, which must not be ignored.
            already if already == target && invoice.reference == reference => return Ok(Vec::new()),
            InvoiceStatus::Paid | InvoiceStatus::Void | InvoiceStatus::WrittenOff => {
                return Err(invoice.already_settled_error(id).into());
            }
        }
        let reference = reference.to_owned();
        let mut events = vec![match end {
            InvoiceSettlement::Paid => Event::InvoicePaid {
                tenant: self.tenant.clone(),
                invoice: id,
                reference: reference.clone(),
            },
            InvoiceSettlement::WrittenOff => Event::InvoiceWrittenOff {
                tenant: self.tenant.clone(),
                invoice: id,
                reason: reference.clone(),
            },
        }];
        if invoice.bill.total > 0 {
            let entry = LedgerEntry::transfer(
                cause,
                &reference,
                invoice.bill.currency,
                account,
                Account::Receivable,
                invoice.bill.total,
            )?;
            events.push(self.post_entry(entry)?);
        }
        Ok(events)
    }
}

/// The way in which a final invoice is settled.
pub(super) enum InvoiceSettlement {
    Paid,
    WrittenOff,
}
