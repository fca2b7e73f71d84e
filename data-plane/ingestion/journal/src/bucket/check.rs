//! The startup check of a bucket's conditional writes.

use std::time::Duration;

use futures::future::join_all;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode, PutPayload};
use tokio::time::Instant;

use super::BucketJournals;
use crate::OpenError;

/// The number of writers that try to create one object. SeaweedFS delays each of them by seconds more than the one
/// before, so more writers would exceed the request timeout.
const WRITERS: u8 = 4;
const RACES_PER_ROUND: usize = 4;
const ROUNDS: usize = 10;
/// No further round starts after this time.
const TIME_BUDGET: Duration = Duration::from_secs(3);

impl BucketJournals {
    /// Checks that only one of several concurrent writers can create an object. Some stores accept the condition but do
    /// not enforce it.
    ///
    /// # Errors
    /// Fails if the store does not enforce the condition, or a request fails.
    pub async fn check_conditional_writes(&self) -> Result<(), OpenError> {
        let dir = self.root.clone().join("check");
        // Keep the directory non-empty. An empty one is deleted, even while another process runs this check.
        self.ensure_exists(&dir.clone().join("keep")).await?;
        let start = Instant::now();
        for _ in 0..ROUNDS {
            let races = (0..RACES_PER_ROUND).map(|_| self.race(&dir));
            // Proof that the store is unsafe matters more than a failed request in another race.
            let errors = join_all(races).await.into_iter().filter_map(Result::err);
            if let Some(error) =
                errors.max_by_key(|error| matches!(error, OpenError::Unconditional))
            {
                return Err(error);
            }
            if start.elapsed() >= TIME_BUDGET {
                break;
            }
        }
        Ok(())
    }

    /// Creates an empty object unless it exists. All processes share its name, and some stores
    /// accept only one write per second to a name.
    async fn ensure_exists(&self, path: &Path) -> object_store::Result<()> {
        if self.store.head(path).await.is_ok() {
            return Ok(());
        }
        match self.store.put(path, PutPayload::new()).await {
            Ok(_) => Ok(()),
            // Another process may have created it in the meantime.
            Err(error) => self.store.head(path).await.map(drop).map_err(|_| error),
        }
    }

