//! Draws a tenant's sampling policies, attribute rules and alerting rules.

use std::fmt;
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};
use takt_control_wire::takt::control::log::v1::policy_rule::Rule;
use takt_control_wire::takt::control::log::v1::{
    AlwaysSampleRule, DropRule, PolicyRule, PolicySpec, ProbabilisticRule, SpanStatus,
    StatusCodeRule, StringAttributeRule,
};
use takt_model::UnixNano;

use super::queries::{
    DURATION, Function, NUMERIC_FIELDS, QUANTILES, Query, SERVICE, STATUS_CODE, TIER,
};
use super::{Random, pick};

pub(super) const EVALUATION_INTERVAL: Duration = Duration::from_secs(30);
pub(super) const MAX_SQL_BYTES: usize = 16;

const MINUTE: Duration = Duration::from_secs(60);
/// A window that may use rollups, and that the longest spans do not fit in.
const LONG_WINDOW: Duration = Duration::from_secs(20 * 60);

#[derive(Debug)]
pub(super) struct TenantSettings {
    pub(super) policies: Vec<Policy>,
    pub(super) attribute_rules: Vec<AttributeRule>,
    pub(super) alerting_rules: Vec<AlertingRule>,
}

impl TenantSettings {
    /// Draws the settings. Four of eight seeds have fixed policies, so that every run covers them.
    pub(super) fn draw(random: &mut Random, seed: u64) -> Self {
        use Policy::{DropHealthChecks, Expired, KeepErrors, KeepGold, KeepPercent};
        let policies = match seed % 8 {
            0 => vec![KeepErrors, KeepPercent(25), DropHealthChecks],
            1 => vec![DropHealthChecks, Expired],
            2 => vec![],
            3 => vec![KeepErrors, KeepGold],
            _ => {
                let percent = KeepPercent(pick(random, &[10, 25, 50]));
                subset(random, &[KeepErrors, KeepGold, percent, DropHealthChecks])
            }
        };
        let attribute_rules = [
            AttributeRule::DropBodies,
            AttributeRule::MaskTiers,
            AttributeRule::MaskEmails,
            AttributeRule::TruncateSql,
        ];
        Self {
            policies,
            attribute_rules: subset(random, &attribute_rules),
            alerting_rules: AlertingRule::draw_all(random),
        }
    }

    /// Returns the probability with which a trace is kept if no other policy matches it.
    pub(super) fn sample_rate(&self) -> Option<f64> {
        self.policies.iter().find_map(|policy| match policy {
            Policy::KeepPercent(percent) => Some(f64::from(*percent) / 100.0),
            _ => None,
        })
    }

    pub(super) fn attribute_rule_definitions(&self) -> Vec<String> {
        let rules = self.attribute_rules.iter();
        rules.map(|rule| rule.to_json().to_string()).collect()
    }

    pub(super) fn rule_group_definitions(&self) -> Vec<String> {
        let rules = self.alerting_rules.iter();
        rules.map(|rule| rule.to_group().to_string()).collect()
    }
}

impl fmt::Display for TenantSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  sampling policies: {:?}", self.policies)?;
        write!(f, "  attribute rules: {:?}", self.attribute_rules)?;
        for rule in &self.alerting_rules {
            let (name, expr, window) = (rule.name, rule.expr(), rule.window);
            write!(f, "\n  rule {name}: `{expr}` over {window:?}")?;
        }
        Ok(())
    }
}

fn subset<T: Copy>(random: &mut Random, all: &[T]) -> Vec<T> {
    let chosen = all.iter().filter(|_| random.random_bool(0.6));
    chosen.copied().collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    KeepErrors,
    /// Matches an attribute that [`AttributeRule::MaskTiers`] hides from the sampler.
    KeepGold,
    KeepPercent(u32),
    DropHealthChecks,
    /// Would keep every trace, but expires before the traffic begins.
    Expired,
}

