//! The recorded samples that wait for delivery, by tenant.
//!
//! Remote write needs the samples of a series in order, so a tenant's requests are sent in order.
//! Tenants take turns, and a tenant whose request waits for a retry delays no other.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use takt_kit::Backoff;
use takt_model::TenantId;
use tokio::time::Instant;

use super::{BACKOFF, REQUEST_ITEMS_MAX, in_turn_order};
use crate::record::RecordedSample;

#[derive(Debug)]
pub(super) struct SampleBacklog {
    capacity: usize,
    /// The number of samples, including those of a request in flight.
    len: usize,
    tenants: BTreeMap<TenantId, TenantSamples>,
    last_served: Option<TenantId>,
}

#[derive(Debug, Default)]
struct TenantSamples {
    /// The number of samples in `requests`.
    len: usize,
    requests: VecDeque<SampleRequest>,
}

/// The samples of one request, and the state of its retries.
#[derive(Debug)]
pub(super) struct SampleRequest {
    pub(super) tenant: TenantId,
    pub(super) samples: Vec<RecordedSample>,
    /// The earliest time of the next attempt.
    pub(super) due: Instant,
    pub(super) first_attempt: Option<Instant>,
    pub(super) backoff: Backoff,
}

/// Samples that were dropped because the backlog was full.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DroppedSamples {
    pub(super) tenant: TenantId,
    pub(super) count: usize,
}

impl SampleBacklog {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            len: 0,
            tenants: BTreeMap::new(),
            last_served: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Queues all of `samples`, or none of them. If they do not fit, it drops either them or the
    /// newest samples of a tenant that would still have more.
    pub(super) fn push(
        &mut self,
        tenant: &TenantId,
        samples: &[RecordedSample],
    ) -> Option<DroppedSamples> {
        let excess = (self.len + samples.len()).saturating_sub(self.capacity);
        let mut dropped = None;
        if excess > 0 {
            let own_len = self.tenants.get(tenant).map_or(0, |own| own.len);
            dropped = self.drop_from_tenant_above(own_len + samples.len(), excess);
            if dropped.is_none() {
                return Some(DroppedSamples {
                    tenant: tenant.clone(),
                    count: samples.len(),
                });
            }
        }

        for part in samples.chunks(REQUEST_ITEMS_MAX) {
            let queue = self.tenants.entry(tenant.clone()).or_default();
            queue.len += part.len();
            queue.requests.push_back(SampleRequest {
                tenant: tenant.clone(),
                samples: part.to_vec(),
                due: Instant::now(),
                first_attempt: None,
                backoff: BACKOFF,
            });
        }
        self.len += samples.len();
        dropped
    }

    /// Drops at least `needed` samples of the largest tenant, if it has more than `threshold`.
    fn drop_from_tenant_above(
        &mut self,
        threshold: usize,
        needed: usize,
    ) -> Option<DroppedSamples> {
        let largest = self.tenants.iter_mut().max_by_key(|(_, queue)| queue.len);
        let (tenant, queue) = largest.filter(|(_, queue)| queue.len > threshold)?;

        let mut count = 0;
        while count < needed
            && let Some(request) = queue.requests.pop_back()
        {
            count += request.samples.len();
        }
        queue.len -= count;
        self.len -= count;

        let tenant = tenant.clone();
        if queue.requests.is_empty() {
            self.tenants.remove(&tenant);
        }
        Some(DroppedSamples { tenant, count })
    }

    /// Returns the label values of a tenant's waiting samples.
    pub(super) fn label_values(&self, tenant: &TenantId) -> BTreeSet<String> {
        let requests = self
            .tenants
            .get(tenant)
            .into_iter()
            .flat_map(|it| &it.requests);
        let labels = requests
            .flat_map(|it| &it.samples)
            .flat_map(|it| it.labels.iter());
        labels.map(|(_, value)| value.to_owned()).collect()
    }

    /// Drops the waiting samples of a tenant for which `keep` is false.
    pub(super) fn retain(&mut self, tenant: &TenantId, keep: impl Fn(&RecordedSample) -> bool) {
        let Some(queue) = self.tenants.get_mut(tenant) else {
            return;
        };
        queue.requests.retain_mut(|request| {
            request.samples.retain(&keep);
            !request.samples.is_empty()
        });

        let remaining: usize = queue.requests.iter().map(|it| it.samples.len()).sum();
        self.len -= queue.len - remaining;
        queue.len = remaining;
        if remaining == 0 {
            self.tenants.remove(tenant);
        }
    }

