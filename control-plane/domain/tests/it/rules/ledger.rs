//! Tests of the commands for usage and billing, and their shared fixture.

mod bounds;
mod budgets;
mod corrections;
mod credits;
mod details;
mod entries;
mod invoices;
mod prices;
mod service;
mod usage;
mod year;

use std::collections::BTreeMap;

use takt_domain::ledger::chain::{Posting, PostingContent};
use takt_domain::ledger::entry::EntryLine;
use takt_domain::ledger::rate_card::{Price, PricingTier, RateCardPrices, TieredPricingModel};
use takt_domain::ledger::usage::OffsetRangeUsage;
use takt_domain::ledger::{
    Account, BillingPeriod, BillingTerms, CardName, Command, Currency, Dimension, Event, Ledger,
    LedgerEntry, Sku, Source, chain,
};
use takt_domain::{CommandContext, CommandId, EventBatch, RejectionKind, State, decide, tenants};
use takt_model::{Revision, TenantId, UnixNano};
use uuid::Uuid;

use crate::rules::given::batch;

/// A test fixture for billing: a state, and a clock that starts in the middle of November 2026.
pub(crate) struct Office {
    pub(crate) state: State,
    pub(crate) now: UnixNano,
    asked: u128,
    /// All events that have been applied so far.
    pub(crate) log: Vec<takt_domain::Event>,
}

impl Office {
    /// Creates a fixture with the tenants `a` and `b`.
    pub(crate) fn open() -> Self {
        let mut office = Self {
            state: State::default(),
            now: UnixNano(period("2026-11").start().0 + 15 * DAY),
            asked: 0,
            log: Vec::new(),
        };
        office.know("a");
        office.know("b");
        office
    }

    pub(crate) fn know(&mut self, id: &str) {
        let created = tenants::Event::Created {
            tenant: tenant(id),
            display_name: String::new(),
        };
        self.apply(vec![created.into()]);
    }

    /// Creates a fixture with a rate card, and billing terms for tenant `a` that use it.
    pub(crate) fn with_terms() -> Self {
        let mut office = Self::open();
        office.ask(prices(
            "2026-01",
            list([("ingest", price("bytes", 10, 0, &[(None, 7)]))]),
        ));
        office.ask(terms("2026-11", BillingTerms { ..agreed() }));
        office
    }

    pub(crate) fn at(&mut self, text: &str) -> &mut Self {
        self.now = UnixNano(period(text).start().0 + DAY);
        self
    }

    pub(crate) fn try_ask(
        &mut self,
        command: Command,
    ) -> Result<Vec<Event>, takt_domain::CommandError> {
        self.asked += 1;
        let facts = CommandContext {
            at: self.now,
            command: CommandId(id(self.asked)),
        };
        let events = decide(&self.state, &command.into(), &facts)?;
        self.apply(events.clone());
        Ok(events
            .into_iter()
            .map(|event| match event {
                takt_domain::Event::Ledger(event) => event,
                other => unreachable!("{other:?}"),
            })
            .collect())
    }

    pub(crate) fn ask(&mut self, command: Command) -> Vec<Event> {
        self.try_ask(command).unwrap()
    }

    /// Runs the billing commands that are due until there are none.
    pub(crate) fn catch_up(&mut self) {
        loop {
            let due = takt_domain::ledger::due_commands(&self.state, self.now, 100);
            if due.is_empty() {
                break;
            }
            for command in due {
                self.ask(command);
            }
        }
    }

    /// Returns the ID of the last command, which is also the ID of any resource that the command created.
    pub(crate) fn last(&self) -> Uuid {
        id(self.asked)
    }

    pub(crate) fn refused(&mut self, command: Command, reason: &str) {
        let before = self.state.clone();
        let rejection = self.try_ask(command).unwrap_err();
        assert_eq!(rejection.details().reason, reason, "{rejection}");
        assert!(!rejection.to_string().is_empty());
        let invalid = rejection.details().kind == RejectionKind::Invalid;
        assert!(!invalid || rejection.details().field.is_some() || reason == "AMOUNT_TOO_LARGE");
        assert_eq!(self.state, before);
    }

    pub(crate) fn apply(&mut self, events: Vec<takt_domain::Event>) {
        let number = self.log.len() as u128 + 1_000_000;
        let next = EventBatch {
            at: self.now,
            ..batch(number, self.state.revision.0, events.clone())
        };
        self.state.apply(&next);
        self.log.extend(events);
        takt_domain::invariants::check(&self.state).unwrap();
    }

    pub(crate) fn ledger(&self) -> &Ledger {
        &self.state.ledger
    }

