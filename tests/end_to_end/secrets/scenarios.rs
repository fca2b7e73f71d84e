//! Configurations that together put a marker into every field that can hold a secret.

use super::mock::Failure;

pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) activity: Activity,
    /// The scenario runs once for each way in which the mock fails.
    pub(super) failures: &'static [Failure],
    /// Dotted paths with their values. `{marker}` is the field's marker, and `{token}` a marker in
    /// the form of a Takt token. `{mock}` is the address of the mock, and `{port}` a free port.
    /// `{kafka}` is the address of a working broker that has one message.
    ///
    /// Where users choose a section's name, write `one`, `two` or `single-tenant`.
    pub(super) fields: &'static [(&'static str, &'static str)],
    /// The test reads the log only after it has these reports of failures.
    pub(super) log_messages: &'static [&'static str],
}

impl Scenario {
    pub(super) fn has_field(&self, path: &str) -> bool {
        self.fields.iter().any(|(field, _)| *field == path)
    }
}

/// The activity that makes the server use its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// The server connects by itself once it is started, and may never become ready.
    Startup,
    SendSpans,
    Search,
    /// A datagram to `{port}`. The server authenticates it before it looks at its contents.
    SendDatagram,
}

/// Evidence that the server has used a field whose marker does not reach the mock.
#[derive(Debug, Clone, Copy)]
pub(super) enum Proof {
    /// The mock has received this text.
    Received(&'static str),
    /// The log has this report of a failure.
    Logged(&'static str),
    /// The server makes no connection with the field.
    NoConnection,
}

const NO_OAUTH_TOKEN: &str = "cannot get an OAuth token";
const CANNOT_JOIN: &str = "cannot join the control plane yet";
const HTTP2_PREFACE: &str = "PRI * HTTP/2.0";
const KAFKA_CLIENT: &str = "kafka-client";

/// A field is in use once the mock has received its marker. These fields need another proof.
pub(super) const INDIRECT_PROOFS: &[(&str, Proof)] = &[
    // The secret only signs requests.
    ("storage.s3.secret_key", Proof::Received("Signature=")),
    (
        "storage.azure.storage_account_key",
        Proof::Received("SharedKey takt:"),
    ),
    // The connection fails before the secret is sent.
    (
        "telemetry.self_tracing.endpoint",
        Proof::Received(HTTP2_PREFACE),
    ),
    (
        "telemetry.self_tracing.token",
        Proof::Received(HTTP2_PREFACE),
    ),
    ("query.querier_token", Proof::Received(HTTP2_PREFACE)),
    ("ingest.kafka.sasl_password", Proof::Received(KAFKA_CLIENT)),
    (
        "receivers.kafka.sasl_password",
        Proof::Received(KAFKA_CLIENT),
    ),
    (
        "ingest.kafka.sasl_oauthbearer_extensions",
        Proof::Logged(NO_OAUTH_TOKEN),
    ),
    (
        "receivers.kafka.sasl_oauthbearer_extensions",
        Proof::Logged(NO_OAUTH_TOKEN),
    ),
    // The server drops the marker, and uses the rest of the value.
    ("storage.s3.bucket", Proof::Received(" /traces")),
    ("storage.s3.endpoint", Proof::Received(" /traces")),
    ("storage.gcs.bucket_name", Proof::Received(" /traces")),
    ("storage.gcs.endpoint", Proof::Received(" /traces")),
    (
        "storage.azure.container_name",
        Proof::Received(" /takt/traces"),
    ),
    ("storage.azure.endpoint", Proof::Received(" /takt/traces")),
    (
        "storage.azure.storage_account_name",
        Proof::Received("SharedKey takt:"),
    ),
    ("cluster.bucket", Proof::Received(" /journals/")),
    ("control.audit_archive", Proof::Received(" /audit")),
    ("control.addresses", Proof::Received(HTTP2_PREFACE)),
    ("control.join", Proof::Received(HTTP2_PREFACE)),
    ("control.advertise_address", Proof::Logged(CANNOT_JOIN)),
    ("query.queriers", Proof::Received(HTTP2_PREFACE)),
    ("ingest.kafka.address", Proof::Received(KAFKA_CLIENT)),
    ("receivers.kafka.brokers", Proof::Received(KAFKA_CLIENT)),
    ("ruler.external_url", Proof::Received("/api/v2/alerts")),
    // Only a browser opens this link.
    ("console.logs_url", Proof::NoConnection),
];

/// After a closed connection, a forwarder retries for a long time before it reports a failure.
pub(super) const LOGGED_ONLY_AFTER_A_RESPONSE: &str = "forwarding spans failed";
const STORE_UNREACHABLE: &str = "cannot reach `traces`";

const URL: &str = "http://{mock}/{marker}?key={marker}";
const URL_WITH_PASSWORD: &str = "http://takt:{marker}@{mock}/{marker}?key={marker}";
const BEARER: &str = "Bearer {marker}";
const EXTENSIONS: &str = r#"{"pool":"{marker}"}"#;

// Takt drops the credentials from these values, but not a path.
const ADDRESS: &str = "takt:{marker}@{mock}";
const ENDPOINT: &str = "http://takt:{marker}@{mock}?key={marker}";
const BUCKET: &str = "takt:{marker}@traces?key={marker}";

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "deliveries",
        activity: Activity::SendSpans,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("ruler.enabled", "true"),
            ("ruler.retry_for", "1s"),
            ("ruler.external_url", "http://{mock}/?key={marker}"),
            ("ruler.alertmanager_url", URL),
            ("ruler.alertmanager_authorization", BEARER),
            ("ruler.remote_write_url", URL),
            ("ruler.remote_write_authorization", BEARER),
            ("ruler.alertmanagers.one.url", URL),
            ("ruler.alertmanagers.one.authorization", BEARER),
            ("ruler.webhooks.one.url", URL),
            ("ruler.webhooks.one.authorization", BEARER),
            ("metrics_generator.registry.collection_interval", "1s"),
            ("metrics_generator.storage.remote_write.one.url", URL),
            (
                "metrics_generator.storage.remote_write.one.authorization",
                BEARER,
            ),
            ("metrics_generator.storage.remote_write.two.url", URL),
            (
                "metrics_generator.storage.remote_write.two.tenants.single-tenant.authorization",
                BEARER,
            ),
            ("forwarders.one.endpoint", URL),
            ("forwarders.one.protocol", "http"),
            ("forwarders.one.authorization", BEARER),
            ("control.budgets.webhook", URL_WITH_PASSWORD),
            ("control.auth.sign_in_clients.one.client_id", "takt"),
            ("control.auth.sign_in_clients.one.client_secret", "{marker}"),
            ("telemetry.self_tracing.endpoint", URL),
            ("telemetry.self_tracing.token", "{marker}"),
            ("telemetry.self_tracing.sample_ratio", "1"),
            ("receivers.kafka.brokers", ADDRESS),
            ("receivers.kafka.client_id", KAFKA_CLIENT),
            ("receivers.kafka.sasl_username", "takt"),
            ("receivers.kafka.sasl_password", "{marker}"),
            ("console.logs_url", "http://{mock}/{traceId}?key={marker}"),
            ("metering.report_every", "1s"),
            ("overrides.defaults.forwarders", "one"),
            ("overrides.defaults.budget.received_bytes", "1"),
            (
                "overrides.defaults.metrics_generator.processors",
                "span-metrics",
            ),
            (
                "overrides.defaults.metrics_generator.ingestion_time_range_slack",
                "12h",
            ),
        ],
        log_messages: &[
            "cannot deliver",
            "remote write did not deliver",
            "failed to deliver budget",
            LOGGED_ONLY_AFTER_A_RESPONSE,
        ],
    },
    Scenario {
        name: "queries",
        activity: Activity::Search,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("routing.cells.one.otlp_endpoint", URL),
            ("routing.cells.one.query_endpoint", URL),
            ("routing.cells.one.token", "{marker}"),
            ("query.queriers", ENDPOINT),
            ("query.querier_token", "{token}"),
            ("canary.tenant", "single-tenant"),
            ("canary.api_url", URL),
            ("canary.pause", "1s"),
            ("canary.patience", "1s"),
            ("receivers.kafka.brokers", "{mock}"),
            ("receivers.kafka.sasl_mechanism", "OAUTHBEARER"),
            ("receivers.kafka.sasl_oauthbearer_token_url", URL),
            ("receivers.kafka.sasl_oauthbearer_client_id", "takt"),
            ("receivers.kafka.sasl_oauthbearer_client_secret", "{marker}"),
            ("receivers.kafka.sasl_oauthbearer_extensions", EXTENSIONS),
            ("ingest.max_block_age", "500ms"),
            ("ingest.trace_idle", "50ms"),
            ("overrides.defaults.read.max_search_duration", "0"),
            ("overrides.defaults.routing.read_also", "one"),
            ("overrides.defaults.routing.mirror_cell", "one"),
        ],
        log_messages: &[
            "canary check failed",
            NO_OAUTH_TOKEN,
            "the mirror cell did not accept a request",
        ],
    },
    Scenario {
        name: "authentication",
        activity: Activity::SendDatagram,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("auth", "required"),
            ("forward_auth.url", URL_WITH_PASSWORD),
            (
                "receivers.jaeger.thrift_compact.endpoint",
                "127.0.0.1:{port}",
            ),
            ("receivers.jaeger.authorization", BEARER),
            ("receivers.kafka.brokers", "{kafka}"),
            ("receivers.kafka.initial_offset", "earliest"),
            ("receivers.kafka.authorization", BEARER),
            ("canary.tenant", "single-tenant"),
            ("canary.otlp_url", URL),
            ("canary.token", "{marker}"),
            ("canary.pause", "1s"),
            ("canary.patience", "1s"),
            ("cache.caches.one.roles", "parquet-footer"),
            ("cache.caches.one.redis.endpoint", "{mock}"),
            ("cache.caches.one.redis.password", "{marker}"),
            ("cache.caches.two.roles", "trace-id-index"),
            ("cache.caches.two.redis.endpoint", "{mock}"),
            ("cache.caches.two.redis.master_name", "main"),
            ("cache.caches.two.redis.sentinel_password", "{marker}"),
        ],
        log_messages: &[
            "forward authentication service failed",
            r#"transport="kafka""#,
            "cache is unreachable",
            "canary check failed",
        ],
    },
    Scenario {
        name: "S3",
        activity: Activity::Startup,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("storage.backend", "s3"),
            ("storage.s3.bucket", BUCKET),
            ("storage.s3.endpoint", ENDPOINT),
            ("storage.s3.insecure", "true"),
            ("storage.s3.access_key", "{marker}"),
            ("storage.s3.secret_key", "{marker}"),
            ("storage.s3.session_token", "{marker}"),
        ],
        log_messages: &[STORE_UNREACHABLE],
    },
    Scenario {
        name: "Azure",
        activity: Activity::Startup,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("storage.backend", "azure"),
            ("storage.azure.container_name", BUCKET),
            ("storage.azure.storage_account_name", "user:{marker}@takt"),
            (
                "storage.azure.endpoint",
                "http://takt:{marker}@{mock}/takt?sig={marker}",
            ),
            ("storage.azure.storage_account_key", "{marker}"),
        ],
        log_messages: &[STORE_UNREACHABLE],
    },
    Scenario {
        name: "GCS",
        activity: Activity::Startup,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("storage.backend", "gcs"),
            ("storage.gcs.bucket_name", BUCKET),
            ("storage.gcs.endpoint", ENDPOINT),
            ("storage.gcs.service_account_file", "account.json"),
        ],
        log_messages: &[STORE_UNREACHABLE],
    },
    Scenario {
        name: "cluster bucket",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[
            ("cluster.enabled", "true"),
            ("cluster.bucket", "takt:{marker}@journals?key={marker}"),
            ("control.listen_address", "127.0.0.1:{port}"),
            ("storage.backend", "s3"),
            ("storage.s3.bucket", "traces"),
            ("storage.s3.endpoint", "http://{mock}"),
            ("storage.s3.insecure", "true"),
            ("storage.s3.access_key", "takt"),
            ("storage.s3.secret_key", "unused"),
        ],
        log_messages: &["the check of the cluster's bucket failed"],
    },
    Scenario {
        name: "audit archive",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[
            (
                "control.audit_archive",
                "s3://takt:{marker}@audit/events?key={marker}",
            ),
            // The server uses the archive only after a snapshot has trimmed the history.
            ("control.snapshot_every", "1"),
            ("control.history_keep", "0"),
        ],
        log_messages: &["failed to archive audit records"],
    },
    Scenario {
        name: "remote control plane",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[("control.addresses", ADDRESS)],
        log_messages: &["control plane is unreachable"],
    },
    Scenario {
        name: "joining a control plane",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[
            ("control.listen_address", "127.0.0.1:{port}"),
            (
                "control.advertise_address",
                "takt:{marker}@127.0.0.1:{port}",
            ),
            ("control.join", ADDRESS),
        ],
        log_messages: &[CANNOT_JOIN],
    },
    Scenario {
        name: "Kafka with a password",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[
            ("cluster.enabled", "true"),
            ("storage.local.path", "blocks"),
            ("control.listen_address", "127.0.0.1:{port}"),
            ("ingest.kafka.address", ADDRESS),
            ("ingest.kafka.client_id", KAFKA_CLIENT),
            ("ingest.kafka.sasl_username", "takt"),
            ("ingest.kafka.sasl_password", "{marker}"),
        ],
        log_messages: &["cannot get metadata for Kafka topic"],
    },
    Scenario {
        name: "Kafka with OAuth",
        activity: Activity::Startup,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("cluster.enabled", "true"),
            ("storage.local.path", "blocks"),
            ("control.listen_address", "127.0.0.1:{port}"),
            ("ingest.kafka.address", "{mock}"),
            ("ingest.kafka.sasl_mechanism", "OAUTHBEARER"),
            ("ingest.kafka.sasl_oauthbearer_token_url", URL),
            ("ingest.kafka.sasl_oauthbearer_client_id", "takt"),
            ("ingest.kafka.sasl_oauthbearer_client_secret", "{marker}"),
            ("ingest.kafka.sasl_oauthbearer_extensions", EXTENSIONS),
        ],
        log_messages: &[NO_OAUTH_TOKEN],
    },
];
