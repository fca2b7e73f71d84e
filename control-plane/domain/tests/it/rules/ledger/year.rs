//! Simulates a year of automatic billing for 300 tenants, and compares the invoices with an independent calculation
//! from the raw usage.

use std::collections::{BTreeMap, BTreeSet};

use takt_domain::ledger::credit::{CreditSpec, SpendCommitmentSpec};
use takt_domain::ledger::invoice::{InvoiceStatus, LineItem, split_by_labels};
use takt_domain::ledger::{CLOSE_AFTER, FINAL_AFTER, Invoice, TenantLedger};

use super::credits::gift;
use super::*;

const TENANTS: u64 = 300;
const TAX: u32 = 190_000;
const COMMITTED: i64 = 900_000_000;
const GIFT: i64 = 70_000_000;
const CENT: i64 = 10_000;
/// The tenant whose August invoice is voided and then drafted again with a credit.
const CORRECTED: u64 = 13;
const GOODWILL: i64 = 30_000_000;
/// The tenant that is deleted 20 days and 5 hours into June.
const LEAVES: u64 = 11;

/// One usage report: the tenant, the month of the usage (`used`), the month of the report (`told`) and the bytes.
struct Sent {
    tenant: u64,
    used: u64,
    told: u64,
    bytes: u64,
    /// Whether the usage occurred in July, after the first rate card's price increase.
    dearer: bool,
}

