//! The `tail_sampling` processor of the OpenTelemetry Collector, as of v0.165.
//!
//! [`read`] and [`write`](mod@write) go word for word, and know Grafana's two types as well. Importing and exporting make up for where the Collector
//! means something else by the same words.

mod export;
mod import;
pub(crate) mod read;
pub(crate) mod write;

use takt_stored::policy_rule::Rule;
use takt_stored::{DiversityRule, Fingerprint};

use crate::fields::SECOND;
use crate::remarks::Remarks;

pub use export::to_collector;
pub(crate) use import::import;

/// What differs, in whichever direction a rule goes.
fn remark(rule: &Rule, remarks: &mut Remarks) {
    remarks.say(match rule {
        Rule::Probabilistic(rule) if rule.hash_salt.is_some() => "with `hash_salt` both keep the same traces, but metrics cannot weigh them",
        Rule::Probabilistic(_) => {
            "both keep the same share, but not the same traces: Takt goes by their randomness, so that metrics can weigh them \
             (`hash_salt: default-hash-seed` picks the Collector's)"
        }
        Rule::Latency(rule) if rule.up_to_ns.is_some() => "the Collector rounds down to milliseconds, and also matches a longer trace if its first spans are within the bounds",
        Rule::Latency(_) => "the Collector rounds down to milliseconds: what is over by less than one matches only in Takt",
        Rule::NumericAttribute(_) => "Takt compares floats by value; the Collector takes all but integers for 0",
        Rule::BooleanAttribute(rule) if !rule.value => "only the Collector takes a text or a number for `false`",
        Rule::StringAttribute(rule) if rule.enabled_regex_matching || rule.values.contains(&String::new()) => "an empty attribute of a span can match only in Takt",
        Rule::BytesLimiting(_) => "Takt counts bytes as they were sent and keeps a fair sample; the Collector counts each trace with resources of its own, and keeps what comes first",
Rule::RateLimiting(_) | Rule::Composite(_) => "beyond the budget the Collector keeps what comes first, and Takt a fair sample",
        _ => return,
    });
}

/// What Grafana's `diversity` does, which has no settings.
fn usual_diversity() -> DiversityRule {
    let attributes = [
        "service.name",
        "k8s.cluster.name",
        "k8s.namespace.name",
        "db.system.name",
        "db.collection.name",
        "http.route",
        "http.response.status_code",
        "rpc.method",
        "rpc.grpc.status_code",
    ];
    DiversityRule {
        window_ns: 15 * 60 * SECOND,
        per_window: 1,
        fingerprint: Fingerprint::Attributes.into(),
        attributes: attributes.map(str::to_owned).into(),
    }
}
