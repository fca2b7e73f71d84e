//! Brings samples from a log on this machine's disk to who takes them by Prometheus' remote write.
//!
//! Each tenant has a line of its own to each endpoint, in which requests go one after the other: so samples of a series come in
//! their order, and a tenant or an endpoint that is refused holds up no other. Where the lines stand is noted in the log. After a
//! crash the requests of the last seconds go again, which a receiver passes over or refuses.

mod encode;
mod send;

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Certificate, Url};
use serde::{Deserialize, Serialize};
use takt_follower::ViewHandle;
use takt_journal::{Note, Offset, Taken};
use takt_kit::rate::Throttle;
use takt_kit::{Backoff, Tasks};
use takt_model::TenantId;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

pub use self::encode::WriteRequest;
use self::send::{Failure, Sender};
pub use self::send::{SendError, client_builder, send_once};
use crate::{Metrics, metrics};

const VERSION: HeaderName = HeaderName::from_static("x-prometheus-remote-write-version");
const BATCH_BYTES: usize = 4 << 20;
/// How often it is noted where the lines stand.
const NOTE_EVERY: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// A receiver may ask for so long a pause.
const PAUSE_MOST: Duration = Duration::from_secs(60);
/// So long a process that stops goes on sending. What is left goes at its next start.
const LAST_SEND: Duration = Duration::from_secs(5);
/// Between two warnings of one endpoint.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Who takes samples.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// It is known by this in metrics, and after a restart.
    pub name: String,
    pub url: Url,
    pub version: Version,
    pub authorization: Option<HeaderValue>,
    /// In its place for some tenants, by their names.
    pub of_tenants: BTreeMap<String, HeaderValue>,
    /// Trusted besides those of the system.
    pub authorities: Vec<Certificate>,
    /// Of one request.
    pub timeout: Duration,
}

/// Of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    One,
    Two,
}

impl Version {
    /// Returns the request headers that the protocol requires.
    #[must_use]
    pub fn headers(self) -> HeaderMap {
        let (content_type, version) = match self {
            Self::One => ("application/x-protobuf", "0.1.0"),
            Self::Two => (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                "2.0.0",
            ),
        };
        HeaderMap::from_iter([
            (CONTENT_TYPE, HeaderValue::from_static(content_type)),
            (CONTENT_ENCODING, HeaderValue::from_static("snappy")),
            (VERSION, HeaderValue::from_static(version)),
        ])
    }
}

/// One for each process.
#[derive(Debug)]
pub struct Queue {
    taken: Taken,
    senders: Vec<Arc<Sender>>,
    max_bytes: usize,
    metrics: Metrics,
    /// Those with requests that wait. Each has one attempt under way.
    lines: BTreeMap<Key, Line>,
    /// The records from the first that waits on, with their bytes, and the sum of those.
    held: (VecDeque<(Offset, usize)>, usize),
    /// One past the last record that is in its lines.
    next: Offset,
    /// As the last run left it, and as it was noted last.
    earlier: Progress,
    noted: Progress,
    /// For each endpoint.
    warnings: Vec<Throttle>,
}

/// The number of an endpoint, and a tenant.
type Key = (usize, TenantId);
type Attempts = FuturesUnordered<BoxFuture<'static, (Key, Offset, Result<(), Failure>)>>;

#[derive(Debug)]
struct Line {
    records: VecDeque<Offset>,
    /// Before the next attempt; none unless the last has failed.
    pause: Duration,
    backoff: Backoff,
}

impl Default for Line {
    fn default() -> Self {
        Self {
            records: VecDeque::new(),
            pause: Duration::ZERO,
            backoff: BACKOFF,
        }
    }
}

/// All before `next` is done with, but for what the lines have that are `behind`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    next: u64,
    /// By endpoint and tenant, the first record that waits.
    behind: BTreeMap<String, BTreeMap<String, u64>>,
}

