//! The ruler and the canary when all processes share one configuration, and across failures.

use std::collections::BTreeSet;
use std::slice;

use anyhow::{Context as _, ensure};
use serde_json::json;
use takt_testkit::spans::prelude::{encode, service};
use takt_testkit::{Deployment, Server, Signal, TIMEOUT, eventually};
use tempfile::TempDir;

use super::billing::COSTS_BY_SERVICE;
use super::cluster::Fixture;
use super::kafka::shared_deployment;
use super::rules::{RulerReceivers, set_rules};
use super::sampling::traffic::{TestTrace, send_traces, test_traces};
use super::{directory, start};

const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 24h
    query_offset: 0s
    rules:
      - { alert: Traffic, expr: '{ } | count_over_time() > 0' }
      - { record: 'shop:spans:count', expr: '{ } | count_over_time()' }
";
const RULER_FIELDS: &str = ", resend_delay: 1s, evaluation_timeout: 2s";
const CANARY_FIELDS: &str = "tenant: canary, stranger: other, metered: true, pause: 1s";

/// Creates the tenant and its rules, and sends the spans that make its alert fire.
async fn set_up_alert(control: &Server, distributor: &Server, dir: &TempDir) {
    let admin = control.admin();
    admin.create_tenant("single-tenant").await.unwrap();
    send_traces(distributor, &test_traces(0..10)).await;
    set_rules(control, dir, RULES);
}

/// Waits for `requests` more notifications, and asserts that the alert has fired without
/// interruption.
async fn assert_alert_continues(receivers: &RulerReceivers, requests: usize) {
    let alertmanager = &receivers.alertmanager;
    let requests = alertmanager.request_count() + requests;
    let alerts = alertmanager.wait_for_alerts(requests).await;

    let times = |field| Vec::from_iter(alerts.iter().map(|alert| alert[field].as_str()));
    let start_times = BTreeSet::from_iter(times("startsAt"));
    assert_eq!(start_times.len(), 1, "the alert restarted: {alerts:?}");
    assert!(times("endsAt").is_sorted(), "it was resolved: {alerts:?}");
}

/// Waits for `requests` more samples, and asserts that only one ruler writes them. If a ruler exits
/// before its last state is fetched, its successor repeats one evaluation with the same timestamp.
async fn assert_samples_continue(receivers: &RulerReceivers, requests: usize) {
    let prometheus = &receivers.prometheus;
    let requests = prometheus.request_count() + requests;
    let writes = prometheus.wait_for_requests(requests).await;

    let repeated = writes.len() - BTreeSet::from_iter(&writes).len();
    assert!(repeated <= 1, "{repeated} samples were written twice");
}

fn running(servers: &[Server]) -> impl Iterator<Item = (usize, &Server)> {
    let servers = servers.iter().enumerate();
    servers.filter(|(_, server)| server.pid().is_some())
}