/// A price list: the included gigabytes, the tiers (upper limit in gigabytes, and micro-units per gigabyte), whether it
/// uses volume pricing, and the minimum charge.
type Card = (u64, &'static [(u64, i64)], bool, i64);

const CARDS: [Card; 3] = [
    (50, &[(500, 400_000), (u64::MAX, 250_000)], false, 0),
    (0, &[(200, 333_333), (u64::MAX, 199_999)], true, 0),
    (0, &[(u64::MAX, 123_457)], false, 25_000_000),
];
/// The higher prices of the first rate card, which apply from 16 July.
const DEARER: Card = (50, &[(500, 450_000), (u64::MAX, 300_000)], false, 0);
const GB: u64 = 1_000_000_000;

/// Returns a tenant's price lists at the start and at the end of a month.
fn cards_of(tenant: u64, month: u64) -> [Card; 2] {
    let card = CARDS[usize::try_from(tenant % 3).unwrap()];
    match (tenant % 3, month) {
        (0, 7) => [card, DEARER],
        (0, 8..) => [DEARER, DEARER],
        _ => [card, card],
    }
}

/// Computes the expected invoice totals, by tenant and month, from the raw usage.
fn expected(sent: &[Sent]) -> BTreeMap<(u64, u64), i64> {
    // For each tenant and month: the bytes before a mid-month price change, and the total bytes.
    let mut bytes: BTreeMap<(u64, u64), (u64, u64)> = BTreeMap::new();
    for sent in sent {
        // A month is closed three days after its end. Usage that is reported later is billed in the next month.
        let month = sent.used.max(sent.told);
        let (before, all) = bytes.entry((sent.tenant, month)).or_default();
        *before += if sent.dearer { 0 } else { sent.bytes };
        *all += sent.bytes;
    }
    // Divides, and rounds half up to whole cents.
    let half_up = |dividend: i128, divisor: i128| {
        let divisor = divisor * i128::from(CENT);
        (2 * dividend + divisor) / (2 * divisor) * i128::from(CENT)
    };
    let mut invoices = BTreeMap::new();
    for tenant in 0..TENANTS {
        let mut committed = i128::from(if tenant % 7 == 0 { COMMITTED } else { 0 });
        let mut gift = i128::from(if tenant % 5 == 0 { GIFT } else { 0 });
        let last = if tenant == LEAVES { 6 } else { 12 };
        for month in 1..=last {
            if (tenant, month) == (CORRECTED, 8) {
                gift += i128::from(GOODWILL);
            }
            let [first, then] = cards_of(tenant, month);
            let (before, all) = bytes.get(&(tenant, month)).copied().unwrap_or_default();
            let before = if first == then { all } else { before };
            let cost = |(included, tiers, is_volume, _): Card, from: u64, to: u64| {
                let billable = |used: u64| used.saturating_sub(included * GB);
                let (from, to) = (billable(from), billable(to));
                let (mut floor, mut exact) = (0, 0);
                for (up_to, price) in tiers {
                    let up_to = up_to.saturating_mul(GB);
                    let part = match is_volume {
                        true if floor < to && to <= up_to => to - from,
                        true => 0,
                        false => to.min(up_to).saturating_sub(from.max(floor)),
                    };
                    exact += i128::from(part) * i128::from(*price);
                    floor = up_to;
                }
                half_up(exact, GB.into())
            };
            let hours = if tenant == LEAVES && month == 6 {
                485
            } else {
                720
            };
            let minimum = half_up(i128::from(first.3) * hours, 720);
            let owed = (cost(first, 0, before) + cost(then, before, all)).max(minimum);
            let given = owed.min(gift);
            gift -= given;
            // The first invoice bills the whole commitment.
            let promised = if month == 1 { committed } else { 0 };
            let (mut taxed, mut paid) = (owed - given, (owed - given).min(committed));
            committed -= paid;
            if month == 12 {
                // The unused commitment is charged in its last month, and is paid from the commitment itself.
                (taxed, paid) = (taxed + committed, paid + committed);
            }
            let tax = half_up(taxed * i128::from(TAX), 1_000_000);
            let total = promised + taxed - paid + tax;
            invoices.insert((tenant, month), i64::try_from(total).unwrap());
        }
    }
    invoices
}

fn eur() -> Currency {
    Currency::new("EUR").unwrap()
}

fn name(tenant: u64) -> TenantId {
    super::tenant(&format!("team-{tenant}"))
}

fn month(number: u64) -> BillingPeriod {
    period(&format!("2026-{number:02}"))
}

impl Office {
    /// Runs a command like `Office::ask`, but skips the slow check of the whole state.
    fn quickly(&mut self, command: impl Into<takt_domain::Command>) {
        self.asked += 1;
        let facts = CommandContext {
            at: self.now,
            command: CommandId(id(self.asked)),
        };
        let events = decide(&self.state, &command.into(), &facts).unwrap();
        let next = EventBatch {
            at: self.now,
            ..batch(self.asked, self.state.revision.0, events)
        };
        self.state.apply(&next);
    }

    /// Repeats a command, and asserts that it is rejected or produces no events.
    fn again(&mut self, command: Command) {
        self.asked += 1;
        let facts = CommandContext {
            at: self.now,
            command: CommandId(id(self.asked)),
        };
        let events = decide(&self.state, &command.into(), &facts);
        assert_eq!(events.unwrap_or_default(), vec![]);
    }

    fn agree(&mut self) {
        for (card, from, (included, tiers, is_volume, minimum)) in [
            (0, "2026-01", CARDS[0]),
            (1, "2026-01", CARDS[1]),
            (2, "2026-01", CARDS[2]),
            (0, "2026-07-16", DEARER),
        ] {
            let tiers: Vec<_> = tiers
                .iter()
                .map(|(up_to, price)| (up_to.checked_mul(GB), *price))
                .collect();
            let scheme = if is_volume {
                TieredPricingModel::Volume
            } else {
                TieredPricingModel::Graduated
            };
            let price = Price {
                scheme,
                ..price("bytes", GB, included * GB, &tiers)
            };
            self.quickly(Command::PutPrices {
                card: CardName::new(&format!("card-{card}")).unwrap(),
                currency: eur(),
                from: from.parse().unwrap(),
                list: RateCardPrices {
                    minimum,
                    ..list([("ingest", price)])
                },
                if_match: None,
            });
        }
        for tenant in 0..TENANTS {
            self.know(name(tenant).as_str());
            self.quickly(Command::SetTerms {
                tenant: name(tenant),
                from: month(1),
                terms: BillingTerms {
                    card: CardName::new(&format!("card-{}", tenant % 3)).unwrap(),
                    tax_ppm: TAX,
                    ..agreed()
                },
                if_match: None,
            });
            if tenant % 7 == 0 {
                let promise = SpendCommitmentSpec {
                    currency: eur(),
                    amount: COMMITTED,
                    from: month(1),
                    through: month(12),
                    reason: String::new(),
                };
                let tenant = name(tenant);
                self.quickly(Command::Commit { tenant, promise });
            }
            if tenant % 5 == 0 {
                self.give(tenant, GIFT);
            }
        }
    }

    fn give(&mut self, tenant: u64, amount: i64) {
        self.quickly(Command::GrantCredit {
            tenant: name(tenant),
            grant: CreditSpec {
                currency: eur(),
                ..gift(amount)
            },
        });
    }

    fn correct(&mut self) {
        let tenant = name(CORRECTED);
        let mut invoices = self.ledger().tenant_ledger(&tenant).invoices.iter();
        let (wrong, _) = invoices
            .find(|(_, made)| made.bill.period == month(8))
            .unwrap();
        self.quickly(Command::VoidInvoice {
            tenant: tenant.clone(),
            invoice: *wrong,
            reason: "we were away for a day".into(),
            if_match: None,
        });
        self.give(CORRECTED, GOODWILL);
        let period = month(8);
        self.quickly(Command::DraftInvoice { tenant, period });
    }
}

/// Returns the distinct kinds of non-zero lines in `invoices`, with the unit price for usage lines.
fn billed<'a>(invoices: impl Iterator<Item = &'a Invoice>) -> BTreeSet<(String, i64)> {
    let lines = invoices.flat_map(|invoice| {
        let lines = invoice.bill.lines.iter();
        lines.map(|line| (invoice.bill.card.as_str(), line))
    });
    let lines = lines.filter(|(_, line)| line.amount() != 0);
    let billed = lines.map(|(card, line)| match line {
        LineItem::Usage {
            tier,
            unit_price,
            from,
            ..
        } => {
            let since = if from.is_some() {
                " within a month"
            } else {
                ""
            };
            (format!("{card}, tier {tier}{since}"), *unit_price)
        }
        LineItem::Minimum { .. } => (format!("{card}, minimum"), 0),
        LineItem::Purchase { .. } => ("purchase".to_owned(), 0),
        LineItem::Credit { .. } => ("credit".to_owned(), 0),
        LineItem::Commitment { .. } => ("commitment".to_owned(), 0),
        LineItem::Tax { .. } => ("tax".to_owned(), 0),
    });
    billed.collect()
}

