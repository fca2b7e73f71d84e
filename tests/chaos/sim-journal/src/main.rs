//! Simulates a cluster under faults, with its journals in a bucket or in Kafka. One seed decides everything.
//!
//! The shipped distributor, placement, lanes, bucket journal and catalogue run on one thread with a paused clock. The bucket
//! (`link.rs`) delays and fails requests, loses responses, reports false conflicts, and executes requests twice and late.
//! Processes are killed, stopped, paused and disconnected, and their journals are fenced while they are healthy.
//!
//! `process.rs` replaces the control plane, `broker.rs` replaces Kafka, `query.rs` replaces the query frontend, and
//! `run.rs` replaces compaction. `oracle.rs` sees every change to the bucket, and lists the invariants. Start reading at `run.rs`.

#[cfg(all(debug_assertions, tokio_unstable))]
mod broker;
#[cfg(all(debug_assertions, tokio_unstable))]
mod kafka;
#[cfg(all(debug_assertions, tokio_unstable))]
mod link;
#[cfg(all(debug_assertions, tokio_unstable))]
mod oracle;
#[cfg(all(debug_assertions, tokio_unstable))]
mod process;
#[cfg(all(debug_assertions, tokio_unstable))]
mod query;
#[cfg(all(debug_assertions, tokio_unstable))]
mod run;

use std::process::ExitCode;

use clap::{Parser, ValueEnum};

/// Simulates clusters with journals in a bucket or in Kafka, under faults.
#[derive(Debug, Parser)]
struct Args {
    /// The number of seeds to run for each deployment.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// The deployments to simulate.
    #[arg(long, value_enum, default_values = ["bucket", "kafka"])]
    deployment: Vec<Deployment>,
    /// Enables a deliberate fault, to check that the simulation detects it.
    #[arg(long, value_parser = flaw_names())]
    flaw: Option<String>,
    /// Prints the injected faults and the log of the processes.
    #[arg(long)]
    verbose: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Deployment {
    Bucket,
    Kafka,
}

fn flaw_names() -> Vec<&'static str> {
    let in_journal = takt_journal::faults::JournalFault::ALL.map(|(name, _)| name);
    let in_placement = takt_placement::faults::PlacementFault::ALL.map(|(name, _)| name);
    [&in_journal[..], &in_placement[..]].concat()
}

#[cfg(all(debug_assertions, tokio_unstable))]
fn main() -> ExitCode {
    let args = Args::parse();
    if args.verbose {
        tracing_subscriber::fmt().without_time().init();
    }
    let mut has_failed = false;
    for deployment in args.deployment {
        let (mut passed, mut all) = (0, oracle::Counts::default());
        for seed in args.first..args.first.saturating_add(args.seeds) {
            match run::run_seed(deployment, seed, args.flaw.as_deref(), args.verbose) {
                Ok(counts) => (passed, all) = (passed + 1, all + counts),
                Err(violation) => println!("{deployment:?}, seed {seed}: {violation}"),
            }
        }
        println!(
            "{deployment:?}: {passed} of {} seeds passed: {all:?}",
            args.seeds
        );
        has_failed |= passed < args.seeds;
    }
    ExitCode::from(u8::from(has_failed))
}

#[cfg(not(all(debug_assertions, tokio_unstable)))]
fn main() -> ExitCode {
    let Args {
        seeds,
        first,
        deployment,
        flaw,
        verbose,
    } = Args::parse();
    let _unused = (seeds, first, deployment, flaw, verbose);
    println!(
        "a seed decides everything only with debug assertions and `--cfg tokio_unstable`: use `make sim-journal`"
    );
    ExitCode::FAILURE
}
