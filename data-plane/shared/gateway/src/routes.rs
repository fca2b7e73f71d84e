//! The access rule of each HTTP path and gRPC method. Every new endpoint must be added here. A gRPC method without a
//! rule does not compile, and the gateway rejects an HTTP path that is not listed.

use takt_policy::scope::Scope;
use takt_wire::methods::{AdminMethod, DataMethod};

/// The access that an endpoint requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteAccess {
    /// The gateway requires no authentication, because the endpoint returns no tenant data.
    Public,
    /// The control plane authenticates and authorises the request itself.
    ControlPlane,
    RequiresScope(Scope),
}

const READS: RouteAccess = RouteAccess::RequiresScope(Scope::TracesRead);
const WRITES: RouteAccess = RouteAccess::RequiresScope(Scope::TracesWrite);
const READS_METRICS: RouteAccess = RouteAccess::RequiresScope(Scope::MetricsRead);
const READS_CONTROL: RouteAccess = RouteAccess::RequiresScope(Scope::ControlRead);

/// The rules for HTTP paths, of which the first match applies. A path must match exactly, except that a trailing `*`
/// matches any non-empty remainder.
const HTTP_ROUTES: &[(&str, RouteAccess)] = &[
    ("/", RouteAccess::Public),
    ("/ready", RouteAccess::Public),
    // The link to logs names internal hosts, and may contain a key.
    ("/console/settings.json", READS),
    // The console's files are the same for every user. It loads its data through authenticated endpoints.
    ("/console", RouteAccess::Public),
    ("/console/", RouteAccess::Public),
    ("/console/*", RouteAccess::Public),
    // OAuth clients read this metadata to find out where to get a token.
    ("/.well-known/oauth-protected-resource", RouteAccess::Public),
    (
        "/.well-known/oauth-protected-resource/*",
        RouteAccess::Public,
    ),
    ("/api/echo", RouteAccess::Public),
    ("/api/status/buildinfo", RouteAccess::Public),
    ("/api/traces/*", READS),
    ("/api/v2/traces/*", READS),
    ("/api/latency/compare", READS),
    ("/api/attribute-rules/preview", READS),
    ("/api/incidents", READS),
    // Accepting an incident resolves its alert.
    (
        "/api/incidents/accept/*",
        RouteAccess::RequiresScope(Scope::RulesWrite),
    ),
    ("/api/incidents/*", READS),
    ("/api/errors", READS),
    ("/api/statements", READS),
    ("/api/search", READS),
    ("/api/v2/find", READS),
    ("/api/search/tags", READS),
    ("/api/search/tag/*", READS),
    ("/api/v2/search/tags", READS),
    ("/api/v2/search/tag/*", READS),
    ("/api/differences", READS_METRICS),
    ("/api/metrics/query", READS_METRICS),
    ("/api/metrics/query_range", READS_METRICS),
    ("/api/services", READS_METRICS),
    ("/api/sampling/explain/*", READS),
    ("/api/sampling/simulate", READS),
    ("/api/sampling/anomalies", READS),
    ("/api/sampling/days", READS),
    ("/api/sampling/decisions", READS),
    ("/api/sampling/explain", READS),
    ("/api/sampling/restore", WRITES),
    ("/api/sampling/restore/*", WRITES),
    ("/api/refusals", READS),
    // SDKs fetch their sampling settings with the token that they use to send spans.
    ("/sampling", WRITES),
    ("/api/sampling", WRITES),
    ("/GetSamplingRules", WRITES),
    ("/SamplingTargets", WRITES),
    ("/api/mcp", READS),
    (
        "/prometheus/api/v1/rules",
        RouteAccess::RequiresScope(Scope::RulesRead),
    ),
    (
        "/prometheus/api/v1/alerts",
        RouteAccess::RequiresScope(Scope::RulesRead),
    ),
    ("/metrics/tenants/*", READS_METRICS),
    ("/metrics", READS_CONTROL),
    ("/usage_metrics", READS_CONTROL),
    ("/status", READS_CONTROL),
    ("/status/*", READS_CONTROL),
    ("/partition-ring", READS_CONTROL),
    ("/partition/ring", READS_CONTROL),
    (
        "/partition/losses",
        RouteAccess::RequiresScope(Scope::ControlNode),
    ),
    (
        "/live-store/*",
        RouteAccess::RequiresScope(Scope::ControlNode),
    ),
    ("/admin/api/v3/*", RouteAccess::ControlPlane),
    ("/adaptive-traces/api/v1/*", RouteAccess::ControlPlane),
];

/// Returns the rule for a path, or `None` if there is no such endpoint.
#[must_use]
pub fn required_access(path: &str, is_grpc: bool) -> Option<RouteAccess> {
    if is_grpc {
        return grpc_method_access(path);
    }
    let fits = |(page, _): &&(&str, RouteAccess)| match page.strip_suffix('*') {
        Some(begin) => path
            .strip_prefix(begin)
            .is_some_and(|rest| !rest.is_empty()),
        None => path == *page,
    };
    HTTP_ROUTES.iter().find(fits).map(|(_, rule)| *rule)
}

fn grpc_method_access(path: &str) -> Option<RouteAccess> {
    let tools = ["/grpc.health.v1.Health/", "/grpc.reflection."];
    if tools.iter().any(|begin| path.starts_with(begin)) {
        return Some(RouteAccess::Public);
    }
    if AdminMethod::of_path(path).is_some() {
        return Some(RouteAccess::ControlPlane);
    }
    Some(match DataMethod::of_path(path)? {
        DataMethod::StreamingQuerierSearch
        | DataMethod::StreamingQuerierSearchTags
        | DataMethod::StreamingQuerierSearchTagsV2
        | DataMethod::StreamingQuerierSearchTagValues
        | DataMethod::StreamingQuerierSearchTagValuesV2 => READS,
        DataMethod::StreamingQuerierMetricsQueryRange
        | DataMethod::StreamingQuerierMetricsQueryInstant => READS_METRICS,
        DataMethod::SamplingManagerGetSamplingStrategy => WRITES,
        DataMethod::BackendSchedulerSubmitRedaction => RouteAccess::ControlPlane,
        DataMethod::QuerierRun
        | DataMethod::LiveOpen
        | DataMethod::LiveAsk
        | DataMethod::LiveObserve => RouteAccess::RequiresScope(Scope::ControlNode),
    })
}
