//! A semaphore that serves waiting tenants round-robin, and likewise the callers within a tenant. However many jobs one
//! tenant queues, another tenant's next job waits for at most one of them.
//!
//! A job can take seconds, so a tenant that holds no permit may borrow one beyond the limit instead of waiting.
//! Borrowing at most doubles the number of permits.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use takt_model::TenantId;
use tokio::sync::oneshot;

use crate::CredentialKey;

/// Permits that tenants share fairly. Clones share them.
#[derive(Debug, Clone)]
pub struct FairSemaphore(Arc<Mutex<SemaphoreState>>);

#[derive(Debug)]
struct SemaphoreState {
    permits: usize,
    max_per_tenant: usize,
    /// Number of permits in use, including those that are borrowed beyond the limit.
    granted: usize,
    /// Number of permits that each tenant holds. Tenants without any have no entry.
    in_use: BTreeMap<TenantId, usize>,
    /// The queue of each waiting tenant. Empty queues are removed.
    waiting: BTreeMap<TenantId, TenantQueue>,
    /// The tenant that was served last, where the round-robin continues.
    last: Option<TenantId>,
}

type GrantCallback = Mutex<Option<Box<dyn FnOnce(FairPermit) + Send>>>;
/// A queued request for a permit. The request is withdrawn when its [`WaitGuard`] is dropped.
type Waiter = Weak<GrantCallback>;

/// Withdraws a queued request for a permit on drop.
#[must_use]
pub struct WaitGuard {
    _begin: Arc<GrantCallback>,
}

impl fmt::Debug for WaitGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WaitGuard").finish_non_exhaustive()
    }
}

/// The waiting requests of one tenant, grouped by caller. The caller at the front is served next.
#[derive(Debug, Default)]
struct TenantQueue(VecDeque<(Option<CredentialKey>, VecDeque<Waiter>)>);

/// A permit of the semaphore. On drop, it passes to the next waiter.
#[derive(Debug)]
pub struct FairPermit {
    semaphore: FairSemaphore,
    tenant: TenantId,
}

impl FairSemaphore {
    #[must_use]
    pub fn new(permits: usize) -> Self {
        Self::with_tenant_limit(permits, usize::MAX)
    }

    /// Creates a semaphore of whose permits one tenant holds at most `max_per_tenant`, even if others are free.
    #[must_use]
    pub fn with_tenant_limit(permits: usize, max_per_tenant: usize) -> Self {
        Self(Arc::new(Mutex::new(SemaphoreState {
            permits,
            max_per_tenant,
            granted: 0,
            in_use: BTreeMap::new(),
            waiting: BTreeMap::new(),
            last: None,
        })))
    }

    fn new_permit(&self, tenant: TenantId) -> FairPermit {
        FairPermit {
            semaphore: self.clone(),
            tenant,
        }
    }

    /// Waits for a permit. The caller must keep polling the future, because a granted permit stays in use even if it is not collected.
    pub async fn acquire(
        &self,
        tenant: &TenantId,
        credential: Option<CredentialKey>,
    ) -> FairPermit {
        let (grant, granted) = oneshot::channel();
        let _request =
            self.acquire_with_callback(tenant, credential, move |turn| drop(grant.send(turn)));
        granted
            .await
            .expect("a request is kept until it is granted")
    }

    /// Calls `begin` with a permit as soon as one is free: immediately, or on the thread that releases it.
    pub fn acquire_with_callback(
        &self,
        tenant: &TenantId,
        credential: Option<CredentialKey>,
        begin: impl FnOnce(FairPermit) + Send + 'static,
    ) -> Option<WaitGuard> {
        let mut state = self.0.lock();
        if state.may_acquire(tenant) {
            state.record_grant(tenant);
            drop(state);
            begin(self.new_permit(tenant.clone()));
            return None;
        }
        let begin: Arc<GrantCallback> = Arc::new(Mutex::new(Some(Box::new(begin))));
        let queue = state.waiting.entry(tenant.clone()).or_default();
        queue.push(credential, Arc::downgrade(&begin));
        Some(WaitGuard { _begin: begin })
    }

