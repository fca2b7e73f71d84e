//! Usage and billing: an append-only, hash-chained, double-entry ledger in whole micro-units.
//!
//! Every change to a tenant's usage or balances is a posting in that tenant's hash chain ([`chain`]). The state keeps
//! one [`Book`] per tenant, with totals and the head of the chain. The postings are events, so the log's history has
//! all of them. The state therefore grows with the number of tenants, usage sources and terms, but not with traffic.
//!
//! Usage is posted once even if it is reported several times ([`usage`]), priced exactly ([`rating`]), and billed by
//! calendar month ([`invoice`]). Postings are never edited. A wrong entry is corrected by an entry that reverses it.

mod agreed;
mod book;
mod due;
mod fold;
mod money;
mod names;
mod period;
mod rejection;
mod rules;
mod start;

pub mod budget;
pub mod card;
pub mod chain;
pub mod credit;
pub(crate) mod invariants;
pub mod invoice;
pub mod journal;
pub mod rating;
pub mod usage;

use std::sync::{Arc, LazyLock};

use derive_more::Display;
use takt_model::{Revision, TenantId};
use uuid::Uuid;

pub(crate) use agreed::serve_until;
pub use book::{Book, KEPT_ENTRIES, KEPT_PERIODS};
pub use card::{Card, Terms};
pub use chain::{Hash, Head, Posting};
pub use credit::{Commitment, Credit};
pub use due::{CLOSE_AFTER, FINAL_AFTER, due, refused, to_bill};
pub(crate) use fold::evolve;
pub use invoice::{Bill, Invoice};
pub use journal::{Account, Entry};
pub use money::{Currency, CurrencyError, MAX_AMOUNT, Share};
pub use names::{CardName, Dimension, Labels, NameError, Sku, Source};
pub use period::{Period, PeriodError};
pub use rejection::Rejection;
pub(crate) use rules::decide;
pub use start::{Start, StartError};

use crate::sentence::{Money, Why, posted, taxed};
use crate::{Map, Resource, Subject};

/// Maximum number of retired usage sources.
pub const MAX_RETIRED: usize = 65_536;

/// The books of all tenants, and the rate cards.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ledger {
    pub books: Map<TenantId, Arc<Book>>,
    pub cards: Map<CardName, Arc<Card>>,
    /// Retired usage sources, each with the last epoch that it may have used.
    pub retired: Map<Source, u64>,
    /// Number of the last finalised invoice.
    pub last_invoice: u64,
    /// The latest period that is closed for at least one tenant.
    pub closed_through: Option<Period>,
}

impl Ledger {
    /// Returns a tenant's book, or an empty book if the tenant has none yet.
    #[must_use]
    pub fn book(&self, tenant: &TenantId) -> &Book {
        static EMPTY: LazyLock<Book> = LazyLock::new(Book::default);
        self.books.get(tenant).map_or(&EMPTY, |book| book)
    }

