//! Other samplers, by what their documentation says that they do. Both return what they keep of a stream.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::faults::{Stream, Trace};

/// The Collector's `tail_sampling` with the policies `latency` and `probabilistic`.
pub(crate) fn collector(traces: &[Trace], stream: &Stream, millis: u64, share: f64) -> Vec<usize> {
    let mut random = StdRng::seed_from_u64(1);
    let all = stream.iter().map(|(_, at)| *at);
    all.filter(|at| random.random_bool(share) || traces[*at].nanos > millis * 1_000_000)
        .collect()
}

/// Refinery's `DynamicSampler` with service and span name as its fields. Every 30 seconds the goal is divided among the keys by the logarithms
/// of their spans, and what one does not need goes to the others; a key that is new is kept.
pub(crate) fn refinery(traces: &[Trace], stream: &Stream, one_in: f64) -> Vec<usize> {
    let (mut random, mut kept) = (StdRng::seed_from_u64(1), Vec::new());
    let mut rates = BTreeMap::<BTreeSet<&String>, f64>::new();
    for interval in stream.chunk_by(|one, next| one.0 / 30 == next.0 / 30) {
        let mut counts = BTreeMap::<_, f64>::new();
        for (_, at) in interval {
            let key = traces[*at]
                .pattern
                .iter()
                .flat_map(|(caller, callee)| [caller, callee])
                .collect();
            kept.extend(
                random
                    .random_bool(rates.get(&key).map_or(1.0, |rate| rate.recip()))
                    .then_some(*at),
            );
            *counts.entry(key).or_default() += traces[*at].columns.len() as f64;
        }
        let per_log = counts.values().sum::<f64>()
            / one_in
            / counts.values().map(|count| count.log10()).sum::<f64>();
        let (mut spare, mut left) = (0.0, counts.len() as f64);
        rates.clear();
        for (key, count) in counts {
            let own = (count.log10() * per_log).max(1.0);
            let rate = (count / (own + spare / left)).ceil().max(1.0);
            spare += own - count / rate;
            left -= 1.0;
            rates.insert(key, rate);
        }
    }
    kept
}
