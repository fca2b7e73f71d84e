//! What each role costs over a real broker, how soon a span is found, and how fast a backlog is read.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::{
    BlockTotals, Broker, Corpus, Deployment, ReplayOptions, Server, eventually, spans_by_trace,
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::load;
use crate::numbers::format_percentiles;
use crate::target::{OPTIONS, SETTLE_BUDGET};

const NODES: [(&str, &str); 5] = [
    ("control", "control-plane"),
    ("distributor", "distributor"),
    ("live", "live-store"),
    ("builder", "block-builder"),
    ("frontend", "query-frontend"),
];
const PARTITIONS: u32 = 4;
const SENDERS: usize = 16;
const PROBES: usize = 1000;
/// Interval between latency probes. With requests of 250 kB, this gives about 10 MB/s.
const PROBE_EVERY: Duration = Duration::from_millis(25);
/// Memory limit of each process.
const MAX_MEMORY: &str = "1GiB";
/// The time that the spans of the backlog are spread over.
const HOUR: Duration = Duration::from_secs(3600);

/// The long-running processes of the benchmark, and the totals sent to them.
struct RoleBench<'a> {
    deployment: Deployment,
    corpus: &'a Corpus,
    all: [Server; NODES.len()],
    spans: usize,
    bytes: usize,
    table: String,
}

/// Runs the benchmark and returns a Markdown table.
pub(crate) async fn run(
    takt: &Path,
    jars: &Path,
    corpus: &Corpus,
    spans: usize,
) -> anyhow::Result<String> {
    let dir = TempDir::new()?;
    let brokers = Broker::start(jars, dir.path(), 1, "").await?;
    let more = format!("  max_memory: {MAX_MEMORY}\n{OPTIONS}compaction: {{ cycle: 2s }}\n");
    let mut deployment = Deployment::new(takt, dir.path(), &brokers, &more)?;
    deployment.ingest = ", max_block_age: 20s".to_owned();
    let all = deployment.start(Some(PARTITIONS), NODES).await?;
    Deployment::wait_for_ring(&all[1], PARTITIONS as usize, 1).await?;
    let mut bench = RoleBench {
        deployment,
        corpus,
        all,
        spans: 0,
        bytes: 0,
        table: String::from("| | |\n|---|---|\n"),
    };
    bench.run_ctl("tenant create single-tenant")?;
    Box::pin(bench.measure_write(spans)).await?;
    Box::pin(bench.measure_read()).await?;
    Box::pin(bench.measure_compaction()).await?;
    Box::pin(bench.measure_visibility()).await?;
    Box::pin(bench.measure_catch_up(10 * spans)).await?;
    Box::pin(bench.measure_sampling(2 * spans)).await?;
    Ok(bench.table)
}

