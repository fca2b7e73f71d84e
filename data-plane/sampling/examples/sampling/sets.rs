//! The policies that are measured.

use std::sync::Arc;

use takt_policy::sampling::PolicyId;
use takt_sampling::Policies;
use takt_stored::adaptive_rule::Algorithm;
use takt_stored::policy_rule::Rule;
use takt_stored::{
    AdaptiveRule, AnomalyDetector, AnomalyRule, DiversityRule, DynamicRate, Fingerprint,
    LatencyRule, PolicyRule, PolicySpec, ProbabilisticRule, TraceqlRule,
};

const SECOND: u64 = 1_000_000_000;

/// What a Collector's `tail_sampling` is usually told.
pub(crate) fn slow_and_share(millis: u64, part: f64) -> Arc<Policies> {
    set(
        [
            Rule::Latency(LatencyRule {
                above_ns: millis * 1_000_000,
                up_to_ns: None,
            }),
            share(part),
        ],
        None,
    )
}

/// What Refinery's `DynamicSampler` is usually told.
pub(crate) fn dynamic(one_in: u64) -> Arc<Policies> {
    let rule = AdaptiveRule {
        keys: vec!["service.name".into(), "name".into()],
        max_keys: 500,
        use_trace_length: false,
        algorithm: Some(Algorithm::Dynamic(DynamicRate {
            one_in,
            interval_ns: 30 * SECOND,
        })),
    };
    set([Rule::Adaptive(rule)], None)
}

pub(crate) fn conditions(count: u64) -> Arc<Policies> {
    let query = |number| {
        format!(
            "{{ span.http.response.status_code = {} && duration > {number}ms }}",
            200 + 10 * number
        )
    };
    set(
        (0..count).map(|number| {
            Rule::Traceql(TraceqlRule {
                query: query(number),
            })
        }),
        Some(1000),
    )
}

/// As in `docs/sampling.md`.
pub(crate) fn unusual(extra_spans_per_second: u64, part: f64) -> Arc<Policies> {
    use AnomalyDetector::{ErrorRate, LatencyOutlier, MissingPattern};
    let diversity = DiversityRule {
        window_ns: 3600 * SECOND,
        per_window: 1,
        fingerprint: Fingerprint::Edges.into(),
        attributes: Vec::new(),
    };
    let anomaly = AnomalyRule {
        detectors: [LatencyOutlier, ErrorRate, MissingPattern]
            .map(Into::into)
            .into(),
        min_latency_ns: SECOND / 10,
        false_discovery: 10_000_000,
        hold_ns: 60 * SECOND,
        extra_spans_per_second,
        ..AnomalyRule::default()
    };
    set(
        [
            Rule::Diversity(diversity),
            Rule::Anomaly(anomaly),
            share(part),
        ],
        None,
    )
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "from 0 to 1"
)]
fn share(part: f64) -> Rule {
    Rule::Probabilistic(ProbabilisticRule {
        share: (part * 1e9) as u32,
        hash_salt: None,
    })
}

fn set(rules: impl IntoIterator<Item = Rule>, max_spans_per_second: Option<u64>) -> Arc<Policies> {
    let specs = rules.into_iter().map(|rule| PolicySpec {
        rule: Some(PolicyRule { rule: Some(rule) }),
        max_spans_per_second,
        ..PolicySpec::default()
    });
    let specs: Vec<_> = specs.collect();
    Arc::new(
        Policies::new((1..).map(PolicyId).zip(&specs))
            .unwrap()
            .unwrap(),
    )
}
