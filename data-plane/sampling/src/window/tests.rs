use opentelemetry_proto::tonic::trace::v1::Status;
use proptest::prelude::*;

use super::*;
use crate::policies::tests::{columns, errors, policies, policy, share, span};

const WAIT: u64 = 10;

fn settings(most_traces: usize) -> Settings {
    Settings {
        wait: Duration::from_secs(WAIT),
        most_bytes: most_traces * (TRACE_BYTES + 8),
        remembered: Duration::from_secs(3600),
    }
}

/// What a record has: how long it came after the one before, in tenths of seconds, and its spans: trace, and whether it failed.
type Sent = (u64, Vec<(u8, bool)>);

fn stream() -> impl Strategy<Value = Vec<Sent>> {
    let spans = prop::collection::vec((1_u8..12, prop::bool::weighted(0.1)), 1..4);
    prop::collection::vec((0..9_u64, spans), 1..250)
}

/// A sampler as it runs, but for the logs: it decides, writes down, copies, and may be killed after any of that.
struct Run {
    stream: Vec<(UnixNano, SpanColumns)>,
    policies: Arc<Policies>,
    window: Window,
    read: usize,
    written: Vec<(TraceId, Decision)>,
    /// The traces that were kept of each record.
    copied: Vec<Vec<TraceId>>,
}

impl Run {
    fn new(stream: &[Sent], most_traces: usize) -> Self {
        let mut now = UnixNano::from_secs(1000);
        let stream = stream.iter().map(|(after, spans)| {
            now = now.plus(Duration::from_millis(100 * after));
            let spans = spans.iter().map(|(trace, failed)| {
                let status = Status {
                    code: if *failed { 2 } else { 0 },
                    ..Status::default()
                };
                let mut span = span(*trace);
                // So that some are below a share and some above.
                span.trace_id[9] = trace.wrapping_mul(97);
                span.status = Some(status);
                span
            });
            (now, columns(spans.collect()))
        });
        Self {
            stream: stream.collect(),
            policies: Arc::new(policies(&[policy(errors()), policy(share(30))])),
            window: Window::new(settings(most_traces), Learned::new()),
            read: 0,
            written: Vec::new(),
            copied: Vec::new(),
        }
    }

    /// Reads a record, or nothing more but the clock once there is none.
    fn read(&mut self) {
        let Some((came, columns)) = self.stream.get(self.read) else {
            let (last, _) = self.stream.last().unwrap();
            (1..=WAIT + 1)
                .for_each(|second| self.window.pass(last.plus(Duration::from_secs(second))));
            return;
        };
        let record = whole(self.read as u64, *came, columns);
        self.window
            .arrive(&TenantId::single(), Some(&self.policies), columns, &record);
        self.read += 1;
    }

    fn write(&mut self) {
        self.written
            .extend(self.window.take_made().into_values().flatten());
    }

    fn copy(&mut self) {
        let to = usize::try_from(self.window.settled().unwrap_or(0)).unwrap();
        for (_, columns) in self.stream.iter().take(to).skip(self.copied.len()) {
            let decided = |trace: &&TraceId| {
                self.window
                    .decided(&TenantId::single())
                    .of(**trace)
                    .expect("it is settled")
                    .is_kept
            };
            self.copied
                .push(columns.traces.id.iter().filter(decided).copied().collect());
        }
    }

    /// All that is left is what was written and copied.
    fn restart(&mut self) {
        self.window = Window::new(self.window.settings, Learned::new());
        self.window
            .recall(&TenantId::single(), self.written.clone());
        self.read = self.copied.len();
    }

    fn finish(mut self) -> Self {
        while self.copied.len() < self.stream.len() {
            self.read();
            self.write();
            self.copy();
        }
        self
    }
}

fn whole(offset: u64, received: UnixNano, columns: &SpanColumns) -> [Arrival; 1] {
    let rows = 0..u32::try_from(columns.len()).unwrap();
    [Arrival {
        offset,
        received,
        rows,
    }]
}

