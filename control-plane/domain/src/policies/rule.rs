//! What a policy does. What every type and field means stands in `api/proto/takt/control/log/v1/policies.proto`.

pub use takt_policy::rule::kind;
pub(super) use takt_policy::size::{inner, said};
pub use takt_stored::policy_rule::Rule;

/// Whether it is true or false of a trace by itself, whatever other traces there are and however the
/// coin falls. Only such a rule can be inverted or be a reason to drop: the others keep by randomness or
/// by what else there is, and their opposite would keep traces whose weight nobody can tell.
pub(super) fn is_condition(rule: &Rule) -> bool {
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
        Rule::And(_) | Rule::Not(_) => inner(rule).into_iter().all(is_condition),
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
