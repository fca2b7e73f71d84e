//! Checks that imported policies keep the same traces as the OpenTelemetry Collector. Run it with
//! `make compare-imports [CONFIG=FILE] [TRACES=FILE]`.
//!
//! It runs each policy alone, and then all together. It fails if more than one trace in a thousand is decided
//! differently. Each trace is sent in one request, so waiting is not compared. Rate limits are not compared either,
//! because they depend on the clock.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a program for measuring, run by hand"
)]

#[path = "../sampling/processor.rs"]
mod processor;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use serde_json::{Value, json};
use takt_model::{TraceId, UnixNano};
use takt_policy::sampling::PolicyId;
use takt_sampling::{Backtest, TailPolicySet};
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::encode::encode_trace_proto;

const BUDGETS: [&str; 3] = ["\"rate_limiting\"", "\"bytes_limiting\"", "\"composite\""];

fn main() -> ExitCode {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(Into::into).collect();
    let [program, config, traces] = arguments.try_into().unwrap();
    let config: Value = serde_saphyr::from_str(&std::fs::read_to_string(config).unwrap()).unwrap();
    let mut policies = policies_of(&config)
        .expect("a `tail_sampling` processor")
        .clone();
    policies.retain(|policy| !BUDGETS.iter().any(|it| policy.to_string().contains(it)));
    policies.iter_mut().for_each(salt);
    let spans = decoded(&Corpus::open(&traces).unwrap());
    let traces = u32::try_from(spans.traces.len()).unwrap();

    println!(
        "| of {traces} traces | the Collector keeps | Takt keeps | decided differently |\n|---|--:|--:|--:|"
    );
    // With only a `drop` policy, the Collector keeps nothing, while Takt keeps the other traces.
    let rest = json!({ "name": "the rest", "type": "always_sample" });
    let alone = policies.iter().map(|it| {
        let set = if it["type"] == "drop" {
            json!([it, rest])
        } else {
            json!([it])
        };
        (it["name"].as_str().unwrap(), set)
    });
    let mut exit = ExitCode::SUCCESS;
    for (name, policies) in alone.chain([("all together", json!(policies))]) {
        let config = json!({ "decision_wait": "1s", "num_traces": traces, "policies": policies });
        let requests =
            (0..traces).map(|it| encode_trace_proto(&spans, &Vec::from_iter(spans.trace_rows(it))));
        let theirs = BTreeSet::from_iter(processor::keeps(&program, &config, requests));
        let ours = kept(&config, &spans);
        let different = theirs.symmetric_difference(&ours).count();
        println!(
            "| {name} | {} | {} | {different} |",
            theirs.len(),
            ours.len()
        );
        if different * 1000 > spans.traces.len() {
            exit = ExitCode::FAILURE;
        }
    }
    exit
}

fn policies_of(document: &Value) -> Option<&Vec<Value>> {
    document.as_object()?.iter().find_map(|(key, value)| {
        let own = value["policies"]
            .as_array()
            .filter(|_| key.starts_with("tail_sampling"));
        own.or_else(|| policies_of(value))
    })
}

/// Sets the Collector's default hash salt explicitly. Without it, Takt keeps as many traces, but different ones.
fn salt(policy: &mut Value) {
    if let Some(Value::Object(share)) = policy.get_mut("probabilistic") {
        share
            .entry("hash_salt")
            .or_insert(json!("default-hash-seed"));
    }
    match policy {
        Value::Object(inner) => inner.values_mut().for_each(salt),
        Value::Array(inner) => inner.iter_mut().for_each(salt),
        _ => {}
    }
}

fn decoded(corpus: &Corpus) -> SpanColumns {
    let (mut spans, mut decoder) = (SpanColumns::default(), Decoder::default());
    let whole = DecodeLimits::UNLIMITED;
    for index in 0..corpus.len() {
        let request = corpus.request(index, ReplayOptions::default());
        decoder.append(&mut spans, &request, &whole).unwrap();
    }
    spans
}

fn kept(config: &Value, spans: &SpanColumns) -> BTreeSet<TraceId> {
    let specs = takt_dialects::import(config).unwrap().value;
    let policies = TailPolicySet::for_backtest((1..).map(PolicyId).zip(&specs)).unwrap();
    let mut backtest = Backtest::new(Arc::new(policies));
    let came = (0..).zip(spans.traces.start.iter().copied().map(UnixNano));
    backtest.add(spans, &Vec::from_iter(came), &|| true);
    let kept = backtest
        .decide(UnixNano::MAX)
        .filter(|(_, outcome)| outcome.is_kept);
    kept.map(|(id, _)| id).collect()
}
