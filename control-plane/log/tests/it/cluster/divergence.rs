//! Tests of a replica whose state has diverged from that of the other voters.

use std::collections::BTreeMap;

use prost::Message as _;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::event::Event as Kind;
use takt_control_wire::takt::control::log::v1::ledger_event::Event as LedgerKind;
use takt_domain::ledger::rate_card::{BillingTerms, RateCardPrices};
use takt_domain::ledger::{self, CardName};
use takt_log::{OpenError, Proposal, ProposeError};
use takt_model::Revision;

use super::nodes::{Place, cluster, create, eventually, propose, tenant, voters, write};

const HISTORY: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("history");

#[tokio::test(start_paused = true)]
async fn a_replica_that_came_to_another_state_stays_out_until_it_is_given_the_right_one() {
    let mut nodes = cluster(3).await;
    for number in 0..5 {
        write(&nodes, number).await;
    }
    let place = nodes.pop().unwrap().stop().await;
    tamper(&place, |event| match event {
        Kind::TenantCreated(created) => Some(&mut created.display_name),
        _ => None,
    });
    nodes.push(place.start(&[]).await);
    nodes[2].log.read_state().await.unwrap();
    assert_ne!(nodes[2].log.local_state(), nodes[0].log.local_state());

    for number in 5..15 {
        write(&nodes, number).await;
    }
    eventually("the stop of node 3", || async { nodes[2].is_stopped() }).await;
    let refused = nodes[2].log.propose(create(99)).await.unwrap_err();
    assert_eq!(refused, ProposeError::Stopped);
    let third = nodes.pop().unwrap();
    for number in 15..30 {
        write(&nodes, number).await;
    }
    assert!(nodes.iter().all(|node| !node.is_stopped()));

    let place = third.stop().await;
    let emptied = Place {
        address: place.address.clone(),
        host: place.host.clone(),
        ..Place::new(3)
    };
    match place.try_start(&[]).await {
        Err(OpenError::Diverged { revision, .. }) => assert!(revision > Revision(0)),
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("it started with the state it had"),
    }
    let at = nodes[0].place.address.clone();
    nodes.push(emptied.start(&[&at]).await);
    voters(&nodes[2].log, &[1, 2, 3]).await;
    let state = nodes[2].log.read_state().await.unwrap();
    assert_eq!(nodes[0].log.read_state().await.unwrap(), state);
}

#[tokio::test(start_paused = true)]
async fn a_replica_with_another_cost_centre_on_an_invoice_stops() {
    let mut nodes = cluster(3).await;
    write(&nodes, 0).await;
    for (number, command) in (100..).zip(draft_an_invoice()) {
        let proposal = Proposal {
            command: command.into(),
            ..create(number)
        };
        propose(&nodes, &proposal).await;
    }
    eventually("the current level", || async {
        nodes[2].log.read_state().await.unwrap().cluster.level == takt_log::LEVEL
    })
    .await;

    let place = nodes.pop().unwrap().stop().await;
    tamper(&place, |event| match event {
        Kind::Ledger(stored::LedgerEvent {
            event: Some(LedgerKind::InvoiceDrafted(drafted)),
        }) => Some(&mut drafted.bill.as_mut()?.cost_centre),
        _ => None,
    });
    nodes.push(place.start(&[]).await);
    for number in 1..12 {
        write(&nodes, number).await;
    }

    eventually("the stop of node 3", || async { nodes[2].is_stopped() }).await;
    let restarted = nodes.pop().unwrap().stop().await.try_start(&[]).await;
    assert!(matches!(restarted, Err(OpenError::Diverged { .. })));
    assert!(nodes.iter().all(|node| !node.is_stopped()));
}

/// Returns commands that give the first tenant a draft invoice with a cost centre.
fn draft_an_invoice() -> Vec<ledger::Command> {
    let card = CardName::new("basic").unwrap();
    let period = "2023-10".parse().unwrap();
    vec![
        ledger::Command::PutPrices {
            card: card.clone(),
            currency: "EUR".parse().unwrap(),
            from: "2023-10".parse().unwrap(),
            list: RateCardPrices {
                prices: BTreeMap::new(),
                minimum: 5_000_000,
                issuer: String::new(),
                payment_days: None,
            },
            if_match: None,
        },
        ledger::Command::SetTerms {
            tenant: tenant(0),
            from: period,
            terms: BillingTerms {
                card,
                overrides: BTreeMap::new(),
                minimum: None,
                tax_ppm: 0,
                since: None,
                until: None,
                recipient: String::new(),
                cost_centre: "4711".into(),
                payment_days: None,
            },
            if_match: None,
        },
        ledger::Command::ClosePeriod {
            tenant: tenant(0),
            period,
        },
        ledger::Command::DraftInvoice {
            tenant: tenant(0),
            period,
        },
    ]
}

/// Changes the first text that `select` finds in a node's stored events, to simulate a bug in applying them.
fn tamper(place: &Place, select: impl Fn(&mut Kind) -> Option<&mut String>) {
    let database = Database::open(place.dir.path().join("control.redb")).unwrap();
    let (revision, bytes) = {
        let txn = database.begin_read().unwrap();
        let history = txn.open_table(HISTORY).unwrap();
        let found = history.range(..).unwrap().find_map(|row| {
            let (revision, batch) = row.unwrap();
            let mut batch = stored::Batch::decode(batch.value()).unwrap();
            let mut events = batch.events.iter_mut().filter_map(|it| it.event.as_mut());
            *events.find_map(&select)? = "another".into();
            Some((revision.value(), batch.encode_to_vec()))
        });
        found.unwrap()
    };

    let txn = database.begin_write().unwrap();
    txn.open_table(HISTORY)
        .unwrap()
        .insert(revision, bytes.as_slice())
        .unwrap();
    txn.commit().unwrap();
}
