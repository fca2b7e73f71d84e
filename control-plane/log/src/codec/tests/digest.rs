//! Tests what the replicas' digest covers at each feature level.

use takt_domain::access::{self, Name, PolicySpec, Scope};
use takt_domain::cluster::{self, EXACT_REPLICAS_LEVEL};
use takt_domain::{CommandContext, decide, ledger, tenants};

use super::*;

fn state_after(events: Vec<Event>) -> State {
    let mut state = State::default();
    fold(&mut state, 1, events);
    state
}

/// Returns the events with which a leader in the state `leader` raises the feature level.
fn raise_level(leader: &State) -> Vec<Event> {
    let level = EXACT_REPLICAS_LEVEL;
    let context = CommandContext {
        at: leader.at,
        command: CommandId(Uuid::nil()),
    };
    let command = cluster::Command::RaiseLevel {
        level,
        configured_rules: Vec::new(),
    };
    decide(leader, &command.into(), &context).unwrap()
}

/// Applies the leader's rise of the feature level to both replicas, and returns whether they then agree.
fn agree_after_the_rise(leader: &mut State, follower: &mut State) -> bool {
    assert_ne!(leader, follower);
    assert_eq!(state_digest(leader), state_digest(follower));

    let events = raise_level(leader);
    fold(leader, 1000, events.clone());
    fold(follower, 1000, events);
    state_digest(leader) == state_digest(follower)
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
fn a_missing_scope_is_a_divergence() {
    for scope in [Scope::QueriesAudit, Scope::TenantLead] {
        let mut with = state_after(vec![policy_created(&[scope, Scope::TracesRead])]);
        let mut without = state_after(vec![policy_created(&[Scope::TracesRead])]);
        assert!(!agree_after_the_rise(&mut with, &mut without), "{scope}");
    }
}

#[test]
fn the_second_list_of_scopes_is_read_but_not_written() {
    let stored = |scopes: &[&str], newer_scopes: &[&str]| stored::AccessPolicySpec {
        scopes: scopes.iter().map(ToString::to_string).collect(),
        newer_scopes: newer_scopes.iter().map(ToString::to_string).collect(),
        ..PolicySpec::default().to_stored()
    };

    let spec = PolicySpec::from_stored(stored(&["traces:read"], &["tenant:lead"])).unwrap();

    let written: stored::AccessPolicySpec = spec.to_stored();
    assert_eq!(written, stored(&["tenant:lead", "traces:read"], &[]));
}

#[test]
fn every_detail_of_an_invoice_is_compared() {
    use ledger::Event::{InvoiceDrafted, PricesPut, TermsSet};

    let events = || {
        let events = super::ledger::corpus().into_iter();
        events.filter_map(|(_, event)| match event {
            Event::Ledger(it @ (PricesPut { .. } | TermsSet { .. } | InvoiceDrafted { .. })) => {
                Some(it)
            }
            _ => None,
        })
    };
    let plant = |detail: &str, mut event: ledger::Event| {
        match (detail, &mut event) {
            ("list.issuer", PricesPut { list, .. }) => list.issuer = "x".into(),
            ("list.days", PricesPut { list, .. }) => list.payment_days = Some(3),
            ("terms.recipient", TermsSet { terms, .. }) => terms.recipient = "x".into(),
            ("terms.centre", TermsSet { terms, .. }) => terms.cost_centre = "x".into(),
            ("terms.days", TermsSet { terms, .. }) => terms.payment_days = Some(3),
            ("bill.issuer", InvoiceDrafted { bill, .. }) => bill.details.issuer = "x".into(),
            ("bill.recipient", InvoiceDrafted { bill, .. }) => bill.details.recipient = "x".into(),
            ("bill.centre", InvoiceDrafted { bill, .. }) => bill.details.cost_centre = "x".into(),
            ("bill.days", InvoiceDrafted { bill, .. }) => bill.details.payment_days = Some(3),
            _ => {}
        }
        Event::Ledger(event)
    };

    for detail in [
        "list.issuer",
        "list.days",
        "terms.recipient",
        "terms.centre",
        "terms.days",
        "bill.issuer",
        "bill.recipient",
        "bill.centre",
        "bill.days",
    ] {
        let mut with = state_after(events().map(|event| plant(detail, event)).collect());
        let mut without = state_after(events().map(Event::Ledger).collect());
        let snapshot = encode_snapshot(&with, &AppliedRaftPosition::default());
        assert_eq!(decode_snapshot(&snapshot).unwrap().0, with, "{detail}");
        assert!(!agree_after_the_rise(&mut with, &mut without), "{detail}");
    }
}

#[test]
fn the_rise_gives_all_replicas_the_leaders_suspensions() {
    let tenant = || TenantId::new("shop").unwrap();
    let deleted_after = |second: tenants::Event| {
        let created = tenants::Event::Created {
            tenant: tenant(),
            display_name: String::new(),
        };
        let deleted = tenants::Event::Deleted { tenant: tenant() };
        state_after([created, second, deleted].map(Event::from).to_vec())
    };
    let active = deleted_after(tenants::Event::Resumed { tenant: tenant() });
    let suspended = deleted_after(tenants::Event::Suspended {
        tenant: tenant(),
        reason: String::new(),
    });

    for (before, follower) in [(&active, &suspended), (&suspended, &active)] {
        let (mut leader, mut follower) = (before.clone(), follower.clone());
        assert!(agree_after_the_rise(&mut leader, &mut follower));

        let status = |state: &State| state.tenants[&tenant()].status.clone();
        assert_eq!(status(&follower), status(before));
        let snapshot = encode_snapshot(&follower, &AppliedRaftPosition::default());
        assert_eq!(decode_snapshot(&snapshot).unwrap().0, follower);
    }
}

#[test]
fn fingerprints_are_compared_from_the_rise_on() {
    let apply = |number, with: &mut State, without: &mut State| {
        let mut batch = fold(without, number, vec![cluster::Event::TimeNoted.into()]);
        batch.fingerprint = Some(CommandFingerprint([7; 16]));
        with.apply(&batch);
    };
    let (mut with, mut without) = (State::default(), State::default());

    apply(1, &mut with, &mut without);
    assert!(agree_after_the_rise(&mut with, &mut without));

    apply(2, &mut with, &mut without);
    assert_ne!(state_digest(&with), state_digest(&without));
}