    pub(crate) fn balance(&self, account: &Account) -> i64 {
        self.ledger()
            .tenant_ledger(&tenant("a"))
            .balance(account, coin())
    }

    pub(crate) fn postings(&self, of: &str) -> Vec<Posting> {
        postings(&self.log, &tenant(of))
    }

    /// Posts usage of tenant `a` on the second day of a month.
    pub(crate) fn used(&mut self, text: &str, quantity: u64) -> &mut Self {
        self.used_at(UnixNano(period(text).start().0 + DAY), quantity)
    }

    /// Posts usage of tenant `a` at the time `used_at`, continuing from the last reported offset.
    pub(crate) fn used_at(&mut self, used_at: UnixNano, quantity: u64) -> &mut Self {
        let key = (source(), dimension("bytes"));
        let book = self.ledger().tenant_ledger(&tenant("a"));
        let from = book.watermarks.get(&key).map_or(0, |mark| mark.to);
        let range = OffsetRangeUsage {
            used_at,
            ..range("a", from, from + 1, quantity)
        };
        self.ask(report(1, vec![range]));
        self
    }
}

pub(crate) const DAY: u64 = 86_400_000_000_000;

pub(crate) fn postings(log: &[takt_domain::Event], of: &TenantId) -> Vec<Posting> {
    log.iter()
        .filter_map(|event| match event {
            takt_domain::Event::Ledger(Event::Posted { tenant, posting }) if tenant == of => {
                Some(posting.clone())
            }
            _ => None,
        })
        .collect()
}

pub(crate) fn entry_of(posting: &Posting) -> &LedgerEntry {
    match &posting.content {
        PostingContent::Entry(entry) => entry,
        PostingContent::Usage(usage) => unreachable!("{usage:?}"),
    }
}

pub(crate) fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

pub(crate) fn tenant(id: &str) -> TenantId {
    TenantId::new(id).unwrap()
}

pub(crate) fn period(text: &str) -> BillingPeriod {
    text.parse().unwrap()
}

/// Returns the test currency `XTS`, whose amounts are not rounded.
pub(crate) fn coin() -> Currency {
    Currency::new("XTS").unwrap()
}

pub(crate) fn sku(text: &str) -> Sku {
    Sku::new(text).unwrap()
}

pub(crate) fn card() -> CardName {
    CardName::new("standard").unwrap()
}

pub(crate) fn dimension(text: &str) -> Dimension {
    Dimension::new(text).unwrap()
}

pub(crate) fn source() -> Source {
    Source::new("node-1").unwrap()
}

pub(crate) fn price(of: &str, unit: u64, included: u64, tiers: &[(Option<u64>, i64)]) -> Price {
    Price {
        dimension: dimension(of),
        unit,
        included,
        scheme: TieredPricingModel::Graduated,
        tiers: tiers
            .iter()
            .map(|(up_to, unit_price)| PricingTier {
                up_to: *up_to,
                unit_price: *unit_price,
            })
            .collect(),
    }
}

pub(crate) fn list<const N: usize>(prices: [(&str, Price); N]) -> RateCardPrices {
    RateCardPrices {
        prices: prices
            .into_iter()
            .map(|(name, price)| (sku(name), price))
            .collect(),
        minimum: 0,
        issuer: String::new(),
        payment_days: None,
    }
}

pub(crate) fn prices(from: &str, list: RateCardPrices) -> Command {
    Command::PutPrices {
        card: card(),
        currency: coin(),
        from: from.parse().unwrap(),
        list,
        if_match: None,
    }
}

pub(crate) fn agreed() -> BillingTerms {
    BillingTerms {
        card: card(),
        overrides: BTreeMap::new(),
        minimum: None,
        tax_ppm: 0,
        since: None,
        until: None,
        recipient: String::new(),
        cost_centre: String::new(),
        payment_days: None,
    }
}

pub(crate) fn terms(from: &str, terms: BillingTerms) -> Command {
    Command::SetTerms {
        tenant: tenant("a"),
        from: period(from),
        terms,
        if_match: None,
    }
}

pub(crate) fn range(of: &str, from: u64, to: u64, quantity: u64) -> OffsetRangeUsage {
    OffsetRangeUsage {
        tenant: tenant(of),
        dimension: dimension("bytes"),
        from,
        to,
        quantity,
        used_at: UnixNano(period("2026-11").start().0 + DAY),
        last_used_at: None,
        labels: BTreeMap::new(),
    }
}

pub(crate) fn report(epoch: u64, ranges: Vec<OffsetRangeUsage>) -> Command {
    Command::PostUsage {
        source: source(),
        epoch,
        ranges,
    }
}

pub(crate) fn close(text: &str) -> Command {
    Command::ClosePeriod {
        tenant: tenant("a"),
        period: period(text),
    }
}

