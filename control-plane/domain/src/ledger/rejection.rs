//! Errors of ledger commands.

use takt_model::TenantId;
use uuid::Uuid;

use super::credit::{EXPIRY_GRACE, MAX_COMMITMENTS, MAX_CREDITS, MAX_SCOPE};
use super::entry::{MAX_ENTRY_LINES, MAX_MEMO_BYTES};
use super::invoice::{MAX_INVOICES, MAX_REFERENCE_BYTES};
use super::rate_card::{MAX_CARDS, MAX_LISTS, MAX_SKUS, MAX_TERMS, MAX_TIERS};
use super::usage::{MAX_DIMENSIONS, MAX_OPEN_PERIODS, MAX_RANGES, MAX_WATERMARKS};
use super::{
    BillingPeriod, CardName, Currency, Dimension, EffectiveDate, KEPT_ENTRIES, KEPT_PERIODS,
    MAX_AMOUNT, MAX_RETIRED, Sku, Source,
};
use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::details::rejections;

rejections! {
    pub enum LedgerError;

    #[error("tenant `{0}` is unknown, so nothing can be posted to its ledger; create it with `takt ctl tenant create {0}`")]
    TenantUnknown(TenantId) => NotFound.into_field_details("tenant", "TENANT_UNKNOWN"),

    // --- usage ---
    #[error("the usage report has {0} ranges, but the limit is {MAX_RANGES}; split it into several reports")]
    ReportTooLong(usize) => Invalid.into_field_details("ranges", "USAGE_REPORT_TOO_LONG"),
    #[error("the usage report has an empty range, from `{from}` to `{to}`")]
    RangeEmpty { from: u64, to: u64 } => Invalid.into_field_details("ranges", "USAGE_RANGE_EMPTY"),
    #[error(
        "source `{by}` reported `{dimension}` for tenant `{tenant}` from `{from}` to `{to}` in epoch \
         `{epoch}`, but the next range must start at `{expected}`, because usage ranges must have no gaps or overlaps"
    )]
    RangeMisplaced {
        by: Source,
        epoch: u64,
        tenant: TenantId,
        dimension: Dimension,
        from: u64,
        to: u64,
        expected: u64,
    } => Conflict.into_field_details("ranges", "USAGE_RANGE_MISPLACED"),
    #[error(
        "the usage range from `{from}` to `{to}` was already posted with quantity `{posted}`, but is now reported with `{asked}`"
    )]
    RangeDiffers {
        from: u64,
        to: u64,
        posted: u64,
        asked: u64,
    } => Conflict.into_field_details("ranges", "USAGE_RANGE_DIFFERS"),
    #[error(
        "source `{by}` reported usage for epoch `{asked}`, which has ended; the current epoch is `{current}` (an epoch is a numbered series of usage reports from one source)"
    )]
    EpochClosed {
        by: Source,
        asked: u64,
        current: u64,
    } => Conflict.into_field_details("epoch", "USAGE_EPOCH_CLOSED"),
    #[error("the usage is dated more than a day in the future; check the clock of the reporting source")]
    UsageFromTheFuture => Invalid.into_field_details("ranges", "USAGE_FROM_THE_FUTURE"),
    #[error("the quantity of `{0}` overflows 64 bits")]
    QuantityTooLarge(Dimension) => Conflict.into_field_details("ranges", "USAGE_QUANTITY_TOO_LARGE"),
    #[error("tenant `{0}` would exceed the limit of {MAX_DIMENSIONS} usage dimensions per billing period")]
    TooManyDimensions(TenantId) => Conflict.into_details("USAGE_TOO_MANY_DIMENSIONS"),
    #[error(
        "tenant `{0}` would exceed the limit of {MAX_OPEN_PERIODS} open billing periods; close the earliest one"
    )]
    TooManyOpenPeriods(TenantId) => Conflict.into_details("USAGE_TOO_MANY_OPEN_PERIODS"),
    #[error("tenant `{0}` would exceed the limit of {MAX_WATERMARKS} usage sources; retire sources that no longer report")]
    TooManySources(TenantId) => Conflict.into_details("USAGE_TOO_MANY_SOURCES"),
    #[error("the limit of {MAX_RETIRED} retired usage sources is reached")]
    TooManyRetired => Conflict.into_details("USAGE_TOO_MANY_RETIRED"),

    // --- periods ---
    #[error("billing period `{0}` has not ended yet")]
    PeriodNotOver(BillingPeriod) => Conflict.into_field_details("period", "PERIOD_NOT_OVER"),
    #[error("the earlier billing period `{0}` has usage and is still open; close it first")]
    PeriodsOutOfOrder(BillingPeriod) => Conflict.into_field_details("period", "PERIODS_OUT_OF_ORDER"),
    #[error("billing period `{1}` of tenant `{0}` is still open; close it first, or request a preview")]
    PeriodOpen(TenantId, BillingPeriod) => Conflict.into_field_details("period", "PERIOD_OPEN"),
    #[error(
        "billing period `{0}` is too old to invoice: only the last {KEPT_PERIODS} closed periods can be invoiced; post an adjustment instead"
    )]
    PeriodForgotten(BillingPeriod) => Conflict.into_field_details("period", "PERIOD_FORGOTTEN"),

    // --- prices ---
    #[error("rate card `{0}` is unknown")]
    CardUnknown(CardName) => NotFound.into_field_details("card", "RATE_CARD_UNKNOWN"),
    #[error("rate card `{0}` already exists; change its prices, or choose another name")]
    CardExists(CardName) => Conflict.into_field_details("card", "RATE_CARD_EXISTS"),
    #[error("the currency of rate card `{0}` is `{1}` and cannot be changed; create a new rate card for another currency")]
    CardCurrency(CardName, Currency) => Conflict.into_field_details("currency", "RATE_CARD_CURRENCY"),
    #[error("rate card `{0}` cannot be deleted, because the billing terms of tenant `{1}` use it")]
    CardInUse(CardName, TenantId) => Conflict.into_details("RATE_CARD_IN_USE"),
    #[error(
        "prices cannot start on `{from}`, because today is `{today}` and usage up to now is already counted at the current prices; \
         start the new prices tomorrow or later, or specify a month to reprice that whole month"
    )]
    PricesBegun { from: EffectiveDate, today: EffectiveDate } => Conflict.into_field_details("from", "PRICES_BEGUN"),
    #[error(
        "the prices that started on `{0}` cannot be deleted, because usage may already be counted at them; change these prices instead"
    )]
    PricesInEffect(EffectiveDate) => Conflict.into_field_details("from", "PRICES_BEGUN"),
    #[error("rate card `{0}` has no prices at the start of billing period `{1}`")]
    NoPrices(CardName, BillingPeriod) => Conflict.into_details("PRICES_MISSING"),
    #[error("the limit of {MAX_CARDS} rate cards is reached; delete unused rate cards")]
    TooManyCards => Conflict.into_details("TOO_MANY_RATE_CARDS"),
    #[error("rate card `{0}` has reached the limit of {MAX_LISTS} price lists")]
    TooManyLists(CardName) => Conflict.into_details("TOO_MANY_PRICE_LISTS"),
    #[error("the price list has {0} SKUs, but the limit is {MAX_SKUS}")]
    TooManySkus(usize) => Invalid.into_field_details("prices", "TOO_MANY_SKUS"),
    #[error("SKU `{0}` has more than {MAX_TIERS} tiers")]
    TooManyTiers(Sku) => Invalid.into_field_details("prices", "TOO_MANY_TIERS"),
    #[error(
        "the tiers of SKU `{0}` must have increasing upper limits and end with exactly one unlimited tier"
    )]
    TiersMalformed(Sku) => Invalid.into_field_details("prices", "TIERS_MALFORMED"),
    #[error("the unit of SKU `{0}` is zero; set it to the quantity that the price applies to")]
    UnitZero(Sku) => Invalid.into_field_details("prices", "UNIT_ZERO"),
    #[error("the price of `{0}` is negative; grant a credit instead")]
    PriceNegative(String) => Invalid.into_field_details("prices", "PRICE_NEGATIVE"),
    #[error("the price of `{0}` is `{1}` micro-units, but the maximum is {MAX_AMOUNT} (one billion currency units)")]
    PriceTooHigh(String, i64) => Invalid.into_field_details("prices", "PRICE_TOO_HIGH"),
    #[error("a tax rate of `{0}` parts per million is more than 100%")]
    TaxTooHigh(u32) => Invalid.into_field_details("tax_ppm", "TAX_TOO_HIGH"),
    #[error("`since` must be within `{0}`, the first billing period of the terms")]
    SinceOutsidePeriod(BillingPeriod) => Invalid.into_field_details("since", "TERMS_SINCE_OUTSIDE_PERIOD"),
    #[error(
        "the terms would end before they start; correct `from`, `since` or `until` (a time given as a number counts nanoseconds)"
    )]
    UntilBeforeSince => Invalid.into_field_details("until", "TERMS_UNTIL_BEFORE_SINCE"),
    #[error(
        "this change would affect the final invoice `{invoice}` of tenant `{tenant}` for `{period}`; void \
         that invoice first, or start the change in a later period"
    )]
    Billed {
        tenant: TenantId,
        invoice: Uuid,
        period: BillingPeriod,
    } => Conflict.into_field_details("from", "PERIOD_BILLED"),
    #[error(
        "cannot switch to `{currency}` while credit or commitment `{id}` has a balance in `{of}`; use it up or void it first"
    )]
    TermsCurrency {
        id: Uuid,
        of: Currency,
        currency: Currency,
    } => Conflict.into_field_details("card", "TERMS_CURRENCY"),
    #[error(
        "the billing terms change their currency in the middle of `{0}`, but an invoice has only one; \
         start the new terms at the beginning of a month"
    )]
    CurrencyChangesMidMonth(BillingPeriod) => Conflict.into_field_details("since", "TERMS_CURRENCY"),
    #[error(
        "the billing terms cannot start or end at that time, because the usage of `{0}` before and after it is \
         recorded as one total; choose a midnight (UTC), or a time in the future"
    )]
    TermsDivideUsage(Dimension) => Conflict.into_details("TERMS_DIVIDE_USAGE"),
    #[error("tenant `{0}` has reached the limit of {MAX_TERMS} sets of billing terms")]
    TooManyTerms(TenantId) => Conflict.into_details("TOO_MANY_TERMS"),
    #[error("tenant `{0}` has no billing terms for period `{1}`; set its terms first")]
    TermsMissing(TenantId, BillingPeriod) => Conflict.into_details("TERMS_MISSING"),

    // --- credits and commitments ---
    #[error("the amount must be greater than zero, but is `{0}`")]
    AmountNotPositive(i64) => Invalid.into_field_details("amount", "AMOUNT_NOT_POSITIVE"),
    #[error("amounts in `{currency}` must be multiples of `{smallest}` micro-units, the smallest payable amount")]
    AmountNotPayable { currency: Currency, smallest: i64 } => Invalid.into_field_details("amount", "AMOUNT_NOT_PAYABLE"),
    #[error("the amount is `{0}` micro-units, but the maximum is {MAX_AMOUNT} (one billion currency units)")]
    AmountOutOfBounds(i64) => Invalid.into_field_details("amount", "AMOUNT_OUT_OF_BOUNDS"),
    #[error("the amount of {0} is too large: it overflows 64 bits in micro-units")]
    AmountTooLarge(String) => Invalid.into_details("AMOUNT_TOO_LARGE"),
    #[error("credit `{0}` is unknown")]
    CreditUnknown(Uuid) => NotFound.into_field_details("credit", "CREDIT_UNKNOWN"),
    #[error("credit `{0}` is already voided or expired")]
    CreditOver(Uuid) => Conflict.into_field_details("credit", "CREDIT_OVER"),
    #[error(
        "draft invoice `{invoice}` uses credit `{credit}`; finalise or void the invoice first"
    )]
    CreditHeld { credit: Uuid, invoice: Uuid } => Conflict.into_details("CREDIT_HELD"),
    #[error("the expiry of the credit must be in the future")]
    CreditExpiresInThePast => Invalid.into_field_details("expires", "CREDIT_EXPIRES_IN_THE_PAST"),
    #[error(
        "credit `{0}` cannot be expired now: it has no expiry date, or the grace period of {days} days after that date has not ended",
        days = EXPIRY_GRACE.as_secs() / 86_400
    )]
    CreditNotExpired(Uuid) => Conflict.into_details("CREDIT_NOT_EXPIRED"),
    #[error("tenant `{0}` has reached the limit of {MAX_CREDITS} credits with a remaining balance")]
    TooManyCredits(TenantId) => Conflict.into_details("TOO_MANY_CREDITS"),
    #[error("the scope of the credit has {0} SKUs, but the limit is {MAX_SCOPE}")]
    ScopeTooLong(usize) => Invalid.into_field_details("scope", "CREDIT_SCOPE_TOO_LONG"),
    #[error("commitment `{0}` is unknown or has ended")]
    CommitmentUnknown(Uuid) => NotFound.into_field_details("commitment", "COMMITMENT_UNKNOWN"),
    #[error(
        "invalid commitment from `{from}` through `{through}`: it ends before it starts, or starts in a closed billing period"
    )]
    CommitmentPeriods { from: BillingPeriod, through: BillingPeriod } => Invalid.into_field_details("from", "COMMITMENT_PERIODS"),
    #[error("the credit must be in `{0}`, the currency of the tenant's invoices")]
    CreditCurrency(Currency) => Conflict.into_field_details("currency", "CREDIT_CURRENCY"),
    #[error(
        "a final invoice has already billed or used commitment `{0}`; void that invoice first, or refund the remainder as a credit"
    )]
    CommitmentBilled(Uuid) => Conflict.into_field_details("commitment", "COMMITMENT_BILLED"),
    #[error("the commitment must be in `{0}`, the currency of the tenant's invoices")]
    CommitmentCurrency(Currency) => Conflict.into_field_details("currency", "COMMITMENT_CURRENCY"),
    #[error("the commitment cannot expire yet: it covers billing period `{0}`, which can still be invoiced")]
    CommitmentNotOver(BillingPeriod) => Conflict.into_details("COMMITMENT_NOT_OVER"),
    #[error("tenant `{0}` has reached the limit of {MAX_COMMITMENTS} commitments")]
    TooManyCommitments(TenantId) => Conflict.into_details("TOO_MANY_COMMITMENTS"),

    // --- invoices ---
    #[error(
        "cannot invoice tenant `{tenant}` for period `{period}`: the amount of {what} overflows 64 bits \
         in micro-units; check the unit of each price"
    )]
    BillTooLarge {
        tenant: TenantId,
        period: BillingPeriod,
        what: String,
    } => Conflict.into_details("INVOICE_TOO_LARGE"),
    #[error("invoice `{0}` is unknown")]
    InvoiceUnknown(Uuid) => NotFound.into_field_details("invoice", "INVOICE_UNKNOWN"),
    #[error("billing period `{1}` already has invoice `{0}`; void it before drafting another")]
    InvoiceExists(Uuid, BillingPeriod) => Conflict.into_field_details("period", "INVOICE_EXISTS"),
    #[error("invoice `{0}` is still a draft; finalise it first")]
    InvoiceDraft(Uuid) => Conflict.into_details("INVOICE_DRAFT"),
    #[error(
        "invoice `{invoice}` is already settled (reference `{reference}`); correct it with an adjustment or a credit"
    )]
    InvoiceSettled { invoice: Uuid, reference: String } => Conflict.into_details("INVOICE_SETTLED"),
    #[error(
        "tenant `{0}` has reached the limit of {MAX_INVOICES} invoices that are unsettled or from its last \
         {KEPT_PERIODS} billing periods"
    )]
    TooManyInvoices(TenantId) => Conflict.into_details("TOO_MANY_INVOICES"),
    #[error("the reference is {0} bytes long, but the limit is {MAX_REFERENCE_BYTES}")]
    ReferenceTooLong(usize) => Invalid.into_field_details("reference", "REFERENCE_TOO_LONG"),

    // --- entries ---
    #[error("the ledger entry is unbalanced: debits and credits in `{currency}` differ by `{difference}` micro-units")]
    EntryUnbalanced {
        currency: Currency,
        difference: i128,
    } => Invalid.into_field_details("lines", "ENTRY_UNBALANCED"),
    #[error("the ledger entry has no line with a non-zero amount")]
    EntryEmpty => Invalid.into_field_details("lines", "ENTRY_EMPTY"),
    #[error("the ledger entry has {0} lines, but the limit is {MAX_ENTRY_LINES}")]
    EntryTooLong(usize) => Invalid.into_field_details("lines", "ENTRY_TOO_LONG"),
    #[error("the memo is {0} bytes long, but the limit is {MAX_MEMO_BYTES}")]
    MemoTooLong(usize) => Invalid.into_field_details("memo", "MEMO_TOO_LONG"),
    #[error("`{field}` must {rule}")]
    DetailInvalid {
        field: &'static str,
        rule: String,
    } as Self::DetailInvalid { field, .. } => Invalid.into_field_details(field, "INVOICE_DETAIL_INVALID"),
    #[error("ledger entry `{0}` is not among the tenant's last {KEPT_ENTRIES} entries")]
    EntryUnknown(u64) => NotFound.into_field_details("number", "ENTRY_UNKNOWN"),
    #[error("ledger entry `{0}` is not a manual entry and cannot be reversed; void the credit or invoice that created it")]
    EntryNotByHand(u64) => Conflict.into_field_details("number", "ENTRY_NOT_BY_HAND"),
    #[error("ledger entry `{number}` was already reversed by entry `{by}`")]
    EntryReversed { number: u64, by: u64 } => Conflict.into_field_details("number", "ENTRY_REVERSED"),
    #[error("manual entries cannot post to credit or commitment accounts; grant or void a credit or commitment instead")]
    AccountNotByHand => Invalid.into_field_details("lines", "ACCOUNT_NOT_BY_HAND"),
}
