//! Tests that a briefly wrong clock neither bills a tenant nor expires anything.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_domain::ledger::rate_card::{BillingTerms, RateCardPrices};
use takt_domain::ledger::{self, CardName};
use takt_domain::policies::{self, PolicyId, Spec};
use takt_domain::{Command, CommandId, Event, EventBatch, State, cluster, tenants};
use takt_model::{Revision, TenantId, UnixNano};
use takt_reconcile::{LeaderObservations, ReconcileTimeouts, plan};
use uuid::Uuid;

/// Start time of the tests, in the middle of November 2023.
const BEGUN: UnixNano = UnixNano::from_secs(1_700_000_000);
const DAY: Duration = Duration::from_hours(24);

#[test]
fn months_and_ends_that_a_wrong_clock_makes_up_are_not_acted_on() {
    let mut state = agreed();
    let planned = |state: &State, now| {
        plan(
            state,
            &LeaderObservations::default(),
            &ReconcileTimeouts::default(),
            now,
        )
    };
    assert_eq!(planned(&state, BEGUN), []);
    let wrong = BEGUN.plus(DAY * 100);
    let noted: Command = cluster::Command::RecordTime.into();
    assert_eq!(planned(&state, wrong), std::slice::from_ref(&noted));
    // Once the log has really reached that time, the plan closes a month and expires the policy.
    state.at = wrong;
    let due = planned(&state, wrong);
    let closes = |command: &Command| {
        let Command::Ledger(command) = command else {
            return false;
        };
        matches!(command, ledger::Command::ClosePeriod { .. })
    };
    assert!(due.iter().any(closes), "{due:?}");
    let tenant = id();
    assert!(due.contains(&policies::Command::Expire { tenant }.into()));
}

fn id() -> TenantId {
    TenantId::new("shop").unwrap()
}

/// Returns a state with a tenant that has a minimum charge from this month on, and a policy that expires in 50 days.
fn agreed() -> State {
    let card = CardName::new("basic").unwrap();
    let list = RateCardPrices {
        prices: BTreeMap::new(),
        minimum: 5_000_000,
        issuer: String::new(),
        payment_days: None,
    };
    let terms = BillingTerms {
        card: card.clone(),
        overrides: BTreeMap::new(),
        minimum: None,
        tax_ppm: 0,
        since: None,
        until: None,
        recipient: String::new(),
        cost_centre: String::new(),
        payment_days: None,
    };
    let spec = Spec {
        name: "mortal".into(),
        expires_at: Some(BEGUN.plus(DAY * 50).0),
        ..Spec::default()
    };
    let events = vec![
        Event::Tenant(tenants::Event::Created {
            tenant: id(),
            display_name: String::new(),
        }),
        Event::Ledger(ledger::Event::PricesPut {
            card,
            currency: "EUR".parse().unwrap(),
            from: "2023-11".parse().unwrap(),
            list,
        }),
        Event::Ledger(ledger::Event::TermsSet {
            tenant: id(),
            from: "2023-11".parse().unwrap(),
            terms,
        }),
        Event::Policy(policies::Event::Created {
            tenant: id(),
            policy: PolicyId(1),
            spec: Box::new(spec),
        }),
    ];
    let mut state = State::default();
    state.apply(&EventBatch {
        command: CommandId(Uuid::from_u128(1)),
        actor: "test".into(),
        at: BEGUN,
        decided_at: Revision(0),
        after: None,
        fingerprint: None,
        events,
    });
    state
}
