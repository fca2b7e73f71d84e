//! Compares the bytes that several sets of policies would keep, for the remedies of the admin API.

use std::sync::Arc;

use takt_kit::ReadCaller;
use takt_model::{TenantId, TimeRange};
use takt_policy::recommendation::KeptBytes;
use takt_policy::sampling::PolicyId;
use takt_query::{Executor, InvalidRequest, QueryError, ReadRequest, RequestContext};
use takt_sampling::TailPolicySet;
use takt_wire::takt::control::log::v1::PolicySpec;
use tonic::Status;

use crate::admin::run_admin_query;
use crate::backtest::{BacktestResult, TraceClass, run_backtest};

/// Number of spans to read. A user waits for the result, and needs only two digits of it.
const MAX_SPANS: u64 = 1_000_000;

/// Evaluates policy sets on a tenant's traces in `range`. An empty set keeps every trace.
///
/// To measure the kept bytes of an `attribute` as well, one of the sets must read it.
///
/// # Errors
/// Fails if the backtest fails or finds no traces, or if a policy uses an unsupported feature.
pub async fn compare_policy_sets(
    executor: &Executor,
    caller: ReadCaller,
    tenant: &TenantId,
    range: TimeRange,
    sets: Vec<Vec<PolicySpec>>,
    attribute: Option<String>,
) -> Result<KeptBytes, Status> {
    let request = ReadRequest::new("VolumeService/ListRemedies").with_parameter("step", "backtest");
    let work = |context: RequestContext| async move {
        Box::pin(measure_kept_bytes(&context, tenant, range, sets, attribute)).await
    };
    run_admin_query(executor, caller, tenant, request, work).await
}

async fn measure_kept_bytes(
    context: &RequestContext,
    tenant: &TenantId,
    range: TimeRange,
    sets: Vec<Vec<PolicySpec>>,
    attribute: Option<String>,
) -> Result<KeptBytes, QueryError> {
    let count = sets.len();
    let compile = |specs: &Vec<PolicySpec>| {
        let set = TailPolicySet::for_backtest((1..).map(PolicyId).zip(specs));
        set.map(Arc::new)
            .map_err(|unsupported| InvalidRequest::message(unsupported.to_string()))
    };
    let compile_all = move || sets.iter().map(compile).collect::<Result<Vec<_>, _>>();
    let sets = context.handler_share(tenant).call(compile_all).await?;

    let report = move |backtest: &BacktestResult| summarize(backtest, count);
    let kept = run_backtest(context, tenant, (range, MAX_SPANS), sets, attribute, report).await?;
    let no_traces = "a backtest needs recent traces, but none are stored; send some, or raise `sampling.dropped_retention`";
    Ok(kept.ok_or_else(|| InvalidRequest::message(no_traces))?)
}

fn summarize(backtest: &BacktestResult, sets: usize) -> Option<KeptBytes> {
    let bytes = |is_counted: &dyn Fn(&TraceClass) -> bool| {
        backtest.estimate_counts(is_counted).bytes as f64
    };
    let all = bytes(&|_| true);
    let kept_by = |set: usize, other: usize| {
        bytes(&|class| class.outcomes[set].is_kept && class.outcomes[other].is_kept) / all
    };

    (all > 0.0).then(|| KeptBytes {
        by_set: (0..sets).map(|set| kept_by(set, set)).collect(),
        by_set_and_first: (0..sets).map(|set| kept_by(set, 0)).collect(),
        attribute_by_first: kept_fraction_of_attribute(backtest),
        missing: backtest.missing.clone(),
    })
}

fn kept_fraction_of_attribute(backtest: &BacktestResult) -> Option<f64> {
    let all = backtest.estimate_attribute_bytes(|_| true);
    let kept = backtest.estimate_attribute_bytes(|class| class.outcomes[0].is_kept);
    (all > 0.0).then(|| kept / all)
}
