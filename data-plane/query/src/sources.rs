//! What a query reads: the live segments and the blocks of its tenants, each span in one of the two.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use takt_block::Meta;
use takt_live::Segment;
use takt_model::{BlockId, TenantId, TimeRange, TraceId};
use takt_peers::{Journals, Peers};

use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::question::Question;
use crate::recent::{Place, Recent, TraceState};
use crate::stripes::TenantPartitions;
use crate::trace_index::around;
use crate::work::{QueryContext, RunningQuery};

/// A consistent picture of everything kept.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sources {
    pub(crate) recent: Vec<Recent>,
    /// Newest end first. For a query about one trace, these are the stripes that may have it.
    pub(crate) blocks: Vec<Arc<Meta>>,
    pub(crate) partitions: TenantPartitions,
    pub(crate) trace: TraceState,
    /// Warnings for the response that do not make it partial.
    pub(crate) warnings: Vec<String>,
}

impl Sources {
    /// The recent spans, all in this process: those of others are fetched.
    ///
    /// # Errors
    /// When there is no room for them.
    pub(crate) async fn segments(
        &self,
        frontend: &Frontend,
        context: &QueryContext,
    ) -> Result<Vec<Segment>, Failure> {
        let (mut segments, mut held, mut fetched) = (Vec::new(), context.lease(), 0);
        for recent in &self.recent {
            segments.push(match &recent.place {
                Place::Here(segment) => segment.clone(),
                Place::There(remote) => {
                    let columns = remote
                        .fetch(frontend, remote.traces.to_vec(), context)
                        .await?;
                    fetched += columns.memory();
                    held.hold(fetched)?;
                    Segment::of(columns)
                }
            });
        }
        context.keep(held);
        Ok(segments)
    }
}

impl Frontend {
    /// What there is to read, after everything acknowledged so far has become readable, or a bounded
    /// wait, and the query that reads it. The query knows what of `window` is missing from the start. Of a query `about`
    /// one trace, blocks are left out that cannot hold it.
    ///
    /// # Errors
    /// When there is no room for what a caller sees who does not see everything.
    pub(crate) async fn sources(
        &self,
        tenants: &[TenantId],
        window: TimeRange,
        about: Option<TraceId>,
    ) -> Result<(Sources, RunningQuery), Failure> {
        let running = self.begin(tenants);
        let each = self
            .sources_by_tenant(tenants, window, about, &running)
            .await;
        let all = self.visible(tenants, each, window, about, &running).await?;
        Ok((all, running))
    }

    /// Returns the [sources](Self::sources) of a search, metrics or tag query, including the dropped spans that wait to be restored.
    ///
    /// # Errors
    /// As [`sources`](Self::sources).
    pub(crate) async fn sources_for(
        &self,
        tenants: &[TenantId],
        question: &Question,
    ) -> Result<(Sources, RunningQuery), Failure> {
        let (running, window) = (self.begin(tenants), question.window());
        // Queries for dropped traces are not sent to other cells.
        if self.is_of_dropped()
            && let Err(elsewhere) = self.all_here(tenants)
        {
            running.lacks(elsewhere.to_string());
        }
        let within = match question {
            Question::Metrics(_) | Question::List(_) if question.is_span_local() => window,
            // A part of a trace matters even if it lies outside the window.
            _ => around(window),
        };
        let each = Box::pin(self.sources_with_pending(tenants, window, within, &running)).await?;
        let all = self.visible(tenants, each, window, None, &running).await?;
        Ok((all, running))
    }

    /// Lists the sources of each tenant, without regard to the caller's label policy.
    ///
    /// Live first, then blocks: what moves in between is then in both, and the block is left out
    /// here because its segment is still at hand. The other way round it could be in neither.
    pub(crate) async fn sources_by_tenant(
        &self,
        tenants: &[TenantId],
        window: TimeRange,
        about: Option<TraceId>,
        running: &RunningQuery,
    ) -> Vec<Sources> {
        let snapshot = Box::pin(self.recent(tenants, about, running)).await;
        if let Some(Journals::Kafka(partitions)) = self.peers().map(Peers::journals)
            && let Some(why) = Box::pin(partitions.lost_since(tenants, window.start)).await
        {
            running.lacks(why);
        }
        let listed = tenants.iter().zip(&snapshot.news);
        let listed =
            join_all(listed.map(|(tenant, news)| self.catalogue().blocks_with(tenant, news))).await;
        let mut each = Vec::new();
        for (at, (tenant, listed)) in tenants.iter().zip(listed).enumerate() {
            let recent = snapshot.segments.iter().filter(|(of, _)| *of == at);
            let mut sources = Sources {
                recent: recent.map(|(_, recent)| recent.clone()).collect(),
                trace: snapshot.trace,
                ..Sources::default()
            };
            match listed {
                Ok(listed) => {
                    listed.lacks.into_iter().for_each(|why| running.lacks(why));
                    let unreadable = listed.blocks.unreadable.iter();
                    let near = unreadable.filter(|known| known.cut >= window.start);
                    near.for_each(|known| running.lacks_unlisted(tenant, known));
                    let at_hand: BTreeSet<BlockId> =
                        sources.recent.iter().filter_map(Recent::block).collect();
                    sources.blocks = match about {
                        Some(id) => {
                            let stripes = Box::pin(self.locate(tenant, &listed.blocks, id)).await;
                            stripes.or_skip(running.context())
                        }
                        None => listed.blocks.metas.clone(),
                    };
                    let partitions = Arc::clone(&listed.blocks.partitions);
                    sources.partitions.0.insert(tenant.clone(), partitions);
                    sources.blocks.retain(|meta| !at_hand.contains(&meta.block));
                }
                Err(error) => running.lacks(format!(
                    "spans in object storage are missing from this result: {error}"
                )),
            }
            each.push(sources);
        }
        each
    }

    /// Applies the caller's label policy to the sources of each tenant, and merges them.
    async fn visible(
        &self,
        tenants: &[TenantId],
        each: Vec<Sources>,
        window: TimeRange,
        about: Option<TraceId>,
        running: &RunningQuery,
    ) -> Result<Sources, Failure> {
        let mut all = Sources::default();
        for (at, (tenant, mut sources)) in tenants.iter().zip(each).enumerate() {
            all.trace = sources.trace;
            all.warnings.append(&mut sources.warnings);
            match self.seen() {
                Some(seen) => {
                    sources =
                        Box::pin(seen.of(self, tenant, sources, window, about, running.context()))
                            .await?
                }
                None if !sources.recent.is_empty() => running.reads_recent(),
                None => {}
            }
            // A lane removes copies of a span within one tenant only.
            for recent in &mut sources.recent {
                recent.lane = recent.lane * tenants.len() + at;
            }
            all.recent.append(&mut sources.recent);
            all.blocks.append(&mut sources.blocks);
            all.partitions.0.append(&mut sources.partitions.0);
        }
        if tenants.len() > 1 {
            all.blocks
                .sort_by_key(|meta| (Reverse(meta.end), meta.block));
        }
        Ok(all)
    }
}
