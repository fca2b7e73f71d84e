//! What can be recommended to a tenant. An id says all of it, so the data plane tries the very policies that the control plane adds (ADR 54).

use std::fmt;

use takt_stored::policy_rule::Rule;
use takt_stored::{
    AnomalyDetector, AnomalyRule, DiversityRule, DropRule, Fingerprint, LatencyRule, NotRule,
    OttlConditionRule, OttlErrorMode, PolicyRule, PolicySpec, PolicyStage, ProbabilisticRule,
    SpanStatus, StatusCodeRule,
};

/// From how many milliseconds on a trace can be called slow.
pub const SLOW_MILLIS: [u64; 9] = [100, 200, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000];

const SECOND: u64 = 1_000_000_000;
const PERCENT: u32 = 10_000_000;
/// How the clients of OpenTracing and Jaeger ask that a trace be kept. Zipkin's tags are texts.
const DEBUG: &str = r#"attributes["sampling.priority"] > 0 or attributes["sampling.priority"] == "1" or attributes["jaeger-debug-id"] != nil"#;
const HEALTH_CHECK: &str = r#"IsRootSpan() and IsMatch(name, "(/(health|healthz|healthcheck|livez|ready|readyz|ping)|Health/Check)$")"#;

/// Numbers are of [`SLOW_MILLIS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recommendation {
    /// The only one for a tenant who keeps everything: any other alone would drop all the rest.
    Start(u64),
    Errors,
    Debug,
    Slow(u64),
    Share,
    Patterns,
    /// The same where traffic is too thin for one an hour.
    DailyPatterns,
    Anomalies,
    HealthChecks,
}

impl Recommendation {
    /// All for one idea of what is slow, the most pressing first.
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

    /// Examples of patterns are to cost no more than [`Share`](Self::Share) does. One an hour of each would be `hourly` of `all` traces.
    #[must_use]
    pub fn of_patterns(hourly: u64, all: u64) -> Self {
        if hourly * 100 <= all {
            Self::Patterns
        } else {
            Self::DailyPatterns
        }
    }

    /// The one that is displayed so.
    #[must_use]
    pub fn parse(id: &str) -> Option<Self> {
        SLOW_MILLIS
            .into_iter()
            .flat_map(Self::all)
            .find(|one| one.to_string() == id)
    }

    /// Its id without what depends on the traffic.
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

    /// Whether it is meant for a tenant who samples, or for one who does not.
    #[must_use]
    pub fn suits(self, is_sampled: bool) -> bool {
        matches!(self, Self::Start(_)) != is_sampled
    }

    /// What it adds.
    #[must_use]
    pub fn policies(self) -> Vec<PolicySpec> {
        let specs = self.rules().into_iter().map(|(name, rule)| PolicySpec {
            name: name.to_owned(),
            stage: PolicyStage::Tail.into(),
            recommendation: self.to_string(),
            rule: Some(message(rule)),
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
            Self::Errors => errors(),
            Self::Debug => any_span(DEBUG),
            Self::Slow(millis) => Rule::Latency(LatencyRule {
                above_ns: millis * 1_000_000,
                up_to_ns: None,
            }),
            Self::Patterns => patterns(1),
            Self::DailyPatterns => patterns(24),
            Self::Anomalies => anomalies(),
            Self::HealthChecks => health_checks(),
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

fn message(rule: Rule) -> PolicyRule {
    PolicyRule { rule: Some(rule) }
}

fn errors() -> Rule {
    Rule::StatusCode(StatusCodeRule {
        status_codes: vec![SpanStatus::Error.into()],
    })
}

fn patterns(hours: u64) -> Rule {
    Rule::Diversity(DiversityRule {
        window_ns: hours * 3600 * SECOND,
        per_window: 1,
        fingerprint: Fingerprint::Edges.into(),
        attributes: Vec::new(),
    })
}

fn anomalies() -> Rule {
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

/// In OTTL, which a Collector takes, too.
fn any_span(condition: &str) -> Rule {
    Rule::OttlCondition(OttlConditionRule {
        error_mode: OttlErrorMode::Ignore.into(),
        span: vec![condition.to_owned()],
        span_event: Vec::new(),
    })
}

fn health_checks() -> Rule {
    let went_well = Rule::Not(Box::new(NotRule {
        policy: Some(Box::new(message(errors()))),
    }));
    Rule::Drop(DropRule {
        policies: [any_span(HEALTH_CHECK), went_well].map(message).into(),
    })
}
