//! Tests the fields that release 0.2.0 skips. They must be in snapshots, but not in the digest.

use takt_domain::access::{self, Name, PolicySpec, Scope};
use takt_domain::ledger::{self, invoice::InvoiceDetails};

use super::*;

fn state_after(events: Vec<Event>) -> State {
    let mut state = State::default();
    fold(&mut state, 1, events);
    state
}

fn assert_stored_outside_the_digest(with: &State, without: &State) {
    assert_ne!(with, without);
    assert_eq!(state_digest(with), state_digest(without));
    let snapshot = encode_snapshot(with, &AppliedRaftPosition::default());
    assert_eq!(&decode_snapshot(&snapshot).unwrap().0, with);
}

fn policy_created(scopes: &[Scope]) -> Event {
    Event::Access(access::Event::PolicyCreated {
        name: Name::new("lead").unwrap(),
        spec: Arc::new(PolicySpec {
            scopes: scopes.iter().copied().collect(),
            ..PolicySpec::default()
        }),
    })
}

#[test]
fn newer_scopes_are_stored_apart_and_listed_with_the_others() {
    let event = policy_created(&[Scope::QueriesAudit, Scope::TenantLead, Scope::TracesRead]);
    assert_stored_outside_the_digest(
        &state_after(vec![event.clone()]),
        &state_after(vec![policy_created(&[Scope::TracesRead])]),
    );

    let listed = format!("{:?}", events_to_wire(&[event]));
    let expected = r#" scopes: ["traces:read", "queries:audit", "tenant:lead"]"#;
    assert!(listed.contains(expected), "{listed}");
}

#[test]
fn invoice_details_are_stored_outside_the_digest() {
    let events = || {
        let events = super::ledger::corpus().into_iter().map(|(_, event)| event);
        events.filter(|event| {
            matches!(
                event,
                Event::Ledger(
                    ledger::Event::PricesPut { .. }
                        | ledger::Event::TermsSet { .. }
                        | ledger::Event::InvoiceDrafted { .. }
                )
            )
        })
    };
    let mut detailed: Vec<_> = events().collect();
    for event in &mut detailed {
        match event {
            Event::Ledger(ledger::Event::PricesPut { list, .. }) => {
                list.issuer = "Platform".into();
                list.payment_days = Some(30);
            }
            Event::Ledger(ledger::Event::TermsSet { terms, .. }) => {
                terms.recipient = "Shop".into();
                terms.cost_centre = "4711".into();
                terms.payment_days = Some(14);
            }
            Event::Ledger(ledger::Event::InvoiceDrafted { bill, .. }) => {
                bill.details = InvoiceDetails {
                    issuer: "Platform".into(),
                    recipient: "Shop".into(),
                    cost_centre: "4711".into(),
                    payment_days: Some(14),
                };
            }
            _ => {}
        }
    }
    assert_stored_outside_the_digest(&state_after(detailed), &state_after(events().collect()));
}
