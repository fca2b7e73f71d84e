//! Selects exemplars that are spread over the interval.
//!
//! Each time slot of the interval keeps the traces with the lowest ranks, and one span of each in
//! that slot. A rank is a hash of the trace ID, so the selection does not depend on how the spans
//! are split.

use std::cmp::Ordering;
use std::ops::Range;

use takt_model::TraceId;
use takt_trace::Value;
use takt_trace::span_groups::{self, exemplar_span_rank};
use takt_traceql::Field;

use super::accumulate::MetricsScan;
use super::batch::MatchedRowBatch;
use super::from_series::TRACE_ID;
use super::measure::to_sample_value;
use super::measured_field;
use super::partial::{ExemplarCandidate, PartialMetrics, cmp_keys, cmp_values};
use super::span_times::SpanTimes;
use crate::EvalAborted;
use crate::value::to_result_value;

/// Approximate number of traces that the first pass examines for each requested exemplar.
const OVERSAMPLING: u64 = 6;
/// Number of rows that are skipped at once if all of them are in steps whose exemplars are final.
const CHUNK_ROWS: usize = 32;

/// Selects exemplars from the spans that are offered to it.
pub(super) struct ExemplarCollector {
    /// The time slots. Empty if no exemplars are requested.
    slots: Vec<ExemplarTimeSlot>,
    steps: u32,
    /// Steps whose exemplars are final after the first pass.
    final_steps: Range<u32>,
}

impl ExemplarCollector {
    /// Creates a collector, and makes a first pass over the traces with the lowest ranks. A slot
    /// that they fill is final, because every other trace has a higher rank.
    pub(super) fn new(run: &MetricsScan<'_>) -> Result<Self, EvalAborted> {
        let ((count, max), clock) = (run.plan.exemplar_slots(), run.plan.interval.step_mapper());
        let mut this = Self {
            slots: vec![ExemplarTimeSlot::new(max); if max == 0 { 0 } else { count }],
            steps: clock.steps(),
            final_steps: 0..0,
        };
        let (columns, guard) = (run.evaluator.columns, &run.evaluator.guard);
        let (wanted, traces) = (
            OVERSAMPLING * (count * max) as u64,
            columns.traces.len() as u64,
        );
        // Skip the first pass if it would be no faster than offering all matching rows.
        if wanted == 0 || wanted > traces / 2 || (run.rows.count() as u64) < traces {
            return Ok(this);
        }
        let (highest, mut lowest) = (u64::MAX / traces * wanted, Vec::new());
        guard.for_each((0..).zip(&columns.traces.id), |(trace, id)| {
            let rank = span_groups::exemplar_trace_rank(*id);
            lowest.extend((rank <= highest).then_some((rank, trace)));
        })?;
        guard.reserve_items::<(u64, u32)>(lowest.capacity())?;
        lowest.sort_unstable();
        let times = SpanTimes::new(run);
        for (rank, trace) in lowest {
            guard.for_each(
                columns
                    .trace_rows(trace)
                    .filter(|row| run.rows.contains(*row)),
                |row| {
                    let step = clock.step_index(times.get(row));
                    if step < this.steps {
                        let slot = &mut this.slots[slot_for_step(step, this.steps, count) as usize];
                        slot.offer(rank, trace, row, run);
                    }
                },
            )?;
        }
        this.final_steps = this.longest_full_step_range();
        Ok(this)
    }

    /// Returns the longest range of steps whose slots are all full.
    fn longest_full_step_range(&self) -> Range<u32> {
        let is_full = |slot: &ExemplarTimeSlot| slot.chosen.len() == slot.capacity;
        let (mut longest, mut at) = (0..0, 0);
        for slots in self
            .slots
            .chunk_by(|one, next| is_full(one) == is_full(next))
        {
            if is_full(&slots[0]) && slots.len() > longest.len() {
                longest = at..at + slots.len();
            }
            at += slots.len();
        }
        let first_step = |slot: usize| {
            let step = (slot as u64 * u64::from(self.steps)).div_ceil(self.slots.len() as u64);
            u32::try_from(step).expect("not more than there are")
        };
        first_step(longest.start)..first_step(longest.end)
    }

