//! With `cluster.ack: disk`, a process acknowledges spans from a journal on its own disk and uploads them to the bucket
//! afterwards.
//!
//! A process that is killed uploads the rest at its next start, and may then upload the last batch twice.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use takt_follower::ViewHandle;
use takt_journal::{AppendError, Appender, Offset, OpenedLog, ReadError, Record};
use takt_kit::{Clock, Tasks};
use takt_lane::Lanes;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Bytes of records to read for one upload. By default, that much fills one object of the journal in the bucket.
const BATCH_BYTES: usize = 8 << 20;
const RETRY: Duration = Duration::from_millis(250);
/// Time allowed for pending uploads. It normally covers two writes to the bucket: the one in flight and the next.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that is added to `UPLOAD_TIMEOUT` while the bucket is slow.
const MAX_SLOW_UPLOAD_WAIT: Duration = Duration::from_secs(7);

/// The journal on the local disk, in which spans wait for upload. Clones share it.
#[derive(Debug, Clone)]
pub struct Spool {
    opened: OpenedLog,
    /// Whether new spans are written to the spool. False if the spool only remains from an earlier start of the process
    /// with `cluster.ack: disk`.
    accepts_spans: bool,
    /// The offset after the last uploaded record.
    sent: watch::Sender<Offset>,
}

impl Spool {
    #[must_use]
    pub fn new(open_log: OpenedLog, accepts_spans: bool) -> Self {
        Self {
            sent: watch::Sender::new(open_log.checkpoints.low_watermark()),
            opened: open_log,
            accepts_spans,
        }
    }

    /// Returns whether all spans acknowledged so far are in the bucket.
    #[must_use]
    pub fn is_uploaded(&self) -> bool {
        *self.sent.borrow() >= *self.opened.log.watch_end().borrow()
    }

    pub(crate) fn appender(&self) -> Option<&Arc<dyn Appender>> {
        self.accepts_spans.then_some(&self.opened.appender)
    }

    /// Uploads the spool's records to the bucket. After `tasks` stop, continues until no record remains or an upload
    /// fails.
    ///
    /// # Errors
    /// Fails if the journal cannot be read. Continuing would hide the loss of acknowledged spans.
    pub async fn run(
        self,
        lanes: Lanes,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
    ) -> Result<(), ReadError> {
        let log = &self.opened.log;
        let mut end = log.watch_end();
        loop {
            let from = *self.sent.borrow();
            tokio::select! {
                biased;
                _ = end.wait_for(|end| *end > from) => {}
                () = tasks.stopped() => return Ok(()),
            }
            let batch = log.read(from, BATCH_BYTES).await?;
            let mut left: Vec<Record> = batch.records;
            while !left.is_empty() {
                let (view, now) = (view.load(), clock.now());
                let send = |it: &Record| {
                    let (lanes, view, record) = (&lanes, &view, it.clone());
                    async move { lanes.append(&record.tenant, view, now, record.body).await }
                };
                let mut sent = join_all(left.iter().map(send)).await.into_iter();
                left.retain(|record| match sent.next() {
                    Some(Err(error @ AppendError::TooLarge { .. })) => {
                        tracing::error!(%error, tenant = %record.tenant, "acknowledged spans are lost: the journal's record size limit was lowered after the spans were accepted, and their record is now too large");
                        false
                    }
                    Some(Ok(())) => false,
                    Some(Err(_)) | None => true,
                });
                if !left.is_empty() {
                    tokio::select! {
                        () = tasks.stopped() => return Ok(()),
                        () = sleep(RETRY) => {}
                    }
                }
            }
            if let Err(error) = log.truncate(batch.next).await {
                tracing::warn!(%error, "cannot truncate the local journal after uploading to the bucket; after a crash these records are uploaded again");
            }
            self.sent.send_replace(batch.next);
        }
    }

    /// Waits until the spans acknowledged so far are in the bucket. Returns false if that takes longer than
    /// `UPLOAD_TIMEOUT` plus the extra time `more`.
    pub(crate) async fn wait_for_upload(&self, more: Duration) -> bool {
        let (end, mut sent) = (*self.opened.log.watch_end().borrow(), self.sent.subscribe());
        let sent = sent.wait_for(|sent| *sent >= end);
        matches!(timeout(UPLOAD_TIMEOUT + more, sent).await, Ok(Ok(_)))
    }

    /// Returns the extra time for pending uploads if a write to the bucket takes `latency`. The
    /// batch in flight may wait for another write, and the next batch follows it.
    pub(crate) fn slow_upload_wait(latency: Duration) -> Duration {
        latency.saturating_mul(3).min(MAX_SLOW_UPLOAD_WAIT)
    }

    /// Uploads the spans acknowledged so far, and removes them from the disk. Returns false after a failure or timeout.
    pub(crate) async fn flush(&self, timeout: Duration) -> bool {
        let log = &self.opened.log;
        let Ok(to) = log.roll().await else {
            return false;
        };
        self.wait_for_upload(timeout).await && log.truncate(to).await.is_ok()
    }
}
