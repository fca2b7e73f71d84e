//! Tests the delivery queues against servers on loopback that act as an Alertmanager and a remote write receiver.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderValue, StatusCode};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use takt_lifecycle::{Erasure, Holder as _};
use takt_model::{RuleGroups, SecretUrl, UnixNano};
use takt_test_clock::fast_forward;
use tokio::net::TcpListener;
use tokio::time::Instant;

use super::*;
use crate::alert::Alerts;
use crate::labels::Labels;
use crate::metrics::QueueLabel;
use crate::record::RecordedSample;
use crate::settings::Webhook;

/// A mock server that records its requests. It responds with `answers` in order, and after that with 200.
#[derive(Debug, Clone, Default)]
struct Server {
    seen: Arc<Mutex<Vec<(HeaderMap, String, Bytes)>>>,
    answers: Arc<Mutex<Vec<Answer>>>,
}

/// A response status, and an optional `Retry-After` value.
type Answer = (u16, Option<&'static str>);

impl Server {
    async fn start(&self, tasks: &Tasks) -> SecretUrl {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/base", listener.local_addr().unwrap());
        let router = Router::new().fallback(answer).with_state(self.clone());
        let serve = axum::serve(listener, router).with_graceful_shutdown(tasks.stopped());
        tasks.spawn("server", serve.into_future());
        url.parse().unwrap()
    }
}

async fn answer(State(server): State<Server>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    server
        .seen
        .lock()
        .push((head.headers, head.uri.to_string(), body));
    let mut answers = server.answers.lock();
    if answers.is_empty() {
        return StatusCode::OK.into_response();
    }
    let (status, retry_after) = answers.remove(0);
    let mut response = (StatusCode::from_u16(status).unwrap(), "because").into_response();
    if let Some(seconds) = retry_after {
        let headers = response.headers_mut();
        headers.insert(RETRY_AFTER, HeaderValue::from_static(seconds));
    }
    response
}

struct World {
    server: Server,
    serving: Tasks,
    tasks: Tasks,
    metrics: QueueMetrics,
    problems: Problems,
    queue: SampleQueue,
}

impl World {
    async fn new(answers: &[Answer], retry_for: Duration) -> Self {
        let (server, serving, tasks) = (Server::default(), Tasks::default(), Tasks::default());
        *server.answers.lock() = answers.to_vec();
        let url = server.start(&serving).await;
        let metrics = QueueMetrics::default();
        let endpoint = Endpoint {
            authorization: Some(HeaderValue::from_static("Bearer t")),
            url,
        };
        let settings = Settings {
            request_timeout: PATIENT,
            retry_for,
            queue_capacity: 3,
            remote_write: Some(endpoint),
            ..Settings::default()
        };
        let problems = Problems::default();
        let deliveries =
            Deliveries::spawn(&settings, &metrics, &problems, &SendGate::default(), &tasks)
                .unwrap();
        let queue = deliveries.samples.unwrap();
        Self {
            server,
            serving,
            tasks,
            metrics,
            problems,
            queue,
        }
    }

    /// Stops the worker after its last attempt at the queued items. Returns the number of requests, delivered items,
    /// lost items and retries.
    async fn end(self) -> (usize, u64, u64, u64) {
        self.tasks.stop();
        assert_eq!(self.tasks.drain(Duration::from_secs(20)).await, [""; 0]);
        self.serving.stop();
        let count = |of: &Family<QueueLabel, Counter>| of.get_or_create(&label()).get();
        let metrics = &self.metrics;
        assert_eq!(metrics.waiting.get_or_create(&label()).get(), 0);
        let requests = self.server.seen.lock().len();
        (
            requests,
            count(&metrics.delivered),
            count(&metrics.lost),
            count(&metrics.retries),
        )
    }

    async fn requests(&self, count: usize) {
        wait_while(|| self.server.seen.lock().len() < count).await;
    }
}

/// Waits on a fast clock, so that retry delays take little real time.
async fn wait_while(condition: impl Fn() -> bool) {
    let wait = async {
        while condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    fast_forward(Duration::from_millis(100), wait).await;
}

fn label() -> QueueLabel {
    QueueLabel {
        queue: remote_write::NAME.to_owned(),
    }
}

async fn wait_for_count(counters: &Family<QueueLabel, Counter>, count: u64) {
    wait_while(|| counters.get_or_create(&label()).get() < count).await;
}

fn tenant() -> TenantId {
    TenantId::new("team-1").unwrap()
}

fn points(count: usize) -> Vec<RecordedSample> {
    let point = RecordedSample {
        labels: Labels::default().with("__name__", "r"),
        at: UnixNano::from_secs(1),
        value: 1.0,
    };
    vec![point; count]
}

const PATIENT: Duration = Duration::from_mins(10);

#[tokio::test]
async fn points_arrive_as_remote_write_for_their_tenant() {
    let world = World::new(&[], PATIENT).await;
    world.queue.try_push(&tenant(), points(2)).unwrap();
    world.requests(1).await;
    let (headers, path, body) = world.server.seen.lock()[0].clone();
    for (name, value) in [
        ("content-type", "application/x-protobuf"),
        ("content-encoding", "snappy"),
        ("x-prometheus-remote-write-version", "0.1.0"),
        ("x-scope-orgid", "team-1"),
        ("authorization", "Bearer t"),
    ] {
        assert_eq!(headers[name], value, "{name}");
    }
    assert_eq!(path, "/base");
    let message = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
    assert!(message.windows(8).any(|part| part == b"__name__"));
    assert_eq!(world.end().await, (1, 2, 0, 0));
}

#[tokio::test]
async fn notices_arrive_as_alerts() {
    let (server, tasks) = (Server::default(), Tasks::default());
    let url = server.start(&tasks).await;
    let endpoint = Endpoint {
        url,
        authorization: None,
    };
    let settings = Settings {
        request_timeout: PATIENT,
        retry_for: PATIENT,
        alertmanagers: [("alertmanager".to_owned(), endpoint)].into(),
        ..Settings::default()
    };
    let metrics = QueueMetrics::default();
    let deliveries = Deliveries::spawn(
        &settings,
        &metrics,
        &Problems::default(),
        &SendGate::default(),
        &tasks,
    )
    .unwrap();
    let notice = AlertNotification {
        labels: Labels::default().with("alertname", "A"),
        annotations: BTreeMap::new(),
        starts_at: UnixNano::from_secs(1),
        ends_at: UnixNano::from_secs(2),
        is_resolved: false,
        group: "g".to_owned(),
    };
    deliveries.outboxes[0].push(&tenant(), &[notice]).unwrap();
    wait_while(|| server.seen.lock().is_empty()).await;
    let (headers, path, body) = server.seen.lock()[0].clone();
    assert_eq!(path, "/base/api/v2/alerts");
    assert_eq!(headers["content-type"], "application/json");
    let alerts: serde_json::Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(alerts[0]["labels"]["alertname"], "A");
    assert_eq!(alerts[0]["endsAt"], "1970-01-01T00:00:02.000Z");
    tasks.stop();
    assert_eq!(tasks.drain(PATIENT).await, [""; 0]);
}

#[tokio::test]
async fn what_may_pass_is_tried_again() {
    let world = World::new(&[(503, None), (429, Some("10"))], PATIENT).await;
    let began = Instant::now();
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.requests(3).await;
    assert!(
        began.elapsed() >= Duration::from_secs(10),
        "as `Retry-After` says"
    );
    assert_eq!(world.end().await, (3, 1, 0, 2));
}

#[tokio::test]
async fn a_rate_limited_tenant_does_not_delay_the_samples_of_another() {
    let world = World::new(&[(429, Some("300"))], PATIENT).await;
    let other_tenant = TenantId::new("team-2").unwrap();
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.queue.try_push(&other_tenant, points(1)).unwrap();
    world.requests(2).await;

    assert_eq!(world.server.seen.lock()[1].0["x-scope-orgid"], "team-2");
    assert_eq!(world.end().await, (3, 2, 0, 1));
}

#[tokio::test]
async fn a_refusal_is_final_and_the_next_parcel_goes_on() {
    let world = World::new(&[(400, None)], PATIENT).await;
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.queue.try_push(&tenant(), points(2)).unwrap();
    world.requests(2).await;
    assert_eq!(world.end().await, (2, 2, 1, 0));
}

#[tokio::test]
async fn rejected_samples_are_reported_until_their_rule_is_accepted_again() {
    let world = World::new(&[(400, None)], PATIENT).await;
    world.queue.try_push(&tenant(), points(1)).unwrap();
    wait_for_count(&world.metrics.lost, 1).await;

    let failure = world.queue.rule_failure(&tenant(), "r").unwrap();
    assert_eq!(failure.status, Some(StatusCode::BAD_REQUEST));
    assert_eq!(world.queue.rule_failure(&tenant(), "other"), None);
    assert_eq!(world.problems.local_problems().len(), 1);

    world.queue.try_push(&tenant(), points(1)).unwrap();
    wait_for_count(&world.metrics.delivered, 1).await;
    assert_eq!(world.queue.rule_failure(&tenant(), "r"), None);
    assert_eq!(world.problems.local_problems(), []);
    assert_eq!(world.end().await, (2, 1, 1, 0));
}

#[tokio::test]
async fn after_the_deadline_it_is_given_up() {
    let world = World::new(&[(500, None); 99], Duration::from_secs(5)).await;
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.queue.try_push(&tenant(), points(1)).unwrap();
    wait_for_count(&world.metrics.lost, 2).await;
    let (requests, delivered, lost, _) = world.end().await;
    assert_eq!((delivered, lost), (0, 2));
    assert!(requests >= 4, "the batches are retried: {requests}");
}

#[tokio::test]
async fn a_full_queue_refuses_and_has_room_again() {
    let world = World::new(&[(503, Some("3600"))], PATIENT).await;
    world.queue.try_push(&tenant(), points(2)).unwrap();
    assert_eq!(
        world.queue.try_push(&tenant(), points(2)),
        Err(QueueFull(remote_write::NAME.to_owned()))
    );
    assert_eq!(
        world.queue.try_push(&tenant(), points(4)),
        Err(QueueFull(remote_write::NAME.to_owned()))
    );
    world.queue.try_push(&tenant(), points(1)).unwrap();
    // The endpoint asks for a delay of an hour, but the worker retries for only ten minutes. The first batch is
    // therefore lost, and the second is delivered.
    world.requests(2).await;
    wait_while(|| world.metrics.waiting.get_or_create(&label()).get() > 0).await;
    world.queue.try_push(&tenant(), points(3)).unwrap();
    // The six samples that did not fit are lost too.
    assert_eq!(world.end().await, (3, 4, 2 + 6, 0));
}

#[tokio::test]
async fn what_waits_when_the_process_stops_is_tried_once_more() {
    let world = World::new(&[(503, Some("300")), (200, None), (503, None)], PATIENT).await;
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.queue.try_push(&tenant(), points(1)).unwrap();
    world.queue.try_push(&tenant(), points(1)).unwrap();
    wait_for_count(&world.metrics.retries, 1).await;
    // The first batch is retried, the second is rejected and dropped, and the third is delivered.
    assert_eq!(world.end().await, (4, 2, 1, 1));
}

#[tokio::test]
async fn a_webhook_gets_each_state_of_its_tenants_alerts_until_it_accepts_it() {
    let (server, serving, tasks) = (Server::default(), Tasks::default(), Tasks::default());
    server.answers.lock().push((400, None));
    let url = server.start(&serving).await;
    let receiver = Webhook {
        endpoint: Endpoint {
            url,
            authorization: None,
        },
        tenant: Some(tenant()),
    };
    let settings = Settings {
        request_timeout: PATIENT,
        retry_for: PATIENT,
        webhooks: [("webhook/chat".to_owned(), receiver)].into(),
        ..Settings::default()
    };
    let metrics = QueueMetrics::default();
    let deliveries = Deliveries::spawn(
        &settings,
        &metrics,
        &Problems::default(),
        &SendGate::default(),
        &tasks,
    )
    .unwrap();
    let outbox = &deliveries.outboxes[0];
    let alert = |is_resolved: bool| AlertNotification {
        labels: Labels::default().with("alertname", "A"),
        annotations: [("summary".to_owned(), "It fails.".to_owned())].into(),
        starts_at: UnixNano::from_secs(1),
        ends_at: UnixNano::from_secs(2),
        is_resolved,
        group: "g".to_owned(),
    };
    let other_tenant = TenantId::new("team-2").unwrap();
    outbox.push(&other_tenant, &[alert(false)]).unwrap();
    for is_resolved in [false, false, false, true, true] {
        outbox.push(&tenant(), &[alert(is_resolved)]).unwrap();
    }
    wait_while(|| server.seen.lock().len() < 3).await;
    tasks.stop();
    assert_eq!(tasks.drain(PATIENT).await, [""; 0]);
    serving.stop();

    let seen = server.seen.lock();
    let bodies: Vec<serde_json::Value> = seen
        .iter()
        .map(|(_, _, body)| serde_json::from_slice(body).unwrap())
        .collect();
    let statuses: Vec<_> = bodies
        .iter()
        .map(|body| body["status"].as_str().unwrap())
        .collect();
    assert_eq!(statuses, ["firing", "firing", "resolved"]);
    assert_eq!(seen[0].1, "/base");
    assert_eq!(bodies[1]["commonAnnotations"]["summary"], "It fails.");
    let (firing, resolved) = (&bodies[1]["alerts"][0], &bodies[2]["alerts"][0]);
    assert_eq!(firing["endsAt"], "0001-01-01T00:00:00Z");
    assert_eq!(resolved["endsAt"], "1970-01-01T00:00:02.000Z");
    assert_eq!(firing["fingerprint"], resolved["fingerprint"]);
}

#[tokio::test]
async fn a_rejecting_webhook_shows_in_its_rule_and_as_a_problem_until_it_recovers() {
    let server = Server::default();
    let tasks = Tasks::default();
    *server.answers.lock() = vec![(400, None); 10_000];
    let endpoint = Endpoint {
        url: server.start(&tasks).await,
        authorization: None,
    };
    let receiver = Webhook {
        endpoint,
        tenant: None,
    };
    let settings = Settings {
        request_timeout: PATIENT,
        webhooks: [("webhook/chat".to_owned(), receiver)].into(),
        ..Settings::default()
    };
    let problems = Problems::default();
    let metrics = QueueMetrics::default();
    let deliveries =
        Deliveries::spawn(&settings, &metrics, &problems, &SendGate::default(), &tasks).unwrap();

    let groups = r#"[{"name":"g","rules":[{"alert":"A","expr":"x"},{"alert":"B","expr":"x"}]}]"#;
    let groups: RuleGroups = groups.parse().unwrap();
    let state = RuleState::Alerts(Alerts::default());
    let error = |tenant: TenantId, index: usize| {
        deliveries.rule_error(&(tenant, "g".to_owned()), &groups[0].rules[index], &state)
    };
    let alert = AlertNotification {
        labels: Labels::default().with("alertname", "A"),
        annotations: BTreeMap::new(),
        starts_at: UnixNano::from_secs(1),
        ends_at: UnixNano::from_secs(2),
        is_resolved: false,
        group: "g".to_owned(),
    };
    deliveries.outboxes[0].push(&tenant(), &[alert]).unwrap();
    wait_while(|| problems.local_problems().is_empty()).await;

    // Neither the URL nor the response body is shown.
    let expected = "cannot deliver to `webhook/chat`: it responded with 400 Bad Request";
    assert_eq!(error(tenant(), 0).as_deref(), Some(expected));
    assert_eq!(error(tenant(), 1), None);
    assert_eq!(error(TenantId::new("team-0").unwrap(), 0), None);
    let detail = problems.local_problems().remove(0).detail;
    assert!(detail.contains(&format!("{expected}. Check")), "{detail}");

    server.answers.lock().clear();
    wait_while(|| !problems.local_problems().is_empty()).await;
    assert_eq!(error(tenant(), 0), None);
    tasks.stop();
}

#[tokio::test]
async fn a_redaction_removes_only_the_waiting_samples_with_its_value() {
    let queue = SampleQueue::new(3, &QueueMetrics::default());
    let of_users = |users: &[&str]| {
        let sample = |user: &&str| RecordedSample {
            labels: Labels::default().with("__name__", "r").with("user", *user),
            at: UnixNano::from_secs(1),
            value: 1.0,
        };
        Vec::from_iter(users.iter().map(sample))
    };
    queue
        .try_push(&tenant(), of_users(&["eve", "bob"]))
        .unwrap();
    queue.try_push(&tenant(), of_users(&["eve"])).unwrap();

    let erasure = Erasure::new(r#"{ span.user = "eve" }"#, [].into(), None);
    queue.erase(&tenant(), &Arc::new(erasure)).await.unwrap();

    queue
        .try_push(&tenant(), of_users(&["ada", "joe"]))
        .unwrap();
    let waiting = queue.accept_all();
    let users = Vec::from_iter(waiting.iter().filter_map(|it| it.labels.get("user")));
    assert_eq!(users, ["bob", "ada", "joe"]);
}
