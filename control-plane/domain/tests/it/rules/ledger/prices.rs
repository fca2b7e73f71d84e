use takt_domain::ledger::invoice::{LineItem as InvoiceLine, compute_bill};
use takt_domain::ledger::rate_card::{MAX_SKUS, MAX_TIERS};
use takt_domain::ledger::rating::{TierCost, compute_tier_costs};
use takt_domain::ledger::{Event, MAX_AMOUNT, Ratio};

use super::*;

#[test]
fn prices_take_effect_from_a_period_on() {
    let mut office = Office::open();
    let cheap = list([("ingest", price("bytes", 10, 0, &[(None, 7)]))]);
    let dear = list([("ingest", price("bytes", 10, 0, &[(None, 9)]))]);
    let put = office.ask(prices("2026-01", cheap.clone()));
    assert_eq!(
        put,
        vec![Event::PricesPut {
            card: card(),
            currency: coin(),
            from: period("2026-01").into(),
            list: cheap.clone(),
        }]
    );
    assert_eq!(office.ask(prices("2026-01", cheap.clone())), vec![]);
    office.ask(prices("2026-12", dear.clone()));
    let standard = &office.ledger().cards[&card()];
    assert_eq!(standard.opening_price_list(period("2025-12")), None);
    assert_eq!(
        standard.opening_price_list(period("2026-11")),
        Some((period("2026-01").into(), &cheap))
    );
    assert_eq!(
        standard.opening_price_list(period("2027-11")),
        Some((period("2026-12").into(), &dear))
    );
}

/// The test's clock starts on 16 November.
#[test]
fn prices_that_begin_within_a_month_hold_for_what_is_used_from_then_on() {
    let mut office = Office::with_terms();
    let dear = list([(
        "ingest",
        price("bytes", 10, 0, &[(Some(150), 9), (None, 11)]),
    )]);
    for late in ["2026-11-02", "2026-11-16"] {
        office.refused(prices(late, dear.clone()), "PRICES_BEGUN");
    }
    office.ask(prices("2026-11-20", dear));
    let day = |day: u64| UnixNano(period("2026-11").start().0 + (day - 1) * DAY);
    office.now = day(30);
    office.used_at(day(19), 100);
    office.used_at(day(20), 30).used_at(day(30), 40);
    let bill = |office: &Office, text| {
        let bill = compute_bill(office.ledger(), &tenant("a"), period(text), None).unwrap();
        let lines = bill.lines.into_iter().map(|line| match line {
            InvoiceLine::Usage {
                quantity,
                unit_price,
                from,
                ..
            } => (from.map(|from| from.to_string()), quantity, unit_price),
            other => unreachable!("{other:?}"),
        });
        lines.collect::<Vec<_>>()
    };
    let since = Some("2026-11-20".to_owned());
    assert_eq!(
        bill(&office, "2026-11"),
        [(None, 100, 7), (since.clone(), 50, 9), (since, 20, 11)],
        "what was used before has its place in the tiers"
    );
    office.at("2026-12").ask(close("2026-11"));
    office.used("2026-11", 5).used("2026-12", 5);
    assert_eq!(bill(&office, "2026-12"), [(None, 10, 9)]);
}