    pub(super) fn offer(&mut self, batch: &MatchedRowBatch, run: &MetricsScan<'_>) {
        if self.slots.is_empty() {
            return;
        }
        let (first, length) = (
            self.final_steps.start,
            self.final_steps.end - self.final_steps.start,
        );
        let is_open = |step: &u32| step.wrapping_sub(first) >= length;
        for (rows, steps) in batch
            .rows
            .chunks(CHUNK_ROWS)
            .zip(batch.steps.chunks(CHUNK_ROWS))
        {
            // `fold` does not branch, so the compiler can compare several steps at once.
            if steps.iter().fold(false, |any, step| any | is_open(step)) {
                self.offer_rows(rows, steps, run);
            }
        }
    }

    fn offer_rows(&mut self, rows: &[u32], steps: &[u32], run: &MetricsScan<'_>) {
        let columns = run.evaluator.columns;
        let (mut trace, mut rank, mut step, mut at) = (u32::MAX, 0, u32::MAX, 0);
        for (row, its_step) in rows.iter().zip(steps) {
            if *its_step >= self.steps || self.final_steps.contains(its_step) {
                continue;
            }
            if columns.trace[*row as usize] != trace {
                trace = columns.trace[*row as usize];
                rank = span_groups::exemplar_trace_rank(columns.traces.id[trace as usize]);
            }
            if *its_step != step {
                step = *its_step;
                at = slot_for_step(step, self.steps, self.slots.len()) as usize;
            }
            self.slots[at].offer(rank, trace, *row, run);
        }
    }

    pub(super) fn write_to_partial(
        self,
        run: &MetricsScan<'_>,
        partial: &mut PartialMetrics,
    ) -> Result<(), EvalAborted> {
        let labels = label_fields(run);
        for (slot, places) in (0..).zip(self.slots) {
            for chosen in places.chosen {
                let candidate = build_candidate(slot, &chosen, &labels, run);
                run.evaluator.guard.reserve_bytes(candidate.memory())?;
                partial.exemplars.push(candidate);
            }
        }
        keep_lowest_ranks(&mut partial.exemplars, partial.limits.exemplars_per_slot);
        Ok(())
    }
}

/// Returns the slot of `step`, when `steps` steps are divided evenly into `slots` slots.
pub(super) fn slot_for_step(step: u32, steps: u32, slots: usize) -> u32 {
    u32::try_from(u64::from(step) * slots as u64 / u64::from(steps))
        .expect("there are fewer slots than steps")
}

/// Keeps the `max` traces with the lowest ranks in each slot, and one span of each.
pub(super) fn keep_lowest_ranks(candidates: &mut Vec<ExemplarCandidate>, max: usize) {
    candidates.sort_by(cmp_candidates);
    candidates.dedup_by(|a, b| (a.slot, a.rank, a.trace) == (b.slot, b.rank, b.trace));
    let (mut slot, mut seen) = (u32::MAX, 0);
    candidates.retain(|candidate| {
        if candidate.slot != slot {
            (slot, seen) = (candidate.slot, 0);
        }
        seen += 1;
        seen <= max
    });
}

/// Orders candidates totally, so that the selection does not depend on the input order even if
/// spans have the same ID and time.
fn cmp_candidates(a: &ExemplarCandidate, b: &ExemplarCandidate) -> Ordering {
    let key = |c: &ExemplarCandidate| {
        (
            c.slot,
            c.rank,
            c.trace,
            exemplar_span_rank(c.span),
            c.span,
            c.time,
        )
    };
    let labels = |(name, value): &(String, Value), (other, its): &(String, Value)| {
        name.cmp(other)
            .then_with(|| cmp_values(Some(value), Some(its)))
    };
    key(a)
        .cmp(&key(b))
        .then_with(|| a.value.total_cmp(&b.value))
        .then_with(|| cmp_keys(&a.key, &b.key))
        .then_with(|| a.labels.len().cmp(&b.labels.len()))
        .then_with(|| {
            let mut pairs = a.labels.iter().zip(&b.labels).map(|(a, b)| labels(a, b));
            pairs.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        })
}

/// The spans chosen so far for one time slot of the interval.
#[derive(Clone)]
struct ExemplarTimeSlot {
    capacity: usize,
    /// The highest rank that can still enter the slot.
    highest: u64,
    /// One span per trace, sorted by rank.
    chosen: Vec<ExemplarSpan>,
}

