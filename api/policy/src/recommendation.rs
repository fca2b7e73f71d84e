//! The sampling policies that Takt can recommend to a tenant.
//!
//! A recommendation's ID fully determines its policies. So the data plane, which tests a recommendation on past traces,
//! and the control plane, which adds it, derive the same policies from the ID (ADR 71).

use std::fmt;

use takt_stored::policy_rule::Rule;
use takt_stored::{
    AlwaysSampleRule, AnomalyDetector, AnomalyRule, DiversityRule, DropRule, Fingerprint,
    LatencyRule, NotRule, OttlConditionRule, OttlErrorMode, PolicyRule, PolicySpec, PolicyStage,
    ProbabilisticRule, SpanStatus, StatusCodeRule,
};

/// The latency thresholds, in milliseconds, that a recommendation can use for slow traces.
pub const SLOW_MILLIS: [u64; 9] = [100, 200, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000];

/// The name of the policy that [`keep_the_rest`] returns.
pub const KEEP_THE_REST: &str = "keep-the-rest";

const SECOND: u64 = 1_000_000_000;
const PERCENT: u32 = 10_000_000;
/// OTTL condition for the tags with which OpenTracing and Jaeger clients force sampling. Zipkin's tags are strings.
const DEBUG: &str = r#"attributes["sampling.priority"] > 0 or attributes["sampling.priority"] == "1" or attributes["jaeger-debug-id"] != nil"#;
const HEALTH_CHECK: &str = r#"IsRootSpan() and IsMatch(name, "(/(health|healthz|healthcheck|livez|ready|readyz|ping)|Health/Check)$")"#;

/// Sampling policies that Takt recommends adding. The number in `Start` and `Slow` is the duration in milliseconds
/// above which a trace counts as slow, and is one of [`SLOW_MILLIS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recommendation {
    /// A starter set that keeps errors, slow traces, examples of each call pattern, and 10% of the rest.
    ///
    /// Once a policy can keep traces, those that no policy keeps are dropped. A tenant would therefore lose most traces
    /// if it started with a single policy that keeps some.
    Start(u64),
    Errors,
    Debug,
    Slow(u64),
    Share,
    Patterns,
    /// Keeps one example trace of each call pattern per day, where `Patterns` keeps one per hour. It suits low traffic.
    DailyPatterns,
    Anomalies,
    HealthChecks,
}

impl Recommendation {
    /// Returns all recommendations for one latency threshold, the most important first.
    #[must_use]
    pub fn all(slow_millis: u64) -> [Self; 9] {
        [
            Self::Start(slow_millis),
            Self::Errors,
            Self::Debug,
            Self::Slow(slow_millis),
            Self::Share,
            Self::Patterns,
            Self::DailyPatterns,
            Self::Anomalies,
            Self::HealthChecks,
        ]
    }

    /// Chooses whether to recommend keeping one example trace of each call pattern per hour or per day.
    ///
    /// `hourly` is the number of traces that hourly examples would keep, and `all` is the total number of traces.
    /// Hourly examples are chosen only if they keep at most 1% of the traces, which is the sample rate of
    /// [`Share`](Self::Share).
    #[must_use]
    pub fn choose_pattern_interval(hourly: u64, all: u64) -> Self {
        if hourly * 100 <= all {
            Self::Patterns
        } else {
            Self::DailyPatterns
        }
    }

    /// Parses a recommendation's ID, which is its `Display` form.
    #[must_use]
    pub fn parse(id: &str) -> Option<Self> {
        SLOW_MILLIS
            .into_iter()
            .flat_map(Self::all)
            .find(|one| one.to_string() == id)
    }

