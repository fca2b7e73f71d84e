//! Runs a cluster of three on SeaweedFS as in production: with TLS, authentication, sampling, many senders and tenants,
//! queries and the canary. Meanwhile certificates rotate, and processes are killed and replaced.
//!
//! No acknowledged span may be missing, and no complete result may be wrong. In the second half of the run, the memory,
//! open files and threads of the processes that keep running must not grow. Nearly all results must
//! be complete, and no process may exceed `server.max_memory`.

mod load;
mod nodes;
mod queries;
mod seaweedfs;
mod tls;
mod usage;

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, value_parser};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, sleep_until};

use load::Load;
use nodes::{Cluster, Node};
use queries::Queries;
use seaweedfs::SeaweedFs;
use usage::Samples;

/// A shorter run ends before the caches are full, so it only prints the growth and the span rate.
const FULL_RUN: Duration = Duration::from_secs(3600);
const FAULT_INTERVAL_SECONDS: u64 = 300;
/// Maximum time for a start, a certificate reload or a recovery.
const TIMEOUT: Duration = Duration::from_secs(120);
const CANARY_PAUSE: Duration = Duration::from_secs(30);
const MAX_PRINTED_FAILURES: u64 = 50;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The server's binary.
    #[arg(long)]
    takt: PathBuf,
    /// The directory with the programs `weed` and `openssl`.
    #[arg(long)]
    programs: PathBuf,
    /// How long the senders run.
    #[arg(long, default_value_t = FULL_RUN.as_secs(), value_parser = value_parser!(u64).range(60..))]
    seconds: u64,
    /// Number of senders. Each has its own connection.
    #[arg(long, default_value_t = 2000, value_parser = value_parser!(u32).range(1..))]
    senders: u32,
    /// Number of tenants. Each has its own token and sampling policies.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..))]
    tenants: u32,
    /// The span rate of all senders together.
    #[arg(long, default_value_t = 5000, value_parser = value_parser!(u32).range(1..))]
    spans_per_second: u32,
}

impl Arguments {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// Counts and prints failed checks. The run continues after them, so that one long run shows every kind of failure.
#[derive(Debug, Default)]
struct Failures(Cell<u64>);

impl Failures {
    fn record(&self, result: anyhow::Result<()>) {
        if let Err(error) = result
            && self.0.replace(self.0.get() + 1) < MAX_PRINTED_FAILURES
        {
            println!("FAILED: {error:#}");
        }
    }
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    println!("the logs are in {}", dir.path().display());
    let result = Box::pin(soak(&arguments, dir.path())).await;
    result.inspect_err(|_| drop(dir.keep()))
}

async fn soak(arguments: &Arguments, dir: &Path) -> anyhow::Result<()> {
    let store = SeaweedFs::start(&arguments.programs.join("weed"), dir).await?;
    let (cluster, mut nodes) = Cluster::start(arguments, dir, &store).await?;
    let names = (0..arguments.tenants).map(|number| format!("tenant-{number}"));
    let tenants = stream::iter(names).map(|name| cluster.create_tenant(name));
    let tenants: Vec<_> = tenants.buffered(4).try_collect().await?;
    // A process that accepts the last token also knows all earlier tenants and policies.
    let canary = cluster.create_tenant("canary".to_owned()).await?;
    let (failures, load) = (Failures::default(), Load::new(arguments, tenants));
    let queries = Queries::new(&cluster, &load)?;
    queries.wait_until_complete(&canary).await?;

    let start = Instant::now();
    let end = start + arguments.duration();
    println!("starting {} senders", arguments.senders);
    let run_canary = async {
        let mut rounds = 0;
        while Instant::now() < end {
            failures.record(cluster.run_canary(&canary).await);
            rounds += 1;
            sleep_until(end.min(Instant::now() + CANARY_PAUSE)).await;
        }
        Ok(rounds)
    };
    let supervisor = Supervisor {
        arguments,
        cluster: &cluster,
        load: &load,
        queries: &queries,
        failures: &failures,
    };
    let ((), (), rounds, samples) = futures::try_join!(
        load.send_until(end, &cluster, &failures),
        queries.run_until(end, &failures),
        run_canary,
        Box::pin(supervisor.run(start, &mut nodes)),
    )?;
    println!("{load}; {queries}; {rounds} canary rounds");
    queries.print_incomplete_reasons();

    let is_full_run = arguments.duration() >= FULL_RUN;
    for (node, samples) in nodes.iter().zip(&samples) {
        for growth in samples.growth()? {
            println!("{}: {growth}", node.name);
            if is_full_run {
                failures.record(growth.check().context(node.name.clone()));
            }
        }
    }
    if is_full_run {
        failures.record(load.check_rate());
        failures.record(queries.check_availability());
    }
    failures.record(queries.check_all_spans().await);
    nodes.iter_mut().try_for_each(Node::check_running)?;
    for node in &nodes {
        failures.record(node.check_peak_memory());
    }
    let failed = failures.0.get();
    ensure!(failed == 0, "{failed} checks failed");
    println!("passed");
    Ok(())
}

/// Injects the faults, and measures the processes between them.
struct Supervisor<'a> {
    arguments: &'a Arguments,
    cluster: &'a Cluster<'a>,
    load: &'a Load<'a>,
    queries: &'a Queries<'a>,
    failures: &'a Failures,
}

