//! The ways the ledger says no.

use takt_model::TenantId;
use uuid::Uuid;

use super::card::{MAX_CARDS, MAX_LISTS, MAX_SKUS, MAX_TERMS, MAX_TIERS};
use super::credit::{EXPIRY_GRACE, MAX_COMMITMENTS, MAX_CREDITS, MAX_SCOPE};
use super::invoice::{MAX_INVOICES, MAX_REFERENCE_BYTES};
use super::journal::{MAX_ENTRY_LINES, MAX_MEMO_BYTES};
use super::usage::{MAX_DIMENSIONS, MAX_MARKS, MAX_OPEN_PERIODS, MAX_RANGES};
use super::{
    CardName, Currency, Dimension, KEPT_ENTRIES, KEPT_PERIODS, MAX_AMOUNT, MAX_RETIRED, Period,
    Sku, Source, Start,
};
use crate::Kind::{Conflict, Invalid, NotFound};
use crate::details::rejections;

rejections! {
    #[error("tenant `{0}` is unknown, so nothing can be booked for it; create it with `takt ctl tenant create {0}`")]
    TenantUnknown(TenantId) => NotFound.at("tenant", "TENANT_UNKNOWN"),

    // --- usage ---
    #[error("the report has {0} ranges, at most {MAX_RANGES} are allowed; send several reports")]
    ReportTooLong(usize) => Invalid.at("ranges", "USAGE_REPORT_TOO_LONG"),
    #[error("the range from `{from}` to `{to}` is empty")]
    RangeEmpty { from: u64, to: u64 } => Invalid.at("ranges", "USAGE_RANGE_EMPTY"),
    #[error(
        "`{by}` reported `{dimension}` of tenant `{tenant}` from `{from}` to `{to}` in epoch `{epoch}`, \
         but the range expected next begins at `{expected}`"
    )]
    RangeMisplaced {
        by: Source,
        epoch: u64,
        tenant: TenantId,
        dimension: Dimension,
        from: u64,
        to: u64,
        expected: u64,
    } => Conflict.at("ranges", "USAGE_RANGE_MISPLACED"),
    #[error(
        "the range from `{from}` to `{to}` was posted with quantity `{posted}` and is now reported with `{asked}`"
    )]
    RangeDiffers {
        from: u64,
        to: u64,
        posted: u64,
        asked: u64,
    } => Conflict.at("ranges", "USAGE_RANGE_DIFFERS"),
    #[error(
        "`{by}` reported for epoch `{asked}`, which is over; epoch `{current}` is the one to report for"
    )]
    EpochClosed {
        by: Source,
        asked: u64,
        current: u64,
    } => Conflict.at("epoch", "USAGE_EPOCH_CLOSED"),
    #[error("the usage lies more than a day in the future; check the clock of the source")]
    UsageFromTheFuture => Invalid.at("ranges", "USAGE_FROM_THE_FUTURE"),
    #[error("the quantity of `{0}` is beyond what 64 bits hold")]
    QuantityTooLarge(Dimension) => Conflict.at("ranges", "USAGE_QUANTITY_TOO_LARGE"),
    #[error("tenant `{0}` would have more than {MAX_DIMENSIONS} dimensions in a period")]
    TooManyDimensions(TenantId) => Conflict.because("USAGE_TOO_MANY_DIMENSIONS"),
    #[error(
        "tenant `{0}` would have more than {MAX_OPEN_PERIODS} open periods; close the earliest"
    )]
    TooManyOpenPeriods(TenantId) => Conflict.because("USAGE_TOO_MANY_OPEN_PERIODS"),
    #[error("tenant `{0}` would have more than {MAX_MARKS} sources; retire those that are no more")]
    TooManySources(TenantId) => Conflict.because("USAGE_TOO_MANY_SOURCES"),
    #[error("{MAX_RETIRED} sources are retired, no more are allowed")]
    TooManyRetired => Conflict.because("USAGE_TOO_MANY_RETIRED"),

    // --- periods ---
    #[error("period `{0}` is not over")]
    PeriodNotOver(Period) => Conflict.at("period", "PERIOD_NOT_OVER"),
    #[error("period `{0}` has usage and is still open; close it first")]
    PeriodsOutOfOrder(Period) => Conflict.at("period", "PERIODS_OUT_OF_ORDER"),
    #[error("period `{1}` of tenant `{0}` is open; close it first, or ask for a preview")]
    PeriodOpen(TenantId, Period) => Conflict.at("period", "PERIOD_OPEN"),
    #[error(
        "{KEPT_PERIODS} periods after `{0}` are closed, which is too long ago for an invoice; post an adjustment"
    )]
    PeriodForgotten(Period) => Conflict.at("period", "PERIOD_FORGOTTEN"),

    // --- prices ---
    #[error("rate card `{0}` is unknown")]
    CardUnknown(CardName) => NotFound.at("card", "RATE_CARD_UNKNOWN"),
    #[error("rate card `{0}` is in `{1}` for ever; make another card for another currency")]
    CardCurrency(CardName, Currency) => Conflict.at("currency", "RATE_CARD_CURRENCY"),
    #[error("rate card `{0}` holds for tenant `{1}`; a card with terms on it cannot be deleted")]
    CardInUse(CardName, TenantId) => Conflict.because("RATE_CARD_IN_USE"),
    #[error(
        "today is `{today}`, and what was used from `{from}` on is counted already; within a month prices begin \
         tomorrow at the earliest, or with the month for all of it"
    )]
    PricesBegun { from: Start, today: Start } => Conflict.at("from", "PRICES_BEGUN"),
    #[error("rate card `{0}` has no prices for the beginning of period `{1}`")]
    NoPrices(CardName, Period) => Conflict.because("PRICES_MISSING"),
    #[error("there are {MAX_CARDS} rate cards, no more are allowed")]
    TooManyCards => Conflict.because("TOO_MANY_RATE_CARDS"),
    #[error("rate card `{0}` has {MAX_LISTS} lists of prices, no more are allowed")]
    TooManyLists(CardName) => Conflict.because("TOO_MANY_PRICE_LISTS"),
    #[error("{0} SKUs are too many, at most {MAX_SKUS} are allowed")]
    TooManySkus(usize) => Invalid.at("prices", "TOO_MANY_SKUS"),
    #[error("SKU `{0}` has more than {MAX_TIERS} tiers")]
    TooManyTiers(Sku) => Invalid.at("prices", "TOO_MANY_TIERS"),
    #[error(
        "the tiers of SKU `{0}` must rise, and only the last, which must be there, has no bound"
    )]
    TiersMalformed(Sku) => Invalid.at("prices", "TIERS_MALFORMED"),
    #[error("the unit of SKU `{0}` is zero; say what quantity a price is for")]
    UnitZero(Sku) => Invalid.at("prices", "UNIT_ZERO"),
    #[error("the price of `{0}` is negative; grant a credit instead")]
    PriceNegative(String) => Invalid.at("prices", "PRICE_NEGATIVE"),
    #[error("`{1}` micro-units for `{0}` are more than {MAX_AMOUNT}, a billion, which is the most that a price may be")]
    PriceTooHigh(String, i64) => Invalid.at("prices", "PRICE_TOO_HIGH"),
    #[error("a tax of `{0}` parts per million is more than all")]
    TaxTooHigh(u32) => Invalid.at("tax_ppm", "TAX_TOO_HIGH"),
    #[error("service must begin within `{0}`, the first period of the terms")]
    SinceOutsidePeriod(Period) => Invalid.at("since", "TERMS_SINCE_OUTSIDE_PERIOD"),
    #[error("service would end before it begins; put `since` or `until` right")]
    UntilBeforeSince => Invalid.at("until", "TERMS_UNTIL_BEFORE_SINCE"),
    #[error(
        "invoice `{invoice}` of tenant `{tenant}` for `{period}` is final and comes of what holds now; void it first, or \
         begin with a later period"
    )]
    Billed {
        tenant: TenantId,
        invoice: Uuid,
        period: Period,
    } => Conflict.at("from", "PERIOD_BILLED"),
    #[error(
        "`{id}` is a credit or commitment in `{of}`, which could pay for nothing in `{currency}`; use it up or void it first"
    )]
    TermsCurrency {
        id: Uuid,
        of: Currency,
        currency: Currency,
    } => Conflict.at("card", "TERMS_CURRENCY"),
    #[error("tenant `{0}` has {MAX_TERMS} terms, no more are allowed")]
    TooManyTerms(TenantId) => Conflict.because("TOO_MANY_TERMS"),
    #[error("nothing is agreed with tenant `{0}` for period `{1}`; set its terms")]
    TermsMissing(TenantId, Period) => Conflict.because("TERMS_MISSING"),

    // --- credits and commitments ---
    #[error("the amount `{0}` is not positive")]
    AmountNotPositive(i64) => Invalid.at("amount", "AMOUNT_NOT_POSITIVE"),
    #[error("amounts in `{currency}` are multiples of `{smallest}` micro-units: nobody can pay less")]
    AmountNotPayable { currency: Currency, smallest: i64 } => Invalid.at("amount", "AMOUNT_NOT_PAYABLE"),
    #[error("`{0}` micro-units are more than {MAX_AMOUNT}, a billion, which is the most that an amount may be")]
    AmountOutOfBounds(i64) => Invalid.at("amount", "AMOUNT_OUT_OF_BOUNDS"),
    #[error("the amount of {0} is beyond what 64 bits of micro-units hold")]
    AmountTooLarge(String) => Invalid.because("AMOUNT_TOO_LARGE"),
    #[error("credit `{0}` is unknown")]
    CreditUnknown(Uuid) => NotFound.at("credit", "CREDIT_UNKNOWN"),
    #[error("credit `{0}` is voided or expired")]
    CreditOver(Uuid) => Conflict.at("credit", "CREDIT_OVER"),
    #[error(
        "invoice `{invoice}` is a draft that uses credit `{credit}`; make it final or void it first"
    )]
    CreditHeld { credit: Uuid, invoice: Uuid } => Conflict.because("CREDIT_HELD"),
    #[error("the credit would expire before it is granted")]
    CreditExpiresInThePast => Invalid.at("expires", "CREDIT_EXPIRES_IN_THE_PAST"),
    #[error(
        "credit `{0}` does not expire, or not yet: it is taken back {days} days after its expiry",
        days = EXPIRY_GRACE.as_secs() / 86_400
    )]
    CreditNotExpired(Uuid) => Conflict.because("CREDIT_NOT_EXPIRED"),
    #[error("tenant `{0}` has {MAX_CREDITS} credits that are not used up, no more are allowed")]
    TooManyCredits(TenantId) => Conflict.because("TOO_MANY_CREDITS"),
    #[error("{0} SKUs are too many for the scope of a credit, at most {MAX_SCOPE} are allowed")]
    ScopeTooLong(usize) => Invalid.at("scope", "CREDIT_SCOPE_TOO_LONG"),
    #[error("commitment `{0}` is unknown or over")]
    CommitmentUnknown(Uuid) => NotFound.at("commitment", "COMMITMENT_UNKNOWN"),
    #[error(
        "a commitment from `{from}` through `{through}` ends before it begins, or begins in a closed period"
    )]
    CommitmentPeriods { from: Period, through: Period } => Invalid.at("from", "COMMITMENT_PERIODS"),
    #[error("the tenant's invoices are in `{0}`, so none could use the credit")]
    CreditCurrency(Currency) => Conflict.at("currency", "CREDIT_CURRENCY"),
    #[error(
        "an invoice that is final has asked for commitment `{0}` or used it; void that first, or give what is left back by a credit"
    )]
    CommitmentBilled(Uuid) => Conflict.at("commitment", "COMMITMENT_BILLED"),
    #[error("the tenant's invoices are in `{0}`, so none could ask for the commitment")]
    CommitmentCurrency(Currency) => Conflict.at("currency", "COMMITMENT_CURRENCY"),
    #[error("the commitment covers period `{0}`, which may still be invoiced")]
    CommitmentNotOver(Period) => Conflict.because("COMMITMENT_NOT_OVER"),
    #[error("tenant `{0}` has {MAX_COMMITMENTS} commitments, no more are allowed")]
    TooManyCommitments(TenantId) => Conflict.because("TOO_MANY_COMMITMENTS"),

    // --- invoices ---
    #[error(
        "with {what}, the invoice of tenant `{tenant}` for period `{period}` is beyond what 64 bits of micro-units hold; \
         see whether the unit of each price is what it should be"
    )]
    BillTooLarge {
        tenant: TenantId,
        period: Period,
        what: String,
    } => Conflict.because("INVOICE_TOO_LARGE"),
    #[error("invoice `{0}` is unknown")]
    InvoiceUnknown(Uuid) => NotFound.at("invoice", "INVOICE_UNKNOWN"),
    #[error("period `{1}` has invoice `{0}`; void it to draft another")]
    InvoiceExists(Uuid, Period) => Conflict.at("period", "INVOICE_EXISTS"),
    #[error("invoice `{0}` is a draft; make it final first")]
    InvoiceDraft(Uuid) => Conflict.because("INVOICE_DRAFT"),
    #[error(
        "invoice `{invoice}` is settled, with reference `{reference}`; what is settled is put right by an adjustment or a credit"
    )]
    InvoiceSettled { invoice: Uuid, reference: String } => Conflict.because("INVOICE_SETTLED"),
    #[error(
        "tenant `{0}` has {MAX_INVOICES} invoices that are not settled or of its last {KEPT_PERIODS} periods, no more are allowed"
    )]
    TooManyInvoices(TenantId) => Conflict.because("TOO_MANY_INVOICES"),
    #[error("the reference is {0} bytes long, at most {MAX_REFERENCE_BYTES} are allowed")]
    ReferenceTooLong(usize) => Invalid.at("reference", "REFERENCE_TOO_LONG"),

    // --- entries ---
    #[error("debits and credits in `{currency}` differ by `{difference}` micro-units")]
    EntryUnbalanced {
        currency: Currency,
        difference: i128,
    } => Invalid.at("lines", "ENTRY_UNBALANCED"),
    #[error("the entry moves nothing")]
    EntryEmpty => Invalid.at("lines", "ENTRY_EMPTY"),
    #[error("the entry has {0} lines, at most {MAX_ENTRY_LINES} are allowed")]
    EntryTooLong(usize) => Invalid.at("lines", "ENTRY_TOO_LONG"),
    #[error("the memo is {0} bytes long, at most {MAX_MEMO_BYTES} are allowed")]
    MemoTooLong(usize) => Invalid.at("memo", "MEMO_TOO_LONG"),
    #[error("there is no entry `{0}` among the last {KEPT_ENTRIES} of the tenant")]
    EntryUnknown(u64) => NotFound.at("number", "ENTRY_UNKNOWN"),
    #[error("entry `{0}` was not made by hand; void the credit or the invoice it is of")]
    EntryNotByHand(u64) => Conflict.at("number", "ENTRY_NOT_BY_HAND"),
    #[error("entry `{number}` was taken back by entry `{by}`")]
    EntryReversed { number: u64, by: u64 } => Conflict.at("number", "ENTRY_REVERSED"),
    #[error("credits and commitments are not booked by hand; grant, void or commit")]
    AccountNotByHand => Invalid.at("lines", "ACCOUNT_NOT_BY_HAND"),
}
