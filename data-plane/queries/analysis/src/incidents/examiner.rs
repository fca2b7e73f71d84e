//! Decides which episodes are worth reading traces for, and explains them.

use std::sync::atomic::AtomicU64;

use takt_model::TenantId;
use takt_query::scan::ServiceSelection;
use takt_query::{QueryError, QueryResponse, RequestContext};

use super::causes::TracedCause;
use super::episode_cache::{EpisodeCache, EpisodeKey};
use super::episodes::Episode;
use super::explain::explain;
use super::explained::{ExplainedEpisode, add_episode};
use super::{MinorChanges, earlier_days};
use crate::timeline::TimelineRequest;

/// Maximum number of serious episodes for which one request reads traces.
const MAX_INCIDENTS: usize = 10;
pub(super) const MAX_MINOR_CHANGES: usize = 10;
/// Minor changes get causes only until a request has read the traces of this many episodes.
const MAX_EXAMINED_WITH_MINOR: usize = 3;

/// The results that one round of background detection passes to the next.
#[derive(Debug, Default)]
pub(super) struct Explanations {
    is_routine: EpisodeCache<bool>,
    causes: EpisodeCache<Vec<TracedCause>>,
}

pub(super) struct Examiner<'a> {
    context: &'a RequestContext,
    tenants: &'a [TenantId],
    request: &'a TimelineRequest,
    known: &'a mut Explanations,
    bytes_read: AtomicU64,
    notices: QueryResponse<()>,
}

impl<'a> Examiner<'a> {
    pub(super) fn new(
        context: &'a RequestContext,
        tenants: &'a [TenantId],
        request: &'a TimelineRequest,
        known: &'a mut Explanations,
    ) -> Self {
        known.is_routine.begin_round();
        known.causes.begin_round();
        Self {
            context,
            tenants,
            request,
            known,
            bytes_read: AtomicU64::new(0),
            notices: QueryResponse::new((), Vec::new()),
        }
    }

    pub(super) async fn examine(
        mut self,
        episodes: Vec<Episode>,
        minor_changes: MinorChanges,
    ) -> Result<QueryResponse<Vec<ExplainedEpisode>>, QueryError> {
        let (mut serious, mut minor): (Vec<_>, Vec<_>) =
            episodes.into_iter().partition(Episode::is_serious);
        if serious.len() > MAX_INCIDENTS {
            self.notices.add_warnings(vec![format!(
                "only {MAX_INCIDENTS} of {} changes were examined; choose a shorter time range or a filter",
                serious.len()
            )]);
            serious.sort_by(|a, b| b.total_harm().total_cmp(&a.total_harm()));
            keep_most_relevant(&mut serious, MAX_INCIDENTS, &self.request.selection);
        }

        let mut explained = Vec::new();
        let mut examined = 0;
        for mut episode in serious {
            if self.is_routine(&episode).await {
                episode.make_minor();
                minor.insert(0, episode);
            } else {
                self.explain(episode, &mut explained).await?;
                examined += 1;
            }
        }

        if minor_changes == MinorChanges::Omitted {
            minor.clear();
        }
        keep_most_relevant(&mut minor, MAX_MINOR_CHANGES, &self.request.selection);
        for episode in minor {
            if examined < MAX_EXAMINED_WITH_MINOR {
                self.explain(episode, &mut explained).await?;
                examined += 1;
            } else {
                add_episode(&mut explained, ExplainedEpisode::unexamined(episode));
            }
        }

        Ok(QueryResponse {
            warnings: self.notices.warnings,
            ..QueryResponse::new(explained, self.notices.partial_reasons)
        })
    }

    /// Limits the request to the episode's environment.
    fn request_for(&self, episode: &Episode) -> TimelineRequest {
        let mut request = self.request.clone();
        if !episode.environment.is_empty() {
            request.selection.environment = Some(episode.environment.clone());
        }
        request
    }

    async fn is_routine(&mut self, episode: &Episode) -> bool {
        let key = EpisodeKey::new(episode);
        if let Some(is_routine) = self.known.is_routine.get(&key) {
            return is_routine;
        }

        let request = self.request_for(episode);
        let is_routine =
            earlier_days::is_routine(self.context, self.tenants, &request, episode).await;
        self.known.is_routine.insert(key, is_routine);
        is_routine
    }

    async fn explain(
        &mut self,
        episode: Episode,
        list: &mut Vec<ExplainedEpisode>,
    ) -> Result<(), QueryError> {
        let key = EpisodeKey::new(&episode);
        let (episode, causes) = match self.known.causes.get(&key) {
            Some(causes) => (episode, causes),
            None => self.read_causes(episode, key).await?,
        };
        for part in ExplainedEpisode::new(episode, causes).split() {
            add_episode(list, part);
        }
        Ok(())
    }

    async fn read_causes(
        &mut self,
        episode: Episode,
        key: EpisodeKey,
    ) -> Result<(Episode, Vec<TracedCause>), QueryError> {
        let request = self.request_for(&episode);
        let bytes_read = &self.bytes_read;
        let response = explain(self.context, self.tenants, &request, episode, bytes_read);
        let response = Box::pin(response).await?;
        let (episode, causes) = response.message;

        if response.partial_reasons.is_empty() {
            self.known.causes.insert(key, causes.clone());
        }
        self.notices.add_partial_reasons(response.partial_reasons);
        self.notices.add_warnings(response.warnings);
        Ok((episode, causes))
    }
}

/// Keeps `max` episodes, and prefers those that can involve the selected service, and ongoing ones.
fn keep_most_relevant(episodes: &mut Vec<Episode>, max: usize, selection: &ServiceSelection) {
    let selected = selection.service.as_ref();
    episodes.sort_by_key(|it| {
        let is_unrelated = selected.is_some_and(|name| !it.reach.iter().any(|it| it.1 == *name));
        (is_unrelated, it.may_be_mix, !it.is_ongoing)
    });
    episodes.truncate(max);
}
