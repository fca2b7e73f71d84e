//! Configurations that together put a marker into every field that can hold a secret.

use super::mock::Failure;

pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) activity: Activity,
    /// The scenario runs once for each way in which the mock fails.
    pub(super) failures: &'static [Failure],
    /// Dotted paths with their values. `{marker}` is the field's marker, and `{token}` a marker in
    /// the form of a Takt token. `{mock}` is the address of the mock, and `{port}` a free port.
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
    /// The server connects while it starts, and does not become ready.
    Startup,
    SendSpans,
    Search,
    /// A datagram to `{port}`. The server authenticates it before it looks at its contents.
    SendDatagram,
}

const HTTP2_PREFACE: &str = "PRI * HTTP/2.0";
const KAFKA_CLIENT: &str = "kafka-client";

/// A field is in use once the mock has received its marker. For these fields, the mock receives
/// other text instead: the secret only signs requests, or the connection fails before it is sent.
pub(super) const INDIRECT_PROOFS: &[(&str, &str)] = &[
    ("storage.s3.secret_key", "Signature="),
    ("storage.azure.storage_account_key", "SharedKey takt:"),
    ("telemetry.self_tracing.endpoint", HTTP2_PREFACE),
    ("telemetry.self_tracing.token", HTTP2_PREFACE),
    ("query.querier_token", HTTP2_PREFACE),
    ("ingest.kafka.sasl_password", KAFKA_CLIENT),
    ("receivers.kafka.sasl_password", KAFKA_CLIENT),
    ("receivers.kafka.authorization", KAFKA_CLIENT),
];

/// After a closed connection, a forwarder retries for a long time before it reports a failure.
pub(super) const LOGGED_ONLY_AFTER_A_RESPONSE: &str = "forwarding spans failed";
const STORE_UNREACHABLE: &str = "cannot reach `traces`";

const URL: &str = "http://{mock}/{marker}?key={marker}";
const URL_WITH_PASSWORD: &str = "http://takt:{marker}@{mock}/{marker}?key={marker}";
const BEARER: &str = "Bearer {marker}";

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "deliveries",
        activity: Activity::SendSpans,
        failures: &[Failure::Echo, Failure::Disconnect],
        fields: &[
            ("ruler.enabled", "true"),
            ("ruler.retry_for", "1s"),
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
            ("query.queriers", "http://{mock}"),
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
            ("ingest.max_block_age", "500ms"),
            ("ingest.trace_idle", "50ms"),
            ("overrides.defaults.read.max_search_duration", "0"),
            ("overrides.defaults.routing.read_also", "one"),
            ("overrides.defaults.routing.mirror_cell", "one"),
        ],
        log_messages: &[
            "canary check failed",
            "cannot get an OAuth token",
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
            ("receivers.kafka.brokers", "{mock}"),
            ("receivers.kafka.authorization", BEARER),
            ("receivers.kafka.client_id", KAFKA_CLIENT),
            ("receivers.kafka.sasl_username", "takt"),
            ("receivers.kafka.sasl_password", "{marker}"),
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
            ("storage.s3.bucket", "traces"),
            ("storage.s3.endpoint", "http://{mock}"),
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
            ("storage.azure.container_name", "traces"),
            ("storage.azure.storage_account_name", "takt"),
            ("storage.azure.endpoint", "http://{mock}/takt"),
            ("storage.azure.storage_account_key", "{marker}"),
        ],
        log_messages: &[STORE_UNREACHABLE],
    },
    Scenario {
        name: "Kafka with a password",
        activity: Activity::Startup,
        failures: &[Failure::Echo],
        fields: &[
            ("cluster.enabled", "true"),
            ("storage.local.path", "blocks"),
            ("control.listen_address", "127.0.0.1:{port}"),
            ("ingest.kafka.address", "{mock}"),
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
        ],
        log_messages: &["cannot get an OAuth token"],
    },
];
