//! Saves and reads the profiles in the object store.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use takt_kit::blocking;
use takt_lifecycle::Generation;
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_store::Store;
use takt_store::volume::ProfileKey;

use crate::format::FormatError;
use crate::profile::{Profile, TICKS_PER_DAY, seconds_of};

/// How long profiles are kept. It covers the current and the previous month.
pub const RETENTION: Duration = Duration::from_hours(62 * 24);
pub(crate) const DAY: Duration = Duration::from_hours(24);
/// Maximum size of a stored profile, in memory. This amounts to about 32,000 rows.
pub(crate) const MAX_STORED_BYTES: usize = 1 << 20;
const CONCURRENT_READS: usize = 8;
/// Number of times that a reader lists the objects, if a merge deletes some meanwhile.
pub(crate) const MAX_LISTINGS: usize = 3;

/// A failure to read or write profiles.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
    #[error(transparent)]
    Lifecycle(#[from] takt_lifecycle::Error),
    #[error("the volume profile `{key}` cannot be read: {source}")]
    Format {
        key: ProfileKey,
        source: FormatError,
    },
    #[error("the volume profiles are being merged; try again")]
    Merging,
}

/// The profiles of all tenants in the object store.
#[derive(Debug, Clone)]
pub struct ProfileStore(pub(crate) Store);

pub(crate) type ReadProfile = (ProfileKey, Result<Profile, FormatError>);

impl ProfileStore {
    #[must_use]
    pub fn new(store: &Store) -> Self {
        Self(store.clone())
    }

    /// Brings a process's samples into the form in which they leave the process.
    pub(crate) fn prepare(mut profile: Profile) -> Profile {
        profile.erase_rare_names();
        profile.shrink_to(MAX_STORED_BYTES);
        profile
    }

    pub(crate) async fn save(
        &self,
        tenant: &TenantId,
        day: u32,
        mut profile: Profile,
        generation: Generation,
    ) -> Result<ProfileKey, ProfileError> {
        profile.generation = Some(generation);
        let key = key_of(seconds_of(day * TICKS_PER_DAY), &profile);
        let bytes = blocking(move || Self::prepare(profile).encode()).await;
        self.0.put_volume_profile(tenant, key, bytes.into()).await?;
        Ok(key)
    }

    /// Reads the profiles of the days that overlap `range`. Also returns the errors of the objects
    /// that it cannot decode.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn load(
        &self,
        tenant: &TenantId,
        range: TimeRange,
    ) -> Result<(Vec<Profile>, Vec<ProfileError>), ProfileError> {
        let is_in_range = |key: &ProfileKey| {
            let start = UnixNano::from_secs(key.day);
            range.overlaps(start, start.plus(DAY))
        };

        let mut profiles = Vec::new();
        let mut unreadable = Vec::new();
        for (key, profile) in self.list_and_read(tenant, is_in_range).await? {
            match profile {
                Ok(profile) => profiles.push(profile),
                Err(source) => unreadable.push(ProfileError::Format { key, source }),
            }
        }
        Ok((profiles, unreadable))
    }

    pub(crate) async fn list_and_read(
        &self,
        tenant: &TenantId,
        is_wanted: impl Fn(&ProfileKey) -> bool,
    ) -> Result<Vec<ReadProfile>, ProfileError> {
        for _ in 0..MAX_LISTINGS {
            let mut keys = self.0.list_volume_profiles(tenant).await?;
            keys.retain(&is_wanted);
            if let Some(profiles) = self.read_all(tenant, keys).await? {
                return Ok(profiles);
            }
        }
        Err(ProfileError::Merging)
    }

    /// Reads some objects. Returns `None` if one of them no longer exists. A profile that has missed
    /// a redaction keeps only its counts.
    pub(crate) async fn read_all(
        &self,
        tenant: &TenantId,
        keys: Vec<ProfileKey>,
    ) -> Result<Option<Vec<ReadProfile>>, ProfileError> {
        let finished = self.0.read_finished_generation(tenant).await?;
        let read = |key| async move {
            let Some(bytes) = self.0.read_volume_profile(tenant, key).await? else {
                return Ok::<_, ProfileError>(None);
            };
            let decode =
                move || Profile::decode(&bytes).map(|it| without_stale_names(it, finished));
            Ok(Some((key, blocking(decode).await)))
        };
        let reads = stream::iter(keys).map(read).buffered(CONCURRENT_READS);
        let profiles: Vec<_> = reads.try_collect().await?;
        Ok(profiles.into_iter().collect())
    }
}

fn without_stale_names(mut profile: Profile, finished: Generation) -> Profile {
    if profile.is_stamped_before(finished) {
        profile.erase_names(|_, _| true);
    }
    profile
}

/// Derives an object's name from its batches, so that a repeated save or merge replaces its result.
pub(crate) fn key_of(day: u64, profile: &Profile) -> ProfileKey {
    let batches = profile.batches.iter().copied();
    ProfileKey {
        day,
        id: batches.fold(0, u64::wrapping_add),
    }
}
