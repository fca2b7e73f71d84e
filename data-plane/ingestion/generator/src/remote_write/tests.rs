//! Tests the remote write queue on a real disk, with a receiver on loopback that rejects selected tenants.

use std::future::IntoFuture as _;

use anyhow::ensure;
use axum::body::Bytes;
use axum::extract::State;
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use prost::Message as _;
use reqwest::Url;
use takt_follower::View;
use takt_journal::{JournalEngine as _, LocalJournals, NewRecord, Topic};
use takt_model::{Limits, OverridesPatch, UnixNano};
use takt_testkit::eventually;

use super::*;
use crate::collection::SeriesSnapshot;
use crate::series::{LabelSetSeries, MetricPoint};

/// The fields of `io.prometheus.write.v2.Request` that the tests read, numbered as in the specification.
#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(string, repeated, tag = "4")]
    symbols: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    timeseries: Vec<TimeSeries>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TimeSeries {
    #[prost(uint32, repeated, tag = "1")]
    labels_refs: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Sample {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    timestamp: i64,
}

#[derive(Default)]
struct Receiver {
    /// The status to respond with, by tenant. Requests of all other tenants are accepted.
    answers: BTreeMap<&'static str, StatusCode>,
    taken: Vec<(String, Request)>,
    last_headers: HeaderMap,
}

struct World {
    dir: tempfile::TempDir,
    receiver: Arc<Mutex<Receiver>>,
    url: Url,
    view: ViewHandle,
    metrics: Metrics,
}

async fn receive(
    State(receiver): State<Arc<Mutex<Receiver>>>,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, HeaderMap) {
    let (tenant, mut receiver) = (headers["x-scope-orgid"].to_str().unwrap(), receiver.lock());
    if let Some(status) = receiver.answers.get(tenant) {
        return (*status, HeaderMap::new());
    }
    let request = Request::decode(&*snap::raw::Decoder::new().decompress_vec(&body).unwrap());
    receiver.taken.push((tenant.to_owned(), request.unwrap()));
    receiver.last_headers = headers;
    let written = HeaderName::from_static("x-prometheus-remote-write-samples-written");
    (
        StatusCode::NO_CONTENT,
        HeaderMap::from_iter([(written, 2.into())]),
    )
}

impl World {
    async fn new(answers: &[(&'static str, u16)]) -> Self {
        let _installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let answers = answers
            .iter()
            .map(|(tenant, it)| (*tenant, StatusCode::from_u16(*it).unwrap()));
        let receiver = Arc::new(Mutex::new(Receiver {
            answers: answers.collect(),
            ..Receiver::default()
        }));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap())
            .parse()
            .unwrap();
        let router = axum::Router::new()
            .fallback(receive)
            .with_state(Arc::clone(&receiver));
        Tasks::default().spawn("receiver", axum::serve(listener, router).into_future());
        Self {
            dir: tempfile::tempdir().unwrap(),
            receiver,
            url,
            view: ViewHandle::default(),
            metrics: Metrics::default(),
        }
    }

    /// Simulates one run of a process. Queues a sample for each pair of tenant and time in `samples`, and runs the
    /// queue until each outcome in `until` has been counted at least the given number of times.
    async fn run(&self, samples: &[(&str, u64)], max_bytes: usize, until: &[(&'static str, u64)]) {
        let logs = LocalJournals::new(
            takt_journal::Settings::in_dir(self.dir.path()),
            takt_journal::Metrics::default(),
        );
        let taken = logs.open(Topic::SAMPLES).await.unwrap();
        for (tenant, at) in samples {
            let points = vec![MetricPoint {
                value: 7.0,
                is_new: true,
                ..MetricPoint::default()
            }];
            let entities = vec![LabelSetSeries {
                labels: "z\x001\0".to_owned(),
                points,
            }];
            let piece = SeriesSnapshot {
                at: *at,
                zero_at: 1,
                common_labels: "A\x001\0".to_owned(),
                entities,
                ..SeriesSnapshot::default()
            };
            let body = zstd::encode_all(&*piece.encode_to_vec(), 1).unwrap().into();
            taken
                .appender
                .append_all(vec![NewRecord::new(
                    &TenantId::new(tenant).unwrap(),
                    UnixNano(0),
                    body,
                )])
                .await
                .unwrap();
        }
        let endpoint = Endpoint {
            name: "e".to_owned(),
            url: self.url.clone().into(),
            version: Version::Two,
            authorization: Some(HeaderValue::from_static("Bearer of-all")),
            tenant_authorization: [("b".to_owned(), HeaderValue::from_static("Bearer of-b"))]
                .into(),
            timeout: Duration::from_secs(20),
        };
        let (_, client) = watch::channel(client_builder(endpoint.timeout).build().unwrap());
        let queue = Queue::new(
            taken,
            vec![(endpoint, client)],
            max_bytes,
            &self.view,
            &SendGate::default(),
            self.metrics.clone(),
        );
        let tasks = Tasks::default();
        tasks.spawn("queue", queue.run(tasks.clone()));
        let reached = eventually(Duration::from_secs(30), || async {
            for (outcome, least) in until {
                let labels = metrics::OutcomeLabels {
                    endpoint: "e".to_owned(),
                    outcome,
                };
                ensure!(
                    self.metrics.requests.get_or_create(&labels).get() >= *least,
                    "{outcome}"
                );
            }
            Ok(())
        });
        reached.await.unwrap();
        tasks.stop();
        assert_eq!(tasks.drain(Duration::from_secs(20)).await, [""; 0]);
    }

    /// Returns the tenant and sample timestamp of each request that the receiver has accepted since the last call.
    fn times(&self) -> Vec<String> {
        let mut taken = std::mem::take(&mut self.receiver.lock().taken);
        taken.sort_by_key(|(tenant, _)| tenant.clone());
        let time = |(tenant, it): (String, Request)| {
            format!("{tenant}{}", it.timeseries[0].samples[1].timestamp)
        };
        taken.into_iter().map(time).collect()
    }
}

#[tokio::test]
async fn a_tenant_that_is_refused_holds_up_no_other_and_goes_on_after_a_restart() {
    // A 204 without the samples-written header comes from a version 1.0 receiver that has stored nothing.
    let world = World::new(&[("a", 429), ("c", 400), ("d", 204), ("e", 404)]).await;
    let samples = [
        ("a", 2),
        ("b", 2),
        ("c", 2),
        ("d", 2),
        ("e", 2),
        ("a", 3),
        ("b", 3),
    ];
    world
        .run(
            &samples,
            1 << 20,
            &[("delivered", 2), ("refused", 1), ("retried", 3)],
        )
        .await;
    let Request {
        symbols,
        timeseries,
    } = world.receiver.lock().taken[0].1.clone();
    let labels: Vec<_> = timeseries[0]
        .labels_refs
        .iter()
        .map(|it| &*symbols[*it as usize])
        .collect();
    assert_eq!(
        labels,
        [
            "A",
            "1",
            "__name__",
            "traces_spanmetrics_calls_total",
            "z",
            "1"
        ]
    );
    let samples: Vec<_> = timeseries[0]
        .samples
        .iter()
        .map(|it| (it.value, it.timestamp))
        .collect();
    assert_eq!((&*symbols[0], samples), ("", vec![(0.0, 1), (7.0, 2)]));
    assert_eq!(world.times(), ["b2", "b3"]);
    world.receiver.lock().answers.clear();
    world
        .run(&[("a", 4), ("b", 4)], 1 << 20, &[("delivered", 8)])
        .await;
    assert_eq!(world.times(), ["a2", "a3", "a4", "b4", "d2", "e2"]);
}

#[tokio::test]
async fn a_full_queue_drops_the_oldest() {
    let world = World::new(&[("a", 503)]).await;
    world
        .run(&[("a", 2), ("a", 3), ("a", 4)], 100, &[("dropped", 2)])
        .await;
    world.receiver.lock().answers.clear();
    world.run(&[], 1 << 20, &[("delivered", 1)]).await;
    assert_eq!(world.times(), ["a4"]);
}

#[tokio::test]
async fn headers_of_an_override_replace_the_endpoints_but_not_the_protocols() {
    let world = World::new(&[]).await;
    let seen = || {
        let headers = &world.receiver.lock().last_headers;
        ["authorization", "content-encoding"].map(|name| headers[name].clone())
    };
    world.run(&[("a", 2)], 1 << 20, &[("delivered", 1)]).await;
    assert_eq!(seen(), ["Bearer of-all", "snappy"]);
    world.run(&[("b", 2)], 1 << 20, &[("delivered", 2)]).await;
    assert_eq!(seen(), ["Bearer of-b", "snappy"]);
    let mut patch = OverridesPatch::default();
    let headers = r#"{ "Authorization": "Bearer own", "Content-Encoding": "gzip" }"#;
    patch
        .set("metrics_generator.remote_write_headers", headers)
        .unwrap();
    world.view.publish(View {
        defaults: patch.apply_to(&Limits::default()).into(),
        ..View::default()
    });
    world.run(&[("a", 3)], 1 << 20, &[("delivered", 3)]).await;
    assert_eq!(seen(), ["Bearer own", "snappy"]);
}

#[tokio::test]
async fn an_hour_of_collections_waits_for_its_receiver_and_comes_in_order() {
    let world = World::new(&[("a", 503)]).await;
    let hour: Vec<_> = (1..=240).map(|it| ("a", it * 15_000)).collect();
    world.run(&hour, 1 << 20, &[("retried", 1)]).await;
    world.receiver.lock().answers.clear();
    world.run(&[], 1 << 20, &[("delivered", 240)]).await;
    let expected: Vec<_> = hour.iter().map(|(_, at)| format!("a{at}")).collect();
    assert_eq!(world.times(), expected);
}
