//! Decides whether a detected incident continues a record, or is another fault that must page.

use super::acceptance::acceptance_covers;
use super::{IncidentRecords, MAX_LATE_SHIFT, MAX_SHIFT};
use crate::incidents::recorded_report::RECORD_STEP_SECONDS;
use crate::incidents::report::{Incident, share_environment};

impl IncidentRecords {
    /// Returns the position of each incident's record. No two incidents get the same record.
    pub(in crate::incidents) fn match_records(
        &self,
        incidents: &[&Incident],
    ) -> Vec<Option<usize>> {
        self.match_detections(incidents, |_, _| false)
    }

    /// Like [`match_records`](Self::match_records). `is_upstream` tells whether the cause of the
    /// incident at a position has brought about that of a record.
    pub(super) fn match_detections(
        &self,
        incidents: &[&Incident],
        is_upstream: impl Fn(usize, &Incident) -> bool,
    ) -> Vec<Option<usize>> {
        let mut matches = vec![None; incidents.len()];
        for is_by_cause in [true, false] {
            for (number, detected) in incidents.iter().enumerate() {
                let is_match = |recorded: &Incident| match is_by_cause {
                    true => has_same_cause(recorded, detected),
                    false => has_same_symptom(recorded, detected, is_upstream(number, recorded)),
                };
                let candidates = self.incidents().enumerate().filter(|(at, recorded)| {
                    !matches.contains(&Some(*at))
                        && can_continue(recorded, detected)
                        && is_match(recorded)
                });
                let nearest = candidates.min_by_key(|(_, it)| it.start.abs_diff(detected.start));
                matches[number] = matches[number].or_else(|| nearest.map(|it| it.0));
            }
        }
        matches
    }
}

impl Incident {
    /// Whether a computed incident tells the same story as this record, with newer counts.
    pub(in crate::incidents) fn agrees_with(&self, computed: &Incident) -> bool {
        !has_established_cause(self)
            || (has_same_first_cause(self, computed)
                && self.start <= computed.start + MAX_LATE_SHIFT)
    }
}

/// Whether a detected incident has a record's cause or symptoms, regardless of its period.
pub(super) fn is_same_incident(recorded: &Incident, detected: &Incident) -> bool {
    share_environment(&recorded.environment, &detected.environment)
        && (has_same_cause(recorded, detected) || has_same_symptom(recorded, detected, false))
}

/// Whether a record's cause was found after the first minutes, in which other symptoms of the same
/// fault still appear. Missing spans are only the explanation for want of a better one.
pub(super) fn has_established_cause(recorded: &Incident) -> bool {
    let chart = &recorded.chart;
    let described_until = chart.start + chart.values.len() as u64 * RECORD_STEP_SECONDS;
    !recorded.causes.is_empty()
        && !recorded.is_missing_telemetry()
        && recorded.start + MAX_LATE_SHIFT < described_until
}

pub(super) fn has_same_first_cause(recorded: &Incident, detected: &Incident) -> bool {
    let causes = recorded.causes.first().zip(detected.causes.first());
    causes.is_some_and(|(own, theirs)| own.is_same_fault_as(theirs))
}

/// Whether the environment and period of a detected incident can be those of a recorded one.
fn can_continue(recorded: &Incident, detected: &Incident) -> bool {
    let is_close = recorded.start.abs_diff(detected.start) <= MAX_SHIFT;
    let begins_in_time = match &recorded.accepted {
        Some(_) => acceptance_covers(recorded, detected.start),
        None => is_close || recorded.end.is_none_or(|end| detected.start <= end),
    };
    share_environment(&recorded.environment, &detected.environment)
        && begins_in_time
        && detected.end.is_none_or(|end| recorded.start <= end)
}

/// Whether both incidents blame the same part of the system. If a service has long been slow and
/// then begins to fail, that is another fault.
fn has_same_cause(recorded: &Incident, detected: &Incident) -> bool {
    let is_close = recorded.start.abs_diff(detected.start) <= MAX_SHIFT;
    let mut kinds = recorded.symptoms.iter().map(|it| it.kind);
    let first_kind = detected.symptoms.first().map(|it| it.kind);

    has_same_first_cause(recorded, detected)
        && recorded.is_missing_telemetry() == detected.is_missing_telemetry()
        && (is_close || kinds.any(|it| Some(it) == first_kind))
}

/// Whether both incidents have a symptom in common, and the detected cause is no other fault.
fn has_same_symptom(recorded: &Incident, detected: &Incident, is_upstream: bool) -> bool {
    let mut symptoms = recorded.symptoms.iter();
    if !symptoms.any(|own| detected.symptoms.iter().any(|it| it.is_like(own))) {
        return false;
    }
    let Some(cause) = detected.causes.first() else {
        return true;
    };

    let shift = recorded.start.abs_diff(detected.start);
    if !has_established_cause(recorded) {
        return shift <= MAX_SHIFT;
    }
    if is_upstream {
        return shift <= MAX_SHIFT && detected.start <= recorded.start + MAX_LATE_SHIFT;
    }

    // Without a new symptom at the cause, this is only another explanation of the same fault.
    let shows_at_cause = |it: &Incident| it.symptoms.iter().any(|it| it.concerns(cause));
    shift <= MAX_LATE_SHIFT && (shows_at_cause(recorded) || !shows_at_cause(detected))
}
