//! Finds the sampling decision for a trace. It looks in the samplers' memory, in live spans, and in the decisions that
//! blocks store with their trace filters (ADR 51).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_block::{SamplingVerdict, StoredSamplingDecision, TraceCompleteness};
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::RecordedDecision;
use takt_query::request::RequestWindow;
use takt_query::scan::{
    BUFFERED_SPANS_NOTICE, NOT_RESTORABLE_NOTICE, SamplerTraceStatus, collect_ingest_report,
    list_sources,
};
use takt_query::{Executor, QueryError, RequestContext};
use takt_sampling::TailPolicySet;
use takt_trace::SpanColumns;

use crate::explain::explain;
use crate::single_tenant;

/// The sampling decision for a trace.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SamplingDecisionReport {
    #[serde(rename = "traceID")]
    pub trace_id: String,
    pub outcome: SamplingOutcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<NamedPolicy>,
    /// The details of the decision. `verdict.policy` is unset, because the field `policy` has the policy's ID and name.
    #[serde(flatten)]
    pub verdict: SamplingVerdict,
    /// Whether the trace has a root span and no span's parent is missing. `None` if that is unknown, as it can be for a
    /// trace that is split over several blocks or segments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<bool>,
    /// Whether the trace's normal waiting time has ended, but the sampler still waits for its late root span.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_root: bool,
    /// Set if Takt rejected spans of the trace. The client may have sent them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<IngestRejection>,
    /// Notices about data that is missing from the result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SamplingOutcome {
    Kept,
    Dropped,
    Waiting,
    Refused,
    #[default]
    Unknown,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IngestRejection {
    pub at: u64,
    pub reason: String,
}

/// A policy with its current name.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NamedPolicy {
    pub id: u32,
    /// `None` if the tenant's current tail sampling policies do not include this policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl NamedPolicy {
    pub(crate) fn lookup(policies: Option<&TailPolicySet>, id: PolicyId) -> Self {
        let name = policies
            .and_then(|all| all.policy_name(id))
            .map(str::to_owned);
        Self { id: id.0, name }
    }
}

/// The decisions that the indexes of one dataset (the kept or the dropped traces) record for a trace.
#[derive(Debug, Default)]
struct IndexedTraceDecisions {
    /// One entry for each live segment and block that has spans of the trace. `None` if the spans must be read to find
    /// the decision.
    parts: Vec<Option<StoredSamplingDecision>>,
    missing: Vec<String>,
}

impl IndexedTraceDecisions {
    /// Returns the sampling verdict if every segment and block records the same one. The second value says whether the
    /// trace is complete, and is `None` if the indexes cannot tell.
    fn unanimous_verdict(&self) -> Option<(SamplingVerdict, Option<bool>)> {
        let parts: Vec<StoredSamplingDecision> =
            self.parts.iter().copied().collect::<Option<_>>()?;
        let first = parts.first()?;
        let is_alike = parts.iter().all(|it| it.completeness == first.completeness);
        let complete = match first.completeness {
            TraceCompleteness::Complete => is_alike.then_some(true),
            TraceCompleteness::LacksRoot => is_alike.then_some(false),
            TraceCompleteness::LacksParents => (parts.len() == 1).then_some(false),
        };
        let agree = parts.iter().all(|it| it.verdict == first.verdict);
        agree.then_some((first.verdict, complete))
    }
}

/// Returns the sampling decision for a trace. Block indexes usually record the decision. The stored spans are read only
/// if an index lacks the decision, or if parts of the trace got different decisions.
///
/// # Errors
/// Fails in the same cases as [`explain()`].
pub async fn find_decision(
    context: &RequestContext,
    tenants: &[TenantId],
    id: TraceId,
) -> Result<SamplingDecisionReport, QueryError> {
    let (tenant, executor) = (single_tenant(context, tenants)?, context.executor());
    let mut decided = recent_sampling_decision(executor, tenant, id).await;
    let kept = indexed_decisions(context, tenant, id).await?;
    let dropped = match context.for_dropped_traces() {
        Some(dropped) => indexed_decisions(&dropped, tenant, id).await?,
        None => IndexedTraceDecisions::default(),
    };
    let is_dropped = !dropped.parts.is_empty() || decided.outcome == SamplingOutcome::Dropped;
    let (outcome, agreed) = match kept.parts.is_empty() {
        true => (SamplingOutcome::Dropped, dropped.unanimous_verdict()),
        false => {
            let is_whole = |(verdict, _): &(SamplingVerdict, _)| verdict.restored || !is_dropped;
            (
                SamplingOutcome::Kept,
                kept.unanimous_verdict().filter(is_whole),
            )
        }
    };
    match agreed {
        Some((verdict, complete)) => {
            decided.set_verdict(executor, tenant, outcome, verdict, complete);
            if verdict.revived && executor.view().limits(tenant).dropped_retention.is_zero() {
                decided.missing.push(NOT_RESTORABLE_NOTICE.to_owned());
            }
        }
        None if kept.parts.is_empty() && dropped.parts.is_empty() => {
            set_missing_trace_outcome(executor, tenants, &mut decided)?;
        }
        None => return Ok(Box::pin(explain(context, tenants, id)).await?.decided),
    }
    decided.add_missing(kept.missing);
    if outcome == SamplingOutcome::Dropped {
        decided.add_missing(dropped.missing);
    }
    Ok(decided)
}

