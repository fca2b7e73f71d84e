//! Detects that the rest of the cluster works without this process.
//!
//! A process is isolated if it receives nothing from the control plane although the control plane is available. A takeover of
//! its journal proves that availability, because it needs a lease. So does a lease that the process itself is granted. Every
//! journal that an isolated process has open makes the cluster's results partial.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_journal::bucket::Name;
use takt_lane::Lane;
use takt_model::UnixNano;
use tokio::time::{Instant, sleep};

use crate::Control;

/// An available control plane confirms the view of a process several times in this period.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(6);

#[derive(Debug)]
pub(super) struct Isolation {
    control: Arc<dyn Control>,
    evidence: Mutex<Option<Evidence>>,
}

#[derive(Debug, Clone, Copy)]
struct Evidence {
    noticed: Instant,
    /// When the control plane had last confirmed the view at that time.
    confirmed_at: Option<UnixNano>,
}

impl Isolation {
    pub(super) fn new(control: Arc<dyn Control>) -> Self {
        Self {
            control,
            evidence: Mutex::default(),
        }
    }

    /// Completes when other processes cannot reach this one and its own journal receives no spans. Such a process keeps its
    /// lease, so no other process takes the journal over.
    pub(super) async fn unreachable_and_idle(&self, log: &Name, own: &Lane) {
        let logs = [Some(own.live.log()), own.sampler_handle().map(|it| &it.log)];
        let ends = || logs.map(|log| log.map(|it| *it.watch().borrow()));
        loop {
            let before = ends();
            if self.is_unreachable(log).await {
                self.note();
                if ends() == before {
                    return;
                }
            }
        }
    }

    /// Records that the control plane is available. The process is isolated until its view is confirmed again.
    pub(super) fn note(&self) {
        *self.evidence.lock() = Some(Evidence {
            noticed: Instant::now(),
            confirmed_at: self.confirmed_at(),
        });
    }

    /// Checks for some seconds whether this process can connect to the control plane, but not the reverse. `log` is its journal.
    async fn is_unreachable(&self, log: &Name) -> bool {
        let before = self.confirmed_at();
        // After an outage, a lease can be granted just before the view is confirmed. The second round rules that out.
        for _ in 0..2 {
            sleep(CONFIRMED_WITHIN).await;
            if self.confirmed_at() != before || !self.control.acquire(log).await {
                return false;
            }
        }
        self.confirmed_at() == before
    }

    /// Returns the time since this process last found that it is isolated, unless its view has been confirmed since.
    pub(super) fn duration(&self) -> Option<Duration> {
        let evidence = (*self.evidence.lock())?;
        (evidence.confirmed_at == self.confirmed_at()).then(|| evidence.noticed.elapsed())
    }

    fn confirmed_at(&self) -> Option<UnixNano> {
        self.control.view_confirmed_at()
    }
}
