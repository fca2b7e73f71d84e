//! A tenant's incident records, and how each round of detection changes them (ADR 115).
//!
//! Times are Unix seconds. A record is *open* until its incident has an end.

mod acceptance;
mod matching;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash as _, Hasher as _};

use chrono::DateTime;
use fnv::FnvHasher;
use serde::{Deserialize, Serialize};

pub use self::acceptance::AcceptError;
use self::matching::{has_established_cause, has_same_first_cause, is_same_incident};
use super::HISTORY_MINUTES;
use super::baselines::{FrozenBaseline, MAX_BASELINES};
use super::detector::{Detection, Findings};
use super::report::{CauseKind, Incident};
use crate::timeline::Timeline;

/// Maximum number of a tenant's records. The oldest closed ones are removed first.
const MAX_RECORDS: usize = 1000;
/// Two detections of one incident can have starts this far apart, or a pause this long between them.
pub(super) const MAX_SHIFT: u64 = 10 * 60;
/// A record is revised for this long after its end, while late spans arrive.
const REVISED_AFTER_END: u64 = 10 * 60;
/// The age beyond which detection no longer reads an incident's whole baseline.
const MAX_REVISED_AGE: u64 = HISTORY_MINUTES as u64 * 60;
/// Later detections can move a start by this much, once it precedes the examined hour or has an
/// established cause. A larger shift means that they describe another episode.
const MAX_LATE_SHIFT: u64 = 3 * 60;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct IncidentRecord {
    /// Its chart has steps of a minute.
    pub(super) incident: Incident,
    pub(super) baselines: Vec<FrozenBaseline>,
    /// Whether detection has ended the incident while it still did harm, as it does if a symptom is
    /// nearer to its baseline than to its peak. Only a recovery then ends the record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_lessened: bool,
}

/// The records of one tenant, in the order in which they were opened.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentRecords(Vec<IncidentRecord>);

