//! What other policies would have kept: they are asked about the traces of some hours, kept and dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use axum::body::Bytes;
use prost::Message as _;
use serde::Serialize;
use takt_block::Meta;
use takt_model::{TenantId, TimeRange, TraceId, UnixNano};
use takt_policy::sampling::PolicyId;
use takt_policy::size::{self, MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};
use takt_policy::trace_state::Told;
use takt_sampling::{Backtest, Policies};
use takt_trace::SpanColumns;
use takt_wire::takt::admin::v1::PolicySet;

use crate::failure::Failure;
use crate::frontend::{Frontend, in_segment};
use crate::params::Invalid;
use crate::work::QueryContext;

/// Of more spans or traces than this, those of the newest blocks are looked at.
const MOST_SPANS: u64 = 2_000_000;
const MOST_TRACES: u64 = 100_000;
/// So many kinds of traces are told of.
const MOST_KINDS: usize = 100;
/// The columns of a block may take so many times its bytes.
const EXPANSION: usize = 8;

#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Amount {
    traces: u64,
    spans: u64,
    bytes: u64,
}

impl Amount {
    fn add(&mut self, one: Self) {
        self.traces += one.traces;
        self.spans += one.spans;
        self.bytes += one.bytes;
    }

    /// What of all there is, if this is one part in `scale`.
    fn scaled(self, scale: f64) -> Self {
        let scaled = |part| scaled(part, scale);
        Self {
            traces: scaled(self.traces),
            spans: scaled(self.spans),
            bytes: scaled(self.bytes),
        }
    }
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an estimate of what is never negative"
)]
fn scaled(part: u64, scale: f64) -> u64 {
    (part as f64 * scale).round() as u64
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Part {
    traces: u64,
    kept: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Kind {
    root_service_name: String,
    root_trace_name: String,
    #[serde(flatten)]
    part: Part,
}

#[derive(Debug, Serialize)]
struct OfPolicy {
    name: String,
    kept: u64,
    /// Of those, what no other keeps.
    alone: u64,
}

/// What came of it. Of the numbers only `share` is not of all traces.
#[derive(Debug, Serialize)]
pub(crate) struct Simulated {
    seen: Amount,
    /// By the policies that were tried, and by those in force. Both begin with nothing learned.
    kept: Amount,
    now: Amount,
    errors: Part,
    /// The most frequent ones first.
    kinds: Vec<Kind>,
    policies: Vec<OfPolicy>,
    /// Which part of the spans was looked at.
    share: f64,
}

/// What is counted on the way.
#[derive(Debug, Default)]
struct Counts {
    seen: Amount,
    kept: Amount,
    now: Amount,
    errors: Part,
    kinds: HashMap<(String, String), Part>,
    policies: BTreeMap<PolicyId, (u64, u64)>,
}

/// The traces that were gathered for the policies that are tried and for those in force. Without any, everything is kept.
#[derive(Debug)]
struct Trial {
    tried: Option<Backtest>,
    now: Option<Backtest>,
    window: TimeRange,
    traces: HashMap<TraceId, Trace>,
    names_bytes: usize,
}

/// A trace, put together from wherever its spans lie.
#[derive(Debug, Default)]
struct Trace {
    amount: Amount,
    has_error: bool,
    /// Service and name of its root.
    kind: (String, String),
}

impl Frontend {
    /// Asks the policies of an encoded `PolicySet` about the traces that began within a time.
    ///
    /// # Errors
    /// When a policy is not carried out, the caller sees a part of the spans only, or a block cannot be read.
    pub(crate) async fn simulate(
        &self,
        tenants: &[TenantId],
        window: TimeRange,
        set: Bytes,
    ) -> Result<Simulated, Failure> {
        let tenant = self.one(tenants)?;
        self.all_here(tenants)?;
        let (tried, names) = takt_kit::blocking(move || read(&set)).await?;
        let mut trial = Trial {
            tried: tried.map(Arc::new).map(Backtest::new),
            now: self.view().sampling.of(tenant).cloned().map(Backtest::new),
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
            for segment in &sources.segments {
                let gather = move |columns: &SpanColumns, _: &QueryContext| Ok(trial.with(columns));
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
                    .run(context, move |_| Ok(trial.with(&columns)))
                    .await?;
            }
            running.missing()?;
        }
        let mut counts = self
            .workers()
            .run(context, |context| trial.count(context))
            .await?;
        let looked_at = counts.seen.spans.max(1);
        let share = looked_at as f64 / (looked_at + passed_over) as f64;
        counts.scale(1.0 / share);
        Ok(counts.told((1..).map(PolicyId).zip(names), share))
    }
}

/// The policies of an encoded set, and their names. Those that are not there yet have no number, so their place is one.
fn read(set: &[u8]) -> Result<(Option<Policies>, Vec<String>), Invalid> {
    let too_large = || {
        Invalid::rule(format!(
            "a set has at most {MAX_POLICIES} policies, {MAX_PATTERNS} regular expressions and {MAX_SET_BYTES} bytes"
        ))
    };
    // Beside what is written of a policy, it has a few numbers.
    if set.len() > 2 * MAX_SET_BYTES {
        return Err(too_large());
    }
    let set = PolicySet::decode(set).map_err(|error| {
        Invalid::rule(format!("the body is no `takt.admin.v1.PolicySet`: {error}"))
    })?;
    let specs = || {
        set.policies
            .iter()
            .filter_map(|policy| policy.spec.as_ref())
    };
    let (patterns, bytes): (usize, usize) = (
        specs().map(size::patterns).sum(),
        specs().map(size::weight).sum(),
    );
    if specs().count() > MAX_POLICIES || patterns > MAX_PATTERNS || bytes > MAX_SET_BYTES {
        return Err(too_large());
    }
    let policies = Policies::new((1..).map(PolicyId).zip(specs()));
    let policies = policies.map_err(|hindered| Invalid::rule(hindered.to_string()))?;
    Ok((policies, specs().map(|spec| spec.name.clone()).collect()))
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

impl Trial {
    fn with(mut self, columns: &SpanColumns) -> Self {
        let mut within = Vec::new();
        for (ordinal, start) in (0..).zip(&columns.traces.start) {
            let state = columns
                .rows_of(ordinal)
                .next()
                .and_then(|row| columns.trace_state.get(row));
            let told = state.and_then(|code| Told::of(columns.trace_states.text(code)));
            // What was brought back is among the dropped ones as well.
            let is_copy = told.is_some_and(|told| told.is_restored);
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
            trace.amount.traces = 1;
            trace.amount.spans += u64::from(columns.traces.spans[ordinal as usize]);
            trace.amount.bytes += columns.traces.bytes[ordinal as usize];
            trace.has_error |= summary.services.iter().any(|(_, _, errors)| *errors > 0);
            if summary.root_start.is_some() {
                self.names_bytes += summary.root_service.len() + summary.root_name.len();
                trace.kind = (summary.root_service, summary.root_name);
            }
        }
        for backtest in self.tried.iter_mut().chain(&mut self.now) {
            backtest.add(columns, &within);
        }
        self
    }

    fn memory(&self) -> usize {
        let backtests = self.tried.iter().chain(&self.now).map(Backtest::memory);
        backtests.sum::<usize>()
            + self.traces.capacity() * size_of::<(TraceId, Trace)>()
            + self.names_bytes
    }

    fn count(self, context: &QueryContext) -> Result<Counts, Failure> {
        // The traces that are kept, each with the policies that keep it.
        let kept = |backtest: Backtest| -> HashMap<TraceId, Vec<PolicyId>> {
            let outcomes = backtest.run().take_while(|_| context.still());
            let kept = outcomes.filter(|outcome| outcome.decision.is_kept);
            kept.map(|outcome| (outcome.trace, outcome.kept_by))
                .collect()
        };
        let (tried, now) = (self.tried.map(kept), self.now.map(kept));
        if !context.still() {
            return Err(Failure::Cancelled);
        }
        let mut counts = Counts::default();
        for (id, trace) in self.traces {
            if now.as_ref().is_none_or(|kept| kept.contains_key(&id)) {
                counts.now.add(trace.amount);
            }
            let kept_by = tried
                .as_ref()
                .map_or(Some(&[][..]), |kept| kept.get(&id).map(Vec::as_slice));
            counts.add(trace, kept_by);
        }
        Ok(counts)
    }
}

impl Counts {
    fn add(&mut self, trace: Trace, kept_by: Option<&[PolicyId]>) {
        self.seen.add(trace.amount);
        let kind = self.kinds.entry(trace.kind).or_default();
        for part in trace
            .has_error
            .then_some(&mut self.errors)
            .into_iter()
            .chain([kind])
        {
            part.traces += 1;
            part.kept += u64::from(kept_by.is_some());
        }
        let Some(kept_by) = kept_by else { return };
        self.kept.add(trace.amount);
        for policy in kept_by {
            let (all, alone) = self.policies.entry(*policy).or_default();
            *all += 1;
            *alone += u64::from(kept_by.len() == 1);
        }
    }

    fn scale(&mut self, scale: f64) {
        for amount in [&mut self.seen, &mut self.kept, &mut self.now] {
            *amount = amount.scaled(scale);
        }
        for part in self.kinds.values_mut().chain([&mut self.errors]) {
            part.traces = scaled(part.traces, scale);
            part.kept = scaled(part.kept, scale);
        }
        for (all, alone) in self.policies.values_mut() {
            (*all, *alone) = (scaled(*all, scale), scaled(*alone, scale));
        }
    }

    fn told(self, names: impl Iterator<Item = (PolicyId, String)>, share: f64) -> Simulated {
        let kinds = self.kinds.into_iter();
        let kinds = kinds.map(|((root_service_name, root_trace_name), part)| Kind {
            root_service_name,
            root_trace_name,
            part,
        });
        let mut kinds: Vec<Kind> = kinds.collect();
        kinds.sort_by(|a, b| {
            let names =
                |kind: &Kind| (kind.root_service_name.clone(), kind.root_trace_name.clone());
            b.part
                .traces
                .cmp(&a.part.traces)
                .then_with(|| names(a).cmp(&names(b)))
        });
        kinds.truncate(MOST_KINDS);
        let policies = names.map(|(id, name)| {
            let (kept, alone) = self.policies.get(&id).copied().unwrap_or_default();
            OfPolicy { name, kept, alone }
        });
        Simulated {
            seen: self.seen,
            kept: self.kept,
            now: self.now,
            errors: self.errors,
            kinds,
            policies: policies.collect(),
            share,
        }
    }
}
