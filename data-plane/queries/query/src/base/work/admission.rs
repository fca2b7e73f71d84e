//! Admission control: the limit on the queries that a tenant runs at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_kit::CredentialKey;
use takt_kit::fair_budget::{FairBudget, FairBudgetError, FairReservation};
use takt_model::TenantId;

use crate::base::error::QueryError;
use crate::base::metrics::Metrics;

/// Limits the number of concurrent queries of each tenant, and shares the slots fairly among its callers.
#[derive(Debug, Clone)]
pub(crate) struct AdmissionControl {
    max_queries: usize,
    running: Arc<Mutex<BTreeMap<TenantId, FairBudget>>>,
    metrics: Metrics,
}

/// A permit for one running query, which is released on drop.
#[derive(Debug)]
pub(crate) struct QueryPermit {
    tenant: TenantId,
    slot: FairReservation,
    admission: AdmissionControl,
}

impl AdmissionControl {
    pub(crate) fn new(max_queries: usize, metrics: Metrics) -> Self {
        Self {
            max_queries,
            running: Arc::default(),
            metrics,
        }
    }

    pub(crate) fn try_admit(
        &self,
        tenant: &TenantId,
        credential: Option<CredentialKey>,
    ) -> Result<QueryPermit, QueryError> {
        let label = self.metrics.tenant_label(tenant);
        let mut under_way = self.running.lock();
        let slots = under_way.entry(tenant.clone());
        let slots = slots.or_insert_with(|| FairBudget::new(self.max_queries, 0));
        let mut slot = slots
            .register_active_tenant(tenant.clone(), credential)
            .new_reservation();
        if let Err(error) = slot.grow(1) {
            self.metrics.discarded.get_or_create(&label).inc();
            return Err(match error {
                FairBudgetError::Full(_) => QueryError::QueueFull,
                FairBudgetError::OverShare { used, .. } => QueryError::CallerQueueFull(used),
            });
        }
        self.metrics.queue_length.get_or_create(&label).inc();
        Ok(QueryPermit {
            tenant: tenant.clone(),
            slot,
            admission: self.clone(),
        })
    }
}

impl Drop for QueryPermit {
    fn drop(&mut self) {
        let label = self.admission.metrics.tenant_label(&self.tenant);
        self.admission
            .metrics
            .queue_length
            .get_or_create(&label)
            .dec();
        let mut under_way = self.admission.running.lock();
        self.slot.shrink(1);
        let slots = under_way.get(&self.tenant);
        if slots.is_some_and(|slots| slots.used() == 0) {
            under_way.remove(&self.tenant);
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn one_tenant_too_many_is_refused_and_others_are_not() {
        let admission = AdmissionControl::new(2, Metrics::register(&mut Registry::default()));
        let (a, b) = (TenantId::new("a").unwrap(), TenantId::new("b").unwrap());
        let enter = |tenant| admission.try_admit(tenant, None);
        let first = enter(&a).unwrap();
        let _second = enter(&a).unwrap();
        let full = enter(&a).unwrap_err();
        assert_eq!(
            (full.status().as_u16(), full.to_string()),
            (429, "job queue full".into())
        );
        assert!(enter(&b).is_ok());
        drop(first);
        assert!(enter(&a).is_ok());
        assert_eq!(admission.running.lock().len(), 1, "nobody is kept");
    }

    #[test]
    fn one_caller_leaves_places_to_the_others_of_the_tenant() {
        let admission = AdmissionControl::new(16, Metrics::register(&mut Registry::default()));
        let enter = |credential| {
            admission.try_admit(
                &TenantId::for_single_tenant_mode(),
                Some(CredentialKey(credential)),
            )
        };
        let _greedy: Vec<_> = (0..14).map(|_| enter(1).unwrap()).collect();
        let error = enter(1).unwrap_err();
        assert!(matches!(error, QueryError::CallerQueueFull(14)), "{error}");
        assert_eq!(error.status().as_u16(), 429);
        let status = error.to_grpc();
        let details = String::from_utf8_lossy(status.details());
        assert!(details.contains("RetryInfo"), "{details}");
        assert!(enter(2).is_ok());
    }
}
