//! Runs a pipeline on span columns, and builds the search result from the top matching traces.

use std::collections::BTreeSet;

use takt_policy::trace_state::span_weight;
use takt_trace::{Column, Projection, SpanColumns, Value};
use takt_traceql::{Field, Filter, Intrinsic, Order, Pipeline};

use crate::bitmap::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::guard::{EvalAborted, EvalContext};
use crate::hit::{SearchOptions, SpanHit, SpansetHit, TraceHit, sort_key, sort_key_from_value};
use crate::metrics::referenced_fields::refers_to;
use crate::pipeline::{self, PipelineStep, compile_steps, has_multi_spanset_operand};
use crate::projection;
use crate::result_fields::ResultFields;
use crate::spansets::SpansetTable;

/// Key of the spanset attribute that has the probability with which sampling kept the trace. The
/// value is 0 for a restored trace that is excluded from metrics.
const PROBABILITY: &str = "sampling.probability";

/// A compiled pipeline that can run on any span columns.
#[derive(Debug, Clone)]
pub struct SearchPlan {
    steps: Vec<PipelineStep>,
    result_fields: ResultFields,
    predicate_columns: Projection,
    hit_columns: Projection,
    shows_probability: bool,
    needs_trace_ids: bool,
    reads_error_groups: bool,
}

/// The reason why a valid TraceQL query cannot be evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SearchPlanError {
    #[error(
        "spanset operators are not supported for multiple spansets per trace. consider using coalesce()"
    )]
    SplitSides,
}

impl SearchPlan {
    #[must_use]
    pub fn new(pipeline: &Pipeline) -> Self {
        let steps = compile_steps(pipeline);
        let result_fields = ResultFields::from_pipeline(pipeline);
        let predicate_columns = projection::step_columns(&steps);
        let hit_columns = projection::hit_columns(&result_fields).union(predicate_columns.clone());
        Self {
            steps,
            result_fields,
            predicate_columns,
            hit_columns,
            shows_probability: false,
            needs_trace_ids: refers_to(pipeline, &Field::intrinsic(Intrinsic::TraceId)),
            reads_error_groups: refers_to(pipeline, &Field::intrinsic(Intrinsic::ErrorGroup)),
        }
    }

    /// Makes spansets report the probability with which sampling kept their trace, if it is
    /// below 1.
    #[must_use]
    pub fn with_sampling_probability(self) -> Self {
        Self {
            hit_columns: self.hit_columns.union(Projection::only([Column::Rest])),
            shows_probability: true,
            ..self
        }
    }

    /// Makes spans report their attributes under their names in TraceQL, such as `span.region`.
    #[must_use]
    pub fn with_scoped_keys(mut self) -> Self {
        self.result_fields.has_scoped_keys = true;
        self
    }

    /// Returns the columns that [`top_traces`] reads.
    #[must_use]
    pub fn predicate_columns(&self) -> Projection {
        self.predicate_columns.clone()
    }

    /// Returns the columns that [`search`] reads.
    #[must_use]
    pub fn hit_columns(&self) -> Projection {
        self.hit_columns.clone()
    }

    /// Returns the columns that [`search`] and [`SpanColumns::trace_summary`] read.
    #[must_use]
    pub fn result_columns(&self) -> Projection {
        let summary = Projection::only([Column::Name, Column::Status, Column::Resource]);
        self.hit_columns().union(summary)
    }

    /// Whether the pipeline refers to the IDs of traces.
    #[must_use]
    pub fn needs_trace_ids(&self) -> bool {
        self.needs_trace_ids
    }

    /// Whether the pipeline is known to match nothing, regardless of the data.
    #[must_use]
    pub fn never_matches(&self) -> bool {
        pipeline::never_matches(&self.steps)
    }

    /// Returns the reason why the plan must not be run, or `None` if it is valid.
    #[must_use]
    pub fn validation_error(&self) -> Option<SearchPlanError> {
        has_multi_spanset_operand(&self.steps).then_some(SearchPlanError::SplitSides)
    }

