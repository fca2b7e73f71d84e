//! Puts a marker into every configuration field that can hold a secret, makes each connection fail,
//! and looks for the marker in everything that Takt prints.
//!
//! The list of fields comes from the reference page, which is generated from their definitions.
//! `src/config/tests/secrets.rs` checks that no other field can hold a secret.

mod misplaced;
mod mock;
mod scenarios;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use futures::future::join_all;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{DefaultProducerContext, FutureProducer, FutureRecord};
use serde_json::{Value, json};
use takt_policy::secret::TokenSecret;
use takt_testkit::{Client, Server, TIMEOUT, Work, eventually, free_ports, v1};
use tempfile::TempDir;
use tokio::net::UdpSocket;
use tokio::process::Command;

use self::mock::{FailingServer, Failure};
use self::scenarios::{
    Activity, INDIRECT_PROOFS, LOGGED_ONLY_AFTER_A_RESPONSE, Proof, SCENARIOS, Scenario,
};
use super::kafka::kafka_client;
use super::rules::set_rules;
use super::sampling::traffic::{encode_traces, send_traces, test_traces};
use super::{binary, directory};

/// The start of every marker. Six digits follow, which makes it valid base64, as Azure requires.
const MARKER: &str = "LeakMarker";

/// The reference page's names for the types whose values can hold a secret.
const SECRET_TYPES: [&str; 6] = [
    "secret",
    "secret URL",
    "secret JSON",
    "location",
    "list of locations",
    "URL",
];

/// Credentials for GCS that need no token endpoint. Without a file, the client would send a request
/// to the metadata server.
const GOOGLE_ACCOUNT: &str =
    r#"{"disable_oauth":true,"client_email":"","private_key":"","private_key_id":""}"#;

/// Debug output of Takt, and of the libraries that are given its secrets.
const LOG_LEVEL: &str = "info,takt=debug,reqwest=trace,hyper_util=debug,tonic=debug,\
    object_store=trace,rdkafka=debug,librdkafka=debug";

/// How long to wait for a page from a server that never becomes ready.
const STARTUP_PATIENCE: Duration = Duration::from_millis(500);

const PAGES: [&str; 8] = [
    "/",
    "/ready",
    "/metrics",
    "/status",
    "/status/config",
    "/status/runtime_config",
    "/prometheus/api/v1/rules",
    "/prometheus/api/v1/alerts",
];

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

#[tokio::test(flavor = "multi_thread")]
async fn no_secret_of_the_configuration_is_printed() {
    let marked: BTreeSet<String> = SCENARIOS
        .iter()
        .flat_map(|scenario| scenario.fields)
        .filter(|(_, value)| is_marked(value))
        .map(|(path, _)| documented_path(path))
        .collect();
    assert_eq!(
        marked,
        secret_fields(),
        "give every secret field a marker in a scenario"
    );

    let runs = SCENARIOS.iter().flat_map(|scenario| {
        let failures = scenario.failures.iter();
        failures.map(move |failure| Box::pin(check_scenario(scenario, *failure)))
    });
    join_all(runs).await;
}

/// Returns the dotted paths of the fields that have one of the `SECRET_TYPES`.
fn secret_fields() -> BTreeSet<String> {
    let mut section = String::new();
    let mut fields = BTreeSet::new();
    for line in include_str!("../../docs/configuration.md").lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            section = format!("{}.", heading.trim_matches('`'));
        }
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        if let ["", name, _, unit, ..] = cells[..]
            && SECRET_TYPES.contains(&unit)
        {
            fields.insert(format!("{section}{}", name.trim_matches('`')));
        }
    }
    fields
}

/// Replaces the names that the scenarios give to sections with the reference page's `NAME`.
fn documented_path(path: &str) -> String {
    let keys = path.split('.').map(|key| match key {
        "one" | "two" | "single-tenant" => "NAME",
        key => key,
    });
    keys.collect::<Vec<_>>().join(".")
}

