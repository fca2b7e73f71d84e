//! The model: a list of the spans that Takt must store, with their weights. It follows the manual,
//! and uses none of the product's logic.
//!
//! The model learns one fact from the server: which traces random sampling has chosen. It checks
//! only that their number is plausible.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use prost::Message as _;
use serde_json::json;
use takt_model::UnixNano;

use super::queries::{Function, LabelStyle, Query};
use super::settings::{AlertingRule, AttributeRule, MAX_SQL_BYTES, Policy, TenantSettings};
use super::traffic::{IdKind, TestSpan, Trace, Traffic, encode_spans};

/// The default of `ruler.query_offset`.
const QUERY_OFFSET: Duration = Duration::from_secs(10);
/// The time within which a request is acknowledged, even if its first attempt times out.
const DELIVERY_TIME: Duration = Duration::from_secs(2);
/// The time within which a late span's dropped trace is restored.
const RESTORE_TIME: Duration = Duration::from_secs(30);

/// The relative error of a quantile, with a margin for floating-point arithmetic.
const QUANTILE_ERROR: f64 = 0.025 + 1e-9;
/// The relative error of a weight, because Takt rounds sample rates.
const WEIGHT_ERROR: f64 = 0.001;
/// Fair sampling deviates by more standard deviations in about one of 100,000 cases.
const MAX_DEVIATIONS: f64 = 4.5;

pub(super) struct Model<'a> {
    pub(super) settings: &'a TenantSettings,
    pub(super) traffic: &'a Traffic,
    stored: Vec<StoredSpan>,
    /// The traces that were left to random sampling, and whether it has kept each.
    draws: Vec<(IdKind, bool)>,
}

struct StoredSpan {
    span: TestSpan,
    weight: f64,
    /// Evaluations from this time on must count the span. Earlier ones may count it.
    due: UnixNano,
}

/// The values that a series may have.
#[derive(Debug, Clone, Copy)]
pub(super) struct ExpectedSeries {
    min: f64,
    max: f64,
    is_required: bool,
}

/// A span's contribution to a series.
struct Sample {
    value: f64,
    weight: f64,
    /// False if the query may have run too early to see the span.
    is_certain: bool,
}

impl<'a> Model<'a> {
    /// `sampled` has the indexes of the traces that random sampling has chosen.
    pub(super) fn new(
        settings: &'a TenantSettings,
        traffic: &'a Traffic,
        sampled: &BTreeSet<usize>,
    ) -> Self {
        let mut model = Self {
            settings,
            traffic,
            stored: Vec::new(),
            draws: Vec::new(),
        };
        for (index, trace) in traffic.traces.iter().enumerate() {
            model.add_trace(trace, sampled.contains(&index));
        }
        model
    }

    fn has(&self, policy: Policy) -> bool {
        self.settings.policies.contains(&policy)
    }

    fn apply_attribute_rules(&self, span: &TestSpan) -> TestSpan {
        let mut span = span.clone();
        let attributes = &mut span.attributes;
        for rule in &self.settings.attribute_rules {
            match rule {
                AttributeRule::DropBodies => {
                    let members = attributes.as_object_mut().unwrap();
                    members.remove("http.request.body");
                }
                AttributeRule::MaskTiers => attributes["customer.tier"] = json!("[masked]"),
                AttributeRule::MaskEmails => attributes["user.email"] = json!("[email]"),
                AttributeRule::TruncateSql => {
                    let mut sql = attributes["db.query.text"].as_str().unwrap().to_owned();
                    sql.truncate(MAX_SQL_BYTES);
                    attributes["db.query.text"] = json!(sql);
                }
            }
        }
        span
    }

    /// Returns whether the policies keep the span's trace for certain, unless one drops it.
    fn is_always_kept(&self, span: &TestSpan) -> bool {
        let can_keep = |it: &Policy| !matches!(it, Policy::DropHealthChecks | Policy::Expired);
        let is_gold = self.apply_attribute_rules(span).attributes["customer.tier"] == "gold";
        !self.settings.policies.iter().any(can_keep)
            || (self.has(Policy::KeepErrors) && span.is_error)
            || (self.has(Policy::KeepGold) && is_gold)
    }

