//! From records of arrivals to those of other logs, as their traces were decided.

use std::sync::Arc;

use parking_lot::Mutex;
use takt_follower::View;
use takt_journal::{Append, LogId, Offset, Origin, Record};
use takt_model::UnixNano;
use takt_sampling::{Decided, Decision, Stamp, Window};
use takt_trace::decode::Malformed;
use takt_trace::pick::{Choice, Picked, note_size, noted_size, pick};
use uuid::Uuid;

use super::Metrics;

pub(super) struct Copier {
    pub(super) window: Arc<Mutex<Window>>,
    pub(super) metrics: Metrics,
    pub(super) view: Arc<View>,
    pub(super) source: LogId,
    /// What was dropped of earlier records has its copy already.
    pub(super) dropped_from: Offset,
    pub(super) now: UnixNano,
}

#[derive(Default)]
pub(super) struct Copies {
    pub(super) kept: Vec<Append>,
    pub(super) dropped: Vec<Append>,
}

/// A log is copied in two passes, each as far as it has come. This is the origin of the one that goes ahead.
pub(super) fn ahead_of(log: LogId) -> LogId {
    LogId(Uuid::from_u128(!log.0.as_u128()))
}

impl Copier {
    /// The spans that need not wait until their record is due.
    pub(super) fn ahead(&self, records: &[Record]) -> Vec<Append> {
        let copies = records.iter().filter_map(|record| {
            let window = self.window.lock();
            let picked = self.pick(record, window.decided(&record.tenant), Decision::ahead);
            self.kept(record, ahead_of(self.source), picked.ok()?)
        });
        copies.collect()
    }

    /// All others, of records that are due.
    pub(super) fn due(&self, records: &[Record]) -> Copies {
        let mut copies = Copies::default();
        for record in records {
            let window = self.window.lock();
            let decided = window.decided(&record.tenant);
            let mut dropped = 0;
            let picked = self.pick(record, decided, |decision, stamp| {
                dropped += u64::from(!decision.is_kept);
                decision.due(stamp)
            });
            // The distributor has scanned every record that it acknowledged; one by other hands is the live store's to tell of.
            let Ok(picked) = picked else {
                copies
                    .kept
                    .push(self.copy(record, self.source, record.body.to_vec()));
                continue;
            };
            self.metrics.sampled(
                &record.tenant,
                picked.kept + picked.left_out - dropped,
                dropped,
            );
            copies.kept.extend(self.kept(record, self.source, picked));
            let stay = !self.view.limits(&record.tenant).dropped_retention.is_zero();
            if stay && dropped > 0 && record.offset >= self.dropped_from {
                let picked = self.pick(record, decided, Decision::dropped);
                copies
                    .dropped
                    .extend(picked.map(|picked| self.copy(record, self.source, picked.request)));
            }
        }
        copies
    }

    fn pick(
        &self,
        record: &Record,
        decided: Decided<'_>,
        mut choose: impl FnMut(&Decision, Stamp<'_>) -> Choice,
    ) -> Result<Picked, Malformed> {
        let (offset, at) = (record.offset.0, self.now);
        pick(&record.body, |trace, state| {
            choose(
                &decided.of(trace).unwrap_or(Decision::UNTOUCHED),
                Stamp {
                    trace,
                    state,
                    offset,
                    at,
                },
            )
        })
    }

    /// With what it is billed as.
    fn kept(&self, of: &Record, log: LogId, mut picked: Picked) -> Option<Append> {
        let billed = picked.part_of(noted_size(&of.body));
        note_size(&mut picked.request, billed);
        (picked.kept > 0).then(|| self.copy(of, log, picked.request))
    }

    fn copy(&self, of: &Record, log: LogId, body: Vec<u8>) -> Append {
        Append {
            tenant: of.tenant.clone(),
            received: self.now,
            origin: Some(Origin {
                log,
                offset: of.offset,
            }),
            body: body.into(),
        }
    }
}
