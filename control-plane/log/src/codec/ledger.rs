//! Usage and money: events and state as they are stored, and the values in them, which the admin API shows and
//! takes in the same form.

mod posting;

use std::collections::BTreeMap;

use takt_domain::ledger::card::{Card, List, Price, Scheme, Tier};
use takt_domain::ledger::credit::{self, Grant, Promise};
use takt_domain::ledger::invoice::{self, Bill};
use takt_domain::ledger::journal::{self, Account};
use takt_domain::ledger::usage::Mark;
use takt_domain::ledger::{
    Book, CardName, Commitment, Credit, Currency, Dimension, Event, Head, Invoice, Labels, Ledger,
    Period, Source, Start, Terms,
};
use takt_model::TenantId;
use takt_wire::takt::control::log::v1 as stored;
use uuid::Uuid;

use super::DecodeError;
use super::mapping::{Row, Stored, field, illegal, message, names, required, row, variants};

variants! { Event = LedgerEvent { event: ledger_event::Event } {
    Posted = Posted { tenant, posting }
    SourceRetired = SourceRetired { source, epoch }
    PeriodClosed = PeriodClosed { tenant, period }
    PricesPut = PricesPut { card, currency, from, list }
    CardDeleted = CardDeleted { card }
    TermsSet = TermsSet { tenant, from, terms }
    CreditGranted = CreditGranted { tenant, credit, grant }
    CreditVoided = CreditVoided { tenant, credit, reason }
    CreditExpired = CreditExpired { tenant, credit }
    CreditForgotten = CreditForgotten { tenant, credit }
    CommitmentMade = CommitmentMade { tenant, commitment, promise, unbilled }
    CommitmentLapsed = CommitmentLapsed { tenant, commitment }
    InvoiceDrafted = InvoiceDrafted { tenant, invoice, bill }
    InvoiceDiscarded = InvoiceDiscarded { tenant, invoice }
    InvoiceFinalised = InvoiceFinalised { tenant, invoice, number }
    InvoicePaid = InvoicePaid { tenant, invoice, reference }
    InvoiceWrittenOff = InvoiceWrittenOff { tenant, invoice, reason }
    InvoiceVoided = InvoiceVoided { tenant, invoice, reason }
    CommitmentVoided = CommitmentVoided { tenant, commitment, reason }
} }

message! { Ledger = Ledger { books, cards, retired, last_invoice, closed_through } }
row! { u64, source: Source = SourceRetired(epoch) }

// Prices.
row! { Card, card: CardName = RateCard { currency, lists, version } }
row! { List, from: Start = DatedPriceList(list) }
message! { List = PriceList { prices, minimum } }
message! { Price = Price { dimension, unit, included, scheme, tiers } }
names! { Scheme = PriceScheme { Graduated, Volume } }
message! { Tier = PriceTier { up_to, unit_price } }
row! { Terms, from: Period = DatedTerms(terms) }
message! { Terms = Terms { card, overrides, minimum, tax_ppm, since, until } }

// Credits and commitments.
row! { Credit, credit: Uuid = Credit { grant, remaining, granted_at, standing, version } }
message! { Grant = CreditGrant { currency, amount, priority, expires, scope, prepaid, reason } }
names! { credit::Standing = CreditStanding { Active, Voided, Expired } }
row! { Commitment, commitment: Uuid = Commitment { promise, remaining, version, unbilled } }
message! { Promise = CommitmentPromise { currency, amount, from, through, reason } }

// Invoices.
row! {
    Invoice, invoice: Uuid = Invoice {
        bill, standing, number, drafted_at, finalised_at, settled_at, reference, version
    }
}
names! { invoice::Standing = InvoiceStanding { Draft, Final, Paid, Void, WrittenOff } }
message! { Bill = Bill { period, currency, card, list, lines, total } }
variants! { invoice::Line = BillLine { line: bill_line::Line } {
    Usage = BilledUsage { sku, dimension, unit, tier, quantity, unit_price, amount, from }
    Minimum = BilledMinimum { amount }
    Purchase = BilledPurchase { commitment, amount }
    Credit = BilledCredit { credit, amount }
    Commitment = BilledCommitment { commitment, amount }
    Tax = BilledTax { ppm, base, amount }
} }

// What is kept of a tenant.
row! { BTreeMap<Dimension, u64>, period: Period = PeriodUsage(quantities) }
row! { u64, number: u64 = ReversedEntry(by) }

impl Row<stored::Book> for Book {
    type Key = TenantId;

