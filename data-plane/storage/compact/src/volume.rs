//! Merges, expires and redacts the profiles that explain the tenants' volume (ADR 140).

use std::collections::BTreeSet;
use std::fmt::Debug;

use takt_attribute_rules::ValueSubject;
use takt_follower::TenantState;
use takt_model::{TenantId, UnixNano};
use takt_query_log::Erasure;
use takt_volume::{NameKind, ProfileError, ProfileStore};

use crate::CompactorContext;

/// A span name that fewer spans have could be about one person.
const COMMON_SPANS: f64 = 1000.0;

/// Makes the processes of an installation save their samples of a tenant's volume.
#[tonic::async_trait]
pub trait VolumeSaver: Debug + Send + Sync {
    /// Returns whether every process has saved them.
    async fn save_everywhere(&self, tenant: &TenantId) -> bool;
}

impl CompactorContext {
    /// Removes the names that contain redacted data from a tenant's profiles. If the redaction
    /// `deletes_traces`, also removes the span names that only those traces may have had.
    pub(crate) async fn erase_volume_names(
        &self,
        tenant: &TenantId,
        erasure: &Erasure,
        deletes_traces: bool,
    ) -> Result<(), String> {
        if let Some(saver) = &self.volume
            && !saver.save_everywhere(tenant).await
        {
            return Err("a process has not saved its samples of the tenant's volume".to_owned());
        }

        let profiles = ProfileStore::new(self.catalogue.store());
        let uncommon = match deletes_traces {
            true => profiles.uncommon_span_names(tenant, COMMON_SPANS).await,
            false => Ok(BTreeSet::new()),
        };
        let uncommon = uncommon.map_err(|error| error.to_string())?;

        let is_erased = |kind, name: &str| {
            let subject = match kind {
                NameKind::Service => ValueSubject::Attribute("service.name"),
                NameKind::Version => ValueSubject::Attribute("service.version"),
                NameKind::Span => ValueSubject::Field("span:name"),
                NameKind::Key => ValueSubject::Text,
            };
            (kind == NameKind::Span && uncommon.contains(name))
                || erasure.affects_name(subject, name)
        };
        let erased = profiles.erase_names(tenant, is_erased).await;
        erased.map_err(|error| error.to_string())
    }

    /// Compacts the profiles of this process's tenants. A failure is logged, and retried in the next cycle.
    pub(crate) async fn compact_volume_profiles(&self) {
        if let Err(error) = self.compact_all_profiles().await {
            tracing::warn!(%error, "cannot compact the volume profiles; retrying later");
        }
    }

    async fn compact_all_profiles(&self) -> Result<(), takt_store::Error> {
        let store = self.catalogue.store();
        let profiles = store.with_sub_prefix(takt_store::volume::DIRECTORY);
        let tenants = self.list_own_tenants(&profiles).await?;
        if tenants.is_empty() {
            return Ok(());
        }

        // Nothing expires while this process's clock differs from the store's.
        let now = self
            .now_unless_clock_skewed()
            .await?
            .unwrap_or(UnixNano::MIN);
        for tenant in tenants {
            if let Err(error) = self.compact_profiles(&tenant, now).await {
                tracing::warn!(%tenant, %error, "cannot compact a tenant's volume profiles; retrying later");
            }
        }
        Ok(())
    }

    async fn compact_profiles(&self, tenant: &TenantId, now: UnixNano) -> Result<(), ProfileError> {
        let store = self.catalogue.store();
        let state = self.view.load().tenants.get(tenant).map(|it| it.state);
        // A process can save a profile after its tenant was purged.
        if state == Some(TenantState::Deleted) {
            let profiles = store.with_sub_prefix(takt_store::volume::DIRECTORY);
            return Ok(profiles.delete_tenant(tenant).await?);
        }
        ProfileStore::new(store).compact(tenant, now).await
    }
}
