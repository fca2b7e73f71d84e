//! Scales from two samplers to five and back while they are killed and paused, with journals in Kafka or in a bucket.
//! With Kafka, the samplers also fall behind and the ring grows.
//!
//! Every trace must be kept, dropped, rejected or waiting. The test checks this after every fifth kill, after each
//! other fault, and once a minute while no sampler runs. At the end, the kept traces must be the same as without
//! faults, each complete, and each span must count once.

mod backlog;
mod bursts;
pub(crate) mod traffic;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use takt_testkit::{Broker, Bucket, Cluster, Deployment, Server, Signal, eventually};
use tokio::time::sleep;

use crate::random::Random;
use backlog::KafkaBacklog;
use traffic::{POLICIES, Traffic, find_span_counts};

const MORE: &str = "  max_memory: 512MiB
compaction: { enabled: false }
query: { journal_wait: 2s, search: { max_result_limit: 0 } }
";
const INGEST: &str = "decision_wait: 3s, max_block_age: 5s, trace_idle: 200ms";
const STORAGE: &str = ", blocklist_poll: 3s";
const PARTITIONS: u32 = 6;
/// Long enough for a node to count as lost, which takes nine seconds here.
const PAUSE: Duration = Duration::from_secs(14);
const SOON: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The server's binary.
    #[arg(long)]
    takt: PathBuf,
    /// The directory with the jars of Kafka's broker; without it, the journal is in a bucket.
    #[arg(long)]
    jars: Option<PathBuf>,
    /// How often a sampler is killed.
    #[arg(long, default_value_t = 50)]
    kills: u32,
    /// For how long no sampler runs, over Kafka.
    #[arg(long, default_value_t = 600)]
    lag_seconds: u64,
    /// Decides who is harmed when.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    println!("seed {}", arguments.seed);
    let dir = tempfile::tempdir()?;
    let ended = match &arguments.jars {
        Some(jars) => Box::pin(run_with_kafka(jars, dir.path(), &arguments)).await,
        None => Box::pin(run_with_bucket(dir.path(), &arguments)).await,
    };
    ended
        .with_context(|| format!("the logs are in {}", dir.path().display()))
        .inspect_err(|_| drop(dir.keep()))
}

async fn run_with_kafka(jars: &Path, dir: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let brokers = Broker::start(jars, dir, 1, "").await?;
    let mut deployment = Deployment::new(&arguments.takt, dir, &brokers, MORE)?;
    (deployment.ingest, deployment.storage) = (format!(", {INGEST}"), STORAGE.to_owned());
    let roles = "control-plane, gateway, live-store, block-builder";
    let [gateway] = deployment
        .start(Some(PARTITIONS), [("door", roles)])
        .await?;
    Deployment::wait_for_ring(&gateway, PARTITIONS as usize, 1).await?;
    let traffic = Traffic::new(PARTITIONS);
    let spawn = |node: &str| deployment.spawn(node, "sampler");
    let mut sampling_test = SamplingTest::start(&gateway, &traffic, &spawn, 0, arguments).await?;
    let faults = async {
        sampling_test.inject_faults(arguments.kills).await?;
        sampling_test
            .build_backlog(&brokers[0], Duration::from_secs(arguments.lag_seconds))
            .await?;
        traffic.stop_assigning_kinds().await;
        deployment.scale_ring(&gateway, Some(2 * PARTITIONS))?;
        Deployment::wait_for_ring(&gateway, 2 * PARTITIONS as usize, 1).await?;
        sampling_test
            .check_accounting("twice the partitions")
            .await?;
        let mut held = 0;
        for sampler in &sampling_test.samplers {
            held += sampler.metric("takt_sampler_traces_held_total").await?;
        }
        ensure!(held > 0, "no trace has waited for its root");
        Ok(())
    };
    traffic.send_during(&gateway, faults).await?;
    // Queries remove duplicates, so only metrics show them. A sampler that dies copies its last batch again (ADR 59).
    let copies = gateway.metric("takt_live_spans_copies_total").await?;
    let spans = gateway.metric("takt_live_spans_appended_total").await?;
    println!("the live store has read {spans} spans, and {copies} a second time");
    ensure!(
        copies * 8 < spans,
        "samplers copy much of what they keep twice"
    );
    Ok(())
}