    /// Returns the billing currency of a period, or `None` if no terms apply to it.
    fn currency(&self, book: &Book, period: Period) -> Option<Currency> {
        let (_, terms) = book.terms(period)?;
        self.cards.get(&terms.card).map(|card| card.currency)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Posts the usage that a source measured. See [`usage`].
    PostUsage {
        source: Source,
        epoch: u64,
        ranges: Vec<usage::Range>,
    },
    /// Retires a source: drops its watermarks, and stops accepting its epochs up to and including `epoch`.
    RetireSource {
        source: Source,
        epoch: u64,
    },
    ClosePeriod {
        tenant: TenantId,
        period: Period,
    },
    /// Sets the prices of a rate card, starting on the day `from`.
    PutPrices {
        card: CardName,
        currency: Currency,
        from: Start,
        list: card::List,
        if_match: Option<Revision>,
    },
    DeleteCard {
        card: CardName,
        if_match: Option<Revision>,
    },
    SetTerms {
        tenant: TenantId,
        from: Period,
        terms: Terms,
        if_match: Option<Revision>,
    },
    /// Grants a credit, whose ID is the command's ID.
    GrantCredit {
        tenant: TenantId,
        grant: credit::Grant,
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
    /// Creates a commitment, whose ID is the command's ID.
    Commit {
        tenant: TenantId,
        promise: credit::Promise,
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
        period: Period,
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
    /// Posts a manual entry.
    Adjust {
        tenant: TenantId,
        lines: Vec<journal::Line>,
        memo: String,
    },
    /// Reverses a manual entry, and posts `lines` as its replacement unless they are empty.
    Correct {
        tenant: TenantId,
        number: u64,
        lines: Vec<journal::Line>,
        memo: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("{}", posted(tenant, &posting.what))]
    Posted { tenant: TenantId, posting: Posting },
    #[display("Usage source {source} is retired")]
    SourceRetired { source: Source, epoch: u64 },
    #[display("Billing period {period} is closed for {tenant}")]
    PeriodClosed { tenant: TenantId, period: Period },
    #[display("Rate card {card} has new prices starting {from}")]
    PricesPut {
        card: CardName,
        currency: Currency,
        from: Start,
        list: card::List,
    },
    #[display("Rate card {card} is deleted")]
    CardDeleted { card: CardName },
    #[display("{tenant} is billed with rate card {} starting {from}{}", terms.card, taxed(terms.tax_ppm))]
    TermsSet {
        tenant: TenantId,
        from: Period,
        terms: Terms,
    },
    #[display("{tenant} is granted a credit of {}{}", Money(grant.currency, grant.amount), Why(&grant.reason))]
    CreditGranted {
        tenant: TenantId,
        credit: Uuid,
        grant: credit::Grant,
    },
    #[display("A credit of {tenant} is voided{}", Why(reason))]
    CreditVoided {
        tenant: TenantId,
        credit: Uuid,
        reason: String,
    },
    #[display("A credit of {tenant} has expired")]
    CreditExpired { tenant: TenantId, credit: Uuid },
    /// A used-up, voided or expired credit was removed to free a slot for a new one.
    #[display("An old credit of {tenant} is removed from the list of credits")]
    CreditForgotten { tenant: TenantId, credit: Uuid },
    #[display(
        "{tenant} commits to spending {} from {} through {}{}",
        Money(promise.currency, promise.amount), promise.from, promise.through, Why(&promise.reason)
    )]
    CommitmentMade {
        tenant: TenantId,
        commitment: Uuid,
        promise: credit::Promise,
        /// Whether an invoice will bill the commitment. `false` in older versions, where it was due at once.
        unbilled: bool,
    },
    #[display("The unused balance of a commitment of {tenant} has expired")]
    CommitmentLapsed { tenant: TenantId, commitment: Uuid },
    #[display("The draft invoice of {tenant} for {} totals {}", bill.period, Money(bill.currency, bill.total))]
    InvoiceDrafted {
        tenant: TenantId,
        invoice: Uuid,
        bill: Bill,
    },
    /// A draft was discarded, or a settled invoice was removed to free a slot for a new one.
    #[display("An invoice of {tenant} is discarded")]
    InvoiceDiscarded { tenant: TenantId, invoice: Uuid },
    #[display("Invoice {number} of {tenant} is final and can no longer change")]
    InvoiceFinalised {
        tenant: TenantId,
        invoice: Uuid,
        number: u64,
    },
    #[display("{tenant} has paid an invoice{}", Why(reference))]
    InvoicePaid {
        tenant: TenantId,
        invoice: Uuid,
        reference: String,
    },
    #[display("An invoice of {tenant} is written off{}", Why(reason))]
    InvoiceWrittenOff {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
    },
    /// An invoice was voided. If it was a draft, it has no number and no ledger entry.
    #[display("An invoice of {tenant} is voided{}", Why(reason))]
    InvoiceVoided {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
    },
    /// A commitment was voided before any final invoice billed it.
    #[display("A commitment of {tenant} is voided{}", Why(reason))]
    CommitmentVoided {
        tenant: TenantId,
        commitment: Uuid,
        reason: String,
    },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let of = |resource, tenant: &TenantId, name: String| Subject {
            name,
            ..Subject::of_tenant(resource, tenant)
        };
        match self {
            Self::Posted { tenant, posting } => match &posting.what {
                chain::What::Usage(usage) => of(Resource::Usage, tenant, usage.source.to_string()),
                chain::What::Entry(_) => Subject::of_tenant(Resource::Account, tenant),
            },
            Self::SourceRetired { source, .. } => {
                Subject::named(Resource::Usage, source.to_string())
            }
            Self::PeriodClosed { tenant, .. } | Self::TermsSet { tenant, .. } => {
                Subject::of_tenant(Resource::Account, tenant)
            }
            Self::PricesPut { card, .. } | Self::CardDeleted { card } => {
                Subject::named(Resource::RateCard, card.to_string())
            }
            Self::CreditGranted { tenant, credit, .. }
            | Self::CreditVoided { tenant, credit, .. }
            | Self::CreditExpired { tenant, credit }
            | Self::CreditForgotten { tenant, credit } => {
                of(Resource::Credit, tenant, credit.to_string())
            }
            Self::CommitmentMade {
                tenant, commitment, ..
            }
            | Self::CommitmentVoided {
                tenant, commitment, ..
            }
            | Self::CommitmentLapsed { tenant, commitment } => {
                of(Resource::Credit, tenant, commitment.to_string())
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
            } => of(Resource::Invoice, tenant, invoice.to_string()),
        }
    }

    /// Returns the resources that the event changes. Every event of a tenant changes its account, and an invoice event
    /// also changes its credits.
    pub(crate) fn changes(&self) -> Vec<Subject> {
        let subject = self.subject();
        let Some(tenant) = subject.tenant.clone() else {
            // No listing shows usage sources.
            let shown = subject.resource != Resource::Usage;
            return shown.then_some(subject).into_iter().collect();
        };
        let account = Subject::of_tenant(Resource::Account, &tenant);
        let mut changed = vec![account];
        if subject.resource == Resource::Invoice {
            changed.push(Subject::of_tenant(Resource::Credit, &tenant));
        }
        if !matches!(subject.resource, Resource::Usage | Resource::Account) {
            changed.push(subject);
        }
        changed
    }
}