    fn to_row(&self, tenant: &TenantId) -> stored::Book {
        stored::Book {
            tenant: tenant.to_stored(),
            head_number: self.head.number,
            head_hash: self.head.hash.to_stored(),
            balances: self.balances.to_stored(),
            usage: self.usage.to_stored(),
            marks: self.marks.to_stored(),
            closed_through: self.closed_through.to_stored(),
            forgotten_through: self.forgotten_through.to_stored(),
            terms: self.terms.to_stored(),
            credits: self.credits.to_stored(),
            commitments: self.commitments.to_stored(),
            invoices: self.invoices.to_stored(),
            entries: self.entries.to_stored(),
            reversed: self.reversed.to_stored(),
            version: self.version.to_stored(),
            attributed: self.attributed.to_stored(),
            repriced: self.repriced.to_stored(),
        }
    }

    fn from_row(book: stored::Book) -> Result<(TenantId, Self), DecodeError> {
        let read = Self {
            head: Head {
                number: book.head_number,
                hash: field("head_hash", book.head_hash)?,
            },
            balances: field("balances", book.balances)?,
            usage: field("usage", book.usage)?,
            marks: field("marks", book.marks)?,
            closed_through: field("closed_through", book.closed_through)?,
            forgotten_through: field("forgotten_through", book.forgotten_through)?,
            terms: field("terms", book.terms)?,
            credits: field("credits", book.credits)?,
            commitments: field("commitments", book.commitments)?,
            invoices: field("invoices", book.invoices)?,
            entries: field("entries", book.entries)?,
            reversed: field("reversed", book.reversed)?,
            version: field("version", book.version)?,
            attributed: field("attributed", book.attributed)?,
            repriced: field("repriced", book.repriced)?,
        };
        Ok((field("tenant", book.tenant)?, read))
    }
}

impl Row<stored::UsageMark> for Mark {
    type Key = (Source, Dimension);

    fn to_row(&self, (source, dimension): &Self::Key) -> stored::UsageMark {
        stored::UsageMark {
            source: source.to_stored(),
            dimension: dimension.to_stored(),
            epoch: self.epoch,
            from: self.from,
            to: self.to,
            quantity: self.quantity,
        }
    }

    fn from_row(mark: stored::UsageMark) -> Result<(Self::Key, Self), DecodeError> {
        let key = (
            field("source", mark.source)?,
            field("dimension", mark.dimension)?,
        );
        let mark = Self {
            epoch: mark.epoch,
            from: mark.from,
            to: mark.to,
            quantity: mark.quantity,
        };
        Ok((key, mark))
    }
}

impl Row<stored::AttributedUsage> for u64 {
    type Key = (Period, Dimension, Labels);

    fn to_row(&self, (period, dimension, labels): &Self::Key) -> stored::AttributedUsage {
        stored::AttributedUsage {
            period: period.to_stored(),
            dimension: dimension.to_stored(),
            labels: labels.clone(),
            quantity: *self,
        }
    }

    fn from_row(used: stored::AttributedUsage) -> Result<(Self::Key, Self), DecodeError> {
        let key = (
            field("period", used.period)?,
            field("dimension", used.dimension)?,
            used.labels,
        );
        Ok((key, used.quantity))
    }
}

impl Row<stored::RepricedUsage> for u64 {
    type Key = (Start, Dimension);

    fn to_row(&self, (since, dimension): &Self::Key) -> stored::RepricedUsage {
        stored::RepricedUsage {
            since: since.to_stored(),
            dimension: dimension.to_stored(),
            quantity: *self,
        }
    }

    fn from_row(used: stored::RepricedUsage) -> Result<(Self::Key, Self), DecodeError> {
        let key = (
            field("since", used.since)?,
            field("dimension", used.dimension)?,
        );
        Ok((key, used.quantity))
    }
}

/// A balance is stored as the line that would make it.
impl Row<stored::EntryLine> for i64 {
    type Key = (Account, Currency);

    fn to_row(&self, (account, currency): &Self::Key) -> stored::EntryLine {
        let line = journal::Line {
            account: account.clone(),
            currency: *currency,
            amount: *self,
        };
        line.to_stored()
    }

    fn from_row(line: stored::EntryLine) -> Result<(Self::Key, Self), DecodeError> {
        let line = journal::Line::from_stored(line)?;
        Ok(((line.account, line.currency), line.amount))
    }
}

impl Stored<u32> for Start {
    fn to_stored(&self) -> u32 {
        self.number()
    }

    fn from_stored(number: u32) -> Result<Self, DecodeError> {
        let start = Self::from_number(number);
        start.ok_or_else(|| illegal(format!("`{number}` is not a valid day number")))
    }
}

impl Stored<u32> for Period {
    fn to_stored(&self) -> u32 {
        self.number()
    }

    fn from_stored(number: u32) -> Result<Self, DecodeError> {
        let period = Self::from_number(number);
        period.ok_or_else(|| illegal(format!("`{number}` is not a valid billing period number")))
    }
}
