//! Property tests of the ledger, over random sequences of usage reports and billing commands.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use takt_domain::ledger::chain::{self, HashChainHead, Posting, PostingContent};
use takt_domain::ledger::credit::{CreditSpec, SpendCommitmentSpec};
use takt_domain::ledger::entry::{EntryLine, LedgerEntry};
use takt_domain::ledger::rate_card::{
    BillingTerms, Price, PricingTier, RateCardPrices, TieredPricingModel,
};
use takt_domain::ledger::rating::compute_tier_costs;
use takt_domain::ledger::usage::OffsetRangeUsage;
use takt_domain::ledger::{
    Account, BillingPeriod, CardName, Command, Currency, Dimension, EffectiveDate, Event, Ratio,
    Sku, Source, due_commands,
};
use takt_domain::{
    ApplyOutcome, CommandContext, CommandId, EventBatch, State, decide, invariants, tenants,
};
use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

const DAY: u64 = 86_400_000_000_000;

/// One step of a random history. Steps that need an ID choose it from the existing resources.
#[derive(Debug, Clone)]
enum Step {
    Use {
        epoch: u64,
        from: u64,
        len: u64,
        quantity: u64,
        days_ago: u64,
    },
    Days(u64),
    Sweep,
    Grant {
        amount: i64,
        priority: u32,
        days: Option<u64>,
        scoped: bool,
        prepaid: bool,
    },
    Commit {
        amount: i64,
        periods: u32,
    },
    VoidCredit(usize),
    VoidCommitment(usize),
    Close,
    Draft(usize),
    Finalise(usize),
    Pay(usize),
    WriteOff(usize),
    VoidInvoice(usize),
    Adjust(i64),
    Correct(u64),
    Prices {
        unit: u64,
        price: i64,
        minimum: i64,
    },
    Tax {
        ppm: u32,
        days_ago: u64,
    },
    Retire(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let pick = 0_usize..8;
    prop_oneof![
        6 => (1_u64..3, 0_u64..20, 1_u64..6, 0_u64..10_000, 0_u64..70).prop_map(
            |(epoch, from, len, quantity, days_ago)| Step::Use { epoch, from, len, quantity, days_ago }
        ),
        3 => (1_u64..45).prop_map(Step::Days),
        2 => Just(Step::Sweep),
        2 => (1_i64..5000, 0_u32..3, prop::option::of(1_u64..60), any::<bool>(), any::<bool>()).prop_map(
            |(amount, priority, days, scoped, prepaid)| Step::Grant { amount, priority, days, scoped, prepaid }
        ),
        1 => (1_i64..5000, 0_u32..3).prop_map(|(amount, periods)| Step::Commit { amount, periods }),
        1 => pick.clone().prop_map(Step::VoidCredit),
        1 => pick.clone().prop_map(Step::VoidCommitment),
        2 => Just(Step::Close),
        4 => pick.clone().prop_map(Step::Draft),
        4 => pick.clone().prop_map(Step::Finalise),
        1 => pick.clone().prop_map(Step::Pay),
        1 => pick.clone().prop_map(Step::WriteOff),
        2 => pick.prop_map(Step::VoidInvoice),
        1 => (-500_i64..500).prop_map(Step::Adjust),
        1 => (1_u64..30).prop_map(Step::Correct),
        1 => (1_u64..7, 0_i64..9, 0_i64..2000).prop_map(
            |(unit, price, minimum)| Step::Prices { unit, price, minimum }
        ),
        2 => (0_u32..400_000, 0_u64..70).prop_map(|(ppm, days_ago)| Step::Tax { ppm, days_ago }),
        1 => (0_u64..2).prop_map(Step::Retire),
    ]
}

/// A state and a clock on which steps run. The invariants are checked after each applied batch.
struct World {
    state: State,
    now: UnixNano,
    count: u128,
    log: Vec<EventBatch>,
}

impl World {
    fn run(steps: &[Step]) -> Self {
        let mut world = Self {
            state: State::default(),
            now: UnixNano(period("2026-11").start().0 + 3 * DAY),
            count: 0,
            log: Vec::new(),
        };
        let created = tenants::Event::Created {
            tenant: tenant(),
            display_name: String::new(),
        };
        world.apply(vec![created.into()]);
        world.ask(prices(period("2026-01"), 3, 7, 0));
        world.ask(terms(period("2026-10"), 0));
        for step in steps {
            match step {
                Step::Days(days) => world.now.0 += days * DAY,
                Step::Sweep => world.sweep(),
                step => {
                    if let Some(command) = world.command(step) {
                        world.ask(command);
                    }
                }
            }
        }
        world
    }

