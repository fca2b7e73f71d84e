//! When tokens were last used: by the day, written down now and then.
//!
//! Uses are gathered in memory and become one event per batch, so that a busy token costs the control
//! log one entry a day. What a killed process had gathered is lost; the next use tells again. The very first use is
//! written down at once: whoever sends the making of a token again gets another secret only while nobody uses the first.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_domain::CommandId;
use takt_domain::access::{Command, Day, MAX_USED, Name, Token};
use takt_kit::{Clock, Tasks};
use takt_log::{Handle, Proposal};
use tokio::sync::Notify;

use crate::request::fresh;

const EVERY: Duration = Duration::from_secs(60);
/// Beyond these, uses are told of later.
const MAX_GATHERED: usize = 100_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Uses {
    gathered: Arc<Mutex<BTreeMap<Name, Day>>>,
    /// A token was used that never was before.
    first: Arc<Notify>,
}

impl Uses {
    /// A token was used; if that day is written down already, that is all.
    pub(super) fn note(&self, name: &Name, token: &Token, day: Day) {
        // A day further ahead than tomorrow came from a wrong clock.
        let is_recorded = |last: Day| last >= day && last.0 - day.0 <= 1;
        if token.last_used.is_some_and(is_recorded) {
            return;
        }
        let mut gathered = self.gathered.lock();
        if gathered.len() < MAX_GATHERED
            && gathered.insert(name.clone(), day).is_none()
            && token.last_used.is_none()
        {
            self.first.notify_one();
        }
    }

    /// Writes down what is gathered, until the tasks stop; then once more.
    pub(super) async fn run(
        self,
        log: Handle,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        loop {
            let stopping = tokio::select! {
                biased;
                () = tasks.stopped() => true,
                () = self.first.notified() => false,
                () = tokio::time::sleep(EVERY) => false,
            };
            self.write_down(&log, clock.as_ref()).await;
            if stopping {
                return Ok(());
            }
        }
    }

    async fn write_down(&self, log: &Handle, clock: &dyn Clock) {
        while let Some((day, names)) = self.batch() {
            let command = Command::RecordUse {
                day,
                names: names.clone(),
            };
            let proposal = Proposal {
                id: CommandId(fresh(clock)),
                actor: "takt".to_owned(),
                fingerprint: None,
                command: command.into(),
                dry_run: false,
            };
            if let Err(error) = log.propose(proposal).await {
                tracing::debug!(%error, "cannot record token usage in the control log right now");
                let mut gathered = self.gathered.lock();
                for name in names {
                    gathered.entry(name).or_insert(day);
                }
                return;
            }
        }
    }

    /// As many of one day as fit one event.
    fn batch(&self) -> Option<(Day, BTreeSet<Name>)> {
        let mut gathered = self.gathered.lock();
        let day = *gathered.values().next()?;
        let of_day = gathered.iter().filter(|(_, other)| **other == day);
        let names: BTreeSet<Name> = of_day
            .map(|(name, _)| name.clone())
            .take(MAX_USED)
            .collect();
        gathered.retain(|name, _| !names.contains(name));
        Some((day, names))
    }
}
