//! A memory limit that several components share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A limit on the number of bytes that may be reserved at the same time. Clones share the budget.
#[derive(Debug, Clone)]
pub struct MemoryBudget(Arc<MemoryBudgetState>);

#[derive(Debug)]
struct MemoryBudgetState {
    limit: usize,
    used: AtomicUsize,
}

/// Bytes reserved from a [`MemoryBudget`]. Dropping the reservation releases them.
#[derive(Debug)]
pub struct MemoryReservation {
    budget: MemoryBudget,
    bytes: usize,
}

/// The error for a reservation that would exceed the memory budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("memory budget of {limit} bytes is exhausted: {used} in use, {requested} more requested")]
pub struct BudgetExhausted {
    pub limit: usize,
    pub used: usize,
    pub requested: usize,
}

impl MemoryBudget {
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        Self(Arc::new(MemoryBudgetState {
            limit: limit_bytes,
            used: AtomicUsize::new(0),
        }))
    }

    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    #[must_use]
    pub fn used(&self) -> usize {
        self.0.used.load(Ordering::Relaxed)
    }

    /// Reserves `bytes`.
    ///
    /// # Errors
    /// Fails, and reserves nothing, if fewer bytes are free.
    pub fn reserve(&self, bytes: usize) -> Result<MemoryReservation, BudgetExhausted> {
        let mut reservation = MemoryReservation {
            budget: self.clone(),
            bytes: 0,
        };
        reservation.grow(bytes)?;
        Ok(reservation)
    }
}

impl MemoryReservation {
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `more` bytes to the reservation.
    ///
    /// # Errors
    /// Fails if fewer bytes are free. The reservation is then unchanged.
    pub fn grow(&mut self, more: usize) -> Result<(), BudgetExhausted> {
        let inner = &self.budget.0;
        inner
            .used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
                used.checked_add(more).filter(|sum| *sum <= inner.limit)
            })
            .map_err(|used| BudgetExhausted {
                limit: inner.limit,
                used,
                requested: more,
            })?;
        self.bytes += more;
        Ok(())
    }

    /// Sets the reservation to `bytes`, even beyond the limit, to account for memory that is already allocated.
    /// This method does not enforce the limit, so a caller that uses it to grow must check [`MemoryBudget::used`] first.
    pub fn force_resize(&mut self, bytes: usize) {
        let used = &self.budget.0.used;
        if bytes >= self.bytes {
            used.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else {
            used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.budget.0.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_never_lends_more_than_it_has_and_gets_it_back() {
        let budget = MemoryBudget::new(100);
        let mut first = budget.reserve(60).unwrap();
        assert_eq!(
            budget.reserve(41).unwrap_err(),
            BudgetExhausted {
                limit: 100,
                used: 60,
                requested: 41
            }
        );
        first.grow(40).unwrap();
        assert!(first.grow(1).is_err());
        drop(first);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn accounting_for_what_is_held_anyway_may_pass_the_limit() {
        let budget = MemoryBudget::new(10);
        let mut held = budget.reserve(0).unwrap();
        held.force_resize(25);
        assert!(budget.reserve(1).is_err());
        held.force_resize(5);
        assert_eq!(budget.used(), 5);
    }
}
