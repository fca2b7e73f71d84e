//! What is kept is kept whole (ADR 62). A trace that is under way when its home changes is judged in two parts; where one is kept and
//! the other dropped, that is brought back. Trace filters tell which traces are in both places, so looking reads no spans.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use takt_block::Meta;
use takt_follower::Role;
use takt_kit::Tasks;
use takt_model::{BlockId, TenantId};
use takt_peers::Seat;
use tokio::time::Instant;

use super::overlap::{is_recent, overlaps};
use super::restore::Cause;
use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::run::Source;

const TENANTS_AT_ONCE: usize = 4;
/// After so long no further block of a tenant is begun until the next look.
const LONGEST_TURN: Duration = Duration::from_secs(60);
/// So many traces are brought back before others who want that have their turn.
const TRACES_AT_ONCE: usize = 500;

/// Blocks of a tenant, kept or dropped, that were held against each other.
type Compared = BTreeSet<BlockId>;

/// A block of either place.
#[derive(Debug)]
struct Listed {
    meta: Arc<Meta>,
    is_kept: bool,
    is_new: bool,
}

impl Frontend {
    /// Looks so often, for the tenants that are this process's, until stopped.
    ///
    /// # Errors
    /// Never: what fails is tried again.
    pub async fn mend(self, every: Duration, tasks: Tasks) -> Result<(), Infallible> {
        let mut all = BTreeMap::<TenantId, Compared>::new();
        loop {
            let round = async {
                tokio::time::sleep(every.max(Duration::from_secs(1))).await;
                let view = self.view();
                let own = view.sampling.tenants().filter(|tenant| {
                    let key = tenant.as_str().as_bytes();
                    let owner = self.peers().map(|it| it.owner_of(Role::QueryFrontend, key));
                    view.admit(tenant).is_ok() && !matches!(owner, Some(Seat::At(..)))
                });
                let own = own.map(|tenant| {
                    let compared = all.remove(tenant).unwrap_or_default();
                    self.turn_of(tenant.clone(), compared)
                });
                let own = futures::stream::iter(own.collect::<Vec<_>>());
                own.buffer_unordered(TENANTS_AT_ONCE).collect().await
            };
            all = tokio::select! {
                () = tasks.stopped() => return Ok(()),
                compared = round => compared,
            };
        }
    }

    async fn turn_of(&self, tenant: TenantId, before: Compared) -> (TenantId, Compared) {
        let compared = self
            .mend_of(&tenant, &before)
            .await
            .unwrap_or_else(|error| {
                tracing::warn!(%tenant, %error, "scan for partly kept traces failed; retrying");
                before
            });
        (tenant, compared)
    }

    async fn mend_of(&self, tenant: &TenantId, before: &Compared) -> Result<Compared, Failure> {
        let Some(dropped) = self.dropped() else {
            return Ok(Compared::new());
        };
        let (now, mut blocks) = (self.now(), Vec::new());
        for (place, is_kept) in [(&dropped, false), (self, true)] {
            let all = place.catalogue().refresh(tenant).await?;
            let recent = all.metas.iter().filter(|meta| is_recent(meta, now));
            blocks.extend(recent.map(|meta| Listed {
                meta: Arc::clone(meta),
                is_kept,
                is_new: is_new(meta, before),
            }));
            if blocks.is_empty() {
                return Ok(Compared::new());
            }
        }
        let mut compared: Compared = blocks.iter().map(|it| it.meta.block).collect();
        if !blocks.iter().any(|it| it.is_new) {
            return Ok(compared);
        }
        let mut stripes = Vec::new();
        for (place, is_kept) in [(&dropped, false), (self, true)] {
            let side = Vec::from_iter(blocks.iter().filter(|it| it.is_kept == is_kept));
            let metas = Vec::from_iter(side.iter().map(|it| Arc::clone(&it.meta)));
            let new = side.iter().filter(|it| it.is_new).map(|it| it.meta.block);
            let new: BTreeSet<BlockId> = new.collect();
            let is_wanted = |meta: &Meta| is_recent(meta, now);
            let found = place.stripes(&metas, &is_wanted).await.or_fail()?;
            let found = place.with_filters(found, 2 * self.settings().trace_index_bytes);
            let (found, left_out) = found.await?;
            if left_out.iter().any(|meta| new.contains(&meta.block)) {
                tracing::warn!(%tenant, stripes = left_out.len(), "the scan for partly kept traces skipped the oldest stripes; increase `query.trace_index_bytes`");
            }
            stripes.extend(found.into_iter().map(|meta| Listed {
                is_new: new.contains(&meta.block),
                meta,
                is_kept,
            }));
        }
        let found = takt_kit::blocking(move || in_both(&stripes)).await;
        let ends = Instant::now() + LONGEST_TURN;
        for (meta, numbers) in found {
            let mended = match Instant::now() < ends {
                true => self.mend_from(&dropped, &meta, &numbers).await,
                false => Ok(false),
            };
            if !mended.unwrap_or_else(|error| {
                tracing::warn!(%tenant, block = %meta.block, %error, "cannot restore the dropped spans of partly kept traces; retrying");
                false
            }) {
                compared.remove(&meta.block);
            }
        }
        Ok(compared)
    }

    /// False if it is not done: nobody else is to wait for a redaction.
    async fn mend_from(
        &self,
        dropped: &Self,
        meta: &Meta,
        numbers: &[u64],
    ) -> Result<bool, Failure> {
        let traces = dropped.store().opened(meta).await?.numbered(numbers);
        for traces in traces.chunks(TRACES_AT_ONCE) {
            let Ok(_alone) = self.lanes().restore_lock(&meta.tenant).try_lock_owned() else {
                return Ok(false);
            };
            // Nothing is written for one who is being purged.
            if self.view().admit(&meta.tenant).is_ok() {
                let traces = traces.iter().map(|(id, _)| (*id, Cause::Split));
                let restored = self.bring_back(&meta.tenant, traces.collect()).await?;
                self.metrics().mended.inc_by(restored.traces as u64);
            }
        }
        Ok(true)
    }
}

/// Merging blocks brings no new trace.
fn is_new(meta: &Meta, compared: &Compared) -> bool {
    let replaces = &meta.takt.replaces;
    let is_merged = !replaces.is_empty() && replaces.iter().all(|it| compared.contains(it));
    !is_merged && !compared.contains(&meta.block)
}

/// Dropped blocks, each with the sorted [numbers](takt_block::TraceFilter::number) of its traces that are in a kept one too, where one of
/// the two is new.
fn in_both(blocks: &[Listed]) -> Vec<(Arc<Meta>, Vec<u64>)> {
    let (kept, dropped): (Vec<&Listed>, Vec<&Listed>) = blocks.iter().partition(|it| it.is_kept);
    let sources = |side: &[&Listed]| -> Vec<Source> {
        let metas = side.iter().map(|it| Arc::clone(&it.meta));
        metas.map(Source::Block).collect()
    };
    let mut found = BTreeMap::<usize, Vec<u64>>::new();
    for overlap in overlaps(&sources(&kept), &sources(&dropped)) {
        let is_newly_kept = overlap.kept.iter().any(|at| kept[*at as usize].is_new);
        for at in overlap.dropped.iter().map(|at| *at as usize) {
            if is_newly_kept || dropped[at].is_new {
                found.entry(at).or_default().push(overlap.trace);
            }
        }
    }
    let found = found.into_iter();
    found
        .map(|(at, numbers)| (Arc::clone(&dropped[at].meta), numbers))
        .collect()
}
