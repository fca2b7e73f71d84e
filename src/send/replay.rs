//! Reads files on one thread, sends the requests from several tasks, and totals the results.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use takt_kit::{Clock as _, SystemClock};
use takt_model::UnixNano;
use takt_trace::lossless;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Args;
use super::batch::SpanBatcher;
use super::client::{OtlpClient, SendOutcome};
use super::read::{self, EmptyFile, FileChunks, SkippedSpans};
use super::rewrite::{SpanRewrite, random_salt, spans};

/// Totals of a replay.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReplaySummary {
    /// Files read, counted again for every repeat.
    pub(crate) files: u64,
    pub(crate) traces: u64,
    pub(crate) spans: u64,
    pub(crate) requests: u64,
    /// Total number of retries.
    pub(crate) retried: u64,
    /// Spans that the endpoint has rejected permanently.
    pub(crate) rejected: u64,
    /// Spans that could not be delivered within the retry time.
    pub(crate) unsent: u64,
    /// Invalid spans in the files. They are not counted in `spans`.
    pub(crate) skipped: u64,
    /// Requests in the files that have logs, metrics or profiles.
    pub(crate) other_signals: u64,
    /// Some of the reasons why spans were rejected, unsent or skipped.
    pub(crate) reasons: BTreeSet<String>,
    /// Some of the warnings in responses that rejected no spans.
    pub(crate) warnings: BTreeSet<String>,
    pub(crate) seconds: f64,
    /// Whether the replay stopped because the endpoint kept failing.
    pub(crate) is_stopped: bool,
}

/// Maximum number of different reasons, and of different warnings, that are kept.
const MAX_MESSAGES: usize = 5;

/// An encoded request and its number of spans.
#[derive(Debug)]
struct EncodedRequest {
    body: Bytes,
    spans: u64,
}

impl EncodedRequest {
    fn new(request: &ExportTraceServiceRequest) -> Self {
        Self {
            spans: spans(&request.resource_spans).count() as u64,
            body: Bytes::from(lossless::encode(request)),
        }
    }
}

/// Sends one request, with retries. Returns the number of its spans.
///
/// # Errors
/// Fails if any span was not delivered.
pub(crate) async fn deliver(
    client: &OtlpClient,
    request: ExportTraceServiceRequest,
) -> anyhow::Result<u64> {
    let request = EncodedRequest::new(&request);
    let mut summary = ReplaySummary::default();
    summary.add(
        request.spans,
        client.send(request.body, request.spans).await,
    );
    if let Err(error) = summary.ensure_all_delivered() {
        anyhow::bail!("{error}: {}", Vec::from_iter(summary.reasons).join("; "));
    }
    Ok(summary.spans)
}

/// Replays the files. Calls `progress` with the number of spans in each request when that request finishes.
///
/// # Errors
/// Fails if a file cannot be read or the endpoint is invalid. Rejected spans are only counted in the summary.
pub(crate) async fn replay(
    args: Args,
    progress: impl Fn(u64) + Send + Sync + 'static,
) -> anyhow::Result<ReplaySummary> {
    let client = args.destination.client()?;
    let pace = args
        .rate
        .map(|rate| Arc::new(Mutex::new(SpanRateLimiter::new(rate))));
    let concurrency = args.concurrency;
    let (ready, requests) = mpsc::channel(concurrency);
    let requests = Arc::new(Mutex::new(requests));
    let progress = Arc::new(progress);
    let started = Instant::now();

    let reader = tokio::task::spawn_blocking(move || enqueue_all_files(&args, &ready));
    let mut senders = JoinSet::new();
    for _ in 0..concurrency {
        let (client, requests) = (client.clone(), Arc::clone(&requests));
        let (pace, progress) = (pace.clone(), Arc::clone(&progress));
        senders.spawn(async move {
            let mut done = ReplaySummary::default();
            while !client.has_given_up()
                && let Some(request) = next_request(&requests).await
            {
                if let Some(pace) = &pace {
                    pace.lock().await.wait(request.spans).await;
                }
                done.add(
                    request.spans,
                    client.send(request.body, request.spans).await,
                );
                progress(request.spans);
            }
            done
        });
    }
    drop(requests);
    let mut sum = ReplaySummary::default();
    while let Some(done) = senders.join_next().await {
        sum.merge(done.context("a sender task failed")?);
    }
    let read = reader.await.context("the file reader task failed")??;
    sum.is_stopped = client.has_given_up();
    sum.files = read.files;
    sum.skipped = read.skipped.count;
    sum.other_signals = read.skipped.other_signals;
    sum.reasons.extend(read.skipped.reasons);
    sum.traces = read.traces.len() as u64;
    sum.seconds = started.elapsed().as_secs_f64();
    Ok(sum)
}

async fn next_request(requests: &Mutex<mpsc::Receiver<EncodedRequest>>) -> Option<EncodedRequest> {
    requests.lock().await.recv().await
}

