//! One life cycle for all data that Takt derives from a tenant's spans (ADR 153).
//!
//! A [`Holder`] keeps such data, and can expire, erase and purge it. Retention, redaction and tenant
//! deletion call the registry [`Holders`], and know no holder by name. The jobs change the spans
//! themselves, including quarantined ones, before they call it.
//!
//! - A *shared* holder keeps its data in the object store, so one process changes it for all.
//! - A *local* holder keeps its data in the memory or on the disk of each process ([`LocalHolders`]).
//! - A tenant's [`Generation`] counts its finished redactions. A process that has missed one erases
//!   all of the tenant's names and values before it writes, so Takt need not keep the erased value.
//!   Requests to other systems wait for that at the [`SendGate`].
//! - The [`inventory`] lists every object and file that Takt writes, with its owner.
//!
//! Start reading at [`Holder`], then [`Holders::erase`].

mod holders;
pub mod inventory;
mod local;
mod redaction;
mod retention;
mod send_gate;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::sync::Arc;

pub use async_trait::async_trait;
pub use takt_attribute_rules::ValueSubject;
use takt_model::TenantId;
pub use takt_query_log::Erasure;
pub use takt_store::generations::Generation;

pub use holders::{Holders, PeerHolders};
pub use local::{LocalHolders, LocalRequest};
pub use redaction::Redaction;
pub use retention::{Retention, Sweep};
pub use send_gate::SendGate;

/// The reason why a holder may still have data. It goes into the control log, so it must not quote
/// a span or a redaction's criteria.
pub type HolderError = Box<dyn std::error::Error + Send + Sync>;

/// A component that keeps data that is derived from spans.
///
/// Every method can be repeated, and can run concurrently with the others. The methods of a local
/// holder must not wait for [`LocalHolders::catch_up`], which calls them, or at the [`SendGate`].
#[async_trait]
pub trait Holder: Debug + Send + Sync {
    /// Removes the span names, messages and values that have outlived their tenant's retention.
    /// Counts, service names and attribute keys may stay.
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError>;

    /// Removes the data of a tenant that `erasure` selects.
    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError>;

    /// Removes all data of a deleted tenant.
    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError>;
}

/// The reason why data may remain. A retry is safe.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot clean up the {owner}: {reason}")]
    Holder {
        owner: &'static str,
        reason: HolderError,
    },
    #[error("cannot read or write the tenant's generation: {0}")]
    Generation(#[from] takt_store::Error),
    #[error("cannot save the generations that this process has applied: {0}")]
    File(#[from] std::io::Error),
    #[error("cannot apply the redaction's rules: {0}")]
    Rules(String),
    #[error("other processes may still have the data: {}", .0.join("; "))]
    Peers(Vec<String>),
    #[error("another redaction of the tenant has finished meanwhile")]
    Contended,
}

/// A holder with the name of its owner in the [`inventory`].
#[derive(Debug, Clone)]
struct Registered {
    owner: &'static str,
    holder: Arc<dyn Holder>,
}

impl Registered {
    fn new(owner: &inventory::Owner, holder: impl Holder + 'static) -> Self {
        Self {
            owner: owner.name,
            holder: Arc::new(holder),
        }
    }
}

/// A call of one method of [`Holder`].
#[derive(Clone, Copy)]
enum Operation<'a> {
    Expire(&'a Retention),
    Erase(&'a TenantId, &'a Arc<Erasure>),
    Purge(&'a TenantId),
}

impl Operation<'_> {
    /// Calls every holder, even if one fails. Returns the first failure.
    async fn apply_to(self, holders: &[Registered]) -> Result<(), Error> {
        let mut outcome = Ok(());
        for Registered { owner, holder } in holders {
            let result = match self {
                Self::Expire(retention) => holder.expire(retention).await,
                Self::Erase(tenant, erasure) => holder.erase(tenant, erasure).await,
                Self::Purge(tenant) => holder.purge(tenant).await,
            };
            let result = result.map_err(|reason| Error::Holder { owner, reason });
            outcome = outcome.and(result);
        }
        outcome
    }
}