    /// Runs the billing commands that are due until there are none, as the leader does.
    fn sweep(&mut self) {
        loop {
            let due = due_commands(&self.state, self.now, 10);
            if due.is_empty() {
                return;
            }
            for command in due {
                assert!(self.ask(command), "what is due is allowed");
            }
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm per step")]
    fn command(&self, step: &Step) -> Option<Command> {
        let tenant = tenant();
        let book = self.state.ledger.tenant_ledger(&tenant);
        let some = |ids: Vec<Uuid>, index: usize| ids.get(index % ids.len().max(1)).copied();
        let invoice = |index| some(book.invoices.keys().copied().collect(), index);
        let if_match = None;
        Some(match step {
            Step::Use {
                epoch,
                from,
                len,
                quantity,
                days_ago,
            } => Command::PostUsage {
                source: source(),
                epoch: *epoch,
                ranges: vec![OffsetRangeUsage {
                    tenant,
                    dimension: dimension(),
                    from: *from,
                    to: from + len,
                    quantity: *quantity,
                    used_at: UnixNano(self.now.0 - days_ago * DAY),
                    last_used_at: None,
                    labels: BTreeMap::new(),
                }],
            },
            Step::Grant {
                amount,
                priority,
                days,
                scoped,
                prepaid,
            } => Command::GrantCredit {
                tenant,
                grant: CreditSpec {
                    currency: coin(),
                    amount: *amount,
                    priority: *priority,
                    expires: days.map(|days| UnixNano(self.now.0 + days * DAY)),
                    scope: scoped.then(sku).into_iter().collect(),
                    prepaid: *prepaid,
                    reason: String::new(),
                },
            },
            Step::Commit { amount, periods } => {
                let from = BillingPeriod::containing(self.now);
                let through = (0..*periods).fold(from, |period, _| period.next());
                let (amount, currency, reason) = (*amount, coin(), String::new());
                Command::Commit {
                    tenant,
                    promise: SpendCommitmentSpec {
                        currency,
                        amount,
                        from,
                        through,
                        reason,
                    },
                }
            }
            Step::VoidCredit(index) => Command::VoidCredit {
                tenant,
                credit: some(book.credits.keys().copied().collect(), *index)?,
                reason: String::new(),
                if_match,
            },
            Step::VoidCommitment(index) => Command::VoidCommitment {
                tenant,
                commitment: some(book.commitments.keys().copied().collect(), *index)?,
                reason: String::new(),
                if_match,
            },
            Step::Close => Command::ClosePeriod {
                tenant,
                period: book.open_periods().next()?,
            },
            Step::Draft(index) => {
                let period = book
                    .usage
                    .keys()
                    .nth(index % book.usage.len().max(1))
                    .copied()?;
                Command::DraftInvoice { tenant, period }
            }
            Step::Finalise(index) => Command::FinaliseInvoice {
                tenant,
                invoice: invoice(*index)?,
                if_match,
            },
            Step::Pay(index) => Command::PayInvoice {
                tenant,
                invoice: invoice(*index)?,
                reference: String::new(),
                if_match,
            },
            Step::WriteOff(index) => Command::WriteOffInvoice {
                tenant,
                invoice: invoice(*index)?,
                reason: String::new(),
                if_match,
            },
            Step::VoidInvoice(index) => Command::VoidInvoice {
                tenant,
                invoice: invoice(*index)?,
                reason: String::new(),
                if_match,
            },
            Step::Adjust(amount) => Command::Adjust {
                tenant,
                lines: goodwill(*amount),
                memo: String::new(),
            },
            Step::Correct(number) => Command::Correct {
                tenant,
                number: *number,
                lines: goodwill(1),
                memo: String::new(),
            },
            Step::Prices {
                unit,
                price,
                minimum,
            } => {
                // Prices that start today or earlier must start on the first of a month. Later ones can start on any
                // day.
                let days = minimum.unsigned_abs() % 80;
                let day = UnixNano(self.now.0 + days * DAY - 40 * DAY);
                let from = match days {
                    0..=40 => BillingPeriod::containing(day).into(),
                    _ => EffectiveDate::containing(day),
                };
                prices(from, *unit, *price, *minimum)
            }
            Step::Tax { ppm, days_ago } => {
                let day = UnixNano(self.now.0 - days_ago * DAY);
                terms(BillingPeriod::containing(day).next(), *ppm)
            }
            Step::Retire(epoch) => Command::RetireSource {
                source: source(),
                epoch: *epoch,
            },
            Step::Days(_) | Step::Sweep => return None,
        })
    }

    /// Runs a command, and returns whether it was accepted.
    fn ask(&mut self, command: Command) -> bool {
        self.count += 1;
        let facts = CommandContext {
            at: self.now,
            command: CommandId(Uuid::from_u128(self.count)),
        };
        let Ok(events) = decide(&self.state, &command.into(), &facts) else {
            return false;
        };
        self.apply(events);
        true
    }

    fn apply(&mut self, events: Vec<takt_domain::Event>) {
        let batch = EventBatch {
            command: CommandId(Uuid::from_u128(self.count + 1_000_000_000)),
            actor: "property".into(),
            at: self.now,
            decided_at: self.state.revision,
            after: None,
            fingerprint: None,
            events,
        };
        self.count += 1;
        assert!(matches!(self.state.apply(&batch), ApplyOutcome::Applied(_)));
        invariants::check(&self.state).unwrap();
        self.log.push(batch);
    }

    fn postings(&self) -> Vec<Posting> {
        let events = self.log.iter().flat_map(|batch| &batch.events);
        events
            .filter_map(|event| match event {
                takt_domain::Event::Ledger(Event::Posted { posting, .. }) => Some(posting.clone()),
                _ => None,
            })
            .collect()
    }
}

proptest! {
    /// The ledger's invariants are true after every step (`World` checks them). The hash chain verifies up to its head,
    /// starting from any posting.
    #[test]
    fn every_book_is_balanced_and_its_chain_verifies(
        steps in prop::collection::vec(step(), 0..80), cut in 0_usize..40,
    ) {
        let world = World::run(&steps);
        let postings = world.postings();
        let head = chain::verify(&tenant(), HashChainHead::default(), &postings).unwrap();
        prop_assert_eq!(head, world.state.ledger.tenant_ledger(&tenant()).head);
        let cut = cut.min(postings.len());
        let middle = chain::verify(&tenant(), HashChainHead::default(), &postings[..cut]).unwrap();
        prop_assert_eq!(chain::verify(&tenant(), middle, &postings[cut..]), Ok(head));
    }

    /// The balances are the sums of all entries, and the usage is the sum of all that was posted.
    #[test]
    fn a_book_is_the_sum_of_its_postings(steps in prop::collection::vec(step(), 0..80)) {
        let world = World::run(&steps);
        let book = world.state.ledger.tenant_ledger(&tenant());
        let mut balances: BTreeMap<(Account, Currency), i64> = BTreeMap::new();
        let mut usage: BTreeMap<BillingPeriod, u64> = BTreeMap::new();
        for posting in world.postings() {
            match posting.content {
                PostingContent::Entry(entry) => for line in entry.lines {
                    *balances.entry((line.account, line.currency)).or_default() += line.amount;
                },
                PostingContent::Usage(posted) => for line in posted.lines {
                    *usage.entry(posted.since.period()).or_default() += line.quantity;
                },
            }
        }
        balances.retain(|_, amount| *amount != 0);
        prop_assert_eq!(balances, book.balances.iter().map(|(k, v)| (k.clone(), *v)).collect());
        let kept: BTreeMap<BillingPeriod, u64> =
            book.usage.iter().map(|(period, of)| (*period, of[&dimension()])).collect();
        usage.retain(|period, _| kept.contains_key(period));
        prop_assert_eq!(usage, kept);
    }

    /// Each offset counts once, however often and in whatever order ranges arrive. The posted total equals the usage of
    /// all offsets below the watermark.
    #[test]
    fn usage_counts_once(deliveries in prop::collection::vec((0_u64..12, 1_u64..5), 0..60)) {
        let mut world = World::run(&[]);
        for (from, len) in deliveries {
            let quantity = |offset: u64| offset * offset + 1;
            world.ask(Command::PostUsage {
                source: source(),
                epoch: 1,
                ranges: vec![OffsetRangeUsage {
                    tenant: tenant(),
                    dimension: dimension(),
                    from,
                    to: from + len,
                    quantity: (from..from + len).map(quantity).sum(),
                    used_at: world.now,
                    last_used_at: None,
                    labels: BTreeMap::new(),
                }],
            });
            let book = world.state.ledger.tenant_ledger(&tenant());
            let mark = book.watermarks.get(&(source(), dimension())).map_or(0, |mark| mark.to);
            let total = book.usage.get(&BillingPeriod::containing(world.now)).map_or(0, |of| of[&dimension()]);
            prop_assert_eq!(total, (0..mark).map(quantity).sum::<u64>());
        }
    }

    /// Verifying the hash chain detects a change to any field of a posting.
    #[test]
    fn a_changed_posting_breaks_the_chain(
        steps in prop::collection::vec(step(), 5..40), which in any::<prop::sample::Index>(),
        how in 0_u32..12, bit in 0_u32..64,
    ) {
        let world = World::run(&steps);
        let mut postings = world.postings();
        prop_assume!(!postings.is_empty());
        let index = which.index(postings.len());
        let before = postings.clone();
        tamper(&mut postings[index], how, bit);
        prop_assume!(postings != before);
        let verdict = chain::verify(&tenant(), HashChainHead::default(), &postings);
        prop_assert!(verdict.is_err(), "{:?}", postings[index]);
    }

    /// The total of every invoice is the sum of its lines, and is not negative.
    #[test]
    fn invoices_are_the_sum_of_their_lines(steps in prop::collection::vec(step(), 0..80)) {
        let world = World::run(&steps);
        for invoice in world.state.ledger.tenant_ledger(&tenant()).invoices.values() {
            let lines = invoice.bill.lines.iter();
            let sum: i64 = lines.map(takt_domain::ledger::invoice::LineItem::amount).sum();
            prop_assert_eq!(sum, invoice.bill.total);
            prop_assert!(sum >= 0);
        }
    }

    /// The amounts of a price's tiers sum to the exact cost, rounded once, half up.
    #[test]
    fn a_rating_is_the_sum_of_its_lines(price in price(), quantity in 0_u64..100_000) {
        let rated = compute_tier_costs(&sku(), &price, quantity, Ratio::ALL, 1).unwrap();
        let exact: i128 = rated.iter().map(|of| i128::from(of.quantity) * i128::from(of.unit_price)).sum();
        let total: i128 = rated.iter().map(|of| i128::from(of.amount)).sum();
        let unit = i128::from(price.unit);
        prop_assert_eq!(total, (2 * exact + unit) / (2 * unit));
        for of in &rated {
            let floor = i128::from(of.quantity) * i128::from(of.unit_price) / unit;
            prop_assert!((floor..=floor + 1).contains(&i128::from(of.amount)));
        }
        let billed: u64 = rated.iter().map(|of| of.quantity).sum();
        prop_assert_eq!(billed, quantity.saturating_sub(price.included));
    }

    /// More usage never costs less. With volume prices, this applies only within one tier.
    #[test]
    fn more_never_costs_less(price in price(), quantity in 0_u64..100_000, more in 0_u64..100_000) {
        let cost = |quantity| {
            let rated = compute_tier_costs(&sku(), &price, quantity, Ratio::ALL, 1).unwrap();
            (rated.first().map(|of| of.tier), rated.iter().map(|of| of.amount).sum::<i64>())
        };
        let (tier, less) = cost(quantity);
        let (tier_of_more, not_less) = cost(quantity + more);
        prop_assume!(price.scheme == TieredPricingModel::Graduated || tier == tier_of_more || tier.is_none());
        prop_assert!(less <= not_less);
    }

    /// A replica that starts from a snapshot reaches the same state as one that applies the whole log.
    #[test]
    fn replay_equals_a_copy_plus_the_rest(steps in prop::collection::vec(step(), 0..60), cut in 0_usize..60) {
        let world = World::run(&steps);
        let cut = cut.min(world.log.len());
        let mut copy = State::default();
        for batch in &world.log[..cut] {
            copy.apply(batch);
        }
        let mut resumed = copy.clone();
        for batch in &world.log[cut..] {
            resumed.apply(batch);
        }
        prop_assert_eq!(resumed, world.state);
    }
}

fn tamper(posting: &mut Posting, how: u32, bit: u32) {
    let flip = 1_u64 << bit;
    match how {
        0 => posting.number ^= flip,
        1 => posting.at.0 ^= flip,
        2 => posting.previous.0[bit as usize / 2] ^= 1 << (bit % 8),
        3 => posting.hash.0[bit as usize / 2] ^= 1 << (bit % 8),
        _ => match &mut posting.content {
            PostingContent::Usage(usage) => match how {
                4 => usage.epoch ^= flip,
                5 => usage.since = usage.since.period().next().into(),
                6 => usage.late_for = usage.late_for.xor(Some(usage.since.period())),
                7 => usage.lines[0].from ^= flip,
                8 => usage.lines[0].to ^= flip,
                9 => usage.lines[0].quantity ^= flip,
                10 => usage.lines.push(usage.lines[0].clone()),
                _ => usage.source = Source::new("node-2").unwrap(),
            },
            PostingContent::Entry(entry) => tamper_entry(entry, how, flip),
        },
    }
}

fn tamper_entry(entry: &mut LedgerEntry, how: u32, flip: u64) {
    match how {
        4 | 5 => entry.lines[0].amount ^= flip.cast_signed(),
        6 => entry.lines[0].account = Account::Adjustments,
        7 => entry.lines[0].currency = Currency::new("USD").unwrap(),
        8 => entry.memo.push('!'),
        9 => entry.lines.swap(0, 1),
        10 => entry.lines.clear(),
        _ => entry.cause = takt_domain::ledger::entry::EntryCause::Reversed(flip),
    }
}

fn price() -> impl Strategy<Value = Price> {
    let tiers = prop::collection::btree_set(1_u64..50_000, 0..4);
    let costs = prop::collection::vec(0_i64..1_000_000, 5);
    (1_u64..2000, 0_u64..1000, any::<bool>(), tiers, costs).prop_map(
        |(unit, included, graduated, tiers, costs)| {
            let bounds = tiers.into_iter().map(Some).chain([None]);
            let tiers = bounds.zip(costs);
            Price {
                dimension: dimension(),
                unit,
                included,
                scheme: if graduated {
                    TieredPricingModel::Graduated
                } else {
                    TieredPricingModel::Volume
                },
                tiers: tiers
                    .map(|(up_to, unit_price)| PricingTier { up_to, unit_price })
                    .collect(),
            }
        },
    )
}

fn prices(from: impl Into<EffectiveDate>, unit: u64, price: i64, minimum: i64) -> Command {
    let tiers = vec![
        PricingTier {
            up_to: Some(1000),
            unit_price: price + 1,
        },
        PricingTier {
            up_to: None,
            unit_price: price,
        },
    ];
    let scheme = TieredPricingModel::Graduated;
    let price = Price {
        dimension: dimension(),
        unit,
        included: 10,
        scheme,
        tiers,
    };
    Command::PutPrices {
        card: card(),
        currency: coin(),
        from: from.into(),
        list: RateCardPrices {
            prices: [(sku(), price)].into(),
            minimum,
            issuer: String::new(),
            payment_days: None,
        },
        if_match: None,
    }
}

fn terms(from: BillingPeriod, tax_ppm: u32) -> Command {
    let overrides = BTreeMap::new();
    let terms = BillingTerms {
        card: card(),
        overrides,
        minimum: None,
        tax_ppm,
        since: None,
        until: None,
        recipient: String::new(),
        cost_centre: String::new(),
        payment_days: None,
    };
    Command::SetTerms {
        tenant: tenant(),
        from,
        terms,
        if_match: None,
    }
}

fn goodwill(amount: i64) -> Vec<EntryLine> {
    let line = |account, amount| EntryLine {
        account,
        currency: coin(),
        amount,
    };
    vec![
        line(Account::Adjustments, amount),
        line(Account::Receivable, -amount),
    ]
}

fn tenant() -> TenantId {
    TenantId::new("a").unwrap()
}

fn period(text: &str) -> BillingPeriod {
    text.parse().unwrap()
}

/// Returns the test currency `XTS`, whose amounts are not rounded.
fn coin() -> Currency {
    Currency::new("XTS").unwrap()
}

fn sku() -> Sku {
    Sku::new("ingest").unwrap()
}

fn card() -> CardName {
    CardName::new("standard").unwrap()
}

fn dimension() -> Dimension {
    Dimension::new("bytes").unwrap()
}

fn source() -> Source {
    Source::new("node-1").unwrap()
}

#[test]
fn the_steps_reach_every_event() {
    use proptest::strategy::ValueTree as _;
    use proptest::test_runner::TestRunner;
    let mut runner = TestRunner::deterministic();
    let mut names: BTreeSet<String> = BTreeSet::new();
    for _ in 0..200 {
        let steps = prop::collection::vec(step(), 80)
            .new_tree(&mut runner)
            .unwrap()
            .current();
        for batch in World::run(&steps).log {
            for event in batch.events {
                if let takt_domain::Event::Ledger(event) = event {
                    let text = format!("{event:?}");
                    names.insert(text.split([' ', '{']).next().unwrap().to_owned());
                }
            }
        }
    }
    let expected = [
        "CommitmentLapsed",
        "CommitmentMade",
        "CommitmentVoided",
        "CreditExpired",
        "CreditGranted",
        "CreditVoided",
        "InvoiceDiscarded",
        "InvoiceDrafted",
        "InvoiceFinalised",
        "InvoicePaid",
        "InvoiceVoided",
        "InvoiceWrittenOff",
        "PeriodClosed",
        "Posted",
        "PricesPut",
        "SourceRetired",
        "TermsSet",
    ];
    assert_eq!(names, expected.map(str::to_owned).into());
}
