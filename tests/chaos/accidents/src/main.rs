//! Runs one installation through random accidents, each followed by its runbook.
//!
//! The control log, the ownership check, the catalogue, the planner and the worker are the product's. The store is in memory, and
//! the clocks are set by hand. After every step, two things must hold:
//!
//! - Every span within its retention is in a block that is visible or can be restored.
//! - A result that lacks such a span is marked as partial.
//!
//! Start reading at `accidents`, then `world`.

mod accidents;
mod process;
mod world;

use anyhow::{Context as _, Result};
use clap::Parser;

use accidents::Counts;

#[derive(Debug, Parser)]
struct Args {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 10)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first: u64,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut total = Counts::default();
    for seed in args.first..args.first + args.seeds {
        let again = || format!("to repeat: make accident-test FIRST={seed} SEEDS=1");
        for (what, count) in run(seed).with_context(again)? {
            *total.entry(what).or_default() += count;
        }
    }
    println!("{} seeds passed: {total:?}", args.seeds);
    Ok(())
}

/// Runs one seed on this thread, with time that passes only when every task waits.
fn run(seed: u64) -> Result<Counts> {
    #[cfg(debug_assertions)]
    takt_kit::simulation::start(seed);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build()?;
    runtime.block_on(Box::pin(accidents::run(seed)))
}
