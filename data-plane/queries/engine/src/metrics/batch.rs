//! Splits the matching rows into batches that fit into the processor's fastest cache.

use super::accumulate::MetricsScan;
use super::interval::TimeToStepMapper;
use super::span_times::SpanTimes;
use crate::EvalAborted;

/// Maximum number of rows in a batch. Must be a multiple of 64.
pub(super) const ROWS: usize = 4096;
/// Number of batches between two cancellation checks.
const CHECK_INTERVAL: usize = 16;

/// A batch of matching rows in ascending order, with parallel arrays of their values.
pub(super) struct MatchedRowBatch {
    pub(super) rows: Vec<u32>,
    /// The step of each row. A row outside the interval has the number of steps instead.
    pub(super) steps: Vec<u32>,
    pub(super) groups: Vec<u32>,
    pub(super) weights: Vec<f64>,
    /// The measured values. The kernel fills at most one of `numbers` and `buckets`.
    pub(super) numbers: Vec<f64>,
    pub(super) buckets: Vec<u32>,
}

/// Calls `visit` with each batch of matching rows, with their steps and weights filled in.
pub(super) fn for_each_batch(
    run: &MetricsScan<'_>,
    mut visit: impl FnMut(&mut MatchedRowBatch) -> Result<(), EvalAborted>,
) -> Result<(), EvalAborted> {
    let clock = run.plan.interval.step_mapper();
    let mut batch = MatchedRowBatch {
        rows: Vec::with_capacity(ROWS),
        steps: Vec::with_capacity(ROWS),
        groups: Vec::new(),
        weights: vec![1.0; ROWS],
        numbers: Vec::new(),
        buckets: Vec::new(),
    };
    let times = SpanTimes::new(run);
    for (at, words) in run.rows.words().chunks(ROWS / 64).enumerate() {
        if at % CHECK_INTERVAL == 0 {
            run.evaluator.guard.check_cancelled()?;
        }
        let first = at * ROWS;
        batch.rows.clear();
        batch.steps.clear();
        if let Some(starts) = times.as_slice()
            && words.iter().all(|word| *word == u64::MAX)
        {
            let starts = &starts[first..first + words.len() * 64];
            batch
                .rows
                .extend(row_number(first)..row_number(first + starts.len()));
            batch
                .steps
                .extend(starts.iter().map(|start| clock.step_index(*start)));
        } else {
            batch.push_rows_from_bitmap(first, words, times, clock);
        }
        if batch.rows.is_empty() {
            continue;
        }
        if let Some(weights) = &run.weights {
            weights.fill(&batch.rows, &mut batch.weights);
        }
        visit(&mut batch)?;
    }
    Ok(())
}

impl MatchedRowBatch {
    /// Appends the rows whose bits are set in `words`, and their steps. Bit 0 is row `first`.
    fn push_rows_from_bitmap(
        &mut self,
        first: usize,
        words: &[u64],
        times: SpanTimes<'_>,
        clock: TimeToStepMapper,
    ) {
        for (word, base) in words.iter().zip((first..).step_by(64)) {
            let mut rest = *word;
            while rest != 0 {
                self.rows.push(row_number(base) + rest.trailing_zeros());
                rest &= rest - 1;
            }
        }
        let steps = self
            .rows
            .iter()
            .map(|row| clock.step_index(times.get(*row)));
        self.steps.extend(steps);
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "rows are u32 by construction"
)]
fn row_number(at: usize) -> u32 {
    at as u32
}
