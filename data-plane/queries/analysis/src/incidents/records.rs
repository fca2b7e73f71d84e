//! A tenant's incident records, and how each round of detection changes them (ADR 115).
//!
//! Times are Unix seconds. A record is *open* until its incident has an end.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash as _, Hasher as _};

use chrono::DateTime;
use fnv::FnvHasher;
use serde::{Deserialize, Serialize};

use super::HISTORY_MINUTES;
use super::baselines::{FrozenBaseline, MAX_BASELINES};
use super::detector::Findings;
use super::report::{Acceptance, CauseKind, Incident};
use crate::timeline::Timeline;

/// Maximum number of a tenant's records. The oldest closed ones are removed first.
const MAX_RECORDS: usize = 1000;
/// Two detections of one incident can have starts this far apart, or a pause this long between them.
pub(super) const MAX_SHIFT: u64 = 10 * 60;
/// A record is revised for this long after its end, while late spans arrive.
const REVISED_AFTER_END: u64 = 10 * 60;
/// The age beyond which detection no longer reads an incident's whole baseline.
const MAX_REVISED_AGE: u64 = HISTORY_MINUTES as u64 * 60;
/// A start that precedes the examined hour can move forward by this much. A later one means that
/// the incident's first episode is no longer examined.
const MAX_LATE_SHIFT: u64 = 3 * 60;
/// A change must have lasted this long before a user can have seen and accepted it.
const MIN_VISIBLE_AGE: u64 = 3 * 60;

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

/// The reason why an incident cannot be accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AcceptError {
    NotFound,
    HasEnded,
}