fn is_marked(value: &str) -> bool {
    value.contains("{marker}") || value.contains("{token}")
}

/// The marker for a field that accepts only a Takt token.
fn marker_token() -> TokenSecret {
    TokenSecret::from_random_bytes([7; 32])
}

async fn check_scenario(scenario: &Scenario, failure: Failure) {
    let mut run = Run::configure(scenario, failure).await;
    let client = run.start().await;
    run.wait_for_failures(&client).await;

    join_all(PAGES.map(|page| run.check_page(&client, page))).await;
    if scenario.activity != Activity::Startup {
        run.check_attention().await;
    }
    if scenario.has_field("forward_auth.url") {
        run.check_forward_authentication().await;
    }
    // `takt doctor` retries for seconds if an object store closes its connections.
    if failure == Failure::Echo || !scenario.has_field("storage.backend") {
        run.check_command("doctor", "problems: ").await;
    }
    run.assert_no_marker("the log", &run.server.log());

    // These commands make no connection, so one kind of failure is enough.
    if failure == Failure::Echo {
        run.check_command("print-config", "data_dir: ").await;
        run.check_command("check-config", "is valid").await;
    }
}

/// A server with the configuration of a scenario, and the mock to which it connects.
struct Run<'a> {
    scenario: &'a Scenario,
    server: Server,
    mock: FailingServer,
    /// The broker for `{kafka}`.
    _kafka: Option<KafkaBroker>,
    /// The path and the marker of each marked field.
    markers: Vec<(&'static str, String)>,
    /// The port for `{port}`.
    port: u16,
    dir: TempDir,
}

impl<'a> Run<'a> {
    async fn configure(scenario: &'a Scenario, failure: Failure) -> Self {
        let mock = FailingServer::start(failure).await;
        let [port] = free_ports().unwrap();
        let kafka = start_kafka_if_used(scenario).await;
        let broker = kafka.as_ref().map(KafkaBroker::bootstrap_servers);
        let broker = broker.unwrap_or_default();

        let mut config = json!({ "telemetry": { "log": { "level": LOG_LEVEL } } });
        let mut markers = Vec::new();
        for (number, (path, template)) in scenario.fields.iter().enumerate() {
            let marker = format!("{MARKER}{number:06}");
            let value = template
                .replace("{mock}", &mock.address)
                .replace("{kafka}", &broker)
                .replace("{port}", &port.to_string())
                .replace("{marker}", &marker)
                .replace("{token}", marker_token().reveal());
            let keys = path.split('.');
            *keys.fold(&mut config, |section, key| &mut section[key]) = value.into();
            if is_marked(template) {
                markers.push((*path, marker));
            }
        }

        // The test kit writes the section `receivers` itself.
        let dir = directory();
        let mut server = Server::prepare(binary(), dir.path(), "").unwrap();
        if let Some(receivers) = config.as_object_mut().unwrap().remove("receivers") {
            server.receivers = format!(", {}", yaml_fields(&receivers).join(", "));
        }
        server.configure(&yaml_fields(&config).join("\n")).unwrap();
        // By default, self-tracing waits five seconds before it exports spans.
        let export_delay = ("OTEL_BSP_SCHEDULE_DELAY".to_owned(), "500".to_owned());
        server.env.push(export_delay);

        if scenario.has_field("control.audit_archive") {
            server.env.extend(s3_environment(&mock));
        }
        if scenario.has_field("storage.gcs.service_account_file") {
            std::fs::write(dir.path().join("account.json"), GOOGLE_ACCOUNT).unwrap();
        }

        Self {
            scenario,
            server,
            mock,
            _kafka: kafka,
            markers,
            port,
            dir,
        }
    }