    fn run<'a>(
        &self,
        search: &ColumnEvaluator<'a>,
        candidates: Bitmap,
    ) -> Result<SpansetTable<'a>, EvalAborted> {
        if self.reads_error_groups {
            search.reserve_error_groups()?;
        }
        let sets = SpansetTable::one_per_trace(search.columns, candidates);
        pipeline::run_steps(search, &self.steps, sets)
    }

    /// Runs the pipeline on `candidates`, and returns the spans of all resulting spansets.
    pub(crate) fn matching_rows(
        &self,
        search: &ColumnEvaluator<'_>,
        candidates: Bitmap,
    ) -> Result<Bitmap, EvalAborted> {
        Ok(self.run(search, candidates)?.rows)
    }
}

/// Returns the ordinals of the traces that [`search`] would return.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn top_traces(
    columns: &SpanColumns,
    plan: &SearchPlan,
    scope: &EvalContext<'_>,
    options: &SearchOptions,
) -> Result<Vec<u32>, EvalAborted> {
    let search = ColumnEvaluator::new(columns, scope);
    select_top_traces(
        &search,
        &plan.matching_rows(&search, search.rows_in_scope(scope)?)?,
        options,
    )
}

/// Whether any span matches. If `scope.window` is unlimited, the traces' times are not read.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn has_match(
    columns: &SpanColumns,
    plan: &SearchPlan,
    scope: &EvalContext<'_>,
) -> Result<bool, EvalAborted> {
    let search = ColumnEvaluator::new(columns, scope);
    Ok(!plan
        .matching_rows(&search, search.rows_in_scope(scope)?)?
        .is_empty())
}

fn traces_with_rows(search: &ColumnEvaluator<'_>, rows: &Bitmap) -> Result<Vec<u32>, EvalAborted> {
    let whole = SpansetTable::one_per_trace(search.columns, Bitmap::zeros(0));
    Ok(whole.sets_containing(rows, search)?.iter().collect())
}

/// Returns the first `options.limit` traces in result order that have any of `rows` and sort after
/// `options.after`.
fn select_top_traces(
    search: &ColumnEvaluator<'_>,
    rows: &Bitmap,
    options: &SearchOptions,
) -> Result<Vec<u32>, EvalAborted> {
    let columns = search.columns;
    let mut traces = traces_with_rows(search, rows)?;
    if let Some((key, last)) = options.after {
        let (table, order) = (&columns.traces, options.order);
        let last = sort_key_from_value(order, key, last);
        traces.retain(|trace| {
            let at = *trace as usize;
            sort_key(order, table.start[at], table.end[at], table.id[at]) > last
        });
    }
    sort_and_truncate(columns, &mut traces, options.limit, options.order);
    Ok(traces)
}

/// Returns the first matching traces in result order, each with its spansets. A duplicated span
/// (same ID, kind and times in one trace) appears once.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn search(
    columns: &SpanColumns,
    plan: &SearchPlan,
    scope: &EvalContext<'_>,
    options: &SearchOptions,
) -> Result<Vec<TraceHit>, EvalAborted> {
    let search = ColumnEvaluator::new(columns, scope);
    let sets = plan.run(&search, search.rows_in_scope(scope)?)?;
    let traces = select_top_traces(&search, &sets.rows, options)?;
    let hit_builder = HitBuilder {
        search: &search,
        plan,
        sets: &sets,
        spans_per_set: match options.spans_per_set {
            0 => usize::MAX,
            max => max,
        },
    };
    traces
        .into_iter()
        .map(|trace| hit_builder.build_trace_hit(trace))
        .collect()
}

/// Returns the rows that match `filter`, in the traces that `scope` covers.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn filter_spans(
    columns: &SpanColumns,
    filter: &Filter,
    scope: &EvalContext<'_>,
) -> Result<Bitmap, EvalAborted> {
    let search = ColumnEvaluator::new(columns, scope);
    SearchPlan::new(&Pipeline::from_filter(filter.clone()))
        .matching_rows(&search, search.rows_in_scope(scope)?)
}

/// Returns the first `limit` of `traces` in `order`, without spans. Use it for traces that match as
/// a whole.
#[must_use]
pub fn hits_without_spans(
    columns: &SpanColumns,
    traces: &[u32],
    limit: usize,
    order: Order,
) -> Vec<TraceHit> {
    let mut traces = traces.to_vec();
    sort_and_truncate(columns, &mut traces, limit, order);
    traces
        .into_iter()
        .map(|trace| hit_without_spansets(columns, trace))
        .collect()
}

