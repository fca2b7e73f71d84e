//! The checks at startup, on a bucket that accepts one write per second to each name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::join_all;
use http::header::{CONTENT_LENGTH, ETAG, IF_NONE_MATCH};
use http::{Method, Response};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::path::Path;
use parking_lot::Mutex;
use takt_journal::bucket::{self, BucketJournals};
use takt_journal::{Metrics, OpenError};
use tokio::time::Instant;

use super::{settings, try_put};
use crate::ConditionalWriteSupport;
use crate::open::{Backend, BackendClient, S3, Settings};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behavior {
    /// A write that fails its condition counts towards the limit.
    Strict,
    /// A write that fails its condition is never throttled, and does not count.
    Lenient,
    /// Like `Strict`, but throttles with HTTP 503 and the code `SlowDown`.
    SlowsDown,
    IgnoresConditions,
    /// Stores a new object that was written with a condition, but responds with a server error.
    LosesResponses,
    ThrottlesEverything,
}

/// As much of S3 as the checks need. It keeps deleted objects.
#[derive(Debug, Clone)]
struct ThrottlingBucket {
    behavior: Behavior,
    /// The content of each object, and the time of the last write that counted.
    objects: Arc<Mutex<BTreeMap<String, (Bytes, Instant)>>>,
}

impl ThrottlingBucket {
    fn new(behavior: Behavior) -> Self {
        Self {
            behavior,
            objects: Arc::default(),
        }
    }

    /// Returns a client. `object_store` itself retries its requests until `deadline`.
    fn client(&self, deadline: Duration) -> BackendClient {
        let backend = Backend::S3(S3 {
            bucket: "traces".to_owned(),
            endpoint: Some("127.0.0.1:1".to_owned()),
            access_key: Some("test".into()),
            secret_key: Some("test".into()),
            insecure: true,
            forcepathstyle: true,
            ..S3::default()
        });
        let settings = Settings {
            deadline,
            ..settings(backend, &[])
        };
        BackendClient::connect(&settings, self.clone()).unwrap()
    }

    async fn check_as_cluster_member(&self) -> Result<(), OpenError> {
        let objects = self.client(Duration::ZERO).objects;
        let settings = bucket::Settings::default();
        let journals = BucketJournals::new(objects, "j".into(), settings, Metrics::default());
        Box::pin(journals.check_conditional_writes()).await
    }

    /// Applies a PUT request, and returns the status of its response.
    fn put(&self, name: &str, content: Bytes, is_conditional: bool) -> u16 {
        if self.behavior == Behavior::ThrottlesEverything {
            return 429;
        }
        let mut objects = self.objects.lock();
        let Some((stored, written_at)) = objects.get_mut(name) else {
            objects.insert(name.to_owned(), (content, Instant::now()));
            let is_lost = is_conditional && self.behavior == Behavior::LosesResponses;
            return if is_lost { 500 } else { 200 };
        };

        let is_conflict = is_conditional && self.behavior != Behavior::IgnoresConditions;
        if is_conflict && self.behavior == Behavior::Lenient {
            return 412;
        }
        if written_at.elapsed() < Duration::from_secs(1) {
            return 429;
        }
        *written_at = Instant::now();
        if is_conflict {
            return 412;
        }
        *stored = content;
        200
    }
}

impl HttpConnector for ThrottlingBucket {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for ThrottlingBucket {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        const DELETED: &str = "<DeleteResult><Deleted><Key>any</Key></Deleted></DeleteResult>";
        const SLOW_DOWN: &str = "<Error><Code>SlowDown</Code></Error>";
        let (head, body) = request.into_parts();
        let body = to_bytes(Body::new(body), usize::MAX).await.unwrap();
        let name = head.uri.path();

        let (status, content) = if head.method == Method::PUT {
            let is_conditional = head.headers.contains_key(IF_NONE_MATCH);
            match self.put(name, body, is_conditional) {
                429 if self.behavior == Behavior::SlowsDown => (503, Bytes::from(SLOW_DOWN)),
                status => (status, Bytes::new()),
            }
        } else if head.method.is_safe() {
            let objects = self.objects.lock();
            match objects.get(name) {
                Some((content, _)) => (200, content.clone()),
                None => (404, Bytes::new()),
            }
        } else {
            (200, Bytes::from(DELETED))
        };
        let response = Response::builder()
            .status(status)
            .header(ETAG, "\"1\"")
            .header(CONTENT_LENGTH, content.len());
        Ok(response.body(content.into()).unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn many_processes_that_start_together_pass_the_bucket_check() {
    for behavior in [Behavior::Strict, Behavior::Lenient, Behavior::SlowsDown] {
        let bucket = ThrottlingBucket::new(behavior);
        for checked in join_all((0..40).map(|_| bucket.check_as_cluster_member())).await {
            assert!(checked.is_ok(), "{behavior:?}: {checked:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn throttling_does_not_hide_that_a_bucket_ignores_conditions() {
    let bucket = ThrottlingBucket::new(Behavior::IgnoresConditions);
    let checked = bucket.check_as_cluster_member().await;
    assert!(
        matches!(checked, Err(OpenError::Unconditional)),
        "{checked:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_probe_is_not_misled_by_throttling_or_a_lost_response() {
    use ConditionalWriteSupport::{Enforced, Ignored};
    for (behavior, deadline, expected) in [
        (Behavior::Strict, Duration::ZERO, Enforced),
        (Behavior::Lenient, Duration::ZERO, Enforced),
        (Behavior::IgnoresConditions, Duration::ZERO, Ignored),
        (Behavior::LosesResponses, Duration::from_secs(600), Enforced),
    ] {
        let client = ThrottlingBucket::new(behavior).client(deadline);
        let path = Path::from("probe");
        let found = ConditionalWriteSupport::probe_new_path(&*client.objects, &path).await;
        assert_eq!(found.unwrap(), expected, "{behavior:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_stays_throttled_fails_with_the_buckets_response() {
    let client = ThrottlingBucket::new(Behavior::ThrottlesEverything).client(Duration::ZERO);
    let error = try_put(&client).await.unwrap_err().to_string();
    assert!(error.contains("429"), "{error}");
}
