//! Traces that sampling dropped: for a while they can be read like others, explained, and brought back.

use serde::Serialize;
use takt_block::Spec;
use takt_ingest::sampler::Arrivals;
use takt_live::Live;
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::Vote;
use takt_policy::trace_state::Told;
use takt_sampling::{Anomaly, Policies};
use takt_store::Catalogue;
use takt_trace::dict::Dict;
use takt_trace::{SpanColumns, reorder};
use takt_traceql::Static;

use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::params::Invalid;
use crate::request::time::Window;
use crate::request::trace::TraceById;

/// `with (dropped=true)` asks for what was dropped.
const HINT: &str = "dropped";

/// Where dropped traces are, and those that are not decided yet.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub live: Live,
    pub catalogue: Catalogue,
    pub arrivals: Arrivals,
}

/// What became of a trace.
#[derive(Debug, Serialize)]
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
    /// It was dropped, and somebody brought it back.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    restored: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<Outline>,
    /// Until when it can be read and brought back, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept_until: Option<u64>,
    /// What the policies of now make of it.
    policies: Vec<Opinion>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Kept,
    Dropped,
    Waiting,
    Unknown,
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

/// What was brought back.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Restored {
    traces: usize,
    spans: usize,
}

impl Frontend {
    /// The same one for what was dropped, if a query asks for that and there is such a place.
    pub(crate) fn asked_for(&self, query: &str) -> Result<Option<Self>, Failure> {
        let wants_dropped = self.parse(query)?.hint(HINT) == Some(&Static::Bool(true));
        Ok(self.dropped().filter(|_| wants_dropped))
    }

    /// What became of a trace, and why.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only, or what is stored cannot be read.
    pub(crate) async fn explain(
        &self,
        tenants: &[TenantId],
        id: TraceId,
    ) -> Result<Explained, Failure> {
        let tenant = self.one(tenants)?;
        let mut explained = Explained {
            trace_id: id.to_string(),
            outcome: Outcome::Unknown,
            decided_at: None,
            policy: None,
            share: None,
            restored: false,
            trace: None,
            kept_until: None,
            policies: Vec::new(),
        };
        let view = self.view();
        let policies = view.sampling.of(tenant);
        let mut found = self.spans_of(tenant, id).await?;
        if found.is_some() {
            explained.outcome = Outcome::Kept;
        } else if self
            .arrivals()
            .is_some_and(|waiting| waiting.has(tenant, id))
        {
            explained.outcome = Outcome::Waiting;
        } else if let Some(dropped) = self.dropped() {
            found = dropped.spans_of(tenant, id).await?;
            if found.is_some() {
                explained.outcome = Outcome::Dropped;
            }
        }
        let Some(columns) = found else {
            if explained.outcome == Outcome::Unknown {
                self.all_here(tenants)?;
            }
            return Ok(explained);
        };
        if let Some(told) = told(&columns) {
            explained.decided_at = Some(told.at);
            explained.policy = told.by.map(|id| Named {
                id: id.0,
                name: policies.and_then(|all| all.name(id)).map(str::to_owned),
            });
            explained.share = Some(told.threshold.share());
            explained.restored = told.is_restored;
            let retention = view.limits(tenant).dropped_retention;
            let is_dropped = explained.outcome == Outcome::Dropped;
            explained.kept_until = is_dropped.then_some(told.at + retention.as_secs());
        }
        explained.trace = Some(outline(&columns));
        if let Some(policies) = policies {
            explained.policies = opinions(policies, &policies.opinions(&columns, 0, self.now()));
        }
        Ok(explained)
    }

