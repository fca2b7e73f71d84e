//! Episodes with their causes. Two with the same cause are one incident, and one with independent
//! causes is several.

use std::collections::BTreeSet;

use takt_query::scan::ServiceSelection;
use takt_trace::services::ServiceName;

use super::anomalies::AnomalyKind;
use super::causes::TracedCause;
use super::episodes::{Episode, EpisodeSymptom};
use super::explain::sampled_periods;
use super::groups::max_lag;
use super::report::{
    AffectedEndpoint, CauseKind, Incident, SymptomChart, SymptomKind, share_environment,
};

const MAX_SYMPTOMS: usize = 20;
/// Two episodes with the same cause are one incident if at most this many minutes lie between them.
const MAX_PAUSE_MINUTES: u32 = 10;

pub(super) struct ExplainedEpisode {
    pub(super) episode: Episode,
    causes: Vec<TracedCause>,
    /// Whether traces were read to find the causes.
    is_examined: bool,
}

impl ExplainedEpisode {
    pub(super) fn new(episode: Episode, causes: Vec<TracedCause>) -> Self {
        Self {
            episode,
            causes,
            is_examined: true,
        }
    }

    pub(super) fn unexamined(episode: Episode) -> Self {
        Self {
            episode,
            causes: Vec::new(),
            is_examined: false,
        }
    }

    pub(super) fn is_missing_telemetry(&self) -> bool {
        let first = self.causes.first();
        first.is_some_and(|it| it.cause.kind == CauseKind::Telemetry)
    }

    /// Whether a selected service has a symptom or is a cause.
    pub(super) fn involves(&self, selection: &ServiceSelection) -> bool {
        let symptoms = self.episode.descriptions();
        let affected = symptoms.map(|it| (&it.service, &it.namespace));
        let causes = self.causes.iter().map(|it| &it.cause);
        let mut services = affected.chain(causes.map(|it| (&it.name, &it.namespace)));
        services.any(|(name, namespace)| selection.includes(ServiceName { name, namespace }))
    }

    /// Returns the names of the nodes whose trouble follows from the first cause. A caller that is
    /// a cause itself has a fault of its own, but the victim of an overload does not.
    pub(super) fn effects(&self) -> BTreeSet<String> {
        let Some((first, others)) = self.causes.split_first() else {
            return BTreeSet::new();
        };
        let mut effects = first.dependents.clone();
        if first.kind.is_some() {
            effects.retain(|name| others.iter().all(|it| it.cause.name != *name));
        }
        effects
    }

    /// Moves each cause that is independent of the first, with its symptoms, to an episode of its
    /// own. Different teams must repair such faults.
    pub(super) fn split(mut self) -> Vec<Self> {
        let mut parts = Vec::new();
        while let Some(at) = (1..self.causes.len()).find(|at| self.is_independent(*at)) {
            let cause = self.causes.remove(at);
            let first = &self.causes[0];
            let belongs_to_cause = |it: &mut EpisodeSymptom| fit(&cause, it) > fit(first, it);
            let symptoms = self.episode.symptoms.extract_if(.., belongs_to_cause);
            let symptoms = symptoms.collect();

            let mut episode = self.episode.with_symptoms(symptoms);
            episode.limit_to_symptoms_of(&cause.cause.name);
            self.episode.limit_to_symptoms_of(&first.cause.name);
            parts.push(Self::new(episode, vec![cause]));
        }
        self.lead_with_fitting_cause();
        parts.insert(0, self);
        parts
    }

    /// Whether a cause has a serious symptom of its own, and neither follows from the first cause
    /// nor can share a hidden cause with it.
    fn is_independent(&self, at: usize) -> bool {
        let first = &self.causes[0];
        let other = &self.causes[at];
        let stands_apart = |own: &TracedCause, other: &TracedCause| {
            let is_own = |it: &EpisodeSymptom| {
                it.harm.is_serious
                    && it.concerns(&own.cause.name)
                    && !it.concerns(&other.cause.name)
            };
            !own.dependencies.contains(&other.cause.name)
                && self.episode.symptoms.iter().any(is_own)
        };
        let look_alike = match (first.kind, other.kind) {
            (Some(AnomalyKind::Failure), Some(AnomalyKind::Failure)) => {
                first.cause.details.exception == other.cause.details.exception
            }
            (Some(own), Some(theirs)) => own == theirs,
            _ => true,
        };
        let start_of = |it: &TracedCause| {
            let symptoms = self.episode.symptoms_of(&it.cause.name);
            symptoms.into_iter().map(|it| it.steps.start).min()
        };
        let lag = max_lag(self.episode.timeline_steps.minutes);
        let starts = start_of(first).zip(start_of(other));
        let begin_apart = starts.is_some_and(|(own, theirs)| own.abs_diff(theirs) > lag);

        (!look_alike || begin_apart) && stands_apart(first, other) && stands_apart(other, first)
    }

