//! Tests of terms that start, end or change within a month. November has 30 days.

use takt_domain::cluster;
use takt_domain::ledger::budget::forecast_cost;
use takt_domain::ledger::invoice::{LineItem, compute_bill};
use takt_domain::ledger::timeline::MAX_SLICES;
use takt_domain::ledger::usage::TIMED_USAGE_LEVEL;

use super::*;

const HOUR: u64 = DAY / 24;

/// Returns the start of an hour on a day of November.
fn november(day: u64, hour: u64) -> UnixNano {
    UnixNano(period("2026-11").start().0 + (day - 1) * DAY + hour * HOUR)
}

/// Returns a fixture at the end of November, with a rate card on which a byte costs 1 after `included` free bytes.
fn office_with_card(included: u64) -> Office {
    let mut office = Office::open();
    let ingest = price("bytes", 1, included, &[(None, 1)]);
    office.ask(prices("2026-01", list([("ingest", ingest)])));
    raise_level(&mut office);
    office.now = november(30, 23);
    office
}

fn raise_level(office: &mut Office) {
    let level = TIMED_USAGE_LEVEL;
    office.apply(vec![cluster::Event::LevelRaised { level }.into()]);
}

fn serve(office: &mut Office, since: Option<UnixNano>, until: Option<UnixNano>) {
    let agreed = BillingTerms {
        since,
        until,
        ..agreed()
    };
    office.ask(terms("2026-11", agreed));
}

fn total(office: &Office, month: &str) -> i64 {
    let bill = compute_bill(office.ledger(), &tenant("a"), period(month), None);
    bill.unwrap().total
}

/// Creates the rate card `other`, on which a byte costs 10, and returns terms that switch to it on 21 November.
fn switch_to_other_card(office: &mut Office, currency: Currency) -> Command {
    let card = CardName::new("other").unwrap();
    office.ask(Command::PutPrices {
        card: card.clone(),
        currency,
        from: period("2026-01").into(),
        list: list([("ingest", price("bytes", 1, 0, &[(None, 10)]))]),
        if_match: None,
    });
    let switched = BillingTerms {
        card,
        since: Some(november(21, 0)),
        ..agreed()
    };
    terms("2026-11", switched)
}

#[test]
fn usage_before_the_start_and_after_the_end_is_not_billed() {
    let mut office = office_with_card(300);
    for (day, hour, bytes) in [(3, 0, 1), (10, 11, 20), (10, 12, 400), (20, 12, 8000)] {
        office.used_at(november(day, hour), bytes);
    }

    serve(&mut office, Some(november(10, 12)), Some(november(20, 12)));
    assert_eq!(total(&office, "2026-11"), 300, "100 of 400 are free");
    let preview = compute_bill(
        office.ledger(),
        &tenant("a"),
        period("2026-11"),
        Some(&card()),
    );
    assert_eq!(preview.unwrap().total, 300);

    serve(&mut office, Some(november(30, 23)), None);
    assert_eq!(total(&office, "2026-11"), 0);
    serve(&mut office, None, None);
    assert_eq!(total(&office, "2026-11"), 8421 - 300);
}

/// Reports 400 units of a dimension, used on 10 November from 8:00 to just before 12:00.
fn report_morning(office: &mut Office, of: &str) {
    let range = OffsetRangeUsage {
        dimension: dimension(of),
        used_at: november(10, 8),
        last_used_at: Some(UnixNano(november(10, 12).0 - 1)),
        ..range("a", 0, 1, 400)
    };
    office.ask(report(1, vec![range]));
}

#[test]
fn terms_cannot_start_or_end_inside_a_recorded_total() {
    let mut office = office_with_card(0);
    report_morning(&mut office, "bytes");

    let inside = Some(november(10, 11));
    for (since, until) in [(inside, None), (None, inside)] {
        let dividing = BillingTerms {
            since,
            until,
            ..agreed()
        };
        office.refused(terms("2026-11", dividing), "TERMS_DIVIDE_USAGE");
    }

    for (hour, billed) in [(0, 400), (8, 400), (12, 0), (24, 0)] {
        serve(&mut office, Some(november(10, hour)), None);
        assert_eq!(total(&office, "2026-11"), billed, "{hour}");
    }
}

