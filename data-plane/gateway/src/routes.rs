//! What each page and method needs: the one place where a new one must be entered. A new method without a rule does not build,
//! and a page that is not here is not let through.

use takt_policy::scope::Scope;
use takt_wire::methods::{AdminMethod, DataMethod};

/// What a caller of a page or method must show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Nothing: it tells no more than that there is a server.
    Open,
    /// What the control plane asks for, whose guard stands there.
    Guarded,
    Needs(Scope),
}

const READS: Rule = Rule::Needs(Scope::TracesRead);
const WRITES: Rule = Rule::Needs(Scope::TracesWrite);
const MEASURES: Rule = Rule::Needs(Scope::MetricsRead);
const OPERATES: Rule = Rule::Needs(Scope::ControlRead);

/// Whole paths; `*` at the end stands for one or more parts.
const PAGES: &[(&str, Rule)] = &[
    ("/", Rule::Open),
    ("/ready", Rule::Open),
    // The files of the console are the same for everybody; what they show is asked for like anything else.
    ("/console", Rule::Open),
    ("/console/", Rule::Open),
    ("/console/*", Rule::Open),
    ("/api/echo", Rule::Open),
    ("/api/status/buildinfo", Rule::Open),
    ("/api/traces/*", READS),
    ("/api/v2/traces/*", READS),
    ("/api/latency/compare", READS),
    ("/api/search", READS),
    ("/api/v2/find", READS),
    ("/api/search/tags", READS),
    ("/api/search/tag/*", READS),
    ("/api/v2/search/tags", READS),
    ("/api/v2/search/tag/*", READS),
    ("/api/differences", MEASURES),
    ("/api/metrics/query", MEASURES),
    ("/api/metrics/query_range", MEASURES),
    ("/api/services", MEASURES),
    ("/api/sampling/explain/*", READS),
    ("/api/sampling/simulate", READS),
    ("/api/sampling/anomalies", READS),
    ("/api/sampling/days", READS),
    ("/api/sampling/decisions", READS),
    ("/api/sampling/explain", READS),
    ("/api/sampling/restore", WRITES),
    ("/api/sampling/restore/*", WRITES),
    ("/api/refusals", READS),
    // SDKs ask what to sample with the token that they send with.
    ("/sampling", WRITES),
    ("/api/sampling", WRITES),
    ("/GetSamplingRules", WRITES),
    ("/SamplingTargets", WRITES),
    ("/api/mcp", READS),
    ("/prometheus/api/v1/rules", Rule::Needs(Scope::RulesRead)),
    ("/prometheus/api/v1/alerts", Rule::Needs(Scope::RulesRead)),
    ("/metrics/tenants/*", MEASURES),
    ("/metrics", OPERATES),
    ("/usage_metrics", OPERATES),
    ("/status", OPERATES),
    ("/status/*", OPERATES),
    ("/partition-ring", OPERATES),
    ("/partition/ring", OPERATES),
    ("/partition/losses", Rule::Needs(Scope::ControlNode)),
    ("/live-store/*", Rule::Needs(Scope::ControlNode)),
    ("/admin/api/v3/*", Rule::Guarded),
    ("/adaptive-traces/api/v1/*", Rule::Guarded),
];

/// The rule of a path; `None` if there is no such page or method.
#[must_use]
pub fn rule(path: &str, is_grpc: bool) -> Option<Rule> {
    if is_grpc {
        return of_method(path);
    }
    let fits = |(page, _): &&(&str, Rule)| match page.strip_suffix('*') {
        Some(begin) => path
            .strip_prefix(begin)
            .is_some_and(|rest| !rest.is_empty()),
        None => path == *page,
    };
    PAGES.iter().find(fits).map(|(_, rule)| *rule)
}

fn of_method(path: &str) -> Option<Rule> {
    let tools = ["/grpc.health.v1.Health/", "/grpc.reflection."];
    if tools.iter().any(|begin| path.starts_with(begin)) {
        return Some(Rule::Open);
    }
    if AdminMethod::of_path(path).is_some() {
        return Some(Rule::Guarded);
    }
    Some(match DataMethod::of_path(path)? {
        DataMethod::StreamingQuerierSearch
        | DataMethod::StreamingQuerierSearchTags
        | DataMethod::StreamingQuerierSearchTagsV2
        | DataMethod::StreamingQuerierSearchTagValues
        | DataMethod::StreamingQuerierSearchTagValuesV2 => READS,
        DataMethod::StreamingQuerierMetricsQueryRange
        | DataMethod::StreamingQuerierMetricsQueryInstant => MEASURES,
        DataMethod::SamplingManagerGetSamplingStrategy => WRITES,
        DataMethod::BackendSchedulerSubmitRedaction => Rule::Guarded,
        DataMethod::QuerierRun
        | DataMethod::LiveOpen
        | DataMethod::LiveAsk
        | DataMethod::LiveObserve => Rule::Needs(Scope::ControlNode),
    })
}
