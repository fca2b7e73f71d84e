//! A query under way, step by step: every source is asked, newest first, several at once, and what they
//! find is joined in their order. Who runs it may look at what is there after every step.
//!
//! What is found does not depend on where the parts of a trace lie. The traces that lie in several places
//! are put together from all of them and asked once ([`splits`], [`gather`]):
//!
//! - for a question about whole traces, all of them;
//! - for a search that judges spans one by one, those of which a part matches: order and window are about
//!   the whole trace;
//! - for metrics over single spans, those of which a span came twice.

mod dispatch;
pub(crate) mod gather;
pub(crate) mod job;
mod splits;
pub(crate) mod wire;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, StreamExt as _};
use takt_block::{BlockKey, Meta, TraceFilter};
use takt_engine::Best;
use takt_live::Segment;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_trace::TraceSummary;

use self::job::{Done, Found, Job};
use self::splits::{Splits, Wanted};
use crate::failure::Failure;
use crate::frontend::{Cost, Frontend, in_segment};
use crate::question::Question;
use crate::recent::{self, Recent};
use crate::slowest::Timer;
use crate::trace_index::Number;
use crate::work::{Lease, QueryContext, RunningQuery};

pub(crate) use dispatch::Dispatch;
pub(crate) use splits::{Place, Split};

/// Found traces are there as they were found, as a message, and as its text, which is longer.
const COPIES: usize = 5;

const LOOKED_NEAR: &str = "a trace whose spans are far apart in time may appear as several traces: its spans can be in different blocks, and Takt has not yet checked all blocks for such spans";

/// A query under way.
#[derive(Debug)]
pub(crate) struct Run {
    frontend: Frontend,
    question: Arc<Question>,
    running: RunningQuery,
    /// What its pieces work with.
    context: QueryContext,
    tenants: Vec<TenantId>,
    /// How much it may read; 0 is no bound.
    most_bytes: u64,
    /// Segments, then blocks by newest end, those outside the window last.
    places: Arc<Vec<Source>>,
    /// How many places are asked, in their order. The others only hold parts of traces.
    asked_places: usize,
    next: usize,
    /// Known before anything is asked.
    splits: Option<Splits>,
    /// Traces that will be put together if a part of them matches.
    parts: BTreeMap<Number, Vec<Place>>,
    /// Memory of both.
    held: Lease,
    /// Memory of what was found so far.
    found: Lease,
    /// Batches of traces to be put together.
    to_gather: VecDeque<Vec<Split>>,
    /// How many such batches are waiting or under way.
    gathering: usize,
    /// The heads of found traces that were put together.
    heads: BTreeMap<TraceId, TraceSummary>,
    /// The newest moment that is not read yet, once a block is.
    newest_left: Option<UnixNano>,
    under_way: UnderWay,
    /// What a search puts together, so that it goes on when the places have nothing to add.
    gathers: UnderWay,
    pub(crate) sum: Sum,
    pub(crate) progress: Progress,
    _timer: Timer,
}

type UnderWay = FuturesOrdered<BoxFuture<'static, Result<Step, Failure>>>;

/// What came of one piece.
struct Step {
    done: Done,
    of: Piece,
}

/// Which piece it was.
enum Piece {
    Live,
    /// A part of a block; for its last part, the newest moment that a block after it holds.
    Stored(Option<UnixNano>),
    Gathered(Vec<TraceSummary>),
}

/// A place where spans are.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    Live(Recent),
    Block(Arc<Meta>),
}

/// What was found so far.
#[derive(Debug)]
pub(crate) enum Sum {
    Search(Best),
    /// Everything that the pieces found, joined.
    All(Found),
}

/// How far a query is.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    /// What it costs tells of spans that must not be seen.
    pub(crate) is_secret: bool,
    pub(crate) cost: Cost,
    pub(crate) total_blocks: u32,
    pub(crate) total_block_bytes: u64,
    pub(crate) total_jobs: u32,
    pub(crate) completed_jobs: u32,
    /// Everything that starts at or after this moment is found.
    pub(crate) complete_from: Option<UnixNano>,
    /// Sources were left unread because nothing in them could change the answer.
    pub(crate) ended_early: bool,
    /// What else there is to say about the answer.
    pub(crate) warnings: Vec<String>,
}