    /// Starts the server, and returns a client that may read its pages.
    async fn start(&mut self) -> Client {
        if self.scenario.activity == Activity::Startup {
            self.server.spawn().unwrap();
            return self.server.client();
        }
        self.server.run().await.unwrap();
        let admin = self.server.admin();
        let token = admin.grant("pages", &["control:read"], "*").await.unwrap();
        self.server.settle_for(Work::Settings).await.unwrap();

        if self.scenario.activity == Activity::SendSpans {
            send_traces(&self.server, &test_traces(0..2)).await;
            self.server.settle().await.unwrap();
            set_rules(&self.server, &self.dir, RULES);
            self.sign_in().await;
        }
        self.server.client().with_token(&token)
    }

    /// Makes the server send its client secret to the mock, which acts as an OIDC issuer.
    async fn sign_in(&self) {
        let issuer = format!("http://{}/issuer", self.mock.address);
        let mapping = v1::ClaimMapping {
            claim: "groups".into(),
            pattern: "takt-(.*)".into(),
            ..Default::default()
        };
        let spec = v1::OidcIssuerSpec {
            jwks_url: format!("{issuer}/keys"),
            issuer,
            audiences: vec!["takt".into()],
            algorithms: vec!["ES256".into()],
            mappings: vec![mapping],
            ..Default::default()
        };
        let registration = v1::CreateOidcIssuerRequest {
            name: "one".into(),
            spec: Some(spec),
            ..Default::default()
        };
        let admin = self.server.admin();
        admin.call(registration).await.unwrap();

        let exchange = v1::ExchangeCodeRequest {
            issuer: "one".into(),
            code: "code".into(),
            code_verifier: "verifier".into(),
            redirect_uri: "http://127.0.0.1/console/signed-in".into(),
        };
        let error = admin.call(exchange).await.unwrap_err();
        self.assert_no_marker("the sign-in error", &format!("{error:?}"));
    }

    /// Repeats the scenario's activity until each field was used and the failures are in the log.
    async fn wait_for_failures(&self, client: &Client) {
        let failed = eventually(TIMEOUT, || async {
            self.act(client).await?;
            let received = self.mock.received();
            let log = self.server.log();
            for (field, marker) in &self.markers {
                let indirect = INDIRECT_PROOFS.iter().find(|(path, _)| path == field);
                let is_used = match indirect.map(|(_, proof)| *proof) {
                    None => received.contains(marker.as_str()),
                    Some(Proof::Received(text)) => received.contains(text),
                    Some(Proof::Logged(text)) => log.contains(text),
                    Some(Proof::NoConnection) => true,
                };
                ensure!(is_used, "`{field}` is unused");
            }

            let is_disconnected = self.mock.failure == Failure::Disconnect;
            for message in self.scenario.log_messages {
                if is_disconnected && *message == LOGGED_ONLY_AFTER_A_RESPONSE {
                    continue;
                }
                ensure!(log.contains(*message), "the log lacks `{message}`");
            }
            Ok(())
        });
        let failed = failed.await;
        assert!(failed.is_ok(), "{failed:?}\n{}", self.server.log());
    }

    async fn act(&self, client: &Client) -> anyhow::Result<()> {
        let spans = encode_traces(&test_traces(0..1));
        match self.scenario.activity {
            Activity::Startup => {}
            Activity::SendSpans => self.server.send(spans).await?,
            Activity::Search => {
                self.server.send(spans).await?;
                // Nothing matches, so the search has to read the blocks too.
                let query = r#"{ name =~ "no.*such" }"#;
                let parameters = [("q", query), ("start", "1"), ("end", "4000000000")];
                let response = client.get_with("/api/search", &parameters).await?;
                let text = format!("{:?} {}", response.partial, response.text());
                self.assert_no_marker("a search", &text);
            }
            Activity::SendDatagram => {
                let socket = UdpSocket::bind("127.0.0.1:0").await?;
                socket.send_to(b"spans", ("127.0.0.1", self.port)).await?;
            }
        }
        Ok(())
    }

