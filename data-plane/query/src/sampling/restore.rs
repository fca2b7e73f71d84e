//! Dropped traces brought back: because somebody asks, a late span has revived them, or another part of them is kept.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt as _;
use serde::Serialize;
use takt_block::{Meta, Spec};
use takt_kit::Tasks;
use takt_lane::sampler::SamplerHandle;
use takt_meter::Dimension;
use takt_model::{TenantId, TraceId};
use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{self, Back, Told};
use takt_sampling::{Decision, Timing};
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
        let tenant = self.one(tenants)?;
        let _alone = self.lanes().restore_lock(tenant).lock_owned().await;
        let traces = BTreeSet::from_iter(ids).into_iter();
        let traces = traces.map(|id| (*id, self.cause(tenant, *id))).collect();
        let restored = Box::pin(self.bring_back(tenant, traces)).await?;
        for sampler in self.samplers() {
            ids.iter().for_each(|id| sampler.restored(tenant, *id));
        }
        if restored.traces == 0 {
            self.all_here(tenants)?;
        }
        Ok(restored)
    }

    /// That somebody asks changes nothing of a trace that a policy brings back anyway: its spans count as the late one does.
    fn cause(&self, tenant: &TenantId, id: TraceId) -> Cause {
        let mut decisions = self
            .samplers()
            .into_iter()
            .filter_map(|it| it.reader.status(tenant, id).1);
        let revived = decisions.find(|it| it.timing == Timing::Reviving && !it.is_asked_for);
        revived.map_or(Cause::Asked, Cause::Revived)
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
        arrivals: &SamplerHandle,
        tenant: TenantId,
        traces: Vec<(TraceId, Decision)>,
    ) {
        // Nobody else is to wait for a redaction.
        let Ok(_alone) = self.lanes().restore_lock(&tenant).try_lock_owned() else {
            return;
        };
        let wanted: Vec<_> = traces
            .iter()
            .map(|(id, decision)| (*id, Cause::Revived(*decision)))
            .collect();
        // Nothing is written for one who is being purged.
        let is_there = self.view().admit(&tenant).is_ok();
        if is_there && let Err(error) = self.bring_back(&tenant, wanted).await {
            tracing::warn!(%tenant, %error, "cannot restore the earlier spans of traces that were kept because of a late span; retrying");
        } else {
            arrivals.revived(&tenant, &traces);
        }
    }

    /// For who holds [`restoring`](takt_lane::Lanes::restore_lock).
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
        let (why, kept) = match cause {
            Cause::Asked => (Why::ASKED, kept.spans),
            Cause::Revived(decision) => (Why::revived(&decision), kept.spans),
            Cause::Split => {
                let kept = kept.whole()?;
                match kept.as_ref().and_then(|kept| Why::split(kept, &dropped)) {
                    Some(why) => (why, kept),
                    None => return Ok(None),
                }
            }
        };
        Ok(why.restored(kept, dropped))
    }

    /// Writes a block, and takes it back if what it was made from has been taken out meanwhile, by another process. That one takes
    /// the dropped spans first: so either it finds this block afterwards, or this finds them gone.
    async fn put(&self, tenant: &TenantId, parts: Vec<SpanColumns>) -> Result<(), Failure> {
        let bytes = parts.iter().flat_map(|part| &part.traces.bytes).sum();
        let ids: Vec<_> = parts
            .iter()
            .flat_map(|part| &part.traces.id)
            .copied()
            .collect();
        let block = takt_kit::ids::block(&**self.clock());
        let spec = Spec {
            format: self.view().block_format(tenant),
            ..Spec::new(block, tenant.clone())
        };
        let encoded =
            takt_kit::blocking(move || takt_block::write(&reorder::join(&parts), &spec)).await;
        let encoded = encoded.map_err(|error| Failure::Internal(error.to_string()))?;
        self.store().put_block(&encoded).await?;
        if let Err(failure) = self.ensure_still_dropped(tenant, &ids).await {
            // Others may have listed it. Of a tenant who is being purged nobody reads, and nothing is to be written.
            if self.view().admit(tenant).is_ok()
                && let Err(error) = self.catalogue().withdraw(tenant, block).await
            {
                tracing::warn!(%tenant, %block, %error, "a restore of dropped traces was aborted, and the block that it wrote cannot be removed from the list of blocks");
            }
            self.store().delete_block(tenant, block).await?;
            return Err(failure);
        }
        self.catalogue().announce_if_late(tenant, block).await?;
        self.catalogue().add(encoded.meta);
        if let Some(bill) = self.bill(std::slice::from_ref(tenant)) {
            bill.add(Dimension::KeptBytes, bytes);
        }
        Ok(())
    }

    async fn ensure_still_dropped(
        &self,
        tenant: &TenantId,
        ids: &[TraceId],
    ) -> Result<(), Failure> {
        let Some(place) = self.dropped() else {
            return Ok(());
        };
        let stored = place.catalogue().refresh(tenant).await?;
        for id in ids {
            let lists = |meta: &Meta| meta.takt.filter.is_some() && meta.may_hold(*id);
            if !stored.metas.iter().any(|meta| lists(meta))
                && place
                    .spans_of(tenant, *id, &Projection::All)
                    .await?
                    .spans
                    .is_none()
            {
                return Err(Failure::Unreadable(format!(
                    "trace {id} was deleted while it was being restored; repeat the request for the other traces"
                )));
            }
        }
        Ok(())
    }
}

