//! Tests Takt together with a real Tempo. The project includes no Tempo, so only `make tempo-test TEMPO=BINARY` runs
//! these tests.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::slice;

use anyhow::{Context as _, anyhow, ensure};
use takt_testkit::{
    Broker, Client, Corpus, Deployment, ReplayOptions, Sender, TIMEOUT, Work, eventually,
    free_ports, spans_by_trace, v1,
};

use super::cluster::complete_count;
use super::terminal::takt_block;
use super::{AT_ONCE, UNBOUNDED, binary, directory, send, shop_requests, start};

/// A Tempo process, which is killed when this value is dropped.
pub(super) struct Tempo {
    process: Child,
    dir: PathBuf,
    http: u16,
    otlp: u16,
}

impl Tempo {
    /// Starts Tempo and waits until it is ready. It keeps its own files in `dir` and its blocks in `blocks`. `more` has
    /// extra configuration sections.
    pub(super) async fn start(dir: &Path, blocks: &Path, more: &str) -> anyhow::Result<Self> {
        let binary = std::env::var_os("TAKT_TEST_TEMPO").context("no TEMPO is given")?;
        let ([http, grpc, otlp], blocks) = (free_ports()?, blocks.display());
        let config = format!(
            "server: {{ http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc} }}
distributor: {{ receivers: {{ otlp: {{ protocols: {{ grpc: {{ endpoint: '127.0.0.1:{otlp}' }} }} }} }} }}
storage: {{ trace: {{ backend: local, local: {{ path: '{blocks}' }}, wal: {{ path: wal }}, blocklist_poll: 2s }} }}
live_store: {{ ring: {{ instance_id: live-store-0, instance_addr: 127.0.0.1 }}, wal: {{ path: live }}, shutdown_marker_dir: marker }}
backend_scheduler: {{ local_work_path: scheduler }}
usage_report: {{ reporting_enabled: false }}
{more}"
        );
        fs::create_dir_all(dir)?;
        fs::write(dir.join("tempo.yaml"), config)?;
        let process = Command::new(binary)
            .arg("-config.file=tempo.yaml")
            .current_dir(dir)
            .stderr(File::create(dir.join("log"))?)
            .spawn()?;
        let mut tempo = Self {
            process,
            dir: dir.to_owned(),
            http,
            otlp,
        };
        let client = tempo.client();
        let ready = eventually(TIMEOUT, || async {
            ensure!(client.get("/ready").await?.status == 200);
            Ok(())
        });
        let ended = eventually(2 * TIMEOUT, || {
            let status = tempo.process.try_wait();
            async { status?.context("it runs") }
        });
        let started = tokio::select! {
            ready = ready => ready,
            status = ended => Err(anyhow!("Tempo has ended: {status:?}")),
        };
        started.with_context(|| tempo.log())?;
        Ok(tempo)
    }

    fn client(&self) -> Client {
        Client::new(&format!("http://127.0.0.1:{}", self.http))
    }

    /// Sends a request and retries until Tempo accepts it, because Tempo's distributor is ready
    /// before any partition is.
    pub(super) async fn send(&self, request: bytes::Bytes) -> anyhow::Result<()> {
        let sent = eventually(TIMEOUT, || async {
            let mut sender = Sender::connect(&format!("http://127.0.0.1:{}", self.otlp)).await?;
            Ok(sender.send(request.clone()).await?)
        });
        sent.await.map(drop).with_context(|| self.log())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }
}

