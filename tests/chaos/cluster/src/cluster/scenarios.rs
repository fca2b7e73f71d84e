//! Fixed scenarios that the cluster must pass in sequence while clients write.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_control_wire::takt::admin::v1 as wire;
use takt_testkit::eventually;
use tokio::time::{Instant, timeout};

use super::workload::WorkloadClient;
use super::world::World;
use crate::random::Random;

/// Maximum shutdown time of a partitioned node, which must not wait for its peers.
const STOPPED_WITHIN: Duration = Duration::from_secs(10);
const START_WITHIN: Duration = Duration::from_secs(30);
/// A sync delay that is long enough to measure.
const SLOW_MILLISECONDS: u64 = 300;

/// Bootstraps a cluster of the first three nodes.
///
/// # Errors
/// Fails if a node cannot start, or the cluster is not healthy in time.
pub(super) async fn bootstrap_cluster(world: &World) -> anyhow::Result<()> {
    for node in 1..=3 {
        world.node(node).start()?;
        world.add_member(node);
    }
    let bootstrap = || async {
        let request = wire::BootstrapClusterRequest {};
        match world.client(1).cluster().bootstrap_cluster(request).await {
            // An earlier attempt succeeded, but its response was lost.
            Err(status) if status.code() == tonic::Code::FailedPrecondition => Ok(()),
            founded => founded.map(|_| ()).map_err(anyhow::Error::from),
        }
    };
    eventually(START_WITHIN, bootstrap).await?;
    world.wait_until_healthy().await
}

/// Checks that every node accepts a change, and that all other nodes then show it.
pub(super) async fn write_on_every_node(
    world: &Arc<World>,
    random: &mut Random,
) -> anyhow::Result<()> {
    for node in world.members() {
        let tenant = format!("written-on-{node}");
        let mut client = client_for_nodes(world, &[node], random);
        client.create_tenant(&tenant).await?;
        for other in world.other_members(node) {
            let tenant = tenant.clone();
            let mut tenants = world.client(other).tenants();
            let seen = tenants.get_tenant(wire::GetTenantRequest { tenant }).await;
            seen.with_context(|| format!("written on {node}, asked on {other}"))?;
        }
    }
    println!(
        "written on each of {} nodes, seen on all",
        world.members().len()
    );
    Ok(())
}

/// Checks that the faults work: slow syncs slow down writes, and an isolated node acknowledges nothing.
pub(super) async fn check_fault_injection(
    world: &Arc<World>,
    random: &mut Random,
) -> anyhow::Result<()> {
    for node in world.members() {
        world.node(node).disk.set_sync_delay(SLOW_MILLISECONDS)?;
    }
    let began = Instant::now();
    client_for_nodes(world, &world.members(), random)
        .create_tenant("slowly")
        .await?;
    let slowly = began.elapsed();
    for node in world.members() {
        world.node(node).disk.set_sync_delay(0)?;
    }
    let min = Duration::from_millis(SLOW_MILLISECONDS);
    ensure!(
        slowly >= min,
        "syncs of {min:?} are not felt: a write took {slowly:?}"
    );

    let alone = world.wait_for_leader().await?;
    for other in world.other_members(alone) {
        world.net.block_link(alone, other)?;
        world.net.block_link(other, alone)?;
    }
    let began = Instant::now();
    client_for_nodes(world, &world.other_members(alone), random)
        .create_tenant("without-the-leader")
        .await?;
    let elsewhere = began.elapsed();
    let mut cut_off = client_for_nodes(world, &[alone], random);
    let mut asking = std::pin::pin!(cut_off.create_tenant("cut-off"));
    let taken = timeout(Duration::from_secs(1), &mut asking).await;
    for other in world.other_members(alone) {
        world.net.unblock_link(alone, other)?;
        world.net.unblock_link(other, alone)?;
    }
    ensure!(
        taken.is_err(),
        "a node that is cut off from all others acknowledged a command"
    );
    asking.await?;
    println!("a write took {slowly:?} with slow syncs, {elsewhere:?} with the leader cut off");
    world.wait_until_healthy().await
}

/// Kills the leader `times` times, checks that writes resume, and prints how long that takes. The
/// control log's own tests check the two-second limit, on a simulated clock.
pub(super) async fn check_failover(
    world: &Arc<World>,
    random: &mut Random,
    times: usize,
) -> anyhow::Result<()> {
    for kill in 1..=times {
        let leader = world.wait_for_leader().await?;
        let mut client = client_for_nodes(world, &world.other_members(leader), random);
        let began = Instant::now();
        world.node(leader).kill()?;
        client.create_tenant(&format!("after-kill-{kill}")).await?;
        let took = began.elapsed();
        println!("leader {leader} killed: the next write was accepted after {took:?}");
        world.node(leader).start()?;
        world.wait_until_healthy().await?;
    }
    Ok(())
}

