//! Tests of a replica whose state has diverged from that of the other voters.

use std::path::Path;

use prost::Message as _;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use takt_log::{OpenError, ProposeError};
use takt_model::Revision;
use takt_wire::takt::control::log::v1 as stored;

use super::nodes::{Place, cluster, create, eventually, voters, write};

const HISTORY: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("history");

#[tokio::test(start_paused = true)]
async fn a_replica_that_came_to_another_state_stays_out_until_it_is_given_the_right_one() {
    let mut nodes = cluster(3).await;
    for number in 0..5 {
        write(&nodes, number).await;
    }
    let place = nodes.pop().unwrap().stop().await;
    tamper(&place.dir.path().join("control.redb"));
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

/// Changes the first tenant's display name in the stored history, to simulate a bug in applying events.
fn tamper(file: &Path) {
    let database = Database::open(file).unwrap();
    let (revision, mut batch) = {
        let txn = database.begin_read().unwrap();
        let history = txn.open_table(HISTORY).unwrap();
        let found = history.range(..).unwrap().find_map(|row| {
            let (revision, batch) = row.unwrap();
            let batch = stored::Batch::decode(batch.value()).unwrap();
            let created = matches!(
                batch.events[0].event,
                Some(stored::event::Event::TenantCreated(_))
            );
            created.then(|| (revision.value(), batch))
        });
        found.unwrap()
    };
    if let Some(stored::event::Event::TenantCreated(created)) = &mut batch.events[0].event {
        created.display_name = "another".into();
    }
    let txn = database.begin_write().unwrap();
    let bytes = batch.encode_to_vec();
    txn.open_table(HISTORY)
        .unwrap()
        .insert(revision, bytes.as_slice())
        .unwrap();
    txn.commit().unwrap();
}
