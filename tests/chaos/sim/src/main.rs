//! The control-plane cluster under simulated network, disks and clocks. One seed decides everything.
//!
//! Three or five instances of the shipped control log run on one thread, with turmoil as the network, in-memory disks
//! and clocks that can jump. Clients send commands of every kind and read the state. An operator removes and adds
//! members, moves the leadership and upgrades an older node. The seed determines the faults.
//!
//! After each step, every node and every reply is compared with the batches that were applied first.
//! [`violation::Invariant`] lists the cluster's invariants, and [`takt_domain::invariants`] those of a single state.
//! When the faults end, the cluster must recover and serve requests. It must then survive a power loss on all nodes
//! without losing an acknowledged command. Finally, the clients' history of each tenant is checked for linearizability
//! against a separate model.
//!
//! Start reading at `run.rs`. `plan.rs` and `faults.rs` have the random choices, and `watch.rs` and `oracle.rs` the
//! checks.
//!
//! # Leaks
//!
//! The same seed must produce the same trace, byte for byte. The table lists each source of nondeterminism (a leak) and
//! its remedy. `tests/simulation/same_seed.rs` detects new ones.
//!
//! | Leak | Closed by |
//! |---|---|
//! | tokio: which of several waiters wakes, which branch `select!` polls first | `--cfg tokio_unstable`, with which turmoil seeds every runtime; the binary refuses to run without |
//! | openraft: election timeouts, phases of ticks | `LogDependencies::seed`, under which all its tasks run |
//! | threads: work on the file | `Disk::Simulated` works in the task that asks |
//! | time: deadlines, leases | tokio's paused clock, which turmoil moves |
//! | time: when something was decided | `LogDependencies::clock` |
//! | hyper: the `date` header, whose bytes change with the second | the host sets one |
//! | h2: when a stream that was reset is forgotten | never, see `net.rs`; beyond fifty of a connection the oldest is |
//! | openraft and tokio print instants as the machine counts them | `trace.rs` takes them out; nothing is decided by them |
//! | hashing keys of the process: order of iteration | none is iterated: `BTreeMap` and imbl in ours, redb hashes without keys |
//! | memory of an earlier seed | every seed has a process of its own |
//!
//! Simulated TCP never retransmits, so every call has a deadline and every connection a keep-alive. Like real TCP, it
//! never delivers a segment twice. Clients create duplicates instead, by sending a command twice with one ID.

mod client;
mod clock;
mod disk;
mod faults;
mod history;
mod linear;
mod logs;
mod net;
mod node;
mod operator;
mod oracle;
mod plan;
mod rpc;
mod run;
mod tenants;
mod trace;
mod violation;
mod watch;
mod workload;
mod world;

use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use clap::Parser;
#[cfg(debug_assertions)]
use takt_log::flaws::{self, Flaw};
use tokio::time::Instant;

use crate::plan::SimulationPlan;
use crate::run::run;
use crate::trace::subscriber;

/// Simulates the control-plane cluster under faults.
#[derive(Debug, Parser)]
struct Args {
    /// Runs this seed alone.
    #[arg(long)]
    seed: Option<u64>,
    /// Runs so many seeds.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// The first of them.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// How many at once; as many as the machine has cores if it is not said.
    #[arg(long)]
    jobs: Option<usize>,
    /// Begins no seed after so many seconds; what did not run then did not hold.
    #[arg(long)]
    within: Option<u64>,
    /// Begins no seed after one that did not hold.
    #[arg(long)]
    until_failure: bool,
    /// Writes what happens to this file; with --seed.
    #[arg(long, requires = "seed")]
    trace: Option<PathBuf>,
    /// What of it.
    #[arg(long, default_value = "trace")]
    filter: String,
    /// Breaks the log on purpose, to see that it is noticed.
    #[cfg(debug_assertions)]
    #[arg(long, value_parser = Flaw::ALL.map(|(name, _)| name))]
    flaw: Option<String>,
}

