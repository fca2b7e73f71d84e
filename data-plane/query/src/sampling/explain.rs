//! What became of a trace and why, and what a tenant's policies have done and found.

use std::collections::HashSet;

use serde::Serialize;
use takt_block::{Completeness, Verdict};
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Vote};
use takt_sampling::{Anomaly, Policies};
use takt_trace::{Projection, SpanColumns};

use super::decision::{Decided, Named, Outcome};
use super::{SPLIT, told};
use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::recent::Observed;
use crate::trace_by_id::HELD_BACK;
use crate::work::QueryContext;

/// What became of a trace, and what its spans tell besides.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explained {
    #[serde(flatten)]
    pub(super) decided: Decided,
    /// Seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    decided_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<Outline>,
    /// Until when it can be read and brought back, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept_until: Option<u64>,
    /// What the policies of now make of it.
    policies: Vec<Opinion>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Outline {
    root_service_name: String,
    root_trace_name: String,
    start_time_unix_nano: String,
    duration_ms: u64,
    span_count: u32,
    error_count: u32,
    has_root: bool,
    /// Spans that came after the decision, and those whose parent never came.
    late_spans: usize,
    missing_parents: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Opinion {
    #[serde(flatten)]
    policy: Named,
    /// `keep`, `drop`, `pass`, or `adapt`: it keeps as many as the other traffic allows.
    effect: &'static str,
    /// So many traces like this one it keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<f64>,
    is_shadow: bool,
}

/// Something unusual, and the policy that keeps more because of it.
#[derive(Debug, Serialize)]
pub(crate) struct Found {
    policy: Named,
    #[serde(flatten)]
    anomaly: Anomaly,
}

impl Frontend {
    /// What became of a trace, and why.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only, or what is stored cannot be read.
    pub(crate) async fn explain(
        &self,
        tenants: &[TenantId],
        id: TraceId,
    ) -> Result<Explained, Failure> {
        let (tenant, view) = (self.one(tenants)?, self.view());
        let policies = view.sampling.of(tenant);
        let mut explained = Explained {
            decided: self.remembered(tenant, id).await,
            ..Explained::default()
        };
        let projection = policies.map_or(Projection::All, |all| all.reads());
        for (place, outcome) in [
            (Some(self.clone()), Outcome::Kept),
            (self.dropped(), Outcome::Dropped),
        ] {
            let Some(place) = place else { continue };
            let read = place.spans_of(tenant, id, &projection).await?;
            let missing = &mut explained.decided.missing;
            missing.extend(read.missing);
            let Some(spans) = read.spans else { continue };
            missing.extend(read.is_held_back.then(|| HELD_BACK.to_owned()));
            // Where dropped spans do not stay, only a sampler knows that there were some.
            let was_dropped = (explained.decided.outcome, outcome)
                == (Outcome::Dropped, Outcome::Kept)
                && told(&spans, 0).all(|told| told.back.is_none());
            let lacks = place.dropped_part(tenant, id, &[&spans]).await;
            let lacks = lacks.or_else(|| was_dropped.then(|| SPLIT.to_owned()));
            explained.decided.missing.extend(lacks);
            self.found(tenant, &mut explained, outcome, &spans);
            if let Some(policies) = policies.cloned() {
                let (running, now) = (self.begin(tenants), self.now());
                let ask = move |context: &QueryContext| {
                    Ok(opinions(
                        &policies,
                        &policies.opinions(&spans, 0, now, &|| context.still()),
                    ))
                };
                explained.policies = self.workers().run(running.context(), ask).await?;
            }
            return Ok(explained);
        }
        self.not_found(tenants, &mut explained.decided)?;
        Ok(explained)
    }

    /// What the spans say counts for more than what a sampler remembers.
    fn found(
        &self,
        tenant: &TenantId,
        explained: &mut Explained,
        outcome: Outcome,
        spans: &SpanColumns,
    ) {
        let first = told(spans, 0).min_by_key(|told| told.at);
        let verdict = first.as_ref().map(Verdict::of).unwrap_or_default();
        let complete = Completeness::of(spans, 0) == Completeness::Complete;
        self.settle(
            tenant,
            &mut explained.decided,
            outcome,
            verdict,
            Some(complete),
        );
        explained.trace = Some(outline(spans));
        explained.decided_at = first.map(|told| told.at);
        if outcome == Outcome::Dropped {
            let retention = self.view().limits(tenant).dropped_retention.as_secs();
            explained.kept_until = first.map(|told| told.at.saturating_add(retention));
        }
    }

    /// What the samplers and the distributors remember of a tenant's traffic.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only, or the tenant has spans in another cell.
    pub(crate) async fn traffic(&self, tenants: &[TenantId]) -> Result<Observed, Failure> {
        let tenant = self.one(tenants)?;
        self.all_here(tenants)?;
        Ok(self.observed(tenant, None).await)
    }

    /// What the policies that a tenant has found to be unusual, the newest first.
    ///
    /// # Errors
    /// As [`traffic`](Self::traffic).
    pub(crate) async fn anomalies(&self, tenants: &[TenantId]) -> Result<Vec<Found>, Failure> {
        let (tenant, view) = (self.one(tenants)?, self.view());
        let found = self.traffic(tenants).await?.anomalies.into_iter();
        let found = found.filter_map(|(id, anomaly)| {
            let policy = Named::among(Some(view.sampling.of(tenant)?), PolicyId(id));
            policy.name.is_some().then_some(Found { policy, anomaly })
        });
        Ok(found.collect())
    }
}

fn outline(columns: &SpanColumns) -> Outline {
    let summary = columns.summary(0);
    let services = summary.services.iter();
    let (spans, errors) = services.fold((0, 0), |(spans, errors), (_, more, failed)| {
        (spans + more, errors + failed)
    });
    let ids: HashSet<_> = columns.span_id.iter().collect();
    let parents = columns.parent_id.iter();
    Outline {
        has_root: parents.clone().any(|parent| parent.is_zero()),
        missing_parents: parents
            .filter(|parent| !parent.is_zero() && !ids.contains(parent))
            .count(),
        late_spans: told(columns, 0).filter(|told| told.is_late).count(),
        root_service_name: summary.root_service,
        root_trace_name: summary.root_name,
        start_time_unix_nano: summary.start.to_string(),
        duration_ms: summary.end.saturating_sub(summary.start) / 1_000_000,
        span_count: spans,
        error_count: errors,
    }
}

fn opinions(policies: &Policies, opinions: &[takt_sampling::Opinion]) -> Vec<Opinion> {
    let opinions = opinions.iter().map(|opinion| {
        let (effect, kept) = match opinion.vote {
            Vote::Keep(_) if opinion.is_adaptive => ("adapt", None),
            Vote::Keep(threshold) => ("keep", Some(threshold.share())),
            Vote::Drop => ("drop", None),
            Vote::Pass => ("pass", None),
        };
        Opinion {
            policy: Named::among(Some(policies), opinion.policy),
            effect,
            share: kept,
            is_shadow: opinion.is_shadow,
        }
    });
    opinions.collect()
}
