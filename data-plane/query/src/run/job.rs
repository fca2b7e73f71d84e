//! One piece of a query: some row groups of one block, or one set of columns at hand.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;

use takt_block::{Meta, Reader, TraceFilter};
use takt_engine::metrics::accumulate_aggregates;
use takt_engine::{
    self as engine, Bitmap, MetricsPlan, NEWEST_FIRST, Partial, Scope, SearchOptions, TraceHit,
};
use takt_model::{TimeRange, TraceId};
use takt_trace::{Projection, SpanColumns};

use crate::failure::Failure;
use crate::frontend::{Cost, Frontend};
use crate::prune;
use crate::question::{self, Question};
use crate::tags::Listed;
use crate::trace_index::Number;
use crate::work::{Lease, QueryContext};

/// Memory a group is expected to take, for each byte that is fetched: pages are compressed.
pub(crate) const EXPANSION: usize = 6;

/// Row groups of a block, and what to ask them.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    pub(crate) question: Arc<Question>,
    pub(crate) meta: Arc<Meta>,
    pub(crate) groups: Range<usize>,
    /// Traces that lie elsewhere too and are asked there as one, in order.
    pub(crate) skip: Arc<Vec<Number>>,
}

/// What a piece of a query found.
#[derive(Debug, Clone)]
pub(crate) struct Done {
    pub(crate) found: Found,
    pub(crate) cost: Cost,
}

