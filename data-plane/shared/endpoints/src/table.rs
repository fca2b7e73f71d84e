//! The HTTP endpoints of the API port, in the order in which `/status/endpoints` lists them.

use http::Method;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::Value;
use takt_policy::scope::Scope;

use crate::RouteAccess::{ControlPlane, Public, RequiresScope};
use crate::parameters::*;
use crate::{Endpoint, ResponseBody, RouteAccess, responses};

const READS: RouteAccess = RequiresScope(Scope::TracesRead);
const WRITES: RouteAccess = RequiresScope(Scope::TracesWrite);
const READS_METRICS: RouteAccess = RequiresScope(Scope::MetricsRead);
const READS_RULES: RouteAccess = RequiresScope(Scope::RulesRead);
const WRITES_RULES: RouteAccess = RequiresScope(Scope::RulesWrite);
const READS_CONTROL: RouteAccess = RequiresScope(Scope::ControlRead);
const NODES: RouteAccess = RequiresScope(Scope::ControlNode);

const GET: &[Method] = &[Method::GET];
const POST: &[Method] = &[Method::POST];
const GET_POST: &[Method] = &[Method::GET, Method::POST];
const GET_DELETE: &[Method] = &[Method::GET, Method::DELETE];
const POST_DELETE: &[Method] = &[Method::POST, Method::DELETE];
const GET_POST_DELETE: &[Method] = &[Method::GET, Method::POST, Method::DELETE];

const TAG_NAME_PARAMETERS: &[Parameter] =
    &[SCOPE, Q, QUERY, START, END, SINCE, LIMIT, MAX_STALE_VALUES];
const TAG_VALUE_PARAMETERS: &[Parameter] = &[Q, QUERY, START, END, SINCE, LIMIT, MAX_STALE_VALUES];
const TIMELINE_PARAMETERS: &[Parameter] =
    &[Q, QUERY, START, END, SINCE, SERVICE, NAMESPACE, ENVIRONMENT];