/// Returns every kind of invoice line and unit price that the test should produce, in the form that `billed` returns.
fn offered() -> BTreeSet<(String, i64)> {
    let lists = [
        ("card-0", "", CARDS[0]),
        ("card-0", "", DEARER),
        ("card-0", " within a month", DEARER),
        ("card-1", "", CARDS[1]),
        ("card-2", "", CARDS[2]),
    ];
    let prices = lists.iter().flat_map(|(card, since, (_, tiers, ..))| {
        let tiers = tiers.iter().enumerate();
        tiers.map(move |(tier, (_, price))| (format!("{card}, tier {tier}{since}"), *price))
    });
    // An unused commitment is charged as a minimum, so every rate card has minimum lines.
    let others = [
        "card-0, minimum",
        "card-1, minimum",
        "card-2, minimum",
        "purchase",
        "credit",
        "commitment",
        "tax",
    ];
    let others = others.map(|other| (other.to_owned(), 0));
    prices.chain(others).collect()
}

/// Asserts that the costs by label sum to the amount of each invoice line. Returns the number of these costs.
fn costs_sum_to_the_lines(book: &TenantLedger, invoice: &Invoice) -> usize {
    let mut count = 0;
    for line in &invoice.bill.lines {
        let parts = split_by_labels(book, invoice.bill.period, line);
        let costs: i64 = parts.iter().map(|part| part.amount).sum();
        assert!(parts.is_empty() || costs == line.amount());
        count += parts.len();
    }
    count
}

