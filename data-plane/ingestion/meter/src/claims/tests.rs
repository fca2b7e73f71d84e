use object_store::memory::InMemory;
use takt_journal::LogId;

use super::*;
use crate::tests::{billed, open_in, record_of, request};

/// A journal's meter, with the directory of its saved counts.
struct Journal {
    dir: tempfile::TempDir,
    log: LogId,
    meter: Meter,
}

impl Journal {
    fn open(store: &Arc<dyn ObjectStore>, dir: tempfile::TempDir, log: LogId) -> Self {
        let meter = open_in(&dir, log);
        meter.claim_spans_in(Arc::clone(store), &Path::from("cluster"));
        Self { dir, log, meter }
    }

    fn receive(&self, offset: u64, second: u64, spans: std::ops::Range<u64>) {
        let record = record_of(offset, second, request(spans));
        _ = self.meter.record(self.log, &record, &View::default());
    }

    /// Claims the waiting spans, and returns the number of all spans that the journal bills.
    async fn billed_spans(&self) -> u64 {
        self.meter.claim_waiting_spans().await.unwrap();
        billed(&self.meter)[1]
    }
}

fn cluster() -> (Arc<dyn ObjectStore>, [Journal; 2]) {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let journals = [1, 2].map(|number| {
        let log = LogId(Uuid::from_u128(number));
        Journal::open(&store, tempfile::tempdir().unwrap(), log)
    });
    (store, journals)
}

#[tokio::test]
async fn a_journal_bills_only_the_spans_that_no_other_has_claimed() {
    let (_store, [first, second]) = cluster();
    let size = request(0..4).len() as u64;
    first.receive(0, 0, 0..4);
    assert_eq!(first.billed_spans().await, 4);

    second.receive(0, 300, 2..6);
    assert_eq!(second.billed_spans().await, 2);
    assert_eq!(billed(&first.meter), [size, 4, size]);
    assert_eq!(billed(&second.meter), [size / 2, 2, size / 2]);

    // The traces move back.
    first.receive(1, 310, 4..6);
    assert_eq!(first.billed_spans().await, 4);

    second.receive(1, 900, 0..2);
    assert_eq!(second.billed_spans().await, 4);
}

#[tokio::test]
async fn simultaneous_claims_bill_each_span_exactly_once() {
    let (_store, [first, second]) = cluster();
    for round in 0..20 {
        first.receive(round, round, 2 * round..2 * round + 2);
        second.receive(round, round, 2 * round..2 * round + 2);
        let (one, other) = tokio::join!(first.billed_spans(), second.billed_spans());
        assert_eq!(one + other, 2 * round + 2);
    }
}

#[tokio::test]
async fn a_crash_before_or_after_a_claim_loses_no_usage() {
    let (store, [first, second]) = cluster();
    first.receive(0, 0, 0..1);
    first.meter.save_if_file_backed().unwrap();
    first.receive(1, 0, 1..3);
    assert_eq!(first.billed_spans().await, 3);
    second.receive(0, 5, 1..3);
    assert_eq!(second.billed_spans().await, 0);

    // The first record was saved while it waited, and the second is replayed although it was claimed.
    let first = Journal::open(&store, first.dir, first.log);
    first.receive(0, 0, 0..1);
    first.receive(1, 0, 1..3);
    assert_eq!(first.billed_spans().await, 3);
}

#[tokio::test]
async fn the_next_owner_of_a_journal_does_not_bill_what_another_journal_has_claimed() {
    let (store, [first, second]) = cluster();
    first.receive(0, 0, 0..2);
    assert_eq!(first.billed_spans().await, 2);
    second.receive(0, 5, 0..2);
    second.meter.save_if_file_backed().unwrap();
    assert_eq!(second.billed_spans().await, 0);

    let second = Journal::open(&store, second.dir, second.log);
    assert_eq!(second.billed_spans().await, 0);
}