impl Done {
    /// What a job comes to that found nothing.
    pub(crate) fn nothing(question: &Question) -> Self {
        Self {
            found: Found::nothing(question),
            cost: Cost {
                jobs: 1,
                ..Cost::default()
            },
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Found {
    Search(Vec<TraceHit>),
    /// One for each metrics query of the expression, from left to right.
    Metrics(Vec<Partial>),
    List(Listed),
}

impl Found {
    /// What is found where nothing is.
    pub(crate) fn nothing(question: &Question) -> Self {
        match question {
            Question::Search(_) | Question::Tags(_) => Self::Search(Vec::new()),
            Question::Metrics(metrics) => {
                Self::Metrics(metrics.plans.iter().map(MetricsPlan::empty).collect())
            }
            Question::List(list) => Self::List(list.nothing()),
        }
    }

    /// Joins what another piece found.
    pub(crate) fn add(&mut self, other: Self) {
        match (self, other) {
            (Self::Search(mine), Self::Search(theirs)) => mine.extend(theirs),
            (Self::Metrics(mine), Self::Metrics(theirs)) => {
                for (mine, theirs) in mine.iter_mut().zip(theirs) {
                    mine.merge(theirs);
                }
            }
            (Self::List(mine), Self::List(theirs)) => mine.merge(theirs),
            _ => debug_assert!(false, "pieces of one query answer one question"),
        }
    }

    /// Bytes held.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Search(hits) => hits.iter().map(TraceHit::memory).sum(),
            Self::Metrics(partials) => partials.iter().map(Partial::memory).sum(),
            Self::List(listed) => listed.memory(),
        }
    }
}

/// Asks columns at hand, leaving out `skip`. A search that judges spans one by one names those among
/// `skip` that match too, as traces without spansets: who has all their parts asks them again.
pub(crate) fn ask(
    question: &Question,
    columns: &SpanColumns,
    skip: &[Number],
    context: &QueryContext,
) -> Result<Found, Failure> {
    let skip = skipped(columns, skip);
    let mut found = with_scope(question.scope(), skip.as_ref(), context, |scope| {
        Ok(match question {
            Question::Search(search) => Found::Search(engine::search(
                columns,
                &search.plan,
                scope,
                &search.options,
            )?),
            Question::Tags(tags) => {
                let found = engine::find_by_tags(columns, &tags.search, scope)?;
                Found::Search(engine::whole_traces(
                    columns,
                    &found,
                    tags.limit,
                    NEWEST_FIRST,
                ))
            }
            Question::Metrics(metrics) => Found::Metrics(
                metrics
                    .plans
                    .iter()
                    .map(|plan| engine::accumulate(columns, plan, scope))
                    .collect::<Result<_, _>>()?,
            ),
            Question::List(list) => Found::List(list.ask(columns, scope.keep_going)?),
        })
    })?;
    if let (Some(parts), Question::Search(search)) = (skip, question)
        && question.names_parts()
    {
        found.add(matching_parts(search, columns, &parts, context)?);
    }
    Ok(found)
}

/// Whichever of `parts` match, wherever in time: the window is for the whole trace.
fn matching_parts(
    search: &question::Search,
    columns: &SpanColumns,
    parts: &Bitmap,
    context: &QueryContext,
) -> Result<Found, Failure> {
    let mut others = Bitmap::all(columns.traces.len());
    others.subtract(parts);
    let all = SearchOptions {
        limit: usize::MAX,
        spans_per_set: 1,
        after: None,
        ..search.options
    };
    let hits = with_scope(TimeRange::ALL, Some(&others), context, |scope| {
        engine::search(columns, &search.plan, scope, &all)
    })?;
    let name = |hit| TraceHit {
        sets: Vec::new(),
        ..hit
    };
    Ok(Found::Search(hits.into_iter().map(name).collect()))
}

/// Runs a piece of the engine and says why it stopped, if it did.
pub(crate) fn with_scope<T>(
    window: TimeRange,
    skip: Option<&Bitmap>,
    context: &QueryContext,
    work: impl FnOnce(&Scope<'_>) -> Result<T, engine::Stopped>,
) -> Result<T, Failure> {
    let refused = RefCell::new(None);
    let lease = RefCell::new(context.lease());
    let result = work(&Scope {
        window,
        skip,
        keep_going: &|| context.still(),
        may_hold: &|bytes| match lease.borrow_mut().hold(bytes) {
            Ok(()) => true,
            Err(failure) => {
                *refused.borrow_mut() = Some(failure);
                false
            }
        },
    });
    result.map_err(|stopped| match (stopped, refused.take()) {
        (engine::Stopped::OverBudget, Some(failure)) => failure,
        (engine::Stopped::OverBudget | engine::Stopped::Cancelled, _) => Failure::Cancelled,
    })
}

fn skipped(columns: &SpanColumns, traces: &[Number]) -> Option<Bitmap> {
    let mut skipped = Bitmap::none(columns.traces.len());
    for ordinal in ordinals(columns, traces) {
        skipped.insert(ordinal);
    }
    (!skipped.is_empty()).then_some(skipped)
}

/// Which traces of some columns are among `traces`, which are in order.
pub(crate) fn ordinals(columns: &SpanColumns, traces: &[Number]) -> Vec<u32> {
    if traces.is_empty() {
        return Vec::new();
    }
    let all = (0..).zip(&columns.traces.id);
    let among = |id: &TraceId| traces.binary_search(&TraceFilter::number(*id)).is_ok();
    all.filter(|(_, id)| among(id))
        .map(|(trace, _)| trace)
        .collect()
}

impl Job {
    /// Runs the job on this machine.
    ///
    /// # Errors
    /// When the block cannot be read, or there is no room for what it holds.
    pub(crate) async fn run(
        self,
        frontend: &Frontend,
        context: &QueryContext,
    ) -> Result<Done, Failure> {
        let opened = frontend.store().opened(&self.meta).await?;
        let mut done = Done::nothing(&self.question);
        let groups = self.groups.start..self.groups.end.min(opened.groups());
        let job = Arc::new(self);
        if let Some(listed) = job.known(frontend, &opened, context).await? {
            done.found = Found::List(listed);
            return Ok(done);
        }
        if let Some(done) = job.aggregated(frontend, &opened, context).await? {
            return Ok(done);
        }
        let may = {
            let job = Arc::clone(&job);
            move |opened: &Reader, group| job.may_hold_some(opened, group)
        };
        let cost = &mut done.cost;
        for group in groups_that_may(frontend, &opened, groups, context, cost, may).await? {
            done.cost.groups += 1;
            job.ask_group(frontend, &opened, group, context, &mut done)
                .await?;
        }
        Ok(done)
    }

    /// What a list has to say of a block without its columns, if that is all.
    async fn known(
        self: &Arc<Self>,
        frontend: &Frontend,
        opened: &Arc<Reader>,
        context: &QueryContext,
    ) -> Result<Option<Listed>, Failure> {
        let (job, opened) = (Arc::clone(self), Arc::clone(opened));
        let Question::List(_) = &*job.question else {
            return Ok(None);
        };
        let look = move |_: &QueryContext| match (&*job.question, opened.index()) {
            (Question::List(list), Some(index)) => list.known(index),
            _ => Ok(None),
        };
        frontend.workers().run(context, look).await
    }

    /// What a block has counted beforehand, if that is all that is asked.
    async fn aggregated(
        self: &Arc<Self>,
        frontend: &Frontend,
        opened: &Arc<Reader>,
        context: &QueryContext,
    ) -> Result<Option<Done>, Failure> {
        /// As cells and as rows, they take up to so many times their bytes.
        const GROWTH: usize = 64;
        let is_all = self.skip.is_empty() && self.groups == (0..opened.groups());
        if !is_all || self.question.on_aggregates(&self.meta).is_none() {
            return Ok(None);
        }
        let (job, opened) = (Arc::clone(self), Arc::clone(opened));
        let count = move |context: &QueryContext| {
            let Some((plans, index)) = job.question.on_aggregates(&job.meta).zip(opened.index())
            else {
                return Ok(None);
            };
            let (bytes, mut held) = (index.aggregates_size(), context.lease());
            held.hold(bytes.saturating_mul(GROWTH))?;
            let (aggregates, ids) = (index.aggregates()?, index.trace_ids());
            let partials = with_scope(TimeRange::ALL, None, context, |scope| {
                let each = |plan| accumulate_aggregates(&aggregates, ids, plan, scope);
                plans.iter().map(each).collect()
            })?;
            let mut cost = Cost {
                jobs: 1,
                bytes: bytes as u64,
                ..Cost::default()
            };
            (0..opened.groups()).for_each(|group| cost.count(&opened, group));
            let found = Found::Metrics(partials);
            Ok(Some(Done { found, cost }))
        };
        frontend.workers().run(context, count).await
    }

    fn may_hold_some(&self, opened: &Reader, group: usize) -> Result<bool, Failure> {
        let Some(index) = opened.index() else {
            return Ok(true);
        };
        let times = index.group_times(group);
        let is_near = self.question.window().overlaps(times.start, times.end);
        if !is_near && !self.has_parts(opened, group) {
            return Ok(false);
        }
        Ok(prune::may_answer(index, group, &self.question)?)
    }

    /// Whether a group holds traces that are to be [named](ask), which may overlap the window elsewhere.
    fn has_parts(&self, opened: &Reader, group: usize) -> bool {
        let here = || {
            opened
                .numbered(&self.skip)
                .iter()
                .any(|(_, at)| at.group == group)
        };
        self.question.names_parts() && !self.skip.is_empty() && here()
    }

    async fn ask_group(
        self: &Arc<Self>,
        frontend: &Frontend,
        opened: &Arc<Reader>,
        group: usize,
        context: &QueryContext,
        done: &mut Done,
    ) -> Result<(), Failure> {
        let shows = self.question.columns(opened.index());
        let mut held = context.lease();
        if let Question::Search(search) = &*self.question {
            let decides = search.plan.predicate_columns();
            // Asking twice pays only where it may spare reading.
            if decides != shows
                && frontend
                    .store()
                    .at_hand(opened, group, &shows)
                    .await
                    .is_none()
            {
                let cost = &mut done.cost;
                let columns =
                    load(frontend, opened, group, &decides, context, &mut held, cost).await?;
                let job = Arc::clone(self);
                let any = frontend
                    .workers()
                    .run(context, move |context| job.matches_any(&columns, context))
                    .await?;
                if !any {
                    done.cost.count(opened, group);
                    return Ok(());
                }
            }
        }
        let cost = &mut done.cost;
        let columns = load(frontend, opened, group, &shows, context, &mut held, cost).await?;
        let job = Arc::clone(self);
        let found = frontend
            .workers()
            .run(context, move |context| {
                ask(&job.question, &columns, &job.skip, context)
            })
            .await?;
        done.cost.count(opened, group);
        done.found.add(found);
        Ok(())
    }

    /// Whether a search finds anything here, by the columns that decide alone.
    fn matches_any(&self, columns: &SpanColumns, context: &QueryContext) -> Result<bool, Failure> {
        let Question::Search(search) = &*self.question else {
            return Ok(true);
        };
        let skip = skipped(columns, &self.skip);
        let (window, skip) = match skip {
            Some(_) if self.question.names_parts() => (TimeRange::ALL, None),
            skip => (search.window, skip),
        };
        with_scope(window, skip.as_ref(), context, |scope| {
            engine::matches_any(columns, &search.plan, scope)
        })
    }
}

impl Cost {
    fn count(&mut self, opened: &Reader, group: usize) {
        self.spans += u64::from(opened.group_spans(group));
        self.traces += opened.group_traces(group).len() as u64;
    }
}

/// Those of a block's groups of which `may` holds. It looks through the values that the index has, which
/// can be many, and a pattern takes its time for each.
async fn groups_that_may(
    frontend: &Frontend,
    opened: &Arc<Reader>,
    groups: Range<usize>,
    context: &QueryContext,
    cost: &mut Cost,
    may: impl Fn(&Reader, usize) -> Result<bool, Failure> + Send + 'static,
) -> Result<Vec<usize>, Failure> {
    let (opened, all) = (Arc::clone(opened), groups.len());
    let look = move |context: &QueryContext| {
        let mut found = Vec::new();
        for group in groups {
            if !context.still() {
                return Err(Failure::Cancelled);
            }
            if may(&opened, group)? {
                found.push(group);
            }
        }
        Ok(found)
    };
    let found = frontend.workers().run(context, look).await?;
    cost.groups_skipped += (all - found.len()) as u64;
    Ok(found)
}

/// A group's columns, with room for them taken first.
pub(crate) async fn load(
    frontend: &Frontend,
    opened: &Arc<Reader>,
    group: usize,
    projection: &Projection,
    context: &QueryContext,
    lease: &mut Lease,
    cost: &mut Cost,
) -> Result<Arc<SpanColumns>, Failure> {
    if let Some(columns) = frontend.store().at_hand(opened, group, projection).await {
        let bytes = columns.memory();
        lease.hold(bytes)?;
        cost.bytes += bytes as u64;
        return Ok(columns);
    }
    let fetched: u64 = opened
        .ranges(group, projection, None)?
        .iter()
        .map(|range| range.end - range.start)
        .sum();
    let room = usize::try_from(fetched).unwrap_or(usize::MAX);
    lease.hold(room.saturating_mul(EXPANSION))?;
    let turn = frontend.workers().turn(context);
    let columns = frontend
        .store()
        .columns(opened, group, projection, Vec::new(), turn)
        .await?;
    let bytes = columns.memory();
    lease.hold(bytes)?;
    cost.bytes += bytes as u64;
    Ok(columns)
}