#[expect(clippy::cast_precision_loss, reason = "shown with a few digits")]
impl RoleBench<'_> {
    /// Measures the CPU time of each role on the write path, including the metrics generator.
    async fn measure_write(&mut self, spans: usize) -> anyhow::Result<()> {
        let generator = self.start_role("metrics-generator").await?;
        self.run_ctl(
            "overrides change --defaults --set=metrics_generator.processors=span-metrics,service-graphs \
             --set=metrics_generator.ingestion_time_range_slack=12h",
        )?;
        // Warms up first, because new memory and the broker's first run of its code are slow.
        self.send(spans, Duration::ZERO).await?;
        self.wait_until_stored().await?;
        let counted = "tempo_metrics_generator_spans_received_total";
        let counted_before = generator.metric(counted).await?;
        let before = cpu_seconds(self.all[..4].iter().chain([&generator]))?;
        let sent = self.send(2 * spans, Duration::ZERO).await?;
        self.wait_until_stored().await?;
        wait_for_metric(&generator, counted, counted_before + sent.spans as u64).await?;
        let after = cpu_seconds(self.all[..4].iter().chain([&generator]))?;
        let roles = NODES[..4].iter().map(|(_, role)| *role);
        for ((role, before), after) in roles.chain(["metrics-generator"]).zip(before).zip(after) {
            self.add_cost_row(role, "", after - before, sent.bytes)?;
        }
        self.run_ctl("overrides change --defaults --clear=metrics_generator.processors")
    }

    /// Measures the CPU time of a first query over all stored spans.
    async fn measure_read(&mut self) -> anyhow::Result<()> {
        let querier = self.start_role("querier").await?;
        // Gives the frontend time to discover the querier.
        sleep(Duration::from_secs(3)).await;
        let before = cpu_seconds([&self.all[4], &querier])?;
        self.check_span_count().await?;
        let after = cpu_seconds([&self.all[4], &querier])?;
        let opened = querier.metric("takt_store_blocks_opened_total").await?;
        ensure!(opened > 0, "the querier was not asked");
        for (at, role) in ["query-frontend", "querier"].into_iter().enumerate() {
            let seconds = after[at] - before[at];
            self.add_cost_row(role, ", to count it once", seconds, self.bytes)?;
        }
        Ok(())
    }

    /// Measures the CPU time of the scheduler and the worker, from their start until all jobs are done.
    async fn measure_compaction(&mut self) -> anyhow::Result<()> {
        // These few blocks are merged only once their time window has ended.
        self.run_ctl("overrides change --defaults --set=compaction.compaction_window=1m")?;

        let roles = ["backend-scheduler", "backend-worker"];
        let mut both = [
            self.start_role(roles[0]).await?,
            self.start_role(roles[1]).await?,
        ];
        let merged = eventually(SETTLE_BUDGET, || async {
            sleep(Duration::from_secs(3)).await;
            let jobs = self.all[0]
                .ctl()
                .args(["job", "list", "-o=json"])
                .output()?;
            let jobs = String::from_utf8(jobs.stdout)?;
            let done = jobs.matches("JOB_STATE_DONE").count();
            ensure!(
                done > 0 && done == jobs.matches("JOB_STATE_").count(),
                "{jobs}"
            );

            let merged = both[1].metric("takt_compact_spans_total").await?;
            ensure!(merged > 0, "no blocks were merged");
            Ok(usize::try_from(merged)?)
        })
        .await?;

        // Not every block is due for compaction, so only the merged spans count.
        let bytes = self.bytes / self.spans * merged;
        for (role, server) in roles.into_iter().zip(&mut both) {
            self.add_cost_row(role, ", to merge it", server.usage()?.cpu_seconds, bytes)?;
            server.stop().await?;
        }
        Ok(())
    }

    async fn measure_visibility(&mut self) -> anyhow::Result<()> {
        let (acknowledged, found) =
            probe_latencies(&self.all[1], &self.all[4], self.corpus).await?;
        let requests = (0..PROBES).map(|it| it % self.corpus.len());
        self.spans += requests
            .map(|it| self.corpus.request_span_count(it))
            .sum::<usize>();
        self.add_row(
            "acknowledged within, median / p99",
            &format_percentiles(&acknowledged),
        )?;
        self.add_row(
            "from then until found by trace id, median / p99",
            &format_percentiles(&found),
        )
    }

    /// Measures how fast a restarted live store and block builder read a backlog of `spans` spans that covers an hour.
    async fn measure_catch_up(&mut self, spans: usize) -> anyhow::Result<()> {
        self.all[3].stop().await?;
        self.all[2].stop().await?;
        let rounds = u32::try_from(spans.div_ceil(self.corpus.span_count()))?;
        let bytes = self.send(spans, HOUR / rounds).await?.bytes as f64;
        let began = Instant::now();
        let [_, _, live, builder, frontend] = &mut self.all;
        builder.spawn()?;
        live.spawn()?;
        let partial = wait_for_complete_result(frontend).await?;
        let took = began.elapsed();
        let [live, builder] =
            [live.usage()?, builder.usage()?].map(|it| it.peak_resident_bytes / 1_000_000);
        ensure!(partial > 0, "no answer was partial");
        self.check_span_count().await?;
        self.add_row(
            &format!(
                "an hour of {:.1} MB/s in Kafka, until answers are whole; {partial} were partial",
                bytes / HOUR.as_secs_f64() / 1e6
            ),
            &format!(
                "{took:.1?}: {:.0} MB/s, {:.0} × real time",
                bytes / took.as_secs_f64() / 1e6,
                HOUR.div_duration_f64(took)
            ),
        )?;
        self.add_row(
            &format!("peak memory meanwhile, live store / block builder, of {MAX_MEMORY} each"),
            &format!("{live} / {builder} MB"),
        )
    }

    /// Measures the sampler's CPU time. It keeps errors and 10 % of the rest, and stores the dropped traces in blocks.
    async fn measure_sampling(&mut self, spans: usize) -> anyhow::Result<()> {
        let mut sampler = self.start_role("sampler").await?;
        for rule in [
            "errors --rule={\"status_code\":{\"status_codes\":[\"ERROR\"]}}",
            "rest --rule={\"probabilistic\":{\"share\":\"10%\"}}",
        ] {
            self.run_ctl(&format!("policy create single-tenant --name={rule}"))?;
        }
        // Requests are rejected until the sampler's input topic has been created.
        let request = self.corpus.request(0, ReplayOptions::default());
        let received = "takt_sampler_spans_received_total";
        eventually(SETTLE_BUDGET, || async {
            self.all[1].sender().await?.send(request.clone()).await?;
            sleep(Duration::from_secs(1)).await;
            ensure!(sampler.metric(received).await? > 0, "nothing is sampled");
            Ok(())
        })
        .await?;
        let (earlier, before) = (sampler.metric(received).await?, sampler.usage()?);
        let sent = self.send(spans, Duration::ZERO).await?;
        wait_for_metric(&sampler, received, earlier + sent.spans as u64).await?;
        eventually(SETTLE_BUDGET, || async {
            for waiting in ["takt_sampler_spans_waiting", "takt_live_spans"] {
                ensure!(sampler.metric(waiting).await? == 0, "{waiting} is not 0");
            }
            Ok(())
        })
        .await?;
        let seconds = sampler.usage()?.cpu_seconds - before.cpu_seconds;
        sampler.stop().await?;
        self.add_cost_row(
            "sampler",
            ", with blocks of what it drops",
            seconds,
            sent.bytes,
        )
    }

    async fn start_role(&self, role: &str) -> anyhow::Result<Server> {
        let mut server = self.deployment.spawn(&role.replace('-', ""), role)?;
        server.wait_until_ready().await?;
        Ok(server)
    }

    fn run_ctl(&self, words: &str) -> anyhow::Result<()> {
        self.all[0].run_ctl(&words.split_whitespace().collect::<Vec<_>>())
    }

    async fn send(&mut self, spans: usize, apart: Duration) -> anyhow::Result<load::SendStats> {
        let (otlp, spans) = ([self.all[1].otlp_grpc()], self.spans..self.spans + spans);
        let sent = load::send(&otlp, self.corpus, spans, SENDERS, apart).await?;
        self.spans += sent.spans;
        self.bytes += sent.bytes;
        Ok(sent)
    }

    async fn wait_until_stored(&self) -> anyhow::Result<()> {
        eventually(SETTLE_BUDGET, || async {
            let (stored, sent) = (
                BlockTotals::from_dir(&self.deployment.blocks_dir())?.spans,
                self.spans,
            );
            ensure!(stored == sent, "{stored} of {sent} spans are in blocks");
            Ok(())
        })
        .await
    }

    async fn check_span_count(&self) -> anyhow::Result<()> {
        let now = load::now()?.as_secs();
        let (start, end) = ((now - 7200).to_string(), (now + 60).to_string());
        let question = [
            ("q", "{ } | count_over_time()"),
            ("start", &start),
            ("end", &end),
        ];
        let client = self.all[4].client();
        let answer = client.get_with("/api/metrics/query", &question).await?;
        let found = answer.json()?["series"][0]["value"].as_f64();
        let spans = self.spans;
        ensure!(
            found == Some(spans as f64),
            "of {spans} spans: {}",
            answer.text()
        );
        Ok(())
    }

    fn add_cost_row(
        &mut self,
        role: &str,
        of: &str,
        seconds: f64,
        bytes: usize,
    ) -> anyhow::Result<()> {
        self.add_row(
            &format!("`{role}`, processor seconds per GB of OTLP{of}"),
            &format!("{:.2}", seconds / (bytes as f64 / 1e9)),
        )
    }

    fn add_row(&mut self, what: &str, figure: &str) -> anyhow::Result<()> {
        Ok(writeln!(self.table, "| {what} | {figure} |")?)
    }
}

