//! Delivery to several Alertmanagers.

use axum::Router;
use axum::routing::post;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use takt_kit::ManualClock;
use tokio::net::TcpListener;

use super::*;
use crate::alert::AlertNotification;
use crate::group::RemovedRuleOutput;
use crate::labels::Labels;
use crate::settings::{Endpoint, Webhook};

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
        problems: Problems::default(),
        board: RuleStateStore::default(),
        send_gate: SendGate::default(),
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
async fn a_full_queue_delays_alerts_only_for_its_own_receiver() {
    let rules = r#"[{"name":"g","interval":"10s","rules":[{"alert":"A","expr":"x"},{"alert":"B","expr":"x"}]}]"#;
    let mut settings = Settings {
        queue_capacity: 1,
        ..Settings::default()
    };
    let endpoint = Endpoint {
        url: settings.external_url.clone().into(),
        authorization: None,
    };
    let webhook = Webhook {
        endpoint,
        tenant: None,
    };
    settings.webhooks.insert("slow".into(), webhook);
    let tenants = view(&[("single-tenant", rules, TenantState::Active)]);
    let mut world = World::with(tenants, present(0..15), settings);
    world.pass_to(11).await;
    assert_eq!(world.told(), [(10, 250); 2]);
    let full = Some("the delivery queue for `slow` is full".to_owned());
    assert_eq!(world.errors(), [None, full.clone()]);

    // Both alerts resolve while the first one still fills the other outbox.
    world.pass_to(21).await;
    assert_eq!(world.told(), [(10, 20); 2]);
    assert_eq!(world.errors(), [None, full]);
    world.pass_to(79).await;
    assert_eq!(world.told(), [], "the full outbox causes no duplicates");
    assert_eq!(accept_all(&world.other_notices[0]), [(10, 250), (10, 20)]);

    world.pass_to(81).await;
    let accepted = world.other_notices[0].accept_all();
    let [(_, late)] = &accepted[..] else {
        panic!("expected only the resolution that did not fit");
    };
    assert_eq!(late.labels.get("alertname"), Some("B"));
    assert_eq!(since(late.ends_at), 20);
    assert_eq!(world.errors(), [None, None]);
}
