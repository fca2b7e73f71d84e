mod hold;
mod late_weights;
mod limits;

use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use proptest::prelude::*;

use std::sync::Arc;

use takt_stored::policy_rule::Rule;
use takt_stored::{DiversityRule, RateLimitingRule};
use takt_trace::SpanColumns;
use takt_trace::filter::SpanAction;

use super::*;
use crate::policies::tests::{child_span, columns, errors, policies, policy, rule, share};
use crate::{SpanToCopy, TailPolicySet, trace_randomness};

const WAIT: u64 = 10;

fn settings(most_traces: usize) -> Settings {
    Settings {
        wait: Duration::from_secs(WAIT),
        max_wait: Duration::from_secs(70),
        max_bytes: most_traces * (TRACE_BYTES + 8),
        decision_ttl: Duration::from_secs(3600),
    }
}

/// A test record: its delay after the previous record in tenths of a second, and for each of its spans the trace number
/// and whether the span failed.
type Sent = (u64, Vec<(u8, bool)>);

fn stream() -> impl Strategy<Value = Vec<Sent>> {
    let spans = prop::collection::vec((1_u8..12, prop::bool::weighted(0.1)), 1..4);
    prop::collection::vec((0..9_u64, spans), 1..250)
}

/// Generates crashes. Each has the number of records to read first, and how many of `Run::STEPS` finish before it.
fn kills() -> impl Strategy<Value = Vec<(usize, usize)>> {
    prop::collection::vec((1..40_usize, 0..6_usize), 0..8)
}

fn failing(trace: u8, has_failed: bool) -> Span {
    let mut span = child_span(trace);
    span.status = Some(Status {
        code: if has_failed { 2 } else { 0 },
        ..Status::default()
    });
    span
}

/// The output of one copy pass: the trace ID of each copied span, by record offset. After a restart, only these copies
/// show how far the pass got.
#[derive(Debug, Default)]
struct Pass {
    copies: BTreeMap<u64, Vec<TraceId>>,
    next: u64,
}

impl Pass {
    fn end(&self) -> u64 {
        self.copies.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    fn append(&mut self, offset: u64, picked: Vec<TraceId>) {
        if !picked.is_empty() && offset >= self.end() {
            self.copies.insert(offset, picked);
        }
        self.next = offset + 1;
    }
}

/// A simulated sampler with in-memory logs. It decides, persists its decisions and copies spans, and a test can crash
/// it after any of these steps.
struct Run {
    stream: Vec<(UnixNano, SpanColumns)>,
    policies: Arc<TailPolicySet>,
    window: SamplingWindow,
    /// Number of records read. Past the end of the stream, it also counts the calls that only advanced the clock.
    read: usize,
    written: Vec<(TraceId, SamplingDecision)>,
    checkpoint: TrafficStatsByTenant,
    /// Offsets of the records that have spans to copy on arrival.
    to_go_ahead: Vec<u64>,
    ahead: Pass,
    due: Pass,
    held: Pass,
    /// Offset before which the arrivals log has discarded its records.
    mark: u64,
    /// For each record, the trace IDs of its kept spans. `finish` fills it in.
    copied: Vec<Vec<TraceId>>,
}

impl Run {
    const STEPS: [fn(&mut Self); 5] = [
        Self::write,
        Self::go_ahead,
        Self::copy_due,
        Self::copy_held,
        |run| run.mark = run.held.next,
    ];

    fn new(stream: &[Sent], most_traces: usize) -> Self {
        let records = stream.iter().map(|(after, spans)| {
            let spans = spans.iter().map(|(trace, failed)| failing(*trace, *failed));
            (*after, spans.collect())
        });
        Self::of(records.collect(), most_traces)
    }

    fn of(records: Vec<(u64, Vec<Span>)>, most_traces: usize) -> Self {
        let mut now = UnixNano::from_secs(1000);
        let stream = records.into_iter().map(|(after, spans)| {
            now = now.plus(Duration::from_millis(100 * after));
            (now, columns(spans))
        });
        Self {
            stream: stream.collect(),
            policies: Arc::new(policies(&[policy(errors()), policy(share(30))])),
            window: SamplingWindow::new(settings(most_traces), TrafficStatsByTenant::new()),
            read: 0,
            written: Vec::new(),
            checkpoint: TrafficStatsByTenant::new(),
            to_go_ahead: Vec::new(),
            ahead: Pass::default(),
            due: Pass::default(),
            held: Pass::default(),
            mark: 0,
            copied: Vec::new(),
        }
    }

