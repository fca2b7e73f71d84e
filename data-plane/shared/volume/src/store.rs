//! Saves, reads, merges and deletes the profiles in the object store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use takt_kit::blocking;
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_store::Store;
use takt_store::volume::ProfileKey;

use crate::format::FormatError;
use crate::profile::{NameCode, NameKind, Profile, TICKS_PER_DAY, seconds_of};

/// How long profiles are kept. It covers the current and the previous month.
pub const RETENTION: Duration = Duration::from_hours(62 * 24);
const DAY: Duration = Duration::from_hours(24);
/// Maximum size of a stored profile, in memory. This amounts to about 32,000 rows.
const MAX_STORED_BYTES: usize = 1 << 20;
const CONCURRENT_READS: usize = 8;
/// Number of times that a reader lists the objects, if a merge deletes some meanwhile.
const MAX_LISTINGS: usize = 3;

/// A failure to read or write profiles.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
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
pub struct ProfileStore(Store);

type ReadProfile = (ProfileKey, Result<Profile, FormatError>);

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
        profile: Profile,
    ) -> Result<(), ProfileError> {
        let key = key_of(seconds_of(day * TICKS_PER_DAY), &profile);
        let bytes = blocking(move || Self::prepare(profile).encode()).await;
        Ok(self.0.put_volume_profile(tenant, key, bytes.into()).await?)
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

    async fn list_and_read(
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

    /// Reads some objects. Returns `None` if one of them no longer exists.
    async fn read_all(
        &self,
        tenant: &TenantId,
        keys: Vec<ProfileKey>,
    ) -> Result<Option<Vec<ReadProfile>>, ProfileError> {
        let read = |key| async move {
            let Some(bytes) = self.0.read_volume_profile(tenant, key).await? else {
                return Ok::<_, ProfileError>(None);
            };
            Ok(Some((key, blocking(move || Profile::decode(&bytes)).await)))
        };
        let reads = stream::iter(keys).map(read).buffered(CONCURRENT_READS);
        let profiles: Vec<_> = reads.try_collect().await?;
        Ok(profiles.into_iter().collect())
    }

    /// Deletes a tenant's expired profiles, and merges the others into one for each day.
    ///
    /// # Errors
    /// Fails if the store cannot be read or changed.
    pub async fn compact(&self, tenant: &TenantId, now: UnixNano) -> Result<(), ProfileError> {
        self.0.ensure_may_delete_blocks()?;

        let mut days = BTreeMap::<u64, Vec<ProfileKey>>::new();
        for key in self.0.list_volume_profiles(tenant).await? {
            match UnixNano::from_secs(key.day).plus(DAY + RETENTION) <= now {
                true => self.0.delete_volume_profile(tenant, key).await?,
                false => days.entry(key.day).or_default().push(key),
            }
        }
        for (day, keys) in days.into_iter().filter(|(_, keys)| keys.len() > 1) {
            self.merge(tenant, day, keys).await?;
        }
        Ok(())
    }

    async fn merge(
        &self,
        tenant: &TenantId,
        day: u64,
        keys: Vec<ProfileKey>,
    ) -> Result<(), ProfileError> {
        let read = self.read_all(tenant, keys).await?;
        let read = read.ok_or(ProfileError::Merging)?.into_iter();
        // An unreadable object stays until it expires. A newer release may have written it.
        let (sources, profiles): (Vec<_>, Vec<_>) = read
            .filter_map(|(key, profile)| Some((key, profile.ok()?)))
            .unzip();
        if sources.len() < 2 {
            return Ok(());
        }

        let merge = move || {
            let mut merged = Profile::combine(profiles);
            merged.shrink_to(MAX_STORED_BYTES);
            (key_of(day, &merged), merged.encode())
        };
        let (merged, bytes) = blocking(merge).await;
        self.0
            .put_volume_profile(tenant, merged, bytes.into())
            .await?;
        for source in sources.into_iter().filter(|source| *source != merged) {
            self.0.delete_volume_profile(tenant, source).await?;
        }
        Ok(())
    }

    /// Returns the span names that fewer than `min_spans` spans have in all of a tenant's profiles.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn uncommon_span_names(
        &self,
        tenant: &TenantId,
        min_spans: f64,
    ) -> Result<BTreeSet<String>, ProfileError> {
        let (profiles, _) = self.load(tenant, TimeRange::ALL).await?;
        let find = move || {
            let profile = Profile::combine(profiles);
            let mut spans = BTreeMap::<NameCode, f64>::new();
            for row in &profile.rows {
                *spans.entry(row.origin.span).or_default() += f64::from(row.spans);
            }
            let uncommon = spans.into_iter().filter(|(_, spans)| *spans < min_spans);
            uncommon
                .map(|(code, _)| profile.name(code).to_owned())
                .collect()
        };
        Ok(blocking(find).await)
    }

    /// Removes the names for which `is_erased` is true from a tenant's stored profiles. Deletes the
    /// objects that it cannot decode, because they may contain such names.
    ///
    /// # Errors
    /// Fails if the store cannot be read or changed.
    pub async fn erase_names(
        &self,
        tenant: &TenantId,
        is_erased: impl Fn(NameKind, &str) -> bool,
    ) -> Result<(), ProfileError> {
        // A merge can copy an object before it is rewritten, so repeat until nothing changes.
        for _ in 0..MAX_LISTINGS {
            let mut has_changed = false;
            for (key, profile) in self.list_and_read(tenant, |_| true).await? {
                let Ok(mut profile) = profile else {
                    self.0.delete_volume_profile(tenant, key).await?;
                    continue;
                };
                if profile.erase_names(&is_erased) {
                    let bytes = blocking(move || profile.encode()).await;
                    self.0.put_volume_profile(tenant, key, bytes.into()).await?;
                    has_changed = true;
                }
            }
            if !has_changed {
                return Ok(());
            }
        }
        Err(ProfileError::Merging)
    }
}

/// Derives an object's name from its batches, so that a repeated save or merge replaces its result.
fn key_of(day: u64, profile: &Profile) -> ProfileKey {
    let batches = profile.batches.iter().copied();
    ProfileKey {
        day,
        id: batches.fold(0, u64::wrapping_add),
    }
}
