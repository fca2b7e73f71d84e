//! Operations on the results of tail sampling: explain a decision, backtest and recommend policies, restore dropped
//! traces, and repair partly kept ones.
//!
//! They read spans through `takt-query`. Only [`DroppedTraceRestorer`] and [`repair_partly_kept_traces`] write.
//!
//! `takt-query-api` serves the operations over HTTP. The binary starts the background tasks, and connects
//! [`recommend()`], [`trace_decision`] and [`decision_counts`] to the admin API. Start reading at [`find_decision`], or
//! at `backtest.rs` for backtests and recommendations.

mod admin;
mod backtest;
mod compare;
mod counts;
mod decision;
mod explain;
mod recommend;
mod repair;
mod restore;
mod simulate;

use takt_model::TenantId;
use takt_query::{InvalidRequest, QueryError, RequestContext};

pub use admin::{decision_counts, run_admin_query, trace_decision};
pub use backtest::DEFAULT_BACKTEST_SPANS;
pub use compare::compare_policy_sets;
pub use counts::{DecisionHistory, decision_history};
pub use decision::{SamplingDecisionReport, SamplingOutcome, find_decision};
pub use explain::{
    DetectedAnomaly, SamplingExplanation, explain, list_anomalies, observed_traffic,
    recent_rejections,
};
pub use recommend::recommend;
pub use repair::repair_partly_kept_traces;
pub use restore::{DroppedTraceRestorer, RestoreCounts};
pub use simulate::{BacktestReport, TrafficVolume, simulate};

/// Returns the only tenant of a request. Fails if there are several, or if the caller may see only some of the tenant's
/// spans, because sampling decisions depend on whole traces.
fn single_tenant<'a>(
    context: &RequestContext,
    tenants: &'a [TenantId],
) -> Result<&'a TenantId, QueryError> {
    let [tenant] = tenants else {
        return Err(
            InvalidRequest::message("this endpoint accepts only one tenant per request").into(),
        );
    };
    if !context.has_full_access(tenants) {
        return Err(InvalidRequest::message(
            "viewing sampling results requires access to all of the tenant's spans",
        )
        .into());
    }
    Ok(tenant)
}