impl Drop for Tempo {
    fn drop(&mut self) {
        let _gone = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make tempo-test"]
async fn takt_and_tempo_read_each_others_kafka_records() -> anyhow::Result<()> {
    let (dir, corpus) = (directory(), shop_requests(10));
    let broker = Broker::for_test(dir.path(), "").await?;
    let brokers = slice::from_ref(&broker);
    let mut deployment = Deployment::new(binary(), dir.path(), brokers, UNBOUNDED)?;
    deployment.kafka = ", topic: tempo, tempo_records: true".to_owned();
    let [takt] = deployment.start(Some(1), [("takt", "all")]).await?;

    let (blocks, gossip) = (dir.path().join("of-tempo"), free_ports::<3>()?);
    let mut tempos = Vec::new();
    for (target, port) in ["live-store", "block-builder", "distributor"]
        .iter()
        .zip(gossip)
    {
        // Without `advertise_port`, Tempo advertises port 7946 whatever `bind_port` is, and no gossip arrives.
        let more = format!(
            "target: {target}
ingest: {{ kafka: {{ address: '{}', topic: tempo, auto_create_topic_enabled: false }} }}
memberlist: {{ node_name: {target}, bind_addr: [127.0.0.1], bind_port: {port}, advertise_addr: 127.0.0.1, advertise_port: {port}, join_members: ['127.0.0.1:{}'] }}
block_builder: {{ instance_id: block-builder-0, partitions_per_instance: 1, consume_cycle_duration: 5s, wal: {{ path: scratch }} }}\n",
            broker.address(),
            gossip[0],
        );
        tempos.push(Tempo::start(&dir.path().join(target), &blocks, &more).await?);
    }
    // Alternate the requests between Tempo and Takt, so that some traces have a part from each.
    for index in (0..corpus.len()).step_by(2) {
        let request = corpus.request(index, ReplayOptions::default());
        tempos[2].send(request).await?;
    }
    send(&takt, &corpus, (1..corpus.len()).step_by(2)).await;

    takt.settle().await?;
    assert_eq!(complete_count(&takt, "").await, corpus.span_count() as u64);

    fs::create_dir_all(blocks.join("single-tenant"))?;
    let built = eventually(TIMEOUT, || async {
        let csv = takt_block(&blocks, "export --format csv").map_err(anyhow::Error::msg)?;
        let rows = csv::Reader::from_reader(csv.as_bytes()).into_records();
        let spans = rows.flatten().count();
        ensure!(
            spans == corpus.span_count(),
            "Tempo's blocks have {spans} spans"
        );
        Ok(())
    });
    built.await.with_context(|| tempos[1].log())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make tempo-test"]
async fn tempo_reads_the_blocks_that_takt_writes_in_its_formats() -> anyhow::Result<()> {
    let corpus = shop_requests(10);
    for format in [v1::BlockFormat::Vparquet4, v1::BlockFormat::Vparquet5] {
        let dir = directory();
        let mut takt = start(&dir, AT_ONCE).await;
        let tenant = v1::CreateTenantRequest {
            tenant: "single-tenant".to_owned(),
            block_format: format.into(),
            ..Default::default()
        };
        takt.admin().call(tenant).await?;
        takt.settle().await?;
        send(&takt, &corpus, 0..corpus.len()).await;
        takt.settle_for(Work::Blocks).await?;
        takt.stop().await?;

        // The corpus is older than any usual retention. With compaction, the queries would read
        // blocks that Tempo wrote.
        let keep = "overrides: { defaults: { compaction: { block_retention: 876000h, compaction_disabled: true } } }\n";
        let tempo =
            Tempo::start(&dir.path().join("tempo"), &takt.data_path("blocks"), keep).await?;
        let client = tempo.client();
        let read = eventually(TIMEOUT, || check_corpus(&client, &corpus)).await;
        read.with_context(|| format!("{format:?}: {}", tempo.log()))?;
    }
    Ok(())
}

/// Looks up every tenth trace by id, which uses the bloom filter and the index, and checks all spans with a scan.
async fn check_corpus(client: &Client, corpus: &Corpus) -> anyhow::Result<()> {
    let mut traces = std::collections::BTreeMap::<String, usize>::new();
    for index in 0..corpus.len() {
        for (id, spans) in spans_by_trace(&corpus.request(index, ReplayOptions::default()))? {
            *traces.entry(id).or_default() += spans;
        }
    }
    for (id, spans) in traces.iter().step_by(10) {
        let found = client.span_ids(id).await?.len();
        ensure!(found == *spans, "{found} of {spans} spans of {id}");
    }
    let query = [
        ("q", "{ } | count_over_time()"),
        ("start", "1789999000"),
        ("end", "1790002000"),
    ];
    let response = client.get_with("/api/metrics/query", &query).await?;
    let found = response.json()?["series"][0]["value"].as_f64();
    ensure!(
        found == Some(corpus.span_count() as f64),
        "{}",
        response.text()
    );
    Ok(())
}