/// Runs the test with journals in a bucket. The gateway process is also a sampler, but gets no faults.
async fn run_with_bucket(dir: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let cluster = Cluster {
        binary: &arguments.takt,
        dir,
        bucket: &Bucket::start(0).await?,
        fields: ", interval: 100ms",
        storage: STORAGE,
        more: &format!("{MORE}ingest: {{ {INGEST} }}"),
    };
    let ([gateway], traffic) = (cluster.start(["door"]).await?, Traffic::default());
    let spawn = |node: &str| {
        let (mut server, _) = cluster.prepare(node, None)?;
        server.spawn().map(|()| server)
    };
    let mut sampling_test = SamplingTest::start(&gateway, &traffic, &spawn, 1, arguments).await?;
    traffic
        .send_during(&gateway, sampling_test.inject_faults(arguments.kills))
        .await
}

struct SamplingTest<'a> {
    gateway: &'a Server,
    traffic: &'a Traffic,
    spawn: &'a dyn Fn(&str) -> anyhow::Result<Server>,
    /// Number of samplers that get no faults and are not in `samplers`.
    spared: usize,
    samplers: Vec<Server>,
    random: Random,
}

impl<'a> SamplingTest<'a> {
    async fn start(
        gateway: &'a Server,
        traffic: &'a Traffic,
        spawn: &'a dyn Fn(&str) -> anyhow::Result<Server>,
        spared: usize,
        arguments: &Arguments,
    ) -> anyhow::Result<Self> {
        gateway.run_ctl(&["tenant", "create", "single-tenant"])?;
        for (name, rule) in POLICIES {
            gateway.run_ctl(&[
                "policy",
                "create",
                "single-tenant",
                "--name",
                name,
                "--rule",
                rule,
            ])?;
        }
        let mut trial = Self {
            gateway,
            traffic,
            spawn,
            spared,
            samplers: Vec::new(),
            random: Random::new(arguments.seed),
        };
        trial.scale_samplers(2).await?;
        Ok(trial)
    }

    async fn inject_faults(&mut self, kills: u32) -> anyhow::Result<()> {
        self.kill_samplers(kills / 2).await?;
        self.scale_samplers(5).await?;
        self.check_accounting("five samplers").await?;
        self.kill_samplers(kills - kills / 2).await?;
        self.samplers[0].signal(Signal::Stop)?;
        sleep(PAUSE).await;
        self.samplers[0].signal(Signal::Continue)?;
        self.check_accounting("a pause").await?;
        self.scale_samplers(2).await?;
        self.check_accounting("two samplers").await
    }

    async fn scale_samplers(&mut self, to: usize) -> anyhow::Result<()> {
        for number in self.samplers.len()..to - self.spared {
            self.samplers
                .push((self.spawn)(&format!("sampler{number}"))?);
        }
        for mut sampler in self.samplers.split_off(to - self.spared) {
            sampler.stop().await?;
        }
        for sampler in &mut self.samplers {
            sampler.wait_until_ready().await?;
        }
        Ok(())
    }

    async fn kill_samplers(&mut self, times: u32) -> anyhow::Result<()> {
        for left in (0..times).rev() {
            sleep(self.random.between(Duration::ZERO, Duration::from_secs(4))).await;
            let victim = usize::try_from(self.random.below(self.samplers.len() as u64))?;
            self.samplers[victim].kill()?;
            self.samplers[victim].run().await?;
            if left % 5 == 0 {
                self.check_accounting("kills").await?;
            }
        }
        Ok(())
    }

    async fn build_backlog(&mut self, broker: &Broker, long: Duration) -> anyhow::Result<()> {
        // What samplers have dropped lately is found only through them.
        let (mut unread, client) = (
            KafkaBacklog::from_committed_offsets(&broker.address())?,
            self.gateway.client(),
        );
        let dropped = find_span_counts(&client, "work", true).await?;
        self.samplers.iter_mut().try_for_each(Server::kill)?;
        let minutes = u32::try_from(long.as_secs().div_ceil(60))?;
        for _ in 0..minutes {
            sleep(long / minutes).await;
            let sum = self
                .traffic
                .count_with_backlog(&client, &dropped, &mut unread);
            println!("without samplers: {}", sum.await?);
        }
        self.samplers.iter_mut().try_for_each(Server::spawn)?;
        self.check_accounting(&format!("a lag of {long:?}")).await
    }

    async fn check_accounting(&self, after: &str) -> anyhow::Result<()> {
        let client = self.gateway.client();
        let sum = eventually(SOON, || self.traffic.count_outcomes(&client)).await;
        println!("{after}: {}", sum.context(after.to_owned())?);
        Ok(())
    }
}
