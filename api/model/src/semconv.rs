//! The attributes that Takt interprets, in all spellings of OpenTelemetry's semantic conventions up to version 1.46.
//!
//! Libraries of many versions report to one installation, so a renamed key is added here and never replaced. The
//! console has a copy of some lists, which a test compares with these. `docs/developers/service-model.md` says how to
//! check a new version of the conventions.

mod rpc_status;

pub use rpc_status::RpcStatus;

pub const SERVICE_NAMESPACE: &str = "service.namespace";
pub const SERVICE_VERSION: &str = "service.version";
pub const ERROR_TYPE: &str = "error.type";
pub const EXCEPTION_TYPE: &str = "exception.type";
pub const EXCEPTION_MESSAGE: &str = "exception.message";
pub const EXCEPTION_STACKTRACE: &str = "exception.stacktrace";
/// The name of the called service. Unlike its earlier spellings, it means the span's own service on a server span.
pub const SERVER_SERVICE_NAME: &str = "server.service.name";
/// The name of the calling service, which is the span's own on a client span.
pub const CLIENT_SERVICE_NAME: &str = "client.service.name";

/// Defines an array of keys for each attribute. The first key that a span or resource has applies.
macro_rules! attributes {
    ($($(#[$about:meta])* $name:ident: [$($key:expr),+ $(,)?];)+) => {
        $($(#[$about])* pub const $name: [&str; [$($key),+].len()] = [$($key),+];)+

        #[cfg(test)]
        const ATTRIBUTES: &[(&str, &[&str])] = &[$((stringify!($name), &$name)),+];
    };
}

attributes! {
    ENVIRONMENT: ["deployment.environment.name", "deployment.environment"];
    /// The pod of a resource, or its closest equivalent outside Kubernetes.
    POD: ["k8s.pod.name", "service.instance.id", "host.name"];
    /// The machine on which a resource runs.
    NODE: ["k8s.node.name", "host.name", "host.id"];
    ZONE: ["cloud.availability_zone"];

    /// The service that a client span calls.
    CALLED_SERVICE: [SERVER_SERVICE_NAME, "service.peer.name", "peer.service"];
    /// The host that a client span calls.
    SERVER_ADDRESS: ["server.address", "net.peer.name", "peer.hostname"];
    SERVER_PORT: ["server.port", "net.peer.port", "peer.port"];
    SOCKET_ADDRESS: [
        "network.peer.address",
        "server.socket.address",
        "net.sock.peer.addr",
        "net.peer.ip",
        "peer.ipv4",
        "upstream_address",
    ];
    SOCKET_PORT: ["network.peer.port", "server.socket.port", "net.sock.peer.port"];

    URL: ["url.full", "http.url"];
    /// The path of a URL, preferably as a template. The last key includes the query.
    URL_PATH: ["url.template", "url.path", "http.target"];
    HTTP_HOST: ["http.host"];
    HTTP_STATUS: ["http.response.status_code", "http.status_code"];

    RPC_SYSTEM: ["rpc.system.name", "rpc.system"];
    RPC_SERVICE: ["rpc.service"];
    /// The method. Libraries that omit [`RPC_SERVICE`] send `service/method`.
    RPC_METHOD: ["rpc.method"];
    /// A name or number, which [`RpcStatus`] interprets.
    RPC_STATUS: [
        "rpc.status_code",
        "rpc.response.status_code",
        "rpc.grpc.status_code",
        "rpc.connect_rpc.error_code",
        "rpc.jsonrpc.error_code",
        "grpc.status_code",
    ];

    DB_SYSTEM: ["db.system.name", "db.system"];
    DB_NAME: [
        "db.namespace",
        "db.name",
        "db.cassandra.keyspace",
        "db.hbase.namespace",
        "db.elasticsearch.cluster.name",
    ];
    /// The number of a Redis database, from libraries that omit [`DB_NAME`].
    REDIS_DATABASE: ["db.redis.database_index"];
    DB_OPERATION: ["db.operation.name", "db.operation"];
    DB_STATEMENT: ["db.query.text", "db.statement"];

    MESSAGING_SYSTEM: ["messaging.system.name", "messaging.system"];
    DESTINATION: [
        "messaging.destination.template",
        "messaging.destination.name",
        "messaging.source.name",
        "messaging.destination",
        "message_bus.destination",
    ];
    IS_TEMPORARY_DESTINATION: ["messaging.destination.temporary", "messaging.source.temporary"];
    /// The oldest spelling of [`IS_TEMPORARY_DESTINATION`], which some libraries set wrongly.
    LEGACY_IS_TEMPORARY_DESTINATION: ["messaging.temp_destination"];
    IS_ANONYMOUS_DESTINATION: ["messaging.destination.anonymous", "messaging.source.anonymous"];
    ROUTING_KEY: [
        "rabbitmq.destination.routing_key",
        "messaging.rabbitmq.destination.routing_key",
        "messaging.rabbitmq.routing_key",
    ];
    MESSAGING_OPERATION_TYPE: ["messaging.operation.type"];
    /// The operation, from libraries that omit [`MESSAGING_OPERATION_TYPE`].
    MESSAGING_OPERATION: ["messaging.operation", "messaging.operation.name"];
    MESSAGE_COUNT: ["messaging.batch.message_count"];

    /// The input tokens of an LLM call, from OpenTelemetry, OpenInference and the Vercel AI SDK.
    INPUT_TOKENS: [
        "gen_ai.usage.input_tokens",
        "gen_ai.usage.prompt_tokens",
        "llm.token_count.prompt",
        "ai.usage.inputTokens",
        "ai.usage.promptTokens",
        "ai.usage.tokens",
    ];
    OUTPUT_TOKENS: [
        "gen_ai.usage.output_tokens",
        "gen_ai.usage.completion_tokens",
        "llm.token_count.completion",
        "ai.usage.outputTokens",
        "ai.usage.completionTokens",
    ];
    LLM_MODEL: [
        "gen_ai.request.model",
        "gen_ai.response.model",
        "llm.model_name",
        "embedding.model_name",
        "ai.model.id",
    ];

    /// OpenTracing's mark of a failed span.
    IS_ERROR: ["error"];
    /// The reason phrase of a response. Browsers report here why a request got no response.
    HTTP_STATUS_TEXT: ["http.status_text"];
    ENVOY_RESPONSE_FLAGS: ["response_flags"];
    /// The application beside which an Istio sidecar runs.
    ISTIO_SERVICE: ["istio.canonical_service"];
    CELERY_ACTION: ["celery.action"];
}

/// The prefixes of the keys that describe a message or a remote call. Those of single systems used to start with
/// `messaging.` or `rpc.`.
pub const MESSAGING_AND_RPC_PREFIXES: [&str; 9] = [
    "messaging.",
    "azure.eventhubs.",
    "azure.servicebus.",
    "gcp.pubsub.",
    "kafka.",
    "rabbitmq.",
    "rocketmq.",
    "rpc.",
    "jsonrpc.",
];

/// Returns the one name that Takt uses for all spellings of a [`DB_SYSTEM`] or [`MESSAGING_SYSTEM`].
///
/// Incidents and alerts contain these names, so a name stays when the conventions change it.
#[must_use]
pub fn system_name(spelling: &str) -> &str {
    match spelling {
        "adabas" => "softwareag.adabas",
        "cache" | "intersystems_cache" => "intersystems.cache",
        "cosmosdb" => "azure.cosmosdb",
        "db2" => "ibm.db2",
        "dynamodb" => "aws.dynamodb",
        "firebird" => "firebirdsql",
        "h2" => "h2database",
        "hanadb" => "sap.hana",
        "informix" => "ibm.informix",
        "ingres" => "actian.ingres",
        "maxdb" => "sap.maxdb",
        "mssql" => "microsoft.sql_server",
        "netezza" => "ibm.netezza",
        "oracle" => "oracle.db",
        "postgres" => "postgresql",
        "redshift" => "aws.redshift",
        "spanner" => "gcp.spanner",

        "AmazonSQS" | "aws.sqs" => "aws_sqs",
        "aws_sns" => "aws.sns",
        "azure.eventgrid" => "eventgrid",
        "azure.eventhubs" => "eventhubs",
        "azure.servicebus" => "servicebus",
        "gcp.pubsub" => "gcp_pubsub",
        name => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_has_the_same_spellings() {
        let console = include_str!("../../../web-admin/src/trace/semconv.ts");
        let declarations = Vec::from_iter(console.split("export const ").skip(1));
        assert_ne!(declarations.len(), 0);

        for declaration in declarations {
            let (name, rest) = declaration.split_once(" = ").unwrap();
            let (list, _) = rest.split_once(';').unwrap();
            let keys = Vec::from_iter(list.split('"').skip(1).step_by(2));

            let expected = ATTRIBUTES.iter().find(|(known, _)| *known == name);
            assert_eq!(Some(keys.as_slice()), expected.map(|it| it.1), "{name}");
        }
    }
}
