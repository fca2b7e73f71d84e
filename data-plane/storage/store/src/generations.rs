//! Counts each tenant's finished redactions (ADR 153).
//!
//! ```text
//! @generations/<tenant>/<generation>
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
        let dir = self.generations_dir().join(tenant.as_str());
        let mut generations = self.list_generations_in(&dir).await?;
        Ok(generations.remove(tenant).unwrap_or_default())
    }

    /// Reads the generations of all tenants that have had a redaction, past all caches.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_generations(&self) -> Result<BTreeMap<TenantId, Generation>, Error> {
        self.list_generations_in(&self.generations_dir()).await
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
        let path = self.generation_path(tenant, generation);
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
        let path = self.generation_path(tenant, claim.generation);
        let attempt = claim.attempt.to_string().into_bytes();
        if !self.put_if_absent(path, attempt).await? {
            return Ok(false);
        }

        // The previous object stays, because a concurrent listing can miss the new one.
        if claim.generation.0 > 2 {
            let outdated = Generation(claim.generation.0 - 2);
            self.delete(&self.generation_path(tenant, outdated)).await?;
        }
        // The name is also free if its object has already been deleted.
        Ok(self.read_generation(tenant).await? == claim.generation)
    }

    async fn list_generations_in(
        &self,
        dir: &Path,
    ) -> Result<BTreeMap<TenantId, Generation>, Error> {
        let list = || {
            let objects = self.objects.list(Some(dir));
            objects.map_ok(|object| object.location).try_collect()
        };
        let paths: Vec<Path> = retry_request(dir, list).await?;

        let mut newest = BTreeMap::<TenantId, Generation>::new();
        for (tenant, generation) in paths.iter().filter_map(parse_path) {
            let known = newest.entry(tenant).or_default();
            *known = generation.max(*known);
        }
        Ok(newest)
    }

    fn generations_dir(&self) -> Path {
        self.prefix().clone().join("@generations")
    }

    fn generation_path(&self, tenant: &TenantId, generation: Generation) -> Path {
        let dir = self.generations_dir().join(tenant.as_str());
        dir.join(generation.0.to_string())
    }
}

fn parse_path(path: &Path) -> Option<(TenantId, Generation)> {
    let mut parts = path.as_ref().rsplit('/');
    let generation = Generation(parts.next()?.parse().ok()?);
    // The asterisk is the only character of a tenant ID that object paths escape.
    let tenant = TenantId::new(&parts.next()?.replace("%2A", "*")).ok()?;
    Some((tenant, generation))
}
