//! Random searches and metrics queries with `anyAttribute`.

use takt_engine::SteppedTimeRange;
use takt_reference::random::{QueryGenerator, Rng, TIME, TraceSize, random_requests};

use super::check::{Outcome, Sources};

const SECOND: u64 = 1_000_000_000;

/// The step is a power of two in seconds, so that rates are exact.
const INTERVAL: SteppedTimeRange = SteppedTimeRange {
    start: TIME - 2 * SECOND,
    end: TIME + 12 * SECOND,
    step: 2 * SECOND,
};

#[test]
fn any_attribute_matches_the_same_spans_as_in_the_reference() {
    let mut with_results = 0;
    for seed in 0..150 {
        let mut rng = Rng::new(seed);
        let requests = random_requests(&mut rng, TraceSize::Small);
        let sources = Sources::new(&requests);
        let mut queries = QueryGenerator::new(&sources.corpus, rng).with_lookups();
        for number in 0..40 {
            let query = match number % 4 {
                0 => queries.metrics(),
                _ => queries.search(),
            };
            if !query.contains("anyAttribute") {
                continue;
            }
            let outcome = sources.ask(&query, INTERVAL);
            assert!(outcome.is_ok(), "seed {seed}: {query}: {outcome:?}");
            with_results += usize::from(outcome == Ok(Outcome::Something));
        }
    }
    assert!(with_results >= 300, "only {with_results} had results");
}
