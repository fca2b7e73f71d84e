use std::collections::BTreeSet;

use takt_domain::ledger::credit::{CreditSpec, MAX_COMMITMENTS};
use takt_domain::ledger::invoice::{InvoiceStatus, LineItem, MAX_INVOICES, compute_bill};
use takt_domain::ledger::{Event, Invoice};

use super::credits::{gift, grant, promise};
use super::*;

pub(super) fn draft(text: &str) -> Command {
    Command::DraftInvoice {
        tenant: tenant("a"),
        period: period(text),
    }
}

pub(super) fn finalise(invoice: Uuid) -> Command {
    Command::FinaliseInvoice {
        tenant: tenant("a"),
        invoice,
        if_match: None,
    }
}

pub(super) fn pay(invoice: Uuid) -> Command {
    Command::PayInvoice {
        tenant: tenant("a"),
        invoice,
        reference: "wire 7".into(),
        if_match: None,
    }
}

fn write_off(invoice: Uuid) -> Command {
    Command::WriteOffInvoice {
        tenant: tenant("a"),
        invoice,
        reason: "bankrupt".into(),
        if_match: None,
    }
}

pub(super) fn void(invoice: Uuid) -> Command {
    Command::VoidInvoice {
        tenant: tenant("a"),
        invoice,
        reason: "wrong".into(),
        if_match: None,
    }
}

pub(super) fn invoice(office: &Office, id: Uuid) -> Invoice {
    office.ledger().tenant_ledger(&tenant("a")).invoices[&id]
        .as_ref()
        .clone()
}

/// Returns a fixture in which November is closed, with 1000 bytes used at 0.7 micro-units each.
pub(super) fn december() -> Office {
    let mut office = Office::with_terms();
    office.used("2026-11", 1000);
    office.at("2026-12").ask(close("2026-11"));
    office
}

pub(super) fn drafted(office: &mut Office) -> Uuid {
    office.ask(draft("2026-11"));
    office.last()
}

#[test]
fn an_invoice_is_drafted_made_final_and_paid() {
    let mut office = december();
    let id = drafted(&mut office);
    assert_eq!(invoice(&office, id).bill.total, 700);
    assert_eq!(
        office.balance(&Account::Receivable),
        0,
        "a draft is not owed"
    );
    assert_eq!(
        office.ask(draft("2026-11")),
        vec![],
        "nothing changed since"
    );

    office.ask(finalise(id));
    let made = invoice(&office, id);
    assert_eq!((made.status, made.number), (InvoiceStatus::Final, Some(1)));
    assert_eq!(office.balance(&Account::Receivable), 700);
    assert_eq!(office.balance(&Account::Revenue(sku("ingest"))), -700);
    assert_eq!(office.ask(finalise(id)), vec![]);
    office.refused(draft("2026-11"), "INVOICE_EXISTS");

    office.ask(pay(id));
    assert_eq!(office.balance(&Account::Receivable), 0);
    assert_eq!(office.balance(&Account::Cash), 700);
    let paid = invoice(&office, id);
    assert_eq!(
        (paid.status, paid.reference.as_str()),
        (InvoiceStatus::Paid, "wire 7")
    );
    assert_eq!(office.ask(pay(id)), vec![]);
    let again = Command::PayInvoice {
        tenant: tenant("a"),
        invoice: id,
        reference: "wire 8".into(),
        if_match: None,
    };
    let told = office.try_ask(again.clone()).unwrap_err().to_string();
    assert!(told.contains("wire 7"), "{told}");
    office.refused(again, "INVOICE_SETTLED");
    for after in [void(id), write_off(id), finalise(id)] {
        office.refused(after, "INVOICE_SETTLED");
    }
}

#[test]
fn an_invoice_that_is_never_paid_is_written_off() {
    let mut office = december();
    let id = drafted(&mut office);
    office.refused(pay(id), "INVOICE_DRAFT");
    office.ask(finalise(id));
    office.ask(write_off(id));
    assert_eq!(office.balance(&Account::WriteOff), 700);
    assert_eq!(office.ask(write_off(id)), vec![]);
    office.refused(pay(id), "INVOICE_SETTLED");
    office.refused(pay(super::id(99)), "INVOICE_UNKNOWN");
}

