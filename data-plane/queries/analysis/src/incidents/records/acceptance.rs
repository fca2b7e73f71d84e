//! An acceptance makes the symptoms of a record normal, at their level and in their environment.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{IncidentRecords, MAX_LATE_SHIFT, MAX_SHIFT};
use crate::incidents::baselines::MAX_BASELINES;
use crate::incidents::report::{Acceptance, Incident, share_environment};
use crate::incidents::signals::DetectedSymptom;
use crate::incidents::symptoms::{find_symptoms, find_symptoms_since};
use crate::timeline::Timeline;

/// A change must have lasted this long before a user can have seen and accepted it.
const MIN_VISIBLE_AGE: u64 = 3 * 60;

/// The reason why an incident cannot be accepted, or its acceptance cannot be undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AcceptError {
    NotFound,
    HasEnded,
}

impl IncidentRecords {
    /// Ends an open record. If it is already accepted, returns the earlier acceptance.
    ///
    /// # Errors
    /// Fails if there is no such record, or its symptoms have recovered.
    pub fn accept(&mut self, id: &str, acceptance: Acceptance) -> Result<Acceptance, AcceptError> {
        let incident = self.find_mut(id)?;
        if let Some(earlier) = &incident.accepted {
            return Ok(earlier.clone());
        }
        if incident.end.is_some() {
            return Err(AcceptError::HasEnded);
        }

        incident.end = Some((acceptance.at / 60 * 60).max(incident.start + 60));
        Ok(incident.accepted.insert(acceptance).clone())
    }

    /// Opens an accepted record again, until its symptoms recover. Leaves any other record as it is.
    ///
    /// # Errors
    /// Fails if there is no such record.
    pub fn undo_acceptance(&mut self, id: &str) -> Result<(), AcceptError> {
        let incident = self.find_mut(id)?;
        if incident.accepted.take().is_some() {
            incident.end = None;
        }
        Ok(())
    }

    fn find_mut(&mut self, id: &str) -> Result<&mut Incident, AcceptError> {
        let mut incidents = self.0.iter_mut().map(|it| &mut it.incident);
        let incident = incidents.find(|it| it.id.as_deref() == Some(id));
        incident.ok_or(AcceptError::NotFound)
    }

    /// Returns the symptoms that no user has accepted. A series with an accepted symptom is
    /// compared with the accepted level instead of its earlier one.
    pub(in crate::incidents) fn find_unaccepted_symptoms<'a>(
        &self,
        timeline: &Timeline<'a>,
    ) -> Vec<DetectedSymptom<'a>> {
        let all = find_symptoms(timeline).into_iter();
        let (accepted, mut symptoms): (Vec<_>, Vec<_>) =
            all.partition(|it| self.has_accepted(timeline, it));

        // The step at which each series has reached its accepted level.
        let mut levels = BTreeMap::<_, usize>::new();
        for symptom in accepted.iter().filter(|it| it.change.is_ongoing) {
            let step = levels.entry(symptom.subject.series()).or_default();
            *step = symptom.change.steps.start.max(*step);
        }
        let level_of = |it: &DetectedSymptom<'a>| levels.get(&it.subject.series()).copied();

        symptoms.retain(|it| level_of(it).is_none_or(|step| it.change.steps.start < step));
        for step in BTreeSet::from_iter(levels.values().copied()) {
            let mut later = find_symptoms_since(timeline, step);
            later.retain(|it| level_of(it) == Some(step) && !self.has_accepted(timeline, it));
            symptoms.append(&mut later);
        }
        symptoms
    }

    fn has_accepted<'a>(&self, timeline: &Timeline<'a>, symptom: &DetectedSymptom<'a>) -> bool {
        let start = timeline.steps.start_of(symptom.change.steps.start);
        let subject = symptom.subject;
        self.0.iter().any(|record| {
            let incident = &record.incident;
            let is_watched = || record.baselines.iter().any(|it| it.covers(subject));
            // The record of a wide incident watches only some of its symptoms.
            let is_listed = || {
                let description = symptom.describe();
                record.baselines.len() == MAX_BASELINES
                    && incident.symptoms.iter().any(|it| it.is_like(&description))
            };

            acceptance_covers(incident, start)
                && incident.start <= start + MAX_SHIFT
                && share_environment(&incident.environment, subject.environment(timeline))
                && (is_watched() || is_listed())
        })
    }
}

/// Whether the user who accepted a record can have known of a change that begins at `start`.
pub(super) fn acceptance_covers(recorded: &Incident, start: u64) -> bool {
    recorded.accepted.as_ref().is_some_and(|acceptance| {
        let is_recorded = start <= acceptance.at.min(recorded.start + MAX_LATE_SHIFT);
        is_recorded || start + MIN_VISIBLE_AGE <= acceptance.at
    })
}
