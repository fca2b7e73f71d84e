//! Sets of policies, asked about the traces of some hours, kept and dropped.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use takt_block::Meta;
use takt_model::{TenantId, TimeRange, TraceId, UnixNano};
use takt_policy::trace_state::{self, Told};
use takt_sampling::{Backtest, Outcome, Policies};
use takt_trace::SpanColumns;
use takt_wire::takt::admin::v1::TraceCounts;

use super::told;
use crate::failure::Failure;
use crate::frontend::{Frontend, in_segment};
use crate::params::Invalid;
use crate::work::QueryContext;

/// Of more spans or traces than this, those of the newest blocks are looked at.
const MOST_SPANS: u64 = 1_000_000;
const MOST_TRACES: u64 = 100_000;
/// The columns of a block may take so many times its bytes.
const EXPANSION: usize = 8;

/// A trace, put together from wherever its spans lie.
#[derive(Debug, Default)]
pub(super) struct Trace {
    spans: u64,
    bytes: u64,
    has_error: bool,
    /// Service and name of its root.
    pub(super) kind: (String, String),
    /// One for each set.
    pub(super) outcomes: Vec<Outcome>,
}

#[derive(Debug)]
struct Trial {
    backtests: Vec<Backtest>,
    window: TimeRange,
    traces: HashMap<TraceId, Trace>,
    names_bytes: usize,
}

impl Frontend {
    /// Asks sets about the traces that began within a time. `tell` gets them on a worker, and which part of the spans they are.
    ///
    /// # Errors
    /// When not all traces are here, or a block cannot be read.
    pub(super) async fn trial<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        window: TimeRange,
        sets: Vec<Arc<Policies>>,
        tell: impl FnOnce(&[Trace], f64) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let (tenants, view) = (std::slice::from_ref(tenant), self.view());
        self.all_here(tenants)?;
        if view.sampling.of(tenant).is_some() && view.limits(tenant).dropped_retention.is_zero() {
            let text = "policies are tried on all traces, and the dropped ones are gone: raise `sampling.dropped_retention` above 0";
            return Err(Invalid::rule(text).into());
        }
        let mut trial = Trial {
            backtests: sets.into_iter().map(Backtest::new).collect(),
            window,
            traces: HashMap::new(),
            names_bytes: 0,
        };
        let mut pictures = Vec::new();
        for place in [Some(self.clone()), self.dropped()].into_iter().flatten() {
            let (sources, running) = place.sources(tenants, window, None).await?;
            pictures.push((place, sources, running));
        }
        let blocks = pictures.iter().flat_map(|(_, sources, _)| &sources.blocks);
        let from = fitting(blocks.map(|meta| &**meta).collect());
        trial.window.start = window.start.max(from);
        let context = pictures[0].2.context();
        let (mut held, mut passed_over) = (context.lease(), 0);
        for (place, sources, running) in &pictures {
            for segment in &sources.segments(place, running.context()).await? {
                let gather = move |columns: &SpanColumns, context: &QueryContext| {
                    Ok(trial.with(columns, context))
                };
                trial = in_segment(place, segment, context, gather).await?;
                held.hold(trial.memory())?;
            }
            for meta in &sources.blocks {
                passed_over += spans_within(meta, window.start, from);
                if meta.end < from {
                    continue;
                }
                let size = usize::try_from(meta.size).unwrap_or(usize::MAX);
                held.hold(
                    size.saturating_mul(EXPANSION)
                        .saturating_add(trial.memory()),
                )?;
                let columns = place.store().spans(meta).await?;
                trial = self
                    .workers()
                    .run(context, move |context| Ok(trial.with(&columns, context)))
                    .await?;
            }
            running.missing()?;
        }
        let decide = move |context: &QueryContext| {
            let traces = trial.decide(context)?;
            let looked_at = counts(&traces).spans.max(1);
            Ok(tell(
                &traces,
                looked_at as f64 / (looked_at + passed_over) as f64,
            ))
        };
        self.workers().run(context, decide).await
    }
}