    /// Whether a cause can explain a symptom, and no unrelated cause explains it better. A slow
    /// service can make its callers time out, but is not to blame if another service fails.
    fn explains(&self, cause: &TracedCause, symptom: &EpisodeSymptom) -> bool {
        let is_better = |other: &TracedCause| {
            other.can_explain(symptom)
                && other.has_kind_of(symptom)
                && !cause.dependents.contains(&other.cause.name)
        };
        cause.can_explain(symptom)
            && (cause.has_kind_of(symptom) || !self.causes.iter().any(is_better))
    }

    /// Returns the position of the first leading symptom that the first cause explains.
    fn find_explained_symptom(&self) -> Option<usize> {
        let cause = self.causes.first()?;
        let is_serious = self.episode.is_serious();
        let mut symptoms = self.episode.symptoms.iter();
        symptoms.position(|it| it.harm.is_serious == is_serious && self.explains(cause, it))
    }

    /// Puts the cause of the first symptom first, if the first cause explains no leading symptom.
    fn lead_with_fitting_cause(&mut self) {
        let symptom = &self.episode.symptoms[0];
        let fitting = self.causes.iter().position(|it| self.explains(it, symptom));
        if let (None, Some(at)) = (self.find_explained_symptom(), fitting) {
            self.causes[..=at].rotate_right(1);
        }
    }

    /// Puts a symptom first that the first cause explains. If two faults begin together, the other
    /// symptoms can belong to the other fault.
    fn lead_with_explained_symptom(&mut self) {
        if let Some(at) = self.find_explained_symptom() {
            self.episode.symptoms[..=at].rotate_right(1);
        }
    }

    pub(super) fn into_incident(mut self) -> Incident {
        self.lead_with_explained_symptom();
        let episode = &self.episode;
        let steps = episode.timeline_steps;
        let [baseline, _] = sampled_periods(episode);
        let first_charted = steps.history.min(baseline.start);
        let count = |kind: SymptomKind| to_count(episode.harmed_requests(kind));

        let first = &episode.symptoms[0];
        let symptom = &first.description.summary;
        let summary = match self.causes.first() {
            Some(it) => format!("{symptom}, because {}", it.cause.summary),
            None if self.is_examined => format!("{symptom}, with no clear cause."),
            None => format!("{symptom}."),
        };
        let has_stopped_consumer = self
            .causes
            .iter()
            .any(|it| it.cause.kind == CauseKind::Consumer);
        let waiting = has_stopped_consumer.then(|| count(SymptomKind::Traffic));

        Incident {
            id: None,
            accepted: None,
            environment: episode.environment.clone(),
            start: steps.start_of(episode.steps.start),
            end: (!episode.is_ongoing).then(|| steps.start_of(episode.steps.end)),
            baseline_start: steps.start_of(baseline.start),
            summary,
            failed_requests: count(SymptomKind::Errors),
            delayed_requests: to_count(episode.delayed_requests()).max(waiting.unwrap_or(0)),
            symptoms: episode.descriptions().take(MAX_SYMPTOMS).cloned().collect(),
            endpoints: affected_endpoints(episode),
            chart: SymptomChart {
                start: steps.start_of(first_charted),
                values: first.values[first_charted..].to_vec(),
            },
            causes: self.causes.into_iter().map(|it| it.cause).collect(),
        }
    }

    /// Whether two episodes belong to one fault.
    fn is_same_fault(&self, other: &Self) -> bool {
        if !share_environment(&self.episode.environment, &other.episode.environment) {
            return false;
        }
        // The two kinds page different teams, so missing spans must not hide a real fault.
        if other.episode.is_serious() && self.is_missing_telemetry() != other.is_missing_telemetry()
        {
            return false;
        }

        let pause = max_pause(&self.episode);
        let is_within = |pause| are_within(&self.episode, &other.episode, pause);
        match (self.causes.first(), other.causes.first()) {
            (Some(own), Some(theirs)) => {
                own.cause.is_same_fault_as(&theirs.cause) && is_within(pause)
            }
            _ if recurs(&self.episode, &other.episode, pause) => true,
            (Some(_), None) => is_within(0) && is_part_of(&other.episode, &self.episode, pause),
            (None, Some(_)) => is_within(0) && is_part_of(&self.episode, &other.episode, pause),
            (None, None) => is_within(0) && are_related(&other.episode, &self.episode),
        }
    }

