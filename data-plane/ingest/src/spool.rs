//! `cluster.ack: disk`: spans are acknowledged from a log on this machine's disk, and go into the bucket behind that.
//!
//! A process that is killed sends the rest at its next start, the last batch perhaps a second time.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use takt_follower::ViewHandle;
use takt_journal::{AppendError, Intake, Offset, ReadError, Record, Taken};
use takt_kit::{Clock, Tasks};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::Lanes;

/// As much as one entry takes.
const BATCH_BYTES: usize = 8 << 20;
const RETRY: Duration = Duration::from_millis(250);
/// Those that are under way, and those that come next: two entries, and some to spare.
const SENT_WITHIN: Duration = Duration::from_secs(2);

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Spool {
    taken: Taken,
    /// Otherwise it is left from when it did.
    takes_spans: bool,
    /// One past the last record that is in the bucket.
    sent: watch::Sender<Offset>,
}

impl Spool {
    #[must_use]
    pub fn new(taken: Taken, takes_spans: bool) -> Self {
        Self {
            sent: watch::Sender::new(taken.cuts.mark()),
            taken,
            takes_spans,
        }
    }

    pub(crate) fn intake(&self) -> Option<&Arc<dyn Intake>> {
        self.takes_spans.then_some(&self.taken.intake)
    }

    /// Sends until stopped, and then what is left as long as the bucket takes it.
    ///
    /// # Errors
    /// When the log cannot be read: what was acknowledged could then not be found, and going on would hide that.
    pub async fn run(
        self,
        lanes: Lanes,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
    ) -> Result<(), ReadError> {
        let log = &self.taken.log;
        let mut end = log.watch();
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
                    async move {
                        lanes
                            .append_to_own(&record.tenant, view, now, record.body)
                            .await
                    }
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
            if let Err(error) = log.forget(batch.next).await {
                tracing::warn!(%error, "cannot truncate the local journal after uploading to the bucket; after a crash these records are uploaded again");
            }
            self.sent.send_replace(batch.next);
        }
    }

    /// Waits until all that was acknowledged is in the bucket, for as long as that takes when all is well and `more`.
    pub(crate) async fn catch_up(&self, more: Duration) -> bool {
        let (end, mut sent) = (*self.taken.log.watch().borrow(), self.sent.subscribe());
        let sent = sent.wait_for(|sent| *sent >= end);
        matches!(timeout(SENT_WITHIN + more, sent).await, Ok(Ok(_)))
    }

    /// The same, and gone from the disk.
    pub(crate) async fn flush(&self, at_most: Duration) -> bool {
        let log = &self.taken.log;
        let Ok(to) = log.part().await else {
            return false;
        };
        self.catch_up(at_most).await && log.forget(to).await.is_ok()
    }
}
