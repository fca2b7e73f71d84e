//! Dropped traces brought back: because somebody asks, a late span has revived them, or another part of them is kept.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt as _;
use serde::Serialize;
use takt_block::Spec;
use takt_ingest::sampler::Arrivals;
use takt_kit::Tasks;
use takt_meter::Dimension;
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{Back, Told};
use takt_sampling::Decision;
use takt_trace::dict::Dict;
use takt_trace::{Projection, SpanColumns, reorder};

use super::told;
use crate::failure::Failure;
use crate::frontend::Frontend;

/// What was revived in so long a time shares a block, and so many tenants are served at once.
const REVIVE_EVERY: Duration = Duration::from_secs(5);
const REVIVED_AT_ONCE: usize = 4;
/// Spans that take so much memory are written before more are fetched.
const BLOCK_BYTES: usize = 16 << 20;

/// What was brought back.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Restored {
    pub(super) traces: usize,
    spans: usize,
}

/// Why spans are brought back.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cause {
    Asked,
    Revived(Decision),
    /// Others of their trace are kept.
    Split,
}

impl Frontend {
    /// Brings dropped traces back for good. Nothing is brought back that is there.
    ///
    /// # Errors
    /// When the caller sees a part of the spans only, or the store refuses.
    pub(crate) async fn restore(
        &self,
        tenants: &[TenantId],
        ids: &[TraceId],
    ) -> Result<Restored, Failure> {
        let traces = BTreeSet::from_iter(ids).into_iter();
        let traces = traces.map(|id| (*id, Cause::Asked)).collect();
        let tenant = self.one(tenants)?;
        let _alone = self.lanes().restoring(tenant).lock_owned().await;
        let restored = self.bring_back(tenant, traces).await?;
        for sampler in self.samplers() {
            ids.iter().for_each(|id| sampler.restored(tenant, *id));
        }
        if restored.traces == 0 {
            self.all_here(tenants)?;
        }
        Ok(restored)
    }

