//! Collects the samples of one process until they are saved.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::{Tasks, blocking};
use takt_lifecycle::{
    Erasure, Generation, Holder, HolderError, LocalHolders, Retention, async_trait,
};
use takt_model::{TenantId, UnixNano};
use takt_store::volume::ProfileKey;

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

/// The objects that one attempt has written for a tenant.
struct ProfileWrite {
    tenant: TenantId,
    /// The tenant's generation before the profiles were read.
    generation: Generation,
    keys: Vec<ProfileKey>,
    /// Whether the profiles are those of an earlier attempt, so that newer ones may still wait.
    is_repeated: bool,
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
        let Some(samples) = self.find(tenant) else {
            return Vec::new();
        };
        let samples = samples.lock();
        let closed = samples.closed.values().map(Arc::as_ref);
        let profiles: Vec<Profile> = samples.open.values().chain(closed).cloned().collect();
        drop(samples);

        profiles.into_iter().map(ProfileStore::prepare).collect()
    }

    /// Saves all profiles at an interval, and once more when `tasks` stop.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn save_periodically(
        self,
        store: ProfileStore,
        holders: LocalHolders,
        interval: Duration,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        loop {
            let is_last = tokio::select! {
                () = tasks.stopped() => true,
                () = tokio::time::sleep(interval) => false,
            };

            if let Err(error) = Box::pin(self.save_tenants(&store, &holders, None)).await {
                tracing::warn!(%error, "cannot save the samples that explain the tenants' volume; they stay in memory");
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Saves a tenant's profiles. This recorder must be one of `holders`.
    ///
    /// # Errors
    /// Fails if the store cannot be written. The next call then saves the same samples.
    pub async fn save(
        &self,
        store: &ProfileStore,
        holders: &LocalHolders,
        tenant: &TenantId,
    ) -> Result<(), ProfileError> {
        Box::pin(self.save_tenants(store, holders, Some(tenant))).await
    }

    /// Saves the profiles of `only` one tenant, or of all.
    async fn save_tenants(
        &self,
        store: &ProfileStore,
        holders: &LocalHolders,
        only: Option<&TenantId>,
    ) -> Result<(), ProfileError> {
        let _saving = self.0.saving.lock().await;
        let mut pending = Vec::from_iter(self.0.tenants.lock().keys().cloned());
        pending.retain(|tenant| only.is_none_or(|only| only == tenant));

        while !pending.is_empty() {
            holders.catch_up().await?;
            let mut writes = Vec::new();
            for tenant in pending {
                writes.push(self.write_profiles(store, holders, tenant).await?);
            }

            // This process may have been paused while a redaction finished.
            holders.catch_up().await?;
            pending = Vec::new();
            for write in writes {
                let tenant = write.tenant;
                if holders.generation(&tenant) != write.generation {
                    for key in write.keys {
                        store.0.delete_volume_profile(&tenant, key).await?;
                    }
                    pending.push(tenant);
                    continue;
                }

                self.forget_closed(&tenant);
                if write.is_repeated {
                    pending.push(tenant);
                }
            }
        }
        Ok(())
    }

    async fn write_profiles(
        &self,
        store: &ProfileStore,
        holders: &LocalHolders,
        tenant: TenantId,
    ) -> Result<ProfileWrite, ProfileError> {
        let mut write = ProfileWrite {
            generation: holders.generation(&tenant),
            tenant,
            keys: Vec::new(),
            is_repeated: false,
        };
        let Some(samples) = self.find(&write.tenant) else {
            return Ok(write);
        };

        let closed = {
            let mut samples = samples.lock();
            // An earlier attempt may have stored a closed profile, so it must get no more samples.
            write.is_repeated = !samples.closed.is_empty();
            if !write.is_repeated {
                samples.close_profiles();
            }
            samples.closed.clone()
        };
        for (day, profile) in closed {
            let saved = store.save(
                &write.tenant,
                day,
                Profile::clone(&profile),
                write.generation,
            );
            write.keys.push(saved.await?);
        }
        Ok(write)
    }

    /// Forgets the profiles that are saved, and the tenant if it has no others.
    fn forget_closed(&self, tenant: &TenantId) {
        let Some(samples) = self.find(tenant) else {
            return;
        };
        samples.lock().closed.clear();

        let mut tenants = self.0.tenants.lock();
        let is_in_use = Arc::strong_count(&samples) > 2;
        if !is_in_use && samples.lock().open.is_empty() {
            tenants.remove(tenant);
        }
    }

    fn find(&self, tenant: &TenantId) -> Option<Arc<Mutex<TenantSamples>>> {
        self.0.tenants.lock().get(tenant).cloned()
    }

    /// Changes each unsaved profile of a tenant.
    fn change_profiles(&self, tenant: &TenantId, change: impl Fn(&mut Profile) -> bool) {
        let Some(samples) = self.find(tenant) else {
            return;
        };
        let TenantSamples { open, closed, .. } = &mut *samples.lock();
        for profile in open.values_mut() {
            change(profile);
        }
        for profile in closed.values_mut() {
            change(Arc::make_mut(profile));
        }
    }
}

#[async_trait]
impl Holder for VolumeRecorder {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let (recorder, retention) = (self.clone(), retention.clone());
        blocking(move || {
            let tenants = Vec::from_iter(recorder.0.tenants.lock().keys().cloned());
            for tenant in tenants {
                recorder.change_profiles(&tenant, |it| it.expire_names(&tenant, &retention));
            }
        })
        .await;
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let (recorder, tenant, erasure) = (self.clone(), tenant.clone(), Arc::clone(erasure));
        blocking(move || {
            recorder.change_profiles(&tenant, |profile| {
                profile.erase_names(|kind, name| kind.is_erased(name, &erasure))
            });
        })
        .await;
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.0.tenants.lock().remove(tenant);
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
