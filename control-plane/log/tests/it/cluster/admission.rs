//! Tests of a node that is admitted to its cluster again after losing its disk.

use std::time::Duration;

use prost::Message as _;
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::raft::v1 as wire;
use takt_model::NodeId;

use super::nodes::{Node, Place, cluster, eventually, leader, voters, write};

const VALUES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("values");
const LEADER: u64 = 2;
/// How long to watch for an unwanted election. It spans several election timeouts.
const OBSERVED_FOR: Duration = Duration::from_secs(10);

async fn stays_a_follower(node: &Node) {
    tokio::time::sleep(OBSERVED_FOR).await;
    assert_eq!(node.log.status().voters, [NodeId(1)]);
    assert_ne!(node.log.status().leader, Some(NodeId(1)));
}

#[tokio::test(start_paused = true)]
async fn a_founder_that_replays_its_own_past_does_not_elect_itself() {
    let node = Place::new(1).start(&[]).await;
    let mut client = node.peer_client();
    let route = Some(wire::Route {
        cluster: vec![1; 16],
        from: LEADER,
        to: 1,
    });
    let admission = wire::AdmitRequest {
        route: route.clone(),
        log_index: 100,
    };
    client.admit(admission).await.unwrap();

    // The first entry of every log lists the founder as the only voter.
    let membership = stored::Membership {
        configs: vec![stored::Voters { nodes: vec![1] }],
        nodes: [(1, node.place.address.clone())].into(),
    };
    let first_entry = wire::AppendEntriesRequest {
        route,
        vote: Some(stored::Vote {
            term: 5,
            node: LEADER,
            committed: true,
        }),
        entries: vec![stored::Entry {
            id: Some(stored::LogId::default()),
            payload: Some(stored::entry::Payload::Membership(membership)),
        }],
        ..wire::AppendEntriesRequest::default()
    };
    client.append_entries(first_entry).await.unwrap();
    stays_a_follower(&node).await;

    let restarted = node.stop().await.start(&[]).await;
    stays_a_follower(&restarted).await;
}

#[tokio::test(start_paused = true)]
async fn the_leader_admits_a_node_at_an_index_after_the_first_entry() {
    let mut nodes = cluster(2).await;
    let admitted = nodes.remove(1).stop().await;
    let database = Database::open(admitted.dir.path().join("control.redb")).unwrap();
    let values = database.begin_read().unwrap().open_table(VALUES).unwrap();
    let identity = values.get("identity").unwrap().unwrap();
    let identity = stored::Identity::decode(identity.value()).unwrap();
    assert!(identity.admitted_at > 0);
}

#[tokio::test(start_paused = true)]
async fn an_admitted_node_starts_elections_once_it_has_caught_up() {
    let mut nodes = cluster(2).await;
    write(&nodes, 1).await;
    let (founder, admitted) = (&nodes[0].log, &nodes[1].log);
    founder.transfer_leader(NodeId(2)).await.unwrap();
    assert_eq!(leader(&nodes).await, 1);
    admitted.remove_member(NodeId(1)).await.unwrap();
    voters(admitted, &[2]).await;

    let alone = nodes.remove(1).stop().await.start(&[]).await;
    let leads = || async { alone.log.status().leader == Some(NodeId(2)) };
    eventually("an election", leads).await;
    write(&[alone], 2).await;
}
