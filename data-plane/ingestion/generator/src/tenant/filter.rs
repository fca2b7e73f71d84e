//! Tempo's `filter_policies`, which select the spans that a processor counts.
//!
//! Tenants write these policies themselves, and all tenants of a lane share one generator. Regular expressions
//! therefore have a budget of work that grows with the received bytes. While the budget is exhausted, spans that need
//! a match are not counted.
//!
//! The filters see the original span names, before any words are replaced.

use std::cell::Cell;
use std::sync::Arc;

use serde_json::Value as Json;
use takt_model::re2::{SharedMatcher, WorkBudget};
use takt_model::{FilterPolicy, FilterPolicyCondition, MatchType, format_float};

use super::attributes::{AttributeKeyIndex, AttributeKeys, SpanWithAttributes, ValueType};

/// Size limit of a compiled regular expression, the same as in the validation of overrides.
const REGEX_BYTES: usize = 1 << 20;
/// The maximum budget for regular expressions, in the steps of a [`WorkBudget`]. Each received byte refills it by
/// `STEPS_PER_BYTE`.
const MAX_STEPS: usize = 25_000_000;
const STEPS_PER_BYTE: usize = 16;
/// The steps that each match may take without using the budget. They suffice for a name or a URL.
const FREE_STEPS: usize = 2500;

/// The tenant's policies that select the spans for span metrics or for service graphs. A policy matches a span if all
/// of its conditions do.
#[derive(Debug, Default)]
pub(super) struct Filter {
    exclude: Vec<Vec<Condition>>,
    include_any: Vec<Vec<Condition>>,
    include: Vec<Vec<Condition>>,
    /// The steps spent on regular expressions, minus refills. At [`MAX_STEPS`], the budget is exhausted.
    spent: Cell<usize>,
    /// The number of spans skipped for lack of budget since the last `take_skipped_span_count`.
    unevaluated: Cell<u64>,
}

#[derive(Debug)]
struct Condition {
    subject: ConditionField,
    test: ValueMatcher,
    /// The cached result for the current resource, if the condition is on a resource attribute.
    cached: Cell<Option<bool>>,
}

#[derive(Debug)]
enum ConditionField {
    Name,
    Kind,
    Status,
    Span(AttributeKeyIndex),
    Resource(AttributeKeyIndex),
}

#[derive(Debug)]
enum ValueMatcher {
    Equals(ValueType, String),
    /// The regular expression matches anywhere in a string value.
    Matches(Arc<SharedMatcher>),
}

impl Filter {
    pub(super) fn new(policies: &[FilterPolicy], keys: &mut AttributeKeys) -> Result<Self, String> {
        let mut filter = Self::default();
        for policy in policies {
            for (all, one) in [
                (&mut filter.exclude, &policy.exclude),
                (&mut filter.include_any, &policy.include_any),
                (&mut filter.include, &policy.include),
            ] {
                all.extend(
                    one.as_ref()
                        .map(|it| compile_conditions(it, keys))
                        .transpose()?,
                );
            }
        }
        Ok(filter)
    }

    /// Prepares the filter for the spans of the next resource. Clears the cached results of the conditions, and refills
    /// the budget for regular expressions in proportion to `bytes`, the size of those spans.
    pub(super) fn reset_for_next_resource(&self, bytes: usize) {
        let earned = bytes.saturating_mul(STEPS_PER_BYTE);
        self.spent.update(|spent| spent.saturating_sub(earned));
        let all = self
            .exclude
            .iter()
            .chain(&self.include_any)
            .chain(&self.include);
        all.flatten().for_each(|it| it.cached.set(None));
    }

    #[inline]
    pub(super) fn accepts(&self, span: &SpanWithAttributes<'_, '_>) -> bool {
        let is_evaluated = Cell::new(true);
        let holds = |policy: &Vec<Condition>| {
            policy.iter().all(|it| {
                let holds = it.evaluate(span, &self.spent);
                is_evaluated.update(|so_far| so_far && holds.is_some());
                holds == Some(true)
            })
        };
        let is_included = || match self.include.is_empty() {
            true => self.include_any.is_empty(),
            false => self.include.iter().all(holds),
        };
        let keeps = !self.exclude.iter().any(holds)
            && (self.include_any.iter().any(holds) || is_included());
        self.unevaluated
            .update(|count| count + u64::from(!is_evaluated.get()));
        keeps && is_evaluated.get()
    }

    /// Returns the number of spans that were skipped for lack of budget since the last call.
    pub(super) fn take_skipped_span_count(&self) -> u64 {
        self.unevaluated.take()
    }
}

fn compile_conditions(
    policy: &FilterPolicyCondition,
    keys: &mut AttributeKeys,
) -> Result<Vec<Condition>, String> {
    let conditions = policy.attributes.iter().map(|attribute| {
        let subject = match attribute.key.split_once('.') {
            Some(("span", name)) => ConditionField::Span(keys.intern(name)),
            Some((_, name)) => ConditionField::Resource(keys.intern(name)),
            None if attribute.key == "kind" => ConditionField::Kind,
            None if attribute.key == "status" => ConditionField::Status,
            None => ConditionField::Name,
        };
        let test = match (&attribute.value, policy.match_type) {
            (Json::String(text), MatchType::Regex) => {
                ValueMatcher::Matches(SharedMatcher::compile(text, REGEX_BYTES)?)
            }
            (Json::String(text), MatchType::Strict) => {
                ValueMatcher::Equals(ValueType::String, text.clone())
            }
            (Json::Number(it), _) if it.is_f64() => ValueMatcher::Equals(
                ValueType::Float,
                format_float(it.as_f64().unwrap_or_default()),
            ),
            (Json::Number(it), _) => ValueMatcher::Equals(ValueType::Int, it.to_string()),
            (flag, _) => ValueMatcher::Equals(ValueType::Bool, flag.to_string()),
        };
        Ok(Condition {
            subject,
            test,
            cached: Cell::default(),
        })
    });
    conditions.collect()
}

impl Condition {
    /// Returns whether the span satisfies the condition. Adds the steps of a regular expression to `spent`. Returns
    /// `None` if they exceed the budget.
    fn evaluate(&self, span: &SpanWithAttributes<'_, '_>, spent: &Cell<usize>) -> Option<bool> {
        if let Some(known) = self.cached.get() {
            return Some(known);
        }
        let found = match self.subject {
            ConditionField::Name => Some((ValueType::String, span.name)),
            ConditionField::Kind => Some((ValueType::String, span.kind())),
            ConditionField::Status => Some((ValueType::String, span.status())),
            ConditionField::Span(key) => span.own.get(key).map(|it| (it.kind, &*it.text)),
            ConditionField::Resource(key) => span.resource.get(key).map(|it| (it.kind, &*it.text)),
        };
        let holds = match (found, &self.test) {
            (Some((kind, text)), ValueMatcher::Equals(wanted, value)) => {
                kind == *wanted && text == value
            }
            (Some((ValueType::String, text)), ValueMatcher::Matches(matcher)) => {
                let available = MAX_STEPS - spent.get();
                let mut budget = WorkBudget::new(available + FREE_STEPS);
                let holds = matcher.is_match(text, &mut budget);
                spent.set(MAX_STEPS - budget.remaining_steps().min(available));
                holds.ok()?
            }
            _ => false,
        };
        self.cached
            .set(matches!(self.subject, ConditionField::Resource(_)).then_some(holds));
        Some(holds)
    }
}
