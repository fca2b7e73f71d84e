//! Merges, expires, redacts and deletes the profiles in the object store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use takt_kit::blocking;
use takt_lifecycle::{Erasure, Generation, Holder, HolderError, Retention, async_trait};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_store::Store;
use takt_store::volume::{DIRECTORY, ProfileKey};

use crate::names::NameKind;
use crate::profile::{NameCode, Profile};
use crate::store::{DAY, MAX_LISTINGS, MAX_STORED_BYTES, key_of};
use crate::{ProfileError, ProfileStore, RETENTION};

/// A span name that fewer spans have could be about one person.
const COMMON_SPANS: f64 = 1000.0;

/// The life cycle of the profiles in the object store.
#[derive(Debug)]
pub struct StoredProfiles {
    store: Store,
    profiles: ProfileStore,
    nameless: Mutex<NamelessProfiles>,
}

/// The objects whose span names have all expired, so that a sweep need not read them again. They
/// are forgotten daily, because a late write can replace one.
#[derive(Debug, Default)]
struct NamelessProfiles {
    /// The day on which they were read, since the Unix epoch.
    day: u64,
    keys: BTreeMap<TenantId, Vec<ProfileKey>>,
}

#[async_trait]
impl Holder for StoredProfiles {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let all = self.store.with_sub_prefix(DIRECTORY);
        let mut outcome = Ok(());
        for tenant in retention.list_due_tenants(&all).await? {
            let compacted = Box::pin(self.compact(&tenant, retention)).await;
            outcome = outcome.and(compacted);
        }
        Ok(outcome?)
    }

    /// A redaction that deletes traces also removes the span names that only those may have had.
    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let uncommon = match erasure.deletes_traces() {
            true => Box::pin(self.uncommon_span_names(tenant)).await?,
            false => BTreeSet::new(),
        };
        let uncommon = Arc::new(uncommon);

        // A merge can copy an object before it is rewritten, so repeat until nothing changes.
        for _ in 0..MAX_LISTINGS {
            if !Box::pin(self.erase_names(tenant, erasure, &uncommon)).await? {
                return Ok(());
            }
        }
        Err(ProfileError::Merging.into())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        let all = self.store.with_sub_prefix(DIRECTORY);
        Ok(all.delete_tenant(tenant).await?)
    }
}

impl StoredProfiles {
    #[must_use]
    pub fn new(store: &Store) -> Self {
        Self {
            store: store.clone(),
            profiles: ProfileStore::new(store),
            nameless: Mutex::default(),
        }
    }

    /// Deletes a tenant's oldest profiles, and rewrites the others as one for each day, without
    /// expired or stale names.
    async fn compact(&self, tenant: &TenantId, retention: &Retention) -> Result<(), ProfileError> {
        self.store.ensure_may_delete_blocks()?;
        let now = retention.sweep().now;

        let mut days = BTreeMap::<u64, Vec<ProfileKey>>::new();
        for key in self.store.list_volume_profiles(tenant).await? {
            match UnixNano::from_secs(key.day).plus(DAY + RETENTION) <= now {
                true => self.store.delete_volume_profile(tenant, key).await?,
                false => days.entry(key.day).or_default().push(key),
            }
        }

        let finished = self.store.read_finished_generation(tenant).await?;
        let may_be_stale = retention.sweep().is_full && finished > Generation::default();

        let known = self.nameless.lock().take(tenant, now);
        let mut nameless = Vec::new();
        for (day, keys) in days {
            let start = UnixNano::from_secs(day);
            let may_have_expired_names =
                retention.has_expired(tenant, start) && !known.contains(&keys[0]);
            let result = match keys.len() > 1 || may_have_expired_names || may_be_stale {
                true => Box::pin(self.rewrite_day(tenant, day, keys, retention, finished)).await?,
                false => Some(keys[0]),
            };
            nameless.extend(result.filter(|_| retention.has_expired(tenant, start.plus(DAY))));
        }
        self.nameless.lock().keys.insert(tenant.clone(), nameless);
        Ok(())
    }

