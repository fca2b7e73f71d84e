//! A memory limit that tenants share fairly.
//!
//! The fair share is `limit / (active tenants + 1)`. The extra share is for the next tenant to become active. A tenant
//! within its share can use any free memory. A tenant beyond its share must leave a fixed reserve free. So a single
//! tenant can use everything but the reserve. Under contention, the memory that this tenant releases goes to others.
//!
//! The same rule applies within a tenant to callers with different credentials.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_model::TenantId;

use crate::BudgetExhausted;

/// Divides the memory limit to get the amount that a credential must leave free once it exceeds its fair share. That
/// amount is in addition to the reserve that a tenant must leave free.
const CREDENTIAL_RESERVE_DIVISOR: usize = 8;

/// An opaque key that is equal for all requests with the same credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CredentialKey(pub u64);

/// A memory budget that is divided fairly among tenants. Clones share it.
#[derive(Debug, Clone)]
pub struct FairBudget(Arc<FairBudgetState>);

#[derive(Debug)]
struct FairBudgetState {
    limit: usize,
    reserve: usize,
    usage: Mutex<BudgetUsage>,
}

#[derive(Debug, Default)]
struct BudgetUsage {
    bytes: usize,
    /// The tenants that have work in progress or memory that is not yet released.
    tenants: BTreeMap<TenantId, TenantMemory>,
}

#[derive(Debug, Default)]
struct TenantMemory {
    all: MemoryUse,
    credentials: BTreeMap<CredentialKey, MemoryUse>,
}

#[derive(Debug, Default)]
struct MemoryUse {
    bytes: usize,
    handles: usize,
}

/// A tenant's access to a [`FairBudget`], from which it creates reservations. While the handle exists, the tenant and
/// its credential count as active when fair shares are computed.
#[derive(Debug)]
pub struct TenantBudgetHandle {
    budget: FairBudget,
    tenant: TenantId,
    credential: Option<CredentialKey>,
}

/// Bytes reserved for a tenant. Dropping the reservation releases them.
#[derive(Debug)]
pub struct FairReservation {
    handle: Arc<TenantBudgetHandle>,
    bytes: usize,
}

/// Says whether a tenant, or one credential of a tenant, has exceeded its fair share of memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FairShareScope {
    Tenant,
    Credentials,
}

/// The reason why a reservation cannot grow now. A later attempt may succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FairBudgetError {
    #[error(transparent)]
    Full(BudgetExhausted),
    #[error(
        "{used} bytes are in use by {owner}, with a fair share of {share} bytes; no more memory is granted, because the remaining memory is reserved for others"
    )]
    OverShare {
        owner: FairShareScope,
        used: usize,
        share: usize,
    },
}

impl fmt::Display for FairShareScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tenant => "this tenant",
            Self::Credentials => "these credentials",
        })
    }
}

impl FairBudget {
    /// Creates a budget of `limit` bytes. A tenant that exceeds its fair share must leave `reserve` bytes free.
    #[must_use]
    pub fn new(limit: usize, reserve: usize) -> Self {
        Self(Arc::new(FairBudgetState {
            limit,
            reserve,
            usage: Mutex::default(),
        }))
    }

    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    #[must_use]
    pub fn used(&self) -> usize {
        self.0.usage.lock().bytes
    }

    /// Counts `tenant` as active until the returned handle is dropped. `credential` identifies the authenticated
    /// caller, if there is one.
    #[must_use]
    pub fn register_active_tenant(
        &self,
        tenant: TenantId,
        credential: Option<CredentialKey>,
    ) -> Arc<TenantBudgetHandle> {
        let mut held = self.0.usage.lock();
        let holder = held.tenants.entry(tenant.clone()).or_default();
        holder.all.handles += 1;
        if let Some(credential) = credential {
            holder.credentials.entry(credential).or_default().handles += 1;
        }
        drop(held);
        Arc::new(TenantBudgetHandle {
            budget: self.clone(),
            tenant,
            credential,
        })
    }
}

impl TenantBudgetHandle {
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        &self.tenant
    }

    #[must_use]
    pub fn credential(&self) -> Option<CredentialKey> {
        self.credential
    }

    /// Creates an empty reservation.
    #[must_use]
    pub fn new_reservation(self: &Arc<Self>) -> FairReservation {
        FairReservation {
            handle: Arc::clone(self),
            bytes: 0,
        }
    }
}

impl Drop for TenantBudgetHandle {
    fn drop(&mut self) {
        let mut held = self.budget.0.usage.lock();
        let Some(tenant) = held.tenants.get_mut(&self.tenant) else {
            return;
        };
        tenant.all.handles -= 1;
        if let Some(credential) = self.credential
            && let Some(own) = tenant.credentials.get_mut(&credential)
        {
            own.handles -= 1;
            if own.handles == 0 {
                tenant.credentials.remove(&credential);
            }
        }
        if tenant.all.handles == 0 {
            held.tenants.remove(&self.tenant);
        }
    }
}

