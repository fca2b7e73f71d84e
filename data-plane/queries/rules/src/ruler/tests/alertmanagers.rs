//! Delivery to several Alertmanagers.

use axum::Router;
use axum::routing::post;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use takt_kit::ManualClock;
use tokio::net::TcpListener;

use super::*;
use crate::group::RemovedRuleOutput;
use crate::labels::Labels;
use crate::settings::Endpoint;

/// Returns a listener on loopback, and an endpoint for it whose token is `name`.
async fn listen(name: &'static str) -> (TcpListener, Endpoint) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let endpoint = Endpoint {
        url: url.parse().unwrap(),
        authorization: Some(HeaderValue::from_static(name)),
    };
    (listener, endpoint)
}

#[tokio::test]
async fn every_alertmanager_gets_an_alert_while_another_one_hangs() {
    let (tasks, mut settings) = (Tasks::default(), Settings::default());
    settings.request_timeout = Duration::from_secs(3600);
    let (_never_accepts, endpoint) = listen("a").await;
    settings.alertmanagers.insert("a".into(), endpoint);
    let (sender, mut received) = mpsc::channel(2);
    for name in ["b", "c"] {
        let (listener, endpoint) = listen(name).await;
        settings.alertmanagers.insert(name.into(), endpoint);
        let sender = sender.clone();
        let alerts = move |headers: HeaderMap, body: String| {
            let request = (name, headers[AUTHORIZATION].clone(), body);
            sender.try_send(request).unwrap();
            std::future::ready("")
        };
        let routes = Router::new().route("/api/v2/alerts", post(alerts));
        tasks.spawn("server", axum::serve(listener, routes).into_future());
    }
    let parts = RulerDeps {
        evaluator: Told::default(),
        view: ViewHandle::new(View::default()),
        clock: Arc::new(ManualClock::new(BEGIN)),
        metrics: Metrics::default(),
        board: RuleStateStore::default(),
    };
    let evaluation_context = EvaluationContext::new(settings, parts, &tasks).unwrap();
    let notice = AlertNotification {
        labels: Labels::default().with("alertname", "Errors"),
        annotations: BTreeMap::new(),
        starts_at: BEGIN,
        ends_at: BEGIN,
        is_resolved: false,
        group: "g".to_owned(),
    };
    let output = RemovedRuleOutput {
        notifications: vec![notice],
        points: Vec::new(),
    };
    evaluation_context.queue_removed_rule_output(&TenantId::for_single_tenant_mode(), output);
    let mut names = Vec::new();
    for _ in 0..2 {
        let request = tokio::time::timeout(Duration::from_secs(10), received.recv());
        let (name, token, body) = request.await.unwrap().unwrap();
        assert_eq!(token, name, "each one gets only its own credentials");
        assert!(body.contains("Errors"), "{body}");
        names.push(name);
    }
    names.sort_unstable();
    assert_eq!(names, ["b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_delays_alerts_only_for_its_own_alertmanager() {
    let mut settings = Settings::default();
    let endpoint = Endpoint {
        url: settings.external_url.clone(),
        authorization: None,
    };
    settings.alertmanagers.insert("slow".into(), endpoint);
    let tenants = view(&[("single-tenant", ALERT, TenantState::Active)]);
    let mut world = World::with(tenants, present(0..15), settings);
    world.pass_to(11).await;
    assert_eq!(world.told(), [(10, 250)]);

    // The alert resolves while its first notification still fills the other queue.
    world.pass_to(21).await;
    assert_eq!(world.told(), [(10, 20)]);
    let full = Some("the delivery queue for `slow` is full".to_owned());
    assert_eq!(world.errors(), [full]);

    world.other_notices[0].try_recv().unwrap();
    world.pass_to(31).await;
    let late = world.other_notices[0].try_recv().unwrap();
    assert_eq!(since(late.items[0].ends_at), 20);
    assert_eq!(world.errors(), [None]);
}
