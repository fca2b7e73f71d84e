//! The `tail_sampling` processor of the OpenTelemetry Collector, as of v0.165.
//!
//! [`read`] and [`write`](mod@write) convert each setting as written, and also support the two policy types that
//! Grafana adds. `import` and `export` then adjust the settings that mean something different in the Collector.

mod export;
mod import;
pub(crate) mod read;
pub(crate) mod write;

use takt_model::semconv;
use takt_stored::policy_rule::Rule;
use takt_stored::{DiversityRule, Fingerprint};

use crate::fields::SECOND;
use crate::remarks::TranslationWarnings;

pub use export::to_collector;
pub(crate) use import::import;

/// Adds a warning for the user if `rule` is known to behave differently in Takt and in the OpenTelemetry Collector.
fn warn_about_differences(rule: &Rule, remarks: &mut TranslationWarnings) {
    remarks.add(match rule {
        Rule::Probabilistic(rule) if rule.hash_salt.is_some() => "with `hash_salt`, Takt and the Collector keep the same traces, but metrics cannot be weighted by the sample rate",
        Rule::Probabilistic(_) => {
            "Takt and the Collector keep the same fraction of traces, but not the same traces: Takt samples by trace randomness so that metrics can be weighted \
             (set `hash_salt: default-hash-seed` to keep the same traces as the Collector)"
        }
        Rule::Latency(rule) if rule.up_to_ns.is_some() => "the Collector rounds durations down to milliseconds, and it can match a trace that is longer than the upper threshold, if the duration of the trace's first spans is between the two thresholds",
        Rule::Latency(_) => "the Collector rounds durations down to milliseconds: a trace that exceeds the threshold by less than 1 ms matches only in Takt",
        Rule::NumericAttribute(_) => "Takt compares floats by value; the Collector treats every non-integer value as 0",
        Rule::BooleanAttribute(rule) if !rule.value => "in the Collector, `value: false` also matches an attribute that is a string or a number; in Takt, such an attribute does not count as `false`",
        Rule::StringAttribute(rule) if rule.enabled_regex_matching || rule.values.contains(&String::new()) => "a span attribute with an empty value can match in Takt, but never in the Collector",
        Rule::BytesLimiting(_) => "Takt counts bytes as they were sent and keeps a fair sample when traffic exceeds the limit; the Collector counts shared resource attributes again for each trace, and keeps the traces that arrive first",
Rule::RateLimiting(_) | Rule::Composite(_) => "when traffic exceeds the budget, the Collector keeps the traces that arrive first, while Takt keeps a fair sample",
        _ => return,
    });
}

/// Returns the equivalent of Grafana's `diversity` policy, which has no settings.
fn default_diversity_rule() -> DiversityRule {
    let attributes: [&[&str]; 6] = [
        &["service.name", "k8s.cluster.name", "k8s.namespace.name"],
        &semconv::DB_SYSTEM,
        &["db.collection.name", "http.route"],
        &semconv::HTTP_STATUS,
        &semconv::RPC_METHOD,
        &semconv::RPC_STATUS,
    ];
    DiversityRule {
        window_ns: 15 * 60 * SECOND,
        per_window: 1,
        fingerprint: Fingerprint::Attributes.into(),
        attributes: attributes.concat().into_iter().map(str::to_owned).collect(),
    }
}
