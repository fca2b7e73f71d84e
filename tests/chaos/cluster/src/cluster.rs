//! Tests a control plane of several `takt serve` processes, each with its own network and disk, under faults.
//!
//! A seed determines the faults and the clients' requests, but not the timing. Unlike the deterministic simulation,
//! this test uses the real kernel, TCP and the whole server.
//!
//! Clients write continuously. The test compares their responses with every node's audit log and disk. It checks that
//! no acknowledged command is lost or applied twice, that the history is linearizable, that each term has one leader,
//! and that all states are equal and satisfy the domain's invariants.

mod checker;
mod client;
mod disk;
mod disk_state;
mod faults;
mod history;
mod net;
mod nodes;
mod observations;
mod sandbox;
mod scenarios;
mod workload;
mod world;

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use futures::future::try_join_all;
use takt_control_wire::takt::admin::v1 as wire;
use takt_server::auth::AdminToken;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

use crate::random::Random;
use nodes::NodeSettings;
use workload::{ExpectedState, WorkloadClient};
use world::World;

const CLIENTS: u64 = 10;
/// Duration of a round of faults. The cluster grows or shrinks between rounds.
const ROUND: Duration = Duration::from_secs(40);
/// Time limit for the final recovery, shutdown and checks.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The server's binary.
    #[arg(long)]
    takt: PathBuf,
    /// Emptied; then there are settings and logs of the nodes.
    #[arg(long)]
    dir: PathBuf,
    /// Decides which faults come when; printed, so that they can be made to come again.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long things go wrong; what the cluster must be able to do in any case comes first.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Everything is set up for it: the program starts itself again with this.
    #[arg(long, hide = true)]
    inside: bool,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let seed = arguments.seed;
    if !arguments.inside {
        println!("seed {seed}");
        sandbox::check_supported()?;
        let result = launch_in_sandbox(&arguments, seed).await;
        if result.is_err() {
            let seconds = arguments.seconds;
            println!("again: make cluster-test SEED={seed} CLUSTER_SECONDS={seconds}");
        }
        return result;
    }
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        result = run_in_sandbox(&arguments, seed) => result,
        _ = terminate.recv() => anyhow::bail!("asked to stop"),
        _ = interrupt.recv() => anyhow::bail!("interrupted"),
    }
}

async fn launch_in_sandbox(arguments: &Arguments, seed: u64) -> anyhow::Result<()> {
    if arguments.dir.exists() {
        fs::remove_dir_all(&arguments.dir)?;
    }
    fs::create_dir_all(&arguments.dir)?;
    let takt = arguments
        .takt
        .canonicalize()
        .context("the server's binary")?;
    let dir = arguments.dir.canonicalize()?;
    let again = [
        "cluster".to_owned(),
        "--inside".to_owned(),
        format!("--takt={}", takt.display()),
        format!("--dir={}", dir.display()),
        format!("--seed={seed}"),
        format!("--seconds={}", arguments.seconds),
    ];
    sandbox::rerun_inside(&again).await
}

async fn run_in_sandbox(arguments: &Arguments, seed: u64) -> anyhow::Result<()> {
    sandbox::prepare()?;
    let mut random = Random::new(seed);
    let site = NodeSettings {
        takt: arguments.takt.clone(),
        library: disk::build_slow_sync_library(&arguments.dir)?,
        token_file: arguments.dir.join("admin.token"),
        dir: arguments.dir.clone(),
        nodes: world::MAX_NODES,
    };
    let (_, token) = AdminToken::open(&site.token_file)?;
    let token = token.context("the directory is empty, so the token is new")?;
    let world = Arc::new(World::build(&site, token.reveal())?);
    println!("links are made slow by {:?}", world.net.slowness);
    let watching = try_join_all((1..=world::MAX_NODES).map(|node| world.watch(node)));
    let mut watching = std::pin::pin!(watching);
    tokio::select! {
        looked = &mut watching => { looked?; }
        opened = set_up_cluster(&world, &mut random) => opened?,
    }

    let clients = (0..CLIENTS).map(|number| {
        let random = Random::new(seed ^ (number + 1) << 32);
        WorkloadClient::new(Arc::clone(&world), &number.to_string(), random).run()
    });
    let seconds = Duration::from_secs(arguments.seconds);
    let (expected, (), _) = tokio::try_join!(
        try_join_all(clients),
        run_scenarios(&world, &mut random, seconds),
        watching,
    )?;
    timeout(VERIFY_TIMEOUT, verify_final_state(&world, &expected))
        .await
        .context("checking takes too long")?
}