/// Returns what samplers and distributors remember of a trace: whether it is waiting, was dropped, or had spans
/// rejected. Call this function before reading stored spans. In the opposite order, both lookups could miss a trace
/// that moves from a sampler to storage between them.
pub(crate) async fn recent_sampling_decision(
    executor: &Executor,
    tenant: &TenantId,
    id: TraceId,
) -> SamplingDecisionReport {
    let observed = collect_ingest_report(executor, tenant, Some(id)).await;
    let mut decided = SamplingDecisionReport {
        trace_id: id.to_string(),
        refused: observed
            .refused
            .map(|(at, reason)| IngestRejection { at, reason }),
        waits_for_root: observed.waits_for_root,
        missing: observed.missing,
        ..SamplingDecisionReport::default()
    };
    match observed.standing {
        Some(SamplerTraceStatus::Dropped {
            by,
            threshold,
            version,
        }) => {
            let verdict = SamplingVerdict::from_recorded(&RecordedDecision {
                at: 0,
                policy: by.map(PolicyId),
                threshold: Threshold::new(threshold).unwrap_or(Threshold::NEVER),
                version,
                is_late: false,
                restored: None,
            });
            decided.set_verdict(executor, tenant, SamplingOutcome::Dropped, verdict, None);
        }
        Some(SamplerTraceStatus::Waiting) => decided.outcome = SamplingOutcome::Waiting,
        None => {}
    }
    decided
}

impl SamplingDecisionReport {
    /// Adds the notices that the report does not have yet. The kept and the dropped traces can give the same ones.
    pub(crate) fn add_missing(&mut self, notices: Vec<String>) {
        for notice in notices {
            if !self.missing.contains(&notice) {
                self.missing.push(notice);
            }
        }
    }

    /// Replaces the outcome and verdict, and looks up the name of the policy.
    pub(crate) fn set_verdict(
        &mut self,
        executor: &Executor,
        tenant: &TenantId,
        outcome: SamplingOutcome,
        mut verdict: SamplingVerdict,
        complete: Option<bool>,
    ) {
        let view = executor.view();
        let policies = view.sampling.tail_policies(tenant).map(AsRef::as_ref);
        let policy = verdict.policy.take();
        self.policy = policy.map(|id| NamedPolicy::lookup(policies, PolicyId(id)));
        (self.outcome, self.verdict, self.complete) = (outcome, verdict, complete);
    }
}

/// Updates `decided` for a trace of which no span was found: an unknown outcome becomes `Refused` if Takt rejected
/// spans of the trace. Fails if the outcome is unknown and the tenant has spans in another cell.
pub(crate) fn set_missing_trace_outcome(
    executor: &Executor,
    tenants: &[TenantId],
    decided: &mut SamplingDecisionReport,
) -> Result<(), QueryError> {
    if decided.outcome == SamplingOutcome::Unknown {
        executor.ensure_tenants_in_local_cell(tenants)?;
        if decided.refused.is_some() {
            decided.outcome = SamplingOutcome::Refused;
        }
    }
    Ok(())
}

async fn indexed_decisions(
    context: &RequestContext,
    tenant: &TenantId,
    id: TraceId,
) -> Result<IndexedTraceDecisions, QueryError> {
    let (tenants, always) = (
        std::slice::from_ref(tenant),
        RequestWindow::Everything.range(),
    );
    let (sources, running) = list_sources(context, tenants, always, Some(id)).await?;
    let mut parts = Vec::new();
    for meta in &sources.blocks {
        // If the block's decisions cannot be loaded, `None` makes the caller read the trace itself.
        let meta = context.store().load_meta_with_filter(meta).await;
        parts.push(meta.ok().and_then(|meta| meta.sampling_decision(id)));
    }
    for segment in &sources.fetch_segments(context, running.handle()).await? {
        if let Some(trace) = segment.columns().traces.find(id) {
            let decision = context.workers().run_on_segment(
                segment,
                running.handle(),
                move |columns: &SpanColumns, _| {
                    Ok(StoredSamplingDecision::for_trace(columns, trace))
                },
            );
            parts.push(decision.await?);
        }
    }
    let mut missing = running.partial_reasons()?;
    if sources.trace.has_buffered_spans && !parts.is_empty() {
        missing.push(BUFFERED_SPANS_NOTICE.to_owned());
    }
    Ok(IndexedTraceDecisions { parts, missing })
}
