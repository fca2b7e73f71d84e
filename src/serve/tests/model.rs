//! The model test for the places where features meet. Each seed draws a tenant's sampling policies,
//! attribute rules and alerting rules, and sends late, long and retried spans through a whole
//! server. Its counts, quantiles, alerts and billed usage must agree with a simple model.
//!
//! The other half of `make model-test` is in `query-api`. It varies where the spans are stored, but
//! cannot have a sampler, a ruler or a meter, because the read path links none.

mod client;
mod expected;
mod queries;
mod settings;
mod traffic;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use takt_model::UnixNano;

use self::client::{Client, Evaluations};
use self::expected::{Model, differences};
use self::queries::{LabelStyle, Query};
use self::settings::{EVALUATION_INTERVAL, TenantSettings};
use self::traffic::{RETRIES_END, Traffic};

/// The first seeds have the sets of policies that [`TenantSettings::draw`] always includes.
const QUICK_SEEDS: u64 = 4;
const SEEDS: u64 = 24;
const MAX_PRINTED_DIFFERENCES: usize = 30;

/// A generator whose output is the same in every version of `rand`.
type Random = Xoshiro256PlusPlus;

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.random_range(0..choices.len())]
}

#[test]
fn counts_quantiles_alerts_and_bills_agree_with_the_model() {
    check_seeds(0..QUICK_SEEDS);
}

#[expect(
    clippy::disallowed_methods,
    reason = "`make model-test` chooses the seeds"
)]
#[test]
#[ignore = "takes long; run by `make test-all`"]
fn counts_quantiles_alerts_and_bills_agree_with_the_model_for_many_seeds() {
    let number = |name: &str| Some(std::env::var(name).ok()?.parse::<u64>().unwrap());
    let first = number("TAKT_MODEL_FIRST").unwrap_or(QUICK_SEEDS);
    check_seeds(first..first + number("TAKT_MODEL_SEEDS").unwrap_or(SEEDS));
}

fn check_seeds(seeds: Range<u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let random = &mut Random::seed_from_u64(seed);
        let settings = TenantSettings::draw(random, seed);
        // This comes first, so that it also explains a panic.
        println!("\nSeed {seed}\n{settings}");

        // Dropping the runtime stops the seed's server.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap();
        let wrong = runtime.block_on(Box::pin(run_scenario(random, &settings, seed)));

        if !wrong.is_empty() {
            println!("Seed {seed} has {} differences:", wrong.len());
            for difference in wrong.iter().take(MAX_PRINTED_DIFFERENCES) {
                println!("- {difference}");
            }
            failed.push(seed);
        }
    }
    assert!(
        failed.is_empty(),
        "the seeds {failed:?} differ from the model; repeat one with `make model-test FIRST=N SEEDS=1`"
    );
}

/// Returns a description of each difference between the server and the model.
async fn run_scenario(random: &mut Random, settings: &TenantSettings, seed: u64) -> Vec<String> {
    let client = Box::pin(Client::start()).await;
    Box::pin(client.configure(settings)).await;

    // The traffic begins with an evaluation, so that a seed's windows always have the same spans.
    let earliest = client.now().plus(Duration::from_secs(10)).as_secs();
    let origin = UnixNano::from_secs(earliest.next_multiple_of(EVALUATION_INTERVAL.as_secs()));
    let has_held_traces = settings.sample_rate().is_some() && seed.is_multiple_of(2);
    let traffic = Traffic::draw(random, origin, has_held_traces);
    let ((), (), evaluations) = tokio::join!(
        Box::pin(client.send_all(&traffic.requests)),
        Box::pin(client.flush_at(&traffic.flushes)),
        Box::pin(client.watch_rules_until(traffic.outage)),
    );
    Box::pin(client.settle()).await;

    let sampled = Box::pin(client.randomly_sampled_traces(origin)).await;
    let model = Model::new(settings, &traffic, &sampled);
    let mut wrong = model.unfair_sampling();

    let skipped = Box::pin(client.skipped_evaluations()).await;
    if skipped > 0 {
        wrong.push(format!("the ruler has skipped {skipped} evaluations"));
    }

    let usage = Box::pin(client.usage()).await;
    wrong.extend(model.usage_differences(&usage));

    let queries = queries::all(random);
    let mut compare_queries = async |stage: &str| {
        for query in &queries {
            let found = Box::pin(compare_query(&client, &model, query)).await;
            wrong.extend(found.iter().map(|it| format!("`{query}` {stage}: {it}")));
        }
    };
    compare_queries("before the last flush").await;
    Box::pin(client.flush_at(&[client.now()])).await;
    compare_queries("on blocks").await;

    wrong.extend(compare_alerts(&model, &evaluations));
    wrong
}

async fn compare_query(client: &Client, model: &Model<'_>, query: &Query) -> Vec<String> {
    let everything = UnixNano::MIN..=UnixNano::MAX;
    let expected = model.evaluate(query, LabelStyle::Typed, &everything, UnixNano::MAX);
    let found = client.query(query, model.traffic.origin).await;
    differences(&expected, &found)
}

/// Compares each evaluation that was due while spans were sent. None may fail or be missing.
fn compare_alerts(model: &Model<'_>, evaluations: &Evaluations) -> Vec<String> {
    let origin = model.traffic.origin;
    let last = origin.plus(RETRIES_END);
    let mut wrong = Vec::new();
    let mut at = origin;
    while at <= last {
        for rule in &model.settings.alerting_rules {
            let found = match evaluations.get(&(rule.name.to_owned(), at)) {
                // A ruler that has waited for held traces can catch up faster than the client polls.
                None if model.traffic.has_held_traces && at < last => continue,
                None => vec!["the evaluation is missing".to_owned()],
                Some(Err(error)) => vec![format!("the evaluation failed: {error}")],
                Some(Ok(firing)) => {
                    let name = rule.query.by.replace('.', "_");
                    let alerts = firing.iter().map(|alert| (alert.label(&name), alert.value));
                    differences(&model.alerts(rule, at), &BTreeMap::from_iter(alerts))
                }
            };
            let case = format!("rule {} at {:?}", rule.name, at.since(origin));
            wrong.extend(found.iter().map(|it| format!("{case}: {it}")));
        }
        at = at.plus(EVALUATION_INTERVAL);
    }
    wrong
}