/// Waits until exactly one process runs `duty` (the ruler or the canary), and returns its index.
async fn wait_for_election(servers: &[Server], duty: &str) -> usize {
    let metric = format!(r#"takt_duty_active{{duty="{duty}"}}"#);
    let elected = eventually(TIMEOUT, || async {
        let mut active = Vec::new();
        for (index, server) in running(servers) {
            if server.metric(&metric).await? == 1 {
                active.push(index);
            }
        }
        ensure!(active.len() == 1, "the {duty} runs in {active:?}");
        Ok(active[0])
    });
    elected.await.unwrap()
}

/// Waits until the rules and alerts APIs of every running server list the alert as firing.
async fn wait_until_all_list_alert(servers: &[Server]) {
    for (_, server) in running(servers) {
        let client = server.client().with_tenant("single-tenant");
        let listed = eventually(TIMEOUT, || async {
            let rules = client.get("/prometheus/api/v1/rules").await?.json()?;
            let rule = &rules["data"]["groups"][0]["rules"][0];
            ensure!(rule["state"] == "firing", "{rules}");
            let alerts = client.get("/prometheus/api/v1/alerts").await?.json()?;
            ensure!(alerts["data"]["alerts"][0]["state"] == "firing", "{alerts}");
            Ok(())
        });
        listed.await.unwrap();
    }
}

/// Creates the canary's tenant, with sampling and with the cost attribution that metering needs.
async fn set_up_canary_tenant(server: &Server) {
    let admin = server.admin();
    admin.create_tenant("canary").await.unwrap();
    let rule = json!({ "probabilistic": { "share": 300_000_000 } });
    let created = admin.create_sampling_policy("canary", "some", rule);
    created.await.unwrap();
    let by_service = admin.set_overrides("canary", &[COSTS_BY_SERVICE]).await;
    by_service.unwrap();
}

/// Waits for several rounds of the canary, whose traces go to different processes, and asserts that
/// all checks pass.
async fn assert_canary_passes(server: &Server) {
    // Metering is the last check of a round.
    let rounds = r#"takt_canary_freshness_seconds_count{kind="unlikely",check="metering"}"#;
    let failures_after = async |more_rounds| {
        let target = server.metric(rounds).await.unwrap() + more_rounds;
        let finished = eventually(TIMEOUT, || async {
            ensure!(server.metric(rounds).await? >= target, "too few rounds");
            server.metric("takt_canary_failures_total").await
        });
        finished.await.with_context(|| server.log()).unwrap()
    };

    // The first round may have started before the tenant was set up.
    let early_failures = failures_after(1).await;
    assert_eq!(failures_after(2).await, early_failures, "{}", server.log());
}

async fn assert_canary_is_idle(server: &Server) {
    for metric in [
        "takt_canary_freshness_seconds_count",
        "takt_canary_failures_total",
    ] {
        assert_eq!(server.metric(metric).await.unwrap(), 0, "{metric}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_ruler_of_a_cluster_evaluates_and_its_alert_survives_every_failure() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let fixture = Fixture::new(&receivers.config(RULER_FIELDS)).await;
    let mut servers = fixture.start(["a", "b", "c"]).await;
    set_up_alert(&servers[0], &servers[0], &dir).await;
    assert_alert_continues(&receivers, 1).await;
    wait_until_all_list_alert(&servers).await;

    // A ruler that stops hands over its duty, and does not take it back when it returns.
    let first = wait_for_election(&servers, "ruler").await;
    servers[first].stop().await.unwrap();
    let second = wait_for_election(&servers, "ruler").await;
    assert_samples_continue(&receivers, 1).await;
    servers[first].run().await.unwrap();
    tokio::join!(
        wait_until_all_list_alert(&servers),
        assert_samples_continue(&receivers, 4),
    );
    assert_eq!(wait_for_election(&servers, "ruler").await, second);

    // From here on, results are partial. After the second kill, the control plane has no majority.
    fixture.bucket.set_unavailable(true);
    let mut ruler = second;
    for _ in 0..2 {
        servers[ruler].kill().unwrap();
        ruler = wait_for_election(&servers, "ruler").await;
        assert_alert_continues(&receivers, 2).await;
        wait_until_all_list_alert(&servers).await;
    }
}

/// Waits until the rule of each tenant has been evaluated again, successfully and with its own value.
async fn wait_for_evaluations(server: &Server, tenants: &[String]) {
    let read_rule = async |tenant: &str| {
        let client = server.client().with_tenant(tenant);
        let rules = client.get("/prometheus/api/v1/rules").await?.json()?;
        anyhow::Ok(rules["data"]["groups"][0]["rules"][0].clone())
    };
    let mut earlier = Vec::new();
    for tenant in tenants {
        earlier.push(read_rule(tenant).await.unwrap());
    }

    for (index, tenant) in tenants.iter().enumerate() {
        let evaluated = eventually(TIMEOUT, || async {
            let rule = read_rule(tenant).await?;
            let is_new = rule["lastEvaluation"] != earlier[index]["lastEvaluation"];
            ensure!(is_new && rule["health"] == "ok", "{rule}");
            let spans = &rule["alerts"][0]["annotations"]["spans"];
            let expected = (index + 1).to_string();
            ensure!(*spans == expected, "{rule}");
            Ok(())
        });
        evaluated.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_queries_of_tenants_are_spread_and_survive_a_frozen_frontend() {
    const RULE: &str = r#"[{"name":"g","interval":"1s","query_window":"24h","query_offset":"0s",
        "rules":[{"alert":"A","expr":"{ } | count_over_time() > 0",
                  "annotations":{"spans":"{{ $value }}"}}]}]"#;
    let fixture = Fixture::new("multitenancy: { enabled: true }\nruler: { enabled: true }\n").await;
    let servers = fixture.start(["a", "b", "c"]).await;
    let ruler = wait_for_election(&servers, "ruler").await;
    let frozen = &servers[(ruler + 1) % 3];
    let ruler = &servers[ruler];

    // The tenant with index N has N + 1 spans.
    let tenants = Vec::from_iter((0..12).map(|index| format!("tenant-{index}")));
    for (count, tenant) in (1..).zip(&tenants) {
        ruler.admin().create_tenant(tenant).await.unwrap();
        let spans = test_traces(0..count).into_iter().map(TestTrace::root);
        let mut sender = ruler.sender().await.unwrap().with_tenant(tenant);
        let request = encode([service("shop", spans)]);
        sender.send(request.into()).await.unwrap();
        ruler.admin().set_rule_groups(tenant, RULE).await.unwrap();
    }
    ruler.settle().await.unwrap();
    wait_for_evaluations(ruler, &tenants).await;

    let metric = async |name| ruler.metric(name).await.unwrap();
    let fallbacks = metric("takt_rules_remote_query_fallbacks_total").await;
    assert!(metric("takt_rules_remote_queries_total").await > fallbacks);

    frozen.signal(Signal::Stop).unwrap();
    let fell_back = eventually(TIMEOUT, || async {
        ensure!(metric("takt_rules_remote_query_fallbacks_total").await > fallbacks);
        Ok(())
    });
    fell_back.await.unwrap();
    wait_for_evaluations(ruler, &tenants).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_canary_of_a_cluster_runs_and_all_its_checks_pass() {
    let config = format!(
        "multitenancy: {{ enabled: true }}\n\
         ingest: {{ decision_wait: 10ms }}\n\
         canary: {{ {CANARY_FIELDS} }}\n"
    );
    let fixture = Fixture::new(&config).await;
    let mut servers = fixture.start(["a", "b", "c"]).await;
    set_up_canary_tenant(&servers[0]).await;

    let active = wait_for_election(&servers, "canary").await;
    assert_canary_passes(&servers[active]).await;
    let idle = &servers[(active + 1) % 3];
    assert_canary_is_idle(idle).await;
    let rules = idle.client().get("/prometheus/api/v1/rules").await.unwrap();
    assert_eq!(rules.status, 404, "the cluster has no ruler");

    servers[active].stop().await.unwrap();
    wait_for_election(&servers, "canary").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn with_kafka_one_ruler_is_elected_and_replaced_without_the_control_plane() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let ruler_config = receivers.config(RULER_FIELDS);
    let mut deployment = shared_deployment(&dir, &ruler_config);
    let nodes = [
        ("control", "control-plane"),
        ("store", "distributor, ingester"),
    ];
    let [mut control, store] = deployment.start(Some(1), nodes).await.unwrap();

    // The third frontend has no ruler, but must still list the alert.
    let spawn_frontend = |deployment: &Deployment, node| {
        let roles = "query-frontend, querier";
        deployment.spawn(node, roles).unwrap()
    };
    let mut frontends = Vec::from(["one", "two"].map(|node| spawn_frontend(&deployment, node)));
    deployment.more = deployment.more.replace(&ruler_config, "");
    frontends.push(spawn_frontend(&deployment, "plain"));

    set_up_alert(&control, &store, &dir).await;
    tokio::join!(
        assert_alert_continues(&receivers, 2),
        assert_samples_continue(&receivers, 4),
    );
    wait_until_all_list_alert(&frontends).await;

    let ruler = wait_for_election(&frontends, "ruler").await;
    control.kill().unwrap();
    frontends[ruler].kill().unwrap();
    assert_eq!(wait_for_election(&frontends, "ruler").await, 1 - ruler);
    assert_alert_continues(&receivers, 2).await;
    wait_until_all_list_alert(&frontends).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn with_kafka_one_canary_is_elected_and_all_its_checks_pass() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, "multitenancy: { enabled: true }\n");
    deployment.ingest = ", decision_wait: 10ms".to_owned();
    let nodes = [
        ("control", "control-plane"),
        ("gateway", "gateway, querier"),
        ("store", "ingester, sampler"),
    ];
    let [control, gateway, _store] = deployment.start(Some(1), nodes).await.unwrap();
    set_up_canary_tenant(&control).await;

    deployment.more += &format!(
        "canary: {{ {CANARY_FIELDS}, api_url: '{}', otlp_url: '{}' }}\n",
        gateway.client().base_url(),
        gateway.otlp_http(),
    );
    let canaries = ["one", "two"].map(|node| deployment.spawn(node, "canary").unwrap());
    let active = wait_for_election(&canaries, "canary").await;
    assert_canary_passes(&canaries[active]).await;
    assert_canary_is_idle(&canaries[1 - active]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alert_goes_on_after_a_restart_while_its_rule_fails() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    // The saved alert is valid for four times this delay, which must cover the restart.
    let mut server = start(&dir, &receivers.config(", resend_delay: 4s")).await;
    set_up_alert(&server, &server, &dir).await;
    assert_alert_continues(&receivers, 1).await;
    wait_until_all_list_alert(slice::from_ref(&server)).await;

    // The rule's query covers 24 hours, so it now fails, and cannot fire the alert again.
    let admin = server.admin();
    let limit = [("read.max_metrics_duration", "1h")];
    admin.set_overrides("single-tenant", &limit).await.unwrap();
    server.settle().await.unwrap();
    server.stop().await.unwrap();
    server.run().await.unwrap();

    wait_until_all_list_alert(slice::from_ref(&server)).await;
    assert_alert_continues(&receivers, 1).await;
}
