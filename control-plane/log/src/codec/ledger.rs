//! Stored form of the billing ledger's events and state. The admin API uses the same messages for the values in them.

mod posting;

use std::collections::BTreeMap;

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::ledger::credit::{self, CreditSpec, SpendCommitmentSpec};
use takt_domain::ledger::entry::{self, Account};
use takt_domain::ledger::invoice::{self, InvoiceDetails, ItemisedCharges};
use takt_domain::ledger::rate_card::{
    BillingRateCard, Price, PricingTier, RateCardPrices, TieredPricingModel,
};
use takt_domain::ledger::timeline::{UsageSlice, UsageTimeline};
use takt_domain::ledger::usage::UsageWatermark;
use takt_domain::ledger::{
    BillingPeriod, BillingTerms, CardName, Credit, Currency, Dimension, EffectiveDate, Event,
    HashChainHead, Invoice, Labels, Ledger, Source, SpendCommitment, TenantLedger,
};
use takt_model::TenantId;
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
    PricesDeleted = PricesDeleted { card, from }
    TermsDeleted = TermsDeleted { tenant, from }
} }

message! { Ledger = Ledger { books, cards, retired, last_invoice, closed_through } }
row! { u64, source: Source = SourceRetired(epoch) }

// Prices.
row! { BillingRateCard, card: CardName = RateCard { currency, lists, version } }
row! { RateCardPrices, from: EffectiveDate = DatedPriceList(list) }
message! { RateCardPrices = PriceList { prices, minimum, issuer, payment_days } }
message! { Price = Price { dimension, unit, included, scheme, tiers } }
names! { TieredPricingModel = PriceScheme { Graduated, Volume } }
message! { PricingTier = PriceTier { up_to, unit_price } }
row! { BillingTerms, from: BillingPeriod = DatedTerms(terms) }
message! {
    BillingTerms = Terms { card, overrides, minimum, tax_ppm, since, until, recipient, cost_centre, payment_days }
}

// Credits and commitments.
row! { Credit, credit: Uuid = Credit { grant, remaining, granted_at, version; status = standing } }
message! { CreditSpec = CreditGrant { currency, amount, priority, expires, scope, prepaid, reason } }
names! { credit::CreditStatus = CreditStanding { Active, Voided, Expired } }
row! { SpendCommitment, commitment: Uuid = Commitment { promise, remaining, version, unbilled } }
message! { SpendCommitmentSpec = CommitmentPromise { currency, amount, from, through, reason } }

// Invoices.
row! {
    Invoice, invoice: Uuid = Invoice {
        bill, number, drafted_at, finalised_at, settled_at, reference, version; status = standing
    }
}
names! { invoice::InvoiceStatus = InvoiceStanding { Draft, Final, Paid, Void, WrittenOff } }
message! {
    ItemisedCharges = Bill { period, currency, card, list, lines, total }
    + details: InvoiceDetails { issuer, recipient, cost_centre, payment_days }
}
variants! { invoice::LineItem = BillLine { line: bill_line::Line } {
    Usage = BilledUsage { sku, dimension, unit, tier, quantity, unit_price, amount, from }
    Minimum = BilledMinimum { amount }
    Purchase = BilledPurchase { commitment, amount }
    Credit = BilledCredit { credit, amount }
    Commitment = BilledCommitment { commitment, amount }
    Tax = BilledTax { ppm, base, amount }
} }

// Each tenant's billing records.
row! { BTreeMap<Dimension, u64>, period: BillingPeriod = PeriodUsage(quantities) }
row! { u64, number: u64 = ReversedEntry(by) }

row! {
    TenantLedger, tenant: TenantId = Book {
        balances, usage, closed_through, forgotten_through, terms, credits, commitments, invoices, entries,
        reversed, version, attributed, repriced, timelines; watermarks = marks
    } + head: HashChainHead { ; number = head_number, hash = head_hash }
}
row! { UsageWatermark, source: Source, dimension: Dimension = UsageMark { epoch, from, to, quantity } }
row! { u64, period: BillingPeriod, dimension: Dimension, labels: Labels = AttributedUsage(quantity) }
row! { u64, since: EffectiveDate, dimension: Dimension = RepricedUsage(quantity) }
row! { UsageTimeline, period: BillingPeriod, dimension: Dimension = UsageTimeline { slices } }
message! { UsageSlice = UsageSlice { start, end, quantity } }

/// Stores the balance of one account in one currency, reusing the message for a line of a ledger entry.
impl Row<stored::EntryLine> for i64 {
    type Key = (Account, Currency);

    fn to_row(&self, (account, currency): &Self::Key) -> stored::EntryLine {
        let line = entry::EntryLine {
            account: account.clone(),
            currency: *currency,
            amount: *self,
        };
        line.to_stored()
    }

    fn from_row(line: stored::EntryLine) -> Result<(Self::Key, Self), DecodeError> {
        let line = entry::EntryLine::from_stored(line)?;
        Ok(((line.account, line.currency), line.amount))
    }
}

impl Stored<u32> for EffectiveDate {
    fn to_stored(&self) -> u32 {
        self.to_stored_number()
    }

    fn from_stored(number: u32) -> Result<Self, DecodeError> {
        let start = Self::from_stored_number(number);
        start.ok_or_else(|| illegal(format!("`{number}` is not a valid day number")))
    }
}

impl Stored<u32> for BillingPeriod {
    fn to_stored(&self) -> u32 {
        self.to_month_number()
    }

    fn from_stored(number: u32) -> Result<Self, DecodeError> {
        let period = Self::from_month_number(number);
        period.ok_or_else(|| illegal(format!("`{number}` is not a valid billing period number")))
    }
}