pub(crate) fn line(account: Account, amount: i64) -> EntryLine {
    EntryLine {
        account,
        currency: coin(),
        amount,
    }
}

#[test]
fn a_chain_holds_together_and_every_change_of_it_is_noticed() {
    let mut office = Office::with_terms();
    office.used("2026-11", 5).used("2026-11", 7);
    office.ask(Command::Adjust {
        tenant: tenant("a"),
        lines: vec![line(Account::Cash, 3), line(Account::Adjustments, -3)],
        memo: "found".into(),
    });
    let postings = office.postings("a");
    let head = chain::verify(&tenant("a"), chain::HashChainHead::default(), &postings).unwrap();
    assert_eq!(head, office.ledger().tenant_ledger(&tenant("a")).head);
    let rest = chain::HashChainHead {
        number: 1,
        hash: postings[0].hash,
    };
    assert_eq!(chain::verify(&tenant("a"), rest, &postings[1..]), Ok(head));

    assert_eq!(
        chain::verify(&tenant("b"), chain::HashChainHead::default(), &postings),
        Err(chain::HashChainError::Hash(1)),
        "somebody else's postings"
    );
    assert_eq!(
        chain::verify(
            &tenant("a"),
            chain::HashChainHead::default(),
            [&postings[0], &postings[2]]
        ),
        Err(chain::HashChainError::Number {
            expected: 2,
            found: 3
        }),
        "one left out"
    );
    let mut renumbered = postings[2].clone();
    renumbered.number = 2;
    assert_eq!(
        chain::verify(
            &tenant("a"),
            chain::HashChainHead::default(),
            [&postings[0], &renumbered]
        ),
        Err(chain::HashChainError::Previous(2)),
        "one left out and the next renumbered"
    );
    let mut later = postings.clone();
    later[1].at.0 += 1;
    assert_eq!(
        chain::verify(&tenant("a"), chain::HashChainHead::default(), &later),
        Err(chain::HashChainError::Hash(2))
    );
}

#[test]
fn what_time_brings_about_is_due_until_it_is_done() {
    let mut office = Office::with_terms();
    office.used("2026-10", 5).used("2026-11", 7);
    let none =
        takt_domain::ledger::due_commands(&office.state, UnixNano(period("2026-10").end().0), 100);
    assert_eq!(none, vec![], "what is on its way may still come");
    office.at("2027-03");
    assert_eq!(
        takt_domain::ledger::due_commands(&office.state, office.now, 1).len(),
        1
    );
    let due = takt_domain::ledger::due_commands(&office.state, office.now, 100);
    assert_eq!(
        due,
        vec![close("2026-10"), close("2026-11"), close("2027-01")],
        "the last one may owe a minimum"
    );
    office.catch_up();
    let periods = |office: &Office| -> Vec<String> {
        let invoices = office
            .ledger()
            .tenant_ledger(&tenant("a"))
            .invoices
            .values();
        let mut periods: Vec<_> = invoices
            .map(|invoice| format!("{} {:?}", invoice.bill.period, invoice.status))
            .collect();
        periods.sort();
        periods
    };
    assert_eq!(
        periods(&office),
        ["2026-11 Draft", "2026-12 Draft", "2027-01 Draft"],
        "from the first that terms were agreed for"
    );
    office.now = office.now.plus(takt_domain::ledger::FINAL_AFTER);
    office.catch_up();
    assert_eq!(
        periods(&office),
        [
            "2026-11 Final",
            "2026-12 Paid",
            "2027-01 Paid",
            "2027-02 Draft"
        ]
    );
}

#[test]
fn an_invoice_that_somebody_did_not_want_is_not_made_again() {
    let mut office = Office::with_terms();
    office.used("2026-11", 5).at("2026-12");
    office.now = office.now.plus(takt_domain::ledger::CLOSE_AFTER);
    office.catch_up();
    office.now = office.now.plus(takt_domain::ledger::FINAL_AFTER);
    office.catch_up();
    let book = office.ledger().tenant_ledger(&tenant("a")).clone();
    let (id, _) = book.invoices.get_min().unwrap();
    office.ask(Command::VoidInvoice {
        tenant: tenant("a"),
        invoice: *id,
        reason: "a gift".into(),
        if_match: None,
    });
    office.catch_up();
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).invoices.len(),
        1
    );
}

#[test]
fn every_change_of_a_book_gives_it_a_new_version() {
    let mut office = Office::with_terms();
    let before = office.ledger().tenant_ledger(&tenant("a")).version;
    office.used("2026-11", 5);
    assert!(office.ledger().tenant_ledger(&tenant("a")).version > before);
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("b")).version,
        Revision(0)
    );
}