    /// Switches to policies that include adaptive rules, whose decisions depend on other traces.
    fn following_traffic(self) -> Self {
        let budget = Rule::RateLimiting(RateLimitingRule {
            spans_per_second: 4,
            burst_capacity: None,
        });
        let first = Rule::Diversity(DiversityRule {
            window_ns: 5_000_000_000,
            per_window: 1,
            ..DiversityRule::default()
        });
        let policies = Arc::new(policies(&[errors(), share(30), budget, first].map(policy)));
        Self { policies, ..self }
    }

    /// Reads the next record. After the last record, only advances the clock.
    fn read(&mut self) {
        let Some((came, columns)) = self.stream.get(self.read) else {
            let (last, _) = self.stream.last().unwrap();
            let before = (self.read - self.stream.len()) as u64 * (WAIT + 1);
            (before + 1..=before + WAIT + 1).for_each(|second| {
                self.window
                    .advance_to(last.plus(Duration::from_secs(second)))
            });
            self.read += 1;
            return;
        };
        let record = whole(self.read as u64, *came, columns);
        self.to_go_ahead.extend(arrive(
            &mut self.window,
            &TenantId::for_single_tenant_mode(),
            Some(&self.policies),
            columns,
            &record,
        ));
        self.read += 1;
    }

    fn write(&mut self) {
        self.written
            .extend(self.window.take_new_decisions().into_values().flatten());
        self.checkpoint.clone_from(&self.window.traffic_stats);
    }

