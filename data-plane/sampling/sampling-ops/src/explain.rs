//! Explains the sampling decision for a trace, and reports what a tenant's policies have observed.

use std::collections::{BTreeMap, HashSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_block::{SamplingVerdict, TraceCompleteness};
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, SamplingVote};
use takt_query::scan::{
    BUFFERED_SPANS_NOTICE, IngestReport, PARTLY_DROPPED_NOTICE, collect_ingest_report,
    dropped_spans_warning, read_trace, recorded_sampling_decisions,
};
use takt_query::work::QueryHandle;
use takt_query::{Executor, QueryError, RequestContext};
use takt_sampling::{Anomaly, TailPolicySet};
use takt_trace::{Projection, SpanColumns};

use crate::decision::{
    NamedPolicy, SamplingDecisionReport, SamplingOutcome, recent_sampling_decision,
    set_missing_trace_outcome,
};
use crate::single_tenant;

/// The decision for a trace, with details from its spans.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SamplingExplanation {
    #[serde(flatten)]
    pub decided: SamplingDecisionReport,
    /// Time of the decision, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decided_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceOverview>,
    /// The time until which a dropped trace can be read and restored, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_until: Option<u64>,
    /// The votes of the current policies on the trace.
    pub policies: Vec<ExplainedPolicyVote>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceOverview {
    pub root_service_name: String,
    pub root_trace_name: String,
    pub start_time_unix_nano: String,
    pub duration_ms: u64,
    pub span_count: u32,
    pub error_count: u32,
    pub has_root: bool,
    /// The number of spans that arrived after the decision.
    pub late_spans: usize,
    pub missing_parents: usize,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedPolicyVote {
    #[serde(flatten)]
    pub policy: NamedPolicy,
    /// The policy's vote: `keep`, `drop`, `pass` (no opinion), or `adapt` (depends on the tenant's other traces).
    pub effect: String,
    /// The fraction of such traces that the policy keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    pub is_shadow: bool,
}

/// An anomaly and the policy that detected it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DetectedAnomaly {
    pub policy: NamedPolicy,
    #[serde(flatten)]
    pub anomaly: Anomaly,
}

/// Explains why a trace was kept or dropped.
///
/// # Errors
/// Fails if the caller has a label policy, or stored spans cannot be read.
pub async fn explain(
    context: &RequestContext,
    tenants: &[TenantId],
    id: TraceId,
) -> Result<SamplingExplanation, QueryError> {
    let (tenant, view) = (single_tenant(context, tenants)?, context.executor().view());
    let policies = view.sampling.tail_policies(tenant);
    let mut explained = SamplingExplanation {
        decided: recent_sampling_decision(context.executor(), tenant, id).await,
        ..SamplingExplanation::default()
    };
    let projection = policies.map_or(Projection::All, |all| all.required_columns());
    for (dataset, outcome) in [
        (Some(context.clone()), SamplingOutcome::Kept),
        (context.for_dropped_traces(), SamplingOutcome::Dropped),
    ] {
        let Some(dataset) = dataset else { continue };
        let read = read_trace(&dataset, tenant, id, &projection).await?;
        explained.decided.add_missing(read.partial_reasons);
        let Some(spans) = read.spans else { continue };
        explained.decided.missing.extend(
            read.has_buffered_spans
                .then(|| BUFFERED_SPANS_NOTICE.to_owned()),
        );
        // If dropped spans are not retained, only the sampler knows that a part of the trace was dropped.
        let was_dropped = (explained.decided.outcome, outcome)
            == (SamplingOutcome::Dropped, SamplingOutcome::Kept)
            && recorded_sampling_decisions(&spans, 0).all(|recorded| recorded.restored.is_none());
        let notice = dropped_spans_warning(&dataset, tenant, id, &[&spans]).await;
        let notice = notice.or_else(|| was_dropped.then(|| PARTLY_DROPPED_NOTICE.to_owned()));
        explained.decided.missing.extend(notice);
        add_span_details(context.executor(), tenant, &mut explained, outcome, &spans);
        if let Some(policies) = policies.cloned() {
            let (running, now) = (context.begin_query(tenants), context.executor().now());
            let evaluate = move |handle: &QueryHandle| {
                Ok(explain_votes(
                    &policies,
                    &policies.votes(&spans, 0, now, &|| handle.should_continue()),
                ))
            };
            explained.policies = context.workers().run(running.handle(), evaluate).await?;
        }
        return Ok(explained);
    }
    set_missing_trace_outcome(context.executor(), tenants, &mut explained.decided)?;
    Ok(explained)
}

