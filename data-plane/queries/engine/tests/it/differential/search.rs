//! Differential checks for searches.

use std::collections::{BTreeMap, BTreeSet};

use takt_engine::{
    EvalContext, NEWEST_FIRST, SearchOptions, SearchPlan, TopTraces, TraceHit, search, top_traces,
};
use takt_model::TimeRange;
use takt_reference::{TraceMatch, Value};
use takt_trace::SpanColumns;
use takt_traceql::{Pipeline, Query};

use super::check::{Outcome, Sources, restrict, said};

/// Runs a search on each layout and compares the hits with the reference evaluator's.
pub(crate) fn ask(
    sources: &Sources<'_>,
    query: &Query,
    pipeline: &Pipeline,
    ordered: bool,
) -> Result<Outcome, String> {
    let plan = SearchPlan::new(pipeline);
    if plan.validation_error().is_some() {
        return Ok(Outcome::Refused);
    }
    let scope = EvalContext::new(TimeRange::ALL, &|| true);
    let options = SearchOptions {
        limit: usize::MAX,
        spans_per_set: 0,
        order: query.order.unwrap_or(NEWEST_FIRST),
        after: None,
    };
    let run = |columns: &SpanColumns, options: &SearchOptions| {
        search(columns, &plan, &scope, options).map_err(|stopped| stopped.to_string())
    };
    let expected = expected_hits(&takt_reference::search(&sources.corpus, pipeline));
    let live = run(&sources.live, &options)?;
    same("live", &found_hits(&live), &expected)?;
    let least = restrict(&sources.clustered, &plan.hit_columns());
    let clustered = found_hits(&run(&least, &options)?);
    if ordered {
        same("clustered", &clustered, &expected)?;
    } else {
        let all = found_hits(&run(&sources.clustered, &options)?);
        same("with only the columns it names", &clustered, &all)?;
    }
    if ordered || sources.halves[0].is_empty() {
        let mut halves = TopTraces::new(&options);
        for half in &sources.halves {
            halves.add_hits(run(half, &options)?);
        }
        same("in halves", &found_hits(&halves.hits()), &expected)?;
    }
    let best = live.len().div_ceil(2);
    let few = SearchOptions {
        limit: best,
        spans_per_set: 0,
        ..options
    };
    // Compare as text, because NaN is not equal to itself.
    let text = |hits: &[TraceHit]| format!("{hits:?}");
    if text(&run(&sources.live, &few)?) != text(&live[..best]) {
        return Err("the best are not the first of all".to_owned());
    }
    let least = restrict(&sources.clustered, &plan.predicate_columns());
    let chosen = top_traces(&least, &plan, &scope, &few).map_err(|stopped| stopped.to_string())?;
    let chosen = chosen.iter().map(|it| least.traces.id[*it as usize]);
    if !chosen.eq(run(&sources.clustered, &few)?.iter().map(|hit| hit.trace)) {
        return Err("the columns that decide choose other traces".to_owned());
    }
    let all = top_traces(&least, &plan, &scope, &options).map_err(|stopped| stopped.to_string())?;
    let any = !all.is_empty();
    if ordered && any == expected.is_empty() || any && plan.never_matches() {
        return Err(format!("whether anything matches is said to be {any}"));
    }
    Ok(match any {
        true => Outcome::Something,
        false => Outcome::Nothing,
    })
}

/// Maps each trace ID to its spansets. A spanset has attributes and spans as (ID, start, duration).
type Hits = BTreeMap<Vec<u8>, Vec<(Vec<String>, Vec<(Vec<u8>, u64, u64)>)>>;

/// Converts the reference evaluator's result to [`Hits`]. A duplicate span appears only once, as in
/// search results.
fn expected_hits(trace_match: &[TraceMatch<'_, '_>]) -> Hits {
    let sets = |trace_match: &TraceMatch<'_, '_>| {
        let sets = trace_match.sets.iter().map(|set| {
            let spans = set.spans.iter().map(|at| trace_match.trace.spans[*at].span);
            let spans: BTreeSet<_> = spans
                .map(|span| {
                    let (start, end) = (span.start_time_unix_nano, span.end_time_unix_nano);
                    (
                        span.span_id.clone(),
                        start,
                        end.saturating_sub(start),
                        span.kind,
                    )
                })
                .collect();
            let spans = spans
                .into_iter()
                .map(|(id, start, duration, _)| (id, start, duration));
            let attributes = set.attributes.iter().map(|(key, value)| {
                let nil = Value::Text("nil".to_owned());
                let value = value.as_ref().unwrap_or(&nil).to_display_value();
                told(key, &value)
            });
            (sorted(attributes), sorted(spans))
        });
        sorted(sets)
    };
    let traces = trace_match
        .iter()
        .map(|trace_match| (trace_match.trace.id.to_vec(), sets(trace_match)));
    traces.collect()
}

fn found_hits(hits: &[TraceHit]) -> Hits {
    let sets = |hit: &TraceHit| {
        let sets = hit.sets.iter().map(|set| {
            assert_eq!(set.matched as usize, set.spans.len(), "all spans are shown");
            let spans = set.spans.iter();
            let spans = spans.map(|span| (span.span_id.0.to_vec(), span.start, span.duration));
            let attributes = set.attributes.iter();
            let attributes = attributes.map(|(key, value)| told(key, &said(value)));
            (sorted(attributes), sorted(spans))
        });
        sorted(sets)
    };
    hits.iter()
        .map(|hit| (hit.trace.0.to_vec(), sets(hit)))
        .collect()
}

/// Formats a spanset attribute. Floats are rounded, because the reference evaluator uses naive
/// summation and its last digits can differ.
fn told(key: &str, value: &Value) -> String {
    match value {
        Value::Float(number) => format!("{key} = float {number:.12e}"),
        value => format!("{key} = {}", value.key()),
    }
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort();
    items
}

fn same(how: &str, found: &Hits, expected: &Hits) -> Result<(), String> {
    if found == expected {
        return Ok(());
    }
    Err(format!("{how}: found {found:?} instead of {expected:?}"))
}