#[test]
fn deleting_terms_cannot_bring_back_an_end_inside_a_recorded_total() {
    let mut office = office_with_card(0);
    let earlier = BillingTerms {
        until: Some(november(10, 11)),
        ..agreed()
    };
    office.ask(terms("2026-10", earlier));
    serve(&mut office, None, None);
    report_morning(&mut office, "bytes");

    let delete = Command::DeleteTerms {
        tenant: tenant("a"),
        from: period("2026-11"),
    };
    office.refused(delete, "TERMS_DIVIDE_USAGE");
}

#[test]
fn usage_without_a_price_does_not_restrict_the_start() {
    let mut office = office_with_card(0);
    report_morning(&mut office, "spans");

    serve(&mut office, Some(november(10, 11)), None);
    assert_eq!(total(&office, "2026-11"), 0);
}

#[test]
fn a_later_report_that_spans_the_start_is_divided_by_time() {
    let mut office = office_with_card(0);
    serve(&mut office, Some(november(10, 11)), None);
    report_morning(&mut office, "bytes");
    assert_eq!(total(&office, "2026-11"), 100);

    // The start that the terms already have does not prevent other changes.
    serve(&mut office, Some(november(10, 11)), Some(november(20, 0)));
    assert_eq!(total(&office, "2026-11"), 100);
}

#[test]
fn merging_old_usage_keeps_each_midnight_and_each_end_of_service_exact() {
    let mut office = office_with_card(0);
    serve(&mut office, Some(november(2, 7)), Some(november(9, 15)));
    let bytes = |hour: u64| 1 + hour * hour % 97;
    for hour in 0..12 * 24 {
        office.used_at(november(1, hour), bytes(hour));
    }
    let slices = |office: &Office| {
        let book = office.ledger().tenant_ledger(&tenant("a"));
        let timeline = &book.timelines[&(period("2026-11"), dimension("bytes"))];
        timeline.slices.len()
    };
    let sum = |hours: std::ops::Range<u64>| hours.map(bytes).sum::<u64>().cast_signed();
    assert_eq!(slices(&office), MAX_SLICES);
    assert_eq!(total(&office, "2026-11"), sum(31..207));

    office.at("2026-12").ask(close("2026-11"));
    assert_eq!(slices(&office), 12 + 2);
    assert_eq!(total(&office, "2026-11"), sum(31..207));

    serve(&mut office, Some(november(4, 0)), Some(november(12, 0)));
    assert_eq!(total(&office, "2026-11"), sum(72..264));
}

#[test]
fn late_usage_is_billed_only_if_it_occurred_during_the_service() {
    let mut office = office_with_card(0);
    serve(&mut office, Some(november(10, 0)), Some(november(20, 0)));
    office.at("2026-12").ask(close("2026-11"));
    for (day, bytes) in [(5, 1), (15, 20), (25, 400)] {
        office.used_at(november(day, 0), bytes);
    }
    assert_eq!(total(&office, "2026-12"), 20);
}

#[test]
fn months_after_the_end_of_service_get_no_invoice() {
    let mut office = office_with_card(0);
    serve(&mut office, None, Some(november(20, 0)));
    office.used("2026-11", 5).at("2027-02").used("2026-12", 7);
    office.catch_up();

    let invoices = office
        .ledger()
        .tenant_ledger(&tenant("a"))
        .invoices
        .values();
    let billed: Vec<_> = invoices.map(|it| (it.bill.period, it.bill.total)).collect();
    assert_eq!(billed, [(period("2026-11"), 5)]);
}