    /// Lets several writers create one new object in `dir`, and deletes it.
    async fn race(&self, dir: &Path) -> Result<(), OpenError> {
        let path = dir.clone().join(takt_kit::ids::random_uuid().to_string());
        let create = async |writer: u8| {
            let bytes = PutPayload::from(vec![writer; 1024]);
            let created = self.store.put_opts(&path, bytes, PutMode::Create.into());
            match created.await {
                Ok(_) => Ok(Some(writer)),
                Err(object_store::Error::AlreadyExists { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        let mut writes = join_all((0..WRITERS).map(&create)).await;
        // All writers may get a conflict although none has created the object, so try once more.
        writes.push(create(WRITERS).await);
        let stored = async { self.store.get(&path).await?.bytes().await }.await;
        let deleted = self.store.delete(&path).await;
        let winner = only_winner(writes)?;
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
    use std::collections::HashMap;
    use std::fmt;
    use std::sync::Arc;

    use futures::TryStreamExt as _;
    use futures::stream::BoxStream;
    use object_store::memory::InMemory;
    use object_store::{
        CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
        ObjectStore, PutMultipartOptions, PutOptions, PutResult, Result,
    };
    use parking_lot::Mutex;
    use tokio::time::sleep;

    use super::*;
    use crate::Metrics;
    use crate::bucket::Settings;

    const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

    #[derive(Debug)]
    enum Behavior {
        Correct,
        /// Checks the condition, and writes the object a moment later.
        NotAtomic,
        /// Not atomic for the second object. The writes of all other objects time out.
        NotAtomicOrHanging,
        /// Like SeaweedFS: a writer waits four seconds for each writer of the same object that is ahead of it. The
        /// writers of the first `after_objects` objects do not wait.
        SlowLock {
            after_objects: usize,
        },
        Hanging,
    }

    #[derive(Debug)]
    struct Store {
        behavior: Behavior,
        objects: InMemory,
        /// The number of conditional writes in progress, for every object that has had one.
        writers: Mutex<HashMap<Path, u32>>,
        /// The objects in the order of their first conditional write.
        paths: Mutex<Vec<Path>>,
    }

    impl Store {
        fn is_second_object(&self, path: &Path) -> bool {
            let mut paths = self.paths.lock();
            if !paths.contains(path) {
                paths.push(path.clone());
            }
            paths.get(1) == Some(path)
        }

        async fn wait_for_lock(&self, path: &Path, after_objects: usize) -> Result<()> {
            let wait = {
                let mut writers = self.writers.lock();
                let count = *writers
                    .entry(path.clone())
                    .and_modify(|n| *n += 1)
                    .or_insert(1);
                match writers.len() > after_objects {
                    true => Duration::from_secs(4) * (count - 1),
                    false => Duration::ZERO,
                }
            };
            let waited = respond_after(wait).await;
            self.writers
                .lock()
                .entry(path.clone())
                .and_modify(|n| *n -= 1);
            waited
        }
    }

    async fn respond_after(wait: Duration) -> Result<()> {
        sleep(wait.clamp(Duration::from_millis(1), REQUEST_TIMEOUT)).await;
        match wait < REQUEST_TIMEOUT {
            true => Ok(()),
            false => Err(Error::Generic {
                store: "test",
                source: "timed out".into(),
            }),
        }
    }

    impl fmt::Display for Store {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{:?}", self.behavior)
        }
    }

    #[async_trait::async_trait]
    impl ObjectStore for Store {
        async fn put_opts(
            &self,
            path: &Path,
            bytes: PutPayload,
            mut options: PutOptions,
        ) -> Result<PutResult> {
            if options.mode == PutMode::Create {
                match self.behavior {
                    Behavior::Correct => {}
                    Behavior::NotAtomicOrHanging if !self.is_second_object(path) => {
                        respond_after(REQUEST_TIMEOUT).await?;
                    }
                    Behavior::NotAtomic | Behavior::NotAtomicOrHanging => {
                        if self.objects.head(path).await.is_err() {
                            options.mode = PutMode::Overwrite;
                        }
                        respond_after(Duration::ZERO).await?;
                    }
                    Behavior::SlowLock { after_objects } => {
                        self.wait_for_lock(path, after_objects).await?
                    }
                    Behavior::Hanging => respond_after(REQUEST_TIMEOUT).await?,
                }
            }
            self.objects.put_opts(path, bytes, options).await
        }

        async fn put_multipart_opts(
            &self,
            path: &Path,
            options: PutMultipartOptions,
        ) -> Result<Box<dyn MultipartUpload>> {
            self.objects.put_multipart_opts(path, options).await
        }

        async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
            self.objects.get_opts(path, options).await
        }

        fn delete_stream(
            &self,
            paths: BoxStream<'static, Result<Path>>,
        ) -> BoxStream<'static, Result<Path>> {
            self.objects.delete_stream(paths)
        }

        fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
            self.objects.list(prefix)
        }

        async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
            self.objects.list_with_delimiter(prefix).await
        }

        async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
            self.objects.copy_opts(from, to, options).await
        }
    }

    /// Runs the check, and asserts that it leaves none of its test objects behind.
    async fn check(behavior: Behavior) -> Result<(), OpenError> {
        let store: Arc<dyn ObjectStore> = Arc::new(Store {
            behavior,
            objects: InMemory::new(),
            writers: Mutex::default(),
            paths: Mutex::default(),
        });
        let (settings, metrics) = (Settings::default(), Metrics::default());
        let bucket = BucketJournals::new(Arc::clone(&store), "j".into(), settings, metrics);
        let checked = bucket.check_conditional_writes().await;
        let objects = store.list(None).map_ok(|it| it.location.to_string());
        let objects: Vec<_> = objects.try_collect().await.unwrap();
        assert_eq!(objects, ["j/check/keep"]);
        checked
    }

    #[tokio::test(start_paused = true)]
    async fn a_correct_store_passes() {
        check(Behavior::Correct).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_lets_two_concurrent_writers_win_fails() {
        let checked = check(Behavior::NotAtomic).await;
        assert!(
            matches!(checked, Err(OpenError::Unconditional)),
            "{checked:?}"
        );
    }

    #[test]
    fn a_failed_write_does_not_hide_two_winners() {
        let failed = Err(Error::Generic {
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
    async fn a_failed_race_does_not_hide_two_winners_of_another() {
        let checked = check(Behavior::NotAtomicOrHanging).await;
        assert!(
            matches!(checked, Err(OpenError::Unconditional)),
            "{checked:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_with_a_slow_lock_passes_within_one_request_timeout() {
        for after_objects in 0..50 {
            let start = Instant::now();
            let checked = check(Behavior::SlowLock { after_objects }).await;
            assert!(
                checked.is_ok(),
                "after {after_objects} objects: {checked:?}"
            );
            assert!(
                start.elapsed() < REQUEST_TIMEOUT,
                "after {after_objects} objects"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_does_not_respond_fails_with_its_own_error() {
        let checked = check(Behavior::Hanging).await;
        assert!(matches!(checked, Err(OpenError::Store(_))), "{checked:?}");
    }
}
