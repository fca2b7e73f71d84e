//! The startup check of a bucket's conditional writes.

use std::time::Duration;

use futures::future::join_all;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode, PutPayload};
use tokio::time::Instant;

use super::BucketJournals;
use crate::OpenError;

/// For each race, the number of writers that try to create one object.
const RACES: [u8; 10] = [2, 4, 8, 16, 16, 16, 16, 16, 16, 16];
/// No further race starts after this time. SeaweedFS delays a race by a second or more for each of its writers.
const RACE_TIME_BUDGET: Duration = Duration::from_secs(3);
/// How often a race is repeated if a request fails. SeaweedFS can let a writer wait for its lock until it times out.
const MAX_RETRIES: usize = 2;

impl BucketJournals {
    /// Checks that only one of several concurrent writers can create an object. Some stores accept the condition but do
    /// not enforce it.
    ///
    /// # Errors
    /// Fails if the store does not enforce the condition, or requests keep failing.
    pub async fn check_conditional_writes(&self) -> Result<(), OpenError> {
        let dir = self.root.clone().join("check");
        // Keep the directory non-empty. An empty one is deleted, even while another process runs this check.
        self.store
            .put(&dir.clone().join("keep"), PutPayload::new())
            .await?;
        let start = Instant::now();
        for racers in RACES {
            self.race_with_retries(&dir, racers).await?;
            if start.elapsed() >= RACE_TIME_BUDGET {
                break;
            }
        }
        Ok(())
    }

    async fn race_with_retries(&self, dir: &Path, racers: u8) -> Result<(), OpenError> {
        for _ in 0..MAX_RETRIES {
            match self.race(dir, racers).await {
                Err(OpenError::Store(error)) => {
                    tracing::warn!(%error, "repeating the check of the bucket's conditional writes");
                }
                result => return result,
            }
        }
        self.race(dir, racers).await
    }

    /// Lets `racers` writers create one new object in `dir`, and deletes it.
    async fn race(&self, dir: &Path, racers: u8) -> Result<(), OpenError> {
        let path = dir.clone().join(takt_kit::ids::random_uuid().to_string());
        let create = async |racer: u8| {
            let bytes = PutPayload::from(vec![racer; 1024]);
            let created = self.store.put_opts(&path, bytes, PutMode::Create.into());
            match created.await {
                Ok(_) => Ok(Some(racer)),
                Err(object_store::Error::AlreadyExists { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        let mut raced = join_all((0..racers).map(&create)).await;
        // All writers may get a conflict although none has created the object, so try once more.
        raced.push(create(racers).await);
        let stored = async { self.store.get(&path).await?.bytes().await }.await;
        let deleted = self.store.delete(&path).await;
        let winner = only_winner(raced)?;
        let stored = stored?;
        if winner.is_some_and(|winner| stored.iter().any(|byte| *byte != winner)) {
            return Err(OpenError::Unconditional);
        }
        Ok(deleted?)
    }
}

/// Returns the writer that created the object. Two winners prove the store unsafe, even if another write failed.
fn only_winner(writes: Vec<object_store::Result<Option<u8>>>) -> Result<Option<u8>, OpenError> {
    let (mut winner, mut failure) = (None, None);
    for write in writes {
        match write {
            Ok(Some(_)) if winner.is_some() => return Err(OpenError::Unconditional),
            Ok(created) => winner = winner.or(created),
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(winner), |error| Err(error.into()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::TryStreamExt as _;
    use object_store::ObjectStore as _;
    use object_store::memory::InMemory;
    use takt_testkit::StoreProxy;
    use tokio::time::sleep;

    use super::*;
    use crate::Metrics;
    use crate::bucket::Settings;

    const LATENCY: Duration = Duration::from_secs(10);

    fn slow_bucket() -> (StoreProxy, BucketJournals) {
        let store = StoreProxy::new(Arc::new(InMemory::new()), LATENCY);
        let (settings, metrics) = (Settings::default(), Metrics::default());
        let bucket = BucketJournals::new(Arc::new(store.clone()), "j".into(), settings, metrics);
        (store, bucket)
    }

    /// Runs the check with an outage that starts during the first race.
    async fn check_with_outage(length: Duration) -> (StoreProxy, Result<(), OpenError>) {
        let (store, bucket) = slow_bucket();
        let outage = async {
            sleep(LATENCY * 3 / 2).await;
            store.set_unavailable(true);
            sleep(length).await;
            store.set_unavailable(false);
        };
        let (checked, ()) = tokio::join!(bucket.check_conditional_writes(), outage);
        (store, checked)
    }

    #[test]
    fn a_failed_write_does_not_hide_two_winners() {
        let failed = Err(object_store::Error::Generic {
            store: "test",
            source: "timed out".into(),
        });
        let winner = only_winner(vec![failed, Ok(Some(1)), Ok(None), Ok(Some(3))]);
        assert!(
            matches!(winner, Err(OpenError::Unconditional)),
            "{winner:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_store_gets_one_race() {
        let (_, bucket) = slow_bucket();
        let start = Instant::now();
        bucket.check_conditional_writes().await.unwrap();
        assert_eq!(start.elapsed(), 5 * LATENCY);
    }

    #[tokio::test(start_paused = true)]
    async fn a_race_with_failed_writes_is_repeated_and_leaves_no_object() {
        let (store, checked) = check_with_outage(LATENCY).await;
        checked.unwrap();
        let objects = store.list(None).map_ok(|it| it.location.to_string());
        let objects: Vec<_> = objects.try_collect().await.unwrap();
        assert_eq!(objects, ["j/check/keep"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_outage_fails_the_check() {
        let (_, checked) = check_with_outage(20 * LATENCY).await;
        assert!(matches!(checked, Err(OpenError::Store(_))), "{checked:?}");
    }
}
