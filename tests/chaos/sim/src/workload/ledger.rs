//! Billing commands: usage, prices, invoices, credits and adjustments.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_domain::ledger::credit::{CreditSpec, SpendCommitmentSpec};
use takt_domain::ledger::entry::EntryLine;
use takt_domain::ledger::invoice::InvoiceStatus;
use takt_domain::ledger::rate_card::{
    BillingTerms, Price, PricingTier, RateCardPrices, TieredPricingModel,
};
use takt_domain::ledger::usage::OffsetRangeUsage;
use takt_domain::ledger::{
    Account, BillingPeriod, CardName, Command as Wish, Currency, Dimension, EffectiveDate, Sku,
    Source, TenantLedger,
};
use takt_domain::{Command, State};
use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::tenants::random_if_match;
use crate::clock::EPOCH_SECONDS;
use crate::plan::pick;

/// Only a few tenants, so that each accumulates billing records.
const TENANTS: [&str; 3] = [TenantId::SINGLE, "t0", "t1"];
const MONTH_SECONDS: u64 = 30 * 86_400;

pub(crate) fn ledger_command(rng: &mut SmallRng, known: &State) -> Command {
    let tenant = TenantId::new(pick::<&str>(rng, &TENANTS)).expect("legal");
    let book = known.ledger.tenant_ledger(&tenant);
    let wish = match rng.random_range(0..24) {
        0..6 => usage_command(rng, tenant, book),
        6..8 => prices_command(rng, known),
        8..10 => terms_command(rng, tenant, book),
        10..12 => Wish::ClosePeriod {
            period: book
                .open_periods()
                .next()
                .unwrap_or_else(|| random_period(rng)),
            tenant,
        },
        12..14 => Wish::DraftInvoice {
            period: book.closed_through.unwrap_or_else(|| random_period(rng)),
            tenant,
        },
        14..18 => invoice_command(rng, tenant, book),
        18..21 => credit_command(rng, tenant, book),
        21..23 => adjustment_command(rng, tenant, book),
        _ => removal_command(rng, known),
    };
    wish.into()
}

/// Returns the current month or one of the two before it.
fn random_period(rng: &mut SmallRng) -> BillingPeriod {
    BillingPeriod::containing(random_time(rng))
}

fn random_time(rng: &mut SmallRng) -> UnixNano {
    let ago = rng.random_range(0..3) * MONTH_SECONDS;
    UnixNano::from_secs(EPOCH_SECONDS - ago)
}

/// Reports usage that usually continues the last range, and sometimes overlaps it or leaves a gap.
fn usage_command(rng: &mut SmallRng, tenant: TenantId, book: &TenantLedger) -> Wish {
    let source = random_source(rng);
    let mark = book.watermarks.get(&(source.clone(), dimension()));
    let (epoch, reached) = mark.map_or((1, 0), |mark| (mark.epoch, mark.to));
    let (epoch, from) = match rng.random_range(0..10) {
        0 => (epoch + 1, 0),
        1 => (epoch, reached / 2),
        2 => (epoch, reached + 1),
        _ => (epoch, reached),
    };
    let used = OffsetRangeUsage {
        tenant,
        dimension: dimension(),
        from,
        to: from + rng.random_range(1..10),
        quantity: rng.random_range(0..10_000),
        used_at: random_time(rng),
        last_used_at: None,
        labels: BTreeMap::new(),
    };
    Wish::PostUsage {
        source,
        epoch,
        ranges: vec![used],
    }
}

fn prices_command(rng: &mut SmallRng, known: &State) -> Wish {
    let version = known.ledger.cards.get(&card()).map(|card| card.version);
    let price = Price {
        dimension: dimension(),
        unit: rng.random_range(1..4),
        included: 10,
        scheme: *pick(
            rng,
            &[TieredPricingModel::Graduated, TieredPricingModel::Volume],
        ),
        tiers: vec![PricingTier {
            up_to: None,
            unit_price: rng.random_range(0..9),
        }],
    };
    Wish::PutPrices {
        card: card(),
        currency: test_currency(),
        from: EffectiveDate::containing(
            random_time(rng).plus(std::time::Duration::from_hours(rng.random_range(0..1200))),
        ),
        list: RateCardPrices {
            prices: BTreeMap::from([(sku(), price)]),
            minimum: rng.random_range(0..1_000),
            issuer: String::new(),
            payment_days: None,
        },
        if_match: random_if_match(rng, version),
    }
}

fn terms_command(rng: &mut SmallRng, tenant: TenantId, book: &TenantLedger) -> Wish {
    Wish::SetTerms {
        tenant,
        from: random_period(rng),
        terms: BillingTerms {
            card: card(),
            overrides: BTreeMap::new(),
            minimum: None,
            tax_ppm: *pick(rng, &[0, 190_000]),
            since: None,
            until: None,
            recipient: String::new(),
            cost_centre: String::new(),
            payment_days: None,
        },
        if_match: random_if_match(rng, Some(book.version)),
    }
}

