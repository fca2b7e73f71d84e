//! Processes with their journals in a bucket, under faults. One seed decides everything.
//!
//! Distributor, bucket log, placement, live store, block builder, catalogue and census run as they are shipped, on one thread and a clock that
//! jumps. They know of each other through a bucket in memory that delays, refuses, loses answers, tells of conflicts that were none, and carries
//! requests out twice and late. Processes are killed, stopped, put to sleep and cut off, and logs are taken from those that are well.
//! Leases and greetings are played by `process.rs`; questions are put together from segments and blocks by `run.rs`, not by a frontend.
//!
//! `oracle.rs` sees every change of the bucket, and has the invariants J1 to J10. Start reading at `run.rs`.
#![expect(clippy::print_stdout, reason = "a program for the terminal")]

#[cfg(all(debug_assertions, tokio_unstable))]
mod link;
#[cfg(all(debug_assertions, tokio_unstable))]
mod oracle;
#[cfg(all(debug_assertions, tokio_unstable))]
mod process;
#[cfg(all(debug_assertions, tokio_unstable))]
mod run;

use std::process::ExitCode;

use clap::Parser;
use takt_journal::flaws::Flaw;

/// Simulates journals in a bucket under faults.
#[derive(Debug, Parser)]
struct Args {
    /// Runs so many seeds.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// The first of them.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Leaves a rule out on purpose, to see that it is noticed.
    #[arg(long, value_parser = Flaw::ALL.map(|(name, _)| name))]
    flaw: Option<String>,
    /// Says what happens.
    #[arg(long)]
    verbose: bool,
}

#[cfg(all(debug_assertions, tokio_unstable))]
fn main() -> ExitCode {
    let args = Args::parse();
    if args.verbose {
        tracing_subscriber::fmt().without_time().init();
    }
    let named = |(name, _): &(&str, Flaw)| args.flaw.as_deref() == Some(name);
    let flaw = Flaw::ALL.into_iter().find(named).map(|(_, flaw)| flaw);
    let (mut held, mut all) = (0, oracle::Counts::default());
    for seed in args.first..args.first.saturating_add(args.seeds) {
        match run::seed(seed, flaw, args.verbose) {
            Ok(counts) => (held, all) = (held + 1, all + counts),
            Err(violation) => println!("seed {seed}: {violation}"),
        }
    }
    println!("{held} of {} seeds held: {all:?}", args.seeds);
    ExitCode::from(u8::from(held < args.seeds))
}

#[cfg(not(all(debug_assertions, tokio_unstable)))]
fn main() -> ExitCode {
    let Args {
        seeds,
        first,
        flaw,
        verbose,
    } = Args::parse();
    let _unused = (seeds, first, flaw, verbose);
    println!(
        "a seed decides everything only with debug assertions and `--cfg tokio_unstable`: use `make sim-journal`"
    );
    ExitCode::FAILURE
}
