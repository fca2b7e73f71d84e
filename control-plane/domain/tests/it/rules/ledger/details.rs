//! Tests the issuer, recipient, cost centre and due date of invoices.

use takt_domain::ledger::invoice::InvoiceDetails;

use super::invoices::{december, drafted, finalise, invoice};
use super::*;

fn issued_by(issuer: &str) -> RateCardPrices {
    RateCardPrices {
        issuer: issuer.into(),
        payment_days: Some(30),
        ..list([("ingest", price("bytes", 10, 0, &[(None, 7)]))])
    }
}

fn addressed_to(recipient: &str) -> BillingTerms {
    BillingTerms {
        recipient: recipient.into(),
        cost_centre: "4711".into(),
        tax_ppm: 100_000,
        ..agreed()
    }
}

#[test]
fn a_final_invoice_keeps_its_details() {
    let mut office = december();
    office.ask(prices("2026-01", issued_by("Platform\nMain Street 1")));
    office.ask(terms("2026-11", addressed_to("Shop")));
    let id = drafted(&mut office);
    assert_eq!(invoice(&office, id).due_at(), None);

    office.ask(finalise(id));
    let before = invoice(&office, id);
    let expected = InvoiceDetails {
        issuer: "Platform\nMain Street 1".into(),
        recipient: "Shop".into(),
        cost_centre: "4711".into(),
        payment_days: Some(30),
    };
    assert_eq!(before.bill.details, expected);
    assert_eq!(before.due_at(), Some(UnixNano(office.now.0 + 30 * DAY)));
    assert_eq!((before.bill.tax(), before.bill.total), (70, 770));

    for command in [
        prices("2026-01", issued_by("Another")),
        terms("2026-11", addressed_to("Another")),
    ] {
        let error = office.try_ask(command).unwrap_err();
        assert_eq!(error.details().reason, "PERIOD_BILLED");
    }
    office.ask(prices("2026-12", issued_by("Another")));
    office.ask(terms("2026-12", addressed_to("Another")));
    assert_eq!(invoice(&office, id), before);
}

#[test]
fn the_payment_days_of_the_terms_override_those_of_the_card() {
    let mut office = december();
    office.ask(prices("2026-01", issued_by("Platform")));
    let at_once = BillingTerms {
        payment_days: Some(0),
        ..agreed()
    };
    office.ask(terms("2026-11", at_once));
    let id = drafted(&mut office);
    office.ask(finalise(id));
    assert_eq!(invoice(&office, id).due_at(), Some(office.now));
}

#[test]
fn invalid_details_are_rejected_with_their_field() {
    let two_lines = BillingTerms {
        cost_centre: "47\n11".into(),
        ..agreed()
    };
    let too_late = BillingTerms {
        payment_days: Some(366),
        ..agreed()
    };
    for (command, field) in [
        (
            prices("2026-01", issued_by(&"a".repeat(1025))),
            "list.issuer",
        ),
        (
            terms("2026-11", addressed_to("\u{1b}[2J")),
            "terms.recipient",
        ),
        (terms("2026-11", two_lines), "terms.cost_centre"),
        (terms("2026-11", too_late), "terms.payment_days"),
    ] {
        let details = december().try_ask(command).unwrap_err().details();
        assert_eq!(details.reason, "INVOICE_DETAIL_INVALID");
        assert_eq!(details.field, Some(field));
    }
}
