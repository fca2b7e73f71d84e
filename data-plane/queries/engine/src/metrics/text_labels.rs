//! Merges the groups that Prometheus cannot tell apart, because its labels have no types.

use std::collections::BTreeMap;

use takt_model::format_float;
use takt_model::rules::attribute_to_label_name;
use takt_trace::Value;
use takt_trace::label::readable_label;
use takt_traceql::{Field, MetricsFunction};

use super::MetricsPlan;
use super::partial::{GroupStepValues, PartialMetrics, cmp_keys};

impl MetricsPlan {
    /// Converts the keys of a fully merged partial to text, and merges the groups that then have
    /// the same labels, such as those of `503` and `"503"`, or of one value in `span.a.b` and in
    /// `span.a_b`. The partial must have no exemplars.
    pub fn merge_groups_by_text(&self, partial: &mut PartialMetrics) {
        let has_own_label = matches!(
            self.query.function,
            MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_)
        );
        let shared_labels = fields_with_shared_labels(&self.query.by);
        for group in &mut partial.groups {
            let has_no_values = group.key.iter().all(Option::is_none);
            for value in &mut group.key {
                *value = value.take().and_then(label_text).map(Value::String);
            }
            for fields in &shared_labels {
                join_values(&mut group.key, fields);
            }
            // A response shows a series without values as `nil`, which an attribute can also
            // contain. A series whose values are empty stays apart from it.
            if !has_own_label
                && group.key.iter().all(Option::is_none)
                && let Some(first) = group.key.first_mut()
            {
                let text = if has_no_values { "nil" } else { "" };
                *first = Some(Value::String(text.to_owned()));
            }
        }

        partial.groups.sort_by(|a, b| cmp_keys(&a.key, &b.key));
        partial.groups.dedup_by(|next, first| {
            let is_same = next.key == first.key;
            if is_same {
                let nothing = GroupStepValues::Counts(Vec::new());
                first
                    .cells
                    .merge(std::mem::replace(&mut next.cells, nothing));
            }
            is_same
        });
    }
}

/// Returns the positions of the fields of each label name that several fields map to, in the order
/// of their names.
fn fields_with_shared_labels(by: &[Field]) -> Vec<Vec<usize>> {
    let mut names: Vec<(String, usize)> = by.iter().map(Field::to_string).zip(0..).collect();
    names.sort();

    let mut by_label = BTreeMap::<String, Vec<usize>>::new();
    for (name, position) in names {
        let label = attribute_to_label_name(&name);
        by_label.entry(label).or_default().push(position);
    }
    by_label.into_values().filter(|it| it.len() > 1).collect()
}

/// Moves the texts of `fields` into the first of them, joined by `;` as in their label.
fn join_values(key: &mut [Option<Value>], fields: &[usize]) {
    let mut texts = Vec::new();
    for &field in fields {
        texts.extend(key[field].take().and_then(label_text));
    }
    key[fields[0]] = (!texts.is_empty()).then(|| Value::String(texts.join(";")));
}

/// Returns `None` for an empty text, which Prometheus treats as a missing label.
fn label_text(value: Value) -> Option<String> {
    let text = match value {
        Value::String(text) => text,
        Value::Int(number) => number.to_string(),
        Value::Float(number) => format_float(number),
        Value::Bool(flag) => flag.to_string(),
        Value::Other(encoded) => readable_label(&encoded)?,
    };
    (!text.is_empty()).then_some(text)
}
