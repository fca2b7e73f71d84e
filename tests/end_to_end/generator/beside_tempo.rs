//! Tempo's generator and Takt's count the same corpus into one Prometheus. It runs where `TAKT_TEST_TEMPO` is the path of a Tempo binary.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use takt_testkit::{Client, Prometheus, Sender, eventually, free_ports};

use super::{SOON, Traffic, config, prometheus};
use crate::directory;

/// A part of a series' text, and why its value may be more in Takt: rows of the table in `docs/generator.md`.
const ARGUED: [(&str, &str); 1] = [(
    r#""connection_type": "messaging_system""#,
    "a message with several consumers is a call to each",
)];

/// Killed when it is dropped.
struct Tempo {
    process: Child,
    http: u16,
    otlp: u16,
}

impl Tempo {
    fn start(binary: &Path, dir: &Path, prometheus: &Prometheus) -> anyhow::Result<Self> {
        let [http, grpc, otlp] = free_ports()?;
        let config = format!(
            "server: {{ http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc} }}
distributor: {{ receivers: {{ otlp: {{ protocols: {{ grpc: {{ endpoint: '127.0.0.1:{otlp}' }} }} }} }} }}
storage: {{ trace: {{ backend: local, local: {{ path: blocks }}, wal: {{ path: wal }} }} }}
metrics_generator:
  metrics_ingestion_time_range_slack: 12h
  registry: {{ collection_interval: 1s, external_labels: {{ cluster: tempo }} }}
  processor: {{ service_graphs: {{ wait: 10s, max_items: 1000000 }} }}
  storage: {{ path: generator, remote_write: [{{ url: '{}/api/v1/write' }}] }}
overrides: {{ defaults: {{ metrics_generator: {{ processors: [span-metrics, service-graphs] }} }} }}
usage_report: {{ reporting_enabled: false }}
",
            prometheus.client().base()
        );
        fs::write(dir.join("tempo.yaml"), config)?;
        let process = Command::new(binary)
            .arg("-config.file=tempo.yaml")
            .current_dir(dir)
            .stderr(File::create(dir.join("log"))?)
            .spawn()?;
        Ok(Self {
            process,
            http,
            otlp,
        })
    }
}

impl Drop for Tempo {
    fn drop(&mut self) {
        let _gone = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// The values of one side, by the labels that both should give them.
async fn series(prometheus: &Prometheus, side: &str) -> anyhow::Result<BTreeMap<String, f64>> {
    let query = format!(r#"{{__name__=~"traces_.+", cluster="{side}"}}"#);
    let mut all = BTreeMap::new();
    for (labels, value) in prometheus.query(&query).await? {
        let mut labels: BTreeMap<String, String> = serde_json::from_value(labels)?;
        labels.retain(|name, _| !["cluster", "__metrics_gen_instance"].contains(&&**name));
        *all.entry(format!("{labels:?}")).or_default() += value;
    }
    Ok(all)
}

#[tokio::test(flavor = "multi_thread")]
async fn both_make_the_same_series() -> anyhow::Result<()> {
    let ([there, here], traffic) = ([directory(), directory()], Traffic::new());
    let Some((binary, mut prometheus)) = std::env::var_os("TAKT_TEST_TEMPO").zip(prometheus(&here))
    else {
        println!("NOT RUN: TAKT_TEST_TEMPO is not the path of a Tempo binary");
        return Ok(());
    };
    prometheus.run("").await?;
    let tempo = Tempo::start(Path::new(&binary), there.path(), &prometheus)?;
    let ours = Path::new(env!("CARGO_BIN_EXE_takt"));
    let takt =
        takt_testkit::Server::start(ours, here.path(), &config(&prometheus, "10s", "")).await?;
    let ready = eventually(2 * SOON, || async {
        let client = Client::new(&format!("http://127.0.0.1:{}", tempo.http));
        ensure!(client.get("/ready").await?.status == 200);
        Sender::connect(&format!("http://127.0.0.1:{}", tempo.otlp)).await
    });
    let log = || fs::read_to_string(there.path().join("log")).unwrap_or_default();
    let mut sender = ready.await.with_context(log)?;
    let mut spans = 0;
    for index in 0..traffic.corpus.len() {
        sender.send(traffic.request(index)).await?;
        spans += traffic.send(&takt, [index]).await;
    }
    // Calls without their other half count only after the wait.
    tokio::time::sleep(Duration::from_secs(15)).await;
    let agreed = eventually(2 * SOON, || async {
        let (theirs, ours) = (
            series(&prometheus, "tempo").await?,
            series(&prometheus, "test").await?,
        );
        let calls = ours
            .iter()
            .filter(|(labels, _)| labels.contains("calls_total"));
        ensure!(
            calls.map(|(_, calls)| calls).sum::<f64>() >= spans as f64,
            "not all are counted"
        );
        let (mut argued, mut others) = (Vec::new(), Vec::new());
        for labels in theirs.keys().chain(ours.keys()).collect::<BTreeSet<_>>() {
            let both = (theirs.get(labels), ours.get(labels));
            // Sums of seconds depend on their order.
            if !matches!(both, (Some(one), Some(other)) if (one - other).abs() <= 1e-9 * one.abs())
            {
                let is_more = both.1 > both.0;
                match ARGUED
                    .iter()
                    .find(|(part, _)| is_more && labels.contains(part))
                {
                    Some((_, why)) => argued.push(format!("{labels}: {both:?}: {why}")),
                    None => others.push(format!("{labels}: {both:?}")),
                }
            }
        }
        ensure!(
            others.is_empty(),
            "Tempo and Takt differ:\n{}",
            others.join("\n")
        );
        Ok(format!(
            "{} series, of which these differ:\n{}",
            ours.len(),
            argued.join("\n")
        ))
    });
    println!("{}", agreed.await?);
    Ok(())
}