#[test]
fn nobody_is_asked_to_pay_nothing() {
    let mut office = Office::with_terms();
    office.at("2026-12").ask(close("2026-11"));
    let id = drafted(&mut office);
    office.ask(finalise(id));
    let made = invoice(&office, id);
    assert_eq!((made.status, made.bill.total), (InvoiceStatus::Paid, 0));
    // A paid invoice with a total of zero can be voided, for example because a price was missing.
    office.ask(void(id));
    assert_eq!(invoice(&office, id).status, InvoiceStatus::Void);
    assert_ne!(drafted(&mut office), id);
}

#[test]
fn numbers_have_no_holes() {
    let mut office = december();
    let first = drafted(&mut office);
    office.ask(void(first));
    let second = drafted(&mut office);
    office.ask(finalise(second));
    office.ask(void(second));
    let third = drafted(&mut office);
    office.ask(finalise(third));
    assert_eq!(invoice(&office, second).number, Some(1));
    assert_eq!(invoice(&office, third).number, Some(2));
    assert_eq!(office.ledger().last_invoice, 2);
}

#[test]
fn a_voided_invoice_gives_everything_back() {
    let mut office = december();
    office.ask(grant(gift(100)));
    let credit = office.last();
    office.ask(promise(50, "2026-12", "2026-12"));
    let id = drafted(&mut office);
    office.ask(finalise(id));
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).credits[&credit].remaining,
        0
    );
    office.ask(void(id));
    assert_eq!(office.ask(void(id)), vec![]);
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).credits[&credit].remaining,
        100
    );
    assert_eq!(office.balance(&Account::Receivable), 0);
    assert_eq!(office.balance(&Account::Revenue(sku("ingest"))), 0);
}

#[test]
fn what_is_voided_must_be_able_to_go_back() {
    let mut office = december();
    office.ask(grant(gift(100)));
    let credit = office.last();
    let id = drafted(&mut office);
    let void_credit = Command::VoidCredit {
        tenant: tenant("a"),
        credit,
        reason: String::new(),
        if_match: None,
    };
    office.ask(finalise(id));
    office.ask(void_credit);
    office.refused(void(id), "CREDIT_OVER");
}

#[test]
fn credits_go_by_expiry_then_priority_and_stay_in_their_scope() {
    let mut office = december();
    let mut given = |grant_: CreditSpec| {
        office.ask(grant(grant_));
        office.last()
    };
    let forever = given(gift(1000));
    let later = Some(period("2027-06").start());
    let soon = Some(period("2027-01").start());
    let second = given(CreditSpec {
        expires: later,
        priority: 2,
        ..gift(100)
    });
    let first = given(CreditSpec {
        expires: later,
        priority: 1,
        ..gift(100)
    });
    let zeroth = given(CreditSpec {
        expires: soon,
        priority: 9,
        ..gift(100)
    });
    let other: BTreeSet<Sku> = [sku("storage")].into();
    given(CreditSpec {
        expires: soon,
        scope: other,
        ..gift(100)
    });
    let id = drafted(&mut office);
    let bill = invoice(&office, id);
    let used: Vec<(Uuid, i64)> = bill.credits_used().collect();
    assert_eq!(
        used,
        vec![(zeroth, 100), (first, 100), (second, 100), (forever, 400)]
    );
    assert_eq!(bill.bill.total, 0);
    office.ask(finalise(id));
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).credits[&forever].remaining,
        600
    );
    assert_eq!(office.balance(&Account::Receivable), 0);
}

#[test]
fn two_drafts_do_not_use_the_same_credit_twice() {
    let mut office = december();
    office.used("2026-12", 1000);
    office.at("2027-01").ask(close("2026-12"));
    office.ask(grant(gift(1000)));
    let november = drafted(&mut office);
    office.ask(draft("2026-12"));
    let december = office.last();
    assert_eq!(invoice(&office, november).bill.total, 0);
    assert_eq!(invoice(&office, december).bill.total, 400);
    office.ask(finalise(december));
    office.ask(finalise(november));
}