    /// Adds an episode of the same fault. A minor one changes neither an incident's period nor its
    /// cause.
    fn absorb(&mut self, mut other: Self) {
        if self.episode.is_serious() == other.episode.is_serious() {
            let is_burst = recurs(&self.episode, &other.episode, max_pause(&self.episode));
            if self.causes.is_empty() && !other.causes.is_empty() {
                std::mem::swap(self, &mut other);
            }
            if other.causes.is_empty() == self.causes.is_empty() || is_burst {
                let steps = &mut self.episode.steps;
                steps.start = steps.start.min(other.episode.steps.start);
                steps.end = steps.end.max(other.episode.steps.end);
                self.episode.is_ongoing |= other.episode.is_ongoing;
            }
        }

        let symptoms = &mut self.episode.symptoms;
        for symptom in other.episode.symptoms {
            match symptoms.iter_mut().find(|it| it.is_same_as(&symptom)) {
                Some(same) if same.signal == symptom.signal => {
                    // A change that grows in stages is found several times, with the same requests.
                    same.harm.requests = match same.overlaps(&symptom) {
                        true => same.harm.requests.max(symptom.harm.requests),
                        false => same.harm.requests + symptom.harm.requests,
                    };
                }
                Some(_) => {}
                None => symptoms.push(symptom),
            }
        }
    }
}

/// Adds an episode to a list, unless it belongs to an episode in the list or is only a change in
/// the mix of requests. Serious episodes must be added first.
pub(super) fn add_episode(list: &mut Vec<ExplainedEpisode>, new: ExplainedEpisode) {
    if let Some(known) = list.iter_mut().find(|it| it.is_same_fault(&new)) {
        known.absorb(new);
    } else if !(new.causes.is_empty() && new.episode.may_be_mix) {
        list.push(new);
    }
}

/// Orders the causes to which a symptom can belong. The greatest one fits best.
fn fit(cause: &TracedCause, symptom: &EpisodeSymptom) -> [bool; 3] {
    let can_explain = cause.can_explain(symptom);
    [
        symptom.concerns(&cause.cause.name),
        can_explain && cause.has_kind_of(symptom),
        can_explain,
    ]
}

fn affected_endpoints(episode: &Episode) -> Vec<AffectedEndpoint> {
    let mut endpoints = Vec::new();
    for symptom in episode.descriptions() {
        let endpoint = symptom.endpoint.clone().map(|name| AffectedEndpoint {
            service: symptom.service.clone(),
            namespace: symptom.namespace.clone(),
            name,
        });
        endpoints.extend(endpoint.filter(|it| !endpoints.contains(it)));
    }
    endpoints
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the conversion saturates"
)]
fn to_count(requests: f64) -> u64 {
    requests.round() as u64
}

fn max_pause(episode: &Episode) -> usize {
    (MAX_PAUSE_MINUTES / episode.timeline_steps.minutes) as usize
}

fn are_within(one: &Episode, other: &Episode, pause: usize) -> bool {
    one.steps.start <= other.steps.end + pause && other.steps.start <= one.steps.end + pause
}

/// Whether two episodes are bursts of one fault. A later burst can lack a cause, because its baseline has the earlier ones.
fn recurs(one: &Episode, other: &Episode, pause: usize) -> bool {
    are_within(one, other, pause)
        && (other.symptoms.iter()).any(|it| it.is_same_as(&one.symptoms[0]))
}

/// Whether an episode without a cause of its own can be an effect of `whole`. It must not last much longer.
fn is_part_of(part: &Episode, whole: &Episode, lag: usize) -> bool {
    are_related(part, whole)
        && part.steps.end <= whole.steps.end + lag
        && (whole.is_ongoing || !part.is_ongoing)
}

/// Whether a service with a symptom in one episode is, or depends on, such a service in the other.
fn are_related(one: &Episode, other: &Episode) -> bool {
    let reaches = |from: &Episode, to: &Episode| {
        let mut services = to.descriptions();
        services.any(|it| {
            from.reach
                .contains(&(it.namespace.clone(), it.service.clone()))
        })
    };
    reaches(one, other) || reaches(other, one)
}
