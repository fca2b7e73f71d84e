//! The invariants. The oracle remembers everything that was ever stored, including the objects that were deleted since.
//!
//! With Kafka, the journals in the bucket contain only checkpoints, and their marks refer to the records of a partition.
//!
//! | | Invariant | Deployment |
//! |---|---|---|
//! | J1 | An acknowledged span is in a journal entry or a Kafka partition | both |
//! | J2 | Entry numbers have no gaps, and no entry of an earlier writer follows a fence | both |
//! | J3 | The mark passes a record, and its entry is deleted, only when all its spans are in stored blocks | both |
//! | J4 | Fences, end entries and voids are never deleted | both |
//! | J5 | A block exists only if a checkpoint announced it, and a void never becomes a block | both |
//! | J6 | At the end, each acknowledged span is in exactly one block, and no other span is in two | both |
//! | J7 | Compaction merges no block that a replay may still look for | both |
//! | J8 | A query finds every span acknowledged before it, in memory or in a block, or its result is partial | both |
//! | J9 | After the faults end, the journals of stopped processes end in time | bucket |
//! | J10 | Queued records, cached records and the number of lanes stay within their limits | both |
//! | J11 | After the faults end, all spans reach blocks in time, each partition in the ring has one builder, and only builders hold leases | Kafka |
//! | J12 | A process that knows that it is fenced takes the partition back only after a new grant of the lease | Kafka |
//! | J13 | A standby returns no span twice | bucket |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Add;
use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use parking_lot::{Mutex, MutexGuard};
use takt_block::BlockMeta;
use takt_journal::bucket::{Entry, EntryHeader, EntryKind, JournalName};
use takt_journal::{CheckpointState, Record, Topic};
use takt_model::BlockId;
use takt_store::Store;
use takt_trace::SpanColumns;
use takt_trace::scan::scan;

/// The unique ID of a span.
pub(crate) type SpanNumber = u64;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) id: u8,
    what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "J{}: {}", self.id, self.what)
    }
}

/// Activity counters, which show that a passing run has exercised something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) acknowledged: usize,
    pub(crate) entries: usize,
    pub(crate) takeovers: usize,
    pub(crate) voids: usize,
    pub(crate) merges: usize,
    /// The journals that queries have read from a standby.
    pub(crate) standby_reads: usize,
    pub(crate) whole_answers: usize,
    pub(crate) partial_answers: usize,
}

impl Add for Counts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            acknowledged: self.acknowledged + other.acknowledged,
            entries: self.entries + other.entries,
            takeovers: self.takeovers + other.takeovers,
            voids: self.voids + other.voids,
            merges: self.merges + other.merges,
            standby_reads: self.standby_reads + other.standby_reads,
            whole_answers: self.whole_answers + other.whole_answers,
            partial_answers: self.partial_answers + other.partial_answers,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Oracle {
    objects: Arc<InMemory>,
    store: Store,
    known: Mutex<OracleState>,
}

#[derive(Debug, Default)]
pub(crate) struct OracleState {
    pub(crate) violation: Option<Violation>,
    pub(crate) counts: Counts,
    pub(crate) acknowledged: BTreeSet<SpanNumber>,
    /// The spans of every block ever stored, and the process that stored it.
    pub(crate) blocks: BTreeMap<BlockId, (Vec<SpanNumber>, usize)>,
    /// By name and topic.
    logs: BTreeMap<(String, String), ObservedJournal>,
    in_journals: BTreeSet<SpanNumber>,
    in_blocks: BTreeSet<SpanNumber>,
    noted: BTreeSet<BlockId>,
    voids: BTreeSet<Path>,
    late: Vec<Path>,
}

#[derive(Debug, Default)]
struct ObservedJournal {
    entries: Vec<CreatedEntry>,
    /// The spans in the Kafka partition whose checkpoints this journal contains, with their offsets.
    produced: Vec<(u64, SpanNumber)>,
    cuts: CheckpointState,
}