/// A name that identifies the time series which a record watches.
#[derive(Debug, Clone, Copy)]
pub enum WatchedName<'a> {
    Environment(&'a str),
    Service(&'a str),
    Namespace(&'a str),
    Endpoint(&'a str),
    /// A callee or a queue, with its kind if the record has it.
    Dependency(Option<CauseKind>, &'a str),
    /// The description of an error group.
    Error(&'a str),
}

impl IncidentRecords {
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.0.iter().map(|it| &it.incident)
    }

    /// Whether an open record can end although no spans arrive. One about missing spans cannot.
    #[must_use]
    pub fn can_end_while_idle(&self) -> bool {
        let mut open = self.incidents().filter(|it| it.end.is_none());
        open.any(|it| !it.is_missing_telemetry())
    }

    /// Returns the records that had not ended before `start`.
    #[must_use]
    pub fn since(&self, start: u64) -> Self {
        let records = self.0.iter();
        let recent = records.filter(|it| it.incident.end.is_none_or(|end| end >= start));
        Self(recent.cloned().collect())
    }

    /// Returns each incident with the names of the environment, services and endpoints whose recovery ends it.
    pub fn with_watched_names(&self) -> impl Iterator<Item = (&Incident, Vec<WatchedName<'_>>)> {
        self.0.iter().map(|record| {
            let names = record.baselines.iter().flat_map(FrozenBaseline::names);
            let environment = WatchedName::Environment(&record.incident.environment);
            (&record.incident, names.chain([environment]).collect())
        })
    }

    /// Removes the span names, messages and values from each record whose start `has_expired`.
    pub fn expire(&mut self, has_expired: impl Fn(u64) -> bool) {
        for record in self
            .0
            .iter_mut()
            .filter(|it| has_expired(it.incident.start))
        {
            record.incident.remove_span_data();
            record.baselines.retain(FrozenBaseline::names_only_services);
        }
    }

    /// Keeps the records for which `keep` is true. It can also change their incidents.
    pub fn retain(&mut self, mut keep: impl FnMut(&mut Incident) -> bool) {
        self.0.retain_mut(|it| keep(&mut it.incident));
    }

    /// Returns the environments of the open records.
    pub(super) fn open_environments(&self) -> BTreeSet<&str> {
        let open = self.incidents().filter(|it| it.end.is_none());
        open.map(|it| it.environment.as_str()).collect()
    }

    fn open_in(&self, environment: &str) -> impl Iterator<Item = &IncidentRecord> {
        let open = self.0.iter().filter(|it| it.incident.end.is_none());
        open.filter(move |it| it.incident.environment == environment)
    }

    /// Returns the ends of the open records of the timeline's environment whose symptoms have all
    /// recovered, by their IDs.
    pub(super) fn find_recoveries(&self, timeline: &Timeline<'_>) -> BTreeMap<String, u64> {
        let open = self.open_in(&timeline.environment);
        open.filter_map(|it| Some((it.incident.id.clone()?, it.recovery_time(timeline)?)))
            .collect()
    }

    /// Returns the IDs of the open records of the timeline's environment with a symptom that still
    /// harms requests.
    pub(super) fn find_persisting(&self, timeline: &Timeline<'_>) -> BTreeSet<String> {
        let open = self.open_in(&timeline.environment);
        open.filter(|it| it.persists(timeline))
            .filter_map(|it| it.incident.id.clone())
            .collect()
    }

    /// Returns the open records that detection at `now` finds ended, or not at all.
    pub(super) fn beyond_detection(&self, now: u64) -> impl Iterator<Item = &Incident> {
        let open = self.0.iter().filter(|it| it.incident.end.is_none());
        open.filter(move |it| it.has_lessened || it.incident.start + MAX_REVISED_AGE < now)
            .map(|it| &it.incident)
    }

    /// Opens, revises and ends records.
    pub fn apply(&mut self, findings: &Findings) {
        let detections = &findings.incidents;
        let detected = Vec::from_iter(detections.iter().map(|it| &it.record.incident));
        let matches = self.match_detections(&detected, |at, it| detections[at].is_upstream_of(it));
        let mut recoveries = findings.recoveries.clone();

        for (detection, at) in detections.iter().zip(matches) {
            let found = &detection.record;
            match at.map(|at| &mut self.0[at]) {
                Some(record) => {
                    let is_revised = record.revise(detection, findings);
                    if is_revised || found.incident.end.is_none() {
                        recoveries.retain(|id, _| Some(id) != record.incident.id.as_ref());
                    }
                }
                // After an import of old spans, no later ones were ever sent.
                None if found.incident.is_missing_telemetry()
                    && found.incident.start < findings.start => {}
                None => self.open(found.clone()),
            }
        }

        for incident in self.0.iter_mut().map(|it| &mut it.incident) {
            let recovery = incident.id.as_ref().and_then(|id| recoveries.get(id));
            incident.end = incident.end.or_else(|| recovery.copied());
        }
        self.remove_oldest();
    }

    fn open(&mut self, mut record: IncidentRecord) {
        let mut ids = (0..u32::MAX).map(|attempt| new_id(&record.incident, attempt));
        let id = ids.find(|id| self.incidents().all(|it| it.id.as_ref() != Some(id)));
        record.incident.id = id;
        self.0.push(record);
    }

    fn remove_oldest(&mut self) {
        let mut surplus = self.0.len().saturating_sub(MAX_RECORDS);
        self.0.retain(|record| {
            let is_removed = surplus > 0 && record.incident.end.is_some();
            surplus -= usize::from(is_removed);
            !is_removed
        });
    }
}

impl IncidentRecord {
    fn watches(&self, symptom: &FrozenBaseline) -> bool {
        self.baselines.iter().any(|it| it.has_same_series(symptom))
    }

    /// Whether a detected incident has this record's cause or symptoms.
    pub(super) fn describes(&self, detected: &Incident) -> bool {
        is_same_incident(&self.incident, detected)
    }

    pub(super) fn persists(&self, timeline: &Timeline<'_>) -> bool {
        self.baselines.iter().any(|it| it.persists(timeline))
    }

    pub(super) fn recovery_time(&self, timeline: &Timeline<'_>) -> Option<u64> {
        if self.persists(timeline) {
            return None;
        }

        let start = timeline.steps.step_at(self.incident.start);
        let mut end = start;
        for baseline in &self.baselines {
            end = end.max(baseline.recovery_step(timeline, start)?);
        }
        Some(timeline.steps.start_of(end))
    }

    /// Takes over a newer detection of the same incident. Returns whether it has replaced the
    /// description and the end. It has not if it compares the symptoms with a later baseline, or
    /// would displace an established cause.
    fn revise(&mut self, detection: &Detection, findings: &Findings) -> bool {
        let found = &detection.record;
        let now = findings.end;
        let is_ongoing = found.incident.end.is_none();
        let has_long_ended = self
            .incident
            .end
            .is_some_and(|end| end + REVISED_AFTER_END < now);
        if self.incident.accepted.is_some() || (has_long_ended && !is_ongoing) {
            return false;
        }

        for baseline in &found.baselines {
            if self.baselines.len() < MAX_BASELINES && !self.watches(baseline) {
                self.baselines.push(baseline.clone());
            }
        }

        if !is_ongoing {
            let id = self.incident.id.as_ref();
            self.has_lessened |= id.is_some_and(|id| findings.persisting.contains(id));
            if self.has_lessened {
                return false;
            }
        }

        let max_shift = if self.incident.start < findings.start {
            MAX_LATE_SHIFT
        } else {
            MAX_SHIFT
        };
        let has_same_baseline = found.incident.start <= self.incident.start + max_shift
            && now <= self.incident.start + MAX_REVISED_AGE;
        let is_settled =
            has_established_cause(&self.incident) && !detection.is_upstream_of(&self.incident);
        let displaces_cause = is_settled && !has_same_first_cause(&self.incident, &found.incident);
        if !has_same_baseline || displaces_cause {
            if is_ongoing {
                self.incident.end = None;
            }
            return false;
        }

        let mut revised = found.incident.clone();
        revised.id = self.incident.id.take();
        if revised.environment.is_empty() {
            revised.environment.clone_from(&self.incident.environment);
        }
        if is_settled && revised.start + MAX_LATE_SHIFT < self.incident.start {
            revised.start = self.incident.start;
        }
        self.incident = revised;
        true
    }
}

/// Derives an ID from the incident, so that two processes which detect it choose the same one.
fn new_id(incident: &Incident, attempt: u32) -> String {
    let start = i64::try_from(incident.start).unwrap_or_default();
    let start = DateTime::from_timestamp(start, 0).unwrap_or_default();
    let service = incident.symptoms.first().map(|it| &it.service);

    let mut hasher = FnvHasher::default();
    (attempt, service, incident.start, &incident.environment).hash(&mut hasher);
    format!(
        "{}-{:06x}",
        start.format("%Y%m%d-%H%M"),
        hasher.finish() >> 40
    )
}
