//! Finds the sampling decision for a trace, in samplers, in live spans, and beside the trace filters of blocks (ADR 70).

use serde::Serialize;
use takt_block::{Completeness, Decision, Verdict};
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::Told;
use takt_sampling::Policies;
use takt_trace::SpanColumns;

use super::GONE;
use crate::failure::Failure;
use crate::frontend::{Frontend, in_segment};
use crate::recent::Standing;
use crate::request::time::Window;
use crate::trace_by_id::HELD_BACK;

/// What became of a trace.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Decided {
    #[serde(rename = "traceID")]
    trace_id: String,
    pub(super) outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<Named>,
    /// Without its policy, which has a name here.
    #[serde(flatten)]
    verdict: Verdict,
    /// Its root is there, and the parent of each span. The index does not know that of every trace that lies in several places.
    #[serde(skip_serializing_if = "Option::is_none")]
    complete: Option<bool>,
    /// It was due without its root, and such roots have come late before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    waits_for_root: bool,
    /// Spans of it were refused; their sender may have sent them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused: Option<Refused>,
    /// What could not be looked at.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) missing: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    Kept,
    Dropped,
    Waiting,
    Refused,
    #[default]
    Unknown,
}

#[derive(Debug, Serialize)]
struct Refused {
    at: u64,
    reason: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Named {
    id: u32,
    /// None if it is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
}

impl Named {
    pub(super) fn among(policies: Option<&Policies>, id: PolicyId) -> Self {
        let name = policies.and_then(|all| all.name(id)).map(str::to_owned);
        Self { id: id.0, name }
    }
}

/// What the kept or the dropped ones have of a trace.
#[derive(Debug, Default)]
struct Indexed {
    /// Of each live segment and block that has some; none where only the spans can tell.
    parts: Vec<Option<Decision>>,
    missing: Vec<String>,
}

impl Indexed {
    /// What all parts agree on, and whether they are the whole trace.
    fn agreed(&self) -> Option<(Verdict, Option<bool>)> {
        let parts: Vec<Decision> = self.parts.iter().copied().collect::<Option<_>>()?;
        let first = parts.first()?;
        let is_alike = parts.iter().all(|it| it.completeness == first.completeness);
        let complete = match first.completeness {
            Completeness::Complete => is_alike.then_some(true),
            Completeness::LacksRoot => is_alike.then_some(false),
            Completeness::LacksParents => (parts.len() == 1).then_some(false),
        };
        let agree = parts.iter().all(|it| it.verdict == first.verdict);
        agree.then_some((first.verdict, complete))
    }
}

impl Frontend {
    /// What became of a trace. No block is read, unless the trace was judged in parts or lies in one without an index.
    ///
    /// # Errors
    /// As [`explain`](Self::explain).
    pub(crate) async fn decision(
        &self,
        tenants: &[TenantId],
        id: TraceId,
    ) -> Result<Decided, Failure> {
        let tenant = self.one(tenants)?;
        let mut decided = self.remembered(tenant, id).await;
        let kept = self.indexed(tenant, id).await?;
        let dropped = match self.dropped() {
            Some(dropped) => dropped.indexed(tenant, id).await?,
            None => Indexed::default(),
        };
        let is_dropped = !dropped.parts.is_empty() || decided.outcome == Outcome::Dropped;
        let (outcome, agreed) = match kept.parts.is_empty() {
            true => (Outcome::Dropped, dropped.agreed()),
            false => {
                let is_whole = |(verdict, _): &(Verdict, _)| verdict.restored || !is_dropped;
                (Outcome::Kept, kept.agreed().filter(is_whole))
            }
        };
        match agreed {
            Some((verdict, complete)) => {
                self.settle(tenant, &mut decided, outcome, verdict, complete);
                if verdict.revived && self.limits(tenants).dropped_retention.is_zero() {
                    decided.missing.push(GONE.to_owned());
                }
            }
            None if kept.parts.is_empty() && dropped.parts.is_empty() => {
                self.not_found(tenants, &mut decided)?;
            }
            None => return Ok(Box::pin(self.explain(tenants, id)).await?.decided),
        }
        decided.missing.extend(kept.missing);
        if outcome == Outcome::Dropped {
            decided.missing.extend(dropped.missing);
        }
        Ok(decided)
    }

    /// What samplers and distributors remember of a trace. Ask them first: what leaves one meanwhile is found where it went.
    pub(super) async fn remembered(&self, tenant: &TenantId, id: TraceId) -> Decided {
        let observed = self.observed(tenant, Some(id)).await;
        let mut decided = Decided {
            trace_id: id.to_string(),
            refused: observed.refused.map(|(at, reason)| Refused { at, reason }),
            waits_for_root: observed.waits_for_root,
            missing: observed.missing,
            ..Decided::default()
        };
        match observed.standing {
            Some(Standing::Dropped {
                by,
                threshold,
                version,
            }) => {
                let verdict = Verdict::of(&Told {
                    at: 0,
                    by: by.map(PolicyId),
                    threshold: Threshold::new(threshold).unwrap_or(Threshold::NEVER),
                    version,
                    is_late: false,
                    back: None,
                });
                self.settle(tenant, &mut decided, Outcome::Dropped, verdict, None);
            }
            Some(Standing::Waiting) => decided.outcome = Outcome::Waiting,
            None => {}
        }
        decided
    }

    /// Puts a verdict in the place of any other.
    pub(super) fn settle(
        &self,
        tenant: &TenantId,
        decided: &mut Decided,
        outcome: Outcome,
        mut verdict: Verdict,
        complete: Option<bool>,
    ) {
        let view = self.view();
        let policies = view.sampling.of(tenant).map(AsRef::as_ref);
        let policy = verdict.policy.take();
        decided.policy = policy.map(|id| Named::among(policies, PolicyId(id)));
        (decided.outcome, decided.verdict, decided.complete) = (outcome, verdict, complete);
    }

    /// For a trace of which no span is found.
    pub(super) fn not_found(
        &self,
        tenants: &[TenantId],
        decided: &mut Decided,
    ) -> Result<(), Failure> {
        if decided.outcome == Outcome::Unknown {
            self.all_here(tenants)?;
            if decided.refused.is_some() {
                decided.outcome = Outcome::Refused;
            }
        }
        Ok(())
    }

    async fn indexed(&self, tenant: &TenantId, id: TraceId) -> Result<Indexed, Failure> {
        let (tenants, always) = (std::slice::from_ref(tenant), Window::Everything.range());
        let (sources, running) = self.sources(tenants, always, Some(id)).await?;
        let mut parts = Vec::new();
        for meta in &sources.blocks {
            // Without its decisions, the trace itself is read.
            let meta = self.store().with_filter(meta).await;
            parts.push(meta.ok().and_then(|meta| meta.decision(id)));
        }
        for segment in &sources.segments(self, running.context()).await? {
            if let Some(trace) = segment.columns().traces.find(id) {
                let decision = in_segment(
                    self,
                    segment,
                    running.context(),
                    move |columns: &SpanColumns, _| Ok(Decision::of(columns, trace)),
                );
                parts.push(decision.await?);
            }
        }
        let mut missing = running.missing()?;
        if sources.trace.is_held_back && !parts.is_empty() {
            missing.push(HELD_BACK.to_owned());
        }
        Ok(Indexed { parts, missing })
    }
}