/// Statistics that the file reader collects.
#[derive(Debug, Default)]
struct FileReadStats {
    files: u64,
    empty_files: u64,
    traces: HashSet<Vec<u8>>,
    skipped: SkippedSpans,
}

fn enqueue_all_files(
    args: &Args,
    ready: &mpsc::Sender<EncodedRequest>,
) -> anyhow::Result<FileReadStats> {
    let mut stats = FileReadStats::default();
    let end = if args.now { latest_end_time(args)? } else { 0 };
    for round in 0..args.repeat {
        let round_salt = if round == 0 { 0 } else { random_salt() };
        let shift = if args.now { time_shift_to_now(end) } else { 0 };
        for file in &args.files {
            let salt = if args.fresh_ids {
                random_salt()
            } else {
                round_salt
            };
            let wanted = enqueue_file(args, file, SpanRewrite { salt, shift }, ready, &mut stats)?;
            stats.files += 1;
            if !wanted {
                return Ok(stats);
            }
        }
        ensure!(stats.empty_files < stats.files, "all files are empty");
    }
    Ok(stats)
}

/// Reads one file, applies `change` to its spans, and sends them to `ready` as encoded requests. Returns `false` if the
/// tasks that read from `ready` have stopped.
fn enqueue_file(
    args: &Args,
    file: &std::path::Path,
    change: SpanRewrite,
    ready: &mpsc::Sender<EncodedRequest>,
    stats: &mut FileReadStats,
) -> anyhow::Result<bool> {
    let mut batcher = SpanBatcher::new(args.batch);
    let give =
        |request: ExportTraceServiceRequest| ready.blocking_send(EncodedRequest::new(&request));
    // A span without a timestamp starts at `now`. Subtract the shift, so that the span is in the
    // present after shifting.
    let now = UnixNano(SystemClock.now().0.saturating_sub_signed(change.shift));
    let Some(chunks) = open_unless_empty(args, file, now)? else {
        stats.empty_files += 1;
        return Ok(true);
    };
    for chunk in chunks {
        let chunk = chunk.with_context(|| format!("cannot read `{}`", file.display()))?;
        stats.skipped.append(file, chunk.skipped);
        let mut chunk = chunk.resources;
        change.apply(&mut chunk);
        for span in spans(&chunk) {
            if !stats.traces.contains(&span.trace_id) {
                stats.traces.insert(span.trace_id.clone());
            }
        }
        for resource in chunk {
            if batcher.add(resource, give).is_err() {
                return Ok(false);
            }
        }
    }
    Ok(match batcher.take_remainder() {
        Some(request) => give(request).is_ok(),
        None => true,
    })
}

/// Opens a file. Returns `None` if it is empty and one of several, because the Collector's file exporter leaves empty
/// files when it rotates them.
fn open_unless_empty(
    args: &Args,
    file: &std::path::Path,
    now: UnixNano,
) -> anyhow::Result<Option<FileChunks>> {
    match read::open(file, args.format, now) {
        Err(error) if error.is::<EmptyFile>() && args.files.len() > 1 => Ok(None),
        opened => opened.map(Some),
    }
}

/// Returns the latest end time of any span in the files, in Unix nanoseconds.
fn latest_end_time(args: &Args) -> anyhow::Result<u64> {
    let mut last = 0;
    for file in &args.files {
        // Spans without a time must not count as the latest ones.
        let chunks = open_unless_empty(args, file, UnixNano::MIN)?;
        for chunk in chunks.into_iter().flatten() {
            let chunk = chunk.with_context(|| format!("cannot read `{}`", file.display()))?;
            let ends = spans(&chunk.resources).map(|span| span.end_time_unix_nano);
            last = last.max(ends.max().unwrap_or_default());
        }
    }
    Ok(last)
}

/// Returns the nanoseconds from `end` to now, rounded down to whole milliseconds. Trace analysis relies on the last
/// digits of a timestamp to recognize clocks with millisecond resolution, so the shift must not change them.
fn time_shift_to_now(end: u64) -> i64 {
    let shift = i128::from(SystemClock.now().0) - i128::from(end);
    i64::try_from(shift - shift.rem_euclid(1_000_000)).unwrap_or_default()
}

/// A rate limiter that spreads spans evenly over time.
#[derive(Debug)]
pub(super) struct SpanRateLimiter {
    seconds_per_span: f64,
    next: Instant,
}

impl SpanRateLimiter {
    #[expect(
        clippy::cast_precision_loss,
        reason = "nobody asks for 2^53 spans a second"
    )]
    pub(super) fn new(spans_per_second: usize) -> Self {
        Self {
            seconds_per_span: 1.0 / spans_per_second as f64,
            next: Instant::now(),
        }
    }

    /// Waits until a request with `spans` spans may be sent. Idle time does not allow a later burst.
    #[expect(
        clippy::cast_precision_loss,
        reason = "requests are smaller than 2^53 spans"
    )]
    pub(super) async fn wait(&mut self, spans: u64) {
        let turn = self.next.max(Instant::now());
        self.next = turn + Duration::from_secs_f64(self.seconds_per_span * spans as f64);
        tokio::time::sleep_until(turn).await;
    }
}