#[test]
fn a_commitment_burns_down_before_anything_is_owed() {
    let mut office = december();
    office.ask(promise(500, "2026-12", "2026-12"));
    let id = drafted(&mut office);
    assert_eq!(
        invoice(&office, id).bill.total,
        700,
        "it does not cover November"
    );
    let mut office = Office::with_terms();
    office.ask(promise(500, "2026-11", "2026-12"));
    let commitment = office.last();
    office
        .used("2026-11", 1000)
        .at("2026-12")
        .ask(close("2026-11"));
    let id = drafted(&mut office);
    let bill = invoice(&office, id);
    assert_eq!(
        bill.commitments_used().collect::<Vec<_>>(),
        vec![(commitment, 500)]
    );
    assert_eq!(
        bill.bill.total, 700,
        "the commitment, and what it does not cover"
    );
    office.ask(finalise(id));
    assert_eq!(office.balance(&Account::Commitments), 0);
    assert_eq!(office.balance(&Account::Receivable), 700);
}

#[test]
fn one_invoice_asks_for_a_commitment_whatever_becomes_of_the_others() {
    let mut office = Office::with_terms();
    office.ask(promise(5000, "2026-11", "2027-02"));
    let commitment = office.last();
    office.used("2026-11", 1000).at("2026-12");
    office.used("2026-12", 1000).at("2027-01");
    office.ask(close("2026-11"));
    office.ask(close("2026-12"));
    let november = drafted(&mut office);
    office.ask(draft("2026-12"));
    let december = office.last();
    let total = |office: &Office, id| invoice(office, id).bill.total;
    assert_eq!(
        (total(&office, november), total(&office, december)),
        (5000, 0)
    );
    office.ask(finalise(december));
    office.ask(finalise(november));
    assert_eq!(office.balance(&Account::Receivable), 5000);
    assert_eq!(office.balance(&Account::Commitments), -5000 + 1400);

    // Once November's invoice is voided, no invoice bills the commitment, so the next invoice does.
    office.ask(void(november));
    office
        .used("2027-01", 1000)
        .at("2027-02")
        .ask(close("2027-01"));
    office.ask(draft("2027-01"));
    let january = office.last();
    assert_eq!(
        invoice(&office, january)
            .billed_commitments()
            .collect::<Vec<_>>(),
        [commitment]
    );
    let again = drafted(&mut office);
    assert_eq!(total(&office, again), 0);

    // If no invoice ever bills the commitment, its used amount is written off.
    office.ask(void(january));
    office.at("2027-06");
    let lapse = Command::LapseCommitment {
        tenant: tenant("a"),
        commitment,
    };
    office.refused(lapse.clone(), "COMMITMENT_NOT_OVER");
    office.ask(void(again));
    office.ask(lapse);
    assert_eq!(office.balance(&Account::Receivable), 0);
    assert_eq!(office.balance(&Account::WriteOff), 700);
}

#[test]
fn a_month_that_is_invoiced_anew_can_still_use_its_commitment() {
    let mut office = Office::with_terms();
    office.ask(promise(1000, "2026-11", "2026-12"));
    office.used("2026-11", 500).at("2027-01");
    office.ask(close("2026-11"));
    office.ask(close("2026-12"));
    let november = drafted(&mut office);
    office.ask(finalise(november));
    office.ask(void(november));
    office.ask(draft("2026-12"));
    let december = office.last();
    let november = drafted(&mut office);
    let totals = [december, november].map(|id| invoice(&office, id).bill.total);
    assert_eq!(totals, [1000, 0]);
}

#[test]
fn what_is_left_of_a_commitment_is_on_its_last_invoice() {
    let mut office = Office::with_terms();
    let tax_ppm = 190_000;
    office.ask(terms(
        "2026-12",
        BillingTerms {
            tax_ppm,
            ..agreed()
        },
    ));
    office.ask(promise(900, "2026-12", "2026-12"));
    let commitment = office.last();
    office.at("2026-12").used("2026-12", 1000);
    office.at("2027-01").ask(close("2026-12"));
    office.ask(draft("2026-12"));
    let id = office.last();
    office.ask(finalise(id));
    let made = invoice(&office, id);
    assert_eq!(
        made.commitments_used().collect::<Vec<_>>(),
        [(commitment, 900)]
    );
    assert_eq!(made.bill.total, 900 + 171, "the tax of all of it");
    assert_eq!(office.balance(&Account::Commitments), 0);
    office.at("2027-06");
    let due = takt_domain::ledger::due_commands(&office.state, office.now, 99);
    let lapses = |command: &Command| matches!(command, Command::LapseCommitment { .. });
    assert!(!due.iter().any(lapses));
    let kept = &office.ledger().tenant_ledger(&tenant("a")).commitments;
    assert!(kept.contains_key(&commitment), "charges are told of later");
    office.refused(void(id), "COMMITMENT_UNKNOWN");
}