impl Run {
    /// Counts what it has read, now that it is over.
    pub(crate) fn count_cost(&self) {
        self.frontend
            .inspected(&self.tenants, self.progress.cost.bytes);
    }

    /// Plans the query; nothing is read yet but what the live store still has to.
    ///
    /// # Errors
    /// As [`Frontend::sources`].
    pub(crate) async fn start(
        frontend: &Frontend,
        tenants: &[TenantId],
        question: Question,
    ) -> Result<Self, Failure> {
        let question = Arc::new(question);
        let timer = frontend.metrics().slowest.time(tenants, &question);
        let window = question.window();
        let (sources, running) = frontend.sources_for(tenants, &question).await?;
        let (mut places, mut others) = (Vec::new(), Vec::new());
        if !question.never_matches() {
            places.extend(sources.recent.into_iter().map(Source::Live));
            for meta in sources.blocks {
                match meta.overlaps(window) {
                    true => places.push(Source::Block(meta)),
                    false => others.push(Source::Block(meta)),
                }
            }
        }
        let mut progress = planned(frontend, &question, &places);
        progress.is_secret = !frontend.sees_all(tenants);
        progress.warnings = sources.warnings;
        let asked_places = places.len();
        places.append(&mut others);
        let context = question.context_of_pieces(running.context());
        Ok(Self {
            frontend: frontend.clone(),
            asked_places,
            tenants: tenants.to_vec(),
            // Whoever sees a part of what is read must not learn how much that is.
            most_bytes: match &*question {
                Question::Metrics(metrics) if metrics.seen.is_some() => 0,
                _ => frontend.limits(tenants).max_bytes_per_query.0,
            },
            next: 0,
            splits: None,
            parts: BTreeMap::new(),
            held: context.lease(),
            found: running.context().lease(),
            context,
            running,
            to_gather: VecDeque::new(),
            gathering: 0,
            heads: BTreeMap::new(),
            newest_left: None,
            under_way: FuturesOrdered::new(),
            gathers: FuturesOrdered::new(),
            sum: match &*question {
                Question::Search(search) => Sum::Search(Best::new(&search.options)),
                Question::Tags(tags) => Sum::Search(Best::of_newest(tags.limit)),
                Question::Metrics(_) | Question::List(_) => Sum::All(Found::nothing(&question)),
            },
            question,
            places: Arc::new(places),
            progress,
            _timer: timer,
        })
    }

    pub(crate) fn question(&self) -> &Arc<Question> {
        &self.question
    }

    pub(crate) fn context(&self) -> &QueryContext {
        self.running.context()
    }

    /// Why the answer may lack something.
    pub(crate) fn missing(&self) -> Result<Vec<String>, Failure> {
        self.running.missing()
    }

    /// The places of the query, for who has to look at its traces once more.
    pub(crate) fn places(&self) -> &Arc<Vec<Source>> {
        &self.places
    }

    /// What is known of a found trace as a whole, if it was put together.
    pub(crate) fn head(&self, trace: TraceId) -> Option<&TraceSummary> {
        self.heads.get(&trace)
    }

    /// Joins what the next piece found. False when all is found.
    ///
    /// # Errors
    /// When a piece failed for good.
    pub(crate) async fn advance(&mut self) -> Result<bool, Failure> {
        if self.splits.is_none() && self.places.len() > 1 && self.question.is_about_traces() {
            self.find_splits().await?;
        }
        self.top_up();
        let step = tokio::select! {
            biased;
            Some(step) = self.gathers.next() => step?,
            Some(step) = self.under_way.next() => step?,
            else => return Ok(false),
        };
        self.take(step.done)?;
        match step.of {
            Piece::Gathered(heads) => {
                self.gathering -= 1;
                self.heads
                    .extend(heads.into_iter().map(|head| (head.id, head)));
            }
            // What comes later is older: results come in the order of their sources.
            Piece::Stored(Some(newest_left)) => self.newest_left = Some(newest_left),
            Piece::Stored(None) | Piece::Live => {}
        }
        // But a trace that is being put together may be of any age.
        if self.gathering == 0 {
            self.progress.complete_from = self.newest_left;
        }
        self.end_early();
        Ok(true)
    }

