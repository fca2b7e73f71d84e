//! The simulated operator, which bootstraps the cluster, removes and adds members, and transfers the leadership. At the
//! end, it upgrades the old node and makes every node a voter.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::history::{AdminOperation, Call};
use crate::node::FOUNDER;
use crate::rpc::call_node;
use crate::world::{Node, World, host};

/// How long the operator waits for an answer; a change of members takes two rounds.
const TIMEOUT: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(300);
/// The operator's client number in the history. Real clients start at 1.
const NUMBER: u32 = 0;

pub(crate) async fn run(world: World) -> turmoil::Result {
    let mut rng = SmallRng::seed_from_u64(world.plan.seed ^ 0x09E2);
    while !world.is_bootstrapped() {
        send_operation(&world, FOUNDER, AdminOperation::Found).await;
        tokio::time::sleep(PAUSE).await;
    }
    loop {
        match world.plan.operate_every {
            Some(mean) if !world.have_faults_ended() => {
                let pause = mean.mul_f64(-f64::ln(1.0 - rng.random::<f64>()));
                tokio::time::sleep(pause).await;
                if !world.have_faults_ended() {
                    change_membership(&world, &mut rng).await;
                }
            }
            Some(_) | None => tokio::time::sleep(PAUSE).await,
        }
        upgrade_old_node_if_due(&world);
        // Keeps running until removed members are back, even after the clients have stopped.
        if add_missing_voter(&world).await && world.are_clients_stopped() {
            return Ok(());
        }
    }
}

async fn change_membership(world: &World, rng: &mut SmallRng) {
    let Some((leader, voters)) = world.leader_and_voters() else {
        return;
    };
    let node = rng.random_range(1..=world.plan.nodes);
    // Once the old node is removed, the level may rise, and the node may learn of it and stop.
    let is_old = world.old_node().is_some_and(|old| old.id == node);
    // Fewer than three voters would only make faults count for more.
    let operation = if rng.random_bool(0.5) && voters.len() > 2 && !is_old {
        AdminOperation::Remove(node)
    } else {
        AdminOperation::Transfer(node)
    };
    send_operation(world, leader, operation).await;
}

/// Upgrades the old node when the faults end, or earlier if the level rose before it could join.
fn upgrade_old_node_if_due(world: &World) {
    let Some(old) = world.old_node() else {
        return;
    };
    let mut running = world.nodes.iter().filter_map(Node::handle);
    let has_level_risen = running.any(|(_, log)| log.local_state().cluster.level > old.level());
    if has_level_risen || world.have_faults_ended() {
        tracing::info!(id = old.id, "the node is upgraded");
        old.upgrade();
    }
}

/// Tries to add and promote one node that is not a voter. Returns true if all nodes were already voters.
async fn add_missing_voter(world: &World) -> bool {
    let Some((leader, voters)) = world.leader_and_voters() else {
        return false;
    };
    let missing = (1..=world.plan.nodes).find(|node| !voters.contains(node));
    let Some(node) = missing else {
        return true;
    };
    send_operation(world, leader, AdminOperation::Add(node)).await;
    send_operation(world, leader, AdminOperation::Promote(node)).await;
    false
}

async fn send_operation(world: &World, at: u64, operation: AdminOperation) {
    let number = world
        .history
        .record_call(NUMBER, at, Call::Operate(operation));
    let reply = call_node(&world.replies, &host(at), &[number], TIMEOUT).await;
    tracing::info!(at, ?operation, ?reply, "operated");
}