    fn add_trace(&mut self, trace: &Trace, is_sampled: bool) {
        let is_health_check = trace.on_time[0].attributes["http.route"] == "/healthz";
        if is_health_check && self.has(Policy::DropHealthChecks) {
            return;
        }

        // The decision gives the trace a weight, or drops it.
        let rate = self.settings.sample_rate();
        let weight = if trace.on_time.iter().any(|span| self.is_always_kept(span)) {
            Some(1.0)
        } else if let Some(rate) = rate {
            self.draws.push((trace.id_kind, is_sampled));
            is_sampled.then_some(1.0 / rate)
        } else {
            None
        };

        // A late span that is always kept stands only for itself. Other late spans follow the trace.
        let kept_late = trace.late.as_ref().filter(|it| self.is_always_kept(it));
        if let Some(late) = &trace.late
            && let Some(weight) = kept_late.map(|_| 1.0).or(weight)
        {
            self.store(late, weight, late.sent_at);
        }

        for span in &trace.on_time {
            match (weight, kept_late) {
                (Some(weight), _) => self.store(span, weight, span.sent_at),
                // The late span restores the trace. A random sample already stands for this span.
                (None, Some(late)) => {
                    let weight = if rate.is_some() { 0.0 } else { 1.0 };
                    self.store(span, weight, late.sent_at.plus(RESTORE_TIME));
                }
                (None, None) => {}
            }
        }
    }

    fn store(&mut self, span: &TestSpan, weight: f64, sent_at: UnixNano) {
        let span = self.apply_attribute_rules(span);
        let due = sent_at.plus(DELIVERY_TIME);
        self.stored.push(StoredSpan { span, weight, due });
    }

    /// Describes each kind of trace ID of which random sampling has kept an implausible number.
    pub(super) fn unfair_sampling(&self) -> Vec<String> {
        let Some(rate) = self.settings.sample_rate() else {
            return Vec::new();
        };
        let mut wrong = Vec::new();
        for kind in [IdKind::Random, IdKind::EndsInTimestamp] {
            let count =
                |draw: (IdKind, bool)| self.draws.iter().filter(|it| **it == draw).count() as f64;
            let kept = count((kind, true));
            let all = kept + count((kind, false));
            let deviation = (all * rate * (1.0 - rate)).sqrt();
            if (kept - all * rate).abs() > MAX_DEVIATIONS * deviation {
                wrong.push(format!(
                    "a sample rate of {rate} kept {kept} of {all} traces with IDs of the kind {kind:?}"
                ));
            }
        }
        wrong
    }

    /// Returns the series of a query that runs at `now`, on the spans that end in `window`.
    pub(super) fn evaluate(
        &self,
        query: &Query,
        style: LabelStyle,
        window: &RangeInclusive<UnixNano>,
        now: UnixNano,
    ) -> BTreeMap<String, ExpectedSeries> {
        let mut series = BTreeMap::<String, Vec<Sample>>::new();
        for StoredSpan { span, weight, due } in &self.stored {
            let (value, weight) = match query.function {
                Function::Count => (0.0, *weight),
                Function::StoredCount => (0.0, 1.0),
                Function::Quantile(field, _) => (span.field(field).as_f64().unwrap(), *weight),
            };
            if weight > 0.0 && window.contains(&span.end) && (span.is_error || !query.only_errors) {
                let label = style.label(&span.field(query.by));
                series.entry(label).or_default().push(Sample {
                    value,
                    weight,
                    is_certain: *due <= now,
                });
            }
        }

        let expect = |mut samples: Vec<Sample>| {
            let (min, max) = match query.function {
                Function::Count | Function::StoredCount => count_range(&samples),
                Function::Quantile(_, quantile) => quantile_range(&mut samples, quantile),
            };
            ExpectedSeries {
                min,
                max,
                is_required: samples.iter().any(|sample| sample.is_certain),
            }
        };
        let series = series.into_iter();
        series.map(|(label, it)| (label, expect(it))).collect()
    }

    /// Returns the alerts of the evaluation at `at`.
    pub(super) fn alerts(
        &self,
        rule: &AlertingRule,
        at: UnixNano,
    ) -> BTreeMap<String, ExpectedSeries> {
        let end = at.minus(QUERY_OFFSET);
        let window = end.minus(rule.window).plus(Duration::from_nanos(1))..=end;
        let mut alerts = self.evaluate(&rule.query, LabelStyle::Text, &window, at);

        alerts.retain(|_, series| series.max > rule.threshold);
        for alert in alerts.values_mut() {
            alert.is_required &= alert.min > rule.threshold;
            alert.min = alert.min.max(rule.threshold);
        }
        alerts
    }