impl FairReservation {
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `more` bytes to the reservation.
    ///
    /// # Errors
    /// Fails if the credential, the tenant or all tenants together would use too much. The reservation is then
    /// unchanged.
    pub fn grow(&mut self, more: usize) -> Result<(), FairBudgetError> {
        self.grow_with_reserve(more, self.handle.budget.0.reserve)
    }

    /// Like [`grow`](Self::grow), but may use the reserve even beyond the tenant's fair share.
    pub(crate) fn grow_into_reserve(&mut self, more: usize) -> Result<(), FairBudgetError> {
        self.grow_with_reserve(more, 0)
    }

    fn grow_with_reserve(&mut self, more: usize, reserve: usize) -> Result<(), FairBudgetError> {
        let FairBudgetState { limit, usage, .. } = &*self.handle.budget.0;
        let mut usage = usage.lock();
        let share = limit / (usage.tenants.len() + 1);
        let (used, free) = (usage.bytes, limit.saturating_sub(usage.bytes));
        let Some(tenant) = usage.tenants.get_mut(&self.handle.tenant) else {
            debug_assert!(false, "a seat stands for a tenant");
            return Ok(());
        };
        if more > free {
            return Err(FairBudgetError::Full(BudgetExhausted {
                limit: *limit,
                used,
                requested: more,
            }));
        }
        let left = free.saturating_sub(reserve);
        tenant
            .all
            .check_fair_share(more, share, left, FairShareScope::Tenant)?;
        let part = share / (tenant.credentials.len() + 1);
        let credential = self.handle.credential;
        if let Some(own) = credential.and_then(|own| tenant.credentials.get_mut(&own)) {
            let left = left.saturating_sub(limit / CREDENTIAL_RESERVE_DIVISOR);
            own.check_fair_share(more, part, left, FairShareScope::Credentials)?;
            own.bytes += more;
        }
        tenant.all.bytes += more;
        usage.bytes += more;
        self.bytes += more;
        Ok(())
    }

    /// Releases `less` bytes.
    pub fn shrink(&mut self, less: usize) {
        let mut held = self.handle.budget.0.usage.lock();
        held.bytes -= less;
        if let Some(tenant) = held.tenants.get_mut(&self.handle.tenant) {
            tenant.all.bytes -= less;
            let credential = self.handle.credential;
            if let Some(own) = credential.and_then(|own| tenant.credentials.get_mut(&own)) {
                own.bytes -= less;
            }
        }
        self.bytes -= less;
    }
}

impl MemoryUse {
    /// Checks that a tenant or credential may use `more` additional bytes.
    ///
    /// Fails if its new total would exceed its fair `share`, and `more` also exceeds `left`, the free memory outside
    /// the reserve. `owner` is used only in the error.
    fn check_fair_share(
        &self,
        more: usize,
        share: usize,
        left: usize,
        owner: FairShareScope,
    ) -> Result<(), FairBudgetError> {
        let used = self.bytes;
        match used + more > share && more > left {
            true => Err(FairBudgetError::OverShare { owner, used, share }),
            false => Ok(()),
        }
    }
}

impl Drop for FairReservation {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    #[test]
    fn a_tenant_that_holds_much_gets_no_more_while_another_asks() {
        let shares = FairBudget::new(100, 25);
        let greedy = shares.register_active_tenant(tenant("a"), None);
        let (mut much, mut more) = (greedy.new_reservation(), greedy.new_reservation());
        much.grow(70).unwrap();
        let over = FairBudgetError::OverShare {
            owner: FairShareScope::Tenant,
            used: 70,
            share: 50,
        };
        assert_eq!(more.grow(6), Err(over));
        more.grow(5).unwrap();

        let modest = shares.register_active_tenant(tenant("b"), None);
        let mut little = modest.new_reservation();
        little.grow(25).unwrap();
        assert!(matches!(little.grow(1), Err(FairBudgetError::Full(_))));
        much.shrink(10);
        assert!(
            matches!(more.grow(1), Err(FairBudgetError::OverShare { .. })),
            "what was given back is for the other"
        );
        little.grow(8).unwrap();

        drop((little, modest));
        more.grow(10).unwrap();
        drop((much, more, greedy));
        assert_eq!(shares.used(), 0);
        assert!(shares.0.usage.lock().tenants.is_empty(), "nobody is kept");
    }

    #[test]
    fn one_caller_of_a_tenant_leaves_some_to_the_others() {
        let shares = FairBudget::new(800, 0);
        let enter = |credential| {
            shares.register_active_tenant(tenant("a"), Some(CredentialKey(credential)))
        };
        let greedy = enter(1);
        let (mut much, mut more) = (greedy.new_reservation(), greedy.new_reservation());
        much.grow(700).unwrap();
        let over = FairBudgetError::OverShare {
            owner: FairShareScope::Credentials,
            used: 700,
            share: 200,
        };
        assert_eq!(more.grow(1), Err(over));

        let modest = enter(2);
        let mut little = modest.new_reservation();
        little.grow(100).unwrap();
        much.shrink(30);
        assert!(
            more.grow(1).is_err(),
            "what was given back is for the other"
        );
        little.grow(30).unwrap();
        drop((much, more, greedy, little, modest));
        assert!(shares.0.usage.lock().tenants.is_empty(), "nobody is kept");
    }
}
