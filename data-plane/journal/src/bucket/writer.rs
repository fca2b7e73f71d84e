//! Writes the entries of a log: one at a time, each with all that waits.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use takt_kit::{Backoff, Tasks};
use tokio::time::{Instant, sleep_until};

use super::LISTING_HOLDS;
use super::chain::{Chain, Waiting};
use super::entry::{self, Head, Kind};
use super::objects::Created;
use crate::flaws::Flaw;
use crate::{Append, AppendError, Cuts, Note};

/// After so many entries one says everything again: the next owner reads the notes of no more.
const BASE_EVERY: u64 = 64;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// Where a log ends.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// Of the next entry.
    pub(super) number: u64,
    /// Of the last one.
    pub(super) head: Head,
    pub(super) cuts: Cuts,
}

/// Writes until the log has ended or is another's, or `tasks` stop. `opened` is when a new one came to be.
pub(super) async fn run(
    chain: Arc<Chain>,
    tail: Tail,
    opened: Option<Instant>,
    node: String,
    tasks: Tasks,
) -> Result<(), Infallible> {
    let writing = async {
        if let Some(opened) = opened {
            sleep_until(opened + LISTING_HOLDS).await;
        }
        write(&chain, tail, &node).await
    };
    let why = tokio::select! {
        biased;
        () = tasks.stopped() => AppendError::Closed,
        why = writing => why,
    };
    chain.shut(why);
    Ok(())
}

async fn write(chain: &Chain, mut tail: Tail, node: &str) -> AppendError {
    let mut due = Instant::now();
    loop {
        chain.waits(1).await;
        tokio::select! {
            biased;
            () = chain.waits(chain.settings.entry_bytes) => {}
            () = sleep_until(due) => {}
        }
        let mut batch = chain.next_batch();
        if batch.is_empty() {
            continue;
        }
        due = Instant::now() + chain.settings.interval;
        if Flaw::AcknowledgeBeforePut.is_on() {
            batch.iter_mut().for_each(|waiting| waiting.answer(Ok(())));
        }
        let (mut head, notes, records) = tail.next(chain, &mut batch, node);
        let encode = move || (entry::encode(&mut head, &notes, &records), head, records);
        let (bytes, head, records) = takt_kit::blocking(encode).await;
        if !create(chain, tail.number, &head, &bytes).await {
            batch
                .iter_mut()
                .for_each(|waiting| waiting.answer(Err(AppendError::Fenced)));
            return AppendError::Fenced;
        }
        chain.publish(tail.number, &head, records, bytes.len());
        batch.iter_mut().for_each(|waiting| waiting.answer(Ok(())));
        if head.kind == Kind::End {
            return AppendError::Closed;
        }
        (tail.number, tail.head) = (tail.number + 1, head);
    }
}

impl Tail {
    /// What the next entry holds.
    fn next(
        &mut self,
        chain: &Chain,
        batch: &mut [Waiting],
        node: &str,
    ) -> (Head, Vec<Note>, Vec<Append>) {
        let (mut notes, mut records) = (Vec::new(), Vec::new());
        for waiting in &mut *batch {
            records.append(&mut waiting.records);
            notes.append(&mut waiting.notes);
        }
        // So the next owner need not unpack records to know how far their source was copied.
        notes.extend(Note::copied(&records));
        notes.iter().for_each(|note| self.cuts.apply(note));

        let ends = batch.iter().any(|waiting| waiting.ends);
        let mut head = self
            .head
            .next(if ends { Kind::End } else { Kind::Spans }, node);
        (head.records, head.mark) = (records.len() as u64, self.cuts.mark().0);
        let marked = chain.entry_of(self.cuts.mark()).unwrap_or(self.number);
        // An entry is not kept for its notes alone: it may have spans that are to be gone.
        if self.number >= head.base + BASE_EVERY || head.base < marked && head.mark > self.head.mark
        {
            // Everything does not name the blocks that the mark has passed, and who follows has to hear of each.
            notes.retain(|note| matches!(note, Note::Stored(..)));
            notes.push(Note::All(self.cuts.clone()));
            head.base = self.number;
        }
        head.needed = marked.min(head.base);
        (head, notes, records)
    }
}

/// Tries until the entry is stored. False when another's is.
async fn create(chain: &Chain, number: u64, head: &Head, bytes: &Bytes) -> bool {
    let mut backoff = BACKOFF;
    loop {
        match chain.objects.create(number, head.id, bytes).await {
            Ok(Created::Ours) => return true,
            Ok(Created::Theirs) => return false,
            Ok(Created::Nothing) => {}
            Err(error) => chain.failed(error.to_string()),
        }
        backoff.wait().await;
    }
}
