//! How long a server takes to say what became of a trace.

use std::path::Path;
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use takt_model::TraceId;
use takt_testkit::{Corpus, Replay, Server};
use tokio::time::{Instant, sleep};

use crate::decoded;

/// Dropped traces have a block every 150 seconds, 576 a day; here that is every half second.
const ROUNDS: u64 = 576;
const PAUSE: Duration = Duration::from_millis(500);
const CONFIG: &str = "ingest: { decision_wait: 1s, max_block_age: 100ms, trace_idle: 50ms }
compaction: { enabled: false }
overrides: { defaults: { ingestion: { rate_limit_bytes: 1GB, burst_size_bytes: 1GB, max_traces_per_user: 0 } } }
";
const ASKED: usize = 2000;

/// Prints what it measures after a restart, when nothing is cached, and returns the 99th percentile. One id in ten was never sent.
pub(crate) async fn explain(takt: &Path, corpus: &Corpus) -> Duration {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Server::start(takt, dir.path(), CONFIG).await.unwrap();
    for command in [
        "tenant create single-tenant",
        "policy apply-recommendation single-tenant --recommendation start-2000ms",
    ] {
        server
            .tell(&command.split(' ').collect::<Vec<_>>())
            .unwrap();
    }
    let (mut sender, mut ids) = (server.sender().await.unwrap(), Vec::new());
    for salt in 1..=ROUNDS {
        for request in
            (0..corpus.len() / 4).map(|index| corpus.request(index, Replay { salt, shift: 0 }))
        {
            ids.extend(decoded(&request).traces.id);
            sender.send(request).await.unwrap();
        }
        sleep(PAUSE).await;
    }
    sleep(10 * PAUSE).await;
    server.stop().await.unwrap();
    server.run().await.unwrap();
    ids.sort_unstable();
    ids.dedup();
    ids.shuffle(&mut StdRng::seed_from_u64(1));
    let (client, mut times) = (server.client(), Vec::new());
    for (at, id) in ids[..ASKED].iter().enumerate() {
        let was_sent = at % 10 > 0;
        let id = if was_sent {
            *id
        } else {
            TraceId(id.0.map(|byte| !byte))
        };
        let began = Instant::now();
        let told = client
            .get(&format!("/api/sampling/explain/{id}"))
            .await
            .unwrap()
            .json()
            .unwrap();
        times.push(began.elapsed());
        assert_eq!(told["trace"].is_object(), was_sent, "{told}");
    }
    times.sort_unstable();
    let [median, high, worst] = [ASKED / 2, ASKED * 99 / 100, ASKED - 1].map(|at| times[at]);
    let blocks = std::fs::read_dir(server.data("blocks/@dropped/single-tenant"))
        .unwrap()
        .count();
    println!(
        "\nexplain among {} traces, the dropped ones in about {blocks} blocks: median {median:.1?}, 99 % within {high:.1?}, all within {worst:.1?}",
        ids.len()
    );
    high
}