    fn picked(
        &self,
        offset: u64,
        pass: fn(&SamplingDecision, SpanToCopy<'_>) -> bool,
    ) -> Vec<TraceId> {
        let (at, columns) = &self.stream[usize::try_from(offset).unwrap()];
        let picked = traces_of_spans(columns).filter(|&trace| {
            let stamp = SpanToCopy {
                trace,
                state: "",
                offset,
                at: *at,
            };
            let decision = self
                .window
                .decisions(&TenantId::for_single_tenant_mode())
                .get(trace);
            decision.is_some_and(|decision| pass(&decision, stamp))
        });
        picked.collect()
    }

    fn go_ahead(&mut self) {
        for offset in std::mem::take(&mut self.to_go_ahead) {
            assert!(offset >= self.ahead.end());
            let picked = self.picked(offset, |it, span| {
                it.span_action_on_arrival(span) != SpanAction::Drop
            });
            self.ahead.append(offset, picked);
        }
    }

    fn copy_due(&mut self) {
        for offset in self.due.next..self.window.due_records_end_offset().unwrap_or(0) {
            let picked = self.picked(offset, |it, span| {
                span.offset >= it.held_until && it.span_action_after_wait(span) != SpanAction::Drop
            });
            self.due.append(offset, picked);
        }
    }

    fn copy_held(&mut self) {
        let released = self.window.fully_decided_offset().unwrap_or(0);
        for offset in self.held.next..released.min(self.window.skipped_spans_end_offset()) {
            let picked = self.picked(offset, |it, span| {
                span.offset < it.held_until && it.span_action_after_wait(span) != SpanAction::Drop
            });
            self.held.append(offset, picked);
        }
        self.held.next = self.held.next.max(released);
    }

    /// Returns whether each trace had either all of its spans copied exactly once, or none.
    fn splits_nothing(&self) -> bool {
        let mut became = BTreeMap::new();
        self.copied
            .iter()
            .zip(&self.stream)
            .all(|(copied, (_, columns))| {
                columns
                    .traces
                    .id
                    .iter()
                    .zip(&columns.traces.spans)
                    .all(|(id, spans)| {
                        let copies = copied.iter().filter(|other| *other == id).count();
                        let is_kept = *became.entry(*id).or_insert(copies > 0);
                        copies == usize::from(is_kept) * *spans as usize
                    })
            })
    }

    fn killed(mut self, kills: &[(usize, usize)]) -> Self {
        for &(records, steps) in kills {
            (0..records).for_each(|_| self.read());
            Self::STEPS[..steps].iter().for_each(|step| step(&mut self));
            self.restart();
        }
        self
    }

    /// Simulates a restart, which only the persisted decisions, the checkpoint and the copied spans survive.
    fn restart(&mut self) {
        let resumed = ResumeOffsets {
            ahead: self.ahead.end(),
            due: self.due.end(),
            end: self.stream.len() as u64,
        };
        self.to_go_ahead.clear();
        self.window = SamplingWindow::new(self.window.settings, self.checkpoint.clone())
            .with_resume_offsets(resumed);
        self.window
            .load_decisions(&TenantId::for_single_tenant_mode(), &self.written);
        let from = self.mark.max(self.held.end());
        (self.read, self.due.next, self.held.next) = (usize::try_from(from).unwrap(), from, from);
    }

    fn finish(mut self) -> Self {
        while self.held.next < self.stream.len() as u64 {
            self.read();
            Self::STEPS.iter().for_each(|step| step(&mut self));
        }
        let (due, held) = (u64::MAX, u64::MAX);
        let revived = self
            .window
            .pending_restores(SpanCopyOffsets { due, held })
            .into_values();
        let revived: BTreeMap<_, _> = revived.flatten().collect();
        for (offset, (_, columns)) in (0..).zip(&self.stream) {
            let is_brought_back = |id: &TraceId| revived.get(id).is_some_and(|it| offset < it.from);
            let mut copied: Vec<_> = traces_of_spans(columns).filter(is_brought_back).collect();
            for pass in [&self.ahead, &self.due, &self.held] {
                copied.extend(pass.copies.get(&offset).into_iter().flatten());
            }
            copied.sort();
            self.copied.push(copied);
        }
        self
    }
}

fn traces_of_spans(columns: &SpanColumns) -> impl Iterator<Item = TraceId> {
    columns
        .trace
        .iter()
        .map(|at| columns.traces.id[*at as usize])
}

fn arrive(
    window: &mut SamplingWindow,
    tenant: &TenantId,
    set: Option<&Arc<TailPolicySet>>,
    columns: &SpanColumns,
    records: &[ArrivalLogRecord],
) -> Vec<u64> {
    let sets = window.policy_sets(tenant, set);
    window.add_records(&sets.evaluate_records(columns, records, &|| true))
}

fn whole(offset: u64, received: UnixNano, columns: &SpanColumns) -> [ArrivalLogRecord; 1] {
    let rows = 0..u32::try_from(columns.len()).unwrap();
    [ArrivalLogRecord {
        offset,
        received,
        rows,
        bytes: 0,
    }]
}

proptest! {
    /// Crashes at any point do not change which spans are kept.
    #[test]
    fn a_restart_changes_nothing(stream in stream(), kills in kills()) {
        for with in [std::convert::identity, Run::following_traffic] {
            let run = || with(Run::new(&stream, 1000));
            prop_assert_eq!(run().killed(&kills).finish().copied, run().finish().copied);
        }
    }

    /// A failed span keeps its whole trace, whenever it arrives. Each span of the trace is copied exactly once.
    #[test]
    fn a_trace_is_kept_whole_for_an_error_that_is_early_or_late(stream in stream()) {
        let run = Run::new(&stream, 1000).finish();
        let mut expected: Vec<Vec<TraceId>> = vec![Vec::new(); run.stream.len()];
        let ids = run.stream.iter().flat_map(|(_, columns)| columns.traces.id.clone());
        for id in ids.collect::<BTreeSet<_>>() {
            let has = |columns: &SpanColumns| columns.traces.find(id);
            let failed = run.stream.iter().any(|(_, columns)| {
                let rows = has(columns).map(|trace| columns.trace_rows(trace).any(|row| columns.status[row as usize] == 2));
                rows.unwrap_or(false)
            });
            let by_chance = trace_randomness(id, [""]) >= (7 << 56) / 10;
            for (copied, (_, columns)) in expected.iter_mut().zip(&run.stream) {
                copied.extend(traces_of_spans(columns).filter(|it| *it == id && (failed || by_chance)));
            }
        }
        prop_assert_eq!(run.copied, expected);
    }

    /// After a restart with different policies, spans that were copied early are neither duplicated nor lost.
    #[test]
    fn other_policies_after_a_restart_split_no_trace(stream in stream(), records in 1..40_usize) {
        let mut run = Run::new(&stream, 1000).killed(&[(records, 2)]);
        run.policies = Arc::new(policies(&[policy(share(100))]));
        prop_assert!(run.finish().splits_nothing());
    }

    /// The number of waiting traces stays within the memory limit, and no trace is kept only in part.
    #[test]
    fn when_there_is_too_much_the_oldest_are_decided_early(stream in stream(), most in 1..5_usize) {
        let mut run = Run::new(&stream, most);
        for _ in 0..stream.len() {
            run.read();
            prop_assert!(run.window.waiting_trace_count() <= most);
        }
        prop_assert!(run.finish().splits_nothing());
    }
}

#[test]
fn vetoes_hold_up_early_decisions_and_revivals_until_they_are_disproved() {
    use takt_stored::policy_rule::Rule;
    let not = |inner| {
        Rule::Not(Box::new(takt_stored::NotRule {
            policy: Some(Box::new(rule(inner))),
        }))
    };
    let spans = |min_spans, max_spans| {
        Rule::SpanCount(takt_stored::SpanCountRule {
            min_spans,
            max_spans,
        })
    };
    for (veto, is_early, is_revived) in [
        (not(errors()), true, true),
        (spans(1, Some(1)), true, true),
        (spans(3, None), false, true),
        (spans(1, Some(2)), false, false),
    ] {
        let mut run = Run::new(&[(0, vec![(1, true), (1, false)])], 10);
        let veto = policy(Rule::Drop(takt_stored::DropRule {
            policies: vec![rule(veto)],
        }));
        run.policies = Arc::new(policies(&[policy(errors()), veto.clone()]));
        run.read();
        assert_eq!(!run.to_go_ahead.is_empty(), is_early, "{veto:?}");

        // Send the same spans again, but after the trace has been decided.
        let set = run.policies;
        let mut run = Run::new(
            &[(0, vec![(1, false)]), (120, vec![(1, true), (1, false)])],
            10,
        );
        run.policies = set;
        run.read();
        (1001..1012).for_each(|second| run.window.advance_to(UnixNano::from_secs(second)));
        run.read();
        assert_eq!(!run.to_go_ahead.is_empty(), is_revived, "{veto:?}");
    }
}

#[test]
fn a_silence_is_no_time_to_wait_and_who_listens_says_so() {
    let mut run = Run::new(&[(0, vec![(1, false)]), (36_000, vec![(2, false)])], 10);
    run.read();
    run.read();
    assert_eq!(
        run.window.waiting_trace_count(),
        2,
        "an hour passed, but perhaps nobody could send"
    );
    run.read();
    assert_eq!(
        (
            run.window.waiting_trace_count(),
            run.window.due_records_end_offset()
        ),
        (0, Some(2))
    );
}

#[test]
fn a_flood_is_decided_early_and_forgotten_and_nobody_else_is() {
    let (mut window, set) = (
        SamplingWindow::new(settings(20), TrafficStatsByTenant::new()),
        Arc::new(policies(&[policy(share(30))])),
    );
    let [quiet, loud] = ["quiet", "loud"].map(|name| TenantId::new(name).unwrap());
    let (first, at) = (TraceId([1; 16]), |second: u64| {
        UnixNano::from_secs(10_000 + second)
    });
    let one = columns(vec![child_span(1)]);
    arrive(
        &mut window,
        &quiet,
        Some(&set),
        &one,
        &whole(0, at(0), &one),
    );
    for second in 1..60_u8 {
        let mut spans: Vec<_> = (1..100).map(child_span).collect();
        spans.iter_mut().for_each(|span| span.trace_id[0] = second);
        let (many, second) = (columns(spans), u64::from(second));
        arrive(
            &mut window,
            &loud,
            Some(&set),
            &many,
            &whole(second, at(second), &many),
        );
        window.rotate_decision_cache(at(second), second);
        assert_eq!(window.is_waiting(&quiet, first), second <= WAIT);
        assert!(window.waiting_trace_count() <= 20 && window.decision_count() < 2500);
        let is_copied = window.due_records_end_offset() > Some(1);
        assert!(is_copied || window.decisions(&loud).get(first).is_some());
    }
    assert!(window.decisions(&loud).get(first).is_none());
    assert!(window.decisions(&quiet).get(first).is_some());
}

#[test]
fn a_clock_that_is_turned_back_holds_up_nothing() {
    let mut run = Run::new(&[(0, vec![(1, false)])], 10);
    run.read();
    (0..=WAIT + 1).for_each(|second| run.window.advance_to(UnixNano::from_secs(second)));
    assert_eq!(run.window.due_records_end_offset(), Some(1));
}

#[test]
fn what_comes_late_keeps_the_decision() {
    let mut run = Run::new(&[(0, vec![(1, false)]), (0, vec![(1, false)])], 1000);
    let (start, columns) = &run.stream[0];
    let (start, trace) = (*start, columns.traces.id[0]);
    let hours = |hours: u64| start.plus(Duration::from_secs(3600 * hours));
    run.read();
    (1..=WAIT + 1).for_each(|second| {
        run.window
            .advance_to(start.plus(Duration::from_secs(second)))
    });
    run.write();
    assert_eq!(run.written.len(), 1);
    assert!(run.window.rotate_decision_cache(hours(1), 1).is_some());
    run.read();
    run.write();
    assert_eq!(
        run.written[0], run.written[1],
        "said anew, for the next start"
    );
    assert!(run.window.rotate_decision_cache(hours(2), 2).is_some());
    assert!(
        run.window
            .decisions(&TenantId::for_single_tenant_mode())
            .get(trace)
            .is_some()
    );
    assert!(
        run.window.rotate_decision_cache(hours(3), 2).is_none(),
        "the late span is not copied yet"
    );
    (WAIT..3 * WAIT).for_each(|second| {
        run.window
            .advance_to(start.plus(Duration::from_secs(second + 2)))
    });
    assert!(run.window.rotate_decision_cache(hours(3), 2).is_some());
    assert!(
        run.window
            .decisions(&TenantId::for_single_tenant_mode())
            .get(trace)
            .is_none()
    );
}
