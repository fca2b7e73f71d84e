//! What became of a trace and why, and what a tenant's policies have done and found.

use std::collections::HashSet;

use serde::Serialize;
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Threshold, Vote};
use takt_policy::trace_state::Back;
use takt_sampling::{Anomaly, Policies};
use takt_trace::{Projection, SpanColumns};

use super::told;
use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::recent::{Observed, Standing};
use crate::trace_by_id::HELD_BACK;
use crate::work::QueryContext;

const SPLIT: &str = "it was judged in two parts, and one was dropped; that follows unless a policy has vetoed it, or dropped traces do not stay";
const GONE: &str =
    "its earlier spans were dropped, and dropped traces do not stay (`sampling.dropped_retention`)";

/// What became of a trace.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explained {
    #[serde(rename = "traceID")]
    trace_id: String,
    outcome: Outcome,
    /// Seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    decided_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<Named>,
    /// So many of the traces like this one are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<f64>,
    /// It was due without its root, and such roots have come late before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    waits_for_root: bool,
    /// It was dropped, and brought back.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    restored: bool,
    /// By `policy`, for a span that came late.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    revived: bool,
    /// Of the set of policies that decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    /// Spans of it were refused; their sender may have sent them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused: Option<Refused>,
    /// What could not be looked at.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<Outline>,
    /// Until when it can be read and brought back, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept_until: Option<u64>,
    /// What the policies of now make of it.
    policies: Vec<Opinion>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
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
struct Named {
    id: u32,
    /// None if it is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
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
        let policies = view.sampling.of(tenant).map(AsRef::as_ref);
        // Samplers first: what leaves one meanwhile is found where it went.
        let observed = self.observed(tenant, Some(id)).await;
        let mut explained = Explained {
            trace_id: id.to_string(),
            refused: observed.refused.map(|(at, reason)| Refused { at, reason }),
            waits_for_root: observed.waits_for_root,
            missing: observed.missing,
            ..Explained::default()
        };
        match observed.standing {
            Some(Standing::Dropped {
                by,
                threshold,
                version,
            }) => {
                let threshold = Threshold::new(threshold).unwrap_or(Threshold::NEVER);
                explained.decided(policies, by.map(PolicyId), threshold, version);
                explained.outcome = Outcome::Dropped;
            }
            Some(Standing::Waiting) => explained.outcome = Outcome::Waiting,
            None => {}
        }
        let projection = policies.map_or(Projection::All, Policies::reads);
        for (place, outcome) in [
            (Some(self.clone()), Outcome::Kept),
            (self.dropped(), Outcome::Dropped),
        ] {
            let Some(place) = place else { continue };
            let read = place.spans_of(tenant, id, &projection).await?;
            explained.missing.extend(read.missing);
            let Some(spans) = read.spans else { continue };
            explained
                .missing
                .extend(read.is_held_back.then(|| HELD_BACK.to_owned()));
            let retention = view.limits(tenant).dropped_retention.as_secs();
            explained.found(outcome, &spans, policies, retention > 0);
            explained.kept_until = explained
                .decided_at
                .filter(|_| outcome == Outcome::Dropped)
                .map(|at| at + retention);
            if let Some(policies) = view.sampling.of(tenant).cloned() {
                let (running, now) = (self.begin(tenants), self.now());
                let ask = move |context: &QueryContext| {
                    Ok(opinions(
                        &policies,
                        &policies.opinions(&spans, 0, now, &|| context.still()),
                    ))
                };
                explained.policies = self.workers().run(running.context(), ask).await?;
            }
            break;
        }
        if explained.outcome == Outcome::Unknown {
            self.all_here(tenants)?;
            if explained.refused.is_some() {
                explained.outcome = Outcome::Refused;
            }
        }
        Ok(explained)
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
            let name = Some(view.sampling.of(tenant)?.name(PolicyId(id))?.to_owned());
            Some(Found {
                policy: Named { id, name },
                anomaly,
            })
        });
        Ok(found.collect())
    }
}

impl Explained {
    /// What the spans say counts for more than what a sampler remembers. `dropped_stay` is whether there is a place for dropped ones.
    fn found(
        &mut self,
        outcome: Outcome,
        spans: &SpanColumns,
        policies: Option<&Policies>,
        dropped_stay: bool,
    ) {
        let is_split = (self.outcome, outcome) == (Outcome::Dropped, Outcome::Kept);
        if is_split {
            (self.policy, self.share, self.version) = (None, None, None);
        }
        self.outcome = outcome;
        self.trace = Some(outline(spans));
        if let Some(first) = told(spans, 0).min_by_key(|told| told.at) {
            self.decided(policies, first.by, first.threshold, first.version);
            self.decided_at = Some(first.at);
            self.restored = first.back.is_some();
            self.revived = first.back == Some(Back::Revived);
        }
        let is_whole_again = told(spans, 0).any(|told| told.back.is_some());
        if self.revived && !dropped_stay {
            self.missing.push(GONE.to_owned());
        } else if is_split && !is_whole_again {
            self.missing.push(SPLIT.to_owned());
        }
    }

    fn decided(
        &mut self,
        policies: Option<&Policies>,
        by: Option<PolicyId>,
        threshold: Threshold,
        version: u64,
    ) {
        self.policy = by.map(|id| Named {
            id: id.0,
            name: policies.and_then(|all| all.name(id)).map(str::to_owned),
        });
        self.share = Some(threshold.share());
        self.version = (version > 0).then_some(version);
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
            policy: Named {
                id: opinion.policy.0,
                name: policies.name(opinion.policy).map(str::to_owned),
            },
            effect,
            share: kept,
            is_shadow: opinion.is_shadow,
        }
    });
    opinions.collect()
}
