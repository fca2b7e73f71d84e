//! An object store in memory whose requests take simulated time, fail or hang.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use tokio::time::sleep;

/// The duration of a successful request, as is usual for a cloud bucket.
pub(super) const LATENCY: Duration = Duration::from_millis(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Every request gets an error response.
    Failing,
    /// No request gets a response, so each ends with the client's timeout.
    Hanging,
    /// Every request succeeds after this time.
    Slow(Duration),
}

/// Clones are the same bucket.
#[derive(Debug, Clone)]
pub(super) struct SimulatedBucket {
    objects: Arc<InMemory>,
    fault: Arc<Mutex<Option<Fault>>>,
    client_timeout: Duration,
}

impl SimulatedBucket {
    pub(super) fn new(client_timeout: Duration) -> Self {
        Self {
            objects: Arc::default(),
            fault: Arc::default(),
            client_timeout,
        }
    }

    pub(super) fn set_fault(&self, fault: Option<Fault>) {
        *self.fault.lock() = fault;
    }

    async fn round_trip(&self) -> Result<()> {
        let fault = *self.fault.lock();
        sleep(match fault {
            Some(Fault::Hanging) => self.client_timeout,
            Some(Fault::Slow(latency)) => latency,
            Some(Fault::Failing) | None => LATENCY,
        })
        .await;
        let fault = fault.filter(|it| !matches!(it, Fault::Slow(_)));
        fault.map_or(Ok(()), |fault| {
            Err(object_store::Error::Generic {
                store: "simulated",
                source: format!("{fault:?}").into(),
            })
        })
    }

    /// Delays a streamed response by one round trip.
    fn delay<T: Send + 'static>(
        &self,
        response: BoxStream<'static, Result<T>>,
    ) -> BoxStream<'static, Result<T>> {
        let bucket = self.clone();
        let delayed = async move { bucket.round_trip().await.map(|()| response) };
        stream::once(delayed).try_flatten().boxed()
    }
}

impl fmt::Display for SimulatedBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("simulated bucket")
    }
}

#[tonic::async_trait]
impl ObjectStore for SimulatedBucket {
    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.round_trip().await?;
        self.objects.get_opts(path, options).await
    }

    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.round_trip().await?;
        self.objects.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.round_trip().await?;
        self.objects.put_multipart_opts(path, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.delay(self.objects.delete_stream(paths))
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.delay(self.objects.list(prefix))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.round_trip().await?;
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.round_trip().await?;
        self.objects.copy_opts(from, to, options).await
    }
}