/// Restarts the nodes one at a time.
pub(super) async fn rolling_restart(world: &World) -> anyhow::Result<()> {
    for node in world.members() {
        world.node(node).stop().await?;
        world.node(node).start()?;
        world.wait_until_healthy().await?;
    }
    println!("each node stopped and started under load");
    Ok(())
}

/// Checks that a node shuts down promptly even while it is partitioned from the others.
pub(super) async fn stop_partitioned_node(world: &World, node: u64) -> anyhow::Result<()> {
    for other in world.other_members(node) {
        world.net.block_link(node, other)?;
        world.net.block_link(other, node)?;
    }
    let began = Instant::now();
    world.node(node).stop().await?;
    let took = began.elapsed();
    for other in world.other_members(node) {
        world.net.unblock_link(node, other)?;
        world.net.unblock_link(other, node)?;
    }
    println!("node {node} stopped after {took:?}, cut off from the others");
    ensure!(
        took < STOPPED_WITHIN,
        "that is longer than {STOPPED_WITHIN:?}; its log ends with:\n{}",
        last_lines(&world.node(node).read_log())
    );
    world.node(node).start()?;
    world.wait_until_healthy().await
}

/// Returns enough of a stopped node's log to show which tasks delayed its shutdown.
fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(40)..].join("\n")
}

/// A voter loses its disk, and comes back with a snapshot.
pub(super) async fn wipe_and_rejoin(world: &World, node: u64) -> anyhow::Result<()> {
    let began = Instant::now();
    world.node(node).kill()?;
    world.node(node).disk.wipe()?;
    // On a slow machine the history is so short that the node can fetch all of it after the snapshot.
    let gaps_closed = || {
        world
            .node(node)
            .read_log()
            .matches("fetched older control log history")
            .count()
    };
    let before = gaps_closed();
    world.node(node).start()?;
    world.wait_until_healthy().await?;
    let request = wire::ListEntriesRequest::default();
    let shown = world.client(node).audit().list_entries(request).await?;
    let from = shown.into_inner().kept_after;
    ensure!(
        from > 0 || gaps_closed() > before,
        "node {node} was given the whole log, and no snapshot"
    );
    println!(
        "node {node} lost its disk and votes again after {:?}, from a snapshot at revision {from}",
        began.elapsed()
    );
    Ok(())
}

/// Starts the remaining nodes and makes them voters.
pub(super) async fn grow_cluster(world: &World) -> anyhow::Result<()> {
    let members = world.members();
    let new: Vec<u64> = (1..=super::world::MAX_NODES)
        .filter(|node| !members.contains(node))
        .collect();
    for node in &new {
        world.node(*node).start()?;
        let address = world.node(*node).peer_address();
        // A node joins by itself only if it was never a member. Adding it twice is harmless.
        eventually(START_WITHIN, || async {
            let door = world.client(world.wait_for_leader().await?);
            let request = wire::AddMemberRequest {
                address: address.clone(),
            };
            door.cluster().add_member(request).await?;
            let request = wire::PromoteMemberRequest { node: *node };
            door.cluster().promote_member(request).await?;
            Ok(())
        })
        .await
        .with_context(|| format!("node {node} is not taken in"))?;
        world.add_member(*node);
    }
    world.wait_until_healthy().await?;
    println!("nodes {new:?} came in: {} voters", world.members().len());
    Ok(())
}

/// Removes the leader and one other node from the cluster, kills them and wipes their disks.
pub(super) async fn shrink_cluster(world: &World, random: &mut Random) -> anyhow::Result<()> {
    let leader = world.wait_for_leader().await?;
    let other = random
        .pick(&world.other_members(leader))
        .context("there is another")?;
    for node in [other, leader] {
        eventually(START_WITHIN, || async {
            let door = world.client(world.wait_for_leader().await?);
            let removed = door
                .cluster()
                .remove_member(wire::RemoveMemberRequest { node })
                .await;
            match removed {
                Err(status) if status.code() != tonic::Code::NotFound => Err(status.into()),
                // Not found: an earlier attempt did it, and its answer was lost.
                Ok(_) | Err(_) => Ok(()),
            }
        })
        .await
        .with_context(|| format!("node {node} is not let go"))?;
        world.remove_member(node);
        world.node(node).kill()?;
        world.node(node).disk.wipe()?;
    }
    world.wait_until_healthy().await?;
    println!(
        "node {other} and leader {leader} were let go: {} voters",
        world.members().len()
    );
    Ok(())
}

/// A client that asks these nodes only.
pub(super) fn client_for_nodes(
    world: &Arc<World>,
    nodes: &[u64],
    random: &mut Random,
) -> WorkloadClient {
    let seed = random.next();
    WorkloadClient::new(Arc::clone(world), "operator", Random::new(seed)).with_nodes(nodes)
}
