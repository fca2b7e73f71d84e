//! Random traces, and the export requests in which they arrive: batched, late, retried, and with wrong clocks.

use takt_kit::{Clock as _, SystemClock};
use takt_model::UnixNano;

use super::Conditions;
use crate::fixture::{Random, Span, span};

pub(super) const HOUR: u64 = 3600;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const CONSUMER: i32 = 5;
/// Sampling decisions with the weights 1, 2 and 4.
const TRACE_STATES: [&str; 3] = [
    "takt=at:5;th:0;p:3;v:1,ot=th:0",
    "takt=at:5;th:8;p:2;v:1,ot=th:8",
    "takt=at:5;th:c;p:1;v:1,ot=th:c",
];

/// A span's ID, parent, service and kind, its start in seconds after its trace's, and its duration in milliseconds.
type PlannedSpan = (u8, Option<u8>, &'static str, i32, u64, u64);

/// A span with the facts that the model is checked against. Times are Unix seconds.
#[derive(Debug, Clone)]
struct SentSpan {
    span: Span,
    trace: u64,
    id: u8,
    parent: Option<u8>,
    is_error: bool,
    arrival: u64,
}

/// An export request, and the second in which it arrives.
pub(super) struct Export {
    pub(super) arrival: u64,
    pub(super) spans: Vec<Span>,
}

pub(super) struct Traffic {
    pub(super) now: UnixNano,
    /// The traces start within three hours of this second.
    pub(super) start: u64,
    pub(super) traces: u64,
    pub(super) is_sampled: bool,
    pub(super) is_large: bool,
    /// Whether a trace may have a second root. Only the comparison of all traces finds a distant one (ADR 112).
    pub(super) has_second_roots: bool,
    spans: Vec<SentSpan>,
    /// In the order of their arrival.
    pub(super) exports: Vec<Export>,
}

impl Traffic {
    pub(super) fn new(random: &mut Random, conditions: Conditions) -> Self {
        let now = SystemClock.now();
        let mut this = Self {
            now,
            start: (now.as_secs() / HOUR - 12) * HOUR,
            traces: 8 + random.below(24) as u64,
            is_sampled: random.below(4) == 0,
            is_large: conditions == Conditions::LargeTenant,
            has_second_roots: conditions == Conditions::SmallTenant,
            spans: Vec::new(),
            exports: Vec::new(),
        };
        let bursts = Vec::from_iter((0..4).map(|_| this.start + random.below(3 * 3600) as u64));
        for trace in 1..=this.traces {
            let start = bursts[random.below(bursts.len())] + random.below(90) as u64;
            this.add_trace(random, trace, start);
        }
        this.batch(random);
        this
    }

    /// Returns spans that make a tenant large. They are long before the others.
    pub(super) fn history(&self) -> Vec<Span> {
        let old = |number: u64| {
            span(&format!("f{number:04x}"), 1)
                .of("batch")
                .at(self.start - 5 * HOUR, number)
        };
        (0..if self.is_large { 700 } else { 0 }).map(old).collect()
    }

    pub(super) fn all_spans(&self) -> Vec<Span> {
        self.spans
            .iter()
            .map(|it| it.span.clone())
            .chain(self.history())
            .collect()
    }

    /// Returns a time range that includes every span but the history.
    pub(super) fn whole_range(&self) -> (u64, u64) {
        (self.start - HOUR, self.start + 16 * HOUR)
    }

    /// Returns some filters, each with the number of spans that it matches in the whole range.
    pub(super) fn expected_counts(&self) -> [(&'static str, usize); 3] {
        let count = |matches: &dyn Fn(&SentSpan) -> bool| {
            self.spans.iter().filter(|it| matches(it)).count()
        };
        let has_parent = |child: &SentSpan| {
            self.spans
                .iter()
                .any(|it| it.trace == child.trace && Some(it.id) == child.parent)
        };
        [
            ("{ }", self.spans.len()),
            ("{ status = error }", count(&|it| it.is_error)),
            ("{ } > { }", count(&has_parent)),
        ]
    }

    /// Returns the ID of a trace, and its number of spans.
    pub(super) fn first_trace(&self) -> (String, usize) {
        let trace = self.spans[0].trace;
        (
            format!("{trace:x}"),
            self.spans.iter().filter(|it| it.trace == trace).count(),
        )
    }

    /// Plans a request to `web`. It may call `cart`, query a database, and start work in `mail` much later,
    /// through a queue or a webhook.
    fn plan_trace(&self, random: &mut Random, trace: u64, is_skewed: bool) -> Vec<PlannedSpan> {
        let is_long = !is_skewed && random.below(8) == 0;
        let seconds = if is_long {
            600 + random.below(3000) as u64
        } else {
            2
        };
        let mut plan = vec![(1, None, "web", SERVER, 0, seconds * 1000 + trace)];
        if random.below(4) > 0 {
            let offset = random.below(usize::try_from(seconds).unwrap() - 1) as u64;
            plan.extend([
                (2, Some(1), "web", CLIENT, offset, 900),
                (3, Some(2), "cart", SERVER, offset, 800),
            ]);
            plan.extend((random.below(2) == 0).then_some((
                4,
                Some(3),
                "cart",
                CLIENT,
                offset,
                30 + trace,
            )));
        }
        if !is_skewed && random.below(3) == 0 {
            let delay = seconds + [1, 400, 2 * HOUR][random.below(3)];
            let parent = (!self.has_second_roots || random.below(4) > 0).then_some(1);
            let kind = if trace.is_multiple_of(3) {
                CONSUMER
            } else {
                SERVER
            };
            plan.push((5, parent, "mail", kind, delay, 1500));
            plan.extend((random.below(2) == 0).then_some((
                6,
                Some(5),
                "cart",
                SERVER,
                delay + 1,
                20,
            )));
        }
        plan
    }

    fn add_trace(&mut self, random: &mut Random, trace: u64, start: u64) {
        let is_skewed = random.below(12) == 0;
        let (state, skew) = (
            random.of(&TRACE_STATES),
            if is_skewed {
                self.now.as_secs() + 2 * HOUR - start
            } else {
                0
            },
        );
        let has_root = is_skewed || random.below(8) > 0;
        for (id, parent, service, kind, offset, millis) in self.plan_trace(random, trace, is_skewed)
        {
            // Without its root, a trace begins with a server span whose caller is not traced.
            let parent = parent.or_else(|| (id == 1 && !has_root).then_some(9));
            let is_error = random.below(6) == 0;
            let mut it = span(&format!("{trace:x}"), id)
                .of(service)
                .kind(kind)
                .named(&format!("op{id}"));
            it = it
                .at(start + skew + offset, millis)
                .with_resource("team", if service == "cart" { "blue" } else { "red" });
            it = it.with(&format!("key{id}"), format!("value-{trace}").as_str());
            it = parent.into_iter().fold(it, Span::under);
            if id == 4 {
                it = it.with("db.system", "redis");
            }
            if is_error {
                it = it.failed("declined");
            }
            if self.is_sampled {
                it = it.state(state);
            }
            let lateness = [0, 0, 0, 0, 3, 40, 1500, 3 * HOUR][random.below(8)];
            let arrival = start + offset + millis / 1000 + lateness;
            self.spans.push(SentSpan {
                span: it,
                trace,
                id,
                parent,
                is_error,
                arrival,
            });
        }
    }

    /// Groups the spans into requests by their arrival, and repeats some requests later.
    fn batch(&mut self, random: &mut Random) {
        let (interval, mut spans) = ([5, 30, 120][random.below(3)], self.spans.clone());
        spans.sort_by_key(|it| it.arrival);
        for batch in spans.chunk_by(|one, next| one.arrival / interval == next.arrival / interval) {
            let arrival = batch[batch.len() - 1].arrival;
            let spans = Vec::from_iter(batch.iter().map(|it| it.span.clone()));
            if random.below(6) == 0 {
                let (arrival, spans) =
                    (arrival + [1, 100, 2 * HOUR][random.below(3)], spans.clone());
                self.exports.push(Export { arrival, spans });
            }
            self.exports.push(Export { arrival, spans });
        }
        self.exports.sort_by_key(|it| it.arrival);
    }
}