/// Adds an overview of the trace to `explained`. Also replaces the sampling decision in `explained` with the one that
/// is recorded in `spans`.
fn add_span_details(
    executor: &Executor,
    tenant: &TenantId,
    explained: &mut SamplingExplanation,
    outcome: SamplingOutcome,
    spans: &SpanColumns,
) {
    let first = recorded_sampling_decisions(spans, 0).min_by_key(|it| (it.at, it.is_late));
    let verdict = first
        .as_ref()
        .map(SamplingVerdict::from_recorded)
        .unwrap_or_default();
    let complete = TraceCompleteness::for_trace(spans, 0) == TraceCompleteness::Complete;
    explained
        .decided
        .set_verdict(executor, tenant, outcome, verdict, Some(complete));
    explained.trace = Some(trace_overview(spans));
    explained.decided_at = first.map(|recorded| recorded.at);
    if outcome == SamplingOutcome::Dropped {
        let retention = executor.view().limits(tenant).dropped_retention.as_secs();
        explained.kept_until = first.map(|recorded| recorded.at.saturating_add(retention));
    }
}

/// Returns the samplers' and distributors' statistics of a tenant's traffic.
///
/// # Errors
/// Fails if the caller has a label policy, or the tenant has spans in another cell.
pub async fn observed_traffic(
    context: &RequestContext,
    tenants: &[TenantId],
) -> Result<IngestReport, QueryError> {
    let tenant = single_tenant(context, tenants)?;
    context.executor().ensure_tenants_in_local_cell(tenants)?;
    Ok(collect_ingest_report(context.executor(), tenant, None).await)
}

/// Returns the anomalies that the tenant's policies have detected, the newest first.
///
/// # Errors
/// Fails in the same cases as [`observed_traffic`].
pub async fn list_anomalies(
    context: &RequestContext,
    tenants: &[TenantId],
) -> Result<Vec<DetectedAnomaly>, QueryError> {
    let (tenant, view) = (single_tenant(context, tenants)?, context.executor().view());
    let found = observed_traffic(context, tenants)
        .await?
        .anomalies
        .into_iter();
    let found = found.filter_map(|(id, anomaly)| {
        let policy = NamedPolicy::lookup(Some(view.sampling.tail_policies(tenant)?), PolicyId(id));
        policy
            .name
            .is_some()
            .then_some(DetectedAnomaly { policy, anomaly })
    });
    Ok(found.collect())
}

/// Returns the rejections of all distributors in the last hour, by reason.
///
/// # Errors
/// Fails if the caller has a label policy.
pub async fn recent_rejections(
    context: &RequestContext,
    tenants: &[TenantId],
) -> Result<BTreeMap<String, takt_recent::RejectionCounts>, QueryError> {
    let tenant = single_tenant(context, tenants)?;
    Ok(collect_ingest_report(context.executor(), tenant, None)
        .await
        .rejections)
}

fn trace_overview(columns: &SpanColumns) -> TraceOverview {
    let summary = columns.trace_summary(0);
    let services = summary.services.iter();
    let (spans, errors) = services.fold((0, 0), |(spans, errors), (_, more, failed)| {
        (spans + more, errors + failed)
    });
    let ids: HashSet<_> = columns.span_id.iter().collect();
    let parents = columns.parent_id.iter();
    TraceOverview {
        has_root: parents.clone().any(|parent| parent.is_zero()),
        missing_parents: parents
            .filter(|parent| !parent.is_zero() && !ids.contains(parent))
            .count(),
        late_spans: recorded_sampling_decisions(columns, 0)
            .filter(|recorded| recorded.is_late)
            .count(),
        root_service_name: summary.root_service,
        root_trace_name: summary.root_name,
        start_time_unix_nano: summary.start.to_string(),
        duration_ms: summary.end.saturating_sub(summary.start) / 1_000_000,
        span_count: spans,
        error_count: errors,
    }
}

fn explain_votes(
    policies: &TailPolicySet,
    opinions: &[takt_sampling::PolicyVote],
) -> Vec<ExplainedPolicyVote> {
    let opinions = opinions.iter().map(|opinion| {
        let (effect, kept) = match opinion.vote {
            SamplingVote::Keep(_) if opinion.is_adaptive => ("adapt", None),
            SamplingVote::Keep(threshold) => ("keep", Some(threshold.probability())),
            SamplingVote::Drop => ("drop", None),
            SamplingVote::Pass => ("pass", None),
        };
        ExplainedPolicyVote {
            policy: NamedPolicy::lookup(Some(policies), opinion.policy),
            effect: effect.to_owned(),
            share: kept,
            is_shadow: opinion.is_shadow,
        }
    });
    opinions.collect()
}