impl Supervisor<'_> {
    /// Returns the samples of the first two processes from the second half of the run.
    ///
    /// A restart would hide a leak. So the first process is never killed, and the second only in the first quarter.
    async fn run(&self, start: Instant, nodes: &mut [Node]) -> anyhow::Result<[Samples; 2]> {
        let duration = self.arguments.duration();
        let faults = u32::try_from(self.arguments.seconds / FAULT_INTERVAL_SECONDS)?.max(2);
        let mut samples = <[Samples; 2]>::default();
        let (mut fault, mut next_report) = (0, Duration::ZERO);
        while start.elapsed() < duration || fault < faults {
            sleep(Duration::from_secs(1)).await;
            nodes.iter_mut().try_for_each(Node::check_running)?;
            let due = duration * (4 * fault + 1) / (4 * faults);
            if fault < faults && start.elapsed() >= due {
                let victim = if due < duration / 4 { 1 } else { 2 };
                let report = self.inject_fault(fault, nodes, victim).await?;
                println!("{:.0?}: {report}", start.elapsed());
                fault += 1;
            }
            let is_reported = start.elapsed() >= next_report;
            if is_reported {
                next_report += Duration::from_secs(60);
                println!("{:.0?}: {}; {}", start.elapsed(), self.load, self.queries);
            }
            for (node, samples) in nodes.iter().zip(&mut samples) {
                let sample = node.measure()?;
                if is_reported {
                    println!("  {}: {sample}", node.name);
                }
                if start.elapsed() >= duration / 2 {
                    samples.push(sample);
                }
            }
        }
        Ok(samples)
    }

    /// Rotates all certificates, and kills a process. Restarts or replaces it in turns, and waits for the recovery.
    async fn inject_fault(
        &self,
        number: u32,
        nodes: &mut [Node],
        victim: usize,
    ) -> anyhow::Result<String> {
        let rotations = nodes.iter().map(|it| self.cluster.rotate_certificate(it));
        futures::future::try_join_all(rotations).await?;
        let (node, start) = (&mut nodes[victim], Instant::now());
        let name = node.name.clone();
        self.failures.record(node.check_peak_memory());
        node.kill().await?;
        let action = if number.is_multiple_of(2) {
            self.cluster.restart(node)?;
            "restarted".to_owned()
        } else {
            *node = self.cluster.add_node(victim).await?;
            format!("replaced by {}", node.name)
        };
        self.cluster.wait_until_ready(node).await?;
        let recovered = self.queries.wait_until_complete(&self.load.tenants[0]);
        self.failures.record(recovered.await);
        Ok(format!(
            "all ports serve new certificates; {name} killed and {action}; waited {:.1?} for complete results",
            start.elapsed()
        ))
    }
}

/// Returns a command that inherits no proxy or cloud settings, and whose process is killed when it is dropped.
fn command(program: &Path, dir: &Path) -> anyhow::Result<Command> {
    let mut command = Command::new(std::path::absolute(program)?);
    command.current_dir(dir).env_clear().kill_on_drop(true);
    Ok(command)
}

/// Starts a command that appends its output to `log`.
fn spawn_with_log(command: &mut Command, log: &Path) -> anyhow::Result<Child> {
    let log = File::options().create(true).append(true).open(log)?;
    let child = command.stdout(log.try_clone()?).stderr(log).spawn();
    child.with_context(|| format!("starting {}", command.as_std().get_program().display()))
}

/// Runs a command to its end. The error includes its output.
async fn run_command(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output().await;
    let output = output.with_context(|| format!("starting {:?}", command.as_std()))?;
    ensure!(
        output.status.success(),
        "{:?} failed: {}",
        command.as_std(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    Ok(())
}
