//! One ordered log, the live store that follows it, and the block builder behind that.
//!
//! A process owns a lane; with logs that outlive processes it may own [several](crate::Lanes). Everything above the log is
//! the same whichever engine keeps it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use takt_follower::ViewHandle;
use takt_journal::{Intake, Offset, Taken, Topic};
use takt_kit::{Clock, Tasks};
use takt_live::Live;
use takt_meter::Meter;
use takt_peers::Tenure;
use takt_store::Catalogue;
use tokio::sync::{mpsc, oneshot};

use crate::FirstView;
use crate::builder::{self, BlockBuilder};
use crate::sampler::Arrivals;

/// How often a flush looks whether it is done.
const FLUSH_CHECK: Duration = Duration::from_millis(50);

/// Clones are the same lane.
#[derive(Debug, Clone)]
pub struct Lane {
    pub live: Live,
    /// What comes in here goes through this lane.
    pub intake: Arc<dyn Intake>,
    /// Where spans wait for a sampler before they come here, if there is one.
    pub arrivals: Option<Arrivals>,
    /// Where that sampler leaves what it drops.
    pub dropped: Option<Arc<Lane>>,
    /// Which log it is among those of a cluster.
    pub tenure: Option<Tenure>,
    /// What its live store has. A sampler whose kept spans go to other processes has the lane of what it drops alone.
    pub(crate) topic: Topic,
    /// Otherwise another process does.
    pub(crate) writes_blocks: bool,
    /// Of one that follows another's blocks: asks it to keep no span that is in them. The answer comes, or is dropped, once that is so.
    pub(crate) purge: Option<mpsc::Sender<oneshot::Sender<()>>>,
    /// Where the log ended when this process took it.
    taken_to: Offset,
    store_away: Arc<AtomicBool>,
}

/// When the halves of a lane stop: the builder first, since it still needs the other.
#[derive(Debug, Clone, Copy)]
pub struct Stages<'a> {
    pub build: &'a Tasks,
    pub live: &'a Tasks,
}

/// What a lane works with, besides its log.
#[derive(Debug)]
pub struct Parts {
    pub catalogue: Catalogue,
    pub view: ViewHandle,
    /// Whether its blocks have the format of their tenant. Those of dropped traces are native: nobody else reads them.
    pub has_formats: bool,
    pub clock: Arc<dyn Clock>,
    pub live_metrics: takt_live::Metrics,
    pub builder_metrics: builder::metrics::Metrics,
    /// Counts what tenants send, if somebody wants to know.
    pub meter: Option<Meter>,
}

impl Lane {
    /// A live store and the way into its log, whoever runs it.
    #[must_use]
    pub fn new(live: Live, intake: Arc<dyn Intake>) -> Self {
        let taken_to = *live.log().watch().borrow();
        Self {
            live,
            intake,
            arrivals: None,
            dropped: None,
            tenure: None,
            topic: Topic::SPANS,
            writes_blocks: true,
            purge: None,
            taken_to,
            store_away: Arc::default(),
        }
    }

    /// Starts to follow a log. Does not wait for the object store.
    #[must_use]
    pub fn start(
        taken: Taken,
        live: takt_live::Settings,
        builder: builder::Settings,
        parts: Parts,
        stages: Stages<'_>,
    ) -> Self {
        Self::start_after(&FirstView::default(), taken, live, builder, parts, stages)
    }

    /// Like [`Lane::start`], but reads the log only once there is a view.
    pub(crate) fn start_after(
        first_view: &FirstView,
        taken: Taken,
        live: takt_live::Settings,
        builder: builder::Settings,
        parts: Parts,
        stages: Stages<'_>,
    ) -> Self {
        let Taken { log, intake, cuts } = taken;
        let live = Live::new(
            live,
            takt_live::Parts {
                log: Arc::clone(&log),
                view: parts.view.clone(),
                clock: parts.clock,
                metrics: parts.live_metrics,
                meter: parts.meter.clone(),
            },
        );
        let builder = BlockBuilder::new(
            builder,
            builder::Parts {
                live: live.clone(),
                log,
                catalogue: parts.catalogue,
                formats: parts.has_formats.then_some(parts.view),
                metrics: parts.builder_metrics,
                meter: parts.meter,
            },
        );
        let this = Self {
            store_away: builder.store_away(),
            ..Self::new(live.clone(), intake)
        };
        first_view.spawn(stages.live, "live_store", live.run(stages.live.clone()));
        let building = builder.run(cuts, stages.build.clone());
        first_view.spawn(stages.build, "block_builder", building);
        this
    }

    /// The live store for kept spans, or for dropped ones.
    #[must_use]
    pub fn live_of(&self, topic: Topic) -> Option<&Live> {
        let own = Some(&self.live).filter(|_| topic == self.topic);
        own.or_else(|| self.dropped.as_ref()?.live_of(topic))
    }

    /// Whether all is read that the log had when this process took it.
    pub(crate) fn has_read(&self) -> bool {
        self.live.consumed() >= self.taken_to
    }

    /// Whether everything can be found again that was acknowledged before this process had the log.
    ///
    /// # Errors
    /// When it is still being read, with how far that is. Not when the object store is to be waited for:
    /// that is no reason to take nothing in.
    pub fn is_read(&self) -> Result<(), String> {
        let (read, to) = (self.live.consumed(), self.taken_to);
        if self.has_read() || self.store_away.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(format!(
            "replaying the journal: at record {} of {}",
            read.0, to.0
        ))
    }

    /// Brings everything that was acknowledged before this call into blocks, and out of the log. False when that takes longer.
    pub async fn flush(&self, at_most: Duration) -> bool {
        // A trace that is not due yet takes as long as it takes: it is no sign that anything is stuck.
        if let Some(arrivals) = &self.arrivals
            && arrivals.flush().await.is_err()
        {
            return false;
        }
        let dropped = async {
            match &self.dropped {
                Some(dropped) => dropped.flush_log(at_most).await,
                None => true,
            }
        };
        futures::join!(self.flush_log(at_most), dropped) == (true, true)
    }

    /// Lets go of every span that another process has in blocks, also of traces that have grown since.
    pub(crate) async fn purge(&self) {
        let (done, is_done) = oneshot::channel();
        if let Some(purge) = &self.purge
            && purge.send(done).await.is_ok()
        {
            let _or_it_has_ended = is_done.await;
        }
    }

    async fn flush_log(&self, at_most: Duration) -> bool {
        let log = self.live.log();
        let flushed = async {
            let to = log.part().await?;
            self.live.wait_for(to, at_most).await;
            while self.live.low_watermark() < to {
                let live = self.live.clone();
                takt_kit::blocking(move || live.seal_before(to)).await;
                tokio::time::sleep(FLUSH_CHECK).await;
            }
            if let Some(meter) = self.live.meter() {
                meter.write_down().await;
            }
            log.forget(to).await
        };
        matches!(tokio::time::timeout(at_most, flushed).await, Ok(Ok(())))
    }

    /// Writes what waits for the log and refuses everything after.
    pub async fn close(&self) {
        if let Some(arrivals) = &self.arrivals {
            arrivals.close().await;
        }
        if let Some(dropped) = &self.dropped {
            dropped.live.log().close().await;
        }
        self.live.log().close().await;
    }
}