/// Defines a static for each endpoint, and the list `ALL`. A doc comment is also the summary in the OpenAPI document.
macro_rules! endpoints {
    ($($(#[doc = $doc:literal])+ $name:ident = $definition:expr;)+) => {
        $(
            $(#[doc = $doc])+
            pub static $name: Endpoint = Endpoint {
                name: stringify!($name),
                summary: concat!($($doc),+).trim_ascii(),
                ..$definition
            };
        )+

        pub static ALL: &[&Endpoint] = &[$(&$name),+];
    };
}

endpoints! {
    /// Returns a trace, with its spans in `batches`.
    TRACE_V1 = query(GET_POST, "/api/traces/{id}", READS, "api_traces_traceid")
        .or_other_methods()
        .with_path_parameter(TRACE_ID)
        .with_parameters(&[START, END, SINCE, MODE]);
    /// Returns a trace, or those of its spans that match a filter.
    TRACE_V2 = query(GET_POST, "/api/v2/traces/{id}", READS, "api_v2_traces_traceid")
        .or_other_methods()
        .with_path_parameter(TRACE_ID)
        .with_parameters(&[
            START, END, SINCE, MODE, Q, KEEP_HIERARCHY, ANCESTOR_DEPTH, MATCH_DEPTH,
            SPAN_PRUNING, SPAN_PRUNING_MIN_SPANS, SPAN_PRUNING_MAX_PARENT_DEPTH, SPAN_PRUNING_GROUP_BY,
        ]);
    /// Compares two traces.
    TRACE_DIFF = query(POST, "/api/v2/traces/diff", READS, "api_v2_traces_diff")
        .or_other_methods()
        .with_request_body("application/json");
    /// Returns the critical path, self times and serial calls of a trace.
    TRACE_ANALYSIS = query(GET_POST, "/api/v2/traces/{id}/analysis", READS, "api_v2_traces_analysis")
        .or_other_methods()
        .with_path_parameter(TRACE_ID)
        .with_parameters(&[START, END, SINCE, MODE]);
    /// Explains why requests are slower than in a baseline.
    LATENCY_COMPARISON = query(GET_POST, "/api/latency/compare", READS, "api_latency_compare")
        .or_other_methods()
        .with_parameters(&[Q, QUERY, START, END, SINCE, BASELINE_Q, BASELINE_START, BASELINE_END, LIMIT]);

    /// Returns the traces that match a query.
    SEARCH = query(GET_POST, "/api/search", READS, "api_search")
        .or_other_methods()
        .with_parameters(&[Q, QUERY, START, END, SINCE, LIMIT, SPSS, PAGE, TAGS, MIN_DURATION, MAX_DURATION]);
    /// Looks a value up as a trace ID and in all attributes.
    FIND = query(GET_POST, "/api/v2/find", READS, "api_v2_find")
        .or_other_methods()
        .with_parameters(&[VALUE.required(), START, END, SINCE, LIMIT, PAGE]);
    /// Lists the names of attributes.
    TAG_NAMES_V1 = query(GET_POST, "/api/search/tags", READS, "api_search_tags")
        .or_other_methods()
        .with_parameters(TAG_NAME_PARAMETERS);
    /// Lists the names of attributes and intrinsics, by scope.
    TAG_NAMES_V2 = query(GET_POST, "/api/v2/search/tags", READS, "api_v2_search_tags")
        .or_other_methods()
        .with_parameters(TAG_NAME_PARAMETERS);
    /// Lists the values of an attribute, as text.
    TAG_VALUES_V1 = query(GET_POST, "/api/search/tag/{*name}/values", READS, "api_search_tag_tagname_values")
        .or_other_methods()
        .with_path_parameter(TAG)
        .with_parameters(TAG_VALUE_PARAMETERS);
    /// Lists the values of an attribute or intrinsic, with their types.
    TAG_VALUES_V2 = query(GET_POST, "/api/v2/search/tag/{*name}/values", READS, "api_v2_search_tag_tagname_values")
        .or_other_methods()
        .with_path_parameter(TAG)
        .with_parameters(TAG_VALUE_PARAMETERS);

    /// Runs a metrics query, and returns a value for each step.
    METRICS_RANGE = query(GET_POST, "/api/metrics/query_range", READS_METRICS, "api_metrics_query_range")
        .or_other_methods()
        .with_parameters(&[Q, QUERY, START, END, SINCE, STEP, EXEMPLARS, MAX_SERIES]);
    /// Runs a metrics query, and returns one value for each series.
    METRICS_INSTANT = query(GET_POST, "/api/metrics/query", READS_METRICS, "api_metrics_query")
        .or_other_methods()
        .with_parameters(&[Q, QUERY, START, END, SINCE]);
    /// Ranks the attribute values that set a selection of spans apart.
    DIFFERENCES = query(GET_POST, "/api/differences", READS_METRICS, "api_differences")
        .with_parameters(&[
            SELECTION, SELECTION_START, SELECTION_END, Q, QUERY, START, END, SINCE, SAMPLE_SPANS, LIMIT,
        ]);
    /// Shows what attribute rules would change in stored spans.
    RULE_PREVIEW = query(GET_POST, "/api/attribute-rules/preview", READS, "api_attribute_rules_preview")
        .with_parameters(&[RULES, Q, QUERY, START, END, SINCE, LIMIT]);

    /// Returns the health and the calls of each service.
    SERVICES = query(GET_POST, "/api/services", READS_METRICS, "api_services")
        .or_other_methods()
        .with_parameters(&[Q, QUERY, START, END, SINCE, SERVICE, NAMESPACE, ENVIRONMENT, POINTS, COMPARE]);
    /// Returns the incidents in a time range, with their causes.
    INCIDENTS = query(GET_POST, "/api/incidents", READS, "api_incidents")
        .or_other_methods()
        .with_parameters(TIMELINE_PARAMETERS);
    /// Returns a report with one stored incident.
    INCIDENT = query(GET, "/api/incidents/{id}", READS, "api_incidents_id")
        .with_path_parameter(INCIDENT_ID);
    /// Accepts the behaviour of an incident as normal, which resolves its alert. `DELETE` undoes that.
    ACCEPT_INCIDENT = query(POST_DELETE, "/api/incidents/accept/{id}", WRITES_RULES, "api_incidents_accept_id")
        .with_path_parameter(INCIDENT_ID);
    /// Returns the errors in a time range, in groups.
    ERRORS = query(GET_POST, "/api/errors", READS, "api_errors")
        .or_other_methods()
        .with_parameters(TIMELINE_PARAMETERS);
    /// Returns the database statements that take the most time.
    STATEMENTS = query(GET_POST, "/api/statements", READS, "api_statements")
        .or_other_methods()
        .with_parameters(TIMELINE_PARAMETERS);

    /// Counts the spans that Takt rejected in the last hour, by reason.
    REJECTIONS = query(GET, "/api/refusals", READS, "api_refusals");
    /// Lists the anomalies that sampling policies have detected.
    SAMPLING_ANOMALIES = query(GET, "/api/sampling/anomalies", READS, "api_sampling_anomalies");
    /// Counts today's and yesterday's traces by sampling policy.
    SAMPLING_DAYS = query(GET, "/api/sampling/days", READS, "api_sampling_days");
    /// Returns the sampling decisions about several traces.
    SAMPLING_DECISIONS = query(GET_POST, "/api/sampling/decisions", READS, "api_sampling_decisions")
        .with_parameters(&[IDS.required()]);
    /// Explains the sampling decisions about several traces.
    EXPLAIN_TRACES = query(GET_POST, "/api/sampling/explain", READS, "api_sampling_explain")
        .with_parameters(&[IDS.required()]);
    /// Explains the sampling decision about one trace.
    EXPLAIN_TRACE = query(GET, "/api/sampling/explain/{id}", READS, "api_sampling_explain_id")
        .with_path_parameter(TRACE_ID);
    /// Restores several dropped traces.
    RESTORE_TRACES = query(POST, "/api/sampling/restore", WRITES, "api_sampling_restore")
        .with_parameters(&[IDS.required()]);
    /// Restores one dropped trace.
    RESTORE_TRACE = query(POST, "/api/sampling/restore/{id}", WRITES, "api_sampling_restore_id")
        .with_path_parameter(TRACE_ID);
    /// Runs the sampling policies of a `takt.admin.v1.PolicySet` on stored traces.
    BACKTEST = query(POST, "/api/sampling/simulate", READS, "api_sampling_simulate")
        .with_parameters(&[START, END, SINCE, SPANS])
        .with_request_body("application/protobuf");

    /// Serves the Model Context Protocol.
    MCP = query(POST, "/api/mcp", READS, "api_mcp")
        .or_other_methods()
        .with_request_body("application/json")
        .with_json::<Value>();
    /// Tests the connection.
    ECHO = page("/api/echo", Public, "api_echo").with_prefix();
    /// Returns this description of the API, in the OpenAPI format.
    OPENAPI = route(GET, "/api/openapi.json", Public).with_prefix().with_label("api_openapi").with_json::<Value>();

    /// Returns the version, by which Grafana enables features.
    BUILD_INFO = page("/api/status/buildinfo", Public, "api_status_buildinfo").with_json::<responses::BuildInfo>();
    /// Shows the first steps, or redirects a browser to the console.
    HOME = page("/", Public, "home").with_html();
    /// Responds with status 503 and the reason if the process should get no traffic.
    READY = page("/ready", Public, "ready");
    /// Returns the metrics of the process.
    METRICS = page("/metrics", READS_CONTROL, "metrics").with_open_metrics();
    /// Returns the metrics for cost attribution.
    USAGE_METRICS = page("/usage_metrics", READS_CONTROL, "usage_metrics").with_parameters(&[USAGE_SCOPE]);
    /// Shows the version, roles, endpoints, configuration and limits.
    STATUS = page("/status", READS_CONTROL, "status");
    /// Shows the version.
    STATUS_VERSION = page("/status/version", READS_CONTROL, "status_version");
    /// Shows the state of each role.
    STATUS_SERVICES = page("/status/services", READS_CONTROL, "status_services");
    /// Lists the query and status endpoints.
    STATUS_ENDPOINTS = page("/status/endpoints", READS_CONTROL, "status_endpoints");
    /// Shows the effective configuration, with secrets masked.
    STATUS_CONFIG = page("/status/config", READS_CONTROL, "status_config");
    /// Shows the limits of all tenants.
    RUNTIME_CONFIG = page("/status/runtime_config", READS_CONTROL, "status_runtime_config")
        .with_parameters(&[CONFIG_MODE]);
    /// Lists the tenants, as HTML unless the request accepts JSON.
    OVERRIDES = page("/status/overrides", READS_CONTROL, "status_overrides").with_json::<responses::TenantList>();
    /// Shows the limits of one tenant, as HTML unless the request accepts JSON.
    TENANT_OVERRIDES = route(GET, "/status/overrides/{tenant}", READS_CONTROL)
        .or_other_methods()
        .with_path_parameter(TENANT)
        .with_json::<responses::TenantOverrides>();
    /// Returns the slowest queries, without their strings and numbers.
    SLOWEST_QUERIES = page("/status/queries", READS_CONTROL, "status_queries")
        .with_json::<Vec<responses::SlowQuery>>();
    /// Responds once the process has done its pending work.
    SETTLED = route(GET, "/status/settled", READS_CONTROL)
        .with_label("status_settled")
        .with_parameters(&[WORK, REVISION, TIMEOUT])
        .with_json::<responses::Settled>();

    // SDKs fetch their sampling settings with the token that they use to send spans.
    /// Returns a service's head sampling strategy, in the protocol of Jaeger's agent.
    JAEGER_AGENT_SAMPLING = route(GET, "/sampling", WRITES)
        .with_prefix()
        .with_parameters(&[SERVICE.required()])
        .with_json::<Value>();
    /// Returns a service's head sampling strategy, in the protocol of Jaeger's collector.
    JAEGER_SAMPLING = route(GET, "/api/sampling", WRITES)
        .with_prefix()
        .with_parameters(&[SERVICE.required()])
        .with_json::<Value>();
    /// Returns the head sampling rules, in the protocol of X-Ray.
    XRAY_RULES = route(POST, "/GetSamplingRules", WRITES).with_prefix().with_json::<Value>();
    /// Returns the head sampling targets, in the protocol of X-Ray.
    XRAY_TARGETS = route(POST, "/SamplingTargets", WRITES)
        .with_prefix()
        .with_request_body("application/json")
        .with_json::<Value>();

    /// Lists the alerting and recording rules, in Prometheus' format.
    PROMETHEUS_RULES = route(GET, "/prometheus/api/v1/rules", READS_RULES)
        .with_parameters(&[RULE_TYPE, RULE_NAME, RULE_GROUP, RULE_FILE, EXCLUDE_ALERTS])
        .with_json::<responses::Success<responses::RuleGroups>>();
    /// Lists the pending and firing alerts, in Prometheus' format.
    PROMETHEUS_ALERTS = route(GET, "/prometheus/api/v1/alerts", READS_RULES)
        .with_json::<responses::Success<responses::ActiveAlerts>>();
    /// Returns the metrics that the generator derives from a tenant's spans.
    TENANT_METRICS = route(GET, "/metrics/tenants/{tenant}", READS_METRICS).with_path_parameter(TENANT);

    /// Shows the owners of the Kafka partitions, at the path of Tempo's live stores.
    PARTITION_RING = route(GET_POST, "/partition-ring", READS_CONTROL).with_json::<responses::PartitionRing>();
    /// Shows the owners of the Kafka partitions, at the path of Tempo's generators.
    GENERATOR_RING = route(GET_POST, "/partition/ring", READS_CONTROL).with_json::<responses::PartitionRing>();
    /// Lists or dismisses the recorded losses of spans.
    LOSSES = route(GET_DELETE, "/partition/losses", NODES).with_json::<responses::Losses>();
    /// Shows, starts or cancels the draining of this live store.
    PARTITION_DOWNSCALE = route(GET_POST_DELETE, "/live-store/prepare-partition-downscale", NODES)
        .with_json::<responses::DownscaleStatus>();
    /// Shows, sets or clears the marker that this live store is stopping for good.
    DOWNSCALE_MARKER = route(GET_POST_DELETE, "/live-store/prepare-downscale", NODES);

    // The console's files are the same for every user. It loads its data through authenticated endpoints.
    /// Redirects to the console.
    CONSOLE_REDIRECT = route(GET, "/console", Public).with_html();
    /// Returns the console's first page.
    CONSOLE_INDEX = route(GET, "/console/", Public).with_html();
    /// Returns a page or a file of the console.
    CONSOLE_FILE = route(GET, "/console/{*path}", Public).with_path_parameter(PATH).with_html();
    /// Returns the ports on which spans arrive.
    CONSOLE_RECEIVERS = route(GET, "/console/receivers.json", Public).with_json::<responses::ReceiverPorts>();
    /// Lists recent attempts to send spans to the wrong port.
    CONSOLE_MISDIRECTED = route(GET, "/console/misdirected.json", Public).with_json::<Value>();
    // The link to logs names internal hosts, and may contain a key.
    /// Returns the console's settings.
    CONSOLE_SETTINGS = route(GET, "/console/settings.json", READS).with_json::<responses::ConsoleSettings>();

    /// Tells OAuth clients where to get a token for the API (RFC 9728).
    OAUTH_METADATA = route(GET, "/.well-known/oauth-protected-resource", Public).with_json::<Value>();
    /// Tells OAuth clients where to get a token for the MCP endpoint (RFC 9728).
    OAUTH_RESOURCE_METADATA = route(GET, "/.well-known/oauth-protected-resource/{*resource}", Public)
        .with_path_parameter(PATH)
        .with_json::<Value>();

    /// Grafana's admin API. The control plane has its own table of these routes, with the permission of each.
    GRAFANA_ADMIN = route(&[], "/admin/api/v3/{*rest}", ControlPlane).with_path_parameter(PATH);
    /// Grafana's API for sampling policies, which is in the same table.
    GRAFANA_SAMPLING = route(&[], "/adaptive-traces/api/v1/{*rest}", ControlPlane).with_path_parameter(PATH);
}

/// Defines an endpoint that has no parameters and responds with text.
const fn route(methods: &'static [Method], path: &'static str, access: RouteAccess) -> Endpoint {
    Endpoint {
        name: "",
        summary: "",
        path,
        is_prefixed: false,
        methods,
        accepts_other_methods: false,
        access,
        label: None,
        path_parameter: None,
        parameters: &[],
        request_body: None,
        response: ResponseBody::Text,
    }
}

/// Defines an endpoint that reads a tenant's data, and so appears in the query log.
const fn query(
    methods: &'static [Method],
    path: &'static str,
    access: RouteAccess,
    label: &'static str,
) -> Endpoint {
    Endpoint {
        response: ResponseBody::QueryResult,
        ..route(methods, path, access).with_prefix().with_label(label)
    }
}

/// Defines one of Tempo's status pages.
const fn page(path: &'static str, access: RouteAccess, label: &'static str) -> Endpoint {
    route(GET, path, access)
        .or_other_methods()
        .with_label(label)
}

impl Endpoint {
    const fn or_other_methods(mut self) -> Self {
        self.accepts_other_methods = true;
        self
    }

    const fn with_prefix(mut self) -> Self {
        self.is_prefixed = true;
        self
    }

    const fn with_label(mut self, label: &'static str) -> Self {
        self.label = Some(label);
        self
    }

    const fn with_path_parameter(mut self, parameter: Parameter) -> Self {
        self.path_parameter = Some(parameter.required());
        self
    }

    const fn with_parameters(mut self, parameters: &'static [Parameter]) -> Self {
        self.parameters = parameters;
        self
    }

    const fn with_request_body(mut self, media_type: &'static str) -> Self {
        self.request_body = Some(media_type);
        self
    }

    const fn with_html(mut self) -> Self {
        self.response = ResponseBody::Html;
        self
    }

    const fn with_open_metrics(mut self) -> Self {
        self.response = ResponseBody::OpenMetrics;
        self
    }

    const fn with_json<T: JsonSchema>(mut self) -> Self {
        self.response = ResponseBody::Json(SchemaGenerator::subschema_for::<T>);
        self
    }
}
