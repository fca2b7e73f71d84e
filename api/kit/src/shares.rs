//! A memory limit that tenants share fairly.
//!
//! The fair share is the limit divided by the number of active tenants plus one, which leaves a share for the next
//! tenant. Within its share, a tenant can use any free memory. Beyond its share, it must leave a reserve free. So a
//! single tenant can use everything but the reserve, and under contention the memory that it releases goes to others.
//!
//! The same rule applies within a tenant to callers with different credentials.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_model::TenantId;

use crate::Exhausted;

/// `limit / KEPT_WITHIN` more bytes are reserved for credentials that use less than their fair share.
const KEPT_WITHIN: usize = 8;

/// An opaque key that is equal for all requests with the same credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Credential(pub u64);

/// A memory budget that is divided fairly among tenants. Clones share it.
#[derive(Debug, Clone)]
pub struct Shares(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    limit: usize,
    reserve: usize,
    held: Mutex<Held>,
}

#[derive(Debug, Default)]
struct Held {
    bytes: usize,
    /// The tenants that have work in progress or memory that is not yet released.
    tenants: BTreeMap<TenantId, Tenant>,
}

#[derive(Debug, Default)]
struct Tenant {
    all: Holding,
    credentials: BTreeMap<Credential, Holding>,
}

#[derive(Debug, Default)]
struct Holding {
    bytes: usize,
    seats: usize,
}

/// A guard that counts a tenant, and optionally a credential, as active until it is dropped.
#[derive(Debug)]
pub struct Seat {
    shares: Shares,
    tenant: TenantId,
    credential: Option<Credential>,
}

/// Bytes reserved for a tenant. Dropping the reservation releases them.
#[derive(Debug)]
pub struct Share {
    seat: Arc<Seat>,
    bytes: usize,
}

/// Whether a tenant or a credential has exceeded its fair share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whose {
    Tenant,
    Credentials,
}

/// The reason why a reservation cannot grow now. A later attempt may succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error(transparent)]
    Full(Exhausted),
    #[error(
        "{held} bytes are in use by {whose}, with a fair share of {share} bytes; no more memory is granted, because the remaining memory is reserved for others"
    )]
    OverShare {
        whose: Whose,
        held: usize,
        share: usize,
    },
}

impl fmt::Display for Whose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tenant => "this tenant",
            Self::Credentials => "these credentials",
        })
    }
}

impl Shares {
    /// Creates a budget of `limit` bytes. A tenant that exceeds its fair share must leave `reserve` bytes free.
    #[must_use]
    pub fn new(limit: usize, reserve: usize) -> Self {
        Self(Arc::new(Inner {
            limit,
            reserve,
            held: Mutex::default(),
        }))
    }

    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    #[must_use]
    pub fn used(&self) -> usize {
        self.0.held.lock().bytes
    }

    /// Registers work of `tenant` as in progress. `credential` identifies the caller, if it had to authenticate.
    #[must_use]
    pub fn enter(&self, tenant: TenantId, credential: Option<Credential>) -> Arc<Seat> {
        let mut held = self.0.held.lock();
        let holder = held.tenants.entry(tenant.clone()).or_default();
        holder.all.seats += 1;
        if let Some(credential) = credential {
            holder.credentials.entry(credential).or_default().seats += 1;
        }
        drop(held);
        Arc::new(Seat {
            shares: self.clone(),
            tenant,
            credential,
        })
    }
}

impl Seat {
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        &self.tenant
    }

    #[must_use]
    pub fn credential(&self) -> Option<Credential> {
        self.credential
    }

    /// Creates an empty reservation.
    #[must_use]
    pub fn share(self: &Arc<Self>) -> Share {
        Share {
            seat: Arc::clone(self),
            bytes: 0,
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut held = self.shares.0.held.lock();
        let Some(tenant) = held.tenants.get_mut(&self.tenant) else {
            return;
        };
        tenant.all.seats -= 1;
        if let Some(credential) = self.credential
            && let Some(own) = tenant.credentials.get_mut(&credential)
        {
            own.seats -= 1;
            if own.seats == 0 {
                tenant.credentials.remove(&credential);
            }
        }
        if tenant.all.seats == 0 {
            held.tenants.remove(&self.tenant);
        }
    }
}