impl Queue {
    /// Over a log that holds no more than `max_bytes`: then the oldest samples go.
    ///
    /// # Errors
    /// When this machine has no roots to trust, so that there is no TLS.
    pub fn new(
        taken: Taken,
        endpoints: Vec<Endpoint>,
        max_bytes: usize,
        view: &ViewHandle,
        metrics: Metrics,
    ) -> reqwest::Result<Self> {
        let sender =
            |endpoint| Sender::new(endpoint, Arc::clone(&taken.log), view.clone()).map(Arc::new);
        let senders: Vec<_> = endpoints
            .into_iter()
            .map(sender)
            .collect::<Result<_, _>>()?;
        let earlier = taken
            .cuts
            .usage()
            .and_then(|json| serde_json::from_str(json).ok());
        let earlier: Progress = earlier.unwrap_or_default();
        Ok(Self {
            warnings: senders
                .iter()
                .map(|_| Throttle::every(WARN_EVERY))
                .collect(),
            senders,
            max_bytes,
            metrics,
            lines: BTreeMap::new(),
            held: Default::default(),
            next: taken.cuts.mark(),
            noted: earlier.clone(),
            earlier,
            taken,
        })
    }

    /// Sends until stopped, and then what receivers take at once.
    ///
    /// # Errors
    /// Never; the type is what [`Tasks::spawn`] takes.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), Infallible> {
        let (mut end, mut attempts) = (self.taken.log.watch(), Attempts::new());
        let (mut tick, mut stopped) = (interval(NOTE_EVERY), None::<Instant>);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let to = *end.borrow_and_update();
            while self.next < to {
                self.line_up(to, &mut attempts).await;
            }
            let all_fail = || self.lines.values().all(|line| !line.pause.is_zero());
            if stopped.is_some_and(|at| at.elapsed() >= LAST_SEND || all_fail()) {
                break;
            }
            tokio::select! {
                () = tasks.stopped(), if stopped.is_none() => stopped = Some(Instant::now()),
                Ok(()) = end.changed() => {}
                Some((key, offset, sent)) = attempts.next() => self.settle(key, offset, sent, &attempts),
                _ = tick.tick() => self.note().await,
            }
        }
        self.note().await;
        self.taken.log.close().await;
        Ok(())
    }

    /// Puts the next records into their lines.
    async fn line_up(&mut self, end: Offset, attempts: &mut Attempts) {
        let batch = match self.taken.log.read(self.next, BATCH_BYTES).await {
            Ok(batch) => batch,
            Err(error) => {
                tracing::error!(%error, "cannot read samples from the remote write queue; these samples are lost");
                self.next = end;
                return;
            }
        };
        self.next = batch.next;
        for record in batch.records {
            self.held.0.push_back((record.offset, record.size()));
            self.held.1 += record.size();
            for (number, sender) in self.senders.iter().enumerate() {
                let behind = self.earlier.behind.get(&sender.endpoint.name);
                let first = behind.and_then(|it| it.get(record.tenant.as_str()));
                if record.offset.0 < *first.unwrap_or(&self.earlier.next) {
                    continue;
                }
                let key = (number, record.tenant.clone());
                let line = self.lines.entry(key).or_insert_with_key(|key| {
                    attempts.push(attempt(sender, key.clone(), record.offset, Duration::ZERO));
                    Line::default()
                });
                line.records.push_back(record.offset);
            }
        }
    }

    /// Takes what has become of an attempt, and begins the next one of its line.
    fn settle(&mut self, key: Key, offset: Offset, sent: Result<(), Failure>, attempts: &Attempts) {
        let mut line = self.lines.remove(&key).unwrap_or_default();
        // Otherwise it was dropped meanwhile.
        if line.records.front() == Some(&offset) {
            let outcome;
            (outcome, line.pause) = match &sent {
                Ok(()) => ("delivered", Duration::ZERO),
                Err(Failure::ForGood(_)) => ("refused", Duration::ZERO),
                Err(Failure::ForNow(_, asked)) => {
                    ("retried", line.backoff.delay().max(PAUSE_MOST.min(*asked)))
                }
            };
            if line.pause.is_zero() {
                line.records.pop_front();
                line.backoff.reset();
            }
            self.count(&key, outcome, 1, sent.err().map(|it| it.to_string()));
        }
        if let Some(next) = line.records.front() {
            attempts.push(attempt(
                &self.senders[key.0],
                key.clone(),
                *next,
                line.pause,
            ));
            self.lines.insert(key, line);
        }
    }

    fn count(
        &mut self,
        (number, tenant): &Key,
        outcome: &'static str,
        requests: usize,
        why: Option<String>,
    ) {
        let endpoint = self.senders[*number].endpoint.name.clone();
        if let Some(why) = why.filter(|_| self.warnings[*number].passes()) {
            tracing::warn!(endpoint, %tenant, outcome, why, "remote write did not deliver samples; `takt_generator_requests_total` counts every failure");
        }
        let labels = metrics::Outcome { endpoint, outcome };
        self.metrics
            .requests
            .get_or_create(&labels)
            .inc_by(requests as u64);
    }

    /// Lets go of what is done with, and of the oldest that there is no room for. Returns the first record that stays.
    fn trim(&mut self) -> Offset {
        let fronts = self.lines.values().filter_map(|line| line.records.front());
        let (waiting, (held, bytes)) = (fronts.min().copied().unwrap_or(self.next), &mut self.held);
        while let Some((_, size)) =
            held.pop_front_if(|(offset, _)| *offset < waiting || *bytes > self.max_bytes)
        {
            *bytes -= size;
        }
        let first = held.front().map_or(self.next, |(offset, _)| *offset);
        let dropped = self.lines.iter_mut().filter_map(|(key, line)| {
            let count = line.records.partition_point(|offset| *offset < first);
            line.records.drain(..count);
            (count > 0).then(|| (key.clone(), count))
        });
        for (key, count) in dropped.collect::<Vec<_>>() {
            let why = "the queue is full (`metrics_generator.storage.max_bytes`)";
            self.count(&key, "dropped", count, Some(why.to_owned()));
        }
        first
    }

    /// Writes down where the lines stand, if that has changed.
    async fn note(&mut self) {
        let first = self.trim();
        let mut progress = Progress {
            next: self.next.0,
            behind: BTreeMap::new(),
        };
        let mut waiting = vec![0; self.senders.len()];
        for ((number, tenant), line) in &self.lines {
            let behind = progress
                .behind
                .entry(self.senders[*number].endpoint.name.clone());
            behind
                .or_default()
                .extend(line.records.front().map(|it| (tenant.to_string(), it.0)));
            waiting[*number] += line.records.len();
        }
        let gauged = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.metrics.queued_bytes.set(gauged(self.held.1));
        for (sender, waiting) in self.senders.iter().zip(waiting) {
            let labels = metrics::Endpoint {
                endpoint: sender.endpoint.name.clone(),
            };
            self.metrics
                .waiting
                .get_or_create(&labels)
                .set(gauged(waiting));
        }
        if progress == self.noted {
            return;
        }
        let json = serde_json::to_string(&progress).expect("texts and numbers always serialise");
        let noted = self.taken.log.note(vec![Note::Usage(json.into())]).await;
        match noted.and(self.taken.log.forget(first).await) {
            Ok(()) => self.noted = progress,
            Err(error) => {
                tracing::debug!(%error, "cannot save the remote write progress; retrying")
            }
        }
    }
}

fn attempt(
    sender: &Arc<Sender>,
    key: Key,
    offset: Offset,
    pause: Duration,
) -> BoxFuture<'static, (Key, Offset, Result<(), Failure>)> {
    let sender = Arc::clone(sender);
    async move {
        sleep(pause).await;
        let sent = sender.send(&key.1, offset).await;
        (key, offset, sent)
    }
    .boxed()
}

#[cfg(test)]
mod tests;
