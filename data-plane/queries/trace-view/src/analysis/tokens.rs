//! Adds up the LLM tokens of a trace, by the rules of [`takt_trace::services::tokens`].

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::semconv::{INPUT_TOKENS, OUTPUT_TOKENS};
use takt_trace::services::tokens::{SpanTokenUsage, deduplicate_token_counts};

use crate::span_tree::SpanTree;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LlmTokenTotals {
    pub input: u64,
    pub output: u64,
}

/// Returns the trace's total LLM input and output tokens, or `None` if no span reports any. `spans` and `scopes` (the
/// names of their instrumentation scopes) are indexed like the spans of `tree`.
pub(super) fn total_tokens(
    tree: &SpanTree<'_>,
    spans: &[&Span],
    scopes: &[&str],
) -> Option<LlmTokenTotals> {
    let (mut reports, mut nearest_report) = (Vec::new(), vec![None; spans.len()]);
    for &index in tree.top_down_order() {
        let (span, parent) = (
            &tree.spans()[index],
            tree.parent(index).and_then(|it| nearest_report[it]),
        );
        let tokens =
            [&INPUT_TOKENS[..], &OUTPUT_TOKENS].map(|keys| first_token_count(spans[index], keys));
        nearest_report[index] = parent;
        if tokens != [0; 2] {
            nearest_report[index] = Some(reports.len());
            reports.push(SpanTokenUsage {
                parent,
                origin: (0, span.service),
                library: (scopes[index], span.name),
                time: span.start..span.end,
                tokens,
            });
        }
    }
    let totals = deduplicate_token_counts(&reports)
        .into_iter()
        .map(|[input, output]| LlmTokenTotals { input, output });
    totals.reduce(|sum, more| LlmTokenTotals {
        input: sum.input.saturating_add(more.input),
        output: sum.output.saturating_add(more.output),
    })
}

/// Returns whether a span reports output tokens.
pub(super) fn has_output_tokens(span: &Span) -> bool {
    first_token_count(span, &OUTPUT_TOKENS) > 0
}

fn first_token_count(span: &Span, keys: &[&str]) -> u64 {
    keys.iter()
        .find_map(|key| token_count(span, key))
        .unwrap_or(0)
}

/// Reads an attribute as a count. Zipkin and some exporters send numbers as strings or floats.
fn token_count(span: &Span, key: &str) -> Option<u64> {
    let attribute = span.attributes.iter().find(|it| it.key == key)?;
    match attribute.value.as_ref()?.value.as_ref()? {
        Value::IntValue(number) => u64::try_from(*number).ok(),
        Value::DoubleValue(number) => number.to_string().parse().ok(),
        Value::StringValue(text) => text.parse().ok(),
        _ => None,
    }
}