/// Generates the tenants' usage reports for one day of the year. Some report usage of the previous month.
fn used_until(
    now: UnixNano,
    day: u64,
    random: &mut impl FnMut(u64) -> u64,
) -> Vec<(Sent, OffsetRangeUsage)> {
    let told =
        u64::from(BillingPeriod::containing(now).to_month_number() - month(1).to_month_number())
            + 1;
    let dearer = UnixNano(month(7).start().0 + 15 * DAY);
    let tenants = (0..TENANTS).filter(|tenant| *tenant != LEAVES || day < 170);
    let used = tenants.map(|tenant| {
        let is_late = told > 1 && random(20) == 0 && day % 30 > 12;
        let (used, used_at) = if is_late {
            (told - 1, month(told - 1).start())
        } else {
            (told, now)
        };
        // The amount is random, and its maximum depends on the tenant.
        let bytes = random(300 * GB * (1 + tenant % 11) / 11);
        let range = OffsetRangeUsage {
            used_at,
            labels: [("team".to_owned(), format!("t{}", day % 9))].into(),
            ..range(name(tenant).as_str(), 0, 1, bytes)
        };
        let sent = Sent {
            tenant,
            used,
            told,
            bytes,
            dearer: told == 7 && !is_late && now >= dearer,
        };
        (sent, range)
    });
    used.collect()
}

#[test]
fn every_invoice_of_a_year_is_what_the_raw_usage_comes_to() {
    let mut office = Office::open();
    office.now = month(1).start();
    office.agree();
    let (mut sent, mut seed) = (Vec::new(), 17_u64);
    let mut random = |below: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        // Use the generator's upper bits, which are the most random. The result may need more than 32 bits.
        u64::try_from((u128::from(seed) * u128::from(below)) >> 64).unwrap()
    };
    for day in 0..372 {
        office.now = month(1)
            .start()
            .plus(std::time::Duration::from_hours(24 * day + 5));
        // Report usage every fifth day. Send each report twice, as a source does if the response is lost.
        if day % 5 == 1 && BillingPeriod::containing(office.now) <= month(12) {
            let (told, ranges): (Vec<_>, Vec<_>) =
                used_until(office.now, day, &mut random).into_iter().unzip();
            sent.extend(told);
            office.quickly(report(day, ranges.clone()));
            office.quickly(report(day, ranges));
        }
        if day == 171 {
            office.quickly(tenants::Command::Delete {
                tenant: name(LEAVES),
                grace_period: std::time::Duration::ZERO,
                if_match: None,
            });
        }
        if day == 255 {
            office.correct();
        }
        loop {
            let due = takt_domain::ledger::due_commands(&office.state, office.now, 1000);
            if due.is_empty() {
                break;
            }
            for command in due {
                office.quickly(command.clone());
                // Simulate a leader that fails during the command, and a new leader that repeats it.
                office.again(command);
            }
        }
    }
    takt_domain::invariants::check(&office.state).unwrap();
    assert!(CLOSE_AFTER + FINAL_AFTER < std::time::Duration::from_hours(24 * 7));
    let mut invoices = BTreeMap::new();
    let (mut numbers, mut told_apart) = (Vec::new(), 0);
    for tenant in 0..TENANTS {
        for invoice in office
            .ledger()
            .tenant_ledger(&name(tenant))
            .invoices
            .values()
        {
            numbers.push(invoice.number.unwrap());
            if invoice.status == InvoiceStatus::Void {
                continue;
            }
            let month =
                u64::from(invoice.bill.period.to_month_number() - month(1).to_month_number()) + 1;
            let standing = match invoice.bill.total {
                0 => InvoiceStatus::Paid,
                _ => InvoiceStatus::Final,
            };
            assert_eq!(invoice.status, standing);
            let double = invoices.insert((tenant, month), invoice.bill.total);
            assert_eq!(double, None);
            told_apart +=
                costs_sum_to_the_lines(office.ledger().tenant_ledger(&name(tenant)), invoice);
        }
    }
    let books = office.ledger().books.values();
    let made = books.flat_map(|book| book.invoices.values());
    assert_eq!(billed(made.map(AsRef::as_ref)), offered());
    let expected = expected(&sent);
    assert_eq!(invoices.len(), 12 * 300 - 6);
    assert!(told_apart > 10_000, "{told_apart}");
    for (which, total) in &expected {
        assert_eq!(invoices.get(which), Some(total), "{which:?}");
    }
    assert_eq!(invoices, expected);
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=expected.len() as u64 + 1));
}