    /// Leaves the places unread that cannot change the answer.
    fn end_early(&mut self) {
        let (Sum::Search(best), Some(newest_left)) = (&self.sum, self.newest_left) else {
            return;
        };
        let is_left = self.next < self.asked_places || !self.under_way.is_empty();
        if is_left && best.is_settled_before(newest_left) {
            self.progress.ended_early = true;
            self.next = self.asked_places;
            self.under_way = FuturesOrdered::new();
        }
    }

    fn take(&mut self, done: Done) -> Result<(), Failure> {
        self.progress.cost += done.cost;
        if self.most_bytes > 0 && self.progress.cost.bytes > self.most_bytes {
            return Err(Failure::ReadsTooMuch(self.most_bytes));
        }
        self.progress.completed_jobs += 1;
        match (&mut self.sum, done.found) {
            (Sum::Search(best), Found::Search(mut hits)) => {
                let mut parts = Vec::new();
                if self.question.names_parts() {
                    let named = hits.extract_if(.., |hit| hit.sets.is_empty());
                    parts.extend(named.filter_map(|hit| {
                        let trace = TraceFilter::number(hit.trace);
                        let places = self.parts.remove(&trace)?;
                        Some((hit.start, (trace, places)))
                    }));
                }
                best.take(hits);
                // The whole trace does not start later than a part of it.
                parts.retain(|(start, _)| !best.leaves_out(UnixNano(*start)));
                let bytes = best.memory();
                self.gather(parts.into_iter().map(|(_, split)| split).collect());
                self.found.hold(bytes.saturating_mul(COPIES))
            }
            (Sum::All(sum), found) => {
                sum.add(found);
                let bytes = sum.memory();
                self.found.hold(bytes)
            }
            (Sum::Search(_), Found::Metrics(_) | Found::List(_)) => {
                debug_assert!(false, "pieces of one query answer one question");
                Ok(())
            }
        }
    }

    /// Keeps as many pieces under way as may be.
    fn top_up(&mut self) {
        // Every process works for itself, and none of them can be left out.
        let is_live = |place: &Source| matches!(place, Source::Live(_));
        while self.frontend.peers().is_some()
            && self.places[self.next..self.asked_places]
                .first()
                .is_some_and(is_live)
        {
            self.start_next();
        }
        let at_once = self.at_once();
        while self.under_way.len() + self.gathers.len() < at_once {
            if let Some(batch) = self.to_gather.pop_front() {
                self.start_gathering(batch);
            } else if self.next < self.asked_places {
                self.start_next();
            } else {
                return;
            }
        }
    }

    /// A search that may end early begins with two pieces and goes on with more each time one was not
    /// enough: what is begun for nothing holds up the others.
    fn at_once(&self) -> usize {
        let most = self.frontend.settings().concurrent_blocks.max(1);
        match &self.sum {
            Sum::Search(best) if best.may_settle() => {
                most.min(2 + 2 * self.progress.completed_jobs as usize)
            }
            Sum::Search(_) | Sum::All(_) => most,
        }
    }

