//! Collects the samples of one process until they are saved.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_model::{TenantId, UnixNano};

use crate::profile::{Profile, TICKS_PER_DAY, tick_of};
use crate::sample::sample_request;
use crate::store::{ProfileError, ProfileStore, RETENTION};

/// The memory that the unsaved profiles of all tenants share, and the limits for one of them.
const TOTAL_BYTES: usize = 32 << 20;
const MIN_PROFILE_BYTES: usize = 1 << 10;
const MAX_PROFILE_BYTES: usize = 4 << 20;
/// Number of tenants above which only those that the control plane knows are added, because any
/// sender can make up tenant names.
const MAX_UNKNOWN_TENANTS: usize = 1000;

/// The samples that this process has not saved yet. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct VolumeRecorder(Arc<RecorderState>);

#[derive(Debug, Default)]
struct RecorderState {
    tenants: Mutex<BTreeMap<TenantId, Arc<Mutex<TenantSamples>>>>,
    /// Held during a save, so that a second one does not return before the samples are stored.
    saving: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct TenantSamples {
    /// The bytes that the tenant has sent since the last save.
    sent_bytes: u64,
    /// The profiles that receive new samples, by day since the Unix epoch.
    open: BTreeMap<u32, Profile>,
    /// The profiles that are being saved.
    closed: BTreeMap<u32, Arc<Profile>>,
}

impl VolumeRecorder {
    /// Samples an accepted request. `is_known` tells whether the control plane knows the tenant.
    pub fn record(&self, tenant: &TenantId, is_known: bool, now: UnixNano, request: &[u8]) {
        let Some((samples, tenant_count)) = self.find_or_add(tenant, is_known) else {
            return;
        };
        let mut samples = samples.lock();
        let length = request.len() as u64;
        samples.sent_bytes += length;

        let stride = stride_after(samples.sent_bytes);
        let count = usize::try_from(length.div_ceil(stride)).unwrap_or(1);
        let ticks = tick_of(now.minus(RETENTION).as_secs())..=tick_of(now.as_secs());
        let seed = now.0 ^ samples.sent_bytes.rotate_left(32);
        for sample in sample_request(request, count, seed, ticks) {
            let day = sample.origin.tick / TICKS_PER_DAY;
            let profile = samples.open.entry(day).or_insert_with(new_batch);
            profile.add(sample.origin, sample.bytes, sample.spans);
        }

        let share = TOTAL_BYTES / (tenant_count * samples.open.len().max(1));
        let max_bytes = share.clamp(MIN_PROFILE_BYTES, MAX_PROFILE_BYTES);
        for profile in samples.open.values_mut() {
            if profile.size_bytes() > max_bytes {
                profile.shrink_to(max_bytes / 2);
                profile.rows.shrink_to_fit();
            }
        }
    }

    /// Returns a tenant's samples, and the number of tenants that have any.
    fn find_or_add(
        &self,
        tenant: &TenantId,
        is_known: bool,
    ) -> Option<(Arc<Mutex<TenantSamples>>, usize)> {
        let mut tenants = self.0.tenants.lock();
        if !tenants.contains_key(tenant) && (is_known || tenants.len() < MAX_UNKNOWN_TENANTS) {
            tenants.insert(tenant.clone(), Arc::default());
        }
        Some((Arc::clone(tenants.get(tenant)?), tenants.len()))
    }

    /// Returns the profiles of a tenant that may not be in the store yet.
    #[must_use]
    pub fn unsaved(&self, tenant: &TenantId) -> Vec<Profile> {
        let Some(samples) = self.0.tenants.lock().get(tenant).cloned() else {
            return Vec::new();
        };
        let samples = samples.lock();
        let closed = samples.closed.values().map(Arc::as_ref);
        let profiles: Vec<Profile> = samples.open.values().chain(closed).cloned().collect();
        drop(samples);

        profiles.into_iter().map(ProfileStore::prepare).collect()
    }

    /// Saves all profiles at an interval, and once more when `tasks` stop. The samples of a tenant
    /// for which `is_deleted` is true are discarded.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn save_periodically(
        self,
        store: ProfileStore,
        interval: Duration,
        is_deleted: impl Fn(&TenantId) -> bool,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        loop {
            let is_last = tokio::select! {
                () = tasks.stopped() => true,
                () = tokio::time::sleep(interval) => false,
            };

            self.0.tenants.lock().retain(|id, _| !is_deleted(id));
            let tenants: Vec<TenantId> = self.0.tenants.lock().keys().cloned().collect();
            for tenant in tenants {
                if let Err(error) = self.save(&store, &tenant).await {
                    tracing::warn!(%tenant, %error, "cannot save the samples that explain the tenants' volume; they stay in memory");
                    break;
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Saves a tenant's profiles.
    ///
    /// # Errors
    /// Fails if the store cannot be written. The next call then saves the same samples.
    pub async fn save(&self, store: &ProfileStore, tenant: &TenantId) -> Result<(), ProfileError> {
        let _saving = self.0.saving.lock().await;
        let Some(samples) = self.0.tenants.lock().get(tenant).cloned() else {
            return Ok(());
        };

        // An earlier attempt may have stored a closed profile, so it must not change any more.
        save_closed(store, tenant, &samples).await?;
        samples.lock().close_profiles();
        save_closed(store, tenant, &samples).await?;

        let mut tenants = self.0.tenants.lock();
        let is_in_use = Arc::strong_count(&samples) > 2;
        if !is_in_use && samples.lock().open.is_empty() {
            tenants.remove(tenant);
        }
        Ok(())
    }
}

impl TenantSamples {
    fn close_profiles(&mut self) {
        self.sent_bytes = 0;
        for (day, profile) in std::mem::take(&mut self.open) {
            self.closed.insert(day, Arc::new(profile));
        }
    }
}

async fn save_closed(
    store: &ProfileStore,
    tenant: &TenantId,
    samples: &Mutex<TenantSamples>,
) -> Result<(), ProfileError> {
    let closed = samples.lock().closed.clone();
    for (day, profile) in closed {
        store.save(tenant, day, Profile::clone(&profile)).await?;
        samples.lock().closed.remove(&day);
    }
    Ok(())
}

/// Returns the distance between two sampled bytes, for a tenant that has sent `sent_bytes` since the
/// last save. A small tenant thus gets enough samples, and a large one pays little for them.
fn stride_after(sent_bytes: u64) -> u64 {
    let while_small = (sent_bytes / 4096).clamp(16, 1024);
    let once_large = (sent_bytes / 32_768).min(32_768);
    while_small.max(once_large)
}

fn new_batch() -> Profile {
    let mut profile = Profile::default();
    profile.batches.insert(takt_kit::ids::random_seed());
    profile
}