    /// Brings back the earlier spans of revived traces, until stopped.
    ///
    /// # Errors
    /// Never: the sampler remembers what is not done, and it is tried again.
    pub async fn revive(self, tasks: Tasks) -> Result<(), Infallible> {
        loop {
            let round = async {
                tokio::time::sleep(REVIVE_EVERY).await;
                for sampler in self.samplers() {
                    let revive = |(tenant, traces)| self.revive_of(&sampler, tenant, traces);
                    let tenants = futures::stream::iter(sampler.reviving());
                    tenants.for_each_concurrent(REVIVED_AT_ONCE, revive).await;
                }
            };
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = round => {}
            }
        }
    }

    async fn revive_of(
        &self,
        arrivals: &Arrivals,
        tenant: TenantId,
        traces: Vec<(TraceId, Decision)>,
    ) {
        // Nobody else is to wait for a redaction.
        let Ok(_alone) = self.lanes().restoring(&tenant).try_lock_owned() else {
            return;
        };
        let wanted: Vec<_> = traces
            .iter()
            .map(|(id, decision)| (*id, Cause::Revived(*decision)))
            .collect();
        // Nothing is written for one who is being purged.
        let is_there = self.view().admit(&tenant).is_ok();
        if is_there && let Err(error) = self.bring_back(&tenant, wanted).await {
            tracing::warn!(%tenant, %error, "revived traces lack their earlier spans; it is tried again");
        } else {
            arrivals.revived(&tenant, &traces);
        }
    }

    /// For who holds [`restoring`](takt_ingest::Lanes::restoring).
    pub(super) async fn bring_back(
        &self,
        tenant: &TenantId,
        traces: Vec<(TraceId, Cause)>,
    ) -> Result<Restored, Failure> {
        let running = self.begin(std::slice::from_ref(tenant));
        let mut held = running.context().lease();
        let (mut restored, mut parts, mut bytes) = (Restored::default(), Vec::new(), 0);
        for (id, cause) in traces {
            let Some(spans) = self.not_kept(tenant, id, cause).await? else {
                continue;
            };
            restored.traces += 1;
            restored.spans += spans.len();
            bytes += spans.memory();
            held.hold(2 * bytes)?;
            parts.push(spans);
            if bytes >= BLOCK_BYTES {
                self.put(tenant, std::mem::take(&mut parts)).await?;
                bytes = 0;
            }
        }
        if !parts.is_empty() {
            self.put(tenant, parts).await?;
        }
        Ok(restored)
    }

    /// The dropped spans of a trace that are not among the kept ones, saying why they come back.
    async fn not_kept(
        &self,
        tenant: &TenantId,
        id: TraceId,
        cause: Cause,
    ) -> Result<Option<SpanColumns>, Failure> {
        let Some(place) = self.dropped() else {
            return Ok(None);
        };
        // In this order: a span that goes to both places is kept first.
        let Some(dropped) = place
            .spans_of(tenant, id, &Projection::All)
            .await?
            .whole()?
        else {
            return Ok(None);
        };
        let kept = self.spans_of(tenant, id, &Projection::All).await?;
        let (back, by, kept) = match cause {
            Cause::Asked => (Back::Asked, None, kept.spans),
            Cause::Revived(it) => (it.back(), Some((it.by, it.version)), kept.spans),
            Cause::Split => {
                let Some(kept) = kept.whole()? else {
                    return Ok(None);
                };
                let first = told(&kept, 0).min_by_key(|told| told.at);
                match first.and_then(|told| told.back) {
                    Some(Back::Asked) => (Back::Asked, None, Some(kept)),
                    _ if told(&dropped, 0).any(|told| is_vetoed(&told)) => return Ok(None),
                    _ => {
                        let by = first.map_or((None, 0), |told| (told.by, told.version));
                        (Back::Revived, Some(by), Some(kept))
                    }
                }
            }
        };
        let mut spans = match kept {
            None => dropped,
            Some(kept) => {
                let there = kept.len();
                let both = reorder::each_once(reorder::join(&[kept, dropped]));
                let rows: Vec<u32> = (0..).take(both.len()).skip(there).collect();
                if rows.is_empty() {
                    return Ok(None);
                }
                reorder::pick(&both, &rows)
            }
        };
        mark(&mut spans, back, by);
        Ok(Some(spans))
    }

    async fn put(&self, tenant: &TenantId, parts: Vec<SpanColumns>) -> Result<(), Failure> {
        let bytes = parts.iter().flat_map(|part| &part.traces.bytes).sum();
        let spec = Spec::new(takt_kit::ids::block(&**self.clock()), tenant.clone());
        let encoded =
            takt_kit::blocking(move || takt_block::write(&reorder::join(&parts), &spec)).await;
        let encoded = encoded.map_err(|error| Failure::Internal(error.to_string()))?;
        self.store().put_block(&encoded).await?;
        self.catalogue().add(encoded.meta);
        if let Some(bill) = self.bill(std::slice::from_ref(tenant)) {
            bill.add(Dimension::KeptBytes, bytes);
        }
        Ok(())
    }
}

/// Whether a policy dropped it, rather than none kept it.
fn is_vetoed(told: &Told) -> bool {
    told.by.is_some() && told.threshold == Threshold::NEVER
}

/// `by` is the policy that keeps them now, with the version of its set.
fn mark(spans: &mut SpanColumns, back: Back, by: Option<(Option<PolicyId>, u64)>) {
    let mut states = Dict::default();
    for code in (0..).take(spans.trace_states.len()) {
        let state = spans.trace_states.text(code);
        let marked = Told::of(state).map(|told| {
            let (by, version) = by.unwrap_or((told.by, told.version));
            Told {
                back: Some(back),
                by,
                version,
                ..told
            }
        });
        states.push(
            marked
                .map_or_else(|| state.to_owned(), |told| told.within(state))
                .as_bytes(),
        );
    }
    spans.trace_states = states;
}
