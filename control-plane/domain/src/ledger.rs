//! What was used and what it costs: double entry in whole micro-units, append-only, hash-chained.
//!
//! Everything that happens to a tenant's usage and money is a posting of that tenant's chain
//! ([`chain`]). The state keeps one [`Book`] of sums per tenant and the head of its chain; the postings
//! themselves are the events of the log, and its history has them all. So the state grows with tenants,
//! their sources and their terms, and not with traffic.
//!
//! Usage is posted once however often it is reported ([`usage`]), rated exactly ([`rating`]), and billed by
//! calendar month ([`invoice`]). Nothing is edited: what was wrong is taken back by an entry that reverses
//! it.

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

/// How many sources may be retired.
pub const MAX_RETIRED: usize = 65_536;

/// The part of the state that is this aggregate's.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ledger {
    pub books: Map<TenantId, Arc<Book>>,
    pub cards: Map<CardName, Arc<Card>>,
    /// Sources that are no more, and the last epoch they may have had.
    pub retired: Map<Source, u64>,
    /// The number of the last invoice that was made final.
    pub last_invoice: u64,
    /// The latest period that is closed for anybody.
    pub closed_through: Option<Period>,
}

impl Ledger {
    /// A tenant's book; an empty one if nothing was posted yet.
    #[must_use]
    pub fn book(&self, tenant: &TenantId) -> &Book {
        static EMPTY: LazyLock<Book> = LazyLock::new(Book::default);
        self.books.get(tenant).map_or(&EMPTY, |book| book)
    }

    /// What a period is paid in, if anything is agreed for it.
    fn currency(&self, book: &Book, period: Period) -> Option<Currency> {
        let (_, terms) = book.terms(period)?;
        self.cards.get(&terms.card).map(|card| card.currency)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// What a source measured; see [`usage`].
    PostUsage {
        source: Source,
        epoch: u64,
        ranges: Vec<usage::Range>,
    },
    /// A source is no more: its marks are dropped, and epochs up to this one are taken no longer.
    RetireSource {
        source: Source,
        epoch: u64,
    },
    ClosePeriod {
        tenant: TenantId,
        period: Period,
    },
    /// The prices of a card from a day on.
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
    /// The credit is named by the command's id.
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
    /// The commitment is named by the command's id.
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
    /// The invoice is named by the command's id.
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
    /// An entry by hand.
    Adjust {
        tenant: TenantId,
        lines: Vec<journal::Line>,
        memo: String,
    },
    /// Takes back an entry by hand, and posts what it should have been, if anything.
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
    /// It was used up or over and made room for another.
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
        /// An invoice will ask for it. In histories that older versions began it is not so: there it was owed at once.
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
    /// A draft was thrown away, or one that was settled made room for another.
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
    /// One that was a draft never had a number, and nothing was booked for it.
    #[display("An invoice of {tenant} is voided{}", Why(reason))]
    InvoiceVoided {
        tenant: TenantId,
        invoice: Uuid,
        reason: String,
    },
    /// Nobody had asked for it yet.
    #[display("A commitment of {tenant} is voided{}", Why(reason))]
    CommitmentVoided {
        tenant: TenantId,
        commitment: Uuid,
        reason: String,
    },
}

impl Event {
    /// What it is about.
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

    /// With every fact of a tenant its account, and with an invoice what it was paid from.
    pub(crate) fn changes(&self) -> Vec<Subject> {
        let subject = self.subject();
        let Some(tenant) = subject.tenant.clone() else {
            // No list says of usage where it came from.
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