impl Share {
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `more` bytes to the reservation.
    ///
    /// # Errors
    /// Fails if the credential, the tenant or all tenants together would use too much. The reservation is then
    /// unchanged.
    pub fn grow(&mut self, more: usize) -> Result<(), Refused> {
        let Inner {
            limit,
            reserve,
            held,
        } = &*self.seat.shares.0;
        let mut held = held.lock();
        let share = limit / (held.tenants.len() + 1);
        let (used, free) = (held.bytes, limit.saturating_sub(held.bytes));
        let Some(tenant) = held.tenants.get_mut(&self.seat.tenant) else {
            debug_assert!(false, "a seat stands for a tenant");
            return Ok(());
        };
        if more > free {
            return Err(Refused::Full(Exhausted {
                limit: *limit,
                used,
                asked: more,
            }));
        }
        let left = free.saturating_sub(*reserve);
        tenant.all.may_grow(more, share, left, Whose::Tenant)?;
        let part = share / (tenant.credentials.len() + 1);
        let credential = self.seat.credential;
        if let Some(own) = credential.and_then(|own| tenant.credentials.get_mut(&own)) {
            let left = left.saturating_sub(limit / KEPT_WITHIN);
            own.may_grow(more, part, left, Whose::Credentials)?;
            own.bytes += more;
        }
        tenant.all.bytes += more;
        held.bytes += more;
        self.bytes += more;
        Ok(())
    }

    /// Releases `less` bytes.
    pub fn shrink(&mut self, less: usize) {
        let mut held = self.seat.shares.0.held.lock();
        held.bytes -= less;
        if let Some(tenant) = held.tenants.get_mut(&self.seat.tenant) {
            tenant.all.bytes -= less;
            let credential = self.seat.credential;
            if let Some(own) = credential.and_then(|own| tenant.credentials.get_mut(&own)) {
                own.bytes -= less;
            }
        }
        self.bytes -= less;
    }
}

impl Holding {
    /// Checks that `more` bytes fit either within the fair `share` or in `left`, the free memory outside the reserve.
    fn may_grow(
        &self,
        more: usize,
        share: usize,
        left: usize,
        whose: Whose,
    ) -> Result<(), Refused> {
        let held = self.bytes;
        match held + more > share && more > left {
            true => Err(Refused::OverShare { whose, held, share }),
            false => Ok(()),
        }
    }
}

impl Drop for Share {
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
        let shares = Shares::new(100, 25);
        let greedy = shares.enter(tenant("a"), None);
        let (mut much, mut more) = (greedy.share(), greedy.share());
        much.grow(70).unwrap();
        let over = Refused::OverShare {
            whose: Whose::Tenant,
            held: 70,
            share: 50,
        };
        assert_eq!(more.grow(6), Err(over));
        more.grow(5).unwrap();

        let modest = shares.enter(tenant("b"), None);
        let mut little = modest.share();
        little.grow(25).unwrap();
        assert!(matches!(little.grow(1), Err(Refused::Full(_))));
        much.shrink(10);
        assert!(
            matches!(more.grow(1), Err(Refused::OverShare { .. })),
            "what was given back is for the other"
        );
        little.grow(8).unwrap();

        drop((little, modest));
        more.grow(10).unwrap();
        drop((much, more, greedy));
        assert_eq!(shares.used(), 0);
        assert!(shares.0.held.lock().tenants.is_empty(), "nobody is kept");
    }

    #[test]
    fn one_caller_of_a_tenant_leaves_some_to_the_others() {
        let shares = Shares::new(800, 0);
        let enter = |credential| shares.enter(tenant("a"), Some(Credential(credential)));
        let greedy = enter(1);
        let (mut much, mut more) = (greedy.share(), greedy.share());
        much.grow(700).unwrap();
        let over = Refused::OverShare {
            whose: Whose::Credentials,
            held: 700,
            share: 200,
        };
        assert_eq!(more.grow(1), Err(over));

        let modest = enter(2);
        let mut little = modest.share();
        little.grow(100).unwrap();
        much.shrink(30);
        assert!(
            more.grow(1).is_err(),
            "what was given back is for the other"
        );
        little.grow(30).unwrap();
        drop((much, more, greedy, little, modest));
        assert!(shares.0.held.lock().tenants.is_empty(), "nobody is kept");
    }
}