/// A name in the baselines of a record.
#[derive(Debug, Clone, Copy)]
pub enum WatchedName<'a> {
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

    /// Returns each incident with the names of the services and endpoints whose recovery ends it.
    pub fn with_watched_names(&self) -> impl Iterator<Item = (&Incident, Vec<WatchedName<'_>>)> {
        self.0.iter().map(|record| {
            let names = record.baselines.iter().flat_map(FrozenBaseline::names);
            (&record.incident, names.collect())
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

    /// Ends an open record. If it is already accepted, returns the earlier acceptance.
    ///
    /// # Errors
    /// Fails if there is no such record, or its symptoms have recovered.
    pub fn accept(&mut self, id: &str, acceptance: Acceptance) -> Result<Acceptance, AcceptError> {
        let mut incidents = self.0.iter_mut().map(|it| &mut it.incident);
        let incident = incidents.find(|it| it.id.as_deref() == Some(id));
        let incident = incident.ok_or(AcceptError::NotFound)?;
        if let Some(earlier) = &incident.accepted {
            return Ok(earlier.clone());
        }
        if incident.end.is_some() {
            return Err(AcceptError::HasEnded);
        }

        incident.end = Some((acceptance.at / 60 * 60).max(incident.start + 60));
        Ok(incident.accepted.insert(acceptance).clone())
    }

    /// Whether a user has accepted the symptoms of an episode that begins at `start`.
    pub(super) fn has_accepted(&self, start: u64, symptoms: &[FrozenBaseline]) -> bool {
        self.0.iter().any(|record| {
            let incident = &record.incident;
            let watched = symptoms.iter().filter(|it| record.watches(it)).count();
            // The record of a wide incident watches only some of its symptoms.
            let is_wide =
                record.baselines.len() == MAX_BASELINES && start <= incident.start + MAX_SHIFT;

            acceptance_covers(incident, start)
                && incident.start <= start + MAX_SHIFT
                && watched > 0
                && (is_wide || watched == symptoms.len())
        })
    }

    /// Returns the ends of the open records whose symptoms have all recovered, by their IDs.
    pub(super) fn find_recoveries(&self, timeline: &Timeline<'_>) -> BTreeMap<String, u64> {
        let open = self.0.iter().filter(|it| it.incident.end.is_none());
        open.filter_map(|it| Some((it.incident.id.clone()?, it.recovery_time(timeline)?)))
            .collect()
    }

    /// Returns the IDs of the open records with a symptom that still harms requests.
    pub(super) fn find_persisting(&self, timeline: &Timeline<'_>) -> BTreeSet<String> {
        let open = self.0.iter().filter(|it| it.incident.end.is_none());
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
        let detected = Vec::from_iter(findings.incidents.iter().map(|it| &it.incident));
        let matches = self.match_records(&detected);
        let mut recoveries = findings.recoveries.clone();

        for (found, at) in findings.incidents.iter().zip(matches) {
            match at.map(|at| &mut self.0[at]) {
                Some(record) => {
                    let is_revised = record.revise(found, findings);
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

    /// Returns the position of each incident's record. No two incidents get the same record.
    pub(super) fn match_records(&self, incidents: &[&Incident]) -> Vec<Option<usize>> {
        let mut matches = vec![None; incidents.len()];
        for is_match in [has_same_cause, has_same_symptom] {
            for (number, incident) in incidents.iter().enumerate() {
                let candidates = self.incidents().enumerate().filter(|(at, recorded)| {
                    !matches.contains(&Some(*at))
                        && can_continue(recorded, incident)
                        && is_match(recorded, incident)
                });
                let nearest = candidates.min_by_key(|(_, it)| it.start.abs_diff(incident.start));
                matches[number] = matches[number].or_else(|| nearest.map(|it| it.0));
            }
        }
        matches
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
        has_same_cause(&self.incident, detected) || has_same_symptom(&self.incident, detected)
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
    /// description and the end. It has not if it compares the symptoms with a later baseline.
    fn revise(&mut self, found: &Self, findings: &Findings) -> bool {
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
        if has_same_baseline {
            self.incident = Incident {
                id: self.incident.id.take(),
                ..found.incident.clone()
            };
        } else if is_ongoing {
            self.incident.end = None;
        }
        has_same_baseline
    }
}

/// Whether the user who accepted a record can have known of a change that begins at `start`.
fn acceptance_covers(recorded: &Incident, start: u64) -> bool {
    recorded.accepted.as_ref().is_some_and(|acceptance| {
        let is_recorded = start <= acceptance.at.min(recorded.start + MAX_LATE_SHIFT);
        is_recorded || start + MIN_VISIBLE_AGE <= acceptance.at
    })
}

/// Whether the period of a detected incident can be that of a recorded one, or its continuation.
fn can_continue(recorded: &Incident, detected: &Incident) -> bool {
    let is_close = recorded.start.abs_diff(detected.start) <= MAX_SHIFT;
    let begins_in_time = match &recorded.accepted {
        Some(_) => acceptance_covers(recorded, detected.start),
        None => is_close || recorded.end.is_none_or(|end| detected.start <= end),
    };
    begins_in_time && detected.end.is_none_or(|end| recorded.start <= end)
}

/// Whether both incidents blame the same part of the system. If a service has long been slow and
/// then begins to fail, that is another fault.
fn has_same_cause(recorded: &Incident, detected: &Incident) -> bool {
    let is_close = recorded.start.abs_diff(detected.start) <= MAX_SHIFT;
    let mut kinds = recorded.symptoms.iter().map(|it| it.kind);
    let first_kind = detected.symptoms.first().map(|it| it.kind);

    let causes = recorded.causes.first().zip(detected.causes.first());
    causes.is_some_and(|(own, theirs)| own.is_same_as(theirs))
        && recorded.is_missing_telemetry() == detected.is_missing_telemetry()
        && (is_close || kinds.any(|it| Some(it) == first_kind))
}

/// Whether both incidents have a symptom in common. A later incident with a cause of its own is
/// another fault, which must page again.
fn has_same_symptom(recorded: &Incident, detected: &Incident) -> bool {
    let is_close = recorded.start.abs_diff(detected.start) <= MAX_SHIFT;
    let mut symptoms = recorded.symptoms.iter();
    (is_close || detected.causes.is_empty())
        && symptoms.any(|own| detected.symptoms.iter().any(|it| it.is_like(own)))
}

/// Derives an ID from the incident, so that two processes which detect it choose the same one.
fn new_id(incident: &Incident, attempt: u32) -> String {
    let start = i64::try_from(incident.start).unwrap_or_default();
    let start = DateTime::from_timestamp(start, 0).unwrap_or_default();
    let service = incident.symptoms.first().map(|it| &it.service);

    let mut hasher = FnvHasher::default();
    (attempt, service, incident.start).hash(&mut hasher);
    format!(
        "{}-{:06x}",
        start.format("%Y%m%d-%H%M"),
        hasher.finish() >> 40
    )
}
