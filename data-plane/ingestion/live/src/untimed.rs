//! Removes the repeats of spans that got their times from Takt, such as Zipkin spans without a timestamp.
//!
//! Queries recognize all other repeats by their IDs and times. These have other times in each copy, so only the first
//! copy may be stored.

use takt_journal::Record;
use takt_trace::retries::{ASSIGNED_TIMES_MARK, RecentSpans, without_repeats};
use takt_trace::walk;

const MAX_RECENT_BYTES: usize = 6 << 20;

/// The spans with assigned times that a live store has recently consumed.
#[derive(Debug)]
pub(crate) struct UntimedSpans(RecentSpans);

impl UntimedSpans {
    pub(crate) fn new() -> Self {
        let secret = takt_kit::ids::random_seed();
        Self(RecentSpans::new(secret, MAX_RECENT_BYTES))
    }

    /// Remembers a record's spans. Returns the record without its repeats and their number, or `None` if it has none.
    ///
    /// `is_billed` says which spans the meter knows from earlier records, including those from before a restart. It is
    /// empty if the meter cannot tell.
    pub(crate) fn remove_repeats(
        &mut self,
        record: &Record,
        is_billed: &[bool],
    ) -> Option<(Record, usize)> {
        let spans = || walk::resource_spans(&record.body).flat_map(walk::spans);
        let is_untimed = |span: &[u8]| span.starts_with(&ASSIGNED_TIMES_MARK);

        let fingerprinter = self.0.fingerprinter(record.tenant.as_str());
        let untimed = spans().filter(|span| is_untimed(span));
        let fingerprints = Vec::from_iter(untimed.map(|span| fingerprinter.of_span(span)));
        let mut found = self.0.insert(&fingerprints, record.received).into_iter();
        if fingerprints.is_empty() {
            return None;
        }

        let is_repeat = Vec::from_iter(spans().enumerate().map(|(index, span)| {
            is_untimed(span) && (found.next() == Some(true) || is_billed.get(index) == Some(&true))
        }));
        let repeats = is_repeat.iter().filter(|is_repeat| **is_repeat).count();
        if repeats == 0 {
            return None;
        }

        let body = without_repeats(&record.body, &is_repeat);
        let reduced = Record {
            body: body.into_owned().into(),
            ..record.clone()
        };
        Some((reduced, repeats))
    }
}
