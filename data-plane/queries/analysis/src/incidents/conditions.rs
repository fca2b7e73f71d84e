//! Narrows a cause down to the attribute values of the requests that it affects, such as one
//! customer, region or feature flag.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::TraceId;
use takt_model::semconv::MESSAGING_AND_RPC_PREFIXES;
use takt_trace::{AttrTable, Column, Projection, SpanColumns, SpanKind, ValueRef};

use super::report::Condition;
use crate::likelihood::binomial_likelihood;
use crate::sample::TraceSummary;

const MAX_CONDITIONS: usize = 3;
const MAX_ATTRIBUTES_PER_TRACE: usize = 128;
const MAX_VALUE_BYTES: usize = 100;
/// Fewer affected traces cannot single out a value.
const MIN_AFFECTED: f64 = 5.0;
/// A cause that affects a larger fraction of the traces needs no further condition.
const MAX_AFFECTED_FRACTION: f64 = 0.8;
/// The fraction of the affected traces that must meet a condition.
const MIN_COVERAGE: f64 = 0.6;
/// The factor by which the traces that meet a condition must be affected more often than others.
const MIN_CONTRAST: f64 = 4.0;
/// The accepted probability that chance alone produces a condition.
const FALSE_CONDITION_RATE: f64 = 0.001;

/// Parts of the keys that describe a request's outcome, or repeat its endpoint or instance. The
/// cause names those already.
const IGNORED_WORDS: [&str; 7] = [
    "duration",
    "error",
    "exception",
    "method",
    "response",
    "route",
    "status",
];
const IGNORED_PREFIXES: [&str; 13] = [
    "cloud.availability_zone",
    "code.",
    "container.",
    "host.",
    "http.target",
    "http.url",
    "k8s.",
    "otel.",
    "process.",
    "server.",
    "service.",
    "telemetry.",
    "url.",
];

/// The attributes of the spans through which a trace enters its services.
#[derive(Debug)]
pub(super) struct TraceAttributes {
    trace: TraceId,
    attributes: BTreeSet<Condition>,
}

impl TraceSummary for TraceAttributes {
    fn columns() -> Projection {
        takt_trace::services::columns().union(Projection::only([Column::Attrs]))
    }

    fn from_traces(spans: &SpanColumns, weights: &BTreeMap<TraceId, f64>) -> Vec<Self> {
        let is_entry = |row: &u32| {
            let kind = SpanKind(spans.kind[*row as usize]);
            matches!(kind, SpanKind::SERVER | SpanKind::CONSUMER)
                || spans.parent_id[*row as usize].is_zero()
        };
        let summarize = |trace: &TraceId| {
            let rows = spans.trace_rows(spans.traces.find(*trace)?);
            let mut entries = Vec::from_iter(rows.filter(is_entry));
            // The first spans describe the user, so they must fit.
            entries.sort_by_key(|row| spans.start[*row as usize]);

            let mut attributes = BTreeSet::new();
            for row in entries {
                if attributes.len() >= MAX_ATTRIBUTES_PER_TRACE {
                    break;
                }
                let resource = spans.resource[row as usize];
                attributes.extend(conditions_of("span", &spans.attrs, row));
                attributes.extend(conditions_of("resource", &spans.resources.attrs, resource));
            }
            Some(Self {
                trace: *trace,
                attributes,
            })
        };
        weights.keys().filter_map(summarize).collect()
    }

    fn memory_bytes(&self) -> usize {
        let bytes = |it: &Condition| 2 * size_of::<Condition>() + it.key.len() + it.value.len();
        size_of::<Self>() + self.attributes.iter().map(bytes).sum::<usize>()
    }
}

fn conditions_of<'a>(
    scope: &'a str,
    table: &'a AttrTable,
    row: u32,
) -> impl Iterator<Item = Condition> + 'a {
    table.iter().filter_map(move |(key, column)| {
        let value = match column.get(row).filter(|_| !is_ignored(key))? {
            ValueRef::String(text) if text.len() <= MAX_VALUE_BYTES => text.to_owned(),
            ValueRef::Int(number) => number.to_string(),
            ValueRef::Bool(value) => value.to_string(),
            _ => return None,
        };
        let key = format!("{scope}.{key}");
        Some(Condition { key, value })
    })
}

fn is_ignored(key: &str) -> bool {
    let mut prefixes = IGNORED_PREFIXES.iter().chain(&MESSAGING_AND_RPC_PREFIXES);
    prefixes.any(|it| key.starts_with(it))
        || key.split(['.', '_']).any(|it| IGNORED_WORDS.contains(&it))
}