#[derive(Clone)]
struct ExemplarSpan {
    rank: u64,
    trace: u32,
    span_rank: u64,
    row: u32,
    value: f64,
}

impl ExemplarTimeSlot {
    fn new(max: usize) -> Self {
        Self {
            capacity: max,
            highest: u64::MAX,
            chosen: Vec::new(),
        }
    }

    #[inline]
    fn offer(&mut self, rank: u64, trace: u32, row: u32, run: &MetricsScan<'_>) {
        if rank <= self.highest {
            self.insert_if_better(rank, trace, row, run);
        }
    }

    fn insert_if_better(&mut self, rank: u64, trace: u32, row: u32, run: &MetricsScan<'_>) {
        let Some(value) = measured_value(run, row) else {
            return;
        };
        let columns = run.evaluator.columns;
        let key = |trace: u32| columns.traces.id[trace as usize];
        let span_rank = exemplar_span_rank(columns.span_id[row as usize]);
        let new = ExemplarSpan {
            rank,
            trace,
            span_rank,
            row,
            value,
        };
        let place = self
            .chosen
            .binary_search_by(|known| (known.rank, key(known.trace)).cmp(&(rank, key(trace))));
        match place {
            Ok(at) => {
                let known = &mut self.chosen[at];
                let of =
                    |chosen: &ExemplarSpan| build_candidate(0, chosen, &label_fields(run), run);
                let sooner = new.span_rank < known.span_rank
                    || new.span_rank == known.span_rank
                        && cmp_candidates(&of(&new), &of(known)).is_lt();
                if sooner {
                    *known = new;
                }
            }
            Err(at) => {
                self.chosen.insert(at, new);
                self.chosen.truncate(self.capacity);
                if let (true, Some(last)) = (self.chosen.len() == self.capacity, self.chosen.last())
                {
                    self.highest = last.rank;
                }
            }
        }
    }
}

/// Returns the value that the function measures in a row. Returns `NaN` if the function only counts
/// spans, and `None` if the row has no usable value.
fn measured_value(run: &MetricsScan<'_>, row: u32) -> Option<f64> {
    let Some(field) = measured_field(&run.plan.query.function) else {
        return Some(f64::NAN);
    };
    let value = run.field_reader.read_number(run.evaluator, field, row)?;
    if run.plan.has_buckets() && run.plan.bucket_layout().bucket_of(value).is_none() {
        return None;
    }
    let found = to_sample_value(value);
    (!found.is_nan()).then_some(found)
}

/// Returns the name and the field of each label that an exemplar can have.
fn label_fields<'a>(run: &MetricsScan<'a>) -> Vec<(String, &'a Field)> {
    let fields = run.plan.exemplar_fields().into_iter();
    fields.map(|field| (field.to_string(), field)).collect()
}

fn build_candidate(
    slot: u32,
    chosen: &ExemplarSpan,
    label_fields: &[(String, &Field)],
    run: &MetricsScan<'_>,
) -> ExemplarCandidate {
    let columns = run.evaluator.columns;
    let trace: TraceId = columns.traces.id[chosen.trace as usize];
    let row = chosen.row;
    let mut labels = Vec::with_capacity(1 + label_fields.len());
    labels.push((TRACE_ID.to_owned(), Value::String(trace.to_string())));
    for (name, field) in label_fields {
        if let Some(value) = grouping_value(run, field, row) {
            labels.push((name.clone(), value));
        }
    }
    let by = run.plan.query.by.iter();
    ExemplarCandidate {
        slot,
        rank: chosen.rank,
        trace,
        span: columns.span_id[row as usize],
        time: SpanTimes::new(run).get(row),
        value: chosen.value,
        key: by.map(|field| grouping_value(run, field, row)).collect(),
        labels,
    }
}

/// Returns the value by which one row is grouped, as [`super::codes::DictEncodedField`] does for
/// all rows.
fn grouping_value(run: &MetricsScan<'_>, field: &Field, row: u32) -> Option<Value> {
    let mut found = None;
    run.field_reader
        .read_value(run.evaluator, field, row, &mut |value| {
            found = Some(to_result_value(value))
        });
    found
}
