//! Cancellation and memory limits for an evaluation, and loops that check for cancellation.

use std::cell::Cell;
use std::ops::Range;

use takt_model::TimeRange;

use crate::bitmap::Bitmap;

/// The traces that an evaluation covers, and the callbacks that can abort it.
#[derive(Clone, Copy, derive_more::Debug)]
#[debug("EvalContext {{ window: {window:?}, skip: {skip:?}, .. }}")]
pub struct EvalContext<'a> {
    /// Time range that a trace must overlap to be evaluated.
    pub window: TimeRange,
    /// Ordinals of the traces to exclude from the evaluation.
    pub skip: Option<&'a Bitmap>,
    /// Called periodically. Returning `false` stops the evaluation with [`EvalAborted::Cancelled`].
    pub keep_going: &'a dyn Fn() -> bool,
    /// Called when the evaluation reserves memory that grows with the data, with the total bytes
    /// that it would then use. Returning `false` stops it with [`EvalAborted::OverBudget`].
    pub try_reserve: &'a dyn Fn(usize) -> bool,
}

/// The reason why an evaluation stopped early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EvalAborted {
    #[error("query evaluation was cancelled before it finished")]
    Cancelled,
    #[error("query evaluation exceeded its memory limit")]
    OverBudget,
}

impl<'a> EvalContext<'a> {
    /// Creates a context that covers every trace that overlaps `window`, without a memory limit.
    #[must_use]
    pub fn new(window: TimeRange, keep_going: &'a dyn Fn() -> bool) -> Self {
        Self {
            window,
            skip: None,
            keep_going,
            try_reserve: &|_| true,
        }
    }
}

/// Calls the cancellation and memory callbacks of an `EvalContext`. It counts iterations and
/// reserved bytes, so that its callers do not have to.
pub(crate) struct ResourceGuard<'a> {
    keep_going: &'a dyn Fn() -> bool,
    try_reserve: &'a dyn Fn(usize) -> bool,
    reserved: Cell<usize>,
    scratch: Cell<usize>,
}

impl<'a> ResourceGuard<'a> {
    /// Number of loop iterations between two cancellation checks.
    const CHECK_INTERVAL: usize = 1 << 16;

    pub(crate) fn new(scope: &EvalContext<'a>) -> Self {
        Self {
            keep_going: scope.keep_going,
            try_reserve: scope.try_reserve,
            reserved: Cell::new(0),
            scratch: Cell::new(0),
        }
    }

    pub(crate) fn check_cancelled(&self) -> Result<(), EvalAborted> {
        if (self.keep_going)() {
            Ok(())
        } else {
            Err(EvalAborted::Cancelled)
        }
    }

    /// Reserves `bytes` more until the end of the evaluation. Call it before allocating.
    pub(crate) fn reserve_bytes(&self, bytes: usize) -> Result<(), EvalAborted> {
        let reserved = self.reserved.get().saturating_add(bytes);
        self.request_memory(reserved, self.scratch.get())?;
        self.reserved.set(reserved);
        Ok(())
    }

    /// Reserves `bytes` of temporary memory, in addition to the memory reserved until the end of
    /// the evaluation. Each call replaces the previous temporary reservation.
    pub(crate) fn reserve_scratch(&self, bytes: usize) -> Result<(), EvalAborted> {
        self.request_memory(self.reserved.get(), bytes)?;
        self.scratch.set(bytes);
        Ok(())
    }

    fn request_memory(&self, reserved: usize, for_now: usize) -> Result<(), EvalAborted> {
        if (self.try_reserve)(reserved.saturating_add(for_now)) {
            Ok(())
        } else {
            Err(EvalAborted::OverBudget)
        }
    }

    /// Reserves memory for `len` values of `T` until the end of the evaluation.
    pub(crate) fn reserve_items<T>(&self, len: usize) -> Result<(), EvalAborted> {
        self.reserve_bytes(len.saturating_mul(size_of::<T>()))
    }

    pub(crate) fn for_each<T>(
        &self,
        items: impl Iterator<Item = T>,
        mut visit: impl FnMut(T),
    ) -> Result<(), EvalAborted> {
        self.try_for_each(items, |item| {
            visit(item);
            Ok(())
        })
    }

    pub(crate) fn try_for_each<T>(
        &self,
        mut items: impl Iterator<Item = T>,
        mut visit: impl FnMut(T) -> Result<(), EvalAborted>,
    ) -> Result<(), EvalAborted> {
        let mut left = 0;
        // A bitmap's iterator is a nested loop. `try_for_each` preserves that; a `for` loop does
        // not.
        items.try_for_each(|item| {
            if left == 0 {
                self.check_cancelled()?;
                left = Self::CHECK_INTERVAL;
            }
            left -= 1;
            visit(item)
        })
    }

    /// Calls `visit` with chunks of `0..len`, and checks for cancellation before each chunk, so
    /// that the inner loop needs no check.
    pub(crate) fn for_each_chunk(
        &self,
        len: usize,
        mut visit: impl FnMut(Range<usize>),
    ) -> Result<(), EvalAborted> {
        for start in (0..len).step_by(Self::CHECK_INTERVAL) {
            self.check_cancelled()?;
            visit(start..len.min(start + Self::CHECK_INTERVAL));
        }
        Ok(())
    }

    /// Calls `visit` with runs of consecutive rows, so that it can loop over slices.
    pub(crate) fn for_each_range(
        &self,
        rows: &Bitmap,
        mut visit: impl FnMut(Range<usize>),
    ) -> Result<(), EvalAborted> {
        self.for_each_chunk(rows.len(), |chunk| {
            for run in rows.runs_of_ones(chunk) {
                visit(run);
            }
        })
    }

    /// Returns the rows among `rows` for which `keep` returns true.
    pub(crate) fn filter(
        &self,
        rows: &Bitmap,
        keep: impl Fn(u32) -> bool,
    ) -> Result<Bitmap, EvalAborted> {
        let mut kept = Bitmap::zeros(rows.len());
        self.for_each_chunk(rows.len(), |chunk| {
            kept.insert_matching_rows(rows, chunk, &keep)
        })?;
        Ok(kept)
    }

    /// Returns those of `rows` whose value satisfies `predicate`. `values` has an entry for every
    /// row.
    pub(crate) fn filter_by_value<T: Copy>(
        &self,
        rows: &Bitmap,
        values: &[T],
        predicate: impl Fn(T) -> bool,
    ) -> Result<Bitmap, EvalAborted> {
        let mut kept = Bitmap::zeros(rows.len());
        self.for_each_chunk(rows.len(), |chunk| {
            kept.insert_rows_by_value(rows, chunk, values, &predicate);
        })?;
        Ok(kept)
    }
}
