//! Counts each tenant's finished redactions (ADR 153).
//!
//! ```text
//! @generations/<tenant>/<generation>            the redaction has passed over all holders once
//! @generations/<tenant>/<generation>.finished   it has passed over them again
//! ```
//!
//! The objects outlive their tenant, because a stopped process can return at any time.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use object_store::path::Path;
use serde::{Deserialize, Serialize};
use takt_model::TenantId;
use takt_store_reader::objects::retry_request;

use crate::{Error, Store};

const BEGUN: &str = "";
const FINISHED: &str = ".finished";

/// The number of redactions and purges that have finished for a tenant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Generation(pub u64);

impl Generation {
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// One attempt to begin a generation. Only one of the concurrent attempts succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GenerationClaim {
    pub generation: Generation,
    /// A random number that identifies the attempt.
    pub attempt: u64,
}

impl Store {
    /// Reads a tenant's generation, past all caches.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn read_generation(&self, tenant: &TenantId) -> Result<Generation, Error> {
        self.read_newest_generation(tenant, BEGUN).await
    }

    /// Reads the generations of all tenants that have had a redaction, past all caches.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_generations(&self) -> Result<BTreeMap<TenantId, Generation>, Error> {
        self.list_generations_in(&self.generations_dir(), BEGUN)
            .await
    }

    /// Reads the newest generation whose redaction has stamped all of a tenant's derived objects.
    /// An object with a lower stamp is *stale*: it has arrived too late for that redaction.
    ///
    /// Call it before you read the objects, because the redaction replaces them.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn read_finished_generation(&self, tenant: &TenantId) -> Result<Generation, Error> {
        self.read_newest_generation(tenant, FINISHED).await
    }

    /// Reads the [finished generation](Self::read_finished_generation) of each tenant that has one.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_finished_generations(&self) -> Result<BTreeMap<TenantId, Generation>, Error> {
        self.list_generations_in(&self.generations_dir(), FINISHED)
            .await
    }

    /// Returns the attempt that has begun a generation, or `None` if that is no longer known.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_generation_claim(
        &self,
        tenant: &TenantId,
        generation: Generation,
    ) -> Result<Option<GenerationClaim>, Error> {
        let path = self.generation_path(tenant, generation, BEGUN);
        let object = self.get_if_exists(&path).await?;
        let attempt = object.and_then(|bytes| str::from_utf8(&bytes).ok()?.parse().ok());
        Ok(attempt.map(|attempt| GenerationClaim {
            generation,
            attempt,
        }))
    }

    /// Begins a tenant's next generation. Returns false if another attempt has begun it, or a later
    /// one.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn begin_generation(
        &self,
        tenant: &TenantId,
        claim: GenerationClaim,
    ) -> Result<bool, Error> {
        let path = self.generation_path(tenant, claim.generation, BEGUN);
        let attempt = claim.attempt.to_string().into_bytes();
        if !self.put_if_absent(path, attempt).await? {
            return Ok(false);
        }

        self.delete_outdated_generation(tenant, claim.generation, BEGUN)
            .await?;
        // The name is also free if its object has already been deleted.
        Ok(self.read_generation(tenant).await? == claim.generation)
    }

    /// Records that all of a tenant's derived objects have the stamp `generation`, or a later one.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn finish_generation(
        &self,
        tenant: &TenantId,
        generation: Generation,
    ) -> Result<(), Error> {
        let path = self.generation_path(tenant, generation, FINISHED);
        self.put_if_absent(path, generation.0.to_string().into_bytes())
            .await?;
        self.delete_outdated_generation(tenant, generation, FINISHED)
            .await
    }

    /// The object just before `newest` stays, because a concurrent listing can miss the newest one.
    async fn delete_outdated_generation(
        &self,
        tenant: &TenantId,
        newest: Generation,
        suffix: &str,
    ) -> Result<(), Error> {
        if newest.0 > 2 {
            let outdated = self.generation_path(tenant, Generation(newest.0 - 2), suffix);
            self.delete(&outdated).await?;
        }
        Ok(())
    }

    async fn read_newest_generation(
        &self,
        tenant: &TenantId,
        suffix: &str,
    ) -> Result<Generation, Error> {
        let dir = self.generations_dir().join(tenant.as_str());
        let mut generations = self.list_generations_in(&dir, suffix).await?;
        Ok(generations.remove(tenant).unwrap_or_default())
    }

    async fn list_generations_in(
        &self,
        dir: &Path,
        suffix: &str,
    ) -> Result<BTreeMap<TenantId, Generation>, Error> {
        let list = || {
            let objects = self.objects.list(Some(dir));
            objects.map_ok(|object| object.location).try_collect()
        };
        let paths: Vec<Path> = retry_request(dir, list).await?;

        let mut newest = BTreeMap::<TenantId, Generation>::new();
        for (tenant, generation) in paths.iter().filter_map(|path| parse_path(path, suffix)) {
            let known = newest.entry(tenant).or_default();
            *known = generation.max(*known);
        }
        Ok(newest)
    }

    fn generations_dir(&self) -> Path {
        self.prefix().clone().join("@generations")
    }

    fn generation_path(&self, tenant: &TenantId, generation: Generation, suffix: &str) -> Path {
        let dir = self.generations_dir().join(tenant.as_str());
        dir.join(format!("{}{suffix}", generation.0))
    }
}

fn parse_path(path: &Path, suffix: &str) -> Option<(TenantId, Generation)> {
    let mut parts = path.as_ref().rsplit('/');
    let generation = Generation(parts.next()?.strip_suffix(suffix)?.parse().ok()?);
    // The asterisk is the only character of a tenant ID that object paths escape.
    let tenant = TenantId::new(&parts.next()?.replace("%2A", "*")).ok()?;
    Some((tenant, generation))
}