impl ReplaySummary {
    fn add(&mut self, spans: u64, outcome: SendOutcome) {
        self.spans += spans;
        self.requests += 1;
        self.retried += outcome.retries;
        self.rejected += outcome.rejected;
        self.unsent += outcome.unsent;
        match outcome.rejected + outcome.unsent {
            0 => insert_up_to_limit(&mut self.warnings, outcome.reason),
            _ => insert_up_to_limit(&mut self.reasons, outcome.reason),
        }
    }

    fn merge(&mut self, other: Self) {
        self.spans += other.spans;
        self.requests += other.requests;
        self.retried += other.retried;
        self.rejected += other.rejected;
        self.unsent += other.unsent;
        insert_up_to_limit(&mut self.reasons, other.reasons);
        insert_up_to_limit(&mut self.warnings, other.warnings);
    }

    /// Checks that every span was delivered.
    ///
    /// # Errors
    /// Fails if spans were rejected, unsent or skipped. The error counts each kind. Also fails if the files have only
    /// other signals.
    pub(super) fn ensure_all_delivered(&self) -> anyhow::Result<()> {
        let total = self.spans + self.skipped;
        anyhow::ensure!(
            total > 0 || self.other_signals == 0,
            "the files have no spans, only logs, metrics or profiles"
        );

        let failures = [
            (self.rejected, "were rejected"),
            (self.unsent, "could not be delivered"),
            (self.skipped, "are invalid and were skipped"),
        ];
        let failures: Vec<String> = failures
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, outcome)| format!("{count} of {total} spans {outcome}"))
            .collect();
        anyhow::ensure!(failures.is_empty(), "{}", failures.join("; "));
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "spans are fewer than 2^53")]
    pub(crate) fn spans_per_second(&self) -> f64 {
        self.spans as f64 / self.seconds.max(1e-9)
    }
}

fn insert_up_to_limit(kept: &mut BTreeSet<String>, messages: impl IntoIterator<Item = String>) {
    for message in messages {
        if kept.len() < MAX_MESSAGES {
            kept.insert(message);
        }
    }
}

impl fmt::Display for ReplaySummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, number) in [
            ("files", self.files),
            ("traces", self.traces),
            ("spans", self.spans),
            ("refused", self.rejected),
            ("requests", self.requests),
            ("retried", self.retried),
        ] {
            writeln!(f, "{name:<9} {number}")?;
        }
        for (name, number) in [("unsent", self.unsent), ("skipped", self.skipped)] {
            if number > 0 {
                writeln!(f, "{name:<9} {number}")?;
            }
        }
        if self.other_signals > 0 {
            let count = self.other_signals;
            writeln!(
                f,
                "ignored   {count} (requests with logs, metrics or profiles)"
            )?;
        }
        writeln!(f, "seconds   {:.3}", self.seconds)?;
        writeln!(f, "spans/s   {:.0}", self.spans_per_second())?;
        for reason in &self.reasons {
            writeln!(f, "because   {reason}")?;
        }
        for warning in &self.warnings {
            writeln!(f, "warning   {warning}")?;
        }
        if self.is_stopped {
            writeln!(
                f,
                "stopped   the endpoint did not recover within --retry-for; any remaining spans were not sent"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moving_spans_to_now_keeps_their_fractions_of_a_millisecond() {
        for end in [1, 1_700_000_000_123_456_789, 4_000_000_000_000_000_007] {
            assert_eq!(time_shift_to_now(end) % 1_000_000, 0);
        }
    }

    #[test]
    fn a_span_keeps_its_type_in_every_otlp_file() {
        use takt_trace::encode::{from_otlp_json, to_otlp_json};

        let json = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"5b8efff798038103d269b633813fc60c","spanId":"eee19b7ec3c1b174","type":"db.client"}]}]}]}"#;
        let proto = from_otlp_json(json.as_bytes()).unwrap();
        let length = u32::try_from(proto.len()).unwrap().to_le_bytes();
        let frame = [&length[..], &proto[..]].concat();
        let mut response = Vec::new();
        takt_trace::wire::put_bytes(&mut response, 1, &proto);

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("trace");
        for content in [json.as_bytes().to_vec(), frame, response, proto] {
            std::fs::write(&path, content).unwrap();
            let chunks = read::open(&path, None, UnixNano::MIN).unwrap();
            let request = ExportTraceServiceRequest {
                resource_spans: chunks.flat_map(|it| it.unwrap().resources).collect(),
            };

            let sent = EncodedRequest::new(&request).body;
            assert_eq!(to_otlp_json(&sent).unwrap(), json);
        }
    }
}
