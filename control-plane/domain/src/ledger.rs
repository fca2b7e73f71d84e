//! Usage and billing: an append-only, hash-chained, double-entry ledger. Amounts are whole micro-units (millionths of a
//! currency unit).
//!
//! Every change to a tenant's usage or balances is a record, called a posting, in that tenant's hash chain ([`chain`]).
//! The state keeps one [`TenantLedger`] per tenant, with totals and the head of the chain. The postings are events, so
//! the log's history has all of them. The state therefore grows with the number of tenants, usage sources and terms,
//! but not with traffic.
//!
//! Usage is posted once even if it is reported several times ([`usage`]), priced exactly ([`rating`]), and billed by
//! calendar month ([`invoice`]). Postings are never edited. A wrong entry is corrected by an entry that reverses it.

mod apply;
mod due;
mod effective_date;
mod money;
mod names;
mod period;
mod redraft;
mod rejection;
mod rules;
mod service;
mod tenant_ledger;
mod terms;

pub mod budget;
pub mod chain;
pub mod credit;
pub mod entry;
pub(crate) mod invariants;
pub mod invoice;
pub mod rate_card;
pub mod rating;
pub mod timeline;
pub mod usage;

use std::sync::{Arc, LazyLock};

use derive_more::Display;
use takt_model::{Revision, TenantId};
use uuid::Uuid;

pub(crate) use apply::apply_event;
pub use chain::{HashChainHead, Posting, PostingHash};
pub use credit::{Credit, SpendCommitment};
pub use due::{CLOSE_AFTER, FINAL_AFTER, due_commands, periods_to_bill, unbillable_periods};
pub use effective_date::{EffectiveDate, EffectiveDateError};
pub use entry::{Account, LedgerEntry};
pub use invoice::{Invoice, ItemisedCharges};
pub use money::{Currency, CurrencyError, MAX_AMOUNT, Ratio};
pub use names::{CardName, Dimension, Labels, NameError, Sku, Source};
pub use period::{BillingPeriod, PeriodError};
pub use rate_card::{BillingRateCard, BillingTerms};
pub use rejection::LedgerError;
pub(crate) use rules::decide;
pub use tenant_ledger::{KEPT_ENTRIES, KEPT_PERIODS, TenantLedger};
pub(crate) use terms::update_billing_end_date;

use crate::describe::{
    DisplayReasonSuffix, Money, describe_posting, describe_prices, describe_terms,
};
use crate::{Map, ResourceKey, ResourceKind};

/// Maximum number of usage sources (reporters of usage, such as nodes) that can be recorded as no longer reporting.
pub const MAX_RETIRED: usize = 65_536;

/// The billing state: the account of each tenant, and the rate cards (price lists).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ledger {
    pub books: Map<TenantId, Arc<TenantLedger>>,
    pub cards: Map<CardName, Arc<BillingRateCard>>,
    /// Usage sources, such as nodes, that no longer report, each with its last epoch. An epoch numbers a series of a
    /// source's reports. Reports for this epoch or an earlier one are rejected.
    pub retired: Map<Source, u64>,
    /// Number of the last finalised invoice.
    pub last_invoice: u64,
    /// The latest billing month that is closed to new usage for at least one tenant.
    pub closed_through: Option<BillingPeriod>,
}

impl Ledger {
    /// Returns a tenant's ledger, or an empty one if the tenant has none yet.
    #[must_use]
    pub fn tenant_ledger(&self, tenant: &TenantId) -> &TenantLedger {
        static EMPTY: LazyLock<TenantLedger> = LazyLock::new(TenantLedger::default);
        self.books.get(tenant).map_or(&EMPTY, |book| book)
    }

    /// Returns the tenant and first period of all terms that would start without prices if `card` lost
    /// the price list that starts on `from`.
    pub(crate) fn terms_needing_prices(
        &self,
        card: &CardName,
        from: EffectiveDate,
    ) -> impl Iterator<Item = (&TenantId, BillingPeriod)> {
        let lists = self.cards.get(card).map(|card| &card.lists);
        let earliest_other = lists.and_then(|lists| lists.keys().copied().find(|it| *it != from));
        let lacks_prices = move |period: BillingPeriod| {
            earliest_other.is_none_or(|start| start > EffectiveDate::from(period))
        };

        self.books.iter().flat_map(move |(tenant, book)| {
            let terms = book.terms.iter();
            terms
                .filter(move |(period, terms)| terms.card == *card && lacks_prices(**period))
                .map(move |(period, _)| (tenant, *period))
        })
    }