    /// Passes a permit of `tenant` to the next waiter, or frees it.
    fn release(&self, mut tenant: TenantId) {
        loop {
            let next = self.0.lock().release_to_next(&tenant);
            let Some((next, call)) = next else {
                return;
            };
            match call.upgrade().and_then(|begin| begin.lock().take()) {
                Some(begin) => return begin(self.new_permit(next)),
                None => tenant = next,
            }
        }
    }
}

impl SemaphoreState {
    /// Whether a permit is free and `tenant` is below its limit, or it holds none and can borrow one.
    fn may_acquire(&self, tenant: &TenantId) -> bool {
        match self.in_use.get(tenant) {
            Some(held) => self.granted < self.permits && *held < self.max_per_tenant,
            None => self.granted < 2 * self.permits,
        }
    }

    fn record_grant(&mut self, tenant: &TenantId) {
        self.granted += 1;
        *self.in_use.entry(tenant.clone()).or_default() += 1;
    }

    /// Releases a permit of `tenant`. Returns the tenant and waiter that receive it, if any.
    fn release_to_next(&mut self, tenant: &TenantId) -> Option<(TenantId, Waiter)> {
        self.granted -= 1;
        if let Some(taken) = self.in_use.get_mut(tenant) {
            *taken -= 1;
            if *taken == 0 {
                self.in_use.remove(tenant);
            }
        }
        let next = self.next_tenant()?;
        let queue = self.waiting.get_mut(&next)?;
        let call = queue.pop()?;
        if queue.0.is_empty() {
            self.waiting.remove(&next);
        }
        self.record_grant(&next);
        self.last = Some(next.clone());
        Some((next, call))
    }

    /// Returns the next waiting tenant, in round-robin order, that may acquire a permit.
    fn next_tenant(&self) -> Option<TenantId> {
        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.waiting.range::<TenantId, _>((after, Bound::Unbounded));
        let mut round = later.chain(&self.waiting).map(|(tenant, _)| tenant);
        round.find(|tenant| self.may_acquire(tenant)).cloned()
    }
}

impl TenantQueue {
    fn push(&mut self, credential: Option<CredentialKey>, call: Waiter) {
        match self.0.iter_mut().find(|(of, _)| *of == credential) {
            Some((_, calls)) => calls.push_back(call),
            None => self.0.push_back((credential, [call].into())),
        }
    }

    fn pop(&mut self) -> Option<Waiter> {
        let (credential, mut calls) = self.0.pop_front()?;
        let call = calls.pop_front();
        if !calls.is_empty() {
            self.0.push_back((credential, calls));
        }
        call
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        self.semaphore.release(self.tenant.clone());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::stream::{FuturesUnordered, StreamExt as _};

    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    #[tokio::test]
    async fn a_tenant_with_much_to_do_does_not_hold_up_another() {
        let turns = FairSemaphore::new(1);
        let first = turns.acquire(&tenant("a"), None).await;
        let lent = turns.acquire(&tenant("b"), None).now_or_never();
        let lent = lent.expect("who has none under way does not wait for others");
        let served = Arc::new(Mutex::new(Vec::new()));
        let wait = |(name, credential): (&'static str, u64)| {
            let (turns, served) = (turns.clone(), Arc::clone(&served));
            async move {
                let _turn = turns
                    .acquire(&tenant(name), Some(CredentialKey(credential)))
                    .await;
                served.lock().push((name, credential));
            }
            .boxed()
        };
        let (a, b, c) = (("a", 1), ("b", 1), ("c", 1));
        let mut waiting: FuturesUnordered<_> =
            [a, a, a, ("a", 2), b, c, b].map(wait).into_iter().collect();
        assert_eq!(futures::poll!(waiting.next()), std::task::Poll::Pending);
        drop(lent);
        drop(first);
        while waiting.next().await.is_some() {}
        assert_eq!(*served.lock(), [b, c, a, b, ("a", 2), a, a]);
    }

    #[tokio::test]
    async fn a_place_is_not_lost_when_who_waited_has_gone() {
        let turns = FairSemaphore::new(1);
        let first = turns.acquire(&tenant("a"), None).await;
        let waits = tenant("a");
        let mut gone = turns.acquire(&waits, None).boxed();
        assert!(futures::poll!(&mut gone).is_pending());
        drop(gone);
        drop(first);
        let other = tenant("b");
        let again = turns.acquire(&other, None).now_or_never();
        assert!(again.is_some());
    }
}