    async fn check_page(&self, client: &Client, page: &str) {
        // A server without its bucket or its brokers may have exited, or may not respond yet.
        let is_ready = self.scenario.activity != Activity::Startup;
        let patience = if is_ready { TIMEOUT } else { STARTUP_PATIENCE };
        let Ok(Ok(response)) = tokio::time::timeout(patience, client.get(page)).await else {
            assert!(!is_ready, "{}: {page} failed", self.scenario.name);
            return;
        };

        let text = response.text();
        self.assert_no_marker(page, &text);
        if !is_ready {
            return;
        }

        // Without a ruler, its pages are missing, or forbidden if the server requires a token.
        let is_served =
            !page.starts_with("/prometheus/") || self.scenario.has_field("ruler.enabled");
        let expected: &[u16] = if is_served { &[200] } else { &[403, 404] };
        let status = response.status;
        assert!(expected.contains(&status), "{page}: {status} {text}");
        if page == "/status/config" {
            assert!(text.contains("<secret>"), "{text}");
        }
    }

    /// Checks the error for a caller whose credentials go to the forward authentication service.
    async fn check_forward_authentication(&self) {
        let caller = self.server.client().with_token("unknown");
        let response = caller.get("/api/search").await.unwrap();

        let text = response.text();
        assert_eq!(response.status, 503, "{text}");
        assert!(text.contains("authentication service"), "{text}");
        self.assert_no_marker("the authentication error", &text);
    }

    async fn check_attention(&self) {
        let mut command = Command::from(self.server.ctl());
        let output = command.args(["attention", "get"]).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");

        let printed = [output.stdout, output.stderr].concat();
        self.assert_no_marker("attention", &String::from_utf8_lossy(&printed));
    }

    /// Runs a command with the server's configuration. It must print `expected`, and no marker.
    async fn check_command(&self, name: &str, expected: &str) {
        let mut command = Command::from(self.server.command());
        command.args([name, "--config"]);
        command.arg(self.server.config_file());
        let output = command.current_dir(self.dir.path()).output().await.unwrap();

        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        assert!(printed.contains(expected), "{name}: {printed}");
        self.assert_no_marker(name, &printed);
    }

    fn assert_no_marker(&self, place: &str, text: &str) {
        let token = marker_token();
        let has_marker = |line: &&str| line.contains(MARKER) || line.contains(token.reveal());
        let leaks: Vec<&str> = text.lines().filter(has_marker).collect();
        let scenario = self.scenario.name;
        assert!(leaks.is_empty(), "{scenario}: {place} has {leaks:#?}");
    }
}

type KafkaBroker = MockCluster<'static, DefaultProducerContext>;

/// Starts a broker with one message for the Kafka receiver, if the scenario uses `{kafka}`.
async fn start_kafka_if_used(scenario: &Scenario) -> Option<KafkaBroker> {
    if !scenario.fields.iter().any(|(_, value)| *value == "{kafka}") {
        return None;
    }
    let broker = MockCluster::new(1).unwrap();
    broker.create_topic("otlp_spans", 1, 1).unwrap();

    let producer: FutureProducer = kafka_client(&broker.bootstrap_servers());
    let spans = encode_traces(&test_traces(0..1));
    let record = FutureRecord::<(), _>::to("otlp_spans").payload(spans.as_slice());
    producer.send(record, TIMEOUT).await.unwrap();
    Some(broker)
}

/// Returns the environment variables that make an `s3://` URL lead to the mock.
fn s3_environment(mock: &FailingServer) -> [(String, String); 4] {
    let endpoint = format!("http://{}", mock.address);
    let variables = [
        ("AWS_ENDPOINT_URL", endpoint.as_str()),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", "takt"),
        ("AWS_SECRET_ACCESS_KEY", "unused"),
    ];
    variables.map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Formats each member of a JSON object as a YAML field.
fn yaml_fields(object: &Value) -> Vec<String> {
    let members = object.as_object().unwrap().iter();
    members
        .map(|(key, value)| format!("{key}: {value}"))
        .collect()
}