    fn start_next(&mut self) {
        let at = self.next;
        self.next += 1;
        let skip = Arc::new(self.skipped(at));
        match self.places[at].clone() {
            Source::Live(recent) => {
                let (frontend, question) = (self.frontend.clone(), Arc::clone(&self.question));
                let context = self.context.clone();
                let live = async move {
                    let done = match &recent.place {
                        recent::Place::Here(segment) => {
                            ask_segment(&frontend, segment, question, skip, &context).await?
                        }
                        recent::Place::There(remote) => {
                            remote.run(&question, &skip, &context).await?
                        }
                    };
                    Ok(Step {
                        done,
                        of: Piece::Live,
                    })
                };
                self.under_way.push_back(live.boxed());
            }
            Source::Block(meta) => {
                let after = self.newest_after(at);
                let jobs = parts(&meta, &self.question, &self.frontend);
                let last = jobs.len() - 1;
                for (i, groups) in jobs.into_iter().enumerate() {
                    let job = Job {
                        question: Arc::clone(&self.question),
                        meta: Arc::clone(&meta),
                        groups,
                        skip: Arc::clone(&skip),
                    };
                    let (frontend, context) = (self.frontend.clone(), self.context.clone());
                    // Only the last part of a block tells that the block is done.
                    let after = after.filter(|_| i == last);
                    let stored = async move {
                        let (block, nothing) = (job.meta.key(), Done::nothing(&job.question));
                        let done = frontend.dispatch().run(&frontend, job, &context).await;
                        let done = context.given(block, done)?.unwrap_or(nothing);
                        Ok(Step {
                            done,
                            of: Piece::Stored(after),
                        })
                    };
                    self.under_way.push_back(stored.boxed());
                }
            }
        }
    }

    /// The newest end among the sources after `at`, as a bound for what they hold: blocks come by their ends.
    fn newest_after(&self, at: usize) -> Option<UnixNano> {
        let later = self.places[at + 1..self.asked_places].first();
        Some(match later {
            Some(Source::Block(meta)) => meta.end,
            Some(Source::Live(_)) | None => UnixNano::MIN,
        })
    }

    /// The traces that are not asked at a place.
    fn skipped(&mut self, at: usize) -> Vec<Number> {
        let Some(splits) = &mut self.splits else {
            return Vec::new();
        };
        let mut new = Vec::new();
        if let Source::Block(meta) = &self.places[at] {
            new = splits.of_block(&meta.key());
            splits.leave_out(&new);
        }
        let left_out = splits.left_out_at(at);
        self.plan(new);
        left_out
    }

    /// Traces that lie in several places are put together: now, or when a part of them matches.
    fn plan(&mut self, splits: Vec<Split>) {
        if !self.question.names_parts() {
            return self.gather(splits);
        }
        let is_asked = |place: &Place| (*place as usize) < self.asked_places;
        // A part that lies where nobody asks may be the one that matches.
        let (parts, whole): (Vec<_>, Vec<_>) = splits
            .into_iter()
            .partition(|(_, places)| places.iter().all(is_asked));
        self.parts.extend(parts);
        self.gather(whole);
    }

    fn gather(&mut self, splits: Vec<Split>) {
        for batch in splits.chunks(gather::BATCH) {
            self.to_gather.push_back(batch.to_vec());
            self.gathering += 1;
            self.progress.total_jobs += 1;
        }
    }

    /// Finds out which traces lie in several places.
    async fn find_splits(&mut self) -> Result<(), Failure> {
        let (context, others) = self.places.split_at(self.asked_places);
        let (live, mut needed) = (segments(context), blocks(context));
        let mut others = blocks(others);
        let wanted = match &*self.question {
            Question::Metrics(_) if self.question.is_span_local() => Wanted::Copied,
            _ => Wanted::All,
        };
        let keys: Vec<BlockKey> = needed.iter().map(|meta| meta.key()).collect();
        if wanted == Wanted::Copied {
            // A copy starts when its span does, and so lies in the window too.
            others.clear();
        } else if matches!(&self.sum, Sum::Search(best) if best.may_settle()) {
            needed.append(&mut others);
            others = std::mem::take(&mut needed);
        }
        let (frontend, context) = (self.frontend.clone(), self.context.clone());
        let (index, is_complete) = frontend
            .trace_index(
                &self.tenants,
                needed,
                others,
                self.question.window(),
                &context,
            )
            .await?;
        if !is_complete {
            self.progress.warnings.push(LOOKED_NEAR.to_owned());
        }
        let mut splits = Splits::new(wanted, index, &self.places);
        let live = splits.of_live(live);
        let live = frontend
            .workers()
            .run(&context, move |_| Ok(live()))
            .await?;
        let stored = match wanted {
            Wanted::All => Vec::new(),
            Wanted::Copied => {
                gather::copied(&frontend, &self.places, &splits, &keys, &context).await?
            }
        };
        // Of a trace that is live too, all places are known only there.
        let found: BTreeMap<Number, Vec<Place>> = stored.into_iter().chain(live).collect();
        let found: Vec<Split> = found.into_iter().collect();
        splits.leave_out(&found);
        self.held.hold(splits.memory())?;
        self.splits = Some(splits);
        self.plan(found);
        Ok(())
    }

