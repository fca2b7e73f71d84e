//! Runs random queries on random traces, and minimises the input of each mismatch.

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use takt_engine::SteppedTimeRange;
use takt_reference::random::{QueryGenerator, Rng, TICK, TIME, TraceSize, random_requests};

use super::check::{Outcome, Sources};

/// Number of queries per seed. Seeds with larger traces run fewer.
const QUERIES: usize = 50;

/// Accumulated results of many queries.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// Number of queries that were not rejected.
    pub(crate) cases: usize,
    /// Number of queries that returned a non-empty result.
    pub(crate) telling: usize,
    pub(crate) mismatches: Vec<String>,
}

impl Tally {
    pub(crate) fn add(&mut self, other: Self) {
        self.cases += other.cases;
        self.telling += other.telling;
        self.mismatches.extend(other.mismatches);
    }
}

/// Generates traces and queries from a seed, and checks each query.
pub(crate) fn run(seed: u64) -> Tally {
    let mut rng = Rng::new(seed);
    let (size, count) = match seed % 2_000 {
        1_999 => (TraceSize::Large, QUERIES / 10),
        at if at % 50 == 49 => (TraceSize::Medium, QUERIES / 2),
        _ => (TraceSize::Small, QUERIES),
    };
    let requests = random_requests(&mut rng, size);
    let sources = Sources::new(&requests);
    let mut intervals = rng.clone();
    let mut queries = QueryGenerator::new(&sources.corpus, rng);
    let mut tally = Tally::default();
    for number in 0..count {
        let query = match number % 5 {
            0..3 => queries.search(),
            _ => queries.metrics(),
        };
        let interval = interval(&mut intervals);
        match sources.ask(&query, interval) {
            Ok(Outcome::Refused) => continue,
            Ok(Outcome::Nothing) => {}
            Ok(Outcome::Something) => tally.telling += 1,
            Err(_) => {
                let report = report(seed, &requests, &query, interval);
                tally.mismatches.push(report);
            }
        }
        tally.cases += 1;
    }
    tally
}

/// Returns a random interval whose step is a power of two in seconds, so that rates are exact.
fn interval(rng: &mut Rng) -> SteppedTimeRange {
    let second = TICK * 512;
    let mut below = |bound| u64::try_from(rng.below(bound)).expect("a usize is no wider");
    let step = second << below(4);
    let start = TIME - step + TICK * 256 * below(8);
    SteppedTimeRange {
        start,
        end: start + step * (1 + below(12)),
        step,
    }
}

/// Describes a mismatch, after removing the spans and fields that are not needed to reproduce it.
fn report(
    seed: u64,
    requests: &[ExportTraceServiceRequest],
    query: &str,
    interval: SteppedTimeRange,
) -> String {
    let differs = |requests: &[ExportTraceServiceRequest]| {
        let sources = Sources::new(requests);
        sources.ask(query, interval).err()
    };
    let mut left = requests.to_vec();
    let mut piece = left.len().div_ceil(2);
    while piece > 0 {
        let mut at = 0;
        while at < left.len() {
            let mut fewer = left.clone();
            fewer.drain(at..left.len().min(at + piece));
            if differs(&fewer).is_some() {
                left = fewer;
            } else {
                at += piece;
            }
        }
        piece /= 2;
    }
    for at in 0..left.len() {
        for strip in STRIPS {
            let mut less = left.clone();
            strip(&mut less[at]);
            if differs(&less).is_some() {
                left = less;
            }
        }
    }
    let difference = differs(&left).unwrap_or_default();
    let spans: Vec<String> = left.iter().map(described).collect();
    format!(
        "seed {seed}, {interval:?}\n  {query}\n  {difference}\n  {}",
        spans.join("\n  ")
    )
}

/// Shrinking steps, each of which removes one optional part of a span.
const STRIPS: [fn(&mut ExportTraceServiceRequest); 6] = [
    |request| request.resource_spans[0].resource = None,
    |request| request.resource_spans[0].scope_spans[0].scope = None,
    |request| {
        request.resource_spans[0].scope_spans[0].spans[0]
            .attributes
            .clear()
    },
    |request| {
        request.resource_spans[0].scope_spans[0].spans[0]
            .events
            .clear()
    },
    |request| {
        request.resource_spans[0].scope_spans[0].spans[0]
            .links
            .clear()
    },
    |request| request.resource_spans[0].scope_spans[0].spans[0].status = None,
];

fn described(request: &ExportTraceServiceRequest) -> String {
    let resource = &request.resource_spans[0];
    let scope = &resource.scope_spans[0];
    let span = &scope.spans[0];
    let hex = |id: &[u8]| {
        id.iter()
            .map(|byte| format!("{byte:02x}"))
            .collect::<String>()
    };
    format!(
        "trace {} span {} parent {} `{}` kind {} at {} for {} {:?} events {:?} links {:?} status {:?} resource {:?} scope {:?}",
        hex(&span.trace_id),
        hex(&span.span_id),
        hex(&span.parent_span_id),
        span.name,
        span.kind,
        span.start_time_unix_nano,
        span.end_time_unix_nano
            .wrapping_sub(span.start_time_unix_nano)
            .cast_signed(),
        span.attributes,
        span.events,
        span.links,
        span.status,
        resource
            .resource
            .as_ref()
            .map(|resource| &resource.attributes),
        scope.scope,
    )
}
