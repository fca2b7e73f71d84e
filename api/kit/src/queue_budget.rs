//! The size limit of a write queue, which tenants share fairly.

use std::collections::BTreeMap;

use takt_model::TenantId;

use crate::fair_budget::{FairBudget, FairBudgetError, FairReservation};

/// Limits the bytes that wait to be written, for example to a disk, a bucket or Kafka.
///
/// One tenant can fill the limit. Tenants within their fair share may then exceed it by a quarter,
/// so their writes are still accepted.
#[derive(Debug)]
pub struct QueueBudget {
    budget: FairBudget,
    /// The size at which a larger write is counted. Under steady traffic a queue is never empty, so
    /// the largest requests would otherwise never fit.
    max_write_bytes: usize,
}

/// The bytes of one write in a [`QueueBudget`]. Dropping it releases them.
#[derive(Debug)]
pub struct QueueReservation {
    _by_tenant: Vec<FairReservation>,
}

impl QueueBudget {
    #[must_use]
    pub fn new(limit: usize) -> Self {
        let limit = limit.max(1);
        let reserve = limit / 4;
        Self {
            budget: FairBudget::new(limit.saturating_add(reserve), reserve),
            max_write_bytes: limit - limit / 3,
        }
    }

    #[must_use]
    pub fn used(&self) -> usize {
        self.budget.used()
    }

    /// Reserves space for a write, given the tenant and the size of each of its records.
    ///
    /// A write for several tenants, such as a sampler's, may always use the extra quarter.
    /// Otherwise its largest tenant would hold up the others.
    ///
    /// # Errors
    /// Fails, and reserves nothing, if the write does not fit.
    pub fn reserve<'a>(
        &self,
        records: impl IntoIterator<Item = (&'a TenantId, usize)>,
    ) -> Result<QueueReservation, FairBudgetError> {
        self.reserve_part(records, 1)
    }

    /// Like [`Self::reserve`], for one of the `parts` of a write that are completed separately.
    ///
    /// # Errors
    /// Fails, and reserves nothing, if the part does not fit.
    pub fn reserve_part<'a>(
        &self,
        records: impl IntoIterator<Item = (&'a TenantId, usize)>,
        parts: usize,
    ) -> Result<QueueReservation, FairBudgetError> {
        let max_bytes = self.max_write_bytes.div_ceil(parts);
        let mut sizes = BTreeMap::<&TenantId, usize>::new();
        for (tenant, bytes) in records {
            *sizes.entry(tenant).or_default() += bytes;
        }
        let total: usize = sizes.values().sum();
        let is_shared = sizes.len() > 1;

        let mut reservations = Vec::with_capacity(sizes.len());
        for (tenant, mut bytes) in sizes {
            if total > max_bytes {
                bytes = bytes.saturating_mul(max_bytes) / total;
            }
            let handle = self.budget.register_active_tenant(tenant.clone(), None);
            let mut reservation = handle.new_reservation();
            match is_shared {
                true => reservation.grow_into_reserve(bytes)?,
                false => reservation.grow(bytes)?,
            }
            reservations.push(reservation);
        }
        Ok(QueueReservation {
            _by_tenant: reservations,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    /// Queues writes of `bytes` until one is rejected.
    fn fill(queue: &QueueBudget, name: &str, bytes: usize) -> Vec<QueueReservation> {
        let tenant = tenant(name);
        std::iter::from_fn(|| queue.reserve([(&tenant, bytes)]).ok()).collect()
    }

    #[test]
    fn a_tenant_that_fills_the_queue_gets_no_space_until_others_have_their_share() {
        let queue = QueueBudget::new(1200);
        let mut heavy = fill(&queue, "heavy", 100);
        assert_eq!(heavy.len(), 12);
        let light = fill(&queue, "light", 100);
        assert_eq!(light.len(), 3);

        heavy.truncate(10);
        assert_eq!(fill(&queue, "heavy", 100).len(), 0);
        assert_eq!(fill(&queue, "light", 100).len(), 2);
    }

    #[test]
    fn a_write_for_several_tenants_is_not_held_up_by_the_largest() {
        let queue = QueueBudget::new(1200);
        let _queued = fill(&queue, "heavy", 100);
        let (heavy, light) = (tenant("heavy"), tenant("light"));

        let too_large = queue.reserve([(&heavy, 200), (&light, 200)]);
        assert!(matches!(too_large, Err(FairBudgetError::Full(_))));
        assert_eq!(queue.used(), 1200);
        let _shared = queue.reserve([(&heavy, 200), (&light, 10)]).unwrap();
        assert_eq!(queue.used(), 1410);
    }

    #[test]
    fn one_write_of_any_size_fits_and_leaves_space_for_small_ones() {
        let queue = QueueBudget::new(1200);
        let _small = queue.reserve([(&tenant("light"), 400)]).unwrap();
        let large = fill(&queue, "heavy", 1 << 30);
        assert_eq!(large.len(), 1);
        assert_eq!(fill(&queue, "other", 100).len(), 3);
    }
}
