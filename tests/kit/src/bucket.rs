//! A strict mock of the XML API of S3 and Google Cloud Storage that injects faults. It can also proxy a real server.
//!
//! It supports only what Takt's client uses: put (also conditional), multipart upload, ranged get, head, list and
//! delete.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Query, Request, State};
use axum::response::Response;
use bytes::Bytes;
use chrono::{DateTime, SecondsFormat, Utc};
use futures::{StreamExt as _, stream};
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_NONE_MATCH, LAST_MODIFIED, RANGE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use takt_kit::{Clock as _, SystemClock};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

/// Maximum number of entries on one page of a listing.
const PAGE: usize = 100;
/// Minimum size of each part of a multipart upload, except the last.
const MIN_PART_BYTES: usize = 5 << 20;

/// A mock object store on loopback, which serves until it is dropped.
#[derive(Debug)]
pub struct Bucket {
    address: String,
    serving: JoinHandle<std::io::Result<()>>,
    state: Arc<BucketState>,
}

#[derive(Debug)]
struct BucketState {
    /// The objects with their write times, which Takt needs to clean up old unfinished writes.
    objects: Mutex<BTreeMap<String, (Bytes, DateTime<Utc>)>>,
    /// The parts of the multipart uploads that are in progress, by upload id and part number.
    uploads: Mutex<BTreeMap<String, BTreeMap<u32, Bytes>>>,
    uploads_begun: AtomicU64,
    requests: AtomicUsize,
    is_unavailable: AtomicBool,
    /// Whether a create-if-absent PUT overwrites an existing object.
    ignores_conditions: AtomicBool,
    rejects_conditions: AtomicBool,
    fails_preconditions: AtomicBool,
    reports_versions: AtomicBool,
    delay_millis: AtomicU64,
    /// One in this many requests gets a fault. 0 disables faults.
    fails: AtomicUsize,
    hold: parking_lot::Mutex<WriteHold>,
    /// The client and address of the real server, if this is a proxy.
    upstream: Option<(reqwest::Client, String)>,
}

/// The state of [`Bucket::hold_writes`].
#[derive(Debug, Default)]
struct WriteHold {
    part_of_name: Option<String>,
    is_reached: bool,
}

/// A delay that exceeds the client's timeout.
const SLOW: Duration = Duration::from_secs(2);