/// Patterns are as the first set tells them.
pub(super) fn counts<'a>(traces: impl IntoIterator<Item = &'a Trace>) -> TraceCounts {
    let (mut counts, mut patterns) = (TraceCounts::default(), HashSet::new());
    for trace in traces {
        counts.traces += 1;
        counts.spans += trace.spans;
        counts.bytes += trace.bytes;
        counts.errors += u64::from(trace.has_error);
        counts.patterns += u64::from(patterns.insert(trace.outcomes[0].pattern));
    }
    counts
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an estimate of what is never negative"
)]
pub(super) fn scaled(part: u64, scale: f64) -> u64 {
    (part as f64 * scale).round() as u64
}

/// From when on there are few enough spans. Budgets need all traces of a time, so it is no use to look at a block here and there.
fn fitting(mut blocks: Vec<&Meta>) -> UnixNano {
    blocks.sort_by_key(|meta| Reverse(meta.end));
    let (mut spans, mut traces, mut from) = (0, 0, UnixNano::MIN);
    for meta in blocks {
        if spans >= MOST_SPANS || traces >= MOST_TRACES {
            return from;
        }
        spans += meta.takt.spans;
        traces += meta.traces;
        from = meta.start;
    }
    UnixNano::MIN
}

/// About so many of a block's spans began between two times.
fn spans_within(meta: &Meta, start: UnixNano, end: UnixNano) -> u64 {
    let behind = UnixNano(meta.end.0.saturating_add(1));
    let within = behind.min(end).since(meta.start.max(start));
    scaled(
        meta.takt.spans,
        within.div_duration_f64(behind.since(meta.start)),
    )
}

/// Without what a sampler has written into trace states.
fn bytes_as_sent(columns: &SpanColumns, trace: u32) -> u64 {
    let codes = columns
        .rows_of(trace)
        .filter_map(|row| columns.trace_state.get(row));
    let written = codes.map(|code| {
        let state = columns.trace_states.text(code);
        let Some(told) = Told::of(state) else {
            return 0;
        };
        let is_own = trace_state::threshold(state) == Some(told.threshold);
        let own =
            |member: &&str| member.starts_with("takt=") || is_own && member.starts_with("ot=th:");
        state
            .split(',')
            .filter(own)
            .map(|member| member.len() as u64 + 1)
            .sum()
    });
    columns.traces.bytes[trace as usize].saturating_sub(written.sum())
}

impl Trial {
    fn with(mut self, columns: &SpanColumns, context: &QueryContext) -> Self {
        let mut within = Vec::new();
        for (ordinal, start) in (0..).zip(&columns.traces.start) {
            let told = told(columns, ordinal).next();
            // What was brought back is among the dropped ones as well.
            let is_copy = told.is_some_and(|told| told.back.is_some());
            if is_copy || *start < self.window.start.0 || *start > self.window.end.0 {
                continue;
            }
            // As it was judged: schedules and budgets go by when it came.
            within.push((
                ordinal,
                told.map_or(UnixNano(*start), |told| UnixNano::from_secs(told.at)),
            ));
            let summary = columns.summary(ordinal);
            let trace = self.traces.entry(summary.id).or_default();
            trace.spans += u64::from(columns.traces.spans[ordinal as usize]);
            trace.bytes += bytes_as_sent(columns, ordinal);
            trace.has_error |= summary.services.iter().any(|(_, _, errors)| *errors > 0);
            if summary.root_start.is_some() {
                self.names_bytes += summary.root_service.len() + summary.root_name.len();
                trace.kind = (summary.root_service, summary.root_name);
            }
        }
        for backtest in &mut self.backtests {
            backtest.add(columns, &within, &|| context.still());
        }
        self
    }

    fn memory(&self) -> usize {
        let backtests = self.backtests.iter().map(Backtest::memory);
        backtests.sum::<usize>()
            + self.traces.capacity() * size_of::<(TraceId, Trace)>()
            + self.names_bytes
    }

    fn decide(mut self, context: &QueryContext) -> Result<Vec<Trace>, Failure> {
        for outcome in self.backtests.into_iter().flat_map(Backtest::run) {
            if !context.still() {
                return Err(Failure::Cancelled);
            }
            self.traces
                .entry(outcome.trace)
                .or_default()
                .outcomes
                .push(outcome);
        }
        Ok(self.traces.into_values().collect())
    }
}
