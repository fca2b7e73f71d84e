//! What sampling did and would do. Dropped traces can be read like others for a while, explained, brought back, and have policies tried on them.

mod decision;
mod explain;
pub(crate) mod head;
mod mend;
mod overlap;
mod pending;
mod recommend;
mod restore;
mod simulate;
mod trial;

use std::collections::HashSet;

use takt_model::{TenantId, TraceId};
use takt_policy::trace_state::{Back, Told};
use takt_recent::Rejections;
use takt_store::Catalogue;
use takt_trace::{Projection, SpanColumns, reorder};
use takt_traceql::Static;

pub(crate) use pending::Settled;
pub(crate) use trial::USUAL_SPANS;

use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::hints::DROPPED;
use crate::params::Invalid;
use crate::request::time::Window;
use crate::request::trace::TraceById;

const SPLIT: &str = "this trace was sampled in two parts and one part was dropped. Takt will restore the dropped part if it retains dropped traces and no drop policy matched that part";
const REVIVING: &str = "sampling dropped this trace at first, but then a late span matched a policy that keeps it; its earlier spans are still being restored";
const GONE: &str = "the earlier spans of this trace were dropped and cannot be restored, because dropped traces are not retained (`sampling.dropped_retention`)";

/// Where dropped traces are stored, and those that were refused.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub catalogue: Catalogue,
    pub refusals: Rejections,
}

/// The spans of a trace, each once, and why some may lack.
struct Read {
    spans: Option<SpanColumns>,
    missing: Vec<String>,
    /// Others are still with the sampler.
    is_held_back: bool,
}

impl Read {
    fn whole(self) -> Result<Option<SpanColumns>, Failure> {
        match self.missing.is_empty() {
            true => Ok(self.spans),
            false => Err(Failure::Unreadable(self.missing.join("; "))),
        }
    }
}

impl Frontend {
    /// The same one for what was dropped, if a query asks for that and there is such a place.
    pub(crate) fn asked_for(&self, query: &str) -> Result<Option<Self>, Failure> {
        let wants_dropped = self.parse(query)?.hint(DROPPED) == Some(&Static::Bool(true));
        Ok(self.dropped().filter(|_| wants_dropped))
    }

    /// All of this is about whole traces, and about those of one tenant.
    pub(crate) fn one<'a>(&self, tenants: &'a [TenantId]) -> Result<&'a TenantId, Failure> {
        let [tenant] = tenants else {
            return Err(Invalid::rule("this endpoint accepts only one tenant per request").into());
        };
        if !self.sees_all(tenants) {
            return Err(Invalid::rule(
                "viewing sampling results requires access to all of the tenant's spans",
            )
            .into());
        }
        Ok(tenant)
    }

    /// Each cell samples by itself, so that nothing is here says nothing of a tenant in another.
    pub(crate) fn all_here(&self, tenants: &[TenantId]) -> Result<(), Failure> {
        match self.cells().reads(tenants)?.elsewhere.first() {
            Some((cell, _)) => Err(Invalid::rule(format!(
                "the tenant has spans in cell `{}`, which does its own sampling; send the request to that cell",
                cell.name()
            ))
            .into()),
            None => Ok(()),
        }
    }

    /// What to say of a kept trace if it has dropped spans that are not among `kept`.
    pub(crate) async fn dropped_part(
        &self,
        tenant: &TenantId,
        id: TraceId,
        kept: &[&SpanColumns],
    ) -> Option<String> {
        let (view, dropped) = (self.view(), self.dropped()?);
        let is_revived = || {
            let mut told = kept
                .iter()
                .filter_map(|part| Some(told(part, part.traces.find(id)?)))
                .flatten();
            told.any(|told| told.back == Some(Back::Revived))
        };
        // That stays true when the tenant's last policy has gone.
        if view.limits(tenant).dropped_retention.is_zero() && is_revived() {
            return Some(GONE.to_owned());
        }
        if !view.sampling.weighs(tenant) {
            return None;
        }
        let spans = match Box::pin(dropped.spans_of(tenant, id, &Projection::All)).await {
            Ok(read) => read.spans?,
            Err(error) => {
                return Some(format!(
                    "cannot determine whether sampling dropped spans of this trace: {error}"
                ));
            }
        };
        // Zipkin's clients and servers share an id.
        let known = kept
            .iter()
            .flat_map(|part| part.span_id.iter().zip(&part.kind));
        let known: HashSet<_> = known.collect();
        let mut dropped = spans.span_id.iter().zip(&spans.kind);
        let lacks = dropped.any(|span| !known.contains(&span));
        lacks.then(|| if is_revived() { REVIVING } else { SPLIT }.to_owned())
    }

    /// The spans of a trace that this process can read.
    async fn spans_of(
        &self,
        tenant: &TenantId,
        id: TraceId,
        projection: &Projection,
    ) -> Result<Read, Failure> {
        let request = TraceById {
            id,
            window: Window::Everything,
        };
        let tenants = std::slice::from_ref(tenant);
        let window = request.window.range();
        let (sources, running) = self.sources(tenants, window, Some(id)).await?;
        let (fragments, _) = self
            .fragments(&request, &sources, projection, running.context())
            .await?;
        let parts = fragments.iter().filter_map(|part| {
            let trace = part.columns.traces.find(id)?;
            Some(reorder::select(&part.columns, &[trace]))
        });
        let spans = parts.reduce(|mut all, part| {
            reorder::append(&mut all, &part);
            all
        });
        Ok(Read {
            missing: running.missing()?,
            is_held_back: sources.trace.is_held_back,
            spans: spans.map(reorder::each_once),
        })
    }
}

/// What the sampler wrote into each span of a trace.
fn told(columns: &SpanColumns, trace: u32) -> impl Iterator<Item = Told> {
    let codes = columns
        .rows_of(trace)
        .filter_map(|row| columns.trace_state.get(row));
    codes.filter_map(|code| Told::of(columns.trace_states.text(code)))
}
