//! Differential tests that compare the engine with the reference evaluator, using random queries on
//! random traces and regression cases for past mismatches.

mod any_attribute;
mod beyond;
mod cases;
mod check;
mod intrinsics;
mod metrics;
mod random;
mod search;
mod terms;

use std::ops::Range;

use random::{Tally, run};

/// Number of seeds per long test, enough for 25,000 cases. The long tests run in parallel.
const SEEDS: u64 = 530;

fn check_seeds(seeds: Range<u64>) -> Tally {
    let mut all = Tally::default();
    for seed in seeds {
        all.add(run(seed));
    }
    assert!(all.mismatches.is_empty(), "{}", all.mismatches.join("\n\n"));
    assert!(all.telling * 10 >= all.cases * 3, "{all:?}");
    all
}

fn run_all(part: u64) {
    let all = check_seeds(part * SEEDS..(part + 1) * SEEDS);
    assert!(all.cases >= 25_000, "only {} cases", all.cases);
}

#[test]
fn the_engine_agrees_with_the_reference_on_random_queries() {
    let all = check_seeds(0..110);
    assert!(all.cases >= 5_000, "only {} cases", all.cases);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_engine_agrees_with_the_reference_on_many_queries_1() {
    run_all(0);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_engine_agrees_with_the_reference_on_many_queries_2() {
    run_all(1);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_engine_agrees_with_the_reference_on_many_queries_3() {
    run_all(2);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_engine_agrees_with_the_reference_on_many_queries_4() {
    run_all(3);
}