impl Bucket {
    /// Starts a bucket that rejects, truncates or delays one in `fails` requests. 0 disables faults.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub async fn start(fails: usize) -> std::io::Result<Self> {
        Self::serve(fails, None).await
    }

    /// Starts a proxy for `server` that injects the same faults as [`Self::start`].
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_proxy(server: &str, fails: usize) -> std::io::Result<Self> {
        Self::serve(
            fails,
            Some((crate::client::plain_http_client(), server.to_owned())),
        )
        .await
    }

    async fn serve(
        fails: usize,
        upstream: Option<(reqwest::Client, String)>,
    ) -> std::io::Result<Self> {
        let state = Arc::new(BucketState {
            objects: Mutex::default(),
            uploads: Mutex::default(),
            uploads_begun: AtomicU64::default(),
            requests: AtomicUsize::new(0),
            fails: fails.into(),
            hold: parking_lot::Mutex::default(),
            upstream,
            ignores_conditions: AtomicBool::default(),
            rejects_conditions: AtomicBool::default(),
            fails_preconditions: AtomicBool::default(),
            reports_versions: AtomicBool::default(),
            delay_millis: AtomicU64::default(),
            is_unavailable: AtomicBool::default(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = format!("http://{}", listener.local_addr()?);
        let router = Router::new()
            .fallback(handle_request)
            .with_state(Arc::clone(&state));
        let serving = async move { axum::serve(listener, router).await };
        #[expect(clippy::disallowed_methods, reason = "a server for tests")]
        let serving = tokio::spawn(serving);
        Ok(Self {
            address,
            serving,
            state,
        })
    }

    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sets whether every request gets status 503.
    pub fn set_unavailable(&self, away: bool) {
        self.state.is_unavailable.store(away, Ordering::SeqCst);
    }

    /// Injects a fault into one in `one_of` requests. 0 disables faults.
    pub fn fail_one_in(&self, one_of: usize) {
        self.state.fails.store(one_of, Ordering::SeqCst);
    }

    /// Delays each later request by `millis` milliseconds.
    pub fn set_delay(&self, millis: u64) {
        self.state.delay_millis.store(millis, Ordering::SeqCst);
    }

    /// Makes later create-if-absent PUTs overwrite existing objects.
    pub fn ignore_conditions(&self) {
        self.state.ignores_conditions.store(true, Ordering::SeqCst);
    }

    /// Sets whether every create-only PUT fails. Has no effect on requests that a proxy forwards.
    pub fn reject_conditions(&self, reject: bool) {
        let rejects = &self.state.rejects_conditions;
        rejects.store(reject, Ordering::SeqCst);
    }

    /// Sets whether every create-only PUT gets status 412, even if the object does not exist. Has no effect on requests
    /// that a proxy forwards.
    pub fn fail_preconditions(&self, fail: bool) {
        self.state.fails_preconditions.store(fail, Ordering::SeqCst);
    }

    /// Makes the response to each later PUT name a version, as a versioned bucket does. Old versions are not kept.
    pub fn report_versions(&self) {
        self.state.reports_versions.store(true, Ordering::SeqCst);
    }

    /// Holds each later PUT whose name contains `part_of_name`: it stores nothing and never gets a response. `None` holds no more.
    pub fn hold_writes(&self, part_of_name: Option<&str>) {
        *self.state.hold.lock() = WriteHold {
            part_of_name: part_of_name.map(str::to_owned),
            is_reached: false,
        };
    }

    /// Whether a write has been held since the last call of [`hold_writes`](Self::hold_writes).
    #[must_use]
    pub fn has_held_write(&self) -> bool {
        self.state.hold.lock().is_reached
    }

    /// Stores an object without a request.
    pub async fn insert(&self, name: &str, object: Bytes) {
        let headers = HeaderMap::new();
        self.state.put(name.to_owned(), &headers, object).await;
    }

    /// The names of all objects.
    pub async fn object_names(&self) -> Vec<String> {
        self.state.objects.lock().await.keys().cloned().collect()
    }

    /// Returns all objects with their names.
    pub async fn objects(&self) -> Vec<(String, Bytes)> {
        let objects = self.state.objects.lock().await;
        let named = objects.iter();
        named
            .map(|(key, (object, _))| (key.clone(), object.clone()))
            .collect()
    }

    /// Returns the objects whose names end with `name`.
    pub async fn objects_with_suffix(&self, name: &str) -> Vec<Bytes> {
        let objects = self.state.objects.lock().await;
        let found = objects.iter().filter(|(key, _)| key.ends_with(name));
        found.map(|(_, (object, _))| object.clone()).collect()
    }

    /// Returns the number of multipart uploads that are neither completed nor aborted.
    pub async fn open_uploads(&self) -> usize {
        self.state.uploads.lock().await.len()
    }

    /// Returns the number of requests received.
    #[must_use]
    pub fn request_count(&self) -> usize {
        self.state.requests.load(Ordering::SeqCst)
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn handle_request(
    State(state): State<Arc<BucketState>>,
    Query(query): Query<BTreeMap<String, String>>,
    request: Request,
) -> Response {
    let number = state.requests.fetch_add(1, Ordering::SeqCst) + 1;
    if state.is_unavailable.load(Ordering::SeqCst) {
        return text_response(StatusCode::SERVICE_UNAVAILABLE, "");
    }
    if state.should_hold(request.method(), request.uri().path()) {
        return std::future::pending().await;
    }
    if let delay @ 1.. = state.delay_millis.load(Ordering::SeqCst) {
        tokio::time::sleep(Duration::from_millis(delay)).await;
    }
    let one_of = state.fails.load(Ordering::SeqCst);
    let fails = one_of > 0 && number % one_of == 0;
    let kind = number / one_of.max(1) % 5;
    match (fails, kind) {
        (true, 0) => {
            return text_response(
                StatusCode::SERVICE_UNAVAILABLE,
                "<Error><Code>SlowDown</Code></Error>",
            );
        }
        (true, 1) => tokio::time::sleep(SLOW).await,
        (true, 2) => tokio::time::sleep(Duration::from_millis(100)).await,
        _ => {}
    }
    let answer = match &state.upstream {
        Some((client, server)) => forward(client, server, request).await,
        None => state.execute(&query, request).await,
    };
    match (fails, kind) {
        (true, 3) => truncate_response(answer, false).await,
        (true, 4) => truncate_response(answer, true).await,
        _ => answer,
    }
}

async fn forward(client: &reqwest::Client, server: &str, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    // The path and headers stay unchanged, because the signature covers them.
    let request = client.request(parts.method, format!("{server}{}", parts.uri));
    let answered = request.headers(parts.headers).body(body).send().await;
    match answered {
        Ok(answer) => http::Response::from(answer).map(Body::new),
        Err(error) => text_response(StatusCode::BAD_GATEWAY, &error.to_string()),
    }
}

/// Announces the full length but sends half of the body. If `slow`, the rest follows after a long delay.
async fn truncate_response(answer: Response, slow: bool) -> Response {
    let (mut parts, body) = answer.into_parts();
    let whole = to_bytes(body, usize::MAX).await.unwrap_or_default();
    if whole.len() < 2 {
        return Response::from_parts(parts, whole.into());
    }
    parts.headers.insert(CONTENT_LENGTH, whole.len().into());
    let (half, rest) = (
        whole.slice(..whole.len() / 2),
        whole.slice(whole.len() / 2..),
    );
    let rest = async move {
        if !slow {
            return Err(std::io::Error::other("cut short"));
        }
        tokio::time::sleep(SLOW).await;
        Ok(rest)
    };
    let pieces = stream::once(async { Ok(half) }).chain(stream::once(rest));
    Response::from_parts(parts, Body::from_stream(pieces))
}

fn text_response(status: StatusCode, text: &str) -> Response {
    let mut answer = Response::new(Body::from(text.to_owned()));
    *answer.status_mut() = status;
    answer
}

impl BucketState {
    /// Returns whether a request must be held, and records that.
    fn should_hold(&self, method: &Method, path: &str) -> bool {
        let mut hold = self.hold.lock();
        let part = hold.part_of_name.as_deref();
        let is_held = *method == Method::PUT && part.is_some_and(|part| path.contains(part));
        hold.is_reached |= is_held;
        is_held
    }

    async fn execute(&self, query: &BTreeMap<String, String>, request: Request) -> Response {
        let (parts, body) = request.into_parts();
        let path = percent_decode(parts.uri.path().trim_start_matches('/'));
        // The first part is the bucket.
        let key = path.split_once('/').map(|(_, key)| key.to_owned());
        let key = key.filter(|key| !key.is_empty());
        let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
        match (parts.method, key) {
            (Method::POST, Some(_)) if query.contains_key("uploads") => self.begin_upload().await,
            (method, Some(key)) if query.contains_key("uploadId") => {
                self.continue_upload(method, key, query, body).await
            }
            (Method::PUT, Some(key)) => self.put(key, &parts.headers, body).await,
            (Method::GET | Method::HEAD, Some(key)) => self.get(&key, &parts.headers).await,
            (Method::DELETE, Some(key)) => {
                let gone = self.objects.lock().await.remove(&key);
                let status = gone.map_or(StatusCode::NOT_FOUND, |_| StatusCode::NO_CONTENT);
                text_response(status, "")
            }
            (Method::GET, None) => self.list(query).await,
            (Method::POST, None) if query.contains_key("delete") => self.delete(&body).await,
            _ => text_response(StatusCode::NOT_IMPLEMENTED, ""),
        }
    }

    async fn begin_upload(&self) -> Response {
        let id = self
            .uploads_begun
            .fetch_add(1, Ordering::SeqCst)
            .to_string();
        let text = format!(
            "<InitiateMultipartUploadResult><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"
        );
        self.uploads.lock().await.insert(id, BTreeMap::new());
        text_response(StatusCode::OK, &text)
    }

    /// Adds a part to a multipart upload, completes it or aborts it.
    async fn continue_upload(
        &self,
        method: Method,
        key: String,
        query: &BTreeMap<String, String>,
        body: Bytes,
    ) -> Response {
        let (id, mut uploads) = (&query["uploadId"], self.uploads.lock().await);
        let Some(parts) = uploads.get_mut(id) else {
            return text_response(
                StatusCode::NOT_FOUND,
                "<Error><Code>NoSuchUpload</Code></Error>",
            );
        };
        let number = query.get("partNumber").and_then(|it| it.parse().ok());
        match (method, number) {
            (Method::PUT, Some(number)) => {
                let now = DateTime::from_timestamp_nanos(SystemClock.now().0.cast_signed());
                let response =
                    with_object_headers(text_response(StatusCode::OK, ""), &etag(&body), now);
                parts.insert(number, body);
                response
            }
            (Method::POST, None) => {
                if parts
                    .values()
                    .rev()
                    .skip(1)
                    .any(|it| it.len() < MIN_PART_BYTES)
                {
                    return text_response(
                        StatusCode::BAD_REQUEST,
                        "<Error><Code>EntityTooSmall</Code></Error>",
                    );
                }
                let object = Bytes::from(Vec::from_iter(parts.values().map(|it| &it[..])).concat());
                uploads.remove(id);
                let text = format!(
                    "<CompleteMultipartUploadResult><ETag>{}</ETag></CompleteMultipartUploadResult>",
                    etag(&object)
                );
                let stored = self.put(key, &HeaderMap::new(), object).await;
                stored.map(|_| Body::from(text))
            }
            (Method::DELETE, None) => {
                uploads.remove(id);
                text_response(StatusCode::NO_CONTENT, "")
            }
            _ => text_response(StatusCode::NOT_IMPLEMENTED, ""),
        }
    }

    async fn put(&self, key: String, headers: &HeaderMap, body: Bytes) -> Response {
        let if_absent = headers.contains_key(IF_NONE_MATCH)
            || headers
                .get("x-goog-if-generation-match")
                .is_some_and(|value| value == "0");
        if if_absent && self.rejects_conditions.load(Ordering::SeqCst) {
            return text_response(
                StatusCode::BAD_REQUEST,
                "<Error><Code>NotImplemented</Code></Error>",
            );
        }
        let mut objects = self.objects.lock().await;
        let exists = objects.contains_key(&key) || self.fails_preconditions.load(Ordering::SeqCst);
        if if_absent && exists && !self.ignores_conditions.load(Ordering::SeqCst) {
            return text_response(
                StatusCode::PRECONDITION_FAILED,
                "<Error><Code>PreconditionFailed</Code></Error>",
            );
        }
        let (tag, now) = (etag(&body), SystemClock.now().0.cast_signed());
        let now = DateTime::from_timestamp_nanos(now);
        objects.insert(key, (body, now));
        let mut response = with_object_headers(text_response(StatusCode::OK, ""), &tag, now);
        if self.reports_versions.load(Ordering::SeqCst) {
            let version = HeaderValue::from_static("1");
            response.headers_mut().insert("x-amz-version-id", version);
        }
        response
    }

    async fn get(&self, key: &str, headers: &HeaderMap) -> Response {
        let Some((object, modified)) = self.objects.lock().await.get(key).cloned() else {
            return text_response(
                StatusCode::NOT_FOUND,
                "<Error><Code>NoSuchKey</Code></Error>",
            );
        };
        let tag = etag(&object);
        let range = headers.get(RANGE).and_then(|range| range.to_str().ok());
        let range = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-'));
        let Some((from, to)) = range else {
            let mut answer =
                with_object_headers(Response::new(Body::from(object.clone())), &tag, modified);
            answer
                .headers_mut()
                .insert(CONTENT_LENGTH, object.len().into());
            return answer;
        };
        let from: usize = from.parse().unwrap_or(0);
        let to = to
            .parse()
            .unwrap_or(usize::MAX)
            .min(object.len().saturating_sub(1));
        if from > to {
            return text_response(StatusCode::RANGE_NOT_SATISFIABLE, "");
        }
        let mut answer = Response::new(Body::from(object.slice(from..=to)));
        *answer.status_mut() = StatusCode::PARTIAL_CONTENT;
        let sent = format!("bytes {from}-{to}/{}", object.len());
        let sent = sent.parse().expect("numbers are a header");
        answer.headers_mut().insert(CONTENT_RANGE, sent);
        with_object_headers(answer, &tag, modified)
    }

    async fn delete(&self, body: &[u8]) -> Response {
        let text = String::from_utf8_lossy(body);
        let mut objects = self.objects.lock().await;
        let mut answer = "<DeleteResult>".to_owned();
        for key in text.split("<Key>").skip(1) {
            let key = key.split("</Key>").next().unwrap_or_default();
            objects.remove(&key.replace("&amp;", "&"));
            let _written = write!(answer, "<Deleted><Key>{key}</Key></Deleted>");
        }
        text_response(StatusCode::OK, &(answer + "</DeleteResult>"))
    }

    async fn list(&self, query: &BTreeMap<String, String>) -> Response {
        let of = |name: &str| query.get(name).map_or("", String::as_str);
        let (prefix, delimiter) = (of("prefix"), of("delimiter"));
        let after = of("continuation-token").max(of("start-after"));
        let objects = self.objects.lock().await;
        let mut answer = "<ListBucketResult>".to_owned();
        let (mut listed, mut last) = (0, "");
        let mut group = None;
        for (key, (object, modified)) in objects.range(prefix.to_owned()..) {
            let Some(rest) = key.strip_prefix(prefix) else {
                break;
            };
            let end = rest.find(delimiter).filter(|_| !delimiter.is_empty());
            let common = end.map(|end| &key[..prefix.len() + end + 1]);
            if key.as_str() <= after
                || (common.is_some() && common == group)
                || common.is_some_and(|common| after.starts_with(common))
            {
                continue;
            }
            if listed == PAGE {
                let _written = write!(
                    answer,
                    "<NextContinuationToken>{}</NextContinuationToken>",
                    escape_xml(last)
                );
                break;
            }
            listed += 1;
            last = key;
            group = common;
            let _written = match common {
                Some(common) => write!(
                    answer,
                    "<CommonPrefixes><Prefix>{}</Prefix></CommonPrefixes>",
                    escape_xml(common)
                ),
                None => write!(
                    answer,
                    "<Contents><Key>{}</Key><Size>{}</Size><LastModified>{}</LastModified><ETag>{}</ETag></Contents>",
                    escape_xml(key),
                    object.len(),
                    modified.to_rfc3339_opts(SecondsFormat::Millis, true),
                    etag(object)
                ),
            };
        }
        text_response(StatusCode::OK, &(answer + "</ListBucketResult>"))
    }
}

fn with_object_headers(mut answer: Response, tag: &str, modified: DateTime<Utc>) -> Response {
    let modified = modified.format("%a, %d %b %Y %T GMT").to_string();
    let headers = answer.headers_mut();
    headers.insert(ETAG, tag.parse().expect("digits are a header"));
    headers.insert(LAST_MODIFIED, modified.parse().expect("a date is a header"));
    headers.insert(
        "x-goog-generation",
        "1".parse().expect("a digit is a header"),
    );
    answer
}

fn etag(object: &[u8]) -> String {
    let sum = fnv::FnvBuildHasher::default().hash_one(object);
    format!("\"{sum:016x}\"")
}

fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn percent_decode(path: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = path.as_bytes();
    while let Some((byte, tail)) = rest.split_first() {
        let code = tail.get(..2).filter(|_| *byte == b'%');
        let code =
            code.and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        match code {
            Some(code) => {
                bytes.push(code);
                rest = &tail[2..];
            }
            None => {
                bytes.push(*byte);
                rest = tail;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