/// An entry's original header, the process that created it, and its spans with their offsets.
type CreatedEntry = (EntryHeader, usize, Vec<(u64, SpanNumber)>);

/// The log and the number of an entry.
fn parse_entry_path(path: &Path) -> Option<((String, String), usize)> {
    match path.as_ref().split('/').collect::<Vec<_>>()[..] {
        [_, "logs", name, topic, number] => {
            Some(((name.into(), topic.into()), number.parse().ok()?))
        }
        _ => None,
    }
}

/// Returns the spans of a record, each with the record's offset.
fn spans_in(record: &Record) -> Vec<(u64, SpanNumber)> {
    let mut spans = Vec::new();
    let scanned = scan(&record.body, |span| {
        let id = span.span_id.map(|id| u64::from_be_bytes(id.0));
        spans.extend(id.map(|id| (record.offset.0, id)));
        true
    });
    scanned.expect("the simulation sends only valid requests");
    spans
}

pub(crate) fn spans_of(columns: &SpanColumns) -> Vec<SpanNumber> {
    columns
        .span_id
        .iter()
        .map(|id| u64::from_be_bytes(id.0))
        .collect()
}

impl Oracle {
    pub(crate) fn new(objects: Arc<InMemory>) -> Self {
        Self {
            store: Store::from_client(
                objects.clone(),
                "blocks".into(),
                0,
                takt_store::Metrics::default(),
            ),
            objects,
            known: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, OracleState> {
        self.known.lock()
    }

    /// Records the start (`is`) or the end of a delayed write to `path` that no process waits for.
    pub(crate) fn set_late(&self, path: &Path, is: bool) {
        let late = &mut self.state().late;
        match late.iter().position(|it| it == path) {
            Some(at) if !is => drop(late.remove(at)),
            _ => late.push(path.clone()),
        }
    }

    pub(crate) async fn on_create(&self, by: usize, path: &Path, bytes: &Bytes) {
        if let Some(((log, number), entry)) = parse_entry_path(path).zip(Entry::from_bytes(bytes)) {
            return self.state().record_entry(by, log, number, &entry);
        }
        if path.filename() != Some("meta.json") {
            return;
        }
        let Ok(meta) = BlockMeta::from_json(bytes) else {
            let mut known = self.state();
            known.counts.voids += usize::from(known.voids.insert(path.clone()));
            return;
        };
        let spans = self.store.read_all_spans(&meta).await;
        let mut known = self.state();
        let is_noted = meta.takt.journal.is_none() || known.noted.contains(&meta.block);
        let is_whole = is_noted && spans.is_ok() && !known.voids.contains(path);
        known.check_invariant(5, is_whole, || {
            format!("{path} is not noted, has no data, or was void")
        });
        let spans = spans.map(|columns| spans_of(&columns)).unwrap_or_default();
        known.in_blocks.extend(&spans);
        known.blocks.insert(meta.block, (spans, by));
    }

    pub(crate) async fn on_delete(&self, path: &Path) {
        if self.objects.head(path).await.is_err() {
            return;
        }
        let mut known = self.state();
        let is_void = known.voids.contains(path);
        known.check_invariant(4, !is_void, || format!("the void {path} is deleted"));
        let entry = parse_entry_path(path)
            .and_then(|(log, number)| known.logs.get(&log)?.entries.get(number).cloned());
        if let Some((head, _, spans)) = entry {
            known.check_invariant(4, head.kind == EntryKind::Spans, || {
                format!("{path} is deleted, and is a {:?}", head.kind)
            });
            let is_stored = spans.iter().all(|(_, span)| known.in_blocks.contains(span));
            known.check_invariant(3, is_stored, || {
                format!("{path} is deleted before its spans are in blocks")
            });
        }
    }
}

impl OracleState {
    /// Records a violation unless `holds`. Keeps only the first, because later ones may be its consequences.
    pub(crate) fn check_invariant(&mut self, id: u8, holds: bool, what: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(Violation { id, what: what() });
        }
    }

    pub(crate) fn acknowledge(&mut self, spans: &[SpanNumber]) {
        let is_kept = spans.iter().all(|span| self.in_journals.contains(span));
        self.check_invariant(1, is_kept, || {
            format!("{spans:?} are acknowledged and stored nowhere")
        });
        self.counts.acknowledged += spans.len();
        self.acknowledged.extend(spans);
    }

    /// Records an append to the Kafka partition whose checkpoints are in `journal`.
    pub(crate) fn record_produced(&mut self, journal: &JournalName, record: &Record) {
        let (key, spans) = (
            (journal.to_string(), Topic::SPANS.0.into()),
            spans_in(record),
        );
        self.in_journals.extend(spans.iter().map(|(_, span)| span));
        self.logs.entry(key).or_default().produced.extend(spans);
    }

    /// Counts the spans that are in a journal and in no block.
    pub(crate) fn unstored_count(&self) -> usize {
        self.in_journals.difference(&self.in_blocks).count()
    }

    fn record_entry(&mut self, by: usize, of: (String, String), number: usize, entry: &Entry) {
        let (head, mut log) = (&entry.header, self.logs.remove(&of).unwrap_or_default());
        let is_fence = head.kind == EntryKind::Fence;
        let wrong = || {
            format!(
                "process {by} creates entry {number} of {of:?}, a {:?}",
                head.kind
            )
        };
        if let Some((first, ..)) = log.entries.get(number) {
            // A deleted entry may reappear only by a repeated request, or as the fence of a process that was paused.
            self.check_invariant(2, is_fence || first.id == head.id, wrong);
        } else {
            let follows = log.entries.last().is_none_or(|(last, writer, _)| {
                last.kind != EntryKind::End && (is_fence || *writer == by)
            });
            self.check_invariant(2, follows && number == log.entries.len(), wrong);
            let records = entry.records().unwrap_or_default();
            let spans: Vec<_> = records.iter().flat_map(spans_in).collect();
            self.in_journals.extend(spans.iter().map(|(_, span)| span));
            for note in entry.checkpoints().unwrap_or_default() {
                log.cuts.apply(&note);
                self.noted.extend(
                    log.cuts
                        .pending_blocks()
                        .into_iter()
                        .map(|(_, block)| block),
                );
            }
            log.entries.push((head.clone(), by, spans));
            let mark = if head.kind == EntryKind::End {
                u64::MAX
            } else {
                head.mark
            };
            let mut passed = log
                .entries
                .iter()
                .flat_map(|(.., spans)| spans)
                .chain(&log.produced)
                .filter(|(offset, _)| *offset < mark);
            let left = passed.find(|(_, span)| !self.in_blocks.contains(span));
            self.check_invariant(3, left.is_none(), || {
                format!("the mark of {of:?} passes {left:?}, which is in no block")
            });
            self.counts.entries += 1;
            self.counts.takeovers += usize::from(is_fence && of.1 == Topic::SPANS.0);
        }
        self.logs.insert(of, log);
    }

    /// Returns whether a delayed write of a block is pending. In production, merged blocks stay for an hour, which is
    /// longer than any request takes.
    pub(crate) fn has_late_put(&self, block: BlockId) -> bool {
        self.late
            .iter()
            .any(|path| path.as_ref().contains(&block.to_string()))
    }

    pub(crate) fn check_merge(&mut self, meta: &BlockMeta) {
        let Some(range) = meta.takt.journal else {
            return;
        };
        let is_its = |name: &str| {
            name.parse()
                .is_ok_and(|name: JournalName| Some(name.log_id(Topic::SPANS).0) == range.log)
        };
        let log = self
            .logs
            .iter()
            .find(|((name, topic), _)| topic == Topic::SPANS.0 && is_its(name));
        let mark = log.map_or(0, |(_, log)| log.cuts.low_watermark().0);
        self.check_invariant(7, range.to <= mark, || {
            format!("block {} of {range:?} is merged at mark {mark}", meta.block)
        });
    }
}