async fn set_up_cluster(world: &Arc<World>, random: &mut Random) -> anyhow::Result<()> {
    scenarios::bootstrap_cluster(world).await?;
    let mut operator = scenarios::client_for_nodes(world, &world.members(), random);
    for number in 0..workload::SHARED {
        operator
            .create_tenant(&workload::shared_tenant(number))
            .await?;
    }
    Ok(())
}

/// Runs the fixed scenarios and then random faults, and finally stops the clients.
async fn run_scenarios(
    world: &Arc<World>,
    random: &mut Random,
    seconds: Duration,
) -> anyhow::Result<()> {
    scenarios::write_on_every_node(world, random).await?;
    scenarios::check_failover(world, random, 3).await?;
    scenarios::check_fault_injection(world, random).await?;
    scenarios::rolling_restart(world).await?;
    let leader = world.wait_for_leader().await?;
    let follower = random
        .pick(&world.other_members(leader))
        .context("there are others")?;
    scenarios::stop_partitioned_node(world, follower).await?;
    scenarios::wipe_and_rejoin(world, follower).await?;
    scenarios::grow_cluster(world).await?;
    scenarios::shrink_cluster(world, random).await?;

    let end = Instant::now() + seconds;
    let mut counts = faults::Counts::new();
    while Instant::now() < end {
        faults::inject_faults(world, random, end.min(Instant::now() + ROUND), &mut counts).await?;
        match world.members().len() {
            _ if Instant::now() >= end => {}
            3 => scenarios::grow_cluster(world).await?,
            _ => scenarios::shrink_cluster(world, random).await?,
        }
    }
    println!("faults: {counts:?}");
    world.stop_clients();
    world.wait_until_healthy().await?;
    world.stop_watching();
    Ok(())
}

/// Checks the history, the logs and the disks after the faults and the clients have stopped.
async fn verify_final_state(world: &World, expected: &[ExpectedState]) -> anyhow::Result<()> {
    world.wait_until_healthy().await?;
    for node in world.members() {
        world.read_audit_log(node, 0).await?;
        for client in expected {
            check_client_writes(world, node, client)
                .await
                .with_context(|| format!("on node {node}: {client:?}"))?;
        }
    }
    let facts = world.facts.decisions()?;
    let ops = world.history.ops();
    checker::check(&ops, &facts)?;
    println!(
        "{} commands acknowledged ({} sent), {} decisions in {} terms: nothing lost, nothing twice, every answer fits one order",
        world.history.acknowledged_count(),
        world.history.attempts(),
        facts.len(),
        world.facts.term_count(),
    );
    for node in world.members() {
        let said = world.node(node).read_log();
        ensure!(
            !said.contains("panicked"),
            "node {node} panicked; see its log"
        );
        ensure!(
            !said.contains("has diverged from"),
            "node {node} diverged; see its log"
        );
    }
    for node in world.members() {
        world.node(node).stop().await?;
    }
    disk_state::compare_disk_states(world).await
}

/// Checks that a client's own tenant has the name and usage that were last acknowledged.
async fn check_client_writes(
    world: &World,
    node: u64,
    client: &ExpectedState,
) -> anyhow::Result<()> {
    let tenant = client.tenant.clone();
    let request = wire::GetTenantRequest { tenant };
    let found = world.client(node).tenants().get_tenant(request).await?;
    let name = found.into_inner().tenant.context("a tenant")?.display_name;
    ensure!(name == client.display_name, "the tenant is called `{name}`");
    let request = wire::GetUsageRequest {
        tenant: client.tenant.clone(),
        period: String::new(),
    };
    let usage = world
        .client(node)
        .ledger()
        .get_usage(request)
        .await?
        .into_inner();
    let used: u64 = usage
        .usage
        .iter()
        .flat_map(|month| month.quantities.values())
        .sum();
    ensure!(used == client.used, "{used} was used");
    Ok(())
}