/// Keeps the first `limit` traces in `order`, and sorts them. Discards the others without sorting.
fn sort_and_truncate(columns: &SpanColumns, traces: &mut Vec<u32>, limit: usize, order: Order) {
    let table = &columns.traces;
    let place = |trace: &u32| {
        let at = *trace as usize;
        sort_key(order, table.start[at], table.end[at], table.id[at])
    };
    if limit < traces.len() {
        traces.select_nth_unstable_by_key(limit, place);
        traces.truncate(limit);
    }
    traces.sort_unstable_by_key(place);
}

fn hit_without_spansets(columns: &SpanColumns, trace: u32) -> TraceHit {
    TraceHit {
        trace: columns.traces.id[trace as usize],
        start: columns.traces.start[trace as usize],
        end: columns.traces.end[trace as usize],
        sets: Vec::new(),
    }
}

struct HitBuilder<'s, 'a> {
    search: &'s ColumnEvaluator<'a>,
    plan: &'s SearchPlan,
    sets: &'s SpansetTable<'a>,
    spans_per_set: usize,
}

impl HitBuilder<'_, '_> {
    fn build_trace_hit(&self, trace: u32) -> Result<TraceHit, EvalAborted> {
        let columns = self.search.columns;
        let guard = &self.search.guard;
        guard.check_cancelled()?;
        let mut rows = Vec::new();
        guard.for_each(columns.trace_rows(trace), |row| {
            if self.sets.rows.contains(row) {
                rows.push((self.sets.set_of[row as usize], row));
            }
        })?;
        rows.sort_unstable_by_key(|(set, row)| (*set, span_sort_key(columns, *row)));
        let mut sets = rows
            .chunk_by(|a, b| a.0 == b.0)
            .map(|rows| self.build_spanset_hit(rows))
            .collect::<Result<Vec<_>, EvalAborted>>()?;
        sets.sort_by_key(|(first, _)| *first);
        Ok(TraceHit {
            sets: sets.into_iter().map(|(_, set)| set).collect(),
            ..hit_without_spansets(columns, trace)
        })
    }

    /// Builds a spanset from its sorted (spanset, row) pairs. Also returns its first span's sort
    /// key.
    fn build_spanset_hit(
        &self,
        rows: &[(u32, u32)],
    ) -> Result<(SpanSortKey, SpansetHit), EvalAborted> {
        let columns = self.search.columns;
        let set = rows[0].0;
        let mut seen = BTreeSet::new();
        let mut rows: Vec<u32> = rows.iter().map(|(_, row)| *row).collect();
        rows.retain(|row| {
            let at = *row as usize;
            seen.insert((span_sort_key(columns, *row), columns.duration[at]))
        });
        let shown = rows.len().min(self.spans_per_set);
        let mut hit = SpansetHit {
            matched: u32::try_from(rows.len()).expect("rows are u32 by construction"),
            spans: Vec::with_capacity(shown),
            attributes: Vec::new(),
        };
        for attribute in &self.sets.attributes {
            hit.attributes.extend(
                attribute
                    .value_for(set)
                    .map(|value| (attribute.key.clone(), value)),
            );
        }
        if self.plan.shows_probability
            && let Some(state) = columns.trace_state.get(rows[0])
        {
            let weight = span_weight(columns.trace_states.text(state));
            let probability = if weight > 0.0 { weight.recip() } else { 0.0 };
            hit.attributes.extend(
                (probability < 1.0).then(|| (PROBABILITY.to_owned(), Value::Float(probability))),
            );
        }
        let guard = &self.search.guard;
        guard.reserve_items::<SpanHit>(shown)?;
        guard.try_for_each(rows[..shown].iter(), |row| {
            let span = self.plan.result_fields.build_span_hit(self.search, *row);
            guard.reserve_bytes(span.memory())?;
            hit.spans.push(span);
            Ok(())
        })?;
        Ok((span_sort_key(columns, rows[0]), hit))
    }
}

type SpanSortKey = (u64, takt_model::SpanId, u8);

fn span_sort_key(columns: &SpanColumns, row: u32) -> SpanSortKey {
    let row = row as usize;
    (columns.start[row], columns.span_id[row], columns.kind[row])
}
