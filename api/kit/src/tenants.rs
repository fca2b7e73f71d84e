//! Limits the cardinality of the tenant label in metrics.
//!
//! Clients choose tenant IDs, so the label could grow without limit. After [`MAX_TENANTS`] tenants, the rest are
//! counted together as [`OTHER`]. A tenant never loses its label value, so no counter resets.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use takt_model::TenantId;

/// Maximum number of tenants that get their own label value.
pub const MAX_TENANTS: usize = 4096;
/// Label value for all further tenants. It is not a valid tenant ID.
pub const OTHER: &str = "<other>";

/// Caches the metrics `M` of up to [`MAX_TENANTS`] tenants. Clones share the cache.
#[derive(Debug, Clone)]
pub struct PerTenantMetrics<M>(Arc<RwLock<HashMap<TenantId, M>>>);

impl<M> Default for PerTenantMetrics<M> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<M: Clone> PerTenantMetrics<M> {
    /// Returns the cached metrics of `tenant`, if it has any.
    #[must_use]
    pub fn get(&self, tenant: &TenantId) -> Option<M> {
        self.0.read().get(tenant).cloned()
    }

    /// Returns the cached metrics of `tenant`, or else calls `make` with the value for the tenant label. That value is
    /// the tenant's ID, or [`OTHER`] if the cache is full.
    pub fn get_or_create_for_tenant(&self, tenant: &TenantId, make: impl FnOnce(&str) -> M) -> M {
        if let Some(known) = self.0.read().get(tenant) {
            return known.clone();
        }
        let mut known = self.0.write();
        if known.len() >= MAX_TENANTS && !known.contains_key(tenant) {
            return make(OTHER);
        }
        known
            .entry(tenant.clone())
            .or_insert_with(|| make(tenant.as_str()))
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_beyond_the_bound_share_one_name() {
        let names = PerTenantMetrics::default();
        for number in 0..MAX_TENANTS {
            let tenant = TenantId::new(&format!("t{number}")).unwrap();
            assert_eq!(
                names.get_or_create_for_tenant(&tenant, str::to_owned),
                tenant.as_str()
            );
        }
        let late = TenantId::new("late").unwrap();
        assert_eq!(names.get_or_create_for_tenant(&late, str::to_owned), OTHER);
        let early = TenantId::new("t0").unwrap();
        assert_eq!(names.get_or_create_for_tenant(&early, str::to_owned), "t0");
    }
}