#[test]
fn terms_that_change_in_mid_month_each_bill_their_own_part() {
    let mut office = office_with_card(30);
    let earlier = |minimum| {
        let agreed = BillingTerms {
            minimum: Some(minimum),
            ..agreed()
        };
        terms("2026-10", agreed)
    };
    office.ask(earlier(300));
    office
        .used_at(november(5, 0), 70)
        .used_at(november(25, 0), 4);
    let switch = switch_to_other_card(&mut office, coin());
    office.ask(switch);

    let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-11"), None).unwrap();
    let amounts: Vec<_> = bill.lines.iter().map(LineItem::amount).collect();
    assert_eq!(amounts, [0, 70 - 20, 4 * 10, 200 - 50]);

    // The draft depends on the earlier terms and on their rate card.
    office.at("2026-12").ask(close("2026-11"));
    let dearer = list([("ingest", price("bytes", 1, 0, &[(None, 2)]))]);
    for change in [earlier(0), prices("2026-01", dearer)] {
        office.ask(Command::DraftInvoice {
            tenant: tenant("a"),
            period: period("2026-11"),
        });
        let events = office.ask(change);
        assert!(matches!(events[..], [_, Event::InvoiceDiscarded { .. }]));
    }
}

#[test]
fn the_currency_cannot_change_in_mid_month() {
    let mut office = office_with_card(0);
    office.ask(terms("2026-10", agreed()));
    let switch = switch_to_other_card(&mut office, Currency::new("EUR").unwrap());
    office.refused(switch, "TERMS_CURRENCY");
}

#[test]
fn a_card_that_is_assigned_after_a_change_of_prices_bills_each_day_at_its_price() {
    let mut office = office_with_card(0);
    office.now = november(1, 0);
    let dearer = list([("ingest", price("bytes", 1, 0, &[(None, 10)]))]);
    office.ask(prices("2026-11-15", dearer));
    office.now = november(30, 0);
    office
        .used_at(november(14, 23), 3)
        .used_at(november(15, 0), 5);

    serve(&mut office, None, None);
    assert_eq!(total(&office, "2026-11"), 53);
}

#[test]
fn a_forecast_covers_only_the_time_of_service() {
    let mut office = office_with_card(0);
    office
        .used_at(november(5, 0), 9000)
        .used_at(november(12, 0), 50);
    let forecast =
        |office: &Office, day| forecast_cost(office.ledger(), &tenant("a"), november(day, 0));

    serve(&mut office, Some(november(11, 0)), None);
    assert_eq!(forecast(&office, 13), None);
    assert_eq!(forecast(&office, 16), Some(200), "20 days of 10 bytes");

    serve(&mut office, Some(november(11, 0)), Some(november(19, 0)));
    assert_eq!(forecast(&office, 16), Some(80));
}

#[test]
fn usage_from_before_an_upgrade_is_billed_as_before() {
    let mut office = Office::with_terms();
    serve(&mut office, Some(november(10, 0)), None);
    office.used_at(november(5, 0), 10);
    assert!(
        office
            .ledger()
            .tenant_ledger(&tenant("a"))
            .timelines
            .is_empty()
    );

    raise_level(&mut office);
    office
        .used_at(november(5, 0), 100)
        .used_at(november(12, 0), 1000);
    assert_eq!(total(&office, "2026-11"), 707);
}

#[test]
fn the_hash_chain_covers_the_time_of_usage() {
    let mut office = office_with_card(0);
    office.used("2026-11", 5);
    let mut postings = office.postings("a");
    let start = chain::HashChainHead::default();
    assert!(chain::verify(&tenant("a"), start, &postings).is_ok());

    if let PostingContent::Usage(usage) = &mut postings[0].content {
        usage.time.as_mut().unwrap().end.0 += 1;
    }
    assert_eq!(
        chain::verify(&tenant("a"), start, &postings),
        Err(chain::HashChainError::Hash(1))
    );
}