proptest! {
    /// Whenever it is killed, a trace is kept or dropped as if it had not been, and as a whole.
    #[test]
    fn a_restart_changes_nothing(stream in stream(), kills in prop::collection::vec((1..40_usize, 0..3_u8), 0..8)) {
        let expected = Run::new(&stream, 1000).finish();
        let mut run = Run::new(&stream, 1000);
        for (records, when) in kills {
            (0..records).for_each(|_| run.read());
            if when > 0 {
                run.write();
            }
            if when > 1 {
                run.copy();
            }
            run.restart();
        }
        prop_assert_eq!(run.finish().copied, expected.copied);
    }

    /// A trace is judged by what came within the wait after the second of its first span, and what comes later follows.
    #[test]
    fn a_trace_is_kept_for_what_came_in_time(stream in stream()) {
        let run = Run::new(&stream, 1000).finish();
        let mut expected: Vec<Vec<TraceId>> = vec![Vec::new(); run.stream.len()];
        let ids = run.stream.iter().flat_map(|(_, columns)| columns.traces.id.clone());
        for id in ids.collect::<BTreeSet<_>>() {
            let has = |columns: &SpanColumns| columns.traces.find(id);
            let (first, _) = run.stream.iter().find(|(_, columns)| has(columns).is_some()).unwrap();
            let in_time = run.stream.iter().take_while(|(came, _)| came.as_secs() <= first.as_secs() + WAIT);
            let failed = in_time.into_iter().any(|(_, columns)| {
                let rows = has(columns).map(|trace| columns.rows_of(trace).any(|row| columns.status[row as usize] == 2));
                rows.unwrap_or(false)
            });
            let by_chance = u128::from_be_bytes(id.0) & ((1 << 56) - 1) >= (7 << 56) / 10;
            for (copied, (_, columns)) in expected.iter_mut().zip(&run.stream) {
                copied.extend(has(columns).filter(|_| failed || by_chance).map(|_| id));
            }
        }
        let sorted = run.copied.into_iter().map(|mut ids| { ids.sort(); ids });
        prop_assert_eq!(sorted.collect::<Vec<_>>(), expected);
    }

    /// There is a bound on what waits, and still nothing is split.
    #[test]
    fn when_there_is_too_much_the_oldest_are_decided_early(stream in stream(), most in 1..5_usize) {
        let mut run = Run::new(&stream, most);
        for _ in 0..stream.len() {
            run.read();
            prop_assert!(run.window.waiting() <= most);
        }
        let run = run.finish();
        let mut became: BTreeMap<TraceId, bool> = BTreeMap::new();
        for (copied, (_, columns)) in run.copied.iter().zip(&run.stream) {
            for id in &columns.traces.id {
                let is_kept = copied.contains(id);
                prop_assert_eq!(*became.entry(*id).or_insert(is_kept), is_kept);
            }
        }
    }
}

#[test]
fn a_silence_is_no_time_to_wait_and_who_listens_says_so() {
    let mut run = Run::new(&[(0, vec![(1, false)]), (36_000, vec![(2, false)])], 10);
    run.read();
    run.read();
    assert_eq!(
        run.window.waiting(),
        2,
        "an hour passed, but perhaps nobody could send"
    );
    run.read();
    assert_eq!((run.window.waiting(), run.window.settled()), (0, Some(2)));
}

#[test]
fn a_flood_is_decided_early_and_forgotten_and_nobody_else_is() {
    let (mut window, set) = (
        Window::new(settings(20), Learned::new()),
        Arc::new(policies(&[policy(share(30))])),
    );
    let [quiet, loud] = ["quiet", "loud"].map(|name| TenantId::new(name).unwrap());
    let (first, at) = (TraceId([1; 16]), |second: u64| {
        UnixNano::from_secs(10_000 + second)
    });
    let one = columns(vec![span(1)]);
    window.arrive(&quiet, Some(&set), &one, &whole(0, at(0), &one));
    for second in 1..60_u8 {
        let mut spans: Vec<_> = (1..100).map(span).collect();
        spans.iter_mut().for_each(|span| span.trace_id[0] = second);
        let (many, second) = (columns(spans), u64::from(second));
        window.arrive(&loud, Some(&set), &many, &whole(second, at(second), &many));
        window.forget(at(second), second);
        assert_eq!(window.is_waiting(&quiet, first), second <= WAIT);
        assert!(window.waiting() <= 20 && window.remembered() < 2500);
        let is_copied = window.settled() > Some(1);
        assert!(is_copied || window.decided(&loud).of(first).is_some());
    }
    assert!(window.decided(&loud).of(first).is_none());
    assert!(window.decided(&quiet).of(first).is_some());
}

#[test]
fn a_clock_that_is_turned_back_holds_up_nothing() {
    let mut run = Run::new(&[(0, vec![(1, false)])], 10);
    run.read();
    (0..=WAIT + 1).for_each(|second| run.window.pass(UnixNano::from_secs(second)));
    assert_eq!(run.window.settled(), Some(1));
}

#[test]
fn what_comes_late_keeps_the_decision() {
    let mut run = Run::new(&[(0, vec![(1, false)]), (0, vec![(1, false)])], 1000);
    let (start, columns) = &run.stream[0];
    let (start, trace) = (*start, columns.traces.id[0]);
    let hours = |hours: u64| start.plus(Duration::from_secs(3600 * hours));
    run.read();
    (1..=WAIT + 1).for_each(|second| run.window.pass(start.plus(Duration::from_secs(second))));
    run.write();
    assert_eq!(run.written.len(), 1);
    assert!(run.window.forget(hours(1), 1).is_some());
    run.read();
    run.write();
    assert_eq!(
        run.written[0], run.written[1],
        "said anew, for the next start"
    );
    assert!(run.window.forget(hours(2), 2).is_some());
    assert!(run.window.decided(&TenantId::single()).of(trace).is_some());
    assert!(
        run.window.forget(hours(3), 2).is_none(),
        "the late span is not copied yet"
    );
    (WAIT..3 * WAIT)
        .for_each(|second| run.window.pass(start.plus(Duration::from_secs(second + 2))));
    assert!(run.window.forget(hours(3), 2).is_some());
    assert!(run.window.decided(&TenantId::single()).of(trace).is_none());
}