    /// Replaces the objects of one day with one without expired or stale names. Returns that object,
    /// or `None` if none was readable.
    async fn rewrite_day(
        &self,
        tenant: &TenantId,
        day: u64,
        keys: Vec<ProfileKey>,
        retention: &Retention,
        finished: Generation,
    ) -> Result<Option<ProfileKey>, ProfileError> {
        let generation = self.store.read_generation(tenant).await?;
        let read = self.profiles.read_all(tenant, keys).await?;
        let read = read.ok_or(ProfileError::Merging)?.into_iter();
        // An unreadable object stays until it expires. A newer release may have written it.
        let (sources, profiles): (Vec<_>, Vec<_>) = read
            .filter_map(|(key, profile)| Some((key, profile.ok()?)))
            .unzip();

        let (own_tenant, retention) = (tenant.clone(), retention.clone());
        let merge = move || {
            let must_replace =
                profiles.len() > 1 || profiles.iter().any(|it| it.is_stamped_before(finished));
            let mut merged = Profile::combine(profiles);
            let has_changed = merged.expire_names(&own_tenant, &retention) || must_replace;
            merged.shrink_to(MAX_STORED_BYTES);
            has_changed.then_some(merged)
        };
        let Some(merged) = blocking(merge).await else {
            return Ok(sources.first().copied());
        };

        let key = key_of(day, &merged);
        self.replace(tenant, key, merged, generation).await?;
        for source in sources.into_iter().filter(|source| *source != key) {
            self.store.delete_volume_profile(tenant, source).await?;
        }
        Ok(Some(key))
    }

    /// Stores a profile whose sources were read in `generation`. If a redaction has finished since
    /// then, the object keeps only its counts.
    async fn replace(
        &self,
        tenant: &TenantId,
        key: ProfileKey,
        mut profile: Profile,
        generation: Generation,
    ) -> Result<(), ProfileError> {
        profile.generation = Some(generation);
        let (mut profile, bytes) = blocking(move || {
            let bytes = profile.encode();
            (profile, bytes)
        })
        .await;
        let store = &self.store;
        store.put_volume_profile(tenant, key, bytes.into()).await?;
        if store.read_generation(tenant).await? == generation {
            return Ok(());
        }

        let bytes = blocking(move || {
            profile.erase_names(|_, _| true);
            profile.encode()
        })
        .await;
        Ok(store.put_volume_profile(tenant, key, bytes.into()).await?)
    }

    /// Returns the span names that few spans have in all of a tenant's profiles.
    async fn uncommon_span_names(
        &self,
        tenant: &TenantId,
    ) -> Result<BTreeSet<String>, ProfileError> {
        let (profiles, _) = self.profiles.load(tenant, TimeRange::ALL).await?;
        let find = move || {
            let profile = Profile::combine(profiles);
            let mut spans = BTreeMap::<NameCode, f64>::new();
            for row in &profile.rows {
                *spans.entry(row.origin.span).or_default() += f64::from(row.spans);
            }
            let uncommon = spans.into_iter().filter(|(_, spans)| *spans < COMMON_SPANS);
            uncommon
                .map(|(code, _)| profile.name(code).to_owned())
                .collect()
        };
        Ok(blocking(find).await)
    }

    /// Rewrites the objects that have erased names or an old stamp, and returns whether there were
    /// such names. Deletes the objects that it cannot decode, because they may contain them.
    async fn erase_names(
        &self,
        tenant: &TenantId,
        erasure: &Arc<Erasure>,
        uncommon: &Arc<BTreeSet<String>>,
    ) -> Result<bool, ProfileError> {
        let generation = self.store.read_generation(tenant).await?;
        let mut has_changed = false;
        for (key, profile) in self.profiles.list_and_read(tenant, |_| true).await? {
            let Ok(mut profile) = profile else {
                self.store.delete_volume_profile(tenant, key).await?;
                continue;
            };

            let (erasure, uncommon) = (Arc::clone(erasure), Arc::clone(uncommon));
            let erase = move || {
                let is_erased = |kind: NameKind, name: &str| {
                    (kind == NameKind::Span && uncommon.contains(name))
                        || kind.is_erased(name, &erasure)
                };
                let had_names = profile.erase_names(is_erased);
                (profile, had_names)
            };
            let (profile, had_names) = blocking(erase).await;
            if had_names || profile.is_stamped_before(generation) {
                self.replace(tenant, key, profile, generation).await?;
            }
            has_changed |= had_names;
        }
        Ok(has_changed)
    }
}

impl NamelessProfiles {
    fn take(&mut self, tenant: &TenantId, now: UnixNano) -> Vec<ProfileKey> {
        let today = now.as_secs() / DAY.as_secs();
        if std::mem::replace(&mut self.day, today) != today {
            self.keys.clear();
        }
        self.keys.remove(tenant).unwrap_or_default()
    }
}