#[test]
fn malformed_prices_are_refused() {
    let mut office = Office::open();
    let mut no =
        |price: Price, reason| office.refused(prices("2026-01", list([("x", price)])), reason);
    no(price("bytes", 0, 0, &[(None, 1)]), "UNIT_ZERO");
    no(price("bytes", 1, 0, &[(None, -1)]), "PRICE_NEGATIVE");
    let dear = price("bytes", 1, 0, &[(None, MAX_AMOUNT + 1)]);
    no(dear.clone(), "PRICE_TOO_HIGH");
    no(price("bytes", 1, 0, &[]), "TIERS_MALFORMED");
    no(price("bytes", 1, 0, &[(Some(5), 1)]), "TIERS_MALFORMED");
    no(
        price("bytes", 1, 0, &[(Some(5), 1), (Some(5), 1), (None, 1)]),
        "TIERS_MALFORMED",
    );
    no(
        price("bytes", 1, 0, &[(None, 1), (None, 1)]),
        "TIERS_MALFORMED",
    );
    let many: Vec<_> = (1..=MAX_TIERS as u64)
        .map(|n| (Some(n), 1))
        .chain([(None, 1)])
        .collect();
    no(price("bytes", 1, 0, &many), "TOO_MANY_TIERS");
    let mut negative = list([]);
    negative.minimum = -1;
    office.refused(prices("2026-01", negative), "PRICE_NEGATIVE");
    let mut huge = list([]);
    huge.minimum = MAX_AMOUNT + 1;
    office.refused(prices("2026-01", huge), "PRICE_TOO_HIGH");
    office.ask(prices("2026-01", list([])));
    let minimum = Some(MAX_AMOUNT + 1);
    let overrides = [(sku("x"), dear)].into();
    for huge in [
        BillingTerms {
            minimum,
            ..agreed()
        },
        BillingTerms {
            overrides,
            ..agreed()
        },
    ] {
        office.refused(terms("2026-11", huge), "PRICE_TOO_HIGH");
    }
    let mut many = list([]);
    for n in 0..=MAX_SKUS {
        many.prices
            .insert(sku(&format!("s{n}")), price("bytes", 1, 0, &[(None, 1)]));
    }
    office.refused(prices("2026-01", many), "TOO_MANY_SKUS");
}

#[test]
fn a_card_keeps_its_currency_and_its_version() {
    let mut office = Office::open();
    office.ask(prices("2026-01", list([])));
    let dollars = Command::PutPrices {
        card: card(),
        currency: Currency::new("USD").unwrap(),
        from: period("2027-01").into(),
        list: list([]),
        if_match: None,
    };
    office.refused(dollars, "RATE_CARD_CURRENCY");
    let stale = Command::PutPrices {
        card: card(),
        currency: coin(),
        from: period("2027-01").into(),
        list: list([]),
        if_match: Some(Revision(99)),
    };
    office.refused(stale, "VERSION_MISMATCH");
}

#[test]
fn a_card_is_deleted_unless_it_is_in_use() {
    let mut office = Office::with_terms();
    let delete = |if_match| Command::DeleteCard {
        card: card(),
        if_match,
    };
    office.refused(delete(None), "RATE_CARD_IN_USE");
    let mut office = Office::open();
    office.refused(delete(None), "RATE_CARD_UNKNOWN");
    office.ask(prices("2026-01", list([])));
    office.refused(delete(Some(Revision(1))), "VERSION_MISMATCH");
    office.ask(delete(None));
    assert!(office.ledger().cards.is_empty());
}

#[test]
fn terms_hold_from_a_period_on() {
    let mut office = Office::with_terms();
    assert_eq!(office.ask(terms("2026-11", agreed())), vec![]);
    let better = BillingTerms {
        tax_ppm: 190_000,
        ..agreed()
    };
    office.ask(terms("2027-01", better.clone()));
    let book = office.ledger().tenant_ledger(&tenant("a"));
    assert_eq!(book.terms(period("2026-10")), None);
    assert_eq!(
        book.terms(period("2026-12")),
        Some((period("2026-11"), &agreed()))
    );
    assert_eq!(
        book.terms(period("2027-02")),
        Some((period("2027-01"), &better))
    );
}

#[test]
fn terms_that_make_no_sense_are_refused() {
    let mut office = Office::with_terms();
    let taxed = BillingTerms {
        tax_ppm: 1_000_001,
        ..agreed()
    };
    office.refused(terms("2026-12", taxed), "TAX_TOO_HIGH");
    let outside = BillingTerms {
        since: Some(period("2027-01").start()),
        ..agreed()
    };
    office.refused(terms("2026-12", outside), "TERMS_SINCE_OUTSIDE_PERIOD");
    let start = period("2026-12").start();
    let backwards = BillingTerms {
        since: Some(UnixNano(start.0 + 1)),
        until: Some(start),
        ..agreed()
    };
    office.refused(terms("2026-12", backwards), "TERMS_UNTIL_BEFORE_SINCE");
    let in_seconds = BillingTerms {
        until: Some(UnixNano(1_800_000_000)),
        ..agreed()
    };
    office.refused(terms("2026-12", in_seconds), "TERMS_UNTIL_BEFORE_SINCE");
    let nameless = BillingTerms {
        card: CardName::new("none").unwrap(),
        ..agreed()
    };
    office.refused(terms("2026-12", nameless), "RATE_CARD_UNKNOWN");
    office.refused(terms("2025-12", agreed()), "PRICES_MISSING");
    let owed = BillingTerms {
        minimum: Some(-1),
        ..agreed()
    };
    office.refused(terms("2026-12", owed), "PRICE_NEGATIVE");
    let stale = Command::SetTerms {
        tenant: tenant("a"),
        from: period("2026-12"),
        terms: agreed(),
        if_match: Some(Revision(99)),
    };
    office.refused(stale, "VERSION_MISMATCH");
}