    /// Returns the recommendation's ID without its variable suffix, such as `slow` for `slow-500ms`.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::Start(_) => "start",
            Self::Errors => "errors",
            Self::Debug => "debug",
            Self::Slow(_) => "slow",
            Self::Share => "share",
            Self::Patterns | Self::DailyPatterns => "patterns",
            Self::Anomalies => "anomalies",
            Self::HealthChecks => "health-checks",
        }
    }

    /// Whether the recommendation can be offered to a tenant. `is_sampled` says whether one of its policies can keep
    /// traces.
    #[must_use]
    pub fn is_applicable(self, is_sampled: bool) -> bool {
        match self {
            Self::Start(_) => !is_sampled,
            Self::HealthChecks => true,
            _ => is_sampled,
        }
    }

    /// Returns the policies to add to a tenant's set. A tenant that only drops health checks also gets a policy that
    /// keeps its other traces, which a sampler of 0.3.0 would otherwise drop.
    #[must_use]
    pub fn policies_to_add(self, is_sampled: bool) -> Vec<PolicySpec> {
        let mut policies = self.policies();
        if self == Self::HealthChecks && !is_sampled {
            policies.push(keep_the_rest());
        }
        policies
    }

    /// Returns the policies that make up the recommendation.
    #[must_use]
    pub fn policies(self) -> Vec<PolicySpec> {
        let specs = self.rules().into_iter().map(|(name, rule)| PolicySpec {
            name: name.to_owned(),
            stage: PolicyStage::Tail.into(),
            recommendation: self.to_string(),
            rule: Some(wrap_rule(rule)),
            ..PolicySpec::default()
        });
        specs.collect()
    }

    fn rules(self) -> Vec<(&'static str, Rule)> {
        let rest = |percent| {
            (
                "rest",
                Rule::Probabilistic(ProbabilisticRule {
                    share: percent * PERCENT,
                    hash_salt: None,
                }),
            )
        };
        let rule = match self {
            Self::Start(millis) => {
                let parts = [Self::Errors, Self::Slow(millis), Self::Patterns];
                return parts
                    .into_iter()
                    .flat_map(Self::rules)
                    .chain([rest(10)])
                    .collect();
            }
            Self::Share => return vec![rest(1)],
            Self::Errors => keep_errors_rule(),
            Self::Debug => any_span_rule(DEBUG),
            Self::Slow(millis) => Rule::Latency(LatencyRule {
                above_ns: millis * 1_000_000,
                up_to_ns: None,
            }),
            Self::Patterns => keep_call_patterns_rule(1),
            Self::DailyPatterns => keep_call_patterns_rule(24),
            Self::Anomalies => keep_anomalies_rule(),
            Self::HealthChecks => drop_unless_failed(any_span_rule(HEALTH_CHECK)),
        };
        vec![(self.kind(), rule)]
    }
}

impl fmt::Display for Recommendation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Self::Start(millis) | Self::Slow(millis) => write!(f, "-{millis}ms"),
            Self::DailyPatterns => f.write_str("-daily"),
            _ => Ok(()),
        }
    }
}

/// The bytes that each of several policy sets keeps in a backtest, as fractions of all bytes.
#[derive(Debug, Clone, PartialEq)]
pub struct KeptBytes {
    pub by_set: Vec<f64>,
    /// The bytes that both a set and the first set keep.
    pub by_set_and_first: Vec<f64>,
    /// The fraction of one attribute's bytes that the first set keeps. `None` if the backtest
    /// measured no attribute, or no span has it.
    pub attribute_by_first: Option<f64>,
    /// The reasons why traces may be missing or incomplete.
    pub missing: Vec<String>,
}

/// Returns a policy that keeps every trace that no other policy drops.
#[must_use]
pub fn keep_the_rest() -> PolicySpec {
    PolicySpec {
        name: KEEP_THE_REST.to_owned(),
        description: "Keeps the traces that no other policy drops. Delete it to keep only those that other policies select.".to_owned(),
        stage: PolicyStage::Tail.into(),
        rule: Some(wrap_rule(Rule::AlwaysSample(AlwaysSampleRule {}))),
        ..PolicySpec::default()
    }
}

fn wrap_rule(rule: Rule) -> PolicyRule {
    PolicyRule { rule: Some(rule) }
}

fn keep_errors_rule() -> Rule {
    Rule::StatusCode(StatusCodeRule {
        status_codes: vec![SpanStatus::Error.into()],
    })
}

fn keep_call_patterns_rule(hours: u64) -> Rule {
    Rule::Diversity(DiversityRule {
        window_ns: hours * 3600 * SECOND,
        per_window: 1,
        fingerprint: Fingerprint::Edges.into(),
        attributes: Vec::new(),
    })
}

fn keep_anomalies_rule() -> Rule {
    use AnomalyDetector::{ErrorRate, LatencyOutlier, MissingPattern};
    Rule::Anomaly(AnomalyRule {
        detectors: [LatencyOutlier, ErrorRate, MissingPattern]
            .map(Into::into)
            .into(),
        min_latency_ns: SECOND / 10,
        false_discovery: PERCENT,
        hold_ns: 60 * SECOND,
        extra_spans_per_second: 1000,
        max_share: 3 * PERCENT,
        ..AnomalyRule::default()
    })
}

/// Returns a rule that matches if any span meets `condition`. It uses OTTL, which the Collector also supports.
fn any_span_rule(condition: &str) -> Rule {
    Rule::OttlCondition(OttlConditionRule {
        error_mode: OttlErrorMode::Ignore.into(),
        span: vec![condition.to_owned()],
        span_event: Vec::new(),
    })
}

/// Returns a rule that drops the traces that `selection` matches, except those with an error.
#[must_use]
pub fn drop_unless_failed(selection: Rule) -> Rule {
    let went_well = Rule::Not(Box::new(NotRule {
        policy: Some(Box::new(wrap_rule(keep_errors_rule()))),
    }));
    Rule::Drop(DropRule {
        policies: [selection, went_well].map(wrap_rule).into(),
    })
}