    /// Compares the ledger's quantities with the requests. Each span is billed once, as the
    /// attribute rules leave it, whether or not sampling keeps it.
    pub(super) fn usage_differences(&self, usage: &BTreeMap<String, u64>) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let (mut min_bytes, mut max_bytes) = (0, 0);
        for request in &self.traffic.requests {
            let spans = request.spans.iter();
            let spans = Vec::from_iter(spans.map(|span| self.apply_attribute_rules(span)));
            let (mut new_bytes, mut repeated_bytes) = (0, 0);
            for span in &spans {
                let bytes = span.to_otlp().encoded_len() as u64;
                match seen.insert((span.trace_id, span.id)) {
                    true => new_bytes += bytes,
                    false => repeated_bytes += bytes,
                }
            }

            // In a request with new and repeated spans, the bytes around them may count or not.
            let bytes = encode_spans(&spans).len() as u64;
            if new_bytes > 0 {
                min_bytes += if repeated_bytes == 0 {
                    bytes
                } else {
                    new_bytes
                };
                max_bytes += bytes - repeated_bytes;
            }
        }

        let spans = seen.len() as u64;
        let mut expected = vec![
            ("received_spans", spans..=spans),
            ("received_bytes", min_bytes..=max_bytes),
            ("refused_bytes", 0..=0),
        ];
        if self.settings.policies.is_empty() {
            expected.push(("kept_bytes", min_bytes..=max_bytes));
        }

        let mut wrong = Vec::new();
        for (dimension, range) in expected {
            let billed = usage.get(dimension).copied().unwrap_or_default();
            if !range.contains(&billed) {
                wrong.push(format!("{dimension} is {billed}, but must be in {range:?}"));
            }
        }
        wrong
    }
}

fn total_weight(samples: &[Sample], with_uncertain: bool) -> f64 {
    let counted = samples.iter().filter(|it| it.is_certain || with_uncertain);
    counted.map(|it| it.weight).sum()
}

fn count_range(samples: &[Sample]) -> (f64, f64) {
    (
        total_weight(samples, false) * (1.0 - WEIGHT_ERROR),
        total_weight(samples, true) * (1.0 + WEIGHT_ERROR),
    )
}

/// Returns the limits of the nearest-rank quantile: the smallest value whose cumulative weight is at
/// least `quantile` of the total. It is lowest if only the uncertain samples up to that value count,
/// and highest if only those above it count.
fn quantile_range(samples: &mut [Sample], quantile: f64) -> (f64, f64) {
    samples.sort_by(|a, b| a.value.total_cmp(&b.value));
    let nearest_rank = |quantile: f64, with_uncertain_below: bool| {
        let is_reached = |index: &usize| {
            let (below, above) = samples.split_at(index + 1);
            let below = total_weight(below, with_uncertain_below);
            below >= quantile * (below + total_weight(above, !with_uncertain_below))
        };
        samples[(0..samples.len()).find(is_reached).unwrap()].value
    };
    let min = nearest_rank(quantile * (1.0 - WEIGHT_ERROR), true);
    let max = nearest_rank(quantile * (1.0 + WEIGHT_ERROR), false);
    (
        min - min.abs() * QUANTILE_ERROR,
        max + max.abs() * QUANTILE_ERROR,
    )
}

/// Describes each series that differs. A missing series equals one with the value zero.
pub(super) fn differences(
    expected: &BTreeMap<String, ExpectedSeries>,
    found: &BTreeMap<String, f64>,
) -> Vec<String> {
    let mut wrong = Vec::new();
    for (label, series) in expected {
        let range = series.min..=series.max;
        match found.get(label) {
            Some(value) if !range.contains(value) => {
                wrong.push(format!("{label} is {value}, but must be in {range:?}"));
            }
            None if series.is_required && !range.contains(&0.0) => {
                wrong.push(format!("{label} is missing, but must be in {range:?}"));
            }
            _ => {}
        }
    }
    for (label, &value) in found {
        if value != 0.0 && !expected.contains_key(label) {
            wrong.push(format!("{label} is {value}, but must be absent"));
        }
    }
    wrong
}

#[test]
fn uncertain_samples_widen_a_quantile_and_zero_stays_exact() {
    let sample = |value, weight, is_certain| Sample {
        value,
        weight,
        is_certain,
    };
    let mut samples = vec![
        sample(8.0, 1.0, true),
        sample(0.0, 4.0, true),
        sample(-8.0, 1.0, true),
    ];
    assert_eq!(quantile_range(&mut samples, 0.5), (0.0, 0.0));

    samples.push(sample(-100.0, 10.0, false));
    samples.push(sample(100.0, 5.0, false));
    let (min, max) = quantile_range(&mut samples, 0.5);
    assert!((min + 102.5).abs() < 1e-6, "{min}");
    assert!((max - 8.2).abs() < 1e-6, "{max}");
}
