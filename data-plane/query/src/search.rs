//! Search: find the best traces that match, in live segments and blocks, then complete the head of each.

pub(crate) mod page;
pub(crate) mod respond;
mod whole;

use takt_engine::{NEWEST_FIRST, SearchOptions, TagSearch, TraceHit};
use takt_model::{Route, TenantId};
use takt_traceql::Order;
use takt_wire::tempopb::SearchResponse;

use crate::answer::Answer;
use crate::cells::{Elsewhere, join};
use crate::failure::Failure;
use crate::frontend::Frontend;
use crate::hints;
use crate::params::Invalid;
use crate::question::{self, Question};
use crate::request;
use crate::request::search::What;
use crate::run::{Run, Sum};
use page::Page;

/// Said of questions about whole traces.
pub(crate) const EACH_ALONE: &str = "the query ran in several cells (Takt installations), and each cell sees only its own spans. A condition on several spans of a trace matches only if those spans are in the same cell";

/// A search under way.
#[derive(Debug)]
pub(crate) struct SearchRun {
    frontend: Frontend,
    run: Run,
    elsewhere: Elsewhere<SearchResponse>,
    is_several: bool,
    /// Whether other cells have copies of what is here.
    copies: bool,
    order: Order,
    limit: usize,
    left_pad: bool,
    warnings: Vec<String>,
    /// Ties a page to the search it is a page of.
    fingerprint: u64,
}

impl Frontend {
    /// The best traces that match: the newest, if the query does not order them otherwise.
    ///
    /// # Errors
    /// When the query is wrong, a block cannot be read, or there is no room for it.
    #[tracing::instrument(level = "debug", skip_all)]
    pub async fn search(
        &self,
        tenants: &[TenantId],
        request: &request::Search,
    ) -> Result<Answer<SearchResponse>, Failure> {
        let mut search = self.start_search(tenants, request).await?;
        while search.advance().await? {}
        search.answer().await
    }

    /// Plans a search; [`SearchRun::advance`] takes it further.
    pub(crate) async fn start_search(
        &self,
        tenants: &[TenantId],
        request: &request::Search,
    ) -> Result<SearchRun, Failure> {
        if let What::TraceQl(text) = &request.what
            && let Some(dropped) = self.asked_for(text)?
        {
            return Box::pin(dropped.start_search(tenants, request)).await;
        }
        let places = self.places(tenants, Route::Search)?;
        let is_several = places.cells() > 1;
        if request.page.is_some() && is_several {
            let text = "pagination is not supported for a search across several cells; narrow the time range or raise `limit`";
            return Err(Invalid::parameter("page", text).into());
        }
        let window = request.window.range();
        let limit = request.limit as usize;
        let mut order = NEWEST_FIRST;
        let mut warnings = Vec::new();
        let fingerprint = page::fingerprint(request);
        let page = request.page.as_deref();
        let page = page
            .map(|token| Page::parse(token, fingerprint))
            .transpose()?;
        let question = match &request.what {
            What::TraceQl(text) => {
                let mut query = self.parse(text)?;
                warnings = takt_traceql::warnings(text);
                warnings.extend(hints::normalize(&mut query));
                self.weigh(tenants, &mut query);
                order = query.order.unwrap_or(NEWEST_FIRST);
                let options = SearchOptions {
                    // One more than wanted: it tells that there are more.
                    limit: limit.saturating_add(1),
                    spans_per_set: request.spans_per_set as usize,
                    order,
                    after: page.map(|page| (page.key, page.trace)),
                };
                Question::Search(question::Search::new(
                    &takt_traceql::optimise(query),
                    window,
                    options,
                )?)
            }
            What::Legacy(legacy) => Question::Tags(question::Tags {
                search: TagSearch {
                    tags: legacy.tags.clone().into_iter().collect(),
                    min_duration: legacy.min_duration,
                    max_duration: legacy.max_duration,
                },
                window,
                limit: limit.saturating_add(1),
            }),
        };
        if is_several && !question.is_span_local() {
            warnings.push(EACH_ALONE.to_owned());
        }
        Ok(SearchRun {
            frontend: self.clone(),
            run: Run::start(self, &places.here, question).await?,
            elsewhere: self.elsewhere(&places, "/api/search", request.parameters()),
            is_several,
            copies: places.copies,
            order,
            limit,
            left_pad: self.limits(tenants).left_pad_trace_ids,
            warnings,
            fingerprint,
        })
    }
}

impl SearchRun {
    /// Takes the search one step further. False when all is found.
    pub(crate) async fn advance(&mut self) -> Result<bool, Failure> {
        self.elsewhere.beside(self.run.advance()).await
    }

    /// The traces that are new and sure to be in the answer, and how far the search is.
    pub(crate) async fn diff(&mut self) -> Result<SearchResponse, Failure> {
        let hits = match (&mut self.run.sum, self.run.progress.complete_from) {
            (Sum::Search(best), Some(newest_left)) => best.take_settled(newest_left),
            (Sum::Search(_) | Sum::All(_), _) => Vec::new(),
        };
        self.response(hits).await
    }

    /// All that was found.
    pub(crate) async fn answer(mut self) -> Result<Answer<SearchResponse>, Failure> {
        let (hits, cut) = match &mut self.run.sum {
            Sum::Search(best) => (best.hits(), best.is_cut()),
            Sum::All(_) => (Vec::new(), false),
        };
        let more = cut || self.run.progress.ended_early;
        let mut missing = Vec::new();
        let mut next_page = None;
        if more {
            missing.push(format!(
                "the limit of {} traces was reached, and there may be more",
                self.limit
            ));
            next_page = hits.last().map(|last| Page {
                key: last.key(self.order),
                trace: last.trace,
            });
        }
        let mut next_page = next_page.map(|page| page.token(self.fingerprint));
        let mut message = self.response(hits).await?;
        if (message.traces.iter()).any(|it| it.root_service_name == respond::NO_ROOT) {
            self.run.warn_of_rootless();
        }
        self.warnings.append(&mut self.run.progress.warnings);
        // Last, because completing the traces reads blocks too.
        missing.extend(self.run.missing()?);
        self.run.count_cost();
        let (order, limit) = (self.order, self.limit);
        for other in self.elsewhere.answers(&mut missing).await? {
            if join::traces(&mut message, other.message, (order, limit), self.copies) && !more {
                missing.push(format!(
                    "the limit of {limit} traces was reached, and there are more"
                ));
            }
            self.warnings.extend(other.warnings);
            next_page = other.next_page;
        }
        // One that another cell answers alone has its pages.
        next_page = next_page.filter(|_| !self.is_several);
        Ok(Answer {
            message,
            missing,
            warnings: self.warnings,
            next_page,
        })
    }

    /// Found traces with their heads. Takes nothing of the run along but what it needs, because a run
    /// is not to be looked at from several threads.
    fn response(
        &self,
        hits: Vec<TraceHit>,
    ) -> impl Future<Output = Result<SearchResponse, Failure>> + Send + use<> {
        let (frontend, left_pad) = (self.frontend.clone(), self.left_pad);
        let (places, asked) = (self.run.sources_of_hits(), self.run.context().clone());
        let progress = self.run.progress.clone();
        let known = hits.iter().filter_map(|hit| self.run.head(hit.trace));
        let known = known.map(|head| (head.id, head.clone())).collect();
        async move {
            let wholes = whole::complete(&frontend, &places, &hits, known, &asked).await?;
            Ok(respond::response(hits, &wholes, &progress, left_pad))
        }
    }
}