impl Policy {
    pub(super) fn to_spec(self, now: UnixNano) -> PolicySpec {
        let attribute = |key: &str, value: &str| {
            Rule::StringAttribute(StringAttributeRule {
                key: key.to_owned(),
                values: vec![value.to_owned()],
                ..StringAttributeRule::default()
            })
        };
        let (name, rule) = match self {
            Self::KeepErrors => {
                let status_codes = vec![SpanStatus::Error.into()];
                ("errors", Rule::StatusCode(StatusCodeRule { status_codes }))
            }
            Self::KeepGold => ("gold", attribute("customer.tier", "gold")),
            Self::KeepPercent(percent) => {
                let rule = ProbabilisticRule {
                    share: percent * 10_000_000,
                    hash_salt: None,
                };
                ("rest", Rule::Probabilistic(rule))
            }
            Self::DropHealthChecks => {
                let rule = Some(attribute("http.route", "/healthz"));
                let policies = vec![PolicyRule { rule }];
                ("health", Rule::Drop(DropRule { policies }))
            }
            Self::Expired => ("expired", Rule::AlwaysSample(AlwaysSampleRule::default())),
        };
        let soon = now.plus(Duration::from_secs(5));
        PolicySpec {
            name: name.to_owned(),
            rule: Some(PolicyRule { rule: Some(rule) }),
            expires_at: (self == Self::Expired).then_some(soon.0),
            ..PolicySpec::default()
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum AttributeRule {
    DropBodies,
    MaskTiers,
    MaskEmails,
    TruncateSql,
}

impl AttributeRule {
    fn to_json(self) -> Value {
        match self {
            Self::DropBodies => {
                json!({ "name": "bodies", "action": "drop", "keys": ["http.*.body"] })
            }
            Self::MaskTiers => {
                json!({ "name": "tiers", "action": "mask", "keys": ["customer.tier"] })
            }
            Self::MaskEmails => json!({ "name": "email", "action": "mask", "detect": "email" }),
            Self::TruncateSql => json!({
                "name": "sql",
                "action": "truncate",
                "keys": ["db.query.text"],
                "max_bytes": MAX_SQL_BYTES,
            }),
        }
    }
}

/// A rule that fires at once for each series above a positive threshold.
#[derive(Debug)]
pub(super) struct AlertingRule {
    pub(super) name: &'static str,
    pub(super) query: Query,
    pub(super) threshold: f64,
    pub(super) window: Duration,
}

impl AlertingRule {
    fn draw_all(random: &mut Random) -> Vec<Self> {
        let short_windows = [EVALUATION_INTERVAL, MINUTE, 5 * MINUTE];
        let latency = Function::Quantile(DURATION, pick(random, &[0.5, 0.9]));
        let quantile = Function::Quantile(pick(random, &NUMERIC_FIELDS), pick(random, &QUANTILES));
        vec![
            Self {
                name: "Errors",
                query: Query::of_errors(Function::Count, SERVICE),
                threshold: 0.5,
                window: EVALUATION_INTERVAL,
            },
            Self {
                name: "Responses",
                query: Query::of_all_spans(Function::Count, STATUS_CODE),
                threshold: pick(random, &[8.5, 16.5, 24.5]),
                window: pick(random, &short_windows),
            },
            Self {
                name: "LongWindow",
                query: Query::of_all_spans(Function::Count, pick(random, &[SERVICE, TIER])),
                threshold: pick(random, &[0.5, 40.5]),
                window: LONG_WINDOW,
            },
            Self {
                name: "Latency",
                query: Query::of_all_spans(latency, pick(random, &[SERVICE, STATUS_CODE])),
                threshold: pick(random, &[0.5, 1.5]),
                window: pick(random, &[MINUTE, LONG_WINDOW]),
            },
            Self {
                name: "ErrorQuantile",
                query: Query::of_errors(quantile, TIER),
                threshold: 0.1,
                window: pick(random, &short_windows),
            },
        ]
    }

    fn expr(&self) -> String {
        format!("{} > {}", self.query, self.threshold)
    }

    fn to_group(&self) -> Value {
        json!({
            "name": self.name,
            "interval": format!("{}s", EVALUATION_INTERVAL.as_secs()),
            "query_window": format!("{}s", self.window.as_secs()),
            "rules": [{ "alert": self.name, "expr": self.expr() }],
        })
    }
}