fn amounts(price: &Price, quantity: u64) -> Vec<(u32, u64, i64)> {
    let rated = compute_tier_costs(&sku("x"), price, quantity, Ratio::ALL, 1).unwrap();
    rated
        .iter()
        .map(|rated: &TierCost| (rated.tier, rated.quantity, rated.amount))
        .collect()
}

#[test]
fn graduated_prices_hold_part_by_part() {
    let tiers = price(
        "bytes",
        10,
        0,
        &[(Some(100), 50), (Some(300), 20), (None, 1)],
    );
    assert_eq!(amounts(&tiers, 0), vec![]);
    assert_eq!(amounts(&tiers, 100), vec![(0, 100, 500)]);
    assert_eq!(amounts(&tiers, 101), vec![(0, 100, 500), (1, 1, 2)]);
    assert_eq!(
        amounts(&tiers, 1000),
        vec![(0, 100, 500), (1, 200, 400), (2, 700, 70)]
    );
}

#[test]
fn volume_prices_hold_for_everything() {
    let tiers = Price {
        scheme: TieredPricingModel::Volume,
        ..price("bytes", 10, 0, &[(Some(100), 50), (None, 20)])
    };
    assert_eq!(amounts(&tiers, 0), vec![]);
    assert_eq!(amounts(&tiers, 100), vec![(0, 100, 500)]);
    assert_eq!(amounts(&tiers, 101), vec![(1, 101, 202)]);
}

#[test]
fn what_is_included_costs_nothing_and_tiers_begin_after_it() {
    let tiers = price("bytes", 1, 50, &[(Some(100), 5), (None, 2)]);
    assert_eq!(amounts(&tiers, 50), vec![]);
    assert_eq!(amounts(&tiers, 160), vec![(0, 100, 500), (1, 10, 20)]);
    let half = compute_tier_costs(&sku("x"), &tiers, 50, Ratio::new(1, 2), 1).unwrap();
    assert_eq!(half[0].amount, 125);
}

#[test]
fn a_cost_is_rounded_once_and_its_lines_sum_to_it() {
    // 1/3 + 1/3 + 1/3 of a micro-unit: three lines, one micro-unit.
    let thirds = price("bytes", 3, 0, &[(Some(1), 1), (Some(2), 1), (None, 1)]);
    assert_eq!(amounts(&thirds, 3), vec![(0, 1, 1), (1, 1, 0), (2, 1, 0)]);
    // 2.5 rounds up.
    let half = price("bytes", 2, 0, &[(None, 1)]);
    assert_eq!(amounts(&half, 5), vec![(0, 5, 3)]);
    // Three tiers cost a third of a cent each.
    let thirds = price(
        "bytes",
        3,
        0,
        &[(Some(1), 10_000), (Some(2), 10_000), (None, 10_000)],
    );
    let cents = compute_tier_costs(&sku("x"), &thirds, 3, Ratio::ALL, 10_000).unwrap();
    let cents: Vec<i64> = cents.iter().map(|rated| rated.amount).collect();
    assert_eq!(cents, [10_000, 0, 0]);
}

#[test]
fn an_amount_beyond_64_bits_is_refused() {
    let dear = price("bytes", 1, 0, &[(None, i64::MAX)]);
    let rejection = compute_tier_costs(&sku("x"), &dear, u64::MAX, Ratio::ALL, 1).unwrap_err();
    assert_eq!(rejection.details().reason, "AMOUNT_TOO_LARGE");
}
