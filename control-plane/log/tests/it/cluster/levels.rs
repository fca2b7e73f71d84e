//! Tests that the feature level does not rise above the level of a node that is joining.

use std::time::Duration;

use takt_domain::cluster::Command;
use takt_domain::nodes::{NodeInfo, NodeName, Role, Zone};
use takt_log::{MembershipChangeError, Proposal};
use takt_model::NodeId;
use takt_test_network::Link;
use tokio::time::sleep;

use super::nodes::{Node, Place, cluster_of, create, eventually, propose, voters, write};

const OLD: u32 = takt_log::LEVEL;
const NEW: u32 = OLD + 1;
/// Time in which the leader tries several times to raise the level.
const SEVERAL_SURVEYS: Duration = Duration::from_secs(5);
/// Time in which all work that is due finishes, and no timeout expires.
const MOMENT: Duration = Duration::from_millis(10);

#[tokio::test(start_paused = true)]
async fn an_older_learner_keeps_the_level_from_rising_and_can_be_promoted() {
    let (mut nodes, third) = cluster_with_a_stopped_voter().await;
    let leader = nodes[0].log.clone();
    let older = place(4, OLD).start(&[]).await;
    leader.add_member(&older.place.address).await.unwrap();

    nodes.push(restart(third, NEW).await);
    assert_level_stays_old(&nodes[0], &older).await;

    leader.promote_member(NodeId(4)).await.unwrap();
    voters(&older.log, &[1, 2, 3, 4]).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_added_during_the_survey_keeps_the_level_from_rising() {
    let older = place(4, OLD).start(&[]).await;
    let nodes = cluster_in_a_stalled_survey().await;

    nodes[0].log.add_member(&older.place.address).await.unwrap();

    nodes[2].place.host.set_link(Link::Up);
    assert_level_stays_old(&nodes[0], &older).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_another_leader_adds_during_the_survey_keeps_the_level_from_rising() {
    let older = place(4, OLD).start(&[]).await;
    let nodes = cluster_in_a_stalled_survey().await;

    nodes[0].log.transfer_leader(NodeId(2)).await.unwrap();
    sleep(MOMENT).await;
    nodes[1].log.add_member(&older.place.address).await.unwrap();
    nodes[1].log.transfer_leader(NodeId(1)).await.unwrap();
    sleep(MOMENT).await;

    nodes[2].place.host.set_link(Link::Up);
    assert_level_stays_old(&nodes[0], &older).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_node_is_rejected_if_a_new_level_is_proposed_but_not_committed() {
    let (nodes, _third) = cluster_with_a_stopped_voter().await;
    let leader = &nodes[0].log;
    let follower = &nodes[1].place.host;
    let older = place(4, OLD).start(&[]).await;

    // The leader waits for the older node's status while it appends the new level. Neither that
    // entry nor the new membership can be committed until the follower responds again.
    older.place.host.set_link(Link::Silent);
    let adding = leader.add_member(&older.place.address);
    let raising = async {
        sleep(MOMENT).await;
        follower.set_link(Link::Silent);
        leader.propose(raise_level()).await.unwrap();
    };
    let reconnecting = async {
        sleep(MOMENT * 2).await;
        older.place.host.set_link(Link::Up);
        sleep(MOMENT).await;
        follower.set_link(Link::Up);
    };
    let (added, (), ()) = tokio::join!(adding, raising, reconnecting);

    assert_too_old(&added.unwrap_err());
    sleep(SEVERAL_SURVEYS).await;
    assert_eq!(leader.other_members().len(), 2);
    assert!(!older.log.is_cluster_member());
    assert!(!older.is_stopped());
    write(&nodes, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_learner_that_returns_with_an_older_version_is_not_promoted_and_stops() {
    let (nodes, _third) = cluster_with_a_stopped_voter().await;
    let leader = &nodes[0].log;
    let learner = place(4, NEW).start(&[]).await;
    leader.add_member(&learner.place.address).await.unwrap();
    eventually("the learner's first read", || async {
        learner.log.read_state().await.is_ok()
    })
    .await;

    let stopped = learner.stop().await;
    leader.propose(raise_level()).await.unwrap();
    let learner = restart(stopped, OLD).await;

    assert_too_old(&leader.promote_member(NodeId(4)).await.unwrap_err());
    eventually("the learner's stop", || async { learner.is_stopped() }).await;
    voters(leader, &[1, 2, 3]).await;
    write(&nodes, 1).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_node_that_asks_to_join_after_the_level_has_risen_stays_outside() {
    let nodes = cluster_of([place(1, NEW)]).await;
    let leader = &nodes[0];
    leader.log.record_cluster_id().await;
    assert_eq!(level(leader), NEW);

    let older = place(2, OLD).start(&[&leader.place.address]).await;
    eventually("a second request", || async { leader.join_requests() >= 2 }).await;

    assert!(leader.log.other_members().is_empty());
    assert!(!older.log.is_cluster_member());
    write(&nodes, 1).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_node_outside_the_control_plane_keeps_the_level_from_rising() {
    let (mut nodes, third) = cluster_with_a_stopped_voter().await;
    let querier = |incarnation: u64, feature_level| {
        let join = takt_domain::nodes::Command::Join {
            node: NodeName::new("querier").unwrap(),
            incarnation,
            profile: NodeInfo {
                roles: [Role::Querier].into(),
                zone: Zone::new("a").unwrap(),
                build: "test".into(),
                feature_level,
                address: "localhost:9095".into(),
            },
        };
        Proposal {
            command: join.into(),
            ..create(incarnation)
        }
    };
    propose(&nodes, &querier(1, OLD)).await;

    nodes.push(restart(third, NEW).await);
    sleep(SEVERAL_SURVEYS).await;
    assert_eq!(level(&nodes[0]), OLD);

    // The querier stops, and may start again with its old version.
    let leave = takt_domain::nodes::Command::Leave {
        node: NodeName::new("querier").unwrap(),
        incarnation: 1,
    };
    let leave = Proposal {
        command: leave.into(),
        ..create(100)
    };
    propose(&nodes, &leave).await;
    sleep(SEVERAL_SURVEYS).await;
    assert_eq!(level(&nodes[0]), OLD);

    propose(&nodes, &querier(2, NEW)).await;
    eventually("the new level", || async { level(&nodes[0]) == NEW }).await;
}

fn place(node: u64, level: u32) -> Place {
    Place {
        level: Some(level),
        ..Place::new(node)
    }
}

async fn restart(mut place: Place, level: u32) -> Node {
    place.level = Some(level);
    place.start(&[]).await
}

fn level(node: &Node) -> u32 {
    node.log.local_state().cluster.level
}

/// Returns the command that the leader proposes after a survey in which all members were new.
fn raise_level() -> Proposal {
    Proposal {
        command: Command::RaiseLevel {
            level: NEW,
            configured_rules: Vec::new(),
        }
        .into(),
        ..create(1000)
    }
}

/// Starts a cluster at the old level. Returns its two new voters, of which the first is the leader,
/// and its third voter, which is stopped.
async fn cluster_with_a_stopped_voter() -> (Vec<Node>, Place) {
    let mut nodes = cluster_of([place(1, NEW), place(2, NEW), place(3, OLD)]).await;
    eventually("the old level", || async { level(&nodes[0]) == OLD }).await;
    let third = nodes.pop().unwrap().stop().await;
    (nodes, third)
}

/// Returns three new voters at the old level. The first is the leader, and has just requested the
/// others' levels. The third responds when its link is up again.
async fn cluster_in_a_stalled_survey() -> Vec<Node> {
    let (mut nodes, third) = cluster_with_a_stopped_voter().await;
    let third = restart(third, NEW).await;
    third.place.host.set_link(Link::Silent);
    nodes.push(third);

    let before = nodes[1].status_requests();
    eventually("a survey", || async { nodes[1].status_requests() > before }).await;
    nodes
}

async fn assert_level_stays_old(leader: &Node, older: &Node) {
    sleep(SEVERAL_SURVEYS).await;
    assert_eq!(level(leader), OLD);
    assert!(!older.is_stopped());
}

fn assert_too_old(error: &MembershipChangeError) {
    assert!(
        matches!(
            error,
            MembershipChangeError::Level {
                announced: OLD,
                committed: NEW,
                ..
            }
        ),
        "{error}"
    );
}