    /// Returns the time of the next attempt, or `None` if no request waits.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let queues = self.tenants.values();
        queues.filter_map(TenantSamples::due).min()
    }

    /// Takes the next request that is due at `now`. It counts towards the capacity until the caller
    /// passes it to [`finish`](Self::finish) or [`retry`](Self::retry).
    pub(super) fn take_due(&mut self, now: Instant) -> Option<SampleRequest> {
        let (tenant, _) = in_turn_order(&self.tenants, self.last_served.as_ref())
            .find(|(_, queue)| queue.due().is_some_and(|due| due <= now))?;
        let tenant = tenant.clone();

        let queue = self.tenants.get_mut(&tenant)?;
        let request = queue.requests.pop_front()?;
        queue.len -= request.samples.len();
        if queue.requests.is_empty() {
            self.tenants.remove(&tenant);
        }
        self.last_served = Some(tenant);
        Some(request)
    }

    /// Frees the capacity of a request that was delivered or lost.
    pub(super) fn finish(&mut self, request: &SampleRequest) {
        self.len -= request.samples.len();
    }

    /// Puts a request back in front of its tenant's other requests.
    pub(super) fn retry(&mut self, request: SampleRequest) {
        let queue = self.tenants.entry(request.tenant.clone()).or_default();
        queue.len += request.samples.len();
        queue.requests.push_front(request);
    }
}

impl TenantSamples {
    fn due(&self) -> Option<Instant> {
        self.requests.front().map(|request| request.due)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use takt_model::UnixNano;

    use super::*;
    use crate::labels::Labels;

    /// Pushes `count` samples, and returns the tenant and the number of the dropped ones.
    fn push(backlog: &mut SampleBacklog, tenant: &str, count: usize) -> Option<String> {
        let sample = RecordedSample {
            labels: Labels::default(),
            at: UnixNano(1),
            value: 1.0,
        };
        let dropped = backlog.push(&TenantId::new(tenant).unwrap(), &vec![sample; count])?;
        Some(format!("{}{}", dropped.tenant, dropped.count))
    }

    /// Finishes the requests that are due, and returns the tenant and the size of each.
    fn finish_due(backlog: &mut SampleBacklog) -> Vec<String> {
        let mut finished = Vec::new();
        while let Some(request) = backlog.take_due(Instant::now()) {
            backlog.finish(&request);
            finished.push(format!("{}{}", request.tenant, request.samples.len()));
        }
        finished
    }

    #[tokio::test(start_paused = true)]
    async fn tenants_take_turns_with_each_request() {
        let mut backlog = SampleBacklog::new(2000);
        for (tenant, count) in [("a", 1001), ("b", 1), ("b", 2)] {
            assert_eq!(push(&mut backlog, tenant, count), None);
        }
        assert_eq!(finish_due(&mut backlog), ["a500", "b1", "a500", "b2", "a1"]);
        assert_eq!(backlog.len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_retry_delays_only_its_own_tenant() {
        let mut backlog = SampleBacklog::new(10);
        for (tenant, count) in [("a", 1), ("a", 2), ("b", 1), ("b", 2)] {
            assert_eq!(push(&mut backlog, tenant, count), None);
        }
        let mut failed = backlog.take_due(Instant::now()).unwrap();
        failed.due += Duration::from_secs(5);
        backlog.retry(failed);
        assert_eq!(finish_due(&mut backlog), ["b1", "b2"]);

        tokio::time::sleep_until(backlog.next_due().unwrap()).await;
        assert_eq!(finish_due(&mut backlog), ["a1", "a2"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_backlog_drops_samples_of_the_largest_tenant() {
        let mut backlog = SampleBacklog::new(10);
        for count in [4, 3, 2, 1] {
            assert_eq!(push(&mut backlog, "a", count), None);
        }
        assert_eq!(push(&mut backlog, "b", 3).unwrap(), "a3");
        assert_eq!(push(&mut backlog, "a", 1).unwrap(), "a1");
        assert_eq!(push(&mut backlog, "b", 4).unwrap(), "b4");
        assert_eq!(finish_due(&mut backlog), ["a4", "b3", "a3"]);
    }
}
