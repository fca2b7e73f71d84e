//! Simulates a week of compaction and retention with a manual clock and the real control plane. Workers are killed at
//! random, and the store and the control plane have outages.
//!
//! At the end, every span within its tenant's retention must be stored once, expired spans must be gone, and the store
//! must not have accumulated unused objects.

mod spans;
mod world;

use std::time::Duration;

use anyhow::ensure;
use clap::Parser;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use takt_model::TenantId;

use world::World;

#[derive(Debug, Clone, Copy, Parser)]
struct Scale {
    #[arg(long, default_value_t = 7)]
    days: u64,
    #[arg(long, default_value_t = 50)]
    tenants: usize,
    #[arg(long, default_value_t = 100)]
    kills: usize,
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Simulated time between two blocks of a tenant.
const STEP: Duration = Duration::from_secs(600);
/// Workers at the same time.
const WORKERS: usize = 2;
/// Real time per step, in which the workers can make progress.
const PAUSE: Duration = Duration::from_millis(60);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    run(Scale::parse()).await
}

async fn run(scale: Scale) -> anyhow::Result<()> {
    let mut rng = SmallRng::seed_from_u64(scale.seed);
    let names = (0..scale.tenants).map(|number| TenantId::new(&format!("tenant-{number}")));
    let tenants: Vec<TenantId> = names.collect::<Result<_, _>>()?;
    let mut world = World::start(&tenants).await?;
    let steps = usize::try_from(scale.days * 24 * 3600 / STEP.as_secs())?;
    let mut workers: Vec<_> = (0..WORKERS).map(|_| world.spawn_worker()).collect();
    let mut killed = 0;
    for step in 0..steps {
        world.advance(STEP);
        world.inject_outages(&mut rng, step, steps);
        for tenant in &tenants {
            world.write(tenant, step).await?;
        }
        if killed * steps < scale.kills * (step + 1) {
            let worker = rng.random_range(0..WORKERS);
            workers[worker].stop();
            workers[worker] = world.spawn_worker();
            killed += 1;
        }
        tokio::time::sleep(PAUSE).await;
    }
    world.end_outages();
    world.wait_until_idle(&tenants).await?;
    let sum = world.check(&tenants).await?;
    ensure!(killed >= scale.kills, "{killed} workers were killed");
    println!(
        "{} days, {} tenants, {killed} workers killed: {} spans written, {} kept, each once, in {} blocks; {} objects, {} MB",
        scale.days,
        tenants.len(),
        sum.written,
        sum.kept,
        sum.blocks,
        sum.objects,
        sum.bytes >> 20
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn two_days_of_some_tenants() {
        let scale = Scale {
            days: 2,
            tenants: 5,
            kills: 10,
            seed: 1,
        };
        run(scale).await.unwrap();
    }
}