    fn start_gathering(&mut self, batch: Vec<Split>) {
        let (frontend, question) = (self.frontend.clone(), Arc::clone(&self.question));
        let (places, context) = (Arc::clone(&self.places), self.context.clone());
        let gathered = async move {
            let gathered = gather::ask(&frontend, question, &places, &batch, &context).await?;
            Ok(Step {
                done: gathered.done,
                of: Piece::Gathered(gathered.heads),
            })
        };
        let queue = match &self.sum {
            Sum::Search(_) => &mut self.gathers,
            // Sums of floats depend on their order.
            Sum::All(_) => &mut self.under_way,
        };
        queue.push_back(gathered.boxed());
    }
}

fn segments(places: &[Source]) -> Vec<Recent> {
    let live = places.iter().filter_map(|place| match place {
        Source::Live(recent) => Some(recent.clone()),
        Source::Block(_) => None,
    });
    live.collect()
}

fn blocks(places: &[Source]) -> Vec<Arc<Meta>> {
    let stored = places.iter().filter_map(|place| match place {
        Source::Live(_) => None,
        Source::Block(meta) => Some(Arc::clone(meta)),
    });
    stored.collect()
}

fn planned(frontend: &Frontend, question: &Question, places: &[Source]) -> Progress {
    let mut progress = Progress::default();
    for source in places {
        match source {
            Source::Live(_) => progress.total_jobs += 1,
            Source::Block(meta) => {
                let jobs = parts(meta, question, frontend).len();
                progress.total_jobs += u32::try_from(jobs).unwrap_or(u32::MAX);
                progress.total_blocks += 1;
                progress.total_block_bytes += meta.size;
            }
        }
    }
    progress
}

/// A block's row groups in runs of about `target_bytes_per_job`; all at once where its aggregates can answer, which are of all.
fn parts(meta: &Meta, question: &Question, frontend: &Frontend) -> Vec<Range<usize>> {
    let target = match question.on_aggregates(meta) {
        Some(_) => u64::MAX,
        None => frontend.settings().target_bytes_per_job,
    };
    let groups = (meta.read_groups() as usize).max(1);
    let per_group = (meta.size / groups as u64).max(1);
    let at_once = usize::try_from(target / per_group)
        .unwrap_or(usize::MAX)
        .max(1);
    (0..groups)
        .step_by(at_once)
        .map(|first: usize| first..groups.min(first.saturating_add(at_once)))
        .collect()
}

/// Asks a live segment.
pub(crate) async fn ask_segment(
    frontend: &Frontend,
    segment: &Segment,
    question: Arc<Question>,
    skip: Arc<Vec<Number>>,
    context: &QueryContext,
) -> Result<Done, Failure> {
    in_segment(frontend, segment, context, move |columns, context| {
        Ok(Done {
            found: job::ask(&question, columns, &skip, context)?,
            cost: Cost {
                bytes: columns.memory() as u64,
                spans: columns.len() as u64,
                traces: columns.traces.len() as u64,
                jobs: 1,
                ..Cost::default()
            },
        })
    })
    .await
}
