//! Tests every intrinsic as the argument and as the `by` field of every metrics function.

use takt_engine::SteppedTimeRange;
use takt_reference::random::{Rng, TIME, TraceSize, random_requests};
use takt_traceql::{Field, Intrinsic};

use super::check::{Outcome, Sources};

const FUNCTIONS: [&str; 9] = [
    "rate()",
    "count_over_time()",
    "min_over_time(FIELD)",
    "max_over_time(FIELD)",
    "avg_over_time(FIELD)",
    "sum_over_time(FIELD)",
    "quantile_over_time(FIELD, .5)",
    "histogram_over_time(FIELD)",
    "compare({ FIELD != nil })",
];

/// Four steps of about two seconds each.
const INTERVAL: SteppedTimeRange = SteppedTimeRange {
    start: TIME - (1 << 30),
    end: TIME + (7 << 30),
    step: 2 << 30,
};

#[test]
fn every_metrics_function_reads_what_it_needs_of_every_intrinsic() {
    for seed in 1..=5 {
        let requests = random_requests(&mut Rng::new(seed), TraceSize::Small);
        let sources = Sources::new(&requests);
        for (intrinsic, parent) in Intrinsic::ALL
            .map(|one| [(one, false), (one, true)])
            .concat()
        {
            // `anyAttribute` is valid only in span filters, and the reference has no service model.
            if matches!(intrinsic, Intrinsic::AnyAttribute | Intrinsic::ErrorGroup) {
                continue;
            }
            let field = Field {
                parent,
                ..Field::intrinsic(intrinsic)
            };
            for function in FUNCTIONS {
                let function = function.replace("FIELD", &field.to_string());
                let by_field = format!("{{ }} | {function} by ({field})");
                for query in [format!("{{ }} | {function}"), by_field] {
                    let outcome = sources.ask(&query, INTERVAL);
                    let may_refuse = parent || query.contains("compare");
                    assert!(
                        outcome.is_ok() && (may_refuse || outcome != Ok(Outcome::Refused)),
                        "seed {seed}: {query}: {outcome:?}"
                    );
                }
            }
        }
    }
}
