//! One round of background detection: the incidents of the last hour, and the recoveries of the
//! open records.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use takt_model::{TenantId, TimeRange};
use takt_query::scan::{ReportContent, ServiceSelection};
use takt_query::{QueryError, QueryResponse, RequestContext};

use super::baselines::FrozenBaseline;
use super::episodes::{Episode, find_episodes};
use super::examiner::{Examiner, Explanations};
use super::explained::ExplainedEpisode;
use super::records::{IncidentRecord, IncidentRecords};
use super::report::Incident;
use super::{HISTORY_MINUTES, MinorChanges};
use crate::timeline::{Timeline, TimelineRequest, analyze_timeline};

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
    /// These have no IDs yet.
    pub(super) incidents: Vec<IncidentRecord>,
    /// The end of each open record whose symptoms are back at their frozen baselines, by its ID.
    pub(super) recoveries: BTreeMap<String, u64>,
    /// The IDs of the open records whose symptoms are still clearly above their frozen baselines.
    pub(super) persisting: BTreeSet<String>,
    pub minor_changes: Vec<Incident>,
    /// The names of the services that had requests.
    pub services: BTreeSet<String>,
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
        let detect = move |timeline: &Timeline<'_>| detect(timeline, &records);
        let content = ReportContent::Timeline;
        let detected =
            analyze_timeline(context, tenants, &request, content, HISTORY_MINUTES, detect);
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
fn detect(timeline: &Timeline<'_>, records: &IncidentRecords) -> (Findings, Vec<Episode>) {
    let steps = timeline.steps;
    let is_accepted = |episode: &Episode| {
        let start = steps.start_of(episode.steps.start);
        records.has_accepted(start, &FrozenBaseline::of_episode(episode))
    };
    let (accepted, mut episodes): (Vec<_>, Vec<_>) =
        find_episodes(timeline).into_iter().partition(is_accepted);

    // The accepted level is the new normal, but the symptoms can become worse than that.
    for episode in accepted.iter().filter(|it| it.is_ongoing) {
        for later in find_episodes(&timeline.since(episode.steps.start)) {
            let is_known = episodes.iter().any(|it| it.shares_symptom_with(&later));
            if later.shares_symptom_with(episode) && !is_known && !is_accepted(&later) {
                episodes.push(later);
            }
        }
    }

    let services = timeline.requests.keys().map(|it| it.name.to_owned());
    let findings = Findings {
        start: steps.start_of(steps.history),
        end: steps.start_of(steps.count()),
        recoveries: records.find_recoveries(timeline),
        persisting: records.find_persisting(timeline),
        services: services.collect(),
        ..Findings::default()
    };
    (findings, episodes)
}

impl Findings {
    fn add(&mut self, explained: ExplainedEpisode) {
        if explained.episode.is_serious() {
            self.incidents.push(IncidentRecord {
                baselines: FrozenBaseline::of_episode(&explained.episode),
                incident: explained.into_incident(),
                has_lessened: false,
            });
        } else {
            self.minor_changes.push(explained.into_incident());
        }
    }
}
