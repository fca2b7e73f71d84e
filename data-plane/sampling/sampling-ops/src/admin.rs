//! Looks up and counts sampling decisions for the admin API (ADR 51), which has already authorised the caller.
//!
//! That caller may have no permission to read traces, so the responses must not contain span data.

use std::collections::BTreeMap;
use std::slice;

use takt_kit::{ApiError, ErrorCode, ReadCaller};
use takt_model::{TenantId, TraceId, UnixNano};
use takt_policy::sampling::PolicyId;
use takt_query::{Executor, QueryError, ReadApi, ReadRequest, RequestContext, TrackedRead};
use takt_sampling::{DailySamplingCounts, PolicyEffect, TailPolicySet};
use takt_store::decision_counts::RETENTION;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::counts::decision_history;
use crate::decision::{NamedPolicy, SamplingOutcome};
use crate::explain::{SamplingExplanation, explain};

/// Returns whether a trace was kept or dropped, and why.
///
/// # Errors
/// Fails if the tenant is deleted or runs too many queries, or if stored spans cannot be read.
pub async fn trace_decision(
    executor: Executor,
    caller: ReadCaller,
    tenant: TenantId,
    id: TraceId,
) -> Result<wire::TraceDecision, Status> {
    let request = ReadRequest::new("DecisionService/GetDecision");
    let request = request.with_parameter("traceId", id.to_string());
    let tenants = slice::from_ref(&tenant);
    let work = |context| async move { Box::pin(explain(&context, tenants, id)).await };
    let explanation = run_admin_query(&executor, caller, &tenant, request, work).await?;
    Ok(decision_to_wire(explanation))
}

/// Returns the numbers of a tenant's decisions by day and policy, summed over all samplers.
///
/// # Errors
/// Fails if the tenant is deleted, runs too many queries or has spans in another cell.
pub async fn decision_counts(
    executor: Executor,
    caller: ReadCaller,
    tenant: TenantId,
) -> Result<wire::GetDecisionCountsResponse, Status> {
    let request = ReadRequest::new("DecisionService/GetDecisionCounts");
    let tenant = &tenant;
    let work = |context| async move { Box::pin(count_decisions(&context, tenant)).await };
    run_admin_query(&executor, caller, tenant, request, work).await
}

/// Runs `work` like a query of the tenant: it is logged, admitted and timed, and can be cancelled.
///
/// # Errors
/// Fails if the query is not admitted, or `work` fails.
pub async fn run_admin_query<T, F>(
    executor: &Executor,
    caller: ReadCaller,
    tenant: &TenantId,
    request: ReadRequest,
    work: impl FnOnce(RequestContext) -> F,
) -> Result<T, Status>
where
    F: Future<Output = Result<T, QueryError>>,
{
    let tenants = vec![tenant.clone()];
    if let Err(error) = executor.view().ensure_tenant_may_read(tenant) {
        let recorder = executor.recorder();
        recorder.record_rejection(
            &caller,
            ReadApi::Admin,
            &tenants,
            request,
            &error.to_string(),
        );
        return Err(error.to_grpc_status());
    }

    let context = RequestContext::new(executor).with_reader(caller, ReadApi::Admin);
    let mut read = TrackedRead::begin(&context, tenants, request);
    read.admit().map_err(to_admin_status)?;
    let result = read.run(work(read.context().clone())).await;
    read.finish(result).map_err(to_admin_status)
}

pub(crate) fn to_admin_status(error: QueryError) -> Status {
    match error {
        // Clients of the admin API tell errors apart by their reason code.
        QueryError::Invalid(invalid) => {
            ApiError::new(ErrorCode::Invalid, "QUERY_INVALID", invalid.to_string()).to_grpc_status()
        }
        other => other.to_grpc(),
    }
}

fn decision_to_wire(explanation: SamplingExplanation) -> wire::TraceDecision {
    let nanos = |seconds: Option<u64>| UnixNano::from_secs(seconds.unwrap_or(0)).0;
    let decided = explanation.decided;
    let outcome = match decided.outcome {
        SamplingOutcome::Kept => wire::DecisionOutcome::Kept,
        SamplingOutcome::Dropped => wire::DecisionOutcome::Dropped,
        SamplingOutcome::Waiting => wire::DecisionOutcome::Waiting,
        SamplingOutcome::Refused => wire::DecisionOutcome::Rejected,
        SamplingOutcome::Unknown => wire::DecisionOutcome::Unknown,
    };
    wire::TraceDecision {
        trace_id: decided.trace_id,
        outcome: outcome.into(),
        policy_id: decided.policy.as_ref().map(|policy| policy.id),
        policy_name: decided.policy.and_then(|it| it.name).unwrap_or_default(),
        policy_set_version: decided.verdict.version.unwrap_or(0),
        probability: decided.verdict.share,
        decided_at: nanos(explanation.decided_at),
        restorable_until: nanos(explanation.kept_until),
        restored: decided.verdict.restored,
        revived: decided.verdict.revived,
        complete: decided.complete,
        waits_for_root: decided.waits_for_root,
        rejected_at: nanos(decided.refused.as_ref().map(|rejection| rejection.at)),
        rejection_reason: decided.refused.map(|it| it.reason).unwrap_or_default(),
        missing: decided.missing,
    }
}

async fn count_decisions(
    context: &RequestContext,
    tenant: &TenantId,
) -> Result<wire::GetDecisionCountsResponse, QueryError> {
    let tenants = slice::from_ref(tenant);
    let report = Box::pin(decision_history(context, tenants, RETENTION)).await?;
    let mut response = wire::GetDecisionCountsResponse {
        missing: Vec::from_iter(report.missing),
        ..wire::GetDecisionCountsResponse::default()
    };
    let view = context.executor().view();
    let policies = view.sampling.tail_policies(tenant).map(AsRef::as_ref);
    for day in &report.days {
        response.totals.push(wire::DecisionCount {
            period_start: UnixNano::from_secs(day.start).0,
            period_end: UnixNano::from_secs(day.end()).0,
            kept: day.kept,
            dropped: day.traces.saturating_sub(day.kept),
        });
        response.policies.extend(counts_by_policy(day, policies));
    }
    Ok(response)
}

fn counts_by_policy(
    day: &DailySamplingCounts,
    policies: Option<&TailPolicySet>,
) -> Vec<wire::PolicyDecisionCount> {
    let mut rows = BTreeMap::<u32, wire::PolicyDecisionCount>::new();
    for count in &day.policies {
        let row = rows.entry(count.id).or_insert_with(|| {
            let policy = NamedPolicy::lookup(policies, PolicyId(count.id));
            wire::PolicyDecisionCount {
                period_start: UnixNano::from_secs(day.start).0,
                policy_id: policy.id,
                policy_name: policy.name.unwrap_or_default(),
                ..wire::PolicyDecisionCount::default()
            }
        });
        match count.effect {
            PolicyEffect::Kept => row.kept += count.traces,
            PolicyEffect::Dropped => row.dropped += count.traces,
            PolicyEffect::WouldKeep => row.would_keep += count.traces,
            PolicyEffect::WouldDrop => row.would_drop += count.traces,
        }
    }
    rows.into_values().collect()
}
