//! Tests that corrections to prices, terms and credits update an invoice until it is final.

use takt_domain::ledger::credit::CreditSpec;
use takt_domain::ledger::invoice::{InvoiceStatus, LineItem};

use super::credits::{gift, grant, promise};
use super::invoices::{december, draft, drafted, finalise, invoice, void};
use super::*;

fn taxed() -> BillingTerms {
    BillingTerms {
        tax_ppm: 100_000,
        ..agreed()
    }
}

/// Runs the billing commands that are due in early December, and returns the total of November's draft invoice.
fn total(office: &mut Office) -> i64 {
    office.now = UnixNano(period("2026-12").start().0 + 5 * DAY);
    office.catch_up();
    let book = office.ledger().tenant_ledger(&tenant("a"));
    let draft = book.draft_for_period(period("2026-11")).unwrap();
    book.invoices[&draft].bill.total
}

#[test]
fn terms_and_prices_of_a_draft_are_put_right() {
    let mut office = december();
    assert_eq!(total(&mut office), 700);
    office.ask(terms("2026-11", taxed()));
    assert_eq!(total(&mut office), 770);
    let dear = |price_: i64| list([("ingest", price("bytes", 10, 0, &[(None, price_)]))]);
    office.ask(prices("2026-01", dear(8)));
    assert_eq!(total(&mut office), 880);
    office.ask(prices("2026-11", dear(9)));
    assert_eq!(total(&mut office), 990);

    // A change that does not apply to November leaves its draft unchanged.
    let other = CardName::new("other").unwrap();
    let others = Command::PutPrices {
        card: other,
        currency: coin(),
        from: period("2026-01").into(),
        list: dear(1),
        if_match: None,
    };
    for later in [
        prices("2026-12", dear(1)),
        prices("2026-01", dear(1)),
        terms("2026-12", agreed()),
        others,
    ] {
        assert_eq!(office.ask(later).len(), 1);
    }

    let book = office.ledger().tenant_ledger(&tenant("a"));
    let id = book.draft_for_period(period("2026-11")).unwrap();
    office.ask(finalise(id));
    office.refused(terms("2026-11", agreed()), "PERIOD_BILLED");
    office.refused(prices("2026-11", dear(1)), "PERIOD_BILLED");
    office.ask(void(id));
    office.ask(terms("2026-11", agreed()));
}

#[test]
fn prices_that_began_within_a_month_are_put_right_and_hold_for_the_same_usage() {
    let mut office = Office::with_terms();
    let dear = |price_: i64| list([("ingest", price("bytes", 10, 0, &[(None, price_)]))]);
    office.ask(prices("2026-11-20", dear(9)));
    let day = |day: u64| UnixNano(period("2026-11").start().0 + (day - 1) * DAY);
    office.now = day(30);
    office.used_at(day(19), 100).used_at(day(21), 50);
    assert_eq!(total(&mut office), 70 + 45);
    office.refused(prices("2026-11-21", dear(8)), "PRICES_BEGUN");
    office.ask(prices("2026-11-20", dear(8)));
    assert_eq!(total(&mut office), 70 + 40);
    office.ask(prices("2026-01", dear(10)));
    assert_eq!(total(&mut office), 100 + 40);
}

#[test]
fn a_draft_that_nobody_wants_stays_away_until_it_is_asked_for() {
    let mut office = december();
    office.ask(grant(gift(100)));
    let credit = office.last();
    let id = drafted(&mut office);
    office.ask(void(id));
    let made = invoice(&office, id);
    assert_eq!((made.status, made.number), (InvoiceStatus::Void, None));
    let left = office.ledger().tenant_ledger(&tenant("a")).credits[&credit].remaining;
    assert_eq!(left, 100, "a draft had used nothing of it");
    office.now = UnixNano(period("2026-12").start().0 + 5 * DAY);
    office.catch_up();
    let book = office.ledger().tenant_ledger(&tenant("a"));
    assert_eq!(book.draft_for_period(period("2026-11")), None);
    office.ask(draft("2026-11"));
    assert_eq!(invoice(&office, office.last()).bill.total, 600);
}

