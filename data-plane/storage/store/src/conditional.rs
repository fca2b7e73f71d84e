//! Tests whether a store supports conditional writes ("create if absent"). Takt needs them to store a block.

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutPayload};
use takt_kit::Problem;
use takt_store_reader::object_error;

use crate::{CLOCK, Error, Store};

/// How an object store handles a conditional write ("create if absent") to an existing object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConditionalWriteSupport {
    /// The store kept the existing object, as required.
    Enforced,
    /// The store ignored the condition and overwrote the existing object.
    Ignored,
    /// The conditional write failed with this error, although plain writes succeed.
    Rejected(String),
}

impl ConditionalWriteSupport {
    /// Tests a store by writing an empty object at `path`, which it does not delete.
    ///
    /// # Errors
    /// When a plain write fails too.
    pub async fn probe(objects: &dyn ObjectStore, path: &Path) -> Result<Self, Error> {
        let attempt = || async {
            let stored = objects.put(path, PutPayload::new()).await;
            stored.map_err(|source| object_error(path, source))?;
            let created = objects.put_opts(path, PutPayload::new(), PutMode::Create.into());
            Ok::<_, Error>(match created.await {
                Err(object_store::Error::AlreadyExists { .. }) => Self::Enforced,
                Ok(_) => Self::Ignored,
                Err(error) => Self::Rejected(takt_kit::root_cause(&error)),
            })
        };
        match attempt().await? {
            // Try again, because the cause may be an outage that began between the two writes.
            Self::Rejected(_) => attempt().await,
            found => Ok(found),
        }
    }

    /// Tests that a conditional write creates an object at the unused `path`, and then runs [`Self::probe`] on it.
    ///
    /// # Errors
    /// When a plain write fails too.
    pub async fn probe_new_path(objects: &dyn ObjectStore, path: &Path) -> Result<Self, Error> {
        let created = objects.put_opts(path, PutPayload::new(), PutMode::Create.into());
        let created = match created.await {
            // The client may have repeated a write that succeeded, but whose response was lost.
            Err(conflict @ object_store::Error::AlreadyExists { .. }) => {
                objects.head(path).await.map(drop).map_err(|_| conflict)
            }
            created => created.map(drop),
        };
        let found = Self::probe(objects, path).await?;
        Ok(match created {
            Ok(()) => found,
            Err(error) => Self::Rejected(takt_kit::root_cause(&error)),
        })
    }

    /// Returns the problem to report if Takt cannot store blocks.
    #[must_use]
    pub fn problem(&self) -> Option<Problem> {
        let Self::Rejected(error) = self else {
            return None;
        };
        Some(Problem::critical(
            "The object store rejects conditional writes, so Takt cannot write blocks",
            format!(
                "Spans stay in the journal until it is full. Use an object store that supports `If-None-Match: *` on PUT requests. The store's response: {error}"
            ),
        ))
    }
}

impl Store {
    /// Tests whether the store supports conditional writes. Overwrites the clock object of [`Store::read_store_time`].
    ///
    /// # Errors
    /// When this process may not write, or a plain write fails too.
    pub async fn probe_conditional_writes(&self) -> Result<ConditionalWriteSupport, Error> {
        self.ensure_writable()?;
        let path = self.prefix().clone().join(CLOCK);
        ConditionalWriteSupport::probe(&*self.objects, &path).await
    }
}