    /// Brings a dropped trace back for good. Nothing is brought back that is there.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only, or the store refuses.
    pub(crate) async fn restore(
        &self,
        tenants: &[TenantId],
        id: TraceId,
    ) -> Result<Restored, Failure> {
        let tenant = self.one(tenants)?;
        let Some(dropped) = self.dropped() else {
            return Ok(Restored::default());
        };
        if self.spans_of(tenant, id).await?.is_some() {
            return Ok(Restored::default());
        }
        let Some(mut columns) = dropped.spans_of(tenant, id).await? else {
            return self.all_here(tenants).map(|()| Restored::default());
        };
        mark_restored(&mut columns);
        let restored = Restored {
            traces: 1,
            spans: columns.len(),
        };
        let block = takt_kit::ids::block(&**self.clock());
        let spec = Spec::new(block, tenant.clone());
        let encode = move || takt_block::write(&columns, &spec);
        let encoded = takt_kit::blocking(encode).await;
        let encoded = encoded.map_err(|error| Failure::Internal(error.to_string()))?;
        self.store().put_block(&encoded).await?;
        self.catalogue().add(encoded.meta);
        Ok(restored)
    }

    /// What the policies that a tenant has found to be unusual, the newest first.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only.
    pub(crate) fn anomalies(&self, tenants: &[TenantId]) -> Result<Vec<Found>, Failure> {
        let (tenant, view) = (self.one(tenants)?, self.view());
        self.all_here(tenants)?;
        let found = self
            .arrivals()
            .into_iter()
            .flat_map(|arrivals| arrivals.anomalies(tenant));
        let found = found.filter_map(|(id, anomaly)| {
            let name = Some(view.sampling.of(tenant)?.name(id)?.to_owned());
            Some(Found {
                policy: Named { id: id.0, name },
                anomaly,
            })
        });
        Ok(found.collect())
    }

    /// All of this is about whole traces, and about those of one tenant.
    pub(crate) fn one<'a>(&self, tenants: &'a [TenantId]) -> Result<&'a TenantId, Failure> {
        let [tenant] = tenants else {
            return Err(Invalid::rule("ask for one tenant at a time").into());
        };
        if !self.sees_all(tenants) {
            return Err(Invalid::rule(
                "what sampling did is shown to those only who see all spans of the tenant",
            )
            .into());
        }
        Ok(tenant)
    }

    /// Each cell samples by itself, so that nothing is here says nothing of a tenant in another.
    pub(crate) fn all_here(&self, tenants: &[TenantId]) -> Result<(), Failure> {
        match self.cells().reads(tenants)?.elsewhere.first() {
            Some((cell, _)) => Err(Invalid::rule(format!(
                "the tenant has spans in cell `{}`, which samples by itself: ask there",
                cell.name()
            ))
            .into()),
            None => Ok(()),
        }
    }

    /// The spans of a trace that this process can read, each once.
    async fn spans_of(
        &self,
        tenant: &TenantId,
        id: TraceId,
    ) -> Result<Option<SpanColumns>, Failure> {
        let request = TraceById {
            id,
            window: Window::Everything,
        };
        let tenants = std::slice::from_ref(tenant);
        let window = request.window.range();
        let (sources, running) = self.sources(tenants, window, Some(id)).await?;
        let (fragments, _) = self
            .fragments(&request, &sources, running.context())
            .await?;
        let parts = fragments.iter().filter_map(|part| {
            let trace = part.columns.traces.find(id)?;
            Some(reorder::select(&part.columns, &[trace]))
        });
        let parts: Vec<SpanColumns> = parts.collect();
        running.missing()?;
        Ok((!parts.is_empty()).then(|| reorder::each_once(reorder::join(&parts))))
    }
}

/// What the sampler wrote into the spans of a trace.
fn told(columns: &SpanColumns) -> Option<Told> {
    let code = columns.trace_state.get(0)?;
    Told::of(columns.trace_states.text(code))
}

fn mark_restored(columns: &mut SpanColumns) {
    let mut states = Dict::default();
    for code in (0..).take(columns.trace_states.len()) {
        let state = columns.trace_states.text(code);
        let restored = Told::of(state).map(|told| {
            let told = Told {
                is_restored: true,
                ..told
            };
            told.within(state)
        });
        states.push(restored.as_deref().unwrap_or(state).as_bytes());
    }
    columns.trace_states = states;
}

fn outline(columns: &SpanColumns) -> Outline {
    let summary = columns.summary(0);
    let services = summary.services.iter();
    let (spans, errors) = services.fold((0, 0), |(spans, errors), (_, more, failed)| {
        (spans + more, errors + failed)
    });
    Outline {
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