#[test]
fn a_commitment_that_is_used_up_and_over_makes_room() {
    let mut office = Office::with_terms();
    for _ in 0..MAX_COMMITMENTS {
        office.ask(promise(1, "2026-11", "2026-11"));
    }
    office.at("2026-12").ask(close("2026-11"));
    let id = drafted(&mut office);
    office.ask(finalise(id));
    office.refused(promise(1, "2026-12", "2026-12"), "TOO_MANY_COMMITMENTS");
    let events = office.at("2027-03").ask(promise(1, "2027-03", "2027-03"));
    assert!(matches!(events[0], Event::CommitmentLapsed { .. }));
    let made = &office.ledger().tenant_ledger(&tenant("a")).commitments;
    assert_eq!(made.len(), MAX_COMMITMENTS);
}

#[test]
fn the_minimum_and_what_is_included_are_owed_for_the_days_of_service() {
    let mut office = Office::open();
    let mut dear = list([("ingest", price("bytes", 1, 300, &[(None, 1)]))]);
    dear.minimum = 3000;
    office.ask(prices("2026-01", dear));
    // 10 of the 30 days of November.
    let since = Some(UnixNano(period("2026-11").end().0 - 10 * DAY));
    office.ask(terms("2026-11", BillingTerms { since, ..agreed() }));
    office.used("2026-11", 500);
    let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-11"), None).unwrap();
    let amounts: Vec<i64> = bill.lines.iter().map(ledger_line).collect();
    assert_eq!(
        amounts,
        vec![0, 400, 600],
        "500 - 100 included, and what lacks to 1000"
    );
    office.at("2026-12").used("2026-12", 300);
    let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-12"), None).unwrap();
    assert_eq!(bill.total, 3000, "a full month owes the full minimum");
}

