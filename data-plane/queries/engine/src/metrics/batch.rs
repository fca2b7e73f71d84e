//! Rows in pieces that fit the nearest cache.

use super::accumulate::MetricsScan;
use super::interval::TimeToStepMapper;
use super::span_times::SpanTimes;
use crate::EvalAborted;

/// Rows of one batch at most; a multiple of 64.
pub(super) const ROWS: usize = 4096;
/// Batches between two questions to the caller.
const CHECK_INTERVAL: usize = 16;

/// Some matching rows, in ascending order, and what is known of each.
pub(super) struct MatchedRowBatch {
    pub(super) rows: Vec<u32>,
    /// The number of steps for a row outside of the interval.
    pub(super) steps: Vec<u32>,
    pub(super) groups: Vec<u32>,
    pub(super) weights: Vec<f64>,
    /// What the function measures, as one of these.
    pub(super) numbers: Vec<f64>,
    pub(super) buckets: Vec<u8>,
    pub(super) fine_buckets: Vec<u16>,
}

/// Calls `visit` with all matching rows, their steps and weights.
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
        fine_buckets: Vec::new(),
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
            batch.weights.clear();
            batch
                .weights
                .extend(batch.rows.iter().map(|row| weights.get(*row)));
        }
        visit(&mut batch)?;
    }
    Ok(())
}

impl MatchedRowBatch {
    /// The rows of set bits.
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
