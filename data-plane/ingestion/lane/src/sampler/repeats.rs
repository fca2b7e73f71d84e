//! Hides retried spans from the sampler, so that a retry changes no decision and no weight (ADR 46).
//!
//! The meter recognizes a repeat only when the sampler first reads its record. The later passes read the record again,
//! so they need that result.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_journal::{Offset, Record};
use takt_trace::retries::without_repeats;

/// Says for each span of an arrival record whether it is a repeat. It has only the records with repeats that the sampler
/// has yet to copy, so it is much smaller than the sampler's backlog. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(super) struct RepeatedArrivals(Arc<Mutex<BTreeMap<Offset, Vec<bool>>>>);

impl RepeatedArrivals {
    pub(super) fn insert(&self, offset: Offset, is_repeat: Vec<bool>) {
        if is_repeat.contains(&true) {
            self.0.lock().insert(offset, is_repeat);
        }
    }

    /// Removes the repeats from the bodies of `records`.
    pub(super) fn remove_from(&self, records: &mut [Record]) {
        for record in records {
            let Some(is_repeat) = self.0.lock().get(&record.offset).cloned() else {
                continue;
            };
            if let Cow::Owned(rest) = without_repeats(&record.body, &is_repeat) {
                record.body = rest.into();
            }
        }
    }

    /// Forgets the records before `offset`, which no pass reads again.
    pub(super) fn forget_before(&self, offset: Offset) {
        let mut records = self.0.lock();
        *records = records.split_off(&offset);
    }
}
