//! Benchmarks queries over many blocks and tenants, and the effect of compacting an hour of blocks.
//!
//! The read path runs in this process without a block cache. The in-memory object store counts requests and delays each
//! by 20 ms by default. The results therefore reflect only store requests and CPU time.

#![expect(
    clippy::cast_precision_loss,
    reason = "measured numbers are far below 2^52"
)]
#![expect(
    clippy::disallowed_methods,
    reason = "a program for measuring looks at a clock"
)]

mod blocks;
mod hour;
mod world;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Parser;

use blocks::TenantBlocks;
use world::ReadPath;

/// The same allocator as in the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Debug, Parser)]
struct Arguments {
    #[arg(long, default_value_t = 1_000)]
    tenants: usize,
    /// Of each tenant.
    #[arg(long, default_value_t = 100)]
    blocks: usize,
    /// Of each block, with ten spans each.
    #[arg(long, default_value_t = 200)]
    traces: usize,
    /// What the store takes for each request.
    #[arg(long, default_value_t = 20)]
    delay_ms: u64,
    /// How many questions of each kind.
    #[arg(long, default_value_t = 300)]
    questions: usize,
    /// How long nobody asks anything.
    #[arg(long, default_value_t = 20)]
    quiet_seconds: u64,
    /// What is merged.
    #[arg(long, default_value = "tests/golden/shop-3k/shop-3k.otlp.zst")]
    corpus: PathBuf,
    /// How often it comes, one after the other; five are an hour.
    #[arg(long, default_value_t = 5)]
    copies: u64,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    measure_many_blocks(&arguments).await?;
    Box::pin(hour::run(&arguments)).await
}

/// Measures lookups and searches among many blocks.
async fn measure_many_blocks(arguments: &Arguments) -> anyhow::Result<()> {
    let blocks = TenantBlocks::new(arguments.blocks, arguments.traces)?;
    println!(
        "{} tenants with {} blocks each of {} traces, {} ms a request",
        arguments.tenants, arguments.blocks, arguments.traces, arguments.delay_ms
    );
    let delay = Duration::from_millis(arguments.delay_ms);
    let store = blocks.build_store(arguments.tenants).await?;

    let begin = Instant::now();
    let world = ReadPath::start(store, delay).await?;
    println!(
        "ready after {:.1} ms, {} requests",
        ms(begin.elapsed()),
        world.request_count()
    );
    world
        .write_indexes(&blocks.tenant_names(arguments.tenants))
        .await?;

    let mut query_stats = QueryStats::default();
    for n in 0..arguments.questions {
        let tenant = blocks.tenant_name(n % arguments.tenants);
        let trace = blocks.existing_trace_id(n * 7919);
        let found = query_stats
            .measure_query(&world, &tenant, &format!("/api/traces/{trace}"))
            .await?;
        ensure!(found.0 == 200, "trace {trace} of {tenant}: {}", found.0);
    }
    query_stats.print("trace by id, no time");

    let mut query_stats = QueryStats::default();
    for n in 0..arguments.questions {
        let tenant = blocks.tenant_name(n % arguments.tenants);
        let absent = blocks.absent_trace_id(n);
        let found = query_stats
            .measure_query(&world, &tenant, &format!("/api/traces/{absent}"))
            .await?;
        ensure!(found.0 == 404, "trace {absent} of {tenant}: {}", found.0);
    }
    query_stats.print("absent trace, no time");

    let mut query_stats = QueryStats::default();
    for n in 0..arguments.questions.min(100) {
        let tenant = blocks.tenant_name(n % arguments.tenants);
        let found = query_stats
            .measure_query(&world, &tenant, "/api/search?q=%7B%7D&limit=20")
            .await?;
        ensure!(found.0 == 200 && found.1.contains("traceID"), "{}", found.1);
    }
    query_stats.print("newest 20 traces");
    println!(
        "  of {} KB that a tenant has in that time",
        blocks.bytes() / 1024
    );

    let before = world.request_count();
    tokio::time::sleep(Duration::from_secs(arguments.quiet_seconds)).await;
    let each = (world.request_count() - before) as f64 / arguments.quiet_seconds as f64;
    println!(
        "nobody asks: {each:.2} requests a second, {} tenants known",
        arguments.tenants.min(arguments.questions)
    );
    Ok(())
}

/// Measurements for the queries of one kind.
#[derive(Debug, Default)]
struct QueryStats {
    times: Vec<Duration>,
    requests: Vec<u64>,
    bytes: Vec<u64>,
    opened: Vec<u64>,
}

impl QueryStats {
    async fn measure_query(
        &mut self,
        world: &ReadPath,
        tenant: &str,
        path: &str,
    ) -> anyhow::Result<(u16, String)> {
        let (requests, bytes) = (world.request_count(), world.read_bytes());
        let opened = world.blocks_opened();
        let begin = Instant::now();
        let answer = world.get(tenant, path).await?;
        self.times.push(begin.elapsed());
        self.requests.push(world.request_count() - requests);
        self.bytes.push(world.read_bytes() - bytes);
        self.opened.push(world.blocks_opened() - opened);
        Ok(answer)
    }

    fn print(mut self, what: &str) {
        self.times.sort_unstable();
        let time = |part: f64| {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a place in the list"
            )]
            let at = (part * (self.times.len() - 1) as f64) as usize;
            ms(self.times[at])
        };
        let mean = |all: &[u64]| all.iter().sum::<u64>() as f64 / all.len() as f64;
        let most = |all: &[u64]| all.iter().max().copied().unwrap_or(0);
        println!(
            "{what}: p50 {:.0} ms, p99 {:.0} ms; requests {:.1} (at most {}); read {:.0} KB (at most {}); blocks opened {:.3} (at most {})",
            time(0.5),
            time(0.99),
            mean(&self.requests),
            most(&self.requests),
            mean(&self.bytes) / 1024.0,
            most(&self.bytes) / 1024,
            mean(&self.opened),
            most(&self.opened),
        );
    }
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
