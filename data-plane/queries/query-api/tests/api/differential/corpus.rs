//! Random traces, and the requests in which they arrive.
//!
//! Trace `n` starts at second `6000 + 3n`. Its root has `order.id = "order-n"`, and its last span has `customer = 1000000 + n`.
//! Services and names have few values, because only spans with few combinations of them get a rollup.

use crate::fixture::{Attribute, Random, Span, list, span};

pub(super) const TRACES: u64 = 200;
/// There is one request for each minute.
const REQUESTS: usize = 10;
const START: u64 = 6_000;
/// Only these first requests have spans that are sent twice.
const RETRIED_REQUESTS: usize = 3;
/// One trace in this many is long: its root takes 200 seconds, and its last span ends 29 seconds later.
const TRACES_PER_LONG: u64 = 25;
/// Sampling decisions with the weights 1, 2 and 4.
const TRACE_STATES: [&str; 3] = [
    "takt=at:5;th:0;p:3;v:1,ot=th:0",
    "takt=at:5;th:8;p:2;v:1,ot=th:8",
    "takt=at:5;th:c;p:1;v:1,ot=th:c",
];

pub(super) struct Corpus {
    /// Every span, once.
    pub(super) spans: Vec<Span>,
    /// Export requests that contain every span, with late arrivals and duplicates.
    pub(super) requests: Vec<Vec<Span>>,
}

impl Corpus {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random(seed);
        let (mut spans, mut requests) = (Vec::new(), vec![Vec::new(); REQUESTS]);
        for number in 1..=TRACES {
            for (second, span) in trace(&mut random, number) {
                let minute = usize::try_from((second - START) / 60).unwrap();
                let delay = random.below(12).saturating_sub(9);
                let request = (minute + delay).min(REQUESTS - 1);
                requests[request].push(span.clone());
                if request < RETRIED_REQUESTS && random.below(6) == 0 {
                    requests[request + 1 + random.below(2)].push(span.clone());
                }
                spans.push(span);
            }
        }
        Self { spans, requests }
    }

    /// Returns the spans of a second tenant: copies of the first request, and one more span for each long trace.
    pub(super) fn of_other_tenant(&self) -> Vec<Span> {
        let mut spans = self.requests[0].clone();
        for number in (1..=TRACES).filter(|number| is_long(*number)) {
            let audit = span(&format!("{number:x}"), 9).under(1).of("audit");
            spans.push(audit.named("log").at(START + 3 * number + 1, 5));
        }
        spans
    }
}

fn is_long(number: u64) -> bool {
    number.is_multiple_of(TRACES_PER_LONG)
}

/// Returns the spans of a trace, each with the second in which it starts.
fn trace(random: &mut Random, number: u64) -> Vec<(u64, Span)> {
    let (state, start) = (random.of(&TRACE_STATES), START + 3 * number);
    let count = match is_long(number) {
        true => 3,
        false => u8::try_from(1 + random.below(5)).unwrap(),
    };
    let mut spans = Vec::new();
    for id in 1..=count {
        let mut it = span(&format!("{number:x}"), id).state(state);
        let (mut second, mut millis) = (start, 1 + random.below(1500) as u64);
        if id == 1 {
            it = it.of("gateway").named("POST /order").kind(2);
            it = it.with("order.id", format!("order-{number}").as_str());
            if number.is_multiple_of(20) {
                it = it.with(&format!("rare{number}"), format!("rare-{number}").as_str());
            }
        } else {
            let parent = u8::try_from(1 + random.below(usize::from(id) - 1)).unwrap();
            let service = random.of(&["cart", "payment"]);
            it = it.under(parent).of(service).named("call");
            second += random.below(3) as u64;
            if service == "payment" && random.below(3) == 0 {
                it = it.failed("declined");
            }
        }
        if id == count {
            it = it.with("customer", i64::try_from(1_000_000 + number).unwrap());
            if number.is_multiple_of(7) {
                it = it.link(&format!("{:x}", number - 1), 1);
            }
        }
        match id {
            1 if is_long(number) => millis = 200_000,
            3 if is_long(number) => (second, millis) = (start + 199, 30_000),
            _ => {}
        }
        spans.push((second, with_details(random, it.at(second, millis))));
    }
    spans
}

/// Adds an attribute whose type varies, arrays and events.
fn with_details(random: &mut Random, mut span: Span) -> Span {
    let code: Option<Attribute> = match random.below(8) {
        0 => Some(200_i64.into()),
        1 => Some(500_i64.into()),
        2 => Some("500".into()),
        3 => Some(404.0_f64.into()),
        4 => Some(0.5_f64.into()),
        5 => Some(true.into()),
        _ => None,
    };
    if let Some(code) = code {
        span = span.with("code", code);
    }
    match random.below(30) {
        0 => span.with("flags", vec!["beta", "dark-mode"]),
        1 => span.with("flags", vec!["beta"]),
        2 => span.with("sizes", list([7_i64.into(), 42_i64.into()])),
        3 => span.event("retry").saying("reason", "timeout"),
        4 => span.event("retry").saying("reason", "reset").event("done"),
        _ => span,
    }
}