#[test]
fn free_usage_has_a_line_so_that_the_quantities_add_up() {
    for (used, first_price, expected) in [
        (200, 2, vec![(200, 0)]),
        (350, 2, vec![(300, 0), (50, 2)]),
        (450, 0, vec![(400, 0), (50, 1)]),
    ] {
        let mut office = Office::with_terms();
        let ingest = price("bytes", 1, 300, &[(Some(100), first_price), (None, 1)]);
        office.ask(prices("2026-01", list([("ingest", ingest)])));
        office.used("2026-11", used);

        let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-11"), None).unwrap();
        let usage = bill.lines.iter().filter_map(|line| match line {
            LineItem::Usage {
                quantity,
                unit_price,
                ..
            } => Some((*quantity, *unit_price)),
            _ => None,
        });
        assert_eq!(usage.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn who_leaves_owes_the_minimum_of_the_days_before() {
    let mut office = Office::open();
    let mut dear = list([("ingest", price("bytes", 1, 300, &[(None, 1)]))]);
    dear.minimum = 3000;
    office.ask(prices("2026-01", dear));
    office.ask(terms("2026-11", agreed()));
    office.used("2026-11", 500);
    let total = |office: &Office| {
        let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-11"), None);
        bill.unwrap().total
    };
    let (tenant, if_match) = (tenant("a"), None);
    let ask = |office: &mut Office, command: tenants::Command| {
        let facts = CommandContext {
            at: office.now,
            command: CommandId(id(1000)),
        };
        let events = decide(&office.state, &command.into(), &facts).unwrap();
        assert_eq!(events.len(), 2);
        office.apply(events);
    };
    let delete = tenants::Command::Delete {
        tenant: tenant.clone(),
        grace_period: std::time::Duration::ZERO,
        if_match,
    };
    ask(&mut office, delete.clone());
    assert_eq!(total(&office), 1500, "15 of 30 days");
    let mut gone = Office {
        state: office.state.clone(),
        ..Office::open()
    };
    gone.at("2027-02").catch_up();
    let invoices = gone.ledger().tenant_ledger(&tenant).invoices.values();
    let owed: Vec<_> = invoices
        .map(|made| (made.bill.period, made.bill.total))
        .collect();
    assert_eq!(owed, [(period("2026-11"), 1500)]);
    let undelete = tenants::Command::Undelete {
        tenant: tenant.clone(),
        if_match,
    };
    ask(&mut office, undelete.clone());
    assert_eq!(total(&office), 3000);

    // An agreed end of service stays unchanged when the tenant is later deleted or restored.
    let until = Some(UnixNano(period("2026-11").start().0 + 10 * DAY));
    office.ask(terms("2026-11", BillingTerms { until, ..agreed() }));
    for command in [delete, undelete] {
        let facts = CommandContext {
            at: office.now,
            command: CommandId(id(1001)),
        };
        let events = decide(&office.state, &command.into(), &facts).unwrap();
        office.apply(events);
        assert_eq!(total(&office), 1000, "10 of 30 days");
    }
}

fn ledger_line(line: &LineItem) -> i64 {
    line.amount()
}

#[test]
fn what_was_negotiated_stands_before_the_card_and_tax_comes_last() {
    let mut office = Office::with_terms();
    let negotiated = price("bytes", 10, 0, &[(None, 5)]);
    let mut overrides = agreed().overrides;
    overrides.insert(sku("ingest"), negotiated);
    office.ask(terms(
        "2026-12",
        BillingTerms {
            overrides,
            tax_ppm: 190_000,
            ..agreed()
        },
    ));
    office.at("2026-12").used("2026-12", 1000);
    let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-12"), None).unwrap();
    assert_eq!(bill.total, 595, "500 and 19 percent");
}

#[test]
fn what_was_paid_ahead_is_taxed_when_it_is_used() {
    let taxed = |office: &mut Office| {
        let tax_ppm = 190_000;
        office.ask(terms(
            "2026-12",
            BillingTerms {
                tax_ppm,
                ..agreed()
            },
        ));
        office.at("2026-12").used("2026-12", 1000);
    };
    let tax = |office: &Office| {
        let bill = compute_bill(office.ledger(), &tenant("a"), period("2026-12"), None).unwrap();
        let tax = bill.lines.iter().find_map(|line| match line {
            LineItem::Tax { base, amount, .. } => Some((*base, *amount)),
            _ => None,
        });
        (bill.total, tax.unwrap())
    };
    let mut office = Office::with_terms();
    taxed(&mut office);
    assert_eq!(tax(&office), (833, (700, 133)));
    office.ask(promise(10_000, "2026-12", "2027-01"));
    assert_eq!(tax(&office), (10_133, (700, 133)), "a commitment is money");
    let prepaid = true;
    office.ask(grant(CreditSpec {
        prepaid,
        ..gift(300)
    }));
    assert_eq!(tax(&office), (10_133, (700, 133)), "a prepaid credit, too");
    office.ask(grant(gift(200)));
    assert_eq!(tax(&office), (10_095, (500, 95)), "a gift is a discount");

    office.at("2027-01").ask(close("2026-12"));
    office.ask(draft("2026-12"));
    let id = office.last();
    office.ask(finalise(id));
    assert_eq!(office.balance(&Account::Tax), -95);
    assert_eq!(office.balance(&Account::Revenue(sku("ingest"))), -700);
}

#[test]
fn a_period_is_closed_before_it_is_invoiced_and_needs_terms() {
    let mut office = Office::with_terms();
    office.used("2026-11", 1000);
    office.refused(draft("2026-11"), "PERIOD_OPEN");
    office.ask(close("2026-10"));
    office.refused(draft("2026-10"), "TERMS_MISSING");
}

#[test]
fn a_draft_is_drafted_anew_when_something_changed() {
    let mut office = december();
    let old = drafted(&mut office);
    let events = office.ask(grant(gift(100)));
    office.ask(draft("2026-11"));
    let new = office.last();
    assert_eq!(
        *events.last().unwrap(),
        Event::InvoiceDiscarded {
            tenant: tenant("a"),
            invoice: old
        }
    );
    assert_eq!(invoice(&office, new).bill.total, 600);
    let version = invoice(&office, new).version;
    let stale = Command::FinaliseInvoice {
        tenant: tenant("a"),
        invoice: new,
        if_match: Some(Revision(version.0 - 1)),
    };
    office.refused(stale, "VERSION_MISMATCH");
}

#[test]
fn old_invoices_make_room_once_they_are_settled() {
    let mut office = Office::with_terms();
    let mut month = period("2026-11");
    for number in 0..=MAX_INVOICES {
        let text = month.to_string();
        office.used(&text, 10);
        office.at(&month.next().to_string()).ask(close(&text));
        if number == MAX_INVOICES {
            office.refused(draft(&text), "TOO_MANY_INVOICES");
            let first = office.ledger().tenant_ledger(&tenant("a")).invoices.iter();
            let first = first.min_by_key(|(_, invoice)| invoice.number).unwrap().0;
            let first = *first;
            office.ask(pay(first));
            office.ask(draft(&text));
            assert!(
                !office
                    .ledger()
                    .tenant_ledger(&tenant("a"))
                    .invoices
                    .contains_key(&first)
            );
        } else {
            office.ask(draft(&text));
            let id = office.last();
            office.ask(finalise(id));
        }
        month = month.next();
    }
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).invoices.len(),
        MAX_INVOICES
    );
}

/// A leader of an older version writes no event that removes an invoice from a full book, so applying the draft must
/// remove one.
#[test]
fn a_draft_of_an_older_leader_pushes_out_the_oldest_that_is_settled() {
    let mut office = december();
    let first = drafted(&mut office);
    office.ask(finalise(first));
    office.ask(pay(first));
    let bill = invoice(&office, first).bill;
    for number in 1..=MAX_INVOICES {
        let drafted = Event::InvoiceDrafted {
            tenant: tenant("a"),
            invoice: id(number as u128 + 1_000_000),
            bill: bill.clone(),
        };
        office.apply(vec![drafted.into()]);
    }
    let invoices = &office.ledger().tenant_ledger(&tenant("a")).invoices;
    assert_eq!(invoices.len(), MAX_INVOICES);
    assert!(!invoices.contains_key(&first));
}

#[test]
fn a_month_is_billed_once_however_many_invoices_have_gone() {
    let mut office = december();
    let paid = drafted(&mut office);
    office.ask(finalise(paid));
    office.ask(pay(paid));
    office.used("2026-12", 1000).at("2027-01");
    office.ask(close("2026-12"));
    for _ in 0..=MAX_INVOICES {
        office.ask(draft("2026-12"));
        let id = office.last();
        office.ask(finalise(id));
        office.ask(void(id));
    }
    assert_eq!(
        office.ledger().tenant_ledger(&tenant("a")).invoices.len(),
        MAX_INVOICES
    );
    office.refused(draft("2026-11"), "INVOICE_EXISTS");

    // Months without usage also count towards the age at which an old invoice is removed.
    let mut month = period("2026-12");
    for _ in 0..=MAX_INVOICES {
        month = month.next();
        let text = month.to_string();
        office.at(&month.next().to_string()).ask(close(&text));
        office.ask(draft(&text));
        let id = office.last();
        office.ask(finalise(id));
    }
    assert!(
        !office
            .ledger()
            .tenant_ledger(&tenant("a"))
            .invoices
            .contains_key(&paid)
    );
    office.refused(draft("2026-11"), "PERIOD_FORGOTTEN");
    office.refused(draft("2027-01"), "PERIOD_FORGOTTEN");
}

#[test]
fn another_card_can_be_tried() {
    let mut office = december();
    let cheap = list([("ingest", price("bytes", 10, 0, &[(None, 1)]))]);
    let other = CardName::new("other").unwrap();
    office.ask(Command::PutPrices {
        card: other.clone(),
        currency: coin(),
        from: period("2026-12").into(),
        list: cheap,
        if_match: None,
    });
    office.at("2026-12").used("2026-12", 1000);
    let cost = |card: Option<&CardName>| {
        compute_bill(office.ledger(), &tenant("a"), period("2026-12"), card).map(|bill| bill.total)
    };
    assert_eq!(cost(None), Ok(700));
    assert_eq!(cost(Some(&other)), Ok(100));
    let none = CardName::new("none").unwrap();
    assert_eq!(
        cost(Some(&none)).unwrap_err().details().reason,
        "RATE_CARD_UNKNOWN"
    );
}