/// Returns a command for a random invoice of the tenant, or for a nonexistent one if it has none.
fn invoice_command(rng: &mut SmallRng, tenant: TenantId, book: &TenantLedger) -> Wish {
    let invoices: Vec<_> = book.invoices.iter().collect();
    let found = (!invoices.is_empty()).then(|| *pick(rng, &invoices));
    let invoice = found.map_or(Uuid::nil(), |(id, _)| *id);
    let if_match = random_if_match(rng, found.map(|(_, invoice)| invoice.version));
    let text = String::from("as agreed");
    let draft = found.is_none_or(|(_, invoice)| invoice.status == InvoiceStatus::Draft);
    match rng.random_range(0..6) {
        0..3 if draft => Wish::FinaliseInvoice {
            tenant,
            invoice,
            if_match,
        },
        0..3 => Wish::PayInvoice {
            tenant,
            invoice,
            reference: text,
            if_match,
        },
        3 => Wish::WriteOffInvoice {
            tenant,
            invoice,
            reason: text,
            if_match,
        },
        _ => Wish::VoidInvoice {
            tenant,
            invoice,
            reason: text,
            if_match,
        },
    }
}

fn credit_command(rng: &mut SmallRng, tenant: TenantId, book: &TenantLedger) -> Wish {
    let some = |rng: &mut SmallRng, ids: Vec<Uuid>| match ids.as_slice() {
        [] => Uuid::nil(),
        ids => *pick(rng, ids),
    };
    let (amount, currency) = (rng.random_range(1..5_000), test_currency());
    let (from, reason) = (random_period(rng), String::from("welcome"));
    match rng.random_range(0..7) {
        0..2 => Wish::GrantCredit {
            tenant,
            grant: CreditSpec {
                currency,
                amount,
                priority: rng.random_range(0..3),
                expires: rng
                    .random_bool(0.3)
                    .then(|| UnixNano::from_secs(EPOCH_SECONDS + 10)),
                scope: BTreeSet::new(),
                prepaid: rng.random_bool(0.5),
                reason,
            },
        },
        2..4 => Wish::Commit {
            tenant,
            promise: SpendCommitmentSpec {
                currency,
                amount,
                from,
                through: from.next(),
                reason,
            },
        },
        4 => Wish::VoidCredit {
            tenant,
            credit: some(rng, book.credits.keys().copied().collect()),
            reason,
            if_match: None,
        },
        5 => Wish::ExpireCredit {
            tenant,
            credit: some(rng, book.credits.keys().copied().collect()),
        },
        _ => Wish::LapseCommitment {
            tenant,
            commitment: some(rng, book.commitments.keys().copied().collect()),
        },
    }
}

/// Returns an adjustment or a correction, whose lines sometimes do not balance.
fn adjustment_command(rng: &mut SmallRng, tenant: TenantId, book: &TenantLedger) -> Wish {
    let line = |account, amount| EntryLine {
        account,
        currency: test_currency(),
        amount,
    };
    let amount = rng.random_range(-500..500);
    let against = if rng.random_bool(0.1) {
        amount
    } else {
        -amount
    };
    let lines = vec![
        line(Account::Adjustments, amount),
        line(Account::Receivable, against),
    ];
    let memo = String::from("goodwill");
    let numbers: Vec<u64> = book.entries.keys().copied().collect();
    if numbers.is_empty() || rng.random_bool(0.5) {
        return Wish::Adjust {
            tenant,
            lines,
            memo,
        };
    }
    Wish::Correct {
        tenant,
        number: *pick(rng, &numbers),
        lines,
        memo,
    }
}

fn removal_command(rng: &mut SmallRng, known: &State) -> Wish {
    let version = known.ledger.cards.get(&card()).map(|card| card.version);
    if rng.random_bool(0.5) {
        return Wish::DeleteCard {
            card: card(),
            if_match: random_if_match(rng, version),
        };
    }
    Wish::RetireSource {
        source: random_source(rng),
        epoch: rng.random_range(0..2),
    }
}

fn random_source(rng: &mut SmallRng) -> Source {
    Source::new(pick::<&str>(rng, &["ingester-0", "ingester-1"])).expect("legal")
}

fn dimension() -> Dimension {
    Dimension::new("received_bytes").expect("legal")
}

fn sku() -> Sku {
    Sku::new("ingest").expect("legal")
}

fn card() -> CardName {
    CardName::new("standard").expect("legal")
}

fn test_currency() -> Currency {
    Currency::new("XTS").expect("legal")
}