/// Returns the dropped spans of one kept trace that will be restored, as they will be stored.
pub(super) fn spans_to_join(kept: SpanColumns, dropped: SpanColumns) -> Option<SpanColumns> {
    Why::split(&kept, &dropped)?.restored(Some(kept), dropped)
}

/// What spans say of why they are back.
#[derive(Debug)]
struct Why {
    back: Back,
    /// The policy that keeps them now, and the version of its set.
    by: Option<(Option<PolicyId>, u64)>,
    /// The chance by which they are here, if they had none of their own.
    threshold: Threshold,
}

impl Why {
    const ASKED: Self = Self {
        back: Back::Asked,
        by: None,
        threshold: Threshold::ALWAYS,
    };

    fn revived(decision: &Decision) -> Self {
        Self {
            back: decision.back(),
            by: Some((decision.by, decision.version)),
            ..Self::ASKED
        }
    }

    /// They follow the part that is kept, unless a policy has dropped them.
    fn split(kept: &SpanColumns, dropped: &SpanColumns) -> Option<Self> {
        let first = told(kept, 0).min_by_key(|told| told.at);
        if first.is_some_and(|told| told.back == Some(Back::Asked)) {
            return Some(Self::ASKED);
        }
        let is_vetoed = |told: Told| told.by.is_some() && told.threshold == Threshold::NEVER;
        let by_chance = first.filter(|told| told.back.is_none());
        (!told(dropped, 0).any(is_vetoed)).then(|| Self {
            back: Back::Revived,
            by: Some(first.map_or((None, 0), |told| (told.by, told.version))),
            threshold: by_chance.map_or(Threshold::ALWAYS, |told| told.threshold),
        })
    }

    /// Returns the dropped spans of one trace that are not among the kept ones, marked with this reason.
    fn restored(&self, kept: Option<SpanColumns>, dropped: SpanColumns) -> Option<SpanColumns> {
        let mut spans = match kept {
            None => dropped,
            Some(kept) => {
                let there = kept.len();
                let both = reorder::each_once(reorder::join(&[kept, dropped]));
                let rows: Vec<u32> = (0..).take(both.len()).skip(there).collect();
                if rows.is_empty() {
                    return None;
                }
                reorder::pick(&both, &rows)
            }
        };
        self.mark(&mut spans);
        Some(spans)
    }

    fn mark(&self, spans: &mut SpanColumns) {
        let mut states = Dict::default();
        for code in (0..).take(spans.trace_states.len()) {
            states.push(self.marked(spans.trace_states.text(code)).as_bytes());
        }
        spans.trace_states = states;
    }

    fn marked(&self, state: &str) -> String {
        let Some(told) = Told::of(state) else {
            return state.to_owned();
        };
        let (by, version) = self.by.unwrap_or((told.by, told.version));
        let told = Told {
            back: Some(self.back),
            by,
            version,
            ..told
        };
        if told.is_weightless()
            || self.threshold <= trace_state::threshold(state).unwrap_or(Threshold::ALWAYS)
        {
            return told.within(state);
        }
        told.within(&trace_state::with_threshold(state, Some(self.threshold)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_that_had_no_chance_of_their_own_weigh_as_the_part_that_was_kept() {
        let why = Why {
            back: Back::Revived,
            by: Some((Some(PolicyId(2)), 3)),
            threshold: Threshold::parse("c").unwrap(),
        };
        for (dropped, back) in [
            ("takt=at:1", "takt=at:1;p:2;v:3;back:late,ot=th:c"),
            ("takt=at:1,ot=th:e", "takt=at:1;p:2;v:3;back:late,ot=th:e"),
            ("takt=at:1;th:f", "takt=at:1;th:f;p:2;v:3;back:late"),
        ] {
            assert_eq!(why.marked(dropped), back);
        }
    }
}