    /// Returns the currency in which a tenant is billed for `period`, or `None` if it has no billing terms then.
    fn currency(&self, book: &TenantLedger, period: BillingPeriod) -> Option<Currency> {
        let (_, terms) = book.terms(period)?;
        self.cards.get(&terms.card).map(|card| card.currency)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Records the usage that a source, such as a node, has measured. See [`usage`].
    PostUsage {
        source: Source,
        epoch: u64,
        ranges: Vec<usage::OffsetRangeUsage>,
    },
    /// Records that a usage source, such as a node, has stopped reporting. The ledger forgets how far the source had
    /// reported, and rejects its further reports for `epoch` (a numbered series of reports) and earlier epochs.
    RetireSource {
        source: Source,
        epoch: u64,
    },
    ClosePeriod {
        tenant: TenantId,
        period: BillingPeriod,
    },
    /// Creates a rate card with its first prices. Fails if the name is in use.
    CreateCard {
        card: CardName,
        currency: Currency,
        from: EffectiveDate,
        list: rate_card::RateCardPrices,
    },
    /// Sets the prices of a rate card, starting on the day `from`. Creates the card if needed.
    PutPrices {
        card: CardName,
        currency: Currency,
        from: EffectiveDate,
        list: rate_card::RateCardPrices,
        if_match: Option<Revision>,
    },
    /// Deletes the price list that starts on `from`, and the rate card if it has no other.
    DeletePrices {
        card: CardName,
        from: EffectiveDate,
    },
    DeleteCard {
        card: CardName,
        if_match: Option<Revision>,
    },
    SetTerms {
        tenant: TenantId,
        from: BillingPeriod,
        terms: BillingTerms,
        if_match: Option<Revision>,
    },
    /// Deletes the terms that start in `from`, so that the earlier terms continue.
    DeleteTerms {
        tenant: TenantId,
        from: BillingPeriod,
    },
    /// Grants a credit, whose ID is the command's ID.
    GrantCredit {
        tenant: TenantId,
        grant: credit::CreditSpec,
    },
    VoidCredit {
        tenant: TenantId,
        credit: Uuid,
        reason: String,
        if_match: Option<Revision>,
    },
    ExpireCredit {
        tenant: TenantId,
        credit: Uuid,
    },
    /// Creates a commitment (an amount that the tenant agrees to spend). Its ID is the command's ID.
    Commit {
        tenant: TenantId,
        promise: credit::SpendCommitmentSpec,
    },
    VoidCommitment {
        tenant: TenantId,
        commitment: Uuid,
        reason: String,
        if_match: Option<Revision>,
    },
    LapseCommitment {
        tenant: TenantId,
        commitment: Uuid,
    },
    /// Drafts an invoice, whose ID is the command's ID.
    DraftInvoice {
        tenant: TenantId,
        period: BillingPeriod,
    },
    FinaliseInvoice {
        tenant: TenantId,
        invoice: Uuid,
        if_match: Option<Revision>,
    },
    PayInvoice {
        tenant: TenantId,
        invoice: Uuid,
        reference: String,
        if_match: Option<Revision>,
    },
    WriteOffInvoice {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
        if_match: Option<Revision>,
    },
    VoidInvoice {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
        if_match: Option<Revision>,
    },
    /// Posts a bookkeeping entry that an operator wrote by hand.
    Adjust {
        tenant: TenantId,
        lines: Vec<entry::EntryLine>,
        memo: String,
    },
    /// Reverses an entry that an operator posted earlier. If `lines` is not empty, posts them as the corrected entry.
    Correct {
        tenant: TenantId,
        number: u64,
        lines: Vec<entry::EntryLine>,
        memo: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("{}", describe_posting(tenant, &posting.content))]
    Posted { tenant: TenantId, posting: Posting },
    #[display("Usage source {source} is retired")]
    SourceRetired { source: Source, epoch: u64 },
    #[display("Billing period {period} is closed for {tenant}")]
    PeriodClosed {
        tenant: TenantId,
        period: BillingPeriod,
    },
    #[display("Rate card {card} has new prices starting {from}: {}", describe_prices(*currency, list))]
    PricesPut {
        card: CardName,
        currency: Currency,
        from: EffectiveDate,
        list: rate_card::RateCardPrices,
    },
    #[display("The prices of rate card {card} starting {from} are deleted")]
    PricesDeleted { card: CardName, from: EffectiveDate },
    #[display("Rate card {card} is deleted")]
    CardDeleted { card: CardName },
    #[display("{}", describe_terms(tenant, *from, terms))]
    TermsSet {
        tenant: TenantId,
        from: BillingPeriod,
        terms: BillingTerms,
    },
    #[display("The billing terms of {tenant} starting {from} are deleted")]
    TermsDeleted {
        tenant: TenantId,
        from: BillingPeriod,
    },
    #[display("{tenant} is granted a credit of {}{}", Money(grant.currency, grant.amount), DisplayReasonSuffix(&grant.reason))]
    CreditGranted {
        tenant: TenantId,
        credit: Uuid,
        grant: credit::CreditSpec,
    },
    #[display("A credit of {tenant} is voided{}", DisplayReasonSuffix(reason))]
    CreditVoided {
        tenant: TenantId,
        credit: Uuid,
        reason: String,
    },
    #[display("A credit of {tenant} has expired")]
    CreditExpired { tenant: TenantId, credit: Uuid },
    /// A used-up, voided or expired credit was removed, because the tenant's list of credits was full.
    #[display("An old credit of {tenant} is removed from the list of credits")]
    CreditForgotten { tenant: TenantId, credit: Uuid },
    #[display(
        "{tenant} commits to spending {} from {} through {}{}",
        Money(promise.currency, promise.amount), promise.from, promise.through, DisplayReasonSuffix(&promise.reason)
    )]
    CommitmentMade {
        tenant: TenantId,
        commitment: Uuid,
        promise: credit::SpendCommitmentSpec,
        /// Whether the commitment still has to be billed on an invoice. `false` in events from older versions, which
        /// charged a commitment as soon as it was made.
        unbilled: bool,
    },
    #[display("The unused balance of a commitment of {tenant} has expired")]
    CommitmentLapsed { tenant: TenantId, commitment: Uuid },
    #[display("The draft invoice of {tenant} for {} totals {}", bill.period, Money(bill.currency, bill.total))]
    InvoiceDrafted {
        tenant: TenantId,
        invoice: Uuid,
        bill: ItemisedCharges,
    },
    /// A draft invoice was discarded, or an old settled invoice was removed because the tenant's list was full.
    #[display("An invoice of {tenant} is discarded")]
    InvoiceDiscarded { tenant: TenantId, invoice: Uuid },
    #[display("Invoice {number} of {tenant} is final and can no longer change")]
    InvoiceFinalised {
        tenant: TenantId,
        invoice: Uuid,
        number: u64,
    },
    #[display("{tenant} has paid an invoice{}", DisplayReasonSuffix(reference))]
    InvoicePaid {
        tenant: TenantId,
        invoice: Uuid,
        reference: String,
    },
    #[display("An invoice of {tenant} is written off{}", DisplayReasonSuffix(reason))]
    InvoiceWrittenOff {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
    },
    /// An invoice was voided. If it was a draft, it has no number and no ledger entry.
    #[display("An invoice of {tenant} is voided{}", DisplayReasonSuffix(reason))]
    InvoiceVoided {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
    },
    /// A commitment was voided before any final invoice billed it.
    #[display("A commitment of {tenant} is voided{}", DisplayReasonSuffix(reason))]
    CommitmentVoided {
        tenant: TenantId,
        commitment: Uuid,
        reason: String,
    },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        let of = |resource, tenant: &TenantId, name: String| ResourceKey {
            name,
            ..ResourceKey::for_tenant(resource, tenant)
        };
        match self {
            Self::Posted { tenant, posting } => match &posting.content {
                chain::PostingContent::Usage(usage) => {
                    of(ResourceKind::Usage, tenant, usage.source.to_string())
                }
                chain::PostingContent::Entry(_) => {
                    ResourceKey::for_tenant(ResourceKind::Account, tenant)
                }
            },
            Self::SourceRetired { source, .. } => {
                ResourceKey::named(ResourceKind::Usage, source.to_string())
            }
            Self::PeriodClosed { tenant, .. }
            | Self::TermsSet { tenant, .. }
            | Self::TermsDeleted { tenant, .. } => {
                ResourceKey::for_tenant(ResourceKind::Account, tenant)
            }
            Self::PricesPut { card, .. }
            | Self::PricesDeleted { card, .. }
            | Self::CardDeleted { card } => {
                ResourceKey::named(ResourceKind::RateCard, card.to_string())
            }
            Self::CreditGranted { tenant, credit, .. }
            | Self::CreditVoided { tenant, credit, .. }
            | Self::CreditExpired { tenant, credit }
            | Self::CreditForgotten { tenant, credit } => {
                of(ResourceKind::Credit, tenant, credit.to_string())
            }
            Self::CommitmentMade {
                tenant, commitment, ..
            }
            | Self::CommitmentVoided {
                tenant, commitment, ..
            }
            | Self::CommitmentLapsed { tenant, commitment } => {
                of(ResourceKind::Credit, tenant, commitment.to_string())
            }
            Self::InvoiceDrafted {
                tenant, invoice, ..
            }
            | Self::InvoiceDiscarded { tenant, invoice }
            | Self::InvoiceFinalised {
                tenant, invoice, ..
            }
            | Self::InvoicePaid {
                tenant, invoice, ..
            }
            | Self::InvoiceWrittenOff {
                tenant, invoice, ..
            }
            | Self::InvoiceVoided {
                tenant, invoice, ..
            } => of(ResourceKind::Invoice, tenant, invoice.to_string()),
        }
    }

    /// Returns the resources that the event changes. Every event that concerns a tenant changes the tenant's billing
    /// account. An invoice event also changes the tenant's credits.
    pub(crate) fn changed_resources(&self) -> Vec<ResourceKey> {
        let subject = self.affected_resource();
        let Some(tenant) = subject.tenant.clone() else {
            // The API does not list usage sources, so a change to one is not reported.
            let shown = subject.resource != ResourceKind::Usage;
            return shown.then_some(subject).into_iter().collect();
        };
        let account = ResourceKey::for_tenant(ResourceKind::Account, &tenant);
        let mut changed = vec![account];
        if subject.resource == ResourceKind::Invoice {
            changed.push(ResourceKey::for_tenant(ResourceKind::Credit, &tenant));
        }
        if !matches!(
            subject.resource,
            ResourceKind::Usage | ResourceKind::Account
        ) {
            changed.push(subject);
        }
        changed
    }
}
