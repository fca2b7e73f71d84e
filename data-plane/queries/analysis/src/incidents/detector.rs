//! One round of background detection: the incidents of the last hour, and the recoveries of the
//! open records.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use takt_model::{TenantId, TimeRange};
use takt_query::scan::ServiceSelection;
use takt_query::{QueryError, QueryResponse, RequestContext};

use super::baselines::FrozenBaseline;
use super::episodes::{Episode, find_episodes};
use super::examiner::{Examiner, Explanations};
use super::explained::ExplainedEpisode;
use super::records::{IncidentRecord, IncidentRecords};
use super::report::Incident;
use super::{HISTORY_MINUTES, MinorChanges};
use crate::timeline::{TimelineCounts, TimelineRequest, analyze_environments};

/// Examines one tenant repeatedly. It reads an episode's traces again only if the episode has
/// changed much.
#[derive(Debug, Default)]
pub struct IncidentDetector {
    known: Explanations,
}

/// The result of one round. Times are Unix seconds.
#[derive(Debug, Default)]
pub struct Findings {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) incidents: Vec<Detection>,
    /// The end of each open record whose symptoms are back at their frozen baselines, by its ID.
    pub(super) recoveries: BTreeMap<String, u64>,
    /// The IDs of the open records whose symptoms are still clearly above their frozen baselines.
    pub(super) persisting: BTreeSet<String>,
    pub minor_changes: Vec<Incident>,
    /// The names of the services that had requests.
    pub services: BTreeSet<String>,
}

/// An incident that a round has found.
#[derive(Debug)]
pub(super) struct Detection {
    /// It has no ID yet.
    pub(super) record: IncidentRecord,
    /// The names of the nodes whose trouble follows from the first cause.
    effects: BTreeSet<String>,
}

impl Detection {
    /// Whether the detected cause has brought about the cause of a record.
    pub(super) fn is_upstream_of(&self, recorded: &Incident) -> bool {
        let cause = recorded.causes.first();
        cause.is_some_and(|it| self.effects.contains(&it.name))
    }
}

impl IncidentDetector {
    /// Examines `window`, which ends now. The message is `None` if some counts could not be read,
    /// because missing counts would look like an outage or a recovery.
    ///
    /// # Errors
    /// Fails if no block can be read, or the query exceeds a limit.
    pub async fn examine(
        &mut self,
        context: &RequestContext,
        tenant: &TenantId,
        window: TimeRange,
        records: IncidentRecords,
    ) -> Result<QueryResponse<Option<Findings>>, QueryError> {
        let tenants = slice::from_ref(tenant);
        let request = TimelineRequest {
            window,
            selection: ServiceSelection::default(),
            filter: None,
        };
        let detect = move |counts: &TimelineCounts<'_>| detect(counts, &records);
        let detected = analyze_environments(context, tenants, &request, HISTORY_MINUTES, detect);
        let detected = Box::pin(detected).await?;
        if !detected.partial_reasons.is_empty() {
            return Ok(QueryResponse::new(None, detected.partial_reasons));
        }

        let (mut findings, episodes) = detected.message;
        let examiner = Examiner::new(context, tenants, &request, &mut self.known);
        let examined = Box::pin(examiner.examine(episodes, MinorChanges::Listed)).await?;
        for explained in examined.message {
            findings.add(explained);
        }

        let mut response = QueryResponse::new(Some(findings), examined.partial_reasons);
        response.add_warnings([detected.warnings, examined.warnings].concat());
        Ok(response)
    }
}

/// Returns the findings that need no traces, and the episodes that no user has accepted.
fn detect(counts: &TimelineCounts<'_>, records: &IncidentRecords) -> (Findings, Vec<Episode>) {
    let steps = counts.steps;
    let mut findings = Findings {
        start: steps.start_of(steps.history),
        end: steps.start_of(steps.count()),
        services: counts.services().map(str::to_owned).collect(),
        ..Findings::default()
    };
    for environment in records.open_environments() {
        let timeline = counts.timeline(environment);
        findings
            .recoveries
            .extend(records.find_recoveries(&timeline));
        findings
            .persisting
            .extend(records.find_persisting(&timeline));
    }

    let episodes = find_episodes(counts, |it| records.find_unaccepted_symptoms(it));
    (findings, episodes)
}

impl Findings {
    fn add(&mut self, explained: ExplainedEpisode) {
        if explained.episode.is_serious() {
            let effects = explained.effects();
            let record = IncidentRecord {
                baselines: FrozenBaseline::of_episode(&explained.episode),
                incident: explained.into_incident(),
                has_lessened: false,
            };
            self.incidents.push(Detection { record, effects });
        } else {
            self.minor_changes.push(explained.into_incident());
        }
    }
}