fn cpu_seconds<'a>(servers: impl IntoIterator<Item = &'a Server>) -> anyhow::Result<Vec<f64>> {
    let seconds = |server: &Server| Ok(server.usage()?.cpu_seconds);
    servers.into_iter().map(seconds).collect()
}

async fn wait_for_metric(server: &Server, metric: &str, min: u64) -> anyhow::Result<()> {
    eventually(SETTLE_BUDGET, || async {
        let now = server.metric(metric).await?;
        ensure!(now >= min, "{metric} is {now} of {min}");
        Ok(())
    })
    .await
}

/// Returns the acknowledgement latencies of requests, and the times from then until a lookup returned their spans of
/// one trace.
async fn probe_latencies(
    distributor: &Server,
    frontend: &Server,
    corpus: &Corpus,
) -> anyhow::Result<(Vec<Duration>, Vec<Duration>)> {
    let (mut sender, client) = (distributor.sender().await?, frontend.client());
    let (mut acknowledged, mut found) = (Vec::new(), Vec::new());
    for probe in 0..PROBES {
        let replay = ReplayOptions {
            salt: u64::MAX - probe as u64,
            shift: load::shift_to_now(corpus.newest_timestamp())?,
        };
        let request = corpus.request(probe % corpus.len(), replay);
        let Some((trace, spans)) = spans_by_trace(&request)?.pop_last() else {
            continue;
        };
        let began = Instant::now();
        sender.send(request).await?;
        acknowledged.push(began.elapsed());
        let since = Instant::now();
        while !client
            .span_ids(&trace)
            .await
            .is_ok_and(|ids| ids.len() == spans)
        {
            ensure!(
                since.elapsed() < SETTLE_BUDGET,
                "trace {trace} is not found"
            );
        }
        found.push(since.elapsed());
        sleep(PROBE_EVERY.saturating_sub(began.elapsed())).await;
    }
    Ok((acknowledged, found))
}

/// Polls until a result is complete, and returns the number of attempts that failed before.
async fn wait_for_complete_result(frontend: &Server) -> anyhow::Result<usize> {
    for partial in 0..3600 {
        let answer = frontend.client().get("/api/traces/1").await?;
        if answer.status == 404 && answer.partial.is_none() {
            return Ok(partial);
        }
        sleep(Duration::from_millis(250)).await;
    }
    anyhow::bail!("answers stay partial")
}
