//! Rejects new spans while the sampler cannot keep up, so that its backlog stays limited.
//!
//! The limit is the amount that the sampler has recently copied, so it follows the speed of the
//! machine and the bucket. Tenants share it by max-min fairness: only those with the largest
//! backlogs are rejected.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use takt_journal::{AppendError, Appender, NewRecord, Offset, OpenedLog};
use takt_model::{TenantId, UnixNano};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Metrics;

/// No spans are rejected while the sampler completes its rounds within this time.
const MAX_ROUND_TIME: Duration = Duration::from_secs(10);
/// The backlog may be as large as the copies of this much time plus the decision wait. This keeps
/// an overloaded sampler below the lag at which results become partial.
const MAX_DELAY: Duration = Duration::from_secs(12);
/// The backlog that even a stalled sampler accepts.
const MIN_BACKLOG_BYTES: usize = 64 << 20;

/// Appends clients' requests to the journal of arrivals, and tracks each tenant's backlog.
#[derive(Debug)]
pub(super) struct Admission {
    appender: Arc<dyn Appender>,
    end: watch::Receiver<Offset>,
    state: Mutex<AdmissionState>,
    metrics: Metrics,
}

#[derive(Debug)]
struct AdmissionState {
    /// The accepted requests that the sampler has not copied yet, oldest first.
    requests: VecDeque<AcceptedRequest>,
    bytes_by_tenant: BTreeMap<TenantId, usize>,
    /// The times and sizes of the sampler's writes within the last `horizon`.
    copies: VecDeque<(Instant, usize)>,
    horizon: Duration,
    completed_until: Instant,
}

#[derive(Debug)]
struct AcceptedRequest {
    /// An offset after the request's record.
    before: Offset,
    tenant: TenantId,
    bytes: usize,
}

impl Admission {
    pub(super) fn new(arrivals: &OpenedLog, decision_wait: Duration, metrics: Metrics) -> Self {
        Self {
            appender: Arc::clone(&arrivals.appender),
            end: arrivals.log.watch_end(),
            state: Mutex::new(AdmissionState::new(decision_wait)),
            metrics,
        }
    }

    pub(super) fn accepts(&self, tenant: &TenantId) -> bool {
        self.state.lock().accepts(tenant)
    }

    pub(super) fn record_copied(&self, before: Offset) {
        let bytes = self.state.lock().remove_requests(before);
        self.metrics.shrink_backlog(bytes);
    }

    pub(super) fn record_completed_round(&self, read_until: Instant) {
        self.state.lock().completed_until = read_until;
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.record_copied(Offset(u64::MAX));
    }
}

impl AdmissionState {
    fn new(decision_wait: Duration) -> Self {
        Self {
            requests: VecDeque::new(),
            bytes_by_tenant: BTreeMap::new(),
            copies: VecDeque::new(),
            horizon: decision_wait + MAX_DELAY,
            completed_until: Instant::now(),
        }
    }

    fn accepts(&mut self, tenant: &TenantId) -> bool {
        if self.completed_until.elapsed() <= MAX_ROUND_TIME {
            return true;
        }
        self.forget_old_copies();
        let copied: usize = self.copies.iter().map(|(_, bytes)| bytes).sum();

        // A tenant is within its share if the backlog would fit with no tenant above this one.
        let own = self.bytes_by_tenant.get(tenant).copied().unwrap_or(0);
        let capped = self.bytes_by_tenant.values().map(|bytes| own.min(*bytes));
        capped.sum::<usize>() < copied.max(MIN_BACKLOG_BYTES)
    }

    fn add_request(&mut self, request: AcceptedRequest) {
        let tenant = request.tenant.clone();
        *self.bytes_by_tenant.entry(tenant).or_default() += request.bytes;
        self.requests.push_back(request);
    }

    /// Removes the requests whose records are before `offset`, and returns their size.
    fn remove_requests(&mut self, offset: Offset) -> usize {
        let mut removed = 0;
        while let Some(request) = self.requests.pop_front_if(|it| it.before <= offset) {
            removed += request.bytes;
            if let Some(bytes) = self.bytes_by_tenant.get_mut(&request.tenant) {
                *bytes -= request.bytes;
                if *bytes == 0 {
                    self.bytes_by_tenant.remove(&request.tenant);
                }
            }
        }
        if removed > 0 {
            self.forget_old_copies();
            self.copies.push_back((Instant::now(), removed));
        }
        removed
    }

    fn forget_old_copies(&mut self) {
        let horizon = self.horizon;
        let old = self
            .copies
            .partition_point(|(at, _)| at.elapsed() > horizon);
        self.copies.drain(..old);
    }
}

#[async_trait]
impl Appender for Admission {
    async fn append(
        &self,
        tenant: &TenantId,
        received: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError> {
        let bytes = body.len();
        self.appender.append(tenant, received, body).await?;

        let request = AcceptedRequest {
            before: *self.end.borrow(),
            tenant: tenant.clone(),
            bytes,
        };
        self.metrics.grow_backlog(bytes);
        self.state.lock().add_request(request);
        Ok(())
    }

    /// Appends records that do not come from a client, so they count for no backlog.
    async fn append_all(&self, records: Vec<NewRecord>) -> Result<(), AppendError> {
        self.appender.append_all(records).await
    }

    fn max_record_bytes(&self) -> usize {
        self.appender.max_record_bytes()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const WAIT: Duration = Duration::from_secs(10);
    const SECOND: Duration = Duration::from_secs(1);

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    fn add(state: &mut AdmissionState, name: &str, before: u64, mebibytes: usize) {
        state.add_request(AcceptedRequest {
            before: Offset(before),
            tenant: tenant(name),
            bytes: mebibytes << 20,
        });
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_largest_backlogs_are_rejected() {
        let mut state = AdmissionState::new(WAIT);
        for small in 0..20 {
            add(&mut state, &format!("small-{small}"), 1, 1);
        }
        add(&mut state, "medium", 2, 15);
        add(&mut state, "large", 3, 100);
        assert!(state.accepts(&tenant("large")), "the sampler is on time");

        advance(MAX_ROUND_TIME + SECOND).await;
        let accepted = ["new", "small-0", "medium", "large"].map(|it| state.accepts(&tenant(it)));
        assert_eq!(accepted, [true, true, true, false]);

        assert_eq!(state.remove_requests(Offset(3)), 135 << 20);
        assert!(state.accepts(&tenant("large")));
        assert!(state.bytes_by_tenant.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_limit_follows_the_recent_copies() {
        let mut state = AdmissionState::new(WAIT);
        add(&mut state, "shop", 1, 300);
        add(&mut state, "shop", 2, 200);
        advance(MAX_ROUND_TIME + SECOND).await;
        state.remove_requests(Offset(1));
        assert!(state.accepts(&tenant("shop")));

        advance(WAIT + MAX_DELAY + SECOND).await;
        assert!(!state.accepts(&tenant("shop")));
    }
}