#[test]
fn the_draft_that_follows_a_voided_invoice_is_corrected_too() {
    let mut office = december();
    office.now = UnixNano(period("2026-12").start().0 + 5 * DAY);
    let voided = drafted(&mut office);
    office.ask(finalise(voided));
    office.ask(void(voided));
    office.ask(draft("2026-11"));

    let correction = office.ask(terms("2026-11", taxed()));
    assert_eq!(total(&mut office), 770);
    let events = correction.into_iter().map(takt_domain::Event::from);
    let reversal = takt_domain::undo::Reversal::of(&batch(1, 0, events.collect()));
    assert!(reversal.is_ok(), "the new draft does not prevent an undo");

    let dearer = list([("ingest", price("bytes", 10, 0, &[(None, 8)]))]);
    office.ask(prices("2026-11", dearer));
    assert_eq!(total(&mut office), 880);
    office.ask(grant(gift(100)));
    assert_eq!(total(&mut office), 770);

    assert_eq!(invoice(&office, voided).status, InvoiceStatus::Void);
    let book = office.ledger().tenant_ledger(&tenant("a"));
    assert_eq!(book.invoices.len(), 2);
}

#[test]
fn a_credit_or_commitment_that_a_draft_would_use_can_be_taken_back() {
    let mut office = Office::with_terms();
    office.ask(grant(gift(100)));
    let credit = office.last();
    office.ask(promise(5000, "2026-11", "2027-02"));
    let commitment = office.last();
    let if_match = None;
    let uncommit = Command::VoidCommitment {
        tenant: tenant("a"),
        commitment,
        reason: "a zero too many".into(),
        if_match,
    };
    office.used("2026-11", 1000);
    assert_eq!(total(&mut office), 5000);
    office.ask(uncommit.clone());
    office.refused(uncommit, "COMMITMENT_UNKNOWN");
    assert_eq!(total(&mut office), 600);
    office.ask(Command::VoidCredit {
        tenant: tenant("a"),
        credit,
        reason: String::new(),
        if_match,
    });
    assert_eq!(total(&mut office), 700);

    office.ask(promise(5000, "2026-12", "2027-02"));
    let commitment = office.last();
    office.at("2027-01").ask(close("2026-12"));
    office.ask(draft("2026-12"));
    let id = office.last();
    let asks = |line: &LineItem| matches!(line, LineItem::Purchase { .. });
    assert!(invoice(&office, id).bill.lines.iter().any(asks));
    office.ask(finalise(id));
    let uncommit = Command::VoidCommitment {
        tenant: tenant("a"),
        commitment,
        reason: String::new(),
        if_match,
    };
    office.refused(uncommit.clone(), "COMMITMENT_BILLED");
    office.ask(void(id));
    office.ask(uncommit);
}

#[test]
fn what_a_tenant_has_in_one_currency_is_not_lost_to_another() {
    let mut office = Office::with_terms();
    let (dollars, euros) = (
        CardName::new("dollars").unwrap(),
        Currency::new("EUR").unwrap(),
    );
    office.ask(Command::PutPrices {
        card: dollars.clone(),
        currency: Currency::new("USD").unwrap(),
        from: period("2026-01").into(),
        list: list([]),
        if_match: None,
    });
    let to_dollars = terms(
        "2026-12",
        BillingTerms {
            card: dollars,
            ..agreed()
        },
    );
    let foreign = grant(CreditSpec {
        currency: euros,
        ..gift(10_000)
    });
    office.refused(foreign, "CREDIT_CURRENCY");
    office.ask(grant(gift(100)));
    let credit = office.last();
    office.refused(to_dollars.clone(), "TERMS_CURRENCY");
    office.ask(Command::VoidCredit {
        tenant: tenant("a"),
        credit,
        reason: String::new(),
        if_match: None,
    });
    office.ask(promise(100, "2026-11", "2026-12"));
    let commitment = office.last();
    office.refused(to_dollars.clone(), "TERMS_CURRENCY");
    office.ask(Command::VoidCommitment {
        tenant: tenant("a"),
        commitment,
        reason: String::new(),
        if_match: None,
    });
    office.ask(to_dollars);
}

#[test]
fn a_draft_takes_a_credit_that_comes_after_it() {
    let mut office = december();
    assert_eq!(total(&mut office), 700);
    office.ask(grant(gift(100)));
    assert_eq!(total(&mut office), 600);
}

#[test]
fn a_commitment_may_be_for_one_month() {
    Office::with_terms().ask(promise(100, "2026-12", "2026-12"));
}
