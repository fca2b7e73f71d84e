//! Memory accounting for queries, with limits per query, per tenant and for all queries together.

use std::sync::Arc;
use std::time::Duration;

use takt_kit::fair_budget::{FairBudget, FairBudgetError, FairReservation, TenantBudgetHandle};
use takt_kit::{BudgetExhausted, CredentialKey, MemoryBudget, MemoryReservation};
use takt_model::TenantId;
use tokio::time::Instant;

use crate::base::error::QueryError;

/// The memory budget of one query. Reservations also count toward its tenant's share and the global budget.
#[derive(Debug, Clone)]
pub(crate) struct QueryMemory {
    own: MemoryBudget,
    all: FairBudget,
    budget_handle: Arc<TenantBudgetHandle>,
}

/// A reservation in a query's memory, which is released on drop.
#[derive(Debug)]
pub struct MemoryLease {
    /// The reservation in the per-query budget. `None` if the lease is exempt from that limit.
    own: Option<MemoryReservation>,
    share: FairReservation,
    query: QueryMemory,
}

/// Maximum time for which a query waits for other queries to release memory.
const MAX_WAIT: Duration = Duration::from_secs(5);
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// Exponential backoff, with a deadline, between attempts to reserve memory.
pub(super) struct MemoryWait {
    deadline: Instant,
    pause: Duration,
}

impl MemoryWait {
    pub(super) fn begin() -> Self {
        Self {
            deadline: Instant::now() + MAX_WAIT,
            pause: FIRST_PAUSE,
        }
    }

    /// Sleeps until the next attempt. Returns `error` if the time is up, or if no other query could release memory.
    pub(super) async fn pause(
        &mut self,
        error: QueryError,
        memory: &QueryMemory,
    ) -> Result<(), QueryError> {
        // The first pause is unconditional, because another query may have released its memory just now. The queries of another
        // process are unknown here.
        let can_help = self.pause == FIRST_PAUSE
            || matches!(error, QueryError::Busy(_))
            || memory.all.used() > memory.own.used();
        if !error.is_memory_shortage() || !can_help || Instant::now() >= self.deadline {
            return Err(error);
        }
        tokio::time::sleep(self.pause).await;
        self.pause = MAX_PAUSE.min(2 * self.pause);
        Ok(())
    }
}

impl QueryMemory {
    /// Creates a budget of `own_bytes` for one query of `tenant`, within the global budget `all`.
    pub(crate) fn new(
        all: &FairBudget,
        tenant: TenantId,
        credential: Option<CredentialKey>,
        own_bytes: usize,
    ) -> Self {
        Self {
            own: MemoryBudget::new(own_bytes),
            all: all.clone(),
            budget_handle: all.register_active_tenant(tenant, credential),
        }
    }

    pub(crate) fn budget_handle(&self) -> &TenantBudgetHandle {
        &self.budget_handle
    }

    pub(crate) fn new_lease(&self) -> MemoryLease {
        MemoryLease {
            own: Some(self.own.reserve(0).expect("nothing always fits")),
            share: self.budget_handle.new_reservation(),
            query: self.clone(),
        }
    }

    /// Returns an empty lease that is exempt from the per-query limit, for spans that are hidden from the caller.
    pub(crate) fn lease_without_query_limit(&self) -> MemoryLease {
        MemoryLease {
            own: None,
            share: self.budget_handle.new_reservation(),
            query: self.clone(),
        }
    }
}

impl MemoryLease {
    pub(crate) fn bytes(&self) -> usize {
        self.share.bytes()
    }

    /// Like [`resize`](Self::resize), but waits briefly if other queries hold the memory.
    ///
    /// # Errors
    /// As [`resize`](Self::resize).
    pub async fn resize_waiting(&mut self, bytes: usize) -> Result<(), QueryError> {
        let mut wait = MemoryWait::begin();
        while let Err(error) = self.resize(bytes) {
            wait.pause(error, &self.query).await?;
        }
        Ok(())
    }

    /// Sets the size of the reservation to `bytes`.
    ///
    /// # Errors
    /// When the limit of the query, its tenant or all queries would be exceeded. The lease is then unchanged.
    pub fn resize(&mut self, bytes: usize) -> Result<(), QueryError> {
        let used = self.share.bytes();
        let Some(more) = bytes.checked_sub(used) else {
            if let Some(own) = &mut self.own {
                own.force_resize(bytes);
            }
            self.share.shrink(used - bytes);
            return Ok(());
        };
        let Some(own) = &mut self.own else {
            // The error contains no sizes, because they would reveal the amount of hidden data.
            return self.share.grow(more).map_err(|_| QueryError::OutOfMemory);
        };
        // Check the per-query limit first: unlike a shortage of shared memory, waiting cannot fix that error.
        if let Err(BudgetExhausted { limit, .. }) = own.grow(more) {
            return Err(QueryError::QueryTooLarge(limit));
        }
        let grown = self.share.grow(more).map_err(|error| match error {
            FairBudgetError::Full(exhausted) => QueryError::Memory(exhausted),
            FairBudgetError::OverShare { owner, used, share } => QueryError::OverFairShare {
                whose: owner,
                held: used,
                share,
            },
        });
        grown.inspect_err(|_| own.force_resize(used))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory(all: &FairBudget) -> QueryMemory {
        QueryMemory::new(all, TenantId::for_single_tenant_mode(), None, 60)
    }

    #[test]
    fn a_query_is_bounded_by_itself_and_by_all() {
        let all = FairBudget::new(100, 0);
        let (one, other) = (memory(&all), memory(&all));
        let (mut first, mut second) = (one.new_lease(), one.new_lease());
        first.resize(40).unwrap();
        assert!(matches!(
            second.resize(21),
            Err(QueryError::QueryTooLarge(60))
        ));
        assert_eq!(all.used(), 40, "what did not fit is not held");
        second.resize(20).unwrap();
        let mut third = other.new_lease();
        assert!(matches!(third.resize(41), Err(QueryError::Memory(_))));
        first.resize(10).unwrap();
        third.resize(41).unwrap();
        drop((first, second, third));
        assert_eq!(all.used(), 0);
    }

    #[test]
    fn what_a_caller_must_not_know_of_is_not_held_against_the_query() {
        let all = FairBudget::new(100, 0);
        let one = memory(&all);
        let (mut own, mut aside) = (one.new_lease(), one.lease_without_query_limit());
        aside.resize(80).unwrap();
        own.resize(20).unwrap();
        let refused = aside.resize(81).unwrap_err();
        assert!(matches!(refused, QueryError::OutOfMemory));
        assert!(!refused.to_string().contains(char::is_numeric));
        aside.resize(0).unwrap();
        own.resize(60).unwrap();
    }
}