/// A number of traces, and how many of them a cause affects.
#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    all: f64,
    affected: f64,
}

impl Counts {
    fn of(outcomes: impl IntoIterator<Item = bool>) -> Self {
        let mut counts = Self::default();
        outcomes.into_iter().for_each(|it| counts.add(it));
        counts
    }

    fn add(&mut self, is_affected: bool) {
        self.all += 1.0;
        self.affected += f64::from(is_affected);
    }

    fn fraction(self) -> f64 {
        self.affected / self.all
    }

    fn likelihood(self) -> f64 {
        binomial_likelihood(self.affected, self.all, self.fraction())
    }

    fn can_be_narrowed(self) -> bool {
        self.affected >= MIN_AFFECTED && self.fraction() <= MAX_AFFECTED_FRACTION
    }
}

/// Whether [`narrow`] can find anything. `outcomes` says for each trace whether it is affected.
pub(super) fn can_narrow(outcomes: &BTreeMap<TraceId, bool>) -> bool {
    Counts::of(outcomes.values().copied()).can_be_narrowed()
}

/// Returns the conditions that set the affected traces apart. Each narrows the previous ones.
pub(super) fn narrow(
    outcomes: &BTreeMap<TraceId, bool>,
    traces: &[TraceAttributes],
) -> Vec<Condition> {
    let with_outcome = traces
        .iter()
        .filter_map(|it| Some((&it.attributes, *outcomes.get(&it.trace)?)));
    let mut remaining = Vec::from_iter(with_outcome);

    let mut conditions = Vec::new();
    while conditions.len() < MAX_CONDITIONS
        && let Some(best) = best_condition(&remaining)
    {
        remaining.retain(|(attributes, _)| attributes.contains(best));
        conditions.push(best.clone());
    }
    conditions
}

fn best_condition<'a>(traces: &[(&'a BTreeSet<Condition>, bool)]) -> Option<&'a Condition> {
    let total = Counts::of(traces.iter().map(|it| it.1));
    if !total.can_be_narrowed() {
        return None;
    }

    let mut by_condition = BTreeMap::<&Condition, Counts>::new();
    for (attributes, is_affected) in traces {
        for condition in *attributes {
            by_condition.entry(condition).or_default().add(*is_affected);
        }
    }
    by_condition.retain(|_, inside| inside.all >= MIN_AFFECTED);
    let min_score = (by_condition.len() as f64 / FALSE_CONDITION_RATE).ln();

    let scored = by_condition.into_iter().filter_map(|(condition, inside)| {
        let outside = Counts {
            all: total.all - inside.all,
            affected: total.affected - inside.affected,
        };
        let score = inside.likelihood() + outside.likelihood() - total.likelihood();
        let qualifies = inside.affected >= MIN_COVERAGE * total.affected
            && inside.fraction() >= MIN_CONTRAST * outside.fraction()
            && score >= min_score;
        qualifies.then_some((condition, score))
    });
    Some(scored.max_by(|a, b| a.1.total_cmp(&b.1))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Narrows 600 traces, which have three regions and ten customers.
    fn conditions(is_affected: impl Fn(u32) -> bool) -> Vec<String> {
        let id = |number: u32| TraceId(u128::from(number).to_be_bytes());
        let traces = Vec::from_iter((0..600).map(|number| {
            let values = [("region", number % 3), ("customer", number % 10)];
            let attributes = values.map(|(key, value)| Condition {
                key: key.to_owned(),
                value: value.to_string(),
            });
            TraceAttributes {
                trace: id(number),
                attributes: attributes.into(),
            }
        }));
        let outcomes = BTreeMap::from_iter((0..600).map(|it| (id(it), is_affected(it))));

        let found = narrow(&outcomes, &traces).into_iter();
        found.map(|it| format!("{}={}", it.key, it.value)).collect()
    }

    #[test]
    fn a_cause_is_narrowed_repeatedly() {
        assert_eq!(conditions(|it| it % 3 == 1), ["region=1"]);
        assert_eq!(conditions(|it| it % 30 == 4), ["customer=4", "region=1"]);
    }

    #[test]
    fn a_cause_that_affects_all_values_alike_has_no_conditions() {
        assert_eq!(conditions(|it| it % 7 == 0), [""; 0]);
        assert_eq!(conditions(|_| true), [""; 0]);
    }
}