fn main() -> anyhow::Result<ExitCode> {
    anyhow::ensure!(
        cfg!(tokio_unstable),
        "this build is not deterministic: it lacks `--cfg tokio_unstable`, which `.cargo/config.toml` sets where no RUSTFLAGS do"
    );
    let args = Args::parse();
    let failed = match args.seed {
        Some(seed) => u64::from(!run_seed(seed, &args)?),
        None => run_seeds(&args)?,
    };
    Ok(if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

impl Args {
    #[cfg(debug_assertions)]
    fn flaw(&self) -> Option<&str> {
        self.flaw.as_deref()
    }

    #[cfg(not(debug_assertions))]
    #[expect(clippy::unused_self, reason = "the other build asks the arguments")]
    fn flaw(&self) -> Option<&str> {
        None
    }
}

fn run_seed(seed: u64, args: &Args) -> anyhow::Result<bool> {
    #[cfg(debug_assertions)]
    if let Some((_, flaw)) = Flaw::ALL.iter().find(|(name, _)| args.flaw() == Some(name)) {
        flaws::inject(*flaw);
    }
    let plan = SimulationPlan::from_seed(seed);
    println!("{plan:#?}");
    let outcome = match &args.trace {
        None => run(&plan),
        Some(path) => {
            let sink = BufWriter::new(File::create(path)?);
            let subscriber = subscriber(&args.filter, sink)?;
            tracing::dispatcher::with_default(&subscriber, || run(&plan))
        }
    };
    match &outcome {
        Ok(report) => println!("{report:#?}"),
        Err(failure) => println!("{failure}"),
    }
    Ok(outcome.is_ok())
}

/// Runs each seed in its own process, so that no state or crash affects another seed. Returns the number of seeds that
/// failed or did not run.
fn run_seeds(args: &Args) -> anyhow::Result<u64> {
    let program = std::env::current_exe()?;
    let jobs = match args.jobs {
        Some(jobs) => jobs,
        None => std::thread::available_parallelism()?.get(),
    };
    let next = AtomicU64::new(args.first);
    let (held, fell) = (AtomicU64::new(0), AtomicBool::new(false));
    let end = args.first.saturating_add(args.seeds);
    let began = Instant::now();
    let enough = || {
        let late = |most| began.elapsed().as_secs() >= most;
        args.within.is_some_and(late) || args.until_failure && fell.load(Ordering::Relaxed)
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while !enough() {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    match run_in_child(&program, seed, args.flaw()) {
                        Ok(()) => {
                            held.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(why) => {
                            fell.store(true, Ordering::Relaxed);
                            println!(
                                "seed {seed} failed: {why}\n    {}",
                                rerun_command(seed, args)
                            );
                        }
                    }
                }
            });
        }
    });
    let (ran, held) = (next.into_inner().min(end) - args.first, held.into_inner());
    let (asked, seconds) = (args.seeds, began.elapsed().as_secs());
    println!("{held} of {asked} seeds held, {ran} ran, {jobs} at once, in {seconds} s");
    Ok(asked - held)
}

/// The command that runs a seed again.
fn rerun_command(seed: u64, args: &Args) -> String {
    let flaw = args.flaw().map(|flaw| format!(" FLAW={flaw}"));
    format!("make sim SEED={seed}{}", flaw.unwrap_or_default())
}

fn run_in_child(program: &Path, seed: u64, flaw: Option<&str>) -> anyhow::Result<()> {
    let run = Command::new(program)
        .args(["--seed", &seed.to_string()])
        .args(flaw.map(|flaw| format!("--flaw={flaw}")))
        .output()?;
    if run.status.success() {
        return Ok(());
    }
    let said = |bytes: &[u8], mark: &str| {
        let text = String::from_utf8_lossy(bytes).into_owned();
        let mut lines = text.lines().skip_while(|line| !line.contains(mark));
        [lines.next(), lines.next()]
            .map(|line| line.unwrap_or_default().to_owned())
            .join(" ")
    };
    let violation = said(&run.stdout, "after ");
    let panic = said(&run.stderr, "panicked");
    anyhow::bail!("{violation} {panic} ({})", run.status)
}
