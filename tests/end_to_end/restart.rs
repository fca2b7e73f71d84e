//! Tests that acknowledged spans survive a kill and a graceful stop, and end up in a block.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use takt_testkit::{BlockTotals, Corpus, ReplayOptions, Server, Signal, Work, spans_by_trace};

use super::{AT_ONCE, LIVE, UNBOUNDED, directory, send, shop_requests, start};

const REQUESTS: usize = 2;

#[tokio::test]
async fn acknowledged_spans_survive_a_kill_and_a_stop() {
    let dir = directory();
    let corpus = shop_requests(REQUESTS);
    let mut server = start(&dir, LIVE).await;
    send(&server, &corpus, 0..REQUESTS).await;
    // A server without a terminal survives SIGHUP.
    server.signal(Signal::Hangup).unwrap();
    server.settle().await.unwrap();
    assert_traces_are_complete(&server, &corpus, "before the kill").await;

    server.kill().unwrap();
    server.run().await.unwrap();
    assert_traces_are_complete(&server, &corpus, "after the kill").await;

    let config = format!("{UNBOUNDED}{AT_ONCE}");
    server.restart(&config).await.unwrap();
    server.settle_for(Work::Blocks).await.unwrap();
    let stored = BlockTotals::from_dir(&server.data_path("blocks")).unwrap();
    assert_eq!(stored.spans, corpus.span_count(), "nothing is stored twice");
    assert_traces_are_complete(&server, &corpus, "in blocks").await;
}

#[tokio::test]
async fn spans_that_are_sent_twice_are_returned_once() {
    let dir = directory();
    let corpus = shop_requests(REQUESTS);
    let mut server = start(&dir, LIVE).await;
    send(&server, &corpus, 0..REQUESTS).await;
    // A graceful stop writes the spans to a block.
    server.restart(&format!("{UNBOUNDED}{LIVE}")).await.unwrap();
    let stored = BlockTotals::from_dir(&server.data_path("blocks")).unwrap();
    assert_eq!(stored.spans, corpus.span_count());

    send(&server, &corpus, 0..REQUESTS).await;
    server.settle().await.unwrap();
    assert_traces_are_complete(&server, &corpus, "with a stored and a live copy").await;
}

/// Returns the number of spans of each trace in the corpus.
fn span_counts(corpus: &Corpus) -> BTreeMap<String, usize> {
    let mut traces = BTreeMap::new();
    for index in 0..corpus.len() {
        let request = corpus.request(index, ReplayOptions::default());
        for (trace, spans) in spans_by_trace(&request).expect("the corpus is OTLP") {
            *traces.entry(trace).or_default() += spans;
        }
    }
    traces
}

async fn assert_traces_are_complete(server: &Server, corpus: &Corpus, when: &str) {
    let client = server.client();
    for (trace, spans) in &span_counts(corpus) {
        let found = client
            .span_ids(trace)
            .await
            .expect("a trace can be asked for");
        assert_eq!(found.len(), *spans, "trace {trace} {when}");
    }
}

#[tokio::test]
async fn an_open_watch_does_not_delay_a_stop() {
    stop_during_watch("resource").await;
}

/// Every tab of the console watches the status.
#[tokio::test]
async fn an_open_console_does_not_delay_a_stop() {
    stop_during_watch("status").await;
}

async fn stop_during_watch(service: &str) {
    let dir = directory();
    let mut server = start(&dir, LIVE).await;
    let watching = server
        .ctl()
        .args([service, "watch", "-o", "json"])
        .stdout(Stdio::piped())
        .spawn();
    let mut watching = watching.expect("the binary runs");
    let told = watching.stdout.take().expect("it is piped");
    let mut first = String::new();
    BufReader::new(told)
        .read_line(&mut first)
        .expect("the watch begins");
    server.stop().await.expect("it ends");
    let log = server.log();
    assert!(
        !log.contains("shutdown exceeded `server.drain_budget`"),
        "{log}"
    );
    watching.kill().expect("it was there");
    watching.wait().expect("it was there");
}
