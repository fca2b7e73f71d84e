//! Processes that have not joined their control plane, or have lost contact with it.

use std::net::TcpListener;

use anyhow::ensure;
use serde_json::json;
use takt_testkit::spans::prelude::*;
use takt_testkit::{
    Bucket, Cluster, ControlPlane, ReplayOptions, Server, TIMEOUT, Work, eventually, settle,
    settle_for, spans_by_trace,
};

use super::cluster::{count, finds};
use super::sampling::traffic::is_in_sampled_half;
use super::{UNBOUNDED, binary, directory, send, shop_requests, wait_for_problems};

async fn has_problem(server: &Server, kind: &str) {
    wait_for_problems(server, kind, 1).await;
    let ready = server.client().get("/ready").await.expect("a response");
    assert_eq!(ready.status, 503);
}

async fn rejects_spans_for_now(server: &Server) {
    let mut sender = server.sender().await.expect("OTLP is served");
    let request = encode([service("shop", [span(1, 1)])]);
    let rejected = sender.send(request.into()).await;
    let rejected = rejected.expect_err("there is no view");
    assert_eq!(rejected.code(), tonic::Code::Unavailable);
}

async fn has_open_journal(bucket: &Bucket, node: &str) -> bool {
    let marker = format!("/open/{node}.");
    bucket
        .object_names()
        .await
        .iter()
        .any(|it| it.contains(&marker))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_the_cluster_cannot_reach_keeps_no_journal_open() {
    let (dir, corpus) = (directory(), shop_requests(2));
    let bucket = Bucket::start(0).await.expect("a port is free");
    let cluster = Cluster {
        binary: binary(),
        dir: dir.path(),
        bucket: &bucket,
        fields: ", interval: 20ms",
        storage: "",
        more: UNBOUNDED,
    };
    let [a] = cluster.start(["a"]).await.expect("it starts");
    let [mut former] = cluster.start(["former"]).await.expect("it joins");
    settle(&[&a, &former]).await.unwrap();
    send(&a, &corpus, [0]).await;
    former.stop().await.expect("it drains");

    // Both advertise an address at which no process responds. One has never joined, and the other has a saved view.
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let [new, former] =
        [("new", &listeners[0]), ("former", &listeners[1])].map(|(node, listener)| {
            let port = listener.local_addr().expect("it is bound").port();
            let (mut server, _) = cluster.prepare(node, Some(port)).expect("a configuration");
            server.spawn().expect("it starts");
            server
        });
    has_problem(&new, "no_view").await;
    rejects_spans_for_now(&new).await;
    assert!(!new.log().contains("started a new journal"));

    has_problem(&former, "isolated").await;
    let closed = eventually(TIMEOUT, || async {
        ensure!(!has_open_journal(&bucket, "former").await, "still open");
        Ok(())
    });
    closed.await.expect("its journal is taken over");
    finds(&a, "", corpus.request_span_count(0) as u64).await;
    assert_eq!(
        former.log().matches("started a new journal").count(),
        2,
        "one for each start"
    );

    // The process that has a saved view still accepts spans.
    send(&former, &corpus, [1]).await;
    finds(
        &a,
        "",
        (corpus.request_span_count(0) + corpus.request_span_count(1)) as u64,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_has_lost_its_view_samples_only_when_it_has_one_again() {
    let (dirs, corpus) = ([directory(), directory()], shop_requests(1));
    let mut control = ControlPlane::start(binary(), dirs[0].path())
        .await
        .expect("it starts");
    let admin = control.server.admin();
    admin.create_tenant("single-tenant").await.unwrap();
    let half = json!({ "probabilistic": { "share": 500_000_000 } });
    let created = admin.create_sampling_policy("single-tenant", "half", half);
    created.await.unwrap();
    let config = |wait: &str| {
        let nodes = &control.nodes;
        format!(
            "{UNBOUNDED}control: {{ addresses: {nodes} }}\ningest: {{ decision_wait: {wait} }}\n"
        )
    };
    let mut data = Server::start(binary(), dirs[1].path(), &config("1m"))
        .await
        .expect("it starts");
    let servers = [&control.server, &data];
    settle_for(&servers, Work::Settings).await.unwrap();
    send(&data, &corpus, [0]).await;
    data.kill().expect("it runs");
    data.configure(&config("1s")).expect("a configuration");
    control.server.kill().expect("it runs");
    std::fs::remove_dir_all(data.data_path("control/view")).expect("it had saved a view");

    data.spawn().expect("it starts again");
    let ready = eventually(TIMEOUT, || async { data.client().get("/ready").await });
    assert_eq!(ready.await.unwrap().status, 503);
    rejects_spans_for_now(&data).await;
    let received = data.metric("takt_sampler_spans_received_total").await;
    assert_eq!(received.unwrap(), 0);

    control.server.run().await.expect("it starts again");
    settle(&[&control.server, &data]).await.unwrap();
    let traces = spans_by_trace(&corpus.request(0, ReplayOptions::default())).unwrap();
    let kept = traces.iter().filter(|(id, _)| is_in_sampled_half(id));
    let kept = kept.map(|(_, spans)| *spans as u64).sum();
    let found = count(&data, " with (extrapolate=false)").await.unwrap();
    assert_eq!(found, (kept, None));
}
