//! The rules of sampling policies. `api/proto/takt/control/log/v1/policies.proto` documents each type and field.

pub use takt_control_stored::policy_rule::Rule;
pub use takt_policy::rule::rule_type_name;
pub(super) use takt_policy::size::{child_rules, unwrap_rules};

/// Returns whether a rule depends only on the trace itself, and not on randomness or on other traces.
///
/// Only such a rule can be negated or used to drop traces. Takt estimates totals from each kept trace's probability of
/// being kept, and would not know that probability after negating a random or rate-limited rule.
pub(super) fn depends_only_on_trace(rule: &Rule) -> bool {
    match rule {
        Rule::AlwaysSample(_)
        | Rule::Latency(_)
        | Rule::StatusCode(_)
        | Rule::StringAttribute(_)
        | Rule::NumericAttribute(_)
        | Rule::BooleanAttribute(_)
        | Rule::TraceState(_)
        | Rule::TraceFlags(_)
        | Rule::SpanCount(_)
        | Rule::OttlCondition(_)
        | Rule::Traceql(_) => true,
        Rule::And(_) | Rule::Not(_) => child_rules(rule).into_iter().all(depends_only_on_trace),
        Rule::Probabilistic(_)
        | Rule::RateLimiting(_)
        | Rule::BytesLimiting(_)
        | Rule::Drop(_)
        | Rule::Composite(_)
        | Rule::FirstMatch(_)
        | Rule::Diversity(_)
        | Rule::Volumetric(_)
        | Rule::Adaptive(_)
        | Rule::Anomaly(_)
        | Rule::Extension(_) => false,
    }
}
